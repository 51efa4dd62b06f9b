//! Wraps the socket below hyper, and reports to [`ConnectionActivity`] what is read. It also replaces hyper's own
//! refusals, and lets a refused sender finish writing before the connection is closed.

mod linger;
mod refusal;

use std::{
    io,
    pin::Pin,
    sync::{Arc, atomic::Ordering},
    task::{Context, Poll, ready},
};

use bytes::{Buf as _, Bytes};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

pub(crate) use self::linger::{LINGER_IDLE_TIMEOUT, LINGER_TIMEOUT};
use self::{linger::Linger, refusal::replacement_for};
use super::{activity::ConnectionActivity, frames::FrameScanner};
use endpoint::problem::Kind;

/// Callback for a request that hyper refuses by itself. It runs at most once, because the connection then ends.
type OnParseError = Box<dyn FnOnce(Kind) + Send>;

/// Wrapper around a socket that observes what is read and written.
pub(crate) struct WatchedSocket<S> {
    socket: S,
    /// Bytes that were read from the client to detect the protocol. The HTTP library gets them first.
    already_read: Bytes,
    activity: Arc<ConnectionActivity>,
    frames: FrameScanner,
    /// Unwritten rest of the problem document that replaces hyper's response to a request that it can't parse.
    replacement_response: Option<Bytes>,
    on_parse_error: Option<OnParseError>,
    linger: Option<Linger>,
}

impl<S> WatchedSocket<S> {
    /// Wraps a socket to report its reads to `activity`, and to replace hyper's parse errors by problem documents.
    /// `already_read` are bytes that were taken from the socket before, which hyper gets first.
    pub(crate) fn new(
        socket: S,
        already_read: Bytes,
        activity: Arc<ConnectionActivity>,
        on_parse_error: impl FnOnce(Kind) + Send + 'static,
    ) -> Self {
        Self {
            frames: FrameScanner::default(),
            socket,
            already_read,
            activity,
            replacement_response: None,
            on_parse_error: Some(Box::new(on_parse_error)),
            linger: None,
        }
    }
}

impl<S: AsyncWrite + Unpin> WatchedSocket<S> {
    /// Checks whether `bytes` are a refusal that the HTTP library has written by itself. If so, writes the
    /// gateway's own problem document to the client instead. `None`: they aren't, and must be written as they are.
    fn replace_hyper_error(
        &mut self,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Option<Poll<io::Result<usize>>> {
        if self.replacement_response.is_none() {
            let refusal =
                replacement_for(bytes).filter(|_| self.activity.is_reading_http1_header());
            let (kind, document) = refusal?;
            self.replacement_response = Some(document);
            self.activity.has_unread_body.store(true, Ordering::Relaxed);
            if let Some(on_parse_error) = self.on_parse_error.take() {
                on_parse_error(kind);
            }
        }
        let document = self.replacement_response.as_mut()?;
        while document.has_remaining() {
            match Pin::new(&mut self.socket).poll_write(cx, document) {
                Poll::Ready(Ok(0)) => {
                    return Some(Poll::Ready(Err(io::ErrorKind::WriteZero.into())));
                }
                Poll::Ready(Ok(written)) => document.advance(written),
                Poll::Ready(Err(error)) => return Some(Poll::Ready(Err(error))),
                Poll::Pending => return Some(Poll::Pending),
            }
        }
        self.replacement_response = None;
        Some(Poll::Ready(Ok(bytes.len())))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for WatchedSocket<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let filled = buffer.filled().len();
        if self.already_read.has_remaining() {
            let length = self.already_read.len().min(buffer.remaining());
            let bytes = self.already_read.split_to(length);
            buffer.put_slice(&bytes);
        } else {
            ready!(Pin::new(&mut self.socket).poll_read(cx, buffer))?;
        }
        let read = buffer.filled().get(filled..).unwrap_or_default();
        let watched = &mut *self;
        watched.activity.record_read(read, &mut watched.frames);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for WatchedSocket<S> {
    /// Writes to the socket, but replaces hyper's response to an unparsable request by the gateway's problem document.
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if let Some(written) = self.replace_hyper_error(cx, bytes) {
            return written;
        }
        Pin::new(&mut self.socket).poll_write(cx, bytes)
    }

    /// Writes to the socket, but replaces hyper's response to an unparsable request by the gateway's problem document.
    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffers: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        if let Some(first) = buffers.iter().find(|buffer| !buffer.is_empty())
            && let Some(written) = self.replace_hyper_error(cx, first)
        {
            return written;
        }
        Pin::new(&mut self.socket).poll_write_vectored(cx, buffers)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(cx)
    }

    /// Closes the write half. If a request's body is unread, then discards input for a while (lingering close), so that
    /// the client gets the response instead of a reset.
    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.linger.is_none() {
            ready!(Pin::new(&mut self.socket).poll_shutdown(cx))?;
            if !self.activity.has_unread_body.load(Ordering::Relaxed) {
                return Poll::Ready(Ok(()));
            }
            self.linger = Some(Linger::new());
        }
        let Self { socket, linger, .. } = &mut *self;
        let lingering = linger.as_mut().map(|linger| linger.poll(socket, cx));
        lingering.unwrap_or(Poll::Ready(Ok(())))
    }
}
