//! HTTP client of the subcommands, with limits for the time and the size of an answer.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use bytes::Bytes;
use http::{Request, Response, Uri};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::{
    client::legacy::{Client as Pool, connect::HttpConnector},
    rt::{TokioExecutor, TokioTimer},
};
use rustls::ClientConfig;
use secrecy::{ExposeSecret as _, SecretString};

use pki::{Identity, IdentityError, Trust};

/// Maximum size of an HTTP answer that is read, in bytes: the largest body, 25 MiB, may double as JSON.
pub const ANSWER_LIMIT: usize = 64 << 20;

/// Time limit for a request and its whole answer. With `Prefer: wait`, a server may wait 10 s for the Observation.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// How long a host name may take to resolve and a connection to open.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Reason why an HTTP request got no complete answer.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("cannot send the request to {uri}")]
    Request {
        uri: Uri,
        #[source]
        source: Box<hyper_util::client::legacy::Error>,
    },
    #[error("the TLS handshake with {uri} failed: {why}")]
    Handshake { uri: Uri, why: String },
    #[error("cannot read the answer of {uri}")]
    Answer {
        uri: Uri,
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("the answer of {uri} has more than {ANSWER_LIMIT} bytes")]
    TooLong { uri: Uri },
    #[error("{uri} did not answer in time")]
    Timeout { uri: Uri },
}

/// Error: the CA certificates that the client should trust could not be read.
#[derive(Debug, thiserror::Error)]
pub enum TrustError {
    #[error("cannot read certificates from {}", path.display())]
    File {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("cannot use {} as the CA", path.display())]
    Empty {
        path: PathBuf,
        source: pki::pem::Error,
    },
    #[error("the secret of mtls must be a certificate and its private key, both in PEM")]
    Identity(#[from] IdentityError),
    /// rustls refused the CA certificates of this machine, or a certificate that the user gave.
    #[error("cannot use the CA certificates")]
    Tls(#[from] rustls::Error),
}

/// An HTTP client with a pool of connections.
#[derive(Clone, Debug)]
pub struct Client {
    pool: Pool<HttpsConnector<HttpConnector>, Full<Bytes>>,
    timeout: Duration,
}

impl Client {
    /// Creates a client that trusts the CA certificates of this machine, or only those of `ca_file`.
    pub fn new(ca_file: Option<&Path>) -> Result<Self, TrustError> {
        Self::build_pool(usize::MAX, None, ca_file)
    }

    /// Creates a client that opens a new connection for each request, as most senders of webhooks do.
    pub fn without_pooling(ca_file: Option<&Path>) -> Result<Self, TrustError> {
        Self::build_pool(0, None, ca_file)
    }

    /// Creates a client that reuses no connection. An admin port closes an idle one after 5 s, and a command may wait
    /// for just that long: for its user, for the reader of its output, or between two polls.
    pub fn for_admin_ports() -> Result<Self, TrustError> {
        Self::without_pooling(None)
    }

    /// Creates a client that authenticates with a certificate (mTLS); the PEM text has it and its private key.
    pub fn with_identity(
        identity: Option<&SecretString>,
        ca_file: Option<&Path>,
    ) -> Result<Self, TrustError> {
        Self::build_pool(usize::MAX, identity, ca_file)
    }

    /// Creates a client that keeps at most `max_idle` unused connections to each host.
    fn build_pool(
        max_idle: usize,
        identity: Option<&SecretString>,
        ca_file: Option<&Path>,
    ) -> Result<Self, TrustError> {
        let trust = ca_file.map_or(Ok(Trust::SYSTEM), read_trust)?;
        let pem = identity.map(|pem| pem.expose_secret().as_bytes());
        let identity = pem.map(|pem| Identity::from_pem(pem, pem)).transpose()?;
        let tls = pki::client_config(trust, identity)?;
        Ok(Self::with_tls(max_idle, tls))
    }

    /// Creates a client that verifies no certificate, for a Pod's address, which none names. Its requests must hold
    /// nothing that is worth stealing.
    pub fn unverified() -> Result<Self, TrustError> {
        let tls = pki::client_config(Trust::AnyServer, None)?;
        Ok(Self::with_tls(0, tls))
    }

    fn with_tls(max_idle: usize, tls: ClientConfig) -> Self {
        let mut http = HttpConnector::new();
        http.enforce_http(false);
        http.set_nodelay(true);
        http.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls)
            .https_or_http()
            .enable_all_versions()
            .wrap_connector(http);
        let mut pool = Pool::builder(TokioExecutor::new());
        pool.pool_timer(TokioTimer::new());
        Self {
            pool: pool.pool_max_idle_per_host(max_idle).build(connector),
            timeout: TIMEOUT,
        }
    }

    /// Returns the client with another time limit than [`TIMEOUT`].
    #[must_use]
    pub fn waiting_for(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Sends an HTTP request and reads the whole answer.
    pub async fn send(&self, request: Request<Full<Bytes>>) -> Result<Response<Bytes>, Error> {
        let uri = without_query(request.uri());
        let answer = tokio::time::timeout(self.timeout, self.exchange(request)).await;
        answer.map_err(|_elapsed| Error::Timeout { uri })?
    }

    async fn exchange(&self, request: Request<Full<Bytes>>) -> Result<Response<Bytes>, Error> {
        let uri = without_query(request.uri());
        let answer = self.pool.request(request).await;
        let answer = answer.map_err(|source| request_error(uri.clone(), source))?;
        let (head, body) = answer.into_parts();
        match Limited::new(body, ANSWER_LIMIT).collect().await {
            Ok(body) => Ok(Response::from_parts(head, body.to_bytes())),
            Err(error) if error.is::<LengthLimitError>() => Err(Error::TooLong { uri }),
            Err(source) => Err(Error::Answer { uri, source }),
        }
    }
}

/// Returns the beginning of an answer's body, for an error message.
pub fn excerpt(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(body);
    text.trim().chars().take(500).collect()
}

fn request_error(uri: Uri, source: hyper_util::client::legacy::Error) -> Error {
    let causes = std::iter::successors(std::error::Error::source(&source), |it| it.source());
    let why = causes.last().map(ToString::to_string).unwrap_or_default();
    let name_ca = "name it with --ca-file. Commands without that flag need a CA in SSL_CERT_FILE";
    let name_client = "`send --scheme mtls` takes one from --secret-file";
    match pki::advice(&why, name_ca, name_client) {
        Some(advice) => Error::Handshake {
            uri,
            why: format!("{why}; {advice}"),
        },
        None => Error::Request {
            uri,
            source: Box::new(source),
        },
    }
}

fn read_trust(path: &Path) -> Result<Trust, TrustError> {
    let path = path.to_owned();
    match fs::read(&path).map(|pem| pki::pem::certificates(&pem)) {
        Ok(Ok(named)) => Ok(Trust::Only(named)),
        Ok(Err(source)) => Err(TrustError::Empty { path, source }),
        Err(source) => Err(TrustError::File { path, source }),
    }
}

/// Returns a URL for an error message. Its query may hold a key.
fn without_query(uri: &Uri) -> Uri {
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = uri.path().parse().ok();
    Uri::from_parts(parts).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader},
        net::TcpListener,
    };

    use super::*;

    #[tokio::test]
    async fn admin_port_is_asked_again_after_it_has_closed_a_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let client = Client::for_admin_ports().unwrap();
        for _ in 0..3 {
            let serving = async {
                let mut lines = BufReader::new(listener.accept().await.unwrap().0).lines();
                while !lines.next_line().await.unwrap().unwrap().is_empty() {}
                let answer = b"HTTP/1.1 204 No Content\r\n\r\n";
                lines.get_mut().write_all(answer).await.unwrap();
                Ok(lines)
            };
            let request = Request::get(&url).body(Full::default()).unwrap();
            let (connection, _) = tokio::try_join!(serving, client.send(request)).unwrap();
            // The client's tasks can't notice this before the next request, as while a command waits for its user.
            drop(connection);
        }
    }
}
