//! Measures the set-up that the manual recommends: three gateways with ring and store, `sign` and `keepFor`.

mod bill;
pub(crate) mod lasting;
pub(crate) mod real_day;

use std::{rc::Rc, sync::Arc, time::Duration};

use chaos::bed::forwarding::{ForwardingFleet, Setup, unordered};
use cluster::store::{Link, Traffic};
use harness::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
    process::Node,
    report::{Bar, Measured, Results, format_number, percentile},
};
use serde_json::json;

use super::{
    Running,
    burst::{REPLICATED, SETTLING, WARM_UP, figures, send_burst, turns},
    on_jetstream,
};
use crate::{
    generator::{Requests, SendMode, Sender, Window},
    rig::{Bench, float, path_of},
    rows::gateways::{Rig, require_no_errors},
};

const OURS: &str = "Zen Fabric: three gateways with ring, store, `sign` and `keepFor`";

const CONNECTIONS: usize = 512;

/// A burst's size. Each journal gets about 100 MB, so that a checkpoint follows at once.
#[derive(Clone, Copy, Debug)]
struct Load {
    events: u64,
    body_bytes: usize,
}

const SMALL: Load = Load {
    events: 66_000,
    body_bytes: 1_024,
};

const LARGE: Load = Load {
    events: 12_000,
    body_bytes: 8 * 1_024,
};

/// Bytes of commits behind a journal's checkpoint that don't belong to a burst: its last marks.
const SETTLED_BYTES: u64 = 1 << 20;

/// Time within which a checkpoint follows a burst, if that was large enough.
const CHECKPOINT_WITHIN: Duration = Duration::from_secs(20);

/// Number of times that a burst is sent before its checkpoints are given up.
const MAX_BURSTS: usize = 3;

/// Figures of one turn. The CPU and the bytes are those of one event.
struct Turn {
    delivered_per_second: f64,
    cpu_micros: f64,
    storage_cpu_micros: f64,
    uploaded_bytes: f64,
    repeats: u64,
}

/// Name of the Ingestor that [`start_fleet`] creates.
pub(crate) const INGESTOR: &str = "production";

/// Starts the fleet, and returns it with a sender of bodies of this size to all its gateways.
pub(crate) async fn start_fleet(bench: &Bench, body_bytes: usize) -> Result<(Rig, Sender)> {
    let setup = Setup {
        has_ring: true,
        flags: vec!["--history-bytes=2GiB".to_owned()],
        ..Setup::default()
    };
    let mut rig = Rig::start(bench, setup).await?;
    let forwarding = &mut rig.forwarding;
    let mut output = unordered();
    output["keepFor"] = json!("72h");
    let target = forwarding.create_ingestor(INGESTOR, output).await?;
    let requests = Requests::github_varied(&path_of(&target.name), body_bytes);
    let sender = sender_to_ring(forwarding, &target.uid, requests).await?;
    Ok((rig, sender))
}

/// Waits until all gateways have their journals and form a ring, and returns a sender to all of them.
async fn sender_to_ring(
    forwarding: &mut ForwardingFleet,
    uid: &str,
    requests: Requests,
) -> Result<Sender> {
    let gateways = forwarding.fleet.gateways().count();
    for number in 0..gateways {
        forwarding.until_available(number).await?;
    }
    forwarding.fleet.until_ring_is_complete().await?;
    let addresses = forwarding.fleet.gateways().map(|it| it.address("gateway"));
    let mut addresses = addresses.collect::<Result<Vec<_>>>()?;
    let mut sender = Sender::new(addresses.remove(0), CONNECTIONS, uid, requests);
    sender.other_gateways = addresses;
    Ok(sender)
}

async fn start_ours(bench: &Bench, load: Load) -> Result<Running> {
    let (rig, sender) = Box::pin(start_fleet(bench, load.body_bytes)).await?;
    warm(running_fleet(rig, sender).0).await
}

/// The fleet ends when both results are dropped.
fn running_fleet(mut rig: Rig, sender: Sender) -> (Running, Rc<Rig>) {
    let fleet = &mut rig.forwarding.fleet;
    let mut pids: Vec<_> = fleet.cores.iter().filter_map(Node::pid).collect();
    pids.extend(fleet.gateways().filter_map(|it| it.pid()));
    let rig = Rc::new(rig);
    let counted = Rc::clone(&rig);
    let traffic = move || counted.forwarding.link().map(Link::traffic);
    let running = Running {
        sender,
        received: Arc::clone(&rig.forwarding.receiver.received),
        pids,
        storage_pids: rig.forwarding.store_pid().into_iter().collect(),
        traffic: Some(Box::new(move || traffic().unwrap_or_default())),
        _processes: Box::new(Rc::clone(&rig)),
    };
    (running, rig)
}

async fn start_bento(bench: &Bench, load: Load) -> Result<Running> {
    let mut running = REPLICATED[1].0.start(bench).await?;
    running.sender.requests = Requests::github_varied(&on_jetstream::path_of(0), load.body_bytes);
    running.sender.connections = CONNECTIONS;
    warm(running).await
}

async fn warm(mut running: Running) -> Result<Running> {
    let warm_up = send_burst(&mut running, WARM_UP).await;
    warm_up.attempt("warm a system up")?;
    Ok(running)
}

/// Totals since a system's start.
struct Counters {
    cpu: [f64; 2],
    uploaded_bytes: u64,
    sent: u64,
    repeats: u64,
}

impl Running {
    fn counters(&self) -> Counters {
        Counters {
            cpu: self.cpu(),
            uploaded_bytes: self.store_traffic().uploaded_bytes,
            sent: self.sender.ledger.sent(),
            repeats: self.repeats(),
        }
    }

    fn turn_since(&self, before: &Counters, seconds: f64) -> Turn {
        let now = self.counters();
        let events = float(now.sent - before.sent);
        let [own, storage] = [0, 1].map(|it| 1e6 * (now.cpu[it] - before.cpu[it]) / events);
        Turn {
            delivered_per_second: events / seconds,
            cpu_micros: own + storage,
            storage_cpu_micros: storage,
            uploaded_bytes: float(now.uploaded_bytes - before.uploaded_bytes) / events,
            repeats: now.repeats - before.repeats,
        }
    }

    fn store_traffic(&self) -> Traffic {
        self.traffic.as_ref().map(|it| it()).unwrap_or_default()
    }

    fn repeats(&self) -> u64 {
        let received = self.received.lock();
        received.requests - received.arrivals.len() as u64
    }

    /// Returns whether each journal has had a checkpoint since the burst.
    async fn wait_for_checkpoints(&self) -> bool {
        let start = Moment::now();
        loop {
            tokio::time::sleep(SETTLING).await;
            let behind = self.store_traffic().bytes_since_checkpoint;
            if behind.values().all(|bytes| *bytes < SETTLED_BYTES) {
                // The replaced commits are deleted.
                tokio::time::sleep(bill::CLEANUP).await;
                return true;
            }
            if start.elapsed() > CHECKPOINT_WITHIN {
                return false;
            }
        }
    }
}

/// Sends a burst, and counts until its checkpoints are written. If a checkpoint came in its middle, the rest would wait
/// for a later one, so the burst is sent again.
async fn take_turn(running: &mut Running, load: Load) -> Result<Turn> {
    let before = running.counters();
    let mut seconds = 0.0;
    for _ in 0..MAX_BURSTS {
        let start = Moment::now();
        let window = Window::events(load.events);
        require_no_errors(&running.sender.send(SendMode::Closed, window)?)?;
        running.until_delivered().await?;
        seconds += start.elapsed().as_secs_f64();
        if running.wait_for_checkpoints().await {
            return Ok(running.turn_since(&before, seconds));
        }
    }
    Err(Error::new(format!(
        "count the checkpoints of a burst: {MAX_BURSTS} ended without one"
    )))
}

/// Gives each figure from its lowest turn to its highest.
fn describe(turns: &[Turn]) -> String {
    let range = |figure: fn(&Turn) -> f64| {
        let figures = turns.iter().map(figure).collect();
        let ends = [0, 100].map(|percent| format_number(percentile(&figures, percent)));
        ends.join(" to ")
    };
    let uploads = if turns.iter().any(|it| it.uploaded_bytes > 0.0) {
        format!(
            ", {} KiB of uploads",
            range(|it| it.uploaded_bytes / 1_024.0)
        )
    } else {
        String::new()
    };
    format!(
        "delivers {}/s, with {} µs of CPU for each ({} in the store or broker){uploads}; {} arrive twice",
        range(|it| it.delivered_per_second),
        range(|it| it.cpu_micros),
        range(|it| it.storage_cpu_micros),
        turns.iter().map(|it| it.repeats).sum::<u64>(),
    )
}

/// Compares the turns of Zen Fabric with Bento's.
fn summarize(row: &str, [ours, bento]: &[Vec<Turn>; 2]) -> [Measured; 4] {
    let ratio = |what, figure: fn(&Turn) -> f64| {
        let rounds = ours.iter().zip(bento);
        let ratios = rounds.map(|(ours, bento)| figure(ours) / figure(bento));
        Measured::from_rounds(row, what, &ratios.collect::<Vec<_>>(), &Bar::NONE)
    };
    [
        figures(row, OURS, describe(ours)),
        figures(row, REPLICATED[1].1, describe(bento)),
        ratio("CPU of an event, divided by Bento's", |it| it.cpu_micros),
        ratio("events a second, divided by Bento's", |it| {
            it.delivered_per_second
        }),
    ]
}

/// Lets both systems take turns, and returns them.
async fn compare(
    bench: &Bench,
    (row, load): (&str, Load),
    results: &mut Results,
) -> Result<[Running; 2]> {
    let mut systems = [
        start_ours(bench, load).await?,
        start_bento(bench, load).await?,
    ];
    let mut taken = [Vec::new(), Vec::new()];
    for index in turns(systems.len()) {
        taken[index].push(take_turn(&mut systems[index], load).await?);
    }
    results.add(summarize(row, &taken))?;
    Ok(systems)
}

pub(crate) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let [mut ours, bento] = compare(bench, (bill::ROW, SMALL), results).await?;
    results.add([bill::delay_of_bento(bento).await?])?;
    bill::measure(&mut ours, results).await
}

pub(crate) async fn measure_large(bench: &Bench, results: &mut Results) -> Result<()> {
    let compared = compare(bench, ("production-8k", LARGE), results);
    compared.await.map(drop)
}
