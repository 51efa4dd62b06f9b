//! Adds the states of forward queues to the facts of their Ingestors.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, HashMap},
    num::NonZeroUsize,
    time::{Duration, Instant},
};

use super::StatusTable;
use api::{
    condition::Reason,
    decision::Identity,
    ingestor::forward_reasons::{EVENTS_DROPPED, SHAPING_WARNING},
};
use base::{DestinationUid, IngestorUid, QueueId};
use journal::changes::{ChangeSet, Changes, Cursor};
use outbound::forward::{
    EntryOrder, EntryPolicy, EntryState, ForwardStates, IngestorTable, Orphaned,
};
use region::failover::QueueSample;
use reports::facts::{ForwardProblem, ForwardState, IngestorState, ReplyMode};

/// Time for which a status shows a dead letter or a failed expression, as it does for those of Observations.
const PROBLEM_SHOWN_FOR: Duration = Duration::from_mins(10);

/// Shortest time until a shown problem is replaced. Messages may all differ, and each costs a status write.
const PROBLEM_REPLACED_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(super) struct ForwardFacts {
    /// True once all Ingestors are read, so that an unknown one is a deleted one.
    pub(super) are_ingestors_listed: bool,
    /// The exceptions: Ingestors of a stored journal that the gateway has yet to see.
    pub(super) unseen: BTreeMap<IngestorUid, Identity>,
    /// Why they are still unseen. `None`: the gateway hasn't asked yet.
    why_unseen: Option<String>,
    /// The Ingestors whose entries may have another state or policy.
    pub(super) changed_entries: Changes<IngestorUid>,
    /// Deleted Ingestors with unhandled dead letters, and without a successor.
    orphaned: HashMap<IngestorUid, Orphaned>,
    by_ingestor: HashMap<IngestorUid, Vec<ForwardState>>,
    orphans_by_destination: HashMap<DestinationUid, Vec<ForwardState>>,
    problems_by_queue: HashMap<QueueId, (Instant, ForwardProblem)>,
}

impl ForwardFacts {
    /// Returns whether an Ingestor without facts may still get some.
    fn is_awaited(&self, ingestor: &IngestorUid) -> bool {
        !self.are_ingestors_listed || self.unseen.contains_key(ingestor)
    }

    /// Adds the queues' states to an Ingestor's `entries`, and appends removed entries that are still reported.
    pub(super) fn fill_in(&self, ingestor: &IngestorUid, entries: &mut Vec<ForwardState>) {
        for state in self.by_ingestor.get(ingestor).into_iter().flatten() {
            match entries.iter_mut().find(|entry| entry.name == state.name) {
                Some(entry) => *entry = with_report(std::mem::take(entry), state.clone()),
                None => entries.push(ForwardState {
                    is_removed: true,
                    ..state.clone()
                }),
            }
        }
    }

    /// Returns the queues that deleted Ingestors have left for a Destination, in the form that reaches the cores.
    pub(super) fn orphans_of(&self, destination: &DestinationUid) -> Option<IngestorState> {
        Some(IngestorState {
            destinations: self.orphans_by_destination.get(destination)?.clone(),
            is_of_destination: true,
            ..IngestorState::default()
        })
    }

    pub(super) fn destinations_with_orphans(&self) -> impl Iterator<Item = &DestinationUid> {
        self.orphans_by_destination.keys()
    }
}

/// Joins the settings of an entry with the report of its queue, which has none of them. It names every field, so that
/// a new one can't be forgotten: a move that misses `drops_oldest` loses events.
fn with_report(entry: ForwardState, report: ForwardState) -> ForwardState {
    // A mistake in an expression explains its failures better than they do.
    let is_explained = |it: &ForwardProblem| it.reason == Reason::ExpressionErrors.as_str();
    let mistake = entry
        .recent_problem
        .filter(|_| report.recent_problem.as_ref().is_none_or(is_explained));
    ForwardState {
        name: entry.name,
        is_removed: entry.is_removed,
        drops_oldest: entry.drops_oldest,
        is_awaited: entry.is_awaited,
        reply: entry.reply,
        is_ordered: entry.is_ordered,
        sharing_fault: entry.sharing_fault,
        recent_problem: mistake.or(report.recent_problem),
        may_repeat: report.may_repeat,
        queued: report.queued,
        sent: report.sent,
        dead_lettered: report.dead_lettered,
        damaged: report.damaged,
        dropped: report.dropped,
        backlog: report.backlog,
        discarded_dead_letters: report.discarded_dead_letters,
        destination_generation: report.destination_generation,
        host: report.host,
        failure: report.failure,
        failing_events: report.failing_events,
        breaking_event: report.breaking_event,
        waiting_since: report.waiting_since,
        letters: report.letters,
        last_letter_reason: report.last_letter_reason,
        behind_since: report.behind_since,
    }
}

impl StatusTable {
    pub(crate) fn mark_ingestors_listed(&self, unseen: BTreeMap<IngestorUid, Identity>) {
        let forwards = &mut self.state.write().forwards;
        (forwards.are_ingestors_listed, forwards.unseen) = (true, unseen);
        forwards.changed_entries.note_all();
    }

    pub(crate) fn is_deleted(&self, ingestor: &IngestorUid) -> bool {
        let state = self.state.read();
        !state.by_ingestor.contains_key(ingestor) && !state.forwards.is_awaited(ingestor)
    }

    pub(crate) fn ingestor_uids(&self) -> Vec<IngestorUid> {
        self.state.read().by_ingestor.keys().cloned().collect()
    }

    pub(crate) fn set_orphaned(&self, ingestors: HashMap<IngestorUid, Orphaned>) {
        self.state.write().forwards.orphaned = ingestors;
    }

    pub(crate) fn unseen(&self) -> BTreeMap<IngestorUid, Identity> {
        self.state.read().forwards.unseen.clone()
    }

    pub(crate) fn has_unseen(&self, matches: impl Fn(&IngestorUid) -> bool) -> bool {
        self.state.read().forwards.unseen.keys().any(matches)
    }

    pub(crate) fn mark_seen(&self, is_seen: impl Fn(&IngestorUid) -> bool) {
        let forwards = &mut self.state.write().forwards;
        for (uid, _) in forwards.unseen.extract_if(.., |uid, _| is_seen(uid)) {
            forwards.changed_entries.note(&uid);
        }
    }

    /// Returns whether this is the first explanation.
    pub(crate) fn explain_unseen(&self, why: String) -> bool {
        self.state
            .write()
            .forwards
            .why_unseen
            .replace(why)
            .is_none()
    }

    pub(crate) fn unseen_problem(&self) -> Option<String> {
        let forwards = &self.state.read().forwards;
        let (count, why) = (forwards.unseen.len(), forwards.why_unseen.as_ref()?);
        (count > 0).then(|| {
            format!(
                "it hasn't seen {count} of the journal's Ingestors, so their events wait: {why}"
            )
        })
    }

    /// Returns the progress of a queue, as of its last report.
    pub(crate) fn queue_sample(&self, ingestor: &IngestorUid, destination: &str) -> QueueSample {
        let state = self.state.read();
        let mut queues = state
            .forwards
            .by_ingestor
            .get(ingestor)
            .into_iter()
            .flatten();
        let queue = queues.find(|queue| queue.name == destination);
        queue.map_or_else(QueueSample::default, |queue| QueueSample {
            journal: None,
            behind_for: queue.behind_since.map(|at| self.clock.now().since(at)),
            queued: queue.queued,
            sent: queue.sent,
        })
    }

    /// Returns whether the last usable Destination of a queue allows repeats. `None`: it has had none.
    pub(crate) fn may_repeat(&self, queue: &QueueId) -> Option<bool> {
        let (ingestor, name) = queue.split_forward_queue()?;
        let state = self.state.read();
        let mut queues = state.forwards.by_ingestor.get(&ingestor)?.iter();
        queues.find(|it| it.name == name)?.may_repeat
    }

    /// Returns whether a new event would wait behind others, as of the queue's last report. Single events that fail
    /// hold up no other.
    pub(crate) fn is_queue_held_up(&self, ingestor: &IngestorUid, destination: &str) -> bool {
        let state = self.state.read();
        let queues = state.forwards.by_ingestor.get(ingestor).into_iter();
        let mut queues = queues.flatten().filter(|it| it.name == destination);
        queues.any(|it| {
            let waits = it.failure.is_some() || it.waiting_since.is_some();
            waits && it.backlog > 0 && it.failing_events.is_none()
        })
    }

    /// Returns the queues whose events wait because of a failure, each with the reason.
    pub(crate) fn failing_queues(&self) -> Vec<(QueueId, String)> {
        let mut failing = Vec::new();
        let forwards = &self.state.read().forwards;
        for (ingestor, states) in &forwards.by_ingestor {
            for state in states.iter().filter(|state| state.backlog > 0) {
                let queue = ingestor.forward_queue(&state.name);
                failing.extend(
                    state
                        .failure
                        .as_ref()
                        .filter(|failure| !base::pace::is_pacing_reason(&failure.reason))
                        .map(|failure| (queue, failure.reason.clone())),
                );
            }
        }
        failing
    }
}

impl IngestorTable for StatusTable {
    fn entry_state(&self, queue: &QueueId) -> EntryState {
        let state = self.state.read();
        let parts = queue.split_forward_queue();
        let Some((ingestor, name)) = parts.filter(|(uid, _)| !state.forwards.is_awaited(uid))
        else {
            return EntryState::Present;
        };
        match state.by_ingestor.get(&ingestor) {
            Some(facts) if facts.destinations.iter().any(|entry| entry.name == name) => {
                EntryState::Present
            }
            Some(_) => EntryState::Removed,
            None => EntryState::IngestorDeleted,
        }
    }

    fn is_refused(&self, queue: &QueueId) -> bool {
        queue.split_forward_queue().is_some_and(|(ingestor, _)| {
            let state = self.state.read();
            let facts = state.by_ingestor.get(&ingestor);
            facts.is_some_and(|it| it.refused.is_some())
        })
    }

    fn entry_policy(&self, queue: &QueueId) -> EntryPolicy {
        let state = self.state.read();
        let policy = queue.split_forward_queue().and_then(|(ingestor, name)| {
            let entries = &state.by_ingestor.get(&ingestor)?.destinations;
            let entry = entries.iter().find(|entry| entry.name == name)?;
            let dropping = entries.iter().filter(|entry| entry.drops_oldest).count();
            Some(EntryPolicy {
                dropping_entries: NonZeroUsize::new(dropping).filter(|_| entry.drops_oldest),
                is_awaited: entry.is_awaited,
                sharing_fault: entry.sharing_fault,
                orphaned: None,
                order: if entry.is_ordered {
                    EntryOrder::Ordered
                } else {
                    EntryOrder::Unordered
                },
            })
        });
        let owner = queue.split_forward_queue().map(|(uid, _)| uid);
        let order = if state.forwards.is_awaited(owner.as_ref().unwrap_or(queue)) {
            EntryOrder::Unknown
        } else {
            EntryOrder::Unordered
        };
        policy.unwrap_or_else(|| EntryPolicy {
            order,
            orphaned: state
                .forwards
                .orphaned
                .get(owner.as_ref().unwrap_or(queue))
                .copied(),
            ..EntryPolicy::default()
        })
    }

    fn reply_mode(&self, ingestor: &IngestorUid, destination: &str) -> Option<ReplyMode> {
        let state = self.state.read();
        let mut entries = state.by_ingestor.get(ingestor)?.destinations.iter();
        entries.find(|entry| entry.name == destination)?.reply
    }

    fn may_keep_history(&self, ingestor: &IngestorUid) -> bool {
        let state = self.state.read();
        let facts = state.by_ingestor.get(ingestor);
        // An unknown Ingestor is yet to be read, or deleted. Its history may have stayed.
        facts.is_none_or(|facts| facts.keep_for.is_some())
    }

    fn needing_visit(&self, cursor: Cursor) -> (Cursor, ChangeSet<IngestorUid>) {
        let forwards = &mut self.state.write().forwards;
        let (cursor, mut changed) = forwards.changed_entries.since(cursor);
        if let ChangeSet::These(uids) = &mut changed {
            let queues = forwards.problems_by_queue.keys();
            uids.extend(queues.filter_map(|queue| Some(queue.split_forward_queue()?.0)));
        }
        (cursor, changed)
    }

    fn set_forward_states(&self, states: ForwardStates) {
        let (visited, with_dead_letters) = (states.visited, states.with_dead_letters);
        let (mut states, orphans) = (states.by_ingestor, states.orphans_by_destination);
        let now = self.clock.instant();
        let mut guard = self.state.write();
        let data = &mut *guard;
        let problems = &mut data.forwards.problems_by_queue;
        problems.retain(|_, (at, _)| now.saturating_duration_since(*at) < PROBLEM_SHOWN_FOR);
        for (ingestor, queues) in &mut states {
            for queue in queues {
                let id = ingestor.forward_queue(&queue.name);
                let problem = problems.get(&id).filter(|(_, problem)| {
                    problem.reason != Reason::DeadLetters.as_str()
                        || with_dead_letters.contains(&id)
                });
                queue.recent_problem = problem.map(|(_, problem)| problem.clone());
            }
        }
        let visited = visited.into_iter().map(|ingestor| {
            let queues = states.remove(&ingestor);
            (ingestor, queues)
        });
        let mut has_changed = data.replace_some(|data| &mut data.forwards.by_ingestor, visited);
        let before = std::mem::take(&mut data.forwards.orphans_by_destination);
        for destination in before.keys().chain(orphans.keys()) {
            if before.get(destination) != orphans.get(destination) {
                data.change_feed.note(destination);
                has_changed = true;
            }
        }
        data.forwards.orphans_by_destination = orphans;
        drop(guard);
        if has_changed {
            self.notify_change();
        }
    }

    fn record_forward_problem(&self, queue: &QueueId, problem: ForwardProblem) {
        let now = self.clock.instant();
        let problems = &mut self.state.write().forwards.problems_by_queue;
        // Lost events matter most, so no other problem hides them. A warning hides nothing.
        let severity = |it: &ForwardProblem| match it.reason.as_str() {
            EVENTS_DROPPED => 2_u8,
            SHAPING_WARNING => 0,
            _ => 1,
        };
        let stays = |(at, shown): &(Instant, ForwardProblem)| {
            let age = now.saturating_duration_since(*at);
            match severity(shown).cmp(&severity(&problem)) {
                Ordering::Greater => age < PROBLEM_SHOWN_FOR,
                Ordering::Less => false,
                Ordering::Equal => age < PROBLEM_REPLACED_AFTER,
            }
        };
        if !problems.get(queue).is_some_and(stays) {
            problems.insert(queue.clone(), (now, problem));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_keeps_its_settings_when_its_queue_reports() {
        let entry = ForwardState {
            name: "billing".to_owned(),
            drops_oldest: true,
            is_awaited: true,
            reply: Some(ReplyMode::WithFallback),
            is_ordered: true,
            sharing_fault: Some("why"),
            ..ForwardState::default()
        };
        let report = ForwardState {
            name: entry.name.clone(),
            backlog: 7,
            ..ForwardState::default()
        };
        let ingestor = IngestorUid("hook".into());
        let mut facts = ForwardFacts::default();
        facts.by_ingestor.insert(ingestor.clone(), vec![report]);
        let mut entries = vec![entry.clone()];
        facts.fill_in(&ingestor, &mut entries);
        assert_eq!(
            entries,
            [ForwardState {
                backlog: 7,
                ..entry
            }]
        );
    }
}
