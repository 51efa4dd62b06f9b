//! Measures what tells the machine from the product in the rows of Observations: how soon a bare client's
//! Observations are visible (the floor), and how far the cores lower their limit of writes.

use std::{sync::Arc, time::Duration};

use api::annotations;
use base::tasks::Tasks;
use futures::{StreamExt as _, TryStreamExt as _};
use harness::{
    clock::{Moment, millis},
    error::{Attempt as _, Error, Result},
    objects::{OBSERVATIONS, Objects},
    report::{Measured, format_number, percentile},
    sender::HttpClient,
};
use ops::samples::Samples;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::visible::{Arrivals, all_seen, watch_namespace};
use crate::{
    generator::Window,
    rig::{Rig, float},
};

/// Namespace of the bare client.
pub(super) const BARE: &str = "bare";

/// Maximum number of a client's parallel requests.
pub(super) const AT_ONCE: usize = 64;

/// Interval between two reads of the cores' limits of writes.
const READ_LIMIT_EVERY: Duration = Duration::from_millis(500);

/// Events that are due at even intervals, whatever was answered.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpenLoop {
    pub(super) per_second: u64,
    pub(super) window: Window,
}

impl OpenLoop {
    /// Calls `cause` for each event when it is due, which returns the event's id. Returns the milliseconds from then
    /// until the id is `seen`, for the events after the warm-up.
    pub(super) async fn waits(
        self,
        seen: &Arrivals,
        cause: impl AsyncFn(u64) -> Result<String>,
    ) -> Result<Samples> {
        let (begun, window) = (Moment::now(), self.window);
        let count = self.per_second * (window.warm_up + window.measure).as_secs();
        let events = futures::stream::iter(0..count).map(async |number| -> Result<_> {
            let offset = Duration::from_secs_f64(float(number) / float(self.per_second));
            let due = begun.after(offset);
            tokio::time::sleep(due.since(Moment::now())).await;
            Ok((cause(number).await?, due))
        });
        let events: Vec<(String, Moment)> = events.buffered(AT_ONCE).try_collect().await?;
        all_seen(seen, events.len()).await?;
        let (seen, measured_from) = (seen.lock(), begun.after(window.warm_up));
        let measured = events.iter().filter(|(_, due)| *due >= measured_from);
        let wait = |(id, due): &(String, Moment)| match seen.get(id) {
            Some(at) => Ok(millis(at.since(*due))),
            None => Err(Error::new(format!("find the Observation of {id}"))),
        };
        measured.map(wait).collect()
    }

    /// Returns the waits of a bare client that creates each event's Observation itself, after its call of `before`. It
    /// takes a third of the row's time. A new API server is slow at first, so this also warms it up for the row.
    pub(super) async fn floor(
        mut self,
        bare: &Objects,
        before: impl AsyncFn(u64) -> Result<()>,
    ) -> Result<Samples> {
        self.window.measure /= 3;
        let (seen, tasks) = (Arrivals::default(), Tasks::new());
        watch_namespace(bare, BARE, &seen, &tasks);
        let create = async |number: u64| -> Result<String> {
            before(number).await?;
            let id = format!("bare-{number:020}");
            bare.create(OBSERVATIONS, &observation(&id)).await?;
            Ok(id)
        };
        let waits = self.waits(&seen, create).await;
        tasks.stop(Duration::from_secs(1)).await.ok();
        waits
    }
}

/// Returns an Observation with the fields that a core writes for a webhook's event.
fn observation(id: &str) -> Value {
    json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
        "metadata": {
            "name": id,
            "labels": { "zen.io/event": "e".repeat(20), "zen.io/source": BARE },
            "annotations": {
                (annotations::EVENT_ID): id,
                (annotations::INGESTOR_UID): "0".repeat(36),
                (annotations::PAYLOAD): "0".repeat(64),
                (annotations::RECEIVED_AT): "2026-01-01T00:00:00.000Z",
                (annotations::RECORD): "00000000/1000/0",
            },
        },
        "spec": {
            "category": "operations", "severity": "info", "source": BARE, "eventType": "github_push", "count": 1,
            "detectedAt": "2026-01-01T00:00:00Z", "resource": { "kind": "Repository", "name": "shop/web" },
        },
    })
}

/// The smallest limit of writes that any core has shown so far.
pub(super) struct SmallestLimit(Arc<Mutex<Option<u64>>>);

impl SmallestLimit {
    /// Reads the cores' metrics again and again until `tasks` stop.
    pub(super) fn watch(rig: &Rig, tasks: &Tasks) -> Result<Self> {
        let (urls, stop) = (rig.admin_urls_of_cores()?, tasks.token());
        let smallest = Arc::new(Mutex::new(None));
        let found = Arc::clone(&smallest);
        tasks.spawn("limit of writes", async move {
            let client = HttpClient::default();
            while !stop.is_cancelled() {
                for url in &urls {
                    let limit = client.metric(url, "zen_fabric_engine_writes_limit").await;
                    // A core shows 0 until it has joined the fleet.
                    if let Ok(Some(limit @ 1..)) = limit {
                        let mut found = found.lock();
                        *found = Some(found.map_or(limit, |before: u64| before.min(limit)));
                    }
                }
                tokio::time::sleep(READ_LIMIT_EVERY).await;
            }
        });
        Ok(Self(smallest))
    }

    fn get(&self) -> Result<u64> {
        let smallest = *self.0.lock();
        smallest.ok_or_else(|| Error::new("read a core's limit of writes"))
    }
}

/// Adds the floor, the smallest limit of writes and the API server's version to a result, so that the page shows them.
pub(super) async fn with_conditions(
    mut measured: Measured,
    rig: &Rig,
    floor: &Samples,
    limit: &SmallestLimit,
) -> Result<Measured> {
    let version = rig.load.client().apiserver_version().await;
    let version = version.attempt("read the API server's version")?;
    let [p50, p95] = [50, 95].map(|it| format_number(percentile(floor, it)));
    measured.result = format!(
        "{}; a bare client has p50 {p50}, p95 {p95} ms; the smallest limit of writes is {}; kube-apiserver {}",
        measured.result,
        limit.get()?,
        version.git_version,
    );
    Ok(measured)
}
