//! Reads what a ledger needs of an Observation. It does no I/O.

use std::collections::BTreeMap;

use serde::Deserialize;

use super::{
    ledger::{Mapping, Stored, StoredOpen},
    workload::Workload,
};
use crate::writer::finding_state::{WORKLOAD_SEEN, is_untold};
use api::{
    annotations::{ABSENT_LABEL, INGESTOR_UID, MAPPING, SCOPE, UNTIL_ABSENT_FOR, WINDOW_END},
    observation::{Lifecycle, Resource, Severity},
};
use base::{IngestorUid, Millis};
use controllers::conditions::parse_time;
use decide::findings::split_mark;

#[derive(Deserialize)]
pub(super) struct Head {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Metadata {
    name: String,
    labels: BTreeMap<String, String>,
    annotations: BTreeMap<String, String>,
}

#[derive(Deserialize)]
struct Spec {
    severity: Severity,
    lifecycle: Option<Lifecycle>,
    resource: Option<Resource>,
    #[serde(default)]
    details: Details,
}

#[derive(Default, Deserialize)]
struct Details {
    #[serde(default)]
    container: serde_json::Value,
}

impl Head {
    pub(super) fn name(&self) -> &str {
        &self.metadata.name
    }

    fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata.annotations.get(name).map(String::as_str)
    }

    /// Returns `None` unless this is a finding of the Ingestor, whose present mapping has this mark.
    pub(super) fn finding_of(&self, uid: &IngestorUid, mapping_mark: &str) -> Option<Stored<'_>> {
        self.annotation(UNTIL_ABSENT_FOR)?;
        self.annotation(INGESTOR_UID).filter(|it| **it == *uid.0)?;
        match &self.spec.lifecycle {
            Some(lifecycle) if is_untold(lifecycle) => {
                let ended_at = lifecycle.ended_at.as_ref()?;
                return Some(Stored::Untold(Millis(ended_at.0.as_millisecond())));
            }
            Some(lifecycle) if !lifecycle.is_open() => return Some(Stored::Ended),
            // 0.7.0 has only the label.
            None if self.metadata.labels.contains_key(ABSENT_LABEL) => return Some(Stored::Ended),
            Some(_) | None => {}
        }
        let resource = self.spec.resource.as_ref();
        let namespace = resource.and_then(|it| it.namespace.as_deref());
        let window_end = self.annotation(WINDOW_END).and_then(parse_time);
        let (present_mapping, present_scope) = split_mark(mapping_mark);
        Some(Stored::Open(StoredOpen {
            namespace: namespace.unwrap_or_default(),
            severity: self.spec.severity,
            mapping: match self.annotation(MAPPING).map(split_mark) {
                Some((mapping, _)) if mapping == present_mapping => Mapping::Present,
                Some((_, scope)) if scope == present_scope => Mapping::SameScope,
                Some(_) => Mapping::Other,
                None => Mapping::Unknown,
            },
            scope: self.annotation(SCOPE),
            workload: resource.and_then(Workload::of),
            notes_workload: self.annotation(WORKLOAD_SEEN).is_some(),
            container: (self.spec.details.container.as_str()).filter(|it| !it.is_empty()),
            window_end: window_end.unwrap_or_default(),
        }))
    }
}
