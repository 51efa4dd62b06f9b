//! Ends a chaos scenario: stops the load, waits until all events are processed, and checks the results.

use std::{collections::BTreeMap, time::Duration};

use harness::{
    clock::Moment,
    endpoints::count_observations_of,
    error::{Attempt as _, Result},
    judge::{judge, tallies},
    objects::{INGESTORS, name_of, text},
};
use journal::Tally;
use locate::process::Client;
use serde_json::Value;

use super::Run;
use crate::{check, figures::Figures};

/// Longest wait until the cores have processed all events. A scenario of minutes leaves a backlog that is processed
/// at hundreds of events a second.
const DRAINED_WITHIN: Duration = Duration::from_mins(5);

/// Longest wait until an Ingestor's status has the final numbers of its events. Cores write the counts of busy
/// Ingestors up to five minutes late, and then only a limited number per second.
const COUNTED_WITHIN: Duration = Duration::from_mins(6);

/// Interval between two reads of the event counters of the gateways' journals.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Event counters of each Ingestor in the gateway's journal, by the Ingestor's UID.
type Tallies = BTreeMap<String, Tally>;

impl Run {
    /// Ends the scenario: stops the load generator, waits until the cores have processed all events, and checks the
    /// results.
    pub async fn finish(mut self) -> Result<Figures> {
        self.load.stop().await;
        self.figures.note("the load has stopped");
        let counters = self.until_drained().await?;
        self.check_statuses(&counters).await?;
        let counted = count_observations_of(&self.bed.load, &self.targets).await?;
        self.restart_exited()?;
        self.tasks.stop(Duration::from_secs(5)).await.ok();
        self.figures.check("no process ended by itself", None);
        for why in std::mem::take(&mut self.exits) {
            self.figures.check("no process ended by itself", Some(why));
        }
        let (ledger, history) = (self.ledger.lock(), self.history.lock());
        let checks = &mut self.figures.checks;
        checks.extend(judge(&ledger, &counted));
        checks.push(tallies(&ledger, &counters));
        checks.extend(check::coordination(&history));
        let (sent, acknowledged) = (ledger.sent(), ledger.acknowledged());
        let refused = ledger.rejections.clone();
        drop((ledger, history));
        self.figures
            .note(format!("{acknowledged} of {sent} events acknowledged"));
        if self.accepts_all {
            let violation = (!refused.is_empty()).then(|| format!("{refused:?}"));
            self.figures.check("no request is refused", violation);
        }
        for (why, count) in refused {
            self.figures
                .note(format!("{count} not acknowledged: {why}"));
        }
        Ok(self.figures)
    }

    /// Waits until the cores have processed all events or the time is over; returns the event counters.
    async fn until_drained(&mut self) -> Result<Tallies> {
        let start = Moment::now();
        loop {
            self.restart_exited()?;
            // A gateway that has started again has another port.
            let admin = Client::new(&self.bed.dir.join(self.fleet.gateway.name()), None);
            let admin = admin.attempt("find the gateway's admin port")?;
            let items = admin.tallies().await.attempt("ask the gateway")?.items;
            let tallies = items.into_iter().map(|it| (it.ingestor.uid, it.tally));
            let tallies: Tallies = tallies.collect();
            let backlog: u64 = tallies.values().map(|tally| tally.backlog).sum();
            if backlog == 0 || start.elapsed() > DRAINED_WITHIN {
                let wrong = (backlog > 0).then(|| format!("{backlog} have none"));
                self.figures
                    .check("every accepted event has an end soon after the load", wrong);
                return Ok(tallies);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks that the event counters in each Ingestor's status become equal to those of the gateways' journals. A
    /// status may be minutes old.
    async fn check_statuses(&mut self, tallies: &Tallies) -> Result<()> {
        let start = Moment::now();
        loop {
            let ingestors = self.bed.load.list(INGESTORS).await?;
            let differences = ingestors.iter().filter_map(|ingestor| {
                let tally = tallies.get(text(ingestor, "/metadata/uid")).copied();
                counter_mismatch(ingestor, &tally.unwrap_or_default())
            });
            let wrong: Vec<String> = differences.collect();
            if wrong.is_empty() || start.elapsed() > COUNTED_WITHIN {
                let wrong = (!wrong.is_empty()).then(|| wrong.join("; "));
                self.figures
                    .check("the counters of each status are the journals'", wrong);
                return Ok(());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Describes how the event counters in an Ingestor's status differ from those of the gateways' journals; `None` if
/// they are equal.
fn counter_mismatch(ingestor: &Value, tally: &Tally) -> Option<String> {
    let expected = [
        ("accepted", tally.requests + tally.replays),
        ("observed", tally.observed),
        ("filtered", tally.filtered),
        ("deduplicated", tally.deduplicated),
        ("deadLettered", tally.dead_lettered),
    ];
    let mut wrong = expected.into_iter().filter_map(|(what, count)| {
        let found = ingestor.pointer(&format!("/status/counters/{what}"));
        let found = found.and_then(Value::as_u64).unwrap_or_default();
        (found != count).then(|| format!("{} {what} {found} for {count}", name_of(ingestor)))
    });
    wrong.next()
}
