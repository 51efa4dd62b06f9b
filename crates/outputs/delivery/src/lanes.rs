//! Decides when an ordered event may be sent: in a gateway by lanes, and between gateways by marks (ADR 0043).

mod arbiter;
mod replays;

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use sha2::{Digest as _, Sha256};

pub use self::arbiter::{Arbiter, merged, wait_for};
use self::replays::Replays;
use crate::schedule::{Backlog, Queued};
use base::{
    Event, LogId, Millis, Position,
    pace::{Bounds, LANES, Marks, Turn},
};
use decide::forward::{KEY_HEADER, WEBHOOK_ID_HEADER, header};

/// Reason of the Event that a Destination gets when waiting events lose their order.
pub const ORDER_BROKEN: &str = "OrderBroken";

/// Time by which the clock must have fallen behind the floor to count as set back.
const CLOCK_SET_BACK: Duration = Duration::from_secs(10);

/// Returns the lane of an event's copy: the first ten bits of the SHA-256 of its key, or of its id if it has none.
#[must_use]
pub fn lane_of(copy: &Event) -> u16 {
    let key = header(copy, KEY_HEADER).or_else(|| header(copy, WEBHOOK_ID_HEADER));
    hash_of(key.unwrap_or_default()) >> (u16::BITS - LANES.ilog2())
}

/// Returns the first 16 bits of a key's SHA-256.
pub(crate) fn hash_of(key: &str) -> u16 {
    let [high, low, ..] = <[u8; 32]>::from(Sha256::digest(key));
    u16::from_be_bytes([high, low])
}

/// An event as the journal's index has it.
#[derive(Clone, Copy, Debug)]
pub struct Waiting {
    pub accepted_at: Millis,
    pub bytes: u32,
}

/// The events of one lane. Only the first, its head, may be sent.
#[derive(Debug)]
struct Lane {
    head: Queued,
    /// The head's place in the order. It never falls from one head to the next.
    mark: Millis,
    /// The head's number in `released`. `None`: it isn't its turn yet.
    number: Option<Position>,
    others: VecDeque<Position>,
}

/// One gateway's events of an ordered queue.
///
/// As a [`Backlog`] it has the heads whose turn has come, with their numbers in the order of release as positions.
#[derive(Debug, Default)]
pub struct Lanes {
    lanes: BTreeMap<u16, Lane>,
    /// No event that isn't in a lane yet gets an earlier mark.
    floor: Millis,
    read_up_to: Option<Position>,
    /// This gateway's journal, and the last bounds from the owner.
    bounds: Option<(LogId, Bounds)>,
    /// The lane of each released head, by its number.
    released: BTreeMap<Position, u16>,
    last_number: u64,
    replays: Replays,
}

impl Lanes {
    #[must_use]
    pub const fn read_up_to(&self) -> Option<Position> {
        self.read_up_to
    }

    /// Notes that the journal's next event is damaged or gone.
    pub const fn skip(&mut self, position: Position) {
        self.read_up_to = Some(position);
    }

    /// Adds the journal's next event to the end of its lane.
    pub fn add(&mut self, lane: u16, position: Position, event: Waiting, now: Millis) {
        self.read_up_to = Some(position);
        let earlier_floor = self.floor;
        self.floor = self.floor.max(event.accepted_at.min(now));
        match self.lanes.get_mut(&lane) {
            Some(lane) => lane.others.push_back(position),
            None => self.set_head(
                lane,
                (position, event),
                (earlier_floor, now),
                VecDeque::new(),
            ),
        }
    }

    /// Takes a lane's head out, once its outcome is on disk. `find` returns `None` for an event that waits no more.
    pub fn remove_head(
        &mut self,
        lane: u16,
        find: impl Fn(Position) -> Option<Waiting>,
        now: Millis,
    ) {
        let Some(Lane {
            mark,
            number,
            mut others,
            ..
        }) = self.lanes.remove(&lane)
        else {
            return;
        };
        if let Some(number) = number {
            self.released.remove(&number);
        }
        while let Some(position) = others.pop_front() {
            if let Some(event) = find(position) {
                return self.set_head(lane, (position, event), (mark, now), others);
            }
        }
        self.continue_with_replay(lane, mark, find, now);
    }

    fn set_head(
        &mut self,
        lane: u16,
        (position, Waiting { accepted_at, bytes }): (Position, Waiting),
        (earlier_mark, now): (Millis, Millis),
        others: VecDeque<Position>,
    ) {
        let mark = accepted_at.min(now).max(earlier_mark);
        self.floor = self.floor.max(mark);
        let head = Queued { position, bytes };
        self.lanes.insert(
            lane,
            Lane {
                head,
                mark,
                number: None,
                others,
            },
        );
        self.release_if_due(lane);
    }

    /// Returns each lane that has events, with the journal position of its head.
    pub fn heads(&self) -> impl Iterator<Item = (u16, Position)> {
        self.lanes
            .iter()
            .map(|(lane, it)| (*lane, it.head.position))
    }

    /// Returns the lane and the journal position of the released head with this number.
    #[must_use]
    pub fn released_head(&self, number: Position) -> Option<(u16, Position)> {
        let lane = *self.released.get(&number)?;
        Some((lane, self.lanes.get(&lane)?.head.position))
    }

    /// Returns the earliest mark of the heads that wait for other gateways or for the owner.
    #[must_use]
    pub fn oldest_unreleased(&self) -> Option<Millis> {
        let unreleased = self.lanes.values().filter(|it| it.number.is_none());
        // The floor stands still only while no owner asks.
        let of_replays = self.replays.wait_for_owner().then_some(self.floor);
        unreleased.map(|it| it.mark).chain(of_replays).min()
    }

    /// Promises that no event from before this time will be added. It must have been read before it was found that all
    /// events are read.
    pub fn raise_floor(&mut self, at: Millis) {
        self.floor = self.floor.max(at);
    }

    /// Returns the marks for the owner. `now` must have been read before it was found that all events are read.
    pub fn marks(&mut self, now: Millis, are_all_read: bool) -> Marks {
        if self.floor.since(now) >= CLOCK_SET_BACK {
            self.floor = now;
            for lane in self.lanes.values_mut() {
                lane.mark = lane.mark.min(now);
            }
        }
        if are_all_read {
            self.floor = self.floor.max(now);
        }
        Marks {
            floor: self.floor,
            by_lane: self
                .lanes
                .iter()
                .map(|(lane, it)| (*lane, it.mark))
                .collect(),
        }
    }

    /// Releases the heads that come before the owner's bounds. Returns whether more events may be sent.
    pub fn set_bounds(&mut self, own: LogId, bounds: Bounds) -> bool {
        self.renew_replay_allowance(bounds.of_other_lanes.at);
        self.bounds = Some((own, bounds));
        let unreleased = self.lanes.iter().filter(|(_, it)| it.number.is_none());
        let mut oldest_first: Vec<_> = unreleased
            .map(|(lane, it)| (it.head.position, *lane))
            .collect();
        oldest_first.sort_unstable();
        let earlier_number = self.last_number;
        for (_, lane) in oldest_first {
            self.release_if_due(lane);
        }
        self.last_number != earlier_number || self.next_idle_lane_with_replays().is_some()
    }

    /// Releases all heads, now and later, whatever other gateways have.
    pub fn release_all(&mut self) {
        let bounds = Bounds {
            of_other_lanes: Turn {
                at: Millis(i64::MAX),
                log: LogId(0),
            },
            by_lane: BTreeMap::new(),
        };
        self.set_bounds(LogId(0), bounds);
    }

    fn release_if_due(&mut self, lane: u16) {
        if let Some((log, bounds)) = &self.bounds
            && let Some(state) = self.lanes.get_mut(&lane)
            && (Turn {
                at: state.mark,
                log: *log,
            }) < bounds.of(lane)
        {
            self.last_number += 1;
            state.number = Some(Position(self.last_number));
            self.released.insert(Position(self.last_number), lane);
        }
    }

    fn numbered(&self, (number, lane): (&Position, &u16)) -> Option<Queued> {
        let bytes = self.lanes.get(lane)?.head.bytes;
        Some(Queued {
            position: *number,
            bytes,
        })
    }
}

impl Backlog for Lanes {
    /// A replay takes its turn in its lane, like any other head.
    fn is_replay(&self, _: Position) -> bool {
        false
    }

    fn oldest_after(&self, after: Option<Position>) -> Option<Queued> {
        let first = Position(after.map_or(0, |it| it.0 + 1));
        self.numbered(self.released.range(first..).next()?)
    }

    fn newest_before(&self, before: Option<Position>) -> Option<Queued> {
        let end = before.unwrap_or(Position(u64::MAX));
        self.numbered(self.released.range(..end).next_back()?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: LogId = LogId(1);
    const LATER: Millis = Millis(5_000);

    fn accepted(at: i64) -> Waiting {
        Waiting {
            accepted_at: Millis(at),
            bytes: 1,
        }
    }

    /// Plays the owner of a single gateway, and returns the journal positions of the released heads.
    fn released(lanes: &mut Lanes, now: i64) -> Vec<u64> {
        let mut arbiter = Arbiter::default();
        arbiter.record(OWN, lanes.marks(Millis(now), true));
        lanes.set_bounds(OWN, arbiter.bounds(OWN, &[OWN]).unwrap());
        let numbers = std::iter::successors(lanes.oldest_after(None), |it| {
            lanes.oldest_after(Some(it.position))
        });
        numbers
            .map(|it| lanes.released_head(it.position).unwrap().1.0)
            .collect()
    }

    #[test]
    fn a_head_holds_up_only_its_lane_and_removed_events_are_passed() {
        let mut lanes = Lanes::default();
        for (lane, position) in [(7, 1), (7, 2), (7, 3), (3, 4)] {
            lanes.add(lane, Position(position), accepted(10), Millis(10));
        }
        assert_eq!(lanes.oldest_after(None), None);
        assert_eq!(released(&mut lanes, 20), [1, 4]);
        lanes.remove_head(
            7,
            |position| (position.0 != 2).then(|| accepted(10)),
            Millis(20),
        );
        assert_eq!(released(&mut lanes, 20), [4, 3]);
    }

    /// Returns one lane with a list whose parts have these times. The journal has reported `floor` before.
    fn with_list(floor: i64, times: &[i64]) -> (Lanes, &[i64]) {
        let mut lanes = Lanes::default();
        lanes.raise_floor(Millis(floor));
        for (position, at) in (0..).zip(times) {
            lanes.add(0, Position(position), accepted(*at), LATER);
        }
        (lanes, times)
    }

    /// Plays the owner of two journals, and returns the parts in the order of their release, from A on.
    fn arrivals(mut journals: [(Lanes, &[i64]); 2]) -> String {
        let (logs, mut arbiter) = ([LogId(1), LogId(2)], Arbiter::default());
        let mut arrivals = String::new();
        for _ in 0..10 {
            for (log, (lanes, times)) in logs.into_iter().zip(&mut journals) {
                arbiter.record(log, lanes.marks(LATER, true));
                if let Some(bounds) = arbiter.bounds(log, &logs) {
                    lanes.set_bounds(log, bounds);
                }
                if let Some(head) = lanes.oldest_after(None) {
                    let index = |at: Position| usize::try_from(at.0).unwrap();
                    let (lane, position) = lanes.released_head(head.position).unwrap();
                    arrivals.extend(('A'..='Z').nth(index(position)));
                    lanes.remove_head(lane, |at| Some(accepted(times[index(at)])), LATER);
                }
            }
        }
        arrivals
    }

    #[test]
    fn a_list_that_is_stored_behind_a_floor_follows_as_a_whole_whatever_its_times() {
        for times in [[10, 10, 10], [10, 11, 12]] {
            let journals = [with_list(3_000, &times), with_list(0, &times)];
            assert_eq!(arrivals(journals), "ABCABC");
        }
    }

    #[test]
    fn only_a_later_time_keeps_a_list_behind_its_beginning_in_another_journal() {
        let with_whole_list_at =
            |at| arrivals([with_list(0, &[at, at, at]), with_list(0, &[10, 10])]);
        assert_eq!(with_whole_list_at(10), "ABCAB");
        assert_eq!(with_whole_list_at(11), "ABABC");
    }

    #[test]
    fn a_replay_joins_the_end_and_a_wrong_clock_stops_nothing() {
        let mut lanes = Lanes::default();
        lanes.marks(Millis(50_000), true);
        lanes.add(1, Position(1), accepted(5), Millis(50_000));
        lanes.add(2, Position(2), accepted(900_000), Millis(60_000));
        let marks = |lanes: &mut Lanes, now| {
            Vec::from_iter(lanes.marks(Millis(now), true).by_lane.into_values())
        };
        assert_eq!(marks(&mut lanes, 60_000), [Millis(50_000), Millis(60_000)]);
        assert_eq!(marks(&mut lanes, 1_000), [Millis(1_000); 2]);
    }
}
