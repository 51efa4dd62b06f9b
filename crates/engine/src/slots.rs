//! Keeps track of the Ingestors' queues that run: at most one for each Ingestor and journal.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use base::{IngestorUid, LogId};

use super::log::{ClaimedBucket, QueuePermit};

#[derive(Debug, Default)]
pub(super) struct RunningQueues {
    running: Mutex<Running>,
}

type Running = HashMap<IngestorUid, Vec<Slot>>;

#[derive(Debug)]
struct Slot {
    claimed: Arc<ClaimedBucket>,
    has_new_events: bool,
    wake_up: Arc<Notify>,
    /// Set if this core has lost the bucket and got it back while the queue is still ending.
    next_permit: Option<QueuePermit>,
}

impl RunningQueues {
    /// Tells the Ingestor's queue (its task for one journal) that there are new events. Returns false if none runs for
    /// this very `claimed_bucket`; a task from an earlier ownership of the bucket doesn't count.
    pub(super) fn wake(&self, uid: &IngestorUid, claimed: &Arc<ClaimedBucket>) -> bool {
        let mut running = self.running.lock();
        let slot = find_slot(&mut running, uid, claimed.log.id);
        let Some(slot) = slot.filter(|slot| Arc::ptr_eq(&slot.claimed, claimed)) else {
            return false;
        };
        slot.has_new_events = true;
        slot.wake_up.notify_one();
        true
    }

    /// Registers a queue (the task for one Ingestor and journal). `permit` delays its bucket's release. Returns the
    /// permit and a wake-up signal if the caller must spawn the task; `None` if an ending task takes the permit.
    pub(super) fn register(
        &self,
        uid: &IngestorUid,
        permit: QueuePermit,
    ) -> Option<(QueuePermit, Arc<Notify>)> {
        let mut running = self.running.lock();
        if let Some(slot) = find_slot(&mut running, uid, permit.claimed().log.id) {
            let replaced = slot.next_permit.replace(permit);
            // Dropping a permit may end the release of a bucket, which takes other locks.
            drop(running);
            drop(replaced);
            return None;
        }
        let wake_up = Arc::new(Notify::new());
        running.entry(uid.clone()).or_default().push(Slot {
            claimed: Arc::clone(permit.claimed()),
            has_new_events: false,
            wake_up: Arc::clone(&wake_up),
            next_permit: None,
        });
        Some((permit, wake_up))
    }

    /// Records that the Ingestor's task begins to read the journal, where it finds all events announced so far.
    pub(super) fn mark_fetching(&self, uid: &IngestorUid, log: LogId) {
        if let Some(slot) = find_slot(&mut self.running.lock(), uid, log) {
            slot.has_new_events = false;
        }
    }

    /// Returns whether the journal has announced new events since the Ingestor's task last began to read it.
    pub(super) fn has_new_events(&self, uid: &IngestorUid, log: LogId) -> bool {
        find_slot(&mut self.running.lock(), uid, log).is_some_and(|slot| slot.has_new_events)
    }

    /// Unregisters an ended queue (task). If this core has lost and regained the bucket meanwhile, returns the permit
    /// with which the task runs again instead. Leaves a newer task alone, which has another `wake_up`.
    pub(super) fn finish_or_restart(
        &self,
        uid: &IngestorUid,
        log: LogId,
        wake_up: &Arc<Notify>,
    ) -> Option<QueuePermit> {
        let mut running = self.running.lock();
        let slot = find_slot(&mut running, uid, log)?;
        if !Arc::ptr_eq(&slot.wake_up, wake_up) {
            return None;
        }
        if let Some(next) = slot.next_permit.take() {
            slot.claimed = Arc::clone(next.claimed());
            slot.has_new_events = false;
            return Some(next);
        }
        remove_slot(&mut running, uid, log);
        None
    }

    /// Returns whether an idle queue (task) may end, and if so unregisters it. It must go on if new events were
    /// announced. If this core has regained the bucket (`restart_permit`), it ends but stays registered.
    pub(super) fn leave_if_idle(&self, uid: &IngestorUid, log: LogId) -> bool {
        let mut running = self.running.lock();
        match find_slot(&mut running, uid, log) {
            Some(slot) if slot.next_permit.is_some() => true,
            Some(slot) if slot.has_new_events => false,
            Some(_) | None => {
                remove_slot(&mut running, uid, log);
                true
            }
        }
    }

    pub(super) fn len(&self) -> usize {
        self.running.lock().values().map(Vec::len).sum()
    }

    /// Returns the Ingestors whose events are being processed, from any journal.
    pub(super) fn uids(&self) -> BTreeSet<IngestorUid> {
        self.running.lock().keys().cloned().collect()
    }

    /// Returns whether events of the Ingestor are being processed, from any journal.
    pub(super) fn is_running(&self, uid: &IngestorUid) -> bool {
        self.running.lock().contains_key(uid)
    }

    /// Returns whether events of the Ingestor are being processed from another journal than `log`.
    pub(super) fn is_running_elsewhere(&self, uid: &IngestorUid, log: LogId) -> bool {
        let running = self.running.lock();
        let mut slots = running.get(uid).into_iter().flatten();
        slots.any(|slot| slot.claimed.log.id != log)
    }

    /// Wakes the Ingestor's tasks for all other journals, after a write of the Ingestor has succeeded again.
    pub(super) fn wake_others(&self, uid: &IngestorUid, log: LogId) {
        let running = self.running.lock();
        let slots = running.get(uid).into_iter().flatten();
        for slot in slots.filter(|slot| slot.claimed.log.id != log) {
            slot.wake_up.notify_one();
        }
    }
}

fn find_slot<'a>(running: &'a mut Running, uid: &IngestorUid, log: LogId) -> Option<&'a mut Slot> {
    let mut slots = running.get_mut(uid)?.iter_mut();
    slots.find(|slot| slot.claimed.log.id == log)
}

/// Unregisters the Ingestor's queue (task) for one journal, and the Ingestor with its last queue.
fn remove_slot(running: &mut Running, uid: &IngestorUid, log: LogId) {
    if let Some(slots) = running.get_mut(uid) {
        slots.retain(|slot| slot.claimed.log.id != log);
        if slots.is_empty() {
            running.remove(uid);
        }
    }
}
