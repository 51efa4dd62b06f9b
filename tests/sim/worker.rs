//! State of a simulated replica's work on a bucket with an Ingestor: get events from the journals, write
//! Observations, mark the events as processed, and write the Ingestor's status.
//!
//! There is no I/O here: each step says what to ask of a log or of the API, and takes what comes
//! back. Each log has a lane of its own.

use base::Epoch;
use coordination::names::Holder;

use crate::{
    effects::Aggregate,
    log::{Accepted, Rejection, Verdict},
    mutants::Planted,
};

/// State of a replica's work on the events of a bucket.
#[derive(Debug)]
pub(crate) struct Work {
    /// Index of the Ingestor whose events are in the bucket, among all Ingestors of the simulation. No bucket has
    /// more than one.
    pub(crate) key: usize,
    pub(crate) epoch: Epoch,
    pub(crate) holder: Holder,
    /// True if the replica must give up the bucket. It stops its work as soon as no request for the bucket is in
    /// flight.
    pub(crate) releasing: bool,
    /// True if the replica has reported that its work on the bucket has stopped.
    pub(crate) released: bool,
    /// Work on the bucket's events in each journal.
    pub(crate) lanes: Vec<Lane>,
    pub(crate) status: Status,
}

/// Work on a bucket's events in one journal.
#[derive(Debug)]
pub(crate) struct Lane {
    /// Epoch (number of the bucket's assignment) at which the journal has accepted the replica as the owner; `None`
    /// if it has not.
    pub(crate) epoch: Option<Epoch>,
    pub(crate) stage: Stage,
    /// Number of the latest request to the journal or the API. Answers to older ones are ignored.
    pub(crate) ticket: u64,
}

/// Current activity of a replica that processes a bucket's events from one journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The replica does nothing until it asks the journal for events again.
    Idle,
    /// The replica has asked the journal for the bucket's events, and waits for the answer.
    Subscribing,
    /// The replica waits for new events from the journal.
    Listening,
    /// The replica has events, and processes the one at the index `at`.
    Acting {
        batch: Vec<Accepted>,
        /// Index in `batch` of the event that the replica processes now. All events before it are already
        /// processed.
        at: usize,
        /// True if a request for the current event is in flight.
        flying: bool,
        /// Aggregate (an Observation of many events) that the replica has read, to add events to it. `None`: it has
        /// read none.
        read: Option<Aggregate>,
    },
    /// The replica has asked the journal to mark the events as processed, and waits for the answer.
    Committing {
        /// Events that the journal is to mark as processed.
        batch: Vec<Accepted>,
    },
}

/// How far a replica is with writing the status of the Ingestor whose events are in the bucket.
#[derive(Debug, Default)]
pub(crate) struct Status {
    /// Resource version of the Ingestor when its status was last read; `None`: it must be read again before a
    /// write.
    pub(crate) version: Option<String>,
    /// True if the Ingestor's status is outdated and must be written.
    pub(crate) dirty: bool,
    /// Id of the request by which the replica reads or writes the Ingestor's status at the moment; `None` if no
    /// such request is in flight.
    pub(crate) flying: Option<u64>,
    /// True if a write of the Ingestor's status is scheduled.
    pub(crate) due: bool,
    /// True if a later owner of the bucket has written the Ingestor's status. The replica then writes no status
    /// until it gets the bucket again.
    pub(crate) refused: bool,
}

/// Next request of a replica in its work on a bucket's events from one journal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum NextRequest {
    /// Ask the journal for the bucket's events at the current epoch.
    Subscribe,
    /// Create the Observation of this event, and then notify a receiver of the event (by a callback).
    Observe(Accepted),
    /// Read the Ingestor's aggregate, an Observation that counts many events.
    Read,
    /// Write the Ingestor's aggregate, an Observation that counts many events, so that it counts further ones.
    Add {
        /// Version of the aggregate (the Observation that counts many events) when the replica read it.
        version: u64,
        /// New content of the aggregate (the Observation that counts many events), which includes the events in
        /// `events`.
        next: Aggregate,
        /// Events that this write adds to the aggregate (the Observation that counts many events).
        events: Vec<Accepted>,
    },
    /// Ask the journal to mark these events as processed.
    Commit(Vec<Accepted>),
    /// The replica sends no request at the moment.
    Nothing,
}

impl Work {
    /// Creates the state of a replica's work on a bucket. `first` must exceed all request numbers of the replica so
    /// far, because answers to earlier work on the bucket may still arrive.
    pub(crate) fn new(key: usize, epoch: Epoch, holder: Holder, logs: usize, first: u64) -> Self {
        let lane = || Lane {
            epoch: None,
            stage: Stage::Idle,
            ticket: first,
        };
        Self {
            key,
            epoch,
            holder,
            releasing: false,
            released: false,
            lanes: (0..logs).map(|_| lane()).collect(),
            status: Status::default(),
        }
    }

    /// Continues the work on a bucket after a newer ShardMap has assigned it to the same replica again. The replica
    /// first finishes the events that it already has from a journal. Then it asks this journal for more, at the new
    /// epoch (number of the assignment).
    pub(crate) fn raise(&mut self, epoch: Epoch, holder: Holder) {
        if self.releasing {
            // Events that were not begun were left to the log: they are asked for again.
            for lane in &mut self.lanes {
                if lane.stage == Stage::Listening {
                    lane.stage = Stage::Idle;
                }
            }
        }
        self.epoch = epoch;
        self.holder = holder;
        self.releasing = false;
        self.released = false;
        self.status.refused = false;
    }

    /// Returns whether no request for the bucket is in flight.
    pub(crate) fn is_still(&self) -> bool {
        let moving = |lane: &Lane| match &lane.stage {
            Stage::Idle | Stage::Listening => false,
            Stage::Subscribing => false,
            Stage::Acting { at, flying, .. } => *flying || *at > 0,
            Stage::Committing { .. } => true,
        };
        self.status.flying.is_none() && !self.lanes.iter().any(moving)
    }

    /// Returns the replica's next request in its work on the events from the journal `log`.
    pub(crate) fn want(&mut self, log: usize, gate: bool, planted: Planted) -> NextRequest {
        let (epoch, releasing) = (self.epoch, self.releasing);
        let lane = &mut self.lanes[log];
        if !releasing {
            lane.pass_filtered();
        }
        match &mut lane.stage {
            // An event in flight is committed under the epoch that the log has accepted.
            Stage::Idle | Stage::Listening if releasing => NextRequest::Nothing,
            Stage::Idle => NextRequest::Subscribe,
            Stage::Listening if lane.epoch != Some(epoch) => NextRequest::Subscribe,
            Stage::Subscribing | Stage::Listening | Stage::Committing { .. } => {
                NextRequest::Nothing
            }
            Stage::Acting { flying: true, .. } => NextRequest::Nothing,
            Stage::Acting { batch, at, .. } if *at >= batch.len() => {
                let batch = batch.clone();
                lane.stage = Stage::Committing {
                    batch: batch.clone(),
                };
                NextRequest::Commit(batch)
            }
            Stage::Acting { batch, at, .. } if releasing => {
                // Begun events are finished, and the others are left to the next owner.
                batch.truncate(*at);
                if batch.is_empty() {
                    lane.stage = Stage::Listening;
                    return NextRequest::Nothing;
                }
                let batch = batch.clone();
                lane.stage = Stage::Committing {
                    batch: batch.clone(),
                };
                NextRequest::Commit(batch)
            }
            Stage::Acting { .. } if !gate => NextRequest::Nothing,
            Stage::Acting {
                batch,
                at,
                flying,
                read,
            } => act(batch, *at, flying, read, log, planted),
        }
    }
}

/// Returns the request to the API server that processes the event `batch[at]`: one that creates its Observation, or
/// one that reads or writes the Ingestor's aggregate, an Observation that counts many events.
fn act(
    batch: &[Accepted],
    at: usize,
    flying: &mut bool,
    read: &mut Option<Aggregate>,
    log: usize,
    planted: Planted,
) -> NextRequest {
    let event = batch[at];
    match (event.verdict, read.take()) {
        // `pass_filtered` has already passed these.
        (Verdict::Filter, _) => NextRequest::Nothing,
        (Verdict::Observe, _) => {
            *flying = true;
            NextRequest::Observe(event)
        }
        (Verdict::Add, None) => {
            *flying = true;
            NextRequest::Read
        }
        (Verdict::Add, Some(aggregate)) => {
            let covered = aggregate.applied.get(&log).copied().unwrap_or_default();
            let same = batch[at..]
                .iter()
                .take_while(|one| one.verdict == Verdict::Add);
            let events: Vec<Accepted> = same
                .filter(|one| {
                    one.position > covered || planted == Planted::AggregateWithoutPosition
                })
                .copied()
                .collect();
            *flying = true;
            let version = aggregate.version;
            let mut next = aggregate;
            next.count += u64::try_from(events.len()).unwrap();
            for event in &events {
                next.applied.insert(log, event.position);
            }
            NextRequest::Add {
                version,
                next,
                events,
            }
        }
    }
}

impl Lane {
    /// Skips filtered events, which need no Observation.
    fn pass_filtered(&mut self) {
        if let Stage::Acting {
            batch,
            at,
            flying: false,
            ..
        } = &mut self.stage
        {
            let open = &batch[*at..];
            *at += open
                .iter()
                .take_while(|one| one.verdict == Verdict::Filter)
                .count();
        }
    }

    /// Records that the journal has accepted the replica as the bucket's owner at this epoch (number of the
    /// assignment), and takes the waiting events.
    pub(crate) fn subscribed(&mut self, epoch: Epoch, records: Vec<Accepted>) {
        self.epoch = Some(epoch);
        self.records(records);
    }

    pub(crate) fn records(&mut self, batch: Vec<Accepted>) {
        self.stage = if batch.is_empty() {
            Stage::Listening
        } else {
            Stage::Acting {
                batch,
                at: 0,
                flying: false,
                read: None,
            }
        };
    }

    /// Records that the current event is processed. If the request has added it to an Observation that counts many
    /// events, it has also added the events that directly follow in the batch and belong to the same Observation.
    /// These are then recorded as processed too.
    pub(crate) fn done(&mut self) {
        if let Stage::Acting {
            batch, at, flying, ..
        } = &mut self.stage
        {
            *flying = false;
            let adds = batch
                .get(*at)
                .is_some_and(|one| one.verdict == Verdict::Add);
            *at += 1;
            while adds
                && batch
                    .get(*at)
                    .is_some_and(|one| one.verdict == Verdict::Add)
            {
                *at += 1;
            }
        }
    }

    /// Makes the replica continue with the current event, which isn't processed yet. `aggregate` is the Observation
    /// that counts many events, as the replica has just read it: the next request adds the event to it. `None`: the
    /// last request failed, and the replica begins again with this event.
    pub(crate) fn again(&mut self, aggregate: Option<Aggregate>) {
        if let Stage::Acting { flying, read, .. } = &mut self.stage {
            *flying = false;
            *read = aggregate;
        }
    }

    /// Makes the replica ask the journal for events again, because the journal refused or the connection broke.
    pub(crate) fn resubscribe(&mut self, _why: Option<&Rejection>) {
        self.epoch = None;
        self.stage = Stage::Idle;
        self.ticket += 1;
    }
}
