//! TCP proxy between replicas that a test can interrupt without either end noticing.

use std::{io, net::SocketAddr};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::watch,
};

pub(super) struct Proxy {
    pub(super) address: SocketAddr,
    is_connected: watch::Sender<bool>,
}

impl Proxy {
    pub(super) async fn to(target: SocketAddr) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (is_connected, switch) = watch::channel(true);
        tokio::spawn(async move {
            loop {
                let (client, _) = listener.accept().await.unwrap();
                tokio::spawn(forward(client, target, switch.clone()));
            }
        });
        Self {
            address,
            is_connected,
        }
    }

    /// Stops or resumes all traffic. Connections stay open, and bytes wait as they would in the kernels of both ends.
    pub(super) fn set_connected(&self, is_connected: bool) {
        self.is_connected.send_replace(is_connected);
    }
}

type Switch = watch::Receiver<bool>;

async fn forward(mut client: TcpStream, target: SocketAddr, switch: Switch) -> io::Result<()> {
    let mut server = TcpStream::connect(target).await?;
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    tokio::select! {
        result = copy(from_client, to_server, switch.clone()) => result,
        result = copy(from_server, to_client, switch) => result,
    }
}

async fn copy(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, mut switch: Switch) -> io::Result<()> {
    let mut buffer = vec![0; 16 * 1024];
    loop {
        let count = from.read(&mut buffer).await?;
        if switch.wait_for(|is_on| *is_on).await.is_err() || count == 0 {
            return Ok(());
        }
        to.write_all(&buffer[..count]).await?;
    }
}
