//! Runs the conformance test cases on the embedded API as kubectl uses it: over TLS and with the token of its
//! kubeconfig. The API has a data directory, so that all objects go through its log and survive a restart.

use std::{
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
};

use base::{tasks::Tasks, time::SystemClock};
use embedded::{Handle, Options, Server};
use kube::{Client, Config, config::Kubeconfig};
use tempfile::TempDir;

use crate::bench::{Bench, NamespaceCleaner, PATIENCE};

pub(crate) async fn start(folder: &TempDir, tasks: &Tasks) -> Handle {
    let options = Options {
        data_dir: Some(folder.path().to_owned()),
        bind: SocketAddr::from((Ipv4Addr::LOCALHOST, 0)),
        clock: Arc::new(SystemClock),
    };
    Server::start(options, tasks).await.unwrap()
}

async fn config(handle: &Handle) -> Config {
    let kubeconfig = Kubeconfig::from_yaml(&handle.kubeconfig().unwrap()).unwrap();
    let mut config = Config::from_custom_kubeconfig(kubeconfig, &Default::default())
        .await
        .unwrap();
    config.default_retry = false;
    config
}

/// Starts an embedded API server for one test case. The server has been restarted once, so it reads the tests'
/// `CustomResourceDefinition`s from its data folder. Server and folder are removed after the test case.
async fn bench() -> Bench {
    let folder = tempfile::tempdir().unwrap();
    let before = Tasks::new();
    let handle = start(&folder, &before).await;
    Bench::new(handle.client(), NamespaceCleaner::Server).await;
    drop(handle);
    before.stop(PATIENCE).await.unwrap();

    let handle = start(&folder, &Tasks::new()).await;
    let client = Client::try_from(config(&handle).await).unwrap();
    let mut bench = Bench::new(client, NamespaceCleaner::Server).await;
    bench.keep_alive = Some(Box::new((handle, folder)));
    bench
}

crate::cases::every_case!(cfg(test));

/// A request to the embedded API without a token or with a wrong one is refused with 401 and learns nothing else.
#[tokio::test]
async fn without_the_token_everything_is_unauthorized() {
    let folder = tempfile::tempdir().unwrap();
    let handle = start(&folder, &Tasks::new()).await;
    for token in [None, Some("wrong")] {
        let mut config = config(&handle).await;
        config.auth_info.token = token.map(|token| token.to_owned().into());
        let client = Client::try_from(config).unwrap();
        let t = Bench::in_namespace(client, "default", NamespaceCleaner::Server);
        for path in ["/api/v1/namespaces", "/apis", "/nothing/here"] {
            t.get(path)
                .await
                .refused(401, "Unauthorized")
                .saying("Unauthorized");
        }
        assert_eq!(t.get("/livez").await.text, "ok", "it needs no token");
    }
}
