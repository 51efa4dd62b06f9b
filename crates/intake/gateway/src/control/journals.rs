//! Keeps a gateway's journals in step with its catalog.

use std::{collections::BTreeMap, sync::Arc};

use tracing::info;

use super::ControlLoop;
use crate::{
    catalog::{Action, Settled},
    journals::{OpenJournal, specs::Wanted},
};
use api::decision::Identity;
use base::IngestorUid;
use reports::facts::IngestorState;

impl ControlLoop {
    /// Gives each stored journal the changed specs and facts. One that has just been opened gets all.
    pub(super) fn update_stored_journals(&self, changes: &Settled) {
        let catalog = &self.catalog;
        for journal in self.shared.intake.choice.stored().iter() {
            let (Some(specs), statuses) = (&journal.specs, &journal.statuses) else {
                continue;
            };
            let of_journal = |(uid, facts): (IngestorUid, Option<IngestorState>)| {
                let facts = facts.map(|it| self.facts_in(journal, &uid, it));
                (uid, facts)
            };
            if specs.is_complete() {
                // `hooks` lists every Ingestor that was rebuilt or deleted.
                specs.update(changes.hooks.iter().filter_map(|(uid, _)| self.wanted(uid)));
                statuses.update(changes.facts.iter().cloned().map(of_journal).collect());
                statuses.mark_seen(|uid| catalog.knows(uid));
            } else if catalog.listed() {
                let all: Vec<_> = catalog.all_facts().map(of_journal).collect();
                let wanted: Vec<_> = all.iter().filter_map(|(uid, _)| self.wanted(uid)).collect();
                statuses.update(all);
                let unknown = self.unknown_ingestors(journal).into_iter();
                let unseen = unknown.filter_map(|(uid, identity)| Some((uid, identity?)));
                statuses.mark_ingestors_listed(unseen.collect());
                specs.update(wanted);
            }
        }
    }

    /// Adapts the catalog's facts, which are those of the local journal, to a stored one.
    fn facts_in(
        &self,
        journal: &OpenJournal,
        uid: &IngestorUid,
        mut facts: IngestorState,
    ) -> IngestorState {
        // Only the local journal's statuses keep it current.
        facts.single = false;
        facts.refused = facts
            .refused
            .and_then(|refusal| match self.catalog.active_specs(uid) {
                Some(specs) => specs.refusal_in(&*journal.log, refusal),
                None => Some(refusal),
            });
        facts
    }

    /// `None`: the catalog has no usable spec, so each journal keeps the one that it has.
    fn wanted(&self, uid: &IngestorUid) -> Option<(IngestorUid, Wanted)> {
        let specs = self.catalog.active_specs(uid).map(Arc::new);
        (specs.is_some() || !self.catalog.knows(uid)).then(|| (uid.clone(), specs))
    }

    /// Removes from the local journal, once, the Ingestors that were deleted while the gateway was down. The first list
    /// is newer than all that this journal has.
    pub(super) fn purge_deleted_ingestors(&mut self) {
        if self.has_purged_deleted_ingestors || !self.catalog.listed() {
            return;
        }
        self.has_purged_deleted_ingestors = true;
        let local = &self.shared.intake.local;
        local.statuses.mark_ingestors_listed(BTreeMap::new());
        for (ingestor, _) in self.unknown_ingestors(local) {
            info!(%ingestor, "Ingestor was deleted while the gateway was away");
            let attempt = 0;
            self.start_journal_call(Action::Forget { ingestor, attempt });
        }
    }

    /// Returns the Ingestors of the watched namespaces that have a spec in `journal`, and aren't in the catalog.
    fn unknown_ingestors(&self, journal: &OpenJournal) -> Vec<(IngestorUid, Option<Identity>)> {
        let namespaces = &self.shared.options.namespaces;
        let with_identity = |uid| {
            let identity = Identity::in_spec(&journal.log.spec_in_force(&uid)?.text);
            let is_watched = |it: &Identity| namespaces.contains(&it.namespace);
            (namespaces.is_empty() || identity.as_ref().is_some_and(is_watched))
                .then_some((uid, identity))
        };
        let counted = journal.statuses.counted_ingestors();
        let unknown = counted.filter(|uid| !self.catalog.knows(uid));
        unknown.filter_map(with_identity).collect()
    }
}
