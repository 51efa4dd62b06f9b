//! Selects the last dead letter and the last failed expression for an Ingestor's status. Each is reported until it
//! is old, or until the Ingestor's mapping has changed.

use std::time::Duration;

use crate::{shared::Shared, standby::spec_text, status::RECENT};
use api::Ingestor;
use base::{Millis, SpecDigest};
use journal::facts::Facts;
use pacing::account::{Ledger, Told};

/// Last dead letter and last failed expression of an Ingestor, if its status still reports them.
#[derive(Debug, Default)]
pub(super) struct Recent {
    pub(super) letter: Option<(Millis, String)>,
    pub(super) expression: Option<(Millis, String)>,
    /// Time until the dead letter or the failed expression is too old for the status, whichever comes first.
    pub(super) lasts: Option<Duration>,
}

impl Recent {
    pub(super) fn of(
        ledger: &Ledger,
        shared: &Shared,
        ingestor: &Ingestor,
        facts: Option<&Facts>,
        now: Millis,
    ) -> Self {
        let is_recent = |told: &&Told| now.0.saturating_sub(told.what.0.0) < RECENT;
        let [letter, expression] =
            [&ledger.letter, &ledger.expression].map(|told| told.as_ref().filter(is_recent));
        if letter.is_none() && expression.is_none() {
            return Self::default();
        }
        let today = in_force(shared, ingestor, facts);
        let is_so = |told: &&Told| {
            let specs = told.spec.zip(today);
            specs.is_none_or(|(then, today)| then == today)
        };
        let [letter, expression] = [letter, expression].map(|told| told.filter(is_so));
        let ends = [letter, expression].into_iter().flatten();
        let left = ends.map(|told| Millis(told.what.0.0.saturating_add(RECENT)).since(now));
        let what = |told: Option<&Told>| told.map(|told| told.what.clone());
        Self {
            lasts: left.min(),
            letter: what(letter),
            expression: what(expression),
        }
    }
}

/// Returns the digest of the settings under which the Ingestor's new events are accepted; `None`: the gateway
/// hasn't taken over the Ingestor's current generation yet.
fn in_force(shared: &Shared, ingestor: &Ingestor, facts: Option<&Facts>) -> Option<SpecDigest> {
    let generation = ingestor.metadata.generation;
    facts.filter(|facts| facts.refused.is_none() && facts.generation == generation)?;
    spec_text(shared, ingestor).map(|text| SpecDigest::of(&text))
}
