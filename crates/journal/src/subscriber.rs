//! Subscribes to a journal as a core that claims the buckets (shards) that it wants, for tests without a fleet of
//! cores.

use std::sync::Arc;

use crate::{Claim, Journal, Subscription, SubscriptionError};
use base::{BUCKETS, Bucket, Holder};

/// Returns claims for all buckets, by which one core takes over the events of all Ingestors. The journal chooses
/// the epoch, which is the number of the new ownership.
#[must_use]
pub fn everything() -> Vec<Claim> {
    claims((0..BUCKETS).map(Bucket))
}

/// Returns claims for these buckets. The journal chooses the epoch, which is the number of the new ownership.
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
