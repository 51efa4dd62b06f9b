//! The gateway accepts webhook requests, verifies them, and stores them as events in the journal.
//!
//! ```text
//!  listener ─▶ connection ─▶ handler: checks ─▶ body ─▶ verify ─▶ limits ─▶ replay ─▶ journal ─▶ answer
//!   bounds      TLS, framing,        ▲ one lookup
//!               time limits        table ◀── control ◀── catalog ◀── watches: Ingestors,
//!                                                                    namespaces, Secrets
//! ```
//!
//! What a sender can rely on is written in `docs/contract.md`. The gateway writes no Kubernetes
//! object. It serves what it knows of each Ingestor as facts, and the core that owns the Ingestor
//! writes them into its status.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod access;
mod answer;
mod body;
pub mod catalog;
mod connection;
mod control;
mod dns_report;
mod drill_sink;
mod facts;
pub mod final_marks;
mod forwarding;
mod gauges;
mod handle;
mod handler;
mod intake;
mod journal_usage;
pub mod journals;
mod listed_backlog;
mod manifests;
mod metrics;
pub mod mistakes;
pub mod options;
mod placement_watch;
mod refusals;
mod registering;
mod request;
pub mod ring;
mod sharing;
mod slots;
mod sources;
#[cfg(feature = "testing")]
pub mod testing;

use core::net::SocketAddr;
use std::{
    fmt, io,
    sync::{Arc, OnceLock},
};

use arc_swap::ArcSwap;
use tokio::{
    net::TcpListener,
    sync::{Semaphore, watch as channel},
};
use tokio_util::sync::CancellationToken;

pub use connection::tls::Error as TlsError;
pub use handle::Handle;
pub use options::{Limits, Options, TlsFiles};
pub use outbound::OwnServices;

use self::{
    access::WatchHealth,
    answer::Responder,
    body::BodyBudget,
    connection::{
        listener::{Dispatcher, EVENTLESS_BURST, EVENTLESS_PER_SECOND, Listener},
        slow_lane::SlowLane,
        tls::Certificates,
    },
    control::key_fetcher::KeyFetcher,
    handler::Shared,
    intake::{Intake, IntakeLimits, KnownRegions},
    journals::{JournalChoice, OpenJournal, Pools},
    metrics::Metrics,
    sources::SourceLimiter,
};
use base::{pool::FairPool, tasks::Tasks, time::Clock};
use endpoint::{
    limits::{FailureLimiter, Quota},
    routes::Table,
};
use journal::Journal;
use ops::ready::Readiness;
use region::Regions;

/// Reason why a gateway can't start. No part of it is running.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The options that are invalid.
    #[error("the gateway's options: {}", joined(.0))]
    Options(Vec<options::Invalid>),
    /// The TLS certificate or its key can't be used.
    #[error("load the gateway's certificate")]
    Tls(#[from] TlsError),
    #[error("listen on {address} for the gateway: name another port, or 0 for a free one")]
    Listen {
        address: SocketAddr,
        #[source]
        source: io::Error,
    },
    #[error("start the gateway's threads")]
    Thread(#[source] io::Error),
    #[error("register the gateway's metrics")]
    Metrics(#[from] prometheus::Error),
}

fn joined(invalid: &[options::Invalid]) -> String {
    let all: Vec<_> = invalid.iter().map(ToString::to_string).collect();
    all.join("; ")
}

/// Name of the `/readyz` condition that fails until every endpoint works as its Ingestor says.
pub const GATE: &str = "gateway";

/// Name of the `/readyz` condition that fails while the journal accepts no events. The journal's opener adds it.
pub const JOURNAL: &str = "journal";

/// Name of the `/readyz` condition that fails if the API server refuses to show Ingestors to the gateway.
pub const ACCESS: &str = access::GATE;

#[derive(Clone, Copy, Debug)]
pub struct Gateway;

/// Parts of the process that a gateway uses, such as a Kubernetes client, the journal, a clock and metrics.
#[derive(Clone)]
pub struct Surroundings<'a> {
    /// Client for the Kubernetes API, from which Ingestors, namespaces and Secrets are read.
    pub client: kube::Client,
    pub journal: Arc<dyn Journal>,
    pub clock: Arc<dyn Clock>,
    pub registry: &'a prometheus::Registry,
    /// Readiness of the process, as `/readyz` reports it. The gateway adds a condition with the name [`GATE`].
    pub readiness: &'a Readiness,
    /// The gateway's tasks are started in this group and end with it.
    pub tasks: &'a Tasks,
}

impl fmt::Debug for Surroundings<'_> {
    /// Formats the gateway's dependencies (Kubernetes client, journal, clock and so on), showing only the journal.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Surroundings")
            .field("journal", &self.journal)
            .finish_non_exhaustive()
    }
}

/// Validated options of a gateway that hasn't started, and the TLS certificate that they name.
#[derive(Debug)]
pub struct PreparedGateway {
    options: Options,
    certificates: Option<Arc<Certificates>>,
    regions: KnownRegions,
    history: Option<history::Options>,
    is_draining: bool,
    choice: Arc<JournalChoice>,
    forwarding: outbound::forward::Pools,
}

impl PreparedGateway {
    /// Validates the gateway's options and loads its TLS certificate, so that mistakes show before anything starts.
    ///
    /// # Errors
    /// An option is invalid, or the files with the TLS certificate can't be used.
    pub async fn of(options: Options) -> Result<Self, Error> {
        options.validate().map_err(Error::Options)?;
        let certificates = match options.tls.clone() {
            Some(files) => Some(Arc::new(Certificates::load(files).await?)),
            None => None,
        };
        Ok(Self {
            options,
            certificates,
            regions: KnownRegions {
                own_name: Arc::from(config::Fleet::default().region),
                others: None,
            },
            history: None,
            is_draining: false,
            choice: Arc::default(),
            forwarding: outbound::forward::Pools::default(),
        })
    }

    /// Sets the gateway's own region, and the other regions, if any, in which `spec.placement` may store events.
    #[must_use]
    pub fn among(self, region: &str, regions: Option<Arc<Regions>>) -> Self {
        let regions = KnownRegions {
            own_name: Arc::from(region),
            others: regions,
        };
        Self { regions, ..self }
    }

    /// Makes the gateway start already drained: it accepts no events, and only reports Ingestors' states to cores.
    #[must_use]
    pub fn shut(self) -> Self {
        Self {
            is_draining: true,
            ..self
        }
    }

    /// Creates the state that all requests share.
    fn into_shared(
        self,
        process: &Surroundings<'_>,
        metrics: Metrics,
        drill_sink: Option<SocketAddr>,
    ) -> Arc<Shared> {
        let (clock, tasks) = (&process.clock, process.tasks);
        let limits = &self.options.limits;
        let bodies = Arc::new(BodyBudget::new(
            limits.bodies_bytes,
            limits.bodies_bytes_per_address,
            limits.bodies_bytes_per_tenant,
        ));
        let failures = Arc::new(FailureLimiter::new(limits.address));
        let max_waiters = u32::try_from(limits.waiters).unwrap_or(u32::MAX);
        let wait_permits = FairPool::new(max_waiters);
        let pools = Pools {
            metrics: metrics.clone(),
            large_body_lock: Arc::default(),
            forwarding: self.forwarding,
            history: history::SharedLimit::default(),
            stored_search_turns: history::SearchTurns::default(),
            subscribers: Arc::default(),
            namespaces: journal_usage::KnownNamespaces::default(),
        };
        let local = OpenJournal::new(process, pools, self.options.recent_bytes);
        let draining = local.closing.clone();
        if self.is_draining {
            draining.cancel();
        }
        let guarded_client = fetch::SsrfGuard::new(self.options.fetch.clone());
        let intake = Intake {
            routes: ArcSwap::from_pointee(Table::default()),
            local: Arc::new(local),
            choice: self.choice,
            manifests: manifests::Manifests::default(),
            ring: OnceLock::new(),
            promises: intake::gate::Promises::default(),
            copy_notice: intake::keeper::CopyNotice::default(),
            forward_objects: Arc::default(),
            client: process.client.clone(),
            placement: OnceLock::new(),
            limits: IntakeLimits {
                body_bytes: limits.body_bytes,
                handed_over_parts: FairPool::new(intake::batch::HANDED_OVER_BYTES),
                max_wait: limits.wait,
                wait_permits,
                awaiting_senders: FairPool::new(max_waiters),
                failed_requests: failures,
            },
            regions: self.regions,
            clock: Arc::clone(clock),
            started_at: clock.instant(),
            metrics: metrics.clone(),
            draining: draining.clone(),
        };
        Arc::new(Shared {
            client: process.client.clone(),
            drill_sink,
            forward_objects: Arc::clone(&intake.forward_objects),
            intake: Arc::new(intake),
            eventless_connections: FailureLimiter::new(Quota::new(
                EVENTLESS_PER_SECOND,
                EVENTLESS_BURST,
            )),
            body_budget: bodies,
            stream_budget: handler::streams::budget(),
            delay_permits: Semaphore::new(handler::MAX_DELAYED),
            terminating: CancellationToken::new(),
            draining,
            responder: Responder::new(self.certificates.is_some()),
            key_fetcher: Arc::new(KeyFetcher::new(guarded_client, Arc::clone(clock))),
            sources: Arc::new(SourceLimiter::new(Arc::clone(clock))),
            clock: Arc::clone(clock),
            metrics,
            watch_health: Arc::<WatchHealth>::default(),
            listed_backlog: listed_backlog::ListedBacklog::new(process.journal.log()),
            tasks: tasks.clone(),
            readiness: process.readiness.clone(),
            keeps_history: self.history.is_some_and(|history| history.max_bytes > 0),
            options: self.options,
        })
    }
}

impl Gateway {
    /// Checks the options like [`PreparedGateway::of`], and starts the gateway like [`Gateway::serve`].
    ///
    /// # Errors
    /// An option is invalid, or a file or socket can't be opened.
    pub async fn start(options: Options, process: Surroundings<'_>) -> Result<Handle, Error> {
        Self::serve(PreparedGateway::of(options).await?, process).await
    }

    /// Binds the gateway's socket, starts its watches, and serves requests. Adds two `/readyz` checks: [`GATE`] passes
    /// once all endpoints are loaded, and [`ACCESS`] while Ingestors may be watched. Also starts the slow lane (a
    /// low-priority thread for often refused connections) and the client that sends to Destinations (`outbound`).
    ///
    /// # Errors
    /// The socket can't be bound, a thread can't be started, or the metrics can't be registered.
    pub async fn serve(
        mut prepared: PreparedGateway,
        process: Surroundings<'_>,
    ) -> Result<Handle, Error> {
        let (clock, tasks) = (&process.clock, process.tasks);
        let (certificates, history) = (prepared.certificates.clone(), prepared.history.clone());
        if prepared.options.has_delivery_threads {
            prepared
                .forwarding
                .start_queue_threads()
                .map_err(Error::Thread)?;
        }
        let (sink_socket, sink_address) = listen(drill_sink::ADDRESS).await?;
        let metrics = Metrics::register(process.registry)?;
        let shared = prepared.into_shared(&process, metrics, Some(sink_address));
        gauges::register(&shared, process.registry)?;
        let (socket, address) = listen(shared.options.listen).await?;
        dns_report::start(process.registry, tasks)?;
        let slow_connections = shared.metrics.slow_lane_connections.clone();
        let slow_lane =
            SlowLane::start(Arc::clone(clock), slow_connections).map_err(Error::Thread)?;
        let url = shared.options.public_url.clone();
        let url = url.unwrap_or_else(|| local_url(address, certificates.is_some()));
        let ended = channel::Sender::new(false);
        let handle = Handle::start(
            &shared,
            (address, url),
            ended.subscribe(),
            history,
            &process,
        )?;
        if let Some(certificates) = &certificates {
            let reloading = Arc::clone(certificates);
            let reloading = reloading.reload_on_change(shared.metrics.clone(), tasks.token());
            tasks.spawn("gateway-certificates", reloading);
        }
        let sink = drill_sink::serve(sink_socket, Arc::clone(&shared));
        tasks.spawn("gateway-drill-sink", sink);
        let listener = Listener {
            socket,
            dispatcher: Dispatcher {
                shared,
                certificates,
                slow_lane,
            },
            ended,
            abort: handle.abort.clone(),
        };
        tasks.spawn("gateway-listener", listener.run());
        Ok(handle)
    }
}

/// Binds a socket, and returns it with its address.
async fn listen(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Error> {
    let listen_error = |source| Error::Listen { address, source };
    let socket = TcpListener::bind(address).await.map_err(listen_error)?;
    let bound = socket.local_addr().map_err(listen_error)?;
    Ok((socket, bound))
}

/// Returns the URL that senders on this machine can use if no public URL is configured.
fn local_url(address: SocketAddr, tls: bool) -> String {
    let scheme = if tls { "https" } else { "http" };
    format!("{scheme}://{address}")
}
