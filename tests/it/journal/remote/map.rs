//! Tests which core may claim a bucket at a gateway. The Pod in the core's certificate and the gateway's newest
//! ShardMap decide.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
};

use base::{Bucket, Epoch, Holder};
use journal::{Fenced, SubscriptionError};
use remote::view::{BucketOwner, MapView};
use tokio::sync::watch;

use super::world::{Fleet, Setup, append, claim, commit, is_unreachable, journal, local, uid};
use crate::common::{assert_matches, journal::fetch_limit, soon};
use reports::Queues as _;

/// A simulated ShardMap, which names the owner of each bucket. The test sets it, as if the gateway had received it
/// from the API server.
#[derive(Debug, Default)]
struct FakeMap {
    owners: Mutex<BTreeMap<Bucket, BucketOwner>>,
    changes: watch::Sender<u64>,
}

impl FakeMap {
    fn assign(&self, n: usize, version: u64, holder: &str, epoch: u64) {
        let owner = BucketOwner {
            version,
            holder: Holder(holder.into()),
            epoch: Epoch(epoch),
        };
        let mut owners = self.owners.lock().unwrap();
        owners.insert(Bucket::of(&uid(n)), owner);
        self.changes.send_modify(|count| *count += 1);
    }
}

impl MapView for FakeMap {
    fn bucket(&self, bucket: Bucket) -> Option<BucketOwner> {
        self.owners.lock().unwrap().get(&bucket).cloned()
    }

    fn changes(&self) -> watch::Receiver<u64> {
        self.changes.subscribe()
    }
}

fn fenced_by(n: usize, epoch: u64, holder: &str) -> Fenced {
    Fenced {
        bucket: Bucket::of(&uid(n)),
        epoch: Epoch(epoch),
        holder: Holder(holder.into()),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn newer_map_refuses_and_ends_claims() {
    let fleet = Fleet::new();
    let journal = journal(11);
    let map = Arc::new(FakeMap::default());
    let setup = Setup {
        map: map.clone(),
        ..Setup::default()
    };
    let gateway = fleet.gateway_with(local(&journal), setup).await;
    let source = fleet.connect(Some("core-0"), &gateway).await;
    let subscription = source.open(Holder("core-0#1".into())).await.unwrap();
    // One bucket has a newer map that names another holder, one an older map, and one a newer map
    // that names this holder.
    map.assign(0, 7, "core-1#1", 6);
    map.assign(1, 6, "core-1#1", 6);
    map.assign(2, 9, "core-0#1", 7);
    let claimed = subscription
        .claim(vec![claim(0, 7), claim(1, 7), claim(2, 7)])
        .await;
    assert_eq!(claimed, Ok(vec![fenced_by(0, 6, "core-1#1")]));
    assert_eq!(subscription.epoch(Bucket::of(&uid(0))), None);
    assert_eq!(journal.highest_epoch(), Epoch(7));
    assert_eq!(gateway.refused("map"), 1);
    let record = append(&journal, 1, b"one".to_vec()).await;
    assert_eq!(soon("ready", subscription.ready()).await, Ok(vec![uid(1)]));
    // A newer map names another holder for a bucket that is held under a lower epoch. The claim
    // ends, even before the other holder has claimed anything.
    map.assign(1, 8, "core-2#1", 8);
    let notice = soon("the claim ends", subscription.ready()).await;
    assert_eq!(notice, Err(fenced_by(1, 8, "core-2#1").into()));
    let late = commit(&subscription, 1, record).await;
    assert_matches!(late, Err(SubscriptionError::Fenced(_)));
    assert_eq!(subscription.epoch(Bucket::of(&uid(2))), Some(Epoch(7)));
    let kept = subscription.fetch(&uid(2), None, fetch_limit(1)).await;
    assert_eq!(kept.unwrap().records, []);
    // Now a map names this holder for the bucket, so it may claim again.
    map.assign(1, 12, "core-0#1", 12);
    assert_eq!(subscription.claim(vec![claim(1, 12)]).await, Ok(Vec::new()));
    assert_eq!(commit(&subscription, 1, record).await, Ok(()));
}

#[tokio::test(flavor = "multi_thread")]
async fn holder_must_match_certificate() {
    let fleet = Fleet::new();
    let journal = journal(12);
    let gateway = fleet.gateway(local(&journal)).await;
    let source = fleet.connect(Some("core-0"), &gateway).await;
    let refused = source.open(Holder("core-1#1".into())).await;
    assert!(is_unreachable(&refused), "{refused:?}");
    let why = refused.unwrap_err().to_string();
    assert!(why.contains("core-0") && why.contains("core-1"), "{why}");
    assert_eq!(gateway.refused("holder"), 1);
    assert!(source.open(Holder("core-0#7".into())).await.is_ok());
    // A certificate that is valid for all pods doesn't name one, so any holder is accepted.
    let any = fleet.connect(None, &gateway).await;
    assert!(any.open(Holder("core-1#1".into())).await.is_ok());
}
