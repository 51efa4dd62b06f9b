//! Makes a dead letter of an event that waits for a Destination.

use std::collections::BTreeMap;

use axum::{Json, body::Bytes, extract::State, http::StatusCode};
use tracing::warn;

use super::{ErrorResponse, Events, TIME_PER_REQUEST, discard::split_destination, parse_request};
use crate::{
    admin::{token::TOKEN_FILE, wire},
    audit::Access,
};
use api::destination::DestinationReason;
use base::{
    Event, Letter, Position, QueueId,
    time::{Clock as _, SystemClock},
    unpacked,
};
use decide::forward::{WEBHOOK_ID_HEADER, header};
use journal::{StoredEvent, SubscriptionError, forward::ForwardQueues};

/// Bytes of events that are read together with the next one.
const BATCH_BYTES: u32 = 1_024 * 1_024;

/// Answers `POST /events/skip`. A long backlog takes several requests.
pub(super) async fn skip(
    State(events): State<Events>,
    body: Bytes,
) -> Result<Json<wire::Skipped>, ErrorResponse> {
    let request: wire::Skip = parse_request(&body)?;
    let (destination, id) = (
        split_destination(&request.destination)?,
        &request.webhook_id,
    );
    let failed = |why: String| {
        let detail = format!("skip the event {id} of {}: {why}", request.destination);
        ErrorResponse(StatusCode::SERVICE_UNAVAILABLE, detail)
    };
    let journal_failed = |error: SubscriptionError| failed(error.to_string());
    let Some(queues) = events.journal.forward_queues() else {
        return Ok(Json(wire::Skipped::default()));
    };
    let chosen = queues
        .tallies()
        .into_iter()
        .filter(|(queue, _)| events.is_queue_of(queue, destination));
    let before = request.from.and_then(|it| it.checked_sub(1)).map(Position);
    let mut search = Search::new(&*queues, chosen.map(|(queue, _)| queue), before);
    let deadline = SystemClock.instant() + TIME_PER_REQUEST;
    let (position, copy) = loop {
        if let Some(found) = search.read_batch(id).await.map_err(journal_failed)? {
            break found;
        }
        let continue_from = search.unread.keys().next().map(|position| position.0);
        if continue_from.is_none() || SystemClock.instant() >= deadline {
            return Ok(Json(wire::Skipped {
                is_skipped: false,
                has_unread_events: continue_from.is_some(),
                continue_from,
            }));
        }
    };
    let letter = Letter {
        index: 0,
        reason: DestinationReason::Skipped.as_str().into(),
        message: "`zen-fabric events skip` has given it up".to_owned(),
    };
    Access::before_change(TOKEN_FILE, "skip").log(&events.refs_of([&copy]));
    let is_stored = queues.give_up(&copy.ingestor, position, letter).await;
    if !is_stored.map_err(journal_failed)? {
        let why = "it was just sent";
        return Err(failed(why.to_owned()));
    }
    warn!(destination = %request.destination, webhook_id = %id, "an event was skipped on request");
    Ok(Json(wire::Skipped {
        is_skipped: true,
        ..wire::Skipped::default()
    }))
}

/// Reads several queues by the age of their events, so that one position says where to continue in all.
struct Search<'a> {
    queues: &'a dyn ForwardQueues,
    /// Each queue, by the position of its first unread event.
    unread: BTreeMap<Position, QueueId>,
}

impl<'a> Search<'a> {
    fn new(
        queues: &'a dyn ForwardQueues,
        chosen: impl Iterator<Item = QueueId>,
        after: Option<Position>,
    ) -> Self {
        let with_first = |queue| Some((queues.oldest_after(&queue, after)?.position, queue));
        let unread = chosen.filter_map(with_first).collect();
        Self { queues, unread }
    }

    /// Returns the event with this `webhook-id`, if it is among the next ones.
    async fn read_batch(
        &mut self,
        webhook_id: &str,
    ) -> Result<Option<(Position, Event)>, SubscriptionError> {
        let Some((first, queue)) = self.unread.pop_first() else {
            return Ok(None);
        };
        let (mut positions, mut bytes) = (vec![first], 0);
        while let Some(next) = self.queues.oldest_after(&queue, positions.last().copied()) {
            bytes += next.bytes;
            if bytes > BATCH_BYTES {
                self.unread.insert(next.position, queue.clone());
                break;
            }
            positions.push(next.position);
        }
        let copies = self.queues.read_stored(&queue, &positions).await?;
        let is_wanted =
            |copy: &StoredEvent| header(&copy.event, WEBHOOK_ID_HEADER) == Some(webhook_id);
        let mut read = positions.into_iter().zip(copies);
        let found = read.find(|(_, copy)| copy.as_ref().is_some_and(is_wanted));
        Ok(found.and_then(|(position, copy)| Some((position, unpacked(&copy?.event)))))
    }
}
