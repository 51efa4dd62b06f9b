//! `zen-fabric ui --hosted`: serves the console in a Pod, behind a company's login proxy.
//!
//! ```text
//!  proxy ─▶ server ─▶ guard: token (keys) ─▶ person ─▶ policy ─▶ Origin ─▶ visitors: limits ─▶ routes
//!                                                                             │
//!                                 a caller for each person: impersonation, namespaces
//! ```
//!
//! It believes only a signed token, and reads and writes only as the groups that its settings list.

mod callers;
mod guard;
mod impersonation;
mod keys;
mod namespaces;
mod person;
mod policy;
mod refusal;
mod server;
mod settings;
mod visitors;

use std::{net::SocketAddr, path::Path, sync::Arc, time::Duration};

use axum::Router;
use tokio::net::TcpListener;
use tracing::info;

use self::{
    callers::Callers,
    guard::Guard,
    keys::{Health, Issuer, Keys},
    refusal::Refusals,
    settings::Settings,
};
use base::{
    tasks::Tasks,
    time::{Clock, SystemClock},
};
use command::{Environment, Exit, Failure};
use locate::{fleet::FleetClient, team::TeamFlags};
use ops::{
    admin_port::{self, Admin, Probes},
    metrics::{self, Registrar, gates::Gates},
    process,
    ready::Readiness,
    shutdown::Signals,
    telemetry::Telemetry,
    threads,
};

/// Several, so that parsing a long list holds up neither other people nor probes.
const THREADS: usize = 4;

/// Time at the stop for open requests and running changes. With the default delay, it fits the Pod's 40 s.
const DRAIN_TIME: Duration = Duration::from_secs(30);

/// Serves the console with the settings in `file`, until a stop signal.
pub fn run(file: &Path, flags: &TeamFlags, environment: &Environment) -> Result<Exit, Failure> {
    let settings = Settings::read(file).map_err(Failure::usage)?;
    // The memory has visitors' tokens and payloads.
    process::forbid_core_dumps()?;
    let runtime = threads::runtime("zen-fabric", Some(THREADS))?;
    let outcome = runtime.block_on(async {
        let _telemetry = Telemetry::install(&settings.telemetry())?;
        let namespace = flags.fleet_namespace.as_deref();
        let fleet = FleetClient::connect(&flags.cluster, namespace, None, environment)?;
        serve(settings, fleet).await
    });
    runtime.shutdown_background();
    outcome.map(|()| Exit::Success)
}

async fn serve(settings: Settings, fleet: FleetClient) -> Result<(), Failure> {
    let mut signals = Signals::of_process()?;
    let address = SocketAddr::new(settings.address, settings.port);
    let listener = TcpListener::bind(address).await;
    let listener = listener.map_err(|error| format!("cannot listen at {address}: {error}"))?;
    let admin = Admin::bind(settings.address, settings.admin_port).await?;
    info!(address = %listener.local_addr()?, admin = %admin.address(), url = settings.url, "serving the console");

    let probes = Probes {
        readiness: Readiness::new(),
        registry: metrics::registry()?,
    };
    let running = probes.readiness.gate("running");
    let delay = Duration::from_secs(settings.shutdown_delay_seconds.into());
    // Probes, keys and the policy are needed until the last request is answered.
    let (upkeep, serving) = (Tasks::new(), Tasks::new());
    let router = assemble(settings, fleet, &probes, &upkeep, &serving)?;
    admin.serve(admin_port::probes(probes), &upkeep);
    serving.spawn_until_stopped("ui", server::accept(listener, router, serving.clone()));
    running.open();

    tokio::select! {
        _ = signals.next() => {}
        task = upkeep.wait_for_panic() => return Err(format!("the task {task} has panicked").into()),
        task = serving.wait_for_panic() => return Err(format!("the task {task} has panicked").into()),
    }
    running.shut("stopping");
    let draining = signals.stop();
    let is_delayed = draining.needs_shutdown_delay();
    let drain = async {
        if is_delayed {
            tokio::time::sleep(delay).await;
        }
        serving.stop(DRAIN_TIME).await
    };
    Ok(draining.drain(Duration::MAX, drain).await??)
}

/// Starts the tasks of `upkeep`, and returns the guarded routes. What they start runs in `serving`.
fn assemble(
    settings: Settings,
    fleet: FleetClient,
    probes: &Probes,
    upkeep: &Tasks,
    serving: &Tasks,
) -> Result<Router, Failure> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let (readiness, registrar) = (&probes.readiness, Registrar(&probes.registry));
    registrar
        .0
        .register(Box::new(Gates::new(readiness.clone())?))?;

    let keys = Arc::new(Keys::default());
    let health = Health::register(readiness, registrar)?;
    let (issuer, fresh) = (Issuer::new(&settings), Arc::clone(&keys));
    upkeep.spawn_until_stopped("ui-keys", async move {
        fresh
            .keep_fresh(|| issuer.fetch(), &SystemClock, health)
            .await;
    });

    let (own, gate) = (fleet.client.clone(), readiness.gate(policy::GATE));
    upkeep.spawn_until_stopped("ui-policy", async move {
        policy::watch(&own, &SystemClock, gate).await;
    });

    let callers = Callers::new(
        fleet,
        serving.clone(),
        &settings.cluster,
        Arc::clone(&clock),
        registrar,
    )?;
    let callers = Arc::new(callers);
    upkeep.spawn_until_stopped("ui-idle", Arc::clone(&callers).keep_dropping_idle());

    Ok(guard::routes(Guard {
        settings,
        keys,
        callers,
        readiness: readiness.clone(),
        refusals: Refusals::register(registrar)?,
        clock,
    }))
}
