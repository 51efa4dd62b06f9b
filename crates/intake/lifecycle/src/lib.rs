//! Opens, purges and closes the journals of a gateway: its local one, and with a store its own and adopted ones.
//!
//! ```text
//!  Journals::open ─────────▶ opener ─▶ served: purge, forwarding, history ─▶ close
//!  store::Keeper ─▶ stored::host ─┘       └─▶ Ports: cores, commands, teams
//!                   stored::moves ─▶ recovery: local and external events, into the own stored journal
//! ```
//!
//! The program and the simulation in `tests/` run this same code. Each brings an [`Opener`] and [`Ports`] (ADR 0063).
#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

pub mod journal_metrics;
pub mod mistakes;
mod opener;
mod purge;
mod readiness;
mod served;
mod settings;
mod stored;

use std::sync::Arc;

use prometheus::Registry;

pub use self::{
    opener::{Opener, ThreadOpener},
    served::ServedJournal,
    settings::{history_options, own_journal_name},
    stored::{Mounts, Neighbours, Ports, PreparedStore, StoreFailure, StoredJournals},
};
use self::{
    purge::Purger,
    settings::{journal_options, local_journal_name},
};
use crate::journal_metrics::JournalMetrics;
use base::{tasks::Tasks, text::error_chain, time::Clock};
use config::Config;
use journal::wal::{self, Wal};
use ops::ready::Readiness;
use store::{CacheFolders, JournalFiles};

/// The parts of the process that all its journals use.
#[derive(Debug)]
pub struct Environment {
    pub config: Config,
    pub opener: Box<dyn Opener>,
    pub caches: CacheFolders,
    pub clock: Arc<dyn Clock>,
    pub registry: Registry,
    pub readiness: Readiness,
    /// The process's own tasks, among which the readiness check runs.
    pub tasks: Tasks,
}

#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Journal(#[from] wal::OpenError),
    #[error(transparent)]
    Panicked(#[from] tokio::task::JoinError),
    #[error(transparent)]
    Metrics(#[from] prometheus::Error),
}

/// A gateway's local journal, and all that its other journals share with that.
#[derive(Debug)]
pub struct Journals {
    pub local: Arc<Wal>,
    environment: Environment,
    purger: Arc<Purger>,
}

impl Journals {
    /// Opens the local journal, whose lock keeps other processes out of the data directory. Its readiness check fails
    /// while it is being opened, and later whenever it is full.
    pub async fn open(environment: Environment) -> Result<Arc<Self>, OpenError> {
        let Environment {
            config,
            opener,
            clock,
            ..
        } = &environment;
        environment
            .readiness
            .gate(gateway::JOURNAL)
            .shut("reading what is stored");
        let files = JournalFiles::Folder(config.journal_dir());
        let local = opener
            .open(files, journal_options(config), Arc::clone(clock))
            .await?;
        register_metrics(&local, &environment.registry)?;
        // With a store, `stored` takes the check over.
        if config.store.url.is_none() {
            readiness::fail_while_refusing(Arc::clone(&local), || None, &environment);
        }
        let purger = Purger::new(&environment);
        Ok(Arc::new(Self {
            local,
            environment,
            purger,
        }))
    }

    /// Begins to purge the local journal, with which `gateway` has started in `tasks`.
    pub fn serve_local(
        &self,
        gateway: &gateway::Handle,
        tasks: &Tasks,
    ) -> prometheus::Result<Arc<ServedJournal>> {
        let Environment {
            config, registry, ..
        } = &self.environment;
        Ok(Arc::new(ServedJournal {
            name: local_journal_name(config),
            keeper: None,
            clock: Arc::clone(&self.environment.clock),
            wal: Arc::clone(&self.local),
            handle: gateway.local_journal().clone(),
            tasks: tasks.clone(),
            purge: self.purger.start(&self.local, None, registry, tasks)?,
        }))
    }

    /// Opens a journal beside the local one, with which it shares the memory for reads.
    async fn open_another(
        &self,
        files: JournalFiles,
        options: wal::Options,
    ) -> Result<Arc<Wal>, String> {
        let Environment { opener, clock, .. } = &self.environment;
        let opened = opener.open(files, options, Arc::clone(clock)).await;
        let wal = opened.map_err(|error| error_chain(&error))?;
        wal.share_reads(&self.local);
        Ok(wal)
    }
}

fn register_metrics(wal: &Arc<Wal>, registry: &Registry) -> prometheus::Result<()> {
    registry.register(Box::new(JournalMetrics::new(Arc::<Wal>::clone(wal))?))
}
