//! Decides when a 403 for a watch of keys is believed. A starting API server answers so until it has read its roles,
//! and many senders never repeat a request that a closed endpoint refuses.

use std::time::Duration;

use crate::catalog::secrets::WatchKey;

/// Time for which a gateway keeps its keys although the API server refuses to show them.
pub(crate) const REFUSAL_GRACE: Duration = Duration::from_mins(1);

/// A refused watch of a whole namespace is replaced by watches of single objects. Each of the two gets half the time.
const HALF_GRACE: Duration = Duration::from_secs(REFUSAL_GRACE.as_secs() / 2);

/// Time for which further refusals of one watch are ignored. An outage between two refusals uses none of it.
#[derive(Debug)]
pub(super) struct Grace {
    left: Duration,
    full: Duration,
}

impl Grace {
    /// Returns the grace of a new watch. `has_keys`: the gateway has the watch's one object from an earlier watch.
    /// Otherwise there is nothing to keep, and a missing right is reported at once.
    pub(super) const fn new(watch: &WatchKey, has_keys: bool) -> Self {
        Self {
            left: if has_keys { HALF_GRACE } else { Duration::ZERO },
            full: if watch.name.is_some() {
                REFUSAL_GRACE
            } else {
                HALF_GRACE
            },
        }
    }

    /// Records that the API server has shown the keys.
    pub(super) const fn renew(&mut self) {
        self.left = self.full;
    }

    /// Records a refusal, after which the watch waits for `pause`. Returns whether the refusal is to be believed.
    pub(super) const fn is_over_after_refusal(&mut self, pause: Duration) -> bool {
        let is_over = self.left.is_zero();
        self.left = self.left.saturating_sub(pause);
        is_over
    }
}
