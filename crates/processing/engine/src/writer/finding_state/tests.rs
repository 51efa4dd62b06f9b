use api::{
    annotations::{EVENT_ID, UNTIL_ABSENT_FOR},
    observation::Severity,
};

use super::*;
use crate::queue::tests::work;

const PERIOD: Duration = Duration::from_hours(48);

const fn hour(hours: i64) -> Millis {
    Millis(hours * 3_600_000)
}

/// Returns a finding as 0.7.0 has created it at hour 1.
fn stored() -> Observation {
    let mut finding = Observation::new("trivy-abc", work(1).item.spec.clone());
    finding.metadata.creation_timestamp = Some(Time(to_timestamp(hour(1))));
    set_time(&mut finding, WINDOW_END, hour(49));
    finding
}

fn reported(event_id: &str, at: i64) -> PendingItem {
    let mut pending = work(2);
    pending.accepted_at = hour(at);
    let annotations = &mut Arc::make_mut(&mut pending.item).annotations;
    annotations.insert(UNTIL_ABSENT_FOR.to_owned(), "48h".to_owned());
    annotations.insert(EVENT_ID.to_owned(), event_id.to_owned());
    pending
}

/// Returns the state, and the hour of the last news.
fn told(finding: &Observation) -> (&str, Option<i64>) {
    let lifecycle = finding.spec.lifecycle.as_ref().unwrap();
    let is_absent = finding.labels().contains_key(ABSENT_LABEL);
    assert_eq!(is_absent, !lifecycle.is_open());
    assert_eq!(is_absent, lifecycle.ended_at.is_some());
    assert_eq!(lifecycle.opened_at.0, to_timestamp(hour(1)));
    let changed_at = lifecycle.changed_at.as_ref();
    (
        &lifecycle.state,
        changed_at.map(|it| it.0.as_second() / 3_600),
    )
}

#[test]
fn a_renewal_moves_the_end_forward_by_at_least_a_third() {
    let is_due = |stored, at| is_renewal_due(stored, hour(at), PERIOD);
    assert!(!is_due(Some(hour(48)), 15));
    assert!(is_due(Some(hour(48)), 16));
    assert!(!is_due(Some(hour(96)), 0), "a late event");
    assert!(is_due(None, 0), "a removed annotation");
}

#[test]
fn an_upgrade_is_no_news() {
    for is_absent in [false, true] {
        let mut finding = stored();
        let label = is_absent.then(|| (ABSENT_LABEL.to_owned(), "true".to_owned()));
        finding.labels_mut().extend(label);
        let mut pending = reported("object/1", 2);
        let annotations = &mut Arc::make_mut(&mut pending.item).annotations;
        annotations.insert(MAPPING.to_owned(), "new".to_owned());
        assert!(report(&mut finding, &pending, hour(2)));
        assert_eq!(told(&finding), ("Open", None));
        assert_eq!(finding.labels()[ALERT_ID_LABEL], "abc");
        assert!(!report(&mut finding, &pending, hour(2)));
    }
}

#[test]
fn a_mend_of_a_built_in_scope_is_worth_no_write() {
    let mut finding = stored();
    let writes = ["trivy.1", "trivy.2", "own.2"].map(|mark| {
        let mut pending = reported("object/1", 2);
        let annotations = &mut Arc::make_mut(&mut pending.item).annotations;
        annotations.insert(MAPPING.to_owned(), mark.to_owned());
        report(&mut finding, &pending, hour(2))
    });
    assert_eq!(writes, [true, false, true]);
}

#[test]
fn a_seen_workload_is_noted_once_without_news_and_until_the_end() {
    let mut finding = stored();
    let note = |it: &mut Observation| Correction::NoteWorkload.apply(it, PERIOD, hour(2));
    assert_eq!([note(&mut finding), note(&mut finding)], [true, false]);
    assert_eq!(told(&finding), ("Open", None));
    end(&mut finding, State::Gone, None, hour(3));
    assert!(!note(&mut finding) && !finding.annotations().contains_key(WORKLOAD_SEEN));
}

#[test]
fn a_reopening_is_news_if_the_end_was() {
    use Correction::*;
    let mut finding = stored();
    let accepted = End(State::Accepted, Some("march".into()));
    for (at, correction, writes, expected, reopened_at) in [
        (2, Reopen, false, ("Open", None), None),
        (3, EndUntold, true, ("Unreported", None), None),
        (4, Reopen, true, ("Open", None), None),
        (5, EndUntold, true, ("Unreported", None), None),
        (6, Tell, true, ("Unreported", Some(6)), None),
        (7, Tell, false, ("Unreported", Some(6)), None),
        (8, Reopen, true, ("Open", Some(8)), Some(8)),
        (9, accepted, true, ("Accepted", Some(9)), Some(8)),
        (
            10,
            End(State::Fixed, None),
            false,
            ("Accepted", Some(9)),
            Some(8),
        ),
        (40, Renew, false, ("Accepted", Some(9)), Some(8)),
        (41, Reopen, true, ("Open", Some(41)), Some(41)),
        (42, Renew, false, ("Open", Some(41)), Some(41)),
        (60, Renew, true, ("Open", Some(41)), Some(41)),
    ] {
        assert_eq!(
            correction.apply(&mut finding, PERIOD, hour(at)),
            writes,
            "{at}"
        );
        assert_eq!(told(&finding), expected, "{at}");
        assert_eq!(
            time_in(&finding, REOPENED_AT),
            reopened_at.map(hour),
            "{at}"
        );
    }
}

#[test]
fn news_has_a_later_time_although_the_clock_went_back() {
    let mut finding = stored();
    end(&mut finding, State::Fixed, None, hour(5));
    reopen(&mut finding, hour(4));
    assert_eq!(time_in(&finding, REOPENED_AT), Some(Millis(hour(5).0 + 1)));
}

#[test]
fn an_untold_end_waits_for_a_later_second_than_the_last_news() {
    let writes = [900, 1_000].map(|later| {
        let mut finding = stored();
        tell(&mut finding, hour(2));
        Correction::EndUntold.apply(&mut finding, PERIOD, Millis(hour(2).0 + later))
    });
    assert_eq!(writes, [false, true]);
}

#[test]
fn a_watched_item_undoes_no_evidence() {
    for (state, event_id, at, expected) in [
        (State::Fixed, "object/1", 60, "Fixed"),
        (State::Unreported, "object/1", 49, "Unreported"),
        (State::Unreported, "object/1", 60, "Open"),
        (State::Unreported, "webhook", 1, "Unreported"),
        (State::Unreported, "webhook", 49, "Open"),
    ] {
        let mut finding = stored();
        end(&mut finding, state, None, hour(50));
        let writes = report(&mut finding, &reported(event_id, at), hour(61));
        assert_eq!((told(&finding).0, writes), (expected, expected == "Open"));
    }
}

#[test]
fn only_a_later_report_updates_unless_the_last_was_from_the_future() {
    let mut finding = stored();
    finding.spec.detected_at = Time(to_timestamp(hour(1)));
    for (detected_at, severity, expected) in [
        (1, Severity::High, Severity::Low),
        (3, Severity::High, Severity::High),
        (2, Severity::Medium, Severity::High),
        (999, Severity::Info, Severity::Info),
        (4, Severity::Critical, Severity::Critical),
    ] {
        let mut pending = reported("object/1", 5);
        let item = Arc::make_mut(&mut pending.item);
        item.update_on = Some(Arc::new(decide::findings::UpdateOn {
            severity: true,
            ..Default::default()
        }));
        item.spec.severity = severity;
        item.spec.detected_at = Time(to_timestamp(hour(detected_at)));
        let writes = report(&mut finding, &pending, hour(5));
        assert_eq!(
            (finding.spec.severity, writes),
            (expected, severity == expected)
        );
    }
}
