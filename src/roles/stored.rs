//! Connects a gateway's stored journals, which the crate `lifecycle` runs, to its ports for cores, admins and teams.

use std::{fmt, sync::Arc, time::Duration};

use axum::Router;
use prometheus::Registry;

use super::{
    error::{Error, store_failed},
    ingress::{AdminTokens, Ingress, JournalPort},
    journal_routes::JournalRoutes,
    left_store, ring,
};
use admin::{
    journals::{JournalRouters, StoreSource, StoreStatus},
    sessions::Sessions,
};
use config::Config;
use gateway::{PreparedGateway, journals::JournalChoice};
use journal::{port::Log as _, wal::Wal};
use lifecycle::{Mounts, Ports, PreparedStore, ServedJournal, StoreFailure, StoredJournals};
use region::ring::Ring;
use remote::server::journals::{Check, StoredJournal};
use store::HeldJournal;

/// The parts of the process that stored journals join.
pub(super) struct Neighbours {
    pub(super) ingress: Arc<Ingress>,
    pub(super) journal_port: JournalPort,
    pub(super) tokens: AdminTokens,
    /// `None`: the gateway has no port for teams.
    pub(super) sessions: Option<Arc<Sessions>>,
    pub(super) ring: Option<Arc<Ring>>,
}

struct GatewayPorts {
    neighbours: Neighbours,
    config: Config,
    choice: Arc<JournalChoice>,
    admin_routers: JournalRouters,
    teams_routers: JournalRouters,
}

/// The stored journals of one gateway, and their routes.
pub(super) struct MountedStore {
    pub(super) journals: Arc<StoredJournals>,
    ports: Arc<GatewayPorts>,
}

/// Makes `gateway` choose between its journals. `None`: it has no store.
pub(super) fn prepare(
    config: &Config,
    gateway: PreparedGateway,
) -> Result<(PreparedGateway, Option<PreparedStore>), Error> {
    Ok(match PreparedStore::of(config).map_err(store_failed)? {
        Some(store) => (gateway.choosing(Arc::clone(&store.choice)), Some(store)),
        None => (gateway, None),
    })
}

impl Ports for GatewayPorts {
    fn mount(
        &self,
        journal: &Arc<ServedJournal>,
        held: &HeldJournal,
        registry: &Registry,
    ) -> prometheus::Result<Mounts> {
        let Neighbours {
            ingress,
            journal_port,
            tokens,
            sessions,
            ..
        } = &self.neighbours;
        let routes = JournalRoutes::start(journal, &ingress.clock, Some(&ingress.local_routes));
        let source = routes.source(ingress);
        let served = routes.for_cores(source, ingress, &journal_port.owners, registry)?;
        let lease = held.lease.clone();
        let has_lease: Check = Arc::new(move || lease.is_valid());
        let choice = Arc::clone(&self.choice);
        let draining = ingress.gateway.draining();
        let is_own = held.is_own;
        let is_accepting: Check =
            Arc::new(move || is_own && choice.accepts_into_store() && !draining.is_cancelled());
        let name = &held.name;
        let mut listed = StoredJournal::new(
            name.clone(),
            journal.wal.log(),
            held.epoch,
            served,
            has_lease,
            is_accepting,
        );
        if let Some(holder) = &held.silent_holder {
            let clock = Arc::clone(&ingress.clock);
            let until = clock.instant() + remote::contacts::SILENCE_REPORTED_FOR;
            let is_recent: Check = Arc::new(move || clock.instant() < until);
            listed = listed.with_silent_holder(holder.clone(), is_recent);
        }
        let listing = journal_port.journals.add(listed);

        let admin_routes = routes.routes(ingress, tokens);
        let mut mounts = vec![self.admin_routers.mount(name, admin_routes)];
        if let Some(sessions) = sessions {
            let teams_routes = routes.team_server.teams_routes(Arc::clone(sessions));
            mounts.push(self.teams_routers.mount(name, teams_routes));
        }
        Ok(Mounts {
            for_commands: Box::new(mounts),
            for_cores: Box::new(listing),
        })
    }

    /// They have once they have claimed every bucket of the `ShardMap`, if there is one.
    fn have_cores_found(&self, journal: &Wal) -> bool {
        let claimed = journal.stats().served;
        let shard_map = self.neighbours.journal_port.shard_map.borrow();
        shard_map
            .as_ref()
            .is_none_or(|map| claimed >= map.grants.len() as u64)
    }
}

impl MountedStore {
    pub(super) fn start(
        prepared: PreparedStore,
        neighbours: Neighbours,
        is_retired: bool,
        config: &Config,
    ) -> Result<Arc<Self>, Error> {
        let ports = Arc::new(GatewayPorts {
            neighbours,
            config: config.clone(),
            choice: Arc::clone(&prepared.choice),
            admin_routers: JournalRouters::default(),
            teams_routers: JournalRouters::default(),
        });
        let ingress = &ports.neighbours.ingress;
        let neighbours = lifecycle::Neighbours {
            journals: Arc::clone(&ingress.journals),
            local: Arc::clone(&ingress.local),
            gateway: ingress.gateway.clone(),
            client: ingress.client.clone(),
            ports: Arc::<GatewayPorts>::clone(&ports),
        };
        let journals = StoredJournals::start(prepared, neighbours, is_retired)?;
        Ok(Arc::new(Self { journals, ports }))
    }

    pub(super) fn status_source(&self) -> StoreSource {
        let journals = Arc::clone(&self.journals);
        let (mode, ring) = (
            self.ports.config.store.mode,
            self.ports.neighbours.ring.clone(),
        );
        Arc::new(move || StoreStatus {
            second_copies: Some(ring::second_copies(mode, ring.as_deref())),
            ..journals.status()
        })
    }

    /// Returns the routes below `/journals` of the port for teams.
    pub(super) fn teams_routes(&self, sessions: Arc<Sessions>) -> Router {
        let routers = self.ports.teams_routers.clone();
        page::journal_routes_for_teams(routers, self.status_source(), sessions)
    }
}

impl fmt::Debug for MountedStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MountedStore").finish_non_exhaustive()
    }
}

/// Waits until the `stored` journals have failed; for ever without a store.
pub(super) async fn wait_for_failure(stored: Option<&MountedStore>) -> Error {
    let Some(stored) = stored else {
        return std::future::pending().await;
    };
    match stored.journals.wait_for_failure().await {
        StoreFailure::Refused(why) => store_failed(why),
        StoreFailure::Panicked(task) => Error::Panicked(task),
    }
}

/// Runs `draining`, and with a store hands the journals over meanwhile: see [`StoredJournals::hand_over`].
pub(super) async fn drain(
    stored: Option<&MountedStore>,
    delay: Duration,
    draining: impl Future<Output = ()>,
) {
    match stored {
        Some(stored) => {
            left_store::note_stop(&stored.ports.config, &stored.journals.status());
            stored.journals.hand_over(delay, draining).await;
        }
        None => draining.await,
    }
}

/// Stops the keeper, after [`drain`].
pub(super) async fn stop(stored: Option<&MountedStore>, grace: Duration) {
    if let Some(stored) = stored {
        stored.journals.stop(grace).await;
    }
}

/// Returns the admin port's routes of all journals: the local one's at the root, and stored ones' below `/journals`.
pub(super) fn admin_routes(
    stored: Option<&MountedStore>,
    ingress: &Ingress,
    tokens: &AdminTokens,
    config: &Config,
) -> Router {
    let routes = ingress.local_routes.routes(ingress, tokens);
    let of_stored = stored.map(|stored| {
        let (client, fleet) = (ingress.client.clone(), &config.fleet);
        let announcements = recovery::Announcements::new(client, &fleet.namespace, &fleet.name);
        let recovery = stored.journals.recovery();
        let of_recovery = recovery.routes(tokens.admin.clone(), announcements);
        let of_journals = stored.ports.admin_routers.routes(stored.status_source());
        of_journals.merge(of_recovery)
    });
    routes.merge(of_stored.unwrap_or_default())
}
