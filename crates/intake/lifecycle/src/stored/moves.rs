//! Lets waiting events move into the gateway's stored journal: from its local one, from caches and from other clusters.

use std::sync::Arc;

use futures::{FutureExt as _, future::BoxFuture};
use tokio_util::sync::CancellationToken;

use super::{OpenJournals, live_bytes};
use crate::{Journals, ServedJournal, settings::journal_options};
use base::tasks::Tasks;
use gateway::journals::JournalChoice;
use journal::wal::{self, Wal};
use recovery::{GatewayJournal, Recovery};
use store::JournalFiles;

pub(super) fn parts_of(journal: &ServedJournal) -> GatewayJournal {
    GatewayJournal {
        wal: Arc::clone(&journal.wal),
        facts: journal.handle.facts(),
        history: journal.handle.history(),
        fan_out: journal.handle.fan_out(),
    }
}

/// The gateway as the target of moves.
pub(super) struct Target {
    pub(super) journals: Arc<Journals>,
    pub(super) choice: Arc<JournalChoice>,
    pub(super) open: OpenJournals,
    pub(super) own_name: String,
}

impl Target {
    pub(super) fn start_recovery(
        self,
        local: &ServedJournal,
        leaving: &CancellationToken,
        tasks: &Tasks,
    ) -> prometheus::Result<Arc<Recovery>> {
        let environment = &self.journals.environment;
        let registry = environment.registry.clone();
        let settings = recovery::Settings {
            local: parts_of(local),
            region: environment.config.fleet.region.clone(),
            journal: journal_options(&environment.config),
            caches: environment.caches.clone(),
            leaving: leaving.clone(),
            clock: Arc::clone(&environment.clock),
            tasks: tasks.clone(),
        };
        Recovery::start(Box::new(self), settings, &registry)
    }
}

impl recovery::Gateway for Target {
    fn own_journal(&self) -> Option<GatewayJournal> {
        let own = self.open.read().get(&self.own_name).map(|it| parts_of(it));
        own.filter(|_| self.choice.accepts_into_store())
    }

    fn used_bytes(&self) -> u64 {
        self.journals.local.live_bytes() + live_bytes(&self.open, None)
    }

    fn open_source(
        &self,
        files: JournalFiles,
        options: wal::Options,
    ) -> BoxFuture<'_, Result<Arc<Wal>, String>> {
        self.journals.open_another(files, options).boxed()
    }
}
