//! Keeps the marks of one ordered queue, and the journals that it has given up. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use ::delivery::lanes::Arbiter;
use ::feed::Now;

use super::{
    roster::{Entry, Key, Presence, Roster},
    silence::Silence,
};
use base::{
    LogId, Millis,
    pace::{Bounds, Marks},
};

/// Time after the last change of its lanes for which a queue counts as moving. Most responses take less.
const MOVING_FOR: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(super) struct OrderedQueue {
    pub(super) arbiter: Arbiter,
    /// `None`: it waits without limit.
    pub(super) wait_for_gateway: Option<Duration>,
    /// The journals that its events overtake, until they report marks again.
    pub(super) given_up: BTreeSet<Key>,
    /// A journal can answer for other queues, and not for this one.
    silences: BTreeMap<Key, Silence>,
    moved_at: Option<Instant>,
}

impl OrderedQueue {
    /// Forgets what has left the roster. A gateway that has stopped before this core asked it holds up its lanes whole.
    pub(super) fn follow(&mut self, roster: &Roster, now: Now) {
        let is_awaited = |key: &Key| roster.entries.get(key).is_some_and(|it| it.is_awaited);
        self.given_up.retain(is_awaited);
        self.silences.retain(|key, _| is_awaited(key));
        for (key, entry) in roster.entries.iter().filter(|(_, it)| it.is_awaited) {
            if !self.silences.contains_key(key) {
                self.silences.insert(key.clone(), Silence::begin(now));
            }
            if let Some((log, lanes)) = key.log().zip(entry.held_lanes.as_ref())
                && entry.presence != Presence::Served
                && self.arbiter.marks_of(log).is_none()
                && !self.given_up.contains(key)
            {
                let marks = Marks {
                    floor: Marks::FINAL_FLOOR,
                    by_lane: lanes.iter().map(|lane| (*lane, Millis(0))).collect(),
                };
                self.arbiter.record(log, marks);
            }
        }
    }

    /// Returns for how long a journal has reported no marks. `None`: that holds none of this queue's events up.
    pub(super) fn silence_of(&self, key: &Key, entry: &Entry, now: Instant) -> Option<Silence> {
        let has_left_empty = key.log().is_some_and(|it| self.arbiter.has_left_empty(it));
        if !entry.is_awaited || has_left_empty {
            return None;
        }
        let both = self.silences.get(key).into_iter().chain([&entry.silence]);
        both.copied().max_by_key(|it| it.length(now))
    }

    pub(super) fn bounds(&mut self, gateway: LogId, roster: &Roster) -> Option<Bounds> {
        let entries = roster.entries.iter();
        let awaited = entries.filter(|(key, it)| it.is_awaited && !self.given_up.contains(key));
        let logs: Option<Vec<_>> = awaited.map(|(key, _)| key.log()).collect();
        self.arbiter.bounds(gateway, &logs?)
    }

    pub(super) fn record(&mut self, gateway: LogId, marks: Marks, now: Now) {
        if self.arbiter.record(gateway, marks) {
            self.moved_at = Some(now.instant);
        }
        let key = Key::Journal(gateway);
        self.given_up.remove(&key);
        self.silences.insert(key, Silence::begin(now));
    }

    /// Returns whether events come or go. Only then can new bounds release any.
    pub(super) fn is_moving(&self, now: Instant) -> bool {
        self.moved_at.is_some_and(|at| now < at + MOVING_FOR)
    }

    pub(super) fn has_events(&self) -> bool {
        self.arbiter.gateways_with_events().next().is_some()
    }
}
