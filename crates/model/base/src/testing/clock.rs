//! Clocks that a test moves.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

use crate::{Millis, time::Clock};

/// A clock that moves only when a test moves it. Clones share the time.
#[derive(Clone, Debug)]
pub struct ManualClock {
    state: Arc<Mutex<State>>,
}

#[derive(Debug)]
struct State {
    wall: Millis,
    instant: Instant,
}

impl ManualClock {
    #[must_use]
    #[expect(
        clippy::disallowed_methods,
        reason = "an Instant has no other origin; only differences to it are ever seen"
    )]
    pub fn at(wall: Millis) -> Self {
        let instant = Instant::now();
        Self {
            state: Arc::new(Mutex::new(State { wall, instant })),
        }
    }

    /// Moves the wall clock and the monotonic clock forward.
    pub fn advance(&self, by: Duration) {
        let mut state = self.state.lock();
        state.instant += by;
        state.wall = state.wall.plus(by);
    }

    /// Sets the wall clock alone, also backwards, as an administrator can.
    pub fn set_wall(&self, wall: Millis) {
        self.state.lock().wall = wall;
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Millis {
        self.state.lock().wall
    }

    fn instant(&self) -> Instant {
        self.state.lock().instant
    }

    fn own(&self) -> Millis {
        self.now()
    }
}

/// A clock that follows tokio's. Paused, it jumps to the next timer, so a test of hours is instant and deterministic.
#[derive(Clone, Copy, Debug)]
pub struct RuntimeClock {
    wall: Millis,
    start: tokio::time::Instant,
}

impl RuntimeClock {
    /// Creates a clock whose wall time is `wall` at this moment. Must be called inside a tokio runtime.
    #[must_use]
    #[expect(
        clippy::disallowed_methods,
        reason = "the runtime's clock is the source"
    )]
    pub fn at(wall: Millis) -> Self {
        Self {
            wall,
            start: tokio::time::Instant::now(),
        }
    }
}

impl Clock for RuntimeClock {
    fn now(&self) -> Millis {
        self.wall.plus(self.start.elapsed())
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "the runtime's clock is the source"
    )]
    fn instant(&self) -> Instant {
        tokio::time::Instant::now().into_std()
    }

    fn own(&self) -> Millis {
        self.now()
    }
}
