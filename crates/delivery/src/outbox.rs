//! Keeps a Destination's queue: chooses the next message, handles the answers, and tracks up to where all is sent.
//!
//! A checkpoint is a position in the watch of Observations, from which a restarted core can resume.

use std::{
    collections::VecDeque,
    mem,
    time::{Duration, Instant},
};

use api::{DestinationSpec, duration};

use crate::{
    Digest, Item,
    answer::{Verdict, retry_delay},
};

/// Maximum size of the Observations in one message, in bytes. A gateway takes at most 1 MiB.
pub(crate) const MAX_MESSAGE_BYTES: usize = 768 * 1_024;

/// Maximum bytes that a Destination keeps in memory: the message in flight and the next. The API server has the rest.
const MAX_QUEUE_BYTES: usize = 2 * MAX_MESSAGE_BYTES;

/// Pause after a batch that wasn't full. A request costs more than its Observations, and a quick receiver would get
/// each of them alone. It leaves 12 ms of the 50 within which an Observation is to reach its receiver.
const LINGER: Duration = Duration::from_millis(38);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Batching {
    /// For chats: at most one message in this period, which summarizes all Observations since the last message.
    Digest(Duration),
    /// Each Observation in full, up to this many in a message.
    UpTo(usize),
}

impl Batching {
    /// Returns how a Destination groups Observations, by its kind of receiver.
    #[must_use]
    pub fn for_spec(spec: &DestinationSpec) -> Self {
        if spec.slack.is_some() || spec.teams.is_some() {
            Self::Digest(duration::parse(&spec.every).unwrap_or(Duration::from_secs(10)))
        } else {
            let batch = spec.webhook.as_ref().and_then(|webhook| webhook.batch);
            Self::UpTo(batch.and_then(|batch| batch.try_into().ok()).unwrap_or(1))
        }
    }
}

/// An Observation that is skipped, since the receiver has refused it and has accepted the next one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejection {
    pub observation: String,
    pub answer: String,
}

#[derive(Clone, Debug)]
enum Entry<P> {
    Item(Box<Item>),
    /// All Observations up to this checkpoint are before this entry in the queue.
    Position(P),
}

/// A message that is being sent. Once the receiver has accepted it, every Observation up to `checkpoint` is sent.
#[derive(Clone, Debug)]
struct Message<P> {
    digest: Digest,
    position: Option<P>,
}

/// Queue of the Observations that a Destination's receiver doesn't have yet. `P` is the type of watch checkpoints.
#[derive(Clone, Debug)]
pub struct Outbox<P> {
    batching: Batching,
    queue: VecDeque<Entry<P>>,
    queued_bytes: usize,
    next_digest: Digest,
    in_flight: Option<Message<P>>,
    /// A refused Observation, and the receiver's answer. It is skipped if the receiver accepts the next one. Otherwise
    /// the Destination's settings are at fault, and both are sent again.
    refused: Option<(Message<P>, String)>,
    /// Number of Observations that are still sent one by one, since the receiver refused them as a batch.
    left_to_send_singly: usize,
    /// Size of the last message, if it failed. The next one has the same Observations, so that the receiver knows it.
    retry_batch_size: Option<usize>,
    /// Checkpoint up to which all is sent, until [`Self::take_progress`] takes it.
    committed: Option<P>,
    not_before: Option<Instant>,
    failures: u32,
    retry_at: Option<Instant>,
}

impl<P: Clone> Outbox<P> {
    /// Creates a Destination's empty queue of Observations and watch checkpoints (`P`).
    #[must_use]
    pub fn new(batching: Batching) -> Self {
        Self {
            batching,
            queue: VecDeque::new(),
            queued_bytes: 0,
            next_digest: Digest::default(),
            in_flight: None,
            refused: None,
            left_to_send_singly: 0,
            retry_batch_size: None,
            committed: None,
            not_before: None,
            failures: 0,
            retry_at: None,
        }
    }

    /// Returns the size of all Observations that are kept in memory, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let refused = self.refused.as_ref().map(|(message, _)| message);
        let messages = self.in_flight.iter().chain(refused);
        let message_bytes: usize = messages.map(|message| message.digest.bytes()).sum();
        self.queued_bytes + self.next_digest.bytes() + message_bytes
    }

    /// Returns whether to read more Observations. `free_bytes` is how much all Destinations may still keep.
    #[must_use]
    pub fn has_room(&self, free_bytes: usize) -> bool {
        self.bytes() < free_bytes.min(MAX_QUEUE_BYTES)
    }

    /// Adds an Observation to the next summary message of a chat, or else to the end of the queue.
    pub fn push(&mut self, item: Item) {
        match self.batching {
            Batching::Digest(_) => self.next_digest.add(item),
            Batching::UpTo(_) => {
                self.queued_bytes += item.body.len();
                self.queue.push_back(Entry::Item(Box::new(item)));
            }
        }
    }

    /// Appends a watch checkpoint to the queue. It is committed once all Observations before it are sent.
    pub fn mark_position(&mut self, position: P) {
        if matches!(self.queue.back(), Some(Entry::Position(_))) {
            self.queue.pop_back();
        }
        self.queue.push_back(Entry::Position(position));
        self.commit_if_idle();
    }

    /// Returns the watch checkpoint up to which all Observations are sent, if that has changed since the last call.
    pub const fn take_progress(&mut self) -> Option<P> {
        self.committed.take()
    }

    /// Returns when to call [`next`](Self::next) again; `None`: only after another call has changed something.
    #[must_use]
    pub fn next_wakeup(&self, now: Instant) -> Option<Instant> {
        self.retry_at.max(self.not_before).filter(|at| *at > now)
    }

    /// Returns whether an Observation is queued, or was refused and awaits a retry. Those in flight don't count.
    #[must_use]
    pub fn has_pending(&self) -> bool {
        !self.is_empty() || self.refused.is_some()
    }

    /// Returns whether no Observation is queued, neither singly nor in the next chat message. Checkpoints don't count.
    fn is_empty(&self) -> bool {
        let is_item = |entry: &Entry<P>| matches!(entry, Entry::Item(_));
        self.next_digest.is_empty() && !self.queue.iter().any(is_item)
    }

    #[must_use]
    pub const fn failures(&self) -> u32 {
        self.failures
    }

    /// Returns whether [`next`](Self::next) would return a message now.
    #[must_use]
    pub fn is_due(&self, now: Instant) -> bool {
        let is_future = |at: Option<Instant>| at.is_some_and(|at| at > now);
        // After a refusal, the next Observation skips the backoff, to test whether only the refused one is at fault.
        let is_backing_off =
            is_future(self.retry_at) && (self.refused.is_none() || self.is_empty());
        self.has_pending()
            && self.in_flight.is_none()
            && !is_future(self.not_before)
            && !is_backing_off
    }

    /// Returns the content of the next message if one is due, and keeps it in flight with its watch checkpoint.
    pub fn next(&mut self, now: Instant) -> Option<Digest> {
        if !self.is_due(now) {
            return None;
        }
        // A refused Observation is retried if no other one is queued.
        if self.is_empty()
            && let Some((message, _)) = self.refused.take()
        {
            self.requeue(message);
        }
        let message = match self.batching {
            Batching::Digest(_) => Message {
                digest: mem::take(&mut self.next_digest),
                position: self.take_last_position(),
            },
            Batching::UpTo(_) if self.left_to_send_singly > 0 => self.take_message(1),
            Batching::UpTo(max_items) => {
                self.take_message(self.retry_batch_size.unwrap_or(max_items))
            }
        };
        let digest = message.digest.clone();
        self.in_flight = Some(message);
        Some(digest)
    }

    /// Processes the result of the message in flight. Acceptance commits its watch checkpoint. A failure is retried.
    ///
    /// A refused (permanently rejected) batch is resent one by one. A single refused Observation is set aside. If the
    /// receiver accepts the next one, the refused one is dropped and is the result. If not, both are requeued.
    pub fn on_answer(
        &mut self,
        now: Instant,
        verdict: Verdict,
        answer: &str,
        retry_after: Option<Duration>,
    ) -> Option<Rejection> {
        let message = self.in_flight.take()?;
        match (verdict, self.batching) {
            (Verdict::Accepted, batching) => {
                (self.failures, self.retry_at, self.retry_batch_size) = (0, None, None);
                let count = message.digest.shown.len();
                self.not_before = match batching {
                    Batching::Digest(interval) => Some(now + interval),
                    Batching::UpTo(max_items) => {
                        (count < max_items && self.left_to_send_singly == 0).then(|| now + LINGER)
                    }
                };
                self.left_to_send_singly = self.left_to_send_singly.saturating_sub(count);
                let set_aside = self.refused.take();
                let refused_position = set_aside.as_ref().and_then(|(it, _)| it.position.clone());
                let position = message.position.or(refused_position);
                self.committed = position.or_else(|| self.committed.take());
                self.commit_if_idle();
                let (refused, answer) = set_aside?;
                let title = refused.digest.shown.first()?.namespaced_name();
                return Some(Rejection {
                    observation: title,
                    answer,
                });
            }
            (Verdict::Refused, Batching::UpTo(_)) if message.digest.shown.len() > 1 => {
                self.left_to_send_singly = message.digest.shown.len();
                self.requeue(message);
            }
            (Verdict::Refused, Batching::UpTo(_)) if self.refused.is_none() => {
                self.refused = Some((message, answer.to_owned()));
                self.back_off(now, retry_after);
            }
            (Verdict::Refused | Verdict::Failed, _) => {
                self.retry_batch_size = Some(message.digest.shown.len());
                self.requeue(message);
                if let Some((set_aside, _)) = self.refused.take() {
                    self.requeue(set_aside);
                }
                self.back_off(now, retry_after);
            }
        }
        None
    }

    fn back_off(&mut self, now: Instant, retry_after: Option<Duration>) {
        self.failures = self.failures.saturating_add(1);
        self.retry_at = Some(now + retry_delay(self.failures, retry_after));
    }

    /// Takes up to `max_items` Observations from the queue, with the watch checkpoint to commit once they are sent.
    fn take_message(&mut self, max_items: usize) -> Message<P> {
        let mut digest = Digest::default();
        let (mut bytes, mut position) = (0, None);
        while let Some(entry) = self.queue.pop_front() {
            match entry {
                Entry::Position(reached) => position = Some(reached),
                Entry::Item(item) => {
                    bytes += item.body.len();
                    let is_full = digest.shown.len() >= max_items || bytes > MAX_MESSAGE_BYTES;
                    if is_full && !digest.is_empty() {
                        self.queue.push_front(Entry::Item(item));
                        break;
                    }
                    self.queued_bytes -= item.body.len();
                    digest.shown.push(*item);
                }
            }
        }
        Message { digest, position }
    }

    /// Puts an unaccepted message back at the front of the queue, or merges it into a chat's next summary message.
    fn requeue(&mut self, message: Message<P>) {
        if let Some(position) = message.position {
            self.queue.push_front(Entry::Position(position));
        }
        if matches!(self.batching, Batching::Digest(_)) {
            let later = mem::replace(&mut self.next_digest, message.digest);
            self.next_digest.merge(later);
            return;
        }
        self.queued_bytes += message.digest.bytes();
        for item in message.digest.shown.into_iter().rev() {
            self.queue.push_front(Entry::Item(Box::new(item)));
        }
    }

    /// Empties the queue if it ends with a watch checkpoint, and returns that. The queue must hold only checkpoints.
    fn take_last_position(&mut self) -> Option<P> {
        let Entry::Position(position) = self.queue.back()? else {
            return None;
        };
        let position = position.clone();
        self.queue.clear();
        Some(position)
    }

    /// Commits the newest watch checkpoint in the queue, if no Observation is queued, in flight or awaiting a retry.
    fn commit_if_idle(&mut self) {
        if self.is_empty()
            && self.in_flight.is_none()
            && self.refused.is_none()
            && let Some(position) = self.take_last_position()
        {
            self.committed = Some(position);
        }
    }
}

#[cfg(test)]
mod tests;
