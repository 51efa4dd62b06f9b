//! Measures the CPU and the rates of each system in a burst of some seconds, during which a backlog may grow.

use std::time::Duration;

use harness::{
    clock::Moment,
    error::{Attempt as _, Result},
    process::proportional_memory_of,
    report::{Bar, Measured, format_number, percentile},
};

use super::{
    Running, System,
    on_jetstream::{Bus, SyncInterval},
};
use crate::{
    generator::{SendMode, Window},
    rig::{Bench, float},
    rows::gateways::require_no_errors,
};

/// Every second round takes the systems in reverse order.
const ROUNDS: usize = 3;

pub(super) const WARM_UP: Window = Window {
    at_most: 2_000,
    ..Window::seconds(0, 1)
};

pub(super) const BURST: Window = Window {
    at_most: 100_000,
    ..Window::seconds(0, 8)
};

/// Time after the last delivery whose CPU still counts: acknowledgements and statuses follow it.
pub(super) const SETTLING: Duration = Duration::from_secs(1);

/// Events a second at which the time to the service is measured. Every system keeps up with that.
const LIGHT_RATE: u32 = 100;

const fn bus(servers: usize, sync: SyncInterval) -> Bus {
    Bus { servers, sync }
}

pub(super) const SYNCED_REPLICAS: Bus = bus(3, SyncInterval::Always);
pub(super) const UNSYNCED_REPLICAS: Bus = bus(3, SyncInterval::Default);

/// Zen Fabric comes first and Bento second, here and in [`REPLICATED`].
pub(super) const SINGLE: [(System, &str); 4] = [
    (
        System::ZenFabric,
        "Zen Fabric, which syncs all waiting requests together",
    ),
    (
        System::Bento(bus(1, SyncInterval::Always)),
        "Bento, which syncs up to 128 requests or 100 ms together",
    ),
    (
        System::ArgoEvents(bus(1, SyncInterval::Always)),
        "Argo Events, which syncs each request",
    ),
    (
        System::ArgoEvents(bus(1, SyncInterval::Default)),
        "Argo Events, which syncs every 2 minutes, as NATS does by default",
    ),
];

pub(super) const REPLICATED: [(System, &str); 3] = [
    (
        System::ZenFabricWithStore,
        "Zen Fabric, with one copy on its volume and one in SeaweedFS, which doesn't sync it",
    ),
    (
        System::Bento(SYNCED_REPLICAS),
        "Bento, with three copies in JetStream, each synced",
    ),
    (
        System::ArgoEvents(UNSYNCED_REPLICAS),
        "Argo Events, with three copies in JetStream, synced every 2 minutes",
    ),
];

/// Figures of one burst. The CPU is that for one event.
pub(super) struct Burst {
    accepted_per_second: f64,
    pub(super) delivered_per_second: f64,
    own_cpu_micros: f64,
    /// With the store or the broker.
    cpu_micros: f64,
    memory_mib: f64,
}

fn median(bursts: &[Burst], figure: fn(&Burst) -> f64) -> f64 {
    percentile(&bursts.iter().map(figure).collect(), 50)
}

pub(crate) fn figures(row: &str, what: &str, result: String) -> Measured {
    Measured {
        row: row.to_owned(),
        what: what.to_owned(),
        result,
        ..Measured::default()
    }
}

fn rates(bursts: &[Burst]) -> String {
    format!(
        "accepts {:.0}/s, delivers {:.0}/s, {:.0} µs of CPU for each",
        median(bursts, |it| it.accepted_per_second),
        median(bursts, |it| it.delivered_per_second),
        median(bursts, |it| it.cpu_micros),
    )
}

/// Compares the CPU of the first system with that of the second.
fn against_bento(row: &str, what: &str, bursts: &[Vec<Burst>]) -> Measured {
    let rounds = bursts[0].iter().zip(&bursts[1]);
    let ratios = rounds.map(|(own, bento)| own.cpu_micros / bento.cpu_micros);
    Measured::from_rounds(row, what, &ratios.collect::<Vec<_>>(), &Bar::NONE)
}

/// Returns the indexes of so many systems, in the order in which they take their turns.
pub(super) fn turns(systems: usize) -> impl Iterator<Item = usize> {
    let round = move |round: usize| {
        let is_reversed = round % 2 == 1;
        (0..systems).map(move |at| if is_reversed { systems - 1 - at } else { at })
    };
    (0..ROUNDS).flat_map(round)
}

/// Starts each system afresh for each of its bursts.
pub(crate) async fn measure(bench: &Bench) -> Result<Vec<Measured>> {
    let mut bursts = SINGLE.map(|_| Vec::new());
    for index in turns(SINGLE.len()) {
        let mut running = start_warm(bench, SINGLE[index].0).await?;
        bursts[index].push(send_burst(&mut running, BURST).await?);
    }
    let describe = |((_, what), bursts): (&(_, &str), &Vec<Burst>)| {
        let memory = median(bursts, |it| it.memory_mib);
        figures("peers", what, format!("{}, {memory:.0} MiB", rates(bursts)))
    };
    let what = "CPU of a forwarded event, divided by Bento's";
    let ratio = against_bento("peers-bento", what, &bursts);
    let described = SINGLE.iter().zip(&bursts).map(describe);
    Ok(described.chain([ratio]).collect())
}

/// Starts each system once, because a store takes half a minute for that.
pub(crate) async fn measure_replicated(bench: &Bench) -> Result<Vec<Measured>> {
    let (row, mut systems) = ("peers-replicated", Vec::new());
    for (system, _) in REPLICATED {
        systems.push(start_warm(bench, system).await?);
    }
    let mut bursts = REPLICATED.map(|_| Vec::new());
    for index in turns(REPLICATED.len()) {
        bursts[index].push(send_burst(&mut systems[index], BURST).await?);
    }
    let mut results = Vec::new();
    for (index, (_, what)) in REPLICATED.into_iter().enumerate() {
        let (running, bursts) = (&mut systems[index], &bursts[index]);
        let first = running.sender.ledger.sent();
        let light_load = running
            .sender
            .send(SendMode::Open(LIGHT_RATE), Window::seconds(0, 10));
        require_no_errors(&light_load?)?;
        running.until_delivered().await?;
        let delays = running.delays_since(first);
        let [p50, p99] = [50, 99].map(|percent| format_number(percentile(&delays, percent)));
        let result = format!(
            "{} ({:.0} without the store or broker); at {LIGHT_RATE}/s, p50 {p50} ms and p99 {p99} ms to the service",
            rates(bursts),
            median(bursts, |it| it.own_cpu_micros),
        );
        results.push(figures(row, what, result));
    }
    let what = "CPU of a forwarded event with SeaweedFS, divided by Bento's with NATS";
    results.push(against_bento(row, what, &bursts));
    Ok(results)
}

pub(super) async fn start_warm(bench: &Bench, system: System) -> Result<Running> {
    let mut running = system.start(bench).await?;
    let warm_up = send_burst(&mut running, WARM_UP).await;
    warm_up.attempt(format!("warm {system:?} up"))?;
    Ok(running)
}

/// Sends at full speed. Fails unless each request is acknowledged, and each event arrives.
pub(super) async fn send_burst(running: &mut Running, window: Window) -> Result<Burst> {
    let (cpu_before, sent_before) = (running.cpu(), running.sender.ledger.sent());
    let start = Moment::now();
    let outcome = running.sender.send(SendMode::Closed, window)?;
    require_no_errors(&outcome)?;
    let pids = running.pids.iter().chain(&running.storage_pids);
    let memory: u64 = pids.copied().map(proportional_memory_of).sum();
    running.until_delivered().await?;
    let events = float(running.sender.ledger.sent() - sent_before);
    let seconds = start.elapsed().as_secs_f64();
    tokio::time::sleep(SETTLING).await;
    let cpu_after = running.cpu();
    let [own, storage] = [0, 1].map(|part| 1e6 * (cpu_after[part] - cpu_before[part]) / events);
    Ok(Burst {
        accepted_per_second: events / outcome.elapsed.as_secs_f64(),
        delivered_per_second: events / seconds,
        own_cpu_micros: own,
        cpu_micros: own + storage,
        memory_mib: float(memory >> 20),
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_second_round_is_reversed() {
        let turns: Vec<_> = super::turns(3).collect();
        assert_eq!(turns, [0, 1, 2, 2, 1, 0, 0, 1, 2]);
    }
}
