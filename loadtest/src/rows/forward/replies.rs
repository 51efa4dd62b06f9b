//! Measures how much longer a sender waits with `response.after`, and with `reply`.

use std::collections::BTreeMap;

use harness::{
    error::Result,
    objects::DESTINATIONS,
    receiver::{HEALTHY, Receiver},
    report::{Bar, Measured, Results, format_number, percentile},
};
use ops::samples::Samples;
use serde_json::json;

use super::forwarder;
use crate::{
    generator::{SendMode, Window},
    rig::{Api, Bench},
};

/// The time of a sync drifts within seconds, so the three ways take short turns.
const TURNS: usize = 10;

pub(crate) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let rig = bench.start(Api::Real, 2).await?;
    let receiver = Receiver::start(HEALTHY)?;
    rig.load
        .create(DESTINATIONS, &receiver.destination("bot"))
        .await?;
    let mut ingestors = ["at-once", "after", "reply"].map(|name| forwarder(name, &["bot"]));
    for waiting in &mut ingestors[1..] {
        waiting["spec"]["source"]["webhook"]["response"] = json!({ "after": "bot" });
    }
    // A fallback has another status than the receiver's, and so counts as an error.
    ingestors[2]["spec"]["source"]["webhook"]["reply"] = json!({ "fallback": {} });
    let mut senders = Vec::new();
    for ingestor in &ingestors {
        senders.push(rig.create_endpoint(ingestor, 16).await?);
    }
    let mut latencies = <[Samples; 3]>::default();
    let mut errors = BTreeMap::new();
    for _ in 0..TURNS {
        for (sender, latencies) in senders.iter_mut().zip(&mut latencies) {
            let turn = sender.send(SendMode::Open(200), Window::seconds(0, 2))?;
            latencies.extend(turn.latencies.values());
            for (error, count) in turn.errors {
                *errors.entry(error).or_default() += count;
            }
        }
    }
    let [at_once, after, reply] = latencies.map(|it| percentile(&it, 50));
    let ratio = |key, what, (with, without): (f64, f64), goal| {
        Measured::from_value(key, what, "×", with / without, &Bar::max(goal))
            .without_errors(&errors)
            .with("with", format!("{} ms", format_number(with)))
            .with("without", format!("{} ms", format_number(without)))
    };
    let what = "median time to the 202 with `response.after`, against one without, at 200/s";
    results.add([ratio("forward-after", what, (after, at_once), 3.0)])?;
    let what = "median time to a reply of 1 KiB, against `response.after` alone, at 200/s";
    results.add([ratio("forward-reply", what, (reply, after), 1.2)])
}
