//! Creates YAML that grants the RBAC rights of a source or a remediation, for the user who reads its condition.

use crate::sources::ACCOUNT;
use api::ingestor::{ClusterSource, Watched};
use ops::kube::accounts::CoreAccount;

/// Returns the resource name with its group, such as `deployments.apps`, of the kind that a source follows.
pub fn resource(source: ClusterSource<'_>) -> String {
    let watched = source.watched();
    let (group, resource) = (watched.group, watched.resource);
    let dot = if group.is_empty() { "" } else { "." };
    format!("{resource}{dot}{group}")
}

/// Returns in words in which namespaces a source looks for objects or logs.
pub fn describe_scope(source: ClusterSource<'_>, namespace: &str) -> String {
    if source.watched().all_namespaces {
        "in all namespaces".to_owned()
    } else {
        format!("in namespace {namespace}")
    }
}

pub(crate) fn rule_yaml(group: &str, resource: &str, verbs: &str) -> String {
    let group = if group.is_empty() { "\"\"" } else { group };
    format!("  - {{ apiGroups: [{group}], resources: [{resource}], verbs: [{verbs}] }}\n")
}

/// Returns the RBAC rules that the source needs to read its objects or logs, as YAML.
fn source_rules(watched: &Watched<'_>, reads_workloads: bool) -> String {
    let (group, resource) = (watched.group, watched.resource);
    let mut rules = rule_yaml(group, resource, "list, watch");
    if let Some(subresource) = watched.subresource {
        rules += &rule_yaml(group, &format!("{resource}/{subresource}"), "get");
    }
    if reads_workloads {
        rules += &rule_yaml("apps", "deployments, statefulsets, daemonsets", "get");
        rules += &rule_yaml("batch", "cronjobs", "get");
    }
    rules
}

/// Returns the name of a namespace for YAML, in quotes if YAML would read it as a number or a boolean.
fn quoted(namespace: &str) -> String {
    let is_yaml_keyword = matches!(
        namespace,
        "true" | "false" | "null" | "yes" | "no" | "on" | "off" | "y" | "n"
    );
    if is_yaml_keyword || namespace.starts_with(|char: char| char.is_ascii_digit()) {
        format!("\"{namespace}\"")
    } else {
        namespace.to_owned()
    }
}

/// Returns the YAML of a role and binding that let the service account of an Ingestor's source read its objects or
/// logs. `core_account` is the core's own, if known. The API server has validated all names, so they can't inject YAML.
/// An Ingestor with `dedup.scope` also reads the workloads of its findings.
pub fn source_yaml(
    source: ClusterSource<'_>,
    reads_workloads: bool,
    namespace: &str,
    denied_verb: &str,
    core_account: Option<&CoreAccount>,
) -> String {
    let (kind, scope) = (resource(source), describe_scope(source, namespace));
    let watched = source.watched();
    let denied = match watched.subresource {
        Some(subresource) if denied_verb == "get" => format!("{kind}/{subresource}"),
        _ => kind.clone(),
    };
    // Other Ingestors may be bound to the role for the kind alone, and must neither gain nor take these rights.
    let further = reads_workloads.then_some("workloads");
    let suffix = watched.subresource.or(further).map(|it| format!("-{it}"));
    let role_namespace = (!watched.all_namespaces).then_some(namespace);
    grant_yaml(
        &format!("{denied_verb} {denied} {scope}"),
        (namespace, ACCOUNT, core_account),
        &format!("{ACCOUNT}-{kind}{}", suffix.unwrap_or_default()),
        role_namespace,
        &source_rules(&watched, reads_workloads),
    )
}

/// Returns the YAML of a Role in `role_namespace`, or else of a `ClusterRole`, and of its binding to a service account.
/// If the `core`'s account is known, permissions outside `own_namespace` go to a proxy account in the core's namespace,
/// which the core may then impersonate. `denied` says what is missing, such as `list pods in namespace a`.
pub(crate) fn grant_yaml(
    denied: &str,
    (own_namespace, account, core): (&str, &str, Option<&CoreAccount>),
    role_name: &str,
    role_namespace: Option<&str>,
    rules: &str,
) -> String {
    // Accounts of several namespaces may be bound to the same role, so a foreign binding's name has a prefix.
    let is_own_namespace = role_namespace == Some(own_namespace);
    let prefix = if is_own_namespace {
        String::new()
    } else {
        format!("{own_namespace}-")
    };
    let object_names = (role_name, &*format!("{prefix}{role_name}"));
    let Some(core) = core.filter(|_| !is_own_namespace) else {
        let granted = role_and_binding(
            role_namespace,
            object_names,
            rules,
            (own_namespace, account),
        );
        return format!("# {own_namespace}/{account} may not {denied}. This grants it:\n{granted}");
    };
    let (proxy_account, namespace) = (
        &*CoreAccount::cross_namespace_name(account, own_namespace),
        &*core.namespace,
    );
    let granted = role_and_binding(
        role_namespace,
        object_names,
        rules,
        (namespace, proxy_account),
    );
    let rule = format!(
        "  - {{ apiGroups: [\"\"], resources: [serviceaccounts], resourceNames: [{proxy_account}], verbs: [impersonate] }}\n"
    );
    let subject = (namespace, &*core.name);
    let impersonation = role_and_binding(
        Some(namespace),
        (proxy_account, proxy_account),
        &rule,
        subject,
    );
    format!(
        "# {namespace}/{proxy_account} may not {denied}. This grants it:\n{granted}---\n{impersonation}"
    )
}

/// Returns the YAML of a role and of its binding to a service account.
fn role_and_binding(
    role_namespace: Option<&str>,
    (name, binding_name): (&str, &str),
    rules: &str,
    (account_namespace, account): (&str, &str),
) -> String {
    let (role, scope) = match role_namespace {
        Some(role_namespace) => ("Role", format!(", namespace: {}", quoted(role_namespace))),
        None => ("ClusterRole", String::new()),
    };
    let account_namespace = quoted(account_namespace);
    format!(
        "\
apiVersion: rbac.authorization.k8s.io/v1
kind: {role}
metadata: {{ name: {name}{scope} }}
rules:
{rules}---
apiVersion: rbac.authorization.k8s.io/v1
kind: {role}Binding
metadata: {{ name: {binding_name}{scope} }}
roleRef: {{ apiGroup: rbac.authorization.k8s.io, kind: {role}, name: {name} }}
subjects: [{{ kind: ServiceAccount, name: {account}, namespace: {account_namespace} }}]
"
    )
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use api::ingestor::{Informer, Logs};

    fn list_yaml(informer: Value, namespace: &str, core: Option<&CoreAccount>) -> String {
        let informer: Informer = serde_json::from_value(informer).unwrap();
        let source = ClusterSource::Objects(&informer);
        source_yaml(source, false, namespace, "list", core)
    }

    fn parsed<const N: usize>(yaml: &str) -> [Value; N] {
        let documents: Vec<Value> = serde_saphyr::from_multiple(yaml).unwrap();
        documents.try_into().unwrap()
    }

    #[test]
    fn yaml_grants_least_rights() {
        let core = json!({ "version": "v1", "resource": "events" });
        let [role, binding] = parsed(&list_yaml(core, "team", None));
        assert_eq!(role["kind"], "Role");
        assert_eq!(role["metadata"]["namespace"], "team");
        let rule =
            json!({ "apiGroups": [""], "resources": ["events"], "verbs": ["list", "watch"] });
        assert_eq!(role["rules"], json!([rule]));
        assert_eq!(binding["kind"], "RoleBinding");
        assert_eq!(binding["metadata"]["namespace"], "team");
        assert_eq!(binding["roleRef"]["name"], role["metadata"]["name"]);

        let everywhere = json!({
            "group": "aquasecurity.github.io", "version": "v1alpha1",
            "resource": "vulnerabilityreports", "allNamespaces": true,
        });
        let [role, binding] = parsed(&list_yaml(everywhere, "team", None));
        let name = "zen-source-vulnerabilityreports.aquasecurity.github.io";
        assert_eq!(role["kind"], "ClusterRole");
        assert_eq!(role["metadata"], json!({ "name": name }));
        assert_eq!(binding["kind"], "ClusterRoleBinding");
        assert_eq!(binding["metadata"]["name"], format!("team-{name}"));
        let subject =
            json!({ "kind": "ServiceAccount", "name": "zen-source", "namespace": "team" });
        assert_eq!(binding["subjects"], json!([subject]));
    }

    #[test]
    fn cluster_rights_go_to_core_namespace() {
        let core = CoreAccount {
            namespace: "zen-system".to_owned(),
            name: "zen-fabric-core".to_owned(),
        };
        let everywhere = json!({ "version": "v1", "resource": "pods", "allNamespaces": true });
        let yaml = list_yaml(everywhere, "team", Some(&core));
        assert!(yaml.starts_with("# zen-system/zen-source.team may not list pods in all"));
        let [_, reads, impersonation, binding] = &parsed(&yaml);
        let subject = |name: &str| json!([{ "kind": "ServiceAccount", "name": name, "namespace": "zen-system" }]);
        assert_eq!(reads["subjects"], subject("zen-source.team"));
        let rule = &impersonation["rules"][0];
        assert_eq!(rule["resourceNames"], json!(["zen-source.team"]));
        assert_eq!(rule["verbs"], json!(["impersonate"]));
        for object in [impersonation, binding] {
            assert_eq!(object["metadata"]["namespace"], "zen-system");
        }
        assert_eq!(binding["subjects"], subject("zen-fabric-core"));
    }

    #[test]
    fn ambiguous_namespace_is_quoted() {
        let informer = json!({ "version": "v1", "resource": "events" });
        for namespace in ["007", "1e3", "on", "true"] {
            let [role, binding] = parsed(&list_yaml(informer.clone(), namespace, None));
            assert_eq!(role["metadata"]["namespace"], namespace);
            assert_eq!(binding["metadata"]["namespace"], namespace);
            assert_eq!(binding["subjects"][0]["namespace"], namespace);
        }
    }

    #[test]
    fn workloads_are_granted_as_in_the_sample_by_a_role_of_their_own() {
        let sample = include_str!("../../../../examples/cluster/trivy-reports.yaml");
        let sample: Vec<Value> = serde_saphyr::from_multiple(sample).unwrap();
        let informer = sample.last().unwrap()["spec"]["source"]["informer"].clone();
        let informer: Informer = serde_json::from_value(informer).unwrap();
        let yaml = source_yaml(ClusterSource::Objects(&informer), true, "a", "list", None);
        let [role, _] = parsed(&yaml);
        assert_eq!(role["rules"], sample[0]["rules"]);
        let name = "zen-source-vulnerabilityreports.aquasecurity.github.io-workloads";
        assert_eq!(role["metadata"]["name"], name);
    }

    #[test]
    fn logs_need_a_right_of_their_own() {
        let logs = Logs {
            pod_selector: "app=web".to_owned(),
            container: None,
        };
        let yaml = source_yaml(ClusterSource::Lines(&logs), false, "team", "get", None);
        assert!(yaml.starts_with("# team/zen-source may not get pods/log in namespace team."));
        let [role, _] = parsed(&yaml);
        // It must not replace the role of a source that follows Pods.
        assert_eq!(role["metadata"]["name"], "zen-source-pods-log");
        let rule = |resource, verbs: &[&str]| json!({ "apiGroups": [""], "resources": [resource], "verbs": verbs });
        let rules = json!([rule("pods", &["list", "watch"]), rule("pods/log", &["get"])]);
        assert_eq!(role["rules"], rules);
    }
}
