//! Measures the figures in the tables of memory in docs/sizing.md that no limit in the code determines.

use std::time::Duration;

use chaos::bed::forwarding::{DESTINATION, Setup, forwarder, unordered};
use harness::{
    error::{Attempt as _, Error, Result},
    ledger::count,
    objects::{DESTINATIONS, OBSERVATIONS, eventually},
    process::{Memory, Node, memory_of},
    receiver::{HEALTHY, Receiver},
    report::{Bar, Measured, Results},
    sender::HttpClient,
};
use serde_json::{Value, json};

use super::REST;
use crate::{
    generator::Requests,
    rig::{Api, Bench, Rig, TIMEOUT, float, path_of, webhook},
    rows::{
        gateways::{self, send_until},
        peers::burst::figures,
    },
};

const ROW: &str = "memory-budgets";

const MIB: usize = 1 << 20;

/// A gateway's default for `--max-connections`.
const CONNECTIONS: usize = 4_096;

/// The highest `maxBodyBytes`.
const LARGEST_BODY: usize = 25 * MIB;

/// Every Ingestor has this name, and a process of its own.
const INGESTOR: &str = "memory";

pub(crate) async fn measure(bench: &Bench, results: &mut Results) -> Result<()> {
    Box::pin(measure_fleet(bench, results)).await?;
    results.add([connections(bench).await?])?;
    measure_large_bodies(bench, results).await?;
    measure_journal(bench, results).await
}

fn measured(what: &str, unit: &str, value: f64) -> Measured {
    Measured::from_value(ROW, what, unit, value.round(), &Bar::NONE)
}

fn memory(node: &Node) -> Memory {
    node.pid().map(memory_of).unwrap_or_default()
}

/// Measures idle processes, and then what Observations cost their API server.
async fn measure_fleet(bench: &Bench, results: &mut Results) -> Result<()> {
    let setup = Setup {
        gateways: 1,
        has_store: false,
        ..Setup::default()
    };
    let mut rig = gateways::Rig::start(bench, setup).await?;
    let ingestor = webhook(INGESTOR, None);
    let target = rig.forwarding.create_from(&ingestor).await?;
    tokio::time::sleep(REST).await;
    let fleet = &rig.forwarding.fleet;
    let mib = |node: &Node| float(memory(node).current >> 20);
    let core = fleet.cores.iter().map(mib).fold(0.0, f64::max);
    results.add([
        measured("an idle gateway", "MiB", mib(&fleet.gateway)),
        measured("an idle core", "MiB", core),
    ])?;

    let api_server = rig.forwarding.bed.cluster.apiserver().id();
    let anonymous = || float(api_server.map_or(0, |pid| memory_of(pid).anonymous));
    let before = anonymous();
    rig.fill(&target, 0, bench.memory_events / 100).await?;
    let is_drained = async || Ok(rig.forwarding.status(0).await?.waiting == 0);
    eventually("all events are Observations", TIMEOUT, is_drained).await?;
    tokio::time::sleep(REST).await;
    let growth = anonymous() - before;
    let observations = rig.forwarding.bed.load.list(OBSERVATIONS).await?;
    let json_bytes = observations.iter().map(|it| it.to_string().len()).sum();
    let number = float(count(observations.len()));
    let what = "an Observation in the API server";
    let json = "an Observation's JSON, which etcd stores";
    results.add([
        measured(what, "bytes", growth / number).with("Observations", number),
        measured(json, "bytes", float(count(json_bytes)) / number),
    ])
}

async fn connections(bench: &Bench) -> Result<Measured> {
    // One address gets an eighth of the connections, and the first request follows the last handshake.
    let limit = format!("--max-connections={}", 8 * CONNECTIONS);
    let flags = [limit.as_str(), "--header-timeout=60s"];
    let (rig, client) = bench.start_with_tls(2, &flags).await?;
    let ingestor = webhook(INGESTOR, Some(0));
    let requests = Requests::github(&path_of(INGESTOR));
    let sender = rig.create_tls_endpoint(&ingestor, CONNECTIONS, requests, client);
    let mut sender = sender.await?;
    let before = rig.reset_peak_memory()?;
    send_until(&mut sender, count(CONNECTIONS))?;
    let growth = memory(&rig.node).peak.saturating_sub(before);
    let each = float(growth >> 10) / float(count(CONNECTIONS));
    Ok(measured("a connection with TLS and a request", "KiB", each))
}

/// Starts `dev` with a Destination whose `spec` has these changes. Its cores are processes of their own.
async fn start(bench: &Bench, changes: &Value) -> Result<(Rig, Receiver)> {
    // One Ingestor gets a quarter of the ids.
    let keys = 4 * bench.memory_events;
    let flags = format!("--journal-share-bytes=8GiB --journal-keys={keys}");
    let rig = bench.start_with(Api::Embedded, 2, &flags).await?;
    let receiver = Receiver::start(HEALTHY)?;
    let destination = receiver.destination(DESTINATION);
    rig.load.create(DESTINATIONS, &destination).await?;
    let patch = json!({ "spec": changes });
    rig.load.merge(DESTINATIONS, DESTINATION, &patch).await?;
    Ok((rig, receiver))
}

fn forwarder_with_when(when: &str) -> Value {
    let entry = json!({ "name": DESTINATION, "when": when });
    forwarder(INGESTOR, json!({ "destinations": [entry] }))
}

async fn measure_large_bodies(bench: &Bench, results: &mut Results) -> Result<()> {
    let unchanged = json!({});
    let transforming = json!({ "http": { "body": "body" } });
    let parsing = forwarder_with_when("!has(body.repository)");
    let keeping = forwarder(INGESTOR, json!({ "keepFor": "1h" }));
    let (mapping, forwarding) = (webhook(INGESTOR, None), forwarder(INGESTOR, unordered()));
    for (what, ingestor, changes, bytes) in [
        ("that a `when` parses", parsing, &unchanged, LARGEST_BODY),
        ("that is mapped", mapping, &unchanged, LARGEST_BODY),
        ("for the history", keeping, &unchanged, LARGEST_BODY),
        ("that is transformed", forwarding, &transforming, MIB),
    ] {
        let (rig, _receiver) = start(bench, changes).await?;
        let what = format!("a body of {} MiB {what}", bytes / MIB);
        let peaks = peaks_for_body(&rig, ingestor, bytes).await;
        let [gateway, core] = peaks.attempt(format!("measure {what}"))?;
        let result = format!("{gateway} MiB in the gateway, {core} in a core");
        results.add([figures(ROW, &what, result)])?;
    }
    Ok(())
}

/// Sends one event, and returns by how many MiB the gateway and the busiest core have grown at their peaks.
async fn peaks_for_body(rig: &Rig, mut ingestor: Value, bytes: usize) -> Result<[u64; 2]> {
    ingestor["spec"]["source"]["webhook"]["maxBodyBytes"] = json!(bytes);
    let gateway = rig.create_endpoint(&ingestor, 1).await?.gateway;
    let pids = rig.pids();
    let before: Vec<_> = pids.iter().map(|pid| memory_of(*pid).current).collect();
    let url = format!("http://{gateway}{}", path_of(INGESTOR));
    let (http, body) = (HttpClient::default(), nested_maps(bytes).into());
    if let Some(why) = http.send_body(&url, 0, body).await {
        return Err(Error::new(format!("send it: {why}")));
    }
    rig.until_ended(0).await?;
    // The history is written once a second.
    tokio::time::sleep(Duration::from_secs(2)).await;
    let growth = |(pid, before): (&u32, u64)| memory_of(*pid).peak.saturating_sub(before) >> 20;
    let mut growths: Vec<_> = pids.iter().zip(before).map(growth).collect();
    let gateway = growths.pop().unwrap_or_default();
    Ok([gateway, growths.into_iter().max().unwrap_or_default()])
}

/// Returns JSON of this size that takes much memory when it is parsed: nearly a million maps, or as many as fit.
fn nested_maps(bytes: usize) -> String {
    let nest = format!("{}0{}", r#"{"a":"#.repeat(32), "}".repeat(32));
    let frame = |list: &str, filling: &str| {
        format!(r#"{{"repository":{{"full_name":"a"}},"list":[{list}],"filling":"{filling}"}}"#)
    };
    let fitting = (bytes - frame("", "").len()) / (nest.len() + 1);
    let list = vec![nest; fitting.min(30_000)].join(",");
    frame(&list, &"x".repeat(bytes - frame(&list, "").len()))
}

async fn measure_journal(bench: &Bench, results: &mut Results) -> Result<()> {
    let (path, events) = (path_of(INGESTOR), bench.memory_events);
    let (disabled, enabled) = (json!({ "enabled": false }), json!({}));
    let waiting = forwarder(INGESTOR, unordered());
    let failing = forwarder_with_when("doesn't compile");
    let (with_ids, without_ids) = (Requests::github(&path), Requests::github_without_ids(&path));
    // A share of 2 GiB holds about half a million dead letters.
    let letters = events / 2;
    for (what, ingestor, requests, letters) in [
        ("a waiting event without an id", &waiting, &without_ids, 0),
        ("a waiting event with its id", &waiting, &with_ids, 0),
        ("a dead letter with its id", &failing, &with_ids, letters),
    ] {
        let (changes, events) = match letters {
            0 => (&disabled, events),
            _ => (&enabled, letters),
        };
        let (rig, _receiver) = start(bench, changes).await?;
        let mut sender = rig.create_endpoint(ingestor, 256).await?;
        sender.requests = requests.clone();
        let mut anonymous = Vec::new();
        // The first tenth fills the journal's cache.
        for sent in [events / 10, events] {
            send_until(&mut sender, sent)?;
            if letters > 0 {
                rig.until_ended(sent).await?;
            }
            tokio::time::sleep(REST / 2).await;
            anonymous.push(float(memory(&rig.node).anonymous));
        }
        let each = (anonymous[1] - anonymous[0]) / float(events - events / 10);
        let in_all = format!("{events}, in a gateway of {:.0} MB", anonymous[1] / 1e6);
        results.add([measured(what, "bytes", each).with("events", in_all)])?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nested_maps_are_json_of_their_size() {
        let body = nested_maps(1_000);
        assert_eq!(body.len(), 1_000);
        let body: Value = serde_json::from_str(&body).unwrap();
        assert_eq!(body["list"].as_array().unwrap().len(), 4);
    }
}
