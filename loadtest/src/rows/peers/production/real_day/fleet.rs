//! Starts the fleet of a real day, brings it into the state that it has after days, and bills its phases.

use std::{rc::Rc, time::Duration};

use base::time::{Clock as _, SystemClock};
use chaos::bed::forwarding::{DESTINATION, Setup};
use harness::{error::Result, ledger::count, objects::DESTINATIONS, receiver::Receiver};

use super::{
    Phase, Running, ageing,
    api_server::{ApiServer, Usage},
    hold_rate, largest_mib,
    periods::{Checkpoint, whole_periods},
    statuses,
    teams::{self, Teams},
    warm_up,
};
use crate::{
    generator::Requests,
    rig::Bench,
    rows::{
        gateways::Rig,
        peers::production::{running_fleet, sender_to_ring},
    },
};

/// The gateways' settings in the production guide, with room for the aged histories of 5,000 Ingestors.
const FLAGS: [&str; 2] = ["--secrets-by-name", "--history-bytes=4GiB"];

pub(super) const GATEWAYS: usize = 3;

/// Round trip to the store, which is about that of S3.
const STORE_DISTANCE: Duration = Duration::from_millis(30);

pub(super) struct AgedFleet {
    pub(super) running: Running,
    pub(super) api: ApiServer,
    pub(super) rig: Rc<Rig>,
}

/// What a month of a phase's requests to S3 costs.
pub(super) struct Bill {
    pub(super) dollars: f64,
    /// Says which requests were counted.
    pub(super) basis: String,
}

/// What the fleet and its API server have used in a phase.
pub(super) struct PhaseUsage {
    /// Describes CPU and memory.
    pub(super) text: String,
    /// A second.
    pub(super) status_writes: f64,
}

impl AgedFleet {
    /// Starts three gateways and three cores. Returns when all histories are aged and all statuses have settled.
    pub(super) async fn start(bench: &Bench, teams: Teams) -> Result<Self> {
        let mut flags = FLAGS.map(String::from).to_vec();
        flags.push(format!("--store-interval={}ms", bench.day_interval_ms));
        let setup = Setup {
            gateways: GATEWAYS,
            has_ring: true,
            flags,
            ..Setup::default()
        };
        let mut rig = Box::pin(Rig::start(bench, setup)).await?;
        let forwarding = &mut rig.forwarding;
        forwarding.link()?.set_round_trip(STORE_DISTANCE);
        forwarding.fleet.add(&forwarding.bed).await?;
        forwarding.fleet.core(2)?.ready().await?;

        let objects = &forwarding.bed.load;
        objects.delete(DESTINATIONS, DESTINATION).await?;
        forwarding.receiver = Receiver::start_realistic()?;
        let url = forwarding.receiver.url();
        let paths = teams.create(&bench.binary, objects, &url).await?;

        let api = ApiServer::of(&forwarding.bed);
        let sender = sender_to_ring(forwarding, "", Requests::github_examples(&paths[0])).await?;
        let (mut running, rig) = running_fleet(rig, sender);
        warm_up(&mut running, &paths).await?;
        ageing::age(&mut running, &paths).await?;
        statuses::until_settled(&rig.forwarding.bed.load).await?;
        running.sender.requests.paths = teams::skewed(&paths);
        Ok(Self { running, api, rig })
    }

    /// Sends at a rate, or rests if that is 0. Bills whole checkpoint periods if each journal has one in that time.
    pub(super) async fn hold_rate(&mut self, rate: u32, seconds: u64) -> Result<(Phase, Bill)> {
        let start = SystemClock.instant();
        let phase = hold_rate(&mut self.running, rate, seconds).await?;
        let checkpoints = self.rig.forwarding.link()?.checkpoints().into_iter();
        let in_phase = checkpoints.filter_map(|it| {
            let since_start = it.at.checked_duration_since(start)?;
            (since_start.as_secs() < seconds).then_some(Checkpoint {
                journal: it.journal,
                since_start,
                puts: it.puts,
            })
        });
        let bill = match whole_periods(&in_phase.collect::<Vec<_>>(), GATEWAYS) {
            Some(periods) => Bill {
                dollars: phase.dollars_with(periods.puts_per_second),
                basis: format!(
                    "{} whole checkpoint periods, with {} PUTs each",
                    periods.count,
                    periods.puts / count(periods.count)
                ),
            },
            None => Bill {
                dollars: phase.dollars(),
                basis: "the phase, in which a journal has no whole checkpoint period".to_owned(),
            },
        };
        Ok((phase, bill))
    }

    /// `before` has the API server's totals at the beginning of the `phase`, which has just ended.
    pub(super) async fn usage_since(&self, before: &Usage, phase: &Phase) -> Result<PhaseUsage> {
        let after = self.api.usage().await?;
        let seconds = after.at.since(before.at).as_secs_f64();
        let text = format!(
            "{:.0} millicores ({:.0} of them in SeaweedFS), and {:.0} in the API server and etcd; the largest process has {} MiB",
            phase.millicores,
            phase.storage_millicores,
            1_000.0 * (after.cpu_seconds - before.cpu_seconds) / seconds,
            largest_mib(&self.running),
        );
        Ok(PhaseUsage {
            text,
            status_writes: (after.status_writes - before.status_writes) / seconds,
        })
    }
}
