//! Sends the event counts and states of a gateway's Ingestors to all watching cores. Each core gets only what has
//! changed since the last message to it, and all share one copy in memory.

mod change_tracker;

use std::{
    collections::HashMap,
    sync::Arc,
    time::{Duration, Instant},
};

use self::change_tracker::{ChangeTracker, WatcherPosition};
use super::{super::split, Outbox, shared_ticks};
use crate::{codec, pb};
use base::{
    IngestorUid,
    time::{Clock as _, SystemClock},
};
use journal::Tally;
use parking_lot::Mutex;
use reports::{NewsCursor, Source, facts::IngestorState};

/// How often changed event counts and states of Ingestors are sent to each watching core.
const UPDATE_INTERVAL: Duration = Duration::from_millis(200);

/// For so many Ingestors whose counts an update has, one of the next updates is left out. A core computes their
/// statuses anew after each, but writes counts only every few seconds.
const COUNTS_PER_SKIPPED_UPDATE: usize = 6;

/// Two such pauses fit into the 1.5 s for which a drained gateway stays, so cores get its last counts and states.
const MAX_SKIPPED_UPDATES: usize = 2;

#[derive(Debug)]
pub(super) struct StateFeed {
    journal: Arc<dyn Source>,
    started_at: Instant,
    cache: Mutex<CachedStates>,
}

/// Event counts and states of all Ingestors, as the gateway's journal last gave them.
#[derive(Debug, Default)]
struct CachedStates {
    /// Time after which the journal is asked for newer values. `None`: at once.
    fresh_until: Option<tokio::time::Instant>,
    cursor: NewsCursor,
    tallies: ChangeTracker<Tally>,
    facts: ChangeTracker<IngestorState>,
}

/// Event counts and states of Ingestors that one core has already received.
#[derive(Debug, Default)]
struct Watcher {
    tallies: WatcherPosition,
    facts: WatcherPosition,
}

impl StateFeed {
    pub(super) fn new(journal: Arc<dyn Source>) -> Self {
        Self {
            journal,
            started_at: SystemClock.instant(),
            cache: Mutex::default(),
        }
    }

    /// Sends a core the event counts and states of all Ingestors, and then their changes, until the core is gone or the
    /// journal is replaced. An update is one or more `pb::Standing` messages; the last is marked `complete`.
    pub(super) async fn send_updates(
        &self,
        outbox: &Outbox<pb::Standing>,
    ) -> Result<(), tonic::Status> {
        let journal_id = self.journal.log();
        let mut ticks = shared_ticks(self.started_at, UPDATE_INTERVAL);
        // The first tick has the time of the origin, by which any cache would look fresh.
        self.cache.lock().fresh_until = None;
        let (mut watcher, mut is_first) = (Watcher::default(), true);
        loop {
            let now = ticks.tick().await;
            if self.journal.log() != journal_id {
                return Err(tonic::Status::unavailable("the log is another one now"));
            }
            let mut messages = self.take_unsent_messages(now, &mut watcher);
            // The first update has all counts, whether or not they change.
            let skipped = if is_first || crate::is_off('d') {
                0
            } else {
                updates_to_skip_after(&messages)
            };
            // The first update is sent even if it is empty, and has the name of the gateway's Pod.
            if std::mem::take(&mut is_first) {
                if messages.is_empty() {
                    messages.push(pb::Standing::default());
                }
                if let (Some(message), Some(pod)) = (messages.first_mut(), self.journal.gateway()) {
                    pod.as_ref().clone_into(&mut message.gateway);
                }
            }
            if let Some(last) = messages.last_mut() {
                last.complete = true;
            }
            for mut message in messages {
                message.log = journal_id.0;
                outbox.send(message).await?;
            }
            for _ in 0..skipped {
                ticks.tick().await;
            }
        }
    }

    /// Returns messages (`pb::Standing`) with the changed event counts (`tally`) and states (`facts`) of Ingestors that
    /// a watching core has not been sent yet, and marks these changes as sent.
    fn take_unsent_messages(
        &self,
        now: tokio::time::Instant,
        watcher: &mut Watcher,
    ) -> Vec<pb::Standing> {
        let mut cache = self.cache.lock();
        if cache.fresh_until.is_none_or(|fresh| fresh <= now) {
            cache.refresh(&*self.journal);
            // Other watchers reuse this snapshot for half an interval.
            cache.fresh_until = Some(now + UPDATE_INTERVAL / 2);
        }
        let CachedStates { tallies, facts, .. } = &mut *cache;
        let (tallies, removed_tallies) = tallies.take_unsent(&mut watcher.tallies);
        let (facts, removed_facts) = facts.take_unsent(&mut watcher.facts);
        let mut updates: HashMap<&IngestorUid, pb::Ingestor> = HashMap::new();
        for (uid, tally) in tallies {
            update_for(&mut updates, uid).tally = Some(codec::from_tally(tally));
        }
        for (uid, facts) in facts {
            update_for(&mut updates, uid).facts = Some(codec::from_facts(facts));
        }
        to_messages(updates.into_values(), removed_tallies, removed_facts)
    }
}

impl CachedStates {
    /// Updates the cached event counts and states of Ingestors with the journal's changes (`news`) since the last call.
    /// The result's `heard` is the cursor for the next call.
    fn refresh(&mut self, journal: &dyn Source) {
        let changes = journal.news(self.cursor);
        self.cursor = changes.heard;
        self.tallies.update(changes.tallies, || journal.tallies());
        self.facts.update(changes.facts, || journal.all_facts());
    }
}

fn updates_to_skip_after(messages: &[pb::Standing]) -> usize {
    let ingestors = messages.iter().flat_map(|it| &it.ingestors);
    let counts = ingestors.filter(|it| it.tally.is_some()).count();
    (counts / COUNTS_PER_SKIPPED_UPDATE).min(MAX_SKIPPED_UPDATES)
}

/// Packs an update into messages (`pb::Standing`) of limited size: the changed Ingestors, those whose event counts were
/// removed (`without_tally`), and those whose state was removed (`without_facts`).
fn to_messages(
    changed: impl Iterator<Item = pb::Ingestor>,
    without_tally: Vec<IngestorUid>,
    without_facts: Vec<IngestorUid>,
) -> Vec<pb::Standing> {
    let changed = split::split_by_size(changed, prost::Message::encoded_len);
    let changed = changed.into_iter().map(|ingestors| pb::Standing {
        ingestors,
        ..pb::Standing::default()
    });
    let without_tally = split::split_uids(without_tally);
    let without_tally = without_tally.into_iter().map(|uids| pb::Standing {
        without_tally: uids,
        ..pb::Standing::default()
    });
    let without_facts = split::split_uids(without_facts);
    let without_facts = without_facts.into_iter().map(|uids| pb::Standing {
        without_facts: uids,
        ..pb::Standing::default()
    });
    changed.chain(without_tally).chain(without_facts).collect()
}

/// Returns the pending update for an Ingestor. Inserts one without event counts or state if there is none.
fn update_for<'a, 'b>(
    updates: &'a mut HashMap<&'b IngestorUid, pb::Ingestor>,
    uid: &'b IngestorUid,
) -> &'a mut pb::Ingestor {
    updates.entry(uid).or_insert_with(|| pb::Ingestor {
        uid: uid.0.as_ref().to_owned(),
        tally: None,
        facts: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_many_changed_counts_delay_the_next_update_and_not_for_long() {
        let skipped = |count, tally: Option<Tally>| {
            let ingestor = |_| pb::Ingestor {
                tally: tally.as_ref().map(codec::from_tally),
                ..pb::Ingestor::default()
            };
            updates_to_skip_after(&to_messages(
                (0..count).map(ingestor),
                Vec::new(),
                Vec::new(),
            ))
        };
        let with_counts = [5, 6, 12, 10_000].map(|count| skipped(count, Some(Tally::default())));
        assert_eq!(with_counts, [0, 1, 2, 2]);
        assert_eq!(skipped(10_000, None), 0);
    }
}
