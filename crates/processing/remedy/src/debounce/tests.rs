mod model;

use api::{Observation, RemediationRuleSpec, annotations};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::*;
use crate::rules::Rule;

const PERIOD: Duration = Duration::from_secs(30);

fn at(second: i64) -> Millis {
    Millis(1_767_225_600_000 + second * 1_000)
}

fn time(second: i64) -> String {
    Timestamp::from_millisecond(at(second).0)
        .unwrap()
        .to_string()
}

fn push(name: &str, key: &str, second: i64) -> WaitingObservation {
    WaitingObservation {
        key: key.to_owned(),
        keyed_by: "branch".to_owned(),
        observation: name.to_owned(),
        job: format!("job-{name}"),
        received_at: Some(time(second)),
        ..WaitingObservation::default()
    }
}

fn running_job(waiting: &WaitingObservation, second: i64) -> StartedJob {
    let mut job = json!({ "metadata": {
        "name": waiting.job, "creationTimestamp": time(second), "labels": {}, "annotations": {},
    } });
    mark_job(&mut job, waiting);
    StartedJob::new(&job, false)
}

fn no_bursts() -> Bursts {
    Bursts::resume(Vec::new(), Some(PERIOD), at(0))
}

/// Returns the Observations whose Jobs would start at this second, beside these Jobs.
fn startable(bursts: &mut Bursts, jobs: &[StartedJob], second: i64) -> Vec<String> {
    let Some(mut survey) = bursts.begin_survey(at(second)) else {
        return Vec::new();
    };
    jobs.iter().for_each(|job| survey.add(job));
    let steps = bursts.finish_survey(survey, at(second)).into_iter();
    let starts = steps.filter(|(_, step)| *step == Step::Start);
    starts.map(|(waiting, _)| waiting.observation).collect()
}

#[test]
fn five_pushes_within_the_period_start_the_last() {
    let mut bursts = no_bursts();
    let added = [1, 2, 4, 5, 3].map(|it| bursts.add(push(&format!("m{it}"), "main", it), at(it)));
    assert_eq!(added[0], Added::Alone);
    assert_eq!(added[1..], [Added::OneSuperseded; 4]);
    assert_eq!(bursts.add(push("m5", "main", 5), at(20)), Added::Alone);
    assert_eq!(bursts.to_status()[0].supersedes, 4);
    assert!(startable(&mut bursts, &[], 34).is_empty());
    assert_eq!(bursts.due_since(at(34)), None);
    assert_eq!(startable(&mut bursts, &[], 35), ["m5"]);
    assert_eq!(bursts.due_since(at(50)), Some(at(35)));
}

#[test]
fn a_burst_that_never_ends_starts_a_job_after_ten_periods() {
    let mut bursts = no_bursts();
    let first_start = (0..1_000).find(|second| {
        bursts.add(push(&format!("m{second}"), "main", *second), at(*second));
        !startable(&mut bursts, &[], *second).is_empty()
    });
    assert_eq!(first_start, Some(300));
}

#[test]
fn observations_of_one_moment_are_ordered_by_the_numbers_of_their_records() {
    let mut bursts = no_bursts();
    for (name, record) in [("a", "f/9/0"), ("b", "0/10/10"), ("c", "0/10/2")] {
        let mut part = push(name, "main", 0);
        part.record = Some(record.to_owned());
        bursts.add(part, at(0));
    }
    assert_eq!(startable(&mut bursts, &[], 30), ["b"]);
}

#[test]
fn a_predecessor_is_named_at_once_and_reported_after_an_hour() {
    let mut bursts = no_bursts();
    let jobs = [running_job(&push("m1", "main", 0), 0)];
    bursts.add(push("m2", "main", 1), at(1));
    bursts.add(push("d1", "docs", 1), at(1));
    assert_eq!(startable(&mut bursts, &jobs, 31), ["d1"]);
    let mut status = bursts.to_status();
    bursts.name_predecessors(&mut status);
    let waits_for: Vec<_> = status.iter().map(|it| it.waits_for.as_deref()).collect();
    assert_eq!(waits_for, [None, Some("job-m1")]);
    assert_eq!(bursts.long_running_predecessor(at(3_599)), None);
    let reported = bursts.long_running_predecessor(at(3_600));
    assert_eq!(reported, Some((&jobs[0], "m2")));
    assert_eq!(startable(&mut bursts, &[], 3_600), ["d1", "m2"]);
    assert_eq!(bursts.long_running_predecessor(at(3_600)), None);
}

#[test]
fn a_job_from_before_debounce_precedes_every_key() {
    let mut bursts = no_bursts();
    let unmarked = json!({ "metadata": { "name": "old" } });
    bursts.add(push("m1", "main", 0), at(0));
    assert!(startable(&mut bursts, &[StartedJob::new(&unmarked, false)], 30).is_empty());
    let selectors = |bursts: &Bursts| bursts.begin_survey(at(40)).unwrap().selectors();
    assert_eq!(
        selectors(&bursts),
        ["zen.io/keyed-by!=branch", "zen.io/key in (main)"]
    );
    assert_eq!(
        startable(&mut bursts, &[StartedJob::new(&unmarked, true)], 35),
        ["m1"]
    );
    assert_eq!(selectors(&bursts), ["zen.io/key in (main)"]);
}

#[test]
fn without_debounce_what_has_waited_starts_at_once() {
    let mut bursts = Bursts::resume(vec![push("m2", "main", 1)], None, at(2));
    let jobs = [running_job(&push("m1", "main", 0), 0)];
    assert!(bursts.has_leftovers());
    assert_eq!(startable(&mut bursts, &jobs, 2), ["m2"]);
    bursts.remove("main");
    assert!(!bursts.has_leftovers());
}

#[test]
fn a_key_keeps_its_place_at_a_limit_and_loses_it_by_a_fault() {
    let mut bursts = no_bursts();
    for (second, name) in [(0, "c"), (1, "b"), (2, "a")] {
        bursts.add(push(name, name, second), at(second));
    }
    bursts.note_limit("c", "full".to_owned());
    assert_eq!(startable(&mut bursts, &[], 40), ["c", "b", "a"]);
    assert_eq!(
        (bursts.reached_limit(), bursts.fault()),
        (Some("full"), None)
    );
    let fault = Refusal::new("Refused", "no");
    bursts.postpone("c", fault.clone(), at(50));
    assert_eq!(startable(&mut bursts, &[], 49), ["b", "a"]);
    assert_eq!(startable(&mut bursts, &[], 50), ["b", "a", "c"]);
    assert_eq!(
        (bursts.reached_limit(), bursts.fault()),
        (None, Some(&fault))
    );
    bursts.note_limit("b", "full".to_owned());
    assert_eq!(bursts.fault(), None);
}

#[test]
fn a_full_rule_has_room_only_for_its_keys() {
    let mut bursts = no_bursts();
    for key in (0..MAX_WAITING_KEYS).map(|it| it.to_string()) {
        assert!(bursts.has_room_for(&key));
        bursts.add(push(&key, &key, 0), at(0));
    }
    assert!(bursts.has_room_for("7") && !bursts.has_room_for("new"));
    assert_eq!(startable(&mut bursts, &[], 30).len(), KEYS_PER_SURVEY);
    bursts.remove("7");
    assert!(bursts.has_room_for("new"));
}

fn waiting(debounce: Value, change: impl FnOnce(&mut Value)) -> Result<WaitingObservation, String> {
    let spec: RemediationRuleSpec = serde_json::from_value(json!({
        "match": { "ingestor": "github" }, "action": { "run": { "debounce": debounce } },
        "target": { "apiVersion": "batch/v1", "kind": "CronJob" },
    }))
    .unwrap();
    let mut object = json!({
        "metadata": {
            "name": "push", "creationTimestamp": time(9),
            "annotations": { annotations::RECEIVED_AT: time(1), annotations::RECORD: "0a/7/0" },
        },
        "spec": {
            "source": "github", "category": "operations", "severity": "info", "eventType": "push",
            "detectedAt": time(0), "resource": { "name": "octo/shop" }, "details": { "ref": "main" },
        },
    });
    change(&mut object);
    let observation: Observation = serde_json::from_value(object).unwrap();
    let rule = Rule::new(&spec).map_err(|(field, _)| field)?;
    rule.keying()
        .unwrap()
        .waiting(&observation, "job".to_owned())
}

#[test]
fn the_key_is_the_resource_unless_an_expression_gives_one() {
    let keys = |debounce: Value| {
        let key = |pointer: &str| {
            let change = |it: &mut Value| *it.pointer_mut(pointer).unwrap() = "other".into();
            waiting(debounce.clone(), change).unwrap().key
        };
        ["/metadata/name", "/spec/details/ref", "/spec/resource/name"].map(key)
    };
    let [plain, other_branch, other_repository] = keys(json!({}));
    assert!(plain == other_branch && plain != other_repository);
    let [plain, other_branch, other_repository] = keys(json!({ "key": "event.details.ref" }));
    assert!(plain != other_branch && plain == other_repository);
    // Running Jobs and stored statuses have these hashes.
    let frozen = waiting(json!({ "key": "event.details.ref" }), |_| {}).unwrap();
    assert_eq!(
        (&*frozen.keyed_by, &*frozen.key),
        ("92054e21b3d20c72", "8f57a5bb7a50a2582d2fdaa5fff05647")
    );
}

#[test]
fn a_key_without_a_value_fails() {
    for (key, why) in [
        ("event.details.branch", "action.run.debounce.key: "),
        ("event.details.?branch", "gave no value"),
        ("event.", "action.run.debounce.key"),
    ] {
        let error = waiting(json!({ "key": key }), |_| {}).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn a_reopening_is_as_new_as_its_time_and_odd_annotations_are_left_out() {
    let order = |annotations: Value| {
        let entry = waiting(json!({}), |it| {
            json_patch::merge(&mut it["metadata"]["annotations"], &annotations);
            it["spec"]["lifecycle"] = json!({ "id": "a", "state": "Open", "openedAt": time(0) });
        });
        entry.map(|it| (it.received_at, it.record)).unwrap()
    };
    let record = Some("0a/7/0".to_owned());
    assert_eq!(order(json!({})), (Some(time(1)), record.clone()));
    let reopened = json!({ annotations::REOPENED_AT: time(60) });
    assert_eq!(order(reopened), (Some(time(60)), record));
    let absent = json!({ annotations::RECEIVED_AT: null, annotations::RECORD: null });
    assert_eq!(order(absent), (Some(time(9)), None));
    let long_record = format!("{}/1/1", "a".repeat(64));
    let odd = json!({ annotations::RECEIVED_AT: "3000-01-01T00:00:00Z", annotations::RECORD: long_record });
    assert_eq!(order(odd), (None, None));
}
