//! Tests that Ingestors forward requests to a real Kafka and a real NATS server on the loopback interface.

mod clusters;
mod faults;
mod settings;

use std::{collections::BTreeSet, io::ErrorKind, net::TcpListener, time::Duration};

use api::{Destination, Ingestor, ingestor::ForwardStatus};
use cluster::brokers::{Broker, Certificates, Kind, Mode, PASSWORD, Stored, Topic};
use http::Request;
use http_body_util::Full;
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::dev::{Dev, Sender};
use crate::{
    command::zen_fabric,
    common::{
        self,
        api::{ApiExt as _, Namespaced, ingestor_manifest},
        assert_contains,
    },
};

/// Longest wait. Kafka's client alone tries for 40 s before it reports a broker as away.
const PATIENCE: Duration = Duration::from_mins(5);

/// Lets one Kafka run at a time: each start takes a CPU for some seconds, which other tests would miss.
static ONE_KAFKA: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

async fn start(kind: Kind, mode: Mode) -> Broker {
    let started = Broker::start(kind, mode, &std::env::temp_dir()).await;
    started.unwrap_or_else(|error| panic!("{error}"))
}

/// Calls `ask` until it succeeds. A failure shows its last error.
async fn patiently<T>(what: &str, mut ask: impl AsyncFnMut() -> Result<T, String>) -> T {
    let mut last = String::new();
    let asking = async {
        loop {
            match ask().await {
                Ok(answer) => return answer,
                Err(state) => last = state,
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let answer = tokio::time::timeout(PATIENCE, asking).await;
    answer.unwrap_or_else(|_| panic!("waited {PATIENCE:?} in vain: {what}; last seen: {last}"))
}

/// `dev` with a namespace `shop`, in which each Ingestor has the name of its Destination.
struct Shop {
    // Ends before its folder is deleted.
    dev: Dev,
    dir: TempDir,
    allowed_flag: String,
    sender: Sender,
}

impl Shop {
    async fn start(allowed: &[&str]) -> Self {
        let allowed_flag = format!("--allowed-brokers={}", allowed.join(","));
        let (dir, dev) = Dev::fresh(&["--replicas=1", &allowed_flag]).await;
        common::namespace(&dev.client().await, "shop").await;
        Self {
            dev,
            dir,
            allowed_flag,
            sender: Sender::new(),
        }
    }

    async fn api<K: Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.dev.client().await, "shop")
    }

    async fn secret(&self, name: &str, kind: &str, values: Value) {
        let secret = json!({ "metadata": { "name": name }, "type": kind, "stringData": values });
        self.api::<Secret>().await.create_from(secret).await;
    }

    /// Creates the Secrets `ca` and `client`, one for each user, and `wrong` with another password.
    async fn secrets_for(&self, broker: &Broker) {
        let certificates = &broker.certificates;
        self.secret("ca", "Opaque", json!({ "ca.crt": certificates.ca }))
            .await;
        let client = json!({ "tls.crt": certificates.certificate, "tls.key": certificates.key });
        self.secret("client", "kubernetes.io/tls", client).await;
        for (name, username, password) in [
            ("shop", "shop", PASSWORD),
            ("guest", "guest", PASSWORD),
            ("wrong", "shop", WRONG_PASSWORD),
        ] {
            let login = json!({ "username": username, "password": password });
            self.secret(name, "kubernetes.io/basic-auth", login).await;
        }
    }

    /// Creates a Destination and an Ingestor that forwards to it, and waits until that serves.
    async fn forward(&self, name: &str, spec: Value) {
        let destination = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": name }, "spec": spec,
        });
        self.api::<Destination>()
            .await
            .create_from(destination)
            .await;
        let entries = json!([{ "name": name, "key": "body.?customer" }]);
        let spec = json!({ "normalize": null, "output": { "destinations": entries } });
        let manifest = ingestor_manifest("shop", name, spec);
        self.api::<Ingestor>().await.create_from(manifest).await;
        self.until_serving(name).await;
    }

    async fn until_serving(&self, name: &str) {
        let url = format!("{}/hooks/shop/{name}", self.dev.ready.gateway);
        patiently("the endpoint is served", async || {
            let request = Request::get(&url).body(Full::default()).unwrap();
            let status = self.sender.send(request).await.unwrap().status;
            (status == 405)
                .then_some(())
                .ok_or_else(|| status.to_string())
        })
        .await;
    }

    /// Sends an event until it is accepted, as a sender does that gets a 503 from a busy machine.
    async fn post(&self, name: &str, id: &str, body: &str) {
        let url = format!("{}/hooks/shop/{name}", self.dev.ready.gateway);
        patiently("the event is accepted", async || {
            let request = Request::post(&url)
                .header("content-type", "application/json")
                .header("idempotency-key", id)
                .header("x-shop", "a: b")
                .header("nats-rollup", "all");
            let request = request.body(Full::from(body.to_owned())).unwrap();
            let answer = self.sender.send(request).await;
            let answer = answer.map_err(|error| error.to_string())?;
            (answer.status == 202)
                .then_some(())
                .ok_or_else(|| answer.text())
        })
        .await;
    }

    async fn until_entry(
        &self,
        name: &str,
        matches: impl Fn(&ForwardStatus) -> bool,
    ) -> ForwardStatus {
        let ingestors = self.api::<Ingestor>().await;
        patiently(&format!("another status of {name}"), async || {
            let status = ingestors.get(name).await.unwrap().status;
            let entry = status.and_then(|mut status| status.destinations.pop());
            entry
                .clone()
                .filter(&matches)
                .ok_or_else(|| format!("{entry:?}"))
        })
        .await
    }

    async fn until_sent(&self, name: &str, sent: i64, dead_lettered: i64) {
        let entry = self
            .until_entry(name, |it| {
                it.sent + it.dead_lettered >= sent + dead_lettered
            })
            .await;
        let counts = (entry.sent, entry.dead_lettered, entry.backlog);
        assert_eq!(counts, (sent, dead_lettered, 0), "{entry:?}");
    }

    /// Waits until the Destination isn't ready for this reason, with `text` in its message.
    async fn until_not_ready(&self, name: &str, reason: &str, text: &str) {
        let destinations = self.api::<Destination>().await;
        patiently(&format!("{name} is {reason}: {text}"), async || {
            let status = json!(destinations.get(name).await.unwrap().status);
            assert_no_password(&status.to_string());
            let ready = &status["conditions"][1];
            let has_text = ready["message"]
                .as_str()
                .is_some_and(|it| it.contains(text));
            let matches = ready["status"] == "False" && ready["reason"] == reason && has_text;
            matches.then_some(()).ok_or_else(|| ready.to_string())
        })
        .await;
    }

    async fn dead_letters(&self, destination: &str) -> Vec<Value> {
        let data = self.dir.path().join("data");
        let list = format!("events list --json --data-dir {}", data.display());
        let lines = zen_fabric(&list).await.ok();
        let letters = lines
            .lines()
            .map(|line| serde_json::from_str(line).unwrap());
        letters
            .filter(|it: &Value| it["destination"] == destination)
            .collect()
    }

    /// Sends 200 small events with one of `large_bytes` among them, which must become the only dead letter.
    async fn check_too_large(&self, broker: &Broker, name: &str, large_bytes: usize) {
        let mut spec = broker.destination_spec(name);
        // All events then leave at once, in common batches.
        spec["enabled"] = false.into();
        self.forward(name, spec).await;
        for n in 0..=200 {
            let padding = if n == 100 { large_bytes - 2 } else { 500 };
            let body = json!("x".repeat(padding)).to_string();
            self.post(name, &n.to_string(), &body).await;
        }
        self.enable(name).await;
        self.until_sent(name, 200, 1).await;
        let [letter] = &self.dead_letters(name).await[..] else {
            panic!("not one dead letter");
        };
        assert_eq!(letter["reason"], "TooLarge");
        assert_contains(letter["message"].as_str().unwrap(), "is too large for");
        let stored = broker.read(name).await.unwrap();
        let ids = event_ids(&stored);
        assert!(ids.len() == 200 && !ids.contains("100"), "{ids:?}");
    }

    async fn enable(&self, name: &str) {
        let enabled = json!({ "spec": { "enabled": true } });
        self.api::<Destination>()
            .await
            .merge_patch(name, enabled)
            .await;
    }

    async fn mend_password(&self) {
        let mended = json!({ "stringData": { "password": PASSWORD } });
        self.api::<Secret>()
            .await
            .merge_patch("wrong", mended)
            .await;
    }
}

const WRONG_PASSWORD: &str = "k4Zp-0fHn-u8Yc";

fn assert_no_password(text: &str) {
    assert!(
        !text.contains(PASSWORD) && !text.contains(WRONG_PASSWORD),
        "{text}"
    );
}

/// Returns the ids that the sender gave to these events.
fn event_ids(stored: &[Stored]) -> BTreeSet<String> {
    let id = |it: &Stored| it.headers["zen-event-id"].replace("header/", "");
    stored.iter().map(id).collect()
}

const BODY: &str = r#"{ "customer" : "cus_1", "name": "Zoë" }"#;

fn assert_is_the_request(stored: &Stored) {
    assert_eq!(stored.body, BODY);
    let headers = &stored.headers;
    assert_eq!(headers["content-type"], "application/json");
    assert_eq!(headers["x-shop"], "a: b");
    assert_eq!(headers["zen-key"], "cus_1");
    assert_eq!(headers["webhook-id"].len(), 36);
    assert!(!headers.contains_key("nats-rollup"));
}

#[tokio::test]
#[ignore = "needs Kafka: make test-long"]
async fn kafka_gets_requests_over_tls_and_its_refusals_are_explained() {
    let _alone = ONE_KAFKA.lock().await;
    let kafka = start(Kind::Kafka, Mode::Secured).await;
    kafka.create("hooks", Topic::default()).await.unwrap();
    let shop = Shop::start(&[&kafka.sasl_address, &kafka.mutual_tls_address]).await;
    shop.secrets_for(&kafka).await;
    let other_ca = json!({ "ca.crt": Certificates::create().unwrap().ca });
    shop.secret("other-ca", "Opaque", other_ca).await;
    let spec = |mechanism: &str, user: &str, ca: &str| {
        json!({ "kafka": {
            "brokers": [kafka.sasl_address], "topic": "hooks", "tls": { "ca": { "secretRef": { "name": ca } } },
            "sasl": { "mechanism": mechanism, "secretRef": { "name": user } },
        } })
    };
    let tls =
        json!({ "ca": { "secretRef": { "name": "ca" } }, "clientSecretRef": { "name": "client" } });
    let mutual =
        json!({ "kafka": { "brokers": [kafka.mutual_tls_address], "topic": "hooks", "tls": tls } });
    for (name, spec) in [
        ("scram-512", spec("scramSha512", "shop", "ca")),
        ("scram-256", spec("scramSha256", "shop", "ca")),
        ("plain", spec("plain", "shop", "ca")),
        ("mutual", mutual),
        ("wrong", spec("scramSha512", "wrong", "ca")),
        ("guest", spec("scramSha512", "guest", "ca")),
        ("other-ca", spec("scramSha512", "shop", "other-ca")),
    ] {
        shop.forward(name, spec).await;
        shop.post(name, name, BODY).await;
    }
    shop.until_not_ready("wrong", "ReceiverRefuses", "authentication")
        .await;
    shop.until_not_ready("guest", "ReceiverRefuses", "may write to no topic")
        .await;
    shop.until_not_ready("other-ca", "Unreachable", "certificate")
        .await;
    let checked = shop.dev.run("check --timeout=1s", "").await;
    checked.prints(1, "refuses the login");
    shop.mend_password().await;
    let working = ["mutual", "plain", "scram-256", "scram-512", "wrong"];
    for name in working {
        shop.until_sent(name, 1, 0).await;
    }
    let stored = kafka.read("hooks").await.unwrap();
    assert_eq!(Vec::from_iter(event_ids(&stored)), working);
    for record in &stored {
        assert_is_the_request(record);
        assert_eq!(record.key.as_deref(), Some("cus_1"));
    }
    assert_no_password(&shop.dev.output());
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn nats_gets_requests_over_tls_and_its_refusals_are_explained() {
    let nats = start(Kind::Nats, Mode::Secured).await;
    let shop = Shop::start(&[&nats.address]).await;
    shop.secrets_for(&nats).await;
    let tls =
        json!({ "ca": { "secretRef": { "name": "ca" } }, "clientSecretRef": { "name": "client" } });
    let public = json!({ "clientSecretRef": { "name": "client" } });
    for (name, user, tls) in [
        ("shop", "shop", &tls),
        ("wrong", "wrong", &tls),
        ("guest", "guest", &tls),
        ("no-ca", "shop", &public),
    ] {
        let spec = json!({ "servers": [nats.address], "subject": "hooks", "secretRef": { "name": user }, "tls": tls });
        shop.forward(name, json!({ "nats": spec })).await;
        shop.post(name, name, BODY).await;
    }
    shop.until_not_ready(
        "shop",
        "TopicMissing",
        "no JetStream stream for the subject hooks",
    )
    .await;
    shop.until_not_ready("wrong", "ReceiverRefuses", "authorization violation")
        .await;
    shop.until_not_ready("guest", "ReceiverRefuses", "permissions violation")
        .await;
    let described = shop.dev.run("describe destination guest -n shop", "").await;
    described.prints(0, "Publish to");
    let guest = shop.api::<Destination>().await.get("guest").await.unwrap();
    assert!(!json!(guest).to_string().contains("Publish to"));
    shop.until_not_ready("no-ca", "Unreachable", "certificate")
        .await;
    nats.create("hooks", Topic::default()).await.unwrap();
    shop.mend_password().await;
    shop.until_sent("shop", 1, 0).await;
    shop.until_sent("wrong", 1, 0).await;
    let stored = nats.read("hooks").await.unwrap();
    assert_eq!(stored.len(), 2);
    for message in &stored {
        assert_is_the_request(message);
        assert_eq!(
            message.headers["Nats-Msg-Id"],
            message.headers["webhook-id"]
        );
    }
    assert_no_password(&shop.dev.output());
}

/// The default limit of a body is too large for a broker's defaults, and a topic may have a lower limit than a batch.
async fn check_both_size_limits(shop: &Shop, broker: &Broker) {
    broker.create("usual", Topic::default()).await.unwrap();
    shop.check_too_large(broker, "usual", 1 << 20).await;
    let small = Topic {
        max_message_bytes: Some(4_000),
        ..Topic::default()
    };
    broker.create("small", small).await.unwrap();
    shop.check_too_large(broker, "small", 5_000).await;
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn only_an_event_that_is_too_large_for_nats_becomes_a_dead_letter() {
    let nats = start(Kind::Nats, Mode::Open).await;
    check_both_size_limits(&Shop::start(&[&nats.address]).await, &nats).await;
}

#[tokio::test]
#[ignore = "needs Kafka: make test-long"]
async fn only_the_events_that_kafka_refuses_become_dead_letters() {
    let _alone = ONE_KAFKA.lock().await;
    let kafka = start(Kind::Kafka, Mode::Open).await;
    let shop = Shop::start(&[&kafka.address]).await;
    check_both_size_limits(&shop, &kafka).await;

    // This broker creates topics for clients that ask it to.
    let name = "compacted";
    shop.forward(name, kafka.destination_spec(name)).await;
    shop.post(name, "keyless", "{}").await;
    shop.until_not_ready(name, "TopicMissing", "has no topic compacted")
        .await;
    let compacted = Topic {
        is_compacted: true,
        ..Topic::default()
    };
    kafka.create(name, compacted).await.unwrap();
    // Nothing is given up until an event with a key shows that the entry is right.
    shop.until_not_ready(name, "ReceiverFails", "without a key")
        .await;
    assert!(shop.dead_letters(name).await.is_empty());
    let mut keyed = 0;
    let letter = patiently("the event without a key is given up", async || {
        keyed += 1;
        let body = json!({ "customer": keyed }).to_string();
        shop.post(name, &keyed.to_string(), &body).await;
        shop.dead_letters(name).await.pop().ok_or(String::new())
    })
    .await;
    assert_contains(letter["message"].as_str().unwrap(), "probably compacted");
    shop.until_sent(name, keyed, 1).await;
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn more_destinations_than_clients_take_turns() {
    let nats = start(Kind::Nats, Mode::Open).await;
    nats.create("hooks", Topic::default()).await.unwrap();
    let shop = Shop::start(&[&nats.address]).await;
    let names: Vec<String> = (0..34).map(|n| format!("d{n}")).collect();
    for name in &names {
        shop.forward(name, nats.destination_spec("hooks")).await;
    }
    for name in &names {
        shop.post(name, name, BODY).await;
    }
    for name in &names {
        shop.until_sent(name, 1, 0).await;
    }
    let stored = nats.read("hooks").await.unwrap();
    assert_eq!(event_ids(&stored), BTreeSet::from_iter(names));
}

#[tokio::test]
async fn an_unlisted_broker_or_an_unusable_secret_gets_no_connection() {
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [listed, unlisted] = listeners
        .each_ref()
        .map(|it| it.local_addr().unwrap().to_string());
    let shop = Shop::start(&[&listed]).await;
    shop.secret("half", "Opaque", json!({ "password": PASSWORD }))
        .await;
    shop.secret(
        "junk",
        "Opaque",
        json!({ "ca.crt": PASSWORD, "creds": PASSWORD }),
    )
    .await;
    shop.secret(
        "release",
        "helm.sh/release.v1",
        json!({ "token": PASSWORD }),
    )
    .await;
    let kafka = |more: Value| {
        let mut spec = json!({ "brokers": [listed], "topic": "hooks" });
        json_patch::merge(&mut spec, &more);
        json!({ "kafka": spec })
    };
    let nats = |server: &str, secret: &str| json!({ "nats": { "servers": [server], "subject": "hooks", "secretRef": { "name": secret } } });
    let sasl = json!({ "sasl": { "mechanism": "plain", "secretRef": { "name": "half" } } });
    let ca = json!({ "tls": { "ca": { "secretRef": { "name": "junk" } } } });
    let both = json!({ "brokers": [listed, unlisted] });
    let cases = [
        (kafka(both), "AddressRefused", "gateway.allowedBrokers"),
        (nats(&unlisted, "half"), "AddressRefused", &*unlisted),
        (
            kafka(sasl),
            "SecretUnusable",
            "Secret half has no key username",
        ),
        (kafka(ca), "SecretUnusable", "ca.crt: it is not a PEM"),
        (nats(&listed, "none"), "SecretMissing", "shop/none"),
        (nats(&listed, "junk"), "SecretUnusable", "creds: "),
        (nats(&listed, "release"), "SecretUnusable", "is never sent"),
    ];
    for (n, (spec, ..)) in cases.iter().enumerate() {
        shop.forward(&format!("d{n}"), spec.clone()).await;
        shop.post(&format!("d{n}"), "1", BODY).await;
    }
    for (n, (_, reason, text)) in cases.iter().enumerate() {
        shop.until_not_ready(&format!("d{n}"), reason, text).await;
        shop.until_entry(&format!("d{n}"), |entry| entry.backlog == 1)
            .await;
    }
    for listener in listeners {
        listener.set_nonblocking(true).unwrap();
        assert_eq!(listener.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
    }
}

#[tokio::test]
async fn the_list_of_brokers_takes_only_hosts_with_ports() {
    for wrong in ["kafka", "nats://nats:4222", "*.kafka.svc:9093"] {
        let line = format!("gateway --allowed-brokers a:1,{wrong}");
        zen_fabric(&line)
            .await
            .complains(2, &format!("`{wrong}` is no host:port"));
    }
}

#[tokio::test]
#[ignore = "needs nats-server: make test-ignored"]
async fn more_busy_destinations_than_a_namespace_has_clients_take_turns() {
    let nats = start(Kind::Nats, Mode::Open).await;
    nats.create("hooks", Topic::default()).await.unwrap();
    let shop = Shop::start(&[&nats.address]).await;
    let names: Vec<String> = (0..34).map(|number| format!("d{number}")).collect();
    let forwards = names
        .iter()
        .map(|name| shop.forward(name, nats.destination_spec("hooks")));
    futures::future::join_all(forwards).await;
    let mut round = 0;
    patiently("each Destination has got an event", async || {
        round += 1;
        let id = round.to_string();
        futures::future::join_all(names.iter().map(|name| shop.post(name, &id, "{}"))).await;
        let stored = nats.read("hooks").await.unwrap();
        let senders: BTreeSet<_> = stored
            .iter()
            .map(|it| &it.headers["zen-ingestor"])
            .collect();
        (senders.len() == names.len())
            .then_some(())
            .ok_or_else(|| format!("{senders:?}"))
    })
    .await;
}
