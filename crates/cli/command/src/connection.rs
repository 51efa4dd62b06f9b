//! Chooses the cluster to which a subcommand connects.

use std::path::{Path, PathBuf};

use kube::Client;

use super::{Environment, Failure};
use ops::kube::{client, kubeconfig::Selection};

/// Reason why a subcommand can't connect to any cluster.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("no kubeconfig: name one with --kubeconfig, or by the variable KUBECONFIG")]
    NoKubeconfig,
    #[error(
        "the trial with this data directory uses the API server {trial}, but the chosen context names {found}: name the trial's context with --context"
    )]
    NotTheTrialsServer { trial: String, found: String },
    #[error(transparent)]
    Client(#[from] client::Error),
}

/// How a subcommand reaches the cluster: by a kubeconfig, or from within a Pod.
#[derive(Debug, PartialEq, Eq)]
pub enum ClusterAccess {
    Kubeconfig(Selection),
    /// The subcommand runs in a Pod of the cluster, so that it can reach other Pods directly as well.
    Pod,
}

/// Flags that choose a cluster, as those of `kubectl` do.
#[derive(clap::Args, Clone, Debug, Default)]
pub struct ClusterFlags {
    /// Kubeconfig of the cluster [env: `ZEN_FABRIC_KUBECONFIG`; KUBECONFIG, which may list several] [default: the
    /// cluster that this Pod runs in, or ~/.kube/config]
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<PathBuf>,
    /// Context of the kubeconfig [env: `ZEN_FABRIC_CONTEXT`] [default: its current one]
    #[arg(long, global = true, value_name = "NAME")]
    pub context: Option<String>,
    /// The only API server that may be asked, since the command is for a trial on it.
    #[arg(skip)]
    pub trial_server: Option<String>,
}

impl ClusterFlags {
    /// Returns whether any of the flags is given.
    pub const fn names_cluster(&self) -> bool {
        self.kubeconfig.is_some() || self.context.is_some()
    }

    /// Chooses the cluster: by `--kubeconfig`, else by variables, else the Pod's own, else `kubectl`'s default.
    pub fn access(&self, environment: &Environment) -> Option<ClusterAccess> {
        let variable = |name| non_empty_variable(environment, name);
        let context = self.context.as_deref().filter(|name| !name.is_empty());
        let context = context
            .or_else(|| variable("ZEN_FABRIC_CONTEXT"))
            .map(str::to_owned);
        let named = self.kubeconfig.clone();
        let named = named.or_else(|| variable("ZEN_FABRIC_KUBECONFIG").map(PathBuf::from));
        let mut files = named.map_or_else(Vec::new, |list| Selection::of_list(&list, None).files);
        if files.is_empty() {
            let listed = variable("KUBECONFIG").unwrap_or_default().split(':');
            files.extend(listed.filter(|path| !path.is_empty()).map(PathBuf::from));
        }
        if files.is_empty() {
            // A Pod's account has no contexts, so who names one means another cluster.
            if context.is_none() && variable("KUBERNETES_SERVICE_HOST").is_some() {
                return Some(ClusterAccess::Pod);
            }
            files.push(Path::new(variable("HOME")?).join(".kube/config"));
        }
        Some(ClusterAccess::Kubeconfig(Selection { files, context }))
    }

    /// Returns a client for the cluster that [`Self::access`] chooses, and the API server's URL.
    pub fn connect(&self, environment: &Environment) -> Result<(Client, String), Error> {
        let (client, found) = match self.access(environment).ok_or(Error::NoKubeconfig)? {
            ClusterAccess::Kubeconfig(selection) => selection.connect()?,
            ClusterAccess::Pod => client::in_cluster()?,
        };
        match self.trial_server.clone() {
            Some(trial) if trial != found => Err(Error::NotTheTrialsServer { trial, found }),
            Some(_) | None => Ok((client, found)),
        }
    }
}

/// Takes the kind from a name as kubectl prints or takes it, such as `ingestor.zen.watcher.io/stripe`.
#[must_use]
pub fn split_kind(text: &str) -> (Option<&'static str>, &str) {
    let of_kind = |(prefix, rest): (&str, _)| {
        let prefix = prefix.to_ascii_lowercase();
        let (resource, group) = prefix
            .split_once('.')
            .unwrap_or((&prefix, "zen.watcher.io"));
        let singular = resource.strip_suffix('s').unwrap_or(resource);
        let kind = ["ingestor", "destination", "zenagentremediation"]
            .into_iter()
            .find(|it| *it == singular)?;
        matches!(group, "zen.watcher.io" | "v1.zen.watcher.io").then_some((Some(kind), rest))
    };
    text.split_once('/')
        .and_then(of_kind)
        .unwrap_or((None, text))
}

/// Returns `NAMESPACE/NAME` of an object that the user has written as that, or as `NAME` with `--namespace`.
/// `None`: the text has no namespace, and neither has the flag.
///
/// # Errors
/// They name different namespaces.
pub fn qualified_name(text: &str, namespace: Option<&str>) -> Result<Option<String>, Failure> {
    let (_, text) = split_kind(text);
    match (text.split_once('/'), namespace) {
        (Some((own, _)), Some(flag)) if own != flag => Err(Failure::usage(format!(
            "{text} isn't in the namespace {flag}: remove --namespace, or give only the name"
        ))),
        (Some(_), _) => Ok(Some(text.to_owned())),
        (None, _) => Ok(namespace.map(|namespace| format!("{namespace}/{text}"))),
    }
}

/// Returns the value of an environment variable that is set and not empty.
pub fn non_empty_variable<'e>(environment: &'e Environment, name: &str) -> Option<&'e str> {
    crate::variable(environment, name).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_form_of_kubectl_names_the_object() {
        for text in [
            "stripe",
            "shop/stripe",
            "ingestor/stripe",
            "Ingestors/stripe",
            "ingestor.zen.watcher.io/stripe",
            "ingestors.v1.zen.watcher.io/stripe",
            "Ingestor/shop/stripe",
        ] {
            let name = qualified_name(text, Some("shop")).ok().flatten();
            assert_eq!(name.as_deref(), Some("shop/stripe"), "{text}");
        }
    }

    #[test]
    fn flag_beats_variable_beats_pod_beats_home() {
        let access = |kubeconfig: Option<&str>, variables: &[(&str, &str)]| {
            let pairs = variables.iter();
            let environment: Environment = pairs
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect();
            ClusterFlags {
                kubeconfig: kubeconfig.map(PathBuf::from),
                ..ClusterFlags::default()
            }
            .access(&environment)
        };
        let file = |paths: &str| {
            let (files, context) = (paths.split(':').map(PathBuf::from).collect(), None);
            Some(ClusterAccess::Kubeconfig(Selection { files, context }))
        };
        let pod = ("KUBERNETES_SERVICE_HOST", "10.0.0.1");
        let home = ("HOME", "/home/me");
        assert_eq!(access(None, &[home]), file("/home/me/.kube/config"));
        assert_eq!(access(None, &[home, pod]), Some(ClusterAccess::Pod));
        assert_eq!(
            access(None, &[pod, ("KUBECONFIG", ":/a:/b")]),
            file("/a:/b")
        );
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
