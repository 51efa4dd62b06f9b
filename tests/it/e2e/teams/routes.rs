//! Calls the routes for teams through `pods/proxy`, with and without the right.

use serde_json::{Value, json};

use super::world::{LEVELS, LOGINS, World, id_of, json_lines, mark};
use crate::common::{assert_contains, eventually};

/// A request to a route, the index of the level that it needs, and whether its answer has a payload.
struct Route {
    line: String,
    body: Value,
    level: usize,
    has_payload: bool,
}

fn all_routes(namespace: &str, letter: &str) -> [Route; 13] {
    let route = |method: &str, path: &str, body, level, has_payload| Route {
        line: format!("{method} {namespace}/{path}"),
        body,
        level,
        has_payload,
    };
    let force = json!({ "force": true });
    let failed = json!({ "selection": { "outcome": "failed" } });
    [
        route("GET", "traffic", Value::Null, 0, false),
        route("GET", "letters", Value::Null, 0, false),
        route("GET", "refusals", Value::Null, 1, false),
        route("POST", "ingestors/hook/live", json!({}), 1, false),
        route("POST", "ingestors/hook/search", json!({}), 0, false),
        route(
            "GET",
            &format!("letters/{letter}/payload"),
            Value::Null,
            1,
            true,
        ),
        route(
            "POST",
            "ingestors/hook/payloads",
            json!({ "payloads": true }),
            1,
            true,
        ),
        route(
            "POST",
            "ingestors/hook/resend",
            json!({ "to": "billing", "dryRun": true }),
            2,
            false,
        ),
        route("POST", &format!("letters/{letter}/replay"), force, 2, false),
        route("POST", "erase", json!({}), 3, false),
        route("POST", "purge", json!({}), 3, false),
        route("POST", "coverage", json!({}), 3, false),
        route("POST", "undelivered?erasable", failed, 3, false),
    ]
}

#[track_caller]
fn assert_refused((status, text): (u16, String), expected: &[u16], what: &str) {
    assert!(expected.contains(&status), "{what}: {status} {text}");
    assert!(!text.contains("mark-of-"), "{what}: {text}");
}

pub(super) async fn each_needs_its_level(world: &World) {
    let letter = world.dead_letter("shop").await;
    for login in LOGINS {
        for (level, name) in LEVELS.into_iter().enumerate() {
            let user = world.caller(&format!("{login}-{name}"));
            let secret = user.session("shop", name).await;
            for route in all_routes("shop", &letter) {
                let what = format!("{} by {}", route.line, user.name);
                let (status, text) = user.ask(&route.line, &secret, &route.body).await;
                if level < route.level {
                    assert_refused((status, text), &[403], &what);
                    continue;
                }
                assert!(matches!(status, 200 | 202), "{what}: {status} {text}");
                assert_eq!(text.contains(&mark("shop")), route.has_payload, "{what}");
                assert!(!text.contains("bank"), "{what}: {text}");
            }
            let (_, letters) = user.ask("GET shop/letters", &secret, &Value::Null).await;
            assert_eq!(letters.contains("\"message\""), level > 0, "{letters}");
        }
    }
}

pub(super) async fn each_needs_a_session_of_its_namespace(world: &World) {
    let banker = world.caller("banker");
    let of_bank = banker.session("bank", "resend").await;
    let of_shop = world.caller("token-resend").session("shop", "resend").await;
    // Whoever may list sessions learns their names.
    let name = admin::sessions::name_of(of_shop.as_bytes());
    for route in all_routes("shop", &world.dead_letter("shop").await) {
        for secret in ["", &"0".repeat(64), &of_bank, &name] {
            let answer = banker.ask(&route.line, secret, &route.body).await;
            assert_refused(answer, &[401], &route.line);
        }
    }
}

pub(super) async fn only_the_path_selects(world: &World) {
    let user = world.caller("token-resend");
    let secret = user.session("shop", "resend").await;
    let ask = async |line: &str, body: Value| user.ask(line, &secret, &body).await;

    let foreign = json!({ "selection": { "ingestor": "bank/hook" }, "payloads": true });
    let (_, text) = ask("POST shop/ingestors/hook/payloads", foreign.clone()).await;
    assert!(
        text.contains(&mark("shop")) && !text.contains("bank"),
        "{text}"
    );

    let of_bank = world.run_in_gateway(0, "history list --ingestor bank/hook -o json");
    let ids = Vec::from_iter(json_lines(&of_bank.await.ok()).iter().map(id_of));
    let selection = json!({ "ingestor": "bank/hook", "ids": ids });
    let search = json!({ "selection": selection, "payloads": true });
    let (_, text) = ask("POST shop/ingestors/hook/payloads", search).await;
    assert_contains(&text, "\"events\":[]");
    let resend = json!({ "selection": selection, "to": "billing" });
    let (_, text) = ask("POST shop/ingestors/hook/resend", resend).await;
    assert_contains(&text, "\"queued\":[]");

    let letter = world.dead_letter("bank").await;
    for line in [
        format!("GET shop/letters/{letter}/payload"),
        format!("POST shop/letters/{letter}/replay"),
    ] {
        assert_refused(ask(&line, Value::Null).await, &[404], &line);
    }

    for path in [
        "shop/ingestors/..%2F..%2Fbank%2Fingestors%2Fhook",
        "shop/ingestors/..%252F..%252Fbank%252Fingestors%252Fhook",
        "shop/ingestors/bank%2Fhook",
        "shop/ingestors/bank%252Fhook",
        "shop/ingestors/%2E%2E",
        "shop/ingestors/hook%00",
        "shop/ingestors/%FF",
        "shop%2F..%2Fbank/ingestors/hook",
        "shop%252F..%252Fbank/ingestors/hook",
        "shop/../bank/ingestors/hook",
        "shop/%2E%2E/bank/ingestors/hook",
        "SHOP/ingestors/hook",
    ] {
        let answer = ask(&format!("POST {path}/payloads"), foreign.clone()).await;
        assert_refused(answer, &[400, 401, 404], path);
    }
}

pub(super) async fn search_reveals_no_payload(world: &World) {
    // The route is the same at each level, because it isn't audited.
    for level in ["events", "resend"] {
        let user = world.caller(&format!("token-{level}"));
        let secret = user.session("shop", level).await;
        let search = async |body: Value| {
            user.ask("POST shop/ingestors/hook/search", &secret, &body)
                .await
        };
        assert_refused(search(json!({ "payloads": true })).await, &[400], level);
        let condition = json!({ "selection": { "where": "body.note.startsWith('m')" } });
        assert_refused(search(condition).await, &[400], level);
        let containing = async |text: &Value| {
            let (_, answer) = search(json!({ "selection": { "contains": text } })).await;
            let mut answer: Value = serde_json::from_str(&answer).unwrap();
            answer["events"].take()
        };
        assert_eq!(containing(&json!(mark("shop"))).await, json!([]));
        let newest = containing(&Value::Null).await[0].take();
        assert_eq!(
            containing(&newest["requestId"]).await[0]["id"],
            newest["id"]
        );
    }
}

pub(super) async fn no_other_port_or_route_is_open(world: &World) {
    let user = world.caller("token-resend");
    let secret = user.session("shop", "resend").await;
    let ask = async |port: &str, path: &str| {
        let line = format!("GET /api/v1/namespaces/zen-system/pods/{port}/proxy{path}");
        user.send(&line, &secret, &Value::Null).await
    };
    for port in [
        "zen-fabric-gateway-0:8081",
        "zen-fabric-gateway-0",
        "https:zen-fabric-gateway-0:8084",
    ] {
        assert_refused(ask(port, "/metrics").await, &[403], port);
    }
    for path in [
        "/",
        "/events",
        "/metrics",
        "/tallies",
        "/api/problems",
        "/history/search",
    ] {
        assert_refused(
            ask("https:zen-fabric-gateway-0:8087", path).await,
            &[404],
            path,
        );
    }
    let too_long = json!({ "selection": { "contains": "x".repeat(300 << 10) } });
    let answer = user
        .ask("POST shop/ingestors/hook/search", &secret, &too_long)
        .await;
    assert_refused(answer, &[400], "a long request");
}

/// No controller empties the namespace, so its Ingestor, its RoleBinding and its session outlive it. That is what
/// happens when somebody removes a namespace's finalizer.
pub(super) async fn a_new_namespace_inherits_nothing(world: &World) {
    let (user, letter) = (world.caller("banker"), world.dead_letter("lab").await);
    let unused = user.create_session("lab", json!({})).await.unwrap();
    world.kubectl("delete namespace lab --wait=false");
    world.cluster.finalize_namespace("lab").await.unwrap();
    // Times of creation are whole seconds.
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    world.create_namespace("lab");
    assert_refused(
        user.first_use("lab", &unused).await,
        &[401],
        "an old session",
    );

    let secret = user.session("lab", "erase").await;
    let assert_nothing_is_inherited = async |own_histories: &str| {
        // The answer to a purge has no events.
        let routes = all_routes("lab", &letter).into_iter();
        for route in routes.filter(|it| !it.line.ends_with("/purge")) {
            let (status, text) = user.ask(&route.line, &secret, &route.body).await;
            let is_empty = |list| text.contains(&format!("\"{list}\":[]"));
            let is_empty = ["items", "events", "queued", "undelivered", "histories"]
                .into_iter()
                .any(is_empty);
            // The traffic of a new Ingestor has only zeros behind its times.
            let counts = text.split_once("\"ingestors\"").map(|(_, counts)| counts);
            let is_zero = counts.is_some_and(|it| !it.contains(|char| matches!(char, '1'..='9')));
            let is_own = text.contains(&format!("\"histories\":{own_histories}"));
            assert!(
                status == 404 || is_empty || is_zero || is_own,
                "{}: {text}",
                route.line
            );
        }
    };
    assert_nothing_is_inherited("[]").await;

    world.kubectl("-n lab delete ingestor hook");
    world.create_ingestor("lab");
    eventually("the gateway serves the new Ingestor", async || {
        user.ask("POST lab/ingestors/hook/search", &secret, &json!({}))
            .await
            .0
            == 200
    })
    .await;
    assert_nothing_is_inherited(r#"["hook"]"#).await;
}
