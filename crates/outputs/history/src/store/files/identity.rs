//! Keeps in the file of a history's lineage whose it is, so that an erasure finds it after its Ingestor is gone.

use std::{io, ops::Range};

use super::IngestorFiles;
use crate::{
    names::{FileName, Lineage},
    store::Folder,
};
use api::decision::Identity;

/// Two names, two UIDs and their JSON.
const MAX_BYTES: usize = 1_024;

impl IngestorFiles {
    /// Returns the lineage whose removed histories the Ingestor reads. Without `--keep-removed-history`, it has no file.
    pub(in crate::store) fn readable_lineage(&self) -> Option<Lineage> {
        self.lineage
            .or_else(|| Lineage::of(self.owner.as_ref()?.identity.as_ref()?))
    }

    /// Replaces or removes the file that names the lineage.
    pub(in crate::store) fn store_lineage(
        &mut self,
        folder: &Folder,
        lineage: Option<Lineage>,
    ) -> io::Result<()> {
        if self.lineage == lineage {
            return Ok(());
        }
        if let Some(stored) = self.lineage {
            folder.remove(&FileName::Lineage(self.uid.clone(), stored))?;
        }
        if let Some(new) = lineage {
            folder.create_empty(&FileName::Lineage(self.uid.clone(), new))?;
        }
        self.lineage = lineage;
        Ok(())
    }

    /// `None` leaves the file as it is.
    pub(in crate::store) fn store_identity(
        &mut self,
        folder: &Folder,
        identity: Option<Identity>,
    ) -> io::Result<()> {
        let Some(lineage) = identity.as_ref().and_then(Lineage::of) else {
            return Ok(());
        };
        self.store_lineage(folder, Some(lineage))?;
        if self.identity == identity {
            return Ok(());
        }
        let name = FileName::Lineage(self.uid.clone(), lineage).to_string();
        let file = folder.disk.open(&name)?;
        let json = serde_json::to_vec(&identity)?;
        // In a store, a read costs a request. No write tears there, and the file's name determines its content.
        let is_trusted = folder.disk.properties().keeps_order && file.len()? == json.len() as u64;
        if !is_trusted && self.read_identity(folder) != identity.as_ref() {
            // No sync: the next start writes it again, and an erasure names a history that lacks it.
            file.write_at(0, &json)?;
        }
        self.identity = identity;
        Ok(())
    }

    /// Returns the file and the bytes that [`Self::read_identity`] would read.
    pub(in crate::store) fn unread_identity(&self) -> Option<(String, Range<u64>)> {
        let lineage = self.lineage.filter(|_| self.identity.is_none())?;
        let name = FileName::Lineage(self.uid.clone(), lineage).to_string();
        Some((name, 0..MAX_BYTES as u64))
    }

    /// `None`: the file is empty, as release 0.4.0 has left it, or can't be read.
    pub(in crate::store) fn read_identity(&mut self, folder: &Folder) -> Option<&Identity> {
        if self.identity.is_none() {
            let name = FileName::Lineage(self.uid.clone(), self.lineage?).to_string();
            let mut json = [0; MAX_BYTES];
            let len = folder.disk.open(&name).ok()?.read_at(0, &mut json).ok()?;
            self.identity = serde_json::from_slice(json.get(..len)?).ok();
        }
        self.identity.as_ref()
    }
}
