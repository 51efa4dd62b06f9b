//! Finds what stands for this cluster in the keys of incidents.

use std::sync::{Arc, OnceLock};

use delivery::KeyPrefix;
use k8s_openapi::api::core::v1::Namespace;
use kube::Client;

use crate::target::errors::not_sent;
use api::destination::DestinationReason;
use ops::kube::call;
use reports::outgoing::NotSent;

/// Every cluster has this namespace, and nobody can delete it.
const PERMANENT_NAMESPACE: &str = "kube-system";

pub(super) struct Cluster {
    pub(super) name: Option<Arc<str>>,
    hash: OnceLock<KeyPrefix>,
}

impl Cluster {
    pub(super) const fn new(name: Option<Arc<str>>) -> Self {
        Self {
            name,
            hash: OnceLock::new(),
        }
    }

    /// Returns the prefix of incident keys. There is no fallback, since a bare key could be another cluster's.
    pub(super) async fn key_prefix(&self, client: &Client) -> Result<KeyPrefix, NotSent> {
        if let Some(name) = &self.name {
            return Ok(KeyPrefix::Name(name.to_string()));
        }
        if let Some(hash) = self.hash.get() {
            return Ok(hash.clone());
        }
        let namespace = call::get::<Namespace>(client, None, PERMANENT_NAMESPACE).await;
        let uid = namespace
            .map_err(|failure| failure.to_string())
            .and_then(|it| it.metadata.uid.ok_or_else(|| "it has no UID".to_owned()));
        let uid = uid.map_err(|why| {
            let message = format!(
                "nothing is sent until the gateway has read the Namespace {PERMANENT_NAMESPACE}, whose UID keeps this cluster's incidents apart from others: {why}. Let the gateway get it, or set the chart's clusterName or --cluster-name"
            );
            not_sent(DestinationReason::ReadFailed, &message)
        })?;
        Ok(self.hash.get_or_init(|| KeyPrefix::of_uid(&uid)).clone())
    }
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use http::{Request, Response};
    use kube::client::Body;
    use serde_json::json;

    use super::*;

    /// Returns an API server that has the namespace with this UID, or else refuses every request.
    fn api_server(uid: Option<&'static str>) -> Client {
        let answer = move |_: Request<Body>| async move {
            let (status, body) = match uid {
                Some(uid) => (
                    200,
                    json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "uid": uid } }),
                ),
                None => (
                    403,
                    json!({ "kind": "Status", "status": "Failure", "code": 403 }),
                ),
            };
            let body = Body::from(body.to_string().into_bytes());
            Ok::<_, Infallible>(Response::builder().status(status).body(body).unwrap())
        };
        Client::new(tower::service_fn(answer), "default")
    }

    #[tokio::test]
    async fn only_a_named_cluster_has_a_prefix_before_its_uid_is_read() {
        let (refusing, answering) = (api_server(None), api_server(Some("u1")));
        let named = Cluster::new(Some("eu".into())).key_prefix(&refusing).await;
        assert_eq!(named.unwrap(), KeyPrefix::Name("eu".to_owned()));
        let cluster = Cluster::new(None);
        let error = cluster.key_prefix(&refusing).await.unwrap_err();
        assert!(error.to_string().contains("clusterName"), "{error}");
        for client in [&answering, &refusing] {
            let prefix = cluster.key_prefix(client).await;
            assert_eq!(prefix.unwrap(), KeyPrefix::of_uid("u1"));
        }
    }
}
