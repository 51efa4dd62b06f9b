//! Describes the files of one Ingestor to readers, which hold no lock.

use super::{DISORDER, IngestorFiles};
use crate::names::FileName;
use base::{IngestorUid, Millis, Position};

/// A file of events, as a search needs it.
#[derive(Clone, Debug)]
pub(crate) struct FileView {
    /// The Ingestor in its name, which may be a deleted predecessor.
    pub(crate) keeper: IngestorUid,
    pub(crate) name: String,
    /// Bytes that were written when the search began.
    pub(crate) len: u64,
    /// Positions of its events. Entries behind them are in the next file, too.
    pub(crate) positions: std::ops::Range<Position>,
    /// Number of events that it should have.
    pub(crate) count: u64,
    /// Time of acceptance of its first event, and bounds for those of all.
    pub(crate) from: Millis,
    pub(crate) earliest: Millis,
    pub(crate) latest: Millis,
    /// Like `latest`, but from the file's own name, so it holds whatever the order of the files.
    pub(crate) latest_by_name: Millis,
    /// Time around which its last event was accepted, at the latest.
    pub(crate) end: Millis,
    /// The files that may have attempts of its events: its own companion, and those of its neighbours.
    pub(crate) companions: Vec<CompanionView>,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CompanionView {
    /// The first position of its file of events.
    pub(crate) position: Position,
    pub(crate) name: String,
    pub(crate) len: u64,
}

impl FileView {
    pub(crate) fn own_companion(&self) -> Option<&CompanionView> {
        self.companions
            .iter()
            .find(|it| it.position == self.positions.start)
    }
}

impl IngestorFiles {
    /// A subscriber's events keep their publisher's time, however long they were held up. Only a webhook is known to
    /// get its events in the order of their times.
    fn is_in_order_of_time(&self) -> bool {
        let is_webhook = self
            .owner
            .as_ref()
            .is_some_and(|it| it.publishers_namespace.is_none());
        is_webhook && !self.is_removed && !self.is_unread()
    }

    pub(in crate::store) fn view(&self, index: usize) -> Option<FileView> {
        let (file, len) = self.files.get(index)?;
        let next = self.files.get(index + 1).map(|(next, _)| next);
        let tally = self.owner.as_ref().map(|owner| owner.tally);
        // Events that have left the queue are in the last file, or lost.
        let ended = tally.map_or(0, |tally| tally.requests.saturating_sub(tally.backlog));
        let next_number = next.map(|next| next.number).or(self.next_number);
        let newest = tally.and_then(|tally| tally.last_accepted_at);
        let bound = newest.map_or(file.to, |newest| newest.min(file.to));
        let mut beginnings = self.files.range(index + 1..).map(|(later, _)| later.from);
        let next_beginning = beginnings.find(|from| *from >= file.from);
        let end = next_beginning.map_or(bound, |from| bound.min(from));
        let latest = if self.is_in_order_of_time() && next.is_some_and(|it| it.from >= file.from) {
            bound.min(end.plus(DISORDER))
        } else {
            bound
        };
        let neighbours = index.saturating_sub(1)..self.files.len().min(index + 2);
        let neighbours = self.files.range(neighbours).map(|(file, _)| *file);
        let companions = neighbours.filter_map(|file| {
            Some(CompanionView {
                len: self.companions.len_of(file)?,
                position: file.position,
                name: FileName::Attempts(self.uid.clone(), file).to_string(),
            })
        });
        Some(FileView {
            keeper: self.uid.clone(),
            companions: companions.collect(),
            name: self.name(*file).to_string(),
            len: *len,
            positions: file.position..next.map_or(Position(u64::MAX), |next| next.position),
            count: next_number.unwrap_or(ended).saturating_sub(file.number),
            from: file.from,
            earliest: file.from.minus(DISORDER),
            latest,
            latest_by_name: file.to,
            end,
        })
    }

    pub(in crate::store) fn views(&self) -> Vec<FileView> {
        (0..self.files.len())
            .filter_map(|index| self.view(index))
            .collect()
    }
}
