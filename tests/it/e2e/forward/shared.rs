//! Tests that `shop` shares its webhook with other teams, which subscribe to it.

mod batches;
mod ledger;

use super::*;

/// A namespace with a subscriber `hook` of `shop/teams`, which forwards to a service of its own.
struct Team {
    name: &'static str,
    client: kube::Client,
    service: Service,
}

impl Shop {
    async fn share(&self, subscribers: Value) {
        let object = json!({ "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "spec": { "subscribers": subscribers } });
        self.api::<Destination>()
            .await
            .upsert("teams", object)
            .await;
    }

    async fn publish(&self, entry: Value) {
        let spec =
            json!({ "normalize": null, "output": { "destinations": [entry], "keepFor": "1h" } });
        let manifest = ingestor_manifest("shop", "hook", spec);
        self.api::<Ingestor>().await.create_from(manifest).await;
        self.until_condition("Ready=True").await;
    }

    async fn team(&self, name: &'static str) -> Team {
        let (client, service) = (self.dev.client().await, Service::start(None));
        common::namespace(&client, name).await;
        let team = Team {
            name,
            client,
            service,
        };
        let object = json!({ "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "spec": { "http": { "url": team.service.url } } });
        team.api::<Destination>().upsert("ci", object).await;
        team.subscribe().await;
        team
    }

    async fn ready_teams<const N: usize>(&self, names: [&'static str; N]) -> [Team; N] {
        let mut teams = Vec::new();
        for name in names {
            teams.push(self.team(name).await);
        }
        for team in &teams {
            team.until_condition("Ready=True").await;
        }
        let destinations = self.api::<Destination>().await;
        eventually("the Destination lists its subscribers", async || {
            let status = destinations.get("teams").await.unwrap().status;
            status.is_some_and(|it| it.subscribers.len() >= N)
        })
        .await;
        teams.try_into().ok().unwrap()
    }

    pub(super) async fn zen(&self, line: &str) -> Output {
        let data = self.dir.path().join("data");
        self.dev
            .run(&format!("{line} --data-dir {}", data.display()), "")
            .await
    }
}

impl Team {
    fn api<K: common::api::Namespaced>(&self) -> Api<K> {
        Api::namespaced(self.client.clone(), self.name)
    }

    async fn subscribe(&self) {
        let subscription =
            json!({ "namespace": "shop", "destination": "teams", "eventTypeFrom": ["/kind"] });
        let output = json!({ "destinations": [{ "name": "ci" }], "keepFor": "1h" });
        let spec = json!({ "source": { "webhook": null, "subscription": subscription }, "normalize": null, "output": output });
        self.api::<Ingestor>()
            .create_from(ingestor_manifest(self.name, "hook", spec))
            .await;
    }

    async fn set_enabled(&self, is_enabled: bool) {
        let patch = json!({ "spec": { "enabled": is_enabled } });
        self.api::<Destination>().merge_patch("ci", patch).await;
    }

    async fn until_condition(&self, beginning: &str) -> String {
        found(&format!("{} is {beginning}", self.name), async || {
            let status = self.api::<Ingestor>().get("hook").await.unwrap().status?;
            let mut conditions = status.conditions.into_iter();
            let found = conditions.find(|it| {
                format!("{}={} {}", it.type_, it.status, it.reason).starts_with(beginning)
            });
            Some(found?.message)
        })
        .await
    }
}

fn header<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers[name].to_str().unwrap()
}

#[tokio::test]
async fn each_admitted_team_gets_the_events_that_the_owner_allows_it() {
    let shop = Shop::start(1).await;
    let when = "body.to.exists(it, it == subscriber.namespace) && (subscriber.namespace != 'hr' || body.ok)";
    shop.share(json!({ "namespaces": ["hr", "lab"], "when": when }))
        .await;
    shop.publish(json!({ "name": "teams" })).await;
    let ([hr, lab], stranger) = (
        shop.ready_teams(["hr", "lab"]).await,
        shop.team("stranger").await,
    );
    stranger.until_condition("Ready=False NotShared").await;
    stranger.until_condition("Reconciling=True NotShared").await;
    let checked = shop.dev.run("check --timeout=1s", "").await;
    checked.prints(1, "NotShared");

    let for_all = r#"{"kind":"push","to":["hr","lab","stranger"],"ok":true}"#;
    shop.post(
        "?a=1",
        &[("idempotency-key", "first"), ("x-topic", "t")],
        for_all,
    )
    .await;
    shop.post("", &[], r#"{"to":["lab"]}"#).await;
    shop.post("", &[], r#"{"to":["hr","lab"]}"#).await;
    lab.service.until_it_has(3).await;
    let (headers, body) = hr.service.until_it_has(1).await.remove(0);
    assert_eq!(body, for_all);
    let names = ["zen-ingestor", "zen-query", "x-topic", "zen-hops"];
    assert_eq!(
        names.map(|it| header(&headers, it)),
        ["hr/hook", "a=1", "t", "1"]
    );
    let letter = shop.until_dead_letter("SubscribersWhenFailed").await;
    assert_contains(letter["message"].as_str().unwrap(), "failed for hr/hook");
    shop.until_entry("teams", |it| (it.sent, it.dead_lettered) == (2, 1))
        .await;
    assert_eq!(
        (
            hr.service.accepted().len(),
            stranger.service.accepted().len()
        ),
        (1, 0)
    );
    let destinations = shop.api::<Destination>().await;
    eventually("the Destination lists its subscribers", async || {
        let status = destinations.get("teams").await.unwrap().status;
        status.is_some_and(|it| it.subscribers == ["hr/hook", "lab/hook"])
    })
    .await;
    let status = hr
        .api::<Ingestor>()
        .get("hook")
        .await
        .unwrap()
        .status
        .unwrap();
    assert_eq!(status.endpoint.as_deref(), Some("subscription:shop/teams"));
    shop.zen("get events -n hr --type push")
        .await
        .prints(0, "first");

    // `retry` serves only the team that lacks the event.
    shop.share(json!({ "when": null })).await;
    shop.until_entry("teams", |it| it.observed_generation == Some(2))
        .await;
    shop.zen("retry -n shop --failed --yes").await.ok();
    hr.service.until_it_has(2).await;
    assert_eq!(lab.service.accepted().len(), 3);

    shop.zen("resend -n shop first --yes").await.ok();
    until("the resent event arrives", || {
        hr.service.accepted().len() == 3
    })
    .await;
    let (resent, _) = hr.service.accepted().remove(2);
    assert!(resent.contains_key("zen-resend"));
    assert_ne!(resent["webhook-id"], headers["webhook-id"]);
    assert_eq!(resent["zen-received-at"], headers["zen-received-at"]);
    shop.zen("resend -n hr first --yes").await.ok();
    until("a team resends for itself", || {
        hr.service.accepted().len() >= 4
    })
    .await;
}

#[tokio::test]
async fn a_full_team_falls_behind_and_catches_up_after_a_kill() {
    let flags = [
        "--replicas=1",
        "--max-body-bytes=256KiB",
        "--journal-total-bytes=16MiB",
        "--journal-segment-bytes=1MiB",
        "--journal-share-bytes=8MiB",
        "--journal-letter-bytes=1MiB",
    ];
    let mut shop = Shop::launch(&flags).await;
    shop.share(json!({ "namespaceSelector": {} })).await;
    shop.ingestor(json!([{ "name": "teams" }])).await;
    let [mut hr, lab] = shop.ready_teams(["hr", "lab"]).await;
    hr.set_enabled(false).await;
    eventually("the gateway holds hr's events", async || {
        let status = hr
            .api::<Ingestor>()
            .get("hook")
            .await
            .unwrap()
            .status
            .unwrap();
        status.destinations[0].reason.as_deref() == Some("Disabled")
    })
    .await;
    for number in 0..50 {
        shop.post(
            "",
            &[],
            &json!([number, common::filler(100_000)]).to_string(),
        )
        .await;
    }
    lab.service.until_it_has(50).await;
    let own = hr.until_condition("Degraded=True SubscriberBehind").await;
    assert!(!own.contains("lab"), "{own}");
    assert_contains(
        &shop.until_condition("Degraded=True SubscriberBehind").await,
        "behind: hr/hook.",
    );
    shop.until_metric(
        r#"subscriber_behind_seconds{destination="teams",namespace="shop",subscriber="hr/hook"}"#,
    )
    .await;
    shop.zen("get events -n shop --waiting -o json")
        .await
        .prints(0, "hr/hook");

    shop.dev.kill();
    shop.dev = Dev::start_with(&shop.dir.path().join("data"), &flags).await;
    hr.client = shop.dev.client().await;
    hr.set_enabled(true).await;
    assert_eq!(hr.service.until_it_has(50).await.len(), 50);
    shop.until_entry("teams", |it| (it.sent, it.backlog) == (50, 0))
        .await;
    assert_eq!(lab.service.accepted().len(), 50);
}

#[tokio::test]
async fn an_id_that_the_publisher_accepts_again_reaches_the_team_again() {
    let shop = Shop::start(1).await;
    shop.share(json!({ "namespaces": ["hr"] })).await;
    let webhook = json!({ "auth": [{ "none": {} }], "idempotency": { "window": "10s" } });
    shop.ingestor_with(webhook, json!([{ "name": "teams" }]))
        .await;
    let [hr] = shop.ready_teams(["hr"]).await;
    eventually("the team has the id twice", async || {
        shop.try_post("", &[("idempotency-key", "order-7")], "{}")
            .await;
        hr.service.accepted().len() >= 2
    })
    .await;
}

#[tokio::test]
async fn events_wait_for_a_pruned_subscriber_also_while_it_is_not_admitted() {
    let shop = Shop::start(1).await;
    shop.share(json!({ "namespaces": ["hr", "lab"] })).await;
    shop.ingestor(json!([{ "name": "teams" }])).await;
    let [hr, lab] = shop.ready_teams(["hr", "lab"]).await;
    for team in [&hr, &lab] {
        team.api::<Ingestor>().delete_named("hook").await;
    }
    // The gateway's watch has passed the deletions once it knows a later Ingestor.
    shop.team("later")
        .await
        .until_condition("Ready=False NotShared")
        .await;
    shop.post("", &[], "[1]").await;
    shop.until_entry("teams", |it| it.backlog == 1).await;
    hr.subscribe().await;
    hr.service.until_it_has(1).await;
    assert_contains(
        &shop.until_reason("teams", "SubscriberBehind").await,
        "lab/hook (deleted or disabled)",
    );

    let destinations = shop.api::<Destination>().await;
    eventually("the Destination names who is away", async || {
        let status = destinations.get("teams").await.unwrap().status.unwrap();
        status
            .away_subscribers
            .iter()
            .map(|it| &it.name)
            .eq(["lab/hook"])
    })
    .await;
    shop.share(json!({ "namespaces": ["hr"] })).await;
    shop.until_entry("teams", |it| it.observed_generation == Some(2))
        .await;
    lab.subscribe().await;
    lab.until_condition("Ready=False NotShared").await;
    assert!(lab.service.accepted().is_empty());
    shop.share(json!({ "namespaces": ["hr", "lab"] })).await;
    lab.service.until_it_has(1).await;
}

#[tokio::test]
async fn an_entry_with_when_or_a_broken_expression_holds_all_events() {
    let shop = Shop::start(1).await;
    shop.share(json!({ "namespaceSelector": {} })).await;
    shop.publish(json!({ "name": "teams", "when": "body.public" }))
        .await;
    let [hr] = shop.ready_teams(["hr"]).await;
    shop.post("", &[], r#"{"private":1}"#).await;
    shop.post("", &[], r#"{"public":false}"#).await;
    let entry = json!({ "name": "teams", "when": "body.public" });
    let spec = json!({ "normalize": null, "output": { "destinations": [entry] } });
    let manifests = format!(
        "{}\n{}",
        ingestor_manifest("shop", "hook", spec),
        json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
            "metadata": { "name": "teams", "namespace": "shop" }, "spec": { "subscribers": { "namespaces": ["hr"] } },
        })
    );
    let validated = crate::command::zen_fabric_with("validate -", &[], &manifests).await;
    validated.prints(1, "the Destination teams has subscribers, and this entry");
    assert_contains(
        &shop.until_reason("teams", "InvalidConfiguration").await,
        "subscribers.when",
    );
    shop.share(json!({ "when": "body.(" })).await;
    shop.until_reason("teams", "InvalidExpression").await;
    let patch = json!({ "spec": { "output": { "destinations": [{ "name": "teams" }] } } });
    shop.api::<Ingestor>()
        .await
        .merge_patch("hook", patch)
        .await;
    hr.until_condition("Ready=True").await;

    shop.share(json!({ "when": "has(body.public) && body.public == 1" }))
        .await;
    shop.post("", &[], r#"{"public":1}"#).await;
    shop.until_entry("teams", |it| (it.sent, it.backlog) == (3, 0))
        .await;
    assert_eq!(hr.service.until_it_has(1).await[0].1, r#"{"public":1}"#);
    assert_eq!(hr.service.accepted().len(), 1);
}

#[tokio::test]
async fn the_manifests_of_init_share_and_subscribe() {
    let (shop, service) = (Shop::start(1).await, Service::start(None));
    let client = shop.dev.client().await;
    common::namespace(&client, "hr").await;
    let labels = json!({ "metadata": { "labels": { "subscribe.zen.io/github": "shop" } } });
    Api::<Namespace>::all(client.clone())
        .merge_patch("hr", labels)
        .await;
    shop.secret("github-webhook", json!({ "secret": "the owner's secret" }))
        .await;
    let secret = json!({ "metadata": { "name": "github-signing" }, "stringData": { "secret": "the team's secret" } });
    Api::<Secret>::namespaced(client.clone(), "hr")
        .create_from(secret)
        .await;
    let subscribe = format!(
        "init --subscribe shop/github --sender github -n hr --to {}",
        service.url
    );
    for line in ["init github --share -n shop", &subscribe] {
        let manifest = zen_fabric(line).await.ok();
        crate::command::zen_fabric_with("validate -", &[], &manifest)
            .await
            .ok();
        for document in manifest.split("---\n") {
            let object: Value = serde_saphyr::from_str(document).unwrap();
            let namespace = object["metadata"]["namespace"].as_str().unwrap().to_owned();
            if object["kind"] == "Ingestor" {
                Api::<Ingestor>::namespaced(client.clone(), &namespace)
                    .create_from(object)
                    .await;
            } else {
                Api::<Destination>::namespaced(client.clone(), &namespace)
                    .create_from(object)
                    .await;
            }
        }
    }
    shop.dev.run("check --timeout=1m", "").await.ok();
    let subscriber = Api::<Ingestor>::namespaced(client, "hr");
    eventually("the subscriber is ready", async || {
        let status = json!(subscriber.get("github").await.unwrap().status);
        status["conditions"][1]["status"] == "True"
    })
    .await;
    let (url, body) = (
        format!("{}/hooks/shop/github", shop.dev.ready.gateway),
        r#"{"ref":"main"}"#,
    );
    eventually("the endpoint serves", async || {
        let answer = Sender::new()
            .push(&url, "the owner's secret", "d-1", body)
            .await;
        answer.unwrap().status == 202
    })
    .await;
    let (headers, _) = service.until_it_has(1).await.remove(0);
    let signature = |secret: &str| sign::github(secret.as_bytes(), body.as_bytes());
    assert_eq!(
        header(&headers, "x-hub-signature-256"),
        signature("the team's secret")
    );
    assert!(!format!("{headers:?}").contains(&signature("the owner's secret")));
    assert_eq!(header(&headers, "x-github-event"), "push");
}

#[tokio::test]
async fn an_erasure_covers_subscribers_only_with_all_namespaces() {
    let shop = Shop::start(1).await;
    shop.share(json!({ "namespaces": ["hr", "tax"] })).await;
    shop.publish(json!({ "name": "teams" })).await;
    let teams = shop.ready_teams(["hr", "tax"]).await;
    shop.post("", &[], r#"["ann@example.com"]"#).await;
    for team in &teams {
        team.service.until_it_has(1).await;
    }
    let erase = "erase --contains ann@example.com --undelivered --yes";
    let listed = async |namespace: &str| {
        let listed = shop
            .zen(&format!("get events -n {namespace} -o name"))
            .await;
        listed.ok().lines().count()
    };
    shop.zen(&format!("{erase} -n hr"))
        .await
        .prints(0, "erased 1 event\n");
    assert_eq!(
        [
            listed("shop").await,
            listed("hr").await,
            listed("tax").await
        ],
        [1, 0, 1]
    );

    for round in 0..5 {
        shop.post("", &[], &format!(r#"["ann@example.com", {round}]"#))
            .await;
        let resending = async {
            for _ in 0..3 {
                shop.zen("resend -n shop --all --yes").await;
            }
        };
        let of_all = format!("{erase} -A");
        let (erased, ()) = tokio::join!(shop.zen(&of_all), resending);
        erased.prints(0, "purged 1 of 1 journals");
        assert!(!shop.has_on_disk("ann@example.com"), "round {round}");
    }
}

#[tokio::test]
async fn the_history_knows_all_destinations_of_an_event_that_takes_several_writes() {
    let shop = Shop::start_with(&["--history-bytes=1GiB"]).await;
    shop.share(json!({ "namespaces": ["shop"] })).await;
    let names = ["a", "b", "c"];
    let subscriber = json!({
        "source": { "webhook": null, "subscription": { "namespace": "shop", "destination": "teams" } },
        "normalize": null,
        "output": { "destinations": names.map(|name| json!({ "name": name })), "keepFor": "1h" },
    });
    let publisher = json!({
        "source": { "webhook": { "maxBodyBytes": 25 << 20 } },
        "normalize": null,
        "output": { "destinations": [{ "name": "teams" }] },
    });
    let ingestors = shop.api::<Ingestor>().await;
    for (name, spec) in [("team", subscriber), ("hook", publisher)] {
        ingestors
            .create_from(ingestor_manifest("shop", name, spec))
            .await;
    }
    shop.until_condition("Ready=True").await;
    let destinations = shop.api::<Destination>().await;
    eventually("the subscriber is admitted", async || {
        let status = destinations.get("teams").await.unwrap().status;
        status.is_some_and(|it| it.subscribers == ["shop/team"])
    })
    .await;

    // The Destinations don't exist, so no attempt tells the history of them.
    shop.post("", &[], &"1".repeat(20 << 20)).await;
    let outcomes = async || {
        let data = shop.dir.path().join("data");
        let line = format!(
            "history list --ingestor shop/team --json --data-dir {}",
            data.display()
        );
        let listed = zen_fabric(&line).await;
        let event: Value = serde_json::from_str(&listed.out).ok()?;
        Some([0, 1, 2].map(|index| event["deliveries"][index]["outcome"].clone()))
    };
    assert_eq!(found("it is kept", &outcomes).await, ["waiting"; 3]);
    shop.zen("cancel -n shop --destination a --yes").await.ok();
    assert_eq!(outcomes().await.unwrap(), ["failed", "waiting", "waiting"]);
}

#[tokio::test]
async fn a_selector_that_kubectl_has_emptied_holds_all_events() {
    let shop = Shop::start(1).await;
    let destinations = shop.api::<Destination>().await;
    let apply_as = async |written: Value| {
        let spec = |selector| json!({ "subscribers": { "namespaceSelector": selector } });
        let applied = json!({ "spec": spec(written) }).to_string();
        let annotations = json!({ "kubectl.kubernetes.io/last-applied-configuration": applied });
        let patch = json!({ "metadata": { "annotations": annotations }, "spec": spec(json!({})) });
        destinations.merge_patch("teams", patch).await;
    };
    let until_accepted_says = async |words: &str| {
        eventually(words, async || {
            let status = destinations.get("teams").await.unwrap().status;
            let mut conditions = status.into_iter().flat_map(|it| it.conditions);
            conditions.any(|it| it.type_ == "Accepted" && it.message.contains(words))
        })
        .await;
    };
    shop.share(json!({ "namespaces": ["hr"] })).await;
    shop.publish(json!({ "name": "teams" })).await;
    let [hr] = shop.ready_teams(["hr"]).await;
    let stranger = shop.team("stranger").await;

    apply_as(json!({ "matchLabels": null })).await;
    until_accepted_says("neither may be null").await;
    shop.until_reason("teams", "InvalidConfiguration").await;
    shop.post("", &[], "{}").await;
    shop.until_entry("teams", |it| (it.sent, it.backlog) == (0, 1))
        .await;
    assert_eq!(stranger.service.accepted().len(), 0);

    // Only the annotation changes.
    apply_as(json!({})).await;
    until_accepted_says("admits all").await;
    hr.service.until_it_has(1).await;
}

#[tokio::test]
async fn a_subscriber_gets_the_settings_of_its_senders_recipe() {
    let line = "init --subscribe shop/twilio --sender twilio -n hr --to http://localhost:3000";
    let printed = crate::command::zen_fabric_with(line, &[], "").await;
    printed.prints(0, "query: queryValues");
}
