//! Finds the events of a selection in an Ingestor's files, a bounded part at a time.

use std::{collections::HashMap, fmt::Display, io, sync::Arc, time::Duration};

use crate::{
    Detail, History, KeptEvent, OFF_MESSAGE, Refusal,
    attempts::resent_as,
    event::to_timestamp,
    filter::{Filter, overlap},
    store::{FileView, Folder},
};
use api::decision::Identity;
use base::{IngestorUid, Millis, Position, RecordId, time::Clock};
use ops::{
    admin::history::{Delivery, Progress, Selection},
    kube::sessions::Scope,
};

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

/// Events that a file should have and lacks.
#[derive(Debug)]
pub(crate) struct Damage {
    pub(crate) message: String,
    file: FileView,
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
        let Some(outcome) = selection.outcome else {
            return self.read(scope, ingestor, selection, step).await;
        };
        let is_wanted = |it: &Delivery| {
            it.outcome == outcome && destination.is_none_or(|name| name == it.destination)
        };
        let deadline = self.gateway.clock.instant() + TIME_SLICE;
        let mut next = Step {
            max_events: MAX_CANDIDATES,
            ..step
        };
        loop {
            let mut found = self.read(scope, ingestor, selection, next).await?;
            let mut deliveries = self
                .deliveries(&found.events, Detail::Outcome)
                .await
                .into_iter();
            found.events.retain(|_| {
                deliveries
                    .next()
                    .is_some_and(|all| all.iter().any(is_wanted))
            });
            if found.events.len() > step.max_events.max(1) {
                found.events.truncate(step.max_events.max(1));
                found.progress.next = found.events.last().map(|last| last.id.position.0);
            }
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

    /// Returns the next events of a selection, whatever their outcome.
    async fn read(
        &self,
        scope: Option<&Scope>,
        (ingestor, keep_for): &(Identity, Duration),
        selection: &Selection,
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
        let turn = Arc::clone(&self.search_turn).lock_owned().await;
        let store = Arc::clone(&self.store);
        let searching = base::blocking::run(move || {
            // The thread keeps the turn, since it runs on if the caller goes away.
            let _turn = turn;
            let snapshot = store.lock().snapshot(&uid);
            let (folder, files) =
                snapshot.map_err(|why| format!("the history's folder can't be used: {why}"))?;
            let (mut found, damage) = scan(&folder, files, &filter, step, &*clock);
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

/// Reads files, which come oldest first, until the step is full or its time is over.
pub(crate) fn scan(
    folder: &Folder,
    mut files: Vec<FileView>,
    filter: &Filter,
    step: Step,
    clock: &dyn Clock,
) -> (Found, Vec<Damage>) {
    let remaining = match step.cursor {
        None => Position(0)..Position(u64::MAX),
        Some(cursor) if step.is_newest_first => Position(0)..Position(cursor),
        Some(cursor) => Position(cursor.saturating_add(1))..Position(u64::MAX),
    };
    files.retain(|file| overlap(&file.positions, &remaining) && filter.may_match_in(file));
    if step.is_newest_first {
        files.reverse();
    }
    let deadline = clock.instant() + TIME_SLICE;
    let (mut found, mut damage, mut bytes) = (Found::default(), Vec::new(), 0);
    let mut last_seen = None;
    for file in files {
        let content = match read_file(folder, &file) {
            Ok(content) => content,
            Err(error) => {
                damage.push(Damage::new(
                    &file,
                    file.count,
                    &format!("can't be read: {error}"),
                ));
                continue;
            }
        };
        let mut entries = folder.codec.decode(&content);
        entries.retain(|entry| file.positions.contains(&entry.position));
        if let missing @ 1.. = file.count.saturating_sub(entries.len() as u64) {
            damage.push(Damage::new(
                &file,
                missing,
                "is damaged, or a write to it has failed",
            ));
        }
        entries.retain(|it| remaining.contains(&it.position) && filter.may_match_at(it.position));
        if step.is_newest_first {
            entries.reverse();
        }
        let resent = filter
            .webhook_id_text()
            .map(|text| resent_as(folder, &file, text))
            .unwrap_or_default();
        for entry in entries {
            let is_full =
                found.events.len() >= step.max_events || bytes >= step.max_bytes.min(MAX_BYTES);
            if last_seen.is_some() && (is_full || clock.instant() >= deadline) {
                found.progress.next = last_seen;
                return (found, damage);
            }
            last_seen = Some(entry.position.0);
            let (log, position) = (filter.log, entry.position);
            let event = entry.event();
            let event = event.map(|copy| KeptEvent::from_copy(RecordId { log, position }, copy));
            let accepted_at = event.as_ref().map(|it| to_timestamp(it.event.accepted_at));
            found.progress.reached = accepted_at.or(found.progress.reached);
            if let Some(event) = event.filter(|it| filter.matches(it, &resent, &mut found.progress))
            {
                bytes += event.size();
                found.events.push(event);
            }
        }
    }
    (found, damage)
}

fn read_file(folder: &Folder, file: &FileView) -> io::Result<Vec<u8>> {
    let opened = folder.disk.open(&file.name)?;
    let mut content = vec![0; usize::try_from(file.len).map_err(io::Error::other)?];
    let len = opened.read_at(0, &mut content)?;
    content.truncate(len);
    Ok(content)
}

impl Damage {
    fn new(file: &FileView, missing: u64, fault: &str) -> Self {
        let (from, until) = (to_timestamp(file.from), to_timestamp(file.end));
        let (name, count) = (&file.name, file.count);
        Self {
            message: format!(
                "{missing} of {count} events from {from} to {until} are missing: the file history/{name} {fault}"
            ),
            file: file.clone(),
        }
    }
}
