//! Tests `zen-fabric ring`, which shows the owners of buckets, with an API server and with files.

use api::ShardMap;
use coordination::{
    names::{Holder, PodName},
    port::{Moment, Object, Record},
    records::{Life, MemberRecord},
};
use k8s_openapi::api::coordination::v1::Lease;
use serde_json::{Value, json};
use wire::{FleetNames, Seconds};

use crate::{
    command::{Files, Output, zen_fabric, zen_fabric_with},
    common::{
        api::{ApiExt as _, Cluster, ingestor_manifest, uid_of},
        assert_contains, create,
    },
};

async fn store_map(cluster: &Cluster, map: Value) {
    cluster.api::<ShardMap>("zen-system").create_from(map).await;
}

/// Creates the Lease of a replica that belongs to the Helm release `release`.
async fn create_lease(cluster: &Cluster, release: &str, record: MemberRecord) {
    let names = FleetNames {
        namespace: "zen-system".into(),
        release: release.into(),
        owned: false,
    };
    let object = Object::Member(record.holder.pod.clone());
    let lease = names.encode(&object, &Record::Member(record), Seconds(15));
    create::<Lease>(&cluster.client, "zen-system", lease.unwrap()).await;
}

/// Returns a ShardMap with three replicas, of which the third has no bucket yet.
fn map() -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "ShardMap",
        "metadata": { "name": "zen-fabric", "namespace": "zen-system" },
        "spec": {
            "term": 3, "version": 41, "leader": "core-1#2", "buckets": 1024,
            "members": [
                { "name": "core-0", "incarnation": 1, "zone": "a", "weight": 100, "state": "Active" },
                { "name": "core-1", "incarnation": 2, "zone": "b", "weight": 100, "state": "Active" },
                { "name": "core-2", "incarnation": 5, "weight": 100, "state": "Active" },
            ],
            "assignments": [
                { "owner": "core-0#1", "epochs": { "7": "0-400", "9": "401-511" } },
                { "owner": "core-1#2", "epochs": { "12": "512-1023" } },
            ],
            "moves": [{ "buckets": "3-4", "from": "core-0#1", "to": "core-2#5", "since": 41, "stage": "Ask" }],
        },
    })
}

fn yaml(object: &Value) -> String {
    serde_saphyr::to_string(object).unwrap()
}

fn parsed(output: Output) -> Value {
    let out = output.quiet();
    serde_json::from_str(&out).unwrap_or_else(|error| panic!("{error}: {out}"))
}

/// Returns how many buckets a replica has after the changes that `ring diff` or `ring preview` shows.
fn buckets_after(shown: &Value, holder: &str) -> u64 {
    let buckets = &shown["replicas"][holder]["after"]["buckets"];
    buckets.as_u64().unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_a_cluster() {
    let cluster = Cluster::new().await;
    let missing = cluster.run("ring show").await;
    missing.complains(1, "there is no ShardMap zen-system/zen-fabric");

    store_map(&cluster, map()).await;
    let ingestor = ingestor_manifest("team-a", "github", json!({}));
    let uid = uid_of(&cluster.api("team-a").create_from(ingestor).await).to_string();

    let out = cluster.run("ring show").await.quiet();
    let head = "Version 41 of term 3, written by core-1#2; 1024 of 1024 buckets owned, 2 moving.";
    assert!(out.starts_with(head), "{out}");
    let moving = "3-4 from core-0#1 to core-2#5 since version 41: its owner is asked";
    assert_contains(&out, moving);
    let shown = parsed(cluster.run("ring show -o json").await);
    let replicas = shown["replicas"].as_array().unwrap().iter();
    let ingestors = replicas.map(|replica| replica["ingestors"].as_u64().unwrap());
    assert_eq!(ingestors.sum::<u64>(), 1);
    assert_eq!(shown["replicas"][0]["buckets"], "0-511");
    assert_eq!(shown["moves"][0]["stage"], "Ask");

    let by_name = parsed(cluster.run("ring explain team-a/github -o json").await);
    let by_uid = parsed(cluster.run(&format!("ring explain {uid} -o json")).await);
    assert_eq!(by_name["uid"], uid);
    assert_eq!(by_name.get("gateways"), Some(&Value::Null), "none runs");
    assert_eq!(by_name["bucket"], by_uid["bucket"]);
    let text = cluster.run("ring explain team-a/github").await.ok();
    let head = format!("Key:     team-a/github is in bucket {}", by_name["bucket"]);
    assert!(text.starts_with(&head), "{text}");
    assert_contains(&text, "Owner:   core-");
    assert_contains(&text, "Why:     ");
    let unknown = cluster.run("ring explain team-a/nobody").await;
    unknown.complains(1, "get ingestor team-a/nobody: 404");

    let diff = parsed(cluster.run("ring diff -o json").await);
    // Each replica may have a third of all buckets and a tenth more; two are moving to it already.
    assert!(buckets_after(&diff, "core-2#5") > 200, "{diff}");
}

/// Returns the Lease of a ready replica that runs `build` in zone `c`, with half the usual weight.
fn replica(pod: &str, incarnation: u64, build: &str) -> MemberRecord {
    MemberRecord {
        holder: Holder {
            pod: PodName(pod.into()),
            incarnation,
        },
        claim: 1,
        pod_uid: "4b1c2f6e".into(),
        address: "127.0.0.1:1".into(),
        region: "local".into(),
        zone: "c".into(),
        weight: 50,
        build: build.into(),
        protocol: 1,
        ready: true,
        draining: false,
        seen: 41,
        term: 3,
        released: 0,
        renewals: 1,
        renewed: Moment(0),
        life: Life::Live,
        challenge: None,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shows_builds_and_joining_members() {
    let cluster = Cluster::new().await;
    store_map(&cluster, map()).await;
    let before = parsed(cluster.run("ring preview --add 1 -o json").await);
    assert!(buckets_after(&before, "core-3#1") > 200, "{before}");

    for (pod, incarnation) in [("core-0", 1), ("core-1", 2), ("core-2", 5)] {
        let record = replica(pod, incarnation, "1.0.0");
        create_lease(&cluster, "zen-fabric", record).await;
    }
    create_lease(&cluster, "zen-fabric", replica("core-9", 1, "1.0.0")).await;
    create_lease(&cluster, "other", replica("core-8", 1, "2.0.0")).await;
    let out = cluster.run("ring show").await.quiet();
    assert_contains(&out, "core-0#1  a     100     Active  1.0.0  512");
    assert_contains(&out, "core-9#1  c     50      Joins   1.0.0  0");
    assert!(!out.contains("core-8"), "another fleet's: {out}");
    let out = parsed(cluster.run("ring diff -o json").await);
    let half = buckets_after(&out, "core-9#1");
    assert!((100..200).contains(&half), "half a share: {out}");

    // While an update rolls, the leader moves nothing for balance.
    let leases = cluster.api::<Lease>("zen-system");
    leases.delete_named("zen-fabric-member-core-9").await;
    create_lease(&cluster, "zen-fabric", replica("core-9", 1, "1.0.1")).await;
    let out = parsed(cluster.run("ring diff -o json").await);
    assert_eq!(buckets_after(&out, "core-9#1"), 0, "{out}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flags_override_environment() {
    let cluster = Cluster::new().await;
    let mut other = map();
    other["metadata"] = json!({ "name": "blue", "namespace": "team-a" });
    create::<ShardMap>(&cluster.client, "team-a", other).await;
    let environment = [
        ("KUBECONFIG", &*cluster.kubeconfig),
        ("ZEN_FABRIC_FLEET", "blue"),
        ("ZEN_FABRIC_NAMESPACE", "team-a"),
    ];
    let run = async |line: &str| zen_fabric_with(line, &environment, "").await;
    run("ring show").await.quiet();
    for (flags, map) in [
        ("--fleet green", "team-a/green"),
        ("--namespace zen-system", "zen-system/blue"),
    ] {
        let missing = run(&format!("ring show {flags}")).await;
        missing.complains(1, &format!("there is no ShardMap {map}"));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unknown_loads_are_null() {
    let files = Files::new();
    let today = files.write("today.yaml", yaml(&map()));
    let run = async |line: &str| zen_fabric(&format!("ring {line} --file {today}")).await;
    let shown = parsed(run("show -o json").await);
    let first = &shown["replicas"][0];
    for field in ["ingestors", "bound", "build"] {
        assert_eq!(first.get(field), Some(&Value::Null), "{field}: {first}");
    }
    let explained = parsed(run("explain 7 -o json").await);
    assert!(explained["choices"][0]["load"].is_null(), "{explained}");
    assert!(explained["choices"][0]["bound"].is_null(), "{explained}");
    let text = run("explain 7").await.quiet();
    assert_contains(&text, ", carries - of at most -");
    let preview = parsed(run("preview --add 1 -o json").await);
    assert!(preview["moved"]["ingestors"].is_null(), "{preview}");
    assert!(preview["moves"][0]["ingestors"].is_null(), "{preview}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_map_names_its_field() {
    let cluster = Cluster::new().await;
    let mut odd = map();
    odd["spec"]["assignments"][1]["epochs"] = json!({ "12": "3,512-1023" });
    store_map(&cluster, odd).await;
    let why = "spec.assignments[1].epochs[12]: bucket 3 is also core-0#1's";
    cluster.run("ring show").await.fails(1, why);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_files() {
    let files = Files::new();
    let today = files.write("today.yaml", yaml(&map()));
    let mut next = map();
    next["spec"]["version"] = 42.into();
    next["spec"]["assignments"] = json!([
        { "owner": "core-0#1", "epochs": { "7": "0-2,5-511" } },
        { "owner": "core-1#2", "epochs": { "12": "512-1023" } },
        { "owner": "core-2#5", "epochs": { "42": "3-4" } },
    ]);
    next["spec"]["moves"] = json!([]);
    let later = files.write("later.yaml", yaml(&next));

    let run = async |line: &str| zen_fabric(&format!("ring {line} --file {today}")).await;

    let out = zen_fabric(&format!("ring diff {today} {later}")).await.ok();
    let moves = "2 buckets with - Ingestors move.\n\ncore-0#1 → core-2#5: 2 buckets with - Ingestors: 3-4\n";
    assert!(out.starts_with(moves), "{out}");
    let same = run(&format!("diff {today}")).await.quiet();
    assert!(same.starts_with("Nothing moves."), "{same}");

    let out = zen_fabric_with("ring show --file -", &[], &yaml(&map())).await;
    let idle = "core-2#5  -     100     Active  -      0        -          -";
    out.prints(0, idle);

    let out = run("explain 3").await.quiet();
    let head =
        "Bucket:  3\nOwner:   core-0#1, since version 7.\nWhy:     it is on its way to core-2#5";
    assert!(out.starts_with(head), "{out}");

    for (line, expected) in [
        ("preview --without core-1", "core-1#2 → core-0#1"),
        ("preview --add 1", "→ core-3#1"),
        ("preview --zone-down a", "core-0#1 → core-"),
    ] {
        assert_contains(&run(line).await.quiet(), expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mistakes_are_explained() {
    let files = Files::new();
    let today = files.write("today.yaml", yaml(&map()));
    let other = files.write("other.yaml", yaml(&json!({ "kind": "ConfigMap" })));
    let gone = files.path("gone.yaml");
    let check = async |line: String, code, why: &str| zen_fabric(&line).await.fails(code, why);
    for (flags, why) in [
        (format!("--file {gone}"), "read "),
        (format!("--file {other}"), "it has no `kind: ShardMap`"),
        (String::new(), "no kubeconfig: name one with --kubeconfig"),
        (format!("--kubeconfig {gone}"), "read the kubeconfig"),
    ] {
        check(format!("ring show {flags}"), 1, why).await;
    }
    let changes = "--without <POD>|--add <NUMBER>|--zone-down <ZONE>";
    let cores = "there are: core-0, core-1, core-2";
    for (line, code, why) in [
        ("show --kubeconfig gone", 2, "cannot be used with"),
        ("explain 1024", 1, "nor a bucket from 0 to 1023"),
        ("explain no-uid", 1, "is neither NAMESPACE/NAME"),
        ("explain a/b", 1, "give the Ingestor's UID"),
        (
            "explain 1024 -n a --fleet b --admin-url c",
            1,
            "nor a bucket",
        ),
        ("explain 1024 -n a --data-dir b", 1, "nor a bucket"),
        (
            "explain 1 --data-dir a --admin-url b",
            2,
            "cannot be used with",
        ),
        ("gateways -n a --admin-url b", 2, "cannot be used with"),
        ("preview", 2, changes),
        ("preview --add 1 --zone-down a", 2, "cannot be used with"),
        ("preview --without core-9", 1, cores),
        ("preview --add 0", 2, "0 is not in 1..=100"),
    ] {
        check(format!("ring {line} --file {today}"), code, why).await;
    }
}
