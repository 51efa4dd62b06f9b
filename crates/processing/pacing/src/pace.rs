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
/// multiplicative decrease when the server says that it has too much, or gets slower than it has been.
#[derive(Clone, Debug)]
pub struct ConcurrencyLimit {
    limit: f64,
    /// Moving mean of the API server's response time, in seconds.
    latency: Option<f64>,
    best: Option<BestAnswer>,
    /// When an answer last found at least three quarters of the limit in use.
    busy_at: Option<Instant>,
    /// The limit doesn't shrink again before this, so that calls from before the last decrease are answered first.
    next_shrink_at: Option<Instant>,
}

/// The API server's quickest recent answer. It shows how much of a response time is distance rather than load.
#[derive(Clone, Copy, Debug)]
struct BestAnswer {
    took: Duration,
    at: Instant,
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
    /// Minimum to which slow answers alone lower the limit. A server that others keep busy gets no quicker by fewer
    /// writes of this core, and one that has too much says so.
    const MIN_IF_SLOW: u8 = 16;
    /// Leaves room for others in an API server's default `--max-mutating-requests-inflight` of 200.
    const MAX: f64 = 128.0;
    /// Mean response time of the API server, in seconds, up to which it never counts as slow. A write takes 5 to 20 ms
    /// on an idle server nearby.
    const SLOW_SECS: f64 = 0.100;
    /// Multiple of the best answer's time above which writes wait for longer than they are worked on.
    const SLOW_RATIO: f64 = 2.0;
    /// Age from which the best answer may be replaced by a slower one, since the server may have moved away.
    const BEST_LASTS: Duration = Duration::from_mins(3);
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
            best: None,
            busy_at: None,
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
            Signal::Answered(took) => self.on_answer(now, in_use, took),
            Signal::Overloaded => {
                let mean = Duration::from_secs_f64(self.latency.unwrap_or(Self::SLOW_SECS));
                let lower = (self.limit * Self::OVERLOAD_FACTOR).max(Self::MIN);
                self.shrink_to(now, lower, mean.max(Duration::from_millis(100)));
            }
        }
        self.get()
    }

    /// Lowers the limit if the API server is slow, and else raises it if it was needed during this call.
    fn on_answer(&mut self, now: Instant, in_use: usize, took: Duration) {
        let best = self.update_best(now, in_use, took).as_secs_f64();
        let mean = self.latency.unwrap_or(took.as_secs_f64());
        let mean = mean + (took.as_secs_f64() - mean) * Self::EWMA_WEIGHT;
        self.latency = Some(mean);
        // One busy Ingestor suffices for three quarters: it may use four fifths, or three of four at the minimum.
        if in_use.saturating_mul(4) >= self.get().saturating_mul(3) {
            self.busy_at = Some(now);
        }
        // Of answers that arrive together, only the first ones find the others still in flight.
        let was_busy = self
            .busy_at
            .is_some_and(|at| now.saturating_duration_since(at) <= took);
        let is_slow = mean > Self::SLOW_SECS.max(best * Self::SLOW_RATIO);
        let min_if_slow = f64::from(Self::MIN_IF_SLOW);
        if is_slow && self.limit >= min_if_slow {
            let lower = (self.limit * Self::SLOW_FACTOR).max(min_if_slow);
            self.shrink_to(now, lower, Duration::from_secs_f64(mean));
        } else if was_busy {
            self.limit = (self.limit + 1.0 / self.limit).min(Self::MAX);
        }
    }

    /// Notes an answer's time, and returns the best recent one.
    ///
    /// An old best gives way only to an answer among few writes. Otherwise the wait that this core's own writes cause
    /// would become the measure, and the limit would double every few minutes on a saturated server.
    fn update_best(&mut self, now: Instant, in_use: usize, took: Duration) -> Duration {
        let has_few_writes = in_use <= usize::from(Self::MIN_IF_SLOW);
        let kept = self.best.filter(|best| {
            let is_old = now.saturating_duration_since(best.at) >= Self::BEST_LASTS;
            best.took < took && !(is_old && has_few_writes)
        });
        let best = kept.unwrap_or(BestAnswer { took, at: now });
        self.best = Some(best);
        best.took
    }

    /// Decreases the limit of concurrent writes to `lower`, at most once per `cooldown`.
    fn shrink_to(&mut self, now: Instant, lower: f64, cooldown: Duration) {
        if self.next_shrink_at.is_none_or(|until| until <= now) {
            self.limit = lower;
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
