//! Decides by summaries which parts of files a search reads. Whatever no summary covers is read. Its calls block.

use std::{collections::BTreeMap, ops::Range, sync::Arc};

use super::Candidates;
use crate::{
    attempts::{read_lines, webhook_id_in},
    filter::{Filter, overlap},
    store::{CompanionView, FileView, Folder, Reuse, StoredSummary},
    summary::{AttemptHints, FileSummary, Hash, Hashes, Stripe, failed_in},
};
use admin::search_terms::TypeFilter;
use base::{Millis, Position, planted};
use delivery::attempts::stored_id;

/// A file that may have events of the search.
pub(super) struct Planned<'a> {
    pub(super) file: &'a FileView,
    /// `None`: all of it is read.
    pub(super) stripes: Option<Vec<Stripe>>,
    hints: Hints,
}

/// The findings in some companions, with their tails.
#[derive(Clone, Default)]
struct Hints {
    has_wanted_webhook_id: bool,
    failed: Vec<Hashes>,
    is_unreadable: bool,
}

pub(super) struct Planner<'a> {
    folder: &'a Folder,
    filter: &'a Filter,
    candidates: Option<&'a Candidates>,
    remaining: Range<Position>,
    ids: Option<Hashes>,
    types: Option<Vec<Hash>>,
    /// Set if failures are sought.
    unwritten_failures: Option<Hashes>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(
        folder: &'a Folder,
        filter: &'a Filter,
        candidates: Option<&'a Candidates>,
        remaining: Range<Position>,
    ) -> Self {
        let hasher = folder.hasher;
        let ids = filter
            .whole_ids
            .keys()
            .flat_map(|it| [hasher.of(it), hasher.of_event_id(it)]);
        let types = filter.types.as_ref().and_then(TypeFilter::spellings);
        let failures_in = |lines: &Vec<u8>| {
            let failed = failed_in(hasher, |each| {
                lines.split(|byte| *byte == b'\n').for_each(each);
                Ok(())
            });
            failed.unwrap_or_default()
        };
        Self {
            folder,
            filter,
            candidates,
            remaining,
            ids: (!filter.whole_ids.is_empty()).then(|| ids.collect()),
            types: types.map(|names| names.iter().map(|it| hasher.of(it)).collect()),
            unwritten_failures: candidates
                .and_then(|it| it.unwritten_attempts.as_ref())
                .map(failures_in),
        }
    }

    /// An erasure must not depend on anything derived.
    const fn uses_summaries(&self) -> bool {
        let is_selective = self.ids.is_some()
            || self.types.is_some()
            || self.candidates.is_some()
            || self.filter.positions.is_some();
        is_selective && !self.filter.is_for_erasure
    }

    /// Takes the first of `files`, as many as cost about `max_bytes` to plan. Returns those that must be read.
    pub(super) fn plan<'f>(&self, files: &mut &'f [FileView], max_bytes: u64) -> Vec<Planned<'f>> {
        let mut stored = BTreeMap::new();
        let mut bytes = 0;
        let mut count = 0;
        while bytes < max_bytes
            && let Some(file) = files.get(count)
        {
            count += 1;
            let summary_at = |position| {
                self.folder
                    .summary_at(&file.keeper, position)
                    .filter(|_| self.uses_summaries())
            };
            let own = summary_at(file.positions.start);
            bytes += if own.is_none() { file.len } else { 0 };
            for summary in file
                .companions
                .iter()
                .filter_map(|it| summary_at(it.position))
                .chain(own)
            {
                stored
                    .entry(*summary.name.files.start())
                    .or_insert_with(|| {
                        bytes += summary.len;
                        summary
                    });
            }
        }
        let taken = files.split_off(..count).unwrap_or_default();
        let summaries = self.load(&stored);
        let hints = self.hints_by_companion(taken, &summaries);
        taken
            .iter()
            .filter_map(|file| self.plan_file(file, summaries.get(&file.positions.start), &hints))
            .collect()
    }

    fn load(
        &self,
        stored: &BTreeMap<Position, Arc<StoredSummary>>,
    ) -> BTreeMap<Position, FileSummary> {
        let names: Vec<_> = stored
            .values()
            .map(|it| (it.name.to_string(), it.len))
            .collect();
        let parts: Vec<_> = names
            .iter()
            .map(|(name, len)| (name.as_str(), 0..*len))
            .collect();
        self.folder.disk.prefetch(&parts);
        let summaries = stored
            .values()
            .filter_map(|it| self.folder.read_summary(it));
        summaries
            .flat_map(|it| it.files)
            .map(|it| (Position(it.position), it))
            .collect()
    }

    fn hints_by_companion(
        &self,
        files: &[FileView],
        summaries: &BTreeMap<Position, FileSummary>,
    ) -> BTreeMap<Position, Hints> {
        if !self.uses_summaries() || !self.filter.has_uuid && self.unwritten_failures.is_none() {
            return BTreeMap::new();
        }
        let none = AttemptHints::default();
        let mut companions = BTreeMap::new();
        for companion in files.iter().flat_map(|it| &it.companions) {
            let covered = summaries.get(&companion.position).map(|it| &it.attempts);
            let covered = covered
                .filter(|it| it.len <= companion.len)
                .unwrap_or(&none);
            companions.insert(companion.position, (companion, covered));
        }
        let tails = companions
            .values()
            .map(|(it, covered)| (&*it.name, covered.len..it.len));
        self.folder.disk.prefetch(
            &tails
                .filter(|(_, tail)| !tail.is_empty())
                .collect::<Vec<_>>(),
        );
        companions
            .into_iter()
            .map(|(position, (it, covered))| (position, self.hints_of(it, covered)))
            .collect()
    }

    fn hints_of(&self, companion: &CompanionView, covered: &AttemptHints) -> Hints {
        let mut hints = Hints {
            has_wanted_webhook_id: self
                .ids
                .as_ref()
                .is_some_and(|it| it.intersects(&covered.other_webhook_ids)),
            failed: vec![covered.failed.clone()],
            is_unreadable: false,
        };
        let tail = covered.len..companion.len;
        if tail.is_empty() || covered.len > 0 && planted!(TailsAreIgnored) {
            return hints;
        }
        let failed = failed_in(self.folder.hasher, |each| {
            read_lines(
                self.folder,
                &companion.name,
                tail,
                Reuse::Likely,
                &mut |line| {
                    hints.has_wanted_webhook_id |= webhook_id_in(line)
                        .is_some_and(|it| self.filter.whole_ids.contains_key(it));
                    each(line);
                },
            )
        });
        hints.is_unreadable = failed.is_err();
        hints.failed.extend(failed);
        hints
    }

    fn plan_file<'f>(
        &self,
        file: &'f FileView,
        summary: Option<&FileSummary>,
        by_companion: &BTreeMap<Position, Hints>,
    ) -> Option<Planned<'f>> {
        let counts = |it: &&CompanionView| {
            it.position == file.positions.start || !planted!(NeighboursAreIgnored)
        };
        let mut hints = Hints::default();
        for found in file
            .companions
            .iter()
            .filter(counts)
            .filter_map(|it| by_companion.get(&it.position))
        {
            hints.has_wanted_webhook_id |= found.has_wanted_webhook_id;
            hints.is_unreadable |= found.is_unreadable;
            hints.failed.extend_from_slice(&found.failed);
        }
        hints.failed.extend(self.unwritten_failures.clone());
        hints
            .failed
            .retain(|it| self.unwritten_failures.is_some() && !it.as_slice().is_empty());

        let summary = summary
            .filter(|it| it.describes(file) && !it.stripes.is_empty() && !hints.is_unreadable);
        let stripes = summary.map(|it| {
            it.stripes
                .iter()
                .filter(|it| self.may_match_in(it, &hints))
                .cloned()
                .collect()
        });
        let is_skipped = stripes.as_ref().is_some_and(Vec::is_empty);
        (!is_skipped).then_some(Planned {
            file,
            stripes,
            hints,
        })
    }

    fn may_match_in(&self, stripe: &Stripe, hints: &Hints) -> bool {
        let positions = Position(stripe.first_position)..Position(stripe.last_position + 1);
        let earliest = Millis(stripe.earliest);
        let has_candidate = |it: &Candidates| {
            it.has_time_within(&(earliest..=Millis(stripe.latest)))
                || hints.failed.iter().any(|it| it.intersects(&stripe.hashes))
        };
        overlap(&positions, &self.remaining)
            && overlap(
                &(earliest..Millis(stripe.latest.saturating_add(1))),
                &self.filter.times,
            )
            && self
                .filter
                .positions
                .as_ref()
                .is_none_or(|wanted| wanted.iter().any(|it| positions.contains(it)))
            && self
                .types
                .as_ref()
                .is_none_or(|types| types.iter().any(|it| stripe.hashes.contains(*it)))
            && self
                .ids
                .as_ref()
                .is_none_or(|it| hints.has_wanted_webhook_id || it.intersects(&stripe.hashes))
            && self.candidates.is_none_or(has_candidate)
    }

    /// Returns whether an event of a planned file can have the outcome that is sought.
    pub(super) fn is_candidate(
        &self,
        Planned { hints, .. }: &Planned<'_>,
        accepted_at: Millis,
        id: &str,
    ) -> bool {
        let has_event =
            |failed: &Hashes| failed.contains(self.folder.hasher.of_event_id(stored_id(id)));
        self.candidates
            .is_none_or(|it| it.times.binary_search(&accepted_at).is_ok())
            || hints.is_unreadable
            || hints.failed.iter().any(has_event)
    }
}
