//! Keeps what the overview needs of a namespace's Ingestors and Destinations. It does no I/O.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::problems::statuses::{DESTINATION, INGESTOR, is_enabled, is_updating, ready_condition};
use admin::history::OBSERVATIONS;
use api::{
    DestinationStatus, IngestorStatus,
    ingestor::{DroppedRepeats, ForwardStatus, RefusedRequests},
};
use base::Millis;
use command::cluster::text_at;
use resources::health::{ObjectProblem, ObjectSummary};

/// Maximum number of Ingestors, and of Destinations, that the overview shows.
const MAX_OBJECTS: usize = 500;

/// The fields of a Destination's spec with which it gets Observations, and not an Ingestor's requests.
const NOTIFIED_BY: [&str; 4] = ["slack", "teams", "pagerDuty", "webhook"];

#[derive(Debug, Default)]
pub(super) struct Objects {
    pub(super) ingestors: Vec<Ingestor>,
    pub(super) destinations: Vec<Destination>,
    /// Number of objects for which there was no room.
    unlisted: usize,
}

/// What both kinds have.
#[derive(Debug)]
pub(super) struct Health {
    pub(super) is_enabled: bool,
    pub(super) is_updating: bool,
    pub(super) is_ready: bool,
    pub(super) problem: Option<ObjectProblem>,
}

#[derive(Debug)]
pub(super) struct Ingestor {
    pub(super) name: String,
    pub(super) health: Health,
    pub(super) status: IngestorStatus,
    pub(super) keep_for: Option<String>,
    /// The first entry of `auth`. `None`: the source is no webhook.
    pub(super) auth: Option<Auth>,
    pub(super) has_mapping: bool,
    /// Names of the entries of `output.destinations`.
    pub(super) destinations: Vec<String>,
}

#[derive(Debug)]
pub(super) struct Auth {
    pub(super) scheme: String,
    /// The name of its Secret, and the key in it.
    pub(super) secret: Option<(String, String)>,
}

#[derive(Debug)]
pub(super) struct Destination {
    pub(super) name: String,
    pub(super) generation: Option<i64>,
    pub(super) health: Health,
    pub(super) status: DestinationStatus,
    pub(super) is_notified: bool,
}

/// The requests that an Ingestor has refused for one reason.
#[derive(Debug, Serialize)]
pub(super) struct Refusal {
    ingestor: String,
    #[serde(flatten)]
    requests: RefusedRequests,
}

#[derive(Debug, Serialize)]
pub(super) struct Repeats {
    ingestor: String,
    #[serde(flatten)]
    repeats: DroppedRepeats,
}

impl Objects {
    pub(super) fn add(&mut self, kind: &str, object: &Value, now: Millis) {
        match kind {
            INGESTOR if self.ingestors.len() < MAX_OBJECTS => {
                self.ingestors.push(Ingestor::of(object, now));
            }
            DESTINATION if self.destinations.len() < MAX_OBJECTS => {
                self.destinations.push(Destination::of(object, now));
            }
            INGESTOR | DESTINATION => self.unlisted += 1,
            _ => {}
        }
    }

    pub(super) const fn is_complete(&self) -> bool {
        self.unlisted == 0
    }

    pub(super) fn why_incomplete(&self) -> Option<String> {
        let unlisted = self.unlisted;
        (unlisted > 0).then(|| {
            format!(
                "it has room for {MAX_OBJECTS} of each kind, and lacks the states of {unlisted}"
            )
        })
    }

    pub(super) fn ingestor(&self, name: &str) -> Option<&Ingestor> {
        self.ingestors.iter().find(|it| it.name == name)
    }

    pub(super) fn destination(&self, name: &str) -> Option<&Destination> {
        self.destinations.iter().find(|it| it.name == name)
    }

    /// Returns what each Ingestor's status says about a Destination.
    pub(super) fn entries_for(&self, destination: &str) -> Vec<&ForwardStatus> {
        self.ingestors
            .iter()
            .filter_map(|it| it.entry(destination))
            .collect()
    }

    /// Returns whether a queue's attempts are deliveries. An Ingestor without a mapping makes no Observations.
    pub(super) fn is_delivering(&self, ingestor: &str, queue: &str) -> bool {
        queue != OBSERVATIONS || self.ingestor(ingestor).is_some_and(|it| it.has_mapping)
    }

    fn chosen<'a>(&'a self, name: Option<&'a str>) -> impl Iterator<Item = &'a Ingestor> {
        self.ingestors
            .iter()
            .filter(move |it| name.is_none_or(|name| name == it.name))
    }

    /// Returns those of one Ingestor, or with `None` of all, the latest first.
    pub(super) fn refusals(&self, ingestor: Option<&str>) -> Vec<Refusal> {
        let mut refusals = Vec::new();
        for Ingestor { name, status, .. } in self.chosen(ingestor) {
            refusals.extend(status.refused_requests.iter().map(|it| Refusal {
                ingestor: name.clone(),
                requests: RefusedRequests {
                    counted: Vec::new(),
                    ..it.clone()
                },
            }));
        }
        // The timestamps share one format, so they compare as strings.
        refusals.sort_by(|a, b| b.requests.last_time.cmp(&a.requests.last_time));
        refusals
    }

    pub(super) fn repeats(&self, ingestor: Option<&str>) -> Vec<Repeats> {
        let of = |it: &Ingestor| {
            Some(Repeats {
                ingestor: it.name.clone(),
                repeats: it.status.dropped_repeats.clone()?,
            })
        };
        self.chosen(ingestor).filter_map(of).collect()
    }
}

impl Health {
    fn of(kind: &str, object: &Value, now: Millis) -> Self {
        Self {
            is_enabled: is_enabled(object),
            is_updating: is_updating(object),
            is_ready: ready_condition(object)
                .is_some_and(|it| it.get("status").is_some_and(|it| it == "True")),
            problem: ObjectSummary::of(kind, object, now).problem,
        }
    }
}

impl Ingestor {
    fn of(object: &Value, now: Millis) -> Self {
        let entries = object.pointer("/spec/output/destinations");
        let entries = entries.and_then(Value::as_array).into_iter().flatten();
        let has = |pointer: &str| object.pointer(pointer).is_some();
        Self {
            name: text_at(object, "/metadata/name").to_owned(),
            health: Health::of(INGESTOR, object, now),
            status: status_of(object),
            keep_for: optional_text(object, "/spec/output/keepFor"),
            auth: object
                .pointer("/spec/source/webhook/auth/0")
                .and_then(Auth::of),
            has_mapping: has("/spec/normalize") || has("/spec/mapping"),
            destinations: entries
                .filter_map(|it| optional_text(it, "/name"))
                .collect(),
        }
    }

    pub(super) fn entry(&self, destination: &str) -> Option<&ForwardStatus> {
        self.status
            .destinations
            .iter()
            .find(|it| it.name == destination)
    }

    /// Returns the `namespace/name` of the Destination from which a subscriber takes its events.
    pub(super) fn subscription(&self) -> Option<&str> {
        self.status.endpoint.as_ref()?.strip_prefix("subscription:")
    }

    pub(super) fn url(&self) -> Option<&str> {
        self.status
            .endpoint
            .as_deref()
            .filter(|_| self.subscription().is_none())
    }
}

impl Auth {
    fn of(entry: &Value) -> Option<Self> {
        let (scheme, settings) = entry.as_object()?.iter().next()?;
        let key = optional_text(settings, "/secretRef/key")
            .or_else(|| optional_text(settings, "/secretRef/key/0"));
        let key = key.unwrap_or_else(|| "secret".to_owned());
        Some(Self {
            scheme: scheme.clone(),
            secret: optional_text(settings, "/secretRef/name").map(|name| (name, key)),
        })
    }
}

impl Destination {
    fn of(object: &Value, now: Millis) -> Self {
        let has = |field: &&str| object.pointer(&format!("/spec/{field}")).is_some();
        Self {
            name: text_at(object, "/metadata/name").to_owned(),
            generation: object
                .pointer("/metadata/generation")
                .and_then(Value::as_i64),
            health: Health::of(DESTINATION, object, now),
            status: status_of(object),
            is_notified: NOTIFIED_BY.iter().any(has),
        }
    }
}

fn status_of<'a, T: Default + Deserialize<'a>>(object: &'a Value) -> T {
    let status = object.get("status").and_then(|it| T::deserialize(it).ok());
    status.unwrap_or_default()
}

fn optional_text(object: &Value, pointer: &str) -> Option<String> {
    object.pointer(pointer)?.as_str().map(str::to_owned)
}

#[cfg(test)]
impl Objects {
    /// Adds an object that is ready, with these further fields in its status.
    pub(super) fn add_ready(&mut self, kind: &str, name: &str, spec: Value, mut status: Value) {
        let ready = serde_json::json!({ "type": "Ready", "status": "True", "reason": "AsExpected", "message": "", "lastTransitionTime": "1970-01-01T00:00:00Z" });
        let fields = status.as_object_mut().unwrap();
        fields
            .entry("conditions")
            .or_insert_with(|| vec![ready].into());
        fields.entry("observedGeneration").or_insert(2.into());
        fields.entry("sent").or_insert(0.into());
        let object = serde_json::json!({ "metadata": { "name": name, "generation": 2 }, "spec": spec, "status": status });
        self.add(kind, &object, Millis(0));
    }

    /// Adds an Ingestor that forwards to one Destination.
    pub(super) fn add_forwarding(&mut self, name: &str, entry: ForwardStatus) {
        let spec = serde_json::json!({ "output": { "destinations": [{ "name": entry.name }] } });
        self.add_ready(
            INGESTOR,
            name,
            spec,
            serde_json::json!({ "destinations": [entry] }),
        );
    }
}
