//! Sends Observations to the receivers that Destinations name.
//!
//! A core says which Observations, and the gateway finds out where to and in which form. So a core reads no
//! Secret, and can name no address.

#![cfg_attr(test, allow(clippy::nursery, clippy::pedantic, clippy::restriction))]

mod memory;
mod rate_limit;
mod redact;
mod request;

use std::{
    collections::HashMap,
    fmt,
    net::{Ipv4Addr, Ipv6Addr},
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use delivery::{Counts, Digest, Item, answer::Verdict, answer::verdict, formats::Style};
use fetch::{Bounds, Guard, KeepAlive};
use futures::{FutureExt as _, future::BoxFuture};
use http::{HeaderMap, Response, header};
use ipnet::{IpNet, Ipv4Net, Ipv6Net};
use k8s_openapi::api::core::v1::{Namespace, Secret};
use kube::{Client, ResourceExt as _};
use parking_lot::Mutex;
use tokio::{sync::oneshot, time::sleep};
use tracing::warn;

use self::{memory::Memory, rate_limit::RateLimit, request::Target};
use api::{Destination, annotations::DELIVER_TO, destination::ANSWER};
use base::{IngestorUid, tasks::Tasks, time::Clock};
use journal::outgoing::{Answer, NotSent, Sender, Sending};
use ops::kube::{call, date};

/// Maximum size of a receiver's response to a request with Observations, and maximum time until it is there. Slack
/// answers within a second.
const BOUNDS: Bounds = Bounds {
    bytes: 8 * 1_024,
    time: Duration::from_secs(15),
};

/// Maximum number of requests to receivers of Observations at once, each for another Destination.
const AT_ONCE: usize = 1_024;

/// Time for which a Destination and its Secret are used before they are read again. The connection to the
/// receiver is used no longer, so that its address is checked anew.
const READ_EVERY: Duration = Duration::from_secs(10);

/// Time without a message to a Destination after which the gateway forgets which Observations its receiver has.
const KNOWN_FOR: Duration = Duration::from_mins(20);

/// Interval at which idle connections are closed, and idle Destinations forgotten.
const SWEEP_EVERY: Duration = Duration::from_secs(5);

/// Networks of private addresses. A Namespace's annotation can allow receivers in them.
const PRIVATE: [IpNet; 5] = [
    v4(Ipv4Addr::new(10, 0, 0, 0), 8),
    v4(Ipv4Addr::new(172, 16, 0, 0), 12),
    v4(Ipv4Addr::new(192, 168, 0, 0), 16),
    // GKE's default range for Services, which looks public.
    v4(Ipv4Addr::new(34, 118, 224, 0), 20),
    IpNet::V6(Ipv6Net::new_assert(
        Ipv6Addr::new(0xfc00, 0, 0, 0, 0, 0, 0, 0),
        7,
    )),
];

const fn v4(address: Ipv4Addr, prefix: u8) -> IpNet {
    IpNet::V4(Ipv4Net::new_assert(address, prefix))
}

/// Sends Observations to the receivers of Destinations, each message in a task of its own.
#[derive(Clone)]
pub struct Outbound(Arc<Inner>);

struct Inner {
    client: Client,
    clock: Arc<dyn Clock>,
    tasks: Tasks,
    guard: Guard,
    region: Arc<str>,
    /// Private networks to which Observations may be sent.
    open: Vec<IpNet>,
    limit: Mutex<RateLimit>,
    /// For each Destination: when it was last used, its receiver, and what was sent. `IngestorUid` holds its UID.
    known: Mutex<HashMap<IngestorUid, (Instant, Shared)>>,
}

type Shared = Arc<tokio::sync::Mutex<ReceiverState>>;

/// Receiver of a Destination, and the Observations that it has accepted lately. Locked while Observations are sent,
/// so that only one request to the receiver runs at a time.
#[derive(Default)]
struct ReceiverState {
    /// Receiver, the `metadata.generation` of the Destination that it was read from, and the time of reading.
    target: Option<(Target, i64, Instant)>,
    taken: Memory,
    connection: KeepAlive,
}

impl fmt::Debug for Outbound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Outbound").finish_non_exhaustive()
    }
}

impl Sender for Outbound {
    fn send(&self, sending: Sending) -> BoxFuture<'_, Result<Answer, NotSent>> {
        let known = self.0.known(&sending.destination);
        let inner = Arc::clone(&self.0);
        let (done, answer) = oneshot::channel();
        let delivery = async move {
            let mut known = known.lock_owned().await;
            if done.is_closed() {
                // The core has gone before anything was sent, and the next one asks again.
                return;
            }
            let sent = inner.deliver(&mut known, sending).await;
            // The core may have gone meanwhile. The next one asks again, and learns what was taken.
            done.send(sent).ok();
        };
        self.0.tasks.spawn_contained("gateway-delivery", delivery);
        async { answer.await.unwrap_or(Err(NotSent::Closing)) }.boxed()
    }
}

impl Outbound {
    pub fn new(
        client: Client,
        clock: Arc<dyn Clock>,
        tasks: Tasks,
        fetch: &fetch::Options,
        open: Vec<IpNet>,
        region: Arc<str>,
    ) -> Self {
        let options = fetch::Options {
            // What is allowed there is for keys, which nobody's Observations go to.
            allowed: Vec::new(),
            ..fetch.clone()
        };
        let inner = Arc::new(Inner {
            client,
            clock,
            tasks,
            guard: Guard::with_places(options, AT_ONCE),
            region,
            open,
            limit: Mutex::default(),
            known: Mutex::default(),
        });
        let (swept, stop) = (Arc::clone(&inner), inner.tasks.token());
        inner.tasks.spawn("gateway-receivers", async move {
            while stop.run_until_cancelled(sleep(SWEEP_EVERY)).await.is_some() {
                swept.sweep();
            }
        });
        Self(inner)
    }
}

impl Inner {
    fn known(&self, destination: &IngestorUid) -> Arc<tokio::sync::Mutex<ReceiverState>> {
        let now = self.clock.instant();
        let mut all = self.known.lock();
        let (asked, known) = all
            .entry(destination.clone())
            .or_insert_with(|| (now, Arc::default()));
        *asked = now;
        Arc::clone(known)
    }

    /// Closes idle connections, and forgets the Destinations and namespaces that send no more.
    fn sweep(&self) {
        let now = self.clock.instant();
        self.limit.lock().forget_idle(now);
        self.known.lock().retain(|_, (used, receiver)| {
            let idle = now.saturating_duration_since(*used);
            if idle >= SWEEP_EVERY
                && let Ok(mut receiver) = receiver.try_lock()
            {
                receiver.connection = KeepAlive::default();
            }
            idle < KNOWN_FOR
        });
    }

    async fn deliver(
        &self,
        known: &mut ReceiverState,
        sending: Sending,
    ) -> Result<Answer, NotSent> {
        let now = self.clock.instant();
        let target = match known.target.take() {
            Some((target, generation, at))
                if generation >= sending.generation
                    && now.saturating_duration_since(at) < READ_EVERY =>
            {
                known.target = Some((target.clone(), generation, at));
                target
            }
            _ => {
                known.connection = KeepAlive::default();
                let (target, generation) = self.target(&sending).await?;
                known.target = Some((target.clone(), generation, now));
                target
            }
        };
        let mut digest = Digest {
            shown: read(sending.observations)?,
            others: sending.others,
        };
        // Those that a message only counts may be new, so it is sent whole.
        if digest.others == Counts::default() {
            let has = |item: &Item| known.taken.has(item, target.incident(item).as_deref());
            digest.shown.retain(|item| !has(item));
        }
        if digest.is_empty() {
            return Ok(answered(&target, Response::new(Bytes::new())));
        }
        let namespace = &sending.namespace;
        let connection = &mut known.connection;
        let mut answer = self
            .request(&target, connection, &digest, namespace, false)
            .await?;
        let refuses = |answer: &Response<_>| verdict(answer.status().as_u16()) == Verdict::Refused;
        if !target.takes_each() && refuses(&answer) {
            warn!(%namespace, destination = %sending.name, status = %answer.status(), "a chat refuses a message, and gets it without texts of senders");
            answer = self
                .request(&target, connection, &digest, namespace, true)
                .await?;
        }
        match verdict(answer.status().as_u16()) {
            Verdict::Taken => {
                let now = self.clock.instant();
                for item in &digest.shown {
                    let incident = target.incident(item);
                    known.taken.add(item, incident.as_deref(), now);
                }
            }
            // The answer to the next Observation tells the core whose fault that is, so it must be the receiver's.
            Verdict::Refused => known.taken = Memory::default(),
            Verdict::Failed => {}
        }
        Ok(answered(&target, answer))
    }

    /// Sends a message as soon as the namespace's limit allows it. `is_plain`: without texts of senders.
    async fn request(
        &self,
        target: &Target,
        connection: &mut KeepAlive,
        digest: &Digest,
        namespace: &str,
        is_plain: bool,
    ) -> Result<Response<Bytes>, NotSent> {
        let wait = self.limit.lock().reserve(namespace, self.clock.instant());
        if !wait.is_zero() {
            sleep(wait).await;
        }
        let seconds = self.clock.now().0.div_euclid(1_000);
        let region = &self.region;
        let request = target.request(digest, seconds, Style { region, is_plain })?;
        let answer = self
            .guard
            .send_within(request, BOUNDS, &target.open, connection)
            .await;
        answer.map_err(|error| request::explained(&error))
    }

    /// Reads the Destination and its Secret from the Kubernetes API. Also reads whether the annotations of its
    /// Namespace allow a receiver with a private address.
    async fn target(&self, sending: &Sending) -> Result<(Target, i64), NotSent> {
        let (namespace, name) = (&*sending.namespace, &*sending.name);
        let destination = call::get::<Destination>(&self.client, Some(namespace), name).await;
        let destination = destination.map_err(|failure| request::unread(&failure))?;
        if destination.metadata.uid.as_deref() != Some(&*sending.destination.0) {
            let message = "another Destination has taken its name";
            return Err(request::held("Gone", message));
        }
        let mut values = None;
        if let Some(secret) = request::secret(&destination.spec) {
            let read = call::get::<Secret>(&self.client, Some(namespace), &secret.name).await;
            let read = read.map_err(|failure| request::no_secret(&failure, namespace, &secret))?;
            request::check_kind(&read)?;
            values = read.data;
        }
        let mut target = Target::new(destination.spec, values.unwrap_or_default())?;
        let home = call::get::<Namespace>(&self.client, None, namespace).await;
        let home = home.map_err(|failure| request::held("ReadFailed", &failure.to_string()))?;
        target.open.clone_from(&self.open);
        if target.is_listed(home.annotations().get(DELIVER_TO)) {
            target.open.extend(PRIVATE);
        } else {
            target.check_pager()?;
        }
        Ok((target, destination.metadata.generation.unwrap_or_default()))
    }
}

fn read(observations: Vec<Bytes>) -> Result<Vec<Item>, NotSent> {
    let items: serde_json::Result<_> = observations.into_iter().map(Item::read).collect();
    items.map_err(|error| {
        request::held(
            "Unreadable",
            &format!("an Observation can't be read: {error}"),
        )
    })
}

/// Returns how long a receiver asks to wait: some seconds, or until a date by its own clock.
fn retry_after(headers: &HeaderMap) -> Option<Duration> {
    let value = headers.get(header::RETRY_AFTER)?.to_str().ok()?.trim();
    if let Ok(seconds) = value.parse() {
        return Some(Duration::from_secs(seconds));
    }
    let wait = date::parse(value.as_bytes())?.0 - date::of(headers)?.0;
    u64::try_from(wait).ok().map(Duration::from_millis)
}

fn answered(target: &Target, answer: Response<Bytes>) -> Answer {
    let text = String::from_utf8_lossy(answer.body());
    let text: String = text.trim().chars().take(2 * ANSWER).collect();
    Answer {
        status: answer.status().as_u16(),
        retry_after: retry_after(answer.headers()),
        text: target.redacted(&text).chars().take(ANSWER).collect(),
        host: target.host(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_receiver_may_name_seconds_or_a_date() {
        let wait = |value: &str| {
            let date = "Sun, 06 Nov 1994 08:49:37 GMT".parse().unwrap();
            let value = value.parse().unwrap();
            retry_after(&HeaderMap::from_iter([
                (header::DATE, date),
                (header::RETRY_AFTER, value),
            ]))
        };
        assert_eq!(wait("120"), Some(Duration::from_mins(2)));
        let date = "Sun, 06 Nov 1994 08:51:37 GMT";
        assert_eq!(wait(date), Some(Duration::from_mins(2)));
        assert_eq!(wait("Sun, 06 Nov 1994 08:00:00 GMT"), None);
        assert_eq!(wait("soon"), None);
    }
}
