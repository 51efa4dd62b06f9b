//! Measures forwarding as most users run it: with `sign` and `keepFor`, which `zen-fabric init` writes, over TLS, and
//! with bodies as large as GitHub's.

use harness::{
    error::Result,
    objects::DESTINATIONS,
    receiver::{HEALTHY, Receiver},
    report::Measured,
};
use serde_json::json;

use super::{CONNECTIONS, Cost, TURNS, forwarder};
use crate::{
    generator::Requests,
    rig::{Bench, path_of},
};

const BODY_BYTES: usize = 8 * 1_024;

/// Events in one turn. Those of all turns take at most 0.8 GiB of the history.
const EVENTS: u64 = 30_000;

pub(crate) async fn measure(bench: &Bench) -> Result<Measured> {
    let flags = ["--history-bytes=4GiB", "--recent-bytes=0"];
    let (rig, client) = bench.start_with_tls(2, &flags).await?;
    let receiver = Receiver::start(HEALTHY)?;
    let destination = receiver.destination("service");
    rig.load.create(DESTINATIONS, &destination).await?;
    let mut ingestor = forwarder("init", &["service"]);
    ingestor["spec"]["output"]["keepFor"] = json!("72h");
    let requests = Requests::github_varied(&path_of("init"), BODY_BYTES);
    let sender = rig.create_tls_endpoint(&ingestor, CONNECTIONS, requests, client);
    let (mut sender, mut cost) = (sender.await?, Cost::default());
    for _ in 0..TURNS {
        cost.add_turn(&rig, (&mut sender, EVENTS), Some(&receiver), &rig.pids())
            .await?;
    }
    Ok(Measured {
        row: "init".to_owned(),
        what: "forwarded with `sign` and `keepFor`, from TLS, with bodies of 8 KiB".to_owned(),
        result: format!(
            "{:.0}/s, {:.0} µs of CPU for each",
            cost.per_second(),
            cost.micros()
        ),
        ..Measured::default()
    })
}
