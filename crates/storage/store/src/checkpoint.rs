//! Writes checkpoints, which replace the commits before them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use base::{disk::DiskFile, planted};
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::Semaphore;

use crate::{
    Usage,
    cache::Area,
    compression::Encoding,
    context::{
        PARALLEL_BACKGROUND_UPLOADS, PARALLEL_REQUESTS, PARALLEL_URGENT_BLOCKS, TRANSFER_BYTES,
        blocking, random_id,
    },
    file::{Block, Layout},
    fingerprint::Fingerprint,
    format::{BLOCK_BYTES, Checkpoint, CheckpointId, ID_FILE_SUFFIX, StoredBlock, StoredFile},
    volume::{Fault, Node, Volume},
};

/// Interval at which a holder looks whether a checkpoint is due.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Bytes of commits in that time from which a journal is in a burst. A checkpoint would then take CPU and bandwidth from
/// events, and upload a backlog that is finished seconds later.
const BURST_BYTES: u64 = 256 << 10;

/// Least number of bytes that a compaction must save. It costs three commits or more, which delay events a little.
const MIN_COMPACTION_GAIN: u64 = 8 << 20;

/// Part of its blocks that a checkpoint beside commits uploads at once, if that is more than one block: one in so many.
const BACKGROUND_DIVISOR: u64 = 8;

/// Longest time over which a checkpoint spreads its blocks. A takeover must also replay the commits of that time.
const MAX_SPREAD: Duration = Duration::from_secs(10);

/// Most blocks that share a turn. Each is a request, however small it is, and each active history has two.
const MAX_BLOCKS_IN_TURN: u64 = 8;

#[derive(Clone, Copy)]
pub(crate) enum UploadMode<'a> {
    /// The journal is closed until the checkpoint is stored.
    Urgent,
    /// Commits go on. Behind all blocks at once, they would wait for the link or the store's CPU.
    Background,
    /// Like `Background`, with pauses between blocks, until the next checkpoint is due or requested.
    Spread {
        previous_interval: Duration,
        is_requested: &'a (dyn Fn() -> bool + Sync),
    },
}

/// The files as they were after one commit. Their bytes are read later, while appends go on.
pub(crate) struct Snapshot {
    commit: u64,
    files: Vec<Arc<FileSnapshot>>,
}

struct FileSnapshot {
    path: String,
    node: Arc<Node>,
    layout: Layout,
    changed_through: Option<Arc<dyn DiskFile>>,
}

impl Snapshot {
    pub(crate) fn of(files: &BTreeMap<String, Arc<Node>>, commit: u64) -> Self {
        let of_file = |(path, node): (&String, &Arc<Node>)| {
            let mut meta = node.meta.lock();
            meta.layout.note_snapshot();
            Arc::new(FileSnapshot {
                path: path.clone(),
                node: Arc::clone(node),
                layout: meta.layout.clone(),
                changed_through: meta.changed_through.clone(),
            })
        };
        let files = files.iter().map(of_file).collect();
        Self { commit, files }
    }

    /// Returns the sizes of the changed blocks, in the order of their uploads.
    fn changed_block_sizes(&self) -> Vec<u64> {
        let mut sizes = Vec::new();
        for file in &self.files {
            for (index, block) in file.layout.blocks().iter().enumerate() {
                if matches!(block, Block::Changed(_)) {
                    let bytes = file.layout.bytes_of(index);
                    sizes.push(bytes.end - bytes.start);
                }
            }
        }
        sizes
    }
}

impl UploadMode<'_> {
    /// Returns how many uploads may be open: at first, and once the checkpoint is overdue.
    const fn blocks_at_once(self) -> (usize, usize) {
        match self {
            Self::Urgent => (PARALLEL_URGENT_BLOCKS, PARALLEL_URGENT_BLOCKS),
            Self::Background | Self::Spread { .. } => {
                (PARALLEL_BACKGROUND_UPLOADS, PARALLEL_REQUESTS)
            }
        }
    }

    fn bytes_at_once(self, changed_bytes: u64) -> u32 {
        match self {
            Self::Urgent => TRANSFER_BYTES,
            Self::Background | Self::Spread { .. } => {
                to_u32((changed_bytes / BACKGROUND_DIVISOR).max(BLOCK_BYTES))
            }
        }
    }

    /// Returns the time from the checkpoint's beginning until one of its `turns`.
    fn delay(self, turn: u64, turns: u64) -> Duration {
        let Self::Spread {
            previous_interval, ..
        } = self
        else {
            return Duration::ZERO;
        };
        (previous_interval / 2).min(MAX_SPREAD) * to_u32(turn) / to_u32(turns).max(1)
    }

    /// Returns the delay of each block. Small ones share a turn, so a checkpoint of a few has no pause.
    fn delays(self, block_sizes: &[u64], turn_bytes: u64) -> Vec<Duration> {
        let min_weight = turn_bytes.div_ceil(MAX_BLOCKS_IN_TURN);
        let weights = block_sizes.iter().map(|bytes| min_weight.max(*bytes));
        let turns = weights.clone().sum::<u64>().div_ceil(turn_bytes);
        let mut weight_before = 0;
        let mut delays = Vec::new();
        for weight in weights {
            delays.push(self.delay(weight_before / turn_bytes, turns));
            weight_before += weight;
        }
        delays
    }

    fn is_next_requested(self) -> bool {
        matches!(self, Self::Spread { is_requested, .. } if is_requested())
    }
}

pub(crate) fn to_u32(bytes: u64) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

/// A checkpoint that is in the store. It counts once the head names it.
pub(crate) struct Uploaded {
    pub(crate) id: CheckpointId,
    pub(crate) key_ids: BTreeSet<String>,
    pub(crate) checkpoint: Checkpoint,
}

impl Volume {
    pub(crate) async fn wait_until_checkpoint_is_due(&self, is_requested: impl Fn() -> bool) {
        let sizes = self.context.sizes;
        // Journals with the same load would otherwise upload their checkpoints in the same second, again and again.
        let jitter = rand::random_range(0..=sizes.checkpoint_commits / 8);
        let mut bytes_before = 0;
        loop {
            let growth = self.state.lock().backlog.since_checkpoint;
            let is_old = |since| self.context.now() >= since + sizes.checkpoint_after;
            let is_in_burst = growth.bytes >= bytes_before + BURST_BYTES;
            let max_bytes = sizes.checkpoint_bytes * if is_in_burst { 2 } else { 1 };
            if is_requested()
                || growth.since.is_some_and(is_old)
                || growth.commits + jitter >= sizes.checkpoint_commits
                || growth.bytes >= max_bytes
            {
                return;
            }
            bytes_before = growth.bytes;
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    /// Returns whether uploads must hurry: the gateway is leaving, or the commits since the last checkpoint's beginning,
    /// which a takeover would replay, are enough for the next.
    pub(crate) fn is_checkpoint_overdue(&self) -> bool {
        let new_bytes = self.state.lock().backlog.since_checkpoint.bytes;
        self.context.leaving.is_cancelled() || new_bytes >= self.context.sizes.checkpoint_bytes
    }

    async fn wait_until_checkpoint_is_overdue(&self) {
        while !self.is_checkpoint_overdue() {
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    /// Returns whether a checkpoint uploads much less if the journal first drops all but its live bytes. Those are
    /// then uploaded twice: in commits, and in blocks.
    pub(crate) fn does_compaction_pay(&self, usage: Usage) -> bool {
        let live_bytes = usage.bytes.saturating_sub(usage.bytes_in_id_files);
        let state = self.state.lock();
        let files = state
            .files
            .iter()
            .filter(|(path, _)| !path.ends_with(ID_FILE_SUFFIX));
        let of_journal = files.filter(|(path, _)| Area::Journal.file_at(path).is_some());
        let changed = of_journal.map(|(_, node)| node.meta.lock().layout.changed_bytes());
        changed.sum::<u64>() >= 2 * live_bytes + MIN_COMPACTION_GAIN
    }

    /// Uploads the changed blocks, and then the checkpoint that names all blocks.
    pub(crate) async fn upload_checkpoint(
        self: &Arc<Self>,
        mut mode: UploadMode<'_>,
    ) -> Result<Uploaded, Fault> {
        let checkpoint = loop {
            let snapshot = self.snapshot().await?;
            if let Some(checkpoint) = self.upload_blocks(&snapshot, mode).await? {
                break checkpoint;
            }
            if matches!(mode, UploadMode::Spread { .. }) {
                mode = UploadMode::Background;
            }
        };
        let id = CheckpointId {
            epoch: self.epoch,
            id: random_id(),
        };
        self.put_checkpoint(&id, &checkpoint).await?;
        let key_ids = checkpoint.blocks().map(|block| block.key_id.clone());
        let key_ids = key_ids.chain([self.context.keys().current_id()]).collect();
        Ok(Uploaded {
            id,
            key_ids,
            checkpoint,
        })
    }

    pub(crate) async fn put_checkpoint(
        &self,
        id: &CheckpointId,
        checkpoint: &Checkpoint,
    ) -> Result<(), Fault> {
        let name = self.data.checkpoint(id);
        let object = serde_json::to_vec(checkpoint)
            .map_err(|error| error.to_string())
            .and_then(|json| self.context.keys().encrypt(&name, &json, self.encoding))
            .map_err(Fault::Failed)?;
        self.upload_under_lease(&name, &object).await;
        Ok(())
    }

    /// Writes a block or a checkpoint. Without the lease, that could put back bytes which a successor has erased.
    pub(crate) async fn upload_under_lease(&self, name: &str, object: &Bytes) {
        let client = &self.context.client;
        client.overwrite_under(&self.lease, name, object).await;
        self.checkpoint_bytes
            .fetch_add(object.len() as u64, Relaxed);
    }

    /// `None`: bytes of the snapshot were overwritten or cut off before they were read.
    async fn upload_blocks(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        mode: UploadMode<'_>,
    ) -> Result<Option<Checkpoint>, Fault> {
        let context = &self.context;
        let began_at = context.now();
        let block_sizes = snapshot.changed_block_sizes();
        let changed_bytes: u64 = block_sizes.iter().sum();
        let mut delays = mode
            .delays(&block_sizes, context.sizes.block_bytes)
            .into_iter();
        let window = &Semaphore::new(mode.bytes_at_once(changed_bytes) as usize);
        let next_is_due = self.wait_until_checkpoint_is_due(move || mode.is_next_requested());
        let next_is_due = &next_is_due.boxed().shared();
        let (at_first, when_overdue) = mode.blocks_at_once();
        let open_uploads = &Semaphore::new(at_first);
        let is_overdue = &self.wait_until_checkpoint_is_overdue().boxed().shared();
        let mut uploads = Vec::new();
        for (number, file) in snapshot.files.iter().enumerate() {
            for (index, block) in file.layout.blocks().iter().enumerate() {
                if !matches!(block, Block::Changed(_)) {
                    continue;
                }
                let turn_at = began_at + delays.next().unwrap_or_default();
                let upload = Arc::clone(self).upload_block(Arc::clone(file), index, window);
                uploads.push(async move {
                    tokio::select! {
                        biased;
                        () = context.sleep_until(turn_at) => {}
                        () = next_is_due.clone() => {}
                    }
                    let _turn = tokio::select! {
                        biased;
                        turn = open_uploads.acquire() => turn.ok(),
                        () = is_overdue.clone() => None,
                    };
                    ((number, index), upload.await)
                });
            }
        }
        let mut uploads = stream::iter(uploads).buffer_unordered(when_overdue);
        let mut uploaded = BTreeMap::new();
        while let Some((place, block)) = uploads.next().await {
            let Some(block) = block? else {
                return Ok(None);
            };
            uploaded.insert(place, Arc::new(block));
        }
        let mut files = BTreeMap::new();
        for (number, file) in snapshot.files.iter().enumerate() {
            let stored = |(index, block): (usize, &Block)| match block {
                Block::Changed(_) => uploaded.remove(&(number, index)),
                Block::Cached(stored) | Block::Stored(stored) => Some(Arc::clone(stored)),
            };
            let blocks = file.layout.blocks().iter().enumerate();
            let blocks: Vec<_> = blocks.filter_map(stored).collect();
            let mut meta = file.node.meta.lock();
            if meta.layout.note_checkpoint(&file.layout, &blocks) {
                meta.changed_through = None;
            }
            let length = file.layout.length();
            files.insert(file.path.clone(), StoredFile { length, blocks });
        }
        let mut commit = snapshot.commit;
        if planted!(PacedCheckpointClaimsLaterCommits) {
            commit = self.state.lock().backlog.last_commit;
        }
        Ok(Some(Checkpoint { commit, files }))
    }

    /// Syncs a changed file. Only that reveals whether the kernel has lost a write, and now reads zeros there.
    fn sync_cache(&self, file: &FileSnapshot) -> Result<(), Fault> {
        if let Some(cached) = &file.changed_through {
            let _entered = self.enter()?;
            cached.sync().map_err(|error| self.distrust_cache(error))?;
        }
        Ok(())
    }

    async fn upload_block(
        self: Arc<Self>,
        file: Arc<FileSnapshot>,
        index: usize,
        window: &Semaphore,
    ) -> Result<Option<StoredBlock>, Fault> {
        let bytes = file.layout.bytes_of(index);
        let len = bytes.end - bytes.start;
        // The semaphore is never closed.
        let _turn = window.acquire_many(to_u32(len)).await.ok();
        // The block is in memory twice while it is encrypted.
        let _memory = self.context.reserve(2 * len).await;
        let volume = Arc::clone(&self);
        let Some((block, object)) = blocking(move || volume.pack_block(&file, index)).await? else {
            return Ok(None);
        };
        let name = self.data.block(&block);
        self.upload_under_lease(&name, &object).await;
        Ok(Some(block))
    }

    fn pack_block(
        &self,
        file: &FileSnapshot,
        index: usize,
    ) -> Result<Option<(StoredBlock, Bytes)>, Fault> {
        self.sync_cache(file)?;
        let plain = {
            let _content = file.node.content.lock();
            let _entered = self.enter()?;
            let is_intact = file.node.meta.lock().layout.only_grew_since(&file.layout);
            if !is_intact && !planted!(CheckpointIgnoresRewrites) {
                return Ok(None);
            }
            let closed = || Fault::Failed(format!("{} has changed but isn't open", file.path));
            let cached = file.changed_through.as_deref().ok_or_else(closed)?;
            Self::read_into_scratch(cached, file.layout.bytes_of(index))?
        };
        self.encrypt_as_new_block(plain.bytes()).map(Some)
    }

    /// Returns a block of this epoch with a new name, and its object.
    pub(crate) fn encrypt_as_new_block(&self, plain: &[u8]) -> Result<(StoredBlock, Bytes), Fault> {
        let keys = self.context.keys();
        let is_format_2 = self.encoding != Encoding::Format1;
        let mut block = StoredBlock {
            epoch: self.epoch,
            id: random_id(),
            fingerprint: Fingerprint::of(plain, is_format_2.then(rand::random)),
            key_id: keys.current_id(),
            stored_bytes: None,
        };
        let object = keys.encrypt(&self.data.block(&block), plain, self.encoding);
        let object = object.map_err(Fault::Failed)?;
        block.stored_bytes = is_format_2.then_some(object.len() as u64);
        Ok((block, object))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spread(block_sizes: &[u64], previous_interval_s: u64) -> Vec<Duration> {
        let mode = UploadMode::Spread {
            previous_interval: Duration::from_secs(previous_interval_s),
            is_requested: &|| false,
        };
        mode.delays(block_sizes, BLOCK_BYTES)
    }

    #[test]
    fn eight_small_blocks_take_the_turn_of_a_full_one() {
        let each_second: Vec<_> = (0..10).map(Duration::from_secs).collect();
        assert_eq!(spread(&[BLOCK_BYTES; 10], 60), each_second);
        let in_eights: Vec<_> = each_second.iter().flat_map(|it| [*it; 8]).collect();
        assert_eq!(spread(&[5_000; 80], 60), in_eights);
        assert_eq!(spread(&[5_000; 8], 60), [Duration::ZERO; 8]);
    }

    #[test]
    fn more_blocks_do_not_prolong_a_checkpoint() {
        for (interval_s, limit) in [(600, MAX_SPREAD), (4, Duration::from_secs(2))] {
            let last = spread(&[5_000; 2_000], interval_s).pop().unwrap();
            assert!(limit / 2 < last && last < limit, "{last:?}");
        }
    }

    #[test]
    fn takeovers_and_purges_have_no_pauses() {
        for mode in [UploadMode::Urgent, UploadMode::Background] {
            assert_eq!(mode.delays(&[5_000; 80], BLOCK_BYTES), [Duration::ZERO; 80]);
        }
    }
}
