//! Reads the samples of this project for tests: the Ingestors of `examples/`, one event of each tool, and GitHub's
//! example payloads. Every function panics if its file can't be read, because then the test can't run.

#![expect(
    clippy::panic,
    clippy::missing_panics_doc,
    reason = "what tests share fails as tests do"
)]

use std::{collections::BTreeMap, fs, path::Path};

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, value::RawValue};

use api::Ingestor;
use base::testing::provided;

/// Names of the files in `examples/` with an Ingestor for which the tests have an event and the expected Observation.
pub const SAMPLES: [&str; 17] = [
    "alertmanager",
    "amazon-sns",
    "argocd",
    "bitbucket",
    "falco",
    "flux",
    "generic-scanner",
    "gitea",
    "github",
    "gitlab",
    "grafana",
    "my-script",
    "pagerduty",
    "policy-reporter",
    "slack",
    "stripe",
    "trivy-operator",
];

/// Names of the sample Ingestors in `examples/` that follow objects or logs of the cluster.
pub const SOURCES: [&str; 10] = [
    "cluster/certificates",
    "cluster/config-changes",
    "cluster/deployment-changes",
    "cluster/error-logs",
    "cluster/failed-jobs",
    "cluster/failed-rollouts",
    "cluster/kube-bench",
    "cluster/policy-reports",
    "cluster/trivy-reports",
    "cluster/warnings",
];

/// A request as a webhook's sender, such as GitHub, sends it, but without the signature or token.
#[derive(Clone, Debug, Deserialize)]
pub struct Event {
    /// Header names and values.
    pub headers: BTreeMap<String, String>,
    body: Box<RawValue>,
}

/// One of the webhook payloads that GitHub publishes as examples.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GithubPayload {
    /// Value of `X-GitHub-Event`.
    pub event: String,
    /// Value of the payload's field `action`; empty if it has none.
    pub action: String,
    pub body: Bytes,
}

impl Event {
    /// Returns the request's body as the sender sends it. In the file with the test's events, a body that isn't
    /// JSON is written as a JSON string.
    #[must_use]
    pub fn body(&self) -> Bytes {
        let is_text = self.headers.get("content-type").map(String::as_str) == Some("text/plain");
        match serde_json::from_str::<String>(self.body.get()) {
            Ok(text) if is_text => text.into(),
            _ => Bytes::copy_from_slice(self.body.get().as_bytes()),
        }
    }
}

/// Returns the text of a file; a relative path begins at the root of the repository.
#[must_use]
pub fn text(path: &str) -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../..")
        .join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("read {}: {error}", path.display()))
}

/// Returns the Kubernetes objects in the file `examples/<name>.yaml`, as JSON.
#[must_use]
pub fn objects(name: &str) -> Vec<Value> {
    let text = text(&format!("examples/{name}.yaml"));
    serde_saphyr::from_multiple(&text)
        .unwrap_or_else(|error| panic!("examples/{name}.yaml: {error}"))
}

/// Returns the Ingestor in the file `examples/<name>.yaml` as JSON, as users would apply it.
#[must_use]
pub fn manifest(name: &str) -> Value {
    let mut objects = objects(name).into_iter();
    let found = objects.find(|object| object["kind"] == "Ingestor");
    found.unwrap_or_else(|| panic!("examples/{name}.yaml has no Ingestor"))
}

/// Returns the Ingestor in the file `examples/<name>.yaml`.
#[must_use]
pub fn ingestor(name: &str) -> Ingestor {
    serde_json::from_value(manifest(name))
        .unwrap_or_else(|error| panic!("examples/{name}.yaml: {error}"))
}

/// Returns the test events for the Ingestor in `examples/<name>.yaml`, as the webhook's sender (such as GitHub)
/// sends them.
#[must_use]
pub fn events(name: &str) -> Vec<Event> {
    let path = format!("tests/data/events/{name}.json");
    let text = text(&path);
    let events = if text.starts_with('[') {
        serde_json::from_str(&text)
    } else {
        serde_json::from_str(&text).map(|event| vec![event])
    };
    events.unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Returns the first test event for the Ingestor in `examples/<name>.yaml`, as the webhook's sender (such as
/// GitHub) sends it.
#[must_use]
pub fn event(name: &str) -> Event {
    events(name).swap_remove(0)
}

/// Returns all webhook payloads that GitHub publishes as examples, in the order in which their npm package has them.
#[must_use]
pub fn github_payloads() -> Vec<GithubPayload> {
    #[derive(Deserialize)]
    struct EventType {
        name: String,
        examples: Vec<Box<RawValue>>,
    }
    #[derive(Deserialize)]
    struct Action {
        #[serde(default)]
        action: String,
    }
    let folder = provided::find("octokit").unwrap_or_else(|missing| panic!("{missing}"));
    let path = folder.join("index.json").display().to_string();
    let types: Vec<EventType> =
        serde_json::from_str(&text(&path)).unwrap_or_else(|error| panic!("{path}: {error}"));
    let payloads = types.iter().flat_map(|event| {
        event.examples.iter().map(|payload| {
            let Action { action } = serde_json::from_str(payload.get())
                .unwrap_or_else(|error| panic!("{path}: {}: {error}", event.name));
            GithubPayload {
                event: event.name.clone(),
                action,
                body: Bytes::copy_from_slice(payload.get().as_bytes()),
            }
        })
    });
    payloads.collect()
}
