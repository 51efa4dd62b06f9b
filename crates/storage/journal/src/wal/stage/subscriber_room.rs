//! Keeps all subscribers within half of the journal. With a share each, 100 teams could close every endpoint.
//!
//! One quarter is divided equally among their namespaces. Beyond its part, a namespace borrows from the second quarter,
//! but never more than stays free there.

use super::State;
use crate::wal::{engine::Engine, index::to_u64};

impl State {
    fn held_by(&self, subscribers: &[u32]) -> u64 {
        subscribers.iter().map(|id| self.share_bytes(*id)).sum()
    }

    /// Returns the bytes that the subscribers in the namespace of an Ingestor or queue hold.
    pub(in crate::wal) fn held_by_subscribers_beside(&self, ingestor: u32) -> u64 {
        self.held_by(self.index.subscribers_beside(ingestor))
    }
}

impl Engine {
    fn quarter_and_part(&self, state: &State) -> (u64, u64) {
        let quarter = self.options.max_live_bytes() / 4;
        let namespaces = state.index.subscribers_by_namespace.len().max(1);
        (quarter, quarter / to_u64(namespaces))
    }

    /// Returns a namespace's part, and what the others leave of the second quarter. `held` is what it has now.
    fn part_and_lendable(&self, state: &State, held: u64) -> (u64, u64) {
        let (quarter, part) = self.quarter_and_part(state);
        let all = state.index.subscribers_by_namespace.values();
        let borrowed: u64 = all.map(|it| state.held_by(it).saturating_sub(part)).sum();
        let by_others = borrowed.saturating_sub(held.saturating_sub(part));
        (part, quarter.saturating_sub(by_others))
    }

    /// Returns how much a namespace's subscribers may hold together, if they have `held` now.
    pub(in crate::wal) fn subscribers_room(&self, state: &State, held: u64) -> u64 {
        let (part, lendable) = self.part_and_lendable(state, held);
        part + lendable / 2
    }

    pub(super) fn exceeds_subscribers_room(
        &self,
        state: &State,
        ingestor: u32,
        bytes: u64,
        free_bytes: u64,
    ) -> bool {
        if !state.index.is_of_subscriber(ingestor) {
            return false;
        }
        let held = state.held_by_subscribers_beside(ingestor);
        let holds_nothing = state.share_bytes(ingestor) == 0;
        let is_within_part = held + bytes <= self.quarter_and_part(state).1;
        // Parts shrink when namespaces join, and adopted journals have their own. So the last eighth is lent to nobody,
        // and half of it stays for senders.
        let last_eighth = self.options.max_live_bytes() / 8;
        let kept_free = if is_within_part {
            last_eighth / 2
        } else {
            last_eighth
        };
        if free_bytes < kept_free && !holds_nothing {
            return true;
        }
        if is_within_part {
            return false;
        }
        let (part, lendable) = self.part_and_lendable(state, held);
        // Otherwise a large or ordered event could wait for ever.
        let borrowable = if holds_nothing {
            lendable
        } else {
            lendable / 2
        };
        held + bytes > part + borrowable
    }
}
