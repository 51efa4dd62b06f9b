//! Lets tests plan failures of the embedded API, such as a real API server has when things go wrong.
//!
//! While no faults are planned, they cost one atomic read for each request.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use parking_lot::Mutex;
use serde_json::json;

use super::refusal::Refusal;

const TIMED_OUT: &str =
    "Timeout: request did not complete within requested timeout - context deadline exceeded";

/// Kind of API request that a fault can match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verb {
    /// Reads one object.
    Get,
    /// Reads all objects of a resource that a selector matches.
    List,
    /// Follows the changes of a resource.
    Watch,
    /// The request creates an object.
    Create,
    /// Replaces an object.
    Update,
    /// Changes part of an object.
    Patch,
    /// Deletes one object.
    Delete,
    /// Deletes all objects of a resource that a selector matches.
    DeleteCollection,
}

/// Selects API requests that are to fail in a test. A field that is `None` matches every request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RequestMatcher {
    /// Verb of the requests that are to fail.
    pub verb: Option<Verb>,
    /// Plural name of the resource in the requests that are to fail.
    pub resource: Option<String>,
    /// Name of the object in the requests that are to fail. For a create it is the name in the body.
    pub name: Option<String>,
}

/// Way in which a test makes an API request fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The request fails with 409 and the reason Conflict, and nothing is changed. A real API server may answer so
    /// even to a create, if it can't update a `ResourceQuota` because of another write.
    Conflict,
    /// The request fails with 429 and a `Retry-After` of this duration. Nothing is changed.
    TooManyRequests(Duration),
    /// The request fails with 500. Nothing is changed.
    InternalError,
    /// The request fails with 504. Nothing is changed.
    Timeout,
    /// The request fails with 403, as under a policy or a wrong role. Nothing is changed.
    Forbidden,
    /// The request fails with 422, as under a policy or an older CRD. Nothing is changed.
    Invalid,
    /// The client gets no answer for as long as it waits. Nothing is changed.
    Silence,
    /// The request is carried out, and the connection breaks before the answer.
    AnswerLost,
    /// The request is carried out after this delay, as by an overloaded server.
    Slow(Duration),
}

#[derive(Debug)]
struct PlannedFault {
    filter: RequestMatcher,
    fault: Fault,
    remaining: usize,
}

/// Makes chosen API requests fail, for tests. Clones share the list of planned failures.
#[derive(Clone, Debug, Default)]
pub struct Faults {
    plans: Arc<Mutex<Vec<PlannedFault>>>,
    plan_count: Arc<AtomicUsize>,
}

impl RequestMatcher {
    /// Selects all API requests with this verb, so that a test can make them fail.
    #[must_use]
    pub fn verb(verb: Verb) -> Self {
        Self {
            verb: Some(verb),
            ..Self::default()
        }
    }

    /// Narrows the selected requests to one resource, given by its plural name.
    #[must_use]
    pub fn resource(mut self, plural: impl Into<String>) -> Self {
        self.resource = Some(plural.into());
        self
    }

    /// Limits the requests that are to fail to those for the object with this name.
    #[must_use]
    pub fn name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }

    /// Returns whether an API request matches. A field that is not set matches every request.
    fn matches(&self, verb: Verb, resource: &str, name: &str) -> bool {
        let accepts = |wanted: Option<&str>, actual| wanted.is_none_or(|wanted| wanted == actual);
        self.verb.is_none_or(|wanted| wanted == verb)
            && accepts(self.resource.as_deref(), resource)
            && accepts(self.name.as_deref(), name)
    }
}

impl Faults {
    /// Injects `fault` into the next `count` API requests that match `on`. If several plans match, the oldest applies.
    pub fn plan(&self, count: usize, on: RequestMatcher, fault: Fault) {
        if count == 0 {
            return;
        }
        let mut plans = self.plans.lock();
        plans.push(PlannedFault {
            filter: on,
            fault,
            remaining: count,
        });
        self.plan_count.store(plans.len(), Ordering::Release);
    }

    /// Cancels all planned failures of API requests.
    pub fn clear(&self) {
        let mut plans = self.plans.lock();
        plans.clear();
        self.plan_count.store(0, Ordering::Release);
    }

    /// Returns how many of the planned failures haven't happened yet.
    #[must_use]
    pub fn pending(&self) -> usize {
        let plans = self.plans.lock();
        plans.iter().map(|plan| plan.remaining).sum()
    }

    /// Returns the oldest planned fault that matches a request, and counts it as used.
    pub(super) fn take(&self, verb: Verb, resource: &str, name: &str) -> Option<Fault> {
        if self.plan_count.load(Ordering::Acquire) == 0 {
            return None;
        }
        let mut plans = self.plans.lock();
        let matched = plans
            .iter_mut()
            .find(|plan| plan.filter.matches(verb, resource, name))?;
        matched.remaining = matched.remaining.saturating_sub(1);
        let fault = matched.fault;
        plans.retain(|plan| plan.remaining > 0);
        self.plan_count.store(plans.len(), Ordering::Release);
        drop(plans);
        Some(fault)
    }
}

impl Fault {
    /// Returns the error response for this injected fault, or `None` if the fault only delays, withholds (`Silence`) or
    /// loses the response. The word "planned" in a message marks the error as injected by a test.
    pub(super) fn error_response(self, resource: &str, name: &str) -> Option<Refusal> {
        let object = format!("{resource} {name:?}");
        let (code, reason, message) = match self {
            Self::Conflict => {
                let message =
                    format!("Operation cannot be fulfilled on {object}: please try again");
                let details = json!({"name": name, "kind": resource});
                return Some(Refusal::plain(409, "Conflict", message).with_details(details));
            }
            Self::TooManyRequests(wait) => return Some(Refusal::too_many_requests(wait.as_secs())),
            Self::InternalError => return Some(Refusal::internal("planned")),
            Self::Timeout => (504, "Timeout", TIMED_OUT.to_owned()),
            Self::Forbidden => (403, "Forbidden", format!("{object} is forbidden: planned")),
            Self::Invalid => (422, "Invalid", format!("{object} is invalid: planned")),
            Self::Silence | Self::AnswerLost | Self::Slow(_) => return None,
        };
        Some(Refusal::plain(code, reason, message))
    }
}
