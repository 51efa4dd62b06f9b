use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use serde_json::json;

use super::*;
use crate::names;
use api::observation::Severity;
use base::{
    Event, IngestorUid, Key, KeyHash, LetterId, LogId, Origin, PackedHeaders, PayloadDigest,
    Position, RecordId,
};

pub(crate) fn spec(fields: &serde_json::Value) -> DecisionSpec {
    let mut spec = json!({
        "ingestor": { "uid": "uid-1", "namespace": "team-a", "namespaceUid": "ns-1", "name": "github" },
        "normalize": {
            "category": { "value": "security" },
            "severity": { "value": "high" },
            "eventType": { "value": "push" },
        },
        "dedup": {},
    });
    for (key, value) in fields.as_object().unwrap() {
        if key == "normalize" {
            for (name, field) in value.as_object().unwrap() {
                spec["normalize"][name] = field.clone();
            }
        } else {
            spec[key] = value.clone();
        }
    }
    serde_json::from_value(spec).unwrap()
}

fn compiled(fields: serde_json::Value) -> Compiled {
    Compiled::new(spec(&fields)).unwrap_or_else(|errors| panic!("{errors:?}"))
}

#[test]
fn event_keeps_its_dialect() {
    let decided = |dialect: u32, body: &str| {
        let compiled = compiled(json!({
            "dialect": dialect,
            "normalize": {
                "severity": { "expression": "body.priority", "default": "low" },
                "detectedAt": { "expression": "body.at" },
            },
        }));
        let mut decision = compiled.decide(&record(body));
        let Some(Verdict::Write(item)) = decision.items.pop() else {
            panic!("{decision:?}");
        };
        let errors: Vec<String> = decision.errors.into_iter().map(|one| one.message).collect();
        (
            item.spec.severity,
            item.spec.detected_at.0.to_string(),
            errors.join("; "),
        )
    };
    let body = r#"{"priority":"1 - Critical","at":"2026/11/01 09:00:00 CET"}"#;
    let (severity, at, errors) = decided(1, body);
    assert_eq!(
        (severity, &*at, &*errors),
        (Severity::Critical, "2026-11-01T08:00:00Z", "")
    );
    // As the first releases did.
    let (severity, at, errors) = decided(0, body);
    assert_eq!((severity, &*at), (Severity::Low, "2026-11-23T10:00:00Z"));
    assert!(errors.contains("no severity that is known"), "{errors}");

    let state = |dialect: u32| {
        let map =
            json!({ "expression": "body.state", "map": { "true": "high" }, "default": "low" });
        let compiled = compiled(json!({ "dialect": dialect, "normalize": { "severity": map } }));
        match compiled.decide(&record(r#"{"state":"on"}"#)).items.pop() {
            Some(Verdict::Write(item)) => item.spec.severity,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!([state(0), state(1)], [Severity::Low, Severity::High]);

    let unclear = r#"{"priority":"low","at":"2026-11-01 09:00:00 CST"}"#;
    let (_, at, errors) = decided(1, unclear);
    assert_eq!(at, "2026-11-23T10:00:00Z", "the time of acceptance");
    assert!(errors.contains("the zone CST"), "{errors}");
}

fn errors(fields: serde_json::Value) -> Vec<String> {
    let errors = Compiled::new(spec(&fields)).unwrap_err();
    errors.iter().map(ToString::to_string).collect()
}

pub(crate) fn record(body: &str) -> Record {
    Record {
        id: RecordId {
            log: LogId(0x7f3a),
            position: Position(4_711),
        },
        event: Event {
            ingestor: IngestorUid("uid-1".into()),
            spec: base::SpecDigest([0; 32]),
            event_id: "delivery-1".into(),
            key: Some(Key {
                hash: KeyHash([0; 16]),
                window: Duration::from_secs(60),
                named: false,
            }),
            payload: PayloadDigest([0xab; 32]),
            accepted_at: Millis(1_795_428_000_123),
            origin: Origin::Request,
            traceparent: Some("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01".into()),
            headers: PackedHeaders::new(&[
                ("content-type", "application/json"),
                ("x-github-event", "push"),
                ("accept", "a"),
                ("accept", "b"),
            ]),
            query: "a=1&b=x%20y&a=2".into(),
            body: Bytes::copy_from_slice(body.as_bytes()),
        },
    }
}

fn one(fields: serde_json::Value, body: &str) -> Item {
    let decision = compiled(fields).decide(&record(body));
    assert_eq!(decision.errors, []);
    match decision.items.as_slice() {
        [Verdict::Write(item)] => item.as_ref().clone(),
        other => panic!("{other:?}"),
    }
}

#[test]
fn ended_accepts_booleans_and_texts() {
    let read = |body: &str| {
        let ended = json!({ "expression": "body.over", "map": { "resolved": "true" } });
        let compiled = compiled(json!({
            "normalize": { "ended": ended, "details": { "seen": { "value": "x" } } },
            "filters": [{ "name": "seen", "keepIf": "!has(event.ended) || event.ended in [true, false]" }],
        }));
        let mut decision = compiled.decide(&record(body));
        let Some(Verdict::Write(item)) = decision.items.pop() else {
            panic!("{decision:?}");
        };
        (item.spec.ended, decision.errors.len())
    };
    assert_eq!(read(r#"{"over":true}"#), (Some(true), 0));
    assert_eq!(read(r#"{"over":"False"}"#), (Some(false), 0));
    assert_eq!(read(r#"{"over":"resolved"}"#), (Some(true), 0));
    assert_eq!(read(r#"{"over":null}"#), (None, 0));
    assert_eq!(read(r#"{"over":""}"#), (None, 0));
    assert_eq!(read(r#"{"over":"soon"}"#), (None, 1));
    assert_eq!(read("{}"), (None, 1));

    let counted = errors(json!({
        "normalize": { "ended": { "value": "true" } },
        "dedup": { "strategy": "aggregate", "fields": ["eventType"] },
    }));
    assert!(counted[0].starts_with("normalize.ended: the strategy aggregate"));
    let unclear = errors(json!({ "normalize": { "ended": { "value": "soon" } } }));
    assert!(unclear[0].contains("neither true nor false"), "{unclear:?}");
}

fn words(verdicts: &[Verdict]) -> Vec<String> {
    verdicts
        .iter()
        .map(|verdict| match verdict {
            Verdict::Write(item) => format!("write {}", item.index),
            Verdict::Filtered { filter } => format!("filtered {filter}"),
            Verdict::Dead(letter) => format!("dead {} {}", letter.index, letter.reason),
        })
        .collect()
}

#[test]
fn one_or_many_records_are_split() {
    let list = |explode: &str, content_type: &str, body: &str| {
        let mut record = record(body);
        record.event.headers = PackedHeaders::new(&[("content-type", content_type)]);
        let compiled = compiled(json!({
            "explode": explode, "normalize": { "eventType": { "expression": "item.log" } },
        }));
        words(&compiled.decide(&record).items)
    };
    // As Fluent Bit sends them: `json`, `json_stream`, `json_lines`.
    for (explode, content_type, one, two) in [
        (
            "body",
            "application/json",
            r#"[{"log":"a"}]"#,
            r#"[{"log":"a"},{"log":"b"}]"#,
        ),
        (
            "[body].flatten()",
            "application/json",
            r#"{"log":"a"}"#,
            r#"{"log":"a"}{"log":"b"}"#,
        ),
        (
            "[json.decode(body)].flatten()",
            "application/x-ndjson",
            "{\"log\":\"a\"}\n",
            "{\"log\":\"a\"}\n{\"log\":\"b\"}\n",
        ),
    ] {
        assert_eq!(list(explode, content_type, one), ["write 0"], "{explode}");
        assert_eq!(
            list(explode, content_type, two),
            ["write 0", "write 1"],
            "{explode}"
        );
    }
}

#[test]
fn push_becomes_observation() {
    let item = one(
        json!({
            "normalize": {
                "eventType": { "expression": "'github_' + headers['x-github-event']" },
                "severity": {
                    "expression": "body.alert.severity",
                    "map": { "error": "high", "warning": "medium" },
                    "default": "info",
                },
                "detectedAt": { "expression": "body.head_commit.timestamp" },
                "resource": {
                    "kind": { "value": "Repository" },
                    "name": { "expression": "body.repository.full_name" },
                },
                "details": { "sender": { "expression": "body.sender" } },
            },
            "labels": { "team": "a" },
            "ttlSecondsAfterCreation": 3600,
        }),
        r#"{"alert":{"severity":"error"},"head_commit":{"timestamp":"2026-11-23T10:00:00+02:00"},
            "repository":{"full_name":"org/repo"},"sender":{"login":"me","id":1}}"#,
    );
    assert_eq!(
        serde_json::to_value(&item.spec).unwrap(),
        json!({
            "source": "github", "category": "security", "severity": "high",
            "eventType": "github_push", "detectedAt": "2026-11-23T08:00:00Z",
            "resource": { "kind": "Repository", "name": "org/repo" },
            "details": { "sender": { "login": "me", "id": 1 } },
            "count": 1, "ttlSecondsAfterCreation": 3600,
        })
    );
    assert_eq!(
        item.name,
        names::event(&spec(&json!({})).ingestor, "delivery-1", 0)
    );
    assert_eq!(item.labels["team"], "a");
    assert_eq!(item.labels["zen.io/source"], "github");
    assert_eq!(item.annotations["zen.io/record"], "00007f3a/4711/0");
    assert_eq!(
        item.annotations["zen.io/received-at"],
        "2026-11-23T10:00:00.123Z"
    );
    assert_eq!(item.annotations["zen.io/payload-sha256"], "ab".repeat(32));
    assert_eq!(item.dedup, DedupKind::Event);
}

#[test]
fn failed_expression_is_absent_and_counted_once() {
    let mapping = json!({
        "explode": "body",
        "normalize": {
            "severity": { "expression": "item.severity", "default": "low" },
            "details": { "who": { "expression": "item.user.name" } },
        },
    });
    let decision =
        compiled(mapping).decide(&record(r#"[{"severity":"odd"},{},{"user":{"name":"x"}}]"#));
    assert_eq!(words(&decision.items), ["write 0", "write 1", "write 2"]);
    let fields: Vec<&str> = decision.errors.iter().map(|error| &*error.field).collect();
    assert_eq!(
        fields,
        [
            "normalize.severity.expression",
            "normalize.details.who.expression"
        ]
    );
    assert!(
        decision.errors[0]
            .message
            .contains("\"odd\" is no severity")
    );
}

#[test]
fn missing_required_field_is_dead_letter() {
    let mapping = json!({ "normalize": { "severity": { "expression": "body.alert.severity" } } });
    let decision = compiled(mapping).decide(&record(r#"{"alert":{}}"#));
    let [Verdict::Dead(letter)] = decision.items.as_slice() else {
        panic!("{decision:?}")
    };
    assert_eq!(&*letter.reason, "RequiredFieldAbsent");
    for part in [
        "severity",
        "`body.alert.severity`",
        "body.alert has no field \"severity\"",
    ] {
        assert!(letter.message.contains(part), "{}", letter.message);
    }
}

#[test]
fn only_false_filter_drops() {
    let mapping = json!({
        "normalize": { "severity": { "expression": "body.severity" } },
        "filters": [
            { "name": "broken", "keepIf": "body.nothing == 1" },
            { "name": "no-text", "keepIf": "'yes'" },
            { "name": "not-low", "keepIf": "event.severity != 'low'" },
            { "name": "no-pings", "keepIf": "!has(body.ping)" },
        ],
    });
    let decide = |body| compiled(mapping.clone()).decide(&record(body));
    assert_eq!(
        words(&decide(r#"{"severity":"LOW"}"#).items),
        ["filtered not-low"]
    );
    // It lacks a required field, but a filter says that nobody wants it.
    assert_eq!(words(&decide(r#"{"ping":1}"#).items), ["filtered no-pings"]);
    let kept = decide(r#"{"severity":"high"}"#);
    assert_eq!(words(&kept.items), ["write 0"]);
    assert_eq!(&*kept.errors[0].field, "filters[0].keepIf");
    assert_eq!(&*kept.errors[1].field, "filters[1].keepIf");
}

#[test]
fn explode_gives_observation_per_item() {
    let decide = |body: &str| {
        words(
            &compiled(json!({ "explode": "body.results" }))
                .decide(&record(body))
                .items,
        )
    };
    assert_eq!(decide(r#"{"results":[1,2]}"#), ["write 0", "write 1"]);
    for none in [r#"{"results":[]}"#, r#"{"results":null}"#] {
        assert_eq!(decide(none), [""; 0]);
    }
    for (body, word) in [
        (r#"{"results":"x"}"#, "ExplodeFailed"),
        ("{}", "ExplodeFailed"),
        ("{", "BodyUnreadable"),
    ] {
        assert_eq!(decide(body), [format!("dead {WHOLE} {word}")]);
    }
}

#[test]
fn excess_items_wait() {
    let most = api::limits::EXPLODED_ITEMS;
    let mut record = record(&json!(vec![1; 2 * most + 5]).to_string());
    let compiled = compiled(json!({ "explode": "body" }));
    let mut seen = Vec::new();
    for left in [2 * most + 5, most + 5, 5] {
        let mut items = compiled.decide(&record).items;
        let rest = items.pop_if(|verdict| matches!(verdict, Verdict::Dead(_)));
        assert_eq!(items.len(), left.min(most));
        seen.extend(words(&items));
        let Some(Verdict::Dead(letter)) = rest else {
            break;
        };
        assert_eq!(&*letter.reason, "TooManyItems");
        let index = letter.index;
        record.event.origin = Origin::Replay {
            letter: LetterId {
                record: record.id,
                index,
            },
        };
    }
    let all: Vec<_> = (0..2 * most + 5).map(|n| format!("write {n}")).collect();
    assert_eq!(seen, all);
}

#[test]
fn details_shrink_with_item_count() {
    let large = "x".repeat(40_000);
    let decide = |count: usize| {
        let mapping = json!({ "explode": "body.n", "normalize": { "details": {
            "large": { "expression": "body.large" }, "small": { "expression": "item" },
        } } });
        let body = json!({ "n": vec![1; count], "large": large });
        let mut items = compiled(mapping).decide(&record(&body.to_string())).items;
        match items.swap_remove(0) {
            Verdict::Write(item) => item.spec.details,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(decide(10)["large"], large.as_str());
    let cut = decide(2_000);
    assert!(cut["small"] == 1 && !cut.contains_key("large"), "{cut:?}");
}

/// A JSON event gives the same Observation in a form with the only field `payload`, as GitHub and Slack send it.
#[test]
fn json_and_form_give_same_event() {
    let mapping = json!({ "normalize": {
        "severity": { "expression": "body.alert.severity" },
        "details": { "text": { "expression": "json.decode(body.payload).alert.severity" } },
    } });
    let mut record = record("payload=%7B%22alert%22%3A%7B%22severity%22%3A%22high%22%7D%7D");
    record.event.headers =
        PackedHeaders::new(&[("content-type", "application/x-www-form-urlencoded")]);
    let decision = compiled(mapping).decide(&record);
    assert_eq!(decision.errors, []);
    let Verdict::Write(item) = &decision.items[0] else {
        panic!("{decision:?}")
    };
    assert_eq!(item.spec.severity, Severity::High);
    assert_eq!(item.spec.details["text"], "high");
}

#[test]
fn null_in_optional_field_is_absent() {
    let item = one(
        json!({ "normalize": {
            "severity": { "expression": "body.?a", "default": "low" },
            "detectedAt": { "expression": "body.?a.?b" },
            "resource": {
                "kind": { "value": "Node" },
                "namespace": { "expression": "body.?a" },
                "name": { "expression": "body.?a.or(body.?b)" },
            },
            "details": {
                "a": { "expression": "body.?a" },
                "c": { "expression": "body.?c.d" },
                "list": { "expression": "[?body.?a, 1]" },
                "kept": { "expression": "has(body.a) && body.a == null" },
            },
        } }),
        r#"{"a":null,"b":"node-1","c":{"d":null}}"#,
    );
    let resource = item.spec.resource.unwrap();
    assert_eq!(
        (resource.namespace, resource.name),
        (None, Some("node-1".to_owned()))
    );
    assert_eq!(item.spec.severity, Severity::Low);
    assert_eq!(
        serde_json::Value::Object(item.spec.details),
        json!({ "list": [1], "kept": true })
    );
}

#[test]
fn blank_values_are_no_errors() {
    for nothing in ["", " ", "<no value>", "<NA>", "N/A", "-"] {
        let item = one(
            json!({ "normalize": {
                "severity": { "expression": "body" },
                "detectedAt": { "expression": "body" },
                "resource": { "kind": { "value": "Pod" }, "name": { "expression": "body" } },
            } }),
            &json!(nothing).to_string(),
        );
        assert_eq!(item.spec.severity, Severity::Info, "{nothing:?}");
        assert_eq!(item.spec.resource.unwrap().name, None);
        let defaulted = one(
            json!({ "normalize": { "severity": { "expression": "body", "default": "medium" } } }),
            &json!(nothing).to_string(),
        );
        assert_eq!(defaulted.spec.severity, Severity::Medium);
    }
    for unset in [
        "'0001-01-01T00:00:00Z'",
        "'0001-01-01 00:00:00 +0000 UTC'",
        "0",
        "'0'",
        "'null'",
    ] {
        let item = one(
            json!({ "normalize": { "detectedAt": { "expression": unset } } }),
            "null",
        );
        let at = serde_json::to_value(&item.spec.detected_at).unwrap();
        assert_eq!(at, "2026-11-23T10:00:00Z", "{unset}: when it was accepted");
    }
}

#[test]
fn replay_processes_only_its_item() {
    let mut replay = record(r#"["a","b","c"]"#);
    let letter = |index| Origin::Replay {
        letter: LetterId {
            record: replay.id,
            index,
        },
    };
    let (second, gone, whole) = (letter(1), letter(7), letter(WHOLE));
    let decide =
        |record: &Record| words(&compiled(json!({ "explode": "body" })).decide(record).items);
    replay.event.origin = second;
    assert_eq!(decide(&replay), ["write 1"]);
    replay.event.origin = gone;
    assert_eq!(decide(&replay), ["dead 7 ItemGone"]);
    replay.event.origin = whole;
    assert_eq!(decide(&replay).len(), 3);
}

#[test]
fn fingerprint_joins_only_one_window() {
    let mapping = |strategy: &str| {
        json!({
            "normalize": { "resource": { "name": { "expression": "body.repo" } } },
            "dedup": { "strategy": strategy, "fields": ["eventType", "resource", "body.n"], "window": "10m" },
        })
    };
    let name = |body: &str, later: i64| {
        let mut record = record(body);
        record.event.event_id = format!("id-{later}").into();
        record.event.accepted_at.0 += later;
        let decision = compiled(mapping("aggregate")).decide(&record);
        let [Verdict::Write(item)] = decision.items.as_slice() else {
            panic!("{decision:?}")
        };
        let DedupKind::Aggregate { window_end } = item.dedup else {
            panic!()
        };
        (item.name.clone(), window_end.0)
    };
    let (first, end) = name(r#"{"repo":"a","n":{"x":1,"y":2.0}}"#, 0);
    let left = end - record("").event.accepted_at.0;
    assert!((1..=600_000).contains(&left));
    assert_eq!(
        name(r#"{"n":{"y":2,"x":1.0},"repo":"a"}"#, left - 1),
        (first.clone(), end)
    );
    assert_eq!(
        name(r#"{"repo":"a","n":{"x":1,"y":2}}"#, left).1,
        end + 600_000
    );
    assert_ne!(name(r#"{"repo":"a","n":{"x":1,"y":2}}"#, left).0, first);
    assert_ne!(name(r#"{"repo":"a","n":{"x":1,"y":3}}"#, 0).0, first);
    assert_ne!(name(r#"{"repo":"a"}"#, 0).0, first);

    let item = one(mapping("aggregate"), r#"{"repo":"a","n":1}"#);
    assert_eq!(
        serde_json::to_value(&item.spec).unwrap()["applied"],
        json!([{ "log": "00007f3a", "position": 4711, "index": 0 }])
    );
    assert_eq!(item.spec.first_seen, item.spec.last_seen);
    assert!(item.annotations.contains_key("zen.io/window-end"));
    assert_eq!(
        one(mapping("fingerprint"), r#"{"repo":"a","n":1}"#)
            .spec
            .first_seen,
        None
    );
}

#[test]
fn headers_and_query_are_maps() {
    let item = one(
        json!({ "normalize": { "details": {
            "accept": { "expression": "headers.accept" },
            "accepts": { "expression": "headerValues.accept" },
            "a": { "expression": "query.a" },
            "all": { "expression": "queryValues" },
            "source": { "expression": "source" },
            "at": { "expression": "now" },
            "none": { "expression": "headers.?missing" },
        } } }),
        "null",
    );
    assert_eq!(
        serde_json::Value::Object(item.spec.details),
        json!({
            "accept": "a, b", "accepts": ["a", "b"], "a": "1, 2",
            "all": { "a": ["1", "2"], "b": ["x y"] }, "source": "github",
            "at": "2026-11-23T10:00:00.123Z",
        })
    );
}

#[test]
fn common_time_formats_are_read() {
    for (text, seen) in [
        ("'2026-11-23T10:00:00.9Z'", "2026-11-23T10:00:00Z"),
        ("1795428000", "2026-11-23T10:00:00Z"),
        ("1795428000999", "2026-11-23T10:00:00Z"),
        ("'1795428000'", "2026-11-23T10:00:00Z"),
        ("1795428000.5", "2026-11-23T10:00:00Z"),
        ("now - duration('1h')", "2026-11-23T09:00:00Z"),
    ] {
        let item = one(
            json!({ "normalize": { "detectedAt": { "expression": text } } }),
            "null",
        );
        assert_eq!(
            serde_json::to_value(&item.spec.detected_at).unwrap(),
            seen,
            "{text}"
        );
    }
    for text in ["'yesterday'", "[1]", "1e300"] {
        let mapping = json!({ "normalize": { "detectedAt": { "expression": text } } });
        let decision = compiled(mapping).decide(&record("null"));
        assert_eq!(words(&decision.items), ["write 0"], "{text}");
        assert_eq!(decision.errors.len(), 1, "{text}");
    }
}

#[test]
fn errors_carry_their_path() {
    let found = errors(json!({
        "explode": "body.results +",
        "normalize": {
            "severity": { "expression": "boddy.x", "default": "so-so" },
            "category": { "value": "weather" },
            "details": { "sender": { "expression": "body.sender.frobnicate()" }, "zenTruncated": { "value": "" } },
            "resource": { "name": {} },
        },
        "filters": [{ "name": "a", "keepIf": "event.severity = 'low'" }],
        "dedup": { "strategy": "aggregate", "fields": ["eventType", "nope"], "window": "25h" },
        "labels": { "zen.io/x": "y", "a b": "c", "d": "-" },
    }));
    for part in [
        "explode: line 1, column 15: \"the end\"",
        "normalize.severity.expression: line 1, column 1: \"boddy\" is not declared",
        "normalize.severity.default: \"so-so\" is no severity",
        "normalize.category.value: \"weather\" is no category",
        "normalize.details.sender.expression: line 1, column 13: there is no function frobnicate()",
        "normalize.details.zenTruncated: ",
        "normalize.resource.name: exactly one of value and expression",
        "filters[0].keepIf: line 1, column 16: a single \"=\"",
        "dedup.fields[1]: line 1, column 1: \"nope\"",
        "dedup.window: 25h is out of bounds",
        "output.observation.labels[\"zen.io/x\"]: ",
        "output.observation.labels[\"a b\"]: ",
        "output.observation.labels[\"d\"]: ",
    ] {
        let part = part.replace("\"the end\"", "the end");
        assert!(
            found.iter().any(|error| error.contains(&part)),
            "{part}\n{found:#?}"
        );
    }
    assert_eq!(found.len(), 13, "{found:#?}");
}

#[test]
fn item_and_event_are_scoped() {
    let item = json!({ "normalize": { "severity": { "expression": "item.severity" } } });
    assert!(errors(item)[0].contains("`explode`"));
    let event = json!({ "normalize": { "severity": { "expression": "event.severity" } } });
    assert!(errors(event)[0].contains("only there in filters"));
}

#[test]
fn every_example_compiles() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../examples");
    let files = |folder| {
        std::fs::read_dir(folder)
            .unwrap()
            .map(|it| it.unwrap().path())
    };
    let all = files(folder.join("cluster")).chain(files(folder));
    let mut found = 0;
    for path in all.filter(|path| path.is_file()) {
        for document in std::fs::read_to_string(&path).unwrap().split("\n---\n") {
            if !document.contains("kind: Ingestor") {
                continue;
            }
            let ingestor: api::Ingestor = serde_saphyr::from_str(document).unwrap();
            let compiled = Compiled::new(DecisionSpec::of(&ingestor, "ns-1"));
            assert!(
                compiled.is_ok(),
                "{}: {:#?}",
                path.display(),
                compiled.unwrap_err()
            );
            found += 1;
        }
    }
    assert!(found >= 6, "{found}");
}

/// An event gives the same Observation in every process and on every machine: another process made the digest.
#[test]
fn decision_is_deterministic() {
    let mapping = json!({
        "explode": "body.items",
        "normalize": {
            "severity": { "expression": "item.level", "default": "info" },
            "resource": { "name": { "expression": "item.labels.map(k, k).join('/')" } },
            "details": {
                "all": { "expression": "item" },
                "headers": { "expression": "headers" },
                "sorted": { "expression": "item.labels.map(k, item.labels[k])" },
            },
        },
        "dedup": { "strategy": "aggregate", "fields": ["item.labels", "details", "severity"] },
    });
    let body = json!({ "items": [
        { "level": "high", "labels": { "z": 1, "a": 2.5, "m": null, "k": [true] } },
        { "level": "?", "labels": { "one": "1", "two": "2", "three": "3", "four": "4" } },
        { "labels": {} },
    ] });
    let decision = compiled(mapping).decide(&record(&body.to_string()));
    assert_eq!(words(&decision.items), ["write 0", "write 1", "write 2"]);
    let digest = names::digest(&[format!("{decision:?}").as_bytes()]);
    let hex = base::text::hex(&digest);
    assert_eq!(
        hex,
        "f4492fe6eb369ff9fa26c1c284a0acdb7d7ee6c507cf620e5af6f160c8cc2a67"
    );
}

fn expression() -> impl Strategy<Value = String> {
    prop_oneof![
        4 => prop::sample::select(vec![
            "body", "body.a", "body.?a", "body.b.c", "item", "item.a", "headers", "headers['x']", "query.q",
            "queryValues", "now", "source", "event", "event.severity", "'HIGH'", "'Ops'", "7.5", "1795428000",
            "body.map(x, x)", "[body, body, body]", "string(body)", "null", "[1, 2, 3]", "body == item", "true",
            "'x'.matches('x')", "{'k': body}", "body +", "nope", "lists.range(1200)", "lists.range(2000000)",
        ]).prop_map(str::to_owned),
        1 => "\\PC{0,20}",
    ]
}

fn field() -> impl Strategy<Value = serde_json::Value> {
    prop_oneof![
        prop::sample::select(vec!["security", "high", "push", "Ops!", ""])
            .prop_map(|v| json!({ "value": v })),
        (expression(), prop::option::of("low|security|x")).prop_map(
            |(text, default)| match default {
                Some(default) =>
                    json!({ "expression": text, "map": { "HIGH": "low" }, "default": default }),
                None => json!({ "expression": text }),
            }
        ),
    ]
}

fn any_spec() -> impl Strategy<Value = serde_json::Value> {
    let normalize = (field(), field(), field(), field(), field(), field());
    let filters = prop::collection::vec(expression(), 0..2);
    let dedup = (
        prop::sample::select(vec!["event", "fingerprint", "aggregate"]),
        prop::collection::vec(prop_oneof![expression(), Just("resource".to_owned())], 1..3),
        prop::sample::select(vec!["10s", "10m", "1h30m", "24h", "x"]),
    );
    (prop::option::of(expression()), normalize, filters, dedup).prop_map(
        |(explode, (category, severity, event_type, at, name, detail), filters, dedup)| {
            let filters: Vec<_> = filters
                .iter()
                .map(|f| json!({ "name": "f", "keepIf": f }))
                .collect();
            let mut spec = json!({
                "normalize": {
                    "category": category, "severity": severity, "eventType": event_type,
                    "detectedAt": at, "resource": { "name": name }, "details": { "d": detail },
                },
                "filters": filters,
                "dedup": { "strategy": dedup.0, "fields": dedup.1, "window": dedup.2 },
            });
            if let Some(explode) = explode {
                spec["explode"] = explode.into();
            }
            spec
        },
    )
}

fn any_body() -> impl Strategy<Value = Vec<u8>> {
    let parts = prop::sample::select(vec![
        "{", "}", "[", "]", ",", ":", "\"a\"", "1", "null", "\"HIGH\"", "\u{fc}",
    ]);
    prop_oneof![
        prop::sample::select(vec![
            r#"{"a":"HIGH","b":{"c":[1,2]}}"#,
            r#"[{"a":1},{"a":"low"},null]"#,
            "null",
            "\"x\"",
            "[]",
            "1e308",
        ])
        .prop_map(|text| text.as_bytes().to_vec()),
        prop::collection::vec(parts, 0..12).prop_map(|parts| parts.concat().into_bytes()),
        prop::collection::vec(any::<u8>(), 0..40),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(256))]

    #[test]
    fn any_decision_is_bounded_and_deterministic(
        fields in any_spec(),
        body in any_body(),
        content_type in prop::sample::select(vec!["application/json", "text/plain", "application/x-www-form-urlencoded"]),
        query in "[a-z=&%+0-9]{0,20}",
        at in any::<i64>(),
        event_id in "\\PC{0,300}",
    ) {
        let Ok(compiled) = Compiled::new(spec(&fields)) else { return Ok(()) };
        let mut event = record("");
        event.event.body = Bytes::from(body);
        event.event.headers = PackedHeaders::new(&[("content-type", content_type)]);
        event.event.query = query.into();
        event.event.accepted_at = Millis(at);
        event.event.event_id = event_id.into();
        let decision = compiled.decide(&event);
        prop_assert_eq!(&Compiled::new(spec(&fields)).unwrap().decide(&event), &decision);
        prop_assert!(decision.items.len() <= 1_000);
        let name = regex::Regex::new("^[a-z0-9]([a-z0-9-]*[a-z0-9])?$").unwrap();
        let event_type = regex::Regex::new("^[a-z0-9_]{1,128}$").unwrap();
        for (index, verdict) in decision.items.iter().enumerate() {
            if let Verdict::Write(item) = verdict {
                prop_assert_eq!(usize::try_from(item.index).unwrap(), index);
                prop_assert!(item.name.len() <= 63 && name.is_match(&item.name));
                prop_assert!(event_type.is_match(&item.spec.event_type));
                prop_assert!(serde_json::to_string(&item.spec.details).unwrap().len() <= 65_536);
                prop_assert!(item.annotations.values().map(String::len).sum::<usize>() < 8_192);
                let stored = serde_json::to_value(&item.spec).unwrap();
                let back: ObservationSpec = serde_json::from_value(stored).unwrap();
                prop_assert_eq!(&back, &item.spec);
            }
        }
        // Each item alone, as a replay processes it, comes to what it came to among the others.
        for (index, verdict) in decision.items.iter().enumerate().take(3) {
            if let Verdict::Dead(Letter { index: WHOLE, .. }) = verdict {
                continue;
            }
            let index = u32::try_from(index).unwrap();
            event.event.origin = Origin::Replay { letter: LetterId { record: event.id, index } };
            prop_assert_eq!(&compiled.decide(&event).items, &vec![verdict.clone()]);
        }
    }

    #[test]
    fn window_contains_only_its_times(
        fingerprint in any::<[u8; 32]>(),
        at in -4_000_000_000_000_i64..40_000_000_000_000,
        seconds in 10_i64..86_400,
        later in 0_i64..200_000_000,
    ) {
        use crate::dedup::Window;
        let length = seconds * 1_000;
        let window = Window::of(&fingerprint, Millis(at), length);
        prop_assert!(at < window.end.0 && at >= window.end.0 - length);
        let other = Window::of(&fingerprint, Millis(at + later), length);
        prop_assert_eq!(other.number == window.number, at + later < window.end.0);
        prop_assert_eq!(other.end.0 - window.end.0, (other.number - window.number) * length);
    }
}

#[test]
fn items_beyond_the_memory_limit_wait() {
    let mapping = json!({ "explode": "body.items", "normalize": { "details": {
        "shared": { "expression": "body.shared" },
    } } });
    let body = json!({ "items": vec![1; 100], "shared": vec![json!({ "": 0 }); 3_000] });
    let (compiled, mut record) = (compiled(mapping), record(&body.to_string()));
    let (mut seen, mut replays) = (Vec::new(), 0);
    loop {
        let mut decision = compiled.decide(&record);
        let rest = decision
            .items
            .pop_if(|verdict| matches!(verdict, Verdict::Dead(_)));
        assert!(decision.size() <= MAX_DECISION_BYTES);
        seen.extend(words(&decision.items));
        let Some(Verdict::Dead(letter)) = rest else {
            break;
        };
        assert_eq!(&*letter.reason, "TooManyItems");
        assert!(letter.message.contains("64 MiB"), "{}", letter.message);
        let letter = LetterId {
            record: record.id,
            index: letter.index,
        };
        record.event.origin = Origin::Replay { letter };
        replays += 1;
    }
    assert_eq!(replays, 3);
    let all: Vec<_> = (0..100).map(|n| format!("write {n}")).collect();
    assert_eq!(seen, all);
}

#[test]
fn huge_fingerprint_fails() {
    let fields = vec!["lists.range(9).map(n, body)"; 16];
    let compiled = compiled(json!({ "dedup": { "strategy": "fingerprint", "fields": fields } }));
    let decision = compiled.decide(&record(&json!("x".repeat(1_000_000)).to_string()));
    let [Verdict::Dead(letter)] = decision.items.as_slice() else {
        panic!("{:?}", words(&decision.items));
    };
    assert_eq!(&*letter.reason, "FingerprintFailed");
    assert!(letter.message.contains("64 MiB"), "{}", letter.message);
}

#[test]
fn many_large_patterns_are_refused() {
    let filters = |count: usize, patterns: usize| {
        let keep_if = vec!["source.matches('a{500}b{500}')"; patterns].join(" || ");
        let filter = |n| json!({ "name": format!("f{n}"), "keepIf": keep_if });
        json!({ "filters": (0..count).map(filter).collect::<Vec<_>>() })
    };
    assert!(compiled(filters(2, 20)).memory_bytes() > 1 << 20);
    let one = errors(filters(1, 100));
    assert!(one[0].contains("more than 8 MiB"), "{one:?}");
    let all = errors(filters(32, 20));
    assert!(
        all.len() == 1 && all[0].contains("more than 32 MiB"),
        "{all:?}"
    );
}
