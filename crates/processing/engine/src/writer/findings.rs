//! Writes findings: Observations that stay for as long as they are reported (`dedup.untilAbsentFor`).
//!
//! Most reports repeat a known finding, so the writer reads first. It renews a stored finding by moving the end of its
//! window, and the sweep leaves it open until then.

use std::time::Duration;

use api::{
    Observation,
    annotations::{EVENT_ID, UNTIL_ABSENT_FOR},
    duration,
};
use kube::ResourceExt as _;
use ops::kube::failure::{Failure, Verb};

use super::{
    WriteResult, Writer, dead_letter,
    finding_state::{self, Correction, has_told_end},
    item_outcome, item_outcomes, object,
};
use crate::{
    queue::{ItemOutcome, PendingItem},
    verdict::{DeadReason, Verdict, verdict},
};

impl PendingItem {
    /// Returns the `dedup.untilAbsentFor` with which the item was made; `None` if it is no finding.
    pub(crate) fn finding_period(&self) -> Option<Duration> {
        duration::parse(self.item.annotations.get(UNTIL_ABSENT_FOR)?).ok()
    }

    /// Returns whether a watched object has the item, so that the next round brings it again.
    pub(super) fn is_from_watch(&self) -> bool {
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
        let outcomes = item_outcomes(items, stored.annotations());
        let mut is_due = false;
        for pending in items {
            if has_told_end(&stored) && finding_state::reopens(&mut stored, pending) {
                self.audience.forget(&mut stored);
            }
            is_due |= finding_state::report(&mut stored, pending, self.clock.now());
        }
        if is_due {
            let place = (&*first.home.namespace, first.item.name.as_str());
            self.update_finding(place, stored, || true).await?;
        }
        Ok(WriteResult::completed(outcomes))
    }

    /// Applies a correction to a finding, if `may_write` still holds after the finding was read.
    pub(crate) async fn correct_finding(
        &self,
        (namespace, name): (&str, &str),
        (correction, period): (Correction, Duration),
        may_write: impl FnOnce() -> bool + Send,
    ) -> Result<(), Failure> {
        let read = self.observations.get(namespace, name);
        let mut stored = self.call(Verb::Get, read).await?;
        if correction == Correction::Reopen && has_told_end(&stored) {
            self.audience.forget(&mut stored);
        }
        if !correction.apply(&mut stored, period, self.clock.now()) {
            return Ok(());
        }
        self.update_finding((namespace, name), stored, may_write)
            .await
    }

    async fn update_finding(
        &self,
        (namespace, name): (&str, &str),
        mut finding: Observation,
        may_write: impl FnOnce() -> bool + Send,
    ) -> Result<(), Failure> {
        self.audience.record(&mut finding).await;
        if !may_write() {
            return Ok(());
        }
        let body = object::update_body(finding);
        let update = self.observations.update(namespace, name, body);
        self.call(Verb::Update, update).await
    }
}
