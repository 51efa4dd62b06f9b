use std::pin::pin;

use futures::FutureExt as _;
use parking_lot::Mutex;

use super::*;
use api::Destination;
use base::time::SystemClock;

/// A core that owns all buckets under one epoch, or none.
struct Core {
    epoch: Mutex<Option<u64>>,
    may_write: Mutex<bool>,
}

impl Ownership for Core {
    fn owned(&self) -> Arc<BTreeSet<Bucket>> {
        Arc::default()
    }

    fn owner(&self, _: Bucket) -> Option<(Holder, Epoch)> {
        Some((Holder("core-0#1".into()), Epoch((*self.epoch.lock())?)))
    }

    fn changes(&self) -> watch::Receiver<()> {
        unreachable!()
    }

    fn begin_hold(&self, _: Bucket) -> bool {
        unreachable!()
    }

    fn end_hold(&self, _: Bucket) {
        unreachable!()
    }

    fn finishing_owner(&self, _: Bucket) -> Option<(Holder, Epoch)> {
        unreachable!()
    }

    fn may_write(&self) -> bool {
        *self.may_write.lock()
    }

    fn gateways(&self, _: Bucket) -> Vec<Arc<dyn Gateway>> {
        Vec::new()
    }

    fn recent_gateways(&self) -> Vec<RecentGateway> {
        Vec::new()
    }

    fn known_journals(&self) -> Vec<KnownJournal> {
        Vec::new()
    }

    fn hearsay(&self) -> Hearsay {
        Hearsay::default()
    }
}

impl ObservationRoom for Core {
    fn wait_message(&self, _: &str) -> Option<String> {
        None
    }

    fn record_created(&self, _: &str, _: usize) {}
}

fn context_of(core: &Arc<Core>) -> Context {
    let never_called = kube::Config::new("http://127.0.0.1:0".parse().unwrap());
    let client = ops::kube::client::from_config(never_called).unwrap();
    Context {
        ownership: Arc::clone(core) as _,
        observation_room: Arc::clone(core) as _,
        ingestors: Arc::default(),
        namespaces: Arc::default(),
        audience: Arc::new(Audience::new(client.clone(), Arc::default())),
        client,
        status_writes: WriteLimit::default(),
        clock: Arc::new(SystemClock),
        pod_uid: "p".into(),
        account: OnceCell::new(),
        is_trial: false,
        tasks: Tasks::new(),
        draining: CancellationToken::new(),
        stop: CancellationToken::new(),
    }
}

#[tokio::test]
async fn a_write_that_has_waited_is_fenced_by_the_ownership_at_its_turn() {
    for (epoch, may_write, written_under) in [
        (Some(1), true, Some(1)),
        (Some(3), true, Some(3)),
        (None, true, None),
        (Some(1), false, None),
    ] {
        let core = Arc::new(Core {
            epoch: Mutex::new(Some(1)),
            may_write: Mutex::new(true),
        });
        let (context, uid) = (context_of(&core), IngestorUid("u".into()));
        let ask = || context.status_turn::<Destination>("shop", &uid);
        let open_writes: Vec<_> = std::iter::from_fn(|| ask().now_or_never()?).collect();
        let mut waiting = pin!(ask());
        assert!(waiting.as_mut().now_or_never().is_none());

        *core.epoch.lock() = epoch;
        *core.may_write.lock() = may_write;
        drop(open_writes);
        assert_eq!(waiting.await.map(|(_, it)| it.epoch), written_under);
    }
}
