//! Chooses the cluster to which a subcommand connects.

use std::path::{Path, PathBuf};

use kube::Client;

use super::Environment;
use ops::kube::client;

/// Reason why a subcommand can't connect to any cluster.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("no kubeconfig: name one with --kubeconfig, or by the variable KUBECONFIG")]
    NoKubeconfig,
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// How a subcommand reaches the cluster: by a kubeconfig, or from within a Pod.
#[derive(Debug, PartialEq, Eq)]
pub enum ClusterAccess {
    Kubeconfig(PathBuf),
    /// The subcommand runs in a Pod of the cluster, so that it can reach other Pods directly as well.
    Pod,
}

/// Chooses the cluster: by `--kubeconfig`, else by variables, else the Pod's own, else `kubectl`'s default.
pub fn choose_access(
    kubeconfig: Option<&Path>,
    environment: &Environment,
) -> Option<ClusterAccess> {
    // KUBECONFIG may list several files. Only the first one is used.
    let first_of_kubeconfig =
        || non_empty_variable(environment, "KUBECONFIG").and_then(|paths| paths.split(':').next());
    let variable =
        || non_empty_variable(environment, "ZEN_FABRIC_KUBECONFIG").or_else(first_of_kubeconfig);
    let flag_path = kubeconfig.map(Path::to_owned);
    if let Some(path) = flag_path.or_else(|| variable().map(PathBuf::from)) {
        return Some(ClusterAccess::Kubeconfig(path));
    }
    if non_empty_variable(environment, "KUBERNETES_SERVICE_HOST").is_some() {
        return Some(ClusterAccess::Pod);
    }
    let home = non_empty_variable(environment, "HOME")?;
    Some(ClusterAccess::Kubeconfig(
        Path::new(home).join(".kube/config"),
    ))
}

/// Connects to the cluster that [`choose_access`] chooses.
pub async fn connect(
    kubeconfig: Option<&Path>,
    environment: &Environment,
) -> Result<Client, Error> {
    let (client, _) = match choose_access(kubeconfig, environment).ok_or(Error::NoKubeconfig)? {
        ClusterAccess::Kubeconfig(path) => client::from_kubeconfig(&path).await?,
        ClusterAccess::Pod => client::in_cluster()?,
    };
    Ok(client)
}

/// Returns the value of an environment variable that is set and not empty.
pub fn non_empty_variable<'e>(environment: &'e Environment, name: &str) -> Option<&'e str> {
    crate::variable(environment, name).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flag_beats_variable_beats_pod_beats_home() {
        let access = |kubeconfig: Option<&str>, variables: &[(&str, &str)]| {
            let pairs = variables.iter();
            let environment: Environment = pairs
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect();
            choose_access(kubeconfig.map(Path::new), &environment)
        };
        let file = |path: &str| Some(ClusterAccess::Kubeconfig(path.into()));
        let pod = ("KUBERNETES_SERVICE_HOST", "10.0.0.1");
        let home = ("HOME", "/home/me");
        assert_eq!(access(None, &[home]), file("/home/me/.kube/config"));
        assert_eq!(access(None, &[home, pod]), Some(ClusterAccess::Pod));
        assert_eq!(access(None, &[pod, ("KUBECONFIG", "/a:/b")]), file("/a"));
        assert_eq!(
            access(None, &[pod, ("KUBECONFIG", "")]),
            Some(ClusterAccess::Pod)
        );
        let both = [("KUBECONFIG", "/a"), ("ZEN_FABRIC_KUBECONFIG", "/b")];
        assert_eq!(access(None, &both), file("/b"));
        assert_eq!(access(Some("/flag"), &both), file("/flag"));
        assert_eq!(access(None, &[]), None);
    }
}
