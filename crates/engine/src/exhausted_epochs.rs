//! Reports Ingestors whose status can't be written any more: somebody has put an owner into it, by hand or from
//! another fleet's backup, whose epoch is too high for this fleet to pass.
//!
//! Their events are processed as ever. But the fence refuses every status, even one with a
//! condition that would tell of this. So an Event on the object tells of it, which
//! `kubectl describe` shows, and so does the log.

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use kube::ResourceExt as _;
use tracing::warn;

use super::events::Events;
use api::Ingestor;
use base::{Epoch, IngestorUid};
use coordination::names::REACHABLE;

/// How often a Kubernetes Event about a status that can't be written is repeated: API servers keep Events for an
/// hour.
const REPEAT_EVERY: Duration = Duration::from_mins(50);

/// How long to wait before a Kubernetes Event that the API server didn't accept is tried again.
const RETRY_AFTER: Duration = Duration::from_mins(1);

const NOTE: &str = "status.owner has the highest possible epoch, so this status can't be written any more. Events are still processed. Delete this Ingestor and create it again.";

/// Reports Ingestors whose status no core can write any more, in a Kubernetes Event about once an hour. Cores
/// number their ownerships (epochs), and such a status has a number that no core can exceed.
#[derive(Debug, Default)]
pub(super) struct ExhaustedEpochs {
    /// Ingestors with a Kubernetes Event about their unwritable status, and until when they get no other one.
    muted_until: HashMap<IngestorUid, Instant>,
}

impl ExhaustedEpochs {
    /// Creates a Kubernetes Event for one Ingestor whose status can't be written any more, if it had none lately.
    /// Others wait for the next call, so that they don't delay status writes.
    pub(super) async fn report_one(
        &mut self,
        events: &Events,
        now: Instant,
        exhausted: Vec<(&IngestorUid, Arc<Ingestor>)>,
    ) {
        self.muted_until.retain(|_, until| now < *until);
        let unreported = exhausted
            .into_iter()
            .find(|(uid, _)| !self.muted_until.contains_key(*uid));
        let Some((uid, ingestor)) = unreported else {
            return;
        };
        let (namespace, name) = (
            ingestor.namespace().unwrap_or_default(),
            ingestor.name_any(),
        );
        warn!(
            ingestor = %format_args!("{namespace}/{name}"),
            "its status.owner has the highest possible epoch, so its status can't be written any more: delete it and create it again"
        );
        let is_published = events.warn(&ingestor, "EpochExhausted", "WriteStatus", NOTE);
        let is_published = is_published.await;
        let wait = if is_published {
            REPEAT_EVERY
        } else {
            RETRY_AFTER
        };
        self.muted_until.insert(uid.clone(), now + wait);
    }
}

/// Returns whether the core `holder`, which owns the Ingestor at `epoch`, can never write the Ingestor's status
/// again. That is so if the status names an owner with an epoch (number of the ownership) that no core can exceed.
pub(super) fn is_exhausted(ingestor: &Ingestor, holder: &str, epoch: Epoch) -> bool {
    let status = ingestor.status.as_ref();
    let owner = status.and_then(|status| status.owner.as_ref());
    owner.is_some_and(|owner| {
        u64::try_from(owner.epoch).is_ok_and(|stored_epoch| {
            let fences_us =
                stored_epoch > epoch.0 || (stored_epoch == epoch.0 && owner.holder != holder);
            stored_epoch >= REACHABLE && fences_us
        })
    })
}
