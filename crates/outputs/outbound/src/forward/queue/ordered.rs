//! Reads the events of an ordered queue into lanes, and takes each out when its outcome is on disk.

use std::{collections::HashMap, sync::Arc, time::Duration};

use super::{
    read_ahead::ReadAhead,
    steps::{Queue, Step},
};
use crate::forward::{health::status_text, order::SharedLanes};
use base::{Event, Millis, Position};
use decide::forward::{WEBHOOK_ID_HEADER, header};
use delivery::{
    lanes::{Lanes, Waiting, lane_of},
    schedule::{Attempt, AttemptEnd, Backlog as _, Gate, Limits, Queued, Schedule},
};
use journal::SubscriptionError;
use reports::facts::ForwardProblem;

/// Most bytes of events that are read at once to find their lanes. A larger event is read alone.
const SORT_BYTES: u32 = 1_024 * 1_024;

/// A head for which an attempt has begun.
struct BegunHead {
    lane: u16,
    webhook_id: Option<String>,
    /// True until its attempt has failed, or its outcome is on disk.
    is_under_way: bool,
}

/// Translates the numbers by which the schedule knows heads into journal positions.
struct HeadGate<'a, G>(&'a Lanes, G);

impl<G: Gate> Gate for HeadGate<'_, G> {
    fn admit(&mut self) -> bool {
        self.1.admit()
    }

    fn admit_urgent(&mut self, in_schedule: Position, is_alone: bool) -> bool {
        let head = self.0.released_head(in_schedule);
        head.is_some_and(|(_, position)| self.1.admit_urgent(position, is_alone))
    }
}

pub(super) struct Ordered {
    queue: Arc<Queue>,
    shared: Arc<SharedLanes>,
    /// By journal position.
    begun: HashMap<Position, BegunHead>,
    pub(super) is_sorting: bool,
    /// True once the events are to become dead letters. No core gives bounds for a Destination that is gone.
    pub(super) has_released_all: bool,
    /// Time since which the next events can't be read, from the start of the queue's task.
    pub(super) unreadable_since: Option<Duration>,
}

impl Ordered {
    pub(super) fn new(queue: Arc<Queue>) -> Self {
        Self {
            shared: queue.shared.limits_and_order.orders.new_lanes(&queue.link),
            queue,
            begun: HashMap::new(),
            is_sorting: false,
            has_released_all: false,
            unreadable_since: None,
        }
    }

    /// Returns the step that reads the next events into their lanes. `None`: there are none, or it runs already.
    pub(super) fn next_sorting(&mut self) -> Option<impl Future<Output = Step> + use<>> {
        if self.is_sorting {
            return None;
        }
        let (queue, shared) = (Arc::clone(&self.queue), Arc::clone(&self.shared));
        let first = queue.oldest_after(shared.lanes.lock().read_up_to())?;
        self.is_sorting = true;
        Some(async move { Step::Sorted(sort(&queue, &shared, first).await) })
    }

    /// Begins an attempt for a head whose turn has come.
    pub(super) fn start(
        &mut self,
        schedule: &mut Schedule,
        limits: &Limits,
        gate: impl Gate,
        now: Duration,
    ) -> Option<Attempt> {
        let mut lanes = self.shared.lanes.lock();
        if !schedule.has_untried(&*lanes) {
            if self.has_released_all {
                lanes.release_all();
            }
            lanes.admit_replays(
                |at| self.queue.find(at),
                self.queue.shared.gateway.clock.now(),
            );
        }
        let mut attempt = schedule.start(&*lanes, limits, &mut HeadGate(&lanes, gate), now)?;
        // A retry's head may have been skipped meanwhile. No event has the highest position, so it is found gone.
        let head = lanes.released_head(attempt.event.position);
        attempt.journal_position = head.map_or(Position(u64::MAX), |(_, position)| position);
        if let Some((lane, position)) = head {
            self.begun.insert(
                position,
                BegunHead {
                    lane,
                    webhook_id: None,
                    is_under_way: true,
                },
            );
        }
        Some(attempt)
    }

    pub(super) fn has_untried(&self, schedule: &mut Schedule) -> bool {
        schedule.has_untried(&*self.shared.lanes.lock())
    }

    /// Returns the journal position of the head that has this position in the schedule.
    pub(super) fn journal_position(&self, in_schedule: Position) -> Option<Position> {
        let (_, position) = self.shared.lanes.lock().released_head(in_schedule)?;
        Some(position)
    }

    pub(super) fn note_id(&mut self, position: Position, copy: &Event) {
        if let Some(head) = self.begun.get_mut(&position) {
            head.webhook_id = header(copy, WEBHOOK_ID_HEADER).map(str::to_owned);
        }
    }

    /// Adds to the failure of an event that it holds up others, and how to get past it.
    pub(super) fn name_event(&self, position: Position, failure: &mut ForwardProblem) {
        if let Some(id) = self
            .begun
            .get(&position)
            .and_then(|it| it.webhook_id.as_ref())
        {
            failure.message = status_text(&format!(
                "later events of its key wait for the one that `{}` gives up: {}",
                self.queue.cancel_command(id),
                failure.message
            ));
        }
    }

    /// Notes the end of an attempt. An accepted event leaves its lane only after its commit.
    pub(super) fn end_attempt(&mut self, position: Position, end: AttemptEnd) {
        if end == AttemptEnd::Accepted {
            return;
        }
        if end == AttemptEnd::Removed || !self.queue.has(position) {
            self.leave(position);
        } else if let Some(head) = self.begun.get_mut(&position) {
            head.is_under_way = false;
        }
    }

    /// Lets the next event of the lane follow the one at `position`, whose outcome is on disk.
    pub(super) fn leave(&mut self, position: Position) {
        if let Some(head) = self.begun.remove(&position) {
            let (find, now) = (
                |at| self.queue.find(at),
                self.queue.shared.gateway.clock.now(),
            );
            self.shared.lanes.lock().remove_head(head.lane, find, now);
        }
    }

    /// Takes out the heads that were dropped, discarded or skipped. One that is under way leaves at its end.
    pub(super) fn forget_removed(&mut self, schedule: &mut Schedule) {
        let (queue, mut lanes) = (&self.queue, self.shared.lanes.lock());
        let is_removed = |(_, at): &(u16, Position)| {
            !queue.has(*at) && self.begun.get(at).is_none_or(|it| !it.is_under_way)
        };
        for (lane, position) in lanes.heads().filter(is_removed).collect::<Vec<_>>() {
            self.begun.remove(&position);
            lanes.remove_head(lane, |at| queue.find(at), queue.shared.gateway.clock.now());
        }
        schedule.forget_removed(&*lanes);
    }

    /// Returns the earliest place in the order of the heads that wait for other gateways or for the owner.
    pub(super) fn oldest_unreleased(&self) -> Option<Millis> {
        self.shared.lanes.lock().oldest_unreleased()
    }
}

impl Queue {
    /// Returns the event at a position, if it still waits.
    fn find(&self, position: Position) -> Option<Waiting> {
        let before = position.0.checked_sub(1).map(Position);
        let accepted_at = self
            .shared
            .gateway
            .queues
            .accepted_at_after(&self.link.id, before)?;
        let event = self
            .oldest_after(before)
            .filter(|it| it.position == position)?;
        Some(Waiting {
            accepted_at,
            bytes: event.bytes,
        })
    }
}

async fn sort(queue: &Queue, shared: &SharedLanes, first: Queued) -> Result<(), SubscriptionError> {
    let ReadAhead {
        copies,
        memory: _memory,
    } = queue.read_ahead(first, SORT_BYTES).await?;
    let (now, mut lanes) = (queue.shared.gateway.clock.now(), shared.lanes.lock());
    for (position, copy) in copies {
        match copy.zip(queue.find(position)) {
            Some((copy, _)) if queue.is_replay(position) => {
                lanes.add_replay(lane_of(&copy.event), position);
            }
            Some((copy, event)) => lanes.add(lane_of(&copy.event), position, event, now),
            None => lanes.skip(position),
        }
    }
    Ok(())
}
