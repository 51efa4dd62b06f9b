//! Keeps the newest accepted events of each Ingestor for the admin port's web page, in a limited amount of memory.

mod encodings;
mod mentions;

use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    sync::Arc,
};

use base::{Event, IngestorUid, Millis, QueueId, Record};
use bytes::Bytes;
use parking_lot::Mutex;

pub use self::mentions::{ids_mention, mentions};

const MAX_PER_INGESTOR: usize = 200;

/// Larger events are kept without their payload.
const MAX_PAYLOAD_BYTES: usize = 64 * 1_024;

/// More copies would cost senders time. Each Ingestor's first event of a second is copied in any case.
const MAX_COPIES_PER_SECOND: u32 = 200;

/// A recent event that is kept for the admin port's web page.
#[derive(Debug)]
pub struct RecentEvent {
    pub record: Record,
    /// `namespace/name` of the Ingestor.
    pub ingestor: Arc<str>,
    /// True if the payload was small enough to be kept.
    pub has_payload: bool,
    /// True if the sender had delivered the event before; `record` then has the position of the first delivery.
    pub is_repeat: bool,
    /// Queues that got a copy, unless this is a repeat. The copies have the positions directly in front of `record`.
    pub forward_queues: Vec<QueueId>,
    /// The `X-Request-Id` of the gateway's answer. `None`: another region has answered.
    pub request_id: Option<Box<str>>,
}

/// A recent event, with its number.
#[derive(Clone, Debug)]
pub struct Entry {
    /// Number of the event among all recent ones. It rises with each event, also across restarts.
    pub id: u64,
    pub kept: Arc<RecentEvent>,
}

/// Newest accepted events of all Ingestors, in memory. With a limit of 0 bytes, nothing is kept.
#[derive(Debug)]
pub struct Recent {
    max_bytes: usize,
    store: Mutex<EventStore>,
}

#[derive(Debug, Default)]
struct EventStore {
    used_bytes: usize,
    last_id: u64,
    entries: BTreeMap<u64, Entry>,
    by_ingestor: HashMap<IngestorUid, IngestorEvents>,
    /// Unix time of the second in which `copies` were made.
    current_second: i64,
    copies_this_second: u32,
}

/// The recent events of one Ingestor, oldest first.
#[derive(Debug, Default)]
struct IngestorEvents {
    bytes: usize,
    ids: VecDeque<u64>,
    newest_second: i64,
}

impl Recent {
    /// Creates an empty store for recent events of at most `max_bytes`. Ids count up from `now` in microseconds, so
    /// that a web page that stays open during a restart doesn't confuse new events with old ones.
    #[must_use]
    pub fn new(max_bytes: u64, now: Millis) -> Self {
        let last_id = u64::try_from(now.0).unwrap_or_default() * 1_000;
        Self {
            max_bytes: usize::try_from(max_bytes).unwrap_or(usize::MAX),
            store: Mutex::new(EventStore {
                last_id,
                ..EventStore::default()
            }),
        }
    }

    /// Returns whether recent events are kept at all. A limit of 0 bytes turns that off.
    #[must_use]
    pub const fn is_on(&self) -> bool {
        self.max_bytes > 0
    }

    /// Copies an event before it is appended to the journal, if it is to be shown on the web page. Also returns
    /// whether the copy has the payload.
    #[must_use]
    pub fn copy(&self, event: &Event) -> Option<(Event, bool)> {
        if !self.is_on() || !self.store.lock().take_copy_budget(event) {
            return None;
        }
        let has_payload = event.body.len() <= MAX_PAYLOAD_BYTES;
        // Body and headers may be slices of a larger buffer. A clone would keep that whole buffer in memory.
        let body = if has_payload {
            Bytes::copy_from_slice(&event.body)
        } else {
            Bytes::new()
        };
        let copy = Event {
            body,
            ..event.with_headers(event.headers.detached())
        };
        Some((copy, has_payload))
    }

    /// Stores a recent event for the web page, once it is durable in the journal.
    pub fn keep(&self, recent: RecentEvent) {
        self.store.lock().insert(recent, self.max_bytes);
    }

    /// Returns up to `limit` recent events, newest first, of the Ingestor `namespace/name`, or of all if that is empty.
    #[must_use]
    pub fn newest(&self, ingestor: &str, limit: usize) -> Vec<Entry> {
        let store = self.store.lock();
        let entries = store.entries.values().rev();
        let is_wanted = |event: &RecentEvent| ingestor.is_empty() || *event.ingestor == *ingestor;
        let matching = entries.filter(|entry| is_wanted(&entry.kept));
        matching.take(limit).cloned().collect()
    }

    pub fn forget(&self, ingestor: &IngestorUid) {
        let mut store = self.store.lock();
        while store.by_ingestor.contains_key(ingestor) {
            store.drop_oldest(ingestor);
        }
    }
}

impl EventStore {
    /// Counts an event against the limit of copies per second, and returns whether it may be copied for the web page.
    /// An Ingestor's first event of each second always may.
    fn take_copy_budget(&mut self, event: &Event) -> bool {
        let second = event.accepted_at.0.div_euclid(1_000);
        let events = self.by_ingestor.get(&event.ingestor);
        let is_first_this_second = events.is_none_or(|events| events.newest_second != second);
        if self.current_second != second {
            self.current_second = second;
            self.copies_this_second = 0;
        }
        self.copies_this_second += 1;
        is_first_this_second || self.copies_this_second <= MAX_COPIES_PER_SECOND
    }

    /// Stores an event, and first evicts old ones to stay within the limit per Ingestor and within `max_bytes`.
    fn insert(&mut self, recent: RecentEvent, max_bytes: usize) {
        let (size, uid) = (recent.size(), recent.record.event.ingestor.clone());
        if size > max_bytes {
            return;
        }
        let events = self.by_ingestor.get(&uid);
        if events.is_some_and(|events| events.ids.len() >= MAX_PER_INGESTOR) {
            self.drop_oldest(&uid);
        }
        // The Ingestor with the most bytes loses its oldest event, so that a busy one doesn't push out a quiet one.
        while self.used_bytes + size > max_bytes {
            let ingestors = self.by_ingestor.iter();
            let largest = ingestors.max_by_key(|(_, events)| events.bytes);
            let Some(largest) = largest.map(|(uid, _)| uid.clone()) else {
                return;
            };
            self.drop_oldest(&largest);
        }
        self.last_id += 1;
        self.used_bytes += size;
        let events = self.by_ingestor.entry(uid).or_default();
        events.bytes += size;
        events.ids.push_back(self.last_id);
        events.newest_second = recent.record.event.accepted_at.0.div_euclid(1_000);
        let entry = Entry {
            id: self.last_id,
            kept: Arc::new(recent),
        };
        self.entries.insert(self.last_id, entry);
    }

    /// Evicts the oldest recent event of an Ingestor.
    fn drop_oldest(&mut self, uid: &IngestorUid) {
        let Some(events) = self.by_ingestor.get_mut(uid) else {
            return;
        };
        let oldest = events.ids.pop_front();
        if let Some(oldest) = oldest.and_then(|id| self.entries.remove(&id)) {
            self.used_bytes -= oldest.kept.size();
            events.bytes -= oldest.kept.size();
        }
        if events.ids.is_empty() {
            self.by_ingestor.remove(uid);
        }
    }
}

impl RecentEvent {
    fn size(&self) -> usize {
        crate::tap::size_of_event(&self.record.event)
    }
}
