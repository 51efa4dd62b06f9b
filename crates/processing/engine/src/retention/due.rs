//! Decides whether an Observation's TTL has expired, and whether a journal may still need it. It does no I/O.

use std::time::Duration;

use api::{
    annotations::{INGESTOR_UID, RECORD, WINDOW_END},
    observation::{Applied, State},
};
use base::{LogId, Millis, Position, RecordId};
use controllers::conditions::parse_time;
pub use resources::deadlines::window_is_open;
use resources::observations::Aging;

/// Decision on the removal of an Observation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Due {
    /// The Observation stays: it is an open finding, has no expired TTL, or is being removed already. Or its
    /// deduplication window is still open: the next event in it would create the Observation anew.
    No,
    /// The Observation's TTL has expired, and no event in a journal needs it.
    Yes,
    /// The Observation's TTL has expired, but it has to stay if an unfinished event would create it once more.
    Unless {
        /// UID of the Ingestor whose event made the Observation.
        ingestor: String,
        /// Id of the event that made the Observation. The Observation stays until this event is finished.
        record: RecordId,
        /// The Observation stays while one of these journals, which may have events for it, can't be reached.
        logs: Vec<LogId>,
        /// The Observation stays while the Ingestor has an unfinished event that was accepted before this.
        before: Option<Millis>,
    },
}

/// Time for which a `Replaced` finding stays, so that Destinations see its end. Its successor needs the room.
const REPLACED_STAYS: Duration = Duration::from_mins(10);

/// Decides whether an Observation is due for deletion at `now`: its TTL has expired, and its deduplication window is
/// over. `Due::Unless` tells the caller to check first that no unfinished event in a journal could create it again.
///
/// An open finding is never due. An open alert is: its sender may never end it, and no timer is evidence of an end.
#[must_use]
pub fn due(object: &Aging, now: Millis) -> Due {
    let (Some(ttl), Some(since)) = (object.spec.ttl_seconds_after_creation, object.aging_since())
    else {
        return Due::No;
    };
    let finding = object
        .spec
        .lifecycle
        .as_ref()
        .filter(|_| object.is_finding());
    let stays = if finding.is_some_and(|it| it.is(State::Replaced)) {
        REPLACED_STAYS
    } else {
        Duration::from_secs(ttl.into())
    };
    if now < since.plus(stays) || object.is_open_finding() || window_is_open(object, now) {
        return Due::No;
    }
    let before = if object.has_ended_by_evidence() {
        Some(since)
    } else {
        window_end(object)
    };
    unless_awaited(object, before)
}

/// Decides in the same way whether an open finding is due to become `Unreported`, which it is at its window's end.
#[must_use]
pub fn lapse(object: &Aging, now: Millis) -> Due {
    if !object.is_open_finding() {
        return Due::No;
    }
    let end = window_end(object).or_else(|| object.aging_since());
    if end > Some(now) {
        return Due::No;
    }
    unless_awaited(object, end)
}

fn unless_awaited(object: &Aging, before: Option<Millis>) -> Due {
    let record = object.annotation(RECORD).and_then(parse_record);
    match (object.annotation(INGESTOR_UID), record) {
        _ if object.metadata.deletion_timestamp.is_some() => Due::No,
        (Some(ingestor), Some(record)) => Due::Unless {
            ingestor: ingestor.to_owned(),
            record,
            logs: source_journals(record, &object.spec.applied),
            before,
        },
        // Without our annotations, no event in a journal is known to depend on the Observation.
        _ => Due::Yes,
    }
}

fn window_end(object: &Aging) -> Option<Millis> {
    object.annotation(WINDOW_END).and_then(parse_time)
}

fn parse_record(text: &str) -> Option<RecordId> {
    let mut parts = text.split('/');
    let log = base::parse_journal_id(parts.next()?)?;
    let position = Position(parts.next()?.parse().ok()?);
    Some(RecordId { log, position })
}

/// Lists the journals from which an Observation has events: that of its creating event, then those in `spec.applied`.
fn source_journals(creating_event: RecordId, applied: &[Applied]) -> Vec<LogId> {
    let counted = applied
        .iter()
        .filter_map(|entry| base::parse_journal_id(&entry.log));
    let others = counted.filter(|journal| *journal != creating_event.log);
    [creating_event.log].into_iter().chain(others).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn object(ttl: Option<u32>, annotations: &serde_json::Value) -> Aging {
        serde_json::from_value(json!({
            "metadata": {
                "name": "x", "namespace": "team", "uid": "u",
                "creationTimestamp": "1970-01-01T00:00:00Z", "annotations": annotations,
            },
            "spec": { "source": "s", "ttlSecondsAfterCreation": ttl },
        }))
        .unwrap()
    }

    #[test]
    fn due_only_after_ttl() {
        let none = json!({});
        assert_eq!(due(&object(None, &none), Millis(i64::MAX)), Due::No);
        assert_eq!(due(&object(Some(60), &none), Millis(59_999)), Due::No);
        assert_eq!(due(&object(Some(60), &none), Millis(60_000)), Due::Yes);
        let mut going = object(Some(60), &none);
        going.metadata.deletion_timestamp = going.metadata.creation_timestamp.clone();
        assert_eq!(due(&going, Millis(60_000)), Due::No);
    }

    /// Returns an Observation with a TTL of an hour, whose window ends after ten. An end has come after two.
    fn in_state(state: Option<&str>, is_finding: bool) -> Aging {
        let mut annotations = json!({ "zen.io/window-end": "1970-01-01T10:00:00Z" });
        if is_finding {
            annotations["zen.io/until-absent-for"] = "10h".into();
        }
        let mut object = object(Some(3_600), &annotations);
        object.spec.lifecycle = state.map(|state| {
            let ended_at = (state != "Open").then_some("1970-01-01T02:00:00Z");
            let opened_at = "1970-01-01T00:00:00Z";
            let fields =
                json!({ "id": "i", "state": state, "openedAt": opened_at, "endedAt": ended_at });
            serde_json::from_value(fields).unwrap()
        });
        object
    }

    fn first_minute(decide: fn(&Aging, Millis) -> Due, object: &Aging) -> Option<i64> {
        (0..1_000).find(|minute| decide(object, Millis(minute * 60_000)) != Due::No)
    }

    #[test]
    fn a_finding_lapses_while_open_and_is_deleted_after_its_end() {
        for (state, lapses, is_deleted) in [
            (None, Some(600), None),
            (Some("Open"), Some(600), None),
            (Some("Fixed"), None, Some(180)),
            (Some("OfALaterRelease"), None, Some(180)),
            (Some("Replaced"), None, Some(130)),
            (Some("Unreported"), None, Some(601)),
        ] {
            let finding = in_state(state, true);
            let minutes = (first_minute(lapse, &finding), first_minute(due, &finding));
            assert_eq!(minutes, (lapses, is_deleted), "{state:?}");
        }
        let mut absent = in_state(None, true);
        absent.metadata.labels = Some([("zen.io/absent".into(), "true".into())].into());
        assert_eq!(first_minute(lapse, &absent), None);
        assert_eq!(first_minute(due, &absent), Some(601));
    }

    #[test]
    fn an_alert_is_deleted_without_lapsing() {
        for (state, minute) in [("Open", 60), ("Resolved", 180), ("Replaced", 180)] {
            let mut alert = in_state(Some(state), false);
            assert_eq!(first_minute(lapse, &alert), None);
            assert_eq!(first_minute(due, &alert), Some(601), "its window counts");
            alert.metadata.annotations = None;
            assert_eq!(first_minute(due, &alert), Some(minute), "{state}");
        }
    }

    #[test]
    fn own_observation_waits_for_its_record() {
        let annotations = json!({
            "zen.io/record": "00007f3a/4711/0", "zen.io/ingestor-uid": "i",
            "zen.io/window-end": "1970-01-01T00:10:00.500Z",
        });
        let expected = Due::Unless {
            ingestor: "i".into(),
            record: parse_record("00007f3a/4711/0").unwrap(),
            logs: vec![LogId(0x7f3a), LogId(0xb)],
            before: Some(Millis(600_500)),
        };
        let mut object = object(Some(60), &annotations);
        let counted = |log: &str| Applied {
            log: log.into(),
            position: 1,
            index: 0,
        };
        object.spec.applied = vec![counted("0000000b"), counted("00007f3a")];
        assert_eq!(due(&object, Millis(660_500)), expected);
        // Its window takes events, or one that was accepted in it is still on its way.
        for now in [60_000, 600_499, 660_499] {
            assert_eq!(due(&object, Millis(now)), Due::No, "{now}");
        }
    }
}
