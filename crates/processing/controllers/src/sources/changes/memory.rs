//! Shares a core's memory for the values of `onChangeOf` among its Ingestors and their namespaces.

use std::{collections::HashMap, sync::Arc};

use parking_lot::Mutex;

/// About 37,000 Deployments, since the sample counts up to 450 bytes for one with two containers.
pub(super) const MAX_INGESTOR_BYTES: usize = 16 << 20;
const MAX_NAMESPACE_BYTES: usize = 32 << 20;
const MAX_CORE_BYTES: usize = 128 << 20;

/// Room that is worth a new list for an Ingestor that has got none.
const LEAST_GROWTH_BYTES: usize = 1 << 20;

#[derive(Clone, Debug, Default)]
pub(in crate::sources) struct Memory(Arc<Mutex<Usage>>);

#[derive(Debug, Default)]
struct Usage {
    total: usize,
    by_namespace: HashMap<Arc<str>, usize>,
}

/// What one Ingestor uses. It is freed when this is dropped.
pub(in crate::sources) struct Share {
    memory: Memory,
    namespace: Arc<str>,
    bytes: usize,
}

impl Memory {
    pub(in crate::sources) fn share(&self, namespace: &str) -> Share {
        Share {
            memory: self.clone(),
            namespace: namespace.into(),
            bytes: 0,
        }
    }
}

impl Share {
    fn has_room(&self, usage: &Usage, bytes: usize) -> bool {
        let of_namespace = usage.by_namespace.get(&self.namespace).unwrap_or(&0);
        self.bytes + bytes <= MAX_INGESTOR_BYTES
            && of_namespace + bytes <= MAX_NAMESPACE_BYTES
            && usage.total + bytes <= MAX_CORE_BYTES
    }

    pub(super) fn could_double(&self) -> bool {
        self.has_room(&self.memory.0.lock(), self.bytes.max(LEAST_GROWTH_BYTES))
    }

    /// Returns false if there is no room.
    pub(super) fn take(&mut self, bytes: usize) -> bool {
        let mut usage = self.memory.0.lock();
        let has_room = self.has_room(&usage, bytes);
        if has_room {
            usage.total += bytes;
            *usage
                .by_namespace
                .entry(Arc::clone(&self.namespace))
                .or_default() += bytes;
            self.bytes += bytes;
        }
        has_room
    }

    pub(super) fn free(&mut self, bytes: usize) {
        let mut usage = self.memory.0.lock();
        usage.total -= bytes;
        self.bytes -= bytes;
        if let Some(used) = usage
            .by_namespace
            .remove(&self.namespace)
            .filter(|it| *it > bytes)
        {
            usage
                .by_namespace
                .insert(Arc::clone(&self.namespace), used - bytes);
        }
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        self.free(self.bytes);
    }
}
