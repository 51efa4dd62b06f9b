//! Deletes the waiting events and the dead letters of one Destination.

use std::{collections::HashMap, time::Instant};

use admin::{audit::Access, token::TOKEN_FILE, wire};
use axum::{Json, body::Bytes, extract::State, http::StatusCode};
use futures::{StreamExt as _, stream};
use ops::admin_port::ErrorResponse;
use tracing::warn;

use super::{Events, TIME_PER_REQUEST, parse_request};
use base::{
    HISTORY_QUEUE, Millis, Position, QueueId,
    time::{Clock as _, SystemClock},
};
use journal::{SubscriptionError, forward::ForwardQueues};

/// Number of queues whose events are discarded side by side, so that they share commits. Each takes a thread meanwhile.
const PARALLEL_QUEUES: usize = 32;

/// Returns the namespace and the name in a request's `destination`.
fn split_destination(destination: &str) -> Result<(&str, &str), ErrorResponse> {
    let parts = destination.split_once('/');
    parts
        .filter(|(_, name)| *name != HISTORY_QUEUE)
        .ok_or_else(|| {
            let detail = "write the Destination's namespace and name, such as shop/billing";
            ErrorResponse(StatusCode::BAD_REQUEST, detail.to_owned())
        })
}

impl Events {
    /// Returns whether a queue has events for the Destination with this namespace and name.
    fn is_queue_of(&self, queue: &QueueId, (namespace, name): (&str, &str)) -> bool {
        queue
            .split_forward_queue()
            .is_some_and(|(_, other)| other == name)
            && self
                .owner_of(queue)
                .is_some_and(|owner| owner.namespace == namespace)
    }
}

/// Answers `POST /events/discard`. Without `upTo` it only counts.
pub(super) async fn discard(
    State(events): State<Events>,
    body: Bytes,
) -> Result<Json<wire::Discarded>, ErrorResponse> {
    let request: wire::Discard = parse_request(&body)?;
    let (namespace, name) = split_destination(&request.destination)?;
    let mut answer = wire::Discarded {
        is_complete: true,
        ..wire::Discarded::default()
    };
    let queues = events.journal.forward_queues();
    // Before the counts, so that no event is discarded that they leave out.
    answer.up_to = request.up_to.unwrap_or_else(|| {
        if request.dead_letters_only {
            queues
                .last_letter_at()
                .unwrap_or_default()
                .0
                .cast_unsigned()
        } else {
            queues.highest_position().0
        }
    });
    let letters: HashMap<_, _> = queues.letter_counts().into_iter().collect();
    let deadline = SystemClock.instant() + TIME_PER_REQUEST;
    let mut discards = Vec::new();
    for (queue, tally) in queues.tallies() {
        if !events.is_queue_of(&queue, (namespace, name)) {
            continue;
        }
        let unreplayed = letters.get(&queue).map_or(0, |counts| counts.unreplayed);
        let replayed = queues.replayed_letter_count(&queue);
        let backlog = if request.dead_letters_only {
            0
        } else {
            tally.backlog
        };
        if request.up_to.is_none() {
            answer.events += backlog;
            answer.dead_letters += unreplayed;
            answer.replayed_dead_letters += replayed;
        } else if backlog + unreplayed + replayed > 0 {
            discards.push(discard_queue(&*queues, queue, &request, deadline));
        }
    }
    let mut discards = stream::iter(discards).buffer_unordered(PARALLEL_QUEUES);
    while let Some(of_queue) = discards.next().await {
        let of_queue = of_queue.map_err(|error| {
            let detail = format!("discard the events of {namespace}/{name}: {error}. Some may be gone: run the command again");
            ErrorResponse(StatusCode::SERVICE_UNAVAILABLE, detail)
        })?;
        answer.events += of_queue.events;
        answer.dead_letters += of_queue.dead_letters;
        answer.replayed_dead_letters += of_queue.replayed_dead_letters;
        answer.is_complete &= of_queue.is_complete;
    }
    let total = answer.events + answer.dead_letters + answer.replayed_dead_letters;
    if request.up_to.is_some() && total > 0 {
        let count = usize::try_from(total).unwrap_or(usize::MAX);
        Access::answered(TOKEN_FILE, "discard", 200).log_count(namespace, None, count);
        warn!(%namespace, destination = %name, events = answer.events, dead_letters = answer.dead_letters, replayed_dead_letters = answer.replayed_dead_letters, "events were discarded on request");
    }
    Ok(Json(answer))
}

/// Discards what `request` names of one queue, until that is done or the `deadline` has passed.
async fn discard_queue(
    queues: &dyn ForwardQueues,
    queue: QueueId,
    request: &wire::Discard,
    deadline: Instant,
) -> Result<wire::Discarded, SubscriptionError> {
    let (mut total, up_to) = (wire::Discarded::default(), request.up_to.unwrap_or(0));
    let replayed = queues.replayed_letter_count(&queue);
    while !total.is_complete && SystemClock.instant() < deadline {
        let discarding = if request.dead_letters_only {
            queues.discard_letters(&queue, Millis(up_to.cast_signed()))
        } else {
            queues.discard(&queue, Position(up_to))
        };
        let discarded = discarding.await?;
        total.events += discarded.events;
        total.dead_letters += discarded.dead_letters;
        total.is_complete = discarded.is_complete;
    }
    total.replayed_dead_letters = replayed.saturating_sub(queues.replayed_letter_count(&queue));
    Ok(total)
}
