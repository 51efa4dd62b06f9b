//! Sorts the backlog of an unordered queue by its keys while the queue is behind, so that they take turns.

use std::{sync::Arc, time::Duration};

use futures::FutureExt as _;
use tracing::warn;

use super::{
    JOURNAL_RETRY, QueueTask,
    read_ahead::{READ_AHEAD_EVENTS, ReadAhead},
    route::Route,
    steps::{Queue, Step},
};
use crate::{
    forward::{budget::request_cost, receiver::Receiver},
    pool::{Member, Permit},
};
use api::decision::QueueSpec;
use base::Position;
use delivery::schedule::{Backlog as _, Queued, Turns, turn_lane_of};
use journal::{StoredEvent, SubscriptionError};

/// Wait of the oldest untried event from which a queue sorts. It also looks that often whether it must.
const SORT_AFTER: Duration = Duration::from_secs(1);

/// Room that must be free before more events are sorted, since each may begin a lane: 40 KiB.
const HEADROOM_BYTES: usize = READ_AHEAD_EVENTS * Turns::NEW_LANE_BYTES;

/// The unit in which a queue takes room. One is enough for turns, since a crowded pool gives a namespace no second.
const ROOM_UNIT_BYTES: u32 = 64 * 1_024;

/// Events that were read, oldest first, each with its lane if it takes turns.
pub(super) type SortedEvents = Vec<(Position, Option<u16>)>;

/// Times are measured from the start of the queue's task.
#[derive(Default)]
pub(super) struct Sorting {
    /// True if the Destination had `spec.http` at its last reading, even if it couldn't be used.
    pub(super) has_http_destination: bool,
    /// True if the entry has a key, and the queue was behind at the last look.
    is_needed: bool,
    look_at: Duration,
    is_running: bool,
    room: Room,
}

/// A queue's part of `Pools::turns`.
#[derive(Default)]
struct Room {
    /// `None` until the queue first sorts.
    member: Option<Arc<Member>>,
    units: Vec<Permit>,
    has_logged_lack: bool,
}

impl Room {
    /// Takes or gives back units until they cover `bytes`. Returns false if the pool has too few for this queue.
    fn resize(&mut self, bytes: usize, queue: &Queue) -> bool {
        let wanted = bytes.div_ceil(ROOM_UNIT_BYTES as usize);
        self.units.truncate(wanted);
        let missing = wanted - self.units.len();
        let pool = &queue.shared.gateway.pools.turns;
        let join = || pool.member_in(&queue.link.spec.ingestor.namespace);
        let take = || {
            self.member
                .get_or_insert_with(join)
                .try_take(ROOM_UNIT_BYTES)
        };
        self.units.extend(std::iter::from_fn(take).take(missing));
        let has_all = self.units.len() == wanted;
        if !has_all && !std::mem::replace(&mut self.has_logged_lack, true) {
            let QueueSpec { ingestor, forward } = &queue.link.spec;
            warn!(namespace = %ingestor.namespace, ingestor = %ingestor.name, destination = %forward.destination, "a backlog exceeds the memory for turns, so some of its events are sent oldest first; none is lost");
        }
        has_all
    }
}

impl QueueTask {
    /// Returns when to look again. A queue that keeps up only asks the journal's index once a second.
    pub(super) fn start_sorting_if_due(&mut self, now: Duration) -> Option<Duration> {
        if self.ordered.is_some() || self.sorting.is_running {
            return None;
        }
        if !self.takes_turns() {
            self.stop_sorting();
            return None;
        }
        if now >= self.sorting.look_at {
            self.sorting.look_at = now + SORT_AFTER;
            let Some(waited) = self.wait_of_oldest_untried() else {
                self.stop_sorting();
                return None;
            };
            if waited < SORT_AFTER {
                self.sorting.look_at -= waited;
            }
            self.sorting.is_needed = waited >= SORT_AFTER && self.queue.has_key();
            self.fit_into_room(0);
        }
        if self.sorting.is_needed
            && let Some(first) = self.schedule.first_unsorted(&*self.queue)
        {
            // Without room, it tries again at the next look.
            self.sorting.is_needed = self.fit_into_room(HEADROOM_BYTES);
            if self.sorting.is_needed {
                self.sorting.is_running = true;
                self.steps.push(Arc::clone(&self.queue).sort(first).boxed());
            }
        }
        Some(self.sorting.look_at)
    }

    pub(super) fn on_sorted_for_turns(
        &mut self,
        result: Result<SortedEvents, SubscriptionError>,
        now: Duration,
    ) {
        self.sorting.is_running = false;
        let Ok(events) = result else {
            // Deliveries go on. If the disk fails them too, their attempts report it.
            (self.sorting.is_needed, self.sorting.look_at) = (false, now + JOURNAL_RETRY);
            return;
        };
        for (position, lane) in events {
            self.schedule.turns().add(position, lane);
        }
        self.fit_into_room(0);
    }

    /// A suspended Destination's queue sorts too, so that turns begin with its first request.
    fn takes_turns(&self) -> bool {
        match &self.routes.route {
            Route::Open(receiver) => matches!(receiver, Receiver::Http(_)),
            Route::Held(_) => self.sorting.has_http_destination,
            Route::Unread | Route::Gone(_) => false,
        }
    }

    fn stop_sorting(&mut self) {
        *self.schedule.turns() = Turns::default();
        self.sorting.room.units.clear();
        self.sorting.is_needed = false;
    }

    fn wait_of_oldest_untried(&mut self) -> Option<Duration> {
        // This moves the cursor past replays, which were accepted long before they were queued.
        if !self.schedule.has_untried(&*self.queue) {
            return None;
        }
        self.queue.age_after(self.schedule.tried_up_to())
    }

    /// Cuts the longest lanes until the queue has room for all, and for `spare_bytes`. Returns whether it has.
    fn fit_into_room(&mut self, spare_bytes: usize) -> bool {
        let (turns, room) = (self.schedule.turns(), &mut self.sorting.room);
        while !room.resize(turns.bytes() + spare_bytes, &self.queue) {
            if !turns.cut_longest_lanes() {
                return false;
            }
        }
        true
    }
}

impl Queue {
    /// Asks the journal, since the link has the spec from before any change, and a deleted Ingestor has no entry.
    fn has_key(&self) -> bool {
        let spec = self.shared.gateway.queues.spec(&self.link.id);
        let spec = spec.and_then(|it| serde_json::from_str::<QueueSpec>(&it).ok());
        spec.is_some_and(|it| it.forward.key.is_some())
    }

    async fn sort(self: Arc<Self>, first: Queued) -> Step {
        // Events in the journal's cache are read without a wait, and other queues may share the thread.
        tokio::task::yield_now().await;
        // With more than a request takes, requests would use up a scarce budget before this gets any.
        let read = self.read_ahead(first, request_cost(0)).await;
        let lane = |(position, copy): &(Position, Option<StoredEvent>)| {
            let new = copy.as_ref().filter(|_| !self.is_replay(*position));
            (*position, new.map(|it| turn_lane_of(&it.event)))
        };
        let lanes = |read: ReadAhead| read.copies.iter().map(lane).collect();
        Step::SortedForTurns(read.map(lanes))
    }
}
