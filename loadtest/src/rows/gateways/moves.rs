//! Measures moves of large journals: after a lost disk, in a rolling update, and all to one gateway.

use std::time::Duration;

use chaos::{
    arrivals::{longest_pause, missing, overtakings},
    bed::forwarding::{DESTINATION, KEYS, Setup, unordered},
};
use harness::{
    clock::{Moment, millis},
    error::{Error, Result},
    ledger::{Ledger, SharedLedger, Target, count},
    objects::eventually,
    process::{Node, memory_of},
    report::{Bar, Measured},
    sender::Load,
};
use serde_json::json;

use super::{BACKLOG_TIMEOUT, GATEWAYS, Rig};
use crate::rig::{Bench, TIMEOUT, float};

/// Number of parts in which a history is filled. Its size is read after each.
const STEPS: u64 = 10;

/// The chart's default for `gateway.autoscaling.maxReplicas`.
const MAX_REPLICAS: usize = 6;

/// The chart's limits of memory for that many gateways with a store.
const GATEWAY_LIMIT_MIB: f64 = 4_096.0;
const CORE_LIMIT_MIB: f64 = 2_048.0;

/// Events a second for each gateway during a rolling update.
const ORDERED_RATE: u32 = 10;

impl Rig {
    /// Creates an Ingestor whose events wait, since its Destination is disabled.
    async fn create_waiting(&mut self) -> Result<Target> {
        let disabled = json!({ "enabled": false });
        self.forwarding.change_destination(disabled).await?;
        self.forwarding
            .create_ingestor("backlog", unordered())
            .await
    }

    async fn enable_destination(&self) -> Result<()> {
        let enabled = json!({ "enabled": true });
        self.forwarding.change_destination(enabled).await
    }
}

pub(crate) async fn lost_disk(bench: &Bench) -> Result<Measured> {
    let mut rig = Rig::start(bench, Setup::default()).await?;
    let target = rig.create_waiting().await?;
    let events = bench.store_mib * 1_024;
    rig.fill(&target, 0, events).await?;
    let journal_mib = rig.forwarding.status(0).await?.used_bytes >> 20;

    let lost_at = rig.forwarding.destroy(0)?;
    rig.enable_destination().await?;
    rig.until_requests(1).await?;
    let resumed = millis(lost_at.elapsed());
    let has_all =
        async || Ok(count(rig.forwarding.receiver.received.lock().arrivals.len()) == events);
    eventually("the whole backlog has arrived", BACKLOG_TIMEOUT, has_all).await?;

    let size = bench.store_mib;
    let what = format!("lost disk with {size} MiB of backlog: time until delivery resumes");
    let measured = Measured::from_value("store-loss", &what, "ms", resumed, &Bar::max(60_000.0));
    Ok(measured
        .with("journal", format!("{events} events, {journal_mib} MiB"))
        .with(
            "all have arrived after",
            format!("{:.1?}", lost_at.elapsed()),
        ))
}

pub(crate) async fn rolling(bench: &Bench) -> Result<Vec<Measured>> {
    let flags = ["--history-bytes=4GiB".to_owned()].to_vec();
    let setup = Setup {
        flags,
        ..Setup::default()
    };
    let mut rig = Rig::start(bench, setup).await?;
    let history_mib = fill_history(&mut rig, bench.store_mib).await?;
    let entry = json!({ "name": DESTINATION, "key": "body.key", "ordered": true });
    let output = json!({ "destinations": [entry], "keepFor": "1h" });
    let target = rig.forwarding.create_ingestor("ordered", output).await?;
    let ledger = SharedLedger::new(Ledger::new(vec![target]).into());
    let mut loads = Vec::new();
    for gateway in 0..GATEWAYS {
        loads.push(rig.forwarding.send_to(gateway, &ledger, ORDERED_RATE)?);
    }
    rig.until_requests(100).await?;

    let began_at = Moment::now();
    for gateway in (0..GATEWAYS).rev() {
        rig.forwarding.gateway(gateway)?.drain(TIMEOUT).await?;
        rig.forwarding.restart(gateway).await?;
        rig.forwarding.until_available(gateway).await?;
    }
    // The last pause ends only with a request.
    rig.until_requests(rig.requests() + 100).await?;
    let ended_at = Moment::now();
    futures::future::join_all(loads.iter().map(Load::stop)).await;
    let received = &rig.forwarding.receiver.received;
    let has_all = async || Ok(missing(&ledger.lock(), &received.lock()).is_empty());
    eventually("every acknowledged event has arrived", TIMEOUT, has_all).await?;

    let (ledger, received) = (ledger.lock(), received.lock());
    if let Some(wrong) = overtakings(ledger.since(0), &received, KEYS, &[])
        .into_iter()
        .flatten()
        .next()
    {
        return Err(Error::new(format!("check the order: {wrong}")));
    }
    let pause = millis(longest_pause(&received.request_times, began_at, ended_at));
    let repeats = float(received.requests - count(received.arrivals.len()));
    let update = format!("rolling update with {} MiB of history", bench.store_mib);
    let measured = |what: &str, unit, value, most| {
        let what = format!("{update}: {what}");
        Measured::from_value("store-rolling", &what, unit, value, &Bar::max(most))
    };
    Ok(vec![
        measured("longest pause of ordered events", "ms", pause, 10_000.0)
            .with("history", format!("{history_mib} MiB")),
        measured("events that arrive again", "", repeats, 0.0)
            .with("acknowledged", ledger.acknowledged()),
    ])
}

/// Sends events to the first gateway until its history has `mib`; returns its size.
async fn fill_history(rig: &mut Rig, mib: u64) -> Result<u64> {
    let output = json!({ "keepFor": "1h" });
    // Each step has an Ingestor of its own, since a sender's delivery ids begin with 0.
    for step in 0..2 * STEPS {
        let name = format!("kept-{step}");
        let target = rig
            .forwarding
            .create_ingestor(&name, output.clone())
            .await?;
        rig.fill(&target, 0, mib * 1_024 / STEPS).await?;
        // The history is written once a second.
        tokio::time::sleep(Duration::from_secs(1)).await;
        let size = rig.forwarding.status(0).await?.history_bytes >> 20;
        if size >= mib {
            return Ok(size);
        }
    }
    Err(Error::new("fill a history: it doesn't grow"))
}

pub(crate) async fn memory(bench: &Bench) -> Result<Vec<Measured>> {
    let setup = Setup {
        gateways: MAX_REPLICAS,
        ..Setup::default()
    };
    let mut rig = Rig::start(bench, setup).await?;
    let target = rig.create_waiting().await?;
    let each = bench.store_mib * 1_024 / count(MAX_REPLICAS);
    for gateway in 0..MAX_REPLICAS {
        rig.fill(&target, gateway, each).await?;
    }
    let peak_mib = |node: &Node| float(node.pid().map_or(0, |pid| memory_of(pid).peak) >> 20);
    let with_one = peak_mib(&rig.forwarding.fleet.gateway);

    for gateway in 1..MAX_REPLICAS {
        rig.forwarding.destroy(gateway)?;
    }
    rig.forwarding.until_adopted(0, MAX_REPLICAS - 1).await?;
    rig.enable_destination().await?;
    rig.until_requests(each * count(MAX_REPLICAS)).await?;

    let fleet = &rig.forwarding.fleet;
    let core = fleet.cores.iter().map(peak_mib).fold(0.0, f64::max);
    let journals = format!(
        "{MAX_REPLICAS} journals with {} MiB of backlog",
        bench.store_mib
    );
    let measured = |what: String, value, most| {
        Measured::from_value("store-memory", &what, "MiB", value, &Bar::max(most))
    };
    let gateway = peak_mib(&fleet.gateway);
    Ok(vec![
        measured(
            format!("memory of a gateway that adopts and sends {journals}"),
            gateway,
            GATEWAY_LIMIT_MIB,
        )
        .with("with only its own journal", format!("{with_one} MiB")),
        measured(
            format!("memory of a core that follows {journals}"),
            core,
            CORE_LIMIT_MIB,
        ),
    ])
}
