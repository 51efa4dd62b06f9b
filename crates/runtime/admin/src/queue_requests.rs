//! Carries requests from a gateway's routes to the tasks of its forward queues, which alone know the times of retries.

use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::{CancellationToken, DropGuard};

use base::{Millis, Position, QueueId, quote::Quote};
use reports::facts::ForwardProblem;

/// A task that is being replaced reads no request for two seconds.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Clone, Debug)]
pub enum QueueAction {
    Inspect,
    RetryNow,
    /// The task begins no more requests, answers when the open ones have ended, and starts anew at `resume`.
    Pause {
        /// Once this is cancelled, open requests get only the time that they get at a stop.
        hurry: CancellationToken,
        resume: CancellationToken,
    },
}

#[derive(Debug)]
pub struct QueueRequest {
    pub action: QueueAction,
    /// The events' positions in the journal.
    pub positions: BTreeSet<Position>,
    pub reply: oneshot::Sender<QueueAnswer>,
}

#[derive(Debug, Default)]
pub struct QueueAnswer {
    /// Those of the events that have been tried.
    pub retries: BTreeMap<Position, RetryState>,
    /// Why the queue makes no attempts, such as a suspended Destination.
    pub hold: Option<ForwardProblem>,
    /// The latest failure of any of its events, while some fail.
    pub last_failure: Option<ForwardProblem>,
    /// Those of the events whose last attempt got a response.
    pub responses: BTreeMap<Position, LastResponse>,
}

/// What a receiver has said to an event's last attempt.
#[derive(Clone, Debug)]
pub struct LastResponse {
    /// `None` for a broker.
    pub status: Option<u16>,
    pub quote: Option<Quote>,
}

#[derive(Clone, Copy, Debug, Default)]
pub struct RetryState {
    pub failures: u32,
    /// `None`: an attempt is under way.
    pub due_at: Option<Millis>,
}

/// The inboxes of one journal's queues. Each holds one request, and further callers wait.
#[derive(Debug, Default)]
pub struct QueueRequests(Mutex<HashMap<QueueId, mpsc::Sender<Box<QueueRequest>>>>);

/// Receives the requests for one queue until it is dropped.
#[derive(Debug)]
pub struct Inbox {
    all: Arc<QueueRequests>,
    queue: QueueId,
    receiver: mpsc::Receiver<Box<QueueRequest>>,
}

impl QueueRequests {
    pub fn open(self: &Arc<Self>, queue: &QueueId) -> Inbox {
        let (sender, receiver) = mpsc::channel(1);
        self.0.lock().insert(queue.clone(), sender);
        Inbox {
            all: Arc::clone(self),
            queue: queue.clone(),
            receiver,
        }
    }

    /// `None`: the queue has no task, or that doesn't answer.
    pub async fn ask(
        &self,
        queue: &QueueId,
        action: QueueAction,
        positions: BTreeSet<Position>,
    ) -> Option<QueueAnswer> {
        let asking = self.send(queue, action, positions);
        tokio::time::timeout(ANSWER_TIMEOUT, asking).await.ok()?
    }

    /// Waits until none of a queue's events is being sent, and keeps it so until the result is dropped. `None`: the
    /// queue has no task now.
    pub async fn pause(&self, queue: &QueueId, hurry: CancellationToken) -> Option<DropGuard> {
        let resume = CancellationToken::new();
        let guard = resume.clone().drop_guard();
        let action = QueueAction::Pause { hurry, resume };
        self.send(queue, action, BTreeSet::new()).await?;
        Some(guard)
    }

    async fn send(
        &self,
        queue: &QueueId,
        action: QueueAction,
        positions: BTreeSet<Position>,
    ) -> Option<QueueAnswer> {
        let inbox = self.0.lock().get(queue)?.clone();
        let (reply, answer) = oneshot::channel();
        let request = QueueRequest {
            action,
            positions,
            reply,
        };
        inbox.send(Box::new(request)).await.ok()?;
        answer.await.ok()
    }
}

impl Inbox {
    /// It is cancel-safe.
    pub async fn receive(&mut self) -> Option<QueueRequest> {
        self.receiver.recv().await.map(|request| *request)
    }
}

impl Drop for Inbox {
    fn drop(&mut self) {
        self.receiver.close();
        let mut inboxes = self.all.0.lock();
        // A later task of the queue may have opened its own already.
        if inboxes
            .get(&self.queue)
            .is_some_and(mpsc::Sender::is_closed)
        {
            inboxes.remove(&self.queue);
        }
    }
}
