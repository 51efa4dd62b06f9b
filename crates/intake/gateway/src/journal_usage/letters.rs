//! Adds what a journal knows of dead letters to the usage of their Ingestors, and tells of those that it has deleted.

use std::collections::HashMap;

use tracing::warn;

use super::{UsageReader, orphans::Orphans};
use api::ingestor::forward_reasons::EVENTS_DROPPED;
use base::{IngestorUid, Millis, QueueId, letter_kind::WEEK, time::Clock};
use journal::forward::{LetterCounts, RemovedLetters};
use ops::kube::trouble::LogThrottle;
use outbound::forward::IngestorTable as _;
use reports::facts::{ForwardProblem, JournalUsage};

pub(super) struct LetterReview<'a> {
    clock: &'a dyn Clock,
    started_at: Millis,
    /// Number of deleted dead letters that was last told of, by Ingestor or queue.
    told: HashMap<QueueId, u64>,
    log: LogThrottle<()>,
    orphans: Orphans,
}

pub(super) fn ingestor_of(queue: &QueueId) -> IngestorUid {
    let parts = queue.split_forward_queue();
    parts.map_or_else(|| queue.clone(), |(ingestor, _)| ingestor)
}

pub(super) fn is_overdue(counts: &LetterCounts, now: Millis) -> bool {
    counts
        .unhandled_since
        .is_some_and(|at| now.since(at) >= WEEK)
}

impl<'a> LetterReview<'a> {
    pub(super) fn new(clock: &'a dyn Clock) -> Self {
        Self {
            clock,
            started_at: clock.now(),
            told: HashMap::new(),
            log: LogThrottle::default(),
            orphans: Orphans::default(),
        }
    }

    pub(super) async fn review(
        &mut self,
        reader: &UsageReader,
        usages: &mut HashMap<IngestorUid, JournalUsage>,
    ) {
        let (all, now) = (reader.queues.letter_counts(), self.clock.now());
        let told = std::mem::take(&mut self.told);
        let mut share_bytes = HashMap::<_, u64>::new();
        for (queue, counts) in all
            .iter()
            .filter(|(_, it)| it.unreplayed > 0 || it.evicted.is_some())
        {
            let ingestor = ingestor_of(queue);
            let usage = usages.entry(ingestor.clone()).or_default();
            if counts.unreplayed > 0 {
                let of_mapping = if ingestor == *queue {
                    counts.unhandled
                } else {
                    0
                };
                usage.dead_letters += counts.unreplayed;
                usage.unhandled_mapping_letters += of_mapping;
                usage.has_overdue_letters |= is_overdue(counts, now);
            }
            // Those of a queue with `whenFull: DropOldest` give way, so they never fill the share.
            if counts.share_bytes > 0
                && reader
                    .statuses
                    .entry_policy(queue)
                    .dropping_entries
                    .is_none()
            {
                let bytes = share_bytes.entry(ingestor).or_default();
                *bytes += counts.share_bytes;
                let tenths = *bytes * 10 / reader.journal.share(queue).limit.max(1);
                usage.letter_share_tenths = u32::try_from(tenths).unwrap_or(u32::MAX);
            }
            if let Some(lost) = counts.evicted {
                usage.evicted_dead_letters += lost.count;
                usage.last_evicted_at = usage.last_evicted_at.max(Some(lost.last_at));
                if lost.last_at >= self.started_at && told.get(queue) != Some(&lost.count) {
                    self.tell_of_loss(reader, queue, lost);
                }
                self.told.insert(queue.clone(), lost.count);
            }
        }
        self.orphans.review(reader, &all, usages, now).await;
    }

    fn tell_of_loss(&mut self, reader: &UsageReader, queue: &QueueId, lost: RemovedLetters) {
        if let Some((_, name)) = queue.split_forward_queue() {
            let problem = ForwardProblem {
                reason: EVENTS_DROPPED.to_owned(),
                message: format!(
                    "the oldest dead letters of the Destination {name} were deleted before anybody handled them, and status.destinations counts them as dropped. Usually its `when` fails on many events: `zen-fabric get events --failed` shows why. The other causes are whenFull: DropOldest and --journal-letter-age"
                ),
            };
            reader.statuses.record_forward_problem(queue, problem);
        }
        if self.log.should_log((), self.clock.instant()) {
            let owner = reader.owner_of(queue).map(|it| (it.namespace, it.name));
            let (namespace, name) = owner.unwrap_or_default();
            warn!(%namespace, ingestor = %name, total = lost.count, "unhandled dead letters were deleted, for lack of room or for their age");
        }
    }
}
