//! Asks the console of `zen-fabric ui` and of a gateway, with real rights.

use http::Request;
use http_body_util::Full;
use serde_json::{Value, json};

use super::{
    network::API_SERVER,
    world::{World, mark},
};
use crate::{
    common::{assert_contains, web::Sender},
    console::Console,
};

const SEARCH: &str = "/api/namespaces/shop/events/search";

pub(super) async fn start_ui(world: &World, user: &str, flags: &str) -> Console {
    Console::of_ui(world.start_command(user, &format!("ui -o json {flags}"))).await
}

/// Waits for a complete list of the namespace `shop`, and returns the number of its events.
async fn count_events(console: &Console) -> usize {
    let answer = console.until(SEARCH, Some(&json!({})), |_| true).await;
    answer["rows"].as_array().unwrap().len()
}

/// The kubeconfig may be an administrator's.
pub(super) async fn ui_is_no_general_proxy(world: &World) {
    let console = start_ui(world, "admin", "-n shop").await;
    assert_eq!(count_events(&console).await, 4);
    let letter = world.dead_letter("bank").await.replace('/', "%2F");
    let namespaces = "/api/namespaces";
    for line in [
        format!("POST {namespaces}/bank/events/search"),
        format!("POST {namespaces}/shop%2F..%2Fbank/events/search"),
        format!("POST {namespaces}/shop/../bank/events/search"),
        format!("GET {namespaces}/shop/events/{letter}?payload=true"),
        format!("GET {namespaces}/bank/overview"),
        format!("DELETE {namespaces}/shop/overview"),
        "GET /api/v1/secrets".to_owned(),
    ] {
        let (method, path) = line.split_once(' ').unwrap();
        let request = console.request(method, path).body(Full::from("{}"));
        let answer = Sender::new().send(request.unwrap()).await.unwrap();
        let is_empty = answer.text().contains(r#""acceptances":[]"#);
        assert!(
            answer.status >= 400 || is_empty,
            "{line}: {}",
            answer.text()
        );
        assert!(!answer.text().contains(&mark("bank")), "{line}");
    }
    let outside = console.origin.replace("127.0.0.1", API_SERVER);
    assert!(Sender::new().get(&outside).await.is_err());
}

pub(super) async fn a_missing_right_is_no_outage_and_a_deleted_session_is_replaced(world: &World) {
    let console = start_ui(world, "token-events", "-n shop --also bank").await;
    let me = console
        .until("/api/me?namespace=bank", None, |_| true)
        .await;
    let why = me["unavailable"]["events"].as_str().unwrap();
    assert_contains(
        why,
        "token-events may not create eventsessions in the namespace bank",
    );
    assert_eq!((&me["gateways"], &me["level"]), (&json!([]), &Value::Null));

    assert_eq!(count_events(&console).await, 4);
    world.kubectl("-n shop delete eventsessions --all");
    let has_session = |_: &Value| {
        !world
            .kubectl("-n shop get eventsessions -o name")
            .is_empty()
    };
    console.until(SEARCH, Some(&json!({})), has_session).await;
    assert_eq!(count_events(&console).await, 4);
}

pub(super) async fn a_gateway_shows_only_its_own_events_and_says_so(world: &World) {
    let console = world.console_of_gateway(0);
    assert_eq!(count_events(&console).await, 2);
    let me = console
        .until("/api/me?namespace=shop", None, |_| true)
        .await;
    let name = me["gateway"].as_str().unwrap();
    assert_contains(
        me["scope"].as_str().unwrap(),
        &format!("the gateway {name}."),
    );
    assert_eq!(me["namespaces"], json!(["bank", "lab", "shop"]));
    let unavailable = me["unavailable"].as_object().unwrap();
    assert_eq!(
        Vec::from_iter(unavailable.keys()),
        ["observations", "remediations"]
    );
    let findings = console.get("/api/namespaces/shop/observations").await;
    assert_eq!(findings.status, 403);

    for path in ["/", "/web/page.js", "/api/me"] {
        let outside = console.origin.replace("127.0.0.1", API_SERVER);
        let request = Request::get(format!("{outside}{path}"))
            .header("authorization", format!("Bearer {}", console.token));
        let answer = Sender::new()
            .send(request.body(Full::default()).unwrap())
            .await;
        assert_eq!(answer.unwrap().status, 403, "{path}");
    }
}
