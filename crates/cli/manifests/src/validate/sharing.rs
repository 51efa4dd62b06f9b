//! Finds entries that can't feed a Destination with `subscribers`, whose events would wait.

use serde_json::Value;

use super::{
    Complaint, documents::Document, error, kind, lints::Accepted, server::DEFAULT_NAMESPACE,
};
use api::destination::Subscribers;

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
            let is_shared = documents
                .iter()
                .any(|it| has_subscribers(&it.object, namespace, &entry.name));
            if let Some(why) =
                Subscribers::fault_of_entry(&ingestor.spec, entry).filter(|_| is_shared)
            {
                let message = format!(
                    "the Destination {} has subscribers, and this entry {why}",
                    entry.name
                );
                complaints.push((
                    *document,
                    error(format!("spec.output.destinations[{index}]"), message),
                ));
            }
        }
    }
    complaints
}

fn has_subscribers(object: &Value, namespace: &str, name: &str) -> bool {
    let text = |pointer| object.pointer(pointer).and_then(Value::as_str);
    kind(object) == "Destination"
        && text("/metadata/name") == Some(name)
        && text("/metadata/namespace").unwrap_or(DEFAULT_NAMESPACE) == namespace
        && object.pointer("/spec/subscribers").is_some()
}
