//! Hands events over to other regions, and takes events from them. Tracks which regions there are, and their health.
//!
//! ```text
//!  Regions::plan_placement ──▶ PlacementPlan ──▶ link ── HandOver ──▶ server ──▶ Taker: a gateway there
//!               ▲ home, health                    └──── Stand ──────▶ twice a second
//!               └ file: names, addresses, authorities, weights
//! ```
//!
//! Regions share nothing. A gateway that has verified a request may hand its event over: a gateway of another
//! region then stores it before the sender gets an answer. It never goes on to a third region. Within one region,
//! [`ring`] hands events to the gateway that owns them.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod codec;
pub mod compare;
pub mod drift;
pub mod failover;
mod file;
mod health;
mod home;
mod link;
mod metrics;
pub mod mistakes;
mod own;
mod placement;
pub mod ring;
mod server;

use std::{
    collections::{BTreeMap, HashMap},
    fmt, fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use arc_swap::ArcSwap;
use futures::future::{BoxFuture, join_all};
use prometheus::Registry;
use proto::region as pb;
use tokio::net::TcpListener;
use tracing::{info, warn};

pub use self::{
    codec::{ForwardedEvent, Outcome, Terms},
    own::{OutageTracker, RegionState},
    placement::{Placed, PlacementPlan, Placing},
};
use self::{
    file::RegionsByName, health::RegionHealth, home::Candidate, link::RegionLink, metrics::Metrics,
};
use admin::regions;
use api::ingestor::Placement;
use base::{Bucket, IngestorUid, tasks::Tasks, time::Clock};
use coordination::ring::Ring;
use peer::{Allowed, Credentials, ExpectedPeer};

/// Interval at which the regions file and the CA files that it names are read again.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the name of the `ConfigMap`, beside the fleet's `ShardMap`, that drains the fleet's region while it exists.
#[must_use]
pub fn drain_config_map_name(fleet: &str) -> String {
    format!("{fleet}-region-drained")
}

/// Reason why the regions file, which names all regions, can't be used. Nothing was started.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read {}, which names the regions", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{}, which names the regions: {problem}", path.display())]
    Invalid { path: PathBuf, problem: String },
    #[error("register the metrics of regions")]
    Metrics(#[from] prometheus::Error),
}

/// Answer of a region's gateway to the question whether the region takes events.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Availability {
    /// Why the region takes no events. `None`: it takes them.
    pub refuses: Option<String>,
    /// True if only this gateway takes no events or is about to end. A gateway of another region should then reconnect,
    /// which may reach another gateway that still takes them.
    pub alone: bool,
}

/// Takes the events that other regions hand over to this one.
pub trait Taker: Send + Sync + fmt::Debug + 'static {
    /// Returns whether this gateway takes events.
    fn standing(&self) -> Availability;

    /// Stores an event of another region unless `terms` forbid that, even if the future is dropped meanwhile.
    fn take(&self, event: ForwardedEvent, terms: Terms) -> BoxFuture<'_, Outcome>;

    /// Returns the digests of those `ingestors` that are served with a `placement`. `None`: they aren't known yet.
    fn digests(&self, ingestors: Vec<String>) -> Option<HashMap<String, drift::Digests>>;
}

/// Parts of this process that the connections to other regions use.
#[derive(Clone, Debug)]
pub struct Dependencies {
    pub credentials: Arc<Credentials>,
    pub clock: Arc<dyn Clock>,
    pub tasks: Tasks,
}

/// A gateway's knowledge of all regions, which are separate installations that can store each other's events: their
/// addresses from the regions file, the connections to them, and whether they take events.
#[derive(Debug)]
pub struct Regions {
    own_region: Arc<str>,
    path: PathBuf,
    deps: Dependencies,
    metrics: Metrics,
    topology: ArcSwap<Topology>,
    allowed_peers: Allowed,
    /// Availability of this region, as its gateway sees it.
    availability: ArcSwap<Availability>,
}

/// Content of the regions file, and for each other region its CA, or why that can't be read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct RegionsConfig {
    file: RegionsByName,
    cas: BTreeMap<Arc<str>, Result<peer::Region, String>>,
}

/// Regions that the regions file names, with their order of preference and the connections to them.
#[derive(Debug, Default)]
struct Topology {
    config: RegionsConfig,
    /// Ranks the regions for an Ingestor whose `placement` names none. `None`: the regions file wasn't read yet.
    ring: Option<Ring>,
    links: Links,
}

/// Connections to the other regions whose CAs are known, by the regions' names.
type Links = BTreeMap<Arc<str>, Arc<RegionLink>>;

impl RegionsConfig {
    fn read(path: &Path, own_region: &str) -> Result<Self, Error> {
        let text = fs::read_to_string(path).map_err(|source| Error::Read {
            path: path.to_owned(),
            source,
        })?;
        let file = file::parse(&text, own_region).map_err(|problem| Error::Invalid {
            path: path.to_owned(),
            problem,
        })?;
        let folder = path.parent().unwrap_or_else(|| Path::new(""));
        let others = file.iter().filter(|(name, _)| ***name != *own_region);
        let cas = others.map(|(name, entry)| {
            let read = peer::Region::read(name, &folder.join(&entry.ca));
            (
                Arc::clone(name),
                read.map_err(|error| base::text::error_chain(&error)),
            )
        });
        Ok(Self {
            cas: cas.collect(),
            file,
        })
    }
}

impl Regions {
    /// Reads the regions file at `path`, and probes each region, so that the first event already finds the right one.
    /// Spawns a task that reloads the file. No peer may connect until `apply_config` has loaded the regions' CAs.
    pub async fn open(
        own_region: &str,
        path: PathBuf,
        deps: Dependencies,
        registry: &Registry,
    ) -> Result<Arc<Self>, Error> {
        let config = read_config(&path, own_region).await?;
        let regions = Arc::new(Self {
            own_region: Arc::from(own_region),
            path,
            metrics: Metrics::register(registry)?,
            topology: ArcSwap::default(),
            allowed_peers: Allowed::new(ExpectedPeer::gateways_of([])),
            availability: ArcSwap::default(),
            deps,
        });
        regions.apply_config(config).await;
        let (stop, reloader) = (regions.deps.tasks.token(), Arc::clone(&regions));
        regions.deps.tasks.spawn("regions", async move {
            let mut last_error = None;
            let reloading = async {
                loop {
                    tokio::time::sleep(RELOAD_INTERVAL).await;
                    reloader.reload(&mut last_error).await;
                }
            };
            stop.run_until_cancelled(reloading).await;
        });
        Ok(regions)
    }

    #[must_use]
    pub fn own(&self) -> &str {
        &self.own_region
    }

    /// Records whether this region accepts events (`refuses` is the reason why not), and logs a change. While it
    /// refuses, its gateway hands events over to other regions where possible, and tells other regions' probes so.
    pub fn set_availability(&self, availability: Availability) {
        let previous = self.availability.swap(Arc::new(availability.clone()));
        if previous.refuses == availability.refuses {
            return;
        }
        if let Some(why) = availability.refuses {
            warn!(%why, "this region accepts no events that another one takes");
        } else {
            info!("this region accepts events");
        }
    }

    /// Plans which regions are asked to store an event of the Ingestor `namespace/name`, healthy ones first. If
    /// `placement` names no regions, a hash ring ranks them. A link is the connection to a remote region.
    #[must_use]
    pub fn plan_placement(
        &self,
        placement: &Placement,
        namespace: &str,
        name: &str,
    ) -> PlacementPlan {
        let topology = self.topology.load();
        let accepts_events = self.availability.load().refuses.is_none();
        let health = |region: &str| match topology.links.get(region) {
            Some(link) => link.health(),
            None if *region != *self.own_region => RegionHealth::Unresponsive,
            None if accepts_events => RegionHealth::Accepting,
            None => RegionHealth::Refusing,
        };
        let order: Vec<&str> = if placement.regions.is_empty() {
            let ring_key = IngestorUid(format!("{namespace}/{name}").into());
            let rings = topology.ring.iter();
            let order = rings.flat_map(|ring| ring.order(Bucket::of(&ring_key)));
            order.map(|region| &*region.0).collect()
        } else {
            placement.regions.iter().map(String::as_str).collect()
        };
        let candidates = home::regions_to_try(&order, &self.own_region, health).into_iter();
        // In the plan, `None` stands for this region. A remote region without a link is left out.
        let candidates = candidates.filter_map(|candidate| match candidate {
            Candidate::Remote(region) => topology.links.get(region).cloned().map(Some),
            Candidate::Local => Some(None),
        });
        let copies = usize::try_from(placement.copies).unwrap_or(1).max(1);
        let outage = |region: &&str| match topology.links.get(*region) {
            Some(link) => link.unavailable_for(),
            None => (**region != *self.own_region).then_some(Duration::MAX),
        };
        // `lacking` is for how long too few regions have been available, or zero. It matters only for several copies.
        let lacking = (copies > 1).then(|| {
            let outage = order.iter().filter_map(outage).collect();
            home::too_few_regions_for(order.len(), copies, outage)
        });
        let accepting = order
            .iter()
            .filter(|it| health(it) == RegionHealth::Accepting);
        PlacementPlan {
            accepting_steps: accepting.count(),
            steps: candidates.collect(),
            copies,
            lacking: lacking.flatten().unwrap_or_default(),
        }
    }

    /// Accepts connections from gateways of other regions, and passes the events that they hand over to `taker`.
    /// This goes on in the background until the process stops its tasks.
    pub fn serve(self: &Arc<Self>, listener: TcpListener, event_sink: Arc<dyn Taker>) {
        let deps = &self.deps;
        peer::serve_changing(
            listener,
            Arc::clone(&deps.credentials),
            self.allowed_peers.clone(),
            server::routes(Arc::clone(self), event_sink),
            &deps.tasks,
            peer::Bounds::default(),
        );
    }

    /// Reloads the regions file and the CA files, and applies changes. `last_error` is the last logged error.
    async fn reload(self: &Arc<Self>, last_error: &mut Option<String>) {
        match read_config(&self.path, &self.own_region).await {
            Ok(config) => {
                *last_error = None;
                if self.topology.load().config != config {
                    info!(file = %self.path.display(), "regions read again");
                    self.apply_config(config).await;
                }
            }
            Err(error) => {
                let why = base::text::error_chain(&error);
                if last_error.as_ref() != Some(&why) {
                    warn!(%why, "the regions stay as they are");
                    *last_error = Some(why);
                }
            }
        }
    }

    /// Applies a changed regions file or changed CA files: lets the gateways of these regions connect, and replaces the
    /// connections (links) to them. A new connection is probed before the old one is closed, so no events are held up.
    async fn apply_config(self: &Arc<Self>, config: RegionsConfig) {
        let previous = self.topology.load_full();
        let (links, new_links) = self.build_links(&config, &previous);
        let mut region_cas: Vec<_> = links.values().map(|link| link.region.clone()).collect();
        self.allowed_peers
            .change(ExpectedPeer::gateways_of(region_cas.clone()));
        region_cas.push(self.deps.credentials.region(&self.own_region));
        for [first, second] in peer::pairs_sharing_ca(&region_cas) {
            warn!(one = %first, other = %second, "two regions have the same authority, so that a gateway of one can pose as the other's: give each region a CA of its own");
        }
        let reconnect = true;
        join_all(new_links.iter().map(|link| link.probe(reconnect))).await;
        let names = previous.config.cas.keys();
        let names: Vec<_> = names.chain(config.cas.keys()).cloned().collect();
        let topology = Arc::new(Topology {
            ring: Some(file::ring(&config.file)),
            config,
            links,
        });
        self.topology.store(Arc::clone(&topology));
        for (name, link) in &previous.links {
            let current = topology.links.get(name);
            if !current.is_some_and(|current| Arc::ptr_eq(current, link)) {
                link.stop.cancel();
            }
        }
        for link in new_links {
            self.spawn_probes(link);
        }
        for name in names {
            self.update_unconnected_health(&name);
        }
    }

    /// Returns the connections (links) to all other regions whose CAs are known, and the new ones among them. If a CA
    /// file can't be read, the region keeps its previous CA. Without one it gets no link, and counts as unreachable.
    fn build_links(
        &self,
        config: &RegionsConfig,
        previous: &Topology,
    ) -> (Links, Vec<Arc<RegionLink>>) {
        let (mut links, mut new_links) = (Links::new(), Vec::new());
        for (name, ca_result) in &config.cas {
            let existing = previous.links.get(name);
            if let Err(why) = ca_result
                && previous.config.cas.get(name) != Some(ca_result)
            {
                let consequence = if existing.is_some() {
                    "the one of before stays in force"
                } else {
                    "the region counts as away"
                };
                warn!(region = %name, why, "the authority of a region can't be read: {consequence}");
            }
            let region_ca = ca_result.as_ref().ok();
            let region_ca = region_ca.or_else(|| existing.map(|link| &link.region));
            let (Some(region_ca), Some(entry)) = (region_ca, config.file.get(name)) else {
                continue;
            };
            let address = &entry.address;
            let link = match existing {
                Some(link) if link.region == *region_ca && link.address == *address => {
                    Arc::clone(link)
                }
                Some(_) | None => {
                    let link = Arc::new(RegionLink::new(
                        region_ca,
                        address,
                        &self.deps,
                        &self.metrics,
                    ));
                    new_links.push(Arc::clone(&link));
                    link
                }
            };
            links.insert(Arc::clone(name), link);
        }
        (links, new_links)
    }

    fn spawn_probes(self: &Arc<Self>, link: Arc<RegionLink>) {
        let regions = Arc::clone(self);
        self.deps.tasks.spawn("region", async move {
            let name = Arc::clone(&link.region.name);
            link.probe_regularly().await;
            // The link's last answer may have set the metric again after the region was taken out of the file.
            regions.update_unconnected_health(&name);
        });
    }

    /// Sets the health metric of a region without a connection (link) to unresponsive, or removes it if the region is
    /// no longer configured. Regions with a connection are skipped, because their probes set the metric.
    fn update_unconnected_health(&self, name: &str) {
        let topology = self.topology.load();
        if topology.links.contains_key(name) {
            return;
        }
        if topology.config.file.contains_key(name) {
            self.metrics.set_health(name, RegionHealth::Unresponsive);
        } else {
            self.metrics.remove_region(name);
        }
    }

    /// Returns whether a region may hand events over to this one.
    fn is_linked(&self, region: &str) -> bool {
        self.topology.load().links.contains_key(region)
    }
}

impl regions::Regions for Regions {
    /// Lists all regions for the admin API: whether each is the local one (`own`), whether it accepts events (`takes`),
    /// and if not, `why`. For a remote region without a connection (link), the reason is its unreadable CA file.
    fn all(&self) -> Vec<regions::Region> {
        let topology = self.topology.load();
        let describe = |name: &Arc<str>| {
            let own = **name == *self.own_region;
            let ca_result = topology.config.cas.get(name);
            let (takes, why) = match topology.links.get(name) {
                Some(link) => (
                    link.health() == RegionHealth::Accepting,
                    link.refusal_reason(),
                ),
                None if own => {
                    let why = self.availability.load().refuses.clone();
                    (why.is_none(), why)
                }
                None => (false, ca_result.and_then(|result| result.clone().err())),
            };
            regions::Region {
                name: name.as_ref().to_owned(),
                own,
                takes,
                why,
            }
        };
        topology.config.file.keys().map(describe).collect()
    }
}

/// Reads the regions file and the CA files on another thread, because this is done each second.
async fn read_config(path: &Path, own_region: &str) -> Result<RegionsConfig, Error> {
    let (file, own_region) = (path.to_owned(), own_region.to_owned());
    let reading = tokio::task::spawn_blocking(move || RegionsConfig::read(&file, &own_region));
    reading.await.unwrap_or_else(|error| {
        Err(Error::Read {
            path: path.to_owned(),
            source: io::Error::other(error),
        })
    })
}

/// TEMPORARY: returns whether `ZEN_OFF` has this letter.
#[allow(
    clippy::disallowed_methods,
    clippy::allow_attributes,
    reason = "temporary"
)]
fn is_off(letter: char) -> bool {
    static OFF: std::sync::LazyLock<String> =
        std::sync::LazyLock::new(|| std::env::var("ZEN_OFF").unwrap_or_default());
    OFF.contains(letter)
}
