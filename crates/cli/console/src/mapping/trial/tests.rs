//! Tries mappings on events as a gateway provides them.

use admin::history::KeptRequest;
use base::{Millis, testing::clock::ManualClock};
use serde_json::json;

use super::*;

const NOON: Millis = Millis(1_797_854_400_000);

fn mapping() -> DecisionSpec {
    serde_json::from_value(json!({
        "ingestor": { "uid": "a", "namespace": "demo", "namespaceUid": "n", "name": "stripe" },
        "normalize": {
            "category": { "expression": "body.area" },
            "severity": { "value": "high" },
            "eventType": { "expression": "body.type" },
            "resource": { "name": { "expression": "body.id" } },
        },
        "filters": [{ "name": "live", "keepIf": "body.live" }],
        "dedup": {},
    }))
    .unwrap()
}

fn events() -> Vec<Sample> {
    let bodies = [
        json!({ "type": "dispute", "id": "dp_1", "live": true }),
        json!({ "type": "payout", "id": "po_1", "live": true, "area": "cost" }),
        json!({ "type": "payout", "id": "po_2", "live": false }),
    ];
    let sample = |(index, body): (u64, Value)| {
        let event = json!({
            "id": format!("0000000a/{index}"), "ingestor": "demo/stripe", "gateway": "g", "eventId": "stripe/evt_1",
            "acceptedAt": "2026-03-01T14:00:00Z", "bytes": 2,
            "headers": [["content-type", "application/json"]], "query": "", "body": body.to_string(),
        });
        let event: KeptRequest = serde_json::from_value(event).unwrap();
        crate::mapping::sample_of(&event).unwrap()
    };
    (0..).zip(bodies).map(sample).collect()
}

#[test]
fn changed_mapping_shows_values_by_line() {
    let (mapping, events) = (mapping(), events());
    let clock = ManualClock::at(NOON);
    let text = mapping_text(&mapping);
    let same = dry_run(&text, &mapping, &events, "", &clock);
    assert!(same.is_in_force, "{text}\n{same:?}");
    let words: Vec<_> = same.cases.iter().map(|case| case.after).collect();
    assert_eq!(words, ["fails", "works", "filtered"]);
    let mut errors = same.values.iter().filter(|value| value.is_error);
    assert!(errors.any(|error| error.text.contains("area")), "{same:?}");

    let text = text.replace("body.area", "body.?area.orValue('cost')");
    let changed = dry_run(&text, &mapping, &events, "0000000a/0", &clock);
    let case = &changed.cases[0];
    assert_eq!((case.before, case.after), (Some("fails"), "works"));
    // The value stands beside the first line within the field.
    let field = text.lines().position(|line| line.contains("severity:"));
    let line = field.unwrap() as u64 + 2;
    let severity = changed.values.iter().find(|value| value.line == line);
    assert_eq!(severity.unwrap().text, "high");
    assert!(changed.has_observation, "{changed:?}");
    assert!(changed.observation.contains("dp_1"), "{changed:?}");
}

#[test]
fn heading_says_what_a_mapping_drops() {
    let (mapping, events) = (mapping(), events());
    let clock = ManualClock::at(NOON);
    let text = mapping_text(&mapping);
    let heading = |text: &str, in_force: &DecisionSpec, events: &[_]| {
        let outcome = dry_run(text, in_force, events, "", &clock);
        (outcome.heading, outcome.loses_events)
    };
    let expected = "This mapping drops 1 of 2 events. It is the mapping in force.";
    assert_eq!(
        heading(&text, &mapping, &events[1..]),
        (expected.into(), false)
    );
    let drops_all = text.replace("body.live", "body.id == ''");
    let expected = "This mapping drops 3 of 3 events. Of those it drops, the mapping in force keeps 1. The mapping in force fails on 1.";
    assert_eq!(
        heading(&drops_all, &mapping, &events),
        (expected.into(), true)
    );

    let mut split = mapping.clone();
    split.explode = Some("[1, 2]".to_owned());
    let drops_one = mapping_text(&split).replace("body.live", "item == 1");
    let (said, loses_events) = heading(&drops_one, &split, &events[1..2]);
    assert!(
        said.starts_with("This mapping drops items of the event.") && loses_events,
        "{said}"
    );
}

#[test]
fn a_built_in_mapping_is_shown_in_full() {
    let spec = json!({ "source": {}, "mapping": "trivy", "dedup": { "strategy": "fingerprint", "untilAbsentFor": "48h" } });
    let ingestor = api::Ingestor::new("trivy", serde_json::from_value(spec).unwrap());
    let mapping = DecisionSpec::of(&ingestor, "");
    let text = mapping_text(&mapping);
    assert!(text.starts_with("# This is what `mapping: trivy` stands for."));
    assert!(text.contains("vulnerabilityID") && !text.contains("\nmapping:"));
    let outcome = dry_run(&text, &mapping, &[], "", &ManualClock::at(NOON));
    assert!(outcome.is_in_force, "{:?}", outcome.mistakes);
}

#[test]
fn mistake_has_its_line() {
    let mapping = mapping();
    let clock = ManualClock::at(NOON);
    let text = mapping_text(&mapping);
    let mistakes = |text: &str| dry_run(text, &mapping, &[], "", &clock).mistakes;
    for (from, to, named) in [
        ("filters:", "filtres:", "filtres"),
        ("body.area", "body.", "category"),
    ] {
        let first = mistakes(&text.replace(from, to)).remove(0);
        assert!(first.line.is_some(), "{first:?}");
        assert!(first.message.contains(named), "{first:?}");
    }
    assert!(!mistakes("normalize: [").is_empty());
    assert!(!mistakes("").is_empty());
}

#[test]
fn a_missing_field_has_the_line_of_its_entry() {
    let text = "normalize:\n  category: { value: cost }\n  severity: { value: low }\n  eventType: { value: a }\n\
        filters:\n- name: first\n  keepIf: 'true'\n- name: second\n";
    let outcome = dry_run(text, &mapping(), &[], "", &ManualClock::at(NOON));
    let expected = Mistake {
        line: Some(8),
        message: "filters[1]: missing field `keepIf`".to_owned(),
    };
    assert_eq!(outcome.mistakes, [expected]);
}

#[test]
fn a_mapping_with_mistakes_can_be_mended() {
    let mut broken = mapping();
    broken.filters[0].keep_if = "body.".to_owned();
    let clock = ManualClock::at(NOON);
    let as_applied = dry_run(&mapping_text(&broken), &broken, &events(), "", &clock);
    assert_eq!(as_applied.mistakes.len(), 1);
    let mended = dry_run(&mapping_text(&mapping()), &broken, &events(), "", &clock);
    let results = Vec::from_iter(mended.cases.iter().map(|it| (it.before, it.after)));
    assert_eq!(
        results,
        [(None, "fails"), (None, "works"), (None, "filtered")]
    );
}
