//! Decides when the workloads of open findings are read, and remembers the answers. It does no I/O.
//!
//! A workload is read once when it first appears, since a 404 counts only if it was seen before: the `ReplicaSet` of an
//! Argo Rollout looks like that of a Deployment. One of its findings notes that for later tasks. It is read again
//! while one of its findings lacks a report.

use std::{
    collections::{HashMap, HashSet, VecDeque, hash_map},
    time::Duration,
};

use super::{key::Key, workload::Workload};
use base::{Millis, backoff::doubled};

/// The pause between two reads doubles within these bounds.
const PAUSES: (Duration, Duration) = (Duration::from_secs(10), Duration::from_hours(1));

/// Number of [`super::board::MAX_HASHES`] that take as much memory as a workload with its names and an answer.
const HASHES_PER_WORKLOAD: usize = 3;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Answer {
    /// Has the containers of its template.
    Exists(Box<[Key]>),
    NotFound,
    Failed(Box<str>),
}

/// What is known of a finding's workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sight {
    /// A read is under way.
    Awaited,
    Exists,
    /// The workload, or the finding's container, has vanished.
    Gone,
    NeverSeen,
    Unreadable,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Read {
    Idle,
    Queued,
    Urgent,
    UnderWay,
}

struct Entry {
    workload: Workload,
    open_findings: u32,
    was_seen: bool,
    /// Number of open findings which note that it was seen.
    notes: u32,
    /// The last answer, and when its request began.
    answer: Option<(Millis, Answer)>,
    /// Number of answers since one of its findings has lost its report.
    answers: u32,
    read: Read,
}

#[derive(Default)]
pub(super) struct Workloads {
    entries: HashMap<Key, Entry>,
    /// Reads for which a finding's state waits. An entry joins each queue at most once between two reads.
    urgent: VecDeque<Key>,
    queued: VecDeque<Key>,
}

impl Workloads {
    pub(super) fn hashes(&self) -> usize {
        self.entries.len() * HASHES_PER_WORKLOAD
    }

    /// Counts an open finding of the workload.
    pub(super) fn hold(&mut self, workload: Workload, is_noted: bool) -> Key {
        let key = Key::of(&workload);
        let entry = self.entries.entry(key).or_insert_with(|| {
            self.queued.push_back(key);
            Entry {
                workload,
                open_findings: 0,
                was_seen: false,
                notes: 0,
                answer: None,
                answers: 0,
                read: Read::Queued,
            }
        });
        entry.open_findings += 1;
        entry.notes += u32::from(is_noted);
        entry.was_seen |= is_noted;
        key
    }

    pub(super) fn release(&mut self, key: Key, is_noted: bool) {
        if let hash_map::Entry::Occupied(mut entry) = self.entries.entry(key) {
            entry.get_mut().open_findings -= 1;
            entry.get_mut().notes -= u32::from(is_noted);
            if entry.get().open_findings == 0 {
                entry.remove();
            }
        }
    }

    /// Returns those that exist, although none of their findings notes that.
    pub(super) fn unnoted(&self) -> HashSet<Key> {
        let exists = |it: &Entry| matches!(it.answer, Some((_, Answer::Exists(_))));
        let entries = self.entries.iter();
        let unnoted = entries.filter(|(_, it)| it.notes == 0 && exists(it));
        unnoted.map(|(key, _)| *key).collect()
    }

    pub(super) fn name(&self, key: Key) -> Option<String> {
        Some(self.entries.get(&key)?.workload.to_string())
    }

    pub(super) fn failure(&self, key: Key) -> Option<&str> {
        match &self.entries.get(&key)?.answer {
            Some((_, Answer::Failed(why))) => Some(why),
            Some((_, Answer::Exists(_) | Answer::NotFound)) | None => None,
        }
    }

    /// Returns what a read has shown that began at `not_before` or later, and asks for the next read if that is due.
    pub(super) fn look(
        &mut self,
        (key, container): (Key, Option<Key>),
        not_before: Millis,
        now: Millis,
    ) -> Sight {
        let Some(entry) = self.entries.get_mut(&key) else {
            return Sight::NeverSeen;
        };
        let Some((asked_at, answer)) = entry.answer.as_ref().filter(|it| it.0 >= not_before) else {
            if matches!(entry.read, Read::Idle | Read::Queued) {
                (entry.read, entry.answers) = (Read::Urgent, 0);
                self.urgent.push_back(key);
            }
            return Sight::Awaited;
        };
        let pause = doubled(PAUSES.0, entry.answers.saturating_sub(1), PAUSES.1);
        if entry.read == Read::Idle && now.since(*asked_at) >= pause {
            entry.read = Read::Queued;
            self.queued.push_back(key);
        }
        match answer {
            // Each template has a container, so an answer without any says nothing about them.
            Answer::Exists(all) => match container {
                Some(container) if !all.is_empty() && !all.contains(&container) => Sight::Gone,
                Some(_) | None => Sight::Exists,
            },
            Answer::NotFound if entry.was_seen => Sight::Gone,
            Answer::NotFound => Sight::NeverSeen,
            Answer::Failed(_) => Sight::Unreadable,
        }
    }

    /// Reads those again that a failure has kept from being seen.
    pub(super) fn retry_first_reads(&mut self) {
        for (key, entry) in &mut self.entries {
            let has_failed = matches!(entry.answer, Some((_, Answer::Failed(_))));
            if has_failed && !entry.was_seen && entry.read == Read::Idle {
                entry.read = Read::Queued;
                self.queued.push_back(*key);
            }
        }
    }

    pub(super) fn next_read(&mut self) -> Option<Workload> {
        loop {
            let key = self.urgent.pop_front();
            let key = key.or_else(|| self.queued.pop_front())?;
            if let Some(entry) = self.entries.get_mut(&key)
                && matches!(entry.read, Read::Queued | Read::Urgent)
            {
                entry.read = Read::UnderWay;
                return Some(entry.workload.clone());
            }
        }
    }

    pub(super) fn answered(&mut self, workload: &Workload, asked_at: Millis, answer: Answer) {
        if let Some(entry) = self.entries.get_mut(&Key::of(workload)) {
            entry.was_seen |= matches!(answer, Answer::Exists(_));
            entry.answer = Some((asked_at, answer));
            entry.answers = entry.answers.saturating_add(1);
            entry.read = Read::Idle;
        }
    }
}
