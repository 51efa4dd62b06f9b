//! Lets all queues of a gateway that send to one HTTP Destination take turns within its [`Pacer`].

use std::{
    collections::HashMap,
    sync::{Arc, Weak},
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use base::time::Clock;
use delivery::pace::{
    Diagnosis, NextAttempt, Outcome, PaceState, Pacer, Request, Settings, Source, Verdict, Wait,
};
use reports::facts::ForwardProblem;

/// A Destination's UID and URL. What a window has learned of one URL must not slow the next.
pub(super) type ServiceId = (String, String);

/// The windows of all journals in a process. Each lasts as long as one of its queues.
#[derive(Default)]
pub(super) struct Windows(Mutex<HashMap<ServiceId, Weak<SharedWindow>>>);

impl Windows {
    /// Returns a Destination's window, with the settings that were just read.
    pub(super) fn get(
        &self,
        service: ServiceId,
        settings: Settings,
        clock: &Arc<dyn Clock>,
    ) -> Arc<SharedWindow> {
        let mut windows = self.0.lock();
        if let Some(window) = windows.get(&service).and_then(Weak::upgrade) {
            window.change(|state, _| state.pacer.settings = settings);
            return window;
        }
        let window = Arc::new(SharedWindow {
            clock: Arc::clone(clock),
            started_at: clock.instant(),
            state: Mutex::new(State {
                pacer: Pacer::new(settings),
                reserved: 0,
                waiting_queues: 0,
                last_failure: None,
            }),
            turn: tokio::sync::Mutex::default(),
            changed: Notify::new(),
        });
        windows.retain(|_, it| it.strong_count() > 0);
        windows.insert(service, Arc::downgrade(&window));
        window
    }
}

pub(super) struct SharedWindow {
    clock: Arc<dyn Clock>,
    started_at: Instant,
    state: Mutex<State>,
    /// Held by the waiting queue that gets the next place. Tokio's mutex serves the others in their order.
    turn: tokio::sync::Mutex<()>,
    changed: Notify,
}

struct State {
    pacer: Pacer,
    /// Number of [`Reservation`]s.
    reserved: u32,
    waiting_queues: u32,
    /// The last refusal or late failure. A queue can wait through an outage without a request of its own.
    last_failure: Option<ForwardProblem>,
}

/// A place in the window for an attempt whose request hasn't begun.
pub(super) struct Reservation(Arc<SharedWindow>);

impl Drop for Reservation {
    fn drop(&mut self) {
        self.0.change(|state, _| state.reserved -= 1);
    }
}

/// Counts as load until it is finished or dropped.
pub(super) struct OpenRequest {
    window: Arc<SharedWindow>,
    request: Option<Request>,
}

impl OpenRequest {
    /// `outcome` is `None` if the event couldn't be made into a request.
    pub(super) fn finish(
        mut self,
        outcome: Option<Outcome>,
        failure: Option<&ForwardProblem>,
        mut source: Source<'_>,
        jitter: f64,
    ) -> Verdict {
        let Some((outcome, request)) = outcome.and_then(|it| Some((it, self.request.take()?)))
        else {
            return Verdict::REJECTION;
        };
        self.window.change(|state, now| {
            source.has_waiting_events |= state.waiting_queues > 0;
            let verdict = state.pacer.finish(request, outcome, source, now, jitter);
            if failure.is_some() && !verdict.is_rejection && verdict.next != NextAttempt::AtOnce {
                state.last_failure = failure.cloned();
            }
            verdict
        })
    }
}

impl Drop for OpenRequest {
    fn drop(&mut self) {
        if let Some(request) = self.request.take() {
            self.window.change(|state, _| state.pacer.abandon(request));
        }
    }
}

struct WaitingQueue(Arc<SharedWindow>);

impl Drop for WaitingQueue {
    fn drop(&mut self) {
        self.0.state.lock().waiting_queues -= 1;
    }
}

impl SharedWindow {
    fn now(&self) -> Duration {
        self.clock
            .instant()
            .saturating_duration_since(self.started_at)
    }

    fn change<T>(&self, change: impl FnOnce(&mut State, Duration) -> T) -> T {
        let mut state = self.state.lock();
        if state.waiting_queues > 0 {
            self.changed.notify_one();
        }
        change(&mut state, self.now())
    }

    /// Returns a place if there is one beside those that the waiting queues get.
    pub(super) fn try_reserve(self: &Arc<Self>) -> Option<Reservation> {
        let mut state = self.state.lock();
        let ahead = state.waiting_queues;
        self.reserve_in(&mut state, ahead).ok()
    }

    /// Waits for a place, behind the queues that already do.
    pub(super) fn reserve(self: Arc<Self>) -> impl Future<Output = Reservation> {
        self.state.lock().waiting_queues += 1;
        let waiting = WaitingQueue(Arc::clone(&self));
        async move {
            let _waiting = waiting;
            let _turn = self.turn.lock().await;
            loop {
                let reserved = self.reserve_in(&mut self.state.lock(), 0);
                match reserved {
                    Ok(reservation) => return reservation,
                    Err(Wait::ForOtherRequests) => self.changed.notified().await,
                    Err(Wait::For(wait)) => {
                        tokio::time::timeout(wait, self.changed.notified())
                            .await
                            .ok();
                    }
                }
            }
        }
    }

    pub(super) fn reserve_beyond_limit(self: &Arc<Self>) -> Reservation {
        self.state.lock().reserved += 1;
        Reservation(Arc::clone(self))
    }

    fn reserve_in(
        self: &Arc<Self>,
        state: &mut State,
        queues_ahead: u32,
    ) -> Result<Reservation, Wait> {
        state
            .pacer
            .check(state.reserved + queues_ahead, self.now())?;
        state.reserved += 1;
        Ok(Reservation(Arc::clone(self)))
    }

    pub(super) fn begin_request(self: &Arc<Self>) -> OpenRequest {
        OpenRequest {
            request: Some(self.state.lock().pacer.begin(self.now())),
            window: Arc::clone(self),
        }
    }

    pub(super) fn state(&self) -> PaceState {
        self.state.lock().pacer.state()
    }

    pub(super) fn rest_left(&self) -> Duration {
        self.state.lock().pacer.rest_left(self.now())
    }

    pub(super) fn is_swamped(&self) -> bool {
        self.state.lock().pacer.is_swamped(self.now())
    }

    pub(super) fn end_rest(&self) {
        self.change(|state, _| state.pacer.end_rest());
    }

    /// Returns why events wait, and the last failure that was the service's fault.
    pub(super) fn diagnose(&self) -> Option<(Diagnosis, Option<ForwardProblem>)> {
        let state = self.state.lock();
        Some((
            state.pacer.diagnose(self.now())?,
            state.last_failure.clone(),
        ))
    }
}
