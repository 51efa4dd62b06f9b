//! The times that cores go by, and that commands must respect too. It does no I/O.

use std::time::Duration;

use jiff::Timestamp;

use crate::observations::Aging;
use api::annotations::WINDOW_END;
use base::Millis;

/// Time that cores have after the loss of a gateway to write into each Ingestor's status how many of its events
/// wait there, even with thousands of Ingestors. From then on, they take this number from the statuses.
pub const WRITTEN: Duration = Duration::from_mins(5);

/// Silence of a journal after which `zen-fabric abandon` gives it up. Until [`WRITTEN`], cores may still write its
/// waiting events into the statuses, which would undo the command. Cores that mark a journal as `replaced` don't.
pub const ABANDON_AFTER: Duration = WRITTEN.saturating_mul(2);

/// Time after the end of a deduplication window from which no journal gets an event of it any more. A gateway stores an
/// event a little after it accepts it, and its clock may be late, each by less than this.
const SETTLING_MS: i64 = 60_000;

/// Returns whether an Observation's deduplication window may still get events: until a minute after its end. That of
/// a finding closes with the evidence of its end.
#[must_use]
pub fn window_is_open(object: &Aging, now: Millis) -> bool {
    let end = object.annotation(WINDOW_END);
    let end = end.and_then(|it| it.parse::<Timestamp>().ok());
    !object.has_ended_by_evidence()
        && end.is_some_and(|end| now.0 < end.as_millisecond().saturating_add(SETTLING_MS))
}
