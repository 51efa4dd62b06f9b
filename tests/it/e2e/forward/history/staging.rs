//! Tests `resend --to`, with the manifests of the guide.

use super::*;

const TO_STAGING: &str = "resend --destination billing --to staging";

/// The guide's Ingestor as `hook`, with a service `billing` that has rejected the event `broken`.
struct Stages {
    shop: Shop,
    billing: Recorder,
    staging: Recorder,
}

fn ids_in(requests: &[Request<Bytes>]) -> Vec<String> {
    let id = |it: &Request<Bytes>| {
        let body: Value = serde_json::from_slice(it.body()).unwrap();
        text(&body, "id").to_owned()
    };
    requests.iter().map(id).collect()
}

impl Stages {
    async fn start() -> Self {
        let billing = recorder(|request| match request.body().ends_with(b"broken\"}") {
            true => StatusCode::UNPROCESSABLE_ENTITY,
            false => StatusCode::OK,
        });
        let (shop, staging) = (Shop::start_with(&[]).await, accepting_recorder());
        shop.destination("billing", json!({ "url": billing.url, "giveUpOn": [422] }))
            .await;
        let guide = crate::repository::read("docs/history.md");
        let (_, section) = guide.split_once("### Replay events to staging").unwrap();
        let mut blocks = section
            .split("```")
            .filter_map(|it| it.strip_prefix("yaml\n"));
        let mut next = || serde_saphyr::from_str::<Value>(blocks.next().unwrap()).unwrap();
        let (mut destination, mut ingestor) = (next(), next());
        destination["metadata"]["namespace"] = json!("shop");
        destination["spec"]["http"]["url"] = json!(staging.url);
        let destinations = shop.api::<Destination>().await;
        destinations.create_from(destination).await;
        ingestor["spec"]["normalize"] = Value::Null;
        shop.keeping(ingestor["spec"].take()).await;
        for id in ["good", "broken"] {
            let body = json!({ "id": id }).to_string();
            shop.post("", &[("idempotency-key", id)], &body).await;
        }
        shop.until_entry("billing", |it| it.sent == 1 && it.dead_lettered == 1)
            .await;
        Self {
            shop,
            billing,
            staging,
        }
    }

    /// Repeats a command that has changed nothing, because the history lags.
    async fn run(&self, line: &str) -> Output {
        let line = format!("{line} -n shop");
        let ask = async || Some(self.shop.zen(&line).await);
        found(&line, async || {
            ask().await.filter(|it| {
                let is_late = ["caught up", "in a moment"].map(|text| it.err.contains(text));
                is_late == [false; 2]
            })
        })
        .await
    }

    /// Waits until staging has got this many events, and returns their ids.
    async fn at_staging(&self, count: i64) -> Vec<String> {
        self.shop
            .until_entry("staging", |it| it.sent == count && it.backlog == 0)
            .await;
        ids_in(&self.staging.requests())
    }

    async fn set_when(&self, when: &str) {
        let entries = json!([{ "name": "billing" }, { "name": "staging", "when": when }]);
        self.shop.change(forwarding_to(entries)).await;
    }
}

#[tokio::test]
async fn events_are_replayed_to_staging_and_productions_dead_letter_stays() {
    let stages = Stages::start().await;
    a_failed_event_is_copied(&stages).await;
    only_a_when_of_false_is_ignored(&stages).await;
    mistakes_are_named(&stages).await;

    assert_eq!(stages.billing.requests().len(), 2);
    stages.billing.answer_with(|_| StatusCode::OK);
    let retried = stages.run("retry --failed --destination billing -y").await;
    retried.prints(0, "1 event queued for billing");
    assert_eq!(ids_in(&[stages.billing.request(2).await]), ["broken"]);
}

async fn a_failed_event_is_copied(stages: &Stages) {
    let plain = stages
        .run("resend --destination staging --skipped -y")
        .await;
    plain.complains(0, "2 events left out: the entry's `when` is still false");
    let counted = stages.run(&format!("{TO_STAGING} --dry-run")).await;
    counted.prints(0, "1 event would be queued for staging");
    counted.complains(0, "1 event left out: not delivered to --destination");

    let resent = stages.run(&format!("{TO_STAGING} --failed -y")).await;
    resent.prints(0, "1 event queued for staging");
    assert_eq!(stages.at_staging(1).await, ["broken"]);
    assert!(
        stages
            .staging
            .request(0)
            .await
            .headers()
            .contains_key("zen-resend")
    );
    let described = stages.run("describe event broken").await;
    described.prints(0, "Delivery to billing: failed");
    described.prints(0, "Delivery to staging: sent");
    until("the audit log names the receiver", || {
        let is_of_resend = |it: &str| it.contains("access to events") && it.contains("resend");
        let log = stages.shop.dev.output();
        log.lines()
            .any(|it| is_of_resend(it) && it.contains("staging"))
    })
    .await;
}

async fn only_a_when_of_false_is_ignored(stages: &Stages) {
    stages.set_when("body.id == 'broken'").await;
    let resent = stages.run(&format!("{TO_STAGING} good broken")).await;
    resent.prints(0, "broken queued for staging");
    resent.complains(0, "1 event left out: the `when` of --to is false, or fails");
    assert_eq!(stages.at_staging(2).await, ["broken", "broken"]);

    for when in ["1 == 2", "body.absent"] {
        stages.set_when(when).await;
        let resent = stages.run(&format!("{TO_STAGING} good")).await;
        resent.fails(1, "the `when` of --to is false, or fails");
    }
}

async fn mistakes_are_named(stages: &Stages) {
    let shop = &stages.shop;
    let teams = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
        "metadata": { "name": "teams" }, "spec": { "subscribers": { "namespaces": ["hr"] } },
    });
    shop.api::<Destination>().await.create_from(teams).await;
    let entries = json!([{ "name": "billing" }, { "name": "teams" }]);
    shop.change(forwarding_to(entries)).await;
    shop.until_entry("teams", |it| it.to.as_deref() == Some("subscribers"))
        .await;
    for (flags, code, complaint) in [
        ("--all --to staging", 2, "needs --destination"),
        ("--destination billing --to billing", 2, "is the same as"),
        (
            "--destination billing --to observations",
            2,
            "is no Destination",
        ),
        (
            "--all --to http://localhost:3001",
            2,
            "zen-fabric send --data -",
        ),
        ("--destination billing --to hr/teams", 2, "has a slash"),
        (
            "--destination billing --to qa",
            1,
            r#"add `{ name: qa, when: "false" }`"#,
        ),
        (
            "--destination billing --to teams",
            1,
            "teams has subscribers",
        ),
    ] {
        let output = stages.run(&format!("resend -y {flags}")).await;
        output.fails(code, complaint);
    }
    for (to, complaint) in [
        ("billing", "it is the same Destination"),
        ("observations", "that is no Destination"),
        ("teams", "subscribers would get them"),
        ("qa", "has no entry qa"),
    ] {
        let request =
            json!({ "selection": { "ingestor": "shop/hook" }, "from": "billing", "to": to });
        let answer = shop.page("/history/resend", Some(request)).await;
        assert_contains(&answer.to_string(), complaint);
    }
}
