//! Chooses a cluster as `kubectl` does: by a context of one or several kubeconfigs.

use std::{
    env,
    path::{Path, PathBuf},
};

use http::Uri;
use kube::{
    Client, Config,
    config::{Cluster, Context, ExecAuthCluster, Kubeconfig, KubeconfigError},
};
use rustls::pki_types::{CertificateDer, pem::PemObject as _};
use serde::de::Error as _;
use tower::BoxError;

use super::{client::Error, login, proxy, values};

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

    /// Returns a client for the cluster, and that cluster's address. `environment` may name a proxy.
    pub fn connect(&self, environment: &[(String, String)]) -> Result<(Client, String), Error> {
        let kubeconfig = self.read()?;
        let context = self.context_in(&kubeconfig)?;
        let invalid = |source| unreadable(Path::new(&self.names()), source);
        let named = kubeconfig
            .clusters
            .iter()
            .find(|it| it.name == context.cluster);
        let cluster = named.and_then(|it| it.cluster.as_ref());
        let cluster = cluster.ok_or_else(|| {
            invalid(KubeconfigError::LoadClusterOfContext(
                context.cluster.clone(),
            ))
        })?;
        let url = values::server(cluster.server.as_deref()).ok_or_else(|| {
            let name = &context.cluster;
            let why = format!("the cluster {name} needs a server such as https://HOST:6443");
            invalid(parse_error(&why))
        })?;
        let proxy_url = values::text(cluster.proxy_url.as_deref());
        let proxy = proxy::choose(&url, proxy_url, environment).map_err(Error::Proxy)?;
        let server = url.to_string();
        let unusable = |why| Error::Build {
            server: server.clone(),
            source: Box::new(kube::Error::Service(why)),
        };
        let mut config = client_config(url, &kubeconfig, context, cluster).map_err(unusable)?;
        config.proxy_url = proxy;
        Ok((login::client(config).map_err(unusable)?, server))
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
        let name = self
            .context
            .as_ref()
            .or(kubeconfig.current_context.as_ref());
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

/// Returns the configuration of a context, without a proxy. `Config::from_custom_kubeconfig` can't be used: it reads
/// `NO_PROXY`, and fails on what other tools accept there, such as a comma at the end.
fn client_config(
    server: Uri,
    kubeconfig: &Kubeconfig,
    context: &Context,
    cluster: &Cluster,
) -> Result<Config, BoxError> {
    let mut config = Config::new(server);
    if let Some(namespace) = values::text(context.namespace.as_deref()) {
        namespace.clone_into(&mut config.default_namespace);
    }
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify.unwrap_or_default();
    config.tls_server_name = values::text(cluster.tls_server_name.as_deref()).map(str::to_owned);
    let mut cluster = cluster.clone();
    let authority = values::data_or_file(
        "certificate-authority",
        cluster.certificate_authority_data.take().as_deref(),
        cluster.certificate_authority.take().as_deref(),
    )?;
    config.root_cert = authority.as_deref().map(pki::pem::normalized).map(|pem| {
        // client-go skips the damaged blocks of a bundle too.
        let certificates = CertificateDer::pem_slice_iter(pem.as_bytes()).flatten();
        certificates.map(|der| der.to_vec()).collect()
    });
    let user = kubeconfig
        .auth_infos
        .iter()
        .find(|it| Some(&it.name) == context.user.as_ref());
    config.auth_info = user.and_then(|it| it.auth_info.clone()).unwrap_or_default();
    if let Some(plugin) = &mut config.auth_info.exec
        && plugin.provide_cluster_info
    {
        plugin.cluster = Some(ExecAuthCluster {
            certificate_authority_data: authority,
            ..ExecAuthCluster::try_from(&cluster)?
        });
    }
    Ok(config)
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
