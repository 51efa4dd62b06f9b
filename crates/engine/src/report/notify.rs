//! Notifies people of what changes in an Ingestor's status.

use super::{PendingWrite, StatusReporter};
use crate::status::{new_refusals_note, silence_notification};
use controllers::notification;
use ops::kube::failure::Failure;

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

    /// Creates an Observation if the pending status says that the sender has fallen silent, or is sending again. If
    /// this core dies before the status write, the next owner finds that the Observation exists already.
    pub(super) async fn report_silent_sender(&self, pending: &PendingWrite) -> Result<(), Failure> {
        let now = self.shared.clock.now();
        let Some((id, spec)) = silence_notification(&pending.ingestor, &pending.status, now) else {
            return Ok(());
        };
        notification::create(&self.context.client, &pending.ingestor.metadata, &id, &spec).await
    }
}
