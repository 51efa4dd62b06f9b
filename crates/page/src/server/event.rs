//! Handles `GET /page/events/{id}`, which returns one event with its payload.

use std::sync::Arc;

use axum::{
    Json,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use serde_json::json;

use super::Page;

/// Maximum number of bytes that the page shows of a payload that isn't text.
const MAX_HEX_BYTES: usize = 1_024;

pub(super) async fn event(State(page): State<Arc<Page>>, Path(id): Path<u64>) -> Response {
    let Some(entry) = page.recent.get(id) else {
        let why = "This event isn't kept any more. Newer events of its Ingestor are.\n";
        return (StatusCode::NOT_FOUND, why).into_response();
    };
    let (kept, event) = (&entry.kept, &entry.kept.record.event);
    let payload = match std::str::from_utf8(&event.body) {
        _ if !kept.has_payload => "The payload was too large to be kept.".to_owned(),
        Ok(text) => text.to_owned(),
        Err(_) => {
            let first = event.body.iter().take(MAX_HEX_BYTES);
            let first: String = first.map(|byte| format!("{byte:02x} ")).collect();
            format!("{} bytes, beginning with:\n{first}", event.body.len())
        }
    };
    Json(json!({
        "client": kept.client.map_or_else(|| "another region".to_owned(), |client| client.to_string()),
        "eventId": event.event_id,
        "headers": event.headers,
        "query": event.query,
        "payload": payload,
    }))
    .into_response()
}
