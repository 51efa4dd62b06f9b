//! Computes an Ingestor's status from the facts that the owning core and the gateways know. It does no I/O.

mod auth;
mod dead_letters;
mod forward;
mod history;
pub(crate) mod incidents;
mod invalid_expression;
mod journal_usage;
pub(crate) mod journals;
pub(crate) mod missing;
pub(crate) mod outages;
mod placement;
mod refused;
pub(crate) mod registration;
mod repeats;
mod rollout;
mod silence;
mod source;
mod subscription;
mod truncated;
pub mod waiting;

use std::time::Duration;

use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Condition, jiff::Timestamp};

use self::journals::CountsByJournal;
pub(super) use self::{
    invalid_expression::differing_effects,
    journal_usage::eviction_shown_for,
    missing::merge_current_facts,
    refused::new_refusals_note,
    silence::{has_alarm, keep_stored_silence, silence_notification, silence_recheck_after},
    source::gap_shown_for,
    subscription::await_all_journals,
    truncated::truncation_shown_for,
};
use api::{
    Ingestor, IngestorStatus,
    condition::{ConditionType, Reason},
    ingestor::{Counters, Waiting, history_reasons},
    paths,
};
use base::Millis;
use controllers::{
    conditions::{ConditionState, to_timestamp},
    kstatus,
    sources::SourceState,
};
use journal::Tally;
use ops::kube::accounts::CoreAccount;
use pacing::account::Truncations;
use reports::facts::{IngestorState, Refusal, SecretState};

/// Facts from which the status of an Ingestor is computed.
#[derive(Clone, Debug)]
pub(crate) struct StatusInputs<'a> {
    pub(crate) ingestor: &'a Ingestor,
    /// Counts of the Ingestor's events, as far as the gateways' journals can be asked.
    pub(crate) tally: Tally,
    /// True if all gateways' journals could be asked for the counts, so that `tally` is complete.
    pub(crate) whole: bool,
    /// Gateways in which unfinished events of the Ingestor wait.
    pub(crate) waiting: &'a [Waiting],
    /// State of the Ingestor at the gateways; `None` if none has reported it yet.
    pub(crate) facts: Option<&'a IngestorState>,
    /// True if no gateway answers this core.
    pub(crate) unserved: bool,
    /// How long gateways have accepted events without a break; `None` if one can't be asked for its last events.
    pub(crate) served_for: Option<Duration>,
    /// The older Ingestor with the same URL path, if there is one.
    pub(crate) conflict: Option<&'a paths::Owner>,
    /// Why writes of the Ingestor's Observations wait after failures, if they do.
    pub(crate) held: Option<&'a str>,
    /// Last report about the objects or logs that the Ingestor follows; `None`: it follows none, or none came yet.
    pub(crate) source: Option<&'a SourceState>,
    /// The Ingestor's last dead letter.
    pub(crate) letter: Option<&'a (Millis, String)>,
    /// The Ingestor's last failed expression.
    pub(crate) expression: Option<&'a (Millis, String)>,
    /// Observations with cut `details`, if this core has written any.
    pub(crate) truncations: Option<&'a Truncations>,
    /// The service account of this core, if it has one.
    pub(crate) core: Option<&'a CoreAccount>,
    /// The counts of each journal, also of those that are gone.
    pub(crate) journals: Option<&'a CountsByJournal>,
    /// The result of [`differing_effects`].
    pub(crate) effects: Option<&'a str>,
    /// `Degraded=True` if the source has trouble telling which objects have changed.
    pub(crate) change_problem: Option<&'a ConditionState>,
    pub(crate) now: Millis,
}

/// How long the condition `Degraded` reports the last dead letter or failed expression, in milliseconds.
pub(super) const RECENT_MS: i64 = 10 * 60 * 1_000;

/// Urgency of a change of an Ingestor's status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StatusChange {
    Nothing,
    /// Only the list of refused requests has changed. It is written last, since anybody can send bad requests.
    Refusals,
    /// Counters, the backlog, or the time of the last event have changed. They are written after the conditions.
    Counters,
    /// Conditions, endpoint or generation have changed. Such a status is written before all others.
    Conditions,
}

/// Computes an Ingestor's status from its stored status, the gateways' report (`facts`) and their backlogs (`waiting`).
pub(crate) fn compute_status(inputs: &StatusInputs<'_>) -> IngestorStatus {
    let journals = inputs.journals;
    let ingestor = inputs.ingestor;
    let stored_status = ingestor.status.as_ref();
    let generation = ingestor.metadata.generation;
    // While some journal's counts are unknown (`whole` is false), the stored backlog is kept.
    let stored_if_incomplete = stored_status.filter(|_| !inputs.whole);
    let waiting = stored_if_incomplete.map_or(inputs.waiting, |status| status.waiting.as_slice());
    let backlog = stored_if_incomplete.and_then(|status| status.backlog);
    let last_event_time = last_event_time(&inputs.tally, stored_status);
    let degraded = subscription::degraded_condition(inputs)
        .or_else(|| missing::degraded_condition(waiting, journals))
        .unwrap_or_else(|| degraded_condition(inputs));
    let silent = silence::silent_condition(inputs, last_event_time.as_deref());
    let unauthenticated = auth::unauthenticated_condition(inputs);
    let accepted = invalid_expression::with_effects(accepted_condition(inputs), inputs.effects);
    let states = [
        (ConditionType::Accepted, Some(accepted)),
        (ConditionType::Ready, Some(ready_condition(inputs))),
        (ConditionType::Degraded, Some(degraded)),
        (ConditionType::Unauthenticated, unauthenticated),
        (
            ConditionType::Protected,
            placement::protected_condition(inputs),
        ),
        (ConditionType::Silent, silent),
    ];
    let old_conditions = stored_status.map_or(&[][..], |status| status.conditions.as_slice());
    // After a takeover, the previous owner's `Ready` stays until the source reports to this core.
    let inherited_ready = source::inherited_ready_condition(inputs);
    let to_condition = |(kind, state): (_, Option<ConditionState>)| match inherited_ready {
        Some(ready) if kind == ConditionType::Ready => Some(ready.clone()),
        _ => Some(state?.to_condition(kind, old_conditions, generation, inputs.now)),
    };
    let mut conditions: Vec<Condition> = states.into_iter().filter_map(to_condition).collect();
    show_problem_in_ready(&mut conditions);
    let progress = rollout::of_ingestor(inputs, &conditions);
    let unfinished = kstatus::condition(&conditions, progress, old_conditions, inputs.now);
    conditions.extend(unfinished);
    conditions.extend(old_conditions.iter().filter(|it| is_foreign(it)).cloned());
    placement::update_conditions(&mut conditions, inputs);
    let destinations = forward::destinations(inputs);
    let counters = counters(&inputs.tally, stored_status);
    let dead_letters = destinations.iter().map(|entry| entry.dead_lettered);
    let mut status = IngestorStatus {
        observed_generation: generation,
        endpoint: inputs.facts.and_then(|report| report.endpoint.clone()),
        owner: stored_status.and_then(|status| status.owner.clone()),
        counters: Some(counters),
        dead_lettered: Some(dead_letters.fold(counters.dead_lettered, i64::saturating_add)),
        unhandled_dead_letters: dead_letters::count(inputs),
        evicted_dead_letters: journal_usage::evicted(inputs),
        backlog: backlog.or_else(|| Some(saturating_i64(inputs.tally.backlog))),
        forwarded: forward::totals(&destinations),
        destinations,
        // `incidents::update` replaces these.
        incidents: incidents::stored(ingestor).to_vec(),
        history: history::history(inputs),
        // `registration::update` replaces this, and the condition `HookHealthy`.
        registration: stored_status.and_then(|status| status.registration.clone()),
        waiting: waiting.to_vec(),
        lost: stored_status.and_then(|status| status.lost),
        journals: stored_status.map_or_else(Vec::new, |status| status.journals.clone()),
        truncated: truncated::truncated(inputs),
        // The presence task's board replaces this.
        unscanned: None,
        last_event_time,
        source: source::source_progress(inputs),
        handshakes: handshakes(inputs),
        dropped_repeats: repeats::dropped_repeats(inputs),
        refused_requests: refused::refused_requests(inputs),
        conditions,
    };
    if let Some(journals) = journals.filter(|_| inputs.whole) {
        journals.write_into(&mut status, ingestor);
        missing::explain_backlogs(&mut status.destinations, journals, inputs);
    }
    outages::remember(&mut status.destinations, stored_status);
    status
}

/// Returns whether a stored condition is kept unchanged, as those of other controllers are.
fn is_foreign(condition: &Condition) -> bool {
    let kind = condition.type_.as_str();
    let own_types = ConditionType::ALL.map(ConditionType::as_str);
    !own_types.contains(&kind) && !kstatus::TYPES.contains(&kind)
}

/// Returns the gateways' count of answered handshakes. It may fall only if all gateways have reported.
fn handshakes(inputs: &StatusInputs<'_>) -> Option<i64> {
    let reported = inputs.facts.map(|facts| saturating_i64(facts.handshakes));
    let stored = inputs.ingestor.status.as_ref().filter(|_| !inputs.whole);
    let count = reported.max(stored.and_then(|status| status.handshakes));
    count.filter(|count| *count > 0)
}

/// Gives `Ready=True` the reason of `Accepted=False` or `Degraded=True`, since `kubectl get` shows only that of `Ready`.
fn show_problem_in_ready(conditions: &mut [Condition]) {
    let is = |condition: &Condition, kind: ConditionType, status: &str| {
        condition.type_ == kind.as_str() && condition.status == status
    };
    let problem = conditions.iter().find(|it| {
        is(it, ConditionType::Accepted, "False") || is(it, ConditionType::Degraded, "True")
    });
    let Some(problem) = problem.cloned() else {
        return;
    };
    let ready = conditions.iter_mut().find(|it| {
        is(it, ConditionType::Ready, "True") && it.reason == Reason::AsExpected.as_str()
    });
    if let Some(ready) = ready {
        ready.reason = problem.reason;
        ready.message = format!("{}; see the condition {}", ready.message, problem.type_);
    }
}

/// Classifies a change of an Ingestor's status by urgency: `Conditions` first, then `Counters`, then `Refusals`. A
/// source's first position to resume from is as urgent as a condition. A new owner alone is no change, so that a core
/// can take over many Ingestors without writing all their statuses.
#[must_use]
pub fn change(before: Option<&IngestorStatus>, after: &IngestorStatus) -> StatusChange {
    let Some(before) = before else {
        return StatusChange::Conditions;
    };
    let same_counters = before.counters == after.counters
        && before.dead_lettered == after.dead_lettered
        && before.unhandled_dead_letters == after.unhandled_dead_letters
        && before.evicted_dead_letters == after.evicted_dead_letters
        && before.backlog == after.backlog
        && before.waiting == after.waiting
        && before.lost == after.lost
        && before.journals == after.journals
        && before.truncated == after.truncated
        && before.unscanned == after.unscanned
        && before.destinations == after.destinations
        && before.incidents == after.incidents
        && before.history == after.history
        && before.registration == after.registration
        && before.last_event_time == after.last_event_time
        && before.source == after.source;
    let same_conditions = before.conditions == after.conditions
        && before.endpoint == after.endpoint
        && registration::acting_gateway(before) == registration::acting_gateway(after)
        && forward::have_same_reasons(&before.destinations, &after.destinations)
        && incidents::have_same_phases(before, after)
        && before.observed_generation == after.observed_generation
        && !source::got_first_position(before.source.as_ref(), after.source.as_ref());
    // Anybody can cause refusals and unsigned handshakes, so both are written last. Repeats are no more urgent.
    let same_unstored = before.refused_requests == after.refused_requests
        && before.handshakes == after.handshakes
        && before.dropped_repeats == after.dropped_repeats;
    match (same_conditions, same_counters) {
        (true, true) if same_unstored => StatusChange::Nothing,
        (true, true) => StatusChange::Refusals,
        (true, false) => StatusChange::Counters,
        (false, _) => StatusChange::Conditions,
    }
}

/// Computes the condition `Accepted`: whether gateways have loaded this generation of the spec. `inputs.conflict` is an
/// older Ingestor with the same URL path. In-cluster sources (objects, logs) have rules of their own.
fn accepted_condition(inputs: &StatusInputs<'_>) -> ConditionState {
    if inputs.ingestor.spec.source.in_cluster().is_some() {
        return source::accepted_condition(inputs);
    }
    if let Some(path_owner) = inputs.conflict {
        let message = format!(
            "the older Ingestor {} has the same path: choose another spec.source.webhook.path",
            path_owner.name
        );
        return condition_false(Reason::PathConflict, message);
    }
    let Some(report) = inputs.facts else {
        return condition_unknown(Reason::Pending, "no gateway has it yet");
    };
    if let Some(spec_error) = &report.refused {
        let consequence = match spec_error {
            Refusal::Expression(error) => invalid_expression::effect(error, report.serving),
            Refusal::Configuration(_) if report.serving => {
                "; the other entries of `auth` still work"
            }
            Refusal::Configuration(_) => "; the endpoint refuses all requests until this is fixed",
        };
        return condition_false(
            refusal_reason(spec_error),
            format!("{spec_error}{consequence}"),
        );
    }
    // A gateway drops the route of a disabled Ingestor, and then reports no generation for it.
    if !inputs.ingestor.spec.enabled && report.generation.is_none() {
        let message = "the spec is valid; spec.enabled is false";
        return condition_true(Reason::AsExpected, message);
    }
    if report.generation != inputs.ingestor.metadata.generation {
        let message = "no gateway has loaded this generation yet";
        return condition_unknown(Reason::Pending, message);
    }
    if let Some(limit) = inputs.ingestor.spec.lowered_body_limit() {
        let message = format!(
            "the spec is applied; bodies above {limit} bytes get 413 despite maxBodyBytes, since the copies for all outputs share 64 MiB"
        );
        return condition_true(Reason::AsExpected, message);
    }
    condition_true(Reason::AsExpected, "the spec is applied")
}

const fn refusal_reason(refused: &Refusal) -> Reason {
    match refused {
        Refusal::Expression(_) => Reason::InvalidExpression,
        Refusal::Configuration(_) => Reason::InvalidConfiguration,
    }
}

/// Computes the condition `Ready`: whether the endpoint accepts requests. In-cluster sources have their own rules.
fn ready_condition(inputs: &StatusInputs<'_>) -> ConditionState {
    if !inputs.ingestor.spec.enabled {
        return condition_false(Reason::Disabled, "spec.enabled is false");
    }
    if let Some(inside) = inputs.ingestor.spec.source.in_cluster() {
        return source::ready_condition(inputs, inside);
    }
    if inputs.conflict.is_some() {
        return condition_false(Reason::PathConflict, "the path belongs to another Ingestor");
    }
    if inputs.unserved {
        let message = "no gateway is available, so senders get no answer: check the gateways' Pods";
        return condition_false(Reason::GatewayUnavailable, message);
    }
    let Some(report) = inputs.facts else {
        return condition_unknown(Reason::Pending, "no gateway has it yet");
    };
    if let Some(closed) = history::no_output_condition(inputs) {
        return closed;
    }
    if let Some(source) = &inputs.ingestor.spec.source.subscription {
        return subscription::ready_condition(inputs, source, report);
    }
    if report.serving {
        return condition_true(Reason::AsExpected, auth::serving_message(report));
    }
    let reason = match &report.secret {
        SecretState::Missing { .. } => Reason::SecretMissing,
        SecretState::Unfit { .. } => Reason::SecretUnusable,
        SecretState::Forbidden { .. } => Reason::SecretForbidden,
        SecretState::NoKeys { .. } => Reason::KeysUnavailable,
        SecretState::Usable => {
            return match &report.refused {
                Some(refused) => condition_false(refusal_reason(refused), refused.to_string()),
                None => condition_unknown(Reason::Pending, "a gateway is loading it"),
            };
        }
    };
    condition_false(reason, report.secret.to_string())
}

/// Computes the condition `Degraded` from the first cause that applies: writes back off after failures, the journal
/// quota is full or half full, a pause, a problem of the history or the source, a recent truncation or
/// expression error, or else dead letters. Those can last for days, and so come last.
fn degraded_condition(inputs: &StatusInputs<'_>) -> ConditionState {
    let message_if_recent = |failure: Option<&(Millis, String)>| {
        failure
            .filter(|(at, _)| inputs.now.0.saturating_sub(at.0) < RECENT_MS)
            .map(|(_, message)| message.clone())
    };
    if let Some(backoff_message) = inputs.held {
        return condition_true(Reason::WritesHeld, backoff_message);
    }
    let behind =
        forward::behind_condition(inputs).or_else(|| subscription::publisher_condition(inputs));
    if inputs.facts.is_some_and(|report| report.share_full) {
        return journal_usage::full_share_condition(inputs, behind);
    }
    let backlog = forward::dropped_condition(inputs).or(behind);
    let backlog = backlog.or_else(|| dead_letters::overdue_condition(inputs));
    if let Some(backlog) = backlog.or_else(|| journal_usage::half_full_condition(inputs)) {
        return backlog;
    }
    // A full history is only a warning, and may last for ever, so it must hide no other cause.
    let (full_history, lost_history) = match history::degraded_condition(inputs) {
        Some(full) if full.reason == history_reasons::FULL => (Some(full), None),
        lost => (None, lost),
    };
    if let Some(lost) = lost_history {
        return lost;
    }
    if inputs.ingestor.spec.output.observation.max_per_minute == Some(0) {
        let message = "maxPerMinute is 0; events wait in the journal";
        return condition_true(Reason::Paused, message);
    }
    if let Some(degraded) =
        source::degraded_condition(inputs).or_else(|| inputs.change_problem.cloned())
    {
        return degraded;
    }
    if let Some(eviction) = journal_usage::eviction_condition(inputs) {
        return eviction;
    }
    if let Some(recent) =
        message_if_recent(inputs.letter).and_then(|it| dead_letters::recent_condition(inputs, it))
    {
        return recent;
    }
    if let Some(problem) = forward::recent_problem_condition(inputs) {
        return problem;
    }
    if let Some(failing) = forward::failing_events_condition(inputs) {
        return failing;
    }
    if let Some(degraded) = truncated::degraded_condition(inputs) {
        return degraded;
    }
    if let Some(error) = message_if_recent(inputs.expression) {
        return condition_true(Reason::ExpressionErrors, error);
    }
    full_history
        .or_else(|| journal_usage::forgotten_ids_condition(inputs))
        .or_else(|| dead_letters::condition(inputs))
        .unwrap_or_else(|| condition_false(Reason::AsExpected, "events are processed"))
}

/// Replaces, adds or removes a condition. It keeps its place, since another order would count as a change.
fn replace_condition(conditions: &mut Vec<Condition>, kind: &str, condition: Option<Condition>) {
    let place = conditions.iter().position(|it| it.type_ == kind);
    let place = place.map_or(conditions.len()..conditions.len(), |at| at..at + 1);
    conditions.splice(place, condition);
}

fn condition_true(reason: Reason, message: impl Into<String>) -> ConditionState {
    ConditionState::new(true, reason.as_str(), message)
}

fn condition_false(reason: Reason, message: impl Into<String>) -> ConditionState {
    ConditionState::new(false, reason.as_str(), message)
}

fn condition_unknown(reason: Reason, message: &str) -> ConditionState {
    ConditionState {
        is_true: None,
        ..condition_false(reason, message)
    }
}

/// Returns the event counters, never below the stored ones: a journal may be gone, or never have been reached.
fn counters(tally: &Tally, stored_status: Option<&IngestorStatus>) -> Counters {
    let stored = stored_status.and_then(|status| status.counters);
    let stored = stored.unwrap_or_default();
    let accepted = tally.requests.saturating_add(tally.replays);
    Counters {
        accepted: saturating_i64(accepted).max(stored.accepted),
        observed: saturating_i64(tally.observed).max(stored.observed),
        filtered: saturating_i64(tally.filtered).max(stored.filtered),
        deduplicated: saturating_i64(tally.deduplicated).max(stored.deduplicated),
        dead_lettered: saturating_i64(tally.dead_lettered).max(stored.dead_lettered),
        damaged: saturating_i64(tally.damaged).max(stored.damaged),
    }
}

/// Returns when the last event was accepted: the later of the journals' time and the one in the stored status.
fn last_event_time(tally: &Tally, stored_status: Option<&IngestorStatus>) -> Option<String> {
    let stored = stored_status.and_then(|status| status.last_event_time.as_deref());
    let stored: Option<Timestamp> = stored.and_then(|stored| stored.parse().ok());
    let at = tally.last_accepted_at.map(to_timestamp);
    at.max(stored).map(|at| at.to_string())
}

fn saturating_i64(count: u64) -> i64 {
    i64::try_from(count).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests;
