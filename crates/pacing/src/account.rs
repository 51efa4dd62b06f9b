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

/// State that a core keeps of the writes of each Ingestor's Observations, such as how many are allowed in a minute,
/// and which have failed. It takes about 300 bytes for each Ingestor, and is removed together with the Ingestor.
#[derive(Debug, Default)]
pub struct Accounts {
    by_uid: Mutex<HashMap<IngestorUid, Arc<Account>>>,
}

#[derive(Debug, Default)]
pub struct Account {
    ledger: Mutex<Ledger>,
    writes_in_flight: AtomicUsize,
}

/// Marks a write of one of the Ingestor's Observations as under way, as long as this value exists. Writes are
/// counted together, whichever journal their events come from.
#[derive(Debug)]
pub struct Writing {
    account: Arc<Account>,
}

impl Drop for Writing {
    fn drop(&mut self) {
        self.account
            .writes_in_flight
            .fetch_sub(1, Ordering::Relaxed);
    }
}

/// A core's memory of one Ingestor: its rate of writes, failed writes and last errors. [`Account::lock`] gives
/// access to it.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Enforces `maxPerMinute` of the Ingestor's spec.
    pub pace: Pace,
    /// Observations of the Ingestor that have to wait after failed writes: some of them, or all.
    pub holds: Holds,
    /// How many times the Ingestor's writes have begun to work again after all of them had failed. A core has one
    /// task for each journal with events of the Ingestor, and each task remembers this number. If it has risen, the
    /// writes work for another task, so this one tries its own again, too.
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

/// Summary of several Ingestors' writes: how many Ingestors have failed ones, which ones wait for something other
/// than this core, and how long the events of all others have waited for it.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct WriteSummary {
    /// Number of Ingestors with failed writes that wait for another try. It is enough if the writes of a single
    /// Observation wait.
    pub held: usize,
    /// Ingestors whose events wait for something other than this core: they are paused, at their `maxPerMinute`, or
    /// all their writes have failed.
    pub idle: Vec<IngestorUid>,
    /// When the oldest event was accepted that only waits until this core gets to it. Events of Ingestors in
    /// `idle`, or with a failed write, don't count, since they may wait for something else.
    pub front: Option<Millis>,
}

impl Accounts {
    /// Returns the account of an Ingestor: its rate of writes, failed writes and last errors. Creates it if there
    /// is none.
    #[must_use]
    pub fn get_or_create(&self, uid: &IngestorUid) -> Arc<Account> {
        Arc::clone(self.by_uid.lock().entry(uid.clone()).or_default())
    }

    #[must_use]
    pub fn find(&self, uid: &IngestorUid) -> Option<Arc<Account>> {
        self.by_uid.lock().get(uid).cloned()
    }

    /// Forgets the rate of writes, failed writes and last errors of an Ingestor that is gone and has no work.
    pub fn close(&self, uid: &IngestorUid) {
        self.by_uid.lock().remove(uid);
    }

    /// Returns a summary of these Ingestors' writes: how many Ingestors have failed ones, and which ones wait for
    /// something other than this core, such as their `maxPerMinute`. For all other Ingestors together, it has the
    /// time when their oldest event was accepted.
    #[must_use]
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
            let is_free = ledger.holds.is_free();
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
    /// Counts a write of the Ingestor's Observations as under way until the returned value is dropped.
    #[must_use]
    pub fn begin_write(self: &Arc<Self>) -> Writing {
        self.writes_in_flight.fetch_add(1, Ordering::Relaxed);
        Writing {
            account: Arc::clone(self),
        }
    }

    /// Returns how many writes of the Ingestor's Observations are under way, over all journals.
    #[must_use]
    pub fn writes_in_flight(&self) -> usize {
        self.writes_in_flight.load(Ordering::Relaxed)
    }

    /// Locks what this account has stored about the Ingestor, such as its rate of writes and its failed writes. The
    /// guard must not be held across an await.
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
