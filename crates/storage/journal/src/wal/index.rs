//! Keeps the journal's index in memory. It follows from the entries alone: recovery applies them as new ones are.

use std::{
    collections::{BTreeMap, HashMap},
    sync::Arc,
};

use hashbrown::DefaultHashBuilder;

use super::{
    entry::{self, OutcomeSummary, StoredOrigin},
    format::{ENTRY_HEADER_LEN, EntryLocation, SegmentId, is_id_file},
    options::Options,
};
use crate::{ItemCounts, OutcomeKind, Tally, changes::Changes};
use base::{
    BUCKETS, Bucket, Epoch, Holder, IngestorUid, LogId, Millis, Position, RecordId, SpecDigest,
};

mod epochs;
mod id_files;
pub(super) mod keys;
pub(super) mod letter_links;
pub(super) mod letter_notes;
mod letter_room;
mod letter_shelves;
mod letters;
mod moves;
pub(super) mod queue;
mod recovery;
mod remains;
mod specs;
mod subscribers;
mod table;
mod tally;
mod tenants;

use id_files::IdFiles;
use keys::{IdempotencyKeys, KeySlot, NewKey};
use letter_links::{IdHash, Links};
use letter_notes::LetterNotes;
use letter_room::LetterLimits;
use letter_shelves::Shelves;
use queue::{Queue, QueuedEvent};
use tally::count_outcome;
use tenants::Tenants;

/// A map whose keys no sender of events can choose, so that they need no slow hash that resists attacks.
pub(super) type FastMap<K, V> = HashMap<K, V, DefaultHashBuilder>;

/// An Ingestor in the journal. The rest of the journal refers to it by its id: its index in `Index::ingestors`.
#[derive(Debug)]
pub(super) struct Ingestor {
    pub(super) uid: IngestorUid,
    pub(super) bucket: Bucket,
    pub(super) tally: Tally,
    pub(super) queue: Queue,
    pub(super) current_spec: Option<u32>,
    /// The spec that was in force last. It is kept beyond a deletion, to name the owner of dead letters.
    pub(super) last_spec: Option<SpecDigest>,
    pub(super) is_deleted: bool,
    is_subscriber: bool,
    pub(super) letter_entries: u32,
    /// For a forward queue, the Ingestor whose events it has. `None`: this is an Ingestor.
    pub(super) owner: Option<u32>,
    /// For an Ingestor, its forward queues.
    forward_queues: Vec<u32>,
}

/// Text of a decision spec, kept while an Ingestor or an event needs it.
#[derive(Debug)]
pub(super) struct Spec {
    pub(super) digest: SpecDigest,
    pub(super) text: Arc<str>,
    pub(super) location: EntryLocation,
    pub(super) ingestor: u32,
    /// Number of unfinished events that must be processed by this decision spec.
    record_count: u64,
    /// Number of Ingestors whose new events are processed by this decision spec.
    ingestor_count: u32,
    /// Time at which this decision spec last applied to new events of an Ingestor.
    last_used_at: Millis,
}

/// Dead letters of one event: one for each item of the event that could not be processed.
#[derive(Clone, Debug)]
pub(super) struct DeadLetters {
    pub(super) location: EntryLocation,
    pub(super) accepted_at: Millis,
    pub(super) failed_at: Millis,
    pub(super) ingestor: u32,
    pub(super) id_hash: IdHash,
    pub(super) kind: base::letter_kind::LetterKind,
    /// For each dead letter, the index of its item in the event, and whether it was replayed.
    pub(super) replay_marks: Vec<(u32, bool)>,
    /// If the event was itself created by a replay: position of the earlier event whose dead letter was replayed.
    pub(super) replay_of: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Segment {
    /// Size of the segment on disk, in bytes.
    pub(super) bytes: u64,
    /// How many entries in the segment are still needed.
    pub(super) live_entries: u64,
    /// Time of its first batch; 0 if none is readable.
    pub(super) begun_at: Millis,
}

/// Fields of a stored event that the journal's index needs.
#[derive(Clone, Copy, Debug)]
pub(super) struct NewRecord {
    pub(super) position: u64,
    pub(super) ingestor: u32,
    pub(super) spec: SpecDigest,
    pub(super) accepted_at: Millis,
    pub(super) origin: StoredOrigin,
    pub(super) key: Option<RecordKey>,
    pub(super) location: EntryLocation,
    /// Number of bytes by which the entry is shorter than with its plain body.
    pub(super) saved_bytes: u32,
    /// True if the event is a copy from an old segment, which the event counts contain already.
    pub(super) is_copy: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RecordKey {
    pub(super) hash: base::KeyHash,
    pub(super) window_ms: u64,
    pub(super) digest_prefix: [u8; 16],
    pub(super) disk_bytes: u32,
}

#[derive(Debug)]
pub(super) struct Index {
    log: LogId,
    pub(super) ingestors: Vec<Ingestor>,
    ingestor_ids: FastMap<IngestorUid, u32>,
    /// Ingestors whose event counts may have changed, by their indexes in `ingestors`.
    changed_counts: Changes<u32>,
    pub(super) specs: Vec<Option<Spec>>,
    /// Indexes of the free places in `specs`. New decision specs are put there first.
    free_spec_ids: Vec<u32>,
    spec_ids: FastMap<SpecDigest, u32>,
    pub(super) keys: IdempotencyKeys,
    pub(super) tenants: Tenants,
    pub(super) subscribers_by_namespace: FastMap<Arc<str>, Vec<u32>>,
    pub(super) dead_letters: BTreeMap<u64, DeadLetters>,
    shelves: Shelves,
    links: Links,
    pub(super) letter_notes: LetterNotes,
    pub(super) letter_count: u64,
    pub(super) letters_evicted: u64,
    bucket_claims: Vec<Option<(Epoch, Holder)>>,
    pub(super) segments: BTreeMap<SegmentId, Segment>,
    pub(super) id_files: IdFiles,
    pub(super) live_bytes: u64,
    pub(super) backlog: u64,
    pub(super) damaged_events: u64,
    letter_limits: LetterLimits,
}

impl Index {
    /// Creates the empty in-memory index of the journal `log`, with its limits for idempotency keys and dead letters.
    pub(super) fn new(log: LogId, options: &Options) -> Self {
        Self {
            log,
            ingestors: Vec::new(),
            ingestor_ids: FastMap::default(),
            changed_counts: Changes::default(),
            specs: Vec::new(),
            free_spec_ids: Vec::new(),
            spec_ids: FastMap::default(),
            keys: IdempotencyKeys::new(options.keys, options.keys_per_ingestor),
            tenants: Tenants::default(),
            subscribers_by_namespace: FastMap::default(),
            dead_letters: BTreeMap::new(),
            shelves: Shelves::new(options.min_letter_charge()),
            links: Links::default(),
            letter_notes: LetterNotes::default(),
            letter_count: 0,
            letters_evicted: 0,
            bucket_claims: vec![None; usize::from(BUCKETS)],
            segments: BTreeMap::new(),
            id_files: IdFiles::default(),
            live_bytes: 0,
            backlog: 0,
            damaged_events: 0,
            letter_limits: LetterLimits::of(options),
        }
    }

    // === Ingestors ===

    pub(super) fn ingestor_id(&self, uid: &IngestorUid) -> Option<u32> {
        self.ingestor_ids.get(uid).copied()
    }

    /// Returns an Ingestor's id, which is its index in `ingestors`. Adds the Ingestor if it is unknown.
    pub(super) fn intern_ingestor(&mut self, uid: &IngestorUid) -> u32 {
        if let Some(ingestor_id) = self.ingestor_ids.get(uid) {
            return *ingestor_id;
        }
        let owner = uid.split_forward_queue();
        let owner = owner.map(|(owner, _)| self.intern_ingestor(&owner));
        let ingestor_id = u32::try_from(self.ingestors.len()).unwrap_or(u32::MAX);
        if let Some(owner) = owner.and_then(|owner| self.ingestor_mut(owner)) {
            owner.forward_queues.push(ingestor_id);
        }
        self.ingestors.push(Ingestor {
            uid: uid.clone(),
            bucket: Bucket::of(uid),
            tally: Tally::default(),
            queue: Queue::default(),
            current_spec: None,
            last_spec: None,
            is_deleted: false,
            is_subscriber: false,
            letter_entries: 0,
            owner,
            forward_queues: Vec::new(),
        });
        self.ingestor_ids.insert(uid.clone(), ingestor_id);
        ingestor_id
    }

    pub(super) fn intern_uid(&mut self, uid: &str) -> u32 {
        self.intern_ingestor(&IngestorUid(uid.into()))
    }

    pub(super) fn ingestor(&self, ingestor_id: u32) -> Option<&Ingestor> {
        self.ingestors.get(usize::try_from(ingestor_id).ok()?)
    }

    /// Returns an Ingestor for modification, and marks its event counts as changed for [`Index::tallies_since`].
    pub(super) fn ingestor_mut(&mut self, ingestor_id: u32) -> Option<&mut Ingestor> {
        let ingestor = self.ingestors.get_mut(usize::try_from(ingestor_id).ok()?)?;
        self.changed_counts.note(&ingestor_id);
        Some(ingestor)
    }

    pub(super) fn forward_queues_of(&self, ingestor_id: u32) -> &[u32] {
        let ingestor = self.ingestor(ingestor_id);
        ingestor.map_or(&[], |ingestor| &ingestor.forward_queues)
    }

    /// Returns the unfinished event at `position` in an Ingestor's queue.
    pub(super) fn queued_event(&self, ingestor_id: u32, position: u64) -> Option<QueuedEvent> {
        self.ingestor(ingestor_id)?.queue.get(position).copied()
    }

    // === Live bytes ===

    /// Returns the size of a segment and the number of its needed entries: zeros if it doesn't exist.
    pub(super) fn segment(&self, id: SegmentId) -> Segment {
        self.segments.get(&id).copied().unwrap_or_default()
    }

    /// Counts an entry of `bytes` bytes in `segment` as live (still needed), which keeps the segment on disk.
    fn add_live_bytes(&mut self, segment: SegmentId, bytes: u32) {
        self.live_bytes += u64::from(bytes);
        if is_id_file(segment) {
            self.id_files.add_live(segment, bytes.into());
        } else {
            self.segments.entry(segment).or_default().live_entries += 1;
        }
    }

    /// Stops counting an entry of `bytes` bytes in `segment` as live (still needed).
    fn remove_live_bytes(&mut self, segment: SegmentId, bytes: u32) {
        self.live_bytes = self.live_bytes.saturating_sub(u64::from(bytes));
        if is_id_file(segment) {
            self.id_files.remove_live(segment, bytes.into());
            self.note_dead_id(segment);
        } else if let Some(segment) = self.segments.get_mut(&segment) {
            segment.live_entries = segment.live_entries.saturating_sub(1);
        }
    }

    // === Events ===

    /// Adds a durable event to its Ingestor's queue, counts it, and remembers its idempotency key.
    pub(super) fn add_record(&mut self, record: &NewRecord) {
        if let Some(queued) = self.queued_event(record.ingestor, record.position) {
            // The event is queued already: this entry is a copy that compaction made, and the original still exists.
            self.relocate_record(record.ingestor, record.position, &queued, record.location);
            self.set_saved_bytes(record.ingestor, record.position, record.saved_bytes);
            return;
        }
        let spec = self.reference_spec(record.spec);
        let location = record.location;
        let Some(ingestor) = self.ingestor_mut(record.ingestor) else {
            return;
        };
        ingestor.queue.push(QueuedEvent::new(record, spec));
        if matches!(record.origin, StoredOrigin::Replay(_)) {
            ingestor.queue.replays.insert(record.position);
        }
        let tally = &mut ingestor.tally;
        tally.backlog_bytes += u64::from(location.len);
        if !record.is_copy {
            match record.origin {
                StoredOrigin::Request => {
                    tally.requests += 1;
                    tally.last_accepted_at = tally.last_accepted_at.max(Some(record.accepted_at));
                }
                StoredOrigin::Replay(_) => tally.replays += 1,
            }
        }
        self.backlog += 1;
        self.add_live_bytes(location.segment, location.len);
        if let StoredOrigin::Replay(dead_letter_id) = record.origin {
            self.mark_replayed(dead_letter_id);
        }
        if let Some(key) = &record.key {
            self.add_key(&NewKey {
                hash: key.hash,
                digest_prefix: key.digest_prefix,
                position: record.position,
                accepted_at: record.accepted_at,
                window_ms: key.window_ms,
                ingestor: record.ingestor,
                location,
                disk_bytes: key.disk_bytes,
                outcome: None,
            });
        }
    }

    /// Records that the `queued` event was copied to `location`. Its idempotency key moves with it.
    fn relocate_record(
        &mut self,
        ingestor_id: u32,
        position: u64,
        queued: &QueuedEvent,
        location: EntryLocation,
    ) {
        self.remove_live_bytes(queued.location.segment, queued.location.len);
        self.add_live_bytes(location.segment, location.len);
        if let Some(ingestor) = self.ingestor_mut(ingestor_id) {
            ingestor.queue.relocate(position, location);
            // An amendment has another size.
            let with_copy = ingestor.tally.backlog_bytes + u64::from(location.len);
            ingestor.tally.backlog_bytes = with_copy.saturating_sub(queued.location.len.into());
        }
        if self.keys.is_unfinished(position) {
            self.keys.relocate(position, location);
        }
    }

    /// Removes a processed event from its queue, counts its outcome, and stores that with the event's idempotency key.
    /// Returns false and changes nothing if the event isn't queued.
    pub(super) fn finish_record(&mut self, ingestor_id: u32, outcome: &OutcomeSummary) -> bool {
        let Some(queued) = self.remove_from_queue(ingestor_id, outcome.position) else {
            return false;
        };
        if let Some(ingestor) = self.ingestor_mut(ingestor_id) {
            count_outcome(&mut ingestor.tally, outcome.kind, &outcome.items);
        }
        self.set_key_outcome(queued.position, outcome.kind, outcome.items);
        true
    }

    /// Applies an event's outcome during recovery, to the counts and to the event's idempotency key. A journal holds
    /// only one outcome of each event, so nothing is counted twice.
    pub(super) fn recover_outcome(&mut self, ingestor_id: u32, outcome: &OutcomeSummary) {
        // An event that is no longer queued, because compaction has removed it, is counted all the same.
        if !self.finish_record(ingestor_id, outcome) {
            if let Some(ingestor) = self.ingestor_mut(ingestor_id) {
                count_outcome(&mut ingestor.tally, outcome.kind, &outcome.items);
            }
            self.set_key_outcome(outcome.position, outcome.kind, outcome.items);
        }
    }

    /// Stores an event's outcome with its idempotency key, if it has one. The finished event no longer keeps its
    /// segment from being removed, so the key is now counted as live (still needed) data in that segment.
    fn set_key_outcome(&mut self, position: u64, outcome: OutcomeKind, items: ItemCounts) {
        if self.keys.is_unfinished(position)
            && let Some(key) = self.keys.set_outcome(position, outcome, items)
        {
            self.add_live_bytes(key.location.segment, key.disk_bytes);
        }
    }

    /// Counts an event that can't be read as damaged and takes it out of its queue, so that nobody waits for it.
    pub(super) fn mark_damaged(&mut self, ingestor_id: u32, position: u64) {
        if self.remove_from_queue(ingestor_id, position).is_none() {
            return;
        }
        self.damaged_events += 1;
        if let Some(ingestor) = self.ingestor_mut(ingestor_id) {
            ingestor.tally.damaged += 1;
        }
        // Forget its idempotency key. Otherwise a redelivery would be dropped as a duplicate of the lost event.
        self.forget_idempotency_key(position);
    }

    /// Takes an event out of its Ingestor's queue, and releases its disk space and its decision spec.
    fn remove_from_queue(&mut self, ingestor_id: u32, position: u64) -> Option<QueuedEvent> {
        let ingestor = self.ingestor_mut(ingestor_id)?;
        let queued = ingestor.queue.finish(position)?;
        let location = queued.location;
        let backlog_bytes = &mut ingestor.tally.backlog_bytes;
        *backlog_bytes = backlog_bytes.saturating_sub(u64::from(location.len));
        self.backlog = self.backlog.saturating_sub(1);
        self.remove_live_bytes(location.segment, location.len);
        if let Some(spec) = self.spec_mut(queued.spec()) {
            spec.record_count = spec.record_count.saturating_sub(1);
        }
        Some(queued)
    }

    // === Keys ===

    /// Remembers an idempotency key, and drops an expired one with the same hash. The key counts towards its segment's
    /// live (still needed) bytes only once its event has an outcome; until then the event itself counts.
    pub(super) fn add_key(&mut self, key: &NewKey) {
        if let Some(existing) = self.keys.by_position(key.position).copied() {
            // The key is known already: this entry is a copy that compaction made.
            if existing.has_outcome() {
                self.remove_live_bytes(existing.location.segment, existing.disk_bytes);
                self.add_live_bytes(key.location.segment, existing.disk_bytes);
            } else if let Some((outcome, items)) = key.outcome {
                self.keys.set_outcome(key.position, outcome, items);
                self.add_live_bytes(key.location.segment, existing.disk_bytes);
            }
            self.keys.relocate(key.position, key.location);
            return;
        }
        if let Some(replaced) = self.keys.insert(key) {
            self.release_key_space(&replaced);
        }
        if key.outcome.is_some() && self.keys.by_position(key.position).is_some() {
            self.add_live_bytes(key.location.segment, key.disk_bytes);
        }
    }

    /// Forgets an idempotency key whose entry on disk can't be read.
    pub(super) fn forget_idempotency_key(&mut self, position: u64) {
        if let Some(key) = self.keys.forget(position) {
            self.release_key_space(&key);
        }
    }

    /// Releases the disk space of a removed idempotency key. The key of an unfinished event has none of its own.
    fn release_key_space(&mut self, key: &KeySlot) {
        if key.has_outcome() {
            self.remove_live_bytes(key.location.segment, key.disk_bytes);
        }
    }

    /// Drops the oldest idempotency keys over the Ingestor's or the journal's limit. In recovery, sort the keys first.
    pub(super) fn evict_excess_keys(&mut self, ingestor_id: u32) {
        self.drop_old_subscriber_keys(ingestor_id);
        while let Some(evicted) = self.keys.pop_excess(ingestor_id, &self.tenants) {
            self.release_key_space(&evicted);
        }
    }

    // === Time ===

    /// Drops idempotency keys, dead letters and decision specs that are too old, and tenants without Ingestors.
    pub(super) fn expire(&mut self, now: Millis) {
        let ingestors = &self.ingestors;
        self.tenants.retain(|ingestor_id| {
            let index = usize::try_from(ingestor_id).unwrap_or(usize::MAX);
            !ingestors.get(index).is_none_or(Ingestor::is_obsolete)
        });
        for ingestor_id in self.keys.ingestor_ids() {
            while let Some(expired) = self.keys.pop_expired(ingestor_id, now) {
                self.release_key_space(&expired);
            }
        }
        self.forget_former_subscribers();
        self.expire_letters(now);
        self.make_room_among_letters(now);
        self.forget_old_letter_notes(now);
        self.drop_unused_specs(now);
    }

    pub(super) fn record_id(&self, position: u64) -> RecordId {
        let (log, position) = (self.log, Position(position));
        RecordId { log, position }
    }
}

pub(super) fn to_u64(len: usize) -> u64 {
    u64::try_from(len).unwrap_or(u64::MAX)
}

/// Returns how many bytes an idempotency key takes on disk after its event was removed from the journal.
pub(super) fn key_disk_bytes(ingestor: &str, event_id: &str) -> u32 {
    let size = ENTRY_HEADER_LEN + entry::COMPACT_KEY_FIXED + ingestor.len() + event_id.len();
    u32::try_from(size).unwrap_or(u32::MAX)
}
