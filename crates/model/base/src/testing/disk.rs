//! Simulates a disk in memory. It knows which data was synced, so that a simulated power cut can lose the rest.
//!
//! A crash loses any subset of the unsynced sectors, creations, renames and removals: a removed file may be back, with
//! what was synced in it. A failed sync drops what it should have made durable, as Linux does: the pages are clean
//! afterwards, and the next sync succeeds without them. A failed directory sync may have made the first changes
//! durable.

mod changes;

use std::{collections::BTreeMap, io, ops::Range, sync::Arc};

use parking_lot::Mutex;

use self::changes::{DirChange, File, PendingWrite};
use super::seeded::Seeded;
use crate::disk::{Disk, DiskFile, Properties, Repeat};

/// Faults that a [`SimDisk`] simulates.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// Percentage of syncs that fail with EIO.
    pub sync: u64,
    /// Percentage of writes that fail with EIO after a part was written.
    pub write: u64,
    /// Percentage of creations that fail with EIO.
    pub create: u64,
    /// Number of reads that still succeed; each further one fails with EIO. `None`: no read fails.
    pub reads: Option<u64>,
    /// Number of the next reads that return zeros, like a sector that can be read only at the second try.
    pub blank: u64,
    /// Number of operations that still succeed until the power fails. `None`: it stays on.
    pub crash_after: Option<u64>,
    /// Capacity of the simulated disk in bytes. Writes beyond it fail with ENOSPC. `None`: no limit.
    pub capacity: Option<u64>,
    /// Size beyond which no file grows. Writes and truncations beyond it fail with EFBIG. `None`: no limit.
    pub file_bytes: Option<u64>,
}

/// A disk in memory that simulates faults and power cuts. Clones share the disk.
#[derive(Clone, Debug)]
pub struct SimDisk {
    sim: Arc<Mutex<SimState>>,
}

#[derive(Clone, Debug)]
struct SimState {
    rng: Seeded,
    faults: Faults,
    properties: Properties,
    operations: u64,
    /// Number of simulated power cuts so far. A file handle that was opened before the last one fails.
    power_cuts: u64,
    /// Number of the file behind each name, as the process sees it.
    file_ids: BTreeMap<String, u64>,
    durable_file_ids: BTreeMap<String, u64>,
    unsynced_dir_changes: Vec<DirChange>,
    files: BTreeMap<u64, File>,
    next_file: u64,
}

impl SimDisk {
    /// Creates an empty disk. `seed` determines which operations fail, and which unsynced data survives a power cut.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let sim = SimState {
            rng: Seeded::new(seed),
            faults: Faults::default(),
            properties: Properties {
                compresses_bodies: false,
                ..Properties::LOCAL
            },
            operations: 0,
            power_cuts: 0,
            file_ids: BTreeMap::new(),
            durable_file_ids: BTreeMap::new(),
            unsynced_dir_changes: Vec::new(),
            files: BTreeMap::new(),
            next_file: 0,
        };
        Self {
            sim: Arc::new(Mutex::new(sim)),
        }
    }

    /// Makes a journal on this disk defer its marks, as it does with a store.
    #[must_use]
    pub fn with_costly_syncs(self, has_costly_syncs: bool) -> Self {
        self.sim.lock().properties.has_costly_syncs = has_costly_syncs;
        self
    }

    /// Lets a journal on this disk write id files, as it does in a store of format 2.
    #[must_use]
    pub fn with_id_files(self, allows_id_files: bool) -> Self {
        self.sim.lock().properties.allows_id_files = allows_id_files;
        self
    }

    /// Makes a journal that is opened on this disk compress bodies, as on a real one. By default they stay plain, so
    /// that a test can fill a quota with any bytes.
    #[must_use]
    pub fn with_compressed_bodies(self, compresses_bodies: bool) -> Self {
        self.sim.lock().properties.compresses_bodies = compresses_bodies;
        self
    }

    /// Returns an independent disk with the same content.
    #[must_use]
    pub fn fork(&self) -> Self {
        let sim = self.sim.lock().clone();
        Self {
            sim: Arc::new(Mutex::new(sim)),
        }
    }

    /// Sets the faults. `crash_after` counts from this call.
    pub fn set_faults(&self, faults: Faults) {
        let mut sim = self.sim.lock();
        sim.faults = faults;
        sim.operations = 0;
    }

    /// Returns whether the simulated power is off, because the number of operations in `crash_after` is reached.
    #[must_use]
    pub fn is_down(&self) -> bool {
        self.sim.lock().is_down()
    }

    /// Cuts the power and restores it. Random parts of the unsynced changes survive. The faults are reset.
    pub fn crash(&self) {
        let mut guard = self.sim.lock();
        let sim = &mut *guard;
        sim.power_cuts += 1;
        sim.faults = Faults::default();
        sim.operations = 0;
        let mut names = sim.durable_file_ids.clone();
        for dir_change in std::mem::take(&mut sim.unsynced_dir_changes) {
            if sim.rng.chance(50) {
                dir_change.apply(&mut names);
            }
        }
        for file in sim.files.values_mut() {
            let mut survived = std::mem::take(&mut file.durable);
            for change in std::mem::take(&mut file.unsynced) {
                change.apply_partly(&mut sim.rng, &mut survived);
            }
            file.visible.clone_from(&survived);
            file.durable = survived;
        }
        sim.files
            .retain(|file, _| names.values().any(|named| named == file));
        sim.durable_file_ids.clone_from(&names);
        sim.file_ids = names;
    }

    /// Flips one bit of the byte at `offset`, durably. Returns false if the file has no such byte.
    pub fn damage(&self, name: &str, offset: usize) -> bool {
        let mut guard = self.sim.lock();
        let sim = &mut *guard;
        let Some(file) = sim
            .file_ids
            .get(name)
            .and_then(|file| sim.files.get_mut(file))
        else {
            return false;
        };
        let mut is_damaged = false;
        for bytes in [&mut file.visible, &mut file.durable] {
            if let Some(byte) = bytes.get_mut(offset) {
                *byte ^= 0x10;
                is_damaged = true;
            }
        }
        is_damaged
    }

    /// Returns the names of the files on the simulated disk, with their lengths in bytes.
    #[must_use]
    pub fn files(&self) -> Vec<(String, usize)> {
        let sim = self.sim.lock();
        let len = |file| sim.files.get(file).map(|file| file.visible.len());
        let files = sim.file_ids.iter();
        let files = files.filter_map(|(name, file)| Some((name.clone(), len(file)?)));
        files.collect()
    }

    /// Returns the bytes of a file as the process sees them.
    #[must_use]
    pub fn contents(&self, name: &str) -> Vec<u8> {
        let sim = self.sim.lock();
        let file = sim.file_ids.get(name).and_then(|file| sim.files.get(file));
        file.map(|file| file.visible.clone()).unwrap_or_default()
    }
}

fn simulated_error(what: &str) -> io::Error {
    io::Error::other(format!("simulated: {what}"))
}

impl SimState {
    fn is_down(&self) -> bool {
        let limit = self.faults.crash_after;
        limit.is_some_and(|limit| self.operations >= limit)
    }

    /// Counts an operation on the disk. Fails while the power is off.
    fn begin_operation(&mut self) -> io::Result<()> {
        if self.is_down() {
            return Err(simulated_error("no power"));
        }
        self.operations += 1;
        Ok(())
    }

    fn file(&mut self, id: u64) -> io::Result<&mut File> {
        Ok(self.files.get_mut(&id).ok_or(io::ErrorKind::NotFound)?)
    }

    fn used_bytes(&self) -> u64 {
        let bytes = |file: &u64| self.files.get(file).map_or(0, |file| file.visible.len());
        u64::try_from(self.file_ids.values().map(bytes).sum::<usize>()).unwrap_or(u64::MAX)
    }

    fn check_file_size(&self, len: u64) -> io::Result<()> {
        match self.faults.file_bytes {
            Some(limit) if len > limit => Err(io::ErrorKind::FileTooLarge.into()),
            _ => Ok(()),
        }
    }

    fn check_capacity(&self, more_bytes: u64) -> io::Result<()> {
        match self.faults.capacity {
            Some(capacity) if self.used_bytes() + more_bytes > capacity => {
                Err(io::ErrorKind::StorageFull.into())
            }
            _ => Ok(()),
        }
    }
}

fn to_usize(len: u64) -> usize {
    usize::try_from(len).unwrap_or(usize::MAX)
}

impl Disk for SimDisk {
    fn properties(&self) -> Properties {
        self.sim.lock().properties
    }

    fn free_bytes(&self) -> Option<u64> {
        let sim = self.sim.lock();
        Some(sim.faults.capacity?.saturating_sub(sim.used_bytes()))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut sim = self.sim.lock();
        sim.begin_operation()?;
        Ok(sim.file_ids.keys().cloned().collect())
    }

    fn create(&self, name: &str, allocate: u64) -> io::Result<Arc<dyn DiskFile>> {
        let mut sim = self.sim.lock();
        sim.begin_operation()?;
        if sim.file_ids.contains_key(name) {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        let percent = sim.faults.create;
        if sim.rng.chance(percent) {
            return Err(simulated_error("create"));
        }
        sim.check_capacity(allocate)?;
        let id = sim.next_file;
        sim.next_file += 1;
        let file = File {
            visible: vec![0; to_usize(allocate)],
            durable: vec![0; to_usize(allocate)],
            unsynced: Vec::new(),
        };
        sim.files.insert(id, file);
        sim.file_ids.insert(name.to_owned(), id);
        let created = DirChange::Created(name.to_owned(), id);
        sim.unsynced_dir_changes.push(created);
        Ok(Arc::new(SimFile {
            disk: self.clone(),
            id,
            power_cuts_at_open: sim.power_cuts,
        }))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let mut sim = self.sim.lock();
        sim.begin_operation()?;
        let id = *sim.file_ids.get(name).ok_or(io::ErrorKind::NotFound)?;
        Ok(Arc::new(SimFile {
            disk: self.clone(),
            id,
            power_cuts_at_open: sim.power_cuts,
        }))
    }

    fn rename(&self, from: &str, name: &str) -> io::Result<()> {
        let mut guard = self.sim.lock();
        let sim = &mut *guard;
        sim.begin_operation()?;
        let id = sim.file_ids.remove(from).ok_or(io::ErrorKind::NotFound)?;
        sim.file_ids.insert(name.to_owned(), id);
        let renamed = DirChange::Renamed(from.to_owned(), name.to_owned(), id);
        sim.unsynced_dir_changes.push(renamed);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        let mut sim = self.sim.lock();
        sim.begin_operation()?;
        sim.file_ids.remove(name).ok_or(io::ErrorKind::NotFound)?;
        sim.unsynced_dir_changes
            .push(DirChange::Removed(name.to_owned()));
        Ok(())
    }

    fn sync_dir(&self) -> io::Result<()> {
        let mut guard = self.sim.lock();
        let sim = &mut *guard;
        sim.begin_operation()?;
        let fails = sim.rng.chance(sim.faults.sync);
        let durable_count = if fails {
            sim.rng.index(sim.unsynced_dir_changes.len() + 1)
        } else {
            sim.unsynced_dir_changes.len()
        };
        for change in sim.unsynced_dir_changes.drain(..durable_count) {
            change.apply(&mut sim.durable_file_ids);
        }
        if fails {
            return Err(simulated_error("sync of the directory"));
        }
        Ok(())
    }

    fn release(&self) {}

    fn wait_for_turn(&self) {}

    fn prefetch(&self, _: &[(&str, Range<u64>)]) {}
}

#[derive(Debug)]
struct SimFile {
    disk: SimDisk,
    id: u64,
    power_cuts_at_open: u64,
}

impl SimFile {
    /// Runs one disk operation with this file's id. Fails if the power is off, or was cut since the file was opened.
    fn run_operation<T>(
        &self,
        work: impl FnOnce(&mut SimState, u64) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut sim = self.disk.sim.lock();
        if sim.power_cuts != self.power_cuts_at_open {
            return Err(simulated_error("a handle from before the crash"));
        }
        sim.begin_operation()?;
        work(&mut sim, self.id)
    }
}

impl DiskFile for SimFile {
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.run_operation(|sim, id| {
            let len = u64::try_from(sim.file(id)?.visible.len()).unwrap_or(u64::MAX);
            let end = offset.saturating_add(u64::try_from(bytes.len()).unwrap_or(u64::MAX));
            sim.check_file_size(end)?;
            let percent = sim.faults.write;
            let result = if sim.rng.chance(percent) {
                Err(simulated_error("write"))
            } else {
                sim.check_capacity(end.saturating_sub(len))
            };
            let written = if result.is_ok() {
                bytes.len()
            } else {
                sim.rng.index(bytes.len())
            };
            let change = PendingWrite::Write {
                offset: to_usize(offset),
                bytes: bytes.get(..written).unwrap_or_default().to_vec(),
            };
            sim.file(id)?.record_change(change);
            result
        })
    }

    fn write_with_repeats(&self, offset: u64, bytes: &[u8], _: &[Repeat]) -> io::Result<()> {
        self.write_at(offset, bytes)
    }

    fn read_at(&self, offset: u64, into: &mut [u8]) -> io::Result<usize> {
        self.run_operation(|sim, id| {
            if let Some(reads) = &mut sim.faults.reads {
                *reads = reads
                    .checked_sub(1)
                    .ok_or_else(|| simulated_error("read"))?;
            }
            let is_blank = sim.faults.blank > 0;
            sim.faults.blank = sim.faults.blank.saturating_sub(1);
            let file = sim.file(id)?;
            let available = file.visible.get(to_usize(offset)..).unwrap_or_default();
            let len = available.len().min(into.len());
            if let (Some(into), Some(from)) = (into.get_mut(..len), available.get(..len)) {
                into.copy_from_slice(from);
                if is_blank {
                    into.fill(0);
                }
            }
            Ok(len)
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.run_operation(|sim, id| {
            let percent = sim.faults.sync;
            let fails = sim.rng.chance(percent);
            let mut rng = sim.rng.clone();
            let file = sim.file(id)?;
            for change in std::mem::take(&mut file.unsynced) {
                if fails {
                    change.apply_partly(&mut rng, &mut file.durable);
                } else {
                    change.apply(&mut file.durable);
                }
            }
            sim.rng = rng;
            if fails {
                Err(simulated_error("sync"))
            } else {
                Ok(())
            }
        })
    }

    fn truncate(&self, len: u64) -> io::Result<()> {
        self.run_operation(|sim, id| {
            sim.check_file_size(len)?;
            let len = to_usize(len);
            sim.file(id)?.record_change(PendingWrite::Truncate { len });
            Ok(())
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.run_operation(|sim, id| {
            Ok(u64::try_from(sim.file(id)?.visible.len()).unwrap_or(u64::MAX))
        })
    }

    fn bytes_rewritten_by_append(&self) -> u64 {
        0
    }
}
