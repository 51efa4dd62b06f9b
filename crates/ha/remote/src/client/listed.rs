//! Keeps what a gateway's list says of one journal, and names that journal in each call to the gateway.

use tokio::sync::watch;
use tonic::{
    Request, Status,
    metadata::{Ascii, MetadataValue},
    service::Interceptor,
};

use super::Remote;
use crate::{JOURNAL_METADATA, pb};
use base::LogId;

/// One journal at one gateway. If any part of this changes, the core connects anew. The default is the local journal.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct JournalKey {
    /// Empty for the local journal.
    pub(crate) name: String,
    /// `None`: the key isn't from a list.
    pub(crate) log: Option<LogId>,
    pub(crate) epoch: u64,
    pub(crate) has_store: bool,
}

/// The part of a journal's entry that changes while the gateway serves it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Activity {
    pub(crate) is_idle: bool,
    pub(crate) is_accepting: bool,
    /// True if the gateway has sent a list without the journal.
    pub(crate) is_withdrawn: bool,
}

#[derive(Clone, Debug)]
pub(crate) struct Listed {
    pub(crate) key: JournalKey,
    /// Keeps the last report when the journal is no longer listed.
    pub(crate) activity: watch::Receiver<Activity>,
}

/// Adds the name of a stored journal to a call. `None`: the call is for the local journal.
#[derive(Clone, Debug)]
pub(super) struct Selector(Option<MetadataValue<Ascii>>);

pub(crate) fn parse_entry(entry: pb::ListedJournal) -> (JournalKey, Activity) {
    let key = JournalKey {
        name: entry.name,
        log: Some(LogId(entry.log)),
        epoch: entry.epoch,
        has_store: entry.accepting.is_some(),
    };
    let activity = Activity {
        is_idle: entry.idle,
        is_accepting: entry.accepting.unwrap_or_default(),
        is_withdrawn: false,
    };
    (key, activity)
}

impl Remote {
    /// Returns whether the journal is in object storage, and so can move to another gateway.
    #[must_use]
    pub fn is_stored(&self) -> bool {
        !self.shared.listed.key.name.is_empty()
    }

    /// Returns whether, by the gateway's last list, no event waits in this local journal and none is accepted into it.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.shared.listed.activity.borrow().is_idle
    }

    /// Returns whether the gateway has said that it doesn't run the journal any more, rather than fallen silent.
    #[must_use]
    pub fn is_withdrawn(&self) -> bool {
        self.shared.listed.activity.borrow().is_withdrawn
    }

    /// Returns whether the journal takes new events, by the gateway's last list. `None`: the gateway has no store.
    #[must_use]
    pub fn is_accepting(&self) -> Option<bool> {
        let Listed { key, activity } = &self.shared.listed;
        key.has_store.then(|| activity.borrow().is_accepting)
    }

    /// Returns the epoch under which the gateway holds a stored journal; 0 for a local one.
    pub(crate) fn epoch(&self) -> u64 {
        self.shared.listed.key.epoch
    }
}

impl Selector {
    pub(super) fn of(key: &JournalKey) -> Result<Self, Status> {
        let name = &key.name;
        if name.is_empty() {
            return Ok(Self(None));
        }
        let value = name.parse().map_err(|_invalid| {
            Status::data_loss(format!("{name:?} can't be the name of a journal"))
        })?;
        Ok(Self(Some(value)))
    }
}

impl Interceptor for Selector {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(name) = &self.0 {
            let metadata = request.metadata_mut();
            metadata.insert(JOURNAL_METADATA, name.clone());
        }
        Ok(request)
    }
}
