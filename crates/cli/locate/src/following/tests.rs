//! Follows simulated gateways in paused time.

#![expect(
    clippy::disallowed_methods,
    reason = "tokio's paused time is the clock of these tests"
)]

use std::{collections::BTreeMap, io};

use http::{Method, Request, Response};
use kube::client::Body;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::*;
use base::Millis;

const FOR_EVER: Duration = Duration::from_hours(1);

/// Longer than all patience, and shorter than the limit of a request.
const LONG: Duration = Duration::from_secs(20);

#[derive(Clone, Copy)]
enum Gateway {
    Quick,
    /// It gives signs of life, but its work takes long.
    Busy,
    /// It answers nothing for this long.
    Frozen(Duration),
}

#[derive(Default)]
struct Cluster {
    gateways: BTreeMap<&'static str, Gateway>,
    is_lost: bool,
    may_open_sessions: bool,
    may_resend: bool,
    sessions: usize,
    lookups: usize,
}

impl Cluster {
    /// Returns the delay, the status and the body of the answer.
    fn answer(&mut self, path: &str) -> (Duration, u16, Value) {
        if let Some((_, target)) = path.split_once("/pods/https:") {
            let is_work = path.contains("/proxy/v1/namespaces/");
            let delay = match self.gateways.get(target.split(':').next().unwrap()) {
                None => return (Duration::ZERO, 404, json!({ "message": "no such Pod" })),
                Some(Gateway::Frozen(delay)) => *delay,
                Some(Gateway::Busy) if is_work => LONG,
                Some(Gateway::Busy | Gateway::Quick) => Duration::ZERO,
            };
            let status = if is_work { 200 } else { 404 };
            return (delay, status, json!({ "status": status, "detail": "" }));
        }
        let (status, body) = if path.contains("/configmaps/") {
            self.lookups += 1;
            let data = json!({ "pods": "a,b", "furtherPods": "c,d", "port": "8087" });
            (200, json!({ "data": data }))
        } else if !path.ends_with("/eventsessions") {
            let status = json!({ "allowed": self.may_resend, "userInfo": { "username": "ann" } });
            (201, json!({ "status": status }))
        } else if self.may_open_sessions {
            self.sessions += 1;
            (201, json!({}))
        } else {
            let status = kube::core::Status::failure("ann cannot create resource", "Forbidden");
            (403, json!(status.with_code(403)))
        };
        (Duration::ZERO, status, body)
    }
}

#[derive(Debug)]
struct PausedClock;

impl Clock for PausedClock {
    fn now(&self) -> Millis {
        Millis(0)
    }

    fn instant(&self) -> std::time::Instant {
        Instant::now().into_std()
    }

    fn own(&self) -> Millis {
        Millis(0)
    }
}

fn start() -> (Arc<Mutex<Cluster>>, Follower) {
    let cluster = Arc::new(Mutex::new(Cluster {
        gateways: [("a", Gateway::Quick), ("b", Gateway::Quick)].into(),
        may_open_sessions: true,
        ..Cluster::default()
    }));
    let state = Arc::clone(&cluster);
    let server = tower::service_fn(move |request: Request<Body>| {
        let mut cluster = state.lock();
        let answer = (!cluster.is_lost).then(|| cluster.answer(request.uri().path()));
        async move {
            let (delay, status, body) = answer.ok_or(io::Error::other("connection refused"))?;
            sleep(delay).await;
            let body = Body::from(body.to_string().into_bytes());
            Ok::<_, io::Error>(Response::builder().status(status).body(body).unwrap())
        }
    });
    let access = GatewayAccess::TeamsPorts {
        api: kube::Client::new(server, "default"),
        fleet: FleetNames {
            namespace: "zen-system".into(),
            release: "zen-fabric".into(),
            owned: false,
        },
    };
    let follower = Follower::new(access, Arc::new(PausedClock), Tasks::new());
    (cluster, follower)
}

/// Calls a route at all gateways. Returns their names, with a `?` after each that hasn't answered, and the seconds.
async fn ask(follower: &Follower, route: &str) -> (String, u64) {
    let (start, path) = (Instant::now(), format!("/v1/namespaces/shop/{route}"));
    let sighting = follower.current("shop").await.unwrap();
    let asking = sighting.journals.clients.iter().map(async |client| {
        let answer = client.exchange(Method::POST, &path, String::new()).await;
        [client.name().unwrap(), answer.map_or("?", |_| "")].concat()
    });
    let names = futures::future::join_all(asking).await.join(" ");
    (names, start.elapsed().as_secs())
}

#[tokio::test(start_paused = true)]
async fn gateways_come_and_go_with_one_session_and_one_lookup_in_five_seconds() {
    let (cluster, follower) = start();
    let (first, second) = tokio::join!(ask(&follower, "letters"), ask(&follower, "letters"));
    assert_eq!([first.0, second.0], ["a b", "a b"]);
    cluster.lock().gateways.insert("c", Gateway::Quick);
    assert_eq!(ask(&follower, "letters").await.0, "a b");
    sleep(INTERVAL).await;
    assert_eq!(ask(&follower, "letters").await.0, "a b c");
    cluster.lock().gateways.retain(|name, _| *name == "b");
    sleep(INTERVAL).await;
    assert_eq!(ask(&follower, "letters").await.0, "a? b");
    sleep(FOR_EVER).await;
    let cluster = cluster.lock();
    assert_eq!((cluster.sessions, cluster.lookups), (1, 3));
}

#[tokio::test(start_paused = true)]
async fn a_silent_gateway_is_named_after_two_seconds_until_it_is_back() {
    let (cluster, follower) = start();
    assert_eq!(ask(&follower, "letters").await, ("a b".into(), 0));
    let frozen = Gateway::Frozen(FOR_EVER);
    cluster.lock().gateways.insert("b", frozen);
    assert_eq!(ask(&follower, "letters").await, ("a b?".into(), 2));
    assert_eq!(ask(&follower, "letters").await, ("a b?".into(), 0));
    sleep(INTERVAL).await;
    assert_eq!(ask(&follower, "letters").await, ("a b?".into(), 2));
    cluster.lock().gateways.insert("b", Gateway::Quick);
    sleep(INTERVAL).await;
    assert_eq!(ask(&follower, "letters").await, ("a b".into(), 0));
}

#[tokio::test(start_paused = true)]
async fn a_silent_gateway_beyond_the_charts_number_costs_no_more() {
    let (cluster, follower) = start();
    let frozen = Gateway::Frozen(FOR_EVER);
    cluster.lock().gateways.insert("c", frozen);
    assert_eq!(ask(&follower, "letters").await.0, "a b c?");
    sleep(INTERVAL).await;
    assert_eq!(ask(&follower, "letters").await, ("a b c?".into(), 2));
}

#[tokio::test(start_paused = true)]
async fn a_long_search_and_any_change_are_waited_for() {
    let (cluster, follower) = start();
    cluster.lock().gateways.insert("b", Gateway::Busy);
    assert_eq!(ask(&follower, "histories").await, ("a b".into(), 20));
    for change in ["retry", "cancel", "ingestors/hook/resend"] {
        cluster.lock().gateways.insert("b", Gateway::Quick);
        ask(&follower, "letters").await;
        cluster.lock().gateways.insert("b", Gateway::Frozen(LONG));
        assert_eq!(ask(&follower, change).await, ("a b".into(), 20));
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_api_server_is_an_outage_that_the_session_outlives() {
    let (cluster, follower) = start();
    ask(&follower, "letters").await;
    cluster.lock().is_lost = true;
    sleep(REVIEW_EVERY).await;
    let outcome = follower.current("shop").await;
    assert!(matches!(outcome, Err(Error::Unreachable(_))));
    cluster.lock().is_lost = false;
    sleep(INTERVAL).await;
    assert_eq!(ask(&follower, "letters").await.0, "a b");
    assert_eq!(cluster.lock().sessions, 1);
}

#[tokio::test(start_paused = true)]
async fn a_missing_right_is_no_outage_and_the_level_follows_the_rights() {
    let (cluster, follower) = start();
    cluster.lock().may_open_sessions = false;
    let Err(Error::Forbidden(why)) = follower.current("shop").await else {
        panic!("it isn't reported as a missing right");
    };
    assert!(why.ends_with("ClusterRole zen-fabric-events"), "{why}");
    cluster.lock().may_open_sessions = true;
    for (may_resend, level) in [(true, Level::Resend), (false, Level::Events)] {
        cluster.lock().may_resend = may_resend;
        sleep(REVIEW_EVERY).await;
        assert_eq!(follower.current("shop").await.unwrap().level, level);
    }
}
