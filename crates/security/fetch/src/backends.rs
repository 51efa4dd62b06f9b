//! Chooses among the addresses of a host, so that a retry doesn't go to the one that has just failed.

use std::{
    collections::VecDeque,
    net::SocketAddr,
    time::{Duration, Instant},
};

use parking_lot::Mutex;

/// Maximum number of a host's IP addresses to which a connection is tried.
const MAX_ADDRESSES: usize = 4;

/// Number of addresses that are remembered, in 48 KiB. A forgotten one costs one more failed attempt.
const MAX_FAILED: usize = 1_024;

/// Busy queues open new connections every 10 s, so a restarted Pod gets events again within half a minute.
const AVOIDED_FOR: Duration = Duration::from_secs(20);

/// Addresses at which a request has failed, the latest one last.
#[derive(Debug, Default)]
pub(crate) struct FailedBackends(Mutex<VecDeque<(SocketAddr, Instant)>>);

impl FailedBackends {
    pub(crate) fn record(&self, address: SocketAddr, now: Instant) {
        let mut failed = self.0.lock();
        failed.retain(|(other, _)| *other != address);
        if failed.len() == MAX_FAILED {
            failed.pop_front();
        }
        failed.push_back((address, now));
    }

    /// Returns the addresses to try: first those that haven't failed lately, and then those that failed longest ago.
    pub(crate) fn choose(&self, mut addresses: Vec<SocketAddr>, now: Instant) -> Vec<SocketAddr> {
        let preferred = addresses.first().copied();
        let mut failed = self.0.lock();
        failed.retain(|(_, failed_at)| now < *failed_at + AVOIDED_FOR);
        // With a long timeout, one failure is forgotten during the next. Two dead addresses would take turns for ever.
        let index_of = |(address, _): &(_, _)| addresses.iter().position(|it| it == address);
        if let Some(latest) = failed.iter().rev().find_map(index_of) {
            addresses.rotate_left(latest);
        }
        addresses
            .sort_by_cached_key(|address| failed.iter().position(|(other, _)| other == address));
        addresses.truncate(MAX_ADDRESSES);
        // The resolver puts routable addresses first, and all the others may be of a family without a route.
        if let Some(preferred) = preferred.filter(|it| !addresses.contains(it)) {
            addresses.pop();
            addresses.push(preferred);
        }
        addresses
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::time::{Clock as _, SystemClock};

    fn addresses() -> Vec<SocketAddr> {
        (1..=6)
            .map(|port| SocketAddr::from(([127, 0, 0, 1], port)))
            .collect()
    }

    #[test]
    fn a_restarted_pod_is_tried_again_after_twenty_seconds() {
        let (failed, start) = (FailedBackends::default(), SystemClock.instant());
        failed.record(addresses()[0], start);
        let first_after =
            |seconds| failed.choose(addresses(), start + Duration::from_secs(seconds))[0];
        assert_eq!([19, 20].map(|it| first_after(it).port()), [2, 1]);
    }

    #[test]
    fn requests_that_hang_for_a_minute_reach_each_address() {
        let (failed, mut now) = (FailedBackends::default(), SystemClock.instant());
        for address in addresses() {
            assert_eq!(failed.choose(addresses(), now)[0], address);
            now += Duration::from_mins(1);
            failed.record(address, now);
        }
    }

    #[test]
    fn failing_backends_take_turns_and_the_resolvers_first_stays_a_candidate() {
        let (all, now) = (addresses(), SystemClock.instant());
        let failed = FailedBackends::default();
        for port in [1, 2, 3, 4, 5, 6, 1, 2] {
            let chosen = failed.choose(all.clone(), now);
            assert_eq!((chosen[0].port(), chosen.len()), (port, MAX_ADDRESSES));
            assert!(chosen.contains(&all[0]));
            failed.record(chosen[0], now);
        }
    }
}
