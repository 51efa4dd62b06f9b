//! Decides when ordered events may overtake those of a silent journal. The Destination's Event `OrderBroken` comes first.

use std::{collections::BTreeSet, time::Instant};

use super::Order;
use crate::{
    conditions::to_timestamp,
    destinations::pacing::{
        ordered_queue::OrderedQueue,
        roster::{Entry, Key, Presence},
        silence::Silence,
    },
};
use base::planted;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Cause {
    Abandoned,
    /// It had events at its last answer, but no status lists any as lost.
    Replaced,
    WaitHasPassed,
}

/// A journal that is about to be given up.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::destinations) struct Release {
    key: Key,
    name: String,
    cause: Cause,
}

impl Release {
    /// Returns the note of its Event.
    pub(in crate::destinations) fn note(&self) -> String {
        let why = match self.cause {
            Cause::Abandoned => "`zen-fabric abandon` has given it up",
            Cause::Replaced => "its gateway has come back with another journal",
            Cause::WaitHasPassed => "waitForGateway has passed",
        };
        let name = &self.name;
        format!(
            "{why}, so ordered events no longer wait for {name}. If it returns, its events arrive out of order"
        )
    }
}

impl Order {
    pub(in crate::destinations) fn due_releases(&self, now: Instant) -> BTreeSet<Release> {
        let mut due = BTreeSet::new();
        for (key, entry) in &self.roster.entries {
            let causes = self
                .queues
                .values()
                .filter_map(|it| self.cause(it, key, entry, now));
            due.extend(causes.map(|cause| Release {
                key: key.clone(),
                name: entry.name.clone(),
                cause,
            }));
        }
        due
    }

    /// Gives a journal up, now that the Event is written, unless it has answered meanwhile.
    pub(in crate::destinations) fn release(&mut self, reported: &Release, now: Instant) {
        let Release { key, cause, .. } = reported;
        let Some(entry) = self.roster.entries.get(key) else {
            return;
        };
        let due = self
            .queues
            .iter()
            .filter(|(_, it)| self.cause(it, key, entry, now) == Some(*cause));
        let due: Vec<_> = due.map(|(id, _)| id.clone()).collect();
        for (_, queue) in self.queues.iter_mut().filter(|(id, _)| due.contains(id)) {
            queue.given_up.insert(key.clone());
        }
    }

    fn cause(&self, queue: &OrderedQueue, key: &Key, entry: &Entry, now: Instant) -> Option<Cause> {
        let silence = queue
            .silence_of(key, entry, now)
            .filter(|_| !queue.given_up.contains(key))?;
        let is_listed = key.log().is_some_and(|log| self.listed.contains_key(&log));
        if self.is_abandoned(key, entry, silence, now) {
            Some(Cause::Abandoned)
        } else if entry.is_replaced
            && !is_listed
            && !entry.has_held_lanes()
            && !planted!(ReplacedVolumeIsAwaited)
        {
            Some(Cause::Replaced)
        } else {
            (silence.length(now) >= queue.wait_for_gateway?).then_some(Cause::WaitHasPassed)
        }
    }

    /// An earlier `abandon` doesn't count for a journal that has answered since.
    pub(super) fn is_abandoned(
        &self,
        key: &Key,
        entry: &Entry,
        silence: Silence,
        now: Instant,
    ) -> bool {
        let by_annotation = self.abandoned_at.get(&entry.name);
        let by_ingestor = key
            .log()
            .is_some_and(|it| self.abandoned_logs.contains(&it));
        (silence.is_long(now) || entry.is_replaced)
            && (by_annotation.is_some_and(|at| to_timestamp(silence.since) <= to_timestamp(*at))
                || (by_ingestor && entry.presence != Presence::Served))
    }
}
