//! Builds the client for the Kubernetes API, with TLS by rustls on aws-lc-rs, and without retries of its own.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use kube::{Client, Config, client::ClientBuilder, config::KubeconfigError, runtime::watcher};
use tower::timeout::TimeoutLayer;

use super::{call::error_chain_text, kubeconfig::Selection};

/// Time without any data after which a connection to the API server is given up, because the server, or something
/// between, is gone. No healthy watch is silent for so long, since bookmarks come once a minute.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(100);

/// Time within which an API server's answer must begin. Without this limit, a watch that is opened anew could hang
/// on another connection to the same dead server. It is longer than [`TIME_LIMIT`](super::call::TIME_LIMIT), so
/// that other calls fail by that limit, whose error tells more.
pub(super) const RESPONSE_TIMEOUT: Duration = Duration::from_secs(20);

/// Seconds after which a watch ends and is opened anew. If it hasn't ended 5 s later, it counts as dead. A changed
/// Secret must be known soon, and a request a minute costs little.
const WATCH_SECONDS: u32 = 55;

/// Reason why no client for the Kubernetes API could be built. Nothing was sent to any server.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot read the kubeconfig {}", path.display())]
    Kubeconfig {
        path: PathBuf,
        #[source]
        source: Box<KubeconfigError>,
    },
    #[error("the kubeconfig {files} has {missing}: choose one of {known} with --context")]
    Context {
        files: String,
        /// What is missing, such as `no current context`.
        missing: String,
        known: String,
    },
    #[error(
        "the kubeconfig now names the server {found}, and `zen-fabric dev` has begun on {required}: restore the kubeconfig, or start `dev` again"
    )]
    OtherServer { found: String, required: String },
    /// It doesn't quote the URL, which may have a password.
    #[error(
        "proxy-url or HTTPS_PROXY is no URL of a proxy: write http://HOST:PORT, or the same with https or socks5"
    )]
    Proxy,
    #[error(
        "cannot read NO_PROXY ({0}): list hosts, addresses and networks, with one comma between two and none at either end"
    )]
    NoProxy(kube::config::NoProxyError),
    /// No kubeconfig was named, and the process runs in no Pod.
    #[error(
        "no kubeconfig was named (--kubeconfig), and this process runs in no Pod with a service account"
    )]
    NoCluster(#[source] Box<kube::config::InClusterError>),
    #[error("cannot build a client for the Kubernetes API at {server}: {}", reason(.r#source))]
    Build {
        server: String,
        // The raw name keeps thiserror from reporting it a second time, as the cause.
        r#source: Box<kube::Error>,
    },
}

/// Returns an error with its causes, and without the prefix `ServiceError`.
fn reason(error: &kube::Error) -> String {
    if let kube::Error::Service(inner) = error {
        return error_chain_text(&**inner);
    }
    error_chain_text(error)
}

/// Returns a client for the cluster that a kubeconfig's current context names, and that cluster's address.
pub fn from_kubeconfig(path: &Path) -> Result<(Client, String), Error> {
    Selection::of_list(path, None).connect()
}

/// Returns a client for the cluster that the settings of a process name, and that cluster's address.
pub fn for_settings(api: &config::ApiServer) -> Result<(Client, String), Error> {
    let Some(path) = &api.kubeconfig else {
        return in_cluster();
    };
    let (client, found) = Selection::of_list(path, api.context.clone()).connect()?;
    match api.required_server.clone() {
        Some(required) if required != found => Err(Error::OtherServer { found, required }),
        Some(_) | None => Ok((client, found)),
    }
}

/// Returns a client for the cluster in which this process runs, and that cluster's address. The client uses the
/// Pod's service account.
///
/// # Errors
/// The process runs in no Pod, or in a Pod without a service account's token.
pub fn in_cluster() -> Result<(Client, String), Error> {
    let config = Config::incluster().map_err(|source| Error::NoCluster(Box::new(source)))?;
    let server = config.cluster_url.to_string();
    Ok((from_config(config)?, server))
}

/// Builds a client from `config`, with the client's own retry switched off.
pub fn from_config(mut config: Config) -> Result<Client, Error> {
    // Callers slow down when they get 429 or 503. Retries in the client would hide these answers and add delay.
    config.default_retry = false;
    config.read_timeout = Some(READ_TIMEOUT);
    // The read timeout counts from the request, and not from when its connection became idle.
    config.reset_reader_on_write = true;
    let server = config.cluster_url.to_string();
    let builder = ClientBuilder::try_from(config).map_err(|source| Error::Build {
        server,
        source: Box::new(source),
    })?;
    Ok(builder
        .with_layer(&TimeoutLayer::new(RESPONSE_TIMEOUT))
        .build())
}

/// Returns the configuration of every watch. A dead connection is noticed within a minute, because the watch is
/// opened anew so often. If the new connection is dead as well, that is noticed within 20 s, because an answer must
/// begin in this time.
#[must_use]
pub fn watch_config() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Namespace;
    use kube::{Api, api::ListParams};

    use super::*;

    /// A client gives up a request that the server never answers. Tokio's paused time runs ahead as soon as all
    /// tasks wait.
    #[tokio::test(start_paused = true)]
    async fn silent_server_times_out() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let config = Config::new(format!("http://{address}").parse().unwrap());
        let api: Api<Namespace> = Api::all(from_config(config).unwrap());
        let all = ListParams::default();
        let listing = api.list(&all);
        let outcome =
            tokio::time::timeout(RESPONSE_TIMEOUT + Duration::from_secs(1), listing).await;
        outcome.expect("it waits for ever").unwrap_err();
    }
}
