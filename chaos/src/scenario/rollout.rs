//! Replaces all cores and gateways as `helm upgrade` does, with cached DNS and a slow API server.

mod notifications;
mod report;

use std::{collections::BTreeSet, ops::Range, sync::Arc, time::Duration};

use base::{Bucket, IngestorUid, tasks::Tasks};
use coordination::records::{MemberState, ShardMapSpec};
use harness::{
    clock::Moment,
    endpoints::LOAD,
    error::{Error, Result},
    objects::{DESTINATIONS, eventually, text},
    process::Node,
};
use serde_json::json;
use tokio::time::{sleep, timeout};
use wire::FleetNames;

use self::notifications::Notifications;
use super::{
    Options,
    world::{ARRIVED_WITHIN, World},
};
use crate::{
    bed::{
        FLEET, SYSTEM,
        forwarding::{Setup, forwarder},
        network::Network,
    },
    figures::Figures,
    history::{State, watch},
    run::DRAINED_WITHIN,
};

const NAME: &str = "rollout";
const GATEWAYS: usize = 3;

/// Ingestors with one ordered key and one Destination each. Gateways and Ingestors get events in turn, so their
/// numbers have no common divisor.
const QUEUES: usize = 10;

/// Events a second for each gateway. More would form backlogs with a debug build, since a key's events change
/// gateways all the time. A core's status lists journals with a backlog, which would hide that its successor lacks one.
const RATE: u32 = 2;

/// Longer than a Lease lasts, and shorter than the 25 s that a core has for its drain.
const STALL: Duration = Duration::from_secs(20);

/// The chart's `--grace-period` for a gateway.
const GATEWAY_ENDS_WITHIN: Duration = Duration::from_secs(65);

/// Interval between two looks for an announced move, far below a round trip to the API server.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Time in a step at which the new core counts as ready, so that the old one gets SIGTERM.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CoreStops {
    /// The old gateway still serves.
    AtOnce,
    /// The old gateway closes, and its memory of the notifications that it has sent goes with it.
    WithGateway,
}

struct Rollout {
    world: World,
    network: Arc<Network>,
    shutdown_delay: Duration,
    history: watch::Shared,
    /// The bucket of each Destination of ordered events. Its owner coordinates their order.
    buckets: Vec<Bucket>,
    stalls: Vec<Range<Moment>>,
    /// The beginning and the name of each step.
    steps: Vec<(Moment, String)>,
}

pub(super) async fn rollout(options: &Options) -> Result<Figures> {
    let tasks = Tasks::new();
    let _stop = tasks.token().drop_guard();
    let dns_lag = Duration::from_secs(options.pick(30, 20));
    let network = Network::start(&options.scratch.join(NAME), &tasks, dns_lag).await?;
    let network = Arc::new(network);
    let mut rollout = Box::pin(Rollout::start(options, &network, &tasks)).await?;
    let notifications = Notifications::start(&rollout.world.forwarding.bed.load).await?;
    let rounds = async {
        // The short form ends while the last address is still outdated.
        let rest = options.pick(dns_lag, Duration::from_secs(2));
        let orders = [CoreStops::WithGateway, CoreStops::AtOnce].into_iter();
        for core_stops in orders.cycle().take(options.pick(4, 1)) {
            rollout.until_calm(&notifications).await?;
            rollout.stall_at_handover().await?;
            rollout.until_calm(&notifications).await?;
            Box::pin(rollout.replace_all(core_stops)).await?;
            sleep(rest).await;
        }
        rollout.until_calm(&notifications).await
    };
    tokio::select! {
        outcome = Box::pin(rounds) => outcome?,
        error = network.dns.serve() => return Err(error),
        error = notifications.create_steadily() => return Err(error),
    }
    tokio::select! {
        () = rollout.finish(&notifications) => Ok(rollout.world.figures),
        error = network.dns.serve() => Err(error),
    }
}

impl Rollout {
    async fn start(options: &Options, network: &Arc<Network>, tasks: &Tasks) -> Result<Self> {
        // Two steps then outlast an outdated answer, as with the chart's 15 s and a cache of 30 s.
        let shutdown_delay = Duration::from_secs(options.pick(15, 8));
        let setup = Setup {
            gateways: GATEWAYS,
            has_ring: true,
            flags: vec![format!("--shutdown-delay={}s", shutdown_delay.as_secs())],
            network: Some(Arc::clone(network)),
            ..Setup::default()
        };
        let mut world = World::start(options, NAME, setup, &[]).await?;
        let forwarding = &mut world.forwarding;
        forwarding.fleet.add(&forwarding.bed).await?;
        let names = FleetNames {
            namespace: SYSTEM.into(),
            release: FLEET.into(),
            owned: false,
        };
        let (history, client) = (watch::Shared::default(), forwarding.bed.system.client());
        watch::watch_all(client, &names, LOAD, &history, tasks);
        let mut buckets = Vec::new();
        for name in (0..QUEUES).map(|number| format!("orders-{number}")) {
            let destination = forwarding.receiver.destination(&name);
            let created = forwarding.bed.load.create(DESTINATIONS, &destination);
            let uid = IngestorUid(text(&created.await?, "/metadata/uid").into());
            buckets.push(Bucket::of(&uid));
            let entry = json!({ "name": name, "key": "'all'", "ordered": true });
            let manifest = forwarder(&name, json!({ "destinations": [entry] }));
            let target = forwarding.create_from(&manifest).await?;
            world.ledger.lock().targets.push(target);
        }
        forwarding.fleet.until_ring_is_complete().await?;
        world.start_loads(RATE)?;
        Ok(Self {
            world,
            network: Arc::clone(network),
            shutdown_delay,
            history,
            buckets,
            stalls: Vec::new(),
            steps: Vec::new(),
        })
    }

    fn begin(&mut self, step: String) {
        self.world.figures.note(&step);
        self.steps.push((Moment::now(), step));
    }

    /// Returns the numbers of the cores that run, the oldest first.
    fn running_cores(&self) -> Vec<usize> {
        let cores = self.world.forwarding.fleet.cores.iter().enumerate();
        let running = cores.filter(|(_, core)| core.should_run());
        running.map(|(number, _)| number).collect()
    }

    /// Waits until the running cores own all buckets and none moves; returns that ShardMap.
    async fn until_settled(&self) -> Result<Arc<ShardMapSpec>> {
        let cores = self.world.forwarding.fleet.cores.iter();
        let running: BTreeSet<_> = cores.filter(|it| it.should_run()).map(Node::name).collect();
        let is_settled = |map: &Arc<ShardMapSpec>| {
            let owners = map.grants.values().map(|it| &*it.owner.pod.0);
            let mut members = map.members.values();
            owners.collect::<BTreeSet<_>>() == running
                && map.moves.is_empty()
                && members.all(|it| it.state != MemberState::Unreachable)
        };
        let mut map = None;
        eventually("the cores share all buckets", ARRIVED_WITHIN, || {
            map = self.history.lock().map().filter(is_settled);
            std::future::ready(Ok(map.is_some()))
        })
        .await?;
        map.ok_or_else(|| Error::new("read the ShardMap"))
    }

    async fn until_calm(&mut self, notifications: &Notifications) -> Result<()> {
        self.world.catches_up().await;
        let overdue = notifications.overdue().await;
        self.world.figures.check(report::ALL_ARRIVE, overdue);
        self.until_settled().await.map(drop)
    }

    /// Replaces the core that coordinates the most Destinations, and stalls the API server as soon as the leader has
    /// announced that one of them moves. No gateway stops meanwhile, since none could start.
    async fn stall_at_handover(&mut self) -> Result<()> {
        self.begin("a core joins".to_owned());
        let new = self.add_core().await?;
        let map = self.until_settled().await?;
        let fleet = &self.world.forwarding.fleet;
        let grants = self.buckets.iter().filter_map(|it| map.grants.get(it));
        let owners = grants.map(|it| fleet.index_of(&it.owner.pod.0));
        let owners = owners.collect::<Result<Vec<_>>>()?;
        let older = self.running_cores().into_iter().filter(|it| *it != new);
        let old = older.max_by_key(|core| owners.iter().filter(|it| *it == core).count());
        let old = old.ok_or_else(|| Error::new("find a core to replace"))?;

        self.begin(format!("core-{old} stops, and the API server stalls"));
        let terminated_at = self.terminate_core(old).await?;
        let announcement = timeout(DRAINED_WITHIN, self.until_announced(terminated_at)).await;
        if announcement.is_err() {
            return Err(Error::new(format!(
                "wait until a Destination of core-{old} moves: not within {DRAINED_WITHIN:?}"
            )));
        }
        self.stalls.push(self.network.stall_api_server(STALL));
        sleep(STALL).await;
        self.begin("the API server answers again".to_owned());
        self.remove_core(old, terminated_at).await
    }

    async fn until_announced(&self, since: Moment) {
        let moves = |map: &ShardMapSpec| self.buckets.iter().any(|it| map.moves.contains_key(it));
        let announces = |state: &State| matches!(state, State::Map(map) if moves(map));
        while !self.history.lock().since(since).any(announces) {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Rolls the `StatefulSet`, from its last gateway on, and beside it the Deployment, which starts a core before it
    /// stops one. The last core is late, and begins with an answer that lacks gateways which already serve.
    async fn replace_all(&mut self, core_stops: CoreStops) -> Result<()> {
        let mut cores = self.running_cores();
        let last = cores.pop().ok_or_else(|| Error::new("find a core"))?;
        for gateway in (0..GATEWAYS).rev() {
            self.replace(gateway, cores.pop(), core_stops).await?;
        }
        self.begin(format!("core-{last} is replaced"));
        self.add_core().await?;
        let terminated_at = self.terminate_core(last).await?;
        self.remove_core(last, terminated_at).await
    }

    /// Replaces a gateway, and beside it the core `old`.
    async fn replace(
        &mut self,
        gateway: usize,
        old: Option<usize>,
        core_stops: CoreStops,
    ) -> Result<()> {
        let pod = self.world.forwarding.gateway(gateway)?.name().to_owned();
        self.begin(match old {
            Some(old) => format!("{pod} and core-{old} are replaced"),
            None => format!("{pod} is replaced"),
        });
        let forwarding = &mut self.world.forwarding;
        forwarding.bed.delete_pod(&pod).await?;
        let terminated_at = forwarding.gateway(gateway)?.terminate()?;
        self.world.leave_balancer(gateway).await;
        let mut stopping_core = None;
        if let Some(old) = old {
            self.add_core().await?;
            if core_stops == CoreStops::WithGateway {
                sleep(self.shutdown_delay.saturating_sub(terminated_at.elapsed())).await;
            }
            stopping_core = Some((old, self.terminate_core(old).await?));
        }

        let (forwarding, figures) = (&mut self.world.forwarding, &mut self.world.figures);
        let node = forwarding.gateway(gateway)?;
        let failure = end(node, terminated_at, GATEWAY_ENDS_WITHIN).await?;
        figures.check(report::ENDS_WELL, failure);
        figures.note(format!("{pod} has ended"));
        forwarding.bed.remove_pod(&pod).await?;
        let replacing = forwarding.fleet.replace_gateway(&forwarding.bed, gateway);
        replacing.await?;
        if let Some((old, terminated_at)) = stopping_core {
            self.remove_core(old, terminated_at).await?;
        }
        self.world.forwarding.gateway(gateway)?.ready().await?;
        self.world.start_loads(RATE)
    }

    /// Starts a core, and waits until it is ready; returns its number.
    async fn add_core(&mut self) -> Result<usize> {
        let forwarding = &mut self.world.forwarding;
        let number = forwarding.fleet.cores.len();
        forwarding.fleet.add(&forwarding.bed).await?;
        forwarding.fleet.core(number)?.ready().await?;
        Ok(number)
    }

    async fn terminate_core(&mut self, number: usize) -> Result<Moment> {
        let forwarding = &mut self.world.forwarding;
        let core = forwarding.fleet.core(number)?;
        forwarding.bed.delete_pod(core.name()).await?;
        core.terminate()
    }

    async fn remove_core(&mut self, number: usize, terminated_at: Moment) -> Result<()> {
        let (forwarding, figures) = (&mut self.world.forwarding, &mut self.world.figures);
        let core = forwarding.fleet.core(number)?;
        let failure = end(core, terminated_at, DRAINED_WITHIN).await?;
        figures.check(report::ENDS_WELL, failure);
        figures.note(format!("{} has ended", core.name()));
        forwarding.bed.remove_pod(core.name()).await
    }
}

/// Waits for a process that has got SIGTERM, and kills it after `grace`, as a kubelet does. Returns what went wrong.
async fn end(node: &mut Node, terminated_at: Moment, grace: Duration) -> Result<Option<String>> {
    let ended = node.wait_for_exit(terminated_at, grace).await;
    node.kill()?;
    Ok(ended.err().map(|error| error.chain()))
}
