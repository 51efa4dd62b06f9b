//! Tests whose calls of `Pace` a journal answers while a bucket moves.

use prometheus::Registry;
use tokio::sync::watch;

use super::*;
use crate::{limit::Unlimited, pb::journal_server::Journal as _, view::BucketOwner};
use base::{
    Epoch, IngestorUid, LogId, Millis,
    pace::{Bounds, Marks, Turn, Usage},
    testing::{clock::ManualClock, disk::SimDisk},
};
use journal::{
    Claim,
    wal::{Options, Wal},
};
use peer::Role;
use reports::{
    Local, Queues as _,
    pace::{Ask, PaceAnswer, PaceRequest, Paced},
    testing::FakeFacts,
};

#[derive(Debug)]
struct AnswersAll;

impl Paced for AnswersAll {
    fn pace(&self, asks: Vec<Ask>) -> PaceAnswer {
        let mut answer = PaceAnswer::default();
        for ask in asks {
            match ask.subject {
                Subject::Limit(_) => answer.usages.push((ask.destination, Usage::default())),
                Subject::Order(queue, _) => answer.marks.push((queue, Marks::default())),
            }
        }
        answer
    }

    fn lapsed_marks(&self, _: &base::QueueId) -> Option<Marks> {
        None
    }
}

/// Gives each bucket to `core-2` under epoch 2.
#[derive(Debug)]
struct MovedMap;

impl MapView for MovedMap {
    fn bucket(&self, _: Bucket) -> Option<BucketOwner> {
        Some(BucketOwner {
            version: 2,
            holder: holder(2),
            epoch: Epoch(2),
        })
    }

    fn changes(&self) -> watch::Receiver<u64> {
        watch::channel(2).1
    }
}

fn holder(epoch: u64) -> Holder {
    Holder(format!("core-{epoch}#1").into())
}

fn destination() -> IngestorUid {
    IngestorUid("d".into())
}

/// Returns whether the core with this epoch is answered about the rate limit, and about the order.
async fn is_answered(served: &Served, epoch: u64, has_bounds: bool) -> (bool, bool) {
    let bounds = has_bounds.then(|| Bounds {
        of_other_lanes: Turn {
            at: Millis(1),
            log: LogId(1),
        },
        by_lane: Default::default(),
    });
    let queue = destination().forward_queue("billing");
    let asks = [Subject::Limit(None), Subject::Order(queue, bounds)].map(|subject| Ask {
        destination: destination(),
        epoch: Epoch(epoch),
        subject,
    });
    let mut request = Request::new(codec::from_pace_request(PaceRequest {
        holder: holder(epoch),
        asks: asks.into(),
    }));
    let core = PeerIdentity::new("fleet", Role::Core, None).unwrap();
    request.extensions_mut().insert(core);
    let answer = served.pace(request).await.unwrap().into_inner();
    (!answer.usages.is_empty(), !answer.marks.is_empty())
}

#[tokio::test]
async fn a_former_owner_gets_marks_until_its_successor_passes_bounds_and_never_a_share() {
    let (disk, clock) = (SimDisk::new(1), ManualClock::at(Millis(0)));
    let wal = Wal::open_on(Arc::new(disk), Options::default(), Arc::new(clock), 1).unwrap();
    let source = Local::new(wal, Arc::<FakeFacts>::default()).pacing(Arc::new(AnswersAll));
    let (limit, map) = (Arc::new(Unlimited), Arc::new(MovedMap));
    let served = Served::new(
        limit,
        Arc::new(source.clone()),
        map,
        &Registry::new(),
        &Tasks::new(),
    );
    let served = served.unwrap();
    assert_eq!(is_answered(&served, 1, true).await, (false, true));

    let successor = source.open(holder(2)).await.unwrap();
    let claim = Claim {
        bucket: Bucket::of(&destination()),
        epoch: Some(Epoch(2)),
    };
    assert!(successor.claim(vec![claim]).await.unwrap().is_empty());
    assert_eq!(is_answered(&served, 2, false).await, (true, true));
    assert_eq!(is_answered(&served, 1, true).await, (false, true));
    assert_eq!(is_answered(&served, 2, true).await, (true, true));
    assert_eq!(is_answered(&served, 1, true).await, (false, false));
}
