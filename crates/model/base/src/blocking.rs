//! Runs work that blocks or computes for long on a thread of its own, so that it holds up no task.

use tokio::{
    runtime::{Handle, RuntimeFlavor},
    task::JoinError,
};

/// Runs `work`, which goes on if the future is dropped. Without a runtime, and in a simulation, it runs on this thread.
///
/// # Errors
/// `work` has panicked, or the runtime has stopped before it began.
pub async fn run<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, JoinError> {
    match Handle::try_current() {
        Ok(runtime) if !is_inline() => runtime.spawn_blocking(work).await,
        Ok(_) | Err(_) => Ok(work()),
    }
}

/// Runs a computation. If it is long, such as hashing a large body, another thread takes over the other tasks of
/// this thread meanwhile, so that only the caller's task waits.
pub fn run_blocking_if<T>(is_long: bool, work: impl FnOnce() -> T) -> T {
    if is_long && Handle::current().runtime_flavor() == RuntimeFlavor::MultiThread {
        tokio::task::block_in_place(work)
    } else {
        work()
    }
}

/// Returns whether this thread runs a simulation, in which work that waits for a task would wait for ever.
#[inline]
#[must_use]
pub fn is_inline() -> bool {
    #[cfg(any(test, feature = "testing"))]
    if crate::testing::simulation::is_running() {
        return true;
    }
    false
}
