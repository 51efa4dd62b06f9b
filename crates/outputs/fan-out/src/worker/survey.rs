//! Reads the names of the waiting events at a start. That needs no manifest, so ordered teams go on with their own
//! queues even while the Destination is suspended.

use std::iter::once;

use super::Worker;
use crate::{
    batch::{Batch, Limits, MAX_EVENTS, Read},
    lanes::{Lane, Spans},
    verdict::waiting,
};
use base::{Millis, QueueId};
use decide::forward::{
    header,
    owed::{OWED_HEADER, debts_of},
};

fn names_of(read: &Read) -> Option<&str> {
    header(&read.copy, OWED_HEADER)
}

impl Worker<'_> {
    pub(super) async fn survey(&mut self) {
        for queue in self.fan_out.queues_for(&self.name) {
            while self.survey_batch(&queue).await.is_some() {
                self.publish();
                tokio::task::yield_now().await;
            }
        }
    }

    /// `None`: the rest is left to ordinary turns, which also report a failure.
    async fn survey_batch(&mut self, queue: &QueueId) -> Option<()> {
        let fan_out = self.fan_out;
        let unread = Spans::behind(&self.read_up_to, once(queue));
        let batch = Batch::choose(&*fan_out.queues, unread, Limits::new(MAX_EVENTS, 0, 0));
        batch.events.first()?;
        let member = fan_out.memory.member_in(&self.name.namespace);
        let _memory = member.take(batch.memory_bytes(0, 0)).await;
        let events = batch.read(fan_out, Millis::default()).await.ok()?;
        let events: Vec<_> = events.into_iter().flatten().collect();
        // Neighbours mostly have the same names.
        for run in events.chunk_by(|one, next| names_of(one) == names_of(next)) {
            let first = run.first()?;
            let last = run.last()?.record.position;
            let debts = debts_of(&first.copy)?.ok()?;
            let lanes = debts
                .iter()
                .filter_map(|it| Lane::of(waiting(it), &it.team));
            for lane in lanes.chain([Lane::GivesWay]) {
                self.lanes.add(lane.clone(), queue, first.record.position);
                self.lanes.add(lane, queue, last);
            }
            self.read_up_to.insert(queue.clone(), last);
        }
        Some(())
    }
}
