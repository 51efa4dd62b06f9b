//! Brings the blocks of a checkpoint into the cache: it keeps those that are there, and fetches the others.

use std::{
    io,
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed, mpsc},
};

use base::{disk::DiskFile, planted};
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::{Fault, OpenFile, Volume};
use crate::{
    context::{PARALLEL_URGENT_BLOCKS, blocking},
    failure::Failure,
    format::{PlacedBlock, StoredBlock},
    scratch::{SCRATCH, Scratch},
};

/// Says how often a block is requested while the store fails.
#[derive(Clone, Copy)]
pub(super) enum Attempts {
    Unlimited,
    /// After a failure that may pass, which the client reports, the block stays unchecked.
    One,
}

impl Volume {
    /// Loads blocks, each given by the path of its file and its index. Each holds its file open while it loads,
    /// so a path that changes meanwhile can only make this fail, or load a needless block.
    pub(crate) async fn load_all(
        self: &Arc<Self>,
        blocks: Vec<(String, usize)>,
    ) -> Result<(), Fault> {
        let loads = stream::iter(blocks).map(|(path, index)| Arc::clone(self).load(path, index));
        loads
            .buffer_unordered(PARALLEL_URGENT_BLOCKS)
            .try_collect()
            .await
    }

    async fn load(self: Arc<Self>, path: String, index: usize) -> Result<(), Fault> {
        let volume = Arc::clone(&self);
        let file = blocking(move || volume.open_file(&path)).await?;
        self.load_into(&file, index, Attempts::Unlimited).await
    }

    pub(super) async fn load_into(
        self: &Arc<Self>,
        file: &OpenFile,
        index: usize,
        attempts: Attempts,
    ) -> Result<(), Fault> {
        let Some((stored, bytes)) = unchecked_block(file, index) else {
            return Ok(());
        };
        let len = bytes.end - bytes.start;
        // A compressed object is in memory beside its content.
        let compressed_len = stored.stored_bytes.filter(|it| *it < len);
        let _memory = self
            .context
            .reserve(len + compressed_len.unwrap_or(0))
            .await;
        let (volume, checked) = (Arc::clone(self), file.clone());
        let mut missing = blocking(move || volume.keep_if_cached(&checked, index)).await?;
        while let Some(block) = missing {
            let name = self.data.block(&block);
            let object = match attempts {
                Attempts::Unlimited => self.context.download(&name, len).await,
                Attempts::One => match self.context.client.get_once(&name, len).await {
                    Ok(Some(object)) => Ok(object.bytes),
                    Ok(None) => Err(Fault::Damaged(format!("{name} is missing"))),
                    Err(Failure::Lasting(why)) => {
                        Err(Fault::Damaged(format!("{name} can't be read: {why}")))
                    }
                    Err(Failure::Timeout | Failure::Passing(_)) => return Ok(()),
                },
            };
            let (volume, file) = (Arc::clone(self), file.clone());
            missing = blocking(move || volume.install(&file, index, &block, object)).await?;
        }
        Ok(())
    }

    /// Loads the `unchecked` blocks of a file. It blocks, also while the store is down.
    pub(crate) fn load_blocking(
        self: &Arc<Self>,
        file: &OpenFile,
        unchecked: Vec<usize>,
    ) -> Result<(), Fault> {
        for index in unchecked {
            let mut missing = self.keep_if_cached(file, index)?;
            while let Some(block) = missing {
                let context = Arc::clone(&self.context);
                let name = self.data.block(&block);
                let download =
                    async move { context.download(&name, context.sizes.block_bytes).await };
                missing = self.install(file, index, &block, self.block_on(download))?;
                self.trim_history_cache()?;
            }
        }
        Ok(())
    }

    /// It blocks. A block that fails is left to its reader.
    pub(crate) fn prefetch(self: &Arc<Self>, blocks: Vec<(String, usize)>) {
        let volume = Arc::clone(self);
        self.block_on(async move { volume.load_all(blocks).await })
            .ok();
        self.trim_history_cache().ok();
    }

    fn block_on<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl Future<Output = Result<T, Fault>> + Send + 'static,
    ) -> Result<T, Fault> {
        let (sender, receiver) = mpsc::sync_channel(1);
        let volume = Arc::clone(self);
        let task = async move {
            sender.send(volume.unless_aborted(work).await).ok();
        };
        {
            let _runtime = self.context.runtime.enter();
            self.context.tasks.spawn_contained("store block", task);
        }
        receiver.recv().unwrap_or(Err(Fault::Closed))
    }

    /// Compares the cache with an unchecked block. Returns the block if it must be fetched.
    fn keep_if_cached(
        &self,
        file: &OpenFile,
        index: usize,
    ) -> Result<Option<Arc<StoredBlock>>, Fault> {
        let _content = file.node.content.lock();
        let _entered = self.enter()?;
        let Some((block, bytes)) = unchecked_block(file, index) else {
            return Ok(None);
        };
        let is_cached = file.cached.len()? >= bytes.end
            && (Self::has_content_of(file, &block, bytes)? || planted!(CacheWithoutHash));
        if !is_cached {
            return Ok(Some(block));
        }
        file.node.meta.lock().may_be_only_copy = true;
        self.trust(file, index).map(|()| None)
    }

    fn has_content_of(file: &OpenFile, block: &StoredBlock, bytes: Range<u64>) -> io::Result<bool> {
        let content = Self::read_into_scratch(&*file.cached, bytes)?;
        Ok(block.fingerprint.matches(content.bytes()))
    }

    /// Writes a fetched block to the cache, unless another caller was faster.
    ///
    /// Returns the block to fetch instead, if a rotation of keys has replaced this one. Its object may be deleted then.
    fn install(
        &self,
        file: &OpenFile,
        index: usize,
        fetched: &StoredBlock,
        object: Result<Bytes, Fault>,
    ) -> Result<Option<Arc<StoredBlock>>, Fault> {
        if let Ok(object) = &object {
            self.downloaded_bytes
                .fetch_add(object.len() as u64, Relaxed);
        }
        let _content = file.node.content.lock();
        let _entered = self.enter()?;
        let Some((block, bytes)) = unchecked_block(file, index) else {
            return Ok(None);
        };
        if *block != *fetched {
            return Ok(Some(block));
        }
        let name = self.data.block(&block);
        let len = bytes.end - bytes.start;
        let packed = self.context.keys().authenticate_block(&name, object?, len);
        let packed = packed.map_err(Fault::Damaged)?;
        let mut buffer = SCRATCH.lend_block(packed.plain_len);
        let plain = packed
            .unpack_with(&name, buffer.bytes_mut())
            .map_err(Fault::Damaged)?;
        file.cached.write_at(bytes.start, plain)?;
        drop(buffer);
        self.trust(file, index).map(|()| None)
    }

    /// Syncs a block first: if the kernel failed to write it later, reads would return other bytes without an error.
    fn trust(&self, file: &OpenFile, index: usize) -> Result<(), Fault> {
        let synced = file.cached.sync();
        synced.map_err(|error| self.distrust_cache(error))?;
        file.node.meta.lock().layout.note_cached(index);
        Ok(())
    }

    pub(crate) fn read_all(cached: &dyn DiskFile, bytes: Range<u64>) -> io::Result<Vec<u8>> {
        let len = usize::try_from(bytes.end - bytes.start).map_err(io::Error::other)?;
        let mut content = vec![0; len];
        Self::read_exact(cached, bytes.start, &mut content)?;
        Ok(content)
    }

    /// Like [`Volume::read_all`], for a block that is needed only for a moment. Other blocks wait for its buffer.
    pub(crate) fn read_into_scratch(
        cached: &dyn DiskFile,
        bytes: Range<u64>,
    ) -> io::Result<Scratch<'static>> {
        let len = usize::try_from(bytes.end - bytes.start).map_err(io::Error::other)?;
        let mut content = SCRATCH.lend_block(len);
        Self::read_exact(cached, bytes.start, content.bytes_mut())?;
        Ok(content)
    }

    fn read_exact(cached: &dyn DiskFile, offset: u64, into: &mut [u8]) -> io::Result<()> {
        if cached.read_at(offset, into)? < into.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(())
    }

    /// Returns the content of a checkpoint's block, if a cached file still has it.
    pub(crate) fn read_block(cached: &dyn DiskFile, placed: &PlacedBlock) -> Option<Vec<u8>> {
        let content = Self::read_all(cached, placed.bytes.clone()).ok()?;
        placed
            .block
            .fingerprint
            .matches(&content)
            .then_some(content)
    }
}

fn unchecked_block(file: &OpenFile, index: usize) -> Option<(Arc<StoredBlock>, Range<u64>)> {
    let layout = &file.node.meta.lock().layout;
    Some((layout.unchecked_at(index)?, layout.bytes_of(index)))
}
