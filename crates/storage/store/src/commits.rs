//! Uploads a volume's changes as numbered commits, one at a time, and lets callers wait for that.

use std::{
    convert::Infallible,
    mem,
    sync::Arc,
    time::{Duration, Instant},
};

use base::{disk::Repeat, planted};
use bytes::Bytes;
use tokio::sync::oneshot;

use crate::{
    checkpoint::Snapshot,
    client::Written,
    context::blocking,
    format::FileChange,
    keys::Plaintext,
    volume::{Fault, Volume},
};

/// Longest time for which a change that nobody waits for stays on this machine alone.
const LONGEST_WAIT: Duration = Duration::from_secs(1);

/// Bytes of changes from which a write waits for their commit. The open commit may have as many again.
const MAX_WAITING_BYTES: usize = 32 << 20;

/// Most memory of a commit that is kept for a later one. The kernel would have to clear and map new memory each time.
/// Two such buffers take turns, so a busy journal keeps at most as much as it needs while the store is down.
const MAX_SPARE_BYTES: usize = MAX_WAITING_BYTES;

/// Size from which a commit is encrypted on another thread. A smaller one takes less time than the change of threads.
const LARGE_COMMIT_BYTES: usize = 1 << 20;

/// The changes that wait for a commit, and how far the commits have come. Changes are counted from the takeover.
#[derive(Default)]
pub(crate) struct Backlog {
    /// False during the restore, whose changes are in the store already.
    pub(crate) is_recording: bool,
    encoded: Plaintext,
    /// Takes the place of `encoded` when the next commit begins.
    spare: Option<Plaintext>,
    /// Size of the largest recent commit. It fades by an eighth with each commit.
    peak_bytes: usize,
    oldest_at: Option<Instant>,
    noted_changes: u64,
    awaited_changes: u64,
    stored_changes: u64,
    /// Number of this epoch's last commit that is in the store.
    pub(crate) last_commit: u64,
    /// When the last commit began, and whether it is still open.
    began_at: Option<Instant>,
    is_open: bool,
    snapshot_for: Option<oneshot::Sender<Snapshot>>,
    pub(crate) since_checkpoint: Growth,
}

/// What a takeover would have to replay.
#[derive(Clone, Copy, Default)]
pub(crate) struct Growth {
    pub(crate) since: Option<Instant>,
    pub(crate) commits: u64,
    pub(crate) bytes: u64,
}

/// Changes that were taken from the backlog, and are uploaded next.
struct PendingCommit {
    encoded: Plaintext,
    number: u64,
    changes: u64,
    snapshot: Option<(oneshot::Sender<Snapshot>, Snapshot)>,
}

impl Backlog {
    /// Keeps the memory of an uploaded commit, unless all recent commits would have left most of it unused. The last
    /// one alone says little, because commits of events alternate with tiny ones of outcomes.
    fn keep_as_spare(&mut self, memory: Bytes, used_bytes: usize) {
        self.peak_bytes = used_bytes.max(self.peak_bytes - self.peak_bytes / 8);
        let max_bytes = MAX_SPARE_BYTES.min(self.peak_bytes.saturating_mul(16));
        self.spare = Plaintext::reusing(memory, max_bytes);
    }

    /// Takes the changes for a commit. Without any, as at the checkpoint of a journal at rest, no memory is kept.
    fn take_encoded(&mut self) -> Plaintext {
        let spare = self.spare.take().filter(|_| !self.encoded.is_empty());
        mem::replace(&mut self.encoded, spare.unwrap_or_default())
    }

    /// Returns when the next commit should begin. `None`: nothing waits.
    fn due_at(&self, now: Instant, interval: Duration) -> Option<Instant> {
        let is_awaited = self.awaited_changes > self.stored_changes || self.snapshot_for.is_some();
        let due_at = if is_awaited {
            now
        } else {
            self.oldest_at? + LONGEST_WAIT
        };
        Some(self.began_at.map_or(due_at, |at| due_at.max(at + interval)))
    }
}

impl Volume {
    pub(crate) fn note(&self, backlog: &mut Backlog, path: &str, change: FileChange<'_>) {
        self.note_with_repeats(backlog, path, change, &[]);
    }

    /// The `repeats` are those among the bytes of a write.
    pub(crate) fn note_with_repeats(
        &self,
        backlog: &mut Backlog,
        path: &str,
        change: FileChange<'_>,
        repeats: &[Repeat],
    ) {
        if !backlog.is_recording {
            return;
        }
        let written = backlog.encoded.append(|it| change.encode_head(path, it));
        backlog.encoded.append_with_repeats(written, repeats);
        backlog.noted_changes += 1;
        if backlog.oldest_at.is_none() {
            backlog.oldest_at = Some(self.context.now());
            self.work.notify_one();
        }
    }

    /// Asks for a commit of all changes so far, and returns their number.
    fn request_commit(&self) -> u64 {
        let backlog = &mut self.state.lock().backlog;
        backlog.awaited_changes = backlog.noted_changes;
        self.work.notify_one();
        backlog.noted_changes
    }

    /// Blocks until all changes so far are in the store. It fails only if the volume is aborted.
    pub(crate) fn commit_blocking(&self) -> Result<(), Fault> {
        let changes = self.request_commit();
        let mut state = self.state.lock();
        loop {
            self.check()?;
            // A simulation waits by `commit` instead.
            if state.backlog.stored_changes >= changes || base::blocking::is_inline() {
                return Ok(());
            }
            self.progress_for_threads.wait(&mut state);
        }
    }

    /// Like [`Volume::commit_blocking`], for a task.
    pub(crate) async fn commit(&self) -> Result<(), Fault> {
        let changes = self.request_commit();
        let stored = async {
            loop {
                let progress = self.progress_for_tasks.notified();
                if self.state.lock().backlog.stored_changes >= changes {
                    return Ok(());
                }
                progress.await;
            }
        };
        self.unless_aborted(stored).await
    }

    /// Blocks while too many bytes wait for a commit.
    pub(crate) fn wait_for_room(&self) -> Result<(), Fault> {
        if self.state.lock().backlog.encoded.len() < MAX_WAITING_BYTES {
            return Ok(());
        }
        self.commit_blocking()
    }

    /// Blocks until a commit could begin at once, or the volume is aborted.
    pub(crate) fn wait_for_turn(&self) {
        let mut state = self.state.lock();
        while state.backlog.is_open && self.check().is_ok() {
            self.progress_for_threads.wait(&mut state);
        }
        let interval = self.context.settings.interval;
        let turn_at = state.backlog.began_at.map(|at| at + interval);
        let left = turn_at.and_then(|at| at.checked_duration_since(self.context.now()));
        if let Some(left) = left.filter(|_| self.check().is_ok()) {
            self.progress_for_threads.wait_for(&mut state, left);
        }
    }

    /// Like [`Volume::wait_for_turn`], for a task.
    #[cfg(any(test, feature = "testing"))]
    pub(crate) async fn turn(&self) -> Result<(), Fault> {
        let turn = async {
            loop {
                let progress = self.progress_for_tasks.notified();
                if !self.state.lock().backlog.is_open {
                    break;
                }
                progress.await;
            }
            let began_at = self.state.lock().backlog.began_at;
            if let Some(at) = began_at {
                (self
                    .context
                    .sleep_until(at + self.context.settings.interval))
                .await;
            }
            Ok(())
        };
        self.unless_aborted(turn).await
    }

    /// Returns the files as they are after the next commit, once that is in the store.
    pub(crate) async fn snapshot(&self) -> Result<Snapshot, Fault> {
        let (sender, receiver) = oneshot::channel();
        self.state.lock().backlog.snapshot_for = Some(sender);
        self.work.notify_one();
        match receiver.await {
            Ok(snapshot) => Ok(snapshot),
            Err(_) => Err(self.aborted().await),
        }
    }

    /// Uploads commits until another gateway has sealed this epoch.
    pub(crate) async fn run_commits(self: &Arc<Self>) -> Result<Infallible, Fault> {
        loop {
            self.wait_until_due().await;
            let taken = self.take_backlog();
            if !taken.encoded.is_empty() {
                if planted!(AnswerBeforePut) {
                    self.note_stored(taken.number - 1, taken.changes);
                }
                let used_bytes = taken.encoded.len();
                let memory = self.upload(taken.number, taken.encoded).await?;
                self.note_stored(taken.number, taken.changes);
                self.state.lock().backlog.keep_as_spare(memory, used_bytes);
                self.mark_commit(taken.number).await;
            }
            if let Some((sender, snapshot)) = taken.snapshot {
                sender.send(snapshot).ok();
            }
        }
    }

    async fn wait_until_due(&self) {
        let context = &self.context;
        loop {
            let now = context.now();
            let due_at = (self.state.lock().backlog).due_at(now, context.settings.interval);
            if due_at.is_some_and(|at| at <= now) {
                return;
            }
            tokio::select! {
                biased;
                () = base::wait::sleep_until(context.clock.as_ref(), due_at) => return,
                () = self.work.notified() => {}
            }
        }
    }

    fn take_backlog(&self) -> PendingCommit {
        let now = self.context.now();
        let state = &mut *self.state.lock();
        let backlog = &mut state.backlog;
        let encoded = backlog.take_encoded();
        let mut number = backlog.last_commit;
        if !encoded.is_empty() {
            number += 1;
            (backlog.oldest_at, backlog.began_at, backlog.is_open) = (None, Some(now), true);
            let growth = &mut backlog.since_checkpoint;
            growth.since.get_or_insert(now);
            growth.commits += 1;
            growth.bytes += encoded.len() as u64;
        }
        let snapshot = backlog.snapshot_for.take().map(|sender| {
            backlog.since_checkpoint = Growth::default();
            (sender, Snapshot::of(&state.files, number))
        });
        PendingCommit {
            encoded,
            number,
            changes: backlog.noted_changes,
            snapshot,
        }
    }

    async fn encrypt(&self, name: String, encoded: Plaintext) -> Result<Bytes, Fault> {
        let context = Arc::clone(&self.context);
        let takes_long = encoded.len() >= LARGE_COMMIT_BYTES;
        let encrypt = move || context.keys().encrypt_in_place(&name, encoded);
        let encrypted = if takes_long {
            blocking(encrypt).await
        } else {
            encrypt()
        };
        encrypted.map_err(Fault::Failed)
    }

    /// Returns the object, which has the memory of `encoded`.
    async fn upload(&self, number: u64, encoded: Plaintext) -> Result<Bytes, Fault> {
        let context = &self.context;
        let name = self.data.commit(self.epoch, number);
        let object = self.encrypt(name.clone(), encoded).await?;
        let began_at = context.now();
        self.lease
            .set_open_commit(Some((began_at, object.len() as u64)));
        // After two refusals, its size no longer explains why it takes long.
        let on_refusals = || self.lease.set_open_commit(Some((began_at, 0)));
        if planted!(CommitOverwrites) {
            context.client.overwrite(&name, &object).await;
        } else if let Written::No(_) = context
            .client
            .create_commit(&name, object.clone(), on_refusals)
            .await
            && !planted!(RefusalMeansStored)
        {
            return Err(Fault::Fenced);
        }
        self.lease.set_open_commit(None);
        let took = context.now().saturating_duration_since(began_at);
        context.metrics.commit_seconds.observe(took.as_secs_f64());
        Ok(object)
    }

    fn note_stored(&self, number: u64, changes: u64) {
        let backlog = &mut self.state.lock().backlog;
        (backlog.last_commit, backlog.stored_changes, backlog.is_open) = (number, changes, false);
        self.progress_for_threads.notify_all();
        self.progress_for_tasks.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_outlasts_a_few_small_commits_but_not_many() {
        let mut backlog = Backlog::default();
        let mut is_kept = |capacity: usize, used_bytes: usize| {
            backlog.keep_as_spare(vec![0_u8; capacity].into(), used_bytes);
            backlog.spare.is_some()
        };
        assert!(is_kept(100_000, 100_000));
        let kept = (0..100).filter(|_| is_kept(100_000, 100)).count();
        assert_eq!(kept, 20);
        assert!(!is_kept(MAX_SPARE_BYTES + 1, MAX_SPARE_BYTES));
    }
}
