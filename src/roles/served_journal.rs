//! Offers one journal of a gateway, the local one or a stored one, to cores, commands, teams and the web page.

use std::{sync::Arc, time::Duration};

use axum::{Router, middleware};

use super::{
    ingress::{AdminTokens, Ingress},
    map::BucketOwners,
    purge::JournalPurge,
};
use base::{tasks::Tasks, time::Clock};
use config::Config;
use gateway::journals::JournalHandle;
use journal::{Journal as _, Local, wal::Wal};
use ops::admin::{self, events::Events, journals::StoreSource, token};
use remote::server::Served;

pub(super) struct ServedJournal {
    /// Name by which statuses and commands know the journal.
    name: String,
    pub(super) wal: Arc<Wal>,
    pub(super) purge: Arc<JournalPurge>,
    pub(super) handle: JournalHandle,
    /// Answers the questions of teams, on their port and on the admin port.
    pub(super) team_server: Arc<page::TeamServer>,
    tasks: Tasks,
}

impl ServedJournal {
    /// `local` is the gateway's local journal, with which a stored one shares the limits for teams.
    pub(super) fn start(
        name: String,
        (wal, purge): (Arc<Wal>, Arc<JournalPurge>),
        handle: JournalHandle,
        clock: &Arc<dyn Clock>,
        tasks: &Tasks,
        local: Option<&Self>,
    ) -> Self {
        let parts = page::GatewayParts {
            gateway_name: name.clone(),
            history: handle.history(),
            recent: handle.recent(),
            taps: handle.taps(),
            failed_attempts: handle.failed_attempts(),
            dead_letters: Events {
                journal: Arc::<Wal>::clone(&wal),
                facts: handle.facts(),
            },
            purging: Arc::<JournalPurge>::clone(&purge),
            draining: handle.closing(),
            is_available: handle.is_writable(),
            clock: Arc::clone(clock),
            tasks: tasks.clone(),
        };
        Self {
            name,
            wal,
            purge,
            handle,
            team_server: match local {
                Some(local) => local.team_server.start_beside(parts),
                None => page::TeamServer::start(parts),
            },
            tasks: tasks.clone(),
        }
    }

    /// Returns the in-process handle through which cores use this journal. They read it and its state of each
    /// Ingestor (`facts`), and report the number of stored Observations. Until it closes, they can also store events in
    /// it, and deliver to Destinations through the gateway's client (`sender`).
    pub(super) fn source(&self, ingress: &Ingress) -> Local {
        Local::new(Arc::<Wal>::clone(&self.wal), self.handle.facts())
            .until(self.handle.closing())
            .sending(ingress.gateway.sender())
            .pacing(self.handle.paced())
            .reporting_to(ingress.observation_count.clone())
    }

    /// Returns the gRPC service of this journal's `source`.
    pub(super) fn for_cores(
        &self,
        source: Local,
        ingress: &Ingress,
        owners: &Arc<BucketOwners>,
        registry: &prometheus::Registry,
    ) -> prometheus::Result<Served> {
        let source = Arc::new(source.of_gateway(self.name.as_str().into()));
        let (limit, owners) = (
            ingress.gateway.source_limit(),
            Arc::<BucketOwners>::clone(owners),
        );
        Served::new(limit, source, owners, registry, &self.tasks)
    }

    /// Returns the admin port's routes for the dead letters, the history and the web page. `store` tells the page
    /// which other journals to ask.
    pub(super) fn routes(
        &self,
        ingress: &Ingress,
        tokens: &AdminTokens,
        store: Option<StoreSource>,
        config: &Config,
    ) -> Router {
        let (token, page_token) = (tokens.admin.clone(), tokens.page.clone());
        let dead_letter_state = Events {
            journal: Arc::<Wal>::clone(&self.wal),
            facts: self.handle.facts(),
        };
        let server = Arc::new(page::PageServer {
            journal: Arc::<Wal>::clone(&self.wal),
            fact_source: self.handle.facts(),
            recent: self.handle.recent(),
            history: self.handle.history(),
            purging: Arc::<JournalPurge>::clone(&self.purge),
            fleet: Arc::clone(&ingress.fleet_view),
            health: Arc::clone(&ingress.health),
            stored_observations: ingress.observation_count.subscribe(),
            clock: Arc::clone(&ingress.clock),
            gateway_name: self.name.clone(),
            store,
            dead_letter_ttl: config.journal.letter_age,
            started_at: ingress.clock.now(),
            state: page::ServerState::default(),
        });
        let page_routes = page::routes(Arc::clone(&server));
        let viewer = page::ui::Viewer {
            context: Box::new(move || server.context()),
            namespaces: None,
            client: ingress.client.clone(),
            clock: Arc::clone(&ingress.clock),
        };
        let auth_layer = middleware::from_fn_with_state(page_token.clone(), token::guard);
        let files = page::static_files().layer(middleware::from_fn(token::require_loopback));
        let team_routes = self.team_server.admin_routes(
            token.clone(),
            page_token.clone(),
            ingress.client.clone(),
        );
        let token = token.or(&page_token);
        let history = self.handle.history();
        let history = history.map(|history| history::routes(history, token.clone()));
        admin::events::routes(dead_letter_state, token)
            .merge(history.unwrap_or_default())
            .merge(team_routes)
            .merge(page_routes.merge(viewer.routes()).layer(auth_layer))
            .merge(files)
            .layer(middleware::map_response(page::add_security_headers))
    }

    /// Waits until an essential task of the journal has panicked, and returns its name.
    pub(super) async fn wait_for_panic(&self) -> &'static str {
        let journal_failed = self.wal.broken();
        tokio::select! {
            biased;
            task = self.tasks.wait_for_panic() => task,
            () = journal_failed.cancelled() => "journal",
        }
    }

    /// Writes the history's last attempts, and closes the journal. Its tasks must have been stopped.
    pub(super) async fn close(&self, grace: Duration) {
        if let Some(history) = self.handle.history() {
            tokio::time::timeout(grace, history.flush()).await.ok();
        }
        self.wal.close().await;
    }
}
