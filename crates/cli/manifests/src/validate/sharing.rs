//! Finds entries that can't feed a Destination with `subscribers`, whose events would wait.

use serde_json::Value;

use super::{Complaint, documents::Document, error, lints::Accepted, server::DEFAULT_NAMESPACE};
use crate::objects::kind;
use api::{Ingestor, destination::Subscribers};
use endpoint::routes::Endpoint;
use mapping_lints::sharing::why_failing_for;

pub(super) fn lint<'a>(
    accepted: &[Accepted<'a>],
    documents: &[Document],
) -> Vec<(&'a Document, Complaint)> {
    let mut complaints = Vec::new();
    for Accepted { document, ingestor } in accepted {
        let namespace = ingestor
            .metadata
            .namespace
            .as_deref()
            .unwrap_or(DEFAULT_NAMESPACE);
        for (index, entry) in ingestor.spec.output.destinations.iter().enumerate() {
            let Some(subscribers) = documents
                .iter()
                .find_map(|it| subscribers_of(&it.object, namespace, &entry.name))
            else {
                continue;
            };
            let of_entry = Subscribers::fault_of_entry(&ingestor.spec, entry)
                .map(|why| format!("this entry {why}"));
            if let Some(why) = of_entry.or_else(|| fault_of_when(subscribers, ingestor)) {
                let message = format!("the Destination {} has subscribers, and {why}", entry.name);
                complaints.push((
                    *document,
                    error(format!("spec.output.destinations[{index}]"), message),
                ));
            }
        }
    }
    complaints
}

fn fault_of_when(subscribers: &Value, publisher: &Ingestor) -> Option<String> {
    let when = subscribers.get("when")?.as_str()?;
    let endpoint = Endpoint::of(publisher).ok();
    let why = why_failing_for(when, publisher, endpoint.as_ref())?;
    let name = publisher.metadata.name.as_deref().unwrap_or_default();
    Some(format!(
        "their `when` fails for every event of the Ingestor {name}: {why}"
    ))
}

fn subscribers_of<'a>(object: &'a Value, namespace: &str, name: &str) -> Option<&'a Value> {
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
    let is_named = kind(object) == "Destination"
        && text("/metadata/name") == Some(name)
        && text("/metadata/namespace").unwrap_or(DEFAULT_NAMESPACE) == namespace;
    object.pointer("/spec/subscribers").filter(|_| is_named)
}
