//! Measures the load of each bucket that this core owns. By these loads the buckets are spread over the cores.

mod rates;

use std::{
    collections::BTreeMap,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::{BUCKETS, Bucket};

use self::rates::BucketLoads;
use super::{metrics::set_gauge, shared::Shared};

const MEASURE_EVERY: Duration = Duration::from_secs(1);

/// Measures the event rate of each owned bucket once a second, and reports the loads for balancing between cores.
pub(super) async fn run(shared: Arc<Shared>) -> ! {
    let mut load_meter = BucketLoads::default();
    let mut last_counts = vec![None; usize::from(BUCKETS)];
    let (mut cache_version, mut ingestor_counts) = (None, BTreeMap::new());
    let changes = shared.ingestors.changes();
    loop {
        tokio::time::sleep(MEASURE_EVERY).await;
        let version_now = *changes.borrow();
        if cache_version != Some(version_now) {
            cache_version = Some(version_now);
            ingestor_counts = shared.ingestors.by_bucket();
        }
        let owned_buckets = shared.owned_buckets();
        set_gauge(&shared.metrics.owned, owned_buckets.len());
        let mut newly_finished = Vec::with_capacity(owned_buckets.len());
        for bucket in owned_buckets.keys().copied() {
            let total = shared.finished_count(bucket);
            let last = last_counts.get_mut(usize::from(bucket.0));
            let before = last.and_then(|it| it.replace(total)).unwrap_or(total);
            newly_finished.push((bucket, total.saturating_sub(before)));
        }
        if let Some(loads) =
            load_meter.measure(shared.clock.instant(), &newly_finished, &ingestor_counts)
        {
            shared.with_owned_buckets(|owned| owned.queue_load_notice(loads));
        }
    }
}

impl Shared {
    /// Counts finished events of a bucket, from which its load is measured.
    pub(super) fn count_finished(&self, bucket: Bucket, events: usize) {
        if let Some(count) = self.finished_by_bucket.get(usize::from(bucket.0)) {
            let events = u64::try_from(events).unwrap_or(u64::MAX);
            count.fetch_add(events, Ordering::Relaxed);
        }
    }

    fn finished_count(&self, bucket: Bucket) -> u64 {
        let count = self.finished_by_bucket.get(usize::from(bucket.0));
        count.map_or(0, |count| count.load(Ordering::Relaxed))
    }
}
