//! Defines the inputs and the outputs of the gateway's catalog of Ingestors, as plain data.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::Name;
use crate::catalog::secrets::{KeySource, SecretRead, WatchKey};
use api::{Ingestor, tenant::TenantLimits};
use base::{IngestorUid, SpecDigest};
use endpoint::{routes::Table, tenant::Tenant};
use journal::SpecText;
use reports::facts::IngestorState;

/// Input of the gateway's catalog: a change that a Kubernetes watch has reported, or an answer of the journal.
#[expect(
    clippy::large_enum_variant,
    reason = "lives for a moment, on its way through a short queue"
)]
#[derive(Debug)]
pub enum Input {
    /// All Ingestors of the cluster were listed, each with its decision spec from the journal.
    IngestorsListed(Listing),
    /// All Ingestors of one namespace were listed. This happens if the gateway watches only some namespaces.
    IngestorsListedIn(String, Listing),
    IngestorApplied(WatchedIngestor),
    /// An Ingestor was created or changed, and can't be parsed.
    IngestorUnreadable(Unreadable),
    IngestorDeleted(Name),
    /// All namespaces of the cluster were listed, each with its name, UID and limits.
    NamespacesListed(Vec<(String, NamespaceRead)>),
    NamespaceApplied(String, NamespaceRead),
    NamespaceDeleted(String),
    /// A Secret that Ingestors reference was read, or could not be read.
    Secret(Name, SecretRead),
    /// All Secrets of a namespace were read. Secrets that are absent from this list don't exist.
    SecretsListed(String, BTreeMap<String, SecretRead>),
    /// A `ConfigMap` that Ingestors reference was read, or could not be read.
    ConfigMap(Name, SecretRead),
    /// All `ConfigMap`s of a namespace were read. `ConfigMap`s that are absent from this list don't exist.
    ConfigMapsListed(String, BTreeMap<String, SecretRead>),
    /// Keys were fetched from a URL, or could not be. The name is the referencing Ingestors' namespace and the URL.
    Url(Name, SecretRead),
    /// The API server refuses the gateway's watch of Secrets or `ConfigMap`s.
    SecretsForbidden(WatchKey),
    /// The journal has stored an Ingestor's decision spec, or has failed to store them.
    SpecPut {
        ingestor: IngestorUid,
        /// Digest of the stored rules for events. `None`: the journal failed to store them.
        put: Option<SpecDigest>,
    },
    /// The journal failed to remove a deleted Ingestor's data ([`Action::Forget`]), and the next attempt is due.
    NotForgotten {
        ingestor: IngestorUid,
        /// Number of failed attempts to remove the Ingestor's data. The wait before the next one grows with it.
        attempt: u32,
    },
}

/// UID and limits of a namespace.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NamespaceRead {
    /// UID of the namespace, which tells it from a later one of the same name.
    pub uid: String,
    /// Limits that the operator has set for the namespace.
    pub allowance: TenantLimits,
}

/// Ingestors from one list response of the API server, so all from the same moment.
#[derive(Debug, Default)]
pub struct Listing {
    /// Ingestors in the API server's response that this release can parse.
    pub found: Vec<WatchedIngestor>,
    /// Ingestors in the API server's response that this release can't parse, except for their metadata.
    pub unreadable: Vec<Unreadable>,
}

/// An Ingestor that another release wrote and this one can't parse. Its endpoint and its journal data stay as they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// Namespace and name of the Ingestor. If a new Ingestor with this name appears, this one was deleted.
    pub name: Name,
    pub uid: IngestorUid,
}

/// An Ingestor as the API server shows it, with its decision spec from the journal.
#[derive(Debug)]
pub struct WatchedIngestor {
    pub ingestor: Ingestor,
    /// Newest decision spec in the journal, if any. A restarted gateway continues with it without storing it again.
    pub in_force: Option<SpecText>,
    /// Newest specs in the journal of the forward queues that the Ingestor names.
    pub queues_in_force: Vec<SpecText>,
}

/// A call to the journal that the gateway must make because an Ingestor has changed or was deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Store an Ingestor's rules for events in the journal, and report the result as [`Input::SpecPut`].
    PutSpec {
        /// UID of the Ingestor, or the id of one of its forward queues.
        ingestor: IngestorUid,
        /// Rules for events (the decision spec) as JSON. The journal computes their digest.
        text: Arc<str>,
    },
    /// Tell the journal that an Ingestor was deleted, and report [`Input::NotForgotten`] if the call fails.
    Forget {
        ingestor: IngestorUid,
        /// Number of failed attempts to tell the journal of the Ingestor's deletion. The next wait grows with it.
        attempt: u32,
    },
}

/// Steps that the gateway must take after Ingestors, namespaces or keys have changed.
#[derive(Debug, Default)]
pub struct Settled {
    /// Calls to the journal, in the order in which they must be made.
    pub actions: Vec<Action>,
    /// Changed states of Ingestors, which cores write into their statuses. `None`: the Ingestor was deleted.
    pub facts: Vec<(IngestorUid, Option<IngestorState>)>,
    /// Tenant whose limits apply to each Ingestor's in-cluster source. `None`: it has no such source, or was deleted.
    pub sources: Vec<(IngestorUid, Option<Arc<Tenant>>)>,
    /// Work on the hook of each changed Ingestor. `None`: there is none, or the Ingestor was deleted.
    pub hooks: Vec<(IngestorUid, Option<outbound::hooks::Job>)>,
    /// New routing table with the paths of all endpoints. `None`: no route has changed.
    pub table: Option<Table>,
    /// Watches of Secrets, `ConfigMap`s and URLs that may have to start or to stop. `true`: the watch is needed.
    pub watches: BTreeMap<WatchKey, bool>,
    /// Secrets, `ConfigMap`s and URLs that Ingestors have begun to reference, and whose content the gateway doesn't
    /// have. A watch that runs already has ignored them until now, and must read them.
    pub unread: BTreeSet<(KeySource, Name)>,
}
