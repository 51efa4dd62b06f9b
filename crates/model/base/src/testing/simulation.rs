//! Runs several simulated processes on one thread, so that a seed repeats its history. Each can be frozen.

use std::{
    any::Any,
    cell::{Cell, RefCell},
    future::poll_fn,
    sync::Arc,
    task::{Poll, Waker},
};

use parking_lot::Mutex;
use tokio_util::either::Either;

use crate::mistakes::{AnyMistake, Mistakes};

thread_local! {
    static IS_RUNNING: Cell<bool> = const { Cell::new(false) };
    static PLANTED: RefCell<Vec<&'static dyn AnyMistake>> = const { RefCell::new(Vec::new()) };
    /// The process whose task is being polled.
    static CURRENT: RefCell<Option<Process>> = const { RefCell::new(None) };
}

/// Marks this thread as a simulation with these `mistakes` while `simulate` runs. Blocking work then stays on it.
pub fn with_mistakes<T>(mistakes: Mistakes, simulate: impl FnOnce() -> T) -> T {
    IS_RUNNING.set(true);
    let result = plant(mistakes, simulate);
    IS_RUNNING.set(false);
    result
}

/// Switches these `mistakes` on for this thread while `run` runs, and leaves blocking work as it is.
pub fn plant<T>(mistakes: &[&'static dyn AnyMistake], run: impl FnOnce() -> T) -> T {
    PLANTED.set(mistakes.to_vec());
    let result = run();
    PLANTED.take();
    result
}

pub(crate) fn is_running() -> bool {
    IS_RUNNING.get()
}

pub(crate) fn has_mistake<M: AnyMistake + PartialEq>(mistake: &M) -> bool {
    let is_it = |planted: &dyn Any| planted.downcast_ref() == Some(mistake);
    PLANTED.with_borrow(|all| all.iter().any(|planted| is_it(*planted)))
}

/// The futures of one simulated process, with all tasks that they spawn. Clones name the same process.
#[derive(Clone, Debug, Default)]
pub struct Process {
    /// The tasks that want to go on. `None`: the process isn't frozen.
    frozen: Arc<Mutex<Option<Vec<Waker>>>>,
}

impl Process {
    /// Makes `work` a part of this process.
    pub fn run<F: Future>(&self, work: F) -> impl Future<Output = F::Output> + use<F> {
        let (process, mut work) = (self.clone(), Box::pin(work));
        poll_fn(move |context| {
            if let Some(waiting) = &mut *process.frozen.lock() {
                waiting.push(context.waker().clone());
                return Poll::Pending;
            }
            let outer = CURRENT.replace(Some(process.clone()));
            let polled = work.as_mut().poll(context);
            CURRENT.set(outer);
            polled
        })
    }

    /// Stops the process as `SIGSTOP` does. Time goes on.
    pub fn freeze(&self) {
        self.frozen.lock().get_or_insert_default();
    }

    pub fn thaw(&self) {
        let waiting = self.frozen.lock().take();
        waiting.into_iter().flatten().for_each(Waker::wake);
    }
}

/// Makes a new task a part of the process that spawns it, if there is one.
pub(crate) fn inherit<F: Future>(task: F) -> impl Future<Output = F::Output> {
    match CURRENT.with_borrow(Clone::clone) {
        Some(process) => Either::Left(process.run(task)),
        None => Either::Right(task),
    }
}
