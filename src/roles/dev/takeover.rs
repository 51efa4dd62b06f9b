//! Measures how long the buckets (shards) of a dead core take to get other owners, for `dev` to print. Does no I/O.
//!
//! A death is recorded with its time. The takeover is complete with the first map in which that core owns nothing.

use std::{
    collections::BTreeMap,
    fmt,
    time::{Duration, Instant},
};

use base::Bucket;
use coordination::{
    names::{Holder, PodName},
    records::ShardMapSpec,
};

/// Tracks how other cores take over the buckets of cores that died, by the newest `ShardMap`.
#[derive(Debug, Default)]
pub(super) struct Takeovers {
    /// Owner of each bucket in the newest `ShardMap`.
    owners: BTreeMap<Bucket, Holder>,
    pending: Vec<Death>,
}

#[derive(Debug)]
struct Death {
    pod: PodName,
    noticed_at: Instant,
    /// Buckets that the dead core owned, each with its holder then. A restarted core is another holder.
    buckets: BTreeMap<Bucket, Holder>,
}

/// A completed takeover: all buckets of a dead core are owned by other cores, or by the same one after its restart.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Takeover {
    pub(super) pod: PodName,
    pub(super) buckets: usize,
    /// The new owners, each with the number of the dead core's buckets that it has.
    pub(super) new_owners: BTreeMap<Holder, usize>,
    /// Time from the death of the core until all its buckets had new owners.
    pub(super) duration: Duration,
}

impl Takeovers {
    /// Records that a core died, and which buckets are to be taken over.
    pub(super) fn record_death(&mut self, pod: &PodName, now: Instant) {
        let mut buckets = self.owners.clone();
        buckets.retain(|_, owner| owner.pod == *pod);
        // When a pod dies again before its buckets have other owners, its first death counts.
        let is_pending = self.pending.iter().any(|death| death.pod == *pod);
        if !buckets.is_empty() && !is_pending {
            self.pending.push(Death {
                pod: pod.clone(),
                noticed_at: now,
                buckets,
            });
        }
    }

    /// Records a new version of the `ShardMap`, and returns the takeovers that it completes.
    pub(super) fn observe_map(&mut self, map: &ShardMapSpec, now: Instant) -> Vec<Takeover> {
        let owners = map.grants.iter();
        self.owners = owners
            .map(|(bucket, grant)| (*bucket, grant.owner.clone()))
            .collect();
        let owners = &self.owners;
        let mut completed = Vec::new();
        // A death stays pending until each of its buckets has a new owner.
        self.pending.retain(|death| {
            let mut new_owners: BTreeMap<Holder, usize> = BTreeMap::new();
            for (bucket, dead_owner) in &death.buckets {
                match owners.get(bucket) {
                    Some(owner) if owner != dead_owner => {
                        *new_owners.entry(owner.clone()).or_default() += 1;
                    }
                    Some(_) | None => return true,
                }
            }
            completed.push(Takeover {
                pod: death.pod.clone(),
                buckets: death.buckets.len(),
                new_owners,
                duration: now.saturating_duration_since(death.noticed_at),
            });
            false
        });
        completed
    }
}

impl fmt::Display for Takeover {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let shares = self.new_owners.iter();
        let shares = shares.map(|(owner, count)| format!("{owner} ({count})"));
        write!(
            f,
            "the {} buckets of {} are owned by {} after {} ms",
            self.buckets,
            self.pod,
            shares.collect::<Vec<_>>().join(" and "),
            self.duration.as_millis()
        )
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use base::{
        Epoch,
        time::{Clock as _, SystemClock},
    };
    use coordination::records::Grant;

    fn holder(text: &str) -> Holder {
        text.parse().unwrap()
    }

    fn map(version: u64, owners: &[&str]) -> ShardMapSpec {
        let grants = owners.iter().enumerate().map(|(bucket, owner)| {
            let bucket = Bucket(u16::try_from(bucket).unwrap());
            let grant = Grant {
                owner: holder(owner),
                epoch: Epoch(version),
            };
            (bucket, grant)
        });
        ShardMapSpec {
            term: 1,
            version,
            leader: holder("a#1"),
            buckets: 4,
            members: BTreeMap::new(),
            grants: grants.collect(),
            moves: BTreeMap::new(),
        }
    }

    #[test]
    fn completes_with_the_last_bucket() {
        let start = SystemClock.instant();
        let at = |ms| start + Duration::from_millis(ms);
        let mut takeovers = Takeovers::default();
        takeovers.observe_map(&map(1, &["a#1", "b#1", "b#1"]), at(0));
        takeovers.record_death(&PodName("b".into()), at(10));
        let mut observe = |version, owners, ms| {
            let completed = takeovers.observe_map(&map(version, owners), at(ms));
            Vec::from_iter(completed.iter().map(ToString::to_string))
        };
        // Half of it is no takeover.
        assert!(observe(2, &["a#1", "a#1", "b#1"], 50).is_empty());
        let text = "the 2 buckets of b are owned by a#1 (1) and c#1 (1) after 200 ms";
        assert_eq!(observe(3, &["a#1", "a#1", "c#1"], 210), [text]);
        assert!(observe(4, &["a#1", "a#1", "c#1"], 300).is_empty());
    }

    #[test]
    fn restarted_core_counts_as_heir() {
        let start = SystemClock.instant();
        let mut takeovers = Takeovers::default();
        takeovers.observe_map(&map(1, &["b#1"]), start);
        takeovers.record_death(&PodName("c".into()), start);
        takeovers.record_death(&PodName("b".into()), start);
        let done = takeovers.observe_map(&map(2, &["b#2"]), start);
        assert_eq!(done.len(), 1);
        assert_eq!(done[0].new_owners, BTreeMap::from([(holder("b#2"), 1)]));
    }
}
