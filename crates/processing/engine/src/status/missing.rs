//! Computes what an Ingestor's status says about gateways that don't answer. It does no I/O.

use std::time::Duration;

use super::{StatusInputs, condition_true, journals::CountsByJournal, waiting::UNSERVED};
use api::{
    condition::Reason,
    destination::DestinationReason,
    ingestor::{FORWARD_MESSAGE, ForwardStatus, Waiting},
};
use base::pace::is_pacing_reason;
use controllers::{LOCAL_SUFFIX, conditions::ConditionState, replicas_including};
use reports::{facts::IngestorState, totals};
use resources::deadlines::ABANDON_AFTER;

/// Merges the gateways' facts, each given with the length of its gateway's outage. After [`UNSERVED`], what a gateway
/// has last said about receivers, Secrets and the spec is outdated.
pub(crate) fn merge_current_facts(
    reports: impl Iterator<Item = (IngestorState, Option<Duration>)>,
) -> Option<IngestorState> {
    let (current, outdated): (Vec<_>, Vec<_>) =
        reports.partition(|(_, outage)| outage.is_none_or(|outage| outage < UNSERVED));
    if !current.is_empty() {
        return totals::merge(current.into_iter().map(|(facts, _)| facts));
    }
    // The status keeps its endpoint while no gateway answers.
    let mut last = totals::merge(outdated.into_iter().map(|(facts, _)| facts))?;
    last.share_full = false;
    for queue in &mut last.destinations {
        (queue.failure, queue.behind_since, queue.recent_problem) = (None, None, None);
        (queue.breaking_event, queue.waiting_since) = (None, None);
    }
    Some(last)
}

/// Names the missing gateways in each entry of `status.destinations` for which they hold events.
pub(super) fn explain_backlogs(
    destinations: &mut [ForwardStatus],
    journals: &CountsByJournal,
    inputs: &StatusInputs<'_>,
) {
    for entry in destinations {
        // Without facts, the entry is the stored one.
        let was_missing =
            entry.reason.as_deref() == Some(DestinationReason::GatewayMissing.as_str());
        if was_missing || (inputs.facts.is_none() && inputs.unserved) {
            (entry.reason, entry.message, entry.behind_since) = (None, None, None);
            entry.breaking_event = None;
        }
        let missing = journals.entries.iter().filter(|journal| journal.missing);
        let parts = missing.filter_map(|journal| {
            let events = journal.backlog_for(&entry.name);
            (events > 0).then(|| format!("{events} in {}", journal.gateway))
        });
        let parts = parts.collect::<Vec<_>>().join(", ");
        // A failure at the other gateways is more urgent.
        if !parts.is_empty() && entry.reason.as_deref().is_none_or(is_pacing_reason) {
            let message = format!(
                "events aren't sent until a gateway serves their journal again: {parts}. See the Ingestor's condition Degraded"
            );
            entry.reason = Some(DestinationReason::GatewayMissing.as_str().to_owned());
            entry.message = Some(message.chars().take(FORWARD_MESSAGE).collect());
        }
    }
}

/// Returns the condition `Degraded` if gateways with unfinished events are missing. No other cause is as urgent.
pub(super) fn degraded_condition(
    waiting: &[Waiting],
    journals: Option<&CountsByJournal>,
) -> Option<ConditionState> {
    let has_store = journals.is_some_and(|all| all.has_store);
    let messages = waiting.iter().filter_map(|entry| {
        let since = entry.missing_since.as_ref()?;
        let (gateway, events) = (&entry.gateway, entry.events);
        let journal = journals.and_then(|all| all.entries.iter().find(|it| it.log == entry.log));
        let dead_letters = match journal.map_or(0, |journal| journal.dead_letters) {
            0 => String::new(),
            count => format!(", {count} of them as dead letters"),
        };
        if journal.is_some_and(|journal| journal.replaced) {
            let copies = if gateway.ends_with(LOCAL_SUFFIX) {
                " (other gateways deliver those that have a second copy, and ordered events don't wait)"
            } else {
                ""
            };
            return Some(format!(
                "gateway {gateway} has come back with another volume, and its old journal is missing with {events} accepted events{dead_letters}{copies}"
            ));
        }
        let hint = hint(gateway, has_store);
        Some(format!(
            "the journal of gateway {gateway} hasn't responded since {since}, and {events} accepted events wait in it{dead_letters}{hint}"
        ))
    });
    let messages: Vec<_> = messages.collect();
    if messages.is_empty() {
        return None;
    }
    let is_replaced = |it: &Waiting| {
        let mut entries = journals.iter().flat_map(|all| &all.entries);
        entries.any(|entry| entry.log == it.log && entry.replaced)
    };
    let may_return = |it: &&Waiting| it.missing_since.is_some() && !is_replaced(it);
    let mut away = waiting.iter().filter(may_return).peekable();
    let minutes = ABANDON_AFTER.as_secs() / 60;
    let advice = if away.peek().is_none() {
        "unless the old volume can be reattached, give up the events with `zen-fabric abandon`"
            .to_owned()
    } else if has_store && !away.any(|it| it.gateway.ends_with(LOCAL_SUFFIX)) {
        format!(
            "if the journal is lost, `zen-fabric abandon` gives up the events after {minutes} minutes of silence"
        )
    } else {
        format!(
            "bring the gateway back with its volume. If that is lost, `zen-fabric abandon` gives up the events after {minutes} minutes of silence"
        )
    };
    let message = format!("{}; {advice}", messages.join("; "));
    Some(condition_true(Reason::GatewayMissing, message))
}

/// Returns how the missing journal of this name may come back if there is a store: an autoscaler may have removed the
/// Pod of a local one, and a stored one needs no particular Pod.
fn hint(journal: &str, has_store: bool) -> String {
    match journal.strip_suffix(LOCAL_SUFFIX) {
        _ if !has_store => String::new(),
        Some(pod) => replicas_including(pod).map_or_else(String::new, |replicas| {
            format!(" (after a scale-down, gateway.autoscaling.minReplicas: {replicas} brings it back)")
        }),
        None => " (if it is in the store, they are safe there, and `zen-fabric check` says why no gateway serves it)".to_owned(),
    }
}
