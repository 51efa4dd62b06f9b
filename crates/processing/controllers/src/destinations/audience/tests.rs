//! Tests who gets into an audience, and who stays in it.

use serde_json::{Value, json};

use super::*;

/// Returns the audience of a core that knows these Destinations, and the namespace `shop` with the label `team: a`.
fn knowing(destinations: Vec<DeserializeGuard<Destination>>) -> Audience {
    let never_called = kube::Config::new("http://127.0.0.1:0".parse().unwrap());
    let client = ops::kube::client::from_config(never_called).unwrap();
    let audience = Audience::new(client, Arc::default());
    let shop = json!({ "metadata": { "name": "shop", "uid": "u", "labels": { "team": "a" } } });
    let shop = Event::Apply(serde_json::from_value(shop).unwrap());
    audience.namespaces.apply(shop);
    list(&audience, destinations);
    audience
}

fn list(audience: &Audience, destinations: Vec<DeserializeGuard<Destination>>) {
    audience.apply(Some(&Event::Init));
    for destination in destinations {
        audience.apply(Some(&Event::InitApply(destination)));
    }
    audience.apply(Some(&Event::InitDone));
}

/// `ready` is the reason of `Ready`, and the generation of which it speaks.
fn destination(
    title: &str,
    generation: i64,
    spec: Value,
    ready: Option<(&str, i64)>,
) -> DeserializeGuard<Destination> {
    let (namespace, name) = title.split_once('/').unwrap();
    let conditions = ready.map(|(reason, generation)| {
        json!({ "conditions": [{
            "type": "Ready", "status": "False", "reason": reason, "message": "",
            "observedGeneration": generation, "lastTransitionTime": "2026-01-01T00:00:00Z",
        }] })
    });
    let metadata =
        json!({ "namespace": namespace, "name": name, "uid": title, "generation": generation });
    let object = json!({ "metadata": metadata, "spec": spec, "status": conditions });
    DeserializeGuard(Ok(serde_json::from_value(object).unwrap()))
}

fn finding(state: &str) -> Observation {
    let time = "2026-01-01T00:00:00Z";
    let spec = json!({
        "source": "trivy", "category": "security", "severity": "high", "eventType": "cve",
        "detectedAt": time, "resource": { "namespace": "shop" },
        "lifecycle": { "id": "7k2", "state": state, "openedAt": time },
    });
    serde_json::from_value(json!({ "metadata": { "namespace": "sec" }, "spec": spec })).unwrap()
}

fn has(observation: &Observation, title: &str) -> bool {
    let (namespace, name) = title.split_once('/').unwrap();
    let members = take_members(&mut observation.clone());
    audience::has(&members, &audience::member(namespace, name))
}

async fn joins(audience: &Audience, title: &str) -> bool {
    let mut open = finding("Open");
    audience.record(&mut open).await;
    has(&open, title)
}

#[tokio::test]
async fn only_who_selects_an_observation_and_may_read_it_joins() {
    let by_label = json!({ "when": "namespaceLabels.team == 'a'" });
    let all = json!({ "allNamespaces": true });
    for (title, spec, ready, expected) in [
        ("sec/d", json!({}), None, true),
        ("sec/d", json!({ "enabled": false }), None, true),
        ("sec/d", json!({ "minSeverity": "critical" }), None, false),
        (
            "sec/d",
            json!({ "when": "event.source == 'trivy'" }),
            None,
            true,
        ),
        (
            "sec/d",
            json!({ "when": "event.details.missing" }),
            None,
            false,
        ),
        ("sec/d", json!({ "when": "(" }), None, false),
        (
            "sec/d",
            json!({ "http": { "url": "https://a.test" } }),
            None,
            false,
        ),
        ("sec/d", by_label.clone(), Some(("ReceiverFails", 2)), true),
        ("sec/d", by_label.clone(), Some(("AsExpected", 1)), false),
        ("sec/d", by_label.clone(), Some(("Forbidden", 2)), false),
        ("sec/d", by_label, None, false),
        ("security/d", json!({}), None, false),
        ("other/d", all.clone(), Some(("AsExpected", 2)), true),
        ("other/d", all, Some(("SourceUnavailable", 2)), false),
    ] {
        let audience = knowing(vec![destination(title, 2, spec.clone(), ready)]);
        assert_eq!(joins(&audience, title).await, expected, "{spec} {ready:?}");
        let mut ended = finding("Fixed");
        audience.record(&mut ended).await;
        assert_eq!(ended, finding("Fixed"));
    }
}

#[tokio::test]
async fn an_edit_keeps_the_rights_that_were_shown_and_gains_none() {
    let by_label = json!({ "when": "namespaceLabels.team == 'a'" });
    for (before, expected) in [(by_label.clone(), true), (json!({}), false)] {
        let ready = Some(("AsExpected", 1));
        let audience = knowing(vec![destination("sec/d", 1, before, ready)]);
        let edited = destination("sec/d", 2, by_label.clone(), ready);
        audience.apply(Some(&Event::Apply(edited)));
        assert_eq!(joins(&audience, "sec/d").await, expected);
    }
}

#[tokio::test]
async fn a_member_stays_until_it_has_heard_an_end() {
    let pager = json!({ "pagerDuty": { "secretRef": { "name": "key" } } });
    let both = |generation, min_severity: &str| {
        let named = [("sec/hook", json!({})), ("sec/pager", pager.clone())];
        named.map(|(title, mut spec)| {
            spec["minSeverity"] = min_severity.into();
            destination(title, generation, spec, None)
        })
    };
    for (end, expected) in [("Fixed", [false, false]), ("Unreported", [false, true])] {
        let (audience, mut stored) = (knowing(both(1, "high").into()), finding("Open"));
        let members = |it: &Observation| ["sec/hook", "sec/pager"].map(|title| has(it, title));
        audience.record(&mut stored).await;
        list(&audience, both(2, "critical").into());
        audience.record(&mut stored).await;
        assert_eq!(members(&stored), [true, true]);
        stored.spec = finding(end).spec;
        audience.forget(&mut stored);
        assert_eq!(members(&stored), expected, "{end}");
    }
}

#[tokio::test]
async fn deleted_destinations_make_room_in_a_full_audience() {
    let many = (0..300).map(|it| destination(&format!("sec/{it}"), 1, json!({}), None));
    let (audience, mut stored) = (knowing(many.collect()), finding("Open"));
    audience.record(&mut stored).await;
    assert!(audience::is_full(&take_members(&mut stored.clone())));
    list(&audience, vec![destination("sec/new", 1, json!({}), None)]);
    audience.record(&mut stored).await;
    assert_eq!(take_members(&mut stored), audience::member("sec", "new"));
}
