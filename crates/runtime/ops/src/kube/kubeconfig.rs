//! Chooses a cluster as `kubectl` does: by a context of one or several kubeconfigs.

use std::{
    env,
    net::IpAddr,
    path::{Path, PathBuf},
};

use http::Uri;
use kube::{
    Client, Config,
    config::{Context, Kubeconfig, KubeconfigError},
};
use serde::de::Error as _;

use super::{client::Error, login};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Selection {
    /// The first file that defines a name or the current context decides. Of several, missing ones are skipped.
    pub files: Vec<PathBuf>,
    /// `None`: the current context.
    pub context: Option<String>,
}

impl Selection {
    /// Selects from one file, or from several that `list` names as the variable `KUBECONFIG` does.
    #[must_use]
    pub fn of_list(list: &Path, context: Option<String>) -> Self {
        // The name of a file may have a colon.
        let files = if list.exists() {
            vec![list.to_owned()]
        } else {
            let listed = env::split_paths(list);
            listed.filter(|it| !it.as_os_str().is_empty()).collect()
        };
        Self { files, context }
    }

    /// Names the context that is chosen now, so that a later `kubectl config use-context` has no effect.
    pub fn with_fixed_context(mut self) -> Result<Self, Error> {
        if self.context.is_none() {
            self.context = self.read()?.current_context;
        }
        Ok(self)
    }

    /// Returns a client for the cluster, and that cluster's address. The crate kube takes `HTTPS_PROXY` and `NO_PROXY`
    /// from the variables of the process.
    pub fn connect(&self) -> Result<(Client, String), Error> {
        let config = self.load()?;
        let server = config.cluster_url.to_string();
        match login::client(config) {
            Ok(client) => Ok((client, server)),
            Err(why) => Err(Error::Build {
                server,
                source: Box::new(kube::Error::Service(why)),
            }),
        }
    }

    fn load(&self) -> Result<Config, Error> {
        let mut kubeconfig = self.read()?;
        kubeconfig.current_context = self.context.clone().or(kubeconfig.current_context);
        let name = self.context_in(&kubeconfig)?.cluster.clone();
        let cluster = kubeconfig.clusters.iter().find(|it| it.name == name);
        let own_proxy = cluster.and_then(|it| it.cluster.as_ref()?.proxy_url.as_ref());
        let has_own_proxy = own_proxy.is_some_and(|url| !url.is_empty());
        let invalid = |source| unreadable(Path::new(&self.names()), source);
        let mut config = Config::try_from(kubeconfig).map_err(|error| {
            if let KubeconfigError::ParseNoProxy(why) = error {
                Error::NoProxy(why)
            } else if matches!(error, KubeconfigError::ParseProxyUrl(_)) {
                Error::Proxy
            } else {
                invalid(error)
            }
        })?;
        if !is_server(&config.cluster_url) {
            let why = format!("the cluster {name} needs a server such as https://HOST:6443");
            return Err(invalid(parse_error(&why)));
        }
        if is_loopback(&config.cluster_url) && !has_own_proxy {
            config.proxy_url = None;
        }
        if config.default_namespace.is_empty() {
            "default".clone_into(&mut config.default_namespace);
        }
        Ok(config)
    }

    /// Returns the files as the variable `KUBECONFIG` lists them.
    #[must_use]
    pub fn names(&self) -> String {
        let names: Vec<_> = self.files.iter().map(|it| it.to_string_lossy()).collect();
        names.join(":")
    }

    /// Merges the files.
    fn read(&self) -> Result<Kubeconfig, Error> {
        let has_any = self.files.iter().any(|path| path.exists());
        let mut merged = Kubeconfig::default();
        for path in self.files.iter().filter(|path| path.exists() || !has_any) {
            let mut next = Kubeconfig::read_from(path)
                .map_err(|source| unreadable(path, without_content(source)))?;
            // `kubectl config` writes an empty text into a file without a current context.
            next.current_context.take_if(|name| name.is_empty());
            merged = merged
                .merge(next)
                .map_err(|source| unreadable(path, source))?;
        }
        Ok(merged)
    }

    fn context_in<'k>(&self, kubeconfig: &'k Kubeconfig) -> Result<&'k Context, Error> {
        let name = kubeconfig.current_context.as_ref();
        let named = kubeconfig.contexts.iter().find(|it| Some(&it.name) == name);
        named.and_then(|it| it.context.as_ref()).ok_or_else(|| {
            let known: Vec<_> = kubeconfig.contexts.iter().map(|it| &it.name).collect();
            Error::Context {
                files: self.names(),
                missing: name.map_or_else(
                    || "no current context".to_owned(),
                    |name| format!("no context {name:?}"),
                ),
                known: format!("{known:?}"),
            }
        })
    }
}

/// The crate kube panics at the first request if the scheme is missing. It reads a mistyped port as none, and the
/// credentials would go to the default one.
fn is_server(url: &Uri) -> bool {
    let ends_with_host = url
        .authority()
        .is_some_and(|it| it.as_str().ends_with(it.host()));
    matches!(url.scheme_str(), Some("http" | "https")) && (url.port().is_some() || ends_with_host)
}

/// `kubectl` uses no proxy of the variables for these, and the crate kube does.
fn is_loopback(server: &Uri) -> bool {
    let host = server.host().unwrap_or_default().trim_matches(['[', ']']);
    host.eq_ignore_ascii_case("localhost") || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
}

/// Keeps only the position of a YAML error. The parser quotes lines and values, which may be credentials.
fn without_content(error: KubeconfigError) -> KubeconfigError {
    let KubeconfigError::Parse(yaml) = &error else {
        return error;
    };
    let is_repeated = matches!(
        yaml.without_snippet(),
        serde_saphyr::Error::DuplicateMappingKey { .. }
    );
    let remedy = if is_repeated {
        "remove the repeated key"
    } else {
        "check the indentation, the quotes, the required fields and the value's type"
    };
    let position = yaml
        .location()
        .map(|at| format!(" at line {}, column {}", at.line(), at.column()));
    parse_error(&format!("{remedy}{}", position.unwrap_or_default()))
}

fn parse_error(why: &str) -> KubeconfigError {
    KubeconfigError::Parse(Box::new(serde_saphyr::Error::custom(why)))
}

fn unreadable(path: &Path, source: KubeconfigError) -> Error {
    Error::Kubeconfig {
        path: path.to_owned(),
        source: Box::new(source),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_has_a_scheme_and_a_valid_port() {
        for (url, expected) in [
            ("https://a.test:6443", true),
            ("http://a.test/k8s", true),
            ("https://[fd00::1]", true),
            ("https://a.test:99999", false),
            ("a.test:6443", false),
            ("/k8s", false),
            ("tcp://a.test", false),
        ] {
            assert_eq!(
                url.parse().is_ok_and(|it| is_server(&it)),
                expected,
                "{url}"
            );
        }
    }

    #[test]
    fn loopback_has_a_name_and_addresses() {
        for (url, expected) in [
            ("https://localhost:6443", true),
            ("https://127.0.0.2", true),
            ("https://[::1]", true),
            ("https://localhost.test", false),
            ("https://10.1.2.3", false),
        ] {
            assert_eq!(is_loopback(&url.parse().unwrap()), expected, "{url}");
        }
    }
}
