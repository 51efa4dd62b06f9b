//! Creates the conditions of statuses, and converts the times in them. It does no I/O.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};

use crate::kstatus::{self, Rollout};
use api::{condition::ConditionType, destination::DestinationReason};
use base::Millis;

/// Longest message of a condition that is written, in bytes. A condition's message may have 32,768 characters.
const MAX_MESSAGE_BYTES: usize = 4_096;

/// Rounds a time down to the second, as the Kubernetes API writes times.
pub fn to_timestamp(at: Millis) -> Timestamp {
    Timestamp::from_second(at.0.div_euclid(1_000)).unwrap_or(Timestamp::UNIX_EPOCH)
}

pub fn parse_time(text: &str) -> Option<Millis> {
    let time: Timestamp = text.parse().ok()?;
    Some(Millis(time.as_millisecond()))
}

/// Returns when an object was created; 1970 if its metadata don't say so.
pub(crate) fn created_at(meta: &ObjectMeta) -> Millis {
    let created = meta.creation_timestamp.as_ref();
    Millis(created.map_or(0, |at| at.0.as_millisecond()))
}

/// Returns the end of a message about a receiver's failure. A status has no text of a response, so it says where that is.
#[must_use]
pub fn response_advice(reason: &str, namespace: &str, destination: &str) -> String {
    if reason != DestinationReason::ReceiverFails.as_str()
        && reason != DestinationReason::ReceiverRefuses.as_str()
    {
        return String::new();
    }
    format!(". `zen-fabric describe destination {destination} -n {namespace}` shows the response")
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConditionState {
    /// `None` stands for the status `Unknown`.
    pub is_true: Option<bool>,
    pub reason: String,
    pub message: String,
}

impl ConditionState {
    pub fn new(is_true: bool, reason: &str, message: impl Into<String>) -> Self {
        Self {
            is_true: Some(is_true),
            reason: reason.to_owned(),
            message: message.into(),
        }
    }

    /// Returns a state with the status `True`.
    pub(crate) fn ok(reason: impl AsRef<str>, message: impl Into<String>) -> Self {
        Self::new(true, reason.as_ref(), message)
    }

    /// Returns a state with the status `False`.
    pub(crate) fn not_ok(reason: impl AsRef<str>, message: impl Into<String>) -> Self {
        Self::new(false, reason.as_ref(), message)
    }

    /// Returns the Kubernetes condition. It keeps the transition time from `old` if its status is unchanged.
    pub fn to_condition(
        &self,
        kind: ConditionType,
        old: &[Condition],
        generation: Option<i64>,
        now: Millis,
    ) -> Condition {
        self.to_named_condition(kind.as_str(), old, generation, now)
    }

    /// Like [`ConditionState::to_condition`], for a type that [`ConditionType`] doesn't have.
    pub fn to_named_condition(
        &self,
        kind: &str,
        old: &[Condition],
        generation: Option<i64>,
        now: Millis,
    ) -> Condition {
        let status = match self.is_true {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };
        let end = self.message.floor_char_boundary(MAX_MESSAGE_BYTES);
        let is_unchanged = |old: &&Condition| old.type_ == kind && old.status == status;
        let unchanged = old.iter().find(is_unchanged);
        let transition = unchanged.map(|old| old.last_transition_time.0);
        Condition {
            type_: kind.to_owned(),
            status: status.to_owned(),
            reason: self.reason.clone(),
            message: self.message.get(..end).unwrap_or_default().to_owned(),
            observed_generation: generation,
            last_transition_time: Time(transition.unwrap_or_else(|| to_timestamp(now))),
        }
    }
}

/// Returns `Accepted`, `Ready`, and the condition of [`kstatus`] if one applies. Each keeps its transition time from
/// `old` if its status is the same.
pub(crate) fn standard_conditions(
    accepted: &ConditionState,
    ready: &ConditionState,
    rollout: Rollout,
    old: &[Condition],
    generation: Option<i64>,
    now: Millis,
) -> Vec<Condition> {
    let mut conditions = vec![
        accepted.to_condition(ConditionType::Accepted, old, generation, now),
        ready.to_condition(ConditionType::Ready, old, generation, now),
    ];
    conditions.extend(kstatus::condition(&conditions, rollout, old, now));
    conditions
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_message_is_truncated() {
        let state = ConditionState::not_ok("Refused", "ä".repeat(40_000));
        let condition = state.to_condition(ConditionType::Ready, &[], None, Millis(0));
        assert_eq!(condition.message.len(), MAX_MESSAGE_BYTES);
    }
}
