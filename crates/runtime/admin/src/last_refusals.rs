//! Keeps each Destination's last refusal in memory, for `zen-fabric describe destination` (ADR 0095).

use std::{
    collections::{BTreeMap, HashMap},
    time::Duration,
};

use jiff::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use base::{
    Millis,
    pool::{FairPool, Permit},
    quote::Quote,
};

/// A notification that was skipped at night can still be explained the next day.
const KEPT_FOR: Duration = Duration::from_hours(24);

/// Room for about 8,000 Destinations. One whose namespace has used up its part has no entry.
const MAX_BYTES: u32 = 4 << 20;

/// What an entry takes beside its texts.
const ENTRY_BYTES: usize = 192;

/// Shortest time between two passes over all entries.
const SWEEP_EVERY: Duration = Duration::from_mins(1);

/// A response that wasn't a success.
#[derive(Debug)]
pub struct Refusal {
    pub at: Millis,
    /// Our own words, as a status has them.
    pub message: String,
    pub quote: Option<Quote>,
}

/// The answer of the route `refusals`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RefusalList {
    pub items: Vec<ShownRefusal>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShownRefusal {
    pub destination: String,
    pub at: Timestamp,
    pub message: String,
    /// The beginning of what the receiver has written.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub response: Option<String>,
}

/// The refusals of one gateway, for all its journals.
#[derive(Debug)]
pub struct LastRefusals {
    room: FairPool,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By the namespace's UID, and then by the Destination's name.
    by_namespace: HashMap<String, BTreeMap<String, (Refusal, Permit)>>,
    swept_at: Millis,
}

impl Default for LastRefusals {
    fn default() -> Self {
        Self {
            room: FairPool::new(MAX_BYTES),
            state: Mutex::default(),
        }
    }
}

impl LastRefusals {
    pub fn record(&self, namespace_uid: &str, destination: &str, refusal: Refusal) {
        let mut state = self.state.lock();
        state.sweep_if_due(refusal.at);
        let entries = state.by_namespace.entry(namespace_uid.to_owned());
        let entries = entries.or_default();
        entries.remove(destination);
        let quoted = refusal.quote.as_ref().map_or(0, Quote::bytes);
        let bytes = ENTRY_BYTES + destination.len() + refusal.message.len() + quoted;
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        if let Some(room) = self.room.try_take_in(namespace_uid, bytes) {
            entries.insert(destination.to_owned(), (refusal, room));
        }
    }

    /// Returns a namespace's refusals with their text, which needs the level `payloads`.
    pub fn expose(&self, namespace_uid: &str, now: Millis) -> Vec<ShownRefusal> {
        let state = self.state.lock();
        let entries = state.by_namespace.get(namespace_uid).into_iter().flatten();
        entries
            .filter(|(_, (refusal, _))| now.since(refusal.at) < KEPT_FOR)
            .map(|(destination, (refusal, _))| ShownRefusal {
                destination: destination.clone(),
                at: Timestamp::from_millisecond(refusal.at.0).unwrap_or_default(),
                message: refusal.message.clone(),
                response: refusal.quote.as_ref().map(|it| it.expose().to_owned()),
            })
            .collect()
    }

    pub fn forget(&self, namespace_uid: &str) {
        self.state.lock().by_namespace.remove(namespace_uid);
    }
}

impl State {
    fn sweep_if_due(&mut self, now: Millis) {
        if now.since(self.swept_at) < SWEEP_EVERY {
            return;
        }
        self.swept_at = now;
        self.by_namespace.retain(|_, entries| {
            entries.retain(|_, (refusal, _)| now.since(refusal.at) < KEPT_FOR);
            !entries.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(at: Millis, text: &str) -> Refusal {
        Refusal {
            at,
            message: "422".to_owned(),
            quote: Quote::new(text),
        }
    }

    #[test]
    fn a_namespace_sees_only_its_own_last_ones_for_a_day() {
        let (all, start) = (LastRefusals::default(), Millis(0));
        for (namespace, text) in [("shop", "first"), ("shop", "second"), ("bank", "other")] {
            all.record(namespace, "billing", refusal(start, text));
        }
        let [shown] = all.expose("shop", start).try_into().unwrap();
        assert_eq!(shown.response.as_deref(), Some("second"));
        assert_eq!(all.expose("shop", start.plus(KEPT_FOR)), []);
        all.forget("shop");
        assert_eq!(all.expose("shop", start), []);
        assert_eq!(all.expose("bank", start).len(), 1);
    }

    #[test]
    fn many_destinations_leave_room_for_others_and_expire() {
        let (all, start) = (LastRefusals::default(), Millis(0));
        for number in 0..50_000 {
            all.record("shop", &number.to_string(), refusal(start, "text"));
        }
        assert!(all.room.held() <= MAX_BYTES / 2);
        all.record("bank", "billing", refusal(start, "text"));
        assert_eq!(all.expose("bank", start).len(), 1);
        all.record("bank", "billing", refusal(start.plus(KEPT_FOR), "text"));
        assert!(all.room.held() < 1_024);
    }
}
