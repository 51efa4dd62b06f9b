//! Runs one gateway's time with one journal: the takeover, the restore, the serving, and the close.

mod handover;
mod renewal;
mod timing;

use std::{
    convert::Infallible,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use base::planted;
use parking_lot::Mutex;
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use self::renewal::Wishes;
pub(crate) use self::timing::TakeoverTimes;
use crate::{
    HeldJournal, Lease, RunningJournal,
    cache::Area,
    checkpoint::{UploadMode, Uploaded},
    context::{Context, blocking, random_id},
    disk::StoredDisk,
    format::{JOINED, head_name},
    head::{Head, LEASE, Phase},
    inspection::Verdict,
    objects::Object,
    rotation::Rotation,
    volume::{Fault, Volume},
};

/// Time that a journal gets to close: 2 s for its open requests, and 3 s for their commit. Then its disks fail, and it
/// gets as long again.
const CLOSE_WITHIN: Duration = Duration::from_secs(5);

/// Time for a last write of the head. Without that write, the others wait for 10 s of silence.
const LAST_WRITE_WITHIN: Duration = Duration::from_secs(2);

/// Interval at which a journal that writes no checkpoint looks for missing objects, and that while one is lost.
const UPKEEP_EVERY: Duration = Duration::from_mins(10);
const UPKEEP_IN_TROUBLE_EVERY: Duration = Duration::from_mins(1);

/// Pause after a failed deletion. The status shows that failure until a deletion succeeds.
const DELETE_AGAIN_AFTER: Duration = Duration::from_secs(10);

/// Longest time from the request to release a journal until its tenure has ended.
pub(crate) const RELEASE_WITHIN: Duration = CLOSE_WITHIN
    .saturating_mul(2)
    .saturating_add(LAST_WRITE_WITHIN);

pub(crate) struct Tenure {
    context: Arc<Context>,
    name: String,
    times: Mutex<TakeoverTimes>,
    pub(crate) lease: Lease,
    /// Cancelled to make the gateway close and release the journal.
    pub(crate) release: CancellationToken,
    /// The head as it was last written. `None` until the takeover has succeeded.
    written: watch::Sender<Option<Head>>,
    wishes: watch::Sender<Wishes>,
    running: Mutex<Option<Arc<dyn RunningJournal>>>,
    /// What the last upkeep couldn't mend.
    damage: Mutex<Option<String>>,
    rotation: Rotation,
    /// True from the request of a purge or a stop until a checkpoint begins.
    is_checkpoint_requested: AtomicBool,
    withholds_permits: AtomicBool,
}

/// Aborts a volume if its tenure is dropped, so that no thread waits for a commit for ever.
struct AbortOnDrop(Arc<Volume>);

impl Drop for AbortOnDrop {
    fn drop(&mut self) {
        self.0.abort(Fault::Closed);
    }
}

impl Tenure {
    pub(crate) fn new(context: &Arc<Context>, name: &str, times: TakeoverTimes) -> Arc<Self> {
        Arc::new(Self {
            context: Arc::clone(context),
            name: name.to_owned(),
            times: Mutex::new(times),
            lease: Lease::counting_lapses(context.pulse.clone(), context.metrics.lapses.clone()),
            release: context.tasks.token().child_token(),
            written: watch::Sender::default(),
            wishes: watch::Sender::default(),
            running: Mutex::default(),
            damage: Mutex::default(),
            rotation: Rotation::default(),
            is_checkpoint_requested: AtomicBool::new(false),
            withholds_permits: AtomicBool::new(false),
        })
    }

    pub(crate) fn head(&self) -> Option<Head> {
        self.written.borrow().clone()
    }

    pub(crate) fn running(&self) -> Option<Arc<dyn RunningJournal>> {
        self.running.lock().clone()
    }

    pub(crate) fn problem(&self) -> Option<String> {
        self.damage().or_else(|| self.rotation.problem())
    }

    fn damage(&self) -> Option<String> {
        self.damage.lock().clone()
    }

    fn is_own(&self) -> bool {
        self.name == self.context.settings.own_journal
    }

    /// Takes the journal if its head still is `found`, or creates it, and serves it. Returns why that has ended.
    pub(crate) async fn run(self: &Arc<Self>, found: Option<(Head, Object)>) -> Fault {
        let verdict = match self.context.protect_cache(&self.name, &self.release).await {
            Ok(verdict) => verdict,
            Err(fault) => return fault,
        };
        let taken = tokio::select! {
            biased;
            taken = self.take(found) => taken,
            () = self.until_stop_is_overdue() => Err(Fault::Closed),
        };
        let fault = match taken {
            Ok((head, object)) => self.hold(head, object, verdict).await,
            Err(fault) => fault,
        };
        self.lease.end();
        fault
    }

    async fn take(&self, found: Option<(Head, Object)>) -> Result<(Head, Object), Fault> {
        let (context, settings) = (&self.context, &self.context.settings);
        let (head, mut previous) = found.unzip();
        if planted!(TakeWithoutCondition) {
            previous = context.client.get(&head_name(&self.name), 0).await;
        }
        let head = head.unwrap_or_else(|| Head::unborn(random_id(), settings.cluster.clone()));
        let head = head.taken_by(&settings.holder, random_id(), context.keys().current_id());
        let gives_permits = self.gives_permits(&head);
        let object = self
            .write_head(&head, previous.as_ref(), gives_permits)
            .await?;
        self.times.lock().taken_at = context.now();
        context.metrics.count_takeover(self.times.lock().cause);
        let (journal, epoch) = (&self.name, head.epoch);
        info!(journal, epoch, "took a stored journal, and restores it");
        Ok((head, object))
    }

    async fn hold(self: &Arc<Self>, head: Head, object: Object, verdict: Verdict) -> Fault {
        let (context, lease) = (&self.context, self.lease.clone());
        let volume = match Volume::open(context, &self.name, &head, lease, verdict).await {
            Ok(volume) => volume,
            Err(fault) => return fault,
        };
        let _abort = AbortOnDrop(Arc::clone(&volume));
        // Renewals outlast the volume, since the last of them says that it is closed.
        let ended = CancellationToken::new();
        let _end = ended.clone().drop_guard();
        let renewal = Arc::clone(self).renew(Arc::clone(&volume), head.clone(), object);
        context.tasks.spawn("store head", async move {
            ended.run_until_cancelled(renewal).await;
        });
        let phase = self.serve(&volume, &head).await;
        let fault = volume.abort(Fault::Closed);
        if let Some(phase) = phase
            && !self.write_last_head(phase).await
        {
            let journal = &self.name;
            warn!(
                journal,
                "can't release a stored journal, so it moves in 10 s"
            );
        }
        let running = self.running.lock().take();
        blocking(move || drop(running)).await;
        volume.close().await;
        self.blame(fault, &head).await
    }

    async fn until_stop_is_overdue(&self) {
        self.release.cancelled().await;
        sleep(LAST_WRITE_WITHIN).await;
    }

    /// Returns whether the head got its last phase in time.
    async fn write_last_head(&self, phase: Phase) -> bool {
        self.wishes.send_modify(|wishes| wishes.phase = Some(phase));
        // Only `Returned` keeps other adopters away. Without it, a slow store would move the journal among them.
        let limit = if phase == Phase::Returned {
            LEASE
        } else {
            LAST_WRITE_WITHIN
        };
        let written = self.wait_for_head(|head| head.phase == phase);
        tokio::select! {
            biased;
            written = timeout(limit, written) => written.is_ok(),
            () = self.until_stop_is_overdue() => false,
        }
    }

    /// Restores and opens the journal, and closes it again. Returns the phase in which to hand it over, if any.
    async fn serve(self: &Arc<Self>, volume: &Arc<Volume>, head: &Head) -> Option<Phase> {
        let mut asked = pin!(self.asked_to_hand_over(volume));
        let prepared = tokio::select! {
            biased;
            phase = &mut asked => return Some(phase),
            prepared = volume.unless_aborted(self.prepare(volume, head)) => prepared,
        };
        let opened = match prepared {
            Ok(()) => self.open(volume).await,
            Err(fault) => Err(fault),
        };
        let running = match opened {
            Ok(running) => running,
            Err(fault) => return (volume.abort(fault) == Fault::Closed).then_some(Phase::Released),
        };

        let (phase, panic) = tokio::select! {
            biased;
            _ = volume.aborted() => (None, None),
            why = running.failed() => (Some(Phase::Released), Some(Fault::Failed(why))),
            phase = asked => (Some(phase), None),
        };
        if planted!(ReleaseBeforeClose) {
            self.wishes.send_modify(|wishes| wishes.phase = phase);
            sleep(CLOSE_WITHIN).await;
        }
        let close = async {
            running.close().await;
            // The history doesn't wait for its last changes.
            volume.commit().await.ok();
        };
        let close = abort_if_slow(volume, async {}, close);
        if timeout(2 * CLOSE_WITHIN, close).await.is_err() {
            warn!(
                journal = self.name,
                "the tasks of a stored journal don't end"
            );
        }
        match volume.abort(panic.unwrap_or(Fault::Closed)) {
            Fault::Fenced => None,
            // Nothing is sent any more, so this gateway or another may restore the journal at once.
            Fault::Cache(_) => Some(Phase::Released),
            Fault::Closed | Fault::Damaged(_) | Fault::Failed(_) => phase,
        }
    }

    /// Restores the journal, and begins this epoch with a checkpoint.
    async fn prepare(self: &Arc<Self>, volume: &Arc<Volume>, head: &Head) -> Result<(), Fault> {
        if head.checkpoint.is_none() {
            let client = &self.context.client;
            client.overwrite(JOINED, &random_id().into()).await;
        }
        volume.restore(head).await?;
        self.times.lock().restored_at = self.context.now();
        let committing = Arc::clone(volume);
        self.spawn_for(volume, "store commits", async move {
            committing.run_commits().await
        });
        let first = volume.upload_checkpoint(UploadMode::Urgent).await?;
        // A successor looks for commits only in the epoch of the head's checkpoint.
        if !planted!(ServeBeforeCheckpoint) {
            self.publish(&first).await;
            volume.mark_as_held().await?;
        }
        self.times.lock().checkpointed_at = self.context.now();
        let checkpoints = Arc::clone(self).run_checkpoints(Arc::clone(volume), first);
        self.spawn_for(volume, "store checkpoints", checkpoints);
        Ok(())
    }

    async fn open(&self, volume: &Arc<Volume>) -> Result<Arc<dyn RunningJournal>, Fault> {
        let disk = |area| {
            let volume = Arc::clone(volume);
            Arc::new(StoredDisk { volume, area })
        };
        let silent_holder = self.times.lock().silent_holder.clone();
        let opening = self.context.host.open(HeldJournal {
            name: self.name.clone(),
            epoch: volume.epoch,
            is_own: self.is_own(),
            is_new: volume.names(Area::Journal).is_empty(),
            silent_holder,
            journal_disk: disk(Area::Journal),
            history_disk: disk(Area::History),
            lease: self.lease.clone(),
            #[cfg(any(test, feature = "testing"))]
            volume: Arc::clone(volume),
        });
        let opened = abort_if_slow(volume, self.release.cancelled(), opening).await;
        let running = opened.map_err(Fault::Failed)?;
        self.note_opened(volume);
        *self.running.lock() = Some(Arc::clone(&running));
        Ok(running)
    }

    async fn run_checkpoints(
        self: Arc<Self>,
        volume: Arc<Volume>,
        mut current: Uploaded,
    ) -> Result<Infallible, Fault> {
        let mut purge_mark = 0;
        let mut began_at = self.context.now();
        let is_requested = || self.is_checkpoint_requested();
        loop {
            if planted!(ServeBeforeCheckpoint) {
                volume.wait_until_checkpoint_is_due(|| false).await;
            } else {
                self.keep_up_until_checkpoint_is_due(&volume, &current, purge_mark)
                    .await?;
            }
            Box::pin(self.rotation.advance(&volume)).await?;
            let running = self.running();
            if let Some(running) = running.filter(|it| volume.does_compaction_pay(it.usage())) {
                running.compact().await;
            }
            let mode = if self.is_checkpoint_requested.swap(false, Relaxed) {
                UploadMode::Background
            } else {
                UploadMode::Spread {
                    previous_interval: self.context.now().saturating_duration_since(began_at),
                    is_requested: &is_requested,
                }
            };
            began_at = self.context.now();
            purge_mark = self.running().map_or(0, |it| it.purge_mark());
            current = volume.upload_checkpoint(mode).await?;
            if planted!(CleanBeforePublish) {
                volume.keep_up(&current).await?;
            }
            self.publish(&current).await;
            let trimmed = Arc::clone(&volume);
            blocking(move || trimmed.trim_history_cache()).await?;
        }
    }

    pub(crate) fn request_checkpoint(&self) {
        self.is_checkpoint_requested.store(true, Relaxed);
    }

    fn is_checkpoint_requested(&self) -> bool {
        let is_new = self
            .running()
            .is_some_and(|it| it.take_checkpoint_request());
        self.is_checkpoint_requested.fetch_or(is_new, Relaxed) || is_new
    }

    async fn keep_up_until_checkpoint_is_due(
        &self,
        volume: &Arc<Volume>,
        current: &Uploaded,
        purge_mark: u32,
    ) -> Result<(), Fault> {
        let rotation_at = self.rotation.due_at(volume, &current.checkpoint);
        let is_rotation_due = || rotation_at.is_some_and(|at| self.context.now() >= at);
        loop {
            let undone = volume.keep_up(current).await?;
            if let Some(running) = self.running() {
                running.note_cleanup(purge_mark, !undone.has_failed_deletion);
            }
            let pause = if undone.has_failed_deletion {
                DELETE_AGAIN_AFTER
            } else if undone.damage.is_some() {
                UPKEEP_IN_TROUBLE_EVERY
            } else {
                UPKEEP_EVERY
            };
            let previous = std::mem::replace(&mut *self.damage.lock(), undone.damage);
            if let (None, Some(problem)) = (previous, self.damage()) {
                warn!(journal = self.name, problem, "a stored journal is damaged");
            }
            let is_requested = || self.is_checkpoint_requested() || is_rotation_due();
            let due = timeout(pause, volume.wait_until_checkpoint_is_due(is_requested));
            if undone.needs_checkpoint || due.await.is_ok() {
                return Ok(());
            }
        }
    }

    /// Runs `work` until the volume is aborted, and aborts it if `work` fails.
    fn spawn_for(
        &self,
        volume: &Arc<Volume>,
        name: &'static str,
        work: impl Future<Output = Result<Infallible, Fault>> + Send + 'static,
    ) {
        let abort = AbortOnDrop(Arc::clone(volume));
        self.context.tasks.spawn(name, async move {
            let volume = &abort.0;
            let Err(fault) = volume.unless_aborted(work).await;
            volume.abort(fault);
        });
    }

    /// Returns the true reason for a fault. Objects are also missing when a successor has cleaned up.
    async fn blame(&self, fault: Fault, taken: &Head) -> Fault {
        if matches!(fault, Fault::Damaged(_))
            && let Ok(Some(object)) = self.context.client.try_get(&head_name(&self.name)).await
            && Head::parse(&object.bytes).is_ok_and(|head| head.epoch > taken.epoch)
        {
            return Fault::Fenced;
        }
        fault
    }
}

/// Awaits `work`. If that still runs [`CLOSE_WITHIN`] after `start`, the volume is aborted, so that it stops waiting.
async fn abort_if_slow<T>(
    volume: &Volume,
    start: impl Future<Output = ()>,
    work: impl Future<Output = T>,
) -> T {
    let mut work = pin!(work);
    let is_slow = async {
        start.await;
        sleep(CLOSE_WITHIN).await;
    };
    tokio::select! {
        biased;
        result = &mut work => return result,
        () = is_slow => volume.abort(Fault::Closed),
    };
    work.await
}
