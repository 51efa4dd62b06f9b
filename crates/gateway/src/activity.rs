//! Tracks what a client's connection is doing, because the HTTP library doesn't report it. The time of a header's
//! first byte tells slow headers from idle connections, and the raw header shows attempts of request smuggling.

use std::{
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering},
    },
    time::{Duration, Instant},
};

use parking_lot::Mutex;
use rustls::pki_types::CertificateDer;
use tokio_util::sync::CancellationToken;

use super::{
    frames::FrameScanner,
    framing::{self, Framing},
};
use base::time::Clock;
use peer::clients::Chain;

/// Maximum number of bytes that the gateway keeps of a request's raw header. The HTTP parser reads no more either.
pub(super) const MAX_RAW_HEADER: usize = 64 * 1_024;

/// Capacity, in bytes, that a connection's buffer for raw headers keeps between two requests. Most headers are
/// smaller.
const IDLE_CAPACITY: usize = 4 * 1_024;

/// State of a client's connection, shared by its socket, its requests and the timer that ends it if it is slow or
/// idle.
#[derive(Debug)]
pub(super) struct Activity {
    clock: Arc<dyn Clock>,
    opened_at: Instant,
    /// Time at which the connection became idle or began to receive the current request's header, in milliseconds
    /// after it was opened.
    phase_start_millis: AtomicU64,
    /// True if the client has sent the beginning of a request's header, but not yet all of it.
    is_reading_header: AtomicBool,
    /// Number of requests in progress on the connection.
    requests: AtomicUsize,
    /// True if the gateway has left the body of a request on this connection unread.
    pub(super) has_unread_body: AtomicBool,
    /// Cancelled when the first request of the connection was answered.
    first_response: CancellationToken,
    /// TLS certificates that the client has sent. Empty if the client has none or wasn't asked for them.
    certificates: OnceLock<Chain>,
    /// Raw bytes that were read since the last request began, kept to check the next header for request smuggling.
    /// `None` for HTTP/2.
    raw_header: Option<Mutex<Vec<u8>>>,
}

/// Guard that counts one request of a connection as in progress until the guard is dropped.
#[derive(Debug)]
pub(super) struct InFlight(Arc<Activity>);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Http1,
    Http2,
}

impl Activity {
    /// Creates the state of a connection on which nothing was read yet.
    pub(super) fn new(clock: Arc<dyn Clock>, protocol: Protocol) -> Arc<Self> {
        let opened = clock.instant();
        // HTTP/2 begins with a preface that is due at once.
        Self::starting_at(clock, protocol, opened, protocol == Protocol::Http2)
    }

    /// Creates the state of a connection whose first byte came at `first_byte_at`. The time limit of its header counts from
    /// then.
    pub(super) fn since_first_byte(
        clock: Arc<dyn Clock>,
        protocol: Protocol,
        first_byte_at: Instant,
    ) -> Arc<Self> {
        Self::starting_at(clock, protocol, first_byte_at, true)
    }

    fn starting_at(
        clock: Arc<dyn Clock>,
        protocol: Protocol,
        opened_at: Instant,
        is_reading_header: bool,
    ) -> Arc<Self> {
        Arc::new(Self {
            opened_at,
            clock,
            phase_start_millis: AtomicU64::new(0),
            is_reading_header: AtomicBool::new(is_reading_header),
            requests: AtomicUsize::new(0),
            has_unread_body: AtomicBool::new(false),
            first_response: CancellationToken::new(),
            certificates: OnceLock::new(),
            raw_header: (protocol == Protocol::Http1).then(Mutex::default),
        })
    }

    /// Waits until the first request of this connection was answered.
    pub(super) async fn first_response_sent(&self) {
        self.first_response.cancelled().await;
    }

    /// Stores the client certificates of the TLS handshake.
    pub(super) fn set_certificates(&self, certificates: Option<&[CertificateDer<'static>]>) {
        if let Some(certificates) = certificates {
            self.certificates.get_or_init(|| certificates.into());
        }
    }

    pub(super) fn certificates(&self) -> Option<Chain> {
        self.certificates.get().cloned()
    }

    fn elapsed_millis(&self) -> u64 {
        let elapsed = self
            .clock
            .instant()
            .saturating_duration_since(self.opened_at);
        u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX)
    }

    /// Records that a request begins on the connection. If the request is `chunked`, also checks its raw header for
    /// request smuggling.
    pub(super) fn begin_request(
        self: &Arc<Self>,
        method: &str,
        chunked: bool,
    ) -> (InFlight, Option<Framing>) {
        self.requests.fetch_add(1, Ordering::Relaxed);
        if self.raw_header.is_some() {
            self.is_reading_header.store(false, Ordering::Relaxed);
        }
        let framing = self.raw_header.as_ref().and_then(|raw_header| {
            let mut raw_header = raw_header.lock();
            let framing = chunked.then(|| framing::check(&raw_header, method));
            raw_header.clear();
            // A connection may idle for long after a large request.
            raw_header.shrink_to(IDLE_CAPACITY);
            framing
        });
        (InFlight(Arc::clone(self)), framing)
    }

    /// Records that the client has sent bytes, to know whether it has begun a request's header and not finished it.
    /// `frames` parses the bytes of an HTTP/2 connection.
    pub(super) fn record_read(&self, bytes: &[u8], frames: &mut FrameScanner) {
        if self.raw_header.is_some() {
            self.record_http1_read(bytes);
            return;
        }
        frames.scan(bytes);
        let is_in_header = frames.is_within_header();
        if self.is_reading_header.swap(is_in_header, Ordering::Relaxed) != is_in_header {
            self.phase_start_millis
                .store(self.elapsed_millis(), Ordering::Relaxed);
        }
    }

    fn record_http1_read(&self, bytes: &[u8]) {
        let Some(raw_header) = &self.raw_header else {
            return;
        };
        if bytes.is_empty() || self.requests.load(Ordering::Relaxed) > 0 {
            return;
        }
        if !self.is_reading_header.swap(true, Ordering::Relaxed) {
            self.phase_start_millis
                .store(self.elapsed_millis(), Ordering::Relaxed);
        }
        let mut raw_header = raw_header.lock();
        let room = MAX_RAW_HEADER.saturating_sub(raw_header.len());
        raw_header.extend_from_slice(bytes.get(..room.min(bytes.len())).unwrap_or_default());
    }

    /// Returns whether the connection is receiving the header of an HTTP/1 request, and no other request is in
    /// progress. Then only the HTTP library can write a response: that it can't parse the header.
    pub(super) fn is_reading_http1_header(&self) -> bool {
        self.raw_header.is_some()
            && self.is_reading_header.load(Ordering::Relaxed)
            && self.requests.load(Ordering::Relaxed) == 0
    }

    /// Returns how long to wait until the connection's time limits are checked again. `None`: the connection must
    /// be closed, because a header came too slowly or no request came for too long.
    pub(super) fn next_check_in(
        &self,
        header_timeout: Duration,
        idle_timeout: Duration,
    ) -> Option<Duration> {
        if self.requests.load(Ordering::Relaxed) > 0 {
            return Some(header_timeout);
        }
        let limit = if self.is_reading_header.load(Ordering::Relaxed) {
            header_timeout
        } else {
            idle_timeout
        };
        let spent_millis = self
            .elapsed_millis()
            .saturating_sub(self.phase_start_millis.load(Ordering::Relaxed));
        limit
            .checked_sub(Duration::from_millis(spent_millis))
            .filter(|remaining| !remaining.is_zero())
            // A header may begin at any moment, so a long sleep is cut.
            .map(|remaining| remaining.min(header_timeout / 2))
    }
}

impl Drop for InFlight {
    fn drop(&mut self) {
        let activity = &self.0;
        activity
            .phase_start_millis
            .store(activity.elapsed_millis(), Ordering::Relaxed);
        activity.requests.fetch_sub(1, Ordering::Relaxed);
        // Only HTTP/2 connections wait for it.
        if activity.raw_header.is_none() {
            activity.first_response.cancel();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{Millis, testing::clock::ManualClock};

    const HEADER: Duration = Duration::from_secs(5);
    const IDLE: Duration = Duration::from_secs(60);

    #[test]
    fn header_timeout_is_shorter_than_idle_timeout() {
        let clock = ManualClock::at(Millis(0));
        let frames = &mut FrameScanner::default();
        let activity = Activity::new(Arc::new(clock.clone()), Protocol::Http1);
        clock.advance(Duration::from_secs(59));
        assert!(activity.next_check_in(HEADER, IDLE).is_some());
        activity.record_read(b"POST", frames);
        clock.advance(Duration::from_secs(4));
        activity.record_read(b" /", frames);
        assert_eq!(
            activity.next_check_in(HEADER, IDLE),
            Some(Duration::from_secs(1))
        );
        clock.advance(Duration::from_secs(1));
        assert_eq!(activity.next_check_in(HEADER, IDLE), None);
    }

    #[test]
    fn header_timeout_counts_from_first_byte() {
        let clock = ManualClock::at(Millis(0));
        let begun = clock.instant();
        clock.advance(Duration::from_secs(4));
        let frames = &mut FrameScanner::default();
        let activity = Activity::since_first_byte(Arc::new(clock.clone()), Protocol::Http1, begun);
        activity.record_read(b"P", frames);
        assert_eq!(
            activity.next_check_in(HEADER, IDLE),
            Some(Duration::from_secs(1))
        );
        clock.advance(Duration::from_secs(1));
        assert_eq!(activity.next_check_in(HEADER, IDLE), None);
    }

    #[test]
    fn header_buffer_shrinks_after_large_request() {
        let clock = ManualClock::at(Millis(0));
        let activity = Activity::new(Arc::new(clock), Protocol::Http1);
        let frames = &mut FrameScanner::default();
        let held = || activity.raw_header.as_ref().unwrap().lock().capacity();
        activity.record_read(&vec![b'x'; 2 * MAX_RAW_HEADER], frames);
        assert_eq!(held(), MAX_RAW_HEADER);
        drop(activity.begin_request("POST", false));
        assert_eq!(held(), IDLE_CAPACITY);
    }

    #[test]
    fn idle_time_starts_when_request_ends() {
        let clock = ManualClock::at(Millis(0));
        let frames = &mut FrameScanner::default();
        let activity = Activity::new(Arc::new(clock.clone()), Protocol::Http1);
        activity.record_read(b"POST", frames);
        let (request, _) = activity.begin_request("POST", false);
        clock.advance(Duration::from_secs(300));
        assert!(activity.next_check_in(HEADER, IDLE).is_some());
        drop(request);
        clock.advance(Duration::from_secs(59));
        assert!(activity.next_check_in(HEADER, IDLE).is_some());
        clock.advance(Duration::from_secs(1));
        assert_eq!(activity.next_check_in(HEADER, IDLE), None);
    }

    #[test]
    fn only_header_frames_start_http2_header_timeout() {
        let clock = ManualClock::at(Millis(0));
        let frames = &mut FrameScanner::default();
        let activity = Activity::new(Arc::new(clock.clone()), Protocol::Http2);
        // The preface is due at once; behind it, the connection may idle.
        clock.advance(Duration::from_secs(4));
        assert_eq!(
            activity.next_check_in(HEADER, IDLE),
            Some(Duration::from_secs(1))
        );
        activity.record_read(super::super::frames::PREFACE, frames);
        clock.advance(Duration::from_secs(59));
        let pong = [0, 0, 8, 6, 1, 0, 0, 0, 0, 1, 2, 3, 4, 5, 6, 7, 8];
        activity.record_read(&pong, frames);
        assert_eq!(
            activity.next_check_in(HEADER, IDLE),
            Some(Duration::from_secs(1))
        );
        // HEADERS without END_HEADERS, and a CONTINUATION that goes on and on.
        activity.record_read(&[0, 0, 1, 1, 0, 0, 0, 0, 1, 0x82], frames);
        clock.advance(Duration::from_secs(4));
        activity.record_read(&[0, 0, 1, 9, 0, 0, 0, 0, 1, 0x82], frames);
        assert_eq!(
            activity.next_check_in(HEADER, IDLE),
            Some(Duration::from_secs(1))
        );
        clock.advance(Duration::from_secs(1));
        assert_eq!(activity.next_check_in(HEADER, IDLE), None);
    }
}
