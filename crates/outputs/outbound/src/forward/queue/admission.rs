//! Gets a ticket of the Destination's `rateLimit` for each attempt, before its event takes any memory.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};

use crate::forward::limiter::{Limiter, Ticket};

/// Time without a wait after which a queue no longer counts as limited.
const LIMITED_FOR: Duration = Duration::from_secs(2);

/// Time within which a gateway gets its turn again, if the events of a key alternate between gateways.
const LIMITED_LATELY: Duration = Duration::from_secs(30);

/// Times are measured from the start of the queue's task.
#[derive(Default)]
pub(super) struct Admission {
    /// One for each attempt whose event is being read.
    tickets: Vec<Ticket>,
    /// The limiter at which the queue waits for its turn, and that wait.
    waiting: Option<(Arc<Limiter>, BoxFuture<'static, Ticket>)>,
    /// The first and the last time at which the limit has held an attempt back, without a longer gap between them.
    limited: Option<(Duration, Duration)>,
}

impl Admission {
    /// Takes tickets without waiting, until it has `wanted`. Returns whether it has them.
    pub(super) fn has_tickets(&mut self, limiter: &Arc<Limiter>, wanted: usize) -> bool {
        let missing = wanted.saturating_sub(self.tickets.len());
        self.tickets
            .extend(std::iter::from_fn(|| limiter.try_take()).take(missing));
        self.tickets.len() >= wanted
    }

    /// Gives back all tickets beyond `count`.
    pub(super) fn keep(&mut self, count: usize) {
        self.tickets.truncate(count);
    }

    /// Takes tickets for up to `wanted` attempts, and returns for how many. If there is none, it begins to wait.
    pub(super) fn admit(
        &mut self,
        limiter: &Arc<Limiter>,
        wanted: usize,
        backlog: u64,
        now: Duration,
    ) -> usize {
        if !self.has_tickets(limiter, wanted) && self.tickets.is_empty() {
            let since = self.limited_since(now).unwrap_or(now);
            self.limited = Some((since, now));
            if !self.is_waiting_at(limiter) {
                let backlog = backlog.max(wanted as u64);
                self.waiting = Some((
                    Arc::clone(limiter),
                    Arc::clone(limiter).take(backlog).boxed(),
                ));
            }
        }
        self.tickets.len().min(wanted)
    }

    fn is_waiting_at(&self, limiter: &Arc<Limiter>) -> bool {
        self.waiting
            .as_ref()
            .is_some_and(|(at, _)| Arc::ptr_eq(at, limiter))
    }

    /// Ends when the queue's turn has come, and never if it waits for none. It is cancel-safe.
    pub(super) async fn admitted(&mut self) {
        let Some((_, taking)) = &mut self.waiting else {
            return std::future::pending().await;
        };
        let ticket = taking.await;
        self.tickets.push(ticket);
        self.waiting = None;
    }

    pub(super) fn next_ticket(&mut self) -> Option<Ticket> {
        self.tickets.pop()
    }

    /// Gives back the tickets that no attempt has used, and stops waiting unless it is at `limiter`.
    pub(super) fn give_back(&mut self, limiter: Option<&Arc<Limiter>>) {
        self.tickets.clear();
        if !limiter.is_some_and(|it| self.is_waiting_at(it)) {
            self.waiting = None;
        }
    }

    /// Returns since when the limit has held attempts back. `None`: it doesn't at present.
    pub(super) fn limited_since(&self, now: Duration) -> Option<Duration> {
        let (since, last) = self.limited?;
        (self.waiting.is_some() || now < last + LIMITED_FOR).then_some(since)
    }

    pub(super) fn was_limited_lately(&self, now: Duration) -> bool {
        self.limited
            .is_some_and(|(_, last)| now < last + LIMITED_LATELY)
    }
}
