//! Adds up an Ingestor's events over all journals, and writes the counts that wait for tokens. Gateways that are gone
//! count as they were last known.

use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

use super::{
    StatusReporter, WriteDecision,
    mere_counts::{self, Price},
};
use crate::status::{journals::CountsByJournal, waiting::WRITTEN};
use api::{Ingestor, IngestorStatus};
use base::{IngestorUid, Millis};
use journal::Tally;
use reports::totals;

/// How often to update the metric of gateways that can't be reached. Each update looks at every Ingestor.
const GAUGE_EVERY: Duration = Duration::from_secs(10);

impl StatusReporter {
    /// Returns an Ingestor's counts in the attached journals with the backlog of all, and the counts of each journal.
    pub(super) fn count_events(
        &self,
        uid: &IngestorUid,
        ingestor: &Ingestor,
        now: Instant,
        wall_time: Millis,
    ) -> (Tally, CountsByJournal) {
        let mut tally = Tally::default();
        for journal in self.view.journals() {
            totals::add(&mut tally, &journal.states.tally(uid));
        }
        let (journals, no_status) = (&self.shared.journals, IngestorStatus::default());
        let stored = ingestor.status.as_ref().unwrap_or(&no_status);
        let mut reports = journals.reports(uid, now);
        // Cores get the duration `WRITTEN` to put a lost gateway's counts into the status. From then on the status
        // alone counts, unless this core couldn't write during that time.
        let is_recent = |at| now.saturating_duration_since(at) < WRITTEN;
        if !self.writes_blocked_at.is_some_and(is_recent) {
            reports.retain(|report| report.outage.is_none_or(|outage| outage < WRITTEN));
        }
        let by_journal = CountsByJournal::new(stored, &reports, journals.uptime(now), wall_time);
        tally.backlog = by_journal.backlog();
        (tally, by_journal)
    }

    /// Returns what writing `status` costs, or `None` if the budget doesn't apply to it.
    pub(super) fn price_of_mere_counts(
        &self,
        ingestor: &Ingestor,
        status: &IngestorStatus,
        now: Instant,
    ) -> Option<Price> {
        // Until all have reported, `status.journals` stays as it is, and doesn't say whose counts have changed.
        if !self.view.has_all_counts() {
            return None;
        }
        let journals = self.view.journals();
        let answering = journals.filter(|it| it.has_answered() && it.outage(now).is_none());
        let answering: Vec<_> = answering.map(|it| it.id).collect();
        mere_counts::price(ingestor, status, &answering)
    }

    /// Writes up to `limit` statuses from the budget's line, as far as the tokens go.
    pub(super) async fn write_mere_counts(&mut self, limit: usize, pause: Duration) {
        for _ in 0..limit {
            let Some(uid) = self.counts_budget.first_in_line() else {
                return;
            };
            let now = self.shared.clock.instant();
            self.queue.mark_stale(uid.clone());
            let WriteDecision::InLine(pending, _) = self.decide_write(&uid, now) else {
                continue;
            };
            if !self.counts_budget.can_afford(&uid, pending.tokens, now) {
                return;
            }
            // If the write fails, the next round schedules it again.
            self.counts_budget.leave_line(&uid);
            if self.write(*pending).await {
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// Updates the gauge of events that are stranded on unreachable (missing) gateways, at most every [`GAUGE_EVERY`].
    pub(super) fn update_stranded_gauge(&mut self, now: Instant) {
        let is_fresh = |at| now.saturating_duration_since(at) < GAUGE_EVERY;
        if self.stranded_updated_at.is_some_and(is_fresh) {
            return;
        }
        self.stranded_updated_at = Some(now);
        let gauge = &self.shared.metrics.missing;
        let mut names = BTreeSet::new();
        for missing in self.shared.missing_gateways() {
            let series = gauge.with_label_values(&[missing.gateway.as_str()]);
            series.set(missing.events);
            names.insert(missing.gateway);
        }
        for recovered in self.stranded_gauge_labels.difference(&names) {
            // The removal fails only if the series doesn't exist.
            gauge.remove_label_values(&[recovered.as_str()]).ok();
        }
        self.stranded_gauge_labels = names;
    }
}
