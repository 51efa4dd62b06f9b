//! Finds the gateways that `kubectl scale` or an autoscaler has added since Helm wrote the list of Pods.

use futures::future::try_join_all;
use http::{Request, StatusCode};
use kube::{Client, client::Body};
use tokio::time::timeout;

use super::PROBE_TIMEOUT;
use crate::http::ANSWER_LIMIT;
use command::Failure;
use ops::{admin_port::Problem, kube::call};

/// Returns the `candidates`, which are in the order of their ordinals, up to the last whose Pod exists. One that is
/// absent before it is being replaced, and still has its volume.
pub(super) async fn find(
    client: &Client,
    namespace: &str,
    mut candidates: Vec<String>,
    port: u16,
) -> Result<Vec<String>, Failure> {
    let probes = candidates
        .iter()
        .map(|pod| exists(client, namespace, pod, port));
    let found = try_join_all(probes).await?;
    if let (Some(last), Some(true)) = (candidates.last(), found.last()) {
        return Err(format!(
            "cannot find all gateways: there may be some after {last}, which teams may not reach. Set the chart's gateway.replicas to their number"
        )
        .into());
    }
    let last_found = found.iter().rposition(|exists| *exists);
    candidates.truncate(last_found.map_or(0, |index| index + 1));
    Ok(candidates)
}

/// Asks by `pods/proxy` whether a Pod exists, since teams may not get Pods.
pub(super) async fn exists(
    client: &Client,
    namespace: &str,
    pod: &str,
    port: u16,
) -> Result<bool, String> {
    let failed = |why: String| format!("cannot find out whether there is a gateway {pod}: {why}");
    let uri = format!("/api/v1/namespaces/{namespace}/pods/https:{pod}:{port}/proxy/v1");
    let request = Request::get(uri).body(Body::empty());
    let request = request.map_err(|error| failed(error.to_string()))?;
    let asking = async {
        let answer = client.send(request).await;
        let answer = answer.map_err(|error| failed(Failure::from(error).in_one_line()))?;
        let status = answer.status();
        let body = call::read_within(answer.into_body(), ANSWER_LIMIT).await;
        let body = body.map_err(|cause| failed(cause.to_string()))?;
        let is_from_gateway = body.is_some_and(|it| serde_json::from_slice::<Problem>(&it).is_ok());
        match status {
            _ if is_from_gateway => Ok(true),
            // One rule grants all Pods, so the requests to the listed ones name a missing right.
            StatusCode::NOT_FOUND | StatusCode::FORBIDDEN => Ok(false),
            StatusCode::UNAUTHORIZED => Err(failed(format!(
                "the API server answers {status}. Log in to the cluster again"
            ))),
            StatusCode::TOO_MANY_REQUESTS => Err(failed(format!(
                "the API server answers {status}. Try again"
            ))),
            _ => Ok(true),
        }
    };
    // The API server waits only for a Pod that exists.
    timeout(PROBE_TIMEOUT, asking).await.unwrap_or(Ok(true))
}

#[cfg(test)]
mod tests {
    use http::Response;

    use super::*;

    /// Looks for the Pods `0` to `2`, for which the API server answers with these statuses.
    async fn found(statuses: [u16; 3]) -> Result<String, String> {
        let server = tower::service_fn(move |request: Request<Body>| {
            let pod = request.uri().path().split(':').nth(1).unwrap();
            let response = Response::builder().status(statuses[pod.parse::<usize>().unwrap()]);
            std::future::ready(response.body(Body::empty()))
        });
        let candidates = ["0", "1", "2"].map(str::to_owned).to_vec();
        let pods = find(&Client::new(server, "default"), "zen", candidates, 8087).await;
        pods.map(|pods| pods.join(","))
            .map_err(|it| it.in_one_line())
    }

    #[tokio::test(start_paused = true)]
    async fn added_gateways_are_found_or_the_command_fails() {
        assert_eq!(found([404, 404, 404]).await.unwrap(), "");
        assert_eq!(found([200, 404, 404]).await.unwrap(), "0");
        assert_eq!(found([404, 503, 404]).await.unwrap(), "0,1");
        assert!(
            found([200; 3])
                .await
                .unwrap_err()
                .contains("gateway.replicas")
        );
        assert!(
            found([429, 404, 404])
                .await
                .unwrap_err()
                .contains("Try again")
        );
    }
}
