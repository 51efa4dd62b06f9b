//! What the list of Observations and their details show.

use super::*;

fn scan() -> Vec<Value> {
    vec![
        finding(0, "high", "CVE-1", "shop/web"),
        finding(1, "low", "CVE-1", "shop/web"),
        finding(2, "high", "CVE-1", "bank/web"),
        finding(3, "critical", "", "/node"),
        finding(4, "high", "CVE-2", "shop/api"),
    ]
}

fn with_state(mut object: Value, state: &str) -> Value {
    object["spec"]["lifecycle"] = json!({ "state": state });
    object
}

#[tokio::test(start_paused = true)]
async fn filters_and_orders_need_no_further_list() {
    let world = World::of(scan());
    let ada = world.person("ada");
    for (query, names) in [
        ("", vec!["o3", "o4", "o2", "o0", "o1"]),
        ("order=newest", vec!["o4", "o3", "o2", "o1", "o0"]),
        ("severity=high&resourceNamespace=shop", vec!["o4", "o0"]),
        ("resourceNamespace=(none)", vec!["o3"]),
        ("source=falco", vec!["o3"]),
        ("finding=CVE-2", vec!["o4"]),
        ("resource=web&detectedAt=2026-03-01T10:00:01Z", vec!["o1"]),
        ("eventType=other", vec![]),
    ] {
        let answer = ada.get(&format!("observations?{query}")).await;
        assert_eq!(column(&answer, "/first/name"), names, "{query}");
    }
    let words = json!({ "text": "BANK überlauf" });
    let answer = ada.search("observations", words).await;
    assert_eq!(column(&answer, "/first/name"), ["o2"]);
    assert_eq!(world.cluster.lock().lists, 1);
}

#[tokio::test(start_paused = true)]
async fn what_has_ended_is_hidden_or_last_and_counts_only_where_it_shows() {
    let mut objects = scan();
    objects[0]["spec"]["lifecycle"] = json!({ "state": "Open" });
    objects[1]["spec"]["lifecycle"] = json!({ "state": "Fixed" });
    // 0.7.0 has written these two.
    objects[2]["metadata"]["labels"] = json!({ "zen.io/absent": "true" });
    objects[4]["spec"]["ended"] = true.into();
    let ada = World::of(objects).person("ada");
    for (filter, names, others) in [
        (json!({}), vec!["o3", "o0"], 3),
        (json!({ "states": "open" }), vec!["o0"], 4),
        (json!({ "states": "ended" }), vec!["o4", "o2", "o1"], 2),
        (
            json!({ "states": "all" }),
            vec!["o3", "o0", "o4", "o2", "o1"],
            0,
        ),
        (json!({ "states": "all", "text": "fixed" }), vec!["o1"], 0),
        (json!({ "finding": "CVE-2" }), vec![], 1),
    ] {
        let answer = ada.search("observations", filter.clone()).await;
        assert_eq!(column(&answer, "/first/name"), names, "{filter}");
        assert_eq!(answer["found"]["inOtherStates"], others, "{filter}");
        let counts = answer["found"]["severities"].as_object().unwrap().values();
        let counted: u64 = counts.filter_map(Value::as_u64).sum();
        assert_eq!(counted, names.len() as u64, "{filter}");
    }
    let fixed = ada.get("observations/o1").await;
    assert!(fixed["evidence"].to_string().contains("lacks this finding"));
}

#[tokio::test(start_paused = true)]
async fn a_count_says_what_a_click_on_it_shows() {
    let ada = World::of(scan()).person("ada");
    let query = "observations?severity=high&resourceNamespace=shop";
    let found = &ada.get(query).await["found"];
    assert_eq!(found["severities"], json!({ "high": 2, "low": 1 }));
    let sources = json!([["trivy", { "high": 2 }]]);
    assert_eq!(found["sources"]["values"], sources);
    let namespaces = json!([["shop", { "high": 2 }], ["bank", { "high": 1 }]]);
    assert_eq!(found["namespaces"]["values"], namespaces);
}

#[tokio::test(start_paused = true)]
async fn a_group_is_one_finding_across_workloads_and_says_how_much_has_ended() {
    let mut objects = scan();
    objects[1]["spec"]["lifecycle"] = json!({ "state": "Fixed" });
    objects.push(with_state(
        finding(5, "critical", "CVE-3", "shop/web"),
        "Fixed",
    ));
    objects.push(with_state(
        finding(6, "critical", "CVE-3", "bank/web"),
        "Gone",
    ));
    let ada = World::of(objects).person("ada");
    let answer = ada.get("observations?lines=byFinding&states=all").await;
    let findings = column(&answer, "/first/finding");
    assert_eq!(findings, ["found", "CVE-1", "CVE-2", "CVE-3"]);
    assert_eq!(column(&answer, "/observations"), [1, 3, 1, 2]);
    assert_eq!(column(&answer, "/resources"), [1, 2, 1, 2]);
    assert_eq!(column(&answer, "/ended"), [0, 1, 0, 2]);
}

#[tokio::test(start_paused = true)]
async fn changes_within_one_second_have_the_order_of_their_arrival() {
    let change = |(name, millis, position): (&str, u32, u32)| {
        let mut change = finding(0, "info", "shop/web", "shop/web");
        let annotations = json!({
            "zen.io/received-at": format!("2026-03-01T10:00:00.{millis}Z"),
            "zen.io/record": format!("0000000a/{position}/0"),
        });
        change["metadata"] = json!({ "name": name, "annotations": annotations });
        change
    };
    let changes = [("a", 200, 9), ("b", 100, 8), ("c", 200, 10), ("d", 300, 1)];
    let ada = World::of(changes.map(change).into()).person("ada");
    let each = ada.get("observations?order=newest").await;
    assert_eq!(column(&each, "/first/name"), ["d", "c", "a", "b"]);
    let grouped = ada.get("observations?order=newest&lines=byFinding").await;
    assert_eq!(column(&grouped, "/first/name"), ["d"]);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_alert_has_its_first_and_its_last_time() {
    let mut objects = scan();
    objects[0]["spec"]["count"] = 3.into();
    objects[0]["spec"]["lastSeen"] = "2026-03-01T10:25:37Z".into();
    let ada = World::of(objects).person("ada");
    let answer = ada.get("observations?order=newest").await;
    let first = &column(&answer, "/first")[0];
    assert_eq!(first["detectedAt"], "2026-03-01T10:00:00Z");
    assert_eq!(first["lastSeen"], "2026-03-01T10:25:37Z");
}

#[tokio::test(start_paused = true)]
async fn containers_and_images_tell_rows_apart_and_are_searched() {
    let in_container = |(number, (container, image))| {
        let mut object = finding(number, "high", "CVE-1", "shop/web");
        object["spec"]["details"]["container"] = json!(container);
        object["spec"]["details"]["image"] = json!(image);
        object
    };
    let containers = [("proxy", "istio/proxyv2"), ("app", "shop")].into_iter();
    let ada = World::of(containers.enumerate().map(in_container).collect()).person("ada");
    let places = [
        "container app, image shop",
        "container proxy, image istio/proxyv2",
    ];
    let all = ada.get("observations").await;
    assert_eq!(column(&all, "/first/place"), places);
    let found = ada.search("observations", json!({ "text": "istio" })).await;
    assert_eq!(column(&found, "/first/name"), ["o0"]);
}

#[tokio::test(start_paused = true)]
async fn a_change_of_a_pinned_image_shows_both_values() {
    let image = |digit: &str, digits| {
        format!(
            "registry.example.com/shop/web@sha256:{}",
            digit.repeat(digits)
        )
    };
    let whole = format!("image[web]: {} → {}", image("a", 64), image("b", 64));
    let mut change = finding(0, "info", "shop/web", "shop/web");
    change["spec"]["details"]["summary"] = json!(whole);
    let ada = World::of(vec![change]).person("ada");
    let short = format!("image[web]: {}… → {}…", image("a", 12), image("b", 12));
    let list = ada.get("observations").await;
    assert_eq!(column(&list, "/first/summary"), [short]);
    let open = ada.get("observations/o0").await;
    assert_eq!(open["details"][0], json!(["summary", whole]));
}

#[tokio::test(start_paused = true)]
async fn rows_are_short_and_details_are_whole() {
    let title = "é".repeat(5_000);
    let mut odd = finding(0, "info", "", "shop/web");
    odd["spec"]["details"] = json!({ "id": 9_007_199_254_740_993_u64, "title": title });
    odd["spec"]["detectedAt"] = json!("9999-12-31T23:59:59Z");
    let ada = World::of(vec![odd]).person("ada");
    let list = ada.get("observations").await;
    let excerpt = format!("{}…", "é".repeat(200));
    assert_eq!(column(&list, "/first/summary"), [excerpt]);
    let details = json!([["summary", title], ["id", "9007199254740993"]]);
    assert_eq!(ada.get("observations/o0").await["details"], details);
    assert_eq!(ada.send("shop/observations/gone", None).await.0, 404);
}

#[tokio::test(start_paused = true)]
async fn a_finding_without_a_scope_says_that_no_fix_will_show() {
    let mut objects: Vec<_> = many(2)
        .into_iter()
        .map(|it| with_state(it, "Open"))
        .collect();
    objects[0]["metadata"]["annotations"] = json!({ "zen.io/until-absent-for": "48h" });
    objects[1]["metadata"]["annotations"] =
        json!({ "zen.io/until-absent-for": "48h", "zen.io/scope": "a1" });
    let ada = World::of(objects).person("ada");
    assert_eq!(ada.get("observations").await["found"]["withoutFixes"], 1);
    let evidence = ada.get("observations/o0").await["evidence"].to_string();
    assert!(evidence.contains("reported it for 48h"), "{evidence}");
    assert_eq!(ada.get("observations/o1").await["evidence"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn a_proposal_links_to_its_remediation_in_place_of_a_command() {
    let mut objects = many(2);
    for object in &mut objects {
        object["spec"]["eventType"] = "remediation_proposed".into();
        object["spec"]["details"] = json!({
            "summary": "the rule requires an approval: zen-fabric approve shop/paint shows the changes, and asks",
            "command": "zen-fabric approve shop/paint",
        });
    }
    objects[0]["metadata"]["annotations"] = json!({ "zen.io/subject": "paint/1-2-3" });
    let ada = World::of(objects).person("ada");
    let proposal = ada.get("observations/o0").await;
    assert_eq!(proposal["remediation"], "paint");
    assert!(!proposal.to_string().contains("zen-fabric approve"));
    // A sender has written the other.
    assert_eq!(ada.get("observations/o1").await["remediation"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn only_a_namespace_without_ingestors_gets_advice_on_sources() {
    let world = World::of(Vec::new());
    let ada = world.person("ada");
    assert_eq!(ada.get("observations").await["lacksIngestors"], true);
    world.cluster.lock().ingestors.push(json!({}));
    assert_eq!(ada.get("observations").await["lacksIngestors"], false);
}
