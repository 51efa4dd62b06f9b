//! Measures what a store costs while nothing fails: CPU, and the time to the service.

use std::time::Duration;

use chaos::bed::stored::Setup;
use harness::{
    clock::{Moment, millis},
    error::Result,
    ledger::{Ledger, SharedLedger, count},
    report::{Bar, Measured, format_number, percentile},
    sender::Load,
};

use super::{GATEWAYS, Rig, forwarding, require_no_errors};
use crate::{
    generator::{Pace, Sender, Window},
    rig::{Bench, float},
};

const TURNS: usize = 3;

const PUT_DELAY: Duration = Duration::from_millis(50);

/// Events a second for each of the three gateways: 200 together.
const RATES: [u32; GATEWAYS] = [67, 67, 66];

/// A fleet that takes turns, and its sums over them.
struct Contender {
    rig: Rig,
    /// One for each gateway.
    senders: Vec<Sender>,
    events: u64,
    seconds: f64,
    cpu_seconds: f64,
}

impl Contender {
    async fn start(bench: &Bench, has_store: bool) -> Result<Self> {
        let setup = Setup {
            has_store,
            ..Setup::default()
        };
        let mut rig = Rig::start(bench, setup).await?;
        let target = rig.stored.create_ingestor("cost", forwarding()).await?;
        let senders = (0..GATEWAYS).map(|gateway| rig.sender(&target, gateway));
        Ok(Self {
            senders: senders.collect::<Result<_>>()?,
            rig,
            events: 0,
            seconds: 0.0,
            cpu_seconds: 0.0,
        })
    }

    /// Returns the CPU seconds of all gateways and cores.
    fn cpu(&mut self) -> f64 {
        let fleet = &mut self.rig.stored.fleet;
        fleet.gateways().map(|it| it.cpu()).sum::<f64>() + fleet.cpu()
    }

    /// Sends `events` at full speed to one gateway after the other, and counts until the receiver has them.
    async fn take_turn(&mut self, events: u64) -> Result<()> {
        let (cpu_before, start) = (self.cpu(), Moment::now());
        let each = events / count(GATEWAYS);
        for sender in &mut self.senders {
            let sent_before = sender.ledger.sent();
            require_no_errors(&sender.send(Pace::Closed, Window::events(each))?)?;
            self.events += sender.ledger.sent() - sent_before;
        }
        self.rig.until_requests(self.events).await?;
        self.seconds += start.elapsed().as_secs_f64();
        self.cpu_seconds += self.cpu() - cpu_before;
        Ok(())
    }

    fn micros(&self) -> f64 {
        1e6 * self.cpu_seconds / float(self.events)
    }

    fn text(&self) -> String {
        let per_second = float(self.events) / self.seconds;
        format!("{:.0} µs, {per_second:.0}/s", self.micros())
    }
}

pub(crate) async fn cpu(bench: &Bench) -> Result<Measured> {
    let (without, with) = tokio::join!(
        Contender::start(bench, false),
        Contender::start(bench, true)
    );
    let (mut without, mut with) = (without?, with?);
    for _ in 0..TURNS {
        without.take_turn(bench.store_events).await?;
        with.take_turn(bench.store_events).await?;
    }
    let what = "CPU of a forwarded event with a store, against none";
    let ratio = with.micros() / without.micros();
    let measured = Measured::from_value("store-cpu", what, "×", ratio, &Bar::max(1.3));
    Ok(measured
        .with("with", with.text())
        .with("without", without.text()))
}

pub(crate) async fn latency(bench: &Bench) -> Result<Measured> {
    let mut rig = Rig::start(bench, Setup::default()).await?;
    let target = rig.stored.create_ingestor("latency", forwarding()).await?;
    rig.stored.link.delay_puts(PUT_DELAY);
    let ledger = SharedLedger::new(Ledger::new(vec![target]).into());
    let mut loads = Vec::new();
    for (gateway, rate) in RATES.into_iter().enumerate() {
        loads.push(rig.stored.send_to(gateway, &ledger, rate)?);
    }
    tokio::time::sleep(Duration::from_secs(30)).await;
    futures::future::join_all(loads.iter().map(Load::stop)).await;
    let acknowledged = count(ledger.lock().acknowledged());
    rig.until_requests(acknowledged).await?;

    let (ledger, received) = (ledger.lock(), rig.stored.receiver.received.lock());
    let waits = ledger.since(0).filter_map(|(number, event)| {
        let arrival = received.arrivals.get(&number)?;
        Some(millis(arrival.first_at.since(event.sent)))
    });
    let answers = ledger.since(0);
    let answers = answers.filter_map(|(_, it)| Some(millis(it.acknowledged?.since(it.sent))));
    let answer = format_number(percentile(&answers.collect(), 95));
    let what = "request to its arrival at a service at 200/s, with 50 ms added to each PUT";
    let bar = Bar::p95(250.0);
    let measured = Measured::from_samples("store-latency", what, "ms", &waits.collect(), &bar);
    let measured = measured.with("the 202", format!("p95 {answer} ms"));
    Ok(measured.without_errors(&ledger.rejections))
}
