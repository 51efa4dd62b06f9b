//! Tells a team's erasure whether publishers still have earlier events for it. No answer depends on their content.

use std::{collections::BTreeMap, time::Duration};

use crate::{Board, Name, batch::first_in, lanes::Spans, snapshot::Snapshot};
use admin::sessions::Scope;
use base::{Millis, QueueId};
use decide::forward::owed::{Cause, Debt, NamespaceHash, debts_of};
use journal::{Journal, forward::ForwardQueues};

/// A team that isn't behind gets its events within so many pauses.
const POLLS: u32 = 40;
const POLL_PAUSE: Duration = Duration::from_millis(50);

/// Number of dead letters that are listed at once.
const LETTER_BATCH: usize = 128;

impl Snapshot {
    fn has_team_in(&self, scope: &Scope) -> bool {
        self.roster.teams.iter().any(|(name, team)| {
            let is_same = team
                .namespace_uid
                .as_ref()
                .is_none_or(|it| *it == scope.namespace_uid);
            *name.namespace == *scope.namespace && is_same && !team.is_gone
        })
    }

    /// Returns where the events are that name a team of the namespace, or are yet to be judged for one.
    fn spans_for(&self, scope: &Scope, queues: &[QueueId]) -> Vec<Spans> {
        let is_own = |team: &str| *Name::parse(team).namespace == *scope.namespace;
        let own = self
            .lanes
            .0
            .iter()
            .filter(|(lane, _)| lane.team().is_some_and(|it| is_own(it)));
        let unread = self
            .has_team_in(scope)
            .then(|| Spans::behind(&self.read_up_to, queues.iter()));
        own.map(|(_, it)| it.spans.clone()).chain(unread).collect()
    }
}

fn queues_for(queues: &dyn ForwardQueues, destination: &Name) -> Vec<QueueId> {
    let log = queues.fan_out();
    let all = log.queues_for(&destination.namespace, &destination.name);
    all.into_iter().map(|(queue, _)| queue).collect()
}

impl Board {
    /// Returns whether another namespace has a waiting event from before `now`, or a dead letter, for this one.
    pub async fn owes(&self, journal: &dyn Journal, scope: &Scope, now: Millis) -> bool {
        let queues = journal.forward_queues();
        for _ in 0..POLLS {
            if !self.has_waiting(&*queues, scope, now) {
                // An event can go from the queue to the dead letters, and back by a retry.
                return self.has_letter(journal, &*queues, scope).await
                    || self.has_waiting(&*queues, scope, now);
            }
            tokio::time::sleep(POLL_PAUSE).await;
        }
        true
    }

    fn has_waiting(&self, queues: &dyn ForwardQueues, scope: &Scope, before: Millis) -> bool {
        if !self.has_started() {
            return true;
        }
        let foreign = self
            .snapshots()
            .into_iter()
            .filter(|(name, _)| *name.namespace != *scope.namespace);
        let spans = foreign.flat_map(|(name, it)| it.spans_for(scope, &queues_for(queues, &name)));
        let mut oldest = spans
            .flat_map(|it| it.0)
            .filter_map(|(queue, span)| first_in(queues, &queue, &span));
        oldest.any(|(accepted_at, _)| accepted_at <= before)
    }

    async fn has_letter(
        &self,
        journal: &dyn Journal,
        queues: &dyn ForwardQueues,
        scope: &Scope,
    ) -> bool {
        // A dead letter without names goes to the whole roster.
        let mut is_on_roster = BTreeMap::new();
        for (name, snapshot) in self.snapshots() {
            if *name.namespace != *scope.namespace {
                let shared = queues_for(queues, &name).into_iter();
                is_on_roster.extend(shared.map(|queue| (queue, snapshot.has_team_in(scope))));
            }
        }
        let hash = NamespaceHash::of(&scope.namespace_uid);
        let is_own = |debt: &Debt| {
            debt.namespace_name() == scope.namespace
                && debt.namespace.is_none_or(|it| it == hash)
                && debt.given_up != Some(Cause::NamespaceGone)
        };
        let mut after = None;
        loop {
            let shared = is_on_roster.clone();
            let is_shared = Box::new(move |queue: &QueueId| shared.contains_key(queue));
            let letters = queues
                .letters_of(is_shared, Millis(0), after, LETTER_BATCH)
                .await;
            let Some(last) = letters.last() else {
                return false;
            };
            after = Some(last.id);
            for summary in letters.iter().filter(|it| !it.replayed) {
                let letter = journal.letter(summary.id).await;
                let is_owed = match letter.and_then(|it| debts_of(&it.event)) {
                    Some(Ok(debts)) => debts.iter().any(is_own),
                    Some(Err(_)) | None => is_on_roster.get(&summary.ingestor) == Some(&true),
                };
                if is_owed {
                    return true;
                }
            }
        }
    }
}
