//! Shows how full each Ingestor's share of the journal is, and whose dead letters were evicted or have lost their
//! namespace: in statuses, metrics and the log.

mod letters;
mod orphans;

use std::{
    cmp::Reverse,
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use prometheus::{
    GaugeVec, Opts,
    core::{Collector, Desc},
    proto::MetricFamily,
};
use tracing::warn;

pub(crate) use self::orphans::KnownNamespaces;
use self::{letters::LetterReview, orphans::Orphan};
use super::{Error, Surroundings, facts::StatusTable, journals::OpenJournal};
use api::decision::Identity;
use base::{IngestorUid, Millis, QueueId, time::Clock};
use journal::{
    Journal, Tally,
    changes::{ChangeSet, Cursor},
    forward::ForwardQueues,
};
use ops::{
    kube::trouble::LogThrottle,
    metrics::{INGESTOR, to_f64},
};
use outbound::forward::{IngestorTable as _, Orphaned};
use reports::facts::{FactSource as _, JournalUsage};

const REVIEW_EVERY: Duration = Duration::from_secs(1);

/// Time for which an Ingestor is `Degraded` after an eviction of its ids, as long as the alert fires.
const EVICTED_IDS_SHOWN_MS: i64 = 60 * 60 * 1_000;

/// Part of a share from which the Ingestor is `Degraded`, and below which that ends. The gap prevents flapping.
const HALF_FULL_FROM: f64 = 0.5;
const HALF_FULL_UNTIL: f64 = 0.45;

/// Maximum number of Ingestors in each metric, and the part of its share that one must use to have a series.
const MAX_SERIES: usize = 100;
const MIN_SHOWN_RATIO: f64 = 0.01;

#[derive(Clone)]
struct UsageReader {
    journal: Arc<dyn Journal>,
    queues: Arc<dyn ForwardQueues>,
    statuses: Arc<StatusTable>,
    namespaces: KnownNamespaces,
    /// As of the last review.
    orphans: Arc<parking_lot::Mutex<Vec<Orphan>>>,
    descriptions: [GaugeVec; 5],
}

pub(super) fn start(journal: &OpenJournal, process: &Surroundings<'_>) -> Result<(), Error> {
    let queues = process.journal.forward_queues();
    let reader = UsageReader {
        journal: Arc::clone(&process.journal),
        queues,
        statuses: Arc::clone(&journal.statuses),
        namespaces: journal.pools.namespaces.clone(),
        orphans: Arc::default(),
        descriptions: empty_gauges()?,
    };
    process.registry.register(Box::new(reader.clone()))?;
    let (clock, stop) = (Arc::clone(&process.clock), process.tasks.token());
    process.tasks.spawn("gateway-journal-usage", async move {
        stop.run_until_cancelled(reader.report(&*clock)).await;
    });
    Ok(())
}

impl UsageReader {
    fn all_tallies(&self) -> Vec<(IngestorUid, Tally)> {
        let mut tallies = self.journal.tallies();
        tallies.extend(self.queues.tallies());
        tallies
    }

    /// Returns the counts of all Ingestors and queues that can have waiting events: they had some at `cursor`, or have
    /// changed since. Advances the cursor.
    fn active_tallies(
        &self,
        cursor: &mut Cursor,
        had_events: impl Iterator<Item = IngestorUid>,
    ) -> Vec<(IngestorUid, Tally)> {
        let (next, changed) = self.queues.changed_since(*cursor);
        *cursor = next;
        let ChangeSet::These(changed) = changed else {
            return self.all_tallies();
        };
        let active: HashSet<_> = had_events.chain(changed).collect();
        let mut tallies = Vec::new();
        for ingestor in &active {
            tallies.push((ingestor.clone(), self.journal.tally(ingestor)));
            tallies.extend(self.queues.tallies_of(ingestor));
        }
        tallies
    }

    /// Returns the used part of the share of each Ingestor with waiting or failed events, and one of its queues that has some.
    /// The journal may know a deleted Ingestor's name only by that.
    ///
    /// Queues with `whenFull: DropOldest` never fill the share, so the part is that of the room which they leave.
    fn share_ratios(
        &self,
        mut tallies: Vec<(IngestorUid, Tally)>,
    ) -> HashMap<IngestorUid, (f64, IngestorUid)> {
        tallies.retain(|(queue, tally)| {
            tally.backlog > 0 || tally.dead_lettered > 0 && self.journal.share(queue).used > 0
        });
        let mut waiting: HashMap<IngestorUid, (u64, IngestorUid)> = HashMap::new();
        for (queue, tally) in tallies {
            let is_dropping = self
                .statuses
                .entry_policy(&queue)
                .dropping_entries
                .is_some();
            let parts = queue.split_forward_queue();
            let ingestor = parts.map_or_else(|| queue.clone(), |(ingestor, _)| ingestor);
            let (droppable_bytes, _) = waiting.entry(ingestor).or_insert((0, queue));
            *droppable_bytes += if is_dropping { tally.backlog_bytes } else { 0 };
        }
        let ratio = |(ingestor, (droppable_bytes, queue))| {
            let share = self.journal.share(&queue);
            let [used, limit] =
                [share.used, share.limit].map(|it| it.saturating_sub(droppable_bytes));
            (ingestor, (to_f64(used) / to_f64(limit.max(1)), queue))
        };
        waiting.into_iter().map(ratio).collect()
    }

    fn owner_of(&self, queue: &QueueId) -> Option<Identity> {
        Identity::in_spec(&self.queues.spec(queue)?)
    }

    async fn report(&self, clock: &dyn Clock) -> ! {
        let mut before: HashMap<IngestorUid, JournalUsage> = HashMap::new();
        let (mut letters, mut failure_log) = (LetterReview::new(clock), LogThrottle::default());
        let (mut cursor, mut ratios) = (Cursor::default(), HashMap::new());
        loop {
            let mut usages: HashMap<IngestorUid, JournalUsage> = HashMap::new();
            ratios = self.share_ratios(self.active_tallies(&mut cursor, ratios.into_keys()));
            for (ingestor, &(ratio, _)) in &ratios {
                let was_half_full = before.get(ingestor).is_some_and(|it| it.is_share_half_full);
                if ratio >= HALF_FULL_FROM || (was_half_full && ratio >= HALF_FULL_UNTIL) {
                    usages
                        .entry(ingestor.clone())
                        .or_default()
                        .is_share_half_full = true;
                }
            }
            letters.review(self, &mut usages).await;
            let since = Millis(clock.now().0.saturating_sub(EVICTED_IDS_SHOWN_MS));
            for ingestor in self.queues.evicted_ids_since(since) {
                usages.entry(ingestor).or_default().forgets_ids = true;
            }
            before.clone_from(&usages);
            self.statuses.set_journal_usages(usages);
            if let Err(error) = self.queues.save_letter_counts().await
                && failure_log.should_log((), clock.instant())
            {
                warn!(%error, "the counts of removed dead letters can't be stored; trying again");
            }
            tokio::time::sleep(REVIEW_EVERY).await;
        }
    }

    /// Counts the dead letters of deleted Ingestors whose namespace has another UID now, as after a restore. No
    /// status shows them, because they may be another team's. Those of Observations have an empty `destination`.
    fn count_letters_of_replaced_namespaces(&self, gauges: &GaugeVec) {
        let mut orphans = self.queues.letter_counts();
        orphans.retain(|(queue, counts)| {
            let parts = queue.split_forward_queue();
            let ingestor = parts.as_ref().map_or(queue, |(ingestor, _)| ingestor);
            counts.unreplayed > 0 && self.statuses.facts(ingestor).is_none()
        });
        if orphans.is_empty() {
            return;
        }
        let ingestors = self.statuses.all().into_iter();
        let namespace_uids: HashMap<_, _> = ingestors
            .filter_map(|(ingestor, _)| self.owner_of(&ingestor))
            .map(|owner| (owner.namespace, owner.namespace_uid))
            .collect();
        orphans.sort_by_key(|(_, counts)| Reverse(counts.unreplayed));
        let replaced = orphans.iter().filter_map(|(queue, counts)| {
            let owner = self.owner_of(queue)?;
            let is_replaced = *namespace_uids.get(&owner.namespace)? != owner.namespace_uid;
            is_replaced.then_some((owner.namespace, queue, counts.unreplayed))
        });
        for (namespace, queue, count) in replaced.take(MAX_SERIES) {
            let destination = queue.split_forward_queue().map_or("", |(_, name)| name);
            let gauge = gauges.with_label_values(&[namespace.as_str(), destination]);
            gauge.add(to_f64(count));
        }
    }

    fn count_unhandled_letters(&self, gauges: &GaugeVec) {
        let [observations, destinations] =
            ["observations", "destinations"].map(|it| gauges.with_label_values(&[it]));
        for (queue, counts) in self.queues.letter_counts() {
            let gauge = match queue.split_forward_queue() {
                Some(_) => &destinations,
                None => &observations,
            };
            if self.statuses.entry_policy(&queue).orphaned != Some(Orphaned::WithoutNamespace) {
                gauge.add(to_f64(counts.unhandled));
            }
        }
    }

    /// Gives series to the queues with the highest values.
    fn set_highest(&self, gauges: &GaugeVec, mut values: Vec<(f64, IngestorUid)>) {
        values.sort_by(|(one, _), (other, _)| other.total_cmp(one));
        for (value, queue) in values.into_iter().take(MAX_SERIES) {
            if let Some(owner) = self.owner_of(&queue) {
                // A deleted Ingestor and its successor have the same labels.
                let gauge = gauges.with_label_values(&[owner.namespace, owner.name]);
                gauge.set(gauge.get().max(value));
            }
        }
    }
}

fn empty_gauges() -> prometheus::Result<[GaugeVec; 5]> {
    let gauges = |name, help| GaugeVec::new(Opts::new(name, help), &["namespace", INGESTOR]);
    Ok([
        gauges(
            "journal_share_used_ratio",
            "Used part of the journal's share, of the 100 fullest Ingestors. At 1, senders get 429",
        )?,
        gauges(
            "journal_dead_letter_evicted_timestamp_seconds",
            "When an unhandled dead letter was last deleted, for lack of room or for its age, of the 100 latest Ingestors",
        )?,
        GaugeVec::new(
            Opts::new(
                "journal_replaced_namespace_dead_letters",
                "Dead letters of a namespace that was deleted and created again, of the 100 queues with the most",
            ),
            &["namespace", "destination"],
        )?,
        GaugeVec::new(
            Opts::new(
                "journal_unhandled_dead_letters",
                "Dead letters that nobody has retried or cancelled, without expired ones and those of deleted namespaces, by output: observations or destinations",
            ),
            &["output"],
        )?,
        GaugeVec::new(
            Opts::new(
                "journal_orphaned_dead_letters",
                "Unhandled dead letters of an Ingestor that was deleted or renamed, of the 100 with the most. overdue: one is a week old",
            ),
            &["namespace", INGESTOR, "overdue"],
        )?,
    ])
}

impl Collector for UsageReader {
    fn desc(&self) -> Vec<&Desc> {
        self.descriptions.iter().flat_map(Collector::desc).collect()
    }

    fn collect(&self) -> Vec<MetricFamily> {
        let Ok([shares, evictions, replaced, unhandled, orphaned]) = empty_gauges() else {
            return Vec::new();
        };
        let ratios = self.share_ratios(self.all_tallies()).into_values();
        self.set_highest(
            &shares,
            ratios
                .filter(|(ratio, _)| *ratio >= MIN_SHOWN_RATIO)
                .collect(),
        );
        let evicted = self
            .queues
            .letter_counts()
            .into_iter()
            .filter_map(|(ingestor, counts)| {
                let seconds = counts.evicted?.last_at.0.unsigned_abs() / 1_000;
                Some((to_f64(seconds), ingestor))
            });
        self.set_highest(&evictions, evicted.collect());
        self.count_letters_of_replaced_namespaces(&replaced);
        self.count_unhandled_letters(&unhandled);
        for orphan in self.orphans.lock().iter().take(MAX_SERIES) {
            let (
                Identity {
                    namespace, name, ..
                },
                overdue,
            ) = (&orphan.owner, orphan.is_overdue.to_string());
            let gauge = orphaned.with_label_values(&[namespace, name, &overdue]);
            gauge.add(to_f64(orphan.unhandled));
        }
        [shares, evictions, replaced, unhandled, orphaned]
            .iter()
            .flat_map(Collector::collect)
            .collect()
    }
}
