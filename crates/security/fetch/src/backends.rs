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

#[derive(Debug)]
struct Failure {
    address: SocketAddr,
    /// `None` until the next connection to its host, which avoids it however late it comes.
    avoided_until: Option<Instant>,
}

/// Addresses at which the last request has failed, the latest one last.
#[derive(Debug, Default)]
pub(crate) struct FailedBackends(Mutex<VecDeque<Failure>>);

impl FailedBackends {
    pub(crate) fn record(&self, address: SocketAddr) {
        let mut failed = self.0.lock();
        failed.retain(|it| it.address != address);
        if failed.len() == MAX_FAILED {
            failed.pop_front();
        }
        failed.push_back(Failure {
            address,
            avoided_until: None,
        });
    }

    pub(crate) fn forget(&self, address: SocketAddr) {
        self.0.lock().retain(|it| it.address != address);
    }

    /// Returns the addresses to try: first those that haven't failed, and then those that failed longest ago. After
    /// [`AVOIDED_FOR`], a failed one counts as healthy for a single connection, since it may still hang.
    pub(crate) fn choose(&self, mut addresses: Vec<SocketAddr>, now: Instant) -> Vec<SocketAddr> {
        let preferred = addresses.first().copied();
        let mut failed = self.0.lock();
        // A retry tests no failed address. With a long timeout, two that hang would take turns for ever.
        let mut is_retry = false;
        for failure in failed
            .iter_mut()
            .filter(|it| addresses.contains(&it.address))
        {
            is_retry |= failure.avoided_until.is_none();
            failure.avoided_until.get_or_insert(now + AVOIDED_FOR);
        }
        let is_avoided = |failure: &Failure| is_retry || failure.avoided_until > Some(now);
        addresses.sort_by_cached_key(|address| {
            failed
                .iter()
                .position(|it| it.address == *address && is_avoided(it))
        });
        if let Some(tested) = failed
            .iter_mut()
            .find(|it| addresses.first() == Some(&it.address))
        {
            tested.avoided_until = Some(now + AVOIDED_FOR);
        }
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
    fn a_restarted_pod_gets_one_connection_after_twenty_seconds_and_more_once_it_responds() {
        let (failed, start) = (FailedBackends::default(), SystemClock.instant());
        failed.record(addresses()[0]);
        let first_after =
            |seconds| failed.choose(addresses(), start + Duration::from_secs(seconds))[0];
        assert_eq!(
            [0, 19, 20, 21].map(|it| first_after(it).port()),
            [2, 2, 1, 2]
        );
        failed.forget(addresses()[0]);
        assert_eq!(first_after(22).port(), 1);
    }

    #[test]
    fn requests_that_hang_for_a_minute_reach_each_address() {
        let (failed, mut now) = (FailedBackends::default(), SystemClock.instant());
        for address in addresses() {
            assert_eq!(failed.choose(addresses(), now)[0], address);
            now += Duration::from_mins(1);
            failed.record(address);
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
            failed.record(chosen[0]);
        }
    }
}
