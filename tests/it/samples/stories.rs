//! Tests the samples with runs of events, such as a failure, its recovery and the next failure, and with each other.
//! `tests/data/stories/<sample>.yaml` has the events in their order, each with the Observations that it must make.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    process::Command,
};

use cluster::samples;
use decide::pipeline::Verdict;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{compiled, example_names, verdicts, written};
use crate::{
    common::{assert_contains, root, stdout_of},
    repository::{files, read},
};

const STORIES: &str = "tests/data/stories";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Step {
    about: String,
    #[serde(default)]
    headers: BTreeMap<String, String>,
    /// A text is sent as `text/plain`, and all else as JSON.
    body: Value,
    /// Parts of the new Observations' `spec`. Null stands for an absent field.
    makes: Vec<Value>,
}

/// Returns whether `value` has all that `part` has.
fn has(value: &Value, part: &Value) -> bool {
    match part.as_object() {
        Some(fields) => fields.iter().all(|(name, part)| has(&value[name], part)),
        None => value == part,
    }
}

/// Sends the events of a sample's story within one dedup window. Asserts that each makes its Observations, and returns
/// the `spec` of all of them.
fn tell(name: &str) -> Vec<Value> {
    let steps: Vec<Step> = serde_saphyr::from_str(&read(format!("{STORIES}/{name}.yaml"))).unwrap();
    let ingestor = compiled(samples::ingestor(name));
    let (mut all, mut last_ended) = (Vec::new(), BTreeMap::new());
    let mut open_alerts = BTreeSet::new();
    for (number, step) in steps.into_iter().enumerate() {
        let (media_type, body) = match step.body.as_str() {
            Some(text) => ("text/plain", text.to_owned()),
            None => ("application/json", step.body.to_string()),
        };
        let mut headers = vec![("content-type", media_type)];
        headers.extend(step.headers.iter().map(|(name, value)| (&**name, &**value)));
        let mut verdicts = verdicts(&ingestor, &number.to_string(), &headers, body.into());
        verdicts.retain(|verdict| !matches!(verdict, Verdict::Filtered { .. }));
        let mut made = Vec::new();
        for item in verdicts.into_iter().map(written) {
            if let Some(alert) = item.alert() {
                if item.spec.ended == Some(false) {
                    open_alerts.insert(alert.to_owned());
                } else if !open_alerts.remove(alert) {
                    continue;
                }
            }
            // As the engine does: an item with a known name is a duplicate, unless it changes `ended`.
            if last_ended.insert(item.name, item.spec.ended) != Some(item.spec.ended) {
                made.push(json!(item.spec));
            }
        }
        let mut pairs = made.iter().zip(&step.makes);
        let fits = made.len() == step.makes.len() && pairs.all(|(spec, part)| has(spec, part));
        assert!(fits, "{name}: {}: {:#}", step.about, json!(made));
        all.extend(made);
    }
    all
}

#[test]
fn events_make_what_their_stories_say() {
    let paths = files(STORIES, "yaml");
    assert!(paths.len() > 10, "{paths:?}");
    for path in paths {
        let name = path.strip_prefix(STORIES).unwrap().with_extension("");
        tell(name.to_str().unwrap());
    }
}

/// Returns what `validate --try` says of a sample Destination and of the Observations in a sample Ingestor's story,
/// and their number.
fn try_destination(destination: &str, sender: &str) -> (String, usize) {
    let namespace = samples::ingestor(sender).metadata.namespace;
    let observation = |(number, spec): (usize, Value)| {
        let metadata = json!({ "name": format!("made-{number}"), "namespace": namespace });
        json!({ "apiVersion": "zen.watcher.io/v1", "kind": "Observation", "metadata": metadata, "spec": spec })
    };
    let items = Vec::from_iter(tell(sender).into_iter().enumerate().map(observation));
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("observations.json");
    let list = json!({ "apiVersion": "v1", "kind": "List", "items": items });
    fs::write(&file, list.to_string()).unwrap();
    let sample = root().join(format!("examples/destinations/{destination}.yaml"));
    let mut command = Command::new(env!("CARGO_BIN_EXE_zen-fabric"));
    command.arg("validate").arg(sample).arg("--try").arg(file);
    (stdout_of(&mut command), items.len())
}

#[test]
fn pagerduty_gets_alerts_and_not_its_own_incidents() {
    for sender in ["alertmanager", "grafana"] {
        let (said, all) = try_destination("pagerduty", sender);
        assert_contains(&said, &format!("sends {all} of {all}"));
    }
    let (said, all) = try_destination("pagerduty", "pagerduty");
    assert_contains(&said, &format!("sends 0 of {all}"));
}

#[test]
fn webhook_gets_every_observation() {
    for sender in ["argocd", "flux", "slack", "stripe"] {
        let (said, all) = try_destination("webhook", sender);
        assert_contains(&said, &format!("sends {all} of {all}"));
    }
}

/// A sender has a key for each endpoint, so one Secret can't serve two samples.
#[test]
fn samples_have_their_own_secrets() {
    let mut secrets = BTreeSet::new();
    // The sample for GitHub replaces the quickstart, and an Ingestor in a subfolder is a variant of a sample.
    let mut names = example_names();
    names.retain(|name| name != "quickstart" && !name.contains('/'));
    for name in names {
        let text = read(format!("examples/{name}.yaml"));
        for line in text.lines().filter(|line| line.contains("=secret=VALUE")) {
            let command = line.trim_start_matches(['#', ' ']).to_owned();
            assert!(secrets.insert(command), "{name}: {line}");
        }
    }
    assert!(secrets.len() > 10, "{secrets:?}");
}
