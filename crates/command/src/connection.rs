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
pub enum Reach {
    Kubeconfig(PathBuf),
    /// The subcommand runs in a Pod of the cluster, so that it can reach other Pods directly as well.
    Pod,
}

/// Returns the way to the cluster that a subcommand uses: by the flag `--kubeconfig`, else by environment
/// variables, else from within the Pod in which this runs, else by `kubectl`'s default kubeconfig.
pub fn reach(flag: Option<&Path>, environment: &Environment) -> Option<Reach> {
    // KUBECONFIG may name several; what is meant by "current" is in the first.
    let listed = || named(environment, "KUBECONFIG").and_then(|paths| paths.split(':').next());
    let variable = || named(environment, "ZEN_FABRIC_KUBECONFIG").or_else(listed);
    let told = flag.map(Path::to_owned);
    if let Some(path) = told.or_else(|| variable().map(PathBuf::from)) {
        return Some(Reach::Kubeconfig(path));
    }
    if named(environment, "KUBERNETES_SERVICE_HOST").is_some() {
        return Some(Reach::Pod);
    }
    let home = named(environment, "HOME")?;
    Some(Reach::Kubeconfig(Path::new(home).join(".kube/config")))
}

/// Connects to the cluster that [`reach`] chooses: that of a kubeconfig, or the one in whose Pod this process runs.
pub async fn in_reach(flag: Option<&Path>, environment: &Environment) -> Result<Client, Error> {
    let (client, _) = match reach(flag, environment).ok_or(Error::NoKubeconfig)? {
        Reach::Kubeconfig(path) => client::from_kubeconfig(&path).await?,
        Reach::Pod => client::in_cluster()?,
    };
    Ok(client)
}

/// Returns the value of an environment variable that is set and not empty.
pub fn named<'e>(environment: &'e Environment, wanted: &str) -> Option<&'e str> {
    crate::variable(environment, wanted).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_named_comes_before_the_pods_cluster_and_that_before_the_users() {
        let of = |flag: Option<&str>, variables: &[(&str, &str)]| {
            let pairs = variables.iter();
            let environment: Environment = pairs
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect();
            reach(flag.map(Path::new), &environment)
        };
        let file = |path: &str| Some(Reach::Kubeconfig(path.into()));
        let pod = ("KUBERNETES_SERVICE_HOST", "10.0.0.1");
        let home = ("HOME", "/home/me");
        assert_eq!(of(None, &[home]), file("/home/me/.kube/config"));
        assert_eq!(of(None, &[home, pod]), Some(Reach::Pod));
        assert_eq!(of(None, &[pod, ("KUBECONFIG", "/a:/b")]), file("/a"));
        assert_eq!(of(None, &[pod, ("KUBECONFIG", "")]), Some(Reach::Pod));
        let both = [("KUBECONFIG", "/a"), ("ZEN_FABRIC_KUBECONFIG", "/b")];
        assert_eq!(of(None, &both), file("/b"));
        assert_eq!(of(Some("/flag"), &both), file("/flag"));
        assert_eq!(of(None, &[]), None);
    }
}
