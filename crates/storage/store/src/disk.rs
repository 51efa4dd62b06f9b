//! Presents one area of a volume as a `Disk`, for the journal and the history.

use std::{collections::BTreeSet, io, ops::Range, sync::Arc};

use base::disk::{Disk, DiskFile, Properties, Repeat};

use crate::{
    cache::Area,
    compression::Encoding,
    volume::{OpenFile, Volume},
};

/// A disk whose changes are durable when they are in the store.
#[derive(Clone, Debug)]
pub(crate) struct StoredDisk {
    pub(crate) volume: Arc<Volume>,
    pub(crate) area: Area,
}

impl StoredDisk {
    fn wrap(&self, file: OpenFile) -> Arc<dyn DiskFile> {
        let disk = self.clone();
        Arc::new(StoredDiskFile { disk, file })
    }
}

impl Disk for StoredDisk {
    fn list(&self) -> io::Result<Vec<String>> {
        let _entered = self.volume.enter()?;
        Ok(self.volume.names(self.area))
    }

    fn create(&self, name: &str, allocate: u64) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(self.volume.create(&self.area.path(name), allocate)?))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.wrap(self.volume.open_file(&self.area.path(name))?))
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let (from, to) = (self.area.path(from), self.area.path(to));
        self.volume.rename(&from, &to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.volume.remove(&self.area.path(name))
    }

    /// Waits for a commit, however long the store is down: after an error the journal would try a new segment four
    /// times a second. The history needn't wait. Its changes are stored no later than the journal's next ones, by
    /// which the journal forgets what the history has taken.
    fn sync_dir(&self) -> io::Result<()> {
        match self.area {
            Area::Journal => Ok(self.volume.commit_blocking()?),
            Area::History => Ok(self.volume.check()?),
        }
    }

    /// The volume unlocks its cache when it closes.
    fn release(&self) {}

    fn wait_for_turn(&self) {
        self.volume.wait_for_turn();
    }

    fn prefetch(&self, parts: &[(&str, Range<u64>)]) {
        let mut blocks = BTreeSet::new();
        for (name, bytes) in parts {
            let path = self.area.path(name);
            if let Ok(node) = self.volume.node(&path) {
                let unchecked = node.meta.lock().layout.unchecked(bytes.clone());
                blocks.extend(unchecked.into_iter().map(|index| (path.clone(), index)));
            }
        }
        if !blocks.is_empty() {
            self.volume.prefetch(Vec::from_iter(blocks));
        }
    }

    fn free_bytes(&self) -> Option<u64> {
        self.volume.journal_cache.free_bytes()
    }

    fn properties(&self) -> Properties {
        Properties {
            has_costly_syncs: true,
            keeps_order: true,
            allows_id_files: true,
            compresses_bodies: self.volume.encoding == Encoding::Lz4,
            omits_repeats: self.volume.encoding == Encoding::Lz4,
        }
    }
}

#[derive(Debug)]
struct StoredDiskFile {
    disk: StoredDisk,
    file: OpenFile,
}

impl DiskFile for StoredDiskFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.write_with_repeats(offset, bytes, &[])
    }

    fn write_with_repeats(&self, offset: u64, bytes: &[u8], repeats: &[Repeat]) -> io::Result<()> {
        let (volume, meta) = (&self.disk.volume, &self.file.node.meta);
        volume.wait_for_room()?;
        if !meta.lock().layout.extends_end(offset) {
            let needed = meta.lock().layout.unchecked_for_write(offset, bytes.len());
            volume.load_blocking(&self.file, needed)?;
        }
        volume.write(&self.file, offset, bytes, repeats)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        let volume = &self.disk.volume;
        let left = self.len()?.saturating_sub(offset);
        let len = usize::try_from(left).map_or(into.len(), |left| left.min(into.len()));
        let bytes = offset..offset + len as u64;
        let needed = self.file.node.meta.lock().layout.unchecked(bytes);
        volume.load_blocking(&self.file, needed)?;
        let _entered = volume.enter()?;
        let into = into.get_mut(..len).unwrap_or_default();
        self.file.cached.read_at(offset, into)
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.sync_dir()
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        let (volume, meta) = (&self.disk.volume, &self.file.node.meta);
        let needed = meta.lock().layout.unchecked_for_truncation(len);
        volume.load_blocking(&self.file, needed)?;
        volume.truncate(&self.file, len)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.file.node.meta.lock().layout.length())
    }

    fn bytes_rewritten_by_append(&self) -> u64 {
        self.file
            .node
            .meta
            .lock()
            .layout
            .stored_part_of_last_block()
    }
}
