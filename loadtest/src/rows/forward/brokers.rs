//! Measures forwarding to Kafka and to NATS: its CPU and its rate, and how fast a backlog reaches Kafka.

use std::time::Duration;

use cluster::brokers::{Broker, Kind, Mode, Topic};
use harness::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
    objects::DESTINATIONS,
    report::{Bar, Measured, Results},
    sender::HttpClient,
};
use serde_json::{Value, json};

use super::{CONNECTIONS, Cost, TURNS, dropper, forwarder};
use crate::{
    generator::{SendMode, Sender, Window},
    rig::{Api, Bench, Rig, TIMEOUT, float},
};

const TOPIC: &str = "hooks";

/// Interval at which the gateway is asked how much it has sent. A backlog takes about a second.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(in crate::rows) async fn measure(
    bench: &Bench,
    kind: Kind,
    results: &mut Results,
) -> Result<()> {
    std::fs::create_dir_all(&bench.scratch).attempt("make the scratch folder")?;
    let broker = Broker::start(kind, Mode::Measured, &bench.scratch).await;
    let broker = broker.attempt("start the broker")?;
    let created = broker.create(TOPIC, Topic::default()).await;
    created.attempt("create the topic")?;
    let flags = format!(
        "--journal-share-bytes=8GiB --allowed-brokers={}",
        broker.address
    );
    let rig = bench.start_with(Api::Real, 2, &flags).await?;
    results.add([cost(&rig, &broker, bench.broker_events).await?])?;
    if kind == Kind::Kafka {
        results.add([backlog(&rig, &broker, bench.broker_events).await?])?;
    }
    Ok(())
}

/// Creates a Destination and an Ingestor that forwards to it.
async fn create_way(rig: &Rig, name: &str, spec: Value) -> Result<Sender> {
    let destination = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": name }, "spec": spec,
    });
    rig.load.create(DESTINATIONS, &destination).await?;
    let ingestor = forwarder(name, &[name]);
    rig.create_endpoint(&ingestor, CONNECTIONS).await
}

/// Returns the number of events that the broker has acknowledged to the gateway.
async fn acknowledged(rig: &Rig, client: &HttpClient) -> Result<u64> {
    let series = "zen_fabric_forward_attempts_total{result=\"sent\"}";
    let count = client
        .metric(rig.node.ready_field("admin")?, series)
        .await?;
    count.ok_or_else(|| Error::new("find the number of sent events in the metrics"))
}

/// Waits until the broker has acknowledged `count` events in all. Returns the time of the last look that found fewer.
async fn until_acknowledged(rig: &Rig, count: u64) -> Result<Moment> {
    let (client, start) = (HttpClient::default(), Moment::now());
    let mut last_look = start;
    while start.elapsed() < TIMEOUT {
        let look = Moment::now();
        if acknowledged(rig, &client).await? >= count {
            return Ok(last_look);
        }
        last_look = look;
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Error::new(format!("send {count} events to the broker")))
}

async fn cost(rig: &Rig, broker: &Broker, events: u64) -> Result<Measured> {
    let fleet = rig.pids();
    let mut to_floor = rig.create_endpoint(&dropper(), CONNECTIONS).await?;
    let mut to_broker = create_way(rig, "broker", broker.destination_spec(TOPIC)).await?;
    let (mut floor, mut forward, mut sent) = (Cost::default(), Cost::default(), 0);
    for _ in 0..TURNS {
        let turn = floor.add_turn(rig, (&mut to_floor, events), None, &fleet);
        turn.await?;
        sent += events;
        let arrival = async { until_acknowledged(rig, sent).await.map(drop) };
        let turn = forward.add_turn_until(rig, (&mut to_broker, events), arrival, &fleet);
        turn.await?;
    }
    let (row, name) = match broker.kind {
        Kind::Kafka => ("kafka-floor", "Kafka"),
        Kind::Nats => ("nats-floor", "JetStream"),
    };
    let what = format!("CPU of an event that {name} acknowledges, against one that a filter drops");
    let ratio = forward.micros() / floor.micros();
    Ok(Measured::from_value(row, &what, "×", ratio, &Bar::max(1.5))
        .with(name, forward.text())
        .with("dropped", floor.text()))
}

/// Lets events wait for a disabled Destination, and measures from their first acknowledgement to their last.
async fn backlog(rig: &Rig, kafka: &Broker, events: u64) -> Result<Measured> {
    let mut spec = kafka.destination_spec(TOPIC);
    spec["enabled"] = false.into();
    let mut sender = create_way(rig, "backlog", spec).await?;
    sender.send(SendMode::Closed, Window::events(events))?;
    rig.until_drained().await?;
    let before = acknowledged(rig, &HttpClient::default()).await?;
    let enabled = json!({ "spec": { "enabled": true } });
    rig.load.merge(DESTINATIONS, "backlog", &enabled).await?;
    let start = until_acknowledged(rig, before + 1).await?;
    until_acknowledged(rig, before + events).await?;
    let ours = float(events) / start.elapsed().as_secs_f64();

    // Kafka's tool sets no headers, so its value is one of our records with the headers in front.
    let record = kafka.consume(TOPIC, 1).await.attempt("read a record")?;
    let java = kafka.java_producer_rate(TOPIC, &record, events).await;
    let java = java.attempt("run Kafka's producer")?;
    let what = "events a second of a backlog to Kafka, against Kafka's Java producer";
    let measured = Measured::from_value("kafka-backlog", what, "×", ours / java, &Bar::min(0.5));
    Ok(measured
        .with("backlog", format!("{events} at {ours:.0}/s"))
        .with("Java", format!("{java:.0}/s")))
}
