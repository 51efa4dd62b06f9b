//! Writes the status of a Destination that gets forwarded events. Gateways send those by themselves, so the status
//! only sums up what the Ingestors that name it say, and what gateways say of the queues of deleted Ingestors.

mod task;
mod writer;

use std::{collections::HashMap, sync::Arc, time::Duration};

use kube::ResourceExt as _;
use tokio::sync::watch;

pub(super) use self::task::run;
use super::{
    away::away_subscribers,
    status::{suspended_condition, with_response_advice},
};
use crate::{
    Context,
    conditions::{ConditionState, standard_conditions, to_timestamp},
    kstatus::Rollout,
};
use api::{
    Destination, DestinationStatus, Ingestor,
    destination::{DestinationReason, MAX_LISTED_SUBSCRIBERS, Subscribers},
    ingestor::{Followed, ForwardStatus},
};
use base::{Bucket, DestinationUid, Millis};
use reports::facts::ForwardState;

/// Shortest time between two looks at the Ingestors. Their counts change every five seconds at most.
const CHECK_EVERY: Duration = Duration::from_secs(1);

/// Interval at which the gateways' reports are checked. No Ingestor changes when the queue of a deleted one does.
const CHECK_GATEWAYS_EVERY: Duration = Duration::from_secs(5);

/// Number of those checks after which the status is computed even if nothing has changed.
const MAX_IDLE_CHECKS: u32 = 6;

/// Waits until an Ingestor changes, or `is_due` holds at a check of the gateways' reports.
async fn wait_for_change(changes: &mut watch::Receiver<()>, is_due: impl Fn() -> bool) {
    for _ in 0..MAX_IDLE_CHECKS {
        let changed = tokio::time::timeout(CHECK_GATEWAYS_EVERY, changes.changed());
        if changed.await.is_ok() || is_due() {
            return;
        }
    }
}

fn add_subscribers(status: &mut DestinationStatus, destination: &Destination, context: &Context) {
    let namespace = destination.namespace().unwrap_or_default();
    let all = context
        .ingestors
        .subscribers(&namespace, &destination.name_any());
    let ready = all.iter().filter(|(_, is_ready)| **is_ready);
    status.subscribers = ready.map(|(name, _)| name.clone()).collect();
    if let Some(stored) = destination
        .status
        .as_ref()
        .filter(|_| destination.spec.subscribers.is_some())
    {
        let still_subscribes = |name: &str| all.contains_key(name);
        status.away_subscribers = away_subscribers(
            stored,
            &status.subscribers,
            still_subscribes,
            context.clock.now(),
        );
    }
    status.subscribers.truncate(MAX_LISTED_SUBSCRIBERS);
}

/// Returns the queues in which events of deleted Ingestors wait for a Destination.
fn orphaned_queues(context: &Context, destination: &DestinationUid) -> Vec<ForwardState> {
    let gateways = context.ownership.gateways(Bucket::of(destination));
    let states = gateways
        .iter()
        .filter_map(|gateway| gateway.facts(destination));
    states.flat_map(|state| state.destinations).collect()
}

fn has_backlog(destination: &str, ingestors: &[Arc<Ingestor>], orphans: &[ForwardStatus]) -> bool {
    let statuses = ingestors.iter().filter_map(|it| it.status.as_ref());
    let entries = statuses.flat_map(|status| &status.destinations);
    let own = entries.filter(|entry| entry.name == destination);
    own.chain(orphans).any(|queue| queue.backlog > 0)
}

fn orphan_status(queue: ForwardState) -> ForwardStatus {
    let (reason, message) = queue
        .explained_failure()
        .map(|it| (it.reason, it.message))
        .unzip();
    ForwardStatus {
        backlog: i64::try_from(queue.backlog).unwrap_or(i64::MAX),
        to: queue.host,
        breaking_event: queue.breaking_event.map(|it| it.webhook_id),
        reason,
        message: message.map(|message| format!("events of a deleted Ingestor wait: {message}")),
        behind_since: queue.behind_since.map(|at| to_timestamp(at).to_string()),
        ..ForwardStatus::default()
    }
}

/// Adds up the events that Ingestors have sent, so that the sum doesn't fall when one of them is deleted.
#[derive(Default)]
struct SentCount {
    total: i64,
    /// Last count of each Ingestor, by UID.
    by_ingestor: HashMap<String, i64>,
}

impl SentCount {
    fn update(&mut self, counts: HashMap<String, i64>, stored_total: i64) -> i64 {
        let earlier = |uid| self.by_ingestor.get(uid).unwrap_or(&0);
        let added: i64 = counts
            .iter()
            .map(|(uid, count)| (count - earlier(uid)).max(0))
            .sum();
        self.total = (self.total + added).max(stored_total);
        self.by_ingestor = counts;
        self.total
    }
}

/// Returns whether the gateways of all queues have read this generation. One that has read none doesn't count.
fn rollout<'a>(
    queues: impl Iterator<Item = &'a ForwardStatus>,
    generation: Option<i64>,
) -> Rollout {
    let mut observed = queues.filter_map(|queue| queue.observed_generation);
    if observed.all(|observed| Some(observed) == generation) {
        Rollout::Complete
    } else {
        Rollout::Unconfirmed
    }
}

fn accepted_condition(destination: &Destination) -> ConditionState {
    let subscribers = Subscribers::of(destination).unwrap_or_default();
    if let Some(message) = subscribers.selector_fault() {
        return ConditionState::not_ok(DestinationReason::InvalidConfiguration, message);
    }
    let message = if subscribers
        .namespace_selector
        .is_some_and(|it| it.admits_all())
    {
        "the spec is applied; its empty namespaceSelector admits all namespaces"
    } else {
        "the spec is applied"
    };
    ConditionState::ok(DestinationReason::AsExpected, message)
}

/// Returns `Ready=True` with the most urgent reason why events wait for a Destination that works, if nobody has asked
/// for that wait.
fn hindered_condition<'a>(
    queues: impl Iterator<Item = &'a ForwardStatus>,
) -> Option<ConditionState> {
    let ranked = queues.filter_map(|queue| {
        let (rank, reason) = match queue.reason.as_ref()? {
            _ if queue.breaking_event.is_some() => (0, DestinationReason::EventsFailing),
            it if *it == DestinationReason::GatewayMissing => {
                (1, DestinationReason::GatewayMissing)
            }
            it if *it == DestinationReason::Paced => (2, DestinationReason::Paced),
            _ => return None,
        };
        Some((rank, reason, queue.message.as_deref()?))
    });
    let (_, reason, message) = ranked.min_by_key(|(rank, ..)| *rank)?;
    Some(ConditionState::ok(reason, message))
}

/// Lets a gateway that restarts know from when the waiting of old events counts.
fn resumed_at(
    destination: &Destination,
    stored: &DestinationStatus,
    now: Millis,
) -> Option<String> {
    let mut conditions = stored.conditions.iter();
    if destination.spec.enabled && conditions.any(|it| it.reason == DestinationReason::Disabled) {
        return Some(to_timestamp(now).to_string());
    }
    stored.resumed_at.clone()
}

/// The conditions `Ready=False` whose cause lies with the gateways.
struct GatewayFaults {
    urgent: Option<ConditionState>,
    /// It stops no delivery, so it must not hide a failure that does.
    clock_skew: Option<ConditionState>,
}

fn compute_status(
    destination: &Destination,
    ingestors: &[Arc<Ingestor>],
    orphans: &[ForwardStatus],
    faults: GatewayFaults,
    sent: &mut SentCount,
    now: Millis,
) -> DestinationStatus {
    let name = destination.name_any();
    let stored = destination.status.clone().unwrap_or_default();
    let entries: Vec<(&Ingestor, ForwardStatus)> = ingestors
        .iter()
        .filter_map(|ingestor| {
            let mut entries = ingestor.status.as_ref()?.destinations.iter();
            let entry = entries.find(|entry| entry.name == name)?;
            Some((&**ingestor, entry.clone().without_quote()))
        })
        .collect();
    let is_named = |ingestor: &Arc<Ingestor>| {
        let entries = &ingestor.spec.output.destinations;
        entries.iter().any(|entry| entry.name == name)
    };
    let queues = || entries.iter().map(|(_, entry)| entry).chain(orphans);
    let failing = queues()
        .filter(|queue| queue.is_not_working())
        .min_by_key(|queue| queue.breaking_event.is_none());
    let to = queues().find_map(|queue| queue.to.clone());
    let is_used = ingestors.iter().any(is_named) || queues().any(|queue| queue.backlog > 0);
    let ready =
        match failing.and_then(|entry| entry.reason.as_deref().zip(entry.message.as_deref())) {
            _ if !destination.spec.enabled => suspended_condition(destination),
            _ if let Some(fault) = faults.urgent => fault,
            Some((reason, message)) if reason != DestinationReason::DestinationMissing.as_str() => {
                ConditionState::not_ok(reason, message)
            }
            None if let Some(skew) = faults.clock_skew => skew,
            None if let Some(hindered) = hindered_condition(queues()) => hindered,
            None if is_used && to.is_some() => ConditionState::ok(
                DestinationReason::AsExpected,
                "gateways send the events of the Ingestors that name it",
            ),
            None if !is_used => ConditionState::ok(
                DestinationReason::Unused,
                "it gets nothing until an Ingestor names it in spec.output.destinations",
            ),
            Some(_) | None => {
                ConditionState::not_ok(DestinationReason::Pending, "no gateway has read it yet")
            }
        };
    let counts = entries
        .iter()
        .map(|(ingestor, entry)| (ingestor.uid().unwrap_or_default(), entry.sent));
    // The timestamps share one format, so they compare as strings.
    let behind_since = queues()
        .filter(|queue| {
            queue.reason.as_deref() != Some(DestinationReason::DestinationMissing.as_str())
        })
        .filter_map(|queue| queue.behind_since.clone())
        .min();
    let generation = destination.metadata.generation;
    DestinationStatus {
        observed_generation: generation,
        to,
        sent: sent.update(counts.collect(), stored.sent),
        orphaned_backlog: Some(orphans.iter().map(|queue| queue.backlog).sum())
            .filter(|sum| *sum > 0),
        resumed_at: resumed_at(destination, &stored, now),
        source: behind_since.map(|since| Followed {
            behind_since: Some(since),
            ..Followed::default()
        }),
        conditions: standard_conditions(
            &accepted_condition(destination),
            &with_response_advice(ready, destination),
            rollout(queues(), generation),
            &stored.conditions,
            generation,
            now,
        ),
        owner: stored.owner,
        ..DestinationStatus::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::{testing::clock::RuntimeClock, time::Clock as _};

    #[test]
    fn a_working_destination_shows_its_most_urgent_hindrance() {
        let named = "the event e1 keeps breaking connections";
        let mut queues = Vec::new();
        for (reason, message, shown) in [
            ("RateLimited", "limited", None),
            ("EventsFailing", "500", None),
            ("Paced", "2 requests at once", Some("Paced")),
            ("GatewayMissing", "3 in gateway-1", Some("GatewayMissing")),
            ("Unreachable", named, Some("EventsFailing")),
        ] {
            let queue = ForwardStatus {
                reason: Some(reason.to_owned()),
                message: Some(message.to_owned()),
                breaking_event: (message == named).then(|| "e1".to_owned()),
                ..ForwardStatus::default()
            };
            assert!(!queue.is_not_working(), "{reason}");
            queues.push(queue);
            let expected = shown.map(|it| ConditionState::ok(it, message));
            assert_eq!(hindered_condition(queues.iter()), expected);
        }
    }

    #[test]
    fn sent_events_of_a_deleted_ingestor_stay_counted() {
        let mut sent = SentCount::default();
        let mut update = |counts: &[(&str, i64)], stored| {
            sent.update(
                counts
                    .iter()
                    .map(|(uid, count)| (uid.to_string(), *count))
                    .collect(),
                stored,
            )
        };
        assert_eq!(update(&[("a", 5), ("b", 7)], 20), 20);
        assert_eq!(update(&[("a", 6), ("b", 7)], 20), 21);
        assert_eq!(update(&[("a", 8)], 21), 23);
        assert_eq!(update(&[("a", 8), ("c", 1)], 23), 24);
    }

    #[test]
    fn clock_skew_makes_a_destination_unready_and_hides_no_failure() {
        let manifest = serde_json::json!({ "metadata": { "name": "billing" }, "spec": { "http": { "url": "https://a.test" } } });
        let destination: Destination = serde_json::from_value(manifest).unwrap();
        for (reason, shown) in [("Paced", "ClockSkew"), ("SecretMissing", "SecretMissing")] {
            let queue = ForwardStatus {
                reason: Some(reason.to_owned()),
                message: Some("why".to_owned()),
                ..ForwardStatus::default()
            };
            let faults = GatewayFaults {
                urgent: None,
                clock_skew: Some(ConditionState::not_ok(DestinationReason::ClockSkew, "2 s")),
            };
            let sent = &mut SentCount::default();
            let status = compute_status(&destination, &[], &[queue], faults, sent, Millis(0));
            let ready = status
                .conditions
                .iter()
                .find(|it| it.type_ == "Ready")
                .unwrap();
            assert_eq!((&*ready.status, &*ready.reason), ("False", shown));
        }
    }

    #[test]
    fn the_text_in_a_status_of_0_7_0_is_not_copied() {
        let manifest = serde_json::json!({ "metadata": { "name": "billing" }, "spec": { "http": { "url": "https://a.test" } } });
        let destination: Destination = serde_json::from_value(manifest).unwrap();
        let manifest = serde_json::json!({ "metadata": {}, "spec": { "source": {} } });
        let mut ingestor: Ingestor = serde_json::from_value(manifest).unwrap();
        ingestor.status.get_or_insert_default().destinations = vec![ForwardStatus {
            name: "billing".to_owned(),
            reason: Some("ReceiverFails".to_owned()),
            message: Some("422 Unprocessable Entity: ann@example.com".to_owned()),
            behind_since: Some("2026-01-01T00:00:00Z".to_owned()),
            ..ForwardStatus::default()
        }];
        let faults = GatewayFaults {
            urgent: None,
            clock_skew: None,
        };
        let (ingestors, sent) = ([Arc::new(ingestor)], &mut SentCount::default());
        let status = compute_status(&destination, &ingestors, &[], faults, sent, Millis(0));
        let status = format!("{status:?}");
        assert!(
            status.contains("422") && !status.contains("ann@"),
            "{status}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_destination_notices_a_gateways_report_within_five_seconds() {
        let clock = RuntimeClock::at(Millis(0));
        let (ingestors, mut changes) = watch::channel(());
        let seconds = || clock.now().0 / 1_000;
        wait_for_change(&mut changes, || false).await;
        assert_eq!(seconds(), 30);
        wait_for_change(&mut changes, || seconds() >= 42).await;
        assert_eq!(seconds(), 45);
        ingestors.send(()).unwrap();
        wait_for_change(&mut changes, || false).await;
        assert_eq!(seconds(), 45);
    }
}
