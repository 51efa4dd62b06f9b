//! Keeps the events that an Ingestor has just accepted, while somebody runs `zen-fabric listen` for it. A tap is a ring
//! buffer that all listeners of the Ingestor share. It never holds up a sender: listeners are told what they missed.

use std::{
    collections::{HashMap, VecDeque},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;

use base::{Event, IngestorUid, Millis, Record};

/// Time after its last reader's call at which a tap closes.
const OPEN_FOR: Duration = Duration::from_secs(30);

/// More copies would cost senders time.
const MAX_EVENTS_PER_SECOND: u32 = 500;

/// Maximum size of one tap, unless it holds a single larger event.
const MAX_TAP_BYTES: usize = 8 << 20;

/// Maximum size of all taps. A namespace gets half of what the others leave.
const MAX_BYTES: usize = 64 << 20;

/// The open taps of a gateway.
#[derive(Debug, Default)]
pub struct Taps {
    /// Spares senders the lock while nobody listens.
    is_any_open: AtomicBool,
    open: Mutex<OpenTaps>,
}

#[derive(Debug, Default)]
struct OpenTaps {
    by_ingestor: HashMap<IngestorUid, Tap>,
    last_id: i64,
}

#[derive(Debug)]
struct Tap {
    id: String,
    namespace_uid: String,
    last_read_at: Millis,
    /// The newest events with their numbers, which have gaps where events were left out.
    events: VecDeque<(u64, Arc<Record>)>,
    bytes: usize,
    /// Number of events that were accepted since the tap opened, and so the number of the next one.
    accepted: watch::Sender<u64>,
    /// A Unix time in seconds, and the number of events that came in it.
    current_second: (i64, u32),
}

/// The events behind a reader's cursor.
#[derive(Debug)]
pub struct Reading {
    /// Id of the tap. A cursor counts only for the tap that has given it.
    pub tap: String,
    pub events: Vec<Arc<Record>>,
    /// Number of events behind the cursor that aren't in `events`.
    pub skipped: u64,
    pub cursor: u64,
    /// Changes with the next event, and fails when the tap closes.
    pub arrivals: watch::Receiver<u64>,
}

impl Taps {
    #[must_use]
    pub fn is_open(&self, ingestor: &IngestorUid) -> bool {
        self.is_any_open.load(Ordering::Relaxed)
            && self.open.lock().by_ingestor.contains_key(ingestor)
    }

    /// Adds a stored event to its Ingestor's tap, or counts it as missed if the tap has no time or room for it.
    pub fn add(&self, record: Record, now: Millis) {
        let taps = &mut self.open.lock().by_ingestor;
        let Some((ingestor, mut tap)) = taps.remove_entry(&record.event.ingestor) else {
            return;
        };
        let number = *tap.accepted.borrow();
        if tap.counts_within_rate(now) {
            let (all, of_namespace) = bytes_of(taps.values(), &tap.namespace_uid);
            let share = MAX_BYTES.saturating_sub(all - of_namespace) / 2;
            tap.push(number, record, share.saturating_sub(of_namespace));
        }
        tap.accepted.send_replace(number + 1);
        taps.insert(ingestor, tap);
    }

    /// Returns the events from `cursor` on, and opens the tap if it is closed. `cursor` is a tap's id and a number.
    /// Without one, the reader begins now; with that of an earlier tap, at this tap's first event.
    pub fn read(
        &self,
        (ingestor, namespace_uid): (&IngestorUid, &str),
        cursor: Option<(&str, u64)>,
        now: Millis,
    ) -> Reading {
        let mut open = self.open.lock();
        let OpenTaps {
            by_ingestor,
            last_id,
        } = &mut *open;
        let tap = by_ingestor.entry(ingestor.clone()).or_insert_with(|| {
            // The time keeps the ids of a restarted gateway apart.
            *last_id = now.0.max(*last_id + 1);
            Tap::new(format!("{last_id:x}"), namespace_uid)
        });
        self.is_any_open.store(true, Ordering::Relaxed);
        tap.last_read_at = now;
        let accepted = *tap.accepted.borrow();
        let from = match cursor {
            None => accepted,
            Some((id, number)) if id == tap.id => number.min(accepted),
            Some(_) => 0,
        };
        let first = tap.events.partition_point(|(number, _)| *number < from);
        let events = tap.events.range(first..);
        let events: Vec<_> = events.map(|(_, record)| Arc::clone(record)).collect();
        Reading {
            tap: tap.id.clone(),
            skipped: (accepted - from).saturating_sub(events.len() as u64),
            events,
            cursor: accepted,
            arrivals: tap.accepted.subscribe(),
        }
    }

    /// Closes the taps that nobody reads any more.
    pub fn close_unread(&self, now: Millis) {
        let taps = &mut self.open.lock().by_ingestor;
        taps.retain(|_, tap| now.since(tap.last_read_at) < OPEN_FOR);
        self.is_any_open.store(!taps.is_empty(), Ordering::Relaxed);
    }
}

/// Returns the size of all these taps, and of those of one namespace.
fn bytes_of<'a>(taps: impl Iterator<Item = &'a Tap>, namespace_uid: &str) -> (usize, usize) {
    taps.fold((0, 0), |(all, own), tap| {
        let is_own = tap.namespace_uid == namespace_uid;
        (all + tap.bytes, own + if is_own { tap.bytes } else { 0 })
    })
}

impl Tap {
    fn new(id: String, namespace_uid: &str) -> Self {
        Self {
            id,
            namespace_uid: namespace_uid.to_owned(),
            last_read_at: Millis::default(),
            events: VecDeque::new(),
            bytes: 0,
            accepted: watch::Sender::new(0),
            current_second: (0, 0),
        }
    }

    /// Counts an event, and returns whether it is among the first of its second.
    fn counts_within_rate(&mut self, now: Millis) -> bool {
        let second = now.0.div_euclid(1_000);
        if self.current_second.0 != second {
            self.current_second = (second, 0);
        }
        self.current_second.1 += 1;
        self.current_second.1 <= MAX_EVENTS_PER_SECOND
    }

    /// Keeps an event in place of the oldest ones, unless it is larger than the `room` that the other taps leave.
    fn push(&mut self, number: u64, mut record: Record, room: usize) {
        let size = size_of_event(&record.event);
        if size > room {
            return;
        }
        while self.bytes + size > room.min(MAX_TAP_BYTES)
            && let Some((_, oldest)) = self.events.pop_front()
        {
            self.bytes -= size_of_event(&oldest.event);
        }
        // The body may be a slice of a larger buffer, which it would keep in memory.
        record.event.body = Bytes::copy_from_slice(&record.event.body);
        self.bytes += size;
        self.events.push_back((number, Arc::new(record)));
    }
}

/// Returns the bytes of memory that an event takes, with 1,024 for its identifiers and what is kept beside it.
pub(crate) fn size_of_event(event: &Event) -> usize {
    let headers = event.headers.pairs();
    let headers: usize = headers
        .map(|(name, value)| name.len() + value.len() + 32)
        .sum();
    event.body.len() + event.query.len() + headers + 1_024
}

#[cfg(test)]
mod tests {
    use base::{LogId, Origin, PackedHeaders, PayloadDigest, Position, RecordId, SpecDigest};

    use super::*;

    const MIB: usize = 1 << 20;

    fn add(taps: &Taps, ingestor: &str, bytes: usize, now: i64) {
        let event = Event {
            ingestor: IngestorUid(ingestor.into()),
            spec: SpecDigest([0; 32]),
            event_id: "id".into(),
            key: None,
            payload: PayloadDigest([0; 32]),
            accepted_at: Millis(now),
            origin: Origin::Request,
            traceparent: None,
            headers: PackedHeaders::default(),
            query: Box::default(),
            body: vec![0; bytes].into(),
        };
        let (log, position) = (LogId(1), Position(1));
        let id = RecordId { log, position };
        taps.add(Record { id, event }, Millis(now));
    }

    /// Reads the tap of an Ingestor whose first letter is its namespace.
    fn read(taps: &Taps, ingestor: &str, after: Option<&Reading>, now: i64) -> Reading {
        let cursor = after.map(|it| (it.tap.as_str(), it.cursor));
        let uid = IngestorUid(ingestor.into());
        taps.read((&uid, ingestor.get(..1).unwrap()), cursor, Millis(now))
    }

    fn counts(reading: &Reading) -> (usize, u64) {
        (reading.events.len(), reading.skipped)
    }

    #[test]
    fn listeners_share_a_tap_from_their_first_call_on() {
        let taps = Taps::default();
        add(&taps, "a", 1, 0);
        let first = read(&taps, "a", None, 0);
        add(&taps, "a", 1, 0);
        assert!(first.arrivals.has_changed().unwrap());
        let second = read(&taps, "a", None, 0);
        add(&taps, "a", 1, 0);
        add(&taps, "b", 1, 0);
        assert_eq!(counts(&read(&taps, "a", Some(&first), 0)), (2, 0));
        assert_eq!(counts(&read(&taps, "a", Some(&second), 0)), (1, 0));
    }

    #[test]
    fn events_beyond_the_rate_or_the_ring_count_as_skipped() {
        let taps = Taps::default();
        let start = read(&taps, "a", None, 0);
        (0..600).for_each(|_| add(&taps, "a", 1, 999));
        let fast = read(&taps, "a", Some(&start), 999);
        assert_eq!(counts(&fast), (500, 100));
        (0..10).for_each(|_| add(&taps, "a", MIB, 1_000));
        let full = read(&taps, "a", Some(&fast), 1_000);
        assert_eq!(counts(&full), (7, 3));
        add(&taps, "a", 25 * MIB, 1_000);
        assert_eq!(counts(&read(&taps, "a", Some(&full), 1_000)), (1, 0));
    }

    #[test]
    fn a_namespace_gets_half_of_the_memory_that_others_leave() {
        let taps = Taps::default();
        let is_kept = |(ingestor, mib): (&str, usize)| {
            let start = read(&taps, ingestor, None, 0);
            add(&taps, ingestor, mib * MIB, 0);
            counts(&read(&taps, ingestor, Some(&start), 0)) == (1, 0)
        };
        let ingestors = [("a1", 31), ("a2", 2), ("b1", 31), ("b2", 16), ("c1", 8)];
        assert_eq!(ingestors.map(is_kept), [true, false, false, true, true]);
    }

    #[test]
    fn an_unread_tap_closes_and_the_next_has_another_id() {
        let (taps, uid) = (Taps::default(), IngestorUid("a".into()));
        let old = read(&taps, "a", None, 0);
        taps.close_unread(Millis(29_999));
        assert!(taps.is_open(&uid));
        taps.close_unread(Millis(30_000));
        assert!(!taps.is_open(&uid));
        let new = read(&taps, "a", None, 0);
        add(&taps, "a", 1, 0);
        assert_ne!(new.tap, old.tap);
        assert_eq!(counts(&read(&taps, "a", Some(&old), 0)), (1, 0));
    }
}
