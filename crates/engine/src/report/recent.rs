//! Selects the last dead letter and the last failed expression for an Ingestor's status.

use std::time::Duration;

use crate::{shared::Shared, standby::spec_text, status::RECENT_MS};
use api::Ingestor;
use base::{Millis, SpecDigest};
use journal::facts::Facts;
use pacing::account::{Ledger, RecentFailure};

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
    pub(super) fn from_ledger(
        ledger: &Ledger,
        shared: &Shared,
        ingestor: &Ingestor,
        facts: Option<&Facts>,
        now: Millis,
    ) -> Self {
        let expires_in =
            |(at, _): &(Millis, String)| Millis(at.0.saturating_add(RECENT_MS)).since(now);
        let if_still_relevant = |failure: &Option<RecentFailure>| {
            let RecentFailure { at_and_why, spec } = failure.as_ref()?;
            if expires_in(at_and_why).is_zero() {
                return None;
            }
            let digests = spec.zip(digest_in_force(shared, ingestor, facts));
            let is_current = digests.is_none_or(|(failed, current)| failed == current);
            is_current.then(|| at_and_why.clone())
        };
        let (letter, expression) = (
            if_still_relevant(&ledger.letter),
            if_still_relevant(&ledger.expression),
        );
        Self {
            expires_in: letter.iter().chain(&expression).map(expires_in).min(),
            dead_letter: letter,
            expression_error: expression,
        }
    }
}

/// Returns the digest of the decision spec under which gateways accept new events. Returns `None` if they haven't
/// loaded the Ingestor's current generation or have refused it, or if the spec's text can't be built.
fn digest_in_force(
    shared: &Shared,
    ingestor: &Ingestor,
    gateway_facts: Option<&Facts>,
) -> Option<SpecDigest> {
    let generation = ingestor.metadata.generation;
    gateway_facts.filter(|gateway_facts| {
        gateway_facts.refused.is_none() && gateway_facts.generation == generation
    })?;
    spec_text(shared, ingestor).map(|text| SpecDigest::of(&text))
}
