//! Finds out what became of events at each Destination, from their stored attempts and from the journal.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    History, KeptEvent,
    attempts::{AttemptCollector, AttemptSummary, EventKey, for_each_line, key_of},
    moves::replays_in,
    outcome::{Evidence, has_sent_all},
    store::FileView,
};
use admin::history::{Delivery, Outcome};
use base::{IngestorUid, Millis, RecordId};
use decide::forward::owed::RECEIVER_NAME;
use reports::facts::IngestorState;

/// Number of attempts to one Destination that an answer has, over all its events. The newest ones are kept.
const MAX_ATTEMPTS: usize = 512;

/// How much to say about each delivery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    Outcome,
    Attempts,
}

/// The journal's facts about the copy that a Destination got when the event came.
#[derive(Clone, Copy)]
struct FirstCopy {
    is_queued: bool,
    record: Option<RecordId>,
    is_shared: bool,
}

/// Returns whether an entry's Destination has `subscribers`.
pub(crate) fn is_shared(state: &IngestorState, destination: &str) -> bool {
    let mut queues = state.destinations.iter();
    queues.any(|it| it.name == destination && it.host.as_deref() == Some(RECEIVER_NAME))
}

impl History {
    /// Returns the deliveries of each of these events of one Ingestor, with those to its Observations last.
    pub async fn deliveries(&self, events: &[KeptEvent], detail: Detail) -> Vec<Vec<Delivery>> {
        let mut all = Vec::new();
        // The events of a deleted predecessor have its UID, and were in its queues.
        for part in events.chunk_by(|one, next| one.event.ingestor == next.event.ingestor) {
            all.extend(
                self.deliveries_by(part, detail, KeptEvent::own_record)
                    .await,
            );
        }
        all
    }

    /// `own_record` finds an event in its Ingestor's own queue.
    pub(crate) async fn deliveries_by(
        &self,
        events: &[KeptEvent],
        detail: Detail,
        own_record: fn(&KeptEvent) -> RecordId,
    ) -> Vec<Vec<Delivery>> {
        let Some(uid) = events.first().map(|kept| &kept.event.ingestor) else {
            return Vec::new();
        };
        // An attempt is recorded before its event leaves the queue. So in this order, none is missed in between.
        let mut queued = Vec::new();
        for kept in events {
            queued.push(self.waiting_destinations(kept).await);
        }
        let moved = self.waiting_elsewhere(events).await;
        let (attempts, attempts_since) = self.attempts_of(uid, events, detail).await;
        let state = self.gateway.ingestors.facts(uid).unwrap_or_default();
        let mut all = Vec::new();
        for (kept, queued) in events.iter().zip(queued) {
            tokio::task::yield_now().await;
            let mut summaries = attempts.of(&kept.event);
            let entries = state.entries().map(|entry| &entry.name);
            for name in kept.destinations.iter().chain(entries) {
                summaries.entry(name.clone()).or_default();
            }
            let mut deliveries = Vec::new();
            for (name, summary) in summaries {
                let is_queued = queued.contains(&&*name)
                    || moved.contains(&(name.clone(), key_of(&kept.event)));
                let copy = FirstCopy {
                    is_queued,
                    record: self.letter_record(kept, &name).await,
                    is_shared: is_shared(&state, &name),
                };
                let evidence = self.evidence(kept, &name, copy, &summary, attempts_since);
                let mut delivery = Delivery {
                    destination: name,
                    outcome: evidence.outcome(),
                    failures: summary.failures,
                    changes: summary.changes,
                    last_status: summary.last_request.1,
                    ..Delivery::default()
                };
                if detail == Detail::Attempts {
                    delivery.subscribers = summary.teams.into_states();
                }
                delivery.attempts = summary.newest.into_values().collect();
                deliveries.push((delivery, evidence));
            }
            all.push(deliveries);
        }
        let mut resends = self.queued_resends(uid, events, &all).await;
        let predecessor = uid.clone();
        let successor = self.with_store(move |store| store.successor_of(&predecessor));
        if let Some(successor) = successor.await.flatten() {
            resends.extend(self.queued_resends(&successor, events, &all).await);
        }
        let observations = self
            .observation_deliveries(uid, events, detail, own_record)
            .await;
        let complete =
            |((kept, deliveries), observation): ((&KeptEvent, Vec<(Delivery, Evidence)>), _)| {
                let mut deliveries: Vec<_> = deliveries.into_iter().map(|(it, _)| it).collect();
                let is_resent = |it: &&mut Delivery| {
                    resends.contains(&(it.destination.clone(), key_of(&kept.event)))
                };
                for delivery in deliveries.iter_mut().filter(is_resent) {
                    delivery.outcome = Outcome::Waiting;
                }
                deliveries.extend(observation);
                deliveries
            };
        events
            .iter()
            .zip(all)
            .zip(observations)
            .map(complete)
            .collect()
    }

    fn evidence(
        &self,
        kept: &KeptEvent,
        destination: &String,
        copy: FirstCopy,
        summary: &AttemptSummary,
        attempts_since: Millis,
    ) -> Evidence {
        let had_copy = kept.destinations.contains(destination);
        let tally = self
            .gateway
            .journal
            .tally(&kept.event.ingestor.forward_queue(destination));
        let has_attempts = summary.was_sent || summary.failures > 0;
        let may_be_resent_unrecorded = tally.replays > 0 && kept.event.accepted_at < attempts_since;
        let has_letter = || copy.record.is_some_and(|it| self.has_unreplayed_letter(it));
        // A resend for one team says nothing about the others.
        let lacks_team = copy.is_shared
            && summary.was_resent
            && (copy.is_queued || summary.teams.lacks_team() || has_letter());
        let has_succeeded = summary.was_sent && !lacks_team;
        Evidence {
            has_succeeded,
            is_for_nobody: summary.teams.is_for_nobody(),
            is_queued: copy.is_queued,
            was_given_up: summary.was_given_up || !has_succeeded && has_letter(),
            was_never_queued: !had_copy && !has_attempts && !may_be_resent_unrecorded,
            // The count of sent events includes those that were meant for nobody.
            must_be_sent: (had_copy || has_attempts) && has_sent_all(&tally) && !copy.is_shared,
        }
    }

    pub(crate) fn has_unreplayed_letter(&self, record: RecordId) -> bool {
        let has_failed_again = || !self.gateway.journal.unsettled(record).is_empty();
        let is_replayed = self.gateway.queues.is_replayed(record.position);
        is_replayed.is_some_and(|is_replayed| !is_replayed || has_failed_again())
    }

    async fn attempts_of(
        &self,
        uid: &IngestorUid,
        events: &[KeptEvent],
        detail: Detail,
    ) -> (AttemptCollector, Millis) {
        let positions: BTreeSet<_> = events.iter().map(|kept| kept.id.position).collect();
        let has_any =
            move |file: &FileView| positions.range(file.positions.clone()).next().is_some();
        let max_attempts = match detail {
            Detail::Outcome => 0,
            Detail::Attempts => MAX_ATTEMPTS.div_ceil(events.len()),
        };
        let collector =
            AttemptCollector::new(events.iter().map(|kept| key_of(&kept.event)), max_attempts);
        self.read_attempts(uid, collector, has_any).await
    }

    /// Fills `collector` from the attempts that belong to the files for which `has_any` holds. Also returns the time from
    /// which this gateway has stored attempts.
    pub(crate) async fn read_attempts(
        &self,
        uid: &IngestorUid,
        mut collector: AttemptCollector,
        has_any: impl Fn(&FileView) -> bool + Send + 'static,
    ) -> (AttemptCollector, Millis) {
        let state = self.gateway.ingestors.facts(uid).unwrap_or_default();
        let awaited = state
            .entries()
            .find(|it| it.is_awaited)
            .map(|it| it.name.clone());
        let (uid, buffer, store) = (
            uid.clone(),
            Arc::clone(&self.attempts),
            Arc::clone(&self.store),
        );
        let turn = self.options.search_turns.wait().await;
        let reading = base::blocking::run(move || {
            let _turn = turn;
            // A line stays in the buffer until it is in its file.
            let unwritten = buffer.unwritten(&uid);
            let store = store.lock();
            let (snapshot, since) = (store.snapshot(&uid), store.attempts_since());
            drop(store);
            let read_lines = |each: &mut dyn FnMut(&[u8])| {
                unwritten.split(|byte| *byte == b'\n').for_each(&mut *each);
                if let Ok((folder, files)) = &snapshot {
                    let files = files.iter().filter(|it| has_any(it));
                    let names: BTreeSet<_> = files.flat_map(|file| &file.companions).collect();
                    for_each_line(folder, names, each);
                }
            };
            read_lines(&mut |line| collector.add(line));
            if let Some(name) = awaited {
                let given_up = collector.given_up_at(&name);
                if !given_up.is_empty() {
                    read_lines(&mut |line| collector.add_repeat(line, &name, &given_up));
                }
            }
            (collector, since)
        });
        let nothing = || {
            (
                AttemptCollector::new(std::iter::empty(), 0),
                Millis(i64::MAX),
            )
        };
        reading.await.unwrap_or_else(|_ending| nothing())
    }

    /// Returns the deliveries for which a replay or a resend waits, by Destination and event.
    async fn queued_resends(
        &self,
        uid: &IngestorUid,
        events: &[KeptEvent],
        deliveries: &[Vec<(Delivery, Evidence)>],
    ) -> BTreeSet<(String, EventKey)> {
        let mut open: BTreeMap<&str, BTreeSet<EventKey>> = BTreeMap::new();
        for (kept, deliveries) in events.iter().zip(deliveries) {
            for (delivery, _) in deliveries.iter().filter(|(_, it)| !it.is_queued) {
                open.entry(&delivery.destination)
                    .or_default()
                    .insert(key_of(&kept.event));
            }
        }
        let (queues, mut found) = (&self.gateway.queues, BTreeSet::new());
        for (name, keys) in open {
            let queue = uid.forward_queue(name);
            if self.gateway.journal.tally(&queue).replays == 0 {
                continue;
            }
            let waiting = replays_in(&**queues, &queue, &keys).await;
            found.extend(waiting.into_iter().map(|key| (name.to_owned(), key)));
        }
        found
    }
}
