//! The JSON of the admin port's routes `POST /history/search` and `POST /history/resend`. The crate `history` serves
//! them. Each call does a bounded part of the work, and its answer says where the next one goes on.

mod deliveries;
mod list_order;
mod live;

use base64::{Engine as _, prelude::BASE64_STANDARD};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

pub use self::{
    deliveries::{Attempt, Delivery, Outcome, UserChange},
    list_order::{EventListPosition, EventListRange},
    live::{LiveAnswer, LiveRequest},
};
use base::{Event, IngestorUid, Millis, Origin, PackedHeaders, PayloadDigest, SpecDigest};

/// Value of [`ResendRequest::to`] for the Ingestor's own Observations. No entry of `output.destinations` has this name.
pub const OBSERVATIONS: &str = "observations";

/// Chooses events of one Ingestor's history. An event must meet all conditions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct Selection {
    /// `namespace/name` of the Ingestor.
    pub ingestor: String,
    /// Earliest time of acceptance, which is included.
    pub since: Option<Timestamp>,
    /// Latest time of acceptance, which is not included.
    pub until: Option<Timestamp>,
    /// CEL expression over `body`, `headers` and `query`. An event on which it fails isn't chosen.
    #[serde(rename = "where")]
    pub condition: Option<String>,
    /// Text in the body, the query, the event's id, the request's id or a `webhook-id`, or a header's whole value, in any case.
    pub contains: Option<String>,
    /// Ids as `log/position`. Those of other gateways choose nothing. Empty: any.
    pub ids: Vec<String>,
    /// Outcome of any delivery; in a resend, of that to its `from`, or else to its `to`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outcome: Option<Outcome>,
    /// The sender's name for the kind of event.
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    pub event_type: Option<String>,
    /// Name of a Destination at which the event has a delivery. `outcome` is then that one's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// Whole ids, of which the event has one: the sender's, the request's, or a `webhook-id`. Empty: any.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub any_id: Vec<String>,
    /// Types with commas between them, in which `*` stands for any text. It replaces `type`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub types: Option<String>,
    /// Part of the order of a list in which the event is.
    #[serde(rename = "places", skip_serializing_if = "Option::is_none")]
    pub list_range: Option<Box<EventListRange>>,
}

/// Asks for the next events of a selection, the newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct SearchRequest {
    pub selection: Selection,
    /// [`Progress::next`] of the previous answer.
    pub cursor: Option<u64>,
    /// Most events in the answer, which never has more than 256. Absent: as many.
    pub limit: Option<usize>,
    pub payloads: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchAnswer {
    pub events: Vec<KeptRequest>,
    pub progress: Progress,
}

/// Asks to queue the next events of a selection again, the oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct ResendRequest {
    pub selection: Selection,
    /// [`Progress::next`] of the previous answer.
    pub cursor: Option<u64>,
    /// Name of an entry of the Ingestor's `output.destinations`, or [`OBSERVATIONS`].
    pub to: String,
    /// Name of another Destination than `to`, whose deliveries choose the events, and stay as they are.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Name of the run, from which the events get new ids. Absent: they keep their first ones.
    pub run: Option<String>,
    pub dry_run: bool,
    /// `namespace/name` of the only subscriber that gets the events, as far as it lacks them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subscriber: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ResendAnswer {
    /// Why nothing was queued this time. The same request is to be made again in a moment.
    pub waits_for: Option<String>,
    /// Ids of the events that were queued, or would have been.
    pub queued: Vec<String>,
    /// Ids of chosen events for which the entry's `when` is false, or which the subscriber has or is still to get.
    pub unwanted: Vec<String>,
    pub progress: Progress,
}

/// How far a call has come in the history, and what it has noticed on its way.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Progress {
    /// Cursor for the next call. Absent: the selection has no more events.
    pub next: Option<u64>,
    /// Time of acceptance of the last event that was looked at.
    pub reached: Option<Timestamp>,
    /// Time from which the gateway has all events that it has accepted.
    pub complete_since: Timestamp,
    /// A sentence for each file that lacks events. A later call may repeat it.
    pub damage: Vec<String>,
    /// Number of events on which an expression has failed.
    pub failures: u64,
    /// The first of these failures, and what became of the event.
    pub first_failure: Option<String>,
    /// With a search's last answer, if that is empty: a sentence for each reason for which requests were refused lately.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub refused_requests: Vec<String>,
    /// True if the Ingestor has no history, and the events are those few that the gateway has in memory.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub incomplete: bool,
    /// Number of the newest events that the search has missed, because the history hasn't caught up with the journal.
    #[serde(skip_serializing_if = "is_zero")]
    pub unsearched: u64,
    /// For an erasure, the number of events that the filter has looked at.
    #[serde(skip_serializing_if = "is_zero")]
    pub searched: u64,
    /// With several ids in `anyId`: pairs of an event's `id`, and one of those that it has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub matched_ids: Vec<(String, String)>,
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
const fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// An event of the history, as `zen-fabric history` prints it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct KeptRequest {
    /// `log/position`, where `log` is the id of the gateway's journal.
    pub id: String,
    /// `namespace/name` of the Ingestor.
    pub ingestor: String,
    /// Name of the gateway's Pod.
    pub gateway: String,
    pub event_id: String,
    /// The `X-Request-Id` of the gateway's answer. Absent: another region has answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_id: Option<String>,
    pub accepted_at: Timestamp,
    /// Size of the body.
    pub bytes: usize,
    /// The sender's name for the kind of event, such as `invoice.paid`.
    #[serde(default, rename = "type", skip_serializing_if = "Option::is_none")]
    pub event_type: Option<String>,
    #[serde(default)]
    pub deliveries: Vec<Delivery>,
    #[serde(flatten)]
    pub payload: Option<Payload>,
}

impl KeptRequest {
    /// Reads the lines of `zen-fabric history list`, and returns their events, the oldest first. `None`: the text is
    /// something else.
    #[must_use]
    pub fn parse_lines(text: &str) -> Option<Result<Vec<Self>, String>> {
        let fields = ["acceptedAt", "eventId", "gateway"];
        if !fields.iter().all(|it| text.contains(&format!("\"{it}\""))) {
            return None;
        }
        let is_event = |value: &Value| fields.iter().all(|field| value.get(field).is_some());
        // `jq` may have indented the objects, or made a list of them.
        let stream = serde_json::Deserializer::from_str(text);
        let mut values = Vec::new();
        for value in stream.into_iter() {
            match value {
                Ok(Value::Array(list)) => values.extend(list),
                Ok(value) => values.push(value),
                Err(error) => {
                    values.extend(values_at_line_starts(text));
                    if !error.is_eof() && !values.iter().any(is_event) {
                        return None;
                    }
                    let why = format!("it has events of a history, but also other text ({error})");
                    return Some(Err(format!("{why}: remove that line")));
                }
            }
        }
        if !values.iter().any(is_event) {
            return None;
        }
        let requests = values.into_iter().zip(1..).map(|(value, number)| {
            serde_json::from_value(value)
                .map_err(|error| format!("item {number} is no event of a history: {error}"))
        });
        let requests: Result<Vec<Self>, String> = requests.collect();
        Some(requests.map(|mut requests| {
            requests.reverse();
            requests.sort_by_key(|request| request.accepted_at);
            requests
        }))
    }

    /// Returns the event as the gateway has stored it, but without its Ingestor's UID and spec.
    pub fn to_event(&self) -> Result<Event, String> {
        let id = &self.id;
        let lacking = || format!("the event {id} has no payload: add --payloads to `history list`");
        let payload = self.payload.as_ref().ok_or_else(lacking)?;
        let body = payload.body_bytes().ok_or_else(lacking)?;
        Ok(Event {
            ingestor: IngestorUid("".into()),
            spec: SpecDigest([0; 32]),
            event_id: self.event_id.as_str().into(),
            key: None,
            payload: PayloadDigest(Sha256::digest(&body).into()),
            accepted_at: Millis(self.accepted_at.as_millisecond()),
            origin: Origin::Request,
            traceparent: None,
            headers: PackedHeaders::new(&payload.headers),
            query: payload.query.as_str().into(),
            body: body.into(),
        })
    }
}

/// Returns the JSON objects that begin a line after the first, and the first item of each such list.
fn values_at_line_starts(text: &str) -> impl Iterator<Item = Value> {
    text.match_indices('\n').filter_map(|(at, _)| {
        let rest = text.get(at + 1..).filter(|it| it.starts_with(['{', '[']))?;
        let stream = serde_json::Deserializer::from_str(rest.trim_start_matches('['));
        stream.into_iter().next()?.ok()
    })
}

/// The content of a request, without credentials.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Payload {
    pub headers: Vec<(String, String)>,
    pub query: String,
    /// The body, if it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// The body in base64, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_base64: Option<String>,
}

impl Payload {
    #[must_use]
    pub fn of(event: &Event) -> Self {
        // JSON takes six bytes for most control characters.
        let is_binary = |byte: &u8| *byte < b' ' && !byte.is_ascii_whitespace();
        let text = std::str::from_utf8(&event.body).ok();
        let text = text.filter(|_| !event.body.iter().any(is_binary));
        let headers = event.headers.pairs();
        Self {
            headers: headers
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
            query: event.query.to_string(),
            body_base64: text.is_none().then(|| BASE64_STANDARD.encode(&event.body)),
            body: text.map(str::to_owned),
        }
    }

    /// Returns the bytes of the body. `None`: there is none, or it is no base64.
    #[must_use]
    pub fn body_bytes(&self) -> Option<Vec<u8>> {
        let decoded = || BASE64_STANDARD.decode(self.body_base64.as_ref()?).ok();
        self.body.clone().map(String::into_bytes).or_else(decoded)
    }
}

/// Checks the name of a run, which becomes the value of a header.
pub fn parse_run_name(name: &str) -> Result<String, &'static str> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if (1..=64).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(name.to_owned());
    }
    Err("the name of a run has 1 to 64 letters, digits, dots, dashes and underscores")
}
