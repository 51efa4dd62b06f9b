//! Asks the journal which events can be waiting or failed, so that a search judges no others.

use std::ops::RangeInclusive;

use crate::History;
use admin::history::{OBSERVATIONS, Outcome};
use api::DecisionSpec;
use base::{IngestorUid, Millis, QueueId};

/// Number of waiting events beyond which all events are candidates. Their times take 8 MiB.
const MAX_WAITING: usize = 1 << 20;

#[derive(Debug, Default)]
pub(crate) struct Candidates {
    /// Times of acceptance, sorted. Replays, resends and moved copies keep theirs.
    pub(crate) times: Vec<Millis>,
    /// Set if attempts can show further events as failed: the lines that aren't in the files yet.
    pub(crate) unwritten_attempts: Option<Vec<u8>>,
}

impl Candidates {
    pub(super) fn has_time_within(&self, times: &RangeInclusive<Millis>) -> bool {
        let index = self.times.partition_point(|it| it < times.start());
        self.times.get(index).is_some_and(|it| times.contains(it))
    }
}

impl History {
    /// It must be called before the files are listed. `None`: any event can have the outcome.
    pub(super) async fn candidates(
        &self,
        uid: &IngestorUid,
        outcome: Option<Outcome>,
        destination: Option<&str>,
    ) -> Option<Candidates> {
        let outcome = outcome.filter(|it| matches!(it, Outcome::Waiting | Outcome::Failed))?;
        let reader = uid.clone();
        let keepers = self
            .with_store(move |store| store.keepers_of(&reader))
            .await?;
        let queues = self.queues_of(&keepers, destination);
        let mut candidates = Candidates::default();
        if outcome == Outcome::Waiting {
            let other = self.moves_to.lock().upgrade();
            for history in [self].into_iter().chain(other.as_deref()) {
                for queue in &queues {
                    let limit = MAX_WAITING - candidates.times.len();
                    candidates
                        .times
                        .extend(history.gateway.queues.waiting_times(queue, limit)?);
                }
            }
        } else {
            if keepers
                .iter()
                .any(|it| queues.contains(it) && self.may_fail_by_mapping(it))
            {
                return None;
            }
            let letters = self.gateway.queues.unreplayed_letters(&queues);
            candidates
                .times
                .extend(letters.into_iter().map(|(accepted_at, _)| accepted_at));
            candidates.unwritten_attempts = Some(
                keepers
                    .iter()
                    .flat_map(|it| self.attempts.unwritten(it))
                    .collect(),
            );
        }
        candidates.times.sort_unstable();
        Some(candidates)
    }

    /// An Ingestor's own queue is that of its Observations.
    fn queues_of(&self, ingestors: &[IngestorUid], destination: Option<&str>) -> Vec<QueueId> {
        let is_wanted = |name: &str| destination.is_none_or(|it| it == name);
        let is_own = |queue: &QueueId| {
            let parts = queue
                .split_forward_queue()
                .filter(|_| queue.history_owner().is_none());
            parts.is_some_and(|(uid, name)| ingestors.contains(&uid) && is_wanted(name))
        };
        let forward = self
            .gateway
            .queues
            .tallies()
            .into_iter()
            .map(|(queue, _)| queue);
        let own = ingestors.iter().filter(|_| is_wanted(OBSERVATIONS));
        forward.filter(is_own).chain(own.cloned()).collect()
    }

    /// Such a failure leaves no trace once its dead letter is gone.
    fn may_fail_by_mapping(&self, uid: &IngestorUid) -> bool {
        let journal = &self.gateway.journal;
        let tally = journal.tally(uid);
        let spec = || serde_json::from_str::<DecisionSpec>(&journal.spec_in_force(uid)?.text).ok();
        tally.filtered + tally.dead_lettered > 0 && spec().is_some_and(|it| it.makes_observations())
    }
}
