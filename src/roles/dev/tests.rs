use std::{path::Path, time::Duration};

use super::{process::Running as _, *};
use config::flags::Flags;

async fn running(data: &Path) -> Running {
    // Another test may have installed it.
    drop(rustls::crypto::aws_lc_rs::default_provider().install_default());
    let flags = Flags::default()
        .with("data-dir", data.display().to_string())
        .with("replicas", "1")
        .with("gateway-port", "0")
        .with("admin-port", "0")
        .with("api-port", "0");
    let loaded = LoadedConfig::of([], &flags).unwrap();
    let gateway = gateway::Options::from_config(&loaded.config.gateway);
    let gateway = gateway::PreparedGateway::of(gateway).await.unwrap();
    Box::pin(start(&loaded, gateway, None)).await.unwrap()
}

fn cancel_tasks(running: &Running) {
    for tasks in [&running.ingress.tasks, &running.api_tasks] {
        tasks.token().cancel();
    }
}

#[tokio::test]
async fn panic_or_stopped_engine_ends_process() {
    let dir = tempfile::tempdir().unwrap();
    let running = Box::pin(running(dir.path())).await;
    tokio::select! {
        biased;
        broken = running.wait_for_failure() => panic!("{broken}"),
        () = running.base.wait_until_ready() => {}
    }
    running.cores.stop(Duration::from_secs(60)).await;
    assert!(matches!(
        running.wait_for_failure().await,
        Error::EngineStopped
    ));
    let tasks = &running.base.tasks;
    tasks.spawn("planted", async { panic!("planted") });
    assert_eq!(tasks.wait_for_panic().await, "planted");
    let Error::Panicked(task) = running.wait_for_failure().await else {
        panic!("a panic is told before what follows from it");
    };
    assert_eq!(task, "planted");
    cancel_tasks(&running);
}

#[tokio::test]
async fn failed_api_log_ends_process() {
    let dir = tempfile::tempdir().unwrap();
    let running = Box::pin(running(dir.path())).await;
    running.base.wait_until_ready().await;
    running.api.embedded.as_ref().unwrap().broken().cancel();
    assert!(matches!(
        running.wait_for_failure().await,
        Error::ApiFailed(_)
    ));
    let waiting = running.base.readiness.failing_checks();
    assert!(waiting.iter().any(|(gate, _)| *gate == "api"));
    cancel_tasks(&running);
    running.cores.stop(Duration::from_secs(60)).await;
}
