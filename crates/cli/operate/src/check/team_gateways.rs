//! Asks the gateways about a team's events. Statuses stand still while no core runs, and say nothing of the store.

use std::{collections::BTreeSet, time::Duration};

use futures::future::try_join_all;

use super::Finding;
use crate::{
    journals::{Gateways, Lists, Silent},
    traffic::{Queue, Traffic},
};
use admin::history::OBSERVATIONS;
use command::Failure;
use resources::health::DetailedReport;

/// Gateways answer from memory, but a journal may be on its way to another one.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Compares what the gateways say now with the statuses in `report`. Fails if one of them can't be asked.
pub(super) async fn check(
    gateways: &Gateways,
    report: &DetailedReport,
) -> Result<Finding, Failure> {
    let asking = async {
        let survey = gateways.survey().await;
        if let Some(outage) = judge_store(&survey.lists) {
            return Ok::<_, Failure>(outage);
        }
        let journals = gateways.journals(survey, Silent::Fails).await;
        let clients = journals.clients.iter();
        let answers = try_join_all(clients.map(|it| it.traffic::<Traffic>("1h"))).await?;
        let queues = answers.into_iter().flat_map(|it| it.destinations);
        Ok(judge_queues(&queues.collect::<Vec<_>>(), report))
    };
    let answer = tokio::time::timeout(TIMEOUT, Box::pin(asking)).await;
    answer.map_err(|_elapsed| format!("they didn't answer within {TIMEOUT:?}"))?
}

/// A single gateway without its journal may only be restarting, which costs a team nothing.
pub fn judge_store(lists: &Lists) -> Option<Finding> {
    let is_down = lists.has_store() && lists.0.iter().flatten().all(|it| !it.available);
    is_down.then(|| Finding::failed(
        "no gateway can use the store, so the events in it wait, and new ones are refused or kept only on a gateway's volume: an administrator's `zen-fabric check` says why",
    ))
}

/// Fails if deliveries fail that the statuses in `report` don't show. `queues` have the counts of the last hour.
pub fn judge_queues(queues: &[Queue], report: &DetailedReport) -> Finding {
    let (of_cores, forwarded): (Vec<&Queue>, Vec<&Queue>) =
        queues.iter().partition(|it| it.name == OBSERVATIONS);
    let unprocessed: u64 = of_cores.iter().map(|it| it.waiting).sum();
    let waiting: u64 = forwarded.iter().map(|it| it.waiting).sum();
    let in_statuses = report
        .health
        .forwarded
        .map_or(0, |it| u64::try_from(it.backlog).unwrap_or(0));
    let hidden: BTreeSet<&str> = forwarded
        .iter()
        .filter(|it| it.is_failing() && !is_reported(&it.name, report))
        .map(|it| it.name.as_str())
        .collect();
    if hidden.is_empty() || waiting <= in_statuses {
        return Finding::passed(format!(
            "at the gateways now, {waiting} events wait for Destinations, and {unprocessed} for a core"
        ));
    }
    Finding::failed(format!(
        "deliveries to {} fail, and {waiting} events wait, but the statuses count {in_statuses}. If they stay out of date for over five minutes, no core updates them: an administrator's `zen-fabric check` says why",
        Vec::from_iter(hidden).join(", ")
    ))
}

/// Returns whether the statuses already say why events wait for this Destination.
fn is_reported(destination: &str, report: &DetailedReport) -> bool {
    let suffix = format!("/{destination}");
    let mut objects = report.health.objects.iter();
    let own = objects.find(|it| it.kind == "Destination" && it.name.ends_with(&suffix));
    let mut entries = report.hindered.iter().flat_map(|(_, entries)| entries);
    own.is_some_and(|it| !it.is_enabled || it.problem.is_some())
        || entries.any(|it| it.name == destination)
}

#[cfg(test)]
mod tests {
    use super::*;
    use admin::journals::StoreStatus;
    use api::ingestor::ForwardTotals;

    #[test]
    fn a_team_learns_that_the_store_refuses() {
        let list = |available| {
            Some(StoreStatus {
                available,
                ..StoreStatus::default()
            })
        };
        let outage = judge_store(&Lists(vec![list(false), None])).unwrap();
        assert!(!outage.ok && outage.text.starts_with("no gateway can use the store"));
        assert_eq!(judge_store(&Lists(vec![list(false), list(true)])), None);
        assert_eq!(judge_store(&Lists(vec![None])), None);
    }

    #[test]
    fn only_a_failure_that_the_statuses_hide_fails() {
        for (sent, backlog, is_ok) in [
            ([9, 0, 0], 0, false),
            ([9, 0, 0], 6, true),
            ([9, 0, 1], 0, true),
        ] {
            let queue = Queue {
                name: "billing".to_owned(),
                waiting: 6,
                sent: sent.into(),
                failed: vec![0, 4, 0],
                ..Queue::default()
            };
            let mut report = DetailedReport::default();
            report.health.forwarded = Some(ForwardTotals { sent: 9, backlog });
            let Finding { ok, text } = judge_queues(&[queue], &report);
            assert!(ok == is_ok && text.contains("6 events wait"), "{text}");
        }
    }
}
