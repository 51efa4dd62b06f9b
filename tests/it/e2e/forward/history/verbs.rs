//! Tests `get events`, `describe event`, `retry`, `resend`, `cancel`, `suspend` and `resume` with one `dev`.

use std::sync::atomic::{AtomicBool, Ordering};

use super::*;
use crate::command::zen_fabric_with;

/// A team whose service rejects ids with `bad` while it is broken, and asks for an hour's patience with `slow`.
struct Team {
    shop: Shop,
    service: Recorder,
    is_broken: Arc<AtomicBool>,
    /// The id and the `webhook-id` of each accepted request.
    accepted: Arc<Mutex<Vec<(String, String)>>>,
}

impl Team {
    async fn start() -> Self {
        let (is_broken, accepted) = (
            Arc::new(AtomicBool::new(true)),
            Arc::<Mutex<Vec<_>>>::default(),
        );
        let (broken, log) = (Arc::clone(&is_broken), Arc::clone(&accepted));
        let service = recorder(move |request| {
            let body: Value = serde_json::from_slice(request.body()).unwrap();
            let id = text(&body, "id").to_owned();
            let status = match broken.load(Ordering::Relaxed) {
                true if id.contains("bad") => StatusCode::UNPROCESSABLE_ENTITY,
                true if id.contains("slow") => StatusCode::SERVICE_UNAVAILABLE,
                _ => {
                    let webhook_id = request.headers()["webhook-id"].to_str().unwrap();
                    log.lock().unwrap().push((id, webhook_id.to_owned()));
                    StatusCode::OK
                }
            };
            (status, [("retry-after", "3600")], "says billing")
        });
        let shop = Shop::start_with(&[]).await;
        shop.destination("billing", json!({ "url": service.url, "giveUpOn": [422] }))
            .await;
        shop.keeping(forwarding_to(json!([{ "name": "billing" }])))
            .await;
        Self {
            shop,
            service,
            is_broken,
            accepted,
        }
    }

    async fn answering(&self, line: &str, input: &str) -> Output {
        let kubeconfig = self.shop.dev.ready.kubeconfig.to_str().unwrap();
        zen_fabric_with(
            &format!("{line} -n shop"),
            &[("KUBECONFIG", kubeconfig)],
            input,
        )
        .await
    }

    async fn run(&self, line: &str) -> Output {
        self.answering(line, "").await
    }

    async fn post(&self, ingestor: &str, id: &str) {
        let url = format!(
            "{}/hooks/shop/{ingestor}?note={id}",
            self.shop.dev.ready.gateway
        );
        eventually("the event is accepted", async || {
            let request = Request::post(&url).header("content-type", "application/json");
            let body = Full::from(json!({ "id": id }).to_string());
            let request = request.header("idempotency-key", id).body(body).unwrap();
            Sender::new().send(request).await.unwrap().status < 300
        })
        .await;
    }

    async fn until_described(&self, id: &str, part: &str) -> String {
        found(&format!("{id} shows {part}"), async || {
            let described = self.run(&format!("describe event {id}")).await.out;
            Some(described).filter(|it| it.contains(part))
        })
        .await
    }

    /// Waits until no event waits, and returns the ids that the service has accepted since the last call.
    async fn delivered(&self) -> Vec<(String, String)> {
        eventually("no event waits", async || {
            self.run("get events --waiting").await.ok().is_empty()
        })
        .await;
        std::mem::take(&mut self.accepted.lock().unwrap())
    }

    async fn delivered_ids(&self) -> Vec<String> {
        self.delivered()
            .await
            .into_iter()
            .map(|(id, _)| id)
            .collect()
    }
}

#[tokio::test]
async fn a_team_recovers_from_a_bad_deploy() {
    let team = Team::start().await;
    for id in ["evt_1", "evt_1_bad", "evt_1_slow"] {
        team.post("hook", id).await;
    }
    any_id_finds_the_event(&team).await;
    the_habits_of_kubectl_work(&team).await;
    the_kubeconfig_beats_a_dev_in_the_folder(&team);
    one_retry_delivers_each_event_once(&team).await;
    the_latest_run_decides(&team).await;
    ordered_events_need_no_history(&team).await;
    a_delivered_repeat_settles_its_dead_letters(&team).await;
    a_suspended_destination_holds_events(&team).await;
}

#[tokio::test]
async fn lists_have_the_newest_dead_letters_and_gateways_select_by_whole_ids() {
    let team = Team::start().await;
    let ids: Vec<_> = (0..300).map(|it| format!("bad_{it:03}")).collect();
    for id in &ids {
        // A loop fails at once. A service's rejections would stop making dead letters after five.
        let headers = [("idempotency-key", id.as_str()), ("zen-hops", "3")];
        team.shop
            .post("", &headers, &json!({ "id": id }).to_string())
            .await;
    }
    assert_eq!(team.delivered().await, []);
    let count = async |mut selection: Value| {
        selection["ingestor"] = json!("shop/hook");
        let found = team
            .shop
            .page("/history/search", Some(json!({ "selection": selection })))
            .await;
        found["events"].as_array().unwrap().len()
    };
    assert_eq!(
        count(json!({ "anyId": ["bad_007", "bad_00", "bad_299"] })).await,
        2
    );
    assert_eq!(
        count(json!({ "anyId": ["bad_007"], "destination": "billing", "outcome": "failed" })).await,
        1
    );
    assert_eq!(
        count(json!({ "anyId": ["bad_007"], "destination": "other" })).await,
        0
    );
    assert_eq!(count(json!({ "type": "absent" })).await, 0);

    // These fail again, so the oldest events have the journal's newest dead letters.
    team.run("retry bad_000 bad_001").await.ok();
    assert_eq!(team.delivered().await, []);
    for limit in [3, 290, 300] {
        let listed = json_lines(
            &team
                .run(&format!("get events -o json --limit {limit}"))
                .await
                .ok(),
        );
        let with_letter = listed
            .iter()
            .filter(|it| it["deliveries"][0]["id"].is_string());
        let with_letter = with_letter.map(|it| text(it, "eventId").split_once('/').unwrap().1);
        assert_eq!(Vec::from_iter(with_letter), ids[300 - limit..]);
    }

    let [one, other] = &json_lines(&team.run("get events -o json --limit 2").await.ok())[..] else {
        panic!()
    };
    let mixed = [
        "bad_005",
        text(one, "requestId"),
        text(&other["deliveries"][0], "webhookId"),
    ]
    .join(" ");
    let erased = team
        .run(&format!("erase --undelivered --yes -o json {mixed}"))
        .await
        .ok();
    let record: Value = serde_json::from_str(&erased).unwrap();
    // One pass over the history and the dead letters, of which two were retried.
    assert!(record["searched"].as_u64().unwrap() <= 602, "{record}");
    assert_eq!(
        team.run("get events -o name --limit 0")
            .await
            .ok()
            .lines()
            .count(),
        297
    );
}

async fn the_habits_of_kubectl_work(team: &Team) {
    let kubeconfig = team.shop.dev.ready.kubeconfig.display();
    for object in [
        "-A",
        "-n shop",
        "ingestor.zen.watcher.io/hook -n shop",
        "destination/billing -n shop",
    ] {
        let line = format!("--kubeconfig {kubeconfig} get events {object} --failed -o name");
        assert_eq!(zen_fabric(&line).await.ok(), "evt_1_bad\n", "{object}");
    }
    let rows = team.run("get events -A --failed --no-headers").await.ok();
    assert!(rows.starts_with("shop   evt_1_bad   hook"), "{rows}");
    assert_contains(
        &team.run("get events -o yaml").await.ok(),
        "lastStatus: 422",
    );
    assert_eq!(team.run("get events --type none").await.ok(), "");
    let retry = team.run("retry --failed --dry-run=client").await;
    retry.prints(0, "1 event would be queued");
    team.run("suspend ingestor/hook")
        .await
        .fails(2, "write destination/NAME");
}

async fn any_id_finds_the_event(team: &Team) {
    let sent = team.until_described("evt_1", "billing: sent").await;
    assert_contains(&sent, r#"{"id":"evt_1"}"#);
    assert_contains(&sent, "ms: says billing");
    team.until_described("evt_1_slow", "Next attempt: 20").await;
    let failed = team.until_described("evt_1_bad", "given up").await;
    assert_contains(&failed, "ReceiverRejected");
    let listed = json_lines(&team.run("get events --failed -o json").await.quiet());
    let [event] = &listed[..] else {
        panic!("{listed:?}")
    };
    for pointer in [
        "/id",
        "/eventId",
        "/requestId",
        "/deliveries/0/id",
        "/deliveries/0/webhookId",
    ] {
        let id = event.pointer(pointer).unwrap().as_str().unwrap();
        assert_eq!(
            team.run(&format!("describe event {id}")).await.quiet(),
            failed
        );
    }
    let show = format!(
        "events show {} -o text",
        text(&event["deliveries"][0], "id")
    );
    team.run(&show)
        .await
        .prints(0, "Delivery to billing: failed");
    team.run("describe event evt")
        .await
        .fails(1, "found no event evt");
    team.run("get events typo")
        .await
        .fails(1, "there is no Ingestor typo");
    let newest = team.run("get events hook --limit 1").await;
    newest.complains(0, "only the newest 1");
    newest.prints(0, "evt_1_slow");
}

fn the_kubeconfig_beats_a_dev_in_the_folder(team: &Team) {
    let folder = team.shop.dir.path();
    fs::create_dir(folder.join(".zen-fabric")).unwrap();
    std::os::unix::fs::symlink(team.shop.data(), folder.join(".zen-fabric/dev")).unwrap();
    fs::copy(&team.shop.dev.ready.kubeconfig, folder.join("copy")).unwrap();
    fs::write(folder.join("empty"), "{}").unwrap();
    for (kubeconfig, line, is_ok, part) in [
        ("copy", "get events", true, "evt_1"),
        (
            "empty",
            "get events",
            false,
            "export KUBECONFIG=.zen-fabric/dev/kubeconfig",
        ),
        (
            "empty",
            "history list --ingestor hook",
            true,
            "warning: this asks `zen-fabric dev`",
        ),
    ] {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_zen-fabric"));
        command
            .current_dir(folder)
            .env_clear()
            .env("KUBECONFIG", kubeconfig);
        let output = command
            .args(line.split(' '))
            .args(["-n", "shop"])
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert_eq!(output.status.success(), is_ok, "{printed}");
        assert_contains(&printed, part);
    }
}

async fn one_retry_delivers_each_event_once(team: &Team) {
    team.is_broken.store(false, Ordering::Relaxed);
    team.run("retry").await.fails(2, "or with --all");
    team.run("retry evt_1").await.fails(1, "already delivered");
    team.run("resend evt_1_slow")
        .await
        .fails(1, "would arrive twice");
    team.run("resend --since 1h --dry-run")
        .await
        .prints(0, "1 event would be queued");
    let released = "history resend --ingestor hook --to billing --since 1h --dry-run";
    team.run(released).await.complains(0, "each arrives twice");
    team.answering("retry --all", "n\n")
        .await
        .fails(1, "2 events (1 failed, 1 waiting)");
    assert_eq!(team.service.requests().len(), 3);
    team.answering("retry --all", "y\n")
        .await
        .prints(0, "2 events queued for billing");
    let mut ids = team.delivered_ids().await;
    ids.sort();
    assert_eq!(ids, ["evt_1", "evt_1_bad", "evt_1_slow"]);
    let requests = team.service.requests();
    let webhook_ids: BTreeSet<_> = requests
        .iter()
        .map(|it| &it.headers()["webhook-id"])
        .collect();
    assert_eq!(webhook_ids.len(), 3);
    team.run("retry --all")
        .await
        .complains(0, "No events to retry");
}

async fn the_latest_run_decides(team: &Team) {
    let earlier = team.run("describe event evt_1_bad").await.quiet();
    team.is_broken.store(true, Ordering::Relaxed);
    team.run("resend evt_1_bad evt_1_slow")
        .await
        .prints(0, "evt_1_bad queued for billing");
    team.until_described("evt_1_slow", "Next attempt: 20").await;
    team.run("cancel evt_1_slow")
        .await
        .prints(0, "evt_1_slow cancelled for billing");
    eventually("both resends have failed", async || {
        team.shop.listed("--outcome failed").await.len() == 2
    })
    .await;
    team.is_broken.store(false, Ordering::Relaxed);
    team.run("retry --contains bad --yes").await.ok();
    let [(_, webhook_id)] = &team.delivered().await[..] else {
        panic!("not one event")
    };
    assert!(!earlier.contains(webhook_id), "{earlier}");
    team.until_described(webhook_id, "billing: sent").await;
}

async fn ordered_events_need_no_history(team: &Team) {
    let entry = json!({ "name": "billing", "key": "'one'", "ordered": true });
    let manifest = ingestor_manifest("shop", "plain", forwarding_to(json!([entry])));
    team.shop
        .api::<Ingestor>()
        .await
        .create_from(manifest)
        .await;
    team.is_broken.store(true, Ordering::Relaxed);
    for id in ["slow_a", "slow_b", "evt_1"] {
        team.post("plain", id).await;
    }
    team.run("cancel evt_1")
        .await
        .fails(1, "several events have the id");
    team.until_described("slow_a", "Next attempt: 20").await;
    team.run(r#"cancel --where query.note=="slow_a" --yes"#)
        .await
        .prints(0, "1 event cancelled");
    team.until_described("slow_b", "Next attempt: 20").await;
    team.is_broken.store(false, Ordering::Relaxed);
    team.run("retry slow_b").await.ok();
    assert_eq!(team.delivered_ids().await, ["slow_b", "evt_1"]);
    team.run("get events plain --failed -o wide")
        .await
        .prints(0, "cancelled by admin-token");
    team.run("retry slow_a").await.ok();
    assert_eq!(team.delivered_ids().await, ["slow_a"]);
}

async fn a_delivered_repeat_settles_its_dead_letters(team: &Team) {
    let mut manifest = ingestor_manifest(
        "shop",
        "awaited",
        forwarding_to(json!([{ "name": "billing" }])),
    );
    manifest["spec"]["output"]["keepFor"] = json!("1h");
    manifest["spec"]["source"]["webhook"]["response"] = json!({ "after": "billing" });
    team.shop
        .api::<Ingestor>()
        .await
        .create_from(manifest)
        .await;
    team.is_broken.store(true, Ordering::Relaxed);
    let before = team.service.requests().len();
    let mending = async {
        team.service.request(before).await;
        team.is_broken.store(false, Ordering::Relaxed);
    };
    tokio::join!(team.post("awaited", "bad_repeat"), mending);
    team.run("retry --ingestor awaited")
        .await
        .complains(0, "already delivered");
    team.run("retry bad_repeat")
        .await
        .fails(1, "already delivered");
    assert_eq!(team.delivered_ids().await, ["bad_repeat"]);
    let discard = "discard --destination shop/billing --dead-letters-only --yes";
    team.shop.events(discard).await.ok();
    team.run("retry --ingestor hook")
        .await
        .complains(0, "the dead letter is gone");
    team.run("retry evt_1_slow").await.ok();
    assert_eq!(team.delivered_ids().await, ["evt_1_slow"]);
}

async fn a_suspended_destination_holds_events(team: &Team) {
    let expiry = json!({ "spec": { "http": { "expireAfter": "5s" } } });
    team.shop
        .api::<Destination>()
        .await
        .merge_patch("billing", expiry)
        .await;
    assert_contains(
        &team.run("suspend billing").await.quiet(),
        "shop/billing suspended",
    );
    let is_held = |it: &ForwardStatus| it.reason.as_deref() == Some("Disabled");
    team.shop.until_entry("billing", is_held).await;
    team.post("hook", "late").await;
    team.until_described("late", "on hold").await;
    team.run("retry late")
        .await
        .fails(1, "cannot retry 1 event");
    team.run("retry --all --dry-run")
        .await
        .fails(1, "cannot retry 1 event");
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    team.run("resume billing").await.prints(0, "resumed");
    team.until_described("late", "Expired").await;
    for line in ["retry --all --yes", "events replay --all"] {
        team.run(line)
            .await
            .complains(0, "1 event left out: expired");
    }
    assert!(team.delivered().await.is_empty());
    team.run("retry late").await.ok();
    assert_eq!(team.delivered_ids().await, ["late"]);

    let failover = json!({ "regions": ["eu", "us"], "failover": { "destination": "billing" } });
    let patch = json!({ "spec": { "placement": failover } });
    team.shop
        .api::<Ingestor>()
        .await
        .merge_patch("hook", patch)
        .await;
    team.run("suspend billing --dry-run")
        .await
        .complains(0, "will go to another region");
    let destination = team.shop.api::<Destination>().await.get("billing").await;
    assert!(destination.unwrap().spec.enabled);
}
