//! Rebuilds a journal's files from its checkpoint and the commits behind it, and seals the epoch of those.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, atomic::Ordering::Relaxed},
};

use base::planted;
use bytes::{Bytes, BytesMut};
use futures::future::try_join_all;
use tokio::sync::SemaphorePermit;

use crate::{
    cache::Area,
    client::Written,
    compression::Packed,
    context::{Context, PARALLEL_REQUESTS, TRANSFER_BYTES, blocking},
    format::{BlockOfEnds, Checkpoint, CheckpointId, DataFolder, FileChange, StoredBlock},
    head::Head,
    objects::Listed,
    volume::{Fault, Volume},
};

/// Size for which the download of a checkpoint gets time: that of some 25,000 blocks.
const CHECKPOINT_BYTES: u64 = 4 << 20;

/// Plain bytes of the commits that are decompressed together, unless one has more. Their blocks load side by side.
const REPLAY_BYTES: usize = 8 << 20;

/// Number of blocks of ends that are downloaded together. With the content of one, they take half of
/// [`TRANSFER_BYTES`], so a download that the store keeps refusing leaves room for the others.
pub(crate) const ENDS_AT_ONCE: usize = 3;

impl Context {
    /// Reads an object of about `bytes` that must exist. It is still encrypted.
    pub(crate) async fn download(&self, name: &str, bytes: u64) -> Result<Bytes, Fault> {
        let object = self.client.get(name, bytes).await;
        let object = object.ok_or_else(|| Fault::Damaged(format!("{name} is missing")))?;
        Ok(object.bytes)
    }

    pub(crate) async fn download_checkpoint(
        &self,
        data: &DataFolder,
        id: &CheckpointId,
    ) -> Result<Checkpoint, Fault> {
        let name = data.checkpoint(id);
        let object = self.download(&name, CHECKPOINT_BYTES).await?;
        let json = self.keys().decrypt(&name, object);
        Checkpoint::parse(&json.map_err(Fault::Damaged)?)
            .map_err(|error| Fault::Damaged(format!("{name} isn't a checkpoint: {error}")))
    }

    /// Returns at most [`ENDS_AT_ONCE`] authenticated blocks with their names, and the memory that they take. That is
    /// reserved at once, since blocks which wait for an earlier one could otherwise keep it from its share.
    pub(crate) async fn download_ends(
        &self,
        data: &DataFolder,
        group: &[BlockOfEnds],
    ) -> Result<(Vec<(String, Packed)>, Option<SemaphorePermit<'_>>), Fault> {
        let object_bytes: u64 = group.iter().map(|it| it.length).sum();
        let memory = self.reserve(object_bytes + self.sizes.block_bytes).await;
        let mut downloads = Vec::new();
        for BlockOfEnds { length, block } in group {
            let (name, length) = (data.block(block), *length);
            let keys = Arc::clone(&self.settings.bucket.keys);
            downloads.push(async move {
                let object = self.download(&name, length).await?;
                let authenticate = move || {
                    let packed = keys.authenticate_block(&name, object, length);
                    packed.map(|it| (name, it)).map_err(Fault::Damaged)
                };
                blocking(authenticate).await
            });
        }
        Ok((try_join_all(downloads).await?, memory))
    }

    /// Returns whether the store has the block of `len` plain bytes. A listing may lag, so only a read denies that.
    pub(crate) async fn has_block(
        &self,
        name: &str,
        block: &StoredBlock,
        len: u64,
        listed_sizes: &BTreeMap<&str, u64>,
    ) -> bool {
        let bytes = block.object_bytes(len);
        if listed_sizes.get(name) == Some(&bytes) {
            return true;
        }
        let _memory = self.reserve(2 * len).await;
        let Some(found) = self.client.get(name, len).await else {
            return false;
        };
        if found.bytes.len() as u64 == bytes {
            return true;
        }
        // It may have been uploaded again, with or without the compression that blocks of 0.7.0 have.
        let plain = self.keys().decrypt_block(name, found.bytes, len);
        plain.is_ok_and(|it| block.fingerprint.matches(&it)) && !planted!(OtherSizeMeansMissing)
    }
}

/// Fails if the store has objects that the head can't have led to. A restore would ignore them, and then delete them.
///
/// No holder commits before the head names a checkpoint of its epoch, and a journal's first checkpoint has no blocks.
pub(crate) fn check_head_is_current(
    head: &Head,
    data: &DataFolder,
    listed: &[Listed],
) -> Result<(), Fault> {
    let is_newer = |object: &&Listed| match (data.parse(&object.name), &head.checkpoint) {
        (Some((epoch, Some(_))), Some(checkpoint)) => epoch > checkpoint.epoch,
        (Some((_, commit)), None) => commit.is_some() || object.name.contains("/block-"),
        _ => false,
    };
    listed.iter().find(is_newer).map_or(Ok(()), |object| {
        let name = &object.name;
        Err(Fault::Damaged(format!("its head is older than {name}")))
    })
}

impl Volume {
    /// Makes the cache have the journal's files as of a checkpoint, and returns that. The blocks of the history are
    /// left for their first use, and its ends for a restore.
    pub(crate) async fn load_checkpoint(
        self: &Arc<Self>,
        id: Option<&CheckpointId>,
    ) -> Result<Arc<Checkpoint>, Fault> {
        let checkpoint = match id {
            Some(id) => self.context.download_checkpoint(&self.data, id).await?,
            None => Checkpoint::default(),
        };
        let mut blocks = Vec::new();
        for (path, file) in &checkpoint.files {
            if Area::Journal.file_at(path).is_some() {
                blocks.extend((0..file.blocks.len()).map(|index| (path.clone(), index)));
            }
        }
        // A file takes one block at a time, so those that are loaded together should be of different files.
        blocks.sort_by_key(|(_, index)| *index);
        let checkpoint = Arc::new(checkpoint);
        let (volume, laid_out) = (Arc::clone(self), Arc::clone(&checkpoint));
        blocking(move || volume.lay_out(&laid_out.files)).await?;
        self.load_all(blocks).await?;
        Ok(checkpoint)
    }

    /// Appends the ends to their files. That needs none of the files' blocks.
    async fn replay_ends(self: &Arc<Self>, ends: &[BlockOfEnds]) -> Result<(), Fault> {
        for group in ends.chunks(ENDS_AT_ONCE) {
            let (objects, _memory) = self.context.download_ends(&self.data, group).await?;
            for (name, packed) in objects {
                let volume = Arc::clone(self);
                blocking(move || volume.append_ends(&name, packed)).await?;
            }
            let stored_bytes = group.iter().map(|it| it.block.object_bytes(it.length));
            self.downloaded_bytes.fetch_add(stored_bytes.sum(), Relaxed);
        }
        Ok(())
    }

    fn append_ends(&self, name: &str, packed: Packed) -> Result<(), Fault> {
        let commit = packed.unpack(name).map_err(Fault::Damaged)?;
        for (path, change) in decode(name, &commit)? {
            let fits = |offset| {
                self.node(path)
                    .is_ok_and(|node| node.meta.lock().layout.extends_end(offset))
            };
            if !matches!(change, FileChange::Write { offset, .. } if fits(offset)) {
                return Err(Fault::Damaged(format!("{name} isn't the end of {path}")));
            }
            self.apply(path, change)?;
        }
        Ok(())
    }

    /// Restores all that earlier holders have committed, and makes sure that they commit nothing more.
    pub(crate) async fn restore(self: &Arc<Self>, head: &Head) -> Result<(), Fault> {
        let listed = self.context.client.list(self.data.name()).await;
        check_head_is_current(head, &self.data, &listed)?;
        let checkpoint = self.load_checkpoint(head.checkpoint.as_ref()).await?;
        self.replay_ends(&checkpoint.ends).await?;
        if let Some(CheckpointId { epoch, .. }) = head.checkpoint {
            let sizes = self.data.commit_sizes(epoch, &listed);
            let next = self
                .replay_known(epoch, &sizes, checkpoint.commit + 1, head.commit)
                .await?;
            if !planted!(NoSeal) {
                self.seal(epoch, next).await?;
            }
        }
        self.state.lock().backlog.is_recording = true;
        Ok(())
    }

    /// Applies the commits from `next` on that are listed, or that the head knows of. Returns the number behind them.
    async fn replay_known(
        self: &Arc<Self>,
        epoch: u64,
        sizes: &BTreeMap<u64, u64>,
        mut next: u64,
        last_in_head: u64,
    ) -> Result<u64, Fault> {
        let last_listed = sizes.keys().next_back().copied();
        let last = last_in_head.max(last_listed.unwrap_or(0));
        let mut buffer = BytesMut::new();
        while next <= last {
            let (mut downloads, mut total_bytes) = (Vec::new(), 0);
            while next <= last
                && downloads.len() < PARALLEL_REQUESTS
                && total_bytes < u64::from(TRANSFER_BYTES)
            {
                // A listing may miss a commit that is being written, so only a read shows a gap.
                let bytes = sizes.get(&next).copied().unwrap_or(0);
                let name = self.data.commit(epoch, next);
                downloads.push(async move {
                    let object = match self.context.read_ahead.take(&name) {
                        Some(object) => object,
                        None => self.context.download(&name, bytes).await?,
                    };
                    Ok::<_, Fault>((name, object))
                });
                (next, total_bytes) = (next + 1, total_bytes + bytes);
            }
            self.replay(try_join_all(downloads).await?, &mut buffer)
                .await?;
        }
        Ok(next)
    }

    /// Creates an empty object as the next commit. If the old holder is faster, its commit counts, and the seal moves on.
    async fn seal(self: &Arc<Self>, epoch: u64, mut next: u64) -> Result<(), Fault> {
        let client = &self.context.client;
        loop {
            let name = self.data.commit(epoch, next);
            if planted!(SealOverwrites) {
                client.overwrite(&name, &Bytes::new()).await;
            }
            // The seal of an earlier taker has the same bytes, and serves as well.
            match client.write_if(&name, Bytes::new(), None).await {
                Written::Yes(_) => return Ok(()),
                Written::No(_) if planted!(RefusalMeansSealed) => return Ok(()),
                Written::No(None) => {}
                Written::No(Some(commit)) => {
                    self.replay(vec![(name, commit.bytes)], &mut BytesMut::new())
                        .await?;
                    next += 1;
                }
            }
        }
    }

    /// Applies commits, each given by its name and its encrypted content. They are decompressed in `buffer`.
    async fn replay(
        self: &Arc<Self>,
        objects: Vec<(String, Bytes)>,
        buffer: &mut BytesMut,
    ) -> Result<(), Fault> {
        let mut group = Vec::new();
        let mut group_bytes = 0;
        for (name, object) in objects {
            self.downloaded_bytes
                .fetch_add(object.len() as u64, Relaxed);
            let packed = self.context.keys().authenticate(&name, object);
            let packed = packed.map_err(Fault::Damaged)?;
            if group_bytes + packed.plain_len > REPLAY_BYTES {
                self.replay_group(std::mem::take(&mut group), buffer)
                    .await?;
                group_bytes = 0;
            }
            group_bytes += packed.plain_len;
            group.push((name, packed));
        }
        self.replay_group(group, buffer).await
    }

    async fn replay_group(
        self: &Arc<Self>,
        group: Vec<(String, Packed)>,
        buffer: &mut BytesMut,
    ) -> Result<(), Fault> {
        let plain_bytes: usize = group.iter().map(|(_, it)| it.plain_len).sum();
        // This takes back the memory of the previous group. New memory would stay with each thread that has used it.
        buffer.reserve(plain_bytes.next_power_of_two());
        let mut spare = buffer.split_off(0);
        let unpack = move |(name, packed): (String, Packed)| {
            packed.unpack_into(&name, &mut spare).map(|it| (name, it))
        };
        let commits: Result<Vec<_>, _> =
            blocking(move || group.into_iter().map(unpack).collect()).await;
        let commits = commits.map_err(Fault::Damaged)?;
        let (mut blocks, mut lengths) = (BTreeSet::new(), BTreeMap::new());
        for (name, commit) in &commits {
            for (path, change) in decode(name, commit)? {
                let indexes = self.unchecked_under(path, change, &mut lengths).into_iter();
                blocks.extend(indexes.map(|index| (path.to_owned(), index)));
            }
        }
        self.load_all(blocks.into_iter().collect()).await?;
        let volume = Arc::clone(self);
        blocking(move || {
            for (name, commit) in &commits {
                for (path, change) in decode(name, commit)? {
                    volume.apply(path, change)?;
                }
            }
            Ok(())
        })
        .await
    }

    /// Returns the blocks that must be loaded before a change. Earlier changes needn't be applied yet: what they move
    /// into its way, they have loaded themselves. Appends to an end load nothing, so `lengths` follows those.
    fn unchecked_under<'a>(
        &self,
        path: &'a str,
        change: FileChange<'_>,
        lengths: &mut BTreeMap<&'a str, u64>,
    ) -> Vec<usize> {
        let Ok(node) = self.node(path) else {
            return Vec::new();
        };
        let layout = &node.meta.lock().layout;
        let length = lengths.entry(path).or_insert_with(|| layout.length());
        match change {
            FileChange::Write { offset, bytes } if layout.may_have_end() && offset == *length => {
                *length += bytes.len() as u64;
                Vec::new()
            }
            FileChange::Write { offset, bytes } => layout.unchecked_for_write(offset, bytes.len()),
            FileChange::Truncate { length } => layout.unchecked_for_truncation(length),
            // Later changes name the file by its new path.
            FileChange::Rename { .. } => layout.unchecked(0..layout.length()),
            FileChange::Create | FileChange::Remove => Vec::new(),
        }
    }

    fn apply(&self, path: &str, change: FileChange<'_>) -> io::Result<()> {
        match change {
            FileChange::Create => self.create(path, 0).map(drop),
            FileChange::Write { offset, bytes } => {
                self.write(&self.open_file(path)?, offset, bytes, &[])
            }
            FileChange::Truncate { length } => self.truncate(&self.open_file(path)?, length),
            FileChange::Rename { to } => self.rename(path, to),
            FileChange::Remove => self.remove(path),
        }
    }
}

pub(crate) fn decode<'a>(
    name: &str,
    commit: &'a [u8],
) -> Result<Vec<(&'a str, FileChange<'a>)>, Fault> {
    FileChange::decode_all(commit).ok_or_else(|| Fault::Damaged(format!("{name} isn't a commit")))
}
