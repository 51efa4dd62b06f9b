//! Tests that cores learn each Ingestor's event counters and current spec from a gateway, and the gateway's facts
//! about it, such as "is served".

use std::{sync::Arc, time::Duration};

use base::SpecDigest;
use proto::journal as pb;
use reports::{IngestorStates as _, Local, Queues as _, facts::IngestorState, testing::FakeFacts};

use super::world::{Fleet, append, commit, journal, local, subscribe, uid};
use crate::common::{soon, until};

fn serving(generation: i64) -> IngestorState {
    IngestorState {
        endpoint: Some("https://in.example/hooks/a".to_owned()),
        ..reports::testing::serving(generation)
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn snapshot_then_changes() {
    let fleet = Fleet::new();
    let journal = journal(21);
    let facts = Arc::new(FakeFacts::default());
    let record = append(&journal, 0, b"one".to_vec()).await;
    facts.set(&uid(0), Some(serving(1)));

    let local = Arc::new(Local::new(Arc::clone(&journal), facts.clone()));
    let gateway = fleet.gateway(local).await;
    let source = fleet.connect(Some("core-0"), &gateway).await;
    assert_eq!(source.tallies(), [(uid(0), journal.tally(&uid(0)))]);
    assert_eq!(source.facts(&uid(0)), Some(serving(1)));
    assert_eq!(source.all_facts(), [(uid(0), serving(1))]);
    let spec = source.spec_in_force(&uid(0)).await.unwrap();
    assert_eq!((spec.digest, &*spec.text), (SpecDigest::of("{}"), "{}"));
    assert_eq!(source.spec_in_force(&uid(1)).await, None);

    let mut changes = source.changes();
    facts.set(&uid(0), Some(serving(2)));
    facts.set(&uid(1), Some(serving(7)));
    soon("facts change", changes.changed()).await.unwrap();
    until("both are known", || {
        source.facts(&uid(0)) == Some(serving(2)) && source.facts(&uid(1)) == Some(serving(7))
    })
    .await;
    facts.set(&uid(0), None);
    until("it is forgotten", || source.facts(&uid(0)).is_none()).await;

    let subscription = subscribe(&source, &[(0, 3)]).await;
    assert_eq!(source.highest_epoch().await.unwrap().0, 3);
    commit(&subscription, 0, record).await.unwrap();
    until("the tally follows", || {
        source.tallies() == [(uid(0), journal.tally(&uid(0)))]
    })
    .await;
    journal.forget(&uid(0)).await.unwrap();
    until("nothing is left of it", || source.tallies().is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changes_are_batched() {
    let fleet = Fleet::new();
    let journal = journal(22);
    let gateway = fleet.gateway(local(&journal)).await;
    let core = fleet.core(None).await;
    let mut bare = core.raw_client(gateway.address());
    let watching = bare.watch(pb::WatchRequest {}).await.unwrap();
    let mut standings = watching.into_inner();
    let first = standings.message().await.unwrap().unwrap();
    assert!(first.complete && first.ingestors.is_empty(), "{first:?}");
    assert_eq!(first.log, journal.log().0);
    let quiet = tokio::time::timeout(Duration::from_millis(1_500), standings.message()).await;
    assert!(quiet.is_err(), "{quiet:?}");
    for n in 0..200 {
        append(&journal, 0, format!("{n}").into_bytes()).await;
    }
    let mut messages = 0;
    loop {
        let next = soon("the tally", standings.message()).await;
        let next = next.unwrap().unwrap();
        messages += 1;
        assert!(next.complete && next.ingestors.len() == 1, "{next:?}");
        if next.ingestors[0].tally.as_ref().unwrap().requests == 200 {
            break;
        }
    }
    // Changes are sent at most every 200 ms, and 200 appends to a disk in memory take far less than 40 times that.
    assert!(messages < 40, "{messages}");
}
