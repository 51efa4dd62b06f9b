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
const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// Measures the events a second in the buckets that this core owns, until the engine stops.
pub(super) async fn run(shared: Arc<Shared>) -> ! {
    let mut load = Load::default();
    let mut last_counts: BTreeMap<Bucket, u64> = BTreeMap::new();
    let (mut counted_version, mut ingestors) = (None, BTreeMap::new());
    let changes = shared.ingestors.changes();
    loop {
        tokio::time::sleep(MEASURE_EVERY).await;
        let version_now = *changes.borrow();
        if counted_version != Some(version_now) {
            counted_version = Some(version_now);
            ingestors = shared.ingestors.by_bucket();
        }
        let (_, tenures) = shared.tenures();
        set_gauge(&shared.metrics.owned, tenures.len());
        let finished = finished_since_last(&shared, tenures.keys().copied(), &mut last_counts);
        if let Some(loads) = load.measure(shared.clock.instant(), &finished, &ingestors) {
            shared.with_owned(|owned| owned.queue_load_notice(loads));
        }
    }
}

/// Returns how many events of each owned bucket were finished since the counts in `last_counts`, and updates these.
fn finished_since_last(
    shared: &Shared,
    owned: impl Iterator<Item = Bucket>,
    last_counts: &mut BTreeMap<Bucket, u64>,
) -> BTreeMap<Bucket, u64> {
    let count = |bucket: Bucket| {
        let count = shared.finished_by_bucket.get(usize::from(bucket.0))?;
        Some(count.load(Ordering::Relaxed))
    };
    owned
        .filter_map(|bucket| {
            let total = count(bucket)?;
            let before = last_counts.insert(bucket, total).unwrap_or(total);
            Some((bucket, total.saturating_sub(before)))
        })
        .collect()
}
