//! Computes how fast writes to the API server may go. It does no I/O: the time is passed in.
//!
//! [`Pace`] is what an Ingestor's owner allows (`maxPerMinute`). [`ConcurrencyLimit`] is what the API server bears.

use std::time::{Duration, Instant};

/// Enforces `maxPerMinute` by a token bucket (GCRA). A burst is one second's worth, and at least one write.
#[derive(Clone, Debug, Default)]
pub struct Pace {
    per_minute: Option<u32>,
    /// When the token bucket would be full again (the theoretical arrival time of the next write).
    bucket_full_at: Option<Instant>,
}

/// Answer of the Ingestor's `maxPerMinute` to another write of an Observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Permission {
    Now,
    /// The next write is allowed at this time.
    At(Instant),
    /// `maxPerMinute` is 0: no write is allowed until the Ingestor's spec changes.
    Paused,
}

const MINUTE: Duration = Duration::from_mins(1);

impl Pace {
    /// Sets the rate limit to an Ingestor's `maxPerMinute`; `None`: no limit. Returns whether it has changed. A change
    /// refills the token bucket, which `bucket_full_at = None` stands for.
    pub fn set(&mut self, per_minute: Option<u32>) -> bool {
        let changed = self.per_minute != per_minute;
        if changed {
            self.per_minute = per_minute;
            self.bucket_full_at = None;
        }
        changed
    }

    #[must_use]
    pub const fn is_paused(&self) -> bool {
        matches!(self.per_minute, Some(0))
    }

    /// Returns whether `maxPerMinute` allows a write now, or else when. Takes no token from the token bucket.
    #[must_use]
    pub fn check(&self, now: Instant) -> Permission {
        let Some(per_minute) = self.per_minute else {
            return Permission::Now;
        };
        if per_minute == 0 {
            return Permission::Paused;
        }
        let tolerance = burst_duration(per_minute).saturating_sub(MINUTE / per_minute);
        match self
            .bucket_full_at
            .and_then(|full_at| full_at.checked_sub(tolerance))
        {
            Some(at) if at > now => Permission::At(at),
            Some(_) | None => Permission::Now,
        }
    }

    /// Takes the token for one write: moves the time at which the token bucket is full again by one interval.
    pub fn spend(&mut self, now: Instant) {
        if let Some(per_minute) = self.per_minute.filter(|n| *n > 0) {
            let start = self.bucket_full_at.map_or(now, |full_at| full_at.max(now));
            self.bucket_full_at = Some(start + MINUTE / per_minute);
        }
    }

    /// Returns how many writes the rate limit allows within `span`, at most `max_writes`, so that no more events are
    /// fetched than can be written soon. The token bucket (GCRA) is measured in time: a token is one `interval`.
    #[must_use]
    pub fn within(&self, now: Instant, span: Duration, max_writes: u32) -> u32 {
        let Some(per_minute) = self.per_minute.filter(|n| *n > 0) else {
            return if self.is_paused() { 0 } else { max_writes };
        };
        let interval = MINUTE / per_minute;
        let end = now + span + burst_duration(per_minute);
        let start = self.bucket_full_at.map_or(now, |full_at| full_at.max(now));
        let available = end.saturating_duration_since(start);
        let writes = available.as_nanos() / interval.as_nanos().max(1);
        u32::try_from(writes).unwrap_or(u32::MAX).min(max_writes)
    }
}

/// Returns the token bucket's capacity as a duration: one second, or one write's interval if that is longer. So a
/// slightly late caller loses no writes, and no minute has more than a sixtieth above `maxPerMinute`.
fn burst_duration(per_minute: u32) -> Duration {
    let interval = MINUTE / per_minute;
    interval.max(Duration::from_secs(1))
}

/// How many writes to the API server may be under way at once: additive increase while they are answered in time,
/// multiplicative decrease when the server says that it has too much, or gets slow.
#[derive(Clone, Debug)]
pub struct ConcurrencyLimit {
    limit: f64,
    /// Moving mean of the API server's response time, in seconds.
    latency: Option<f64>,
    /// The limit doesn't shrink again before this, so that calls from before the last decrease are answered first.
    next_shrink_at: Option<Instant>,
}

/// Sign of the API server's load in the result of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Signal {
    /// The API server answered after this time, whatever the answer.
    Answered(Duration),
    /// The API server answered 429, 503 or 504, or not in time, or can't be reached.
    Overloaded,
}

impl ConcurrencyLimit {
    /// How many writes to the API server are under way at once in the beginning. With 32 writes that take about 20
    /// ms each, there are up to 1,600 a second. An API server with two CPUs takes 1,100 to 1,600.
    const INITIAL: f64 = 32.0;
    /// Minimum number of writes at once: enough to notice the API server's recovery on several connections.
    const MIN: f64 = 4.0;
    /// Leaves room for others in an API server's default `--max-mutating-requests-inflight` of 200.
    const MAX: f64 = 128.0;
    /// Mean response time of the API server, in seconds, above which more writes at once only make all wait longer.
    /// A write takes 5 to 20 ms on an idle server, and a request that arrives alone must be visible within 50 ms.
    const SLOW_SECS: f64 = 0.100;
    /// Factor by which the number of writes at once shrinks when the API server says that it has too much.
    const OVERLOAD_FACTOR: f64 = 0.6;
    /// Factor by which the number of writes at once shrinks when the API server is slow.
    const SLOW_FACTOR: f64 = 0.9;
    /// Weight of one answer in the mean response time: about the last 20 answers count.
    const EWMA_WEIGHT: f64 = 0.05;

    /// Creates the limit of concurrent API writes at its initial value, with no latency measured yet.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            limit: Self::INITIAL,
            latency: None,
            next_shrink_at: None,
        }
    }

    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "kept between MIN and MAX, both small and positive"
    )]
    pub const fn get(&self) -> usize {
        self.limit as usize
    }

    /// Adapts the limit of concurrent writes (AIMD) to one call's result, and returns it. `in_use` were in flight.
    pub fn learn(&mut self, now: Instant, in_use: usize, signal: Signal) -> usize {
        match signal {
            Signal::Answered(took) => {
                let took = took.as_secs_f64();
                let mean = self.latency.unwrap_or(took);
                let mean = mean + (took - mean) * Self::EWMA_WEIGHT;
                self.latency = Some(mean);
                if mean > Self::SLOW_SECS {
                    self.shrink(now, Self::SLOW_FACTOR, Duration::from_secs_f64(mean));
                } else if in_use.saturating_mul(4) >= self.get().saturating_mul(3) {
                    // Grow only while at least three quarters of the limit are in use. One busy Ingestor suffices: it
                    // may use four fifths, or three of four at the minimum.
                    self.limit = (self.limit + 1.0 / self.limit).min(Self::MAX);
                }
            }
            Signal::Overloaded => {
                let mean = Duration::from_secs_f64(self.latency.unwrap_or(Self::SLOW_SECS));
                self.shrink(
                    now,
                    Self::OVERLOAD_FACTOR,
                    mean.max(Duration::from_millis(100)),
                );
            }
        }
        self.get()
    }

    /// Decreases the limit of concurrent writes by `factor` (AIMD), at most once per `cooldown`.
    fn shrink(&mut self, now: Instant, factor: f64, cooldown: Duration) {
        if self.next_shrink_at.is_none_or(|until| until <= now) {
            self.limit = (self.limit * factor).max(Self::MIN);
            self.next_shrink_at = Some(now + cooldown);
        }
    }
}

impl Default for ConcurrencyLimit {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests;
