//! Decides whether a change of an Ingestor's status has *mere counts*: numbers on which no program acts, and whose
//! write may therefore wait. Only a count's first rise never waits, although it costs the same. It does no I/O.
//!
//! The fields that may wait are copied into the stored status, which must then equal the new one. So a field that this
//! file doesn't name never waits.

use k8s_openapi::jiff::Timestamp;

use api::{
    Ingestor, IngestorStatus,
    destination::DestinationReason,
    drill,
    ingestor::{Counters, ForwardStatus, JournalCounts},
};
use base::LogId;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Price {
    pub(super) tokens: u32,
    /// False if the write is due at once, and pays with a debt if need be.
    pub(super) may_wait: bool,
}

/// Returns what writing the status `new` costs, or `None` if more than mere counts change. `answering` has the journals
/// that this core can reach.
pub(super) fn price(
    ingestor: &Ingestor,
    new: &IngestorStatus,
    answering: &[LogId],
) -> Option<Price> {
    let stored = ingestor.status.as_ref()?;
    if needs_fresh_counts(ingestor) || !differs_in_mere_counts(stored, new, answering) {
        return None;
    }
    // A Destination copies `sent` into its own status, which is one more write.
    let entries = stored.destinations.iter().zip(&new.destinations);
    let copied = entries.filter(|(stored, new)| stored.sent != new.sent);
    Some(Price {
        tokens: u32::try_from(1 + copied.count()).ok()?,
        may_wait: !has_first_rise(stored, new),
    })
}

/// A total's first rise never waits. For example, `erase` learns from a journal's `accepted` that it has a history.
/// Both statuses must list the same Destinations, and `new` may only have further journals at its end.
fn has_first_rise(stored: &IngestorStatus, new: &IngestorStatus) -> bool {
    let mut pairs = totals(stored).zip(totals(new));
    new.journals.len() > stored.journals.len() || pairs.any(|(stored, new)| stored == 0 && new != 0)
}

/// Returns the mere counts that only rise, of the whole Ingestor and of each journal.
fn totals(status: &IngestorStatus) -> impl Iterator<Item = i64> {
    let journals = status.journals.iter();
    let counters = journals.clone().map(|journal| &journal.counters);
    let queues = journals.flat_map(|journal| &journal.destinations);
    let entries = status.destinations.iter();
    counters
        .chain(&status.counters)
        .flat_map(|it| [it.accepted, it.observed, it.filtered, it.deduplicated])
        .chain(queues.flat_map(|it| [it.queued, it.sent]))
        .chain(entries.flat_map(|it| [it.queued, it.sent]))
}

/// Returns whether a program acts on the Ingestor's counts. Ordered queues learn from them which gateways may have
/// earlier events, `region drain` takes unchanged counts for silence, and drills wait for exact ones. A finding with
/// `untilAbsentFor` is removed only once `lastEventTime` shows a later report.
fn needs_fresh_counts(ingestor: &Ingestor) -> bool {
    let (spec, name) = (&ingestor.spec, ingestor.metadata.name.as_deref());
    spec.output.destinations.iter().any(|entry| entry.ordered)
        || spec.placement.is_some()
        || spec.dedup.until_absent_for.is_some()
        || matches!(name, Some(drill::NAME | drill::SINK))
}

fn differs_in_mere_counts(
    stored: &IngestorStatus,
    new: &IngestorStatus,
    answering: &[LogId],
) -> bool {
    // Without `journals`, nothing says whose counts have changed.
    if stored.journals.is_empty() {
        return false;
    }
    // An incident takes a `sent` above the stored one as proof that events arrive right now.
    if !stored.incidents.is_empty() {
        return false;
    }
    // Whoever is on call reads the backlog of such an entry.
    if new.destinations.iter().any(is_behind) {
        return false;
    }
    let answers = |log: &str| base::parse_journal_id(log).is_some_and(|id| answering.contains(&id));
    let (mut patched, mut new) = (stored.clone(), new.clone());
    for (journal, new) in patched.journals.iter_mut().zip(&new.journals) {
        if answers(&journal.log) {
            copy_journal(journal, new);
        }
    }
    let added = new.journals.iter().skip(stored.journals.len());
    patched.journals.extend(added.cloned());
    copy_sums(&mut patched, &new);
    for waiting in [&mut patched.waiting, &mut new.waiting] {
        waiting.retain(|entry| entry.missing_since.is_some() || !answers(&entry.log));
    }
    patched == new
}

fn copy_journal(journal: &mut JournalCounts, new: &JournalCounts) {
    copy_counters(&mut journal.counters, &new.counters);
    journal.backlog = new.backlog;
    for (queue, new) in journal.destinations.iter_mut().zip(&new.destinations) {
        queue.queued = new.queued;
        queue.sent = new.sent;
        queue.backlog = new.backlog;
    }
}

fn copy_sums(status: &mut IngestorStatus, new: &IngestorStatus) {
    if let (Some(counters), Some(new)) = (&mut status.counters, &new.counters) {
        copy_counters(counters, new);
    }
    status.backlog = new.backlog;
    status.forwarded = new.forwarded;
    // `check` warns that the endpoint only refuses requests until the status shows a later event.
    if !was_last_request_refused(status) {
        status.last_event_time.clone_from(&new.last_event_time);
    }
    if let (Some(history), Some(new)) = (&mut status.history, &new.history) {
        history.bytes = new.bytes;
        history.since.clone_from(&new.since);
    }
    for (entry, new) in status.destinations.iter_mut().zip(&new.destinations) {
        entry.queued = new.queued;
        entry.sent = new.sent;
        entry.backlog = new.backlog;
        if works_or_fails_briefly(entry) && works_or_fails_briefly(new) {
            entry.reason.clone_from(&new.reason);
            entry.message.clone_from(&new.message);
        }
    }
}

const fn copy_counters(counters: &mut Counters, new: &Counters) {
    counters.accepted = new.accepted;
    counters.observed = new.observed;
    counters.filtered = new.filtered;
    counters.deduplicated = new.deduplicated;
}

fn was_last_request_refused(status: &IngestorStatus) -> bool {
    let parse = |time: &str| time.parse::<Timestamp>().ok();
    let accepted_at = status.last_event_time.as_deref().and_then(parse);
    let mut refusals = status.refused_requests.iter();
    refusals.any(|refused| parse(&refused.last_time) > accepted_at)
}

/// Returns whether events wait, and neither the spec nor a short failure explains it.
fn is_behind(entry: &ForwardStatus) -> bool {
    let is_intended = |reason: &String| {
        *reason == DestinationReason::Disabled || *reason == DestinationReason::RateLimited
    };
    entry.backlog > 0
        && !works_or_fails_briefly(entry)
        && !entry.reason.as_ref().is_some_and(is_intended)
}

/// Returns whether deliveries work, or the receiver has only just begun to fail.
/// Other reasons, and an event that breaks connections, may show in the Destination's conditions.
fn works_or_fails_briefly(entry: &ForwardStatus) -> bool {
    let blames_receiver = |reason: &String| {
        *reason == DestinationReason::ReceiverFails || *reason == DestinationReason::Unreachable
    };
    entry.reason.as_ref().is_none_or(blames_receiver)
        && entry.behind_since.is_none()
        && entry.breaking_event.is_none()
}

#[cfg(test)]
mod tests;
