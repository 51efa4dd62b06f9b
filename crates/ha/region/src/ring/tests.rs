//! Tests hand-overs between two rings in memory, on a paused clock.

#![expect(
    clippy::disallowed_methods,
    reason = "tokio's paused time is the clock of these tests"
)]

mod compression;
mod copies;

use std::{
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use futures::{
    FutureExt as _,
    future::{BoxFuture, join_all, ready},
};
use parking_lot::Mutex;
use prometheus::Registry;
use tokio::time::{Instant, sleep};
use tonic::{Status, body::Body, codegen::http::Request, service::Routes};
use tower::{BoxError, ServiceExt as _};

use super::{
    CopyBody, Dialer, MAX_BODY_BYTES, Options, OwnerOutcome, Peer, Ring, RingEvent, RingHost,
    SecondCopy, SenderAnswer, Transport,
};
use base::{
    Event, IngestorUid, KeyHash, LogId, Millis, PackedHeaders, PayloadDigest, new_event,
    permits::PermitRules, tasks::Tasks, testing::clock::RuntimeClock,
};

const COMMIT: Duration = Duration::from_millis(20);

/// Notes the events that it gets. The id `conflict` is one, and `slow` is never stored.
#[derive(Debug, Default)]
struct Owner {
    events: Mutex<Vec<(Instant, RingEvent)>>,
    compresses_bodies: AtomicBool,
    lacks_store: AtomicBool,
}

impl RingHost for Owner {
    fn membership(&self) -> Result<LogId, String> {
        Ok(LogId(1))
    }

    fn is_stalled(&self) -> Option<bool> {
        (!self.lacks_store.load(Relaxed)).then_some(false)
    }

    fn compresses_bodies(&self) -> bool {
        self.compresses_bodies.load(Relaxed)
    }

    fn permit_rules(&self) -> Option<&dyn PermitRules> {
        None
    }

    fn store(&self, event: RingEvent) -> BoxFuture<'_, OwnerOutcome> {
        self.events.lock().push((Instant::now(), event.clone()));
        let answer = SenderAnswer {
            event_id: event.event.event_id.to_string(),
            ..SenderAnswer::default()
        };
        match &*event.event.event_id {
            "conflict" => ready(OwnerOutcome::Conflict).boxed(),
            "slow" => std::future::pending().boxed(),
            _ => (sleep(COMMIT).map(|()| OwnerOutcome::Stored(answer, None))).boxed(),
        }
    }

    fn copy_problem(&self) -> Option<String> {
        Some("it is only for hand-overs".to_owned())
    }

    fn keep<'a>(&'a self, _: SecondCopy, _: CopyBody<'a>) -> BoxFuture<'a, Result<(), String>> {
        panic!("it takes no copies")
    }
}

#[derive(Debug)]
struct Caller;

impl RingHost for Caller {
    fn membership(&self) -> Result<LogId, String> {
        Err("it only hands over".to_owned())
    }

    fn is_stalled(&self) -> Option<bool> {
        None
    }

    fn compresses_bodies(&self) -> bool {
        false
    }

    fn permit_rules(&self) -> Option<&dyn PermitRules> {
        None
    }

    fn store(&self, _: RingEvent) -> BoxFuture<'_, OwnerOutcome> {
        panic!("it is no member")
    }

    fn copy_problem(&self) -> Option<String> {
        Some("it is only for hand-overs".to_owned())
    }

    fn keep<'a>(&'a self, _: SecondCopy, _: CopyBody<'a>) -> BoxFuture<'a, Result<(), String>> {
        panic!("it takes no copies")
    }
}

/// Leads to the owner.
#[derive(Debug)]
struct Network {
    routes: Routes,
}

impl Dialer for Network {
    fn dial(&self, _: SocketAddr) -> BoxFuture<'_, Result<Transport, BoxError>> {
        let routes = self.routes.clone();
        let serve = move |request: Request<Body>| {
            let response = routes.clone().oneshot(request);
            response.map(|response| Ok::<_, Status>(response.unwrap()))
        };
        ready(Ok(Transport::new(tower::service_fn(serve)))).boxed()
    }
}

struct Pair {
    caller: Arc<Ring>,
    owner: Arc<Owner>,
    owners_tasks: Tasks,
}

impl Pair {
    async fn start() -> Self {
        let start = |host: Arc<dyn RingHost>, routes, tasks: &Tasks| {
            let dialer = Arc::new(Network { routes });
            let clock = Arc::new(RuntimeClock::at(Millis(0)));
            let options = Options::new(String::new(), 0);
            Ring::without_peers(options, host, dialer, clock, tasks, &Registry::new())
        };
        let (owner, owners_tasks) = (Arc::<Owner>::default(), Tasks::new());
        let host = Arc::<Owner>::clone(&owner);
        let (_, routes) = start(host, Routes::default(), &owners_tasks).unwrap();
        let (caller, _) = start(Arc::new(Caller), routes, &Tasks::new()).unwrap();
        caller.add_peer(([127, 0, 0, 1], 1).into());
        sleep(Duration::from_millis(100)).await;
        Self {
            caller,
            owner,
            owners_tasks,
        }
    }

    /// Returns the owner of every event, as the caller knows it.
    fn peer(&self) -> Option<Arc<Peer>> {
        self.caller
            .owner(&IngestorUid("uid".into()), &KeyHash([1; 16]))
    }

    async fn store(&self, event: RingEvent) -> String {
        let peer = self.peer().unwrap();
        match peer
            .store(&self.caller, &event, Duration::from_secs(3))
            .await
        {
            OwnerOutcome::Stored(answer, _) => answer.event_id,
            other => format!("{other:?}"),
        }
    }

    fn received(&self) -> Vec<RingEvent> {
        self.owner.events.lock().drain(..).map(|it| it.1).collect()
    }
}

fn event(id: &str) -> RingEvent {
    let (key, digest) = (Some(KeyHash([1; 16])), PayloadDigest([2; 32]));
    RingEvent {
        namespace: "shop".to_owned(),
        output: 7,
        event: Event {
            traceparent: Some("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01".into()),
            headers: PackedHeaders::from_iter([("a", "Müller"), ("a", "")]),
            query: "b=1".into(),
            ..new_event(
                IngestorUid("uid".into()),
                id.into(),
                key,
                digest,
                "{}".into(),
            )
        },
        compressed_body: None,
        apart: true,
        rewritten: false,
        has_digest: true,
        client: Some([192, 0, 2, 1].into()),
        request_id: Some("request".to_owned()),
        wait_seconds: None,
        after: None,
        reply_within: None,
    }
}

#[tokio::test(start_paused = true)]
async fn events_share_batches_and_each_gets_its_own_outcome() {
    let pair = Pair::start().await;
    let send = async |number: u64| {
        sleep(Duration::from_millis(number)).await;
        pair.store(event(&number.to_string())).await
    };
    let start = Instant::now();
    let answers = join_all((0..40).map(send)).await;
    assert_eq!(answers, Vec::from_iter((0..40).map(|it| it.to_string())));
    let mut arrivals: Vec<_> = pair.owner.events.lock().iter().map(|it| it.0).collect();
    arrivals.dedup();
    assert_eq!(arrivals[0], start, "the first doesn't wait");
    assert!(arrivals.len() <= 6, "{} batches", arrivals.len());
    assert_eq!(pair.received()[0], event("0"));
    assert_eq!(pair.store(event("conflict")).await, "Conflict");
}

#[tokio::test(start_paused = true)]
async fn a_large_event_and_a_waiting_sender_get_a_call() {
    let mut large = event("a");
    large.event.body = vec![1; 100_000].into();
    let waiting = RingEvent {
        wait_seconds: Some(1),
        ..event("a")
    };
    for mut sent in [large, waiting] {
        let pair = Pair::start().await;
        assert_eq!(pair.store(sent.clone()).await, "a");
        (sent.has_digest, sent.event.payload) = (false, PayloadDigest([0; 32]));
        assert_eq!(pair.received(), [sent]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_event_holds_up_no_other_and_one_that_is_given_up_is_not_sent() {
    let pair = Pair::start().await;
    let slow = pair.store(event("slow"));
    let others = async {
        sleep(Duration::from_millis(1)).await;
        let hasty = tokio::time::timeout(Duration::from_millis(1), pair.store(event("hasty")));
        assert!(hasty.await.is_err());
        assert_eq!(pair.store(event("next")).await, "next");
    };
    let (slow, ()) = tokio::join!(slow, others);
    assert_eq!(slow, "TimedOut");
    assert_eq!(pair.received(), [event("slow"), event("next")]);
}

#[tokio::test(start_paused = true)]
async fn an_owner_with_a_slow_disk_gets_events_again_ten_seconds_after_each_timeout() {
    let pair = Pair::start().await;
    pair.owner.lacks_store.store(true, Relaxed);
    sleep(Duration::from_secs(1)).await;
    for _ in 0..3 {
        assert_eq!(pair.store(event("slow")).await, "TimedOut");
        sleep(Duration::from_secs(9)).await;
        assert!(pair.peer().is_none());
        sleep(Duration::from_secs(2)).await;
        assert_eq!(pair.store(event("next")).await, "next");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_ends_refuses_its_events_and_takes_the_owner_out_at_once() {
    let pair = Pair::start().await;
    let start = Instant::now();
    let stop = sleep(COMMIT).map(|()| pair.owners_tasks.token().cancel());
    let (outcome, ()) = tokio::join!(pair.store(event("slow")), stop);
    assert!(outcome.starts_with("Unreachable"), "{outcome}");
    assert_eq!(start.elapsed(), COMMIT);
    assert!(pair.peer().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_stops_answering_has_departed_at_that_time() {
    let now = || Instant::now().into_std();
    let (pair, start) = (Pair::start().await, now());
    assert!(pair.caller.departed_since(start).is_empty());
    pair.owners_tasks.token().cancel();
    sleep(COMMIT).await;
    assert_eq!(pair.caller.departed_since(start).len(), 1);
    assert!(pair.caller.departed_since(now()).is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_event_that_finds_the_way_to_owners_full_is_not_sent() {
    let pair = Pair::start().await;
    let mut large = event("slow");
    large.event.body = vec![1; MAX_BODY_BYTES].into();
    let outcomes = join_all((0..40).map(|_| pair.store(large.clone()))).await;
    let sent = pair.received().len();
    assert!((1..40).contains(&sent), "{sent}");
    assert!(outcomes[sent..].iter().all(|it| it == "Congested"));
}
