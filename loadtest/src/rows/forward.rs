//! Measures forwarding: its CPU and its rate beside three other ways of an event, its latency, and its memory.

pub(super) mod brokers;
pub(super) mod history;
pub(super) mod init;
mod latency;
mod paced;
pub(super) mod replies;
pub(super) mod search;
mod shaped;
pub(super) mod sharing;
pub(super) mod training;

use harness::{
    clock::{Moment, millis},
    error::{Error, Result},
    objects::{DESTINATIONS, eventually},
    process::{cpu_of, memory_of},
    receiver::{HEALTHY, Receiver},
    report::{Bar, Measured, Results},
};
use serde_json::{Value, json};

use crate::{
    generator::{Requests, SendMode, Sender, Window},
    nginx::Nginx,
    rig::{Api, Bench, Rig, TIMEOUT, float, webhook},
};

const CONNECTIONS: usize = 256;

/// Number of events in one turn: some seconds of work.
const EVENTS: u64 = 100_000;

const TURNS: usize = 3;

/// An Ingestor's default share of the journal.
const FULL_SHARE_MIB: usize = 2_048;

/// Sum of the rows in docs/sizing.md#memory-budgets that a full share touches: at rest, remembered deliveries, the journal's
/// cache, a quarter of its index, and forwarding.
const MEMORY_MIB: f64 = 55.0 + 105.0 + 96.0 + 64.0 + 128.0;

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    results.add(cost(bench).await?)?;
    shaped::measure(bench, results).await?;
    paced::measure(bench, results).await?;
    latency::measure(bench, results).await?;
    results.add([memory(bench, 1, 1).await?])?;
    results.add([memory(bench, 2, 5).await?])
}

/// Returns an Ingestor that makes no Observations, and forwards to these Destinations.
pub(super) fn forwarder(name: &str, destinations: &[&str]) -> Value {
    let entries: Vec<_> = destinations
        .iter()
        .map(|it| json!({ "name": it }))
        .collect();
    chaos::bed::forwarding::forwarder(name, json!({ "destinations": entries }))
}

/// Returns the floor: an Ingestor whose filter drops all events.
fn dropper() -> Value {
    let mut ingestor = webhook("floor", None);
    ingestor["spec"]["filters"] = json!([{ "name": "none", "keepIf": "body.ref == ''" }]);
    ingestor
}

pub(super) async fn until_it_has(receiver: &Receiver, requests: u64) -> Result<()> {
    eventually("the receiver has all events", TIMEOUT, async || {
        Ok(receiver.received.lock().requests >= requests)
    })
    .await
}

/// Sums over the turns of one way.
#[derive(Default)]
struct Cost {
    events: f64,
    seconds: f64,
    cpu_seconds: f64,
}

impl Cost {
    fn per_second(&self) -> f64 {
        self.events / self.seconds
    }

    fn micros(&self) -> f64 {
        1e6 * self.cpu_seconds / self.events
    }

    fn text(&self) -> String {
        format!("{:.0} µs, {:.0}/s", self.micros(), self.per_second())
    }

    /// Sends `events` at full speed, and counts until they have ended in the journal and reached `receiver`.
    async fn add_turn(
        &mut self,
        rig: &Rig,
        (sender, events): (&mut Sender, u64),
        receiver: Option<&Receiver>,
        processes: &[u32],
    ) -> Result<()> {
        let requests = receiver.map_or(0, |it| it.received.lock().requests);
        let arrival = async {
            match receiver {
                Some(receiver) => until_it_has(receiver, requests + events).await,
                None => Ok(()),
            }
        };
        self.add_turn_until(rig, (sender, events), arrival, processes)
            .await
    }

    /// Sends `events` at full speed, and counts until they have ended in the journal and `arrival` is ready.
    async fn add_turn_until(
        &mut self,
        rig: &Rig,
        (sender, events): (&mut Sender, u64),
        arrival: impl Future<Output = Result<()>>,
        processes: &[u32],
    ) -> Result<()> {
        let cpu = || processes.iter().copied().map(cpu_of).sum::<f64>();
        let (cpu_before, start) = (cpu(), Moment::now());
        sender.send(SendMode::Closed, Window::events(events))?;
        arrival.await?;
        rig.until_drained().await?;
        self.events += float(events);
        self.seconds += start.elapsed().as_secs_f64();
        self.cpu_seconds += cpu() - cpu_before;
        Ok(())
    }
}

async fn cost(bench: &Bench) -> Result<Vec<Measured>> {
    let rig = bench.start(Api::Real, 2).await?;
    let fleet = rig.pids();
    let receiver = Receiver::start(HEALTHY)?;
    let destination = receiver.destination("service");
    rig.load.create(DESTINATIONS, &destination).await?;
    let mut to_floor = rig.create_endpoint(&dropper(), CONNECTIONS).await?;
    let forwarding = forwarder("forward", &["service"]);
    let mut to_forward = rig.create_endpoint(&forwarding, CONNECTIONS).await?;
    let nginx = Nginx::proxying(&bench.scratch, receiver.address).await?;
    let mut to_nginx = Sender::new(nginx.address, CONNECTIONS, "", Requests::github("/"));

    let [mut floor, mut forward, mut proxy, mut observed] = [(); 4].map(|()| Cost::default());
    let arrives = Some(&receiver);
    for _ in 0..TURNS {
        let turn = floor.add_turn(&rig, (&mut to_floor, EVENTS), None, &fleet);
        turn.await?;
        let turn = forward.add_turn(&rig, (&mut to_forward, EVENTS), arrives, &fleet);
        turn.await?;
        let turn = proxy.add_turn(&rig, (&mut to_nginx, EVENTS), arrives, &nginx.pids);
        turn.await?;
    }
    let keeps_up = at_half_rate(&mut to_forward, &receiver, floor.per_second()).await?;
    rig.until_drained().await?;

    let mut destination = receiver.destination("observations");
    destination["spec"] = json!({ "webhook": { "url": receiver.url() } });
    rig.load.create(DESTINATIONS, &destination).await?;
    let observing = webhook("observe", None);
    let mut to_observe = rig.create_endpoint(&observing, CONNECTIONS).await?;
    let turn = observed.add_turn(&rig, (&mut to_observe, 4_000), arrives, &fleet);
    turn.await?;

    let ratio = |row, what, value, bar| Measured::from_value(row, what, "×", value, &bar);
    let (to_floor, to_nginx) = (
        forward.micros() / floor.micros(),
        forward.micros() / proxy.micros(),
    );
    let speedup = forward.per_second() / observed.per_second();
    let what = "forwarded at full speed, to a receiver on the same CPUs";
    Ok(vec![
        Measured::from_value(
            "forward",
            what,
            "events/s",
            forward.per_second(),
            &Bar::NONE,
        ),
        ratio(
            "forward-floor",
            "CPU of a forwarded event, against one that a filter drops",
            to_floor,
            Bar::max(1.75),
        )
        .with("forwarded", forward.text())
        .with("dropped", floor.text()),
        ratio(
            "forward-nginx",
            "CPU of a forwarded event, against nginx with `proxy_pass`",
            to_nginx,
            Bar::max(2.4),
        )
        .with("nginx", proxy.text()),
        ratio(
            "forward-rate",
            "events a second to a receiver, against Observations and a `webhook`",
            speedup,
            Bar::min(10.0),
        )
        .with("Observations", format!("{:.0}/s", observed.per_second())),
        keeps_up,
    ])
}

/// Sends at half of `floor_rate`, and measures the time from the last answer until the receiver has all events.
async fn at_half_rate(
    sender: &mut Sender,
    receiver: &Receiver,
    floor_rate: f64,
) -> Result<Measured> {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a rate is positive, and far below the limit"
    )]
    let rate = (floor_rate / 2.0) as u32;
    let (requests, sent) = (receiver.received.lock().requests, sender.ledger.sent());
    let outcome = sender.send(SendMode::Open(rate), Window::seconds(0, 20))?;
    let last_answer = Moment::now();
    until_it_has(receiver, requests + sender.ledger.sent() - sent).await?;
    let what = "last request to an empty backlog, at half the rate of dropped events";
    let took = millis(last_answer.elapsed());
    let measured = Measured::from_value("forward-backlog", what, "ms", took, &Bar::max(2_000.0));
    Ok(measured
        .without_errors(&outcome.errors)
        .with("rate", format!("{rate}/s for 20 s")))
}

/// Fills the share of each Ingestor with copies for Destinations whose receiver never answers, and measures the
/// gateway's peak of memory. An Ingestor has up to eight Destinations, so ten need two.
async fn memory(bench: &Bench, ingestors: usize, destinations_each: usize) -> Result<Measured> {
    let share = format!("--journal-share-bytes={}MiB", FULL_SHARE_MIB / ingestors);
    let rig = bench.start_with(Api::Real, 2, &share).await?;
    let receiver = Receiver::start(|_| None)?;
    let mut events = 0;
    for ingestor in 0..ingestors {
        let name = |number| format!("d{ingestor}-{number}");
        let names: Vec<_> = (0..destinations_each).map(name).collect();
        for name in &names {
            let destination = receiver.destination(name);
            rig.load.create(DESTINATIONS, &destination).await?;
        }
        let names: Vec<_> = names.iter().map(String::as_str).collect();
        let manifest = forwarder(&format!("forward-{ingestor}"), &names);
        let mut sender = rig.create_endpoint(&manifest, CONNECTIONS).await?;
        fill_share(&mut sender)?;
        events += sender.ledger.acknowledged();
    }
    let peak = float(rig.node.pid().map_or(0, |pid| memory_of(pid).peak) >> 20);
    let destinations = ingestors * destinations_each;
    let row = format!("forward-memory-{destinations}");
    let what = format!(
        "gateway's memory with a dead receiver and 2 GiB waiting, Destinations: {destinations}"
    );
    let measured = Measured::from_value(&row, &what, "MiB", peak, &Bar::max(MEMORY_MIB));
    Ok(measured.with("events until the 429", events))
}

fn fill_share(sender: &mut Sender) -> Result<()> {
    for _ in 0..30 {
        let outcome = sender.send(SendMode::Closed, Window::events(EVENTS))?;
        if outcome.errors.contains_key("429") {
            return Ok(());
        }
    }
    Err(Error::new("fill an Ingestor's share: no 429 has come"))
}
