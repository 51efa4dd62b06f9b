//! Leads three gateways through outages, planned moves and random faults, and checks the promise.
//!
//! `ZEN_STORE_SEEDS` is the number of histories, and `ZEN_STORE_SEED` the first one.

use std::{ops::Range, time::Duration};

use super::{
    KEY, OTHER_KEY,
    external::Rescuer,
    fleet::{Fleet, MemoryCaches, Pod},
    network::Weather,
    ring::Permits,
};
use crate::{compression::Encoding, keys::Keys};

pub(super) const NAMES: [&str; 3] = ["g0", "g1", "g2"];

pub(super) type Verdict = Result<(), String>;

pub(super) fn require(holds: bool, rule: &str) -> Verdict {
    if holds { Ok(()) } else { Err(rule.to_owned()) }
}

struct History {
    fleet: Fleet,
    pods: [Pod; 3],
    has_ring: bool,
    /// The key file of the gateways that start from now on.
    keys: String,
}

/// The first gateway doesn't compress.
fn start(fleet: &Fleet, index: usize, caches: MemoryCaches, keys: &str) -> Pod {
    fleet.start_with(NAMES[index], caches, keys, |it| it.compresses = index > 0)
}

impl History {
    fn set_weather(&self, change: impl FnOnce(&mut Weather)) {
        change(&mut self.fleet.store.weather.lock());
    }

    fn is_served(&self, journal: &str) -> bool {
        self.pods.iter().any(|pod| pod.serves(journal))
    }

    fn restart(&mut self, index: usize, caches: MemoryCaches) {
        self.require_no_alarm(&self.pods[index]);
        self.pods[index] = start(&self.fleet, index, caches, &self.keys);
        self.join_ring(index);
    }

    fn join_ring(&self, index: usize) {
        if self.has_ring {
            let ignores = self.fleet.store.below(6) == 0;
            let permits = if ignores {
                Permits::Ignored
            } else {
                Permits::Used
            };
            self.fleet.ring.join(index, &self.pods[index], permits);
        }
    }

    fn disturb_ring(&self, from: usize) {
        let Fleet { ring, store, .. } = &self.fleet;
        let link = [(from, store.below(3) as usize)];
        match store.below(6) {
            0 => ring.cuts.lock().extend(link),
            1 => ring.unlisted.lock().extend(link),
            2 => ring.cut_all(),
            _ => ring.mend(),
        }
    }

    fn require_no_alarm(&self, pod: &Pod) {
        let (status, store) = (pod.keeper.status(), &self.fleet.store);
        store.require(
            status.set_aside.is_empty(),
            "an ordinary fault sets a cache aside",
        );
        store.require(
            status.warnings.is_empty(),
            "an object is uploaded again in vain",
        );
    }

    /// A store that fails some requests moves no journal, and delays an adoption by seconds at most.
    async fn throttling(&mut self) -> Verdict {
        let takeovers = self.fleet.takeovers();
        self.fleet.ledger.lock().is_busy = true;
        self.set_weather(|it| it.errors = 30);
        self.fleet.run_for(10).await?;
        require(self.fleet.takeovers() == takeovers, "errors move a journal")?;
        self.pods[2].kill();
        self.fleet.run_for(20).await?;
        require(self.is_served("g2"), "errors prevent an adoption")?;
        self.set_weather(|it| it.errors = 0);
        self.restart(2, self.pods[2].caches.after_power_cut());
        self.fleet.run_for(12).await
    }

    /// A journal leaves a gateway that can't commit, but only for one that can.
    async fn hanging_commits(&self) -> Verdict {
        let fleet = &self.fleet;
        let set_hanging = |pods: &[Pod], drops_data| {
            for pod in pods {
                pod.gateway.link.trouble.lock().drops_data = drops_data;
            }
        };
        let takeovers = fleet.takeovers();
        set_hanging(&self.pods[..1], true);
        fleet.run_for(60).await?;
        let is_moved = !self.pods[0].serves("g0") && self.is_served("g0");
        require(is_moved, "a gateway that can't commit keeps its journal")?;
        require(fleet.takeovers() == takeovers + 1, "a journal wanders")?;
        require(
            self.pods[0].keeper.status().problem.is_some(),
            "a stuck gateway says nothing",
        )?;
        set_hanging(&self.pods, false);
        fleet.run_for(40).await?;
        require(
            self.pods[0].serves("g0"),
            "a mended gateway stays without its journal",
        )?;
        // The others are idle, so only a probe shows that they couldn't commit either.
        fleet.ledger.lock().is_busy = false;
        fleet.run_for(10).await?;
        set_hanging(&self.pods, true);
        let journal = std::sync::Arc::clone(&self.pods[0].gateway.journals.lock()["g0"]);
        let appending = tokio::time::timeout(Duration::from_secs(50), journal.append());
        require(
            appending.await.is_err(),
            "a journal moves although nobody can commit",
        )?;
        set_hanging(&self.pods, false);
        fleet.run_for(20).await?;
        require(fleet.takeovers() == takeovers + 2, "a journal wanders")
    }

    /// An earlier holder has uploaded each block again, compressed as in 0.7.0.
    async fn recompression(&self) -> Verdict {
        let store = &self.fleet.store;
        let keys = Keys::parse(KEY)?;
        for name in store.names_with("/block-") {
            if let Some(object) = store.read(&name) {
                let plain = keys.decrypt(&name, object)?;
                store.write(&name, keys.encrypt_eventless(&name, &plain, Encoding::Lz4)?);
            }
        }
        self.fleet.ledger.lock().is_busy = true;
        self.fleet.run_for(15).await
    }

    /// A holder replaces lost blocks, and a cache outlasts a bucket that goes back.
    async fn damage(&mut self) -> Verdict {
        let store = std::sync::Arc::clone(&self.fleet.store);
        self.pods.iter().for_each(|pod| self.require_no_alarm(pod));
        self.fleet.ledger.lock().is_busy = true;
        let mut blocks = store.names_with("/block-");
        let id = store.head("g1").id;
        blocks.retain(|name| name.contains(&id));
        store.remove(&blocks);
        self.fleet.run_for(20).await?;
        let is_noticed = !self.pods[1].keeper.status().warnings.is_empty();
        require(is_noticed, "a missing block goes unnoticed")?;
        let backup = store.backup();
        self.fleet.run_for(8).await?;
        self.pods.iter().for_each(Pod::kill);
        store.put_back(&backup);
        // From here on, acknowledged entries are missing from the store.
        self.pods[0] = self.fleet.start("g0", MemoryCaches::default());
        self.fleet.run_for(store.below(2) * 40).await.ok();
        self.pods[2] = self.fleet.start("g2", self.pods[2].caches.after_kill());
        self.fleet.run_for(15).await.ok();
        let set_aside = self.pods[2].keeper.status().set_aside;
        require(set_aside.len() == 1, "an older bucket replaces a cache")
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
        let (index, fault) = (store.below(3) as usize, store.below(14));
        if self.has_ring {
            self.disturb_ring(index);
        }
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
            11 => self.set_weather(|it| it.is_rough ^= true),
            12 => trouble.lock().drops_data ^= true,
            _ => self.set_weather(|it| it.errors ^= 30),
        }
        self.fleet.run(store.millis(0, 14_000)).await
    }

    /// Another cluster takes the journals only once they are silent, and hands them back when their gateways return.
    async fn lost_region(&mut self) -> Verdict {
        self.fleet.ledger.lock().is_busy = true;
        let (rescuer, takeovers) = (Rescuer::start(&self.fleet, "us"), self.fleet.takeovers());
        let refusal = rescuer
            .recover(Duration::ZERO)
            .await
            .err()
            .unwrap_or_default();
        require(
            self.fleet.takeovers() == takeovers && refusal.contains("still holds"),
            &format!("a live journal is taken, or refused for another reason ({refusal})"),
        )?;
        self.pods.iter().for_each(Pod::kill);
        rescuer.recover_in_background(Duration::from_mins(5));
        self.fleet.run_for(25).await?;
        require(
            rescuer.gateway.journals.lock().len() == 3,
            "a stopped fleet's journals aren't taken",
        )?;
        for index in 0..3 {
            self.restart(index, self.pods[index].caches.after_power_cut());
        }
        self.fleet.run_for(15).await?;
        let are_back = self
            .pods
            .iter()
            .zip(NAMES)
            .all(|(pod, own)| pod.serves(own));
        require(are_back, "a returning fleet doesn't get its journals")?;
        require(
            rescuer.outcome.lock().is_some(),
            "a recovery outlasts the return",
        )?;
        rescuer.gateway.kill();
        Ok(())
    }

    /// Two other clusters recover, die and freeze, while the fleet is dead or cut off, and returns.
    async fn troubled_recovery(&mut self) -> Verdict {
        let store = std::sync::Arc::clone(&self.fleet.store);
        let soon = || Some(store.clock.instant() + store.millis(1_000, 40_000));
        for pod in &self.pods {
            match store.below(3) {
                0 => pod.gateway.link.trouble.lock().cut = soon(),
                _ => pod.kill(),
            }
        }
        let rescuers = ["us", "ap"].map(|cluster| Rescuer::start(&self.fleet, cluster));
        for rescuer in &rescuers {
            rescuer.recover_in_background(store.millis(0, 30_000));
            self.fleet.run(store.millis(0, 12_000)).await?;
        }
        for _ in 0..4 {
            let (rescuer, index) = (&rescuers[store.below(2) as usize], store.below(3) as usize);
            match store.below(5) {
                0 => rescuer.gateway.kill(),
                1 => rescuer.gateway.link.trouble.lock().frozen = soon(),
                2 if self.pods[index].is_dead() => {
                    self.restart(index, self.pods[index].caches.after_power_cut())
                }
                _ => {}
            }
            self.fleet.run(store.millis(0, 10_000)).await?;
        }
        rescuers.iter().for_each(|it| it.gateway.kill());
        Ok(())
    }

    /// Faults meet gateways that disagree on the first key, so that takeovers turn the rotation round.
    async fn troubled_rotation(&mut self) -> Verdict {
        let files = [format!("{KEY}\n{OTHER_KEY}"), format!("{OTHER_KEY}\n{KEY}")];
        self.fleet.ledger.lock().is_busy = true;
        self.fleet.run_for(20).await?;
        self.keys = files[1].clone();
        self.recovery().await?;
        self.fleet.ledger.lock().is_busy = true;
        self.set_weather(|it| (it.is_rough, it.losses) = (true, 3));
        for keys in files.iter().cycle().take(20) {
            self.keys = keys.clone();
            self.random_fault().await?;
        }
        self.keys = files[1].clone();
        self.recovery().await?;
        self.fleet.run_for(90).await?;
        let keys = self.pods[0].keeper.status().keys;
        require(keys[1].needed_by.is_empty(), "a rotation doesn't end")?;
        self.keys = OTHER_KEY.to_owned();
        self.recovery().await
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
            self.require_no_alarm(pod);
        }
        self.fleet.run_for(0).await
    }
}

#[derive(Clone, Copy)]
pub(super) enum Plot {
    /// Outages, moves, and random faults of gateways and requests.
    Faults,
    /// Throttling, commits that hang, and damage to the bucket.
    BadDay,
    /// Other clusters take the journals of the stopped fleet.
    Recoveries,
    /// Random faults during a rotation of keys.
    Rotation,
}

/// Returns the numbers of acknowledged entries and of takeovers.
pub(super) fn simulate(seed: u64, plot: Plot) -> Result<(usize, u64), String> {
    paused(async {
        let fleet = Fleet::new(seed);
        let pods = [0, 1, 2].map(|index| start(&fleet, index, MemoryCaches::default(), KEY));
        let mut history = History {
            fleet,
            pods,
            has_ring: seed % 2 == 1,
            keys: KEY.to_owned(),
        };
        (0..3).for_each(|index| history.join_ring(index));
        match plot {
            Plot::Faults => {
                history.outages().await?;
                history.planned_move().await?;
                history.loss().await?;
                history.set_weather(|it| (it.is_rough, it.losses) = (true, 3));
                for _ in 0..25 {
                    history.random_fault().await?;
                }
                history.recovery().await?;
            }
            Plot::BadDay => {
                history.fleet.run_for(10).await?;
                history.throttling().await?;
                history.hanging_commits().await?;
                history.recompression().await?;
                history.damage().await?;
            }
            Plot::Rotation => history.troubled_rotation().await?,
            Plot::Recoveries => {
                history.fleet.run_for(10).await?;
                history.lost_region().await?;
                history.set_weather(|it| (it.is_rough, it.losses) = (true, 3));
                for _ in 0..6 {
                    history.troubled_recovery().await?;
                }
                history.recovery().await?;
            }
        }
        let ledger = history.fleet.ledger.lock();
        let acknowledged = ledger.acknowledged.values().map(Vec::len).sum();
        require(ledger.stored_answers > 0, "no sender's event was stored")?;
        Ok((acknowledged, history.fleet.takeovers()))
    })
}

pub(super) fn paused<T>(history: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    runtime.block_on(history)
}

/// Returns one in so many of the seeds that are asked for.
pub(super) fn seeds(divisor: u64) -> Range<u64> {
    let first = variable("ZEN_STORE_SEED").unwrap_or(0);
    first..first + variable("ZEN_STORE_SEEDS").unwrap_or(5).div_ceil(divisor)
}

fn variable(name: &str) -> Option<u64> {
    Some(std::env::var_os(name)?.to_str()?.parse().unwrap())
}

#[test]
fn no_acknowledged_entry_is_lost_or_forked() {
    simulate_seeds(Plot::Faults, 1);
}

#[test]
fn a_bad_day_stops_no_adoption_and_costs_no_cache() {
    // These histories differ less from each other.
    simulate_seeds(Plot::BadDay, 8);
}

#[test]
fn recoveries_by_other_clusters_lose_and_fork_nothing() {
    simulate_seeds(Plot::Recoveries, 1);
}

#[test]
fn a_rotation_of_keys_ends_despite_faults_and_loses_nothing() {
    simulate_seeds(Plot::Rotation, 8);
}

fn simulate_seeds(plot: Plot, divisor: u64) {
    let (mut entries, mut takeovers) = (0, 0);
    for seed in seeds(divisor) {
        let counts = simulate(seed, plot).unwrap_or_else(|rule| {
            panic!("{rule}. Repeat it with ZEN_STORE_SEED={seed} ZEN_STORE_SEEDS=1")
        });
        (entries, takeovers) = (entries + counts.0, takeovers + counts.1);
    }
    eprintln!("{entries} acknowledged entries, {takeovers} takeovers");
}
