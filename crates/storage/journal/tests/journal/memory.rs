//! Tests that large events are read only while the journal's limit for their memory has room.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use base::{
    Bucket, IngestorUid,
    testing::{checks::soon, disk::SimDisk},
};
use zen_fabric_journal::{
    port::Log as _,
    subscriber,
    testing::{
        events::{accepted, event, fetch_limit},
        storage::clock,
    },
    wal::{Options, Wal},
};

/// Time in which a fetch that should wait would have ended otherwise.
const A_WHILE: Duration = Duration::from_millis(200);

#[tokio::test]
async fn large_fetches_wait_for_memory() {
    let disk = Arc::new(SimDisk::new(1));
    let journal = Wal::open_on(disk, Options::default(), Arc::new(clock()), 1).unwrap();
    let (mut cores, mut buckets) = (Vec::new(), BTreeSet::new());
    for (name, bytes) in [
        ("a", 24 << 20),
        ("b", 24 << 20),
        ("c", 24 << 20),
        ("small", 10),
    ] {
        // Each core needs a bucket of its own.
        let mut uids = (0..).map(|n| IngestorUid(format!("{name}{n}").into()));
        let uid = uids.find(|uid| buckets.insert(Bucket::of(uid))).unwrap();
        let spec = journal.put_spec(&uid, "{}".into()).await.unwrap();
        accepted(
            journal
                .append(&event(&uid, spec, vec![0; bytes]).into(), None)
                .await,
        );
        let claims = subscriber::claims([Bucket::of(&uid)]);
        let core = subscriber::subscribe(journal.as_ref(), &format!("{name}#1"), claims).await;
        cores.push((core.unwrap(), uid));
    }
    let fetch = |n: usize| cores[n].0.fetch_metered(&cores[n].1, None, fetch_limit(9));
    let first = fetch(0).await.unwrap();
    let again = tokio::time::timeout(A_WHILE, fetch(0)).await;
    assert!(again.is_err(), "a core gets one at a time");
    let _second = soon("another core is served", fetch(1)).await.unwrap();
    let mut third = fetch(2);
    assert!(tokio::time::timeout(A_WHILE, &mut third).await.is_err());
    soon("small events don't wait", fetch(3)).await.unwrap();
    drop(first);
    let third = soon("the memory is free", third).await.unwrap();
    assert_eq!(third.records[0].event.body.len(), 24 << 20);
}
