//! Checks that the hosted console's user and groups have only the roles that are meant for them.
//!
//! Its admission policy narrows their writes, but no policy can refuse a read, such as that of a Secret.

use std::io;

use serde_json::Value;

use super::Finding;
use crate::fleet::FleetClient;
use command::{
    Streams,
    cluster::{list, text_at},
    user::{APPROVE_ROLE, CONSOLE_GROUP_PREFIX, CONSOLE_POLICY, CONSOLE_USER, SUSPEND_ROLE},
};
use ops::kube::failure::Failure;

/// The `ClusterRole`s for the console whose names don't depend on the release. Its policy refuses sessions that erase.
const FIXED_ROLES: [&str; 6] = [
    "zen-fabric-events",
    "zen-fabric-payloads",
    "zen-fabric-resend",
    "zen-fabric-erase",
    APPROVE_ROLE,
    SUSPEND_ROLE,
];

/// Beginning of the other roles' names in `deploy/rbac/`, whose objects have no labels.
const DEFAULT_FULL_NAME: &str = "zen-fabric";

/// Returns a failure for each binding that gives the console too much, or with `only_fleet` prints it as a warning:
/// one team's binding must not stop a rollout. Without bindings for the console, there is no finding.
pub(super) async fn check(
    fleet: &FleetClient,
    only_fleet: bool,
    streams: &mut Streams<'_>,
) -> io::Result<Vec<Finding>> {
    let bindings = match relevant_bindings(fleet).await {
        Ok(bindings) => bindings,
        Err(failure) => {
            if fleet.has_policy(CONSOLE_POLICY).await == Some(true) {
                let what = "the roles of the console's groups aren't checked";
                writeln!(streams.err, "note: {what}: {failure}")?;
            }
            return Ok(Vec::new());
        }
    };
    let mut findings = judge(&bindings, fleet.namespace());
    if only_fleet {
        for text in super::take_failures(&mut findings) {
            writeln!(streams.err, "warning: {text}")?;
        }
    }
    Ok(findings)
}

/// Lists the bindings for the console's user and groups, and that of its Pod.
async fn relevant_bindings(fleet: &FleetClient) -> Result<Vec<Value>, Failure> {
    let keep = |binding: &Value| {
        let is_relevant = console_subject(binding).is_some() || full_name(binding).is_some();
        is_relevant.then(|| binding.clone())
    };
    let mut bindings = Vec::new();
    for plural in ["clusterrolebindings", "rolebindings"] {
        let path = format!("/apis/rbac.authorization.k8s.io/v1/{plural}");
        bindings.extend(list(&fleet.client, plural, &path, keep).await?);
    }
    Ok(bindings)
}

fn judge(bindings: &[Value], fleet_namespace: &str) -> Vec<Finding> {
    let full_name = bindings.iter().find_map(full_name);
    let full_name = full_name.unwrap_or(DEFAULT_FULL_NAME);
    let (mut is_used, mut findings) = (false, Vec::new());
    for binding in bindings {
        let Some(subject) = console_subject(binding) else {
            continue;
        };
        is_used = true;
        if !has_meant_role(binding, full_name, fleet_namespace) {
            findings.push(Finding::failed(complaint(binding, subject, full_name)));
        }
    }
    if is_used && findings.is_empty() {
        let text = "the console's groups have only the roles that are meant for them";
        findings.push(Finding::passed(text));
    }
    findings
}

/// Returns the first subject that the console can impersonate. `system:authenticated` doesn't count: the account of
/// any Pod has its roles too.
fn console_subject(binding: &Value) -> Option<&str> {
    let subjects = binding.get("subjects")?.as_array()?;
    subjects.iter().find_map(|subject| {
        let name = text_at(subject, "/name");
        let is_consoles = match text_at(subject, "/kind") {
            "User" => name == CONSOLE_USER,
            "Group" => name.starts_with(CONSOLE_GROUP_PREFIX),
            _ => false,
        };
        is_consoles.then_some(name)
    })
}

/// Returns what the names of the release's objects begin with, if this is the `ClusterRoleBinding` of the console's
/// Pod. A `RoleBinding` doesn't count, since any team could write one with these labels.
fn full_name(binding: &Value) -> Option<&str> {
    let metadata = binding.get("metadata")?;
    let label = |name: &str| metadata.get("labels")?.get(name)?.as_str();
    let is_pods = metadata.get("namespace").is_none()
        && label("app.kubernetes.io/name") == Some("zen-fabric")
        && label("app.kubernetes.io/component") == Some("ui");
    let name = text_at(metadata, "/name").strip_suffix("-ui");
    name.filter(|_| is_pods)
}

fn has_meant_role(binding: &Value, full_name: &str, fleet_namespace: &str) -> bool {
    let role = text_at(binding, "/roleRef/name");
    let suffix = role.strip_prefix(full_name);
    if text_at(binding, "/roleRef/kind") == "ClusterRole" {
        FIXED_ROLES.contains(&role) || suffix == Some("-view")
    } else {
        suffix == Some("-teams") && text_at(binding, "/metadata/namespace") == fleet_namespace
    }
}

fn complaint(binding: &Value, subject: &str, full_name: &str) -> String {
    let name = text_at(binding, "/metadata/name");
    let object = match text_at(binding, "/metadata/namespace") {
        "" => format!("ClusterRoleBinding {name}"),
        namespace => format!("RoleBinding {namespace}/{name}"),
    };
    let [kind, role] = ["/roleRef/kind", "/roleRef/name"].map(|path| text_at(binding, path));
    format!(
        "{object} gives {subject} the {kind} {role}, so whoever takes over the console's Pod can read all that it allows: remove that subject, and bind it only to {full_name}-view, a level such as zen-fabric-resend, {APPROVE_ROLE} and {SUSPEND_ROLE}"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const ONCALL: &str = "Group zen-fabric:ui:oncall";

    /// `role` and `subject` are each a kind and a name.
    fn binding(namespace: &str, role: &str, subject: &str) -> Value {
        let reference = |text: &str| {
            let (kind, name) = text.split_once(' ').unwrap();
            json!({ "kind": kind, "name": name })
        };
        json!({
            "metadata": { "name": "b", "namespace": namespace },
            "roleRef": reference(role), "subjects": [reference("User ann"), reference(subject)],
        })
    }

    fn verdict(bindings: &[Value]) -> Option<bool> {
        judge(bindings, "zen-system").first().map(|it| it.ok)
    }

    #[test]
    fn only_the_charts_roles_are_meant_for_the_console() {
        for (namespace, role, subject, expected) in [
            ("shop", "ClusterRole zen-fabric-view", ONCALL, Some(true)),
            (
                "shop",
                "ClusterRole zen-fabric-ui-approve",
                ONCALL,
                Some(true),
            ),
            ("zen-system", "Role zen-fabric-teams", ONCALL, Some(true)),
            ("shop", "Role zen-fabric-teams", ONCALL, Some(false)),
            ("shop", "Role zen-fabric-view", ONCALL, Some(false)),
            ("shop", "ClusterRole zen-fabric-edit", ONCALL, Some(false)),
            (
                "shop",
                "ClusterRole view",
                "User zen-fabric:ui",
                Some(false),
            ),
            (
                "shop",
                "ClusterRole view",
                "Group system:authenticated",
                None,
            ),
        ] {
            let bindings = [binding(namespace, role, subject)];
            assert_eq!(verdict(&bindings), expected, "{namespace} {role} {subject}");
        }
    }

    #[test]
    fn only_a_cluster_wide_binding_names_the_release() {
        let labels =
            json!({ "app.kubernetes.io/name": "zen-fabric", "app.kubernetes.io/component": "ui" });
        let mut pods = json!({ "metadata": { "name": "events-ui", "labels": labels } });
        let viewer = binding("shop", "ClusterRole events-view", ONCALL);
        assert_eq!(verdict(&[pods.clone(), viewer.clone()]), Some(true));
        pods["metadata"]["namespace"] = "shop".into();
        assert_eq!(verdict(&[pods, viewer]), Some(false));
    }
}
