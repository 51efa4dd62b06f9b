//! Makes the row and the details of one Observation. It does no I/O.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::row::{Details, Row, Texts, as_text, bytes_of, excerpt, without_command};
use api::{
    Observation,
    names::is_subdomain,
    observation::{Resource, Severity, State},
};
use base::Millis;

/// The fields of an Observation that its row needs. The parser skips the other details, which may have 64 KiB.
#[derive(Deserialize)]
pub(super) struct Listed {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    labels: Option<Labels>,
    annotations: Option<Annotations>,
}

#[derive(Deserialize)]
struct Labels {
    #[serde(rename = "zen.io/absent")]
    absent: Option<String>,
}

#[derive(Default, Deserialize)]
struct Annotations {
    #[serde(rename = "zen.io/received-at")]
    received_at: Option<String>,
    #[serde(rename = "zen.io/record")]
    record: Option<String>,
    #[serde(rename = "zen.io/scope")]
    scope: Option<String>,
    #[serde(rename = "zen.io/until-absent-for")]
    until_absent_for: Option<String>,
    #[serde(rename = "zen.io/subject")]
    subject: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    severity: Severity,
    source: String,
    event_type: String,
    /// Times stay text here, so that a sender's odd time can't make a whole page unreadable.
    detected_at: String,
    last_seen: Option<String>,
    count: Option<u64>,
    ended: Option<bool>,
    lifecycle: Option<Lifecycle>,
    resource: Option<Resource>,
    details: Option<Details>,
}

#[derive(Deserialize)]
struct Lifecycle {
    state: String,
}

pub(super) struct ObservationRow {
    /// In the order of [`Fields`].
    texts: Texts<10>,
    pub(super) severity: Severity,
    pub(super) detected_at: Option<Timestamp>,
    /// When an aggregate counted its last event.
    last_seen: Option<Timestamp>,
    /// When a gateway accepted its event, in milliseconds, and the event's position in the journal. `detectedAt` has
    /// only whole seconds.
    pub(super) arrival: (i64, i64),
    count: u64,
    /// It is an open finding of which no report can show a fix.
    pub(super) lacks_scope: bool,
}

/// The texts of a row. Those that an Observation lacks are empty.
#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Fields<'a> {
    pub(super) name: &'a str,
    pub(super) source: &'a str,
    pub(super) event_type: &'a str,
    /// `details.id`, or else the type. Rows are grouped by it.
    pub(super) finding: &'a str,
    summary: &'a str,
    pub(super) kind: &'a str,
    pub(super) resource_namespace: &'a str,
    pub(super) resource: &'a str,
    place: &'a str,
    /// Empty for a plain event.
    pub(super) state: &'a str,
}

impl Fields<'_> {
    pub(super) fn is_open(&self) -> bool {
        self.state == State::Open.as_str()
    }

    pub(super) fn has_ended(&self) -> bool {
        !self.state.is_empty() && !self.is_open()
    }
}

impl Listed {
    /// Returns the remediation that this announces. Senders can't write the annotation, so they can't make a link.
    fn remediation(&self) -> Option<&str> {
        let subject = self.metadata.annotations.as_ref()?.subject.as_deref()?;
        let (name, _uid) = subject.split_once('/')?;
        (self.spec.event_type.starts_with("remediation_") && is_subdomain(name)).then_some(name)
    }

    fn state(&self) -> &str {
        // 0.7.0 writes no `lifecycle`.
        let labels = self.metadata.labels.as_ref();
        match &self.spec.lifecycle {
            Some(lifecycle) => &lifecycle.state,
            None if self.spec.ended == Some(true) => State::Resolved.as_str(),
            None if labels.is_some_and(|it| it.absent.is_some()) => State::Unreported.as_str(),
            None => "",
        }
    }

    fn row(&self) -> ObservationRow {
        let Self { metadata, spec } = self;
        let (no_details, no_annotations) = (Details::default(), Annotations::default());
        let details = spec.details.as_ref().unwrap_or(&no_details);
        let annotations = metadata.annotations.as_ref().unwrap_or(&no_annotations);
        let resource = spec.resource.clone().unwrap_or_default();
        let summary = details.summary();
        let summary = match self.remediation() {
            Some(_) => without_command(&summary),
            None => &summary,
        };
        let time = |text: &Option<String>| text.as_ref()?.parse::<Timestamp>().ok();
        let record = annotations.record.as_deref().unwrap_or_default();
        let position = record.split('/').nth(1).and_then(|it| it.parse().ok());
        ObservationRow {
            texts: Texts::new([
                &metadata.name,
                &spec.source,
                &spec.event_type,
                &details.finding(&spec.event_type),
                &excerpt(summary),
                &resource.kind.unwrap_or_default(),
                &resource.namespace.unwrap_or_default(),
                &resource.name.unwrap_or_default(),
                &details.place(),
                self.state(),
            ]),
            severity: spec.severity,
            detected_at: spec.detected_at.parse().ok(),
            last_seen: time(&spec.last_seen),
            arrival: (
                time(&annotations.received_at).map_or(0, Timestamp::as_millisecond),
                position.unwrap_or(0),
            ),
            count: spec.count.unwrap_or(1),
            lacks_scope: self.state() == State::Open.as_str()
                && annotations.until_absent_for.is_some()
                && annotations.scope.is_none(),
        }
    }
}

impl Row for ObservationRow {
    type Kind = Observation;
    type Object = Listed;

    const PAGE_OBJECTS: usize = 500;

    fn new(object: Listed, _now: Millis) -> Self {
        object.row()
    }

    fn heap_bytes(&self) -> usize {
        bytes_of([self.searched_text()])
    }
}

/// A row as the browser gets it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Shown<'a> {
    #[serde(flatten)]
    fields: Fields<'a>,
    severity: Severity,
    has_ended: bool,
    detected_at: Option<Timestamp>,
    /// Absent unless a later event was counted.
    last_seen: Option<Timestamp>,
    count: u64,
}

impl ObservationRow {
    pub(super) fn fields(&self) -> Fields<'_> {
        let texts = self.texts.each();
        Fields {
            name: texts[0],
            source: texts[1],
            event_type: texts[2],
            finding: texts[3],
            summary: texts[4],
            kind: texts[5],
            resource_namespace: texts[6],
            resource: texts[7],
            place: texts[8],
            state: texts[9],
        }
    }

    pub(super) fn searched_text(&self) -> &str {
        self.texts.joined()
    }

    /// Returns when its last event happened.
    pub(super) fn latest(&self) -> Option<Timestamp> {
        self.last_seen.or(self.detected_at)
    }

    pub(super) fn shown(&self) -> Shown<'_> {
        let fields = self.fields();
        Shown {
            fields,
            severity: self.severity,
            has_ended: fields.has_ended(),
            detected_at: self.detected_at,
            last_seen: self.last_seen.filter(|_| self.count > 1),
            count: self.count,
        }
    }
}

/// Returns the evidence behind a state. `None`: it is open, or a later release has written it.
fn evidence(state: &str) -> Option<&'static str> {
    let known = [
        (
            State::Fixed,
            "A report has examined the same thing, and lacks this finding.",
        ),
        (State::Gone, "Its workload or container has vanished."),
        (State::Accepted, "A filter drops it."),
        (State::Replaced, "Another Observation stands for it."),
        (
            State::Unreported,
            "Nothing reports it any more, which proves no fix.",
        ),
        (State::Resolved, "Its sender says that it has ended."),
        (State::Decided, "It was approved or denied."),
        (
            State::Withdrawn,
            "Its cause has ended, or its remediation was deleted.",
        ),
        (State::Expired, "Nobody has decided in time."),
    ];
    let mut known = known.into_iter();
    known.find_map(|(known, text)| (known.as_str() == state).then_some(text))
}

/// Returns all that the page shows of one Observation. Details are text, since a browser rounds large numbers.
pub(super) fn details(object: &Value) -> Result<Value, serde_json::Error> {
    let listed = Listed::deserialize(object)?;
    let (row, remediation) = (listed.row(), listed.remediation());
    let annotations = listed.metadata.annotations.as_ref();
    let period = annotations.and_then(|it| it.until_absent_for.as_ref());
    let outlook = period.filter(|_| row.lacks_scope).map(|period| {
        format!(
            "Its source shows no fixes, as with every webhook. It stays open until nothing has reported it for {period}."
        )
    });
    let details = object.pointer("/spec/details").and_then(Value::as_object);
    let summary = listed.spec.details.as_ref().map(Details::summary);
    let is_summary_whole = summary.as_deref() == Some(row.fields().summary);
    // Scanners' mappings repeat the summary as a title or a message. A remediation's own page has its commands.
    let is_shown = |(name, text): &(&String, String)| match name.as_str() {
        _ if text.is_empty() => false,
        "summary" | "command" if remediation.is_some() => false,
        "summary" | "title" | "message" if Some(text) == summary.as_ref() => false,
        _ => true,
    };
    let others = details.into_iter().flatten();
    let others = others.map(|(name, it)| (name, as_text(it)));
    let mut details: Vec<_> = others.filter(is_shown).collect();
    let summary_name = "summary".to_owned();
    if let Some(whole) = summary.filter(|_| !is_summary_whole && remediation.is_none()) {
        details.insert(0, (&summary_name, whole));
    }
    Ok(json!({
        "row": row.shown(),
        "category": object.pointer("/spec/category"),
        "createdAt": object.pointer("/metadata/creationTimestamp"),
        "lifecycle": object.pointer("/spec/lifecycle"),
        "evidence": evidence(listed.state()).map(str::to_owned).or(outlook),
        "remediation": remediation,
        "details": details,
    }))
}
