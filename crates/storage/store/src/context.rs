//! Bundles what all parts of the keeper share.

use std::{
    panic::resume_unwind,
    sync::Arc,
    time::{Duration, Instant},
};

use base::{tasks::Tasks, time::Clock};
use parking_lot::Mutex;
use tokio::{
    runtime::{Handle, RuntimeFlavor},
    sync::{Semaphore, SemaphorePermit},
};
use tokio_util::sync::CancellationToken;

use crate::{
    Host, SetAsideCache, Settings, cache::Caches, client::Client, ends::EndLimits,
    format::BLOCK_BYTES, keys::Keys, metrics::Metrics, probe::UploadProbe, pulse::Pulse,
    read_ahead::ReadAhead,
};

/// Number of requests that one restore, or an overdue checkpoint, has open. 500 commits then take 16 round trips.
pub(crate) const PARALLEL_REQUESTS: usize = 32;

/// The same for uploads beside commits. Behind 32 of them, commits at a busy store took so long that it seemed to stall.
pub(crate) const PARALLEL_BACKGROUND_UPLOADS: usize = 4;

/// The same for blocks that a takeover or a search waits for. A search of 1,000 histories may need 2,000 small
/// ones, which then take 16 round trips. Large blocks reach [`TRANSFER_BYTES`] first.
pub(crate) const PARALLEL_URGENT_BLOCKS: usize = 128;

/// Bytes of blocks that all restores and checkpoints together have in memory. Further blocks wait.
pub(crate) const TRANSFER_BYTES: u32 = 32 << 20;

/// Sizes that tests lower, to reach them quickly.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sizes {
    pub(crate) block_bytes: u64,
    /// A checkpoint follows a change after this time, or after so many commits or bytes. These bound what a takeover
    /// must replay. A burst that goes on may have twice the bytes.
    pub(crate) checkpoint_after: Duration,
    pub(crate) checkpoint_commits: u64,
    pub(crate) checkpoint_bytes: u64,
    /// Limit for the cache of each adopted history.
    pub(crate) adopted_history_bytes: u64,
    /// Most blocks of old keys that are encrypted again for one checkpoint. 0: all keep their keys.
    pub(crate) rotation_blocks: usize,
    pub(crate) ends: EndLimits,
}

impl Default for Sizes {
    fn default() -> Self {
        Self {
            block_bytes: BLOCK_BYTES,
            checkpoint_after: Duration::from_mins(10),
            checkpoint_commits: 500,
            checkpoint_bytes: 64 << 20,
            adopted_history_bytes: 256 << 20,
            rotation_blocks: 256,
            ends: EndLimits {
                rent: 1 << 20,
                total_bytes: 32 << 20,
            },
        }
    }
}

pub(crate) struct Context {
    pub(crate) settings: Settings,
    pub(crate) sizes: Sizes,
    pub(crate) host: Arc<dyn Host>,
    pub(crate) caches: Arc<dyn Caches>,
    pub(crate) client: Client,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) pulse: Pulse,
    pub(crate) metrics: Metrics,
    pub(crate) tasks: Tasks,
    /// For threads that must wait for a request.
    pub(crate) runtime: Handle,
    /// Cancelled when the gateway is about to stop or retire.
    pub(crate) leaving: CancellationToken,
    pub(crate) transfers: Semaphore,
    pub(crate) read_ahead: ReadAhead,
    /// When another gateway has last taken a journal that this one held.
    pub(crate) fenced_at: Mutex<Option<Instant>>,
    pub(crate) upload_probe: UploadProbe,
    pub(crate) set_aside: Mutex<Vec<SetAsideCache>>,
}

impl Context {
    pub(crate) fn new(
        (caches, sizes): (Arc<dyn Caches>, Sizes),
        settings: Settings,
        host: Arc<dyn Host>,
        pulse: Pulse,
        metrics: Metrics,
        tasks: &Tasks,
    ) -> Arc<Self> {
        Arc::new(Self {
            client: Client::new(&settings.bucket, pulse.clone(), metrics.requests.clone()),
            settings,
            sizes,
            host,
            caches,
            clock: Arc::clone(&pulse.clock),
            pulse,
            metrics,
            tasks: tasks.clone(),
            runtime: Handle::current(),
            leaving: tasks.token().child_token(),
            transfers: Semaphore::new(TRANSFER_BYTES as usize),
            read_ahead: ReadAhead::default(),
            upload_probe: UploadProbe::default(),
            fenced_at: Mutex::default(),
            set_aside: Mutex::default(),
        })
    }

    pub(crate) fn now(&self) -> Instant {
        self.clock.instant()
    }

    pub(crate) fn keys(&self) -> &Keys {
        &self.settings.bucket.keys
    }

    pub(crate) async fn sleep_until(&self, deadline: Instant) {
        if deadline > self.now() {
            base::wait::sleep_until(self.clock.as_ref(), Some(deadline)).await;
        }
    }

    /// Waits until a block of `bytes` may be in memory. The semaphore is never closed.
    pub(crate) async fn reserve(&self, bytes: u64) -> Option<SemaphorePermit<'_>> {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX).min(TRANSFER_BYTES);
        self.transfers.acquire_many(bytes).await.ok()
    }
}

pub(crate) fn random_id() -> String {
    base::text::hex(&rand::random::<[u8; 16]>())
}

/// Runs `work` on a thread that may block. It goes on if the future is dropped.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    // The simulation has one thread, so that a seed repeats its history.
    if cfg!(test) && Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread {
        return work();
    }
    match base::blocking::run(work).await {
        Ok(result) => result,
        Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
        // The runtime is shutting down, and drops the caller next.
        Err(_) => std::future::pending().await,
    }
}
