//! Makes the notice by which a chat or PagerDuty learns that a Destination's `when` fails.
//!
//! The receiver may be a vendor's, and no filter has selected these Observations. So the notice has only their number.
//! It has the form of an Observation, so that it is queued, retried and formatted like one, but it is never stored.

use api::{Destination, destination::WhenFailed};
use jiff::Timestamp;
use serde_json::json;

use crate::notify::{Item, rules::OWN_SOURCE};

/// Beginning of a notice's UID. Those of Observations are chosen by the API server, so none can pose as a notice.
const UID_PREFIX: &str = "notice/";

impl Item {
    /// Returns the notice of the Observations that a Destination has skipped so far.
    ///
    /// # Errors
    /// The notice lacks a field that `Item` needs, which is a bug.
    pub fn when_failed_notice(
        destination: &Destination,
        failed: &WhenFailed,
        now: Timestamp,
    ) -> serde_json::Result<Self> {
        let namespace = destination
            .metadata
            .namespace
            .as_deref()
            .unwrap_or_default();
        let name = destination.metadata.name.as_deref().unwrap_or_default();
        let WhenFailed { count, since, .. } = failed;
        let noun = if *count == 1 {
            "Observation"
        } else {
            "Observations"
        };
        let notice = json!({
            "apiVersion": "zen.watcher.io/v1", "kind": "Observation",
            "metadata": {
                "namespace": namespace, "name": name, "creationTimestamp": now,
                "uid": format!("{UID_PREFIX}{since}/{count}"),
            },
            "spec": {
                "source": OWN_SOURCE, "category": "operations", "severity": "high",
                "eventType": "when_failed", "detectedAt": now,
                "resource": { "kind": "Destination", "namespace": namespace, "name": name },
                "details": {
                    "summary": format!("Destination {namespace}/{name} has skipped {count} {noun}, because its filter `when` fails"),
                    "since": since,
                    "command": format!("kubectl -n {namespace} describe destination {name}"),
                },
            },
        });
        Self::parse(notice.to_string().into())
    }

    /// Returns whether this is a notice that `when` fails, and no stored Observation.
    #[must_use]
    pub fn is_when_failed_notice(&self) -> bool {
        self.metadata.uid.starts_with(UID_PREFIX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::{MessageContent, Rules, sample_item};

    fn destination(name: &str) -> Destination {
        let pager = json!({ "secretRef": { "name": "a" }, "key": "'own'", "resolveIf": "true" });
        let spec = serde_json::from_value(json!({ "pagerDuty": pager })).unwrap();
        Destination::new(name, spec)
    }

    fn notice(name: &str, count: i64) -> Item {
        let failed = WhenFailed {
            count,
            last: "team/private".to_owned(),
            error: "private".to_owned(),
            ..WhenFailed::default()
        };
        Item::when_failed_notice(&destination(name), &failed, Timestamp::UNIX_EPOCH).unwrap()
    }

    #[test]
    fn a_notice_has_the_count_and_no_content() {
        let notice = notice("pager", 12);
        let spec = notice.observation().unwrap().spec;
        assert!(spec.details["summary"].to_string().contains("skipped 12 "));
        assert!(!String::from_utf8_lossy(&notice.body).contains("private"));
    }

    #[test]
    fn a_destinations_notices_are_one_incident_whatever_its_expressions_say() {
        let rules = Rules::new(&destination("pager").spec).unwrap();
        let key = |name, count| rules.incident_key(&notice(name, count), None);
        assert_eq!(key("pager", 1), key("pager", 2));
        assert_ne!(key("pager", 1), key("other", 1));
        assert!(!rules.resolves(&notice("pager", 1)));
    }

    #[test]
    fn no_flood_pushes_a_notice_out_of_a_chats_message() {
        let critical = |number: u32| {
            sample_item(json!({ "/spec/severity": "critical", "/spec/source": number.to_string() }))
        };
        let mut content = MessageContent::default();
        (0..30).for_each(|number| content.add(critical(number)));
        content.add(notice("chat", 1));
        (30..60).for_each(|number| content.add(critical(number)));
        while content.shrink() {}
        assert!(content.items[0].is_when_failed_notice());
    }
}
