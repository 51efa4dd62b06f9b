//! Compares the store with a cache before that is trimmed or deleted, and sets the cache aside if it may be the only
//! good copy of its journal. It changes nothing in the store.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::Arc,
};

use base::{disk::Disk, planted};
use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio_util::sync::CancellationToken;
use tracing::{error, warn};

use crate::{
    cache::{Area, LOCK_FILE},
    context::{Context, PARALLEL_REQUESTS, blocking},
    format::{Checkpoint, DataFolder, PlacedBlock, head_name},
    head::Head,
    mark::{Mark, Position},
    objects::{Listed, Object},
    older_formats,
    restore::{ENDS_AT_ONCE, check_head_is_current, decode},
    volume::{Fault, Volume},
};

/// The result of a comparison that has found no damage.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The store has all that the cache has stored, or nothing is cached any more.
    Replaceable,
    /// The journal can be restored, but only with the cache, which has this block.
    HasOnlyCopyOf(String),
}

/// A cache that is only read. An area that can't be opened is missing.
struct Cache {
    areas: Vec<(Area, Arc<dyn Disk>)>,
    mark: Option<Mark>,
    is_empty: bool,
}

struct Inspection<'a> {
    context: &'a Context,
    cache: &'a Arc<Cache>,
    head: &'a Head,
    data: DataFolder,
    listed: Vec<Listed>,
}

impl Context {
    /// Sets the cache of a journal aside if the store's copy is damaged or older. It waits while the store is down.
    pub(crate) async fn protect_cache(
        self: &Arc<Self>,
        name: &str,
        stop: &CancellationToken,
    ) -> Result<Verdict, Fault> {
        if !self.caches.exists(name) || planted!(TrimsWithoutInspection) {
            return Ok(Verdict::Replaceable);
        }
        let (context, journal) = (Arc::clone(self), name.to_owned());
        let cache = Arc::new(blocking(move || Cache::open(&context, &journal)).await);
        let verdict = stop.run_until_cancelled(self.inspect(name, &cache)).await;
        for (_, disk) in &cache.areas {
            disk.release();
        }
        match verdict.unwrap_or(Err(Fault::Closed)) {
            Err(Fault::Damaged(reason)) => self.set_aside(name, reason).await,
            verdict => verdict,
        }
    }

    /// Deletes the cache of a journal, unless it must be set aside. Returns whether it is out of the way.
    pub(crate) async fn discard_cache(
        self: &Arc<Self>,
        name: &str,
        stop: &CancellationToken,
    ) -> bool {
        let (caches, journal) = (Arc::clone(&self.caches), name.to_owned());
        let discarded = match self.protect_cache(name, stop).await {
            Ok(Verdict::Replaceable) => blocking(move || Ok(caches.remove(&journal)?)).await,
            Ok(Verdict::HasOnlyCopyOf(block)) => {
                let reason = format!("{block} is missing");
                self.set_aside(name, reason).await.map(drop)
            }
            Err(fault) => Err(fault),
        };
        if let Err(fault) = &discarded
            && *fault != Fault::Closed
        {
            warn!(journal = name, %fault, "can't delete the cache of a stored journal");
        }
        discarded.is_ok()
    }

    async fn set_aside(self: &Arc<Self>, name: &str, reason: String) -> Result<Verdict, Fault> {
        let (caches, journal, why) = (Arc::clone(&self.caches), name.to_owned(), reason.clone());
        let new_name = format!("{name}.{}", self.clock.now().0);
        let cache = new_name.clone();
        let moved = blocking(move || caches.set_aside(&journal, &new_name, &why)).await;
        moved.map_err(|error: io::Error| {
            Fault::Failed(format!(
                "its cache may be the only good copy ({reason}), and can't be set aside: {error}. Check the volume"
            ))
        })?;
        error!(
            journal = name,
            cache, reason, "has set a cache aside, because the store's copy is damaged or older"
        );
        self.list_set_aside(Vec::new()).await;
        Ok(Verdict::Replaceable)
    }

    /// A folder that can't be read may have the only copy of events too, and is listed. So `check` fails, and `retire`
    /// refuses. The caches of the `served` journals aren't searched for one.
    pub(crate) async fn list_set_aside(&self, served: Vec<String>) {
        let caches = Arc::clone(&self.caches);
        let folders = self.settings.caches.clone();
        let list = move || {
            // The leftovers have its error.
            let mut listed = caches.list_set_aside().unwrap_or_default();
            listed.extend(folders.unreadable(&served));
            listed
        };
        let listed = blocking(list).await;
        *self.set_aside.lock() = listed;
    }

    async fn inspect(&self, name: &str, cache: &Arc<Cache>) -> Result<Verdict, Fault> {
        if cache.is_empty || cache.mark == Some(Mark::Copy) {
            return Ok(Verdict::Replaceable);
        }
        let mut head = self.read_head(name).await?;
        loop {
            let data = DataFolder::of(&head.id);
            let inspection = Inspection {
                context: self,
                cache,
                head: &head,
                listed: self.client.list(data.name()).await,
                data,
            };
            let verdict = inspection.run().await;
            if verdict == Ok(Verdict::Replaceable) {
                return verdict;
            }
            // A holder deletes objects only after its head has named a newer checkpoint.
            let current = self.read_head(name).await?;
            if (&current.id, &current.checkpoint) == (&head.id, &head.checkpoint) {
                return verdict;
            }
            head = current;
        }
    }

    async fn read_head(&self, name: &str) -> Result<Head, Fault> {
        let object = self.download(&head_name(name), 0).await?;
        Head::parse(&object).map_err(Fault::Damaged)
    }
}

impl Inspection<'_> {
    async fn run(&self) -> Result<Verdict, Fault> {
        let position = match &self.cache.mark {
            Some(Mark::Held(position)) => Some(position),
            Some(Mark::Copy) | None => None,
        };
        if let Some(position) = position
            && self.is_older_than(position).await
        {
            let Position { epoch, commit, .. } = position;
            return Err(Fault::Damaged(format!(
                "the store's copy is older, and ends before commit {commit} of epoch {epoch}"
            )));
        }
        check_head_is_current(self.head, &self.data, &self.listed)?;
        let Some(id) = &self.head.checkpoint else {
            return Ok(Verdict::Replaceable);
        };
        let checkpoint = self.context.download_checkpoint(&self.data, id).await?;
        let marked = position.filter(|it| it.epoch == id.epoch);
        let last = marked.map_or(0, |it| it.commit).max(self.head.commit);
        let changed = self.read_commits(id.epoch, &checkpoint, last).await?;
        if !planted!(InspectionSkipsEnds) {
            self.check_ends(&checkpoint).await?;
        }
        self.check_blocks(&checkpoint, &changed).await
    }

    /// Returns whether the store's commits end before the marked one. A gap in front of their end is found afterwards.
    async fn is_older_than(&self, position: &Position) -> bool {
        let head = self.head;
        let epoch = head.checkpoint.as_ref().map_or(0, |it| it.epoch);
        if head.id != position.journal_id
            || epoch < position.epoch
            || (head.epoch == position.epoch && head.incarnation != position.incarnation)
        {
            return true;
        }
        if epoch == position.epoch {
            let listed = self.data.commit_sizes(epoch, &self.listed);
            let is_listed = listed.range(position.commit..).next().is_some();
            if head.commit >= position.commit || planted!(LaggingHeadMeansOlder) {
                return head.commit < position.commit;
            }
            let marked = self.data.commit(epoch, position.commit);
            let is_stored = |found: Option<Object>| found.is_some_and(|it| !it.bytes.is_empty());
            return !is_listed && !is_stored(self.context.client.get(&marked, 0).await);
        }
        // A successor has restored all commits in front of the epoch's seal, and no seal is ever deleted.
        let seals = self.listed.iter().filter(|it| it.bytes == 0);
        let mut seals = seals.filter_map(|it| self.data.parse(&it.name));
        if seals.any(|(epoch, number)| epoch == position.epoch && number > Some(position.commit)) {
            return false;
        }
        let next = self.data.commit(position.epoch, position.commit + 1);
        !planted!(LaterEpochMeansNewer) && self.context.client.get(&next, 0).await.is_none()
    }

    /// Decodes the commits behind the checkpoint, at least up to `last`. Returns the paths whose blocks a replay of
    /// them may need.
    async fn read_commits(
        &self,
        epoch: u64,
        checkpoint: &Checkpoint,
        last: u64,
    ) -> Result<BTreeSet<String>, Fault> {
        let sizes = self.data.commit_sizes(epoch, &self.listed);
        let last = last.max(sizes.keys().next_back().copied().unwrap_or(0));
        let reads = (checkpoint.commit + 1..=last).map(|number| {
            let bytes = sizes.get(&number).copied().unwrap_or(0);
            self.read_commit(self.data.commit(epoch, number), bytes, checkpoint)
        });
        let reads = stream::iter(reads).buffer_unordered(PARALLEL_REQUESTS);
        reads.try_concat().await
    }

    async fn read_commit(
        &self,
        name: String,
        bytes: u64,
        checkpoint: &Checkpoint,
    ) -> Result<BTreeSet<String>, Fault> {
        let _memory = self.context.reserve(bytes).await;
        let object = self.context.download(&name, bytes).await?;
        let commit = self.context.keys().decrypt(&name, object);
        let commit = commit.map_err(Fault::Damaged)?;
        let mut changes = decode(&name, &commit)?;
        if !older_formats::may_append_to_blocks(self.head) {
            changes.retain(|(path, change)| !checkpoint.is_behind_blocks(path, *change));
        }
        Ok(changes
            .into_iter()
            .map(|(path, _)| path.to_owned())
            .collect())
    }

    /// The cache can't stand in for them, as it can't for a commit. A restore would delete their only other copy.
    async fn check_ends(&self, checkpoint: &Checkpoint) -> Result<(), Fault> {
        for group in checkpoint.ends.chunks(ENDS_AT_ONCE) {
            drop(self.context.download_ends(&self.data, group).await?);
        }
        Ok(())
    }

    async fn check_blocks(
        &self,
        checkpoint: &Checkpoint,
        changed_paths: &BTreeSet<String>,
    ) -> Result<Verdict, Fault> {
        let sizes: BTreeMap<_, _> = self.listed.iter().map(Listed::as_pair).collect();
        let mut verdict = Verdict::Replaceable;
        for placed in checkpoint.placed_blocks(self.context.sizes.block_bytes) {
            let name = self.data.block(&placed.block);
            let (block, len) = (&placed.block, placed.plain_bytes());
            if self.context.has_block(&name, block, len, &sizes).await {
                continue;
            }
            let is_restored = Area::Journal.file_at(&placed.path).is_some()
                || changed_paths.contains(&placed.path);
            let cache = Arc::clone(self.cache);
            if blocking(move || cache.has(&placed)).await {
                verdict = Verdict::HasOnlyCopyOf(name);
            } else if is_restored {
                return Err(Fault::Damaged(format!("{name} is missing")));
            }
        }
        Ok(verdict)
    }
}

impl Cache {
    fn open(context: &Context, journal: &str) -> Self {
        let open = |area| Some((area, context.caches.open(journal, area).ok()?));
        let areas: Vec<_> = Area::ALL.into_iter().filter_map(open).collect();
        let is_empty = |disk: &dyn Disk| {
            disk.list()
                .is_ok_and(|it| it.iter().all(|it| it == LOCK_FILE))
        };
        let empty_areas = areas.iter().filter(|(_, disk)| is_empty(disk.as_ref()));
        let of_journal = areas.iter().find(|(area, _)| *area == Area::Journal);
        Self {
            mark: of_journal.and_then(|(_, disk)| Mark::read(disk.as_ref())),
            is_empty: empty_areas.count() == Area::ALL.len(),
            areas,
        }
    }

    fn has(&self, placed: &PlacedBlock) -> bool {
        let mut areas = self.areas.iter();
        let file = areas.find_map(|(area, disk)| disk.open(area.file_at(&placed.path)?).ok());
        file.is_some_and(|file| Volume::read_block(file.as_ref(), placed).is_some())
    }
}
