//! Asks the API server what a remediator may do, without doing it.

use serde_json::{Value, json};

use super::{Found, Remediator, json_call};
use ops::kube::{
    call,
    failure::{Failure, Verb},
};

/// The objects of a kind on which a verb is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Access {
    None,
    /// A grant names single objects, or may exist in single namespaces.
    Some,
    All,
}

impl Remediator {
    /// An empty `name` asks for all objects. Fails with 403 if the core may impersonate none of the accounts.
    pub async fn access(&self, objects: &Found, name: &str, verb: &str) -> Result<Access, Failure> {
        let users = self.users_for(objects);
        let mut best = None;
        let mut refusal = None;
        for (index, user) in users.iter().enumerate() {
            // Somebody has set that account up, and may have bound it in single namespaces.
            let is_cross_namespace = index + 1 < users.len();
            let least = if is_cross_namespace && objects.is_in_all_namespaces {
                Access::Some
            } else {
                Access::None
            };
            match self.access_as(user, objects, name, verb).await {
                Ok(Access::All) => return Ok(Access::All),
                Ok(access) => best = best.max(Some(access.max(least))),
                Err(failure) if failure.cause.code() == Some(403) => refusal = Some(failure),
                Err(failure) => return Err(failure),
            }
        }
        match (best, refusal) {
            (None, Some(refusal)) => Err(refusal),
            (best, _) => Ok(best.unwrap_or(Access::None)),
        }
    }

    async fn access_as(
        &self,
        user: &str,
        objects: &Found,
        name: &str,
        verb: &str,
    ) -> Result<Access, Failure> {
        let Found {
            group,
            resource,
            namespace,
            ..
        } = objects;
        let attributes = json!({ "group": group, "resource": resource, "namespace": namespace, "name": name, "verb": verb });
        let review = self.review(
            user,
            "SelfSubjectAccessReview",
            json!({ "resourceAttributes": attributes }),
        );
        if review.await?.pointer("/status/allowed") == Some(&Value::Bool(true)) {
            return Ok(Access::All);
        }
        if !name.is_empty() {
            return Ok(Access::None);
        }
        // The review of any namespace also lists what is granted in the whole cluster.
        let namespace = namespace.as_ref().unwrap_or(&self.namespace);
        let review = self
            .review(
                user,
                "SelfSubjectRulesReview",
                json!({ "namespace": namespace }),
            )
            .await?;
        let rules = review
            .pointer("/status/resourceRules")
            .and_then(Value::as_array);
        let names_objects = rules.into_iter().flatten().any(|rule| {
            let list = |field: &str| {
                rule.get(field)
                    .and_then(Value::as_array)
                    .into_iter()
                    .flatten()
            };
            let has = |field, wanted: &str| list(field).any(|it| it == wanted || it == "*");
            has("apiGroups", group)
                && has("resources", resource)
                && has("verbs", verb)
                && list("resourceNames").next().is_some()
        });
        Ok(if names_objects {
            Access::Some
        } else {
            Access::None
        })
    }

    async fn review(&self, user: &str, kind: &str, spec: Value) -> Result<Value, Failure> {
        let uri = format!("/apis/authorization.k8s.io/v1/{}s", kind.to_lowercase());
        let body = json!({ "apiVersion": "authorization.k8s.io/v1", "kind": kind, "spec": spec });
        let call = json_call(Verb::Create, kind, uri, &body);
        let answer = call::send_as(&self.client, call, &[user.to_owned()]).await?;
        Ok(serde_json::from_slice(&answer).unwrap_or_default())
    }
}
