//! Appends to and reads from a journal of a user of the library, which has only the released methods.

use std::{borrow::Cow, sync::Arc};

use crate::{Appender, Appending, Journal, StoredEvent, SubscriptionError, forward::ForwardQueues};
use base::{Group, Headers as _, Position, QueueId, with_headers};

/// Returns the journal's own appender, or else one that calls its released methods.
#[must_use]
pub fn appender_of(journal: &Arc<dyn Journal>) -> Arc<dyn Appender> {
    let adapted = || Arc::new(ReleasedAppender(Arc::clone(journal))) as Arc<dyn Appender>;
    journal.appender().unwrap_or_else(adapted)
}

#[derive(Debug)]
struct ReleasedAppender(Arc<dyn Journal>);

impl Appender for ReleasedAppender {
    fn append(&self, group: &Group) -> Appending {
        let journal = Arc::clone(&self.0);
        let pairs = group.event.headers.pairs();
        let headers: Vec<_> = pairs
            .map(|(name, value)| (name, Cow::from(value)))
            .collect();
        // A journal without forward queues refuses every group.
        if group.copies.is_empty() && !group.is_filtered {
            return journal.append_with(with_headers(&group.event, Vec::new()), &headers);
        }
        let event = with_headers(&group.event, headers.as_slice());
        journal.append_packed_group(&group.copies, &event, group.is_filtered)
    }
}

pub(crate) async fn read_stored(
    queues: &(impl ForwardQueues + ?Sized),
    queue: &QueueId,
    positions: &[Position],
) -> Result<Vec<Option<StoredEvent>>, SubscriptionError> {
    let events = queues.read_packed(queue, positions).await?.into_iter();
    Ok(events.map(|it| it.map(StoredEvent::encode)).collect())
}
