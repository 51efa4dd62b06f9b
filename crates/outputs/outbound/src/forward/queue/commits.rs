//! Collects the events that the receiver has accepted, and marks them as sent in the journal.

use std::{sync::Arc, time::Duration};

use futures::FutureExt as _;
use tracing::warn;

use super::{JOURNAL_RETRY, QueueTask, TICK};
use base::Position;
use journal::{SubscriptionError, forward::MAX_DEFERRAL};

/// Number of sent events that aren't marked yet at which sending stops, as while the disk fails.
const MAX_UNCOMMITTED: usize = 16_384;

#[derive(Default)]
pub(super) struct Commits {
    /// Events that were sent, and are in no commit yet.
    waiting: Vec<Position>,
    due_at: Option<Duration>,
    is_running: bool,
    /// The events of the running commit.
    running: Vec<Position>,
}

impl Commits {
    pub(super) const fn is_full(&self) -> bool {
        self.waiting.len() >= MAX_UNCOMMITTED
    }
}

impl QueueTask {
    fn are_marks_urgent(&self) -> bool {
        self.ordered.is_some() || self.queue.link.policy.lock().is_awaited
    }

    /// Collects sent events until the next tick, since marking them costs a sync. A gateway that is killed sends those
    /// again. A stored journal then defers the mark, so that it shares another's upload. A queue for which senders or
    /// later events wait marks them at once.
    pub(super) fn commit_soon(&mut self, sent: Position, now: Duration) {
        let due_at = if self.are_marks_urgent() {
            now
        } else if crate::is_off('e') {
            now + TICK
        } else {
            self.tick_after(now)
        };
        self.commits.waiting.push(sent);
        self.commits.due_at.get_or_insert(due_at);
    }

    /// Marks the sent events, and drops those beyond the queue's part. Returns when to look again.
    pub(super) fn start_commit_if_due(&mut self, now: Duration) -> Option<Duration> {
        let commits = &mut self.commits;
        if commits.is_running {
            return None;
        }
        let due_at = commits
            .due_at
            .or_else(|| self.queue.exceeds_part().then_some(now))?;
        if now < due_at {
            return Some(due_at);
        }
        (commits.is_running, commits.due_at) = (true, None);
        let sent = std::mem::take(&mut commits.waiting);
        commits.running.clone_from(&sent);
        // It counts from the first of these deliveries, which may have waited for the last commit.
        let deferral = if self.are_marks_urgent() {
            Duration::ZERO
        } else {
            (due_at + MAX_DEFERRAL).saturating_sub(now + TICK)
        };
        self.steps
            .push(Arc::clone(&self.queue).commit(sent, deferral).boxed());
        None
    }

    pub(super) fn on_committed(
        &mut self,
        result: Result<(), (Vec<Position>, SubscriptionError)>,
        now: Duration,
    ) {
        let commits = &mut self.commits;
        commits.is_running = false;
        if let Err((unmarked, error)) = result {
            warn!(queue = %self.queue.link.id, %error, "forwarded events aren't marked as sent or dropped; trying again");
            if !unmarked.is_empty() {
                commits.running.clear();
            }
            commits.waiting.extend(unmarked);
            commits.due_at = Some(now + JOURNAL_RETRY);
        }
        let marked = std::mem::take(&mut commits.running);
        match &mut self.ordered {
            Some(ordered) => marked.into_iter().for_each(|it| ordered.leave(it)),
            None => self.schedule.forget_sent(&marked, &*self.queue),
        }
    }

    /// Makes the last commit of a task that ends.
    pub(super) async fn commit_the_rest(&mut self) {
        let sent = std::mem::take(&mut self.commits.waiting);
        if !sent.is_empty() {
            let committed = Arc::clone(&self.queue).commit(sent, Duration::ZERO).await;
            self.on_step(committed);
        }
    }
}
