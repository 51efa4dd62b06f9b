//! Names the Ingestors whose events get no second copy, because they must not arrive twice.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Namespace;
use kube::{Api, Client, Resource as _, ResourceExt as _, api::ListParams};
use serde::Deserialize as _;
use serde_json::Value;

use crate::fleet::list_ingestors;
use api::{Destination, Ingestor, destination::Subscribers};
use command::cluster;

type Labels = BTreeMap<String, String>;

/// Returns a note for each. `objects::judge` reports it if the objects can't be listed.
pub(super) async fn notes(client: &Client) -> Vec<String> {
    let path = Destination::url_path(&(), None);
    let parse = |object: &Value| Destination::deserialize(object).ok();
    let destinations = cluster::list(client, "destinations", &path, parse).await;
    let parse = |object: &Value| {
        let spec = object.get("spec")?;
        let without_status =
            serde_json::json!({ "metadata": object.get("metadata")?, "spec": spec });
        Ingestor::deserialize(without_status).ok()
    };
    let ingestors = list_ingestors(client, parse).await;
    let (ingestors, destinations) = (
        ingestors.unwrap_or_default(),
        destinations.unwrap_or_default(),
    );
    let mut objects = Objects::new(&ingestors, &destinations);
    let api = Api::<Namespace>::all(client.clone());
    let namespaces = api.list_metadata(&ListParams::default()).await;
    for namespace in namespaces.map(|it| it.items).unwrap_or_default() {
        objects
            .labels
            .insert(namespace.name_any(), namespace.labels().clone());
    }
    objects.notes()
}

struct Objects<'a> {
    /// By `namespace/name`, like `destinations`.
    ingestors: BTreeMap<String, &'a Ingestor>,
    destinations: BTreeMap<String, &'a Destination>,
    /// Those of each namespace.
    labels: BTreeMap<String, Labels>,
}

fn full_name(object: &impl kube::Resource) -> String {
    let namespace = object.namespace().unwrap_or_default();
    format!("{namespace}/{}", object.name_any())
}

impl<'a> Objects<'a> {
    fn new(ingestors: &'a [Ingestor], destinations: &'a [Destination]) -> Self {
        Self {
            ingestors: ingestors.iter().map(|it| (full_name(it), it)).collect(),
            destinations: destinations.iter().map(|it| (full_name(it), it)).collect(),
            labels: BTreeMap::new(),
        }
    }

    fn notes(&self) -> Vec<String> {
        let note = |(name, ingestor): (&String, &&Ingestor)| {
            let why = self.why_exempt(ingestor)?;
            Some(format!(
                "Ingestor {name} gets no second copies, since {why}: without the store, its accepted events are on one volume"
            ))
        };
        self.ingestors.iter().filter_map(note).collect()
    }

    fn why_exempt(&self, ingestor: &Ingestor) -> Option<String> {
        if ingestor.spec.source.webhook.as_ref()?.reply.is_some() {
            return Some("it has a reply".to_owned());
        }
        let own = self.destinations_of(ingestor);
        let subscribers = own.iter().flat_map(|it| self.subscribers_of(it));
        let of_subscribers = subscribers.flat_map(|it| self.destinations_of(it));
        let mut all = own.iter().copied().chain(of_subscribers);
        let strict = all.find(|it| it.spec.forbids_repeats())?;
        Some(format!(
            "the retryOn of Destination {} forbids repeats",
            full_name(strict)
        ))
    }

    /// Returns the subscribers that a Destination admits. Gateways also count those that aren't `Ready`.
    fn subscribers_of(&self, destination: &Destination) -> Vec<&'a Ingestor> {
        let Some(shared) = Subscribers::of(destination) else {
            return Vec::new();
        };
        let (name, no_labels) = (full_name(destination), Labels::new());
        let is_admitted = |ingestor: &&Ingestor| {
            let namespace = ingestor.namespace().unwrap_or_default();
            let labels = self.labels.get(&namespace).unwrap_or(&no_labels);
            let source = ingestor.spec.source.subscription.as_ref();
            source.is_some_and(|it| format!("{}/{}", it.namespace, it.destination) == name)
                && shared.admits(&namespace, labels)
        };
        self.ingestors
            .values()
            .copied()
            .filter(is_admitted)
            .collect()
    }

    fn destinations_of(&self, ingestor: &Ingestor) -> Vec<&'a Destination> {
        let namespace = ingestor.namespace().unwrap_or_default();
        let entries = ingestor.spec.output.destinations.iter();
        let named =
            entries.filter_map(|it| self.destinations.get(&format!("{namespace}/{}", it.name)));
        named.copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_reply_and_a_destination_without_repeats_exempt_also_through_a_subscriber() {
        let webhook = json!({ "webhook": { "auth": [{ "none": {} }] } });
        let replying = json!({ "webhook": { "auth": [{ "none": {} }], "reply": {} } });
        let subscription =
            json!({ "subscription": { "namespace": "shop", "destination": "teams" } });
        let unadmitted =
            json!({ "subscription": { "namespace": "shop", "destination": "nobody" } });
        let ingestors = [
            ("hr", "stranger", &unadmitted, "billing"),
            ("shop", "plain", &webhook, "billing"),
            ("shop", "slash", &replying, "billing"),
            ("shop", "shared", &webhook, "teams"),
            ("shop", "unread", &webhook, "nobody"),
            ("hr", "command", &webhook, "billing"),
            ("hr", "reader", &subscription, "billing"),
        ]
        .map(|(namespace, name, source, destination)| {
            let spec = json!({ "source": source, "output": { "destinations": [{ "name": destination }] } });
            let object = json!({ "metadata": { "namespace": namespace, "name": name }, "spec": spec });
            serde_json::from_value(object).unwrap()
        });
        let once = json!({ "http": { "url": "https://a.test", "retryOn": "ConnectFailure" } });
        let shared = json!({ "subscribers": { "namespaces": ["hr"] } });
        let destinations = [
            (
                "shop",
                "billing",
                json!({ "http": { "url": "https://a.test" } }),
            ),
            ("shop", "teams", shared),
            (
                "shop",
                "nobody",
                json!({ "subscribers": { "namespaces": ["bank"] } }),
            ),
            ("hr", "billing", once),
        ]
        .map(|(namespace, name, spec)| {
            let metadata = json!({ "namespace": namespace, "name": name });
            serde_json::from_value(json!({ "metadata": metadata, "spec": spec })).unwrap()
        });
        let notes = Objects::new(&ingestors, &destinations).notes();
        let names = notes.iter().filter_map(|it| it.split(' ').nth(1));
        assert_eq!(
            Vec::from_iter(names),
            ["hr/command", "shop/shared", "shop/slash"]
        );
        assert!(notes[1].contains("Destination hr/billing"), "{notes:?}");
    }
}
