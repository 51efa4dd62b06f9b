use feed::{FeedState, SourceError};
use reports::facts::Unused;
use serde_json::{Value, json};

use super::*;
use api::ingestor::{Followed, Gap, Missed};

pub(super) fn ingestor(spec: &Value) -> Ingestor {
    let mut object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor",
        "metadata": { "name": "github", "namespace": "team", "uid": "u", "generation": 3 },
        "spec": {
            "source": { "webhook": { "auth": [{ "github": { "secretRef": { "name": "s" } } }] } },
            "normalize": {
                "category": { "value": "security" }, "severity": { "value": "info" },
                "eventType": { "value": "x" },
            },
        },
    });
    json_patch::merge(&mut object["spec"], spec);
    serde_json::from_value(object).unwrap()
}

fn serving() -> IngestorState {
    IngestorState {
        generation: Some(3),
        serving: true,
        endpoint: Some("https://hooks.example.test/hooks/team/github".into()),
        ..IngestorState::default()
    }
}

pub(super) fn inputs<'a>(
    ingestor: &'a Ingestor,
    facts: Option<&'a IngestorState>,
) -> StatusInputs<'a> {
    StatusInputs {
        ingestor,
        tally: Tally::default(),
        whole: true,
        waiting: &[],
        facts,
        unserved: false,
        served_for: None,
        conflict: None,
        held: None,
        source: None,
        journals: None,
        effects: None,
        change_problem: None,
        letter: None,
        expression: None,
        truncations: None,
        core: None,
        now: Millis(1_700_000_000_000),
    }
}

fn brief(status: &IngestorStatus) -> Vec<String> {
    let line = |c: &Condition| format!("{}={} {}", c.type_, c.status, c.reason);
    status.conditions.iter().map(line).collect()
}

/// Returns the status of a plain Ingestor about which the gateways report these facts.
fn status_with(facts: &IngestorState) -> IngestorStatus {
    compute_status(&inputs(&ingestor(&json!({})), Some(facts)))
}

#[track_caller]
fn assert_condition(inputs: &StatusInputs<'_>, expected: &str) {
    let found = brief(&compute_status(inputs));
    assert!(found.contains(&expected.into()), "{expected}: {found:?}");
}

#[test]
fn without_a_gateway_no_endpoint_is_ready() {
    let (ingestor, facts) = (ingestor(&json!({})), serving());
    let mut inputs = inputs(&ingestor, Some(&facts));
    inputs.unserved = true;
    assert_condition(&inputs, "Ready=False GatewayUnavailable");
}

#[test]
fn healthy_ingestor_is_ready() {
    let status = status_with(&serving());
    let expected = ["Accepted=True", "Ready=True", "Degraded=False"];
    assert_eq!(
        brief(&status),
        expected.map(|state| format!("{state} AsExpected"))
    );
    assert_eq!(status.observed_generation, Some(3));
    let mut conditions = status.conditions.iter();
    assert!(conditions.all(|condition| condition.observed_generation == Some(3)));
    assert_eq!(status.endpoint, serving().endpoint);
}

#[test]
fn every_fault_has_its_condition() {
    let plain = ingestor(&json!({}));
    let off = ingestor(&json!({ "enabled": false }));
    let paused = ingestor(&json!({ "output": { "observation": { "maxPerMinute": 0 } } }));
    let open = ingestor(&json!({ "source": { "webhook": { "auth": [{ "none": {} }] } } }));
    let jwt = json!({
        "issuer": "https://accounts.google.com", "audiences": ["us"],
        "keys": { "url": "https://www.googleapis.com/oauth2/v3/certs" },
    });
    let strangers = ingestor(&json!({ "source": { "webhook": { "auth": [{ "jwt": jwt }] } } }));
    let secret = |secret| IngestorState {
        serving: false,
        secret,
        ..serving()
    };
    let missing = secret(SecretState::Missing { name: "s".into() });
    let forbidden = secret(SecretState::Forbidden { name: "s".into() });
    let unfit = secret(SecretState::Unfit {
        name: "s".into(),
        why: "it has no key current".into(),
    });
    let away = secret(SecretState::NoKeys {
        why: "no answer".into(),
    });
    let refused = IngestorState {
        refused: Some(Refusal::Expression("normalize.severity: oops".into())),
        ..serving()
    };
    let never = IngestorState {
        serving: false,
        ..refused.clone()
    };
    // The gateway gives exactly these, see its catalog's tests: there is no route.
    let no_route = IngestorState {
        endpoint: serving().endpoint,
        ..IngestorState::default()
    };
    let closed = IngestorState {
        refused: Some(Refusal::Configuration("allowedCIDRs: oops".into())),
        ..no_route.clone()
    };
    let worthless = IngestorState {
        refused: never.refused.clone(),
        ..no_route.clone()
    };
    let older = IngestorState {
        generation: Some(2),
        ..serving()
    };
    let full = IngestorState {
        share_full: true,
        ..serving()
    };
    let single = IngestorState {
        single: true,
        ..serving()
    };
    let two_copies = ingestor(&json!({ "placement": { "copies": 2 } }));
    let fine = serving();
    let rows = [
        (&plain, None, "Accepted=Unknown Pending"),
        (&plain, None, "Ready=Unknown Pending"),
        (&plain, Some(&missing), "Ready=False SecretMissing"),
        (&plain, Some(&unfit), "Ready=False SecretUnusable"),
        (&plain, Some(&forbidden), "Ready=False SecretForbidden"),
        (&plain, Some(&away), "Ready=False KeysUnavailable"),
        (&plain, Some(&refused), "Accepted=False InvalidExpression"),
        (&plain, Some(&refused), "Ready=True InvalidExpression"),
        (&plain, Some(&older), "Accepted=Unknown Pending"),
        (&plain, Some(&full), "Degraded=True BacklogFull"),
        (&plain, Some(&never), "Ready=False InvalidExpression"),
        (&plain, Some(&closed), "Accepted=False InvalidConfiguration"),
        (&plain, Some(&closed), "Ready=False InvalidConfiguration"),
        (&plain, Some(&no_route), "Accepted=Unknown Pending"),
        (&off, None, "Accepted=Unknown Pending"),
        (&off, Some(&older), "Accepted=Unknown Pending"),
        (&off, Some(&no_route), "Ready=False Disabled"),
        (&plain, Some(&refused), "Stalled=True InvalidExpression"),
        (&plain, Some(&older), "Reconciling=True Pending"),
        (&off, Some(&no_route), "Accepted=True AsExpected"),
        (&off, Some(&worthless), "Accepted=False InvalidExpression"),
        (&off, Some(&closed), "Accepted=False InvalidConfiguration"),
        (&paused, Some(&fine), "Degraded=True Paused"),
        (&open, Some(&fine), "Unauthenticated=True AuthNone"),
        (&strangers, Some(&fine), "Unauthenticated=True AnyonesToken"),
        (&two_copies, Some(&fine), "Protected=True AsExpected"),
        (&two_copies, Some(&single), "Protected=False SingleCopy"),
    ];
    for (ingestor, facts, expected) in rows {
        assert_condition(&inputs(ingestor, facts), expected);
    }
    let one_copy = ingestor(&json!({ "placement": {} }));
    let status = compute_status(&inputs(&one_copy, Some(&single)));
    assert_eq!(status.conditions.len(), 3, "no condition Protected");
}

/// The message about an invalid spec says that the former spec applies only if the endpoint still accepts events.
#[test]
fn a_refusal_says_what_the_endpoint_does_meanwhile() {
    let message = |refused, serving| {
        let facts = IngestorState {
            refused: Some(refused),
            serving,
            ..self::serving()
        };
        status_with(&facts).conditions.remove(0).message
    };
    let expression = || Refusal::Expression("filters: oops".into());
    assert_eq!(
        message(expression(), true),
        "filters: oops; the last valid spec still applies"
    );
    assert_eq!(message(expression(), false), "filters: oops");
    assert_eq!(
        message(Refusal::Configuration("auth: oops".into()), false),
        "auth: oops; the endpoint refuses all requests until this is fixed"
    );
}

#[test]
fn ready_names_unusable_secrets_and_values() {
    let forbidden = SecretState::Forbidden { name: "one".into() };
    let missing = SecretState::Missing { name: "two".into() };
    let status = status_with(&IngestorState {
        secret: SecretState::of_all(vec![forbidden.clone(), missing], false),
        unused: vec![Unused {
            secret: "hook".into(),
            values: 2,
        }],
        keys: vec!["secret hook: its key is current".into()],
        ..serving()
    });
    assert_eq!(brief(&status)[1], "Ready=True AsExpected");
    let message = &status.conditions[1].message;
    for part in [
        "secret one",
        "zen-fabric-gateway-secrets",
        "deploy/rbac/secrets.yaml",
        "secret two doesn't exist",
        "2 of the values of secret hook",
        "placeholder",
        "its key is current",
    ] {
        assert!(message.contains(part), "{message}");
    }
    let twice = vec![forbidden.clone(); 2];
    assert_eq!(SecretState::of_all(twice, true), forbidden);
}

#[test]
fn degraded_ranks_causes_and_expires() {
    let ingestor = ingestor(&json!({}));
    let reported = (Millis(1_700_000_000_000), "Refused: no".to_owned());
    // While no gateway says what became of the dead letters, only the core's timer is left.
    let mut inputs = inputs(&ingestor, None);
    inputs.expression = Some(&reported);
    assert_condition(&inputs, "Degraded=True ExpressionErrors");
    inputs.letter = Some(&reported);
    assert_condition(&inputs, "Degraded=True DeadLetters");
    inputs.held = Some("create observation team/x: 403 Forbidden: no");
    let status = compute_status(&inputs);
    assert!(brief(&status).contains(&"Degraded=True WritesHeld".into()));
    assert_eq!(status.conditions[2].message, inputs.held.unwrap());
    inputs.held = None;
    inputs.now = Millis(reported.0.0 + RECENT_MS);
    assert_condition(&inputs, "Degraded=False AsExpected");
}

#[test]
fn a_conflict_names_the_owner() {
    let (mine, facts) = (ingestor(&json!({})), serving());
    let mut older = mine.clone();
    older.metadata.uid = Some("older".into());
    older.metadata.name = Some("first".into());
    older.spec.source.webhook.as_mut().unwrap().path = Some("github".into());
    let owners = paths::owners([&mine, &older]);
    let mut inputs = inputs(&mine, Some(&facts));
    inputs.conflict = owners.conflict(&mine);
    let status = compute_status(&inputs);
    assert!(brief(&status).contains(&"Accepted=False PathConflict".into()));
    assert!(brief(&status).contains(&"Ready=False PathConflict".into()));
    assert!(status.conditions[0].message.contains("first"));
}

#[test]
fn transition_time_changes_only_with_status() {
    let (mut ingestor, facts) = (ingestor(&json!({})), serving());
    let first = compute_status(&inputs(&ingestor, Some(&facts)));
    assert_eq!(change(None, &first), StatusChange::Conditions);
    ingestor.status = Some(first.clone());
    let mut later = inputs(&ingestor, Some(&facts));
    later.now = Millis(later.now.0 + 60_000);
    let second = compute_status(&later);
    assert_eq!(change(Some(&first), &second), StatusChange::Nothing);
    later.tally.requests = 1;
    later.tally.observed = 1;
    let third = compute_status(&later);
    assert_eq!(change(Some(&first), &third), StatusChange::Counters);
    later.held = Some("x");
    let fourth = compute_status(&later);
    assert_eq!(change(Some(&third), &fourth), StatusChange::Conditions);
    let pairs = third.conditions.iter().zip(&fourth.conditions);
    let is_kept = pairs.map(|(old, new)| old.last_transition_time == new.last_transition_time);
    assert_eq!(is_kept.collect::<Vec<_>>(), [true, true, false]);
}

#[test]
fn a_missing_gateway_is_named() {
    let (mut ingestor, facts) = (ingestor(&json!({})), serving());
    let waits = |events, missing_since: Option<&str>| Waiting {
        gateway: "gateway-1".into(),
        log: "00000001".into(),
        events,
        missing_since: missing_since.map(str::to_owned),
    };
    let (there, gone) = ([waits(7, None)], [waits(7, Some("2026-01-01T00:00:00Z"))]);
    let mut current = inputs(&ingestor, Some(&facts));
    current.waiting = &there;
    let first = compute_status(&current);
    assert_eq!(first.waiting, there);
    assert_eq!(brief(&first)[2], "Degraded=False AsExpected");
    current.waiting = &gone;
    current.held = Some("x");
    let second = compute_status(&current);
    assert_eq!(change(Some(&first), &second), StatusChange::Conditions);
    assert_eq!(brief(&second)[2], "Degraded=True GatewayMissing");
    let message = &second.conditions[2].message;
    let expected = "gateway-1 hasn't responded since 2026-01-01T00:00:00Z, and 7 accepted events";
    assert!(message.contains(expected), "{message}");
    ingestor.status = Some(second.clone());
    let unsure = compute_status(&StatusInputs {
        whole: false,
        ..inputs(&ingestor, Some(&facts))
    });
    assert_eq!(change(Some(&second), &unsure), StatusChange::Nothing);
}

#[test]
fn conditions_of_others_are_left_alone() {
    let (mut ingestor, facts) = (ingestor(&json!({})), serving());
    let mut stored = status_with(&facts);
    stored.conditions[0].type_ = "ReviewedBySecurity".into();
    let foreign = stored.conditions[0].clone();
    ingestor.status = Some(stored);
    let status = compute_status(&inputs(&ingestor, Some(&facts)));
    assert!(status.conditions.contains(&foreign));
}

#[test]
fn new_owner_changes_nothing_and_counters_never_fall() {
    let (mut ingestor, facts) = (ingestor(&json!({})), serving());
    let status = |ingestor: &Ingestor, tally, whole| {
        compute_status(&StatusInputs {
            tally,
            whole,
            ..inputs(ingestor, Some(&facts))
        })
    };
    let complete = Tally {
        requests: 10,
        observed: 6,
        dead_lettered: 1,
        backlog: 3,
        last_accepted_at: Some(Millis(1_600_000_000_000)),
        ..Tally::default()
    };
    let mut before = status(&ingestor, complete, true);
    before.owner = Some(api::Owner {
        holder: "core-0#1".into(),
        pod_uid: "p".into(),
        epoch: 7,
    });
    ingestor.status = Some(before.clone());
    let mut taken_over = status(&ingestor, complete, true);
    taken_over.owner = None;
    assert_eq!(change(Some(&before), &taken_over), StatusChange::Nothing);

    // One of two logs has never been reached.
    let part = Tally {
        requests: 12,
        observed: 4,
        backlog: 1,
        ..Tally::default()
    };
    let after = status(&ingestor, part, false);
    let counters = after.counters.unwrap();
    assert_eq!((counters.accepted, counters.observed), (12, 6));
    assert_eq!(counters.dead_lettered, 1);
    assert_eq!(after.backlog, before.backlog, "nobody knows");
    assert_eq!(after.last_event_time, before.last_event_time);
    assert_eq!(status(&ingestor, part, true).backlog, Some(1));
}

/// Returns an Ingestor that watches Kubernetes objects, and a report of how that stands.
fn following(standing: FeedState, gap: Option<&Gap>) -> (Ingestor, SourceState) {
    let informer = json!({ "version": "v1", "resource": "events" });
    let source = json!({ "source": { "webhook": null, "informer": informer } });
    let followed = Followed {
        last_gap: gap.cloned(),
        ..Followed::default()
    };
    (ingestor(&source), SourceState { followed, standing })
}

#[test]
fn source_gap_degrades_for_a_while() {
    let gap = Gap {
        missed: Missed::Deletions,
        since: "2023-11-14T22:00:00Z".to_owned(),
        until: "2023-11-14T22:13:00Z".to_owned(),
    };
    let (mut ingestor, reported) = following(FeedState::Follows, Some(&gap));
    ingestor.status = Some(IngestorStatus {
        source: Some(reported.followed.clone()),
        ..IngestorStatus::default()
    });
    let facts = serving();
    for source in [Some(&reported), None] {
        let mut inputs = inputs(&ingestor, Some(&facts));
        inputs.source = source;
        assert_condition(&inputs, "Degraded=True ChangesMissed");
        let left = gap_shown_for(&ingestor, source, inputs.now).unwrap();
        inputs.now.0 += i64::try_from(left.as_millis()).unwrap() - 1;
        assert_condition(&inputs, "Degraded=True ChangesMissed");
        inputs.now.0 += 1;
        assert_condition(&inputs, "Degraded=False AsExpected");
        assert_eq!(gap_shown_for(&ingestor, source, inputs.now), None);
    }
}

#[test]
fn waiting_source_reports_invalid_mapping() {
    let mut facts = serving();
    let ready = |trouble: fn(String) -> SourceError, facts: &IngestorState| {
        let state = FeedState::Stands(trouble("why".to_owned()));
        let (ingestor, reported) = following(state, None);
        let mut inputs = inputs(&ingestor, Some(facts));
        inputs.source = Some(&reported);
        brief(&compute_status(&inputs))[1].clone()
    };
    let unavailable = "Ready=False GatewayUnavailable";
    assert_eq!(ready(SourceError::NoMapping, &facts), unavailable);
    facts.refused = Some(Refusal::Expression("wrong".into()));
    let invalid = "Ready=False InvalidExpression";
    assert_eq!(ready(SourceError::NoMapping, &facts), invalid);
    // The mapping before is still in force.
    assert_eq!(ready(SourceError::NoGateway, &facts), unavailable);
}
