//! Offers one journal of a gateway, the local one or a stored one, to cores, commands and teams.

use std::sync::Arc;

use axum::{Router, middleware};

use super::{
    ingress::{AdminTokens, Ingress},
    map::BucketOwners,
    open_sends::OpenSends,
};
use base::time::Clock;
use journal::wal::Wal;
use lifecycle::ServedJournal;
use remote::server::Served;
use reports::Local;

pub(super) struct JournalRoutes {
    journal: Arc<ServedJournal>,
    /// Answers the questions of teams, on their port and on the admin port.
    pub(super) team_server: Arc<page::TeamServer>,
}

impl JournalRoutes {
    /// `local` is of the gateway's local journal, with which a stored one shares the limits for teams.
    pub(super) fn start(
        journal: &Arc<ServedJournal>,
        clock: &Arc<dyn Clock>,
        local: Option<&Self>,
    ) -> Self {
        let handle = &journal.handle;
        let parts = page::GatewayParts {
            gateway_name: journal.name.clone(),
            history: handle.history(),
            recent: handle.recent(),
            taps: handle.taps(),
            failed_attempts: handle.failed_attempts(),
            last_refusals: handle.last_refusals(),
            dead_letters: journal.dead_letters(),
            purging: journal.purging(),
            outside: Arc::<ServedJournal>::clone(journal),
            draining: handle.closing(),
            is_available: handle.is_writable(),
            clock: Arc::clone(clock),
            tasks: journal.tasks.clone(),
        };
        Self {
            journal: Arc::clone(journal),
            team_server: match local {
                Some(local) => local.team_server.start_beside(parts),
                None => page::TeamServer::start(parts),
            },
        }
    }

    /// Returns the in-process handle through which cores use this journal. They read it and its state of each
    /// Ingestor (`facts`). Until it closes, they can also store events in
    /// it, and deliver to Destinations through the gateway's client (`sender`).
    pub(super) fn source(&self, ingress: &Ingress) -> Local {
        Local::new(
            Arc::<Wal>::clone(&self.journal.wal),
            self.journal.handle.facts(),
        )
        .until(self.journal.handle.closing())
        .sending(Arc::<OpenSends>::clone(&ingress.open_sends))
        .pacing(self.journal.handle.paced())
    }

    /// Returns the gRPC service of this journal's `source`.
    pub(super) fn for_cores(
        &self,
        source: Local,
        ingress: &Ingress,
        owners: &Arc<BucketOwners>,
        registry: &prometheus::Registry,
    ) -> prometheus::Result<Served> {
        let source = Arc::new(source.of_gateway(self.journal.name.as_str().into()));
        let (limit, owners) = (
            ingress.gateway.source_limit(),
            Arc::<BucketOwners>::clone(owners),
        );
        Served::new(limit, source, owners, registry, &self.journal.tasks)
    }

    /// Returns the admin port's routes for the dead letters, the history and the questions of teams.
    pub(super) fn routes(&self, ingress: &Ingress, tokens: &AdminTokens) -> Router {
        let (token, page_token) = (tokens.admin.clone(), tokens.page.clone());
        let team_routes = self.team_server.admin_routes(
            token.clone(),
            page_token.clone(),
            ingress.client.clone(),
        );
        let token = token.or(&page_token);
        let history = self.journal.handle.history();
        let history = history.map(|history| history::routes(history, token.clone()));
        history::dead_letters::routes(self.journal.dead_letters(), token)
            .merge(history.unwrap_or_default())
            .merge(team_routes)
            .layer(middleware::map_response(page::add_security_headers))
    }
}
