//! Runs the gateway's control loop, which turns watch events into routes, and gives each journal its specs and facts.

mod journals;
pub(crate) mod key_fetcher;
pub(crate) mod watch;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use super::{
    catalog::{Action, Catalog, Input, Name},
    forwarding,
    handler::Shared,
};
use crate::catalog::secrets::{KeySource, WatchKey};
use base::{IngestorUid, backoff::doubled};
use journal::{AppendError, port::Log};
use ops::ready::Gate;
use outbound::hooks::Registrar;

/// Maximum number of queued watch events. A whole list counts as one. When the queue is full, the watches wait.
const INPUT_QUEUE_LENGTH: usize = 1_024;

/// Maximum number of watch events per new routing table. Many changes then cost one build, and none waits long.
const MAX_BATCH: usize = 256;

/// Wait before a failed call to the journal is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Longest wait before a deleted Ingestor's removal is retried. It isn't urgent.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(64);

/// Private state of the task that turns changes of Ingestors, namespaces and Secrets into a new routing table.
pub(super) struct ControlLoop {
    shared: Arc<Shared>,
    /// The local journal. A route gets a spec only when this has it.
    journal: Arc<dyn Log>,
    catalog: Catalog,
    registrar: Registrar,
    ready_gate: Gate,
    sender: mpsc::Sender<Input>,
    inputs: mpsc::Receiver<Input>,
    /// Calls to the journal that are in progress: at most two per Ingestor.
    journal_calls: FuturesUnordered<BoxFuture<'static, Option<Input>>>,
    key_watches: BTreeMap<WatchKey, KeyWatch>,
    retry_budget: Arc<watch::RetryBudget>,
    has_purged_deleted_ingestors: bool,
    was_ready: bool,
}

/// A running watch of Secrets or `ConfigMap`s, or a task that fetches the keys at a URL regularly.
struct KeyWatch {
    stop: CancellationToken,
    rereads: Arc<watch::RereadQueue>,
}

impl ControlLoop {
    /// Creates the control loop, and fails the readiness check `gate` until Ingestors are listed. The catalog gets the
    /// default tenant limits (`allowing`), and accepts signatures for any host if no public URL is configured.
    pub(super) fn new(
        shared: Arc<Shared>,
        gate: Gate,
        public_url: &str,
        registrar: Registrar,
    ) -> Self {
        gate.shut("waiting for the list of Ingestors");
        let (sender, inputs) = mpsc::channel(INPUT_QUEUE_LENGTH);
        let namespaces = &shared.options.namespaces;
        Self {
            catalog: Catalog::new(public_url, namespaces)
                .allowing(shared.options.limits.tenant)
                .with_history(shared.keeps_history)
                .with_watches_by_name(shared.options.secrets_by_name)
                .at_any_host(shared.options.public_url.is_none()),
            journal: Arc::clone(&shared.intake.local.log),
            shared,
            ready_gate: gate,
            registrar,
            sender,
            inputs,
            journal_calls: FuturesUnordered::new(),
            key_watches: BTreeMap::new(),
            retry_budget: Arc::default(),
            has_purged_deleted_ingestors: false,
            was_ready: false,
        }
    }

    /// Applies changes of Ingestors, namespaces and Secrets to the gateway's routes until the process stops.
    pub(super) async fn run(mut self) {
        let stop = self.shared.tasks.token();
        self.watch_all(&stop);
        let mut destination_secrets = self.shared.forward_objects.secrets_to_watch();
        destination_secrets.mark_changed();
        let mut watched_secrets = BTreeSet::new();
        loop {
            let first_input = tokio::select! {
                biased;
                () = stop.cancelled() => return,
                Some(done) = self.journal_calls.next() => done,
                Ok(()) = destination_secrets.changed() => {
                    let wanted = destination_secrets.borrow_and_update().clone();
                    self.catalog.replace_destination_secrets(&watched_secrets, &wanted);
                    watched_secrets = wanted;
                    None
                }
                () = self.shared.intake.choice.journal_added.notified() => None,
                input = self.inputs.recv() => input,
            };
            if let Some(input) = first_input {
                self.apply(input);
            }
            // Inputs that are ready already are applied too, so that one new routing table covers them all.
            for _ in 0..MAX_BATCH {
                let finished_call = self.journal_calls.next().now_or_never().flatten();
                let journal_result = finished_call.flatten();
                let Some(input) = journal_result.or_else(|| self.inputs.try_recv().ok()) else {
                    break;
                };
                self.apply(input);
            }
            self.publish_changes();
        }
    }

    fn apply(&mut self, input: Input) {
        forwarding::note_change(&self.shared.forward_objects, &input);
        self.shared.listed_backlog.note_change(&input);
        self.shared
            .intake
            .local
            .pools
            .namespaces
            .note_change(&input);
        self.catalog.apply(input);
    }

    /// Starts the watches of Ingestors and of namespaces.
    fn watch_all(&self, stop: &CancellationToken) {
        let (tasks, options) = (&self.shared.tasks, &self.shared.options);
        let mut scopes: Vec<_> = options.namespaces.iter().cloned().map(Some).collect();
        if scopes.is_empty() {
            scopes.push(None);
        }
        for scope in scopes {
            let journal = Arc::clone(&self.journal);
            let (client, sender) = (self.shared.client.clone(), self.sender.clone());
            let health = Arc::clone(&self.shared.watch_health);
            let watching =
                watch::watch_ingestors(client, scope, journal, sender, stop.clone(), health);
            tasks.spawn("gateway-ingestors", watching);
        }
        let (client, sender) = (self.shared.client.clone(), self.sender.clone());
        let (limits, ages) = (options.limits.tenant, self.catalog.namespace_ages.clone());
        let watching = watch::watch_namespaces(client, limits, ages, sender, stop.clone());
        tasks.spawn("gateway-namespaces", watching);
    }

    /// Reconciles the catalog and publishes the result: the routing table, the limits of in-cluster sources and the
    /// Ingestors' status data (`facts`). Starts the needed journal calls and Secret watches, and updates readiness.
    fn publish_changes(&mut self) {
        let changes = self.catalog.reconcile();
        let subscribers = self
            .catalog
            .take_subscriber_table(self.shared.clock.instant());
        let have_subscribers_changed = subscribers.is_some();
        if let Some(table) = subscribers {
            let pools = &self.shared.intake.local.pools;
            pools.subscribers.store(Some(Arc::new(table)));
        }
        // Before the routes, so that a request by a new route waits until its journal has the new specs.
        self.update_stored_journals(&changes);
        for action in changes.actions {
            self.start_journal_call(action);
        }
        // `hooks` lists every Ingestor that was rebuilt or deleted.
        for (ingestor, _) in &changes.hooks {
            let manifest = self.catalog.manifest(ingestor);
            self.shared.intake.manifests.set(ingestor, manifest);
        }
        if let Some(table) = changes.table {
            let routes = i64::try_from(table.len()).unwrap_or(i64::MAX);
            self.shared.metrics.routes.set(routes);
            self.shared.intake.routes.store(Arc::new(table));
        }
        self.shared.sources.update(changes.sources);
        self.shared.intake.local.statuses.update(changes.facts);
        if have_subscribers_changed {
            let (local, stored) = (
                &self.shared.intake.local,
                self.shared.intake.choice.stored(),
            );
            stored
                .iter()
                .chain([local])
                .for_each(|it| it.fan_out.wake_all());
        }
        for (ingestor, job) in changes.hooks {
            self.registrar.update(&ingestor, job);
        }
        self.update_key_watches(changes.watches, &changes.unread);
        self.purge_deleted_ingestors();
        self.update_readiness();
    }

    /// Makes the gateway ready, at most once. Later, neither does a spec on its way into the journal make it unready,
    /// nor does a change make a leaving gateway ready again.
    fn update_readiness(&mut self) {
        let shared = &self.shared;
        let is_leaving = || shared.terminating.is_cancelled() || shared.draining.is_cancelled();
        if self.was_ready || is_leaving() {
            return;
        }
        if let Some(why) = self.catalog.waiting() {
            self.ready_gate.shut(why);
            return;
        }
        self.was_ready = true;
        self.ready_gate.open();
        // Another thread may have shut the gate since the check above. It cancels the token first.
        if is_leaving() {
            self.ready_gate.shut("draining");
        }
    }

    /// Starts a journal call that stores an Ingestor's mapping and filter rules, or deletes a deleted Ingestor's data.
    /// The control loop passes the result to the catalog, which repeats a failed call (`put: None`).
    fn start_journal_call(&self, action: Action) {
        let journal = Arc::clone(&self.journal);
        let work: BoxFuture<'static, Option<Input>> = match action {
            Action::PutSpec { ingestor, text } => Box::pin(async move {
                let put = match journal.put_spec(&ingestor, text).await {
                    Ok(digest) => Some(digest),
                    Err(error) => {
                        warn!(%ingestor, %error, "decision spec not recorded; trying again");
                        tokio::time::sleep(RETRY_DELAY).await;
                        None
                    }
                };
                Some(Input::SpecPut { ingestor, put })
            }),
            Action::Forget { ingestor, attempt } => {
                Box::pin(forget_ingestor(journal, ingestor, attempt))
            }
        };
        self.journal_calls.push(work);
    }

    /// Starts and stops the watches of Secrets, `ConfigMap`s and URLs with verification keys. A running watch skips
    /// unreferenced objects, so it is asked to read those in `newly_referenced` again.
    fn update_key_watches(
        &mut self,
        needed_by_watch: BTreeMap<WatchKey, bool>,
        newly_referenced: &BTreeSet<(KeySource, Name)>,
    ) {
        let unneeded = needed_by_watch.iter().filter(|(_, needed)| !**needed);
        for (watch_id, _) in unneeded {
            if let Some(watch) = self.key_watches.remove(watch_id) {
                watch.stop.cancel();
            }
        }
        for (kind, object @ (_, name)) in newly_referenced {
            if let Some(watch) = self.key_watches.get(&self.catalog.watch_of(*kind, object)) {
                watch.rereads.push(name);
            }
        }
        let mut new_watches = needed_by_watch;
        new_watches.retain(|watch_id, needed| *needed && !self.key_watches.contains_key(watch_id));
        if new_watches.is_empty() {
            return;
        }
        let by_name = watch::count_by_name(self.key_watches.keys().chain(new_watches.keys()));
        for watch_id in new_watches.into_keys() {
            let watch = self.start_key_watch(watch_id.clone(), by_name);
            self.key_watches.insert(watch_id, watch);
        }
    }

    /// Starts a task that watches Secrets or `ConfigMap`s, or that fetches a URL regularly.
    fn start_key_watch(&self, key: WatchKey, watches_by_name: usize) -> KeyWatch {
        let (tasks, fetcher) = (&self.shared.tasks, Arc::clone(&self.shared.key_fetcher));
        let (client, sender) = (self.shared.client.clone(), self.sender.clone());
        let rereads = Arc::<watch::RereadQueue>::default();
        let queue = Arc::clone(&rereads);
        let task_name = match key.kind {
            KeySource::Secret | KeySource::ConfigMap => "gateway-secrets",
            KeySource::Url => "gateway-keys",
        };
        let budget = Arc::clone(&self.retry_budget);
        let start = watch::WatchStart {
            has_keys: self.catalog.has_keys_of(&key),
            watches_by_name,
        };
        let watching = match key.kind {
            KeySource::Secret => {
                watch::watch_keys::<Secret>(client, key, sender, queue, start, budget).boxed()
            }
            KeySource::ConfigMap => {
                watch::watch_keys::<ConfigMap>(client, key, sender, queue, start, budget).boxed()
            }
            KeySource::Url => fetcher.refresh_regularly(key, sender, queue).boxed(),
        };
        // The task is cancelled even during a send, so that its stale values can't arrive after a newer watch's.
        let stop = tasks.token().child_token();
        let watching = stop.clone().run_until_cancelled_owned(watching).map(drop);
        tasks.spawn(task_name, watching);
        KeyWatch { stop, rereads }
    }
}

/// Tells the journal that an Ingestor was deleted. If the call fails, it is repeated at growing intervals, because
/// a full disk may stay full for hours. If the journal is closing, the gateway makes the call after its next start.
async fn forget_ingestor(
    journal: Arc<dyn Log>,
    ingestor: IngestorUid,
    attempt: u32,
) -> Option<Input> {
    match journal.forget(&ingestor).await {
        Ok(()) => {
            info!(%ingestor, "Ingestor is gone, and the journal has forgotten it");
            None
        }
        Err(AppendError::Closing) => None,
        Err(error) => {
            warn!(%ingestor, %error, "deleted Ingestor not forgotten by the journal; trying again");
            let wait = doubled(RETRY_DELAY, attempt, MAX_RETRY_DELAY);
            tokio::time::sleep(wait).await;
            let attempt = attempt.saturating_add(1);
            Some(Input::NotForgotten { ingestor, attempt })
        }
    }
}
