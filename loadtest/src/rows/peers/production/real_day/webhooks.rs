//! Measures how the bill, the latency and a takeover grow with the number of webhooks.

use base::testing::provided;
use harness::{
    clock::Moment,
    error::{Error, Result},
    report::{Bar, Measured, Results},
};

use super::{
    LIMIT_SECONDS, describe_limit,
    fleet::AgedFleet,
    hold_limit, largest_mib, scaled, takeover,
    teams::{Secrets, Teams, Work},
};
use crate::{
    rig::{Bench, float},
    rows::peers::burst::figures,
};

/// Events a second.
const RATE: u32 = 200;

/// A checkpoint follows 500 commits, or about 50 s. So each journal has two whole periods in this time.
const STEADY_SECONDS: u64 = 160;

pub(crate) struct Webhooks {
    row: &'static str,
    ingestors: usize,
    dollars: Bar,
    takeover_seconds: Bar,
}

pub(crate) const FEW: Webhooks = Webhooks {
    row: "webhooks-50",
    ingestors: 50,
    dollars: Bar::NONE,
    takeover_seconds: Bar::NONE,
};

pub(crate) const MANY: Webhooks = Webhooks {
    row: "webhooks-1000",
    ingestors: 1_000,
    dollars: Bar::max(680.0),
    takeover_seconds: Bar::NONE,
};

pub(crate) const THOUSANDS: Webhooks = Webhooks {
    row: "webhooks-5000",
    ingestors: 5_000,
    dollars: Bar::NONE,
    takeover_seconds: Bar::max(10.0),
};

impl Webhooks {
    pub(crate) async fn measure(&self, bench: &Bench, results: &mut Results) -> Result<()> {
        provided::find("octokit").map_err(Error::new)?;
        let teams = Teams {
            ingestors: self.ingestors,
            work: Work::Recommended,
            secrets: Secrets::OfEachNamespace,
        };
        let start = Moment::now();
        let mut fleet = Box::pin(AgedFleet::start(bench, teams)).await?;
        let preparation = format!(
            "take {} s; {} events arrive twice",
            start.elapsed().as_secs(),
            fleet.running.repeats()
        );
        results.add([figures(self.row, "start, ageing and statuses", preparation)])?;
        results.add(self.measure_steady(bench, &mut fleet).await?)?;
        results.add(self.measure_limit(bench, &mut fleet).await?)?;
        let seconds = takeover::measure(fleet, RATE).await?.as_secs_f64();
        let what = format!("delivery resumes after a kill at {RATE}/s");
        let goal = &self.takeover_seconds;
        results.add([Measured::from_value(self.row, &what, "s", seconds, goal)])
    }

    async fn measure_steady(&self, bench: &Bench, fleet: &mut AgedFleet) -> Result<[Measured; 4]> {
        let (before, repeats_before) = (fleet.api.usage().await?, fleet.running.repeats());
        let (phase, bill) = fleet.hold_rate(RATE, scaled(bench, STEADY_SECONDS)).await?;
        let usage = fleet.usage_since(&before, &phase).await?;
        let at_rate = |what: &str| format!("{what} at {RATE}/s");
        let cost = at_rate("requests to S3 for a month");
        let delay = at_rate("time to the service");
        Ok([
            figures(self.row, &at_rate("Zen Fabric"), usage.text)
                .with("status writes a second", usage.status_writes.round()),
            Measured::from_value(self.row, &cost, "$", bill.dollars, &self.dollars)
                .with("billed", bill.basis),
            Measured::from_samples(self.row, &delay, "ms", &phase.delays, &Bar::p95(250.0)),
            self.faults(
                &at_rate("events that arrive twice"),
                fleet.running.repeats() - repeats_before,
            ),
        ])
    }

    async fn measure_limit(&self, bench: &Bench, fleet: &mut AgedFleet) -> Result<[Measured; 2]> {
        let running = &mut fleet.running;
        let (limit, refused) = hold_limit(running, scaled(bench, LIMIT_SECONDS)).await?;
        Ok([
            figures(
                self.row,
                "Zen Fabric at its limit",
                describe_limit(&limit, refused),
            )
            .with("MiB of the largest process", largest_mib(running)),
            self.faults("events that arrive twice at the limit", limit.repeats),
        ])
    }

    fn faults(&self, what: &str, events: u64) -> Measured {
        Measured::from_value(self.row, what, "", float(events), &Bar::max(0.0))
    }
}
