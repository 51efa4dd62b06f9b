//! Sends numbered events, and receives them as a service does.

use std::{collections::BTreeMap, net::SocketAddr, time::Duration};

use api::{Destination, Ingestor};
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::Full;
use k8s_openapi::api::core::v1::Namespace;
use kube::{
    Api, Client,
    api::{Patch, PatchParams},
};
use serde_json::{Value, json};
use testbed::recorder::Recorder;

use crate::common::{
    PATIENCE,
    api::ingestor_manifest,
    create,
    web::{Answer, Sender},
};

pub(crate) const NAMESPACE: &str = "team-a";

/// Ingestor whose events all have one key, and are ordered.
pub(crate) const ORDERED: &str = "ordered";

/// Ingestor whose events have no order.
pub(crate) const PLAIN: &str = "plain";

/// Ingestor whose senders get their event's number as the reply, or else [`FALLBACK`].
pub(crate) const REPLYING: &str = "replying";
pub(crate) const FALLBACK: &str = "later";

/// Longest pause of a queue whose service was down.
const LONGEST_BACKOFF: Duration = Duration::from_mins(1);

pub(crate) struct Service(Recorder);

fn number_of(request: &Request<Bytes>) -> u64 {
    let event: Value = serde_json::from_slice(request.body()).unwrap();
    event["n"].as_u64().unwrap()
}

fn accept(request: &Request<Bytes>) -> String {
    number_of(request).to_string()
}

async fn create_replying_ingestor(client: &Client, service: SocketAddr) {
    let patch =
        Patch::Merge(json!({ "metadata": { "annotations": { "zen.io/reply-from": service } } }));
    let namespaces = Api::<Namespace>::all(client.clone());
    namespaces
        .patch(NAMESPACE, &PatchParams::default(), &patch)
        .await
        .unwrap();
    let webhook = json!({
        "response": { "after": "service", "timeout": "10s" },
        "reply": { "fallback": { "contentType": "text/plain", "body": FALLBACK } },
    });
    let output = json!({ "destinations": [{ "name": "service" }] });
    let spec = json!({ "normalize": null, "source": { "webhook": webhook }, "output": output });
    create::<Ingestor>(
        client,
        NAMESPACE,
        ingestor_manifest(NAMESPACE, REPLYING, spec),
    )
    .await;
}

impl Service {
    /// Starts the service, and creates its Destination and the Ingestors that forward to it.
    pub(crate) async fn start(client: &Client) -> Self {
        let recorder = Recorder::start(None, accept).unwrap();
        let url = format!("{}/", recorder.url);
        let destination = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
            "metadata": { "name": "service" }, "spec": { "http": { "url": url } },
        });
        create::<Destination>(client, NAMESPACE, destination).await;
        let ordered = json!({ "name": "service", "key": "'all'", "ordered": true });
        for (name, entry) in [(ORDERED, ordered), (PLAIN, json!({ "name": "service" }))] {
            let spec = json!({ "normalize": null, "output": { "destinations": [entry] } });
            create::<Ingestor>(client, NAMESPACE, ingestor_manifest(NAMESPACE, name, spec)).await;
        }
        create_replying_ingestor(client, recorder.address).await;
        Self(recorder)
    }

    pub(crate) fn go_down(&self) {
        self.0.answer_with(|_| StatusCode::SERVICE_UNAVAILABLE);
    }

    pub(crate) fn refuse(&self) {
        self.0.answer_with(|_| StatusCode::UNPROCESSABLE_ENTITY);
    }

    pub(crate) fn come_back(&self) {
        self.0.answer_with(accept);
    }

    /// Returns how many requests the service has accepted, with repeats.
    pub(crate) fn requests(&self) -> usize {
        self.0.accepted().len()
    }

    pub(crate) fn requests_for(&self, numbers: &[u64]) -> usize {
        let accepted = self.0.accepted().into_iter();
        accepted
            .filter(|it| numbers.contains(&number_of(it)))
            .count()
    }

    /// Returns the events in the order of their first arrival. Asserts that each repeat has the same `webhook-id`.
    pub(crate) fn arrivals(&self) -> Vec<u64> {
        let (mut ids, mut arrivals) = (BTreeMap::new(), Vec::new());
        for request in self.0.accepted() {
            let (number, id) = (number_of(&request), request.headers()["webhook-id"].clone());
            match ids.insert(number, id.clone()) {
                None => arrivals.push(number),
                Some(earlier) => assert_eq!(earlier, id, "event {number} has two ids"),
            }
        }
        arrivals
    }

    /// Waits until these events have arrived, and returns them in the order of their arrival.
    pub(crate) async fn until_it_has(&self, numbers: &[u64]) -> Vec<u64> {
        let deadline = tokio::time::Instant::now() + LONGEST_BACKOFF + PATIENCE / 2;
        loop {
            let mut arrived = self.arrivals();
            arrived.retain(|number| numbers.contains(number));
            if arrived.len() == numbers.len() {
                return arrived;
            }
            let has_time = tokio::time::Instant::now() < deadline;
            assert!(has_time, "of {numbers:?}, only {arrived:?} have arrived");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    /// Waits until these events have arrived, and asserts that they came in this order. A A B passes, and A B A fails.
    pub(crate) async fn gets_in_order(&self, numbers: &[u64]) {
        assert_eq!(self.until_it_has(numbers).await, numbers);
        let accepted = self.0.accepted().into_iter();
        let mut with_repeats: Vec<_> = accepted.map(|it| number_of(&it)).collect();
        with_repeats.retain(|number| numbers.contains(number));
        with_repeats.dedup();
        assert_eq!(with_repeats, numbers, "a repeat follows a newer event");
    }
}

/// Sends the event with this number to an Ingestor at the gateway with the URL `gateway`.
pub(crate) async fn offer(gateway: &str, ingestor: &str, number: u64) -> Answer {
    let request = Request::post(format!("{gateway}/hooks/{NAMESPACE}/{ingestor}"))
        .header("content-type", "application/json")
        .header("idempotency-key", number)
        .body(Full::from(json!({ "n": number }).to_string()));
    Sender::new().send(request.unwrap()).await.unwrap()
}
