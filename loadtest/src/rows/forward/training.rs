//! Gives a program the work from which the compiler learns what to optimize. `tools/program.sh` runs it.
//!
//! It needs kube-apiserver, etcd and `SeaweedFS`, and leaves out the brokers.

use futures::future::try_join_all;
use harness::{
    error::Result,
    objects::DESTINATIONS,
    receiver::{HEALTHY, Receiver},
};
use serde_json::json;

use super::{CONNECTIONS, Cost, dropper, forwarder};
use crate::{
    generator::{Requests, SendMode, Sender, Window},
    rig::{Api, Bench, TIMEOUT, path_of, webhook},
    rows::{gateways::require_no_errors, peers::production},
};

/// Each process writes its counts when it exits, so none is killed.
pub(crate) async fn run(bench: &Bench) -> Result<()> {
    plain(bench).await?;
    with_tls_and_history(bench).await?;
    Box::pin(as_in_production(bench)).await
}

/// Only the gateways write counts here. The cores have theirs from `dev`.
async fn as_in_production(bench: &Bench) -> Result<()> {
    let (mut rig, mut sender) = production::start_fleet(bench, 1_024).await?;
    // Enough for a checkpoint of each journal.
    require_no_errors(&sender.send(SendMode::Closed, Window::events(66_000))?)?;
    require_no_errors(&sender.send(SendMode::Open(200), Window::seconds(0, 5))?)?;
    rig.until_requests(sender.ledger.sent()).await?;
    // Only larger bodies are compressed. The compiler would take that code for unused, and optimize it for size.
    sender.requests = Requests::github_varied(&path_of(production::INGESTOR), 13 * 1_024);
    require_no_errors(&sender.send(SendMode::Closed, Window::events(20_000))?)?;
    rig.until_requests(sender.ledger.sent()).await?;
    let gateways = rig.forwarding.fleet.gateways();
    try_join_all(gateways.map(|it| it.drain(TIMEOUT)))
        .await
        .map(drop)
}

async fn plain(bench: &Bench) -> Result<()> {
    let mut rig = bench.start(Api::Embedded, 2).await?;
    let receiver = Receiver::start(HEALTHY)?;
    let destination = receiver.destination("service");
    rig.load.create(DESTINATIONS, &destination).await?;
    for (ingestor, events, receiver) in [
        (forwarder("forward", &["service"]), 60_000, Some(&receiver)),
        (dropper(), 30_000, None),
        (webhook("observe", None), 3_000, None),
    ] {
        let mut sender = rig.create_endpoint(&ingestor, CONNECTIONS).await?;
        Cost::default()
            .add_turn(&rig, (&mut sender, events), receiver, &[])
            .await?;
    }
    let wrong_signature = |_: &[u8]| format!("X-Hub-Signature-256: sha256={:064}\r\n", 0);
    let forged = Requests::new(&path_of("forward"), "X-GitHub-Delivery", wrong_signature);
    let mut forger = Sender::new(rig.node.address("gateway")?, CONNECTIONS, "", forged);
    forger.send(SendMode::Closed, Window::seconds(0, 2))?;
    rig.node.drain(TIMEOUT).await.map(drop)
}

async fn with_tls_and_history(bench: &Bench) -> Result<()> {
    let (mut rig, client) = bench.start_with_tls(2, &["--recent-bytes=0"]).await?;
    let receiver = Receiver::start(HEALTHY)?;
    let mut destination = receiver.destination("service");
    destination["spec"]["http"]["path"] = json!("['users', body.sender.login]");
    rig.load.create(DESTINATIONS, &destination).await?;
    let mut ingestor = forwarder("kept", &["service"]);
    let output = &mut ingestor["spec"]["output"];
    output["keepFor"] = json!("72h");
    output["destinations"][0]["when"] = json!("headers['x-github-event'] == 'push'");
    let requests = Requests::github_varied(&path_of("kept"), 8 * 1_024);
    let sender = rig.create_tls_endpoint(&ingestor, CONNECTIONS, requests, client);
    let mut sender = sender.await?;
    Cost::default()
        .add_turn(&rig, (&mut sender, 15_000), Some(&receiver), &[])
        .await?;
    rig.node.drain(TIMEOUT).await.map(drop)
}
