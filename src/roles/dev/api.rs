//! Provides the Kubernetes API of `zen-fabric dev`: the embedded one, or that of a cluster by its kubeconfig.

use std::{path::PathBuf, sync::Arc};

use kube::Client;
use tokio_util::sync::CancellationToken;

use super::sample;
use crate::roles::error::Error;
use base::{tasks::Tasks, time::Clock};
use config::Config;
use ops::kube::client;

/// The Kubernetes API server that `dev` uses, and its address for others.
pub(super) struct ApiServer {
    pub(super) client: Client,
    pub(super) url: String,
    pub(super) kubeconfig: PathBuf,
    /// `None`: the current context.
    pub(super) context: Option<String>,
    pub(super) embedded: Option<embedded::Handle>,
}

impl ApiServer {
    /// Connects to a cluster's API server, or starts the embedded one. All CRDs of this project are installed when
    /// it returns.
    pub(super) async fn start(
        config: &Config,
        clock: &Arc<dyn Clock>,
        tasks: &Tasks,
    ) -> Result<Self, Error> {
        let kubeconfig = config.kubeconfig();
        if config.api.kubeconfig.is_some() {
            let (client, url) = client::for_settings(&config.api)?;
            if config.api.install_crds {
                sample::install_crds(&client).await?;
            } else {
                sample::require_crds(&client).await?;
            }
            return Ok(Self {
                client,
                url,
                kubeconfig,
                context: config.api.context.clone(),
                embedded: None,
            });
        }
        let options = embedded::Options {
            data_dir: Some(config.data_dir.join("api")),
            bind: ([127, 0, 0, 1], config.api.port).into(),
            clock: Arc::clone(clock),
        };
        let handle = embedded::Server::start(options, tasks).await?;
        handle.write_kubeconfig(&kubeconfig)?;
        let client = handle.client();
        sample::install_crds(&client).await?;
        let url = handle.address().map(|address| format!("https://{address}"));
        Ok(Self {
            client,
            url: url.unwrap_or_default(),
            kubeconfig,
            context: None,
            embedded: Some(handle),
        })
    }

    /// Returns a token that is cancelled when the embedded API can't write its objects to disk any more; never for
    /// a cluster's API.
    pub(super) fn failure_token(&self) -> CancellationToken {
        let embedded = self.embedded.as_ref();
        embedded.map(embedded::Handle::broken).unwrap_or_default()
    }

    /// Returns why the embedded API can't write its objects to disk.
    pub(super) fn failure(&self) -> String {
        let failure = self.embedded.as_ref().and_then(embedded::Handle::failure);
        failure.unwrap_or_default()
    }
}
