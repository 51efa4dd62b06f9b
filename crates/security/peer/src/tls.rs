//! Creates the TLS configurations for connections between peers, from certificate files that are reloaded on change.

use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use arc_swap::ArcSwap;
use prometheus::Registry;
use rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    client::Resumption,
    crypto::{CryptoProvider, aws_lc_rs},
    pki_types::{CertificateDer, PrivateKeyDer},
    server::NoServerSessionStorage,
    version::TLS13,
};
use sha2::{Digest as _, Sha256};
use tracing::{info, warn};
use zeroize::Zeroizing;

use super::{
    expiry,
    identity::{ExpectedPeer, NotAnIdentity, PeerIdentity},
    log_once::LogOnce,
    metrics::Metrics,
    refusal::Reason,
    region::{self, Region},
    settling::Settling,
    verify::{self, ClientVerifier, IdentityCheck, RegionCell, ServerVerifier},
};
use base::tasks::Tasks;

/// Interval at which the certificate files are checked for changes. A rotated certificate is used within two seconds.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// PEM files that a core or gateway needs for connections to its peers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Files {
    /// File with the certificates of all trusted CAs. It has several while a new CA replaces an old one.
    pub ca: PathBuf,
    /// File with this process's certificate, followed by the intermediate certificates up to its authority.
    pub certificate: PathBuf,
    pub key: PathBuf,
}

/// Reason why the certificate files for connections to peers can't be used. Earlier certificates stay in use.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read {}", path.display())]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{} holds no usable {what}: {problem}", path.display())]
    Pem {
        path: PathBuf,
        /// Expected content of the PEM file, such as `certificate`.
        what: &'static str,
        problem: String,
    },
    #[error("{} names no peer of a fleet: issue it with that URI as its only subject alternative name of this scheme", path.display())]
    Nobody {
        path: PathBuf,
        #[source]
        source: NotAnIdentity,
    },
    #[error("{} names {found}, and this process is {known}: restart it to change that", path.display())]
    Another {
        path: PathBuf,
        found: Box<PeerIdentity>,
        known: Box<PeerIdentity>,
    },
    /// Certificate and key don't belong together, or the library refuses them.
    #[error("certificate {} and key {} can't be used", certificate.display(), key.display())]
    Refused {
        certificate: PathBuf,
        key: PathBuf,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("register the metrics of peers")]
    Metrics(#[from] prometheus::Error),
}

/// Contents of the certificate files for connections to peers.
struct PemContents {
    ca: Vec<u8>,
    certificate: Vec<u8>,
    key: Zeroizing<Vec<u8>>,
}

/// Parsed contents of the certificate files for connections to peers.
#[derive(Debug)]
struct KeyMaterial {
    identity: PeerIdentity,
    roots: Arc<RootCertStore>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
}

/// Certificate, key and trusted CAs of this process for connections to its peers, and metrics of these connections.
#[derive(Debug)]
pub struct Credentials {
    files: Files,
    provider: Arc<CryptoProvider>,
    current: ArcSwap<KeyMaterial>,
    initial_digest: [u8; 32],
    pub(super) metrics: Metrics,
    logged: LogOnce<Reason>,
}

impl PemContents {
    /// Reads the certificate files on another thread, in one go, because this is done each second.
    async fn read(files: &Files) -> Result<Self, Error> {
        let files = files.clone();
        let reading = tokio::task::spawn_blocking(move || Self::read_blocking(&files));
        reading.await.unwrap_or_else(|error| {
            Err(Error::Read {
                path: PathBuf::from("the certificates"),
                source: io::Error::other(error),
            })
        })
    }

    fn read_blocking(files: &Files) -> Result<Self, Error> {
        Ok(Self {
            ca: read_file(&files.ca)?,
            certificate: read_file(&files.certificate)?,
            key: Zeroizing::new(read_file(&files.key)?),
        })
    }

    /// Returns a digest that detects any change of the files, so that the key needn't be kept for the comparison.
    fn digest(&self) -> [u8; 32] {
        let mut digest = Sha256::new();
        for content in [&self.ca, &self.certificate, &*self.key] {
            digest.update(content.len().to_be_bytes());
            digest.update(content);
        }
        digest.finalize().into()
    }

    /// Parses the CAs, the certificate chain and the key. `Error::Nobody`: the certificate has no SPIFFE identity.
    fn parse(&self, files: &Files) -> Result<KeyMaterial, Error> {
        let roots = roots(&files.ca, &self.ca)?;
        let chain = certificates(&files.certificate, &self.certificate, "certificate")?;
        let leaf = chain
            .first()
            .ok_or_else(|| empty_pem(&files.certificate, "certificate"))?;
        let identity = verify::identity(leaf).map_err(|source| Error::Nobody {
            path: files.certificate.clone(),
            source,
        })?;
        let key = pki::pem::private_key(&self.key)
            .map_err(|error| pem_error(&files.key, "key", error.to_string()))?;
        Ok(KeyMaterial {
            identity,
            roots: Arc::new(roots),
            chain,
            key,
        })
    }
}

pub(super) fn read_file(path: &Path) -> Result<Vec<u8>, Error> {
    std::fs::read(path).map_err(|source| Error::Read {
        path: path.to_owned(),
        source,
    })
}

/// Returns the certificate authorities in a PEM file.
pub(super) fn roots(path: &Path, content: &[u8]) -> Result<RootCertStore, Error> {
    let mut roots = RootCertStore::empty();
    for authority in certificates(path, content, "authority")? {
        roots
            .add(authority)
            .map_err(|error| pem_error(path, "authority", error.to_string()))?;
    }
    Ok(roots)
}

fn certificates(
    path: &Path,
    content: &[u8],
    what: &'static str,
) -> Result<Vec<CertificateDer<'static>>, Error> {
    pki::pem::certificates(content).map_err(|error| pem_error(path, what, error.to_string()))
}

fn empty_pem(path: &Path, what: &'static str) -> Error {
    pem_error(path, what, "no certificate in it".to_owned())
}

fn pem_error(path: &Path, what: &'static str, problem: String) -> Error {
    Error::Pem {
        path: path.to_owned(),
        what,
        problem,
    }
}

impl Credentials {
    /// Reads the certificate files for connections to peers, and registers the metrics of these connections.
    pub async fn load(files: Files, registry: &Registry) -> Result<Arc<Self>, Error> {
        let contents = PemContents::read(&files).await?;
        let material = contents.parse(&files)?;
        let credentials = Self {
            provider: Arc::new(aws_lc_rs::default_provider()),
            initial_digest: contents.digest(),
            current: ArcSwap::from_pointee(material),
            metrics: Metrics::register(registry)?,
            logged: LogOnce::default(),
            files,
        };
        credentials.check_usable(&credentials.current.load_full())?;
        credentials.update_expiry_metrics();
        Ok(Arc::new(credentials))
    }

    /// Returns the identity of this process, as its certificate says.
    #[must_use]
    pub fn identity(&self) -> PeerIdentity {
        self.current.load().identity.clone()
    }

    /// Returns the region of this process, with the certificate authorities that this process trusts.
    #[must_use]
    pub fn region(&self, name: &str) -> Region {
        Region::with_roots(name, &self.current.load().roots)
    }

    /// Reads the certificate files again when they change, until `tasks` stops. If new files can't be used, the old
    /// certificates stay in use. This is logged once for each change that lasts.
    pub fn follow(self: &Arc<Self>, tasks: &Tasks) {
        let stop = tasks.token();
        let credentials = Arc::clone(self);
        tasks.spawn("peer certificates", async move {
            let mut active_digest = credentials.initial_digest;
            let mut settling = Settling::default();
            let reloading = async {
                loop {
                    tokio::time::sleep(RELOAD_INTERVAL).await;
                    credentials
                        .reload_if_changed(&mut active_digest, &mut settling)
                        .await;
                }
            };
            stop.run_until_cancelled(reloading).await;
        });
    }

    /// Reads the certificate files, and uses them if they have changed and are valid. `settling` counts failed checks,
    /// because files that are only being replaced are unusable for a moment.
    async fn reload_if_changed(&self, active_digest: &mut [u8; 32], settling: &mut Settling) {
        let contents = match PemContents::read(&self.files).await {
            Ok(contents) => contents,
            Err(error) => {
                if settling.record_unusable(None) {
                    self.log_unusable_files(&error);
                }
                return;
            }
        };
        let digest = contents.digest();
        if *active_digest == digest {
            settling.reset();
            return;
        }
        match self.check_renewal(&contents) {
            Ok(material) => {
                *active_digest = digest;
                settling.reset();
                self.current.store(Arc::new(material));
                self.metrics.reloads.inc();
                self.update_expiry_metrics();
                info!(certificate = %self.files.certificate.display(), "peer certificate read again");
            }
            Err(error) if settling.record_unusable(Some(digest)) => self.log_unusable_files(&error),
            Err(_) => {}
        }
    }

    fn update_expiry_metrics(&self) {
        let material = self.current.load();
        if let Some(expires_at) = expiry::earliest(&material.chain) {
            self.metrics.expires_at.set(expires_at);
        }
        let due_at = material.chain.first().and_then(expiry::renewal_due);
        self.metrics.renewal_due_at.set(due_at.unwrap_or(0));
    }

    fn log_unusable_files(&self, error: &Error) {
        self.metrics.reload_failures.inc();
        warn!(
            error = error as &dyn std::error::Error,
            "new peer certificates can't be used; the old ones stay in force"
        );
    }

    /// Parses changed certificate files, and checks that they are usable and name the same identity as before.
    fn check_renewal(&self, contents: &PemContents) -> Result<KeyMaterial, Error> {
        let material = contents.parse(&self.files)?;
        let current = self.identity();
        if material.identity != current {
            return Err(Error::Another {
                path: self.files.certificate.clone(),
                found: Box::new(material.identity),
                known: Box::new(current),
            });
        }
        self.check_usable(&material)?;
        Ok(material)
    }

    /// Checks that TLS connections can be accepted and opened with the certificates in `material`.
    fn check_usable(&self, material: &KeyMaterial) -> Result<(), Error> {
        let placeholder = ExpectedPeer {
            roles: Vec::new(),
            pod: None,
            regions: None,
        };
        self.build_server_config(material, &placeholder)?;
        self.build_client_config(material, &placeholder).map(drop)
    }

    /// Returns the TLS configuration for accepting one connection from an `expected` peer. After the handshake, the
    /// [`RegionCell`] says which region's CA issued the peer's certificate.
    pub(super) fn server_config(
        &self,
        expected: &ExpectedPeer,
    ) -> Result<(Arc<ServerConfig>, RegionCell), Error> {
        self.build_server_config(&self.current.load(), expected)
    }

    /// Returns the TLS configuration for accepting one connection from a client that is no peer, and shows no
    /// certificate.
    pub fn server_config_for_anybody(&self) -> Result<Arc<ServerConfig>, Error> {
        let material = self.current.load();
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(&[&TLS13])
            .and_then(|builder| {
                builder
                    .with_no_client_auth()
                    .with_single_cert(material.chain.clone(), material.key.clone_key())
            })
            .map_err(|source| self.invalid_files_error(source.into()))?;
        // No later connection has this configuration, so none could resume a session.
        config.send_tls13_tickets = 0;
        Ok(Arc::new(config))
    }

    /// Returns the TLS configuration for connecting to a peer that is `expected`, with the certificates in use.
    pub(super) fn client_config(
        &self,
        expected: &ExpectedPeer,
    ) -> Result<Arc<ClientConfig>, Error> {
        self.build_client_config(&self.current.load(), expected)
    }

    fn build_server_config(
        &self,
        material: &KeyMaterial,
        expected: &ExpectedPeer,
    ) -> Result<(Arc<ServerConfig>, RegionCell), Error> {
        let (issuer, check) = (
            RegionCell::default(),
            new_identity_check(material, expected),
        );
        let verifier =
            ClientVerifier::new(&material.roots, &self.provider, check, Arc::clone(&issuer));
        let verifier = verifier.map_err(|source| self.invalid_files_error(source.into()))?;
        let mut config = ServerConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(&[&TLS13])
            .and_then(|builder| {
                builder
                    .with_client_cert_verifier(Arc::new(verifier))
                    .with_single_cert(material.chain.clone(), material.key.clone_key())
            })
            .map_err(|source| self.invalid_files_error(source.into()))?;
        // A resumed session would not verify the peer's certificate again, which may have expired since.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok((Arc::new(config), issuer))
    }

    fn build_client_config(
        &self,
        material: &KeyMaterial,
        expected: &ExpectedPeer,
    ) -> Result<Arc<ClientConfig>, Error> {
        let verifier = ServerVerifier {
            roots: match &expected.regions {
                Some(regions) => region::roots(regions),
                None => Arc::clone(&material.roots),
            },
            provider: Arc::clone(&self.provider),
            identities: new_identity_check(material, expected),
        };
        let mut config = ClientConfig::builder_with_provider(Arc::clone(&self.provider))
            .with_protocol_versions(&[&TLS13])
            .and_then(|builder| {
                builder
                    .dangerous()
                    .with_custom_certificate_verifier(Arc::new(verifier))
                    .with_client_auth_cert(material.chain.clone(), material.key.clone_key())
            })
            .map_err(|source| self.invalid_files_error(source.into()))?;
        config.resumption = Resumption::disabled();
        config.enable_sni = false;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }

    /// Builds the error for files that rustls refuses, such as a key that doesn't match its certificate.
    fn invalid_files_error(&self, source: Box<dyn std::error::Error + Send + Sync>) -> Error {
        Error::Refused {
            certificate: self.files.certificate.clone(),
            key: self.files.key.clone(),
            source,
        }
    }

    /// Returns whether to log why a connection with this peer failed, which is only the first time for each reason.
    pub(super) fn should_log(&self, peer: &str, reason: Reason) -> bool {
        self.logged.first(peer, reason)
    }
}

/// Builds the check that TLS handshakes apply to a peer's identity, from this process's fleet and `expected`.
fn new_identity_check(material: &KeyMaterial, expected: &ExpectedPeer) -> IdentityCheck {
    IdentityCheck {
        fleet: Arc::clone(&material.identity.fleet),
        expected: expected.clone(),
    }
}
