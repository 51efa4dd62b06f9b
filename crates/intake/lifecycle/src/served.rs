//! Holds one journal that a gateway serves, the local one or a stored one, from its opening to its close.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};

use crate::purge::JournalPurge;
use admin::{
    erasure::{OutsideCopies, Purging},
    sessions::Scope,
};
use base::{tasks::Tasks, time::Clock};
use gateway::journals::JournalHandle;
use history::dead_letters::Events;
use journal::{port::Log as _, wal::Wal};

#[derive(Debug)]
pub struct ServedJournal {
    /// Name by which statuses and commands know the journal.
    pub name: String,
    pub wal: Arc<Wal>,
    pub handle: JournalHandle,
    /// They are stopped before the journal closes.
    pub tasks: Tasks,
    pub(crate) purge: Arc<JournalPurge>,
    /// `None`: the journal is local.
    pub(crate) keeper: Option<store::Keeper>,
    pub(crate) clock: Arc<dyn Clock>,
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

impl OutsideCopies for ServedJournal {
    fn is_owed_events<'a>(&'a self, scope: &'a Scope) -> BoxFuture<'a, bool> {
        async {
            self.handle
                .fan_out()
                .owes(&*self.wal, scope, self.clock.now())
                .await
        }
        .boxed()
    }

    fn is_bucket_versioned(&self) -> bool {
        self.keeper
            .as_ref()
            .is_some_and(store::Keeper::is_bucket_versioned)
    }

    fn absent_volume(&self) -> BoxFuture<'_, Result<Option<String>, String>> {
        async {
            let Some(keeper) = &self.keeper else {
                return Ok(None);
            };
            Ok(keeper
                .may_have_left_payloads(&self.name)
                .await?
                .then(|| self.name.clone()))
        }
        .boxed()
    }
}
