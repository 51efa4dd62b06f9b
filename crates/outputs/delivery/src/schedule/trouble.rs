//! Tells an outage of the receiver from the failures of single events.

use std::time::Duration;

use super::{INTERRUPTED, REPEATED, Retry, Schedule};

/// Why events of a queue wait for a retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trouble {
    /// The receiver has accepted no request that began after this time, at which an event failed.
    Outage { since: Duration },
    /// The receiver accepts other events, and these have failed again since.
    SingleEvents { count: usize, since: Duration },
}

impl Schedule {
    /// Returns `None` if no event fails, or all only wait for their next try after an outage. It looks at each of them.
    #[must_use]
    pub fn trouble(&self) -> Option<Trouble> {
        let all = self
            .waiting_retries
            .iter()
            .chain(self.running_retries.values())
            // Mostly the service has only closed an idle connection.
            .filter(|retry| retry.due_at != REPEATED || retry.failures > 1);
        let since = |retry: &Retry| Duration::from_micros(retry.first_failed_at);
        let is_in_outage = |retry: &&Retry| {
            retry.due_at == INTERRUPTED || self.accepted_began_at <= retry.first_failed_at
        };
        if let Some(since) = all.clone().filter(is_in_outage).map(since).min() {
            return Some(Trouble::Outage { since });
        }
        // One without a failed request can't be sent, and its dead letter has no room.
        let stuck = all.filter(|retry| retry.is_overtaken() || retry.failures == 0);
        Some(Trouble::SingleEvents {
            since: stuck.clone().map(since).min()?,
            count: stuck.count(),
        })
    }
}
