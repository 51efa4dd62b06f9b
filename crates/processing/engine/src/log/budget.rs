//! Limits the memory that events take between their journal and their Observations.

use std::sync::Arc;

use tokio::sync::Semaphore;

use base::locks::FairLock;
use controllers::JournalRole;

/// Memory for events in processing and their Observations, in KiB, for all Ingestors together. Further events wait in
/// their journals.
const BUDGET_KIB: usize = 32 * 1_024;

/// Number of queues that may keep events beyond the budget while writes fail: 384 KiB each, 24 MiB in all.
const MAX_OVER_BUDGET_QUEUES: usize = 64;

#[derive(Debug)]
pub(crate) struct ReadBudget {
    pub(crate) memory: Arc<Semaphore>,
    /// See [`MAX_OVER_BUDGET_QUEUES`].
    pub(crate) over_budget_permits: Arc<Semaphore>,
    /// Lets one queue at a time keep a large body while it waits for a spec or a namespace.
    pub(crate) large_body_lock: FairLock,
}

impl Default for ReadBudget {
    fn default() -> Self {
        Self {
            memory: Arc::new(Semaphore::new(BUDGET_KIB)),
            over_budget_permits: Arc::new(Semaphore::new(MAX_OVER_BUDGET_QUEUES)),
            large_body_lock: FairLock::default(),
        }
    }
}

/// The memory for all journals of gateways with a store, whose number an autoscaler changes.
///
/// It has two halves, since all stored journals hang together when the store fails, just as the local ones are needed.
#[derive(Debug, Default)]
pub(super) struct SharedBudgets {
    of_stored: Arc<ReadBudget>,
    of_local: Arc<ReadBudget>,
}

impl SharedBudgets {
    /// The journal of a gateway without a store gets a budget of its own, which it may keep while it is unreachable.
    pub(super) fn for_journal(&self, role: JournalRole) -> Arc<ReadBudget> {
        if role.is_stored() {
            Arc::clone(&self.of_stored)
        } else if role.has_store() {
            Arc::clone(&self.of_local)
        } else {
            Arc::default()
        }
    }
}
