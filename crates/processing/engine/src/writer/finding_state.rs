//! Changes a stored finding, and decides which changes are news. It does no I/O.
//!
//! An end, a reopening, a new severity and a first value of a field in `dedup.updateOn` are news: they move
//! `lifecycle.changedAt`. Nothing else does. An end that has left it alone is *untold*, and so is its reopening.

use std::{sync::Arc, time::Duration};

use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::{MicroTime, Time},
    jiff::Timestamp,
};
use kube::ResourceExt as _;

use crate::queue::PendingItem;
use api::{
    Observation,
    annotations::{
        ABSENT_LABEL, ALERT_ID_LABEL, MAPPING, REOPENED_AT, SCOPE, UPDATED_FROM, WINDOW_END,
    },
    observation::{Lifecycle, State},
};
use base::Millis;
use controllers::conditions::{parse_time, to_timestamp};
use decide::findings::{Difference, id_of, split_mark};

/// Annotation on one open finding of a workload: a core has seen that workload, so its absence is evidence.
pub(crate) const WORKLOAD_SEEN: &str = "zen.io/workload-seen";

/// Bounds the writes for a finding, however often it is reported.
const MAX_RENEWALS_PER_PERIOD: u32 = 3;

/// How far a scanner's clock may be ahead, and still order its reports.
const MAX_SKEW: Duration = Duration::from_hours(1);

/// A write that the evidence about a watched finding calls for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Correction {
    Reopen,
    /// Has the new state, and the filter that has ended the finding.
    End(State, Option<Arc<str>>),
    /// Ends it as `Unreported` without telling anybody, since a rescan may bring it back.
    EndUntold,
    /// Makes news of an untold end.
    Tell,
    Renew,
    /// Keeps for later cores that its workload was seen.
    NoteWorkload,
}

impl Correction {
    /// Returns whether the finding has changed. It doesn't if somebody else was quicker.
    pub(super) fn apply(&self, finding: &mut Observation, period: Duration, now: Millis) -> bool {
        let lifecycle = lifecycle(finding);
        let (is_open, is_untold) = (lifecycle.is_open(), is_untold(lifecycle));
        match self {
            Self::Reopen if !is_open => {
                reopen(finding, now);
                renew(finding, now, period);
            }
            Self::End(state, by) if is_open => end(finding, *state, by.as_deref(), now),
            Self::EndUntold if is_open => {
                end_untold(finding, State::Unreported, None, now);
                // In the second of other news it would pass for told, so it waits for the next try.
                return !has_told_end(finding);
            }
            Self::Tell if is_untold => tell(finding, now),
            Self::Renew if is_open => return renew(finding, now, period),
            Self::NoteWorkload if is_open => {
                let annotations = finding.annotations_mut();
                let earlier = annotations.insert(WORKLOAD_SEEN.to_owned(), "true".to_owned());
                return earlier.is_none();
            }
            Self::Reopen
            | Self::End(..)
            | Self::EndUntold
            | Self::Tell
            | Self::Renew
            | Self::NoteWorkload => return false,
        }
        true
    }
}

/// Returns a finding's life cycle, and derives one if 0.7.0 has written it last.
fn lifecycle(finding: &mut Observation) -> &mut Lifecycle {
    let meta = &mut finding.metadata;
    finding.spec.lifecycle.get_or_insert_with(|| {
        let id = id_of(meta.name.as_deref().unwrap_or_default()).to_owned();
        let labels = meta.labels.get_or_insert_default();
        labels.insert(ALERT_ID_LABEL.to_owned(), id.clone());
        let created = meta.creation_timestamp.clone();
        let created = created.unwrap_or_else(|| finding.spec.detected_at.clone());
        let mut lifecycle = Lifecycle::open(id, created.clone());
        if labels.contains_key(ABSENT_LABEL) {
            State::Unreported.as_str().clone_into(&mut lifecycle.state);
            lifecycle.ended_at = Some(created);
        }
        lifecycle
    })
}

/// Gives a life cycle to a finding that 0.7.0 has written last, which is no news.
pub(crate) fn adopt(finding: &mut Observation) {
    lifecycle(finding);
}

pub(crate) fn is_untold(lifecycle: &Lifecycle) -> bool {
    let changed_at = lifecycle.changed_at.as_ref().map(|it| it.0);
    lifecycle.is(State::Unreported) && changed_at < lifecycle.ended_at.as_ref().map(|it| it.0)
}

/// Returns whether Destinations have heard that the finding has ended, so that its reopening is news.
pub(super) fn has_told_end(finding: &Observation) -> bool {
    let lifecycle = finding.spec.lifecycle.as_ref();
    lifecycle.is_some_and(|it| !it.is_open() && !is_untold(it))
}

/// Makes news of the finding's present state. The time is part of the message's id, so it never repeats.
fn tell(finding: &mut Observation, now: Millis) {
    let lifecycle = lifecycle(finding);
    let last = lifecycle.changed_at.as_ref();
    let earliest = last.map(|it| Millis(it.0.as_millisecond().saturating_add(1)));
    let at = earliest.map_or(now, |earliest| earliest.max(now));
    lifecycle.changed_at = Timestamp::from_millisecond(at.0).ok().map(MicroTime);
}

/// Ends an open finding, as news.
pub(crate) fn end(finding: &mut Observation, state: State, by: Option<&str>, now: Millis) {
    end_untold(finding, state, by, now);
    tell(finding, now);
}

fn end_untold(finding: &mut Observation, state: State, by: Option<&str>, now: Millis) {
    let lifecycle = lifecycle(finding);
    state.as_str().clone_into(&mut lifecycle.state);
    lifecycle.ended_at = Some(Time(to_timestamp(now)));
    lifecycle.by = by.map(str::to_owned);
    let labels = finding.labels_mut();
    labels.insert(ABSENT_LABEL.to_owned(), "true".to_owned());
    // If it reopens, an Argo Rollout may have taken the place of its Deployment.
    finding.annotations_mut().remove(WORKLOAD_SEEN);
}

fn reopen(finding: &mut Observation, now: Millis) {
    if has_told_end(finding) {
        tell(finding, now);
        let at = lifecycle(finding).changed_at.clone();
        let mark = at.map(|at| (REOPENED_AT.to_owned(), at.0.to_string()));
        finding.annotations_mut().extend(mark);
    }
    let lifecycle = lifecycle(finding);
    State::Open.as_str().clone_into(&mut lifecycle.state);
    (lifecycle.ended_at, lifecycle.by) = (None, None);
    finding.labels_mut().remove(ABSENT_LABEL);
}

fn time_in(finding: &Observation, annotation: &str) -> Option<Millis> {
    parse_time(finding.annotations().get(annotation)?)
}

fn set_time(finding: &mut Observation, annotation: &str, at: Millis) {
    let annotations = finding.annotations_mut();
    annotations.insert(annotation.to_owned(), to_timestamp(at).to_string());
}

/// Returns whether a report moves the end of a finding's window far enough to be worth a write.
pub(crate) fn is_renewal_due(end: Option<Millis>, reported_at: Millis, period: Duration) -> bool {
    end.is_none_or(|end| reported_at.plus(period).since(end) >= period / MAX_RENEWALS_PER_PERIOD)
}

/// Moves the end of the finding's window forward, and returns whether that alone is worth a write.
fn renew(finding: &mut Observation, reported_at: Millis, period: Duration) -> bool {
    let (stored, end) = (time_in(finding, WINDOW_END), reported_at.plus(period));
    if stored < Some(end) {
        set_time(finding, WINDOW_END, end);
    }
    is_renewal_due(stored, reported_at, period)
}

/// Applies a report's item to its stored finding, and returns whether that is worth a write.
pub(super) fn report(finding: &mut Observation, pending: &PendingItem, now: Millis) -> bool {
    let Some(period) = pending.finding_period() else {
        return false;
    };
    let is_reopened = reopens(finding, pending);
    if is_reopened {
        reopen(finding, now);
    }
    let is_updated = update(finding, pending, now);
    if !lifecycle(finding).is_open() {
        return is_updated;
    }
    let (stored, reported) = (finding.annotations_mut(), &pending.item.annotations);
    let marks = [stored.get(MAPPING), reported.get(MAPPING)];
    let [old_mapping, new_mapping] = marks.map(|mark| mark.map(|it| split_mark(it).0));
    let has_new_mapping = old_mapping != new_mapping;
    for name in [MAPPING, SCOPE] {
        stored.remove(name);
        stored.extend(reported.get(name).map(|it| (name.to_owned(), it.clone())));
    }
    let is_renewed = renew(finding, pending.accepted_at, period);
    is_renewed || is_reopened || is_updated || has_new_mapping
}

/// A watched report's item may have waited in the journal since before a fix, so the presence task reopens such
/// findings. `Unreported` rests on no evidence, and any later report undoes it.
pub(super) fn reopens(finding: &mut Observation, pending: &PendingItem) -> bool {
    let lifecycle = lifecycle(finding);
    let (Some(ended_at), Some(period)) = (&lifecycle.ended_at, pending.finding_period()) else {
        return false;
    };
    let ended_at = Millis(ended_at.0.as_millisecond());
    if pending.is_from_watch() {
        lifecycle.is(State::Unreported) && pending.accepted_at > ended_at
    } else {
        pending.accepted_at.plus(period) > ended_at
    }
}

/// Follows `dedup.updateOn`, and returns whether the finding has changed.
fn update(finding: &mut Observation, pending: &PendingItem, now: Millis) -> bool {
    let (reported, Some(update_on)) = (&pending.item.spec, &pending.item.update_on) else {
        return false;
    };
    let detected_at = Millis(reported.detected_at.0.as_millisecond());
    let applied = time_in(finding, UPDATED_FROM);
    let applied = applied.unwrap_or_else(|| Millis(finding.spec.detected_at.0.as_millisecond()));
    // Two reports may have one finding, and must not overwrite each other in turns. But one report from a clock that
    // was far ahead must not hold up all later ones.
    let is_later = detected_at > applied || (applied > now.plus(MAX_SKEW) && detected_at <= now);
    let difference = update_on.compare(&finding.spec, reported);
    if !is_later || difference == Difference::None {
        return false;
    }
    finding.spec.severity = reported.severity;
    finding.spec.details.clone_from(&reported.details);
    set_time(finding, UPDATED_FROM, detected_at);
    if difference == Difference::News && lifecycle(finding).is_open() {
        tell(finding, now);
    }
    true
}

#[cfg(test)]
mod tests;
