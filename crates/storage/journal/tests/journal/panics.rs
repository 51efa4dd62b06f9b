//! Tests a journal whose writing task panics or waits for its disk. No caller may wait for it for ever.

use std::{
    io,
    sync::{Arc, Mutex},
};

use base::{
    Event, IngestorUid, SpecDigest, assert_matches,
    testing::{
        checks,
        clock::ManualClock,
        disk::SimDisk,
        sync_hook::{Hooked, SyncHook},
    },
};
use futures::FutureExt as _;
use zen_fabric_journal::{
    AppendError, SubscriptionError,
    batch::BatchError,
    port::{Endpoints as _, Intake as _, Log as _},
    testing::events::{self, NOW, batch, subscribe_all},
    wal::{Options, Wal},
};

/// True if syncs of the disk panic. They wait while the mutex is locked.
#[derive(Debug, Default)]
struct Armed(Mutex<bool>);

impl SyncHook for Armed {
    fn sync(&self) -> io::Result<()> {
        let armed = *self.0.lock().unwrap();
        assert!(!armed, "planted");
        Ok(())
    }
}

fn uid() -> IngestorUid {
    IngestorUid("a".into())
}

fn event(n: u8) -> Event {
    events::event(&uid(), SpecDigest::of("{}"), vec![n])
}

async fn soon<T>(what: impl Future<Output = T>) -> T {
    checks::soon("nobody waits for a committer that is gone", what).await
}

#[tokio::test]
async fn committer_panic_fails_callers() {
    let (disk, armed) = (SimDisk::new(1), Arc::<Armed>::default());
    let panicking = Hooked {
        inner: disk.clone(),
        syncs: Arc::clone(&armed),
    };
    let clock = Arc::new(ManualClock::at(NOW));
    let options = Options {
        cache_bytes: 0,
        ..Options::default()
    };
    let journal = Wal::open_on(Arc::new(panicking), options.clone(), clock.clone(), 1).unwrap();
    journal.put_spec(&uid(), "{}".into()).await.unwrap();
    let subscription = subscribe_all(&*journal).await;
    journal.append(&event(0).into(), None).await.unwrap();
    subscription.ready().await.unwrap();
    *armed.0.lock().unwrap() = true;

    let (lost, ready) =
        soon(async { tokio::join!(journal.append(&event(1).into(), None), subscription.ready()) })
            .await;
    let refused =
        |error: &AppendError| matches!(error, AppendError::Disk(_) | AppendError::Closing);
    assert!(lost.as_ref().is_err_and(refused), "{lost:?}");
    assert_matches!(ready, Err(SubscriptionError::Closing));
    soon(journal.broken().cancelled()).await;
    let later = soon(journal.append(&event(2).into(), None)).await;
    assert!(later.as_ref().is_err_and(refused), "{later:?}");
    let commit = soon(subscription.commit(&uid(), Vec::new())).await;
    assert!(commit.is_err());
    assert!(journal.stats().unavailable.is_some());
    soon(journal.close()).await;
    drop((subscription, journal));

    // The next process finds what was acknowledged.
    let journal = Wal::open_on(Arc::new(disk), options, clock, 1).unwrap();
    let backlog = journal.tally(&uid()).backlog;
    assert!((1..=2).contains(&backlog), "{backlog}");
    journal.close().await;
}

#[tokio::test]
async fn partial_batch_is_refused_after_sync() {
    let locked = Arc::<Armed>::default();
    let disk = Hooked {
        inner: SimDisk::new(1),
        syncs: Arc::clone(&locked),
    };
    let options = Options {
        share_bytes: 10_000,
        ..Options::default()
    };
    let clock = Arc::new(ManualClock::at(NOW));
    let journal = Wal::open_on(Arc::new(disk), options, clock, 1).unwrap();
    journal.put_spec(&uid(), "{}".into()).await.unwrap();
    let mut append = journal.append_all(batch(&uid(), 3));
    let syncs = locked.0.lock().unwrap();
    let early = (&mut append).now_or_never();
    assert_eq!(early, None, "two events aren't in the log yet");
    drop(syncs);
    let refused = soon(append).await;
    assert_matches!(refused, Err(BatchError::Full(_)));
    assert_eq!(journal.tally(&uid()).requests, 2);
    journal.close().await;
}
