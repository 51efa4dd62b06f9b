//! Keeps reading from a sender that was refused while still writing, so that it gets the response and not a reset.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, ReadBuf},
    time::Sleep,
};

/// Maximum time for which the gateway reads on, and drops the data, from a sender that was refused before its whole
/// body came. Many clients, Python's among them, read the response only after they have written everything, and
/// report a broken pipe if the connection is closed earlier. A body of 25 MiB takes 20 s at 10 Mbit/s.
pub(crate) const LINGER_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum time without data in a lingering close. After it, the sender has read the response or is gone.
pub(crate) const LINGER_IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// Number of reads in a row (half a mebibyte) in a lingering close, before other connections have a turn.
const LINGER_READS: usize = 64;

/// Reader of a refused sender's remaining body, which stops when one of two time limits is over.
pub(super) struct Linger {
    deadline: Pin<Box<Sleep>>,
    idle_deadline: Pin<Box<Sleep>>,
}

impl Linger {
    /// Starts the total and the idle timeout of a lingering close, which discards a refused sender's remaining input.
    pub(super) fn new() -> Self {
        Self {
            deadline: Box::pin(tokio::time::sleep(LINGER_TIMEOUT)),
            idle_deadline: Box::pin(tokio::time::sleep(LINGER_IDLE_TIMEOUT)),
        }
    }

    /// Reads and drops data from a refused sender. Ready when the connection may be closed.
    pub(super) fn poll<S: AsyncRead + Unpin>(
        &mut self,
        socket: &mut S,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<()>> {
        if self.deadline.as_mut().poll(cx).is_ready() {
            return Poll::Ready(Ok(()));
        }
        let mut scratch = [0; 8_192];
        // A fast sender must not keep the thread to itself.
        for reads in 0..LINGER_READS {
            let mut buffer = ReadBuf::new(&mut scratch);
            match Pin::new(&mut *socket).poll_read(cx, &mut buffer) {
                Poll::Ready(Ok(())) if !buffer.filled().is_empty() => {}
                Poll::Ready(_) => return Poll::Ready(Ok(())),
                Poll::Pending => {
                    if reads > 0 {
                        self.idle_deadline
                            .set(tokio::time::sleep(LINGER_IDLE_TIMEOUT));
                    }
                    return self.idle_deadline.as_mut().poll(cx).map(Ok);
                }
            }
        }
        cx.waker().wake_by_ref();
        Poll::Pending
    }
}
