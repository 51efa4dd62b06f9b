//! Decides when an Ingestor reads its reports again, because they carry findings that have no Observation. That is so
//! after the limit of Observations was reached, and after a change of the fingerprint or a filter. It does no I/O.

use std::time::Duration;

use base::{Millis, backoff::doubled};

/// Covers the way of a report to the journal, in which no backlog shows it yet.
const MISSING_AFTER: Duration = Duration::from_secs(10);

/// The pause after a round doubles within these bounds. At the limit, each finding that expires makes room for a
/// moment, and a round reads all findings.
const PAUSES: (Duration, Duration) = (Duration::from_mins(5), Duration::from_hours(12));

#[derive(Debug, Default)]
pub(super) struct MissingFindings {
    /// Since when findings are missing although no event waits.
    since: Option<Millis>,
    paused_until: Millis,
    /// Number of rounds since no finding was missing.
    rounds: u32,
    /// True if a round has had room. What it didn't bring is a dead letter, and no further round would.
    has_tried: bool,
    /// True from a lack of room until the skipped findings have appeared.
    pub(super) are_skipped: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Situation {
    NoRoom,
    /// Events wait, or a watch isn't current.
    Unsettled,
    Missing,
    Complete,
}

impl MissingFindings {
    /// Returns whether to request a round now.
    pub(super) fn review(&mut self, situation: Situation, now: Millis) -> bool {
        self.since = (situation == Situation::Missing).then(|| self.since.unwrap_or(now));
        match situation {
            Situation::NoRoom => (self.are_skipped, self.has_tried) = (true, false),
            Situation::Complete => {
                (self.are_skipped, self.has_tried, self.rounds) = (false, false, 0);
            }
            Situation::Unsettled | Situation::Missing => {}
        }
        let has_lasted = self.since.is_some_and(|at| now.since(at) >= MISSING_AFTER);
        if !has_lasted || now < self.paused_until {
            return false;
        }
        if std::mem::replace(&mut self.has_tried, true) {
            self.are_skipped = false;
            return false;
        }
        self.paused_until = now.plus(doubled(PAUSES.0, self.rounds, PAUSES.1));
        self.rounds = self.rounds.saturating_add(1);
        true
    }
}

#[cfg(test)]
mod tests {
    use super::{Situation::*, *};

    #[test]
    fn each_lack_of_room_is_followed_by_one_round() {
        let mut missing = MissingFindings::default();
        for (second, situation, requests, are_skipped) in [
            (0, NoRoom, false, true),
            (1, Missing, false, true),
            (11, Missing, true, true),
            (12, NoRoom, false, true),
            (20, Missing, false, true),
            (310, Missing, false, true),
            (311, Missing, true, true),
            (312, Unsettled, false, true),
            (600, Missing, false, true),
            (910, Missing, false, true),
            (911, Missing, false, false),
            (999, Missing, false, false),
        ] {
            let requested = missing.review(situation, Millis(second * 1_000));
            assert_eq!(
                (requested, missing.are_skipped),
                (requests, are_skipped),
                "{second}"
            );
        }
    }
}
