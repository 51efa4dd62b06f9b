//! Remembers for the page which buckets (shards) another core has just taken over. It does no I/O.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use admin::journals::StoreStatus;
use base::{Bucket, Millis};
use coordination::records::ShardMapSpec;
use parking_lot::Mutex;
use serde_json::{Value, json};

/// Time for which the page shows a bucket as newly taken over.
const HIGHLIGHT_MS: i64 = 60_000;

const MAX_TAKEOVERS: usize = 50;

/// Cores and their buckets according to the `ShardMap`, as the page shows them.
#[derive(Debug)]
pub struct Fleet {
    history: Mutex<History>,
    left_store: Option<String>,
}

#[derive(Debug, Default)]
struct History {
    shard_map: Option<Arc<ShardMapSpec>>,
    moved_at: BTreeMap<Bucket, Millis>,
    /// Unix time in milliseconds and description of each takeover, the newest first.
    takeovers: VecDeque<(i64, String)>,
}

impl Fleet {
    /// `left_store` is the URL of a store that this gateway runs without, and hasn't seen drained. Empty: unknown.
    #[must_use]
    pub fn new(left_store: Option<String>) -> Self {
        Self {
            history: Mutex::default(),
            left_store,
        }
    }

    /// Stores a new `ShardMap`, which grants each shard ("bucket") of the work to a core. Records when a bucket's
    /// owner has changed, so that the web page can highlight it.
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

    /// Adds a line to the web page's list of takeovers, in which cores took over the work of another.
    pub fn add_takeover(&self, now: Millis, text: String) {
        let takeovers = &mut self.history.lock().takeovers;
        takeovers.push_front((now.0, text));
        takeovers.truncate(MAX_TAKEOVERS);
    }

    /// Returns the JSON of the web page's fleet view: the cores with the shards ("buckets") that each owns, the buckets
    /// that have recently moved (`taken`), and the last takeovers. The `ShardMap` is the object that assigns buckets to
    /// cores. Until the first one arrives, there are no cores.
    #[must_use]
    pub fn to_json(&self, now: Millis, store: Option<&StoreStatus>) -> Value {
        let mut history = self.history.lock();
        history.moved_at.retain(|_, at| now.0 - at.0 < HIGHLIGHT_MS);
        let takeovers = &history.takeovers;
        let Some(map) = &history.shard_map else {
            return json!({ "buckets": 0, "cores": [], "taken": [], "takeovers": takeovers, "store": store, "leftStore": self.left_store });
        };
        let cores = map.members.iter().map(|(pod, member)| {
            let grants = map.grants.iter();
            let owned = grants.filter(|(_, grant)| grant.owner.pod == *pod);
            json!({
                "name": pod.to_string(),
                "state": format!("{:?}", member.state),
                "zone": member.zone.to_string(),
                "leads": map.leader.pod == *pod,
                "owned": owned.map(|(bucket, _)| bucket.0).collect::<Vec<_>>(),
            })
        });
        json!({
            "buckets": map.buckets,
            "cores": cores.collect::<Vec<_>>(),
            "taken": history.moved_at.keys().map(|bucket| bucket.0).collect::<Vec<_>>(),
            "takeovers": takeovers,
            "store": store,
            "leftStore": self.left_store,
        })
    }
}
