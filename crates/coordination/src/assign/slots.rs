//! Numbers the pods that may own buckets, and ranks them for each bucket in the order of the consistent-hash ring.

use std::{collections::BTreeMap, sync::Arc};

use crate::{
    layout::{Candidate, Wanted},
    names::{Holder, newer},
    ring::{Ring, Seat},
};
use base::Bucket;

/// Index of a pod among all pods that may own buckets, in the order of their names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct SlotId(usize);

#[derive(Debug)]
struct Slot<'a> {
    holder: &'a Holder,
    candidate: &'a Candidate,
    weight: u64,
    /// Rank of the build that the pod runs: 0 for the newest build in the fleet, 1 for the one before, and so on.
    build_rank: usize,
}

/// All pods that may own buckets: the candidates with a weight above 0.
#[derive(Debug)]
pub(super) struct Slots<'a> {
    slots: Vec<Slot<'a>>,
    zones: &'a BTreeMap<Holder, Arc<str>>,
    candidates: &'a BTreeMap<Holder, Candidate>,
    ring: Ring,
}

/// Upper limit for a pod's weight, so that products of weights and loads stay within 128 bits.
const MAX_WEIGHT: u32 = 1_000_000;

impl<'a> Slots<'a> {
    /// Numbers the pods that may own buckets (shards), ranks their builds from the newest, and builds their hash ring.
    pub(super) fn new(wanted: &'a Wanted) -> Self {
        let eligible = || {
            wanted
                .candidates
                .iter()
                .filter(|(_, candidate)| candidate.weight > 0)
        };
        let mut builds: Vec<&str> = eligible().map(|(_, candidate)| &*candidate.build).collect();
        // `newer` compares two builds like version numbers: the greater one is newer.
        builds.sort_by(|a, b| newer(b, a));
        builds.dedup_by(|a, b| newer(a, b).is_eq());
        let slots: Vec<Slot<'a>> = eligible()
            .map(|(holder, candidate)| Slot {
                holder,
                weight: u64::from(candidate.weight.min(MAX_WEIGHT)),
                build_rank: builds
                    .iter()
                    .position(|build| newer(build, &candidate.build).is_eq())
                    .unwrap_or(builds.len()),
                candidate,
            })
            .collect();
        let seats = slots.iter().map(|slot| Seat {
            // By pod, not by holder: a pod that restarts keeps its place on the ring.
            pod: slot.holder.pod.clone(),
            weight: slot.candidate.weight.min(MAX_WEIGHT),
            zone: Arc::clone(&slot.candidate.zone),
        });
        Self {
            ring: Ring::new(wanted.buckets, seats.collect()),
            zones: &wanted.zones,
            candidates: &wanted.candidates,
            slots,
        }
    }

    /// Returns all pods that may own buckets, in the order of their names.
    pub(super) fn all(&self) -> impl Iterator<Item = SlotId> + use<> {
        (0..self.slots.len()).map(SlotId)
    }

    /// Returns all pods that may own `bucket`, in the order of preference that the consistent-hash ring gives.
    pub(super) fn choices(&self, bucket: Bucket) -> impl Iterator<Item = SlotId> + '_ {
        let ranking = self.ring.ranking(bucket).iter();
        ranking.map(|index| SlotId(usize::from(*index)))
    }

    pub(super) fn slot(&self, holder: &Holder) -> Option<SlotId> {
        let found = self.slots.binary_search_by(|slot| slot.holder.cmp(holder));
        found.ok().map(SlotId)
    }

    pub(super) fn holder(&self, id: SlotId) -> Option<&'a Holder> {
        self.slots.get(id.0).map(|slot| slot.holder)
    }

    pub(super) fn weight(&self, id: SlotId) -> u64 {
        self.slots.get(id.0).map_or(0, |slot| slot.weight)
    }

    /// Returns how many builds in the fleet are newer than this pod's. An unknown pod ranks last (`usize::MAX`).
    pub(super) fn build_rank(&self, id: SlotId) -> usize {
        self.slots
            .get(id.0)
            .map_or(usize::MAX, |slot| slot.build_rank)
    }

    /// Returns the zone of a pod that can't get buckets (shards): it isn't Active, or its weight is 0. `None`: unknown.
    pub(super) fn former_zone(&self, holder: &Holder) -> Option<&'a str> {
        let weightless = || {
            self.candidates
                .get(holder)
                .map(|candidate| &*candidate.zone)
        };
        self.zones
            .get(holder)
            .map(|zone| &**zone)
            .or_else(weightless)
    }

    pub(super) fn zone(&self, id: SlotId) -> Option<&'a str> {
        self.slots.get(id.0).map(|slot| &*slot.candidate.zone)
    }

    /// Creates a table with a 0 for each pod that may own buckets, for example to add up their loads.
    pub(super) fn zeros(&self) -> PerSlot {
        PerSlot(vec![0; self.slots.len()])
    }
}

/// One number for each pod that may own buckets, such as its load.
#[derive(Clone, Debug)]
pub(super) struct PerSlot(Vec<u64>);

impl PerSlot {
    pub(super) fn get(&self, id: SlotId) -> u64 {
        self.0.get(id.0).copied().unwrap_or(0)
    }

    /// Sets one pod's value, such as its load. An index out of range is ignored.
    pub(super) fn set(&mut self, id: SlotId, number: u64) {
        if let Some(slot) = self.0.get_mut(id.0) {
            *slot = number;
        }
    }

    pub(super) fn add(&mut self, id: SlotId, number: u64) {
        self.set(id, self.get(id).saturating_add(number));
    }

    pub(super) fn subtract(&mut self, id: SlotId, number: u64) {
        self.set(id, self.get(id).saturating_sub(number));
    }
}
