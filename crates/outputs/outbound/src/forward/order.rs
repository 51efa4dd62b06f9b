//! Gives cores the marks of ordered queues, and applies their bounds (ADR 0043).
//!
//! An Ingestor that is deleted and created again has another UID, and so another queue. Both queues share one order:
//! cores get their marks merged, and each waits for the other as it would for another gateway.

mod lapsed;

use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use super::{
    EntryOrder, EntryState, Forwarder, IngestorTable, OpenWrites, link::QueueLink, policy_of,
};
use api::decision::{Identity, QueueSpec};
use base::{
    IngestorUid, LogId, Millis, QueueId,
    pace::{Bounds, Marks},
    time::Clock,
};
use delivery::lanes::{Lanes, merged, wait_for};
use journal::{fan_out::FanOutLog, forward::ForwardQueues};

/// Names the order of all queues with the same namespace UID, Ingestor name and Destination name. It has the form of a
/// queue's id, because cores ask by it once the Ingestor is deleted.
type OrderId = QueueId;

const ORDER_ID_PREFIX: &str = "order-";

pub(super) fn order_id(QueueSpec { ingestor, forward }: &QueueSpec) -> OrderId {
    order_owner(&ingestor.namespace_uid, &ingestor.name).forward_queue(&forward.destination)
}

fn order_owner(namespace_uid: &str, ingestor_name: &str) -> IngestorUid {
    let digest = Sha256::digest(format!("{namespace_uid}/{ingestor_name}"));
    let uid = uuid::Uuid::from_bytes(digest.first_chunk().copied().unwrap_or_default());
    IngestorUid(format!("{ORDER_ID_PREFIX}{uid}").into())
}

/// The lanes of an ordered queue whose task runs.
pub(super) struct SharedLanes {
    pub(super) lanes: Mutex<Lanes>,
    link: Arc<QueueLink>,
}

pub(super) struct Orders {
    log: LogId,
    queues: Arc<dyn ForwardQueues>,
    open_writes: Arc<OpenWrites>,
    ingestors: Arc<dyn IngestorTable>,
    board: Arc<fan_out::Board>,
    fan_out_log: Arc<dyn FanOutLog>,
    clock: Arc<dyn Clock>,
    state: Mutex<State>,
}

/// Has all queues, because any may turn out to be ordered.
#[derive(Default)]
struct State {
    order_by_queue: HashMap<QueueId, OrderId>,
    /// The Ingestor of the queue that has last joined each order.
    ingestor_by_order: HashMap<OrderId, Identity>,
    queues_by_order: HashMap<OrderId, BTreeMap<QueueId, Weak<SharedLanes>>>,
}

impl State {
    fn insert(&mut self, link: &QueueLink, lanes: Weak<SharedLanes>) {
        let order = order_id(&link.spec);
        self.order_by_queue.insert(link.id.clone(), order.clone());
        self.ingestor_by_order
            .insert(order.clone(), link.spec.ingestor.clone());
        let queues = self.queues_by_order.entry(order).or_default();
        queues.insert(link.id.clone(), lanes);
    }
}

impl Orders {
    pub(super) fn new(gateway: &Forwarder) -> Self {
        Self {
            log: gateway.log,
            queues: Arc::clone(&gateway.queues),
            open_writes: Arc::clone(&gateway.open_writes),
            ingestors: Arc::clone(&gateway.ingestors),
            board: Arc::clone(&gateway.fan_out),
            fan_out_log: gateway.queues.fan_out(),
            clock: Arc::clone(&gateway.clock),
            state: Mutex::default(),
        }
    }

    pub(super) fn add_queue(&self, link: &QueueLink) {
        self.state.lock().insert(link, Weak::new());
    }

    /// Returns empty lanes for a queue, of which cores are told until they are dropped.
    pub(super) fn new_lanes(&self, link: &Arc<QueueLink>) -> Arc<SharedLanes> {
        let lanes = Arc::new(SharedLanes {
            lanes: Mutex::default(),
            link: Arc::clone(link),
        });
        self.state.lock().insert(link, Arc::downgrade(&lanes));
        lanes
    }

    pub(super) fn retain_queues(&self, exists: impl Fn(&QueueId) -> bool) {
        let state = &mut *self.state.lock();
        state.order_by_queue.retain(|queue, _| exists(queue));
        state.queues_by_order.retain(|_, queues| {
            queues.retain(|queue, _| exists(queue));
            !queues.is_empty()
        });
        (state.ingestor_by_order).retain(|order, _| state.queues_by_order.contains_key(order));
    }

    pub(super) fn has_unordered_successor(&self, order: &OrderId) -> bool {
        let state = self.state.lock();
        let mut queues = state.queues_by_order.get(order).into_iter().flatten();
        queues.any(|(queue, _)| {
            self.ingestors.entry_policy(queue).order == EntryOrder::Unordered
                && self.ingestors.entry_state(queue) == EntryState::Present
        })
    }

    /// Applies a core's bounds, and returns the marks of the order that a queue's id or an [`OrderId`] names.
    /// `None`: it may have events that aren't in lanes yet.
    pub(super) fn marks(&self, asked: &QueueId, bounds: Option<Bounds>) -> Option<Marks> {
        let now = self.clock.now();
        // An event is written, then waits at its publisher if it has one, and then in its queue. Looking in the same
        // sequence misses none that moves on meanwhile.
        let limits = [self.earliest_open_write(asked), self.fan_out_limit(asked)];
        let complete_until = limits.into_iter().flatten().fold(now, Millis::min);
        let members = self.lanes_in_order_of(asked)?;
        let marks_of = |it: &Arc<SharedLanes>| self.marks_of(it, now, complete_until);
        let marks: Vec<_> = members.iter().map(marks_of).collect();
        let bounds = std::iter::repeat_n(bounds, members.len()).flatten();
        for (index, (member, mut bounds)) in members.iter().zip(bounds).enumerate() {
            // Only the bounds for an Ingestor's own queue regard the gateways that its status lists.
            let id = &member.link.id;
            if id != asked && self.ingestors.entry_state(id) != EntryState::IngestorDeleted {
                continue;
            }
            for (other, marks) in marks
                .iter()
                .enumerate()
                .filter(|(other, _)| *other != index)
            {
                let wins_ties = index < other;
                wait_for(
                    &mut bounds,
                    marks,
                    LogId(self.log.0.saturating_add(wins_ties.into())),
                );
            }
            if member.lanes.lock().set_bounds(self.log, bounds) {
                member.link.wakeup.notify_one();
            }
        }
        let marks = marks.into_iter().reduce(merged);
        Some(marks.unwrap_or_else(|| Lanes::default().marks(complete_until, true)))
    }

    /// Returns the time of the earliest event that is being written, and may join this order.
    fn earliest_open_write(&self, asked: &QueueId) -> Option<Millis> {
        let of_any_ingestor = self.open_writes.earliest(|_| true)?;
        match self.ingestors_feeding(asked) {
            Some(feeding) => self.open_writes.earliest(|it| feeding.contains(it)),
            None => Some(of_any_ingestor),
        }
    }

    /// Returns the Ingestors of an order's queues, and their publishers. `None`: the order has no queue here.
    fn ingestors_feeding(&self, asked: &QueueId) -> Option<Vec<IngestorUid>> {
        let state = self.state.lock();
        let order = state.order_by_queue.get(asked).unwrap_or(asked);
        let ingestor = state.ingestor_by_order.get(order)?;
        let of_publishers = self.board.publisher_queues(&*self.fan_out_log, ingestor);
        let queues = state
            .queues_by_order
            .get(order)?
            .keys()
            .chain(&of_publishers);
        let parts = queues.filter_map(QueueId::split_forward_queue);
        Some(parts.map(|(uid, _)| uid).collect())
    }

    fn fan_out_limit(&self, asked: &QueueId) -> Option<Millis> {
        let state = self.state.lock();
        let order = state.order_by_queue.get(asked).unwrap_or(asked);
        let log = &*self.fan_out_log;
        let Some(ingestor) = state.ingestor_by_order.get(order) else {
            // The empty queue of a deleted subscriber is forgotten, while its queue in another journal may have later events.
            let (owner, _) = order
                .split_forward_queue()
                .filter(|_| order.0.starts_with(ORDER_ID_PREFIX))?;
            return self
                .board
                .order_limit_of_deleted(log, |uid, name| order_owner(uid, name) == owner);
        };
        // A team that has changed to a webhook of its own doesn't wait for the publisher.
        let is_of_webhook = |queue: &QueueId| {
            let uid = queue.split_forward_queue().map(|(uid, _)| uid);
            self.ingestors.entry_state(queue) == EntryState::Present
                && uid.is_some_and(|it| self.queues.spec(&it).is_some() && !log.is_subscriber(&it))
        };
        if state.queues_by_order.get(order)?.keys().any(is_of_webhook) {
            return None;
        }
        self.board.order_limit(log, ingestor)
    }

    fn marks_of(&self, member: &SharedLanes, now: Millis, complete_until: Millis) -> Marks {
        let mut lanes = member.lanes.lock();
        let unread = self
            .queues
            .oldest_after(&member.link.id, lanes.read_up_to());
        if unread.is_none() {
            lanes.raise_floor(complete_until);
        }
        lanes.marks(now, false)
    }

    fn lanes_in_order_of(&self, asked: &QueueId) -> Option<Vec<Arc<SharedLanes>>> {
        let state = &*self.state.lock();
        let order = state.order_by_queue.get(asked).unwrap_or(asked);
        let Some(queues) = state.queues_by_order.get(order) else {
            let may_have_events =
                self.may_have_ordered_events(asked) || self.may_have_predecessor(state, asked);
            return (!may_have_events).then(Vec::new);
        };
        let mut members = Vec::new();
        for (queue, lanes) in queues {
            match lanes.upgrade() {
                Some(lanes) => members.push(lanes),
                None if self.may_have_ordered_events(queue) => return None,
                None => {}
            }
        }
        Some(members)
    }

    /// Returns whether a queue that the gateway is about to learn of may share the order of waiting events, or be that of
    /// a subscriber for which some wait. Its id tells only the Destination's name.
    fn may_have_predecessor(&self, state: &State, unknown: &QueueId) -> bool {
        if unknown.0.starts_with(ORDER_ID_PREFIX) {
            return false;
        }
        let is_candidate = |queue: &&QueueId| {
            destination_of(queue) == destination_of(unknown) && self.may_have_ordered_events(queue)
        };
        let mut candidates = state.order_by_queue.keys().filter(is_candidate);
        // A refused Ingestor may never get a queue. The gateway has seen it, and so the deletion of any predecessor.
        if self.ingestors.is_refused(unknown) {
            return candidates
                .any(|it| self.ingestors.entry_state(it) == EntryState::IngestorDeleted);
        }
        self.board.may_owe_events(&*self.fan_out_log) || candidates.next().is_some()
    }

    fn may_have_ordered_events(&self, queue: &QueueId) -> bool {
        self.queues.oldest_after(queue, None).is_some()
            && policy_of(queue, &*self.ingestors, &*self.queues).order != EntryOrder::Unordered
    }
}

fn destination_of(queue: &QueueId) -> Option<&str> {
    Some(queue.split_forward_queue()?.1)
}
