//! Opens the history's folder, and checks that its files are of this format and of this journal.

use std::{collections::HashSet, io, sync::Arc};

use tracing::warn;

use crate::names::{ATTEMPTS_FORMAT, FORMAT, FileName};
use base::{LogId, disk::Disk};
use journal::wal::history::Codec;

/// Has a file while it is rewritten. The name is that of attempts without events, which every release's start deletes.
const TEMPORARY_FILE: &str = "rewritten-0-0-0-0.attempts";

#[derive(Clone, Debug)]
pub(crate) struct Folder {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) codec: Codec,
}

impl Folder {
    /// Returns the folder, and the names of its files with their sizes. All are deleted if `max_bytes` is 0, or if they
    /// come from another journal, whose positions would mix with this one's.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        own_log: LogId,
        max_bytes: u64,
    ) -> io::Result<(Self, Vec<(FileName, u64)>)> {
        let names = disk.list()?;
        let mut names: Vec<_> = names.iter().filter_map(|it| FileName::parse(it)).collect();
        let mut own_salt = None;
        for name in &names {
            match name {
                FileName::Format { format, .. } if *format != FORMAT => {
                    let why = format!(
                        "its files have format {format}, and this release knows only {FORMAT}: upgrade the gateway"
                    );
                    return Err(io::Error::other(why));
                }
                FileName::AttemptsFormat { format, .. } if *format != ATTEMPTS_FORMAT => {
                    let why = format!(
                        "its attempts have format {format}, and this release knows only {ATTEMPTS_FORMAT}: upgrade the gateway"
                    );
                    return Err(io::Error::other(why));
                }
                FileName::Format { log, salt, .. } if *log == own_log => own_salt = Some(*salt),
                FileName::Format { .. }
                | FileName::Since(..)
                | FileName::Lineage(..)
                | FileName::Events(..)
                | FileName::AttemptsFormat { .. }
                | FileName::Attempts(..) => {}
            }
        }
        let own_salt = own_salt.filter(|_| max_bytes > 0);
        let salt = own_salt.unwrap_or_else(rand::random);
        let codec = Codec::new(salt);
        let folder = Self { disk, codec };
        if own_salt.is_none() {
            if names.len() > 1 {
                warn!("deleting the history: it is turned off, or belongs to another journal");
            }
            names.drain(..).try_for_each(|name| folder.remove(&name))?;
            let (format, log) = (FORMAT, own_log);
            folder.create_empty(&FileName::Format { format, log, salt })?;
        }
        // A release without attempts deletes files of events, and leaves their attempts behind.
        let all: HashSet<_> = names.iter().map(ToString::to_string).collect();
        let is_orphan = |name: &mut FileName| {
            let name = name.to_string();
            name.strip_suffix(".attempts")
                .is_some_and(|events| !all.contains(events))
        };
        for orphan in names.extract_if(.., is_orphan) {
            folder.remove(&orphan)?;
        }
        let with_len = |name: FileName| {
            let len = folder.disk.open(&name.to_string())?.len()?;
            Ok((name, len))
        };
        let names = names.into_iter().map(with_len).collect::<io::Result<_>>()?;
        Ok((folder, names))
    }

    pub(super) fn create_empty(&self, name: &FileName) -> io::Result<()> {
        self.disk.create(&name.to_string(), 0)?;
        self.disk.sync_dir()
    }

    /// Replaces a file atomically by what `change` makes of it, and returns its new size.
    pub(super) fn rewrite(
        &self,
        name: &FileName,
        change: impl FnOnce(&[u8]) -> Vec<u8>,
    ) -> io::Result<u64> {
        let name = name.to_string();
        let file = self.disk.open(&name)?;
        let mut old = vec![0; usize::try_from(file.len()?).map_err(io::Error::other)?];
        if file.read_at(0, &mut old)? < old.len() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let new = change(&old);
        if new != old {
            self.remove_named(TEMPORARY_FILE)?;
            let temporary = self.disk.create(TEMPORARY_FILE, 0)?;
            if let Err(error) = temporary.write_at(0, &new).and_then(|()| temporary.sync()) {
                self.remove_named(TEMPORARY_FILE)?;
                return Err(error);
            }
            self.disk.rename(TEMPORARY_FILE, &name)?;
        }
        Ok(new.len() as u64)
    }

    /// Removes a file, unless somebody else has done so.
    pub(super) fn remove(&self, name: &FileName) -> io::Result<()> {
        self.remove_named(&name.to_string())
    }

    fn remove_named(&self, name: &str) -> io::Result<()> {
        match self.disk.remove(name) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}
