//! Knows the summaries in the history's folder, and deletes each before any of its files changes.

use std::{
    collections::{BTreeMap, HashMap},
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use tracing::warn;

use super::{Folder, Reuse};
use crate::{
    names::{FileName, SummaryName},
    summary::Summary,
};
use base::{IngestorUid, Position, planted};

#[derive(Debug)]
pub(crate) struct StoredSummary {
    pub(crate) name: SummaryName,
    pub(crate) len: u64,
    is_unreadable: AtomicBool,
}

impl StoredSummary {
    pub(crate) fn is_unreadable(&self) -> bool {
        self.is_unreadable.load(Relaxed)
    }
}

/// Changes only under the store's lock.
#[derive(Debug, Default)]
pub(super) struct Summaries {
    /// By the position of their first file. They don't overlap.
    stored: HashMap<IngestorUid, BTreeMap<Position, Arc<StoredSummary>>>,
    bytes: u64,
    /// The one that is being built, until any of its files changes.
    expected: Option<SummaryName>,
}

impl Folder {
    pub(in crate::store) fn summary_bytes(&self) -> u64 {
        self.summaries.lock().bytes
    }

    /// Returns the summary of the file that begins at a position.
    pub(crate) fn summary_at(
        &self,
        uid: &IngestorUid,
        file: Position,
    ) -> Option<Arc<StoredSummary>> {
        let summaries = self.summaries.lock();
        let (_, summary) = summaries.stored.get(uid)?.range(..=file).next_back()?;
        summary
            .name
            .files
            .contains(&file)
            .then(|| Arc::clone(summary))
    }

    /// `None`: it is gone or damaged, and will be built again.
    pub(crate) fn read_summary(&self, stored: &StoredSummary) -> Option<Summary> {
        let content = self.read(&stored.name.to_string(), 0..stored.len, Reuse::Unlikely);
        let is_gone = content
            .as_ref()
            .is_err_and(|it| it.kind() == io::ErrorKind::NotFound);
        let summary = content.ok().and_then(Summary::from_file);
        if summary.is_none() && !stored.is_unreadable.swap(true, Relaxed) && !is_gone {
            warn!(file = %stored.name, "a summary of the history can't be read, so searches are slower until it is built again");
        }
        summary
    }

    pub(super) fn add_listed_summary(&self, name: SummaryName) -> io::Result<()> {
        let len = self.disk.open(&name.to_string())?.len()?;
        self.register(name, len).map(drop)
    }

    /// Removes those that it overlaps.
    fn register(&self, name: SummaryName, len: u64) -> io::Result<Arc<StoredSummary>> {
        self.remove_summaries_within(&name.uid, *name.files.start(), *name.files.end())?;
        let mut summaries = self.summaries.lock();
        summaries.bytes += len;
        let stored = Arc::new(StoredSummary {
            name,
            len,
            is_unreadable: AtomicBool::new(false),
        });
        let own = summaries.stored.entry(stored.name.uid.clone()).or_default();
        own.insert(*stored.name.files.start(), Arc::clone(&stored));
        Ok(stored)
    }

    pub(in crate::store) fn expect_summary(&self, name: SummaryName) {
        self.summaries.lock().expected = Some(name);
    }

    /// Does nothing if one of its files has changed since [`Folder::expect_summary`].
    pub(in crate::store) fn write_summary(
        &self,
        name: &SummaryName,
        content: &[u8],
    ) -> io::Result<()> {
        let expected = self.summaries.lock().expected.take();
        if expected.as_ref() != Some(name) && !planted!(BuildOutlivesErasure) {
            return Ok(());
        }
        // It is known first, so that an erasure also finds the remains of a failed write.
        let stored = self.register(name.clone(), content.len() as u64)?;
        let file = self.disk.create(&name.to_string(), 0);
        let written = file.and_then(|it| it.write_at(0, content).and_then(|()| it.sync()));
        stored.is_unreadable.store(written.is_err(), Relaxed);
        written
    }

    pub(super) fn remove_summary_of(&self, name: &FileName) -> io::Result<()> {
        let (FileName::Events(uid, file) | FileName::Attempts(uid, file)) = name else {
            return Ok(());
        };
        let has_file = |it: &mut SummaryName| it.uid == *uid && it.files.contains(&file.position);
        self.summaries.lock().expected.take_if(has_file);
        self.remove_summaries_within(uid, file.position, file.position)
    }

    fn remove_summaries_within(
        &self,
        uid: &IngestorUid,
        first: Position,
        last: Position,
    ) -> io::Result<()> {
        let next = || {
            let summaries = self.summaries.lock();
            let (_, summary) = summaries.stored.get(uid)?.range(..=last).next_back()?;
            (*summary.name.files.end() >= first).then(|| Arc::clone(summary))
        };
        while let Some(summary) = next() {
            self.remove_named(&summary.name.to_string())?;
            self.disk.sync_dir()?;
            let mut summaries = self.summaries.lock();
            summaries.bytes -= summary.len;
            if let Some(own) = summaries.stored.get_mut(uid) {
                own.remove(summary.name.files.start());
            }
            summaries.stored.retain(|_, own| !own.is_empty());
        }
        Ok(())
    }
}
