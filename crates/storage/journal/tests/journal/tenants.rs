//! Tests that one namespace can't fill the whole journal if others use it too, however many Ingestors it has.

use std::sync::Arc;

use base::{IngestorUid, SpecDigest, time::SystemClock};
use zen_fabric_journal::{
    AppendError,
    port::{Endpoints as _, Log as _},
    testing::events::event,
    wal::{Options, Wal},
};

/// Size in bytes of the body of each event that the test stores.
const BODY: usize = 1_000;

fn spec(namespace: &str, ingestor: &str) -> String {
    format!(r#"{{"ingestor":{{"uid":"{ingestor}","namespace":"{namespace}"}}}}"#)
}

async fn append(journal: &Wal, namespace: &str, ingestor: &str) -> Result<(), AppendError> {
    let spec = SpecDigest::of(&spec(namespace, ingestor));
    let event = event(&IngestorUid(ingestor.into()), spec, vec![b'x'; BODY]);
    journal.append(&event.into(), None).await.map(drop)
}

/// Appends events of three Ingestors in the namespace `busy` to the journal until it refuses one; returns the error.
async fn fill(journal: &Wal) -> AppendError {
    for ingestor in ["a", "b", "c"].iter().cycle() {
        if let Err(error) = append(journal, "busy", ingestor).await {
            return error;
        }
    }
    unreachable!("the journal is bounded")
}

/// Appends until the namespace `busy` is refused, and its quota shows as full. The journal may remove a segment right
/// after a refusal, which makes room for a few more events.
async fn fill_share(journal: &Wal) {
    const MAX_REFUSALS: usize = 20;
    for _ in 0..MAX_REFUSALS {
        assert_eq!(fill(journal).await, AppendError::ShareFull);
        let share = journal.share(&IngestorUid("a".into()));
        if share.used >= share.limit {
            return;
        }
    }
    panic!("events are refused, but the quota doesn't show as full");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tenant_leaves_room_for_others() {
    for others in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let options = Options {
            segment_bytes: 8 << 10,
            total_bytes: 1 << 20,
            share_bytes: 1 << 20,
            letter_bytes: 0,
            ..Options::default()
        };
        let open = || Wal::open(dir.path(), options.clone(), Arc::new(SystemClock)).unwrap();
        let mut journal = open();
        let quiet = others.then_some(("quiet", "d"));
        let busy = ["a", "b", "c"].map(|ingestor| ("busy", ingestor));
        for (namespace, ingestor) in busy.into_iter().chain(quiet) {
            let text = spec(namespace, ingestor);
            let uid = IngestorUid(ingestor.into());
            journal.put_spec(&uid, text.into()).await.unwrap();
        }
        let full = fill(&journal).await;
        if !others {
            assert_eq!(full, AppendError::Full);
            continue;
        }
        // Also after a restart.
        for _ in 0..2 {
            fill_share(&journal).await;
            for _ in 0..20 {
                append(&journal, "quiet", "d").await.unwrap();
            }
            journal.close().await;
            drop(journal);
            journal = open();
        }
        let share = journal.share(&IngestorUid("d".into()));
        assert!(share.used < share.limit, "{share:?}");
    }
}
