//! Lists which Ingestor sends where, with the counts of each way. The totals are the sums of these rows. It does no I/O.

use std::collections::BTreeSet;

use serde::Serialize;

use super::{
    objects::{Destination, Ingestor, Objects},
    state::{Judge, State},
    traffic::{Counts, QueueCounts, Series},
};
use crate::answer::Action;
use admin::history::OBSERVATIONS;
use api::{
    destination::{AwaySubscriber, DestinationReason},
    ingestor::ForwardStatus,
};

/// An Ingestor, or a deleted one whose events remain. A count is `None` if no journal has answered.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Flow {
    /// `None`: only a Destination's status knows of these events, and not of their Ingestors.
    name: Option<String>,
    state: State,
    url: Option<String>,
    subscription: Option<String>,
    keep_for: Option<String>,
    accepted: Option<u64>,
    refused: Option<u64>,
    targets: Vec<Target>,
}

/// An Ingestor's events for one Destination, or for [`OBSERVATIONS`].
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    name: String,
    state: State,
    sent: Option<u64>,
    failed: Option<u64>,
    waiting: u64,
    dead_letters: Option<u64>,
    /// Why its events wait, and how many were lost.
    remarks: Vec<String>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct DestinationRow {
    name: String,
    state: State,
    /// The receiver's host.
    to: Option<String>,
    is_notified: bool,
    /// True if it stands under an Ingestor.
    is_in_flow: bool,
    /// Since its creation, by its status.
    sent: i64,
    /// Its problem, and what it has skipped.
    remarks: Vec<String>,
    subscribers: Vec<String>,
    away_subscribers: Vec<AwaySubscriber>,
    action: Action,
}

/// On what the numbers of waiting events rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
enum Basis {
    /// All journals have answered.
    Journals,
    /// Some haven't. Waiting events count as the statuses last knew them, and the other numbers are too low.
    SomeJournals,
    /// Only the journals of the gateway that serves the page count.
    OneGateway,
    /// No journal has answered.
    Statuses,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Totals {
    basis: Basis,
    accepted: Option<u64>,
    refused: Option<u64>,
    waiting: u64,
    dead_letters: Option<u64>,
    /// What waits in all gateways by the statuses. Only one gateway's page has it.
    waiting_everywhere: Option<u64>,
}

impl Basis {
    fn of(objects: &Objects, counts: &Counts) -> Self {
        let mut journals = objects.ingestors.iter().flat_map(|it| &it.status.waiting);
        if !counts.has_answer() {
            Self::Statuses
        } else if counts.is_one_gateway {
            Self::OneGateway
        } else if counts.has_silent || journals.any(|it| it.missing_since.is_some()) {
            Self::SomeJournals
        } else {
            Self::Journals
        }
    }

    const fn needs_statuses(self) -> bool {
        matches!(self, Self::SomeJournals | Self::Statuses)
    }
}

impl Totals {
    pub(super) fn of(flows: &[Flow], objects: &Objects, counts: &Counts) -> Self {
        let basis = Basis::of(objects, counts);
        let targets = || flows.iter().flat_map(|it| &it.targets);
        let if_counted = |sum: u64| counts.has_answer().then_some(sum);
        let in_statuses = objects.ingestors.iter().flat_map(|it| &it.status.waiting);
        Self {
            basis,
            accepted: if_counted(flows.iter().filter_map(|it| it.accepted).sum()),
            refused: if_counted(flows.iter().filter_map(|it| it.refused).sum()),
            waiting: targets().map(|it| it.waiting).sum(),
            dead_letters: if_counted(targets().filter_map(|it| it.dead_letters).sum()),
            waiting_everywhere: (basis == Basis::OneGateway)
                .then(|| in_statuses.map(|it| unsigned(it.events)).sum()),
        }
    }
}

/// Returns the troubled first.
pub(super) fn list(judge: &Judge<'_>, counts: &Counts) -> Vec<Flow> {
    let objects = judge.objects;
    let basis = Basis::of(objects, counts);
    let counted = counts.requests.keys().chain(counts.queues.keys());
    let names: BTreeSet<_> = objects
        .ingestors
        .iter()
        .map(|it| &it.name)
        .chain(counted)
        .collect();
    let mut flows: Vec<_> = names
        .into_iter()
        .map(|name| flow(name, judge, counts, basis))
        .collect();
    let has_events =
        |it: &Flow| !it.targets.is_empty() || it.accepted > Some(0) || it.refused > Some(0);
    flows.retain(|it| it.state != State::Missing || has_events(it));
    if basis.needs_statuses() {
        flows.extend(uncounted_orphans(judge, &flows));
    }
    flows.sort_by_key(|it| {
        it.targets
            .iter()
            .map(|it| it.state)
            .fold(it.state, State::min)
            .min(State::Unknown)
    });
    flows
}

fn flow(name: &str, judge: &Judge<'_>, counts: &Counts, basis: Basis) -> Flow {
    let (ingestor, queues) = (judge.objects.ingestor(name), counts.queues.get(name));
    let mut configured: Vec<&str> = ingestor
        .iter()
        .flat_map(|it| &it.destinations)
        .map(String::as_str)
        .collect();
    configured.extend(ingestor.filter(|it| it.has_mapping).map(|_| OBSERVATIONS));
    let entries = ingestor.iter().flat_map(|it| &it.status.destinations);
    let in_journals = queues.into_iter().flatten().map(|(name, _)| name);
    let others = entries
        .map(|it| &it.name)
        .chain(in_journals)
        .map(String::as_str);
    let others: BTreeSet<_> = others
        .chain([OBSERVATIONS])
        .filter(|it| !configured.contains(it))
        .collect();
    let no_counts = QueueCounts::default();
    let target = |name: &str| {
        let queue = queues.and_then(|it| it.get(name)).unwrap_or(&no_counts);
        target(
            name,
            ingestor,
            counts.has_answer().then_some(queue),
            judge,
            basis,
        )
    };
    let left_over = others.into_iter().map(target);
    let left_over = left_over.filter(|it| it.waiting > 0 || it.dead_letters > Some(0));
    let requests = counts
        .has_answer()
        .then(|| counts.requests.get(name).cloned().unwrap_or_default());
    Flow {
        name: Some(name.to_owned()),
        state: judge.ingestor(ingestor),
        url: ingestor.and_then(Ingestor::url).map(str::to_owned),
        subscription: ingestor.and_then(Ingestor::subscription).map(str::to_owned),
        keep_for: ingestor.and_then(|it| it.keep_for.clone()),
        accepted: requests.as_ref().map(Series::good),
        refused: requests.as_ref().map(Series::bad),
        targets: configured
            .iter()
            .copied()
            .map(target)
            .chain(left_over)
            .collect(),
    }
}

fn target(
    name: &str,
    ingestor: Option<&Ingestor>,
    queue: Option<&QueueCounts>,
    judge: &Judge<'_>,
    basis: Basis,
) -> Target {
    let entry = ingestor.and_then(|it| it.entry(name));
    let (state, backlog) = if name == OBSERVATIONS {
        (
            judge.observations(ingestor),
            ingestor.and_then(|it| it.status.backlog),
        )
    } else {
        (judge.destination(name), entry.map(|it| it.backlog))
    };
    let last_known = backlog
        .filter(|_| basis.needs_statuses())
        .map_or(0, unsigned);
    Target {
        name: name.to_owned(),
        state,
        sent: queue.map(|it| it.attempts.good()),
        failed: queue.map(|it| it.attempts.bad()),
        waiting: queue.map_or(0, |it| it.waiting).max(last_known),
        dead_letters: queue.map(|it| it.dead_letters),
        remarks: entry.map(describe_entry).unwrap_or_default(),
    }
}

/// Returns the events of deleted Ingestors that a Destination's status counts, and no journal that has answered.
fn uncounted_orphans(judge: &Judge<'_>, flows: &[Flow]) -> Option<Flow> {
    let orphaned = || {
        flows
            .iter()
            .filter(|it| it.state == State::Missing)
            .flat_map(|it| &it.targets)
    };
    let uncounted = |destination: &Destination| {
        let name = &destination.name;
        let counted: u64 = orphaned()
            .filter(|it| it.name == *name)
            .map(|it| it.waiting)
            .sum();
        let waiting = unsigned(destination.status.orphaned_backlog?).saturating_sub(counted);
        (waiting > 0).then(|| Target {
            waiting,
            ..target(name, None, None, judge, Basis::Statuses)
        })
    };
    let targets: Vec<_> = judge
        .objects
        .destinations
        .iter()
        .filter_map(uncounted)
        .collect();
    (!targets.is_empty()).then_some(Flow {
        name: None,
        state: State::Missing,
        url: None,
        subscription: None,
        keep_for: None,
        accepted: None,
        refused: None,
        targets,
    })
}

fn describe_entry(entry: &ForwardStatus) -> Vec<String> {
    // The state tells of a suspension.
    let reason = entry
        .reason
        .as_ref()
        .filter(|it| **it != DestinationReason::Disabled);
    let message = entry.message.as_deref().unwrap_or_default();
    let losses = [
        (entry.dropped, "were dropped"),
        (entry.lost, "were lost with an abandoned gateway"),
        (entry.damaged, "were lost to disk damage"),
    ];
    let losses = losses.into_iter().filter(|(count, _)| *count > 0);
    let losses = losses.map(|(count, words)| format!("{count} events so far {words}"));
    reason
        .map(|it| format!("{it}: {message}"))
        .into_iter()
        .chain(losses)
        .collect()
}

/// `actions` are those for a suspended and for an enabled Destination. Returns the troubled first.
pub(super) fn list_destinations(
    judge: &Judge<'_>,
    flows: &[Flow],
    actions: &[Action; 2],
) -> Vec<DestinationRow> {
    let [resume, suspend] = actions;
    let in_flows: BTreeSet<_> = flows
        .iter()
        .flat_map(|it| &it.targets)
        .map(|it| &it.name)
        .collect();
    let row = |destination: &Destination| {
        let Destination {
            name,
            health,
            status,
            ..
        } = destination;
        let of_entries = || {
            judge
                .objects
                .entries_for(name)
                .into_iter()
                .find_map(|it| it.to.clone())
        };
        DestinationRow {
            name: name.clone(),
            state: judge.destination(name),
            to: status.to.clone().or_else(of_entries),
            is_notified: destination.is_notified,
            is_in_flow: in_flows.contains(name),
            sent: status.sent,
            remarks: describe_destination(destination),
            subscribers: status.subscribers.clone(),
            away_subscribers: status.away_subscribers.clone(),
            action: if health.is_enabled { suspend } else { resume }.clone(),
        }
    };
    let mut rows: Vec<_> = judge.objects.destinations.iter().map(row).collect();
    rows.sort_by_key(|it| it.state.min(State::Unknown));
    rows
}

fn describe_destination(Destination { health, status, .. }: &Destination) -> Vec<String> {
    let problem = health.problem.as_ref().filter(|_| !health.is_updating);
    let refused = status.refused.as_ref().filter(|it| it.count > 0).map(|it| {
        format!(
            "{} Observations so far were refused and skipped. The last was {}: {}",
            it.count, it.last, it.answer
        )
    });
    let when_failed = status.when_failed.as_ref().map(|it| {
        format!(
            "{} Observations were skipped since {}, because `when` failed: {}",
            it.count, it.since, it.error
        )
    });
    let problem = problem.map(|it| format!("{}: {}", it.reason, it.message));
    [problem, refused, when_failed]
        .into_iter()
        .flatten()
        .collect()
}

fn unsigned(count: i64) -> u64 {
    u64::try_from(count).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use operate::traffic::{Queue, Traffic};
    use serde_json::json;

    use super::*;
    use crate::{overview::traffic::Range, problems::statuses::DESTINATION};

    /// By the statuses, 30 events of `stripe` wait for `billing`, and 12 of deleted Ingestors.
    fn shop() -> Objects {
        let mut objects = Objects::default();
        objects.add_ready(
            DESTINATION,
            "billing",
            json!({}),
            json!({ "orphanedBacklog": 12 }),
        );
        let entry = ForwardStatus {
            name: "billing".to_owned(),
            backlog: 30,
            dropped: 3,
            ..ForwardStatus::default()
        };
        objects.add_forwarding("stripe", entry);
        objects
    }

    /// Returns counts in which so many events of `stripe` and of `deleted` wait for `billing`.
    fn counted(stripe: u64, deleted: u64) -> Counts {
        let queues = [("stripe", stripe), ("deleted", deleted)].map(|(ingestor, waiting)| Queue {
            ingestor: ingestor.to_owned(),
            name: "billing".to_owned(),
            waiting,
            ..Queue::default()
        });
        let traffic = Traffic {
            destinations: queues.into(),
            ..Traffic::default()
        };
        Counts::merge(vec![("gateway-0".to_owned(), traffic)], Range::Hour)
    }

    #[test]
    fn the_rows_add_up_to_one_number_of_waiting_events() {
        let objects = shop();
        let judge = Judge {
            objects: &objects,
            are_statuses_current: true,
            are_destinations_listed: true,
            last_hour: &[],
        };
        let one_silent = Counts {
            has_silent: true,
            ..counted(20, 8)
        };
        let one_gateway = Counts {
            is_one_gateway: true,
            ..counted(1, 0)
        };
        for (counts, basis, rows) in [
            (counted(29, 12), Basis::Journals, vec![12, 29]),
            (one_silent, Basis::SomeJournals, vec![8, 4, 30]),
            (Counts::default(), Basis::Statuses, vec![12, 30]),
            (one_gateway, Basis::OneGateway, vec![1]),
        ] {
            let flows = list(&judge, &counts);
            let targets = Vec::from_iter(flows.iter().flat_map(|it| &it.targets));
            assert_eq!(Vec::from_iter(targets.iter().map(|it| it.waiting)), rows);
            assert_eq!(
                targets.last().unwrap().remarks,
                ["3 events so far were dropped"]
            );
            let totals = Totals::of(&flows, &objects, &counts);
            assert_eq!((totals.basis, totals.waiting), (basis, rows.iter().sum()));
            assert_eq!(totals.accepted.is_some(), basis != Basis::Statuses);
        }
    }
}
