//! Writes findings: Observations that stay for as long as they are reported (`dedup.untilAbsentFor`).
//!
//! Most reports repeat a known finding, so the writer reads first. It renews a stored finding by moving the end of its
//! window, and the sweep spares it until then.

use std::time::Duration;

use api::{
    Observation,
    annotations::{ABSENT_LABEL, EVENT_ID, UNTIL_ABSENT_FOR, WINDOW_END},
    duration,
};
use base::Millis;
use controllers::conditions::{parse_time, to_timestamp};
use ops::kube::failure::{Failure, Verb};

use super::{WriteResult, Writer, dead_letter, item_outcome, item_outcomes, object};
use crate::{
    queue::{ItemOutcome, PendingItem},
    verdict::{DeadReason, Verdict, verdict},
};

/// Bounds the writes for a finding, however often it is reported.
const MAX_RENEWALS_PER_PERIOD: u32 = 3;

impl PendingItem {
    /// Returns the `dedup.untilAbsentFor` with which the item was made; `None` if it is no finding.
    pub(crate) fn finding_period(&self) -> Option<Duration> {
        duration::parse(self.item.annotations.get(UNTIL_ABSENT_FOR)?).ok()
    }

    /// Returns whether a watched object has the item, so that the next round brings it again.
    fn is_from_watch(&self) -> bool {
        let id = self.item.annotations.get(EVENT_ID);
        id.is_some_and(|id| id.starts_with(feed::object::EVENT_ID_PREFIX))
    }
}

impl Writer {
    /// Renews the finding that `items` report, or creates it from `first`, which is `items[0]`.
    pub(super) async fn write_finding(
        &self,
        first: &PendingItem,
        items: &[PendingItem],
    ) -> Result<WriteResult, Failure> {
        let read = self
            .observations
            .get(&first.home.namespace, &first.item.name);
        match self.call(Verb::Get, read).await {
            Ok(stored) => self.renew_finding(first, items, stored).await,
            Err(failure) if verdict(&failure) == Verdict::BeginAnew => {
                self.create_finding(first).await
            }
            Err(failure) => Err(failure),
        }
    }

    /// Creates a finding if there is room. Later items of its batch are written next, since they may have to renew it.
    async fn create_finding(&self, first: &PendingItem) -> Result<WriteResult, Failure> {
        let namespace = &first.home.namespace;
        // It must not wait: the sweep spares findings that a waiting report may renew, so room would never come.
        if self.quota.lacks_room_for_findings(namespace) {
            let outcome = if first.is_from_watch() {
                ItemOutcome::NoRoom
            } else {
                dead_letter(
                    first,
                    DeadReason::NoRoomForFinding,
                    self.quota.explain_lack_of_room(namespace),
                )
            };
            return Ok(WriteResult::completed(vec![outcome]));
        }
        if let Some(error) = self.quota.error_if_exceeded(namespace) {
            return Ok(WriteResult::failed(error));
        }
        let stored = self.create(first, first.item.spec.clone()).await?;
        let outcome = item_outcome(first, &stored.metadata.annotations);
        Ok(WriteResult::completed(vec![outcome]))
    }

    async fn renew_finding(
        &self,
        first: &PendingItem,
        items: &[PendingItem],
        mut stored: Observation,
    ) -> Result<WriteResult, Failure> {
        let annotations = stored.metadata.annotations.get_or_insert_default();
        let outcomes = item_outcomes(items, annotations);
        let stored_end = annotations.get(WINDOW_END).and_then(|end| parse_time(end));
        let new_end = items
            .iter()
            .filter_map(|it| renewed_end(stored_end, it.accepted_at, it.finding_period()?))
            .max();
        if let Some(end) = new_end {
            annotations.insert(WINDOW_END.to_owned(), to_timestamp(end).to_string());
            let (namespace, name) = (&*first.home.namespace, first.item.name.as_str());
            let body = object::update_body(stored);
            let update = self.observations.update(namespace, name, body);
            self.call(Verb::Update, update).await?;
        }
        Ok(WriteResult::completed(outcomes))
    }

    /// Sets or removes a finding's label `zen.io/absent`, if `may_write` still holds after the finding was read.
    pub(crate) async fn mark_finding(
        &self,
        (namespace, name): (&str, &str),
        is_absent: bool,
        may_write: impl FnOnce() -> bool + Send,
    ) -> Result<(), Failure> {
        let mut stored = self
            .call(Verb::Get, self.observations.get(namespace, name))
            .await?;
        let labels = stored.metadata.labels.get_or_insert_default();
        if labels.contains_key(ABSENT_LABEL) == is_absent || !may_write() {
            return Ok(());
        }
        if labels.remove(ABSENT_LABEL).is_none() {
            labels.insert(ABSENT_LABEL.to_owned(), "true".to_owned());
        }
        let update = self
            .observations
            .update(namespace, name, object::update_body(stored));
        self.call(Verb::Update, update).await
    }
}

/// Returns the end of a finding's window after a report, if it moves far enough to be worth a write.
fn renewed_end(stored: Option<Millis>, reported_at: Millis, period: Duration) -> Option<Millis> {
    let end = reported_at.plus(period);
    let min_step = period / MAX_RENEWALS_PER_PERIOD;
    let is_due = stored.is_none_or(|stored| end.since(stored) >= min_step);
    is_due.then_some(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_moves_the_end_forward_by_at_least_a_third() {
        let hour = |hours: i64| Millis(hours * 3_600_000);
        let renewed = |stored, at| renewed_end(stored, hour(at), Duration::from_hours(48));
        assert_eq!(renewed(Some(hour(48)), 15), None);
        assert_eq!(renewed(Some(hour(48)), 16), Some(hour(64)));
        assert_eq!(renewed(Some(hour(96)), 0), None, "a late event");
        assert_eq!(renewed(None, 0), Some(hour(48)), "a removed annotation");
    }
}
