use serde_json::{Value, json};

use super::*;
use crate::pipeline::{
    Compiled,
    tests::{record, spec},
};

fn scanner(dedup: Value) -> Result<Compiled, Vec<CompileError>> {
    let mut fields = json!({
        "explode": "body.found",
        "normalize": { "eventType": { "expression": "item.id" } },
        "filters": [{ "name": "accepted", "keepIf": "!has(item.accepted)" }],
        "dedup": dedup,
    });
    fields["dedup"]["strategy"] = json!("fingerprint");
    fields["dedup"]["fields"] = json!(["eventType"]);
    fields["dedup"]["untilAbsentFor"] = json!("48h");
    Compiled::new(spec(&fields))
}

fn survey(dedup: Value, report: Value) -> Survey {
    scanner(dedup).unwrap().survey(record(&report.to_string()))
}

#[test]
fn a_finding_is_open_and_names_the_scope_of_its_survey() {
    let compiled = scanner(json!({ "scope": "body.of" })).unwrap();
    let report = record(r#"{ "of": "web", "found": [{ "id": "a" }] }"#);
    let Some(Verdict::Write(item)) = compiled.decide(&report).items.pop() else {
        panic!("no finding");
    };
    let lifecycle = item.spec.lifecycle.unwrap();
    assert!(lifecycle.is_open() && lifecycle.changed_at.is_none());
    assert_eq!(item.name, format!("github-{}", lifecycle.id));
    assert_eq!(item.labels[ALERT_ID_LABEL], lifecycle.id);
    let (mapping, _) = split_mark(&item.annotations[MAPPING]);
    assert_eq!(mapping, compiled.spec().mapping_hash());
    assert_eq!(
        item.annotations.get(SCOPE),
        compiled.survey(report).scope.as_ref()
    );
}

#[test]
fn a_finding_follows_only_its_first_item_in_a_report() {
    let compiled = scanner(json!({ "updateOn": ["severity"] })).unwrap();
    let report = record(r#"{ "found": [{ "id": "a" }, { "id": "b" }, { "id": "a" }] }"#);
    let is_followed = |it: &Verdict| matches!(it, Verdict::Write(item) if item.update_on.is_some());
    let verdicts = compiled.decide(&report).items;
    let followed: Vec<_> = verdicts.iter().map(is_followed).collect();
    assert_eq!(followed, [true, true, false]);
}

#[test]
fn a_survey_names_what_a_filter_drops_and_knows_its_gaps() {
    let of = |found: Value| survey(json!({}), json!({ "found": found }));
    let open = of(json!([{ "id": "a" }, { "id": "b" }]));
    let accepted = of(json!([{ "id": "a" }, { "id": "b", "accepted": true }]));
    assert_eq!(accepted.kept, open.kept[..1]);
    assert_eq!(
        accepted.dropped,
        [(open.kept[1].clone(), "accepted".into())]
    );
    assert!(open.is_complete && accepted.is_complete);
    assert!(!of(json!([{ "id": "a" }, {}])).is_complete);
    assert!(!of(json!("no list")).is_complete);
}

#[test]
fn a_scope_is_the_reports_name_unless_an_expression_gives_one() {
    let scope = |dedup: Value, namespace: &str, of: Value| {
        let metadata = json!({ "namespace": namespace, "name": "report" });
        survey(
            dedup,
            json!({ "metadata": metadata, "of": of, "found": [] }),
        )
        .scope
    };
    let by_name = |namespace| scope(json!({}), namespace, json!("web")).unwrap();
    assert_ne!(by_name("shop"), by_name("mail"));
    let explicit = |namespace, of| scope(json!({ "scope": "body.of" }), namespace, of);
    let web = explicit("shop", json!("web")).unwrap();
    assert_eq!(explicit("mail", json!("web")).unwrap(), web);
    assert_ne!(explicit("shop", json!("db")).unwrap(), web);
    assert_eq!(explicit("shop", json!(null)), None);
    assert_eq!(explicit("shop", json!("")), None);
    assert_eq!(scope(json!({ "scope": "body.no" }), "shop", json!(1)), None);
}

#[test]
fn update_on_takes_only_what_can_change() {
    for field in ["resource.name", "eventType", "item.version"] {
        let errors = scanner(json!({ "updateOn": ["severity", field] })).unwrap_err();
        assert_eq!(errors[0].field, "dedup.updateOn[1]");
    }
}

#[test]
fn a_new_severity_and_a_first_value_are_news() {
    use Difference::*;
    let observed = |severity: &str, details: Value| -> ObservationSpec {
        serde_json::from_value(json!({
            "source": "s", "category": "security", "severity": severity, "eventType": "x",
            "detectedAt": "2026-01-01T00:00:00Z", "details": details,
        }))
        .unwrap()
    };
    let stored = observed("high", json!({ "v": "1", "fix": "", "n": [{ "s": 7 }] }));
    for (listed, severity, details, expected) in [
        ("severity details.v", "high", json!({ "v": "1" }), None),
        ("severity details.v", "low", json!({ "v": "1" }), News),
        ("details.v", "low", json!({ "v": "1" }), None),
        ("details.v", "low", json!({ "v": "2" }), News),
        (
            "details.v",
            "high",
            json!({ "v": "2", "fix": "3" }),
            Routine,
        ),
        ("details.v", "high", json!({}), Routine),
        ("details.fix", "high", json!({}), None),
        ("details.fix", "high", json!({ "fix": "3" }), News),
        ("details.n", "high", json!({ "n": [{ "s": 7.0 }] }), None),
        ("details.n", "high", json!({ "n": [{ "s": 7.5 }] }), Routine),
        ("details", "high", json!({ "v": "1" }), Routine),
        ("details", "high", json!({ "new": true }), News),
    ] {
        let fields: Vec<_> = listed.split(' ').map(str::to_owned).collect();
        let update_on = UpdateOn::new(&fields, &mut Compiler::default());
        let reported = observed(severity, details);
        let found = update_on.compare(&stored, &reported);
        assert_eq!(found, expected, "{listed}: {reported:?}");
    }
}
