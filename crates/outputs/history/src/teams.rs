//! Sums up what the attempts of a shared event say about its teams. It does no I/O.

use std::collections::BTreeMap;

use decide::forward::owed::TeamState;
use delivery::attempts::AttemptLine;

#[derive(Clone, Debug, Default)]
pub(crate) struct TeamSummary {
    was_judged: bool,
    has_recipient: bool,
    /// The latest state of each team, with its time.
    states: BTreeMap<String, (i64, TeamState)>,
}

impl TeamSummary {
    /// Lines may come in any order. A list of many events needs only the names that have lacked one.
    pub(crate) fn add(&mut self, line: &AttemptLine, keeps_names: bool) {
        let Some(teams) = &line.teams else {
            self.has_recipient |= line.sent;
            return;
        };
        self.was_judged |= line.judged;
        self.has_recipient |=
            teams.contains_key(&TeamState::Stored) || teams.contains_key(&TeamState::Owed);
        let is_first = line.judged && !line.resent;
        let is_needed = |state: &TeamState| keeps_names || !is_first || state.is_lacking();
        for (state, names) in teams.iter().filter(|(it, _)| is_needed(it)) {
            for name in names {
                let latest = self.states.entry(name.clone()).or_insert((line.at, *state));
                *latest = (line.at, *state).max(*latest);
            }
        }
    }

    pub(crate) const fn is_for_nobody(&self) -> bool {
        self.was_judged && !self.has_recipient
    }

    pub(crate) fn lacks_team(&self) -> bool {
        let mut states = self.states.values().map(|(_, state)| *state);
        states.any(|it| it.is_lacking() && it != TeamState::NamespaceGone)
    }

    pub(crate) fn into_states(self) -> BTreeMap<String, TeamState> {
        let states = self.states.into_iter();
        states.map(|(name, (_, state))| (name, state)).collect()
    }
}

/// Says in a few words what the last attempt of a run has done. `None`: the event isn't shared.
pub(crate) fn describe_attempt(line: &AttemptLine) -> Option<&'static str> {
    let teams = line.teams.as_ref()?;
    Some(if teams.contains_key(&TeamState::Dropped) {
        "dropped"
    } else if line.gave_up {
        "became a dead letter"
    } else if line.judged && teams.is_empty() {
        "meant for no subscriber"
    } else {
        "no subscriber lacks it"
    })
}
