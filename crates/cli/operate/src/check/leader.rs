//! Tests whether the leader is alive: its Lease's `resourceVersion` must keep changing. No clock is compared.

use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::{Finding, POLL_INTERVAL};
use crate::fleet::FleetClient;
use base::time::Clock;
use ops::kube::failure::Failure;

/// Shortest time that the leader gets to renew its Lease: it does so every 2 s.
pub const MIN_LEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// Longest pause between two readings after which a new version still proves a recent renewal.
const MAX_PAUSE: Duration = Duration::from_secs(15);

/// Remembers the Lease's last version, so that whoever tests again and again waits only the first time.
#[derive(Debug, Default)]
pub struct LeaseWatch(Mutex<Option<Sighting>>);

#[derive(Debug)]
struct Sighting {
    version: String,
    first_at: Instant,
    last_at: Instant,
    /// True if another version was read shortly before this one.
    is_renewal: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Lease {
    Renewed,
    StandsStill,
    Undecided,
}

impl LeaseWatch {
    /// Reads the Lease until it is known whether it changes, for at most `patience`.
    pub async fn test(
        &self,
        fleet: &FleetClient,
        patience: Duration,
        clock: &dyn Clock,
    ) -> Result<Finding, Failure> {
        let Some((holder, version)) = fleet.leader().await? else {
            return Ok(Finding::failed(
                "the fleet has no leader: no core is running, or none can reach the API server",
            ));
        };
        let timeout = patience.max(MIN_LEASE_TIMEOUT);
        let renewal = async {
            let mut leader = Some((holder.clone(), version));
            while let Some((holder, version)) = leader {
                match self.observe(version, clock.instant(), timeout) {
                    Lease::Renewed => return Ok(Some(holder)),
                    Lease::StandsStill => break,
                    Lease::Undecided => tokio::time::sleep(POLL_INTERVAL).await,
                }
                leader = fleet.leader().await?;
            }
            Ok::<_, Failure>(None)
        };
        let leader = tokio::time::timeout(patience, renewal).await;
        Ok(match leader.unwrap_or(Ok(None))? {
            Some(holder) => Finding::passed(format!("{holder} leads")),
            None => Finding::failed(format!(
                "the leader {holder} hasn't renewed its Lease for {patience:?}: check the logs of the cores"
            )),
        })
    }

    fn observe(&self, version: String, now: Instant, timeout: Duration) -> Lease {
        let mut last = self.0.lock();
        let sighting = match last.take() {
            Some(same) if same.version == version => Sighting {
                last_at: now,
                ..same
            },
            other => Sighting {
                version,
                first_at: now,
                last_at: now,
                is_renewal: other
                    .is_some_and(|it| now.saturating_duration_since(it.last_at) <= MAX_PAUSE),
            },
        };
        let sighting = last.insert(sighting);
        if now.saturating_duration_since(sighting.first_at) >= timeout {
            Lease::StandsStill
        } else if sighting.is_renewal {
            Lease::Renewed
        } else {
            Lease::Undecided
        }
    }
}

#[cfg(test)]
mod tests {
    use base::time::SystemClock;

    use super::*;

    #[test]
    fn only_a_recent_change_proves_a_renewal() {
        let (watch, start) = (LeaseWatch::default(), SystemClock.instant());
        for (second, version, expected) in [
            (0, "1", Lease::Undecided),
            (1, "2", Lease::Renewed),
            (2, "2", Lease::Renewed),
            (6, "2", Lease::StandsStill),
            (11, "3", Lease::Renewed),
            // The leader may have died a minute ago.
            (99, "4", Lease::Undecided),
            (200, "4", Lease::StandsStill),
        ] {
            let now = start + Duration::from_secs(second);
            let lease = watch.observe(version.to_owned(), now, MIN_LEASE_TIMEOUT);
            assert_eq!(lease, expected, "at {second} s");
        }
    }
}
