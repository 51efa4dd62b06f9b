//! The JSON that says what became of an event at each of its Destinations.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use api::ingestor::ReplyResult;
use decide::forward::owed::TeamState;

base::with_names! {
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
    #[serde(rename_all = "lowercase")]
    pub enum Outcome: as_str {
        Sent = "sent",
        Waiting = "waiting",
        /// It became a dead letter, or its latest replay or resend did.
        Failed = "failed",
        /// It was never queued for this Destination, or was meant for none of its subscribers.
        Skipped = "skipped",
        #[default]
        #[serde(other)]
        Unknown = "unknown",
    }
}

/// One event for one Destination, or for the Ingestor's Observations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Delivery {
    pub destination: String,
    pub outcome: Outcome,
    /// The highest number of an attempt that has failed.
    pub failures: u32,
    /// The HTTP status of the latest attempt. Absent: it had no response, or none is on record.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_status: Option<u16>,
    /// The stored attempts, oldest first. Only a search by id has them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub attempts: Vec<Attempt>,
    /// The mapping's result for the event. Only a search by id has it, and only for Observations.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result: Option<String>,
    /// Id of the waiting event or of the dead letter. Only the route `undelivered` has this and the following fields.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub webhook_id: Option<String>,
    /// The dead letter's reason, or why the queue makes no attempts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Explains `reason`. Without one, it is the latest failure of any event in the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// The beginning of the receiver's response to the last attempt of this waiting event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_response: Option<String>,
    /// Earliest time of the next attempt. Absent: one is under way, or the event waits for its turn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_attempt_at: Option<Timestamp>,
    /// The state of a shared event for each team, by `namespace/name`. A search by id has all, and the route
    /// `undelivered` those that lack it.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub subscribers: BTreeMap<String, TeamState>,
    /// Who has retried or resent it, oldest first. Only a search by id has them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub changes: BTreeSet<UserChange>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UserChange {
    pub at: Timestamp,
    /// `retried` or `resent`.
    pub action: String,
    pub user: String,
}

/// One try to send an event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
#[expect(clippy::struct_excessive_bools, reason = "they are fields of the JSON")]
pub struct Attempt {
    /// It starts again at 1 after a resend, and after a restart of the gateway. A cancellation has 0.
    pub number: u32,
    pub at: Timestamp,
    /// The service's HTTP status. Absent: there was no response, or the receiver is a broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<u16>,
    pub millis: u64,
    /// The first 200 characters of the response, without secrets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<String>,
    /// Why a failed attempt has no response.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    pub webhook_id: String,
    /// True for a replay or a resend.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub resent: bool,
    /// True if the event became a dead letter with this attempt.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub gave_up: bool,
    /// True if the receiver has accepted the event with this attempt.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub sent: bool,
    /// Says whether the sender got the response. With `reply`, set after a 2xx, or once the sender has left.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reply: Option<ReplyResult>,
    /// True if that `reply` had a fallback.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub fallback: bool,
    /// The attempt's effect on the teams of a shared event, in a few words.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sharing: Option<String>,
}

impl Delivery {
    /// Returns the status and the text of the last response to a waiting event, as far as they are known.
    #[must_use]
    pub fn response_summary(&self) -> Option<String> {
        let status = self
            .last_status
            .filter(|_| self.outcome == Outcome::Waiting);
        let parts = [status.map(|it| it.to_string()), self.last_response.clone()];
        parts
            .into_iter()
            .flatten()
            .reduce(|status, text| format!("{status}: {text}"))
    }

    /// Says why the event waits or has failed: by the text of its own last response, unless its queue is on hold.
    #[must_use]
    pub fn cause(&self) -> Option<String> {
        if self.reason.is_none() && self.last_response.is_some() {
            return self.response_summary();
        }
        self.message.clone()
    }
}

impl Attempt {
    /// Returns a sentence that says what the sender got. `None`: no sender was to get this attempt's response.
    #[must_use]
    pub fn reply_summary(&self) -> Option<&'static str> {
        Some(match (self.reply?, self.fallback) {
            (ReplyResult::Passed, _) => "The sender got this reply",
            (ReplyResult::Withheld, true) => {
                "This reply was withheld, so the sender got the fallback"
            }
            (ReplyResult::Withheld, false) => {
                "This reply was withheld, so the sender got the usual response"
            }
            (_, true) if !self.sent => {
                "The sender had already got the fallback, unless its connection had ended"
            }
            (_, false) if !self.sent => "The sender had stopped waiting, and got no reply",
            (_, true) => {
                "This reply came too late. The sender got the fallback, unless its connection had ended"
            }
            (_, false) => "This reply came too late, so the sender didn't get it",
        })
    }

    /// Returns the result for people, such as `503 in 41 ms: busy`. The text is the receiver's, and untrusted.
    #[must_use]
    pub fn summary(&self) -> String {
        let result = match self.status {
            Some(status) => status.to_string(),
            None if self.sent => "stored".to_owned(),
            None => "failed".to_owned(),
        };
        let text = self.answer.as_ref().or(self.error.as_ref());
        let text = text.filter(|text| !text.is_empty());
        let text = text.map(|text| format!(": {text}")).unwrap_or_default();
        match &self.sharing {
            Some(sharing) => format!("{sharing}{text}"),
            None => format!("{result} in {} ms{text}", self.millis),
        }
    }
}
