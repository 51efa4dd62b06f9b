//! Names the service accounts with whose rights a core reads and changes objects for a namespace.
//!
//! The account of the namespace itself, such as `zen-source`, is for objects there. Whoever has Kubernetes' role
//! `edit` there may impersonate it. So rights elsewhere belong to an account in the core's own namespace.

use kube::Client;
use serde_json::{Value, json};

use super::{
    call::{self, Call},
    failure::{Failure, Verb},
};

/// The namespace and the name of the cores' service account in a default installation.
pub const DEFAULT_NAMESPACE: &str = "zen-system";
pub const DEFAULT_NAME: &str = "zen-fabric-core";

/// The service account as which this core runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoreAccount {
    pub namespace: String,
    pub name: String,
}

impl CoreAccount {
    /// Returns the account of a default installation, for which `zen-fabric init --rbac` writes its grants.
    #[must_use]
    pub fn of_default_installation() -> Self {
        Self {
            namespace: DEFAULT_NAMESPACE.to_owned(),
            name: DEFAULT_NAME.to_owned(),
        }
    }

    /// Asks the API server for the service account as which this process runs. Returns `None` if it runs as another
    /// user, such as that of a kubeconfig.
    pub async fn ask(client: &Client) -> Result<Option<Self>, Failure> {
        let body = json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview" });
        let path = "/apis/authentication.k8s.io/v1/selfsubjectreviews";
        let call = Call::new(Verb::Create, "own name", path).with(body.to_string());
        let mut answer: Result<Value, Failure> = call::send_for(client, call.clone()).await;
        if matches!(&answer, Err(failure) if failure.cause.may_be_from_start()) {
            call::require_started(client).await?;
            answer = call::send_for(client, call).await;
        }
        let review = match answer {
            Ok(review) => review,
            // The embedded API server of `zen-fabric dev` has no users, and refuses the review.
            Err(failure) if matches!(failure.cause.code(), Some(400..429)) => return Ok(None),
            Err(failure) => return Err(failure),
        };
        let name = review.pointer("/status/userInfo/username");
        let name = name.and_then(Value::as_str).unwrap_or_default();
        let account = name.strip_prefix("system:serviceaccount:");
        let account = account.and_then(|account| account.split_once(':'));
        Ok(account.map(|(namespace, name)| Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }))
    }

    /// Returns the name of the service account that a core impersonates when it acts for `namespace` outside of that
    /// namespace, such as `zen-source.team-a`. This account is in the core's own namespace.
    #[must_use]
    pub fn cross_namespace_name(account: &str, namespace: &str) -> String {
        format!("{account}.{namespace}")
    }
}

/// Returns the user names to impersonate, in the order in which they are tried, when a core acts for `namespace` on
/// objects outside of it. The first is an account in the core's own namespace, such as `zen-source.team-a`. It is left
/// out if the core runs as no service account (`core` is `None`). The fallback is `account` in `namespace` itself, to
/// which earlier releases granted such rights.
#[must_use]
pub fn users(core: Option<&CoreAccount>, account: &str, namespace: &str) -> Vec<String> {
    let user_name =
        |namespace: &str, name: &str| format!("system:serviceaccount:{namespace}:{name}");
    let preferred = core.map(|core| {
        let name = CoreAccount::cross_namespace_name(account, namespace);
        user_name(&core.namespace, &name)
    });
    preferred
        .into_iter()
        .chain([user_name(namespace, account)])
        .collect()
}
