//! Turns a fully read request into an event in the journal. Knows nothing of sockets, TLS, watches or readiness.
//!
//! ```text
//!  handler ──▶ accept: verify, limits ──▶ region: hand over? ──▶ store ──▶ deliver ──▶ journal
//!                       another region ──▶ region: limits ───────▶ ▲ └─▶ ring: hand over?
//!                      another gateway ──▶ owner ──────────────────┘
//!
//!  accept ──with `split`──▶ batch: the same ways, for a list of parts
//!  store ──while the store is away──▶ gate ──▶ local journal, then a second copy ──▶ another gateway's keeper
//! ```

mod accept;
pub(crate) mod batch;
mod confirm;
mod copies;
mod deliver;
mod detach;
mod fallback;
mod forwarded;
pub(crate) mod gate;
mod head;
pub(crate) mod inlet;
pub(crate) mod keeper;
pub(crate) mod owner;
mod preview;
pub(crate) mod region;
mod reply;
mod revive;
pub(crate) mod ring;
mod store;

use core::net::IpAddr;
use std::{
    fmt,
    sync::{Arc, OnceLock},
    time::{Duration, Instant},
};

use arc_swap::ArcSwap;
use tokio_util::sync::CancellationToken;

use super::{
    journals::{JournalChoice, OpenJournal},
    manifests::Manifests,
    metrics::Metrics,
    placement_watch::PlacementState,
};
use ::region::Regions;
use base::{pool::FairPool, time::Clock};
use endpoint::{
    limits::FailureLimiter,
    problem::{Kind, Problem},
    routes::{Route, Table},
};
use outbound::forward::ObjectCache;

/// Accepts events: from senders, and from other gateways of this region and of others.
pub(crate) struct Intake {
    pub(crate) routes: ArcSwap<Table>,
    /// The journal on the gateway's disk. Its statuses also have the facts that are about no journal.
    pub(crate) local: Arc<OpenJournal>,
    pub(crate) choice: Arc<JournalChoice>,
    pub(crate) limits: IntakeLimits,
    pub(crate) regions: KnownRegions,
    pub(crate) manifests: Manifests,
    /// Set with `--ring`.
    pub(crate) ring: OnceLock<ring::JoinedRing>,
    pub(crate) promises: gate::Promises,
    pub(crate) copy_notice: keeper::CopyNotice,
    /// The Destinations that the queues have read, and the client for those that have changed.
    pub(crate) forward_objects: Arc<ObjectCache>,
    pub(crate) client: kube::Client,
    /// Set with `--regions`.
    pub(crate) placement: OnceLock<Arc<PlacementState>>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) started_at: Instant,
    pub(crate) metrics: Metrics,
    /// Cancelled when the gateway accepts no more events.
    pub(crate) draining: CancellationToken,
}

impl fmt::Debug for Intake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Intake").finish_non_exhaustive()
    }
}

/// Limits that hold for all endpoints, beside those in each route.
#[derive(Debug)]
pub(crate) struct IntakeLimits {
    /// Maximum size of a body, in bytes.
    pub(crate) body_bytes: usize,
    /// Maximum time that a sender may ask to wait until its event is processed.
    pub(crate) max_wait: Duration,
    /// Limits how many senders wait so at once.
    pub(crate) wait_permits: FairPool,
    /// Limits how many senders wait for the Destination in `response.after`.
    pub(crate) awaiting_senders: FairPool,
    /// Limits the bytes of batches that are on their way to owners in the ring.
    pub(crate) handed_over_parts: FairPool,
    /// Limits the failed requests of each client address.
    pub(crate) failed_requests: Arc<FailureLimiter>,
}

/// Region of this gateway, and the other regions that it knows.
#[derive(Clone, Debug)]
pub(crate) struct KnownRegions {
    pub(crate) own_name: Arc<str>,
    pub(crate) others: Option<Arc<Regions>>,
}

impl Intake {
    /// Returns how long the gateway has run. The limits use this time.
    pub(crate) fn uptime(&self) -> Duration {
        self.clock
            .instant()
            .saturating_duration_since(self.started_at)
    }

    /// Returns the maximum size of a body at this endpoint, in bytes.
    pub(crate) fn max_body(&self, route: &Route) -> usize {
        route.endpoint.max_body.min(self.limits.body_bytes)
    }

    /// Refuses a client whose requests failed too often. This is checked before a body is read, and again before
    /// the body is verified, because many more may have failed meanwhile.
    pub(crate) fn check_address_limit(&self, route: &Route, client: IpAddr) -> Result<(), Problem> {
        let tenant = &route.endpoint.namespace;
        let addresses = &self.limits.failed_requests;
        let checked = addresses.check_at(tenant, client, self.uptime());
        checked.map_err(|wait| {
            let why = "too many requests of this address failed";
            let mut problem = Kind::AddressLimited.because(why);
            problem.retry_after = Some(wait.max(Duration::from_secs(1)));
            problem
        })
    }
}

/// Creates the response of an endpoint that accepts no events at present.
pub(crate) fn closed_problem(kind: Kind) -> Problem {
    let problem = kind.because("the endpoint is not ready; try again");
    problem.with_operator_note("the endpoint is closed; the Ingestor's condition Ready says why")
}
