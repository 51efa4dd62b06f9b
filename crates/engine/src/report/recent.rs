//! Selects the last dead letter and the last failed expression for an Ingestor's status. Each is reported until it
//! is old, or until the Ingestor's mapping has changed.

use std::time::Duration;

use crate::{shared::Shared, standby::spec_text, status::RECENT_MS};
use api::Ingestor;
use base::{Millis, SpecDigest};
use journal::facts::Facts;
use pacing::account::{Ledger, RecentFailure};

/// Last dead letter and last failed expression of an Ingestor, if its status still reports them.
#[derive(Debug, Default)]
pub(super) struct Recent {
    pub(super) letter: Option<(Millis, String)>,
    pub(super) expression: Option<(Millis, String)>,
    /// Time until the dead letter or the failed expression is too old for the status, whichever comes first.
    pub(super) expires_in: Option<Duration>,
}

impl Recent {
    pub(super) fn from_ledger(
        ledger: &Ledger,
        shared: &Shared,
        ingestor: &Ingestor,
        facts: Option<&Facts>,
        now: Millis,
    ) -> Self {
        let is_recent =
            |failure: &&RecentFailure| now.0.saturating_sub(failure.at_and_why.0.0) < RECENT_MS;
        let [letter, expression] =
            [&ledger.letter, &ledger.expression].map(|failure| failure.as_ref().filter(is_recent));
        if letter.is_none() && expression.is_none() {
            return Self::default();
        }
        let current = digest_in_force(shared, ingestor, facts);
        let is_current = |failure: &&RecentFailure| {
            let specs = failure.spec.zip(current);
            specs.is_none_or(|(failed_spec, current)| failed_spec == current)
        };
        let [letter, expression] = [letter, expression].map(|failure| failure.filter(is_current));
        let failures = [letter, expression].into_iter().flatten();
        let remaining = failures
            .map(|failure| Millis(failure.at_and_why.0.0.saturating_add(RECENT_MS)).since(now));
        let at_and_why =
            |failure: Option<&RecentFailure>| failure.map(|failure| failure.at_and_why.clone());
        Self {
            expires_in: remaining.min(),
            letter: at_and_why(letter),
            expression: at_and_why(expression),
        }
    }
}

/// Returns the digest of the settings under which the Ingestor's new events are accepted; `None`: the gateway
/// hasn't taken over the Ingestor's current generation yet.
fn digest_in_force(
    shared: &Shared,
    ingestor: &Ingestor,
    facts: Option<&Facts>,
) -> Option<SpecDigest> {
    let generation = ingestor.metadata.generation;
    facts.filter(|facts| facts.refused.is_none() && facts.generation == generation)?;
    spec_text(shared, ingestor).map(|text| SpecDigest::of(&text))
}
