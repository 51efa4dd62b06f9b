//! Tracks what a client's connection is doing, because the HTTP library doesn't report it. The time of a header's
//! first byte tells slow headers from idle connections, and the raw header shows attempts of request smuggling.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::{
    frames::FrameScanner,
    framing::{self, Framing},
};
use base::time::Clock;
use peer::clients::Chain;

/// Maximum number of bytes that the gateway keeps of a request's raw header. The HTTP parser reads no more either.
pub(crate) const MAX_RAW_HEADER: usize = 64 * 1_024;

/// Capacity, in bytes, that the buffer for raw headers keeps between two requests. Most headers are smaller.
const IDLE_CAPACITY: usize = 4 * 1_024;

/// State of a client's connection, shared by its socket, its requests and its header and idle timer.
#[derive(Debug)]
pub(crate) struct ConnectionActivity {
    clock: Arc<dyn Clock>,
    opened_at: Instant,
    /// When the connection became idle or began to receive a header, in milliseconds after it was opened.
    timeout_start_millis: AtomicU64,
    /// True if the client has sent the beginning of a request's header, but not yet all of it.
    is_reading_header: AtomicBool,
    /// Number of requests in progress on the connection.
    in_flight: AtomicUsize,
    pub(crate) has_unread_body: AtomicBool,
    /// Cancelled when the first request of the connection was answered.
    first_response: CancellationToken,
    /// TLS certificates that the client has sent. `None` if it has none or wasn't asked for them.
    pub(crate) certificates: Option<Chain>,
    /// Bytes read since the last request began, to check the next header for request smuggling. `None` for HTTP/2.
    http1_raw_header: Option<Mutex<Vec<u8>>>,
}

/// Guard that counts one request of a connection as in progress until the guard is dropped.
#[derive(Debug)]
pub(crate) struct InFlight(Arc<ConnectionActivity>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    Http1,
    Http2,
}

impl ConnectionActivity {
    /// Creates the state of a connection. If its first byte has come, the time limit of the header counts from then.
    pub(crate) fn new(
        clock: Arc<dyn Clock>,
        protocol: Protocol,
        first_byte_at: Option<Instant>,
    ) -> Self {
        // An HTTP/2 client must send its preface at once, so the header timeout applies from the start.
        let is_reading_header = first_byte_at.is_some() || protocol == Protocol::Http2;
        Self {
            opened_at: first_byte_at.unwrap_or_else(|| clock.instant()),
            clock,
            timeout_start_millis: AtomicU64::new(0),
            is_reading_header: AtomicBool::new(is_reading_header),
            in_flight: AtomicUsize::new(0),
            has_unread_body: AtomicBool::new(false),
            first_response: CancellationToken::new(),
            certificates: None,
            http1_raw_header: (protocol == Protocol::Http1).then(Mutex::default),
        }
    }

    pub(crate) async fn first_response_sent(&self) {
        self.first_response.cancelled().await;
    }

    fn elapsed_millis(&self) -> u64 {
        let elapsed = self
            .clock
            .instant()
            .saturating_duration_since(self.opened_at);
        u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
    }

    /// Restarts the time limit, because the connection becomes idle or begins to receive a header.
    fn restart_timeout(&self) {
        let now = self.elapsed_millis();
        self.timeout_start_millis.store(now, Ordering::Relaxed);
    }

    /// Counts a request as in flight until the returned guard is dropped, and clears the buffer with its raw HTTP/1
    /// header. For a `chunked` HTTP/1 request, also returns the result of checking that header for request smuggling.
    pub(crate) fn begin_request(
        self: &Arc<Self>,
        method: &str,
        chunked: bool,
    ) -> (InFlight, Option<Framing>) {
        self.in_flight.fetch_add(1, Ordering::Relaxed);
        let mut framing = None;
        if let Some(raw_header) = &self.http1_raw_header {
            self.is_reading_header.store(false, Ordering::Relaxed);
            let mut raw_header = raw_header.lock();
            framing = chunked.then(|| framing::check(&raw_header, method));
            raw_header.clear();
            // A connection may idle for long after a large request.
            raw_header.shrink_to(IDLE_CAPACITY);
        }
        (InFlight(Arc::clone(self)), framing)
    }

    /// Tracks whether the client is in the middle of a request's header after these `bytes`, and restarts the timeout
    /// when that changes. Only HTTP/1 connections have a raw header buffer. For HTTP/2, `frames` parses the bytes.
    pub(crate) fn record_read(&self, bytes: &[u8], frames: &mut FrameScanner) {
        if let Some(raw_header) = &self.http1_raw_header {
            self.record_http1_read(bytes, raw_header);
            return;
        }
        frames.scan(bytes);
        let is_in_header = frames.is_within_header();
        if self.is_reading_header.swap(is_in_header, Ordering::Relaxed) != is_in_header {
            self.restart_timeout();
        }
    }

    /// Buffers the bytes between requests as the next raw header. The first of them starts the header timeout.
    fn record_http1_read(&self, bytes: &[u8], raw_header: &Mutex<Vec<u8>>) {
        if bytes.is_empty() || self.in_flight.load(Ordering::Relaxed) > 0 {
            return;
        }
        if !self.is_reading_header.swap(true, Ordering::Relaxed) {
            self.restart_timeout();
        }
        let mut raw_header = raw_header.lock();
        let room = MAX_RAW_HEADER.saturating_sub(raw_header.len());
        raw_header.extend_from_slice(bytes.get(..room.min(bytes.len())).unwrap_or_default());
    }

    /// Returns whether an HTTP/1 header is arriving and no request is in flight. Any response that is written in this
    /// state is hyper's own parse error.
    pub(crate) fn is_reading_http1_header(&self) -> bool {
        let is_http1 = self.http1_raw_header.is_some();
        is_http1
            && self.is_reading_header.load(Ordering::Relaxed)
            && self.in_flight.load(Ordering::Relaxed) == 0
    }

    /// Returns how long to wait until the connection's time limits are checked again. `None`: the connection must
    /// be closed, because a header came too slowly or no request came for too long.
    pub(crate) fn next_check_in(
        &self,
        header_timeout: Duration,
        idle_timeout: Duration,
    ) -> Option<Duration> {
        if self.in_flight.load(Ordering::Relaxed) > 0 {
            return Some(header_timeout);
        }
        let limit = if self.is_reading_header.load(Ordering::Relaxed) {
            header_timeout
        } else {
            idle_timeout
        };
        let phase_start = self.timeout_start_millis.load(Ordering::Relaxed);
        let spent_millis = self.elapsed_millis().saturating_sub(phase_start);
        limit
            .checked_sub(Duration::from_millis(spent_millis))
            .filter(|remaining| !remaining.is_zero())
            // A header may begin at any moment, so the next check must come well within the header timeout.
            .map(|remaining| remaining.min(header_timeout / 2))
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let activity = &self.0;
        activity.restart_timeout();
        activity.in_flight.fetch_sub(1, Ordering::Relaxed);
        // Cancelling the token signals that a response is done. A shutdown waits for that only on HTTP/2 connections.
        let is_http2 = activity.http1_raw_header.is_none();
        if is_http2 {
            activity.first_response.cancel();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::connection::frames::PREFACE;
    use base::{Millis, testing::clock::ManualClock};

    const ONE_SECOND: Option<Duration> = Some(Duration::from_secs(1));

    /// A connection that has 5 seconds for a header, and may idle for 60.
    struct Connection {
        clock: ManualClock,
        activity: Arc<ConnectionActivity>,
        frames: FrameScanner,
    }

    impl Connection {
        fn open(protocol: Protocol) -> Self {
            let clock = ManualClock::at(Millis(0));
            let activity = ConnectionActivity::new(Arc::new(clock.clone()), protocol, None);
            Self {
                clock,
                activity: Arc::new(activity),
                frames: FrameScanner::default(),
            }
        }

        fn receive(&mut self, bytes: &[u8]) {
            self.activity.record_read(bytes, &mut self.frames);
        }

        /// Lets time pass, and returns the time until the next check. `None`: the connection has timed out.
        fn wait(&self, seconds: u64) -> Option<Duration> {
            self.clock.advance(Duration::from_secs(seconds));
            let [header, idle] = [5, 60].map(Duration::from_secs);
            self.activity.next_check_in(header, idle)
        }
    }

    #[test]
    fn header_timeout_is_shorter_than_idle_timeout() {
        let mut connection = Connection::open(Protocol::Http1);
        assert!(connection.wait(59).is_some());
        connection.receive(b"POST");
        assert_eq!(connection.wait(4), ONE_SECOND);
        connection.receive(b" /");
        assert_eq!(connection.wait(1), None);
    }

    #[test]
    fn header_timeout_counts_from_first_byte() {
        let mut connection = Connection::open(Protocol::Http1);
        let clock = Arc::new(connection.clock.clone());
        let first_byte_at = Some(clock.instant());
        connection.wait(4);
        connection.activity = Arc::new(ConnectionActivity::new(
            clock,
            Protocol::Http1,
            first_byte_at,
        ));
        connection.receive(b"P");
        assert_eq!(connection.wait(0), ONE_SECOND);
        assert_eq!(connection.wait(1), None);
    }

    #[test]
    fn header_buffer_shrinks_after_large_request() {
        let mut connection = Connection::open(Protocol::Http1);
        connection.receive(&vec![b'x'; 2 * MAX_RAW_HEADER]);
        let buffer = connection.activity.http1_raw_header.as_ref().unwrap();
        assert_eq!(buffer.lock().capacity(), MAX_RAW_HEADER);
        drop(connection.activity.begin_request("POST", false));
        assert_eq!(buffer.lock().capacity(), IDLE_CAPACITY);
    }

    #[test]
    fn idle_time_starts_when_request_ends() {
        let mut connection = Connection::open(Protocol::Http1);
        connection.receive(b"POST");
        let (request, _) = connection.activity.begin_request("POST", false);
        assert!(connection.wait(300).is_some());
        drop(request);
        assert!(connection.wait(59).is_some());
        assert_eq!(connection.wait(1), None);
    }

    #[test]
    fn only_header_frames_start_http2_header_timeout() {
        let mut connection = Connection::open(Protocol::Http2);
        // The preface is due at once; behind it, the connection may idle.
        assert_eq!(connection.wait(4), ONE_SECOND);
        connection.receive(PREFACE);
        connection.wait(59);
        let pong = [0, 0, 8, 6, 1, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8];
        connection.receive(&pong);
        assert_eq!(connection.wait(0), ONE_SECOND);
        // HEADERS without END_HEADERS, and a CONTINUATION that goes on and on.
        connection.receive(&[0, 0, 1, 1, 0, 0, 0, 0, 1, 0x82]);
        assert_eq!(connection.wait(4), ONE_SECOND);
        connection.receive(&[0, 0, 1, 9, 0, 0, 0, 0, 1, 0x82]);
        assert_eq!(connection.wait(1), None);
    }
}
