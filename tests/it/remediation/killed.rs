//! Kills a core before or after each API request of a remediation. Another core must continue, and the remediation
//! must change its object exactly once.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use cluster::User;
use futures::future::join_all;
use http::{Method, Request};
use kube::{Client, client::Body};
use serde_json::{Value, json};
use tokio_util::sync::CancellationToken;

use super::world::{Team, World, config_map, remediation};

/// Number of simulated cores that the test kills at the same time.
const AT_ONCE: usize = 8;

/// Moment at which a simulated core dies: at its API request number `call`. `is_executed`: the API server still
/// executes this request, but the core gets no answer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Death {
    pub(super) call: usize,
    pub(super) is_executed: bool,
}

/// Record of the API requests that the simulated cores of one namespace have sent.
#[derive(Debug, Default)]
pub(super) struct Requests {
    calls: AtomicUsize,
    /// Number of changes that the API server has made to the remediation's target.
    changes: AtomicUsize,
    pub(super) dead: CancellationToken,
}

/// Returns a Kubernetes client for a simulated core. From the moment `death` on, none of its requests is answered.
fn dying_client(
    inner: Client,
    team: &Team,
    death: Option<Death>,
    requests: &Arc<Requests>,
) -> Client {
    let (home, requests) = (format!("/namespaces/{}/", team.name), Arc::clone(requests));
    let service = tower::service_fn(move |request: Request<Body>| {
        let (inner, home, requests) = (inner.clone(), home.clone(), Arc::clone(&requests));
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect_bytes().await.unwrap();
            let uri = head.uri.to_string();
            let dies = death.filter(|death| {
                uri.contains(&home)
                    && requests.calls.fetch_add(1, Ordering::SeqCst) + 1 == death.call
            });
            if dies.is_some_and(|death| !death.is_executed) {
                requests.dead.cancel();
            }
            if death.is_some() && requests.dead.is_cancelled() {
                std::future::pending::<()>().await;
            }
            let is_dry_run = uri.contains("dryRun")
                || String::from_utf8_lossy(&body).contains(r#""dryRun":["All"]"#);
            let is_change = [Method::PATCH, Method::DELETE].contains(&head.method)
                && !uri.contains("zen.watcher.io")
                && !is_dry_run;
            let request = Request::from_parts(head, body.to_vec().into());
            let answer = inner.send(request).await?;
            if is_change && answer.status().is_success() {
                requests.changes.fetch_add(1, Ordering::SeqCst);
            }
            if dies.is_some() {
                requests.dead.cancel();
                std::future::pending::<()>().await;
            }
            Ok::<_, kube::Error>(answer)
        }
    });
    Client::new(service, "default")
}

/// Runs a core that dies at the moment `death`, and then another one, until `ends` has finished.
pub(super) async fn with_dying_core(
    world: &World,
    team: &Team,
    death: Death,
    ends: impl Future,
) -> Arc<Requests> {
    let requests = Arc::new(Requests::default());
    let core = |death| {
        let client = world.cluster.client(&User::core()).unwrap();
        World::core_with(dying_client(client, team, death, &requests), team)
    };
    let first = core(Some(death));
    let takeover = async {
        requests.dead.cancelled().await;
        drop(first);
        let _second = core(None);
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = takeover => {}
        _ = ends => {}
    }
    requests
}

/// Runs `case` with a death before and with one after each call, until it returns that the core made no such call.
/// Each case gets a namespace's name that begins with `prefix`. Returns how many rounds either kind of death took.
pub(super) async fn die_at_every_call(
    prefix: &str,
    case: impl AsyncFn(String, Death) -> bool,
) -> [usize; 2] {
    let mut rounds = [0, 0];
    for (is_executed, round) in [false, true].into_iter().zip(&mut rounds) {
        loop {
            let one = |call| {
                let namespace = format!("{prefix}-{is_executed}-{call}");
                case(namespace, Death { call, is_executed })
            };
            let calls = *round * AT_ONCE + 1..=(*round + 1) * AT_ONCE;
            *round += 1;
            if join_all(calls.map(one)).await.contains(&false) {
                break;
            }
        }
    }
    rounds
}

/// Creates a Deployment without Pods. No Deployment controller runs in this test, so the status says in advance
/// that the controller has seen all changes.
async fn deployment(team: &Team) {
    let labels = json!({ "app": "web" });
    let container = json!({ "name": "web", "image": "web" });
    let object = json!({
        "apiVersion": "apps/v1", "kind": "Deployment", "metadata": { "name": "colors" },
        "spec": {
            "replicas": 0, "selector": { "matchLabels": labels },
            "template": { "metadata": { "labels": labels }, "spec": { "containers": [container] } },
        },
    });
    team.create(&object).await;
    let status = json!({ "status": { "observedGeneration": 1_000 } });
    let path = "apps/v1/deployments/colors/status";
    team.patch(path, &status).await.unwrap();
}

/// Kills a core during a remediation, and starts another one. Returns whether the first one got as far as `death`.
async fn survives(world: &World, name: &str, action: &Value, death: Death) -> bool {
    let team = world.namespace(name).await;
    let mut object = remediation("one", action);
    if action.get("restart").is_some() {
        deployment(&team).await;
        object["spec"]["target"]["apiVersion"] = "apps/v1".into();
        object["spec"]["target"]["kind"] = "Deployment".into();
    } else {
        team.create(&config_map()).await;
    }
    team.create(&object).await;
    let ends = async {
        let shown = team.until_phase("one", "Proposed").await;
        team.approve("one", &shown).await;
        team.until_phase("one", "Succeeded").await;
    };
    let requests = with_dying_core(world, &team, death, ends).await;
    let changes = requests.changes.load(Ordering::SeqCst);
    assert_eq!(changes, 1, "{action} with {death:?}");
    requests.dead.is_cancelled()
}

async fn die_at_every_call_of(world: &World, word: &str, action: Value) {
    let case = async |name: String, death| survives(world, &name, &action, death).await;
    let rounds = die_at_every_call(word, case).await;
    assert!(rounds.iter().all(|n| *n > 1), "{word}: too few calls");
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn death_at_any_call_restarts_once() {
    let world = World::new().await;
    die_at_every_call_of(&world, "restart", json!({ "restart": {} })).await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver, and takes minutes: make test-long"]
async fn death_at_any_call_patches_or_deletes_once() {
    let world = World::new().await;
    die_at_every_call_of(&world, "patch", json!({ "patch": "data: { door: green }" })).await;
    die_at_every_call_of(&world, "delete", json!({ "delete": {} })).await;
}
