//! Sends events to three gateways, receives them, and keeps a ledger of both.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use http::{Request, Response};
use http_body_util::Full;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use super::{
    Verdict,
    cluster::{BANK, Cluster, HOOK},
    pod::{PODS, Pod, World},
    require,
};
use base::{
    Millis,
    testing::{clock::RuntimeClock, seeded::Seeded},
};
use journal::Journal as _;
use outbound::testing::{Receivers, set_receivers};

/// Each body begins with its event's number, in so many digits.
const NUMBER_DIGITS: usize = 8;

pub(super) const SMALL: usize = 100;

const POLL: Duration = Duration::from_millis(100);

pub(super) struct Random(Mutex<Seeded>);

impl Random {
    pub(super) fn below(&self, bound: u64) -> u64 {
        self.0.lock().below(bound)
    }

    pub(super) fn index(&self, len: usize) -> usize {
        self.0.lock().index(len)
    }

    pub(super) fn millis(&self, from: u64, to: u64) -> Duration {
        Duration::from_millis(from + self.below(to - from))
    }
}

/// An event in the ledger.
#[derive(Clone, Debug)]
pub(super) struct Sent {
    pub(super) team: &'static str,
    pub(super) is_acknowledged: bool,
    pub(super) refusal: Option<String>,
    /// Time of its slowest response.
    pub(super) waited: Duration,
    pub(super) arrivals: u32,
}

pub(super) struct Fleet {
    pub(super) world: World,
    pub(super) random: Random,
    pub(super) ledger: Mutex<Vec<Sent>>,
    /// Makes the receivers respond with 503.
    pub(super) refuses_events: AtomicBool,
    pods: Mutex<Vec<Arc<Pod>>>,
    /// The gateway that the load balancer has found to be silent.
    pub(super) silent_pod: Mutex<Option<usize>>,
}

pub(super) fn event_id(number: usize) -> String {
    format!("event-{number:0NUMBER_DIGITS$}")
}

pub(super) fn path(team: &str, ingestor: &str) -> String {
    format!("/hooks/{team}/{ingestor}")
}

/// Waits up to `seconds` until `holds`. The error is `rule`.
pub(super) async fn until(seconds: u64, rule: &str, holds: impl Fn() -> bool) -> Verdict {
    let deadline = Instant::now() + Duration::from_secs(seconds);
    while !holds() && Instant::now() < deadline {
        sleep(POLL).await;
    }
    require(holds(), rule)
}

impl Fleet {
    pub(super) async fn start(seed: u64) -> Result<Arc<Self>, String> {
        let fleet = Arc::new(Self {
            world: World {
                clock: Arc::new(RuntimeClock::at(Millis(1_800_000_000_000))),
                cluster: Cluster::with_teams(),
                store: Default::default(),
                ring: Arc::default(),
            },
            random: Random(Mutex::new(Seeded::new(seed))),
            ledger: Mutex::default(),
            refuses_events: false.into(),
            pods: Mutex::default(),
            silent_pod: Mutex::default(),
        });
        set_receivers(Arc::<Self>::downgrade(&fleet));
        for index in 0..PODS {
            let pod = fleet.new_pod(index).await;
            fleet.pods.lock().push(pod);
            // Their rounds and probes don't run in step.
            sleep(fleet.random.millis(0, 700)).await;
        }
        fleet.settle().await.map(|()| fleet)
    }

    async fn new_pod(&self, index: usize) -> Arc<Pod> {
        Pod::start(index, self.random.below(u64::MAX), &self.world).await
    }

    /// Replaces a gateway that has stopped by one with an empty disk.
    pub(super) async fn replace(&self, index: usize) {
        let pod = self.new_pod(index).await;
        self.pods.lock()[index] = pod;
        *self.silent_pod.lock() = None;
    }

    pub(super) fn pod(&self, index: usize) -> Arc<Pod> {
        Arc::clone(&self.pods.lock()[index])
    }

    pub(super) fn pods(&self) -> Vec<Arc<Pod>> {
        self.pods.lock().clone()
    }

    /// Returns a gateway that a load balancer would choose.
    pub(super) fn ready_pod(&self) -> Option<Arc<Pod>> {
        let (silent, first) = (*self.silent_pod.lock(), self.random.index(PODS));
        let indexes = (first..first + PODS).map(|it| it % PODS);
        let answering = indexes.filter(|it| Some(*it) != silent);
        answering.map(|it| self.pod(it)).find(|pod| pod.is_ready())
    }

    /// Adds an event to the ledger, and returns its number.
    pub(super) fn new_event(&self, team: &'static str) -> usize {
        let mut ledger = self.ledger.lock();
        ledger.push(Sent {
            team,
            is_acknowledged: false,
            refusal: None,
            waited: Duration::ZERO,
            arrivals: 0,
        });
        ledger.len() - 1
    }

    pub(super) async fn post(&self, pod: &Pod, number: usize, ingestor: &str, bytes: usize) {
        let mut body = vec![b'.'; bytes];
        body[..NUMBER_DIGITS].copy_from_slice(format!("{number:0NUMBER_DIGITS$}").as_bytes());
        let (team, began_at) = (self.ledger.lock()[number].team, Instant::now());
        let (path, id) = (path(team, ingestor), event_id(number));
        let result = pod.post(&path, &id, body.into()).await;
        let sent = &mut self.ledger.lock()[number];
        sent.waited = sent.waited.max(began_at.elapsed());
        sent.is_acknowledged |= result.is_ok();
        sent.refusal = result.err().or(sent.refusal.take());
    }

    /// Sends a new event in the background.
    pub(super) fn send(
        self: &Arc<Self>,
        pod: Arc<Pod>,
        (team, ingestor): (&'static str, &str),
        bytes: usize,
    ) -> tokio::task::JoinHandle<()> {
        let (fleet, ingestor) = (Arc::clone(self), ingestor.to_owned());
        let number = self.new_event(team);
        tokio::spawn(async move { fleet.post(&pod, number, &ingestor, bytes).await })
    }

    /// Sends the bank's small events for ever. With `repeats`, each comes a second time, as after a lost response.
    pub(super) async fn send_steadily(self: &Arc<Self>, repeats: bool) -> ! {
        loop {
            sleep(self.random.millis(20, 400)).await;
            let Some((first, second)) = self.ready_pod().zip(self.ready_pod()) else {
                continue;
            };
            let (fleet, number) = (Arc::clone(self), self.new_event(BANK));
            tokio::spawn(async move {
                fleet.post(&first, number, HOOK, SMALL).await;
                if repeats {
                    fleet.post(&second, number, HOOK, SMALL).await;
                }
            });
        }
    }

    /// Waits until each gateway has its own journal and sees the whole ring, and no event waits.
    pub(super) async fn settle(&self) -> Verdict {
        let is_settled = |pod: &Arc<Pod>| {
            let open = pod.host.open.lock();
            let mut journals = open.values().map(|(wal, _)| wal).chain([&pod.local]);
            // The view is costly, so it comes last.
            pod.choice.accepts_into_store()
                && open.len() == 1
                && journals.all(|wal| wal.stats().backlog == 0)
                && pod.ring.view().iter().filter(|it| it.share > 0.0).count() == PODS
        };
        // Twice, since a journal that has just become available may be about to commit more.
        for _ in 0..2 {
            sleep(Duration::from_secs(1)).await;
            until(90, "the fleet doesn't come to rest", || {
                self.pods().iter().all(is_settled)
            })
            .await?;
        }
        for pod in self.pods() {
            let closed = pod.host.closed.lock();
            let is_freed = closed.iter().all(|wal| wal.strong_count() == 0);
            require(is_freed, "a closed journal stays in memory")?;
        }
        self.pods().iter().try_for_each(|pod| pod.store.verdict())
    }

    /// Returns the number of events that the local journals have ever taken.
    pub(super) fn local_events(&self) -> u64 {
        let tallies = self.pods().into_iter().flat_map(|pod| pod.local.tallies());
        tallies.map(|(_, tally)| tally.requests).sum()
    }

    pub(super) fn acknowledged(&self) -> usize {
        let ledger = self.ledger.lock();
        ledger.iter().filter(|it| it.is_acknowledged).count()
    }
}

impl Receivers for Fleet {
    fn respond(
        &self,
        request: Request<Full<Bytes>>,
        _: Duration,
    ) -> BoxFuture<'_, Result<Response<Bytes>, fetch::Error>> {
        let body = request.into_body().into_inner().unwrap();
        let number: usize = str::from_utf8(&body[..NUMBER_DIGITS])
            .unwrap()
            .parse()
            .unwrap();
        let is_taken = !self.refuses_events.load(Relaxed);
        self.ledger.lock()[number].arrivals += u32::from(is_taken);
        let response = Response::builder().status(if is_taken { 204 } else { 503 });
        let response = response.body(Bytes::new()).unwrap();
        sleep(Duration::from_millis(20))
            .map(|()| Ok(response))
            .boxed()
    }
}
