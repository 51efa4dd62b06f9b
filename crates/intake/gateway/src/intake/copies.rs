//! Stores an event of an Ingestor with queues: copies for Destinations and for the history, and its own record.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;

use super::{accept::run_blocking_if, confirm::AwaitedCopy};
use crate::journals::OpenJournal;
use api::{condition::Reason, ingestor::FORWARD_MESSAGE};
use base::{BorrowedEvent, QueueId};
use decide::{forward, text::clip};
use endpoint::routes::{Route, Spec};
use journal::{AppendError, Appended, facts::ForwardProblem};
use outbound::forward::IngestorTable as _;

/// Size of a body, in bytes, above which parsing it would hold up the thread's other requests for a millisecond.
const LARGE_BODY: usize = 64 * 1_024;

type Storing = BoxFuture<'static, Result<Appended, AppendError>>;

impl OpenJournal {
    pub(super) fn report_failed_expressions(&self, errors: Vec<(QueueId, String)>) {
        for (queue, message) in errors {
            let problem = ForwardProblem {
                reason: Reason::ExpressionErrors.to_string(),
                message: clip(&message, FORWARD_MESSAGE),
            };
            self.statuses.record_forward_problem(&queue, problem);
        }
    }

    /// Returns the write of an event and its copies, the queues that get one, in the order of their positions, and
    /// the copy for which the sender waits.
    pub(super) async fn store_with_copies(
        &self,
        mut event: BorrowedEvent<'_>,
        (route, spec): (&Route, &Spec),
        request_id: Option<&str>,
    ) -> (Storing, Vec<QueueId>, Option<Box<AwaitedCopy>>) {
        let queues = &spec.forward_queues;
        let is_slow = event.body.len() > LARGE_BODY && forward::reads_body(queues);
        let lock = if is_slow {
            // This future is boxed, so that it doesn't enlarge that of every append.
            Some(Box::pin(self.pools.large_body_lock.lock(&route.endpoint.namespace)).await)
        } else {
            None
        };
        let mut copies = run_blocking_if(is_slow, || forward::copies(queues, &event));
        drop(lock);
        history::annotate_packed(&mut copies.events, request_id);
        self.report_failed_expressions(copies.errors);
        let after = route.endpoint.after.as_ref();
        let awaited =
            after.and_then(|(name, _)| AwaitedCopy::mark(&mut copies.events, &event, name));
        let journal = Arc::clone(&self.log);
        if spec.only_forwards {
            // The record only counts the event and keeps its idempotency key, which needs the real body's digest.
            (event.headers, event.query) = (&[], Box::default());
            event.body = Bytes::from_static(b"{}");
        }
        let storing = journal.append_packed_group(&copies.events, &event, spec.only_forwards);
        let queues = copies.events.into_iter().map(|copy| copy.ingestor);
        (storing, queues.collect(), awaited.map(Box::new))
    }
}
