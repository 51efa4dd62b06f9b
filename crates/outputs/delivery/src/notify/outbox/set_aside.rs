//! Keeps the Observations that a receiver doesn't accept, until its other answers show whose fault that is.
//!
//! No status proves that an Observation is at fault: receivers answer 400 to a rotated key, and 503 to one event. So
//! each round tries the oldest of these Observations, and then another one. Only if the receiver accepts that one do
//! they get a last attempt. In an outage nothing is accepted, so nothing is skipped.

use crate::notify::Item;

/// Maximum number of Observations that are set aside. Further ones stay in the queue, and only its first is tried.
const MAX_ITEMS: usize = 64;

/// Size from which no more Observations are set aside, in bytes: `MAX_ITEMS` with the largest `details`.
const MAX_BYTES: usize = MAX_ITEMS * 64 * 1_024;

/// Number of error answers from which an Observation is treated like one that was refused.
pub(super) const MAX_STRIKES: u32 = 3;

#[derive(Clone, Debug)]
pub(super) struct Suspect<P> {
    pub(super) item: Item,
    /// Number of answers that count against it. A refusal counts as `MAX_STRIKES`.
    pub(super) strikes: u32,
    /// True if the receiver has just accepted a later Observation, so that this one is due for its last attempt.
    pub(super) is_overtaken: bool,
    /// Checkpoint up to which all is done, once this Observation and those before it are.
    checkpoint: Option<P>,
}

/// Observations that are set aside, the oldest first.
#[derive(Clone, Debug)]
pub(super) struct SetAside<P> {
    suspects: Vec<Suspect<P>>,
}

impl<P> SetAside<P> {
    pub(super) const fn new() -> Self {
        Self {
            suspects: Vec::new(),
        }
    }

    pub(super) const fn len(&self) -> usize {
        self.suspects.len()
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.suspects.is_empty()
    }

    pub(super) fn items(&self) -> impl Iterator<Item = &Item> {
        self.suspects.iter().map(|suspect| &suspect.item)
    }

    pub(super) fn bytes(&self) -> usize {
        self.items().map(|item| item.body.len()).sum()
    }

    pub(super) fn is_full(&self) -> bool {
        self.len() >= MAX_ITEMS || self.bytes() >= MAX_BYTES
    }

    pub(super) fn get_mut(&mut self, index: usize) -> Option<&mut Suspect<P>> {
        self.suspects.get_mut(index)
    }

    pub(super) fn push(&mut self, item: Item, strikes: u32, checkpoint: Option<P>) {
        self.suspects.push(Suspect {
            item,
            strikes,
            is_overtaken: false,
            checkpoint,
        });
    }

    /// Returns the index of the oldest Observation that is due for its last attempt.
    pub(super) fn first_overtaken(&self) -> Option<usize> {
        self.suspects.iter().position(|it| it.is_overtaken)
    }

    /// Returns the index of the Observation with the fewest strikes, other than the oldest.
    pub(super) fn least_suspect(&self) -> Option<usize> {
        let others = self.suspects.iter().enumerate().skip(1);
        let (index, _) = others.min_by_key(|(_, suspect)| suspect.strikes)?;
        Some(index)
    }

    /// Makes the first `count` Observations due for their last attempt, and no others.
    pub(super) fn mark_overtaken(&mut self, count: usize) {
        for (index, suspect) in self.suspects.iter_mut().enumerate() {
            suspect.is_overtaken = index < count;
        }
    }

    /// Removes an Observation that is accepted or skipped. Returns the checkpoint that can be committed now.
    pub(super) fn remove(&mut self, index: usize) -> Option<P> {
        let removed = self.suspects.remove(index);
        self.hold_back(index, removed.checkpoint?)
    }

    /// Keeps a checkpoint until the first `count` Observations are done. Returns it if `count` is 0.
    pub(super) fn hold_back(&mut self, count: usize, checkpoint: P) -> Option<P> {
        let Some(last) = self.suspects.iter_mut().take(count).next_back() else {
            return Some(checkpoint);
        };
        last.checkpoint = Some(checkpoint);
        None
    }
}
