//! Notifies people of Zen Fabric's own objects by Observations. These have no Ingestor, so no rule reacts to them.

use kube::{Client, core::ObjectMeta};
use serde_json::{Value, json};
use tracing::warn;

use api::decision::Identity;
use decide::names;
use ops::kube::failure::Failure;
use resources::observations::Observations;

/// TTL of these Observations, in seconds: as long as a finished remediation is kept.
pub const TTL_SECONDS: u32 = 7 * 24 * 3_600;

/// Creates an Observation about an object, unless that was done before under the same `id`.
///
/// # Errors
/// The API server doesn't answer, or is overloaded: a later try may succeed.
pub async fn create(
    client: &Client,
    subject: &ObjectMeta,
    id: &str,
    spec: &Value,
) -> Result<(), Failure> {
    let identity = Identity {
        uid: subject.uid.clone().unwrap_or_default(),
        name: subject.name.clone().unwrap_or_default(),
        namespace: subject.namespace.clone().unwrap_or_default(),
        namespace_uid: String::new(),
    };
    let name = names::event(&identity, id, 0);
    let body = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "Observation", "metadata": { "name": name }, "spec": spec,
    });
    let created = Observations::new(client.clone())
        .create(&identity.namespace, &name, body.to_string().into())
        .await;
    match created {
        Err(failure) if matches!(failure.cause.code(), None | Some(429 | 500..)) => Err(failure),
        Err(failure) if failure.cause.code() != Some(409) => {
            let about = format!("{}/{}", identity.namespace, identity.name);
            warn!(%about, %failure, "people are not notified");
            Ok(())
        }
        Ok(_) | Err(_) => Ok(()),
    }
}
