//! Keeps each journal's counts in `status.journals`, and derives the sums and `status.waiting` from them (ADR 0015).
//! It does no I/O.

mod arithmetic;

use std::{sync::Arc, time::Duration};

use super::{
    forward, to_timestamp,
    waiting::{GatewayBacklog, MISSING, waiting},
};
use api::{
    Ingestor, IngestorStatus,
    ingestor::{DESTINATIONS_IN_STATUS, ForwardStatus, JOURNALS_IN_STATUS, JournalCounts, Waiting},
};
use base::{LogId, Millis};
use controllers::LOCAL_SUFFIX;
use journal::Tally;
use reports::facts::IngestorState;

/// Takes the place of an id in the entry that sums up the journals which are no longer listed.
const EARLIER: &str = "earlier";

/// Number of departed journals that keep an entry, so that they aren't counted twice if they return: two for each of
/// eight gateways that were scaled away.
const DEPARTED_KEPT: usize = 16;

/// What this core has last heard from one journal about one Ingestor.
#[derive(Clone, Debug)]
pub(crate) struct JournalReport {
    pub(crate) log: LogId,
    pub(crate) gateway: Arc<str>,
    pub(crate) counts: ReportedCounts,
    /// For how long it can't be reached. `None`: it can.
    pub(crate) outage: Option<Duration>,
    /// True if it is in this process, and so can't be missed.
    pub(crate) is_local: bool,
    /// True if its gateway has a store.
    pub(crate) has_store: bool,
    /// True if its gateway has come back with another journal.
    pub(crate) is_replaced: bool,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ReportedCounts {
    counts: JournalCounts,
    /// False while the gateway hasn't read the Ingestor, and so says nothing of its queues.
    has_queues: bool,
}

impl ReportedCounts {
    pub(crate) fn new(tally: &Tally, facts: Option<&IngestorState>) -> Self {
        Self {
            counts: arithmetic::of_report(tally, facts),
            has_queues: facts.is_some(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.counts == JournalCounts::default()
    }

    /// Returns the number of events that wait for a core.
    pub(crate) fn backlog(&self) -> u64 {
        u64::try_from(self.counts.backlog).unwrap_or(0)
    }
}

/// The counts of all journals that have had events of one Ingestor.
#[derive(Debug)]
pub(crate) struct CountsByJournal {
    /// In the order in which they got their first event.
    pub(super) entries: Vec<JournalCounts>,
    pub(crate) waiting: Vec<Waiting>,
    /// True if a gateway has a store. The status doesn't say which journals are in it.
    pub(super) has_store: bool,
}

impl CountsByJournal {
    /// Updates the entries of the `stored` status. A journal without a report counts as away for this core's `uptime`.
    pub(crate) fn new(
        stored: &IngestorStatus,
        reports: &[JournalReport],
        uptime: Duration,
        now: Millis,
    ) -> Self {
        let mut entries = stored.journals.clone();
        let mut backlogs = Vec::new();
        for report in reports {
            let entry = JournalCounts {
                log: report.log.to_string(),
                ..JournalCounts::default()
            };
            let has_events = !report.counts.is_empty();
            if has_events && !entries.iter().any(|it| it.log == entry.log) {
                entries.push(entry);
            }
        }
        for entry in &mut entries {
            let Some(log) = base::parse_journal_id(&entry.log) else {
                continue;
            };
            let report = reports.iter().find(|report| report.log == log);
            let listed = stored.waiting.iter().find(|it| it.log == entry.log);
            let outage = report.map_or(Some(uptime), |report| report.outage);
            entry.replaced |= has_successor(entry, log, reports);
            update_entry(entry, report, listed, outage);
            backlogs.push(GatewayBacklog {
                log,
                gateway: entry.gateway.as_str().into(),
                events: u64::try_from(waiting_events(entry, report, listed)).unwrap_or(0),
                copies: 0,
                // Zero would mean that it answers.
                lost_for: outage.map_or(Duration::ZERO, |it| it.max(Duration::from_millis(1))),
                written: false,
            });
        }
        let mut listed = stored.waiting.clone();
        listed
            .retain(|it| report_of(reports, &it.log).is_none_or(|report| report.outage.is_some()));
        let mut waiting = waiting(&backlogs, &listed, uptime, now);
        // A replaced journal is missing at once.
        for listed in waiting.iter_mut().filter(|it| it.missing_since.is_none()) {
            if entries.iter().any(|it| it.log == listed.log && it.replaced) {
                listed.missing_since = Some(to_timestamp(now).to_string());
            }
        }
        let mut journals = Self {
            entries,
            waiting,
            has_store: reports.iter().any(|report| report.has_store),
        };
        // Before that, a journal may only not have been found yet.
        if uptime >= MISSING {
            journals.sum_up_earlier(stored, reports);
        }
        journals
    }

    /// Moves into the entry [`EARLIER`] the oldest departed journals, and what the status has counted without an entry,
    /// as an older release does.
    fn sum_up_earlier(&mut self, stored: &IngestorStatus, reports: &[JournalReport]) {
        let mut parts = Vec::new();
        let may_tell_more = |it: &JournalReport| it.outage.is_none() && !it.counts.has_queues;
        if self.waiting_without_entry().next().is_none() && !reports.iter().any(may_tell_more) {
            let listed = arithmetic::sum(&self.entries);
            let unlisted = arithmetic::excess(arithmetic::of_status(stored), &listed);
            parts.extend(Some(unlisted).filter(|it| *it != JournalCounts::default()));
        }
        let has_departed = |entry: &JournalCounts| {
            entry.log != EARLIER && !entry.missing && report_of(reports, &entry.log).is_none()
        };
        let departed = self.entries.iter().filter(|it| has_departed(it)).count();
        let oldest_first = self.entries.extract_if(.., |it| has_departed(it));
        parts.extend(oldest_first.take(departed.saturating_sub(DEPARTED_KEPT)));
        if parts.is_empty() {
            return;
        }
        parts.extend(self.entries.extract_if(.., |it| it.log == EARLIER));
        let mut earlier = arithmetic::sum(&parts);
        EARLIER.clone_into(&mut earlier.log);
        earlier.abandoned = parts.iter().any(|it| it.abandoned);
        self.entries.insert(0, earlier);
    }

    /// Returns the journals of which only `status.waiting` knows, because the release or the CRD was older.
    fn waiting_without_entry(&self) -> impl Iterator<Item = &Waiting> {
        let has_no_entry = |it: &&Waiting| !self.entries.iter().any(|entry| entry.log == it.log);
        self.waiting.iter().filter(has_no_entry)
    }

    /// Returns the number of events that wait for a core, or of which it is unknown for what they wait.
    pub(crate) fn backlog(&self) -> u64 {
        let known = self
            .entries
            .iter()
            .filter(|it| !it.abandoned)
            .map(|it| it.backlog);
        let all = known.chain(self.waiting_without_entry().map(|it| it.events));
        all.flat_map(u64::try_from).fold(0, u64::saturating_add)
    }

    /// Replaces the counts of a status that was computed from the present gateways by those of all journals.
    pub(super) fn write_into(&self, status: &mut IngestorStatus, ingestor: &Ingestor) {
        let awaited = arithmetic::sum(self.entries.iter().filter(|it| !it.abandoned));
        // Only a gateway that is away may still have events for a Destination that was removed from the spec.
        for queue in awaited.destinations.iter().filter(|it| it.backlog > 0) {
            if !status.destinations.iter().any(|it| it.name == queue.name) {
                status.destinations.push(ForwardStatus {
                    name: queue.name.clone(),
                    ..ForwardStatus::default()
                });
            }
        }
        status.destinations.truncate(DESTINATIONS_IN_STATUS);
        let mut entries = self.entries.clone();
        let named = &ingestor.spec.output.destinations;
        for entry in &mut entries {
            entry.destinations.retain(|queue| {
                let is_lost = entry.abandoned && queue.backlog > 0;
                is_lost
                    || status.destinations.iter().any(|it| it.name == queue.name)
                    || named.iter().any(|it| it.name == queue.name)
            });
            entry.destinations.truncate(DESTINATIONS_IN_STATUS);
        }
        arithmetic::raise_status(status, &arithmetic::sum(&entries));
        let lost = arithmetic::sum(entries.iter().filter(|it| it.abandoned));
        let is_partial = self.waiting_without_entry().next().is_some();
        for entry in &mut status.destinations {
            let least_backlog = if is_partial { entry.backlog } else { 0 };
            entry.backlog = awaited.backlog_for(&entry.name).max(least_backlog);
            entry.lost = lost.backlog_for(&entry.name);
        }
        status.lost =
            Some(lost.unfinished().saturating_add(lost.dead_letters)).filter(|lost| *lost > 0);
        status.forwarded = forward::totals(&status.destinations);
        let of_mappings = status.counters.unwrap_or_default().dead_lettered;
        let dead_letters = status.destinations.iter().map(|entry| entry.dead_lettered);
        status.dead_lettered = Some(dead_letters.fold(of_mappings, i64::saturating_add));
        // Further journals count by their reports alone.
        entries.truncate(JOURNALS_IN_STATUS);
        status.journals = entries;
    }
}

fn report_of<'a>(reports: &'a [JournalReport], log: &str) -> Option<&'a JournalReport> {
    let log = base::parse_journal_id(log)?;
    reports.iter().find(|report| report.log == log)
}

/// Returns whether a gateway with a store answers with another local journal than that of `entry`. This needs no memory
/// of the old journal, which a core lacks if it has started since.
fn has_successor(entry: &JournalCounts, log: LogId, reports: &[JournalReport]) -> bool {
    let is_successor = |it: &JournalReport| {
        it.has_store && it.outage.is_none() && it.log != log && *it.gateway == *entry.gateway
    };
    entry.gateway.ends_with(LOCAL_SUFFIX) && reports.iter().any(is_successor)
}

/// Updates a journal's entry. `listed` is what the stored `status.waiting` has of it.
fn update_entry(
    entry: &mut JournalCounts,
    report: Option<&JournalReport>,
    listed: Option<&Waiting>,
    outage: Option<Duration>,
) {
    let has_news = report.is_some_and(|report| take_report(entry, report));
    let Some(outage) = outage else {
        (entry.missing, entry.replaced, entry.abandoned) = (false, false, false);
        return;
    };
    // Both lists are written together, and `zen-fabric abandon` may only change `status.waiting`.
    entry.abandoned = listed.is_none() && (entry.abandoned || entry.missing);
    if listed.is_none() && !entry.abandoned && !has_news {
        // If the entry has a backlog, an owner of an older release has seen its end.
        entry.backlog = 0;
        for queue in &mut entry.destinations {
            queue.backlog = 0;
        }
    }
    entry.replaced |= report.is_some_and(|report| report.is_replaced);
    let is_overdue =
        entry.replaced || outage >= MISSING || listed.is_some_and(|it| it.missing_since.is_some());
    let holds_events = entry.dead_letters > 0 || waiting_events(entry, report, listed) > 0;
    entry.missing = is_overdue && holds_events && !entry.abandoned;
}

/// Takes a report's numbers into the journal's entry. Returns whether a counter has risen.
fn take_report(entry: &mut JournalCounts, report: &JournalReport) -> bool {
    let ReportedCounts { counts, has_queues } = &report.counts;
    entry.gateway = report.gateway.to_string();
    let before = entry.clone();
    arithmetic::raise(entry, counts);
    let has_news = *entry != before;
    // The previous owner may have heard from the journal later than this core.
    if has_news || report.outage.is_none() {
        entry.backlog = counts.backlog;
        if *has_queues {
            entry.dead_letters = counts.dead_letters;
            for queue in &mut entry.destinations {
                queue.backlog = counts.backlog_for(&queue.name);
            }
        }
    }
    // A gateway reports its dead letters up to a second after its counters. In doubt, they are missed.
    entry.dead_letters = entry.dead_letters.max(counts.dead_letters);
    has_news
}

/// Returns the journal's number for `status.waiting`.
fn waiting_events(
    entry: &JournalCounts,
    report: Option<&JournalReport>,
    listed: Option<&Waiting>,
) -> i64 {
    if entry.abandoned || report.is_some_and(|report| report.is_local) {
        return 0;
    }
    // An owner of an older release has updated only `status.waiting`.
    let at_least = listed
        .filter(|_| report.is_none())
        .map_or(0, |it| it.events);
    // Nobody can replay the dead letters of a missing journal, so they wait for it like the other events.
    let dead_letters = if entry.missing { entry.dead_letters } else { 0 };
    entry
        .unfinished()
        .saturating_add(dead_letters)
        .max(at_least)
}

#[cfg(test)]
mod tests;
