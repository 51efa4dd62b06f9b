//! Reads the gateway's TLS certificate and key from files, again whenever the files change.

use std::{io, path::PathBuf, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use rustls::{ServerConfig, crypto::aws_lc_rs};
use sha2::{Digest as _, Sha256};
use tracing::{info, warn};
use zeroize::Zeroizing;

use crate::{metrics::Metrics, options::TlsFiles};
use peer::{clients::Anyone, expiry, settling::Settling};

/// Interval at which the certificate and key files are checked. A rotated certificate is served within two seconds.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Reason why the gateway's TLS certificate and key can't be used. A running gateway continues with the old ones.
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
        /// Expected content of the file: a certificate or a key.
        what: &'static str,
        problem: String,
    },
    /// Certificate and key don't belong together, or the library refuses them.
    #[error("certificate {} and key {} can't be served", certificate.display(), key.display())]
    Refused {
        certificate: PathBuf,
        key: PathBuf,
        #[source]
        source: rustls::Error,
    },
}

/// Contents of the files with the gateway's TLS certificate and key.
struct PemContents {
    certificate: Vec<u8>,
    key: Zeroizing<Vec<u8>>,
}

impl PemContents {
    async fn read(files: &TlsFiles) -> Result<Self, Error> {
        let read = async |path: &PathBuf| {
            let read_error = |source| Error::Read {
                path: path.clone(),
                source,
            };
            tokio::fs::read(path).await.map_err(read_error)
        };
        Ok(Self {
            certificate: read(&files.certificate).await?,
            key: Zeroizing::new(read(&files.key).await?),
        })
    }

    /// Returns a digest that detects any change of the files, so that the key needn't be kept for the comparison.
    fn digest(&self) -> [u8; 32] {
        let digest = Sha256::new_with_prefix(&self.certificate);
        digest.chain_update(&self.key).finalize().into()
    }

    /// Returns the earliest expiry in the certificate chain, as a Unix time in seconds.
    fn expires_at(&self) -> i64 {
        let chain = pki::pem::certificates(&self.certificate).unwrap_or_default();
        expiry::earliest(&chain).unwrap_or_default()
    }

    /// Returns two TLS configurations: the first asks clients for no certificate, and the second does.
    fn configs(&self, files: &TlsFiles) -> Result<[Arc<ServerConfig>; 2], Error> {
        let pem_error = |path: &PathBuf, what, problem: String| Error::Pem {
            path: path.clone(),
            what,
            problem,
        };
        let chain = pki::pem::certificates(&self.certificate)
            .map_err(|error| pem_error(&files.certificate, "certificate", error.to_string()))?;
        let key = pki::pem::private_key(&self.key)
            .map_err(|error| pem_error(&files.key, "key", error.to_string()))?;
        let rustls_error = |source| Error::Refused {
            certificate: files.certificate.clone(),
            key: files.key.clone(),
            source,
        };
        let provider = Arc::new(aws_lc_rs::default_provider());
        let config = |wants_certificate: bool| -> Result<_, Error> {
            let builder = ServerConfig::builder_with_provider(Arc::clone(&provider))
                .with_safe_default_protocol_versions()
                .map_err(rustls_error)?;
            let builder = if wants_certificate {
                builder.with_client_cert_verifier(Arc::new(Anyone(Arc::clone(&provider))))
            } else {
                builder.with_no_client_auth()
            };
            let config = builder.with_single_cert(chain.clone(), key.clone_key());
            let mut config = config.map_err(rustls_error)?;
            config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
            Ok(Arc::new(config))
        };
        Ok([config(false)?, config(true)?])
    }
}

/// The gateway's TLS certificate and key for new connections.
#[derive(Debug)]
pub(crate) struct Certificates {
    files: TlsFiles,
    configs: ArcSwap<[Arc<ServerConfig>; 2]>,
    digest: [u8; 32],
    expires_at: i64,
}

impl Certificates {
    pub(crate) async fn load(files: TlsFiles) -> Result<Self, Error> {
        let contents = PemContents::read(&files).await?;
        let configs = contents.configs(&files)?;
        Ok(Self {
            configs: ArcSwap::from_pointee(configs),
            digest: contents.digest(),
            expires_at: contents.expires_at(),
            files,
        })
    }

    /// Returns the TLS configuration for a new connection. `wants_certificate`: the client is asked for a certificate.
    pub(crate) fn current(&self, wants_certificate: bool) -> Arc<ServerConfig> {
        let [without_client_auth, with_client_auth] = &**self.configs.load();
        Arc::clone(if wants_certificate {
            with_client_auth
        } else {
            without_client_auth
        })
    }

    /// Reads the files with TLS certificate and key again when they change, until `stop` is cancelled. If new files
    /// can't be used, the old certificate stays in use. This is logged once if three checks in a row fail.
    pub(crate) async fn reload_on_change(
        self: Arc<Self>,
        metrics: Metrics,
        stop: tokio_util::sync::CancellationToken,
    ) {
        metrics.certificate_expires.set(self.expires_at);
        let mut served_digest = self.digest;
        let mut debounce = Settling::default();
        let pause = || stop.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL));
        while pause().await.is_some() {
            let contents = match PemContents::read(&self.files).await {
                Ok(contents) => contents,
                Err(error) => {
                    if debounce.record_unusable(None) {
                        metrics.tls_reload_failures.inc();
                        warn!(
                            error = &error as &dyn std::error::Error,
                            "certificate files can't be read; the old ones are served on"
                        );
                    }
                    continue;
                }
            };
            let digest = contents.digest();
            if served_digest == digest {
                debounce.reset();
                continue;
            }
            match contents.configs(&self.files) {
                Ok(configs) => {
                    served_digest = digest;
                    debounce.reset();
                    self.configs.store(Arc::new(configs));
                    metrics.tls_reloads.inc();
                    metrics.certificate_expires.set(contents.expires_at());
                    info!(certificate = %self.files.certificate.display(), "certificate read again");
                }
                Err(error) if debounce.record_unusable(Some(digest)) => {
                    metrics.tls_reload_failures.inc();
                    warn!(
                        error = &error as &dyn std::error::Error,
                        "new certificate refused; the old one is served on"
                    );
                }
                Err(_) => {}
            }
        }
    }
}
