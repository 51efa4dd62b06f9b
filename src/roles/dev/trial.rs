//! Checks that a real cluster is fit for a trial, before `zen-fabric dev` puts anything into it.

use kube::Client;

use controllers::sources::ACCOUNT;
use ops::kube::{
    accounts,
    call::{self, Call},
    failure::{Failure, Verb},
    fence,
};

/// Reason why no trial starts in a cluster.
#[derive(Debug, thiserror::Error)]
#[error("cannot start a trial in the context {context} ({server})")]
pub struct Error {
    pub(super) context: String,
    pub(super) server: String,
    #[source]
    pub(super) obstacle: Obstacle,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Obstacle {
    #[error("{0}. Check that kubectl works with this context")]
    Unusable(Failure),
    #[error(
        "Zen Fabric watches objects by impersonating service accounts, and a request as {user} has failed: {}. \
         Use an administrator's kubeconfig that leads to the API server itself, and not through an access proxy",
        failure.cause
    )]
    NoImpersonation { user: String, failure: Failure },
    #[error(
        "the cluster has the admission policy {0}, which would refuse the trial's statuses. Use a cluster in which \
         Zen Fabric isn't installed, or delete the policy if it is left over"
    )]
    Installed(&'static str),
}

/// Makes only reading requests.
pub(super) async fn require_fit(client: &Client) -> Result<(), Obstacle> {
    // The plain request comes first, so that an expired login isn't blamed on impersonation.
    let discovery = Call::new(Verb::Get, "API versions", "/api");
    let answer = call::send(client, discovery.clone()).await;
    answer.map_err(Obstacle::Unusable)?;
    let user = format!(
        "system:serviceaccount:{}:{ACCOUNT}",
        accounts::DEFAULT_NAMESPACE
    );
    if let Err(failure) = call::send_as(client, discovery, std::slice::from_ref(&user)).await
        && !is_denied_to(&user, &failure)
    {
        return Err(Obstacle::NoImpersonation { user, failure });
    }
    for policy in [fence::POLICY, fence::APPROVAL] {
        match fence::has_policy(client, policy).await {
            Ok(true) => return Err(Obstacle::Installed(policy)),
            // Nothing else in a trial needs the right to read policies.
            Err(failure) if failure.cause.code() != Some(403) => {
                return Err(Obstacle::Unusable(failure));
            }
            Ok(false) | Err(_) => {}
        }
    }
    Ok(())
}

/// Returns whether RBAC has denied a request to `user`, which shows that the impersonation has worked.
fn is_denied_to(user: &str, failure: &Failure) -> bool {
    let denial = format!("User \"{user}\" cannot get ");
    failure.cause.to_string().contains(&denial)
}

#[cfg(test)]
mod tests {
    use http::{Request, Response};
    use kube::client::Body;

    use super::*;

    /// Judges a server that answers impersonated requests so, and others with the code `plain`.
    async fn obstacle(
        plain: u16,
        impersonated: (u16, &'static str),
        policy: &'static str,
    ) -> String {
        let service = tower::service_fn(move |request: Request<Body>| async move {
            let (code, text) = match request.uri().path() {
                _ if request.headers().contains_key("impersonate-user") => impersonated,
                "/api" => (plain, "plain"),
                path if path.ends_with(policy) => (200, "{}"),
                _ => (404, ""),
            };
            let body = Body::from(text.as_bytes().to_vec());
            Response::builder().status(code).body(body)
        });
        let outcome = require_fit(&Client::new(service, "default")).await;
        outcome.err().map(|it| it.to_string()).unwrap_or_default()
    }

    #[tokio::test]
    async fn a_refused_impersonation_is_quoted() {
        let by_rbac = r#"User "jane" cannot impersonate resource "serviceaccounts""#;
        for refusal in [(403, by_rbac), (403, "not allowed"), (500, "no mapping")] {
            let text = obstacle(200, refusal, "none").await;
            assert!(text.contains("impersonating"), "{text}");
            assert!(text.contains(refusal.1), "{text}");
        }
    }

    #[tokio::test]
    async fn other_refusals_are_not_blamed_on_impersonation() {
        let text = obstacle(401, (401, "expired"), "none").await;
        assert!(text.contains("Check that kubectl works"), "{text}");
        let denial = r#"User "system:serviceaccount:zen-system:zen-source" cannot get path "/api""#;
        assert_eq!(obstacle(200, (403, denial), "none").await, "");
    }

    #[tokio::test]
    async fn each_policy_of_an_installation_prevents_a_trial() {
        for policy in [fence::POLICY, fence::APPROVAL] {
            let text = obstacle(200, (200, "{}"), policy).await;
            assert!(text.contains(policy), "{text}");
        }
    }
}
