//! Counts the failed attempts of each forward queue for the web UI's charts. The journal has all other counts.

use std::collections::HashMap;

use parking_lot::Mutex;

use base::QueueId;

#[derive(Debug, Default)]
pub struct FailedAttempts(Mutex<HashMap<QueueId, u64>>);

impl FailedAttempts {
    pub fn count(&self, queue: &QueueId) {
        *self.0.lock().entry(queue.clone()).or_default() += 1;
    }

    /// Returns the counts since the previous call.
    pub fn take(&self) -> HashMap<QueueId, u64> {
        std::mem::take(&mut self.0.lock())
    }
}
