//! Runs many loops side by side, one for each object that this core works on, such as a Destination.

use std::{
    collections::HashMap,
    hash::Hash,
    sync::Arc,
    time::{Duration, Instant},
};

use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};

use base::tasks::Tasks;

/// Minimum time between two starts of a loop that has panicked.
const RESTART_AFTER: Duration = Duration::from_secs(10);

/// One task per object, by its key `K`, started for its version `V`. All stop when this value is dropped.
#[derive(Debug)]
pub struct ControlLoops<K, V> {
    task_name: &'static str,
    tasks: Tasks,
    stop: CancellationToken,
    running: HashMap<K, RunningLoop<V>>,
}

#[derive(Debug)]
struct RunningLoop<V> {
    /// Version of the object for which the loop was started.
    version: V,
    /// Stops the loop when it is dropped.
    _stop: DropGuard,
    wake: Arc<Notify>,
    started_at: Instant,
    /// Cancelled when the loop's task has ended.
    ended: CancellationToken,
}

impl<K: Clone + Eq + Hash, V: PartialEq> ControlLoops<K, V> {
    /// Creates an empty set of tasks, one per object (key `K`, version `V`), which all stop when `stop` is cancelled.
    #[must_use]
    pub fn new(task_name: &'static str, tasks: Tasks, stop: &CancellationToken) -> Self {
        Self {
            task_name,
            tasks,
            stop: stop.clone(),
            running: HashMap::new(),
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.running.len()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.running.keys()
    }

    /// Returns the version of the object for which its loop was started. `None`: it has no loop.
    pub(crate) fn version(&self, key: &K) -> Option<&V> {
        Some(&self.running.get(key)?.version)
    }

    /// Spawns `work` as the loop of the object `key` in this `version`. `work` gets a token that is cancelled when the
    /// loop has to stop, and the `Notify` that `wake` triggers.
    pub fn start<F>(
        &mut self,
        key: K,
        version: V,
        now: Instant,
        work: impl FnOnce(CancellationToken, Arc<Notify>) -> F,
    ) where
        F: Future<Output = ()> + Send + 'static,
    {
        let stop = self.stop.child_token();
        let running = RunningLoop {
            version,
            _stop: stop.clone().drop_guard(),
            wake: Arc::default(),
            started_at: now,
            ended: CancellationToken::new(),
        };
        let work = work(stop, Arc::clone(&running.wake));
        let guard = running.ended.clone().drop_guard();
        self.tasks.spawn_contained(self.task_name, async move {
            let _guard = guard;
            work.await;
        });
        self.running.insert(key, running);
    }

    /// Stops the loop of an object. Returns whether it had one.
    pub(crate) fn stop(&mut self, key: &K) -> bool {
        self.running.remove(key).is_some()
    }

    /// Keeps a running loop only if its key and version are `wanted`; dropping the others cancels them. Returns the
    /// wanted objects that have no loop, which includes those whose loops have ended and may restart.
    pub fn reconcile(&mut self, mut wanted: HashMap<K, V>, now: Instant) -> HashMap<K, V> {
        self.remove_ended(now);
        self.running
            .retain(|key, running| wanted.get(key) == Some(&running.version));
        wanted.retain(|key, _| !self.running.contains_key(key));
        wanted
    }

    /// Removes the loops that have ended by themselves, as after a panic, and may restart now. Returns their keys.
    pub(crate) fn remove_ended(&mut self, now: Instant) -> Vec<K> {
        let may_restart = |running: &RunningLoop<V>| {
            let age = now.saturating_duration_since(running.started_at);
            running.ended.is_cancelled() && age >= RESTART_AFTER
        };
        let ended = self.running.extract_if(|_, running| may_restart(running));
        ended.map(|(key, _)| key).collect()
    }

    pub(crate) fn wake(&self, key: &K) {
        if let Some(running) = self.running.get(key) {
            running.wake.notify_one();
        }
    }

    /// Notifies every running per-object task, so that it reconciles its object now.
    pub(crate) fn wake_all(&self) {
        for running in self.running.values() {
            running.wake.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::time::{Clock as _, SystemClock};

    #[tokio::test]
    async fn a_loop_that_panics_starts_again_later() {
        let mut loops = ControlLoops::new("test", Tasks::new(), &CancellationToken::new());
        let now = SystemClock.instant();
        loops.start("a", 1, now, |_, _| async { panic!("planted") });
        loops.start("b", 1, now, |stop, _| async move { stop.cancelled().await });
        loops.running["a"].ended.cancelled().await;
        assert!(loops.remove_ended(now).is_empty());
        assert_eq!(loops.remove_ended(now + RESTART_AFTER), ["a"]);
        assert_eq!(loops.version(&"b"), Some(&1));
    }

    #[tokio::test]
    async fn loops_of_changed_objects_stop() {
        let mut loops = ControlLoops::new("test", Tasks::new(), &CancellationToken::new());
        let now = SystemClock.instant();
        for key in ["same", "changed", "gone"] {
            loops.start(key, 1, now, |stop, _| async move { stop.cancelled().await });
        }
        let ended = |key| loops.running[key].ended.clone();
        let ended = ["changed", "gone"].map(ended);
        let wanted = HashMap::from([("same", 1), ("changed", 2)]);
        let to_start = loops.reconcile(wanted, now);
        assert_eq!(to_start, HashMap::from([("changed", 2)]));
        assert_eq!(loops.keys().collect::<Vec<_>>(), [&"same"]);
        for ended in ended {
            ended.cancelled().await;
        }
    }
}
