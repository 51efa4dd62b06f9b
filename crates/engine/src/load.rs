//! Measures the load of each bucket (shard) that this core owns. By these loads the buckets are spread over the
//! cores.

mod rates;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::Bucket;

use self::rates::Load;
use super::{metrics::set_gauge, shared::Shared};

/// How often the load of the owned buckets is measured.
const EVERY: Duration = Duration::from_secs(1);

/// Measures the events a second in the buckets that this core owns, until the engine stops.
pub(super) async fn run(shared: Arc<Shared>) -> ! {
    let mut load = Load::default();
    let mut seen: BTreeMap<Bucket, u64> = BTreeMap::new();
    let (mut version, mut ingestors) = (None, BTreeMap::new());
    let changes = shared.ingestors.changes();
    loop {
        tokio::time::sleep(EVERY).await;
        let now = *changes.borrow();
        if version != Some(now) {
            version = Some(now);
            ingestors = shared.ingestors.by_bucket();
        }
        let (_, tenures) = shared.tenures();
        set_gauge(&shared.metrics.owned, tenures.len());
        let ended = finished_since_last(&shared, tenures.keys().copied(), &mut seen);
        if let Some(loads) = load.measure(shared.clock.instant(), &ended, &ingestors) {
            shared.with_owned(|owned| owned.queue_load_notice(loads));
        }
    }
}

/// Returns how many events of each owned bucket were finished since the counts in `seen`, and updates these.
fn finished_since_last(
    shared: &Shared,
    owned: impl Iterator<Item = Bucket>,
    seen: &mut BTreeMap<Bucket, u64>,
) -> BTreeMap<Bucket, u64> {
    let count = |bucket: Bucket| {
        let count = shared.ended.get(usize::from(bucket.0))?;
        Some(count.load(Ordering::Relaxed))
    };
    owned
        .filter_map(|bucket| {
            let now = count(bucket)?;
            let before = seen.insert(bucket, now).unwrap_or(now);
            Some((bucket, now.saturating_sub(before)))
        })
        .collect()
}
