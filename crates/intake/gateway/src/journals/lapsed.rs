//! Adds the marks of stored journals without a lease to the local journal's answers, since cores don't call those.
//!
//! In an outage of the store such a journal stays open. It sends nothing, and its writes hang until the store is back.

use std::sync::Arc;

use super::{JournalChoice, OpenJournal};
use base::{
    QueueId,
    condition::Condition,
    pace::{LANES, Marks},
    planted,
};
use reports::pace::{Ask, LapsedMarks, MAX_ASKS, PaceAnswer, Paced, Subject};

/// Most lanes of lapsed journals in one answer. With the local journal's, they still fit into a response.
const MAX_LANES: usize = MAX_ASKS * LANES as usize;

/// The part of a stored journal that answers for it without the lease.
#[derive(Debug)]
pub(super) struct LapsedSource {
    pub(super) paced: Arc<dyn Paced>,
    pub(super) has_lease: Condition,
    pub(super) is_held: Condition,
}

#[derive(Debug)]
pub(super) struct WithLapsedMarks {
    pub(super) local: Arc<dyn Paced>,
    pub(super) choice: Arc<JournalChoice>,
}

impl OpenJournal {
    /// Leaves out the queues whose lanes don't fit into `room`.
    fn lapsed_marks(&self, queues: &[QueueId], room: &mut usize) -> Option<LapsedMarks> {
        let source = self.lapsed.get().filter(|it| !it.has_lease.holds())?;
        let of_queue = |queue: &QueueId| {
            let mut marks: Marks = source.paced.lapsed_marks(queue)?;
            if planted!(LapsedJournalCountsAsEmpty) {
                marks.by_lane.clear();
            }
            *room = room.checked_sub(marks.by_lane.len())?;
            Some((queue.clone(), marks))
        };
        let marks = queues.iter().filter_map(of_queue).collect();
        // Asked last: a journal that is given up forgets its open writes, although the store may have them.
        let is_open = source.is_held.holds() && !self.closing.is_cancelled();
        is_open.then_some(LapsedMarks {
            log: self.id,
            marks,
        })
    }
}

impl Paced for WithLapsedMarks {
    fn pace(&self, asks: Vec<Ask>) -> PaceAnswer {
        let ordered = asks.iter().filter_map(|ask| match &ask.subject {
            Subject::Order(queue, _) => Some(queue.clone()),
            Subject::Limit(_) => None,
        });
        let queues: Vec<_> = ordered.collect();
        let mut answer = self.local.pace(asks);
        let (stored, mut room) = (self.choice.stored(), MAX_LANES);
        let lapsed = stored
            .iter()
            .filter_map(|it| it.lapsed_marks(&queues, &mut room));
        answer.lapsed = lapsed.collect();
        answer
    }

    fn lapsed_marks(&self, queue: &QueueId) -> Option<Marks> {
        self.local.lapsed_marks(queue)
    }
}
