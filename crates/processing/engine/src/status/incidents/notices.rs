//! Words the Observations about incidents. They are made of the stored incident, which has no text of a receiver.

use serde_json::{Value, json};

use super::stored;
use crate::status::silence::notification_spec;
use api::{
    Ingestor, IngestorStatus,
    destination::DestinationReason,
    ingestor::{DELIVERY_FAILING, Incident, IncidentPhase},
};
use base::Millis;

/// Returns the deduplication key and `spec` of each Observation that must exist before the status `new` is written.
pub(crate) fn notifications(
    ingestor: &Ingestor,
    new: &IngestorStatus,
    region: &str,
    now: Millis,
) -> Vec<(String, Value)> {
    let mut due = Vec::new();
    for incident in stored(ingestor) {
        let Some(opened_at) = &incident.opened_at else {
            continue;
        };
        let notice = |ended: bool| {
            let key = format!("{DELIVERY_FAILING}/{}/{opened_at}/{ended}", incident.name);
            (key, spec(ingestor, incident, ended, region, now))
        };
        let mut all = new.incidents.iter();
        let next = all.find(|it| it.name == incident.name && it.opened_at == incident.opened_at);
        let is_opening = |it: &Incident| it.phase == IncidentPhase::Opening;
        if is_opening(incident) && !next.is_some_and(is_opening) {
            due.push(notice(false));
        }
        if next.is_none() {
            due.push(notice(true));
        }
    }
    due
}

fn spec(ingestor: &Ingestor, incident: &Incident, ended: bool, region: &str, now: Millis) -> Value {
    let namespace = ingestor.metadata.namespace.as_deref().unwrap_or_default();
    let source = ingestor.metadata.name.as_deref().unwrap_or_default();
    let name = &incident.name;
    let fingerprint = format!("{region}/{namespace}/{source}/{name}");
    let mut more = vec![
        ("fingerprint", json!(fingerprint)),
        ("destination", json!(name)),
    ];
    let text = if ended {
        end_text(incident)
    } else {
        more.extend([
            ("reason", json!(incident.reason)),
            ("count", json!(incident.count)),
            ("command", json!(next_command(incident, namespace))),
        ]);
        beginning_text(incident)
    };
    let mut spec = notification_spec(ingestor, DELIVERY_FAILING, ended, &text, now);
    if let Some(Value::Object(details)) = spec.get_mut("details") {
        details.extend(more.into_iter().map(|(key, value)| (key.to_owned(), value)));
    }
    spec
}

fn beginning_text(incident: &Incident) -> String {
    let (name, reason, count) = (&incident.name, &incident.reason, incident.count);
    let plural = if count == 1 { "" } else { "s" };
    match &incident.behind_since {
        Some(since) => format!(
            "the Destination {name} has been behind since {since} ({reason}), with {count} waiting event{plural}"
        ),
        None => format!("the Destination {name} has {count} new dead letter{plural} ({reason})"),
    }
}

fn end_text(incident: &Incident) -> String {
    let name = &incident.name;
    let since = incident.healthy_since.as_ref();
    match since.filter(|_| incident.phase == IncidentPhase::Ending) {
        Some(since) => format!(
            "the Destination {name} has neither been behind nor got dead letters since {since}"
        ),
        None => format!("deliveries to the Destination {name} aren't watched any more"),
    }
}

fn next_command(incident: &Incident, namespace: &str) -> String {
    if incident.behind_since.is_some() {
        return format!("zen-fabric check -n {namespace}");
    }
    // A retry by filter leaves expired events out. Those without a reason may have expired too.
    let needs_a_look =
        incident.reason == DestinationReason::Expired || incident.reason == super::DEAD_LETTERS;
    let verb = if needs_a_look { "get events" } else { "retry" };
    let name = &incident.name;
    format!("zen-fabric {verb} --failed -n {namespace} --destination {name}")
}
