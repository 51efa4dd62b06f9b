//! Keeps the Ingestors whose Observations have wrong states because the API server refuses updates, for their statuses.

use std::collections::{BTreeMap, BTreeSet};

use parking_lot::Mutex;

use base::IngestorUid;

/// The result of the last complete sweep, which tries each such update again. It has at most one entry for each Ingestor.
#[derive(Debug, Default)]
pub(crate) struct RefusedStates(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    refusals: BTreeMap<IngestorUid, String>,
    changed: BTreeSet<IngestorUid>,
}

impl RefusedStates {
    pub(super) fn replace(&self, refusals: BTreeMap<IngestorUid, String>) {
        let state = &mut *self.0.lock();
        let all = state.refusals.keys().chain(refusals.keys());
        let changed = all.filter(|uid| state.refusals.get(*uid) != refusals.get(*uid));
        state.changed.extend(changed.cloned());
        state.refusals = refusals;
    }

    pub(crate) fn problem(&self, uid: &IngestorUid) -> Option<String> {
        let refusal = self.0.lock().refusals.get(uid)?.clone();
        Some(format!(
            "the states of its Observations are out of date until cores may update Observations: {refusal}"
        ))
    }

    pub(crate) fn take_changed(&self) -> BTreeSet<IngestorUid> {
        std::mem::take(&mut self.0.lock().changed)
    }
}
