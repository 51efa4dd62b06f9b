//! Gathers what the gateways report about an Ingestor's registered hook.

use std::time::Instant;

use super::StatusReporter;
use crate::status::registration::{self, Gateways};
use api::{Ingestor, IngestorStatus};
use base::IngestorUid;

impl StatusReporter {
    /// Sets `status.registration` and the condition `HookHealthy`.
    pub(super) fn update_registration(
        &self,
        uid: &IngestorUid,
        ingestor: &Ingestor,
        status: &mut IngestorStatus,
        now: Instant,
    ) {
        if ingestor.spec.register().is_none() {
            registration::remove(status);
        } else {
            let gateways = self.hook_gateways(uid, now);
            registration::update(ingestor, status, &gateways, self.shared.clock.now());
        }
        if self.waiting_notification(uid, now).is_some() {
            registration::keep_stored_health(ingestor, status);
        }
    }

    fn hook_gateways(&self, uid: &IngestorUid, now: Instant) -> Gateways {
        let journals = &self.shared.journals;
        let mut gateways = Gateways {
            outages: journals.outage_durations(now),
            uptime: journals.uptime(now),
            ..Gateways::default()
        };
        for journal in self.view.journals() {
            if journal.has_answered() && !journal.is_unreachable() {
                let facts = journal.current_facts(uid);
                let report = facts.and_then(|facts| facts.registration);
                gateways.reachable.push((journal.id, report));
            }
        }
        gateways
    }
}
