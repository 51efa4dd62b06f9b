//! Selects the last dead letter and the last failed expression for an Ingestor's status.

use std::time::Duration;

use crate::{shared::Shared, standby::decision_spec_text, status::RECENT_MS};
use api::Ingestor;
use base::{Millis, SpecDigest};
use pacing::account::{RecentFailure, WriteState};
use reports::facts::IngestorState;

#[derive(Debug, Default)]
pub(super) struct RecentErrors {
    pub(super) dead_letter: Option<(Millis, String)>,
    pub(super) expression_error: Option<(Millis, String)>,
    /// Time until the dead letter or the failed expression is too old for the status, whichever comes first.
    pub(super) expires_in: Option<Duration>,
}

impl RecentErrors {
    /// Selects the Ingestor's last dead letter and last expression error for its status. Leaves out a failure that is
    /// older than [`RECENT_MS`], or that happened under an earlier spec.
    pub(super) fn from_write_state(
        state: &WriteState,
        shared: &Shared,
        ingestor: &Ingestor,
        gateway_report: Option<&IngestorState>,
        now: Millis,
    ) -> Self {
        let expires_in =
            |(at, _): &(Millis, String)| Millis(at.0.saturating_add(RECENT_MS)).since(now);
        let if_still_relevant = |failure: &Option<RecentFailure>| {
            let RecentFailure {
                time_and_message,
                spec_digest,
            } = failure.as_ref()?;
            if expires_in(time_and_message).is_zero() {
                return None;
            }
            let digests = spec_digest.zip(active_spec_digest(shared, ingestor, gateway_report));
            let is_current = digests.is_none_or(|(failed, current)| failed == current);
            is_current.then(|| time_and_message.clone())
        };
        let (dead_letter, expression_error) = (
            if_still_relevant(&state.last_dead_letter),
            if_still_relevant(&state.last_expression_error),
        );
        Self {
            expires_in: dead_letter
                .iter()
                .chain(&expression_error)
                .map(expires_in)
                .min(),
            dead_letter,
            expression_error,
        }
    }
}

/// Returns the digest of the decision spec under which gateways accept new events. Returns `None` if they haven't
/// loaded the Ingestor's current generation or have refused it, or if the spec's text can't be built.
fn active_spec_digest(
    shared: &Shared,
    ingestor: &Ingestor,
    report: Option<&IngestorState>,
) -> Option<SpecDigest> {
    let generation = ingestor.metadata.generation;
    report.filter(|report| report.refused.is_none() && report.generation == generation)?;
    decision_spec_text(shared, ingestor).map(|text| SpecDigest::of(&text))
}
