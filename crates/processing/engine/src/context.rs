//! Starts the controllers of sources, Destinations, remediations and sessions, and tells them what this core owns.

use std::{collections::BTreeSet, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};
use kube::Client;
use prometheus::Registry;
use tokio::sync::{OnceCell, watch};

use crate::{log::GatewayJournal, presence, shared::Shared, start::Options};
use base::{Bucket, Epoch, Holder, IngestorUid, LogId, tasks::Tasks, time::Clock};
use controllers::{
    Context, Gateway, JournalRole, KnownJournal, Ownership, RecentGateway, destinations,
    remediation, sessions, sources,
};
use journal::batch::{Batch, BatchCounts, BatchError};
use remote::contacts::Hearsay;
use reports::{
    facts::IngestorState,
    outgoing::{Answer, NotSent, SendRequest},
    pace::{PaceAnswer, PaceRequest},
};
use resources::status::WriteLimit;

/// Starts the controllers, and returns their shared context. Fails if their metrics are registered already.
pub(super) fn spawn(
    shared: &Arc<Shared>,
    client: Client,
    options: &Options,
    registry: &Registry,
    tasks: &Tasks,
) -> prometheus::Result<Arc<Context>> {
    let context = Arc::new(Context {
        ownership: Arc::clone(shared) as _,
        observation_room: Arc::clone(&shared.quota) as _,
        ingestors: Arc::clone(&shared.ingestors),
        namespaces: Arc::clone(&shared.namespaces),
        audience: Arc::clone(&shared.audience),
        client,
        status_writes: WriteLimit::default(),
        clock: Arc::clone(&shared.clock),
        pod_uid: options.pod_uid.clone(),
        account: OnceCell::new(),
        is_trial: options.is_trial,
        tasks: tasks.clone(),
        draining: shared.draining.clone(),
        stop: shared.stop.clone(),
    });
    let metrics = destinations::Metrics::register(registry)?;
    let destinations =
        destinations::manage(Arc::clone(&context), Arc::clone(&shared.pacer), metrics);
    tasks.spawn("engine: destinations", destinations);
    let metrics = remediation::Metrics::register(registry)?;
    let remediation = remediation::manage(Arc::clone(&context), metrics);
    let core = Arc::clone(shared);
    tasks.spawn("engine: remediation", async move {
        // A rule that didn't know its Ingestor yet would skip the Observations that wait for it.
        if core.wait_for_ingestors().await {
            Box::pin(remediation).await;
        }
    });
    tasks.spawn("engine: sessions", sessions::manage(Arc::clone(&context)));
    tasks.spawn(
        "engine: presence",
        presence::manage(Arc::clone(shared), Arc::clone(&context)),
    );
    let sources = sources::manage(Arc::clone(&context), Arc::clone(&shared.sources));
    let shared = Arc::clone(shared);
    tasks.spawn("engine: sources", async move {
        if shared.wait_for_ingestors().await {
            sources.await;
        }
    });
    Ok(context)
}

impl Ownership for Shared {
    fn owned(&self) -> Arc<BTreeSet<Bucket>> {
        self.owned.lock().writable_set()
    }

    fn owner(&self, bucket: Bucket) -> Option<(Holder, Epoch)> {
        let owned = self.owned.lock();
        owned.holder().cloned().zip(owned.epoch(bucket))
    }

    fn changes(&self) -> watch::Receiver<()> {
        self.buckets_changed.subscribe()
    }

    fn begin_hold(&self, bucket: Bucket) -> bool {
        self.owned.lock().begin_hold(bucket)
    }

    fn end_hold(&self, bucket: Bucket) {
        self.update_owned(|owned| owned.end_hold(bucket));
    }

    fn finishing_owner(&self, bucket: Bucket) -> Option<(Holder, Epoch)> {
        self.owned.lock().finishing_owner(bucket)
    }

    fn may_write(&self) -> bool {
        self.is_write_gate_open()
    }

    /// Returns the reachable gateways in whose journals this core has claimed the bucket.
    fn gateways(&self, bucket: Bucket) -> Vec<Arc<dyn Gateway>> {
        let journals = self.journals.all().into_iter();
        let serving = journals.filter(|journal| {
            journal.claimed_bucket(bucket).is_some() && !journal.is_unreachable()
        });
        serving.map(|journal| journal as _).collect()
    }

    fn recent_gateways(&self) -> Vec<RecentGateway> {
        self.journals.recent_gateways(self.clock.instant())
    }

    fn known_journals(&self) -> Vec<KnownJournal> {
        self.journals.known()
    }

    fn hearsay(&self) -> Hearsay {
        let contacts = self.contacts.get();
        contacts.map(|it| it.hearsay()).unwrap_or_default()
    }
}

impl Gateway for GatewayJournal {
    fn log(&self) -> LogId {
        self.id
    }

    fn role(&self) -> JournalRole {
        (self.role.0)()
    }

    fn is_connected(&self) -> bool {
        self.states.is_connected()
    }

    fn facts(&self, ingestor: &IngestorUid) -> Option<IngestorState> {
        self.states.facts(ingestor)
    }

    /// Appends a source's events to this gateway's journal. Tracks the call, so that a hanging gateway is noticed.
    fn append<'a>(
        &'a self,
        batch: Batch,
        clock: &'a dyn Clock,
    ) -> BoxFuture<'a, Result<BatchCounts, BatchError>> {
        async move {
            let appended = self.track_call(clock, self.intake.append_all(batch)).await;
            if appended.is_ok() {
                self.mark_answered(clock.instant());
            }
            appended
        }
        .boxed()
    }

    fn send(&self, sending: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        self.deliveries.send(sending)
    }

    fn pace(&self, request: PaceRequest) -> BoxFuture<'_, Result<PaceAnswer, NotSent>> {
        self.deliveries.pace(request)
    }
}
