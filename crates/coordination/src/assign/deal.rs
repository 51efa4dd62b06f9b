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
    /// Buckets to assign to pods, sorted by falling cost, then by number. Heavy buckets are placed first, while
    /// there is room for them.
    buckets: Vec<Item<'a>>,
    /// Sum of the costs of all `buckets`. The cost of a bucket is its load, or 1 if it has none.
    total_cost: u64,
    /// Sum of the weights of all pods that may own buckets. A pod's fair share is `total_cost` × its weight / this.
    total_weight: u64,
    /// Load that a pod may always have above its fair share. Its limit is the fair share plus this number, or 110 %
    /// of the fair share if that is more.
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

/// Possible move of a bucket from an overloaded pod to another one. Moves can be compared: the smallest is the
/// best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Transfer {
    preference: Preference,
    /// The bucket's index in `Assigner::buckets`.
    index: usize,
    to: SlotId,
    cost: u64,
}

/// Pods that may take a bucket with a certain `cost` from one overloaded pod. They are the same for all of that pod's
/// buckets with this cost, so they are found only once.
#[derive(Debug)]
struct MoveCandidates {
    cost: u64,
    eligible: PerSlot,
    /// Newest build that runs on any of the pods which may take the bucket, as a rank: 0 is the newest build in the
    /// fleet, 1 the one before it. `None`: no pod may take the bucket.
    newest_build: Option<usize>,
}

/// Preference for a pod as the next owner of a bucket: first a newer build, then another zone, then the order of
/// the consistent-hash ring. The smallest value is the best.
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
        // Looks up a bucket's owner, and adds the bucket's cost to that pod's load.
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

    /// Moves buckets away from overloaded pods, as long as a move improves the balance by at least `gain_percent`
    /// of the mean load. Each move brings the loads of two pods closer together, so the loop ends. A second call
    /// moves nothing.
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

    /// Returns the best move of a bucket away from the pod `from`. If the pod's load is 10 above its limit, it
    /// gives away a bucket with a load of 10, else of 9, 8 and so on, and only then one of 11 or more: so few
    /// buckets and little load move. `None`: the pod is within its limit, or no move improves the balance enough.
    fn best_move(&self, from: SlotId, gain_percent: u32) -> Option<Transfer> {
        let (load, limit) = (self.loads.load.get(from), self.loads.limit.get(from));
        let excess = load.checked_sub(limit).filter(|excess| *excess > 0)?;
        // `buckets` is sorted by falling cost.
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

    /// Returns the pods that may take a bucket with the load `cost` from the overloaded pod `from`: those that stay
    /// within their limits, if the move improves the balance by at least `gain_percent` of the mean load.
    fn candidates(&self, from: SlotId, cost: u64, gain_percent: u32) -> MoveCandidates {
        let mut targets = MoveCandidates {
            cost,
            eligible: self.slots.zeros(),
            newest_build: None,
        };
        for to in self.slots.all().filter(|to| *to != from) {
            if self.loads.fits(to, cost) && self.is_worth_moving(from, to, cost, gain_percent) {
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

    /// Returns whether it is worth moving a bucket with the load `cost` from the pod `from` to the pod `to`. It is
    /// if `to` then has less load than `from` has now, by at least `gain_percent` of the mean load. Each load is
    /// divided by the pod's weight; the inequality is multiplied out, so that integers suffice.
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

    /// Returns each bucket's standby: the pod that would get the bucket if its owner, alone, were gone.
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
    /// Returns the best move of the bucket `item` away from its overloaded owner. Among the pods that may take the
    /// bucket, those with the newest build come first, then the order of the consistent-hash ring decides.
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

/// Returns the best pod for a bucket without an owner: the preferred one among the pods that have room for it. If
/// none has, it is the pod that ends up with the least load above its limit.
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

/// Returns the sort key of the pod `to` as a bucket's owner; the smallest is the best. A newer build counts first, then
/// being outside the previous owner's `zone`, which may fail as a whole, then the pod's rank on the hash ring.
fn preference(slots: &Slots<'_>, zone: Option<&str>, ring_rank: usize, to: SlotId) -> Preference {
    Preference {
        build: slots.build_rank(to),
        same_zone: zone.is_some() && slots.zone(to) == zone,
        ring_rank,
    }
}

/// Returns the maximum load of each pod, if the pods share a load of `total` by their weights. `without` is a pod
/// that gets nothing; `slack` is the load that a pod may always have above its share.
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
