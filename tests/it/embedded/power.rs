//! Tests the embedded API on a simulated disk whose power is cut: every write that was confirmed or shown to a
//! client is still there afterwards.

use std::{
    collections::BTreeMap,
    panic::AssertUnwindSafe,
    sync::{Arc, Mutex},
};

use base::{
    tasks::Tasks,
    testing::{
        disk::{Faults, SimDisk},
        seeded::Seeded,
    },
    time::SystemClock,
};
use embedded::{Error, Handle, LogMistake, LogSettings, Server};
use futures::FutureExt as _;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, ResourceExt as _,
    api::{ListParams, PostParams},
};
use serde_json::json;

use crate::common::{PATIENCE, until};

/// Names of the objects in the test. For each name, one client writes the object repeatedly.
const NAMES: [&str; 4] = ["a", "b", "c", "d"];

/// For each ConfigMap of the test, by name: the highest number in its data that the API has shown to a client, in
/// the answer to a write or a read. Clients only increase these numbers, so after a power cut the ConfigMap must
/// have this number or a higher one.
type Shown = Arc<Mutex<BTreeMap<String, u64>>>;

fn note_shown(shown: &Shown, object: &ConfigMap) {
    let mut shown = shown.lock().unwrap();
    let at = shown.entry(object.name_any()).or_default();
    *at = (*at).max(number(object));
}

fn number(object: &ConfigMap) -> u64 {
    object.data.as_ref().unwrap()["n"].parse().unwrap()
}

fn start(disk: &SimDisk, settings: LogSettings, tasks: &Tasks) -> Result<Handle, Error> {
    let disk = Arc::new(disk.clone());
    Server::on_disk(disk, settings, Arc::new(SystemClock), tasks)
}

fn api(server: &Handle) -> Api<ConfigMap> {
    Api::default_namespaced(server.client())
}

/// Writes increasing numbers to the object `name` until the simulated disk fails.
async fn write_until_failure(api: Api<ConfigMap>, name: &'static str, shown: Shown) {
    let Ok(there) = api.get_opt(name).await else {
        return;
    };
    let mut n = there.as_ref().map_or(0, number);
    let mut there = there.is_some();
    loop {
        n += 1;
        let data = json!({ "metadata": { "name": name }, "data": { "n": n.to_string() } });
        let object: ConfigMap = serde_json::from_value(data).unwrap();
        let written = if there {
            api.replace(name, &PostParams::default(), &object).await
        } else {
            api.create(&PostParams::default(), &object).await
        };
        let Ok(written) = written else { return };
        there = true;
        note_shown(&shown, &written);
    }
}

async fn read_until_failure(api: Api<ConfigMap>, shown: Shown) {
    while let Ok(list) = api.list(&ListParams::default()).await {
        for object in &list.items {
            note_shown(&shown, object);
        }
        tokio::task::yield_now().await;
    }
}

/// Starts the embedded API several times on one simulated disk, and checks that no confirmed write is lost. Each
/// run ends with a power cut or with the end of the process. `mistake` is a deliberate mistake in the API's code,
/// which this check must find.
async fn run_with_power_cuts(seed: u64, mistake: Option<LogMistake>) {
    let mut choices = Seeded::new(seed);
    let disk = SimDisk::new(choices.bits());
    let settings = LogSettings {
        compact_from: 3_000,
        mistake,
    };
    let shown = Shown::default();
    for _ in 0..4 {
        disk.set_faults(Faults {
            crash_after: Some(choices.below(90)),
            sync: if choices.chance(20) { 5 } else { 0 },
            // While the API runs it creates only the new file of a compaction, so this makes compactions fail.
            create: if choices.chance(30) { 50 } else { 0 },
            ..Faults::default()
        });
        let tasks = Tasks::new();
        let started = start(&disk, settings, &tasks);
        if let Ok(server) = started {
            let writes = NAMES.map(|name| write_until_failure(api(&server), name, shown.clone()));
            let all = futures::future::join_all(writes);
            tokio::join!(all, read_until_failure(api(&server), shown.clone()));
        }
        tasks.stop(PATIENCE).await.unwrap();
        disk.set_faults(Faults::default());
        // Otherwise only the process has ended, and the disk keeps what was written but not synced.
        if choices.chance(70) {
            disk.crash();
        }
    }
    disk.crash();
    let tasks = Tasks::new();
    let server = start(&disk, settings, &tasks).expect("the log opens");
    let api = api(&server);
    let shown = shown.lock().unwrap().clone();
    for (name, n) in shown {
        let object = api.get_opt(&name).await.unwrap();
        let stored = object.as_ref().map_or(0, number);
        assert!(stored >= n, "{name} was shown with {n}, and is {stored}");
    }
    tasks.stop(PATIENCE).await.unwrap();
}

#[tokio::test]
async fn shown_writes_survive_power_cuts() {
    for seed in 0..60 {
        run_with_power_cuts(seed, None).await;
    }
}

async fn put(api: &Api<ConfigMap>, n: u64) -> kube::Result<ConfigMap> {
    let data = json!({
        "metadata": { "name": "a" },
        "data": { "n": n.to_string(), "size": "x".repeat(500) },
    });
    let object: ConfigMap = serde_json::from_value(data).unwrap();
    match api.replace("a", &PostParams::default(), &object).await {
        Err(kube::Error::Api(status)) if status.code == 404 => {
            api.create(&PostParams::default(), &object).await
        }
        answer => answer,
    }
}

#[tokio::test]
async fn full_disk_is_reported() {
    let disk = SimDisk::new(1);
    let settings = LogSettings {
        compact_from: 6_000,
        mistake: None,
    };
    let tasks = Tasks::new();
    let server = start(&disk, settings, &tasks).unwrap();
    let api = api(&server);
    let files = || disk.files().into_iter().map(|(name, _)| name);
    let size = || -> usize { disk.files().iter().map(|(_, size)| size).sum() };
    // The new file of a compaction can't be created.
    disk.set_faults(Faults {
        create: 100,
        ..Faults::default()
    });
    for n in 1..60 {
        put(&api, n).await.unwrap();
    }
    assert!(size() > 40_000, "{}", size());
    assert_eq!(server.failure(), None);
    disk.set_faults(Faults::default());
    for n in 60..80 {
        put(&api, n).await.unwrap();
    }
    until("the file is compacted", || size() <= 30_000).await;
    assert_eq!(files().collect::<Vec<_>>(), ["objects.log"]);
    // The disk has no room left.
    disk.set_faults(Faults {
        capacity: Some(0),
        ..Faults::default()
    });
    put(&api, 80).await.unwrap_err();
    server.broken().cancelled().await;
    assert!(server.failure().is_some());
    // After the disk is repaired and the API started again, it has everything that was answered.
    tasks.stop(PATIENCE).await.unwrap();
    disk.set_faults(Faults::default());
    disk.crash();
    let tasks = Tasks::new();
    let server = start(&disk, settings, &tasks).unwrap();
    let api = self::api(&server);
    assert!(number(&api.get("a").await.unwrap()) >= 79);
    tasks.stop(PATIENCE).await.unwrap();
}

#[tokio::test]
#[ignore = "plants mistakes: make test-long"]
async fn planted_mistakes_are_found() {
    for mistake in [
        LogMistake::NoSync,
        LogMistake::ShowEarly,
        LogMistake::RenameEarly,
    ] {
        let mut found = None;
        for seed in 0..500 {
            let run = AssertUnwindSafe(run_with_power_cuts(seed, Some(mistake))).catch_unwind();
            if run.await.is_err() {
                found = Some(seed);
                break;
            }
        }
        let seed = found.unwrap_or_else(|| panic!("{mistake:?} was not found"));
        println!("{mistake:?}: found by history {seed}");
    }
}
