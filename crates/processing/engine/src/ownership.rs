//! Carries out the steps that [`owned`](super::owned) returns, such as to start or stop the work on a bucket.
//!
//! One lock orders all calls about buckets. It is never held across an await, and no single event needs it.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    time::Duration,
};

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use api::ingestor::{Missing, missing};
use base::{Bucket, Epoch, Holder, LogId};
use journal::{Claim, Fenced, Subscription, SubscriptionError};

use super::{
    log::{ClaimedBucket, GatewayJournal, Session},
    owned::{Action, BucketOwnership, Notice, OwnedBuckets},
    shared::Shared,
};

/// Silence after which a release stops waiting for a journal. Even a slow disk answers far sooner. With one more second
/// the release takes about 3 seconds, less than a leader waits for an owner that doesn't react.
const UNRESPONSIVE_AFTER: Duration = Duration::from_secs(2);

impl Shared {
    /// Changes the state of the owned buckets, and carries out the steps that `change` returns.
    pub(super) fn update_owned(&self, change: impl FnOnce(&mut OwnedBuckets) -> Vec<Action>) {
        self.with_owned_buckets(|owned| {
            let actions = change(owned);
            self.execute(owned, actions);
        });
    }

    /// Calls `change` under the lock of the owned buckets. If notices for the coordination (a released bucket, a newer
    /// owner, loads) are queued afterwards, wakes the task that sends them.
    pub(super) fn with_owned_buckets<T>(&self, change: impl FnOnce(&mut OwnedBuckets) -> T) -> T {
        let mut owned = self.owned.lock();
        let result = change(&mut owned);
        if owned.has_notice() {
            self.notice_queued.notify_one();
        }
        result
    }

    /// Begins, drains or stops the work on buckets as `actions` say, and releases stopped buckets in their journals.
    /// Cancelling `draining` tells a bucket's queues (a task for each Ingestor) to finish what is in flight.
    fn execute(&self, owned: &mut OwnedBuckets, actions: Vec<Action>) {
        let mut actions = VecDeque::from(actions);
        let mut released: BTreeMap<LogId, Vec<Bucket>> = BTreeMap::new();
        while let Some(action) = actions.pop_front() {
            let (Action::Begin(id, bucket) | Action::Drain(id, bucket) | Action::Stop(id, bucket)) =
                action;
            let Some(journal) = self.journals.get(id) else {
                // The journal is detached, and its queues have ended with it.
                actions.extend(owned.on_queues_ended(id, bucket));
                continue;
            };
            match action {
                Action::Begin(..) => {
                    if let Some(session) = journal.session() {
                        let claimed_bucket =
                            ClaimedBucket::new(&journal, bucket, &session, &self.draining);
                        journal.insert_claimed_bucket(Arc::new(claimed_bucket));
                    }
                }
                Action::Drain(..) => {
                    let claimed_bucket = journal.claimed_bucket(bucket);
                    if let Some(claimed_bucket) = &claimed_bucket {
                        claimed_bucket.draining.cancel();
                    }
                    if claimed_bucket.is_none_or(|claimed_bucket| claimed_bucket.is_idle()) {
                        actions.extend(owned.on_queues_ended(id, bucket));
                    }
                }
                Action::Stop(..) => {
                    if let Some(claimed_bucket) = journal.remove_claimed_bucket(bucket) {
                        claimed_bucket.stop.cancel();
                    }
                    released.entry(id).or_default().push(bucket);
                }
            }
        }
        for (journal, buckets) in released {
            if let Some(session) = self
                .journals
                .get(journal)
                .and_then(|journal| journal.session())
            {
                session.subscription.release(&buckets);
            }
        }
    }

    /// Wakes each journal's subscriber task, so that it claims the buckets that this core owns now.
    pub(super) fn wake_subscribers(&self) {
        for journal in self.journals.all() {
            journal.claims_changed.notify_one();
        }
    }

    // === commands ===

    /// Sets the identity under which this core owns buckets; with `None` it may own none. Drops all buckets, and closes
    /// the subscriptions to all journals, so that they are reopened under the new identity.
    pub(super) fn set_holder(&self, holder: Option<Holder>) {
        self.update_owned(|owned| owned.set_holder(holder));
        for journal in self.journals.all() {
            if let Some(session) = journal.session() {
                session.closed.cancel();
            }
        }
        self.wake_subscribers();
    }

    /// Calls `change` for each of `buckets` (a bucket, perhaps with an epoch), then runs the returned actions.
    pub(super) fn update_buckets<T: Copy>(
        &self,
        buckets: &[T],
        mut change: impl FnMut(&mut OwnedBuckets, T) -> Vec<Action>,
    ) {
        self.update_owned(|owned| {
            let actions = buckets.iter().flat_map(|bucket| change(owned, *bucket));
            actions.collect()
        });
        self.buckets_changed.send_replace(());
    }

    // === journals ===

    /// Returns the name under which this core owns buckets; `None`: it may own none now.
    pub(super) fn holder(&self) -> Option<Holder> {
        self.owned.lock().holder().cloned()
    }

    /// Registers a new subscription to a journal as its current session. Returns `None` if the subscription is
    /// outdated: the journal was detached, or `holder`, this core's identity when it subscribed, has changed.
    pub(super) fn open_session(
        &self,
        journal: &GatewayJournal,
        holder: &Holder,
        subscription: Arc<dyn Subscription>,
    ) -> Option<Session> {
        let mut owned = self.owned.lock();
        if owned.holder() != Some(holder) || journal.detached.is_cancelled() {
            return None;
        }
        let session = Session {
            number: owned.open_session(journal.id),
            subscription,
            closed: CancellationToken::new(),
        };
        journal.set_session(Some(session.clone()));
        Some(session)
    }

    /// Stops using a journal whose gateway has left: closes its subscription (session), which ends all work in it.
    pub(super) fn detach_journal(&self, journal: &GatewayJournal) {
        let session = {
            // `open_session` takes the same lock, so it can't open a session after this point.
            let _owned = self.owned.lock();
            journal.detached.cancel();
            journal.session()
        };
        if let Some(session) = session {
            self.close_session(journal, &session);
        }
    }

    /// Ends a subscription (session) to a journal, and stops the work on all buckets in that journal.
    pub(super) fn close_session(&self, journal: &GatewayJournal, session: &Session) {
        session.closed.cancel();
        self.update_owned(|owned| owned.close_session(journal.id, session.number));
        journal.set_session(None);
        journal.stop_all_buckets();
    }

    /// Applies a journal's answer to this core's `claims` of buckets, and logs refusals. `None`: the call failed.
    pub(super) fn on_claims_answered(
        &self,
        journal: &GatewayJournal,
        session: &Session,
        claims: &[Claim],
        refused: Option<&[Fenced]>,
    ) {
        for fenced in refused.into_iter().flatten() {
            self.metrics.fenced.inc();
            info!(log = %journal.id, %fenced, "a log refuses to hand a bucket over");
            // The owner that the journal names has a lower epoch than ours, so the claim is retried after a delay.
            let sent_claim = claims.iter().find(|claim| claim.bucket == fenced.bucket);
            if sent_claim.is_some_and(|claim| claim.epoch > Some(fenced.epoch)) {
                journal.delay_next_claim();
            }
        }
        self.update_owned(|owned| {
            owned.on_claims_answered(journal.id, session.number, claims, refused)
        });
    }

    /// Handles a journal's refusal to treat this core as a bucket's owner, and stops the bucket's work there. If the
    /// journal names no newer owner, the bucket is claimed again, after a delay that prevents a busy loop.
    pub(super) fn on_fenced(&self, journal: &GatewayJournal, fenced: &Fenced) {
        self.metrics.fenced.inc();
        let (is_superseded, needs_retry_delay) = self.with_owned_buckets(|owned| {
            let rejection = owned.on_fenced(journal.id, fenced);
            self.execute(owned, rejection.actions);
            (rejection.is_superseded, rejection.needs_retry_delay)
        });
        if is_superseded {
            info!(log = %journal.id, %fenced, "another core has claimed a bucket; its work stops here");
        }
        if needs_retry_delay {
            journal.delay_next_claim();
        }
        journal.claims_changed.notify_one();
    }

    /// Lets a bucket's release go on once its last queue (an Ingestor's task) in one journal has ended. Does nothing if
    /// a newer claim has replaced `claimed_bucket`, or if another queue has started.
    pub(super) fn on_queues_ended(&self, claimed_bucket: &Arc<ClaimedBucket>) {
        let (journal, bucket) = (claimed_bucket.journal.id, claimed_bucket.bucket);
        self.update_owned(|owned| {
            let current = claimed_bucket.journal.claimed_bucket(bucket);
            let is_current = current.is_some_and(|current| Arc::ptr_eq(&current, claimed_bucket));
            if is_current && claimed_bucket.is_idle() {
                owned.on_queues_ended(journal, bucket)
            } else {
                Vec::new()
            }
        });
    }

    /// Completes overdue bucket releases without their unreachable journals. Returns whether any release still waits.
    pub(super) fn expire_releases(&self) -> bool {
        let now = self.clock.instant();
        let is_silent = |journal: &GatewayJournal| journal.silent_for(now) >= UNRESPONSIVE_AFTER;
        let is_unreachable = |journal| {
            let journal = self.journals.get(journal);
            journal.is_none_or(|journal| journal.is_unreachable() || is_silent(&journal))
        };
        let given_up = self.with_owned_buckets(|owned| {
            let (actions, given_up) = owned.expire_releases(now, is_unreachable);
            self.execute(owned, actions);
            given_up
        });
        for (journal, buckets) in given_up {
            warn!(
                log = %journal, buckets,
                "buckets are released although their log can't be reached, or doesn't answer; what isn't committed stays in its journal for the next owner"
            );
        }
        self.owned.lock().is_releasing()
    }

    /// Handles an error of a subscription to a journal. Returns how long to wait before the next try; `None` if the
    /// journal has closed, or has refused this core as the owner of a bucket.
    pub(super) fn on_subscription_error(
        &self,
        journal: &GatewayJournal,
        error: &SubscriptionError,
    ) -> Option<Duration> {
        match error {
            SubscriptionError::Disk(_) => {
                self.metrics.commit_failures.inc();
                Some(Duration::from_secs(1))
            }
            SubscriptionError::Unreachable(_) => {
                journal.mark_unreachable(self.clock.instant());
                self.metrics.commit_failures.inc();
                Some(self.retry_delay())
            }
            SubscriptionError::Closing => {
                // A journal in this process closes only when the process ends. A gateway's is subscribed to again.
                if journal.queues.is_local() {
                    self.stop.cancel();
                } else if let Some(session) = journal.session() {
                    session.closed.cancel();
                }
                None
            }
            SubscriptionError::Fenced(fenced) => {
                self.on_fenced(journal, fenced);
                None
            }
        }
    }

    /// Returns a random wait between a half and a whole second before something is tried again.
    pub(super) fn retry_delay(&self) -> Duration {
        Duration::from_secs(1).mul_f64(0.5 + self.jitter() / 2.0)
    }

    // === what is known ===

    /// Returns the epoch for writes of the bucket's Ingestors; `None`: no write may begin.
    pub(super) fn epoch(&self, bucket: Bucket) -> Option<Epoch> {
        self.owned.lock().epoch(bucket)
    }

    /// Returns the owned buckets for which this core may write, each with its epoch.
    pub(super) fn owned_buckets(&self) -> Arc<BTreeMap<Bucket, BucketOwnership>> {
        self.owned.lock().writable_buckets()
    }

    /// Waits until the first list of Ingestors is complete. Returns false if this core stops before that.
    pub(super) async fn wait_for_ingestors(&self) -> bool {
        let mut changes = self.ingestors.changes();
        while !self.ingestors.is_complete() {
            tokio::select! {
                () = self.stop.cancelled() => return false,
                _ = changes.changed() => {}
            }
        }
        true
    }

    /// Returns the missing gateways: unreachable ones that still have unfinished events, by the Ingestors' statuses.
    pub(super) fn missing_gateways(&self) -> Vec<Missing> {
        let ingestors = self.ingestors.all();
        let statuses = ingestors.iter().map(|(_, ingestor)| &ingestor.status);
        missing(statuses.flatten())
    }
}

/// Sends reports to the `coordination` crate, such as that a bucket was released. Several go in one message, but
/// only once the channel has room: until then, a report that has become wrong can still be withdrawn.
pub(super) async fn forward_notices(shared: Arc<Shared>, sender: mpsc::Sender<Vec<Notice>>) {
    while let Ok(permit) = sender.reserve().await {
        while !shared.owned.lock().has_notice() {
            shared.notice_queued.notified().await;
        }
        let mut owned = shared.owned.lock();
        permit.send(std::iter::from_fn(|| owned.pop_notice()).collect());
    }
}
