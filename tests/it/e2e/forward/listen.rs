//! Tests the ways of an event to a developer's own machine: `zen-fabric listen`, and `send` with a history's lines.

use std::{fs, os::unix::fs::PermissionsExt as _};

use admin::token::PAGE_FILE;
use http::{Request, StatusCode};
use http_body_util::Full;
use rustix::process::Signal;
use serde_json::{Value, json};
use verify::sign;

use super::{RecorderExt as _, Service, Shop, accepting_recorder, recorder};
use crate::{
    command::{zen_fabric, zen_fabric_with},
    common::{assert_contains, eventually, until, web::Sender},
    e2e::{
        dev::Dev,
        process::{Process, closed_port, send_signal},
    },
};

impl Shop {
    pub(super) fn data_dir_flag(&self) -> String {
        format!("--data-dir={}", self.dir.path().join("data").display())
    }

    /// Starts a listener, and returns it with its first line.
    pub(super) async fn listen(&self, name: &str, flags: &str) -> (Process, String) {
        let line = format!("listen {flags} {}", self.data_dir_flag());
        let listener = Process::command(&self.dir.path().join(name), &line);
        let greeting = listener.line_with("Listening to").await;
        (listener, greeting)
    }
}

#[tokio::test]
async fn the_service_gets_each_new_event_signed_with_the_local_secret() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    shop.dev.push("earlier", "{}").await;
    let flags = format!("github --to {} --where body.n!=2", service.url);
    let (listener, greeting) = shop.listen("ann", &flags).await;
    let file = shop.dir.path().join("ann/.config/zen-fabric/listen-secret");
    let secret = fs::read_to_string(&file).unwrap().trim().to_owned();
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    let expected = "Listening to demo/github at 1 of 1 gateway. Signing as github with";
    assert_eq!(greeting, format!("{expected} {secret}"));

    let bodies = [r#"{ "n":1.0 }"#, r#"{"n":2}"#, "{}", r#"{"n":"é"}"#];
    // The first delivery comes twice.
    for (id, body) in ["a", "b", "c", "d"].into_iter().zip(bodies).cycle().take(5) {
        assert_eq!(shop.dev.push(id, body).await.status, 202);
    }
    shop.dev.push("last", r#"{"n":5}"#).await;
    assert_contains(&listener.line_with("  push  github/last  ").await, "204 in");
    assert_contains(&listener.output(), "left out github/c, since --where fails");
    let accepted = service.accepted();
    let got = Vec::from_iter(accepted.iter().map(|(_, body)| body));
    assert_eq!(got, [bodies[0], bodies[3], r#"{"n":5}"#]);
    let (headers, body) = &accepted[0];
    let signature = sign::github(secret.as_bytes(), body);
    assert_eq!(headers["x-hub-signature-256"], signature);
    assert_eq!(headers["x-github-delivery"], "a");
    assert_eq!(headers["zen-ingestor"], "demo/github");
    let log = shop.dev.output();
    let audited = log.lines().filter(|it| it.contains("access to events"));
    let (with_refs, without): (Vec<_>, Vec<_>) = audited.partition(|it| it.contains("refs="));
    assert!(!with_refs.is_empty() && without.len() == 1, "{log}");

    drop(listener);
    let down = closed_port();
    let (listener, second) = shop
        .listen("ann", &format!("demo/github --to http://{down}/ -o json"))
        .await;
    assert_eq!(second, greeting, "the secret is created once");
    shop.dev.push("lost", "{}").await;
    let line: Value = serde_json::from_str(&listener.line_with("github/lost").await).unwrap();
    assert_contains(line["error"].as_str().unwrap(), "refused");
    let show = format!(
        "history show --ingestor demo/github {}",
        shop.data_dir_flag()
    );
    let shown = zen_fabric(&format!("{show} {}", line["id"].as_str().unwrap())).await;
    shown.prints(0, "github/lost");
}

#[tokio::test]
async fn a_named_destination_is_reproduced_and_refusals_are_explained() {
    let (shop, service) = (Shop::start(1).await, accepting_recorder());
    shop.secret("token", json!({ "value": "a-real-token" }))
        .await;
    let http = json!({
        "url": format!("{}/orders", service.url), "method": "PUT", "path": "[body.n]", "body": "{'order': body.n}",
        "headers": [{ "name": "X-Token", "secretRef": { "name": "token" } }, { "name": "X-Shop", "value": "a" }],
    });
    shop.destination("api", http).await;
    shop.ingestor(json!([{ "name": "api", "when": "body.n > 1", "key": "body.n" }]))
        .await;
    let refusing = recorder(|_| (StatusCode::BAD_REQUEST, "no such\norder"));
    let moved = (StatusCode::FOUND, [("location", "/hook/?token=1")]);
    let redirecting = recorder(move |_| moved);
    let port = refusing.address.port();
    let flags = format!("shop/hook --to {port} --destination api --header x-shop:b");
    let (named, _) = shop.listen("named", &flags).await;
    let flags = format!("shop/hook --to {}/hook -o json", redirecting.address);
    let (plain, _) = shop.listen("plain", &flags).await;
    for body in [r#"{"n":1}"#, r#"{"n":2}"#] {
        shop.post("", &[], body).await;
    }

    let (forwarded, local) = (service.request(0).await, refusing.request(0).await);
    assert_eq!(local.method(), forwarded.method());
    assert_eq!(local.uri(), forwarded.uri());
    assert_eq!(local.body(), forwarded.body());
    assert_eq!(local.headers()["zen-key"], "2");
    assert_eq!(Vec::from_iter(local.headers().get_all("x-shop")), ["b"]);
    assert_contains(&named.line_with("  400 in ").await, "ms: no such order");
    assert_contains(&named.output(), "the requests lack X-Token");

    let unchanged = redirecting.request(0).await;
    assert_eq!(unchanged.uri(), "/hook");
    assert_eq!(unchanged.body(), r#"{"n":1}"#);
    plain.line_with(r#""location":"/hook/""#).await;
    assert_contains(&plain.output(), "add --destination api");
}

#[tokio::test]
async fn a_paused_listener_is_told_what_it_has_missed() {
    let (mut shop, service) = (Shop::start(1).await, Service::start(None));
    let billing = Service::start(None);
    shop.destination("billing", json!({ "url": billing.url }))
        .await;
    shop.ingestor(json!([{ "name": "billing" }])).await;
    let flags = format!("shop/hook --to {}", service.url);
    let (listener, greeting) = shop.listen("ann", &flags).await;
    assert_contains(&greeting, "Requests aren't signed");
    send_signal(listener.pid(), Signal::STOP).unwrap();
    // A tap holds 8 MiB.
    let padding = "x".repeat(1_000_000);
    for number in 0..12 {
        let body = json!([number, padding]).to_string();
        shop.post("", &[], &body).await;
    }
    send_signal(listener.pid(), Signal::CONT).unwrap();
    let note = listener.line_with("missed").await;
    let missed: usize = note.split(' ').nth(1).unwrap().parse().unwrap();
    assert_eq!(note, format!("missed {missed} events at local"));
    let has_last = || service.bodies().iter().any(|it| it.starts_with(b"[11,"));
    until("the last event has come", has_last).await;
    assert_eq!(service.accepted().len() + missed, 12);

    shop.dev.stop().await;
    listener.line_with("no events from gateway local").await;
    shop.dev = Dev::start_with(&shop.dir.path().join("data"), &["--replicas=1"]).await;
    listener.line_with("may have missed events at local").await;
    shop.post("", &[], "\"after the restart\"").await;
    service.until_it_has(13 - missed).await;
}

#[tokio::test]
async fn wrong_input_and_the_page_token_are_refused() {
    let shop = Shop::start(1).await;
    for (flags, code, complaint) in [
        (
            "demo/typo --to http://localhost:1/",
            1,
            "there is no Ingestor demo/typo",
        ),
        (
            "github -n shop --to http://localhost:1/",
            1,
            "check its name, and --namespace",
        ),
        ("demo/github --to billing", 2, "is not a URL or a port"),
        (
            "demo/github --to 1 --destination billing",
            2,
            "doesn't forward to billing",
        ),
        (
            "demo/github --to http://localhost:1/ --where body.(",
            2,
            "--where",
        ),
        (
            "demo/github -n shop --to http://localhost:1/",
            2,
            "isn't in the namespace shop",
        ),
    ] {
        let line = format!("listen {flags} {}", shop.data_dir_flag());
        zen_fabric(&line).await.fails(code, complaint);
    }
    let token = fs::read_to_string(shop.dir.path().join("data").join(PAGE_FILE)).unwrap();
    let admin = &shop.dev.ready.admin;
    for (path, status) in [
        ("/v1/namespaces/demo/ingestors/github/live", 403),
        ("/events/discard", 401),
        ("/history/erase", 401),
    ] {
        let request = Request::post(format!("{admin}{path}"));
        let request = request.header("authorization", format!("Bearer {token}"));
        let answer = Sender::new()
            .send(request.body(Full::default()).unwrap())
            .await;
        assert_eq!(answer.unwrap().status, status, "{path}");
    }
    let is_audited = |line: &str| line.contains("access to events") && line.contains("403");
    let has_audited = async || shop.dev.output().lines().any(is_audited);
    eventually("the refusal is in the audit log", has_audited).await;
}

#[tokio::test]
async fn send_takes_the_lines_of_a_history() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    let bodies = [r#"{ "n": 1 }"#, r#"{"n":2}"#];
    for (id, body) in ["a", "b"].into_iter().zip(bodies) {
        shop.dev.push(id, body).await;
    }
    let list = format!(
        "history list --ingestor demo/github {}",
        shop.data_dir_flag()
    );
    let send = format!(
        "send --url {} --scheme github --secret local --data -",
        service.url
    );
    let lines = zen_fabric(&format!("{list} --payloads")).await.ok();
    zen_fabric_with(&send, &[], &lines)
        .await
        .prints(0, "2 × 204");
    let accepted = service.accepted();
    assert_eq!(
        Vec::from_iter(accepted.iter().map(|(_, body)| body)),
        bodies
    );
    let (headers, body) = &accepted[0];
    assert_eq!(headers["x-hub-signature-256"], sign::github(b"local", body));
    assert_eq!(headers["x-github-event"], "push");

    let without_payloads = zen_fabric(&format!("{list} -o json")).await.ok();
    let refused = zen_fabric_with(&send, &[], &without_payloads).await;
    refused.fails(2, "add --payloads");
}
