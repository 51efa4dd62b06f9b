//! Puts the web UI on the admin port of `dev` or of a gateway.

use std::{io, sync::Arc};

use axum::Router;

use super::{
    base::ProcessContext,
    error::Error,
    ingress::{AdminTokens, Ingress},
    stored::MountedStore,
};
use config::Config;
use console::{
    caller::Shared,
    own::{self, Host, OwnGateway, Role},
};
use wire::FleetNames;

pub(super) fn routes(
    role: Role,
    (ingress, stored): (&Ingress, Option<&MountedStore>),
    tokens: &AdminTokens,
    config: &Config,
    base: &ProcessContext,
) -> Result<Router, Error> {
    let host = Host {
        role,
        gateway: OwnGateway {
            fleet: Arc::clone(&ingress.fleet_view),
            store: stored.map(MountedStore::status_source),
        },
        api: ingress.client.clone(),
        admin_url: base.admin_url(),
        page_token: tokens.page.clone(),
    };
    let fleet = FleetNames {
        namespace: config.fleet.namespace.as_str().into(),
        release: config.fleet.name.as_str().into(),
        owned: false,
    };
    let shared = Shared::new(Arc::clone(&base.clock), base.tasks.clone(), fleet);
    own::routes(host, shared).map_err(|error| Error::Io(io::Error::other(error)))
}
