//! Lets the journals of one process share their limits: the room on the disk, and the memory for reads.

use std::{
    fmt,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicU64, Ordering},
    },
};

use super::{
    Wal,
    engine::lock,
    memory::{DEAD_LETTERS_BYTES, LARGE_FETCHES_BYTES, ReadBudget},
};

type UsedByOthers = Arc<dyn Fn() -> u64 + Send + Sync>;

#[derive(Clone, Debug)]
pub(super) struct ReadBudgets {
    pub(super) large_fetches: ReadBudget,
    pub(super) dead_letters: ReadBudget,
}

pub(super) struct Sharing {
    /// A copy of the index's number, which other journals read while they hold their own locks.
    live_bytes: AtomicU64,
    used_by_others: Mutex<Option<UsedByOthers>>,
    reads: Mutex<ReadBudgets>,
    /// Has a weak reference for each reservation, by any journal on the volume.
    reservations: Mutex<Arc<()>>,
}

impl fmt::Debug for Sharing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sharing").finish_non_exhaustive()
    }
}

impl Sharing {
    pub(super) fn new(live_bytes: u64) -> Self {
        Self {
            live_bytes: AtomicU64::new(live_bytes),
            used_by_others: Mutex::new(None),
            reservations: Mutex::default(),
            reads: Mutex::new(ReadBudgets {
                large_fetches: ReadBudget::new(LARGE_FETCHES_BYTES),
                dead_letters: ReadBudget::new(DEAD_LETTERS_BYTES),
            }),
        }
    }

    pub(super) fn publish_live_bytes(&self, bytes: u64) {
        self.live_bytes.store(bytes, Ordering::Relaxed);
    }

    pub(super) fn used_by_others(&self) -> u64 {
        lock(&self.used_by_others).as_ref().map_or(0, |used| used())
    }

    pub(super) fn reserve_volume(&self) -> Weak<()> {
        Arc::downgrade(&lock(&self.reservations))
    }

    pub(super) fn is_volume_reserved(&self) -> bool {
        Arc::weak_count(&lock(&self.reservations)) > 0
    }

    pub(super) fn reads(&self) -> ReadBudgets {
        lock(&self.reads).clone()
    }
}

impl Wal {
    /// Returns the size of all entries that were still needed at the last group commit. It takes no lock.
    #[must_use]
    pub fn live_bytes(&self) -> u64 {
        self.engine.sharing.live_bytes.load(Ordering::Relaxed)
    }

    /// Counts the live bytes of other journals against this one's `total_bytes`. Only new events are refused for it.
    ///
    /// `used_by_others` runs under this journal's lock, so of a journal it may call only [`Wal::live_bytes`].
    pub fn share_room(&self, used_by_others: Arc<dyn Fn() -> u64 + Send + Sync>) {
        *lock(&self.engine.sharing.used_by_others) = Some(used_by_others);
    }

    /// Makes later reads of large events and dead letters take their memory from the budgets of `other`. Both journals
    /// also leave room on the volume for each other's shared events.
    pub fn share_reads(&self, other: &Self) {
        let budgets = other.engine.sharing.reads();
        *lock(&self.engine.sharing.reads) = budgets;
        let reservations = Arc::clone(&lock(&other.engine.sharing.reservations));
        *lock(&self.engine.sharing.reservations) = reservations;
    }
}
