//! Reads the rest of an HTTP/2 request's body after the response was sent, so that no sender loses the response.
//!
//! The library resets the stream of a body that is dropped early. A client may not drop the answer because of
//! that, but curl 7.88 does, and so do others.

use std::{
    pin::Pin,
    task::{Context, Poll},
};

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::{
    body::{Body, Frame, Incoming, SizeHint},
    rt::Executor as _,
};
use hyper_util::rt::TokioExecutor;
use tokio::runtime::Handle;

use super::watched_socket::{LINGER_IDLE_TIMEOUT, LINGER_TIMEOUT};

/// Body of an HTTP request. If it is dropped before its end over HTTP/2, the rest is read and discarded.
pub(crate) struct DrainOnDrop {
    /// Unread part of the request's body. `None` once the body was dropped.
    body: Option<Incoming>,
    is_http2: bool,
}

impl DrainOnDrop {
    pub(crate) const fn new(body: Incoming, is_http2: bool) -> Self {
        let body = Some(body);
        Self { body, is_http2 }
    }
}

impl Body for DrainOnDrop {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, hyper::Error>>> {
        match &mut self.body {
            Some(body) => Pin::new(body).poll_frame(cx),
            None => Poll::Ready(None),
        }
    }

    fn is_end_stream(&self) -> bool {
        self.body.as_ref().is_none_or(Body::is_end_stream)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.as_ref().map(Body::size_hint).unwrap_or_default()
    }
}

impl Drop for DrainOnDrop {
    /// Discards the unread rest of an HTTP/2 body in a task. A stream reset would make some clients lose the response.
    fn drop(&mut self) {
        let unread = self.body.take().filter(|body| !body.is_end_stream());
        if let (true, Some(body), Ok(_)) = (self.is_http2, unread, Handle::try_current()) {
            // The task ends with the connection, like hyper's own tasks. Without a runtime, the process is exiting.
            TokioExecutor::new().execute(drain(body));
        }
    }
}

/// Discards the rest of an HTTP/2 body, because a stream reset makes some clients lose the response.
async fn drain(mut body: Incoming) {
    let discard_frames = async {
        while let Ok(Some(Ok(_))) = tokio::time::timeout(LINGER_IDLE_TIMEOUT, body.frame()).await {}
    };
    // A sender that takes longer has its stream reset.
    drop(tokio::time::timeout(LINGER_TIMEOUT, discard_frames).await);
}
