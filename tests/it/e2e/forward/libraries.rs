//! Tests forwarded requests with the libraries that services use, and the samples of shaped requests.

use std::process::Command;

use base::{
    testing::provided,
    time::{Clock as _, SystemClock},
};
use cluster::samples;

use super::*;
use crate::common::{proof, stdout_of};

/// Two secrets that every scheme can use, as a Secret has them during a rotation.
const OLD: &str = "whsec_b2xkLTlLcTJ4VjdtTDRwUjh0WjFuQzZ3";
const NEW: &str = "whsec_bmV3LTNIZjV5QjhqRDJzTjdrVzRnWDlh";

/// Runs JavaScript that has the request's `url`, `headers` and `body`, and returns what the expression `script` gives.
pub(super) fn judge(service: &Recorder, request: &Request<Bytes>, script: &str) -> Value {
    let headers = request.headers().iter();
    let headers: Value = headers
        .map(|(name, value)| (name.as_str(), value.to_str().unwrap()))
        .collect();
    let given = json!([
        format!("{}{}", service.url, request.uri()),
        headers,
        String::from_utf8_lossy(request.body())
    ]);
    let program = format!(
        "const [url, headers, body] = {given}, [OLD, NEW] = ['{OLD}', '{NEW}'];
         (async () => {script})().then(result => console.log(JSON.stringify(result)));"
    );
    let mut node = Command::new("node");
    node.args(["-e", &program])
        .current_dir(provided::find("receivers").unwrap());
    serde_json::from_str(&stdout_of(&mut node)).unwrap()
}

#[tokio::test]
#[ignore = "needs receivers: make test-ignored"]
async fn the_providers_libraries_accept_what_is_forwarded_during_a_rotation() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    let values =
        json!({ "hook-token": "for the provider alone", "hook-secret": OLD, "hook-secret-2": NEW });
    shop.secret("key", values).await;
    let cases = [
        (
            "standardWebhooks",
            "[OLD, NEW].every(key => new (require('svix').Webhook)(key).verify(body, headers).id) && headers['svix-id'] === headers['webhook-id']",
        ),
        (
            "stripe",
            "[OLD, NEW].every(key => require('stripe').webhooks.constructEvent(body, headers['stripe-signature'], key).id)",
        ),
        (
            "github",
            "(await import('@octokit/webhooks-methods')).verify(OLD, body, 'sha256=' + headers['x-gitea-signature'])",
        ),
        (
            "twilio",
            "require('twilio').validateRequestWithBody(OLD, headers['x-twilio-signature'], url, body)",
        ),
    ];
    for (scheme, _) in cases {
        let sign = json!({ scheme: { "secretRef": { "name": "key" } } });
        let http =
            json!({ "url": format!("{}/{scheme}", service.url), "query": "query", "sign": sign });
        shop.destination(&scheme.to_lowercase(), http).await;
    }
    shop.ingestor(json!(
        cases.map(|(scheme, _)| json!({ "name": scheme.to_lowercase() }))
    ))
    .await;
    let body = r#"{"id":"evt_1"}"#;
    let query = format!(
        "?bodySHA256={}",
        base::text::hex(&<sha2::Sha256 as sha2::Digest>::digest(body))
    );
    let headers = [
        ("svix-id", "msg_1"),
        ("svix-timestamp", "1"),
        ("x-gitea-event", "push"),
    ];
    shop.post(&query, &headers, body).await;
    for index in 0..cases.len() {
        let request = service.request(index).await;
        let (scheme, script) = cases
            .iter()
            .find(|(scheme, _)| request.uri().path()[1..] == **scheme)
            .unwrap();
        assert_eq!(judge(&service, &request, script), true, "{scheme}");
    }
}

impl Shop {
    /// Applies a sample with other URLs, and sends it an event that is signed with the value of its Secret.
    async fn try_sample(&self, name: &str, secret: &str, urls: &[(&str, &str)], event: &str) {
        self.secret(secret, json!({ "secret": OLD })).await;
        let mut text = samples::text(&format!("examples/destinations/{name}.yaml"))
            .replace("namespace: demo", "namespace: shop");
        for (written, actual) in urls {
            text = text.replace(written, actual);
        }
        let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
        let [mut ingestor, destination] = objects.try_into().unwrap();
        ingestor["metadata"]["name"] = json!("hook");
        let auth = serde_json::from_value(ingestor["spec"]["source"]["webhook"]["auth"][0].clone())
            .unwrap();
        self.api::<Destination>()
            .await
            .create_from(destination)
            .await;
        self.api::<Ingestor>().await.create_from(ingestor).await;
        self.until_condition("Ready=True").await;
        let signed = proof(
            &auth,
            OLD,
            SystemClock.now(),
            "/",
            "1",
            ("application/json", event.as_bytes()),
        );
        let signed = signed.iter().map(|(name, value)| (&**name, &**value));
        let headers: Vec<_> = signed.chain([("x-github-event", "push")]).collect();
        self.post("", &headers, event).await;
    }
}

#[tokio::test]
#[ignore = "needs receivers: make test-ignored"]
async fn the_sample_sends_a_cloud_event_in_binary_mode() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    let urls = [("http://events.demo.svc:8080", &*service.url)];
    shop.try_sample("cloudevents", "github-webhook", &urls, r#"{"ref":"main"}"#)
        .await;
    let request = service.request(0).await;
    let script =
        "[require('cloudevents').HTTP.toEvent({ headers, body })].find(event => event.validate())";
    let event = judge(&service, &request, script);
    assert_eq!(
        event["id"],
        request.headers()["webhook-id"].to_str().unwrap()
    );
    assert_eq!(
        [&event["source"], &event["type"], &event["data"]["ref"]],
        ["/hooks/shop/hook", "com.github.push", "main"]
    );
}

#[tokio::test]
async fn the_sample_calls_a_service_behind_oauth2() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    let tokens = credentials::token_endpoint().await;
    shop.secret(
        "ledger-client",
        json!({ "client-id": "a", "client-secret": "b" }),
    )
    .await;
    let urls = [
        ("https://ledger.example.com", &*service.url),
        ("https://id.example.com", &*tokens.url),
    ];
    let invoice = json!({ "id": "in_1", "amount_paid": 900, "currency": "eur", "customer_email": "a@example.com" });
    let event = json!({ "id": "evt_1", "type": "invoice.paid", "data": { "object": invoice } });
    shop.try_sample("oauth2", "payments-webhook", &urls, &event.to_string())
        .await;
    let request = service.request(0).await;
    assert_eq!(
        format!("{} {}", request.method(), request.uri()),
        "PUT /v1/invoices/in_1"
    );
    assert_eq!(request.headers()["authorization"], "Bearer Kx7v-t0ken-0");
    assert_eq!(request.body(), r#"{"amount":900,"currency":"eur"}"#);
}
