//! Checks whether the API server has the admission policies of `deploy/admission/`. One lets a core write only the
//! statuses that it owns, and the other lets only authorized users approve a remediation.

use std::time::Duration;

use kube::{Client, core::PartialObjectMeta};
use serde::de::{DeserializeOwned, IgnoredAny};

use super::{
    call::{self, Call},
    failure::{Failure, Verb},
};

use base::Millis;

/// Name of the `ValidatingAdmissionPolicy` that checks who writes statuses, and of its binding.
pub const POLICY: &str = "zen-fabric-fence";

/// Name of the `ValidatingAdmissionPolicy` that checks who approves remediations, and of its binding.
pub const APPROVAL: &str = "zen-fabric-approval";

/// Time after its creation from which the API server surely applies an admission policy. One second was measured.
pub const ACTIVATION_DELAY: Duration = Duration::from_secs(10);

/// Plural names of the two kinds that an admission policy needs: the policy itself and its binding.
pub const KINDS: [&str; 2] = [
    "validatingadmissionpolicies",
    "validatingadmissionpolicybindings",
];

/// Returns the API path of the objects of `kind`, which is one of [`KINDS`].
#[must_use]
pub fn collection(kind: &str) -> String {
    format!("/apis/admissionregistration.k8s.io/v1/{kind}")
}

/// Returns the message for a cluster that lacks [`POLICY`]: what can go wrong, and how to install it.
#[must_use]
pub fn missing() -> String {
    format!(
        "the admission policy {POLICY} or its binding is missing, so that a replaced core could write a status: apply deploy/admission/fence.yaml"
    )
}

/// State of the admission policy that checks who approves a remediation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Approvals {
    /// The policy [`APPROVAL`] or its binding is missing.
    Unchecked,
    /// Approvals are checked for remediations that were created from this time on.
    CheckedSince {
        since: Millis,
        /// UID of the admission policy, which only administrators may read; empty for the API of `dev`.
        policy: String,
    },
}

/// Returns whether, and since when, the admission policy named [`APPROVAL`] checks who approves a remediation. It
/// counts as active a short delay after both the policy and its binding (the two [`KINDS`]) were created.
///
/// An API server without admission policies counts as having always checked (since `i64::MIN`, with an empty UID). Only
/// `zen-fabric dev` has such a server, and its one user may approve everything.
pub async fn approvals(client: &Client) -> Result<Approvals, Failure> {
    let mut active_since = Millis(i64::MIN);
    let mut policy_uid = String::new();
    for kind in KINDS {
        let object: Option<PartialObjectMeta> =
            get_optional(client, &collection(kind), APPROVAL).await?;
        let Some(object) = object else {
            if supports_policies(client).await? {
                return Ok(Approvals::Unchecked);
            }
            break;
        };
        // The UID is that of the policy, which comes before its binding in `KINDS`.
        if policy_uid.is_empty() {
            policy_uid = object.metadata.uid.unwrap_or_default();
        }
        let created_at = object.metadata.creation_timestamp;
        // Without a creation time, the policy never counts as active.
        let created_at = created_at.map_or(i64::MAX, |at| at.0.as_millisecond());
        active_since = active_since.max(Millis(created_at).plus(ACTIVATION_DELAY));
    }
    Ok(Approvals::CheckedSince {
        since: active_since,
        policy: policy_uid,
    })
}

/// Returns whether the API server serves the API group of admission policies.
async fn supports_policies(client: &Client) -> Result<bool, Failure> {
    let group: Option<IgnoredAny> =
        get_optional(client, "/apis/admissionregistration.k8s.io", "v1").await?;
    Ok(group.is_some())
}

/// Reads `path/name` from the API of admission policies. Returns `None` for a 404.
pub async fn get_optional<T: DeserializeOwned>(
    client: &Client,
    path: &str,
    name: &str,
) -> Result<Option<T>, Failure> {
    let object = format!("admission policy {name}");
    let call = Call::new(Verb::Get, object, format!("{path}/{name}"));
    match call::send_for(client, call).await {
        Err(failure) if failure.cause.code() == Some(404) => Ok(None),
        result => result.map(Some),
    }
}

/// Returns whether the API server has both the admission policy [`POLICY`], which refuses status writes of replaced
/// cores, and its binding.
pub async fn is_installed(client: &Client) -> Result<bool, Failure> {
    has_policy(client, POLICY).await
}

/// Returns whether the API server has both the admission policy `name` and its binding.
pub async fn has_policy(client: &Client, name: &str) -> Result<bool, Failure> {
    for kind in KINDS {
        let uri = format!("{}/{name}", collection(kind));
        let call = Call::new(Verb::Get, format!("{kind} {name}"), uri);
        match call::send(client, call).await {
            Ok(_) => {}
            Err(failure) if failure.cause.code() == Some(404) => return Ok(false),
            Err(failure) => return Err(failure),
        }
    }
    Ok(true)
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use kube::client::Body;

    use super::*;

    /// Returns a client for a test server that has the objects whose paths contain `known`, and answers with `code`
    /// for others.
    fn server(known: &'static str, code: u16) -> Client {
        let service = tower::service_fn(move |request: Request<Body>| {
            let found = request.uri().path().contains(known);
            let response = Response::builder().status(if found { 200 } else { code });
            let response = response.body(Body::from(b"{}".to_vec())).unwrap();
            std::future::ready(Ok::<_, std::io::Error>(response))
        });
        Client::new(service, "default")
    }

    #[tokio::test]
    async fn policy_needs_its_binding() {
        assert!(is_installed(&server(POLICY, 404)).await.unwrap());
        assert!(!is_installed(&server("policies/", 404)).await.unwrap());
        let unknown = is_installed(&server("nothing", 403)).await.unwrap_err();
        assert_eq!(unknown.cause.code(), Some(403));
    }
}
