//! Compares the findings of an Ingestor with the evidence about them. It does no I/O.
//!
//! A deleted report is no evidence. The first row that fits gives a finding's state:
//!
//! | evidence | state |
//! |---|---|
//! | A report has it, unfiltered. | `Open`, at once |
//! | A filter drops it. | `Accepted` |
//! | Another mapping has made it. A report has its scope, or that mapping had another `dedup.scope`. | `Replaced` |
//! | Its workload or its container has vanished. | `Gone` |
//! | A report has its scope. | `Fixed` |
//! | Its workload exists. | It stays open, is renewed, and counts as unscanned. |
//! | The Ingestor has no `dedup.scope`, and some report is left. | `Unreported` |
//! | None. | It stays open until the sweep finds its window over. |
//!
//! Only the first row changes an ended finding.

use std::{
    collections::{HashMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use super::{
    counts::OpenCounts,
    key::Key,
    reports::{Coverage, Report, Reports},
    workload::Workload,
    workloads::{Sight, Workloads},
};
use crate::writer::finding_state::{Correction, is_renewal_due};
use api::{
    ingestor::Unscanned,
    observation::{Severity, State},
};
use base::Millis;
use decide::findings::Survey;

/// Covers a report that is replaced in two steps, and the lag between the two watches.
pub(super) const JUDGED_AFTER: Duration = Duration::from_secs(10);

/// Time after which a correction is written again, if the watch still doesn't show it.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// An untold end is told after this part of `untilAbsentFor`. That outlasts a rescan, and comes before the deletion,
/// since rounds leave a finding half of its period.
const UNTOLD_FOR_ONE_IN: u32 = 4;

/// What an Ingestor can know about its findings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum View {
    /// A webhook doesn't show which reports exist.
    Webhook,
    /// It watches reports, and has no `dedup.scope`. It can't tell a failed scan from a fix by a rollout.
    Unscoped,
    Scoped,
}

/// The mapping that has written a finding last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mapping {
    Present,
    /// Another one with the same `dedup.scope`, so that the reports show whether the finding was examined since.
    SameScope,
    Other,
    /// 0.7.0 recorded none.
    Unknown,
}

/// What the ledger needs of a stored finding.
#[derive(Clone, Debug)]
pub(super) enum Stored<'a> {
    Open(StoredOpen<'a>),
    /// It has ended at this time, and nobody was told.
    Untold(Millis),
    Ended,
}

#[derive(Clone, Debug)]
pub(super) struct StoredOpen<'a> {
    /// That of its resource.
    pub(super) namespace: &'a str,
    pub(super) severity: Severity,
    pub(super) mapping: Mapping,
    pub(super) scope: Option<&'a str>,
    pub(super) workload: Option<Workload>,
    /// It notes that a core has seen its workload.
    pub(super) notes_workload: bool,
    pub(super) container: Option<&'a str>,
    pub(super) window_end: Millis,
}

struct Finding {
    name: Box<str>,
    stage: Stage,
    is_listed: bool,
}

enum Stage {
    Open(Open),
    Untold(Millis),
    Ended,
}

struct Open {
    /// The namespace under which it is counted.
    counted_in: Arc<str>,
    severity: Severity,
    mapping: Mapping,
    scope: Option<Key>,
    workload: Option<Key>,
    notes_workload: bool,
    container: Option<Key>,
    window_end: Millis,
}

/// A finding whose stored state the reports don't bear out.
#[derive(Clone, Copy)]
struct Doubt {
    kind: DoubtKind,
    /// When it is first judged.
    due_at: Millis,
    /// When a correction may be written.
    write_at: Millis,
    /// True if this task has seen the last report that had it. That shows the mapping to be the present one, and gives
    /// `last_scope`, whereas the finding's annotations may be as old as its last renewal.
    was_carried: bool,
    last_scope: Option<Key>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum DoubtKind {
    /// It is open, and no report has it.
    Lacking,
    /// It has ended, and a report has it.
    Returned,
    Untold,
}

enum Verdict {
    Write(Correction),
    Unscanned { workload: Key, is_renewed: bool },
    Wait,
}

pub(super) struct Ledger {
    view: View,
    /// `dedup.untilAbsentFor`.
    period: Duration,
    reports: Reports,
    findings: HashMap<Key, Finding>,
    pub(super) workloads: Workloads,
    doubts: HashMap<Key, Doubt>,
    /// Findings that a report has, and that the present mapping hasn't written.
    unwritten: HashSet<Key>,
    /// Findings that needed a correction at the last assessment, renewals last.
    due: VecDeque<Key>,
    /// One finding of each workload that was seen, and has no note of that.
    notes: Vec<Key>,
    /// Until then, the watch may not show the last note.
    notes_retry_at: Option<Millis>,
    open: OpenCounts,
}

impl Ledger {
    pub(super) fn new(view: View, period: Duration) -> Self {
        Self {
            view,
            period,
            reports: Reports::default(),
            findings: HashMap::new(),
            workloads: Workloads::default(),
            doubts: HashMap::new(),
            unwritten: HashSet::new(),
            due: VecDeque::new(),
            notes: Vec::new(),
            notes_retry_at: None,
            open: OpenCounts::default(),
        }
    }

    pub(super) fn hashes(&self) -> usize {
        self.reports.hashes() + self.findings.len() + self.workloads.hashes()
    }

    pub(super) const fn open(&self) -> &OpenCounts {
        &self.open
    }

    /// Returns whether a report has a finding that has no Observation, or one that another mapping has written.
    pub(super) fn lacks_findings(&self) -> bool {
        !self.unwritten.is_empty()
    }

    /// Returns whether a correction is due, or has been written and may have to be repeated.
    pub(super) fn has_corrections(&self, now: Millis) -> bool {
        let awaits_retry = |it: &Doubt| it.write_at > it.due_at && it.write_at >= now;
        let has_notes = !self.notes.is_empty() || self.notes_retry_at >= Some(now);
        has_notes || !self.due.is_empty() || self.doubts.values().any(awaits_retry)
    }

    pub(super) fn put_report(&mut self, uid: &str, survey: &Survey, now: Millis) {
        let earlier = self.reports.put(Key::of(uid), survey);
        for name in &survey.kept {
            self.review(Key::of(name), now);
        }
        self.release(earlier, now);
    }

    pub(super) fn delete_report(&mut self, uid: &str, now: Millis) {
        let report = self.reports.remove(Key::of(uid));
        self.release(report, now);
    }

    fn release(&mut self, report: Option<Report>, now: Millis) {
        let Some(report) = report else {
            return;
        };
        for key in report.kept {
            self.review(key, now);
            if let Some(doubt) = self.doubts.get_mut(&key) {
                (doubt.was_carried, doubt.last_scope) = (true, report.scope);
            }
        }
    }

    pub(super) fn begin_list_of_reports(&mut self) {
        self.reports.begin_list();
    }

    pub(super) fn end_list_of_reports(&mut self, now: Millis) {
        for uid in self.reports.unlisted() {
            let report = self.reports.remove(uid);
            self.release(report, now);
        }
    }

    pub(super) fn put_finding(&mut self, name: &str, stored: Stored<'_>, now: Millis) {
        let stage = match stored {
            Stored::Open(open) => {
                let workload = open.workload.filter(|_| self.view == View::Scoped);
                Stage::Open(Open {
                    counted_in: self.open.add(open.namespace, open.severity),
                    severity: open.severity,
                    mapping: open.mapping,
                    scope: open.scope.map(Key::of),
                    workload: workload.map(|it| self.workloads.hold(it, open.notes_workload)),
                    notes_workload: open.notes_workload,
                    container: open.container.map(Key::of),
                    window_end: open.window_end,
                })
            }
            Stored::Untold(ended_at) => Stage::Untold(ended_at),
            Stored::Ended => Stage::Ended,
        };
        let finding = Finding {
            name: name.into(),
            stage,
            is_listed: true,
        };
        let earlier = self.findings.insert(Key::of(name), finding);
        self.uncount(earlier);
        self.review(Key::of(name), now);
    }

    pub(super) fn delete_finding(&mut self, name: &str, now: Millis) {
        self.forget_finding(Key::of(name), now);
    }

    fn forget_finding(&mut self, key: Key, now: Millis) {
        let finding = self.findings.remove(&key);
        self.uncount(finding);
        self.review(key, now);
    }

    fn uncount(&mut self, finding: Option<Finding>) {
        if let Some(Stage::Open(open)) = finding.map(|it| it.stage) {
            self.open.remove(&open.counted_in, open.severity);
            if let Some(workload) = open.workload {
                self.workloads.release(workload, open.notes_workload);
            }
        }
    }

    pub(super) fn begin_list_of_findings(&mut self) {
        self.findings
            .values_mut()
            .for_each(|it| it.is_listed = false);
    }

    pub(super) fn end_list_of_findings(&mut self, now: Millis) {
        let gone = self.findings.iter().filter(|(_, it)| !it.is_listed);
        for key in gone.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.forget_finding(key, now);
        }
    }

    /// Brings `unwritten` and `doubts` up to date for one finding.
    fn review(&mut self, key: Key, now: Millis) {
        let stage = self.findings.get(&key).map(|it| &it.stage);
        let is_carried = self.reports.carry(key);
        let is_written = match stage {
            Some(Stage::Open(open)) => open.mapping == Mapping::Present,
            Some(Stage::Untold(_) | Stage::Ended) => true,
            None => false,
        };
        if is_carried && !is_written {
            self.unwritten.insert(key);
        } else {
            self.unwritten.remove(&key);
        }
        let (kind, due_at) = match stage {
            Some(Stage::Open(_)) if !is_carried && self.view != View::Webhook => {
                (DoubtKind::Lacking, now.plus(JUDGED_AFTER))
            }
            Some(Stage::Untold(_) | Stage::Ended) if is_carried => (DoubtKind::Returned, now),
            Some(Stage::Untold(ended_at)) => {
                let due_at = ended_at.plus(self.period / UNTOLD_FOR_ONE_IN);
                (DoubtKind::Untold, due_at)
            }
            Some(Stage::Open(_) | Stage::Ended) | None => {
                self.doubts.remove(&key);
                return;
            }
        };
        if self.doubts.get(&key).is_none_or(|it| it.kind != kind) {
            let doubt = Doubt {
                kind,
                due_at,
                write_at: due_at,
                was_carried: false,
                last_scope: None,
            };
            self.doubts.insert(key, doubt);
        }
    }

    fn judge(&mut self, key: Key, doubt: Doubt, now: Millis) -> Verdict {
        let end = |state| Verdict::Write(Correction::End(state, None));
        let open = match (doubt.kind, self.findings.get(&key).map(|it| &it.stage)) {
            _ if now < doubt.due_at => return Verdict::Wait,
            (DoubtKind::Returned, _) => return Verdict::Write(Correction::Reopen),
            (DoubtKind::Untold, _) => return Verdict::Write(Correction::Tell),
            (DoubtKind::Lacking, Some(Stage::Open(open))) => open,
            (DoubtKind::Lacking, _) => return Verdict::Wait,
        };
        if let Some(filter) = self.reports.filter_of(key) {
            return Verdict::Write(Correction::End(State::Accepted, Some(Arc::clone(filter))));
        }
        let (mapping, scope) = if doubt.was_carried {
            (Mapping::Present, doubt.last_scope)
        } else {
            (open.mapping, open.scope)
        };
        // 0.7.0 knew no `scope`, so only an Ingestor that has one is sure to have another mapping.
        let is_foreign =
            mapping == Mapping::Other || (mapping == Mapping::Unknown && self.view == View::Scoped);
        let coverage = self.reports.coverage(scope);
        let is_examined_anew = mapping == Mapping::SameScope && coverage == Coverage::Complete;
        // A mapping that fails on every report replaces nothing.
        if is_examined_anew || (is_foreign && self.reports.prove_mapping()) {
            return end(State::Replaced);
        }
        let look = |it| self.workloads.look((it, open.container), doubt.due_at, now);
        let sight = open.workload.map_or(Sight::NeverSeen, look);
        match (sight, coverage, open.workload) {
            (Sight::Awaited, ..) => Verdict::Wait,
            (Sight::Gone, ..) => end(State::Gone),
            (_, Coverage::Complete, _) => end(State::Fixed),
            // No scan could ever fix a finding without a scope, so its workload doesn't keep it.
            (Sight::Exists | Sight::Unreadable, _, Some(workload)) if scope.is_some() => {
                let is_due = is_renewal_due(Some(open.window_end), now, self.period);
                Verdict::Unscanned {
                    workload,
                    is_renewed: is_due && sight == Sight::Exists,
                }
            }
            // A scanner whose reports have all vanished is probably broken.
            (_, Coverage::NoReport, _)
                if self.view == View::Unscoped && !self.reports.is_empty() =>
            {
                Verdict::Write(Correction::EndUntold)
            }
            _ => Verdict::Wait,
        }
    }

    /// Judges all findings that are in doubt, and returns the unscanned ones. Both watches must be current.
    pub(super) fn assess(&mut self, now: Millis) -> Option<Unscanned> {
        // While the first lists come in, nearly every finding is in one of these.
        self.unwritten.shrink_to(self.unwritten.len() * 2);
        let mut doubts = std::mem::take(&mut self.doubts);
        doubts.shrink_to(doubts.len() * 2);
        let (mut findings, mut since) = (0, HashMap::<Key, Millis>::new());
        self.due = VecDeque::new();
        for (key, doubt) in &doubts {
            let may_write = now >= doubt.write_at;
            match self.judge(*key, *doubt, now) {
                Verdict::Write(_) if may_write => self.due.push_front(*key),
                Verdict::Unscanned {
                    workload,
                    is_renewed,
                } => {
                    findings += 1;
                    let earliest = since.entry(workload).or_insert(doubt.due_at);
                    *earliest = doubt.due_at.min(*earliest);
                    self.due.extend((is_renewed && may_write).then_some(*key));
                }
                Verdict::Write(_) | Verdict::Wait => {}
            }
        }
        self.doubts = doubts;
        if !self.has_corrections(now) {
            self.notes = self.findings_to_note();
        }
        let mut oldest: Vec<_> = since.into_iter().map(|(key, at)| (at, key)).collect();
        oldest.sort_unstable();
        let keys = oldest.iter().map(|(_, key)| *key);
        let names = keys.clone().filter_map(|key| self.workloads.name(key));
        let mut failures = keys.filter_map(|key| self.workloads.failure(key));
        (findings > 0).then(|| Unscanned {
            findings,
            workloads: names.take(Unscanned::WORKLOADS).collect(),
            unreadable: failures.next().map(str::to_owned),
        })
    }

    fn findings_to_note(&self) -> Vec<Key> {
        let mut unnoted = self.workloads.unnoted();
        let count = unnoted.len();
        let chosen = self.findings.iter().filter(|(_, it)| match &it.stage {
            Stage::Open(open) => open.workload.is_some_and(|key| unnoted.remove(&key)),
            Stage::Untold(_) | Stage::Ended => false,
        });
        chosen.take(count).map(|(key, _)| *key).collect()
    }

    fn next_note(&mut self, now: Millis) -> Option<(Box<str>, Correction)> {
        let finding = self.findings.get(&self.notes.pop()?)?;
        self.notes_retry_at = Some(now.plus(RETRY_AFTER));
        Some((finding.name.clone(), Correction::NoteWorkload))
    }

    /// Returns the next correction that the last assessment has found, and that the evidence still calls for.
    pub(super) fn next_correction(&mut self, now: Millis) -> Option<(Box<str>, Correction)> {
        loop {
            let Some(key) = self.due.pop_front() else {
                return self.next_note(now);
            };
            let Some(doubt) = self.doubts.get(&key).copied() else {
                continue;
            };
            let correction = match self.judge(key, doubt, now) {
                Verdict::Write(correction) => correction,
                Verdict::Unscanned { is_renewed, .. } if is_renewed => Correction::Renew,
                Verdict::Unscanned { .. } | Verdict::Wait => continue,
            };
            let write_at = now.plus(RETRY_AFTER);
            self.doubts.insert(key, Doubt { write_at, ..doubt });
            return Some((self.findings.get(&key)?.name.clone(), correction));
        }
    }
}

#[cfg(test)]
mod tests;
