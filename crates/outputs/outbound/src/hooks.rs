//! Runs a task for each hook that this gateway looks after (ADR 0038). The crate `hooks` makes its decisions.

mod client;
mod round;

use std::{collections::HashMap, fmt, sync::Arc, time::Duration};

use hooks::{Wanted, health::Health};
use parking_lot::Mutex;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tracing::{Instrument as _, info, info_span, warn};

pub use self::client::{GuardedTransport, Transport};
use self::{
    client::{Client, MAX_CALLS, Throttles},
    round::Rounds,
};
use crate::pool::{FairPool, Member};
use api::{condition::Reason, ingestor::hook_reasons::SECRET_UNUSABLE};
use base::{IngestorUid, LogId, tasks::Tasks, time::Clock};
use reports::facts::HookReport;

/// Wait after a change of the spec or the Secret. All gateways accept a new secret within 2 s, so nothing is refused.
const START_DELAY: Duration = Duration::from_secs(5);

/// Keeps a wrong setting from flooding a provider.
const MIN_INTERVAL: Duration = Duration::from_millis(100);

/// Longest time between two rounds while GitLab has disabled the hook: all events of that time are lost.
const DISABLED_INTERVAL: Duration = Duration::from_mins(1);

/// Largest part of the interval that is added to it, so that the rounds of many hooks spread.
const JITTER: f64 = 0.1;

/// The work on one Ingestor's hook.
#[derive(Clone, Debug)]
pub struct Job {
    /// The Ingestor's `namespace/name`.
    pub title: String,
    pub generation: Option<i64>,
    /// `status.registration.gateway`.
    pub gateway: String,
    /// The error says why the Secret can't be used.
    pub wanted: Result<Wanted, String>,
    /// The last report, as the Ingestor's status has it.
    pub stored: HookReport,
}

/// Takes the reports on hooks, for the cores.
pub trait Reports: Send + Sync + 'static {
    /// `None`: this gateway doesn't look after the hook any more.
    fn set_hook_report(&self, ingestor: &IngestorUid, report: Option<HookReport>);
}

/// The parts and settings of a gateway that its hooks need.
pub struct Surroundings {
    pub journal: LogId,
    /// Origins that may get a token.
    pub hosts: Vec<String>,
    /// Time between two rounds.
    pub interval: Duration,
    pub transport: Arc<dyn Transport>,
    pub reports: Arc<dyn Reports>,
    pub clock: Arc<dyn Clock>,
    pub tasks: Tasks,
}

impl fmt::Debug for Surroundings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Surroundings").finish_non_exhaustive()
    }
}

/// Starts and stops the tasks of hooks.
#[derive(Debug)]
pub struct Registrar(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    gateway: Surroundings,
    throttles: Throttles,
    calls: FairPool,
    running: Mutex<HashMap<IngestorUid, Running>>,
}

#[derive(Debug)]
struct Running {
    job: Job,
    stop: CancellationToken,
    /// The newest report, which the status may not have yet.
    report: HookReport,
}

/// The task of one hook.
struct Task {
    shared: Arc<Shared>,
    ingestor: IngestorUid,
    calls: Arc<Member>,
    stop: CancellationToken,
}

impl Registrar {
    #[must_use]
    pub fn new(gateway: Surroundings) -> Self {
        Self(Arc::new(Shared {
            gateway,
            throttles: Throttles::default(),
            calls: FairPool::new(MAX_CALLS),
            running: Mutex::default(),
        }))
    }

    /// Runs the job if it names this gateway, anew if its spec or Secret has changed. Stops any other of the Ingestor.
    pub fn update(&self, ingestor: &IngestorUid, job: Option<Job>) {
        let gateway = &self.0.gateway;
        let mut running = self.0.running.lock();
        let Some(job) = job.filter(|job| job.gateway == gateway.journal.to_string()) else {
            if let Some(ended) = running.remove(ingestor) {
                ended.stop.cancel();
                gateway.reports.set_hook_report(ingestor, None);
            }
            return;
        };
        let report = match running.get(ingestor) {
            Some(same)
                if same.job.generation == job.generation && same.job.wanted == job.wanted =>
            {
                return;
            }
            Some(outdated) => {
                outdated.stop.cancel();
                outdated.report.clone()
            }
            None => job.stored.clone(),
        };
        let stop = gateway.tasks.token().child_token();
        let (namespace, _) = job.title.split_once('/').unwrap_or_default();
        let task = Task {
            calls: self.0.calls.member_in(namespace),
            shared: Arc::clone(&self.0),
            ingestor: ingestor.clone(),
            stop: stop.clone(),
        };
        let health = Health::resume(report.clone(), job.generation);
        let work = task.run(job.wanted.clone(), health);
        let work = Box::pin(work.instrument(info_span!("hook", ingestor = %job.title)));
        let work = stop.clone().run_until_cancelled_owned(work);
        gateway.tasks.spawn_contained("gateway-hook", async {
            work.await;
        });
        running.insert(ingestor.clone(), Running { job, stop, report });
    }
}

impl Task {
    /// Runs rounds until no other round could change anything.
    async fn run(self, wanted: Result<Wanted, String>, mut health: Health) {
        let gateway = &self.shared.gateway;
        sleep(START_DELAY).await;
        let wanted = match wanted {
            Ok(wanted) => wanted,
            Err(why) => {
                health.set(SECRET_UNUSABLE, why);
                return self.publish(&health.report);
            }
        };
        if let Err(failure) = wanted.check(&gateway.hosts) {
            health.record_failure(failure);
            return self.publish(&health.report);
        }
        let throttle = self.shared.throttles.of(&wanted, gateway.clock.instant());
        let mut rounds = Rounds::new(
            Client::new(&wanted, gateway, throttle, Arc::clone(&self.calls)),
            health,
        );
        loop {
            let began_at = gateway.clock.instant();
            self.publish(rounds.inspect().await);
            if rounds.has_removed_hook() {
                return;
            }
            let mut interval = gateway.interval.max(MIN_INTERVAL);
            if rounds.is_hook_disabled() {
                interval = interval.min(DISABLED_INTERVAL);
            }
            let next_at = began_at + interval.mul_f64(1.0 + rand::random_range(0.0..JITTER));
            rounds.ask_again(next_at).await;
            sleep(next_at.saturating_duration_since(gateway.clock.instant())).await;
        }
    }

    fn publish(&self, report: &HookReport) {
        let mut running = self.shared.running.lock();
        // A task that was replaced a moment ago must not overwrite its successor's report.
        let current = running.get_mut(&self.ingestor);
        let Some(current) = current.filter(|_| !self.stop.is_cancelled()) else {
            return;
        };
        let HookReport {
            reason, message, ..
        } = report;
        if *reason != current.report.reason && reason == Reason::AsExpected.as_str() {
            info!("{message}");
        } else if *reason != current.report.reason || report.last_loss != current.report.last_loss {
            warn!(%reason, "{message}");
        }
        current.report.clone_from(report);
        let reports = &self.shared.gateway.reports;
        reports.set_hook_report(&self.ingestor, Some(report.clone()));
    }
}
