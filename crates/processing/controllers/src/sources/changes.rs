//! Keeps the values of `informer.onChangeOf` for each object, and leaves out the updates that change none (ADR 0022).
//!
//! The values are those at the source's committed position: a batch's count only once the journal has it.

mod baseline;
mod managers;
mod memory;

use std::collections::HashMap;

pub(super) use self::{baseline::read_baseline, memory::Memory};
use self::{managers::Stamps, memory::Share};
use crate::conditions::ConditionState;
use api::{Ingestor, condition::Reason, ingestor::Initial};
use decide::changes::{CHANGE_HEADER, CHANGES_HEADER, ChangeExpressions, MANAGER_HEADER, Values};
use decide::pipeline::CompileError;
use feed::{Object, Page, Version};

/// Memory for an object beside its values and stamps: its UID, and its place in a table that is half full.
const ENTRY_BYTES: usize = 48 + 2 * size_of::<(Box<str>, Entry)>();

pub(super) type Headers = Vec<(Box<str>, Box<str>)>;

struct Entry {
    values: Values,
    /// `None`: versions may have been missed since, and the manager of the next one needn't have made its changes.
    stamps: Option<Stamps>,
    /// The version that they are of, if that is past the source's position. What it replaced is then unknown.
    ahead_at: Option<Version>,
    has_error: bool,
    is_listed: bool,
}

impl Entry {
    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.values.bytes() + self.stamps.as_ref().map_or(0, Stamps::bytes)
    }
}

pub(super) struct Changes {
    expressions: ChangeExpressions,
    entries: HashMap<Box<str>, Entry>,
    share: Share,
    /// The entries of the batch that is on its way to the journal. `None`: the object was deleted.
    pending: HashMap<Box<str>, Option<Entry>>,
    /// Deletions that were read after that batch.
    deleted: Vec<(Box<str>, Version)>,
    /// What existing objects are to a new source. `None`: the values that it starts from are read.
    pub(super) unread_baseline: Option<Initial>,
    is_listing: bool,
    /// True once an object's values have found no room.
    lacks_values: bool,
    /// True if a change was `unknown` because the API server had dropped the version before it.
    pub(super) has_new_gap: bool,
    failing_objects: usize,
    last_error: Option<String>,
    new_errors: u64,
}

impl Changes {
    /// Returns `None` if the Ingestor has no `onChangeOf`.
    pub(super) fn of(ingestor: &Ingestor, memory: &Memory) -> Result<Option<Self>, CompileError> {
        let informer = ingestor.spec.source.informer.as_ref();
        let Some(informer) = informer.filter(|it| !it.on_change_of.is_empty()) else {
            return Ok(None);
        };
        let share = memory.share(ingestor.metadata.namespace.as_deref().unwrap_or_default());
        let mut changes = Self::new(ChangeExpressions::new(&informer.on_change_of)?, share);
        changes.unread_baseline = Some(informer.initial);
        Ok(Some(changes))
    }

    fn new(expressions: ChangeExpressions, share: Share) -> Self {
        Self {
            expressions,
            share,
            entries: HashMap::new(),
            pending: HashMap::new(),
            deleted: Vec::new(),
            unread_baseline: None,
            is_listing: false,
            lacks_values: false,
            has_new_gap: false,
            failing_objects: 0,
            last_error: None,
            new_errors: 0,
        }
    }

    fn entry(&mut self, object: &Object, ahead_at: Option<Version>) -> Entry {
        let (values, error) = self.expressions.values(&object.body);
        let has_error = error.is_some();
        if let Some(error) = error {
            self.new_errors += 1;
            self.last_error = Some(format!("for {}, {error}", object.key));
        }
        Entry {
            values,
            stamps: Some(Stamps::of(object)),
            ahead_at,
            has_error,
            is_listed: true,
        }
    }

    fn store(&mut self, uid: Box<str>, entry: Option<Entry>) {
        if let Some(old) = self.entries.remove(&uid) {
            self.share.free(old.bytes());
            self.failing_objects -= usize::from(old.has_error);
        }
        let Some(entry) = entry else { return };
        if self.share.take(entry.bytes()) {
            self.failing_objects += usize::from(entry.has_error);
            self.entries.insert(uid, entry);
        } else {
            self.lacks_values = true;
        }
    }

    /// Learns an object's values without an event. The source's position is at the version `position`.
    fn learn(&mut self, object: Object, position: Version) {
        let entry = self.entry(&object, Some(object.version).filter(|it| *it > position));
        self.store(object.uid, Some(entry));
    }

    /// Returns the objects of a batch that are events, each with its further headers.
    pub(super) fn select(&mut self, objects: Vec<Object>) -> Vec<(Object, Headers)> {
        let mut deleted = std::mem::take(&mut self.deleted).into_iter().peekable();
        let mut events = Vec::new();
        for object in objects {
            // An object that has left the selectors may return in the same batch.
            while let Some((uid, _)) = deleted.next_if(|(_, version)| *version < object.version) {
                self.pending.insert(uid, None);
            }
            events.extend(self.compare(&object).map(|headers| (object, headers)));
        }
        self.pending.extend(deleted.map(|(uid, _)| (uid, None)));
        events
    }

    fn compare(&mut self, object: &Object) -> Option<Headers> {
        let change = |kind: &str| vec![(CHANGE_HEADER.into(), kind.into())];
        let manager = |before: Option<&Stamps>| {
            let name = before.and_then(|it| it.writer_of(object));
            Headers::from_iter(name.map(|it| (MANAGER_HEADER.into(), it.into())))
        };
        if object.gone {
            self.pending.insert(object.uid.clone(), None);
            return Some(Vec::new());
        }
        let new = self.entry(object, None);
        let pending = self.pending.get(&object.uid).map(Option::as_ref);
        let headers = match pending.unwrap_or_else(|| self.entries.get(&object.uid)) {
            // The entry stays, since it has the newer values.
            Some(old) if old.ahead_at >= Some(object.version) => {
                self.has_new_gap = true;
                return Some(change("unknown"));
            }
            Some(old) if old.values == new.values => None,
            Some(old) => {
                let text = self.expressions.describe(&old.values, &new.values);
                let changes = vec![(CHANGES_HEADER.into(), text.into())];
                Some([manager(old.stamps.as_ref()), change("updated"), changes].concat())
            }
            None if self.lacks_values => Some(change("unknown")),
            None => Some([manager(Some(&Stamps::default())), change("created")].concat()),
        };
        self.pending.insert(object.uid.clone(), Some(new));
        headers
    }

    pub(super) fn commit(&mut self) {
        for (uid, entry) in std::mem::take(&mut self.pending) {
            self.store(uid, entry);
        }
    }

    /// The source reads all of it again.
    pub(super) fn discard(&mut self) {
        self.pending.clear();
        self.deleted.clear();
    }

    /// A deletion follows the changes that were read before it, and may be in the batch or in the feed's buffer.
    pub(super) fn on_deleted(&mut self, object: &Object, is_buffering: bool) {
        let uid = object.uid.clone();
        if is_buffering {
            self.deleted.push((uid, object.version));
        } else if self.pending.is_empty() {
            self.store(uid, None);
        } else {
            self.pending.insert(uid, None);
        }
    }

    /// Forgets the objects that a whole list has lacked. A list may also resume in the middle, and then proves nothing.
    pub(super) fn on_page(&mut self, page: &Page, is_first: bool) {
        if is_first {
            self.is_listing = true;
            self.entries
                .values_mut()
                .for_each(|it| it.is_listed = false);
        }
        for object in &page.objects {
            let is_stale = |stamps: &mut Stamps| *stamps != Stamps::of(object);
            if let Some(entry) = self.entries.get_mut(&object.uid) {
                entry.is_listed = true;
                if let Some(stale) = entry.stamps.take_if(is_stale) {
                    self.share.free(stale.bytes());
                }
            }
            if let Some(Some(entry)) = self.pending.get_mut(&object.uid) {
                entry.stamps.take_if(is_stale);
            }
        }
        if page.next.is_none() && std::mem::take(&mut self.is_listing) {
            let gone = self.entries.iter().filter(|(_, it)| !it.is_listed);
            for uid in gone.map(|(uid, _)| uid.clone()).collect::<Vec<_>>() {
                self.store(uid, None);
            }
        }
    }

    /// Returns whether values are missing that would fit now, so that the source should read them all again.
    pub(super) fn should_start_anew(&self) -> bool {
        self.lacks_values && self.share.could_double()
    }

    pub(super) const fn take_error_count(&mut self) -> u64 {
        std::mem::replace(&mut self.new_errors, 0)
    }

    /// Returns the Ingestor's condition `Degraded`, if it has a reason.
    pub(super) fn problem(&self) -> Option<ConditionState> {
        let degraded =
            |reason: Reason, message| Some(ConditionState::new(true, reason.as_str(), message));
        if self.lacks_values {
            let count = self.entries.len();
            return degraded(
                Reason::ChangesMissed,
                format!(
                    "onChangeOf has memory for only {count} objects, so the changes of others are `unknown`. Select fewer objects, or compare fewer values"
                ),
            );
        }
        let (count, error) = (
            self.failing_objects,
            self.last_error
                .as_ref()
                .filter(|_| self.failing_objects > 0)?,
        );
        degraded(
            Reason::ExpressionErrors,
            format!(
                "onChangeOf fails for {count} of the objects, whose value is then `none`. Lately {error}"
            ),
        )
    }
}

#[cfg(test)]
mod tests;
