//! Creates the Ingestors that receive a sender's events, and counts the Observations that came of them.

use api::annotations;
use serde_json::{Value, json};

use crate::{
    error::Result,
    judge::ObservationCounts,
    ledger::{Dedup, DeliveryId, Target},
    objects::{INGESTORS, Kind, OBSERVATIONS, Objects, text},
};

/// Namespace in which a test creates its Ingestors.
pub const LOAD: &str = "load";

/// Secret with which senders sign their requests. Only tests use it.
pub const SECRET: &str = "a secret of the load generators";

pub const SECRETS: Kind = ("v1", "secrets");

/// Creates the Kubernetes Secret with which senders sign their requests.
pub async fn create_secret(load: &Objects) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret",
        "metadata": { "name": "load" }, "stringData": { "secret": SECRET },
    });
    load.create(SECRETS, &secret).await.map(drop)
}

/// Creates the Ingestors that receive a sender's events: `each` Ingestors make one Observation of each event, and
/// `sums` Ingestors make one Observation that counts their events.
pub async fn create_ingestors(load: &Objects, each: usize, sums: usize) -> Result<Vec<Target>> {
    let kinds = (0..each)
        .map(|n| (format!("key-{n}"), Dedup::PerEvent))
        .chain((0..sums).map(|n| (format!("sum-{n}"), Dedup::Aggregate)));
    let mut keys = Vec::new();
    for (name, dedup) in kinds {
        let created = load.create(INGESTORS, &ingestor(&name, dedup)).await?;
        let uid = text(&created, "/metadata/uid").to_owned();
        keys.push(Target { name, uid, dedup });
    }
    Ok(keys)
}

/// Returns the manifest of an Ingestor that receives GitHub's webhooks from a sender.
#[must_use]
pub fn ingestor(name: &str, dedup: Dedup) -> Value {
    let dedup = match dedup {
        Dedup::PerEvent => json!({ "strategy": "event" }),
        Dedup::Aggregate => {
            json!({ "strategy": "aggregate", "fields": ["resource"], "window": "24h" })
        }
    };
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": name },
        "spec": {
            "source": { "webhook": {
                "auth": [{ "github": { "secretRef": { "name": "load" } } }],
                "rateLimit": { "requestsPerSecond": 1_000_000, "burst": 1_000_000 },
            }},
            "normalize": {
                "category": { "value": "operations" },
                "eventType": { "expression": "'github_' + headers['x-github-event']" },
                "severity": { "value": "info" },
                "resource": {
                    "kind": { "value": "Repository" },
                    "name": { "expression": "body.repository.full_name" },
                },
            },
            "dedup": dedup,
        },
    })
}

/// Returns the number of the event of which an Observation was made; `None` if no sender of a test has sent it.
#[must_use]
pub fn event_number(observation: &Value) -> Option<u64> {
    let annotations = observation.pointer("/metadata/annotations")?;
    DeliveryId::number_of(annotations.get(annotations::EVENT_ID)?.as_str()?)
}

/// Lists the Observations of a namespace and counts them. Those of the Ingestors in `sums` count many events each.
pub async fn count_observations(objects: &Objects, sums: &[&str]) -> Result<ObservationCounts> {
    let mut counted = ObservationCounts::default();
    for object in objects.list(OBSERVATIONS).await? {
        let source = text(&object, "/spec/source");
        if sums.contains(&source) {
            let count = object.pointer("/spec/count").and_then(Value::as_u64);
            *counted.sums.entry(source.to_owned()).or_default() += count.unwrap_or(1);
        } else if let Some(number) = event_number(&object) {
            *counted.by_number.entry(number).or_default() += 1;
        } else {
            counted.foreign += 1;
        }
    }
    Ok(counted)
}

/// Lists the Observations that were made of a ledger's events, whose Ingestors are `keys`.
pub async fn count_observations_of(
    objects: &Objects,
    keys: &[Target],
) -> Result<ObservationCounts> {
    let sums = keys.iter().filter(|key| key.dedup == Dedup::Aggregate);
    let sums: Vec<&str> = sums.map(|key| key.name.as_str()).collect();
    count_observations(objects, &sums).await
}
