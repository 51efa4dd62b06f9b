//! Orders Observations and their Jobs from the oldest to the newest, in the same way on every core.

use api::{annotations::record_numbers, rule::debounce::WaitingObservation};
use base::Millis;

use crate::steps::parse_time;

/// The fields are compared in their order.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Order {
    pub(super) received_at: Millis,
    /// The event's position in its journal, and the item's in the event. The items of one request have one time.
    record: (u64, u32),
    pub(super) job: String,
}

impl Order {
    pub(super) fn new(received_at: Option<&String>, record: Option<&String>, job: &str) -> Self {
        Self {
            received_at: parse_time(received_at).unwrap_or_default(),
            record: record.and_then(|it| record_numbers(it)).unwrap_or_default(),
            job: job.to_owned(),
        }
    }

    pub(super) fn of_waiting(waiting: &WaitingObservation) -> Self {
        let (received_at, record) = (waiting.received_at.as_ref(), waiting.record.as_ref());
        Self::new(received_at, record, &waiting.job)
    }
}
