//! Carries requests to the store and between gateways, and checks which writes a gateway repeats.

use std::{
    collections::{BTreeMap, VecDeque},
    future::{pending, ready},
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use http::Request;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{Instant, sleep},
};
use tonic::{Status, body::Body, service::Routes};
use tower::{BoxError, ServiceExt as _};

use super::{Verdict, ledger::Ledger, ring_copies::Copies, volume::Volume};
use base::testing::simulation::Process;
use region::ring::{Dialer, Transport};
use store::testing::{Network, Transfer};

/// Time of one way to the store.
const LATENCY: Duration = Duration::from_millis(15);

/// Bytes a second of one request. It is low, so that bodies of a few MiB take as long as the largest do in a cloud.
const BANDWIDTH: u32 = 4 << 20;

/// Longer than the first timeout of a small request.
const SLOW_PUT: Duration = Duration::from_millis(1_500);

/// Time without a response after which any small write may be repeated.
const REPEAT_AFTER: Duration = Duration::from_secs(1);

pub(super) fn upload_time(bytes: usize) -> Duration {
    LATENCY + Duration::from_secs(1) * bytes as u32 / BANDWIDTH
}

/// The name of an object, and the bytes if it is written.
type SeenRequest = (String, Option<usize>);

/// One gateway's way to the store.
#[derive(Default)]
pub(super) struct StoreLink {
    /// Requests hang meanwhile.
    pub(super) is_down: watch::Sender<bool>,
    pub(super) refuses_deletions: AtomicBool,
    /// Time that every write takes in addition.
    pub(super) put_delay: Mutex<Duration>,
    /// Time that the response to every request takes in addition, after the request has had its effect.
    pub(super) response_delay: Mutex<Duration>,
    /// The next slow writes, each with a part of its object's name, and whether only its response is slow.
    pub(super) slow_puts: Mutex<VecDeque<(&'static str, bool)>>,
    /// While this is set, it gets each request.
    pub(super) requests: Mutex<Option<Vec<SeenRequest>>>,
    /// Number of writes under way, by object.
    open_puts: Mutex<BTreeMap<String, u32>>,
    /// The writes that began within the last [`REPEAT_AFTER`].
    recent_puts: Mutex<Vec<(String, Instant)>>,
    last_slow_put: Mutex<Option<Instant>>,
    broken_rule: Mutex<Option<&'static str>>,
}

struct OpenPut<'a>(&'a StoreLink, &'a str);

impl Drop for OpenPut<'_> {
    fn drop(&mut self) {
        let mut open = self.0.open_puts.lock();
        *open.get_mut(self.1).unwrap() -= 1;
        open.retain(|_, count| *count > 0);
    }
}

impl StoreLink {
    pub(super) fn verdict(&self) -> Verdict {
        self.broken_rule
            .lock()
            .map_or(Ok(()), |it| Err(it.to_owned()))
    }

    fn open_put<'a>(&'a self, transfer: Transfer<'a>) -> OpenPut<'a> {
        let mut open = self.open_puts.lock();
        let count = open.entry(transfer.name.to_owned()).or_default();
        *count += 1;
        if !transfer.is_response && !self.may_begin(transfer, *count) {
            *self.broken_rule.lock() =
                Some("a head or a large commit is repeated early, or a small one twice");
        }
        OpenPut(self, transfer.name)
    }

    /// Notes the beginning of a write, with which `open` writes of its object are under way.
    fn may_begin(&self, transfer: Transfer<'_>, open: u32) -> bool {
        let mut recent = self.recent_puts.lock();
        recent.retain(|(_, at)| at.elapsed() < REPEAT_AFTER);
        recent.push((transfer.name.to_owned(), Instant::now()));
        let young = recent
            .iter()
            .filter(|(name, _)| name == transfer.name)
            .count() as u32;
        let is_small = transfer.bytes < 1 << 20;
        let at_once = 1 + u32::from(is_small && transfer.name.contains("/commit-"));
        let is_beside_slow_attempt = is_small && open == at_once + 1 && young <= at_once;
        open <= at_once || is_beside_slow_attempt
    }

    /// Slow writes lie 3 s apart, so that each is single.
    fn is_slow(&self, transfer: Transfer<'_>) -> bool {
        let (now, mut last) = (Instant::now(), self.last_slow_put.lock());
        let is_meant = |(part, is_response): &mut (&str, bool)| {
            transfer.name.contains(*part) && transfer.is_response == *is_response
        };
        let is_due = last.is_none_or(|at| now > at + 2 * SLOW_PUT);
        let is_slow = is_due && self.slow_puts.lock().pop_front_if(is_meant).is_some();
        if is_slow {
            *last = Some(now);
        }
        is_slow
    }
}

impl Network for StoreLink {
    fn may_delete(&self) -> bool {
        !self.refuses_deletions.load(Relaxed)
    }

    fn carry<'a>(&'a self, transfer: Transfer<'a>) -> BoxFuture<'a, ()> {
        async move {
            if let (Some(requests), false) = (&mut *self.requests.lock(), transfer.is_response) {
                let written = transfer.is_put.then_some(transfer.bytes);
                requests.push((transfer.name.to_owned(), written));
            }
            let _open = transfer.is_put.then(|| self.open_put(transfer));
            if transfer.is_put && self.is_slow(transfer) {
                sleep(SLOW_PUT).await;
            }
            let delay = if transfer.is_response {
                *self.response_delay.lock()
            } else {
                *self.put_delay.lock() * u32::from(transfer.is_put)
            };
            sleep(upload_time(transfer.bytes) + delay).await;
            drop(self.is_down.subscribe().wait_for(|is_down| !is_down).await);
        }
        .boxed()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RingFault {
    Rejects,
    DropsRequests,
    DropsResponses,
}

#[derive(Clone, Debug)]
pub(super) struct RingServer {
    pub(super) index: usize,
    pub(super) routes: Routes,
    pub(super) process: Process,
    pub(super) volume: Volume,
}

#[derive(Debug)]
pub(super) struct RingNetwork {
    pub(super) servers: Mutex<BTreeMap<SocketAddr, RingServer>>,
    pub(super) copies: Arc<Copies>,
    /// By the server's address. Its own calls to the others go on.
    pub(super) faults: Arc<Mutex<BTreeMap<SocketAddr, RingFault>>>,
}

impl RingNetwork {
    pub(super) fn new(ledger: &Arc<Mutex<Ledger>>) -> Arc<Self> {
        Arc::new(Self {
            servers: Mutex::default(),
            copies: Arc::new(Copies::new(Arc::clone(ledger))),
            faults: Arc::default(),
        })
    }
}

impl Dialer for RingNetwork {
    fn dial(&self, address: SocketAddr) -> BoxFuture<'_, Result<Transport, BoxError>> {
        let Some(server) = self.servers.lock().get(&address).cloned() else {
            return ready(Err("connection refused".into())).boxed();
        };
        let (faults, copies) = (Arc::clone(&self.faults), Arc::clone(&self.copies));
        let call = move |request: Request<Body>| {
            let send = || {
                // In a task of its own, since a request that was sent arrives whatever becomes of its caller.
                if request.uri().path().ends_with("/Keep") {
                    return tokio::spawn(Arc::clone(&copies).carry(request, server.clone()));
                }
                let serving = server.process.run(server.routes.clone().oneshot(request));
                tokio::spawn(sleep(Duration::from_millis(1)).then(|()| serving))
            };
            let fault = faults.lock().get(&address).copied();
            match fault {
                None => send()
                    .map(|response| Ok(response.unwrap().unwrap()))
                    .boxed(),
                Some(RingFault::Rejects) => {
                    ready(Err(Status::unavailable("connection reset"))).boxed()
                }
                Some(RingFault::DropsRequests) => pending().boxed(),
                Some(RingFault::DropsResponses) => send().then(|_| pending()).boxed(),
            }
        };
        ready(Ok(Transport::new(tower::service_fn(call)))).boxed()
    }
}
