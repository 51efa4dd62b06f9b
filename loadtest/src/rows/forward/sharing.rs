//! Measures a webhook that 100 namespaces subscribe to, against one that has a single Destination.

use chaos::bed::forwarding::unordered;
use harness::{
    endpoints::create_secret,
    error::Result,
    objects::{DESTINATIONS, INGESTORS, Objects, eventually, is_ready},
    receiver::{HEALTHY, Receiver},
    report::{Bar, Measured, Results, percentile},
};
use serde_json::{Value, json};

use super::{CONNECTIONS, Cost, EVENTS, TURNS, forwarder, until_it_has};
use crate::{
    generator::{SendMode, Sender, Window},
    rig::{Api, Bench, SECRETS_ROLE_BINDING, TIMEOUT, float},
};

const TEAMS: u64 = 100;

pub(in crate::rows) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let rig = bench.start(Api::Real, 2).await?;
    let receiver = Receiver::start(HEALTHY)?;
    let destination = receiver.destination("service");
    rig.load.create(DESTINATIONS, &destination).await?;
    let forwarding = forwarder("single", &["service"]);
    let mut to_single = rig.create_endpoint(&forwarding, CONNECTIONS).await?;
    let mut to_shared = rig.create_endpoint(&publisher(), CONNECTIONS).await?;
    subscribe(&rig.load, &receiver, TEAMS, &unordered()).await?;

    let (mut single, mut shared, fleet) = (Cost::default(), Cost::default(), rig.pids());
    for _ in 0..TURNS {
        let turn = single.add_turn(&rig, (&mut to_single, EVENTS), Some(&receiver), &fleet);
        turn.await?;
        let requests = receiver.received.lock().requests;
        let arrival = until_it_has(&receiver, requests + EVENTS);
        let turn = shared.add_turn_until(&rig, (&mut to_shared, EVENTS / TEAMS), arrival, &fleet);
        turn.await?;
    }
    shared.events *= float(TEAMS);
    let what = "deliveries a second to 100 subscribers, against one Destination";
    let ratio = shared.per_second() / single.per_second();
    let rate = Measured::from_value("sharing", what, "×", ratio, &Bar::min(0.7))
        .with("100 subscribers", shared.text())
        .with("one Destination", single.text());

    let half = shared.per_second() / 2.0;
    let alone = p99_at(half, &mut to_single, 1, &receiver).await?;
    let beside_teams = p99_at(half, &mut to_shared, TEAMS, &receiver).await?;
    let what = "p99 of the 202 at half that rate of deliveries, against one Destination";
    let ratio = beside_teams / alone;
    let latency = Measured::from_value("sharing-latency", what, "×", ratio, &Bar::max(2.0))
        .with("100 subscribers", format!("{beside_teams:.1} ms"))
        .with("one Destination", format!("{alone:.1} ms"));
    results.add([rate, latency])
}

/// Returns an Ingestor that shares its events once [`subscribe`] has run.
pub(in crate::rows) fn publisher() -> Value {
    forwarder("shared", &["teams"])
}

/// Gives the [`publisher`] so many subscribers with this `output`, each in a namespace with a Destination `service`.
/// Waits until all are ready.
pub(in crate::rows) async fn subscribe(
    load: &Objects,
    receiver: &Receiver,
    teams: u64,
    output: &Value,
) -> Result<()> {
    let mut to_teams = receiver.destination("teams");
    to_teams["spec"] = json!({ "subscribers": { "namespaceSelector": {} } });
    let to_teams = load.create(DESTINATIONS, &to_teams).await?;

    let source = json!({ "namespace": to_teams["metadata"]["namespace"], "destination": "teams" });
    let mut subscriber = forwarder("subscriber", &[]);
    subscriber["spec"] = json!({ "source": { "subscription": source }, "output": output });
    let teams = (0..teams).map(|number| load.in_namespace(&format!("team-{number}")));
    let teams: Vec<_> = teams.collect();
    for team in &teams {
        team.create_namespace().await?;
        team.apply(SECRETS_ROLE_BINDING).await?;
        create_secret(team).await?;
        let destination = receiver.destination("service");
        team.create(DESTINATIONS, &destination).await?;
        team.create(INGESTORS, &subscriber).await?;
    }
    for team in &teams {
        eventually("a subscriber is ready", TIMEOUT, async || {
            let found = team.get(INGESTORS, "subscriber").await?;
            Ok(found.as_ref().is_some_and(is_ready))
        })
        .await?;
    }
    Ok(())
}

/// Sends as many events as make `deliveries` a second, with `copies` of each. Returns the senders' p99 in ms.
async fn p99_at(
    deliveries: f64,
    sender: &mut Sender,
    copies: u64,
    receiver: &Receiver,
) -> Result<f64> {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a rate is positive, and far below the limit"
    )]
    let rate = (deliveries / float(copies)).ceil() as u32;
    let (requests, before) = (receiver.received.lock().requests, sender.ledger.sent());
    let outcome = sender.send(SendMode::Open(rate), Window::seconds(0, 20))?;
    let sent = sender.ledger.sent() - before;
    until_it_has(receiver, requests + sent * copies).await?;
    Ok(percentile(&outcome.latencies, 99))
}
