//! Decides, in rounds, which Ingestors have events or attempts to move from the journal into the history's files.
//!
//! Each Ingestor's move ends with a commit of the journal. Moves run side by side, and no round waits for one, so many
//! Ingestors share a commit, and neither a backlog nor a slow store makes another Ingestor's history late.

mod transfer;
mod visits;

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream::FuturesUnordered};
use prometheus::{IntCounter, IntGauge, Registry};
use tokio::sync::{Notify, watch};

use self::{
    transfer::{Transfer, TransferLimits},
    visits::{Activity, Visits},
};
use crate::{History, shared_limit::Member, store::Owner};
use api::decision::Identity;
use base::{HISTORY_QUEUE, IngestorUid, planted, wait::sleep_until};
use journal::{Tally, forward::MAX_DEFERRAL};
use ops::metrics::Registrar;

/// Limits of the pause between two rounds. Each round costs a sync for every Ingestor with new events.
const MAX_PAUSE: Duration = Duration::from_secs(1);
const MIN_PAUSE: Duration = Duration::from_millis(100);

/// Bytes that a round should find. With their other copies, they are still in the journal's cache when they are read.
const ROUND_BYTES: u32 = 2 << 20;

/// Longest time for which a search waits until the events that were accepted before it are in the files.
const MAX_CATCH_UP: Duration = Duration::from_secs(2);

/// Longest time for which a search waits until the deliveries before it are recorded. It allows for two uploads.
const MAX_MARKS_WAIT: Duration = Duration::from_millis(300);

/// The part of the recorder that searches and transfers use.
#[derive(Debug, Default)]
pub(crate) struct RecorderState {
    /// Asks for a round at once.
    round_wanted: Notify,
    progress: watch::Sender<RecorderProgress>,
    limits: TransferLimits,
}

impl RecorderState {
    pub(crate) fn is_busy(&self) -> bool {
        self.progress.borrow().was_last_round_busy
    }
}

#[derive(Debug, Default)]
struct RecorderProgress {
    begun_rounds: u64,
    ended_rounds: u64,
    was_last_round_busy: bool,
    /// For each Ingestor with a running transfer, the number of its queue's events that the files have got.
    written: HashMap<IngestorUid, u64>,
}

/// The running transfers, of which an Ingestor has at most one.
#[derive(Default)]
struct Transfers<'a> {
    running: FuturesUnordered<BoxFuture<'a, IngestorUid>>,
    ingestors: HashSet<IngestorUid>,
}

pub(crate) struct Metrics {
    pub(crate) bytes: IntGauge,
    lost: IntCounter,
    attempts_lost: IntCounter,
}

impl Metrics {
    pub(crate) fn register(registry: &Registry) -> prometheus::Result<Self> {
        let add = Registrar(registry);
        let lost = "Events that were to be kept in the history, and couldn't be written.";
        Ok(Self {
            bytes: add.gauge("history_bytes", "Size of the history's files.")?,
            lost: add.counter("history_lost_total", lost)?,
            attempts_lost: add.counter("attempts_lost_total", "Attempts to send an event that were to be kept in the history, and found no room or couldn't be written.")?,
        })
    }
}

/// Returns the time in which [`ROUND_BYTES`] arrive, if `bytes` have arrived in the time `since_last_round`.
fn pause_after(bytes: u64, since_last_round: Duration) -> Duration {
    if crate::is_off('b') {
        return if bytes >= 256 * 1_024 {
            MIN_PAUSE
        } else {
            MAX_PAUSE
        };
    }
    let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
    let pause = since_last_round
        .saturating_mul(ROUND_BYTES)
        .checked_div(bytes);
    pause.unwrap_or(MAX_PAUSE).clamp(MIN_PAUSE, MAX_PAUSE)
}

impl History {
    pub(crate) async fn record(self: Arc<Self>, member: Member) -> ! {
        let (clock, mut transfers) = (&*self.gateway.clock, Transfers::default());
        let mut activity = Activity::default();
        let mut round_at = clock.instant();
        let mut last_round_at = round_at;
        // The Ingestors that a search's round has passed over, because their last transfer was still running.
        let mut passed_over = HashSet::new();
        loop {
            let is_for_search = tokio::select! {
                biased;
                Some(ended) = transfers.running.next() => {
                    transfers.ingestors.remove(&ended);
                    if transfers.ingestors.is_empty() {
                        self.report(&member).await;
                    }
                    if !passed_over.remove(&ended) {
                        continue;
                    }
                    false
                }
                () = self.recorder.round_wanted.notified() => true,
                () = sleep_until(clock, Some(round_at)) => false,
            };
            if is_for_search {
                passed_over.clone_from(&transfers.ingestors);
                // Erasures ask in the same way, and must not miss a history.
                activity.full_round_at = None;
            }
            let progress = &self.recorder.progress;
            progress.send_modify(|it| it.begun_rounds += 1);
            let bytes = self
                .round(&mut transfers, &mut activity, MAX_DEFERRAL)
                .await;
            self.report(&member).await;
            let now = clock.instant();
            let pause = pause_after(bytes, now.saturating_duration_since(last_round_at));
            (last_round_at, round_at) = (now, now + pause);
            progress.send_modify(|it| {
                it.ended_rounds += 1;
                it.was_last_round_busy = pause < MAX_PAUSE;
            });
        }
    }

    /// Writes the attempts that are only in memory. It is to be called when the gateway's tasks have stopped, since
    /// requests under way end last, and before the journal is closed.
    pub async fn flush(&self) {
        self.gateway.queues.commit_deferred().await;
        // A transfer that was cut off has left its lines behind, which come first.
        for _ in 0..2 {
            if !self.attempts.take(|_| true).is_empty() {
                let mut transfers = Transfers::default();
                self.round(&mut transfers, &mut Activity::default(), Duration::ZERO)
                    .await;
                transfers.running.count().await;
            }
        }
    }

    /// Waits until the journal no longer shows events as waiting whose marks it has deferred.
    pub(crate) async fn wait_for_marks(&self) {
        let marked = self.gateway.queues.commit_deferred();
        tokio::time::timeout(MAX_MARKS_WAIT, marked).await.ok();
    }

    /// Waits for a round that begins after this call. Returns false if that takes too long.
    pub(crate) async fn review_now(&self) -> bool {
        self.wait_for_round(|_| true).await
    }

    /// Waits until the files have the events that these Ingestors have accepted so far. Returns how many of each are
    /// still missing if that takes too long.
    pub(crate) async fn catch_up(&self, uids: &[&IngestorUid]) -> Vec<u64> {
        let journal = &self.gateway.journal;
        let goal = |uid: &&IngestorUid| {
            let queue = uid.forward_queue(HISTORY_QUEUE);
            ((*uid).clone(), journal.tally(&queue).requests, queue)
        };
        let goals: Vec<_> = uids.iter().map(goal).collect();
        let missing = |progress: &RecorderProgress| {
            goals
                .iter()
                .map(|(uid, accepted, queue)| {
                    let tally = journal.tally(queue);
                    let committed = tally.requests.saturating_sub(tally.backlog);
                    let written = progress.written.get(uid).copied().unwrap_or(0);
                    accepted.saturating_sub(committed.max(written))
                })
                .collect::<Vec<_>>()
        };
        self.wait_for_round(|progress| missing(progress).iter().all(|it| *it == 0))
            .await;
        missing(&self.recorder.progress.borrow())
    }

    /// Asks for a round, and waits until it has ended and `is_done` holds. Returns false if that takes too long.
    async fn wait_for_round(&self, is_done: impl Fn(&RecorderProgress) -> bool) -> bool {
        self.wait_for_marks().await;
        let mut progress = self.recorder.progress.subscribe();
        let earlier_rounds = progress.borrow().begun_rounds;
        self.recorder.round_wanted.notify_one();
        let waiting = progress.wait_for(|it| it.ended_rounds > earlier_rounds && is_done(it));
        tokio::time::timeout(MAX_CATCH_UP, waiting).await.is_ok()
    }

    /// Deletes what is due, and starts a transfer for each Ingestor that needs one. Returns the bytes that wait.
    async fn round<'a>(
        &'a self,
        transfers: &mut Transfers<'a>,
        activity: &mut Activity,
        deferral: Duration,
    ) -> u64 {
        // Taken first, so that the events of all these attempts are among those of this round.
        let attempts = self.attempts.take(|uid| !transfers.ingestors.contains(uid));
        let mut attempts: HashMap<_, _> = attempts.into_iter().collect();
        let mut bytes: u64 = attempts.values().map(|lines| lines.len() as u64).sum();
        let now = self.gateway.clock.now();
        activity.waiting.extend(attempts.keys().cloned());
        let Visits { only, mut tallies } = self.choose_visits(activity, now).await;
        for uid in attempts.keys() {
            tallies.entry(uid.clone()).or_default();
        }
        let owners = tallies
            .iter()
            .filter_map(|(uid, tally)| self.owner(uid, *tally));
        let owners: Vec<_> = owners.collect();
        let namespace_of = |owner: &Owner| (owner.uid.clone(), owner.namespace.clone());
        let mut kept: HashMap<_, _> = owners.iter().map(namespace_of).collect();
        let is_leaving =
            |(uid, tally): &(&IngestorUid, &Tally)| tally.backlog > 0 && !kept.contains_key(uid);
        let leaving = tallies
            .iter()
            .filter(is_leaving)
            .map(|(uid, tally)| self.former_owner(uid, *tally))
            .collect();
        let reviewing = self.with_store(move |store| {
            store.await_last_events(leaving, now);
            if let Some(visited) = only {
                return store.review_only(visited, owners, now);
            }
            store.review(owners, now);
            store.removed()
        });
        // A removed history gets its last events too, or they would look like damage once `keepFor` is back.
        let removed = reviewing.await.into_iter().flatten();
        kept.extend(removed.map(|uid| (uid, String::new())));
        for (uid, tally) in tallies {
            bytes += tally.backlog_bytes;
            if tally.backlog > 0 {
                activity.waiting.insert(uid.clone());
            }
            let attempts = attempts.remove(&uid);
            if (tally.backlog > 0 || attempts.is_some()) && transfers.ingestors.insert(uid.clone())
            {
                let transfer = Transfer {
                    history: self,
                    kept_in: kept.remove(&uid),
                    uid,
                    tally,
                    attempts,
                    deferral,
                };
                if planted!(HistoryCommitsOneByOne) {
                    transfers.ingestors.remove(&transfer.run().await);
                } else {
                    transfers.running.push(transfer.run().boxed());
                }
            }
        }
        bytes
    }

    /// Publishes the changed states of histories, and makes room for those of other journals.
    async fn report(&self, member: &Member) {
        let (clock, metrics) = (&self.gateway.clock, &self.metrics);
        let now = clock.now();
        let report = self.with_store(move |store| (store.take_changed_states(now), store.bytes()));
        if let Some((changed, bytes)) = report.await {
            metrics.bytes.set(i64::try_from(bytes).unwrap_or(i64::MAX));
            self.gateway.ingestors.update_history_states(changed);
        }
        metrics
            .attempts_lost
            .inc_by(self.attempts.take_lost_count());
        let allowance = member.allowance(self.bytes(), self.options.max_bytes, clock.instant());
        self.with_store(move |store| store.set_allowance(allowance))
            .await;
    }

    /// Returns what the journal still knows of an Ingestor that is deleted, or has lost its `keepFor`.
    fn former_owner(&self, uid: &IngestorUid, tally: Tally) -> Owner {
        let spec = self.gateway.queues.spec(&uid.forward_queue(HISTORY_QUEUE));
        let identity = spec.and_then(|it| Identity::in_spec(&it));
        Owner {
            uid: uid.clone(),
            identity: identity.clone(),
            namespace: identity.map(|it| it.namespace).unwrap_or_default(),
            keep_for: None,
            tally,
            bypassed_at: None,
            publishers_namespace: None,
        }
    }

    /// Returns an Ingestor whose events are kept, if it is one: it may be deleted, or have no `keepFor`.
    fn owner(&self, uid: &IngestorUid, tally: Tally) -> Option<Owner> {
        let state = self.gateway.ingestors.facts(uid);
        let keep_for = state.as_ref().and_then(|state| state.keep_for);
        // The gateway knows no Ingestor just after its start, and none that a later release has written.
        let is_unread = state.is_none() && self.gateway.journal.spec_in_force(uid).is_some();
        if self.options.max_bytes == 0 || (keep_for.is_none() && !is_unread) {
            return None;
        }
        let (journal, queue) = (&self.gateway.journal, uid.forward_queue(HISTORY_QUEUE));
        let identity = self.owner_of(&queue);
        // In this order, so that an event that comes in between doesn't look as if it had bypassed the queue.
        let last_accepted = journal.tally(uid).last_accepted_at;
        let last_queued = journal.tally(&queue).last_accepted_at;
        let bypassed_at = last_accepted.filter(|_| last_accepted > last_queued);
        Some(Owner {
            uid: uid.clone(),
            identity: identity.clone(),
            namespace: identity.map(|it| it.namespace).unwrap_or_default(),
            keep_for,
            tally,
            publishers_namespace: self.gateway.ingestors.publishers_namespace(uid),
            bypassed_at: bypassed_at.max(self.attempts.gap_end(uid)),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_come_as_often_as_the_rate_needs() {
        let pause = |bytes, millis| pause_after(bytes, Duration::from_millis(millis)).as_millis();
        assert_eq!([pause(0, 0), pause(300 << 10, 1_000)], [1_000; 2]);
        assert_eq!([pause(4 << 20, 1_000), pause(2 << 20, 500)], [500; 2]);
        assert_eq!([pause(64 << 20, 1_000), pause(u64::MAX, 100)], [100; 2]);
    }
}
