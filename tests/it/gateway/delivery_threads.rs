//! Tests that deliveries don't depend on the threads that serve senders.

use std::{
    sync::{Arc, Mutex, mpsc},
    time::Duration,
};

use api::Destination;
use base::{tasks::Tasks, testing::disk::SimDisk};
use gateway::{Gateway, PreparedGateway, Surroundings};
use journal::{
    port::Endpoints as _,
    wal::{self, Wal},
};
use ops::ready::Readiness;
use serde_json::json;
use testbed::recorder::Recorder;

use super::world::{BODY, World, loopback};
use crate::common::{PATIENCE, api::ApiExt as _, until};

/// The test's one thread serves the senders, so waiting on it without `await` starves them and all beside them.
#[tokio::test]
async fn a_backlog_is_delivered_while_senders_take_all_of_their_threads() {
    let (release, released) = mpsc::channel::<()>();
    let (arrived, arrivals) = mpsc::channel();
    let released = Mutex::new(released);
    let service = Recorder::start(None, move |_| {
        arrived.send(()).ok();
        // Holds the first request until `release` is dropped.
        released.lock().unwrap().recv_timeout(PATIENCE).ok();
    });
    let service = service.unwrap();

    let world = World::new().await;
    let destination = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": "billing" },
        "spec": { "http": { "url": format!("{}/", service.url), "concurrency": 1, "timeout": "60s" } },
    });
    world.api::<Destination>().create_from(destination).await;
    let uid = world.github().await;
    let output = json!({ "output": { "destinations": [{ "name": "billing" }] } });
    world.edit("github", output).await;

    let mut options = loopback();
    options.fetch.resolver = Arc::new(fetch::SystemResolver);
    options.receivers = vec!["127.0.0.1/32".parse().unwrap()];
    options.has_delivery_threads = true;
    let (disk, clock) = (Arc::new(SimDisk::new(1)), world.clock.clone());
    let journal = Wal::open_on(disk, wal::Options::default(), clock.clone(), 1).unwrap();
    let (readiness, tasks) = (Readiness::new(), Tasks::new());
    let surroundings = Surroundings {
        client: world.client.clone(),
        journal: journal.clone(),
        clock,
        registry: &prometheus::Registry::new(),
        readiness: &readiness,
        tasks: &tasks,
    };
    let prepared = PreparedGateway::of(options).await.unwrap();
    let serving = Gateway::serve(prepared, surroundings);
    let gateway = serving.await.unwrap();
    until("the gateway is ready", || {
        readiness.failing_checks().is_empty()
    })
    .await;

    for id in ["first", "second", "third"] {
        let response = world.deliver_to(gateway.address(), id, BODY).await;
        assert_eq!(response.status, 202);
    }
    until("the first event arrives", || arrivals.try_recv().is_ok()).await;
    drop(release);
    for _ in 0..2 {
        arrivals.recv_timeout(PATIENCE).unwrap();
    }

    // The queue belongs to the gateway's tasks, so a stop waits for its last marks.
    tasks.stop(Duration::from_mins(1)).await.unwrap();
    assert_eq!(journal.tally(&uid.forward_queue("billing")).backlog, 0);
}
