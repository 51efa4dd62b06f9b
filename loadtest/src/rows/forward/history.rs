//! Measures what the history costs: beside forwarding, for the rest of a gateway, and in a search.

use std::{fs, process::Command};

use harness::{
    clock::{Moment, millis},
    error::{Attempt as _, Error, Result},
    objects::DESTINATIONS,
    process::{flag, memory_of},
    receiver::{HEALTHY, Receiver},
    report::{Bar, Measured, Results},
};
use serde_json::{Value, json};

use super::{CONNECTIONS, Cost, EVENTS, TURNS, forwarder};
use crate::{
    generator::{SendMode, Sender, Window},
    rig::{Api, Bench, Rig, float, webhook},
};

const FLAGS: &str = "--journal-share-bytes=8GiB --history-bytes=2GiB";

/// Number of events that make a history of some 500 MiB.
const KEPT_EVENTS: u64 = 380_000;

/// Number of times that a start or a search is timed. The shortest counts.
const REPEATS: usize = 3;

/// Notes that may come with any empty result. Another note means that the search was partial.
const EMPTY_RESULT_NOTES: [&str; 2] = ["has all events of", "has refused requests"];

pub(crate) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    results.add([cpu(bench).await?])?;
    let (without, _) = footprint(bench, false).await?;
    let (with, searches) = footprint(bench, true).await?;
    let ratio = |row, what, with: f64, without: f64, unit: &str| {
        Measured::from_value(row, what, "×", with / without, &Bar::max(1.2))
            .with("without", format!("{without:.0} {unit}"))
    };
    let (start, written) = (
        "start with 500 MiB of history, against none",
        "bytes written for other events with 500 MiB of history, against none",
    );
    let (memory, more_mib) = (
        "memory that 500 MiB of history add",
        with.memory_mib - without.memory_mib,
    );
    results.add([
        ratio(
            "history-start",
            start,
            with.start_ms,
            without.start_ms,
            "ms",
        )
        .with("history", format!("{} MiB", with.history_mib)),
        ratio(
            "history-written",
            written,
            with.written_mib,
            without.written_mib,
            "MiB",
        ),
        Measured::from_value("history-memory", memory, "MiB", more_mib, &Bar::max(10.0)),
    ])?;
    if let [small, large] = &searches[..] {
        let what = "`history list --where` over ten times the events";
        let text =
            |it: &Search| format!("{:.0} ms, {:.0} MiB more at the peak", it.ms, it.peak_mib);
        let row = Measured::from_value(
            "history-search",
            what,
            "×",
            large.ms / small.ms,
            &Bar::max(12.0),
        );
        results.add([row
            .with("38,000 events", text(small))
            .with("380,000 events", text(large))])?;
    }
    Ok(())
}

fn keeping(mut ingestor: Value) -> Value {
    ingestor["spec"]["output"]["keepFor"] = json!("72h");
    ingestor
}

/// Returns an Ingestor whose filter drops all events, so that they leave the journal at once.
fn dropping(name: &str) -> Value {
    let mut ingestor = webhook(name, None);
    ingestor["spec"]["filters"] = json!([{ "name": "none", "keepIf": "false" }]);
    ingestor
}

async fn cpu(bench: &Bench) -> Result<Measured> {
    let rig = bench.start_with(Api::Real, 2, FLAGS).await?;
    let fleet = rig.pids();
    let receiver = Receiver::start(HEALTHY)?;
    let destination = receiver.destination("service");
    rig.load.create(DESTINATIONS, &destination).await?;
    let manifests = [
        forwarder("forward", &["service"]),
        keeping(forwarder("keep", &["service"])),
    ];
    let mut ways = Vec::new();
    for manifest in &manifests {
        ways.push((
            rig.create_endpoint(manifest, CONNECTIONS).await?,
            Cost::default(),
        ));
    }
    for _ in 0..TURNS {
        for (sender, cost) in &mut ways {
            cost.add_turn(&rig, (sender, EVENTS), Some(&receiver), &fleet)
                .await?;
        }
    }
    let (forward, keep) = (&ways[0].1, &ways[1].1);
    let (what, ratio) = (
        "CPU of a forwarded event with `keepFor`, against one without",
        keep.micros() / forward.micros(),
    );
    let row = Measured::from_value("history-cpu", what, "×", ratio, &Bar::max(1.25));
    Ok(row
        .with("with", keep.text())
        .with("without", forward.text()))
}

struct Footprint {
    history_mib: u64,
    start_ms: f64,
    /// Resident memory after the start.
    memory_mib: f64,
    /// Bytes that the gateway writes for the events of another Ingestor.
    written_mib: f64,
}

struct Search {
    ms: f64,
    /// Growth of the gateway's resident memory while it searches.
    peak_mib: f64,
}

/// Sends the same events with or without `keepFor`, searches them on the way, and restarts the gateway.
async fn footprint(bench: &Bench, keeps: bool) -> Result<(Footprint, Vec<Search>)> {
    let mut rig = bench.start_with(Api::Real, 2, FLAGS).await?;
    let manifest = if keeps {
        keeping(dropping("kept"))
    } else {
        dropping("kept")
    };
    let mut sender = rig.create_endpoint(&manifest, CONNECTIONS).await?;
    let mut searches = Vec::new();
    for events in [KEPT_EVENTS / 10, KEPT_EVENTS / 10 * 9] {
        send(&rig, &mut sender, events).await?;
        if keeps {
            searches.push(search(bench, &rig)?);
        }
    }
    drop(sender);
    let (mut start_ms, mut memory_mib) = (f64::MAX, f64::MAX);
    for _ in 0..REPEATS {
        rig.restart().await?;
        start_ms = start_ms.min(millis(rig.started_in));
        memory_mib = memory_mib.min(mib(memory_of(pid(&rig)).current));
    }
    let mut other = rig.create_endpoint(&dropping("other"), CONNECTIONS).await?;
    let written_before = rig.io_counter("write_bytes")?;
    send(&rig, &mut other, 2 * EVENTS).await?;
    let files = fs::read_dir(rig.data.join("history")).attempt("list the history")?;
    let history_bytes: u64 = files
        .flatten()
        .flat_map(|it| it.metadata())
        .map(|it| it.len())
        .sum();
    let footprint = Footprint {
        history_mib: history_bytes >> 20,
        start_ms,
        memory_mib,
        written_mib: mib(rig.io_counter("write_bytes")? - written_before),
    };
    Ok((footprint, searches))
}

async fn send(rig: &Rig, sender: &mut Sender, events: u64) -> Result<()> {
    sender.send(SendMode::Closed, Window::events(events))?;
    rig.until_drained().await
}

/// Runs a search that parses every event, and finds none.
fn search(bench: &Bench, rig: &Rig) -> Result<Search> {
    let mut command = Command::new(&bench.binary);
    command.args([
        "history",
        "list",
        "--ingestor=load/kept",
        "--where=body.ref == ''",
    ]);
    command.arg(flag("data-dir", &rig.data));
    let before = rig.reset_peak_memory()?;
    let mut ms = f64::MAX;
    for _ in 0..REPEATS {
        let start = Moment::now();
        let output = command.output().attempt("run history list")?;
        ms = ms.min(millis(start.elapsed()));
        let notes = String::from_utf8_lossy(&output.stderr);
        let explains = |note: &str| EMPTY_RESULT_NOTES.iter().any(|it| note.contains(it));
        let is_whole = notes.lines().all(explains);
        if output.stdout != b"No events.\n" || !is_whole {
            return Err(Error::new(format!("search the history: {output:?}")));
        }
    }
    let peak_mib = mib(memory_of(pid(rig)).peak.saturating_sub(before));
    Ok(Search { ms, peak_mib })
}

fn pid(rig: &Rig) -> u32 {
    rig.node.pid().unwrap_or_default()
}

fn mib(bytes: u64) -> f64 {
    float(bytes) / float(1 << 20)
}
