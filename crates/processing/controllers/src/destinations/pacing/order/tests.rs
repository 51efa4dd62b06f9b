//! Tests for which journals the owner of a Destination waits, with a clock that only the tests move.

use std::time::Duration;

use serde_json::{Value, json};

use super::*;
use crate::{
    JournalLink, JournalRole, KnownJournal, destinations::pacing::PacedDestination,
    mistakes::Mistake,
};
use base::{
    Epoch, Holder,
    pace::{Bounds, Share, Usage},
    testing::simulation::plant,
    time::{Clock as _, SystemClock},
};
use reports::pace::PaceAnswer;

const OWN: LogId = LogId(1);
const LOST: LogId = LogId(0xab);
const NEW: LogId = LogId(0xcd);
const DAY: u64 = 86_400;

const IDLE: JournalRole = JournalRole::Local {
    is_accepting: false,
    is_idle: true,
};
const BUSY: JournalRole = JournalRole::Local {
    is_accepting: true,
    is_idle: false,
};
const ACCEPTING: JournalRole = JournalRole::Stored {
    is_accepting: true,
    is_withdrawn: false,
};
const RELEASED: JournalRole = JournalRole::Stored {
    is_accepting: false,
    is_withdrawn: true,
};

/// The owner of the Destination `billing`, to which the journal `OWN` always answers.
struct Owner {
    paced: PacedDestination,
    destination: Destination,
    ingestor: Option<Ingestor>,
    gateways: Gateways,
    start: Instant,
    seconds: u64,
}

fn queue() -> QueueId {
    IngestorUid("i/billing".into())
}

fn marks(floor: Millis, lanes: &[u16]) -> Marks {
    let by_lane = lanes.iter().map(|lane| (*lane, Millis(5))).collect();
    Marks { floor, by_lane }
}

impl Owner {
    fn new() -> Self {
        let entry = json!({ "name": "billing", "key": "body.id", "ordered": true });
        let ingestor = json!({
            "metadata": { "name": "hook", "uid": "i" },
            "spec": { "source": { "webhook": { "auth": [{ "none": {} }] } }, "output": { "destinations": [entry] } },
        });
        let destination = json!({ "metadata": { "name": "billing", "uid": "d" }, "spec": { "http": { "url": "https://a.test" } } });
        let start = SystemClock.instant();
        let mut owner = Self {
            paced: PacedDestination::new(IngestorUid("d".into()), start),
            destination: serde_json::from_value(destination).unwrap(),
            ingestor: Some(serde_json::from_value(ingestor).unwrap()),
            gateways: Gateways::default(),
            start,
            seconds: 0,
        };
        owner.set(OWN, "gw-0", JournalRole::Only, JournalLink::Reachable);
        owner
    }

    /// Returns an owner to which `LOST` has reported these marks, and has then left.
    fn after(name: &str, role: JournalRole, last: Marks) -> Self {
        let mut owner = Self::new();
        owner.set(LOST, name, role, JournalLink::Reachable);
        owner.pass(1);
        owner.report(LOST, last);
        assert!(owner.pass(1).is_some());
        owner.set(LOST, name, role, JournalLink::Left);
        owner
    }

    fn after_crash() -> Self {
        Self::after("gw-1", JournalRole::Only, marks(Millis(1_000), &[]))
    }

    /// Returns the next owner, which has only the status, and has never reached any journal but `OWN`.
    fn successor(&mut self) -> Self {
        self.pass(0);
        let mut next = Self::new();
        (next.destination, next.ingestor) = (self.destination.clone(), self.ingestor.clone());
        (next.seconds, next.gateways.hearsay) = (self.seconds, self.gateways.hearsay.clone());
        let now = next.now();
        next.paced.order.load(&self.status(), now);
        next
    }

    fn now(&self) -> Now {
        let passed = Duration::from_secs(self.seconds);
        Now {
            instant: self.start + passed,
            wall: Millis(0).plus(passed),
        }
    }

    fn set(&mut self, log: LogId, name: &str, role: JournalRole, link: JournalLink) {
        self.gateways.journals.retain(|it| it.log != log);
        self.gateways.journals.push(KnownJournal {
            log,
            name: name.into(),
            role,
            link,
        });
    }

    fn entry(&mut self) -> &mut Forward {
        &mut self.ingestor.as_mut().unwrap().spec.output.destinations[0]
    }

    fn set_status(&mut self, status: Value) {
        self.ingestor.as_mut().unwrap().status = Some(serde_json::from_value(status).unwrap());
    }

    fn list(&mut self, name: &str) {
        self.set_status(
            json!({ "waiting": [{ "gateway": name, "log": LOST.to_string(), "events": 3 }] }),
        );
    }

    fn report(&mut self, log: LogId, marks: Marks) {
        let answer = PaceAnswer {
            marks: vec![(queue(), marks)],
            ..PaceAnswer::default()
        };
        self.paced.record(log, &answer, self.now());
    }

    fn update(&mut self) -> BTreeSet<String> {
        let ingestors = Vec::from_iter(self.ingestor.clone().map(Arc::new));
        let now = self.now();
        let notes =
            self.paced
                .order
                .update(&self.destination, &ingestors, &BTreeSet::new(), now.instant);
        self.paced.order.refresh(&self.gateways, now);
        notes
    }

    /// Lets time pass, and returns the bounds that `OWN` is told then.
    fn pass(&mut self, seconds: u64) -> Option<Bounds> {
        self.seconds += seconds;
        self.update();
        self.report(OWN, marks(self.now().wall, &[]));
        let now = self.now();
        match self.paced.subjects(OWN, &self.gateways, false, now).pop()? {
            Subject::Order(_, bounds) => bounds,
            Subject::Limit(_) => None,
        }
    }

    /// Returns whether, after this time, an event that `OWN` has just accepted may be sent.
    fn flows_after(&mut self, seconds: u64) -> bool {
        let bounds = self.pass(seconds);
        bounds.is_some_and(|it| it.of(7).at >= self.now().wall)
    }

    /// Writes the Events that are due, and returns their notes.
    fn report_releases(&mut self) -> Vec<String> {
        let now = self.now().instant;
        let due = self.paced.order.due_releases(now);
        due.iter().for_each(|it| self.paced.order.release(it, now));
        due.iter().map(|it| it.note()).collect()
    }

    fn status(&self) -> Vec<AwaitedJournal> {
        self.paced.order.to_status(self.now().instant)
    }

    fn named(&self) -> Vec<String> {
        let silent = self
            .status()
            .into_iter()
            .filter(AwaitedJournal::holds_events_up);
        silent.map(|it| it.gateway).collect()
    }

    fn abandon(&mut self) {
        let AwaitedJournal {
            gateway,
            silent_since,
            ..
        } = self.status().remove(0);
        let text = format!("{gateway}={}", silent_since.unwrap());
        self.destination
            .annotations_mut()
            .insert(api::destination::ABANDONED_ANNOTATION.into(), text);
    }
}

#[test]
fn a_silent_journal_is_awaited_without_limit_and_named_after_a_minute() {
    let mut owner = Owner::after_crash();
    assert!(!owner.flows_after(1) && owner.named().is_empty());
    assert!(!owner.flows_after(60));
    assert_eq!(owner.named(), ["gw-1"]);
    owner.gateways.journals.retain(|it| it.log != LOST);
    assert!(!owner.flows_after(30 * DAY) && owner.report_releases().is_empty());

    let mut next = owner.successor();
    assert!(!next.flows_after(1));
    assert_eq!(next.status(), owner.status());
    next.set(LOST, "gw-1", JournalRole::Only, JournalLink::Reachable);
    next.pass(0);
    next.report(LOST, marks(next.now().wall, &[]));
    assert!(next.flows_after(0) && next.named().is_empty());
}

#[test]
fn finds_the_mistake_of_forgetting_a_silent_journal() {
    assert!(plant(&[&Mistake::SilentJournalIsForgotten], || {
        Owner::after_crash().flows_after(1)
    }));
}

#[test]
fn wait_for_gateway_releases_only_after_its_event() {
    let mut owner = Owner::after_crash();
    owner.entry().wait_for_gateway = Some("5m".to_owned());
    assert!(!owner.flows_after(200));
    let mut owner = owner.successor();
    assert!(!owner.flows_after(98) && owner.report_releases().is_empty());
    assert!(!owner.flows_after(DAY));
    assert!(owner.report_releases()[0].starts_with("waitForGateway has passed"));
    assert!(owner.flows_after(0) && owner.named().is_empty());
    assert!(owner.report_releases().is_empty() && owner.successor().flows_after(1));
}

#[test]
fn a_journal_that_answers_while_its_event_is_written_is_not_given_up() {
    let mut owner = Owner::after_crash();
    owner.entry().wait_for_gateway = Some("5m".to_owned());
    owner.pass(DAY);
    let now = owner.now();
    let due = owner
        .paced
        .order
        .due_releases(now.instant)
        .pop_first()
        .unwrap();
    owner.report(LOST, marks(now.wall, &[7]));
    owner.paced.order.release(&due, now.instant);
    assert!(!owner.flows_after(0));
}

#[test]
fn abandon_releases_after_its_event_and_not_the_next_silence() {
    let mut owner = Owner::after_crash();
    owner.pass(600);
    owner.abandon();
    assert!(!owner.flows_after(1));
    assert!(owner.report_releases()[0].contains("abandon"));
    assert!(owner.flows_after(1));

    owner.set(LOST, "gw-1", JournalRole::Only, JournalLink::Reachable);
    owner.pass(1);
    owner.report(LOST, marks(owner.now().wall, &[]));
    owner.set(LOST, "gw-1", JournalRole::Only, JournalLink::Left);
    assert!(!owner.flows_after(DAY) && owner.report_releases().is_empty());
}

#[test]
fn a_listed_journal_is_awaited_until_its_ingestor_calls_it_abandoned() {
    let mut owner = Owner::new();
    owner.list("gw-1");
    assert!(!owner.flows_after(1) && !owner.flows_after(DAY));
    let journal = json!({ "log": LOST.to_string(), "counters": api::ingestor::Counters::default(), "abandoned": true });
    owner.set_status(json!({ "journals": [journal] }));
    assert!(!owner.flows_after(1));
    assert_eq!(owner.report_releases().len(), 1);
    assert!(owner.flows_after(0));
}

#[test]
fn a_stopped_gateway_holds_up_only_its_lanes_also_for_the_next_owner() {
    for lanes in [&[][..], &[3, 1_000]] {
        let mut owner = Owner::after("gw-1-local", BUSY, marks(Marks::FINAL_FLOOR, lanes));
        let next = owner.successor();
        for mut owner in [owner, next] {
            assert!(owner.flows_after(DAY));
            let held = owner.pass(0).unwrap().by_lane.into_keys();
            assert_eq!(held.collect::<Vec<_>>(), lanes);
            assert_eq!(owner.named().len(), usize::from(!lanes.is_empty()));
        }
    }
}

#[test]
fn an_idle_journal_is_awaited_only_while_its_gateway_has_it() {
    for (name, role) in [("gw-1-local", IDLE), ("gw-1", JournalRole::LeftEmpty)] {
        let mut owner = Owner::after(name, role, marks(Millis(1_000), &[]));
        owner.set(LOST, name, role, JournalLink::Unreachable);
        assert_eq!(owner.flows_after(1), role == JournalRole::LeftEmpty);
        assert!(owner.successor().flows_after(1));
        owner.set(LOST, name, role, JournalLink::Left);
        assert!(owner.flows_after(1));
    }
    assert!(!Owner::after("gw-1-local", BUSY, marks(Millis(1_000), &[])).flows_after(DAY));
}

/// Returns whether events flow after the journal `name` has gone, and its gateway has come back with another.
fn flows_after_replacement(name: &str, role: JournalRole, is_listed: bool) -> [bool; 2] {
    let mut owner = Owner::after(name, role, marks(Millis(1_000), &[]));
    if is_listed {
        owner.list(name);
    }
    let next = owner.successor();
    [owner, next].map(|mut owner| {
        owner.set(NEW, name, role, JournalLink::Reachable);
        owner.pass(1);
        owner.report(NEW, marks(owner.now().wall, &[]));
        owner.flows_after(0)
    })
}

#[test]
fn a_replaced_journal_holds_order_up_only_with_listed_events_and_no_second_copies() {
    assert_eq!(flows_after_replacement("gw-1-local", BUSY, true), [true; 2]);
    assert_eq!(
        flows_after_replacement("gw-1", JournalRole::Only, false),
        [true; 2]
    );
    assert_eq!(flows_after_replacement("gw-1", ACCEPTING, false), [true; 2]);
    assert_eq!(
        flows_after_replacement("gw-1", JournalRole::Only, true),
        [false; 2]
    );
}

#[test]
fn finds_the_mistake_of_awaiting_a_replaced_volume() {
    let flows = plant(&[&Mistake::ReplacedVolumeIsAwaited], || {
        flows_after_replacement("gw-1-local", BUSY, true)
    });
    assert_eq!(flows, [false; 2]);
}

#[test]
fn a_replaced_journal_that_had_events_is_given_up_with_an_event() {
    let mut owner = Owner::after("gw-1", JournalRole::Only, marks(Millis(1_000), &[3]));
    owner.set(NEW, "gw-1", JournalRole::Only, JournalLink::Reachable);
    owner.pass(1);
    owner.report(NEW, marks(owner.now().wall, &[]));
    assert!(!owner.flows_after(0));
    assert!(owner.report_releases()[0].contains("another journal"));
    assert!(owner.flows_after(0));
}

#[test]
fn neither_another_gateways_journal_nor_a_namesake_replaces_one() {
    let mut owner = Owner::after("gw-1-local", BUSY, marks(Millis(1_000), &[]));
    owner.set(OWN, "gw-0-local", BUSY, JournalLink::Reachable);
    assert!(!owner.flows_after(1));
    let mut owner = Owner::after("gw-0", JournalRole::Only, marks(Millis(1_000), &[]));
    assert!(!owner.flows_after(1) && !owner.successor().flows_after(1));
}

fn flows_while_others_name() -> [bool; 3] {
    let name: [fn(&mut remote::contacts::Hearsay); 3] = [
        |it| it.stored = ["gw-1".to_owned()].into(),
        |it| it.unheard = ["gw-1".to_owned()].into(),
        |it| it.served = [(NEW, "gw-1".to_owned())].into(),
    ];
    name.map(|name| {
        let mut owner = Owner::new();
        name(&mut owner.gateways.hearsay);
        let flows = owner.flows_after(1) || owner.flows_after(DAY);
        assert!(flows || owner.named() == ["gw-1"]);
        flows
    })
}

#[test]
fn nothing_passes_while_gateways_name_what_the_core_does_not_reach() {
    assert_eq!(flows_while_others_name(), [false; 3]);
    let flows = plant(&[&Mistake::NamedJournalIsIgnored], flows_while_others_name);
    assert_eq!(flows, [true, true, false]);
}

#[test]
fn an_abandoned_journal_stays_given_up_while_gateways_name_it() {
    let mut owner = Owner::new();
    owner.gateways.hearsay.stored.insert("gw-1".to_owned());
    owner.pass(1);
    owner.pass(600);
    owner.abandon();
    let next = owner.successor();
    for mut owner in [owner, next] {
        owner.pass(1);
        assert_eq!(owner.report_releases().len(), 1);
        assert!(owner.flows_after(DAY) && owner.named().is_empty());
    }
}

#[test]
fn a_stored_journal_is_awaited_until_no_gateway_has_it_in_its_store() {
    for (role, is_named, lanes, flows) in [
        (RELEASED, true, &[][..], false),
        (RELEASED, false, &[], true),
        (RELEASED, false, &[3], false),
        (ACCEPTING, false, &[], false),
    ] {
        let mut owner = Owner::after("gw-1", role, marks(Millis(1_000), lanes));
        assert!(!owner.flows_after(1));
        owner.gateways.hearsay.has_all_stored = true;
        owner
            .gateways
            .hearsay
            .stored
            .extend(is_named.then(|| "gw-1".to_owned()));
        assert_eq!(owner.flows_after(1), flows, "{role:?} {is_named} {lanes:?}");
    }
}

#[test]
fn a_stored_journal_that_took_events_is_awaited_before_its_first_marks() {
    for (role, last) in [
        (ACCEPTING, ACCEPTING),
        (ACCEPTING, RELEASED),
        (RELEASED, RELEASED),
    ] {
        let mut owner = Owner::new();
        owner.gateways.hearsay.has_all_stored = true;
        owner.set(LOST, "gw-1", role, JournalLink::Unreachable);
        owner.pass(1);
        owner.set(LOST, "gw-1", last, JournalLink::Left);
        assert_eq!(owner.flows_after(1), role == RELEASED);
        assert_eq!(owner.flows_after(DAY), role == RELEASED);

        owner.set(LOST, "gw-1", RELEASED, JournalLink::Reachable);
        owner.pass(0);
        owner.report(LOST, marks(owner.now().wall, &[]));
        assert!(owner.flows_after(0));
    }
}

/// Returns a core that gets the Destination just after a stored journal has left, which no gateway names.
fn owner_after_unnamed_journal(role: JournalRole) -> Owner {
    let mut owner = Owner::new();
    owner.gateways.hearsay.has_all_stored = true;
    owner.gateways.recent.insert(LOST, "gw-1".to_owned());
    owner.set(LOST, "gw-1", role, JournalLink::Left);
    owner
}

#[test]
fn a_new_owner_awaits_a_stored_journal_that_has_just_fallen_silent() {
    let mut owner = owner_after_unnamed_journal(ACCEPTING);
    assert!(!owner.flows_after(1));
    owner.gateways.recent.clear();
    assert!(!owner.flows_after(DAY));
    assert_eq!(owner.named(), ["gw-1"]);

    owner.set(LOST, "gw-1", RELEASED, JournalLink::Reachable);
    owner.pass(0);
    owner.report(LOST, marks(owner.now().wall, &[]));
    assert!(owner.flows_after(0));
}

#[test]
fn finds_the_mistake_of_ignoring_a_journal_that_has_just_fallen_silent() {
    assert!(plant(&[&Mistake::JustSilencedJournalIsIgnored], || {
        owner_after_unnamed_journal(ACCEPTING).flows_after(1)
    }));
}

#[test]
fn a_new_owner_awaits_no_stored_journal_that_is_released_replaced_or_long_gone() {
    assert!(owner_after_unnamed_journal(RELEASED).flows_after(1));

    let mut replaced = owner_after_unnamed_journal(ACCEPTING);
    replaced.set(OWN, "gw-1", ACCEPTING, JournalLink::Reachable);
    assert!(replaced.flows_after(1));

    let mut late = owner_after_unnamed_journal(ACCEPTING);
    late.gateways.recent.clear();
    assert!(late.flows_after(1));
}

#[test]
fn a_journal_that_has_just_fallen_silent_is_given_up_only_once() {
    let mut owner = owner_after_unnamed_journal(ACCEPTING);
    owner.entry().wait_for_gateway = Some("1m".to_owned());
    assert!(!owner.flows_after(1) && !owner.flows_after(61));
    assert_eq!(owner.report_releases().len(), 1);
    assert!(owner.flows_after(1) && owner.flows_after(1));
    owner.gateways.recent.clear();
    assert!(owner.flows_after(DAY) && owner.flows_after(1));
    assert!(owner.report_releases().is_empty());
}

#[test]
fn a_recreated_ingestor_waits_for_the_journal_that_was_away() {
    let mut owner = Owner::after_crash();
    let ingestor = owner.ingestor.take();
    owner.pass(DAY);
    assert_eq!(
        Vec::from_iter(owner.status().into_iter().map(|it| it.gateway)),
        ["gw-1"]
    );
    assert!(owner.named().is_empty(), "no event waits for it");
    let mut next = owner.successor();
    next.ingestor = ingestor;
    assert!(!next.flows_after(1));
}

#[test]
fn a_journal_in_the_cores_process_is_not_remembered() {
    let mut owner = Owner::new();
    owner.set(OWN, "dev", JournalRole::Only, JournalLink::InProcess);
    assert!(owner.flows_after(1) && owner.status().is_empty());
}

#[test]
fn dead_letters_and_events_for_other_destinations_hold_nothing_up() {
    for (name, events, is_awaited) in [
        ("audit", 3, false),
        ("billing", 3, true),
        ("audit", 4, true),
    ] {
        let mut owner = Owner::new();
        let log = LOST.to_string();
        owner.set_status(json!({
            "waiting": [{ "gateway": "lost", "log": log, "events": events }],
            "journals": [{
                "log": log, "counters": api::ingestor::Counters::default(),
                "deadLetters": 2, "destinations": [{ "name": name, "backlog": 1 }],
            }],
        }));
        assert_eq!(owner.flows_after(1), !is_awaited);
    }
}

#[test]
fn a_backlog_is_busy_only_while_it_moves() {
    let mut owner = Owner::new();
    owner.update();
    for (second, lane, busy) in [(1, 5, 1), (2, 5, 1), (3, 5, 0), (9, 6, 1)] {
        owner.seconds = second;
        let now = owner.now();
        owner.report(OWN, marks(now.wall, &[lane]));
        assert_eq!(
            owner.paced.subjects(OWN, &owner.gateways, true, now).len(),
            busy
        );
        assert_eq!(
            owner.paced.subjects(OWN, &owner.gateways, false, now).len(),
            1
        );
    }
}

#[test]
fn removing_ordered_is_reported_only_with_a_backlog() {
    for lanes in [&[][..], &[7]] {
        let mut owner = Owner::new();
        owner.update();
        owner.report(OWN, marks(Millis(5), lanes));
        (owner.entry().ordered, owner.seconds) = (false, 60);
        assert_eq!(owner.update().len(), lanes.len());
    }
}

fn with_rate_limit() -> Owner {
    let mut owner = Owner::new();
    let limit = json!({ "rate": 100, "period": "1s", "concurrency": 4 });
    owner.destination.spec.http.as_mut().unwrap().rate_limit =
        serde_json::from_value(limit).unwrap();
    owner.paced.set_limit(&owner.destination);
    owner.set(LOST, "gw-1", JournalRole::Only, JournalLink::Reachable);
    owner.gateways.recent = [OWN, LOST].map(|log| (log, String::new())).into();
    owner.update();
    owner
}

#[test]
fn a_quiet_journal_gives_its_share_up_and_is_still_awaited_for_order() {
    let mut owner = with_rate_limit();
    for (gateway, requests_per_second, open_requests) in [(OWN, 2.0, 1), (LOST, 98.0, 3)] {
        let share = Share {
            requests_per_second,
            open_requests,
        };
        let usages = vec![(IngestorUid("d".into()), Usage { share, demand: 50 })];
        owner.paced.record(
            gateway,
            &PaceAnswer {
                usages,
                ..PaceAnswer::default()
            },
            owner.now(),
        );
    }
    owner.seconds = 1;
    let share_of = |owner: &mut Owner, gateway| {
        let now = owner.now();
        let subjects = owner.paced.subjects(gateway, &owner.gateways, false, now);
        let [Subject::Limit(Some(share)), Subject::Order(_, None)] = subjects[..] else {
            panic!("{subjects:?}")
        };
        (share.requests_per_second.round(), share.open_requests)
    };
    assert_eq!(share_of(&mut owner, OWN), (2.0, 1));
    owner.gateways.quiet.insert(LOST);
    assert_eq!(share_of(&mut owner, OWN), (100.0, 4));
    assert_eq!(share_of(&mut owner, LOST), (0.0, 0));
}

#[test]
fn a_former_owner_passes_only_marks_and_until_all_journals_have_a_later_one() {
    let mut owner = with_rate_limit();
    let own = Some((Holder("core-0#1".into()), Epoch(3)));
    owner.paced.note_owner(own.clone());
    assert_eq!(owner.paced.note_owner(None), own);
    owner.report(LOST, marks(Millis(0), &[]));
    assert!(owner.flows_after(0));
    let now = owner.now();
    assert_eq!(
        owner.paced.subjects(OWN, &owner.gateways, false, now).len(),
        1
    );
    owner.report(OWN, marks(now.wall, &[]));
    for gateway in [OWN, LOST] {
        assert!(owner.paced.awaits_successor() && owner.paced.coordinates_order(now.instant));
        owner.paced.record(gateway, &PaceAnswer::default(), now);
    }
    assert!(!owner.paced.awaits_successor() && !owner.paced.coordinates_order(now.instant));
}

impl Owner {
    /// Lets time pass in which `OWN` gives lapsed marks for `LOST`, with these lanes.
    fn report_lapsed(&mut self, seconds: u64, lanes: &[u16]) {
        self.seconds += seconds;
        let now = self.now();
        let answer = PaceAnswer {
            time: now.wall,
            lapsed: vec![LapsedMarks {
                log: LOST,
                marks: vec![(queue(), marks(now.wall, lanes))],
            }],
            ..PaceAnswer::default()
        };
        self.paced.record(OWN, &answer, now);
    }
}

#[test]
fn lapsed_marks_free_the_other_lanes_and_the_status_names_a_journal_that_holds_some() {
    for (lanes, is_named) in [(&[][..], false), (&[3], true)] {
        let mut owner = Owner::after("gw-1", RELEASED, marks(Millis(1_000), &[]));
        assert!(!owner.flows_after(10));
        owner.report_lapsed(60, lanes);
        assert!(owner.flows_after(0));
        assert_eq!(owner.pass(0).unwrap().of(3).at == Millis(5), is_named);
        assert_eq!(owner.named().len(), usize::from(is_named));
        assert!(!owner.flows_after(60));
        assert_eq!(owner.named(), ["gw-1"]);
    }
}

#[test]
fn lapsed_marks_count_neither_for_a_served_journal_nor_at_a_former_owner() {
    let mut owner = Owner::after("gw-1", RELEASED, marks(Millis(1_000), &[]));
    owner.set(LOST, "gw-1", ACCEPTING, JournalLink::Reachable);
    owner.pass(1);
    owner.report_lapsed(1, &[]);
    assert!(!owner.flows_after(0));

    owner.set(LOST, "gw-1", RELEASED, JournalLink::Left);
    owner.pass(1);
    owner.paced.note_owner(None);
    owner.report_lapsed(1, &[]);
    assert!(!owner.flows_after(0));
}
