//! Starts and stops the gateway and its journal, for the roles `gateway` and `dev`.

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use kube::Client;

use super::{
    base::ProcessContext,
    error::{Error, peer_failed, write_failed},
    journal_routes::JournalRoutes,
    left_store, listen,
    map::{self, BucketOwners, MapWatch},
    open_sends::OpenSends,
};
use admin::token::Token;
use base::{disk::make_dir, tasks::Tasks, time::Clock};
use config::{Bytes, Config};
use gateway::{Gateway, Surroundings, final_marks::FinalMarks, journals::JournalChoice};
use journal::{port::Log as _, wal::Wal};
use lifecycle::{Environment, OpenError, ServedJournal, ThreadOpener};
use ops::shutdown::Draining;
use remote::server::{
    Served,
    journals::{Check, Journals},
};
use reports::Local;

/// Names of the conditions that the gateway and its journal must meet before this process reports that it is ready.
pub(super) const READINESS_CHECKS: [&str; 3] = [gateway::JOURNAL, gateway::ACCESS, gateway::GATE];

/// A running gateway: the parts that all its journals share, and its local journal.
pub(super) struct Ingress {
    pub(super) gateway: gateway::Handle,
    pub(super) journals: Arc<lifecycle::Journals>,
    pub(super) local: Arc<ServedJournal>,
    pub(super) local_routes: JournalRoutes,
    pub(super) final_marks: Arc<FinalMarks>,
    pub(super) open_sends: Arc<OpenSends>,
    /// Owner of each bucket, which the web page shows.
    pub(super) fleet_view: Arc<console::fleet::FleetHistory>,
    pub(super) client: Client,
    pub(super) clock: Arc<dyn Clock>,
    pub(super) tasks: Tasks,
}

/// The gRPC port on which cores read a gateway's journals.
#[derive(Clone)]
pub(super) struct JournalPort {
    pub(super) address: String,
    pub(super) journals: Journals,
    pub(super) shard_map: MapWatch,
    pub(super) owners: Arc<BucketOwners>,
}

/// The tokens of the admin port. `admin` gives access to dead letters and history, and `page` also to the web page.
#[derive(Clone)]
pub(super) struct AdminTokens {
    pub(super) admin: Token,
    pub(super) page: Token,
}

/// Checks the volume, and opens the local journal on it.
pub(super) async fn open_journal(
    config: &Config,
    base: &ProcessContext,
) -> Result<Arc<lifecycle::Journals>, Error> {
    let path = config.journal_dir();
    make_dir(&path).map_err(write_failed(&path))?;
    require_volume_size(&path, config)?;
    let opening = lifecycle::Journals::open(Environment {
        config: config.clone(),
        opener: Box::new(ThreadOpener),
        caches: store::CacheFolders::at(&config.store_cache_dir()),
        clock: Arc::clone(&base.clock),
        registry: base.registry.clone(),
        readiness: base.readiness.clone(),
        tasks: base.tasks.clone(),
    });
    opening.await.map_err(|error| match error {
        OpenError::Journal(source) => Error::Journal { path, source },
        OpenError::Panicked(panic) => Error::Io(std::io::Error::other(panic)),
        OpenError::Metrics(error) => Error::Metrics(error),
    })
}

/// Loads the certificate by which other gateways and cores know this process.
pub(super) async fn load_credentials(
    files: peer::Files,
    base: &ProcessContext,
) -> Result<Arc<peer::Credentials>, Error> {
    let loaded = peer::Credentials::load(files, &base.registry).await;
    loaded.map_err(peer_failed)
}

/// Returns how long the gateway still accepts requests after the process was asked to stop.
pub(super) fn effective_shutdown_delay(config: &Config, draining: &Draining) -> Duration {
    if draining.needs_shutdown_delay() {
        config.gateway.effective_shutdown_delay()
    } else {
        Duration::ZERO
    }
}

/// Minimum number of segments (files of the journal) for which the volume must have room: the two newest, whose events
/// still wait, and one for copies of waiting events from older segments, so that these can be deleted.
const MIN_SEGMENTS: u64 = 3;

/// Refuses a volume that is so small that the journal would soon take no more events, for good.
fn require_volume_size(path: &Path, config: &Config) -> Result<(), Error> {
    let Ok(volume) = rustix::fs::statvfs(path) else {
        // If the path is unusable, opening the journal gives a clearer error.
        return Ok(());
    };
    let size = volume.f_blocks.saturating_mul(volume.f_frsize);
    let needed = config.journal.segment_bytes.0.saturating_mul(MIN_SEGMENTS);
    // Some file systems don't know their size and say 0.
    if size == 0 || size >= needed {
        return Ok(());
    }
    Err(Error::SmallVolume {
        path: path.to_owned(),
        size: Bytes(size),
        needed: Bytes(needed),
        // The journal needs a fifth more than its limit while it removes finished events.
        wanted: Bytes(config.journal.total_bytes.0 / 5 * 6),
    })
}

impl Ingress {
    /// Starts the gateway, which stores accepted events in the open journal.
    pub(super) async fn start(
        prepared: gateway::PreparedGateway,
        journals: Arc<lifecycle::Journals>,
        client: Client,
        config: &Config,
        base: &ProcessContext,
    ) -> Result<Self, Error> {
        let left_store = left_store::note_start(config, &base.registry)?;
        let tasks = Tasks::new();
        let final_marks = FinalMarks::open(
            &config.journal_dir(),
            Arc::clone(&base.clock),
            &base.readiness,
            &tasks,
        );
        let surroundings = Surroundings {
            client: client.clone(),
            journal: Arc::<Wal>::clone(&journals.local),
            clock: Arc::clone(&base.clock),
            registry: &base.registry,
            readiness: &base.readiness,
            tasks: &tasks,
        };
        let gateway = Gateway::serve(prepared, surroundings).await?;
        let local = journals.serve_local(&gateway, &tasks)?;
        Ok(Self {
            open_sends: Arc::new(OpenSends::new(gateway.sender())),
            gateway,
            journals,
            local_routes: JournalRoutes::start(&local, &base.clock, None),
            local,
            final_marks,
            fleet_view: Arc::new(console::fleet::FleetHistory::new(left_store)),
            client,
            clock: Arc::clone(&base.clock),
            tasks,
        })
    }

    /// Starts the gRPC port on which cores read this gateway's journals, and reloads `credentials` when their files
    /// change. `choice` is that of a gateway with a store.
    pub(super) async fn serve_journal(
        &self,
        config: &Config,
        credentials: Arc<peer::Credentials>,
        choice: Option<&Arc<JournalChoice>>,
        base: &ProcessContext,
    ) -> Result<JournalPort, Error> {
        let fleet = &config.fleet;
        credentials.follow(&self.tasks);
        let address = SocketAddr::new(fleet.journal_bind, fleet.journal_port);
        let (listener, address) = listen(address, "cores", "journal-port").await?;
        let shard_map = map::start_watch(self.client.clone(), fleet, &base.registry, &self.tasks)?;
        self.update_fleet_view(shard_map.clone());
        let owners = Arc::new(BucketOwners::new(shard_map.clone(), &self.tasks));
        let served =
            self.local_routes
                .for_cores(self.local_source(), self, &owners, &base.registry)?;
        let journals = self.list_for_cores(served, choice);
        peer::serve(
            listener,
            credentials,
            peer::ExpectedPeer::role(peer::Role::Core),
            journals.routes(),
            &self.tasks,
            peer::Bounds::default(),
        );
        Ok(JournalPort {
            address,
            journals,
            shard_map,
            owners,
        })
    }

    /// Returns the list of journals that cores get, which begins with this local one.
    fn list_for_cores(&self, served: Served, choice: Option<&Arc<JournalChoice>>) -> Journals {
        let log = self.local.wal.log();
        let Some(choice) = choice.cloned() else {
            let (final_marks, wal) = (Arc::clone(&self.final_marks), Arc::clone(&self.local.wal));
            let is_idle = Arc::new(move || final_marks.has_left() && wal.stats().backlog == 0);
            return Journals::new(served, log, is_idle, &self.tasks);
        };
        let draining = self.gateway.draining();
        let is_accepting: Check =
            Arc::new(move || choice.accepts_locally() && !draining.is_cancelled());
        let gateway = self.gateway.clone();
        let is_idle = Arc::new(move || gateway.is_local_journal_idle());
        Journals::new(served, log, is_idle, &self.tasks).with_store(is_accepting)
    }

    /// Returns the in-process handle through which cores use the local journal. Unlike a stored one, it has no next
    /// holder that could go on answering them, so it leaves final marks.
    pub(super) fn local_source(&self) -> Local {
        let paced = self.final_marks.wrap(self.gateway.paced());
        self.local_routes.source(self).pacing(paced)
    }

    /// Shows each new version of the `ShardMap` on the web page.
    fn update_fleet_view(&self, mut shard_map: MapWatch) {
        let (fleet, clock) = (Arc::clone(&self.fleet_view), Arc::clone(&self.clock));
        self.tasks.spawn_until_stopped("page fleet", async move {
            while shard_map.changed().await.is_ok() {
                if let Some(map) = shard_map.borrow_and_update().clone() {
                    fleet.update_shard_map(map, clock.now());
                }
            }
        });
    }

    /// Keeps accepting requests for `shutdown_delay`, so that load balancers notice the stop. Then it refuses new
    /// requests and finishes the open ones. Both steps together take at most `timeout`.
    pub(super) async fn drain(&self, shutdown_delay: Duration, timeout: Duration) {
        self.gateway.leave(shutdown_delay).await;
        self.gateway
            .drain(timeout.saturating_sub(shutdown_delay))
            .await;
    }

    /// Closes the journal, from which nothing can be read afterwards.
    pub(super) async fn close(&self, grace: Duration) {
        // `stop` logs tasks that don't end; they are cut off with the process.
        self.tasks.stop(grace).await.ok();
        self.local.close(grace).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_volume_is_refused_with_needed_size() {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        require_volume_size(dir.path(), &config).unwrap();
        config.journal.segment_bytes = Bytes(1 << 50);
        let error = require_volume_size(dir.path(), &config).unwrap_err();
        let message = error.to_string();
        assert!(message.contains(&Bytes(3 << 50).to_string()), "{message}");
    }
}
