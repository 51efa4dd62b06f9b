//! The JSON that the admin server's guarded routes exchange with their callers.

use std::{collections::BTreeSet, fmt, str::FromStr};

use serde::{Deserialize, Serialize};

use base::{LetterId, Position, RecordId};
use http::StatusCode;
use journal::{LetterSummary, Tally};
use ops::admin_port::ErrorResponse;

/// Name of a dead letter: `log/position/index`, where `log` is the journal's id in hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LetterName(pub LetterId);

/// Error for a text that is no name of a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not the id of a dead letter: write log/position/index, such as 7f3a0c11/4711/0")]
pub struct NoLetterName(pub String);

impl fmt::Display for LetterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.0.record, self.0.index)
    }
}

impl FromStr for LetterName {
    type Err = NoLetterName;

    fn from_str(text: &str) -> Result<Self, NoLetterName> {
        parse_name(text).ok_or_else(|| NoLetterName(text.to_owned()))
    }
}

/// Parses the name of a dead letter, such as `7f3a0c11/4711/0`: the journal's id in hex, the event's position in that
/// journal, and the index of the failed item within the event.
fn parse_name(text: &str) -> Option<LetterName> {
    let (record, index) = text.rsplit_once('/')?;
    Some(LetterName(LetterId {
        record: parse_record_id(record)?,
        index: index.parse().ok()?,
    }))
}

/// Parses `log/position`, such as `7f3a0c11/4711`.
#[must_use]
pub fn parse_record_id(text: &str) -> Option<RecordId> {
    let (log, position) = text.split_once('/').filter(|(log, _)| log.len() == 8)?;
    Some(RecordId {
        log: base::parse_journal_id(log)?,
        position: Position(position.parse().ok()?),
    })
}

/// An Ingestor in an answer: its UID, and its name if that is known.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Whose {
    pub uid: String,
    /// `namespace/name`; absent if the Ingestor was deleted and its name isn't known any more.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
}

/// A dead letter without the event's content.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Name of the dead letter, `log/position/index`; see [`LetterName`].
    pub id: String,
    pub ingestor: Whose,
    /// Name of the Destination, in the Ingestor's namespace, that didn't get the event. Absent: it made no Observation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub destination: Option<String>,
    /// Reason why the event is a dead letter: one stable word, such as `KeyReused`.
    pub reason: String,
    /// Explanation of the failure, and of what to do. Teams get it only from the level `payloads` on.
    #[serde(default)]
    pub message: String,
    /// When the event became a dead letter, RFC 3339.
    pub at: String,
    /// When the event was accepted, RFC 3339.
    pub accepted_at: String,
    pub event_id: String,
    pub replayed: bool,
    pub body_bytes: usize,
}

/// A page of dead letters, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Page {
    pub items: Vec<Summary>,
    /// Name of the last dead letter on this page, after which the next page begins. Absent: this is the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// A dead letter with its event.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Detail {
    #[serde(flatten)]
    pub summary: Summary,
    /// The request's headers, without credentials.
    pub headers: Vec<(String, String)>,
    pub query: String,
    /// Body of the event, if it is text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body: Option<String>,
    /// Body of the event in base64, if it is not text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub body_base64: Option<String>,
}

/// Answer to a request that replays a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Replayed {
    /// Position in the journal of the event that was appended for the replay, as `log/position`.
    pub record: String,
    /// Id under which the replayed event is processed.
    pub event_id: String,
}

/// Answer to a team that replays a dead letter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplayedOne {
    #[serde(flatten)]
    pub replayed: Replayed,
    /// Why the event may become a dead letter again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
}

/// Body of a request to replay several dead letters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct BatchReplay {
    pub ids: Vec<String>,
    /// Replays also those that were replayed before.
    pub force: bool,
    /// Name of the Destination that gets forwarded events instead of their own, in the same namespace.
    pub to: Option<String>,
}

/// Answer to a [`BatchReplay`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BatchReplayed {
    /// The result for each of the first ids, or why it was refused. The caller asks again for the others.
    pub results: Vec<Result<Replayed, String>>,
    pub warnings: BTreeSet<String>,
}

/// Body of a request to delete the waiting events and the dead letters of a Destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Discard {
    /// The Destination's `namespace/name`.
    pub destination: String,
    /// [`Discarded::up_to`] of an earlier answer. Absent: nothing is deleted, and the answer says what would be.
    #[serde(default)]
    pub up_to: Option<u64>,
    /// Keeps the waiting events.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dead_letters_only: bool,
}

/// Answer to a [`Discard`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Discarded {
    pub events: u64,
    /// Number of dead letters that nobody had replayed.
    pub dead_letters: u64,
    /// Number of the other dead letters.
    #[serde(default)]
    pub replayed_dead_letters: u64,
    /// Position in the journal of the newest event that is meant. Events that come later stay. With
    /// [`Discard::dead_letters_only`], the time of the newest dead letter in Unix milliseconds.
    pub up_to: u64,
    /// False if the caller must repeat the request for the rest.
    pub is_complete: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct IngestorTally {
    pub ingestor: Whose,
    /// Counts of the Ingestor's events by their outcome.
    pub tally: Tally,
    /// Size in bytes of the Ingestor's events in the journal that no core has finished yet.
    pub share_used: u64,
    /// Maximum size in bytes of the Ingestor's unfinished events in the journal.
    pub share_limit: u64,
}

/// Numbers of events of all Ingestors, taken at one moment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Tallies {
    /// Id of the gateway's journal, in hexadecimal.
    pub log: String,
    pub items: Vec<IngestorTally>,
    pub total: Tally,
}

/// Why a withheld copy isn't queued.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotSelected {
    #[error("`when` is false for it, so it isn't sent, and counts as cancelled")]
    False,
    /// It stays a dead letter.
    #[error("{0}")]
    NoAnswer(String),
}

impl From<NoLetterName> for ErrorResponse {
    fn from(error: NoLetterName) -> Self {
        Self(StatusCode::BAD_REQUEST, error.to_string())
    }
}

impl From<NotSelected> for ErrorResponse {
    fn from(why: NotSelected) -> Self {
        Self(StatusCode::CONFLICT, why.to_string())
    }
}

impl Summary {
    /// Converts the journal's summary of a dead letter to the admin port's JSON form. `ingestor` has the UID and name
    /// of its Ingestor, and `at` is the time of the failure.
    #[must_use]
    pub fn new(dead_letter: LetterSummary, ingestor: Whose) -> Self {
        let failure = dead_letter.letter;
        let queue = dead_letter.ingestor.split_forward_queue();
        Self {
            id: LetterName(dead_letter.id).to_string(),
            ingestor,
            destination: queue.map(|(_, name)| name.to_owned()),
            reason: failure.reason.as_ref().to_owned(),
            message: failure.message,
            at: rfc3339(dead_letter.at),
            accepted_at: rfc3339(dead_letter.accepted_at),
            event_id: dead_letter.event_id.as_ref().to_owned(),
            replayed: dead_letter.replayed,
            body_bytes: dead_letter.body_bytes,
        }
    }
}

fn rfc3339(at: base::Millis) -> String {
    jiff::Timestamp::from_millisecond(at.0)
        .map_or_else(|_out_of_range| at.0.to_string(), |at| at.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_read_as_it_is_written() {
        let text = "7f3a0c11/4711/2";
        let name: LetterName = text.parse().unwrap();
        assert_eq!(name.0.record.log, base::LogId(0x7f3a_0c11));
        assert_eq!(name.to_string(), text);
        for wrong in [
            "",
            "7f3a0c11",
            "7f3a0c11/1",
            "7f3a0c11/1/2/3",
            "zzzzzzzz/1/2",
            "1/1/1",
            "7f3a0c11/-1/2",
        ] {
            assert!(wrong.parse::<LetterName>().is_err(), "{wrong}");
        }
    }
}
