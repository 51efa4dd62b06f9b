//! Passes TCP connections on: from this machine into the lab, and from Pods to the servers beside the clusters.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    path::Path,
    sync::Arc,
};

use base::tasks::Tasks;
use harness::error::{Attempt as _, Result};
use rustls::{
    ClientConfig, RootCertStore,
    pki_types::{CertificateDer, ServerName, pem::PemObject as _},
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{TcpListener, TcpStream},
};
use tokio_rustls::TlsConnector;

/// Address at which Pods reach this program. It is private, because gateways forward plain HTTP to no others.
pub(crate) const SERVERS_IP: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 11);

/// Forwards each connection to `target`, in the background.
pub(crate) fn forward(tasks: &Tasks, listener: TcpListener, target: SocketAddr) {
    forward_through(tasks, listener, target, |stream| async { Ok(stream) });
}

/// Lets a sender of plain HTTP reach the HTTPS port of `host` at `address`. It trusts the certificate in the file `ca`.
pub(crate) async fn forward_with_tls(
    tasks: &Tasks,
    address: &str,
    host: &'static str,
    ca: &Path,
) -> Result<()> {
    let attempt = format!("lead {address} to https://{host}");
    let mut roots = RootCertStore::empty();
    let certificate = CertificateDer::from_pem_file(ca).attempt(&attempt)?;
    roots.add(certificate).attempt(&attempt)?;
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .attempt(&attempt)?
        .with_root_certificates(roots)
        .with_no_client_auth();
    let connector = TlsConnector::from(Arc::new(config));
    let name = ServerName::try_from(host).attempt(&attempt)?;
    let mut targets = tokio::net::lookup_host((host, 443))
        .await
        .attempt(&attempt)?;
    let target = targets
        .next()
        .ok_or("it has no address")
        .attempt(&attempt)?;
    let listener = TcpListener::bind(address).await.attempt(attempt)?;
    forward_through(tasks, listener, target, move |stream| {
        connector.connect(name.clone(), stream)
    });
    Ok(())
}

fn forward_through<Handshake, Stream>(
    tasks: &Tasks,
    listener: TcpListener,
    target: SocketAddr,
    wrap: impl Fn(TcpStream) -> Handshake + Clone + Send + 'static,
) where
    Handshake: Future<Output = io::Result<Stream>> + Send,
    Stream: AsyncRead + AsyncWrite + Unpin + Send,
{
    let connections = tasks.clone();
    tasks.spawn_contained("forward", async move {
        while let Ok((mut from, _)) = listener.accept().await {
            let wrap = wrap.clone();
            connections.spawn_contained("connection", async move {
                if let Ok(to) = TcpStream::connect(target).await {
                    drop(from.set_nodelay(true).and_then(|()| to.set_nodelay(true)));
                    let Ok(mut to) = wrap(to).await else { return };
                    // Both ends see how it ended.
                    drop(tokio::io::copy_bidirectional(&mut from, &mut to).await);
                }
            });
        }
    });
}

/// Returns an address at which Pods reach a server that listens on the lab's loopback interface.
pub(crate) async fn open_to_pods(tasks: &Tasks, server: SocketAddr) -> Result<SocketAddr> {
    let attempt = format!("let Pods reach {server}");
    let listener = TcpListener::bind((SERVERS_IP, 0)).await.attempt(&attempt)?;
    let address = listener.local_addr().attempt(attempt)?;
    forward(tasks, listener, server);
    Ok(address)
}

/// Forwards a port of a Pod, until the Pod ends.
pub(crate) async fn serve(port: u16, target: SocketAddr) -> Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await;
    let tasks = Tasks::new();
    forward(
        &tasks,
        listener.attempt(format!("open port {port}"))?,
        target,
    );
    std::future::pending().await
}
