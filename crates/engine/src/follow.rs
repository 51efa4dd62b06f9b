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
    log::{Log, Session, Turn},
    shared::Shared,
    worker::contain,
};

/// How long to collect newly owned buckets (shards), so that one call claims all of them in a journal. Buckets that
/// are taken over together are announced one after the other within microseconds.
const GATHER: Duration = Duration::from_millis(1);

type Claiming = BoxFuture<'static, (Vec<Claim>, Result<Vec<Fenced>, SubscriptionError>)>;

/// Has the events in one gateway's journal processed, until the gateway has left the cluster or this core stops.
pub(super) async fn run(shared: Arc<Shared>, log: Arc<Log>, tasks: Tasks) {
    let gone = log.gone.clone();
    let mut told = false;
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
                log.answered(shared.clock.instant());
                let over = CancellationToken::new();
                let session = shared.opened(&log, &holder, |number| Session {
                    number,
                    subscription,
                    over,
                });
                let Some(session) = session else { continue };
                told = false;
                let followed = Following::new(&shared, &log, &tasks, session);
                followed.run().await
            }
            Err(error) => Some(error),
        };
        let Some(error) = error else {
            // If the holder has changed, the next subscription is opened at once under the new
            // name. If the log has closed, it is left alone for a while.
            if shared.holder().as_ref() == Some(&holder) {
                rest(&shared, &gone).await;
            }
            continue;
        };
        if shared.trouble(&log, &error).is_some() && !told {
            told = true;
            warn!(log = %log.id, %error, "a log can't be subscribed to; it is tried again");
        }
        rest(&shared, &gone).await;
    }
}

async fn rest(shared: &Shared, gone: &CancellationToken) {
    gone.run_until_cancelled(tokio::time::sleep(shared.soon()))
        .await;
}

/// An open subscription to a gateway's journal, in which this core claims its buckets (registers as their owner).
struct Following<'a> {
    shared: &'a Arc<Shared>,
    log: &'a Arc<Log>,
    tasks: &'a Tasks,
    session: Session,
    claiming: Option<Claiming>,
    /// Ingestors with new events whose bucket is still being claimed. Their queues start when the journal has
    /// answered.
    early: HashSet<IngestorUid>,
    /// Whether this core has taken over buckets, or may have, that it still has to claim in the journal.
    due: bool,
    /// Time until which more buckets are collected before the next claim; see [`GATHER`].
    gathers: Option<Instant>,
    /// Earliest time to ask the journal again for the events of more buckets, after an error or a refusal.
    not_before: Option<Instant>,
}

enum Event {
    Over,
    Answered(Vec<Claim>, Result<Vec<Fenced>, SubscriptionError>),
    Ready(Result<Vec<IngestorUid>, SubscriptionError>),
    /// It is time to claim buckets: this core has taken some over, or its permission to begin writes has changed.
    Due,
    Look,
}

impl<'a> Following<'a> {
    fn new(shared: &'a Arc<Shared>, log: &'a Arc<Log>, tasks: &'a Tasks, session: Session) -> Self {
        Self {
            shared,
            log,
            tasks,
            session,
            claiming: None,
            early: HashSet::new(),
            due: true,
            gathers: None,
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
        self.gather();
        let failed = loop {
            let now = self.shared.clock.instant();
            self.not_before = self.not_before.filter(|at| *at > now);
            self.gathers = self.gathers.filter(|at| *at > now);
            self.start_claim(*gate.borrow_and_update());
            let calm = self.not_before.is_none();
            let listed = self.shared.ingestors.is_complete();
            let takes = !self.shared.draining.is_cancelled();
            let timer = [self.not_before, self.gathers].into_iter().flatten().min();
            let event = tokio::select! {
                biased;
                () = self.log.gone.cancelled() => Event::Over,
                () = self.session.over.cancelled() => Event::Over,
                (claims, answer) = optional(&mut self.claiming) => Event::Answered(claims, answer),
                named = &mut ready, if calm && listed && takes => {
                    ready = subscription.ready();
                    Event::Ready(named)
                }
                () = self.log.wake.notified() => Event::Due,
                Ok(()) = gate.changed() => Event::Due,
                Ok(()) = ingestors.changed(), if !listed => Event::Look,
                () = self.shared.draining.cancelled(), if takes => Event::Look,
                () = sleep_until(&*self.shared.clock, timer) => Event::Look,
            };
            let outcome = match event {
                Event::Over => break None,
                Event::Look => Ok(()),
                Event::Due => {
                    self.gather();
                    Ok(())
                }
                Event::Answered(claims, answer) => self.answered(&claims, answer),
                Event::Ready(named) => named.map(|named| {
                    self.log.answered(self.shared.clock.instant());
                    self.start_all(named);
                }),
            };
            if let Err(error) = outcome
                && !self.goes_on(&error)
            {
                break Some(error);
            }
        };
        self.shared.closed(self.log, &self.session);
        failed
    }

    fn gather(&mut self) {
        self.due = true;
        let until = self.shared.clock.instant() + GATHER;
        self.gathers.get_or_insert(until);
    }

    /// Claims the buckets in the journal that are still to be claimed, if this core may write now (`open`).
    fn start_claim(&mut self, open: bool) {
        if self.log.take_calm() && self.not_before.is_none() {
            self.not_before = Some(self.shared.clock.instant() + self.shared.soon());
        }
        let waits = self.gathers.is_some() || self.not_before.is_some();
        if !self.due || !open || waits || self.claiming.is_some() {
            return;
        }
        self.due = false;
        let claims = self.shared.claims(self.log, &self.session);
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

    fn answered(
        &mut self,
        claims: &[Claim],
        answer: Result<Vec<Fenced>, SubscriptionError>,
    ) -> Result<(), SubscriptionError> {
        // Epochs may have risen while the claim was under way.
        self.due = true;
        let refused = answer.as_deref().ok();
        self.shared
            .answered(self.log, &self.session, claims, refused);
        let refused = answer?.len();
        self.log.answered(self.shared.clock.instant());
        info!(
            log = %self.log.id, claimed = claims.len().saturating_sub(refused), refused,
            "buckets claimed"
        );
        let early = std::mem::take(&mut self.early);
        self.start_all(early);
        Ok(())
    }

    /// Returns whether the subscription to the journal goes on after an error.
    fn goes_on(&mut self, error: &SubscriptionError) -> bool {
        if matches!(error, SubscriptionError::Closing) {
            return false;
        }
        if let Some(wait) = self.shared.trouble(self.log, error) {
            self.not_before = Some(self.shared.clock.instant() + wait);
        }
        true
    }

    fn start_all(&mut self, named: impl IntoIterator<Item = IngestorUid>) {
        for uid in named {
            self.start(uid);
        }
    }

    fn start(&mut self, uid: IngestorUid) {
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
        let Some(turn) = Turn::begin(self.shared, claimed) else {
            return;
        };
        if let Some((turn, more)) = self.shared.slots.enter(&uid, turn) {
            let working = contain::run(Arc::clone(self.shared), uid, turn, more);
            self.tasks.spawn_contained("engine: queue", working);
        }
    }
}
