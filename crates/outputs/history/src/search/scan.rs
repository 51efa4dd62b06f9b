//! Reads the planned parts of an Ingestor's files, and judges their events. Its calls block.

use std::{
    ops::{ControlFlow, Range},
    time::{Duration, Instant},
};

use bytes::Bytes;

use super::{
    Candidates, Found, MAX_BYTES, Step, Turn,
    plan::{Planned, Planner},
};
use crate::{
    KeptEvent,
    attempts::resent_as,
    event::to_timestamp,
    filter::{Filter, Resent, overlap},
    store::{FileView, Folder, Reuse},
    summary::Stripe,
};
use base::{Position, RecordId, time::Clock};
use journal::wal::history::Entry;

/// Least time that a step has for events. If reading its first file used up a short turn, each step would pass only one.
const MIN_JUDGING_TIME: Duration = Duration::from_millis(100);

/// Events that a file should have and lacks.
#[derive(Debug)]
pub(crate) struct Damage {
    pub(crate) message: String,
    pub(super) file: FileView,
}

/// The bytes that are fetched ahead. They begin small, since most searches end in the first file.
struct Window(u64);

impl Window {
    const FIRST: Self = Self(512 << 10);
    const MAX_BYTES: u64 = 20 << 20;
    /// A scan of text reads every byte, so a larger window would only take more memory for downloads.
    const MAX_TEXT_BYTES: u64 = 8 << 20;

    fn next_bytes(&mut self) -> u64 {
        let bytes = self.0;
        self.0 = (8 * bytes).min(Self::MAX_BYTES);
        bytes
    }
}

struct Scan<'a> {
    folder: &'a Folder,
    filter: &'a Filter,
    planner: Planner<'a>,
    step: Step,
    remaining: Range<Position>,
    clock: &'a dyn Clock,
    deadline: Instant,
    /// The cursor behind all that this step has looked at.
    passed: Option<u64>,
    found: Found,
    found_bytes: usize,
    damage: Vec<Damage>,
}

/// Reads files, which come oldest first, until the step is full or its time is over.
pub(crate) fn scan(
    folder: &Folder,
    mut files: Vec<FileView>,
    filter: &Filter,
    candidates: Option<&Candidates>,
    step: Step,
    (turn, clock): (&mut Turn, &dyn Clock),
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
    let mut scan = Scan {
        folder,
        filter,
        planner: Planner::new(folder, filter, candidates, remaining.clone()),
        step,
        remaining,
        clock,
        deadline: clock.instant() + turn.time_slice(),
        passed: None,
        found: Found::default(),
        found_bytes: 0,
        damage: Vec::new(),
    };
    if scan.read_all(&files, turn).is_break() {
        scan.found.progress.next = scan.passed;
    }
    (scan.found, scan.damage)
}

impl Scan<'_> {
    fn read_all(&mut self, mut files: &[FileView], turn: &mut Turn) -> ControlFlow<()> {
        let mut planning = Window::FIRST;
        let mut reading = Window::FIRST;
        while let Some(first) = files.first() {
            self.go_on_at(first)?;
            let planned = self.planner.plan(&mut files, planning.next_bytes());
            let mut unread = planned.as_slice();
            while let Some(first) = unread.first() {
                self.go_on_at(first.file)?;
                let mut max_bytes = reading.next_bytes();
                if self.filter.scans_text() {
                    max_bytes = max_bytes.min(Window::MAX_TEXT_BYTES);
                }
                for file in self.prefetch(&mut unread, max_bytes) {
                    self.read(file, turn)?;
                }
            }
            self.passed = files.first().map(|it| self.cursor_before(it));
        }
        ControlFlow::Continue(())
    }

    const fn cursor_before(&self, file: &FileView) -> u64 {
        if self.step.is_newest_first {
            file.positions.end.0
        } else {
            file.positions.start.0.saturating_sub(1)
        }
    }

    fn is_late(&self) -> bool {
        self.passed.is_some() && self.clock.instant() >= self.deadline
    }

    /// Ends the step in front of a file if its time is over.
    fn go_on_at(&mut self, file: &FileView) -> ControlFlow<()> {
        if !self.is_late() {
            return ControlFlow::Continue(());
        }
        self.passed = Some(self.cursor_before(file));
        let reached = if self.step.is_newest_first {
            file.end
        } else {
            file.from
        };
        self.found.progress.reached = Some(to_timestamp(reached));
        ControlFlow::Break(())
    }

    /// Takes and returns the first of `planned`.
    fn prefetch<'p, 'f>(
        &self,
        planned: &mut &'p [Planned<'f>],
        max_bytes: u64,
    ) -> &'p [Planned<'f>] {
        let needs_attempts = self.filter.has_uuid || self.filter.webhook_id_text().is_some();
        let mut parts = Vec::new();
        let mut bytes = 0;
        let mut count = 0;
        while bytes < max_bytes
            && let Some(Planned { file, stripes, .. }) = planned.get(count)
        {
            match stripes {
                Some(stripes) => {
                    parts.extend(stripes.iter().map(|it| (&*file.name, it.start..it.end)));
                }
                None => parts.push((&*file.name, 0..file.len)),
            }
            // A stripe that is read mostly has a match, whose outcome is looked up next.
            if needs_attempts || stripes.is_some() {
                parts.extend(file.companions.iter().map(|it| (&*it.name, 0..it.len)));
            }
            bytes += file.len;
            count += 1;
        }
        self.folder.disk.prefetch(&parts);
        planned.split_off(..count).unwrap_or_default()
    }

    fn read(&mut self, planned: &Planned<'_>, turn: &mut Turn) -> ControlFlow<()> {
        let Self { folder, .. } = *self;
        let file = planned.file;
        // A scan of text passes each file once, and would only push out what other searches need again.
        let reuse = if self.filter.scans_text() {
            Reuse::Unlikely
        } else {
            Reuse::Likely
        };
        if let Some(stripes) = &planned.stripes {
            let read = |it: &Stripe| {
                folder
                    .read(&file.name, it.start..it.end, reuse)
                    .unwrap_or_default()
            };
            let contents: Vec<Bytes> = stripes.iter().map(read).collect();
            let entries: Vec<_> = contents
                .iter()
                .flat_map(|it| folder.codec.decode(it))
                .collect();
            // Otherwise the whole file tells how much is missing.
            if entries.len() as u64 == stripes.iter().map(|it| it.count).sum::<u64>() {
                return self.judge(planned, entries);
            }
        }
        let judged = match reuse {
            Reuse::Likely => folder
                .read(&file.name, 0..file.len, reuse)
                .map(|content| self.judge_file(planned, &content)),
            Reuse::Unlikely => folder
                .read_into(&file.name, 0..file.len, turn.buffer())
                .map(|content| self.judge_file(planned, content)),
        };
        judged.unwrap_or_else(|error| {
            let fault = format!("can't be read: {error}");
            self.damage.push(Damage::new(file, file.count, &fault));
            ControlFlow::Continue(())
        })
    }

    fn judge_file(&mut self, planned: &Planned<'_>, content: &[u8]) -> ControlFlow<()> {
        let file = planned.file;
        let mut entries = self.folder.codec.decode(content);
        entries.retain(|entry| file.positions.contains(&entry.position));
        if let missing @ 1.. = file.count.saturating_sub(entries.len() as u64) {
            self.damage.push(Damage::new(
                file,
                missing,
                "is damaged, or a write to it has failed",
            ));
        }
        self.judge(planned, entries)
    }

    fn judge(&mut self, planned: &Planned<'_>, mut entries: Vec<Entry<'_>>) -> ControlFlow<()> {
        let Self { filter, step, .. } = *self;
        entries
            .retain(|it| self.remaining.contains(&it.position) && filter.may_match_at(it.position));
        if step.is_newest_first {
            entries.reverse();
        }
        let resent = self.resent_in(planned.file);
        if self.passed.is_none() {
            self.deadline = self.deadline.max(self.clock.instant() + MIN_JUDGING_TIME);
        }
        let mut has_reported_damage = false;
        for entry in entries {
            let is_full = self.found.events.len() >= step.max_events
                || self.found_bytes >= step.max_bytes.min(MAX_BYTES);
            if self.passed.is_some() && is_full || self.is_late() {
                return ControlFlow::Break(());
            }
            self.passed = Some(entry.position.0);
            // A search by time reads the files of the minutes around it, in which most events are not wanted.
            if let Some((accepted_at, id)) = entry.time_and_id() {
                self.found.progress.reached = Some(to_timestamp(accepted_at));
                if !filter.spans(accepted_at, id)
                    || !self.planner.is_candidate(planned, accepted_at, id)
                {
                    continue;
                }
            }
            let Some(copy) = entry.event() else {
                if !entry.is_erased() && !std::mem::replace(&mut has_reported_damage, true) {
                    let fault = "has an entry that can't be decoded, and may have more";
                    self.damage.push(Damage::new(planned.file, 1, fault));
                }
                continue;
            };
            let event = KeptEvent::from_copy(
                RecordId {
                    log: filter.log,
                    position: entry.position,
                },
                copy,
            );
            if filter.matches(&event, &resent, &mut self.found.progress) {
                self.found_bytes += event.size();
                self.found.events.push(event);
            }
        }
        ControlFlow::Continue(())
    }

    fn resent_in(&self, file: &FileView) -> Resent {
        let mut resent = Resent::default();
        if let Some(text) = self.filter.webhook_id_text() {
            resent.with_text = resent_as(self.folder, file, |id| id.contains(text));
        }
        if self.filter.has_uuid {
            resent.with_whole_id = resent_as(self.folder, file, |id| {
                self.filter.whole_ids.contains_key(id)
            });
        }
        resent
    }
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
