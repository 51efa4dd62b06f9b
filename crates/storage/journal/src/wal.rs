//! Implements a gateway's journal as a log of files (segments). One sync, the group commit, makes many events durable.
//!
//! ```text
//!  append ─▶ stage ─▶ engine: write, sync, apply ─▶ answer        the committer, one thread
//!                        │                 └─▶ index ─▶ fetch     a function of the entries alone
//!                        └─▶ trim: copy what is live, remove the oldest segment
//! ```
//!
//! - `format` says how segments, batches and entries lie on disk, `entry` what entries contain.
//! - `scan` and `recover` read a log at start; `base::disk` gives access to the files, real or
//!   simulated.
//! - `id_files` keeps the ids of finished events beside the segments, where the disk allows that.
//! - `port` joins all of this to the traits that an engine implements.
//! - `history` lends the encoding of events to the history's files, which lie outside the journal.
//! - `subscription` serves a core the buckets that it has claimed; `claims` moves buckets between
//!   cores.
//! - `stage` collects what waits for the next commit, `engine` makes it durable, and `apply` then
//!   updates the index and answers those who wait.

mod append;
mod apply;
mod batch;
mod cache;
mod claims;
mod commit_result;
mod committer;
mod compaction;
mod engine;
mod entry;
mod erasure_locks;
mod fan_out;
mod format;
pub mod history;
mod id_files;
mod in_order;
mod index;
mod memory;
mod notes_file;
mod options;
mod port;
mod purge;
mod read;
mod recover;
mod scan;
#[cfg(feature = "testing")]
mod search_for_tests;
mod segments;
mod sharing;
#[cfg(feature = "testing")]
pub mod simulated;
mod stage;
mod stats;
mod subscription;
mod times;
mod trim;
mod wait;

use std::{
    fmt,
    path::Path,
    sync::{Arc, Mutex},
    thread::{self, JoinHandle},
};

use tokio_util::sync::CancellationToken;

use self::{
    disk::{OpenDirError, RealDisk},
    engine::{Engine, lock},
    format::EntryKind,
    recover::CURRENT_SPEC_FLAG,
    stage::Effect,
};
use super::{AppendError, IngestorUid, LogId, SpecDigest};
use base::{disk, time::Clock};

pub use entry::{CompressedBody, StoredEvent};
#[cfg(feature = "testing")]
pub use options::Mutant;
pub use options::{Durability, Options, OptionsError};
pub use purge::{PurgeLimit, PurgeStep};
pub use recover::RecoverError;
#[cfg(feature = "testing")]
pub use search_for_tests::compressed_bodies_in;
pub use stage::shares::COMMIT_SHARE_BYTES;

/// An open journal. Dropping it syncs what waits to be written, and releases its directory.
pub struct Wal {
    engine: Arc<Engine>,
    committer: Mutex<Option<JoinHandle<()>>>,
    panicked: CancellationToken,
}

impl fmt::Debug for Wal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wal")
            .field("log", &self.engine.log_id)
            .finish_non_exhaustive()
    }
}

/// Error of a journal that can't be opened. Nothing in its files was changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The journal's directory can't be used.
    #[error(transparent)]
    Dir(#[from] OpenDirError),
    /// The files in the directory can't be read as a journal.
    #[error("cannot read the journal")]
    Recover(#[from] RecoverError),
    #[error("cannot start the journal's committer")]
    Thread(#[source] std::io::Error),
}

impl Wal {
    /// Opens the journal in `dir`, which is created if it is missing. This blocks while it reads the whole journal.
    ///
    /// # Errors
    /// The options contradict each other, another process uses the directory, or the journal can't be read.
    pub fn open(
        dir: &Path,
        options: Options,
        clock: Arc<dyn Clock>,
    ) -> Result<Arc<Self>, OpenError> {
        options.validate()?;
        Self::open_disk(Arc::new(RealDisk::open(dir)?), options, clock)
    }

    /// Opens the journal on `disk`, or begins a new one there. This blocks while it reads the whole journal.
    ///
    /// # Errors
    /// The options contradict each other, or the journal can't be read.
    pub fn open_disk(
        disk: Arc<dyn disk::Disk>,
        options: Options,
        clock: Arc<dyn Clock>,
    ) -> Result<Arc<Self>, OpenError> {
        options.validate()?;
        let new_identity = (LogId(rand::random()), rand::random());
        let recovered = recover::recover(disk.as_ref(), &options, clock.now(), new_identity)?;
        Self::start(Engine::new(disk, options, clock, recovered))
    }

    /// Opens the journal on any disk, also a simulated one, with a thread that writes and syncs.
    ///
    /// # Errors
    /// The journal can't be opened, for the reasons that [`Wal::open`] names.
    #[cfg(feature = "testing")]
    pub fn open_on(
        disk: Arc<dyn disk::Disk>,
        options: Options,
        clock: Arc<dyn Clock>,
        seed: u64,
    ) -> Result<Arc<Self>, OpenError> {
        Self::start(Self::engine_on(disk, options, clock, seed)?)
    }

    /// Opens the journal on any disk, without a writer thread. Only [`Wal::step`] writes, so a test is repeatable.
    ///
    /// # Errors
    /// The journal can't be opened, for the reasons that [`Wal::open`] names.
    #[cfg(feature = "testing")]
    pub fn open_manual(
        disk: Arc<dyn disk::Disk>,
        options: Options,
        clock: Arc<dyn Clock>,
        seed: u64,
    ) -> Result<Arc<Self>, OpenError> {
        let engine = Arc::new(Self::engine_on(disk, options, clock, seed)?);
        Ok(Arc::new(Self {
            engine,
            committer: Mutex::new(None),
            panicked: CancellationToken::new(),
        }))
    }

    /// Reads the journal on `disk`. If there is none, `seed` determines the id and the salt of the new one.
    #[cfg(feature = "testing")]
    fn engine_on(
        disk: Arc<dyn disk::Disk>,
        options: Options,
        clock: Arc<dyn Clock>,
        seed: u64,
    ) -> Result<Engine, OpenError> {
        options.validate()?;
        // The log's id is the seed's low half. The salt only has to follow from the seed.
        let new_identity = (
            LogId(u32::try_from(seed & u64::from(u32::MAX)).unwrap_or_default()),
            seed ^ 0x5eed_5eed_5eed_5eed,
        );
        let recovered = recover::recover(disk.as_ref(), &options, clock.now(), new_identity)?;
        Ok(Engine::new(disk, options, clock, recovered))
    }

    /// Writes and syncs all that callers wait for, in one group commit. Returns false when nothing is left to do.
    #[cfg(feature = "testing")]
    pub fn step(&self) -> bool {
        self.engine.commit_round() == engine::NextStep::Again
    }

    /// Starts the thread that writes the journal.
    fn start(engine: Engine) -> Result<Arc<Self>, OpenError> {
        let engine = Arc::new(engine);
        let thread_engine = Arc::clone(&engine);
        let panicked = CancellationToken::new();
        let on_panic = panicked.clone();
        let thread = thread::Builder::new()
            .name("journal".to_owned())
            .spawn(move || committer::run(&thread_engine, &on_panic))
            .map_err(OpenError::Thread)?;
        Ok(Arc::new(Self {
            engine,
            committer: Mutex::new(Some(thread)),
            panicked,
        }))
    }

    /// Returns a token that is cancelled when the thread that writes the journal has panicked. From then on nothing
    /// can be made durable: the journal is closed, and events that waited to be written have failed.
    #[must_use]
    pub fn broken(&self) -> CancellationToken {
        self.panicked.clone()
    }

    /// Closes the journal and waits for the thread that writes it, which takes one group commit at most.
    /// Subscriptions that still exist find the journal closed.
    fn stop(&self) {
        let mut state = self.engine.state();
        state.close();
        self.engine.wake_committer(&mut state);
        drop(state);
        let committer = lock(&self.committer).take();
        committer::finish(&self.engine, committer);
        self.engine.disk.release();
    }

    /// Stores a decision spec durably and puts it in force for the Ingestor, unless it is in force already.
    async fn store_spec(
        &self,
        ingestor: IngestorUid,
        text: Arc<str>,
    ) -> Result<SpecDigest, AppendError> {
        let digest = SpecDigest::of(&text);
        let size = text.len() + ingestor.0.len();
        let limit = self.engine.options.record_bytes;
        if size > limit {
            return Err(AppendError::TooLarge { size, limit });
        }
        let commit = {
            let mut state = self.engine.state();
            state.check_accepting()?;
            let in_force = state.spec_in_force(&ingestor);
            if in_force.is_some_and(|spec| spec.digest == digest) {
                return Ok(digest);
            }
            let ingestor_id = state.index.intern_ingestor(&ingestor);
            let mut payload = Vec::new();
            entry::put_spec(&mut payload, &ingestor, &text);
            let effect = Effect::Spec {
                ingestor: ingestor_id,
                digest,
                text,
            };
            self.engine.stage_control(
                &mut state,
                EntryKind::Spec,
                CURRENT_SPEC_FLAG,
                &payload,
                effect,
            )
        };
        commit.wait().await?;
        Ok(digest)
    }

    /// Stores durably that an Ingestor and its forward queues were deleted, unless the journal knows that already.
    async fn forget_ingestor(&self, ingestor: IngestorUid) -> Result<(), AppendError> {
        let mut commit = None;
        {
            let mut state = self.engine.state();
            state.check_accepting()?;
            let Some(ingestor_id) = state.index.ingestor_id(&ingestor) else {
                return Ok(());
            };
            // The Ingestor comes last: if a crash cuts the write, the next start finds it and repeats all.
            let mut ids = state.index.forward_queues_of(ingestor_id).to_vec();
            ids.push(ingestor_id);
            for id in ids {
                let known = state.index.ingestor(id).filter(|known| !known.is_deleted);
                let Some(uid) = known.map(|known| known.uid.clone()) else {
                    continue;
                };
                let (kind, effect) = (EntryKind::Deletion, Effect::Deletion { ingestor: id });
                let payload = uid.0.as_bytes();
                commit = Some(
                    self.engine
                        .stage_control(&mut state, kind, 0, payload, effect),
                );
            }
        }
        match commit {
            Some(commit) => Ok(commit.wait().await?),
            None => Ok(()),
        }
    }
}

impl Drop for Wal {
    fn drop(&mut self) {
        self.stop();
    }
}
