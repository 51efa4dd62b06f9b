//! Does the work of the route `live`, a long poll for the events that an Ingestor accepts.

use std::time::Duration;

use axum::http::StatusCode;

use super::{
    TeamServer, bad_request,
    route::{Call, Done},
};
use admin::history::{LiveAnswer, LiveRequest};
use history::{History, KeptEvent};
use ops::admin_port::ErrorResponse;

/// Longest wait for an event. Both ports end a request after 10 s.
const MAX_WAIT: Duration = Duration::from_secs(8);

impl Call {
    pub(super) async fn live(
        &self,
        server: &TeamServer,
        history: &History,
        ingestor: &str,
    ) -> Result<Done, ErrorResponse> {
        let request: LiveRequest = self.json()?;
        let cursor = request.cursor.as_deref().map(parse_cursor).transpose()?;
        let why_incomplete = server.parts.dead_letters.facts.why_incomplete();
        let uid = history.find_any_ingestor(Some(&self.scope), ingestor);
        let uid = uid.ok_or_else(|| {
            if let Some(why) = why_incomplete {
                let detail = format!("cannot listen to {ingestor}: {why}");
                return ErrorResponse(StatusCode::SERVICE_UNAVAILABLE, detail);
            }
            let detail =
                format!("the gateway has no Ingestor {ingestor}: check its name and status");
            ErrorResponse(StatusCode::NOT_FOUND, detail)
        })?;
        let parts = &server.parts;
        let tap = (&uid, self.scope.namespace_uid.as_str());
        let mut reading = parts.taps.read(tap, cursor, parts.clock.now());
        if cursor == Some((&reading.tap, reading.cursor)) {
            let arrival = tokio::time::timeout(MAX_WAIT, reading.arrivals.changed());
            parts.draining.run_until_cancelled(arrival).await;
            reading = parts.taps.read(tap, cursor, parts.clock.now());
        }
        let mut answer = LiveAnswer::default();
        for record in &reading.events {
            let kept = KeptEvent {
                withheld: Vec::new(),
                id: record.id,
                event: record.event.clone(),
                destinations: Vec::new(),
                request_id: None,
            };
            let with_payload = true;
            let event = kept.to_wire(ingestor, &parts.gateway_name, Vec::new(), with_payload);
            answer.events.push(event);
        }
        answer.cursor = format!("{}/{}", reading.tap, reading.cursor);
        (answer.skipped, answer.tap) = (reading.skipped, reading.tap);
        Done::showing(&answer, &answer.events)
    }
}

/// Returns the tap's id and the number of the next event.
fn parse_cursor(text: &str) -> Result<(&str, u64), ErrorResponse> {
    let parts = text.split_once('/');
    let parsed = parts.and_then(|(tap, number)| Some((tap, number.parse().ok()?)));
    parsed.ok_or_else(|| bad_request("`cursor` must be that of the previous answer".to_owned()))
}
