use serde_json::json;

use super::*;
use crate::status::{
    StatusInputs, compute_status, merge_current_facts,
    tests::{ingestor, inputs},
};
use reports::facts::{ForwardProblem, ForwardState};

/// A gateway that only forwards, to `billing`.
#[derive(Clone)]
struct Gateway {
    log: u32,
    name: String,
    has_store: bool,
    tally: Tally,
    facts: Option<IngestorState>,
    outage: Option<Duration>,
}

fn gateway(log: u32, sent: u64, backlog: u64) -> Gateway {
    let queued = sent + backlog;
    let queue = ForwardState {
        name: "billing".into(),
        queued,
        sent,
        backlog,
        ..ForwardState::default()
    };
    Gateway {
        log,
        name: format!("gateway-{log}"),
        has_store: false,
        tally: Tally {
            requests: queued,
            filtered: queued,
            ..Tally::default()
        },
        facts: Some(IngestorState {
            generation: Some(3),
            serving: true,
            destinations: vec![queue],
            ..IngestorState::default()
        }),
        outage: None,
    }
}

impl Gateway {
    fn away(self, outage: Duration) -> Self {
        Self {
            outage: Some(outage),
            ..self
        }
    }

    fn with_store(self, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            has_store: true,
            ..self
        }
    }

    fn report(&self) -> JournalReport {
        JournalReport {
            log: LogId(self.log),
            gateway: self.name.as_str().into(),
            has_store: self.has_store,
            counts: ReportedCounts::new(&self.tally, self.facts.as_ref()),
            outage: self.outage,
            is_local: false,
            is_replaced: false,
        }
    }
}

/// Returns the status that a core writes after `uptime`, and checks that it wouldn't write another.
fn after(uptime: Duration, stored: &IngestorStatus, gateways: &[Gateway]) -> IngestorStatus {
    let compute = |stored: &IngestorStatus| {
        let mut ingestor =
            ingestor(&json!({ "output": { "destinations": [{ "name": "billing" }] } }));
        ingestor.status = Some(stored.clone());
        let reports: Vec<_> = gateways.iter().map(Gateway::report).collect();
        let journals = CountsByJournal::new(stored, &reports, uptime, Millis(3_600_000));
        let facts = merge_current_facts(
            gateways
                .iter()
                .filter_map(|it| Some((it.facts.clone()?, it.outage))),
        );
        let inputs = StatusInputs {
            journals: Some(&journals),
            waiting: &journals.waiting,
            tally: Tally {
                backlog: journals.backlog(),
                ..Tally::default()
            },
            ..inputs(&ingestor, facts.as_ref())
        };
        compute_status(&inputs)
    };
    let status = compute(stored);
    assert_eq!(compute(&status), status);
    status
}

fn next(stored: &IngestorStatus, gateways: &[Gateway]) -> IngestorStatus {
    after(MISSING, stored, gateways)
}

fn first(gateways: &[Gateway]) -> IngestorStatus {
    next(&IngestorStatus::default(), gateways)
}

/// Returns the numbers of accepted, sent, unsent and lost events.
fn counts(status: &IngestorStatus) -> [i64; 4] {
    let (accepted, sums) = (status.counters.unwrap().accepted, status.forwarded.unwrap());
    [accepted, sums.sent, sums.backlog, status.lost.unwrap_or(0)]
}

#[test]
fn counts_go_on_without_a_journal_and_its_return_counts_nothing_twice() {
    let both = first(&[gateway(1, 0, 0), gateway(2, 100, 0)]);
    for uptime in [Duration::ZERO, MISSING] {
        let one = after(uptime, &both, &[gateway(1, 50, 0)]);
        assert_eq!((counts(&one), one.waiting.len()), ([150, 150, 0, 0], 0));
        let back = next(&one, &[gateway(1, 50, 0), gateway(2, 101, 0)]);
        assert_eq!(counts(&back), [151, 151, 0, 0]);
    }
}

#[test]
fn abandoned_events_are_lost_until_their_journal_returns() {
    let both = first(&[gateway(1, 0, 50), gateway(2, 5, 9)]);
    let gateways = [gateway(1, 50, 0), gateway(2, 5, 10).away(MISSING)];
    let mut missing = next(&both, &gateways);
    assert_eq!(
        (counts(&missing), missing.backlog),
        ([65, 55, 10, 0], Some(0))
    );
    assert_eq!(after(Duration::ZERO, &missing, &gateways[..1]), missing);
    missing.waiting.clear();
    for known in [&gateways[..], &gateways[..1]] {
        let lost = next(&missing, known);
        assert_eq!(counts(&lost), [65, 55, 0, 10]);
        assert_eq!((lost.destinations[0].lost, lost.waiting.len()), (10, 0));
        assert_eq!(counts(&next(&lost, &[gateway(2, 6, 9)])), [65, 56, 9, 0]);
    }
}

#[test]
fn an_older_report_and_a_starting_gateway_change_no_count() {
    let stored = first(&[gateway(1, 8, 2)]);
    let starting = Gateway {
        facts: None,
        ..gateway(1, 8, 2)
    };
    for gateway in [gateway(1, 3, 7).away(MISSING / 2), starting] {
        let status = next(&stored, &[gateway]);
        assert_eq!(
            (counts(&status), status.waiting[0].events),
            ([10, 8, 2, 0], 2)
        );
    }
}

#[test]
fn what_an_older_release_has_counted_is_counted_once() {
    let mut old = first(&[gateway(1, 10, 0), gateway(2, 100, 0)]);
    // It leaves the entries as they are, if there are any.
    for journals in [first(&[gateway(1, 4, 0)]).journals, Vec::new()] {
        old.journals = journals;
        let one_found = after(Duration::ZERO, &old, &[gateway(1, 10, 0)]);
        let both_found = next(&one_found, &[gateway(1, 11, 0), gateway(2, 100, 0)]);
        assert_eq!(counts(&both_found), [111, 111, 0, 0]);
        let never_found = next(&one_found, &[gateway(1, 10, 0)]);
        assert_eq!(
            counts(&next(&never_found, &[gateway(1, 11, 0)])),
            [111, 111, 0, 0]
        );
    }
}

#[test]
fn a_journal_that_an_older_release_has_missed_stays_missed_and_may_return() {
    let mut old = first(&[gateway(1, 10, 0), gateway(2, 5, 7).away(MISSING)]);
    old.journals.clear();
    let status = next(&old, &[gateway(1, 10, 0)]);
    assert_eq!(
        (counts(&status), &status.waiting),
        ([22, 15, 7, 0], &old.waiting)
    );
    assert_eq!(counts(&next(&status, &[gateway(2, 12, 0)])), [22, 22, 0, 0]);
}

#[test]
fn a_backlog_that_ended_under_an_older_release_is_neither_missed_nor_lost() {
    let mut old = first(&[gateway(1, 10, 0)]);
    old.journals = first(&[gateway(1, 4, 6)]).journals;
    let status = next(&old, &[]);
    assert_eq!((counts(&status), status.waiting.len()), ([10, 10, 0, 0], 0));
}

#[test]
fn the_list_is_bounded_and_the_sums_stay_exact() {
    let mut status = IngestorStatus::default();
    for log in 1..=40 {
        status = next(&status, &[]);
        status.waiting.clear();
        status = next(&status, &[gateway(log, 2, 1)]);
    }
    assert_eq!(counts(&status), [120, 80, 1, 39]);
    assert_eq!(status.journals.len(), DEPARTED_KEPT + 2);
    let many = first(&Vec::from_iter((1..=70).map(|log| gateway(log, 1, 0))));
    assert_eq!(
        (counts(&many), many.journals.len()),
        ([70, 70, 0, 0], JOURNALS_IN_STATUS)
    );
}

#[test]
fn a_dead_gateway_is_named_and_its_last_report_blames_nobody() {
    let mut failing = gateway(2, 0, 10);
    let facts = failing.facts.as_mut().unwrap();
    facts.generation = Some(2);
    facts.destinations[0].behind_since = Some(Millis(0));
    facts.destinations[0].failure = Some(ForwardProblem {
        reason: "ReceiverFails".into(),
        message: "503".into(),
    });
    let restarting = first(&[
        gateway(1, 0, 50),
        failing.clone().away(Duration::from_secs(5)),
    ]);
    assert!(restarting.destinations[0].is_not_working());
    let gateways = [gateway(1, 50, 0), failing.away(MISSING)];
    let status = next(&restarting, &gateways);
    assert_eq!(status.conditions[0].status, "True", "the spec is in force");
    for known in [&gateways[..], &gateways[1..], &[]] {
        let entry = next(&status, known).destinations.remove(0);
        assert!(!entry.is_not_working());
        assert_eq!(
            (entry.reason.as_deref(), entry.backlog),
            (Some("GatewayMissing"), 10)
        );
        assert!(entry.message.unwrap().contains("10 in gateway-2"));
    }
}

#[test]
fn dead_letters_are_missed_with_their_journal_also_by_a_new_core() {
    let mut holder = gateway(2, 5, 0);
    holder.facts.as_mut().unwrap().journal_usage.dead_letters = 3;
    let stored = first(&[holder.clone()]);
    assert_eq!(after(MISSING / 2, &stored, &[]).waiting, []);
    for known in [vec![holder.clone().away(MISSING)], Vec::new()] {
        let mut status = next(&stored, &known);
        assert_eq!(api::ingestor::missing([&status])[0].events, 3);
        assert!(
            status.conditions[2]
                .message
                .contains("3 of them as dead letters")
        );
        assert_eq!(next(&status, &[holder.clone()]).waiting, []);
        status.waiting.clear();
        let abandoned = next(&status, &known);
        assert_eq!((abandoned.waiting.len(), abandoned.lost), (0, Some(3)));
    }
}

#[test]
fn a_missing_journal_is_told_how_to_come_back_if_there_is_a_store() {
    let message_for = |missing: Gateway, present: Gateway| {
        let stored = first(&[missing.away(MISSING)]);
        next(&stored, &[present]).conditions.remove(2).message
    };
    let with_store = |name| {
        let present = gateway(1, 0, 0).with_store("zen-gateway-0");
        message_for(gateway(2, 0, 4).with_store(name), present)
    };
    assert!(with_store("zen-gateway-3-local").contains("minReplicas: 4 brings it back"));
    assert!(with_store("zen-gateway-3").contains("they are safe there"));
    assert!(!with_store("zen-gateway-3").contains("volume"));
    assert!(!with_store("laptop-local").contains('('));
    assert!(!message_for(gateway(2, 0, 4), gateway(1, 0, 0)).contains('('));
}

#[test]
fn an_emptied_journal_that_is_left_behind_keeps_its_entry_and_is_not_missed() {
    let both = first(&[gateway(1, 3, 0), gateway(2, 5, 0).with_store("gateway-1")]);
    let status = next(&both, &[gateway(1, 4, 0)]);
    assert_eq!((counts(&status), status.waiting.len()), ([9, 9, 0, 0], 0));
    assert_eq!(status.journals.len(), 2);
}

#[test]
fn a_new_core_sees_that_a_local_journal_is_replaced() {
    for (name, is_replaced) in [("gw-0-local", true), ("gw-0", false)] {
        let old = gateway(1, 0, 7).with_store(name);
        let new = gateway(2, 0, 0).with_store(name);
        let other = gateway(3, 0, 0).with_store("gw-1-local");
        let stored = first(std::slice::from_ref(&old));
        assert!(!after(Duration::ZERO, &stored, &[other]).journals[0].replaced);

        let status = after(Duration::ZERO, &stored, &[new]);
        assert_eq!(status.journals[0].replaced, is_replaced, "{name}");
        assert_eq!(status.waiting[0].missing_since.is_some(), is_replaced);
        assert!(!next(&status, &[old]).journals[0].replaced, "it is back");
    }
}
