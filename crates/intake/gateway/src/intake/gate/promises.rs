//! Remembers the events of the local journal that haven't passed the gate, for when their senders repeat them.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use parking_lot::Mutex;
use tokio::sync::{Mutex as AsyncMutex, OwnedMutexGuard};

use base::{KeyHash, Position};

/// Most events that are remembered, which take about 2 MiB. Older ones become unknown.
const MAX_UNPROMISED: usize = 100_000;

/// Whether an event of the local journal has earned its 2xx.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PromiseState {
    /// It has passed the gate, or is itself a second copy.
    Promised,
    /// It is at the gate, or its sender was refused.
    Unpromised,
    /// It is older than this process, or than what is remembered.
    Unknown,
}

#[derive(Debug, Default)]
pub(crate) struct Promises {
    events: Mutex<Events>,
    /// Each entry belongs to a request, so the gateway's limits for requests bound their number.
    turns: Mutex<HashMap<KeyHash, Arc<AsyncMutex<()>>>>,
}

#[derive(Debug, Default)]
struct Events {
    /// By the positions of their own records.
    unpromised: BTreeSet<Position>,
    known_from: Option<Position>,
}

/// Must be held from before an append until [`Promises::note_new`]. A concurrent repeat could otherwise return from the
/// journal first, and take the event for promised.
pub(super) struct Turn<'a> {
    promises: &'a Promises,
    key: KeyHash,
    guard: Option<OwnedMutexGuard<()>>,
}

impl Promises {
    pub(super) async fn turn_of(&self, key: Option<KeyHash>) -> Option<Turn<'_>> {
        let mut turn = Turn {
            promises: self,
            key: key?,
            guard: None,
        };
        let lock = Arc::clone(self.turns.lock().entry(turn.key).or_default());
        turn.guard = Some(lock.lock_owned().await);
        Some(turn)
    }

    /// Takes the turns in the order of the keys, so that two batches can't wait for each other.
    pub(super) async fn turns_of(&self, keys: BTreeSet<KeyHash>) -> Vec<Turn<'_>> {
        let mut turns = Vec::with_capacity(keys.len());
        for key in keys {
            turns.extend(self.turn_of(Some(key)).await);
        }
        turns
    }

    pub(super) fn note_new(&self, position: Position) {
        let events = &mut *self.events.lock();
        events.known_from.get_or_insert(position);
        events.unpromised.insert(position);
        if events.unpromised.len() > MAX_UNPROMISED {
            let forgotten = events.unpromised.pop_first();
            let next = forgotten.map(|it| Position(it.0 + 1));
            events.known_from = events.known_from.max(next);
        }
    }

    pub(in crate::intake) fn note_second_copy(&self, position: Position) {
        self.events.lock().known_from.get_or_insert(position);
    }

    pub(super) fn note_promised(&self, position: Position) {
        self.events.lock().unpromised.remove(&position);
    }

    pub(super) fn state_of(&self, position: Position) -> PromiseState {
        let events = self.events.lock();
        if events.unpromised.contains(&position) {
            PromiseState::Unpromised
        } else if events.known_from.is_some_and(|first| first <= position) {
            PromiseState::Promised
        } else {
            PromiseState::Unknown
        }
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut turns = self.promises.turns.lock();
        self.guard = None;
        if turns
            .get(&self.key)
            .is_some_and(|it| Arc::strong_count(it) == 1)
        {
            turns.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn a_refused_event_never_counts_as_promised() {
        let promises = Promises::default();
        assert_eq!(promises.state_of(Position(7)), PromiseState::Unknown);
        promises.note_new(Position(10));
        promises.note_new(Position(11));
        promises.note_promised(Position(11));
        let states = || [7, 10, 11].map(|it| promises.state_of(Position(it)));
        assert_eq!(
            states(),
            [
                PromiseState::Unknown,
                PromiseState::Unpromised,
                PromiseState::Promised
            ]
        );
        for position in (12..).take(MAX_UNPROMISED) {
            promises.note_new(Position(position));
        }
        assert_eq!(
            states(),
            [
                PromiseState::Unknown,
                PromiseState::Unknown,
                PromiseState::Promised
            ]
        );
        assert_eq!(promises.events.lock().unpromised.len(), MAX_UNPROMISED);
    }

    #[tokio::test]
    async fn requests_with_one_key_take_turns_and_leave_nothing_behind() {
        let promises = Promises::default();
        let [key, other] = [1, 2].map(|it| Some(KeyHash([it; 16])));
        let first = promises.turn_of(key).await;
        assert!(promises.turn_of(other).now_or_never().is_some());
        let mut repeat = Box::pin(promises.turn_of(key));
        assert!((&mut repeat).now_or_never().is_none());
        drop(first);
        drop(repeat.await);
        assert!(promises.turns.lock().is_empty());
    }

    #[tokio::test]
    async fn a_batch_that_waits_for_a_key_holds_no_later_one() {
        let promises = Promises::default();
        let keys = |list: &[u8]| list.iter().map(|it| KeyHash([*it; 16])).collect();
        let first = promises.turns_of(keys(&[1])).await;
        let mut regrouped = Box::pin(promises.turns_of(keys(&[2, 1])));
        assert!((&mut regrouped).now_or_never().is_none());
        assert!(promises.turns_of(keys(&[2])).now_or_never().is_some());
        drop(first);
        assert_eq!(regrouped.await.len(), 2);
    }
}
