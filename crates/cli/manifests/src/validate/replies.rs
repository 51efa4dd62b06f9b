//! Finds settings with which a sender gets no reply, or a command runs twice.

use serde_json::Value;

use super::{Complaint, documents::Document, error, lints::Accepted, warning};
use crate::objects::kind;
use api::{duration, ingestor::Webhook};

/// Seconds for which Slack waits for a response.
const SLACK_DEADLINE: u64 = 3;

const FIELD: &str = "spec.source.webhook.reply";

pub(super) fn lint<'a>(
    accepted: &[Accepted<'a>],
    documents: &[Document],
) -> Vec<(&'a Document, Complaint)> {
    let mut complaints = Vec::new();
    for Accepted { document, ingestor } in accepted {
        let Some(webhook) = &ingestor.spec.source.webhook else {
            continue;
        };
        let faults = [
            null_reply(&document.object),
            late_for_slack(webhook),
            destination_fault(webhook, &document.object, documents),
        ];
        complaints.extend(faults.into_iter().flatten().map(|fault| (*document, fault)));
    }
    complaints
}

fn null_reply(ingestor: &Value) -> Option<Complaint> {
    let is_null = ingestor.pointer("/spec/source/webhook/reply")?.is_null();
    is_null.then(|| {
        warning(
            FIELD,
            "has no value, which turns replies off: write `reply: {}`",
        )
    })
}

fn late_for_slack(webhook: &Webhook) -> Option<Complaint> {
    let text = webhook.response.timeout.as_deref()?;
    let seconds = match duration::parse(text) {
        Ok(whole) => whole.as_secs(),
        Err(_) if let Some(millis) = text.strip_suffix("ms") => millis.parse::<u64>().ok()? / 1_000,
        Err(_) => text.split_once('.')?.0.parse().ok()?,
    };
    let is_slack = webhook.auth.iter().any(|entry| entry.slack.is_some());
    let why = "is too long for Slack, which gives up after 3 s: set 2.5s or less";
    (is_slack && seconds >= SLACK_DEADLINE)
        .then(|| warning("spec.source.webhook.response.timeout", why))
}

/// Checks the Destination whose reply the sender gets, if the files have it.
fn destination_fault(
    webhook: &Webhook,
    ingestor: &Value,
    documents: &[Document],
) -> Option<Complaint> {
    let name = webhook
        .reply
        .as_ref()
        .and(webhook.response.after.as_ref())?;
    let namespace = ingestor.pointer("/metadata/namespace");
    let destination = documents.iter().map(|it| &it.object).find(|it| {
        kind(it) == "Destination"
            && it
                .pointer("/metadata/name")
                .is_some_and(|it| it == name.as_str())
            && it.pointer("/metadata/namespace") == namespace
    })?;
    let Some(http) = destination.pointer("/spec/http") else {
        let why = format!(
            "the Destination {name} has no response to pass on: name one with spec.http in response.after"
        );
        return Some(error(FIELD, why));
    };
    let why = format!(
        "the Destination {name} retries a request that has failed, so a command can run several times: set its spec.http.retryOn to ConnectFailure, or to AnyFailure if that does no harm"
    );
    http.get("retryOn").is_none().then(|| warning(FIELD, why))
}
