//! Restricts a search at the level `events`, which may learn nothing that senders or receivers have written. It does
//! no I/O.

use crate::{KeptEvent, Refusal};
use admin::history::{KeptRequest, SearchRequest};

/// Refuses a search that asks for payloads, or whose result would depend on them.
pub(crate) fn check(request: &SearchRequest) -> Result<(), Refusal> {
    if request.payloads || request.selection.condition.is_some() {
        let why = "`where` and `payloads: true` read payloads: use the route `payloads`, which needs the right to use ingestors/payloads";
        return Err(Refusal::Invalid(why.to_owned()));
    }
    Ok(())
}

/// Returns whether one of an event's ids has the text. To match anything else would reveal it, letter by letter.
pub(crate) fn mentions(kept: &KeptEvent, lower_case: &str) -> bool {
    crate::recent::ids_mention(&kept.event.event_id, kept.request_id.as_deref(), lower_case)
}

/// Removes from an event of the answer what senders and receivers have written.
pub(crate) fn strip(event: &mut KeptRequest) {
    // All fields are named, so that a new one doesn't compile until it is decided here.
    let KeptRequest {
        id: _,
        ingestor: _,
        gateway: _,
        event_id: _,
        request_id: _,
        accepted_at: _,
        bytes: _,
        event_type: _,
        deliveries,
        payload,
    } = event;
    *payload = None;
    for delivery in deliveries {
        (delivery.result, delivery.message, delivery.last_response) = (None, None, None);
        for attempt in &mut delivery.attempts {
            (attempt.answer, attempt.error) = (None, None);
        }
    }
}
