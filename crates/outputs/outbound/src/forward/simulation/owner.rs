//! Passes shares and marks between the gateways with the real `Dealer` and `Arbiter`. It waits for both without limit.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;

use super::{
    Mistake,
    cluster::{Cluster, DestinationName, ORDERED, ingestor_count},
    gateway::Gateway,
};
use base::{DestinationUid, Epoch, IngestorUid, LogId, QueueId};
use delivery::{
    lanes::Arbiter,
    shares::{Dealer, Limit},
};
use reports::pace::{Ask, Subject};

const PAUSE: Duration = Duration::from_millis(100);

pub(super) type RunningGateways = Arc<Mutex<BTreeMap<LogId, Arc<Gateway>>>>;

/// Lasts for one generation of a Destination, as a core's loop does.
struct PacedDestination {
    /// All gateways, also those that are down.
    logs: Vec<LogId>,
    dealer: Option<Dealer>,
    arbiters: BTreeMap<QueueId, Arbiter>,
}

pub(super) async fn run(cluster: Arc<Cluster>, gateways: RunningGateways, logs: Vec<LogId>) {
    let mut all = BTreeMap::new();
    for pass in 0.. {
        tokio::time::sleep(PAUSE).await;
        for (name, settings) in &*cluster.destinations.lock() {
            let uid = IngestorUid(settings.uid.as_str().into());
            let limit = Limit {
                rate: settings.rate,
                period: Duration::from_secs(1),
                concurrency: None,
            };
            let paced = all
                .entry((uid.clone(), settings.generation))
                .or_insert_with(|| PacedDestination {
                    logs: logs.clone(),
                    dealer: settings.rate.map(|_| Dealer::new(limit)),
                    arbiters: BTreeMap::new(),
                });
            let queues = ordered_queues(&cluster, &gateways, *name, &uid);
            for (log, gateway) in &*gateways.lock() {
                paced.call(*log, gateway, &uid, &queues, PAUSE * pass);
            }
        }
    }
}

fn ordered_queues(
    cluster: &Cluster,
    gateways: &RunningGateways,
    name: DestinationName,
    uid: &DestinationUid,
) -> Vec<QueueId> {
    if name.1 != ORDERED {
        return Vec::new();
    }
    let ingestors = cluster.ingestors.lock();
    let naming = (0..ingestor_count(name)).filter_map(|number| ingestors.get(&(name.0, number)));
    let mut queues: Vec<_> = naming
        .map(|it| IngestorUid(it.uid.as_str().into()).forward_queue(ORDERED))
        .collect();
    for gateway in gateways.lock().values() {
        let states = gateway.catalog.states.lock();
        let orphans = states.orphans_by_destination.get(uid).into_iter().flatten();
        queues.extend(orphans.map(|it| IngestorUid(it.name.as_str().into())));
    }
    queues.sort();
    queues.dedup();
    queues
}

impl PacedDestination {
    fn call(
        &mut self,
        log: LogId,
        gateway: &Gateway,
        uid: &DestinationUid,
        queues: &[QueueId],
        now: Duration,
    ) {
        let ask = |subject| {
            gateway.paced.pace(vec![Ask {
                destination: uid.clone(),
                epoch: Epoch(1),
                subject,
            }])
        };
        if let Some(dealer) = &mut self.dealer {
            let mut share = dealer.offer(log, &self.logs, now);
            if let Some(share) = &mut share
                && Mistake::EachGatewayGetsTheWholeRate.is_planted()
            {
                share.requests_per_second = f64::MAX;
            }
            dealer.record(log, ask(Subject::Limit(share)).usages[0].1);
        }
        self.arbiters.retain(|queue, _| queues.contains(queue));
        for queue in queues {
            let arbiter = self.arbiters.entry(queue.clone()).or_default();
            for (_, marks) in ask(Subject::Order(
                queue.clone(),
                arbiter.bounds(log, &self.logs),
            ))
            .marks
            {
                arbiter.record(log, marks);
            }
        }
    }
}
