//! Makes the roles and bindings with which gateways may read a manifest's keys, and cores may watch its objects.

use std::collections::BTreeSet;

use api::ingestor::{Dedup, Informer};
pub(super) use ops::kube::accounts::{
    DEFAULT_NAME as CORE_ACCOUNT, DEFAULT_NAMESPACE as SYSTEM_NAMESPACE,
};
use serde_json::{Value, json};

use super::{Choices, parse_name};

const GROUP: &str = "rbac.authorization.k8s.io";

/// The gateways' `ServiceAccount`.
#[derive(Clone, Debug)]
pub(super) struct Account {
    namespace: String,
    name: String,
}

pub(super) fn parse_account(text: &str) -> Result<Account, String> {
    let (namespace, name) = text.split_once(':').ok_or(
        "want the gateways' ServiceAccount with its namespace, such as zen-system:zen-fabric-gateway",
    )?;
    Ok(Account {
        namespace: parse_name(namespace)?,
        name: parse_name(name)?,
    })
}

/// Returns the names in all fields called `reference`.
fn referenced<'a>(value: &'a Value, reference: &str) -> Vec<&'a str> {
    let own = value.get(reference).and_then(|it| it.get("name")?.as_str());
    let fields = value.as_object().into_iter().flat_map(|it| it.values());
    let children = fields.chain(value.as_array().into_iter().flatten());
    children
        .flat_map(|it| referenced(it, reference))
        .chain(own)
        .collect()
}

/// Returns the rights that a watch needs. With a scope, cores also ask whether a finding's workload still exists.
pub(super) fn source_rules(informer: &Informer, dedup: &Dedup) -> Value {
    let mut rules = vec![
        json!({ "apiGroups": [informer.group], "resources": [informer.resource], "verbs": ["list", "watch"] }),
    ];
    if dedup.scope.is_some() {
        rules.extend([
            json!({ "apiGroups": ["apps"], "resources": ["deployments", "statefulsets", "daemonsets"], "verbs": ["get"] }),
            json!({ "apiGroups": ["batch"], "resources": ["cronjobs"], "verbs": ["get"] }),
        ]);
    }
    rules.into()
}

impl Choices<'_> {
    /// Puts the permission first, so that gateways have it when they see the other objects.
    pub(super) fn with_grant(&self, objects: Vec<Value>) -> Vec<Value> {
        let rule = |(resource, reference)| {
            let names: BTreeSet<_> = objects
                .iter()
                .flat_map(|it| referenced(it, reference))
                .collect();
            // A rule without names would open all.
            (!names.is_empty()).then(|| {
                json!({
                    "apiGroups": [""],
                    "resources": [resource],
                    "resourceNames": names,
                    "verbs": ["get", "list", "watch"],
                })
            })
        };
        let kinds = [("secrets", "secretRef"), ("configmaps", "configMapRef")];
        let rules: Vec<_> = kinds.into_iter().filter_map(rule).collect();
        let Some(account) = self.rbac.filter(|_| !rules.is_empty()) else {
            return objects;
        };
        let name = format!("zen-fabric-keys-{}", self.name);
        let subject = service_account(Some(&account.namespace), &account.name);
        let grant = bound_role(
            "Role",
            &json!(self.metadata(&name)),
            &json!(rules),
            &subject,
        );
        grant.into_iter().chain(objects).collect()
    }

    /// Returns the objects that give the Ingestor's source these rights in its own namespace, or in all.
    pub(super) fn watch_grant(&self, rules: &Value, all_namespaces: bool) -> Vec<Value> {
        let Some(namespace) = self.namespace.filter(|_| all_namespaces) else {
            let metadata = json!(self.metadata(&format!("zen-source-{}", self.name)));
            let subject = service_account(self.namespace, "zen-source");
            return bound_role("Role", &metadata, rules, &subject).into();
        };
        // Rights in all namespaces belong to an account that only cores may use.
        let account = format!("zen-source.{namespace}");
        let name = format!("{account}.{}", self.name);
        let source = service_account(Some(SYSTEM_NAMESPACE), &account);
        let watching = bound_role("ClusterRole", &json!({ "name": name }), rules, &source);
        let impersonating = bound_role(
            "Role",
            &json!({ "name": name, "namespace": SYSTEM_NAMESPACE }),
            &json!([{ "apiGroups": [""], "resources": ["serviceaccounts"], "resourceNames": [account], "verbs": ["impersonate"] }]),
            &service_account(Some(SYSTEM_NAMESPACE), CORE_ACCOUNT),
        );
        [watching, impersonating].concat()
    }
}

/// Returns the subject of a binding. Without a namespace, Kubernetes takes that of the `RoleBinding`.
fn service_account(namespace: Option<&str>, name: &str) -> Value {
    match namespace {
        Some(namespace) => {
            json!({ "kind": "ServiceAccount", "namespace": namespace, "name": name })
        }
        None => json!({ "kind": "ServiceAccount", "name": name }),
    }
}

/// Returns a Role or `ClusterRole`, and its binding of the same name.
fn bound_role(kind: &str, metadata: &Value, rules: &Value, subject: &Value) -> [Value; 2] {
    let version = format!("{GROUP}/v1");
    let role = json!({ "apiVersion": version, "kind": kind, "metadata": metadata, "rules": rules });
    let binding = json!({
        "apiVersion": version,
        "kind": format!("{kind}Binding"),
        "metadata": metadata,
        "roleRef": { "apiGroup": GROUP, "kind": kind, "name": metadata.get("name") },
        "subjects": [subject],
    });
    [role, binding]
}
