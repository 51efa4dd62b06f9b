//! Keeps a Destination with the pacer while it needs that, and reports the journals for which ordered events wait.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use super::{
    awaited_message,
    pacing::{Gateways, Hold, Pacer},
};
use crate::{Context, conditions::ConditionState, events::Events};
use api::{
    Destination, Ingestor,
    destination::{AwaitedJournal, DestinationReason},
};
use base::{DestinationUid, IngestorUid, QueueId};
use delivery::lanes::ORDER_BROKEN;
use reports::facts::ForwardState;

/// Interval at which a loop looks whether the status must remember other journals. The next owner knows only those.
const AWAITED_CHECK_EVERY: Duration = Duration::from_millis(500);

pub(super) struct Pacing<'a> {
    context: &'a Context,
    pacer: &'a Pacer,
    uid: &'a DestinationUid,
    hold: Hold,
    /// The `status.awaitedJournals` of an earlier owner that were taken last.
    loaded: Option<Vec<AwaitedJournal>>,
    /// Notes on broken orders whose cause still holds. Each gets one Event.
    lasting: BTreeSet<String>,
    /// Notes for which the Destination has no Event `OrderBroken` yet: at most one for each Ingestor and cause.
    unreported: BTreeSet<String>,
}

impl<'a> Pacing<'a> {
    pub(super) fn new(context: &'a Context, pacer: &'a Pacer, uid: &'a DestinationUid) -> Self {
        Self {
            context,
            pacer,
            uid,
            hold: pacer.hold(uid, context.clock.instant()),
            loaded: None,
            lasting: BTreeSet::new(),
            unreported: BTreeSet::new(),
        }
    }

    pub(super) fn is_active(&self) -> bool {
        self.hold.paced.lock().is_needed() || !self.unreported.is_empty()
    }

    /// Returns whether the ordered events would have no coordinator if this loop ended.
    pub(super) fn awaits_successor(&self) -> bool {
        !self.hold.is_passed_on() && self.hold.paced.lock().awaits_successor()
    }

    /// Takes the journals that the status remembers: at the loop's start, and when an earlier owner has written again.
    pub(super) fn load(&mut self, destination: &Destination, is_own_status: bool) {
        let stored = destination.status.as_ref();
        let stored = stored.map_or(&[][..], |it| &it.awaited_journals);
        let is_due = self
            .loaded
            .as_ref()
            .is_none_or(|it| !is_own_status && it != stored);
        if is_due {
            self.hold
                .paced
                .lock()
                .order
                .load(stored, self.context.now());
            self.loaded = Some(stored.to_vec());
        }
    }

    /// Follows the Destination's spec and annotations, its Ingestors, and the queues of deleted ones.
    pub(super) fn follow(
        &mut self,
        destination: &Destination,
        ingestors: &[Arc<Ingestor>],
        orphans: &[ForwardState],
    ) {
        let now = self.context.now();
        let mut paced = self.hold.paced.lock();
        paced.set_limit(destination);
        let notes = paced
            .order
            .update(destination, ingestors, &order_ids(orphans), now.instant);
        if paced.order.is_needed() {
            paced.order.refresh(&Gateways::of(self.context), now);
        }
        let is_needed = paced.is_needed();
        drop(paced);
        self.pacer.set_paced(self.uid, &self.hold, is_needed);
        let problems = orphans.iter().filter_map(|it| it.recent_problem.as_ref());
        let broken = problems.filter(|it| it.reason == ORDER_BROKEN);
        let lasting: BTreeSet<_> = broken.map(|it| it.message.clone()).collect();
        self.unreported.extend(notes);
        self.unreported
            .extend(lasting.difference(&self.lasting).cloned());
        self.lasting = lasting;
    }

    /// Writes the Events `OrderBroken`. A silent journal is given up only once its Event is stored.
    pub(super) async fn report_broken_order(&mut self, destination: &Destination) {
        let clock = &self.context.clock;
        let due = self.hold.paced.lock().order.due_releases(clock.instant());
        for release in due {
            if !self.warn(destination, release.note()).await {
                return;
            }
            self.hold
                .paced
                .lock()
                .order
                .release(&release, clock.instant());
        }
        while let Some(note) = self.unreported.first().cloned()
            && self.warn(destination, note).await
        {
            self.unreported.pop_first();
        }
    }

    async fn warn(&self, destination: &Destination, note: String) -> bool {
        let Some(owner) = self.context.status_owner(self.uid) else {
            return false;
        };
        let events = Events::new(self.context.client.clone(), owner.holder);
        events
            .warn(destination, ORDER_BROKEN, "Deliver", note)
            .await
    }

    /// Returns `status.awaitedJournals`. A trial's journal is on a laptop, so no later installation must wait for it.
    pub(super) fn awaited(&self) -> Vec<AwaitedJournal> {
        let mut journals = self
            .hold
            .paced
            .lock()
            .order
            .to_status(self.context.clock.instant());
        journals.retain(|it| !self.context.is_trial || it.silent_since.is_some());
        journals
    }

    /// Waits until [`Self::awaited`] differs from `reported`; for ever if no event is ordered.
    pub(super) async fn awaited_changed(&self, reported: &[AwaitedJournal]) {
        while self.has_queues() {
            tokio::time::sleep(AWAITED_CHECK_EVERY).await;
            if self.awaited() != reported {
                return;
            }
        }
        std::future::pending::<()>().await;
    }

    fn has_queues(&self) -> bool {
        self.hold.paced.lock().order.has_queues()
    }

    /// Returns the number of journals that have long held ordered events up. `None`: there is none.
    pub(super) fn silent_count(awaited: &[AwaitedJournal]) -> Option<i64> {
        let count = awaited.iter().filter(|it| it.holds_events_up()).count();
        i64::try_from(count).ok().filter(|it| *it > 0)
    }

    /// Returns `Ready=False` if ordered events have long waited for a journal.
    pub(super) fn waiting(awaited: &[AwaitedJournal]) -> Option<ConditionState> {
        let message = awaited_message::describe(awaited)?;
        Some(ConditionState::not_ok(
            DestinationReason::WaitingForGateway,
            message,
        ))
    }

    /// Returns `Ready=False` if the Destination gets ordered events from gateways whose clocks differ.
    pub(super) fn clock_skew(&self) -> Option<ConditionState> {
        if !self.has_queues() {
            return None;
        }
        let message = self.pacer.describe_clock_skew(self.context)?;
        Some(ConditionState::not_ok(
            DestinationReason::ClockSkew,
            message,
        ))
    }
}

/// Returns the ids by which gateways are asked for the marks of deleted Ingestors' queues. Unordered ones have none.
fn order_ids(orphans: &[ForwardState]) -> BTreeSet<QueueId> {
    let names = orphans
        .iter()
        .map(|it| IngestorUid(it.name.as_str().into()));
    names
        .filter(|name| name.split_forward_queue().is_some())
        .collect()
}
