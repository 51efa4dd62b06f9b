//! Decides how far a publisher and its subscribers may move, so that ordered teams keep their order.
//!
//! In one journal, a team's own events are older than those that the publisher owes it. But one gateway may have
//! begun to hold them back earlier than another. For that span, the two take turns.

use super::{Plan, Route};
use crate::GatewayJournal;
use base::Millis;
use fan_out::Name;
use journal::port::Log as _;

const NO_LIMIT: Millis = Millis(i64::MAX);

impl Plan<'_> {
    /// Returns those of the `open` routes whose turn it is, each with the time of the latest event that it may move.
    pub(super) fn next_in_line(&self, open: &[usize]) -> Vec<(usize, Millis)> {
        let routes = open
            .iter()
            .filter_map(|index| Some((*index, self.routes.get(*index)?)));
        let all = routes.clone().map(|(_, route)| route);
        let publishers: Vec<_> = all.clone().filter(|it| it.shared.is_some()).collect();
        let own = self.recovery.gateway.own_journal();
        let limit_of_team = |team: &Route| {
            let owed = publishers
                .iter()
                .filter_map(|it| it.next_time_owed_to(team));
            owed.min().unwrap_or(NO_LIMIT)
        };
        // Publishers move only while all subscribers wait for them.
        let limit_of_publishers =
            all.filter(|it| it.is_subscribers())
                .try_fold(NO_LIMIT, |limit, team| {
                    let next = team.next_time().filter(|at| *at > limit_of_team(team))?;
                    Some(limit.min(Millis(next.0 - 1)))
                });
        let limit_of = |route: &Route| match &own {
            _ if route.shared.is_some() => limit_of_publishers,
            Some(own) if self.awaits_handover(route, own) => None,
            Some(_) | None => Some(limit_of_team(route)),
        };
        let turn = |(index, route): (usize, &Route)| {
            let limit = limit_of(route)?;
            (route.next_time() <= Some(limit)).then_some((index, limit))
        };
        routes.filter_map(turn).collect()
    }

    /// Says which team holds up the `open` routes, if any.
    pub(super) fn awaited_handover(&self, open: &[usize]) -> Option<String> {
        let own = self.recovery.gateway.own_journal()?;
        let mut routes = open.iter().filter_map(|index| self.routes.get(*index));
        let team = &routes.find(|it| self.awaits_handover(it, &own))?.ingestor;
        Some(format!(
            "earlier events for the ordered subscriber {team} still wait at its publisher here. Its status says why. Repeat the command when it has taken them"
        ))
    }

    /// Returns whether events for a team have moved to their publisher here, and aren't in its queue yet.
    fn awaits_handover(&self, team: &Route, own: &GatewayJournal) -> bool {
        let log = own.wal.forward_queues().fan_out();
        let first = own
            .fan_out
            .first_event_for(&*log, &Name::parse(&team.ingestor));
        team.is_ordered && first.is_some_and(|at| at <= self.publisher_moved_at)
    }
}

impl Route {
    fn next_time(&self) -> Option<Millis> {
        let sources = self.sources.iter();
        sources
            .filter_map(|it| it.journal.queues.accepted_at_after(&it.id, it.after))
            .min()
    }

    /// Returns a time before which this publisher has nothing left for an ordered team.
    fn next_time_owed_to(&self, team: &Self) -> Option<Millis> {
        let name = team.is_ordered.then(|| Name::parse(&team.ingestor))?;
        let mut accounts = self.shared.as_ref()?.teams.iter();
        let (_, account) =
            accounts.find(|(it, account)| it.name == name && account.target.is_ok())?;
        Some(account.first_at?.max(self.next_time()?))
    }
}
