//! Remembers where in the queues the events are that need another turn. It does no I/O.
//!
//! The events' own names are the truth. A lane may span events that don't concern it, but misses none that does.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use crate::verdict::Fate;
use base::{Position, QueueId};
use journal::{AppendError, fan_out::Cursors};

/// Why events need another turn. Teams are written as `namespace/name`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// The team gets no new event before these.
    Owed(Arc<str>),
    Late(Arc<str>),
    /// They get no turn until the team or the rules change.
    GivenUp(Arc<str>),
    /// They have only given-up names, and wait for room among the dead letters.
    AwaitsLetter,
    /// They may leave when senders need their room.
    GivesWay,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Span {
    /// `None`: it begins with the oldest event.
    pub(crate) after: Option<Position>,
    pub(crate) last: Position,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Spans(pub(crate) BTreeMap<QueueId, Span>);

#[derive(Clone, Debug, Default)]
pub(crate) struct LaneState {
    pub(crate) spans: Spans,
    /// Earliest time of its next turn.
    pub(crate) due_at: Option<Instant>,
    /// Number of events for that turn. It follows the number that found room in the last one. `None`: a full batch.
    pub(crate) batch_events: Option<usize>,
    /// The journal's last refusal, and the size of the refused write.
    pub(crate) refusal: Option<(AppendError, u64)>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Lanes(pub(crate) BTreeMap<Lane, LaneState>);

impl Lane {
    pub(crate) fn of(fate: Fate, team: &Arc<str>) -> Option<Self> {
        let lane = match fate {
            Fate::Owed => Self::Owed,
            Fate::Late => Self::Late,
            Fate::GivenUp => Self::GivenUp,
            Fate::Stored | Fate::NotMeant | Fate::Waived => return None,
        };
        Some(lane(Arc::clone(team)))
    }

    pub(crate) const fn team(&self) -> Option<&Arc<str>> {
        match self {
            Self::Owed(team) | Self::Late(team) | Self::GivenUp(team) => Some(team),
            Self::AwaitsLetter | Self::GivesWay => None,
        }
    }

    /// Returns the team that gets the lane's events.
    pub(crate) const fn recipient(&self) -> Option<&Arc<str>> {
        match self {
            Self::Owed(team) | Self::Late(team) => Some(team),
            Self::GivenUp(_) | Self::AwaitsLetter | Self::GivesWay => None,
        }
    }
}

impl Spans {
    /// Returns all events of these queues behind `cursors`.
    pub(crate) fn behind<'a>(cursors: &Cursors, queues: impl Iterator<Item = &'a QueueId>) -> Self {
        let span = |queue| Span {
            after: cursors.get(queue).copied(),
            last: Position(u64::MAX),
        };
        Self(queues.map(|queue| (queue.clone(), span(queue))).collect())
    }

    fn include(&mut self, queue: &QueueId, other: Span) {
        let span = self.0.entry(queue.clone()).or_insert(other);
        span.after = span.after.min(other.after);
        span.last = span.last.max(other.last);
    }

    pub(crate) fn merge(&mut self, other: &Self) {
        for (queue, span) in &other.0 {
            self.include(queue, *span);
        }
    }

    pub(crate) fn starts(&self) -> impl Iterator<Item = (&QueueId, Option<Position>)> {
        self.0.iter().map(|(queue, span)| (queue, span.after))
    }

    /// Leaves out the events up to these cursors.
    pub(crate) fn advance(&mut self, passed: &Cursors) {
        self.0.retain(|queue, span| {
            span.after = span.after.max(passed.get(queue).copied());
            span.after < Some(span.last)
        });
    }
}

impl Lanes {
    pub(crate) fn add(&mut self, lane: Lane, queue: &QueueId, position: Position) {
        let span = Span {
            after: position.0.checked_sub(1).map(Position),
            last: position,
        };
        self.0.entry(lane).or_default().spans.include(queue, span);
    }

    /// Lets the events of a team be looked at again, whose consent or presence has changed.
    pub(crate) fn reconsider(&mut self, team: &Arc<str>) {
        if let Some(given_up) = self.0.remove(&Lane::GivenUp(Arc::clone(team))) {
            let late = self.0.entry(Lane::Late(Arc::clone(team))).or_default();
            late.spans.merge(&given_up.spans);
        }
        if let Some(owed) = self.0.get_mut(&Lane::Owed(Arc::clone(team))) {
            // The name may be another Ingestor's now.
            owed.refusal = None;
            let spans = owed.spans.clone();
            self.0
                .entry(Lane::GivesWay)
                .or_default()
                .spans
                .merge(&spans);
        }
    }

    /// Returns cursors in front of all events of these lanes, and of all behind `read_up_to`.
    pub(crate) fn cursors_before(&self, lanes: &[Lane], read_up_to: &Cursors) -> Cursors {
        let mut spans = Spans::behind(read_up_to, read_up_to.keys());
        for state in lanes.iter().filter_map(|it| self.0.get(it)) {
            spans.merge(&state.spans);
        }
        let starts = spans.starts();
        starts
            .filter_map(|(queue, after)| Some((queue.clone(), after?)))
            .collect()
    }
}
