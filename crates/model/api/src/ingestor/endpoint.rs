//! Finds out from the statuses of Ingestors whether their webhook endpoints accept events.

use kube::ResourceExt as _;

use super::{Ingestor, IngestorStatus};
use crate::condition::{ConditionType, Reason};

/// State of an Ingestor's webhook endpoint, derived from the Ingestor's status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// The Ingestor's namespace.
    pub namespace: String,
    /// The Ingestor's name.
    pub ingestor: String,
    /// True if the webhook endpoint has ever accepted an event.
    pub has_accepted: bool,
    /// State of the webhook endpoint.
    pub state: State,
}

/// State of a webhook endpoint, which accepts events only if it is open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum State {
    /// The webhook endpoint accepts events.
    Open,
    /// No gateway has loaded the Ingestor yet.
    Pending,
    /// The webhook endpoint refuses every event.
    Closed {
        /// `reason` of the Ingestor's condition that says why events are refused, such as `BacklogFull`.
        reason: String,
        /// `message` of the Ingestor's condition that says why events are refused.
        message: String,
    },
}

impl Endpoint {
    /// Returns the state of an Ingestor's webhook endpoint; `None` if the Ingestor has no endpoint or is disabled.
    #[must_use]
    pub fn of(ingestor: &Ingestor) -> Option<Self> {
        if !ingestor.spec.enabled || ingestor.spec.source.webhook.is_none() {
            return None;
        }
        let status = ingestor.status.as_ref();
        let counters = status.and_then(|status| status.counters);
        Some(Self {
            namespace: ingestor.namespace().unwrap_or_default(),
            ingestor: ingestor.name_any(),
            has_accepted: counters.is_some_and(|counters| counters.accepted > 0),
            state: status.map_or(State::Pending, endpoint_state),
        })
    }
}

/// Derives the endpoint's state from the Ingestor's conditions: it is closed if it isn't ready, or its backlog is full.
fn endpoint_state(status: &IngestorStatus) -> State {
    let find = |kind: ConditionType| {
        let mut conditions = status.conditions.iter();
        conditions.find(|condition| condition.type_ == kind.as_str())
    };
    let ready = find(ConditionType::Ready);
    let degraded = find(ConditionType::Degraded);
    let backlog_full = degraded.filter(|degraded| degraded.reason == Reason::BacklogFull.as_str());
    match ready
        .filter(|ready| ready.status == "False")
        .or(backlog_full)
    {
        Some(cause) => State::Closed {
            reason: cause.reason.clone(),
            message: cause.message.clone(),
        },
        None if ready.is_some_and(|ready| ready.status == "True") => State::Open,
        None => State::Pending,
    }
}

/// Returns the webhook endpoints that refuse all events and need attention. If any endpoint accepts events, a
/// refusing one that has never accepted an event is left out: perhaps its setup isn't finished.
#[must_use]
pub fn refusing_endpoints(mut endpoints: Vec<Endpoint>) -> Vec<Endpoint> {
    let is_any_open = endpoints
        .iter()
        .any(|endpoint| endpoint.state == State::Open);
    endpoints.retain(|endpoint| {
        matches!(endpoint.state, State::Closed { .. }) && (endpoint.has_accepted || !is_any_open)
    });
    endpoints
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::ingestor::test_ingestor;

    fn endpoint(name: &str, accepted: i64, ready: (&str, &str), degraded: &str) -> Endpoint {
        let condition = |kind: &str, status: &str, reason: &str| {
            json!({
                "type": kind, "status": status, "reason": reason, "message": "because",
                "lastTransitionTime": "2026-01-01T00:00:00Z",
            })
        };
        let status = json!({
            "counters": { "accepted": accepted, "observed": 0, "filtered": 0, "deduplicated": 0, "deadLettered": 0 },
            "conditions": [condition("Ready", ready.0, ready.1), condition("Degraded", "True", degraded)],
        });
        let source = json!({ "webhook": { "auth": [] } });
        Endpoint::of(&test_ingestor(name, &source, &status)).unwrap()
    }

    fn names(all: &[Endpoint]) -> Vec<&str> {
        all.iter().map(|one| &*one.ingestor).collect()
    }

    #[test]
    fn new_closed_endpoint_counts_only_if_none_is_open() {
        let open = endpoint("open", 1, ("True", "AsExpected"), "DeadLetters");
        let full = endpoint("full", 1, ("True", "AsExpected"), "BacklogFull");
        let shut = endpoint("shut", 1, ("False", "SecretForbidden"), "AsExpected");
        let new = endpoint("new", 0, ("False", "SecretMissing"), "AsExpected");
        let pending = endpoint("pending", 1, ("Unknown", "Pending"), "AsExpected");
        let closed = vec![full, shut, new, pending];
        let all = [vec![open], closed.clone()].concat();
        assert_eq!(names(&refusing_endpoints(all)), ["full", "shut"]);
        assert_eq!(names(&refusing_endpoints(closed)), ["full", "shut", "new"]);
    }
}
