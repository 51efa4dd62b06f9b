//! Writes the status of a Destination while its loop runs, and once more when the loop ends.

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use ::delivery::Batching;
use ::feed::{FeedState, Now, SourceError};
use futures::{FutureExt as _, future::BoxFuture};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::{
    run::{DestinationLoop, POLL_EVERY, RETRY_AFTER},
    status::{SendingState, write_delay},
    tenure::Tenure,
};
use crate::{Context, conditions::ConditionState};
use api::{Destination, DestinationStatus, Owner, destination::DestinationReason};
use ops::kube::{call, failure::Failure};
use resources::status::{Target, replace, replace_or_get};

/// Longest wait for a loop's last write: what the wait for the receiver leaves of a release's 10 s, less a second.
const FINAL_WRITE_TIMEOUT: Duration = Duration::from_secs(4);

const FINAL_WRITE_LOST: &str =
    "a Destination's last status isn't written, so some Observations may be sent again";

/// The stored Destination after a write. `None`: when its turn came, this core wasn't allowed to write.
type Written = Option<Result<Destination, Failure>>;

pub(super) type StatusWrite = BoxFuture<'static, Written>;

enum FinalWrite {
    /// The status is stored, or no loop will read it.
    Done,
    NotOwner,
}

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
        let mut state = self.state_for_status();
        if self.read_obstacle().is_some() {
            state.behind_since.get_or_insert(now.wall);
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

    /// Returns the state with what only a status needs. `Ready` must never hide a missing right: audiences trust it.
    fn state_for_status(&self) -> SendingState {
        let mut state = self.state.clone();
        state.recent_news = self.recent.to_status(state.sent_up_to.recent_count);
        if let Some(obstacle) = self.read_obstacle() {
            state.ready = obstacle;
        }
        state
    }

    /// Returns why no Observations are read. `Stands`: their watch is stalled by an error.
    fn read_obstacle(&self) -> Option<ConditionState> {
        let of_labels = self.labels.as_ref().and_then(|it| it.obstacle.clone());
        of_labels.or_else(|| {
            let FeedState::Stands(error) = self.informer.feed.state() else {
                return None;
            };
            let why = source_error_message(&error);
            Some(ConditionState::not_ok(
                DestinationReason::SourceUnavailable,
                why,
            ))
        })
    }

    pub(super) fn on_status_written(&mut self, written: Written) {
        let Some(result) = written else { return };
        let now = self.context.now().instant;
        self.written_at = now;
        match result {
            // Another Destination has taken the name, and this loop is about to be stopped.
            Ok(stored) if stored.metadata.uid != self.destination.metadata.uid => {}
            Ok(mut stored) => {
                let has_backlog = self.state.behind_since.is_some();
                self.outages.report(&self.context, &stored, has_backlog);
                // The loop's statuses speak of the spec with which it began. A new one gets a new loop.
                stored.metadata.generation = self.destination.metadata.generation;
                self.destination.metadata = stored.metadata;
                self.destination.status = stored.status;
            }
            Err(failure) => {
                warn!(%failure, "a Destination's status can't be written; it is tried again");
                self.next_status_check = now + RETRY_AFTER;
            }
        }
    }

    /// Writes a last time how far Observations have been sent. The next loop continues from there.
    ///
    /// This write takes no turn in the core's limit: it can't be made up for later, and routine writes may fill the line
    /// for longer than a stop lasts.
    pub(super) async fn write_final_status(self, tenure: &Tenure) {
        let status = self
            .state_for_status()
            .status(&self.destination, self.context.now().wall);
        if self.destination.status.as_ref() == Some(&status) {
            return;
        }
        let (destination, mut last_failure) = (self.name.join("/"), None);
        let (context, known) = (&*self.context, &self.destination);
        let writing = async {
            loop {
                match try_final_write(context, tenure, known, &status).await {
                    Err(failure) if may_pass(&failure) && !context.stop.is_cancelled() => {
                        last_failure = Some(failure);
                        sleep(POLL_EVERY).await;
                    }
                    result => return result,
                }
            }
        };
        let result = timeout(FINAL_WRITE_TIMEOUT, Box::pin(writing)).await;
        match (result, last_failure) {
            (Ok(Ok(FinalWrite::Done)), _) => {}
            (Ok(Ok(FinalWrite::NotOwner)), _) => {
                info!(%destination, "{FINAL_WRITE_LOST}: this core may no longer write it");
            }
            // Nothing is sent to a deleted Destination.
            (Ok(Err(failure)), _) if failure.cause.code() == Some(404) => {}
            (Ok(Err(failure)), _) | (Err(_), Some(failure)) => {
                warn!(%destination, %failure, "{FINAL_WRITE_LOST}");
            }
            (Err(_), None) => {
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

/// Writes over the Destination as the loop knows it, and after a conflict over the stored one. That may have a new
/// spec, whose loop waits for this status, or a write that the loop has given up.
async fn try_final_write(
    context: &Context,
    tenure: &Tenure,
    known: &Destination,
    status: &DestinationStatus,
) -> Result<FinalWrite, Failure> {
    let client = &context.client;
    let write_over = async |stored: &Destination| {
        let owner = tenure.owner();
        let owner = owner.map(|(holder, epoch)| context.owner_entry(&holder, epoch));
        let Some(owner) = owner.filter(|it| may_replace(it, owner_of(known), owner_of(stored)))
        else {
            return Ok(FinalWrite::NotOwner);
        };
        let target = Target::of(&stored.metadata);
        let change = (stored.status.as_ref(), status);
        let written = replace::<Destination, _>(client, &target, &owner, change).await;
        written.map(|_| FinalWrite::Done)
    };
    match write_over(known).await {
        Err(failure) if failure.cause.code() == Some(409) => {}
        result => return result,
    }
    let target = Target::of(&known.metadata);
    let stored: Destination = call::get(client, Some(&target.namespace), &target.name).await?;
    if stored.metadata.uid != known.metadata.uid || stored.spec.gets_forwarded_events() {
        return Ok(FinalWrite::Done);
    }
    write_over(&stored).await
}

fn owner_of(destination: &Destination) -> Option<&Owner> {
    destination.status.as_ref()?.owner.as_ref()
}

/// Returns whether `owner` may replace the `stored` status: it is its own, or the `known` one of an earlier owner.
fn may_replace(owner: &Owner, known: Option<&Owner>, stored: Option<&Owner>) -> bool {
    stored == Some(owner) || (stored == known && stored.is_none_or(|it| it.epoch < owner.epoch))
}

fn may_pass(failure: &Failure) -> bool {
    matches!(failure.cause.code(), None | Some(409 | 429 | 500..))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_last_status_replaces_none_that_another_core_has_written_since() {
        let [earlier, between, me, rival, later] =
            [("a", 3), ("b", 4), ("me", 5), ("c", 5), ("d", 6)].map(|(holder, epoch)| Owner {
                holder: holder.to_owned(),
                epoch,
                ..Owner::default()
            });
        assert!(may_replace(&me, None, None));
        assert!(may_replace(&me, Some(&earlier), Some(&earlier)));
        assert!(may_replace(&me, Some(&earlier), Some(&me)));
        assert!(!may_replace(&me, Some(&earlier), Some(&between)));
        for other in [&rival, &later] {
            assert!(!may_replace(&me, Some(&me), Some(other)));
            assert!(!may_replace(&me, Some(other), Some(other)));
        }
    }
}
