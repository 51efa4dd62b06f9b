//! Measures how many signed events a second a gateway accepts, and how fast it answers each.

use std::collections::BTreeMap;

use harness::{
    error::Result,
    ledger::count,
    report::{Bar, Measured, Results, format_number, percentile},
};
use ops::samples::Samples;

use crate::{
    generator::{Requests, SendMode, Sender, Window},
    nginx::Nginx,
    rig::{Api, Bench, PACED, Rig, float, path_of, webhook},
};

const CONNECTIONS: usize = 256;

/// The servers take turns, so that other load on the machine affects all of them equally.
const ROUNDS: usize = 3;
const TURN: Window = Window::seconds(2, 10);

/// Answers of one server in all its turns.
#[derive(Default)]
struct Answers {
    latencies: Samples,
    errors: BTreeMap<String, u64>,
    seconds: f64,
}

impl Answers {
    fn take_turn(&mut self, sender: &mut Sender) -> Result<()> {
        let outcome = sender.send(SendMode::Closed, TURN)?;
        self.latencies.extend(outcome.latencies.values());
        self.seconds += TURN.measure.as_secs_f64();
        for (what, count) in outcome.errors {
            *self.errors.entry(what).or_default() += count;
        }
        Ok(())
    }

    fn per_second(&self) -> f64 {
        float(count(self.latencies.len())) / self.seconds
    }

    fn measured(&self, row: &str, what: &str) -> Measured {
        let mean = self.latencies.values().sum::<f64>() / float(count(self.latencies.len()));
        let p99 = percentile(&self.latencies, 99);
        Measured {
            row: row.to_owned(),
            what: format!("{what}, closed loop, {CONNECTIONS} connections"),
            bar: "p99 ≤ 2 × mean, 0 errors".to_owned(),
            result: format!(
                "{:.0}/s; mean {} ms, p99 {} ms",
                self.per_second(),
                format_number(mean),
                format_number(p99)
            ),
            met: Some(p99 <= 2.0 * mean),
            details: Vec::new(),
        }
        .without_errors(&self.errors)
    }
}

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    results.add(closed_loop(bench).await?)?;
    results.add([open_loop(bench).await?])
}

async fn closed_loop(bench: &Bench) -> Result<Vec<Measured>> {
    let rig = bench.start(Api::Embedded, 1).await?;
    let mut to_plain = rig
        .create_endpoint(&webhook("load", PACED), CONNECTIONS)
        .await?;
    let (ingestor, requests) = (webhook("load", PACED), Requests::github(&path_of("load")));
    let (tls_rig, client) = bench.start_with_tls(1, &[]).await?;
    let to_tls = tls_rig.create_tls_endpoint(&ingestor, CONNECTIONS, requests, client);
    let mut to_tls = to_tls.await?;
    let nginx = Nginx::accepting(&bench.scratch).await?;
    let mut to_nginx = Sender::new(nginx.address, CONNECTIONS, "", Requests::github("/"));
    let [mut plain, mut tls, mut baseline] = [(); 3].map(|()| Answers::default());
    for _ in 0..ROUNDS {
        plain.take_turn(&mut to_plain)?;
        tls.take_turn(&mut to_tls)?;
        baseline.take_turn(&mut to_nginx)?;
    }
    rig.check_counters(&to_plain).await?;
    tls_rig.check_counters(&to_tls).await?;
    let what = "accepted, against nginx with `return 202` in the same run";
    let ratio = plain.per_second() / baseline.per_second();
    Ok(vec![
        plain
            .measured("closed", "accepted")
            .with("CPU per event", cpu_per_event(&rig, &to_plain)),
        tls.measured("closed-tls", "accepted over TLS")
            .with("CPU per event", cpu_per_event(&tls_rig, &to_tls)),
        Measured::from_value("closed-nginx", what, "×", ratio, &Bar::min(0.6))
            .without_errors(&baseline.errors)
            .with("nginx", baseline.measured("", "").result),
    ])
}

async fn open_loop(bench: &Bench) -> Result<Measured> {
    let rig = bench.start(Api::Embedded, 1).await?;
    let mut sender = rig
        .create_endpoint(&webhook("load", PACED), CONNECTIONS)
        .await?;
    let outcome = sender.send(SendMode::Open(15_000), Window::seconds(5, 60))?;
    rig.check_counters(&sender).await?;
    let what = "accepted, open loop, 15,000/s for 60 s";
    Ok(
        Measured::from_samples("open", what, "ms", &outcome.latencies, &Bar::p99(5.0))
            .without_errors(&outcome.errors)
            .with("CPU per event", cpu_per_event(&rig, &sender)),
    )
}

fn cpu_per_event(rig: &Rig, sender: &Sender) -> String {
    let micros = 1e6 * rig.node.cpu() / float(sender.ledger.sent().max(1));
    format!("{micros:.1} µs")
}
