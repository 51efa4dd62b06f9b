//! Gives the browser one event in full: its request, what became of it at each Destination, and where it can go again.

use std::sync::Arc;

use api::ingestor::Strategy;
use axum::{
    Json,
    extract::{Path, State},
    http::StatusCode,
    response::{IntoResponse, Response},
};
use decide::pipeline::Compiled;
use ops::{
    admin::{history::OBSERVATIONS, token::PAGE_FILE},
    audit::Access,
    recent::RecentEvent,
};
use serde::Serialize;

use super::{
    PageServer,
    copies::{Delivery, Recorded},
    kept::history_id,
};

/// Maximum number of bytes that the page shows of a payload that isn't text.
const MAX_HEX_BYTES: usize = 1_024;

/// Maximum number of bytes that the page shows of a text. A browser takes seconds to lay out more.
const MAX_TEXT_BYTES: usize = 1_024 * 1_024;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct EventDetails {
    /// Address of the client. `None`: it isn't known.
    client: Option<String>,
    event_id: String,
    request_id: Option<Box<str>>,
    headers: Vec<(Box<str>, Box<str>)>,
    query: Box<str>,
    payload: String,
    deliveries: Vec<Delivery>,
    /// Id of the event in the history, if it is there.
    history_id: Option<String>,
    /// Names to which the history can send the event again.
    targets: Vec<String>,
    has_mapping: bool,
}

/// Answers `GET /page/events/{id}`.
pub(super) async fn of_recent_event(
    State(page): State<Arc<PageServer>>,
    Path(id): Path<u64>,
) -> Response {
    let Some(entry) = page.recent.get(id) else {
        let why = "This event isn't kept any more. Newer events of its Ingestor are.\n";
        return (StatusCode::NOT_FOUND, why).into_response();
    };
    let recorded = page.attempts_of_recent(&entry.kept).await;
    let mut details = page.details(&entry.kept, recorded.as_deref()).await;
    details
        .client
        .get_or_insert_with(|| "another region".to_owned());
    Json(details).into_response()
}

impl PageServer {
    pub(super) async fn details(&self, kept: &RecentEvent, recorded: Recorded<'_>) -> EventDetails {
        let event = &kept.record.event;
        let shown = [(self.ingestor_name(&event.ingestor), &event.event_id)];
        Access::answered(PAGE_FILE, "payload", 200)
            .with_payloads(true)
            .log(&shown.into_iter().collect());
        let spec = self
            .current_mapping(&event.ingestor)
            .and_then(|it| it.compiled);
        let spec = spec
            .as_ref()
            .map(Compiled::spec)
            .filter(|it| it.makes_observations());
        let entries = self
            .fact_source
            .facts(&event.ingestor)
            .unwrap_or_default()
            .destinations;
        let deliveries = self.deliveries(kept, recorded, &entries).await;
        let mut targets: Vec<_> = entries.into_iter().map(|entry| entry.name).collect();
        let can_repair = spec.is_some_and(|it| it.dedup.strategy != Strategy::Aggregate);
        targets.extend(can_repair.then(|| OBSERVATIONS.to_owned()));
        EventDetails {
            client: kept.client.map(|client| client.to_string()),
            event_id: event.event_id.to_string(),
            request_id: kept.request_id.clone(),
            headers: event.headers.clone(),
            query: event.query.clone(),
            payload: payload_text(kept),
            deliveries,
            history_id: history_id(kept).map(|id| id.to_string()),
            targets,
            has_mapping: spec.is_some(),
        }
    }
}

fn payload_text(kept: &RecentEvent) -> String {
    let body = &kept.record.event.body;
    let beginning = match std::str::from_utf8(body) {
        _ if !kept.has_payload => {
            return "The payload was too large to be kept in memory.".to_owned();
        }
        Ok(text) if text.len() <= MAX_TEXT_BYTES => return text.to_owned(),
        Ok(text) => text
            .split_at(text.floor_char_boundary(MAX_TEXT_BYTES))
            .0
            .to_owned(),
        Err(_) => body
            .iter()
            .take(MAX_HEX_BYTES)
            .map(|byte| format!("{byte:02x} "))
            .collect(),
    };
    format!("{} bytes, beginning with:\n{beginning}", body.len())
}
