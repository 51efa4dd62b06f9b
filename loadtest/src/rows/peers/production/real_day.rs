//! Measures a real day beside Bento and Argo Events: GitHub's payloads, many Ingestors, a slow service and a distant store.

mod ageing;
mod api_server;
mod fleet;
mod goals;
mod periods;
mod statuses;
mod takeover;
mod teams;
pub(crate) mod webhooks;

use std::sync::Arc;

use base::testing::provided;
use harness::{
    clock::Moment,
    error::{Attempt as _, Error, Result},
    ledger::count,
    process::memory_of,
    program,
    receiver::Receiver,
    report::{Bar, Measured, Results, format_number, percentile},
};

use self::{
    fleet::AgedFleet,
    goals::{AtLimit, Goals},
    teams::{Secrets, Teams, Work},
};
use super::{
    Running, Turn,
    bill::{self, Phase},
    lasting::LAST_CHECKPOINT,
};
use crate::{
    generator::{Requests, SendMode, Window},
    rig::{Bench, TIMEOUT, float},
    rows::{
        gateways::require_no_errors,
        peers::{
            burst::{SYNCED_REPLICAS, UNSYNCED_REPLICAS, figures, turns},
            on_jetstream,
        },
    },
};

/// Events a second in the warm-up. All systems keep up with that.
const WARM_UP_RATE: u32 = 100;

/// Events that are under way at the limit. This is more than Bento sends at once.
const UNDER_WAY: usize = 1_536;

/// Time at the limit. Each journal has several checkpoints in it.
const LIMIT_SECONDS: u64 = 40;

/// The peers have no periodic work, so a short time shows what a rate costs them.
const PEER_SECONDS: u64 = 15;

/// Routes of Argo Events, which get equal shares of the events. Each delivers one at a time, so together they
/// pass 700 a second. More routes cost NATS more CPU than two processors have left. The number shares no factor with
/// 100, or the events that the service fails would all take the same few routes.
const ARGO_ROUTES: usize = 89;

const LIKE_BENTO: &str = ", without history and signing";

/// The rate of the last of the [`STEPS`], at which CPU and p99 have [`Goals`].
const STEADY_RATE: u32 = 200;

/// Time at that rate in the fleet's later turns. Each journal has about one checkpoint in it.
const STEADY_SECONDS: u64 = 50;

/// The systems that take turns. Bento is in the middle, so each of its turns is next to both that it is compared with.
const SYSTEMS: [(&str, Option<Work>); 3] = [
    ("the fleet", Some(Work::Recommended)),
    ("Bento", None),
    ("the fleet with Bento's work", Some(Work::LikeBento)),
];

/// A system's turn at its limit.
struct Limit {
    turn: Turn,
    refused: u64,
    /// Events that have arrived twice since the system's start.
    repeats: u64,
    largest_mib: u64,
}

/// A system's figures, with one entry for each round.
#[derive(Default)]
struct Rounds {
    limits: Vec<Limit>,
    /// CPU at [`STEADY_RATE`], with the store or broker.
    steady_millicores: Vec<f64>,
}

/// A steady rate, with its goals.
struct Step {
    rate: u32,
    seconds: u64,
    dollars: Bar,
    status_writes: Bar,
}

/// The minute at 3 a second uses up the cores' reserve of status writes. At 20 and at 200, each journal has
/// at least two checkpoints, since one follows 500 commits.
const STEPS: [Step; 4] = [
    Step {
        rate: 0,
        seconds: 15,
        dollars: Bar::NONE,
        status_writes: Bar::NONE,
    },
    Step {
        rate: 3,
        seconds: 60,
        dollars: Bar::max(80.0),
        status_writes: Bar::NONE,
    },
    Step {
        rate: 20,
        seconds: 180,
        dollars: Bar::max(320.0),
        status_writes: Bar::max(2.5),
    },
    Step {
        rate: STEADY_RATE,
        seconds: 150,
        dollars: Bar::max(560.0),
        status_writes: Bar::NONE,
    },
];

pub(crate) struct Day {
    row: &'static str,
    ingestors: usize,
    /// True if the goals for costs, for the limit and for the p99 apply. Those for the p95 and for faults always do.
    has_cost_goals: bool,
}

pub(crate) const USUAL: Day = Day {
    row: "real-day",
    ingestors: 50,
    has_cost_goals: true,
};

pub(crate) const LARGE: Day = Day {
    row: "real-day-1000",
    ingestors: 1_000,
    has_cost_goals: false,
};

impl Day {
    /// Starts a system afresh for each turn, because an idle fleet and its API server would take CPU from the others.
    pub(crate) async fn measure(&self, bench: &Bench, results: &mut Results) -> Result<()> {
        provided::find("octokit").map_err(Error::new)?;
        let goals = Goals::of_this_machine()?;
        Box::pin(self.measure_argo_events(bench, results)).await?;
        let mut all = SYSTEMS.map(|_| Rounds::default());
        for index in turns(SYSTEMS.len()) {
            let rounds = &mut all[index];
            let mut running = match SYSTEMS[index].1 {
                Some(work) => Box::pin(self.lead_up_fleet(bench, work, rounds, results)).await?,
                None => Box::pin(self.lead_up_bento(bench, rounds, results)).await?,
            };
            let (turn, refused) = hold_limit(&mut running, scaled(bench, LIMIT_SECONDS)).await?;
            let (name, text) = (SYSTEMS[index].0, describe_limit(&turn, refused));
            program::print(&format!("{}: a turn of {name} {text}", self.row))?;
            rounds.limits.push(Limit {
                turn,
                refused,
                repeats: running.repeats(),
                largest_mib: largest_mib(&running),
            });
        }
        let [ours, bento, like_bento] = &all;
        results.add([self.median_limit("Bento at its limit", bento)])?;
        results.add(self.compare("", ours, bento, goals.recommended))?;
        let rounds = ours.steady_millicores.iter().zip(&bento.steady_millicores);
        let ratios: Vec<_> = rounds.map(|(ours, bento)| ours / bento).collect();
        let what = format!("CPU at {STEADY_RATE}/s, divided by Bento's");
        results.add([self.ratio(&what, &ratios, &Bar::max(goals.max_steady_cpu))])?;
        results.add(self.compare(LIKE_BENTO, like_bento, bento, goals.like_bento))
    }

    /// Describes the turn with the median rate, and lists all turns.
    fn median_limit(&self, what: &str, rounds: &Rounds) -> Measured {
        let rate = |it: &Limit| it.turn.delivered_per_second;
        let describe = |it: &Limit| describe_limit(&it.turn, it.refused);
        let mut sorted: Vec<_> = rounds.limits.iter().collect();
        sorted.sort_by(|one, other| rate(one).total_cmp(&rate(other)));
        let median = figures(self.row, what, describe(sorted[sorted.len() / 2]));
        let numbered = (1..).zip(&rounds.limits);
        numbered.fold(median, |median, (round, limit)| {
            let (turn, mib) = (describe(limit), limit.largest_mib);
            let uploads = limit.turn.uploaded_bytes;
            let text = format!(
                "{turn}; {uploads:.0} bytes uploaded for each; the largest process has {mib} MiB"
            );
            median.with(&format!("round {round}"), text)
        })
    }

    /// Compares a fleet's turns at the limit with Bento's. `suffix` ends the results' names.
    fn compare(&self, suffix: &str, ours: &Rounds, bento: &Rounds, goal: AtLimit) -> [Measured; 4] {
        let ratio = |what: &str, figure: fn(&Turn) -> f64, goal: Bar| {
            let rounds = ours.limits.iter().zip(&bento.limits);
            let ratios = rounds.map(|(ours, bento)| figure(&ours.turn) / figure(&bento.turn));
            let what = format!("{what}, divided by Bento's{suffix}");
            self.ratio(&what, &ratios.collect::<Vec<_>>(), &goal)
        };
        let (max_cpu, min_rate) = (Bar::max(goal.max_cpu), Bar::min(goal.min_rate));
        let faults = ours.limits.iter().map(|it| it.refused + it.repeats);
        [
            self.median_limit(&format!("Zen Fabric at its limit{suffix}"), ours),
            self.faults(suffix, faults.sum()),
            ratio("CPU of an event at the limit", |it| it.cpu_micros, max_cpu),
            ratio("lasting limit", |it| it.delivered_per_second, min_rate),
        ]
    }

    /// Starts a fleet, and gives it the steady rates of its turn. Only the first turn has all [`STEPS`].
    async fn lead_up_fleet(
        &self,
        bench: &Bench,
        work: Work,
        rounds: &mut Rounds,
        results: &mut Results,
    ) -> Result<Running> {
        let teams = Teams {
            ingestors: self.ingestors,
            work,
            secrets: Secrets::OfEachIngestor,
        };
        let mut fleet = Box::pin(AgedFleet::start(bench, teams)).await?;
        if work == Work::LikeBento {
            return Ok(fleet.running);
        }
        let steady = if rounds.limits.is_empty() {
            self.take_steps(bench, &mut fleet, results).await?
        } else {
            let seconds = scaled(bench, STEADY_SECONDS);
            hold_rate(&mut fleet.running, STEADY_RATE, seconds).await?
        };
        rounds.steady_millicores.push(steady.millicores);
        Ok(fleet.running)
    }

    /// Does the same for Bento.
    async fn lead_up_bento(
        &self,
        bench: &Bench,
        rounds: &mut Rounds,
        results: &mut Results,
    ) -> Result<Running> {
        let receiver = Receiver::start_realistic()?;
        let bento = on_jetstream::bento(&bench.scratch, SYNCED_REPLICAS, receiver);
        let mut bento = Box::pin(bento).await?;
        warm_up_peer(&mut bento, 1).await?;
        let steady = if rounds.limits.is_empty() {
            self.take_peer_steps(bench, "Bento", &mut bento, results)
                .await?
        } else {
            hold_rate(&mut bento, STEADY_RATE, scaled(bench, PEER_SECONDS)).await?
        };
        rounds.steady_millicores.push(steady.millicores);
        Ok(bento)
    }

    /// Argo Events would sync each event by itself, so it runs with the faster default of NATS.
    async fn measure_argo_events(&self, bench: &Bench, results: &mut Results) -> Result<()> {
        let receiver = Receiver::start_realistic()?;
        let argo =
            on_jetstream::argo_events(&bench.scratch, UNSYNCED_REPLICAS, receiver, ARGO_ROUTES);
        let mut argo = Box::pin(argo).await?;
        warm_up_peer(&mut argo, ARGO_ROUTES).await?;
        self.take_peer_steps(bench, "Argo Events", &mut argo, results)
            .await?;
        let (limit, refused) = hold_limit(&mut argo, scaled(bench, LIMIT_SECONDS)).await?;
        let result = describe_limit(&limit, refused);
        results.add([figures(self.row, "Argo Events at its limit", result)])
    }

    /// Returns the phase at [`STEADY_RATE`].
    async fn take_peer_steps(
        &self,
        bench: &Bench,
        name: &str,
        peer: &mut Running,
        results: &mut Results,
    ) -> Result<Phase> {
        let mut phase = Phase::default();
        for step in &STEPS {
            phase = hold_rate(peer, step.rate, scaled(bench, PEER_SECONDS)).await?;
            let mut result = format!("{:.0} millicores with NATS", phase.millicores);
            if step.rate > 0 {
                let [p50, p95, p99] =
                    [50, 95, 99].map(|it| format_number(percentile(&phase.delays, it)));
                result = format!("{result}; p50 {p50}, p95 {p95}, p99 {p99} ms to the service");
            }
            let what = format!("{name} at {}/s", step.rate);
            results.add([figures(self.row, &what, result)])?;
        }
        Ok(phase)
    }

    /// Returns the phase at [`STEADY_RATE`].
    async fn take_steps(
        &self,
        bench: &Bench,
        fleet: &mut AgedFleet,
        results: &mut Results,
    ) -> Result<Phase> {
        let mut phase = Phase::default();
        for step in &STEPS {
            phase = self.take_step(bench, fleet, step, results).await?;
        }
        let what = format!("p99 of the time to the service at {STEADY_RATE}/s");
        let goal = Bar::max(Goals::of_this_machine()?.max_steady_p99);
        results.add([self.cost(&what, "ms", percentile(&phase.delays, 99), &goal)])?;
        Ok(phase)
    }

    async fn take_step(
        &self,
        bench: &Bench,
        fleet: &mut AgedFleet,
        step: &Step,
        results: &mut Results,
    ) -> Result<Phase> {
        let before = fleet.api.usage().await?;
        let (phase, bill) = fleet
            .hold_rate(step.rate, scaled(bench, step.seconds))
            .await?;
        let usage = fleet.usage_since(&before, &phase).await?;
        let at_rate = |what: &str| format!("{what} at {}/s", step.rate);
        let mut measured = vec![
            figures(self.row, &at_rate("Zen Fabric"), usage.text),
            self.cost(
                &at_rate("status writes"),
                "a second",
                usage.status_writes,
                &step.status_writes,
            ),
            self.cost(
                &at_rate("requests to S3 for a month"),
                "$",
                bill.dollars,
                &step.dollars,
            )
            .with("billed", bill.basis),
        ];
        if step.rate > 0 {
            let (what, goal) = (at_rate("time to the service"), Bar::p95(250.0));
            measured.push(Measured::from_samples(
                self.row,
                &what,
                "ms",
                &phase.delays,
                &goal,
            ));
        }
        results.add(measured)?;
        Ok(phase)
    }

    fn faults(&self, suffix: &str, events: u64) -> Measured {
        let what = format!("events refused, or delivered twice{suffix}");
        Measured::from_value(self.row, &what, "", float(events), &Bar::max(0.0))
    }

    fn cost(&self, what: &str, unit: &str, value: f64, goal: &Bar) -> Measured {
        Measured::from_value(self.row, what, unit, value, self.cost_goal(goal))
    }

    fn ratio(&self, what: &str, ratios: &[f64], goal: &Bar) -> Measured {
        Measured::from_rounds(self.row, what, ratios, self.cost_goal(goal))
    }

    const fn cost_goal<'a>(&self, goal: &'a Bar) -> &'a Bar {
        if self.has_cost_goals {
            goal
        } else {
            &Bar::NONE
        }
    }
}

fn scaled(bench: &Bench, seconds: u64) -> u64 {
    (seconds * bench.day_percent).div_ceil(100)
}

async fn warm_up_peer(peer: &mut Running, routes: usize) -> Result<()> {
    let paths: Vec<_> = (0..routes).map(on_jetstream::path_of).collect();
    peer.sender.requests = Requests::github_examples(&paths[0]);
    warm_up(peer, &paths).await
}

/// Sends an event to each path, again and again until none is refused.
async fn warm_up(running: &mut Running, paths: &[String]) -> Result<()> {
    let seconds = count(paths.len()).div_ceil(WARM_UP_RATE.into());
    running.sender.requests.paths = paths.to_vec();
    running.sender.connections = connections_for(WARM_UP_RATE);
    let start = Moment::now();
    loop {
        let window = Window::seconds(0, seconds);
        let outcome = running
            .sender
            .send(SendMode::Random(WARM_UP_RATE), window)?;
        running.until_delivered().await?;
        if outcome.errors.is_empty() || start.elapsed() > TIMEOUT {
            return require_no_errors(&outcome).attempt("warm a system up");
        }
    }
}

/// Gives each connection a request every 2 s, because a gateway may close a new one that stays silent for 5 s.
const fn connections_for(rate: u32) -> usize {
    2 * rate as usize
}

async fn hold_rate(running: &mut Running, rate: u32, seconds: u64) -> Result<Phase> {
    running.sender.connections = connections_for(rate);
    bill::run(running, SendMode::Random, rate, seconds).await
}

/// Sends as fast as the system delivers. Also returns the number of refused events.
async fn hold_limit(running: &mut Running, seconds: u64) -> Result<(Turn, u64)> {
    running.sender.connections = UNDER_WAY;
    running.sender.paced_by = Some(Arc::clone(&running.received));
    let before = running.counters();
    let arrived_before = running.received.lock().arrivals.len();
    let outcome = running
        .sender
        .send(SendMode::Closed, Window::seconds(0, seconds))?;
    let arrived = count(running.received.lock().arrivals.len() - arrived_before);
    running.until_delivered().await?;
    if running.traffic.is_some() {
        tokio::time::sleep(LAST_CHECKPOINT).await;
    }
    let elapsed = outcome.elapsed.as_secs_f64();
    let turn = Turn {
        // The events that were still under way at the end count for the CPU, but not for the rate.
        delivered_per_second: float(arrived) / elapsed,
        ..running.turn_since(&before, elapsed)
    };
    Ok((turn, outcome.errors.values().sum()))
}

fn describe_limit(turn: &Turn, refused: u64) -> String {
    format!(
        "delivers {:.0}/s, with {:.0} µs of CPU for each ({:.0} in the store or broker); {refused} are refused, and {} arrive twice",
        turn.delivered_per_second, turn.cpu_micros, turn.storage_cpu_micros, turn.repeats,
    )
}

fn largest_mib(running: &Running) -> u64 {
    let sizes = running.pids.iter().map(|pid| memory_of(*pid).current);
    sizes.max().unwrap_or_default() >> 20
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rounds(rates: [f64; 3]) -> Rounds {
        let limit = |rate: f64| Limit {
            turn: Turn {
                delivered_per_second: rate,
                cpu_micros: 1e6 / rate,
                storage_cpu_micros: 0.0,
                uploaded_bytes: 0.0,
                repeats: 0,
            },
            refused: 1,
            repeats: 0,
            largest_mib: 0,
        };
        Rounds {
            limits: rates.map(limit).into(),
            ..Rounds::default()
        }
    }

    #[test]
    fn each_turn_is_divided_by_bentos_of_its_round() {
        let ours = rounds([400.0, 100.0, 200.0]);
        let bento = rounds([100.0, 200.0, 100.0]);
        let goal = AtLimit {
            max_cpu: 0.4,
            min_rate: 2.0,
        };
        let [median, faults, cpu, rate] = USUAL.compare("", &ours, &bento, goal);
        assert!(median.result.starts_with("delivers 200/s"));
        assert_eq!(faults.result, "3");
        assert_eq!(cpu.result, "0.50 × (0.25 to 2 in 3 rounds)");
        assert_eq!(rate.result, "2 × (0.50 to 4 in 3 rounds)");
        assert_eq!((cpu.met, rate.met), (Some(false), Some(true)));
    }
}
