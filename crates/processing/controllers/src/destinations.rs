//! Sends Observations to receivers. A core runs one loop for each Destination whose bucket (shard) it owns.
//!
//! ```text
//!  API server ──informer──▶ run ──outbox──▶ a gateway ──▶ receiver
//!      ▲                     └── status: up to where everything is sent
//!      └──────────────────────────┘
//! ```
//!
//! The pure `delivery` decides what is sent when. A core that takes over goes on from the position in the status.

mod audience;
mod awaited_message;
mod away;
mod feedback;
mod forwarded;
mod labels;
mod memory;
mod metrics;
mod outage;
mod pace_status;
mod pacing;
mod recent;
mod report;
mod run;
mod skipped;
mod status;
mod tenure;
mod watch;
mod when_failed;

use std::{
    collections::{BTreeSet, HashMap},
    ops::ControlFlow,
    pin::pin,
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt as _, StreamExt as _};
use kube::{
    Api,
    core::DeserializeGuard,
    runtime::{
        WatchStreamExt as _, reflector,
        watcher::{Event, watcher},
    },
};
use parking_lot::Mutex;

use self::tenure::Tenures;
pub use self::{audience::Audience, metrics::Metrics, pacing::Pacer};
use crate::{Context, loops::ControlLoops};
use api::{Destination, destination::Subscribers};
use base::{Bucket, DestinationUid, IngestorUid, wait::sleep_until};
use informer::SharedWatches;
use ops::kube::{client, trouble::LogThrottle, waits::WatchBackoff};

/// Longest time between two passes over all Destinations. Only a loop that has ended by itself waits for it.
const FULL_PASS_EVERY: Duration = Duration::from_secs(10);

/// The generation of a Destination, and whether it was applied with a slip. A change restarts its loop.
type Version = (Option<i64>, bool);

/// Resources that the loops of all Destinations use together.
#[derive(Clone)]
struct SharedState {
    metrics: Metrics,
    watches: SharedWatches,
    /// Size of the Observations in the queues of all Destinations, in bytes.
    queued_bytes: Arc<Mutex<usize>>,
    pacer: Arc<Pacer>,
    destinations: reflector::Store<DeserializeGuard<Destination>>,
}

/// Watches Destinations, and runs one delivery task for each whose bucket (shard) this core owns, until the core begins
/// to shut down. A task restarts with each new generation of its Destination.
pub async fn manage(context: Arc<Context>, pacer: Arc<Pacer>, metrics: Metrics) {
    let (pacing, stop) = (Arc::clone(&pacer), context.stop.clone());
    let own_context = Arc::clone(&context);
    context.tasks.spawn("engine: pacing", async move {
        stop.run_until_cancelled(Box::pin(pacing.run(&own_context)))
            .await;
    });
    context.load_core_account().await;
    let api: Api<DeserializeGuard<Destination>> = Api::all(context.client.clone());
    let (store, writer) = reflector::store();
    let events = watcher(api, client::watch_config()).backoff(WatchBackoff::default());
    let mut events = pin!(events.reflect(writer));
    let mut log_throttle = LogThrottle::default();
    let mut loops = ControlLoops::new("engine: destination", context.tasks.clone(), &context.stop);
    let shared = SharedState {
        metrics,
        watches: SharedWatches::default(),
        queued_bytes: Arc::default(),
        pacer,
        destinations: store.clone(),
    };
    let (mut buckets, mut full_pass_at) = (context.ownership.owned(), context.clock.instant());
    let (mut bucket_changes, mut tenures) = (context.ownership.changes(), Tenures::default());
    let mut watch_at = context.clock.instant();
    loop {
        let next_event = async {
            // A release waits for its loops, so they must be stopped also while the watch backs off.
            if watch_at > context.clock.instant() {
                sleep_until(&*context.clock, Some(watch_at)).await;
            }
            events.next().await
        };
        let event = tokio::select! {
            resync = context.next_resync(next_event) => match resync {
                ControlFlow::Continue(event) => event,
                ControlFlow::Break(()) => return,
            },
            Ok(()) = bucket_changes.changed() => {
                full_pass_at = context.clock.instant();
                None
            }
        };
        let now = context.clock.instant();
        if let Some(event) = &event {
            context.audience.apply(event.as_ref().ok());
        }
        if let Some(Err(error)) = &event {
            watch_at = now + log_throttle.log_interruption("Destinations", error, now);
        }
        let earlier_buckets = std::mem::replace(&mut buckets, context.ownership.owned());
        let has_changed =
            matches!(&event, Some(Ok(event)) if may_change_loops(event, &buckets, &loops));
        if !has_changed && earlier_buckets == buckets && now < full_pass_at {
            continue;
        }
        full_pass_at = now + FULL_PASS_EVERY;
        tenures.forget_ended();
        let all = store.state();
        let owned_by_uid = owned_destinations_by_uid(&buckets, &all);
        let owned = owned_by_uid.iter();
        let versions = owned.map(|(uid, it)| (uid.clone(), version_of(it)));
        for (uid, version) in loops.reconcile(versions.collect(), now) {
            let Some(&destination) = owned_by_uid.get(&uid) else {
                continue;
            };
            let (context, shared, key) = (Arc::clone(&context), shared.clone(), uid.clone());
            let cached = destination.clone();
            if cached.spec.gets_forwarded_events() {
                let run = |stop, _| forwarded::run(context, shared, uid, cached, stop).boxed();
                loops.start(key, version, now, run);
            } else if let Some(tenure) = tenures.begin(&context, &uid) {
                let run = |stop, _| run::run(context, shared, (uid, tenure), cached, stop).boxed();
                loops.start(key, version, now, run);
            }
        }
    }
}

fn version_of(destination: &Destination) -> Version {
    let metadata = &destination.metadata;
    (
        metadata.generation,
        Subscribers::was_applied_with_slip(metadata),
    )
}

/// Returns whether an event of the watch may start or stop a loop. Most events only bring a new status.
fn may_change_loops(
    event: &Event<DeserializeGuard<Destination>>,
    owned: &BTreeSet<Bucket>,
    loops: &ControlLoops<DestinationUid, Version>,
) -> bool {
    match event {
        // The cache changes only at the end of a list.
        Event::Init | Event::InitApply(_) => false,
        Event::Apply(DeserializeGuard(Ok(destination))) => {
            let uid = destination.metadata.uid.as_deref().unwrap_or_default();
            let uid = IngestorUid(uid.into());
            owned.contains(&Bucket::of(&uid))
                && loops.version(&uid) != Some(&version_of(destination))
        }
        Event::Apply(_) | Event::Delete(_) | Event::InitDone => true,
    }
}

/// Returns the Destinations whose buckets (shards) this core owns, by UID. Destinations are sharded by UID like
/// Ingestors, so their UIDs use the type `IngestorUid`.
fn owned_destinations_by_uid<'a>(
    owned: &BTreeSet<Bucket>,
    all: &'a [Arc<DeserializeGuard<Destination>>],
) -> HashMap<DestinationUid, &'a Destination> {
    let owned_by_uid = all.iter().filter_map(|destination| {
        let destination = destination.0.as_ref().ok()?;
        let uid = IngestorUid(destination.metadata.uid.as_deref()?.into());
        let is_owned = owned.contains(&Bucket::of(&uid));
        is_owned.then_some((uid, destination))
    });
    owned_by_uid.collect()
}

#[cfg(test)]
mod tests {
    use tokio_util::sync::CancellationToken;

    use super::*;
    use base::{
        tasks::Tasks,
        time::{Clock as _, SystemClock},
    };

    fn applied(generation: i64) -> Event<DeserializeGuard<Destination>> {
        let manifest =
            serde_json::json!({ "metadata": { "uid": "a", "generation": generation }, "spec": {} });
        Event::Apply(DeserializeGuard(Ok(
            serde_json::from_value(manifest).unwrap()
        )))
    }

    #[tokio::test]
    async fn a_new_status_or_another_cores_destination_changes_no_loop() {
        let uid = IngestorUid("a".into());
        let owned = BTreeSet::from([Bucket::of(&uid)]);
        let mut loops = ControlLoops::new("test", Tasks::new(), &CancellationToken::new());
        assert!(may_change_loops(&applied(1), &owned, &loops));
        assert!(!may_change_loops(&applied(1), &BTreeSet::new(), &loops));

        loops.start(uid, (Some(1), false), SystemClock.instant(), |stop, _| {
            stop.cancelled_owned()
        });
        assert!(!may_change_loops(&applied(1), &owned, &loops));
        assert!(may_change_loops(&applied(2), &owned, &loops));
        assert!(may_change_loops(&Event::InitDone, &owned, &loops));
    }
}
