//! Computes a Destination's status, and reads from it where a core that takes over continues. It does no I/O.

use std::time::Duration;

use ::delivery::{answer::Verdict, slower_pace};
use ::feed::{ListPosition, Progress, WatchPosition};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::when_failed::WhenFailures;
use crate::{
    conditions::{
        ConditionState, created_at, parse_time, response_advice, standard_conditions, to_timestamp,
    },
    kstatus::Rollout,
    observations::{self, IDLE_STATUS_INTERVAL, MAX_VISIBILITY_DELAY_MS},
    sources::cursor,
};
use api::{
    Destination, DestinationSpec, DestinationStatus,
    destination::{DestinationReason, Refusals},
    ingestor::Followed,
    receiver::ReceiverSpec,
};
use base::{LogId, Millis, older_messages::remove_quote};
use reports::outgoing::Answer;

/// How often a busy Destination's progress is written. If gateway and core both die, later messages are sent again.
const BUSY_STATUS_INTERVAL: Duration = Duration::from_secs(5);

/// Reasons of `Ready` that mean that the receiver failed. Only a message that it accepts clears them, not a probe.
const RECEIVER_FAILURES: [&str; 3] = ["ReceiverFails", "ReceiverRefuses", "Unreachable"];

/// Difference between the API server's clock and a core's that isn't corrected, and a second for rounded times.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(6);

pub(super) const AUDIENCE_FULL: &str = "AudienceFull";

/// Time for which a full audience is reported: as long as `check` reports a skipped Observation.
const AUDIENCE_FULL_FOR: Duration = Duration::from_mins(10);

/// Returns whether a Destination follows one namespace or all, as text: a stored list position fits only one of them.
const fn scope_name(destination: &Destination) -> &'static str {
    if destination.spec.all_namespaces {
        "all"
    } else {
        "namespace"
    }
}

/// Point in the API server's sequence of changes up to which all Observations are sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SentUpTo {
    pub(super) progress: Progress,
    /// Creation time of the newest Observation that was read up to `progress`, or a later time that it covers.
    pub(super) newest_created_at: Millis,
    /// How many messages this loop had added to its `RecentNews` by then.
    pub(super) recent_count: usize,
}

impl SentUpTo {
    /// Goes back, so that the Observations that were created or changed `since` then are listed and sent again.
    fn rewind(&mut self, since: Millis, is_behind: bool) {
        // A list leaves out what was created up to `cutoff`. That must not be later than what is surely sent.
        let unsure_ms = if is_behind {
            MAX_VISIBILITY_DELAY_MS
        } else {
            0
        };
        // Creation timestamps have whole seconds.
        let before_since = since.0 - since.0.rem_euclid(1_000) - 1;
        let cutoff = before_since.min(self.newest_created_at.0 - unsure_ms);
        self.newest_created_at = Millis(cutoff + MAX_VISIBILITY_DELAY_MS);
        self.progress.place = Some(WatchPosition::Within(ListPosition::default()));
    }
}

/// State of sending to a Destination. The Destination's status keeps it for the core that owns the bucket next.
#[derive(Clone, Debug)]
pub(super) struct SendingState {
    pub(super) host: Option<String>,
    pub(super) sent: i64,
    pub(super) refused: Option<Refusals>,
    pub(super) when_failures: WhenFailures,
    /// How to mend a read in `when` that may fail.
    pub(super) when_advice: Option<String>,
    pub(super) sent_up_to: SentUpTo,
    /// The latest messages that `sent_up_to` covers, as in the status.
    pub(super) recent_news: Option<String>,
    /// Value of `resendSince` that `sent_up_to` has obeyed. The status gets both in one write.
    resent_since: Option<String>,
    /// Journal of the gateway that sends to the Destination. The next loop continues with that gateway, which
    /// recognises repeats. A last status that covers all that was sent names none.
    pub(super) journal_id: Option<LogId>,
    pub(super) behind_since: Option<Millis>,
    /// Why an expression doesn't compile.
    pub(super) spec_error: Option<String>,
    /// The last failure of another expression than `when`.
    pub(super) expression_error: Option<String>,
    /// The report of an audience that had no room for the Destination, and until when it is shown.
    full_audience: Option<(String, Millis)>,
    /// The stored `behind_since`, until the first unsent Observation shows whether that outage goes on.
    stored_outage: Option<Millis>,
    /// Its beginning if it does. A probe clears `behind_since` after a suspension, but proves no recovery.
    continued_outage: Option<Millis>,
    pub(super) ready: ConditionState,
    /// True if the last request to the receiver failed. `Ready` may hide that while no gateway is able to send.
    pub(super) receiver_fails: bool,
}

impl SendingState {
    /// Restores the sending state from a Destination's status, where `to` is the receiver's host and `source` the watch
    /// position (`place`) in the Observations. A new Destination begins with those created after it.
    pub(super) fn from_status(destination: &Destination) -> Self {
        let meta = &destination.metadata;
        let status = without_quotes(destination.status.clone().unwrap_or_default());
        let created = created_at(meta);
        let source = status.source.as_ref();
        // `of` is the scope for which the position was stored: one namespace, or all.
        let scope = source.map_or("", |source| &source.of);
        let mut progress = cursor::parse_object_cursor(source, scope);
        // A new scope voids a list's continue token, so reading resumes from the version before the list (`above`).
        if scope != scope_name(destination)
            && let Some(WatchPosition::Within(list)) = &progress.place
        {
            progress.place = list.above.map(WatchPosition::After);
        }
        if progress.place.is_none() {
            progress.place = observations::position_of(meta);
            progress.time = Some(created);
        }
        // The previous core's condition is kept until a gateway answers, unless it is of an older generation.
        let ready = status.conditions.iter().find(|condition| {
            condition.type_ == "Ready" && condition.observed_generation == meta.generation
        });
        let ready = ready.map_or_else(
            || ConditionState::not_ok(DestinationReason::Pending, "no gateway has read it yet"),
            |it| ConditionState::new(it.status == "True", &it.reason, &*it.message),
        );
        let behind_since = source.and_then(|source| parse_time(source.behind_since.as_ref()?));
        let newest = status.newest.as_deref().and_then(parse_time);
        let mut sent_up_to = SentUpTo {
            progress,
            newest_created_at: newest.unwrap_or(created),
            recent_count: 0,
        };
        let mut recent_news = status.recent_news.clone();
        let mut when_failures = WhenFailures::from_status(&status);
        let resend_since = destination.spec.resend_since();
        if resend_since != status.resent_since.as_deref()
            && let Some(since) = resend_since.and_then(parse_time)
        {
            sent_up_to.rewind(since, behind_since.is_some());
            // They are either chosen anew, or given up.
            when_failures.failed = None;
            recent_news = None;
        }
        Self {
            receiver_fails: RECEIVER_FAILURES.contains(&&*ready.reason),
            behind_since,
            stored_outage: behind_since,
            continued_outage: None,
            sent_up_to,
            recent_news,
            resent_since: resend_since.map(str::to_owned),
            host: status.to,
            sent: status.sent,
            refused: status.refused,
            when_failures,
            when_advice: None,
            journal_id: cursor::stored_journal_id(source),
            spec_error: None,
            expression_error: None,
            full_audience: None,
            ready,
        }
    }

    /// Returns the condition `Accepted`.
    fn accepted(&self, spec: &DestinationSpec, now: Millis) -> ConditionState {
        if let Some(error) = &self.spec_error {
            return ConditionState::not_ok(DestinationReason::InvalidExpression, error);
        }
        let resend_field = spec.receiver().and_then(ReceiverSpec::resend_field);
        let when_error = resend_field.and_then(|field| {
            let advice = self.when_advice.as_deref();
            self.when_failures
                .message(advice, field, spec.resend_since())
        });
        let errors = when_error.into_iter().chain(self.expression_error.clone());
        let errors: Vec<_> = errors.collect();
        if !errors.is_empty() {
            let message = format!("the spec is applied, but {}", errors.join(". Also, "));
            return ConditionState::ok(DestinationReason::ExpressionErrors, message);
        }
        if let Some((note, _)) = self.full_audience.as_ref().filter(|it| now < it.1) {
            return ConditionState::ok(AUDIENCE_FULL, format!("the spec is applied, but {note}"));
        }
        let pace = slower_pace(spec).map(|it| format!("; {it}"));
        let message = format!("the spec is applied{}", pace.unwrap_or_default());
        ConditionState::ok(DestinationReason::AsExpected, message)
    }

    /// A further full audience only prolongs the report, since each new text would be written at once.
    pub(super) fn note_full_audience(&mut self, note: &str, now: Millis) {
        let shown = self.full_audience.take().filter(|it| now < it.1);
        let note = shown.map_or_else(|| note.to_owned(), |it| it.0);
        self.full_audience = Some((note, now.plus(AUDIENCE_FULL_FOR)));
    }

    /// Notes an Observation that is to be sent. If the first has waited since the stored outage, that isn't over.
    pub(super) fn note_unsent(&mut self, created_at: Millis) {
        if let Some(since) = self.stored_outage.take()
            && created_at <= since.plus(CLOCK_TOLERANCE)
        {
            self.continued_outage = Some(since);
        }
    }

    pub(super) fn mark_behind(&mut self, now: Millis) {
        let since = self.continued_outage.unwrap_or(now);
        self.behind_since.get_or_insert(since);
    }

    /// Records whether the Destination's receiver failed, by the outcome of a request that sent Observations to it.
    pub(super) fn record_receiver_result(&mut self, verdict: Verdict, reason: &str) {
        let fails = RECEIVER_FAILURES.contains(&reason);
        // Other failures are the gateway's, and leave the receiver's state as it was.
        if fails || verdict == Verdict::Accepted {
            self.receiver_fails = fails;
        }
        self.continued_outage
            .take_if(|_| verdict == Verdict::Accepted);
    }

    /// Returns the status that the Destination should have. `to` is the receiver's host, `source` the watch position in
    /// the Observations, `log` the journal of the sending gateway, and `newest` the creation time sent up to.
    pub(super) fn status(&self, destination: &Destination, now: Millis) -> DestinationStatus {
        let stored = destination.status.as_ref();
        let old = stored.map_or(&[][..], |status| &status.conditions);
        let generation = destination.metadata.generation;
        let last_notice = self.when_failures.last_notice;
        DestinationStatus {
            subscribers: Vec::new(),
            away_subscribers: Vec::new(),
            awaited_journals: Vec::new(),
            orphaned_backlog: None,
            orphaned_dead_letters: None,
            resumed_at: None,
            observed_generation: generation,
            to: self.host.clone(),
            sent: self.sent,
            refused: self.refused.clone(),
            when_failed: self.when_failures.failed.clone(),
            last_notice_time: last_notice.map(|at| to_timestamp(at).to_string()),
            source: Some(Followed {
                log: self.journal_id.map(|log| log.to_string()),
                behind_since: self.behind_since.map(|at| to_timestamp(at).to_string()),
                // A relist counts as a gap (missed changes), but a Destination gets all Observations from that list.
                gaps: 0,
                last_gap: None,
                ..cursor::object_cursor_to_status(
                    &self.sent_up_to.progress,
                    scope_name(destination),
                )
            }),
            newest: Some(to_timestamp(self.sent_up_to.newest_created_at).to_string()),
            recent_news: self.recent_news.clone(),
            resent_since: self.resent_since.clone(),
            owner: stored.and_then(|status| status.owner.clone()),
            conditions: standard_conditions(
                &self.accepted(&destination.spec, now),
                &with_response_advice(self.ready.clone(), destination),
                Rollout::Complete,
                old,
                generation,
                now,
            ),
        }
    }
}

/// Removes the receiver's text that a core of 0.7.0 has left in a status.
fn without_quotes(mut status: DestinationStatus) -> DestinationStatus {
    for condition in &mut status.conditions {
        remove_quote(&condition.reason, &mut condition.message);
    }
    if let Some(refused) = &mut status.refused {
        remove_quote(
            DestinationReason::ReceiverRefuses.as_str(),
            &mut refused.answer,
        );
    }
    status
}

/// A condition that was read from the status has the advice already.
pub(super) fn with_response_advice(
    mut ready: ConditionState,
    destination: &Destination,
) -> ConditionState {
    let meta = &destination.metadata;
    let [namespace, name] =
        [&meta.namespace, &meta.name].map(|it| it.as_deref().unwrap_or_default());
    let advice = response_advice(&ready.reason, namespace, name);
    if !ready.message.ends_with(&advice) {
        ready.message.push_str(&advice);
    }
    ready
}

/// Returns `Ready` of a Destination with `enabled: false`. It is true, since the Destination does what its spec says.
pub(super) fn suspended_condition(destination: &Destination) -> ConditionState {
    let namespace = destination
        .metadata
        .namespace
        .as_deref()
        .unwrap_or_default();
    let name = destination.metadata.name.as_deref().unwrap_or_default();
    let message = format!(
        "spec.enabled is false, so nothing is sent until `zen-fabric resume {name} -n {namespace}`"
    );
    ConditionState::ok(DestinationReason::Disabled, message)
}

/// Returns how long after the last write a status is to be written; `None` if it hasn't changed.
pub(super) fn write_delay(
    before: Option<&DestinationStatus>,
    after: &DestinationStatus,
    is_chat: bool,
) -> Option<Duration> {
    let Some(before) = before else {
        return Some(Duration::ZERO);
    };
    if before == after {
        return None;
    }
    let behind = |status: &DestinationStatus| status.source.as_ref()?.behind_since.clone();
    let gateway = |status: &DestinationStatus| status.source.as_ref()?.log.clone();
    let is_urgent = without_error_texts(before) != without_error_texts(after)
        || before.to != after.to
        || gateway(before) != gateway(after)
        || before.refused != after.refused
        || behind(before) != behind(after);
    let has_sent = before.sent != after.sent;
    // A chat doesn't deduplicate messages, so each one is recorded at once, lest the next owner repeat it.
    Some(if is_urgent || (has_sent && is_chat) {
        Duration::ZERO
    } else if has_sent
        || before.when_failed != after.when_failed
        || before.conditions != after.conditions
    {
        BUSY_STATUS_INTERVAL
    } else {
        IDLE_STATUS_INTERVAL
    })
}

/// Returns the conditions without the messages of failed expressions, which may change with each Observation.
fn without_error_texts(status: &DestinationStatus) -> Vec<Condition> {
    let mut conditions = status.conditions.clone();
    for condition in &mut conditions {
        if condition.reason == DestinationReason::ExpressionErrors {
            condition.message.clear();
        }
    }
    conditions
}

/// Returns the condition `Ready` for a receiver's answer, or for a probe, which sends no Observation.
pub(super) fn ready_after_answer(
    verdict: Verdict,
    answer: &Answer,
    is_probe: bool,
) -> ConditionState {
    let host = &answer.host;
    match verdict {
        Verdict::Accepted if is_probe => ConditionState::ok(
            DestinationReason::AsExpected,
            "it is waiting for Observations",
        ),
        Verdict::Accepted => ConditionState::ok(
            DestinationReason::AsExpected,
            format!("{host} takes Observations"),
        ),
        Verdict::Refused => {
            ConditionState::not_ok(DestinationReason::ReceiverRefuses, answer.summary())
        }
        Verdict::Failed => {
            ConditionState::not_ok(DestinationReason::ReceiverFails, answer.summary())
        }
    }
}

#[cfg(test)]
mod tests {
    use api::ingestor::Listed;
    use serde_json::json;

    use super::*;

    fn destination() -> Destination {
        let spec = json!({ "webhook": { "url": "https://a.test/" } });
        Destination::new("hook", serde_json::from_value(spec).unwrap())
    }

    #[test]
    fn changed_scope_keeps_the_version() {
        let mut destination = destination();
        destination.spec.all_namespaces = true;
        destination.metadata.resource_version = Some("9".to_owned());
        let list = Listed {
            version: Some("8".to_owned()),
            token: Some("next".to_owned()),
        };
        for list in [None, Some(list)] {
            let source = Followed {
                of: "namespace".to_owned(),
                version: Some("7".to_owned()),
                list,
                ..Followed::default()
            };
            destination.status.get_or_insert_default().source = Some(source);
            let reached = SendingState::from_status(&destination).sent_up_to;
            assert_eq!(reached.progress.place, Some(WatchPosition::After(7)));
        }
    }

    #[test]
    fn the_gateway_is_written_at_once() {
        let mut state = SendingState::from_status(&destination());
        let before = state.status(&destination(), Millis(0));
        state.journal_id = Some(LogId(1));
        let after = state.status(&destination(), Millis(0));
        let delay = write_delay(Some(&before), &after, false);
        assert_eq!(delay, Some(Duration::ZERO));
    }

    #[test]
    fn only_the_first_failure_of_when_is_written_at_once() {
        let mut destination = destination();
        let mut state = SendingState::from_status(&destination);
        destination.status = Some(state.status(&destination, Millis(0)));
        let body = json!({ "metadata": {}, "spec": { "severity": "high", "eventType": "x" } });
        let item = ::delivery::Item::parse(body.to_string().into()).unwrap();
        for expected in [Duration::ZERO, BUSY_STATUS_INTERVAL] {
            state.when_failures.count(&item, None, "why", Millis(0));
            let status = state.status(&destination, Millis(0));
            let delay = write_delay(destination.status.as_ref(), &status, false);
            assert_eq!(delay, Some(expected));
            destination.status = Some(status);
        }
    }

    #[test]
    fn a_status_of_0_7_0_loses_the_receivers_text_at_once() {
        let (mut destination, said) = (destination(), "a.test answered 422: ann@example.com");
        let mut older = SendingState::from_status(&destination);
        older.ready = ConditionState::not_ok(DestinationReason::ReceiverRefuses, said);
        older.refused = Some(Refusals {
            answer: said.to_owned(),
            ..Refusals::default()
        });
        for ready in [older.ready.clone(), suspended_condition(&destination)] {
            older.ready = ready;
            let stored = older.status(&destination, Millis(0));
            destination.status = Some(stored.clone());
            let status = SendingState::from_status(&destination).status(&destination, Millis(0));
            assert!(!format!("{status:?}").contains("ann@"), "{status:?}");
            assert_eq!(
                write_delay(Some(&stored), &status, false),
                Some(Duration::ZERO)
            );
            destination.status = Some(status.clone());
            let again = SendingState::from_status(&destination).status(&destination, Millis(0));
            assert_eq!(again, status);
        }
    }

    #[test]
    fn an_outage_goes_on_after_a_probe_while_its_observation_waits() {
        let (since, now) = (Millis(100_000), Millis(900_000));
        let mut destination = destination();
        destination.status.get_or_insert_default().source = Some(Followed {
            behind_since: Some(to_timestamp(since).to_string()),
            ..Followed::default()
        });
        for (created_at, was_accepted, expected) in [
            (Millis(99_000), false, since),
            (Millis(99_000), true, now),
            (Millis(800_000), false, now),
        ] {
            let mut state = SendingState::from_status(&destination);
            state.behind_since = None;
            state.note_unsent(created_at);
            if was_accepted {
                state.record_receiver_result(Verdict::Accepted, "AsExpected");
            }
            state.mark_behind(now);
            assert_eq!(state.behind_since, Some(expected));
        }
    }

    #[test]
    fn a_full_audience_shows_until_ten_minutes_after_the_last() {
        let minute = |count: i64| Millis(count * 60_000);
        let mut state = SendingState::from_status(&destination());
        state.note_full_audience("first", minute(0));
        state.note_full_audience("second", minute(5));
        let [during, after] = [14, 15].map(|it| state.accepted(&destination().spec, minute(it)));
        assert!(during.reason == AUDIENCE_FULL && during.message.ends_with("first"));
        assert_eq!(after.reason, DestinationReason::AsExpected);
    }

    #[test]
    fn gateway_outage_keeps_receiver_failure() {
        let mut state = SendingState::from_status(&destination());
        assert!(!state.receiver_fails);
        state.record_receiver_result(Verdict::Failed, "ReceiverFails");
        state.record_receiver_result(Verdict::Failed, "GatewayUnavailable");
        assert!(state.receiver_fails);
        state.record_receiver_result(Verdict::Accepted, "AsExpected");
        assert!(!state.receiver_fails);
    }
}
