//! Sends given traffic through gateways to an [`App`], measures its delivery, and checks that no event is lost.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::sleep;

use super::{
    app::{App, AppSpec, Counts},
    cluster::{APP, DestinationName},
    fleet::Fleet,
    gateway::Capacity,
    ledger::EventSpec,
    paused_runtime, variable,
};
use base::LogId;

/// Time in which a mended app must get the rest. It is longer than the longest wait of an event, 15 minutes.
const DRAIN_TIME: Duration = Duration::from_mins(20);

/// It leaves a quiet time that is longer than any for which a window keeps what it has measured.
const WARM_UP_TIME: Duration = Duration::from_mins(10);

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Arrival {
    pub(super) at: Duration,
    /// `None`: the gateways take turns.
    pub(super) gateway: Option<usize>,
    /// `None`: the Ingestors take turns.
    pub(super) ingestor: Option<usize>,
    pub(super) key: u64,
    /// The status with which the app rejects it. Replicas crash instead. `None`: the event is good.
    pub(super) poison: Option<u16>,
}

pub(super) fn backlog(count: usize) -> Vec<Arrival> {
    vec![Arrival::default(); count]
}

pub(super) fn stream(count: u32, from: Duration, gap: Duration) -> Vec<Arrival> {
    let arrival = |number: u32| Arrival {
        at: from + gap * number,
        ..Arrival::default()
    };
    (0..count).map(arrival).collect()
}

/// Times are in seconds, and infinite if the measurement ended first. All but `longest_wait` count from the outage's end.
#[derive(Clone, Copy, Debug)]
pub(super) struct Figures {
    pub(super) sent: f64,
    /// Until 95 % of the good events are delivered. The rest shows the luck of single retries.
    pub(super) time: f64,
    /// Until no good event waits, for the first time after the outage.
    pub(super) caught_up: f64,
    /// Of a good event, from its arrival.
    pub(super) longest_wait: f64,
    pub(super) requests: f64,
    pub(super) runs: f64,
    pub(super) crashes: f64,
    /// Highest number of runs at once, and the time until it was first reached.
    pub(super) peak: usize,
    pub(super) time_to_peak: f64,
    /// True if a status has ever advised to cancel an event.
    pub(super) advises_cancel: bool,
}

pub(super) struct Scenario {
    app: AppSpec,
    /// In the order of their times, so that an index is the event's number in the ledger.
    arrivals: Vec<Arrival>,
    /// The measurement ends then, or when all events are delivered.
    ends_at: Duration,
    /// Number of the first arrivals, which only show the gateways what the app takes.
    warm_up: usize,
    gateways: u32,
    ingestors: usize,
    /// Requests a second that the gateways divide.
    rate: Option<u32>,
    pub(super) destination: DestinationName,
    /// Its `spec.http`.
    pub(super) http: Value,
}

impl Scenario {
    /// Has one gateway, one Ingestor and default settings. It measures for up to `seconds` after the outage.
    pub(super) fn new(app: AppSpec, arrivals: Vec<Arrival>, seconds: u64) -> Self {
        Self {
            app,
            arrivals,
            ends_at: app.outage_time().end + Duration::from_secs(seconds),
            warm_up: 0,
            gateways: 1,
            ingestors: 1,
            rate: None,
            destination: APP,
            http: json!({ "url": "https://service.test/" }),
        }
    }

    pub(super) fn with_fleet(mut self, gateways: u32, ingestors: usize) -> Self {
        (self.gateways, self.ingestors) = (gateways, ingestors);
        self
    }

    pub(super) fn with_rate(mut self, rate: u32) -> Self {
        self.rate = Some(rate);
        self.http["rateLimit"] = json!({ "rate": rate });
        self
    }

    /// Lets a burst of so many events and a quiet time come first. No figure of time counts them.
    pub(super) fn after_warm_up(mut self, events: usize) -> Self {
        for arrival in &mut self.arrivals {
            arrival.at += WARM_UP_TIME;
        }
        self.arrivals.splice(..0, backlog(events));
        self.app.outage_at += WARM_UP_TIME;
        self.ends_at += WARM_UP_TIME;
        self.warm_up = events;
        self
    }

    /// Returns the figures of each seed.
    pub(super) fn measure(&self) -> Vec<Figures> {
        let seeds = 0..variable("ZEN_PACE_SEEDS").unwrap_or(3) as u32;
        seeds.map(|seed| self.measure_seed(seed)).collect()
    }

    pub(super) fn measure_seed(&self, seed: u32) -> Figures {
        paused_runtime().block_on(self.run(seed))
    }

    async fn run(&self, seed: u32) -> Figures {
        // A journal's id also seeds its gateway's jitter.
        let log = |number: u32| LogId(seed * self.gateways + number);
        let logs: Vec<LogId> = (1..=self.gateways).map(log).collect();
        let fleet = Fleet::start(seed.into(), &logs, Capacity::default());
        fleet
            .set_up(seed.into(), self.destination, &self.http, self.ingestors)
            .await;
        if self.rate.is_some() {
            fleet.change_destination(self.destination, |it| it.rate = self.rate);
        }
        let app = App::start(self.app, seed.into(), fleet.ledger.clone());
        let mut advises_cancel = false;
        let mut read_statuses =
            || advises_cancel |= logs.iter().any(|it| fleet.gateway(*it).advises_cancel());
        for (number, arrival) in self.arrivals.iter().enumerate() {
            wait_for(&app, arrival.at, || {
                read_statuses();
                false
            })
            .await;
            let in_turn = number / logs.len() % self.ingestors;
            let event = EventSpec {
                destination: self.destination,
                ingestor: arrival.ingestor.unwrap_or(in_turn),
                key: arrival.key,
                poison: arrival.poison,
            };
            let gateway = arrival.gateway.unwrap_or(number % logs.len());
            let record = fleet.accept(logs[gateway], event);
            assert!(record.is_some(), "{:?}", fleet.ledger.verdict());
        }
        let has_all = || {
            read_statuses();
            app.delivered() == self.arrivals.len()
        };
        wait_for(&app, self.ends_at, has_all).await;
        let figures = self.figures(&app.counts.lock(), advises_cancel);
        println!("seed {seed}: {figures:.3?}");

        app.mend();
        // A changed Destination ends the waits for retries.
        fleet.change_destination(self.destination, |_| {});
        fleet.drain(DRAIN_TIME).await;
        fleet.ledger.verdict().unwrap();
        assert_eq!(app.delivered(), self.arrivals.len(), "events are lost");
        figures
    }

    fn figures(&self, counts: &Counts, advises_cancel: bool) -> Figures {
        let outage = self.app.outage_time().end.as_secs_f64();
        let mut times: Vec<f64> = Vec::new();
        let (mut caught_up, mut longest_wait) = (0.0_f64, 0.0_f64);
        let arrivals = self.arrivals.iter().enumerate().skip(self.warm_up);
        for (number, arrival) in arrivals.filter(|(_, it)| it.poison.is_none()) {
            let arrived = arrival.at.as_secs_f64();
            let delivered = counts.delivered_at.get(&number);
            let delivered = delivered.map_or(f64::INFINITY, Duration::as_secs_f64);
            if times.is_empty() || arrived < caught_up.max(outage) {
                caught_up = caught_up.max(delivered);
            }
            longest_wait = longest_wait.max(delivered - arrived);
            times.push(delivered);
        }
        times.sort_by(f64::total_cmp);
        Figures {
            sent: counts.delivered_at.len() as f64,
            time: times[(times.len() * 95).div_ceil(100) - 1] - outage,
            caught_up: caught_up - outage,
            longest_wait,
            requests: counts.requests.values().sum::<u64>() as f64,
            runs: counts.runs.into(),
            crashes: counts.crashes.into(),
            peak: counts.peak.0,
            time_to_peak: counts.peak.1.as_secs_f64() - outage,
            advises_cancel,
        }
    }
}

async fn wait_for(app: &App, deadline: Duration, mut is_done: impl FnMut() -> bool) {
    while app.now() < deadline && !is_done() {
        sleep(Duration::from_secs(1).min(deadline - app.now())).await;
    }
}
