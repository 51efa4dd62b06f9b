//! Holds back the 2xx for an event that only the local journal has, although the gateway has a store (ADR 0100).
//!
//! | the event | its sender gets |
//! |---|---|
//! | must not be repeated | 2xx at once |
//! | is finished within 0.7 s | 2xx |
//! | is synced by a second gateway | 2xx |
//! | is on this volume alone | 503, and the event is still delivered |

mod outputs;
mod promises;

use std::{sync::Arc, time::Duration};

use futures::FutureExt as _;
use tokio::time::{sleep, timeout};

use self::outputs::Outputs;
use self::promises::PromiseState;
pub(crate) use self::promises::Promises;
use super::{
    Intake,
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
        while could_overtake(&self.local, submission, STORE_TIMEOUT) {
            sleep(POLL_INTERVAL).await;
        }
        let delivering = self.local.deliver(submission, None);
        self.conclude(&self.local, submission.route, delivering.await)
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
        let (position, is_repeat) = (delivered.first_record.position, delivered.is_repeat);
        if !is_repeat {
            self.promises.note_new(position);
        }
        drop(turn);
        let is_settled = match self.promises.state_of(position) {
            PromiseState::Promised => true,
            PromiseState::Unpromised => false,
            // A copy of an old event would only make a duplicate, and perhaps behind newer events.
            PromiseState::Unknown => is_repeat && self.choice.accepts_into_store(),
        };
        if is_settled
            || planted!(AnswersWithoutCopy)
            || (is_repeat && planted!(RepeatIsAnsweredAtOnce))
        {
            return Ok(stored);
        }
        let held = Held {
            submission,
            delivered,
        };
        match self.make_safe(ring, held).await {
            Ok(answer) => {
                // Its copy for `response.after` may still wait, and the Ingestor may lose that field.
                if answer != LocalAnswer::Finished || delivered.awaited_copy.is_none() {
                    self.promises.note_promised(position);
                }
                self.metrics.count_local_answer(answer);
                Ok(stored)
            }
            Err(why) => {
                self.metrics.count_local_answer(LocalAnswer::Refused);
                Err(NotStored::OnOneVolume(not_delivered_problem(format!(
                    "the store is away, and the event is only on this gateway's volume; it is still delivered. {why}"
                ))))
            }
        }
    }

    /// Returns why the event may be acknowledged, or why it has got no second copy.
    async fn make_safe(&self, ring: &Arc<Ring>, held: Held<'_>) -> Result<LocalAnswer, String> {
        let deadline = self.clock.instant() + FINISH_WITHIN;
        let outputs = self.read_outputs(held.submission, deadline).await;
        if outputs.as_ref().is_ok_and(|it| it.forbid_repeats) && !planted!(CopiesCommand) {
            return Ok(LocalAnswer::Exempt);
        }
        // The fan-out only writes to the same volume.
        let is_shared = outputs.as_ref().is_ok_and(|it| it.are_shared);
        let can_finish = !is_shared || planted!(FanOutCountsAsFinished);
        let finishes = async |patience| {
            let finishing = timeout(self.time_until(deadline), self.finishes(held, patience));
            can_finish && finishing.await == Ok(true)
        };
        if finishes(Patience::OnlyIfQuick).await {
            return Ok(LocalAnswer::Finished);
        }
        let copied = match outputs {
            Ok(outputs) => self.copy(ring, held, outputs).await,
            Err(why) => Err(format!(
                "It got no second copy, since a Destination may forbid repeats: {why}"
            )),
        };
        match copied {
            Ok(()) => Ok(LocalAnswer::Copied),
            Err(_) if finishes(Patience::Any).await => Ok(LocalAnswer::Finished),
            Err(why) => Err(why),
        }
    }

    async fn copy(&self, ring: &Arc<Ring>, held: Held<'_>, outputs: Outputs) -> Result<(), String> {
        let manifest = self.manifests.get(&held.submission.route.ingestor);
        let manifest = manifest.ok_or("It got no second copy, since the endpoint has closed")?;
        let copy = (held.submission).to_second_copy(held.delivered, manifest.digests.output);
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
