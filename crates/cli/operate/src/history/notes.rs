//! Collects what a gateway's answers lack.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use jiff::Timestamp;

use crate::{
    events::one_line,
    note::{Field, Note},
    process::Client,
    terminal::count_events,
};
use admin::history::Progress;
use command::Streams;

/// Number of names that a note lists.
const MAX_NAMES: usize = 3;

/// What was noticed in the answers of all gateways. One note stands for all that say the same.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// The notes that haven't been taken yet, in their order.
    pending: Vec<Note>,
    /// Those that are said only once, and have been queued.
    told: BTreeSet<Note>,
    /// True if a file lacks events, or a history `is_late`.
    pub(crate) has_gaps: bool,
    /// True if a history hadn't caught up with its journal.
    pub(crate) is_late: bool,
    failures: u64,
    first_failure: Option<String>,
    /// The time from which each history is complete, by Ingestor and gateway.
    beginnings: BTreeMap<(String, String), Timestamp>,
    /// The Ingestors with only recent events in memory.
    in_memory: BTreeSet<String>,
    /// The Ingestors whose delivered events aren't known, by the reason.
    without_history: BTreeMap<String, BTreeSet<String>>,
    /// Refused requests, which only an empty result prints.
    refusals: BTreeSet<String>,
}

/// Returns `a, b, c and 2 more`.
fn list(names: &BTreeSet<String>) -> String {
    let first = names
        .iter()
        .take(MAX_NAMES)
        .map(String::as_str)
        .collect::<Vec<_>>()
        .join(", ");
    match names.len().saturating_sub(MAX_NAMES) {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

impl Notes {
    pub(crate) fn push(&mut self, note: Note) {
        self.pending.push(note);
    }

    pub(crate) fn take(&mut self) -> Vec<Note> {
        std::mem::take(&mut self.pending)
    }

    pub(crate) fn print(&mut self, streams: &mut Streams<'_>) -> io::Result<()> {
        Note::print_all(&self.take(), streams)
    }

    /// Queues the warnings of an answer that are new, and keeps the rest for [`Self::summarize`].
    pub(crate) fn add(&mut self, client: &Client, ingestor: &str, progress: Progress) {
        let gateway = client.name().unwrap_or("the gateway");
        if progress.incomplete {
            self.in_memory.insert(ingestor.to_owned());
        } else {
            let history = self
                .beginnings
                .entry((ingestor.to_owned(), gateway.to_owned()));
            history.or_insert(progress.complete_since);
        }
        let refusals = progress.refused_requests.iter().map(|it| one_line(it));
        self.refusals.extend(
            refusals.map(|it| format!("{gateway} has refused requests, which aren't kept: {it}")),
        );
        let late = (progress.unsearched > 0).then(|| {
            format!(
                "the newest {} of {ingestor} weren't searched, since the history hasn't caught up: try again in a moment",
                count_events(usize::try_from(progress.unsearched).unwrap_or(usize::MAX))
            )
        });
        self.is_late |= late.is_some();
        for damage in progress.damage.into_iter().chain(late) {
            self.has_gaps = true;
            self.push_once(Note::Gap {
                source: gateway.to_owned(),
                reason: damage,
            });
        }
        self.add_failures(progress.failures, progress.first_failure);
    }

    pub(crate) fn add_failures(&mut self, count: u64, first: Option<String>) {
        self.failures += count;
        self.first_failure = self.first_failure.take().or(first);
    }

    pub(crate) fn add_without_history(&mut self, ingestor: &str, why: &str) {
        let ingestors = self.without_history.entry(why.to_owned()).or_default();
        ingestors.insert(ingestor.to_owned());
    }

    /// Takes over the notes of another namespace.
    pub(crate) fn absorb(&mut self, other: &mut Self) {
        self.add_failures(
            std::mem::take(&mut other.failures),
            other.first_failure.take(),
        );
        self.beginnings.append(&mut other.beginnings);
        self.in_memory.append(&mut other.in_memory);
        self.refusals.append(&mut other.refusals);
        for (why, ingestors) in std::mem::take(&mut other.without_history) {
            self.without_history
                .entry(why)
                .or_default()
                .extend(ingestors);
        }
    }

    /// Queues what all answers have in common, as far as it is new. `since` is the filter's.
    pub(crate) fn summarize(&mut self, since: Option<Timestamp>) {
        let mut notes = Vec::new();
        if !self.in_memory.is_empty() {
            let verb = if self.in_memory.len() == 1 {
                "has"
            } else {
                "have"
            };
            notes.push(format!(
                "{} {verb} no spec.output.keepFor, so gateways have only some recent events in memory, and no attempts",
                list(&self.in_memory)
            ));
        }
        for (why, ingestors) in &self.without_history {
            notes.push(format!(
                "delivered events of {} are left out, since {why}",
                list(ingestors)
            ));
        }
        for text in notes {
            self.push_once(Note::Remark(text));
        }
        if let Some(late) = since.and_then(|since| self.latest_beginning(since)) {
            let text = format!("is before the history begins: {late}");
            self.push_once(Note::About(Field::Since, text));
        }
    }

    fn push_once(&mut self, note: Note) {
        if self.told.insert(note.clone()) {
            self.push(note);
        }
    }

    /// Names the history that begins last, and counts the others that begin after `time`.
    fn latest_beginning(&self, time: Timestamp) -> Option<String> {
        let later = self.beginnings.iter().filter(|(_, since)| **since > time);
        let ((ingestor, gateway), since) = later.clone().max_by_key(|(_, since)| **since)?;
        let others = match later.count() - 1 {
            0 => String::new(),
            1 => "; 1 other history begins earlier".to_owned(),
            count => format!("; {count} other histories begin earlier"),
        };
        Some(format!(
            "{gateway} has all events of {ingestor} only since {since:.3}{others}"
        ))
    }

    /// Queues the reasons for which an event may be missing, unless [`Self::summarize`] has.
    pub(crate) fn explain_empty_result(&mut self, since: Option<Timestamp>) {
        let is_told = since.is_some_and(|since| self.latest_beginning(since).is_some());
        let beginning = self.latest_beginning(Timestamp::MIN).filter(|_| !is_told);
        let reasons = beginning.into_iter().chain(self.refusals.iter().cloned());
        self.pending.extend(reasons.map(Note::Remark));
    }

    /// Says on how many events an expression has failed.
    pub(crate) fn failures(&self) -> Option<Note> {
        let (count, first) = (self.failures, one_line(self.first_failure.as_ref()?));
        Some(Note::Remark(format!(
            "an expression has failed on {count} events, such as {first}"
        )))
    }

    pub(crate) fn summarize_failures(&mut self) {
        self.pending.extend(self.failures());
    }
}
