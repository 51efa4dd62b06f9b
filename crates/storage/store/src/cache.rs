//! Manages the folders in which journals are cached: `NAME/journal/` and `NAME/history/`. A cache that is set aside
//! moves to the folder `set-aside` beside them all.

use std::{
    error::Error as _,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use base::disk::{Disk, RealDisk};

use crate::{SetAsideCache, format::is_plain_name, head::DiskSpace};

/// The file by which a disk locks its folder.
pub(crate) const LOCK_FILE: &str = "lock";

/// The file in a cache that says why it was set aside.
const REASON_FILE: &str = "reason.txt";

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
    /// Returns the names of all journals that have a cache.
    fn journals(&self) -> Vec<String>;
    fn remove(&self, journal: &str) -> io::Result<()>;
    /// Moves a cache to where no gateway uses or deletes it.
    fn set_aside(&self, journal: &str, new_name: &str, reason: &str) -> io::Result<()>;
    fn list_set_aside(&self) -> Vec<SetAsideCache>;
    /// Returns the space of the disk, on which what is cached of `journal` counts as free.
    fn space_for(&self, journal: &str) -> io::Result<DiskSpace>;
}

pub(crate) struct CacheDir(pub(crate) PathBuf);

impl CacheDir {
    fn set_aside_dir(&self) -> PathBuf {
        self.0.with_file_name("set-aside")
    }
}

fn bytes_in(folder: &Path) -> u64 {
    let files = fs::read_dir(folder).into_iter().flatten().flatten();
    files.filter_map(|it| Some(it.metadata().ok()?.len())).sum()
}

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

    fn journals(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.0).into_iter().flatten().flatten();
        let names = entries.filter_map(|it| it.file_name().into_string().ok());
        names
            .filter(|it| is_plain_name(it) && self.exists(it))
            .collect()
    }

    fn remove(&self, journal: &str) -> io::Result<()> {
        match fs::remove_dir_all(self.0.join(journal)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    fn set_aside(&self, journal: &str, new_name: &str, reason: &str) -> io::Result<()> {
        let target = self.set_aside_dir().join(new_name);
        fs::create_dir_all(self.set_aside_dir())?;
        fs::rename(self.0.join(journal), &target)?;
        // A full disk may lack room for it, but the log has the reason too.
        fs::write(target.join(REASON_FILE), reason).ok();
        Ok(())
    }

    fn list_set_aside(&self) -> Vec<SetAsideCache> {
        let describe = |entry: fs::DirEntry| {
            let folder = entry.path();
            let reason = fs::read_to_string(folder.join(REASON_FILE));
            SetAsideCache {
                name: entry.file_name().to_string_lossy().into_owned(),
                bytes: Area::ALL
                    .map(|it| bytes_in(&folder.join(it.name())))
                    .iter()
                    .sum(),
                reason: reason.unwrap_or_else(|_| "the gateway's log had the reason".to_owned()),
            }
        };
        let entries = fs::read_dir(self.set_aside_dir())
            .into_iter()
            .flatten()
            .flatten();
        let mut caches: Vec<_> = entries
            .filter(|it| it.path().is_dir())
            .map(describe)
            .collect();
        caches.sort_by(|one, other| one.name.cmp(&other.name));
        caches
    }

    fn space_for(&self, journal: &str) -> io::Result<DiskSpace> {
        let existing = self.0.ancestors().find(|dir| dir.is_dir());
        let disk = rustix::fs::statvfs(existing.unwrap_or_else(|| ".".as_ref()))?;
        let cached = bytes_in(&self.0.join(journal).join(Area::Journal.name()));
        // As for `df`, blocks that are reserved for others don't count.
        let usable = disk.f_blocks.saturating_sub(disk.f_bfree) + disk.f_bavail;
        Ok(DiskSpace {
            total: usable.saturating_mul(disk.f_frsize),
            free: disk.f_bavail.saturating_mul(disk.f_frsize) + cached,
        })
    }
}
