//! Leads three gateways through outages, planned moves and random faults, and checks the promise.
//!
//! `ZEN_STORE_SEEDS` is the number of histories, and `ZEN_STORE_SEED` the first one.

use std::time::Duration;

use super::{
    Mistake, PLANTED,
    fleet::{Fleet, MemoryCaches, Pod},
    network::Weather,
};

const NAMES: [&str; 3] = ["g0", "g1", "g2"];

/// Number of histories within which each planted mistake must show.
const SEEDS_FOR_A_MISTAKE: u64 = 300;

/// Returns the seed at which the search for a mistake begins. It only saves time: after a change of the code, the
/// test prints the seeds that find them now.
const fn first_seed(mistake: Mistake) -> u64 {
    match mistake {
        Mistake::CommitOverwrites | Mistake::NoSeal => 2,
        Mistake::RefusalMeansStored | Mistake::CleanSeals => 3,
        Mistake::TakeWithoutCondition => 7,
        Mistake::RefusalMeansSealed => 24,
        Mistake::CleanLaterEpochs => 37,
        Mistake::SealOverwrites => 51,
        Mistake::CheckpointIgnoresRewrites => 73,
        _ => 0,
    }
}

type Verdict = Result<(), String>;

fn require(holds: bool, rule: &str) -> Verdict {
    if holds { Ok(()) } else { Err(rule.to_owned()) }
}

struct History {
    fleet: Fleet,
    pods: [Pod; 3],
}

impl History {
    fn set_weather(&self, change: impl FnOnce(&mut Weather)) {
        change(&mut self.fleet.store.weather.lock());
    }

    fn is_served(&self, journal: &str) -> bool {
        self.pods.iter().any(|pod| pod.serves(journal))
    }

    fn restart(&mut self, index: usize, caches: MemoryCaches) {
        self.pods[index] = self.fleet.start(NAMES[index], caches);
    }

    /// Neither idleness nor an outage moves a journal, and senders are answered throughout.
    async fn outages(&self) -> Verdict {
        let (fleet, store) = (&self.fleet, &self.fleet.store);
        fleet.run_for(20).await?;
        fleet.ledger.lock().is_busy = true;
        self.set_weather(|it| it.losses = 3);
        fleet.run_for(5).await?;
        require(
            fleet.ledger.lock().local_answers == 0,
            "a working store isn't used",
        )?;
        for is_full in [false, true] {
            self.set_weather(|it| (it.is_down, it.is_full) = (!is_full, is_full));
            // A commit opens within 1.5 s, and is slow 3 s later.
            let noticed_at = store.clock.instant() + Duration::from_secs(5);
            fleet.run(store.millis(3_000, 30_000)).await?;
            self.set_weather(|it| (it.is_down, it.is_full) = (false, false));
            fleet.run_for(12).await?;
            let last_slow = fleet.ledger.lock().last_slow_request;
            require(
                last_slow < Some(noticed_at),
                "requests wait for a store that is down",
            )?;
            let before = fleet.ledger.lock().local_answers;
            fleet.run_for(3).await?;
            let after = fleet.ledger.lock().local_answers;
            require(before == after, "events stay local after an outage")?;
        }
        self.set_weather(|it| it.losses = 0);
        require(
            fleet.takeovers() == 3,
            "a journal moves although its gateway is well",
        )
    }

    async fn planned_move(&mut self) -> Verdict {
        self.pods[1].terminate_after(Duration::ZERO);
        self.fleet.run_for(5).await?;
        let is_moved = self.pods[1].is_dead() && self.is_served("g1");
        require(is_moved, "no adoption within 3 s of a release")?;
        self.restart(1, self.pods[1].caches.after_power_cut());
        self.fleet.run_for(8).await?;
        require(self.pods[1].serves("g1"), "a journal isn't handed back")?;
        require(
            self.fleet.takeovers() == 5,
            "a restart doesn't move its journal twice",
        )
    }

    async fn loss(&self) -> Verdict {
        self.pods[2].kill();
        self.fleet.run_for(14).await?;
        require(self.is_served("g2"), "no adoption within 14 s")
    }

    async fn random_fault(&mut self) -> Verdict {
        let store = std::sync::Arc::clone(&self.fleet.store);
        let (index, fault) = (store.below(3) as usize, store.below(12));
        let (pod, now) = (&self.pods[index], store.clock.instant());
        let until = Some(now + store.millis(1_000, 40_000));
        let trouble = &pod.gateway.link.trouble;
        match fault {
            0..6 if pod.is_dead() => self.restart(index, pod.caches.after_power_cut()),
            _ if pod.is_dead() => self.restart(index, MemoryCaches::default()),
            0 | 1 => pod.kill(),
            2 => pod.terminate_after(Duration::ZERO),
            3 | 4 => trouble.lock().frozen = until,
            5 => trouble.lock().cut = until,
            6..9 => {
                let mut trouble = trouble.lock();
                trouble.deaf = Some(now + store.millis(0, 6_000));
                trouble.heads_refused = Some(now + Duration::from_secs(25));
            }
            9 => {
                // A Pod is deleted by force, and runs on beside its successor.
                pod.terminate_after(Duration::from_secs(25));
                self.restart(index, MemoryCaches::default());
            }
            10 => self.pods.iter().for_each(Pod::kill),
            _ => self.set_weather(|it| it.is_rough ^= true),
        }
        self.fleet.run(store.millis(0, 14_000)).await
    }

    /// One gateway with an empty disk restores all journals, and the others get theirs back.
    async fn recovery(&mut self) -> Verdict {
        self.set_weather(|it| *it = Weather::default());
        self.fleet.ledger.lock().is_busy = false;
        self.pods.iter().for_each(Pod::kill);
        // Late requests arrive, and Pods that were deleted by force end.
        self.fleet.run_for(60).await?;
        self.restart(0, MemoryCaches::default());
        self.fleet.run_for(30).await?;
        require(
            NAMES.iter().all(|it| self.is_served(it)),
            "a journal can't be restored",
        )?;
        let commits = self.fleet.store.names_with("/commit-");
        require(commits.is_empty(), "old commits stay in the store")?;
        self.restart(1, MemoryCaches::default());
        self.restart(2, self.pods[2].caches.after_power_cut());
        self.fleet.run_for(10).await?;
        for (pod, own) in self.pods.iter().zip(NAMES) {
            let has_only_own = NAMES.iter().all(|it| pod.serves(it) == (*it == own));
            require(has_only_own, "a gateway doesn't get its journal back")?;
        }
        Ok(())
    }
}

/// Returns the numbers of acknowledged entries and of takeovers.
fn simulate(seed: u64, mistake: Option<Mistake>) -> Result<(usize, u64), String> {
    PLANTED.set(mistake);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(async {
        let fleet = Fleet::new(seed);
        let pods = NAMES.map(|name| fleet.start(name, MemoryCaches::default()));
        let mut history = History { fleet, pods };
        history.outages().await?;
        history.planned_move().await?;
        history.loss().await?;
        history.set_weather(|it| (it.is_rough, it.losses) = (true, 3));
        for _ in 0..25 {
            history.random_fault().await?;
        }
        history.recovery().await?;
        let ledger = history.fleet.ledger.lock();
        let acknowledged = ledger.acknowledged.values().map(Vec::len).sum();
        require(ledger.stored_answers > 0, "no sender's event was stored")?;
        Ok((acknowledged, history.fleet.takeovers()))
    })
}

fn variable(name: &str) -> Option<u64> {
    Some(std::env::var_os(name)?.to_str()?.parse().unwrap())
}

#[test]
fn no_acknowledged_entry_is_lost_or_forked() {
    let first = variable("ZEN_STORE_SEED").unwrap_or(0);
    let (mut entries, mut takeovers) = (0, 0);
    for seed in first..first + variable("ZEN_STORE_SEEDS").unwrap_or(5) {
        let counts = simulate(seed, None).unwrap_or_else(|rule| {
            panic!("{rule}. Repeat it with ZEN_STORE_SEED={seed} ZEN_STORE_SEEDS=1")
        });
        (entries, takeovers) = (entries + counts.0, takeovers + counts.1);
    }
    eprintln!("{entries} acknowledged entries, {takeovers} takeovers");
}

#[test]
fn every_planted_mistake_is_found() {
    let mut missed = Vec::new();
    for mistake in Mistake::ALL {
        let find = |seed| Some((seed, simulate(seed, Some(mistake)).err()?));
        let first = first_seed(mistake);
        match (first..first + SEEDS_FOR_A_MISTAKE).find_map(find) {
            Some((seed, rule)) => eprintln!("{}: seed {seed}: {rule}", mistake.name()),
            None => missed.push(mistake),
        }
    }
    assert_eq!(missed, []);
}
