//! Connection of the generator to a gateway, with at most one request in flight.

use std::{
    io::{self, Read as _, Write as _},
    net::{SocketAddr, TcpStream},
};

#[derive(Debug)]
pub(super) struct Connection {
    pub(super) socket: TcpStream,
    inbox: Vec<u8>,
    /// Number of the event whose answer has not come yet.
    pub(super) waiting: Option<u64>,
}

impl Connection {
    pub(super) fn open(gateway: SocketAddr) -> io::Result<Self> {
        let socket = TcpStream::connect(gateway)?;
        socket.set_nodelay(true)?;
        socket.set_nonblocking(true)?;
        Ok(Self {
            socket,
            inbox: Vec::with_capacity(1024),
            waiting: None,
        })
    }

    /// Sends a request. The socket's buffer is empty before it and far larger, so that it takes all at once.
    pub(super) fn send(&mut self, request: &[u8]) -> io::Result<()> {
        self.socket.write_all(request)
    }

    /// Reads what has come; returns the answer's HTTP status once it is whole, and whether the server then closes the
    /// connection.
    pub(super) fn receive(&mut self) -> io::Result<Option<(u16, bool)>> {
        let mut chunk = [0; 4096];
        loop {
            match self.socket.read(&mut chunk) {
                Ok(0) => return Err(io::ErrorKind::ConnectionAborted.into()),
                Ok(count) => self.inbox.extend(chunk.iter().take(count)),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(None),
                Err(error) => return Err(error),
            }
            if let Some(answer) = parse(&self.inbox) {
                self.inbox.clear();
                return Ok(Some(answer));
            }
        }
    }
}

/// Parses an HTTP/1.1 answer with `Content-Length`. Returns `None` as long as it isn't whole.
pub(super) fn parse(bytes: &[u8]) -> Option<(u16, bool)> {
    let end = bytes.windows(4).position(|it| it == b"\r\n\r\n")?;
    let head = std::str::from_utf8(bytes.get(..end)?).ok()?;
    let head = head.to_ascii_lowercase();
    let header = |name| {
        head.lines()
            .find_map(|line| Some(line.strip_prefix(name)?.trim()))
    };
    let length: usize = header("content-length:").unwrap_or("0").parse().ok()?;
    let status = head.get(9..12)?.parse().ok()?;
    (bytes.len() >= end + 4 + length).then(|| (status, header("connection:") == Some("close")))
}
