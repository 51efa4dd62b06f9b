//! Tests the choice of the regions that store an event: single choices, then random histories of regions that go
//! and come back.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use super::*;
use crate::health::{HealthTracker, PROBE_INTERVAL, PROBE_TIMEOUT, RECOVERY_TIME};
use base::{
    testing::seeded::Seeded,
    time::{Clock as _, SystemClock},
};

/// Plan for one event: the regions that are asked to store it, one after the other, and whether this region stores
/// it in the end.
#[derive(Debug)]
struct Plan {
    ask: Vec<&'static str>,
    keep: bool,
}

fn plan(order: &[&'static str], own: &str, health: impl Fn(&str) -> RegionHealth) -> Plan {
    let steps = steps(order, own, health);
    let before = steps.iter().take_while(|step| **step != Step::Keep);
    let name = |step: &Step<'static>| match step {
        Step::Ask(region) => *region,
        Step::Keep => unreachable!(),
    };
    Plan {
        ask: before.map(name).collect(),
        keep: steps.contains(&Step::Keep),
    }
}

fn choice(
    order: &[&'static str],
    own: &str,
    states: &[(&str, RegionHealth)],
) -> (Vec<&'static str>, bool) {
    let known: BTreeMap<_, _> = states.iter().copied().collect();
    let health = |region: &str| known.get(region).copied().unwrap_or(RegionHealth::Takes);
    let Plan { ask, keep } = plan(order, own, health);
    (ask, keep)
}

#[test]
fn second_copy_goes_to_next_region() {
    let takes = |_: &str| RegionHealth::Takes;
    let order = ["eu", "us", "ap"];
    let all = steps(&order, "us", takes);
    assert_eq!(all, [Step::Ask("eu"), Step::Keep, Step::Ask("ap")]);
    let none = steps(&order, "us", |_| RegionHealth::Silent);
    assert_eq!(none, [Step::Keep]);
    let drained = steps(&order[..2], "us", |region| match region {
        "eu" => RegionHealth::Refuses,
        _ => RegionHealth::Takes,
    });
    assert_eq!(drained, [Step::Keep, Step::Ask("eu")]);
}

#[test]
fn shortage_begins_when_spares_run_out() {
    let seconds = |all: &[u64]| all.iter().map(|one| Duration::from_secs(*one)).collect();
    assert_eq!(too_few_regions_for(2, 2, seconds(&[])), None);
    assert_eq!(
        too_few_regions_for(2, 2, seconds(&[7])),
        Some(Duration::from_secs(7))
    );
    assert_eq!(too_few_regions_for(3, 2, seconds(&[7])), None);
    assert_eq!(
        too_few_regions_for(3, 2, seconds(&[7, 99])),
        Some(Duration::from_secs(7))
    );
    assert_eq!(too_few_regions_for(1, 2, seconds(&[])), Some(Duration::MAX));
}

#[test]
fn first_accepting_region_is_home() {
    use RegionHealth::{Refuses, Returning};
    let order = ["eu", "us", "ap"];
    assert_eq!(choice(&order, "eu", &[]), (vec![], true));
    assert_eq!(choice(&order, "us", &[]), (vec!["eu"], true));
    assert_eq!(choice(&order, "ap", &[]), (vec!["eu", "us"], true));
    assert_eq!(choice(&order, "ap", &[("eu", Refuses)]), (vec!["us"], true));
    assert_eq!(choice(&order, "us", &[("eu", Returning)]), (vec![], true));
    assert_eq!(
        choice(&order, "eu", &[("eu", Refuses)]),
        (vec!["us", "ap"], true)
    );
}

#[test]
fn unlisted_region_stores_nothing() {
    use RegionHealth::{Returning, Silent};
    let order = ["eu", "us"];
    assert_eq!(choice(&order, "ap", &[]), (vec!["eu", "us"], false));
    let returning = [("eu", Returning), ("us", Silent)];
    assert_eq!(choice(&order, "ap", &returning), (vec!["eu"], false));
    let away = [("eu", Silent), ("us", Silent)];
    assert_eq!(choice(&order, "ap", &away), (vec![], false));
}

#[test]
fn refusing_region_is_last_resort() {
    use RegionHealth::{Refuses, Returning, Silent};
    let order = ["eu", "us"];
    let drained = [("eu", Silent), ("us", Refuses)];
    assert_eq!(choice(&order, "ap", &drained), (vec!["us"], false));
    let another = [("eu", Refuses), ("us", Returning)];
    assert_eq!(choice(&order, "ap", &another), (vec!["us", "eu"], false));
}

#[test]
fn listed_region_keeps_event_that_all_refuse() {
    let no = RegionHealth::Refuses;
    let all = [("eu", no), ("us", no)];
    assert_eq!(choice(&["eu", "us"], "us", &all), (vec![], true));
}

const REGIONS: [&str; 4] = ["a", "b", "c", "d"];

/// Simulated regions, and what each region's gateway knows of the others.
struct World {
    chance: Seeded,
    start: Instant,
    /// Milliseconds since the start of the simulation.
    now: u64,
    up: [bool; 4],
    /// Time at which a simulated region last went up or down, in milliseconds since the start.
    calm: u64,
    known: BTreeMap<(usize, usize), HealthTracker>,
    /// For each gateway and each region that it asks: when the region last answered, and since when it has answered
    /// without a gap.
    answers: BTreeMap<(usize, usize), (u64, u64)>,
}

impl World {
    fn new(seed: u64) -> Self {
        Self {
            chance: Seeded::new(seed),
            start: SystemClock.instant(),
            now: 0,
            up: [true; 4],
            calm: 0,
            known: BTreeMap::new(),
            answers: BTreeMap::new(),
        }
    }

    fn at(&self) -> Instant {
        self.start + Duration::from_millis(self.now)
    }

    fn step(&mut self) {
        self.now += 100;
        // Quiet times are long enough for all to settle, and busy ones change every few seconds.
        let busy = self.now / 30_000 % 2 == 1;
        if busy && self.chance.chance(4) {
            let region = self.chance.index(REGIONS.len());
            self.up[region] = !self.up[region];
            self.calm = self.now;
        }
        let at = self.at();
        for from in 0..REGIONS.len() {
            for to in (0..REGIONS.len()).filter(|to| *to != from) {
                let health = self.known.entry((from, to)).or_default();
                if self.now.is_multiple_of(millis(PROBE_INTERVAL)) {
                    health.record_probe(at);
                }
                if self.up[to] {
                    health.record_answer(at, Ok(()));
                    let known = self
                        .answers
                        .entry((from, to))
                        .or_insert((self.now, self.now));
                    // The first question without an answer may come half a second after the last answer.
                    if self.now - known.0 > millis(PROBE_TIMEOUT) + millis(PROBE_INTERVAL) + 100 {
                        known.1 = self.now;
                    }
                    known.0 = self.now;
                }
            }
        }
    }

    fn plan(&self, from: usize, order: &[&'static str]) -> Plan {
        plan(order, REGIONS[from], |region| {
            let to = index(region);
            if to == from {
                return RegionHealth::Takes;
            }
            self.known[&(from, to)].health(self.at())
        })
    }
}

fn index(region: &str) -> usize {
    REGIONS.iter().position(|known| *known == region).unwrap()
}

fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap()
}

/// Returns the names of one to four regions in random order.
fn order(chance: &mut Seeded) -> Vec<&'static str> {
    let mut all = REGIONS.to_vec();
    let count = 1 + chance.index(all.len());
    (0..count)
        .map(|_| all.remove(chance.index(all.len())))
        .collect()
}

#[test]
fn random_histories_agree_on_one_home() {
    let slack = millis(PROBE_INTERVAL) + 100;
    let mut agreed = 0;
    for seed in 0..40 {
        let mut world = World::new(seed);
        let order = order(&mut world.chance);
        while world.now < 180_000 {
            world.step();
            let settled =
                world.now - world.calm > millis(RECOVERY_TIME) + millis(PROBE_TIMEOUT) + slack;
            let home = order.iter().copied().find(|region| world.up[index(region)]);
            for from in (0..REGIONS.len()).filter(|from| world.up[*from]) {
                let own = REGIONS[from];
                let plan = world.plan(from, &order);
                let context = format!(
                    "seed {seed}, {} ms, {own} of {order:?}: {plan:?}",
                    world.now
                );
                assert_eq!(plan.keep, order.contains(&own), "{context}");
                assert!(!plan.ask.contains(&own), "{context}");
                for region in &plan.ask {
                    let (last, since) = world.answers[&(from, index(region))];
                    assert!(
                        world.now - last <= millis(PROBE_TIMEOUT) + slack,
                        "{context}: silent"
                    );
                    let steady =
                        since < 1_000 || world.now - since + slack >= millis(RECOVERY_TIME);
                    assert!(
                        steady || !plan.keep,
                        "{context}: {region} has only just come back"
                    );
                }
                if settled {
                    let chosen = plan
                        .ask
                        .first()
                        .copied()
                        .or_else(|| plan.keep.then_some(own));
                    assert_eq!(chosen, home, "{context}");
                    agreed += 1;
                }
            }
        }
    }
    assert!(agreed > 10_000, "{agreed}");
}
