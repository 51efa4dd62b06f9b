//! Exchanges HTTP/1.1 messages over one connection, which can stay open between requests.

use std::{
    fmt,
    future::poll_fn,
    io,
    net::SocketAddr,
    pin::{Pin, pin},
    task::Poll,
    time::Duration,
};

use bytes::Bytes;
use futures::FutureExt as _;
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited};
use hyper::{
    body::{Body as _, Incoming},
    client::conn::http1,
};
use hyper_util::rt::TokioIo;
use tokio::{
    net::TcpStream,
    time::{Instant, timeout, timeout_at},
};
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;

use crate::Error;

/// hyper also refuses more than 100 headers. The advice in a Destination's status names both limits.
const MAX_HEADER_BYTES: usize = 64 * 1_024;

/// Longest wait for more of a body, even an awaited one. Some services answer at once, and end the body after their work.
const MAX_BODY_PAUSE: Duration = Duration::from_secs(1);

pub(crate) type Socket = Either<TcpStream, TlsStream<TcpStream>>;

/// Does a connection's I/O while it is polled. `None`: the socket is closed, but what was read from it is still there.
type Driver = Option<Box<http1::Connection<TokioIo<Socket>, Full<Bytes>>>>;

/// Awaits `work`, and drives its connection meanwhile. The order matters: a request is written, and an answer is seen,
/// without a second wake-up, which would wait behind all other tasks of the process.
fn drive<T>(
    driver: &mut Driver,
    mut work: Pin<&mut impl Future<Output = T>>,
) -> impl Future<Output = T> {
    poll_fn(move |cx| {
        if let Poll::Ready(output) = work.as_mut().poll(cx) {
            return Poll::Ready(output);
        }
        if driver
            .as_mut()
            .is_some_and(|it| it.poll_unpin(cx).is_ready())
        {
            *driver = None;
        }
        work.as_mut().poll(cx)
    })
}

/// Keeps the last connection open, which saves a DNS lookup and the handshakes. Its address was checked for one URL and
/// one set of networks: use a new `KeepAlive` for others.
#[derive(Debug, Default)]
pub struct KeepAlive {
    pub(crate) connection: Option<Connection>,
    /// Address of the last connection, or of the attempt to open one. `None` behind a proxy.
    pub(crate) backend: Option<SocketAddr>,
    pub(crate) was_used: bool,
    pub(crate) never_repeats: bool,
    pub(crate) replacement: Replacement,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Replacement {
    #[default]
    NotDue,
    Due,
    /// DNS was slow or has failed. Asking again with each request would slow them all down.
    Postponed,
}

impl KeepAlive {
    /// Returns one that doesn't repeat a request which broke an idle connection, since it may have crashed the host.
    #[must_use]
    pub fn without_repeats() -> Self {
        Self {
            never_repeats: true,
            ..Self::default()
        }
    }

    /// Has the connection replaced by the next request, if that finds the host's addresses in time.
    pub const fn expire(&mut self) {
        self.replacement = Replacement::Due;
    }

    /// After a request, this means that DNS fails.
    #[must_use]
    pub const fn is_expired(&self) -> bool {
        !matches!(self.replacement, Replacement::NotDue)
    }

    /// Returns whether any request may have reached the host.
    #[must_use]
    pub const fn was_used(&self) -> bool {
        self.was_used
    }
}

/// Returns whether the connection was found closed before any of the request was written.
pub(crate) fn is_unsent(error: &hyper::Error) -> bool {
    error.is_closed() || error.is_canceled()
}

pub(crate) struct Connection {
    sender: http1::SendRequest<Full<Bytes>>,
    driver: Driver,
    awaits_response: bool,
    /// The header `Host` of its requests.
    pub(crate) authority: HeaderValue,
}

impl fmt::Debug for Connection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connection").finish_non_exhaustive()
    }
}

/// Resets a connection whose request is given up. After a plain close the kernel would keep retransmitting the
/// request, which could then arrive minutes later, behind newer ones.
impl Drop for Connection {
    fn drop(&mut self) {
        if self.awaits_response
            && let Some(driver) = self.driver.take()
        {
            let stream = match driver.into_parts().io.into_inner() {
                Either::Left(plain) => plain,
                Either::Right(tls) => tls.into_inner().0,
            };
            // If this fails, a plain close is all that is left.
            drop(stream.set_zero_linger());
        }
    }
}

impl Connection {
    /// Performs the HTTP/1.1 handshake. The connection's I/O runs only while `driver` is polled.
    pub(crate) async fn new(socket: Socket, authority: HeaderValue) -> hyper::Result<Self> {
        let (sender, connection) = http1::Builder::new()
            .max_buf_size(MAX_HEADER_BYTES)
            .handshake(TokioIo::new(socket))
            .await?;
        Ok(Self {
            sender,
            driver: Some(Box::new(connection)),
            awaits_response: false,
            authority,
        })
    }

    /// Sends a request, and waits for the head of its response.
    pub(crate) async fn send(
        &mut self,
        request: Request<Full<Bytes>>,
    ) -> hyper::Result<Response<Incoming>> {
        drive(&mut self.driver, pin!(self.sender.ready())).await?;
        self.awaits_response = true;
        let response = drive(&mut self.driver, pin!(self.sender.send_request(request))).await?;
        self.awaits_response = false;
        Ok(response)
    }

    /// Reads the whole body of a response from `host`, which may have `limit` bytes.
    pub(crate) async fn read_body(
        &mut self,
        body: Incoming,
        host: &str,
        limit: usize,
    ) -> Result<Bytes, Error> {
        let body = drive(&mut self.driver, pin!(Limited::new(body, limit).collect())).await;
        let host = host.to_owned();
        match body {
            Ok(body) => Ok(body.to_bytes()),
            Err(error) if error.is::<LengthLimitError>() => Err(Error::TooLarge { host, limit }),
            Err(error) => match error.downcast().map(|source| *source) {
                Ok(source) => Err(Error::Http { host, source }),
                Err(other) => {
                    let source = io::Error::other(other);
                    Err(Error::Connect { host, source })
                }
            },
        }
    }

    /// Reads as much of a response's body as comes in time, up to `limit` bytes. Also returns whether that is all.
    pub(crate) async fn read_start_of_body(
        &mut self,
        mut body: Incoming,
        limit: usize,
        deadline: Instant,
    ) -> (Bytes, bool) {
        let declared_length = usize::try_from(body.size_hint().lower()).unwrap_or(limit);
        let mut start = Vec::with_capacity(declared_length.min(limit));
        let reading = async {
            loop {
                match timeout(MAX_BODY_PAUSE, body.frame()).await {
                    Ok(Some(Ok(frame))) => {
                        start.extend_from_slice(frame.data_ref().map_or(&[], |data| data));
                    }
                    Ok(None) => return true,
                    Ok(Some(Err(_))) | Err(_) => return false,
                }
                if start.len() > limit {
                    return false;
                }
            }
        };
        let read = drive(&mut self.driver, pin!(timeout_at(deadline, reading))).await;
        let is_whole = read.unwrap_or(false);
        start.truncate(limit);
        (start.into(), is_whole)
    }
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
    };

    use super::*;

    /// Drops a connection after one request, and returns what its server reads next.
    async fn end_at_server(responds: bool) -> Result<usize, io::ErrorKind> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap())
            .await
            .unwrap();
        let (mut server, _) = listener.accept().await.unwrap();
        let opening = Connection::new(Socket::Left(stream), HeaderValue::from_static("a.test"));
        let mut connection = Box::pin(opening).await.unwrap();
        let serving = async {
            let mut head = Vec::new();
            while !head.ends_with(b"\r\n\r\n") {
                head.push(server.read_u8().await.unwrap());
            }
            if responds {
                server
                    .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
                    .await
                    .unwrap();
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            () = serving => {}
            response = connection.send(Request::default()) => drop(response.unwrap()),
        }
        drop(connection);
        server.read(&mut [0]).await.map_err(|error| error.kind())
    }

    #[tokio::test]
    async fn only_a_connection_with_an_unanswered_request_is_reset() {
        assert_eq!(
            end_at_server(false).await,
            Err(io::ErrorKind::ConnectionReset)
        );
        assert_eq!(end_at_server(true).await, Ok(0));
    }
}
