//! Creates the messages in the format of each receiver, such as Slack or PagerDuty.
//!
//! Senders write most of the texts, so none may be markup: it could mention a whole channel, or disguise a link. Only
//! the values of some `details` become links, with a text of their own.

mod console;
mod links;
mod proposal;
mod text;

use std::slice;

use api::{OBSERVATION_SCHEMA, ObservationSpec, observation::Severity};
use bytes::Bytes;
use serde::Serialize;
use serde_json::{Value, json, value::RawValue};

pub use self::text::one_line;
use self::{
    links::{Link, is_too_long_link, links},
    text::{escape_link_url, has_word, join_within, plain_value, truncate, without_markup},
};
use crate::notify::{Item, MessageContent};

/// Maximum length of an Observation's title, in bytes.
const MAX_TITLE: usize = 200;

/// Names of the `details` that are the text of an Observation's title: the first one that it has.
pub const TITLE_DETAILS: [&str; 3] = ["summary", "title", "message"];

/// Limits for all `details` in a chat message. The message's Observations get equal parts.
const MAX_DETAIL_BYTES: usize = 2_000;
const MAX_DETAIL_LINES: usize = 40;

/// Slack refuses a section of over 3,000 characters.
const MAX_SECTION_BYTES: usize = 3_000;

/// Maximum length of the line that counts omitted Observations, in bytes. It is one section.
const MAX_OMITTED_BYTES: usize = 2_000;

/// Slack refuses blocks with some 13,200 characters.
const MAX_SLACK_BYTES: usize = 12_000;

/// Teams confirms larger messages, and then loses some from 24 KB on.
const MAX_TEAMS_BYTES: usize = 20 * 1_024;

/// Name of the region of a fleet that has only one.
const DEFAULT_REGION: &str = "local";

const SEVERITIES: [Severity; 5] = [
    Severity::Critical,
    Severity::High,
    Severity::Medium,
    Severity::Low,
    Severity::Info,
];

const fn severity_label(severity: Severity) -> &'static str {
    match severity {
        Severity::Critical => "critical",
        Severity::High => "high",
        Severity::Medium => "medium",
        Severity::Low => "low",
        Severity::Info => "info",
    }
}

/// How all messages of a gateway to people are written.
#[derive(Clone, Copy, Debug)]
pub struct ChatStyle<'a> {
    /// Region of the gateway. Several often share a channel.
    pub region: &'a str,
    pub cluster: Option<&'a str>,
    /// Origin of the hosted console, to which each Observation gets a link.
    pub console: Option<&'a str>,
    /// Leaves out all texts of senders, since the chat has refused them.
    pub omits_sender_text: bool,
}

/// Returns whether a detail only repeats another one. The samples write their summary and their id under two names.
fn repeats_detail(spec: &ObservationSpec, name: &str) -> bool {
    let originals: &[&str] = match name {
        "title" | "message" => &["summary"],
        "id" => &["alertname", "check", "container", "reason", "rule", "type"],
        _ => &[],
    };
    let value = spec.details.get(name);
    originals.iter().any(|it| spec.details.get(*it) == value)
}

struct Entry {
    title: String,
    links: Vec<Link>,
    lines: Vec<String>,
}

impl Entry {
    /// Creates the title, links and detail lines of one Observation in a chat message. The message's budget for
    /// details is split evenly among its `count` Observations.
    fn new(item: &Item, count: usize, style: ChatStyle<'_>) -> Self {
        let observation = item.observation().ok().filter(|_| !style.omits_sender_text);
        let spec = observation.map(|observation| observation.spec);
        let title = in_cluster(style.cluster, title(item, spec.as_ref()));
        let mut bytes_left = MAX_DETAIL_BYTES / count.max(1);
        let mut lines_left = MAX_DETAIL_LINES / count.max(1);
        let max_line_bytes = bytes_left / 2;
        let mut entry = Self {
            links: links(item, spec.as_ref(), style.console),
            lines: Vec::new(),
            title,
        };
        let mut is_complete = true;
        let has_own_lines = |name: &str| proposal::has_own_lines(item, name);
        for (name, value) in spec.iter().flat_map(|spec| &spec.details) {
            let text = match value.as_str() {
                Some(url) if is_too_long_link(name, value) => {
                    format!("a link of {} bytes, too long for a message", url.len())
                }
                Some(text) => one_line(text),
                None => plain_value(value).to_string(),
            };
            let is_title = TITLE_DETAILS.contains(&name.as_str()) && entry.title.contains(&text);
            let is_copy = spec.as_ref().is_some_and(|spec| repeats_detail(spec, name));
            let is_link = entry
                .links
                .iter()
                .any(|link| link.detail.as_ref() == Some(name));
            if is_title || is_copy || is_link || has_own_lines(name) {
                continue;
            }
            let line = truncate(&format!("{}: {text}", one_line(name)), max_line_bytes);
            if line.len() <= bytes_left && lines_left > 0 {
                (bytes_left, lines_left) = (bytes_left - line.len(), lines_left - 1);
                entry.lines.push(line);
            } else {
                is_complete = false;
            }
        }
        if !is_complete {
            entry.lines.push("…".to_owned());
        }
        if let Some(spec) = &spec {
            entry.lines.extend(proposal::lines(item, spec));
        }
        let time = spec.map(|spec| format!("{} · ", times(item, &spec)));
        let region = (style.region != DEFAULT_REGION).then(|| format!("{} · ", style.region));
        let [time, region] = [time, region].map(Option::unwrap_or_default);
        entry
            .lines
            .push(format!("{time}{region}{}", item.namespaced_name()));
        entry
    }
}

/// Returns when an Observation was detected, or for a change when that was, by whom, and since when it was open.
fn times(item: &Item, spec: &ObservationSpec) -> String {
    let Some((lifecycle, at)) = item.lifecycle().zip(item.changed_at()) else {
        return spec.detected_at.0.to_string();
    };
    let what = if item.is_resolved() {
        "ended"
    } else {
        "changed"
    };
    let by = lifecycle
        .by
        .as_deref()
        .map(|it| format!(" by {}", one_line(it)));
    let (by, opened_at) = (by.unwrap_or_default(), lifecycle.opened_at.0);
    format!("{what} {at:.0}{by} · opened {opened_at}")
}

/// Renders a chat message of at most `max_bytes`. While it is too large, an Observation is omitted. If a single
/// one is still too large, the texts that its sender wrote are left out.
fn shrink_to_fit(
    content: &MessageContent,
    max_bytes: usize,
    mut style: ChatStyle<'_>,
    render: impl Fn(&[Entry], Option<String>) -> Value,
) -> Value {
    let mut content = content.clone();
    loop {
        let count = content.items.len();
        let entries = content.items.iter();
        let entries: Vec<_> = entries.map(|item| Entry::new(item, count, style)).collect();
        let json = render(&entries, summarize_omitted(&content));
        if json.to_string().len() <= max_bytes {
            return json;
        }
        if !content.shrink() {
            if style.omits_sender_text {
                return json;
            }
            style.omits_sender_text = true;
        }
    }
}

/// Returns a message for an incoming webhook of Slack. Some Slack-compatible chats ignore `blocks` and show `text`.
#[must_use]
pub fn slack(content: &MessageContent, style: ChatStyle<'_>) -> Value {
    let section = |text: String| json!({ "type": "section", "text": { "type": "plain_text", "text": text, "emoji": false } });
    shrink_to_fit(
        content,
        MAX_SLACK_BYTES,
        style,
        |entries, omitted_notice| {
            let (mut texts, mut blocks) = (Vec::new(), Vec::new());
            for entry in entries {
                let lines = [slice::from_ref(&entry.title), &entry.lines].concat();
                blocks.extend(
                    join_within(&lines, MAX_SECTION_BYTES)
                        .into_iter()
                        .map(section),
                );
                let to_markup = |Link { text, url, .. }: &Link| {
                    format!("<{}|{}>", escape_link_url(url), without_markup(text))
                };
                let links: Vec<_> = entry.links.iter().map(to_markup).collect();
                texts.push(without_markup(&entry.title));
                texts.extend_from_slice(&links);
                if !links.is_empty() {
                    let links = links.iter();
                    let links = links.map(|link| json!({ "type": "mrkdwn", "text": link }));
                    blocks.push(json!({ "type": "context", "elements": links.collect::<Value>() }));
                }
            }
            texts.extend(omitted_notice.as_deref().map(without_markup));
            blocks.extend(omitted_notice.map(section));
            // A preview would show the channel whatever a sender's link leads to.
            json!({ "text": texts.join("\n"), "blocks": blocks, "unfurl_links": false, "unfurl_media": false })
        },
    )
}

/// Returns a message for a workflow of Teams: an Adaptive Card that shows texts as they are, line by line.
#[must_use]
pub fn teams(content: &MessageContent, style: ChatStyle<'_>) -> Value {
    let block = |run: Value, has_separator: bool| json!({ "type": "RichTextBlock", "separator": has_separator, "inlines": [run] });
    let run = |text: &str| json!({ "type": "TextRun", "text": text });
    shrink_to_fit(
        content,
        MAX_TEAMS_BYTES,
        style,
        |entries, omitted_notice| {
            let mut blocks = Vec::new();
            for entry in entries {
                blocks.push(block(run(&entry.title), true));
                blocks.extend(entry.links.iter().map(|link| {
                    let action = json!({ "type": "Action.OpenUrl", "url": link.url });
                    let run =
                        json!({ "type": "TextRun", "text": link.text, "selectAction": action });
                    block(run, false)
                }));
                blocks.extend(entry.lines.iter().map(|line| block(run(line), false)));
            }
            blocks.extend(omitted_notice.iter().map(|line| block(run(line), true)));
            let titles = entries.iter().map(|entry| &*entry.title);
            let titles: Vec<_> = titles.chain(omitted_notice.as_deref()).collect();
            json!({
                "type": "message",
                "summary": titles.join("\n"),
                "attachments": [{
                    "contentType": "application/vnd.microsoft.card.adaptive",
                    "content": {
                        "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                        "type": "AdaptiveCard", "version": "1.4",
                        "fallbackText": titles.join("\n"), "body": blocks,
                    },
                }],
            })
        },
    )
}

/// Returns an event for PagerDuty's Events API v2, which triggers the incident or resolves it.
#[must_use]
pub fn pager_duty(
    item: &Item,
    routing_key: &str,
    (incident, resolves): (&str, bool),
    style: ChatStyle<'_>,
) -> Value {
    let mut spec = item.observation().ok().map(|observation| observation.spec);
    if let Some(spec) = spec.as_mut().filter(|_| item.is_unselected_end()) {
        spec.details.clear();
    }
    let links = links(item, spec.as_ref(), style.console);
    let links = links.iter();
    let links = links.map(|link| json!({ "href": link.url, "text": link.text }));
    let severity = match item.spec.severity {
        Severity::Critical => "critical",
        Severity::High => "error",
        Severity::Medium => "warning",
        Severity::Low | Severity::Info => "info",
    };
    let affected_resource = spec.as_ref().and_then(affected_resource);
    json!({
        "routing_key": routing_key,
        "event_action": if resolves { "resolve" } else { "trigger" },
        "dedup_key": incident,
        "links": links.collect::<Value>(),
        "payload": {
            "summary": in_cluster(style.cluster, title(item, spec.as_ref())),
            "source": affected_resource.unwrap_or_else(|| item.namespaced_name()),
            "severity": severity,
            "timestamp": spec.as_ref().map(|spec| spec.detected_at.0.to_string()),
            "class": item.spec.event_type,
            "custom_details": spec.map(|spec| plain_value(&spec.details.into())),
        },
    })
}

fn in_cluster(cluster: Option<&str>, title: String) -> String {
    match cluster {
        Some(name) => format!("{name}: {title}"),
        None => title,
    }
}

/// Returns namespace and name of what an Observation is about, by which PagerDuty groups and routes events.
fn affected_resource(spec: &ObservationSpec) -> Option<String> {
    let resource = spec.resource.as_ref()?;
    let name = resource.name.as_ref()?;
    let prefix = resource.namespace.as_ref().map(|it| format!("{it}/"));
    Some(one_line(&(prefix.unwrap_or_default() + name))).filter(|it| !it.is_empty())
}

/// Returns kind, namespace and name of what an Observation is about. Those that it lacks are empty.
fn resource_parts(spec: Option<&ObservationSpec>) -> [String; 3] {
    let Some(resource) = spec.and_then(|spec| spec.resource.as_ref()) else {
        return Default::default();
    };
    [&resource.kind, &resource.namespace, &resource.name]
        .map(|part| one_line(part.as_deref().unwrap_or_default()))
}

/// Returns a resource as people read it, such as `Pod shop/web`, `Node n1` or `Pod in shop`.
fn resource_label([kind, namespace, name]: &[String; 3]) -> Option<String> {
    let label = match (namespace.is_empty(), name.is_empty()) {
        (true, true) => return None,
        (true, false) => format!("{kind} {name}"),
        (false, true) => format!("{kind} in {namespace}"),
        (false, false) => format!("{kind} {namespace}/{name}"),
    };
    Some(label.trim_start().to_owned())
}

/// Returns an Observation's one-line title, such as `[high] disk_full: Disk is full (Pod shop/db-0)`. The resource is
/// appended unless the text has its kind, namespace and name. Without `spec`, the title has only severity and event type.
#[must_use]
pub fn title(item: &Item, spec: Option<&ObservationSpec>) -> String {
    let detail = |name: &&str| Some(one_line(spec?.details.get(*name)?.as_str()?));
    let mut texts = TITLE_DETAILS.iter().filter_map(detail);
    let text = texts.find(|text| !text.is_empty());
    let parts = resource_parts(spec);
    let resource = resource_label(&parts);
    let severity = match item.lifecycle() {
        Some(lifecycle) if item.is_end_by_change() => one_line(&lifecycle.state).to_lowercase(),
        _ if item.is_resolved() => "ok".to_owned(),
        _ => severity_label(item.spec.severity).to_owned(),
    };
    let event_type = &item.spec.event_type;
    // If an event has a text and says whether it has ended, its type is left out: it mostly repeats only that.
    let prefix = match (&text, item.spec.ended) {
        (Some(_), Some(_)) => format!("[{severity}] "),
        (None, _) if resource.is_none() => format!("[{severity}] {event_type}"),
        _ => format!("[{severity}] {event_type}: "),
    };
    let room = MAX_TITLE.saturating_sub(prefix.len());
    let names_resource = |text: &str| {
        parts
            .iter()
            .all(|part| part.is_empty() || has_word(text, part))
    };
    let suffix = match (&text, &resource) {
        (Some(text), Some(resource)) if !names_resource(&truncate(text, room)) => {
            format!(" ({resource})")
        }
        _ => String::new(),
    };
    let suffix = truncate(&suffix, MAX_TITLE / 2);
    let text = text.or(resource).unwrap_or_default();
    let room = MAX_TITLE.saturating_sub(prefix.len() + suffix.len());
    let text = truncate(&text, room);
    truncate(&format!("{prefix}{text}{suffix}"), MAX_TITLE)
}

/// Returns how many Observations a message leaves out, by severity and by source and type; `None` if it shows all.
fn summarize_omitted(content: &MessageContent) -> Option<String> {
    let counts = SEVERITIES.into_iter().zip(content.omitted_counts);
    let parts: Vec<String> = counts
        .filter(|(_, count)| *count > 0)
        .map(|(severity, count)| format!("{count} {}", severity_label(severity)))
        .collect();
    if parts.is_empty() {
        return None;
    }
    let by_severity = format!("and {}", parts.join(", "));
    if content.omitted_groups.is_empty() {
        return Some(by_severity);
    }
    // Rare types come first, so that a line that is cut still has them.
    let mut groups: Vec<_> = content.omitted_groups.iter().collect();
    groups.sort_by_key(|(_, count)| **count);
    let mut by_group = Vec::new();
    let mut ungrouped: u64 = content.omitted_counts.iter().sum();
    for (group, count) in groups {
        by_group.push(format!("{count} {}", one_line(group)));
        ungrouped = ungrouped.saturating_sub(*count);
    }
    if ungrouped > 0 {
        by_group.push(format!("{ungrouped} more"));
    }
    let line = format!("{by_severity}: {}", by_group.join(", "));
    Some(truncate(&line, MAX_OMITTED_BYTES))
}

#[derive(Serialize)]
struct CloudEvent<'a> {
    specversion: &'static str,
    id: String,
    source: String,
    #[serde(rename = "type")]
    kind: &'static str,
    subject: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    time: Option<String>,
    datacontenttype: &'static str,
    dataschema: &'static str,
    data: &'a RawValue,
}

/// Returns Observations as JSON `CloudEvent`s with the whole object as `data`: a list if `is_list`, else the first.
///
/// # Errors
/// The text of an Observation is no valid JSON.
pub fn cloud_events(items: &[Item], is_list: bool) -> serde_json::Result<Bytes> {
    let events: serde_json::Result<Vec<_>> = items.iter().map(cloud_event).collect();
    let events = events?;
    let json = match events.first() {
        Some(event) if !is_list => serde_json::to_vec(event),
        _ => serde_json::to_vec(&events),
    };
    json.map(Bytes::from)
}

fn cloud_event(item: &Item) -> serde_json::Result<CloudEvent<'_>> {
    let meta = &item.metadata;
    Ok(CloudEvent {
        specversion: "1.0",
        id: item.news_id(),
        source: format!(
            "/apis/zen.watcher.io/v1/namespaces/{}/observations",
            meta.namespace
        ),
        kind: "io.watcher.zen.observation",
        subject: &meta.name,
        time: item.news_time().map(|at| at.to_string()),
        datacontenttype: "application/json",
        dataschema: OBSERVATION_SCHEMA,
        data: serde_json::from_slice(&item.body)?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::{
        news::tests::{CHANGED_AT, ENDED_AT, finding},
        sample_item,
    };

    const STYLE: ChatStyle<'_> = ChatStyle {
        cluster: None,
        console: None,
        region: DEFAULT_REGION,
        omits_sender_text: false,
    };

    fn item(details: &Value) -> Item {
        sample_item(json!({ "/spec/details": details }))
    }

    fn digest(details: &Value, count: usize) -> MessageContent {
        MessageContent {
            items: vec![item(details); count],
            ..MessageContent::default()
        }
    }

    #[test]
    fn title_names_event_resource_and_end() {
        let title_of = |details: Value, ended: Option<bool>| {
            let mut item = item(&details);
            item.spec.ended = ended;
            title(&item, Some(&item.observation().unwrap().spec))
        };
        let full = json!({ "title": "x", "summary": "DiskFull:\nless than 3 % left" });
        let text = "DiskFull: less than 3 % left (10.0.0.7:9100)";
        for (details, ended, expected) in [
            (&json!({}), None, "[high] disk_full: 10.0.0.7:9100"),
            (&json!({}), Some(true), "[ok] disk_full: 10.0.0.7:9100"),
            (&full, None, &format!("[high] disk_full: {text}")),
            (&full, Some(false), &format!("[high] {text}")),
            (&full, Some(true), &format!("[ok] {text}")),
        ] {
            assert_eq!(title_of(details.clone(), ended), expected);
        }
        for (message, expected) in [
            ("10.0.0.7:9100 is full", "[ok] 10.0.0.7:9100 is full"),
            ("110.0.0.7:9100", "[ok] 110.0.0.7:9100 (10.0.0.7:9100)"),
        ] {
            let title = title_of(json!({ "message": message }), Some(true));
            assert_eq!(title, expected);
        }
        let long = title_of(json!({ "summary": "\u{e4}".repeat(500) }), None);
        assert!(long.len() <= MAX_TITLE, "{long}");
        assert!(long.ends_with("… (10.0.0.7:9100)"), "{long}");
        let late = format!("{} 10.0.0.7:9100", "x".repeat(MAX_TITLE));
        let late = title_of(json!({ "summary": late }), None);
        assert!(late.ends_with("… (10.0.0.7:9100)"), "{late}");
    }

    #[test]
    fn a_chat_shows_title_links_details_and_the_name() {
        let details = json!({
            "summary": "Full", "left": 3, "runbook": "https://a.test/x?a=1&b=(2)", "text": "a\nb",
        });
        let digest = MessageContent {
            omitted_counts: [0, 2, 0, 0, 7],
            ..digest(&details, 1)
        };
        let region = "eu";
        let message = slack(&digest, ChatStyle { region, ..STYLE });
        let link = "<https://a.test/x?a=1&amp;b=%282%29|runbook (a.test)>";
        let title = "[high] disk_full: Full (10.0.0.7:9100)";
        let text = format!("{title}\n{link}\nand 2 high, 7 info");
        assert_eq!(message["text"], text);
        let lines = "left: 3\ntext: a b\n2026-01-01T00:00:00Z · eu · team/one";
        let blocks = &message["blocks"];
        assert_eq!(blocks[0]["text"]["text"], format!("{title}\n{lines}"));
        assert_eq!(blocks[1]["elements"][0]["text"], link);
        assert_eq!(blocks[2]["text"]["text"], "and 2 high, 7 info");
        let card = teams(&digest, STYLE);
        assert_eq!(card["summary"], format!("{title}\nand 2 high, 7 info"));
        let body = &card["attachments"][0]["content"]["body"];
        let link = &body[1]["inlines"][0];
        assert_eq!(link["selectAction"]["url"], "https://a.test/x?a=1&b=(2)");
        assert_eq!(link["text"], "runbook (a.test)");
        let last = "2026-01-01T00:00:00Z · team/one";
        assert_eq!(body[4]["inlines"][0]["text"], last);
        let event = pager_duty(&digest.items[0], "R0", ("key", false), STYLE);
        assert_eq!(event["payload"]["summary"], title);
        assert_eq!(event["links"][0]["text"], "runbook (a.test)");
    }

    #[test]
    fn omitted_observations_are_counted_by_source_and_type() {
        let content = MessageContent {
            omitted_counts: [11, 20, 0, 0, 0],
            omitted_groups: [("a/cve".to_owned(), 27), ("b/shell".to_owned(), 1)].into(),
            ..digest(&json!({}), 1)
        };
        let expected = "and 11 critical, 20 high: 1 b/shell, 27 a/cve, 3 more";
        assert_eq!(
            slack(&content, STYLE)["blocks"][1]["text"]["text"],
            expected
        );
    }

    #[test]
    fn no_text_of_a_sender_is_markup() {
        let evil = "@everyone <!channel> [x](https://evil) [y][1] www.evil.example";
        let details = json!({
            "summary": evil, "url": "https://github.com@evil.example", "aURL": "javascript:x()",
            "bURL": "https://a(.test/", "runbook": "https://a.test/\n<!here>",
        });
        let message = slack(&digest(&details, 1), STYLE);
        let blocks = message["blocks"].as_array().unwrap();
        assert_eq!(blocks.len(), 1);
        assert_eq!(blocks[0]["text"]["type"], "plain_text");
        let text = message["text"].as_str().unwrap();
        for markup in ["<", "@e", "](", "][", "://", "www."] {
            assert!(!text.contains(markup), "{markup} in {text}");
        }
        let card = teams(&digest(&details, 1), STYLE).to_string();
        assert!(!card.contains("selectAction") && !card.contains("\"TextBlock\""));
        let event = pager_duty(&item(&details), "R0", ("key", false), STYLE);
        assert_eq!(event["links"], json!([]));
    }

    #[test]
    fn title_names_kind_and_namespace() {
        let web = json!({ "kind": "HelmRelease", "namespace": "prod", "name": "web" });
        for (resource, summary, expected) in [
            (&web, "web failed", "web failed (HelmRelease prod/web)"),
            (&web, "HelmRelease/web.prod", "HelmRelease/web.prod"),
            (&web, "", "HelmRelease prod/web"),
            (&json!({ "kind": "Node", "name": "n1" }), "x", "x (Node n1)"),
            (&json!({ "namespace": "prod" }), "x", "x (in prod)"),
        ] {
            let changes =
                json!({ "/spec/resource": resource, "/spec/details": { "summary": summary } });
            let event = pager_duty(&sample_item(changes), "R0", ("key", false), STYLE);
            assert_eq!(
                event["payload"]["summary"],
                format!("[high] disk_full: {expected}")
            );
        }
    }

    #[test]
    fn a_chat_leaves_out_copies_of_details() {
        let summary = "x".repeat(MAX_TITLE);
        for (id, expected) in [("Shell", 0), ("CVE-1", 1)] {
            let details =
                json!({ "id": id, "rule": "Shell", "summary": summary, "message": summary });
            let lines = Entry::new(&item(&details), 1, STYLE).lines;
            let count = |name: &str| lines.iter().filter(|it| it.starts_with(name)).count();
            assert_eq!(["id:", "rule:", "message:"].map(count), [expected, 1, 0]);
        }
    }

    #[test]
    fn no_control_character_reaches_a_person() {
        let log =
            "\u{1b}[1;31mERROR\u{1b}[0m \u{1b}]0;title\u{7}disk\u{202e}\u{0}\u{9b}\r\nf\u{fc}ll";
        let details = json!({ "message": log, "line": log, "more": { "lines": [log] } });
        let event = pager_duty(&item(&details), "R0", ("key", false), STYLE);
        let title = "[high] disk_full: ERROR disk f\u{fc}ll (10.0.0.7:9100)";
        assert_eq!(event["payload"]["summary"], title);
        assert_eq!(
            event["payload"]["custom_details"]["line"],
            "ERROR disk\nf\u{fc}ll"
        );
        let digest = digest(&details, 1);
        for message in [slack(&digest, STYLE), teams(&digest, STYLE), event] {
            let text = message.to_string();
            assert!(!text.contains("\\u00") && !text.contains("31m"), "{text}");
        }
    }

    #[test]
    fn ordinary_urls_are_links_without_a_preview() {
        let long = format!("https://a.test/{}", "x".repeat(2_400));
        for (written, url) in [
            (" https://a.test/x\n", "https://a.test/x"),
            ("HTTPS://a_b.test/\u{e4} b", "https://a_b.test/%C3%A4%20b"),
            ("https://b\u{fc}cher.test/", "https://xn--bcher-kva.test/"),
            (
                "https://a.test/?q=a|b> <!here",
                "https://a.test/?q=a%7Cb%3E%20%3C!here",
            ),
            (&long, &long),
        ] {
            let details = json!({ "runbook": written });
            let message = slack(&digest(&details, 1), STYLE);
            let link = message["blocks"][1]["elements"][0]["text"]
                .as_str()
                .unwrap();
            assert!(link.starts_with(&format!("<{url}|runbook (")), "{link}");
            assert!(!message["blocks"][0].to_string().contains("runbook"));
            assert!(message["unfurl_links"] == false && message["unfurl_media"] == false);
            let event = pager_duty(&item(&details), "R0", ("key", false), STYLE);
            assert_eq!(event["links"][0]["href"], url);
        }
        let message = slack(&digest(&json!({ "url": long.repeat(2) }), 1), STYLE);
        let note = "url: a link of 4830 bytes, too long for a message";
        assert!(message.to_string().contains(note), "{message}");
    }

    #[test]
    fn links_without_a_scheme_are_broken_up() {
        let shown = |text| without_markup(text).replace(text::WORD_JOINER, "|");
        assert_eq!(shown("WWW.e.test"), "WWW|.e.test");
        assert_eq!(shown("a.e.test:8443/login"), "a.e|.test:8443/login");
        let plain = "Node/ip-1.ec2.internal has 1.5 cores. See ./a";
        assert_eq!(shown(plain), plain);
    }

    #[test]
    fn large_observations_fit_into_every_format() {
        let link = format!("https://a.test/{}", "x".repeat(2_000));
        let long = "\"\n".repeat(16_000);
        let details = json!({
            "summary": long, "a": long, "b": "\u{e4}".repeat(16_000), "aURL": link, "bURL": link,
            "cURL": link, "dURL": link, "eURL": link,
        });
        for count in [10, 1] {
            let digest = digest(&details, count);
            for (message, max_bytes) in [
                (slack(&digest, STYLE), MAX_SLACK_BYTES),
                (teams(&digest, STYLE), MAX_TEAMS_BYTES),
            ] {
                let text = message.to_string();
                assert!(text.len() <= max_bytes, "{}", text.len());
                assert!(text.contains("team/one"));
                assert_eq!(text.contains("and "), count > 1, "the others are counted");
            }
        }
        let many = json!({ "a": "x", "b": "y".repeat(3_000), "c": "z" });
        let message = slack(&digest(&many, 1), STYLE);
        let text = message["blocks"][0]["text"]["text"].as_str().unwrap();
        assert!(text.contains("\na: x\nb: yyy") && text.contains("y…\nc: z\n"));
    }

    #[test]
    fn plain_message_has_no_sender_text() {
        let details = json!({ "summary": "sender's", "url": "https://a.test" });
        let is_plain = true;
        let message = slack(
            &digest(&details, 1),
            ChatStyle {
                omits_sender_text: is_plain,
                ..STYLE
            },
        );
        assert_eq!(message["text"], "[high] disk_full");
        let block = &message["blocks"][0];
        assert_eq!(block["text"]["text"], "[high] disk_full\nteam/one");
    }

    #[test]
    fn trigger_and_resolve_share_a_key() {
        let item = item(&json!({ "n": 1 }));
        for (resolves, action) in [(false, "trigger"), (true, "resolve")] {
            let event = pager_duty(&item, "R0", ("key", resolves), STYLE);
            assert_eq!(event["event_action"], action);
            assert_eq!(event["dedup_key"], "key");
            assert_eq!(event["payload"]["severity"], "error");
            assert_eq!(event["payload"]["source"], "10.0.0.7:9100");
        }
    }

    #[test]
    fn a_webhook_gets_the_whole_observation() {
        let item = item(&json!({ "n": 12_345_678_901_234_567_890_u64 }));
        let items = [item.clone(), item.clone()];
        let read = |is_list| -> Value {
            serde_json::from_slice(&cloud_events(&items, is_list).unwrap()).unwrap()
        };
        let event = read(false);
        assert_eq!(read(true), json!([event, event]));
        let data: Value = serde_json::from_slice(&item.body).unwrap();
        assert_eq!((&event["id"], &event["data"]), (&json!("u1"), &data));
        assert_eq!(event["time"], "2026-01-01T00:00:01Z");
    }

    #[test]
    fn every_receiver_learns_when_and_why_a_finding_has_ended() {
        for (state, label) in [("Fixed", "[fixed]"), ("Unreported", "[unreported]")] {
            let items = vec![finding(state, Some(CHANGED_AT)).into_news(false)];
            let event: Value =
                serde_json::from_slice(&cloud_events(&items, false).unwrap()).unwrap();
            assert_eq!(event["id"], format!("u1/{CHANGED_AT}"));
            assert_eq!(event["time"], "2026-01-02T00:00:00.25Z");
            assert_eq!(event["data"]["spec"]["ended"], true);
            assert_eq!(event["data"]["spec"]["lifecycle"]["state"], state);
            let content = MessageContent {
                items,
                ..MessageContent::default()
            };
            for message in [slack(&content, STYLE), teams(&content, STYLE)] {
                let text = message.to_string();
                assert!(text.contains(&format!("{label} CVE-1 in libc")), "{text}");
                let times = format!("ended {ENDED_AT} · opened 2026-01-01T00:00:01Z");
                assert!(text.contains(&times), "{text}");
            }
        }
    }

    #[test]
    fn pager_duty_gets_no_details_of_an_unselected_end() {
        let end = finding("Fixed", Some(CHANGED_AT)).into_news(false);
        let has_details = |end: &Item| {
            let event = pager_duty(end, "R0", ("key", true), STYLE);
            event.to_string().contains("libc")
        };
        assert!(has_details(&end));
        assert!(!has_details(&end.into_unselected_end(true)));
    }

    #[test]
    fn a_proposals_change_needs_no_part_of_the_budget() {
        let change: Vec<_> = (0..30).map(|it| format!("{it:060}")).collect();
        let mut details =
            json!({ "change": change.join("\n"), "command": "approve it", "warning": "Flux" });
        for filler in 0..50 {
            details[format!("a{filler}")] = "x".repeat(90).into();
        }
        let proposal =
            sample_item(json!({ "/spec/source": "zen-fabric", "/spec/details": details }));
        for others in [0, 9] {
            let mut content = digest(&json!({}), others);
            content.items.insert(0, proposal.clone());
            let slack = slack(&content, STYLE);
            for block in slack["blocks"].as_array().unwrap() {
                assert!(block["text"]["text"].as_str().unwrap().len() <= MAX_SECTION_BYTES);
            }
            for text in [slack, teams(&content, STYLE)].map(|it| it.to_string()) {
                assert!(change.iter().all(|line| text.contains(line)), "{text}");
                assert!(text.contains("command: approve it") && text.contains("warning: Flux"));
            }
        }
    }

    #[test]
    fn a_clusters_name_begins_each_title() {
        let (item, cluster) = (sample_item(json!({})), Some("staging"));
        let page = pager_duty(&item, "R0", ("key", false), ChatStyle { cluster, ..STYLE });
        let content = MessageContent {
            items: vec![item],
            ..MessageContent::default()
        };
        let style = ChatStyle { cluster, ..STYLE };
        let (slack, teams) = (slack(&content, style), teams(&content, style));
        for title in [
            &page["payload"]["summary"],
            &slack["blocks"][0]["text"]["text"],
            &teams["summary"],
        ] {
            assert!(title.as_str().unwrap().starts_with("staging: ["), "{title}");
        }
    }
}
