//! Lets a round review and report only some histories: those that have changed, or in which something expires.

use std::collections::{BTreeSet, HashMap};

use super::{Owner, Store};
use base::{IngestorUid, Millis};
use reports::facts::HistoryState;

#[derive(Debug, Default)]
pub(super) struct Agenda {
    /// When each history needs a review. Outdated entries stay until the next full review.
    pub(super) due: BTreeSet<(Millis, IngestorUid)>,
    /// The histories whose state may have changed since it was last taken.
    unreported: BTreeSet<IngestorUid>,
    /// True if the folder was listed after the last full review.
    pub(super) needs_full_review: bool,
}

impl Agenda {
    /// Records that a history is changed outside a review.
    pub(super) fn note_change(&mut self, uid: &IngestorUid) {
        self.due.insert((Millis(0), uid.clone()));
        self.unreported.insert(uid.clone());
    }
}

impl Store {
    /// Opens the folder unless it is open. Returns the `changed` Ingestors and those that are due, for
    /// [`Store::review_only`]. `None`: the round must be a full one.
    pub(crate) fn begin_partial_round(
        &mut self,
        mut changed: BTreeSet<IngestorUid>,
        now: Millis,
    ) -> Option<BTreeSet<IngestorUid>> {
        if self.folder.is_err() {
            self.reopen(now);
        }
        let due = &mut self.agenda.due;
        while due.first().is_some_and(|(at, _)| *at <= now) {
            changed.extend(due.pop_first().map(|(_, uid)| uid));
        }
        (!self.agenda.needs_full_review).then_some(changed)
    }

    /// Like [`Store::review`], but only the `visited` Ingestors count as removed if `owners` lacks them. All owners
    /// must be among the visited. Returns those of them whose removed histories stay.
    pub(crate) fn review_only(
        &mut self,
        visited: BTreeSet<IngestorUid>,
        owners: Vec<Owner>,
        now: Millis,
    ) -> Vec<IngestorUid> {
        let histories = visited
            .iter()
            .filter_map(|uid| self.ingestors.remove_entry(uid))
            .collect();
        self.review_histories(histories, owners, now);
        let is_removed =
            |uid: &IngestorUid| self.ingestors.get(uid).is_some_and(|it| it.is_removed);
        visited.into_iter().filter(is_removed).collect()
    }

    /// Plans the next review of histories that have just had one.
    pub(super) fn plan_reviews(&mut self, reviewed: BTreeSet<IngestorUid>, now: Millis) {
        for uid in reviewed {
            if let Some(at) = self.ingestors.get(&uid).and_then(|it| it.next_review(now)) {
                self.agenda.due.insert((at, uid.clone()));
            }
            self.agenda.unreported.insert(uid);
        }
    }

    /// Returns the states that may have changed since the last call. `None`: the Ingestor keeps no history any more.
    pub(crate) fn take_changed_states(
        &mut self,
        now: Millis,
    ) -> HashMap<IngestorUid, Option<HistoryState>> {
        let changed = std::mem::take(&mut self.agenda.unreported);
        let with_state = |uid: IngestorUid| {
            let files = self.ingestors.get(&uid).filter(|it| !it.is_removed);
            (uid, files.map(|it| it.state(now)))
        };
        changed.into_iter().map(with_state).collect()
    }

    /// Returns the states of all histories.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) fn states(&self, now: Millis) -> HashMap<IngestorUid, HistoryState> {
        let kept = self.ingestors.iter().filter(|(_, files)| !files.is_removed);
        kept.map(|(uid, files)| (uid.clone(), files.state(now)))
            .collect()
    }
}
