//! Spawns all background tasks of the process, so that each has a name, and an owner that waits for its end.

use std::{
    future::Future,
    sync::{Arc, OnceLock},
    time::Duration,
};

use tokio::runtime::Handle;
use tokio_util::{sync::CancellationToken, task::TaskTracker};
use tracing::{Instrument as _, error, info_span, warn};

/// A group of tasks that stop together: one token cancels them all, and [`Tasks::stop`] waits for them.
#[derive(Clone, Debug, Default)]
pub struct Tasks {
    tracker: TaskTracker,
    stop_token: CancellationToken,
    first_panic: Arc<FirstPanic>,
    /// The runtime on which the tasks run. `None`: the runtime of the caller that spawns them.
    runtime: Option<Handle>,
}

/// Records which task of a group was the first to panic. No other task takes over its work.
#[derive(Debug, Default)]
struct FirstPanic {
    task_name: OnceLock<&'static str>,
    signal: CancellationToken,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} tasks did not end in time")]
pub struct Unfinished(pub usize);

impl Tasks {
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Creates an empty group of tasks, which run on `runtime` wherever they are spawned.
    #[must_use]
    pub fn on(runtime: Handle) -> Self {
        Self {
            runtime: Some(runtime),
            ..Self::default()
        }
    }

    /// Returns a handle of this group whose tasks run on `runtime`. They stop with the others.
    #[must_use]
    pub fn running_on(&self, runtime: Handle) -> Self {
        Self {
            runtime: Some(runtime),
            ..self.clone()
        }
    }

    /// Returns a token that is cancelled when the group of tasks is asked to stop.
    #[must_use]
    pub fn token(&self) -> CancellationToken {
        self.stop_token.clone()
    }

    /// Runs `task` in this group, in a tracing span with its name. The task is essential: if it panics, the panic is
    /// logged and [`Tasks::wait_for_panic`] returns, so that the process can stop.
    pub fn spawn<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let first_panic = Arc::clone(&self.first_panic);
        self.spawn_tracked(name, task, move || {
            if first_panic.task_name.set(name).is_ok() {
                first_panic.signal.cancel();
            }
        });
    }

    /// Like [`Tasks::spawn`], but drops `work` when the group is asked to stop.
    pub fn spawn_until_stopped(
        &self,
        name: &'static str,
        work: impl Future<Output = ()> + Send + 'static,
    ) {
        let stop = self.token();
        self.spawn(name, async move {
            stop.run_until_cancelled(work).await;
        });
    }

    /// Runs one of many similar tasks, such as a connection's. A panic is only logged, since the others can go on.
    pub fn spawn_contained<F>(&self, name: &'static str, task: F)
    where
        F: Future<Output = ()> + Send + 'static,
    {
        self.spawn_tracked(name, task, || {});
    }

    /// Spawns `task`, and a supervisor that calls `on_panic` if it panics. [`Tasks::stop`] waits for the supervisor.
    #[expect(clippy::disallowed_methods, reason = "the one place that spawns")]
    fn spawn_tracked(
        &self,
        name: &'static str,
        task: impl Future<Output = ()> + Send + 'static,
        on_panic: impl FnOnce() + Send + 'static,
    ) {
        #[cfg(any(test, feature = "testing"))]
        let task = crate::testing::simulation::inherit(task);
        let runtime = self.runtime.clone().unwrap_or_else(Handle::current);
        let handle = runtime.spawn(task.instrument(info_span!("task", name)));
        let supervisor = async move {
            if let Err(failure) = handle.await
                && failure.is_panic()
            {
                error!(task = name, "task panicked");
                on_panic();
            }
        };
        self.tracker.spawn_on(supervisor, &runtime);
    }

    /// Waits until a task of [`Tasks::spawn`] has panicked, and returns its name.
    pub async fn wait_for_panic(&self) -> &'static str {
        self.first_panic.signal.cancelled().await;
        let name = self.first_panic.task_name.get();
        name.copied().unwrap_or_default()
    }

    /// Asks every task of the group to stop, and waits for at most `grace` until all have ended.
    ///
    /// # Errors
    /// Some tasks still run after `grace`. They go on until the runtime ends.
    pub async fn stop(&self, grace: Duration) -> Result<(), Unfinished> {
        self.stop_token.cancel();
        self.tracker.close();
        let waited = tokio::time::timeout(grace, self.tracker.wait()).await;
        if waited.is_err() {
            let unfinished = Unfinished(self.tracker.len());
            warn!(count = unfinished.0, "tasks did not end in time");
            return Err(unfinished);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LONG: Duration = Duration::from_hours(1);

    #[tokio::test(start_paused = true)]
    async fn panic_reports_the_task_name() {
        let tasks = Tasks::new();
        tasks.spawn("lives", std::future::pending());
        tasks.spawn("ends", async {});
        tasks.spawn_contained("one of many", async { panic!("planted") });
        let quiet = tokio::time::timeout(LONG, tasks.wait_for_panic()).await;
        assert!(quiet.is_err(), "nothing is broken by one of many");
        tasks.clone().spawn("dies", async { panic!("planted") });
        assert_eq!(tasks.wait_for_panic().await, "dies");
        assert_eq!(tasks.wait_for_panic().await, "dies", "it stays broken");
    }
}
