//! Tells commands which cluster the `zen-fabric dev` of a data directory uses.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use serde::{Deserialize, Serialize};

use crate::{Failure, connection::ClusterFlags};

/// Name of the embedded API's kubeconfig in the data directory.
pub const DEV_KUBECONFIG: &str = "kubeconfig";

/// Name of the [`TrialCluster`] in the data directory. A start with the embedded API removes it.
pub const TRIAL_FILE: &str = "trial.json";

/// The real cluster that a trial has chosen at its start. It has no credentials.
#[derive(Debug, Deserialize, Serialize)]
pub struct TrialCluster {
    /// Absolute paths, as the variable `KUBECONFIG` lists them.
    pub kubeconfig: PathBuf,
    pub context: Option<String>,
    pub server: String,
}

impl TrialCluster {
    /// `None`: no trial was the last to use the directory.
    pub fn read(data_dir: &Path) -> Result<Option<Self>, Failure> {
        let path = data_dir.join(TRIAL_FILE);
        let read = fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        match read {
            Ok(trial) => Ok(Some(trial)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(format!(
                "cannot read the trial's cluster from {}: {error}. Start `zen-fabric dev` again",
                path.display()
            )
            .into()),
        }
    }

    /// Returns flags that reach this cluster and no other. `given` may name another way to it, such as another user's.
    #[must_use]
    pub fn flags(self, given: &ClusterFlags) -> ClusterFlags {
        let (kubeconfig, context) = match given.kubeconfig.clone() {
            Some(file) => (file, given.context.clone()),
            None => (self.kubeconfig, given.context.clone().or(self.context)),
        };
        ClusterFlags {
            kubeconfig: Some(kubeconfig),
            context,
            trial_server: Some(self.server),
        }
    }
}

/// Returns flags for the embedded API of a data directory. `None`: it never had one.
#[must_use]
pub fn embedded_api_flags(data_dir: &Path) -> Option<ClusterFlags> {
    let kubeconfig = data_dir.join(DEV_KUBECONFIG);
    kubeconfig.exists().then(|| ClusterFlags {
        kubeconfig: Some(kubeconfig),
        ..ClusterFlags::default()
    })
}
