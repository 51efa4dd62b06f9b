//! Follows how many events the Ingestors' statuses list as waiting in this gateway. If it left now, those would be missed.

use std::collections::HashMap;

use kube::ResourceExt as _;
use parking_lot::Mutex;

use super::{
    Handle,
    catalog::{Input, Name},
};
use api::Ingestor;
use base::LogId;

#[derive(Debug)]
pub(super) struct ListedBacklog {
    /// Id of this gateway's journal, as statuses write it.
    log: String,
    by_ingestor: Mutex<HashMap<Name, u64>>,
}

impl ListedBacklog {
    pub(super) fn new(log: LogId) -> Self {
        Self {
            log: log.to_string(),
            by_ingestor: Mutex::default(),
        }
    }

    pub(super) fn note_change(&self, input: &Input) {
        let mut by_ingestor = self.by_ingestor.lock();
        if let Input::IngestorApplied(found) = input {
            by_ingestor.extend([self.entry_of(&found.ingestor)]);
        } else if let Input::IngestorDeleted(name) = input {
            by_ingestor.remove(name);
        } else if let Input::IngestorUnreadable(unreadable) = input {
            by_ingestor.remove(&unreadable.name);
        } else if let Input::IngestorsListed(listing) = input {
            *by_ingestor = listing
                .found
                .iter()
                .map(|it| self.entry_of(&it.ingestor))
                .collect();
        } else if let Input::IngestorsListedIn(listed, listing) = input {
            by_ingestor.retain(|(namespace, _), _| namespace != listed);
            by_ingestor.extend(listing.found.iter().map(|it| self.entry_of(&it.ingestor)));
        }
    }

    fn entry_of(&self, ingestor: &Ingestor) -> (Name, u64) {
        let mut waiting = ingestor.status.iter().flat_map(|status| &status.waiting);
        let own = waiting.find(|entry| entry.log == self.log);
        let name = (
            ingestor.namespace().unwrap_or_default(),
            ingestor.name_any(),
        );
        (name, own.map_or(0, |entry| entry.events.unsigned_abs()))
    }
}

impl Handle {
    /// Returns the number of events that wait in this gateway according to the Ingestors' `status.waiting`.
    #[must_use]
    pub fn listed_backlog(&self) -> u64 {
        let by_ingestor = self.shared.listed_backlog.by_ingestor.lock();
        by_ingestor.values().copied().fold(0, u64::saturating_add)
    }
}
