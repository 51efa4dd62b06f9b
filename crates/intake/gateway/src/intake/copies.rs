//! Stores an event of an Ingestor with queues: copies for Destinations and for the history, and its own record.

use std::sync::Arc;

use futures::future::BoxFuture;

use super::{accept::run_blocking_if, confirm::AwaitedCopy};
use crate::journals::OpenJournal;
use api::{condition::Reason, ingestor::FORWARD_MESSAGE};
use base::{BorrowedEvent, QueueId};
use decide::{
    forward::{
        self,
        records::{Arrival, EventRecords},
    },
    text::clip,
};
use endpoint::routes::{Route, Spec};
use journal::{AppendError, Appended, facts::ForwardProblem};
use outbound::forward::IngestorTable as _;

type Storing = BoxFuture<'static, Result<Appended, AppendError>>;

impl OpenJournal {
    pub(super) fn report_failed_expressions(&self, errors: &[(QueueId, String)]) {
        for (queue, message) in errors {
            let problem = ForwardProblem {
                reason: Reason::ExpressionErrors.to_string(),
                message: clip(message, FORWARD_MESSAGE),
            };
            self.statuses.record_forward_problem(queue, problem);
        }
    }

    /// Returns the write of an event and its copies, the queues that get one, in the order of their positions, and
    /// the copy for which the sender waits.
    pub(super) async fn store_with_copies(
        &self,
        event: BorrowedEvent<'_>,
        (route, spec): (&Route, &Spec),
        request_id: Option<&str>,
    ) -> (Storing, Vec<QueueId>, Option<Box<AwaitedCopy>>) {
        let queues = &spec.forward_queues;
        let is_slow = event.body.len() > forward::LARGE_BODY && forward::reads_body(queues);
        let lock = if is_slow {
            // This future is boxed, so that it doesn't enlarge that of every append.
            Some(Box::pin(self.pools.large_body_lock.lock(&route.endpoint.namespace)).await)
        } else {
            None
        };
        let arrival = Arrival::Request(request_id);
        let build = || EventRecords::new(event, arrival, queues, spec.only_forwards);
        let mut records = run_blocking_if(is_slow, build);
        drop(lock);
        self.report_failed_expressions(&records.errors);
        let after = route.endpoint.after.as_ref();
        let awaited =
            after.and_then(|(name, _)| AwaitedCopy::mark(&mut records.copies, &records.own, name));
        let journal = Arc::clone(&self.log);
        let storing =
            journal.append_packed_group(&records.copies, &records.own, records.is_filtered);
        let queues = records.copies.into_iter().map(|copy| copy.ingestor);
        (storing, queues.collect(), awaited.map(Box::new))
    }
}
