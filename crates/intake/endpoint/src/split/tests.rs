//! Tests which requests are split, the bytes and headers of their parts, and the ids of entries.

use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;
use crate::routes::InvalidEndpoint;
use base::IngestorUid;

/// `webhook` and `spec` replace fields of an Ingestor with `split` and one output.
fn endpoint_with(webhook: Value, spec: Value) -> Result<Endpoint, InvalidEndpoint> {
    let with = |mut base: Value, more: Value| {
        let fields = base.as_object_mut().unwrap();
        fields.extend(more.as_object().unwrap().clone());
        base
    };
    let usual =
        json!({ "auth": [{ "none": {} }], "split": {}, "idempotency": { "byContent": true } });
    let source = json!({ "webhook": with(usual, webhook) });
    let usual = json!({ "source": source, "output": { "destinations": [{ "name": "a" }] } });
    let ingestor = serde_json::from_value(json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": "a", "namespace": "team" },
        "spec": with(usual, spec),
    }));
    Endpoint::of(&ingestor.unwrap())
}

fn endpoint(split: Value) -> Endpoint {
    endpoint_with(json!({ "split": split }), json!({})).unwrap()
}

fn request(body: impl AsRef<[u8]>) -> Event {
    let (ingestor, body) = (IngestorUid("uid".into()), body.as_ref().to_vec());
    let digest = payload_digest(&body);
    new_event(ingestor, "whole".into(), None, digest, body.into())
}

fn parts(endpoint: &Endpoint, request: &Event) -> Parts {
    match split(endpoint, request) {
        Ok(Some(Split::Batch(batch))) => batch.into_parts(),
        other => panic!("{other:?}"),
    }
}

fn bodies(endpoint: &Endpoint, body: &str) -> Vec<String> {
    let events = parts(endpoint, &request(body)).events.into_iter();
    events
        .map(|it| String::from_utf8(it.body.to_vec()).unwrap())
        .collect()
}

fn id(entry: &str) -> Arc<str> {
    entry_id(entry, &["attempt".to_owned()])
}

#[test]
fn a_part_is_the_senders_bytes_without_the_other_entries() {
    let list = endpoint(json!({}));
    assert_eq!(
        bodies(
            &list,
            r#"[{"n": 19421777396190491.10}, "\u00e9]", null ,[1e999]]"#
        ),
        [
            r#"[{"n": 19421777396190491.10}]"#,
            r#"["\u00e9]"]"#,
            "[null]",
            "[[1e999]]"
        ]
    );
    assert_eq!(
        bodies(&list, "\u{feff} [\n 1,\n 2\n]\n"),
        ["\u{feff} [\n 1\n]\n", "\u{feff} [\n 2\n]\n"]
    );
    let nested = endpoint(json!({ "at": "/0/a~1b" }));
    assert_eq!(
        bodies(&nested, r#"[{"z":[0], "a\/b":[1,2], "y":"é"}]"#),
        [
            r#"[{"z":[0], "a\/b":[1], "y":"é"}]"#,
            r#"[{"z":[0], "a\/b":[2], "y":"é"}]"#
        ]
    );
}

#[test]
fn a_body_without_entries_stays_whole() {
    for (at, body) in [
        ("/events", ""),
        ("/events", "[1,2]"),
        ("/events", r#"{"other":[1,2]}"#),
        ("/events", r#"{"events":[ ]}"#),
        ("/events", r#"{"events":"[1,2]"}"#),
        ("/0/events", "[ ]"),
        ("/0/events", r#"{"ping":1}"#),
    ] {
        let (endpoint, request) = (endpoint(json!({ "at": at })), request(body));
        let found = split(&endpoint, &request);
        assert!(matches!(found, Ok(Some(Split::NoList))), "{body}");
    }
}

#[test]
fn a_body_with_several_ways_to_a_list_stays_whole_and_may_hide_entries() {
    for (at, body) in [
        ("/events", r#"{"events":[1,2],"events":[3]}"#),
        ("/events", r#"{"events":[1,2],"Events":[3]}"#),
        ("/0/events", r#"[{"events":[1,2]},{"events":[3]}]"#),
        ("/a/0/events", r#"{"a":[{"events":[1]},{"events":[3]}]}"#),
    ] {
        let (endpoint, request) = (endpoint(json!({ "at": at })), request(body));
        let found = split(&endpoint, &request).unwrap().unwrap();
        assert!(found.may_hide_entries(), "{body}");
    }
}

#[test]
fn a_body_that_is_no_strict_json_in_utf_8_stays_whole() {
    let endpoint = endpoint(json!({}));
    for body in [
        &b"[1,2,]"[..],
        b"[1,NaN]",
        b"[1,2]\0",
        b"[1,2] [3]",
        b"[1,\"\xe9\"]",
        b"\xff\xfe[\x001\x00]\x00",
        b"payload=%5B1%2C2%5D",
    ] {
        let request = request(body);
        let found = split(&endpoint, &request);
        assert!(matches!(found, Ok(Some(Split::NoJson))), "{body:?}");
    }
    assert!(matches!(
        split(&self::endpoint(Value::Null), &request("[1,2]")),
        Ok(None)
    ));
}

#[test]
fn ids_are_frozen() {
    for (entry, digest) in [
        (
            "{ \"b\" : [ true,null ,\r\n\t{\"d\":{ }, \"c\":\"x y\"} ], \"attempt\": [1], \"a\": 1 }",
            "2a0ec2aa46723acba71f4e079c862274",
        ),
        (
            r#"{"n":1.50,"id":19421777396190491,"\u0061ttempt":2}"#,
            "ed1a4a7679fb6861405313edf3357132",
        ),
        (
            r#"{"é":"\ud83d","a b":0,"a":2,"a":1}"#,
            "b6d01be4b0cbeeb7ac1c0089cf10a10b",
        ),
        (r#""a""#, "ac8d8342bbb2362d13f0a559a3621bb4"),
        ("[ ]", "4f53cda18c2baa0c0354bb5f9a3ecbe5"),
    ] {
        assert_eq!(*id(entry), format!("field/entry-{digest}"), "{entry}");
    }
}

#[test]
fn different_entries_have_different_ids() {
    for (one, other) in [
        (r#"{"id":19421777396190491}"#, r#"{"id":19421777396190492}"#),
        (r#"{"a":{"attempt":1}}"#, r#"{"a":{"attempt":2}}"#),
        (r#"[{"attempt":1}]"#, r#"[{"attempt":2}]"#),
        (r#"{"a":1,"a":2}"#, r#"{"a":2,"a":1}"#),
        (r#""a b""#, r#""ab""#),
        ("[1,2]", "[2,1]"),
        ("[[1],2]", "[[1,2]]"),
    ] {
        assert_ne!(id(one), id(other), "{one}");
    }
}

#[test]
fn entries_of_any_depth_and_width_get_an_id_without_their_ignored_members() {
    let deep = format!("{}1{}", "[".repeat(100_000), "]".repeat(100_000));
    let members: Vec<_> = (0..5_000).rev().map(|n| format!("\"{n}\":0")).collect();
    for members in [format!("\"deep\":{deep}"), members.join(",")] {
        let expected = id(&format!("{{{members}}}"));
        assert_eq!(id(&format!("{{ {members}, \"attempt\": 1 }}")), expected);
        assert_ne!(id(&format!("{{{members},\"last\":1}}")), expected);
    }
}

#[test]
fn neither_envelope_nor_grouping_counts_and_equal_entries_are_one() {
    let endpoint = endpoint(json!({ "at": "/events", "ignore": ["attempt"] }));
    let first = r#"{"events":[{"n":1,"attempt":0},{"n":2}],"sent":1}"#;
    let again = r#"{"sent":2,"events":[{"n":3},{"attempt":1,"n":1},{ "n": 3 }]}"#;
    let [first, again] = [first, again].map(|it| parts(&endpoint, &request(it)));
    let (one, same) = (&first.events[0], &again.events[1]);
    assert_eq!((&one.event_id, one.key), (&same.event_id, same.key));
    assert_ne!(one.key, first.events[1].key);
    assert_eq!(same.payload, payload_digest(&same.body));
    assert_eq!(again.events.len(), 2);
    assert_eq!(again.repeats, [again.events[0].event_id.clone()]);
    assert!(decide::names::is_rewritten(one));
}

#[test]
fn a_part_has_its_own_type_and_no_id_or_digest_of_the_request() {
    let hmac = json!({
        "secretRef": { "name": "s" }, "header": "X-Sig", "idHeader": "X-Signed", "template": "{id}{body}",
    });
    let webhook = json!({
        "auth": [{ "hmac": hmac }], "eventTypeFrom": ["/0/event"],
        "idempotency": { "byContent": true, "header": "X-Batch" },
    });
    let endpoint = endpoint_with(webhook, json!({})).unwrap();
    let names = [
        "content-length",
        "content-digest",
        "idempotency-key",
        "x-batch",
        "x-signed",
        "x-topic",
        "zen-event-type",
    ];
    let request = Event {
        headers: names.into_iter().map(|name| (name, "open")).collect(),
        query: "a=b".into(),
        ..request(r#"[{"event":"bounce"},{}]"#)
    };
    let events = parts(&endpoint, &request).events;
    let headers = |part: usize| events[part].headers.pairs().collect::<Vec<_>>();
    assert_eq!(
        headers(0),
        [("x-topic", "open"), ("zen-event-type", "bounce")]
    );
    assert_eq!(headers(1), [("x-topic", "open")]);
    assert_eq!(events[1].query, request.query);
}

#[test]
fn too_many_entries_or_bytes_are_refused() {
    let refusal = |endpoint: &Endpoint, body: Value| {
        let problem = split(endpoint, &request(body.to_string())).err()?;
        Some((problem.status.as_u16(), problem.explained().0))
    };
    let (list, too_large) = (endpoint(json!({})), Some((413, BATCH_TOO_LARGE)));
    assert_eq!(refusal(&list, json!(vec![0; MAX_ENTRIES])), None);
    assert_eq!(refusal(&list, json!(vec![0; MAX_ENTRIES + 1])), too_large);

    let body = json!({ "events": vec![0; 1_000], "envelope": "x".repeat(40_000) });
    let at = json!({ "at": "/events" });
    assert_eq!(refusal(&endpoint(at.clone()), body.clone()), None);
    let two = json!({ "output": { "destinations": [{ "name": "a" }], "keepFor": "1h" } });
    let two = endpoint_with(json!({ "split": at }), two).unwrap();
    assert_eq!(refusal(&two, body), too_large);
}

#[test]
fn an_endpoint_refuses_what_the_crd_refuses() {
    let some_fields = json!({
        "secretRef": { "name": "s" }, "signatureField": "/s", "template": "{field:/a}", "allowUnsignedBody": true,
    });
    let none = || json!({});
    for (webhook, spec, says) in [
        (json!({ "idempotency": {} }), none(), "byContent"),
        (
            json!({ "idempotency": { "byContent": true, "field": "/id" } }),
            none(),
            "idempotency.field",
        ),
        (
            json!({ "response": { "after": "a" } }),
            none(),
            "response.after",
        ),
        (
            json!({ "auth": [{ "none": {} }, { "hmac": some_fields }] }),
            none(),
            "allowUnsignedBody",
        ),
        (none(), json!({ "placement": {} }), "placement"),
    ] {
        let refused = endpoint_with(webhook, spec).unwrap_err();
        assert!(
            refused.field == "split" && refused.why.contains(says),
            "{refused}"
        );
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let text = || r#"[a-c\[\]{},:" \\é]{0,4}"#;
    let scalar = prop_oneof![
        Just(Value::Null),
        any::<i64>().prop_map(Value::from),
        text().prop_map(Value::from),
    ];
    scalar.prop_recursive(4, 24, 4, move |inner| {
        let members = prop::collection::vec((text(), inner.clone()), 0..4);
        prop_oneof![
            prop::collection::vec(inner, 0..4).prop_map(Value::from),
            members.prop_map(Value::from_iter),
        ]
    })
}

proptest! {
    #[test]
    fn each_distinct_entry_is_in_one_part_whatever_the_layout(entries in prop::collection::vec(any_json(), 1..6)) {
        let endpoint = endpoint(json!({}));
        let pretty = parts(&endpoint, &request(serde_json::to_vec_pretty(&entries).unwrap()));
        let compact = parts(&endpoint, &request(serde_json::to_vec(&entries).unwrap()));
        let ids = |parts: &Parts| parts.events.iter().map(|it| it.event_id.clone()).collect::<Vec<_>>();
        prop_assert_eq!(ids(&pretty), ids(&compact));
        let is_first = |(at, entry): &(usize, &Value)| !entries[..*at].contains(entry);
        let distinct: Vec<_> = entries.iter().enumerate().filter(is_first).map(|(_, it)| json!([it])).collect();
        let found: Vec<Value> = pretty.events.iter().map(|it| serde_json::from_slice(&it.body).unwrap()).collect();
        prop_assert_eq!(found, distinct);
    }
}
