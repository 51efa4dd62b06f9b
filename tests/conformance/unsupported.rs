//! Tests the features of a real API server that the embedded API deliberately lacks. A request for one must get a
//! clear error, never a silently wrong result.

use http::Method;
use serde_json::json;

use crate::{
    bench::{DEFINITIONS, GADGET, from_yaml, small_widget},
    embedded::bench,
};

/// The embedded API refuses server-side apply with 415, because it doesn't store the owner of each field. The
/// message says what to do instead.
#[tokio::test]
async fn server_side_apply_is_415() {
    let t = bench().await;
    let content_type = "application/apply-patch+yaml";
    for path in [
        t.widget("a"),
        format!("{}/status", t.widget("a")),
        format!("{}/a", t.core("configmaps")),
    ] {
        let asked = format!("{path}?fieldManager=me&force=true");
        t.send_as(Method::PATCH, &asked, content_type, small_widget("a"))
            .await
            .refused(415, "UnsupportedMediaType")
            .saying(
                "server-side apply is not served by the embedded API: apply without --server-side, \
                 or send application/merge-patch+json",
            );
        t.get(&path).await.refused(404, "NotFound");
    }
}

/// The embedded API stores no field managers, so `managedFields` is absent.
#[tokio::test]
async fn managed_fields_are_absent() {
    let t = bench().await;
    let made = t.make("a", 1).await;
    assert_eq!(made["metadata"].get("managedFields"), None);
}

/// The embedded API refuses a `CustomResourceDefinition` whose versions are converted by a webhook, because it
/// calls no webhooks.
#[tokio::test]
async fn conversion_by_webhook_is_refused() {
    let t = bench().await;
    let mut definition = from_yaml(GADGET);
    definition["metadata"]["name"] = "gizmos.conformance.test".into();
    definition["spec"]["names"] = json!({ "kind": "Gizmo", "plural": "gizmos" });
    definition["spec"]["conversion"] = json!({
        "strategy": "Webhook",
        "webhook": {
            "conversionReviewVersions": ["v1"], "clientConfig": { "url": "https://localhost/convert" },
        },
    });
    t.post(DEFINITIONS, &definition)
        .await
        .invalid("spec.conversion.strategy");
}

/// The embedded API refuses a `CustomResourceDefinition` with the name of a built-in resource. A real API server takes
/// it, and never serves it.
#[tokio::test]
async fn definition_of_a_built_in_resource_is_refused() {
    let t = bench().await;
    let mut definition = from_yaml(GADGET);
    definition["metadata"] = json!({
        "name": "leases.coordination.k8s.io",
        "annotations": { "api-approved.kubernetes.io": "unapproved, a test" },
    });
    definition["spec"]["group"] = "coordination.k8s.io".into();
    definition["spec"]["names"] = json!({ "kind": "Lease", "plural": "leases" });
    let answer = t.post(DEFINITIONS, &definition).await;
    answer.invalid("metadata.name");
}

/// The embedded API doesn't delete dependents. Whatever the propagation policy, the object is deleted at once and
/// its dependents stay.
#[tokio::test]
async fn dependents_stay() {
    let t = bench().await;
    for policy in ["Foreground", "Background", "Orphan"] {
        let owner = t.make("owner", 1).await;
        let owners = json!([{
            "apiVersion": "conformance.test/v1", "kind": "Widget",
            "name": "owner", "uid": owner["metadata"]["uid"],
        }]);
        let dependent = t.create_with("dependent", "ownerReferences", owners).await;
        dependent.created();
        t.delete_with(&t.widget("owner"), &json!({ "propagationPolicy": policy }))
            .await
            .ok();
        t.get(&t.widget("owner")).await.refused(404, "NotFound");
        t.delete(&t.widget("dependent")).await.ok();
    }
}
