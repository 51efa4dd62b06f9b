//! Runs one command's recovery, from its first request until the journals are released. A gateway runs one at a time.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::{sync::watch, time::sleep};
use tokio_util::sync::CancellationToken;
use tracing::info;

use crate::{
    Recovery,
    moving::{Plan, STORE_DOWN},
    sources::{BATCH_GRACE, Sources},
};
use admin::recovery::{Phase, Progress, Request, Source, Step};

/// Time without a request after which a recovery ends, so that none outlives its command.
const MAX_SILENCE: Duration = Duration::from_secs(30);

/// Time without a request after which a new command may end a recovery. A living one calls several times a second.
const REPLACEABLE_AFTER: Duration = Duration::from_secs(5);

pub(crate) struct Session {
    /// The first request. Of later ones only the step counts.
    request: Request,
    called_at: Mutex<Instant>,
    progress: watch::Sender<Progress>,
    confirmed: CancellationToken,
    /// Cancelled when the command, or its successor, wants no more moves.
    dismissed: CancellationToken,
    /// Cancelled when the journals are released.
    ended: CancellationToken,
}

impl Recovery {
    /// Begins or continues the recovery of one command.
    pub fn answer(self: &Arc<Self>, request: Request) -> Progress {
        let (now, mut current) = (self.settings.clock.instant(), self.session.lock());
        if let Some(session) = current.as_ref().filter(|it| it.request.id == request.id) {
            return session.note_call(request.step, now);
        }
        // Otherwise events would move by a plan that nobody has seen.
        if request.step != Step::Plan {
            let why = "it has restarted, or has begun another recovery. Nothing is lost: run the command again";
            return Progress::refused(why.to_owned());
        }
        let is_driven = |it: &&Arc<Session>| {
            !it.ended.is_cancelled() && now < *it.called_at.lock() + REPLACEABLE_AFTER
        };
        if let Some(other) = current.as_ref().filter(is_driven) {
            let source = &other.request.source;
            return Progress::refused(format!(
                "it runs another command's recovery from {source}: wait for its end"
            ));
        }
        let session = Arc::new(Session {
            request,
            called_at: Mutex::new(now),
            progress: watch::Sender::default(),
            confirmed: CancellationToken::new(),
            dismissed: CancellationToken::new(),
            ended: CancellationToken::new(),
        });
        let previous = current.replace(Arc::clone(&session));
        let running = Box::pin(session.run(Arc::clone(self), previous));
        self.settings.tasks.spawn("recovery", running);
        Progress::default()
    }

    /// Waits until the recovery that a stop has interrupted has released its journals.
    pub async fn wait_for_release(&self) {
        let session = self.session.lock().clone();
        if let Some(session) = session {
            session.ended.cancelled().await;
        }
    }
}

impl Session {
    fn note_call(&self, step: Step, now: Instant) -> Progress {
        *self.called_at.lock() = now;
        match step {
            Step::Plan => {}
            Step::Move => self.confirmed.cancel(),
            Step::End => self.dismissed.cancel(),
        }
        self.progress.borrow().clone()
    }

    fn enter(&self, phase: Phase) {
        self.progress.send_modify(|it| it.phase = phase);
    }

    async fn run(self: Arc<Self>, recovery: Arc<Recovery>, previous: Option<Arc<Self>>) {
        let _end = self.ended.clone().drop_guard();
        if let Some(previous) = previous {
            previous.dismissed.cancel();
            previous.ended.cancelled().await;
        }
        let mut sources = Sources::new(Arc::clone(&recovery));
        let opened = tokio::select! {
            biased;
            why = self.wait_for_stop(&recovery) => Err(why),
            opened = self.open(&recovery, &mut sources) => opened.map_err(Some),
        };
        let problem = match opened {
            Ok(()) => self.plan_and_move(&recovery, &sources).await,
            Err(problem) => problem,
        };
        sources.release().await;
        let moved: u64 = self
            .progress
            .borrow()
            .queues
            .iter()
            .map(|it| it.moved)
            .sum();
        info!(source = %self.request.source, moved, problem, "a recovery has ended");
        self.progress.send_modify(|progress| {
            (progress.phase, progress.problem) = (Phase::Ended, problem);
        });
    }

    /// Waits until the recovery must end. Returns why, unless its command has asked for that.
    async fn wait_for_stop(&self, recovery: &Recovery) -> Option<String> {
        let settings = &recovery.settings;
        let silence = async {
            while settings.clock.instant() < *self.called_at.lock() + MAX_SILENCE {
                sleep(Duration::from_secs(1)).await;
            }
        };
        let stopped = settings.tasks.token();
        let why = tokio::select! {
            biased;
            () = self.dismissed.cancelled() => return None,
            () = settings.leaving.cancelled() => "it is stopping or retired",
            () = stopped.cancelled() => "it is stopping",
            () = silence => "it hasn't heard from the command for 30 s",
        };
        Some(format!("{why}. Nothing is lost: run the command again"))
    }

    async fn open(&self, recovery: &Recovery, sources: &mut Sources) -> Result<(), String> {
        recovery.gateway.own_journal().ok_or(STORE_DOWN)?;
        match &self.request.source {
            Source::External(name) => {
                let has_stopped = || self.enter(Phase::Downloading);
                sources.open_external(name, has_stopped).await
            }
            Source::Cache(name) => sources.open_cache(name).await,
        }
    }

    /// Returns why that has ended early.
    async fn plan_and_move(&self, recovery: &Recovery, sources: &Sources) -> Option<String> {
        let mut plan = match Plan::make(recovery, &self.request, sources).await {
            Ok(plan) => plan,
            Err(problem) => return Some(problem),
        };
        self.progress.send_modify(|progress| plan.report(progress));
        self.enter(Phase::Planned);
        let stop = CancellationToken::new();
        let mut why_stopped = None;
        let stopping = async {
            why_stopped = tokio::select! {
                biased;
                why = self.wait_for_stop(recovery) => why,
                why = sources.wait_for_loss() => Some(why),
            };
            stop.cancel();
            sleep(BATCH_GRACE).await;
        };
        let moving = async {
            if stop
                .run_until_cancelled(self.confirmed.cancelled())
                .await
                .is_none()
            {
                return Ok(());
            }
            self.enter(Phase::Moving);
            let report = |index, queue| {
                self.progress.send_modify(|progress| {
                    if let Some(old) = progress.queues.get_mut(index) {
                        *old = queue;
                    }
                });
            };
            plan.carry_out(&stop, report).await
        };
        let problem = tokio::select! {
            biased;
            () = stopping => None,
            moved = moving => moved.err(),
        };
        self.progress.send_modify(|progress| plan.report(progress));
        problem.or(why_stopped)
    }
}
