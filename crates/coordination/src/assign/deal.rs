//! Assigns buckets to pods, those with load apart from those without: keeps what can stay, places buckets without
//! an owner, and moves buckets away from overloaded pods.

use std::{cmp::Reverse, collections::BTreeMap};

use super::slots::{PerSlot, SlotId, Slots};
use crate::names::Holder;
use base::Bucket;

/// Maximum load that a pod may be given, in percent of its fair share of the fleet's load.
const BOUND_PERCENT: u128 = 110;

#[derive(Debug)]
pub(super) struct Assigner<'a> {
    slots: &'a Slots<'a>,
    /// Buckets to assign, by falling load, then by number: heavy ones are placed first, while there is room.
    buckets: Vec<Item<'a>>,
    /// Sum of the loads of all `buckets`. An idle bucket counts as 1.
    total_cost: u64,
    /// Sum of the weights of all eligible pods. A pod's fair share is `total_load` × its weight / this.
    total_weight: u64,
    /// Load that a pod is allowed above its fair share. If 10 % of the share is more, that applies.
    slack: u64,
    loads: LoadTable,
}

#[derive(Debug)]
struct Item<'a> {
    bucket: Bucket,
    cost: u64,
    owner: Option<SlotId>,
    /// Zone of the bucket's former owner, if the bucket has no owner now and that zone is known.
    old_zone: Option<&'a str>,
}

/// Load that each pod has, and the maximum load that it may be given.
#[derive(Clone, Debug)]
struct LoadTable {
    load: PerSlot,
    limit: PerSlot,
}

/// Possible move of a bucket from an overloaded pod to another one. The smallest is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Transfer {
    preference: Preference,
    /// The bucket's index in `Assigner::buckets`.
    index: usize,
    to: SlotId,
    cost: u64,
}

/// Pods that may take a bucket with this `load` from one overloaded pod. They are computed once for each load.
#[derive(Debug)]
struct MoveCandidates {
    cost: u64,
    eligible: PerSlot,
    /// Rank of the newest build among these pods; 0 is the newest in the fleet. `None`: no pod may take the bucket.
    newest_build: Option<usize>,
}

/// Sort key of a pod as the next owner of a bucket. The smallest is the best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Preference {
    build: usize,
    same_zone: bool,
    ring_rank: usize,
}

impl<'a> Assigner<'a> {
    /// Starts an assignment of buckets (shards) to pods, in which each bucket stays with its `current` owner if that
    /// pod is still eligible. `slack` is the load that a pod may always have above its fair share.
    pub(super) fn new(
        slots: &'a Slots<'a>,
        mut costs: Vec<(Bucket, u64)>,
        slack: u64,
        current: &BTreeMap<Bucket, Holder>,
    ) -> Self {
        costs.sort_unstable_by_key(|(bucket, cost)| (Reverse(*cost), *bucket));
        let total_cost = costs.iter().map(|(_, cost)| *cost).sum();
        let mut loads = LoadTable {
            load: slots.zeros(),
            limit: load_limits(slots, None, total_cost, slack),
        };
        // Looks up a bucket's owner, and adds the bucket's load to that pod's.
        let to_item = |(bucket, cost)| {
            let holder = current.get(&bucket);
            let owner = holder.and_then(|holder| slots.slot(holder));
            if let Some(id) = owner {
                loads.load.add(id, cost);
            }
            Item {
                bucket,
                cost,
                owner,
                old_zone: holder
                    .filter(|_| owner.is_none())
                    .and_then(|holder| slots.former_zone(holder)),
            }
        };
        Self {
            buckets: costs.into_iter().map(to_item).collect(),
            total_weight: slots.all().map(|id| slots.weight(id)).sum(),
            slots,
            total_cost,
            slack,
            loads,
        }
    }

    /// Assigns a pod to every bucket that has no owner, if any pod may own buckets.
    pub(super) fn assign_unowned(&mut self) {
        for item in self.buckets.iter_mut().filter(|item| item.owner.is_none()) {
            item.owner = best_pod(self.slots, &self.loads, item, item.old_zone);
            if let Some(to) = item.owner {
                self.loads.load.add(to, item.cost);
            }
        }
    }

    /// Moves buckets (shards) off overloaded pods while a move improves the balance by `gain_percent` of the mean
    /// load. Each move brings two pods' loads closer together, so the loop ends. A second call moves nothing.
    pub(super) fn balance(&mut self, gain_percent: u32) {
        let mut moved = true;
        while moved {
            moved = false;
            for from in self.slots.all() {
                while let Some(transfer) = self.best_move(from, gain_percent) {
                    self.loads.load.subtract(from, transfer.cost);
                    self.loads.load.add(transfer.to, transfer.cost);
                    if let Some(item) = self.buckets.get_mut(transfer.index) {
                        item.owner = Some(transfer.to);
                    }
                    moved = true;
                }
            }
        }
    }

    /// Returns the best move of a bucket (shard) away from the overloaded pod `from`. To keep moves few and small, it
    /// prefers the heaviest bucket that doesn't exceed the pod's excess load, else the lightest one that does. `None`:
    /// the pod is within its limit, or no move improves the balance by `gain_percent` of the mean load.
    fn best_move(&self, from: SlotId, gain_percent: u32) -> Option<Transfer> {
        let (load, limit) = (self.loads.load.get(from), self.loads.limit.get(from));
        let excess = load.checked_sub(limit).filter(|excess| *excess > 0)?;
        // `buckets` is sorted by falling load. For an excess of 10 the order is 10, 9, 8, …, then 11, 12, ….
        let split = self.buckets.partition_point(|item| item.cost > excess);
        let search_order = (split..self.buckets.len()).chain((0..split).rev());
        let mut best: Option<Transfer> = None;
        let mut targets: Option<MoveCandidates> = None;
        for index in search_order {
            let Some(item) = self.buckets.get(index) else {
                continue;
            };
            if best.is_some_and(|best| best.cost != item.cost) {
                break;
            }
            if item.owner == Some(from) {
                let targets = match targets.take() {
                    Some(known) if known.cost == item.cost => targets.insert(known),
                    _ => targets.insert(self.candidates(from, item.cost, gain_percent)),
                };
                let found = targets.best_move(self.slots, index, item);
                best = best.into_iter().chain(found).min();
            }
        }
        best
    }

    /// Returns the pods that may take a bucket (shard) with this `load` from the overloaded pod `from`: those that stay
    /// within their limits, if the move improves the balance by at least `gain_percent` of the mean load.
    fn candidates(&self, from: SlotId, cost: u64, gain_percent: u32) -> MoveCandidates {
        let mut targets = MoveCandidates {
            cost,
            eligible: self.slots.zeros(),
            newest_build: None,
        };
        for to in self.slots.all().filter(|to| *to != from) {
            if self.loads.fits(to, cost) && self.is_worth_moving(from, to, cost, gain_percent) {
                // 1 marks the pod as eligible. The newest build has the lowest rank.
                targets.eligible.set(to, 1);
                let build = self.slots.build_rank(to);
                targets.newest_build = Some(
                    targets
                        .newest_build
                        .map_or(build, |newest| newest.min(build)),
                );
            }
        }
        targets
    }

    /// Returns whether it is worth moving a bucket (shard) between two pods: `to` must end up with less load than
    /// `from` has now, by at least `gain_percent` of the mean load. Each load is divided by the pod's weight; the
    /// inequality is multiplied out, so that integers suffice.
    fn is_worth_moving(&self, from: SlotId, to: SlotId, cost: u64, gain_percent: u32) -> bool {
        let weight = |id| u128::from(self.slots.weight(id));
        let load = |id| u128::from(self.loads.load.get(id));
        let from_before = load(from) * weight(to);
        let to_after = (load(to) + u128::from(cost)) * weight(from);
        let mean = u128::from(self.total_cost) * weight(from) * weight(to);
        let gain = from_before.saturating_sub(to_after) * u128::from(self.total_weight);
        gain > 0 && gain * 100 >= mean * u128::from(gain_percent)
    }

    pub(super) fn owners(&self) -> impl Iterator<Item = (Bucket, SlotId)> + '_ {
        let owned = |item: &Item<'_>| item.owner.map(|owner| (item.bucket, owner));
        self.buckets.iter().filter_map(owned)
    }

    /// Returns the maximum load that the pod `id` may be given.
    pub(super) fn bound(&self, id: SlotId) -> u64 {
        self.loads.limit.get(id)
    }

    /// Returns each bucket's standby: the pod that would get the bucket (shard) if only its owner failed.
    pub(super) fn standbys(&self) -> BTreeMap<Bucket, SlotId> {
        let mut standbys = BTreeMap::new();
        for owner in self.slots.all() {
            let mut loads = LoadTable {
                load: self.loads.load.clone(),
                limit: load_limits(self.slots, Some(owner), self.total_cost, self.slack),
            };
            // The missing owner counts as full, so `best_pod` picks it only if there is no other pod.
            loads.load.set(owner, u64::MAX);
            let zone = self.slots.zone(owner);
            for item in self.buckets.iter().filter(|item| item.owner == Some(owner)) {
                let found = best_pod(self.slots, &loads, item, zone);
                if let Some(to) = found.filter(|to| *to != owner) {
                    loads.load.add(to, item.cost);
                    standbys.insert(item.bucket, to);
                }
            }
        }
        standbys
    }
}

impl MoveCandidates {
    /// Returns the best move of `bucket` (a shard) away from its overloaded owner. The target is the first pod on the
    /// consistent-hash ring that is marked as eligible (with a 1) and runs the newest build among the eligible pods.
    fn best_move(&self, slots: &Slots<'_>, index: usize, item: &Item<'_>) -> Option<Transfer> {
        let newest = self.newest_build?;
        let mut choices = slots.choices(item.bucket).enumerate();
        let is_best = |to: SlotId| self.eligible.get(to) == 1 && slots.build_rank(to) == newest;
        let (rank, to) = choices.find(|(_, to)| is_best(*to))?;
        Some(Transfer {
            preference: preference(slots, None, rank, to),
            index,
            to,
            cost: item.cost,
        })
    }
}

impl LoadTable {
    fn fits(&self, to: SlotId, cost: u64) -> bool {
        self.load.get(to).saturating_add(cost) <= self.limit.get(to)
    }
}

/// Returns the best pod for a bucket (shard) without an owner: the preferred one among those with room for it, else the
/// one that ends up least above its limit. Pods outside `old_zone`, the previous owner's, are preferred.
fn best_pod(
    slots: &Slots<'_>,
    loads: &LoadTable,
    item: &Item<'_>,
    zone: Option<&str>,
) -> Option<SlotId> {
    let key = |(rank, to): &(usize, SlotId)| {
        let new_load = loads.load.get(*to).saturating_add(item.cost);
        let excess = new_load.saturating_sub(loads.limit.get(*to));
        (excess, preference(slots, zone, *rank, *to))
    };
    let choices = slots.choices(item.bucket).enumerate();
    choices.min_by_key(key).map(|(_, to)| to)
}

/// Returns the sort key of a pod as a bucket's owner; the smallest is the best. A newer build counts first, then being
/// outside the previous owner's `old_zone`, which may fail as a whole, then the pod's rank on the hash ring.
fn preference(slots: &Slots<'_>, zone: Option<&str>, ring_rank: usize, to: SlotId) -> Preference {
    Preference {
        build: slots.build_rank(to),
        same_zone: zone.is_some() && slots.zone(to) == zone,
        ring_rank,
    }
}

/// Returns each pod's load limit: the larger of 110 % of its fair share, and its fair share plus `slack`. The fair
/// shares divide the load `total` by the pods' weights. The pod `without` gets nothing.
fn load_limits(slots: &Slots<'_>, without: Option<SlotId>, total: u64, slack: u64) -> PerSlot {
    let mut bounds = slots.zeros();
    let pods = || slots.all().filter(|id| Some(*id) != without);
    let weights: u128 = pods().map(|id| u128::from(slots.weight(id))).sum();
    for id in pods() {
        let share = u128::from(total) * u128::from(slots.weight(id));
        let by_percent = (share * BOUND_PERCENT / 100)
            .checked_div(weights)
            .unwrap_or(0);
        let by_slack = share.checked_div(weights).unwrap_or(0) + u128::from(slack);
        let bound = by_percent.max(by_slack);
        bounds.set(id, u64::try_from(bound).unwrap_or(u64::MAX));
    }
    bounds
}
