//! Keeps the requests with one token within the provider's rate limits.

use std::time::{Duration, Instant};

use bytes::Bytes;
use http::{HeaderMap, Method, Response};

use crate::call::header_text;
use base::Millis;

/// GitHub asks for a second between two writes.
const WRITE_EVERY: Duration = Duration::from_secs(1);

/// Pause after a refusal that names no time, as GitHub asks for.
const DEFAULT_PAUSE: Duration = Duration::from_mins(1);

/// Longest pause that a provider can ask for. Its limits are for an hour.
const MAX_PAUSE: Duration = Duration::from_hours(1);

/// A fifth of the limit is left to the token's other users.
const RESERVE_DIVISOR: u64 = 5;

#[derive(Clone, Copy, Debug, Default)]
pub struct TokenThrottle {
    next_write_at: Option<Instant>,
    paused_until: Option<Instant>,
}

impl TokenThrottle {
    /// Returns how long a request has to wait.
    #[must_use]
    pub fn wait(&self, method: &Method, now: Instant) -> Duration {
        let next_write_at = self.next_write_at.filter(|_| method != Method::GET);
        let until = self.paused_until.max(next_write_at);
        until.map_or(Duration::ZERO, |at| at.saturating_duration_since(now))
    }

    /// Records the beginning or the end of a request.
    pub fn record_request(&mut self, method: &Method, now: Instant) {
        if method != Method::GET {
            self.next_write_at = Some(now + WRITE_EVERY);
        }
    }

    /// Takes the pause that an answer asks for. `date` is the provider's time. Returns whether the answer refuses the
    /// request because of a rate limit.
    pub fn record_answer(
        &mut self,
        answer: &Response<Bytes>,
        retry_after: Option<Duration>,
        date: Millis,
        now: Instant,
    ) -> bool {
        let header = |name| limit_header(answer.headers(), name);
        let remaining = header("remaining");
        let is_scarce = remaining.zip(header("limit"));
        let is_scarce = is_scarce.is_some_and(|(left, limit)| left < limit / RESERVE_DIVISOR);
        let reset = header("reset").filter(|_| is_scarce || remaining == Some(0));
        // The reset is rounded to seconds.
        let reset = reset.map(|seconds| Millis(0).plus(Duration::from_secs(seconds)));
        let until_reset = reset.map(|at| at.since(date) + Duration::from_secs(1));
        let names_limit = || String::from_utf8_lossy(answer.body()).contains("rate limit");
        let is_refused = match answer.status().as_u16() {
            429 => true,
            403 => retry_after.is_some() || remaining == Some(0) || names_limit(),
            _ => false,
        };
        let pause = retry_after.max(until_reset);
        if let Some(pause) = pause.or_else(|| is_refused.then_some(DEFAULT_PAUSE)) {
            self.paused_until = Some(now + pause.min(MAX_PAUSE));
        }
        is_refused
    }
}

/// Reads a header such as GitHub's `x-ratelimit-reset`, or GitLab's `ratelimit-reset`.
fn limit_header(headers: &HeaderMap, name: &str) -> Option<u64> {
    let of_github = header_text(headers, &format!("x-ratelimit-{name}"));
    let text = of_github.or_else(|| header_text(headers, &format!("ratelimit-{name}")));
    text?.parse().ok()
}
