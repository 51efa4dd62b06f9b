//! Converts, adds and compares the counts of journals, field by field.

use crate::status::{counters, saturating_i64};
use api::{
    IngestorStatus,
    ingestor::{JournalCounts, QueueCounts},
};
use journal::Tally;
use reports::facts::IngestorState;

/// Returns the counts in a gateway's report. Queues that never had an event are left out.
pub(super) fn of_report(tally: &Tally, facts: Option<&IngestorState>) -> JournalCounts {
    let mut counts = JournalCounts {
        counters: counters(tally, None),
        backlog: saturating_i64(tally.backlog),
        ..JournalCounts::default()
    };
    let Some(facts) = facts else {
        return counts;
    };
    counts.evicted_dead_letters = saturating_i64(facts.journal_usage.evicted_dead_letters);
    counts.dead_letters = saturating_i64(facts.journal_usage.dead_letters);
    for state in facts.destinations.iter().filter(|state| state.queued > 0) {
        let mut queue = empty_queue(&state.name);
        queue.queued = saturating_i64(state.queued);
        queue.sent = saturating_i64(state.sent);
        queue.dead_lettered = saturating_i64(state.dead_lettered);
        queue.damaged = saturating_i64(state.damaged);
        queue.dropped = saturating_i64(state.dropped);
        queue.discarded_dead_letters = saturating_i64(state.discarded_dead_letters);
        queue.backlog = saturating_i64(state.backlog);
        counts.destinations.push(queue);
    }
    counts
}

/// Returns the counters that a status shows for all journals together.
pub(super) fn of_status(status: &IngestorStatus) -> JournalCounts {
    let mut counts = JournalCounts {
        counters: status.counters.unwrap_or_default(),
        evicted_dead_letters: status
            .evicted_dead_letters
            .as_ref()
            .map_or(0, |it| it.count),
        ..JournalCounts::default()
    };
    for entry in &status.destinations {
        let mut queue = empty_queue(&entry.name);
        queue.queued = entry.queued;
        queue.sent = entry.sent;
        queue.dead_lettered = entry.dead_lettered;
        queue.damaged = entry.damaged;
        queue.dropped = entry.dropped;
        queue.discarded_dead_letters = entry.discarded_dead_letters;
        counts.destinations.push(queue);
    }
    counts
}

/// Raises the counters of a status to those of `sum`.
pub(super) fn raise_status(status: &mut IngestorStatus, sum: &JournalCounts) {
    let mut raised = of_status(status);
    raise(&mut raised, sum);
    status.counters = Some(raised.counters);
    if let Some(evicted) = &mut status.evicted_dead_letters {
        evicted.count = raised.evicted_dead_letters;
    }
    for (entry, queue) in status.destinations.iter_mut().zip(raised.destinations) {
        entry.queued = queue.queued;
        entry.sent = queue.sent;
        entry.dead_lettered = queue.dead_lettered;
        entry.damaged = queue.damaged;
        entry.dropped = queue.dropped;
        entry.discarded_dead_letters = queue.discarded_dead_letters;
    }
}

/// Raises each counter to that of `other`. Backlogs stay.
pub(super) fn raise(counts: &mut JournalCounts, other: &JournalCounts) {
    combine_counters(counts, other, i64::max);
}

/// Returns by how much each counter exceeds that of `other`.
pub(super) fn excess(mut counts: JournalCounts, other: &JournalCounts) -> JournalCounts {
    combine_counters(&mut counts, other, |own, other| {
        own.saturating_sub(other).max(0)
    });
    counts
        .destinations
        .retain(|queue| *queue != empty_queue(&queue.name));
    counts
}

/// Adds up counters, backlogs and dead letters.
pub(super) fn sum<'a>(journals: impl IntoIterator<Item = &'a JournalCounts>) -> JournalCounts {
    let mut sum = JournalCounts::default();
    for journal in journals {
        combine_counters(&mut sum, journal, i64::saturating_add);
        sum.backlog = sum.backlog.saturating_add(journal.backlog);
        sum.dead_letters = sum.dead_letters.saturating_add(journal.dead_letters);
        for queue in &mut sum.destinations {
            queue.backlog = queue
                .backlog
                .saturating_add(journal.backlog_for(&queue.name));
        }
    }
    sum
}

fn empty_queue(name: &str) -> QueueCounts {
    let mut queue = QueueCounts::default();
    name.clone_into(&mut queue.name);
    queue
}

/// Combines the numbers that only rise. Queues that `counts` lacks are added at its end.
fn combine_counters(
    counts: &mut JournalCounts,
    other: &JournalCounts,
    combine: fn(i64, i64) -> i64,
) {
    let apply = |own: &mut i64, other: i64| *own = combine(*own, other);
    let own = &mut counts.counters;
    apply(&mut own.accepted, other.counters.accepted);
    apply(&mut own.observed, other.counters.observed);
    apply(&mut own.filtered, other.counters.filtered);
    apply(&mut own.deduplicated, other.counters.deduplicated);
    apply(&mut own.dead_lettered, other.counters.dead_lettered);
    apply(&mut own.damaged, other.counters.damaged);
    apply(&mut counts.evicted_dead_letters, other.evicted_dead_letters);
    let queues = &mut counts.destinations;
    for other in &other.destinations {
        if !queues.iter().any(|own| own.name == other.name) {
            queues.push(empty_queue(&other.name));
        }
        if let Some(own) = queues.iter_mut().find(|own| own.name == other.name) {
            apply(&mut own.queued, other.queued);
            apply(&mut own.sent, other.sent);
            apply(&mut own.dead_lettered, other.dead_lettered);
            apply(&mut own.damaged, other.damaged);
            apply(&mut own.dropped, other.dropped);
            apply(
                &mut own.discarded_dead_letters,
                other.discarded_dead_letters,
            );
        }
    }
}
