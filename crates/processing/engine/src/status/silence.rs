//! Decides whether an Ingestor's sender is silent although an event is due. It does no I/O.

use std::time::Duration;

use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Condition, jiff::Timestamp};
use serde_json::{Value, json};

use super::{ConditionState, StatusInputs, condition_false, condition_true, to_timestamp};
use api::{
    Ingestor, IngestorStatus,
    condition::{ConditionType, Reason},
    duration,
};
use base::Millis;
use controllers::notification;

/// Longest time that senders get to come back after an outage of all gateways, or of the core.
const OUTAGE_GRACE: Duration = Duration::from_hours(1);

/// Time until the next look at an Ingestor whose event is overdue, while a gateway is away that may have it.
const RECHECK_AFTER: Duration = Duration::from_secs(5);

/// Computes the condition `Silent`: whether no event has come for `spec.silentAfter`; `None` if that is unset or the
/// Ingestor is disabled. It stays true until a new event comes. It turns true only once gateways have been reachable
/// (`served_for`) for a grace period, so that their outage isn't blamed on the sender.
pub(super) fn silent_condition(
    inputs: &StatusInputs<'_>,
    last_event_time: Option<&str>,
) -> Option<ConditionState> {
    let interval = silent_after(inputs.ingestor)?;
    let status = inputs.ingestor.status.as_ref();
    match status.and_then(find_silent_condition) {
        Some(stored_condition) if stored_condition.status == "True" => {
            let stored_last_event = status.and_then(|status| status.last_event_time.as_deref());
            if last_event_time == stored_last_event {
                return Some(condition_true(
                    Reason::EventOverdue,
                    stored_condition.message.clone(),
                ));
            }
        }
        Some(stored_condition) => {
            let since = quiet_since(stored_condition, last_event_time);
            let is_grace_over =
                |available_for: Duration| available_for >= interval.min(OUTAGE_GRACE);
            let is_overdue = overdue_at(since, interval) <= inputs.now;
            if is_overdue && inputs.served_for.is_some_and(is_grace_over) {
                let every = duration::format(interval);
                let message = format!("no event since {since}, and one is expected every {every}");
                return Some(condition_true(Reason::EventOverdue, message));
            }
        }
        None => {}
    }
    let message = "events are arriving as expected";
    Some(condition_false(Reason::AsExpected, message))
}

/// Returns how soon the condition `Silent` may turn true and must be checked again; `None` unless it is false now.
pub(crate) fn silence_recheck_after(
    ingestor: &Ingestor,
    status: &IngestorStatus,
    now: Millis,
) -> Option<Duration> {
    let interval = silent_after(ingestor)?;
    let silent = find_silent_condition(status).filter(|silent| silent.status == "False")?;
    let since = quiet_since(silent, status.last_event_time.as_deref());
    let wait = overdue_at(since, interval).since(now);
    Some(if wait.is_zero() { RECHECK_AFTER } else { wait })
}

/// Returns the deduplication key and `spec` of the Observation that reports that a sender has fallen silent (the
/// condition `Silent`) or is back; `None` if neither. Each key contains a time, so it is unique to one silence.
pub(crate) fn silence_notification(
    ingestor: &Ingestor,
    new: &IngestorStatus,
    now: Millis,
) -> Option<(String, Value)> {
    let is_silent = |silent: &&Condition| silent.status == "True";
    let before = ingestor.status.as_ref().and_then(find_silent_condition);
    let (dedup_key, ended, text) = match (before.filter(is_silent), find_silent_condition(new)) {
        (None, Some(after)) if is_silent(&after) => {
            let text = after.message.clone() + &refusal_note(new).unwrap_or_default();
            (after.message.clone(), false, text)
        }
        (Some(before), after) if !after.as_ref().is_some_and(is_silent) => {
            let dedup_key = format!("ended/{}", before.last_transition_time.0);
            let event = new.last_event_time.as_ref().filter(|_| after.is_some());
            let text = event.map_or_else(
                || "no event is expected any more".to_owned(),
                |at| format!("an event arrived at {at}"),
            );
            (dedup_key, true, text)
        }
        _ => return None,
    };
    let spec = notification_spec(ingestor, "sender_silent", ended, &text, now);
    Some((dedup_key, spec))
}

/// Returns the `spec` of an Observation that reports the beginning or the end of a problem of an Ingestor.
pub(super) fn notification_spec(
    ingestor: &Ingestor,
    event_type: &str,
    ended: bool,
    text: &str,
    now: Millis,
) -> Value {
    let meta = &ingestor.metadata;
    let name = meta.name.as_deref().unwrap_or_default();
    json!({
        "source": notification::SOURCE, "category": "operations", "severity": "high", "eventType": event_type,
        "detectedAt": to_timestamp(now).to_string(), "ended": ended,
        "resource": {
            "apiVersion": "zen.watcher.io/v1", "kind": "Ingestor", "name": name, "namespace": meta.namespace,
        },
        "details": { "summary": format!("{name}: {text}"), "ingestor": name },
        "ttlSecondsAfterCreation": notification::TTL_SECONDS,
    })
}

/// Returns a note on the last refused request since the last event: a sender with an old key looks silent, too.
fn refusal_note(status: &IngestorStatus) -> Option<String> {
    let refused = status.refused_requests.iter();
    let last = refused.max_by_key(|refused| &refused.last_time)?;
    let is_later = Some(&last.last_time) > status.last_event_time.as_ref();
    is_later.then(|| format!("; requests are refused ({})", last.reason))
}

/// Returns whether a status says that the sender is silent.
fn is_silent(status: &IngestorStatus) -> bool {
    find_silent_condition(status).is_some_and(|silent| silent.status == "True")
}

/// Returns whether a status has an alarm that people know of: of a silent sender, a failing hook, or failing deliveries.
pub(crate) fn has_alarm(status: &IngestorStatus) -> bool {
    is_silent(status)
        || super::registration::has_failing_hook(status)
        || super::incidents::has_open(status)
}

/// Takes a change of the condition `Silent` back in `new`, since its notification waits. The same change is then
/// found again later. The end of a silence is found by the time of the last event, so that stays, too.
pub(crate) fn keep_stored_silence(ingestor: &Ingestor, new: &mut IngestorStatus) {
    let Some(stored) = &ingestor.status else {
        return;
    };
    let Some(silent) = find_silent_condition(stored) else {
        return;
    };
    if silent.status == "True" {
        new.last_event_time.clone_from(&stored.last_event_time);
    }
    let mut conditions = new.conditions.iter_mut();
    match conditions.find(|condition| condition.type_ == silent.type_) {
        Some(changed) => changed.clone_from(silent),
        None => new.conditions.push(silent.clone()),
    }
}

fn silent_after(ingestor: &Ingestor) -> Option<Duration> {
    let interval = ingestor.spec.silent_after.as_ref();
    duration::parse(interval.filter(|_| ingestor.spec.enabled)?).ok()
}

fn find_silent_condition(status: &IngestorStatus) -> Option<&Condition> {
    let mut conditions = status.conditions.iter();
    conditions.find(|condition| condition.type_ == ConditionType::Silent.as_str())
}

/// Returns the later of the last event and when `Silent` turned false, so a re-enabled Ingestor gets a full interval.
fn quiet_since(silent: &Condition, last_event: Option<&str>) -> Timestamp {
    let last_event = last_event.and_then(|at| at.parse().ok());
    let false_since = silent.last_transition_time.0;
    last_event.map_or(false_since, |at: Timestamp| at.max(false_since))
}

/// Returns when an event is overdue: `interval` after `since`, plus a second, as a status rounds times down.
pub(super) fn overdue_at(since: Timestamp, interval: Duration) -> Millis {
    let due = Millis(since.as_millisecond()).plus(interval);
    due.plus(Duration::from_secs(1))
}

#[cfg(test)]
mod tests {
    use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};

    use super::*;
    use crate::status::{
        compute_status,
        tests::{ingestor, inputs},
    };
    use journal::Tally;

    const MINUTE: i64 = 60_000;

    /// An Ingestor that expects an event each hour, its status, and what people were told.
    struct Backup {
        ingestor: Ingestor,
        tally: Tally,
        /// Id of each Observation, and whether it says that the silence is over.
        notified: Vec<(String, bool)>,
    }

    impl Backup {
        fn new() -> Self {
            Self {
                ingestor: ingestor(&json!({ "silentAfter": "1h" })),
                tally: Tally::default(),
                notified: Vec::new(),
            }
        }

        /// Lets a core look at the Ingestor. If `crashes`, the core ends before it writes the status.
        fn reconcile(&mut self, now: i64, served_for: Option<i64>, crashes: bool) {
            let status = compute_status(&StatusInputs {
                tally: self.tally,
                served_for: served_for.map(|millis| Duration::from_millis(millis.unsigned_abs())),
                now: Millis(now),
                ..inputs(&self.ingestor, None)
            });
            if let Some((id, spec)) = silence_notification(&self.ingestor, &status, Millis(now)) {
                let notified = (id, spec["ended"] == true);
                if !self.notified.contains(&notified) {
                    self.notified.push(notified);
                }
            }
            if !crashes {
                self.ingestor.status = Some(status);
            }
        }

        /// Looks once a minute from `from` to `to`, both in minutes, and returns how often people were told.
        fn watch(&mut self, from: i64, to: i64) -> usize {
            for minute in from..=to {
                self.reconcile(minute * MINUTE, Some(100 * MINUTE), false);
            }
            self.notified.len()
        }
    }

    #[test]
    fn silence_and_its_end_are_notified() {
        let mut backup = Backup::new();
        assert_eq!(backup.watch(0, 60), 0, "a new one has the whole time");
        assert_eq!(backup.watch(61, 200), 1);
        let id = "no event since 1970-01-01T00:00:00Z, and one is expected every 1h";
        assert_eq!(backup.notified[0], (id.to_owned(), false));
        backup.tally.last_accepted_at = Some(Millis(200 * MINUTE));
        assert_eq!(backup.watch(201, 261), 2);
        assert!(backup.notified[1].1);
        assert_eq!(backup.watch(262, 263), 3);
        backup.ingestor.spec.enabled = false;
        assert_eq!(backup.watch(264, 900), 4, "nothing is expected of it");
        backup.ingestor.spec.enabled = true;
        assert_eq!(backup.watch(901, 961), 4);
        assert_eq!(backup.watch(962, 963), 5);
    }

    #[test]
    fn alarm_names_requests_that_were_refused_since_the_last_event() {
        let note = |last_event: Option<&str>| {
            let refused = json!({
                "reason": "bad_key", "count": 3, "lastTime": "2026-01-02T00:00:00Z",
                "message": "", "client": "", "requestID": "",
            });
            refusal_note(&IngestorStatus {
                last_event_time: last_event.map(str::to_owned),
                refused_requests: vec![serde_json::from_value(refused).unwrap()],
                ..IngestorStatus::default()
            })
        };
        let expected = Some("; requests are refused (bad_key)".to_owned());
        assert_eq!(note(None), expected);
        assert_eq!(note(Some("2026-01-01T00:00:00Z")), expected);
        assert_eq!(note(Some("2026-01-03T00:00:00Z")), None);
    }

    #[test]
    fn senders_may_come_back_after_an_outage() {
        let mut backup = Backup::new();
        backup.watch(0, 0);
        for served_for in [None, Some(0), Some(59 * MINUTE)] {
            backup.reconcile(500 * MINUTE, served_for, false);
            assert_eq!(backup.notified, []);
        }
        let status = backup.ingestor.status.clone().unwrap();
        let lasts =
            |minute| silence_recheck_after(&backup.ingestor, &status, Millis(minute * MINUTE));
        assert_eq!(lasts(50), Some(Duration::from_secs(601)));
        assert_eq!(lasts(500), Some(RECHECK_AFTER));
        backup.reconcile(500 * MINUTE, Some(60 * MINUTE), false);
        assert_eq!(backup.notified.len(), 1);
    }

    /// Wherever cores end, a silence and its end are each told once, and in turn.
    #[test]
    fn crashes_cause_no_second_notification() {
        let mut random = StdRng::seed_from_u64(47);
        for _ in 0..20 {
            let (mut backup, mut silences) = (Backup::new(), 0);
            backup.reconcile(0, Some(0), false);
            let mut now = 0;
            for _ in 0..10 {
                // An event, and then silence for more than an hour, with cores that end.
                let quiet = random.random_range(62..300);
                for _ in 0..quiet {
                    now += MINUTE;
                    backup.reconcile(now, Some(100 * MINUTE), random.random_bool(0.5));
                }
                now += MINUTE;
                backup.reconcile(now, Some(100 * MINUTE), false);
                silences += 1;
                assert_eq!(backup.notified.len(), 2 * silences - 1);
                backup.tally.last_accepted_at = Some(Millis(now));
                now += MINUTE;
                backup.reconcile(now, Some(100 * MINUTE), false);
            }
            let ended: Vec<bool> = backup.notified.iter().map(|notified| notified.1).collect();
            let in_turn: Vec<bool> = (0..ended.len()).map(|number| number % 2 == 1).collect();
            assert_eq!(ended, in_turn);
        }
    }
}
