//! Sends entries in batches until each is acknowledged. No two requests have the same envelope, and each has a
//! grouping of its own.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use http::{HeaderMap, Request};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use crate::simulation::{
    cluster::{API_KEY, BANK, HOOK},
    fleet::Fleet,
    ledger::Sent,
    pod::Pod,
    traffic::{SMALL, body_of, path},
};

/// Time after which a sender gives a request up.
const PATIENCE: Duration = Duration::from_secs(5);

/// A batch has at most so many entries that wait for their 2xx, and so many that have had it.
const WAITING_ENTRIES: usize = 6;
const ACKNOWLEDGED_ENTRIES: usize = 3;

/// The fate of all senders' batches.
#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) batches: usize,
    pub(super) batches_by_gateway: BTreeMap<String, usize>,
    /// Those with an entry that was sent before.
    pub(super) repeats: usize,
    pub(super) unanswered: usize,
    pub(super) kills: usize,
    /// The Ingestors that have refused a batch, and their reasons.
    pub(super) refusals: BTreeSet<(&'static str, String)>,
}

pub(super) struct BatchSender<'a> {
    fleet: &'a Fleet,
    pub(super) ingestor: &'static str,
    counts: &'a Mutex<Counts>,
    /// Each entry has one of these.
    sizes: &'static [usize],
    /// `None`: a load balancer chooses.
    gateway_index: Option<usize>,
    may_hang_up: bool,
}

impl<'a> BatchSender<'a> {
    pub(super) fn new(fleet: &'a Fleet, ingestor: &'static str, counts: &'a Mutex<Counts>) -> Self {
        Self {
            fleet,
            ingestor,
            counts,
            sizes: &[SMALL],
            gateway_index: None,
            may_hang_up: false,
        }
    }

    pub(super) fn with_sizes(self, sizes: &'static [usize]) -> Self {
        Self { sizes, ..self }
    }

    pub(super) fn only_to(mut self, index: usize) -> Self {
        self.gateway_index = Some(index);
        self
    }

    pub(super) fn that_may_hang_up(mut self) -> Self {
        self.may_hang_up = true;
        self
    }

    /// Adds entries to the ledger, and returns their numbers.
    pub(super) fn new_entries(&self, count: usize) -> Vec<usize> {
        let new_entry = |_| {
            let number = self.fleet.new_event(BANK, self.ingestor);
            let entry = &mut self.fleet.ledger.lock().0[number];
            entry.is_entry = true;
            entry.body_bytes = self.sizes[self.fleet.random.index(self.sizes.len())];
            number
        };
        (0..count).map(new_entry).collect()
    }

    /// Each batch has the oldest entries without a 2xx. Every second one begins with some that have had it, as after a
    /// lost response.
    pub(super) async fn send_steadily(self) {
        let (random, is_ordered) = (&self.fleet.random, self.ingestor != HOOK);
        let (mut entries, mut acknowledged) = (Vec::new(), 0_usize);
        loop {
            // A key's ordered entries leave one at a time, and must not pile up.
            sleep(random.millis(0, if is_ordered { 800 } else { 300 })).await;
            let chosen = self.gateway_index.map(|it| self.fleet.pod(it));
            let Some(pod) = chosen.or_else(|| self.fleet.ready_pod()) else {
                continue;
            };
            let end = acknowledged + 1 + random.index(WAITING_ENTRIES);
            entries.extend(self.new_entries(end.saturating_sub(entries.len())));
            let repeated = random.index(2) * (1 + random.index(ACKNOWLEDGED_ENTRIES));
            let mut list = entries[acknowledged.saturating_sub(repeated)..end].to_vec();
            if !is_ordered {
                let first = random.index(list.len());
                list.rotate_left(first);
            }
            if self.post(pod, &list).await {
                acknowledged = end;
            }
        }
    }

    /// Sends one batch, and returns whether it is acknowledged.
    pub(super) async fn post(&self, pod: Arc<Pod>, list: &[usize]) -> bool {
        let (id, request) = self.begin_request(&pod, list);
        let random = &self.fleet.random;
        let hang_up_after = if self.may_hang_up && random.below(4) == 0 {
            random.millis(0, 100)
        } else {
            PATIENCE
        };
        // A gateway notices a closed connection only while it runs, so the request is dropped inside its process.
        let process = pod.process.clone();
        let accepting =
            async move { timeout(hang_up_after, pod.gateway.accept(request, &id)).await };
        let answer = timeout(PATIENCE, tokio::spawn(process.run(accepting))).await;
        let Ok(Ok(Ok(result))) = answer else {
            self.counts.lock().unanswered += 1;
            return false;
        };
        let ledger = &mut self.fleet.ledger.lock().0;
        for number in list {
            let entry = &mut ledger[*number];
            match &result {
                Ok(()) => {
                    entry.acknowledged_at = entry.acknowledged_at.or(Some(self.fleet.elapsed()))
                }
                Err(why) => entry.refusal = Some(why.clone()),
            }
        }
        let refusal = result.clone().err().map(|why| (self.ingestor, why));
        self.counts.lock().refusals.extend(refusal);
        result.is_ok()
    }

    /// Counts a request and notes its gateway in the ledger. Returns it with its id.
    fn begin_request(&self, pod: &Pod, list: &[usize]) -> (String, Request<bytes::Bytes>) {
        let (ledger, mut counts) = (&mut self.fleet.ledger.lock().0, self.counts.lock());
        let was_sent = |number: &usize| !ledger[*number].gateway.is_empty();
        counts.repeats += usize::from(list.iter().any(was_sent));
        counts.batches += 1;
        *counts
            .batches_by_gateway
            .entry(pod.name.clone())
            .or_default() += 1;
        let id = format!("batch-{}", counts.batches);
        let mut events = Vec::new();
        for number in list {
            let entry = &mut ledger[*number];
            entry.gateway.clone_from(&pod.name);
            let text = text_of(*number, entry);
            events.push(
                json!({ "attempt": counts.batches, "customer": entry.customer, "text": text }),
            );
        }
        let request = Request::post(path(BANK, self.ingestor))
            .header("content-type", "application/json")
            .header("x-api-key", API_KEY)
            .header("idempotency-key", &id);
        let body = json!({ "batch": id, "events": events }).to_string();
        (id, request.body(body.into()).unwrap())
    }
}

fn text_of(number: usize, entry: &Sent) -> String {
    String::from_utf8(body_of(number, entry)).unwrap()
}

/// Notes a request that a service has got for an entry. It must have a batch of that entry alone, in its envelope.
pub(in crate::simulation) fn note_part(
    number: usize,
    entry: &mut Sent,
    headers: &HeaderMap,
    body: &[u8],
) {
    let part: Value = serde_json::from_slice(body).unwrap_or_default();
    let events = &part["events"];
    entry.is_altered |= !part["batch"].is_string()
        || events[0]["text"] != text_of(number, entry)
        || !events[1].is_null();
    let header = |name: &str| headers[name].to_str().unwrap().to_owned();
    let id = (header("zen-ingestor"), header("webhook-id"));
    entry.webhook_ids.insert(id);
}
