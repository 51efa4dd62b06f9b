//! Predicts which buckets would move if a fleet changed, and compares two assignments of buckets to pods.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    assign::assign,
    buckets::Buckets,
    layout::{Candidate, Layout, Wanted},
    names::{Holder, PodName},
};
use base::Bucket;

/// A change to a fleet, to preview which buckets it would move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FleetChange {
    /// The preview assumes that the pod with this name is gone.
    Without(PodName),
    /// This many pods are added, with the newest build and a weight of 100, in the zones with the fewest pods.
    Add(u16),
    /// Every pod of a zone is gone.
    ZoneDown(Arc<str>),
}

/// Error: the pod or zone whose loss should be previewed doesn't exist.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoSuch {
    /// No active replica has a pod with this name.
    #[error("no Active replica is called {name}; there are: {}", known.join(", "))]
    Pod {
        name: String,
        /// Names of the existing pods.
        known: Vec<String>,
    },
    /// No active replica is in this zone.
    #[error("no Active replica is in zone {name}; there are: {}", known.join(", "))]
    Zone {
        name: String,
        /// Names of the existing zones.
        known: Vec<String>,
    },
}

/// Number of buckets that one pod owns, and the sum of their loads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Share {
    pub buckets: usize,
    pub load: u64,
}

/// Buckets that go from one pod to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shift {
    /// Previous owner of the buckets. `None`: they had none.
    pub from: Option<Holder>,
    /// Next owner of the buckets. `None`: they get none.
    pub to: Option<Holder>,
    pub buckets: Buckets,
    pub load: u64,
}

/// Differences between two assignments of buckets to pods.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Diff {
    /// Buckets that get another owner, ordered by the pods' names.
    pub shifts: Vec<Shift>,
    /// Number of buckets and load of each pod: first before the change of owners, then after it.
    pub shares: BTreeMap<Holder, (Share, Share)>,
}

impl Diff {
    /// Returns the number and the total load of the buckets whose owners differ between the two assignments.
    #[must_use]
    pub fn moved(&self) -> Share {
        self.shifts
            .iter()
            .fold(Share::default(), |sum, shift| Share {
                buckets: sum.buckets + shift.buckets.len(),
                load: sum.load + shift.load,
            })
    }
}

/// Compares two assignments of buckets to pods.
#[must_use]
pub fn diff(
    before: &BTreeMap<Bucket, Holder>,
    after: &BTreeMap<Bucket, Holder>,
    loads: &BTreeMap<Bucket, u32>,
) -> Diff {
    let load = |bucket| u64::from(loads.get(&bucket).copied().unwrap_or(0));
    let mut diff = Diff::default();
    let mut shifts: BTreeMap<(Option<&Holder>, Option<&Holder>), Shift> = BTreeMap::new();
    let all: BTreeSet<Bucket> = before.keys().chain(after.keys()).copied().collect();
    for bucket in all {
        let (from, to) = (before.get(&bucket), after.get(&bucket));
        let cost = load(bucket);
        let mut add_share =
            |holder: Option<&Holder>, side: fn(&mut (Share, Share)) -> &mut Share| {
                if let Some(holder) = holder {
                    let share = side(diff.shares.entry(holder.clone()).or_default());
                    share.buckets += 1;
                    share.load += cost;
                }
            };
        add_share(from, |(before, _)| before);
        add_share(to, |(_, after)| after);
        if from != to {
            let shift = shifts.entry((from, to)).or_insert_with(|| Shift {
                from: from.cloned(),
                to: to.cloned(),
                buckets: Buckets::EMPTY,
                load: 0,
            });
            shift.buckets.insert(bucket);
            shift.load += cost;
        }
    }
    diff.shifts = shifts.into_values().collect();
    diff
}

/// Returns which buckets (shards) would move if the fleet lost a pod (`Without`) or a zone, or gained pods (`Add`).
/// `input` describes the present fleet, its owners and its loads.
///
/// # Errors
/// The pod or zone in `change` doesn't exist in the fleet.
pub fn preview(input: &Wanted, change: &FleetChange) -> Result<Diff, NoSuch> {
    let mut changed = input.clone();
    match change {
        FleetChange::Without(pod) => {
            remove_pods(&mut changed, |holder, _| holder.pod == *pod).ok_or_else(|| {
                NoSuch::Pod {
                    name: pod.to_string(),
                    known: input.candidates.keys().map(|h| h.pod.to_string()).collect(),
                }
            })?;
        }
        FleetChange::ZoneDown(zone) => {
            remove_pods(&mut changed, |_, candidate| candidate.zone == *zone).ok_or_else(|| {
                let zones: BTreeSet<&str> = input.candidates.values().map(|c| &*c.zone).collect();
                NoSuch::Zone {
                    name: zone.to_string(),
                    known: zones.into_iter().map(str::to_owned).collect(),
                }
            })?;
        }
        FleetChange::Add(count) => (0..*count).for_each(|_| add_pod(&mut changed)),
    }
    Ok(diff(
        &input.current,
        &owners(&assign(&changed)),
        &input.loads,
    ))
}

/// Returns the owner of each bucket in an assignment.
#[must_use]
pub fn owners(layout: &Layout) -> BTreeMap<Bucket, Holder> {
    let owner =
        |(bucket, place): (&Bucket, &super::layout::Placement)| (*bucket, place.owner.clone());
    layout.iter().map(owner).collect()
}

/// Removes the matching pods from those that may own buckets, and notes their zones. `None`: no pod matched.
fn remove_pods(input: &mut Wanted, matches: impl Fn(&Holder, &Candidate) -> bool) -> Option<()> {
    let (removed, remaining) = std::mem::take(&mut input.candidates)
        .into_iter()
        .partition(|(holder, candidate)| matches(holder, candidate));
    input.candidates = remaining;
    let removed: BTreeMap<Holder, Candidate> = removed;
    let found = !removed.is_empty();
    let zones = removed
        .into_iter()
        .map(|(holder, candidate)| (holder, candidate.zone));
    input.zones.extend(zones);
    found.then_some(())
}

/// Weight of a replica for which none is configured.
const USUAL_WEIGHT: u32 = 100;

/// Adds a made-up pod to those that may own buckets (shards), to preview a scale-up. It gets the next free ordinal, the
/// newest build (`newer` compares versions), and the zone with the fewest pods.
fn add_pod(input: &mut Wanted) {
    let pods: BTreeSet<&str> = input
        .candidates
        .keys()
        .map(|holder| &*holder.pod.0)
        .collect();
    let first = pods.first().copied().unwrap_or("new");
    let stem = first.trim_end_matches(|c: char| c.is_ascii_digit());
    let stem = if stem.ends_with('-') {
        stem.to_owned()
    } else {
        format!("{first}-")
    };
    let name = (0..=pods.len())
        .map(|n| format!("{stem}{n}"))
        .find(|name| !pods.contains(name.as_str()))
        .unwrap_or(stem);
    let mut zones: BTreeMap<&Arc<str>, usize> = BTreeMap::new();
    for candidate in input.candidates.values() {
        *zones.entry(&candidate.zone).or_default() += 1;
    }
    let emptiest = zones.into_iter().min_by_key(|(_, pods)| *pods);
    let builds = input.candidates.values().map(|candidate| &candidate.build);
    let newest = builds.max_by(|a, b| super::names::newer(a, b));
    let unknown = || Arc::from("");
    let candidate = Candidate {
        zone: emptiest.map_or_else(unknown, |(zone, _)| Arc::clone(zone)),
        region: Arc::from(""),
        weight: USUAL_WEIGHT,
        build: newest.map_or_else(unknown, Arc::clone),
    };
    let holder = Holder {
        pod: PodName(Arc::from(name)),
        incarnation: 1,
    };
    input.candidates.insert(holder, candidate);
}

#[cfg(test)]
#[path = "preview/tests.rs"]
mod tests;
