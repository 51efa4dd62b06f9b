//! Holds back the 2xx for an event that only the local journal has, although the gateway has a store (ADR 0100).
//!
//! | the event | its sender gets |
//! |---|---|
//! | must not be repeated | 2xx at once |
//! | is finished within 0.7 s | 2xx |
//! | is synced by a second gateway | 2xx |
//! | is on this volume alone | 503, and the event is still delivered |
//!
//! The parts of a batch pass together: they share one wait, and those that are unfinished share one second copy.

mod outputs;
mod promises;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use futures::FutureExt as _;
use tokio::time::{sleep, timeout};

use self::outputs::Outputs;
use self::promises::PromiseState;
pub(crate) use self::promises::Promises;
use super::{
    Intake,
    batch::PartsMemory,
    confirm::not_delivered_problem,
    deliver::Delivered,
    store::{NotStored, POLL_INTERVAL, Stored, Submission, could_overtake},
};
use crate::{body::BodyMemory, metrics::LocalAnswer};
use base::planted;
use journal::remains::{Remainder, RemainderState, StoredGroup};
use outbound::forward::{EntryOrder, IngestorTable as _};
use region::ring::{Ring, STORE_TIMEOUT};

/// Time for which an event may try to finish before it is copied. Sentry waits 1 s for its answer.
const FINISH_WITHIN: Duration = Duration::from_millis(700);

/// An event in the local journal whose sender waits at the gate.
#[derive(Clone, Copy)]
struct Held<'a> {
    submission: Submission<'a>,
    delivered: &'a Delivered,
}

/// Which remains of an event are worth waiting for.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Patience {
    /// A wait in vain would slow a sender with one connection to one event in 0.7 s.
    OnlyIfQuick,
    Any,
}

impl Intake {
    /// Returns the ring, if the local journal alone acknowledges nothing.
    pub(super) fn gate(&self) -> Option<&Arc<Ring>> {
        let joined = self.ring.get().filter(|_| self.choice.prefers_store());
        joined.map(|it| &it.ring)
    }

    /// Stores a request in the local journal and passes the gate, even if its sender hangs up.
    pub(super) async fn store_behind_gate(
        self: &Arc<Self>,
        ring: &Arc<Ring>,
        submission: Submission<'_>,
        memory: Option<BodyMemory>,
    ) -> Result<Stored, NotStored> {
        let (intake, ring, began_at) = (Arc::clone(self), Arc::clone(ring), submission.began_at);
        let (route, spec) = (Arc::clone(submission.route), submission.spec.clone());
        let request_id = submission.verified.request_id.map(str::to_owned);
        let verified = submission.verified.clone().with_request_id(None);
        let running = async move {
            let _memory = memory;
            let submission = Submission {
                route: &route,
                spec: &spec,
                verified: &verified.with_request_id(request_id.as_deref()),
                began_at,
            };
            intake.pass_gate(&ring, submission).await
        };
        self.local
            .despite_hang_up(running.boxed(), Result::is_err)
            .await
    }

    /// Stores a request or a second copy in the local journal. It gets no position before an earlier copy that is
    /// still on its way, whose caller may have given up and acknowledged it.
    pub(super) async fn store_locally_in_order(
        &self,
        submission: Submission<'_>,
    ) -> Result<Stored, NotStored> {
        self.wait_for_earlier_copies(submission).await;
        let delivering = self.local.deliver(submission, None);
        self.conclude(&self.local, submission.route, delivering.await)
    }

    /// Does the same for the parts of a batch. Returns a result for each that was begun.
    pub(super) async fn store_parts_locally_in_order(
        &self,
        parts: &[Submission<'_>],
        memory: &PartsMemory,
    ) -> Vec<Result<Stored, NotStored>> {
        let Some(&first) = parts.first() else {
            return Vec::new();
        };
        self.wait_for_earlier_copies(first).await;
        let results = self.deliver_parts_locally(parts, memory).await;
        let conclude = |result| self.conclude(&self.local, first.route, result);
        results.into_iter().map(conclude).collect()
    }

    async fn wait_for_earlier_copies(&self, submission: Submission<'_>) {
        while could_overtake(&self.local, submission, STORE_TIMEOUT) {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn pass_gate(
        &self,
        ring: &Arc<Ring>,
        submission: Submission<'_>,
    ) -> Result<Stored, NotStored> {
        if planted!(RefusalDiscardsEvent) && !ring.has_keeper() {
            return Err(NotStored::OnOneVolume(not_delivered_problem(String::new())));
        }
        let turn = self.promises.turn_of(submission.verified.key()).await;
        let mut stored = self.store_locally_in_order(submission).await?;
        if submission.verified.wait_seconds.is_some() {
            stored.await_outcome_from_now();
        }
        let delivered = &stored.delivered;
        self.note_if_new(delivered);
        drop(turn);
        let held = Held {
            submission,
            delivered,
        };
        self.hold(ring, vec![held]).await?;
        Ok(stored)
    }

    /// Stores the parts of a batch in the local journal, and passes the gate with all of them.
    pub(super) async fn pass_gate_with_parts(
        &self,
        ring: &Arc<Ring>,
        parts: &[Submission<'_>],
        memory: &PartsMemory,
    ) -> Result<Vec<Stored>, NotStored> {
        let keys = parts.iter().filter_map(|it| it.verified.key()).collect();
        let turns = self.promises.turns_of(keys).await;
        let results = self.store_parts_locally_in_order(parts, memory).await;
        // The parts before a refusal stay, and must not count as promised when their sender repeats them.
        for stored in results.iter().flatten() {
            self.note_if_new(&stored.delivered);
        }
        drop(turns);
        let stored = results.into_iter().collect::<Result<Vec<_>, _>>()?;
        let held = (parts.iter().zip(&stored))
            .map(|(&submission, stored)| Held {
                submission,
                delivered: &stored.delivered,
            })
            .collect();
        self.hold(ring, held).await?;
        Ok(stored)
    }

    fn note_if_new(&self, delivered: &Delivered) {
        if !delivered.is_repeat {
            self.promises.note_new(delivered.first_record.position);
        }
    }

    fn is_settled(&self, delivered: &Delivered) -> bool {
        let is_repeat = delivered.is_repeat;
        let is_settled = match self.promises.state_of(delivered.first_record.position) {
            PromiseState::Promised => true,
            PromiseState::Unpromised => false,
            // A copy of an old event would only make a duplicate, and perhaps behind newer events.
            PromiseState::Unknown => is_repeat && self.choice.accepts_into_store(),
        };
        is_settled
            || planted!(AnswersWithoutCopy)
            || (is_repeat && planted!(RepeatIsAnsweredAtOnce))
    }

    /// Ends when all events of one request may be acknowledged, or with its refusal.
    async fn hold(&self, ring: &Arc<Ring>, mut events: Vec<Held<'_>>) -> Result<(), NotStored> {
        events.retain(|it| !self.is_settled(it.delivered));
        let mut unfinished = events.clone();
        let result = self.make_safe(ring, &mut unfinished).await;
        let answer = *result.as_ref().unwrap_or(&LocalAnswer::Refused);
        self.metrics.count_local_answers(answer, unfinished.len());
        let finished_early = events.len() - unfinished.len();
        (self.metrics).count_local_answers(LocalAnswer::Finished, finished_early);
        if let Err(why) = result {
            return Err(NotStored::OnOneVolume(not_delivered_problem(format!(
                "the store is away, and the event is only on this gateway's volume; it is still delivered. {why}"
            ))));
        }
        for Held { delivered, .. } in events {
            // Its copy for `response.after` may still wait, and the Ingestor may lose that field.
            if answer != LocalAnswer::Finished || delivered.awaited_copy.is_none() {
                self.promises.note_promised(delivered.first_record.position);
            }
        }
        Ok(())
    }

    /// Returns why the events may be acknowledged, or why they have got no second copy. Those that have finished in
    /// time need none, and are taken out of `events`.
    async fn make_safe(
        &self,
        ring: &Arc<Ring>,
        events: &mut Vec<Held<'_>>,
    ) -> Result<LocalAnswer, String> {
        let Some(&Held { submission, .. }) = events.first() else {
            return Ok(LocalAnswer::Finished);
        };
        let deadline = self.clock.instant() + FINISH_WITHIN;
        let outputs = self.read_outputs(submission, deadline).await;
        if outputs.as_ref().is_ok_and(|it| it.forbid_repeats) && !planted!(CopiesCommand) {
            return Ok(LocalAnswer::Exempt);
        }
        // The fan-out only writes to the same volume.
        let is_shared = outputs.as_ref().is_ok_and(|it| it.are_shared);
        let can_finish = !is_shared || planted!(FanOutCountsAsFinished);
        if can_finish
            && self
                .all_finish(events, Patience::OnlyIfQuick, deadline)
                .await
        {
            return Ok(LocalAnswer::Finished);
        }
        // A copy of only some ordered parts could end a key with an older one.
        if can_finish && !self.has_ordered_output(submission.route, submission.spec) {
            events.retain(|it| !self.is_finished(*it));
        }
        let Some((first, siblings)) = events.split_first() else {
            return Ok(LocalAnswer::Finished);
        };
        let copied = match outputs {
            Ok(outputs) => self.copy(ring, *first, siblings, outputs).await,
            Err(why) => Err(format!(
                "It got no second copy, since a Destination may forbid repeats: {why}"
            )),
        };
        match copied {
            Ok(()) => Ok(LocalAnswer::Copied),
            Err(_) if can_finish && self.all_finish(events, Patience::Any, deadline).await => {
                Ok(LocalAnswer::Finished)
            }
            Err(why) => Err(why),
        }
    }

    async fn copy(
        &self,
        ring: &Arc<Ring>,
        first: Held<'_>,
        siblings: &[Held<'_>],
        outputs: Outputs,
    ) -> Result<(), String> {
        let manifest = self.manifests.get(&first.submission.route.ingestor);
        let manifest = manifest.ok_or("It got no second copy, since the endpoint has closed")?;
        let mut copy = (first.submission).to_second_copy(first.delivered, manifest.digests.output);
        let as_stored = |it: &Held<'_>| it.submission.event(it.delivered.delivery());
        copy.siblings = siblings.iter().map(as_stored).collect();
        // A subscriber may be ordered.
        let keeps_order = manifest.has_ordered_entry || outputs.are_shared;
        let ring = Arc::clone(ring);
        let keeping = async move { ring.keep(&copy, keeps_order).await };
        if planted!(AnswersWhileCopying) {
            let copying = keeping.map(drop);
            self.local.tasks.spawn_contained("second copy", copying);
            return Ok(());
        }
        (keeping.await).map_err(|why| format!("No other gateway took a second copy: {why}"))
    }

    async fn all_finish(&self, events: &[Held<'_>], patience: Patience, deadline: Instant) -> bool {
        let finishing = async {
            for &held in events {
                if !self.finishes(held, patience).await {
                    return false;
                }
            }
            true
        };
        timeout(self.time_until(deadline), finishing).await == Ok(true)
    }

    fn is_finished(&self, held: Held<'_>) -> bool {
        self.remains(held).is_some_and(|it| it.is_empty()) && !self.has_shared_queue(held)
    }

    /// Waits until nothing of the event is left in the local journal. False: that won't be soon.
    async fn finishes(&self, held: Held<'_>, patience: Patience) -> bool {
        let mut count_at_first = None;
        while let Some(remains) = self.remains(held) {
            let Some(next) = remains.first() else {
                return !self.has_shared_queue(held) || planted!(FanOutCountsAsFinished);
            };
            if remains.len() < *count_at_first.get_or_insert(remains.len())
                && planted!(OneDestinationIsEnough)
            {
                return true;
            }
            if !remains.iter().all(|it| self.may_end(it, patience)) {
                return false;
            }
            self.local.log.ended(next.record).await;
        }
        false
    }

    /// `None`: the journal is closing.
    fn remains(&self, held: Held<'_>) -> Option<Vec<Remainder>> {
        let (route, verified) = (held.submission.route, held.submission.verified);
        let delivered = held.delivered;
        let mut remains = self.local.log.remains(StoredGroup {
            ingestor: &route.ingestor,
            own_record: delivered.first_record,
            accepted_at: (!delivered.is_repeat).then_some(verified.event.accepted_at),
        })?;
        // The sender's 2xx waits for the Destination in `response.after` anyway. Another region's doesn't.
        let is_awaited = delivered.awaited_copy.is_some() && verified.client.is_some();
        let after = route.endpoint.after.as_ref().filter(|_| is_awaited);
        let awaited_queue = after.map(|(name, _)| route.ingestor.forward_queue(name));
        remains.retain(|it| {
            let is_letter = it.state == RemainderState::DeadLetter;
            Some(&it.queue) != awaited_queue.as_ref()
                && !(is_letter && planted!(DeadLetterCountsAsFinished))
        });
        Some(remains)
    }

    /// A Destination may have got `subscribers` during the wait.
    fn has_shared_queue(&self, held: Held<'_>) -> bool {
        let mut queues = held.submission.spec.forward_queues.iter();
        queues.any(|it| self.local.fan_out.is_shared(&it.id) == Some(true))
    }

    fn may_end(&self, remainder: &Remainder, patience: Patience) -> bool {
        let RemainderState::Waiting { head_accepted_at } = remainder.state else {
            return false;
        };
        let (statuses, queue) = (&self.local.statuses, &remainder.queue);
        let is_quick = || match queue.split_forward_queue() {
            Some((ingestor, name)) => {
                statuses.entry_policy(queue).order != EntryOrder::Ordered
                    && !statuses.is_queue_held_up(&ingestor, name)
            }
            // Cores take an Ingestor's own records in their order.
            None => self.clock.now().since(head_accepted_at) < FINISH_WITHIN,
        };
        patience == Patience::Any || is_quick()
    }
}
