//! Gets a place in the Destination's window for each attempt, before it takes a `rateLimit` ticket or any memory.
//!
//! The queue waits for a place, and not one of its events. So it chooses the event by all that it knows at that time.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};

use super::steps::Queue;
use crate::forward::window::{OpenRequest, Reservation, SharedWindow};
use base::Position;
use delivery::schedule::{Backlog as _, Gate};

/// Two waits with a shorter time between them count as one.
const SHORTEST_BREAK: Duration = Duration::from_secs(2);

/// Time in which a sender begins to wait for its event. The queue can see the event before that.
const AWAITED_WITHIN: Duration = Duration::from_secs(1);

/// Times are measured from the start of the queue's task.
#[derive(Default)]
pub(super) struct Reservations {
    /// `None`: the queue doesn't send to an HTTP service at present.
    window: Option<Arc<SharedWindow>>,
    /// One for each attempt whose request hasn't begun, and the result of `waiting`.
    held: Vec<Reservation>,
    waiting: Option<BoxFuture<'static, Reservation>>,
    /// True if an attempt was due and got no place since the last [`Reservations::settle`].
    was_denied: bool,
    /// Beginning of the last wait, and its end.
    last_wait: Option<(Duration, Option<Duration>)>,
}

impl Reservations {
    pub(super) fn use_window(&mut self, window: Option<&Arc<SharedWindow>>) {
        if self.window.as_ref().map(Arc::as_ptr) != window.map(Arc::as_ptr) {
            *self = Self {
                window: window.cloned(),
                ..Self::default()
            };
        }
    }

    /// Returns the gate for an attempt that follows this many others without a request.
    pub(super) const fn gate<'a>(&'a mut self, queue: &'a Queue, earlier: usize) -> WindowGate<'a> {
        WindowGate {
            reservations: self,
            queue,
            earlier,
        }
    }

    /// Keeps the places of this many attempts, and waits for another one only if an attempt has asked for it in vain.
    pub(super) fn settle(&mut self, attempts: usize, now: Duration) {
        self.held.truncate(attempts);
        let was_denied = std::mem::take(&mut self.was_denied);
        if let Some(window) = self.window.as_ref().filter(|_| was_denied) {
            self.last_wait = Some((self.waiting_since(now).unwrap_or(now), None));
            self.waiting
                .get_or_insert_with(|| Arc::clone(window).reserve().boxed());
        } else if let Some((_, ended_at)) = &mut self.last_wait {
            ended_at.get_or_insert(now);
            self.waiting = None;
        }
    }

    /// Ends when the queue has got a place, and never if it waits for none. It is cancel-safe.
    pub(super) async fn granted(&mut self) {
        match &mut self.waiting {
            Some(reserving) => self.held.push(reserving.await),
            None => std::future::pending().await,
        }
        self.waiting = None;
    }

    pub(super) fn begin_request(&mut self) -> Option<OpenRequest> {
        // In the other order, another queue could take the place in between.
        let request = self.window.as_ref()?.begin_request();
        self.held.pop();
        Some(request)
    }

    /// Returns since when the window has held attempts back. `None`: it doesn't at present.
    pub(super) fn waiting_since(&self, now: Duration) -> Option<Duration> {
        let (since, ended_at) = self.last_wait?;
        ended_at
            .is_none_or(|at| now < at + SHORTEST_BREAK)
            .then_some(since)
    }

    /// Returns for how long the window has held attempts back, without the time since its last place.
    pub(super) fn waited(&self, now: Duration) -> Option<Duration> {
        let (_, ended_at) = self.last_wait?;
        Some(
            ended_at
                .unwrap_or(now)
                .saturating_sub(self.waiting_since(now)?),
        )
    }
}

pub(super) struct WindowGate<'a> {
    reservations: &'a mut Reservations,
    queue: &'a Queue,
    earlier: usize,
}

impl Gate for WindowGate<'_> {
    fn admit(&mut self) -> bool {
        let Reservations {
            window,
            held,
            was_denied,
            ..
        } = self.reservations;
        let Some(window) = window else { return true };
        let missing = (self.earlier + 1).saturating_sub(held.len());
        held.extend(std::iter::from_fn(|| window.try_reserve()).take(missing));
        *was_denied = held.len() <= self.earlier;
        !*was_denied
    }

    fn admit_urgent(&mut self, position: Position, is_alone: bool) -> bool {
        let Reservations {
            window,
            held,
            was_denied,
            ..
        } = self.reservations;
        let Some(window) = window else { return false };
        // A quiet queue must not wait behind a neighbour whose requests hang.
        let is_urgent = is_alone && self.queue.has_only(position)
            || self.queue.has_waiting_sender(position) && !window.state().is_outage;
        if is_urgent {
            held.push(window.reserve_beyond_limit());
            *was_denied = false;
        }
        is_urgent
    }
}

impl Queue {
    fn has_only(&self, position: Position) -> bool {
        self.oldest_after(Some(position)).is_none() && self.newest_before(Some(position)).is_none()
    }

    fn has_waiting_sender(&self, position: Position) -> bool {
        if !self.link.policy.lock().is_awaited || self.is_replay(position) {
            return false;
        }
        let age = self.age_after(position.0.checked_sub(1).map(Position));
        age.is_some_and(|age| age < AWAITED_WITHIN)
            || self.shared.gateway.queues.is_awaited(position)
    }

    /// Returns the time since the acceptance of the oldest event after a position.
    pub(super) fn age_after(&self, position: Option<Position>) -> Option<Duration> {
        let gateway = &self.shared.gateway;
        let accepted_at = gateway.queues.accepted_at_after(&self.link.id, position)?;
        Some(gateway.clock.now().since(accepted_at))
    }
}
