//! Tests the shutdown of a gateway: it finishes the requests that it has begun, and tells new ones to come back later.

use std::time::Duration;

use gateway::GATE;
use ops::ready::Readiness;
use serde_json::json;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::{
    http2::{Sender, delivery},
    world::{BODY, GITHUB, World, exchange, github, loopback, request, send_head, signed},
};
use crate::common::{PATIENCE, api::ApiExt as _, eventually, found, soon, until};

#[tokio::test(flavor = "multi_thread")]
async fn finishes_begun_requests() {
    let (world, uid) = World::with_github(loopback()).await;
    let mut under_way = world.connect().await;
    let request = signed(GITHUB, &[("Expect", "100-continue")], BODY);
    send_head(&mut under_way, &request).await;
    let draining = world.gateway.drain(PATIENCE);
    let finishing = async {
        let refusal = async || TcpStream::connect(world.address()).await.err();
        found("there are no new connections", refusal).await;
        let answer = exchange(&mut under_way, BODY).await;
        assert_eq!(answer.status, 202);
        assert_eq!(answer.header("connection"), Some("close"));
    };
    tokio::join!(draining, finishing);
    assert_eq!(world.tally(&uid).requests, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn ends_at_the_deadline() {
    let (world, _) = World::with_github(loopback()).await;
    let mut stuck = world.connect().await;
    let whole = request("POST", GITHUB, &[], BODY);
    stuck.write_all(&whole[..whole.len() - 1]).await.unwrap();
    world.deliver("d", BODY).await;
    let draining = world.gateway.drain(Duration::from_millis(50));
    soon("the deadline holds", draining).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ignores_silent_connections() {
    let hour = Duration::from_hours(1);
    let mut options = loopback();
    options.limits.header_timeout = hour;
    options.limits.idle_timeout = hour;
    let (world, _) = World::with_github(options).await;
    let mut silent = world.connect().await;
    let mut served = world.connect().await;
    // This answer comes on a later connection: by then the gateway has accepted the silent one.
    let unknown = request("POST", "/x", &[], b"");
    exchange(&mut served, &unknown).await.is_problem(404);
    soon("nothing is under way", world.gateway.drain(hour)).await;
    assert_eq!(silent.read(&mut [0]).await.unwrap(), 0, "closed");
}

#[tokio::test(flavor = "multi_thread")]
async fn serves_until_balancers_notice() {
    let (world, uid) = World::with_github(loopback()).await;
    let probe = request("GET", "/healthz", &[], b"");
    let healthy = world.raw(&probe).await;
    assert_eq!((healthy.status, &healthy.body[..]), (200, &b"ok\n"[..]));
    assert_eq!(healthy.header("connection"), None);
    // A client that keeps its connection, and one that speaks HTTP/2.
    let whole = signed(GITHUB, &[], BODY);
    let mut kept = world.connect().await;
    assert_eq!(exchange(&mut kept, &whole).await.header("connection"), None);
    let mut http2 = Sender::connect(&world).await;
    assert_eq!(http2.send(delivery("one", BODY)).await.status, 202);

    let notice = world.gateway.leave(PATIENCE);
    let served = async {
        let is_ill = async || world.raw(&probe).await.status == 503;
        eventually("balancers are told", is_ill).await;
        let last = exchange(&mut kept, &whole).await;
        assert_eq!(last.status, 202);
        assert_eq!(last.header("connection"), Some("close"));
        assert_eq!(kept.read(&mut [0]).await.unwrap(), 0, "closed");
        // GOAWAY closes the connection when its requests are answered; a new one is served, too.
        http2.closed().await;
        let mut http2 = Sender::connect(&world).await;
        assert_eq!(http2.send(delivery("two", BODY)).await.status, 202);
        assert_eq!(world.deliver("three", BODY).await.status, 202);
    };
    tokio::select! {
        () = notice => panic!("the notice was over"),
        () = served => {}
    }
    world.gateway.drain(PATIENCE).await;
    assert!(TcpStream::connect(world.address()).await.is_err());
    assert_eq!(world.tally(&uid).requests, 5);
}

#[tokio::test(flavor = "multi_thread")]
async fn knows_for_which_events_it_would_be_missed() {
    let (world, _) = World::with_github(loopback()).await;
    let own = json!({ "gateway": "own", "log": world.journal.log().to_string(), "events": 22 });
    let other = json!({ "gateway": "other", "log": "other", "events": 5 });
    for (waiting, events) in [
        (json!([own, other]), 22),
        (json!([other]), 0),
        (json!([own]), 22),
    ] {
        world
            .ingestors()
            .merge_status("github", json!({ "waiting": waiting }))
            .await;
        until("it has read the status", || {
            world.gateway.listed_backlog() == events
        })
        .await;
    }
    world.ingestors().delete_named("github").await;
    until("nothing is listed", || world.gateway.listed_backlog() == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn stays_unready_when_an_ingestor_changes() {
    let (world, _) = World::with_github(loopback()).await;
    let readiness = Readiness::new();
    let gateway = world.gateway_of(world.client.clone(), &readiness).await;
    until("it is ready", || readiness.failing_checks().is_empty()).await;
    gateway.leave(Duration::ZERO).await;
    // When it serves the second, it has finished with the first.
    for name in ["first", "second"] {
        let uid = world.serve(name, github()).await;
        let is_served = || gateway.facts().facts(&uid).is_some_and(|it| it.serving);
        until("it serves the Ingestor", is_served).await;
    }
    assert_eq!(readiness.why(GATE).as_deref(), Some("draining"));
}
