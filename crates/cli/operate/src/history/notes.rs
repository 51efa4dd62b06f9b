//! Tells the user what a gateway's answers lack.

use std::{collections::BTreeSet, io};

use crate::{events::one_line, process::Client, terminal::count_events};
use command::Streams;
use ops::admin::history::{Progress, Selection};

/// What was noticed in the answers of all gateways.
#[derive(Debug, Default)]
pub(crate) struct Notes {
    /// Pods whose beginning was checked, and damage that was printed.
    told: BTreeSet<String>,
    /// True if a file lacks events, or a history `is_late`.
    pub(crate) has_gaps: bool,
    /// True if a history hadn't caught up with its journal.
    pub(crate) is_late: bool,
    failures: u64,
    first_failure: Option<String>,
    /// Reasons for which an event may be missing, which only an empty result prints.
    explanations: BTreeSet<String>,
}

impl Notes {
    /// Prints the warnings of an answer that are new.
    pub(crate) fn add(
        &mut self,
        client: &Client,
        selection: &Selection,
        progress: Progress,
        streams: &mut Streams<'_>,
    ) -> io::Result<()> {
        let gateway = client.name().unwrap_or("the gateway");
        let complete_since = progress.complete_since;
        let is_first_answer = self.told.insert(gateway.to_owned());
        let ingestor = &selection.ingestor;
        let beginning =
            format!("{gateway} has all events of {ingestor} only since {complete_since:.3}");
        if is_first_answer && progress.incomplete {
            writeln!(
                streams.err,
                "note: {ingestor} has no spec.output.keepFor, so {gateway} has only some recent events in memory, and no attempts"
            )?;
        } else if is_first_answer && selection.since.is_some_and(|since| since < complete_since) {
            writeln!(
                streams.err,
                "note: --since is before the history begins: {beginning}"
            )?;
        } else if is_first_answer {
            self.explanations.insert(beginning);
        }
        let refusals = progress.refused_requests.iter().map(|it| one_line(it));
        self.explanations.extend(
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
            let warning = format!("warning: in {gateway}, {damage}");
            if self.told.insert(warning.clone()) {
                writeln!(streams.err, "{warning}")?;
            }
        }
        self.add_failures(progress.failures, progress.first_failure);
        Ok(())
    }

    pub(crate) fn add_failures(&mut self, count: u64, first: Option<String>) {
        self.failures += count;
        self.first_failure = self.first_failure.take().or(first);
    }

    pub(crate) fn explain_empty_result(&self, streams: &mut Streams<'_>) -> io::Result<()> {
        let mut notes = self.explanations.iter();
        notes.try_for_each(|note| writeln!(streams.err, "note: {note}"))
    }

    pub(crate) fn print_failures(&self, streams: &mut Streams<'_>) -> io::Result<()> {
        let Some(first) = &self.first_failure else {
            return Ok(());
        };
        let (count, first) = (self.failures, one_line(first));
        writeln!(
            streams.err,
            "note: an expression has failed on {count} events, such as {first}"
        )
    }
}
