//! Writes and deletes the files of all Ingestors, within one limit in bytes. Its calls block.

mod agenda;
mod cache;
mod companions;
mod erase;
mod files;
mod folder;
mod lineage;
mod room;
mod size;
mod summaries;

use std::{
    collections::{BTreeSet, HashMap},
    io,
    sync::Arc,
    time::Duration,
};

use tracing::{debug, warn};

use self::{agenda::Agenda, files::IngestorFiles, size::TotalSize};
pub(crate) use self::{
    erase::FilePlace,
    files::{CompanionView, FileView},
    folder::{Folder, Reuse, StoredSummary},
};
use crate::{
    erasure::Erasure,
    names::{ATTEMPTS_FORMAT, Extent, FileName, Lineage},
    summary::Shape,
};
use api::decision::Identity;
use base::{IngestorUid, LogId, Millis, Position, disk::Disk};
use journal::{StoredEvent, Tally};

/// Size at which a new file begins. A search holds one file in memory.
const FILE_BYTES: u64 = 8 * 1_024 * 1_024;

/// Files are deleted whole, so one has at most this part of the limit in bytes, and of an Ingestor's `keepFor`.
const PARTS: u32 = 8;

pub(crate) type OpenDir = Box<dyn Fn() -> io::Result<Arc<dyn Disk>> + Send>;

/// An Ingestor whose events are kept.
#[derive(Clone, Debug)]
pub(crate) struct Owner {
    pub(crate) uid: IngestorUid,
    pub(crate) namespace: String,
    /// Set for a subscriber.
    pub(crate) publishers_namespace: Option<String>,
    pub(crate) identity: Option<Identity>,
    /// `None` while the gateway hasn't read the Ingestor. No file of it expires then.
    pub(crate) keep_for: Option<Duration>,
    /// Counts of its queue for the history.
    pub(crate) tally: Tally,
    /// When the last event was accepted that didn't get into this queue, as after a rollback or from a recovered cache.
    pub(crate) bypassed_at: Option<Millis>,
}

/// The next events of an Ingestor's queue, in the order of their positions.
#[derive(Debug)]
pub(crate) struct Batch {
    /// Number of the queue's events in front of these.
    pub(crate) number: u64,
    pub(crate) events: Vec<(Position, StoredEvent)>,
}

pub(crate) struct Store {
    open_dir: OpenDir,
    log: LogId,
    max_bytes: u64,
    /// The part of `max_bytes` that the histories of other journals leave to this one.
    allowance: u64,
    /// `None`: it is the size at which the folder will be found.
    min_allowance: Option<u64>,
    /// `Err`: why the folder can't be used. It is tried again in each round.
    folder: Result<Folder, String>,
    /// Why a history that is turned off still has its files. Opening the folder deletes them.
    deletion_failure: Option<String>,
    ingestors: HashMap<IngestorUid, IngestorFiles>,
    size: TotalSize,
    agenda: Agenda,
    /// The removed histories. Until the next full review, it also has those that were deleted or have come back.
    removed_by_lineage: HashMap<Lineage, BTreeSet<IngestorUid>>,
    /// Time from which attempts are stored, and whether the file that says so exists.
    attempts_since: Millis,
    has_attempts_format: bool,
    removal: Removal,
    pub(crate) shape: Shape,
    last_summarized: Option<IngestorUid>,
    /// The erasures whose requests may still be in flight, each with the histories of its namespace.
    recent_erasures: Vec<(Arc<Erasure>, Vec<IngestorUid>)>,
}

/// Time at which the files of an Ingestor are deleted once it, or its `keepFor`, is removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Removal {
    AtOnce,
    #[default]
    WhenExpired,
}

impl Store {
    pub(crate) fn new(open_dir: OpenDir, log: LogId, max_bytes: u64) -> Self {
        Self {
            open_dir,
            log,
            max_bytes,
            allowance: max_bytes,
            min_allowance: Some(0),
            folder: Err("it isn't open yet".to_owned()),
            deletion_failure: None,
            ingestors: HashMap::new(),
            size: TotalSize::default(),
            agenda: Agenda::default(),
            removed_by_lineage: HashMap::new(),
            attempts_since: Millis(i64::MAX),
            has_attempts_format: false,
            removal: Removal::AtOnce,
            shape: Shape::default(),
            last_summarized: None,
            recent_erasures: Vec::new(),
        }
    }

    pub(crate) fn with_removal(self, removal: Removal) -> Self {
        Self { removal, ..self }
    }

    /// Sets the size that the files may have beside other histories, and deletes the oldest beyond it.
    pub(crate) fn set_allowance(&mut self, allowance: u64) {
        self.allowance = allowance.max(self.min_allowance.unwrap_or(0));
        let Ok(folder) = self.folder.clone() else {
            return;
        };
        if allowance < self.max_bytes
            && let Err(error) = self.make_room(&folder, None, 0)
        {
            debug!(%error, "the history can't make room for that of another journal; trying again");
        }
    }

    /// Returns the Ingestors whose files stay only by [`Removal::WhenExpired`].
    pub(crate) fn removed(&self) -> Vec<IngestorUid> {
        let removed = self.ingestors.iter().filter(|(_, files)| files.is_removed);
        removed.map(|(uid, _)| uid.clone()).collect()
    }

    /// Deletes the files that stay only by [`Removal::WhenExpired`]. Returns their size in bytes.
    pub(crate) fn erase_removed(&mut self) -> Result<u64, String> {
        if self.max_bytes == 0 {
            return self.deletion_failure.clone().map_or(Ok(0), Err);
        }
        if self.ingestors.values().any(IngestorFiles::is_unread) {
            return Err("the gateway hasn't read all Ingestors yet; try again".to_owned());
        }
        let (folder, bytes_before) = (self.folder.clone()?, self.bytes());
        for files in self.ingestors.values_mut().filter(|files| files.is_removed) {
            files.erase(&folder).map_err(|error| error.to_string())?;
        }
        self.ingestors.retain(|_, files| !files.is_removed);
        Ok(bytes_before.saturating_sub(self.bytes()))
    }

    /// Returns the size of a batch that lets files keep their size, about.
    pub(crate) fn batch_bytes(max_bytes: u64) -> u64 {
        (max_bytes / u64::from(PARTS)).min(FILE_BYTES / u64::from(PARTS))
    }

    pub(crate) fn bytes(&self) -> u64 {
        self.size.get() + self.folder.as_ref().map_or(0, Folder::summary_bytes)
    }

    /// Opens the folder unless it is open, and returns the Ingestors that have files.
    pub(crate) fn begin_round(&mut self, now: Millis) -> Vec<IngestorUid> {
        if self.folder.is_err() {
            self.reopen(now);
        }
        self.ingestors.keys().cloned().collect()
    }

    fn note_deletion(&mut self, error: Option<&io::Error>) {
        let error = error.filter(|it| it.kind() != io::ErrorKind::NotFound);
        if let (Some(error), None) = (error, &self.deletion_failure) {
            warn!(%error, "the history is turned off, but its files can't be deleted; trying again");
        }
        self.deletion_failure = error.map(io::Error::to_string);
    }

    /// Forgets what is known of the files, and reads their names again.
    fn reopen(&mut self, now: Millis) {
        if let Ok(folder) = &self.folder {
            folder.disk.release();
            self.agenda.needs_full_review = true;
        }
        let opening = (self.open_dir)()
            .and_then(|disk| Folder::open(disk, self.log, self.max_bytes, self.shape));
        if self.max_bytes == 0 {
            self.note_deletion(opening.as_ref().err());
        }
        let (folder, names) = match opening {
            Ok(opened) => opened,
            Err(error) => return self.folder = Err(error.to_string()),
        };
        self.ingestors
            .values_mut()
            .for_each(IngestorFiles::forget_files);
        (self.attempts_since, self.has_attempts_format) = (now, false);
        for (name, len) in names {
            if let FileName::AttemptsFormat { since, .. } = name {
                (self.attempts_since, self.has_attempts_format) = (since, true);
            }
            if let FileName::Since(uid, _)
            | FileName::Events(uid, _)
            | FileName::Attempts(uid, _)
            | FileName::Lineage(uid, _) = &name
            {
                let files = self.ingestors.entry(uid.clone());
                let files =
                    files.or_insert_with(|| IngestorFiles::new(uid.clone(), Millis(0), &self.size));
                files.add_listed(&name, len);
            }
        }
        for files in self.ingestors.values_mut() {
            files.end_listing(now);
        }
        self.folder = Ok(folder);
        self.agenda.needs_full_review = true;
        self.note_found_size();
    }

    /// Takes note of the Ingestors whose events are kept. Deletes their files whose time is over, and those of others
    /// as [`Removal`] says.
    pub(crate) fn review(&mut self, owners: Vec<Owner>, now: Millis) {
        self.removed_by_lineage.clear();
        self.agenda.due.clear();
        self.agenda.needs_full_review = false;
        let all = std::mem::take(&mut self.ingestors);
        self.review_histories(all, owners, now);
    }

    /// Reviews histories that were taken out of the store, and puts back those that stay.
    fn review_histories(
        &mut self,
        mut others: HashMap<IngestorUid, IngestorFiles>,
        owners: Vec<Owner>,
        now: Millis,
    ) {
        self.forget_old_erasures(now);
        let kept = owners.iter().map(|owner| &owner.uid);
        let reviewed = kept.chain(others.keys()).cloned().collect();
        for owner in owners {
            let uid = owner.uid.clone();
            let files = others.remove(&uid);
            let mut files =
                files.unwrap_or_else(|| IngestorFiles::new(uid.clone(), now, &self.size));
            let identity = owner.identity.clone();
            let is_known_to_keep = owner.keep_for.is_some();
            files.set_owner(owner, now);
            let result = match &self.folder {
                Ok(folder) => files
                    .expire(folder, now)
                    .and_then(|()| match self.removal {
                        Removal::WhenExpired => files.store_identity(folder, identity),
                        Removal::AtOnce if is_known_to_keep => files.store_lineage(folder, None),
                        Removal::AtOnce => Ok(()),
                    })
                    .map_err(|error| error.to_string()),
                Err(why) => Err(why.clone()),
            };
            if let Err(why) = result {
                files.fail(format!("the history's folder can't be used: {why}"), now);
            }
            self.ingestors.insert(uid, files);
        }
        self.review_removed(others, now);
        self.plan_reviews(reviewed, now);
    }

    fn review_removed(&mut self, others: HashMap<IngestorUid, IngestorFiles>, now: Millis) {
        let Ok(folder) = &self.folder else { return };
        folder.expire_cache(now);
        let is_off = self.max_bytes == 0;
        for (uid, mut files) in others {
            if let Some(lineage) = files.lineage {
                let members = self.removed_by_lineage.entry(lineage).or_default();
                members.insert(uid.clone());
            }
            let awaits_events = std::mem::take(&mut files.awaits_last_events);
            let erasing = match self.removal {
                Removal::WhenExpired if awaits_events => Ok(()),
                // With a lineage, it was removed while such histories were kept, and the flag may only be forgotten.
                Removal::AtOnce if files.lineage.is_none() || is_off => files.erase(folder),
                Removal::AtOnce | Removal::WhenExpired => files.expire_removed(folder, now),
            };
            if let Err(error) = erasing {
                if !files.has_failed(now) {
                    warn!(ingestor = %uid, %error, "a history can't be deleted; trying again");
                }
                files.fail(format!("files can't be deleted: {error}"), now);
                self.ingestors.insert(uid, files);
            } else if awaits_events || files.oldest_end().is_some() {
                self.ingestors.insert(uid, files);
            }
        }
    }

    pub(crate) fn keeps(&self, uid: &IngestorUid) -> bool {
        self.ingestors.contains_key(uid)
    }

    /// Like [`Store::append`]. `None`: the disk is full, and the caller still has the batch for a later attempt.
    pub(crate) fn append_if_disk_has_room(
        &mut self,
        uid: &IngestorUid,
        batch: &Batch,
        now: Millis,
    ) -> Option<bool> {
        let written = self.try_append(uid, batch);
        Some(self.unless_disk_is_full(uid, written)? || self.append(uid, batch, now))
    }

    /// Like [`Store::append_if_disk_has_room`], for attempts.
    pub(crate) fn append_attempts_if_disk_has_room(
        &mut self,
        uid: &IngestorUid,
        lines: &[u8],
        now: Millis,
    ) -> Option<bool> {
        if !self.keeps(uid) {
            return Some(true);
        }
        let written = self.try_append_attempts(uid, lines);
        Some(self.unless_disk_is_full(uid, written)? || self.append_attempts(uid, lines, now))
    }

    /// Returns whether a write has succeeded, and notes for the Ingestor's state whether it waits for the disk.
    fn unless_disk_is_full(
        &mut self,
        uid: &IngestorUid,
        written: io::Result<bool>,
    ) -> Option<bool> {
        let is_full = written
            .as_ref()
            .is_err_and(|it| it.kind() == io::ErrorKind::StorageFull);
        if let Some(files) = self.ingestors.get_mut(uid) {
            files.waits_for_disk = is_full;
        }
        (!is_full).then(|| written.unwrap_or(false))
    }

    /// Stores a batch durably. Returns false if it is lost instead, which the Ingestor's state then says.
    pub(crate) fn append(&mut self, uid: &IngestorUid, batch: &Batch, now: Millis) -> bool {
        let result = self.try_append(uid, batch).or_else(|error| {
            if self.folder.is_err() {
                return Err(error);
            }
            // Somebody may have deleted files, or the folder.
            self.reopen(now);
            self.try_append(uid, batch)
        });
        let Some(files) = self.ingestors.get_mut(uid) else {
            return false;
        };
        let last_time = batch
            .events
            .iter()
            .map(|(_, it)| it.event.accepted_at)
            .max();
        let last_time = last_time.unwrap_or_default();
        match result {
            Ok(true) => return true,
            Ok(false) => files.lose_for_room(last_time),
            Err(error) => {
                if !files.has_failed(now) {
                    warn!(ingestor = %uid, %error, "events are missing in the history");
                }
                files.lose_until(last_time);
                files.fail(format!("events can't be written: {error}"), now);
            }
        }
        files.close_last();
        false
    }

    /// Returns false if the batch has no room, even without all older events of its namespace.
    fn try_append(&mut self, uid: &IngestorUid, batch: &Batch) -> io::Result<bool> {
        self.agenda.note_change(uid);
        let folder = self.folder.clone().map_err(io::Error::other)?;
        let encoded = folder.codec.encode(&batch.events);
        if !self.make_room(&folder, Some(uid), encoded.len() as u64)? {
            return Ok(false);
        }
        let times = batch.events.iter().map(|(_, it)| it.event.accepted_at);
        let extent = Extent {
            position: batch.events.first().map(|(at, _)| *at).unwrap_or_default(),
            from: times.clone().min().unwrap_or_default(),
            to: times.max().unwrap_or_default(),
            number: batch.number,
        };
        let file_bytes = FILE_BYTES.min(self.max_bytes / u64::from(PARTS));
        let files = self.ingestors.get_mut(uid).ok_or(io::ErrorKind::NotFound)?;
        let count = batch.events.len() as u64;
        files.append(&folder, (extent, count), &encoded, file_bytes)?;
        Ok(true)
    }

    /// Stores lines of attempts, without a sync. Returns false if some are lost. Those of events that the history
    /// doesn't have aren't needed.
    pub(crate) fn append_attempts(&mut self, uid: &IngestorUid, lines: &[u8], now: Millis) -> bool {
        if !self.keeps(uid) {
            return true;
        }
        self.try_append_attempts(uid, lines)
            .unwrap_or_else(|error| {
                if let Some(files) = self.ingestors.get_mut(uid).filter(|it| !it.has_failed(now)) {
                    warn!(ingestor = %uid, %error, "attempts are missing in the history");
                    files.fail(format!("attempts can't be written: {error}"), now);
                }
                false
            })
    }

    fn try_append_attempts(&mut self, uid: &IngestorUid, lines: &[u8]) -> io::Result<bool> {
        self.agenda.note_change(uid);
        let folder = self.folder.clone().map_err(io::Error::other)?;
        if !self.make_room(&folder, Some(uid), lines.len() as u64 + 1)? {
            return Ok(false);
        }
        if !self.has_attempts_format {
            let (format, since) = (ATTEMPTS_FORMAT, self.attempts_since);
            folder.create_empty(&FileName::AttemptsFormat { format, since })?;
            self.has_attempts_format = true;
        }
        let lines = self.without_erased_attempts(uid, lines);
        for (keeper, lines) in self.attempts_by_keeper(uid, &lines) {
            let files = self
                .ingestors
                .get_mut(&keeper)
                .ok_or(io::ErrorKind::NotFound)?;
            files.append_attempts(&folder, &lines)?;
        }
        Ok(true)
    }

    /// Returns the time from which attempts are stored. An earlier release may have sent events before it.
    pub(crate) const fn attempts_since(&self) -> Millis {
        self.attempts_since
    }

    /// Records that a search has found events missing in a file. Returns false if that is deleted by now.
    pub(crate) fn note_damage(
        &mut self,
        uid: &IngestorUid,
        file: &FileView,
        message: String,
        now: Millis,
    ) -> bool {
        let exists = self
            .readable_files(uid)
            .iter()
            .any(|it| it.name == file.name);
        let Some(files) = self.ingestors.get_mut(uid).filter(|_| exists) else {
            return false;
        };
        if files.lose_until(file.end) {
            files.fail(message, now);
            self.agenda.note_change(uid);
        }
        true
    }

    /// Returns the time from which all events of an Ingestor are there.
    pub(crate) fn complete_since(&self, uid: &IngestorUid, now: Millis) -> Millis {
        let files = self.ingestors.get(uid);
        files.map_or(now, |files| files.complete_since(now))
    }

    /// Returns the folder, and an Ingestor's files from the oldest on.
    pub(crate) fn snapshot(&self, uid: &IngestorUid) -> Result<(Folder, Vec<FileView>), String> {
        Ok((self.folder.clone()?, self.readable_files(uid)))
    }
}
