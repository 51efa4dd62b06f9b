//! Manages the folders in which journals are cached: `NAME/journal/` and `NAME/history/`.

use std::{error::Error as _, fs, io, path::PathBuf, sync::Arc};

use base::disk::{Disk, RealDisk};

use crate::head::DiskSpace;

base::with_names! {
    /// One of the two folders of a stored journal.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(crate) enum Area: name {
        Journal = "journal",
        History = "history",
    }
}

impl Area {
    pub(crate) fn path(self, file: &str) -> String {
        format!("{}/{file}", self.name())
    }

    /// Returns the file's name if `path` is in this area.
    pub(crate) fn file_at(self, path: &str) -> Option<&str> {
        path.strip_prefix(self.name())?.strip_prefix('/')
    }
}

/// The caches of one gateway. The simulation has them in memory.
pub(crate) trait Caches: Send + Sync + 'static {
    /// Opens a folder, which is created if it is missing.
    fn open(&self, journal: &str, area: Area) -> io::Result<Arc<dyn Disk>>;
    fn exists(&self, journal: &str) -> bool;
    fn remove(&self, journal: &str) -> io::Result<()>;
    /// Returns the space of the disk, on which what is cached of `journal` counts as free.
    fn space_for(&self, journal: &str) -> io::Result<DiskSpace>;
}

pub(crate) struct CacheDir(pub(crate) PathBuf);

impl Caches for CacheDir {
    fn open(&self, journal: &str, area: Area) -> io::Result<Arc<dyn Disk>> {
        match RealDisk::open(&self.0.join(journal).join(area.name())) {
            Ok(disk) => Ok(Arc::new(disk)),
            Err(error) => Err(io::Error::other(match error.source() {
                Some(source) => format!("{error}: {source}"),
                None => error.to_string(),
            })),
        }
    }

    fn exists(&self, journal: &str) -> bool {
        self.0.join(journal).is_dir()
    }

    fn remove(&self, journal: &str) -> io::Result<()> {
        match fs::remove_dir_all(self.0.join(journal)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    fn space_for(&self, journal: &str) -> io::Result<DiskSpace> {
        let existing = self.0.ancestors().find(|dir| dir.is_dir());
        let disk = rustix::fs::statvfs(existing.unwrap_or_else(|| ".".as_ref()))?;
        let files = fs::read_dir(self.0.join(journal).join(Area::Journal.name()));
        let sizes = files.into_iter().flatten().flatten();
        let cached: u64 = sizes.filter_map(|it| Some(it.metadata().ok()?.len())).sum();
        // As for `df`, blocks that are reserved for others don't count.
        let usable = disk.f_blocks.saturating_sub(disk.f_bfree) + disk.f_bavail;
        Ok(DiskSpace {
            total: usable.saturating_mul(disk.f_frsize),
            free: disk.f_bavail.saturating_mul(disk.f_frsize) + cached,
        })
    }
}
