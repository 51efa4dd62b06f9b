//! Lets a stopping gateway leave final marks, so that ordered events don't wait for it while it is away (ADR 0043).
//!
//! They promise that it accepts nothing more. So a file names their queues, and after the next start the gateway is
//! unready until cores have new marks for those.

use std::{
    collections::{BTreeSet, HashMap},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::warn;

use base::{
    IngestorUid, Millis, QueueId, disk::write_private, pace::Marks, tasks::Tasks, time::Clock,
};
use ops::ready::{Gate, Readiness};
use reports::pace::{Ask, PaceAnswer, Paced};

/// Name of the readiness check. It exists only after a stop with final marks.
pub(super) const GATE: &str = "order";

/// Name of the file in the journal's folder, which has one queue's id on each line.
const FILE: &str = "final-marks";

/// Longest wait for cores at the start. Without any, accepting events matters more than their order.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// Time without a question after which a queue isn't ordered any more, or has no owner. Cores ask every 200 ms. It
/// outlasts the 20 s for which the connection of a core that hangs still counts as open.
const ASKED_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub struct FinalMarks {
    journal_dir: PathBuf,
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
    all_renewed: Notify,
    all_told: Notify,
}

#[derive(Debug, Default)]
struct State {
    answered_at: HashMap<QueueId, Instant>,
    /// Queues of which a core may still have the final marks of the last process.
    unrenewed: BTreeSet<QueueId>,
    /// When the gateway had finished its last request.
    drained_at: Option<Millis>,
    /// Queues that get final marks. The file has them.
    final_queues: BTreeSet<QueueId>,
    /// Queues that cores have asked for, and whose final marks none has got yet.
    untold: BTreeSet<QueueId>,
    has_left: bool,
}

#[derive(Debug)]
struct WithFinalMarks {
    paced: Arc<dyn Paced>,
    final_marks: Arc<FinalMarks>,
}

impl FinalMarks {
    /// Keeps the gateway unready for now, if its last process has left final marks.
    pub fn open(
        journal_dir: &Path,
        clock: Arc<dyn Clock>,
        readiness: &Readiness,
        tasks: &Tasks,
    ) -> Arc<Self> {
        let final_marks = Arc::new(Self {
            journal_dir: journal_dir.to_owned(),
            clock,
            state: Mutex::default(),
            all_renewed: Notify::new(),
            all_told: Notify::new(),
        });
        let path = journal_dir.join(FILE);
        match fs::read_to_string(&path) {
            Ok(text) => {
                let queues = text.lines().map(|id| IngestorUid(id.into()));
                final_marks.state.lock().unrenewed = queues.collect();
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => return final_marks,
            Err(error) => {
                warn!(path = %path.display(), %error, "can't read which ordered queues cores must ask for; waiting {MAX_WAIT:?} instead");
            }
        }
        let gate = readiness.gate(GATE);
        gate.shut("no core has asked for its ordered events yet");
        let (waiting, stop) = (Arc::clone(&final_marks).wait_for_cores(gate), tasks.token());
        tasks.spawn("gateway-final-marks", async move {
            stop.run_until_cancelled(waiting).await;
        });
        final_marks
    }

    async fn wait_for_cores(self: Arc<Self>, gate: Gate) {
        let renewed = tokio::time::timeout(MAX_WAIT, self.all_renewed.notified()).await;
        let mut state = self.state.lock();
        if state.drained_at.is_some() {
            return;
        }
        if renewed.is_err() {
            let queues = std::mem::take(&mut state.unrenewed).len();
            warn!(
                queues,
                "no core has asked for some ordered queues within {MAX_WAIT:?}; their new events can be overtaken until one does. Check that cores reach this gateway"
            );
        }
        let path = self.journal_dir.join(FILE);
        if let Err(error) = fs::remove_file(&path) {
            warn!(path = %path.display(), %error, "can't remove the file; the next start waits for cores again");
        }
        gate.open();
    }

    /// Returns `paced` with marks that become final after [`Self::leave`].
    pub fn wrap(self: &Arc<Self>, paced: Arc<dyn Paced>) -> Arc<dyn Paced> {
        Arc::new(WithFinalMarks {
            paced,
            final_marks: Arc::clone(self),
        })
    }

    /// Returns whether the gateway has finished its last request, and its next process will wait for the cores that
    /// have asked this one.
    pub fn has_left(&self) -> bool {
        self.state.lock().has_left
    }

    /// Waits until cores have the final marks of each ordered queue, as after a restart of theirs. They
    /// wait without limit for a gateway whose last marks they have missed.
    pub async fn tell_cores(&self, patience: Duration) {
        let is_told = self.state.lock().untold.is_empty();
        if !is_told
            && tokio::time::timeout(patience, self.all_told.notified())
                .await
                .is_err()
        {
            warn!(
                "stops although no core has its last marks; ordered events wait until this gateway returns, or `zen-fabric abandon` gives it up"
            );
        }
    }

    /// Makes the marks final from now on. The gateway must have finished its last request. Only if it `has_cores` does
    /// a queue for which none asks count as gone.
    pub fn leave(&self, has_cores: bool) {
        let mut state = self.state.lock();
        state.drained_at = Some(self.clock.now());
        if has_cores {
            state.forget_unasked(self.clock.instant());
        }
        let queues: BTreeSet<_> = state
            .answered_at
            .keys()
            .chain(&state.unrenewed)
            .cloned()
            .collect();
        state.untold = state.answered_at.keys().cloned().collect();
        state.has_left = queues.is_empty();
        drop(state);
        if queues.is_empty() {
            return;
        }
        let text: String = queues.iter().map(|id| format!("{}\n", id.0)).collect();
        let path = self.journal_dir.join(FILE);
        let stored = write_private(&path, text.as_bytes())
            .and_then(|()| fs::File::open(&self.journal_dir)?.sync_all());
        match stored {
            Ok(()) => {
                let mut state = self.state.lock();
                (state.final_queues, state.has_left) = (queues, true);
            }
            Err(error) => {
                warn!(path = %path.display(), %error, "can't write the file; ordered events wait while this gateway is away");
            }
        }
    }
}

impl State {
    fn forget_unasked(&mut self, now: Instant) {
        self.answered_at.retain(|_, at| now < *at + ASKED_WITHIN);
    }
}

impl Paced for WithFinalMarks {
    fn pace(&self, asks: Vec<Ask>) -> PaceAnswer {
        let mut answer = self.paced.pace(asks);
        let now = self.final_marks.clock.instant();
        let mut state = self.final_marks.state.lock();
        for (queue, marks) in &mut answer.marks {
            // A core asks again only after it has taken the last answer.
            if state.answered_at.insert(queue.clone(), now).is_none() {
                state.forget_unasked(now);
            } else if state.unrenewed.remove(queue) && state.unrenewed.is_empty() {
                self.final_marks.all_renewed.notify_one();
            }
            // The floor passes that time only when all events are in their lanes.
            let is_complete = state.drained_at.is_some_and(|at| marks.floor > at);
            if is_complete && state.final_queues.contains(queue) {
                marks.floor = Marks::FINAL_FLOOR;
                if state.untold.remove(queue) && state.untold.is_empty() {
                    self.final_marks.all_told.notify_one();
                }
            }
        }
        answer
    }

    fn lapsed_marks(&self, queue: &QueueId) -> Option<Marks> {
        self.paced.lapsed_marks(queue)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;
    use base::testing::clock::ManualClock;

    /// One empty queue with this floor.
    #[derive(Debug)]
    struct Floor(i64);

    impl Paced for Floor {
        fn pace(&self, _: Vec<Ask>) -> PaceAnswer {
            let marks = Marks {
                floor: Millis(self.0),
                ..Marks::default()
            };
            PaceAnswer {
                marks: vec![(IngestorUid("i/billing".into()), marks)],
                ..PaceAnswer::default()
            }
        }

        fn lapsed_marks(&self, _: &QueueId) -> Option<Marks> {
            None
        }
    }

    fn is_final(gateway: &Arc<FinalMarks>, floor: i64) -> bool {
        let answer = gateway.wrap(Arc::new(Floor(floor))).pace(Vec::new());
        answer.marks[0].1.floor == Marks::FINAL_FLOOR
    }

    #[tokio::test(start_paused = true)]
    async fn a_stopping_gateway_stays_until_a_core_has_its_final_marks() {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::new());
        let clock = Arc::new(ManualClock::at(Millis(10)));
        let gateway = FinalMarks::open(dir.path(), clock.clone(), &Readiness::new(), &tasks);
        assert!(!is_final(&gateway, 11) && !gateway.has_left());
        clock.advance(2 * ASKED_WITHIN);
        gateway.leave(false);
        assert!(!is_final(&gateway, 11), "some events aren't in lanes yet");
        let mut telling = std::pin::pin!(gateway.tell_cores(MAX_WAIT));
        assert!(
            tokio::time::timeout(MAX_WAIT / 2, &mut telling)
                .await
                .is_err()
        );
        assert!(is_final(&gateway, i64::MAX - 1) && gateway.has_left());
        assert!(tokio::time::timeout(MAX_WAIT / 4, telling).await.is_ok());
    }

    #[tokio::test]
    async fn a_core_that_hangs_does_not_make_its_queues_look_deleted() {
        for (seconds, is_kept) in [(20, true), (30, false)] {
            let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::new());
            let clock = Arc::new(ManualClock::at(Millis(10)));
            let gateway = FinalMarks::open(dir.path(), clock.clone(), &Readiness::new(), &tasks);
            is_final(&gateway, 11);
            clock.advance(Duration::from_secs(seconds));
            gateway.leave(true);
            assert_eq!(is_final(&gateway, i64::MAX - 1), is_kept);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn after_final_marks_a_gateway_waits_for_cores_or_for_half_a_minute() {
        let (dir, tasks) = (tempfile::tempdir().unwrap(), Tasks::new());
        let start = || {
            let (clock, readiness) = (Arc::new(ManualClock::at(Millis(10))), Readiness::new());
            let gateway = FinalMarks::open(dir.path(), clock, &readiness, &tasks);
            (gateway, move || readiness.failing_checks().is_empty())
        };
        let (never_asked, _) = start();
        never_asked.leave(true);
        assert!(!is_final(&never_asked, 11), "no file names the queue");

        let (gateway, is_ready) = start();
        assert!(is_ready() && !is_final(&gateway, 11));
        gateway.leave(true);
        assert!(!is_final(&gateway, 10), "some events aren't in lanes yet");
        assert!(is_final(&gateway, 11));

        let (gateway, is_ready) = start();
        for has_core_taken_marks in [false, true] {
            assert!(!is_final(&gateway, 11));
            sleep(Duration::from_secs(1)).await;
            assert_eq!(is_ready(), has_core_taken_marks);
        }
        gateway.leave(true);
        start().0.leave(true);

        let (_without_cores, is_ready) = start();
        sleep(MAX_WAIT / 2).await;
        assert!(!is_ready());
        sleep(MAX_WAIT).await;
        assert!(is_ready() && start().1());
    }
}
