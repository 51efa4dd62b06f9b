//! Keeps a Destination's queue: chooses the next message, handles the answers, and tracks up to where all is sent.
//!
//! A checkpoint is a position in the watch of Observations, from which a restarted core can resume.

mod scan;
mod set_aside;
mod unselected;

use std::{
    collections::VecDeque,
    mem,
    time::{Duration, Instant},
};

use api::DestinationSpec;

use self::{
    scan::ScanWait,
    set_aside::{MAX_STRIKES, SetAside},
};
use crate::notify::{
    Batching, Item, MessageContent,
    answer::{Reply, Verdict, retry_delay},
    batching::min_gap,
};

/// Maximum size of the Observations in one message, in bytes. A gateway takes at most 1 MiB.
pub(crate) const MAX_MESSAGE_BYTES: usize = 768 * 1_024;

/// Maximum bytes of a Destination's queue: the message in flight and the next. The API server has the rest.
const MAX_QUEUE_BYTES: usize = 2 * MAX_MESSAGE_BYTES;

/// Pause after a batch that wasn't full. A request costs more than its Observations, and a quick receiver would get
/// each of them alone. It leaves 12 ms of the 50 within which an Observation is to reach its receiver.
const LINGER: Duration = Duration::from_millis(38);

/// An Observation that is skipped: the receiver has refused it before and after it accepted a later one, or has refused
/// an end that the Destination doesn't select.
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

/// A request whose answer is awaited.
#[derive(Clone, Debug)]
enum Attempt<P> {
    Queued(Message<P>),
    /// Index of an Observation that is set aside.
    SetAside(usize),
}

/// Progress of a round, which tries the oldest Observation that is set aside, and then a later one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Round {
    /// The oldest Observation is next, after the backoff.
    Begins,
    /// The oldest Observation has just failed, and a later one follows at once. `retry_after` applies after that.
    TriesLater { retry_after: Option<Duration> },
    /// There was no later Observation. The next one that comes ends the backoff.
    LacksLater,
}

/// Queue of the Observations that a Destination's receiver doesn't have yet. `P` is the type of watch checkpoints.
#[derive(Clone, Debug)]
pub struct Outbox<P> {
    batching: Batching,
    /// Time that the receiver needs after any request. One that failed or timed out may have counted there too.
    min_gap: Duration,
    queue: VecDeque<Entry<P>>,
    queued_bytes: usize,
    next_summary: MessageContent,
    scan: ScanWait,
    in_flight: Option<Attempt<P>>,
    set_aside: SetAside<P>,
    skipped_ends: unselected::SkippedEnds,
    round: Round,
    /// True for a webhook, whose code may fail on one Observation with any status. PagerDuty's 500 is its own fault.
    counts_all_errors: bool,
    /// Number of answers that count against the first message of the queue.
    front_strikes: u32,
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
    pub fn new(spec: &DestinationSpec) -> Self {
        Self {
            batching: Batching::for_spec(spec),
            min_gap: min_gap(spec),
            queue: VecDeque::new(),
            queued_bytes: 0,
            next_summary: MessageContent::default(),
            scan: ScanWait::default(),
            in_flight: None,
            set_aside: SetAside::new(),
            skipped_ends: unselected::SkippedEnds::default(),
            round: Round::Begins,
            counts_all_errors: spec.webhook.is_some(),
            front_strikes: 0,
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
        let in_flight_bytes = match &self.in_flight {
            Some(Attempt::Queued(message)) => message.content.bytes(),
            Some(Attempt::SetAside(_)) | None => 0,
        };
        self.queued_bytes + self.next_summary.bytes() + in_flight_bytes + self.set_aside.bytes()
    }

    /// Returns whether to read more Observations. `free_bytes` is how much all Destinations may still keep.
    #[must_use]
    pub fn has_room(&self, free_bytes: usize) -> bool {
        // Observations that are set aside must not keep out the one that gets past them.
        self.bytes() < free_bytes.min(MAX_QUEUE_BYTES + self.set_aside.bytes())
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
            .max(self.throttled_until.max(self.scan.until()))
            .filter(|at| *at > now)
    }

    /// Returns whether an Observation is queued or set aside. Those of the queue that are in flight don't count.
    #[must_use]
    pub fn has_pending(&self) -> bool {
        !self.has_no_items() || !self.set_aside.is_empty()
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
        let ends_backoff = match self.round {
            Round::Begins => false,
            Round::TriesLater { .. } => true,
            Round::LacksLater => !self.has_no_items(),
        };
        let is_backing_off = is_future(self.backoff_until) && !ends_backoff;
        self.has_pending()
            && self.in_flight.is_none()
            && !is_future(self.throttled_until.max(self.scan.until()))
            && !is_backing_off
    }

    /// Returns the content of the next message if one is due, and keeps it in flight with its watch checkpoint.
    pub fn next(&mut self, now: Instant) -> Option<MessageContent> {
        if !self.is_due(now) {
            return None;
        }
        if let Some(index) = self.next_set_aside() {
            let items = vec![self.set_aside.get_mut(index)?.item.clone()];
            self.in_flight = Some(Attempt::SetAside(index));
            return Some(MessageContent {
                items,
                ..MessageContent::default()
            });
        }
        self.overtake_ends();
        let is_single = self.left_to_send_singly > 0 || !self.set_aside.is_empty();
        let message = match self.batching {
            Batching::Summary(_) => Message {
                content: mem::take(&mut self.next_summary),
                checkpoint: self.drain_to_checkpoint(),
            },
            Batching::MaxItems(_) if is_single => self.take_message(1),
            Batching::MaxItems(max_items) => {
                self.take_message(self.retry_batch_size.unwrap_or(max_items))
            }
        };
        let content = message.content.clone();
        self.in_flight = Some(Attempt::Queued(message));
        Some(content)
    }

    /// Returns the index of the Observation that is set aside and goes next; `None`: the queue's first message does.
    fn next_set_aside(&self) -> Option<usize> {
        // While the list is full, the queue's first Observation is always the same, and it may be at fault too.
        let is_turn_of_list = self.set_aside.is_full() && self.failures % 2 == 1;
        match self.round {
            _ if self.set_aside.is_empty() => None,
            Round::Begins | Round::LacksLater => self.set_aside.first_overtaken().or(Some(0)),
            Round::TriesLater { .. } if self.has_no_items() || is_turn_of_list => {
                self.set_aside.least_suspect()
            }
            Round::TriesLater { .. } => None,
        }
    }

    /// Processes the result of the message in flight. Returns its Observation if that is skipped.
    pub fn on_answer(&mut self, now: Instant, reply: &Reply<'_>) -> Option<Rejection> {
        let attempt = self.in_flight.take()?;
        let reply = &self.judge(&attempt, reply);
        let is_accepted = reply.verdict() == Verdict::Accepted;
        let mut skipped = None;
        match attempt {
            end if self.is_refused_end(&end, reply) => skipped = self.skip_at_once(now, end, reply),
            Attempt::Queued(message) if is_accepted => self.on_queued_accepted(now, message),
            Attempt::Queued(message) => self.on_queued_failed(now, message, reply),
            Attempt::SetAside(index) if is_accepted => {
                if matches!(self.round, Round::TriesLater { .. }) {
                    self.set_aside.mark_overtaken(index);
                }
                self.remove_set_aside(index);
                self.end_backoff();
            }
            Attempt::SetAside(index) => skipped = self.on_set_aside_failed(now, index, reply),
        }
        self.keep_gap_after(now);
        self.commit_if_idle();
        skipped
    }

    /// Holds the next message back for as long as the receiver needs after a request at this time.
    pub fn keep_gap_after(&mut self, request_at: Instant) {
        if !self.min_gap.is_zero() {
            self.throttled_until = self.throttled_until.max(Some(request_at + self.min_gap));
        }
    }

    /// Returns whether a receiver that needs a gap between two requests may get none yet.
    #[must_use]
    pub fn is_in_gap(&self, now: Instant) -> bool {
        !self.min_gap.is_zero() && self.throttled_until > Some(now)
    }

    fn on_queued_accepted(&mut self, now: Instant, message: Message<P>) {
        self.end_backoff();
        (self.retry_batch_size, self.front_strikes) = (None, 0);
        let count = message.content.items.len();
        self.throttled_until = match self.batching {
            Batching::Summary(interval) => Some(now + interval),
            Batching::MaxItems(max_items) => {
                (count < max_items && self.left_to_send_singly == 0).then(|| now + LINGER)
            }
        };
        self.left_to_send_singly = self.left_to_send_singly.saturating_sub(count);
        self.set_aside.mark_overtaken(self.set_aside.len());
        self.commit_after_set_aside(message.checkpoint);
    }

    fn commit_after_set_aside(&mut self, checkpoint: Option<P>) {
        if let Some(checkpoint) = checkpoint
            && let Some(reached) = self.set_aside.hold_back(self.set_aside.len(), checkpoint)
        {
            self.committed_checkpoint = Some(reached);
        }
    }

    /// Queues a failed message again. With `MAX_STRIKES`, a batch is sent one by one, and a single Observation is set
    /// aside. So is the later Observation of a round after one strike, so that the next round tries another.
    fn on_queued_failed(&mut self, now: Instant, mut message: Message<P>, reply: &Reply<'_>) {
        let strikes = self.strikes(reply);
        self.front_strikes = self.front_strikes.saturating_add(strikes);
        let is_suspect =
            strikes > 0 && (self.front_strikes >= MAX_STRIKES || !self.set_aside.is_empty());
        let count = message.content.items.len();
        if is_suspect && count > 1 {
            (self.left_to_send_singly, self.retry_batch_size) = (count, None);
            self.requeue(message);
            if reply.verdict() == Verdict::Refused {
                self.front_strikes = 0;
            } else {
                self.back_off(now, reply.retry_after);
            }
        } else if is_suspect
            && !self.set_aside.is_full()
            && let Some(item) = message.content.items.pop()
        {
            let strikes = mem::take(&mut self.front_strikes);
            self.set_aside.push(item, strikes, message.checkpoint);
            self.retry_batch_size = None;
            self.continue_round(now, reply);
        } else {
            self.retry_batch_size = Some(count);
            self.requeue(message);
            self.back_off(now, reply.retry_after);
        }
    }

    /// Counts a failure against an Observation that is set aside, and skips it if that was its last attempt.
    fn on_set_aside_failed(
        &mut self,
        now: Instant,
        index: usize,
        reply: &Reply<'_>,
    ) -> Option<Rejection> {
        let strikes = self.strikes(reply);
        if strikes == 0 {
            // The receiver is away or overloaded, so what it accepted before proves nothing about the next failure.
            self.set_aside.mark_overtaken(0);
            self.back_off(now, reply.retry_after);
            return None;
        }
        let suspect = self.set_aside.get_mut(index)?;
        let was_overtaken = mem::take(&mut suspect.is_overtaken);
        if was_overtaken && suspect.strikes >= MAX_STRIKES {
            let observation = suspect.item.namespaced_name();
            self.skipped_ends.note(&suspect.item, reply);
            self.remove_set_aside(index);
            if reply.verdict() != Verdict::Refused {
                // An outage may have begun again, so the next skip needs another success.
                self.set_aside.mark_overtaken(0);
            }
            return Some(Rejection {
                observation,
                answer: reply.text.to_owned(),
            });
        }
        suspect.strikes = suspect.strikes.saturating_add(strikes);
        if !was_overtaken {
            self.continue_round(now, reply);
        } else if self.set_aside.first_overtaken().is_none() {
            self.back_off(now, reply.retry_after);
        }
        None
    }

    /// Returns how much a failure counts against the Observations of its message. No answer and 429 never do.
    fn strikes(&self, reply: &Reply<'_>) -> u32 {
        match (self.batching, reply.verdict(), reply.status) {
            (Batching::Summary(_), ..) | (_, _, None | Some(429)) => 0,
            (_, Verdict::Refused, _) => MAX_STRIKES,
            (_, Verdict::Accepted | Verdict::Failed, _) => u32::from(self.counts_all_errors),
        }
    }

    fn remove_set_aside(&mut self, index: usize) {
        if let Some(reached) = self.set_aside.remove(index) {
            self.committed_checkpoint = Some(reached);
        }
    }

    /// Goes on after a failure of an Observation that is set aside: with a later one, or else with the backoff.
    fn continue_round(&mut self, now: Instant, reply: &Reply<'_>) {
        let retry_after = reply.retry_after;
        let is_first_failure = !matches!(self.round, Round::TriesLater { .. });
        let has_later = !self.has_no_items() || self.set_aside.len() > 1;
        if is_first_failure && has_later {
            self.round = Round::TriesLater { retry_after };
            return;
        }
        self.back_off(now, retry_after);
        if is_first_failure && retry_after.is_none() {
            self.round = Round::LacksLater;
        }
    }

    /// Ends the round, and waits before the next one.
    fn back_off(&mut self, now: Instant, retry_after: Option<Duration>) {
        let asked_before = match mem::replace(&mut self.round, Round::Begins) {
            Round::TriesLater { retry_after } => retry_after,
            Round::Begins | Round::LacksLater => None,
        };
        self.failures = self.failures.saturating_add(1);
        self.backoff_until = Some(now + retry_delay(self.failures, retry_after.max(asked_before)));
    }

    const fn end_backoff(&mut self) {
        (self.failures, self.backoff_until, self.round) = (0, None, Round::Begins);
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

    /// Commits the newest watch checkpoint in the queue, if no Observation is queued, in flight or set aside.
    fn commit_if_idle(&mut self) {
        if self.has_no_items()
            && self.in_flight.is_none()
            && self.set_aside.is_empty()
            && let Some(checkpoint) = self.drain_to_checkpoint()
        {
            self.committed_checkpoint = Some(checkpoint);
        }
    }
}

#[cfg(test)]
mod tests;
