//! Keeps the limits that all endpoints of a namespace share, as the operator has set them.

use std::{sync::Arc, time::Duration};

use super::{
    limits::{Quota, TokenBucket},
    problem::Limit,
};
use api::tenant::TenantLimits;

/// A namespace with the limits for all of its webhook requests, and for all of its events from inside the cluster.
#[derive(Debug, Default)]
pub struct Tenant {
    allowance: TenantLimits,
    /// Rate limit for verified requests of all endpoints in the namespace together. `None`: no limit.
    request_bucket: Option<Arc<TokenBucket>>,
    /// Rate limit for the namespace's events from inside the cluster, such as changed objects. `None`: no limit.
    cluster_event_bucket: Option<Arc<TokenBucket>>,
}

impl Tenant {
    #[must_use]
    pub fn new(allowance: TenantLimits) -> Self {
        Self::default().with(allowance)
    }

    /// Returns this tenant (namespace) with new `limits`. Webhook requests and events from inside the cluster each have
    /// a token bucket with the same rate. A bucket whose rate and burst are unchanged keeps its tokens.
    #[must_use]
    pub fn with(&self, limits: TenantLimits) -> Self {
        let quota = limits.rate;
        let quota = quota.map(|rate| Quota::new(rate.requests_per_second, rate.burst));
        let reuse_or_create = |bucket: &Option<Arc<TokenBucket>>| {
            let quota = quota?;
            let unchanged = bucket.clone().filter(|bucket| bucket.quota() == quota);
            Some(unchanged.unwrap_or_else(|| Arc::new(TokenBucket::new(quota))))
        };
        Self {
            allowance: limits,
            request_bucket: reuse_or_create(&self.request_bucket),
            cluster_event_bucket: reuse_or_create(&self.cluster_event_bucket),
        }
    }

    #[must_use]
    pub const fn allowance(&self) -> &TenantLimits {
        &self.allowance
    }

    /// Takes a token from the rate limit that the namespace's endpoints share. Without one, returns how long to wait.
    pub fn take(&self, now: Duration) -> Result<(), Duration> {
        let bucket = self.request_bucket.as_ref();
        bucket.map_or(Ok(()), |bucket| bucket.take(now))
    }

    /// Takes more tokens for a request that has got one, even into debt.
    pub fn owe(&self, tokens: u64, now: Duration) {
        if let Some(bucket) = &self.request_bucket {
            bucket.owe(tokens, now);
        }
    }

    /// Checks the namespace's rate limit for events from inside the cluster (watched objects and logs), without taking
    /// a token. The error is a text for the Ingestor's status.
    pub fn check_sources(&self, uptime: Duration) -> Result<(), String> {
        match (&self.cluster_event_bucket, self.allowance.rate) {
            (Some(bucket), Some(rate)) if bucket.check(uptime).is_err() => Err(format!(
                "the sources of this namespace bring more than the {} events a second that its operator allows",
                rate.requests_per_second
            )),
            _ => Ok(()),
        }
    }

    /// Charges events from inside the cluster to the namespace's rate limit. The token bucket may go into debt (`owe`).
    pub fn spend_sources(&self, events: u64, uptime: Duration) {
        if let Some(bucket) = &self.cluster_event_bucket {
            bucket.owe(events, uptime);
        }
    }

    /// Returns the namespace's rate limit for the `RateLimit` headers of a response.
    #[must_use]
    pub fn limit(&self) -> Option<Limit> {
        let (bucket, rate) = self.request_bucket.as_ref().zip(self.allowance.rate)?;
        Some(Limit::of("tenant", rate.burst, bucket.quota().window()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use api::tenant;

    const T0: Duration = Duration::from_secs(100);

    fn allowing(rate: u32, hours: u64) -> TenantLimits {
        TenantLimits {
            rate: tenant::rate(rate, 1),
            window: Duration::from_hours(hours),
        }
    }

    #[test]
    fn spent_tokens_survive_updates() {
        let before = Tenant::new(allowing(1, 1));
        assert_eq!(before.take(T0), Ok(()));
        let after = before.with(allowing(1, 2));
        assert_eq!(after.take(T0), Err(Duration::from_secs(1)));
        assert_eq!(before.with(allowing(2, 2)).take(T0), Ok(()));
    }

    #[test]
    fn the_debt_of_a_batch_is_waited_out() {
        let tenant = Tenant::new(allowing(1, 1));
        assert_eq!(tenant.take(T0), Ok(()));
        tenant.owe(9, T0);
        assert_eq!(tenant.take(T0), Err(Duration::from_secs(10)));
    }

    #[test]
    fn sources_and_senders_spend_separately() {
        let tenant = Tenant::new(allowing(10, 1));
        assert_eq!(tenant.check_sources(T0), Ok(()));
        // A batch is stored whole; what it has too much is waited out.
        tenant.spend_sources(50, T0);
        let later = |seconds| T0 + Duration::from_secs(seconds);
        let why = tenant.check_sources(later(4)).unwrap_err();
        assert!(why.contains("10 events a second"), "{why}");
        assert_eq!(tenant.check_sources(later(5)), Ok(()));
        assert_eq!(tenant.take(T0), Ok(()));
        let same = tenant.with(allowing(10, 2));
        assert!(same.check_sources(later(4)).is_err());
    }

    #[test]
    fn no_limit_refuses_nothing() {
        let tenant = Tenant::default();
        assert!((0..10_000).all(|_| tenant.take(T0).is_ok()));
        assert_eq!(tenant.limit(), None);
    }
}
