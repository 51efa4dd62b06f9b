//! Runs the conformance test cases on a real kube-apiserver, which is started once for all of them.

use cluster::{RealCluster, User};
use serde_json::json;
use tokio::sync::OnceCell;

use crate::bench::{Bench, NamespaceCleaner};

/// Returns a real API server, which runs until this process ends. If it can't be started, only the first test case
/// tries, and every case reports why.
pub(crate) async fn cluster() -> &'static RealCluster {
    static CLUSTER: OnceCell<Result<RealCluster, String>> = OnceCell::const_new();
    CLUSTER
        .get_or_init(async || {
            RealCluster::start()
                .await
                .map_err(|error| error.to_string())
        })
        .await
        .as_ref()
        .unwrap_or_else(|error| panic!("{error}"))
}

/// Returns the minor version of the real API server, such as 37. It differs from the pinned one if
/// `KUBEBUILDER_ASSETS` names other programs.
pub(crate) async fn minor_version() -> u32 {
    let client = cluster().await.client(&User::admin()).unwrap();
    let version = client.apiserver_version().await.unwrap();
    version.minor.trim_end_matches('+').parse().unwrap()
}

pub(crate) async fn bench() -> Bench {
    let client = cluster().await.client(&User::admin()).unwrap();
    Bench::new(client, NamespaceCleaner::Test).await
}

crate::cases::every_case!(ignore = "needs kube-apiserver: make test-ignored");

/// An Observation's free-form map `details` must not change, but a real API server accepts it if keys at the map's
/// top level are renamed, for example `a` to `b`, even with other values. It refuses a new value for an existing
/// key, another number of keys, and every change below the top level. This project's embedded API refuses all of
/// these changes.
#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn details_at_the_top_may_be_renamed() {
    let t = bench().await;
    let mut codes = Vec::new();
    for (from, to) in [
        (json!({ "a": 1 }), json!({ "b": 2 })),
        (json!({ "a": 1, "c": 1 }), json!({ "a": 1, "b": 2 })),
        (json!({ "a": 1, "c": 1 }), json!({ "a": 2, "b": 1 })),
        (json!({ "a": null }), json!({ "b": null })),
        (json!({ "a": null, "k": 1 }), json!({ "b": null, "k": 1 })),
        (json!({ "a": null, "k": 1 }), json!({ "a": 1, "k": null })),
        (json!({ "x": { "a": null } }), json!({ "x": { "b": null } })),
        (
            json!({ "x": { "a": null, "k": 1 } }),
            json!({ "x": { "b": null, "k": 1 } }),
        ),
        (
            json!({ "x": [{ "a": null }] }),
            json!({ "x": [{ "b": null }] }),
        ),
    ] {
        let changed = crate::kinds::change_details(&t, &from, &to).await;
        codes.push(changed.code);
    }
    assert_eq!(codes, [200, 200, 422, 200, 200, 422, 422, 422, 422]);
}
