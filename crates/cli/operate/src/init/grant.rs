//! Makes the Role and the `RoleBinding` with which gateways may read the keys that a manifest names.

use std::collections::BTreeSet;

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
        let metadata = self.metadata(&name);
        let version = format!("{GROUP}/v1");
        let role =
            json!({ "apiVersion": version, "kind": "Role", "metadata": metadata, "rules": rules });
        let binding = json!({
            "apiVersion": version,
            "kind": "RoleBinding",
            "metadata": metadata,
            "roleRef": { "apiGroup": GROUP, "kind": "Role", "name": name },
            "subjects": [{ "kind": "ServiceAccount", "namespace": account.namespace, "name": account.name }],
        });
        [role, binding].into_iter().chain(objects).collect()
    }
}
