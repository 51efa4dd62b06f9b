//! Lets a stopping gateway wait for the notifications that it has in flight. A core that got no answer would have
//! another gateway send them again.

use std::{sync::Arc, time::Duration};

use futures::{FutureExt as _, future::BoxFuture};
use tokio::time::timeout;
use tokio_util::task::TaskTracker;
use tracing::warn;

use reports::outgoing::{Answer, NotSent, SendRequest, Sender};

/// A gateway's sender of notifications, with a count of those whose answers cores await.
#[derive(Debug)]
pub(super) struct OpenSends {
    sender: Arc<dyn Sender>,
    awaited: TaskTracker,
}

impl OpenSends {
    pub(super) fn new(sender: Arc<dyn Sender>) -> Self {
        Self {
            sender,
            awaited: TaskTracker::new(),
        }
    }

    /// Waits until no core awaits an answer, or at most for `limit`. The gateway must be refusing new sends by now.
    pub(super) async fn finish(&self, limit: Duration) {
        self.awaited.close();
        if timeout(limit, self.awaited.wait()).await.is_err() {
            warn!(
                notifications = self.awaited.len(),
                "the gateway stops before receivers have answered, so they may get their last notifications again"
            );
        }
    }
}

impl Sender for OpenSends {
    fn send(&self, request: SendRequest) -> BoxFuture<'_, Result<Answer, NotSent>> {
        self.awaited.track_future(self.sender.send(request)).boxed()
    }
}
