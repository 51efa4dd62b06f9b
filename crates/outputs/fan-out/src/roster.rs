//! Defines `fan-out.json` beside the journal's segments, which has the roster of each Destination.
//!
//! Only stored files have cursors. Release 0.4.0 noted no names in events, so its cursors say who lacks one. Releases up
//! to 0.7.0 left cursors at a clean stop.

use std::{collections::BTreeMap, io};

use serde::{Deserialize, Serialize};
use tracing::warn;

use crate::Name;
use api::destination::AWAY_FOR;
use base::{Event, LogId, Millis, Position, QueueId};
use decide::forward::owed::{Cause, Certainty, Debt, NamespaceHash, UnreadableNames, debts_of};
use journal::fan_out::{Cursors, FanOutLog};

const FORMAT: u32 = 1;

/// The file's entry for one Destination.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    pub(crate) offered: Cursors,
    pub(crate) teams: BTreeMap<Name, SavedTeam>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct SavedTeam {
    /// `None`: its Namespace hasn't been read yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace_uid: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) namespace_created_at: Option<Millis>,
    /// `None`: it had all events up to `offered`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) cursors: Option<Cursors>,
    /// When its hour has begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) away_since: Option<Millis>,
    /// True if the Destination's status has named it, so that it was admitted once.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) was_ready: bool,
    /// True if its Namespace was deleted or replaced.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_gone: bool,
    /// True from a dead letter with its name, until the Destination has none.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_letters: bool,
}

impl SavedTeam {
    pub(crate) const fn was_admitted(&self) -> bool {
        self.was_ready || self.namespace_uid.is_some()
    }

    pub(crate) fn namespace_hash(&self) -> Option<NamespaceHash> {
        self.namespace_uid.as_deref().map(NamespaceHash::of)
    }

    /// Returns the time from which new events aren't meant for it.
    pub(crate) fn leaves_at(&self) -> Option<Millis> {
        let since = self.away_since?;
        Some(if self.is_gone {
            since
        } else {
            since.plus(AWAY_FOR)
        })
    }

    /// Returns its name for an event that `when` hasn't seen.
    pub(crate) fn debt(&self, name: &Name) -> Debt {
        Debt {
            team: name.to_string().into(),
            namespace: self.namespace_hash(),
            certainty: if self.was_admitted() {
                Certainty::Unsure
            } else {
                Certainty::Applicant
            },
            given_up: None,
        }
    }
}

impl Roster {
    /// Reads the rosters of a journal's Destinations. A file that can't be used counts as empty.
    pub async fn load_all(log: &dyn FanOutLog, id: LogId) -> BTreeMap<Name, Self> {
        RosterFile::read(log, id).await.unwrap_or_else(|error| {
            warn!(%error, "the journal's fan-out.json can't be used, so only the Destinations' statuses say which subscribers are away");
            BTreeMap::new()
        })
    }

    /// Returns each team whose Namespace exists, with the UID of that.
    pub fn namespace_uids(&self) -> impl Iterator<Item = (&Name, &str)> {
        let living = self.teams.iter().filter(|(_, team)| !team.is_gone);
        living.filter_map(|(name, team)| Some((name, team.namespace_uid.as_deref()?)))
    }

    /// Returns the names that the cursors mean for an event without any. `None`: they don't reach it.
    pub(crate) fn debts_by_cursors(
        &self,
        queue: &QueueId,
        position: Position,
    ) -> Option<Vec<Debt>> {
        let has_passed = |cursors: &Cursors| cursors.get(queue) >= Some(&position);
        let debt = |(name, team): (&Name, &SavedTeam)| {
            let mut debt = team.debt(name);
            if team.cursors.as_ref().is_none_or(has_passed) {
                debt.certainty = Certainty::Offered;
            }
            debt
        };
        has_passed(&self.offered).then(|| self.teams.iter().map(debt).collect())
    }

    /// Returns the teams that may lack an event, as far as its journal tells without any manifest. `None`: it has no
    /// names, and the roster has none for it.
    pub fn debts(
        &self,
        copy: &Event,
        position: Position,
    ) -> Option<Result<Vec<Debt>, UnreadableNames>> {
        let unjudged = || {
            let is_meant =
                |team: &SavedTeam| team.leaves_at().is_none_or(|at| copy.accepted_at < at);
            let meant = self.teams.iter().filter(|(_, team)| is_meant(team));
            meant.map(|(name, team)| team.debt(name)).collect()
        };
        let debts = match debts_of(copy) {
            Some(Ok(debts)) => debts,
            None if !self.teams.is_empty() => self
                .debts_by_cursors(&copy.ingestor, position)
                .unwrap_or_else(unjudged),
            unknown => return unknown,
        };
        let checked = debts
            .into_iter()
            .filter_map(|it| self.checked(it, copy.accepted_at));
        Some(Ok(checked.collect()))
    }

    /// `None`: the team's Namespace is younger than the event.
    fn checked(&self, mut debt: Debt, accepted_at: Millis) -> Option<Debt> {
        let Some(team) = self.teams.get(&Name::parse(&debt.team)) else {
            return Some(debt);
        };
        let hash = team.namespace_hash();
        if team.is_gone
            || debt
                .namespace
                .zip(hash)
                .is_some_and(|(then, now)| then != now)
        {
            debt.given_up = Some(Cause::NamespaceGone);
        } else if debt.certainty != Certainty::Chosen
            && Some(accepted_at) < team.namespace_created_at
        {
            return None;
        }
        debt.namespace = debt.namespace.or(hash);
        Some(debt)
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) struct RosterFile {
    format: u32,
    log: LogId,
    destinations: BTreeMap<Name, Roster>,
}

impl RosterFile {
    pub(crate) fn encode(
        log: LogId,
        destinations: BTreeMap<Name, Roster>,
    ) -> serde_json::Result<Vec<u8>> {
        serde_json::to_vec(&Self {
            format: FORMAT,
            log,
            destinations,
        })
    }

    async fn read(log: &dyn FanOutLog, id: LogId) -> io::Result<BTreeMap<Name, Roster>> {
        let end = log.next_position();
        let Some(json) = log.load_cursors().await? else {
            return Ok(BTreeMap::new());
        };
        let file: Self = serde_json::from_slice(&json)?;
        if file.format != FORMAT {
            return Err(io::Error::other("a later release has written it"));
        }
        // Such a cursor would pass over new events.
        let mut cursors = file
            .destinations
            .values()
            .flat_map(|it| it.offered.values());
        if file.log != id || cursors.any(|cursor| *cursor >= end) {
            return Err(io::Error::other(
                "it is newer than the journal, or another journal's",
            ));
        }
        Ok(file.destinations)
    }
}
