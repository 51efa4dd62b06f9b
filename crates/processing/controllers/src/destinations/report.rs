//! Writes the status of a Destination while its loop runs, and once more when the loop ends.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use ::delivery::Batching;
use ::feed::{FeedState, Now, SourceError};
use futures::{FutureExt as _, future::BoxFuture};
use kube::Client;
use tokio::time::timeout;
use tracing::{info, warn};

use super::{
    run::{DestinationLoop, POLL_EVERY, RETRY_AFTER},
    status::write_delay,
};
use crate::conditions::ConditionState;
use api::{Destination, DestinationStatus, Owner, destination::DestinationReason};
use ops::kube::{call, failure::Failure};
use resources::status::{Target, replace, replace_or_get};

/// Longest wait for a loop's last write. A core's stop waits for it.
const FINAL_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

const FINAL_WRITE_LOST: &str =
    "a Destination's last status isn't written, so some Observations may be sent again";

/// The stored Destination after a write. `None`: when its turn came, this core wasn't allowed to write.
type Written = Option<Result<Destination, Failure>>;

pub(super) type StatusWrite = BoxFuture<'static, Written>;

impl DestinationLoop {
    /// Starts to write the Destination's status if that is due. Returns when to check again; `None` if the status is
    /// unchanged, or a write is in flight.
    pub(super) fn write_status_if_due(&mut self, now: Now) -> Option<Instant> {
        if self.pending_write.is_some() {
            return None;
        }
        if self.next_status_check > now.instant {
            return Some(self.next_status_check);
        }
        let mut state = self.state.clone();
        // `Stands`: the watch of Observations is stalled by an error.
        if let FeedState::Stands(error) = self.informer.feed.state() {
            state.behind_since.get_or_insert(now.wall);
            state.ready = ConditionState::not_ok(
                DestinationReason::SourceUnavailable,
                source_error_message(&error),
            );
        }
        if let Some(obstacle) = self.labels.as_ref().and_then(|it| it.obstacle.clone()) {
            state.behind_since.get_or_insert(now.wall);
            state.ready = obstacle;
        }
        let metrics = &self.shared.metrics;
        // A suspension ends the alert, though the status remembers since when it fails.
        let behind_since = state.behind_since.filter(|_| self.destination.spec.enabled);
        metrics.set_behind(&self.name, behind_since);
        let failed = state.when_failures.failed.as_ref();
        metrics.set_unsent(&self.name, failed.map(|it| it.count));
        let status = state.status(&self.destination, now.wall);
        let is_chat = matches!(
            Batching::for_spec(&self.destination.spec),
            Batching::Summary(_)
        );
        self.next_status_check = now.instant + POLL_EVERY;
        let delay = write_delay(self.destination.status.as_ref(), &status, is_chat)?;
        let write_at = self.written_at + delay;
        if write_at > now.instant {
            return Some(write_at);
        }
        if self.context.status_owner(&self.uid).is_none() {
            return Some(self.next_status_check);
        }
        self.pending_write = Some(self.begin_write(status));
        None
    }

    pub(super) fn on_status_written(&mut self, written: Written) {
        let Some(result) = written else { return };
        let now = self.context.now().instant;
        self.written_at = now;
        match result {
            Ok(stored) => {
                let has_backlog = self.state.behind_since.is_some();
                self.outages.report(&self.context, &stored, has_backlog);
                self.destination = stored;
            }
            Err(failure) => {
                warn!(%failure, "a Destination's status can't be written; it is tried again");
                self.next_status_check = now + RETRY_AFTER;
            }
        }
    }

    /// Writes a last time how far Observations have been sent. The bucket's next owner continues from there.
    ///
    /// This write takes no turn in the core's limit: it can't be made up for later, and routine writes may fill the line
    /// for longer than a stop lasts.
    pub(super) async fn write_final_status(mut self) {
        // Nothing polls this write any more, and it would keep its place in the line.
        self.pending_write = None;
        self.shared.metrics.set_behind(&self.name, None);
        self.shared.metrics.set_unsent(&self.name, None);
        let status = self
            .state
            .status(&self.destination, self.context.now().wall);
        if self.destination.status.as_ref() == Some(&status) {
            return;
        }
        let destination = self.name.join("/");
        let Some(owner) = self.context.status_owner(&self.uid) else {
            info!(%destination, "{FINAL_WRITE_LOST}: this core may no longer write it");
            return;
        };
        let writing = replace_with_retry(&self.context.client, &self.destination, &owner, &status);
        match timeout(FINAL_WRITE_TIMEOUT, writing).await {
            Ok(Ok(())) => {}
            Ok(Err(failure)) => match failure.cause.code() {
                // Nothing is sent to a deleted Destination.
                Some(404) => {}
                Some(409) => info!(%destination, "{FINAL_WRITE_LOST}: the Destination has changed"),
                _ => warn!(%destination, %failure, "{FINAL_WRITE_LOST}"),
            },
            Err(_) => {
                warn!(%destination, "{FINAL_WRITE_LOST}: the API server didn't answer in time");
            }
        }
    }

    /// Returns a future that waits for its turn, and then writes the status or rereads a changed Destination.
    fn begin_write(&self, status: DestinationStatus) -> StatusWrite {
        let (context, uid) = (Arc::clone(&self.context), self.uid.clone());
        let before = self.destination.status.clone();
        let target = Target::of(&self.destination.metadata);
        let writing = async move {
            let turn = context.status_turn::<Destination>(&target.namespace, &uid);
            let (_turn, owner) = turn.await?;
            let change = (before.as_ref(), &status);
            Some(replace_or_get(&context.client, &target, &owner, change).await)
        };
        writing.boxed()
    }
}

/// Tries again after a conflict, since a write that the loop has given up may have been stored. It doesn't if the
/// spec or the owner is another, because the status then belongs to another loop.
async fn replace_with_retry(
    client: &Client,
    known: &Destination,
    owner: &Owner,
    status: &DestinationStatus,
) -> Result<(), Failure> {
    let write_over = async |stored: &Destination| {
        let (target, change) = (
            Target::of(&stored.metadata),
            (stored.status.as_ref(), status),
        );
        replace::<Destination, _>(client, &target, owner, change)
            .await
            .map(drop)
    };
    let conflict = match write_over(known).await {
        Err(failure) if failure.cause.code() == Some(409) => failure,
        written => return written,
    };
    let target = Target::of(&known.metadata);
    let stored: Destination = call::get(client, Some(&target.namespace), &target.name).await?;
    let has_same_spec = stored.metadata.uid == known.metadata.uid
        && stored.metadata.generation == known.metadata.generation;
    let stored_owner = stored.status.as_ref().and_then(|it| it.owner.as_ref());
    if !has_same_spec || stored_owner != Some(owner) {
        return Err(conflict);
    }
    write_over(&stored).await
}

/// Returns the message for the Destination's status when the API server delivers no Observations.
fn source_error_message(trouble: &SourceError) -> String {
    match trouble {
        SourceError::Forbidden(verb) => {
            format!(
                "the right to {verb} Observations is missing: with allNamespaces to the service account zen-source.NAMESPACE in the cores' namespace, else to the cores (deploy/rbac/core.yaml)"
            )
        }
        SourceError::Lost(why) | SourceError::Refused(why) => {
            format!("the API server returns no Observations: {why}")
        }
        SourceError::NoKind
        | SourceError::Unwatchable
        | SourceError::NoNamespace
        | SourceError::Full(_)
        | SourceError::NoGateway(_)
        | SourceError::NoMapping(_)
        | SourceError::RoundFailed(_) => {
            format!("the API server returns no Observations: {trouble:?}")
        }
    }
}
