//! Names the workload that a finding is about, and reads it from the API server.

use std::fmt;

use kube::Client;
use serde_json::Value;

use super::{key::Key, workloads::Answer};
use api::{ingestor::Unscanned, observation::Resource};
use ops::kube::{
    call::{self, Call},
    failure::Verb,
};

/// The kinds of workloads, each with its API version and its resource.
const KINDS: [(&str, &str, &str); 4] = [
    ("Deployment", "apps/v1", "deployments"),
    ("StatefulSet", "apps/v1", "statefulsets"),
    ("DaemonSet", "apps/v1", "daemonsets"),
    ("CronJob", "batch/v1", "cronjobs"),
];

/// The kind that stands for whichever of [`KINDS`] has the name.
const ANY_KIND: &str = "Workload";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct Workload {
    kind: &'static str,
    namespace: Box<str>,
    name: Box<str>,
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}/{}", self.kind, self.namespace, self.name)
    }
}

impl Workload {
    /// Returns `None` unless the resource can be a workload. Its names come from a report, and go into a URL.
    pub(super) fn of(resource: &Resource) -> Option<Self> {
        let name_of = |text: &Option<String>, max_length: usize| {
            let is_allowed = |it: u8| matches!(it, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.');
            let text = text.as_deref().filter(|it| it.len() <= max_length)?;
            let begins_well = text.starts_with(|it: char| it.is_ascii_alphanumeric());
            (begins_well && text.bytes().all(is_allowed)).then(|| text.into())
        };
        let mut kinds = KINDS.iter().map(|(kind, ..)| *kind).chain([ANY_KIND]);
        Some(Self {
            kind: kinds.find(|it| resource.kind.as_deref() == Some(*it))?,
            namespace: name_of(&resource.namespace, api::limits::LABEL)?,
            name: name_of(&resource.name, api::limits::SUBDOMAIN)?,
        })
    }

    /// Reads the workload as the first of `users` who may.
    pub(super) async fn read(&self, client: &Client, users: &[String]) -> Answer {
        let (namespace, name) = (&self.namespace, &self.name);
        let mut answer = Answer::NotFound;
        for (kind, api_version, resource) in KINDS {
            if ![kind, ANY_KIND].contains(&self.kind) {
                continue;
            }
            let uri = format!("/apis/{api_version}/namespaces/{namespace}/{resource}/{name}");
            let call = Call::new(Verb::Get, format!("{kind} {namespace}/{name}"), uri);
            match call::send_as(client, call, users).await {
                Ok(body) => return Answer::Exists(containers(&body)),
                Err(failure) if failure.cause.code() == Some(404) => {}
                Err(failure) => {
                    let why = failure.to_string();
                    let why = why.chars().take(Unscanned::UNREADABLE_CHARS);
                    answer = Answer::Failed(why.collect());
                }
            }
        }
        answer
    }
}

/// Returns the containers and init containers of a workload's template.
fn containers(body: &[u8]) -> Box<[Key]> {
    let object: Value = serde_json::from_slice(body).unwrap_or_default();
    let templates = [
        "/spec/template/spec",
        "/spec/jobTemplate/spec/template/spec",
    ];
    let templates = templates.into_iter().filter_map(|it| object.pointer(it));
    let lists = templates.flat_map(|pod| [pod.get("containers"), pod.get("initContainers")]);
    let containers = lists.filter_map(|list| list?.as_array()).flatten();
    let names = containers.filter_map(|it| it.get("name")?.as_str());
    names.map(Key::of).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_valid_name_of_a_known_kind_is_read() {
        for (kind, namespace, name, is_workload) in [
            ("Deployment", Some("shop"), "web.v2", true),
            ("Workload", Some("shop"), "web", true),
            ("Image", Some("shop"), "web", false),
            ("Deployment", None, "web", false),
            ("Deployment", Some(".."), "web", false),
            ("Deployment", Some("shop"), "web/scale", false),
            ("Deployment", Some("shop"), "web?watch=1", false),
            ("Deployment", Some("shop"), "", false),
        ] {
            let resource = json!({ "kind": kind, "namespace": namespace, "name": name });
            let workload = Workload::of(&serde_json::from_value(resource.clone()).unwrap());
            assert_eq!(workload.is_some(), is_workload, "{resource}");
        }
    }

    #[test]
    fn a_template_has_init_containers_too() {
        let pod = json!({ "containers": [{ "name": "a" }], "initContainers": [{ "name": "b" }] });
        let deployment = json!({ "spec": { "template": { "spec": pod } } });
        let cron_job = json!({ "spec": { "jobTemplate": deployment } });
        for object in [deployment, cron_job] {
            let found = containers(object.to_string().as_bytes());
            assert_eq!(*found, ["a", "b"].map(Key::of));
        }
    }
}
