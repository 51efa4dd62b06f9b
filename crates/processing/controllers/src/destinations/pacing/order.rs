//! Keeps the ordered queues of one Destination, and decides for which journals they wait. It does no I/O.

mod releases;
#[cfg(test)]
mod tests;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Instant,
};

use ::feed::Now;
use kube::ResourceExt as _;

use super::{
    gateways::Gateways,
    ordered_queue::OrderedQueue,
    roster::{Entry, Key, Listed, Presence, Roster},
    silence::Silence,
};
use crate::{LOCAL_SUFFIX, conditions::parse_time};
use api::{
    Destination, Ingestor,
    destination::{AwaitedJournal, MAX_AWAITED_JOURNALS, abandoned_journals},
    duration,
    ingestor::{Forward, Waiting},
};
use base::{IngestorUid, LogId, Millis, QueueId, pace::Marks, planted};
use reports::pace::{LapsedMarks, Subject};

#[derive(Default)]
pub(in crate::destinations) struct Order {
    /// By the queue's id.
    queues: HashMap<QueueId, OrderedQueue>,
    roster: Roster,
    listed: Listed,
    /// The journals that an Ingestor's status calls abandoned.
    abandoned_logs: BTreeSet<LogId>,
    /// The beginning of each silence that `zen-fabric abandon` has given up, by the Destination's annotation.
    abandoned_at: BTreeMap<String, Millis>,
}

impl Order {
    pub(in crate::destinations) fn has_queues(&self) -> bool {
        !self.queues.is_empty()
    }

    /// Without queues, it still remembers the journals that are away, since their Ingestor may be created again.
    pub(in crate::destinations) fn is_needed(&self) -> bool {
        self.has_queues() || !self.roster.entries.is_empty()
    }

    /// Takes the journals that an earlier owner has written into the status.
    pub(in crate::destinations) fn load(&mut self, stored: &[AwaitedJournal], now: Now) {
        self.roster.load(stored, now);
    }

    /// Takes the ordered queues, and the journals in which their events wait, from the Ingestors that name it.
    /// `orphans` are the ids that gateways report for the ordered queues of deleted Ingestors.
    ///
    /// Returns a note for each order that was given up while events waited.
    pub(in crate::destinations) fn update(
        &mut self,
        destination: &Destination,
        ingestors: &[Arc<Ingestor>],
        orphans: &BTreeSet<QueueId>,
        now: Instant,
    ) -> BTreeSet<String> {
        let (name, mut notes) = (destination.name_any(), BTreeSet::new());
        let mut earlier = std::mem::take(&mut self.queues);
        (self.listed, self.abandoned_logs) = Default::default();
        let times = abandoned_journals(&destination.metadata).into_iter();
        let times = times.filter_map(|(name, at)| Some((name.to_owned(), parse_time(at)?)));
        self.abandoned_at = times.collect();
        for ingestor in ingestors {
            let is_ordered = |it: &&Forward| it.name == name && it.ordered;
            let entry = ingestor.spec.output.destinations.iter().find(is_ordered);
            if entry.is_none() && earlier.is_empty() {
                continue;
            }
            let id = IngestorUid(ingestor.uid().unwrap_or_default().into()).forward_queue(&name);
            let mut queue = earlier.remove(&id).unwrap_or_default();
            let Some(entry) = entry else {
                // Gateways that have seen the change first have just reported empty lanes.
                if queue.has_events() || queue.is_moving(now) {
                    notes.insert(format!(
                        "the Ingestor {} has no ordered entry for this Destination any more, so its waiting events are sent without order",
                        ingestor.name_any()
                    ));
                }
                continue;
            };
            let wait = entry.wait_for_gateway.as_deref();
            queue.wait_for_gateway = wait.and_then(|it| duration::parse(it).ok());
            self.listed.extend(listed_journals(ingestor, &name));
            self.abandoned_logs.extend(abandoned_logs(ingestor));
            self.queues.insert(id, queue);
        }
        for id in orphans {
            let queue = earlier.remove(id).unwrap_or_default();
            self.queues.insert(id.clone(), queue);
        }
        notes
    }

    /// Decides anew which journals are awaited.
    pub(in crate::destinations) fn refresh(&mut self, gateways: &Gateways, now: Now) {
        if !self.is_needed() {
            return;
        }
        let queues = &self.queues;
        let had_events = |log| {
            let mut marks = queues.values().filter_map(|it| it.arbiter.marks_of(log));
            marks.any(|it| !it.by_lane.is_empty())
        };
        self.roster.refresh(gateways, &self.listed, had_events, now);
        let entries = self.roster.entries.iter();
        let over = entries.filter(|(key, entry)| self.is_over(key, entry, now.instant));
        let over: Vec<_> = over.map(|(key, _)| key.clone()).collect();
        self.roster.entries.retain(|key, _| !over.contains(key));
        for queue in self.queues.values_mut() {
            queue.follow(&self.roster, now);
        }
    }

    /// Without queues nobody asks a journal for marks, so one that answers could leave unnoticed.
    fn is_over(&self, key: &Key, entry: &Entry, now: Instant) -> bool {
        if self.has_queues() {
            return entry.presence == Presence::Absent && self.is_given_up(key, entry, now);
        }
        let is_away = entry.presence != Presence::Served && key.log().is_some();
        !(is_away && entry.is_awaited && entry.is_remembered())
            || self.is_abandoned(key, entry, entry.silence, now)
    }

    fn is_given_up(&self, key: &Key, entry: &Entry, now: Instant) -> bool {
        let is_free = |it: &OrderedQueue| {
            it.given_up.contains(key) || it.silence_of(key, entry, now).is_none()
        };
        self.queues.values().any(|it| it.given_up.contains(key))
            && self.queues.values().all(is_free)
    }

    /// Returns what to ask a journal, and to tell it. With `only_busy`, about the queues whose waiting events may get
    /// their turn at any moment.
    pub(super) fn subjects(
        &mut self,
        gateway: LogId,
        gateways: &Gateways,
        only_busy: bool,
        now: Now,
    ) -> Vec<Subject> {
        let is_due =
            |it: &OrderedQueue| !only_busy || (it.has_events() && it.is_moving(now.instant));
        if !self.queues.values().any(is_due) {
            return Vec::new();
        }
        self.refresh(gateways, now);
        let due = self.queues.iter_mut().filter(|(_, it)| is_due(it));
        due.map(|(id, queue)| Subject::Order(id.clone(), queue.bounds(gateway, &self.roster)))
            .collect()
    }

    /// Takes its own queues' marks out of a journal's answer. Returns whether there were any.
    pub(super) fn record(&mut self, gateway: LogId, all: &[(QueueId, Marks)], now: Now) -> bool {
        let mut has_marks = false;
        for (id, marks) in all {
            if let Some(queue) = self.queues.get_mut(id) {
                queue.record(gateway, marks.clone(), now);
                has_marks = true;
            }
        }
        if has_marks && let Some(entry) = self.roster.entries.get_mut(&Key::Journal(gateway)) {
            entry.note_marks(now);
            entry.held_lanes =
                self.queues
                    .values()
                    .try_fold(BTreeSet::new(), |mut lanes, queue| {
                        let marks = queue.arbiter.marks_of(gateway);
                        lanes.extend(
                            marks
                                .filter(|it| it.floor == Marks::FINAL_FLOOR)?
                                .by_lane
                                .keys(),
                        );
                        Some(lanes)
                    });
        }
        has_marks
    }

    /// Takes the marks that the last holder of an unserved journal has made after `time`. For a queue that they hold
    /// up, the journal stays silent, so that the status names it, and it can be given up.
    pub(super) fn record_lapsed(&mut self, lapsed: &LapsedMarks, time: Millis, now: Now) {
        let key = Key::Journal(lapsed.log);
        let entry = self.roster.entries.get_mut(&key);
        let Some(entry) = entry.filter(|it| it.presence != Presence::Served) else {
            return;
        };
        for (id, marks) in &lapsed.marks {
            let Some(queue) = self.queues.get_mut(id) else {
                continue;
            };
            if marks.by_lane.is_empty() && marks.floor >= time {
                queue.record(lapsed.log, marks.clone(), now);
                entry.silence = Silence::begin(now);
            } else if !queue.given_up.contains(&key) {
                queue.arbiter.record(lapsed.log, marks.clone());
            }
        }
    }

    /// Returns the journals that answer.
    pub(super) fn served(&self) -> impl Iterator<Item = LogId> {
        let entries = self.roster.entries.iter();
        let served = entries.filter(|(_, it)| it.presence == Presence::Served);
        served.filter_map(|(key, _)| key.log())
    }

    /// Returns `status.awaitedJournals`, with the silent journals first.
    pub(in crate::destinations) fn to_status(&self, now: Instant) -> Vec<AwaitedJournal> {
        let describe = |(key, entry): (&Key, &Entry)| {
            let silences = self
                .queues
                .values()
                .filter_map(|it| it.silence_of(key, entry, now));
            let longest = silences.max_by_key(|it| it.length(now));
            let shown = longest.filter(|it| it.is_long(now) || entry.is_replaced);
            let is_given_up = self.is_given_up(key, entry, now);
            // One that has left empty stays while something names it, or the next owner would wait for it.
            let is_kept = entry.is_remembered() && (entry.is_awaited || entry.held_lanes.is_some());
            (is_kept || shown.is_some())
                .then(|| entry.to_status(key, shown.map(|it| it.since), is_given_up))
        };
        let mut journals: Vec<_> = self.roster.entries.iter().filter_map(describe).collect();
        journals.sort_by_key(|it| (it.silent_since.is_none(), it.gateway.clone()));
        journals.truncate(MAX_AWAITED_JOURNALS);
        journals
    }
}

/// Returns the journals in `status.waiting` that may have events for the Destination of this name, without replaced
/// local ones.
fn listed_journals(ingestor: &Ingestor, destination: &str) -> Listed {
    let entries = ingestor.status.iter().flat_map(|status| &status.waiting);
    let may_have_events = |entry: &&Waiting| {
        let mut journals = ingestor.status.iter().flat_map(|status| &status.journals);
        journals
            .find(|it| it.log == entry.log)
            .is_none_or(|journal| {
                // A stored status can be newer in `waiting` than in `journals`, which not every release has written.
                let is_outdated =
                    journal.unfinished().saturating_add(journal.dead_letters) < entry.events;
                let is_replaced = journal.replaced
                    && entry.gateway.ends_with(LOCAL_SUFFIX)
                    && !planted!(ReplacedVolumeIsAwaited);
                !is_replaced && (is_outdated || journal.backlog_for(destination) > 0)
            })
    };
    let listed = entries.filter(may_have_events).filter_map(|entry| {
        let log = base::parse_journal_id(&entry.log)?;
        let missing_since = entry.missing_since.as_deref().and_then(parse_time);
        Some((log, (entry.gateway.clone(), missing_since)))
    });
    listed.collect()
}

fn abandoned_logs(ingestor: &Ingestor) -> impl Iterator<Item = LogId> {
    let journals = ingestor.status.iter().flat_map(|status| &status.journals);
    let abandoned = journals.filter(|it| it.abandoned);
    abandoned.filter_map(|it| base::parse_journal_id(&it.log))
}
