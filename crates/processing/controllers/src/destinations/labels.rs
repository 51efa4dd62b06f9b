//! Reads the labels of namespaces for a Destination's `when`, if its namespace may list Namespaces itself.
//!
//! A tenant chooses `resource.namespace`, and could otherwise probe the labels of any team.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use ::feed::{Failure as FeedFailure, Object, WatchEvent};
use k8s_openapi::api::core::v1::Namespace;
use kube::Client;
use serde::Deserialize;

use crate::{
    Context, conditions::ConditionState, ingestors::Namespaces, rights, sources::ACCOUNT, watched,
};
use api::{destination::DestinationReason, names::is_namespace, observation::Resource};
use informer::InformerEvent;
use ops::kube::{
    call::{self, Call},
    failure::{Failure, Verb},
};
use resources::objects::Answer;

const CHECK_EVERY: Duration = Duration::from_mins(1);

/// A grant often follows its Destination by a moment.
const CHECK_DENIAL_EVERY: Duration = Duration::from_secs(5);

pub(super) type Labels = Arc<BTreeMap<String, String>>;

pub(super) struct NamespaceLabels {
    /// Why the Destination waits. It is `None` only after a check has passed.
    pub(super) obstacle: Option<ConditionState>,
    pub(super) check_at: Instant,
    /// Those of the Observations that have come last.
    by_namespace: HashMap<String, Labels>,
}

impl NamespaceLabels {
    pub(super) fn new(now: Instant) -> Self {
        let unchecked = ConditionState::not_ok(
            DestinationReason::SourceUnavailable,
            "its permission isn't checked yet",
        );
        Self {
            obstacle: Some(unchecked),
            check_at: now,
            by_namespace: HashMap::new(),
        }
    }

    pub(super) async fn check_permission_if_due(&mut self, context: &Context, namespace: &str) {
        if context.clock.instant() < self.check_at {
            return;
        }
        let list = Call::new(Verb::List, "namespaces", "/api/v1/namespaces?limit=1");
        let listed = call::send_as(
            &context.client,
            list,
            &watched::cluster_users(context, namespace),
        )
        .await;
        let wait = if listed.is_ok() {
            CHECK_EVERY
        } else {
            CHECK_DENIAL_EVERY
        };
        self.check_at = context.clock.instant() + wait;
        self.obstacle = listed
            .err()
            .map(|failure| obstacle(context, namespace, &failure));
    }

    /// Reads the labels for the Observations in `event`. If that fails, it returns a failure of the watch in its place,
    /// so that they come again. A `when` without its labels would send them to the wrong teams.
    pub(super) async fn read_for(
        &mut self,
        context: &Context,
        event: InformerEvent,
    ) -> InformerEvent {
        let names: Vec<_> = observations_in(&event)
            .iter()
            .filter_map(|it| resource_namespace(&it.body))
            .collect();
        self.by_namespace.clear();
        for name in names {
            if self.by_namespace.contains_key(&name) {
                continue;
            }
            let read = match &self.obstacle {
                Some(obstacle) => Err(obstacle.message.clone()),
                None => read_labels(&context.client, &context.namespaces, &name)
                    .await
                    .map_err(|it| format!("`when` needs namespaceLabels: {it}")),
            };
            match read {
                Ok(labels) => drop(self.by_namespace.insert(name, labels)),
                Err(message) => {
                    return InformerEvent::Failed(FeedFailure::Lost {
                        message,
                        wait: None,
                    });
                }
            }
        }
        event
    }

    pub(super) fn of_observation(&self, body: &[u8]) -> Option<Labels> {
        self.by_namespace.get(&resource_namespace(body)?).cloned()
    }
}

fn observations_in(event: &InformerEvent) -> &[Object] {
    match event {
        InformerEvent::Answer(Answer::Listed(page, _)) => &page.objects,
        InformerEvent::Change(WatchEvent::Added(object) | WatchEvent::Modified(object)) => {
            std::slice::from_ref(object)
        }
        InformerEvent::Answer(_)
        | InformerEvent::Change(_)
        | InformerEvent::End
        | InformerEvent::Failed(_) => &[],
    }
}

fn resource_namespace(body: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Observation {
        spec: Spec,
    }
    #[derive(Deserialize)]
    struct Spec {
        resource: Option<Resource>,
    }
    let observation: Observation = serde_json::from_slice(body).ok()?;
    namespace_of(&observation.spec.resource?).map(str::to_owned)
}

/// Returns the namespace whose labels `when` sees: that of the resource, or the resource itself if it is one.
pub(super) fn namespace_of(resource: &Resource) -> Option<&str> {
    // Other groups have kinds of this name too.
    let is_core = resource.api_version.as_deref().is_none_or(|it| it == "v1");
    let name = if is_core && resource.kind.as_deref() == Some("Namespace") {
        resource.name.as_ref().or(resource.namespace.as_ref())
    } else {
        resource.namespace.as_ref()
    };
    // A sender may have written any text there, and only a namespace's name may become part of a URL.
    name.map(String::as_str).filter(|it| is_namespace(it))
}

pub(super) async fn read_labels(
    client: &Client,
    cache: &Namespaces,
    name: &str,
) -> Result<Labels, Failure> {
    if let Some(labels) = cache.labels(name) {
        return Ok(labels);
    }
    let get = Call::new(
        Verb::Get,
        format!("namespace {name}"),
        format!("/api/v1/namespaces/{name}"),
    );
    match call::send_for::<Namespace>(client, get).await {
        Ok(namespace) => Ok(namespace.metadata.labels.unwrap_or_default().into()),
        Err(failure) if failure.cause.is_object_missing() => Ok(Labels::default()),
        Err(failure) => Err(failure),
    }
}

fn obstacle(context: &Context, namespace: &str, failure: &Failure) -> ConditionState {
    if failure.cause.code() != Some(403) {
        let why = format!("`when` needs namespaceLabels: {failure}");
        return ConditionState::not_ok(DestinationReason::SourceUnavailable, why);
    }
    let grant = rights::grant_yaml(
        "list namespaces, which `when` needs for namespaceLabels",
        (namespace, ACCOUNT, context.core_account()),
        &format!("{ACCOUNT}-namespaces"),
        None,
        &rights::rule_yaml("", "namespaces", "list"),
    );
    ConditionState::not_ok(DestinationReason::Forbidden, grant)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_namespace_has_its_own_labels() {
        for (resource, expected) in [
            (
                json!({ "kind": "Pod", "namespace": "a", "name": "b" }),
                Some("a"),
            ),
            (json!({ "kind": "Node", "name": "b" }), None),
            (json!({ "kind": "Namespace", "name": "b" }), Some("b")),
            (
                json!({ "apiVersion": "v1", "kind": "Namespace", "namespace": "a", "name": "b" }),
                Some("b"),
            ),
            (
                json!({ "apiVersion": "bus.test/v1", "kind": "Namespace", "namespace": "a", "name": "b" }),
                Some("a"),
            ),
            (json!({ "kind": "Namespace", "name": "../b" }), None),
        ] {
            let body = json!({ "spec": { "resource": resource } }).to_string();
            assert_eq!(resource_namespace(body.as_bytes()).as_deref(), expected);
        }
    }
}
