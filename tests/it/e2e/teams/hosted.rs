//! Tests the hosted console on a real API server, with the roles, policies and settings that the chart renders.

mod company;
mod routes;

use std::{fs, time::Duration};

use base::testing::provided;
use serde_json::{Value, json};

use self::company::{Company, Visitor};
use super::{network::run_in_own_namespace, responses, world::World};
use crate::{
    common::{PATIENCE, assert_contains, eventually},
    console::hosted::login::{AUDIENCE, Hosted, unix_seconds},
    e2e::process::reserved_port,
    page::run_in_browser,
};

/// Runs the test of this name in a network of its own, and returns its world there.
async fn world_of(test: &str) -> Option<World> {
    if run_in_own_namespace(&format!("e2e::teams::hosted::{test}")) {
        return None;
    }
    Some(World::start().await)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-long"]
async fn two_people_with_different_rights_stay_apart_on_every_route() {
    let test = "two_people_with_different_rights_stay_apart_on_every_route";
    let Some(world) = world_of(test).await else {
        return;
    };
    let company = Company::start(world).await;
    company.bind("shop", "support", "events");
    company.bind("bank", "support", "view payloads");
    let console = &company.console;
    let olga = company.visitor(console, "olga@example.com", "sre");
    // Her own name gets her nothing when she comes with his group.
    for name in ["sam@example.com", "olga@example.com"] {
        let sam = company.visitor(console, name, "helpdesk");
        routes::interleave(&olga, &sam).await;
    }

    let sessions = company.world.kubectl("get eventsessions -A -o json");
    assert_contains(&sessions, "ui:sam@example.com");
    assert_contains(&company.world.gateways[0].output(), "ui:olga@example.com");
    let log = console.process.output();
    assert!(
        !log.contains("mark-of-") && !log.contains(&olga.token),
        "{log}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-long"]
async fn a_removed_right_ends_within_five_minutes_and_a_removed_group_with_its_token() {
    let test = "a_removed_right_ends_within_five_minutes_and_a_removed_group_with_its_token";
    let Some(world) = world_of(test).await else {
        return;
    };
    let company = Company::start(world).await;
    let (console, issuer) = (&company.console, &company.issuer);
    let last_token = issuer.token_with(json!({ "exp": unix_seconds() + 60 }));
    assert_eq!(console.get(&last_token, "/api/me").await.status, 200);
    let without_group = issuer.token("ann@example.com", &[]);
    assert_eq!(console.get(&without_group, "/api/me").await.status, 403);

    let [olga, otto] =
        ["olga@example.com", "otto@example.com"].map(|it| company.visitor(console, it, "sre"));
    let (findings, none) = ("GET shop/observations", Value::Null);
    olga.until_shown(findings, &none, "finding-of-shop").await;
    let of_otto = [
        ("GET shop/remediations", Value::Null, "door-of-shop"),
        ("POST shop/events/search", json!({}), "eventId"),
        ("GET shop/overview", Value::Null, "billing"),
    ];
    for (line, body, part) in &of_otto {
        otto.until_shown(line, body, part).await;
    }
    let world = &company.world;
    world.kubectl("-n shop delete rolebindings -l group=oncall");

    eventually("the API server refuses her", async || {
        olga.ask("GET shop/observations/finding", &none)
            .await
            .status
            == 403
    })
    .await;
    assert_eq!(olga.ask(findings, &none).await.status, 403);

    let ending = async {
        for (line, body, _) in &of_otto {
            while otto.ask(line, body).await.status != 403 {
                tokio::time::sleep(Duration::from_secs(5)).await;
            }
        }
        while console.get(&last_token, "/api/me").await.status != 401 {
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
    };
    let ended = tokio::time::timeout(Duration::from_mins(5) + PATIENCE, ending).await;
    ended.expect("the rights end");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-long"]
async fn at_the_level_events_no_answer_has_a_payload_or_a_response() {
    let test = "at_the_level_events_no_answer_has_a_payload_or_a_response";
    let Some(world) = world_of(test).await else {
        return;
    };
    let company = Company::start(world).await;
    company.bind("shop", "support", "view events");
    responses::let_every_kind_of_delivery_fail(&company.world).await;
    let olga = company.visitor(&company.console, "olga@example.com", "sre");
    let mut sam = company.visitor(&company.console, "sam@example.com", "helpdesk");
    sam.must_not_see = vec![responses::TEXT, "mark-of-"];

    let (search, none) = ("POST shop/events/search", Value::Null);
    for (outcome, part) in [
        ("failed", "ReceiverRejected"),
        ("waiting", r#""lastStatus":500"#),
    ] {
        let filter = json!({ "filter": { "outcomes": [outcome] } });
        olga.until_shown(search, &filter, responses::TEXT).await;
        let list = sam.until_shown(search, &filter, part).await;
        for row in list["rows"].as_array().unwrap() {
            let details = format!("GET shop/{}", routes::event_path(row));
            olga.until_shown(&details, &none, "mark-of-shop").await;
            sam.until_shown(&details, &none, "acceptedAt").await;
        }
    }
    for line in ["GET /api/problems", "GET shop/overview"] {
        olga.until_shown(line, &none, "fails").await;
        sam.until_shown(line, &none, "500 Internal Server Error")
            .await;
    }
    let guess = json!({ "filter": { "contains": "of-shop" } });
    olga.until_shown(search, &guess, "eventId").await;
    assert!(!sam.ask(search, &guess).await.text().contains("eventId"));
    routes::ask_each(&sam, "shop").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm and network namespaces: make test-long"]
async fn requests_may_alternate_between_two_replicas_that_share_nothing() {
    let test = "requests_may_alternate_between_two_replicas_that_share_nothing";
    let Some(world) = world_of(test).await else {
        return;
    };
    let company = Company::start(world).await;
    let second = company.start_replica().await;
    let [here, there]: [Visitor<'_>; 2] =
        [&company.console, &second].map(|it| company.visitor(it, "olga@example.com", "sre"));
    let none = Value::Null;

    let event = routes::some_event(&here, "shop").await;
    there
        .until_shown(&format!("GET shop/{event}"), &none, "mark-of-shop")
        .await;

    let mut wish = json!({ "verb": "cancelFailed", "filter": { "outcomes": ["failed"] } });
    let plan = here
        .until_shown("POST shop/changes/plan", &wish, r#""count":2"#)
        .await;
    for field in ["count", "since", "until", "run"] {
        wish[field] = plan[field].clone();
    }
    let ended = r#""state":"ended""#;
    let run = there
        .until_shown("POST shop/changes/apply", &wish, ended)
        .await;
    assert_eq!(run["events"], 2, "{run}");
    let progress = format!("GET shop/changes/{}", plan["run"].as_str().unwrap());
    assert_eq!(there.ask(&progress, &none).await.status, 200);
    assert_contains(&here.ask(&progress, &none).await.text(), "another replica");

    let door = "GET shop/remediations/door";
    let mut decision = here.until_shown(door, &none, "Proposed").await["seen"].clone();
    decision["decision"] = json!("Approve");
    let decide = "POST shop/remediations/door/decision";
    there.until_shown(decide, &decision, "outcome").await;
    decision["decision"] = json!("Deny");
    assert_eq!(here.ask(decide, &decision).await.status, 409);
    for replica in [&here, &there] {
        let shown = replica
            .until_shown(door, &none, r#""phase":"Succeeded""#)
            .await;
        assert_contains(&shown.to_string(), "ui:olga@example.com");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs kube-apiserver, helm, chromium, oauth2-proxy, oidc-provider and network namespaces: make test-long"]
async fn a_link_leads_through_the_login_to_an_approval_on_a_phone() {
    let test = "a_link_leads_through_the_login_to_an_approval_on_a_phone";
    let Some(mut world) = world_of(test).await else {
        return;
    };
    let dir = tempfile::tempdir().unwrap();
    let [certificate, key] = ["tls.crt", "tls.key"].map(|name| dir.path().join(name));
    let tls = rcgen::generate_simple_self_signed(["localhost", "127.0.0.1"].map(String::from));
    let tls = tls.unwrap();
    fs::write(&certificate, tls.cert.pem()).unwrap();
    fs::write(&key, tls.signing_key.serialize_pem()).unwrap();
    // For a browser these are two sites, so the cookie must survive a link from another one.
    let issuer = format!("https://localhost:{}", reserved_port());
    let url = format!("https://127.0.0.1:{}", reserved_port());
    let login = json!({
        "issuer": issuer, "audience": AUDIENCE, "keysUrl": format!("{issuer}/jwks"), "caFile": certificate,
    });
    let (kubeconfig, settings) = company::install(&world, dir.path(), &url, login);
    let _core = world.start_core_as(&cluster::User::core());
    let console = Hosted::spawn(&kubeconfig, settings);
    console.process.line_with("is in force").await;
    world.kubectl("-n shop run web --image=none --labels=app=web");
    let pod = json!({ "apiVersion": "v1", "kind": "Pod", "name": "web" });
    let patch = "metadata: { labels: { quarantine: 'true', app: quarantined } }";
    company::propose(&world, "shop", "quarantine", pod, patch);

    let setup = json!({
        "providerModules": provided::find("oidc-provider").unwrap().join("node_modules"),
        "proxyProgram": provided::find("oauth2-proxy").unwrap(),
        "certificate": certificate, "key": key, "issuer": issuer, "url": url,
        "upstream": format!("http://{}", console.address),
    });
    tokio::task::block_in_place(|| run_in_browser("login.mjs", &setup.to_string()));

    let approver = "-n shop get zenagentremediation quarantine -o jsonpath={.status.approvedBy}";
    assert_eq!(world.kubectl(approver), "ui:ann@example.com");
    let labels = world.kubectl("-n shop get pod web --show-labels");
    assert_contains(&labels, "app=quarantined,quarantine=true");
}
