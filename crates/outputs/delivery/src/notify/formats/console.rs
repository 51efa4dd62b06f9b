//! Makes the link from a message to the page of the console at which a person acts on it.

use api::names::{is_namespace, is_subdomain};

use super::links::Link;
use crate::notify::{Item, rules::OWN_SOURCE};

/// Beginning of the event types by which a core announces a remediation.
const REMEDIATION_EVENTS: &str = "remediation_";

const PROPOSAL_EVENT: &str = "remediation_proposed";

/// Returns the link to the remediation or Destination that an Observation reports on, or else to the Observation.
///
/// `console` is an origin. The rest of the URL is made of names of objects, so it needs no escaping.
pub(super) fn link(console: &str, item: &Item) -> Option<Link> {
    let (text, view, name) = page(item);
    let namespace = &item.metadata.namespace;
    (is_namespace(namespace) && is_subdomain(&name)).then(|| Link {
        detail: None,
        text: text.to_owned(),
        url: format!("{console}/n/{namespace}/{view}/{name}"),
    })
}

/// Returns the link's text, and the view and the name that its path has.
fn page(item: &Item) -> (&'static str, &'static str, String) {
    let own_name = || item.metadata.name.to_string();
    if let Some(name) = remediation(item) {
        let is_open_proposal = &*item.spec.event_type == PROPOSAL_EVENT && !item.is_resolved();
        let text = if is_open_proposal {
            "Review the proposal"
        } else {
            "Open the remediation"
        };
        return (text, "remediations", name.to_owned());
    }
    // The notice that `when` fails has its Destination's name, and is never stored.
    let destination = item.is_when_failed_notice().then(own_name);
    if let Some(name) = destination.or_else(|| failing_destination(item)) {
        return ("Open the Destination", "destinations", name);
    }
    let text = if item.is_finding() {
        "Open the finding"
    } else {
        "Open the Observation"
    };
    (text, "observations", own_name())
}

/// Returns whether a core has written the Observation. A mapping can choose the source, but no annotation.
fn is_own(item: &Item) -> bool {
    &*item.spec.source == OWN_SOURCE && item.metadata.annotations.ingestor_uid.is_none()
}

fn remediation(item: &Item) -> Option<&str> {
    let subject = item.metadata.annotations.subject.as_deref()?;
    let (name, _uid) = subject.split_once('/')?;
    (is_own(item) && item.spec.event_type.starts_with(REMEDIATION_EVENTS)).then_some(name)
}

fn failing_destination(item: &Item) -> Option<String> {
    if !is_own(item) || !item.is_delivery_notice() {
        return None;
    }
    let details = item.observation().ok()?.spec.details;
    Some(details.get("destination")?.as_str()?.to_owned())
}

#[cfg(test)]
mod tests {
    use api::{Destination, destination::WhenFailed};
    use jiff::Timestamp;
    use serde_json::{Value, json};

    use super::*;
    use crate::notify::{
        MessageContent,
        formats::{ChatStyle, DEFAULT_REGION, MAX_SLACK_BYTES, pager_duty, slack, teams},
        news::tests::finding,
        sample_item,
    };

    const CONSOLE: &str = "https://zen.example.com";
    const STYLE: ChatStyle<'_> = ChatStyle {
        region: DEFAULT_REGION,
        cluster: None,
        console: Some(CONSOLE),
        omits_sender_text: false,
    };

    fn announcement(event_type: &str, annotations: Value, details: Value) -> Item {
        sample_item(json!({
            "/spec/source": OWN_SOURCE, "/spec/eventType": event_type, "/spec/details": details,
            "/metadata/annotations": annotations,
        }))
    }

    fn message_of(items: Vec<Item>) -> MessageContent {
        MessageContent {
            items,
            ..MessageContent::default()
        }
    }

    fn text_and_path(item: &Item) -> Option<String> {
        let Link { text, url, .. } = link(CONSOLE, item)?;
        Some(format!("{text}: {}", url.strip_prefix(CONSOLE).unwrap()))
    }

    #[test]
    fn each_kind_of_message_leads_to_its_page() {
        let about = |event_type| {
            let details = json!({ "destination": "shipping" });
            announcement(event_type, json!({ "zen.io/subject": "fix/u9" }), details)
        };
        let spec = serde_json::from_value(json!({ "slack": { "secretRef": { "name": "a" } } }));
        let mut chat = Destination::new("chat", spec.unwrap());
        chat.metadata.namespace = Some("team".to_owned());
        let notice = Item::when_failed_notice(&chat, &WhenFailed::default(), Timestamp::UNIX_EPOCH);
        for (item, expected) in [
            (
                about("remediation_proposed"),
                "Review the proposal: /n/team/remediations/fix",
            ),
            (
                about("remediation_succeeded"),
                "Open the remediation: /n/team/remediations/fix",
            ),
            (
                about("delivery_failing"),
                "Open the Destination: /n/team/destinations/shipping",
            ),
            (
                notice.unwrap(),
                "Open the Destination: /n/team/destinations/chat",
            ),
            (
                about("source_silent"),
                "Open the Observation: /n/team/observations/one",
            ),
            (
                finding("Open", None),
                "Open the finding: /n/team/observations/one",
            ),
        ] {
            assert_eq!(text_and_path(&item).unwrap(), expected);
        }
    }

    #[test]
    fn no_text_of_a_sender_chooses_the_page() {
        let details = json!({ "destination": "shipping" });
        let mapped = json!({ "zen.io/ingestor-uid": "i1" });
        for event_type in ["remediation_proposed", "delivery_failing"] {
            let item = announcement(event_type, mapped.clone(), details.clone());
            let expected = "Open the Observation: /n/team/observations/one";
            assert_eq!(text_and_path(&item).unwrap(), expected);
        }
        for name in ["a|b> <!here", "../../x", "a?b", ""] {
            let details = json!({ "destination": name });
            let item = announcement("delivery_failing", json!({}), details);
            assert_eq!(text_and_path(&item), None, "{name}");
        }
    }

    #[test]
    fn every_receiver_gets_the_link_before_those_of_the_sender() {
        let item = sample_item(json!({ "/spec/details": { "runbook": "https://a.test/" } }));
        let (text, url) = (
            "Open the Observation",
            format!("{CONSOLE}/n/team/observations/one"),
        );
        let links = &pager_duty(&item, "R0", ("key", false), STYLE)["links"];
        assert_eq!(links[0], json!({ "href": url, "text": text }));
        assert_eq!(links[1]["href"], "https://a.test/");
        let content = message_of(vec![item]);
        for omits_sender_text in [false, true] {
            let style = ChatStyle {
                omits_sender_text,
                ..STYLE
            };
            let message = slack(&content, style);
            let markup = format!("<{url}|{text}>");
            assert_eq!(message["blocks"][1]["elements"][0]["text"], markup);
            assert!(message["text"].as_str().unwrap().contains(&markup));
            let card = teams(&content, style);
            let run = &card["attachments"][0]["content"]["body"][1]["inlines"][0];
            let action = json!({ "type": "Action.OpenUrl", "url": url });
            assert_eq!(
                (&run["text"], &run["selectAction"]),
                (&json!(text), &action)
            );
        }
    }

    #[test]
    fn links_with_the_longest_names_fit_into_a_plain_message() {
        let names =
            json!({ "/metadata/name": "n".repeat(253), "/metadata/namespace": "s".repeat(63) });
        let style = ChatStyle {
            omits_sender_text: true,
            ..STYLE
        };
        let text = slack(&message_of(vec![sample_item(names); 10]), style).to_string();
        assert!(text.len() <= MAX_SLACK_BYTES && text.contains(CONSOLE));
    }
}
