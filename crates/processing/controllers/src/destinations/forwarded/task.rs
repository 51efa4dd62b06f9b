//! Runs the loop of a Destination that gets forwarded events, and goes on pacing it until its next owner does.

use std::{sync::Arc, time::Duration};

use kube::{ResourceExt as _, runtime::reflector::ObjectRef};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::{
    CHECK_EVERY, GatewayFaults, SentCount, add_subscribers, compute_status, has_backlog,
    orphan_status, orphaned_queues, wait_for_change,
    writer::{Attempt, StatusWriter},
};
use crate::{
    Context,
    conditions::parse_time,
    destinations::{SharedState, metrics::Name, outage::OutageReporter, pace_status::Pacing},
};
use api::{Destination, DestinationStatus, destination::AwaitedJournal};
use base::DestinationUid;
use reports::facts::ForwardState;

/// Interval at which a former owner looks whether its successor passes bounds.
const SUCCESSOR_CHECK_EVERY: Duration = Duration::from_millis(200);

struct ForwardedLoop<'a> {
    context: &'a Context,
    shared: &'a SharedState,
    uid: &'a DestinationUid,
    name: Name,
    /// As this loop has last read or written it.
    destination: Destination,
    /// The `resourceVersion` that the watch had at the last look.
    watched_version: Option<String>,
    /// The queues of deleted Ingestors, as of the last look as the owner.
    orphans: Vec<ForwardState>,
    pacing: Pacing<'a>,
    sent: SentCount,
    outages: OutageReporter,
}

/// Keeps the status of one Destination up to date until `stop` is cancelled.
pub(in crate::destinations) async fn run(
    context: Arc<Context>,
    shared: SharedState,
    uid: DestinationUid,
    destination: Destination,
    stop: CancellationToken,
) {
    let mut own = ForwardedLoop {
        context: &context,
        shared: &shared,
        uid: &uid,
        name: [
            destination.namespace().unwrap_or_default(),
            destination.name_any(),
        ],
        watched_version: destination.resource_version(),
        orphans: Vec::new(),
        pacing: Pacing::new(&context, &shared.pacer, &uid),
        sent: SentCount::default(),
        outages: OutageReporter::new(&destination),
        destination,
    };
    stop.run_until_cancelled(Box::pin(own.report())).await;
    shared.metrics.set_behind(&own.name, None);
    shared.metrics.set_silent_journals(&own.name, None);
    context
        .stop
        .run_until_cancelled(Box::pin(own.pace_until_succeeded()))
        .await;
}

impl ForwardedLoop<'_> {
    async fn report(&mut self) -> ! {
        let (context, uid) = (self.context, self.uid);
        let [namespace, name] = &self.name;
        let mut changes = context.ingestors.changes_of_destination(namespace, name);
        let mut writer = StatusWriter::new(context, uid);
        while !context.ingestors.is_complete() {
            tokio::time::sleep(CHECK_EVERY).await;
        }
        loop {
            changes.mark_unchanged();
            let status = self.look().await;
            let changed = self.wait_for_news(&mut changes, &status.awaited_journals);
            if self.destination.status.as_ref() == Some(&status) {
                writer.leave_line();
                changed.await;
            } else {
                let outdated = async {
                    tokio::time::sleep(CHECK_EVERY).await;
                    changed.await;
                };
                let attempt = writer.write(&self.destination, &status, outdated).await;
                match attempt {
                    Attempt::Stored(stored) => self.destination = *stored,
                    Attempt::Failed => {}
                    Attempt::StillInLine => continue,
                }
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    async fn wait_for_news(&self, changes: &mut watch::Receiver<()>, awaited: &[AwaitedJournal]) {
        let is_busy = self.pacing.is_active() || !self.orphans.is_empty();
        let is_due = || is_busy || !orphaned_queues(self.context, self.uid).is_empty();
        tokio::select! {
            biased;
            () = wait_for_change(changes, is_due) => {}
            () = self.pacing.awaited_changed(awaited) => {}
        }
    }

    /// Returns the Destination as the watch has it. `None`: it is deleted.
    fn watched(&self) -> Option<Destination> {
        let [namespace, name] = &self.name;
        let stored = self
            .shared
            .destinations
            .get(&ObjectRef::new(name).within(namespace))?;
        let destination = stored.0.as_ref().ok()?;
        (destination.metadata.uid == self.destination.metadata.uid).then(|| destination.clone())
    }

    /// Takes from the watch what others write: the annotation of `abandon`, and the last status of the previous owner.
    fn catch_up(&mut self) {
        let stored_owner = self
            .destination
            .status
            .as_ref()
            .and_then(|it| it.owner.clone());
        let is_own_status =
            stored_owner.is_some() && stored_owner == self.context.status_owner(self.uid);
        if let Some(watched) = self.watched()
            && watched.metadata.resource_version != self.watched_version
        {
            self.watched_version
                .clone_from(&watched.metadata.resource_version);
            if !is_own_status && watched.metadata.generation == self.destination.metadata.generation
            {
                self.destination = watched;
            } else {
                self.destination.metadata.annotations = watched.metadata.annotations;
            }
        }
        self.pacing.load(&self.destination, is_own_status);
    }

    /// Follows the Ingestors and the gateways, and returns the status that the Destination should have.
    async fn look(&mut self) -> DestinationStatus {
        self.catch_up();
        let (context, destination) = (self.context, &self.destination);
        let [namespace, name] = &self.name;
        let ingestors = context.ingestors.of_destination(namespace, name);
        self.orphans = orphaned_queues(context, self.uid);
        self.pacing.follow(destination, &ingestors, &self.orphans);
        self.pacing.report_broken_order(destination).await;
        let letters: u64 = self.orphans.iter().map(|it| it.letters.unhandled).sum();
        let orphans: Vec<_> = self.orphans.iter().cloned().map(orphan_status).collect();
        self.outages.report(
            context,
            destination,
            has_backlog(name, &ingestors, &orphans),
        );
        let awaited = self.pacing.awaited();
        let faults = GatewayFaults {
            urgent: Pacing::waiting(&awaited),
            clock_skew: self.pacing.clock_skew(),
        };
        let now = context.clock.now();
        let mut status = compute_status(
            destination,
            &ingestors,
            &orphans,
            faults,
            &mut self.sent,
            now,
        );
        status.orphaned_dead_letters = i64::try_from(letters).ok().filter(|it| *it > 0);
        add_subscribers(&mut status, destination, context);
        let source = status.source.as_ref();
        let behind_since = source.and_then(|it| parse_time(it.behind_since.as_deref()?));
        let metrics = &self.shared.metrics;
        metrics.set_behind(&self.name, behind_since);
        metrics.set_silent_journals(&self.name, Pacing::silent_count(&awaited));
        status.awaited_journals = awaited;
        status
    }

    /// Marks need no lock, so the ordered events needn't wait while the bucket moves. Nothing is written meanwhile.
    async fn pace_until_succeeded(&mut self) {
        while self.pacing.awaits_successor()
            && let Some(destination) = self.watched().filter(|it| it.spec.gets_forwarded_events())
        {
            let [namespace, name] = &self.name;
            let ingestors = self.context.ingestors.of_destination(namespace, name);
            self.pacing.follow(&destination, &ingestors, &self.orphans);
            tokio::time::sleep(SUCCESSOR_CHECK_EVERY).await;
        }
    }
}
