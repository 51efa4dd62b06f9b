//! Walks the catalogue: for each sender, `init`, `send`, a Destination and `listen` must agree.

use std::collections::BTreeMap;

use api::ingestor::Auth;
use base::time::{Clock as _, SystemClock};
use futures::StreamExt as _;
use verify::{EndpointInfo, Verifier};

use super::{senders::SIGNING_SECRET, *};
use crate::{
    command::zen_fabric_with,
    senders::{SAMPLES, catalogue},
};

/// It is text, hexadecimal and base64, so that every scheme takes it.
const SECRET: &str = "9f3c1a7be25d48c06b1fa4e7d2903c58";

/// Number of senders that are tested at once. Each mostly waits for its listener's polls.
const AT_ONCE: usize = 6;

/// Returns what a parser depends on in a signature, a time or an id: its length, and the places of its separators.
fn form_of(value: &str) -> String {
    let masked = |char| if ",; =:.".contains(char) { char } else { 'x' };
    value.chars().map(masked).collect()
}

/// Returns the form of each header, of which none may come twice.
fn header_forms(sender: &str, request: &Request<Bytes>, key: &str) -> BTreeMap<String, String> {
    let mut forms = BTreeMap::new();
    for (name, value) in request.headers() {
        // GitLab sends the key itself.
        let value = value.to_str().unwrap().replace(key, "key");
        let earlier = forms.insert(name.to_string(), form_of(&value));
        assert_eq!(earlier, None, "{sender}: {name} comes twice");
    }
    // These describe the request's way, and not the event.
    forms.retain(|name, _| !["host", "traceparent", "zen-reply-within"].contains(&name.as_str()));
    forms
}

fn assert_signed(sender: &str, request: &Request<Bytes>, sign: &Auth, key: &str) {
    let endpoint = EndpointInfo {
        public_url: &format!("http://{}", request.headers()["host"].to_str().unwrap()),
        ..EndpointInfo::default()
    };
    let keys = [Arc::new(key.as_bytes().to_vec().into())];
    let verifier = Verifier::at(endpoint, sign, &keys).unwrap();
    let verdict = verifier.judge(verify::Request {
        headers: request.headers(),
        body: request.body(),
        now: SystemClock.now().0 / 1_000,
        method: request.method(),
        target: request.uri().path_and_query().unwrap().as_str(),
        certificates: &[],
    });
    assert!(verdict.is_ok(), "{sender}: {verdict:?} for {request:?}");
}

/// Sends a sender's sample. Compares what its service gets with what a laptop gets, live and from the history.
async fn compare(shop: &Shop, name: &str, recipe: &Value, key: &str, service: &Recorder) {
    shop.until_ready(name).await;
    let laptop = accepting_recorder();
    let flags = format!("shop/{name} --to {}", laptop.address);
    let (_listener, greeting) = shop.listen(name, &flags).await;
    let local_key = greeting.rsplit(' ').next().unwrap();

    let url = format!("{}/hooks/shop/{name}?order=42", shop.dev.ready.gateway);
    let send = format!("send --sender {name} --url {url}");
    let sent = zen_fabric_with(&send, &[("ZEN_SEND_SECRET", key)], "").await;
    // On a busy machine a reply can be late. The event is forwarded all the same.
    let is_late = recipe["webhook"]["reply"].is_object() && sent.out.starts_with("503");
    if !is_late {
        sent.quiet();
    }
    let (forwarded, live) = (service.request(0).await, laptop.request(0).await);
    let expects_reply = |it: &Request<Bytes>| it.headers().contains_key("zen-reply-within");
    assert_eq!(expects_reply(&live), expects_reply(&forwarded), "{name}");

    let (scheme, signing_key) = match recipe["sign"].as_str() {
        Some("own") => ("--scheme standard-webhooks".to_owned(), SIGNING_SECRET),
        _ => (format!("--sender {name}"), key),
    };
    let list = format!(
        "history list --ingestor shop/{name} --payloads {}",
        shop.data_dir_flag()
    );
    // A search waits only two seconds for the history's files.
    let listed = async || Some(zen_fabric(&list).await.ok()).filter(|it| !it.is_empty());
    let export = found("the history has the event", listed).await;
    let kept: Value = serde_json::from_str(&export).unwrap();
    assert_eq!(kept["type"], SAMPLES[name]["type"], "{name}");
    let send = format!(
        "send {scheme} --secret {local_key} --url {}/{name} --data -",
        laptop.url
    );
    zen_fabric_with(&send, &[], &export).await.quiet();

    let destination = shop.api::<Destination>().await.get(name).await.unwrap();
    let sign = destination.spec.http.unwrap().sign.unwrap();
    assert_signed(name, &forwarded, &sign, signing_key);
    assert_ne!(forwarded.body(), "{}", "{name} has no sample");
    for local in [live, laptop.request(1).await] {
        assert_signed(name, &local, &sign, local_key);
        assert_eq!(local.uri(), forwarded.uri(), "{name}");
        assert_eq!(local.body(), forwarded.body(), "{name}");
        assert_eq!(
            header_forms(name, &local, local_key),
            header_forms(name, &forwarded, signing_key),
            "{name}"
        );
        for (header, value) in local.headers() {
            // Where a Destination keeps the sender's id, no command may put its own.
            let is_own = forwarded.headers()[header] == forwarded.headers()["webhook-id"];
            assert_eq!(
                *value == local.headers()["webhook-id"],
                is_own,
                "{name}: {header}"
            );
        }
    }
}

#[tokio::test]
async fn init_send_a_destination_and_listen_agree_for_every_sender() {
    let shop = Shop::start(1).await;
    let (mut senders, mut without_key) = (Vec::new(), Vec::new());
    for (name, recipe) in catalogue() {
        if recipe["key"].is_null() {
            without_key.push(name);
            continue;
        }
        let service = accepting_recorder();
        let algorithm = recipe["auth"]["publicKey"]["algorithm"].as_str();
        let is_login = recipe["auth"]["basic"].is_object();
        let secret = format!("{}{SECRET}", if is_login { "user:" } else { "" });
        let key = shop.connect(&name, &secret, algorithm, &service).await;
        senders.push((name, recipe, key, service));
    }
    // Only these providers themselves can sign.
    assert_eq!(
        without_key,
        ["amazon-sns", "github-actions", "google-pubsub", "paypal"]
    );
    futures::stream::iter(&senders)
        .for_each_concurrent(AT_ONCE, |(name, recipe, key, service)| {
            compare(&shop, name, recipe, key, service)
        })
        .await;
}
