//! Tests the links from messages to the hosted console.

use api::ZenAgentRemediation;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;

use super::{Dev, Receiver, create_of_kind, observe};
use crate::common::{api::ApiExt as _, until};

const CONSOLE: &str = "https://zen.example.com";

fn has_text(receiver: &Receiver, text: &str) -> bool {
    let bodies = receiver.bodies();
    bodies.iter().any(|body| body.to_string().contains(text))
}

#[tokio::test]
async fn slack_teams_and_pagerduty_link_to_a_proposal() {
    let (_dir, dev) = Dev::fresh(&["--replicas=1", &format!("--ui-url={CONSOLE}/")]).await;
    let slack = create_of_kind(&dev, "slack", json!({})).await;
    let teams = create_of_kind(&dev, "teams", json!({})).await;
    let pager = create_of_kind(&dev, "pagerDuty", json!({})).await;
    let webhook = create_of_kind(&dev, "webhook", json!({})).await;
    let colors = json!({ "metadata": { "name": "colors" }, "data": { "door": "blue" } });
    dev.api::<ConfigMap>().await.create_from(colors).await;
    let paint = json!({
        "apiVersion": "zen.watcher.io/v1", "kind": "ZenAgentRemediation", "metadata": { "name": "paint" },
        "spec": {
            "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": "colors" },
            "action": { "patch": "data: { door: green }" },
        },
    });
    let remediations = dev.api::<ZenAgentRemediation>().await;
    remediations.create_from(paint).await;
    let url = format!("{CONSOLE}/n/demo/remediations/paint");
    for (receiver, link) in [
        (&slack, format!("<{url}|Review the proposal>")),
        (&teams, format!(r#""url":"{url}""#)),
        (&pager, format!(r#""href":"{url}""#)),
    ] {
        until(&link, || has_text(receiver, &link)).await;
    }
    until("the webhook has the proposal", || {
        has_text(&webhook, "paint")
    })
    .await;
    assert!(!has_text(&webhook, CONSOLE));

    observe(&dev, "disk", "high").await;
    let link = format!(r#""href":"{CONSOLE}/n/demo/observations/disk""#);
    until(&link, || has_text(&pager, &link)).await;
}
