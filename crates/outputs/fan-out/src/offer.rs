//! Offers one batch to teams: judges its events, and stores them for those whose turn it is.

use std::{collections::BTreeMap, sync::Arc};

use futures::future::join_all;
use tokio::{sync::Mutex, task::JoinError};

use crate::{
    FanOut, Inlet, Roster,
    batch::Read,
    lanes::Lane,
    verdict::{Fate, Judge, Judgement, Member},
};
use base::{Group, Millis, locks::FairLock, planted};
use decide::forward::{
    LARGE_BODY, SharedEvent, SharingCondition,
    owed::{Debt, debts_of},
};
use journal::{AppendError, CompressedBody, wal::COMMIT_SHARE_BYTES};

/// A team whose turn it is.
pub(crate) struct Recipient {
    pub(crate) lane: Lane,
    pub(crate) inlet: Arc<dyn Inlet>,
    handovers: Vec<Handover>,
    groups: Vec<Group>,
    /// Number of its `handovers` that are durable.
    pub(crate) stored: usize,
    /// Why the next one isn't, and the size of that write.
    pub(crate) refusal: Option<(AppendError, u64)>,
}

/// One event for one recipient, by indexes.
struct Handover {
    event: usize,
    verdict: usize,
    groups: std::ops::Range<usize>,
}

#[derive(Default)]
pub(crate) struct Offer {
    pub(crate) events: Vec<Option<Read>>,
    /// One for each event. `None`: it has left, or is about to.
    pub(crate) judgements: Vec<Option<Judgement>>,
    pub(crate) members: BTreeMap<Arc<str>, Member>,
    pub(crate) recipients: Vec<Recipient>,
    pub(crate) when: Option<SharingCondition>,
    /// True in the first turn of its events. In later ones, an event without names only waits for its mark.
    pub(crate) is_first_turn: bool,
    /// The file with the cursors of release 0.4.0, until its events have names.
    pub(crate) inherited: Option<Arc<Roster>>,
}

impl Recipient {
    pub(crate) const fn new(lane: Lane, inlet: Arc<dyn Inlet>) -> Self {
        Self {
            lane,
            inlet,
            handovers: Vec::new(),
            groups: Vec::new(),
            stored: 0,
            refusal: None,
        }
    }

    /// Returns the index of the first event that it has had no room for.
    pub(crate) fn first_refused(&self) -> Option<usize> {
        self.handovers.get(self.stored).map(|it| it.event)
    }

    /// Only one recipient of a batch waits for room in the commit, by `line`, so that other Destinations get turns.
    async fn store(&mut self, events: &[Option<Read>], fan_out: &FanOut, line: &Mutex<()>) {
        if self.groups.is_empty() {
            return;
        }
        let bytes: usize = self.groups.iter().map(Group::bytes).sum();
        let permits = u32::try_from(bytes.min(COMMIT_SHARE_BYTES)).unwrap_or(u32::MAX);
        let first_in_line = line.lock().await;
        let _staged = fan_out.staged.acquire_many(permits).await;
        drop(first_in_line);
        let reads = self
            .handovers
            .iter()
            .filter_map(|it| events.get(it.event)?.as_ref());
        let compressed: Vec<CompressedBody> =
            reads.filter_map(|it| it.compressed.clone()).collect();
        let stored = fan_out.log.append_groups(&self.groups, &compressed).await;

        let refused_bytes = self
            .groups
            .get(stored.records.len())
            .map_or(0, Group::bytes);
        self.refusal = stored.refusal.map(|error| (error, refused_bytes as u64));
        for Handover { event, groups, .. } in &self.handovers {
            let Some(records) = stored.records.get(groups.clone()) else {
                break;
            };
            self.stored += 1;
            if let Some(Some(record)) = records.last()
                && let Some(Some(read)) = events.get(*event)
                && let Some(writes) = self.groups.get(groups.clone())
            {
                self.inlet.note_stored(&read.copy, writes, *record);
            }
        }
    }
}

impl Offer {
    /// Judges the events, and makes the recipients' writes. A large event waits for a turn of its own, in which the
    /// publisher's `namespace` competes with other Destinations.
    pub(crate) async fn judge(
        mut self,
        now: Millis,
        turns: &FairLock,
        namespace: &str,
    ) -> Result<Self, JoinError> {
        let is_large = |read: &Option<Read>| {
            read.as_ref()
                .is_some_and(|it| it.copy.body.len() > LARGE_BODY)
        };
        while self.judgements.len() < self.events.len() {
            let first = self.judgements.len();
            let rest = self.events.iter().skip(first);
            let (count, turn) = match rest.take_while(|it| !is_large(it)).count() {
                0 => (1, Some(turns.lock(namespace).await)),
                small => (small, None),
            };
            let judging = base::blocking::run(move || {
                let _turn = turn;
                for index in first..first + count {
                    let judgement = self.judge_event(index, now);
                    self.judgements.push(judgement);
                }
                self
            });
            self = judging.await?;
        }
        Ok(self)
    }

    fn judge_event(&mut self, index: usize, now: Millis) -> Option<Judgement> {
        let read = self.events.get(index)?.as_ref()?;
        let mut judgement = Judgement::default();
        let stored = debts_of(&read.copy).filter(|names| match names {
            Ok(_) => !(self.is_first_turn && planted!(NamedEventIsJudgedAgain)),
            Err(_) => !planted!(UnreadableNamesMeanAll),
        });
        let is_stored = stored.is_some();
        let debts = match stored {
            Some(names) => {
                judgement.has_unreadable_names = names.is_err();
                names.unwrap_or_default()
            }
            None if !self.is_first_turn => return None,
            None if let Some(debts) = self.inherited_debts(read) => debts,
            None => {
                judgement.is_new = true;
                let meant = self
                    .members
                    .values()
                    .filter(|it| it.was_on_roster(read.copy.accepted_at));
                meant.map(|it| it.debt.clone()).collect()
            }
        };

        let mut event = SharedEvent::new(&read.copy, read.record);
        let mut judge = Judge {
            filter: self.when.as_ref().map(|it| it.for_event(&event)),
            accepted_at: read.copy.accepted_at,
            judgement,
        };
        if let Some(at) = read.replay_time {
            event.replay_at(at, read.record);
        }
        for (verdict, debt) in debts.into_iter().enumerate() {
            let member = self.members.get(&debt.team);
            let recipient = judge.add(debt, is_stored, member);
            if let Some(team) = recipient.and_then(|it| self.recipients.get_mut(it)) {
                let start = team.groups.len();
                team.groups.extend(team.inlet.groups(&event, now));
                team.handovers.push(Handover {
                    event: index,
                    verdict,
                    groups: start..team.groups.len(),
                });
            }
        }
        Some(judge.judgement)
    }

    fn inherited_debts(&self, read: &Read) -> Option<Vec<Debt>> {
        self.inherited
            .as_ref()?
            .debts_by_cursors(&read.copy.ingestor, read.record.position)
    }

    /// Returns the index of the first event for which the volume has had no room.
    pub(crate) fn first_without_space(&self) -> Option<usize> {
        let all = self.recipients.iter();
        let refused = all.filter(|it| matches!(it.refusal, Some((AppendError::NoSpace, _))));
        refused.filter_map(Recipient::first_refused).min()
    }

    /// Stores the recipients' copies. Only a durable one settles its name.
    pub(crate) async fn store(&mut self, fan_out: &FanOut) {
        let line = Mutex::default();
        let stores = self
            .recipients
            .iter_mut()
            .map(|it| it.store(&self.events, fan_out, &line));
        join_all(stores).await;
        for team in &self.recipients {
            let count = if planted!(NameGoesBeforeCopy) {
                usize::MAX
            } else {
                team.stored
            };
            for handover in team.handovers.iter().take(count) {
                if let Some(Some(judgement)) = self.judgements.get_mut(handover.event)
                    && let Some(verdict) = judgement.verdicts.get_mut(handover.verdict)
                {
                    verdict.fate = Fate::Stored;
                }
            }
        }
    }
}
