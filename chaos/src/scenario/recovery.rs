//! Loses all gateways of one cluster with their disks, and recovers their waiting events in another.
//!
//! Both clusters' Destinations lead to one receiver, which so sees every loss, repeat and overtaking.

use std::{pin::pin, time::Duration};

use harness::{clock::Moment, error::Result, objects::eventually, process::flag, report::Bar};
use serde_json::json;
use tokio::time::sleep;

use super::{Options, store::RATE, world::World};
use crate::{
    bed::forwarding::{DESTINATION, ForwardingFleet, KEYS, Setup, forwarder},
    command,
    figures::{Figures, float},
};

const GATEWAYS: usize = 3;

/// Events a second with which each gateway's journal is filled.
const FILL_RATE: u32 = 200;

/// Events that one interruption may repeat: a batch, and an open request for each key.
const MAX_REPEATS: u64 = 256 + KEYS;

/// Longest wait for a step. The slowest is 10,000 events at [`RATE`].
const PATIENCE: Duration = Duration::from_mins(4);

/// Longer than the 10 s after which the journals of a frozen gateway can be taken.
const FREEZE: Duration = Duration::from_secs(13);

/// The fields end in this order, since `eu` has the store.
struct Regions {
    us: ForwardingFleet,
    eu: World,
    /// The program, and the words of the command that recovers.
    command: (std::path::PathBuf, &'static str),
}

#[derive(Clone, Copy, Debug)]
enum Fault {
    GatewayIsKilled,
    RegionReturns,
    GatewayFreezes,
    SecondCommand,
    CommandIsKilled,
}

const FAULTS: [Fault; 5] = [
    Fault::GatewayIsKilled,
    Fault::RegionReturns,
    Fault::GatewayFreezes,
    Fault::SecondCommand,
    Fault::CommandIsKilled,
];

impl Regions {
    /// Starts both with an ordered Ingestor, whose Destination is suspended in `eu`. That runs the program of `--older`.
    async fn start(options: &Options, name: &str) -> Result<Self> {
        let entry = json!({ "name": DESTINATION, "key": "body.key", "ordered": true });
        let mut ingestor = forwarder("events", json!({ "destinations": [entry] }));
        ingestor["spec"]["placement"] = json!({ "regions": ["eu", "us"] });
        let setup = |region| Setup {
            flags: vec![format!("--region={region}")],
            ..Setup::default()
        };
        let of_eu = Options {
            binary: options.older.as_ref().unwrap_or(&options.binary).clone(),
            ..options.clone()
        };
        let eu = World::start(&of_eu, name, setup("eu"), std::slice::from_ref(&ingestor)).await?;
        eu.forwarding
            .change_destination(json!({ "enabled": false }))
            .await?;
        let (dir, binary) = (
            options.scratch.join(name).join("us"),
            options.binary.clone(),
        );
        let mut us = Box::pin(
            eu.forwarding
                .start_neighbour(&dir, binary, setup("us"), "eu"),
        )
        .await?;
        us.change_destination(eu.forwarding.receiver.destination(DESTINATION)["spec"].take())
            .await?;
        us.create_from(&ingestor).await?;
        Ok(Self {
            us,
            eu,
            command: (options.binary.clone(), "recover eu --yes"),
        })
    }

    /// Lets `eu` accept so many more events, and then kills its gateways and deletes their volumes.
    async fn fill_and_lose(&mut self, events: usize) -> Result<()> {
        let wanted = self.eu.ledger.lock().acknowledged() + events;
        self.eu.start_loads(FILL_RATE)?;
        let has_all = async || Ok(self.eu.ledger.lock().acknowledged() >= wanted);
        eventually("eu accepts the events", PATIENCE, has_all).await?;
        self.eu.stop_loads().await;
        for gateway in 0..GATEWAYS {
            let status = self.eu.forwarding.status(gateway).await?;
            let local = status.store.unwrap_or_default().local_waiting;
            let overload = (local > 0).then(|| format!("{local} are local"));
            self.eu
                .figures
                .check("all events are in the store", overload);
            self.eu.forwarding.destroy(gateway)?;
        }
        Ok(())
    }

    async fn bring_eu_back(&mut self) -> Result<()> {
        for gateway in self.eu.forwarding.fleet.gateways() {
            gateway.start()?;
        }
        for number in 0..GATEWAYS {
            self.eu.forwarding.gateway(number)?.ready().await?;
            self.eu.forwarding.until_available(number).await?;
        }
        Ok(())
    }

    /// Runs the command on one gateway of `us`.
    fn recover(&self, gateway: usize) -> impl Future<Output = Result<String>> + use<> {
        let ((binary, words), flags) = (
            self.command.clone(),
            [flag("data-dir", &self.us.volume(gateway))],
        );
        async move { command::run(&binary, words, &flags).await }
    }

    /// Returns the number of requests that the receiver has got, and of different events among them.
    fn arrived(&self) -> (u64, usize) {
        let received = self.eu.forwarding.receiver.received.lock();
        (received.requests, received.arrivals.len())
    }

    fn repeats(&self) -> usize {
        let (requests, events) = self.arrived();
        usize::try_from(requests).unwrap_or(usize::MAX) - events
    }

    async fn until_us_is_idle(&self) -> Result<()> {
        eventually("us has sent what it has", PATIENCE, async || {
            let mut is_idle = true;
            for gateway in 0..GATEWAYS {
                let status = self.us.status(gateway).await?;
                is_idle &= status.waiting == 0 && status.store.is_some_and(|it| it.available);
            }
            Ok(is_idle)
        })
        .await
    }

    /// Causes a fault as soon as the first event of a recovery has arrived, and brings `eu` back.
    async fn interrupt(&mut self, gateway: usize, fault: Fault) -> Result<()> {
        let (mut recovering, before) = (Box::pin(self.recover(gateway)), self.arrived());
        let has_begun = async {
            while self.arrived() == before {
                sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::select! {
            () = has_begun => {}
            ended = &mut recovering => return ended.map(drop),
        }
        match fault {
            Fault::GatewayIsKilled => {
                self.us.gateway(gateway)?.kill()?;
                self.us.restart(gateway).await?;
            }
            Fault::RegionReturns => return self.bring_eu_back().await,
            Fault::GatewayFreezes => {
                self.us.gateway(gateway)?.pause()?;
                let meanwhile = self.recover((gateway + 1) % GATEWAYS);
                let (outcome, ()) = tokio::join!(meanwhile, sleep(FREEZE));
                self.us.gateway(gateway)?.resume()?;
                let failure = outcome.err().map(|error| error.chain());
                self.eu
                    .figures
                    .check("another gateway ends a frozen one's recovery", failure);
            }
            Fault::SecondCommand => {
                // It is refused, or finds nothing once the first has ended.
                let (first, _) =
                    tokio::join!(&mut recovering, self.recover((gateway + 1) % GATEWAYS));
                let failure = first.err().map(|error| error.chain());
                self.eu
                    .figures
                    .check("a second command doesn't disturb the first", failure);
            }
            Fault::CommandIsKilled => {}
        }
        drop(recovering);
        self.bring_eu_back().await
    }
}

pub(super) async fn region_loss(options: &Options) -> Result<Figures> {
    let mut regions = Box::pin(Regions::start(options, "region-loss")).await?;
    let limit = json!({ "http": { "rateLimit": { "rate": RATE } } });
    regions.us.change_destination(limit).await?;
    regions.fill_and_lose(options.pick(10_000, 1_000)).await?;
    let acknowledged = regions.eu.ledger.lock().acknowledged();
    regions
        .eu
        .figures
        .note(format!("eu is lost with {acknowledged} events"));
    if !options.too_strong {
        let commanded_at = Moment::now();
        let printed = pin!(regions.recover(0)).await?;
        regions
            .eu
            .figures
            .note(printed.lines().last().unwrap_or_default());
        regions.until_us_is_idle().await?;
        let first = regions
            .eu
            .forwarding
            .receiver
            .received
            .lock()
            .request_times
            .first()
            .copied();
        let what = "time from `zen-fabric recover` to the first delivery";
        regions
            .eu
            .figures
            .add_time(what, first.map_or(PATIENCE, |at| at.since(commanded_at)));
        regions.eu.figures.goal(what, "ms", Bar::max(30_000.0));
        regions.bring_eu_back().await?;
        regions
            .eu
            .forwarding
            .change_destination(json!({ "enabled": true }))
            .await?;
        sleep(Duration::from_secs(5)).await;
    }
    regions.eu.finish().await;
    regions.eu.check_order_and_rate();
    let (what, repeats) = (
        "requests that repeat an event, after the region's return",
        regions.repeats(),
    );
    regions.eu.figures.add_count(what, repeats);
    regions.eu.figures.require(what, "", Bar::max(0.0));
    Ok(regions.eu.figures.clone())
}

pub(super) async fn with_faults(options: &Options) -> Result<Figures> {
    let mut regions = Box::pin(Regions::start(options, "recovery-faults")).await?;
    let what = "events that one fault during a recovery repeats";
    let faults = FAULTS.into_iter().cycle().take(options.pick(20, 5));
    let mut repeated_before = 0;
    for (round, fault) in faults.enumerate() {
        regions.fill_and_lose(3_000).await?;
        Box::pin(regions.interrupt(round % GATEWAYS, fault)).await?;
        regions.until_us_is_idle().await?;
        let ((_, arrived), acknowledged) =
            (regions.arrived(), regions.eu.ledger.lock().acknowledged());
        // A repeated batch arrives with the next recovery.
        let repeats =
            regions.repeats() - std::mem::replace(&mut repeated_before, regions.repeats());
        let figures = &mut regions.eu.figures;
        figures.note(format!(
            "{round}: {fault:?}; {arrived} of {acknowledged} have arrived, {repeats} again"
        ));
        figures.add_count(what, repeats);
    }
    regions
        .eu
        .forwarding
        .change_destination(json!({ "enabled": true }))
        .await?;
    regions.eu.finish().await;
    // Each round interrupts a recovery, which may repeat a whole batch. `MAX_REPEATS` limits that below.
    let always = Moment(0)..Moment::now();
    regions.eu.late_repeats_excused.push(always);
    regions.eu.check_order();
    let last = regions.repeats() - repeated_before;
    let figures = &mut regions.eu.figures;
    figures.add_count(what, last);
    figures.require(
        what,
        "",
        Bar::max(float(usize::try_from(MAX_REPEATS).unwrap_or_default())),
    );
    Ok(figures.clone())
}
