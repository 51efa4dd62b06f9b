//! Measures what more gateways, a store or a ring cost while nothing fails: CPU, and the time to the service.

use std::{net::SocketAddr, ops::Range, time::Duration};

use chaos::{
    arrivals::delays,
    bed::forwarding::{Setup, unordered},
};
use harness::{
    clock::Moment,
    error::{Error, Result},
    ledger::{Ledger, SharedLedger, count},
    report::{Bar, Measured, Results, format_number, percentile},
    sender::Load,
};

use super::{GATEWAYS, Rig, require_no_errors};
use crate::{
    generator::{SendMode, Sender, Window},
    rig::{Bench, float},
};

const TURNS: usize = 3;

/// Events in one turn of the fleets of one, two and four gateways.
const SCALING_EVENTS: u64 = 50_000;

const PUT_DELAY: Duration = Duration::from_millis(50);

/// Events a second for each of the three gateways: 200 together.
const RATES: [u32; GATEWAYS] = [67, 67, 66];

/// Share of the events that three gateways hand over: two thirds, less a few timeouts.
const HANDED_OVER: Range<f64> = 0.64..0.70;

/// A fleet that takes turns, and its sums over them.
struct Contender {
    rig: Rig,
    /// The same for all gateways, since a ring would drop the repeated delivery ids of several senders.
    sender: Sender,
    events: u64,
    seconds: f64,
    /// The CPU seconds of each turn.
    turns: Vec<f64>,
}

impl Contender {
    async fn start(bench: &Bench, setup: Setup) -> Result<Self> {
        let has_ring = setup.has_ring;
        let mut rig = Rig::start(bench, setup).await?;
        let target = rig.forwarding.create_ingestor("cost", unordered()).await?;
        if has_ring {
            rig.forwarding.fleet.until_ring_is_complete().await?;
        }
        Ok(Self {
            sender: rig.sender(&target, 0)?,
            rig,
            events: 0,
            seconds: 0.0,
            turns: Vec::new(),
        })
    }

    /// Returns the CPU seconds of all gateways and cores.
    fn cpu(&mut self) -> f64 {
        let fleet = &mut self.rig.forwarding.fleet;
        fleet.gateways().map(|it| it.cpu()).sum::<f64>() + fleet.cpu()
    }

    /// Sends `events` at full speed to one gateway after the other, and counts until the receiver has them.
    async fn take_turn(&mut self, events: u64) -> Result<()> {
        let (cpu_before, start) = (self.cpu(), Moment::now());
        let each = events / count(GATEWAYS);
        for gateway in self.addresses()? {
            self.sender.gateway = gateway;
            require_no_errors(&self.sender.send(SendMode::Closed, Window::events(each))?)?;
        }
        self.end_turn(cpu_before, start).await
    }

    /// Takes a turn in which all gateways get their parts of `events` at the same time.
    async fn take_turn_together(&mut self, events: u64) -> Result<()> {
        self.sender.other_gateways = self.addresses()?.split_off(1);
        let (cpu_before, start) = (self.cpu(), Moment::now());
        require_no_errors(&self.sender.send(SendMode::Closed, Window::events(events))?)?;
        self.end_turn(cpu_before, start).await
    }

    fn addresses(&mut self) -> Result<Vec<SocketAddr>> {
        let gateways = self.rig.forwarding.fleet.gateways();
        gateways.map(|it| it.address("gateway")).collect()
    }

    async fn end_turn(&mut self, cpu_before: f64, start: Moment) -> Result<()> {
        self.events = self.sender.ledger.sent();
        self.rig.until_requests(self.events).await?;
        self.seconds += start.elapsed().as_secs_f64();
        let cpu = self.cpu() - cpu_before;
        self.turns.push(cpu);
        Ok(())
    }

    fn micros(&self) -> f64 {
        1e6 * self.turns.iter().sum::<f64>() / float(self.events)
    }

    /// Returns the CPU of each turn, divided by that of the `other` fleet in the same round.
    fn against(&self, other: &Self) -> Vec<f64> {
        let rounds = self.turns.iter().zip(&other.turns);
        rounds.map(|(own, others)| own / others).collect()
    }

    fn text(&self) -> String {
        let per_second = float(self.events) / self.seconds;
        format!("{:.0} µs, {per_second:.0}/s", self.micros())
    }
}

/// Returns the setup of a fleet with neither store nor ring.
fn plain() -> Setup {
    Setup {
        has_store: false,
        ..Setup::default()
    }
}

/// Lets a plain fleet and one with `setup` take turns of so many events; returns them in this order.
async fn compare(bench: &Bench, setup: Setup, events: u64) -> Result<(Contender, Contender)> {
    let (mut without, mut with) = tokio::try_join!(
        Box::pin(Contender::start(bench, plain())),
        Box::pin(Contender::start(bench, setup))
    )?;
    for _ in 0..TURNS {
        without.take_turn(events).await?;
        with.take_turn(events).await?;
    }
    Ok((without, with))
}

pub(crate) async fn scaling(bench: &Bench, results: &mut Results) -> Result<()> {
    for (has_ring, ring, bar) in [(false, "without", Bar::max(1.3)), (true, "with", Bar::NONE)] {
        let start = |gateways| {
            let setup = Setup {
                gateways,
                has_ring,
                ..plain()
            };
            Box::pin(Contender::start(bench, setup))
        };
        let mut fleets = [start(1).await?, start(2).await?, start(4).await?];
        for _ in 0..TURNS {
            for fleet in &mut fleets {
                fleet.take_turn_together(SCALING_EVENTS).await?;
            }
        }
        let [one, two, four] = fleets.each_ref().map(Contender::micros);
        let figures = Measured {
            row: "gateways".to_owned(),
            what: format!("CPU of a forwarded event with 1, 2 and 4 gateways, {ring} the ring"),
            result: format!("{one:.0}, {two:.0} and {four:.0} µs"),
            ..Measured::default()
        };
        let what = format!("the same with four gateways against one, {ring} the ring");
        let ratio = Measured::from_rounds("gateways", &what, &fleets[2].against(&fleets[0]), &bar);
        results.add([figures, ratio])?;
    }
    Ok(())
}

pub(crate) async fn ring_cpu(bench: &Bench) -> Result<Measured> {
    let setup = Setup {
        has_ring: true,
        ..plain()
    };
    let (without, mut with) = compare(bench, setup, bench.ring_events).await?;
    let fleet = &mut with.rig.forwarding.fleet;
    let handed_over = fleet.ring_events("handed_over").await?;
    let fallbacks = fleet.ring_events("fallback").await?;
    let counts = format!(
        "{handed_over} of {} events, with {fallbacks} fallbacks",
        with.events
    );
    if !HANDED_OVER.contains(&(float(handed_over) / float(with.events))) {
        let text = format!("measure the ring: it should hand over two thirds, but did {counts}");
        return Err(Error::new(text));
    }
    let what = "CPU of a forwarded event with a ring of three gateways, against none";
    let measured = Measured::from_rounds("ring", what, &with.against(&without), &Bar::max(1.3));
    Ok(measured
        .with("with", with.text())
        .with("without", without.text())
        .with("handed over", counts))
}

pub(crate) async fn store_cpu(bench: &Bench) -> Result<Measured> {
    let (without, with) = compare(bench, Setup::default(), bench.store_events).await?;
    let what = "CPU of a forwarded event with a store, against none";
    let ratios = with.against(&without);
    let measured = Measured::from_rounds("store-cpu", what, &ratios, &Bar::max(1.3));
    Ok(measured
        .with("with", with.text())
        .with("without", without.text()))
}

pub(crate) async fn store_latency(bench: &Bench) -> Result<Measured> {
    let mut rig = Rig::start(bench, Setup::default()).await?;
    let target = rig
        .forwarding
        .create_ingestor("latency", unordered())
        .await?;
    rig.forwarding.link()?.delay_puts(PUT_DELAY);
    let ledger = SharedLedger::new(Ledger::new(vec![target]).into());
    let mut loads = Vec::new();
    for (gateway, rate) in RATES.into_iter().enumerate() {
        loads.push(rig.forwarding.send_to(gateway, &ledger, rate)?);
    }
    tokio::time::sleep(Duration::from_secs(30)).await;
    futures::future::join_all(loads.iter().map(Load::stop)).await;
    let acknowledged = count(ledger.lock().acknowledged());
    rig.until_requests(acknowledged).await?;

    let (ledger, received) = (ledger.lock(), rig.forwarding.receiver.received.lock());
    let waits = delays(ledger.since(0), &received);
    let answers = ledger.since(0);
    let answers = answers.filter_map(|(_, it)| it.wait_millis());
    let answer = format_number(percentile(&answers.collect(), 95));
    let what = "request to its arrival at a service at 200/s, with 50 ms added to each PUT";
    let bar = Bar::p95(250.0);
    let measured = Measured::from_samples(
        "store-latency",
        what,
        "ms",
        &waits.into_iter().collect(),
        &bar,
    );
    let measured = measured.with("the 202", format!("p95 {answer} ms"));
    Ok(measured.without_errors(&ledger.rejections))
}
