//! Measures how a sender fares while others send as much as they can: strangers without a signature, and another tenant.

use std::{collections::BTreeMap, time::Duration};

use api::tenant;
use harness::{
    endpoints::create_secret,
    error::Result,
    objects::{INGESTORS, text},
    process::memory_of,
    report::{Measured, Results, percentile},
};
use http::{Method, StatusCode};
use ops::samples::Samples;
use serde_json::json;

use crate::{
    generator::{Outcome, Requests, SendMode, Sender, Window},
    rig::{Api, Bench, PACED, Rig, float, path_of, webhook},
};

/// Rate of the sender that is measured.
const OURS: SendMode = SendMode::Open(500);

/// Rate of unsigned requests.
const FLOOD: u32 = 20_000;

/// Number of turns without and with the others, so that other load on the machine affects both equally.
const ROUNDS: usize = 5;

/// Duration of one turn. In its warm-up, the others use up their burst.
const TURN: Window = Window::seconds(3, 9);

/// Answers that the sender got in all turns of a kind.
#[derive(Default)]
struct Answers {
    latencies: Samples,
    errors: BTreeMap<String, u64>,
}

/// How the sender's turns beside the others differ from those alone.
struct Comparison {
    p99_ratio: f64,
    /// Most MiB by which `dev` grew in one turn beside the others. Over all turns, the sender's Observations add more.
    growth: u64,
    /// Errors of the sender in all turns.
    errors: BTreeMap<String, u64>,
    /// Requests of the others that were refused.
    refused_per_second: f64,
}

impl Answers {
    fn add(&mut self, outcome: Outcome) {
        self.latencies.extend(outcome.latencies.values());
        for (what, count) in outcome.errors {
            *self.errors.entry(what).or_default() += count;
        }
    }
}

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    results.add([unsigned(bench).await?])?;
    results.add([tenants(bench).await?])
}

async fn unsigned(bench: &Bench) -> Result<Measured> {
    let rig = bench.start(Api::Embedded, 1).await?;
    let sender = rig.create_endpoint(&webhook("load", PACED), 16).await?;
    let requests = Requests::new(&path_of("load"), "Idempotency-Key", |_| String::new());
    let strangers = Sender::new(rig.node.address("gateway")?, 400, "", requests);
    let beside = turns(&rig, sender, strangers, SendMode::Open(FLOOD), "401").await?;
    let (ratio, others) = (beside.p99_ratio, beside.refused_per_second);
    let more = beside.growth;
    Ok(Measured {
        row: "unsigned".to_owned(),
        what: format!("500 signed requests/s beside {FLOOD} unsigned ones"),
        bar: "0 lost, p99 ≤ 3 × the quiet one, ≤ 32 MiB more memory, ≥ 95 % of the flood answered"
            .to_owned(),
        result: format!("p99 {ratio:.2} ×, {more} MiB more, {others:.0}/s of the flood answered"),
        // A flood that was none says nothing.
        met: Some(others >= 0.95 * f64::from(FLOOD) && ratio <= 3.0 && more <= 32),
        details: Vec::new(),
    }
    .without_errors(&beside.errors))
}

async fn tenants(bench: &Bench) -> Result<Measured> {
    let rig = bench.start(Api::Embedded, 1).await?;
    let sender = rig.create_endpoint(&webhook("load", PACED), 16).await?;
    let loud = noisy_tenant(&rig).await?;
    let beside = turns(&rig, sender, loud, SendMode::Closed, "429").await?;
    let (ratio, refused) = (beside.p99_ratio, beside.refused_per_second);
    Ok(Measured {
        row: "tenants".to_owned(),
        what:
            "a tenant's 500 requests/s beside another that sends all it can, at a limit of 1000/s"
                .to_owned(),
        bar: "p99 < 1.1 × the quiet one".to_owned(),
        result: format!("p99 {ratio:.2} ×"),
        met: Some(ratio < 1.1),
        details: Vec::new(),
    }
    .without_errors(&beside.errors)
    .with("refused of the other", format!("{refused:.0}/s")))
}

/// Creates another tenant with a limit of 1,000 events a second; returns its sender.
async fn noisy_tenant(rig: &Rig) -> Result<Sender> {
    let objects = rig.load.in_namespace("loud");
    objects.create_namespace().await?;
    let limits =
        json!({ "metadata": { "annotations": { tenant::RATE: "1000", tenant::BURST: "2000" } } });
    let merge = Some(("application/merge-patch+json", &limits));
    let answer = objects
        .send(Method::PATCH, "/api/v1/namespaces/loud", merge)
        .await;
    answer.into_result("limit the other tenant")?;
    create_secret(&objects).await?;
    let made = objects.create(INGESTORS, &webhook("load", PACED)).await?;
    let path = "/hooks/loud/load";
    rig.until_status(path, StatusCode::UNAUTHORIZED).await?;
    let requests = Requests::github(path);
    Ok(Sender::new(
        rig.node.address("gateway")?,
        64,
        text(&made, "/metadata/uid"),
        requests,
    ))
}

/// Sends events from `ours`, by turns alone and beside `others`, who are expected to get the status `refused`.
async fn turns(
    rig: &Rig,
    mut ours: Sender,
    mut others: Sender,
    mode: SendMode,
    refused: &str,
) -> Result<Comparison> {
    let memory = || rig.node.pid().map_or(0, |pid| memory_of(pid).current);
    let (mut quiet, mut beside) = (Answers::default(), Answers::default());
    let (mut count, mut time, mut growth) = (0, Duration::ZERO, 0);
    // The process's warm-up would count against the turns alone, and flatter the others.
    let mut errors = ours.send(OURS, TURN)?.errors;
    for _ in 0..ROUNDS {
        quiet.add(ours.send(OURS, TURN)?);
        let before = memory();
        let sending = others.start(mode, Window::seconds(0, 60));
        beside.add(ours.send(OURS, TURN)?);
        growth = growth.max(memory().saturating_sub(before) >> 20);
        let (again, outcome) = sending.stop().await?;
        others = again;
        count += outcome.errors.get(refused).copied().unwrap_or_default();
        time += outcome.elapsed;
    }
    for (what, count) in quiet.errors.into_iter().chain(beside.errors) {
        *errors.entry(what).or_default() += count;
    }
    Ok(Comparison {
        p99_ratio: percentile(&beside.latencies, 99) / percentile(&quiet.latencies, 99),
        growth,
        errors,
        refused_per_second: float(count) / time.as_secs_f64(),
    })
}
