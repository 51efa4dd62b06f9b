//! List of all chaos scenarios, each with the behavior that it expects of the fleet.
//!
//! Each has a full form, whose figures go into the report, and a short one of a minute or two, which goes through the
//! same steps.

mod clock;
mod crash;
mod efficiency;
mod electors;
mod forward;
mod kill;
mod lost_volume;
mod network;
mod order;
mod outage;
mod pause;
mod quiet;
mod recovery;
mod region_copies;
mod region_drain;
mod region_failover;
mod region_loss;
mod ring;
mod rolling;
mod rollout;
mod scale;
mod store;
mod store_away;
mod upgrade;
mod world;

use std::path::PathBuf;

use futures::future::BoxFuture;
use harness::error::Result;

pub use self::{region_failover::EVENTS_MOVE, store::PAUSE_AFTER_LOSS, store_away::SENDERS_WAIT};
use crate::figures::Figures;

/// Command-line options that all chaos scenarios share.
#[derive(Clone, Debug)]
pub struct Options {
    /// The `zen-fabric` program under test.
    pub binary: PathBuf,
    /// A dynamically linked `zen-fabric` program, for cores with a wrong clock.
    pub dynamic_binary: PathBuf,
    /// An older `zen-fabric` program for the first region, and for `upgrade` to start from; `None` for only one release.
    pub older: Option<PathBuf>,
    /// Folder in which each scenario creates a folder for its logs and other files.
    pub scratch: PathBuf,
    /// True if scenarios run in their short form, which tests only their steps.
    pub short: bool,
    /// True if the faults of networks and clocks are more than a fleet can bear, so that their scenarios must fail.
    pub too_strong: bool,
}

impl Options {
    /// Returns `short` if scenarios run in their short form, else `full`.
    pub fn pick<T>(&self, full: T, short: T) -> T {
        if self.short { short } else { full }
    }
}

/// Chaos experiment with running gateways and cores, such as a fault or a rollout.
#[derive(Clone, Copy)]
pub struct Scenario {
    /// Name of the scenario on the command line.
    pub name: &'static str,
    /// Behavior that the scenario expects.
    pub expects: &'static str,
    pub run: for<'a> fn(&'a Options) -> BoxFuture<'a, Result<Figures>>,
}

impl std::fmt::Debug for Scenario {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

/// Creates the list of scenarios from their names, functions and expectations.
macro_rules! scenarios {
    ($($name:literal $run:path: $expects:literal)*) => {
        &[$(Scenario {
            name: $name,
            expects: $expects,
            run: |options| Box::pin($run(options)),
        }),*]
    };
}

/// All chaos scenarios, in the order of the report.
pub const ALL: &[Scenario] = scenarios! {
    "kill" kill::one_at_a_time:
        "When a core is killed, connections to it are refused at once, and others do its work within a second"
    "kill-one-of-two" kill::of_two:
        "One of two cores asks the other through the API server, and takes over when no answer comes within 1 s"
    "kill-both" kill::both:
        "When the leader and another core are killed at once, the last one takes the lead and all work"
    "crash" crash::crash:
        "A gateway that is killed under load has every event that it has acknowledged"
    "forward" forward::forward:
        "Forwarded events survive kills of cores, of the gateway and of the receiver, and repeats have the same id"
    "lost-volume" lost_volume::lose_volumes:
        "With response.after, a gateway that is killed and loses its volume loses no acknowledged event"
    "gateway-loss" store::gateway_loss:
        "With a store, gateways that are lost with their disks or freeze lose no event, and order and rate limit hold"
    "store-away" store_away::store_away:
        "While the store is away, every sender gets 2xx within 4 s, at most 1 % of the events arrive twice once that is known, and no journal moves"
    "ring" ring::ring:
        "A delivery that reaches all gateways arrives once, and a killed, frozen or retiring gateway causes no refusal or loss"
    "ring-loss" store::gateway_loss_with_ring:
        "With a ring and a store, ordered events go on within 6 s after a gateway is lost with its disk or freezes"
    "ring-store" store::with_ring:
        "With a ring and a store, a lost volume loses no event, also while the store is away, and a lone gateway then answers 503"
    "upgrade" upgrade::upgrade:
        "An upgrade from the program of --older and a rollback, with two gateways and a ring, refuse and lose no event"
    "rollout" rollout::rollout:
        "Replacing all cores and gateways at once, with cached DNS and a slow API server, keeps the order and repeats no notification"
    "order" order::order:
        "With three gateways, no event overtakes an earlier one of its key while gateways, cores and the receiver are killed"
    "rate-limit" order::rate_limit:
        "Three gateways send a backlog at the Destination's rate together, also while no core runs"
    "pause" pause::pause:
        "A stopped core is replaced, and when it continues, its late writes are refused"
    "isolate" network::isolate:
        "A core that reaches nobody is replaced, and its writes that arrive later are refused"
    "partition" network::partition:
        "A core that reaches the API server but no other core stays alive, and no event waits for long"
    "gossip-blocked" network::gossip_blocked:
        "Without connections between cores nothing moves, and a killed core is replaced when its Lease expires"
    "clock" clock::clock:
        "Clocks that are an hour apart and drift by 2 % move nothing, and delay no takeover"
    "rolling" rolling::rolling:
        "A core that is asked to end keeps its work until the next owner begins"
    "scale" scale::scale:
        "New cores take their share as planned, and leaving ones give theirs away"
    "api-away" outage::api_server:
        "Events are accepted while the API server is away, and work resumes within 2 s after it is back"
    "etcd-stalled" outage::etcd:
        "Events are accepted while etcd is stalled, and work resumes within 2 s after it answers again"
    "efficiency" efficiency::efficiency:
        "Work is shared and not done twice, and heartbeats, gossip and watches are small beside it"
    "gossip" network::gossip:
        "Ten cores send each other at most 2 KB/s each"
    "quiet" quiet::quiet:
        "A busy machine delays everybody, and nobody who works is declared dead"
    "electors" electors::electors:
        "Of two candidates for an expired Lease, both can win with kube-leader-election, and one with a compare-and-swap"
    "regions" region_loss::lose_home:
        "When a region is lost, the others notice within 1.5 s and store events themselves; few are stored twice"
    "regions-drain" region_drain::drain_home:
        "A drained region finishes what it has and hands new events over, and no sender notices it"
    "regions-copies" region_copies::wipe_home:
        "A sender gets its answer when two regions have stored the event, so one of them can be lost with its disk"
    "region-failover" region_failover::fail_over:
        "New events go to the other region while the service at home is down, and both regions report different manifests"
    "region-loss" recovery::region_loss:
        "When all gateways of a region are lost, `recover` delivers their waiting events from another, once and in order"
    "recovery-faults" recovery::with_faults:
        "Kills, freezes, second commands and the region's return during a recovery lose nothing, and repeat one batch at most"
};
