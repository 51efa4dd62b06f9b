//! Writes the statuses of objects, which no other code does. A replica always names itself as the owner, and writes
//! only to the version of the object that it has read.
//!
//! A merge patch without `owner` would pass the fence in the stored owner's name. A patch without a version could
//! overwrite a later owner's write. So both are parameters here, and no other code names the subresource.
//!
//! A core holds a turn of its `WriteLimit` during each write, except the last one of a Destination of Observations.

mod limit;

use bytes::Bytes;
use kube::{Client, Resource, core::ObjectMeta};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

pub use self::limit::{WriteLimit, WriteTurn};
use api::{
    Ingestor, IngestorStatus, Owner,
    ingestor::{Followed, Waiting},
};

use ops::kube::{
    FIELD_MANAGER,
    call::{self, Call, MERGE_PATCH},
    failure::{Failure, Verb},
};

/// The object whose status is written, at the version that was read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    pub namespace: String,
    pub name: String,
    /// The object's UID. A new object of the same name has another one and isn't written to.
    pub uid: String,
    pub resource_version: String,
}

impl Target {
    /// Names the object whose status is to be written, by the metadata with which the object was read.
    #[must_use]
    pub fn of(meta: &ObjectMeta) -> Self {
        let text = |text: &Option<String>| text.clone().unwrap_or_default();
        Self {
            namespace: text(&meta.namespace),
            name: text(&meta.name),
            uid: text(&meta.uid),
            resource_version: text(&meta.resource_version),
        }
    }
}

/// Replaces an Ingestor's status in the name of the replica `owner`, at the `resourceVersion` that was read.
///
/// # Errors
/// The API server refuses the write: with 409 if the Ingestor was changed meanwhile, and with 422 or 403 if a later
/// owner has written. Nothing is changed then.
pub async fn write(
    client: &Client,
    target: &Target,
    owner: &Owner,
    status: &IngestorStatus,
) -> Result<Ingestor, Failure> {
    send(client, target, &patch(target, owner, status)).await
}

/// Writes the backlog that remains after a user has abandoned the events of a lost gateway. `status.owner` is left as
/// it is. So only users can make this call: the admission policy lets a core write only a status that names that core.
///
/// # Errors
/// The API server refuses the write, with 409 if the Ingestor was changed meanwhile. Nothing is changed then.
pub async fn abandon(
    client: &Client,
    target: &Target,
    remaining_gateways: &[Waiting],
    backlog: i64,
) -> Result<Ingestor, Failure> {
    let status = json!({ "waiting": non_empty(remaining_gateways), "backlog": backlog });
    send(client, target, &versioned_patch(target, status)).await
}

/// Replaces the status `before` by `after`, in the name of the replica `owner`. Fails as [`write()`] does.
pub async fn replace<K, S>(
    client: &Client,
    target: &Target,
    owner: &Owner,
    (before, after): (Option<&S>, &S),
) -> Result<K, Failure>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
    S: Serialize,
{
    let value = |status| serde_json::to_value(status).unwrap_or_default();
    let mut status = merge_patch(&value(before), value(Some(after)));
    if let Some(fields) = status.as_object_mut() {
        fields.insert("owner".to_owned(), json!(owner));
    }
    send(client, target, &versioned_patch(target, status)).await
}

/// Replaces the status `before` by `after`, in the name of the core `owner`. After a conflict (409), writes nothing and
/// returns the current object.
pub async fn replace_or_get<K, S>(
    client: &Client,
    target: &Target,
    owner: &Owner,
    (before, after): (Option<&S>, &S),
) -> Result<K, Failure>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
    S: Serialize,
{
    match replace(client, target, owner, (before, after)).await {
        Err(failure) if failure.cause.code() == Some(409) => {
            call::get(client, Some(&target.namespace), &target.name).await
        }
        written => written,
    }
}

/// Returns the merge patch that turns `before` into `after`. Removed fields are `null` in it.
fn merge_patch(before: &Value, after: Value) -> Value {
    let (Some(before), Value::Object(mut fields)) = (before.as_object(), after.clone()) else {
        return after;
    };
    for (name, old) in before {
        let new = fields.remove(name);
        let new = new.map_or(Value::Null, |new| merge_patch(old, new));
        fields.insert(name.clone(), new);
    }
    Value::Object(fields)
}

async fn send<K>(client: &Client, target: &Target, patch: &Value) -> Result<K, Failure>
where
    K: Resource<DynamicType = ()> + DeserializeOwned,
{
    let path = K::url_path(&(), Some(&target.namespace));
    let kind = K::kind(&()).to_lowercase();
    let call = Call {
        verb: Verb::Patch,
        object: format!("status of {kind} {}/{}", target.namespace, target.name),
        uri: format!("{path}/{}/status?fieldManager={FIELD_MANAGER}", target.name),
        content_type: MERGE_PATCH,
        body: Bytes::from(patch.to_string()),
    };
    call::send_for(client, call).await
}

/// Returns a list for a merge patch. An empty list becomes `None`, so that the patch removes the field.
fn non_empty<T>(items: &[T]) -> Option<&[T]> {
    (!items.is_empty()).then_some(items)
}

/// Returns `status.source`, the progress in objects or logs, for a merge patch. Absent fields are `null`, so that the
/// patch removes them. `of` is the settings' digest, `log` the journal's id, and `seen` counts versions or lines.
fn source_patch(progress: &Followed) -> Value {
    json!({
        "of": progress.of,
        "version": progress.version,
        "time": progress.time,
        "list": progress.list.as_ref().map(|list| json!({
            "version": list.version,
            "token": list.token,
        })),
        "lines": progress.lines.as_ref().map(|lines| json!({
            "since": lines.since,
            "last": non_empty(&lines.last),
            "ended": non_empty(&lines.ended),
        })),
        "log": progress.log,
        "seen": progress.seen,
        "gaps": progress.gaps,
        "lastGap": progress.last_gap,
        "behindSince": progress.behind_since,
    })
}

/// Returns the merge patch that replaces an Ingestor's status. Absent fields are `null`, so that they are removed.
fn patch(target: &Target, owner: &Owner, status: &IngestorStatus) -> Value {
    let status = json!({
        "observedGeneration": status.observed_generation,
        "endpoint": status.endpoint,
        "counters": status.counters,
        "backlog": status.backlog,
        "destinations": non_empty(&status.destinations),
        "forwarded": status.forwarded,
        "incidents": non_empty(&status.incidents),
        "deadLettered": status.dead_lettered,
        "unhandledDeadLetters": status.unhandled_dead_letters,
        "evictedDeadLetters": status.evicted_dead_letters,
        "history": status.history.as_ref().map(|history| json!({
            "since": history.since,
            "bytes": history.bytes,
            "reason": history.reason,
        })),
        "registration": status.registration.as_ref().map(|hook| json!({
            "gateway": hook.gateway,
            "id": hook.id,
            "cursor": hook.cursor,
            "pending": hook.pending,
            "lastLoss": hook.last_loss,
        })),
        "waiting": non_empty(&status.waiting),
        "lost": status.lost,
        "journals": non_empty(&status.journals),
        "truncated": status.truncated,
        "unscanned": status.unscanned.as_ref().map(|unscanned| json!({
            "findings": unscanned.findings,
            "workloads": unscanned.workloads,
            "unreadable": unscanned.unreadable,
        })),
        "lastEventTime": status.last_event_time,
        "source": status.source.as_ref().map(source_patch),
        "refusedRequests": non_empty(&status.refused_requests),
        "handshakes": status.handshakes,
        "droppedRepeats": status.dropped_repeats,
        "conditions": status.conditions,
        "owner": owner,
    });
    versioned_patch(target, status)
}

/// Returns a patch of the status that applies only to the object and version that were read.
fn versioned_patch(target: &Target, status: Value) -> Value {
    let metadata = json!({ "uid": target.uid, "resourceVersion": target.resource_version });
    json!({ "metadata": metadata, "status": status })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_patch_replaces_the_value() {
        let before = json!({ "a": 1, "b": { "c": 2, "d": 3 }, "e": [1] });
        let after = json!({ "b": { "c": 4 }, "e": [2], "f": 5 });
        let patch = merge_patch(&before, after.clone());
        let mut patched = before;
        json_patch::merge(&mut patched, &patch);
        assert_eq!(patched, after);
    }

    #[test]
    fn patch_has_nulls_version_and_owner() {
        let target = Target {
            namespace: "team".into(),
            name: "github".into(),
            uid: "u".into(),
            resource_version: "7".into(),
        };
        let owner = Owner {
            holder: "core-0#3".into(),
            pod_uid: "p".into(),
            epoch: 9,
        };
        let source = Followed {
            version: Some("7".into()),
            ..Followed::default()
        };
        let status = IngestorStatus {
            source: Some(source.clone()),
            ..IngestorStatus::default()
        };
        let patch = patch(&target, &owner, &status);
        let sent = patch["status"]["source"].as_object().unwrap();
        assert_eq!(sent["version"], "7");
        assert_eq!(sent["list"], Value::Null);
        let all = serde_json::to_value(&source).unwrap();
        let known = all.as_object().unwrap().keys();
        assert!(known.into_iter().all(|name| sent.contains_key(name)));
        let named = json!({ "holder": "core-0#3", "podUID": "p", "epoch": 9 });
        assert_eq!(patch["status"]["owner"], named);
        assert_eq!(patch["metadata"]["resourceVersion"], "7");
        assert_eq!(patch["status"].get("endpoint"), Some(&Value::Null));
        let crd = json!(<Ingestor as kube::CustomResourceExt>::crd());
        let schema = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        for field in schema["properties"]["status"]["properties"]
            .as_object()
            .unwrap()
            .keys()
        {
            assert!(
                patch["status"].get(field).is_some(),
                "{field} is never written"
            );
        }
    }
}
