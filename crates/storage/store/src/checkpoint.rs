//! Writes checkpoints, which replace the commits before them.

mod mode;
mod snapshot;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use base::planted;
use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, stream};
use tokio::sync::Semaphore;

use self::snapshot::{Content, FileSnapshot, NewBlock};
pub(crate) use self::{mode::UploadMode, snapshot::Snapshot};
use crate::{
    Usage,
    cache::Area,
    context::{blocking, random_id},
    ends::PieceOfEnd,
    fingerprint::Fingerprint,
    format::{BLOCK_BYTES, Checkpoint, CheckpointId, FileChange, ID_FILE_SUFFIX, StoredBlock},
    volume::{Fault, Node, Volume},
};

/// Interval at which a holder looks whether a checkpoint is due.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Time for which a checkpoint tries to open a file of the cache, before it gives the cache up.
const OPEN_WITHIN: Duration = Duration::from_mins(1);

/// Bytes of commits in [`CHECK_EVERY`] from which a journal is in a burst. A checkpoint would then take CPU and bandwidth from
/// events, and upload a backlog that is finished seconds later.
const BURST_BYTES: u64 = 256 << 10;

/// Least number of bytes that a compaction must save. It costs three commits or more, which delay events a little.
const MIN_COMPACTION_GAIN: u64 = 8 << 20;

pub(crate) fn to_u32(bytes: u64) -> u32 {
    u32::try_from(bytes).unwrap_or(u32::MAX)
}

/// A checkpoint that is in the store. It counts once the head names it.
pub(crate) struct Uploaded {
    pub(crate) id: CheckpointId,
    pub(crate) key_ids: BTreeSet<String>,
    pub(crate) checkpoint: Checkpoint,
    /// The files that should have settled, but have a damaged block in front of their end.
    pub(crate) unsettled: Vec<Arc<Node>>,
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

    /// Uploads the changed blocks and the ends, and then the checkpoint that names all blocks.
    pub(crate) async fn upload_checkpoint(
        self: &Arc<Self>,
        mut mode: UploadMode<'_>,
    ) -> Result<Uploaded, Fault> {
        let unsettled = self.settle_for(mode).await?;
        let checkpoint = loop {
            let snapshot = self.snapshot().await?;
            if let Some(checkpoint) = self.upload_blocks(snapshot, mode).await? {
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
            unsettled,
        })
    }

    async fn settle_for(self: &Arc<Self>, mode: UploadMode<'_>) -> Result<Vec<Arc<Node>>, Fault> {
        let mut limits = self.context.sizes.ends;
        if matches!(mode, UploadMode::Urgent) || self.context.leaving.is_cancelled() {
            limits = limits.in_a_hurry();
        }
        let at_once = match mode.blocks_at_once() {
            (_, when_overdue) if self.is_checkpoint_overdue() => when_overdue,
            (at_first, _) => at_first,
        };
        self.settle_files(limits, at_once).await
    }

    pub(crate) async fn put_checkpoint(
        &self,
        id: &CheckpointId,
        checkpoint: &Checkpoint,
    ) -> Result<(), Fault> {
        let (name, keys) = (self.data.checkpoint(id), self.context.keys());
        // The JSON has only names and lengths of files, and random ids and fingerprints of blocks.
        let object = serde_json::to_vec(checkpoint)
            .map_err(|error| error.to_string())
            .and_then(|json| keys.encrypt_eventless(&name, &json, self.encoding))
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
        snapshot: Snapshot,
        mode: UploadMode<'_>,
    ) -> Result<Option<Checkpoint>, Fault> {
        let context = &self.context;
        let began_at = context.now();
        let blocks = snapshot.new_blocks(context.sizes.block_bytes);
        let block_sizes: Vec<u64> = blocks.iter().map(|it| it.plain_bytes).collect();
        let changed_bytes: u64 = block_sizes.iter().sum();
        let delays = mode.delays(&block_sizes, context.sizes.block_bytes);
        let window = &Semaphore::new(mode.bytes_at_once(changed_bytes) as usize);
        let next_is_due = self.wait_until_checkpoint_is_due(move || mode.is_next_requested());
        let next_is_due = &next_is_due.boxed().shared();
        let (at_first, when_overdue) = mode.blocks_at_once();
        let open_uploads = &Semaphore::new(at_first);
        let is_overdue = &self.wait_until_checkpoint_is_overdue().boxed().shared();
        let mut uploads = Vec::new();
        for (number, (block, delay)) in blocks.into_iter().zip(delays).enumerate() {
            let upload = Arc::clone(self).upload_block(block, window);
            uploads.push(async move {
                tokio::select! {
                    biased;
                    () = context.sleep_until(began_at + delay) => {}
                    () = next_is_due.clone() => {}
                }
                let _turn = tokio::select! {
                    biased;
                    turn = open_uploads.acquire() => turn.ok(),
                    () = is_overdue.clone() => None,
                };
                (number, upload.await)
            });
        }
        let mut uploads = stream::iter(uploads).buffer_unordered(when_overdue);
        let mut uploaded = BTreeMap::new();
        while let Some((number, block)) = uploads.next().await {
            let Some(block) = block? else {
                return Ok(None);
            };
            uploaded.insert(number, Arc::new(block));
        }
        let uploaded = block_sizes.into_iter().zip(uploaded.into_values());
        let mut checkpoint = snapshot.into_checkpoint(uploaded);
        if planted!(PacedCheckpointClaimsLaterCommits) {
            checkpoint.commit = self.state.lock().backlog.last_commit;
        }
        Ok(Some(checkpoint))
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
        block: NewBlock,
        window: &Semaphore,
    ) -> Result<Option<StoredBlock>, Fault> {
        let len = block.plain_bytes;
        // The semaphore is never closed. It may have room for just one block, which a piece exceeds by its path.
        let _turn = window.acquire_many(to_u32(len.min(BLOCK_BYTES))).await.ok();
        // The block is in memory twice while it is encrypted.
        let _memory = self.context.reserve(2 * len).await;
        let packed = match block.content {
            Content::OfFile(file, index) => {
                let volume = Arc::clone(&self);
                blocking(move || volume.pack_block(&file, index)).await?
            }
            Content::Ends(pieces) => self.pack_ends_patiently(pieces.into(), len).await?,
        };
        let Some((block, object)) = packed else {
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
            if !file.is_intact() && !planted!(CheckpointIgnoresRewrites) {
                return Ok(None);
            }
            let closed = || Fault::Failed(format!("{} has changed but isn't open", file.path));
            let cached = file.changed_through.as_deref().ok_or_else(closed)?;
            Self::read_into_scratch(cached, file.layout.bytes_of(index))?
        };
        self.encrypt_as_new_block(plain.bytes()).map(Some)
    }

    /// Each file must be opened, which fails while a flood of connections has taken all descriptors.
    async fn pack_ends_patiently(
        self: &Arc<Self>,
        pieces: Arc<[(Arc<FileSnapshot>, PieceOfEnd)]>,
        plain_bytes: u64,
    ) -> Result<Option<(StoredBlock, Bytes)>, Fault> {
        let give_up_at = self.context.now() + OPEN_WITHIN;
        loop {
            let (volume, pieces) = (Arc::clone(self), Arc::clone(&pieces));
            match blocking(move || volume.pack_ends(&pieces, plain_bytes)).await {
                Err(Fault::Cache(_)) if self.context.now() < give_up_at => self.check()?,
                packed => return packed,
            }
            tokio::time::sleep(CHECK_EVERY).await;
        }
    }

    fn pack_ends(
        &self,
        pieces: &[(Arc<FileSnapshot>, PieceOfEnd)],
        plain_bytes: u64,
    ) -> Result<Option<(StoredBlock, Bytes)>, Fault> {
        let mut commit = Vec::with_capacity(usize::try_from(plain_bytes).unwrap_or_default());
        for (file, piece) in pieces {
            let cached = self.open_for_end(&file.node)?;
            let _content = file.node.content.lock();
            let _entered = self.enter()?;
            if !file.is_intact() && !planted!(EndsIgnoreRewrites) {
                return Ok(None);
            }
            let content = self.read_piece(&*cached, piece)?;
            let append = FileChange::Write {
                offset: piece.bytes.start,
                bytes: content.bytes(),
            };
            append.encode(&file.path, &mut commit);
        }
        self.encrypt_as_new_block(&commit).map(Some)
    }

    /// Returns a block of this epoch with a new name, and its object.
    pub(crate) fn encrypt_as_new_block(&self, plain: &[u8]) -> Result<(StoredBlock, Bytes), Fault> {
        let keys = self.context.keys();
        let fingerprint = Fingerprint::of(plain)
            .ok_or_else(|| Fault::Failed("a block's fingerprint can't be computed".to_owned()))?;
        let mut block = StoredBlock {
            epoch: self.epoch,
            id: random_id(),
            fingerprint,
            key_id: keys.current_id(),
            stored_bytes: None,
        };
        let object = keys.encrypt(&self.data.block(&block), plain);
        let object = object.map_err(Fault::Failed)?;
        block.stored_bytes = Some(object.len() as u64);
        Ok((block, object))
    }
}
