//! TLS server on the loopback interface that publishes keys for the gateway. Its host names exist only in these tests.

use std::{
    collections::HashMap,
    io::{self, Write as _},
    net::{Ipv4Addr, SocketAddr},
    sync::{Arc, Mutex},
};

use futures::future::BoxFuture;
use gateway::Options;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpListener,
    task::JoinHandle,
};
use tokio_rustls::TlsAcceptor;

use super::world::loopback;
use crate::common::tls::tls_acceptor;

pub(super) const HOST: &str = "issuer.example.test";

/// Host name of Amazon SNS for topics in `eu-west-1`. In these tests it resolves to the test's own server.
pub(super) const SNS: &str = "sns.eu-west-1.amazonaws.com";

/// Host name of PayPal's certificates, which resolves to the test's own server too.
pub(super) const PAYPAL: &str = "api.paypal.com";

#[derive(Debug, Default)]
struct Pages {
    by_path: Mutex<HashMap<String, String>>,
    /// Paths that clients have requested from the test's server, with their query.
    asked: Mutex<Vec<String>>,
}

/// Resolves the host names of the tests to the test's own server, and refuses all others.
#[derive(Debug)]
struct LocalResolver(SocketAddr);

impl fetch::Resolve for LocalResolver {
    fn resolve<'a>(
        &'a self,
        query: fetch::Query<'a>,
    ) -> BoxFuture<'a, io::Result<Vec<SocketAddr>>> {
        let found = match query.host {
            HOST | SNS | PAYPAL => Ok(vec![self.0]),
            _ => Err(io::Error::other("no host of this test")),
        };
        Box::pin(std::future::ready(found))
    }

    fn proxy(&self) -> Option<&fetch::Proxy> {
        None
    }
}

pub(super) struct Issuer {
    pages: Arc<Pages>,
    address: SocketAddr,
    ca: tempfile::NamedTempFile,
    server: JoinHandle<()>,
}

impl Drop for Issuer {
    fn drop(&mut self) {
        self.server.abort();
    }
}

impl Issuer {
    pub(super) async fn new() -> Self {
        let (acceptor, certificate) = tls_acceptor(&[HOST, SNS, PAYPAL], b"http/1.1");
        let mut ca = tempfile::NamedTempFile::new().unwrap();
        ca.write_all(certificate.as_bytes()).unwrap();
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let address = listener.local_addr().unwrap();
        let pages = Arc::<Pages>::default();
        let server = tokio::spawn(serve(listener, acceptor, Arc::clone(&pages)));
        Self {
            pages,
            address,
            ca,
            server,
        }
    }

    /// Returns options for a gateway that may send requests only to the test's own server.
    pub(super) fn options(&self) -> Options {
        Options {
            fetch: fetch::Options {
                allowed: vec!["127.0.0.1/32".parse().unwrap()],
                ca: Some(self.ca.path().to_owned()),
                resolver: Arc::new(LocalResolver(self.address)),
            },
            ..loopback()
        }
    }

    /// Publishes a page on the test's server, or removes it if `text` is `None`.
    pub(super) fn publish(&self, path: &str, text: Option<String>) {
        let mut pages = self.pages.by_path.lock().unwrap();
        match text {
            Some(text) => pages.insert(path.to_owned(), text),
            None => pages.remove(path),
        };
    }

    /// Returns how often clients have requested a path from the test's server, with any query.
    pub(super) fn asked(&self, path: &str) -> usize {
        let targets = self.pages.asked.lock().unwrap();
        let paths = targets.iter().filter_map(|target| target.split('?').next());
        paths.filter(|asked| *asked == path).count()
    }

    /// Returns how many requests the test's server has got.
    pub(super) fn requests(&self) -> usize {
        self.pages.asked.lock().unwrap().len()
    }

    pub(super) fn last_asked(&self) -> Option<String> {
        self.pages.asked.lock().unwrap().last().cloned()
    }
}

async fn serve(listener: TcpListener, acceptor: TlsAcceptor, pages: Arc<Pages>) {
    while let Ok((socket, _)) = listener.accept().await {
        let Ok(mut stream) = acceptor.accept(socket).await else {
            continue;
        };
        let mut head = Vec::new();
        while !head.ends_with(b"\r\n\r\n") && stream.read_buf(&mut head).await.unwrap_or(0) > 0 {}
        let head = String::from_utf8_lossy(&head).into_owned();
        let target = head.split(' ').nth(1).unwrap_or_default().to_owned();
        let path = target.split('?').next().unwrap_or_default().to_owned();
        pages.asked.lock().unwrap().push(target);
        let page = pages.by_path.lock().unwrap().get(&path).cloned();
        let (status, text) = page.map_or(("404 Not Found", String::new()), |text| ("200 OK", text));
        let answer = format!(
            "HTTP/1.1 {status}\r\ncontent-length: {}\r\n\r\n{text}",
            text.len()
        );
        drop(stream.write_all(answer.as_bytes()).await);
        drop(stream.shutdown().await);
    }
}
