//! Holds one journal that a gateway serves, the local one or a stored one, from its opening to its close.

use std::{sync::Arc, time::Duration};

use crate::purge::JournalPurge;
use base::tasks::Tasks;
use gateway::journals::JournalHandle;
use journal::{Journal as _, wal::Wal};
use ops::{admin::events::Events, erasure::Purging};

#[derive(Debug)]
pub struct ServedJournal {
    /// Name by which statuses and commands know the journal.
    pub name: String,
    pub wal: Arc<Wal>,
    pub handle: JournalHandle,
    /// They are stopped before the journal closes.
    pub tasks: Tasks,
    pub(crate) purge: Arc<JournalPurge>,
}

impl ServedJournal {
    pub fn purging(&self) -> Arc<dyn Purging> {
        Arc::<JournalPurge>::clone(&self.purge)
    }

    pub fn dead_letters(&self) -> Events {
        Events {
            journal: Arc::<Wal>::clone(&self.wal),
            facts: self.handle.facts(),
        }
    }

    /// Waits until an essential task of the journal has panicked, and returns its name.
    pub async fn wait_for_panic(&self) -> &'static str {
        let journal_failed = self.wal.broken();
        tokio::select! {
            biased;
            task = self.tasks.wait_for_panic() => task,
            () = journal_failed.cancelled() => "journal",
        }
    }

    /// Writes the history's last attempts, and closes the journal. Its tasks must have been stopped.
    pub async fn close(&self, grace: Duration) {
        if let Some(history) = self.handle.history() {
            tokio::time::timeout(grace, history.flush()).await.ok();
        }
        self.wal.close().await;
    }
}
