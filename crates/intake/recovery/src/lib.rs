//! Moves waiting events from other journals into a gateway's own stored journal (ADR 0057).
//!
//! ```text
//!  routes ─▶ session ─▶ sources: an external store, a cache ─▶ survey ─▶ plan ─▶ moving ─┐
//!  local: the gateway's local journal, without a command ────────────────────────────────┴▶ batch
//! ```
//!
//! A batch is appended first, and then marked as moved in its source. So a crash repeats one batch, and loses none.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod batch;
mod external;
mod local;
pub mod mistakes;
mod moving;
mod plan;
mod routes;
mod session;
mod shared;
mod sources;
mod survey;

use std::{collections::BTreeMap, fmt, sync::Arc};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use prometheus::{IntCounterVec, Opts, Registry};
use tokio_util::sync::CancellationToken;

use self::{external::ExternalStores, session::Session};
use admin::journals::ExternalStoreStatus;
use base::{tasks::Tasks, time::Clock};
use history::History;
use journal::wal::{self, Wal};
use reports::facts::FactSource;
use store::{Bucket, CacheFolders, JournalFiles};

pub use routes::Announcements;

/// One of the gateway's journals.
#[derive(Clone, Debug)]
pub struct GatewayJournal {
    pub wal: Arc<Wal>,
    pub facts: Arc<dyn FactSource>,
    pub history: Option<Arc<History>>,
    pub fan_out: Arc<fan_out::Board>,
}

/// The gateway into whose stored journal events move.
pub trait Gateway: Send + Sync + 'static {
    /// `None`: its own stored journal takes no events now.
    fn own_journal(&self) -> Option<GatewayJournal>;
    /// Returns the live bytes of all journals that it serves.
    fn used_bytes(&self) -> u64;

    /// Opens a journal from which events are to move. Nothing serves it.
    fn open_source(
        &self,
        files: JournalFiles,
        options: wal::Options,
    ) -> BoxFuture<'_, Result<Arc<Wal>, String>>;
}

#[derive(Debug)]
pub struct Settings {
    pub local: GatewayJournal,
    pub region: String,
    /// The limits of the gateway's journals.
    pub journal: wal::Options,
    pub caches: CacheFolders,
    /// Cancelled when the gateway begins to stop or to retire.
    pub leaving: CancellationToken,
    pub clock: Arc<dyn Clock>,
    pub tasks: Tasks,
}

/// Everything by which events move into one gateway's stored journal.
pub struct Recovery {
    gateway: Box<dyn Gateway>,
    settings: Settings,
    external: ExternalStores,
    /// The last recovery that a command has begun.
    session: Mutex<Option<Arc<Session>>>,
    local_moves: local::Turns,
    moved: IntCounterVec,
}

impl fmt::Debug for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recovery").finish_non_exhaustive()
    }
}

impl Recovery {
    /// Begins to empty the local journal whenever the store works.
    ///
    /// # Errors
    /// The metrics are registered already.
    pub fn start(
        gateway: Box<dyn Gateway>,
        settings: Settings,
        registry: &Registry,
    ) -> prometheus::Result<Arc<Self>> {
        let help = "Waiting events that have moved into this gateway's stored journal, by source: local, cache or external";
        let moved = IntCounterVec::new(Opts::new("store_events_moved_total", help), &["source"])?;
        for source in ["local", "cache", "external"] {
            moved.with_label_values(&[source]);
        }
        registry.register(Box::new(moved.clone()))?;
        let recovery = Arc::new(Self {
            gateway,
            external: ExternalStores::register(registry)?,
            settings,
            session: Mutex::default(),
            local_moves: local::Turns::default(),
            moved,
        });
        let (emptying, tasks) = (Arc::clone(&recovery), &recovery.settings.tasks);
        let stop = tasks.token();
        tasks.spawn("store: local events", async move {
            stop.run_until_cancelled(emptying.keep_local_journal_empty())
                .await;
        });
        Ok(recovery)
    }

    /// Begins to watch the stores of other clusters, for the gateway with the settings `own`. Until then, no command
    /// can recover from them.
    ///
    /// # Errors
    /// A metric is invalid.
    pub async fn watch_external(
        &self,
        buckets: BTreeMap<String, Bucket>,
        own: &store::Settings,
    ) -> prometheus::Result<()> {
        self.external.start(buckets, own, &self.settings).await
    }

    pub fn external_statuses(&self) -> Vec<ExternalStoreStatus> {
        self.external.statuses()
    }
}
