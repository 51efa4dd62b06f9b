//! Notes in a cache how far its journal had reached the store. That shows later whether the bucket has gone back,
//! and whether a head's holder was this gateway before its restart.

use std::{collections::BTreeSet, io, sync::Arc};

use base::disk::{Disk, DiskFile};
use serde::{Deserialize, Serialize};

use crate::{
    cache::Area,
    context::{Context, blocking},
    fingerprint::sha256,
    volume::{Fault, Volume},
};

/// Lies among the journal's files, where a release that doesn't update it deletes it.
pub(crate) const MARK_FILE: &str = "mark";

/// Enough for a mark with the longest id that a head may have.
const MAX_BYTES: usize = 1_024;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Mark {
    /// All that the cache has came from the store.
    Copy,
    Held(Position),
}

/// A commit that is known to have been in the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Position {
    pub(crate) journal_id: String,
    pub(crate) epoch: u64,
    pub(crate) incarnation: String,
    /// The holder's [`Settings::lock_id`](crate::Settings::lock_id).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) lock_id: Option<String>,
    /// 0: the epoch's first checkpoint.
    pub(crate) commit: u64,
}

impl Mark {
    /// `None`: the cache has no mark, or a power cut has torn it.
    pub(crate) fn read(cache: &dyn Disk) -> Option<Self> {
        let mut bytes = [0; MAX_BYTES];
        cache.open(MARK_FILE).ok()?.read_at(0, &mut bytes).ok()?;
        let mut lines = bytes.split(|byte| *byte == b'\n');
        let (json, hash) = (lines.next()?, lines.next()?);
        let is_whole = sha256(json).as_bytes() == hash;
        serde_json::from_slice(json).ok().filter(|_| is_whole)
    }

    /// The rest of a longer mark may stay behind it.
    fn write(&self, file: &dyn DiskFile) -> io::Result<()> {
        let json = serde_json::to_string(self)?;
        let hash = sha256(json.as_bytes());
        file.write_at(0, format!("{json}\n{hash}\n").as_bytes())
    }

    pub(crate) fn write_to(&self, cache: &dyn Disk) -> io::Result<Arc<dyn DiskFile>> {
        let file = match cache.open(MARK_FILE) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => cache.create(MARK_FILE, 0)?,
            opened => opened?,
        };
        self.write(file.as_ref()).map(|()| file)
    }
}

impl Context {
    /// Returns the incarnations of the heads whose holder is known to have ended, since this process has its lock. It
    /// must be called before any cache is used.
    pub(crate) async fn ended_incarnations(self: &Arc<Self>) -> BTreeSet<String> {
        let context = Arc::clone(self);
        let ended = move |journal: String| {
            let own_lock = context.settings.lock_id.as_ref()?;
            let cache = context.caches.open(&journal, Area::Journal).ok()?;
            let mark = Mark::read(cache.as_ref());
            cache.release();
            let Mark::Held(position) = mark? else {
                return None;
            };
            (position.lock_id.as_ref() == Some(own_lock)).then_some(position.incarnation)
        };
        // Without a cache's mark, the takeover waits for the lease to end.
        let journals = self.caches.journals().unwrap_or_default();
        blocking(move || journals.into_iter().filter_map(ended).collect()).await
    }
}

impl Volume {
    /// Marks the cache as this epoch's. The head must name a checkpoint of it.
    pub(crate) async fn mark_as_held(self: &Arc<Self>) -> Result<(), Fault> {
        let volume = Arc::clone(self);
        blocking(move || {
            let (_entered, cache) = (volume.enter()?, volume.journal_cache.as_ref());
            let file = Mark::Held(volume.start.clone()).write_to(cache)?;
            file.sync().and_then(|()| cache.sync_dir())?;
            volume.mark.get_or_init(|| file);
            Ok(())
        })
        .await
    }

    /// Advances the mark, without a sync. One that lags only misses a bucket that has gone back by as little.
    pub(crate) async fn mark_commit(self: &Arc<Self>, commit: u64) {
        let volume = Arc::clone(self);
        blocking(move || {
            if let (Some(file), Ok(_entered)) = (volume.mark.get(), volume.enter()) {
                let start = volume.start.clone();
                let mark = Mark::Held(Position { commit, ..start });
                mark.write(file.as_ref()).ok();
            }
        })
        .await;
    }
}
