//! Runs a separate thread for refused or rate-limited connections, so that they take no time from others.
//!
//! The thread works in turns. In each it does what came since the last one, and then it rests, so that it has a
//! bounded part of one CPU; and where there isn't CPU for all, the kernel lets other threads go first. What
//! came meanwhile is done in one go. That costs less than to be woken for each request.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, Instant},
};

use prometheus::IntGauge;
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::warn;

use base::time::Clock;
use ops::process;

/// Shortest pause of the thread. With little to do, a response waits this long.
const MIN_PAUSE: Duration = Duration::from_millis(5);

/// Longest pause of the thread. It pauses this long after it has checked the signature of a body of 25 MiB.
const MAX_PAUSE: Duration = Duration::from_millis(100);

/// Working time after which the thread pauses. If a piece of work takes longer, the pause is longer, too.
const MAX_WORK_TIME: Duration = Duration::from_millis(15);

/// Returns how long the slow lane's thread pauses after `work_time`. So it takes three quarters of a CPU at most.
fn pause_after(work_time: Duration) -> Duration {
    (work_time / 3).clamp(MIN_PAUSE, MAX_PAUSE)
}

/// The thread for refused senders. It ends when this value is dropped.
#[derive(Debug)]
pub(crate) struct SlowLane {
    runtime: Handle,
    work_timer: Arc<WorkTimer>,
    connections: IntGauge,
    _stop: DropGuard,
}

/// Measures how long the thread has worked since its last pause.
#[derive(Debug)]
struct WorkTimer {
    clock: Arc<dyn Clock>,
    created_at: Instant,
    /// End of the thread's last pause, in nanoseconds since `created_at`.
    work_start_nanos: AtomicU64,
}

/// Counts a connection as served by the thread for refused senders, until this value is dropped.
#[derive(Debug)]
pub(crate) struct SlowLaneGuard {
    work_timer: Arc<WorkTimer>,
    connections: IntGauge,
}

impl WorkTimer {
    fn nanos_since_start(&self) -> u64 {
        let now = self.clock.instant();
        let elapsed = now.saturating_duration_since(self.created_at);
        u64::try_from(elapsed.as_nanos()).unwrap_or(u64::MAX)
    }

    fn restart(&self) {
        self.work_start_nanos
            .store(self.nanos_since_start(), Ordering::Relaxed);
    }

    fn elapsed(&self) -> Duration {
        let work_start = self.work_start_nanos.load(Ordering::Relaxed);
        Duration::from_nanos(self.nanos_since_start().saturating_sub(work_start))
    }
}

impl SlowLane {
    /// Starts the low-priority thread for refused senders. The thread sleeps whenever it runs out of work, which limits
    /// its CPU time. `connections` counts the connections on it.
    pub(crate) fn start(clock: Arc<dyn Clock>, connections: IntGauge) -> io::Result<Self> {
        let work_timer = Arc::new(WorkTimer {
            created_at: clock.instant(),
            clock,
            work_start_nanos: AtomicU64::new(0),
        });
        let (on_unpark, on_park) = (Arc::clone(&work_timer), Arc::clone(&work_timer));
        let runtime = Builder::new_current_thread()
            .enable_all()
            // The runtime polls sockets only when it has run out of work, and not between tasks.
            .event_interval(u32::MAX)
            .on_thread_unpark(move || on_unpark.restart())
            .on_thread_park(move || std::thread::sleep(pause_after(on_park.elapsed())))
            .build()?;
        let (handle, stop) = (runtime.handle().clone(), CancellationToken::new());
        let stopped = stop.clone();
        std::thread::Builder::new()
            .name("gateway-apart".to_owned())
            .spawn(move || {
                if let Err(error) = process::lower_thread_priority() {
                    warn!(%error, "refused senders have as much CPU as others");
                }
                runtime.block_on(stopped.cancelled());
            })?;
        Ok(Self {
            runtime: handle,
            work_timer,
            connections,
            _stop: stop.drop_guard(),
        })
    }

    pub(crate) const fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Registers a connection on the low-priority thread that serves refused senders, until the guard is dropped.
    pub(crate) fn enter(&self) -> SlowLaneGuard {
        self.connections.inc();
        SlowLaneGuard {
            work_timer: Arc::clone(&self.work_timer),
            connections: self.connections.clone(),
        }
    }
}

impl SlowLaneGuard {
    /// Pauses the slow lane's thread if it has worked for too long. This is called after each poll of a connection,
    /// because a sender that always has more to send would otherwise keep the thread from pausing.
    pub(crate) fn throttle_cpu(&self) {
        let worked = self.work_timer.elapsed();
        if worked >= MAX_WORK_TIME {
            std::thread::sleep(pause_after(worked));
            self.work_timer.restart();
        }
    }
}

impl Drop for SlowLaneGuard {
    fn drop(&mut self) {
        self.connections.dec();
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;

    use super::*;
    use base::{Millis, testing::clock::ManualClock, time::SystemClock};

    fn gauge() -> IntGauge {
        IntGauge::new("apart", "Connections").unwrap()
    }

    #[test]
    fn pause_grows_with_work() {
        for (turn, rests) in [(0, 5), (15, 5), (30, 10), (300, 100), (10_000, 100)] {
            let rests = Duration::from_millis(rests);
            assert_eq!(pause_after(Duration::from_millis(turn)), rests);
        }
    }

    #[tokio::test]
    async fn busy_connection_cannot_prevent_pause() {
        let clock = ManualClock::at(Millis(0));
        let lane = SlowLane::start(Arc::new(clock.clone()), gauge()).unwrap();
        let guest = lane.enter();
        clock.advance(MAX_WORK_TIME);
        assert_eq!(guest.work_timer.elapsed(), MAX_WORK_TIME);
        guest.throttle_cpu();
        assert_eq!(guest.work_timer.elapsed(), Duration::ZERO);
    }

    #[tokio::test]
    async fn busy_slow_lane_blocks_no_other_thread() {
        let lane = SlowLane::start(Arc::new(SystemClock), gauge()).unwrap();
        let (end, ended) = std::sync::mpsc::channel::<()>();
        let mut tasks = JoinSet::new();
        let blocks = async move { ended.recv_timeout(Duration::from_mins(1)).is_ok() };
        tasks.spawn_on(blocks, lane.runtime());
        tasks.spawn_on(async { true }, lane.runtime());
        // The thread is busy, and this one goes on.
        tokio::time::sleep(Duration::from_millis(1)).await;
        assert!(tasks.try_join_next().is_none());
        end.send(()).unwrap();
        assert_eq!(tasks.join_all().await, [true, true]);
    }
}
