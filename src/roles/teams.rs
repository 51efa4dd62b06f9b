//! Opens a gateway's port for teams, and follows their sessions.

use std::{io, net::SocketAddr, sync::Arc};

use kube::Client;

use super::{base::ProcessContext, error::Error, ingress::Ingress, listen, stored::MountedStore};
use admin::sessions::Sessions;
use config::Config;
use ops::admin_port::teams;

/// Starts to follow the sessions of teams. `None`: the configuration has no port for them.
///
/// Readiness doesn't wait for this watch: senders need no session.
pub(super) fn watch_sessions(
    config: &Config,
    ingress: &Ingress,
    client: Client,
    base: &ProcessContext,
) -> Option<Arc<Sessions>> {
    config.fleet.teams_port?;
    let sessions = Arc::new(Sessions::new(client, Arc::clone(&base.clock)));
    let watched = Arc::clone(&sessions);
    ingress
        .tasks
        .spawn_until_stopped("sessions", async move { watched.watch().await });
    Some(sessions)
}

/// Serves the port for teams, and returns its address. `None`: the configuration has no such port.
pub(super) async fn serve(
    config: &Config,
    credentials: Arc<peer::Credentials>,
    sessions: Option<Arc<Sessions>>,
    ingress: &Ingress,
    stored: Option<&Arc<MountedStore>>,
) -> Result<Option<String>, Error> {
    let (Some(port), Some(sessions)) = (config.fleet.teams_port, sessions) else {
        return Ok(None);
    };
    let address = SocketAddr::new(config.fleet.teams_bind, port);
    let (listener, bound_address) = listen(address, "teams", "teams-port").await?;
    let routes = ingress
        .local_routes
        .team_server
        .teams_routes(Arc::clone(&sessions));
    let of_stored = stored.map(|stored| stored.teams_routes(sessions));
    let routes = routes.merge(of_stored.unwrap_or_default());
    let tls = move || {
        credentials
            .server_config_for_anybody()
            .map_err(io::Error::other)
    };
    teams::serve(listener, tls, routes, &ingress.tasks);
    Ok(Some(bound_address))
}
