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
    /// Returns the names of all caches, and of the folders that a person has put among them.
    fn folders(&self) -> io::Result<Vec<String>>;
    fn bytes(&self, journal: &str) -> io::Result<u64>;
    fn remove(&self, journal: &str) -> io::Result<()>;
    /// Moves a cache to where no gateway uses or deletes it.
    fn set_aside(&self, journal: &str, new_name: &str, reason: &str) -> io::Result<()>;
    fn list_set_aside(&self) -> io::Result<Vec<SetAsideCache>>;
    /// Counts every file among the caches that are set aside, such as an archive that a person has made there.
    fn set_aside_bytes(&self) -> io::Result<u64>;
    /// Returns the folder with the journal's files of a cache that is set aside.
    fn set_aside_journal(&self, name: &str) -> PathBuf;
    /// Returns the space of the disk, on which what is cached of `journal` counts as free.
    fn space_for(&self, journal: &str) -> io::Result<DiskSpace>;
}

impl dyn Caches {
    /// Returns the names of all journals that have a cache.
    pub(crate) fn journals(&self) -> io::Result<Vec<String>> {
        let mut names = self.folders()?;
        names.retain(|it| is_plain_name(it));
        Ok(names)
    }

    pub(crate) fn remove_all(&self) -> io::Result<()> {
        self.folders()?.iter().try_for_each(|it| self.remove(it))
    }
}

pub(crate) struct CacheDir(pub(crate) PathBuf);

impl CacheDir {
    fn set_aside_dir(&self) -> PathBuf {
        self.0.with_file_name("set-aside")
    }
}

/// Turns the error for a path that doesn't exist into `None`, and adds the path to any other.
fn unless_absent<T>(result: io::Result<T>, path: &Path) -> io::Result<Option<T>> {
    use io::ErrorKind::{NotADirectory, NotFound};
    match result {
        Ok(found) => Ok(Some(found)),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        Err(error) => {
            let why = format!("can't read {}: {error}", path.display());
            Err(io::Error::new(error.kind(), why))
        }
    }
}

/// Returns the paths in a folder, sorted.
fn entries(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let listed = fs::read_dir(folder).and_then(|all| all.map(|it| Ok(it?.path())).collect());
    let mut paths: Vec<_> = unless_absent(listed, folder)?.unwrap_or_default();
    paths.sort();
    Ok(paths)
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().display().to_string()
}

/// A path that can't be examined counts as a folder, so that nobody takes it for absent.
fn may_be_folder(path: &Path) -> bool {
    unless_absent(fs::metadata(path), path).map_or(true, |it| it.is_some_and(|it| it.is_dir()))
}

/// Returns the size of a file, or of all files below a folder.
fn bytes_in(path: &Path) -> io::Result<u64> {
    match unless_absent(fs::metadata(path), path)? {
        Some(found) if found.is_dir() => entries(path)?.iter().map(|it| bytes_in(it)).sum(),
        found => Ok(found.map_or(0, |it| it.len())),
    }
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
        may_be_folder(&self.0.join(journal))
    }

    fn folders(&self) -> io::Result<Vec<String>> {
        let folders = entries(&self.0)?.into_iter().filter(|it| may_be_folder(it));
        Ok(folders.map(|it| name_of(&it)).collect())
    }

    fn bytes(&self, journal: &str) -> io::Result<u64> {
        bytes_in(&self.0.join(journal))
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

    fn list_set_aside(&self) -> io::Result<Vec<SetAsideCache>> {
        let describe = |folder: PathBuf| {
            let reason = fs::read_to_string(folder.join(REASON_FILE));
            let sizes = Area::ALL.iter().map(|it| bytes_in(&folder.join(it.name())));
            SetAsideCache {
                name: name_of(&folder),
                // One unreadable cache must not hide the others. `set_aside_bytes` has its error.
                bytes: sizes.flatten().sum(),
                reason: reason.unwrap_or_else(|_| "the gateway's log had the reason".to_owned()),
            }
        };
        let all = entries(&self.set_aside_dir())?.into_iter();
        Ok(all.filter(|it| may_be_folder(it)).map(describe).collect())
    }

    fn set_aside_bytes(&self) -> io::Result<u64> {
        bytes_in(&self.set_aside_dir())
    }

    fn set_aside_journal(&self, name: &str) -> PathBuf {
        self.set_aside_dir().join(name).join(Area::Journal.name())
    }

    fn space_for(&self, journal: &str) -> io::Result<DiskSpace> {
        let existing = self.0.ancestors().find(|dir| dir.is_dir());
        let disk = rustix::fs::statvfs(existing.unwrap_or_else(|| ".".as_ref()))?;
        let cached = bytes_in(&self.0.join(journal).join(Area::Journal.name()))?;
        // As for `df`, blocks that are reserved for others don't count.
        let usable = disk.f_blocks.saturating_sub(disk.f_bfree) + disk.f_bavail;
        Ok(DiskSpace {
            total: usable.saturating_mul(disk.f_frsize),
            free: disk.f_bavail.saturating_mul(disk.f_frsize) + cached,
        })
    }
}
