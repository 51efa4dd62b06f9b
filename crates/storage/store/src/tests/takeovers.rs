//! Checks in simulated time which faults of a fleet with a ring move a journal, how soon, and which end no lease.

use std::{sync::Arc, time::Duration};

use super::{
    KEY, background,
    fleet::{Fleet, MemoryCaches, Pod},
    ring::Permits,
    rotation,
    simulation::{NAMES, Verdict, paused, require, seeds},
};
use crate::TakeoverCause;

pub(super) struct RingFleet {
    fleet: Fleet,
    pods: Vec<Pod>,
}

fn start_pod(fleet: &Fleet, index: usize, caches: MemoryCaches, permits: Permits) -> Pod {
    let pod = fleet.start_with(NAMES[index], caches, KEY, |settings| {
        settings.lock_id = Some(NAMES[index].to_owned());
        settings.total_bytes = 1 << 30;
    });
    fleet.ring.join(index, &pod, permits);
    pod
}

impl RingFleet {
    /// It has two gateways or three.
    pub(super) async fn start(seed: u64) -> Result<Self, String> {
        let fleet = Fleet::new(seed);
        let mut pods = Vec::new();
        for index in 0..2 + seed as usize % 2 {
            pods.push(start_pod(
                &fleet,
                index,
                MemoryCaches::default(),
                Permits::Used,
            ));
            fleet.run(fleet.store.millis(0, 2_500)).await?;
        }
        let started = Self { fleet, pods };
        started.rest().await.map(|()| started)
    }

    async fn rest(&self) -> Verdict {
        self.fleet
            .run(self.fleet.store.millis(15_000, 17_500))
            .await
    }

    fn restart(&mut self, index: usize, permits: Permits) {
        self.pods[index] = start_pod(
            &self.fleet,
            index,
            self.pods[index].caches.after_kill(),
            permits,
        );
    }

    fn freeze(&self, pod: &Pod, seconds: u64) {
        let until = self.fleet.store.clock.instant() + Duration::from_secs(seconds);
        pod.gateway.link.trouble.lock().frozen = Some(until);
    }

    /// Returns why another gateway serves the first one's journal.
    fn adoption(&self) -> Option<TakeoverCause> {
        let journals = self.pods[1..]
            .iter()
            .flat_map(|it| it.keeper.status().journals);
        journals
            .filter(|it| it.name == NAMES[0])
            .find_map(|it| Some(it.takeover?.cause))
    }

    fn count(&self, metric: &str) -> u64 {
        let families = self.pods.iter().flat_map(|it| it.registry.gather());
        let named = families.filter(|it| it.name() == metric);
        named
            .map(|it| it.get_metric()[0].get_counter().get_value() as u64)
            .sum()
    }

    fn require_no_lapse(&self, rule: &str) -> Verdict {
        require(self.count("store_lease_lapses_total") == 0, rule)
    }

    async fn require_no_move(&self, rule: &str) -> Verdict {
        self.rest().await?;
        require(self.fleet.takeovers() == self.pods.len() as u64, rule)
    }

    async fn require_late_adoption(&self) -> Verdict {
        self.rest().await?;
        self.pods[0].kill();
        self.rest().await?;
        require(
            self.adoption() == Some(TakeoverCause::HeadSilence),
            "the journal isn't taken after its lease",
        )
    }

    pub(super) async fn common_faults(&self) -> Verdict {
        let set_down = |is_down| self.fleet.store.weather.lock().is_down = is_down;
        self.freeze(&self.pods[0], 2);
        self.require_no_move("a short freeze moves a journal")
            .await?;
        // After 5 s, an adopter's own overdue renewal stops it as well.
        for seconds in [4, 5] {
            self.pods.iter().for_each(|pod| self.freeze(pod, seconds));
            self.require_no_move("a common freeze moves a journal")
                .await?;
        }
        for (seconds, cuts_ring) in [(20, false), (3, true), (4, true), (5, true)] {
            set_down(true);
            if cuts_ring {
                self.fleet.ring.cut_all();
            }
            self.fleet.run_for(seconds).await?;
            set_down(false);
            self.fleet.ring.mend();
            self.require_no_move("a common outage moves a journal")
                .await?;
        }
        Ok(())
    }
}

/// These histories differ only in their timing, so they get one in so many seeds.
fn check(divisor: u64, plot: impl AsyncFn(RingFleet) -> Verdict) {
    for seed in seeds(divisor) {
        let verdict = paused(async { plot(RingFleet::start(seed).await?).await });
        assert_eq!(verdict, Ok(()), "ZEN_STORE_SEED={seed}");
    }
}

#[test]
fn a_dead_gateway_is_replaced_within_5_seconds_for_one_write_of_each_peer() {
    check(4, async |ring| {
        require(
            ring.count("store_permit_revocations_total") == 0,
            "an idle fleet revokes",
        )?;
        ring.pods[0].kill();
        ring.fleet.run_for(5).await?;
        require(
            ring.adoption() == Some(TakeoverCause::RingSilence),
            "no early adoption",
        )?;
        ring.rest().await?;
        let mut living = ring;
        living.pods.remove(0);
        let revocations = living.count("store_permit_revocations_total");
        require(
            revocations == living.pods.len() as u64,
            "a dead peer doesn't cost one write",
        )?;
        living.require_no_lapse("a dead peer ends a lease")
    });
}

#[test]
fn commits_are_read_during_the_silence_and_only_once() {
    check(200, async |ring| {
        let store = &ring.fleet.store;
        let journal = Arc::clone(&ring.pods[0].gateway.journals.lock()[NAMES[0]]);
        for _ in 0..10 {
            journal.append().await.unwrap();
        }
        ring.pods[0].kill();
        ring.fleet.run_for(3).await?;
        let early_reads = *store.commit_reads.lock();
        require(early_reads >= 10, "the commits aren't read ahead")?;
        ring.fleet.run_for(2).await?;
        require(ring.adoption().is_some(), "no early adoption")?;
        require(
            *store.commit_reads.lock() == early_reads,
            "the restore reads them again",
        )
    });
}

#[test]
fn faults_that_all_share_move_nothing() {
    check(8, async |ring| ring.common_faults().await);
}

#[test]
fn a_quick_restart_causes_no_adoption() {
    check(8, async |mut ring| {
        ring.pods[0].kill();
        ring.fleet.run(ring.fleet.store.millis(0, 2_900)).await?;
        ring.restart(0, Permits::Used);
        // It answers in the ring well before it has taken its journal back.
        let until = ring.fleet.store.clock.instant() + Duration::from_secs(2);
        ring.pods[0].gateway.link.trouble.lock().heads_refused = Some(until);
        ring.rest().await?;
        require(
            ring.fleet.store.head(NAMES[0]).epoch == 2,
            "a peer has adopted the journal",
        )
    });
}

#[test]
fn a_cut_ring_ends_no_lease() {
    check(8, async |ring| {
        let network = Arc::clone(&ring.fleet.ring);
        let faults: [&dyn Fn(); 3] = [
            &|| network.cuts.lock().extend([(0, 1)]),
            &|| network.unlisted.lock().extend([(0, 1)]),
            &|| network.cut_all(),
        ];
        for fault in faults {
            fault();
            ring.rest().await?;
            network.mend();
            ring.require_no_move("a cut ring moves a journal").await?;
        }
        ring.require_no_lapse("a cut ring ends a lease")
    });
}

#[test]
fn a_timeout_of_every_tenth_renewal_ends_no_lease() {
    check(20, async |ring| {
        ring.fleet.store.weather.lock().drops_tenth_head_write = true;
        ring.fleet.run_for(120).await?;
        ring.require_no_lapse("a single timeout ends a lease")
    });
}

#[test]
fn slow_writes_end_no_lease_even_in_a_rolling_update() {
    check(8, async |mut ring| {
        let store = Arc::clone(&ring.fleet.store);
        store.weather.lock().write_delay = Duration::from_millis(1_300);
        for (index, name) in NAMES.into_iter().enumerate().take(ring.pods.len()) {
            ring.pods[index].terminate_after(Duration::ZERO);
            ring.rest().await?;
            ring.require_no_lapse("a stopping peer ends a lease")?;
            ring.restart(index, Permits::Used);
            ring.fleet.run_for(60).await?;
            require(ring.pods[index].serves(name), "a journal doesn't return")?;
            require(
                store.head(name).epoch == 3,
                "a third gateway takes a returning journal",
            )?;
        }
        ring.require_no_lapse("a starting peer ends a lease")
    });
}

#[test]
fn a_starved_gateway_loses_its_journal_once_in_ten_minutes() {
    check(50, async |ring| {
        for (freezes, epoch) in [(20, 3), (3, 5)] {
            for _ in 0..freezes {
                ring.freeze(&ring.pods[0], 5);
                ring.fleet.run_for(30).await?;
            }
            require(
                ring.fleet.store.head(NAMES[0]).epoch == epoch,
                "the journal moves at another rate",
            )?;
        }
        Ok(())
    });
}

#[test]
fn a_large_backlog_keeps_the_10_seconds() {
    check(20, async |ring| {
        ring.fleet.ledger.lock().extra_backlog_bytes = 256 << 20;
        ring.require_late_adoption().await
    });
}

#[test]
fn a_gateway_that_ignores_permits_keeps_the_10_seconds_in_both_roles() {
    for is_in_holder in [true, false] {
        check(20, async |mut ring| {
            for index in (0..ring.pods.len()).filter(|it| (*it == 0) == is_in_holder) {
                ring.pods[index].kill();
                ring.restart(index, Permits::Ignored);
            }
            ring.require_late_adoption().await
        });
    }
}

/// A request takes 45 ms of simulated time on average.
#[tokio::test(start_paused = true)]
async fn a_takeover_uploads_two_thousand_blocks_within_two_seconds() {
    let fleet = Fleet::new(1);
    let old = background::start_with_small_files(&fleet, 2_000).await;
    old.kill();

    let blocks = || fleet.store.names_with("/block-").len();
    let before = blocks();
    let pod = fleet.start("g0", MemoryCaches::default());
    rotation::until(&fleet, 30, || blocks() > before + 50).await;
    rotation::until(&fleet, 2, || pod.serves("g0")).await;
    assert!(blocks() >= 2_000);
}
