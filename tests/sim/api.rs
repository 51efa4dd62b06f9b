//! Simulated Kubernetes API: several API servers with a common store.
//!
//! The store is the embedded API's own, with the shipped definitions, so that compare-and-swap,
//! versions and the rules in CEL are the product's. What is modelled here is what a server does to
//! what the store says: how far its watch cache is behind, and when it can't be reached.

use std::sync::{Arc, OnceLock};

use api::crds;
use base::{Epoch, Millis};
use cluster::samples;
use coordination::{
    names::Holder,
    port::{Answer, Object, Op, Record, Stored},
    records::ShardMapSpec,
};
use embedded::{
    Patch, Refusal,
    store::{
        self, Action, Body, Limits, Request, RequestContext, Store, Subresource, Target,
        WriteOptions,
    },
};
use serde_json::{Value, json};

use crate::{
    time::{SECOND, Time},
    world::{BUCKETS, names},
};

/// Number of Ingestors that exist in the simulated API. A simulation run uses some of them.
pub(crate) const KEYS: usize = 4;
/// Namespace of all objects in the simulation.
pub(crate) const NAMESPACE: &str = "zen-system";
/// Wall clock of the API servers at the start of a simulation, in milliseconds: 2026-01-01.
const EPOCH: i64 = 1_767_225_600_000;

/// Simulated API server. All API servers share one store.
#[derive(Clone, Debug)]
pub(crate) struct ApiServer {
    /// Time by which the API server's watch cache is behind the store.
    pub(crate) lag: Time,
    /// Time until which the API server is down.
    pub(crate) down_until: Time,
}

/// Change of a Lease or of the ShardMap, which replicas watch.
#[derive(Clone, Debug)]
pub(crate) struct Commit {
    pub(crate) at: Time,
    pub(crate) object: Object,
    /// The Lease or ShardMap after the change; `None` if it was deleted.
    pub(crate) stored: Option<Stored>,
}

/// Simulated Kubernetes API: all API servers with their common store.
#[derive(Debug)]
pub(crate) struct Api {
    store: Store,
    entropy: u128,
    pub(crate) fronts: Vec<ApiServer>,
    /// Time until which the simulated etcd accepts no requests.
    pub(crate) stalled_until: Time,
    /// All changes of Leases and of the ShardMap in this simulation run, in order.
    pub(crate) commits: Vec<Commit>,
    /// Index of the first change that etcd has not compacted. A watch from an earlier change gets the status 410.
    pub(crate) compacted: usize,
    /// Number of times that replicas have read the ShardMap, the object with the owners of all buckets.
    pub(crate) map_reads: usize,
    /// True if an admission policy of the simulated API forbids replicas to delete objects.
    pub(crate) protects: bool,
    keys: Vec<Key>,
}

/// An Ingestor in the simulated API. The code of the simulation calls Ingestors "keys".
#[derive(Clone, Debug)]
struct Key {
    name: String,
    /// The Ingestor as the API has stored it. Only [`Api::write_status`] changes it.
    object: Value,
}

/// Resource version and owner that a replica gets when it reads an Ingestor's status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct StatusRead {
    /// The Ingestor's `metadata.resourceVersion`.
    pub(crate) version: String,
    /// Replica that wrote the Ingestor's status last, with its epoch: the version of the ShardMap that assigned the
    /// Ingestor's bucket to this replica.
    pub(crate) owner: Option<(Epoch, Holder)>,
}

/// Answer of the simulated API to the write of an Ingestor's status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum StatusAnswer {
    /// The API has written the Ingestor's status. The value has the Ingestor's new resource version, which the
    /// replica needs for its next write, and the name of the replica that wrote.
    Done(StatusRead),
    /// The Ingestor has another resource version than the write expects.
    Conflict,
    /// The validation rules of the CRD reject the Ingestor's new status.
    Refused,
}

fn at(now: Time, entropy: u128) -> RequestContext {
    RequestContext {
        now: Millis(EPOCH + i64::try_from(now / 1_000).unwrap()),
        entropy,
    }
}

fn target(group: &str, plural: &str, name: Option<&str>) -> Target {
    Target {
        group: group.to_owned(),
        version: "v1".to_owned(),
        plural: plural.to_owned(),
        namespace: Some(NAMESPACE.to_owned()),
        name: name.map(str::to_owned),
        part: Subresource::Whole,
    }
}

/// Returns an API store with the CRDs and Ingestors. It is created once, and each simulation run gets a copy.
fn prepared() -> &'static (Store, Vec<Key>) {
    static PREPARED: OnceLock<(Store, Vec<Key>)> = OnceLock::new();
    PREPARED.get_or_init(|| {
        let mut store = Store::new(Limits::default());
        store.create_default_namespaces(&at(0, 1));
        let mut entropy = 1_000;
        let mut create = |target: Target, object: Value| {
            entropy += 1;
            let action = Action::Create(object, WriteOptions::default());
            let answer = store.apply(&at(0, entropy), Request { target, action });
            body(answer.unwrap())
        };
        let cluster = |group: &str, plural: &str| Target {
            namespace: None,
            ..target(group, plural, None)
        };
        create(
            cluster("", "namespaces"),
            json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}),
        );
        for crd in crds() {
            let object = serde_json::to_value(crd).unwrap();
            create(
                cluster("apiextensions.k8s.io", "customresourcedefinitions"),
                object,
            );
        }
        let mut keys = Vec::new();
        for number in 0..KEYS {
            let mut object = samples::manifest("quickstart");
            let name = format!("source-{number}");
            object["metadata"] = json!({"name": name, "namespace": NAMESPACE});
            // Every write of the status evaluates the rules of the whole: what is irrelevant here is
            // left out of the spec.
            object["spec"]["normalize"] = json!({
                "category": {"value": "operations"},
                "severity": {"value": "info"},
                "eventType": {"value": "push"},
            });
            let object = create(target("zen.watcher.io", "ingestors", None), object);
            keys.push(Key { name, object });
        }
        drop(store.take_changes());
        (store, keys)
    })
}

/// Encodes a Lease or ShardMap as the product does, except for the number of buckets. The stored map always has
/// 1,024, but the simulated replicas have fewer, so that a simulation run takes a millisecond.
pub(crate) fn encode(object: &Object, record: &Record) -> Value {
    let full = match record {
        Record::Map(map) => Record::Map(Arc::new(ShardMapSpec {
            buckets: base::BUCKETS,
            ..(**map).clone()
        })),
        other => other.clone(),
    };
    names().encode(object, &full, wire::Seconds(15)).unwrap()
}

/// Decodes a Lease or ShardMap. A ShardMap gets the simulated number of buckets.
pub(crate) fn decode(object: &Object, value: &Value) -> Stored {
    let stored = wire::decode(object, value);
    let record = match stored.record {
        Record::Map(map) => Record::Map(Arc::new(ShardMapSpec {
            buckets: BUCKETS,
            ..(*map).clone()
        })),
        other => other,
    };
    Stored { record, ..stored }
}

fn body(answer: store::Answer) -> Value {
    match answer.body {
        Body::Object(bytes) => serde_json::from_slice(&bytes).unwrap(),
        Body::List(_) | Body::Status(_) => Value::Null,
    }
}

impl Api {
    /// Creates a simulated Kubernetes API with this number of API servers.
    pub(crate) fn new(fronts: usize) -> Self {
        let (store, keys) = prepared();
        let front = ApiServer {
            lag: 0,
            down_until: 0,
        };
        Self {
            store: store.clone(),
            entropy: 1 << 64,
            fronts: vec![front; fronts],
            stalled_until: 0,
            commits: Vec::new(),
            compacted: 0,
            map_reads: 0,
            protects: false,
            keys: keys.clone(),
        }
    }

    /// Returns how many of all changes an API server shows to watches at `now`. Its cache may be behind the store.
    pub(crate) fn visible(&self, front: usize, now: Time) -> usize {
        let lag = self.fronts[front].lag;
        if lag == 0 {
            return self.commits.len();
        }
        self.commits
            .partition_point(|commit| commit.at + lag <= now)
    }

    fn apply(
        &mut self,
        now: Time,
        target: Target,
        action: Action,
    ) -> Result<store::Answer, Refusal> {
        self.entropy += 1;
        self.store
            .apply(&at(now, self.entropy), Request { target, action })
    }

    /// Executes a replica's request for a Lease or the ShardMap, and records the change.
    pub(crate) fn core(&mut self, now: Time, object: &Object, op: &Op) -> Answer {
        let (group, _, plural) = wire::resource(object);
        let name = names().name(object);
        let named = target(group, plural, Some(&name));
        let action = match op {
            Op::Read => Action::Get(None),
            Op::Create(record) => {
                let value = encode(object, record);
                let unnamed = target(group, plural, None);
                let answer =
                    self.apply(now, unnamed, Action::Create(value, WriteOptions::default()));
                return self.answer(now, object, answer);
            }
            Op::Replace {
                record,
                resource_version,
            } => {
                let mut value = encode(object, record);
                if resource_version.is_empty() {
                    // Only mutants and baselines do so: whoever is there is overwritten.
                    Action::Patch(Patch::Merge(value), WriteOptions::default())
                } else {
                    value["metadata"]["resourceVersion"] = json!(&**resource_version);
                    Action::Update(value, WriteOptions::default())
                }
            }
            Op::Delete {
                uid,
                resource_version,
            } => Action::Delete(store::DeleteOptions {
                dry_run: false,
                uid: Some(uid.to_string()),
                version: Some(resource_version.to_string()),
            }),
        };
        let reads = matches!(op, Op::Read);
        self.map_reads += usize::from(reads && *object == Object::Map);
        let deletes = matches!(op, Op::Delete { .. });
        if deletes && self.protects {
            return Answer::Refused("an admission policy".into());
        }
        let answer = self.apply(now, named, action);
        if reads {
            return refused(answer).map_or_else(
                |answer| answer,
                |value| Answer::Done(decode(object, &value)),
            );
        }
        if deletes {
            return match answer {
                Ok(_) => {
                    self.note(now, object, None);
                    Answer::Absent
                }
                Err(refusal) => to_answer(&refusal),
            };
        }
        self.answer(now, object, answer)
    }

    fn answer(
        &mut self,
        now: Time,
        object: &Object,
        answer: Result<store::Answer, Refusal>,
    ) -> Answer {
        match refused(answer) {
            Ok(value) => {
                let stored = decode(object, &value);
                // A write that changes nothing has no version of its own, and no watch shows it.
                let same = self
                    .stored(object)
                    .is_some_and(|last| last.resource_version == stored.resource_version);
                if !same {
                    self.note(now, object, Some(stored.clone()));
                }
                Answer::Done(stored)
            }
            Err(answer) => answer,
        }
    }

    fn note(&mut self, at: Time, object: &Object, stored: Option<Stored>) {
        drop(self.store.take_changes());
        self.commits.push(Commit {
            at,
            object: object.clone(),
            stored,
        });
    }

    /// Returns the current Lease or ShardMap; `None` if it does not exist.
    pub(crate) fn stored(&self, object: &Object) -> Option<&Stored> {
        let last = self.commits.iter().rev();
        let mut of_object = last.filter(|commit| commit.object == *object);
        of_object.next()?.stored.as_ref()
    }

    /// Returns the Leases and the ShardMap as they were after the first `commits` changes.
    pub(crate) fn stored_at(&self, commits: usize) -> Vec<(Object, Option<Stored>)> {
        let mut then = std::collections::BTreeMap::new();
        for commit in &self.commits[..commits] {
            then.insert(commit.object.clone(), commit.stored.clone());
        }
        then.into_iter().collect()
    }

    /// Deletes a Lease or the ShardMap as an operator with `kubectl` does; returns whether that succeeded.
    pub(crate) fn remove(&mut self, now: Time, object: &Object) -> bool {
        let (group, _, plural) = wire::resource(object);
        let named = target(group, plural, Some(&names().name(object)));
        let done = self.apply(now, named, Action::Delete(store::DeleteOptions::default()));
        if done.is_ok() {
            self.note(now, object, None);
        }
        done.is_ok()
    }

    /// Edits a Lease or the ShardMap as an operator with `kubectl` does; returns whether that succeeded.
    pub(crate) fn edit(
        &mut self,
        now: Time,
        object: &Object,
        edit: impl FnOnce(&mut Value),
    ) -> bool {
        let Some(mut value) = self.fetch(now, object) else {
            return false;
        };
        edit(&mut value);
        let (group, _, plural) = wire::resource(object);
        let named = target(group, plural, Some(&names().name(object)));
        let answer = self.apply(now, named, Action::Update(value, WriteOptions::default()));
        matches!(self.answer(now, object, answer), Answer::Done(_))
    }

    /// Replaces a Lease or the ShardMap by an edited copy: deletes the object and creates it again. The API server
    /// therefore doesn't check its rules for updates, such as "the version must rise". After [`Api::edit`] it
    /// checks them.
    pub(crate) fn edit_anew(
        &mut self,
        now: Time,
        object: &Object,
        edit: impl FnOnce(&mut Value),
    ) -> bool {
        let Some(mut value) = self.fetch(now, object) else {
            return false;
        };
        edit(&mut value);
        self.remove(now, object);
        let annotations = value["metadata"]["annotations"].clone();
        value["metadata"] = json!({"name": names().name(object), "namespace": NAMESPACE});
        if annotations.is_object() {
            value["metadata"]["annotations"] = annotations;
        }
        let (group, _, plural) = wire::resource(object);
        let unnamed = target(group, plural, None);
        let answer = self.apply(now, unnamed, Action::Create(value, WriteOptions::default()));
        matches!(self.answer(now, object, answer), Answer::Done(_))
    }

    /// Returns a Lease or the ShardMap as `kubectl` shows it.
    fn fetch(&mut self, now: Time, object: &Object) -> Option<Value> {
        let (group, _, plural) = wire::resource(object);
        let named = target(group, plural, Some(&names().name(object)));
        let found = self.apply(now, named, Action::Get(None));
        found.ok().map(body)
    }

    /// Restores an earlier version of a Lease or the ShardMap as from a backup, after deleting the current one;
    /// returns whether that succeeded.
    pub(crate) fn restore(&mut self, now: Time, object: &Object, then: Record) -> bool {
        self.remove(now, object);
        let op = Op::Create(then);
        matches!(self.core(now, object, &op), Answer::Done(_))
    }

    /// Returns an Ingestor's resource version, and the replica that its status names as the owner.
    pub(crate) fn read_status(&self, key: usize) -> StatusRead {
        status_read(&self.keys[key].object)
    }

    /// Writes the owning replica into an Ingestor's status. `version: None` overwrites any resource version, and
    /// `owner: None` keeps the stored owner.
    pub(crate) fn write_status(
        &mut self,
        now: Time,
        key: usize,
        version: Option<&str>,
        owner: Option<(&Epoch, &Holder, &str)>,
        counted: u64,
    ) -> StatusAnswer {
        let named = target("zen.watcher.io", "ingestors", Some(&self.keys[key].name));
        let mut value = self.keys[key].object.clone();
        if let Some(version) = version {
            value["metadata"]["resourceVersion"] = json!(version);
        }
        value["status"]["backlog"] = json!(counted);
        if let Some((epoch, holder, pod_uid)) = owner {
            value["status"]["owner"] =
                json!({"holder": holder.to_string(), "podUID": pod_uid, "epoch": epoch.0});
        }
        let status = Target {
            part: Subresource::Status,
            ..named
        };
        match self.apply(now, status, Action::Update(value, WriteOptions::default())) {
            Ok(answer) => {
                drop(self.store.take_changes());
                self.keys[key].object = body(answer);
                StatusAnswer::Done(self.read_status(key))
            }
            Err(refusal) => match refusal.code {
                409 => StatusAnswer::Conflict,
                _ => StatusAnswer::Refused,
            },
        }
    }

    /// Returns whether the simulated etcd and all API servers work at `now`.
    pub(crate) fn is_well(&self, now: Time) -> bool {
        self.stalled_until <= now
            && self
                .fronts
                .iter()
                .all(|front| front.down_until <= now && front.lag < SECOND)
    }
}

fn status_read(value: &Value) -> StatusRead {
    let owner = value.pointer("/status/owner").and_then(|owner| {
        let holder = owner["holder"].as_str()?.parse().ok()?;
        Some((Epoch(owner["epoch"].as_u64()?), holder))
    });
    let version = value["metadata"]["resourceVersion"].as_str();
    StatusRead {
        version: version.unwrap_or_default().to_owned(),
        owner,
    }
}

fn refused(answer: Result<store::Answer, Refusal>) -> Result<Value, Answer> {
    answer.map(body).map_err(|refusal| to_answer(&refusal))
}

/// Converts an error of the API server to the answer that a replica gets.
fn to_answer(refusal: &Refusal) -> Answer {
    match (refusal.code, refusal.reason) {
        (404, _) => Answer::Absent,
        (409, "AlreadyExists") => Answer::Exists,
        (409, _) => Answer::Conflict,
        (429 | 500..=599, _) => Answer::Unknown,
        _ => Answer::Refused(refusal.message.as_str().into()),
    }
}
