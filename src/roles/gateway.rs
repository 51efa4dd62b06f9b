//! Runs the role `gateway`: the endpoints that receive events, the journal, and the port on which cores read it.

use std::{convert::Infallible, sync::Arc, time::Duration};

use serde::Serialize;

use super::{
    base::ProcessContext,
    clock, console,
    error::Error,
    history_limit::{self, LimitSource},
    ingress::{self, AdminTokens, Ingress},
    knowledge, process, regions,
    retirement::{self, GatewayRetirement},
    ring,
    stored::{self, MountedStore, Neighbours},
    teams,
};
use ::console::own::Role;
use admin::{retire::Retiring as _, token::Token};
use config::{Config, LoadedConfig};
use journal::port::Log as _;
use lifecycle::PreparedStore;
use ops::{
    kube::client,
    printer::Printer,
    shutdown::{Budget, Draining},
};

/// Time for which a drained gateway stays, so that cores get its last counts and marks. Its queues report once a
/// second, and it tells cores every 200 ms, or every 600 ms while many counts change.
const LAST_REPORT: Duration = Duration::from_millis(1_500);

/// Contents of a gateway's ready file, which it writes when it accepts events.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Ready<'a> {
    pid: u32,
    gateway: &'a str,
    admin: &'a str,
    journal: &'a str,
    /// Address at which gateways of other regions reach this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    regions: Option<&'a str>,
    /// Address of the port for teams.
    #[serde(skip_serializing_if = "Option::is_none")]
    teams: Option<&'a str>,
}

struct Running {
    base: ProcessContext,
    ingress: Arc<Ingress>,
    /// `None`: the gateway has no store.
    stored: Option<Arc<MountedStore>>,
    /// Address at which cores read the journal.
    journal_address: String,
    /// Address at which gateways of other regions reach this one.
    region_address: Option<String>,
    teams_address: Option<String>,
    retirement: Arc<GatewayRetirement>,
}

/// Runs a gateway until a signal.
///
/// # Errors
/// The gateway could not be started, an essential part of it has failed, or it was ended before its work was
/// finished.
pub async fn run(config: Config, printer: Printer) -> Result<(), Error> {
    serve(config, LimitSource::Flag, None, printer).await
}

/// Runs the command `gateway`. With the cluster's domain, each namespace may deliver to its own Services.
pub(crate) async fn run_command(
    mut loaded: LoadedConfig,
    own_services_domain: Option<&str>,
    printer: Printer,
) -> Result<(), Error> {
    let limit_source = if loaded.is_set("history-bytes") {
        LimitSource::Flag
    } else {
        history_limit::fill_in(&mut loaded.config)
    };
    serve(loaded.config, limit_source, own_services_domain, printer).await
}

async fn serve(
    config: Config,
    limit_source: LimitSource,
    own_services_domain: Option<&str>,
    printer: Printer,
) -> Result<(), Error> {
    // This validates the gateway's settings, so it comes before anything is started or written.
    let options = gateway::Options {
        own_services: own_services_domain
            .map(|domain| gateway::OwnServices::new(domain, &config.fleet.namespace)),
        has_delivery_threads: true,
        has_default_history_limit: limit_source == LimitSource::Default,
        ..gateway::Options::from_config(&config.gateway)
    };
    let gateway = gateway::PreparedGateway::of(options).await?;
    let gateway = gateway.with_history(lifecycle::history_options(&config));
    let (gateway, store) = stored::prepare(&config, gateway)?;
    let connections = config.gateway.max_connections;
    let starting = Box::pin(start(&config, limit_source, gateway, store));
    process::run(&config, connections, starting, &printer).await
}

/// Starts the parts of a gateway in the order in which they need each other.
async fn start(
    config: &Config,
    limit_source: LimitSource,
    gateway: gateway::PreparedGateway,
    store: Option<PreparedStore>,
) -> Result<Running, Error> {
    let base = ProcessContext::start(config, ingress::READINESS_CHECKS).await?;
    // The clock is corrected first, because opening the journal drops expired entries.
    clock::monitor_skew(config, &base).await?;
    let journals = ingress::open_journal(config, &base).await?;
    // The journal is locked: no other process uses this data directory.
    history_limit::remember(config, limit_source);
    let reuse_old_token = false;
    let tokens = AdminTokens {
        admin: base.write_token(config)?,
        page: Token::write_page(&config.data_dir, reuse_old_token)?,
    };
    let (client, _) = client::for_settings(&config.api)?;
    // A gateway that was retired before its restart refuses all events from the start.
    let is_retired = retirement::is_retired(&config.journal_dir());
    let gateway = if is_retired { gateway.shut() } else { gateway };
    let credentials = ingress::load_credentials(super::peer_files(&config.fleet), &base).await?;
    let regions = regions::open(config, Arc::clone(&credentials), &base).await?;
    let gateway = gateway.among(&config.fleet.region, regions.clone());
    let ingress = Ingress::start(gateway, journals, client.clone(), config, &base).await?;
    let ingress = Arc::new(ingress);
    let ring = ring::join(config, Arc::clone(&credentials), &ingress, &base).await?;
    let choice = store.as_ref().map(|store| &store.choice);
    let served = ingress.serve_journal(config, Arc::clone(&credentials), choice, &base);
    let journal_port = served.await?;
    let sessions = teams::watch_sessions(config, &ingress, client.clone(), &base);
    let neighbours = Neighbours {
        ingress: Arc::clone(&ingress),
        journal_port: journal_port.clone(),
        tokens: tokens.clone(),
        sessions: sessions.clone(),
        ring: ring.clone(),
    };
    let start_stored = |store| MountedStore::start(store, neighbours, is_retired, config);
    let stored = store.map(start_stored).transpose()?;
    knowledge::tell_cores(config, &journal_port, ring.as_ref(), stored.as_ref());
    let teams_address =
        teams::serve(config, credentials, sessions, &ingress, stored.as_ref()).await?;
    let (region_address, region_routes) =
        regions::serve(config, regions, &ingress, client, &base).await?;
    let retirement = Arc::new(GatewayRetirement::new(
        config,
        &ingress,
        stored.clone(),
        &base,
    ));
    let status_routes = admin::gateway::open(Arc::<GatewayRetirement>::clone(&retirement));
    let retire = admin::retire::routes(
        Arc::<GatewayRetirement>::clone(&retirement),
        tokens.admin.clone(),
    );
    let name = config.pod_name();
    let parts = (&*ingress, stored.as_deref());
    let console = console::routes(Role::Gateway { name }, parts, &tokens, config, &base)?;
    let routes = stored::admin_routes(stored.as_deref(), &ingress, &tokens, config)
        .merge(console)
        .merge(retire)
        .merge(status_routes)
        .merge(ring.map(ring::routes).unwrap_or_default())
        .merge(region_routes);
    base.routes.attach(routes);
    Ok(Running {
        base,
        ingress,
        stored,
        journal_address: journal_port.address,
        region_address,
        teams_address,
        retirement,
    })
}

impl process::Running for Running {
    async fn wait_for_failure(&self) -> Error {
        tokio::select! {
            biased;
            task = self.base.tasks.wait_for_panic() => Error::Panicked(task),
            task = self.ingress.local.wait_for_panic() => Error::Panicked(task),
            error = stored::wait_for_failure(self.stored.as_deref()) => error,
        }
    }

    /// Waits until the gateway is ready, prints its addresses, and writes the ready file. Returns only on an error.
    async fn announce_ready(
        &self,
        config: &Config,
        printer: &Printer,
    ) -> Result<Infallible, Error> {
        self.base.wait_until_ready().await;
        let ready = Ready {
            pid: std::process::id(),
            gateway: self.ingress.gateway.url(),
            admin: &self.base.admin_url(),
            journal: &self.journal_address,
            regions: self.region_address.as_deref(),
            teams: self.teams_address.as_deref(),
        };
        let text = format!(
            "gateway {} accepts events; journal {}, admin {}\n",
            ready.gateway, ready.journal, ready.admin
        );
        printer.tell(text).await?;
        process::write_ready_file(config, &ready)?;
        std::future::pending().await
    }

    /// Stops the gateway, which accepts no more events. Cores can read its journal until that closes. Events that
    /// they don't finish stay in the journal.
    async fn stop(self, draining: Draining, config: &Config, budget: &Budget) -> Result<(), Error> {
        // A retired gateway gets no requests, so it needn't wait for load balancers to notice its end.
        let shutdown_delay = if self.retirement.standing().retired {
            Duration::ZERO
        } else {
            ingress::effective_shutdown_delay(config, &draining)
        };
        let shutdown = async {
            let timeout = config.gateway.drain_timeout;
            let draining = self.ingress.drain(shutdown_delay, timeout);
            stored::drain(self.stored.as_deref(), shutdown_delay, draining).await;
            let has_cores = self.ingress.local.wal.stats().served > 0;
            self.ingress.final_marks.leave(has_cores);
            let telling = async {
                // No core waits for an idle journal of a gateway with a store.
                if self.stored.is_none() || !self.ingress.gateway.is_local_journal_idle() {
                    self.ingress.final_marks.tell_cores(budget.half()).await;
                }
            };
            tokio::join!(telling, self.ingress.open_sends.finish(budget.half()));
            tokio::time::sleep(LAST_REPORT.min(budget.half())).await;
            // `stop` logs tasks that don't end; they are cut off with the process.
            self.base.tasks.stop(budget.half()).await.ok();
            stored::stop(self.stored.as_deref(), budget.half()).await;
            self.ingress.close(budget.half()).await;
        };
        draining.drain(budget.left(), shutdown).await?;
        Ok(())
    }
}
