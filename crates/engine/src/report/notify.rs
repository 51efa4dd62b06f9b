//! Notifies people of what changes in an Ingestor's status.

use super::{Due, Reporter};
use crate::status::{news, silence_news};
use controllers::notification;
use ops::kube::failure::Failure;

impl Reporter {
    /// Creates a Kubernetes Event for an Ingestor whose requests were refused for a new reason.
    pub(super) async fn tell_refused(&self, due: &Due) {
        let before = due.ingestor.status.as_ref();
        let before = before.map(|status| status.refused_requests.as_slice());
        if let Some(note) = news(before.unwrap_or_default(), &due.status.refused_requests) {
            let told = self
                .events
                .tell(&due.ingestor, "RequestsRefused", "Serve", note);
            told.await;
        }
    }

    /// Creates an Observation if the Ingestor's sender has fallen silent, or is heard of again. If this core ends
    /// before the status is written, the next one finds the Observation.
    pub(super) async fn tell_silence(&self, due: &Due) -> Result<(), Failure> {
        let now = self.shared.clock.now();
        let Some((id, spec)) = silence_news(&due.ingestor, &due.status, now) else {
            return Ok(());
        };
        notification::create(&self.context.client, &due.ingestor.metadata, &id, &spec).await
    }
}
