//! Tests what a hosted console refuses, with a simulated API server that records its requests. `e2e::teams::hosted`
//! tests the rights behind it, on a real one.

pub(crate) mod login;

mod limits;
mod readiness;
mod requests;
mod tokens;

use std::{fs, path::PathBuf};

use axum::{
    Json,
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use http::{Request, StatusCode};
use serde_json::{Value, json};
use tempfile::TempDir;
use testbed::recorder::Recorder;

use self::login::{Hosted, Issuer};

/// An API server with the namespaces `bank` and `shop`. Everybody may read in `shop`, which is empty.
struct Api {
    server: Recorder,
    dir: TempDir,
}

impl Api {
    fn start() -> Self {
        let api = Self {
            server: Recorder::start(None, |_| ()).unwrap(),
            dir: tempfile::tempdir().unwrap(),
        };
        api.set_binding(Some(binding(json!({}))));
        let kubeconfig = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{ "name": "test", "cluster": { "server": api.server.url } }],
            "users": [{ "name": "test", "user": {} }],
            "contexts": [{ "name": "test", "context": { "cluster": "test", "user": "test" } }],
        });
        fs::write(api.kubeconfig(), kubeconfig.to_string()).unwrap();
        api
    }

    fn kubeconfig(&self) -> PathBuf {
        self.dir.path().join("kubeconfig")
    }

    /// Replaces or removes the binding of the console's admission policy.
    fn set_binding(&self, binding: Option<Value>) {
        self.server
            .answer_with(move |request| answer(request, binding.as_ref()));
    }

    /// Returns all requests but those for the admission policy, which the console sends by itself.
    fn requests_for_people(&self) -> Vec<Request<Bytes>> {
        let mut requests = self.server.requests();
        requests.retain(|it| !it.uri().path().contains("/validatingadmissionpolic"));
        requests
    }
}

/// Returns a binding that is in force, after a merge patch.
fn binding(patch: Value) -> Value {
    let mut binding = json!({
        "metadata": { "creationTimestamp": "2020-01-01T00:00:00Z" },
        "spec": { "policyName": "zen-fabric-ui", "validationActions": ["Deny"] },
    });
    json_patch::merge(&mut binding, &patch);
    binding
}

fn answer(request: &Request<Bytes>, binding: Option<&Value>) -> Response {
    let path = request.uri().path();
    let object = if path.ends_with("/validatingadmissionpolicies/zen-fabric-ui") {
        Some(json!({ "metadata": { "creationTimestamp": "2020-01-01T00:00:00Z" } }))
    } else if path.ends_with("/validatingadmissionpolicybindings/zen-fabric-ui") {
        binding.cloned()
    } else if path == "/api/v1/namespaces" {
        let items = ["bank", "shop"].map(|name| json!({ "metadata": { "name": name } }));
        Some(json!({ "items": items }))
    } else if path.ends_with("/selfsubjectaccessreviews") {
        let review: Value = serde_json::from_slice(request.body()).unwrap();
        let is_allowed = review["spec"]["resourceAttributes"]["namespace"] == "shop";
        Some(json!({ "status": { "allowed": is_allowed } }))
    } else if path.starts_with("/apis/zen.watcher.io/v1/namespaces/shop/") && path.ends_with('s') {
        Some(json!({ "metadata": {}, "items": [] }))
    } else {
        None
    };
    match object {
        Some(object) => Json(object).into_response(),
        None => StatusCode::NOT_FOUND.into_response(),
    }
}

/// Starts a console that is ready. `patch` is a merge patch for its settings.
async fn start(patch: Value) -> (Hosted, Issuer, Api) {
    let (issuer, api) = (Issuer::start(), Api::start());
    let hosted = Hosted::start(&api.kubeconfig(), &issuer, patch).await;
    (hosted, issuer, api)
}
