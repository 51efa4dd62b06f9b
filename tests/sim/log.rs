//! Simulated journal of a gateway, as far as the coordination of replicas needs it: owners of buckets, waiting
//! events, and processed ones.
//!
//! It keeps (epoch, holder) per bucket on disk before it serves anything under them, and refuses
//! what is below, or at the same epoch of another holder. Where its own view of the `ShardMap` is
//! not older than what is asked for and names another, it refuses as well.

use std::{collections::BTreeMap, sync::Arc};

use base::{Bucket, Epoch};
use coordination::names::Holder;

use crate::mutants::Planted;

/// Decision about an event, which is made when the event is accepted: whether it gets an Observation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The event gets its own Observation, and a receiver is notified of it (by a callback).
    Observe,
    /// The event is counted in its Ingestor's aggregate, an Observation of many events.
    Add,
    /// The event is filtered out. It has no effect, but is marked as processed.
    Filter,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Accepted {
    /// Index of the journal that has the event.
    pub(crate) log: usize,
    /// Position of the event in its journal, from 1.
    pub(crate) position: u64,
    /// Index of the Ingestor to which the event belongs.
    pub(crate) key: usize,
    /// Decision about the event, for example that it gets an Observation.
    pub(crate) verdict: Verdict,
    /// Version of the Ingestor's spec when the event was accepted.
    pub(crate) spec: u64,
}

/// Answer of a journal that refuses a replica's request, because another replica owns the bucket or may own it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rejection {
    /// Epoch at which `holder` owns the bucket, a number that rises with each assignment of the bucket.
    pub(crate) epoch: Epoch,
    /// Replica that owns the bucket, as far as the journal or its gateway knows.
    pub(crate) holder: Holder,
}

#[derive(Clone, Debug)]
struct Record {
    event: Accepted,
    ended: bool,
}

/// Owners of the buckets, as a simulated gateway knows them from its last ShardMap.
#[derive(Clone, Debug, Default)]
pub(crate) struct View {
    /// UID of the last ShardMap that the gateway has read.
    pub(crate) uid: Arc<str>,
    /// Version of the last ShardMap that the gateway has read.
    pub(crate) version: u64,
    /// Owners and epochs of the buckets that have Ingestors, by the gateway's last ShardMap.
    pub(crate) owners: BTreeMap<Bucket, (Epoch, Holder)>,
}

#[derive(Debug)]
pub(crate) struct Log {
    /// True if the gateway with this journal runs.
    pub(crate) up: bool,
    /// Last ShardMap that the gateway has read.
    pub(crate) view: View,
    claims: BTreeMap<Bucket, (Epoch, Holder)>,
    /// Replica to which the journal sends the events of each bucket. This is lost when the gateway stops.
    serving: BTreeMap<Bucket, (Epoch, Holder)>,
    records: Vec<Record>,
    ends: u64,
}

impl Log {
    pub(crate) fn new() -> Self {
        Self {
            up: true,
            view: View::default(),
            claims: BTreeMap::new(),
            serving: BTreeMap::new(),
            records: Vec::new(),
            ends: 0,
        }
    }

    /// Stores an event in the journal; returns the event with its position.
    pub(crate) fn append(&mut self, mut event: Accepted) -> Accepted {
        event.position = u64::try_from(self.records.len()).unwrap() + 1;
        self.records.push(Record {
            event,
            ended: false,
        });
        event
    }

    /// Stops the simulated gateway, which forgets everything that a real one does not write to disk.
    pub(crate) fn stop(&mut self, planted: Planted) {
        self.up = false;
        self.serving.clear();
        self.view = View::default();
        if planted == Planted::JournalForgets {
            self.claims.clear();
        }
    }

    /// Makes a replica the owner of a bucket in this journal, so that the journal sends it the bucket's events.
    /// Returns an error if the journal or the gateway's ShardMap knows a later owner.
    pub(crate) fn subscribe(
        &mut self,
        bucket: Bucket,
        epoch: Epoch,
        holder: &Holder,
        planted: Planted,
    ) -> Result<(), Rejection> {
        if planted.fenced() {
            self.admit(bucket, epoch, holder)?;
        }
        self.claims.insert(bucket, (epoch, holder.clone()));
        self.serving.insert(bucket, (epoch, holder.clone()));
        Ok(())
    }

    fn admit(&self, bucket: Bucket, epoch: Epoch, holder: &Holder) -> Result<(), Rejection> {
        if let Some((stored, by)) = self.claims.get(&bucket)
            && (*stored > epoch || (*stored == epoch && by != holder))
        {
            return Err(Rejection {
                epoch: *stored,
                holder: by.clone(),
            });
        }
        match self.view.owners.get(&bucket) {
            Some((stored, by)) if self.view.version >= epoch.0 && by != holder => Err(Rejection {
                epoch: *stored,
                holder: by.clone(),
            }),
            Some(_) | None => Ok(()),
        }
    }

    /// Stores a newer ShardMap. Returns the replicas to which the journal stops sending the events of a bucket,
    /// because the bucket has another owner now.
    pub(crate) fn update_view(&mut self, view: View) -> Vec<(Bucket, Holder, Rejection)> {
        // As `roles/map/follower.rs` does it, except that nothing here is ever read of a former
        // object.
        if view.uid == self.view.uid && view.version <= self.view.version {
            return Vec::new();
        }
        self.view = view;
        let mut ended = Vec::new();
        for (bucket, (epoch, holder)) in &self.serving {
            if let Err(refused) = self.admit(*bucket, *epoch, holder) {
                ended.push((*bucket, holder.clone(), refused));
            }
        }
        for (bucket, ..) in &ended {
            self.serving.remove(bucket);
        }
        ended
    }

    /// Returns the first events of an Ingestor that are not marked as processed, at most `most`.
    pub(crate) fn fetch(&self, key: usize, most: usize) -> Vec<Accepted> {
        let open = self.records.iter().filter(|one| !one.ended);
        let own = open.filter(|one| one.event.key == key);
        own.take(most).map(|one| one.event).collect()
    }

    /// Returns the replica to which the journal sends the events of a bucket.
    pub(crate) fn served(&self, bucket: Bucket) -> Option<&Holder> {
        self.serving.get(&bucket).map(|(_, holder)| holder)
    }

    /// Marks events as processed, unless they are marked already.
    ///
    /// Returns the positions that got their end by this.
    pub(crate) fn commit(
        &mut self,
        bucket: Bucket,
        epoch: Epoch,
        holder: &Holder,
        positions: &[u64],
        planted: Planted,
    ) -> Result<Vec<u64>, Rejection> {
        let fenced = planted.fenced() && planted != Planted::CommitWithoutEpoch;
        if fenced
            && let Some((stored, by)) = self.claims.get(&bucket)
            && (*stored != epoch || by != holder)
        {
            return Err(Rejection {
                epoch: *stored,
                holder: by.clone(),
            });
        }
        let mut ended = Vec::new();
        for position in positions {
            let index = usize::try_from(*position).unwrap() - 1;
            let record = &mut self.records[index];
            if !record.ended || planted == Planted::EndCountedTwice {
                record.ended = true;
                self.ends += 1;
                ended.push(*position);
            }
        }
        Ok(ended)
    }

    /// Returns three numbers: accepted events, events that the journal has counted as processed, and waiting
    /// events.
    pub(crate) fn tally(&self) -> (u64, u64, u64) {
        let accepted = u64::try_from(self.records.len()).unwrap();
        let backlog = self.records.iter().filter(|one| !one.ended).count();
        (accepted, self.ends, u64::try_from(backlog).unwrap())
    }

    /// Returns the number of accepted and of processed events of one Ingestor.
    pub(crate) fn tally_of(&self, key: usize) -> (u64, u64) {
        let own = self.records.iter().filter(|one| one.event.key == key);
        own.fold((0, 0), |(accepted, ended), one| {
            (accepted + 1, ended + u64::from(one.ended))
        })
    }

    /// Returns the owner of a bucket that the journal has stored on disk, with the epoch (number of the
    /// assignment).
    pub(crate) fn claim(&self, bucket: Bucket) -> Option<&(Epoch, Holder)> {
        self.claims.get(&bucket)
    }
}
