//! Makes the loops of a Destination follow each other, so that each begins from the last status of the one before it.
//!
//! On one core, a loop waits for the end of its predecessor. Between cores, it delays the release of its bucket.

use std::{collections::HashMap, sync::Arc};

use tokio_util::sync::{CancellationToken, DropGuard};

use crate::Context;
use base::{Bucket, DestinationUid, Epoch, Holder};

/// The time from the start of a Destination's loop until after its last write. It holds the Destination's bucket.
pub(super) struct Tenure {
    context: Arc<Context>,
    bucket: Bucket,
    predecessor_ended: Option<CancellationToken>,
    _ended: DropGuard,
}

/// For each Destination, a token that is cancelled when its newest tenure on this core has ended.
#[derive(Default)]
pub(super) struct Tenures(HashMap<DestinationUid, CancellationToken>);

impl Tenures {
    /// Returns `None` if this core has just stopped owning the Destination's bucket.
    pub(super) fn begin(&mut self, context: &Arc<Context>, uid: &DestinationUid) -> Option<Tenure> {
        let (bucket, ended) = (Bucket::of(uid), CancellationToken::new());
        context.ownership.begin_hold(bucket).then(|| Tenure {
            context: Arc::clone(context),
            bucket,
            predecessor_ended: self.0.insert(uid.clone(), ended.clone()),
            _ended: ended.drop_guard(),
        })
    }

    pub(super) fn forget_ended(&mut self) {
        self.0.retain(|_, ended| !ended.is_cancelled());
    }
}

impl Tenure {
    pub(super) async fn wait_for_predecessor(&self) {
        if let Some(ended) = &self.predecessor_ended {
            ended.cancelled().await;
        }
    }

    /// Returns the owner in whose name the loop finishes. `None`: the bucket is lost, or no write may begin now.
    pub(super) fn owner(&self) -> Option<(Holder, Epoch)> {
        let ownership = &self.context.ownership;
        let owner = ownership.finishing_owner(self.bucket);
        owner.filter(|_| ownership.may_write())
    }

    /// Returns whether the Destination leaves this core. Otherwise its loop ends since it was changed or deleted.
    pub(super) fn is_handing_over(&self) -> bool {
        self.context.draining.is_cancelled() || self.context.ownership.owner(self.bucket).is_none()
    }
}

impl Drop for Tenure {
    fn drop(&mut self) {
        self.context.ownership.end_hold(self.bucket);
    }
}
