//! Runs `zen-fabric listen` and `zen-fabric ui` with nothing but a kubeconfig.

use http::Request;
use http_body_util::Full;
use serde_json::Value;

use super::{
    commands::audit,
    network::RECEIVER,
    world::{World, mark},
};
use crate::{
    common::{assert_contains, until, web::Sender},
    e2e::process::Process,
    page::run_in_browser,
};

pub(super) async fn start_ui(world: &World, user: &str) -> (Process, String) {
    let ui = world.start_command(user, "ui -n shop -o json");
    let printed: Value = serde_json::from_str(&ui.line_with("link").await).unwrap();
    (ui, printed["link"].as_str().unwrap().to_owned())
}

pub(super) async fn ui_is_no_general_proxy(world: &World) {
    let (_ui, link) = start_ui(world, "admin").await;
    let (origin, token) = link.split_once("/#").unwrap();
    let ask = async |line: &str, header: (&str, &str)| {
        let (method, path) = line.split_once(' ').unwrap();
        let request = Request::builder()
            .method(method)
            .uri(format!("{origin}{path}"));
        let request = request.header(header.0, header.1);
        let request = request.body(Full::from(r#"{"payloads":true}"#)).unwrap();
        Sender::new().send(request).await.unwrap()
    };
    let bearer = format!("Bearer {token}");
    let authorized = ("authorization", bearer.as_str());
    let gateway = "/gateways/zen-fabric-gateway-0/v1/namespaces";
    let own = format!("POST {gateway}/shop/ingestors/hook/payloads");
    let answer = ask(&own, authorized).await;
    assert_contains(&answer.text(), &mark("shop"));
    assert!(answer.header("content-security-policy").is_some());
    assert_eq!(ask(&own, ("authorization", "Bearer x")).await.status, 401);
    assert_eq!(ask("GET /", ("host", "evil.example")).await.status, 421);

    let letter = world.dead_letter("bank").await;
    for line in [
        format!("POST {gateway}/bank/ingestors/hook/payloads"),
        format!("POST {gateway}/shop%2F..%2Fbank/ingestors/hook/payloads"),
        format!("POST {gateway}/shop/../bank/ingestors/hook/payloads"),
        format!("POST {gateway}/shop/ingestors/..%2F..%2Fbank%2Fingestors%2Fhook/payloads"),
        format!("POST {gateway}/shop/ingestors/%2E%2E/payloads"),
        format!("GET {gateway}/shop/letters/{letter}/payload"),
        format!("GET {gateway}/shop/letters/%2E%2E/%2E%2E/%2E%2E/payload"),
        format!("DELETE {gateway}/shop/traffic"),
        "GET /gateways/another-pod/v1/namespaces/shop/traffic".to_owned(),
        "GET /gateways/..%2F..%2Fsecrets%3F/v1/namespaces/shop/traffic".to_owned(),
        "GET /gateways/zen-fabric-gateway-0/metrics".to_owned(),
        "GET /api/v1/secrets".to_owned(),
        "GET /ui/objects?namespace=bank".to_owned(),
    ] {
        let answer = ask(&line, authorized).await;
        assert!(
            matches!(answer.status, 400 | 404 | 405),
            "{line}: {answer:?}"
        );
        assert!(!answer.text().contains("mark-of-"), "{line}");
    }
}

pub(super) async fn listen_gets_the_events_of_both_gateways(world: &World) {
    let listen = format!("listen -n shop hook --to http://{RECEIVER}:8080/in");
    let refused = world.run("token-events", &listen).await;
    refused.fails(1, "may not use ingestors/payloads");
    let listener = world.start_command("token-payloads", &listen);
    listener.line_with("shop/hook at 2 of 2 gateways").await;
    for gateway in [0, 1, 0, 1] {
        world.post(gateway, "bank", "0").await;
        world.post(gateway, "shop", "0").await;
    }
    let sent = || listener.output().matches("  200 in ").count();
    until("the listener has sent all events", || sent() >= 4).await;
    assert_eq!(sent(), 4, "{}", listener.output());
    for gateway in [0, 1] {
        let lines = audit(world, gateway, "live");
        let without_refs = lines.iter().filter(|it| it["refs"].is_null());
        assert_eq!(without_refs.count(), 1, "{lines:?}");
        assert!(lines.len() > 1, "{lines:?}");
        assert!(lines.iter().all(|it| it["user"] == "token-payloads"));
    }
}

pub(super) async fn the_page_names_a_silent_gateway(world: &mut World) {
    let (_ui, link) = start_ui(world, "token-events").await;
    world.gateways.pop();
    tokio::task::block_in_place(|| run_in_browser("cluster.mjs", &link));
}
