//! Remembers when other gateways stopped answering, also after their addresses are given up (ADR 0102).

use std::{collections::BTreeMap, time::Instant};

/// Number of gateways that are remembered. Beyond it, the earliest departure goes.
const MAX_DEPARTURES: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Departures {
    latest_by_name: BTreeMap<String, Instant>,
}

impl Departures {
    pub(super) fn note(&mut self, name: String, now: Instant) {
        self.latest_by_name.insert(name, now);
        if self.latest_by_name.len() > MAX_DEPARTURES {
            let earliest = self.latest_by_name.iter().min_by_key(|(_, at)| **at);
            let earliest = earliest.map(|(name, _)| name.clone()).unwrap_or_default();
            self.latest_by_name.remove(&earliest);
        }
    }

    /// Returns the names of the gateways that have stopped answering at `time` or later.
    pub(super) fn since(&self, time: Instant) -> Vec<String> {
        let later = self.latest_by_name.iter().filter(|(_, at)| **at >= time);
        later.map(|(name, _)| name.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use base::time::{Clock as _, SystemClock};

    use super::*;

    #[test]
    fn the_latest_departures_are_kept() {
        let (mut departures, start) = (Departures::default(), SystemClock.instant());
        let at = |second| start + Duration::from_secs(second);
        for second in 0..100 {
            departures.note(format!("gateway-{second}"), at(second));
        }
        departures.note("gateway-50".to_owned(), at(100));
        assert_eq!(departures.since(at(99)), ["gateway-50", "gateway-99"]);
        assert_eq!(departures.since(start).len(), MAX_DEPARTURES);
    }
}
