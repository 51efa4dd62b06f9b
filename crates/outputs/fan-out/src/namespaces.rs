//! Keeps the Namespaces of one Destination's subscribers current. No batch waits for the API server.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tracing::debug;

use crate::{Host, Namespace, NamespaceReader, REVIEW_EVERY};

const PARALLEL_READS: usize = 16;

#[derive(Clone, Debug)]
pub(crate) struct Reading {
    /// It was read after the subscribers that were seen up to this time.
    pub(crate) covers: Option<Instant>,
    /// `None`: there is no such Namespace, or it is being deleted.
    pub(crate) namespace: Option<Arc<Namespace>>,
}

/// For each namespace, when its newest subscriber was seen.
pub(crate) type Wanted = BTreeMap<String, Option<Instant>>;

#[derive(Default)]
pub(crate) struct Namespaces {
    wanted: watch::Sender<Wanted>,
    pub(crate) readings: Mutex<BTreeMap<String, Reading>>,
}

impl Namespaces {
    pub(crate) fn want(&self, wanted: Wanted) {
        (self.wanted).send_if_modified(|old| std::mem::replace(old, wanted) != *old);
    }

    /// After a failed read, the last reading stays.
    pub(crate) async fn keep_current(&self, host: &dyn Host, worker: &Notify) -> ! {
        let mut changes = self.wanted.subscribe();
        let mut readers = BTreeMap::<String, Box<dyn NamespaceReader>>::new();
        loop {
            let wanted = changes.borrow_and_update().clone();
            readers.retain(|name, _| wanted.contains_key(name));
            self.readings
                .lock()
                .retain(|name, _| wanted.contains_key(name));
            for name in wanted.keys() {
                readers
                    .entry(name.clone())
                    .or_insert_with(|| host.namespace_reader(name));
            }
            let mut reads = Vec::new();
            for ((name, reader), covers) in readers.iter_mut().zip(wanted.values()) {
                reads.push(self.read(name, &mut **reader, *covers, worker));
            }
            stream::iter(reads)
                .buffer_unordered(PARALLEL_READS)
                .count()
                .await;
            tokio::time::timeout(REVIEW_EVERY, changes.changed())
                .await
                .ok();
        }
    }

    async fn read(
        &self,
        name: &str,
        reader: &mut dyn NamespaceReader,
        covers: Option<Instant>,
        worker: &Notify,
    ) {
        match reader.read(covers).await {
            Ok(namespace) => {
                let reading = Reading { covers, namespace };
                let earlier = self.readings.lock().insert(name.to_owned(), reading);
                if earlier.is_none_or(|it| it.covers != covers) {
                    worker.notify_one();
                }
            }
            Err(error) => debug!(
                namespace = name,
                error, "a subscriber's Namespace can't be read"
            ),
        }
    }
}
