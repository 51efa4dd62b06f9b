//! Measures the time from a webhook request until its Observation appears in a watch, with a real kube-apiserver.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{Observation, annotations};
use base::tasks::Tasks;
use futures::StreamExt as _;
use harness::{
    clock::{Moment, millis},
    endpoints::{LOAD, count_observations_of},
    error::Result,
    judge::judge,
    ledger::DeliveryId,
    objects::{Objects, eventually},
    report::{Bar, Measured},
};
use kube::{Api, ResourceExt as _, runtime::watcher};
use parking_lot::Mutex;

use super::floor::{BARE, OpenLoop, SmallestLimit, with_conditions};
use crate::{
    generator::{SendMode, Window},
    rig::{self, Bench, TIMEOUT, webhook},
};

const PER_SECOND: u32 = 200;
const WINDOW: Window = Window::seconds(5, 30);

/// Number of connections of the sender. One would do; with more, a slow answer does not delay the next request.
const CONNECTIONS: usize = 16;

/// Time at which each event was first seen somewhere, by its event id.
pub(super) type Arrivals = Arc<Mutex<BTreeMap<String, Moment>>>;

pub(super) async fn measure(bench: &Bench) -> Result<Vec<Measured>> {
    let rig = bench.start(rig::Api::Real, 1).await?;
    let bare = rig.load.in_namespace(BARE);
    bare.create_namespace().await?;
    let open_loop = OpenLoop {
        per_second: PER_SECOND.into(),
        window: WINDOW,
    };
    let floor = open_loop.floor(&bare, async |_| Ok(())).await?;
    let (seen, tasks) = (Arrivals::default(), Tasks::new());
    watch(&rig.load, &seen, &tasks);
    let mut sender = rig
        .create_endpoint(&webhook("load", None), CONNECTIONS)
        .await?;
    let limit = SmallestLimit::watch(&rig, &tasks)?;
    let outcome = sender.send(SendMode::Open(PER_SECOND), WINDOW)?;
    all_seen(&seen, sender.ledger.acknowledged()).await?;
    rig.until_drained().await?;
    tasks.stop(Duration::from_secs(1)).await.ok();
    // The list finds what a watch can't show: events with several Observations, and Observations that are gone.
    let counted = count_observations_of(&rig.load, &sender.ledger.targets).await?;
    let seen = numbers(&seen);
    let warm_up = open_loop.per_second * WINDOW.warm_up.as_secs();
    let waits = sender.ledger.since(warm_up).filter_map(|(number, event)| {
        event.acknowledged?;
        Some(millis(seen.get(&number)?.since(event.sent)))
    });
    let what = "POST to visible Observation at 200/s, real kube-apiserver";
    let measured = Measured::from_samples("visible", what, "ms", &waits.collect(), &Bar::p95(50.0));
    let measured = with_conditions(measured, &rig, &floor, &limit).await?;
    let measured = measured.without_errors(&outcome.errors);
    Ok(vec![measured.with_checks(&judge(&sender.ledger, &counted))])
}

/// Starts to record when the Observations of events appear in a watch.
pub(super) fn watch(load: &Objects, seen: &Arrivals, tasks: &Tasks) {
    watch_namespace(load, LOAD, seen, tasks);
}

pub(super) fn watch_namespace(objects: &Objects, namespace: &str, seen: &Arrivals, tasks: &Tasks) {
    let (seen, stop) = (Arc::clone(seen), tasks.token());
    let api: Api<Observation> = Api::namespaced(objects.client().clone(), namespace);
    tasks.spawn("watch", async move {
        let events = watcher(api, watcher::Config::default()).take_until(stop.cancelled());
        let mut events = std::pin::pin!(events);
        while let Some(event) = events.next().await {
            let Ok(watcher::Event::Apply(observation) | watcher::Event::InitApply(observation)) =
                event
            else {
                continue;
            };
            if let Some(id) = observation.annotations().get(annotations::EVENT_ID) {
                seen.lock().entry(id.clone()).or_insert_with(Moment::now);
            }
        }
    });
}

/// Waits until so many events were seen.
pub(super) async fn all_seen(seen: &Arrivals, count: usize) -> Result<()> {
    eventually("all events are seen", TIMEOUT, async || {
        Ok(seen.lock().len() >= count)
    })
    .await
}

fn numbers(seen: &Arrivals) -> BTreeMap<u64, Moment> {
    let seen = seen.lock();
    let all = seen.iter();
    all.filter_map(|(id, at)| Some((DeliveryId::number_of(id)?, *at)))
        .collect()
}
