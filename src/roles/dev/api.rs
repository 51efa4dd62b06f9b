//! Provides the Kubernetes API of `zen-fabric dev`: the embedded one, or that of a cluster by its kubeconfig.

use std::{
    fs, io,
    path::{self, Path, PathBuf},
    sync::Arc,
};

use kube::Client;
use tokio_util::sync::CancellationToken;

use super::{sample, trial};
use crate::roles::error::{Error, write_failed};
use base::{tasks::Tasks, time::Clock};
use command::dev_cluster::{TRIAL_FILE, TrialCluster};
use config::Config;
use ops::kube::kubeconfig::Selection;

/// The Kubernetes API server that `dev` uses, and its address for others.
pub(super) struct ApiServer {
    pub(super) client: Client,
    pub(super) url: String,
    /// One file, or several as in `KUBECONFIG`.
    pub(super) kubeconfig: PathBuf,
    /// Its files, and the context that was chosen at the start.
    pub(super) selection: Selection,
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
        let trial_file = config.data_dir.join(TRIAL_FILE);
        if config.api.kubeconfig.is_some() {
            let api = Self::connect_to_cluster(kubeconfig, &config.api).await?;
            api.write_trial_cluster(&trial_file)
                .map_err(write_failed(&trial_file))?;
            return Ok(api);
        }
        if trial_file.exists() {
            fs::remove_file(&trial_file).map_err(write_failed(&trial_file))?;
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
        // Tools such as kind add their cluster to the file that `KUBECONFIG` names, which may be this one.
        let selection = Selection::of_list(&kubeconfig, None).with_fixed_context()?;
        let (_, url) = selection.connect()?;
        Ok(Self {
            client,
            url,
            kubeconfig,
            selection,
            embedded: Some(handle),
        })
    }

    async fn connect_to_cluster(
        kubeconfig: PathBuf,
        settings: &config::ApiServer,
    ) -> Result<Self, Error> {
        let selection = Selection::of_list(&kubeconfig, settings.context.clone());
        let selection = selection.with_fixed_context()?;
        let (client, url) = selection.connect()?;
        trial::require_fit(&client).await.map_err(|obstacle| {
            Box::new(trial::Error {
                context: selection.context.clone().unwrap_or_default(),
                server: url.clone(),
                obstacle,
            })
        })?;
        if settings.install_crds {
            sample::install_crds(&client).await?;
        } else {
            sample::require_crds(&client).await?;
        }
        Ok(Self {
            client,
            url,
            kubeconfig,
            selection,
            embedded: None,
        })
    }

    /// Keeps commands with this data directory on this cluster, in any folder and with any current context.
    fn write_trial_cluster(&self, file: &Path) -> io::Result<()> {
        let files = self.selection.files.iter().map(path::absolute);
        let absolute = Selection {
            files: files.collect::<Result<_, _>>()?,
            context: None,
        };
        let cluster = TrialCluster {
            kubeconfig: absolute.names().into(),
            context: self.selection.context.clone(),
            server: self.url.clone(),
        };
        fs::write(file, serde_json::to_vec(&cluster)?)
    }

    pub(super) const fn is_trial(&self) -> bool {
        self.embedded.is_none()
    }

    /// Returns the context that commands must name to reach a trial's cluster; `None` for the embedded API.
    pub(super) fn trial_context(&self) -> Option<&str> {
        let context = self.selection.context.as_deref();
        context.filter(|_| self.is_trial())
    }

    /// Returns the kubeconfig, unless there are several: the flag `--kubeconfig` of kubectl takes only one.
    pub(super) fn only_file(&self) -> Option<&Path> {
        match self.selection.files.as_slice() {
            [file] => Some(file),
            _ => None,
        }
    }

    /// Returns the flags that keep a core on this API server, however the kubeconfig has changed when it restarts.
    pub(super) fn core_flags(&self) -> Vec<String> {
        let context = self.selection.context.as_deref().unwrap_or_default();
        let mut flags = vec![
            format!("--kubeconfig={}", self.kubeconfig.display()),
            format!("--context={context}"),
            format!("--required-server={}", self.url),
        ];
        flags.extend(self.is_trial().then(|| "--trial".to_owned()));
        flags
    }

    /// Returns the server's address without the slash at its end.
    pub(super) fn shown_url(&self) -> &str {
        self.url.trim_end_matches('/')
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
