//! What remediations and rules show, and how a decision is written.

use super::*;

fn remediation(hour: u8, phase: &str) -> Value {
    let at = format!("2026-03-01T{hour}:00:00Z");
    let metadata = json!({
        "name": format!("r{hour}"), "namespace": "shop", "uid": "u1", "resourceVersion": "7", "generation": 1,
        "creationTimestamp": at,
    });
    let object = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "ZenAgentRemediation", "metadata": metadata,
        "spec": {
            "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": "login" },
            "action": { "patch": "data: { password: hunter2 }" },
            "event": { "eventType": "shell", "details": { "summary": "A shell was opened" } },
        },
        "status": {
            "phase": phase, "proposedAt": at, "plan": "d1",
            "changes": [{ "path": "/data/password", "after": "\"…\"" }],
        },
    });
    let message = format!("zen-fabric approve shop/r{hour} shows the changes, and asks");
    with_condition(object, "ApprovalRequired", &message)
}

fn with_condition(mut object: Value, reason: &str, message: &str) -> Value {
    object["status"]["conditions"] = json!([{
        "type": "Ready", "status": "False", "reason": reason, "message": message,
        "lastTransitionTime": "2026-03-01T10:00:00Z",
    }]);
    object
}

async fn approve(person: &Person, seen: &Value) -> (u16, Value) {
    let mut body = seen.clone();
    body["decision"] = "Approve".into();
    let path = "shop/remediations/r10/decision";
    person.send(path, Some(body)).await
}

#[tokio::test(start_paused = true)]
async fn proposals_come_first_with_their_cause_and_expiry() {
    let phases = [
        (10, "Denied"),
        (12, "Proposed"),
        (11, "Proposed"),
        (13, "Succeeded"),
    ];
    let objects = phases.map(|(hour, phase)| remediation(hour, phase));
    let ada = World::of(objects.into()).person("ada");
    let all = ada
        .search("remediations", json!({ "text": "opened" }))
        .await;
    assert_eq!(column(&all, "/name"), ["r11", "r12", "r13", "r10"]);
    assert_eq!(column(&all, "/expiresAt")[0], "2026-03-02T11:00:00Z");
    assert_eq!(column(&all, "/obstacle")[0], "");
    assert!(!all.to_string().contains("hunter2"));
    let denied = ada.get("remediations?phase=Denied").await;
    assert_eq!(column(&denied, "/expiresAt"), [Value::Null]);
    assert_eq!(denied["found"]["phases"]["Proposed"], 2);
}

#[tokio::test(start_paused = true)]
async fn a_cause_without_a_summary_is_its_title_or_message() {
    for details in [
        json!({ "title": "A shell", "message": "Another text" }),
        json!({ "summary": "", "message": "A shell" }),
    ] {
        let mut proposal = remediation(10, "Proposed");
        proposal["spec"]["event"]["details"] = details;
        let answer = World::of(vec![proposal])
            .person("ada")
            .get("remediations")
            .await;
        assert_eq!(column(&answer, "/cause"), ["shell: A shell"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_patch_is_shown_and_undone_only_if_it_was_made() {
    for was_made in [false, true] {
        let mut failed = remediation(10, "Failed");
        if was_made {
            failed["status"]["changedAt"] = json!("2026-03-01T10:05:00Z");
        }
        let open = World::of(vec![failed])
            .person("ada")
            .get("remediations/r10")
            .await;
        assert_eq!(open["changes"][0]["path"], "/data/password");
        assert_eq!(open["offers"][0]["decision"], "Undo");
        assert_eq!(open["offers"][0]["unavailable"].is_null(), was_made);
        assert_eq!(open.to_string().contains("hunter2"), was_made);
    }
}

#[tokio::test(start_paused = true)]
async fn a_viewer_learns_the_missing_right_and_not_the_patch() {
    let world = World::of(vec![remediation(10, "Proposed")]);
    world.cluster.lock().forbidden_verbs.insert("approve");
    let ada = world.person("ada");
    let open = ada.get("remediations/r10").await;
    let why = open["offers"][0]["unavailable"].as_str().unwrap();
    assert!(
        why.contains("may not approve zenagentremediations"),
        "{why}"
    );
    assert!(!open.to_string().contains("hunter2"));
    assert_eq!(approve(&ada, &open["seen"]).await.0, 403);
    assert!(world.cluster.lock().patches.is_empty());
}

#[tokio::test(start_paused = true)]
async fn every_command_reaches_the_pages_cluster() {
    let ada = World::of(vec![remediation(10, "Proposed")]).person("ada");
    let open = ada.get("remediations/r10").await;
    let deny = "/bin/zf --context=eu approve shop/r10 --deny";
    assert_eq!(open["offers"][1]["command"], deny);
    assert!(!open.to_string().contains("zen-fabric"), "{open}");
}

#[tokio::test(start_paused = true)]
async fn a_missing_permission_is_a_sentence_and_yaml() {
    let yaml = "# shop/zen-remediator may not get configmaps in namespace shop. This grants it:\nkind: Role\nrules: []\n";
    let mut blocked = remediation(10, "");
    blocked["status"] = json!({});
    let ada = World::of(vec![with_condition(blocked, "Forbidden", yaml)]).person("ada");
    let list = ada.get("remediations").await;
    let sentence = "shop/zen-remediator may not get configmaps in namespace shop.";
    assert_eq!(column(&list, "/phase"), ["Pending"]);
    assert_eq!(column(&list, "/obstacle"), [sentence]);
    let open = ada.get("remediations/r10").await;
    assert_eq!(
        (&open["grant"], &open["offers"]),
        (&json!(yaml), &json!([]))
    );
}

#[tokio::test(start_paused = true)]
async fn a_deletion_warns_that_it_is_final() {
    let mut deletion = remediation(10, "Proposed");
    deletion["spec"]["action"] = json!({ "delete": {} });
    let open = World::of(vec![deletion])
        .person("ada")
        .get("remediations/r10")
        .await;
    assert_eq!(open["irreversible"], "A deletion can't be undone.");
}

#[tokio::test(start_paused = true)]
async fn the_filter_of_a_cause_finds_its_observation() {
    let observations = many(3);
    let mut proposal = remediation(10, "Proposed");
    proposal["spec"]["event"] = observations[1]["spec"].clone();
    let open = World::of(vec![proposal])
        .person("ada")
        .get("remediations/r10")
        .await;
    let ada = World::of(observations).person("ada");
    let found = ada
        .search("observations", open["causeFilter"].clone())
        .await;
    assert_eq!(column(&found, "/first/name"), ["o1"]);
}

#[tokio::test(start_paused = true)]
async fn a_write_between_the_read_and_the_patch_is_judged_again() {
    let denial = json!({ "decision": "Deny", "plan": "d1", "by": "bob" });
    for (section, field, value, refusal) in [
        ("status", "warning", json!("Flux"), None),
        ("status", "plan", json!("d2"), Some("has changed")),
        ("metadata", "uid", json!("u2"), Some("created again")),
        ("spec", "approval", denial, Some("bob has denied shop/r10")),
    ] {
        let mut rival = remediation(10, "Proposed");
        rival[section][field] = value;
        rival["metadata"]["resourceVersion"] = "8".into();
        let world = World::of(vec![remediation(10, "Proposed")]);
        world.cluster.lock().rival = Some(rival);
        let ada = world.person("ada");
        let seen = ada.get("remediations/r10").await["seen"].clone();
        let (status, answer) = approve(&ada, &seen).await;
        let patches = world.cluster.lock().patches.clone();
        let Some(refusal) = refusal else {
            let approval = json!({ "decision": "Approve", "plan": "d1", "by": "ada" });
            let metadata = json!({ "uid": "u1", "resourceVersion": "8" });
            let patch = json!({ "metadata": metadata, "spec": { "approval": approval } });
            assert_eq!((status, patches), (200, vec![patch]));
            assert_eq!(answer["outcome"]["result"], "continues");
            continue;
        };
        assert_eq!((status, patches), (409, vec![]), "{field}");
        assert!(answer["detail"].to_string().contains(refusal), "{answer}");
    }
}

#[tokio::test(start_paused = true)]
async fn full_rules_and_missed_alerts_come_first() {
    let rule = |name: &str, reason: &str, missed: u64| {
        let ready = json!({ "type": "Ready", "status": "True", "reason": reason, "message": "20 are open" });
        json!({ "metadata": { "name": name }, "status": { "missed": missed, "conditions": [ready] } })
    };
    let world = World::of(vec![
        rule("calm", "Ready", 0),
        rule("flooded", "Ready", 9),
        rule("full", "LimitReached", 0),
    ]);
    let answer = world.person("ada").get("rules").await;
    assert_eq!(column(&answer, "/name"), ["full", "flooded", "calm"]);
    assert_eq!(column(&answer, "/state"), ["atLimit", "ready", "ready"]);
    assert_eq!(column(&answer, "/missed"), [0, 9, 0]);
    assert_eq!(column(&answer, "/problem")[0], "20 are open");
}

#[tokio::test(start_paused = true)]
async fn a_rule_names_a_few_waiting_observations_and_first_those_behind_a_job() {
    let entry =
        |name: &str| json!({ "key": name, "keyedBy": "e", "observation": name, "job": "j" });
    let mut waiting = ["a", "b", "c", "d"].map(entry);
    waiting[3]["waitsFor"] = "deploy-1".into();
    let world = World::of(vec![
        json!({ "metadata": { "name": "bursts" }, "status": { "superseded": 4, "waiting": waiting } }),
        json!({ "metadata": { "name": "new" }, "spec": { "action": { "run": { "debounce": {} } } } }),
        json!({ "metadata": { "name": "plain" } }),
    ]);
    let answer = world.person("ada").get("rules").await;
    assert_eq!(
        column(&answer, "/superseded"),
        [json!(4), json!(0), json!(null)]
    );
    assert_eq!(column(&answer, "/waitingCount"), [4, 0, 0]);
    let named = json!([
        { "observation": "d", "supersedes": 0, "waitsFor": "deploy-1" },
        { "observation": "a", "supersedes": 0, "waitsFor": null },
        { "observation": "b", "supersedes": 0, "waitsFor": null },
    ]);
    assert_eq!(column(&answer, "/waiting")[0], named);
}
