//! Runs the role `dev`: the API, a gateway and the cores on one machine.
//!
//! The embedded API (or a cluster's, by kubeconfig), a gateway and the journal run in this process. The cores are child
//! processes, for which this one acts as the kubelet, or a single core runs in this process.

mod api;
mod children;
mod cores;
mod folder;
mod hints;
mod receiver;
pub mod sample;
mod takeover;
pub mod trial;

use std::{convert::Infallible, path::Path, pin::pin, sync::Arc, time::Duration};

use serde::Serialize;
use tracing::warn;

use self::{api::ApiServer, children::ChildInfo, cores::Cores, hints::Hints, receiver::Receiver};
use super::{
    base::ProcessContext,
    console,
    error::Error,
    gateway_status::StatusReporter,
    ingress::{self, AdminTokens, Ingress},
    process, regions,
    stored::{self, MountedStore, Neighbours},
};
use ::console::own::Role;
use admin::token::Token;
use base::tasks::Tasks;
use config::{Bytes, Config, LoadedConfig};
use lifecycle::PreparedStore;
use ops::{
    printer::Printer,
    shutdown::{Budget, Draining},
};

/// Contents of the ready file of `zen-fabric dev`, which it writes when it accepts events.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Ready<'a> {
    pid: u32,
    gateway: &'a str,
    admin: &'a str,
    api: &'a str,
    kubeconfig: &'a Path,
    data_dir: &'a Path,
    /// Address at which gateways of other regions reach this one.
    #[serde(skip_serializing_if = "Option::is_none")]
    regions: Option<&'a str>,
    children: Vec<ChildInfo>,
}

/// All running parts of `zen-fabric dev`. Their groups of tasks are stopped one after the other.
struct Running {
    base: ProcessContext,
    api: ApiServer,
    api_tasks: Tasks,
    ingress: Arc<Ingress>,
    /// `None`: the gateway has no store.
    stored: Option<Arc<MountedStore>>,
    /// Address at which gateways of other regions reach this one.
    region_address: Option<String>,
    cores: Cores,
    /// Receiver of the sample Destinations, whose messages are printed on the terminal.
    receiver: Receiver,
    /// Secret that signs events to the sample Ingestor. `None`: a user has deleted the sample, or changed its Secret.
    secret: Option<String>,
    page_link: String,
}

/// Memory for the newest accepted events, which the web page on the admin port shows.
const RECENT_BYTES: Bytes = Bytes(32 * 1_024 * 1_024);

const HISTORY_BYTES: Bytes = Bytes(256 * 1_024 * 1_024);

/// Runs the API, a gateway and the cores on this machine until a stop signal, and prints what a new user can do
/// next.
///
/// # Errors
/// A part could not be started, an essential part has failed, or the process was ended before its work was
/// finished.
pub async fn run(mut loaded: LoadedConfig, printer: Printer) -> Result<(), Error> {
    if !loaded.is_set("shutdown-delay") {
        // Nobody balances load over one process, so its end needn't wait for balancers to notice.
        loaded.config.gateway.shutdown_delay = Duration::ZERO;
    }
    if !loaded.is_set("recent-bytes") {
        loaded.config.gateway.recent_bytes = RECENT_BYTES;
    }
    if !loaded.is_set("history-bytes") {
        loaded.config.journal.history_bytes = HISTORY_BYTES;
    }
    // This validates the gateway's settings, so it comes before anything is started or written.
    let mut options = gateway::Options::from_config(&loaded.config.gateway);
    options.receivers.extend(receiver::loopback_networks());
    options.allows_loopback_replies = true;
    options.has_delivery_threads = true;
    let gateway = gateway::PreparedGateway::of(options).await?;
    let gateway = gateway.with_history(lifecycle::history_options(&loaded.config));
    let (gateway, store) = stored::prepare(&loaded.config, gateway)?;
    let starting = Box::pin(start(&loaded, gateway, store));
    let connections = loaded.config.gateway.max_connections;
    Box::pin(process::run(
        &loaded.config,
        connections,
        starting,
        &printer,
    ))
    .await
}

/// Starts the parts of `dev` in the order in which they need each other: journal, API, gateway, cores.
async fn start(
    loaded: &LoadedConfig,
    gateway: gateway::PreparedGateway,
    store: Option<PreparedStore>,
) -> Result<Running, Error> {
    let config = &loaded.config;
    folder::create_all(config)?;
    let gates = ingress::READINESS_CHECKS.into_iter().chain(["api"]);
    let base =
        ProcessContext::start(config, gates.chain(cores::readiness_checks(&config.fleet))).await?;
    let journals = ingress::open_journal(config, &base).await?;
    // The journal is locked: no other process uses this data directory.
    // The token is kept, so that a page that is open in a browser still works after a restart.
    let keeps_old_token = true;
    let tokens = AdminTokens {
        admin: base.write_token(config)?,
        page: Token::write_page(&config.data_dir, keeps_old_token)?,
    };
    let page_link = tokens.page.link(&base.admin_url());
    let gate = base.readiness.gate("api");
    gate.shut("waiting for the API server and its kinds");
    let api_tasks = Tasks::new();
    let api = ApiServer::start(config, &base.clock, &api_tasks).await?;
    let receiver = Receiver::start(&base.tasks).await?;
    let secret = sample::seed(&api.client, receiver.address).await?;
    sample::ensure_namespace(&api.client, &config.fleet.namespace).await?;
    gate.open();
    let regions = regions::open_dev(config, &base).await?;
    let gateway = gateway.among(&config.fleet.region, regions.clone());
    let ingress = Ingress::start(gateway, journals, api.client.clone(), config, &base).await?;
    let ingress = Arc::new(ingress);
    let choice = store.as_ref().map(|store| &store.choice);
    let (cores, journal_port) = Cores::start(loaded, &base, &api, &ingress, choice).await?;
    let client = api.client.clone();
    let start_stored = |(store, journal_port)| {
        let neighbours = Neighbours {
            ingress: Arc::clone(&ingress),
            journal_port,
            tokens: tokens.clone(),
            sessions: None,
            ring: None,
        };
        let is_retired = false;
        MountedStore::start(store, neighbours, is_retired, config)
    };
    let stored = store.zip(journal_port).map(start_stored).transpose()?;
    let (region_address, region_routes) =
        regions::serve(config, regions, &ingress, client, &base).await?;
    let routes = stored::admin_routes(stored.as_deref(), &ingress, &tokens, config);
    let reporter = StatusReporter::new(config, &ingress, stored.clone(), &base);
    let role = Role::Dev {
        admin_token: tokens.admin.clone(),
        cluster: api.selection.clone(),
    };
    let console = console::routes(role, (&ingress, stored.as_deref()), &tokens, config, &base)?;
    let routes = routes
        .merge(console)
        .merge(admin::gateway::open(Arc::new(reporter)))
        .merge(region_routes)
        .merge(cores.routes(tokens.admin));
    base.routes.attach(routes);
    Ok(Running {
        base,
        api,
        api_tasks,
        ingress,
        stored,
        region_address,
        cores,
        receiver,
        secret,
        page_link,
    })
}

impl process::Running for Running {
    async fn wait_for_failure(&self) -> Error {
        let api_failed = self.api.failure_token();
        tokio::select! {
            biased;
            task = self.base.tasks.wait_for_panic() => Error::Panicked(task),
            task = self.api_tasks.wait_for_panic() => Error::Panicked(task),
            task = self.ingress.local.wait_for_panic() => Error::Panicked(task),
            error = stored::wait_for_failure(self.stored.as_deref()) => error,
            () = api_failed.cancelled() => {
                let why = self.api.failure();
                self.base.readiness.gate("api").shut(format!("its log failed: {why}"));
                Error::ApiFailed(why)
            }
            error = self.cores.wait_for_failure() => error,
        }
    }

    /// Waits until `dev` is ready, and prints the hints. Then it prints messages of the cores and the sample
    /// Destination, and keeps the ready file current. Returns only on an error.
    async fn announce_ready(
        &self,
        config: &Config,
        printer: &Printer,
    ) -> Result<Infallible, Error> {
        let mut ready = pin!(async {
            tokio::join!(self.cores.wait_until_ready(), self.base.wait_until_ready());
        });
        loop {
            tokio::select! {
                () = &mut ready => break,
                // A core that fails at every start never gets ready, and is reported here.
                line = self.cores.next_message() => warn!("{line}"),
            }
        }
        if let Some(secret) = self.secret.as_deref().filter(|_| config.api.sample_events) {
            hints::send_sample_events(self.ingress.gateway.url(), secret).await;
        }
        printer.tell(self.hints(config)).await?;
        self.write_ready_file(config)?;
        loop {
            tokio::select! {
                line = self.cores.next_message() => printer.line(&line),
                message = self.receiver.next_message() => printer.line(&message),
                () = self.cores.changed() => if let Err(error) = self.write_ready_file(config) {
                    // The process works on, whether or not the ready file can be written.
                    warn!(%error, "what became of a core can't be told");
                },
            }
        }
    }

    /// Stops the parts of the process in the order in which events pass through them: the gateway accepts no more
    /// events, the cores finish those that they process, the journal closes, and then the API. Each step must leave
    /// time for the later ones, so the journal is closed properly even if senders or the API server hang.
    async fn stop(self, draining: Draining, config: &Config, budget: &Budget) -> Result<(), Error> {
        let shutdown_delay = ingress::effective_shutdown_delay(config, &draining);
        let shutdown = async {
            let timeout = config.gateway.drain_timeout;
            let draining = self.ingress.drain(shutdown_delay, timeout);
            stored::drain(self.stored.as_deref(), shutdown_delay, draining).await;
            self.cores.stop(budget.half()).await;
            // `stop` logs tasks that don't end; they are cut off with the process.
            self.base.tasks.stop(budget.half()).await.ok();
            stored::stop(self.stored.as_deref(), budget.half()).await;
            self.ingress.close(budget.half()).await;
            self.api_tasks.stop(budget.half()).await.ok();
            drop(self.api.embedded);
        };
        draining.drain(budget.left(), shutdown).await?;
        Ok(())
    }
}

impl Running {
    /// Returns the text that tells a new user what to do next.
    fn hints(&self, config: &Config) -> String {
        let program = std::env::current_exe().ok();
        let current_dir = std::env::current_dir().unwrap_or_default();
        // `target/debug/zen-fabric` is shorter, and a shell finds it by its slash.
        let program = program.as_deref().map(|path| {
            let relative = path.strip_prefix(&current_dir).ok();
            relative
                .filter(|it| it.components().count() > 1)
                .unwrap_or(path)
        });
        let program = program.and_then(Path::to_str);
        let gateway = self.ingress.gateway.url();
        let hints = Hints {
            gateway,
            public_url: config.gateway.public_url.as_deref().unwrap_or(gateway),
            admin: &self.base.admin_url(),
            page: &self.page_link,
            api: &self.api,
            data_dir: &config.data_dir,
            program: program.unwrap_or("zen-fabric"),
            secret: self.secret.as_deref(),
            service_url: &receiver::service_url(self.receiver.address),
            cores: &self.cores.list(),
            // The scan's commands wait for a remediation rule, which is never ready in a trial.
            offers_scan: config.api.sample_events
                && !self.api.is_trial()
                && Path::new(hints::SAMPLE_SCAN).is_dir(),
            has_ignore_file: config.data_dir.join(folder::IGNORE_FILE).exists(),
        };
        hints.to_string()
    }

    /// Writes the ready file, with the addresses of `dev` and the child processes that run.
    fn write_ready_file(&self, config: &Config) -> Result<(), Error> {
        let ready = Ready {
            pid: std::process::id(),
            gateway: self.ingress.gateway.url(),
            admin: &self.base.admin_url(),
            api: self.api.shown_url(),
            kubeconfig: &self.api.kubeconfig,
            data_dir: &config.data_dir,
            regions: self.region_address.as_deref(),
            children: self.cores.list(),
        };
        process::write_ready_file(config, &ready)
    }
}

#[cfg(test)]
mod tests;
