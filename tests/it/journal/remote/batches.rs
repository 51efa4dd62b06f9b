//! Tests gateways that limit the events from inside the cluster.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering},
};

use base::IngestorUid;
use journal::{
    batch::{BatchCounts, BatchError},
    port::Intake as _,
};
use remote::limit::SourceLimit;

use super::world::{Fleet, Setup, journal, local, uid};
use crate::common::journal::batch;

/// A simulated rate limit of the gateway, which allows this number of events.
#[derive(Debug, Default)]
struct FixedLimit {
    max_events: AtomicU64,
    spent: AtomicU64,
}

impl SourceLimit for FixedLimit {
    fn check(&self, ingestor: &IngestorUid) -> Result<(), String> {
        assert_eq!(*ingestor, uid(0));
        let room = self.spent.load(Ordering::Relaxed) < self.max_events.load(Ordering::Relaxed);
        room.then_some(()).ok_or_else(|| "too many".to_owned())
    }

    fn spend(&self, _: &IngestorUid, events: u64) {
        self.spent.fetch_add(events, Ordering::Relaxed);
    }
}

#[tokio::test]
async fn repeats_spend_no_limit() {
    let fleet = Fleet::new();
    let limit = Arc::new(FixedLimit::default());
    limit.max_events.store(1, Ordering::Relaxed);
    let journal = journal(1);
    journal.put_spec(&uid(0), "{}".into()).await.unwrap();
    let setup = Setup {
        limit: limit.clone(),
        ..Setup::default()
    };
    let gateway = fleet.gateway_with(local(&journal), setup).await;
    let remote = fleet.connect(None, &gateway).await;
    let taken = |accepted, known| {
        Ok(BatchCounts {
            accepted,
            known,
            too_large: 0,
        })
    };
    // A batch is taken whole.
    assert_eq!(remote.append_all(batch(&uid(0), 3)).await, taken(3, 0));
    let refused = remote.append_all(batch(&uid(0), 4)).await;
    assert_eq!(refused, Err(BatchError::Full("too many".to_owned())));
    limit.max_events.store(4, Ordering::Relaxed);
    assert_eq!(remote.append_all(batch(&uid(0), 4)).await, taken(1, 3));
    assert_eq!(limit.spent.load(Ordering::Relaxed), 4);
    assert_eq!(journal.tally(&uid(0)).requests, 4);
}

#[tokio::test]
async fn oversized_object_blocks_no_other() {
    let fleet = Fleet::new();
    let journal = journal(1);
    journal.put_spec(&uid(0), "{}".into()).await.unwrap();
    let gateway = fleet.gateway(local(&journal)).await;
    let remote = fleet.connect(None, &gateway).await;
    let mut batch = batch(&uid(0), 3);
    batch.events[1].body = vec![b'x'; (8 << 20) + 1].into();
    let taken = remote.append_all(batch).await.unwrap();
    assert_eq!((taken.accepted, taken.too_large), (2, 1));
}
