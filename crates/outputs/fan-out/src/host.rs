//! Defines what the fan-out needs of its gateway: who subscribes, their Namespaces, and the way into their queues.

use std::{collections::BTreeMap, fmt, sync::Arc, time::Instant};

use futures::future::BoxFuture;
use serde::{Deserialize, Serialize};

use base::{Event, Group, IngestorUid, Millis, QueueId, RecordId, locks::FairLock};
use decide::forward::{SharedEvent, TeamVariable};
use reports::facts::SubscriptionReport;

/// Names a Destination or an Ingestor, and is written as `namespace/name`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Name {
    pub namespace: String,
    pub name: String,
}

/// The Destinations that any Ingestor subscribes to.
pub type Listing = BTreeMap<Name, Subscriptions>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subscriptions {
    /// The queues of the Ingestors that name the Destination in `output.destinations`.
    pub publishers: Vec<QueueId>,
    pub subscribers: BTreeMap<Name, Subscriber>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscriber {
    pub uid: IngestorUid,
    /// A Namespace that was read earlier may be another one of the same name.
    pub seen_at: Instant,
    pub state: SubscriberState,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriberState {
    Active,
    /// It is disabled, or has no usable spec.
    Paused,
    /// Its namespace has too many older subscribers of this Destination.
    Surplus,
}

/// What admission needs of a Namespace.
#[derive(Debug)]
pub struct Namespace {
    pub(crate) uid: String,
    pub(crate) created_at: Millis,
    pub(crate) labels: BTreeMap<String, String>,
    pub(crate) variable: TeamVariable,
}

pub trait Host: Send + Sync + 'static {
    /// `None`: the gateway may not know all subscribers of this journal yet.
    fn listing(&self) -> Option<Arc<Listing>>;

    /// `None`: the journal doesn't have the subscriber's specs yet.
    fn inlet(&self, subscriber: &IngestorUid) -> Option<Arc<dyn Inlet>>;

    /// Returns whether the Ingestor of a publisher's queue takes requests.
    fn is_accepting(&self, queue: &QueueId) -> bool;

    fn namespace_reader(&self, name: &str) -> Box<dyn NamespaceReader>;

    /// Returns the lock under which the whole gateway parses one stored large body at a time.
    fn large_body_lock(&self) -> &FairLock;

    /// Takes the states of all subscribers of a Destination.
    fn report(&self, destination: &Name, reports: Vec<(IngestorUid, SubscriptionReport)>);
}

/// The way into one subscriber's queues.
pub trait Inlet: Send + Sync {
    /// Returns the writes that store an event, in their order. It may compute for long.
    fn groups(&self, event: &SharedEvent<'_>, now: Millis) -> Vec<Group>;

    /// Returns whether one of its entries has `ordered`.
    fn is_ordered(&self) -> bool;

    /// Shows an event to listeners, after the last of its `writes` has stored it as `record`.
    fn note_stored(&self, publishers_copy: &Event, writes: &[Group], record: RecordId);
}

pub trait NamespaceReader: Send {
    /// Returns the Namespace as it is now, but never as it was before `not_before`. `Ok(None)`: there is none.
    fn read(
        &mut self,
        not_before: Option<Instant>,
    ) -> BoxFuture<'_, Result<Option<Arc<Namespace>>, String>>;
}

impl Name {
    /// Reads `namespace/name`.
    #[must_use]
    pub fn parse(title: &str) -> Self {
        let (namespace, name) = title.split_once('/').unwrap_or_default();
        Self::new(namespace, name)
    }

    pub(crate) fn title(&self) -> Arc<str> {
        self.to_string().into()
    }

    #[must_use]
    pub fn new(namespace: &str, name: &str) -> Self {
        Self {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

impl From<String> for Name {
    fn from(text: String) -> Self {
        Self::parse(&text)
    }
}

impl From<Name> for String {
    fn from(name: Name) -> Self {
        name.to_string()
    }
}

impl Namespace {
    #[must_use]
    pub fn new(
        name: &str,
        uid: String,
        created_at: Millis,
        labels: BTreeMap<String, String>,
    ) -> Self {
        Self {
            variable: TeamVariable::new(name, &labels),
            uid,
            created_at,
            labels,
        }
    }
}
