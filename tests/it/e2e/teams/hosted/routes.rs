//! Lists a request for every route of the console, with what it needs and what it shows.

use regex::Regex;
use serde_json::{Value, json};

use super::company::Visitor;
use crate::{
    common::web::Answer,
    repository::{files, read},
};

/// The routes that aren't below a namespace.
const GLOBAL: [&str; 3] = ["/api/me", "/api/problems", "/api/fleet"];

struct Case {
    /// Like `GET overview`.
    line: String,
    body: Value,
    /// The role that it needs, without the prefix `zen-fabric-`.
    role: &'static str,
    /// The status for somebody with that role, and for somebody without.
    statuses: [u16; 2],
    /// A text of the answer for somebody with that role. `NS` stands for the namespace.
    shows: &'static str,
}

/// `event` is the path of an event's details.
#[rustfmt::skip]
fn cases(event: &str) -> Vec<Case> {
    let case = |line: &str, body: &Value, role, statuses, shows| {
        Case { line: line.to_owned(), body: body.clone(), role, statuses, shows }
    };
    let (none, all) = (&Value::Null, &json!({}));
    let wish = &json!({ "verb": "resend", "filter": {} });
    let confirmed = &json!({ "verb": "resend", "filter": {}, "count": 99, "until": "2999-01-01T00:00:00Z", "run": "again" });
    let outdated = &json!({ "decision": "Approve", "uid": "other", "digest": "other" });
    vec![
        case("GET overview", none, "events", [200, 403], "billing"),
        case("POST events/search", all, "events", [200, 403], "eventId"),
        case(&format!("GET {event}"), none, "payloads", [200, 200], "mark-of-NS"),
        case("GET mappings", none, "events", [200, 403], "mapped"),
        case("POST ingestors/mapped/try", all, "payloads", [200, 403], "inForce"),
        case("POST changes/plan", wish, "resend", [200, 403], "count"),
        case("POST changes/apply", confirmed, "resend", [200, 403], "ended"),
        case("GET changes/again", none, "resend", [200, 404], "ended"),
        case("POST destinations/billing/enabled", &json!({ "enabled": true }), "ui-suspend", [200, 403], "asOf"),
        case("GET observations", none, "view", [200, 403], "finding-of-NS"),
        case("POST search/observations", all, "view", [200, 403], "finding-of-NS"),
        case("GET observations/finding", none, "view", [200, 403], "finding-of-NS"),
        case("GET remediations", none, "view", [200, 403], "door-of-NS"),
        case("POST search/remediations", all, "view", [200, 403], "door-of-NS"),
        case("GET remediations/door", none, "view", [200, 403], "door-of-NS"),
        case("POST remediations/door/decision", outdated, "ui-approve", [409, 403], "detail"),
        case("GET rules", none, "view", [200, 403], "rule-of-NS"),
    ]
}

impl Case {
    fn line_in(&self, namespace: &str) -> String {
        self.line.replacen(' ', &format!(" {namespace}/"), 1)
    }

    async fn check(&self, visitor: &Visitor<'_>, namespace: &str, roles: &[&str]) {
        let (line, [allowed, refused]) = (self.line_in(namespace), self.statuses);
        let shows = self.shows.replace("NS", namespace);
        let is_final = |answer: &Answer| {
            if roles.contains(&self.role) {
                return answer.status == allowed && answer.text().contains(&shows);
            }
            let refused = if roles.is_empty() { 403 } else { refused };
            let is_outage = answer.status >= 500;
            assert!(
                is_outage || answer.status == refused,
                "{line}: {} {}",
                answer.status,
                answer.text()
            );
            !is_outage
        };
        visitor.until(&line, &self.body, is_final).await;
    }
}

pub(super) fn event_path(row: &Value) -> String {
    let id = row["id"].as_str().unwrap().replace('/', "%2F");
    format!("events/{id}?payload=true")
}

/// Returns the path of the details of an event.
pub(super) async fn some_event(visitor: &Visitor<'_>, namespace: &str) -> String {
    let search = format!("POST {namespace}/events/search");
    event_path(&visitor.until_shown(&search, &json!({}), "eventId").await["rows"][0])
}

/// Has both ask every route in both namespaces, each right after the other has filled what the server keeps.
pub(super) async fn interleave(oncall: &Visitor<'_>, support: &Visitor<'_>) {
    let (mut oncall, mut support) = (oncall.clone(), support.clone());
    oncall.must_not_see.push("of-bank");
    support.must_not_see.push("of-shop");
    let everything = [
        "view",
        "events",
        "payloads",
        "resend",
        "ui-approve",
        "ui-suspend",
    ];
    let in_shop = cases(&some_event(&oncall, "shop").await);
    let in_bank = cases(&some_event(&support, "bank").await);
    for (shop, bank) in in_shop.iter().zip(&in_bank) {
        for _ in 0..2 {
            shop.check(&oncall, "shop", &everything).await;
            shop.check(&support, "shop", &["events"]).await;
            bank.check(&support, "bank", &["view", "events", "payloads"])
                .await;
            bank.check(&oncall, "bank", &[]).await;
        }
    }
    let [me, problems, fleet] = GLOBAL.map(|path| format!("GET {path}"));
    for (visitor, namespaces, level, proposal) in [
        (&oncall, json!(["shop"]), "resend", "door-of-shop"),
        (&support, json!(["bank", "shop"]), "events", "door-of-bank"),
    ] {
        let (in_shop, level) = (
            format!("{me}?namespace=shop"),
            format!(r#""level":"{level}""#),
        );
        let me = visitor.until_shown(&in_shop, &Value::Null, &level).await;
        assert_eq!(me["namespaces"], namespaces);
        visitor.until_shown(&problems, &Value::Null, proposal).await;
        visitor
            .until_shown(&fleet, &Value::Null, "zen-fabric-gateway-1")
            .await;
    }
    for line in [problems, fleet] {
        assert!(
            !oncall
                .ask(&line, &Value::Null)
                .await
                .text()
                .contains("bank")
        );
    }
}

/// Asks every route once, so that the visitor can check the answers.
pub(super) async fn ask_each(visitor: &Visitor<'_>, namespace: &str) {
    let is_no_outage = |answer: &Answer| answer.status < 500;
    for case in cases(&some_event(visitor, namespace).await) {
        visitor
            .until(&case.line_in(namespace), &case.body, is_no_outage)
            .await;
    }
    for path in GLOBAL {
        visitor
            .until(&format!("GET {path}"), &Value::Null, is_no_outage)
            .await;
    }
}

#[test]
fn every_route_has_a_case() {
    let route = r#""/api/namespaces/\{namespace\}(/[^"]+)"|\.route\(\s*"(/[^"]+)""#;
    let (route, parameter) = (Regex::new(route).unwrap(), Regex::new(r"\{\w+\}").unwrap());
    let cases = cases("events/any");
    let code: String = files("crates/cli/console/src", "rs")
        .iter()
        .map(read)
        .collect();
    let mut count = 0;
    for hit in route.captures_iter(&code) {
        let path = hit.get(1).or_else(|| hit.get(2)).unwrap().as_str();
        let path = path.trim_start_matches("/api/namespaces/{namespace}");
        if path.contains('*') || path == "/healthz" || GLOBAL.contains(&path) {
            continue;
        }
        let pattern = format!(" {}$", parameter.replace_all(&path[1..], "[^/]+"));
        let pattern = Regex::new(&pattern).unwrap();
        assert!(cases.iter().any(|it| pattern.is_match(&it.line)), "{path}");
        count += 1;
    }
    assert!(count >= cases.len(), "{count}");
}
