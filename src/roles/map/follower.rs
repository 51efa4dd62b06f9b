//! Decides which versions of the `ShardMap` a gateway accepts from its watch. This code does no I/O.
//!
//! Of one object only newer versions are followed, since an API server that lags shows older ones. Another object has a
//! history of its own, whose versions can't be compared with those before. Where a map was deleted and made anew while
//! no core lived, only this process remembers the old one, and must follow the new one all the same: what keeps
//! replaced cores out is the epochs that the log stores, not this memory.

use std::{collections::VecDeque, sync::Arc};

use base::BUCKETS;
use coordination::{
    port::{Record, Stored},
    records::ShardMapSpec,
};

/// Decides whether a gateway accepts a `ShardMap` that it receives, by comparing it with the last accepted one.
#[derive(Debug, Default)]
pub(super) struct Follower {
    newest: Option<(Arc<str>, Arc<ShardMapSpec>)>,
    /// UIDs of earlier `ShardMap` objects: an API server that lags may show them again.
    deleted_uids: VecDeque<Arc<str>>,
    /// `None`: the last received map wasn't refused.
    last_rejection: Option<MapRejection>,
}

/// Maximum number of deleted `ShardMap` objects whose UIDs are remembered. The gateway refuses these objects if an
/// API server that lags still shows them; none lags so far that it shows an older one.
const MAX_DELETED_UIDS: usize = 16;

base::with_names! {
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    pub(super) enum MapRejection: label {
        /// It differs from the current one, but isn't newer. Or it is an earlier object, which was deleted.
        Older = "older",
        /// It can't be read, or its version, its buckets or its term are out of bounds.
        Unreadable = "unreadable",
    }
}

/// Result of comparing a received `ShardMap` with the current one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum MapUpdate {
    /// The map is accepted, and is the current one from then on.
    Newer(Arc<ShardMapSpec>),
    Same,
    /// The received `ShardMap` is refused, and the gateway keeps the current one.
    Refused {
        why: MapRejection,
        message: Arc<str>,
        /// False if the previous map was refused for the same reason, so that the log does not repeat it.
        is_first: bool,
    },
}

impl Follower {
    /// Accepts a `ShardMap` from the watch if it is valid, and either has a higher version or a new UID. A new UID
    /// means that the object was recreated. The old UID is then refused, because a lagging API server may show it
    /// again.
    pub(super) fn observe(&mut self, stored: Stored) -> MapUpdate {
        let map = match stored.record {
            Record::Map(map) => map,
            Record::Malformed(why) => return self.refuse(MapRejection::Unreadable, why),
            Record::Leader(_) | Record::Member(_) => {
                return self.refuse(MapRejection::Unreadable, "it is no map".into());
            }
        };
        if !map.is_sound(BUCKETS) {
            let why = "its version, its term or its buckets are out of bounds";
            return self.refuse(MapRejection::Unreadable, why.into());
        }
        if self.deleted_uids.contains(&stored.uid) {
            let why = format!("version {} is of an object that was deleted", map.version);
            return self.refuse(MapRejection::Older, why.into());
        }
        match &self.newest {
            Some((uid, newest)) if *uid == stored.uid => {
                if *newest == map {
                    self.last_rejection = None;
                    return MapUpdate::Same;
                }
                if map.version <= newest.version {
                    let (shown, newest) = (map.version, newest.version);
                    let why = format!("version {shown} is shown after version {newest}");
                    return self.refuse(MapRejection::Older, why.into());
                }
            }
            Some((uid, _)) => {
                self.deleted_uids.push_back(Arc::clone(uid));
                if self.deleted_uids.len() > MAX_DELETED_UIDS {
                    self.deleted_uids.pop_front();
                }
            }
            None => {}
        }
        self.last_rejection = None;
        self.newest = Some((stored.uid, Arc::clone(&map)));
        MapUpdate::Newer(map)
    }

    /// Records a rejection. `is_first` is false if the previous map was refused for the same reason.
    fn refuse(&mut self, why: MapRejection, message: Arc<str>) -> MapUpdate {
        let is_first = self.last_rejection.replace(why) != Some(why);
        MapUpdate::Refused {
            why,
            message,
            is_first,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{MapRejection::*, *};
    use coordination::{names::REACHABLE, text::read};

    fn map(version: u64) -> ShardMapSpec {
        read(&json!({
            "term": 1, "version": version, "leader": "core-0#1", "buckets": 1024,
            "members": [], "assignments": [{ "owner": "core-0#1", "epochs": { "1": "0-1023" } }],
        }))
        .unwrap()
    }

    fn accepted(version: u64) -> MapUpdate {
        MapUpdate::Newer(Arc::new(map(version)))
    }

    #[track_caller]
    fn assert_refused(news: MapUpdate, reason: MapRejection, is_logged: bool) {
        let MapUpdate::Refused { why, is_first, .. } = news else {
            panic!("{news:?}");
        };
        assert_eq!((why, is_first), (reason, is_logged));
    }

    fn stored(uid: &str, record: Record) -> Stored {
        Stored {
            record,
            resource_version: "1".into(),
            uid: uid.into(),
        }
    }

    #[test]
    fn only_newer_versions_are_followed() {
        let mut follower = Follower::default();
        let mut observe =
            |map: ShardMapSpec| follower.observe(stored("a", Record::Map(Arc::new(map))));
        assert_eq!(observe(map(5)), accepted(5));
        assert_eq!(observe(map(5)), MapUpdate::Same);
        let mut other = map(5);
        other.leader = "core-1#1".parse().unwrap();
        assert_refused(observe(other), Older, true);
        assert_refused(observe(map(4)), Older, false);
        assert_eq!(observe(map(6)), accepted(6));
        assert_refused(observe(map(5)), Older, true);
    }

    #[test]
    fn recreated_map_replaces_the_old_one() {
        let mut follower = Follower::default();
        let mut observe =
            |uid: &str, version| follower.observe(stored(uid, Record::Map(Arc::new(map(version)))));
        assert_eq!(observe("a", 900), accepted(900));
        assert_eq!(observe("b", 1), accepted(1));
        assert_refused(observe("a", 900), Older, true);
        assert_refused(observe("a", 901), Older, false);
        assert_eq!(observe("b", 2), accepted(2));
        for n in 0..2 * u64::try_from(MAX_DELETED_UIDS).unwrap() {
            assert_eq!(observe(&format!("c{n}"), 3), accepted(3));
        }
        assert!(follower.deleted_uids.len() <= MAX_DELETED_UIDS);
    }

    #[test]
    fn invalid_map_is_rejected() {
        let mut follower = Follower::default();
        let mut observe = |record| follower.observe(stored("a", record));
        let unreadable = || Record::Malformed("spec.buckets: is 7".into());
        assert_refused(observe(unreadable()), Unreadable, true);
        assert_refused(observe(unreadable()), Unreadable, false);
        // No leader could write a higher version, and nobody would follow what comes after it.
        let highest = observe(Record::Map(Arc::new(map(REACHABLE))));
        assert_refused(highest, Unreadable, false);
        let fine = observe(Record::Map(Arc::new(map(7))));
        assert_eq!(fine, accepted(7));
        assert_refused(observe(unreadable()), Unreadable, true);
    }
}
