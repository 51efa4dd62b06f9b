use feed::{FeedState, Trouble};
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

fn serving() -> Facts {
    Facts {
        generation: Some(3),
        serving: true,
        endpoint: Some("https://hooks.example.test/hooks/team/github".into()),
        ..Facts::default()
    }
}

pub(super) fn inputs<'a>(ingestor: &'a Ingestor, facts: Option<&'a Facts>) -> StatusInputs<'a> {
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
        letter: None,
        expression: None,
        core: None,
        now: Millis(1_700_000_000_000),
    }
}

fn brief(status: &IngestorStatus) -> Vec<String> {
    let conditions = status.conditions.iter();
    conditions
        .map(|condition| {
            format!(
                "{}={} {}",
                condition.type_, condition.status, condition.reason
            )
        })
        .collect()
}

#[test]
fn without_a_gateway_no_endpoint_is_ready() {
    let (ingestor, facts) = (ingestor(&json!({})), serving());
    let status = project(&StatusInputs {
        unserved: true,
        ..inputs(&ingestor, Some(&facts))
    });
    assert_eq!(brief(&status)[1], "Ready=False GatewayUnavailable");
}

#[test]
fn healthy_ingestor_is_ready() {
    let (ingestor, facts) = (ingestor(&json!({})), serving());
    let status = project(&inputs(&ingestor, Some(&facts)));
    assert_eq!(
        brief(&status),
        [
            "Accepted=True AsExpected",
            "Ready=True AsExpected",
            "Degraded=False AsExpected"
        ]
    );
    assert_eq!(status.observed_generation, Some(3));
    let mut conditions = status.conditions.iter();
    assert!(conditions.all(|condition| condition.observed_generation == Some(3)));
    assert_eq!(status.endpoint, facts.endpoint);
}

/// Each fault of an Ingestor leads to the condition that reports it.
#[test]
fn every_fault_has_its_condition() {
    let plain = ingestor(&json!({}));
    let disabled = ingestor(&json!({ "enabled": false }));
    let paused = ingestor(&json!({ "output": { "observation": { "maxPerMinute": 0 } } }));
    let open = ingestor(&json!({ "source": { "webhook": { "auth": [{ "none": {} }] } } }));
    let jwt = json!({
        "issuer": "https://accounts.google.com", "audiences": ["us"],
        "keys": { "url": "https://www.googleapis.com/oauth2/v3/certs" },
    });
    let strangers = ingestor(&json!({ "source": { "webhook": { "auth": [{ "jwt": jwt }] } } }));
    let secret = |secret| Facts {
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
    let refused = Facts {
        refused: Some(Refusal::Expression("normalize.severity: oops".into())),
        ..serving()
    };
    let never = Facts {
        serving: false,
        ..refused.clone()
    };
    // The gateway gives exactly these, see its catalog's tests: there is no route.
    let no_route = Facts {
        endpoint: serving().endpoint,
        ..Facts::default()
    };
    let closed = Facts {
        refused: Some(Refusal::Configuration("allowedCIDRs: oops".into())),
        ..no_route.clone()
    };
    let worthless = Facts {
        refused: never.refused.clone(),
        ..no_route.clone()
    };
    let older = Facts {
        generation: Some(2),
        ..serving()
    };
    let full = Facts {
        share_full: true,
        ..serving()
    };
    let fine = serving();
    let rows = [
        (&plain, None, "Accepted=Unknown Pending"),
        (&plain, None, "Ready=Unknown Pending"),
        (&plain, Some(&missing), "Ready=False SecretMissing"),
        (&plain, Some(&unfit), "Ready=False SecretUnusable"),
        (&plain, Some(&forbidden), "Ready=False SecretForbidden"),
        (&plain, Some(&away), "Ready=False KeysUnavailable"),
        (&plain, Some(&refused), "Accepted=False InvalidExpression"),
        (&plain, Some(&refused), "Ready=True AsExpected"),
        (&plain, Some(&older), "Accepted=Unknown Pending"),
        (&plain, Some(&full), "Degraded=True BacklogFull"),
        (&plain, Some(&never), "Ready=False InvalidExpression"),
        (&plain, Some(&closed), "Accepted=False InvalidConfiguration"),
        (&plain, Some(&closed), "Ready=False InvalidConfiguration"),
        (&plain, Some(&no_route), "Accepted=Unknown Pending"),
        (&disabled, None, "Accepted=Unknown Pending"),
        (&disabled, Some(&older), "Accepted=Unknown Pending"),
        (&disabled, Some(&no_route), "Ready=False Disabled"),
        (&disabled, Some(&no_route), "Accepted=True AsExpected"),
        (
            &disabled,
            Some(&worthless),
            "Accepted=False InvalidExpression",
        ),
        (
            &disabled,
            Some(&closed),
            "Accepted=False InvalidConfiguration",
        ),
        (&paused, Some(&fine), "Degraded=True Paused"),
        (&open, Some(&fine), "Unauthenticated=True AuthNone"),
        (&strangers, Some(&fine), "Unauthenticated=True AnyonesToken"),
    ];
    for (ingestor, facts, expected) in rows {
        let conditions = brief(&project(&inputs(ingestor, facts)));
        assert!(
            conditions.iter().any(|condition| condition == expected),
            "{expected} not in {conditions:?}"
        );
    }
}

/// The message about an invalid spec says that the former spec applies only if the endpoint still accepts events.
#[test]
fn a_refusal_says_what_the_endpoint_does_meanwhile() {
    let plain = ingestor(&json!({}));
    let message = |refused, serving| {
        let facts = Facts {
            refused: Some(refused),
            serving,
            ..self::serving()
        };
        let status = project(&inputs(&plain, Some(&facts)));
        status.conditions[0].message.clone()
    };
    let expression = || Refusal::Expression("filters: oops".into());
    assert_eq!(
        message(expression(), true),
        "filters: oops; the last valid spec stays in force"
    );
    assert_eq!(message(expression(), false), "filters: oops");
    assert_eq!(
        message(Refusal::Configuration("auth: oops".into()), false),
        "auth: oops; the endpoint refuses all requests until this is fixed"
    );
}

#[test]
fn unused_secret_values_are_reported() {
    let plain = ingestor(&json!({}));
    let facts = Facts {
        unused: vec![Unused {
            secret: "hook".into(),
            values: 2,
        }],
        keys: vec!["secret hook: its key is current".into()],
        ..serving()
    };
    let status = project(&inputs(&plain, Some(&facts)));
    let ready = status
        .conditions
        .iter()
        .find(|condition| condition.type_ == "Ready");
    let message = &ready.unwrap().message;
    assert!(
        message.contains("2 of the values of secret hook")
            && message.contains("placeholder")
            && message.contains("its key is current"),
        "{message}"
    );
    assert!(brief(&status).contains(&"Ready=True AsExpected".into()));
}

#[test]
fn unusable_auth_entry_is_named() {
    let plain = ingestor(&json!({}));
    let forbidden = SecretState::Forbidden { name: "one".into() };
    let missing = SecretState::Missing { name: "two".into() };
    let secret = SecretState::of_all(vec![forbidden.clone(), missing], false);
    let facts = Facts {
        secret,
        ..serving()
    };
    let status = project(&inputs(&plain, Some(&facts)));
    assert!(brief(&status).contains(&"Ready=True AsExpected".into()));
    let message = &status.conditions[1].message;
    for reported in [
        "secret one",
        "zen-fabric-gateway-secrets",
        "deploy/rbac/secrets.yaml",
        "secret two doesn't exist",
    ] {
        assert!(message.contains(reported), "{message}");
    }
    assert_eq!(
        SecretState::of_all(vec![forbidden.clone(), forbidden.clone()], true),
        forbidden
    );
}

#[test]
fn degraded_ranks_causes_and_expires() {
    let (ingestor, facts) = (ingestor(&json!({})), serving());
    let reported = (Millis(1_700_000_000_000), "Refused: no".to_owned());
    let mut inputs = inputs(&ingestor, Some(&facts));
    inputs.expression = Some(&reported);
    assert!(brief(&project(&inputs)).contains(&"Degraded=True ExpressionErrors".into()));
    inputs.letter = Some(&reported);
    assert!(brief(&project(&inputs)).contains(&"Degraded=True DeadLetters".into()));
    inputs.held = Some("create observation team/x: 403 Forbidden: no");
    let status = project(&inputs);
    assert!(brief(&status).contains(&"Degraded=True WritesHeld".into()));
    assert_eq!(status.conditions[2].message, inputs.held.unwrap());
    inputs.held = None;
    inputs.now = Millis(reported.0.0 + RECENT_MS);
    assert!(brief(&project(&inputs)).contains(&"Degraded=False AsExpected".into()));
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
    let status = project(&inputs);
    assert!(brief(&status).contains(&"Accepted=False PathConflict".into()));
    assert!(brief(&status).contains(&"Ready=False PathConflict".into()));
    assert!(status.conditions[0].message.contains("first"));
}

#[test]
fn transition_time_changes_only_with_status() {
    let (mut ingestor, facts) = (ingestor(&json!({})), serving());
    let first = project(&inputs(&ingestor, Some(&facts)));
    assert_eq!(change(None, &first), StatusChange::Conditions);
    ingestor.status = Some(first.clone());
    let mut later = inputs(&ingestor, Some(&facts));
    later.now = Millis(later.now.0 + 60_000);
    let second = project(&later);
    assert_eq!(change(Some(&first), &second), StatusChange::Nothing);
    later.tally.requests = 1;
    later.tally.observed = 1;
    let third = project(&later);
    assert_eq!(change(Some(&first), &third), StatusChange::Counters);
    later.held = Some("x");
    let fourth = project(&later);
    assert_eq!(change(Some(&third), &fourth), StatusChange::Conditions);
    let times = |status: &IngestorStatus| -> Vec<_> {
        status
            .conditions
            .iter()
            .map(|condition| condition.last_transition_time.clone())
            .collect()
    };
    assert_eq!(times(&third)[..2], times(&fourth)[..2]);
    assert_ne!(times(&third)[2], times(&fourth)[2]);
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
    let first = project(&current);
    assert_eq!(first.waiting, there);
    assert_eq!(brief(&first)[2], "Degraded=False AsExpected");
    current.waiting = &gone;
    current.held = Some("x");
    let second = project(&current);
    assert_eq!(change(Some(&first), &second), StatusChange::Conditions);
    assert_eq!(brief(&second)[2], "Degraded=True GatewayMissing");
    let message = &second.conditions[2].message;
    assert!(
        message.contains("gateway-1 hasn't responded since 2026"),
        "{message}"
    );
    assert!(message.contains(" 7 accepted events "), "{message}");
    ingestor.status = Some(second.clone());
    let unsure = project(&StatusInputs {
        whole: false,
        ..inputs(&ingestor, Some(&facts))
    });
    assert_eq!(change(Some(&second), &unsure), StatusChange::Nothing);
}

#[test]
fn conditions_of_others_are_left_alone() {
    let (mut ingestor, facts) = (ingestor(&json!({})), serving());
    let mut foreign = project(&inputs(&ingestor, Some(&facts))).conditions[0].clone();
    foreign.type_ = "ReviewedBySecurity".into();
    ingestor.status = Some(IngestorStatus {
        conditions: vec![foreign.clone()],
        ..IngestorStatus::default()
    });
    let status = project(&inputs(&ingestor, Some(&facts)));
    assert!(status.conditions.contains(&foreign));
}

/// Returns an Ingestor whose status was written by another core, which owned the Ingestor before.
fn with_former_status(tally: Tally) -> Ingestor {
    let mut ingestor = ingestor(&json!({}));
    let facts = serving();
    let mut status = project(&StatusInputs {
        tally,
        ..inputs(&ingestor, Some(&facts))
    });
    status.owner = Some(api::Owner {
        holder: "core-0#1".into(),
        pod_uid: "p".into(),
        epoch: 7,
    });
    ingestor.status = Some(status);
    ingestor
}

/// Returns the counts that the former owner has written.
fn former_tally() -> Tally {
    Tally {
        requests: 10,
        observed: 6,
        dead_lettered: 1,
        backlog: 3,
        last_accepted_at: Some(Millis(1_600_000_000_000)),
        ..Tally::default()
    }
}

#[test]
fn taking_an_ingestor_over_is_no_change() {
    let (ingestor, facts) = (with_former_status(former_tally()), serving());
    let after = project(&StatusInputs {
        tally: former_tally(),
        ..inputs(&ingestor, Some(&facts))
    });
    let mut owned = after.clone();
    owned.owner = None;
    for after in [after, owned] {
        assert_eq!(
            change(ingestor.status.as_ref(), &after),
            StatusChange::Nothing
        );
    }
}

#[test]
fn counters_never_fall_while_a_log_is_not_reached() {
    let (ingestor, facts) = (with_former_status(former_tally()), serving());
    let before = ingestor.status.clone().unwrap();
    // One of two logs has never been reached.
    let part = Tally {
        requests: 12,
        observed: 4,
        backlog: 1,
        ..Tally::default()
    };
    let after = project(&StatusInputs {
        tally: part,
        whole: false,
        ..inputs(&ingestor, Some(&facts))
    });
    let counters = after.counters.unwrap();
    assert_eq!((counters.accepted, counters.observed), (12, 6));
    assert_eq!(counters.dead_lettered, 1);
    assert_eq!(after.backlog, before.backlog, "nobody knows");
    assert_eq!(after.last_event_time, before.last_event_time);
    let after = project(&StatusInputs {
        tally: part,
        ..inputs(&ingestor, Some(&facts))
    });
    assert_eq!(after.backlog, Some(1), "all logs have told");
}

#[test]
fn single_copy_is_not_protected() {
    let plain = ingestor(&json!({ "placement": {} }));
    let two = ingestor(&json!({ "placement": { "copies": 2 } }));
    let single = Facts {
        single: true,
        ..serving()
    };
    let serving = serving();
    let last = |ingestor, facts| brief(&project(&inputs(ingestor, Some(facts)))).pop();
    assert_eq!(last(&plain, &single).unwrap(), "Degraded=False AsExpected");
    assert_eq!(last(&two, &serving).unwrap(), "Protected=True AsExpected");
    assert_eq!(last(&two, &single).unwrap(), "Protected=False SingleCopy");
}

/// Returns an Ingestor that watches Kubernetes objects, and a report of how that stands.
fn following(state: FeedState, gap: Option<&Gap>) -> (Ingestor, SourceState) {
    let informer = json!({ "version": "v1", "resource": "events" });
    let source = json!({ "source": { "webhook": null, "informer": informer } });
    let followed = Followed {
        last_gap: gap.cloned(),
        ..Followed::default()
    };
    (
        ingestor(&source),
        SourceState {
            followed,
            standing: state,
        },
    )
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
        let mut inputs = StatusInputs {
            source,
            ..inputs(&ingestor, Some(&facts))
        };
        let degraded = |inputs: &StatusInputs<'_>| brief(&project(inputs))[2].clone();
        assert_eq!(degraded(&inputs), "Degraded=True ChangesMissed");
        let left = gap_shown_for(&ingestor, source, inputs.now).unwrap();
        inputs.now.0 += i64::try_from(left.as_millis()).unwrap() - 1;
        assert_eq!(degraded(&inputs), "Degraded=True ChangesMissed");
        inputs.now.0 += 1;
        assert_eq!(degraded(&inputs), "Degraded=False AsExpected");
        assert_eq!(gap_shown_for(&ingestor, source, inputs.now), None);
    }
}

#[test]
fn waiting_source_reports_invalid_mapping() {
    let mut facts = serving();
    let ready = |trouble: fn(String) -> Trouble, facts: &Facts| {
        let state = FeedState::Stands(trouble("why".to_owned()));
        let (ingestor, reported) = following(state, None);
        let inputs = StatusInputs {
            source: Some(&reported),
            ..inputs(&ingestor, Some(facts))
        };
        brief(&project(&inputs))[1].clone()
    };
    let unavailable = "Ready=False GatewayUnavailable";
    assert_eq!(ready(Trouble::NoMapping, &facts), unavailable);
    facts.refused = Some(Refusal::Expression("wrong".into()));
    assert_eq!(
        ready(Trouble::NoMapping, &facts),
        "Ready=False InvalidExpression"
    );
    // The mapping before is still in force.
    assert_eq!(ready(Trouble::NoGateway, &facts), unavailable);
}
