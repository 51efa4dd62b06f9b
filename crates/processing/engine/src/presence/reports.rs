//! Remembers what an Ingestor's reports say: which findings they have, which a filter drops, and what they have
//! examined. It does no I/O.

use std::{
    collections::{HashMap, hash_map::Entry},
    sync::Arc,
};

use super::key::Key;
use decide::findings::Survey;

/// Number of dropped items that take as much memory as one of [`super::board::MAX_HASHES`]: each takes up to 47 bytes.
const DROPPED_PER_HASH: usize = 3;

pub(super) struct Report {
    pub(super) kept: Box<[Key]>,
    dropped: Box<[Key]>,
    pub(super) scope: Option<Key>,
    is_complete: bool,
    /// False from the beginning of a list until that brings it.
    is_listed: bool,
}

/// What the reports say about a scope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Coverage {
    NoReport,
    /// One of its reports can't be decided in full, and may have any finding.
    Partial,
    Complete,
}

/// How many reports have each key.
#[derive(Default)]
struct Tally(HashMap<Key, u32>);

impl Tally {
    fn has(&self, key: Key) -> bool {
        self.0.contains_key(&key)
    }

    fn add(&mut self, key: Key) {
        *self.0.entry(key).or_default() += 1;
    }

    fn remove(&mut self, key: Key) {
        if let Entry::Occupied(mut count) = self.0.entry(key) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Reports {
    by_uid: HashMap<Key, Report>,
    kept: Tally,
    /// How many reports have each dropped item, and the index in `filters` of the last filter that has dropped it.
    dropped: HashMap<Key, (u32, u16)>,
    filters: Vec<Arc<str>>,
    complete_scopes: Tally,
    partial_scopes: Tally,
    complete_reports: usize,
    /// The sums over all reports.
    kept_items: usize,
    dropped_items: usize,
}

impl Reports {
    pub(super) fn hashes(&self) -> usize {
        self.by_uid.len() + self.kept_items + self.dropped_items / DROPPED_PER_HASH
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_uid.is_empty()
    }

    /// Returns whether the present mapping has decided a whole report.
    pub(super) const fn prove_mapping(&self) -> bool {
        self.complete_reports > 0
    }

    pub(super) fn carry(&self, finding: Key) -> bool {
        self.kept.has(finding)
    }

    pub(super) fn filter_of(&self, finding: Key) -> Option<&Arc<str>> {
        let (_, filter) = self.dropped.get(&finding)?;
        self.filters.get(usize::from(*filter))
    }

    pub(super) fn coverage(&self, scope: Option<Key>) -> Coverage {
        match scope {
            Some(scope) if self.partial_scopes.has(scope) => Coverage::Partial,
            Some(scope) if self.complete_scopes.has(scope) => Coverage::Complete,
            Some(_) | None => Coverage::NoReport,
        }
    }

    /// Stores a report, and returns its earlier version.
    pub(super) fn put(&mut self, uid: Key, survey: &Survey) -> Option<Report> {
        let earlier = self.remove(uid);
        let report = Report {
            kept: survey.kept.iter().map(Key::of).collect(),
            dropped: survey.dropped.iter().map(|it| Key::of(&it.0)).collect(),
            scope: survey.scope.as_ref().map(Key::of),
            is_complete: survey.is_complete,
            is_listed: true,
        };
        report.kept.iter().for_each(|key| self.kept.add(*key));
        for (key, (_, filter)) in report.dropped.iter().zip(&survey.dropped) {
            let index = self.index_of(filter);
            let entry = self.dropped.entry(*key).or_default();
            *entry = (entry.0 + 1, index);
        }
        if let Some(scope) = report.scope {
            self.scopes_of(&report).add(scope);
        }
        self.complete_reports += usize::from(report.is_complete);
        self.kept_items += report.kept.len();
        self.dropped_items += report.dropped.len();
        self.by_uid.insert(uid, report);
        earlier
    }

    pub(super) fn remove(&mut self, uid: Key) -> Option<Report> {
        let report = self.by_uid.remove(&uid)?;
        report.kept.iter().for_each(|key| self.kept.remove(*key));
        for key in &report.dropped {
            if let Entry::Occupied(mut entry) = self.dropped.entry(*key) {
                entry.get_mut().0 -= 1;
                if entry.get().0 == 0 {
                    entry.remove();
                }
            }
        }
        if let Some(scope) = report.scope {
            self.scopes_of(&report).remove(scope);
        }
        self.complete_reports -= usize::from(report.is_complete);
        self.kept_items -= report.kept.len();
        self.dropped_items -= report.dropped.len();
        Some(report)
    }

    pub(super) fn begin_list(&mut self) {
        self.by_uid.values_mut().for_each(|it| it.is_listed = false);
    }

    /// Returns the UIDs of the reports that the list hasn't brought.
    pub(super) fn unlisted(&self) -> Vec<Key> {
        let gone = self.by_uid.iter().filter(|(_, it)| !it.is_listed);
        gone.map(|(uid, _)| *uid).collect()
    }

    const fn scopes_of(&mut self, report: &Report) -> &mut Tally {
        if report.is_complete {
            &mut self.complete_scopes
        } else {
            &mut self.partial_scopes
        }
    }

    /// All names come from one spec, which has at most [`api::limits::FILTERS`].
    fn index_of(&mut self, filter: &Arc<str>) -> u16 {
        let known = self.filters.iter().position(|it| it == filter);
        let index = known.unwrap_or_else(|| {
            self.filters.push(Arc::clone(filter));
            self.filters.len() - 1
        });
        u16::try_from(index).unwrap_or(u16::MAX)
    }
}
