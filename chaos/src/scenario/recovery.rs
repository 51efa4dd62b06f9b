//! Loses all gateways of one cluster with their disks, and recovers their waiting events in another.
//!
//! Both clusters' Destinations lead to one receiver, which so sees every loss, repeat and overtaking.
//!
//! An event that a gateway accepts while its store stalls is on two volumes and not in the store, where `recover` would
//! find it. So `recovery-faults` spares all but one of the volumes that have such events.

use std::{pin::pin, time::Duration};

use harness::{
    clock::Moment,
    error::{Error, Result},
    objects::eventually,
    process::flag,
    report::Bar,
};
use serde_json::json;
use tokio::time::sleep;

use super::{
    Options,
    store::{RATE, STEADY},
    world::World,
};
use crate::{
    bed::forwarding::{DESTINATION, ForwardingFleet, KEYS, Setup, forwarder},
    command,
    figures::{Figures, float},
};

const GATEWAYS: usize = 3;

/// Events a second with which each gateway's journal is filled.
const FILL_RATE: u32 = 200;

/// Open requests at which a fill waits for their answers: a quarter of a second's. A busy machine would otherwise get
/// more than it can answer in time, and acknowledge nothing.
const MAX_UNANSWERED: u64 = 150;

/// Rounds from one outage of the store to the next. It shares no factor with the number of [`FAULTS`].
const OUTAGE_EVERY: usize = 6;

/// Events that are accepted in such an outage. At [`STEADY`], that takes longer than the 3 s of a stall.
const OUTAGE_EVENTS: usize = 150;

/// Events that one interruption may repeat: a batch, and an open request for each key.
const MAX_REPEATS: u64 = 256 + KEYS;

/// Longest wait for a step. The slowest is 10,000 events at [`RATE`].
const PATIENCE: Duration = Duration::from_mins(4);

/// Longer than the 10 s after which the journals of a frozen gateway can be taken.
const FREEZE: Duration = Duration::from_secs(13);

/// Time in which gateways see that a Destination is suspended. Their watch takes milliseconds.
const SUSPENDED_WITHIN: Duration = Duration::from_secs(1);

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
    async fn start(options: &Options, name: &str, eu: Setup) -> Result<Self> {
        let entry = json!({ "name": DESTINATION, "key": "body.key", "ordered": true });
        let mut ingestor = forwarder("events", json!({ "destinations": [entry] }));
        ingestor["spec"]["placement"] = json!({ "regions": ["eu", "us"] });
        let in_region = |region, setup| Setup {
            flags: vec![format!("--region={region}")],
            ..setup
        };
        let (eu, us) = (in_region("eu", eu), in_region("us", Setup::default()));
        let of_eu = Options {
            binary: options.older.as_ref().unwrap_or(&options.binary).clone(),
            ..options.clone()
        };
        let eu = World::start(&of_eu, name, eu, std::slice::from_ref(&ingestor)).await?;
        eu.forwarding
            .change_destination(json!({ "enabled": false }))
            .await?;
        let (dir, binary) = (
            options.scratch.join(name).join("us"),
            options.binary.clone(),
        );
        let mut us = Box::pin(eu.forwarding.start_neighbour(&dir, binary, us, "eu")).await?;
        us.change_destination(eu.forwarding.receiver.destination(DESTINATION)["spec"].take())
            .await?;
        us.create_from(&ingestor).await?;
        Ok(Self {
            us,
            eu,
            command: (options.binary.clone(), "recover eu --yes"),
        })
    }

    /// Lets `eu` accept so many more events, at this rate for each gateway.
    async fn fill(&mut self, events: usize, per_second: u32) -> Result<()> {
        let wanted = self.eu.ledger.lock().acknowledged() + events;
        let began_at = Moment::now();
        while self.eu.ledger.lock().acknowledged() < wanted {
            if began_at.elapsed() > PATIENCE {
                let refusals = self.eu.ledger.lock().rejections.clone();
                return Err(Error::new(format!(
                    "let eu accept {events} events: not within {PATIENCE:?}; its refusals are {refusals:?}"
                )));
            }
            if self.eu.ledger.lock().unanswered() > MAX_UNANSWERED {
                self.eu.stop_loads().await;
            }
            self.eu.start_loads(per_second)?;
            sleep(Duration::from_millis(50)).await;
        }
        self.eu.stop_loads().await;
        Ok(())
    }

    /// Kills the gateways of `eu`, and deletes all their volumes.
    async fn lose_all_volumes(&mut self) -> Result<()> {
        for gateway in 0..GATEWAYS {
            let local = self.eu.forwarding.local_waiting(gateway).await?;
            let overload = (local > 0).then(|| format!("{local} are local"));
            self.eu
                .figures
                .check("all events are in the store", overload);
            self.eu.forwarding.destroy(gateway)?;
        }
        Ok(())
    }

    /// Kills the gateways of `eu`. Deletes the volume with the most local events, and those without any. Returns the
    /// number of events on the others.
    async fn lose_dispensable_volumes(&mut self) -> Result<usize> {
        let mut volumes = Vec::new();
        for gateway in 0..GATEWAYS {
            volumes.push((self.eu.forwarding.local_waiting(gateway).await?, gateway));
        }
        let (fullest, mut spared) = (volumes.iter().copied().max(), 0);
        for (local, gateway) in volumes {
            let is_lost = local == 0 || Some((local, gateway)) == fullest;
            if is_lost {
                self.eu.forwarding.destroy(gateway)?;
            } else {
                self.eu.forwarding.gateway(gateway)?.kill()?;
                spared += local;
            }
            if local > 0 {
                let fate = if is_lost { "lost" } else { "spared" };
                self.eu.figures.note(format!(
                    "the volume of gateway-{gateway} is {fate} with {local} local events"
                ));
            }
        }
        Ok(usize::try_from(spared).unwrap_or(usize::MAX))
    }

    /// Like [`Regions::lose_dispensable_volumes`], after `eu` has accepted further events without its store.
    async fn lose_in_outage(&mut self) -> Result<usize> {
        self.eu.forwarding.fleet.until_ring_is_complete().await?;
        self.eu.forwarding.link()?.refuse();
        self.fill(OUTAGE_EVENTS, STEADY).await?;
        let spared = self.lose_dispensable_volumes().await?;
        self.eu.forwarding.link()?.mend();
        let none = (spared == 0).then(|| "no other volume has any".to_owned());
        self.eu
            .figures
            .check("an outage leaves events on several volumes", none);
        Ok(spared)
    }

    /// Lets `eu` deliver all that it still has. Nothing renews a lost second copy, so this precedes the next loss.
    async fn deliver_leftovers(&mut self) -> Result<()> {
        let (eu, began_at) = (&self.eu.forwarding, Moment::now());
        eu.change_destination(json!({ "enabled": true })).await?;
        until_idle(eu, "eu").await?;
        self.eu.leftovers_arrive.push(began_at..Moment::now());
        eu.change_destination(json!({ "enabled": false })).await?;
        sleep(SUSPENDED_WITHIN).await;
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

/// Waits until all gateways of a region have their journals, and nothing waits in them.
async fn until_idle(fleet: &ForwardingFleet, region: &str) -> Result<()> {
    eventually(
        &format!("{region} has sent what it has"),
        PATIENCE,
        async || {
            let mut is_idle = true;
            for gateway in 0..GATEWAYS {
                let status = fleet.status(gateway).await?;
                is_idle &= status.waiting == 0
                    && status
                        .store
                        .is_some_and(|it| it.available && it.local_waiting == 0);
            }
            Ok(is_idle)
        },
    )
    .await
}

pub(super) async fn region_loss(options: &Options) -> Result<Figures> {
    let mut regions = Box::pin(Regions::start(options, "region-loss", Setup::default())).await?;
    let limit = json!({ "http": { "rateLimit": { "rate": RATE } } });
    regions.us.change_destination(limit).await?;
    regions.fill(options.pick(10_000, 1_000), FILL_RATE).await?;
    regions.lose_all_volumes().await?;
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
        until_idle(&regions.us, "us").await?;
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
    let eu = Setup {
        has_ring: true,
        ..Setup::default()
    };
    let mut regions = Box::pin(Regions::start(options, "recovery-faults", eu)).await?;
    let what = "events that one fault during a recovery repeats";
    let faults = FAULTS.into_iter().cycle().take(options.pick(20, 5));
    let mut repeated_before = 0;
    for (round, fault) in faults.enumerate() {
        regions.fill(3_000, FILL_RATE).await?;
        let spared = if round.is_multiple_of(OUTAGE_EVERY) {
            regions.lose_in_outage().await?
        } else {
            regions.lose_dispensable_volumes().await?
        };
        // Both regions have one store, and nothing moves while `us` misses it.
        until_idle(&regions.us, "us").await?;
        Box::pin(regions.interrupt(round % GATEWAYS, fault)).await?;
        until_idle(&regions.us, "us").await?;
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
        if spared > 0 {
            regions.deliver_leftovers().await?;
            let repeats =
                regions.repeats() - std::mem::replace(&mut repeated_before, regions.repeats());
            let figures = &mut regions.eu.figures;
            figures.note(format!(
                "the spared volumes have delivered, and {repeats} arrived again"
            ));
            // Each of their events may also have been on another volume, or in the store.
            figures.add_count(what, repeats.saturating_sub(spared));
        }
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
