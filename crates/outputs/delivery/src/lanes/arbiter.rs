//! Compares the marks of queues that share one order: those of all gateways, and in one gateway those of Ingestors
//! that have had the same name.

use std::collections::BTreeMap;

use base::{
    LogId,
    pace::{Bounds, Marks, Turn},
};

/// The owner's view of one ordered queue: the last marks of each gateway. An outdated mark only makes events wait.
#[derive(Debug, Default)]
pub struct Arbiter {
    marks: BTreeMap<LogId, Marks>,
}

impl Arbiter {
    /// Returns whether the first event of a lane has changed since the gateway's last marks.
    pub fn record(&mut self, gateway: LogId, marks: Marks) -> bool {
        let earlier = self.marks.entry(gateway).or_default();
        let has_moved = earlier.by_lane != marks.by_lane;
        *earlier = marks;
        has_moved
    }

    #[must_use]
    pub fn marks_of(&self, gateway: LogId) -> Option<&Marks> {
        self.marks.get(&gateway)
    }

    pub fn gateways_with_events(&self) -> impl Iterator<Item = LogId> {
        let with_events = self.marks.iter().filter(|(_, it)| !it.by_lane.is_empty());
        with_events.map(|(log, _)| *log)
    }

    /// Returns whether a gateway has stopped without any event, so that its silence holds nothing up.
    #[must_use]
    pub fn has_left_empty(&self, gateway: LogId) -> bool {
        let marks = self.marks.get(&gateway);
        marks.is_some_and(|it| it.floor == Marks::FINAL_FLOOR && it.by_lane.is_empty())
    }

    /// Returns the least of the other gateways' marks for each lane. `None`: an `awaited` one has reported none yet.
    pub fn bounds(&mut self, gateway: LogId, awaited: &[LogId]) -> Option<Bounds> {
        self.marks.retain(|log, _| awaited.contains(log));
        if self.marks.len() < awaited.len() {
            return None;
        }
        // Without this cap, bounds would release events that came after a gateway that the owner doesn't know yet.
        let own_floor = Turn {
            at: self.marks.get(&gateway)?.floor,
            log: LogId(u32::MAX),
        };
        let mut bounds = Bounds {
            of_other_lanes: own_floor,
            by_lane: BTreeMap::new(),
        };
        for (log, marks) in self.marks.iter().filter(|(log, _)| **log != gateway) {
            wait_for(&mut bounds, marks, *log);
        }
        Some(bounds)
    }
}

/// Lowers `bounds`, so that no event passes those of another queue. `log` decides between equal times.
pub fn wait_for(bounds: &mut Bounds, marks: &Marks, log: LogId) {
    let floor = Turn {
        at: marks.floor,
        log,
    };
    bounds.of_other_lanes = bounds.of_other_lanes.min(floor);
    bounds.by_lane.retain(|_, turn| *turn < floor);
    for (lane, at) in &marks.by_lane {
        let turn = Turn { at: *at, log };
        if turn < bounds.of(*lane) {
            bounds.by_lane.insert(*lane, turn);
        }
    }
}

/// Returns the marks of two queues as those of one.
#[must_use]
pub fn merged(mut one: Marks, other: Marks) -> Marks {
    one.floor = one.floor.min(other.floor);
    for (lane, at) in other.by_lane {
        let mark = one.by_lane.entry(lane).or_insert(at);
        *mark = at.min(*mark);
    }
    one.by_lane
        .values_mut()
        .for_each(|at| *at = one.floor.min(*at));
    one
}
