//! Limits concurrent writes to what the API server bears. Writes begin in the order of their requests.
//!
//! Each queue waits with one request at a time, so the order of arrival is a round over the Ingestors that have work: a
//! busy one can't crowd out a quiet one. An Ingestor whose calls hang can't either. It has at most `SHARE_FACTOR` times
//! as many writes under way as it leaves places free, and once it is held, it tries again from a separate pool.

use std::{sync::Arc, time::Instant};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use base::{time::Clock, wait::sleep_until};

use crate::pace::{ConcurrencyLimit, Signal};

/// An Ingestor may have at most this many times as many writes under way as are still free. Of 90 writes, one busy
/// Ingestor gets 72, and two get 40 each. So another Ingestor can always begin a write at once.
const SHARE_FACTOR: usize = 4;

/// Maximum number of trial writes in flight. Several, so that a few without an answer don't delay those of other
/// Ingestors. Even on top of the [least number of usual writes](ConcurrencyLimit), they don't burden the API server.
const MAX_PROBES: usize = 8;

#[derive(Debug)]
pub struct Limiter {
    permits: Arc<Semaphore>,
    probe_permits: Arc<Semaphore>,
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    adaptive_limit: ConcurrencyLimit,
    /// How many writes may be under way at once: the number of permits, free or in use, without those to revoke.
    limit: usize,
    /// Number of permits in use that are too many since `limit` has shrunk. They are destroyed when their writes end.
    permits_to_revoke: usize,
    in_use: usize,
    paused_until: Option<Instant>,
}

/// Permission for one write to the API server. When this value is dropped, another write may begin.
#[derive(Debug)]
pub struct Permit {
    limiter: Arc<Limiter>,
    permit: Option<OwnedSemaphorePermit>,
    is_probe: bool,
}

impl Permit {
    /// Returns whether this permits a trial write, which tests whether writes of a failing Ingestor work again.
    #[must_use]
    pub const fn is_probe(&self) -> bool {
        self.is_probe
    }
}

impl Limiter {
    /// Creates a limiter of concurrent API writes, which adapts to how fast the server answers. Trial writes (probes)
    /// of failing Ingestors have a pool of their own.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Arc<Self> {
        let adaptive_limit = ConcurrencyLimit::new();
        let limit = adaptive_limit.get();
        Arc::new(Self {
            permits: Arc::new(Semaphore::new(limit)),
            probe_permits: Arc::new(Semaphore::new(MAX_PROBES)),
            clock,
            state: Mutex::new(State {
                adaptive_limit,
                limit,
                permits_to_revoke: 0,
                in_use: 0,
                paused_until: None,
            }),
        })
    }

    /// Waits until another write may begin. Cancel-safe, but a caller that cancels loses its place in the line.
    pub async fn acquire(self: Arc<Self>) -> Permit {
        let permit = Arc::clone(&self.permits).acquire_owned().await.ok();
        self.wait_out_pause().await;
        self.state.lock().in_use += 1;
        Permit {
            limiter: self,
            permit,
            is_probe: false,
        }
    }

    /// Waits until another trial write may begin, which tests whether writes of a failing Ingestor work again.
    /// Trial writes are counted separately, so they delay no other writes. Cancel-safe.
    pub async fn probe(self: Arc<Self>) -> Permit {
        let permit = Arc::clone(&self.probe_permits).acquire_owned().await.ok();
        self.wait_out_pause().await;
        Permit {
            limiter: self,
            permit,
            is_probe: true,
        }
    }

    /// Returns whether an Ingestor with `in_flight` writes may request another permit. Its first is always allowed.
    /// Further ones must leave a permit free, and stay within `SHARE_FACTOR` times the free permits.
    #[must_use]
    pub fn has_room_for(&self, in_flight: usize) -> bool {
        if in_flight == 0 {
            return true;
        }
        let state = self.state.lock();
        let free = state.limit.saturating_sub(state.in_use);
        free > 1 && in_flight < SHARE_FACTOR * free
    }

    async fn wait_out_pause(&self) {
        let paused_until = || self.state.lock().paused_until;
        while let Some(until) = paused_until().filter(|until| *until > self.clock.instant()) {
            sleep_until(&*self.clock, Some(until)).await;
        }
    }

    /// Lets no write begin before `until`, since the API server has asked this core to wait.
    pub fn pause(&self, until: Instant) {
        let mut state = self.state.lock();
        state.paused_until = state.paused_until.max(Some(until));
    }

    /// Adjusts how many writes may be under way at once, by how the API server handled one call.
    pub fn learn(&self, signal: Signal) {
        let now = self.clock.instant();
        let mut state = self.state.lock();
        let in_use = state.in_use;
        let limit = state.adaptive_limit.learn(now, in_use, signal);
        let grow = limit.saturating_sub(state.limit);
        let shrink = state.limit.saturating_sub(limit);
        state.limit = limit;
        // Permits in use can be revoked only when they return. Growth cancels such pending revocations first.
        let kept_surplus = grow.min(state.permits_to_revoke);
        state.permits_to_revoke -= kept_surplus;
        self.permits.add_permits(grow - kept_surplus);
        state.permits_to_revoke += shrink;
        state.permits_to_revoke -= self.permits.forget_permits(state.permits_to_revoke);
    }

    /// Returns how many writes to the API server may be under way at once.
    #[must_use]
    pub fn width(&self) -> usize {
        self.state.lock().limit
    }

    /// Returns how many writes are under way, without trial writes.
    #[must_use]
    pub fn in_use(&self) -> usize {
        self.state.lock().in_use
    }
}

impl Drop for Permit {
    /// Returns the permit to the limiter, or destroys it if the limit has shrunk below the permits that exist.
    fn drop(&mut self) {
        if self.is_probe {
            return;
        }
        let mut state = self.limiter.state.lock();
        state.in_use = state.in_use.saturating_sub(1);
        if state.permits_to_revoke > 0
            && let Some(permit) = self.permit.take()
        {
            state.permits_to_revoke -= 1;
            permit.forget();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use base::{Millis, testing::clock::RuntimeClock};

    fn limiter() -> Arc<Limiter> {
        Limiter::new(Arc::new(RuntimeClock::at(Millis(0))))
    }

    #[tokio::test(start_paused = true)]
    async fn surplus_permits_vanish_on_release() {
        let limiter = limiter();
        let mut held = Vec::new();
        for _ in 0..limiter.width() {
            held.push(Arc::clone(&limiter).acquire().await);
        }
        limiter.learn(Signal::Overloaded);
        let width = limiter.width();
        assert!(width < held.len());
        held.truncate(width);
        assert_eq!(limiter.in_use(), width);
        assert_eq!(limiter.permits.available_permits(), 0);
        held.pop();
        assert_eq!(limiter.permits.available_permits(), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_holds_everything_until_its_end() {
        let limiter = limiter();
        let clock = Arc::clone(&limiter.clock);
        let until = clock.instant() + Duration::from_secs(5);
        limiter.pause(until);
        let permit = Arc::clone(&limiter).acquire().await;
        assert!(clock.instant() >= until);
        drop(permit);
        assert_eq!(limiter.in_use(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn permits_and_debt_add_up_through_any_signals() {
        let limiter = limiter();
        let mut held = std::collections::VecDeque::new();
        for turn in 0_u64..2_000 {
            match turn % 7 {
                0 | 1 if limiter.permits.available_permits() > 0 => {
                    held.push_back(Arc::clone(&limiter).acquire().await);
                }
                2 => drop(held.pop_front()),
                3 if turn % 91 == 3 => limiter.learn(Signal::Overloaded),
                _ => limiter.learn(Signal::Answered(Duration::from_millis(turn % 30))),
            }
            tokio::time::advance(Duration::from_millis(20)).await;
            let state = limiter.state.lock();
            let sum = limiter.permits.available_permits() + held.len();
            assert_eq!(sum, state.limit + state.permits_to_revoke);
        }
    }
}
