//! Remembers finished requests, so that an event counts once if two gateways accepted it. It does no I/O.
//!
//! A gateway knows only its own deliveries. One core sees those of all gateways, with the same key in each.

use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use base::{KeyHash, LogId, Millis, Origin, PayloadDigest, Record};

/// Maximum number of remembered requests, of all Ingestors together: some 7 MiB. The oldest is forgotten first.
const CAPACITY: usize = 65_536;

/// Identity of the request that an event in a journal came with. Two gateways may each have accepted a copy of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delivery {
    key: KeyHash,
    /// How long the gateway remembers the delivery's idempotency key. Equal keys beyond that are two events.
    key_lifetime: Duration,
    request: AcceptedRequest,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AcceptedRequest {
    journal: LogId,
    accepted_at: Millis,
    /// First half of the SHA-256 of the event's body.
    body_digest: [u8; 16],
}

impl Delivery {
    /// Identifies the request that an event came with; `None` without an idempotency key, and for a replayed event.
    #[must_use]
    pub fn of(record: &Record) -> Option<Self> {
        let event = &record.event;
        let key = event.key.filter(|_| event.origin == Origin::Request)?;
        let PayloadDigest(body_digest) = event.payload;
        Some(Self {
            key: key.hash,
            key_lifetime: key.window,
            request: AcceptedRequest {
                journal: record.id.log,
                accepted_at: event.accepted_at,
                body_digest: body_digest.first_chunk().copied().unwrap_or_default(),
            },
        })
    }
}

/// The last requests whose events are finished. They show if another gateway has stored the same request.
#[derive(Debug, Default)]
pub struct FinishedRequests {
    by_key: HashMap<KeyHash, AcceptedRequest>,
    /// Idempotency keys of the finished requests that are remembered, the oldest first.
    order: VecDeque<KeyHash>,
}

impl FinishedRequests {
    /// Remembers a finished request by its idempotency key, to recognise a duplicate in another gateway's journal.
    pub fn note(&mut self, delivery: &Delivery) {
        let replaced = self.by_key.insert(delivery.key, delivery.request);
        if replaced.is_none() {
            self.order.push_back(delivery.key);
        }
        if self.order.len() > CAPACITY
            && let Some(oldest) = self.order.pop_front()
        {
            self.by_key.remove(&oldest);
        }
    }

    /// Returns whether a duplicate (twin) of this request was finished in another gateway's journal. Duplicates within
    /// one journal don't count: its gateway recognises them itself.
    #[must_use]
    pub fn has_twin_of(&self, delivery: &Delivery) -> bool {
        let request = &delivery.request;
        self.by_key.get(&delivery.key).is_some_and(|finished| {
            let millis_apart = finished.accepted_at.0.abs_diff(request.accepted_at.0);
            finished.journal != request.journal
                && finished.body_digest == request.body_digest
                && u128::from(millis_apart) < delivery.key_lifetime.as_millis()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WINDOW: Duration = Duration::from_secs(60);

    fn delivery(log: u32, key: u32, payload: u8, accepted_at: i64) -> Delivery {
        let mut hash = [0; 16];
        hash[..4].copy_from_slice(&key.to_le_bytes());
        Delivery {
            key: KeyHash(hash),
            key_lifetime: WINDOW,
            request: AcceptedRequest {
                journal: LogId(log),
                accepted_at: Millis(accepted_at),
                body_digest: [payload; 16],
            },
        }
    }

    #[test]
    fn copy_in_another_log_is_recognised() {
        let mut twins = FinishedRequests::default();
        assert!(!twins.has_twin_of(&delivery(2, 1, 1, 0)));
        twins.note(&delivery(1, 1, 1, 0));
        for (case, copy, is_twin) in [
            ("another journal", delivery(2, 1, 1, 59_999), true),
            ("a journal that was away", delivery(3, 1, 1, -59_999), true),
            ("the record itself, read again", delivery(1, 1, 1, 0), false),
            ("another key", delivery(2, 2, 1, 0), false),
            ("another payload", delivery(2, 1, 2, 0), false),
            ("after the window", delivery(2, 1, 1, 60_000), false),
        ] {
            assert_eq!(twins.has_twin_of(&copy), is_twin, "{case}");
        }
    }

    #[test]
    fn the_oldest_are_forgotten() {
        let mut twins = FinishedRequests::default();
        let most = u32::try_from(CAPACITY).unwrap();
        for key in 0..most {
            twins.note(&delivery(1, key, 1, 0));
        }
        // A key that is noted again takes no more room.
        twins.note(&delivery(1, 1, 1, 0));
        assert!(twins.has_twin_of(&delivery(2, 0, 1, 0)));
        twins.note(&delivery(1, most, 1, 0));
        assert!(!twins.has_twin_of(&delivery(2, 0, 1, 0)));
        assert!(twins.has_twin_of(&delivery(2, 1, 1, 0)));
        assert_eq!([twins.by_key.len(), twins.order.len()], [CAPACITY; 2]);
    }
}
