//! Adds up an Ingestor's events over the journals of all gateways. Gateways that are gone count as they were last
//! known.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use tracing::warn;

use super::Reporter;
use crate::status::waiting::{WRITTEN, waiting};
use api::{Ingestor, IngestorStatus, ingestor::Waiting};
use base::{IngestorUid, Millis};
use journal::{Tally, totals};

/// How often to update the metric of gateways that can't be reached. Each update looks at every Ingestor.
const GAUGE_EVERY: Duration = Duration::from_secs(10);

impl Reporter {
    /// Returns the counts of an Ingestor's events, and the gateways in which its unfinished ones wait. Gateways
    /// that are gone count as they were last known.
    pub(super) fn count_events(
        &self,
        uid: &IngestorUid,
        ingestor: &Ingestor,
        now: Instant,
        wall: Millis,
    ) -> (Tally, Vec<Waiting>) {
        let mut tally = Tally::default();
        for log in self.view.logs() {
            let mut one = log.states.tally(uid);
            if !log.queues.is_local() {
                one.backlog = 0;
            }
            totals::add(&mut tally, &one);
        }
        let logs = &self.shared.logs;
        let mut backlogs = logs.gateway_backlogs(uid, now);
        for one in &mut backlogs {
            // While the write gate was shut no status could be written, so they may not have yet what is known.
            let open_for = self
                .gate_shut_at
                .map(|gate_shut_at| now.saturating_duration_since(gate_shut_at));
            one.written &= open_for.is_none_or(|open_for| open_for >= WRITTEN);
        }
        let stored = ingestor.status.as_ref().map(|status| &status.waiting);
        let stored = stored.map_or(&[][..], Vec::as_slice);
        let waiting = waiting(&backlogs, stored, logs.uptime(now), wall);
        let events = waiting
            .iter()
            .map(|one| u64::try_from(one.events).unwrap_or(0));
        tally.backlog = events.fold(tally.backlog, u64::saturating_add);
        (tally, waiting)
    }

    /// Checks whether the API server has kept all fields of an Ingestor's status that were written.
    pub(super) fn detect_pruned_fields(&mut self, written: &IngestorStatus, stored: &Ingestor) {
        let stored = stored.status.as_ref();
        let is_pruned = stored.is_some_and(|stored| {
            let waiting = !written.waiting.is_empty() && stored.waiting.is_empty();
            let refused =
                !written.refused_requests.is_empty() && stored.refused_requests.is_empty();
            waiting || refused
        });
        if is_pruned && !std::mem::replace(&mut self.server_prunes_fields, true) {
            warn!(
                "the cluster's CRDs are older than this release, so statuses can't show refused requests and the events of missing gateways: apply the CRDs of this release (zen-fabric crd)"
            );
        }
    }

    /// Updates the metric of events in unreachable gateways. It covers all cores, since each sees every status.
    pub(super) fn update_missing_gauge(&mut self, now: Instant) {
        let (labelled, updated_at) = &mut self.missing;
        if updated_at
            .is_some_and(|updated_at| now.saturating_duration_since(updated_at) < GAUGE_EVERY)
        {
            return;
        }
        *updated_at = Some(now);
        let gauge = &self.shared.metrics.missing;
        let missing = self.shared.missing_gateways();
        for gateway in &missing {
            gauge
                .with_label_values(&[gateway.gateway.as_str()])
                .set(gateway.events);
        }
        let names: BTreeSet<String> = missing.into_iter().map(|gateway| gateway.gateway).collect();
        for returned in labelled.difference(&names) {
            // An error says that there is no such series.
            gauge.remove_label_values(&[returned.as_str()]).ok();
        }
        *labelled = names;
    }
}
