//! Stands in for a store, a token service or a proxy on the loopback interface, and opens real clients for it.

use std::{fs, net::SocketAddr, sync::Arc};

use base::tasks::Tasks;
use parking_lot::Mutex;
use rustls::{ServerConfig, pki_types::PrivateKeyDer};
use tokio::{
    io::{
        AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _,
        BufReader,
    },
    net::TcpListener,
};
use tokio_rustls::TlsAcceptor;

use super::KEY;
use crate::{Bucket, Location, cloud::variables::Variables};

pub(super) const ACCESS_KEY: &str = "AKIDONLYFORTESTS";
pub(super) const LOGIN: [(&str, &str); 2] = [
    ("AWS_ACCESS_KEY_ID", ACCESS_KEY),
    ("AWS_SECRET_ACCESS_KEY", "only-for-tests"),
];

/// Gets the request's line and headers, and returns a status and a body.
type Respond = dyn Fn(&str) -> (u16, String) + Send + Sync;

pub(super) struct Mock {
    pub(super) address: SocketAddr,
    /// Line and headers of each request.
    pub(super) requests: Arc<Mutex<Vec<String>>>,
    tasks: Tasks,
}

impl Drop for Mock {
    fn drop(&mut self) {
        self.tasks.token().cancel();
    }
}

pub(super) fn xml_error(status: u16, code: &str) -> (u16, String) {
    let id = format!("<AWSAccessKeyId>{ACCESS_KEY}</AWSAccessKeyId>");
    (status, format!("<Error><Code>{code}</Code>{id}</Error>"))
}

pub(super) fn no_such_key(_: &str) -> (u16, String) {
    xml_error(404, "NoSuchKey")
}

/// Returns a self-signed certificate for `localhost` in PEM, and a server that has it.
pub(super) fn certificate() -> (String, TlsAcceptor) {
    let generated = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    let key = PrivateKeyDer::try_from(generated.signing_key.serialize_der()).unwrap();
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![generated.cert.der().clone()], key);
    (generated.cert.pem(), Arc::new(config.unwrap()).into())
}

impl Mock {
    pub(super) async fn start(
        respond: impl Fn(&str) -> (u16, String) + Send + Sync + 'static,
    ) -> Self {
        Self::start_at("127.0.0.1:0", None, respond).await
    }

    pub(super) async fn start_at(
        address: &str,
        tls: Option<TlsAcceptor>,
        respond: impl Fn(&str) -> (u16, String) + Send + Sync + 'static,
    ) -> Self {
        let listener = TcpListener::bind(address).await.unwrap();
        let mock = Self {
            address: listener.local_addr().unwrap(),
            requests: Arc::default(),
            tasks: Tasks::new(),
        };
        let requests = Arc::clone(&mock.requests);
        let record = move |head: &str| {
            requests.lock().push(head.to_owned());
            respond(head)
        };
        let serving = async move {
            while let Ok((socket, _)) = listener.accept().await {
                let Some(tls) = &tls else {
                    serve(socket, &record).await.ok();
                    continue;
                };
                if let Ok(stream) = tls.accept(socket).await {
                    serve(stream, &record).await.ok();
                }
            }
        };
        let stop = mock.tasks.token();
        mock.tasks.spawn("mock", async move {
            stop.run_until_cancelled(serving).await;
        });
        mock
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    pub(super) fn last_request(&self) -> String {
        self.requests.lock().last().unwrap().clone()
    }
}

async fn serve(
    stream: impl AsyncRead + AsyncWrite + Unpin,
    respond: &Respond,
) -> std::io::Result<()> {
    let (mut stream, mut head) = (BufReader::new(stream), String::new());
    while stream.read_line(&mut head).await? > 2 {}
    let length = head
        .lines()
        .find_map(|it| it.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
    stream.read_exact(&mut body).await?;
    let (status, body) = respond(&head);
    let length = body.len();
    let response = format!(
        "HTTP/1.1 {status} Mock\r\nconnection: close\r\netag: \"1\"\r\ncontent-length: {length}\r\n\r\n{body}"
    );
    stream.write_all(response.as_bytes()).await?;
    stream.shutdown().await
}

pub(super) fn location(url: &str, endpoint: Option<String>) -> Location {
    Location {
        url: url.to_owned(),
        endpoint,
        ..Location::default()
    }
}

/// Opens a bucket in a process that has only these variables.
pub(super) fn try_open(location: &Location, variables: &[(&str, &str)]) -> Result<Bucket, String> {
    let keys = tempfile::NamedTempFile::new().unwrap();
    fs::write(keys.path(), format!("\u{feff}{KEY}\r\n")).unwrap();
    let variables = variables
        .iter()
        .map(|it| (it.0.to_owned(), it.1.to_owned()));
    let opened = Bucket::open_with(location, keys.path(), Variables::new(variables));
    opened.map_err(|error| error.to_string())
}

/// Like [`try_open`], and renews the credentials until the test ends.
pub(super) fn open(location: &Location, variables: &[(&str, &str)]) -> Bucket {
    let bucket = try_open(location, variables).unwrap();
    let renewal = bucket.renewal.clone().unwrap();
    Tasks::new().spawn("renewal", async move { match renewal.run().await {} });
    bucket
}
