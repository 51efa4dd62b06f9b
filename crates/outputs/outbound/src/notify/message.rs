//! Builds the request by which a receiver gets Observations. It does no I/O.

use bytes::Bytes;
use delivery::{
    Item, MessageContent,
    formats::{self, ChatStyle},
};
use http::{Request, header::CONTENT_TYPE};
use secrecy::ExposeSecret as _;
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use crate::target::{SignedRequest, Target, errors::cannot_build};
use api::{annotations::HOPS_HEADER, receiver::ReceiverSpec};
use decide::{forward::WEBHOOK_ID_HEADER, text::clip};
use reports::outgoing::NotSent;

/// Longest key of an incident that PagerDuty takes, in characters.
const MAX_INCIDENT_KEY: usize = 255;

impl Target {
    pub(super) fn resend_since(&self) -> Option<&str> {
        self.spec.resend_since()
    }

    pub(super) fn is_chat(&self) -> bool {
        self.spec.receiver().is_some_and(ReceiverSpec::is_chat)
    }

    /// Returns the key of an Observation's incident, if the receiver is PagerDuty.
    pub(super) fn incident_key(&self, item: &Item) -> Option<String> {
        let prefix = self.key_prefix.as_ref()?;
        let key = self.rules.incident_key(item, Some(prefix));
        // A key within PagerDuty's limit must stay unchanged, since an incident may be open under it.
        let is_long = key.chars().nth(MAX_INCIDENT_KEY).is_some();
        Some(if is_long {
            clip(&key, MAX_INCIDENT_KEY)
        } else {
            key
        })
    }

    /// Builds and signs the HTTP request for a message. `now` is the time of its signature, in Unix seconds. The hop
    /// count is one more than that of its Observations, which lets Destinations stop forwarding loops.
    pub(super) fn request(
        &self,
        content: &MessageContent,
        now: i64,
        style: ChatStyle<'_>,
    ) -> Result<SignedRequest, NotSent> {
        let (content_type, body) = self.body(content, style)?;
        let id = message_id(content);
        let hops = content.items.iter().map(Item::hops).max();
        let request = Request::post(&self.uri)
            .header(CONTENT_TYPE, content_type)
            .header(WEBHOOK_ID_HEADER, &id)
            .header(HOPS_HEADER, hops.unwrap_or_default().saturating_add(1))
            .body(body)
            .map_err(cannot_build)?;
        self.sign(request, &id, now)
    }

    /// Returns a request's media type and body.
    fn body(
        &self,
        content: &MessageContent,
        style: ChatStyle<'_>,
    ) -> Result<(&'static str, Bytes), NotSent> {
        const JSON: &str = "application/json";
        let message = match (self.spec.receiver(), content.items.as_slice()) {
            (Some(ReceiverSpec::Webhook(_)), [item]) if let Some(body) = self.rules.body(item) => {
                return Ok((JSON, body.map_err(cannot_build)?.into()));
            }
            (Some(ReceiverSpec::Webhook(webhook)), items) => {
                let is_list = webhook.batch.is_some();
                let content_type = if is_list {
                    "application/cloudevents-batch+json"
                } else {
                    "application/cloudevents+json"
                };
                let events = formats::cloud_events(items, is_list);
                return Ok((content_type, events.map_err(cannot_build)?));
            }
            (Some(ReceiverSpec::PagerDuty(_)), [item])
                if let Some(key) = self.incident_key(item) =>
            {
                let incident = (&*key, self.rules.resolves(item));
                formats::pager_duty(item, self.secret.expose_secret(), incident, style)
            }
            (Some(ReceiverSpec::Teams(_)), _) => formats::teams(content, style),
            (Some(ReceiverSpec::Slack(_)), _) => formats::slack(content, style),
            (Some(ReceiverSpec::PagerDuty(_) | ReceiverSpec::Forward(_)) | None, _) => {
                return Err(cannot_build(
                    "this receiver doesn't take these Observations",
                ));
            }
        };
        Ok((JSON, message.to_string().into()))
    }
}

/// Returns the id by which the receiver recognizes a repeated message: a new Observation's UID, or a hash of all ids.
/// The id of a change has a full stop, which Standard Webhooks forbid in this header.
fn message_id(content: &MessageContent) -> String {
    match content.items.as_slice() {
        [item] if item.changed_at().is_none() => item.news_id(),
        items => hash_to_uuid(&items.iter().map(Item::news_id).collect::<String>()).to_string(),
    }
}

/// Returns the first 16 bytes of a text's SHA-256 as a UUID.
pub(super) fn hash_to_uuid(text: &str) -> Uuid {
    let hash = Sha256::digest(text);
    let (halves, _) = hash.as_chunks::<16>();
    Uuid::from_bytes(halves.first().copied().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::target::tests::target;

    #[test]
    fn long_keys_of_incidents_stay_different() {
        let pager =
            json!({ "secretRef": { "name": "pager" }, "key": "event.source + event.eventType" });
        let mut target = target(json!({ "pagerDuty": pager }), &[("key", "R0")]).unwrap();
        target.key_prefix = Some(delivery::KeyPrefix::Name("eu".to_owned()));
        let incident = |source: &str, event_type: &str| {
            let object = json!({ "metadata": {}, "spec": {
                "source": source, "eventType": event_type, "severity": "info",
                "category": "operations", "detectedAt": "2026-01-01T00:00:00Z",
            } });
            let item = Item::parse(object.to_string().into()).unwrap();
            target.incident_key(&item).unwrap()
        };
        let long = "x".repeat(251);
        assert_eq!(incident(&long, "1"), format!("eu/{long}1"));
        let [one, other] = ["10", "11"].map(|end| incident(&long, end));
        assert!(one != other && one.chars().count() == 255 && one.starts_with("eu/"));
    }
}
