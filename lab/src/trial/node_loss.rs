//! Trial of what a lost node costs senders and receivers, on the installation of the production guide.

mod death;
mod marks;
mod operations;
mod proxy;

use std::time::Duration;

use harness::{
    clock::Moment,
    error::{Error, Result},
    receiver::Receiver,
    report::{Bar, Measured},
};
use serde_json::Value;

use self::death::Company;
use super::{counted, report};
use crate::{
    cluster::{Cluster, Size},
    guide::Guide,
    pod_logs, print_progress,
    traffic::{Tally, Traffic},
};

/// Parts that each get a fresh cluster and fleet.
pub(super) const DEATHS: [(&str, &str); 5] = [
    ("node-loss/death-1", "a gateway's node dies"),
    ("node-loss/death-2", "the same again"),
    (
        "node-loss/dns-1",
        "a node dies with a gateway and a DNS server",
    ),
    ("node-loss/dns-2", "the same again"),
    (
        "node-loss/leader",
        "a node dies with a gateway, a DNS server and the leader",
    ),
];

/// Parts that leave the fleet whole, and so share one.
pub(super) const OPERATIONS: [(&str, &str); 5] = [
    ("node-loss/cut", "a node is cut off for 30 s, and returns"),
    ("node-loss/upgrade", "an upgrade takes no gateway out"),
    ("node-loss/drain", "nor does a drain"),
    ("node-loss/store", "nor does an outage of the store"),
    ("node-loss/api", "nor does an outage of the API server"),
];

/// Host names of the Ingress with the guide's retries, and of one without.
const WITH_RETRIES: &str = "hooks.example.com";
const WITHOUT_RETRIES: &str = "no-retries.hooks.example.com";

/// Requests a second to each of them.
const RATE: u32 = 10;

/// Time in which each gateway gets plain and ordered events, and opens its connections.
const WARM_UP: Duration = Duration::from_secs(5);

/// Seconds for which the manual lets events wait when a gateway is stopped.
const HANDOVER: Bar = Bar::max(10.0);

/// One part of the trial, on a fleet under load.
struct Part<'a> {
    name: &'a str,
    cluster: &'a Cluster,
    guide: &'a Guide<'a>,
    traffic: &'a Traffic,
    receiver: &'a Receiver,
    begun: Moment,
}

/// Runs parts on one fleet, and prints the figures of each when it ends. Returns whether all goals are met.
pub(super) async fn run(cluster: &Cluster, names: &[String]) -> Result<bool> {
    let guide = Guide(cluster);
    let receiver = guide.start_cluster(Size::ThreeZones).await?;
    guide.install().await?;
    cluster
        .shell
        .apply(&[cluster.shell.render("no-retries.yaml")?])
        .await?;
    let traffic = Traffic::default();
    let _senders = [
        traffic.send(WITHOUT_RETRIES, RATE).await?,
        traffic.send(WITH_RETRIES, RATE).await?,
    ];
    let mut passed = true;
    for name in names {
        print_progress(name);
        let part = Part {
            name,
            cluster,
            guide: &guide,
            traffic: &traffic,
            receiver: &receiver,
            begun: Moment::now(),
        };
        match Box::pin(part.run()).await {
            Ok(results) => passed &= report(&cluster.shell, &results),
            Err(error) => {
                print_progress(&format!("{name} FAILED: {}", error.chain()));
                pod_logs::keep(&cluster.shell, name);
                passed = false;
            }
        }
    }
    Ok(passed)
}

impl Part<'_> {
    async fn run(&self) -> Result<Vec<Measured>> {
        match self.name.trim_start_matches("node-loss/") {
            "death-1" | "death-2" => self.death(Company::Nobody).await,
            "dns-1" | "dns-2" => self.death(Company::Dns).await,
            "leader" => self.death(Company::DnsAndLeader).await,
            "cut" => self.cut().await,
            "upgrade" => {
                self.without_marks(Box::pin(self.upgrade()), &HANDOVER)
                    .await
            }
            "drain" => self.without_marks(Box::pin(self.drain()), &HANDOVER).await,
            "store" => {
                self.without_marks(Box::pin(self.store_outage()), &Bar::NONE)
                    .await
            }
            "api" => {
                self.without_marks(Box::pin(self.api_outage()), &Bar::NONE)
                    .await
            }
            other => Err(Error::new(format!("find the part {other}"))),
        }
    }

    /// Returns the Pod of a gateway that shares its node with the leader, or of one that doesn't.
    async fn gateway(&self, beside_leader: bool) -> Result<Value> {
        let leader = self.guide.leader().await?;
        let mut gateways = self.guide.pods("gateway").await?.into_iter();
        gateways
            .find(|pod| (pod["spec"]["nodeName"] == leader["spec"]["nodeName"]) == beside_leader)
            .ok_or_else(|| Error::new("find a gateway on each node"))
    }

    async fn tally(&self) -> Tally {
        self.traffic.tally(self.begun, &[self.receiver]).await
    }

    fn time(&self, what: &str, took: Duration, bar: &Bar) -> Measured {
        Measured::from_value(self.name, what, "s", took.as_secs_f64(), bar)
    }

    fn delivery(&self, tally: &Tally, wait_bar: &Bar) -> [Measured; 2] {
        let [plain, ordered] = tally.longest_waits();
        let (lost, overtaken) = (tally.lost(), tally.overtaken());
        let acknowledged = tally.acknowledged().count();
        let mut safety = counted(
            self.name,
            "acknowledged events lost or overtaken",
            lost + overtaken,
            &Bar::max(0.0),
        );
        safety.met = safety.met.map(|met| met && acknowledged > 0);
        let events = format!(
            "{} sent, {acknowledged} acknowledged, {lost} lost, {overtaken} overtaken, {} repeated",
            tally.0.len(),
            tally.repeated()
        );
        [
            self.time("longest wait of an event", plain.max(ordered), wait_bar)
                .with("plain, ordered", format!("{plain:.1?}, {ordered:.1?}")),
            safety.with("events", events),
        ]
    }
}
