//! Gives the marks of a stored journal without its lease, so that only its own lanes wait for the store.
//!
//! The lanes keep their floor, since a write that hangs needs its place if it succeeds.

use super::Orders;
use base::{Millis, QueueId, pace::Marks};
use delivery::lanes::merged;

impl Orders {
    /// It looks in the same sequence as [`Orders::marks`].
    pub(in crate::forward) fn lapsed_marks(&self, asked: &QueueId) -> Option<Marks> {
        let now = self.clock.now();
        let (in_doubt, earliest_write) = self.lanes_in_doubt(asked);
        let limits = [earliest_write, self.fan_out_limit(asked)];
        let mut all = Marks {
            floor: limits.into_iter().flatten().fold(now, Millis::min),
            by_lane: in_doubt.into_iter().map(|it| (it, Millis(0))).collect(),
        };
        for member in self.lanes_in_order_of(asked)? {
            let mut lanes = member.lanes.lock();
            let mut marks = lanes.marks(now, false);
            let unread = self
                .queues
                .oldest_after(&member.link.id, lanes.read_up_to());
            drop(lanes);
            if unread.is_none() {
                marks.floor = now;
            }
            all = merged(all, marks);
        }
        Some(all)
    }

    /// Returns the lanes that open writes would join, and the time of the earliest write that may join any.
    fn lanes_in_doubt(&self, asked: &QueueId) -> (Vec<u16>, Option<Millis>) {
        let Some(feeding) = self.ingestors_feeding(asked) else {
            return (Vec::new(), self.open_writes.earliest(|_| true));
        };
        let state = self.state.lock();
        let order = state.order_by_queue.get(asked).unwrap_or(asked);
        let members = state.queues_by_order.get(order).into_iter().flatten();
        let queues: Vec<_> = members.map(|(queue, _)| queue.clone()).collect();
        drop(state);
        self.open_writes.lanes_in(&queues, &feeding)
    }
}
