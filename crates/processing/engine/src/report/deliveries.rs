//! Gathers what this core knows about failing deliveries, for `spec.failingAfter`.

use std::time::{Duration, Instant};

use super::StatusReporter;
use crate::status::{
    StatusInputs,
    incidents::{self, Evidence},
};
use api::IngestorStatus;
use base::IngestorUid;

impl StatusReporter {
    /// Sets `status.incidents`, and returns how soon they must be checked again.
    pub(super) fn update_incidents(
        &self,
        uid: &IngestorUid,
        inputs: &StatusInputs<'_>,
        status: &mut IngestorStatus,
        now: Instant,
    ) -> Option<Duration> {
        if inputs.ingestor.spec.failing_after.is_none() && status.incidents.is_empty() {
            return None;
        }
        let journals = self.view.journals();
        let journals = journals.map(|it| (it.id, it.has_answered() && it.outage(now).is_none()));
        let evidence = Evidence {
            facts: inputs.facts,
            journals: journals.collect(),
            is_complete: inputs.served_for.is_some(),
            can_notify: self.waiting_notification(uid, now).is_none(),
            now: inputs.now,
        };
        incidents::update(inputs.ingestor, status, &evidence)
    }
}
