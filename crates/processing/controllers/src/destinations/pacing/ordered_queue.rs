//! Keeps the marks of one ordered queue, and decides for which gateways it waits. It does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    time::{Duration, Instant},
};

use ::delivery::lanes::Arbiter;
use ::feed::Now;

use base::{
    LogId, Millis,
    pace::{Bounds, Marks},
    planted,
};

/// Time after the last change of its lanes for which a queue counts as moving. Most responses take less.
const MOVING_FOR: Duration = Duration::from_secs(2);

/// The gateways that a core knows.
#[derive(Default)]
pub(in crate::destinations) struct Gateways {
    /// Names of those that it has reached in the last two minutes.
    pub(super) recent: BTreeMap<LogId, String>,
    /// Recent ones that forward nothing now. They get no part of a rate, but may have or get earlier ordered events.
    pub(super) quiet: BTreeSet<LogId>,
    /// Recent ones that haven't left, and are the local journals of gateways with a store.
    pub(super) local: BTreeSet<LogId>,
}

impl Gateways {
    /// Returns whether a gateway with a store has come back with another local journal than `log`. Other gateways
    /// have the second copies of the old one's events, and those would wait behind it.
    fn has_replaced(&self, log: LogId, name: &str) -> bool {
        let has_name = |it: &LogId| self.recent.get(it).is_some_and(|own| own == name);
        !self.local.contains(&log)
            && self.local.iter().any(has_name)
            && !planted!(ReplacedVolumeIsAwaited)
    }
}

#[derive(Default)]
pub(super) struct OrderedQueue {
    arbiter: Arbiter,
    pub(super) wait_for_gateway: Duration,
    /// The Ingestor's `status.waiting`: each gateway's name, and its `missingSince`.
    pub(super) listed: BTreeMap<LogId, (String, Option<Millis>)>,
    /// When each gateway has last reported marks, or was first awaited.
    heard_at: HashMap<LogId, Instant>,
    moved_at: Option<Instant>,
    /// Gateways that had events at their last answer, and are neither recent nor listed any more.
    pub(super) forgotten: BTreeSet<LogId>,
}

impl OrderedQueue {
    /// Returns the name of each gateway that may have events, and for how long it has reported no marks.
    pub(super) fn silences(
        &mut self,
        gateways: &Gateways,
        now: Now,
    ) -> BTreeMap<LogId, (String, Duration)> {
        let recent = gateways
            .recent
            .iter()
            .map(|(log, name)| (*log, (name.clone(), Duration::ZERO)));
        let mut silences: BTreeMap<_, _> = recent.collect();
        for (log, (name, missing_since)) in &self.listed {
            // The status knows of a silence that began before this owner did, but may be behind a gateway's return.
            let missing_for = missing_since.map_or(Duration::ZERO, |since| now.wall.since(since));
            silences
                .entry(*log)
                .or_insert_with(|| (name.clone(), missing_for));
        }
        silences.retain(|log, (name, _)| !gateways.has_replaced(*log, name));
        self.heard_at.retain(|log, _| silences.contains_key(log));
        for (log, (_, silence)) in &mut silences {
            if self.arbiter.has_left_empty(*log) {
                *silence = Duration::ZERO;
                continue;
            }
            let heard_at = *self.heard_at.entry(*log).or_insert(now.instant);
            *silence = now
                .instant
                .saturating_duration_since(heard_at)
                .max(*silence);
        }
        silences
    }

    pub(super) fn bounds(
        &mut self,
        gateway: LogId,
        gateways: &Gateways,
        now: Now,
    ) -> Option<Bounds> {
        let mut awaited = self.silences(gateways, now);
        let with_events = self.arbiter.gateways_with_events();
        self.forgotten
            .extend(with_events.filter(|log| !awaited.contains_key(log)));
        awaited.retain(|_, (_, silence)| *silence < self.wait_for_gateway);
        self.arbiter
            .bounds(gateway, &awaited.into_keys().collect::<Vec<_>>())
    }

    pub(super) fn record(&mut self, gateway: LogId, marks: Marks, now: Instant) {
        if self.arbiter.record(gateway, marks) {
            self.moved_at = Some(now);
        }
        self.heard_at.insert(gateway, now);
    }

    /// Returns whether events come or go. Only then can new bounds release any.
    pub(super) fn is_moving(&self, now: Instant) -> bool {
        self.moved_at.is_some_and(|at| now < at + MOVING_FOR)
    }

    pub(super) fn has_events(&self) -> bool {
        self.arbiter.gateways_with_events().next().is_some()
    }
}
