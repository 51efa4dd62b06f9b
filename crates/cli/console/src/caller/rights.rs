//! Finds out what a caller may do, so that the page can say why a view or a button is missing.

use std::{
    collections::HashMap,
    time::{Duration, Instant},
};

use axum::http::StatusCode;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{Caller, Kind};
use crate::answer::ApiError;
use api::GROUP;
use command::Failure;
use locate::session::is_allowed;

/// Time for which a permission is believed. A view asks every 5 s, so a removed right ends within five minutes.
const ALLOWED_FOR: Duration = Duration::from_secs(290);

/// Time for which a refusal is believed. It is short, since somebody may be waiting for a right.
const REFUSED_FOR: Duration = Duration::from_secs(30);

/// Longest wait for a review, which the API server answers from memory.
const REVIEW_TIMEOUT: Duration = Duration::from_secs(8);

/// Maximum number of a caller's verdicts, each of less than 400 bytes. Beyond it, all are forgotten.
const MAX_VERDICTS: usize = 8_192;

/// What the holder of a gateway's token may read with the gateway's account.
const READ_BY_GATEWAYS: [&str; 4] = [
    "ingestors",
    "destinations",
    "remediationrules",
    "leases.coordination.k8s.io",
];

/// Each verdict by namespace, verb and resource, with the end of its validity.
#[derive(Debug, Default)]
pub(super) struct Reviews(Mutex<HashMap<[String; 3], (bool, Instant)>>);

impl Caller {
    /// Like [`Self::review`], but what can't be found out counts as forbidden.
    pub async fn may(&self, namespace: &str, verb: &str, resource: &str) -> bool {
        let verdict = self.review(namespace, verb, resource).await;
        verdict.unwrap_or_default()
    }

    /// Like [`Self::review`], but a refusal is the error 403, which says what the caller lacks.
    pub async fn require(
        &self,
        namespace: &str,
        verb: &str,
        resource: &str,
    ) -> Result<(), ApiError> {
        if self.review(namespace, verb, resource).await? {
            return Ok(());
        }
        let name = &self.name;
        let detail = match (&self.kind, namespace) {
            (Kind::Gateway { .. }, _) => {
                format!("a gateway's page may not {verb} {resource}: use `zen-fabric ui`")
            }
            (_, "") => format!("{name} may not {verb} {resource} in all namespaces"),
            (_, _) => format!(
                "{name} may not {verb} {resource} in the namespace {namespace}: ask its admin for a RoleBinding"
            ),
        };
        Err(ApiError::new(StatusCode::FORBIDDEN, detail))
    }

    /// Returns whether the caller may do this. An empty `namespace` means all. `resource` is written as for kubectl,
    /// `PLURAL[.GROUP][/SUBRESOURCE]`, and without a group is one of ours.
    pub async fn review(
        &self,
        namespace: &str,
        verb: &str,
        resource: &str,
    ) -> Result<bool, Failure> {
        if let Kind::Gateway { .. } = self.kind {
            return Ok(matches!(verb, "get" | "list") && READ_BY_GATEWAYS.contains(&resource));
        }
        let key = [namespace, verb, resource].map(str::to_owned);
        let now = self.clock().instant();
        let known = self.reviews.0.lock().get(&key).copied();
        if let Some((verdict, _)) = known.filter(|(_, until)| now < *until) {
            return Ok(verdict);
        }
        let asking = is_allowed(&self.api, attributes(namespace, verb, resource));
        let verdict = match tokio::time::timeout(REVIEW_TIMEOUT, asking).await {
            // The API of `dev` has neither permissions nor reviews.
            Ok(Err(failure)) if failure.cause.code() == Some(404) && self.kind != Kind::Hosted => {
                true
            }
            Ok(verdict) => verdict?,
            Err(_elapsed) => {
                return Err(format!(
                    "the API server hasn't said within {REVIEW_TIMEOUT:?} whether you may {verb} {resource}"
                )
                .into());
            }
        };
        let mut verdicts = self.reviews.0.lock();
        if verdicts.len() >= MAX_VERDICTS {
            verdicts.clear();
        }
        let until = now + if verdict { ALLOWED_FOR } else { REFUSED_FOR };
        verdicts.insert(key, (verdict, until));
        Ok(verdict)
    }

    /// Forgets the verdicts for a namespace, as after the API server has refused what one of them allowed.
    pub fn forget_rights(&self, namespace: &str) {
        let mut verdicts = self.reviews.0.lock();
        verdicts.retain(|[reviewed, ..], _| reviewed != namespace);
    }
}

fn attributes(namespace: &str, verb: &str, resource: &str) -> Value {
    let (resource, subresource) = resource.split_once('/').unwrap_or((resource, ""));
    let (resource, group) = resource.split_once('.').unwrap_or((resource, GROUP));
    json!({
        "namespace": namespace, "verb": verb, "group": group, "resource": resource, "subresource": subresource,
    })
}
