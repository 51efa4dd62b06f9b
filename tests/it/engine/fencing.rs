//! Tests two cores that use the same journal and API server: a core that has lost a bucket has no effect on it, and
//! every event is processed exactly once.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use api::{Ingestor, IngestorStatus, Owner, annotations};
use base::{Bucket, Epoch, IngestorUid, SpecDigest};
use embedded::faults::{Fault, RequestMatcher, Verb};
use futures::{StreamExt as _, future::join_all};
use k8s_openapi::api::events::v1::Event;
use kube::{
    ResourceExt as _,
    api::{WatchEvent, WatchParams},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    replica::Replica,
    rig::{Rig, local, written_status},
};
use crate::common::{api::ApiExt as _, journal::assert_tally_adds_up};
use journal::port::Endpoints as _;

fn replica(rig: &mut Rig, name: &str) -> Replica {
    let replica = Replica::new(rig, name);
    replica.engine.attach(local(Arc::clone(&rig.journal) as _));
    replica
}

/// An Ingestor whose bucket the test moves between several replicas, with the number of its events.
struct Traffic {
    uid: IngestorUid,
    bucket: Bucket,
    spec: SpecDigest,
    accepted: u64,
}

impl Traffic {
    async fn new(rig: &Rig, name: &str, spec: Value) -> Self {
        let (uid, spec) = rig.accepting(name, spec).await;
        Self {
            bucket: Bucket::of(&uid),
            spec,
            uid,
            accepted: 0,
        }
    }

    /// Appends `count` events of this Ingestor to the journal, with unique ids and seven event types.
    async fn append(&mut self, rig: &Rig, count: u64) {
        let traffic = |n: u64| {
            let body = json!({ "kind": format!("k{}", n % 7) });
            let (uid, spec) = (self.uid.clone(), self.spec);
            async move { rig.append(&uid, spec, &format!("e{n}"), &body).await }
        };
        join_all((self.accepted..self.accepted + count).map(traffic)).await;
        self.accepted += count;
    }
}

#[tokio::test(start_paused = true)]
async fn moves_lose_and_double_nothing() {
    let mut rig = Rig::new().await;
    let mut traffics = Vec::new();
    for n in 0..6 {
        let dedup = match n % 3 {
            0 => json!({ "strategy": "event" }),
            1 => json!({ "strategy": "fingerprint", "fields": ["eventType"], "window": "24h" }),
            _ => json!({ "strategy": "aggregate", "fields": ["eventType"], "window": "24h" }),
        };
        traffics.push(Traffic::new(&rig, &format!("i{n}"), json!({ "dedup": dedup })).await);
    }
    let mut pair = [replica(&mut rig, "a#1"), replica(&mut rig, "b#1")];
    let mut owner = BTreeMap::new();
    let mut epoch = 1;
    for (n, traffic) in traffics.iter().enumerate() {
        pair[n % 2].engine.own(&[(traffic.bucket, Epoch(epoch))]);
        owner.insert(traffic.bucket, (n % 2, epoch));
    }
    for round in 0_u64..50 {
        let moved = usize::try_from(round).unwrap() % traffics.len();
        for traffic in &mut traffics {
            traffic.append(&rig, 11).await;
        }
        sleep(Duration::from_millis(3 * (round % 9))).await;
        let bucket = traffics[moved].bucket;
        let (from, at) = owner[&bucket];
        epoch += 1;
        match round % 3 {
            // Planned: nobody starts before the other has stopped.
            0 => {
                pair[from].engine.release(&[(bucket, Epoch(at))]);
                assert_eq!(pair[from].released().await, (bucket, Epoch(at)));
                pair[1 - from].engine.own(&[(bucket, Epoch(epoch))]);
            }
            // Taken over from a replica that doesn't know, and goes on until it is refused.
            1 => {
                pair[1 - from].engine.own(&[(bucket, Epoch(epoch))]);
                let fence = pair[from].fence().await;
                assert_eq!((fence.0, fence.1), (bucket, Epoch(epoch)));
                pair[from].engine.drop_buckets(&[bucket]);
            }
            // The map says so to both at once.
            _ => {
                pair[1 - from].engine.own(&[(bucket, Epoch(epoch))]);
                pair[from].engine.drop_buckets(&[bucket]);
            }
        }
        owner.insert(bucket, (1 - from, epoch));
        for traffic in &traffics {
            assert_tally_adds_up(&rig.journal.tally(&traffic.uid));
        }
    }
    for (n, traffic) in traffics.iter().enumerate() {
        let tally = rig.finished(&traffic.uid).await;
        assert_tally_adds_up(&tally);
        assert_eq!((tally.requests, tally.dead_lettered), (traffic.accepted, 0));
        let mut made = rig.observations().await;
        made.retain(|object| object.annotations()[annotations::INGESTOR_UID] == *traffic.uid.0);
        assert_eq!(tally.observed, made.len() as u64, "each observation once");
        let counted: u64 = made.iter().map(|object| object.spec.count as u64).sum();
        match n % 3 {
            0 => assert_eq!(tally.observed, traffic.accepted),
            1 => assert!(tally.observed >= 7),
            _ => assert_eq!(counted, traffic.accepted, "each event counted once"),
        }
    }
    rig.close().await;
}

/// Watches the Ingestors for up to `count` changes, and returns the statuses that they had.
async fn history(rig: &Rig, count: usize) -> Vec<IngestorStatus> {
    let params = WatchParams::default().timeout(290);
    let changes = rig.ingestors().watch(&params, "0").await.unwrap();
    let statuses = changes
        .take(count)
        .filter_map(async |change| match change.unwrap() {
            WatchEvent::Added(ingestor) | WatchEvent::Modified(ingestor) => {
                written_status(ingestor)
            }
            _ => None,
        });
    statuses.collect().await
}

async fn until_owned_by(rig: &Rig, name: &str, holder: &str, epoch: i64) {
    let expected = Owner {
        holder: holder.to_owned(),
        pod_uid: "the-pods-uid".to_owned(),
        epoch,
    };
    let is_owned = |status: &IngestorStatus| status.owner.as_ref() == Some(&expected);
    rig.until_status(name, is_owned).await;
}

#[tokio::test(start_paused = true)]
async fn only_owner_writes_status() {
    let mut rig = Rig::new().await;
    let mut traffic = Traffic::new(&rig, "one", json!({})).await;
    let _idle = replica(&mut rig, "b#1");
    sleep(Duration::from_mins(1)).await;
    assert_eq!(rig.status("one").await, None, "nobody owns it");
    let owner = replica(&mut rig, "a#1");
    let watching = history(&rig, 6);
    let working = async {
        owner.engine.own(&[(traffic.bucket, Epoch(5))]);
        until_owned_by(&rig, "one", "a#1", 5).await;
        for _ in 0..4 {
            traffic.append(&rig, 1).await;
            sleep(Duration::from_secs(10)).await;
        }
    };
    let (written, ()) = tokio::join!(watching, working);
    assert!(written.len() >= 4, "{written:?}");
    for status in written {
        let owner = status.owner.as_ref().unwrap();
        assert_eq!((owner.holder.as_str(), owner.epoch), ("a#1", 5));
    }
    rig.close().await;
}

async fn versions(rig: &Rig) -> BTreeMap<String, Option<String>> {
    let version = |ingestor: &Ingestor| (ingestor.name_any(), ingestor.resource_version());
    rig.ingestors().items().await.iter().map(version).collect()
}

#[tokio::test(start_paused = true)]
async fn taking_over_writes_nothing_by_itself() {
    let mut rig = Rig::new().await;
    let mut traffics = Vec::new();
    for n in 0..40 {
        let mut traffic = Traffic::new(&rig, &format!("i{n}"), json!({})).await;
        traffic.append(&rig, 3).await;
        traffics.push(traffic);
    }
    let first = replica(&mut rig, "a#1");
    first.own_all(1);
    sleep(Duration::from_mins(2)).await;
    let before = versions(&rig).await;
    let mut second = replica(&mut rig, "b#1");
    second.own_all(2);
    for traffic in &traffics {
        first.engine.drop_buckets(&[traffic.bucket]);
    }
    sleep(Duration::from_mins(2)).await;
    assert_eq!(versions(&rig).await, before);
    assert_eq!(second.notices().await, []);
    traffics[7].append(&rig, 1).await;
    until_owned_by(&rig, "i7", "b#1", 2).await;
    let counters = rig.status("i7").await.unwrap().counters.unwrap();
    assert_eq!((counters.accepted, counters.observed), (4, 4));
    let mut after = versions(&rig).await;
    after.insert("i7".to_owned(), before["i7"].clone());
    assert_eq!(after, before, "and that one alone");
    rig.close().await;
}

/// Writes another owner into an Ingestor's status, as a replica does that takes over, or a user by mistake.
async fn claim_status(rig: &Rig, name: &str, holder: &str, epoch: i64) {
    let owner = json!({ "holder": holder, "podUID": "p", "epoch": epoch });
    let status = json!({ "owner": owner });
    rig.ingestors().merge_status(name, status).await;
}

#[tokio::test(start_paused = true)]
async fn foreign_status_fences_once() {
    let mut rig = Rig::new().await;
    let mut traffic = Traffic::new(&rig, "one", json!({})).await;
    let mut owner = replica(&mut rig, "a#1");
    owner.own_all(5);
    traffic.append(&rig, 1).await;
    until_owned_by(&rig, "one", "a#1", 5).await;
    claim_status(&rig, "one", "other#3", 9).await;
    let fence = owner.fence().await;
    assert_eq!(fence, (traffic.bucket, Epoch(9), "other#3".to_owned()));
    let version = rig.ingestors().get("one").await.unwrap().resource_version();
    traffic.append(&rig, 5).await;
    sleep(Duration::from_mins(2)).await;
    let now = rig.ingestors().get("one").await.unwrap();
    assert_eq!(now.resource_version(), version);
    assert_eq!(owner.notices().await, [], "once");
    // The bucket is issued again, under a higher epoch.
    owner.engine.own(&[(traffic.bucket, Epoch(10))]);
    until_owned_by(&rig, "one", "a#1", 10).await;
    rig.close().await;
}

#[tokio::test(start_paused = true)]
async fn refusal_fences_blind_owner() {
    for refusal in [Fault::Conflict, Fault::Forbidden, Fault::Invalid] {
        let mut rig = Rig::new().await;
        let mut traffic = Traffic::new(&rig, "one", json!({})).await;
        // The engine lists the Ingestors once, and its watch never works.
        let watch = RequestMatcher::verb(Verb::Watch).resource("ingestors");
        rig.fail(watch, Fault::InternalError);
        let mut owner = replica(&mut rig, "a#1");
        owner.engine.listed().await;
        let list = RequestMatcher::verb(Verb::List).resource("ingestors");
        rig.fail(list, Fault::InternalError);
        let patch = RequestMatcher::verb(Verb::Patch)
            .resource("ingestors")
            .name("one");
        claim_status(&rig, "one", "other#3", 9).await;
        rig.faults().plan(1, patch, refusal);
        owner.own_all(5);
        traffic.append(&rig, 1).await;
        let fence = owner.fence().await;
        let expected = (traffic.bucket, Epoch(9), "other#3".to_owned());
        assert_eq!(fence, expected, "{refusal:?}");
        sleep(Duration::from_mins(5)).await;
        let status = rig.status("one").await.unwrap();
        assert_eq!(status.owner.unwrap().holder, "other#3");
        assert_eq!(status.counters, None);
        assert_eq!(owner.notices().await, [], "once");
        rig.close().await;
    }
}

#[tokio::test(start_paused = true)]
async fn exhausted_epoch_makes_an_event() {
    let mut rig = Rig::new().await;
    let mut traffic = Traffic::new(&rig, "one", json!({})).await;
    Traffic::new(&rig, "other", json!({})).await;
    // Somebody has edited the epoch alone.
    Traffic::new(&rig, "edited", json!({})).await;
    claim_status(&rig, "one", "other#3", (1 << 52) - 1).await;
    claim_status(&rig, "other", "other#3", 4).await;
    claim_status(&rig, "edited", "a#1", (1 << 52) - 1).await;
    let owner = replica(&mut rig, "a#1");
    owner.own_all(5);
    traffic.append(&rig, 3).await;
    assert_eq!(
        rig.finished(&traffic.uid).await.observed,
        3,
        "its events go on"
    );
    sleep(Duration::from_mins(10)).await;
    let events = async || {
        let events = rig.api::<Event>().items().await;
        let brief = events.into_iter().map(|event| {
            let about = event.regarding.unwrap_or_default();
            (event.reason.unwrap(), about.name.unwrap(), about.uid)
        });
        let mut brief = brief.collect::<Vec<_>>();
        brief.sort();
        brief
    };
    let first = events().await;
    let names = first.iter().map(|(reason, name, _)| (&**reason, &**name));
    assert_eq!(
        names.collect::<Vec<_>>(),
        [("EpochExhausted", "edited"), ("EpochExhausted", "one")],
        "once, and of those alone"
    );
    assert_eq!(first[1].2.as_deref(), Some(&*traffic.uid.0));
    sleep(Duration::from_hours(1)).await;
    let count = events().await.len();
    assert_eq!(count, 4, "again, before the API server forgets it");
    rig.close().await;
}
