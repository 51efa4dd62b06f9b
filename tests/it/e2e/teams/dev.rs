//! Tests `-n` with `zen-fabric dev`, whose admin token takes the place of a session.

use std::fs;

use api::Ingestor;
use http::Request;
use http_body_util::Full;
use serde_json::json;

use super::world::{id_of, json_lines, mark};
use crate::{
    command::{zen_fabric, zen_fabric_with},
    common::{self, api::ingestor_manifest, eventually, found, until, web::Sender},
    e2e::dev::Dev,
};

/// Creates an Ingestor, and sends it an event that its mapping fails on.
async fn send_failing_event(dev: &Dev, namespace: &str) {
    let client = dev.client().await;
    common::namespace(&client, namespace).await;
    let severity = json!({ "value": null, "expression": "body.severity" });
    let spec = json!({ "normalize": { "severity": severity }, "output": { "keepFor": "1h" } });
    let manifest = ingestor_manifest(namespace, "hook", spec);
    common::create::<Ingestor>(&client, namespace, manifest).await;
    eventually("the event is accepted", async || {
        let request = Request::post(format!("{}/hooks/{namespace}/hook", dev.ready.gateway));
        let body = Full::from(json!({ "note": mark(namespace) }).to_string());
        let request = request
            .header("content-type", "application/json")
            .body(body);
        Sender::new().send(request.unwrap()).await.unwrap().status == 202
    })
    .await;
}

#[tokio::test]
async fn commands_see_one_namespace() {
    let (dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let data = dir.path().join("data");
    for namespace in ["shop", "bank"] {
        send_failing_event(&dev, namespace).await;
    }
    let kubeconfig = [("KUBECONFIG", dev.ready.kubeconfig.to_str().unwrap())];
    let run = async |line: &str| zen_fabric_with(line, &kubeconfig, "").await;

    let listed = run("history list -n shop --ingestor hook --payloads")
        .await
        .quiet();
    assert!(
        listed.contains(&mark("shop")) && !listed.contains("bank"),
        "{listed}"
    );
    let id = id_of(&json_lines(&listed)[0]);
    let show = format!("history show --ingestor hook {id} -n");
    run(&format!("{show} shop")).await.prints(0, &mark("shop"));
    run(&format!("{show} bank")).await.fails(1, "has no event");

    let letters = found("there is a dead letter", async || {
        let letters = json_lines(&run("events list -n bank -o json").await.quiet());
        Some(letters).filter(|letters| !letters.is_empty())
    })
    .await;
    assert_eq!(
        (letters.len(), &letters[0]["ingestor"]["name"]),
        (1, &json!("bank/hook"))
    );
    let letter = id_of(&letters[0]);
    run(&format!("events show -n bank {letter}"))
        .await
        .prints(0, &mark("bank"));
    run(&format!("events show -n shop {letter}"))
        .await
        .fails(1, &letter);
    run(&format!("events replay -n shop {letter}"))
        .await
        .fails(1, &letter);
    run(&format!("events replay -n bank {letter}"))
        .await
        .prints(0, &letter);

    let resend = format!("history resend -n shop --ingestor hook --to observations {id}");
    let in_data_dir = zen_fabric(&format!("{resend} --data-dir {}", data.display())).await;
    in_data_dir.prints(0, "resent 1 event to");
    until("the log names the token", || {
        let log = dev.output();
        log.lines()
            .any(|line| line.contains("resend") && line.contains("admin-token"))
    })
    .await;
    run("events list -n typo")
        .await
        .fails(1, "there is no namespace typo");

    let page_token = fs::read_to_string(data.join("page-token")).unwrap();
    for (token, status) in [(&*page_token, 200), ("wrong", 401)] {
        let request = Request::get(format!("{}/v1/namespaces/shop/letters", dev.ready.admin));
        let request = request.header("authorization", format!("Bearer {token}"));
        let answer = Sender::new()
            .send(request.body(Full::default()).unwrap())
            .await;
        assert_eq!(answer.unwrap().status, status);
    }

    // A `dev` that has ended is no reason to ask the cluster.
    dev.kill();
    let variables = [
        ("ZEN_FABRIC_DATA_DIR", data.to_str().unwrap()),
        ("KUBECONFIG", "/nowhere"),
    ];
    let ended = zen_fabric_with("events list -n shop", &variables, "").await;
    ended.fails(1, "for a cluster, add --context");
    let in_cluster = zen_fabric_with("events list -n shop --context prod", &variables, "").await;
    in_cluster.fails(1, "cannot read the kubeconfig /nowhere");
}

#[tokio::test]
async fn flags_that_contradict_each_other_are_refused() {
    for (line, complaint) in [
        (
            "history list --ingestor hook",
            "such as shop/hook, or add --namespace",
        ),
        (
            "history list --ingestor hook -n shop --all-gateways",
            "such as shop/hook",
        ),
        (
            "history list --ingestor bank/hook -n shop",
            "isn't in the namespace shop",
        ),
        (
            "events discard -n shop --destination billing",
            "only administrators may discard",
        ),
        (
            "events replay --all --destination billing",
            "such as shop/billing",
        ),
        ("events list -n ../bank", "is not the name of a namespace"),
        (
            "events list --fleet-namespace zen",
            "need --all-gateways, or --namespace",
        ),
        (
            "events list -n shop --fleet-namespace zen --all-gateways",
            "the same as --fleet-namespace",
        ),
        (
            "events list -n shop --data-dir data --context prod",
            "name one gateway",
        ),
    ] {
        zen_fabric(line).await.fails(2, complaint);
    }
}
