//! Moves the names of a publisher's events: those of the teams that can take them here, while the others stay.

use std::collections::BTreeMap;

use crate::{
    batch::{Batch, MAX_BYTES, SourceQueue},
    plan::Stay,
};
use base::{Event, LogId, Millis, Origin, Position};
use decide::forward::owed::{Cause, Certainty, Debt, NamespaceHash};
use fan_out::{Name, Roster};
use journal::{SubscriptionError, port::Log as _};

/// A subscriber as the source's events name it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Team {
    pub(crate) name: Name,
    pub(crate) namespace: Option<NamespaceHash>,
    pub(crate) is_gone: bool,
}

#[derive(Debug)]
pub(crate) struct Account {
    /// Its Namespace here, or why its names stay.
    pub(crate) target: Result<Option<NamespaceHash>, Stay>,
    /// Number of events that were promised to it.
    pub(crate) events: u64,
    /// Time of the earliest event that has a place in its order.
    pub(crate) first_at: Option<Millis>,
}

/// The names in the queues of one publisher and Destination.
#[derive(Debug, Default)]
pub(crate) struct SharedQueues {
    pub(crate) rosters: BTreeMap<LogId, Roster>,
    pub(crate) teams: BTreeMap<Team, Account>,
    /// Number of waiting events of which nothing more moves.
    pub(crate) staying: u64,
}

/// The names of one event.
#[derive(Default)]
pub(crate) struct Split {
    pub(crate) moving: Vec<Debt>,
    pub(crate) staying: Vec<Debt>,
}

impl Team {
    fn of(debt: &Debt) -> Self {
        Self {
            name: Name::parse(&debt.team),
            namespace: debt.namespace,
            is_gone: debt.given_up == Some(Cause::NamespaceGone),
        }
    }
}

/// Says where a team's names move.
pub(crate) trait Targets: Fn(&Team) -> Result<Option<NamespaceHash>, Stay> + Sync {}
impl<F: Fn(&Team) -> Result<Option<NamespaceHash>, Stay> + Sync> Targets for F {}

impl SharedQueues {
    fn debts(&self, log: LogId, event: &Event, position: Position) -> Option<Vec<Debt>> {
        let none = Roster::default();
        let mut debts = self
            .rosters
            .get(&log)
            .unwrap_or(&none)
            .debts(event, position)?
            .ok()?;
        // Only the source's `when` could say that one of these lacks the event.
        debts.retain(|it| it.certainty != Certainty::Offered);
        Some(debts)
    }

    /// Reads all waiting events, so that the plan names each team whose events stay.
    pub(crate) async fn survey(
        &mut self,
        source: &SourceQueue,
        target_of: &impl Targets,
    ) -> Result<(), SubscriptionError> {
        let mut source = source.clone();
        let log = source.journal.wal.log();
        loop {
            let positions = Batch::oldest(std::slice::from_ref(&source), MAX_BYTES).positions();
            let Some(last) = positions.last() else {
                return Ok(());
            };
            source.after = Some(*last);
            let events = source.journal.queues.read(&source.id, &positions).await?;
            for (position, event) in positions.into_iter().zip(events) {
                let Some(event) = event.map(|it| it.event) else {
                    continue;
                };
                self.count(log, &event, position, target_of);
                let split = self.split(log, &event, position);
                self.staying += u64::from(split.is_some_and(|it| it.leaves_source_unchanged()));
            }
        }
    }

    pub(crate) fn count(
        &mut self,
        log: LogId,
        event: &Event,
        position: Position,
        target_of: &impl Targets,
    ) {
        for debt in self.debts(log, event, position).into_iter().flatten() {
            let account = self.teams.entry(Team::of(&debt));
            let account = account.or_insert_with_key(|team| Account {
                target: target_of(team),
                events: 0,
                first_at: None,
            });
            account.events += u64::from(!debt.is_tentative());
            if debt.given_up.is_none() && matches!(event.origin, Origin::Request) {
                let first_at = account.first_at.get_or_insert(event.accepted_at);
                *first_at = event.accepted_at.min(*first_at);
            }
        }
    }

    /// `None`: the event moves as it is. Unreadable names then make a dead letter here.
    pub(crate) fn split(&self, log: LogId, event: &Event, position: Position) -> Option<Split> {
        let mut split = Split::default();
        for debt in self.debts(log, event, position)? {
            match self.teams.get(&Team::of(&debt)).map(|it| &it.target) {
                Some(Ok(namespace)) => split.moving.push(Debt {
                    namespace: *namespace,
                    ..debt
                }),
                _ if debt.is_tentative() => {}
                Some(Err(_)) | None => split.staying.push(debt),
            }
        }
        Some(split)
    }
}

impl Split {
    pub(crate) const fn leaves_source_unchanged(&self) -> bool {
        self.moving.is_empty() && !self.staying.is_empty()
    }
}
