//! Sends events to the fleet, receives them for the teams' services, and notes both in the ledger.

use std::{
    sync::{Arc, LazyLock, atomic::Ordering::Relaxed},
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use http::{Request, Response};
use http_body_util::Full;
use regex::bytes::Regex;
use tokio::{task::JoinHandle, time::sleep};

use super::{
    batches::note_part,
    cluster::{API_KEY, AUDIT, BANK, MOODY, REJECTED},
    fleet::Fleet,
    ledger::Sent,
    pod::Pod,
};
use config::StoreCompression;
use outbound::testing::Receivers;

pub(super) const SMALL: usize = 100;

/// Size of the smallest body that a journal compresses. In a fleet that does so, all bodies have it.
const COMPRESSED_FROM: usize = 2_048;

/// Longer than a gateway waits for a delivery, before it asks for a second copy.
const SLOW_RESPONSE: Duration = Duration::from_secs(2);

/// Number of customers for whom events come at any time.
const CUSTOMERS: usize = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServiceState {
    Up,
    Down,
    /// They reject every third event for good.
    Picky,
    /// They take each event at once, and say so after [`SLOW_RESPONSE`].
    Slow,
    /// Only the audit fails, and says so after [`SLOW_RESPONSE`].
    AuditHangs,
}

pub(super) fn event_id(number: usize) -> String {
    format!("event-{number:08}")
}

pub(super) fn address_of(customer: usize) -> String {
    format!("customer-{customer}@example.com")
}

pub(super) fn path(team: &str, ingestor: &str) -> String {
    format!("/hooks/{team}/{ingestor}")
}

/// LZ4 replaces the second word by a reference, so only a reader that decompresses the body finds its number.
pub(super) fn body_of(number: usize, event: &Sent) -> Vec<u8> {
    let beginning = format!("payload payload {number} of {}", address_of(event.customer));
    let mut body = vec![b'.'; event.body_bytes];
    body[..beginning.len()].copy_from_slice(beginning.as_bytes());
    body
}

/// Returns the numbers of the events whose body begins somewhere in these bytes.
pub(super) fn payloads_in(bytes: &[u8]) -> impl Iterator<Item = usize> {
    static BEGINNING: LazyLock<Regex> =
        LazyLock::new(|| Regex::new("payload ([0-9]+) of ").unwrap());
    let found = BEGINNING.captures_iter(bytes);
    found.map(|it| str::from_utf8(&it[1]).unwrap().parse().unwrap())
}

/// It also finds the number in a body that arrives compressed by mistake.
pub(super) fn number_in(body: &[u8]) -> usize {
    static NUMBER: LazyLock<Regex> = LazyLock::new(|| Regex::new("([0-9]+) of customer").unwrap());
    let found = NUMBER.captures(body).unwrap();
    str::from_utf8(&found[1]).unwrap().parse().unwrap()
}

impl Fleet {
    /// Adds an event to the ledger, and returns its number.
    pub(super) fn new_event(&self, team: &'static str, ingestor: &str) -> usize {
        let number = self.next_number();
        self.ledger.lock().0.push(Sent {
            team,
            ingestor: ingestor.to_owned(),
            customer: self.oldest_customer.load(Relaxed) + self.random.index(CUSTOMERS),
            sent_at: self.elapsed(),
            is_command: self.world().cluster.takes_commands(ingestor),
            ..Sent::default()
        });
        number
    }

    pub(super) fn next_number(&self) -> usize {
        self.ledger.lock().0.len()
    }

    pub(super) async fn post(&self, pod: &Pod, number: usize, bytes: usize) {
        let store = &self.world().config.store;
        let compresses = store.compression == StoreCompression::Lz4;
        let least_bytes = if compresses { COMPRESSED_FROM } else { 0 };
        self.ledger.lock().0[number].body_bytes = bytes.max(least_bytes);
        let event = self.ledger.lock().0[number].clone();
        let body = body_of(number, &event);
        let id = event_id(number);
        let mut request = Request::post(path(event.team, &event.ingestor))
            .header("content-type", "text/plain")
            .header("x-api-key", API_KEY)
            .header("customer", event.customer);
        if !event.lacks_id {
            request = request.header("idempotency-key", &id);
        }
        let began_at = self.elapsed();
        let accepting = pod.gateway.accept(request.body(body.into()).unwrap(), &id);
        let result = pod.process.run(accepting).await;
        let sent = &mut self.ledger.lock().0[number];
        sent.gateway.clone_from(&pod.name);
        sent.waited = sent.waited.max(self.elapsed() - began_at);
        match result {
            Ok(()) => sent.acknowledged_at = sent.acknowledged_at.or(Some(self.elapsed())),
            Err(why) => sent.refusal = Some(why),
        }
    }

    /// Sends a new event in the background.
    pub(super) fn send(
        self: &Arc<Self>,
        pod: Arc<Pod>,
        (team, ingestor): (&'static str, &str),
        bytes: usize,
    ) -> JoinHandle<()> {
        let fleet = Arc::clone(self);
        let number = self.new_event(team, ingestor);
        tokio::spawn(async move { fleet.post(&pod, number, bytes).await })
    }

    /// Sends small events to the bank's `ingestors` for ever. With `repeats`, each comes a second time, as after a lost
    /// response.
    pub(super) async fn send_steadily(self: &Arc<Self>, ingestors: &[&str], repeats: bool) -> ! {
        loop {
            sleep(self.random.millis(20, 400)).await;
            let Some((first, second)) = self.ready_pod().zip(self.ready_pod()) else {
                continue;
            };
            let fleet = Arc::clone(self);
            let number = self.new_event(BANK, ingestors[self.random.index(ingestors.len())]);
            tokio::spawn(async move {
                fleet.post(&first, number, SMALL).await;
                if repeats {
                    fleet.post(&second, number, SMALL).await;
                }
            });
        }
    }

    pub(super) fn set_services(&self, state: ServiceState) {
        *self.services.lock() = state;
    }
}

impl Receivers for Fleet {
    fn respond(
        &self,
        request: Request<Full<Bytes>>,
        _: Duration,
    ) -> BoxFuture<'_, Result<Response<Bytes>, fetch::Error>> {
        let (head, body) = request.into_parts();
        let body = body.into_inner().unwrap();
        let number = number_in(&body);
        let sent = &mut self.ledger.lock().0[number];
        sent.is_misdirected |= !head.uri.path().ends_with(sent.team);
        if sent.is_entry {
            note_part(number, sent, &head.headers, &body);
        } else {
            sent.is_altered |= body != body_of(number, sent);
        }
        let is_audit = head.uri.host().unwrap().starts_with(AUDIT);
        let state = *self.services.lock();
        let status = match state {
            ServiceState::Down => 503,
            ServiceState::AuditHangs if is_audit => 503,
            ServiceState::Picky if number.is_multiple_of(3) => {
                sent.was_rejected = true;
                REJECTED
            }
            _ => {
                let is_moody = head.headers["zen-ingestor"] == format!("{BANK}/{MOODY}");
                let arrivals = if is_moody || is_audit {
                    &mut sent.moody_arrivals
                } else {
                    &mut sent.arrivals
                };
                arrivals.push(self.elapsed());
                204
            }
        };
        let response = Response::builder().status(status).body(Bytes::new());
        let delay = match state {
            ServiceState::Slow => SLOW_RESPONSE,
            ServiceState::AuditHangs if is_audit => SLOW_RESPONSE,
            _ => Duration::from_millis(20),
        };
        sleep(delay).map(|()| Ok(response.unwrap())).boxed()
    }
}
