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

use super::{sender_score::SlowLaneState, slow_lane::SlowLaneGuard};

/// Future that serves a connection, from its first byte to its end. Another Tokio runtime can take it over.
pub(crate) struct MovableConnection {
    connection: Pin<Box<dyn Future<Output = ()> + Send>>,
    lane_state: Arc<SlowLaneState>,
}

impl MovableConnection {
    /// Wraps a connection's future, so that it can move to a low-priority thread when its requests keep being refused,
    /// and back. `lane_state` decides this, and must be shared with the [`MovableSocket`] in the future.
    pub(crate) fn new(
        lane_state: Arc<SlowLaneState>,
        connection: impl Future<Output = ()> + Send + 'static,
    ) -> Self {
        Self {
            connection: Box::pin(connection),
            lane_state,
        }
    }

    pub(crate) fn is_in_slow_lane(&self) -> bool {
        self.lane_state.is_in_slow_lane()
    }

    /// Serves the connection until it ends (`None`), or returns it to be respawned on another runtime. It moves to or
    /// from the slow lane, a CPU-throttled thread that isolates often refused clients. `slow_lane` is set while there.
    pub(crate) async fn run(mut self, slow_lane: Option<SlowLaneGuard>) -> Option<Self> {
        let ended = poll_fn(|cx| {
            let ended = self.connection.as_mut().poll(cx).is_ready();
            if let Some(guard) = &slow_lane {
                guard.throttle_cpu();
            }
            if ended || self.lane_state.is_in_slow_lane() != slow_lane.is_some() {
                Poll::Ready(ended)
            } else {
                Poll::Pending
            }
        });
        if ended.await {
            return None;
        }
        self.lane_state.mark_runtime_change();
        Some(self)
    }
}

/// Socket of a connection. After a move to another Tokio runtime, it registers there at its next use.
#[derive(Debug)]
pub(crate) struct MovableSocket {
    /// TCP stream of the connection. `None` if a Tokio runtime could not take it over. The connection then ends.
    stream: Option<TcpStream>,
    lane_state: Arc<SlowLaneState>,
}

impl MovableSocket {
    /// Wraps a stream that can move to another Tokio runtime, as `lane_state` signals. The stream is an `Option`,
    /// because it is taken out to be registered there.
    pub(crate) const fn new(stream: TcpStream, lane_state: Arc<SlowLaneState>) -> Self {
        Self {
            stream: Some(stream),
            lane_state,
        }
    }

    /// Waits until the client's first byte can be read, without reading it, or until the client has closed the
    /// connection.
    pub(crate) async fn wait_for_data(&mut self) {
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
        if self.lane_state.take_runtime_change() {
            let stream = self.stream.take().map(TcpStream::into_std).transpose()?;
            self.stream = stream.map(TcpStream::from_std).transpose()?;
        }
        let not_connected = || io::Error::from(io::ErrorKind::NotConnected);
        self.stream.as_mut().ok_or_else(not_connected)
    }
}

impl AsyncRead for MovableSocket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(self.registered_stream()?).poll_read(cx, buffer)
    }
}

impl AsyncWrite for MovableSocket {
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
