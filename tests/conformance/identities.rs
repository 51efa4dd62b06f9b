//! Applies the shipped roles to a real API server, for tests of gateways and cores that work with no other rights.
//! `tests/it/charts/rights.rs` compares these rights with those that the documentation lists.

use cluster::{RealCluster, User};
use serde_json::{Value, json};

use crate::{
    bench::{Bench, NamespaceCleaner, text},
    kinds::install,
};

const CORE: &str = include_str!("../../deploy/rbac/core.yaml");
const GATEWAY: &str = include_str!("../../deploy/rbac/gateway.yaml");
const SECRETS: &str = include_str!("../../deploy/rbac/secrets.yaml");

/// Installs the kinds and the roles, and creates a namespace with the Secret `hook`. Returns the client of an
/// administrator in that namespace.
pub(crate) async fn install_with_roles(cluster: &RealCluster) -> Bench {
    let admin = Bench::new(
        cluster.client(&User::admin()).unwrap(),
        NamespaceCleaner::Test,
    )
    .await;
    install(&admin).await;
    admin.new_namespace("zen-system").await;
    for file in [CORE, GATEWAY] {
        apply(&admin, file, None).await;
    }
    let secret = json!({
        "apiVersion": "v1", "kind": "Secret",
        "metadata": { "name": "hook" }, "stringData": { "key": "hunter2-hunter2" },
    });
    admin.post(&admin.core("secrets"), &secret).await.created();
    for user in [User::core(), User::gateway()] {
        let bench = bench_of(&admin, cluster.client(&user).unwrap());
        // The authorizer reads roles from a cache, which may be behind for a moment.
        bench.until_code(&bench.zen("ingestors"), 200).await;
    }
    admin
}

/// Returns a test environment for another Kubernetes client in the administrator's test namespace.
pub(crate) fn bench_of(admin: &Bench, client: kube::Client) -> Bench {
    Bench::in_namespace(client, &admin.namespace, NamespaceCleaner::Test)
}

/// Creates every object of a YAML file, all in `namespace` if one is given.
pub(crate) async fn apply(admin: &Bench, file: &str, namespace: Option<&str>) {
    let documents: Vec<Value> = serde_saphyr::from_multiple(file).unwrap();
    for mut document in documents {
        if let Some(namespace) = namespace {
            document["metadata"]["namespace"] = namespace.into();
        }
        let version = text(&document["apiVersion"]);
        let root = if version.contains('/') { "apis" } else { "api" };
        let scope = match document["metadata"]["namespace"].as_str() {
            Some(namespace) => format!("/namespaces/{namespace}"),
            None => String::new(),
        };
        let plural = format!("{}s", text(&document["kind"]).to_lowercase());
        let collection = format!("/{root}/{version}{scope}/{plural}");
        admin.ensure(&collection, &document).await;
    }
}

/// Lets the gateway read the Secrets in the test's namespace.
pub(crate) async fn grant_secrets(admin: &Bench) {
    apply(admin, SECRETS, Some(&admin.namespace)).await;
}
