//! Measures the throughput of ordered delivery, and how closely a backlog follows a rate limit.

use harness::{
    error::Result,
    objects::DESTINATIONS,
    receiver::{HEALTHY, Receiver},
    report::{Bar, Measured, Results},
};
use serde_json::json;

use super::{CONNECTIONS, Cost, EVENTS, TURNS, forwarder};
use crate::rig::{Api, Bench, Rig};

const RATE: u32 = 100;

pub(super) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    let (rig, receiver) = (bench.start(Api::Real, 2).await?, Receiver::start(HEALTHY)?);
    let mut destination = receiver.destination("wide");
    destination["spec"]["http"]["concurrency"] = json!(256);
    rig.load.create(DESTINATIONS, &destination).await?;
    results.add(ordered(&rig, &receiver).await?)?;
    results.add([limited(&rig, &receiver).await?])
}

async fn ordered(rig: &Rig, receiver: &Receiver) -> Result<[Measured; 2]> {
    let endpoint = async |name, key, is_ordered| {
        let mut ingestor = forwarder(name, &[]);
        ingestor["spec"]["output"]["destinations"] =
            json!([{ "name": "wide", "key": key, "ordered": is_ordered }]);
        rig.create_endpoint(&ingestor, CONNECTIONS).await
    };
    let own_key = "headers['x-github-delivery']";
    let mut to_plain = endpoint("unordered", own_key, false).await?;
    let mut to_ordered = endpoint("ordered", own_key, true).await?;
    let mut to_one_key = endpoint("one-key", "'all'", true).await?;
    let [mut plain, mut ordered, mut one_key] = [(); 3].map(|()| Cost::default());
    for _ in 0..TURNS {
        for (cost, sender) in [(&mut plain, &mut to_plain), (&mut ordered, &mut to_ordered)] {
            cost.add_turn(rig, (sender, EVENTS), Some(receiver), &[])
                .await?;
        }
    }
    one_key
        .add_turn(rig, (&mut to_one_key, 500), Some(receiver), &[])
        .await?;
    let (ratio, what) = (
        ordered.per_second() / plain.per_second(),
        "events a second with `ordered` and a key for each, against unordered ones",
    );
    Ok([
        Measured::from_value("forward-ordered", what, "×", ratio, &Bar::min(0.5))
            .with("ordered", format!("{:.0}/s", ordered.per_second()))
            .with("unordered", format!("{:.0}/s", plain.per_second())),
        Measured::from_value(
            "forward-one-key",
            "ordered events of one key",
            "events/s",
            one_key.per_second(),
            &Bar::min(20.0),
        ),
    ])
}

async fn limited(rig: &Rig, receiver: &Receiver) -> Result<Measured> {
    let mut destination = receiver.destination("limited");
    destination["spec"]["http"]["rateLimit"] = json!({ "rate": RATE });
    rig.load.create(DESTINATIONS, &destination).await?;
    let ingestor = forwarder("limited", &["limited"]);
    let (mut sender, mut cost) = (
        rig.create_endpoint(&ingestor, CONNECTIONS).await?,
        Cost::default(),
    );
    cost.add_turn(
        rig,
        (&mut sender, 30 * u64::from(RATE)),
        Some(receiver),
        &[],
    )
    .await?;
    let (ratio, what) = (
        cost.per_second() / f64::from(RATE),
        "events a second of a backlog, against its `rateLimit`",
    );
    Ok(Measured::from_value(
        "forward-limited",
        what,
        "×",
        ratio,
        &Bar::min(0.9),
    ))
}
