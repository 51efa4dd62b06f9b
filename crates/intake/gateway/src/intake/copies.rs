//! Stores an event of an Ingestor with queues: copies for Destinations and for the history, and its own record.

use std::{borrow::Cow, time::Duration};

use tokio::time::{sleep, timeout};

use super::{confirm::AwaitedCopy, store::Submission};
use crate::journals::OpenJournal;
use api::{condition::Reason, ingestor::FORWARD_MESSAGE};
use base::{Event, Group, QueueId, blocking::run_blocking_if, planted};
use decide::{
    forward::{
        self, CompiledQueue,
        records::{Arrival, EventRecords},
    },
    text::clip,
};
use endpoint::routes::Spec;
use journal::Appending;
use outbound::forward::{IngestorTable as _, OpenWrite};
use reports::facts::ForwardProblem;

/// Time for which a sender waits until a new queue has read its Destination. Then the event is withheld, unless `when`
/// is true.
const MAX_READ_WAIT: Duration = Duration::from_secs(3);
const READ_POLL: Duration = Duration::from_millis(25);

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

    /// Returns whether a queue has `when` although its Destination has `subscribers`, or seems to and isn't read yet.
    fn may_be_filtered_publisher(&self, queue: &CompiledQueue) -> bool {
        let has_subscribers = || {
            let destination =
                fan_out::Name::new(&queue.spec().ingestor.namespace, queue.destination());
            let table = self.pools.subscribers.load();
            table
                .as_ref()
                .is_some_and(|it| it.listing.contains_key(&destination))
        };
        queue.spec().forward.when.is_some()
            && self
                .fan_out
                .is_shared(&queue.id)
                .unwrap_or_else(has_subscribers)
    }

    /// Such an entry is invalid, and holds all events until it is mended.
    async fn without_publishers_filters(&self, queues: &[CompiledQueue]) -> Vec<CompiledQueue> {
        // Anybody can subscribe to any Destination, so that alone must not turn a filter off.
        let is_in_doubt = |it: &CompiledQueue| {
            self.may_be_filtered_publisher(it) && self.fan_out.is_shared(&it.id).is_none()
        };
        let reading = async {
            while queues.iter().any(is_in_doubt) {
                sleep(READ_POLL).await;
            }
        };
        timeout(MAX_READ_WAIT, reading).await.ok();
        let in_force = |it: &CompiledQueue| {
            if is_in_doubt(it) {
                it.in_doubt()
            } else if self.may_be_filtered_publisher(it) {
                it.unfiltered()
            } else {
                it.clone()
            }
        };
        queues.iter().map(in_force).collect()
    }

    pub(super) async fn queues_in_force<'a>(&self, spec: &'a Spec) -> Cow<'a, [CompiledQueue]> {
        let queues = &*spec.forward_queues;
        if queues.iter().any(|it| self.may_be_filtered_publisher(it)) {
            return Box::pin(self.without_publishers_filters(queues))
                .await
                .into();
        }
        queues.into()
    }

    /// Evaluates the expressions of `queues`, and reports those that fail.
    pub(super) fn group_with_copies(
        &self,
        event: Event,
        queues: &[CompiledQueue],
        submission: Submission<'_>,
    ) -> Group {
        let arrival = Arrival::Request(submission.verified.request_id);
        let records = EventRecords::new(event, arrival, queues, submission.spec.only_forwards);
        self.report_failed_expressions(&records.errors);
        records.group
    }

    /// Lets a write that hangs hold up only the lanes of its copies.
    pub(super) fn note_lanes(&self, open_write: Option<&OpenWrite>, copies: &[Event]) {
        // Only a stored journal has a lease to lose.
        if let Some(write) = open_write.filter(|_| self.specs.is_some()) {
            write.note_copies(copies);
            if planted!(WriteInDoubtHoldsNoLane) {
                write.note_copies(&[]);
            }
        }
    }

    /// Returns the write of an event and its copies, the queues that get one, in the order of their positions, and
    /// the copy for which the sender waits.
    pub(super) async fn store_with_copies(
        &self,
        event: Event,
        submission: Submission<'_>,
        open_write: Option<&OpenWrite>,
    ) -> (Appending, Vec<QueueId>, Option<Box<AwaitedCopy>>) {
        let endpoint = &submission.route.endpoint;
        let queues = self.queues_in_force(submission.spec).await;
        let is_slow = is_slow_to_read(&event, &queues);
        let lock = if is_slow {
            // This future is boxed, so that it doesn't enlarge that of every append.
            Some(Box::pin(self.pools.large_body_lock.lock(&endpoint.namespace)).await)
        } else {
            None
        };
        let build = || self.group_with_copies(event, &queues, submission);
        let mut group = run_blocking_if(is_slow, build);
        drop(lock);
        let after = endpoint.after.as_ref();
        let awaited = after.and_then(|(name, _)| AwaitedCopy::mark(&mut group, name));
        self.note_lanes(open_write, &group.copies);
        let compressed_body = submission.verified.compressed_body.as_ref();
        let storing = self.log.append(&group, compressed_body);
        let queued = group.copies.into_iter().skip(group.withheld.len());
        let queues = queued.map(|copy| copy.ingestor);
        (storing, queues.collect(), awaited.map(Box::new))
    }
}

pub(super) fn is_slow_to_read(event: &Event, queues: &[CompiledQueue]) -> bool {
    event.body.len() > forward::LARGE_BODY && forward::reads_body(queues)
}
