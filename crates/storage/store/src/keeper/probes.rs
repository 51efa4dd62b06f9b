//! Connects the ring's probes to the leases of held journals, and to the permits for the others.

use std::time::Instant;

use base::permits::{Permit, PermitRules, ProcessId, Receipt};

use super::{Journal, Keeper, Shared};
use crate::{
    head::{Head, HolderState, Watch},
    read_ahead::READ_AHEAD_BY,
};

impl PermitRules for Keeper {
    fn issue(&self, watcher: ProcessId) -> Vec<Permit> {
        let leases = self.0.leases.lock();
        leases
            .values()
            .filter_map(|it| it.issue_permit(watcher))
            .collect()
    }

    fn note_receipt(&self, watcher: ProcessId, sent_at: Instant, receipt: &Receipt) {
        for lease in self.0.leases.lock().values() {
            lease.note_receipt(watcher, sent_at, receipt);
        }
    }

    fn accept(&self, holder: ProcessId, permits: &[Permit]) -> Receipt {
        let context = &self.0.context;
        // Both are read under the lock, so that neither goes back.
        let mut received = self.0.permits.lock();
        received.accept(
            holder,
            permits,
            context.leaving.is_cancelled(),
            context.now(),
        )
    }

    fn note_restart(&self, ended: ProcessId) {
        self.0.permits.lock().note_restart(ended);
    }
}

impl Shared {
    pub(super) fn holder_state(&self, head: &Head, watch: &Watch) -> HolderState {
        let now = self.context.now();
        let ended = self.ended_incarnations.get();
        let usable_at = self.permits.lock().usable_at(head, watch, now);
        if ended.is_some_and(|it| it.contains(&head.incarnation)) {
            HolderState::Ended
        } else if usable_at.is_some_and(|at| now >= at) {
            HolderState::SilentInRing
        } else if usable_at.is_some_and(|at| now + READ_AHEAD_BY >= at) {
            HolderState::LateInRing
        } else {
            HolderState::Unknown
        }
    }

    pub(super) fn next_usable_permit(&self, after: Instant) -> Option<Instant> {
        let view = self.view.lock();
        let permits = self.permits.lock();
        let usable_at = |journal: &Journal| {
            let seen = journal.sighting.as_ref()?;
            permits.usable_at(seen.head.as_ref().ok()?, &seen.watch, self.context.now())
        };
        let times = view.journals.values().filter_map(usable_at);
        times.filter(|at| *at > after).min()
    }
}
