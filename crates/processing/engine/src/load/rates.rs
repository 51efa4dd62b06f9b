//! Computes the load of each bucket (shard) from its events a second, smoothed. It does no I/O.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use base::Bucket;

/// Time constant of the moving average: so long that a burst of a few seconds moves no bucket to another core.
const SMOOTHING: Duration = Duration::from_secs(30);

/// Maximum time between two reports of the buckets' loads to the `coordination` crate.
const REPORT_EVERY: Duration = Duration::from_secs(30);

/// Load of each bucket: its smoothed events a second, and at least its number of Ingestors, to spread idle ones.
#[derive(Debug, Default)]
pub(super) struct BucketLoads {
    /// Only of the buckets that have had events, so that a thousand idle ones cost little each second.
    rates: BTreeMap<Bucket, f64>,
    reported: Vec<(Bucket, u32)>,
    measured_at: Option<Instant>,
    reported_at: Option<Instant>,
}

impl BucketLoads {
    /// Updates each owned bucket's load. `finished` has them in order, each with the number of its events finished
    /// since the last call. Returns all loads if they must be reported: one has changed by more than a tenth, or
    /// `REPORT_EVERY` has passed.
    pub(super) fn measure(
        &mut self,
        now: Instant,
        finished: &[(Bucket, u64)],
        ingestor_counts: &BTreeMap<Bucket, u32>,
    ) -> Option<Vec<(Bucket, u32)>> {
        let previous_at = self.measured_at.replace(now);
        let elapsed = now.saturating_duration_since(previous_at.unwrap_or(now));
        self.update_rates(finished, elapsed.as_secs_f64());
        let load = |(bucket, _): &(Bucket, u64)| {
            let rate = self.rates.get(bucket).copied().map_or(0, round_to_u32);
            let minimum = ingestor_counts.get(bucket).copied().unwrap_or(0);
            (*bucket, rate.max(minimum))
        };
        let loads: Vec<_> = finished.iter().map(load).collect();
        let is_report_due = self
            .reported_at
            .is_none_or(|at| now.saturating_duration_since(at) >= REPORT_EVERY);
        let mut pairs = self.reported.iter().zip(&loads);
        let has_changed = loads.len() != self.reported.len()
            || pairs.any(|(old, new)| old.0 != new.0 || differs_by_a_tenth(old.1, new.1));
        if loads.is_empty() || !(is_report_due || has_changed) {
            return None;
        }
        self.reported_at = Some(now);
        self.reported.clone_from(&loads);
        Some(loads)
    }

    fn update_rates(&mut self, finished: &[(Bucket, u64)], seconds: f64) {
        let is_owned = |bucket: &Bucket| finished.binary_search_by_key(bucket, |it| it.0).is_ok();
        self.rates.retain(|bucket, _| is_owned(bucket));
        if seconds <= 0.0 {
            return;
        }
        let weight = 1.0 - (-seconds / SMOOTHING.as_secs_f64()).exp();
        for rate in self.rates.values_mut() {
            *rate *= 1.0 - weight;
        }
        for (bucket, count) in finished.iter().filter(|(_, count)| *count > 0) {
            *self.rates.entry(*bucket).or_default() += to_f64(*count) / seconds * weight;
        }
    }
}

fn differs_by_a_tenth(before: u32, now: u32) -> bool {
    u64::from(now.abs_diff(before)) * 10 > u64::from(before)
}

fn to_f64(count: u64) -> f64 {
    f64::from(u32::try_from(count).unwrap_or(u32::MAX))
}

#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "clamped to what fits; not a number is none"
)]
fn round_to_u32(rate: f64) -> u32 {
    rate.round().clamp(0.0, f64::from(u32::MAX)) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    const BUCKET: Bucket = Bucket(7);

    struct Bench {
        load: BucketLoads,
        now: Instant,
        ingestors: BTreeMap<Bucket, u32>,
    }

    impl Bench {
        #[expect(clippy::disallowed_methods, reason = "any moment will do as the first")]
        fn new(ingestors: u32) -> Self {
            Self {
                load: BucketLoads::default(),
                now: Instant::now(),
                ingestors: BTreeMap::from([(BUCKET, ingestors)]),
            }
        }

        fn second(&mut self, events: u64) -> Option<u32> {
            self.now += Duration::from_secs(1);
            let ended = [(BUCKET, events)];
            let reported = self.load.measure(self.now, &ended, &self.ingestors)?;
            assert_eq!(reported.len(), 1);
            Some(reported[0].1)
        }
    }

    #[test]
    fn idle_load_is_the_ingestor_count() {
        let mut bench = Bench::new(3);
        let reported: Vec<_> = (0..61).map(|_| bench.second(0)).collect();
        let at: Vec<_> = (0..61).filter(|at| reported[*at].is_some()).collect();
        assert_eq!(at, [0, 30, 60]);
        assert!(reported.iter().flatten().all(|load| *load == 3));
    }

    #[test]
    fn steady_rate_is_reported_in_steps() {
        let mut bench = Bench::new(1);
        let reported: Vec<u32> = (0..300).filter_map(|_| bench.second(1_000)).collect();
        let last = reported.last().unwrap();
        assert!((990..=1_000).contains(last), "{reported:?}");
        assert!(reported.len() < 60, "not at every second: {reported:?}");
        assert!(reported.is_sorted(), "{reported:?}");
    }

    #[test]
    fn burst_is_smoothed() {
        let mut bench = Bench::new(1);
        bench.second(0);
        let reported = bench.second(3_000).unwrap();
        assert!((95..=100).contains(&reported), "{reported}");
    }

    #[test]
    fn a_bucket_that_is_given_away_is_forgotten() {
        let mut bench = Bench::new(1);
        bench.second(3_000);
        bench.second(3_000);
        let reported = bench.load.measure(bench.now, &[], &bench.ingestors);
        assert_eq!(reported, None);
        assert_eq!(bench.second(0), Some(1), "and begins anew");
    }
}
