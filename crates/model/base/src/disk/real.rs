//! Reads and writes the files of one directory on this machine's disk.

use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io,
    ops::Range,
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use rustix::{fs::FallocateFlags, io::Errno};

use super::{Disk, DiskFile, Properties, Repeat, make_dir};

/// A directory that only this process may use: a lock file keeps other processes out.
#[derive(Debug)]
pub struct RealDisk {
    dir: PathBuf,
    dir_handle: File,
    /// The open lock file. Closing it releases the lock.
    lock: Mutex<Option<File>>,
}

/// Reason why a directory can't be opened.
#[derive(Debug, thiserror::Error)]
pub enum OpenDirError {
    #[error("{} is in use by another process: stop it, or name another directory", dir.display())]
    InUse { dir: PathBuf },
    #[error("cannot use the directory {}", dir.display())]
    Io {
        dir: PathBuf,
        #[source]
        source: io::Error,
    },
}

impl RealDisk {
    /// Creates the directory if it is missing, and locks it.
    ///
    /// # Errors
    /// The directory is in use, or can't be made, opened or synced.
    #[expect(
        clippy::same_name_method,
        reason = "opens the directory; the trait's opens a file in it"
    )]
    pub fn open(dir: &Path) -> Result<Self, OpenDirError> {
        let io_error = |source| OpenDirError::Io {
            dir: dir.to_owned(),
            source,
        };
        make_dir(dir).map_err(io_error)?;
        let lock = owner_only(OpenOptions::new().create(true).truncate(false))
            .open(dir.join("lock"))
            .map_err(io_error)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => return Err(OpenDirError::InUse { dir: dir.into() }),
            Err(TryLockError::Error(source)) => return Err(io_error(source)),
        }
        let dir_handle = File::open(dir).map_err(io_error)?;
        Ok(Self {
            dir: dir.to_owned(),
            dir_handle,
            lock: Mutex::new(Some(lock)),
        })
    }
}

/// Opens for reading and writing, and gives new files the mode 0600, because they hold events and Secrets.
fn owner_only(options: &mut OpenOptions) -> &mut OpenOptions {
    options.read(true).write(true).mode(0o600)
}

impl Disk for RealDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.dir)? {
            // The journal and the embedded API create only UTF-8 names, so other names are skipped.
            if let Ok(name) = entry?.file_name().into_string() {
                names.push(name);
            }
        }
        names.sort();
        Ok(names)
    }

    fn create(&self, name: &str, allocate: u64) -> io::Result<Arc<dyn DiskFile>> {
        let file = owner_only(OpenOptions::new().create_new(true)).open(self.dir.join(name))?;
        if allocate == 0 {
            return Ok(Arc::new(RealFile(file)));
        }
        match rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, allocate) {
            // `OPNOTSUPP`: the file system has no preallocation, so the file grows as it is written.
            Ok(()) | Err(Errno::OPNOTSUPP) => Ok(Arc::new(RealFile(file))),
            Err(error) => {
                fs::remove_file(self.dir.join(name))?;
                Err(error.into())
            }
        }
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = owner_only(&mut OpenOptions::new()).open(self.dir.join(name))?;
        Ok(Arc::new(RealFile(file)))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.dir.join(from), self.dir.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.dir.join(name))
    }

    fn sync_dir(&self) -> io::Result<()> {
        self.dir_handle.sync_all()
    }

    fn free_bytes(&self) -> Option<u64> {
        let volume = rustix::fs::fstatvfs(&self.dir_handle).ok()?;
        // Some network file systems report no size at all.
        (volume.f_blocks > 0).then(|| volume.f_bavail.saturating_mul(volume.f_frsize))
    }

    fn release(&self) {
        drop(self.lock.lock().take());
    }

    fn wait_for_turn(&self) {}

    fn prefetch(&self, _: &[(&str, Range<u64>)]) {}

    fn properties(&self) -> Properties {
        Properties::LOCAL
    }
}

#[derive(Debug)]
struct RealFile(File);

impl DiskFile for RealFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all_at(bytes, offset)
    }

    fn write_with_repeats(&self, offset: u64, bytes: &[u8], _: &[Repeat]) -> io::Result<()> {
        self.write_at(offset, bytes)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        let mut filled = 0;
        while let Some(unfilled) = into
            .get_mut(filled..)
            .filter(|unfilled| !unfilled.is_empty())
        {
            let position = offset + u64::try_from(filled).unwrap_or(u64::MAX);
            match self.0.read_at(unfilled, position) {
                Ok(0) => break,
                Ok(count) => filled += count,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(filled)
    }

    fn sync(&self) -> io::Result<()> {
        self.0.sync_data()
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.metadata()?.len())
    }

    fn bytes_rewritten_by_append(&self) -> u64 {
        0
    }
}
