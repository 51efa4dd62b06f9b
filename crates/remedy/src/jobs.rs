//! Makes the Job that a `RemediationRule` starts for an Observation, from the template of a `CronJob`.

use std::collections::BTreeMap;

use api::annotations::{OBSERVATION, RULE_LABEL};
use serde_json::{Map, Value, json};

use crate::Refusal;

/// Minimum TTL of a finished Job, in seconds. While it exists, no core can start it again for a recent Observation.
const MIN_TTL_SECONDS: u64 = 24 * 3_600;

/// Command lines of a container, in which the kubelet replaces `$(NAME)`.
const COMMAND_PATHS: [&str; 7] = [
    "/command",
    "/args",
    "/lifecycle/postStart/exec/command",
    "/lifecycle/preStop/exec/command",
    "/startupProbe/exec/command",
    "/readinessProbe/exec/command",
    "/livenessProbe/exec/command",
];

/// Builds the Job that a rule starts for an Observation from a `CronJob`'s template, with `variables` as environment.
/// The Job has no owner: a `CronJob` would delete it when finished, and then the same Job could be started again.
///
/// # Errors
/// A container has `$(VARIABLE)` in a shell script, which would let a sender inject commands.
pub fn job(
    cron_job: &Value,
    (name, rule_name, observation_name): (&str, &str, &str),
    variables: &BTreeMap<String, String>,
) -> Result<Value, Refusal> {
    let template = cron_job.pointer("/spec/jobTemplate");
    let part = |path: &str| -> Map<String, Value> {
        let part = template.and_then(|template| template.pointer(path));
        part.and_then(Value::as_object).cloned().unwrap_or_default()
    };
    let (mut labels, mut annotations) = (part("/metadata/labels"), part("/metadata/annotations"));
    labels.insert(RULE_LABEL.to_owned(), rule_name.into());
    annotations.insert(OBSERVATION.to_owned(), observation_name.into());
    let mut spec = part("/spec");
    let ttl = spec.get("ttlSecondsAfterFinished").and_then(Value::as_u64);
    let ttl = ttl.unwrap_or_default().max(MIN_TTL_SECONDS);
    spec.insert("ttlSecondsAfterFinished".to_owned(), ttl.into());
    let pod = spec.get_mut("template").and_then(|it| it.get_mut("spec"));
    let fields = pod.and_then(Value::as_object_mut).into_iter().flatten();
    let has_containers = |field: &str| matches!(field, "containers" | "initContainers");
    let lists = fields.filter(|(field, _)| has_containers(field));
    for container in lists.filter_map(|(_, list)| list.as_array_mut()).flatten() {
        if let Some(variable) = variable_in_script(container, variables) {
            let name = container.get("name").and_then(Value::as_str);
            let name = name.unwrap_or_default();
            let why = format!(
                "a shell would run what a sender writes: container {name} has $({variable}) in a script. Write \"${variable}\" in its place"
            );
            return Err(Refusal::new("EnvInCommand", why));
        }
        add_variables(container, variables);
    }
    Ok(json!({
        "apiVersion": "batch/v1", "kind": "Job",
        "metadata": { "name": name, "labels": labels, "annotations": annotations },
        "spec": spec,
    }))
}

/// Returns how many Pods of a Job have to succeed.
#[must_use]
pub fn completions(job: &Value) -> u64 {
    let completions = job.pointer("/spec/completions").and_then(Value::as_u64);
    completions.unwrap_or(1)
}

/// Returns the first variable that a container uses as `$(NAME)` in a shell script. An argument counts as a script if
/// it contains white space, or follows a flag such as `-c`.
fn variable_in_script<'v>(
    container: &Value,
    variables: &'v BTreeMap<String, String>,
) -> Option<&'v str> {
    let parts = COMMAND_PATHS.iter();
    let parts = parts.filter_map(|path| container.pointer(path)?.as_array());
    let mut previous = "";
    for part in parts.flatten().filter_map(Value::as_str) {
        let is_script = part.contains(char::is_whitespace)
            || previous.starts_with('-') && !previous.starts_with("--") && previous.ends_with('c');
        let mut names = variables.keys();
        let used = names.find(|name| part.contains(&format!("$({name})")));
        if let Some(name) = used.filter(|_| is_script) {
            return Some(name);
        }
        previous = part;
    }
    None
}

/// Adds the variables to a container's `env`, replacing those of the same name. They come last, so that the template's
/// own variables can't reference them with `$(NAME)`.
fn add_variables(container: &mut Value, variables: &BTreeMap<String, String>) {
    let env = container.as_object_mut().map(|fields| fields.entry("env"));
    let Some(Value::Array(env)) = env.map(|env| env.or_insert_with(|| json!([]))) else {
        return;
    };
    env.retain(|entry| {
        let name = entry.get("name").and_then(Value::as_str);
        !name.is_some_and(|name| variables.contains_key(name))
    });
    // `$` is escaped, or the kubelet would expand `$(DB_PASSWORD)` in a sender's text to the password.
    let added = variables.iter();
    env.extend(added.map(|(name, text)| json!({ "name": name, "value": text.replace('$', "$$") })));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the Job of a template with this container, whose variable `IMAGE` has this value.
    fn job_with(container: Value, image: &str) -> Result<Value, Refusal> {
        let pod = json!({ "restartPolicy": "Never", "containers": [container] });
        let cron_job = json!({ "spec": { "jobTemplate": {
            "metadata": { "labels": { "team": "a" } }, "spec": { "template": { "spec": pod } },
        } } });
        let variables = [("IMAGE".to_owned(), image.to_owned())].into();
        job(&cron_job, ("scan-1", "scan", "event-1"), &variables)
    }

    fn env(job: &Value) -> &Value {
        &job["spec"]["template"]["spec"]["containers"][0]["env"]
    }

    /// Expands `$(NAME)` and `$$` as the kubelet does (`third_party/forked/golang/expansion`).
    fn expanded(text: &str) -> String {
        let (mut out, mut rest) = (String::new(), text);
        while let Some((before, after)) = rest.split_once('$') {
            out.push_str(before);
            rest = after;
            if let Some(after) = rest.strip_prefix('$') {
                out.push('$');
                rest = after;
            } else if let Some((_, after)) =
                rest.strip_prefix('(').and_then(|it| it.split_once(')'))
            {
                out.push_str("hunter2");
                rest = after;
            } else {
                out.push('$');
            }
        }
        out + rest
    }

    #[test]
    fn a_container_gets_the_text_of_the_sender() {
        // Every text of these parts, and what senders have tried elsewhere.
        let parts = ["$", "(", "A", ")", "$$"];
        let texts = (0..5_usize.pow(5)).map(|number| {
            let parts = (0..5).map(|place| parts[number / 5_usize.pow(place) % 5]);
            parts.collect::<String>()
        });
        let tried = ["$(DB_PASSWORD)", "$$(X)", "; rm -rf /", ""].map(str::to_owned);
        for text in texts.chain(tried) {
            let job = job_with(json!({ "name": "a" }), &text).unwrap();
            assert_eq!(expanded(env(&job)[0]["value"].as_str().unwrap()), text);
        }
    }

    #[test]
    fn a_job_is_that_of_its_template_and_observation() {
        let given = json!([{ "name": "IMAGE", "value": "none" }, { "name": "A", "value": "b" }]);
        let container = json!({ "name": "a", "args": ["--", "$(IMAGE)"], "env": given });
        let job = job_with(container, "web:1").unwrap();
        let expected =
            json!([{ "name": "A", "value": "b" }, { "name": "IMAGE", "value": "web:1" }]);
        assert_eq!(*env(&job), expected);
        assert_eq!(job["spec"]["ttlSecondsAfterFinished"], MIN_TTL_SECONDS);
        let labels = json!({ "team": "a", "zen.io/rule": "scan" });
        assert_eq!(job["metadata"]["labels"], labels);
        let annotations = json!({ "zen.io/observation": "event-1" });
        assert_eq!(job["metadata"]["annotations"], annotations);
        assert_eq!(job["metadata"].get("ownerReferences"), None);
    }

    #[test]
    fn no_shell_runs_what_a_sender_writes() {
        let reason = |command: &[&str], args: &[&str]| {
            let container = json!({ "name": "a", "command": command, "args": args });
            job_with(container, "; rm -rf /").err().map(|it| it.reason)
        };
        let refused = Some("EnvInCommand");
        assert_eq!(reason(&["sh", "-c", "scan $(IMAGE)"], &[]), refused);
        assert_eq!(reason(&["sh", "-ec"], &["$(IMAGE)"]), refused);
        assert_eq!(reason(&["sh", "-c", "scan \"$IMAGE\""], &[]), None);
        let args = ["--image=$(IMAGE)", "--", "$(IMAGE)"];
        assert_eq!(reason(&["scan"], &args), None);
    }
}
