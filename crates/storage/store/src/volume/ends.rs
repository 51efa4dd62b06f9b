//! Reads the ends of files from the cache, and settles files before a checkpoint.

use std::{io, sync::Arc, time::Duration};

use base::{disk::DiskFile, planted};
use futures::{StreamExt as _, stream};
use tracing::debug;

use super::{Fault, Node, OpenFile, Volume, blocks::Attempts};
use crate::{
    context::blocking,
    ends::{Candidate, EndLimits, PieceOfEnd},
    scratch::Scratch,
};

/// Time after which a checkpoint begins no further download in order to settle a file. Reads that time out would
/// otherwise hold it up for minutes.
const DOWNLOADS_WITHIN: Duration = Duration::from_secs(10);

impl Volume {
    /// Charges each end its rent, and settles the files that are beyond the `limits`. Returns those that can't settle,
    /// because the block in front of their end is damaged. Their ends stay carried.
    pub(crate) async fn settle_files(
        self: &Arc<Self>,
        limits: EndLimits,
        at_once: usize,
    ) -> Result<Vec<Arc<Node>>, Fault> {
        let deadline = self.context.now() + DOWNLOADS_WITHIN;
        let mut attempts = Vec::new();
        for node in limits.choose(self.charge_rents()) {
            attempts.push(async move {
                let needed_block = node.meta.lock().layout.unchecked_in_front_of_end();
                if needed_block.is_some() && self.context.now() >= deadline {
                    return (Ok(()), node);
                }
                (self.settle(&node).await, node)
            });
        }
        let mut attempts = stream::iter(attempts).buffer_unordered(at_once);
        let mut unsettled = Vec::new();
        while let Some((result, node)) = attempts.next().await {
            match result {
                Err(Fault::Damaged(_)) if !planted!(LostBlockStopsJournal) => unsettled.push(node),
                result => result?,
            }
        }
        Ok(unsettled)
    }

    fn charge_rents(&self) -> Vec<Candidate<Arc<Node>>> {
        let candidate = |node: &Arc<Node>| {
            let mut meta = node.meta.lock();
            let end = meta.layout.end_mut().filter(|end| end.len() > 0)?;
            Some(Candidate {
                file: Arc::clone(node),
                end_bytes: end.len(),
                rent: end.charge_rent(),
            })
        };
        let state = self.state.lock();
        state.files.values().filter_map(candidate).collect()
    }

    /// Makes changed blocks of a file's end. A checkpoint can carry the end just as well, so after a failure that may
    /// pass, that is left for the next one.
    pub(crate) async fn settle(self: &Arc<Self>, node: &Arc<Node>) -> Result<(), Fault> {
        match self.try_to_settle(Arc::clone(node)).await {
            // Such as a lack of descriptors. A cache that can't be trusted has aborted the volume.
            Err(Fault::Cache(error)) => {
                debug!(
                    error,
                    "a file's end stays carried until the next checkpoint"
                );
                self.check()
            }
            result => result,
        }
    }

    async fn try_to_settle(self: &Arc<Self>, node: Arc<Node>) -> Result<(), Fault> {
        let volume = Arc::clone(self);
        let Some(file) = blocking(move || volume.open_unless_removed(node)).await? else {
            return Ok(());
        };
        let in_front = || file.node.meta.lock().layout.unchecked_in_front_of_end();
        if let Some(index) = in_front().filter(|_| !planted!(SettlesWithoutBlockInFront)) {
            self.load_into(&file, index, Attempts::One).await?;
            if in_front().is_some() {
                return Ok(());
            }
        }
        let volume = Arc::clone(self);
        blocking(move || {
            let _content = file.node.content.lock();
            let _entered = volume.enter()?;
            volume.move_end_into_blocks(&file)
        })
        .await
    }

    /// The caller has the file's `content` lock, and has loaded the block in front of the end.
    pub(super) fn move_end_into_blocks(&self, file: &OpenFile) -> Result<(), Fault> {
        let pieces = file.node.meta.lock().layout.pieces_of_end();
        if pieces.is_empty() {
            return Ok(());
        }
        // From here on, the open descriptor learns of a lost write.
        for piece in &pieces {
            self.read_piece(&*file.cached, piece)?;
        }
        let mut meta = file.node.meta.lock();
        meta.layout.settle();
        meta.changed_through
            .get_or_insert_with(|| Arc::clone(&file.cached));
        Ok(())
    }

    /// Returns a part of an end. If the cache has other bytes than were written, it is given up.
    pub(crate) fn read_piece(
        &self,
        cached: &dyn DiskFile,
        piece: &PieceOfEnd,
    ) -> Result<Scratch<'static>, Fault> {
        let content = Self::read_into_scratch(cached, piece.bytes.clone());
        let content = content.map_err(|error| self.distrust_cache(error))?;
        if !piece.matches(content.bytes()) && !planted!(EndsWithoutChecksum) {
            let error = io::Error::other("a file of the history has lost a write");
            return Err(self.distrust_cache(error));
        }
        Ok(content)
    }

    /// Opens a file that has had an end at the last snapshot, even if it was removed since.
    pub(crate) fn open_for_end(&self, node: &Arc<Node>) -> Result<Arc<dyn DiskFile>, Fault> {
        let present = self.open_unless_removed(Arc::clone(node))?;
        let cached = present.map(|file| file.cached);
        let cached = cached.or_else(|| node.meta.lock().changed_through.clone());
        cached.ok_or_else(|| Fault::Failed("a removed file has an end but isn't open".to_owned()))
    }

    /// Opens the file at `path` before its removal, if a checkpoint may still have to read an end of it.
    pub(super) fn open_before_removal(&self, path: &str) -> io::Result<Option<Arc<dyn DiskFile>>> {
        let may_have_end = |node: Arc<Node>| node.meta.lock().layout.may_have_end();
        if !self.node(path).is_ok_and(may_have_end) {
            return Ok(None);
        }
        let (cache, name) = self.locate(path)?;
        self.expect_in_cache(cache.open(name)).map(Some)
    }

    fn open_unless_removed(&self, node: Arc<Node>) -> Result<Option<OpenFile>, Fault> {
        let _directory = self.directory.lock();
        let _entered = self.enter()?;
        let Some(path) = node.meta.lock().path.clone() else {
            return Ok(None);
        };
        let (cache, name) = self.locate(&path)?;
        let cached = self.expect_in_cache(cache.open(name))?;
        Ok(Some(OpenFile { node, cached }))
    }
}
