//! Says what each gateway does while an expression doesn't compile. It does no I/O.
//!
//! They can differ, since a gateway that has started after the edit knows no earlier version.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use api::condition::Reason;
use controllers::conditions::ConditionState;
use reports::facts::{IngestorState, Refusal};

/// A gateway words the effect of an error in these fields itself, for each entry.
const ENTRIES_PATH: &str = "output.destinations[";

/// Number of gateways that are named for each effect.
const MAX_NAMES: usize = 5;

/// Returns a message for the condition `Accepted` that names the gateways with each effect. `None`: those that are
/// `accepting` events agree with the `merged` report.
pub(crate) fn differing_effects(
    merged: &IngestorState,
    accepting: impl Iterator<Item = (Arc<str>, IngestorState)>,
) -> Option<String> {
    let of_merged = error_and_effect(merged)?;
    let mut names_by_effect = BTreeMap::<_, BTreeSet<_>>::new();
    for (name, facts) in accepting {
        if let Some(effect) = error_and_effect(&facts) {
            names_by_effect
                .entry((effect, facts.serving))
                .or_default()
                .insert(name);
        }
    }
    if names_by_effect.len() <= 1 {
        let ((effect, _), _) = names_by_effect.pop_first()?;
        return (effect != of_merged).then_some(effect);
    }
    let describe = |((effect, is_serving), names): ((String, bool), _)| {
        let refusal = if is_serving {
            ""
        } else {
            "; no event is accepted"
        };
        format!("At {}: {effect}{refusal}", listed(&names))
    };
    let sentences: Vec<_> = names_by_effect.into_iter().map(describe).collect();
    Some(sentences.join(". "))
}

pub(super) fn with_effects(mut accepted: ConditionState, effects: Option<&str>) -> ConditionState {
    if let Some(effects) = effects.filter(|_| accepted.reason == Reason::InvalidExpression.as_str())
    {
        effects.clone_into(&mut accepted.message);
    }
    accepted
}

fn error_and_effect(facts: &IngestorState) -> Option<String> {
    match facts.refused.as_ref()? {
        Refusal::Expression(error) => Some(format!("{error}{}", effect(error, facts.serving))),
        Refusal::Configuration(_) => None,
    }
}

/// Returns the words that follow a gateway's `error`.
pub(super) fn effect(error: &str, is_serving: bool) -> &'static str {
    if is_serving && !error.starts_with(ENTRIES_PATH) {
        "; the last valid spec still applies"
    } else {
        ""
    }
}

fn listed(names: &BTreeSet<Arc<str>>) -> String {
    let first: Vec<&str> = names.iter().take(MAX_NAMES).map(|it| &**it).collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(reports: &[(&str, bool)]) -> Option<String> {
        let facts = reports.iter().map(|(error, serving)| IngestorState {
            refused: Some(Refusal::Expression(error.to_string())),
            serving: *serving,
            ..IngestorState::default()
        });
        let names = (0..).map(|number| format!("g{number}").into());
        differing_effects(&reports::totals::merge(facts.clone())?, names.zip(facts))
    }

    #[test]
    fn gateways_are_named_only_if_they_differ() {
        let old = ("output.destinations[0].when: as before", true);
        let new = ("output.destinations[0].when: all pass", true);
        assert_eq!(message(&[old, old]), None);
        assert_eq!(
            message(&[old, old, new]).unwrap(),
            "At g2: output.destinations[0].when: all pass. At g0, g1: output.destinations[0].when: as before"
        );
    }

    #[test]
    fn a_gateway_without_a_valid_mapping_is_named() {
        assert_eq!(
            message(&[("filters: oops", true), ("filters: oops", false)]).unwrap(),
            "At g1: filters: oops; no event is accepted. At g0: filters: oops; the last valid spec still applies"
        );
    }
}
