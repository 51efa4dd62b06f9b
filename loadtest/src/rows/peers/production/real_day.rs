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
            burst::{SYNCED_REPLICAS, UNSYNCED_REPLICAS, figures},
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

/// The highest steady rate, at which CPU and p99 have [`Goals`].
const STEADY_RATE: u32 = 200;

/// A system's figures that are compared with Bento's.
struct Compared {
    limit: Turn,
    /// CPU at [`STEADY_RATE`], with the store or broker.
    steady_millicores: f64,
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
    /// Runs one system after the other, because a fleet and its API server would take CPU from a peer's turns.
    pub(crate) async fn measure(&self, bench: &Bench, results: &mut Results) -> Result<()> {
        provided::find("octokit").map_err(Error::new)?;
        let goals = Goals::of_this_machine()?;
        let bento = Box::pin(self.measure_bento(bench, results)).await?;
        Box::pin(self.measure_argo_events(bench, results)).await?;
        let ours = Box::pin(self.measure_fleet(bench, &goals, results)).await?;
        let what = format!("CPU at {STEADY_RATE}/s, divided by Bento's");
        let steady_cpu = ours.steady_millicores / bento.steady_millicores;
        results.add([self.cost(&what, "×", steady_cpu, &Bar::max(goals.max_steady_cpu))])?;
        results.add(self.ratios("", &ours.limit, &bento.limit, goals.recommended))?;
        let like_bento = Box::pin(self.measure_like_bento(bench, results)).await?;
        results.add(self.ratios(LIKE_BENTO, &like_bento, &bento.limit, goals.like_bento))
    }

    /// Compares a turn with Bento's. `suffix` ends the results' names.
    fn ratios(&self, suffix: &str, ours: &Turn, bento: &Turn, goal: AtLimit) -> [Measured; 2] {
        let cpu = ours.cpu_micros / bento.cpu_micros;
        let rate = ours.delivered_per_second / bento.delivered_per_second;
        let of_cpu = format!("CPU of an event at the limit, divided by Bento's{suffix}");
        let of_rate = format!("lasting limit, divided by Bento's{suffix}");
        [
            self.cost(&of_cpu, "×", cpu, &Bar::max(goal.max_cpu)),
            self.cost(&of_rate, "×", rate, &Bar::min(goal.min_rate)),
        ]
    }

    async fn start_fleet(&self, bench: &Bench, work: Work) -> Result<AgedFleet> {
        let teams = Teams {
            ingestors: self.ingestors,
            work,
            secrets: Secrets::OfEachIngestor,
        };
        Box::pin(AgedFleet::start(bench, teams)).await
    }

    async fn measure_like_bento(&self, bench: &Bench, results: &mut Results) -> Result<Turn> {
        let mut ours = self.start_fleet(bench, Work::LikeBento).await?.running;
        let (limit, refused) = hold_limit(&mut ours, scaled(bench, LIMIT_SECONDS)).await?;
        let what = format!("Zen Fabric at its limit{LIKE_BENTO}");
        let faults = self.faults(LIKE_BENTO, refused + ours.repeats());
        results.add([
            figures(self.row, &what, describe_limit(&limit, refused)),
            faults,
        ])?;
        Ok(limit)
    }

    async fn measure_bento(&self, bench: &Bench, results: &mut Results) -> Result<Compared> {
        let receiver = Receiver::start_realistic()?;
        let bento = on_jetstream::bento(&bench.scratch, SYNCED_REPLICAS, receiver);
        let bento = Box::pin(bento).await?;
        self.measure_peer(bench, ("Bento", bento), 1, results).await
    }

    /// Argo Events would sync each event by itself, so it runs with the faster default of NATS.
    async fn measure_argo_events(&self, bench: &Bench, results: &mut Results) -> Result<Compared> {
        let receiver = Receiver::start_realistic()?;
        let argo =
            on_jetstream::argo_events(&bench.scratch, UNSYNCED_REPLICAS, receiver, ARGO_ROUTES);
        let argo = Box::pin(argo).await?;
        self.measure_peer(bench, ("Argo Events", argo), ARGO_ROUTES, results)
            .await
    }

    async fn measure_peer(
        &self,
        bench: &Bench,
        (name, mut peer): (&str, Running),
        routes: usize,
        results: &mut Results,
    ) -> Result<Compared> {
        let paths: Vec<_> = (0..routes).map(on_jetstream::path_of).collect();
        peer.sender.requests = Requests::github_examples(&paths[0]);
        warm_up(&mut peer, &paths).await?;
        let mut steady_millicores = f64::NAN;
        for step in &STEPS {
            let phase = hold_rate(&mut peer, step.rate, scaled(bench, PEER_SECONDS)).await?;
            if step.rate == STEADY_RATE {
                steady_millicores = phase.millicores;
            }
            let mut result = format!("{:.0} millicores with NATS", phase.millicores);
            if step.rate > 0 {
                let [p50, p95, p99] =
                    [50, 95, 99].map(|it| format_number(percentile(&phase.delays, it)));
                result = format!("{result}; p50 {p50}, p95 {p95}, p99 {p99} ms to the service");
            }
            let what = format!("{name} at {}/s", step.rate);
            results.add([figures(self.row, &what, result)])?;
        }
        let (limit, refused) = hold_limit(&mut peer, scaled(bench, LIMIT_SECONDS)).await?;
        let what = format!("{name} at its limit");
        results.add([figures(self.row, &what, describe_limit(&limit, refused))])?;
        Ok(Compared {
            limit,
            steady_millicores,
        })
    }

    async fn measure_fleet(
        &self,
        bench: &Bench,
        goals: &Goals,
        results: &mut Results,
    ) -> Result<Compared> {
        let mut fleet = self.start_fleet(bench, Work::Recommended).await?;
        let mut steady_millicores = f64::NAN;
        for step in &STEPS {
            let phase = self.take_step(bench, &mut fleet, step, results).await?;
            if step.rate == STEADY_RATE {
                steady_millicores = phase.millicores;
                let what = format!("p99 of the time to the service at {STEADY_RATE}/s");
                let p99 = percentile(&phase.delays, 99);
                results.add([self.cost(&what, "ms", p99, &Bar::max(goals.max_steady_p99))])?;
            }
        }
        let mut ours = fleet.running;
        let (limit, refused) = hold_limit(&mut ours, scaled(bench, LIMIT_SECONDS)).await?;
        results.add([
            figures(
                self.row,
                "Zen Fabric at its limit",
                describe_limit(&limit, refused),
            )
            .with("bytes uploaded for an event", limit.uploaded_bytes.round())
            .with("MiB of the largest process", largest_mib(&ours)),
            self.faults("", refused + ours.repeats()),
        ])?;
        Ok(Compared {
            limit,
            steady_millicores,
        })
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
        let goal = if self.has_cost_goals {
            goal
        } else {
            &Bar::NONE
        };
        Measured::from_value(self.row, what, unit, value, goal)
    }
}

fn scaled(bench: &Bench, seconds: u64) -> u64 {
    (seconds * bench.day_percent).div_ceil(100)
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
