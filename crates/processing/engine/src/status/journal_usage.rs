//! Computes what an Ingestor's status says about its room in the gateways' journals. It does no I/O.

use std::time::Duration;

use super::{StatusInputs, dead_letters, saturating_i64, to_timestamp};
use api::{
    condition::Reason,
    ingestor::{BACKLOG_GROWING, DEAD_LETTERS_EVICTED, EvictedDeadLetters, IDS_FORGOTTEN},
};
use base::Millis;
use controllers::conditions::{ConditionState, parse_time};

/// Time for which the condition `Degraded` reports an eviction, as long as its alert fires.
const EVICTION_SHOWN_FOR: Duration = Duration::from_hours(1);

/// Returns `status.evictedDeadLetters`. It never falls: a journal may be gone.
pub(super) fn evicted(inputs: &StatusInputs<'_>) -> Option<EvictedDeadLetters> {
    let stored = inputs.ingestor.status.as_ref();
    let stored = stored.and_then(|status| status.evicted_dead_letters.clone());
    let usage = inputs
        .facts
        .map(|facts| facts.journal_usage)
        .unwrap_or_default();
    let Some(last_at) = usage.last_evicted_at else {
        return stored;
    };
    let mut evicted = stored.unwrap_or_default();
    evicted.count = evicted
        .count
        .max(saturating_i64(usage.evicted_dead_letters));
    // The timestamps share one format, so they compare as strings.
    evicted.last_time = evicted.last_time.max(to_timestamp(last_at).to_string());
    Some(evicted)
}

/// Returns for how much longer an eviction makes the Ingestor `Degraded`. `None`: it doesn't.
pub(crate) fn eviction_shown_for(
    evicted: Option<&EvictedDeadLetters>,
    now: Millis,
) -> Option<Duration> {
    let until = parse_time(&evicted?.last_time)?.plus(EVICTION_SHOWN_FOR);
    (until > now).then(|| until.since(now))
}

pub(super) fn eviction_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let evicted = evicted(inputs)?;
    eviction_shown_for(Some(&evicted), inputs.now)?;
    let message = format!(
        "the oldest dead letters were deleted before anybody handled them, the last at {}: `when` has failed on too many events, findings have lacked room, or they were older than --journal-letter-age. `zen-fabric get events --failed` shows the others, and status.evictedDeadLetters has the number",
        evicted.last_time
    );
    Some(ConditionState::new(true, DEAD_LETTERS_EVICTED, message))
}

pub(super) fn forgotten_ids_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let message = "within the last hour, a gateway has forgotten the oldest ids of deliveries for lack of room, so a late repeat is delivered again. Shorten the idempotency window, or ask the administrator to raise --journal-keys";
    let forgets_ids = inputs.facts?.journal_usage.forgets_ids;
    forgets_ids.then(|| ConditionState::new(true, IDS_FORGOTTEN, message))
}

/// `behind` says which Destination or subscriber holds the events up.
pub(super) fn full_share_condition(
    inputs: &StatusInputs<'_>,
    behind: Option<ConditionState>,
) -> ConditionState {
    let consequence = consequence_of_full_share(inputs);
    let letters = dead_letters::share_taken(inputs);
    let message = match letters {
        Some(_) => format!("the Ingestor's share of the journal is full; {consequence}"),
        None => format!("the backlog has used up its share of the journal; {consequence}"),
    };
    let causes = letters.into_iter().chain(behind.map(|it| it.message));
    let parts: Vec<_> = [message].into_iter().chain(causes).collect();
    ConditionState::new(true, Reason::BacklogFull.as_str(), parts.join("; "))
}

pub(super) const fn consequence_of_full_share(inputs: &StatusInputs<'_>) -> &'static str {
    if inputs.ingestor.spec.source.subscription.is_some() {
        "further events wait at the publisher"
    } else {
        "senders get 429"
    }
}

/// Returns `Degraded=True` if waiting events take half of the share, with the queue that has most of them.
pub(super) fn half_full_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let facts = inputs
        .facts
        .filter(|facts| facts.journal_usage.is_share_half_full)?;
    let letters = dead_letters::share_taken(inputs).map(|it| format!("; {it}"));
    let longest = facts.destinations.iter().max_by_key(|queue| queue.backlog);
    let most = match longest.filter(|queue| queue.backlog > inputs.tally.backlog) {
        Some(queue) => format!("the Destination {}: see status.destinations", queue.name),
        None => "a core to process them".to_owned(),
    };
    let consequence = consequence_of_full_share(inputs);
    let message = format!(
        "waiting events take half of the Ingestor's share of a gateway's journal, and when it is full, {consequence}. Most wait for {most}{}",
        letters.unwrap_or_default()
    );
    Some(ConditionState::new(true, BACKLOG_GROWING, message))
}
