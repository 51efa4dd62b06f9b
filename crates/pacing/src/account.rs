//! Keeps the state of each Ingestor over all journals, also while it has no events: its pace, its failed writes,
//! and the recent failures for its status.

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

/// The account of each Ingestor. One takes about 300 bytes, and is removed together with its Ingestor.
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
    /// How often writes have worked again after all had failed. The Ingestor has a queue for each journal, and each
    /// that sees this number rise tries its own writes again.
    pub freed: u64,
    /// Journals from which no more events of the Ingestor are read for now, because too many already wait after
    /// failed writes. Until that changes, the Ingestor's other Observations have to wait, too.
    pub crowded: BTreeSet<LogId>,
    /// Last failure of an expression in the Ingestor's spec.
    pub expression: Option<RecentFailure>,
    /// Last dead letter of the Ingestor.
    pub letter: Option<RecentFailure>,
    /// For each journal, when the oldest event that is being processed was accepted.
    pub fronts: BTreeMap<LogId, Millis>,
}

/// Failure with an event of an Ingestor, as its status reports it.
#[derive(Clone, Debug)]
pub struct RecentFailure {
    /// When an event of the Ingestor couldn't be processed, and why.
    pub at_and_why: (Millis, String),
    /// Digest of the Ingestor's settings under which the failed event was accepted, if known. Once the Ingestor has
    /// other settings, the problem counts as solved.
    pub spec: Option<SpecDigest>,
}

/// Summary of several Ingestors' writes, for metrics.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct WriteSummary {
    /// Number of Ingestors of which at least one write waits after a failure.
    pub held: usize,
    /// Ingestors whose events wait for something other than this core: they are paused, at their pace, or held.
    pub idle: Vec<IngestorUid>,
    /// When the oldest event was accepted that only waits until this core gets to it. Events of Ingestors in
    /// `idle`, or with a failed write, don't count, since they may wait for something else.
    pub front: Option<Millis>,
}

impl Accounts {
    pub fn get_or_create(&self, uid: &IngestorUid) -> Arc<Account> {
        Arc::clone(self.by_uid.lock().entry(uid.clone()).or_default())
    }

    pub fn find(&self, uid: &IngestorUid) -> Option<Arc<Account>> {
        self.by_uid.lock().get(uid).cloned()
    }

    /// Removes the account of an Ingestor that is gone and has no work.
    pub fn close(&self, uid: &IngestorUid) {
        self.by_uid.lock().remove(uid);
    }

    /// Summarises these Ingestors for metrics: how many have writes `held` after failures, which can't write now
    /// (`idle`), and when the oldest event of those without any hold or wait was accepted (`front`).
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

    /// Locks the ledger. The guard must not be held across an await.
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
