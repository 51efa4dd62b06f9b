//! Keeps the files of one Ingestor, and knows from which time on they have all its events.

mod erase;
mod expiry;
mod identity;
mod view;

use std::{
    borrow::Cow,
    collections::{BTreeMap, VecDeque},
    io,
    sync::Arc,
    time::Duration,
};

pub(crate) use self::view::{CompanionView, FileView};
use super::{
    Folder, Owner, PARTS,
    companions::Companions,
    size::{PartSize, TotalSize},
};
use crate::names::{Extent, FileName, Lineage};
use api::decision::Identity;
use api::ingestor::{
    FORWARD_MESSAGE,
    history_reasons::{FAILED, FULL},
};
use base::{IngestorUid, Millis, Position, disk::DiskFile};
use decide::text::clip;
use delivery::attempts::{AttemptLine, accepted_at_of};
use reports::facts::{ForwardProblem, HistoryState};

/// Time by which an event may have been accepted before the beginning of its file. A webhook's events are never
/// further out of order, unless a clock jumps.
const DISORDER: Duration = Duration::from_mins(1);

/// Time by which a new history's `since` may follow its first event, although none is missing.
const START_LAG: Duration = Duration::from_secs(10);

/// Time for which a status shows a failure, as it shows a dead letter.
const FAILURE_SHOWN_FOR: Duration = Duration::from_mins(10);

/// Size from which the end of a file in object storage isn't uploaded again with each checkpoint: a new file begins.
/// Smaller files would cost more than they save, since each checkpoint names them all.
const MAX_REWRITTEN_BYTES: u64 = 512 * 1_024;

/// Longest time in one file while an Ingestor's `keepFor` is unknown.
const SPAN_IF_UNKNOWN: Duration = Duration::from_secs(10);

/// Stands for the `keepFor` of an Ingestor that was deleted before this history had read it. A prune may last as long.
const KEEP_IF_NEVER_KNOWN: Duration = Duration::from_hours(1);

#[derive(Debug)]
pub(super) struct IngestorFiles {
    pub(super) uid: IngestorUid,
    pub(super) owner: Option<Owner>,
    /// Oldest first, each with its size.
    pub(super) files: VecDeque<(Extent, u64)>,
    pub(super) companions: Companions,
    /// For the closed files that an erasure has read, by their first position: the latest time of acceptance in each.
    known_ends: BTreeMap<Position, Millis>,
    /// Size of the files and their companions.
    bytes: PartSize,
    /// Number of the event with which the last file may go on. `None`: it is closed, since its end is in doubt.
    next_number: Option<u64>,
    /// Time from which no event is missing, unless its time is over.
    since: Millis,
    /// Value of `since` in the name of its file.
    stored_since: Option<Millis>,
    /// Time of acceptance up to which events were deleted, or never written, for lack of room.
    evicted_until: Option<Millis>,
    last_failure: Option<(Millis, String)>,
    /// True if the last write has found the disk full, and will be repeated.
    pub(super) waits_for_disk: bool,
    /// True if the Ingestor or its `keepFor` is gone, and the files only wait until they expire.
    pub(super) is_removed: bool,
    pub(super) awaits_last_events: bool,
    /// Value in the name of its file. `None`: it has no such file.
    pub(super) lineage: Option<Lineage>,
    /// Content of that file, once it has been read or written.
    identity: Option<Identity>,
}

impl IngestorFiles {
    pub(super) fn new(uid: IngestorUid, since: Millis, total: &TotalSize) -> Self {
        Self {
            uid,
            owner: None,
            files: VecDeque::new(),
            companions: Companions::default(),
            known_ends: BTreeMap::new(),
            bytes: total.new_part(),
            next_number: None,
            since,
            stored_since: None,
            evicted_until: None,
            last_failure: None,
            waits_for_disk: false,
            is_removed: false,
            awaits_last_events: false,
            lineage: None,
            identity: None,
        }
    }

    pub(super) const fn bytes(&self) -> u64 {
        self.bytes.get()
    }

    /// Returns whether the gateway has yet to learn if the Ingestor keeps a history.
    pub(super) fn is_unread(&self) -> bool {
        !self.is_removed && self.keep_for().is_none()
    }

    pub(super) fn namespace(&self) -> &str {
        self.owner.as_ref().map_or("", |owner| &owner.namespace)
    }

    /// Takes note of the Ingestor's settings and counts, and of events that these show to be missing.
    pub(super) fn set_owner(&mut self, owner: Owner, now: Millis) {
        if self.is_removed {
            // No event was kept while `keepFor` was gone.
            self.lose_until(now);
            self.next_number = None;
        }
        if let Some(accepted_at) = owner.bypassed_at {
            self.lose_until(accepted_at);
        }
        let last_ended = owner
            .tally
            .last_accepted_at
            .filter(|_| owner.tally.backlog == 0);
        let keep_for = owner.keep_for.or_else(|| self.keep_for());
        (self.owner, self.is_removed) = (Some(Owner { keep_for, ..owner }), false);
        if self.files.is_empty() && last_ended.is_some_and(|at| self.lose_until(at)) {
            self.fail(
                "somebody has deleted the files of the history".to_owned(),
                now,
            );
        }
    }

    pub(super) fn set_former_owner(&mut self, owner: Owner) {
        let keep_for = self
            .keep_for()
            .or_else(|| self.files.is_empty().then_some(KEEP_IF_NEVER_KNOWN));
        self.owner = Some(Owner { keep_for, ..owner });
        self.is_removed = true;
        self.awaits_last_events = true;
    }

    fn name(&self, extent: Extent) -> FileName {
        FileName::Events(self.uid.clone(), extent)
    }

    // === Reading the names ===

    pub(super) fn forget_files(&mut self) {
        self.files.clear();
        self.known_ends.clear();
        self.lineage = None;
        self.identity = None;
        self.companions = Companions::default();
        self.bytes.clear();
        (self.next_number, self.stored_since) = (None, None);
    }

    pub(super) fn add_listed(&mut self, name: &FileName, len: u64) {
        match name {
            FileName::Since(_, since) => self.stored_since = Some(*since),
            FileName::Lineage(_, lineage) => {
                self.lineage = Some(*lineage);
                // It has no payload, and a size of 0 tells a stopping gateway that its volume has none.
                return;
            }
            FileName::Events(_, extent) => self.files.push_back((*extent, len)),
            FileName::Attempts(_, extent) => self.companions.add_listed(*extent, len),
            FileName::Format { .. } | FileName::AttemptsFormat { .. } => {}
        }
        self.bytes += len;
    }

    pub(super) fn end_listing(&mut self, now: Millis) {
        let files = self.files.make_contiguous();
        files.sort_by_key(|(extent, _)| extent.position);
        self.since = self.since.max(self.stored_since.unwrap_or(now));
    }

    // === Writing ===

    /// Writes `encoded`, which has `count` events of this `batch`, to the end of the last file or to a new one.
    pub(super) fn append(
        &mut self,
        folder: &Folder,
        (batch, count): (Extent, u64),
        encoded: &[u8],
        file_bytes: u64,
    ) -> io::Result<()> {
        let is_next = self.next_number.take() == Some(batch.number);
        let fits = |(file, len): &(Extent, u64)| {
            // `keepFor` may be shorter than it was when the file began.
            let to = file.to.min(file.from.plus(self.span()));
            *len < file_bytes && file.from.minus(DISORDER) <= batch.from && batch.to <= to
        };
        let may_go_on = is_next && self.files.back().is_some_and(fits);
        let (file, len) = match may_go_on.then(|| self.open_last(folder)).transpose()? {
            Some(last) if last.0.bytes_rewritten_by_append() < MAX_REWRITTEN_BYTES => last,
            Some(_) | None => {
                self.begin_file(folder, batch)?;
                self.open_last(folder)?
            }
        };
        if let Err(error) = file.write_at(len, encoded).and_then(|()| file.sync()) {
            // A full disk would otherwise get an empty file in each round.
            if len == 0 {
                self.remove_newest(folder)?;
            }
            return Err(error);
        }
        let written = encoded.len() as u64;
        if let Some((_, len)) = self.files.back_mut() {
            *len += written;
        }
        self.bytes += written;
        self.next_number = Some(batch.number + count);
        Ok(())
    }

    /// Returns the last file, and its size.
    fn open_last(&self, folder: &Folder) -> io::Result<(Arc<dyn DiskFile>, u64)> {
        let (extent, len) = self.files.back().copied().ok_or(io::ErrorKind::NotFound)?;
        Ok((folder.disk.open(&self.name(extent).to_string())?, len))
    }

    fn begin_file(&mut self, folder: &Folder, batch: Extent) -> io::Result<()> {
        // The journal hands events out again if a crash came between their write and its commit.
        let is_superseded = |(file, _): &(Extent, u64)| file.position >= batch.position;
        while self.files.back().is_some_and(is_superseded) {
            self.remove_newest(folder)?;
        }
        let extent = Extent {
            to: batch.to.max(batch.from.plus(self.span())),
            ..batch
        };
        folder.create_empty(&self.name(extent))?;
        self.files.push_back((extent, 0));
        Ok(())
    }

    /// Appends each line to the companion of the newest file that began at or before its event's acceptance.
    pub(super) fn append_attempts(&mut self, folder: &Folder, lines: &[u8]) -> io::Result<()> {
        let mut by_file: BTreeMap<Position, (Extent, Vec<_>)> = BTreeMap::new();
        for line in lines.split_inclusive(|byte| *byte == b'\n') {
            if let Some(accepted_at) = accepted_at_of(line)
                && let Some(file) = self.file_for(accepted_at)
            {
                let (_, lines) = by_file.entry(file.position).or_insert((file, Vec::new()));
                if !self.may_lack_event(accepted_at) {
                    lines.push(Cow::Borrowed(line));
                } else if let Some(attempt) = AttemptLine::parse(line) {
                    // An erasure finds a response only through its event.
                    lines.push(Cow::Owned(attempt.to_line_without_texts()));
                }
            }
        }
        for (file, lines) in by_file.into_values() {
            let lines: Vec<&[u8]> = lines.iter().map(|line| &**line).collect();
            self.bytes += self.companions.append(folder, (&self.uid, file), &lines)?;
        }
        Ok(())
    }

    /// Returns whether this time lies before the history's beginning, or before the end of a gap in it.
    fn may_lack_event(&self, accepted_at: Millis) -> bool {
        let is_among_first_events = self.oldest_file().is_some_and(|oldest| {
            oldest.from <= accepted_at && self.since <= oldest.from.plus(START_LAG)
        });
        accepted_at < self.since && !is_among_first_events
    }

    /// `None`: the history no longer has an event of this time.
    fn file_for(&self, accepted_at: Millis) -> Option<Extent> {
        let mut files = self.files.iter().map(|(file, _)| *file);
        let oldest = files.clone().next()?;
        let may_be_in_oldest = oldest.from.minus(DISORDER) <= accepted_at;
        let found = files.rfind(|file| file.from <= accepted_at);
        found.or_else(|| may_be_in_oldest.then_some(oldest))
    }

    pub(super) const fn close_last(&mut self) {
        self.next_number = None;
    }

    // === Deleting ===

    fn remove_newest(&mut self, folder: &Folder) -> io::Result<()> {
        if let Some((extent, len)) = self.files.back().copied() {
            self.bytes -= self.companions.remove(folder, &self.uid, extent)?;
            folder.remove(&self.name(extent))?;
            self.files.pop_back();
            self.known_ends.remove(&extent.position);
            self.bytes -= len;
        }
        Ok(())
    }

    /// Deletes the oldest file. `since` is stored first, so that no crash leaves it too early.
    fn remove_oldest(&mut self, folder: &Folder) -> io::Result<()> {
        let (Some(end), Some((extent, len))) = (self.oldest_end(), self.files.front().copied())
        else {
            return Ok(());
        };
        self.lose_until(end);
        // A full disk may refuse a new name, and must still get the file's room.
        let stored = self.store_since(folder);
        self.bytes -= self.companions.remove(folder, &self.uid, extent)?;
        folder.remove(&self.name(extent))?;
        self.files.pop_front();
        self.known_ends.remove(&extent.position);
        self.bytes -= len;
        stored
    }

    pub(super) fn evict_oldest(&mut self, folder: &Folder) -> io::Result<()> {
        self.evicted_until = self.oldest_end();
        self.remove_oldest(folder)
    }

    /// Deletes the files whose events are all older than `keepFor`, and stores `since` if that has changed.
    pub(super) fn expire(&mut self, folder: &Folder, now: Millis) -> io::Result<()> {
        let oldest_wanted = self.oldest_wanted(now);
        while self.view(0).is_some_and(|file| file.latest < oldest_wanted) {
            self.remove_oldest(folder)?;
        }
        self.store_since(folder)
    }

    /// Deletes the files that the Ingestor's last `keepFor` would have deleted by now, and with the last one the rest.
    pub(super) fn expire_removed(&mut self, folder: &Folder, now: Millis) -> io::Result<()> {
        self.is_removed = true;
        let keep_for = self.last_keep_for();
        while self
            .view(0)
            .is_some_and(|file| file.latest < now.minus(keep_for))
        {
            self.remove_oldest(folder)?;
        }
        if self.files.is_empty() {
            self.erase(folder)
        } else {
            Ok(())
        }
    }

    pub(super) fn erase(&mut self, folder: &Folder) -> io::Result<()> {
        while !self.files.is_empty() {
            self.remove_newest(folder)?;
        }
        self.store_lineage(folder, None)?;
        let marker = self
            .stored_since
            .map(|since| FileName::Since(self.uid.clone(), since));
        marker.map_or(Ok(()), |name| folder.remove(&name))
    }

    fn store_since(&mut self, folder: &Folder) -> io::Result<()> {
        let name = |since| FileName::Since(self.uid.clone(), since);
        match self.stored_since {
            Some(stored) if stored == self.since => return Ok(()),
            Some(stored) => {
                let (from, to) = (name(stored).to_string(), name(self.since).to_string());
                match folder.disk.rename(&from, &to) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => {
                        folder.create_empty(&name(self.since))?;
                    }
                    renamed => renamed.and_then(|()| folder.disk.sync_dir())?,
                }
            }
            None => folder.create_empty(&name(self.since))?,
        }
        self.stored_since = Some(self.since);
        Ok(())
    }

    // === What is there ===

    /// Records that events up to this time of acceptance may be missing. Returns false if that was known.
    pub(super) fn lose_until(&mut self, accepted_at: Millis) -> bool {
        let is_new = self.since <= accepted_at;
        self.since = self.since.max(Millis(accepted_at.0.saturating_add(1)));
        is_new
    }

    pub(super) fn lose_for_room(&mut self, accepted_at: Millis) {
        self.evicted_until = Some(accepted_at);
        self.lose_until(accepted_at);
    }

    pub(super) fn fail(&mut self, message: String, now: Millis) {
        self.waits_for_disk = false;
        self.last_failure = Some((now, clip(&message, FORWARD_MESSAGE)));
    }

    pub(super) fn has_failed(&self, now: Millis) -> bool {
        let is_recent = |(at, _): &(Millis, String)| now.since(*at) < FAILURE_SHOWN_FOR;
        self.last_failure.as_ref().is_some_and(is_recent)
    }

    fn keep_for(&self) -> Option<Duration> {
        self.owner.as_ref()?.keep_for
    }

    /// Returns the longest time in one file.
    fn span(&self) -> Duration {
        self.keep_for().map_or(SPAN_IF_UNKNOWN, |all| all / PARTS)
    }

    fn oldest_wanted(&self, now: Millis) -> Millis {
        self.keep_for()
            .map_or(Millis(0), |keep_for| now.minus(keep_for))
    }

    pub(super) fn complete_since(&self, now: Millis) -> Millis {
        self.since.max(self.oldest_wanted(now))
    }

    pub(super) fn oldest_file(&self) -> Option<Extent> {
        self.files.front().map(|(file, _)| *file)
    }

    pub(super) fn oldest_end(&self) -> Option<Millis> {
        Some(self.view(0)?.end)
    }

    pub(super) fn state(&self, now: Millis) -> HistoryState {
        let oldest_wanted = self.oldest_wanted(now);
        let problem = |reason: &str, message: &str| ForwardProblem {
            reason: reason.to_owned(),
            message: message.to_owned(),
        };
        let failure = self.last_failure.as_ref().filter(|_| self.has_failed(now));
        let failure = failure.map(|(_, message)| problem(FAILED, message));
        let waits = "the gateway's disk is full, so events wait in the journal for up to a minute: free some space, or enlarge the volume";
        let failure = failure.or_else(|| self.waits_for_disk.then(|| problem(FAILED, waits)));
        let is_full = self
            .evicted_until
            .is_some_and(|until| until >= oldest_wanted);
        let full = "the history is full, and events are deleted before keepFor has passed: raise the chart's gateway.historyBytes, or lower keepFor";
        let step = self.since_step();
        let since = round_up(self.since, Duration::from_secs(1)).max(round_up(oldest_wanted, step));
        HistoryState {
            since: Some(since),
            bytes: self.bytes(),
            problem: failure.or_else(|| is_full.then(|| problem(FULL, full))),
        }
    }
}

fn round_up(time: Millis, step: Duration) -> Millis {
    let step_ms = Millis(0).plus(step).0;
    let missing = (step_ms - time.0.rem_euclid(step_ms)) % step_ms;
    Millis(time.0.saturating_add(missing))
}
