//! Measures ten Destinations that get every Observation, with a real kube-apiserver: how soon their receivers have
//! it, and how much they slow the writing of Observations.

use std::{sync::Arc, time::Duration};

use axum::{Json, Router, routing::post};
use base::tasks::Tasks;
use harness::{
    clock::{Moment, millis},
    error::{Attempt as _, Result},
    objects::{DESTINATIONS, INGESTORS},
    report::{Bar, Measured, Results, percentile},
};
use serde::Deserialize;
use serde_json::json;

use super::visible::{Arrivals, all_seen, watch};
use crate::{
    generator::{SendMode, Window},
    rig::{Api, Bench, Rig, webhook},
};

const RECEIVERS: usize = 10;

/// Number of Observations that one turn writes: some seconds of work.
const EVENTS: u64 = 4_000;

/// Number of turns with Destinations. Each is compared with the turns without them before and after it, since the
/// API server gets slower as it fills.
const TURNS: usize = 5;

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    results.add([latency(bench).await?])?;
    results.add([write_rate(bench).await?])
}

async fn latency(bench: &Bench) -> Result<Measured> {
    let rig = bench.start(Api::Real, 1).await?;
    let (visible, tasks) = (Arrivals::default(), Tasks::new());
    let receivers = start_receivers(&rig, &tasks).await?;
    watch(&rig.load, &visible, &tasks);
    let mut sender = rig.create_endpoint(&webhook("load", None), 16).await?;
    let outcome = sender.send(SendMode::Open(200), Window::seconds(5, 30))?;
    for arrivals in receivers.iter().chain([&visible]) {
        all_seen(arrivals, sender.ledger.acknowledged()).await?;
    }
    tasks.stop(Duration::from_secs(1)).await.ok();
    let mut waits = Vec::new();
    for (id, visible) in visible.lock().iter() {
        let received = receivers.iter().filter_map(|it| it.lock().get(id).copied());
        waits.extend(received.map(|at| millis(at.since(*visible))));
    }
    let what = "visible Observation to the receivers of ten Destinations at 200/s";
    let waits = waits.into_iter().collect();
    let measured = Measured::from_samples("sent", what, "ms", &waits, &Bar::p95(50.0));
    Ok(measured.without_errors(&outcome.errors))
}

async fn write_rate(bench: &Bench) -> Result<Measured> {
    let rig = bench.start(Api::Real, 1).await?;
    let (mut ratios, mut turns) = (Vec::new(), Vec::new());
    let mut before = write_backlog(&rig, "alone").await?;
    for turn in 0..TURNS {
        let tasks = Tasks::new();
        let receivers = start_receivers(&rig, &tasks).await?;
        let followed = write_backlog(&rig, &format!("followed-{turn}")).await?;
        for (number, arrivals) in receivers.iter().enumerate() {
            all_seen(arrivals, EVENTS.try_into().unwrap_or_default()).await?;
            rig.load.delete(DESTINATIONS, &format!("d{number}")).await?;
        }
        tasks.stop(Duration::from_secs(1)).await.ok();
        let after = write_backlog(&rig, &format!("alone-{turn}")).await?;
        let alone = f64::midpoint(before, after);
        ratios.push(followed / alone);
        turns.push(format!("{followed:.0}/s against {alone:.0}/s"));
        before = after;
    }
    let ratio = percentile(&ratios.into_iter().collect(), 50);
    let measured = Measured {
        row: "sent-writes".to_owned(),
        what: "Observations written while ten Destinations get each".to_owned(),
        bar: "≥ 0.9 × as fast as without".to_owned(),
        result: format!("{ratio:.2} ×, the median of {TURNS} turns"),
        met: Some(ratio >= 0.9),
        details: Vec::new(),
    };
    Ok(measured.with("turns", turns.join(", ")))
}

/// Lets events wait in a new, paused Ingestor, and returns how many Observations a second are then written.
async fn write_backlog(rig: &Rig, name: &str) -> Result<f64> {
    let mut sender = rig.create_endpoint(&webhook(name, Some(0)), 64).await?;
    sender.send(SendMode::Closed, Window::events(EVENTS))?;
    let resume = json!({ "spec": { "output": { "observation": { "maxPerMinute": null } } } });
    rig.load.merge(INGESTORS, name, &resume).await?;
    let uid = &sender.ledger.targets[0].uid;
    let rate = rig.rate(uid, EVENTS, |tally| tally.observed).await?;
    rig.until_drained().await?;
    Ok(rate)
}

/// Starts the receivers, each with a Destination. Returns when each of them gets which event.
async fn start_receivers(rig: &Rig, tasks: &Tasks) -> Result<Vec<Arrivals>> {
    let mut receivers = Vec::new();
    for number in 0..RECEIVERS {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
        let listener = listener.attempt("open a receiver's port")?;
        let address = listener.local_addr().attempt("open a receiver's port")?;
        let arrivals = Arrivals::default();
        receivers.push(Arc::clone(&arrivals));
        let receive = async move |Json(events): Json<Vec<CloudEvent>>| {
            let (now, mut arrivals) = (Moment::now(), arrivals.lock());
            for event in events {
                let id = event.data.metadata.annotations.event_id;
                arrivals.entry(id).or_insert(now);
            }
        };
        let serving = axum::serve(listener, Router::new().route("/", post(receive)));
        let serving = serving.with_graceful_shutdown(tasks.token().cancelled_owned());
        // What fails here is missing in the result.
        tasks.spawn("receiver", async move { drop(serving.await) });
        let destination = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
            "metadata": { "name": format!("d{number}") },
            "spec": { "webhook": { "url": format!("http://{address}/"), "batch": 100 } },
        });
        rig.load.create(DESTINATIONS, &destination).await?;
    }
    Ok(receivers)
}

/// The path to an event's id. Receivers parse no more, since they share the CPU with what is measured.
#[derive(Deserialize)]
struct CloudEvent {
    data: Observation,
}

#[derive(Deserialize)]
struct Observation {
    metadata: Metadata,
}

#[derive(Deserialize)]
struct Metadata {
    annotations: Annotations,
}

#[derive(Deserialize)]
struct Annotations {
    #[serde(rename = "zen.io/event-id")]
    event_id: String,
}
