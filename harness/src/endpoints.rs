//! Creates the Ingestors that receive a sender's events, and counts the Observations that came of them.

use serde_json::{Value, json};
use zen_fabric::api::annotations;

use crate::{
    error::Result,
    judge::Counted,
    ledger::{Dedup, Id, Key},
    objects::{INGESTORS, Kind, OBSERVATIONS, Objects, text},
};

/// Namespace in which a test creates its Ingestors.
pub const LOAD: &str = "load";

/// Secret with which senders sign their requests. Only tests use it.
pub const SECRET: &str = "a secret of the load generators";

const SECRETS: Kind = ("v1", "secrets");

/// Creates the Kubernetes Secret with which senders sign their requests.
pub async fn make_secret(load: &Objects) -> Result<()> {
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret",
        "metadata": { "name": "load" }, "stringData": { "secret": SECRET },
    });
    load.create(SECRETS, &secret).await.map(drop)
}

/// Creates the Ingestors that receive a sender's events: `each` Ingestors make one Observation of each event, and
/// `sums` Ingestors make one Observation that counts their events.
pub async fn make_ingestors(load: &Objects, each: usize, sums: usize) -> Result<Vec<Key>> {
    let kinds = (0..each)
        .map(|n| (format!("key-{n}"), Dedup::Each))
        .chain((0..sums).map(|n| (format!("sum-{n}"), Dedup::Sums)));
    let mut keys = Vec::new();
    for (name, dedup) in kinds {
        let made = load.create(INGESTORS, &ingestor(&name, dedup)).await?;
        let uid = text(&made, "/metadata/uid").to_owned();
        keys.push(Key { name, uid, dedup });
    }
    Ok(keys)
}

/// Returns the manifest of an Ingestor that receives GitHub's webhooks from a sender.
#[must_use]
pub fn ingestor(name: &str, dedup: Dedup) -> Value {
    let dedup = match dedup {
        Dedup::Each => json!({ "strategy": "event" }),
        Dedup::Sums => json!({ "strategy": "aggregate", "fields": ["resource"], "window": "24h" }),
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
pub fn number_of(observation: &Value) -> Option<u64> {
    let notes = observation.pointer("/metadata/annotations")?;
    Id::number_of(notes.get(annotations::EVENT_ID)?.as_str()?)
}

/// Lists the Observations of a namespace and counts them. Those of the Ingestors in `sums` count many events each.
pub async fn counted(objects: &Objects, sums: &[&str]) -> Result<Counted> {
    let mut counted = Counted::default();
    for object in objects.list(OBSERVATIONS).await? {
        let source = text(&object, "/spec/source");
        if sums.contains(&source) {
            let count = object.pointer("/spec/count").and_then(Value::as_u64);
            *counted.sums.entry(source.to_owned()).or_default() += count.unwrap_or(1);
        } else if let Some(number) = number_of(&object) {
            *counted.by_number.entry(number).or_default() += 1;
        } else {
            counted.foreign += 1;
        }
    }
    Ok(counted)
}

/// Lists the Observations that were made of a ledger's events, whose Ingestors are `keys`.
pub async fn counted_of(objects: &Objects, keys: &[Key]) -> Result<Counted> {
    let sums = keys.iter().filter(|key| key.dedup == Dedup::Sums);
    let sums: Vec<&str> = sums.map(|key| key.name.as_str()).collect();
    counted(objects, &sums).await
}
