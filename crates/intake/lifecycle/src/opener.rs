//! Reads a journal's files, and starts what writes them. It is the one step that a simulation does in another way.

use std::{fmt, sync::Arc};

use futures::{FutureExt as _, future::BoxFuture};

use crate::OpenError;
use base::time::Clock;
use journal::wal::{Options, Wal};
use store::JournalFiles;

pub trait Opener: Send + Sync + fmt::Debug {
    fn open(
        &self,
        files: JournalFiles,
        options: Options,
        clock: Arc<dyn Clock>,
    ) -> BoxFuture<'_, Result<Arc<Wal>, OpenError>>;
}

/// Gives each journal a thread that writes it.
#[derive(Clone, Copy, Debug)]
pub struct ThreadOpener;

impl Opener for ThreadOpener {
    fn open(
        &self,
        files: JournalFiles,
        options: Options,
        clock: Arc<dyn Clock>,
    ) -> BoxFuture<'_, Result<Arc<Wal>, OpenError>> {
        // Opening reads all files, which would block other tasks for long.
        let opening = base::blocking::run(move || match files {
            JournalFiles::Folder(path) => Wal::open(&path, options, clock),
            JournalFiles::Stored(held) => Wal::open_disk(held.journal_disk, options, clock),
        });
        async { Ok(opening.await??) }.boxed()
    }
}
