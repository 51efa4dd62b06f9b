//! Runs one chaos scenario: starts a test cluster with gateways, cores and load, records everything that happens,
//! and checks it at the end.

mod close;
mod measure;
mod wait;

use std::{sync::Arc, time::Duration};

use base::tasks::Tasks;
use cluster::User;
use coordination::records::ShardMapSpec;
use harness::{
    clock::Moment,
    endpoints::{LOAD, create_ingestors},
    error::{Attempt as _, Error, Result},
    ledger::{self, Ledger, Target},
    objects::INGESTORS,
    sender::Load,
};
use serde_json::json;
use wire::FleetNames;

use crate::{
    bed::{
        Bed, FLEET, SYSTEM,
        clock::WrongClock,
        fleet::{Fleet, Wiring},
    },
    check::declared_dead,
    figures::Figures,
    history::watch,
    scenario::Options,
};

pub use measure::{Mark, TAKEOVER};

/// Longest wait until a core has exited after SIGTERM. The core may take 25 s to hand over its work, and the exit a
/// little more.
pub const DRAINED_WITHIN: Duration = Duration::from_secs(40);

/// Fleet and load of a scenario. The default load reaches each of a dozen Ingestors several times a
/// second: enough to measure a takeover with a precision of 0.1 s, and less than half of what two cores can do.
#[derive(Clone, Debug)]
pub struct Setup {
    pub cores: usize,
    /// Number of Ingestors that make an Observation of every event.
    pub per_event: usize,
    /// Number of Ingestors that make one Observation which counts many events.
    pub aggregates: usize,
    /// Number of events to each Ingestor per second.
    pub per_second: u32,
    /// True if every request must be accepted. That can't hold in a scenario that ends the only gateway.
    pub accepts_all: bool,
    /// Name of a Destination to which every Ingestor forwards its events.
    pub forwards_to: Option<&'static str>,
    /// True if all connections of the cores go through proxies.
    pub proxied: bool,
    pub wrong_clocks: Vec<WrongClock>,
}

impl Default for Setup {
    fn default() -> Self {
        Self {
            cores: 3,
            per_event: 12,
            aggregates: 2,
            per_second: 8,
            accepts_all: true,
            forwards_to: None,
            proxied: false,
            wrong_clocks: Vec::new(),
        }
    }
}

/// Running chaos scenario: its cluster, gateways, cores, load generator and records.
#[derive(Debug)]
pub struct Run {
    pub bed: Bed,
    pub fleet: Fleet,
    pub load: Load,
    pub ledger: ledger::SharedLedger,
    pub history: watch::Shared,
    /// Ingestors that receive the load generator's events.
    pub targets: Vec<Target>,
    pub figures: Figures,
    accepts_all: bool,
    exits: Vec<String>,
    tasks: Tasks,
}

impl Run {
    /// Starts the test cluster, gateways, cores and load generator, and waits until all cores are active and work
    /// on all Ingestors.
    pub async fn start(options: &Options, name: &str, setup: Setup) -> Result<Self> {
        let bed = Bed::start(&options.scratch.join(name)).await?;
        let (tasks, history) = (Tasks::new(), watch::Shared::default());
        let client = bed.cluster.client(&User::admin());
        let client = client.attempt("log in to watch")?;
        let fleet_names = FleetNames {
            namespace: SYSTEM.into(),
            release: FLEET.into(),
            owned: false,
        };
        let figures = Figures::new(name);
        watch::watch_all(&client, &fleet_names, LOAD, &history, &tasks);
        let keys = create_ingestors(&bed.load, setup.per_event, setup.aggregates).await?;
        if let Some(name) = setup.forwards_to {
            let patch = json!({ "spec": { "output": { "destinations": [{ "name": name }] } } });
            for key in &keys {
                bed.load.merge(INGESTORS, &key.name, &patch).await?;
            }
        }
        let wiring = Wiring {
            proxies: setup.proxied.then(|| tasks.clone()),
            wrong_clocks: setup.wrong_clocks,
            ..Wiring::default()
        };
        let fleet = Fleet::start(&bed, options.binary.clone(), setup.cores, wiring).await?;
        let ledger = ledger::SharedLedger::new(Ledger::new(keys.clone()).into());
        // So few in a short run that a debug build on a busy machine keeps up.
        let per_key = options.pick(setup.per_second, setup.per_second.min(4));
        let rate = per_key * u32::try_from(keys.len()).unwrap_or_default();
        let mut run = Self {
            load: Load::start(&fleet.hooks()?, &ledger, rate),
            bed,
            fleet,
            ledger,
            history,
            targets: keys,
            figures,
            accepts_all: setup.accepts_all,
            exits: Vec::new(),
            tasks,
        };
        run.figures
            .note(format!("{} cores get {rate} events/s", setup.cores));
        run.until_settled().await?;
        Ok(run)
    }

    /// Returns the newest ShardMap that a watch has reported.
    pub fn map(&self) -> Result<Arc<ShardMapSpec>> {
        let map = self.history.lock().map();
        map.ok_or_else(|| Error::new("find the ShardMap: none is stored"))
    }

    /// Returns the number of the core that leads.
    pub fn leader(&self) -> Result<usize> {
        let leader = self.history.lock().leader();
        let leader = leader.ok_or_else(|| Error::new("find the leader: the Lease names none"))?;
        self.fleet.index_of(&leader.pod.0)
    }

    /// Returns the number of a core that owns Ingestors and does not lead.
    pub fn owner(&self) -> Result<usize> {
        let (leader, map) = (self.leader()?, self.map()?);
        for key in &self.targets {
            let grant = map.grants.get(&key.bucket());
            let index = grant.and_then(|grant| self.fleet.index_of(&grant.owner.pod.0).ok());
            if let Some(index) = index.filter(|index| *index != leader) {
                return Ok(index);
            }
        }
        Err(Error::new("find a core that owns keys and doesn't lead"))
    }

    /// Makes a core the leader, or makes another one the leader, by draining and restarting cores.
    pub async fn set_leading(&mut self, core: usize, leads: bool) -> Result<()> {
        if (self.leader()? == core) == leads {
            return Ok(());
        }
        let all = 0..self.fleet.cores.len();
        let leaving: Vec<usize> = all.filter(|other| (*other == core) != leads).collect();
        for other in &leaving {
            self.fleet.core(*other)?.drain(DRAINED_WITHIN).await?;
        }
        self.until_settled().await?;
        for other in leaving {
            self.fleet.core(other)?.start()?;
        }
        self.until_settled().await?;
        let is_wrong = (self.leader()? == core) != leads;
        let wrong = is_wrong.then(|| format!("core-{core} leads: {}", !leads));
        self.figures
            .check("the fault hits the core that it is meant for", wrong);
        Ok(())
    }

    /// Checks that no core was declared dead since `before`.
    pub fn check_nobody_died(&mut self, before: &Mark) {
        let dead = declared_dead(&self.history.lock(), before.at);
        let wrong = (!dead.is_empty()).then(|| format!("{dead:?} were"));
        let rule = "no running core is declared dead";
        self.figures.check(rule, wrong);
    }

    /// Returns a core that owns Ingestors in even rounds, and the core that leads in odd ones.
    pub fn owner_or_leader(&self, round: usize) -> Result<usize> {
        if round.is_multiple_of(2) {
            self.owner()
        } else {
            self.leader()
        }
    }

    /// Waits for `time`. Meanwhile restarts gateways and cores that end by themselves, and records their ends.
    pub async fn sleep(&mut self, time: Duration) -> Result<()> {
        let until = Moment::now().after(time);
        while Moment::now() < until {
            let left = until.since(Moment::now());
            tokio::time::sleep(left.min(Duration::from_secs(1))).await;
            self.restart_exited()?;
        }
        Ok(())
    }

    /// Restarts gateways and cores that ended by themselves, and records their ends.
    fn restart_exited(&mut self) -> Result<()> {
        for why in self.fleet.restart_exited()? {
            self.figures.note(why.lines().next().unwrap_or_default());
            self.exits.push(why);
        }
        Ok(())
    }
}
