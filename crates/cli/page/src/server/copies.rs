//! Says what became of an event's copies for Destinations: by the history's record, or else by the journal.

use base::{HISTORY_QUEUE, Position, QueueId, RecordId, pace::is_pacing_reason};
use journal::facts::{ForwardProblem, ForwardState};
use ops::{
    admin::history::{self as wire, OBSERVATIONS, Outcome},
    recent::{Kind, RecentEvent, Row},
};
use serde::Serialize;

use super::PageServer;
use crate::forwards::{self, CopyState};

/// What became of an event at one Destination.
#[derive(Serialize)]
pub(super) struct Delivery {
    destination: String,
    word: &'static str,
    /// The receiver's last answer, or why it got nothing.
    answer: Option<String>,
    /// A line for each stored attempt.
    attempts: Vec<String>,
}

/// An event's deliveries as the history has recorded them. `None`: the event isn't in the history.
pub(super) type Recorded<'a> = Option<&'a [wire::Delivery]>;

impl PageServer {
    /// Adds to `row`, which is about an event's Observation, what became of the event's copies for Destinations.
    pub(super) fn with_copies(&self, row: Row, event: &RecentEvent, recorded: Recorded<'_>) -> Row {
        let mapping = self.current_mapping(&event.record.event.ingestor);
        let compiled = mapping.and_then(|mapping| mapping.compiled);
        let only_forwards = compiled.is_some_and(|it| !it.spec().makes_observations());
        let own = (!only_forwards || row.kind == Kind::Made).then_some(row);
        let copies = self.copy_states(event, recorded);
        let only_keeps = own.is_none() && copies.is_empty() && !event.forward_queues.is_empty();
        let mut row = forwards::forwarded_row(own, &copies);
        let has_entries = || {
            self.fact_source
                .facts(&event.record.event.ingestor)
                .is_some_and(|it| it.entries().next().is_some())
        };
        if only_keeps && !has_entries() {
            (row.word, row.rest) = ("Kept", "in the history".to_owned());
        }
        row
    }

    /// Returns what became of an event at each Destination that got a copy, or that is among today's `entries`.
    pub(super) async fn deliveries(
        &self,
        event: &RecentEvent,
        recorded: Recorded<'_>,
        entries: &[ForwardState],
    ) -> Vec<Delivery> {
        let mut deliveries = Vec::new();
        if event.is_repeat {
            return deliveries;
        }
        for (name, state) in self.copy_states(event, recorded) {
            let (word, answer) = match state {
                CopyState::Sent => ("Sent", None),
                CopyState::Unknown => ("Unknown", Some("no attempt is on record".to_owned())),
                CopyState::Replayed => ("Failed, and queued again", None),
                CopyState::Waits => {
                    let entry = entries.iter().find(|entry| entry.name == name);
                    let failure = entry.and_then(ForwardState::explained_failure);
                    let describe = |it: &ForwardProblem| {
                        if is_pacing_reason(&it.reason) {
                            it.message.clone()
                        } else {
                            format!("the queue's last failure: {}", it.message)
                        }
                    };
                    ("Waits", failure.as_ref().map(describe))
                }
                CopyState::DeadLetter => ("Failed", self.last_answer(event, name).await),
            };
            let stored = recorded
                .into_iter()
                .flatten()
                .filter(|it| it.destination == name);
            let describe = |it: &wire::Attempt| format!("{:.3} {}", it.at, it.summary());
            let attempts: Vec<_> = stored.flat_map(|it| &it.attempts).map(describe).collect();
            deliveries.push(Delivery {
                destination: name.to_owned(),
                word,
                answer: answer.filter(|_| state != CopyState::Unknown || attempts.is_empty()),
                attempts,
            });
        }
        for entry in entries.iter().filter(|entry| !entry.is_removed) {
            if !deliveries.iter().any(|it| it.destination == entry.name) {
                let answer = Some("its `when` was false, or it was added later".to_owned());
                deliveries.push(Delivery {
                    destination: entry.name.clone(),
                    word: "Not sent",
                    answer,
                    attempts: Vec::new(),
                });
            }
        }
        deliveries
    }

    async fn last_answer(&self, event: &RecentEvent, destination: &str) -> Option<String> {
        let (_, queue, copy) = copies(event).find(|(name, ..)| *name == destination)?;
        let dead_letter = self
            .journal
            .letter(self.journal.unsettled(copy).pop()?)
            .await?;
        // Another event can lie between the copies of a large shared one.
        let is_own = dead_letter.event.ingestor == *queue
            && dead_letter.event.event_id == event.record.event.event_id;
        is_own.then_some(dead_letter.letter.message)
    }

    /// Returns the Destinations for which an event was queued, each with the state of its copy.
    fn copy_states<'a>(
        &self,
        event: &'a RecentEvent,
        recorded: Recorded<'a>,
    ) -> Vec<(&'a str, CopyState)> {
        let Some(recorded) = recorded else {
            let state = |(name, queue, copy)| (name, self.state_of_recent(event, queue, copy));
            return copies(event).map(state).collect();
        };
        let forwarded = recorded.iter().filter(|it| it.destination != OBSERVATIONS);
        let queued = forwarded.filter(|it| it.outcome != Outcome::Skipped);
        queued
            .map(|it| (&*it.destination, CopyState::of(it.outcome)))
            .collect()
    }

    /// Tells the state of a copy that this process has accepted. It has no attempts to go by, but the journal knows up
    /// to which position events or dead letters were removed.
    fn state_of_recent(&self, event: &RecentEvent, queue: &QueueId, copy: RecordId) -> CopyState {
        let Some(queues) = self.journal.forward_queues() else {
            return CopyState::Unknown;
        };
        let request = &event.record.event;
        let is_shared = || {
            queues
                .fan_out()
                .is_some_and(|it| it.is_subscriber(&request.ingestor))
        };
        let has_dead_letter = || {
            let mut letters = self.journal.unsettled(copy).into_iter();
            letters.any(|it| queues.letter_owner(it).as_ref() == Some(queue))
        };
        // The copies of a large shared event may have had writes of their own, so `copy` may be another event's.
        if !event.has_payload && is_shared() && !has_dead_letter() {
            let tally = self.journal.tally(queue);
            return if !queues
                .waiting_accepted_at(queue, &[request.accepted_at])
                .is_empty()
            {
                CopyState::Waits
            } else if history::has_sent_all(&tally) {
                CopyState::Sent
            } else {
                CopyState::Unknown
            };
        }
        let previous = copy.position.0.checked_sub(1).map(Position);
        let next_waiting = queues.oldest_after(queue, previous);
        if next_waiting.is_some_and(|next| next.position == copy.position) {
            return CopyState::Waits;
        }
        if queues.is_replayed(copy.position).is_some() {
            let is_replayed = self.journal.unsettled(copy).is_empty();
            return if is_replayed {
                CopyState::Replayed
            } else {
                CopyState::DeadLetter
            };
        }
        let counts = queues
            .letter_counts()
            .into_iter()
            .filter(|(id, _)| id == queue);
        let mut removals = counts
            .flat_map(|(_, it)| [it.discarded, it.evicted])
            .flatten();
        let may_be_removed = removals.any(|removed| copy.position <= removed.highest_position);
        let (tally, age) = (
            self.journal.tally(queue),
            self.clock.now().since(event.record.event.accepted_at),
        );
        let may_have_expired = age > self.dead_letter_ttl && tally.dead_lettered > 0;
        let may_have_moved = tally.deduplicated > 0;
        if may_be_removed || may_have_expired || may_have_moved || tally.damaged > 0 {
            CopyState::Unknown
        } else {
            CopyState::Sent
        }
    }
}

/// Returns an event's copies for Destinations, each with the Destination's name and its queue.
fn copies(event: &RecentEvent) -> impl Iterator<Item = (&str, &QueueId, RecordId)> {
    let copies = event.forward_queues.iter().zip(forwards::copy_ids(event));
    copies.filter_map(|(queue, copy)| {
        let (_, name) = queue.split_forward_queue()?;
        (name != HISTORY_QUEUE).then_some((name, queue, copy))
    })
}
