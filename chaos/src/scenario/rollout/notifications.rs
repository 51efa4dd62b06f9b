//! Creates Observations, and notes when each reaches each `webhook` Destination.

use std::{collections::BTreeMap, ops::Range, sync::Arc, time::Duration};

use harness::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
    objects::{DESTINATIONS, OBSERVATIONS, Objects, eventually, is_ready, text},
};
use http::StatusCode;
use parking_lot::Mutex;
use serde_json::{Value, json};
use testbed::recorder::Recorder;

use crate::scenario::world::ARRIVED_WITHIN;

/// So many that the core and the gateway of a step mostly have one in common.
const RECEIVERS: usize = 16;

/// Pause between two Observations: a third of the goal for a notification's wait.
const INTERVAL: Duration = Duration::from_secs(1);

/// Times of arrival, by the Observation's UID and the Destination's path.
type Arrivals = BTreeMap<(String, String), Vec<Moment>>;

/// One Observation for one Destination.
pub(super) struct Notification {
    pub(super) created_at: Moment,
    pub(super) arrivals: Vec<Moment>,
}

impl Notification {
    /// Returns the time until the first arrival, without that in the `stalls`. `None`: it hasn't arrived.
    pub(super) fn wait_outside(&self, stalls: &[Range<Moment>]) -> Option<Duration> {
        let (from, until) = (self.created_at, *self.arrivals.first()?);
        let overlap = |it: &Range<Moment>| it.end.min(until).since(it.start.max(from));
        let stalled = stalls.iter().map(overlap).sum();
        Some(until.since(from).saturating_sub(stalled))
    }
}

pub(super) struct Notifications {
    objects: Objects,
    /// UID and time of each Observation.
    created: Mutex<Vec<(String, Moment)>>,
    arrivals: Arc<Mutex<Arrivals>>,
    _receiver: Recorder,
}

impl Notifications {
    /// Starts a receiver, creates its Destinations, and waits until they are ready.
    pub(super) async fn start(objects: &Objects) -> Result<Self> {
        let arrivals = Arc::<Mutex<Arrivals>>::default();
        let noted = Arc::clone(&arrivals);
        let receiver = Recorder::start(None, move |request| {
            let event: Value = serde_json::from_slice(request.body()).unwrap_or_default();
            let key = (text(&event, "/id").into(), request.uri().path().into());
            noted.lock().entry(key).or_default().push(Moment::now());
            StatusCode::OK
        });
        let receiver = receiver.attempt("start a receiver of notifications")?;
        for number in 0..RECEIVERS {
            let destination = json!({
                "apiVersion": "zen.watcher.io/v1", "kind": "Destination",
                "metadata": { "name": format!("notes-{number}") },
                "spec": { "webhook": { "url": format!("{}/{number}", receiver.url) } },
            });
            objects.create(DESTINATIONS, &destination).await?;
        }
        eventually("the Destinations are ready", ARRIVED_WITHIN, async || {
            let all = objects.list(DESTINATIONS).await?;
            let mut webhooks = all.iter().filter(|it| it["spec"]["webhook"].is_object());
            Ok(webhooks.all(is_ready))
        })
        .await?;
        Ok(Self {
            objects: objects.clone(),
            created: Mutex::default(),
            arrivals,
            _receiver: receiver,
        })
    }

    /// Creates Observations at a steady rate. Returns only on an error.
    pub(super) async fn create_steadily(&self) -> Error {
        let observation = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
            "metadata": { "generateName": "note-" },
            "spec": {
                "source": "chaos", "category": "operations", "severity": "high", "eventType": "note",
                "detectedAt": harness::clock::wall_clock(),
            },
        });
        loop {
            match self.objects.create(OBSERVATIONS, &observation).await {
                Ok(created) => {
                    let uid = text(&created, "/metadata/uid").to_owned();
                    self.created.lock().push((uid, Moment::now()));
                }
                Err(error) => return error,
            }
            tokio::time::sleep(INTERVAL).await;
        }
    }

    pub(super) fn all(&self) -> Vec<Notification> {
        let (created, arrivals) = (self.created.lock(), self.arrivals.lock());
        let mut all = Vec::new();
        for (uid, created_at) in created.iter() {
            for number in 0..RECEIVERS {
                let arrived = arrivals.get(&(uid.clone(), format!("/{number}")));
                all.push(Notification {
                    created_at: *created_at,
                    arrivals: arrived.cloned().unwrap_or_default(),
                });
            }
        }
        all
    }

    /// Waits for the notifications of the Observations that exist by now. Returns how many haven't come, as a text.
    pub(super) async fn overdue(&self) -> Option<String> {
        let now = Moment::now();
        let is_missing = |it: &Notification| it.created_at <= now && it.arrivals.is_empty();
        let missing = || self.all().into_iter().filter(is_missing).count();
        let arrived = eventually("they arrive", ARRIVED_WITHIN, async || Ok(missing() == 0));
        let is_late = arrived.await.is_err();
        is_late.then(|| format!("{} are missing", missing()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_time_in_a_stall_is_excused() {
        let stalls = [Moment(100)..Moment(200), Moment(900)..Moment(950)];
        let wait = |created, arrived| {
            let notification = Notification {
                created_at: Moment(created),
                arrivals: vec![Moment(arrived), Moment(999)],
            };
            notification.wait_outside(&stalls).unwrap().as_micros()
        };
        let waits = [wait(10, 30), wait(90, 205), wait(110, 190), wait(150, 260)];
        assert_eq!(waits, [20, 15, 0, 60]);
    }
}
