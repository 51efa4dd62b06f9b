//! Writes the status of a Destination while its loop runs, and once more when the loop ends.

use std::time::{Duration, Instant};

use ::delivery::Batching;
use ::feed::{FeedState, Now, Trouble};
use futures::FutureExt as _;
use kube::Client;
use tracing::warn;

use super::{
    run::{DestinationLoop, POLL_EVERY, RETRY_AFTER},
    status::write_delay,
};
use crate::conditions::ConditionState;
use api::{Destination, DestinationStatus, Owner};
use ops::kube::failure::Failure;
use resources::status::{Target, replace_or_get};

/// Time limit for writing a Destination's status a last time when this core stops sending for the Destination.
const FINAL_WRITE_TIMEOUT: Duration = Duration::from_secs(2);

impl DestinationLoop {
    /// Starts to write the Destination's status if that is due. Returns when to check again.
    pub(super) fn write_status_if_due(&mut self, now: Now) -> Option<Instant> {
        if self.writing.is_some() {
            return None;
        }
        if self.next_status_check > now.instant {
            return Some(self.next_status_check);
        }
        let mut state = self.state.clone();
        if let FeedState::Stands(trouble) = self.informer.feed.standing() {
            state.behind_since.get_or_insert(now.wall);
            state.ready =
                ConditionState::new(false, "SourceUnavailable", source_trouble_message(&trouble));
        }
        self.common
            .metrics
            .set_behind(&self.name, state.behind_since);
        let status = state.status(&self.stored, now.wall);
        let is_chat = matches!(Batching::for_spec(&self.stored.spec), Batching::Digest(_));
        self.next_status_check = now.instant + POLL_EVERY;
        let write_at =
            self.written_at + write_delay(self.stored.status.as_ref(), &status, is_chat)?;
        if write_at > now.instant {
            return Some(write_at);
        }
        let Some(owner) = self.context.status_owner(&self.uid) else {
            return Some(self.next_status_check);
        };
        let writing = write_status(
            self.context.client.clone(),
            self.stored.clone(),
            owner,
            status,
        );
        self.writing = Some(writing.boxed());
        None
    }

    pub(super) fn on_status_written(&mut self, result: Result<Destination, Failure>) {
        let now = self.context.now().instant;
        self.written_at = now;
        match result {
            Ok(stored) => self.stored = stored,
            Err(failure) => {
                warn!(%failure, "a Destination's status can't be written; it is tried again");
                self.next_status_check = now + RETRY_AFTER;
            }
        }
    }

    /// Writes into the Destination's status how far its Observations have been sent. The core that owns the bucket
    /// next continues from there.
    pub(super) async fn write_final_status(self) {
        self.common.metrics.set_behind(&self.name, None);
        let status = self.state.status(&self.stored, self.context.now().wall);
        if let Some(owner) = self.context.status_owner(&self.uid)
            && write_delay(self.stored.status.as_ref(), &status, false).is_some()
        {
            let writing = write_status(
                self.context.client.clone(),
                self.stored.clone(),
                owner,
                status,
            );
            // If it fails, some Observations come again.
            drop(tokio::time::timeout(FINAL_WRITE_TIMEOUT, writing).await);
        }
    }
}

/// Writes a Destination's status. If the object has changed meanwhile, returns its current version instead.
async fn write_status(
    client: Client,
    stored: Destination,
    owner: Owner,
    status: DestinationStatus,
) -> Result<Destination, Failure> {
    let target = Target::of(&stored.metadata);
    let statuses = (stored.status.as_ref(), &status);
    replace_or_get(&client, &target, &owner, statuses).await
}

/// Returns the message for the Destination's status when the API server delivers no Observations.
fn source_trouble_message(trouble: &Trouble) -> String {
    match trouble {
        Trouble::Forbidden(verb) => {
            format!(
                "the right to {verb} Observations is missing: with allNamespaces to the service account zen-source.NAMESPACE in the cores' namespace, else to the cores (deploy/rbac/core.yaml)"
            )
        }
        Trouble::Lost(why) | Trouble::Refused(why) => {
            format!("the API server returns no Observations: {why}")
        }
        other @ (Trouble::NoKind
        | Trouble::Unwatchable
        | Trouble::NoNamespace
        | Trouble::Full(_)
        | Trouble::NoGateway(_)
        | Trouble::NoMapping(_)
        | Trouble::OldGateway(_)) => {
            format!("the API server returns no Observations: {other:?}")
        }
    }
}
