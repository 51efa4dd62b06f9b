//! Has the files of one held journal. It applies each change to the cache, and notes it for the next commit.
//!
//! Locks are taken in this order: `directory` or a file's `content`, `gate`, `state`, a file's `meta`. Only the first
//! three are held during I/O, so async code may take the last two.

mod blocks;
mod ends;
mod eviction;

use std::{
    collections::BTreeMap,
    fmt, io,
    sync::{Arc, OnceLock, atomic::AtomicU64},
    time::Instant,
};

use base::disk::{Disk, DiskFile, Repeat};
use parking_lot::{Condvar, Mutex, RwLock, RwLockReadGuard};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::{
    Lease,
    cache::{Area, LOCK_FILE},
    commits::Backlog,
    compression::Encoding,
    context::{Context, blocking},
    file::Layout,
    format::{DataFolder, FileChange, StoredFile},
    head::Head,
    inspection::Verdict,
    mark::{MARK_FILE, Mark, Position},
};

/// Why a volume takes no more changes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Fault {
    #[error("this gateway has closed the journal")]
    Closed,
    #[error("another gateway has taken the journal")]
    Fenced,
    #[error(
        "its data in the store is damaged: {0}. Put an undamaged copy back, and check that no lifecycle rule deletes objects"
    )]
    Damaged(String),
    #[error(
        "its cache on this gateway's disk has failed: {0}. Check the volume and its free space"
    )]
    Cache(String),
    #[error("this gateway can't run it: {0}")]
    Failed(String),
}

impl From<io::Error> for Fault {
    fn from(error: io::Error) -> Self {
        error
            .downcast()
            .unwrap_or_else(|error| Self::Cache(error.to_string()))
    }
}

impl From<Fault> for io::Error {
    fn from(fault: Fault) -> Self {
        Self::other(fault)
    }
}

/// One file, whatever its path is or becomes.
#[derive(Debug)]
pub(crate) struct Node {
    /// Held from a change of the cached bytes until it is noted, and while a checkpoint reads them.
    pub(crate) content: Mutex<()>,
    pub(crate) meta: Mutex<Meta>,
}

#[derive(Debug)]
pub(crate) struct Meta {
    /// `None`: the file was removed, and only open handles still reach it.
    path: Option<String>,
    pub(crate) layout: Layout,
    /// Keeps a file with changed blocks open for the checkpoint, which must reach it after a removal, and learn of
    /// failed writes. Thousands of files may have an end, so those are kept open only once they are removed.
    pub(crate) changed_through: Option<Arc<dyn DiskFile>>,
    opened_at: Option<Instant>,
    /// True if a block was found in the cache, so that nothing shows that the store still has it.
    may_be_only_copy: bool,
}

impl Meta {
    fn note_removal(&mut self, kept_open: Option<Arc<dyn DiskFile>>) {
        self.path = None;
        self.changed_through = self.changed_through.take().or(kept_open);
    }
}

#[derive(Clone, Debug)]
pub(crate) struct OpenFile {
    pub(crate) node: Arc<Node>,
    pub(crate) cached: Arc<dyn DiskFile>,
}

/// The files and the changes that lead to them, under one lock, so that a checkpoint can match a commit.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) files: BTreeMap<String, Arc<Node>>,
    pub(crate) backlog: Backlog,
}

pub(crate) struct Volume {
    pub(crate) context: Arc<Context>,
    pub(crate) data: DataFolder,
    pub(crate) epoch: u64,
    pub(crate) encoding: Encoding,
    pub(crate) lease: Lease,
    /// Bytes of all blocks and commits that were read, and of all blocks and checkpoints that were written.
    pub(crate) downloaded_bytes: AtomicU64,
    pub(crate) checkpoint_bytes: AtomicU64,
    /// Where this epoch begins, and the open mark once the cache is this epoch's.
    pub(crate) start: Position,
    pub(crate) mark: OnceLock<Arc<dyn DiskFile>>,
    pub(crate) journal_cache: Arc<dyn Disk>,
    history_cache: Arc<dyn Disk>,
    is_adopted: bool,
    /// Held while a path is looked up or changed, so that `files` and the cache agree.
    directory: Mutex<()>,
    /// Read-locked by each use of the cache, so that [`Volume::close`] can wait for the last.
    gate: RwLock<()>,
    pub(crate) state: Mutex<State>,
    /// Wakes the task that commits.
    pub(crate) work: Notify,
    /// These wake the threads and the tasks that wait for a commit.
    pub(crate) progress_for_threads: Condvar,
    pub(crate) progress_for_tasks: Notify,
    fault: OnceLock<Fault>,
    aborted: CancellationToken,
}

impl fmt::Debug for Volume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Volume")
            .field("data", &self.data)
            .field("epoch", &self.epoch)
            .finish_non_exhaustive()
    }
}

impl Volume {
    /// Opens the cache of the journal `name`, on which [`Context::protect_cache`] has given its `verdict`. The volume
    /// has no files until it is restored.
    pub(crate) async fn open(
        context: &Arc<Context>,
        name: &str,
        head: &Head,
        lease: Lease,
        verdict: Verdict,
    ) -> Result<Arc<Self>, Fault> {
        let is_adopted = name != context.settings.own_journal;
        let (caches, name) = (Arc::clone(&context.caches), name.to_owned());
        let open_both = move || {
            let journal = caches.open(&name, Area::Journal)?;
            let history = caches.open(&name, Area::History)?;
            if verdict == Verdict::Replaceable {
                Mark::Copy.write_to(journal.as_ref())?;
                // Its blocks are checked only when they are read, so it could keep what another holder has erased.
                for file in history.list()?.iter().filter(|it| *it != LOCK_FILE) {
                    history.remove(file)?;
                }
            }
            io::Result::Ok((journal, history))
        };
        let (journal_cache, history_cache) = blocking(open_both).await?;
        Ok(Arc::new(Self {
            context: Arc::clone(context),
            data: DataFolder::of(&head.id),
            epoch: head.epoch,
            encoding: Encoding::of(context.settings.compresses),
            lease,
            downloaded_bytes: AtomicU64::default(),
            checkpoint_bytes: AtomicU64::default(),
            start: Position {
                journal_id: head.id.clone(),
                epoch: head.epoch,
                incarnation: head.incarnation.clone(),
                lock_id: context.settings.lock_id.clone(),
                commit: 0,
            },
            mark: OnceLock::new(),
            journal_cache,
            history_cache,
            is_adopted,
            directory: Mutex::default(),
            gate: RwLock::default(),
            state: Mutex::default(),
            work: Notify::new(),
            progress_for_threads: Condvar::new(),
            progress_for_tasks: Notify::new(),
            fault: OnceLock::new(),
            aborted: CancellationToken::new(),
        }))
    }

    /// Ends the lease, and makes all calls fail, also those that wait. The first fault stays, and is returned.
    pub(crate) fn abort(&self, fault: Fault) -> Fault {
        // First, so that nobody sees a write fail while the lease lasts.
        self.lease.end();
        let first = self.fault.get_or_init(|| fault).clone();
        self.aborted.cancel();
        // With the lock, no thread is between its look at the fault and its sleep.
        let _state = self.state.lock();
        self.progress_for_threads.notify_all();
        first
    }

    pub(crate) fn check(&self) -> Result<(), Fault> {
        self.fault.get().cloned().map_or(Ok(()), Err)
    }

    pub(crate) async fn aborted(&self) -> Fault {
        self.aborted.cancelled().await;
        self.abort(Fault::Closed)
    }

    /// Runs `work` until it ends or the volume is aborted.
    pub(crate) async fn unless_aborted<T>(
        &self,
        work: impl Future<Output = Result<T, Fault>>,
    ) -> Result<T, Fault> {
        tokio::select! {
            biased;
            fault = self.aborted() => Err(fault),
            result = work => result,
        }
    }

    /// Aborts the volume, and waits until nothing uses its cache. Then another volume may open that.
    pub(crate) async fn close(self: &Arc<Self>) {
        self.abort(Fault::Closed);
        self.context.client.forget_deletions_in(self.data.name());
        let volume = Arc::clone(self);
        blocking(move || {
            let _alone = volume.gate.write();
            volume.journal_cache.release();
            volume.history_cache.release();
            *volume.state.lock() = State::default();
        })
        .await;
    }

    /// Must be held during each use of the cache, and only once.
    pub(crate) fn enter(&self) -> Result<RwLockReadGuard<'_, ()>, Fault> {
        let guard = self.gate.read();
        self.check().map(|()| guard)
    }

    /// Gives the cache up after an error that leaves it different from the commits. A checkpoint would upload that.
    pub(crate) fn distrust_cache(&self, error: io::Error) -> Fault {
        self.abort(error.into())
    }

    pub(crate) fn names(&self, area: Area) -> Vec<String> {
        let state = self.state.lock();
        let names = state.files.keys().filter_map(|path| area.file_at(path));
        names.map(str::to_owned).collect()
    }

    /// Begins with the files of a checkpoint, all blocks unchecked. The cache's other files and bytes are deleted:
    /// they may never have been committed.
    pub(crate) fn lay_out(&self, files: &BTreeMap<String, StoredFile>) -> Result<(), Fault> {
        let _entered = self.enter()?;
        for area in Area::ALL {
            for name in self.cache(area).list()? {
                if ![LOCK_FILE, MARK_FILE].contains(&name.as_str())
                    && !files.contains_key(&area.path(&name))
                {
                    self.cache(area).remove(&name)?;
                }
            }
        }
        for (path, file) in files {
            let layout = Layout::stored(self.context.sizes.block_bytes, file);
            let layout = layout.ok_or_else(|| Fault::Damaged(format!("{path} lacks blocks")))?;
            let (cache, name) = self.locate(path)?;
            let cached = match cache.open(name) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => cache.create(name, 0)?,
                opened => opened?,
            };
            if cached.len()? > file.length {
                cached.truncate(file.length)?;
            }
            let node = Self::new_node(path, layout);
            self.state.lock().files.insert(path.clone(), node);
        }
        Ok(())
    }

    pub(crate) fn create(&self, path: &str, allocate: u64) -> io::Result<OpenFile> {
        let _directory = self.directory.lock();
        let _entered = self.enter()?;
        if self.node(path).is_ok() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let (cache, name) = self.locate(path)?;
        let cached = self.expect_in_cache(cache.create(name, allocate))?;
        let node = Self::new_node(path, Layout::empty(self.context.sizes.block_bytes));
        let mut state = self.state.lock();
        state.files.insert(path.to_owned(), Arc::clone(&node));
        self.note(&mut state.backlog, path, FileChange::Create);
        Ok(OpenFile { node, cached })
    }

    pub(crate) fn open_file(&self, path: &str) -> io::Result<OpenFile> {
        let _directory = self.directory.lock();
        let _entered = self.enter()?;
        let node = self.node(path)?;
        let (cache, name) = self.locate(path)?;
        let cached = self.expect_in_cache(cache.open(name))?;
        node.meta.lock().opened_at = Some(self.context.now());
        Ok(OpenFile { node, cached })
    }

    /// Renames a file within its area.
    pub(crate) fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let _directory = self.directory.lock();
        let _entered = self.enter()?;
        let node = self.node(from)?;
        let (cache, name) = self.locate(from)?;
        let kept_open = self.open_before_removal(to)?;
        self.expect_in_cache(cache.rename(name, self.locate(to)?.1))?;
        let mut state = self.state.lock();
        state.files.remove(from);
        if let Some(replaced) = state.files.insert(to.to_owned(), Arc::clone(&node)) {
            replaced.meta.lock().note_removal(kept_open);
        }
        node.meta.lock().path = Some(to.to_owned());
        self.note(&mut state.backlog, from, FileChange::Rename { to });
        Ok(())
    }

    pub(crate) fn remove(&self, path: &str) -> io::Result<()> {
        let _directory = self.directory.lock();
        let _entered = self.enter()?;
        let node = self.node(path)?;
        let (cache, name) = self.locate(path)?;
        let kept_open = self.open_before_removal(path)?;
        self.expect_in_cache(cache.remove(name))?;
        let mut state = self.state.lock();
        state.files.remove(path);
        node.meta.lock().note_removal(kept_open);
        self.note(&mut state.backlog, path, FileChange::Remove);
        Ok(())
    }

    /// Writes to a file. The blocks that this needs must have been loaded.
    pub(crate) fn write(
        &self,
        file: &OpenFile,
        offset: u64,
        bytes: &[u8],
        repeats: &[Repeat],
    ) -> io::Result<()> {
        let _content = file.node.content.lock();
        let _entered = self.enter()?;
        if bytes.is_empty() {
            return Ok(());
        }
        let length = file.node.meta.lock().layout.length();
        if offset != length {
            self.move_end_into_blocks(file)?;
        }
        if offset > length {
            // The gap must have zeros, and not what a failed write has left.
            file.cached.truncate(length)?;
        }
        match file.cached.write_at(offset, bytes) {
            Ok(()) => {}
            Err(error) if offset < length => return Err(self.distrust_cache(error).into()),
            Err(error) => return Err(error),
        }
        let change = FileChange::Write { offset, bytes };
        self.note_content(file, change, repeats, |layout| {
            layout.note_write(offset, bytes);
        });
        Ok(())
    }

    /// Sets a file's length. The blocks that this needs must have been loaded.
    pub(crate) fn truncate(&self, file: &OpenFile, length: u64) -> io::Result<()> {
        let _content = file.node.content.lock();
        let _entered = self.enter()?;
        self.move_end_into_blocks(file)?;
        let kept = length.min(file.node.meta.lock().layout.length());
        (file.cached.truncate(kept))
            .and_then(|()| file.cached.truncate(length))
            .map_err(|error| self.distrust_cache(error))?;
        self.note_content(file, FileChange::Truncate { length }, &[], |layout| {
            layout.note_truncation(length);
        });
        Ok(())
    }

    fn note_content(
        &self,
        file: &OpenFile,
        change: FileChange<'_>,
        repeats: &[Repeat],
        apply: impl FnOnce(&mut Layout),
    ) {
        let mut state = self.state.lock();
        let mut meta = file.node.meta.lock();
        apply(&mut meta.layout);
        let has_changed_blocks = meta.layout.end_bytes() == 0;
        if has_changed_blocks {
            meta.changed_through
                .get_or_insert_with(|| Arc::clone(&file.cached));
        }
        if let Some(path) = &meta.path {
            self.note_with_repeats(&mut state.backlog, path, change, repeats);
        }
    }

    /// Passes the result of a call on, unless it shows that somebody else changes the cache's folder.
    fn expect_in_cache<T>(&self, result: io::Result<T>) -> io::Result<T> {
        use io::ErrorKind::{AlreadyExists, NotFound};
        match result {
            Err(error) if matches!(error.kind(), NotFound | AlreadyExists) => {
                Err(self.distrust_cache(error).into())
            }
            result => result,
        }
    }

    pub(crate) fn node(&self, path: &str) -> io::Result<Arc<Node>> {
        let node = self.state.lock().files.get(path).cloned();
        node.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    fn cache(&self, area: Area) -> &dyn Disk {
        match area {
            Area::Journal => self.journal_cache.as_ref(),
            Area::History => self.history_cache.as_ref(),
        }
    }

    fn locate<'a>(&self, path: &'a str) -> Result<(&dyn Disk, &'a str), Fault> {
        let in_area = |area: Area| Some((self.cache(area), area.file_at(path)?));
        let found = Area::ALL.into_iter().find_map(in_area);
        let found = found.filter(|(_, name)| !name.contains('/'));
        found.ok_or_else(|| Fault::Damaged(format!("{path} is no file of a journal")))
    }

    fn new_node(path: &str, layout: Layout) -> Arc<Node> {
        let has_end = Area::History.file_at(path).is_some();
        Arc::new(Node {
            content: Mutex::default(),
            meta: Mutex::new(Meta {
                path: Some(path.to_owned()),
                layout: layout.with_end(has_end),
                changed_through: None,
                opened_at: None,
                may_be_only_copy: false,
            }),
        })
    }
}
