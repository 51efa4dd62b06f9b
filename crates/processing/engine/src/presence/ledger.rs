//! Compares the findings of an Ingestor with those that its reports carry. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, hash_map::Entry},
    hash::{DefaultHasher, Hash as _, Hasher as _},
    sync::Arc,
    time::Duration,
};

use api::observation::Severity;
use base::Millis;

/// Covers a report that is replaced in two steps, and the lag between the two watches.
const ABSENT_AFTER: Duration = Duration::from_secs(10);

/// A scanner that has written no report for this long may be broken, and its reports may merely expire.
const SILENT_AFTER: Duration = Duration::from_mins(10);

/// Time after which a label is written again, if the watch still shows the wrong one.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// Number of resource namespaces that are counted by name.
const MAX_NAMESPACES: usize = 500;

/// Stands for all further ones. No namespace can have this name.
const OTHER_NAMESPACES: &str = "(other)";

/// Numbers of open findings, by their resource's namespace and their severity.
pub(super) type OpenCounts = BTreeMap<Arc<str>, BTreeMap<Severity, u64>>;

/// The hash of a finding's name, or of a report's UID.
type Key = u64;

fn key_of(text: &str) -> Key {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish()
}

struct Report {
    findings: Box<[Key]>,
    /// False from the beginning of a list until that brings it.
    is_listed: bool,
}

struct Finding {
    name: Box<str>,
    /// Where it is counted. `None`: it is marked as absent.
    counted: Option<(Arc<str>, Severity)>,
    is_listed: bool,
}

#[derive(Default)]
pub(super) struct Ledger {
    /// False for a webhook, whose findings only expire.
    sees_reports: bool,
    reports: HashMap<Key, Report>,
    /// Reports that were deleted while their scanner was silent. They count until it writes again.
    deleted: Vec<Box<[Key]>>,
    report_written_at: Option<Millis>,
    /// The sum of all reports' findings.
    references: usize,
    /// How many reports carry each finding.
    carriers: HashMap<Key, u32>,
    findings: HashMap<Key, Finding>,
    /// The number of keys that both of these have.
    carried_findings: usize,
    /// The findings whose label is wrong, and when to write it.
    wrong: HashMap<Key, Millis>,
    open: OpenCounts,
}

impl Ledger {
    pub(super) fn new(sees_reports: bool) -> Self {
        Self {
            sees_reports,
            ..Self::default()
        }
    }

    pub(super) fn hashes(&self) -> usize {
        self.reports.len() + self.references + self.findings.len()
    }

    pub(super) const fn open(&self) -> &OpenCounts {
        &self.open
    }

    /// Returns whether a report carries a finding that has no Observation.
    pub(super) fn lacks_findings(&self) -> bool {
        self.carriers.len() > self.carried_findings
    }

    pub(super) fn has_wrong_labels(&self) -> bool {
        !self.wrong.is_empty()
    }

    /// Stores the `names` of a report's findings. Unless they are complete, it also keeps its earlier ones.
    pub(super) fn put_report(
        &mut self,
        uid: &str,
        (names, is_complete): (&[String], bool),
        written_at: Millis,
        now: Millis,
    ) {
        let earlier = self
            .reports
            .remove(&key_of(uid))
            .map(|it| it.findings)
            .unwrap_or_default();
        let kept = earlier.iter().copied().filter(|_| !is_complete);
        let findings: BTreeSet<_> = names.iter().map(|name| key_of(name)).chain(kept).collect();
        let findings: Box<[_]> = findings.into_iter().collect();
        self.references += findings.len();
        for key in &findings {
            let carriers = self.carriers.entry(*key).or_default();
            self.carried_findings += usize::from(*carriers == 0 && self.findings.contains_key(key));
            *carriers += 1;
            self.review(*key, now);
        }
        self.reports.insert(
            key_of(uid),
            Report {
                findings,
                is_listed: true,
            },
        );
        self.release(&earlier, now);
        if Some(written_at) > self.report_written_at {
            self.report_written_at = Some(written_at);
            for findings in std::mem::take(&mut self.deleted) {
                self.release(&findings, now);
            }
        }
    }

    pub(super) fn delete_report(&mut self, uid: &str, now: Millis) {
        if let Some(report) = self.reports.remove(&key_of(uid)) {
            self.on_report_deleted(report, now);
        }
    }

    fn on_report_deleted(&mut self, report: Report, now: Millis) {
        if self
            .report_written_at
            .is_some_and(|at| now.since(at) <= SILENT_AFTER)
        {
            self.release(&report.findings, now);
        } else if !report.findings.is_empty() {
            self.deleted.push(report.findings);
        }
    }

    fn release(&mut self, findings: &[Key], now: Millis) {
        self.references -= findings.len();
        for key in findings {
            if let Entry::Occupied(mut carriers) = self.carriers.entry(*key) {
                *carriers.get_mut() -= 1;
                if *carriers.get() == 0 {
                    carriers.remove();
                    self.carried_findings -= usize::from(self.findings.contains_key(key));
                }
            }
            self.review(*key, now);
        }
    }

    pub(super) fn begin_list_of_reports(&mut self) {
        self.reports
            .values_mut()
            .for_each(|it| it.is_listed = false);
    }

    pub(super) fn end_list_of_reports(&mut self, now: Millis) {
        let gone: Vec<_> = self.reports.extract_if(|_, it| !it.is_listed).collect();
        for (_, report) in gone {
            self.on_report_deleted(report, now);
        }
    }

    /// `open` has the resource's namespace and the severity, unless the finding is marked as absent.
    pub(super) fn put_finding(&mut self, name: &str, open: Option<(&str, Severity)>, now: Millis) {
        let key = key_of(name);
        let earlier = self.findings.remove(&key);
        if earlier
            .as_ref()
            .is_some_and(|it| it.counted.is_some() != open.is_some())
        {
            self.wrong.remove(&key);
        }
        self.carried_findings += usize::from(earlier.is_none() && self.carriers.contains_key(&key));
        self.uncount(earlier);
        let counted = open.map(|(namespace, severity)| (self.count(namespace, severity), severity));
        self.findings.insert(
            key,
            Finding {
                name: name.into(),
                counted,
                is_listed: true,
            },
        );
        self.review(key, now);
    }

    pub(super) fn delete_finding(&mut self, name: &str) {
        self.forget_finding(key_of(name));
    }

    fn forget_finding(&mut self, key: Key) {
        self.wrong.remove(&key);
        let finding = self.findings.remove(&key);
        self.carried_findings -= usize::from(finding.is_some() && self.carriers.contains_key(&key));
        self.uncount(finding);
    }

    pub(super) fn begin_list_of_findings(&mut self) {
        self.findings
            .values_mut()
            .for_each(|it| it.is_listed = false);
    }

    pub(super) fn end_list_of_findings(&mut self) {
        let gone = self.findings.iter().filter(|(_, it)| !it.is_listed);
        for key in gone.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.forget_finding(key);
        }
    }

    /// Returns the namespace under which the finding is counted.
    fn count(&mut self, namespace: &str, severity: Severity) -> Arc<str> {
        let has_room = self.open.len() < MAX_NAMESPACES || self.open.contains_key(namespace);
        let namespace = if has_room {
            namespace
        } else {
            OTHER_NAMESPACES
        };
        let known = self.open.get_key_value(namespace);
        let namespace = known.map_or_else(|| namespace.into(), |(it, _)| Arc::clone(it));
        *self
            .open
            .entry(Arc::clone(&namespace))
            .or_default()
            .entry(severity)
            .or_default() += 1;
        namespace
    }

    fn uncount(&mut self, finding: Option<Finding>) {
        if let Some((namespace, severity)) = finding.and_then(|it| it.counted)
            && let Some(counts) = self.open.get_mut(&namespace)
        {
            counts.entry(severity).and_modify(|count| *count -= 1);
            counts.retain(|_, count| *count > 0);
            if counts.is_empty() {
                self.open.remove(&namespace);
            }
        }
    }

    fn review(&mut self, key: Key, now: Millis) {
        let is_present = !self.sees_reports || self.carriers.contains_key(&key);
        match self.findings.get(&key) {
            Some(finding) if finding.counted.is_some() != is_present => {
                self.wrong.entry(key).or_insert_with(|| {
                    if is_present {
                        now
                    } else {
                        now.plus(ABSENT_AFTER)
                    }
                });
            }
            Some(_) | None => drop(self.wrong.remove(&key)),
        }
    }

    /// Returns up to `limit` findings whose label is to be written now, each with whether it is absent.
    pub(super) fn take_corrections(&mut self, limit: usize, now: Millis) -> Vec<(Box<str>, bool)> {
        let due = self.wrong.iter_mut().filter(|(_, at)| **at <= now);
        let corrections = due.filter_map(|(key, at)| {
            *at = now.plus(RETRY_AFTER);
            let finding = self.findings.get(key)?;
            Some((finding.name.clone(), finding.counted.is_some()))
        });
        corrections.take(limit).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPEN: Option<(&str, Severity)> = Some(("shop", Severity::High));

    const fn at(second: i64) -> Millis {
        Millis(second * 1_000)
    }

    fn write(ledger: &mut Ledger, uid: &str, names: &str, second: i64) {
        let names: Vec<_> = names.chars().map(String::from).collect();
        ledger.put_report(uid, (&names, true), at(second), at(second));
    }

    /// Makes the corrections, and returns them: `-a` marks `a` as absent, and `+a` opens it again.
    fn correct(ledger: &mut Ledger, second: i64) -> String {
        let mut due = ledger.take_corrections(usize::MAX, at(second));
        due.sort();
        let apply = |(name, is_absent): (Box<str>, bool)| {
            ledger.put_finding(&name, OPEN.filter(|_| !is_absent), at(second));
            format!("{}{name}", if is_absent { '-' } else { '+' })
        };
        due.into_iter().map(apply).collect()
    }

    /// The report `one` carries `a` and `b`, and `two` carries `b`.
    fn ledger() -> Ledger {
        let mut ledger = Ledger::new(true);
        ledger.put_finding("a", OPEN, at(0));
        write(&mut ledger, "one", "ab", 0);
        write(&mut ledger, "two", "b", 0);
        assert!(ledger.lacks_findings());
        ledger.put_finding("b", OPEN, at(0));
        assert!(!ledger.lacks_findings() && !ledger.has_wrong_labels());
        ledger
    }

    #[test]
    fn a_finding_is_absent_ten_seconds_after_its_last_report_and_returns_at_once() {
        let mut ledger = ledger();
        write(&mut ledger, "one", "", 100);
        assert_eq!(
            [109, 110, 200].map(|it| correct(&mut ledger, it)),
            ["", "-a", ""]
        );
        assert_eq!(ledger.open()["shop"][&Severity::High], 1);
        write(&mut ledger, "three", "a", 300);
        assert_eq!(correct(&mut ledger, 300), "+a");
    }

    #[test]
    fn a_report_that_is_replaced_soon_or_unreadable_marks_nothing() {
        let mut ledger = ledger();
        ledger.delete_report("one", at(100));
        write(&mut ledger, "next", "a", 109);
        ledger.put_report("next", (&[], false), at(110), at(110));
        assert_eq!(correct(&mut ledger, 200), "");
    }

    #[test]
    fn a_silent_scanners_deleted_reports_count_until_it_writes_again() {
        let mut ledger = ledger();
        ledger.delete_report("one", at(601));
        ledger.begin_list_of_reports();
        ledger.put_report("two", (&["b".to_owned()], true), at(0), at(700));
        ledger.end_list_of_reports(at(700));
        assert_eq!(correct(&mut ledger, 1_000), "");
        write(&mut ledger, "three", "", 1_000);
        assert_eq!(correct(&mut ledger, 1_010), "-a");
    }

    #[test]
    fn what_a_list_lacks_is_gone() {
        let mut ledger = ledger();
        ledger.begin_list_of_reports();
        ledger.end_list_of_reports(at(1));
        ledger.begin_list_of_findings();
        ledger.put_finding("b", OPEN, at(1));
        ledger.end_list_of_findings();
        assert_eq!(correct(&mut ledger, 11), "-b");
        assert_eq!((ledger.hashes(), ledger.open().len()), (1, 0));
    }

    #[test]
    fn a_failed_write_is_repeated_and_a_webhooks_findings_are_never_absent() {
        let mut ledger = Ledger::new(false);
        ledger.put_finding("a", OPEN, at(0));
        ledger.put_finding("b", None, at(0));
        assert_eq!(ledger.take_corrections(9, at(0)), [("b".into(), false)]);
        assert_eq!(
            [9, 10, 99].map(|it| correct(&mut ledger, it)),
            ["", "+b", ""]
        );
    }

    #[test]
    fn namespaces_beyond_the_limit_are_counted_together() {
        let mut ledger = Ledger::new(false);
        for number in 0..MAX_NAMESPACES + 7 {
            let name = number.to_string();
            ledger.put_finding(&name, Some((&name, Severity::Low)), at(0));
        }
        assert_eq!(ledger.open()[OTHER_NAMESPACES][&Severity::Low], 7);
    }
}
