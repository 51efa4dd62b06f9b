//! Watches the Ingestors with `placement`: whether their Destination is down here, and whether other regions have the
//! same manifest. Requests read the results, and cores write them into `FailingOver` and `RegionsAgree`.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::{Duration, Instant},
};

use kube::Client;
use parking_lot::Mutex;
use prometheus::{IntCounter, IntGaugeVec, Opts};
use tracing::info;

use super::{Surroundings, handler::Shared, manifests::Manifest};
use api::{
    condition::Reason,
    ingestor::{Failover, placement_conditions::DESTINATION_DOWN},
};
use base::IngestorUid;
use endpoint::routes::Route;
use ops::metrics::{INGESTOR, Registrar};
use outbound::forward::{DestinationProbe, ObjectName};
use region::{
    Regions, compare,
    failover::{Admission, DestinationHealth, QueueSample},
};
use reports::facts::{FactSource as _, ForwardProblem, PlacementReport};

/// Queues report as often.
const INTERVAL: Duration = Duration::from_secs(1);

/// The results that requests need, and their counters.
#[derive(Debug)]
pub(crate) struct PlacementState {
    /// By the Ingestor and the name in its `failover.destination`.
    health: Mutex<HashMap<(IngestorUid, String), DestinationHealth>>,
    pub(crate) failovers: IntCounter,
    pub(crate) drifted_events: IntCounter,
}

impl PlacementState {
    /// Decides whether this gateway keeps a new event that another region could take.
    pub(crate) fn admit(&self, route: &Route, now: Instant) -> Admission {
        let mut all = self.health.lock();
        let health = health_key(route).and_then(|key| all.get_mut(&key));
        health.map_or(Admission::Up, |health| health.admit(now))
    }
}

fn failover_of(route: &Route) -> Option<&Failover> {
    route.endpoint.placement.as_ref()?.failover.as_ref()
}

fn health_key(route: &Route) -> Option<(IngestorUid, String)> {
    Some((
        route.ingestor.clone(),
        failover_of(route)?.destination.clone(),
    ))
}

struct PlacementWatch {
    shared: Arc<Shared>,
    regions: Arc<Regions>,
    state: Arc<PlacementState>,
    client: Client,
    drift: IntGaugeVec,
}

/// Starts the watch, if the gateway knows other regions.
pub(super) fn start(shared: &Arc<Shared>, process: &Surroundings<'_>) -> prometheus::Result<()> {
    let Some(regions) = shared.intake.regions.others.clone() else {
        return Ok(());
    };
    let add = Registrar(process.registry);
    let state = Arc::new(PlacementState {
        health: Mutex::default(),
        failovers: add.counter(
            "region_failovers_total",
            "Events that placement.failover has placed away from their home region",
        )?,
        drifted_events: add.counter(
            "region_drifted_events_total",
            "Events stored for a region whose Ingestor has other outputs",
        )?,
    });
    let drift = Opts::new(
        "region_drift",
        "Ingestors that another region lacks, or has with another manifest",
    );
    let watch = PlacementWatch {
        shared: Arc::clone(shared),
        regions,
        state: Arc::clone(shared.intake.placement.get_or_init(|| state)),
        client: process.client.clone(),
        drift: add.put(IntGaugeVec::new(drift, &["namespace", INGESTOR])?)?,
    };
    let stop = process.tasks.token();
    // The loops are separate, so that neither a silent region nor a silent API server delays a failover.
    process.tasks.spawn("gateway-placement", async move {
        tokio::select! {
            () = stop.cancelled() => {}
            never = watch.ask_regions() => never,
            never = watch.read_destinations() => never,
            never = watch.report() => never,
        }
    });
    Ok(())
}

impl PlacementWatch {
    async fn next_round(&self) -> Vec<Arc<Manifest>> {
        tokio::time::sleep(INTERVAL).await;
        self.shared.intake.manifests.with_placement()
    }

    async fn ask_regions(&self) -> ! {
        loop {
            let manifests = self.next_round().await;
            let names: Vec<_> = manifests
                .iter()
                .map(|it| Arc::clone(&it.route.endpoint.title))
                .collect();
            compare::refresh(&self.regions, &names).await;
        }
    }

    async fn read_destinations(&self) -> ! {
        let (cache, clock) = (&self.shared.forward_objects, &*self.shared.clock);
        let mut probes = HashMap::<_, DestinationProbe>::new();
        loop {
            let mut earlier = std::mem::take(&mut probes);
            for manifest in self.next_round().await {
                let Some(key) = health_key(&manifest.route) else {
                    continue;
                };
                let name = (manifest.route.endpoint.namespace.clone(), key.1.clone());
                let mut probe = earlier.remove(&key).unwrap_or_default();
                let obstacle = probe.obstacle(&name, cache, &self.client, clock).await;
                self.state
                    .health
                    .lock()
                    .entry(key.clone())
                    .or_default()
                    .obstacle = obstacle;
                probes.insert(key, probe);
            }
            self.state
                .health
                .lock()
                .retain(|key, _| probes.contains_key(key));
        }
    }

    async fn report(&self) -> ! {
        let mut drifted = BTreeSet::new();
        loop {
            let manifests = self.next_round().await;
            let drifted_before = std::mem::take(&mut drifted);
            let mut reports = HashMap::new();
            for manifest in manifests {
                let report = PlacementReport {
                    regions_agree: self.judge_manifest(&manifest, &mut drifted),
                    failing_over: self.judge_destination(&manifest.route),
                };
                self.log_failover(&manifest.route, &report);
                reports.insert(manifest.route.ingestor.clone(), report);
            }
            for (namespace, name) in drifted.difference(&drifted_before) {
                self.drift.with_label_values(&[namespace, name]).set(1);
            }
            for (namespace, name) in drifted_before.difference(&drifted) {
                self.drift.remove_label_values(&[namespace, name]).ok();
            }
            self.shared
                .intake
                .local
                .statuses
                .set_placement_reports(reports);
        }
    }

    fn log_failover(&self, route: &Route, report: &PlacementReport) {
        let Some(now) = &report.failing_over else {
            return;
        };
        let facts = self.shared.intake.local.statuses.facts(&route.ingestor);
        let before = facts.and_then(|it| it.placement.failing_over);
        let is_down = |it: &ForwardProblem| it.reason == DESTINATION_DOWN;
        if is_down(now) != before.as_ref().is_some_and(is_down) {
            info!(ingestor = %route.endpoint.title, state = %now.message, "a failover begins or ends");
        }
    }

    fn judge_manifest(
        &self,
        manifest: &Manifest,
        drifted: &mut BTreeSet<ObjectName>,
    ) -> Option<ForwardProblem> {
        let endpoint = &manifest.route.endpoint;
        let placement = endpoint.placement.as_ref()?;
        let digests = self.shared.intake.manifests.digests_for_regions(manifest);
        let agreement = compare::agreement(&self.regions, &endpoint.title, placement, digests);
        if agreement.is_drift() {
            drifted.insert((endpoint.namespace.clone(), endpoint.name.clone()));
        }
        Some(ForwardProblem {
            reason: agreement.reason.to_owned(),
            message: agreement.message,
        })
    }

    fn judge_destination(&self, route: &Route) -> Option<ForwardProblem> {
        let (failover, clock) = (failover_of(route)?, &self.shared.clock);
        let destination = &failover.destination;
        // Adopted journals don't count: they get no trial that could tell a bad event from an outage.
        let stored = self.shared.intake.choice.accepting();
        let journal = stored.as_ref().unwrap_or(&self.shared.intake.local);
        let queue = QueueSample {
            journal: Some(journal.id),
            ..journal.statuses.queue_sample(&route.ingestor, destination)
        };
        let mut all = self.state.health.lock();
        let health = all.entry(health_key(route)?).or_default();
        health.observe(clock.instant(), queue, failover.delays());
        let why_down = health.why_down();
        drop(all);
        let (reason, message) = match why_down {
            Some(why) => (
                DESTINATION_DOWN,
                format!(
                    "the Destination {destination} {why}. New events go to the first region that has it up and has the same outputs, or else wait in the preferred one"
                ),
            ),
            None => (
                Reason::AsExpected.as_str(),
                format!("the Destination {destination} isn't down in this region"),
            ),
        };
        Some(ForwardProblem {
            reason: reason.to_owned(),
            message,
        })
    }
}
