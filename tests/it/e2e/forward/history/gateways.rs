//! Tests that the commands find and resend the events of all gateways, also after kills.

use std::{
    collections::BTreeMap,
    os::unix::fs::PermissionsExt as _,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use api::Observation;
use axum::{Router, routing::post};
use jiff::Timestamp;

use super::*;
use crate::command::{Files, zen_fabric_with};

/// A cluster as `--all-gateways` sees it: an API server that lists Pods, and a `kubectl` that runs commands here.
struct Cluster {
    files: Files,
    serving: tokio::task::JoinHandle<()>,
}

impl Cluster {
    /// `pods` has each gateway's name and data directory.
    async fn start(pods: &[(&str, PathBuf)]) -> Self {
        let items: Vec<_> = pods
            .iter()
            .map(|(name, _)| json!({ "metadata": { "name": name } }))
            .collect();
        let list = async move || json!({ "items": items }).to_string();
        let router = Router::new().route(
            "/api/v1/namespaces/zen-system/pods",
            axum::routing::get(list),
        );
        let allows = async || r#"{"status":{"allowed":true}}"#;
        let router = router
            .route(
                "/apis/authorization.k8s.io/v1/selfsubjectaccessreviews",
                post(allows),
            )
            .route(
                "/apis/zen.watcher.io/v1/namespaces/shop/ingestors",
                axum::routing::get(async || "{}"),
            );
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (files, address) = (Files::new(), listener.local_addr().unwrap());
        let kubeconfig = json!({
            "current-context": "c",
            "contexts": [{ "name": "c", "context": { "cluster": "c", "namespace": "shop" } }],
            "clusters": [{ "name": "c", "cluster": { "server": format!("http://{address}") } }],
        });
        files.write("kubeconfig", kubeconfig.to_string());
        for (name, data) in pods {
            std::os::unix::fs::symlink(data, files.path(name)).unwrap();
        }
        let script = format!(
            "#!/bin/sh\nexport ZEN_FABRIC_DATA_DIR={}$2\nwhile [ \"$1\" != zen-fabric ]; do shift; done\nshift\nexec {} \"$@\"\n",
            files.path(""),
            env!("CARGO_BIN_EXE_zen-fabric"),
        );
        // A file that this process has had open for writing may be busy in a child of another test.
        let mut copy = std::process::Command::new("cp");
        common::stdout_of(copy.args([files.write("script", script), files.path("kubectl")]));
        fs::set_permissions(files.path("kubectl"), fs::Permissions::from_mode(0o755)).unwrap();
        let serving = tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        Self { files, serving }
    }

    async fn run(&self, line: &str) -> Output {
        self.run_as_typed(&format!("{line} --all-gateways")).await
    }

    async fn run_as_typed(&self, line: &str) -> Output {
        let environment = [
            ("PATH", &*self.files.path("")),
            ("KUBECONFIG", &self.files.path("kubeconfig")),
        ];
        zen_fabric_with(line, &environment, "").await
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.serving.abort();
    }
}

/// Kills one of two gateways again and again under load: twice, or as often as `ZEN_HISTORY_KILLS` says.
#[tokio::test]
async fn kills_lose_and_repeat_nothing_and_a_range_comes_again_from_both_gateways() {
    let kills = std::env::var("ZEN_HISTORY_KILLS").map_or(2, |it| it.parse().unwrap());
    let shop = Shop::start_with(&[]).await;
    let (billing, audit) = (Service::start(None), Service::start(None));
    shop.destination("billing", json!({ "url": billing.url }))
        .await;
    shop.destination("audit", json!({ "url": audit.url })).await;
    shop.keeping(forwarding_to(
        json!([{ "name": "billing" }, { "name": "audit" }]),
    ))
    .await;
    let installation = Installation::new(&shop.dev.ready.kubeconfig).await;
    let start = async || {
        let _ = fs::remove_file(installation.data("gateway").with_extension("ready.json"));
        let mut gateway = installation.gateway(SECOND_GATEWAY, &[]);
        let ready: Value = gateway.ready().await;
        (gateway, text(&ready, "gateway").to_owned())
    };
    let acknowledged = Mutex::new(BTreeSet::new());
    for round in 0..kills {
        let (gateway, second) = start().await;
        let (is_killed, before) = (AtomicBool::new(false), acknowledged.lock().unwrap().len());
        let sending = (0..6).map(async |sender: u64| {
            let base = if sender == 0 {
                &shop.dev.ready.gateway
            } else {
                &second
            };
            let numbers = (round * 10 + sender) * 1_000_000..;
            for number in numbers.take_while(|_| !is_killed.load(Ordering::Relaxed)) {
                if post_number(&format!("{base}/hooks/shop/hook"), number).await == Some(202) {
                    acknowledged.lock().unwrap().insert(numbered_body(number));
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
        let killing = async {
            until("events come", || {
                acknowledged.lock().unwrap().len() > before + 30
            })
            .await;
            // Kills fall on all parts of the history's round of a second.
            tokio::time::sleep(Duration::from_millis(round * 370 % 1_300)).await;
            drop(gateway);
            is_killed.store(true, Ordering::Relaxed);
        };
        tokio::join!(futures::future::join_all(sending), killing);
    }
    let (gateway, _) = start().await;
    let cluster = Cluster::start(&[
        ("gateway-0", shop.data()),
        ("gateway-1", installation.data("gateway")),
    ])
    .await;

    let acknowledged = acknowledged.into_inner().unwrap();
    let (listed, times) = found("the files have all events", async || {
        let listed = json_lines(
            &cluster
                .run("history list --ingestor shop/hook --limit 0 --payloads")
                .await
                .quiet(),
        );
        let mut times = BTreeMap::new();
        for event in &listed {
            let at: Timestamp = text(event, "acceptedAt").parse().unwrap();
            assert_eq!(
                times.insert(text(event, "body").to_owned(), at),
                None,
                "twice: {event}"
            );
        }
        acknowledged
            .iter()
            .all(|body| times.contains_key(body))
            .then_some((listed, times))
    })
    .await;
    println!(
        "{kills} kills, {} acknowledged events, {} listed",
        acknowledged.len(),
        listed.len()
    );

    let (since, until_time) = (
        text(&listed[listed.len() * 3 / 4], "acceptedAt"),
        text(&listed[listed.len() / 4], "acceptedAt"),
    );
    let range: std::ops::Range<Timestamp> = since.parse().unwrap()..until_time.parse().unwrap();
    let wanted = times.iter().filter(|(_, at)| range.contains(at));
    let wanted: Vec<_> = wanted.map(|(body, _)| Bytes::from(body.clone())).collect();
    let in_range = listed
        .iter()
        .filter(|it| range.contains(&times[text(it, "body")]));
    assert_eq!(
        in_range
            .map(|it| &text(it, "id")[..8])
            .collect::<BTreeSet<_>>()
            .len(),
        2
    );
    let resend = format!(
        "history resend --ingestor shop/hook --to billing --since {since} --until {until_time}"
    );
    cluster
        .run(&resend)
        .await
        .prints(0, &format!("resent {} events to billing\n", wanted.len()));
    let resent_to = |service: &Service| {
        let resent = service
            .accepted()
            .into_iter()
            .filter(|(headers, _)| headers.contains_key("zen-resend"));
        let mut bodies: Vec<_> = resent.map(|(_, body)| body).collect();
        bodies.sort();
        bodies
    };
    until("the range has come again", || {
        resent_to(&billing).len() >= wanted.len()
    })
    .await;
    assert_eq!(
        (resent_to(&billing), resent_to(&audit)),
        (wanted, Vec::new())
    );

    assert_eq!(cluster.run("events list").await.ok(), "No dead letters.\n");
    cluster
        .run("events replay 00000001/1/0")
        .await
        .fails(1, "no gateway has the dead letter");
    drop(gateway);
    let partial = cluster
        .run("history list --ingestor shop/hook --json")
        .await;
    partial.complains(1, "gateway gateway-1 is left out");
    assert!(!partial.out.is_empty());
}

#[tokio::test]
async fn dead_letters_are_found_and_replayed_in_all_gateways() {
    let shop = Shop::start_with(&[]).await;
    let severity = |field: Value| json!({ "normalize": { "severity": field } });
    shop.keeping(severity(
        json!({ "value": null, "expression": "body.level" }),
    ))
    .await;
    shop.post("", &[], "{}").await;
    let id = text(&shop.until_dead_letter("RequiredFieldAbsent").await, "id").to_owned();
    let cluster =
        Cluster::start(&[("gateway-0", "nowhere".into()), ("gateway-1", shop.data())]).await;
    let listed = cluster.run("events list").await;
    listed.complains(1, "gateway gateway-0 is left out");
    listed.prints(1, &id);
    let without_port_for_teams = cluster.run_as_typed("get events --failed").await;
    without_port_for_teams.complains(1, "gateway gateway-0 is left out");
    without_port_for_teams.prints(1, "failed (RequiredFieldAbsent)");
    let in_namespace_of_context = cluster.run_as_typed("events list --context c").await;
    in_namespace_of_context.fails(1, "The chart needs teams.enabled");
    cluster
        .run(&format!("events show {id}"))
        .await
        .prints(1, r#""body": "{}""#);
    shop.change(severity(json!({ "value": "info", "expression": null })))
        .await;
    cluster
        .run("events replay --all")
        .await
        .prints(1, "queued again");
    let observations = shop.api::<Observation>().await;
    eventually("it is an Observation", async || {
        observations.items().await.len() == 1
    })
    .await;
    shop.events("list --context x")
        .await
        .fails(2, "need --all-gateways");
}
