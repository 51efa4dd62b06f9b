//! Builds one summary from its files, without the store's lock. Its calls block.

use std::{
    collections::{HashMap, HashSet},
    hash::{BuildHasher as _, RandomState},
    io,
    sync::Arc,
};

use memchr::memmem::Finder;

use super::{AttemptHints, FileSummary, Hash, Hasher, Hashes, Shape, Stripe, Summary};
use crate::{
    KeptEvent,
    attempts::{read_lines, webhook_id_in},
    names::SummaryName,
    store::{FileView, Folder, Reuse, StoredSummary},
};
use api::decision::Identity;
use base::{LogId, Millis, RecordId, planted};
use decide::forward::webhook_id;
use delivery::attempts::{AttemptLine, accepted_at_of, stored_event_id};
use journal::wal::history::Entry;

pub(crate) struct Job {
    pub(crate) folder: Folder,
    pub(crate) shape: Shape,
    pub(crate) name: SummaryName,
    pub(crate) ingestor: Identity,
    pub(crate) files: Vec<FileView>,
    /// The summary that this replaces, of which only the attempts are outdated.
    pub(crate) earlier: Option<Arc<StoredSummary>>,
}

/// The `webhook-id`s that the stripes of one file have, each with its event's time, as hashes too long to collide.
#[derive(Default)]
struct FirstIds {
    state: RandomState,
    hashes: HashSet<u64>,
}

impl FirstIds {
    fn insert(&mut self, accepted_at: Millis, id: &str) {
        self.hashes.insert(self.state.hash_one((accepted_at.0, id)));
    }

    fn contains(&self, accepted_at: Millis, id: &str) -> bool {
        self.hashes
            .contains(&self.state.hash_one((accepted_at.0, id)))
    }
}

impl Job {
    pub(super) fn prefetched(self) -> Self {
        if self.earlier.is_none() {
            let events = self.files.iter().map(|it| (&*it.name, 0..it.len));
            let companions = self.files.iter().filter_map(FileView::own_companion);
            let parts: Vec<_> = events
                .chain(companions.map(|it| (&*it.name, 0..it.len)))
                .collect();
            self.folder.disk.prefetch(&parts);
        }
        self
    }

    pub(crate) fn run(&self) -> io::Result<Summary> {
        let earlier = self
            .earlier
            .as_ref()
            .and_then(|it| self.folder.read_summary(it));
        let mut files = Vec::new();
        let longest = self.files.iter().map(|it| it.len).max().unwrap_or(0);
        let mut buffer = Vec::with_capacity(usize::try_from(longest).map_err(io::Error::other)?);
        for file in &self.files {
            let mut first_ids = FirstIds::default();
            let known = earlier
                .iter()
                .flat_map(|it| &it.files)
                .find(|it| it.describes(file));
            let mut summary = known
                .cloned()
                .unwrap_or_else(|| self.summarize_events(file, &mut first_ids, &mut buffer));
            self.add_attempts(file, &first_ids, &mut summary.attempts)?;
            files.push(summary);
        }
        // Companions are created without a sync.
        self.folder.disk.sync_dir()?;
        Ok(Summary { files })
    }

    fn summarize_events(
        &self,
        file: &FileView,
        first_ids: &mut FirstIds,
        buffer: &mut Vec<u8>,
    ) -> FileSummary {
        let mut summary = FileSummary {
            position: file.positions.start.0,
            len: file.len,
            count: file.count,
            ..FileSummary::default()
        };
        let content = self
            .folder
            .read_into(&file.name, 0..file.len, buffer)
            .unwrap_or_default();
        let mut entries = self.folder.codec.decode(content);
        entries.retain(|it| file.positions.contains(&it.position));
        if (entries.len() as u64) < file.count && !planted!(DamagedFileIsCovered) {
            return summary;
        }
        let number_of = |entry: &Entry<'_>| entry.bytes().start as u64 / self.shape.stripe_bytes;
        let stripes = entries.chunk_by(|one, next| number_of(one) == number_of(next));
        let stripes: Option<_> = stripes.map(|it| self.stripe_of(it, first_ids)).collect();
        summary.stripes = stripes.unwrap_or_default();
        summary
    }

    /// `None`: an entry is damaged. Searches then read the whole file, and report that.
    fn stripe_of(&self, entries: &[Entry<'_>], first_ids: &mut FirstIds) -> Option<Stripe> {
        let first = entries.first()?;
        let last = entries.last()?;
        let mut stripe = Stripe {
            start: first.bytes().start as u64,
            end: last.bytes().end as u64,
            count: entries.len() as u64,
            first_position: first.position.0,
            last_position: last.position.0,
            earliest: i64::MAX,
            latest: i64::MIN,
            hashes: Hashes::default(),
        };
        let mut hashes = Vec::new();
        for entry in entries.iter().filter(|it| !it.is_erased()) {
            let event = entry.event()?;
            stripe.earliest = stripe.earliest.min(event.accepted_at.0);
            stripe.latest = stripe.latest.max(event.accepted_at.0);
            let id = RecordId {
                log: LogId(0),
                position: entry.position,
            };
            self.add_hashes(&KeptEvent::from_copy(id, event), first_ids, &mut hashes);
        }
        stripe.hashes = Hashes::from_iter(hashes);
        Some(stripe)
    }

    fn add_hashes(&self, kept: &KeptEvent, first_ids: &mut FirstIds, all: &mut Vec<Hash>) {
        let hasher = self.folder.hasher;
        let event = &kept.event;
        all.push(hasher.of_event_id(&event.event_id));
        let in_attempts = stored_event_id(event);
        if in_attempts.len() < event.event_id.len() && !planted!(OnlyWholeIdsAreHashed) {
            all.push(hasher.of_event_id(in_attempts));
        }
        all.extend(kept.request_id.as_deref().map(|it| hasher.of(it)));
        all.extend(kept.event_type().map(|it| hasher.of(&it)));
        for destination in &kept.destinations {
            let id = webhook_id(
                event,
                &self.ingestor.namespace,
                &self.ingestor.name,
                destination,
            );
            all.push(hasher.of(&id));
            first_ids.insert(event.accepted_at, &id);
        }
    }

    fn add_attempts(
        &self,
        file: &FileView,
        first_ids: &FirstIds,
        hints: &mut AttemptHints,
    ) -> io::Result<()> {
        let Some(companion) = file.own_companion().filter(|it| it.len != hints.len) else {
            return Ok(());
        };
        let folder = &self.folder;
        // A crash could otherwise shorten it, and other lines would take the place of those that are covered.
        if !planted!(CompanionIsUnsynced) {
            match folder.disk.open(&companion.name) {
                Ok(opened) => opened.sync()?,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
                Err(error) => return Err(error),
            }
        }
        let mut ids = hints.other_webhook_ids.as_slice().to_vec();
        read_lines(
            folder,
            &companion.name,
            hints.len..companion.len,
            Reuse::Unlikely,
            &mut |line| {
                let other = accepted_at_of(line)
                    .zip(webhook_id_in(line))
                    .filter(|(at, id)| !first_ids.contains(*at, id));
                ids.extend(other.map(|(_, id)| folder.hasher.of(id)));
            },
        )?;
        *hints = AttemptHints {
            len: companion.len,
            other_webhook_ids: Hashes::from_iter(ids),
            failed: failed_in(folder.hasher, |each| {
                read_lines(
                    folder,
                    &companion.name,
                    0..companion.len,
                    Reuse::Unlikely,
                    each,
                )
            })?,
        };
        Ok(())
    }
}

impl FileSummary {
    pub(crate) fn describes(&self, file: &FileView) -> bool {
        (self.position, self.len, self.count) == (file.positions.start.0, file.len, file.count)
    }
}

/// Returns the events that the lines which `read` passes on can show as failed, whatever other lines there are.
pub(crate) fn failed_in(
    hasher: Hasher,
    read: impl FnOnce(&mut dyn FnMut(&[u8])) -> io::Result<()>,
) -> io::Result<Hashes> {
    // Most lines are of first deliveries that have succeeded.
    let marks = [Finder::new(r#""gaveUp""#), Finder::new(r#""resent""#)];
    let state = RandomState::new();
    let mut last_runs = HashMap::new();
    let mut failed = Vec::new();
    read(&mut |line| {
        let is_marked = marks.iter().any(|it| it.find(line).is_some());
        let line = is_marked.then(|| AttemptLine::parse(line)).flatten();
        let Some(line) = line.filter(|it| it.is_final() && it.by.is_none()) else {
            return;
        };
        let event = hasher.of_event_id(&line.event_id);
        // A resend for one team says nothing about the others.
        failed.extend(line.teams.is_some().then_some(event));
        let run = (
            line.at.saturating_add_unsigned(line.millis),
            line.sent,
            event,
        );
        let delivery = state.hash_one((line.accepted_at, line.event_id, line.destination));
        let last = last_runs.entry(delivery).or_insert(run);
        *last = run.max(*last);
    })?;
    failed.extend(
        last_runs
            .into_values()
            .filter_map(|(_, was_sent, event)| (!was_sent).then_some(event)),
    );
    Ok(Hashes::from_iter(failed))
}
