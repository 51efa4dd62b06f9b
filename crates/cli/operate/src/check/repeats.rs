//! Notes the repeated deliveries that an endpoint has dropped lately. They are no fault, but explain a missing event.

use std::time::Duration;

use jiff::Timestamp;
use kube::{Client, Resource as _};
use serde::Deserialize as _;
use serde_json::Value;

use api::{Ingestor, ingestor::DroppedRepeats};
use base::Millis;
use command::cluster::{self, text_at};

/// Long enough for whoever has pressed Resend to wonder, and to run `check`.
const NOTED_FOR: Duration = Duration::from_hours(1);

/// Maximum number of Ingestors that are named; all are counted.
const MAX_LISTED: usize = 10;

/// Returns the notes for one namespace, or with `None` for all.
pub(super) async fn notes(client: &Client, namespace: Option<&str>, now: Millis) -> Vec<String> {
    let path = Ingestor::url_path(&(), namespace);
    let listed = cluster::list(client, "ingestors", &path, |it| note(it, now)).await;
    // `objects::judge` reports it if Ingestors can't be listed.
    let mut notes = listed.unwrap_or_default();
    if let unlisted @ 1.. = notes.len().saturating_sub(MAX_LISTED) {
        notes.truncate(MAX_LISTED);
        notes.push(format!(
            "{unlisted} more Ingestors have dropped repeats: see their status.droppedRepeats"
        ));
    }
    notes
}

/// Returns the note about one Ingestor, if it has dropped a repeat lately.
pub fn note(ingestor: &Value, now: Millis) -> Option<String> {
    let repeats = DroppedRepeats::deserialize(ingestor.pointer("/status/droppedRepeats")?).ok()?;
    let time: Timestamp = repeats.last_time.parse().ok()?;
    if repeats.count == 0 || now.since(Millis(time.as_millisecond())) >= NOTED_FOR {
        return None;
    }
    Some(format!(
        "Ingestor {}/{} has dropped {} repeated deliveries, {} of them with another body. The last was {:?} at {time}. To deliver an event again, use `zen-fabric resend`",
        text_at(ingestor, "/metadata/namespace"),
        text_at(ingestor, "/metadata/name"),
        repeats.count,
        repeats.with_other_body,
        repeats.last_id,
    ))
}
