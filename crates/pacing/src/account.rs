//! Keeps each Ingestor's rate limit, backoffs and recent failures, over all journals and while it has no events.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Instant,
};

use base::{IngestorUid, LogId, Millis, SpecDigest};
use parking_lot::{Mutex, MutexGuard};

use crate::{
    hold::Holds,
    pace::{Pace, Permission},
};

/// The write state of each Ingestor. One takes about 300 bytes, and is removed together with its Ingestor.
#[derive(Debug, Default)]
pub struct Accounts {
    by_uid: Mutex<HashMap<IngestorUid, Arc<Account>>>,
}

#[derive(Debug, Default)]
pub struct Account {
    ledger: Mutex<Ledger>,
    writes_in_flight: AtomicUsize,
}

/// Counts a write of the Ingestor as under way, as long as this value exists.
#[derive(Debug)]
pub struct Writing {
    account: Arc<Account>,
}

impl Drop for Writing {
    fn drop(&mut self) {
        let in_flight = &self.account.writes_in_flight;
        in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A core's memory of one Ingestor: its rate of writes, failed writes and last errors.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Enforces `maxPerMinute` of the Ingestor's spec.
    pub pace: Pace,
    /// Observations of the Ingestor that have to wait after failed writes: some of them, or all.
    pub holds: Holds,
    /// How often a backoff of all writes has ended. Each queue that sees this rise tries its own writes again.
    pub freed: u64,
    /// Journals whose reading has stopped for all Observations, since too many events wait behind failed writes.
    pub crowded: BTreeSet<LogId>,
    pub expression: Option<RecentFailure>,
    pub letter: Option<RecentFailure>,
    /// For each journal, when the oldest event that is being processed was accepted.
    pub fronts: BTreeMap<LogId, Millis>,
}

/// Failure with an event of an Ingestor, as its status reports it.
#[derive(Clone, Debug)]
pub struct RecentFailure {
    /// When an event of the Ingestor couldn't be processed, and why.
    pub at_and_why: (Millis, String),
    /// Digest of the spec under which the event was accepted, if known. With another spec, the failure is solved.
    pub spec: Option<SpecDigest>,
}

/// Summary of several Ingestors' writes, for metrics.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct WriteSummary {
    /// Number of Ingestors of which at least one write waits after a failure.
    pub held: usize,
    /// Ingestors whose events wait for something other than this core: they are paused, at their pace, or held.
    pub idle: Vec<IngestorUid>,
    /// When the oldest event was accepted, among Ingestors that aren't `blocked` and have no failed write.
    pub front: Option<Millis>,
}

impl Accounts {
    pub fn get_or_create(&self, uid: &IngestorUid) -> Arc<Account> {
        Arc::clone(self.by_uid.lock().entry(uid.clone()).or_default())
    }

    pub fn find(&self, uid: &IngestorUid) -> Option<Arc<Account>> {
        self.by_uid.lock().get(uid).cloned()
    }

    /// Removes the state of an Ingestor that is gone and has no work.
    pub fn close(&self, uid: &IngestorUid) {
        self.by_uid.lock().remove(uid);
    }

    /// Summarises these Ingestors for metrics. Counts those with any backoff (`held`). Lists those that can't write now
    /// (`blocked`). Finds the oldest event of those that have no backoff and can write (`oldest_due_at`).
    pub fn summary<'a>(
        &self,
        ingestors: impl IntoIterator<Item = &'a IngestorUid>,
        now: Instant,
    ) -> WriteSummary {
        let mut summary = WriteSummary::default();
        for uid in ingestors {
            let Some(account) = self.find(uid) else {
                continue;
            };
            let ledger = account.lock();
            let is_free = ledger.holds.is_empty();
            summary.held += usize::from(!is_free);
            if ledger.holds.holds_all() || ledger.pace.check(now) != Permission::Now {
                summary.idle.push(uid.clone());
            } else if is_free {
                let fronts = ledger.fronts.values().copied();
                summary.front = summary.front.into_iter().chain(fronts).min();
            }
        }
        summary
    }
}

impl Account {
    /// Counts one write of the Ingestor as in flight, until the returned guard is dropped.
    #[must_use]
    pub fn begin_write(self: &Arc<Self>) -> Writing {
        self.writes_in_flight.fetch_add(1, Ordering::Relaxed);
        Writing {
            account: Arc::clone(self),
        }
    }

    pub fn writes_in_flight(&self) -> usize {
        self.writes_in_flight.load(Ordering::Relaxed)
    }

    /// Locks the state. The guard must not be held across an await.
    pub fn lock(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::hold::{Failed, HoldReason};
    use base::time::Clock as _;

    #[test]
    fn only_unblocked_ingestors_count_as_late() {
        let now = base::time::SystemClock.instant();
        let accounts = Accounts::default();
        let uids = ["busy", "paused", "slow", "held", "poisoned"];
        let uids = uids.map(|name| IngestorUid(name.into()));
        for (age, uid) in (1..).zip(&uids) {
            let account = accounts.get_or_create(uid);
            let mut ledger = account.lock();
            // Later ones have older events.
            ledger.fronts.insert(LogId(1), Millis(100 - age));
            ledger.fronts.insert(LogId(2), Millis(100));
            let failed = Failed {
                reason: HoldReason::Quota,
                message: "",
                retry_after: None,
            };
            match &*uid.0 {
                "paused" => drop(ledger.pace.set(Some(0))),
                "slow" => {
                    ledger.pace.set(Some(1));
                    ledger.pace.spend(now);
                }
                "held" => drop(ledger.holds.ingestor_failed(now, failed, 0.0).cloned()),
                "poisoned" => drop(ledger.holds.name_failed(now, "a", failed, 0.0).cloned()),
                _ => {}
            }
        }
        let summary = accounts.summary(&uids, now + Duration::from_millis(1));
        assert_eq!(summary.held, 2);
        assert_eq!(summary.idle, uids[1..4], "they would wait for any replica");
        assert_eq!(summary.front, Some(Millis(99)));
    }
}
