//! Remembers the failures of requests that aren't repeated until they succeed, and logs all failures sparingly.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use tracing::{info, warn};

use crate::{failure::Failure, objects::Operation};

/// Least time between two log lines about failures, of which an outage has dozens a second.
const LOG_EVERY: Duration = Duration::from_secs(10);

/// Number of failed deletions in a row from which they are a problem, whatever their cause: three rounds of upkeep.
/// A late deletion harms no journal.
const SUSPECT_DELETIONS: u32 = 12;

#[derive(Default)]
pub(super) struct Trouble {
    /// For each operation whose last request has failed, the reason.
    problems: BTreeMap<Operation, String>,
    failed_deletions: u32,
    /// The folder of the last of those.
    undeleted_in: Option<String>,
    logged_at: Option<Instant>,
    /// True if the log's last word on the store is a failure.
    is_logged: bool,
}

impl Trouble {
    pub(super) fn problem(&self) -> Option<String> {
        self.problems.values().next().cloned()
    }

    pub(super) fn note_success(&mut self, operation: Operation) {
        self.problems.remove(&operation);
        if operation == Operation::Delete {
            self.failed_deletions = 0;
        }
    }

    pub(super) fn note_failure(
        &mut self,
        (operation, name): (Operation, &str),
        failure: &Failure,
        problem: String,
    ) {
        if operation == Operation::Delete {
            self.undeleted_in = Some(name.to_owned());
            self.failed_deletions = self.failed_deletions.saturating_add(1);
            if self.failed_deletions < SUSPECT_DELETIONS && !matches!(failure, Failure::Lasting(_))
            {
                return;
            }
        }
        self.problems.insert(operation, problem);
    }

    pub(super) fn forget_deletions_in(&mut self, folder: &str) {
        if self.undeleted_in.take_if(|it| it == folder).is_some() {
            self.problems.remove(&Operation::Delete);
        }
    }

    pub(super) fn log_failure(&mut self, problem: &str, now: Instant) {
        if self.logged_at.is_none_or(|at| now >= at + LOG_EVERY) {
            warn!(problem, "a request to the store has failed");
            (self.logged_at, self.is_logged) = (Some(now), true);
        }
    }

    pub(super) fn log_recovery(&mut self, store: &str) {
        if self.problems.is_empty() && std::mem::take(&mut self.is_logged) {
            info!(store, "the store answers again");
        }
    }
}
