//! Runs a part of the process on threads of its own, so that it doesn't delay the other parts.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};
use tokio_util::context::TokioContext;

use base::tasks::Tasks;

/// Number of tasks after which a thread looks at the tokio runtime's global queue. After a commit of the journal,
/// hundreds of tasks that answer senders wait there. By default, tokio looks there only after 61 tasks or more, and
/// some senders would wait longer for their answers than others who came later.
const GLOBAL_QUEUE_INTERVAL: u32 = 8;

/// Number of tasks after which a tokio thread polls its sockets. The default, 61, takes longer than a journal's commit.
const EVENT_INTERVAL: u32 = 16;

/// Threads with a Tokio runtime of their own, which ends when this is dropped.
#[derive(Debug)]
pub struct Threads {
    handle: Handle,
    runtime: Option<Runtime>,
}

/// Creates a runtime with `count` threads for tasks, or with one per CPU.
pub fn runtime(name: &str, count: Option<usize>) -> io::Result<Runtime> {
    let mut builder = Builder::new_multi_thread();
    if let Some(count) = count {
        builder.worker_threads(count);
    }
    builder
        .global_queue_interval(GLOBAL_QUEUE_INTERVAL)
        .event_interval(EVENT_INTERVAL)
        .enable_all()
        .thread_name(name)
        .build()
}

impl Threads {
    /// Starts a tokio runtime that has `count` threads of its own.
    pub fn start(name: &str, count: usize) -> io::Result<Self> {
        let runtime = runtime(name, Some(count))?;
        Ok(Self {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }

    /// Returns a group of tasks that run on the threads of this runtime, from whichever thread they are spawned.
    #[must_use]
    pub fn tasks(&self) -> Tasks {
        Tasks::on(self.handle.clone())
    }

    /// Returns a handle of `group` whose tasks run on the threads of this runtime.
    #[must_use]
    pub fn tasks_of(&self, group: &Tasks) -> Tasks {
        group.running_on(self.handle.clone())
    }

    /// Polls `future` in the caller's task, but in this runtime's context. So the sockets and tasks that the future
    /// creates belong to this runtime.
    pub async fn run_in_context<F: Future>(&self, future: F) -> F::Output {
        TokioContext::new(future, self.handle.clone()).await
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        // A task may drop this, and must not block until other tasks have ended.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test]
    async fn blocked_runtime_delays_no_other() {
        let threads = Threads::start("busy", 1).unwrap();
        let tasks = threads.tasks();
        let (began, begun) = tokio::sync::oneshot::channel();
        let (end, ended) = std::sync::mpsc::channel::<()>();
        tasks.spawn("computes", async move {
            began
                .send(std::thread::current().name().map(str::to_owned))
                .unwrap();
            // Blocks its thread, as a task does that never yields.
            ended.recv_timeout(Duration::from_secs(60)).ok();
        });
        assert_eq!(begun.await.unwrap().as_deref(), Some("busy"));
        tokio::time::sleep(Duration::from_millis(1)).await;
        let made = threads
            .run_in_context(async { Handle::current().id() })
            .await;
        assert_ne!(made, Handle::current().id());
        drop(threads);
        drop(end);
    }
}
