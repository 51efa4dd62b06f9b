//! Starts two regions on this machine, each a `zen-fabric dev --replicas 1` with its own API, disk and
//! receiver. The other region reaches a region through a proxy, which can delay or interrupt the connections.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use base::tasks::Tasks;
use harness::{
    clock::Moment,
    endpoints::{LOAD, count_observations, create_secret, ingestor},
    error::{Attempt as _, Error, Result},
    judge::ObservationCounts,
    ledger::{Dedup, Ledger, SharedLedger, Target},
    objects::{DESTINATIONS, INGESTORS, Objects, eventually, is_ready},
    process::{Node, flag},
    receiver::{Behavior, HEALTHY, Received, Receiver},
    sender::{HttpClient, Load},
};
use http::StatusCode;
use ops::kube::client::from_kubeconfig;
use serde_json::{Value, json};

use testbed::proxy::{Mode, Proxy};

use crate::{
    arrivals::{overdue, report_lost_and_repeated},
    bed::{
        fleet::hooks_of,
        forwarding::{DESTINATION, unordered},
    },
    command,
    figures::Figures,
    scenario::Options,
};

/// Index of the region that stores the events as long as it can: the first that the Ingestor lists.
pub const HOME: usize = 0;
pub const OTHER: usize = 1;
const NAMES: [&str; 2] = ["eu", "us"];

pub const INGESTOR: &str = "key-0";

/// Number of the only event that the receivers refuse. No load gets that far.
pub const BAD_EVENT: u64 = 1 << 40;

const REFUSES_BAD_EVENT: Behavior = |number| match number {
    BAD_EVENT => Some(StatusCode::INTERNAL_SERVER_ERROR),
    _ => HEALTHY(number),
};

/// Simulated network delay between the regions in each direction, as between two continents.
pub const INTERCONTINENTAL: Mode = Mode::Delay(Duration::from_millis(40));

/// Time for which a region is lost. It is longer than the 2 s for which an event waits for another region.
pub const FAULT: Duration = Duration::from_secs(3);

/// Pause after a fault of a region. The other one sends it events again only after it has answered for 10 s.
pub const RECOVERY_TIME: Duration = Duration::from_secs(12);

/// Longest wait until a region serves its Ingestor, and knows of the other one.
const SERVED_WITHIN: Duration = Duration::from_mins(1);

/// Period without new Observations after which the test assumes that all regions have processed their events.
const DONE_WITHIN: Duration = Duration::from_secs(30);

/// Region under test: one `zen-fabric` process with its own Kubernetes API.
#[derive(Debug)]
struct Region {
    node: Node,
    /// Proxy in front of the port on which the other region reaches this one.
    link: Proxy,
    data: PathBuf,
    /// The service to which this region forwards. It survives the region.
    receiver: Receiver,
}

/// Both regions under test, with the record of the events that were sent to them.
#[derive(Debug)]
pub struct Regions {
    all: Vec<Region>,
    pub ledger: SharedLedger,
    pub figures: Figures,
    tasks: Tasks,
}

impl Regions {
    /// Starts both regions with an Ingestor whose events have so many copies, and waits until each region knows that
    /// the other one accepts events.
    pub async fn start(options: &Options, name: &str, copies: u32) -> Result<Self> {
        let dir = options.scratch.join(name);
        fs::create_dir_all(&dir).attempt(format!("make {}", dir.display()))?;
        let (tasks, mut links, mut lines) = (Tasks::new(), Vec::new(), Vec::new());
        for name in NAMES {
            let link = Proxy::start(&tasks).await.attempt("start a proxy")?;
            let address = link.address();
            lines.push(format!(
                "{name}: {{ address: '{address}', ca: {name}/region/tls.crt }}"
            ));
            links.push(link);
        }
        let file = dir.join("regions.yaml");
        fs::write(&file, lines.join("\n")).attempt(format!("write {}", file.display()))?;
        let key = Target {
            name: INGESTOR.to_owned(),
            uid: String::new(),
            dedup: Dedup::PerEvent,
        };
        let mut regions = Self {
            all: Vec::new(),
            ledger: SharedLedger::new(Ledger::new(vec![key]).into()),
            figures: Figures::new(name),
            tasks,
        };
        let programs = [options.older.as_ref(), None].map(|it| it.unwrap_or(&options.binary));
        for ((name, link), program) in NAMES.iter().zip(links).zip(programs) {
            let data = dir.join(name);
            let mut args: Vec<_> = [
                "dev",
                "--replicas=1",
                "--gateway-port=0",
                "--admin-port=0",
                "--api-port=0",
                "--region-port=0",
            ]
            .map(Into::into)
            .to_vec();
            args.push(format!("--region={name}").into());
            args.extend([flag("data-dir", &data), flag("regions", &file)]);
            let node = Node::new(None, program, &dir, name, args)?;
            let receiver = Receiver::start(REFUSES_BAD_EVENT)?;
            regions.all.push(Region {
                node,
                link,
                data,
                receiver,
            });
        }
        for index in [HOME, OTHER] {
            regions.start_region(index).await?;
        }
        for index in [HOME, OTHER] {
            regions.apply(index, copies).await?;
        }
        regions.until_connected().await?;
        Ok(regions)
    }

    fn region(&mut self, index: usize) -> Result<&mut Region> {
        let region = self.all.get_mut(index);
        region.ok_or_else(|| Error::new("find a region"))
    }

    pub fn receiver(&mut self, index: usize) -> Result<&mut Receiver> {
        Ok(&mut self.region(index)?.receiver)
    }

    /// Starts a region, also after it was killed, and waits until it accepts events.
    pub async fn start_region(&mut self, index: usize) -> Result<()> {
        let region = self.region(index)?;
        region.node.start()?;
        region.node.ready().await?;
        let address = region.node.address("regions")?;
        region.link.set_target(Some(address));
        Ok(())
    }

    /// Kills a region with SIGKILL; returns the folder of its data.
    pub fn kill(&mut self, index: usize) -> Result<PathBuf> {
        let region = self.region(index)?;
        region.node.kill()?;
        region.link.set_target(None);
        Ok(region.data.clone())
    }

    /// Sets how the proxies treat all connections between the regions.
    pub fn set_links(&self, mode: Mode) {
        for region in &self.all {
            region.link.set_mode(mode);
        }
    }

    /// Creates a region's namespace, Secret, Destination and Ingestor. Only the Destination's URL differs.
    async fn apply(&mut self, index: usize, copies: u32) -> Result<()> {
        let objects = self.objects(index)?;
        objects.create_namespace().await?;
        create_secret(&objects).await?;
        let destination = self.receiver(index)?.destination(DESTINATION);
        objects.create(DESTINATIONS, &destination).await?;
        let mut ingestor = ingestor(INGESTOR, Dedup::PerEvent);
        ingestor["spec"]["output"] = unordered();
        ingestor["spec"]["placement"] = json!({ "regions": NAMES, "copies": copies });
        objects.create(INGESTORS, &ingestor).await?;
        eventually("a region serves its Ingestor", SERVED_WITHIN, async || {
            // A failed read says nothing about the Ingestor.
            let ingestor = objects.get(INGESTORS, INGESTOR).await.ok().flatten();
            Ok(ingestor.as_ref().is_some_and(is_ready))
        })
        .await
    }

    pub fn objects(&mut self, index: usize) -> Result<Objects> {
        let kubeconfig = self.region(index)?.node.kubeconfig();
        let client = from_kubeconfig(&kubeconfig);
        let (client, _) = client.attempt("log in to a region")?;
        Ok(Objects::new(client, LOAD))
    }

    /// Waits until every region knows that all regions accept events.
    pub async fn until_connected(&self) -> Result<()> {
        for region in &self.all {
            let url = format!("{}/regions", region.node.ready_field("admin")?);
            let what = "a region knows that all take events";
            eventually(what, SERVED_WITHIN, async || {
                let text = HttpClient::default().get(&url).await?;
                let known: Vec<Value> = serde_json::from_str(&text).attempt("read the regions")?;
                Ok(known.iter().all(|region| region["takes"] == true))
            })
            .await?;
        }
        Ok(())
    }

    /// Starts to send events to a region.
    pub fn send(&mut self, index: usize, per_second: u32) -> Result<Load> {
        Ok(Load::start(&self.hooks(index)?, &self.ledger, per_second))
    }

    /// Returns the URL in a region to which senders append the name of an Ingestor.
    pub fn hooks(&mut self, index: usize) -> Result<String> {
        hooks_of(&self.region(index)?.node)
    }

    /// Runs an operator's command for a region, such as `zen-fabric region drain`.
    pub async fn operate(&mut self, index: usize, binary: &Path, command: &str) -> Result<()> {
        self.figures.note(command);
        let flags = [flag("kubeconfig", &self.region(index)?.node.kubeconfig())];
        command::run(binary, &format!("region {command}"), &flags).await?;
        Ok(())
    }

    /// Adds how long senders waited for the answers to the events from `number` on.
    pub fn add_answers(&mut self, what: &str, number: u64) {
        let ledger = self.ledger.lock();
        let answered = ledger.since(number);
        let waits = answered.filter_map(|(_, it)| it.wait_millis());
        self.figures.add(what, waits);
    }

    /// Waits until each acknowledged event has an Observation in some running region, and has reached some receiver,
    /// and checks that; returns the Observations of all regions.
    pub async fn finish(&mut self) -> Result<ObservationCounts> {
        let accepted: Vec<u64> = {
            let ledger = self.ledger.lock();
            let all = ledger.since(0);
            all.filter(|(_, entry)| entry.acknowledged.is_some())
                .map(|(number, _)| number)
                .collect()
        };
        let (mut fewest_lost, mut progress_at) = (usize::MAX, Moment::now());
        let (found, lost) = loop {
            let mut found = ObservationCounts::default();
            for index in [HOME, OTHER] {
                if self.region(index)?.node.should_run() {
                    let objects = self.objects(index)?;
                    for (number, count) in count_observations(&objects, &[]).await?.by_number {
                        *found.by_number.entry(number).or_default() += count;
                    }
                }
            }
            let lost = found.lost(accepted.iter().copied());
            if lost < fewest_lost {
                (fewest_lost, progress_at) = (lost, Moment::now());
            }
            if lost == 0 || progress_at.elapsed() > DONE_WITHIN {
                break (found, lost);
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        };
        let violation = (lost > 0).then(|| format!("{lost} of {} did not", accepted.len()));
        self.figures
            .check("each accepted event becomes an Observation", violation);
        self.check_arrived().await;
        let mut received = Received::default();
        for region in &self.all {
            received.merge(&region.receiver.received.lock());
        }
        report_lost_and_repeated(&mut self.figures, &self.ledger.lock(), &received);
        Ok(found)
    }

    /// Waits until each event that is acknowledged by now has reached some receiver, and checks that.
    pub async fn check_arrived(&mut self) {
        let receivers: Vec<_> = self.all.iter().map(|region| &region.receiver).collect();
        let stuck = overdue(&self.ledger, &receivers, DONE_WITHIN).await;
        self.figures.check("delivery catches up by itself", stuck);
    }

    /// Checks that no event was refused. The region to which senders sent events was available all the time.
    pub fn check_none_refused(&mut self) {
        let refused = self.ledger.lock().rejections.clone();
        let violation = (!refused.is_empty()).then(|| format!("{refused:?}"));
        self.figures
            .check("no event is refused while one region is there", violation);
    }
}

impl Drop for Regions {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}
