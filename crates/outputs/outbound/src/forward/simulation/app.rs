//! Responds as a team's application does: it has few workers or a limiter, rejects some events, or crashes.

use std::{collections::BTreeMap, f64::consts::TAU, io, ops::Range, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::future::BoxFuture;
use http::{Request, Response, header::RETRY_AFTER};
use http_body_util::Full;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{broken::broken_connection, ledger::Ledger, services::number_of};
use crate::testing::{Receivers, set_receivers};
use base::{Millis, testing::seeded::Seeded, time::Clock as _};

/// A round trip within a cluster.
const NETWORK_TIME: Duration = Duration::from_millis(2);

/// Time in which a replica reaches the line that ends it.
const CRASH_AFTER: Duration = Duration::from_millis(20);

/// Longer than the longest pause between probes, so that gateways see each crash as an outage.
const RESTART_TIME: Duration = Duration::from_secs(8);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    Status(u16),
    /// A 503 with `Retry-After: 600`.
    MaintenancePage,
    NoConnection,
    Broken,
}

/// What stands between the gateways and the app.
#[derive(Clone, Copy, Debug)]
pub(super) enum Proxy {
    /// Answers 504 after this time, and 502 if its own connection fails.
    Http(Duration),
    /// Accepts each connection, and closes it if its own fails.
    Tcp,
}

const ACCEPTED: Answer = Answer::Status(204);

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    /// Takes any number of requests at once.
    Parallel,
    /// The same, but never responds to a poisonous event.
    Hangs,
    /// This many share a queue without bound, and also run the requests whose client has left.
    Workers(usize),
    /// A token bucket that holds the requests of one second, and at least one.
    Limiter { per_second: f64, status: u16 },
    /// A poisonous event crashes one of this many, which breaks all of its connections.
    Replicas(usize),
    /// Breaks some connections after the work is done.
    Resets { percent: u64 },
}

#[derive(Clone, Copy, Debug)]
pub(super) struct AppSpec {
    pub(super) kind: Kind,
    /// Mean time of one run.
    pub(super) work: Duration,
    /// The sigma of its log-normal distribution.
    pub(super) spread: f64,
    /// The events with a lower number take no time, as a provider's first ping does.
    pub(super) first_pings: usize,
    /// Share of the later requests that take no time.
    pub(super) ping_percent: u64,
    pub(super) proxy: Option<Proxy>,
    /// Beginning and length of the time in which each request gets `outage_answer` after `outage_delay`.
    pub(super) outage_at: Duration,
    pub(super) outage: Duration,
    pub(super) outage_answer: Answer,
    pub(super) outage_delay: Duration,
}

impl AppSpec {
    pub(super) fn new(kind: Kind, work: Duration) -> Self {
        Self {
            kind,
            work,
            spread: 0.03,
            first_pings: 0,
            ping_percent: 0,
            proxy: None,
            outage_at: Duration::ZERO,
            outage: Duration::ZERO,
            outage_answer: Answer::Status(503),
            outage_delay: Duration::ZERO,
        }
    }

    /// Begins with an outage in which the pauses between probes reach their maximum.
    pub(super) fn after_outage(mut self) -> Self {
        self.outage = Duration::from_secs(30);
        self
    }

    pub(super) fn outage_time(&self) -> Range<Duration> {
        self.outage_at..self.outage_at + self.outage
    }

    fn draw_work(&self, number: usize, random: &mut Seeded) -> Duration {
        if number < self.first_pings || self.ping_percent > 0 && random.chance(self.ping_percent) {
            return Duration::ZERO;
        }
        let mut uniform = || (random.bits() as f64 + 1.0) / u64::MAX as f64;
        // The Box-Muller transform.
        let normal = f64::sqrt(-2.0 * f64::ln(uniform())) * f64::cos(TAU * uniform());
        let factor = f64::exp(self.spread * (normal - self.spread / 2.0));
        self.work.mul_f64(factor)
    }
}

/// What has happened outside the outage.
#[derive(Default)]
pub(super) struct Counts {
    /// By the event's number.
    pub(super) requests: BTreeMap<usize, u64>,
    /// Includes those that still wait for a worker.
    pub(super) runs: u32,
    pub(super) crashes: u32,
    /// Highest number of runs at once, and when it was first reached.
    pub(super) peak: (usize, Duration),
    /// When a gateway first got a success, by the event's number.
    pub(super) delivered_at: BTreeMap<usize, Duration>,
}

/// A worker or a replica.
#[derive(Default)]
struct Process {
    ready_at: Duration,
    crash: CancellationToken,
}

#[derive(Default)]
struct Bucket {
    taken: f64,
    refilled_at: Duration,
}

impl Bucket {
    fn take(&mut self, per_second: f64, now: Duration) -> bool {
        let refill = (now - self.refilled_at).as_secs_f64() * per_second;
        (self.taken, self.refilled_at) = (f64::max(0.0, self.taken - refill), now);
        let has_token = self.taken + 1.0 <= per_second.max(1.0);
        if has_token {
            self.taken += 1.0;
        }
        has_token
    }
}

pub(super) struct App {
    spec: AppSpec,
    seed: u64,
    ledger: Arc<Ledger>,
    started_at: Millis,
    processes: Mutex<Vec<Process>>,
    bucket: Mutex<Bucket>,
    /// When each of the present runs ends.
    run_ends: Mutex<Vec<Duration>>,
    is_mended: Mutex<bool>,
    pub(super) counts: Mutex<Counts>,
}

impl Receivers for App {
    fn respond(
        &self,
        request: Request<Full<Bytes>>,
        time: Duration,
    ) -> BoxFuture<'_, Result<Response<Bytes>, fetch::Error>> {
        Box::pin(self.exchange(number_of(&request), time))
    }
}

impl App {
    /// Takes this thread's requests from now on.
    pub(super) fn start(spec: AppSpec, seed: u64, ledger: Arc<Ledger>) -> Arc<Self> {
        let processes = match spec.kind {
            Kind::Workers(count) | Kind::Replicas(count) => count,
            _ => 0,
        };
        let app = Arc::new(Self {
            spec,
            seed,
            started_at: ledger.clock.now(),
            ledger,
            processes: Mutex::new((0..processes).map(|_| Process::default()).collect()),
            bucket: Mutex::default(),
            run_ends: Mutex::default(),
            is_mended: Mutex::default(),
            counts: Mutex::default(),
        });
        set_receivers(Arc::<Self>::downgrade(&app));
        app
    }

    /// Returns the time since the start.
    pub(super) fn now(&self) -> Duration {
        self.ledger.clock.now().since(self.started_at)
    }

    pub(super) fn delivered(&self) -> usize {
        self.counts.lock().delivered_at.len()
    }

    /// Accepts each further request at once.
    pub(super) fn mend(&self) {
        *self.is_mended.lock() = true;
    }

    async fn exchange(
        &self,
        number: usize,
        time: Duration,
    ) -> Result<Response<Bytes>, fetch::Error> {
        let (event, _open) = self.ledger.begin_request(number);
        let host = "service.test".to_owned();
        let Ok(answer) = timeout(time, self.pass_proxy(number, event.poison)).await else {
            return Err(fetch::Error::Timeout { host, time });
        };
        if answer == ACCEPTED {
            self.ledger.note_delivery(number);
            let now = self.now();
            self.counts.lock().delivered_at.entry(number).or_insert(now);
        }
        match answer {
            Answer::Status(status) => {
                let response = Response::builder().status(status).body(Bytes::new());
                Ok(response.unwrap())
            }
            Answer::MaintenancePage => {
                let response = Response::builder().status(503).header(RETRY_AFTER, 600);
                Ok(response.body(Bytes::new()).unwrap())
            }
            Answer::NoConnection => {
                let source = io::ErrorKind::ConnectionRefused.into();
                Err(fetch::Error::Connect { host, source })
            }
            Answer::Broken => Err(broken_connection()),
        }
    }

    async fn pass_proxy(&self, number: usize, poison: Option<u16>) -> Answer {
        sleep(NETWORK_TIME).await;
        let serving = self.serve(number, poison);
        match self.spec.proxy {
            Some(Proxy::Http(time)) => match timeout(time, serving).await {
                Ok(Answer::NoConnection | Answer::Broken) => Answer::Status(502),
                Ok(answer) => answer,
                Err(_) => Answer::Status(504),
            },
            Some(Proxy::Tcp) => match serving.await {
                Answer::NoConnection => Answer::Broken,
                answer => answer,
            },
            None => serving.await,
        }
    }

    async fn serve(&self, number: usize, poison: Option<u16>) -> Answer {
        if *self.is_mended.lock() {
            return ACCEPTED;
        }
        if self.spec.outage_time().contains(&self.now()) {
            if !self.spec.outage_delay.is_zero() {
                sleep(self.spec.outage_delay).await;
            }
            return self.spec.outage_answer;
        }
        let mut random = self.count_request(number);
        let mut time = self.spec.draw_work(number, &mut random);
        let mut answer = poison.map_or(ACCEPTED, Answer::Status);
        match self.spec.kind {
            Kind::Workers(_) => time = self.enqueue(time),
            Kind::Replicas(_) => return self.run_on_replica(time, poison.is_some(), random).await,
            Kind::Limiter { per_second, status } if !self.take_token(per_second) => {
                return Answer::Status(status);
            }
            Kind::Resets { percent } if random.chance(percent) => answer = Answer::Broken,
            Kind::Hangs if poison.is_some() => time = Duration::from_hours(1),
            Kind::Parallel | Kind::Hangs | Kind::Limiter { .. } | Kind::Resets { .. } => {}
        }
        self.run(time).await;
        answer
    }

    /// Returns the request's luck. It doesn't depend on other events, so that changed rules meet the same resets.
    fn count_request(&self, number: usize) -> Seeded {
        let mut counts = self.counts.lock();
        let requests = counts.requests.entry(number).or_default();
        *requests += 1;
        Seeded::new((self.seed << 48) | ((number as u64) << 24) | *requests)
    }

    fn take_token(&self, per_second: f64) -> bool {
        self.bucket.lock().take(per_second, self.now())
    }

    /// Books the worker that is free first. Returns the time until it has done this work.
    fn enqueue(&self, work: Duration) -> Duration {
        let (mut workers, now) = (self.processes.lock(), self.now());
        let worker = workers.iter_mut().min_by_key(|it| it.ready_at).unwrap();
        worker.ready_at = worker.ready_at.max(now) + work;
        worker.ready_at - now
    }

    async fn run(&self, time: Duration) {
        self.count_run(time);
        sleep(time).await;
    }

    fn count_run(&self, time: Duration) {
        let (mut counts, mut ends, now) = (self.counts.lock(), self.run_ends.lock(), self.now());
        counts.runs += 1;
        ends.retain(|end| *end > now);
        ends.push(now + time);
        if ends.len() > counts.peak.0 {
            counts.peak = (ends.len(), now);
        }
    }

    async fn run_on_replica(&self, work: Duration, is_poison: bool, random: Seeded) -> Answer {
        let Some((replica, crash)) = self.choose_replica(random) else {
            return Answer::NoConnection;
        };
        let time = if is_poison { CRASH_AFTER } else { work };
        if crash.run_until_cancelled(self.run(time)).await.is_none() {
            return Answer::Broken;
        }
        if !is_poison {
            return ACCEPTED;
        }
        crash.cancel();
        self.counts.lock().crashes += 1;
        self.processes.lock()[replica] = Process {
            ready_at: self.now() + RESTART_TIME,
            crash: CancellationToken::new(),
        };
        Answer::Broken
    }

    fn choose_replica(&self, mut random: Seeded) -> Option<(usize, CancellationToken)> {
        let (replicas, now) = (self.processes.lock(), self.now());
        let is_ready = |it: &usize| replicas[*it].ready_at <= now;
        let ready: Vec<usize> = (0..replicas.len()).filter(is_ready).collect();
        let chosen = *ready.get(random.index(ready.len()))?;
        Some((chosen, replicas[chosen].crash.clone()))
    }
}
