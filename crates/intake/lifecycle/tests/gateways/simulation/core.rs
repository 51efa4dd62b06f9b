//! Passes the marks of ordered queues between all journals with the real `Arbiter`, as the core that owns their
//! Destination does. It waits for a silent journal without limit, unless its gateway returns with another local one.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::{
    cluster::{BANK, Cluster, MOODY, ORDERS, SERVICE},
    pod::Pod,
};
use base::{
    Epoch, IngestorUid, LogId, QueueId,
    mistakes::{AnyMistake, is_planted},
};
use delivery::lanes::Arbiter;
use journal::port::Log as _;
use reports::pace::{Ask, Holders, Subject};
use zen_fabric_lifecycle::ServedJournal;

pub(super) const PASS_EVERY: Duration = Duration::from_millis(100);

/// Time that the core takes to find a new journal.
const DISCOVERY: Duration = Duration::from_secs(3);

/// A mistake in this stand-in: it goes on waiting for a local journal that another has replaced.
#[derive(Debug, PartialEq)]
pub(super) struct ReplacedVolumeIsAwaited;

impl AnyMistake for ReplacedVolumeIsAwaited {}

/// Another: it takes a journal's lapsed marks from any gateway.
#[derive(Debug, PartialEq)]
pub(super) struct AnyHolderIsTrusted;

impl AnyMistake for AnyHolderIsTrusted {}

#[derive(Default)]
pub(super) struct Core {
    /// The name of each local journal's gateway.
    local_journals: Mutex<BTreeMap<LogId, String>>,
    /// The local journals that were idle when their gateways last answered.
    idle: Mutex<BTreeSet<LogId>>,
    /// A journal that it doesn't call for now, and whose last marks it goes on with.
    pub(super) neglected: Mutex<Option<LogId>>,
    /// A gateway whose address it doesn't get for now.
    pub(super) hidden: Mutex<Option<String>>,
    holders: Mutex<Holders>,
    /// The journals that it waits for, each from this time on.
    found_at: Mutex<BTreeMap<LogId, Instant>>,
    arbiters: Mutex<BTreeMap<QueueId, Arbiter>>,
}

impl Core {
    pub(super) fn knows(&self, log: LogId) -> bool {
        self.found_at
            .lock()
            .get(&log)
            .is_some_and(|at| *at <= Instant::now())
    }

    /// Stops waiting for a local journal whose volume is gone.
    pub(super) fn forget(&self, log: LogId) {
        self.found_at.lock().remove(&log);
    }

    /// Stops waiting for the local journal of a gateway that has left DNS, if it was idle.
    pub(super) fn detach(&self, log: LogId) {
        if self.idle.lock().contains(&log) {
            self.forget(log);
        }
    }

    /// Notes the local journal of a gateway that answers.
    pub(super) fn hear_of(&self, gateway: &str, log: LogId, is_idle: bool) {
        if is_idle {
            self.idle.lock().insert(log);
        } else {
            self.idle.lock().remove(&log);
        }
        let mut local_journals = self.local_journals.lock();
        local_journals.insert(log, gateway.to_owned());
        if self.knows(log) && !is_planted(ReplacedVolumeIsAwaited) {
            let replaced = local_journals.extract_if(.., |it, name| *it != log && name == gateway);
            replaced.for_each(|(it, _)| self.forget(it));
        }
    }

    /// Takes the lists of the gateways that answer.
    pub(super) fn note_holders(&self, pods: &[Arc<Pod>]) {
        let mut holders = self.holders.lock();
        for pod in pods {
            for (journal, epoch) in pod.leased_journals() {
                holders.note_served(&journal.name, journal.wal.log(), epoch, pod.local.wal.log());
            }
        }
        for pod in pods {
            holders.note_running(Some(&pod.name), Some(pod.local.wal.log()));
        }
    }

    /// Calls each of the journals that answer once.
    pub(super) fn pass(&self, cluster: &Cluster, mut journals: Vec<Arc<ServedJournal>>) {
        let now = Instant::now();
        let served: BTreeSet<_> = journals.iter().map(|it| it.wal.log()).collect();
        let trusted = self.holders.lock().trusted();
        let mut found_at = self.found_at.lock();
        journals.retain(|it| *found_at.entry(it.wal.log()).or_insert(now + DISCOVERY) <= now);
        journals.retain(|it| Some(it.wal.log()) != *self.neglected.lock());
        let awaited: Vec<_> = found_at
            .iter()
            .filter(|(_, at)| **at <= now)
            .map(|(log, _)| *log)
            .collect();

        let destination = cluster.uid("destinations", BANK, SERVICE).unwrap();
        // Gateways report the ordered queues of deleted Ingestors under the Destination's UID.
        let reports = journals
            .iter()
            .filter_map(|it| it.handle.facts().facts(&destination));
        let orphans = reports
            .flat_map(|it| it.destinations)
            .map(|it| IngestorUid(it.name.into()));
        let current = [ORDERS, MOODY]
            .into_iter()
            .filter_map(|it| cluster.uid("ingestors", BANK, it))
            .map(|it| it.forward_queue(SERVICE));
        let queues: BTreeSet<_> = orphans.chain(current).collect();
        let mut arbiters = self.arbiters.lock();
        arbiters.retain(|queue, _| queues.contains(queue));
        for queue in queues {
            let arbiter = arbiters.entry(queue.clone()).or_default();
            for journal in &journals {
                let log = journal.wal.log();
                let ask = Ask {
                    destination: destination.clone(),
                    epoch: Epoch(1),
                    subject: Subject::Order(queue.clone(), arbiter.bounds(log, &awaited)),
                };
                let answer = journal.handle.paced().pace(vec![ask]);
                for (_, marks) in answer.marks {
                    arbiter.record(log, marks);
                }
                for lapsed in answer.lapsed {
                    let is_trusted =
                        trusted.get(&lapsed.log) == Some(&log) || is_planted(AnyHolderIsTrusted);
                    if is_trusted && !served.contains(&lapsed.log) {
                        for (_, marks) in lapsed.marks {
                            arbiter.record(lapsed.log, marks);
                        }
                    }
                }
            }
        }
    }
}
