//! Lets a simulation run real keepers on a store and caches in memory. It decides how long each request takes.

pub mod handover;
pub mod reading;

use std::{collections::BTreeMap, fmt, io, path::PathBuf, sync::Arc};

use base::{disk::Disk, testing::disk::SimDisk};
use bytes::Bytes;
use futures::{FutureExt as _, future::BoxFuture};
use object_store::{PutMode, UpdateVersion, memory::InMemory};
use parking_lot::Mutex;

use crate::{
    Bucket, CacheFolders, HeldJournal, SetAsideCache,
    cache::{Area, Caches},
    context::Sizes,
    ends::EndLimits,
    failure::Failure,
    head::DiskSpace,
    keys::Keys,
    objects::{Listed, Object, Objects, Prefixed, Request},
    volume::Volume,
};

/// One direction of a request to the store.
#[derive(Clone, Copy, Debug)]
pub struct Transfer<'a> {
    /// Name of the object or folder.
    pub name: &'a str,
    pub is_put: bool,
    /// False on the way to the store, where the request then takes effect.
    pub is_response: bool,
    pub bytes: usize,
}

/// One gateway's way to the store.
pub trait Network: Send + Sync + 'static {
    fn carry<'a>(&'a self, transfer: Transfer<'a>) -> BoxFuture<'a, ()>;

    /// Returns whether the gateway has the permission to delete objects.
    fn may_delete(&self) -> bool;
}

/// A bucket in memory. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct MemoryStore(Arc<InMemory>);

struct Connection {
    objects: Prefixed,
    network: Arc<dyn Network>,
}

impl MemoryStore {
    fn objects(&self) -> Prefixed {
        Prefixed::new(Arc::<InMemory>::clone(&self.0), "fleet")
    }

    /// Writes an object, whose `name` is that below the prefix.
    pub async fn insert(&self, name: &str, bytes: Bytes) -> Result<(), String> {
        let written = self.objects().put(name, bytes, PutMode::Overwrite).await;
        written.map(drop).map_err(|failure| failure.to_string())
    }

    /// Returns the name and the decrypted content of each object with a journal's data.
    pub async fn decrypted(&self, keys: &str) -> Result<Vec<(String, Bytes)>, String> {
        let keys = Keys::parse(keys)?;
        let objects = self.objects();
        let mut all = Vec::new();
        for Listed { name, .. } in objects.list("data").await.map_err(|it| it.to_string())? {
            let object = objects.get(&name).await.map_err(|it| it.to_string())?;
            // A seal is empty, and a probe has no data.
            if let Some(object) =
                object.filter(|it| !it.bytes.is_empty() && !name.contains("/probe-"))
            {
                let plain = keys.decrypt(&name, object.bytes)?;
                all.push((name, plain));
            }
        }
        Ok(all)
    }

    /// Returns the bucket as a gateway behind `network` sees it, whose key file has `keys`.
    pub fn connect(&self, network: Arc<dyn Network>, keys: &str) -> Result<Bucket, String> {
        let objects = self.objects();
        let connection = Arc::new(Connection { objects, network });
        Ok(Bucket::of(
            "s3://memory/fleet",
            connection,
            Keys::parse(keys)?,
        ))
    }
}

impl Connection {
    /// `put_bytes` is set for a write.
    fn exchange<'a, T: Send + 'a>(
        &'a self,
        (name, put_bytes): (&str, Option<usize>),
        request: Request<'a, T>,
        response_bytes: fn(&T) -> usize,
    ) -> Request<'a, T> {
        let name = name.to_owned();
        async move {
            let transfer = |is_response, bytes| Transfer {
                name: &name,
                is_put: put_bytes.is_some(),
                is_response,
                bytes,
            };
            let network = &self.network;
            network.carry(transfer(false, put_bytes.unwrap_or(0))).await;
            let response = request.await?;
            let bytes = response_bytes(&response);
            network.carry(transfer(true, bytes)).await;
            Ok(response)
        }
        .boxed()
    }
}

impl Objects for Connection {
    fn put(&self, name: &str, bytes: Bytes, mode: PutMode) -> Request<'_, Option<UpdateVersion>> {
        let len = Some(bytes.len());
        self.exchange((name, len), self.objects.put(name, bytes, mode), |_| 0)
    }

    fn get(&self, name: &str) -> Request<'_, Option<Object>> {
        let len = |found: &Option<Object>| found.as_ref().map_or(0, |it| it.bytes.len());
        self.exchange((name, None), self.objects.get(name), len)
    }

    fn list(&self, folder: &str) -> Request<'_, Vec<Listed>> {
        self.exchange((folder, None), self.objects.list(folder), |_| 0)
    }

    fn delete(&self, names: &[String]) -> Request<'_, ()> {
        if !self.network.may_delete() {
            return async { Err(Failure::Lasting("status 403".to_owned())) }.boxed();
        }
        self.exchange(("", None), self.objects.delete(names), |()| 0)
    }

    fn keeps_versions(&self) -> bool {
        self.objects.keeps_versions()
    }
}

/// The caches of one gateway, by journal and area. One that is set aside is kept under `NEW-NAME REASON`.
#[derive(Default)]
pub struct MemoryCaches(pub(crate) Mutex<BTreeMap<(String, &'static str), SimDisk>>);

impl fmt::Debug for MemoryCaches {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryCaches").finish_non_exhaustive()
    }
}

impl MemoryCaches {
    #[cfg(test)]
    pub(crate) fn after_kill(&self) -> Self {
        let disks = self.0.lock();
        let forked = disks.iter().map(|(key, disk)| (key.clone(), disk.fork()));
        Self(Mutex::new(forked.collect()))
    }

    /// Returns each folder as `JOURNAL/AREA`, with its files.
    pub fn disks(&self) -> Vec<(String, SimDisk)> {
        let disks = self.0.lock().clone().into_iter();
        disks
            .map(|((journal, area), disk)| (format!("{journal}/{area}"), disk))
            .collect()
    }

    /// Returns what a power cut leaves of the caches.
    #[must_use]
    pub fn after_power_cut(&self) -> Self {
        let mut disks = self.0.lock().clone();
        for disk in disks.values_mut() {
            *disk = disk.fork();
            disk.crash();
        }
        Self(Mutex::new(disks))
    }
}

impl Caches for MemoryCaches {
    fn open(&self, journal: &str, area: Area) -> io::Result<Arc<dyn Disk>> {
        let mut disks = self.0.lock();
        let seed = disks.len() as u64;
        let disk = disks.entry((journal.to_owned(), area.name()));
        Ok(Arc::new(disk.or_insert_with(|| SimDisk::new(seed)).clone()))
    }

    fn exists(&self, journal: &str) -> bool {
        self.0.lock().keys().any(|(name, _)| name == journal)
    }

    fn folders(&self) -> io::Result<Vec<String>> {
        let mut names: Vec<_> = self.0.lock().keys().map(|(name, _)| name.clone()).collect();
        names.retain(|name| !name.contains(' '));
        names.dedup();
        Ok(names)
    }

    fn bytes(&self, journal: &str) -> io::Result<u64> {
        let disks = self.0.lock();
        let own = disks.iter().filter(|((name, _), _)| name == journal);
        let files = own.flat_map(|(_, disk)| disk.files());
        Ok(files.map(|(_, len)| len as u64).sum())
    }

    fn remove(&self, journal: &str) -> io::Result<()> {
        self.0.lock().retain(|(name, _), _| name != journal);
        Ok(())
    }

    fn set_aside(&self, journal: &str, new_name: &str, reason: &str) -> io::Result<()> {
        let mut disks = self.0.lock();
        for area in Area::ALL.map(Area::name) {
            if let Some(disk) = disks.remove(&(journal.to_owned(), area)) {
                disks.insert((format!("{new_name} {reason}"), area), disk);
            }
        }
        Ok(())
    }

    fn list_set_aside(&self) -> io::Result<Vec<SetAsideCache>> {
        let disks = self.0.lock();
        let journals = disks
            .iter()
            .filter(|((_, area), _)| *area == Area::Journal.name());
        let describe = |((key, _), disk): (&(String, &str), &SimDisk)| {
            let (name, reason) = key.split_once(' ')?;
            Some(SetAsideCache {
                name: name.to_owned(),
                bytes: disk.files().iter().map(|(_, len)| *len as u64).sum(),
                reason: reason.to_owned(),
            })
        };
        Ok(journals.filter_map(describe).collect())
    }

    fn set_aside_bytes(&self) -> io::Result<u64> {
        Ok(self.list_set_aside()?.iter().map(|it| it.bytes).sum())
    }

    fn set_aside_journal(&self, name: &str) -> PathBuf {
        name.into()
    }

    fn space_for(&self, _: &str) -> io::Result<DiskSpace> {
        let (total, free) = (1 << 30, 1 << 29);
        Ok(DiskSpace { total, free })
    }
}

impl CacheFolders {
    #[must_use]
    pub fn in_memory(own_cluster: Arc<MemoryCaches>, external: Arc<MemoryCaches>) -> Self {
        // Files then settle within minutes.
        let ends = EndLimits {
            rent: 32 << 10,
            total_bytes: 16 << 10,
        };
        Self {
            own_cluster,
            external,
            sizes: Sizes {
                ends,
                ..Sizes::default()
            },
        }
    }
}

/// A simulation has no thread that could block in the calls of a disk, so its tasks wait here instead.
impl HeldJournal {
    pub async fn wait_for_turn(&self) {
        self.volume.turn().await.ok();
    }

    pub async fn commit(&self) -> io::Result<()> {
        Ok(self.volume.commit().await?)
    }

    /// Fetches the blocks of the history, which its first use would do.
    pub async fn load_history(&self) -> io::Result<()> {
        let (volume, blocks) = (&self.volume, history_blocks(&self.volume)?);
        Ok(volume.unless_aborted(volume.load_all(blocks)).await?)
    }
}

/// Returns the blocks of the history that aren't loaded yet.
fn history_blocks(volume: &Volume) -> io::Result<Vec<(String, usize)>> {
    let mut blocks = Vec::new();
    for name in volume.names(Area::History) {
        let path = Area::History.path(&name);
        let node = volume.node(&path)?;
        let unchecked = node.meta.lock().layout.unchecked(0..u64::from(u32::MAX));
        blocks.extend(unchecked.into_iter().map(|index| (path.clone(), index)));
    }
    Ok(blocks)
}
