//! Removes Event objects an hour after their last write, as a real server does (`--event-ttl`). Otherwise a server
//! that runs for weeks would fill with them.

use std::{collections::VecDeque, time::Duration};

use super::{At, Store, decode};
use crate::meta;
use base::Millis;

/// Time after its last write until an Event object is removed: the default of `--event-ttl`.
const TTL: Duration = Duration::from_hours(1);

/// Maximum number of writes of Event objects that are remembered. A hundred thousand in an hour are far more than
/// anything here makes. If there are more, the oldest Events are removed early.
const MAX_WRITES: usize = 100_000;

pub(super) const EVENTS: &str = "events";

/// Writes of Event objects, oldest first: the time, the Event's key, and the `resourceVersion` that the write made.
pub(super) type Expiry = VecDeque<(Millis, Box<str>, u64)>;

impl Store {
    /// Remembers that an Event object was written, and removes the Events that have expired.
    pub(super) fn event_written(&mut self, at: &At, key: &str) {
        self.expiry.push_back((at.now, key.into(), self.revision));
        let ttl = i64::try_from(TTL.as_millis()).unwrap_or(i64::MAX);
        let cutoff = Millis(at.now.0.saturating_sub(ttl));
        while let Some((written_at, ..)) = self.expiry.front()
            && (*written_at <= cutoff || self.expiry.len() > MAX_WRITES)
            && let Some((_, key, revision)) = self.expiry.pop_front()
        {
            self.expire(&key, revision);
        }
    }

    /// Restarts the TTL of all Event objects, after the store was loaded from disk.
    pub(super) fn restore_events(&mut self, at: &At) {
        let writes: Vec<_> = self
            .objects(EVENTS, "")
            .map(|(key, stored)| (at.now, key.into(), version(&decode(&stored.bytes))))
            .collect();
        self.expiry.extend(writes);
    }

    /// Removes an Event object unless it was written again after the `resourceVersion` `revision`.
    fn expire(&mut self, key: &str, revision: u64) {
        if let Some(kind) = self.registry.get("", "v1", EVENTS).cloned()
            && let Some(object) = self.stored(&kind, key).map(|stored| decode(&stored.bytes))
            && version(&object) == revision
        {
            self.remove(&kind, key, object);
        }
    }
}

fn version(object: &serde_json::Value) -> u64 {
    meta::text(object, "resourceVersion")
        .parse()
        .unwrap_or_default()
}
