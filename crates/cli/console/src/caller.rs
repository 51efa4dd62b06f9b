//! Knows who asks: their client of Kubernetes, their namespaces and rights, and their way to the gateways.

mod extract;
mod namespaces;
mod rights;

use std::{fmt, sync::Arc};

pub use self::{
    extract::{Asking, InNamespace},
    namespaces::{NamespaceSource, Offer},
};
use self::{namespaces::Listing, rights::Reviews};
use crate::{kept::ByType, own::OwnGateway, pasted::Pasted};
use api::session::Level;
use base::{tasks::Tasks, time::Clock};
use command::Failure;
use locate::{
    fleet::FleetClient,
    following::{self, Follower, GatewayAccess, Sighting},
    journals::Journals,
};
use wire::FleetNames;

/// Whose rights a request has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The user of the kubeconfig with which `zen-fabric ui` runs.
    Kubeconfig,
    /// A person who has logged in.
    Hosted,
    /// The administrator of `zen-fabric dev`.
    Dev,
    /// The holder of a gateway's `page-token`.
    Gateway { name: String },
}

/// What all callers of a process have in common.
#[derive(Debug)]
pub struct Shared {
    clock: Arc<dyn Clock>,
    tasks: Tasks,
    fleet: FleetNames,
    own_gateway: Option<OwnGateway>,
    values: ByType,
}

impl Shared {
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>, tasks: Tasks, fleet: FleetNames) -> Self {
        Self {
            clock,
            tasks,
            fleet,
            own_gateway: None,
            values: ByType::default(),
        }
    }

    pub(crate) fn in_gateway(self, gateway: OwnGateway) -> Self {
        let own_gateway = Some(gateway);
        Self {
            own_gateway,
            ..self
        }
    }
}

/// What a [`Caller`] is made from.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Identity {
    pub name: String,
    /// Differs between two callers whose rights may differ.
    pub key: String,
    pub kind: Kind,
    pub api: kube::Client,
    /// The cluster's name for people, if it has one.
    pub cluster: Option<String>,
    pub namespaces: Offer,
    pub gateways: GatewayAccess,
    pub pasted: Pasted,
}

/// Somebody who looks at the page, with all that is kept for them.
pub struct Caller {
    name: String,
    key: String,
    kind: Kind,
    api: kube::Client,
    cluster: Option<String>,
    pasted: Pasted,
    offer: Offer,
    listing: Listing,
    reviews: Reviews,
    gateways: Follower,
    values: ByType,
    shared: Arc<Shared>,
}

impl fmt::Debug for Caller {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Caller").field(&self.name).finish()
    }
}

impl Caller {
    /// Asks nobody yet.
    #[must_use]
    pub fn new(identity: Identity, shared: &Arc<Shared>) -> Self {
        let (clock, tasks) = (Arc::clone(&shared.clock), shared.tasks.clone());
        Self {
            name: identity.name,
            key: identity.key,
            kind: identity.kind,
            api: identity.api,
            cluster: identity.cluster,
            pasted: identity.pasted,
            offer: identity.namespaces,
            listing: Listing::default(),
            reviews: Reviews::default(),
            gateways: Follower::new(identity.gateways, clock, tasks),
            values: ByType::default(),
            shared: Arc::clone(shared),
        }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    pub fn key(&self) -> &str {
        &self.key
    }

    pub const fn kind(&self) -> &Kind {
        &self.kind
    }

    pub const fn api(&self) -> &kube::Client {
        &self.api
    }

    pub fn cluster(&self) -> Option<&str> {
        self.cluster.as_deref()
    }

    /// Returns what takes the place of `zen-fabric` in a command that is to reach this cluster when it is pasted.
    pub fn command_prefix(&self) -> &str {
        &self.pasted.zen_fabric
    }

    /// Returns the same for `kubectl`.
    pub fn kubectl_prefix(&self) -> &str {
        &self.pasted.kubectl
    }

    /// Returns the program alone, for the commands that ask no cluster, such as `init` and `send`.
    pub fn program(&self) -> &str {
        &self.pasted.program
    }

    pub fn clock(&self) -> &Arc<dyn Clock> {
        &self.shared.clock
    }

    /// Returns the group for work that goes on when the browser hangs up.
    pub fn tasks(&self) -> &Tasks {
        &self.shared.tasks
    }

    pub fn fleet(&self) -> FleetClient {
        FleetClient {
            client: self.api.clone(),
            names: self.shared.fleet.clone(),
        }
    }

    /// Returns what the gateway knows in whose process the console runs. `None`: it runs in `zen-fabric ui`.
    pub fn own_gateway(&self) -> Option<&OwnGateway> {
        self.shared.own_gateway.as_ref()
    }

    /// Returns the value of this type that is kept for this caller.
    pub fn state<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.values.get()
    }

    /// Returns the value of this type that is kept for all callers.
    pub fn shared<T: Default + Send + Sync + 'static>(&self) -> Arc<T> {
        self.shared.values.get()
    }

    /// Returns a client for each journal. That of a silent gateway fails at once, with the reason.
    pub async fn journals(&self, namespace: &str) -> Result<Journals, Failure> {
        Ok(self.sighting(namespace).await?.journals.clone())
    }

    /// Returns what the caller may do with events. `None`: nothing, or [`Self::journals`] says why it is unknown.
    pub async fn level(&self, namespace: &str) -> Option<Level> {
        Some(self.sighting(namespace).await.ok()?.level)
    }

    /// Returns all that the last lookup of the gateways has found.
    pub async fn sighting(&self, namespace: &str) -> Result<Arc<Sighting>, following::Error> {
        self.gateways.current(namespace).await
    }

    /// Says that the events and their counts aren't those of all gateways. `None`: they are.
    pub fn scope(&self) -> Option<String> {
        let Kind::Gateway { name } = &self.kind else {
            return None;
        };
        Some(format!(
            "Events and their counts are only those in the journals of the gateway {name}. `zen-fabric ui` shows those of all gateways."
        ))
    }
}
