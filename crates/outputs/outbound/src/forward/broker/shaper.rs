//! Applies a broker's `tokens` and `headers` to events.

use std::sync::Arc;

use http::HeaderValue;

use crate::forward::large_bodies::LargeBodyLock;
use base::Event;
use delivery::shape::{Message, MessageShape};

pub(super) struct Shaper {
    pub(super) shape: MessageShape,
    /// A value for each header with a `secretRef`.
    pub(super) header_secrets: Vec<HeaderValue>,
    pub(super) namespace: String,
    pub(super) large_body_lock: LargeBodyLock,
}

impl Shaper {
    pub(super) async fn message(self: &Arc<Self>, copy: Event) -> Result<Message, String> {
        if !self.shape.is_slow_for(&copy) {
            return self.shape.message(copy, &self.header_secrets);
        }
        let shaper = Arc::clone(self);
        let shape = move || shaper.shape.message(copy, &shaper.header_secrets);
        Box::pin(self.large_body_lock.run(&self.namespace, shape)).await
    }
}
