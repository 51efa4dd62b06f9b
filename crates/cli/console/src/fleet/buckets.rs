//! Remembers which buckets (shards) another core has just taken over. It does no I/O.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use parking_lot::Mutex;
use serde::Serialize;

use super::Core;
use base::{Bucket, Millis};
use coordination::records::ShardMapSpec;

/// Time for which the page shows a bucket as newly taken over.
const HIGHLIGHT_MS: i64 = 60_000;

const MAX_TAKEOVERS: usize = 50;

/// What a gateway has seen of the `ShardMap`, which grants each bucket of the work to a core.
#[derive(Debug)]
pub struct FleetHistory {
    history: Mutex<History>,
    left_store: Option<String>,
}

#[derive(Debug, Default)]
struct History {
    shard_map: Option<Arc<ShardMapSpec>>,
    moved_at: BTreeMap<Bucket, Millis>,
    /// The newest first.
    takeovers: VecDeque<Takeover>,
}

#[derive(Clone, Debug, Serialize)]
struct Takeover {
    /// Unix time in milliseconds.
    at: i64,
    text: String,
}

#[derive(Debug, Serialize)]
pub(super) struct Buckets {
    count: u16,
    /// Those that have changed their owner lately.
    taken: Vec<u16>,
    takeovers: VecDeque<Takeover>,
}

impl FleetHistory {
    /// `left_store` is the URL of a store that this gateway runs without, and hasn't seen drained. Empty: unknown.
    #[must_use]
    pub fn new(left_store: Option<String>) -> Self {
        Self {
            history: Mutex::default(),
            left_store,
        }
    }

    /// Stores a new `ShardMap`, and records which buckets have another owner in it.
    pub fn update_shard_map(&self, map: Arc<ShardMapSpec>, now: Millis) {
        let mut history = self.history.lock();
        if let Some(previous) = history.shard_map.replace(Arc::clone(&map)) {
            let owner = |map: &ShardMapSpec, bucket| Some(map.grants.get(bucket)?.owner.clone());
            let moved = map.grants.keys().filter(|bucket| {
                owner(&previous, *bucket).is_some_and(|old| Some(old) != owner(&map, *bucket))
            });
            history.moved_at.extend(moved.map(|bucket| (*bucket, now)));
        }
    }

    /// Adds a line to the list of takeovers, in which cores took over the work of another.
    pub fn add_takeover(&self, now: Millis, text: String) {
        let takeovers = &mut self.history.lock().takeovers;
        takeovers.push_front(Takeover { at: now.0, text });
        takeovers.truncate(MAX_TAKEOVERS);
    }

    pub(super) fn left_store(&self) -> Option<&str> {
        self.left_store.as_deref()
    }

    /// Returns the latest `ShardMap`, if one has arrived, and what has moved.
    pub(super) fn read(&self, now: Millis) -> (Option<Arc<ShardMapSpec>>, Buckets) {
        let mut history = self.history.lock();
        history.moved_at.retain(|_, at| now.0 - at.0 < HIGHLIGHT_MS);
        let buckets = Buckets {
            count: history.shard_map.as_ref().map_or(0, |map| map.buckets),
            taken: history.moved_at.keys().map(|bucket| bucket.0).collect(),
            takeovers: history.takeovers.clone(),
        };
        (history.shard_map.clone(), buckets)
    }
}

pub(super) fn cores(map: &ShardMapSpec) -> Vec<Core> {
    let cores = map.members.iter().map(|(pod, member)| {
        let grants = map
            .grants
            .iter()
            .filter(|(_, grant)| grant.owner.pod == *pod);
        let owned: Vec<_> = grants.map(|(bucket, _)| bucket.0).collect();
        Core {
            name: pod.to_string(),
            state: format!("{:?}", member.state),
            zone: member.zone.to_string(),
            build: None,
            leads: map.leader.pod == *pod,
            buckets: owned.len(),
            backlog: None,
            owned,
        }
    });
    cores.collect()
}
