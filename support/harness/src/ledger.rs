//! Record of the events that a sender has sent, and of those that were acknowledged. The judge compares all stored
//! objects with it.

use std::{collections::BTreeMap, fmt, sync::Arc};

use base::{Bucket, IngestorUid};
use parking_lot::Mutex;

use crate::clock::{Moment, millis};

/// How an Ingestor turns events into Observations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dedup {
    /// The Ingestor makes one Observation of each event.
    PerEvent,
    /// The Ingestor makes one Observation of all events in a time window. It counts them.
    Aggregate,
}

/// Ingestor that receives events of a sender.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub name: String,
    pub uid: String,
    pub dedup: Dedup,
}

/// Event that was sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The Ingestor to which the event was sent, as its index in [`Ledger::targets`].
    pub target: usize,
    pub sent: Moment,
    /// Time at which a gateway acknowledged the event. `None`: it did not, but the event may still be stored.
    pub acknowledged: Option<Moment>,
}

impl Entry {
    /// Returns how many milliseconds the sender has waited. `None`: the event wasn't acknowledged.
    #[must_use]
    pub fn wait_millis(&self) -> Option<f64> {
        Some(millis(self.acknowledged?.since(self.sent)))
    }
}

/// All events that one sender has sent.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    /// Ingestors that receive the events, in turn.
    pub targets: Vec<Target>,
    entries: Vec<Entry>,
    /// Number of events that were not acknowledged, by HTTP status or error.
    pub rejections: BTreeMap<String, u64>,
}

/// Ledger to which several tasks write.
pub type SharedLedger = Arc<Mutex<Ledger>>;

impl Target {
    /// Returns the Ingestor's bucket.
    #[must_use]
    pub fn bucket(&self) -> Bucket {
        Bucket::of(&IngestorUid(self.uid.as_str().into()))
    }
}

impl Ledger {
    /// Creates an empty record of the events for these Ingestors.
    #[must_use]
    pub fn new(keys: Vec<Target>) -> Self {
        Self {
            targets: keys,
            ..Self::default()
        }
    }

    /// Records an event that is about to be sent, and chooses the Ingestor for it, each in turn. Returns the
    /// event's number and the Ingestor's name.
    pub fn send(&mut self, now: Moment) -> (u64, String) {
        let number = self.entries.len();
        let key = number.checked_rem(self.targets.len()).unwrap_or_default();
        self.send_to(key, now)
    }

    /// Like [`Ledger::send`], for the Ingestor with this index in [`Ledger::targets`].
    pub fn send_to(&mut self, target: usize, now: Moment) -> (u64, String) {
        let number = self.sent();
        self.entries.push(Entry {
            target,
            sent: now,
            acknowledged: None,
        });
        let name = self.targets.get(target).map(|it| it.name.clone());
        (number, name.unwrap_or_default())
    }

    /// Records the answer to an event: `rejection` is the HTTP status or the error, or `None` if a gateway
    /// acknowledged the event.
    pub fn answer(&mut self, number: u64, now: Moment, rejection: Option<String>) {
        if let Some(why) = rejection {
            *self.rejections.entry(why).or_default() += 1;
        } else if let Some(entry) = self.entries.get_mut(index(number)) {
            entry.acknowledged = Some(now);
        }
    }

    /// Returns the sent events with their numbers, from `number` on.
    pub fn since(&self, number: u64) -> impl Iterator<Item = (u64, &Entry)> {
        (number..).zip(self.entries.iter().skip(index(number)))
    }

    /// Returns how many events were sent, which is also the number that the next one gets.
    #[must_use]
    pub fn sent(&self) -> u64 {
        count(self.entries.len())
    }

    /// Returns how many events the gateways acknowledged.
    #[must_use]
    pub fn acknowledged(&self) -> usize {
        let all = self.entries.iter();
        all.filter(|entry| entry.acknowledged.is_some()).count()
    }

    /// Returns how many events wait for their answer, provided that nobody has taken the rejections out.
    #[must_use]
    pub fn unanswered(&self) -> u64 {
        let rejected: u64 = self.rejections.values().sum();
        self.sent() - count(self.acknowledged()) - rejected
    }
}

fn index(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

/// Converts a number of things to the type in which ledgers and reports have it.
#[must_use]
pub fn count(things: usize) -> u64 {
    u64::try_from(things).unwrap_or(u64::MAX)
}

/// Delivery id of the event with this number, in the form of GitHub's: a UUID.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryId(pub u64);

/// Part of every delivery id before the event's number.
const PREFIX: &str = "00000000-0000-4000-8000-";

impl DeliveryId {
    /// Length in bytes of a delivery id.
    pub const LENGTH: usize = 36;

    /// Returns the number of an event from its event id, which has the form `source/delivery id`. `None`: no sender of
    /// a test has sent it.
    #[must_use]
    pub fn number_of(event_id: &str) -> Option<u64> {
        let (_, number) = event_id.split_once(PREFIX)?;
        u64::from_str_radix(number, 16).ok()
    }
}

impl fmt::Display for DeliveryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{:012x}", self.0)
    }
}
