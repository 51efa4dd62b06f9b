//! Tests requests without a body, by which a job says that it has run.

use api::Ingestor;
use http::Request;
use http_body_util::Full;
use serde_json::json;

use super::dev::{Dev, Sender, found};
use crate::common::api::{create, ingestor_manifest};

#[tokio::test]
async fn heartbeat_needs_no_body() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1"]).await;
    let normalize =
        json!({ "details": { "job": { "expression": "body.?job.orValue('unnamed')" } } });
    for (name, silent_after) in [("backup", Some("7d")), ("other", None)] {
        let spec = json!({ "silentAfter": silent_after, "normalize": normalize });
        create::<Ingestor>(
            &dev.client().await,
            "demo",
            ingestor_manifest("demo", name, spec),
        )
        .await;
    }
    let post = async |name: &str, content_type: Option<&str>, body: &'static str| {
        found("the endpoint is served", async || {
            let mut request = Request::post(format!("{}/hooks/demo/{name}", dev.ready.gateway));
            if let Some(content_type) = content_type {
                request = request.header("content-type", content_type);
            }
            let answer = Sender::new()
                .send(request.body(Full::from(body)).unwrap())
                .await;
            Some(answer.ok()?.status).filter(|status| ![404, 503].contains(status))
        })
        .await
    };
    let form = Some("application/x-www-form-urlencoded");
    for content_type in [None, Some("application/json"), form] {
        assert_eq!(post("backup", content_type, "").await, 202);
    }
    assert_eq!(post("backup", form, "a=1").await, 415);
    assert_eq!(post("backup", None, "{").await, 400);
    assert_eq!(post("other", None, "").await, 400);
    let all = async || Some(dev.observed().await).filter(|all| all.len() == 3);
    for observation in found("they are observed", all).await {
        assert_eq!(observation.spec.details["job"], "unnamed");
    }
}
