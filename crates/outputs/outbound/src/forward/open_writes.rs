//! Knows the events that are being written to one journal, so that later ordered ones wait for them (ADR 0043).
//!
//! If a write hangs, another journal acknowledges its event, and the sender goes on. The write may still succeed.

use std::{collections::BTreeMap, sync::Arc};

use parking_lot::Mutex;

use base::{Event, IngestorUid, Millis, QueueId};
use decide::forward::{KEY_HEADER, header};
use delivery::lanes::lane_of;

/// Each entry belongs to a request, so the gateway's limits for requests bound their number.
#[derive(Debug, Default)]
pub struct OpenWrites(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// By the event's time of acceptance, and a number that tells equal times apart.
    writes: BTreeMap<(Millis, u64), Write>,
    last_number: u64,
}

#[derive(Debug)]
struct Write {
    ingestor: IngestorUid,
    /// The queue and the lane of each copy that has a key. `None`: they aren't known.
    lanes: Option<Vec<(QueueId, u16)>>,
}

/// Must be kept until the journal's queues show the event, or its write has failed.
#[derive(Debug)]
pub struct OpenWrite {
    all: Arc<OpenWrites>,
    key: (Millis, u64),
}

impl OpenWrites {
    #[must_use]
    pub fn begin(self: &Arc<Self>, ingestor: &IngestorUid, accepted_at: Millis) -> OpenWrite {
        let mut state = self.0.lock();
        state.last_number += 1;
        let key = (accepted_at, state.last_number);
        let write = Write {
            ingestor: ingestor.clone(),
            lanes: None,
        };
        state.writes.insert(key, write);
        OpenWrite {
            all: Arc::clone(self),
            key,
        }
    }

    /// Returns whether an event that this Ingestor accepted before `time` is still being written.
    #[must_use]
    pub fn has_any_before(&self, ingestor: &IngestorUid, time: Millis) -> bool {
        let state = self.0.lock();
        let mut earlier = state.writes.range(..(time, 0));
        earlier.any(|(_, it)| it.ingestor == *ingestor)
    }

    /// Returns the time of the earliest event that is being written for one of the chosen Ingestors.
    pub(super) fn earliest(&self, is_chosen: impl Fn(&IngestorUid) -> bool) -> Option<Millis> {
        let state = self.0.lock();
        let ((accepted_at, _), _) = state
            .writes
            .iter()
            .find(|(_, it)| is_chosen(&it.ingestor))?;
        Some(*accepted_at)
    }

    /// Returns the lanes of these `queues` that the writes would join. A write of one of the `feeding` Ingestors may
    /// join any lane if its copies are unknown, or are a publisher's. The second result is the time of the earliest.
    pub(super) fn lanes_in(
        &self,
        queues: &[QueueId],
        feeding: &[IngestorUid],
    ) -> (Vec<u16>, Option<Millis>) {
        let owners = queues.iter().filter_map(QueueId::split_forward_queue);
        let owners: Vec<_> = owners.map(|(uid, _)| uid).collect();
        let (mut lanes, mut earliest) = (Vec::new(), None);
        let state = self.0.lock();
        for ((accepted_at, _), write) in &state.writes {
            if let Some(copies) = &write.lanes
                && owners.contains(&write.ingestor)
            {
                let joining = copies.iter().filter(|(queue, _)| queues.contains(queue));
                lanes.extend(joining.map(|(_, lane)| *lane));
            } else if feeding.contains(&write.ingestor) {
                earliest = earliest.or(Some(*accepted_at));
            }
        }
        drop(state);
        (lanes, earliest)
    }
}

impl OpenWrite {
    /// Lets a write that hangs in an outage of the store hold up only the lanes of these copies.
    pub fn note_copies(&self, copies: &[Event]) {
        let with_key = copies.iter().filter(|it| header(it, KEY_HEADER).is_some());
        let lanes = with_key
            .map(|it| (it.ingestor.clone(), lane_of(it)))
            .collect();
        if let Some(write) = self.all.0.lock().writes.get_mut(&self.key) {
            write.lanes = Some(lanes);
        }
    }
}

impl Drop for OpenWrite {
    fn drop(&mut self) {
        self.all.0.lock().writes.remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_holds_up_only_its_ingestor_and_only_until_it_ends() {
        let [orders, other] = ["orders", "other"].map(|it| IngestorUid(it.into()));
        let writes = Arc::<OpenWrites>::default();
        let _of_other = writes.begin(&other, Millis(1));
        let [late, early, as_early] = [9, 5, 5].map(|at| writes.begin(&orders, Millis(at)));
        assert!(writes.has_any_before(&orders, Millis(6)));
        assert!(!writes.has_any_before(&orders, Millis(5)));
        for (ended, earliest) in [(early, Some(5)), (as_early, Some(9)), (late, None)] {
            drop(ended);
            assert_eq!(writes.earliest(|it| *it == orders), earliest.map(Millis));
        }
    }
}
