//! Sends events to the team of the production guide as GitHub does: it waits 10 s, and never retries.

mod tally;

use std::{sync::Arc, time::Duration};

use base::tasks::Tasks;
use harness::{
    clock::Moment, error::Result, ledger::count, receiver::Receiver, sender::HttpClient,
};
use http::StatusCode;
use parking_lot::Mutex;
use rand::random_range;
use serde_json::json;
use tokio::time::sleep;

pub(crate) use self::tally::{Event, Tally};
use crate::shell::until;

/// Share of the events that are ordered, and the number of their keys.
const ORDERED: f64 = 0.4;
const KEYS: u8 = 5;

/// An event counts as lost after this time, which is over twice what Kubernetes needs to notice a dead node.
const ARRIVED_WITHIN: Duration = Duration::from_mins(2);

/// The events of all senders, in the order of their numbers.
#[derive(Clone, Default)]
pub(crate) struct Traffic(Arc<Mutex<Vec<Event>>>);

impl Traffic {
    /// Waits until the Ingress serves `host`, and sends to it until the returned tasks are stopped.
    pub(crate) async fn send(&self, host: &'static str, per_second: u32) -> Result<Tasks> {
        let client = HttpClient::default();
        until(&format!("{host} leads to the gateways"), async || {
            let status = client.status_unsigned(&url(host, "orders")).await;
            Ok(status.is_ok_and(|it| it == StatusCode::UNAUTHORIZED))
        })
        .await?;
        let tasks = Tasks::new();
        let (traffic, requests, stop) = (self.clone(), tasks.clone(), tasks.token());
        tasks.spawn("sender", async move {
            let mut ticks = tokio::time::interval(Duration::from_secs(1) / per_second);
            while stop.run_until_cancelled(ticks.tick()).await.is_some() {
                requests.spawn_contained("event", traffic.clone().send_one(client.clone(), host));
            }
        });
        Ok(tasks)
    }

    async fn send_one(self, client: HttpClient, host: &'static str) {
        // A fixed pattern could fall in step with the proxy's round robin.
        let key = rand::random_bool(ORDERED).then(|| random_range(0..KEYS));
        let index = {
            let mut events = self.0.lock();
            let index = events.len();
            events.push(Event {
                number: count(index),
                host,
                key,
                sent: Moment::now(),
                ..Event::default()
            });
            index
        };
        let url = url(host, if key.is_some() { "orders" } else { "github" });
        let body = json!({ "number": index, "key": key.map(|it| it.to_string()) });
        let failure = client
            .send_body(&url, count(index), body.to_string().into())
            .await;
        let event = &mut self.0.lock()[index];
        event.acknowledged = failure.is_none().then(Moment::now);
        event.failure = failure;
    }

    /// Waits for the answers and arrivals of the events that were sent from `since` until now, and returns them.
    pub(crate) async fn tally(&self, since: Moment, receivers: &[&Receiver]) -> Tally {
        let end = Moment::now();
        loop {
            let mut events = self.0.lock().clone();
            events.retain(|event| (since..end).contains(&event.sent));
            for receiver in receivers {
                let received = receiver.received.lock();
                for event in &mut events {
                    if let Some(arrival) = received.arrivals.get(&event.number) {
                        event.note_arrival(arrival.first_at);
                        for at in &arrival.repeated_at {
                            event.note_arrival(*at);
                        }
                    }
                }
            }
            if events.iter().all(Event::is_settled) || end.elapsed() > ARRIVED_WITHIN {
                return Tally(events);
            }
            sleep(Duration::from_millis(500)).await;
        }
    }
}

fn url(host: &str, ingestor: &str) -> String {
    format!("http://{host}/hooks/shop/{ingestor}")
}
