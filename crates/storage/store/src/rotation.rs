//! Encrypts the blocks of old keys again, a part before each checkpoint, so that those keys can be removed
//! (docs/dev/store.md#rotation-of-keys).

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tracing::warn;

use crate::{
    checkpoint::to_u32,
    context::{PARALLEL_BACKGROUND_UPLOADS, PARALLEL_REQUESTS, blocking},
    failure::Failure,
    file::Block,
    format::{BLOCK_BYTES, Checkpoint, PlacedBlock},
    volume::{Fault, Node, Volume},
};

/// Most bytes for one checkpoint, which a purge may be waiting for. 1 GiB takes 16 checkpoints.
const MAX_BYTES: u64 = 64 << 20;

/// Bytes that are transferred at once. It is an eighth of that, as in any checkpoint beside commits.
const BYTES_AT_ONCE: u64 = 2 * BLOCK_BYTES;

/// Longest pause between two checkpoints of a rotation. With their own time, one comes about every 30 s or sooner.
const PAUSE: Duration = Duration::from_secs(15);

/// Time for which an unreadable block is left alone, as a damaged journal is.
const RETRY_AFTER: Duration = Duration::from_mins(1);

/// The rotation of one journal during one tenure.
#[derive(Default)]
pub(crate) struct Rotation {
    /// By the block's id. It has only blocks of the journal's files, and each keeps its key listed in the head.
    unreadable: Mutex<BTreeMap<String, Unreadable>>,
}

struct Unreadable {
    retry_at: Instant,
    problem: String,
}

/// A block that isn't encrypted with the first key, and its place in a file.
struct OldBlock {
    node: Arc<Node>,
    index: usize,
    placed: PlacedBlock,
}

impl Rotation {
    pub(crate) fn problem(&self) -> Option<String> {
        let unreadable = self.unreadable.lock();
        unreadable.values().next().map(|it| it.problem.clone())
    }

    /// Returns when the checkpoint after `current` should begin. `None`: there is nothing to encrypt again.
    pub(crate) fn due_at(&self, volume: &Volume, current: &Checkpoint) -> Option<Instant> {
        if !volume.may_rotate() {
            return None;
        }
        let key_id = volume.context.keys().current_id();
        let soonest = volume.context.now() + PAUSE;
        let unreadable = self.unreadable.lock();
        current
            .blocks()
            .filter(|block| block.key_id != key_id)
            .map(|block| unreadable.get(&block.id))
            .map(|failed| failed.map_or(soonest, |it| it.retry_at.max(soonest)))
            .min()
    }

    /// Replaces the next old blocks in their files. A checkpoint must follow before the next upkeep, which would
    /// delete the new objects.
    pub(crate) async fn advance(&self, volume: &Arc<Volume>) -> Result<(), Fault> {
        let window = Semaphore::new(to_u32(BYTES_AT_ONCE) as usize);
        let mut replacements = Vec::new();
        for old in self.next_blocks(volume) {
            replacements.push(self.replace(volume, old, &window));
        }
        let at_once = if volume.is_checkpoint_overdue() {
            PARALLEL_REQUESTS
        } else {
            PARALLEL_BACKGROUND_UPLOADS
        };
        let mut results = stream::iter(replacements).buffer_unordered(at_once);
        while let Some(result) = results.next().await {
            result?;
        }
        Ok(())
    }

    fn next_blocks(&self, volume: &Volume) -> Vec<OldBlock> {
        let mut blocks = volume.old_blocks();
        let mut unreadable = self.unreadable.lock();
        let still_needed = blocks
            .iter()
            .filter_map(|it| unreadable.remove_entry(&it.placed.block.id))
            .collect();
        *unreadable = still_needed;

        let now = volume.context.now();
        let retry_at = |old: &OldBlock| unreadable.get(&old.placed.block.id).map(|it| it.retry_at);
        blocks.retain(|old| retry_at(old).is_none_or(|at| at <= now));
        // Unreadable blocks come last, so that they hold up no others.
        blocks.sort_by_key(retry_at);
        blocks.truncate(volume.context.sizes.rotation_blocks);
        let mut bytes = 0;
        blocks.retain(|old| {
            bytes += old.placed.plain_bytes();
            bytes <= MAX_BYTES
        });
        blocks
    }

    async fn replace(
        &self,
        volume: &Arc<Volume>,
        old: OldBlock,
        window: &Semaphore,
    ) -> Result<(), Fault> {
        let OldBlock {
            node,
            index,
            placed,
        } = old;
        // The semaphore is never closed.
        let _turn = window.acquire_many(to_u32(placed.plain_bytes())).await.ok();
        if !volume.may_rotate() {
            return Ok(());
        }
        // The block is in memory twice while it is encrypted.
        let _memory = volume.context.reserve(2 * placed.plain_bytes()).await;
        let plain = match volume.read_verified(&placed).await {
            Ok(plain) => plain,
            Err(Failure::Lasting(why)) => {
                self.note_unreadable(volume, &placed, &why);
                return Ok(());
            }
            // The client reports these, and the next checkpoint tries again.
            Err(Failure::Timeout | Failure::Passing(_)) => return Ok(()),
        };
        let encrypting = Arc::clone(volume);
        let (block, object) = blocking(move || encrypting.encrypt_as_new_block(&plain)).await?;
        volume
            .upload_under_lease(&volume.data.block(&block), &object)
            .await;
        node.meta
            .lock()
            .layout
            .replace_block(index, &placed.block, block);
        self.unreadable.lock().remove(&placed.block.id);
        Ok(())
    }

    fn note_unreadable(&self, volume: &Volume, placed: &PlacedBlock, why: &str) {
        let block = &placed.block;
        let problem = format!(
            "it still needs the key {}, because {} can't be read: {why}. Put a readable copy back, or wait until its events expire",
            block.key_id,
            volume.data.block(block)
        );
        let mut unreadable = self.unreadable.lock();
        if unreadable.is_empty() {
            warn!(
                problem,
                "a stored journal can't finish the rotation of keys"
            );
        }
        let retry_at = volume.context.now() + RETRY_AFTER;
        unreadable.insert(block.id.clone(), Unreadable { retry_at, problem });
    }
}

impl Volume {
    /// A stopping gateway has only seconds for its last checkpoint.
    fn may_rotate(&self) -> bool {
        self.context.sizes.rotation_blocks > 0 && !self.context.leaving.is_cancelled()
    }

    fn old_blocks(&self) -> Vec<OldBlock> {
        let key_id = self.context.keys().current_id();
        let state = self.state.lock();
        let mut found = Vec::new();
        for (path, node) in &state.files {
            let meta = node.meta.lock();
            for (index, block) in meta.layout.blocks().iter().enumerate() {
                if let Block::Cached(stored) | Block::Stored(stored) = block
                    && stored.key_id != key_id
                {
                    found.push(OldBlock {
                        node: Arc::clone(node),
                        index,
                        placed: PlacedBlock {
                            path: path.clone(),
                            bytes: meta.layout.bytes_of(index),
                            block: Arc::clone(stored),
                        },
                    });
                }
            }
        }
        found
    }

    /// Returns a block's content from the cache, or else from the store. It adds nothing to the cache.
    async fn read_verified(self: &Arc<Self>, placed: &PlacedBlock) -> Result<Bytes, Failure> {
        let (volume, wanted) = (Arc::clone(self), placed.clone());
        if let Some(plain) = blocking(move || volume.read_from_cache(&wanted)).await {
            return Ok(plain.into());
        }
        let (name, len) = (self.data.block(&placed.block), placed.plain_bytes());
        let object = self.context.client.get_once(&name, len).await?;
        let object = object.ok_or_else(|| Failure::Lasting("it is missing".to_owned()))?;
        let (context, block) = (Arc::clone(&self.context), Arc::clone(&placed.block));
        let decrypt = move || {
            let plain = context.keys().decrypt_block(&name, object.bytes, len).ok();
            plain.filter(|it| block.fingerprint.matches(it))
        };
        let plain = blocking(decrypt).await;
        plain.ok_or_else(|| Failure::Lasting("it is damaged".to_owned()))
    }
}
