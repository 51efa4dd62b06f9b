//! Stores the parts of a batch in one journal, in their order.

use std::sync::Arc;

use futures::FutureExt as _;

use super::{PartsMemory, body_bytes, is_much_work};
use crate::{
    intake::{
        Intake,
        copies::is_slow_to_read,
        deliver::{Delivered, Sequel},
        store::{Submission, may_be_ordered},
    },
    journals::OpenJournal,
};
use base::{Group, blocking::run_blocking_if, planted};
use decide::forward::CompiledQueue;
use endpoint::routes::{Route, Spec};
use journal::AppendError;

/// Number of parts whose copies are built and staged at once. Other appends wait while they are staged, and a store
/// takes a commit for each such write.
const PARTS_PER_WRITE: usize = 1_024;

/// What a crash or a refusal may leave of a list.
#[derive(Clone, Copy)]
enum Leaves {
    Beginning,
    AllOrNothing,
}

impl Intake {
    /// Like [`OpenJournal::deliver_parts`], for the local journal. With a store, another journal may have the whole
    /// list, and a mere beginning that is sent after it would end a key with an older part.
    pub(in crate::intake) async fn deliver_parts_locally(
        &self,
        parts: &[Submission<'_>],
        memory: &PartsMemory,
    ) -> Vec<Result<Delivered, AppendError>> {
        let Some(&Submission { route, spec, .. }) = parts.first() else {
            return Vec::new();
        };
        if self.takes_lists_whole(route, spec) && !planted!(TakesBeginningOfCopy) {
            let writing =
                (self.local).write_parts(parts, spec, memory.clone(), Leaves::AllOrNothing);
            return writing.await;
        }
        self.local.deliver_parts(parts, spec, memory).await
    }

    /// Returns whether the local journal would take all parts of a batch in one write.
    pub(super) fn takes_lists_whole(&self, route: &Route, spec: &Spec) -> bool {
        // The gateway that has the sender may know of an ordered subscriber before this one does.
        let is_ordered = self.has_ordered_output(route, spec) || may_be_ordered(&self.local, spec);
        is_ordered && self.choice.has_store()
    }
}

impl OpenJournal {
    /// Returns a result for each part that was begun. All have one, unless one is an error. `spec` is the one that
    /// this journal has recorded.
    pub(in crate::intake) async fn deliver_parts(
        self: &Arc<Self>,
        parts: &[Submission<'_>],
        spec: &Spec,
        memory: &PartsMemory,
    ) -> Vec<Result<Delivered, AppendError>> {
        let mut all = Vec::with_capacity(parts.len());
        for parts in parts.chunks(PARTS_PER_WRITE) {
            let results = self
                .write_parts(parts, spec, memory.clone(), Leaves::Beginning)
                .await;
            let is_refused = results.iter().any(Result::is_err);
            all.extend(results);
            if is_refused {
                break;
            }
        }
        all
    }

    /// Once the write has begun, it goes on without this future.
    async fn write_parts(
        self: &Arc<Self>,
        parts: &[Submission<'_>],
        spec: &Spec,
        memory: PartsMemory,
        leaves: Leaves,
    ) -> Vec<Result<Delivered, AppendError>> {
        let Some(&first) = parts.first() else {
            return Vec::new();
        };
        let open_write = self.begin_write(Submission { spec, ..first });
        let queues = self.queues_in_force(spec).await;
        let is_slow = (parts.iter()).any(|it| is_slow_to_read(&it.verified.event, &queues));
        let lock = if is_slow {
            let namespace = &first.route.endpoint.namespace;
            Some(self.pools.large_body_lock.lock(namespace).await)
        } else {
            None
        };
        let (writing, sequels) =
            run_blocking_if(is_much_work(parts.len(), body_bytes(parts)), || {
                let prepare =
                    |part: &Submission<'_>| self.prepare(Submission { spec, ..*part }, &queues);
                let (groups, sequels): (Vec<_>, Vec<_>) = parts.iter().map(prepare).unzip();
                let writing = match leaves {
                    Leaves::Beginning => self.log.append_in_order(&groups),
                    Leaves::AllOrNothing => self.log.append_whole_list(&groups),
                };
                let copies: Vec<_> = groups.into_iter().flat_map(|it| it.copies).collect();
                self.note_lanes(open_write.as_ref(), &copies);
                (writing, sequels)
            });
        drop(lock);
        let journal = Arc::clone(self);
        let appending = async move {
            let _memory = memory;
            let written = writing.await;
            drop(open_write);
            let mut repeats = Vec::with_capacity(written.len());
            for (stored, sequel) in written.iter().zip(&sequels) {
                repeats.push(sequel.repeated(stored));
            }
            let revived = journal.revive_together(&repeats).await;
            let mut revived = revived.unwrap_or_default().into_iter();
            let mut results = Vec::with_capacity(written.len());
            for (stored, mut sequel) in written.into_iter().zip(sequels) {
                sequel.revived = revived.next().flatten();
                let delivered = journal.follow_write(stored, sequel).await;
                // An entry's id is its content, so another body doesn't hint at a reused id.
                results.push(delivered.map(Delivered::with_same_body));
            }
            results
        };
        self.despite_hang_up(appending.boxed(), |_| false).await
    }

    fn prepare(&self, part: Submission<'_>, queues: &[CompiledQueue]) -> (Group, Sequel) {
        let event = part.event(part.verified.delivery());
        let mut sequel = self.sequel_of(&event, part);
        if queues.is_empty() {
            return (event.into(), sequel);
        }
        let group = self.group_with_copies(event, queues, part);
        let queued = group.copies.iter().skip(group.withheld.len());
        sequel.forward_queues = queued.map(|copy| copy.ingestor.clone()).collect();
        (group, sequel)
    }
}
