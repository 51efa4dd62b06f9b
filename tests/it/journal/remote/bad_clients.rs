//! Tests clients that break the protocol of a gateway's journal. The gateway refuses and counts them, and other
//! clients notice nothing.

use std::{
    future::ready,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use base::{Bucket, Epoch, Holder};
use futures::{FutureExt as _, StreamExt as _, future::BoxFuture, stream};
use journal::{FetchLimit, Fetched};
use proto::journal::{self as pb, ask::What as Request, tell::What as Response};
use remote::MAX_REQUEST_BYTES;
use tokio::sync::oneshot;
use tonic::{Code, Status, Streaming};

use super::world::{Core, Fleet, Gateway, append, claim, commit, journal, local, subscribe, uid};
use crate::{
    common::{
        assert_matches,
        journal::{fetch_all, fetch_limit},
        soon, until,
    },
    interceptor::{Interceptor, intercept},
};
use reports::Queues as _;

fn open(holder: &str) -> Request {
    Request::Open(pb::Open {
        holder: holder.to_owned(),
    })
}

fn claim_request(n: usize, epoch: u64) -> Request {
    Request::Claim(pb::ClaimBuckets {
        call: 0,
        claims: vec![pb::Claim {
            bucket: u32::from(Bucket::of(&uid(n)).0),
            epoch: Some(epoch),
        }],
    })
}

fn fetch(call: u64, n: usize) -> Request {
    Request::Fetch(pb::Fetch {
        call,
        ingestor: uid(n).0.to_string(),
        after: None,
        records: 1_000,
        bytes: 4 << 20,
    })
}

/// Sends these messages to a gateway's journal on one gRPC stream, which stays open until the returned sender is
/// dropped.
async fn follow(
    core: &Core,
    gateway: &Gateway,
    requests: Vec<Option<Request>>,
) -> Result<(oneshot::Sender<()>, Streaming<pb::Tell>), Status> {
    let requests = stream::iter(requests.into_iter().map(|what| pb::Ask { what }));
    let (open, ended) = oneshot::channel::<()>();
    let rest = stream::once(ended).filter_map(|_| ready(None));
    let answer = core
        .raw_client(gateway.address())
        .follow(requests.chain(rest))
        .await?;
    Ok((open, answer.into_inner()))
}

/// Sends these messages to a gateway's journal and returns the gRPC status with which the gateway ends the stream.
async fn final_status(core: &Core, gateway: &Gateway, requests: Vec<Option<Request>>) -> Status {
    let ending = async {
        let (_open, mut responses) = follow(core, gateway, requests).await?;
        while responses.message().await?.is_some() {}
        Ok(())
    };
    let ended: Result<(), Status> = soon("the stream ends", ending).await;
    ended.unwrap_err()
}

#[tokio::test(flavor = "multi_thread")]
async fn malformed_message_ends_its_stream() {
    let fleet = Fleet::new();
    let journal = journal(41);
    append(&journal, 0, b"one".to_vec()).await;
    let gateway = fleet.gateway(local(&journal)).await;
    let core = fleet.core(None).await;
    let good = core.connect(gateway.address()).await;
    let good_core = good.open(Holder("core-9#1".into())).await.unwrap();
    assert_eq!(good_core.claim(vec![claim(0, 5)]).await, Ok(Vec::new()));
    let opened = |requests: Vec<Request>| {
        let all = [open("core-0#1")].into_iter().chain(requests);
        all.map(Some).collect::<Vec<_>>()
    };
    let claims = |claims: Vec<pb::Claim>| Request::Claim(pb::ClaimBuckets { call: 1, claims });
    let one = |bucket, epoch| claims(vec![pb::Claim { bucket, epoch }]);
    let mut strange_end = pb::Commit {
        call: 1,
        ingestor: uid(0).0.to_string(),
        ends: vec![pb::Ended::default()],
    };
    strange_end.ends[0].end = 77;
    let malformed: Vec<Vec<Option<Request>>> = vec![
        vec![None],
        vec![Some(claim_request(0, 9))],
        vec![Some(open("core-0"))],
        vec![Some(open(""))],
        vec![Some(open(&format!("{}#1", "x".repeat(300))))],
        opened(vec![open("core-0#1")]),
        opened(vec![one(1024, Some(9))]),
        opened(vec![one(0, Some(1 << 52))]),
        opened(vec![claims(vec![pb::Claim::default(); 1025])]),
        opened(vec![Request::Release(pb::ReleaseBuckets {
            buckets: vec![u32::MAX],
        })]),
        opened(vec![Request::Fetch(pb::Fetch::default())]),
        opened(vec![Request::Commit(strange_end)]),
        opened(vec![Request::GetSpec(pb::GetSpec {
            call: 1,
            digest: b"short".as_slice().into(),
        })]),
        opened(vec![Request::GetOldest(pb::GetOldest::default())]),
    ];
    let count = u64::try_from(malformed.len()).unwrap();
    for requests in malformed {
        let shown = format!("{requests:?}");
        let status = final_status(&core, &gateway, requests).await;
        let code = status.code();
        assert_eq!(code, Code::InvalidArgument, "{shown:.200}: {status}");
    }
    assert_eq!(gateway.refused("malformed"), count);
    let mut bare = core.raw_client(gateway.address());
    let ingestor = "x".repeat(1_000);
    let refused = bare.in_force(pb::InForceRequest { ingestor }).await;
    assert_eq!(refused.unwrap_err().code(), Code::InvalidArgument);
    // A message that is too large is refused before it is read.
    let letter = pb::Letter {
        message: "x".repeat(MAX_REQUEST_BYTES),
        ..Default::default()
    };
    let large = Request::Commit(pb::Commit {
        call: 1,
        ingestor: uid(0).0.to_string(),
        ends: vec![pb::Ended {
            letters: vec![letter],
            ..Default::default()
        }],
    });
    let status = final_status(&core, &gateway, opened(vec![large])).await;
    assert_eq!(status.code(), Code::OutOfRange, "{status}");
    // None of this had an effect, and a core that follows the rules can go on.
    assert_eq!(journal.highest_epoch(), Epoch(5));
    assert_eq!(soon("ready", good_core.ready()).await, Ok(vec![uid(0)]));
    let records = fetch_all(&good_core, &uid(0)).await;
    commit(&good_core, 0, records[0].id).await.unwrap();
    assert_eq!(journal.tally(&uid(0)).observed, 1);
    until("only one is left", || gateway.subscriptions() == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_record_passes_in_pieces() {
    let fleet = Fleet::new();
    let journal = journal(42);
    let body: Vec<u8> = (0..25_u32 << 20)
        .map(|n| u8::try_from(n.wrapping_mul(2_654_435_761) >> 24).unwrap())
        .collect();
    append(&journal, 0, body.clone()).await;
    append(&journal, 0, b"after it".to_vec()).await;
    let gateway = fleet.gateway(local(&journal)).await;
    let source = fleet.connect(None, &gateway).await;
    let limit = FetchLimit {
        bytes: 1 << 20,
        ..fetch_limit(10)
    };
    let core = subscribe(&source, &[(0, 1)]).await;
    let records = core.fetch(&uid(0), None, limit).await.unwrap().records;
    assert_eq!(records.len(), 1, "it passes the bytes that were asked for");
    assert!(records[0].event.body == body);
    let rest = core.fetch(&uid(0), Some(records[0].id.position), limit);
    assert_eq!(rest.await.unwrap().records[0].event.body, "after it");
}

/// Wraps a journal, and counts the bytes of the events that the gateway reads from it for cores that never read the
/// gateway's answers.
#[derive(Debug)]
struct ByteCounter(Arc<AtomicUsize>);

impl Interceptor for ByteCounter {
    fn fetched(&self, holder: &Holder, fetched: &Fetched) -> BoxFuture<'_, ()> {
        if holder.0.starts_with("deaf") {
            let sizes = fetched.records.iter().map(|record| record.event.body.len());
            self.0.fetch_add(sizes.sum(), Ordering::SeqCst);
        }
        ready(()).boxed()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn deaf_client_is_bounded() {
    const ASKED: u64 = 5_000;
    let fleet = Fleet::new();
    let journal = journal(43);
    for n in 0..24 {
        append(&journal, n % 3, vec![7; 512 << 10]).await;
    }
    let bytes = Arc::new(AtomicUsize::new(0));
    let source = intercept(local(&journal), ByteCounter(Arc::clone(&bytes)));
    let gateway = fleet.gateway(source).await;
    let core = fleet.core(None).await;
    let mut deaf = Vec::new();
    for pod in 0..3 {
        let mut requests = vec![
            Some(open(&format!("deaf-{pod}#1"))),
            Some(claim_request(pod, 9)),
        ];
        requests.extend((1..ASKED).map(|call| Some(fetch(call, pod))));
        let (open, mut responses) = follow(&core, &gateway, requests).await.unwrap();
        // The peer reads until it has the bucket, and then never again.
        loop {
            let message = soon("an answer", responses.message())
                .await
                .unwrap()
                .unwrap();
            if matches!(message.what, Some(Response::Claimed(_))) {
                break;
            }
        }
        deaf.push((open, responses));
    }
    // Cores that follow the rules aren't hindered.
    let good = core.connect(gateway.address()).await;
    let subscription = subscribe(&good, &[(3, 1)]).await;
    for n in 0..100 {
        let id = append(&journal, 3, format!("{n}").into_bytes()).await;
        let working = async {
            let records = fetch_all(&subscription, &uid(3)).await;
            assert_eq!(records[0].id, id);
            commit(&subscription, 3, id).await.unwrap();
        };
        soon("a record passes", working).await;
    }
    // Each peer is served until its windows and its few waiting messages are full; then none of its fetches goes on.
    let mut before = bytes.load(Ordering::SeqCst);
    loop {
        tokio::time::sleep(Duration::from_millis(300)).await;
        let now = bytes.load(Ordering::SeqCst);
        if now == before {
            break;
        }
        before = now;
    }
    // For each peer eight fetches of 4 MiB, and what fills windows, sockets and buffers on the way.
    assert!(before < 3 * (64 << 20), "{before} bytes read");
    drop(deaf);
    until("they are gone", || gateway.subscriptions() == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn subscriptions_per_pod_are_bounded() {
    let fleet = Fleet::new();
    let journal = journal(44);
    let gateway = fleet.gateway(local(&journal)).await;
    let core = fleet.core(None).await;
    let mut streams = Vec::new();
    for life in 1..=7 {
        let requests = vec![Some(open(&format!("core-0#{life}")))];
        let (open, mut responses) = follow(&core, &gateway, requests).await.unwrap();
        let first = soon("it is opened", responses.message()).await.unwrap();
        assert_matches!(first.unwrap().what, Some(Response::Opened(_)));
        streams.push((open, responses));
    }
    until("the oldest have left", || gateway.subscriptions() == 4).await;
    let oldest = soon("it ends", streams[0].1.message()).await;
    assert_eq!(oldest.unwrap_err().code(), Code::Aborted);
    assert_eq!(gateway.refused("sessions"), 3);
}
