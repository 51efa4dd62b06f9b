//! Limits request rates with token buckets: one for each endpoint, and one for each client address with failures.
//!
//! The generic cell rate algorithm (GCRA) keeps one number per bucket: the theoretical arrival
//! time, in nanoseconds since the gateway started. Time is a parameter.

use core::net::IpAddr;
use std::{
    collections::HashMap,
    hash::{BuildHasher as _, RandomState},
    sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    time::Duration,
};

use parking_lot::Mutex;

/// A rate limit: an average rate, and a burst.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quota {
    /// Time between two requests that come exactly at the allowed average rate.
    interval_nanos: u64,
    /// Time after which a spent burst is available again.
    burst_nanos: u64,
}

impl Quota {
    /// Creates a quota of `per_second` requests on average and `burst` at once. Both are at least 1.
    #[must_use]
    pub fn new(per_second: u32, burst: u32) -> Self {
        let interval_nanos = (1_000_000_000 / u64::from(per_second.max(1))).max(1);
        Self {
            interval_nanos,
            burst_nanos: interval_nanos.saturating_mul(u64::from(burst.max(1))),
        }
    }

    /// Checks whether the rate limit allows a request at `now`. `refilled_at` is when the token bucket is full again.
    /// Returns its new value, or else how long to wait. All times are in nanoseconds.
    fn admit(self, refilled_at: u64, now: u64) -> Result<u64, Duration> {
        let next_refilled_at = refilled_at.max(now).saturating_add(self.interval_nanos);
        let refill_nanos = next_refilled_at.saturating_sub(now);
        if refill_nanos > self.burst_nanos {
            Err(Duration::from_nanos(refill_nanos - self.burst_nanos))
        } else {
            Ok(next_refilled_at)
        }
    }

    /// Returns the time until the whole burst is available again after it was spent.
    #[must_use]
    pub const fn window(self) -> Duration {
        Duration::from_nanos(self.burst_nanos)
    }
}

/// A token bucket (rate limiter) that many threads share. It has nothing to do with the buckets of the cores' work.
#[derive(Debug)]
pub struct TokenBucket {
    quota: Quota,
    /// Time at which the whole burst is available again, in nanoseconds.
    refilled_at_nanos: AtomicU64,
}

impl TokenBucket {
    /// Creates a full token bucket, which allows the whole burst at once.
    #[must_use]
    pub const fn new(quota: Quota) -> Self {
        Self {
            quota,
            refilled_at_nanos: AtomicU64::new(0),
        }
    }

    #[must_use]
    pub const fn quota(&self) -> Quota {
        self.quota
    }

    /// Takes one token for a request at `now`. If the bucket is empty, takes none and returns how long to wait.
    pub fn take(&self, now: Duration) -> Result<(), Duration> {
        let admit = |refilled_at| self.quota.admit(refilled_at, nanos(now));
        let take = |refilled_at| admit(refilled_at).ok();
        match self.refilled_at_nanos.try_update(Relaxed, Relaxed, take) {
            Ok(_) => Ok(()),
            Err(refilled_at) => admit(refilled_at).map(drop),
        }
    }

    /// Checks whether a token could be taken at `now`, without taking it. If not, returns how long to wait.
    pub fn check(&self, now: Duration) -> Result<(), Duration> {
        let refilled_at = self.refilled_at_nanos.load(Relaxed);
        self.quota.admit(refilled_at, nanos(now)).map(|_| ())
    }

    /// Takes `tokens` even if the bucket has too few, so that later requests wait until the debt is paid. The bucket's
    /// only state is the time at which it is full again (GCRA), so each token postpones that time by one interval.
    pub fn owe(&self, tokens: u64, uptime: Duration) {
        let cost = self.quota.interval_nanos.saturating_mul(tokens);
        let spend = |refilled_at: u64| refilled_at.max(nanos(uptime)).saturating_add(cost);
        self.refilled_at_nanos.update(Relaxed, Relaxed, spend);
    }

    /// Gives back the token that [`TokenBucket::take`] took for a request, if another limit refuses the request.
    pub fn give_back(&self) {
        let refund = |refilled_at: u64| refilled_at.saturating_sub(self.quota.interval_nanos);
        self.refilled_at_nanos.update(Relaxed, Relaxed, refund);
    }
}

fn nanos(now: Duration) -> u64 {
    u64::try_from(now.as_nanos()).unwrap_or(u64::MAX)
}

/// Number of separately locked shards of a [`FailureLimiter`]: enough that two threads rarely need the same one.
const SHARDS: usize = 16;

/// Maximum number of entries per shard. All 65,536 take about 2 MiB. A full shard evicts the entry that would expire
/// first, because that changes least.
const MAX_PER_SHARD: usize = 4_096;

/// Number of entries that are compared to choose one to evict, so that a full table costs the same as an empty one.
const EVICTION_SAMPLE: usize = 16;

/// Longest wait that failed requests can impose on an address. Thousands may fail at once, and each counts. But many
/// clients may share the address, and must not be refused for long because of one.
const MAX_PENALTY: Duration = Duration::from_mins(1);

/// Rate limits for failed requests, by client address. Only requests that failed a check count, because providers
/// send all of their traffic from few addresses.
///
/// An address has a bucket for each tenant to which it sends. So a tenant whose sender has a wrong secret
/// doesn't shut out the others, to whom the same provider or the same proxy sends. What fails before a
/// tenant is known counts for all of them.
#[derive(Debug)]
pub struct FailureLimiter {
    quota: Quota,
    hasher: RandomState,
    /// State of each rate limit, by the hash of client address and tenant, which are not kept themselves.
    shards: [Mutex<HashMap<u64, u64>>; SHARDS],
    len: AtomicUsize,
}

/// Tenant name for requests that failed before their tenant was known, and so count for all tenants.
const ALL_TENANTS: &str = "";

impl FailureLimiter {
    /// Creates a limiter that allows each client address a `quota` of failed requests per tenant.
    #[must_use]
    pub fn new(quota: Quota) -> Self {
        Self {
            quota,
            hasher: RandomState::new(),
            shards: std::array::from_fn(|_| Mutex::default()),
            len: AtomicUsize::new(0),
        }
    }

    /// Returns the number of entries. Each is for one client address with failed requests to one tenant.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len.load(Relaxed)
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Checks, without counting, the address's limit of failures that count for all tenants. The error is the wait.
    pub fn check(&self, address: IpAddr, now: Duration) -> Result<(), Duration> {
        self.check_bucket(address, ALL_TENANTS, now)
    }

    /// Checks, without counting, the address's limits for all tenants and for `tenant`. The error is the wait.
    pub fn check_at(&self, tenant: &str, address: IpAddr, now: Duration) -> Result<(), Duration> {
        self.check(address, now)?;
        self.check_bucket(address, tenant, now)
    }

    /// Checks that the token bucket for the address's failed requests to `tenant` has a token left, without taking it.
    /// The error is the time to wait. A bucket is stored only as the uptime at which it is full again (GCRA).
    fn check_bucket(&self, address: IpAddr, tenant: &str, now: Duration) -> Result<(), Duration> {
        if self.is_empty() {
            return Ok(());
        }
        let hash = self.address_hash(address, tenant);
        let refilled_at = self
            .lock_shard(hash)
            .get(&hash)
            .copied()
            .unwrap_or_default();
        self.quota.admit(refilled_at, nanos(now)).map(|_| ())
    }

    /// Counts a failed request of an address for all tenants, even beyond the limit, since the request has been made.
    pub fn charge(&self, address: IpAddr, now: Duration) {
        self.charge_at(ALL_TENANTS, address, now);
    }

    /// Takes a token for a failed request from the bucket of this address and `tenant` (namespace), which postpones the
    /// time at which the bucket is refilled (GCRA). A shard at capacity evicts the sampled entry that expires first.
    pub fn charge_at(&self, tenant: &str, address: IpAddr, now: Duration) {
        let hash = self.address_hash(address, tenant);
        let now = nanos(now);
        let mut shard = self.lock_shard(hash);
        if !shard.contains_key(&hash) {
            let sample = shard.iter().take(EVICTION_SAMPLE);
            if shard.len() >= MAX_PER_SHARD
                && let Some((&evicted, _)) = sample.min_by_key(|(_, refilled_at)| **refilled_at)
            {
                shard.remove(&evicted);
                self.len.fetch_sub(1, Relaxed);
            }
            self.len.fetch_add(1, Relaxed);
        }
        let refilled_at = shard.entry(hash).or_default();
        let max_refill_nanos = self.quota.burst_nanos.saturating_add(nanos(MAX_PENALTY));
        let latest_refill = now.saturating_add(max_refill_nanos);
        let next_refill = now
            .max(*refilled_at)
            .saturating_add(self.quota.interval_nanos);
        *refilled_at = next_refill.min(latest_refill);
    }

    /// Resets the address's count of failures that apply to all tenants. Its per-tenant counts are kept.
    pub fn forgive(&self, address: IpAddr) {
        if self.is_empty() {
            return;
        }
        let hash = self.address_hash(address, ALL_TENANTS);
        if self.lock_shard(hash).remove(&hash).is_some() {
            self.len.fetch_sub(1, Relaxed);
        }
    }

    /// Removes the entries whose token bucket has refilled by `now`, because they no longer limit their address.
    pub fn sweep(&self, now: Duration) {
        let now = nanos(now);
        for shard in &self.shards {
            let mut shard = shard.lock();
            let old_len = shard.len();
            shard.retain(|_, refilled_at| *refilled_at > now);
            self.len.fetch_sub(old_len - shard.len(), Relaxed);
        }
    }

    /// Hashes client address and tenant with a random key, so that nobody can make two of them collide.
    fn address_hash(&self, address: IpAddr, tenant: &str) -> u64 {
        self.hasher.hash_one((network_of(address), tenant))
    }

    /// Locks the hash map stripe that holds `address_hash`. It maps such hashes to the time, in nanoseconds, at which
    /// the address's token bucket is full again.
    fn lock_shard(&self, address_hash: u64) -> parking_lot::MutexGuard<'_, HashMap<u64, u64>> {
        let index = usize::try_from(address_hash % 16).unwrap_or_default();
        let [first, ..] = &self.shards;
        self.shards.get(index).unwrap_or(first).lock()
    }
}

/// Returns the network that counts as one client: an IPv4 address, or an IPv6 /64, which belongs to one host.
pub fn network_of(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(v6) => {
            let bits = v6.to_bits() & (u128::MAX << 64);
            IpAddr::V6(core::net::Ipv6Addr::from_bits(bits))
        }
        v4 @ IpAddr::V4(_) => v4,
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use proptest::prelude::*;

    use super::*;

    const T0: Duration = Duration::from_secs(100);
    const CLIENT: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1));
    const OTHER: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2));

    #[test]
    fn burst_passes_then_requests_wait() {
        let bucket = TokenBucket::new(Quota::new(10, 3));
        for _ in 0..3 {
            assert_eq!(bucket.take(T0), Ok(()));
        }
        assert_eq!(bucket.take(T0), Err(Duration::from_millis(100)));
        assert_eq!(bucket.take(T0 + Duration::from_millis(100)), Ok(()));
    }

    #[test]
    fn address_limit_counts_failures_and_recovers() {
        let addresses = FailureLimiter::new(Quota::new(2, 2));
        for _ in 0..100 {
            assert_eq!(addresses.check(CLIENT, T0), Ok(()));
        }
        for _ in 0..3 {
            addresses.charge(CLIENT, T0);
        }
        // Two are the burst, and the third is owed.
        assert!(addresses.check(CLIENT, T0).is_err());
        assert!(addresses.check(OTHER, T0).is_ok());
        assert_eq!(addresses.check(CLIENT, T0 + Duration::from_secs(1)), Ok(()));
        addresses.sweep(T0 + Duration::from_secs(2));
        assert!(addresses.is_empty());
    }

    #[test]
    fn debt_lasts_at_most_a_minute() {
        let addresses = FailureLimiter::new(Quota::new(2, 2));
        for _ in 0..22 {
            addresses.charge(CLIENT, T0);
        }
        let wait = addresses.check(CLIENT, T0).unwrap_err();
        assert_eq!(wait, Duration::from_millis(10_500));
        for _ in 0..10_000 {
            addresses.charge(CLIENT, T0);
        }
        let wait = addresses.check(CLIENT, T0).unwrap_err();
        assert_eq!(wait, MAX_PENALTY + Duration::from_millis(500));
        assert!(addresses.check(CLIENT, T0 + wait).is_ok());
    }

    #[test]
    fn ipv6_suffixes_share_one_limit() {
        let addresses = FailureLimiter::new(Quota::new(1, 1));
        addresses.charge("2001:db8::1".parse().unwrap(), T0);
        let check = |address: &str| addresses.check(address.parse().unwrap(), T0);
        assert!(check("2001:db8::ffff").is_err());
        assert!(check("2001:db8:0:1::1").is_ok());
    }

    #[test]
    fn failures_count_per_tenant() {
        let addresses = FailureLimiter::new(Quota::new(1, 1));
        addresses.charge_at("a", CLIENT, T0);
        assert!(addresses.check_at("a", CLIENT, T0).is_err());
        assert!(addresses.check_at("b", CLIENT, T0).is_ok());
        addresses.charge(CLIENT, T0);
        assert!(addresses.check_at("b", CLIENT, T0).is_err());
    }

    #[test]
    fn forgiven_address_starts_anew() {
        let addresses = FailureLimiter::new(Quota::new(1, 1));
        for client in [CLIENT, OTHER, CLIENT] {
            addresses.charge(client, T0);
        }
        addresses.forgive(CLIENT);
        assert!(addresses.check(CLIENT, T0).is_ok());
        assert!(addresses.check(OTHER, T0).is_err());
        assert_eq!(addresses.len(), 1);
    }

    #[test]
    fn returned_token_can_be_taken_again() {
        let bucket = TokenBucket::new(Quota::new(10, 2));
        for _ in 0..100 {
            assert_eq!(bucket.take(T0), Ok(()));
            bucket.give_back();
        }
        assert_eq!((bucket.take(T0), bucket.take(T0)), (Ok(()), Ok(())));
        assert!(bucket.take(T0).is_err());
    }

    #[test]
    fn table_is_bounded() {
        let addresses = FailureLimiter::new(Quota::new(1, 1));
        for bits in 0..100_000_u32 {
            addresses.charge(IpAddr::from(bits.to_be_bytes()), T0);
        }
        assert!(addresses.len() <= SHARDS * MAX_PER_SHARD);
    }

    proptest! {
        #[test]
        fn never_admits_more_than_burst_plus_rate_times_time(
            rate in 1_u32..2_000, burst in 1_u32..500,
            steps in prop::collection::vec(0_u64..20_000_000, 1..600),
        ) {
            let bucket = TokenBucket::new(Quota::new(rate, burst));
            let mut now = T0;
            let mut admitted = 0_u64;
            for step in steps {
                now += Duration::from_nanos(step);
                admitted += u64::from(bucket.take(now).is_ok());
            }
            // The cost is rounded down to whole nanoseconds, hence the small allowance.
            let elapsed = (now - T0).as_secs_f64();
            let most = f64::from(burst) + elapsed * f64::from(rate) * 1.000_01 + 1.0;
            prop_assert!(f64::from(u32::try_from(admitted).unwrap()) <= most);
        }

        #[test]
        fn refusing_changes_nothing(rate in 1_u32..100, burst in 1_u32..10) {
            let bucket = TokenBucket::new(Quota::new(rate, burst));
            while bucket.take(T0).is_ok() {}
            let first = bucket.take(T0).unwrap_err();
            for _ in 0..10 {
                prop_assert_eq!(bucket.take(T0), Err(first));
            }
            prop_assert_eq!(bucket.take(T0 + first), Ok(()));
        }
    }
}
