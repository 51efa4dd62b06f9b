//! Tests that a core refuses and counts messages from other fleets and messages that can't be true, and that they
//! have no effect.

use futures::{StreamExt as _, stream};
use peer::{ExpectedPeer, Role};
use proto::fleet::{self, Frame, frame::Kind, peer_client::PeerClient};
use tonic::Code;
use wire::message::{Hello, MAX_FRAME_BYTES};

use super::world::Fleet;

#[tokio::test(flavor = "multi_thread")]
async fn fleets_ignore_each_other() {
    let mut one = Fleet::new("one").await;
    let mut other = Fleet::new("one-member").await;
    other.api = one.api.clone();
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

fn hello(fleet: &str, pod: &str, protocol: u32) -> Kind {
    let hello = Hello {
        fleet: fleet.into(),
        protocol,
        holder: format!("{pod}#1").parse().unwrap(),
        region: "r".into(),
        zone: "z".into(),
        build: "1".into(),
        address: "127.0.0.1:1".into(),
        admin: "".into(),
    };
    Kind::Hello(hello.encode())
}

/// Sends these messages to the core `core-9` with the certificate of the Pod `as_pod`, then waits until `core-9`
/// ends the connection.
async fn send_as(fleet: &Fleet, as_pod: &str, frames: Vec<Kind>) -> Result<(), tonic::Status> {
    let credentials = fleet.ca.core(fleet.name, Some(as_pod)).await;
    let address = fleet.replicas["core-9"].address.to_string();
    let expected = ExpectedPeer::role(Role::Core);
    let channel = peer::dial(&address, &credentials, &expected);
    let mut client = PeerClient::new(channel.await.unwrap());
    let frames = stream::iter(frames).map(|kind| Frame { kind: Some(kind) });
    let mut answers = client.talk(frames).await?.into_inner();
    while answers.message().await?.is_some() {}
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_messages_are_refused() {
    let mut fleet = Fleet::new("calm").await;
    // It is alone, and any replica with a smaller name may connect to it.
    fleet.start("core-9").await;
    fleet.until_settled().await;
    let owners = fleet.log.owners();
    let core = &fleet.replicas["core-9"];
    assert_eq!(core.counter("fleet_peer_bytes_total", ""), 0);

    let greeted = |kind| vec![hello("calm", "core-0", 1), kind];
    let released = fleet::Released {
        buckets: vec![4_000],
        epochs: vec![1],
        version: 1,
    };
    let body = Some(fleet::message::Body::Released(released));
    let unknown_bucket = Kind::Message(fleet::Message { version: 1, body });
    let cases = [
        ("fleet", vec![hello("other", "core-0", 1)]),
        ("protocol", vec![hello("calm", "core-0", 3)]),
        ("name", vec![hello("calm", "core-1", 1)]),
        ("malformed", vec![Kind::Hello(fleet::Hello::default())]),
        ("malformed", vec![Kind::Gossip(vec![1, 2, 3])]),
        ("malformed", greeted(unknown_bucket)),
        ("malformed", greeted(Kind::Gossip(vec![0xff; 100]))),
        (
            "too_large",
            greeted(Kind::Gossip(vec![0; MAX_FRAME_BYTES + 1])),
        ),
    ];
    for (n, (why, frames)) in cases.into_iter().enumerate() {
        let refused = || core.counter("fleet_messages_refused_total", why);
        let before = refused();
        drop(send_as(&fleet, "core-0", frames).await);
        let what = format!("case {n} is counted as {why}");
        fleet.until(&what, || refused() > before).await;
    }
    // A replica with a greater name must wait until it is connected to.
    let greater = hello("calm", "core-99", 1);
    let status = send_as(&fleet, "core-99", vec![greater]).await.unwrap_err();
    assert_eq!(status.code(), Code::FailedPrecondition);
    assert_eq!(fleet.log.owners(), owners);
    fleet.until_settled().await;
}
