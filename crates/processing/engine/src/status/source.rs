//! Computes the part of an Ingestor's status that reports its source, which follows objects or logs of the cluster.

use std::time::Duration;

use feed::{FeedState, SourceError};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::{
    ConditionState, RECENT_MS, StatusInputs, condition_false, condition_true, condition_unknown,
    refusal_reason,
};
use api::{
    Ingestor,
    condition::{ConditionType, Reason},
    ingestor::{ClusterSource, Followed, Gap, Missed},
};
use base::Millis;
use controllers::{
    conditions::parse_time,
    rights,
    sources::{ACCOUNT, SourceState},
};
use decide::changes::ChangeExpressions;
use reports::facts::Refusal;

/// Returns `status.source`: how far the Ingestor has read its objects or logs, as last reported or else as stored.
/// Returns `None` for a webhook, which is no in-cluster source.
pub(super) fn source_progress(inputs: &StatusInputs<'_>) -> Option<Followed> {
    inputs.ingestor.spec.source.in_cluster()?;
    let stored_status = inputs.ingestor.status.as_ref();
    let reported = inputs.source.map(|state| &state.followed);
    reported.or_else(|| stored_status?.source.as_ref()).cloned()
}

/// Returns whether a source has just got its first position to resume from: a `resourceVersion`, or a cursor in a list
/// or in log lines. Changed settings (their digest is `of`) start anew. From that position on, no change is missed.
pub(super) fn got_first_position(before: Option<&Followed>, after: Option<&Followed>) -> bool {
    let has_position = |progress: &Followed| {
        progress.version.is_some() || progress.list.is_some() || progress.lines.is_some()
    };
    let Some(after) = after.filter(|after| has_position(after)) else {
        return false;
    };
    before.is_none_or(|before| before.of != after.of || !has_position(before))
}

/// Returns the stored condition `Ready` of an Ingestor that follows objects or logs, while its source hasn't reported
/// to this core yet, as after a takeover. Only a condition of the current generation counts.
pub(super) fn inherited_ready_condition<'a>(inputs: &StatusInputs<'a>) -> Option<&'a Condition> {
    let ingestor = inputs.ingestor;
    if inputs.source.is_some() || !ingestor.spec.enabled {
        return None;
    }
    ingestor.spec.source.in_cluster()?;
    let mut stored = ingestor.status.iter().flat_map(|status| &status.conditions);
    stored.find(|condition| {
        condition.type_ == ConditionType::Ready.as_str()
            && condition.observed_generation == ingestor.metadata.generation
    })
}

/// Gateways don't compile these expressions, so they report no mistake in them.
fn invalid_on_change_of(ingestor: &Ingestor) -> Option<ConditionState> {
    let error =
        ChangeExpressions::new(&ingestor.spec.source.informer.as_ref()?.on_change_of).err()?;
    Some(condition_false(
        Reason::InvalidExpression,
        format!("{error}; nothing is watched until this is fixed"),
    ))
}

/// Computes the condition `Accepted` for an Ingestor that watches objects or logs, from the gateways' report.
pub(super) fn accepted_condition(inputs: &StatusInputs<'_>) -> ConditionState {
    if let Some(invalid) = invalid_on_change_of(inputs.ingestor) {
        return invalid;
    }
    let pending = |message| condition_unknown(Reason::Pending, message);
    let Some(report) = inputs.facts else {
        return pending("no gateway has it yet");
    };
    match &report.refused {
        Some(refused) => {
            let consequence = if report.serving {
                "; the last valid spec still applies"
            } else {
                ""
            };
            condition_false(refusal_reason(refused), format!("{refused}{consequence}"))
        }
        None if report.generation != inputs.ingestor.metadata.generation => {
            pending("the gateway has no mapping of this generation yet")
        }
        None => condition_true(Reason::AsExpected, "the spec is applied"),
    }
}

/// Computes the condition `Ready` for an Ingestor that watches objects or logs. The feed is starting (`Begins`),
/// running (`Follows`, `CatchesUp`) or stalled (`Stands`). A stall for a full journal (`Full`) still counts as ready.
pub(super) fn ready_condition(
    inputs: &StatusInputs<'_>,
    source: ClusterSource<'_>,
) -> ConditionState {
    if let Some(invalid) = invalid_on_change_of(inputs.ingestor) {
        return invalid;
    }
    let namespace = inputs.ingestor.metadata.namespace.as_deref();
    let namespace = namespace.unwrap_or_default();
    let resource = rights::resource(source);
    let scope = rights::describe_scope(source, namespace);
    let feed_state = inputs.source.map(|state| &state.standing);
    let stall = match feed_state {
        None | Some(FeedState::Begins) => {
            return condition_unknown(Reason::Pending, "the source begins");
        }
        Some(
            FeedState::Follows
            | FeedState::CatchesUp
            | FeedState::Stands(SourceError::Full(_) | SourceError::RoundFailed(_)),
        ) => {
            let subresource = source.watched().subresource;
            let prefix = subresource.map_or_else(String::new, |name| format!("the {name}s of "));
            let message = format!("the source follows {prefix}{resource} {scope}");
            return condition_true(Reason::AsExpected, message);
        }
        Some(FeedState::Stands(stall)) => stall,
    };
    let refused = inputs.facts.and_then(|report| report.refused.as_ref());
    if let (SourceError::NoMapping(_), Some(refused @ Refusal::Expression(_))) = (stall, refused) {
        // No gateway takes events without a mapping.
        return condition_false(refusal_reason(refused), refused.to_string());
    }
    let (reason, message) = match stall {
        SourceError::Forbidden("impersonate") => (
            Reason::Forbidden,
            format!(
                "the core may not act as the service account {ACCOUNT}: apply this release's chart or deploy/rbac/core.yaml"
            ),
        ),
        SourceError::Forbidden(verb) => {
            let has_scope = inputs.ingestor.spec.expanded().dedup.scope.is_some();
            let grant = rights::source_yaml(source, has_scope, namespace, verb, inputs.core);
            (Reason::Forbidden, grant)
        }
        SourceError::NoKind => {
            let advice = source.advice_without_kind();
            let message = format!("the cluster has no {resource} in this version: {advice}");
            (Reason::KindMissing, message)
        }
        SourceError::Unwatchable => (
            Reason::InvalidConfiguration,
            format!("{resource} can't be listed and watched"),
        ),
        SourceError::NoNamespace => (
            Reason::InvalidConfiguration,
            format!(
                "{resource} are cluster-scoped: set spec.source.informer.allNamespaces to true"
            ),
        ),
        SourceError::Refused(why) => (
            Reason::InvalidConfiguration,
            format!("{resource} can't be followed: {why}"),
        ),
        SourceError::Lost(why) | SourceError::RoundFailed(why) => (
            Reason::SourceUnavailable,
            format!("the API server doesn't return {resource}: {why}"),
        ),
        SourceError::Full(why) | SourceError::NoGateway(why) | SourceError::NoMapping(why) => {
            (Reason::GatewayUnavailable, why.clone())
        }
    };
    condition_false(reason, message)
}

/// Returns the source's last gap (a period in which changes may have been missed) and for how many more milliseconds
/// the status shows it. Uses the stored status until the source has reported to this core.
fn recent_gap<'a>(
    ingestor: &'a Ingestor,
    reported: Option<&'a SourceState>,
    now: Millis,
) -> Option<(&'a Gap, i64)> {
    ingestor.spec.source.in_cluster()?;
    let stored = || ingestor.status.as_ref()?.source.as_ref();
    let progress = reported.map_or_else(stored, |state| Some(&state.followed));
    let gap = progress?.last_gap.as_ref()?;
    let until = parse_time(&gap.until)?;
    let remaining_ms = RECENT_MS - now.0.saturating_sub(until.0);
    (remaining_ms > 0).then_some((gap, remaining_ms))
}

/// Returns how much longer the status reports that the source may have missed changes; `None` if it doesn't.
pub(crate) fn gap_shown_for(
    ingestor: &Ingestor,
    source: Option<&SourceState>,
    now: Millis,
) -> Option<Duration> {
    let (_, remaining_ms) = recent_gap(ingestor, source, now)?;
    u64::try_from(remaining_ms).ok().map(Duration::from_millis)
}

/// Returns the condition `Degraded` if the source is stalled (`Stands`) by a full journal or a failed round, or had a
/// recent gap in which it missed changes. `gap.missed` says what was missed.
pub(super) fn degraded_condition(inputs: &StatusInputs<'_>) -> Option<ConditionState> {
    let feed_state = inputs.source.map(|state| &state.standing);
    if let Some(FeedState::Stands(SourceError::Full(why))) = feed_state {
        let message = format!("{why}; the source continues when there is room");
        return Some(condition_true(Reason::BacklogFull, message));
    }
    if let Some(FeedState::Stands(SourceError::RoundFailed(why))) = feed_state {
        let message = format!(
            "the objects can't be read again for dedup.untilAbsentFor, so unchanged findings may expire: {why}; the source keeps trying"
        );
        return Some(condition_true(Reason::SourceUnavailable, message));
    }
    let (gap, _) = recent_gap(inputs.ingestor, inputs.source, inputs.now)?;
    let consequence = match gap.missed {
        // Only intermediate versions were missed: the newest version of each object was delivered.
        Missed::Replaced => return None,
        Missed::Restored => {
            "the API server was restored to an earlier state: changes may be missing"
        }
        Missed::Deletions => "objects may have been deleted without an event",
        Missed::TooLarge => {
            "objects that were too large for an event were skipped, or lines were cut"
        }
        Missed::Lines => "logs may have been removed before all lines were read",
        Missed::Containers => "containers beyond the 500th were not followed",
    };
    let (since, until) = (&gap.since, &gap.until);
    let message = format!("between {since} and {until}, {consequence}");
    Some(condition_true(Reason::ChangesMissed, message))
}
