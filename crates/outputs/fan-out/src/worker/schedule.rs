//! Decides whose turn it is. Lanes take turns with each other, and get half of the time when new events wait.
//! Giving way gets every other turn instead, since senders are refused if it falls behind.

use std::{mem::discriminant, time::Instant};

use super::{Feeds, ROOM_POLL, Worker};
use crate::{
    Name,
    batch::{MAX_EVENTS, first_in},
    lanes::{Lane, LaneState, Spans},
    teams::TeamPresence,
};
use base::QueueId;

pub(super) struct Turn {
    /// Empty: it is that of new events, for all teams to which nothing is owed.
    pub(super) lanes: Vec<Lane>,
    pub(super) spans: Spans,
    pub(super) max_events: usize,
}

impl Turn {
    pub(super) fn is_late(&self) -> bool {
        matches!(self.lanes.first(), Some(Lane::Late(_)))
    }

    pub(super) fn gives_way(&self) -> bool {
        self.lanes == [Lane::GivesWay]
    }

    pub(super) const fn is_for_new_events(&self) -> bool {
        self.lanes.is_empty()
    }
}

impl Worker<'_> {
    pub(super) fn next_turn(&mut self, feeds: &Feeds) -> Option<Turn> {
        if feeds.open.is_empty() {
            return None;
        }
        let now = self.now();
        if !self.has_just_given_way
            && let Some(turn) = self.turn_to_give_way(feeds, now)
        {
            return Some(turn);
        }
        let spans = Spans::behind(&self.read_up_to, feeds.open.keys());
        let has_events = |(queue, span)| first_in(&*self.fan_out.queues, queue, span).is_some();
        let is_due = self.new_due_at <= Some(now) && spans.0.iter().any(has_events);
        let new = is_due.then_some(Turn {
            lanes: Vec::new(),
            spans,
            max_events: MAX_EVENTS,
        });
        match (new, self.next_lanes(feeds, now)) {
            (Some(new), Some(_)) if self.catch_up_credit <= 0.0 => Some(new),
            (Some(_), Some(lanes)) => Some(lanes),
            (new, lanes) => {
                self.catch_up_credit = 0.0;
                lanes.or(new).or_else(|| self.turn_to_give_way(feeds, now))
            }
        }
    }

    fn turn_to_give_way(&self, feeds: &Feeds, now: Instant) -> Option<Turn> {
        let state = self
            .lanes
            .0
            .get(&Lane::GivesWay)
            .filter(|it| it.due_at <= Some(now))?;
        let spans = self.workable_spans(&Lane::GivesWay, state, feeds);
        (!spans.0.is_empty()).then(|| Turn {
            lanes: vec![Lane::GivesWay],
            spans,
            max_events: MAX_EVENTS,
        })
    }

    fn next_lanes(&mut self, feeds: &Feeds, now: Instant) -> Option<Turn> {
        let mut due = Vec::new();
        let mut blocked = Vec::new();
        let others = self
            .lanes
            .0
            .iter()
            .filter(|(lane, _)| **lane != Lane::GivesWay);
        for (lane, state) in others.filter(|(_, it)| it.due_at <= Some(now)) {
            let spans = self.workable_spans(lane, state, feeds);
            if !spans.0.is_empty() {
                due.push((
                    lane.clone(),
                    LaneState {
                        spans,
                        ..state.clone()
                    },
                ));
            } else if state.refusal.is_some() {
                blocked.push(lane.clone());
            }
        }
        for lane in blocked {
            self.lanes
                .0
                .entry(lane)
                .and_modify(|it| it.due_at = Some(now + ROOM_POLL));
        }

        let (first, state) = due.iter().min_by_key(|(_, it)| it.due_at)?;
        let mut turn = Turn {
            lanes: Vec::new(),
            spans: Spans::default(),
            max_events: state.batch_events.unwrap_or(MAX_EVENTS),
        };
        // Those that begin at the same event share a batch, and its amendments.
        for (lane, other) in &due {
            if discriminant(lane) == discriminant(first)
                && other.spans.starts().eq(state.spans.starts())
            {
                turn.lanes.push(lane.clone());
                turn.spans.merge(&other.spans);
            }
        }
        Some(turn)
    }

    /// Returns the parts of a lane in which a turn could change something now.
    fn workable_spans(&self, lane: &Lane, state: &LaneState, feeds: &Feeds) -> Spans {
        let is_workable = |queue: &QueueId, span: &_| {
            let first = || first_in(&*self.fan_out.queues, queue, span);
            match lane {
                Lane::Owed(team) | Lane::Late(team) => self.can_go_on(lane, team, state),
                Lane::GivenUp(_) => false,
                Lane::AwaitsLetter => first().is_some_and(|(accepted_at, copy)| {
                    self.has_room_for_letter(queue, copy.position) || self.has_expired(accepted_at)
                }),
                Lane::GivesWay if self.fan_out.log.excess_bytes(queue) == 0 => false,
                Lane::GivesWay => first().is_some_and(|(_, copy)| {
                    self.may_drop(copy.position) || self.has_room_for_letter(queue, copy.position)
                }),
            }
        };
        let all = state.spans.0.iter();
        let workable =
            all.filter(|(queue, span)| feeds.open.contains_key(queue) && is_workable(queue, span));
        Spans(
            workable
                .map(|(queue, span)| (queue.clone(), *span))
                .collect(),
        )
    }

    /// Returns whether a team can take the events of its lane, or is to be given up.
    fn can_go_on(&self, lane: &Lane, team: &str, state: &LaneState) -> bool {
        let Some(team) = self.teams.0.get(&Name::parse(team)) else {
            return true;
        };
        match team.presence {
            TeamPresence::Unknown => false,
            TeamPresence::Lapsed => true,
            TeamPresence::Away => matches!(lane, Lane::Late(_)),
            TeamPresence::Present => team.uid.as_ref().is_some_and(|uid| {
                let has_room = |(_, bytes): &(_, u64)| self.fan_out.log.has_room(uid, *bytes);
                state.refusal.as_ref().is_none_or(has_room)
                    && self.fan_out.host.inlet(uid).is_some()
            }),
        }
    }
}
