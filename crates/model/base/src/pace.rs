//! The numbers that a Destination's owner passes between gateways, for its rate limit and for order (ADR 0043).

use std::collections::BTreeMap;

use crate::{LogId, Millis};

/// Number of lanes into which the keys of an ordered queue are hashed.
pub const LANES: u16 = 1_024;

/// Reason of a queue whose events wait for the Destination's `rateLimit`.
pub const RATE_LIMITED: &str = "RateLimited";

/// Reason of a queue whose events wait for earlier ones of their keys.
pub const WAITING_FOR_TURN: &str = "WaitingForTurn";

/// Reason of a queue whose events wait because the service takes them no faster.
pub const PACED: &str = "Paced";

/// Returns whether a queue with this reason works as its spec says, and so has no failure.
#[must_use]
pub fn is_pacing_reason(reason: &str) -> bool {
    [PACED, RATE_LIMITED, WAITING_FOR_TURN].contains(&reason)
}

/// One gateway's part of a Destination's `rateLimit`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Share {
    pub requests_per_second: f64,
    pub open_requests: u32,
}

/// A gateway's use of a Destination's `rateLimit`.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Usage {
    /// Its share, with the open requests that exceed it.
    pub share: Share,
    /// Requests that it has begun in the last second, plus its backlog if the limit has held one back.
    pub demand: u64,
}

/// For each lane of one gateway's queue, a time before which it has nothing left to send.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Marks {
    /// Mark of all empty lanes. No other is later.
    pub floor: Millis,
    pub by_lane: BTreeMap<u16, Millis>,
}

impl Marks {
    /// The floor of a stopping gateway, which gets no more events. Its empty lanes hold nobody up.
    pub const FINAL_FLOOR: Millis = Millis(i64::MAX);
}

/// A place in the order of a lane. The journal's id decides between equal times.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Turn {
    pub at: Millis,
    pub log: LogId,
}

/// For each lane, the turn before which a gateway may send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bounds {
    pub of_other_lanes: Turn,
    pub by_lane: BTreeMap<u16, Turn>,
}

impl Bounds {
    #[must_use]
    pub fn of(&self, lane: u16) -> Turn {
        *self.by_lane.get(&lane).unwrap_or(&self.of_other_lanes)
    }
}
