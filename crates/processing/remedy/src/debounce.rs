//! Decides which Observation of a burst starts a Job, and when: the newest of its key, after a quiet period, and once
//! the key's previous Job has ended.
//!
//! ```text
//!  Observation ─key─▶ add ─▶ waits ─period─▶ survey of the Jobs ─▶ Step ─▶ remove, or postpone
//!                      └─▶ superseded
//! ```
//!
//! What waits is stored in the rule's status, together with the watch's position. What has started is known only from
//! the Jobs, so another core needs nothing else to continue.

mod key;
mod order;
mod survey;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, time::Duration};

use api::rule::debounce::{MAX_WAITING_KEYS, WaitingObservation};
use base::{Millis, planted};

use self::order::Order;
pub use self::{
    key::Keying,
    survey::{StartedJob, Step, Survey, mark_job},
};
use crate::Refusal;

/// Number of periods after which a burst that doesn't end starts a Job.
const MAX_PERIODS: u32 = 10;

/// Number of keys in one survey. Their label selector then has 2 KiB.
const KEYS_PER_SURVEY: usize = 64;

/// Time between two looks at a predecessor.
const PREDECESSOR_RETRY: Duration = Duration::from_secs(5);

/// Age of a predecessor from which somebody should check whether it hangs.
const LONG_RUNNING_AFTER: Duration = Duration::from_hours(1);

/// What became of an Observation that was added.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Added {
    /// It is the only one of its key. It may have waited already.
    Alone,
    /// Another one of its key was waiting, and the older of the two is superseded.
    OneSuperseded,
}

/// Why a key's Job didn't start when it was due.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Obstacle {
    Predecessor(StartedJob),
    /// The rule's `atOnce` or `perHour` is reached. The text says which.
    Limit(String),
    Fault(Refusal),
}

#[derive(Debug)]
struct Burst {
    newest: WaitingObservation,
    order: Order,
    began_at: Millis,
    due_at: Millis,
    /// When it is tried next: at `due_at`, or later after an obstacle.
    try_at: Millis,
    obstacle: Option<Obstacle>,
}

impl Burst {
    fn new(newest: WaitingObservation, period: Duration, now: Millis) -> Self {
        Self {
            order: Order::of_waiting(&newest),
            newest,
            began_at: now,
            due_at: now.plus(period),
            try_at: now.plus(period),
            obstacle: None,
        }
    }

    fn replace_newest(&mut self, newer: WaitingObservation, period: Duration, now: Millis) {
        self.order = Order::of_waiting(&newer);
        self.newest = WaitingObservation {
            supersedes: self.newest.supersedes,
            ..newer
        };
        let latest = self.began_at.plus(period * MAX_PERIODS);
        self.due_at = now.plus(period).min(latest);
        if self.due_at > now {
            (self.try_at, self.obstacle) = (self.due_at, None);
        }
    }

    const fn predecessor(&self) -> Option<&StartedJob> {
        match &self.obstacle {
            Some(Obstacle::Predecessor(job)) => Some(job),
            Some(Obstacle::Limit(_) | Obstacle::Fault(_)) | None => None,
        }
    }

    const fn fault(&self) -> Option<&Refusal> {
        match &self.obstacle {
            Some(Obstacle::Fault(refusal)) => Some(refusal),
            Some(Obstacle::Predecessor(_) | Obstacle::Limit(_)) | None => None,
        }
    }
}

/// The Observations of one rule that wait, one for each key.
#[derive(Debug)]
pub struct Bursts {
    /// `None`: the rule no longer has `debounce`.
    period: Option<Duration>,
    by_key: BTreeMap<String, Burst>,
    /// The keying to which all unfinished Jobs of the rule belong, if a survey has shown that.
    only_running_keying: Option<String>,
}

impl Bursts {
    /// Continues from a rule's `status.waiting`. The periods begin again, so that the Observations that have come since
    /// it was stored are read first.
    #[must_use]
    pub fn resume(stored: Vec<WaitingObservation>, period: Option<Duration>, now: Millis) -> Self {
        let burst = |waiting: WaitingObservation| {
            let key = waiting.key.clone();
            (key, Burst::new(waiting, period.unwrap_or_default(), now))
        };
        Self {
            period,
            by_key: stored.into_iter().map(burst).collect(),
            only_running_keying: None,
        }
    }

    /// Returns the rule's `status.waiting`.
    #[must_use]
    pub fn to_status(&self) -> Vec<WaitingObservation> {
        if planted!(PositionStoredWithoutWaiting) {
            return Vec::new();
        }
        self.by_key.values().map(|it| it.newest.clone()).collect()
    }

    /// Sets `waitsFor` in a `status.waiting`, which may be from before the latest Observations.
    pub fn name_predecessors(&self, status: &mut [WaitingObservation]) {
        for waiting in status {
            let predecessor = self.by_key.get(&waiting.key).and_then(Burst::predecessor);
            waiting.waits_for = predecessor.map(|job| job.name().to_owned());
        }
    }

    #[must_use]
    pub fn key_count(&self) -> usize {
        self.by_key.len()
    }

    /// Returns whether Observations are left from a `debounce` that was removed. The rule must read no further until
    /// they have started, since newer ones would start before them.
    #[must_use]
    pub fn has_leftovers(&self) -> bool {
        self.period.is_none() && !self.by_key.is_empty()
    }

    #[must_use]
    pub fn has_room_for(&self, key: &str) -> bool {
        self.by_key.len() < MAX_WAITING_KEYS || self.by_key.contains_key(key)
    }

    /// Lets an Observation wait, unless a newer one of its key does. The caller has checked [`Self::has_room_for`].
    pub fn add(&mut self, arrival: WaitingObservation, now: Millis) -> Added {
        let period = self.period.unwrap_or_default();
        let Some(burst) = self.by_key.get_mut(&arrival.key) else {
            let key = arrival.key.clone();
            self.by_key.insert(key, Burst::new(arrival, period, now));
            return Added::Alone;
        };
        if arrival.job == burst.newest.job {
            return Added::Alone;
        }
        if Order::of_waiting(&arrival) > burst.order || planted!(LastReadIsNewest) {
            burst.replace_newest(arrival, period, now);
        }
        burst.newest.supersedes += 1;
        Added::OneSuperseded
    }

    /// Begins a survey of the Jobs for the keys that are to be tried; `None` if there are none.
    ///
    /// After an edit of `key`, nothing says which old key is which new one. So Observations wait for all older ones of
    /// another keying, and for all of its Jobs.
    #[must_use]
    pub fn begin_survey(&self, now: Millis) -> Option<Survey> {
        let bursts = || self.by_key.values();
        let keyed_by = &bursts().min_by_key(|it| &it.order)?.newest.keyed_by;
        let others = bursts().filter(|it| it.newest.keyed_by != *keyed_by);
        let first_other = others.map(|it| &it.order).min();
        let is_next = |it: &&Burst| first_other.is_none_or(|other| it.order < *other);
        let mut due: Vec<&Burst> = bursts()
            .filter(|it| it.try_at <= now)
            .filter(is_next)
            .collect();
        // Keys that have failed come last, so that they can't keep the others from being tried.
        due.sort_by_key(|it| (it.fault().is_some(), it.try_at, &it.order));
        due.truncate(KEYS_PER_SURVEY);
        let is_keying_settled =
            self.only_running_keying.as_ref() == Some(keyed_by) || planted!(ForgetsFormerKeying);
        let due = due.iter().map(|it| it.newest.clone());
        let survey = Survey::new(due, (!is_keying_settled).then(|| keyed_by.clone()));
        Some(survey).filter(Survey::has_keys)
    }

    /// Ends a survey to which all its Jobs were added. Returns the next step of each key that doesn't have to wait for
    /// a predecessor. A key stays until it is removed.
    pub fn finish_survey(
        &mut self,
        survey: Survey,
        now: Millis,
    ) -> Vec<(WaitingObservation, Step)> {
        if let Some(keyed_by) = survey.only_running_keying() {
            self.only_running_keying = Some(keyed_by.to_owned());
        }
        let waits_for_predecessors = self.period.is_some() && !planted!(StartsBesidePredecessor);
        let mut steps = Vec::new();
        for (waiting, step, predecessor) in survey.into_steps(now) {
            let predecessor = predecessor.filter(|_| step == Step::Start && waits_for_predecessors);
            if let Some(job) = predecessor {
                let retry_at = now.plus(PREDECESSOR_RETRY);
                self.hold(&waiting.key, Obstacle::Predecessor(job), Some(retry_at));
                continue;
            }
            if let Some(burst) = self.by_key.get_mut(&waiting.key)
                && burst.predecessor().is_some()
            {
                burst.obstacle = None;
            }
            steps.push((waiting, step));
        }
        steps
    }

    pub fn remove(&mut self, key: &str) {
        self.by_key.remove(key);
    }

    /// Notes that a limit of the rule leaves no room for a key's Job. The key keeps its place in the line.
    pub fn note_limit(&mut self, key: &str, limit: String) {
        // No other key is tried while the limit holds, so nothing would show that its fault is over.
        for burst in self.by_key.values_mut() {
            if burst.fault().is_some() {
                burst.obstacle = None;
            }
        }
        self.hold(key, Obstacle::Limit(limit), None);
    }

    /// Notes why a key's Job can't start, and when to try again.
    pub fn postpone(&mut self, key: &str, fault: Refusal, retry_at: Millis) {
        self.hold(key, Obstacle::Fault(fault), Some(retry_at));
    }

    fn hold(&mut self, key: &str, obstacle: Obstacle, retry_at: Option<Millis>) {
        if let Some(burst) = self.by_key.get_mut(key) {
            burst.obstacle = Some(obstacle);
            burst.try_at = retry_at.unwrap_or(burst.try_at);
        }
    }

    /// Returns since when the key that has waited longest is due; `None` if all are within their period.
    #[must_use]
    pub fn due_since(&self, now: Millis) -> Option<Millis> {
        let due_times = self.by_key.values().map(|it| it.due_at);
        due_times.filter(|at| *at <= now).min()
    }

    /// Returns why some key's Job can't start until something is mended.
    #[must_use]
    pub fn fault(&self) -> Option<&Refusal> {
        self.by_key.values().find_map(Burst::fault)
    }

    /// Describes the limit of the rule at which a key waits.
    #[must_use]
    pub fn reached_limit(&self) -> Option<&str> {
        self.by_key.values().find_map(|it| match &it.obstacle {
            Some(Obstacle::Limit(limit)) => Some(limit.as_str()),
            Some(Obstacle::Predecessor(_) | Obstacle::Fault(_)) | None => None,
        })
    }

    /// Returns the oldest Job that has been running for an hour while an Observation waits for it, and that Observation.
    #[must_use]
    pub fn long_running_predecessor(&self, now: Millis) -> Option<(&StartedJob, &str)> {
        let bursts = self.by_key.values();
        bursts
            .filter_map(|it| Some((it.predecessor()?, it.newest.observation.as_str())))
            .filter(|(job, _)| job.created_at().plus(LONG_RUNNING_AFTER) <= now)
            .min_by_key(|(job, _)| job.created_at())
    }
}
