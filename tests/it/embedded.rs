//! Tests the features of the embedded API that no other API server has: planned faults, and its own data file.
//! `tests/conformance` tests its behavior for clients.

mod durable;
mod power;

use std::{sync::Arc, time::Duration};

use base::{tasks::Tasks, time::SystemClock};
use embedded::{
    Server,
    faults::{Fault, RequestMatcher, Verb},
};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{Api, api::PostParams};
use serde_json::json;

use crate::common::{api::ApiExt as _, assert_matches};

fn config_map(name: &str) -> ConfigMap {
    serde_json::from_value(json!({"metadata": {"name": name}, "data": {"k": "v"}})).unwrap()
}

fn status_of<T: std::fmt::Debug>(result: Result<T, kube::Error>) -> kube::core::Status {
    let error = result.unwrap_err();
    let kube::Error::Api(status) = error else {
        panic!("{error:?}");
    };
    *status
}

#[tokio::test]
async fn planned_faults_hit_their_requests() {
    let server = Server::in_memory(Arc::new(SystemClock), &Tasks::new());
    let api: Api<ConfigMap> = Api::default_namespaced(server.client());
    let creates = || RequestMatcher::verb(Verb::Create).resource("configmaps");
    let create = async |name: &str| api.create(&PostParams::default(), &config_map(name)).await;
    let faults = server.faults();
    faults.plan(1, creates().name("b"), Fault::Conflict);
    faults.plan(1, creates(), Fault::TooManyRequests(Duration::from_secs(3)));
    faults.plan(1, creates(), Fault::InternalError);
    let status = status_of(create("a").await);
    assert_eq!(status.code, 429);
    assert_eq!(status.details.unwrap().retry_after_seconds, 3);
    let status = status_of(create("b").await);
    assert_eq!((status.code, status.reason.as_str()), (409, "Conflict"));
    assert_eq!(status_of(create("a").await).code, 500);
    assert!(api.items().await.is_empty());

    faults.plan(1, creates(), Fault::AnswerLost);
    assert_matches!(create("a").await, Err(kube::Error::Service(_)));
    assert!(
        api.get_opt("a").await.unwrap().is_some(),
        "done, though the answer was lost"
    );
    faults.plan(1, RequestMatcher::verb(Verb::Get), Fault::Silence);
    let silent = tokio::time::timeout(Duration::from_millis(50), api.get("a")).await;
    assert!(silent.is_err());
    assert_eq!(faults.pending(), 0);
}
