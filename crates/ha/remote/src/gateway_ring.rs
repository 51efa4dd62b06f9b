//! Spreads deliveries, sources, Destinations and hooks over the gateways, by consistent hashing. It does no I/O.

use hashring::HashRing;

use base::{KeyHash, LogId};

/// Points of each gateway on the ring. With 100, its share differs from an even one by about a tenth.
const POINTS: u32 = 100;

/// Number of keys from which a share is estimated, to about one percentage point.
const SAMPLED_KEYS: u32 = 4_096;

/// Gateways, by the ids of their journals.
#[derive(Debug, Default)]
pub struct GatewayRing(HashRing<(LogId, u32)>);

impl GatewayRing {
    pub fn new(gateways: impl IntoIterator<Item = LogId>) -> Self {
        let points_of = |gateway| (0..POINTS).map(move |point| (gateway, point));
        let mut ring = HashRing::new();
        ring.batch_add(gateways.into_iter().flat_map(points_of).collect());
        Self(ring)
    }

    /// Returns the gateway that stores the delivery with this key.
    pub fn owner(&self, key: &KeyHash) -> Option<LogId> {
        let point = self.0.get(&u128::from_le_bytes(key.0));
        point.map(|(gateway, _)| *gateway)
    }

    /// Estimates the part of all deliveries that a gateway owns, from 0 to 1.
    pub fn share_of(&self, gateway: LogId) -> f64 {
        let points = (0..SAMPLED_KEYS).filter_map(|key| self.0.get(&key));
        let owned: u32 = points.map(|(owner, _)| u32::from(*owner == gateway)).sum();
        f64::from(owned) / f64::from(SAMPLED_KEYS)
    }
}

/// Returns the gateway for a source, a Destination or a hook. Callers remember the choice.
pub fn choose(key: &str, gateways: impl IntoIterator<Item = LogId>) -> Option<LogId> {
    let ring = GatewayRing::new(gateways);
    ring.0.get(&key).map(|(gateway, _)| *gateway)
}

#[cfg(test)]
mod tests {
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
