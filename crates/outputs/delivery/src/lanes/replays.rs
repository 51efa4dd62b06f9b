//! Keeps replayed and resent events out of their lanes until the queue has nothing new to send.
//!
//! A replay enters an empty lane like an event that was just accepted. So requests for one key never overlap, replays
//! keep their own order, and a new event in any gateway waits for only a few of them.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use super::{Lanes, Waiting};
use base::{Millis, Position};

/// Time for which one lane's replays follow each other under one mark. That spares each a call of the owner, and is
/// the longest that they hold up the lane in other gateways.
const RUN_OF_REPLAYS: Duration = Duration::from_millis(250);

/// Most replays that enter lanes together: twice the default `concurrency`.
const MAX_ALLOWANCE: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Replays {
    /// No list is empty.
    by_lane: BTreeMap<u16, VecDeque<Position>>,
    /// Number of replays that may enter lanes until the owner's next bounds.
    allowance: usize,
    /// Number of lanes that have become empty since the allowance was set.
    emptied_lanes: usize,
    /// Mark of the replay that has last entered a lane.
    last_mark: Millis,
}

impl Replays {
    pub(super) fn wait_for_owner(&self) -> bool {
        self.allowance == 0 && !self.by_lane.is_empty()
    }

    /// Takes the oldest replay of a lane that is still queued.
    fn take(
        &mut self,
        lane: u16,
        find: impl Fn(Position) -> Option<Waiting>,
    ) -> Option<(Position, Waiting)> {
        let positions = self.by_lane.get_mut(&lane)?;
        let oldest =
            std::iter::from_fn(|| positions.pop_front()).find_map(|at| Some((at, find(at)?)));
        if positions.is_empty() {
            self.by_lane.remove(&lane);
        }
        oldest
    }
}

impl Lanes {
    /// Sets the journal's next event aside, which is a replay.
    pub fn add_replay(&mut self, lane: u16, position: Position) {
        self.read_up_to = Some(position);
        self.replays
            .by_lane
            .entry(lane)
            .or_default()
            .push_back(position);
    }

    /// Lets the number of replays in lanes double while the receiver keeps up, and fall to one when it doesn't. None
    /// follows until all gateways' floors have passed the last one, or they would pile up while a gateway is away.
    pub(super) fn renew_replay_allowance(&mut self, lowest_floor: Millis) {
        let replays = &mut self.replays;
        // The floor falls if the clock is set back.
        replays.last_mark = replays.last_mark.min(self.floor);
        replays.allowance = if replays.last_mark < lowest_floor {
            MAX_ALLOWANCE.min(1 + 2 * std::mem::take(&mut replays.emptied_lanes))
        } else {
            0
        };
    }

    /// Lets some replays enter empty lanes. The caller must have tried all released heads.
    pub fn admit_replays(&mut self, find: impl Fn(Position) -> Option<Waiting>, now: Millis) {
        while self.replays.allowance > 0
            && let Some(lane) = self.next_idle_lane_with_replays()
        {
            if let Some(replay) = self.replays.take(lane, &find) {
                self.replays.allowance -= 1;
                self.set_head(lane, replay, (self.floor, now), VecDeque::new());
                self.replays.last_mark = self.floor;
            }
        }
    }

    pub(super) fn next_idle_lane_with_replays(&self) -> Option<u16> {
        let mut lanes = self.replays.by_lane.keys().copied();
        lanes.find(|lane| !self.lanes.contains_key(lane))
    }

    /// Fills a lane whose last event, which had this `mark`, has just left.
    pub(super) fn continue_with_replay(
        &mut self,
        lane: u16,
        mark: Millis,
        find: impl Fn(Position) -> Option<Waiting>,
        now: Millis,
    ) {
        if now.since(mark) < RUN_OF_REPLAYS
            && let Some(replay) = self.replays.take(lane, find)
        {
            self.set_head(lane, replay, (mark, now), VecDeque::new());
        } else {
            self.replays.emptied_lanes += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{
        LogId,
        pace::{Bounds, Turn},
    };

    #[test]
    fn replays_stay_out_of_their_lanes_while_a_gateway_is_silent() {
        let mut lanes = Lanes::default();
        (0..100).for_each(|lane| lanes.add_replay(lane, Position(lane.into())));
        let mut heads_after_call = |now, lowest_floor| {
            lanes.marks(Millis(now), true);
            let of_other_lanes = Turn {
                at: Millis(lowest_floor),
                log: LogId(2),
            };
            lanes.set_bounds(
                LogId(1),
                Bounds {
                    of_other_lanes,
                    by_lane: BTreeMap::new(),
                },
            );
            lanes.admit_replays(
                |_| {
                    Some(Waiting {
                        accepted_at: Millis(0),
                        bytes: 1,
                    })
                },
                Millis(now),
            );
            lanes.heads().count()
        };
        assert!((10..50).all(|now| heads_after_call(now, 5) == 1));
        assert_eq!(heads_after_call(60, 55), 2);
    }
}
