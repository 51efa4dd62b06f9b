//! Asks the other regions for the digests of their Ingestors, and keeps the last answers.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use futures::future::join_all;

use super::{
    Regions,
    drift::{Agreement, Digests, RemoteManifest},
    link::RegionLink,
    pb,
};
use api::ingestor::Placement;

const COMPARE_INTERVAL: Duration = Duration::from_secs(10);

/// Time for the response to one call. It is generous, because a region without an answer gets no failover.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum number of Ingestors in one call. Its response then has 160 KiB at most.
pub(super) const MAX_INGESTORS: usize = 1_000;

const SILENT: &str = "doesn't answer";

/// One region's last answer. Ingestors are named as `namespace/name`.
#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// `None`: the last call failed, or there was none.
    answered_at: Option<Instant>,
    manifests: HashMap<Arc<str>, RemoteManifest>,
}

impl Comparison {
    pub(super) fn manifest(&self, ingestor: &str) -> RemoteManifest {
        let manifest = self.manifests.get(ingestor).copied();
        manifest.unwrap_or(RemoteManifest::Unknown("hasn't been asked yet"))
    }

    fn is_current(&self, ingestors: &[Arc<str>], now: Instant) -> bool {
        let is_recent = |at| now.saturating_duration_since(at) < COMPARE_INTERVAL;
        self.answered_at.is_some_and(is_recent)
            && ingestors.iter().all(|it| self.manifests.contains_key(it))
    }
}

/// Asks each region whose last answer is old, or lacks one of `ingestors`.
pub async fn refresh(regions: &Regions, ingestors: &[Arc<str>]) {
    let (topology, now) = (regions.topology.load_full(), regions.deps.clock.instant());
    let links = topology.links.values();
    join_all(links.map(|link| refresh_region(link, ingestors, now))).await;
}

async fn refresh_region(link: &RegionLink, ingestors: &[Arc<str>], now: Instant) {
    if link.comparison.load().is_current(ingestors, now) {
        return;
    }
    let answer = fetch_digests(link, ingestors).await;
    let manifest = |name: &str| match &answer {
        Ok(served) => served
            .get(name)
            .map_or(RemoteManifest::Missing, |it| RemoteManifest::Served(*it)),
        Err(why) => RemoteManifest::Unknown(why),
    };
    let manifests = ingestors.iter().map(|it| (Arc::clone(it), manifest(it)));
    link.comparison.store(Arc::new(Comparison {
        answered_at: answer.is_ok().then_some(now),
        manifests: manifests.collect(),
    }));
}

async fn fetch_digests(
    link: &RegionLink,
    ingestors: &[Arc<str>],
) -> Result<HashMap<String, Digests>, &'static str> {
    let mut served = HashMap::new();
    for names in ingestors.chunks(MAX_INGESTORS) {
        let mut client = link.client().await.ok_or(SILENT)?;
        let ingestors = names.iter().map(ToString::to_string).collect();
        let comparing = client.compare(pb::CompareRequest { ingestors });
        match tokio::time::timeout(COMPARE_TIMEOUT, comparing).await {
            Ok(Ok(response)) => served.extend(response.into_inner().ingestors),
            Ok(Err(_)) | Err(_) => return Err(SILENT),
        }
    }
    Ok(served)
}

/// Judges an Ingestor by the last answers. A region that `placement` doesn't name counts only if it serves it.
pub fn agreement(
    regions: &Regions,
    ingestor: &str,
    placement: &Placement,
    own: Digests,
) -> Agreement {
    let topology = regions.topology.load();
    let mut names: BTreeSet<&str> = topology.config.file.keys().map(|it| &**it).collect();
    names.extend(placement.regions.iter().map(String::as_str));
    names.remove(regions.own());
    let others = names.into_iter().filter_map(|region| {
        let manifest = match topology.links.get(region) {
            Some(link) => link.comparison.load().manifest(ingestor),
            None => RemoteManifest::Unknown("isn't connected"),
        };
        let counts =
            placement.allows_region(region) || matches!(manifest, RemoteManifest::Served(_));
        counts.then_some((region, manifest))
    });
    Agreement::of(own, &others.collect::<Vec<_>>())
}
