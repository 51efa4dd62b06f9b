//! Lists the stored journals, and what a gateway finds wrong with the store. It does no I/O.

use serde::Serialize;

use crate::problems::problem::{Level, Problem};
use admin::{
    journals::{JournalState, StoreStatus},
    second_copies::SecondCopies,
};
use locate::journals::Lists;
use operate::check::second_copies::no_taker;

#[derive(Debug, Serialize)]
pub(super) struct JournalRow {
    name: String,
    state: Service,
    holder: String,
    epoch: u64,
    waiting: Option<u64>,
    problem: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
enum Service {
    Served,
    /// Another gateway than its own serves it.
    Adopted,
    /// Its holder isn't among the gateways that have answered.
    Elsewhere,
    Restoring,
    Unserved,
}

impl JournalRow {
    pub(super) fn without_count(self) -> Self {
        let waiting = None;
        Self { waiting, ..self }
    }
}

pub(super) fn journals(lists: &Lists) -> Vec<JournalRow> {
    let entries = lists
        .names()
        .into_iter()
        .filter_map(|name| lists.best_entry(name));
    let rows = entries.map(|(_, entry)| JournalRow {
        name: entry.name.clone(),
        state: match entry.state {
            JournalState::Own => Service::Served,
            JournalState::Adopted => Service::Adopted,
            JournalState::Elsewhere => Service::Elsewhere,
            JournalState::Restoring => Service::Restoring,
            JournalState::Unserved => Service::Unserved,
        },
        holder: entry.holder.clone(),
        epoch: entry.epoch,
        waiting: Some(entry.waiting),
        problem: entry.problem.clone(),
    });
    rows.collect()
}

pub(super) fn problems(gateway: &str, store: &StoreStatus) -> Vec<Problem> {
    let mut problems = Vec::new();
    let mut add =
        |level, title: String, message: String| problems.push(Problem::new(level, title, message));
    if let Some(problem) = &store.problem {
        let level = if store.available {
            Level::Warning
        } else {
            Level::Failure
        };
        add(
            level,
            format!("{gateway} has a problem with the store"),
            problem.clone(),
        );
    }
    if let Some(copies @ SecondCopies::Made { peers }) = &store.second_copies
        && copies.takers().next().is_none()
    {
        let level = if peers.is_empty() {
            Level::Warning
        } else {
            Level::Failure
        };
        add(
            level,
            format!("{gateway} can make no second copies"),
            no_taker(gateway, copies).text,
        );
    }
    for cache in &store.set_aside {
        let title = format!("{gateway} has set the cache {} aside", cache.name);
        add(
            Level::Failure,
            title,
            format!("it may be the only copy of events: {}", cache.reason),
        );
    }
    for warning in &store.warnings {
        add(
            Level::Warning,
            format!("{gateway} warns about the store"),
            warning.clone(),
        );
    }
    for external in &store.external {
        let title = format!(
            "For {gateway}, the external store {} is {}",
            external.name, external.state
        );
        match &external.problem {
            Some(problem) => add(Level::Warning, title, problem.clone()),
            None => add(
                Level::Note,
                title,
                format!("its heads count {} waiting events", external.waiting),
            ),
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_journal_is_served_only_if_its_holder_says_so() {
        let list = |states: [&str; 2]| {
            let journal = |name: &str, state: &str| json!({ "name": name, "holder": name, "epoch": 1, "waiting": 0, "state": state });
            let journals = [journal("gw-0", states[0]), journal("gw-1", states[1])];
            serde_json::from_value(
                json!({ "available": true, "localWaiting": 0, "journals": journals }),
            )
            .unwrap()
        };
        let states = |lists| Vec::from_iter(journals(&Lists(lists)).iter().map(|it| it.state));
        let (first, second) = (["Own", "Elsewhere"], ["Elsewhere", "Own"]);
        assert_eq!(
            states(vec![list(first), list(second)]),
            [Service::Served; 2]
        );
        assert_eq!(
            states(vec![list(first), None]),
            [Service::Served, Service::Elsewhere]
        );
    }
}
