//! Holds what one Destination's worker knows, for those who can't wait for its turn to end. It does no I/O.

use crate::{
    Name, Roster,
    lanes::Lanes,
    teams::{TeamPresence, Teams},
};
use journal::fan_out::Cursors;

#[derive(Debug, Default)]
pub(crate) struct Snapshot {
    /// As the file should have it.
    pub(crate) roster: Roster,
    /// The teams of the roster that take no events now, sorted.
    pub(crate) absent: Vec<Name>,
    pub(crate) read_up_to: Cursors,
    pub(crate) lanes: Lanes,
    /// Number of the waiting events if all are given up, and otherwise 0.
    pub(crate) given_up_events: u64,
}

impl Snapshot {
    /// The cursors of an `inherited` file stay, since they are all that its unread events have for names.
    pub(crate) fn new(
        teams: &Teams,
        inherited: Option<&Roster>,
        read_up_to: &Cursors,
        lanes: &Lanes,
    ) -> Self {
        let mut roster = inherited.cloned().unwrap_or_default();
        for (name, mut team) in teams.saved() {
            let earlier = roster.teams.remove(&name);
            team.cursors = earlier.and_then(|it| it.cursors);
            roster.teams.insert(name, team);
        }
        let is_absent = |name: &&Name| {
            teams
                .0
                .get(name)
                .is_none_or(|it| it.presence != TeamPresence::Present)
        };
        Self {
            absent: roster.teams.keys().filter(is_absent).cloned().collect(),
            roster,
            read_up_to: read_up_to.clone(),
            lanes: lanes.clone(),
            given_up_events: 0,
        }
    }
}
