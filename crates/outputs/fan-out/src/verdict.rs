//! Decides what becomes of each name of an event, by the consent that holds now. It does no I/O.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    Name, Namespace,
    lanes::Lane,
    teams::{Team, TeamPresence},
};
use base::{Millis, planted};
use decide::forward::{
    SharingFilter,
    owed::{Cause, Certainty, Debt, TeamState},
};

/// A team of the roster, as it is during one turn.
pub(crate) struct Member {
    /// Its name on a new event.
    pub(crate) debt: Debt,
    presence: TeamPresence,
    namespace: Option<Arc<Namespace>>,
    created_at: Option<Millis>,
    away_since: Option<Millis>,
    leaves_at: Option<Millis>,
    is_gone: bool,
    is_namespace_deleted: bool,
    /// The events that it gets in this turn, and its index among the recipients.
    pub(crate) turn: Option<(Fate, usize)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    Stored,
    NotMeant,
    /// The team's Namespace was deleted, so nobody is left to get it.
    Waived,
    Owed,
    /// It was given up, and the team may get it after all. That holds up no other event.
    Late,
    GivenUp,
}

/// One name of an event.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub(crate) debt: Debt,
    pub(crate) fate: Fate,
    /// `None`: the stored event doesn't have the name.
    pub(crate) stored_as: Option<Debt>,
    /// True if the event may leave without this team when senders need its room.
    pub(crate) gives_way: bool,
}

/// A turn's findings about one event.
#[derive(Debug, Default)]
pub(crate) struct Judgement {
    pub(crate) verdicts: Vec<Verdict>,
    /// True if it is judged for the roster, as it is only once.
    pub(crate) is_new: bool,
    pub(crate) has_unreadable_names: bool,
    /// The first failure of `when`. It may quote the payload.
    pub(crate) failure: Option<String>,
}

/// Judges the names of one event.
pub(crate) struct Judge<'a> {
    pub(crate) filter: Option<SharingFilter<'a>>,
    pub(crate) accepted_at: Millis,
    pub(crate) judgement: Judgement,
}

impl Member {
    pub(crate) fn new(name: &Name, team: &Team) -> Self {
        Self {
            debt: team.saved.debt(name),
            presence: team.presence,
            namespace: team.namespace.clone(),
            created_at: team.saved.namespace_created_at,
            away_since: team.saved.away_since,
            leaves_at: team
                .saved
                .leaves_at()
                .filter(|_| team.presence == TeamPresence::Lapsed),
            is_gone: team.saved.is_gone,
            is_namespace_deleted: team.is_namespace_deleted,
            turn: None,
        }
    }

    pub(crate) fn was_on_roster(&self, at: Millis) -> bool {
        self.leaves_at.is_none_or(|end| at < end)
    }

    fn owns(&self, debt: &Debt) -> bool {
        let hashes = debt.namespace.zip(self.debt.namespace);
        !self.is_gone && hashes.is_none_or(|(then, now)| then == now) || planted!(HandoverSkipsUid)
    }
}

fn give_up(debt: &mut Debt, cause: Cause) -> Fate {
    if debt.is_tentative() {
        return Fate::NotMeant;
    }
    debt.given_up = Some(cause);
    Fate::GivenUp
}

/// Returns how a name waits.
pub(crate) fn waiting(debt: &Debt) -> Fate {
    if debt.given_up.is_some() || debt.certainty == Certainty::Offered {
        Fate::Late
    } else {
        Fate::Owed
    }
}

impl Judge<'_> {
    /// Adds the verdict on a name. Returns the index of the recipient that gets the event now, if any.
    pub(crate) fn add(
        &mut self,
        mut debt: Debt,
        is_stored: bool,
        member: Option<&Member>,
    ) -> Option<usize> {
        let stored_as = is_stored.then(|| debt.clone());
        let fate = self.fate_of(&mut debt, member);
        // A short slip must not cost a team the backlog that it had before.
        let away = member.filter(|it| it.presence == TeamPresence::Away);
        let is_since_slip = away
            .and_then(|it| it.away_since)
            .is_some_and(|since| since <= self.accepted_at);
        let gives_way = fate == Fate::GivenUp || is_since_slip || planted!(FullTeamGivesWay);
        self.judgement.verdicts.push(Verdict {
            debt,
            fate,
            stored_as,
            gives_way,
        });
        let (served, recipient) = member?.turn?;
        (served == fate).then_some(recipient)
    }

    fn fate_of(&mut self, debt: &mut Debt, member: Option<&Member>) -> Fate {
        if debt.given_up == Some(Cause::NamespaceGone) {
            return Fate::GivenUp;
        }
        let Some(member) = member else {
            return give_up(debt, Cause::Away);
        };
        if member.is_namespace_deleted {
            return if debt.is_tentative() {
                Fate::NotMeant
            } else {
                Fate::Waived
            };
        }
        // Another Namespace has its name, as after a restore. Its team may miss the event, so the owner must hear of it.
        if !member.owns(debt) {
            return give_up(debt, Cause::NamespaceGone);
        }
        if debt.certainty != Certainty::Chosen && Some(self.accepted_at) < member.created_at {
            return Fate::NotMeant;
        }
        debt.namespace = debt.namespace.or(member.debt.namespace);
        if debt.certainty == Certainty::Applicant {
            debt.certainty = member.debt.certainty;
        }
        match member.presence {
            TeamPresence::Unknown => waiting(debt),
            TeamPresence::Present => self.fate_when_present(debt, member),
            TeamPresence::Away | TeamPresence::Lapsed => self.fate_when_absent(debt, member),
        }
    }

    fn fate_when_present(&mut self, debt: &mut Debt, member: &Member) -> Fate {
        // A `when` that is undone before the team has room costs it nothing.
        let has_turn =
            matches!(member.turn, Some((Fate::Owed, _))) && !planted!(HandoverSkipsConsent);
        if debt.state() == TeamState::Owed && !has_turn {
            return Fate::Owed;
        }
        match (self.ask(member), debt.certainty) {
            (Some(_), Certainty::Offered) => Fate::NotMeant,
            (Some(true), _) => {
                debt.certainty = Certainty::Chosen;
                waiting(debt)
            }
            (Some(false), Certainty::Chosen) => give_up(debt, Cause::WhenDenies),
            (Some(false), _) => Fate::NotMeant,
            (None, _) => {
                if debt.is_tentative() {
                    debt.certainty = Certainty::Unsure;
                }
                give_up(debt, Cause::WhenFailed)
            }
        }
    }

    fn fate_when_absent(&mut self, debt: &mut Debt, member: &Member) -> Fate {
        if self.judgement.is_new {
            match self.ask(member) {
                Some(true) => debt.certainty = Certainty::Chosen,
                Some(false) => return Fate::NotMeant,
                None => {}
            }
        }
        if member.presence == TeamPresence::Away && waiting(debt) == Fate::Owed {
            return Fate::Owed;
        }
        give_up(debt, debt.given_up.unwrap_or(Cause::Away))
    }

    /// Returns the answer of the owner's `when`, if it has one.
    fn ask(&mut self, member: &Member) -> Option<bool> {
        let namespace = member.namespace.as_ref()?;
        let passes = self
            .filter
            .as_ref()
            .map(|it| it.passes(&namespace.variable));
        match passes.unwrap_or(Ok(true)) {
            Ok(passes) => Some(passes),
            Err(why) => {
                let team = &member.debt.team;
                let message = || {
                    format!("subscribers.when failed for {team}, which hasn't got the event: {why}")
                };
                self.judgement.failure.get_or_insert_with(message);
                planted!(FailingWhenPasses).then_some(true)
            }
        }
    }
}

impl Verdict {
    pub(crate) const fn is_open(&self) -> bool {
        !matches!(self.fate, Fate::Stored | Fate::NotMeant | Fate::Waived)
    }

    pub(crate) fn lane(&self) -> Option<Lane> {
        Lane::of(self.fate, &self.debt.team)
    }
}

impl Judgement {
    /// Returns the names of the teams that lack the event.
    pub(crate) fn open(&self) -> impl Iterator<Item = &Verdict> {
        self.verdicts.iter().filter(|it| it.is_open())
    }

    pub(crate) fn is_settled(&self) -> bool {
        self.open().next().is_none() && !self.has_unreadable_names
    }

    pub(crate) fn needs_amendment(&self) -> bool {
        let mut verdicts = self.verdicts.iter();
        verdicts.any(|it| it.stored_as.as_ref() != it.is_open().then_some(&it.debt))
    }

    /// Gives up the teams that are away.
    pub(crate) fn give_way(&mut self) {
        for verdict in self.verdicts.iter_mut().filter(|it| it.is_open()) {
            verdict.debt.given_up.get_or_insert(Cause::Away);
            verdict.fate = Fate::GivenUp;
        }
    }

    /// Returns the teams whose state the history doesn't have yet.
    pub(crate) fn changes(&self, is_dropped: bool) -> BTreeMap<TeamState, Vec<String>> {
        let mut changes = BTreeMap::<_, Vec<_>>::new();
        for verdict in &self.verdicts {
            let earlier = verdict.stored_as.as_ref().map(Debt::state);
            let state = match verdict.fate {
                Fate::Stored => TeamState::Stored,
                Fate::NotMeant if earlier.is_none() => continue,
                Fate::NotMeant => TeamState::NotMeant,
                Fate::Waived => TeamState::NamespaceGone,
                _ if is_dropped => TeamState::Dropped,
                Fate::Owed | Fate::Late | Fate::GivenUp => verdict.debt.state(),
            };
            if earlier != Some(state) {
                changes
                    .entry(state)
                    .or_default()
                    .push(verdict.debt.team.to_string());
            }
        }
        changes
    }
}
