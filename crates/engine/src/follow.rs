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
    let gone = log.gone.clone();
    let mut has_warned = false;
    while !gone.is_cancelled() {
        let Some(holder) = shared.holder() else {
            tokio::select! {
                () = gone.cancelled() => return,
                () = log.wake.notified() => continue,
            }
        };
        let opened = tokio::select! {
            () = gone.cancelled() => return,
            opened = log.queues.open(holder.clone()) => opened,
        };
        let error = match opened {
            Ok(subscription) => {
                log.mark_answered(shared.clock.instant());
                let over = CancellationToken::new();
                let session = shared.open_session(&log, &holder, |number| Session {
                    number,
                    subscription,
                    over,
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
                back_off(&shared, &gone).await;
            }
            continue;
        };
        if shared.on_subscription_error(&log, &error).is_some() && !has_warned {
            has_warned = true;
            warn!(log = %log.id, %error, "a log can't be subscribed to; it is tried again");
        }
        back_off(&shared, &gone).await;
    }
}

async fn back_off(shared: &Shared, gone: &CancellationToken) {
    gone.run_until_cancelled(tokio::time::sleep(shared.retry_delay()))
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
    early: HashSet<IngestorUid>,
    /// True if this core has taken over buckets, or may have, that it still has to claim in the journal.
    due: bool,
    /// Time until which more buckets are collected before the next claim; see [`GATHER_CLAIMS`].
    gather_until: Option<Instant>,
    /// Earliest time to ask the journal again for the events of more buckets, after an error or a refusal.
    not_before: Option<Instant>,
}

enum Event {
    Over,
    Answered(Vec<Claim>, Result<Vec<Fenced>, SubscriptionError>),
    Ready(Result<Vec<IngestorUid>, SubscriptionError>),
    /// It is time to claim buckets: this core has taken some over, or its permission to begin writes has changed.
    Due,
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
            early: HashSet::new(),
            due: true,
            gather_until: None,
            not_before: None,
        }
    }

    /// Claims this core's buckets in the journal and starts tasks for new events, until the subscription is over.
    /// Returns the error that ended it; `None`: it was cancelled through [`Session::over`] or [`Log::gone`].
    async fn run(mut self) -> Option<SubscriptionError> {
        let subscription = Arc::clone(&self.session.subscription);
        let mut ready = subscription.ready();
        let mut gate = self.shared.gate.subscribe();
        let mut ingestors = self.shared.ingestors.changes();
        self.schedule_claim();
        let failed = loop {
            let now = self.shared.clock.instant();
            self.not_before = self.not_before.filter(|at| *at > now);
            self.gather_until = self.gather_until.filter(|at| *at > now);
            self.start_claim(*gate.borrow_and_update());
            let is_due = self.not_before.is_none();
            let listed = self.shared.ingestors.is_complete();
            let takes_events = !self.shared.draining.is_cancelled();
            let timer = [self.not_before, self.gather_until]
                .into_iter()
                .flatten()
                .min();
            let event = tokio::select! {
                biased;
                () = self.log.gone.cancelled() => Event::Over,
                () = self.session.over.cancelled() => Event::Over,
                (claims, answer) = optional(&mut self.claiming) => Event::Answered(claims, answer),
                with_events = &mut ready, if is_due && listed && takes_events => {
                    ready = subscription.ready();
                    Event::Ready(with_events)
                }
                () = self.log.wake.notified() => Event::Due,
                Ok(()) = gate.changed() => Event::Due,
                Ok(()) = ingestors.changed(), if !listed => Event::Recheck,
                () = self.shared.draining.cancelled(), if takes_events => Event::Recheck,
                () = sleep_until(&*self.shared.clock, timer) => Event::Recheck,
            };
            let outcome = match event {
                Event::Over => break None,
                Event::Recheck => Ok(()),
                Event::Due => {
                    self.schedule_claim();
                    Ok(())
                }
                Event::Answered(claims, answer) => self.on_claims_answered(&claims, answer),
                Event::Ready(with_events) => with_events.map(|with_events| {
                    self.log.mark_answered(self.shared.clock.instant());
                    self.start_queues(with_events);
                }),
            };
            if let Err(error) = outcome
                && !self.survives(&error)
            {
                break Some(error);
            }
        };
        self.shared.close_session(self.log, &self.session);
        failed
    }

    fn schedule_claim(&mut self) {
        self.due = true;
        let until = self.shared.clock.instant() + GATHER_CLAIMS;
        self.gather_until.get_or_insert(until);
    }

    /// Claims the buckets in the journal that are still to be claimed, if this core may write now (`open`).
    fn start_claim(&mut self, open: bool) {
        if self.log.take_claim_delay() && self.not_before.is_none() {
            self.not_before = Some(self.shared.clock.instant() + self.shared.retry_delay());
        }
        let waits = self.gather_until.is_some() || self.not_before.is_some();
        if !self.due || !open || waits || self.claiming.is_some() {
            return;
        }
        self.due = false;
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
        self.due = true;
        let refused = answer.as_deref().ok();
        self.shared
            .on_claims_answered(self.log, &self.session, claims, refused);
        let refused = answer?.len();
        self.log.mark_answered(self.shared.clock.instant());
        info!(
            log = %self.log.id, claimed = claims.len().saturating_sub(refused), refused,
            "buckets claimed"
        );
        let early = std::mem::take(&mut self.early);
        self.start_queues(early);
        Ok(())
    }

    /// Returns whether the subscription to the journal goes on after an error.
    fn survives(&mut self, error: &SubscriptionError) -> bool {
        if matches!(error, SubscriptionError::Closing) {
            return false;
        }
        if let Some(wait) = self.shared.on_subscription_error(self.log, error) {
            self.not_before = Some(self.shared.clock.instant() + wait);
        }
        true
    }

    fn start_queues(&mut self, with_events: impl IntoIterator<Item = IngestorUid>) {
        for uid in with_events {
            self.start_queue(uid);
        }
    }

    fn start_queue(&mut self, uid: IngestorUid) {
        let Some(claimed) = self.log.claimed(Bucket::of(&uid)) else {
            // If no claim is under way, the bucket has just been let go of, and the records are
            // left to its next owner.
            if self.claiming.is_some() {
                self.early.insert(uid);
            }
            return;
        };
        if self.shared.slots.wake(&uid, &claimed) {
            return;
        }
        let Some(permit) = QueuePermit::begin(self.shared, claimed) else {
            return;
        };
        if let Some((permit, more)) = self.shared.slots.register(&uid, permit) {
            let working = contain::run(Arc::clone(self.shared), uid, permit, more);
            self.tasks.spawn_contained("engine: queue", working);
        }
    }
}
