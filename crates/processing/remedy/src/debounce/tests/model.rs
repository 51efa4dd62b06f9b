//! Runs a rule's bursts in seeded histories: pushes whose Observations are created late and out of order, cores that
//! take over from the stored status, Jobs that end and expire, a limit of Jobs, and edits of the key.

use base::testing::{seeded::Seeded, simulation::with_mistakes};

use super::*;
use crate::mistakes::Mistake;

const SEEDS: u64 = 1_000;
const BRANCHES: u64 = 3;
const AT_ONCE: usize = 2;
const MODEL_PERIOD: Duration = Duration::from_secs(3);

/// Number of seconds with pushes and takeovers.
const TURBULENT_SECONDS: usize = 120;

/// Number of seconds in which all that waits must have started afterwards.
const CALM_SECONDS: usize = 1_000;

const DAY: i64 = 24 * 3_600;

/// A push is known by its number, and a higher one is newer.
#[derive(Clone, Copy)]
struct Push {
    number: usize,
    branch: u64,
    received_at: i64,
}

struct Job {
    push: Push,
    started: StartedJob,
    ended_at: Option<i64>,
}

/// What a core stores in the rule's status in one write.
#[derive(Clone, Default)]
struct Status {
    position: usize,
    waiting: Vec<WaitingObservation>,
    counted: usize,
}

struct History {
    random: Seeded,
    now: i64,
    pushes: Vec<Push>,
    /// Pushes whose Observations have yet to be created.
    in_journals: Vec<Push>,
    /// Observations, in the order of the watch.
    observations: Vec<Push>,
    /// Jobs that their TTL hasn't removed.
    jobs: Vec<Job>,
    /// All pushes that have started a Job, in that order.
    starts: Vec<Push>,
    /// Number of edits of the key. Each expression tells the branches apart, with hashes of its own.
    edits: u32,
    stored: Status,
    bursts: Bursts,
    position: usize,
    /// Number of Observations that the core has counted with any outcome.
    counted: usize,
}

impl History {
    fn new(seed: u64) -> Self {
        Self {
            random: Seeded::new(seed),
            now: 0,
            pushes: Vec::new(),
            in_journals: Vec::new(),
            observations: Vec::new(),
            jobs: Vec::new(),
            starts: Vec::new(),
            edits: 0,
            stored: Status::default(),
            bursts: Bursts::resume(Vec::new(), Some(MODEL_PERIOD), at(0)),
            position: 0,
            counted: 0,
        }
    }

    fn run(mut self) -> Result<(), String> {
        for _ in 0..TURBULENT_SECONDS {
            self.disturb();
            self.pass_a_second()?;
        }
        self.settle()?;
        // A gateway that was away for two days brings a push that is older than the last Job, which has expired.
        let stale = self.new_push(0);
        let newer = self.new_push(0);
        self.in_journals.push(newer);
        self.settle()?;
        self.check_that_the_newest_ran()?;
        self.end_jobs(100);
        self.now += 2 * DAY;
        self.in_journals.push(stale);
        self.settle()?;
        if self.counted != self.pushes.len() {
            let (counted, pushes) = (self.counted, self.pushes.len());
            return Err(format!("{counted} of {pushes} pushes are counted"));
        }
        Ok(())
    }

    fn new_push(&mut self, branch: u64) -> Push {
        let push = Push {
            number: self.pushes.len(),
            branch,
            received_at: self.now,
        };
        self.pushes.push(push);
        push
    }

    fn disturb(&mut self) {
        while self.random.chance(25) {
            let branch = self.random.below(BRANCHES);
            let push = self.new_push(branch);
            self.in_journals.push(push);
        }
        if self.random.chance(1) && self.in_journals.is_empty() {
            // Only Observations that are first read under one key can be compared, so the old loop reads them all.
            self.read_observations(usize::MAX);
            self.store_status();
            self.edits += 1;
            self.take_over();
        } else if self.random.chance(5) {
            self.take_over();
        }
    }

    fn settle(&mut self) -> Result<(), String> {
        for _ in 0..CALM_SECONDS {
            self.pass_a_second()?;
            let has_read_all =
                self.in_journals.is_empty() && self.position == self.observations.len();
            if has_read_all && self.bursts.key_count() == 0 {
                return Ok(());
            }
        }
        Err("an Observation waits for ever".to_owned())
    }

    fn pass_a_second(&mut self) -> Result<(), String> {
        self.now += 1;
        while !self.in_journals.is_empty() && self.random.chance(40) {
            let index = self.random.index(self.in_journals.len());
            self.observations.push(self.in_journals.remove(index));
        }
        self.end_jobs(10);
        let now = self.now;
        self.jobs
            .retain(|it| it.ended_at.is_none_or(|at| at + DAY > now));
        let count = self.random.index(4);
        self.read_observations(count);
        if self.random.chance(20) {
            self.store_status();
        }
        self.start_due_jobs()
    }

    fn end_jobs(&mut self, percent: u64) {
        for job in self.jobs.iter_mut().filter(|it| it.ended_at.is_none()) {
            if self.random.chance(percent) {
                (job.ended_at, job.started.has_ended) = (Some(self.now), true);
            }
        }
    }

    fn read_observations(&mut self, count: usize) {
        for push in self.observations[self.position..].iter().take(count) {
            let (number, keyed_by) = (push.number, self.edits.to_string());
            let arrival = WaitingObservation {
                key: format!("{keyed_by}-{}", push.branch),
                keyed_by,
                observation: number.to_string(),
                job: format!("job-{number}"),
                received_at: Some(time(push.received_at)),
                record: Some(format!("0/{number}/0")),
                ..WaitingObservation::default()
            };
            if self.bursts.add(arrival, at(self.now)) == Added::OneSuperseded {
                self.counted += 1;
            }
            self.position += 1;
        }
    }

    fn store_status(&mut self) {
        self.stored = Status {
            position: self.position,
            waiting: self.bursts.to_status(),
            counted: self.counted,
        };
    }

    fn take_over(&mut self) {
        let stored = self.stored.clone();
        (self.position, self.counted) = (stored.position, stored.counted);
        self.bursts = Bursts::resume(stored.waiting, Some(MODEL_PERIOD), at(self.now));
    }

    fn start_due_jobs(&mut self) -> Result<(), String> {
        let Some(mut survey) = self.bursts.begin_survey(at(self.now)) else {
            return Ok(());
        };
        for job in self.jobs.iter().map(|it| &it.started) {
            let unsettled = &survey.unsettled_keying;
            let is_selected = survey.keys().any(|key| job.key.as_deref() == Some(key))
                || unsettled.is_some() && job.keyed_by != *unsettled;
            if is_selected {
                survey.add(job);
            }
        }
        for (waiting, step) in self.bursts.finish_survey(survey, at(self.now)) {
            if step == Step::Start {
                if self.running().count() >= AT_ONCE {
                    self.bursts.note_limit(&waiting.key, "atOnce".to_owned());
                    break;
                }
                self.create_job(&waiting)?;
            }
            self.bursts.remove(&waiting.key);
            self.counted += 1;
        }
        Ok(())
    }

    fn running(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().filter(|it| it.ended_at.is_none())
    }

    fn create_job(&mut self, waiting: &WaitingObservation) -> Result<(), String> {
        // The API server refuses a name that is taken.
        if self.jobs.iter().any(|it| it.started.name() == waiting.job) {
            return Ok(());
        }
        let push = self.pushes[waiting.observation.parse::<usize>().unwrap()];
        let number = push.number;
        let mut earlier_starts = self.starts.iter().filter(|it| it.branch == push.branch);
        if let Some(newer) = earlier_starts.find(|it| it.number >= number) {
            return Err(format!(
                "an older push starts later: {number} after {}",
                newer.number
            ));
        }
        if let Some(other) = self.running().find(|it| it.push.branch == push.branch) {
            return Err(format!(
                "two pushes run at once: {number} and {}",
                other.push.number
            ));
        }
        self.starts.push(push);
        self.jobs.push(Job {
            push,
            started: running_job(waiting, self.now),
            ended_at: None,
        });
        Ok(())
    }

    fn check_that_the_newest_ran(&self) -> Result<(), String> {
        for branch in 0..BRANCHES {
            let last =
                |pushes: &[Push]| Some(pushes.iter().rfind(|it| it.branch == branch)?.number);
            if last(&self.starts) != last(&self.pushes) {
                return Err(format!("the newest push never runs, on branch {branch}"));
            }
        }
        Ok(())
    }
}

#[test]
fn the_newest_runs_and_no_older_one_after_it_or_beside_it() {
    for seed in 0..SEEDS {
        assert_eq!(History::new(seed).run(), Ok(()), "seed {seed}");
    }
}

#[test]
fn the_histories_find_each_planted_mistake() {
    let expectations: [(base::mistakes::Mistakes, &str); Mistake::ALL.len()] = [
        (&[&Mistake::PositionStoredWithoutWaiting], "never runs"),
        (&[&Mistake::JobsNotListed], "starts later"),
        (&[&Mistake::LastReadIsNewest], "never runs"),
        (&[&Mistake::StartsBesidePredecessor], "at once"),
        (&[&Mistake::ForgetsFormerKeying], "at once"),
        (&[&Mistake::AgeIgnoresArrival], "starts later"),
    ];
    for (mistakes, violation) in expectations {
        let shows_it = |seed| {
            History::new(seed)
                .run()
                .is_err_and(|it| it.contains(violation))
        };
        let is_found = with_mistakes(mistakes, || (0..SEEDS).any(shows_it));
        assert!(is_found, "{mistakes:?}");
    }
}
