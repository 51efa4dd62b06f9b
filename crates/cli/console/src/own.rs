//! Serves the console on the admin port of `dev` or of a gateway, with that process's own journals.

use std::{fmt, sync::Arc};

use axum::Router;

use crate::{
    caller::{Caller, Identity, Kind, Offer, Shared},
    fleet::FleetHistory,
    pasted::Pasted,
    routes,
};
use admin::{
    journals::StoreSource,
    token::{PAGE_FILE, Token},
};
use locate::{following::GatewayAccess, http::TrustError, process::Transport};
use ops::kube::kubeconfig::Selection;

/// What only the gateway knows in whose process the console runs.
pub struct OwnGateway {
    pub fleet: Arc<FleetHistory>,
    /// `None`: it has no store.
    pub store: Option<StoreSource>,
}

impl fmt::Debug for OwnGateway {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("OwnGateway").finish_non_exhaustive()
    }
}

#[derive(Debug)]
pub enum Role {
    /// The link has an administrator's rights, at the gateway and in the cluster.
    Dev {
        admin_token: Token,
        cluster: Selection,
    },
    /// The link reads, retries and resends events.
    Gateway { name: String },
}

/// The process that serves the console.
#[expect(
    missing_debug_implementations,
    reason = "a client of Kubernetes has none"
)]
pub struct Host {
    pub role: Role,
    pub gateway: OwnGateway,
    pub api: kube::Client,
    /// The console asks for events at this port as a command does, so the same limits and audit apply.
    pub admin_url: String,
    pub page_token: Token,
}

/// Returns the console's routes, for the admin port.
pub fn routes(host: Host, shared: Shared) -> Result<Router, TrustError> {
    let (name, kind, token, cluster) = match host.role {
        Role::Dev {
            admin_token,
            cluster,
        } => ("Administrator", Kind::Dev, admin_token, Some(cluster)),
        Role::Gateway { name } => {
            let token = host.page_token.clone();
            (PAGE_FILE, Kind::Gateway { name }, token, None)
        }
    };
    let identity = Identity {
        name: name.to_owned(),
        key: name.to_owned(),
        kind,
        api: host.api,
        namespaces: Offer::Any { first: None },
        gateways: GatewayAccess::AdminPort(Arc::new(Transport::of_admin_port(
            token,
            host.admin_url,
        )?)),
        pasted: cluster
            .as_ref()
            .map_or_else(Pasted::default, |it| Pasted::on_this_machine(Some(it))),
        cluster: cluster.and_then(|it| it.context),
    };
    let caller = Caller::new(identity, &Arc::new(shared.in_gateway(host.gateway)));
    Ok(routes::behind_token(host.page_token, caller))
}
