//! Tests `informer.onChangeOf` across takeovers and failures.

use std::time::Duration;

use embedded::faults::{Fault, RequestMatcher, Verb};
use engine::start::Handle;
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::{Value, json};
use tokio::time::sleep;

use super::rig::Rig;
use crate::common::api::ApiExt as _;

fn comparing(expression: &str) -> Value {
    let informer =
        json!({ "version": "v1", "resource": "configmaps", "onChangeOf": { "color": expression } });
    let said = "headers.?changes.orValue(headers.change)";
    json!({
        "source": { "webhook": null, "informer": informer },
        "normalize": { "eventType": { "expression": "'changed'" }, "details": { "said": { "expression": said } } },
    })
}

async fn paint(rig: &Rig, name: &str, color: &str, noise: usize) {
    let data = json!({ "data": { "color": color, "noise": noise.to_string() } });
    rig.api::<ConfigMap>().upsert(name, data).await;
}

/// Starts an engine that watches the blue `door`.
async fn watching() -> (Rig, Handle) {
    let mut rig = Rig::new().await;
    paint(&rig, "door", "blue", 0).await;
    rig.accepting("github", comparing("body.data.color")).await;
    let engine = rig.engine().await;
    rig.until_condition("github", "Ready", "AsExpected", "")
        .await;
    sleep(Duration::from_secs(5)).await;
    (rig, engine)
}

async fn said(rig: &Rig) -> Vec<String> {
    sleep(Duration::from_secs(60)).await;
    let all = rig.observations().await.into_iter();
    let mut said: Vec<_> = all
        .map(|it| it.spec.details["said"].as_str().unwrap().to_owned())
        .collect();
    said.sort();
    said
}

#[tokio::test(start_paused = true)]
async fn each_change_is_told_once_also_while_no_core_runs() {
    let (mut rig, engine) = watching().await;
    for noise in 1..=6 {
        paint(&rig, "door", "green", noise).await;
    }
    sleep(Duration::from_millis(100)).await;
    engine.stopped().cancel();
    paint(&rig, "door", "red", 7).await;
    paint(&rig, "wall", "white", 0).await;
    let lists = RequestMatcher::verb(Verb::List).resource("configmaps");
    // The first list asks for the current version, and the second for the old values.
    rig.faults()
        .plan(1, lists.clone(), Fault::Slow(Duration::from_millis(1)));
    rig.faults().plan(1, lists, Fault::InternalError);
    let _next = rig.engine().await;
    assert_eq!(
        said(&rig).await,
        ["color: blue → green", "color: green → red", "created"]
    );
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_failing_or_invalid_expression_shows_in_the_status() {
    let (rig, _engine) = watching().await;
    rig.api::<ConfigMap>().upsert("empty", json!({})).await;
    rig.until_degraded("github", "ExpressionErrors", "team/empty")
        .await;
    rig.api::<ConfigMap>().delete_named("empty").await;
    rig.until_degraded("github", "AsExpected", "").await;
    rig.edit("github", &comparing("body.data.(")).await;
    for kind in ["Accepted", "Ready"] {
        rig.until_condition("github", kind, "InvalidExpression", "onChangeOf.color")
            .await;
    }
    rig.close().await;
}
