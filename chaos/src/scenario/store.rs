//! Breaks a fleet whose journals are in a store: its gateways are lost or freeze, or the store is away.

use std::time::Duration;

use harness::{
    clock::{Moment, millis},
    error::Result,
    ledger::{Ledger, SharedLedger},
    objects::eventually,
    report::Bar,
    sender::Load,
};
use serde_json::{Value, json};
use tokio::time::sleep;
use zen_fabric::testing::store::Link;

use super::Options;
use crate::{
    arrivals::{longest_pause, missing, most_within, overtakings},
    bed::stored::{DESTINATION, KEYS, Setup, StoredFleet},
    figures::{Figures, float},
};

pub const PAUSE_AFTER_LOSS: &str =
    "longest pause of delivery after a gateway is lost with its disk";
pub const SENDERS_WAIT: &str = "a sender's wait while the store is away";
const PAUSE_AFTER_FREEZE: &str = "longest pause of delivery after a gateway freezes";
const PAUSE_AFTER_RETURN: &str = "longest pause of delivery after the gateway is back";

const GATEWAYS: usize = 3;

/// The Destination's limit, in requests a second.
const RATE: usize = 100;

/// Events a second for each gateway. Together they leave two thirds of [`RATE`] for the backlog of a pause.
const STEADY: u32 = 10;

/// Events that a gateway gets within a second before its fault. They exceed [`RATE`], so some wait in its journal.
const BURST: u32 = 250;

/// Longest wait for events: several times the promised 20 s.
const ARRIVED_WITHIN: Duration = Duration::from_secs(90);

/// Time after which every gateway would have adopted a journal: 10 s without a renewal, and 5 s to the next list.
const PAST_ADOPTION: Duration = Duration::from_secs(15);

/// Three gateways, each of which gets a steady load.
struct World {
    stored: StoredFleet,
    ledger: SharedLedger,
    loads: Vec<Load>,
    figures: Figures,
}

impl World {
    /// `entry` is that of the Ingestor's `output.destinations`.
    async fn start(options: &Options, name: &str, setup: Setup, entry: Value) -> Result<Self> {
        let (dir, figures) = (options.scratch.join(name), Figures::new(name));
        let mut stored = StoredFleet::start(&dir, options.binary.clone(), setup).await?;
        let output = json!({ "destinations": [entry] });
        let target = stored.create_ingestor("events", output).await?;
        let mut world = Self {
            stored,
            ledger: SharedLedger::new(Ledger::new(vec![target]).into()),
            loads: Vec::new(),
            figures,
        };
        for gateway in 0..GATEWAYS {
            let load = world.stored.send_to(gateway, &world.ledger, STEADY)?;
            world.loads.push(load);
        }
        Ok(world)
    }

    fn missing(&self) -> Vec<u64> {
        missing(&self.ledger.lock(), &self.stored.receiver.received.lock())
    }

    /// Sends for two more seconds, and waits for all events that are acknowledged by then. Returns whether they came.
    async fn catches_up(&self) -> bool {
        sleep(Duration::from_secs(2)).await;
        let mut awaited = self.missing();
        let arrived = eventually("the events arrive", ARRIVED_WITHIN, || {
            let received = self.stored.receiver.received.lock();
            awaited.retain(|number| !received.arrivals.contains_key(number));
            std::future::ready(Ok(awaited.is_empty()))
        });
        arrived.await.is_ok()
    }

    /// Waits until delivery has caught up, and notes its longest pause since `from`. Returns whether it has.
    async fn measure_pause(&mut self, what: &str, from: Moment) -> bool {
        let has_caught_up = self.catches_up().await;
        let pause = {
            let received = self.stored.receiver.received.lock();
            longest_pause(&received.request_times, from, Moment::now())
        };
        self.figures.add_time(what, pause);
        self.figures.note(format!("{what}: {pause:.1?}"));
        let stuck = (!has_caught_up).then(|| format!("{} events wait", self.missing().len()));
        self.figures.check("delivery catches up by itself", stuck);
        has_caught_up
    }

    /// Destroys or freezes a gateway that has a backlog, and brings it back. Returns whether delivery went on.
    async fn lose(&mut self, gateway: usize, freezes: bool) -> Result<bool> {
        let burst = self.stored.send_to(gateway, &self.ledger, BURST)?;
        sleep(Duration::from_secs(1)).await;
        let (what, lost_at) = if freezes {
            (PAUSE_AFTER_FREEZE, self.stored.gateway(gateway)?.pause()?)
        } else {
            (PAUSE_AFTER_LOSS, self.stored.destroy(gateway)?)
        };
        let ((), went_on) = tokio::join!(burst.stop(), self.measure_pause(what, lost_at));

        let back_at = Moment::now();
        if freezes {
            self.stored.gateway(gateway)?.resume()?;
        } else {
            self.stored.restart(gateway).await?;
        }
        if !went_on {
            return Ok(false);
        }
        if self.stored.status(gateway).await?.store.is_some() {
            self.stored.until_available(gateway).await?;
        }
        Ok(self.measure_pause(PAUSE_AFTER_RETURN, back_at).await)
    }

    /// Stops the load, and counts the events that were lost or repeated.
    async fn finish(&mut self) {
        futures::future::join_all(self.loads.iter().map(Load::stop)).await;
        self.catches_up().await;
        let lost = self.missing().len();
        let what = "acknowledged events that never arrive";
        self.figures.add_count(what, lost);
        self.figures.require(what, "", Bar::max(0.0));

        let (ledger, received) = (self.ledger.lock(), self.stored.receiver.received.lock());
        for (number, arrival) in &received.arrivals {
            let changed = arrival.has_changed_id.then(|| format!("event {number}"));
            self.figures
                .check("a repeat has the same webhook-id", changed);
        }
        let repeated = received.arrivals.values().filter(|it| it.times > 1);
        let what = "events that arrive again";
        self.figures.add_count(what, repeated.count());
        let of_all = format!("of {}", ledger.acknowledged());
        self.figures.goal(what, &of_all, Bar::NONE);
        self.figures
            .note(format!("not acknowledged: {:?}", ledger.rejections));
        drop((ledger, received));
        for gateway in self.stored.fleet.gateways() {
            self.figures
                .check("no gateway ended by itself", gateway.unexpected_exit());
        }
    }

    fn check_order_and_rate(&mut self) {
        let (ledger, received) = (self.ledger.lock(), self.stored.receiver.received.lock());
        let overtakings = overtakings(&ledger, &received, KEYS).into_iter().flatten();
        let overtakings: Vec<_> = overtakings.collect();
        let what = "events that overtake an earlier one of their key";
        self.figures.add_count(what, overtakings.len());
        self.figures.require(what, "", Bar::max(0.0));
        for example in overtakings.iter().take(5) {
            self.figures.note(example);
        }

        // Requests reach the receiver after different delays, so the check spans several periods. Each local and each
        // stored journal may have one more.
        let allowed = 5 * RATE * 102 / 100 + 2 * GATEWAYS;
        let what = "most requests within five seconds, with `rate: 100`";
        let most = most_within(&received.request_times, Duration::from_secs(5));
        self.figures.add_count(what, most);
        self.figures.require(what, "", Bar::max(float(allowed)));
    }
}

pub(super) async fn gateway_loss(options: &Options) -> Result<Figures> {
    let setup = Setup {
        has_store: !options.too_strong,
        ..Setup::default()
    };
    let entry = json!({ "name": DESTINATION, "key": "body.key", "ordered": true });
    let mut world = World::start(options, "gateway-loss", setup, entry).await?;
    let limit = json!({ "http": { "rateLimit": { "rate": RATE } } });
    world.stored.change_destination(limit).await?;
    world.catches_up().await;

    for round in 0..options.pick(20, 2) {
        let (gateway, freezes) = (round % GATEWAYS, round % 2 == 1);
        let fault = if freezes { "freezes" } else { "is lost" };
        world
            .figures
            .note(format!("{round}: gateway-{gateway} {fault}"));
        if !world.lose(gateway, freezes).await? {
            break;
        }
    }
    for what in [PAUSE_AFTER_LOSS, PAUSE_AFTER_FREEZE, PAUSE_AFTER_RETURN] {
        world.figures.goal(what, "ms", Bar::max(20_000.0));
    }
    world.finish().await;
    world.check_order_and_rate();
    Ok(world.figures)
}

pub(super) async fn store_away(options: &Options) -> Result<Figures> {
    let flags = options
        .too_strong
        .then(|| "--store-mode=require".to_owned());
    let setup = Setup {
        flags: flags.into_iter().collect(),
        ..Setup::default()
    };
    let entry = json!({ "name": DESTINATION });
    let mut world = World::start(options, "store-away", setup, entry).await?;
    // By then, the first gateway has listed the heads of the others.
    sleep(Duration::from_secs(6)).await;
    let epochs = world.stored.epochs().await?;
    let unknown = (epochs.len() != GATEWAYS).then(|| format!("{epochs:?}"));
    world.figures.check("each gateway has a journal", unknown);

    let first = world.ledger.lock().sent();
    let outage = Duration::from_secs(options.pick(60, 15));
    let faults: [(_, fn(&Link)); 2] = [("is silent", Link::silence), ("refuses", Link::refuse)];
    for (fault, begin) in faults {
        world
            .figures
            .note(format!("the store {fault} for {outage:?}"));
        let began_at = Moment::now();
        begin(&world.stored.link);
        sleep(outage).await;
        let pause = {
            let received = world.stored.receiver.received.lock();
            longest_pause(&received.request_times, began_at, Moment::now())
        };
        let stalled = (pause > outage / 2).then(|| format!("none for {pause:?}"));
        world.figures.check("new events arrive meanwhile", stalled);

        world.stored.link.mend();
        for gateway in 0..GATEWAYS {
            world.stored.until_available(gateway).await?;
        }
        sleep(PAST_ADOPTION).await;
        let now = world.stored.epochs().await?;
        let changed = (now != epochs).then(|| format!("{epochs:?} became {now:?}"));
        world.figures.check("no epoch changes", changed);
    }
    world.finish().await;

    let ledger = world.ledger.lock();
    let refused = (!ledger.rejections.is_empty()).then(|| format!("{:?}", ledger.rejections));
    world.figures.check("every sender gets 2xx", refused);
    let waits = ledger.since(first);
    let waits = waits.filter_map(|(_, it)| Some(millis(it.acknowledged?.since(it.sent))));
    world.figures.add(SENDERS_WAIT, waits);
    world.figures.goal(SENDERS_WAIT, "ms", Bar::max(4_000.0));
    drop(ledger);
    Ok(world.figures)
}
