//! Assigns each bucket to the pod that owns it, and to a warm standby pod that takes it over when the owner is
//! gone.
//!
//! The ring gives each bucket its preferred pods; the assignment picks one of them, given which
//! pods may own buckets, how heavy the buckets are, and who owns them today. Its rules, the most
//! important first:
//!
//! 1. **Buckets stay with their owners where they can.** Equal input moves nothing, and neither does a new leader. A
//!    bucket leaves its owner only where that pod is gone, gives its buckets away, or carries more than its bound.
//! 2. **Nobody is given more than its bound**: the larger of 1.10 times its share of the load, and
//!    its share and the heaviest bucket. The second makes it always possible: as long as a bucket has
//!    no owner, some pod carries no more than its share, and with any bucket no more than its bound
//!    (Mirrokni, Thorup and Zadimoghaddam, "Consistent hashing with bounded loads", 2018).
//! 3. Among those within their bounds **the newest build comes first**, so that what a rolling update
//!    takes from an old pod goes to a new one and moves once; then another zone than the owner's; then
//!    the order of the ring.
//!
//! The standby of a bucket is where it would go if its owner, alone, were gone: found by the same
//! code, so that the caches that were kept warm are those that are needed.
//!
//! Buckets without load, of which a small fleet has many, are assigned in the same way but apart
//! from the others, each counting as 1: so the fleet is still balanced when the next Ingestor
//! comes.
//!
//! Everything is integers and ordered maps: equal input gives equal bytes, on every machine.

mod deal;
mod slots;

use std::collections::{BTreeMap, BTreeSet};

use super::{
    buckets::Buckets,
    layout::{Balance, Layout, Placement, Wanted},
    names::Holder,
};
use base::{Bucket, IngestorUid};

use deal::Assigner;
use slots::Slots;

/// Buckets that a pod owns today, their total load, and the maximum load that the pod may be given.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Account {
    pub buckets: Buckets,
    pub load: u64,
    /// Maximum load that the pod may be given, in events a second. `None`: the pod gets no buckets, because it is
    /// dead, unreachable or being drained, or because its weight (its share of the load relative to other pods) is
    /// 0.
    pub bound: Option<u64>,
}

/// Chooses the pod that owns each bucket, and a standby pod that takes over from it. The result depends on `wanted`
/// alone.
///
/// Guarantees:
/// - with its own answer as `current` it gives the same answer again;
/// - a bucket leaves a candidate only while that one is above its bound, and a candidate is given a
///   bucket only if it stays within its bound;
/// - every bucket has an owner if there is a candidate.
///
/// A pod may stay above its bound where no single move gains as much as [`Wanted::gain_percent`], or
/// while [`Wanted::balance`] holds it.
#[must_use]
pub fn assign(wanted: &Wanted) -> Layout {
    let slots = Slots::new(wanted);
    let mut layout = Layout::new();
    for mut group in split_by_load(&slots, wanted) {
        group.assign_unowned();
        match wanted.balance {
            Balance::Free => group.balance(wanted.gain_percent),
            Balance::Held => {}
        }
        let standbys = group.standbys();
        for (bucket, owner) in group.owners() {
            let Some(owner) = slots.holder(owner).cloned() else {
                continue;
            };
            let standby = standbys
                .get(&bucket)
                .and_then(|id| slots.holder(*id))
                .cloned();
            layout.insert(bucket, Placement { owner, standby });
        }
    }
    layout
}

/// Returns the buckets, the load and the maximum load of each pod that owns buckets or may own some.
#[must_use]
pub fn accounts(wanted: &Wanted) -> BTreeMap<Holder, Account> {
    let slots = Slots::new(wanted);
    let [loaded, _] = split_by_load(&slots, wanted);
    let bounds = wanted.candidates.keys().map(|holder| {
        let account = Account {
            bound: slots.slot(holder).map(|id| loaded.bound(id)),
            ..Account::default()
        };
        (holder.clone(), account)
    });
    let mut accounts: BTreeMap<Holder, Account> = bounds.collect();
    for (bucket, holder) in &wanted.current {
        let account = accounts.entry(holder.clone()).or_default();
        account.buckets.insert(*bucket);
        account.load += u64::from(wanted.loads.get(bucket).copied().unwrap_or(0));
    }
    accounts
}

/// Returns the pods that may own `bucket`, in the order of preference that the consistent-hash ring gives. Pods
/// with a weight of 0 are left out.
#[must_use]
pub fn choices(wanted: &Wanted, bucket: Bucket) -> Vec<Holder> {
    let slots = Slots::new(wanted);
    let holders = slots.choices(bucket).filter_map(|id| slots.holder(id));
    holders.cloned().collect()
}

/// Returns whether a rolling update is under way: the pods that may own buckets run different builds.
#[must_use]
pub fn rolling(wanted: &Wanted) -> bool {
    let builds: BTreeSet<&str> = wanted.candidates.values().map(|c| &*c.build).collect();
    builds.len() > 1
}

/// Returns the number of Ingestors in each bucket. A bucket's load is at least that number.
#[must_use]
pub fn counted<'a>(ingestors: impl IntoIterator<Item = &'a IngestorUid>) -> BTreeMap<Bucket, u32> {
    let mut loads = BTreeMap::new();
    for uid in ingestors {
        let load: &mut u32 = loads.entry(Bucket::of(uid)).or_default();
        *load = load.saturating_add(1);
    }
    loads
}

/// Splits the buckets (shards) into two groups that are assigned to pods separately: those with load, and idle ones,
/// which cost 1 each. The slack of a group is how far a pod may always exceed its fair share.
fn split_by_load<'a>(slots: &'a Slots<'a>, wanted: &Wanted) -> [Assigner<'a>; 2] {
    let (mut loaded, mut idle) = (Vec::new(), Vec::new());
    for bucket in (0..wanted.buckets).map(Bucket) {
        match wanted.loads.get(&bucket).copied().unwrap_or(0) {
            0 => idle.push((bucket, 1)),
            load => loaded.push((bucket, u64::from(load))),
        }
    }
    let heaviest = loaded.iter().map(|(_, load)| *load).max().unwrap_or(0);
    let idle_slack = u64::from(wanted.buckets / EMPTY_PER_SLACK).max(1);
    [
        Assigner::new(slots, loaded, heaviest, &wanted.current),
        Assigner::new(slots, idle, idle_slack, &wanted.current),
    ]
}

/// A pod may own some more buckets without load than its fair share: one for each 128 buckets of the fleet, so 8 if
/// there are 1,024, or 10 % of its share if that is more. Such buckets cost nothing, so a small imbalance isn't
/// worth a write of the ShardMap.
const EMPTY_PER_SLACK: u16 = 128;

#[cfg(test)]
mod tests;
