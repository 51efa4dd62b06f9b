//! Makes the Job that a `RemediationRule` starts for an Observation, from the template of a `CronJob`.

use std::collections::BTreeMap;

use api::annotations::{OBSERVATION, RULE_LABEL};
use serde_json::{Map, Value, json};

use crate::Refusal;

/// Shortest time for which a finished Job is kept, in seconds. While it exists, no other core can start it again for
/// an Observation that is still young enough.
const MIN_TTL_SECONDS: u64 = 24 * 3_600;

/// Command lines of a container, in which the kubelet replaces `$(NAME)`.
const COMMANDS: [&str; 7] = [
    "/command",
    "/args",
    "/lifecycle/postStart/exec/command",
    "/lifecycle/preStop/exec/command",
    "/startupProbe/exec/command",
    "/readinessProbe/exec/command",
    "/livenessProbe/exec/command",
];

/// Returns the Job with this `name` for an Observation. It has no owner: a `CronJob` deletes the finished Jobs that it
/// owns, so that their names would be free again.
///
/// # Errors
/// A container would run what a variable holds as a part of a script.
pub fn job(
    cron_job: &Value,
    (name, rule, observation): (&str, &str, &str),
    variables: &BTreeMap<String, String>,
) -> Result<Value, Refusal> {
    let template = cron_job.pointer("/spec/jobTemplate");
    let part = |path: &str| -> Map<String, Value> {
        let part = template.and_then(|template| template.pointer(path));
        part.and_then(Value::as_object).cloned().unwrap_or_default()
    };
    let (mut labels, mut annotations) = (part("/metadata/labels"), part("/metadata/annotations"));
    labels.insert(RULE_LABEL.to_owned(), rule.into());
    annotations.insert(OBSERVATION.to_owned(), observation.into());
    let mut spec = part("/spec");
    let ttl = spec.get("ttlSecondsAfterFinished").and_then(Value::as_u64);
    spec.insert(
        "ttlSecondsAfterFinished".to_owned(),
        ttl.unwrap_or_default().max(MIN_TTL_SECONDS).into(),
    );
    let pod = spec
        .get_mut("template")
        .and_then(|pod_template| pod_template.get_mut("spec"));
    let pod = pod.and_then(Value::as_object_mut).into_iter();
    let lists = pod.flat_map(|pod| pod.iter_mut());
    let lists =
        lists.filter(|(field, _)| ["containers", "initContainers"].contains(&field.as_str()));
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

/// Returns the first variable that stands in a script of a container's command lines: in a part with white space, or in
/// one that follows a flag such as `-c`.
fn variable_in_script<'v>(
    container: &Value,
    variables: &'v BTreeMap<String, String>,
) -> Option<&'v str> {
    let parts = COMMANDS.iter();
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

/// Adds the variables to a container. They replace those of the same name, and come last, so that no variable of the
/// template takes them up.
fn add_variables(container: &mut Value, variables: &BTreeMap<String, String>) {
    let Some(container) = container.as_object_mut() else {
        return;
    };
    let env = container.entry("env").or_insert_with(|| json!([]));
    let Some(env) = env.as_array_mut() else {
        return;
    };
    env.retain(|entry| {
        let name = entry.get("name").and_then(Value::as_str);
        !name.is_some_and(|name| variables.contains_key(name))
    });
    // The kubelet would replace `$(DB_PASSWORD)` in a sender's text by the password.
    let added = variables.iter();
    env.extend(added.map(|(name, text)| json!({ "name": name, "value": text.replace('$', "$$") })));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cron_job(container: Value) -> Value {
        let pod = json!({ "restartPolicy": "Never", "containers": [container] });
        json!({ "spec": { "jobTemplate": {
            "metadata": { "labels": { "team": "a" } }, "spec": { "template": { "spec": pod } },
        } } })
    }

    fn started(container: Value, value: &str) -> Result<Value, Refusal> {
        let variables = [("IMAGE".to_owned(), value.to_owned())].into();
        job(
            &cron_job(container),
            ("scan-1", "scan", "event-1"),
            &variables,
        )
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
            let job = started(json!({ "name": "a" }), &text).unwrap();
            let value = &job["spec"]["template"]["spec"]["containers"][0]["env"][0]["value"];
            assert_eq!(expanded(value.as_str().unwrap()), text);
        }
    }

    #[test]
    fn a_job_is_that_of_its_template_and_observation() {
        let env = json!([{ "name": "IMAGE", "value": "none" }, { "name": "A", "value": "b" }]);
        let container = json!({ "name": "a", "args": ["--", "$(IMAGE)"], "env": env });
        let job = started(container, "web:1").unwrap();
        let expected =
            json!([{ "name": "A", "value": "b" }, { "name": "IMAGE", "value": "web:1" }]);
        assert_eq!(
            job["spec"]["template"]["spec"]["containers"][0]["env"],
            expected
        );
        assert_eq!(job["spec"]["ttlSecondsAfterFinished"], MIN_TTL_SECONDS);
        let labels = json!({ "team": "a", "zen.io/rule": "scan" });
        assert_eq!(job["metadata"]["labels"], labels);
        assert_eq!(
            job["metadata"]["annotations"],
            json!({ "zen.io/observation": "event-1" })
        );
        assert_eq!(job["metadata"].get("ownerReferences"), None);
    }

    #[test]
    fn no_shell_runs_what_a_sender_writes() {
        let reason = |command: Value, args: Value| {
            let container = json!({ "name": "a", "command": command, "args": args });
            started(container, "; rm -rf /")
                .map_err(|refusal| refusal.reason)
                .err()
        };
        let refused = Some("EnvInCommand");
        assert_eq!(
            reason(json!(["sh", "-c", "scan $(IMAGE)"]), json!([])),
            refused
        );
        assert_eq!(reason(json!(["sh", "-ec"]), json!(["$(IMAGE)"])), refused);
        assert_eq!(
            reason(json!(["sh", "-c", "scan \"$IMAGE\""]), json!([])),
            None
        );
        assert_eq!(
            reason(
                json!(["scan"]),
                json!(["--image=$(IMAGE)", "--", "$(IMAGE)"])
            ),
            None
        );
    }
}
