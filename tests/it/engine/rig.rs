//! Test environment with an embedded API, a journal on a simulated disk, and any number of engines.
//!
//! UIDs follow from the order of requests: two rigs that are asked the same have the same.

use std::{
    panic::Location,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use api::{DecisionSpec, Ingestor, IngestorStatus, Observation};
use base::{
    Event, IngestorUid, Millis, PackedHeaders, SpecDigest,
    tasks::Tasks,
    testing::{
        clock::RuntimeClock,
        disk::{Faults as DiskFaults, SimDisk},
        seeded::Seeded,
    },
    time::Clock,
};
use embedded::{
    Faults, Handle as Server, Server as Embedded,
    faults::{Fault, RequestMatcher, Verb},
};
use engine::start::{Engine, Handle, Options, Ports};
use futures::future::join_all;
use journal::{
    Journal, Tally,
    port::{Endpoints as _, Log as _},
    wal::{self, Wal},
};
use k8s_openapi::{api::core::v1::Namespace, apimachinery::pkg::apis::meta::v1::Condition};
use kube::{Api, Client, ResourceExt as _};
use ops::ready::Readiness;
use prometheus::Registry;
use reports::{Local, Source, testing::FakeFacts};
use resources::observation_limit::DecisionLease;
use serde_json::{Value, json};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::common::{
    self,
    api::{ApiExt as _, Namespaced, ingestor_manifest, uid_of},
    create, install,
    journal::accepted,
};

/// Maximum time that a test waits for a condition. It can be an hour, since time is simulated.
pub(super) const PATIENCE: Duration = Duration::from_hours(1);

pub(super) struct Rig {
    pub(super) server: Server,
    pub(super) client: Client,
    pub(super) journal: Arc<Wal>,
    pub(super) clock: Arc<RuntimeClock>,
    pub(super) tasks: Tasks,
    pub(super) namespace: Namespace,
    /// Clock that the next engine gets when the test starts it.
    pub(super) engine_clock: Arc<dyn Clock>,
    /// Limit of stored Observations that the next engine gets.
    pub(super) max_observations: u64,
    /// Lease in which the next engine looks for the decision on that limit.
    pub(super) limit_lease: Option<DecisionLease>,
    engines: u64,
    disk: SimDisk,
    committing: CancellationToken,
    /// Prometheus metrics of the engine that was started last.
    registry: Registry,
}

fn open(disk: &SimDisk, clock: &Arc<RuntimeClock>, seed: u64) -> Arc<Wal> {
    let options = wal::Options {
        segment_bytes: 1 << 20,
        ..wal::Options::default()
    };
    let (disk, clock) = (Arc::new(disk.clone()), Arc::clone(clock));
    Wal::open_manual(disk, options, clock, seed).unwrap()
}

/// Returns the journal as a core in the same process reads it. Its simulated gateway serves all Ingestors.
pub(super) fn local(journal: Arc<dyn Journal>) -> Arc<dyn Source> {
    Arc::new(Local::new(journal, Arc::new(FakeFacts::serving_all())))
}

impl Rig {
    pub(super) async fn new() -> Self {
        let clock = Arc::new(RuntimeClock::at(Millis(1_767_225_600_000)));
        let tasks = Tasks::new();
        let uid_count = AtomicU64::new(0);
        let entropy = move || {
            let mut bits = Seeded::new(uid_count.fetch_add(1, Ordering::Relaxed));
            u128::from(bits.bits()) << 64 | u128::from(bits.bits())
        };
        let server =
            Embedded::in_memory_with(Arc::clone(&clock) as Arc<dyn Clock>, &tasks, entropy);
        let client = server.client();
        install(&client, &[]).await;
        let disk = SimDisk::new(7);
        let journal = open(&disk, &clock, 7);
        let namespace = common::namespace(&client, "team").await;
        let committing = tasks.token();
        let mut rig = Self {
            server,
            client,
            journal,
            engine_clock: Arc::clone(&clock) as _,
            clock,
            tasks,
            namespace,
            max_observations: u64::MAX,
            limit_lease: None,
            engines: 0,
            disk,
            committing,
            registry: Registry::new(),
        };
        rig.start_committer();
        rig
    }

    /// Returns a rig that accepts events of the Ingestor `github`: see [`Self::accepting`].
    pub(super) async fn with_ingestor(spec: Value) -> (Self, IngestorUid, SpecDigest) {
        let rig = Self::new().await;
        let (uid, digest) = rig.accepting("github", spec).await;
        (rig, uid, digest)
    }

    /// Returns such a rig with an engine, for which the Observation of the event `e0` can't be created.
    pub(super) async fn poisoned(spec: Value, fault: Fault) -> (Self, IngestorUid, SpecDigest) {
        let (mut rig, uid, digest) = Self::with_ingestor(spec).await;
        rig.push(&uid, digest, "e0").await;
        rig.engine().await;
        rig.finished(&uid).await;
        rig.poison(&rig.observations().await[0], fault).await;
        (rig, uid, digest)
    }

    /// Starts the task that commits writes to the journal. It ends with the test or when the power is cut.
    fn start_committer(&mut self) {
        self.committing = self.tasks.token().child_token();
        self.spawn_committer(Arc::clone(&self.journal), self.committing.clone());
    }

    fn spawn_committer(&self, journal: Arc<Wal>, stop: CancellationToken) {
        self.tasks.spawn("journal", async move {
            // Simulated hours pass in some tests, and every look costs time that is real.
            let mut idle = 0;
            while !stop.is_cancelled() {
                idle = if journal.step() { 0 } else { idle + 1 };
                while journal.step() {}
                let pause = match idle {
                    0..20 => 1,
                    20..200 => 5,
                    _ => 25,
                };
                tokio::time::sleep(Duration::from_millis(pause)).await;
            }
        });
    }

    pub(super) fn another_journal(&self, seed: u64) -> Arc<Wal> {
        let journal = open(&SimDisk::new(seed), &self.clock, seed);
        self.spawn_committer(Arc::clone(&journal), self.tasks.token());
        journal
    }

    /// Replaces the journal with one whose segments have room for events of more than a megabyte.
    pub(super) fn allow_large_bodies(&mut self) {
        let options = wal::Options {
            segment_bytes: 16 << 20,
            ..wal::Options::default()
        };
        self.committing.cancel();
        self.disk = SimDisk::new(7);
        let (disk, clock) = (Arc::new(self.disk.clone()), Arc::clone(&self.clock));
        self.journal = Wal::open_manual(disk, options, clock, 7).unwrap();
        self.start_committer();
    }

    /// Simulates a power cut of the journal's disk, and opens the journal again. All engines must be stopped.
    pub(super) async fn cut_power(&mut self) {
        self.disk.set_faults(DiskFaults {
            crash_after: Some(0),
            ..DiskFaults::default()
        });
        // Whoever still calls the old journal gets an error from the disk. Nothing of it may run on
        // when the new one is opened: it would write onto the new one's disk.
        self.until_journal_refs(2).await;
        self.committing.cancel();
        self.until_journal_refs(1).await;
        self.journal = open(&SimDisk::new(0), &self.clock, 7);
        self.disk.crash();
        self.journal = open(&self.disk, &self.clock, 7);
        self.start_committer();
    }

    /// Makes the syncs of the journal's disk fail, so that nothing is committed, or makes them work again.
    pub(super) fn fail_syncs(&self, fail: bool) {
        self.disk.set_faults(DiskFaults {
            sync: if fail { 100 } else { 0 },
            ..DiskFaults::default()
        });
    }

    async fn until_journal_refs(&self, holders: usize) {
        let is_let_go = async || Arc::strong_count(&self.journal) <= holders;
        self.until("the journal is let go of", is_let_go).await;
    }

    pub(super) fn faults(&self) -> Faults {
        self.server.faults()
    }

    /// Lets these requests to the API server fail until the test clears the faults.
    pub(super) fn fail(&self, on: RequestMatcher, fault: Fault) {
        self.faults().plan(1_000_000, on, fault);
    }

    /// Deletes an Observation, and lets the creation of one with its name fail.
    pub(super) async fn poison(&self, observation: &Observation, fault: Fault) {
        let name = observation.name_any();
        self.api::<Observation>().delete_named(&name).await;
        self.fail(observations(Verb::Create).name(&name), fault);
    }

    /// Starts an engine that owns all buckets. Each call uses a higher epoch, so that earlier engines lose them.
    pub(super) async fn engine(&mut self) -> Handle {
        self.engine_on(local(Arc::clone(&self.journal) as _)).await
    }

    /// Starts an engine that owns all buckets, and reads the journal through `log`.
    pub(super) async fn engine_on(&mut self, log: Arc<dyn Source>) -> Handle {
        let engine = self.idle_engine();
        let before = self.journal.highest_epoch();
        engine.attach(log);
        engine.alone("core").await;
        let is_claimed = async || self.journal.highest_epoch() > before;
        self.until("everything is claimed", is_claimed).await;
        engine
    }

    /// Starts an engine that owns no buckets, has no journal, and may not write yet.
    pub(super) fn idle_engine(&mut self) -> Handle {
        self.engines += 1;
        let ports = Ports {
            client: self.client.clone(),
            clock: Arc::clone(&self.engine_clock),
        };
        let options = Options {
            max_observations: self.max_observations,
            limit_lease: self.limit_lease.clone(),
            ..Options::new("the-pods-uid".to_owned(), self.engines)
        };
        self.registry = Registry::new();
        let readiness = Readiness::new();
        Engine::start(options, ports, &self.registry, &readiness, &self.tasks).unwrap()
    }

    /// Returns the value of a series, given with its labels, of the engine that was started last.
    pub(super) fn metric(&self, series: &str) -> Option<String> {
        let text = ops::metrics::text(&self.registry).unwrap();
        let text = String::from_utf8(text).unwrap();
        let mut lines = text.lines();
        let value = lines.find_map(|line| line.strip_prefix(series)?.strip_prefix(' '));
        value.map(str::to_owned)
    }

    pub(super) async fn ingestor(&self, name: &str, spec: Value) -> Ingestor {
        let kind = json!({ "value": null, "expression": "body.kind" });
        let mut object =
            ingestor_manifest("team", name, json!({ "normalize": { "eventType": kind } }));
        json_patch::merge(&mut object["spec"], &spec);
        create(&self.client, "team", object).await
    }

    /// Deletes the Ingestors' namespace, and creates another one with the same name.
    pub(super) async fn replace_namespace(&mut self) {
        let api: Api<Namespace> = Api::all(self.client.clone());
        api.delete_named("team").await;
        let is_gone = async || api.get_opt("team").await.unwrap().is_none();
        self.until("the namespace is gone", is_gone).await;
        common::namespace(&self.client, "team").await;
    }

    pub(super) async fn edit(&self, name: &str, spec: &Value) -> Ingestor {
        let patch = json!({ "spec": spec });
        self.ingestors().merge_patch(name, patch).await
    }

    /// Creates an Ingestor, and stores its spec in the journal. Returns its UID and the spec's digest.
    pub(super) async fn accepting(&self, name: &str, spec: Value) -> (IngestorUid, SpecDigest) {
        let ingestor = self.ingestor(name, spec).await;
        (uid_of(&ingestor), self.put_spec(&ingestor).await)
    }

    /// Stores the spec of an Ingestor in the journal. Returns the digest with which events refer to it.
    pub(super) async fn put_spec(&self, ingestor: &Ingestor) -> SpecDigest {
        self.put_spec_in(&self.journal, ingestor).await
    }

    pub(super) async fn put_spec_in(&self, journal: &Wal, ingestor: &Ingestor) -> SpecDigest {
        let spec = DecisionSpec::of(ingestor, &self.namespace.uid().unwrap());
        let (uid, text) = (uid_of(ingestor), spec.to_text().unwrap());
        journal.put_spec(&uid, text.into()).await.unwrap()
    }

    pub(super) async fn append(&self, uid: &IngestorUid, spec: SpecDigest, id: &str, body: &Value) {
        let event = event(self.clock.now(), uid, spec, id, body);
        accepted(self.journal.append(&event.into(), None).await);
    }

    /// Appends an event whose body says that it is a push.
    pub(super) async fn push(&self, uid: &IngestorUid, spec: SpecDigest, event_id: &str) {
        let body = json!({ "kind": "push" });
        self.append(uid, spec, event_id, &body).await;
    }

    /// Appends `count` events at once, all with the id `e0`.
    pub(super) async fn push_copies(&self, uid: &IngestorUid, spec: SpecDigest, count: usize) {
        join_all((0..count).map(|_| self.push(uid, spec, "e0"))).await;
    }

    /// Appends `count` events at once. Their ids begin with `id` and end with a number.
    pub(super) async fn push_many(&self, ingestor: &Ingestor, id: &str, count: usize) {
        let body = json!({ "kind": "push" });
        self.append_many(ingestor, id, count, &body).await;
    }

    pub(super) async fn append_many(
        &self,
        ingestor: &Ingestor,
        id: &str,
        count: usize,
        body: &Value,
    ) {
        let (uid, spec) = (uid_of(ingestor), self.put_spec(ingestor).await);
        let ids: Vec<String> = (0..count).map(|n| format!("{id}{n}")).collect();
        join_all(ids.iter().map(|id| self.append(&uid, spec, id, body))).await;
    }

    /// Waits until every event of the Ingestor `uid` is processed, and returns the journal's counters for it.
    pub(super) async fn finished(&self, uid: &IngestorUid) -> Tally {
        self.until_backlog(uid, 0).await;
        self.journal.tally(uid)
    }

    pub(super) async fn until_backlog(&self, uid: &IngestorUid, events: u64) {
        let holds = async || self.journal.tally(uid).backlog == events;
        self.until(&format!("{events} events wait"), holds).await;
    }

    pub(super) async fn until_observations(&self, count: usize) {
        let holds = async || self.observations().await.len() == count;
        self.until(&format!("{count} Observations"), holds).await;
    }

    pub(super) async fn until_status(&self, name: &str, holds: impl Fn(&IngestorStatus) -> bool) {
        let holds = async || self.status(name).await.as_ref().is_some_and(&holds);
        self.until(&format!("a status of {name}"), holds).await;
    }

    /// Waits until an Ingestor has the condition `kind` with this reason, and with `text` in its message.
    pub(super) async fn until_condition(&self, name: &str, kind: &str, reason: &str, text: &str) {
        let holds = async || {
            let found = self.condition(name, kind).await;
            found.is_some_and(|found| found.reason == reason && found.message.contains(text))
        };
        self.until(&format!("{kind} {reason}: {text}"), holds).await;
    }

    pub(super) async fn until_degraded(&self, name: &str, reason: &str, text: &str) {
        self.until_condition(name, "Degraded", reason, text).await;
    }

    pub(super) async fn until(&self, what: &str, holds: impl AsyncFn() -> bool) {
        let waiting = async {
            let begun = Instant::now();
            while !holds().await {
                // Some waits take simulated minutes. Each ends at most a fiftieth late.
                tokio::time::sleep(Duration::from_millis(20).max(begun.elapsed() / 50)).await;
            }
        };
        let waited = tokio::time::timeout(PATIENCE, waiting).await;
        let tallies = || self.journal.tallies();
        assert!(waited.is_ok(), "never came: {what}; {:?}", tallies());
    }

    /// Returns the API of a kind in the namespace `team`.
    pub(super) fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), "team")
    }

    pub(super) fn ingestors(&self) -> Api<Ingestor> {
        self.api()
    }

    pub(super) async fn status(&self, name: &str) -> Option<IngestorStatus> {
        written_status(self.ingestors().get(name).await.unwrap())
    }

    pub(super) async fn condition(&self, name: &str, kind: &str) -> Option<Condition> {
        let mut conditions = self.status(name).await?.conditions.into_iter();
        conditions.find(|condition| condition.type_ == kind)
    }

    pub(super) async fn observations(&self) -> Vec<Observation> {
        self.api().items().await
    }

    pub(super) async fn close(self) {
        self.tasks.stop(Duration::from_secs(60)).await.unwrap();
    }
}

/// Returns how many events became Observations, duplicates and dead letters.
pub(super) fn ends(tally: Tally) -> (u64, u64, u64) {
    (tally.observed, tally.deduplicated, tally.dead_lettered)
}

/// Returns requests of this kind for Observations, on which a test plans faults.
pub(super) fn observations(verb: Verb) -> RequestMatcher {
    RequestMatcher::verb(verb).resource("observations")
}

pub(super) fn event(
    accepted_at: Millis,
    uid: &IngestorUid,
    spec: SpecDigest,
    event_id: &str,
    body: &Value,
) -> Event {
    Event {
        event_id: event_id.into(),
        accepted_at,
        headers: PackedHeaders::new(&[("content-type", "application/json")]),
        ..common::journal::event(uid, spec, body.to_string())
    }
}

/// Awaits a future, and asserts that it took less than so many milliseconds of simulated time.
#[track_caller]
pub(super) fn within<T>(millis: u128, future: impl Future<Output = T>) -> impl Future<Output = T> {
    let (caller, since) = (Location::caller(), Instant::now());
    async move {
        let value = future.await;
        let took = since.elapsed();
        assert!(took.as_millis() < millis, "{caller}: it took {took:?}");
        value
    }
}

/// Returns an Ingestor's status, unless that is still the CRD's default.
pub(super) fn written_status(ingestor: Ingestor) -> Option<IngestorStatus> {
    let default = IngestorStatus {
        observed_generation: Some(-1),
        ..IngestorStatus::default()
    };
    ingestor.status.filter(|status| *status != default)
}
