//! Opens the port on which gateways of other regions reach this one, and tells them whether this region accepts events.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use axum::Router;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, Client};
use prometheus::Registry;
use tokio::sync::watch;
use tracing::{info, warn};

use super::{
    base::ProcessContext,
    error::{Error, peer_failed},
    ingress::Ingress,
    listen,
};
use config::Config;
use journal::port::Log as _;
use peer::{Credentials, PeerIdentity, Role, ca::Dev};
use region::{Dependencies, OutageTracker, RegionState, Regions};

/// Interval at which the gateway checks whether its region accepts events: as often as other regions ask.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Interval at which the API server is asked whether the region is drained, which also shows whether it answers.
const DRAIN_POLL_INTERVAL: Duration = Duration::from_secs(2);

const API_TIMEOUT: Duration = Duration::from_secs(5);

/// Folder in the data directory in which `dev` keeps the CA by which gateways of other regions know it.
const DEV_DIR: &str = "region";

/// Connects to the other regions with this process's `credentials`. `None`: the configuration names no regions.
pub(super) async fn open(
    config: &Config,
    credentials: Arc<Credentials>,
    base: &ProcessContext,
) -> Result<Option<Arc<Regions>>, Error> {
    let Some(file) = config.fleet.regions.clone() else {
        return Ok(None);
    };
    let dependencies = Dependencies {
        credentials,
        clock: Arc::clone(&base.clock),
        tasks: base.tasks.clone(),
    };
    let regions = Regions::open(&config.fleet.region, file, dependencies, &base.registry);
    Ok(Some(regions.await?))
}

/// Connects `dev` to other regions as [`open`] does. Its certificate comes from a CA of its own, which is created in
/// the data directory at the first start and loaded afterwards.
pub(super) async fn open_dev(
    config: &Config,
    base: &ProcessContext,
) -> Result<Option<Arc<Regions>>, Error> {
    if config.fleet.regions.is_none() {
        return Ok(None);
    }
    let ca = Dev::kept(&config.data_dir.join(DEV_DIR)).map_err(peer_failed)?;
    let identity = PeerIdentity::new(&config.fleet.name, Role::Gateway, None);
    let files = ca.issue(&identity.map_err(peer_failed)?);
    // The metrics go to a throwaway registry: the credentials for the cores have registered the same names.
    let registry = Registry::new();
    let credentials = Credentials::load(files.map_err(peer_failed)?, &registry).await;
    open(config, credentials.map_err(peer_failed)?, base).await
}

/// Starts the port on which gateways of other regions hand events over and ask whether this one accepts any. Returns
/// its address and the admin route `/regions`. Without `regions`, it starts nothing and returns neither.
pub(super) async fn serve(
    config: &Config,
    regions: Option<Arc<Regions>>,
    ingress: &Ingress,
    client: Client,
    base: &ProcessContext,
) -> Result<(Option<String>, Router), Error> {
    let Some(regions) = regions else {
        return Ok((None, Router::new()));
    };
    let address = SocketAddr::new(config.fleet.region_bind, config.fleet.region_port);
    let (listener, address) = listen(address, "gateways of other regions", "region-port").await?;
    report_region_state(config, Arc::clone(&regions), ingress, client, base).await;
    info!(region = regions.own(), %address, "other regions can hand events over");
    let event_sink = ingress.gateway.taker();
    regions.serve(listener, event_sink);
    Ok((Some(address), admin::regions::open(regions)))
}

/// The API server's last answer on whether this region is drained (hands its new events over to other regions).
#[derive(Clone, Copy, Debug, Default)]
struct DrainState {
    /// True if the API server gave any answer.
    is_api_up: bool,
    is_drained: bool,
    /// True if it refused the request for the `ConfigMap` that marks the region as drained.
    is_forbidden: bool,
}

/// Starts two tasks. One polls the `ConfigMap` that marks this region as drained. The other publishes in `regions`
/// whether this region accepts events. That depends on the marker, the journal, the cores and the API server.
async fn report_region_state(
    config: &Config,
    regions: Arc<Regions>,
    ingress: &Ingress,
    client: Client,
    base: &ProcessContext,
) {
    let config_maps: Api<ConfigMap> = Api::namespaced(client, &config.fleet.namespace);
    let marker_name = region::drain_config_map_name(&config.fleet.name);
    // The first read is awaited, so that a restarted gateway of a drained region accepts no events.
    let initial = read_drain_state(&config_maps, &marker_name, DrainState::default()).await;
    let (sender, drain_state) = watch::channel(initial);
    base.tasks
        .spawn_until_stopped("region: drained", async move {
            loop {
                tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
                let previous = *sender.borrow();
                sender.send_replace(read_drain_state(&config_maps, &marker_name, previous).await);
            }
        });
    let clock = Arc::clone(&base.clock);
    let (readiness, journal) = (base.readiness.clone(), Arc::clone(&ingress.local.wal));
    let mut outages = OutageTracker::default();
    let mut report = move || {
        let mut failing = readiness.failing_checks().into_iter();
        let journal_check = failing.find(|(name, _)| *name == "journal");
        let drain = *drain_state.borrow();
        let has_cores = journal.stats().served > 0;
        let state = RegionState {
            drained: drain.is_drained,
            full: journal_check.map(|(_, failure_reason)| failure_reason),
            cores: has_cores,
            api: drain.is_api_up,
        };
        regions.set_availability(outages.standing(clock.instant(), state));
    };
    report();
    base.tasks
        .spawn_until_stopped("region: standing", async move {
            loop {
                tokio::time::sleep(POLL_INTERVAL).await;
                report();
            }
        });
}

/// Asks the API server whether this region is drained. Without a clear answer, the state `previous` stays.
async fn read_drain_state(
    config_maps: &Api<ConfigMap>,
    marker_name: &str,
    previous: DrainState,
) -> DrainState {
    let answer = tokio::time::timeout(API_TIMEOUT, config_maps.get_metadata_opt(marker_name)).await;
    match answer {
        Ok(Ok(config_map)) => DrainState {
            is_api_up: true,
            is_drained: config_map.is_some(),
            is_forbidden: false,
        },
        // A 429 shows that the API server is up, but not whether the request is allowed.
        Ok(Err(kube::Error::Api(status))) if status.code == 429 => DrainState {
            is_api_up: true,
            ..previous
        },
        Ok(Err(kube::Error::Api(status))) if status.code < 500 => {
            if !previous.is_forbidden {
                let why = &status.message;
                warn!(
                    %why,
                    "the API server doesn't say whether this region is drained: apply deploy/rbac/gateway.yaml, or upgrade the chart"
                );
            }
            DrainState {
                is_api_up: true,
                is_forbidden: true,
                ..previous
            }
        }
        Ok(Err(_)) | Err(_) => DrainState {
            is_api_up: false,
            ..previous
        },
    }
}
