//! Finds the events of a selection in an Ingestor's files, a bounded part at a time.

mod candidates;
mod plan;
mod scan;
mod turns;

use std::{collections::HashMap, fmt::Display, sync::Arc, time::Duration};

use self::scan::Damage;
pub use self::turns::SearchTurns;
pub(crate) use self::{candidates::Candidates, scan::scan, turns::Turn};
use crate::{
    Detail, History, KeptEvent, OFF_MESSAGE, Refusal,
    event::to_timestamp,
    filter::{Filter, has_delivery},
};
use admin::{
    history::{Outcome, Progress, Selection},
    sessions::Scope,
};
use api::decision::Identity;
use base::{IngestorUid, Millis};

/// Maximum number of events in one answer.
pub(crate) const MAX_EVENTS: usize = 256;

/// Number of events whose outcomes are looked up at once. Each time costs a pass over their files of attempts.
const MAX_CANDIDATES: usize = 1_024;

/// Bytes of bodies after which an answer takes no further event.
pub(crate) const MAX_BYTES: usize = 4 * 1_024 * 1_024;

/// Time after which a search answers with what it has, and lets another one run. The admin port allows 10 s.
pub(crate) const TIME_SLICE: Duration = Duration::from_secs(1);

/// A part of a selection's events.
#[derive(Debug, Default)]
pub struct Found {
    pub events: Vec<KeptEvent>,
    pub progress: Progress,
}

/// Where a search goes on, in which direction, and how much it may return.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Step {
    pub(crate) is_newest_first: bool,
    /// Position of the last event that the previous step has looked at.
    pub(crate) cursor: Option<u64>,
    pub(crate) max_events: usize,
    pub(crate) max_bytes: usize,
}

impl History {
    /// Returns the next events of a selection, the newest first. `cursor` is `progress.next` of the previous call.
    pub async fn search(
        &self,
        selection: &Selection,
        cursor: Option<u64>,
        limit: Option<usize>,
    ) -> Result<Found, Refusal> {
        let ingestor = self.find_ingestor(None, &selection.ingestor)?;
        self.search_within(None, &ingestor, selection, cursor, limit)
            .await
    }

    /// Searches as [`Self::search`] does, in what `scope` may see. `None`: in everything.
    pub(crate) async fn search_within(
        &self,
        scope: Option<&Scope>,
        ingestor: &(Identity, Duration),
        selection: &Selection,
        cursor: Option<u64>,
        limit: Option<usize>,
    ) -> Result<Found, Refusal> {
        let step = Step {
            is_newest_first: true,
            cursor,
            max_events: limit.map_or(MAX_EVENTS, |limit| limit.min(MAX_EVENTS)),
            max_bytes: MAX_BYTES,
        };
        self.select(scope, ingestor, selection, None, step).await
    }

    /// Returns the Ingestor with the name `namespace/name`, and its `keepFor`.
    pub(crate) fn find_ingestor(
        &self,
        scope: Option<&Scope>,
        name: &str,
    ) -> Result<(Identity, Duration), Refusal> {
        let why_incomplete = self.gateway.ingestors.why_incomplete();
        let found = self.histories(scope).remove(name);
        found.ok_or_else(|| self.why_no_history(name, why_incomplete.as_ref()))
    }

    /// Returns the Ingestors with a history that `scope` may see, and their `keepFor`, by `namespace/name`.
    pub(crate) fn histories(&self, scope: Option<&Scope>) -> HashMap<String, (Identity, Duration)> {
        let find = |(queue, _): (IngestorUid, _)| {
            let uid = queue
                .history_owner()
                .filter(|_| self.options.max_bytes > 0)?;
            let owner = self.owner_within(scope, &queue)?;
            let keep_for = self.gateway.ingestors.facts(&uid)?.keep_for?;
            Some((
                format!("{}/{}", owner.namespace, owner.name),
                (owner, keep_for),
            ))
        };
        self.gateway
            .queues
            .tallies()
            .into_iter()
            .filter_map(find)
            .collect()
    }

    /// `why_incomplete` must be from before the search for the Ingestor.
    pub(crate) fn why_no_history(
        &self,
        name: &str,
        why_incomplete: Option<&impl Display>,
    ) -> Refusal {
        if self.options.max_bytes == 0 {
            return Refusal::NotFound(OFF_MESSAGE.to_owned());
        }
        if let Some(why) = why_incomplete {
            return Refusal::Unavailable(format!("cannot read the history of {name}: {why}"));
        }
        Refusal::NotFound(format!(
            "there is no Ingestor {name} with spec.output.keepFor: check NAMESPACE/NAME, or set that field to keep events from now on"
        ))
    }

    /// Returns the next events of a selection. Its `outcome` is that at `destination`, or else at any.
    pub(crate) async fn select(
        &self,
        scope: Option<&Scope>,
        ingestor: &(Identity, Duration),
        selection: &Selection,
        destination: Option<&str>,
        step: Step,
    ) -> Result<Found, Refusal> {
        let destination = destination
            .filter(|_| selection.outcome.is_some())
            .or(selection.destination.as_deref());
        if selection.outcome.is_none() && destination.is_none() {
            return self.read(scope, ingestor, selection, None, step).await;
        }
        let deadline = self.gateway.clock.instant() + TIME_SLICE;
        let mut next = step;
        if selection.outcome.is_some() {
            next.max_events = MAX_CANDIDATES;
        }
        let mut searched = 0;
        loop {
            let mut found = self
                .read(scope, ingestor, selection, destination, next)
                .await?;
            searched += found.progress.searched;
            found.progress.searched = searched;
            self.keep_first_with(
                &mut found,
                step.max_events.max(1),
                destination,
                selection.outcome,
            )
            .await;
            let progress = &found.progress;
            let has_warning =
                !progress.damage.is_empty() || progress.failures > 0 || progress.unsearched > 0;
            let has_news = has_warning || !found.events.is_empty();
            if has_news || progress.next.is_none() || self.gateway.clock.instant() >= deadline {
                return Ok(found);
            }
            next.cursor = progress.next;
        }
    }

    /// Leaves the first `count` events that have a delivery with this Destination and outcome.
    async fn keep_first_with(
        &self,
        found: &mut Found,
        count: usize,
        destination: Option<&str>,
        outcome: Option<Outcome>,
    ) {
        // Looking outcomes up costs more than reading, and often the first events all match, as in a failed batch.
        let rest = found.events.split_off(count.min(found.events.len()));
        let mut has_more = false;
        for events in [std::mem::take(&mut found.events), rest] {
            if found.events.len() == count {
                has_more = !events.is_empty();
                break;
            }
            let deliveries = self.deliveries(&events, Detail::Outcome).await;
            let pairs = events.into_iter().zip(deliveries);
            let matching = pairs.filter(|(_, all)| has_delivery(all, destination, outcome));
            found.events.extend(matching.map(|(event, _)| event));
        }
        if has_more || found.events.len() > count {
            found.events.truncate(count);
            let last = found.events.last();
            found.progress.next = last.map(|it| it.id.position.0);
            found.progress.reached = last.map(|it| to_timestamp(it.event.accepted_at));
        }
    }

    /// Returns the next events of a selection that may have its outcome.
    async fn read(
        &self,
        scope: Option<&Scope>,
        (ingestor, keep_for): &(Identity, Duration),
        selection: &Selection,
        destination: Option<&str>,
        step: Step,
    ) -> Result<Found, Refusal> {
        let (uid, clock) = (
            IngestorUid(ingestor.uid.as_str().into()),
            Arc::clone(&self.gateway.clock),
        );
        let oldest_shown = if scope.is_some_and(|it| it.is_for_erasure) {
            Millis(0)
        } else {
            clock.now().minus(*keep_for)
        };
        let filter =
            Filter::new(selection, self.gateway.journal.log(), oldest_shown)?.within(scope);
        let unsearched = match step.cursor {
            None => self.catch_up(&[&uid]).await.into_iter().sum(),
            Some(_) => 0,
        };
        let outcome = selection.outcome.filter(|_| !filter.is_for_erasure);
        let candidates = self.candidates(&uid, outcome, destination).await;
        let mut turn = self.options.search_turns.wait().await;
        let store = Arc::clone(&self.store);
        // The thread keeps the turn, since it runs on if the caller goes away.
        let searching = base::blocking::run(move || {
            let snapshot = store.lock().snapshot(&uid);
            let (folder, files) =
                snapshot.map_err(|why| format!("the history's folder can't be used: {why}"))?;
            let (mut found, damage) = scan(
                &folder,
                files,
                &filter,
                candidates.as_ref(),
                step,
                (&mut turn, &*clock),
            );
            let (mut store, now) = (store.lock(), clock.now());
            found.progress.unsearched = unsearched;
            found.progress.complete_since = to_timestamp(store.complete_since(&uid, now));
            for Damage { message, file } in damage {
                // A file may have expired or made room during the search, which `complete_since` says.
                if store.note_damage(&uid, &file, message.clone(), now) {
                    found.progress.damage.push(message);
                }
            }
            Ok(found)
        });
        let found = searching.await.map_err(|error| error.to_string()).flatten();
        found.map_err(Refusal::Unavailable)
    }
}
