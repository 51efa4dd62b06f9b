//! Follows the journal of one gateway: opens a subscription, claims the buckets (shards) that this core owns, and
//! starts a queue for each Ingestor with events. A journal that can't be reached is tried again within a second and
//! delays no other.

use std::{
    collections::HashSet,
    sync::Arc,
    time::{Duration, Instant},
};

use futures::{FutureExt as _, future::BoxFuture};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use base::{
    Bucket, IngestorUid,
    tasks::Tasks,
    wait::{optional, sleep_until},
};
use journal::{Claim, Fenced, SubscriptionError};

use super::{
    log::{Log, QueuePermit, Session},
    shared::Shared,
    worker::contain,
};

/// How long to collect newly owned buckets, so that one call claims all of them in a journal. Buckets that
/// are taken over together are announced one after the other within microseconds.
const GATHER_CLAIMS: Duration = Duration::from_millis(1);

type Claiming = BoxFuture<'static, (Vec<Claim>, Result<Vec<Fenced>, SubscriptionError>)>;

/// Has the events in one gateway's journal processed, until the gateway has left the cluster or this core stops.
pub(super) async fn run(shared: Arc<Shared>, log: Arc<Log>, tasks: Tasks) {
    let detached = log.detached.clone();
    let mut has_warned = false;
    while !detached.is_cancelled() {
        let Some(holder) = shared.holder() else {
            tokio::select! {
                () = detached.cancelled() => return,
                () = log.claims_changed.notified() => continue,
            }
        };
        let opened = tokio::select! {
            () = detached.cancelled() => return,
            opened = log.queues.open(holder.clone()) => opened,
        };
        let error = match opened {
            Ok(subscription) => {
                log.mark_answered(shared.clock.instant());
                let closed = CancellationToken::new();
                let session = shared.open_session(&log, &holder, |number| Session {
                    number,
                    subscription,
                    closed,
                });
                let Some(session) = session else { continue };
                has_warned = false;
                let subscriber = Subscriber::new(&shared, &log, &tasks, session);
                subscriber.run().await
            }
            Err(error) => Some(error),
        };
        let Some(error) = error else {
            // If the holder has changed, the next subscription is opened at once under the new
            // name. If the log has closed, it is left alone for a while.
            if shared.holder().as_ref() == Some(&holder) {
                back_off(&shared, &detached).await;
            }
            continue;
        };
        if shared.on_subscription_error(&log, &error).is_some() && !has_warned {
            has_warned = true;
            warn!(log = %log.id, %error, "a log can't be subscribed to; it is tried again");
        }
        back_off(&shared, &detached).await;
    }
}

async fn back_off(shared: &Shared, detached: &CancellationToken) {
    detached
        .run_until_cancelled(tokio::time::sleep(shared.retry_delay()))
        .await;
}

/// An open subscription to a gateway's journal, in which this core claims its buckets (registers as their owner).
struct Subscriber<'a> {
    shared: &'a Arc<Shared>,
    log: &'a Arc<Log>,
    tasks: &'a Tasks,
    session: Session,
    claiming: Option<Claiming>,
    /// Ingestors with new events whose bucket is still being claimed. Their queues start when the journal has
    /// answered.
    awaiting_claim: HashSet<IngestorUid>,
    /// True if this core has taken over buckets, or may have, that it still has to claim in the journal.
    has_unclaimed: bool,
    /// Time until which more buckets are collected before the next claim; see [`GATHER_CLAIMS`].
    gather_until: Option<Instant>,
    /// Earliest time to ask the journal again for the events of more buckets, after an error or a refusal.
    retry_at: Option<Instant>,
}

enum Event {
    Closed,
    ClaimAnswered(Vec<Claim>, Result<Vec<Fenced>, SubscriptionError>),
    NewEvents(Result<Vec<IngestorUid>, SubscriptionError>),
    /// It is time to claim buckets: this core has taken some over, or its permission to begin writes has changed.
    ClaimDue,
    Recheck,
}

impl<'a> Subscriber<'a> {
    fn new(shared: &'a Arc<Shared>, log: &'a Arc<Log>, tasks: &'a Tasks, session: Session) -> Self {
        Self {
            shared,
            log,
            tasks,
            session,
            claiming: None,
            awaiting_claim: HashSet::new(),
            has_unclaimed: true,
            gather_until: None,
            retry_at: None,
        }
    }

    /// Claims this core's buckets in the journal and starts tasks for new events, until the subscription is over.
    /// Returns the error that ended it; `None`: it was cancelled through [`Session::closed`] or [`Log::detached`].
    async fn run(mut self) -> Option<SubscriptionError> {
        let subscription = Arc::clone(&self.session.subscription);
        let mut ready = subscription.ready();
        let mut gate = self.shared.write_gate.subscribe();
        let mut ingestors = self.shared.ingestors.changes();
        self.schedule_claim();
        let error_at_end = loop {
            let now = self.shared.clock.instant();
            self.retry_at = self.retry_at.filter(|at| *at > now);
            self.gather_until = self.gather_until.filter(|at| *at > now);
            self.start_claim(*gate.borrow_and_update());
            let may_ask = self.retry_at.is_none();
            let is_listed = self.shared.ingestors.is_complete();
            let takes_events = !self.shared.draining.is_cancelled();
            let timer = [self.retry_at, self.gather_until]
                .into_iter()
                .flatten()
                .min();
            let event = tokio::select! {
                biased;
                () = self.log.detached.cancelled() => Event::Closed,
                () = self.session.closed.cancelled() => Event::Closed,
                (claims, answer) = optional(&mut self.claiming) => Event::ClaimAnswered(claims, answer),
                uids = &mut ready, if may_ask && is_listed && takes_events => {
                    ready = subscription.ready();
                    Event::NewEvents(uids)
                }
                () = self.log.claims_changed.notified() => Event::ClaimDue,
                Ok(()) = gate.changed() => Event::ClaimDue,
                Ok(()) = ingestors.changed(), if !is_listed => Event::Recheck,
                () = self.shared.draining.cancelled(), if takes_events => Event::Recheck,
                () = sleep_until(&*self.shared.clock, timer) => Event::Recheck,
            };
            let outcome = match event {
                Event::Closed => break None,
                Event::Recheck => Ok(()),
                Event::ClaimDue => {
                    self.schedule_claim();
                    Ok(())
                }
                Event::ClaimAnswered(claims, answer) => self.on_claims_answered(&claims, answer),
                Event::NewEvents(uids) => uids.map(|uids| {
                    self.log.mark_answered(self.shared.clock.instant());
                    self.start_queues(uids);
                }),
            };
            if let Err(error) = outcome
                && !self.can_continue_after(&error)
            {
                break Some(error);
            }
        };
        self.shared.close_session(self.log, &self.session);
        error_at_end
    }

    fn schedule_claim(&mut self) {
        self.has_unclaimed = true;
        let until = self.shared.clock.instant() + GATHER_CLAIMS;
        self.gather_until.get_or_insert(until);
    }

    /// Claims the buckets in the journal that are still to be claimed, if this core may write now (`is_gate_open`).
    fn start_claim(&mut self, is_gate_open: bool) {
        if self.log.take_claim_delay() && self.retry_at.is_none() {
            self.retry_at = Some(self.shared.clock.instant() + self.shared.retry_delay());
        }
        let must_wait = self.gather_until.is_some() || self.retry_at.is_some();
        if !self.has_unclaimed || !is_gate_open || must_wait || self.claiming.is_some() {
            return;
        }
        self.has_unclaimed = false;
        let claims = self.shared.take_pending_claims(self.log, &self.session);
        if claims.is_empty() {
            return;
        }
        let subscription = Arc::clone(&self.session.subscription);
        let claim = async move {
            let answer = subscription.claim(claims.clone()).await;
            (claims, answer)
        };
        self.claiming = Some(claim.boxed());
    }

    fn on_claims_answered(
        &mut self,
        claims: &[Claim],
        answer: Result<Vec<Fenced>, SubscriptionError>,
    ) -> Result<(), SubscriptionError> {
        // Epochs may have risen while the claim was under way.
        self.has_unclaimed = true;
        let refused = answer.as_deref().ok();
        self.shared
            .on_claims_answered(self.log, &self.session, claims, refused);
        let refused = answer?.len();
        self.log.mark_answered(self.shared.clock.instant());
        info!(
            log = %self.log.id, claimed = claims.len().saturating_sub(refused), refused,
            "buckets claimed"
        );
        let uids = std::mem::take(&mut self.awaiting_claim);
        self.start_queues(uids);
        Ok(())
    }

    /// Returns whether the subscription to the journal goes on after an error.
    fn can_continue_after(&mut self, error: &SubscriptionError) -> bool {
        if matches!(error, SubscriptionError::Closing) {
            return false;
        }
        if let Some(wait) = self.shared.on_subscription_error(self.log, error) {
            self.retry_at = Some(self.shared.clock.instant() + wait);
        }
        true
    }

    fn start_queues(&mut self, uids: impl IntoIterator<Item = IngestorUid>) {
        for uid in uids {
            self.start_queue(uid);
        }
    }

    fn start_queue(&mut self, uid: IngestorUid) {
        let Some(claimed) = self.log.claimed(Bucket::of(&uid)) else {
            // If no claim is under way, the bucket has just been let go of, and the records are
            // left to its next owner.
            if self.claiming.is_some() {
                self.awaiting_claim.insert(uid);
            }
            return;
        };
        if self.shared.slots.wake(&uid, &claimed) {
            return;
        }
        let Some(permit) = QueuePermit::begin(self.shared, claimed) else {
            return;
        };
        if let Some((permit, wake_up)) = self.shared.slots.register(&uid, permit) {
            let queue = contain::run(Arc::clone(self.shared), uid, permit, wake_up);
            self.tasks.spawn_contained("engine: queue", queue);
        }
    }
}
