//! Spreads deliveries, sources, Destinations and hooks over the gateways, by consistent hashing. It does no I/O.

use std::{collections::BTreeMap, hash::Hash};

use hashring::HashRing;

use base::{IngestorUid, KeyHash, LogId};

/// Points of each gateway on the ring. With 100, its share differs from an even one by about a tenth.
const POINTS: u32 = 100;

/// Number of keys from which a share is estimated, to about one percentage point.
const SAMPLED_KEYS: u32 = 4_096;

/// A gateway, and the number of one of its points.
type Point = (LogId, u32);

/// Gateways, by the ids of their journals.
#[derive(Debug, Default)]
pub struct GatewayRing {
    ring: HashRing<Point>,
    /// The gateway of each point, in the ring's order. `HashRing` finds a point, but can't walk on from there.
    gateways_in_order: Vec<LogId>,
    /// The index of each point in that list.
    indexes: BTreeMap<Point, usize>,
}

impl GatewayRing {
    pub fn new(gateways: impl IntoIterator<Item = LogId>) -> Self {
        let ring = hash_ring(gateways);
        let points = Vec::from_iter(ring.clone());
        Self {
            ring,
            gateways_in_order: points.iter().map(|(gateway, _)| *gateway).collect(),
            indexes: points.into_iter().zip(0..).collect(),
        }
    }

    /// Returns the gateway that stores the delivery with this key.
    pub fn owner(&self, key: &KeyHash) -> Option<LogId> {
        let point = self.ring.get(&u128::from_le_bytes(key.0));
        point.map(|(gateway, _)| *gateway)
    }

    /// Returns an endpoint's shard: the first `size` different gateways from the hash of its Ingestor's UID. `None`: it
    /// has all gateways, since `size` is 0 or there are no more.
    pub fn shard(&self, ingestor: &IngestorUid, size: usize) -> Option<Vec<LogId>> {
        if size == 0 || size >= self.ring.len() / POINTS as usize {
            return None;
        }
        let mut shard = Vec::with_capacity(size);
        for gateway in self.gateways_from(&&*ingestor.0) {
            if !shard.contains(&gateway) {
                shard.push(gateway);
            }
            if shard.len() == size {
                break;
            }
        }
        Some(shard)
    }

    /// Returns the gateway that stores the delivery with this key, as in a ring of only the gateways in `shard`.
    pub fn owner_within(&self, shard: &[LogId], key: &KeyHash) -> Option<LogId> {
        self.gateways_from(&u128::from_le_bytes(key.0))
            .find(|gateway| shard.contains(gateway))
    }

    /// Goes round the ring once, from the point of `key`.
    fn gateways_from(&self, key: &impl Hash) -> impl Iterator<Item = LogId> {
        let first = self.ring.get(key).and_then(|point| self.indexes.get(point));
        let (before, from_first) = self.gateways_in_order.split_at(first.map_or(0, |it| *it));
        from_first.iter().chain(before).copied()
    }

    /// Estimates the part of all deliveries that a gateway owns, from 0 to 1.
    pub fn share_of(&self, gateway: LogId) -> f64 {
        let points = (0..SAMPLED_KEYS).filter_map(|key| self.ring.get(&key));
        let owned: u32 = points.map(|(owner, _)| u32::from(*owner == gateway)).sum();
        f64::from(owned) / f64::from(SAMPLED_KEYS)
    }
}

fn hash_ring(gateways: impl IntoIterator<Item = LogId>) -> HashRing<Point> {
    let points_of = |gateway| (0..POINTS).map(move |point| (gateway, point));
    let mut ring = HashRing::new();
    ring.batch_add(gateways.into_iter().flat_map(points_of).collect());
    ring
}

/// Returns the gateway for a source, a Destination or a hook. Callers remember the choice.
pub fn choose(key: &str, gateways: impl IntoIterator<Item = LogId>) -> Option<LogId> {
    hash_ring(gateways).get(&key).map(|(gateway, _)| *gateway)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    /// Gateways of two releases must choose the same owners during an upgrade.
    #[test]
    fn owners_are_the_same_in_every_release() {
        let ring = GatewayRing::new([1, 2, 3].map(LogId));
        let owner = |byte| ring.owner(&KeyHash([byte; 16])).unwrap().0;
        let owners: Vec<_> = (0..16).map(owner).collect();
        assert_eq!(owners, [2, 1, 3, 3, 3, 1, 2, 1, 3, 3, 2, 1, 1, 3, 2, 3]);
        assert!((0.25..0.42).contains(&ring.share_of(LogId(1))));
    }

    fn ring_of(gateways: u32) -> GatewayRing {
        GatewayRing::new((0..gateways).map(LogId))
    }

    fn endpoint(number: u32) -> IngestorUid {
        IngestorUid(format!("uid-{number}").into())
    }

    fn key(number: u32) -> KeyHash {
        KeyHash(u128::from(number).to_le_bytes())
    }

    #[test]
    fn shards_are_the_same_in_every_release() {
        let ring = ring_of(6);
        let shard = |number| ring.shard(&endpoint(number), 3).unwrap();
        let shards = [0, 1, 2].map(|number| Vec::from_iter(shard(number).iter().map(|it| it.0)));
        assert_eq!(shards, [[0, 5, 1], [1, 2, 3], [0, 1, 4]]);
    }

    #[test]
    fn an_endpoint_has_all_gateways_by_default_and_in_a_small_ring() {
        for (gateways, size) in [(6, 0), (3, 3), (2, 3), (0, 3)] {
            assert_eq!(ring_of(gateways).shard(&endpoint(0), size), None);
        }
    }

    #[test]
    fn endpoints_are_spread_and_a_shard_owns_as_a_ring_of_its_gateways() {
        let (ring, mut endpoints_served) = (ring_of(6), [0; 6]);
        for number in 0..600 {
            let shard = ring.shard(&endpoint(number), 3).unwrap();
            assert_eq!(BTreeSet::from_iter(&shard).len(), 3);
            shard
                .iter()
                .for_each(|it| endpoints_served[it.0 as usize] += 1);
            let expected = GatewayRing::new(shard.clone()).owner(&key(number));
            assert_eq!(ring.owner_within(&shard, &key(number)), expected);
        }
        let is_about_half = |count| (240..360).contains(count);
        assert!(
            endpoints_served.iter().all(is_about_half),
            "{endpoints_served:?}"
        );
    }

    /// Read backwards, this is the loss of a gateway.
    #[test]
    fn a_new_gateway_replaces_at_most_one_in_a_shard_and_leaves_the_other_shards_alone() {
        let (before, after, new) = (ring_of(5), ring_of(6), LogId(5));
        let mut moved_keys = 0;
        for number in 0..2_000 {
            let [old_shard, shard] =
                [&before, &after].map(|it| it.shard(&endpoint(number), 3).unwrap());
            assert!(shard.iter().all(|it| *it == new || old_shard.contains(it)));
            let old_owner = before.owner_within(&old_shard, &key(number)).unwrap();
            let owner = after.owner_within(&shard, &key(number)).unwrap();
            assert!(owner == old_owner || owner == new || !shard.contains(&old_owner));
            moved_keys += u32::from(owner != old_owner);
        }
        // 1.5 in 6 would be 500.
        assert!((400..600).contains(&moved_keys), "{moved_keys}");
    }

    #[test]
    fn keys_are_spread_and_only_those_of_a_lost_gateway_move() {
        let mut counts = [0; 3];
        for key in (0..900).map(|number| format!("shop/{number}")) {
            let of_three = choose(&key, [0, 1, 2].map(LogId)).unwrap();
            counts[of_three.0 as usize] += 1;
            let of_two = choose(&key, [1, 0].map(LogId)).unwrap();
            assert!(of_two == of_three || of_three == LogId(2));
        }
        assert!(counts.iter().all(|count| (220..380).contains(count)));
        assert_eq!(choose("shop/0", []), None);
    }
}
