//! Reads a journal from objects of any content, as a takeover does, for the fuzzer.

use std::{sync::Arc, time::Duration};

use base::{
    Millis,
    tasks::Tasks,
    testing::{
        clock::ManualClock,
        disk::{Faults, SimDisk},
    },
};
use bytes::Bytes;
use futures::future::BoxFuture;
use prometheus::Registry;
use tokio_util::sync::CancellationToken;

use super::{MemoryCaches, MemoryStore};
use crate::{
    Bucket, CacheFolders, HeldJournal, Host, Lease, RunningJournal, Settings,
    cache::Area,
    context::{Context, Sizes},
    format::head_name,
    head::Head,
    inspection::Verdict,
    keys::{Framing, Keys},
    metrics::Metrics,
    pulse::Pulse,
    volume::{Fault, Volume},
};

const JOURNAL: &str = "dev";

/// A simulated disk keeps even the holes of a file in memory.
const MAX_FILE_BYTES: u64 = 5 << 20;

struct NoHost;

impl Host for NoHost {
    fn open(&self, _: HeldJournal) -> BoxFuture<'_, Result<Arc<dyn RunningJournal>, String>> {
        Box::pin(async { Err("this host only reads".to_owned()) })
    }

    fn local_bytes(&self) -> u64 {
        0
    }

    fn wait_for_cores(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {})
    }
}

/// Returns the object `name` with this first byte. `content` is encrypted as it is, so it must have its own trailer.
pub fn encrypt(keys: &str, name: &str, content: &[u8], first_byte: u8) -> Result<Bytes, String> {
    let framing = Framing::of(first_byte).ok_or("no framing has this first byte")?;
    Keys::parse(keys)?.encrypt_as_it_is(name, content, framing)
}

/// Restores the journal of `head` with its history, and then inspects the store as the next takeover would. Returns
/// the caches.
pub async fn restore(
    store: &MemoryStore,
    keys: &str,
    head: &[u8],
) -> Result<Arc<MemoryCaches>, String> {
    let (json, head) = (Bytes::copy_from_slice(head), Head::parse(head)?);
    store.insert(&head_name(JOURNAL), json).await?;
    let caches = Arc::new(MemoryCaches::default());
    for area in Area::ALL {
        let disk = SimDisk::new(0);
        disk.set_faults(Faults {
            file_bytes: Some(MAX_FILE_BYTES),
            ..Faults::default()
        });
        let key = (JOURNAL.to_owned(), area.name());
        caches.0.lock().insert(key, disk);
    }
    let context = context_of(store, keys, &caches)?;
    let read = restore_and_inspect(&context, &head).await;
    read.map(|()| caches).map_err(|fault| fault.to_string())
}

async fn restore_and_inspect(context: &Arc<Context>, head: &Head) -> Result<(), Fault> {
    let lease = Lease::new(context.pulse.clone());
    // With this verdict the cache gets no mark that would spare it the inspection.
    let verdict = Verdict::HasOnlyCopyOf(String::new());
    let volume = Volume::open(context, JOURNAL, head, lease, verdict).await?;
    let restoring = async {
        volume.restore(head).await?;
        volume.load_all(super::history_blocks(&volume)?).await
    };
    let restored = restoring.await;
    volume.close().await;
    let inspected = (context.protect_cache(JOURNAL, &CancellationToken::new())).await;
    restored.and_then(|()| inspected.map(drop))
}

fn context_of(
    store: &MemoryStore,
    keys: &str,
    caches: &Arc<MemoryCaches>,
) -> Result<Arc<Context>, String> {
    let objects = Arc::new(store.objects());
    let settings = Settings {
        bucket: Bucket::of("s3://memory/fleet", objects, Keys::parse(keys)?),
        own_journal: JOURNAL.to_owned(),
        holder: JOURNAL.to_owned(),
        cluster: String::new(),
        caches: CacheFolders::in_memory(Arc::clone(caches), Arc::default()),
        interval: Duration::ZERO,
        compresses: true,
        total_bytes: u64::MAX,
        is_retired: false,
        lock_id: None,
    };
    let metrics = Metrics::register(&Registry::new()).map_err(|error| error.to_string())?;
    Ok(Context::new(
        (Arc::<MemoryCaches>::clone(caches), Sizes::default()),
        settings,
        Arc::new(NoHost),
        Pulse::new(Arc::new(ManualClock::at(Millis(0)))),
        metrics,
        &Tasks::new(),
    ))
}
