use std::sync::atomic::{AtomicUsize, Ordering};

use axum::{Router, routing::post};
use http::{Method, Request, Response, StatusCode};
use kube::client::Body;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tower::ServiceExt as _;

use super::*;
use crate::{fleet::FleetClient, session::Levels, teams_port};
use admin::journals::{JournalRouters, JournalState, JournalStatus, Mount, StoreStatus};
use api::session::Level;
use ops::admin_port::ErrorResponse;

const PODS: [&str; 2] = ["gw-0", "gw-1"];

/// How a simulated gateway behaves.
#[derive(Clone, Copy, Default, PartialEq)]
enum Pod {
    #[default]
    Runs,
    WithoutStore,
    Unreachable,
    /// It does what it is asked, and its answers to that are lost.
    LosesAnswers,
    Gone,
}

/// An API server with two gateways behind it.
#[derive(Default)]
struct Cluster {
    pods: Mutex<[Pod; 2]>,
    routers: [JournalRouters; 2],
    /// Name, holder and mount of each stored journal.
    journals: Mutex<Vec<(&'static str, usize, Mount)>>,
    ingestor_status: Mutex<Value>,
    resends: Arc<AtomicUsize>,
}

impl Cluster {
    fn with_store() -> Arc<Self> {
        let cluster = Arc::<Self>::default();
        cluster.give("gw-0", 0);
        cluster.give("gw-1", 1);
        cluster
    }

    /// Returns routes that answer a resend with `label`.
    fn routes(&self, label: String) -> Router {
        let resends = Arc::clone(&self.resends);
        let resend = async move || {
            resends.fetch_add(1, Ordering::Relaxed);
            label
        };
        Router::new().route("/resend", post(resend))
    }

    fn give(&self, name: &'static str, holder: usize) {
        let routes = self.routes(format!("{name} at {holder}"));
        let mut journals = self.journals.lock();
        journals.retain(|(other, ..)| *other != name);
        journals.push((name, holder, self.routers[holder].mount(name, routes)));
    }

    fn port(&self, gateway: usize) -> Router {
        let unknown = async || ErrorResponse(StatusCode::NOT_FOUND, "no such route".to_owned());
        let local = self.routes(format!("local at {gateway}")).fallback(unknown);
        if self.pods.lock()[gateway] == Pod::WithoutStore {
            return local;
        }
        let entry = |(name, holder, _): &(&str, usize, Mount)| {
            let state = match *holder == gateway {
                true => JournalState::Adopted,
                false => JournalState::Elsewhere,
            };
            JournalStatus::new(name.to_string(), PODS[*holder].to_owned(), 1, state)
        };
        let status = StoreStatus::new(self.journals.lock().iter().map(entry).collect());
        local.merge(self.routers[gateway].routes(Arc::new(move || status.clone())))
    }

    async fn answer(&self, mut request: Request<Body>) -> Response<axum::body::Body> {
        let of_api = |status: u16, body: Value| {
            let response = Response::builder().status(status);
            response.body(body.to_string().into()).unwrap()
        };
        let uri = request.uri().to_string();
        let Some((pod, path)) = uri.split_once(":8087/proxy") else {
            // One object answers all questions: for the ConfigMap, the user's rights and the Ingestors.
            let all = json!({
                "data": { "pods": PODS.join(","), "port": "8087" },
                "status": { "allowed": true },
                "items": [{ "metadata": { "namespace": "shop", "name": "hook" }, "status": *self.ingestor_status.lock() }],
            });
            return of_api(200, all);
        };
        let gateway = usize::from(pod.ends_with('1'));
        let behavior = self.pods.lock()[gateway];
        match behavior {
            Pod::Gone => return of_api(404, json!({})),
            Pod::Unreachable => return of_api(503, json!({})),
            _ => {}
        }
        *request.uri_mut() = path.parse().unwrap();
        let answer = self.port(gateway).oneshot(request).await.unwrap();
        if behavior == Pod::LosesAnswers && path.ends_with("/resend") {
            return of_api(502, json!({}));
        }
        answer
    }

    async fn connect(self: &Arc<Self>) -> Journals {
        let cluster = Arc::clone(self);
        let server = tower::service_fn(move |request| {
            let cluster = Arc::clone(&cluster);
            async move { std::io::Result::Ok(cluster.answer(request).await) }
        });
        let fleet = FleetClient {
            client: kube::Client::new(server, "default"),
            names: wire::FleetNames {
                namespace: "zen".into(),
                release: "f".into(),
                owned: false,
            },
        };
        let ports = teams_port::connect(&fleet, "shop", Levels::exactly(Level::Resend)).await;
        let transports = ports.unwrap().into_iter().map(Transport::Teams);
        let gateways = Gateways {
            transports: transports.map(Arc::new).collect(),
            namespace: Some("shop".to_owned()),
            api: Some(fleet.client),
        };
        let survey = gateways.survey().await;
        gateways.journals(survey, Silent::Fails).await
    }

    /// Sends a resend to each journal, and returns who has answered, or the name of the journal that has failed.
    async fn ask_all(self: &Arc<Self>) -> String {
        let mut results = Vec::new();
        for client in self.connect().await.clients {
            let failed = |_| format!("no {} {}", client.noun(), client.name().unwrap());
            results.push(resend(&client).await.unwrap_or_else(failed));
        }
        results.join(", ")
    }
}

async fn resend(client: &Client) -> Result<String, String> {
    let answer = client
        .exchange(Method::POST, "/resend", String::new())
        .await;
    let (_, body) = answer.map_err(|error| error.to_string())?;
    Ok(String::from_utf8(body.to_vec()).unwrap())
}

#[tokio::test(start_paused = true)]
async fn each_journal_is_asked_once() {
    let cluster = Cluster::with_store();
    let all = "gw-0 at 0, gw-1 at 1, local at 0, local at 1";
    assert_eq!(cluster.ask_all().await, all);
    cluster.journals.lock().clear();
    let unlisted = "no journal *, local at 0, local at 1";
    assert_eq!(cluster.ask_all().await, unlisted);
}

#[tokio::test(start_paused = true)]
async fn gateways_without_a_store_have_one_journal() {
    let cluster = Arc::<Cluster>::default();
    *cluster.pods.lock() = [Pod::WithoutStore, Pod::Gone];
    assert_eq!(cluster.ask_all().await, "local at 0, no gateway gw-1");
    cluster.pods.lock()[1] = Pod::Runs;
    cluster.give("gw-1", 1);
    assert_eq!(cluster.ask_all().await, "gw-1 at 1, local at 0, local at 1");
}

#[tokio::test(start_paused = true)]
async fn an_absent_gateway_is_skipped_only_if_nothing_is_missed() {
    let cluster = Cluster::with_store();
    cluster.pods.lock()[1] = Pod::Unreachable;
    let both_fail = "gw-0 at 0, no journal gw-1, local at 0, no journal gw-1-local";
    assert_eq!(cluster.ask_all().await, both_fail);

    cluster.give("gw-1", 0);
    let served = "gw-0 at 0, gw-1 at 0, local at 0";
    assert_eq!(cluster.ask_all().await, served);

    // The second of them has no Pod that the command would ask.
    for name in ["gw-1-local", "gw-7-local"] {
        let waiting = json!({ "gateway": name, "log": "1", "events": 1 });
        *cluster.ingestor_status.lock() = json!({ "waiting": [waiting] });
        let expected = format!("{served}, no journal {name}");
        assert_eq!(cluster.ask_all().await, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn dead_letters_of_an_absent_gateway_fail_and_a_history_is_named() {
    let cluster = Cluster::with_store();
    let journal = |name: &str, dead_letters: u64| {
        let mut counters = json!(api::ingestor::Counters::default());
        counters["accepted"] = json!(1);
        json!({ "log": "1", "gateway": name, "counters": counters, "deadLetters": dead_letters })
    };
    let journals = [
        journal("gw-0-local", 0),
        journal("gw-2-local", 0),
        journal("gw-3-local", 1),
    ];
    let history = api::ingestor::HistoryStatus::default();
    *cluster.ingestor_status.lock() = json!({ "journals": journals, "history": history });
    let asked = cluster.ask_all().await;
    assert!(
        asked.ends_with("local at 1, no journal gw-3-local"),
        "{asked}"
    );
    let expected = History {
        ingestor: "shop/hook".to_owned(),
        journal: "gw-2-local".to_owned(),
    };
    assert_eq!(cluster.connect().await.skipped_histories, [expected]);
}

#[test]
fn a_gateway_that_is_not_named_after_its_pod_is_not_absent() {
    let journal = json!({ "name": "a", "holder": "a", "epoch": 1, "waiting": 0, "state": "Own" });
    let list = json!({ "available": true, "localWaiting": 1, "journals": [journal] });
    let lists = Lists(vec![serde_json::from_value(list).unwrap()]);
    assert_eq!(pod_of_unasked("a-local", &[], &lists), None);
    assert_eq!(pod_of_unasked("b-local", &[], &lists), Some("b"));
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_was_never_started_is_skipped() {
    let cluster = Arc::<Cluster>::default();
    cluster.give("gw-0", 0);
    cluster.pods.lock()[1] = Pod::Gone;
    assert_eq!(cluster.ask_all().await, "gw-0 at 0, local at 0");
}

#[tokio::test(start_paused = true)]
async fn a_request_follows_its_journal_and_is_done_once() {
    let cluster = Cluster::with_store();
    let journal = cluster.connect().await.clients.remove(0);
    drop(cluster.journals.lock().remove(0));
    let moving = async {
        tokio::time::sleep(std::time::Duration::from_secs(3)).await;
        cluster.give("gw-0", 1);
    };
    let (answer, ()) = tokio::join!(resend(&journal), moving);
    assert_eq!(answer.unwrap(), "gw-0 at 1");
    assert_eq!(cluster.resends.load(Ordering::Relaxed), 1);

    cluster.pods.lock()[1] = Pod::LosesAnswers;
    let why = resend(&journal).await.unwrap_err();
    assert!(why.contains("may have queued"), "{why}");
    assert_eq!(cluster.resends.load(Ordering::Relaxed), 2);

    cluster.give("gw-0", 0);
    assert_eq!(resend(&journal).await.unwrap(), "gw-0 at 0");
    cluster.journals.lock().clear();
    let why = resend(&journal).await.unwrap_err();
    assert!(why.starts_with("it is not served"), "{why}");
}
