//! Tests a gateway that limits the events from watches inside the cluster.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tonic::service::Routes;
use zen_fabric::{
    journal::{
        Epoch, Holder, IngestorUid, Key, KeyHash, Source as _,
        batch::{Batch, NotTaken, Sourced, Taken},
        remote::{limit::SourceLimit, view::NoMap},
    },
    ops::time::Clock as _,
};

use super::{
    super::clock,
    world::{Fleet, journal, local, uid},
};

/// A simulated rate limit of the gateway, which allows this number of events.
#[derive(Debug, Default)]
struct Most {
    most: AtomicU64,
    taken: AtomicU64,
}

impl SourceLimit for Most {
    fn check(&self, ingestor: &IngestorUid) -> Result<(), String> {
        assert_eq!(*ingestor, uid(0));
        let room = self.taken.load(Ordering::Relaxed) < self.most.load(Ordering::Relaxed);
        room.then_some(()).ok_or_else(|| "too many".to_owned())
    }

    fn spend(&self, _: &IngestorUid, events: u64) {
        self.taken.fetch_add(events, Ordering::Relaxed);
    }
}

fn batch(ids: std::ops::Range<u8>) -> Batch {
    let event = |id: u8| Sourced {
        id: format!("object/{id}").into(),
        key: Key {
            hash: KeyHash([id; 16]),
            window: Duration::from_hours(1),
            named: false,
        },
        headers: Vec::new(),
        body: vec![id].into(),
    };
    Batch {
        ingestor: uid(0),
        holder: Holder("core-0#1".into()),
        epoch: Epoch(1),
        accepted_at: clock().now(),
        events: ids.map(event).collect(),
    }
}

#[tokio::test]
async fn a_source_is_told_to_wait_and_what_it_sends_again_is_free() {
    let fleet = Fleet::new();
    let limit = Arc::new(Most::default());
    limit.most.store(1, Ordering::Relaxed);
    let journal = journal(1);
    journal.put_spec(&uid(0), "{}".into()).await.unwrap();
    let (source, map) = (local(&journal), Arc::new(NoMap::default()));
    let given = Arc::<Most>::clone(&limit);
    let gateway = fleet.gateway_within(given, "127.0.0.1:0", source, map, Routes::new);
    let gateway = gateway.await;
    let core = fleet.core(None).await;
    let remote = core.connect(gateway.address()).await;
    let taken = |accepted, known| {
        Ok(Taken {
            accepted,
            known,
            too_large: 0,
        })
    };
    // What comes in one piece is taken whole.
    assert_eq!(remote.append(batch(0..3)).await, taken(3, 0));
    let refused = remote.append(batch(0..4)).await;
    assert_eq!(refused, Err(NotTaken::Full("too many".to_owned())));
    limit.most.store(4, Ordering::Relaxed);
    assert_eq!(remote.append(batch(0..4)).await, taken(1, 3));
    assert_eq!(limit.taken.load(Ordering::Relaxed), 4);
    assert_eq!(journal.tally(&uid(0)).requests, 4);
}

#[tokio::test]
async fn an_object_that_is_too_large_for_a_gateway_does_not_hold_up_the_others() {
    let fleet = Fleet::new();
    let journal = journal(1);
    journal.put_spec(&uid(0), "{}".into()).await.unwrap();
    let gateway = fleet.gateway(local(&journal)).await;
    let core = fleet.core(None).await;
    let remote = core.connect(gateway.address()).await;
    let mut batch = batch(0..3);
    batch.events[1].body = vec![b'x'; (8 << 20) + 1].into();
    let taken = remote.append(batch).await.unwrap();
    assert_eq!((taken.accepted, taken.too_large), (2, 1));
}
