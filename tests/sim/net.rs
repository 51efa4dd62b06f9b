//! Simulated network between replicas, gateways and API servers. Each direction can fail separately.

use std::collections::BTreeMap;

use base::testing::seeded::Seeded;

use crate::time::{MS, Time, between};

/// Sender or receiver of messages in the simulated network.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Endpoint {
    /// Pod of a replica, by its number.
    Pod(usize),
    /// Gateway with its journal, by its number.
    Log(usize),
    /// API server, by its number.
    ApiServer(usize),
}

/// How the connection between two members of the simulated network (replicas, gateways, API servers) is
/// interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cut {
    /// The network drops messages, and the sender is not told.
    Drop,
    /// The network refuses messages, and the sender learns it at once.
    Reject,
}

/// Quality of the simulated network where it is not interrupted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NetQuality {
    /// Minimum and maximum delay of a message.
    pub(crate) delay: (Time, Time),
    /// Percentage of messages that are lost.
    pub(crate) lost: u64,
    /// Percentage of messages that arrive twice.
    pub(crate) doubled: u64,
    /// Percentage of messages that are late by up to some seconds, so that later ones overtake them.
    pub(crate) late: u64,
}

impl NetQuality {
    /// Normal quality of a network within a rack.
    pub(crate) const FINE: Self = Self {
        delay: (200, 2 * MS),
        lost: 0,
        doubled: 0,
        late: 0,
    };
}

#[derive(Debug)]
pub(crate) struct Net {
    cuts: BTreeMap<(Endpoint, Endpoint), Cut>,
    pub(crate) weather: NetQuality,
}

impl Net {
    pub(crate) fn new() -> Self {
        Self {
            cuts: BTreeMap::new(),
            weather: NetQuality::FINE,
        }
    }

    /// Interrupts the connection between two places in one direction.
    pub(crate) fn cut(&mut self, from: Endpoint, to: Endpoint, how: Cut) {
        self.cuts.insert((from, to), how);
    }

    pub(crate) fn mend(&mut self) {
        self.cuts.clear();
        self.weather = NetQuality::FINE;
    }

    /// Repairs the connection from one replica, gateway or API server to another. The opposite direction stays as
    /// it is.
    pub(crate) fn mend_link(&mut self, from: Endpoint, to: Endpoint) {
        self.cuts.remove(&(from, to));
    }

    /// Returns how the connection from `from` to `to` is interrupted, if it is.
    pub(crate) fn is_cut(&self, from: Endpoint, to: Endpoint) -> Option<Cut> {
        self.cuts.get(&(from, to)).copied()
    }

    /// Returns whether messages pass between two places in both directions.
    pub(crate) fn both(&self, one: Endpoint, other: Endpoint) -> bool {
        self.is_cut(one, other).is_none() && self.is_cut(other, one).is_none()
    }

    /// Returns the delays of a message: none if it is lost, two if it arrives twice.
    pub(crate) fn travel(
        &self,
        from: Endpoint,
        to: Endpoint,
        rng: &mut Seeded,
    ) -> [Option<Time>; 2] {
        if self.is_cut(from, to).is_some() || rng.chance(self.weather.lost) {
            return [None, None];
        }
        let mut delay = || {
            let late = rng.chance(self.weather.late);
            let extra = if late { rng.below(4_000) * MS } else { 0 };
            between(rng, self.weather.delay) + extra
        };
        let first = delay();
        let second = delay();
        let twice = rng.chance(self.weather.doubled);
        [Some(first), twice.then_some(second)]
    }
}
