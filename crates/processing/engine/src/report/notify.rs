//! Notifies people of what changes in an Ingestor's status.

use std::time::{Duration, Instant};

use serde_json::Value;

use super::{PendingWrite, StatusReporter};
use crate::shared::Shared;
use crate::status::{incidents, new_refusals_note, registration, silence_notification};
use api::{Ingestor, IngestorStatus};
use base::IngestorUid;
use controllers::notification::{self, NotCreated};

/// Pause between two tries of a notification that waits: as long as for events that wait at the limit.
const RETRY_AFTER: Duration = Duration::from_secs(30);

/// A notification that can't be created at present. Until its next try, the status is written without the change that
/// it announces, and the condition `Degraded` has the message.
#[derive(Debug)]
pub(super) struct WaitingNotification {
    pub(super) message: String,
    pub(super) retry_at: Instant,
}

/// Returns the deduplication key and `spec` of an Observation for each alarm that begins or ends with the status `new`:
/// of a silent sender, a failing hook, or failing deliveries.
pub(super) fn due_notifications(
    shared: &Shared,
    ingestor: &Ingestor,
    new: &IngestorStatus,
) -> Vec<(String, Value)> {
    let (region, now) = (shared.region.lock().clone(), shared.clock.now());
    let of_conditions = [
        silence_notification(ingestor, new, now),
        registration::notification(ingestor, new, now),
    ];
    let of_incidents = incidents::notifications(ingestor, new, &region, now);
    of_conditions
        .into_iter()
        .flatten()
        .chain(of_incidents)
        .collect()
}

impl StatusReporter {
    /// Creates a Kubernetes Event for an Ingestor whose requests were refused for a new reason.
    pub(super) async fn report_refused_requests(&self, pending: &PendingWrite) {
        let PendingWrite {
            ingestor, status, ..
        } = pending;
        let before = ingestor.status.as_ref();
        let before = before.map_or(&[][..], |status| &status.refused_requests);
        if let Some(note) = new_refusals_note(before, &status.refused_requests) {
            self.events
                .warn(&**ingestor, "RequestsRefused", "Serve", note)
                .await;
        }
    }

    /// Creates the Observations that are due with the pending status. If this core dies before the status write, the
    /// next owner finds that they exist already. Returns whether the status may be written.
    pub(super) async fn notify_of_changes(&mut self, pending: &PendingWrite) -> bool {
        for (id, spec) in due_notifications(&self.shared, &pending.ingestor, &pending.status) {
            if !self.notify(pending, &id, &spec).await {
                return false;
            }
        }
        true
    }

    /// Returns whether the notification exists now. If not, its next try is scheduled.
    async fn notify(&mut self, pending: &PendingWrite, id: &str, spec: &Value) -> bool {
        let uid = pending.uid.clone();
        match notification::create(&self.context, &pending.ingestor.metadata, id, spec).await {
            Ok(()) => {
                // The Ingestor may be deleted before this status is written.
                let mut announced = (*pending.ingestor).clone();
                announced.status = Some(pending.status.clone());
                self.alarms.track(&uid, Some(announced.into()));
                return true;
            }
            Err(NotCreated::Waits(message)) => {
                let retry_at = self.shared.clock.instant() + RETRY_AFTER;
                let history = self.history.entry(uid).or_default();
                history.waiting_notification = Some(WaitingNotification { message, retry_at });
            }
            Err(NotCreated::Failed(failure)) => {
                let has_newer_owner = false;
                self.record_write(uid, Err(failure), has_newer_owner);
            }
        }
        false
    }

    /// Returns an Ingestor's notification that waits; `None` if there is none, or if its next try is due.
    pub(super) fn waiting_notification(
        &self,
        uid: &IngestorUid,
        now: Instant,
    ) -> Option<&WaitingNotification> {
        let waiting = self.history.get(uid)?.waiting_notification.as_ref();
        waiting.filter(|waiting| waiting.retry_at > now)
    }
}
