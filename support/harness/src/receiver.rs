//! Service that receives forwarded events, and notes when each arrives.

use std::{collections::HashMap, net::SocketAddr, sync::Arc, time::Duration};

use axum::{Router, body::Bytes, extract::State};
use base::testing::seeded::Seeded;
use http::{HeaderMap, StatusCode};
use parking_lot::Mutex;
use serde_json::{Value, json};
use testbed::server::Server;

use crate::{
    clock::Moment,
    error::{Attempt as _, Result},
    ledger::DeliveryId,
};

/// Returns the status for the event with this number. `None`: the request gets no answer.
pub type Behavior = fn(u64) -> Option<StatusCode>;

/// Accepts every event, with the status that the load generator expects of a gateway.
pub const HEALTHY: Behavior = |_| Some(StatusCode::ACCEPTED);

type Shared = (Arc<Mutex<Received>>, Behavior);

/// An event that the receiver has accepted.
#[derive(Clone, Debug)]
pub struct Arrival {
    pub first_at: Moment,
    /// The times of all other arrivals.
    pub repeated_at: Vec<Moment>,
    pub times: u32,
    /// True if a repeat had another `webhook-id` than the first request.
    pub has_changed_id: bool,
    webhook_id: Vec<u8>,
}

#[derive(Debug, Default)]
pub struct Received {
    /// Number of accepted requests, also of those that carry no event of a sender.
    pub requests: u64,
    /// Time of each of them, in order.
    pub request_times: Vec<Moment>,
    /// Accepted events by their numbers in the sender's ledger.
    pub arrivals: HashMap<u64, Arrival>,
    /// Time of each first attempt that a [realistic receiver](Receiver::start_realistic) has failed.
    pub failed_at: HashMap<u64, Moment>,
}

impl Received {
    /// Returns when an event first came, also if a realistic receiver has failed it then.
    #[must_use]
    pub fn first_attempt(&self, number: u64) -> Option<Moment> {
        let accepted_at = self.arrivals.get(&number).map(|it| it.first_at);
        self.failed_at.get(&number).copied().or(accepted_at)
    }

    /// Returns true for the first attempt of every hundredth event, and notes its time.
    fn fail_once(&mut self, number: u64) -> bool {
        let fails = number.is_multiple_of(100) && !self.failed_at.contains_key(&number);
        if fails {
            self.failed_at.insert(number, Moment::now());
        }
        fails
    }

    /// Adds what another receiver has got. An event that both have got counts as repeated.
    pub fn merge(&mut self, other: &Self) {
        self.requests += other.requests;
        self.request_times.extend(&other.request_times);
        self.request_times.sort_unstable();
        for (number, theirs) in &other.arrivals {
            let entry = self.arrivals.entry(*number).and_modify(|own| {
                own.repeated_at.push(own.first_at.max(theirs.first_at));
                own.repeated_at.extend(&theirs.repeated_at);
                own.first_at = own.first_at.min(theirs.first_at);
                own.times += theirs.times;
                own.has_changed_id |= theirs.has_changed_id || own.webhook_id != theirs.webhook_id;
            });
            entry.or_insert_with(|| theirs.clone());
        }
    }
}

/// Keeps of each request only what a judge needs, since a run has millions.
#[derive(Debug)]
pub struct Receiver {
    pub address: SocketAddr,
    pub received: Arc<Mutex<Received>>,
    server: Server,
}

impl Receiver {
    /// Starts a receiver on a free port of the loopback interface.
    pub fn start(behavior: Behavior) -> Result<Self> {
        Self::serve(Router::new().fallback(receive), behavior)
    }

    /// Starts a receiver that takes 50 to 200 ms for a request, and fails 1 % of the events once.
    pub fn start_realistic() -> Result<Self> {
        Self::serve(Router::new().fallback(receive_realistically), HEALTHY)
    }

    fn serve(router: Router<Shared>, behavior: Behavior) -> Result<Self> {
        let received = Arc::<Mutex<Received>>::default();
        let state = (Arc::clone(&received), behavior);
        let router = router.with_state(state);
        let server = Server::start(router, None).attempt("start a receiver")?;
        Ok(Self {
            address: server.address(),
            received,
            server,
        })
    }

    /// Listens again on the same port, after [`Receiver::kill`].
    pub fn restart(&mut self) -> Result<()> {
        self.server.restart().attempt("start a receiver again")
    }

    /// Closes the port and all connections, whatever request they carry.
    pub fn kill(&mut self) {
        self.server.kill();
    }

    #[must_use]
    pub fn url(&self) -> String {
        format!("{}/", self.server.url())
    }

    /// Returns the manifest of a Destination that forwards to this receiver, and signs as GitHub does.
    #[must_use]
    pub fn destination(&self, name: &str) -> Value {
        let sign = json!({ "github": { "secretRef": { "name": "load" } } });
        json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Destination", "metadata": { "name": name },
            "spec": { "http": { "url": self.url(), "sign": sign } },
        })
    }
}

fn event_number(headers: &HeaderMap) -> Option<u64> {
    DeliveryId::number_of(headers.get("x-github-delivery")?.to_str().ok()?)
}

async fn receive_realistically(
    State((received, behavior)): State<Shared>,
    headers: HeaderMap,
    body: Bytes,
) -> (StatusCode, Bytes) {
    let number = event_number(&headers).unwrap_or_default();
    let fails = received.lock().fail_once(number);
    let response = if fails {
        (StatusCode::INTERNAL_SERVER_ERROR, Bytes::new())
    } else {
        receive(State((received, behavior)), headers, body).await
    };
    let millis = 50 + Seeded::new(number).below(151);
    tokio::time::sleep(Duration::from_millis(millis)).await;
    response
}

async fn receive(
    State((received, behavior)): State<Shared>,
    headers: HeaderMap,
    body: Bytes,
) -> (StatusCode, Bytes) {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let number = event_number(&headers);
    let Some(status) = behavior(number.unwrap_or_default()) else {
        return std::future::pending().await;
    };
    if !status.is_success() {
        return (status, Bytes::new());
    }
    let webhook_id = header("webhook-id").unwrap_or_default().as_bytes();
    let mut received = received.lock();
    received.requests += 1;
    received.request_times.push(Moment::now());
    if let Some(number) = number {
        let arrival = received.arrivals.entry(number).or_insert_with(|| Arrival {
            first_at: Moment::now(),
            repeated_at: Vec::new(),
            times: 0,
            has_changed_id: false,
            webhook_id: webhook_id.to_vec(),
        });
        if arrival.times > 0 {
            arrival.repeated_at.push(Moment::now());
        }
        arrival.times += 1;
        arrival.has_changed_id |= arrival.webhook_id != webhook_id;
    }
    let wants_reply = headers.contains_key("zen-reply-within");
    (status, if wants_reply { body } else { Bytes::new() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_hundredth_event_fails_once() {
        let mut received = Received::default();
        let attempts = (1..=200).chain(1..=200);
        let failed: Vec<u64> = attempts.filter(|it| received.fail_once(*it)).collect();
        assert_eq!(failed, [100, 200]);
        assert!(received.first_attempt(100).is_some());
        assert_eq!(received.first_attempt(101), None);
    }
}
