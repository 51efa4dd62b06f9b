//! Offers one batch to teams: finds out who wants which event, and stores it for those whose turn it is.

use std::sync::Arc;

use tokio::{sync::Mutex, task::JoinError};

use crate::{FanOut, Inlet, Name, Namespace, batch::Read};
use base::{
    Millis,
    locks::FairLock,
    mistakes::{Mistake, is_planted},
};
use decide::forward::{LARGE_BODY, SharedEvent, SharingCondition, SharingFilter};
use journal::{
    AppendError,
    fan_out::{Cursors, Group},
    wal::COMMIT_SHARE_BYTES,
};

/// A team whose turn it is.
pub(crate) struct Recipient {
    pub(crate) name: Name,
    pub(crate) namespace: Option<Arc<Namespace>>,
    /// `None`: it can't take events now, and falls behind at the first that it wants.
    pub(crate) inlet: Option<Arc<dyn Inlet>>,
    /// The index of each event that it wants, with the number of `groups` up to that event's last.
    wanted: Vec<(usize, usize)>,
    groups: Vec<Group>,
}

/// A team whose turn it isn't.
pub(crate) struct Bystander {
    pub(crate) name: Name,
    pub(crate) namespace: Option<Arc<Namespace>>,
    /// `None`: it isn't behind, so it has had its offer.
    pub(crate) cursors: Option<Cursors>,
}

/// What becomes of an event in the publisher's queue.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// A team lacks it, or it has left already.
    Stays,
    Sent,
    /// The owner's `when` has failed, with this message.
    Failed(String),
}

/// The first event that a recipient wants and doesn't have.
pub(crate) struct Shortfall {
    pub(crate) index: usize,
    /// The journal's refusal, and the size of that write.
    pub(crate) refusal: Option<(AppendError, u64)>,
}

pub(crate) struct Offer {
    pub(crate) events: Vec<Option<Read>>,
    pub(crate) recipients: Vec<Recipient>,
    pub(crate) bystanders: Vec<Bystander>,
}

/// Asks the owner's `when` about one event, and remembers its first failure.
struct Judge<'a> {
    filter: Option<SharingFilter<'a>>,
    accepted_at: Millis,
    failure: Option<String>,
}

impl Judge<'_> {
    fn is_wanted_by(&mut self, team: &Name, namespace: Option<&Namespace>) -> bool {
        let Some(namespace) = namespace else {
            return true;
        };
        if self.accepted_at < namespace.created_at {
            return false;
        }
        let passes = self
            .filter
            .as_ref()
            .map(|it| it.passes(&namespace.variable));
        passes.unwrap_or(Ok(true)).unwrap_or_else(|why| {
            let message =
                || format!("subscribers.when failed for {team}, which hasn't got the event: {why}");
            self.failure.get_or_insert_with(message);
            is_planted(Mistake::FailingWhenPasses)
        })
    }
}

impl Recipient {
    pub(crate) fn new(
        name: Name,
        namespace: Option<Arc<Namespace>>,
        inlet: Option<Arc<dyn Inlet>>,
    ) -> Self {
        Self {
            inlet: inlet.filter(|_| namespace.is_some()),
            name,
            namespace,
            wanted: Vec::new(),
            groups: Vec::new(),
        }
    }

    /// Returns the indexes of the events from `index` on that it wants.
    pub(crate) fn wanted_from(&self, index: usize) -> impl Iterator<Item = usize> {
        let wanted = self.wanted.iter().map(|(wanted, _)| *wanted);
        wanted.filter(move |it| *it >= index)
    }

    /// Only one recipient of a batch waits for room in the commit, by `line`, so that other Destinations get turns.
    pub(crate) async fn store(
        &self,
        events: &[Option<Read>],
        fan_out: &FanOut,
        line: &Mutex<()>,
    ) -> Option<Shortfall> {
        let (first, _) = *self.wanted.first()?;
        let Some(inlet) = &self.inlet else {
            return Some(Shortfall {
                index: first,
                refusal: None,
            });
        };
        let bytes: usize = self.groups.iter().map(Group::bytes).sum();
        let permits = u32::try_from(bytes.min(COMMIT_SHARE_BYTES)).unwrap_or(u32::MAX);
        let first_in_line = line.lock().await;
        let _staged = fan_out.staged.acquire_many(permits).await;
        drop(first_in_line);
        let stored = fan_out.log.append_groups(&self.groups).await;
        let mut start = 0;
        for (index, end) in self.wanted.iter().copied() {
            if end > stored.records.len() {
                let refused = self
                    .groups
                    .get(stored.records.len())
                    .map_or(0, Group::bytes);
                let refusal = stored.refusal.map(|error| (error, refused as u64));
                return Some(Shortfall { index, refusal });
            }
            let last = end.saturating_sub(1);
            if let (Some(Some(read)), Some(writes), Some(Some(record))) = (
                events.get(index),
                self.groups.get(start..end),
                stored.records.get(last),
            ) {
                inlet.note_stored(&read.copy, writes, *record);
            }
            start = end;
        }
        None
    }
}

impl Offer {
    /// Makes the recipients' writes, and returns each event's fate if all of those succeed. A large event waits for a
    /// turn of its own, in which the publisher's `namespace` competes with other Destinations.
    pub(crate) async fn decide(
        mut self,
        when: Option<SharingCondition>,
        now: Millis,
        turns: &FairLock,
        namespace: &str,
    ) -> Result<(Vec<Fate>, Self), JoinError> {
        let is_large = |read: &Option<Read>| {
            read.as_ref()
                .is_some_and(|it| it.copy.body.len() > LARGE_BODY)
        };
        let mut fates = Vec::new();
        while fates.len() < self.events.len() {
            let first = fates.len();
            let rest = self.events.iter().skip(first);
            let (count, turn) = match rest.take_while(|it| !is_large(it)).count() {
                0 => (1, Some(turns.lock(namespace).await)),
                small => (small, None),
            };
            let when = when.clone();
            let deciding = base::blocking::run(move || {
                let _turn = turn;
                fates.extend(self.decide_some(first, count, when.as_ref(), now));
                (fates, self)
            });
            (fates, self) = deciding.await?;
        }
        Ok((fates, self))
    }

    fn decide_some(
        &mut self,
        first: usize,
        count: usize,
        when: Option<&SharingCondition>,
        now: Millis,
    ) -> Vec<Fate> {
        let mut fates = Vec::new();
        for (index, read) in self.events.iter().enumerate().skip(first).take(count) {
            let Some(read) = read else {
                fates.push(Fate::Stays);
                continue;
            };
            let mut event = SharedEvent::new(&read.copy, read.record);
            let mut judge = Judge {
                filter: when.map(|it| it.for_event(&event)),
                accepted_at: read.copy.accepted_at,
                failure: None,
            };
            if let Some(at) = read.replay_time {
                event.set_time(at);
            }
            for team in &mut self.recipients {
                if judge.is_wanted_by(&team.name, team.namespace.as_deref()) {
                    team.groups
                        .extend(team.inlet.iter().flat_map(|it| it.groups(&event, now)));
                    team.wanted.push((index, team.groups.len()));
                }
            }
            fates.push(fate_among(&self.bystanders, read, judge));
        }
        fates
    }
}

fn fate_among(bystanders: &[Bystander], read: &Read, mut judge: Judge<'_>) -> Fate {
    let has_had_offer = |team: &&Bystander| {
        let cursors = team.cursors.as_ref();
        cursors.is_none_or(|it| it.get(&read.copy.ingestor) >= Some(&read.record.position))
    };
    let mut is_wanted =
        |team: &Bystander| judge.is_wanted_by(&team.name, team.namespace.as_deref());
    let mut behind = bystanders.iter().filter(|it| !has_had_offer(it));
    if behind.any(&mut is_wanted) && !is_planted(Mistake::SentDespiteTeamBehind) {
        return Fate::Stays;
    }
    // The event was held, so nobody remembers whether `when` has failed for the others.
    for team in bystanders.iter().filter(has_had_offer) {
        is_wanted(team);
    }
    judge.failure.map_or(Fate::Sent, Fate::Failed)
}
