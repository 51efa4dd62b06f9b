//! Looks for the text of responses in all that a user with the role `view` and the level `events` can read.

use axum::{
    Json, Router,
    response::Redirect,
    routing::{MethodRouter, post},
};
use http::StatusCode;
use serde_json::{Value, json};

use super::{
    console::start_ui,
    network::RECEIVER,
    world::{World, id_of, json_lines},
};
use crate::{
    common::{api::ingestor_manifest, assert_contains, eventually, found},
    e2e::process::Process,
    repository::read,
};

/// What every receiver writes into its response.
pub(super) const TEXT: &str = "ann@example.com";

const VIEWER: &str = "token-events";

/// The Destinations whose last refusal has [`TEXT`].
const QUOTED: [&str; 5] = ["rejects", "fails", "moved", "siem", "chat"];

/// The commands that don't ask a cluster, or that are its servers.
const LOCAL_COMMANDS: &str = "certify completions config contract core crd dev drain gateway init migrate page retire send undrain validate version";

/// `EVENT` stands for an event that waits and has a dead letter, and `LETTER` for that dead letter.
const COMMANDS: [&str; 30] = [
    "abandon zen-fabric-gateway-0",
    "approve shop/none",
    "cancel -n shop EVENT",
    "check --timeout=1s",
    "check -n shop --timeout=1s",
    "check -n shop --timeout=1s -o json",
    "clean observations -n shop --older-than 1h --dry-run",
    "describe destination fails -n shop",
    "describe event EVENT -n shop",
    "describe event EVENT -n shop -o json",
    "drill --kind gateway --dry-run",
    "erase -n shop EVENT --dry-run",
    "events list -n shop",
    "events show LETTER -n shop",
    "get events -n shop -o wide",
    "get events -n shop --waiting -o wide",
    "get events -n shop --waiting -o json",
    "get events -n shop --failed -o yaml",
    "history list -n shop --ingestor shop/hook -o json",
    "listen -n shop hook --to http://127.0.0.1:1/",
    "recover none --dry-run",
    "region status",
    "resend -n shop EVENT --dry-run",
    "resume shop/fails",
    "retry -n shop EVENT --dry-run",
    "ring show",
    "status",
    "status -o json",
    "suspend shop/fails",
    "verify --ingestor shop/hook /dev/null",
];

#[track_caller]
fn assert_no_text(what: &str, shown: &str) {
    assert!(!shown.contains(TEXT), "{what}: {shown}");
}

async fn start_receivers() {
    let refusing = |status: StatusCode| -> MethodRouter {
        post(async move || (status, Json(json!({ "ok": false, "error": TEXT }))))
    };
    let siem = async |body: String| {
        let is_bad = body.contains("poison");
        (
            if is_bad {
                StatusCode::BAD_REQUEST
            } else {
                StatusCode::OK
            },
            TEXT,
        )
    };
    let router = Router::new()
        .route("/rejects", refusing(StatusCode::UNPROCESSABLE_ENTITY))
        .route("/fails", refusing(StatusCode::INTERNAL_SERVER_ERROR))
        .route("/token", refusing(StatusCode::UNAUTHORIZED))
        .route("/chat", refusing(StatusCode::OK))
        .route("/siem", post(siem))
        .route(
            "/moved",
            post(async || Redirect::temporary(&format!("/users/{TEXT}"))),
        );
    let listener = tokio::net::TcpListener::bind((RECEIVER, 8081))
        .await
        .unwrap();
    tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
}

fn object(kind: &str, name: &str, spec: Value) -> String {
    let metadata = json!({ "name": name, "namespace": "shop" });
    json!({ "apiVersion": "zen.watcher.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
        .to_string()
}

pub(super) async fn let_every_kind_of_delivery_fail(world: &World) {
    start_receivers().await;
    let url = |path: &str| format!("http://{RECEIVER}:8081/{path}");
    // No controller runs that would gather these two into the role `view`.
    for role in ["system:aggregate-to-view", "zen-fabric-view"] {
        world.kubectl(&format!(
            "create clusterrolebinding viewer-{role} --clusterrole={role} --user={VIEWER}"
        ));
    }
    world.kubectl("-n shop create rolebinding secrets --clusterrole=zen-fabric-gateway-secrets --serviceaccount=zen-system:zen-fabric-gateway");
    world.kubectl(&format!(
        "-n shop create secret generic chat --from-literal=url={}",
        url("chat")
    ));
    world.kubectl("-n shop create secret generic client --from-literal=client-id=shop --from-literal=client-secret=a-long-secret");
    let oauth2 = json!({ "url": url("token"), "secretRef": { "name": "client" } });
    for (name, spec) in [
        (
            "rejects",
            json!({ "http": { "url": url("rejects"), "giveUpOn": [422] } }),
        ),
        ("fails", json!({ "http": { "url": url("fails") } })),
        ("moved", json!({ "http": { "url": url("moved") } })),
        (
            "login",
            json!({ "http": { "url": url("fails"), "oauth2": oauth2 } }),
        ),
        ("siem", json!({ "webhook": { "url": url("siem") } })),
        (
            "chat",
            json!({ "slack": { "secretRef": { "name": "chat" } } }),
        ),
    ] {
        world.apply(&object("Destination", name, spec));
    }
    let entries = ["rejects", "fails", "moved", "login"].map(|name| json!({ "name": name }));
    let output = json!({ "keepFor": "1h", "destinations": entries });
    let spec = json!({ "normalize": null, "output": output });
    world.apply(&ingestor_manifest("shop", "hook", spec).to_string());
    world.kubectl("-n shop wait --for=condition=Ready --timeout=120s destination/siem destination/chat destination/fails");
    for gateway in 0..2 {
        world.post(gateway, "shop", "0").await;
    }
    for name in ["poison", "next"] {
        let spec = json!({
            "source": "test", "category": "operations", "severity": "high",
            "eventType": "test", "detectedAt": "2026-01-01T00:00:00Z",
        });
        world.apply(&object("Observation", name, spec));
    }
    for part in [
        "ReceiverFails: 500 Internal Server Error",
        "ReceiverFails: 307 Temporary Redirect",
        "TokenRefused: ",
        "answered 200, but hasn't posted",
        "Observation shop/poison is skipped",
    ] {
        eventually(part, async || {
            tokio::time::sleep(std::time::Duration::from_millis(500)).await;
            world.kubectl("-n shop get events -o json").contains(part)
        })
        .await;
    }
}

/// Returns the id of an event that waits and has a dead letter in the first gateway, and that of the dead letter.
async fn rejected_event(world: &World) -> (String, String) {
    found("an event is rejected", async || {
        let letters = json_lines(&world.run_in_gateway(0, "events list -o json").await.ok());
        let letter = letters
            .iter()
            .find(|it| it["reason"] == "ReceiverRejected")?;
        Some((
            letter["eventId"].as_str().unwrap().to_owned(),
            id_of(letter),
        ))
    })
    .await
}

pub(super) async fn the_level_payloads_sees_them(world: &World) {
    let (event, _) = rejected_event(world).await;
    let refusals = QUOTED.map(|name| format!("describe destination {name}"));
    let others = [
        format!("describe event {event}"),
        "get events --waiting -o wide".to_owned(),
        "get events --failed -o wide".to_owned(),
    ];
    for line in refusals.into_iter().chain(others) {
        let shown = world
            .run("token-payloads", &format!("{line} -n shop"))
            .await;
        shown.prints(0, TEXT);
    }
}

pub(super) async fn no_object_or_log_has_them(world: &World, core: &Process) {
    let viewer = world.caller(VIEWER);
    for (path, part) in [
        (
            "/apis/zen.watcher.io/v1/ingestors",
            "500 Internal Server Error",
        ),
        ("/apis/zen.watcher.io/v1/destinations", "answered 400"),
        ("/apis/zen.watcher.io/v1/observations", "poison"),
        ("/api/v1/events", "DeliveryFailing"),
    ] {
        let (_, objects) = viewer.send(&format!("GET {path}"), "", &Value::Null).await;
        assert_contains(&objects, part);
        assert_no_text(path, &objects);
    }
    assert_contains(&core.output(), "answered 400");
    assert_contains(&world.gateways[0].output(), "422 Unprocessable Entity");
    for process in world.gateways.iter().chain([core]) {
        assert_no_text("a log", &process.output());
        assert_no_text("the metrics", &process.ask("/metrics").await.text());
    }
}

pub(super) async fn no_route_has_them(world: &World) {
    let (event, letter) = rejected_event(world).await;
    let viewer = world.caller(VIEWER);
    let secret = viewer.session("shop", "events").await;
    let ask = async |line: &str, body: Value| {
        let line = line.replace(' ', " shop/").replace("LETTER", &letter);
        let (status, text) = viewer.ask(&line, &secret, &body).await;
        assert_no_text(&line, &text);
        (status, text)
    };
    let search = |selection: Value| json!({ "selection": selection });
    let (_, all) = ask(
        "POST ingestors/hook/search",
        search(json!({ "anyId": [event] })),
    )
    .await;
    let all: Value = serde_json::from_str(&all).unwrap();
    let with_attempts = search(json!({ "ids": [all["events"][0]["id"]] }));
    let of_all = json!({ "ingestors": ["hook"], "search": with_attempts });
    for (line, body, part) in [
        ("GET traffic", Value::Null, "fails"),
        ("GET letters", Value::Null, "ReceiverRejected"),
        (
            "POST ingestors/hook/search",
            with_attempts,
            r#""status":422"#,
        ),
        ("POST histories", of_all, r#""status":422"#),
        (
            "POST undelivered",
            search(json!({ "outcome": "waiting" })),
            r#""lastStatus":500"#,
        ),
        (
            "POST undelivered",
            search(json!({ "outcome": "failed" })),
            "ReceiverRejected",
        ),
    ] {
        assert_contains(&ask(line, body).await.1, part);
    }
    for line in [
        "GET refusals",
        "GET letters/LETTER/payload",
        "POST letters/LETTER/replay",
        "POST ingestors/hook/payloads",
        "POST ingestors/hook/live",
        "POST ingestors/hook/resend",
        "POST history-payloads",
        "POST retry",
        "POST cancel",
        "POST erase",
        "POST purge",
        "POST coverage",
        "POST undelivered?erasable",
    ] {
        assert_eq!(ask(line, json!({})).await.0, 403, "{line}");
    }
}

pub(super) async fn only_the_level_payloads_gets_them_from_the_console(world: &World) {
    let (event, _) = rejected_event(world).await;
    let search = "/api/namespaces/shop/events/search";
    let details = format!(
        "/api/namespaces/shop/events/{}?payload=true",
        event.replace('/', "%2F")
    );
    let mark = super::world::mark("shop");
    for (user, may_see) in [(VIEWER, false), ("token-payloads", true)] {
        let ui = world.start_command(user, "ui -n shop -o json");
        let console = crate::console::Console::of_ui(ui).await;
        let has = |part: &'static str| {
            move |answer: &Value| {
                let text = answer.to_string();
                let is_hidden = !text.contains(TEXT) && !text.contains("mark-of-");
                assert!(may_see || is_hidden, "{text}");
                text.contains(part) && answer["missing"] == json!([])
            }
        };
        for (outcomes, part) in [
            (json!([]), "ReceiverRejected"),
            (json!(["waiting"]), r#""lastStatus":500"#),
            (json!(["failed"]), "ReceiverRejected"),
        ] {
            let request = json!({ "filter": { "outcomes": outcomes } });
            let list = console.until_any(search, Some(&request), has(part)).await;
            assert_eq!(list.to_string().contains(TEXT), may_see, "{list}");
        }
        let shown = console
            .until_any(&details, None, has("422 Unprocessable Entity"))
            .await;
        assert_eq!(shown["whyNoPayloads"].is_null(), may_see);
        for secret in [TEXT, &mark] {
            assert_eq!(shown.to_string().contains(secret), may_see, "{shown}");
        }

        // Else a search would tell a payload, letter by letter.
        let by_text = json!({ "filter": { "contains": mark } });
        let found = console.until(search, Some(&by_text), |_| true).await;
        assert_eq!(found["rows"] != json!([]), may_see, "{found}");
        let by_expression = json!({ "filter": { "where": "true" } });
        let expected = if may_see {
            "eventId"
        } else {
            "ingestors/payloads"
        };
        let is_expected = |it: &Value| it.to_string().contains(expected);
        console
            .until_any(search, Some(&by_expression), is_expected)
            .await;
    }
}

pub(super) async fn no_command_prints_them(world: &World) {
    let reference = read("docs/reference/commands.md");
    let names = reference.lines().filter_map(|it| it.strip_prefix("## "));
    for name in names.filter(|it| it.starts_with(char::is_lowercase) && *it != "ui") {
        let is_run = COMMANDS.iter().any(|it| it.split(' ').next() == Some(name));
        let is_local = LOCAL_COMMANDS.split(' ').any(|it| it == name);
        assert!(is_run || is_local, "add `{name}` to COMMANDS");
    }
    let (event, letter) = rejected_event(world).await;
    let mut all = String::new();
    for line in COMMANDS {
        let line = line.replace("EVENT", &event).replace("LETTER", &letter);
        let output = world.run(VIEWER, &line).await;
        assert!(!output.err.contains("Usage:"), "{line}: {}", output.err);
        let printed = output.out + &output.err;
        assert_no_text(&line, &printed);
        all.push_str(&printed);
    }
    for part in [
        "500 Internal Server Error",
        "422 in ",
        "may not use ingestors/payloads",
    ] {
        assert_contains(&all, part);
    }

    let console = start_ui(world, VIEWER, "-n shop").await;
    let has_status = |it: &Value| it.to_string().contains("500 Internal Server Error");
    let mut objects = String::new();
    for path in ["/api/problems", "/api/namespaces/shop/overview"] {
        objects += &console.until_any(path, None, has_status).await.to_string();
    }
    assert_no_text("the web UI", &objects);
}
