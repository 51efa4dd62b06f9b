//! Tests cores whose connections to a gateway's journal break, because the network fails, the gateway restarts or
//! its journal is replaced.

use std::{sync::Arc, time::Duration};

use base::{Bucket, Epoch, Holder};
use journal::{Fenced, SubscriptionError};

use super::world::{Fleet, append, claim, commit, is_unreachable, journal, local, subscribe, uid};
use crate::common::{
    assert_matches,
    journal::{fetch_all, fetch_limit, observed},
    soon, until,
};
use reports::Queues as _;

fn holder(name: &str) -> Holder {
    Holder(name.into())
}

#[tokio::test(flavor = "multi_thread")]
async fn subscription_survives_restart() {
    let fleet = Fleet::new();
    let journal = journal(1);
    let gateway = fleet.gateway(local(&journal)).await;
    let address = gateway.address();
    let source = fleet.connect(Some("core-0"), &gateway).await;
    let subscription = subscribe(&source, &[(0, 5), (1, 6)]).await;
    let first = append(&journal, 0, b"first".to_vec()).await;
    assert_eq!(soon("ready", subscription.ready()).await, Ok(vec![uid(0)]));

    gateway.stop().await;
    let failed = commit(&subscription, 0, first).await;
    assert!(is_unreachable(&failed), "{failed:?}");
    assert!(is_unreachable(&subscription.claim(vec![claim(2, 7)]).await));
    let unreached = source.highest_epoch().await;
    assert!(is_unreachable(&unreached), "{unreached:?}");
    assert_eq!(subscription.epoch(Bucket::of(&uid(0))), Some(Epoch(5)));
    // A bucket that is released now isn't claimed again after the break, and records that come now are reported then.
    subscription.release(&[Bucket::of(&uid(1))]);
    append(&journal, 0, b"second".to_vec()).await;

    let gateway = fleet.restart(address, &journal).await;
    let ready = soon("ready again", subscription.ready()).await;
    assert_eq!(ready, Ok(vec![uid(0)]), "every queue with records is named");
    let records = fetch_all(&subscription, &uid(0)).await;
    assert_eq!(records.len(), 2);
    let ends = records.iter().map(|record| observed(record.id)).collect();
    assert_eq!(subscription.commit(&uid(0), ends).await, Ok(()));
    let tally = journal.tally(&uid(0));
    assert_eq!((tally.observed, tally.backlog), (2, 0));
    let released = subscription.fetch(&uid(1), None, fetch_limit(1)).await;
    assert_matches!(released, Err(SubscriptionError::Fenced(_)));
    assert_eq!(gateway.subscriptions(), 1);
    drop(subscription);
    until("nothing is held for it", || gateway.subscriptions() == 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replaced_owner_is_fenced_per_bucket() {
    let fleet = Fleet::new();
    let journal = journal(2);
    let gateway = fleet.gateway(local(&journal)).await;
    let address = gateway.address();
    let source = fleet.connect(Some("core-0"), &gateway).await;
    let stale = subscribe(&source, &[(0, 5), (1, 5)]).await;
    gateway.stop().await;
    // Another core takes one of the two buckets while this one can't reach the log.
    let other = journal.subscribe(holder("core-1#1")).unwrap();
    assert_eq!(other.claim(vec![claim(0, 8)]).await, Ok(Vec::new()));
    let record = append(&journal, 0, b"of the other".to_vec()).await;
    let own = append(&journal, 1, b"of its own".to_vec()).await;
    let _gateway = fleet.restart(address, &journal).await;
    let fenced = Fenced {
        bucket: Bucket::of(&uid(0)),
        epoch: Epoch(8),
        holder: holder("core-1#1"),
    };
    let notice = soon("the loss is told", stale.ready()).await;
    assert_eq!(notice, Err(fenced.clone().into()));
    assert_eq!(stale.epoch(fenced.bucket), None);
    let ready = soon("the other flows", stale.ready()).await;
    assert_eq!(ready, Ok(vec![uid(1)]));
    assert_eq!(commit(&stale, 1, own).await, Ok(()));
    let late = commit(&stale, 0, record).await;
    assert_eq!(late, Err(fenced.clone().into()));
    let again = stale.claim(vec![claim(0, 5), claim(0, 8)]).await;
    assert_eq!(again, Ok(vec![fenced]), "an equal epoch is another's");
    assert_eq!(journal.tally(&uid(0)).backlog, 1);
    assert_eq!(stale.claim(vec![claim(0, 9)]).await, Ok(Vec::new()));
    let notice = soon("the other hears", other.ready()).await;
    assert_matches!(notice, Err(SubscriptionError::Fenced(_)));
}

#[tokio::test(flavor = "multi_thread")]
async fn another_log_is_another_source() {
    let fleet = Fleet::new();
    let (old, new) = (journal(3), journal(4));
    let gateway = fleet.gateway(local(&old)).await;
    let address = gateway.address();
    let core = fleet.core(Some("core-0")).await;
    let source = core.connect(address).await;
    let subscription = subscribe(&source, &[(0, 5)]).await;
    gateway.stop().await;
    let _gateway = fleet.restart(address, &new).await;
    assert_eq!(
        soon("the successor", source.wait_for_new_journal()).await,
        new.log()
    );
    let failed = subscription.fetch(&uid(0), None, fetch_limit(1)).await;
    assert!(is_unreachable(&failed), "{failed:?}");
    assert!(is_unreachable(&source.open(holder("core-0#1")).await));
    assert_eq!(new.highest_epoch(), Epoch(0), "nothing was claimed there");
    let next = core.connect(address).await;
    assert_eq!(next.log(), new.log());
}

/// An event is counted once even if it is marked as processed repeatedly, over a connection that breaks all the time.
#[tokio::test(flavor = "multi_thread")]
async fn breaks_lose_nothing_and_double_nothing() {
    const RECORDS: usize = 300;
    let fleet = Fleet::new();
    let journal = journal(5);
    let mut gateway = fleet.gateway(local(&journal)).await;
    let address = gateway.address();
    let source = fleet.connect(Some("core-0"), &gateway).await;
    let subscription = subscribe(&source, &[(0, 1)]).await;
    for n in 0..RECORDS {
        append(&journal, 0, format!("{n}").into_bytes()).await;
    }
    let working = {
        let subscription = Arc::clone(&subscription);
        tokio::spawn(async move {
            let mut epoch = 1;
            loop {
                let records = match subscription.fetch(&uid(0), None, fetch_limit(7)).await {
                    Ok(fetched) if fetched.records.is_empty() => return,
                    Ok(fetched) => fetched.records,
                    Err(SubscriptionError::Unreachable(_)) => {
                        tokio::time::sleep(Duration::from_millis(2)).await;
                        continue;
                    }
                    Err(error) => panic!("{error:?}"),
                };
                epoch += 1;
                let ends = records.iter().map(|record| observed(record.id)).collect();
                let raised = vec![claim(0, epoch)];
                let (raised, committed) = tokio::join!(
                    subscription.claim(raised),
                    subscription.commit(&uid(0), ends)
                );
                for result in [raised.map(drop), committed] {
                    assert!(result.is_ok() || is_unreachable(&result), "{result:?}");
                }
            }
        })
    };
    for _ in 0..4 {
        tokio::time::sleep(Duration::from_millis(30)).await;
        gateway.stop().await;
        gateway = fleet.restart(address, &journal).await;
    }
    soon("all is done", working).await.unwrap();
    let tally = journal.tally(&uid(0));
    let expected = u64::try_from(RECORDS).unwrap();
    assert_eq!((tally.observed, tally.items.observed), (expected, expected));
    assert_eq!((tally.backlog, tally.damaged), (0, 0));
}
