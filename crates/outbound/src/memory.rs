//! Remembers the Observations that a receiver has accepted. A core that takes over from another one sends those of
//! the last seconds again.

use std::{
    collections::HashMap,
    mem,
    time::{Duration, Instant},
};

use delivery::Item;
use uuid::Uuid;

use super::request::hashed;

/// Minimum time for which the gateway remembers that a receiver has accepted an Observation, to avoid sending it
/// twice. The maximum is twice as long.
const FOR: Duration = Duration::from_mins(10);

/// Number of accepted Observations after which the gateway begins to forget earlier ones sooner, so that a busy
/// Destination takes at most 4 MiB.
const MOST: usize = 50_000;

/// Creation times of accepted Observations in Unix milliseconds, by their UIDs, and those of the newest ones of
/// incidents, by hashes of the incidents' keys.
type Accepted = HashMap<Uuid, i64>;

#[derive(Default)]
pub(super) struct Memory {
    since: Option<Instant>,
    recent: Accepted,
    before: Accepted,
}

impl Memory {
    /// Returns whether the receiver needs no Observation any more: it has accepted it, or a newer one of the same
    /// `incident`.
    pub(super) fn has(&self, item: &Item, incident: Option<&str>) -> bool {
        let made = |key: &Uuid| self.recent.get(key).or_else(|| self.before.get(key));
        let newest = incident.and_then(|key| made(&hashed(key)));
        let uid: Result<Uuid, _> = item.metadata.uid.parse();
        uid.is_ok_and(|uid| made(&uid).is_some()) || newest.is_some_and(|at| *at > item.made())
    }

    pub(super) fn add(&mut self, item: &Item, incident: Option<&str>, now: Instant) {
        let since = *self.since.get_or_insert(now);
        if now.saturating_duration_since(since) >= FOR || self.recent.len() >= MOST {
            self.before = mem::take(&mut self.recent);
            self.since = Some(now);
        }
        let keys = [item.metadata.uid.parse().ok(), incident.map(hashed)];
        let keys = keys.into_iter().flatten();
        self.recent.extend(keys.map(|key| (key, item.made())));
    }
}
