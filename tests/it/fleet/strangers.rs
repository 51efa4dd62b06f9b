//! Tests that a core refuses and counts messages from other fleets and messages that can't be true, and that they
//! have no effect.

use futures::stream;
use tonic::Code;
use zen_fabric::{
    coordination::wire::{
        message::{Hello, MOST_FRAME},
        proto::{self, Frame, frame::Kind, peer_client::PeerClient},
    },
    peer::{self, Expected, Role, refusal::Reason},
};

use super::world::{Fleet, World};

#[tokio::test(flavor = "multi_thread")]
async fn fleets_ignore_each_other() {
    let world = World::new().await;
    let mut one = world.fleet("one");
    let mut other = world.fleet("one-member");
    one.start_all(2).await;
    let owners = one.log.owners();
    other.start_all(2).await;
    other.kill("core-1");
    other.until_covered_by(&["core-0"]).await;
    one.until_settled().await;
    assert_eq!(one.log.owners(), owners);
    one.log.check(&[]);
    other.log.check(&[]);
}

fn hello(fleet: &str, pod: &str) -> Hello {
    Hello {
        fleet: fleet.into(),
        protocol: 1,
        holder: format!("{pod}#1").parse().unwrap(),
        region: "r".into(),
        zone: "z".into(),
        build: "1".into(),
        address: "127.0.0.1:1".into(),
        admin: "".into(),
    }
}

/// Sends these messages to the core `core-9` with the certificate of the Pod `as_pod`, then waits until `core-9`
/// ends the connection.
async fn send_as(fleet: &Fleet<'_>, as_pod: &str, frames: Vec<Kind>) -> Result<(), tonic::Status> {
    let credentials = fleet.world.ca.core(fleet.name, Some(as_pod)).await;
    let address = fleet.replica("core-9").address.to_string();
    let expected = Expected::role(Role::Core);
    let channel = peer::dial(&address, &credentials, &expected);
    let mut client = PeerClient::new(channel.await.unwrap());
    let frames = frames.into_iter().map(|kind| Frame { kind: Some(kind) });
    let response = client
        .talk(stream::iter(frames.collect::<Vec<_>>()))
        .await?;
    let mut answers = response.into_inner();
    while answers.message().await?.is_some() {}
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_messages_are_refused() {
    let world = World::new().await;
    let mut fleet = world.fleet("calm");
    // It is alone, and any replica with a smaller name may connect to it.
    fleet.start("core-9").await;
    fleet.until_settled().await;
    let owners = fleet.log.owners();

    let stranger = world.ca.core("other", Some("core-0")).await;
    let address = fleet.replica("core-9").address.to_string();
    let dialed = peer::dial(&address, &stranger, &Expected::role(Role::Core)).await;
    assert_eq!(dialed.unwrap_err().reason, Reason::Fleet);

    let first = || Kind::Hello(hello("calm", "core-0").encode());
    let message = |body| {
        Kind::Message(proto::Message {
            version: 1,
            body: Some(body),
        })
    };
    let released = message(proto::message::Body::Released(proto::Released {
        buckets: vec![4_000],
        epochs: vec![1],
        version: 1,
    }));
    let mut protocol = hello("calm", "core-0");
    protocol.protocol = 3;
    let cases: Vec<(&str, Vec<Kind>)> = vec![
        (
            "fleet",
            vec![Kind::Hello(hello("other", "core-0").encode())],
        ),
        ("protocol", vec![Kind::Hello(protocol.encode())]),
        ("name", vec![Kind::Hello(hello("calm", "core-1").encode())]),
        ("malformed", vec![Kind::Hello(proto::Hello::default())]),
        ("malformed", vec![Kind::Gossip(vec![1, 2, 3])]),
        ("malformed", vec![first(), released]),
        ("malformed", vec![first(), Kind::Gossip(vec![0xff; 100])]),
        (
            "too_large",
            vec![first(), Kind::Gossip(vec![0; MOST_FRAME + 1])],
        ),
    ];
    for (n, (why, frames)) in cases.into_iter().enumerate() {
        let core = fleet.replica("core-9");
        let refused = || core.counter("fleet_messages_refused_total", why);
        let before = refused();
        drop(send_as(&fleet, "core-0", frames).await);
        let what = format!("case {n} is counted as {why}");
        fleet.until(&what, || refused() > before).await;
    }
    // A replica with a greater name must wait until it is connected to.
    let greater = Kind::Hello(hello("calm", "core-99").encode());
    let status = send_as(&fleet, "core-99", vec![greater]).await.unwrap_err();
    assert_eq!(status.code(), Code::FailedPrecondition);
    assert_eq!(fleet.log.owners(), owners);
    fleet.until_settled().await;
}
