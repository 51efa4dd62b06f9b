//! Keeps the objects of a held journal in order: it uploads again what is missing, and deletes what is replaced.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use base::planted;
use bytes::Bytes;
use tracing::warn;

use crate::{
    checkpoint::Uploaded,
    context::blocking,
    file::Block,
    format::{BlockOfEnds, PlacedBlock, StoredBlock},
    objects::Listed,
    older_formats,
    volume::{Fault, Volume},
};

/// What one round of upkeep has left undone.
#[derive(Debug, Default)]
pub(crate) struct Undone {
    /// Says which block neither the store nor the cache can supply, and what to do.
    pub(crate) damage: Option<String>,
    /// True if a block is missing that the next checkpoint won't name.
    pub(crate) needs_checkpoint: bool,
    pub(crate) has_failed_deletion: bool,
}

impl Volume {
    /// The head must name the `current` checkpoint.
    pub(crate) async fn keep_up(self: &Arc<Self>, current: &Uploaded) -> Result<Undone, Fault> {
        let listed = self.context.client.list(self.data.name()).await;
        let mut undone = Undone {
            damage: self.retry_settling(current).await?,
            ..Undone::default()
        };
        if !planted!(NeverUploadsAgain) {
            self.upload_missing(current, &listed, &mut undone).await?;
        }
        undone.has_failed_deletion = !self.delete_replaced(current, listed).await;
        Ok(undone)
    }

    /// Returns why one of the files that the checkpoint couldn't settle still can't.
    async fn retry_settling(self: &Arc<Self>, current: &Uploaded) -> Result<Option<String>, Fault> {
        for node in &current.unsettled {
            match self.settle(node).await {
                // Without the lease, a successor may have deleted the block.
                Err(fault @ Fault::Damaged(_)) => {
                    return Ok(self.lease.is_valid().then(|| fault.to_string()));
                }
                result => result?,
            }
        }
        Ok(None)
    }

    async fn upload_missing(
        self: &Arc<Self>,
        current: &Uploaded,
        listed: &[Listed],
        undone: &mut Undone,
    ) -> Result<(), Fault> {
        let context = &self.context;
        let sizes: BTreeMap<_, _> = listed.iter().map(Listed::as_pair).collect();
        for placed in current.checkpoint.placed_blocks(context.sizes.block_bytes) {
            let name = self.data.block(&placed.block);
            let (block, len) = (&placed.block, placed.plain_bytes());
            // Without the lease, a successor may have deleted it.
            if context.has_block(&name, block, len, &sizes).await || !self.lease.is_valid() {
                continue;
            }
            if self.upload_from_cache(&name, &placed).await? {
                self.note_upload(&name);
            } else if self.needs_block(&placed) {
                undone.damage = Some(format!(
                    "{name} is missing from the store and from the cache. Put a copy back, and check that no lifecycle rule deletes objects"
                ));
            } else {
                undone.needs_checkpoint = true;
            }
        }
        for BlockOfEnds { length, block } in &current.checkpoint.ends {
            let name = self.data.block(block);
            let is_stored = context.has_block(&name, block, *length, &sizes).await;
            // The cache has all ends, and the next checkpoint carries them anew.
            if !is_stored && self.lease.is_valid() && !planted!(UpkeepSkipsEnds) {
                self.note_upload(&name);
                undone.needs_checkpoint = true;
            }
        }
        let name = self.data.checkpoint(&current.id);
        if !sizes.contains_key(name.as_str())
            && context.client.get(&name, 0).await.is_none()
            && self.lease.is_valid()
        {
            self.put_checkpoint(&current.id, &current.checkpoint)
                .await?;
            self.note_upload(&name);
        }
        Ok(())
    }

    /// Returns whether the cache has the block.
    async fn upload_from_cache(
        self: &Arc<Self>,
        name: &str,
        placed: &PlacedBlock,
    ) -> Result<bool, Fault> {
        // The block is in memory twice while it is encrypted.
        let _memory = self.context.reserve(2 * placed.plain_bytes()).await;
        let (volume, wanted) = (Arc::clone(self), placed.clone());
        let pack = move || {
            let plain = volume.read_from_cache(&wanted)?;
            Some(volume.encrypt_again(&wanted.block, &plain))
        };
        let Some(object) = blocking(pack).await else {
            return Ok(false);
        };
        let object = object.map_err(Fault::Failed)?;
        self.upload_under_lease(name, &object).await;
        Ok(true)
    }

    /// Returns a block's content, if the cache has it with the right fingerprint. It blocks.
    pub(crate) fn read_from_cache(&self, placed: &PlacedBlock) -> Option<Vec<u8>> {
        let file = self.open_file(&placed.path).ok()?;
        let _entered = self.enter().ok()?;
        Self::read_block(file.cached.as_ref(), placed)
    }

    /// The block keeps the key and the format that its checkpoint names.
    fn encrypt_again(&self, block: &StoredBlock, plain: &[u8]) -> Result<Bytes, String> {
        let id = &block.key_id;
        let keys = self.context.keys().encrypting_with(id);
        let keys = keys.ok_or_else(|| format!("--store-key-file lacks the key {id}"))?;
        let name = self.data.block(block);
        if older_formats::is_of_format_1(block) {
            return older_formats::encrypt_lost_block(&keys, &name, plain);
        }
        keys.encrypt(&name, plain)
    }

    fn needs_block(&self, placed: &PlacedBlock) -> bool {
        let is_it = |block: &Block| match block {
            Block::Cached(stored) | Block::Stored(stored) => *stored == placed.block,
            Block::Changed(_) => false,
        };
        let state = self.state.lock();
        let mut nodes = state.files.values();
        nodes.any(|node| node.meta.lock().layout.blocks().iter().any(is_it))
    }

    fn note_upload(&self, object: &str) {
        warn!(
            object,
            "an object was missing from the store, and is uploaded again. Check that no lifecycle rule deletes objects"
        );
        self.context.metrics.uploaded_again.inc();
    }

    /// Returns whether all that the checkpoint replaces is gone.
    async fn delete_replaced(&self, current: &Uploaded, listed: Vec<Listed>) -> bool {
        let blocks = current.checkpoint.blocks().map(|it| self.data.block(it));
        let needed: HashSet<_> = blocks.chain([self.data.checkpoint(&current.id)]).collect();
        let is_replaced = |object: &Listed| match self.data.parse(&object.name) {
            None => false,
            // A successor has written it.
            Some((epoch, _)) if epoch > self.epoch => planted!(CleanLaterEpochs),
            // A seal stops its epoch's writer, however late that wakes.
            Some((_, Some(_))) if object.bytes == 0 => planted!(CleanSeals),
            Some((epoch, Some(number))) => {
                epoch < self.epoch
                    || number <= current.checkpoint.commit
                    || planted!(CleanLaterCommits)
            }
            Some((_, None)) => !needed.contains(&object.name) && !planted!(KeepsReplacedBlocks),
        };
        let replaced = listed.into_iter().filter(is_replaced);
        let replaced: Vec<_> = replaced.map(|it| it.name).collect();
        self.context
            .client
            .delete(self.data.name(), &replaced)
            .await
    }
}
