//! Measures a core's memory with many open findings, and how soon an alert's end reaches a receiver among them.
//!
//! The API server is a real one, since the writer of an end lists its alert's Observations by a label.

use std::{sync::Arc, time::Duration};

use axum::{Json, Router, routing::post};
use base::tasks::Tasks;
use harness::{
    clock::{Moment, millis},
    error::{Attempt as _, Error, Result},
    objects::{DESTINATIONS, INGESTORS, eventually},
    process::memory_of,
    report::{Bar, Measured},
    sender::HttpClient,
};
use ops::samples::Samples;
use parking_lot::Mutex;
use serde::de::IgnoredAny;
use serde_json::json;

use super::{
    changes::{DEPLOYMENTS, deployment},
    findings::{FINDINGS_EACH, create_reports, memory_of_cores, scanner},
};
use crate::rig::{Api, Bench, Rig, TIMEOUT, path_of, webhook};

const MAX_GROWTH_MIB: u64 = 80;
const MAX_WAIT_MS: f64 = 2_000.0;

/// With `ALERT_EVERY`, they span a minute, and so meet the cores' periodic lists.
const ALERTS: u64 = 30;
const ALERT_EVERY: Duration = Duration::from_secs(2);

/// How many messages a receiver has got, and when it got the last.
type Received = Arc<Mutex<(u64, Moment)>>;

pub(super) async fn measure(bench: &Bench) -> Result<[Measured; 2]> {
    let flags = "--max-observations=1000000";
    let (rig, tasks) = (bench.start_with(Api::Real, 2, flags).await?, Tasks::new());
    let reports = bench.open_findings / FINDINGS_EACH;
    let total = reports * FINDINGS_EACH;
    create_reports(&rig, reports).await?;
    create_workloads(&rig, reports).await?;
    let siem = start_receiver(&rig, &tasks, "siem", "info").await?;
    let pager = start_receiver(&rig, &tasks, "pager", "critical").await?;
    create_alerts(&rig).await?;
    let before = memory_of_cores(&rig);
    rig.load.create(INGESTORS, &scanner()).await?;
    // Each report has its own timeout, so that only a scan that stalls fails, and not a slow one.
    for report in 1..=reports {
        until_received(&siem, report * FINDINGS_EACH).await?;
    }
    rig.until_drained().await?;
    // A new generation makes the core list and compare everything again, as after a takeover.
    let edit = json!({ "spec": { "silentAfter": "26h" } });
    rig.load.merge(INGESTORS, "scanner", &edit).await?;
    let waits = time_ends(&rig, &pager).await?;
    let cores = rig.node.children();
    if cores.is_empty() || cores.iter().any(|core| memory_of(*core).current == 0) {
        return Err(Error::new("measure the cores' memory: a core has ended"));
    }
    let after = memory_of_cores(&rig);
    let (grown, before, after) = (
        after.saturating_sub(before) >> 20,
        before >> 20,
        after >> 20,
    );
    tasks.stop(Duration::from_secs(1)).await.ok();
    let memory = Measured {
        row: "open-findings".to_owned(),
        what: format!("{total} open findings of {reports} watched reports, and two Destinations"),
        bar: format!("a core grows by ≤ {MAX_GROWTH_MIB} MiB"),
        result: format!("two cores together grow by {grown} MiB, from {before} to {after}"),
        met: Some(grown <= MAX_GROWTH_MIB),
        details: Vec::new(),
    };
    let what = format!("an alert's end to its message, among {total} open findings");
    let bar = Bar::max(MAX_WAIT_MS);
    let time = Measured::from_samples("open-findings-end", &what, "ms", &waits, &bar);
    Ok([memory, time])
}

/// Creates the Deployment of each report, and the rights to read both.
async fn create_workloads(rig: &Rig, count: u64) -> Result<()> {
    for report in 0..count {
        let workload = deployment(&format!("workload-{report}"), "1.0");
        rig.load.create(DEPLOYMENTS, &workload).await?;
    }
    rig.load.apply(include_str!("sources.yaml")).await?;
    rig.load.apply(include_str!("workloads.yaml")).await?;
    Ok(())
}

async fn create_alerts(rig: &Rig) -> Result<()> {
    let mut alerts = webhook("alerts", None);
    let normalize = &mut alerts["spec"]["normalize"];
    normalize["severity"] = json!({ "expression": "body.ended ? 'info' : 'critical'" });
    normalize["ended"] = json!({ "expression": "body.ended" });
    rig.create_endpoint(&alerts, 1).await.map(drop)
}

/// Begins and ends alerts, and returns the milliseconds from each end's request to its message. An end is less severe
/// than the pager asks, so only its audience brings it.
async fn time_ends(rig: &Rig, pager: &Received) -> Result<Samples> {
    let url = format!("{}{}", rig.node.ready_field("gateway")?, path_of("alerts"));
    let (client, mut waits) = (HttpClient::default(), Vec::new());
    for number in 0..2 * ALERTS {
        let ended = number % 2 == 1;
        let repository = json!({ "full_name": format!("alert-{}", number / 2) });
        let body = json!({ "repository": repository, "ended": ended }).to_string();
        let sent_at = Moment::now();
        if let Some(why) = client.send_body(&url, number, body.into()).await {
            return Err(Error::new(format!("send an alert: {why}")));
        }
        let received_at = until_received(pager, number + 1).await?;
        if ended {
            waits.push(millis(received_at.since(sent_at)));
            tokio::time::sleep(ALERT_EVERY).await;
        }
    }
    Ok(waits.into_iter().collect())
}

async fn until_received(received: &Received, count: u64) -> Result<Moment> {
    let what = format!("a receiver has {count} messages");
    eventually(&what, TIMEOUT, async || Ok(received.lock().0 >= count)).await?;
    Ok(received.lock().1)
}

async fn start_receiver(rig: &Rig, tasks: &Tasks, name: &str, severity: &str) -> Result<Received> {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
    let listener = listener.attempt("open a receiver's port")?;
    let address = listener.local_addr().attempt("open a receiver's port")?;
    let received = Arc::new(Mutex::new((0, Moment::now())));
    let counted = Arc::clone(&received);
    let receive = async move |Json(events): Json<Vec<IgnoredAny>>| {
        let mut counted = counted.lock();
        *counted = (
            counted.0 + harness::ledger::count(events.len()),
            Moment::now(),
        );
    };
    let serving = axum::serve(listener, Router::new().route("/", post(receive)));
    let serving = serving.with_graceful_shutdown(tasks.token().cancelled_owned());
    // What fails here is missing in the result.
    tasks.spawn("receiver", async move { drop(serving.await) });
    let webhook = json!({ "url": format!("http://{address}/"), "batch": 100 });
    let destination = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": name },
        "spec": { "webhook": webhook, "minSeverity": severity },
    });
    rig.load.create(DESTINATIONS, &destination).await?;
    Ok(received)
}
