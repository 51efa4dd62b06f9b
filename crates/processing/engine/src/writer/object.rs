//! Creates the Observations that the engine sends to the API server, as JSON. It does no I/O.

use std::sync::Arc;

use bytes::Bytes;
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use serde_json::{Map, Value};

use crate::queue::PendingItem;
use api::{
    Observation, ObservationSpec,
    annotations::{EVENT_ID, EVENT_LABEL, INGESTOR_UID, PAYLOAD, RECEIVED_AT, RECORD, WINDOW_END},
    decision::Identity,
    observation::{Applied, Category, Lifecycle, Resource, Severity},
};
use decide::{names, pipeline::Item};

pub(super) fn observation(pending: &PendingItem, spec: ObservationSpec) -> Observation {
    let item = &pending.item;
    let mut object = Observation::new(&item.name, spec);
    object.metadata.namespace = Some(pending.home.namespace.to_string());
    object.metadata.labels = Some(item.labels.clone());
    object.metadata.annotations = Some(item.annotations.clone());
    object
}

/// Returns the item under a new event id and Observation name, for an id that was used with another payload. Returns
/// `None` if the sender has chosen or signed the id: reusing it is then the sender's mistake.
pub(super) fn with_unique_id(pending: &PendingItem) -> Option<PendingItem> {
    let item = &pending.item;
    let event_id = item.annotations.get(EVENT_ID)?;
    if !names::is_unsigned_provider_id(event_id) {
        return None;
    }
    let event_id = names::with_payload_suffix(event_id, &pending.payload.0);
    let ingestor = naming_identity(item)?;
    let mut renamed = Item {
        name: names::event(&ingestor, &event_id, item.index),
        ..item.as_ref().clone()
    };
    let label = names::event_label(&ingestor, &event_id);
    renamed.labels.insert(EVENT_LABEL.to_owned(), label);
    renamed.annotations.insert(EVENT_ID.to_owned(), event_id);
    Some(PendingItem {
        item: Arc::new(renamed),
        ..pending.clone()
    })
}

/// Renames an item to the Observation that follows the one with `previous_uid`, for an alert that resolves or fires
/// again. Returns `None` if the item lacks the annotation with its Ingestor's UID.
pub(super) fn with_next_name(pending: &PendingItem, previous_uid: &str) -> Option<PendingItem> {
    let item = Item {
        name: names::after(&naming_identity(&pending.item)?, previous_uid),
        ..pending.item.as_ref().clone()
    };
    Some(PendingItem {
        item: Arc::new(item),
        ..pending.clone()
    })
}

/// Rebuilds the Ingestor's identity from an item, only to derive further Observation names. These need the UID and the
/// prefix (`beginning`) of the item's name. The namespace is unused, and stays empty.
fn naming_identity(item: &Item) -> Option<Identity> {
    Some(Identity {
        uid: item.annotations.get(INGESTOR_UID)?.clone(),
        name: names::beginning(&item.name).to_owned(),
        namespace: String::new(),
        namespace_uid: String::new(),
    })
}

/// Returns the JSON with which a stored Observation is replaced.
pub(super) fn update_body(mut object: Observation) -> Bytes {
    // The API server keeps `managedFields` if an update omits them, and they may be larger than the rest.
    object.metadata.managed_fields = None;
    to_json(&object)
}

/// Returns the name and JSON of a probe Observation, which is sent as a dry run after the item's real one was refused.
/// It has the same namespace and labels, and plain, valid values. If it is refused too, the event isn't the cause.
pub(super) fn dry_run_observation(pending: &PendingItem) -> (String, Bytes) {
    let epoch_time = Time(Timestamp::UNIX_EPOCH);
    let has_state = pending.item.spec.lifecycle.is_some() || pending.alert_id().is_some();
    let spec = ObservationSpec {
        source: "plain".to_owned(),
        category: Category::Operations,
        severity: Severity::Info,
        event_type: "plain".to_owned(),
        detected_at: epoch_time.clone(),
        ended: None,
        // An outdated CRD refuses this field, whatever the event is.
        lifecycle: has_state.then(|| Lifecycle::open("plain".to_owned(), epoch_time.clone())),
        resource: Some(Resource {
            api_version: Some("v1".to_owned()),
            kind: Some("ConfigMap".to_owned()),
            namespace: Some(pending.home.namespace.to_string()),
            name: Some("plain".to_owned()),
        }),
        details: Map::from_iter([("plain".to_owned(), Value::Bool(true))]),
        count: 1,
        first_seen: Some(epoch_time.clone()),
        last_seen: Some(epoch_time),
        applied: vec![Applied {
            log: pending.id.record.log.to_string(),
            position: 1,
            index: 0,
        }],
        ttl_seconds_after_creation: Some(3_600),
    };
    let name = dry_run_name(&pending.item.name);
    let mut object = Observation::new(&name, spec);
    object.metadata.namespace = Some(pending.home.namespace.to_string());
    object.metadata.labels = Some(pending.item.labels.clone());
    let kept_names = [RECORD, PAYLOAD, INGESTOR_UID, RECEIVED_AT, WINDOW_END];
    let mut annotations = pending.item.annotations.clone();
    annotations.retain(|name, _| kept_names.contains(&name.as_str()));
    object.metadata.annotations = Some(annotations);
    (name, to_json(&object))
}

/// Names the probe Observation of a dry run. No real name ends in `-plain`: they end in twenty characters of a hash.
/// The cut at 200 bytes keeps the name within the 253 that Kubernetes allows.
fn dry_run_name(name: &str) -> String {
    let end = name.floor_char_boundary(200);
    let start = name.get(..end).unwrap_or_default();
    format!("{start}-plain")
}

/// Serializes an Observation. String keys and finite numbers can't fail; an empty body would get a 400.
pub(super) fn to_json(object: &Observation) -> Bytes {
    Bytes::from(serde_json::to_vec(object).unwrap_or_default())
}
