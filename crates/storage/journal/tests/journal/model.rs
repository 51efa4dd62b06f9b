//! Model of a journal for tests: every event that was sent to the journal, and how the journal answered.

use std::collections::{BTreeSet, HashMap};

use base::{Event, LetterId, Origin, Position, Record, RecordId};
use zen_fabric_journal::{OutcomeKind, Tally};

/// Number of Ingestors to which a history sends its events in turn.
pub(crate) const INGESTORS: usize = 3;

/// Expected state of an event that a test has sent to the journal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// The journal has not answered yet, so it may have stored the event or not.
    Open,
    /// The journal has answered with an error, but may have written the event to disk, and may still return it. The
    /// next successful write ends this, because it makes the rest of the failed one invalid.
    Failed,
    /// The journal has answered with an error, and a later write has succeeded. Nothing that the failed write may
    /// have left on disk counts any more, so the journal must never return the event.
    Dead,
    /// The journal has stored the event durably.
    Stored(RecordId),
}

#[derive(Clone, Debug)]
pub(crate) struct Sent {
    pub(crate) event: Event,
    pub(crate) fate: Fate,
    /// True if the test has tried to mark the event as processed.
    pub(crate) is_commit_tried: bool,
    /// True if the journal has confirmed that the event is marked as processed.
    pub(crate) is_committed: bool,
    /// Number of the journal's run in which the test sent the event, from 0. Each crash ends a run.
    pub(crate) run: u32,
}

/// Returns the result, such as "filtered", with which the tests mark event number `n` as processed. It depends only
/// on `n`, so that the expected counters can be calculated.
pub(crate) fn end_of(n: usize) -> OutcomeKind {
    match n % 5 {
        0 => OutcomeKind::Filtered,
        1 => OutcomeKind::Deduplicated,
        2 if n % 3 == 0 => OutcomeKind::DeadLettered,
        _ => OutcomeKind::Observed,
    }
}

/// Returns the number of an event, which is a part of its id.
pub(crate) fn number_of(record: &Record) -> usize {
    let number = record.event.event_id.strip_prefix("event-");
    number.unwrap().parse().unwrap()
}

#[derive(Debug, Default)]
pub(crate) struct Model {
    pub(crate) sent: Vec<Sent>,
    /// For each position in the journal: the index in `sent` of the event that is stored there. No position may be
    /// used for two events.
    pub(crate) positions: HashMap<Position, usize>,
    pub(crate) epoch: u64,
    /// Dead letters (events that could not be processed) that the test has successfully sent again.
    pub(crate) replayed: Vec<LetterId>,
    pub(crate) run: u32,
}

impl Model {
    pub(crate) fn record_sent(&mut self, event: Event) -> usize {
        self.sent.push(Sent {
            event,
            fate: Fate::Open,
            is_commit_tried: false,
            is_committed: false,
            run: self.run,
        });
        self.sent.len() - 1
    }

    /// Notes that the journal has confirmed event number `n` under this id. After this successful write it must
    /// never return the events whose writes had failed before, even if parts of them are on disk.
    pub(crate) fn record_acknowledged(&mut self, n: usize, id: RecordId) {
        self.record_position(n, id);
        for sent in &mut self.sent {
            if sent.fate == Fate::Failed {
                sent.fate = Fate::Dead;
            }
        }
    }

    /// Notes that the journal returns event number `n` to a core, whether or not it has confirmed it to the sender.
    pub(crate) fn record_served(&mut self, n: usize, id: RecordId) {
        let fate = self.sent[n].fate;
        assert_ne!(fate, Fate::Dead, "event {n} was refused and cut off");
        self.record_position(n, id);
    }

    fn record_position(&mut self, n: usize, id: RecordId) {
        if let Some(other) = self.positions.insert(id.position, n) {
            assert_eq!(other, n, "{id} was given twice");
        }
        self.sent[n].fate = Fate::Stored(id);
    }

    /// Checks the events that the journal returns for one Ingestor against the model. No call may be under way, so
    /// that a missing event is processed or was never stored.
    pub(crate) fn check_served(&mut self, ingestor: usize, records: &[Record]) {
        let is_sorted = records.is_sorted_by(|a, b| a.id.position < b.id.position);
        assert!(is_sorted, "out of order");
        let mut served = BTreeSet::new();
        for record in records {
            let n = number_of(record);
            let sent = &self.sent[n];
            assert_eq!(record.event, sent.event, "event {n}");
            assert!(!sent.is_committed, "event {n} is served after its end");
            if let Fate::Stored(id) = sent.fate {
                assert_eq!(id, record.id, "event {n} changed its identity");
            }
            self.record_served(n, record.id);
            assert!(served.insert(n), "event {n} is served twice");
        }
        for n in self.numbers_of(ingestor) {
            let sent = &mut self.sent[n];
            match sent.fate {
                Fate::Stored(id) if !sent.is_committed && !served.contains(&n) => {
                    assert!(
                        sent.is_commit_tried,
                        "acknowledged event {n}, {id}, is lost"
                    );
                    // The commit had succeeded although it was not answered.
                    sent.is_committed = true;
                }
                Fate::Open | Fate::Failed if sent.run < self.run => sent.fate = Fate::Dead,
                _ => {}
            }
        }
    }

    /// Returns the numbers of the events that were sent to an Ingestor.
    pub(crate) fn numbers_of(&self, ingestor: usize) -> impl Iterator<Item = usize> + use<> {
        (ingestor..self.sent.len()).step_by(INGESTORS)
    }

    /// Returns the event counters that the journal must have for an Ingestor.
    pub(crate) fn tally(&self, ingestor: usize) -> Tally {
        let mut tally = Tally::default();
        for n in self.numbers_of(ingestor) {
            let sent = &self.sent[n];
            let Fate::Stored(_) = sent.fate else { continue };
            match sent.event.origin {
                Origin::Request => tally.requests += 1,
                Origin::Replay { .. } => tally.replays += 1,
            }
            if !sent.is_committed {
                tally.backlog += 1;
                continue;
            }
            match end_of(n) {
                OutcomeKind::Filtered => tally.filtered += 1,
                OutcomeKind::Deduplicated => tally.deduplicated += 1,
                OutcomeKind::Observed => tally.observed += 1,
                OutcomeKind::DeadLettered => tally.dead_lettered += 1,
            }
        }
        tally
    }
}
