//! Subscribes to a journal as a core does, for tests without a fleet of cores.

use std::sync::Arc;

use crate::{Claim, Journal, Subscription, SubscriptionError};
use base::{BUCKETS, Bucket, Holder};

/// Returns claims for all buckets. The journal chooses the epoch.
#[must_use]
pub fn everything() -> Vec<Claim> {
    claims((0..BUCKETS).map(Bucket))
}

/// Returns claims for these buckets. The journal chooses the epoch.
pub fn claims(buckets: impl IntoIterator<Item = Bucket>) -> Vec<Claim> {
    let claim = |bucket| Claim {
        bucket,
        epoch: None,
    };
    buckets.into_iter().map(claim).collect()
}

/// Opens a core's subscription to a journal, and claims these buckets.
///
/// # Errors
/// The journal is closed, its disk fails, or a bucket is refused.
pub async fn subscribe(
    journal: &dyn Journal,
    holder: &str,
    claims: Vec<Claim>,
) -> Result<Arc<dyn Subscription>, SubscriptionError> {
    let subscription = journal.subscribe(Holder(holder.into()))?;
    match subscription.claim(claims).await?.pop() {
        Some(fenced) => Err(fenced.into()),
        None => Ok(subscription),
    }
}
