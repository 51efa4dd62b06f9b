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
    Item, MessageContent,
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
    Summary(Duration),
    /// Each Observation in full, up to this many in a message.
    MaxItems(usize),
}

impl Batching {
    /// Returns how a Destination groups Observations, by its kind of receiver.
    #[must_use]
    pub fn for_spec(spec: &DestinationSpec) -> Self {
        if spec.slack.is_some() || spec.teams.is_some() {
            Self::Summary(duration::parse(&spec.every).unwrap_or(Duration::from_secs(10)))
        } else {
            let batch = spec.webhook.as_ref().and_then(|webhook| webhook.batch);
            Self::MaxItems(batch.and_then(|batch| batch.try_into().ok()).unwrap_or(1))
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
    Checkpoint(P),
}

/// A message that is being sent. Once the receiver has accepted it, every Observation up to `checkpoint` is sent.
#[derive(Clone, Debug)]
struct Message<P> {
    content: MessageContent,
    checkpoint: Option<P>,
}

/// Queue of the Observations that a Destination's receiver doesn't have yet. `P` is the type of watch checkpoints.
#[derive(Clone, Debug)]
pub struct Outbox<P> {
    batching: Batching,
    queue: VecDeque<Entry<P>>,
    queued_bytes: usize,
    next_summary: MessageContent,
    in_flight: Option<Message<P>>,
    /// A refused Observation, and the receiver's answer. It is skipped if the receiver accepts the next one. Otherwise
    /// the Destination's settings are at fault, and both are sent again.
    refused_message: Option<(Message<P>, String)>,
    /// Number of Observations that are still sent one by one, since the receiver refused them as a batch.
    left_to_send_singly: usize,
    /// Size of the last message, if it failed. The next one has the same Observations, so that the receiver knows it.
    retry_batch_size: Option<usize>,
    /// Checkpoint up to which all is sent, until [`Self::take_progress`] takes it.
    committed_checkpoint: Option<P>,
    throttled_until: Option<Instant>,
    failures: u32,
    backoff_until: Option<Instant>,
}

impl<P: Clone> Outbox<P> {
    /// Creates a Destination's empty queue of Observations and watch checkpoints (`P`).
    #[must_use]
    pub fn new(batching: Batching) -> Self {
        Self {
            batching,
            queue: VecDeque::new(),
            queued_bytes: 0,
            next_summary: MessageContent::default(),
            in_flight: None,
            refused_message: None,
            left_to_send_singly: 0,
            retry_batch_size: None,
            committed_checkpoint: None,
            throttled_until: None,
            failures: 0,
            backoff_until: None,
        }
    }

    /// Returns the size of all Observations that are kept in memory, in bytes.
    #[must_use]
    pub fn bytes(&self) -> usize {
        let refused = self.refused_message.as_ref().map(|(message, _)| message);
        let messages = self.in_flight.iter().chain(refused);
        let message_bytes: usize = messages.map(|message| message.content.bytes()).sum();
        self.queued_bytes + self.next_summary.bytes() + message_bytes
    }

    /// Returns whether to read more Observations. `free_bytes` is how much all Destinations may still keep.
    #[must_use]
    pub fn has_room(&self, free_bytes: usize) -> bool {
        self.bytes() < free_bytes.min(MAX_QUEUE_BYTES)
    }

    /// Adds an Observation to the next summary message of a chat, or else to the end of the queue.
    pub fn push(&mut self, item: Item) {
        match self.batching {
            Batching::Summary(_) => self.next_summary.add(item),
            Batching::MaxItems(_) => {
                self.queued_bytes += item.body.len();
                self.queue.push_back(Entry::Item(Box::new(item)));
            }
        }
    }

    /// Appends a watch checkpoint to the queue. It is committed once all Observations before it are sent.
    pub fn push_checkpoint(&mut self, checkpoint: P) {
        if matches!(self.queue.back(), Some(Entry::Checkpoint(_))) {
            self.queue.pop_back();
        }
        self.queue.push_back(Entry::Checkpoint(checkpoint));
        self.commit_if_idle();
    }

    /// Returns the watch checkpoint up to which all Observations are sent, if that has changed since the last call.
    pub const fn take_progress(&mut self) -> Option<P> {
        self.committed_checkpoint.take()
    }

    /// Returns when to call [`next`](Self::next) again; `None`: only after another call has changed something.
    #[must_use]
    pub fn next_wakeup(&self, now: Instant) -> Option<Instant> {
        self.backoff_until
            .max(self.throttled_until)
            .filter(|at| *at > now)
    }

    /// Returns whether an Observation is queued, or was refused and awaits a retry. Those in flight don't count.
    #[must_use]
    pub fn has_pending(&self) -> bool {
        !self.has_no_items() || self.refused_message.is_some()
    }

    /// Returns whether no Observation is queued, neither singly nor in the next chat message. Checkpoints don't count.
    fn has_no_items(&self) -> bool {
        let is_item = |entry: &Entry<P>| matches!(entry, Entry::Item(_));
        self.next_summary.is_empty() && !self.queue.iter().any(is_item)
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
        let is_backing_off = is_future(self.backoff_until)
            && (self.refused_message.is_none() || self.has_no_items());
        self.has_pending()
            && self.in_flight.is_none()
            && !is_future(self.throttled_until)
            && !is_backing_off
    }

    /// Returns the content of the next message if one is due, and keeps it in flight with its watch checkpoint.
    pub fn next(&mut self, now: Instant) -> Option<MessageContent> {
        if !self.is_due(now) {
            return None;
        }
        // A refused Observation is retried if no other one is queued.
        if self.has_no_items()
            && let Some((message, _)) = self.refused_message.take()
        {
            self.requeue(message);
        }
        let message = match self.batching {
            Batching::Summary(_) => Message {
                content: mem::take(&mut self.next_summary),
                checkpoint: self.drain_to_checkpoint(),
            },
            Batching::MaxItems(_) if self.left_to_send_singly > 0 => self.take_message(1),
            Batching::MaxItems(max_items) => {
                self.take_message(self.retry_batch_size.unwrap_or(max_items))
            }
        };
        let content = message.content.clone();
        self.in_flight = Some(message);
        Some(content)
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
                (self.failures, self.backoff_until, self.retry_batch_size) = (0, None, None);
                let count = message.content.items.len();
                self.throttled_until = match batching {
                    Batching::Summary(interval) => Some(now + interval),
                    Batching::MaxItems(max_items) => {
                        (count < max_items && self.left_to_send_singly == 0).then(|| now + LINGER)
                    }
                };
                self.left_to_send_singly = self.left_to_send_singly.saturating_sub(count);
                let set_aside = self.refused_message.take();
                let refused_checkpoint =
                    set_aside.as_ref().and_then(|(it, _)| it.checkpoint.clone());
                let checkpoint = message.checkpoint.or(refused_checkpoint);
                self.committed_checkpoint = checkpoint.or_else(|| self.committed_checkpoint.take());
                self.commit_if_idle();
                let (refused, answer) = set_aside?;
                let title = refused.content.items.first()?.namespaced_name();
                return Some(Rejection {
                    observation: title,
                    answer,
                });
            }
            (Verdict::Refused, Batching::MaxItems(_)) if message.content.items.len() > 1 => {
                self.left_to_send_singly = message.content.items.len();
                self.requeue(message);
            }
            (Verdict::Refused, Batching::MaxItems(_)) if self.refused_message.is_none() => {
                self.refused_message = Some((message, answer.to_owned()));
                self.back_off(now, retry_after);
            }
            (Verdict::Refused | Verdict::Failed, _) => {
                self.retry_batch_size = Some(message.content.items.len());
                self.requeue(message);
                if let Some((set_aside, _)) = self.refused_message.take() {
                    self.requeue(set_aside);
                }
                self.back_off(now, retry_after);
            }
        }
        None
    }

    fn back_off(&mut self, now: Instant, retry_after: Option<Duration>) {
        self.failures = self.failures.saturating_add(1);
        self.backoff_until = Some(now + retry_delay(self.failures, retry_after));
    }

    /// Takes up to `max_items` Observations from the queue, with the watch checkpoint to commit once they are sent.
    fn take_message(&mut self, max_items: usize) -> Message<P> {
        let mut content = MessageContent::default();
        let (mut bytes, mut checkpoint) = (0, None);
        while let Some(entry) = self.queue.pop_front() {
            match entry {
                Entry::Checkpoint(reached) => checkpoint = Some(reached),
                Entry::Item(item) => {
                    bytes += item.body.len();
                    let is_full = content.items.len() >= max_items || bytes > MAX_MESSAGE_BYTES;
                    if is_full && !content.is_empty() {
                        self.queue.push_front(Entry::Item(item));
                        break;
                    }
                    self.queued_bytes -= item.body.len();
                    content.items.push(*item);
                }
            }
        }
        Message {
            content,
            checkpoint,
        }
    }

    /// Puts an unaccepted message back at the front of the queue, or merges it into a chat's next summary message.
    fn requeue(&mut self, message: Message<P>) {
        if let Some(checkpoint) = message.checkpoint {
            self.queue.push_front(Entry::Checkpoint(checkpoint));
        }
        if matches!(self.batching, Batching::Summary(_)) {
            let later = mem::replace(&mut self.next_summary, message.content);
            self.next_summary.merge(later);
            return;
        }
        self.queued_bytes += message.content.bytes();
        for item in message.content.items.into_iter().rev() {
            self.queue.push_front(Entry::Item(Box::new(item)));
        }
    }

    /// Empties the queue if it ends with a watch checkpoint, and returns that. The queue must hold only checkpoints.
    fn drain_to_checkpoint(&mut self) -> Option<P> {
        let Entry::Checkpoint(checkpoint) = self.queue.back()? else {
            return None;
        };
        let checkpoint = checkpoint.clone();
        self.queue.clear();
        Some(checkpoint)
    }

    /// Commits the newest watch checkpoint in the queue, if no Observation is queued, in flight or awaiting a retry.
    fn commit_if_idle(&mut self) {
        if self.has_no_items()
            && self.in_flight.is_none()
            && self.refused_message.is_none()
            && let Some(checkpoint) = self.drain_to_checkpoint()
        {
            self.committed_checkpoint = Some(checkpoint);
        }
    }
}

#[cfg(test)]
mod tests;
