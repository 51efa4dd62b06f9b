//! Remembers the Observations that a receiver has accepted, since a core that takes over repeats the latest ones.

use std::{
    collections::HashMap,
    mem,
    time::{Duration, Instant},
};

use delivery::Item;
use uuid::Uuid;

use super::message::hash_to_uuid;

/// An accepted Observation is remembered for at least this time, and at most twice as long.
const ROTATE_EVERY: Duration = Duration::from_mins(10);

/// Number of entries that triggers an early rotation, so that a busy Destination takes at most 4 MiB.
const MAX_ENTRIES: usize = 50_000;

/// Times in Unix seconds, by the id of a creation or change, and by hash of an incident's key for its newest one.
type Accepted = HashMap<Uuid, i64>;

#[derive(Default)]
pub(super) struct AcceptedCache {
    rotated_at: Option<Instant>,
    recent: Accepted,
    older: Accepted,
}

impl AcceptedCache {
    /// Returns whether the receiver has accepted this message, or a newer one of the same PagerDuty `incident`.
    pub(super) fn contains(&self, item: &Item, incident: Option<&str>) -> bool {
        let time_of = |key: Uuid| self.recent.get(&key).or_else(|| self.older.get(&key));
        let is_accepted = time_of(id_of(item)).is_some();
        let newest_of_incident = incident.map(hash_to_uuid).and_then(time_of);
        is_accepted || newest_of_incident.is_some_and(|at| *at > second_of(item))
    }

    /// Remembers an accepted message by its id and its PagerDuty incident. Rotating the two maps expires entries.
    pub(super) fn add(&mut self, item: &Item, incident: Option<&str>, now: Instant) {
        let rotated_at = *self.rotated_at.get_or_insert(now);
        if now.saturating_duration_since(rotated_at) >= ROTATE_EVERY
            || self.recent.len() >= MAX_ENTRIES
        {
            self.older = mem::take(&mut self.recent);
            self.rotated_at = Some(now);
        }
        let keys = [Some(id_of(item)), incident.map(hash_to_uuid)];
        let keys = keys.into_iter().flatten();
        self.recent.extend(keys.map(|key| (key, second_of(item))));
    }
}

/// Creation times have whole seconds, so a change would look newer than a creation that follows it at once.
fn second_of(item: &Item) -> i64 {
    item.news_millis().div_euclid(1_000)
}

/// The id of a notice or a change is no UUID.
fn id_of(item: &Item) -> Uuid {
    let id = item.news_id();
    id.parse().unwrap_or_else(|_| hash_to_uuid(&id))
}
