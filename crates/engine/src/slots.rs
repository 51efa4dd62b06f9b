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
pub(super) struct Slots {
    running: Mutex<Running>,
}

#[derive(Debug, Default)]
struct Running {
    by_uid: HashMap<IngestorUid, Vec<Slot>>,
    count: usize,
}

#[derive(Debug)]
struct Slot {
    log: LogId,
    claimed: Arc<ClaimedBucket>,
    /// True if new events were announced since the Ingestor's queue last began to fetch.
    has_new_events: bool,
    wake_up: Arc<Notify>,
    /// Permission to go on with the Ingestor's events. Set if this core has lost the bucket and got it back while
    /// the task that processes the events is still ending.
    next_permit: Option<QueuePermit>,
}

impl Slots {
    /// Tells the task that processes the Ingestor's events from one journal that there are new ones. Returns false
    /// if there is no such task for `claimed`, this core's present claim to the bucket in that journal.
    pub(super) fn wake(&self, uid: &IngestorUid, claimed: &Arc<ClaimedBucket>) -> bool {
        let mut running = self.running.lock();
        let Some(slot) = running.find(uid, claimed.log.id) else {
            return false;
        };
        if !Arc::ptr_eq(&slot.claimed, claimed) {
            return false;
        }
        slot.has_new_events = true;
        slot.wake_up.notify_one();
        true
    }

    /// Registers a task to process the Ingestor's events from one journal. Returns `permit`, its permission, if the
    /// caller must start the task. `None`: an earlier task is still ending, which then gets `permit` and goes on.
    pub(super) fn register(
        &self,
        uid: &IngestorUid,
        permit: QueuePermit,
    ) -> Option<(QueuePermit, Arc<Notify>)> {
        let mut running = self.running.lock();
        if let Some(slot) = running.find(uid, permit.claimed().log.id) {
            let replaced = slot.next_permit.replace(permit);
            // Dropping a turn may end the release of a bucket, which takes other locks.
            drop(running);
            drop(replaced);
            return None;
        }
        let wake_up = Arc::new(Notify::new());
        running.count += 1;
        running.by_uid.entry(uid.clone()).or_default().push(Slot {
            log: permit.claimed().log.id,
            claimed: Arc::clone(permit.claimed()),
            has_new_events: false,
            wake_up: Arc::clone(&wake_up),
            next_permit: None,
        });
        Some((permit, wake_up))
    }

    /// Records that the Ingestor's task begins to read the journal, where it finds all events announced so far.
    pub(super) fn mark_fetching(&self, uid: &IngestorUid, log: LogId) {
        if let Some(slot) = self.running.lock().find(uid, log) {
            slot.has_new_events = false;
        }
    }

    /// Returns whether the journal has announced new events since the Ingestor's task last began to read it.
    pub(super) fn has_new_events(&self, uid: &IngestorUid, log: LogId) -> bool {
        self.running
            .lock()
            .find(uid, log)
            .is_some_and(|slot| slot.has_new_events)
    }

    /// Records that the task with this `wake_up`, which processed an Ingestor's events, has ended. Returns
    /// permission to process more of them if this core has lost the Ingestor's bucket and got it back meanwhile.
    pub(super) fn finish_or_restart(
        &self,
        uid: &IngestorUid,
        log: LogId,
        wake_up: &Arc<Notify>,
    ) -> Option<QueuePermit> {
        let mut running = self.running.lock();
        let slot = running.find(uid, log)?;
        if !Arc::ptr_eq(&slot.wake_up, wake_up) {
            return None;
        }
        if let Some(next) = slot.next_permit.take() {
            slot.claimed = Arc::clone(next.claimed());
            slot.has_new_events = false;
            return Some(next);
        }
        running.remove(uid, log);
        None
    }

    /// Removes an Ingestor's queue that has nothing left. Returns false if new events were announced meanwhile, so
    /// that the queue has to continue.
    pub(super) fn leave_if_idle(&self, uid: &IngestorUid, log: LogId) -> bool {
        let mut running = self.running.lock();
        match running.find(uid, log) {
            Some(slot) if slot.next_permit.is_some() => true,
            Some(slot) if slot.has_new_events => false,
            Some(_) | None => {
                running.remove(uid, log);
                true
            }
        }
    }

    /// Returns how many tasks process events now. There is one for each Ingestor and journal with events.
    pub(super) fn len(&self) -> usize {
        self.running.lock().count
    }

    /// Returns the Ingestors whose events are being processed, from any journal.
    pub(super) fn uids(&self) -> BTreeSet<IngestorUid> {
        self.running.lock().by_uid.keys().cloned().collect()
    }

    /// Returns whether events of the Ingestor are being processed, from any journal.
    pub(super) fn is_running(&self, uid: &IngestorUid) -> bool {
        self.running.lock().by_uid.contains_key(uid)
    }

    /// Returns whether events of the Ingestor are being processed from another journal than `log`.
    pub(super) fn is_running_elsewhere(&self, uid: &IngestorUid, log: LogId) -> bool {
        let running = self.running.lock();
        let mut slots = running.by_uid.get(uid).into_iter().flatten();
        slots.any(|slot| slot.log != log)
    }

    /// Wakes this core's tasks for the Ingestor's events in all journals but `log`, since its writes work again.
    pub(super) fn wake_others(&self, uid: &IngestorUid, log: LogId) {
        let running = self.running.lock();
        let slots = running.by_uid.get(uid).into_iter().flatten();
        for slot in slots.filter(|slot| slot.log != log) {
            slot.wake_up.notify_one();
        }
    }
}

impl Running {
    fn find(&mut self, uid: &IngestorUid, log: LogId) -> Option<&mut Slot> {
        let mut slots = self.by_uid.get_mut(uid)?.iter_mut();
        slots.find(|slot| slot.log == log)
    }

    fn remove(&mut self, uid: &IngestorUid, log: LogId) {
        let Some(slots) = self.by_uid.get_mut(uid) else {
            return;
        };
        let before = slots.len();
        slots.retain(|slot| slot.log != log);
        self.count = self.count.saturating_sub(before - slots.len());
        if slots.is_empty() {
            self.by_uid.remove(uid);
        }
    }
}
