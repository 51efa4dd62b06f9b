//! Counts the Observations on which a Destination's `when` fails, and says when a notice of them is due. It does no I/O.
//!
//! The count ends only with a new `resendSince`. A corrected `when` doesn't end it, since those Observations are still
//! unsent.

use ::delivery::Item;

use crate::conditions::{parse_time, to_timestamp};
use api::{
    DestinationStatus,
    destination::{MAX_WHEN_ERROR, WhenFailed},
};
use base::Millis;

/// Shortest time between two notices, in milliseconds.
const NOTICE_EVERY_MS: i64 = 3_600 * 1_000;

/// Time for which a notice waits for further failures, in milliseconds. Otherwise the first would always count one.
const GATHER_MS: i64 = 5 * 1_000;

#[derive(Clone, Debug)]
pub(super) struct WhenFailures {
    pub(super) failed: Option<WhenFailed>,
    pub(super) last_notice: Option<Millis>,
    /// When this core counted the first failure that no notice has. `None`: there is none, or another core counted it.
    unannounced_since: Option<Millis>,
    /// The count in the notice that waits in the outbox.
    queued_count: Option<i64>,
}

impl WhenFailures {
    pub(super) fn from_status(status: &DestinationStatus) -> Self {
        Self {
            failed: status.when_failed.clone(),
            last_notice: status.last_notice_time.as_deref().and_then(parse_time),
            unannounced_since: None,
            queued_count: None,
        }
    }

    /// Counts an Observation. Returns false if an earlier core has done so. Only the watch has Observations in the
    /// order of their versions, so those of a list come without one.
    pub(super) fn count(
        &mut self,
        item: &Item,
        version: Option<u64>,
        error: &str,
        now: Millis,
    ) -> bool {
        let failed = self.failed.get_or_insert_default();
        let counted_up_to: Option<u64> = failed.version.as_deref().and_then(|it| it.parse().ok());
        if version.is_some() && version <= counted_up_to {
            return false;
        }
        if failed.count == failed.announced {
            self.unannounced_since = Some(now);
        }
        let at = Millis(item.news_millis());
        let oldest = parse_time(&failed.since).map_or(at, |since| since.min(at));
        failed.count += 1;
        failed.since = to_timestamp(oldest).to_string();
        failed.last = item.namespaced_name();
        failed.error = error.chars().take(MAX_WHEN_ERROR).collect();
        failed.version = version.or(counted_up_to).map(|it| it.to_string());
        true
    }

    /// Forgets up to where Observations are counted. A list may follow a restore of etcd, after which versions are lower.
    pub(super) fn on_list(&mut self) {
        if let Some(failed) = &mut self.failed {
            failed.version = None;
        }
    }

    /// Returns when the next notice is due. `None`: there is nothing new, or a notice is under way.
    pub(super) fn notice_due_at(&self) -> Option<Millis> {
        let failed = self.failed.as_ref()?;
        if failed.count == failed.announced || self.queued_count.is_some() {
            return None;
        }
        let gathered_at = self.unannounced_since.map_or(0, |it| it.0 + GATHER_MS);
        let allowed_at = self.last_notice.map_or(0, |it| it.0 + NOTICE_EVERY_MS);
        Some(Millis(gathered_at.max(allowed_at)))
    }

    /// Returns what a notice is to tell now, and treats that notice as under way.
    pub(super) fn begin_notice(&mut self) -> Option<&WhenFailed> {
        let failed = self.failed.as_ref()?;
        self.queued_count = Some(failed.count);
        Some(failed)
    }

    /// Records that the receiver has accepted the notice, or has refused it for good.
    pub(super) const fn end_notice(&mut self, now: Millis) {
        if let (Some(failed), Some(count)) = (&mut self.failed, self.queued_count.take()) {
            failed.announced = count;
            self.last_notice = Some(now);
        }
    }

    /// Returns the message for the condition `Accepted`. `resend_field` is the path of `resendSince`, and
    /// `resent_since` its value.
    pub(super) fn message(
        &self,
        advice: Option<&str>,
        resend_field: &str,
        resent_since: Option<&str>,
    ) -> Option<String> {
        let failed = self.failed.as_ref()?;
        let mut since = parse_time(&failed.since)?;
        // Only another value begins a resend.
        if resent_since.and_then(parse_time) == Some(since) {
            since.0 -= 1_000;
        }
        let since = to_timestamp(since);
        let WhenFailed {
            count, last, error, ..
        } = failed;
        let advice = advice.map(|it| format!("; {it}")).unwrap_or_default();
        Some(format!(
            "`when` has failed on {count} of the Observations, which are skipped. The last was {last}: {error}{advice}. Once `when` is correct, set {resend_field} to {since} to send all since then, or to the present time to give them up"
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn item(created_second: i64) -> Item {
        let created = to_timestamp(Millis(created_second * 1_000));
        let metadata = json!({ "namespace": "team", "name": "a", "creationTimestamp": created });
        let body =
            json!({ "metadata": metadata, "spec": { "severity": "high", "eventType": "x" } });
        Item::parse(body.to_string().into()).unwrap()
    }

    /// Returns what a core knows that takes over from the status.
    fn taken_over(failures: &WhenFailures) -> WhenFailures {
        WhenFailures::from_status(&DestinationStatus {
            when_failed: failures.failed.clone(),
            last_notice_time: failures.last_notice.map(|it| to_timestamp(it).to_string()),
            ..DestinationStatus::default()
        })
    }

    fn fresh() -> WhenFailures {
        WhenFailures::from_status(&DestinationStatus::default())
    }

    #[test]
    fn notices_are_an_hour_apart_and_end_with_the_failures_despite_takeovers() {
        let (mut failures, mut notices) = (fresh(), Vec::new());
        for second in 0..5 * 3_600 {
            let now = Millis(second * 1_000);
            if second < 4_000 {
                failures.count(&item(second), Some(second as u64 + 1), "why", now);
            }
            if second % 1_000 == 999 {
                failures = taken_over(&failures);
            }
            if failures.notice_due_at().is_some_and(|at| at <= now) {
                notices.push((second, failures.begin_notice().unwrap().count));
                assert_eq!(failures.notice_due_at(), None);
                failures.end_notice(now);
            }
        }
        assert_eq!(notices, [(5, 6), (3_605, 3_606), (7_205, 4_000)]);
    }

    #[test]
    fn a_takeover_repeats_a_lost_notice_but_no_count() {
        let mut failures = fresh();
        failures.count(&item(1), Some(7), "why", Millis(0));
        failures.begin_notice();
        let mut failures = taken_over(&failures);
        for version in [Some(7), Some(8), None] {
            failures.count(&item(1), version, "why", Millis(0));
        }
        assert!(failures.notice_due_at().is_some());
        assert_eq!(failures.failed.as_ref().unwrap().count, 3);
        failures.on_list();
        assert!(failures.count(&item(1), Some(2), "why", Millis(0)));
    }

    #[test]
    fn the_offered_time_covers_the_oldest_and_differs_from_the_present_value() {
        let mut failures = fresh();
        for second in [30, 20, 40] {
            failures.count(&item(second), None, &"é".repeat(999), Millis(0));
        }
        let oldest = "1970-01-01T00:00:20Z";
        let message = |resent| failures.message(None, "field", resent).unwrap();
        assert!(message(None).contains(&format!("set field to {oldest}")));
        assert!(message(Some(oldest)).contains("set field to 1970-01-01T00:00:19Z"));
        assert_eq!(message(None).matches('é').count(), MAX_WHEN_ERROR);
    }
}
