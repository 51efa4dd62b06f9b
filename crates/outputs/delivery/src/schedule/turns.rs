//! Lets the keys of an unordered queue take turns, so that one key's backlog delays no other.
//!
//! The journal's index has no keys, so the queue reads its backlog once, oldest first, and sorts the positions into
//! lanes. Lanes only advise: the schedule's cursor still reaches every event that no lane has.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    ops::Range,
};

use super::{Backlog, Queued, Schedule, first_from, is_waiting};
use crate::lanes::hash_of;
use base::{Event, Position};
use decide::forward::{KEY_HEADER, header};

/// What a lane takes beside its positions: its entry in a half-empty tree, its place in the round, and an allocation.
const LANE_BYTES: usize = 128;

/// Fewest positions by which a lane grows. A long one grows by an eighth, since doubling would waste half of the room.
const MIN_GROWTH: usize = 4;

/// Number of positions below which no lane is cut.
const MIN_CUT_LENGTH: usize = 16;

/// Returns the lane in which an event's copy waits for its turn. All events without a key share one.
#[must_use]
pub fn turn_lane_of(copy: &Event) -> u16 {
    hash_of(header(copy, KEY_HEADER).unwrap_or_default())
}

#[derive(Debug, Default)]
struct Lane {
    /// Oldest first. Some may have been tried or removed since they were added.
    positions: VecDeque<Position>,
    /// The newest event for which the lane had no room. Until that is tried, the lane takes no further one.
    last_left_out: Option<Position>,
}

impl Lane {
    fn push(&mut self, position: Position) {
        if self.last_left_out.is_some() {
            self.last_left_out = Some(position);
            return;
        }
        let length = self.positions.len();
        if length == self.positions.capacity() {
            self.positions.reserve_exact(MIN_GROWTH.max(length / 8));
        }
        self.positions.push_back(position);
    }

    fn cut_to(&mut self, length: usize) {
        if self.positions.len() > length {
            self.last_left_out = self.last_left_out.max(self.positions.back().copied());
            self.positions.truncate(length);
            self.positions.shrink_to_fit();
        }
    }

    /// Returns whether the lane has, or has left out, an event at or after this position.
    fn reaches(&self, position: Position) -> bool {
        self.last_left_out.max(self.positions.back().copied()) >= Some(position)
    }

    /// Removes the events in front of the first one that `find` returns, and returns that.
    fn skip_to(&mut self, mut find: impl FnMut(Position) -> Option<Queued>) -> Option<Queued> {
        loop {
            if let Some(event) = find(*self.positions.front()?) {
                return Some(event);
            }
            self.positions.pop_front();
        }
    }

    /// Makes a change, frees unused room, and keeps `total_capacity` right.
    fn change<T>(&mut self, total_capacity: &mut usize, change: impl FnOnce(&mut Self) -> T) -> T {
        *total_capacity -= self.positions.capacity();
        let result = change(self);
        if self.positions.capacity() > MIN_GROWTH + 2 * self.positions.len() {
            self.positions.shrink_to_fit();
        }
        *total_capacity += self.positions.capacity();
        result
    }
}

/// The sorted part of a queue's backlog.
#[derive(Debug, Default)]
pub struct Turns {
    lanes: BTreeMap<u16, Lane>,
    /// Has each lane once. It is the turn of the first.
    round: VecDeque<u16>,
    sorted_up_to: Option<Position>,
    /// Number of positions for which all lanes together have memory.
    capacity: usize,
    /// The event that the first lane of the round has last offered.
    offered: Option<Position>,
    /// The last run of positions that was found to have no event. The journal searches such a run one by one.
    gap: Range<Position>,
}

impl Turns {
    /// What one more event adds to [`Turns::bytes`] if it begins a lane.
    pub const NEW_LANE_BYTES: usize = LANE_BYTES + MIN_GROWTH * size_of::<Position>();

    /// Adds the backlog's next event to the end of its lane. `None`: it takes no turn, as a replay doesn't.
    pub fn add(&mut self, position: Position, lane: Option<u16>) {
        self.sorted_up_to = Some(position);
        let Some(number) = lane else { return };
        let lane = self.lanes.entry(number).or_insert_with(|| {
            self.round.push_back(number);
            Lane::default()
        });
        lane.change(&mut self.capacity, |lane| lane.push(position));
    }

    #[must_use]
    pub fn bytes(&self) -> usize {
        self.lanes.len() * LANE_BYTES + self.capacity * size_of::<Position>()
    }

    /// Frees memory: no lane keeps more than half of what the longest has. Returns false if all are too short for that.
    ///
    /// Once a cut lane has run empty, its turns go to the oldest event of the queue, until its own are all tried.
    pub fn cut_longest_lanes(&mut self) -> bool {
        let longest = self.lanes.values().map(|it| it.positions.len()).max();
        let length = longest.unwrap_or(0) / 2;
        if length < MIN_CUT_LENGTH {
            return false;
        }
        for lane in self.lanes.values_mut() {
            lane.change(&mut self.capacity, |lane| lane.cut_to(length));
        }
        true
    }

    /// Returns the event whose turn it is, and the same again until it is tried. `oldest` is the oldest untried one.
    pub(super) fn offer(
        &mut self,
        backlog: &impl Backlog,
        oldest: Queued,
        tried_ahead: &BTreeSet<Position>,
    ) -> Queued {
        let mut find_untried = |position: Position| {
            if position <= oldest.position {
                return Some(oldest).filter(|it| it.position == position);
            }
            if tried_ahead.contains(&position) || self.gap.contains(&position) {
                return None;
            }
            let next = first_from(backlog, position);
            if next.is_none_or(|it| it.position != position) {
                // New events come after all that are sorted.
                let end = self.sorted_up_to.unwrap_or(position);
                self.gap = position..next.map_or(end, |it| it.position);
                return None;
            }
            next
        };
        while let Some(number) = self.round.front() {
            if let Some(lane) = self.lanes.get_mut(number) {
                let first = lane.change(&mut self.capacity, |it| it.skip_to(&mut find_untried));
                let in_place_of_left_out = lane.reaches(oldest.position).then_some(oldest);
                if let Some(event) = first.or(in_place_of_left_out) {
                    self.offered = Some(event.position);
                    return event;
                }
                self.capacity -= lane.positions.capacity();
            }
            self.lanes.remove(number);
            self.round.pop_front();
        }
        oldest
    }

    /// Passes the turn on, if the event that is being tried was offered.
    pub(super) fn note_attempt(&mut self, position: Position) {
        if self.offered.take() == Some(position) && !self.round.is_empty() {
            self.round.rotate_left(1);
        }
    }

    /// Forgets the events in front of the oldest that waits, so that dropped ones take no room during an outage.
    pub(super) fn forget_dropped(&mut self, backlog: &impl Backlog) {
        let oldest = backlog.oldest_after(None);
        let oldest = oldest.map_or(Position(u64::MAX), |it| it.position);
        self.lanes.retain(|_, lane| {
            lane.change(&mut self.capacity, |lane| {
                let dropped = lane.positions.partition_point(|it| *it < oldest);
                lane.positions.drain(..dropped);
            });
            let is_needed = lane.reaches(oldest);
            if !is_needed {
                self.capacity -= lane.positions.capacity();
            }
            is_needed
        });
        self.round.retain(|it| self.lanes.contains_key(it));
    }
}

impl Schedule {
    pub const fn turns(&mut self) -> &mut Turns {
        &mut self.turns
    }

    /// Returns the event that [`Turns::add`] expects next. Those that were tried in their order need no sorting.
    #[must_use]
    pub fn first_unsorted(&self, backlog: &impl Backlog) -> Option<Queued> {
        backlog.oldest_after(self.cursor.max(self.turns.sorted_up_to))
    }

    /// Forgets the events that have passed older ones, and whose delivery is on disk. The cursor may be hours behind.
    pub fn forget_sent(&mut self, sent: &[Position], backlog: &impl Backlog) {
        for position in sent {
            if self.tried_ahead.contains(position) && !is_waiting(backlog, *position) {
                self.tried_ahead.remove(position);
            }
        }
    }
}
