//! Runs the steps of a long trial. It prints each result at once, explains a missed goal, and goes on.

use std::{cell::Cell, collections::BTreeMap, time::Duration};

use harness::{
    clock::Moment,
    error::Result,
    report::{Bar, Measured},
};
use tokio::time::sleep;

use super::{counted, report};
use crate::{cluster::Cluster, pod_logs, print_line, print_progress, shell::Shell, traffic::Tally};

/// Requests a second of the sender that accompanies the steps.
pub(super) const STEADY_RATE: u32 = 5;

pub(super) const ZERO: Bar = Bar::max(0.0);

const PROGRESS_EVERY: Duration = Duration::from_mins(1);

const UNREADY_PODS: &str = "kubectl get pods --all-namespaces --no-headers --request-timeout=5s \
                            | grep -vE '(1/1|2/2) +Running|Completed'";

pub(super) struct Steps<'c> {
    clusters: Vec<&'c Cluster>,
    failed_steps: Cell<u32>,
    has_missed_goal: Cell<bool>,
}

impl<'c> Steps<'c> {
    pub(super) fn new(clusters: &[&'c Cluster]) -> Self {
        Self {
            clusters: clusters.to_vec(),
            failed_steps: Cell::new(0),
            has_missed_goal: Cell::new(false),
        }
    }

    /// Runs a step. One that fails counts as one that needs a person, since no trial repairs anything.
    pub(super) async fn run<T>(
        &self,
        name: &str,
        step: impl Future<Output = Result<T>> + Unpin,
    ) -> Option<T> {
        print_progress(&format!("=== {name}"));
        let begun = Moment::now();
        let outcome = tokio::select! {
            outcome = step => outcome,
            never = self.show_progress(name) => never,
        };
        match &outcome {
            Ok(_) => print_progress(&format!("=== {name} took {:.0?}", begun.elapsed())),
            Err(error) => {
                print_progress(&format!("=== {name} FAILED: {}", error.chain()));
                self.failed_steps.update(|count| count + 1);
                pod_logs::keep(self.lab(), name);
                self.explain().await;
            }
        }
        outcome.ok()
    }

    pub(super) async fn judge(&self, results: &[Measured]) {
        if !report(self.lab(), results) {
            self.has_missed_goal.set(true);
            self.explain().await;
        }
    }

    /// Prints the number of failed steps; returns whether all goals are met.
    pub(super) fn finish(&self, trial: &str) -> bool {
        let failed = counted(
            trial,
            "steps that need a person",
            self.failed_steps.get(),
            &ZERO,
        );
        print_line(&failed.lines());
        self.failed_steps.get() == 0 && !self.has_missed_goal.get()
    }

    /// All clusters have the same folder.
    fn lab(&self) -> &Shell {
        &self.clusters[0].shell
    }

    async fn show_progress(&self, name: &str) -> ! {
        loop {
            sleep(PROGRESS_EVERY).await;
            print_progress(&format!("{name} goes on"));
            for cluster in &self.clusters {
                // The command fails if all Pods are ready, or the API server is away.
                if let Ok(pods) = cluster.shell.run(UNREADY_PODS).await {
                    print_progress(&format!(
                        "not ready in {}:\n{}",
                        cluster.name,
                        pods.trim_end()
                    ));
                }
            }
        }
    }

    async fn explain(&self) {
        for cluster in &self.clusters {
            if let Err(error) = cluster.shell.show("explain.sh").await {
                print_progress(&error.chain());
            }
        }
    }
}

/// Returns the results for lost, refused and overtaken events. None may be lost, and `bar` applies to the others.
pub(super) fn delivery(name: &str, tally: &Tally, bar: &Bar) -> [Measured; 3] {
    let acknowledged = tally.acknowledged().count();
    let [plain, ordered] = tally.longest_waits();
    let mut lost = counted(name, "acknowledged events lost", tally.lost(), &ZERO)
        .with(
            "acknowledged, repeated",
            format!("{acknowledged}, {}", tally.repeated()),
        )
        .with(
            "longest wait: plain, ordered",
            format!("{plain:.1?}, {ordered:.1?}"),
        );
    lost.met = lost.met.map(|met| met && acknowledged > 0);

    let mut failures = BTreeMap::<&str, Vec<Duration>>::new();
    for event in &tally.0 {
        if let Some(failure) = &event.failure {
            failures
                .entry(failure)
                .or_default()
                .push(event.sent.since(tally.0[0].sent));
        }
    }
    let mut refused = counted(name, "requests refused", tally.0.len() - acknowledged, bar);
    for (failure, times) in failures {
        let (count, first, last) = (times.len(), times[0], times[times.len() - 1]);
        refused = refused.with(
            failure,
            format!("{count}, from {first:.0?} to {last:.0?} into the step"),
        );
    }
    [
        lost,
        refused,
        counted(name, "events overtaken", tally.overtaken(), bar),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::traffic::Event;

    #[test]
    fn a_refusal_misses_its_goal_and_so_does_a_step_without_events() {
        let met = |events| delivery("", &Tally(events), &ZERO).map(|it| it.met.unwrap());
        let delivered = Event {
            acknowledged: Some(Moment(1)),
            arrivals: 1,
            ..Event::default()
        };
        let refused = Event {
            failure: Some("503".to_owned()),
            ..Event::default()
        };
        assert_eq!(met(vec![delivered, refused]), [true, false, true]);
        assert_eq!(met(vec![]), [false, true, true]);
    }
}
