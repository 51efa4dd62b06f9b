//! Serves a client's connection in such a way that another Tokio runtime can take it over at any moment.

use std::{
    future::{Future, poll_fn},
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

use super::{sender_score::SenderScore, slow_lane::SlowLaneGuard};

/// Future that serves a connection, from its first byte to its end. Another Tokio runtime can take it over.
pub(super) struct MovableConnection {
    connection: Pin<Box<dyn Future<Output = ()> + Send>>,
    score: Arc<SenderScore>,
}

impl MovableConnection {
    /// Wraps the future that serves a connection, so that it can move to another thread. `score` records whether
    /// the connection's requests are refused, and the [`Socket`] in the future must have the same `score`.
    pub(super) fn new(
        score: Arc<SenderScore>,
        connection: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        Self {
            connection: Box::pin(connection),
            score,
        }
    }

    pub(super) fn is_slow(&self) -> bool {
        self.score.is_slow()
    }

    /// Serves the connection until it ends, and returns `None`. Returns the connection earlier if a separate thread
    /// must serve it, because too many of its requests were refused, or if it may leave that thread again. `slow_lane`
    /// is set only on that thread, and counts the connection as served there.
    pub(super) async fn run(mut self, slow_lane: Option<SlowLaneGuard>) -> Option<Self> {
        let ended = poll_fn(|cx| {
            let ended = self.connection.as_mut().poll(cx).is_ready();
            if let Some(guard) = &slow_lane {
                guard.pause_if_due();
            }
            if ended || self.score.is_slow() != slow_lane.is_some() {
                Poll::Ready(ended)
            } else {
                Poll::Pending
            }
        });
        if ended.await {
            return None;
        }
        self.score.mark_moved();
        Some(self)
    }
}

/// Socket of a connection. After another Tokio runtime has taken the connection over, the socket is registered
/// there at its next use.
#[derive(Debug)]
pub(super) struct Socket {
    /// TCP stream of the connection. `None` if a Tokio runtime could not take it over. The connection then ends.
    stream: Option<TcpStream>,
    score: Arc<SenderScore>,
}

impl Socket {
    pub(super) const fn new(stream: TcpStream, score: Arc<SenderScore>) -> Self {
        Self {
            stream: Some(stream),
            score,
        }
    }

    /// Waits until the client's first byte can be read, without reading it, or until the client has closed the
    /// connection.
    pub(super) async fn wait_for_data(&mut self) {
        poll_fn(|cx| {
            let mut first = [0];
            let mut first = ReadBuf::new(&mut first);
            match self.registered_stream() {
                Ok(stream) => stream.poll_peek(cx, &mut first).map(drop),
                Err(_gone) => Poll::Ready(()),
            }
        })
        .await;
    }

    /// Returns the TCP stream. If another Tokio runtime has taken the connection over, registers it there first.
    fn registered_stream(&mut self) -> io::Result<&mut TcpStream> {
        if self.score.take_moved() {
            let stream = self.stream.take().map(TcpStream::into_std).transpose()?;
            self.stream = stream.map(TcpStream::from_std).transpose()?;
        }
        let not_connected = || io::Error::from(io::ErrorKind::NotConnected);
        self.stream.as_mut().ok_or_else(not_connected)
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(self.registered_stream()?).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(self.registered_stream()?).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(self.registered_stream()?).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream
            .as_ref()
            .is_some_and(AsyncWrite::is_write_vectored)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.registered_stream()?).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(self.registered_stream()?).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use prometheus::IntGauge;
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpListener,
        task::JoinSet,
    };

    use super::*;
    use crate::{sender_score::Outcome, slow_lane::SlowLane};
    use base::time::SystemClock;

    /// Sends each received byte back, with a second one that says whether the thread for refused senders served it.
    async fn echo(mut socket: Socket) {
        let mut byte = [0];
        socket.wait_for_data().await;
        while socket.read_exact(&mut byte).await.is_ok() {
            let slow_lane = std::thread::current().name() == Some("gateway-apart");
            if socket
                .write_all(&[byte[0], u8::from(slow_lane)])
                .await
                .is_err()
            {
                return;
            }
        }
    }

    #[tokio::test]
    async fn connection_moves_between_threads_without_loss() {
        let count = IntGauge::new("apart", "Connections").unwrap();
        let slow_lane = SlowLane::start(Arc::new(SystemClock), count.clone()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let mut client = TcpStream::connect(address).await.unwrap();
        let (stream, _) = listener.accept().await.unwrap();
        let score = Arc::new(SenderScore::new(true, false));
        let socket = Socket::new(stream, Arc::clone(&score));
        let mut serving = MovableConnection::new(Arc::clone(&score), echo(socket));
        let mut tasks = JoinSet::new();
        let mut answer = [0; 2];
        for round in 0..20_u8 {
            let is_slow = serving.is_slow();
            assert_eq!(is_slow, round % 2 == 1);
            if is_slow {
                tasks.spawn_on(serving.run(Some(slow_lane.enter())), slow_lane.runtime());
            } else {
                tasks.spawn(serving.run(None));
            }
            if round > 0 {
                client.read_exact(&mut answer).await.unwrap();
                assert_eq!(answer[0], u8::MAX);
            }
            client.write_all(&[round]).await.unwrap();
            client.read_exact(&mut answer).await.unwrap();
            assert_eq!(answer, [round, u8::from(is_slow)]);
            assert_eq!(count.get(), i64::from(is_slow));
            let outcome = if is_slow {
                Outcome::Accepted
            } else {
                Outcome::Refused
            };
            for _ in 0..8 {
                score.record(outcome);
            }
            // It moves as soon as something comes, which is answered before or after.
            client.write_all(&[u8::MAX]).await.unwrap();
            let moved = tasks.join_next().await.unwrap().unwrap();
            serving = moved.expect("the connection goes on");
        }
        drop(client);
        assert!(serving.run(None).await.is_none());
    }
}
