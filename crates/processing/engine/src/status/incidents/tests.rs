use rand::{RngExt as _, SeedableRng as _, rngs::StdRng};
use serde_json::{Value, json};

use super::*;
use crate::status::{
    compute_status,
    tests::{ingestor, inputs},
};
use reports::facts::ForwardProblem;

/// An Ingestor with `failingAfter: 10m`, its gateway's queue, and what people were told.
struct Shop {
    ingestor: Ingestor,
    queue: ForwardState,
    can_notify: bool,
    now: Millis,
    notices: Vec<(String, Value)>,
}

fn problem(reason: &str, message: &str) -> ForwardProblem {
    ForwardProblem {
        reason: reason.to_owned(),
        message: message.to_owned(),
    }
}

impl Shop {
    fn new() -> Self {
        let output = json!({ "destinations": [{ "name": "billing" }] });
        Self {
            ingestor: ingestor(&json!({ "failingAfter": "10m", "output": output })),
            queue: ForwardState {
                name: "billing".to_owned(),
                queued: 100,
                ..ForwardState::default()
            },
            can_notify: true,
            now: Millis(0),
            notices: Vec::new(),
        }
    }

    fn fail(&mut self) {
        self.queue.backlog = 7;
        self.queue.behind_since = Some(self.now);
        self.queue.failure = Some(problem("ReceiverFails", "500: private"));
    }

    fn restart_gateway(&mut self) {
        (self.queue.behind_since, self.queue.failure) = (None, None);
    }

    fn recover(&mut self) {
        self.restart_gateway();
        self.queue.sent += std::mem::take(&mut self.queue.backlog);
    }

    fn give_up(&mut self, reason: &str) {
        self.queue.dead_lettered += 2;
        let message = format!("events became dead letters. {reason}: 422: private");
        self.queue.recent_problem = Some(problem("DeadLetters", &message));
        self.queue.last_letter_reason = Some(reason.to_owned());
        self.queue.letters.last_given_up_at = Some(self.now);
    }

    /// Lets ten seconds pass, and creates the due notices. Returns the status that the core would write then.
    fn reconcile(&mut self) -> IngestorStatus {
        self.now = self.now.plus(Duration::from_secs(10));
        let facts = IngestorState {
            destinations: vec![self.queue.clone()],
            ..IngestorState::default()
        };
        let mut status = compute_status(&inputs(&self.ingestor, Some(&facts)));
        let evidence = Evidence {
            facts: Some(&facts),
            journals: Vec::new(),
            is_complete: true,
            can_notify: self.can_notify,
            now: self.now,
        };
        update(&self.ingestor, &mut status, &evidence);
        for notice in notifications(&self.ingestor, &status, "eu", self.now) {
            assert!(!notice.1.to_string().contains("private"));
            if self.notices.iter().all(|it| it.0 != notice.0) {
                self.notices.push(notice);
            }
        }
        status
    }

    /// Returns all notices so far, with `(` for a beginning and `)` for an end.
    fn after(&mut self, minutes: u32) -> String {
        for _ in 0..minutes * 6 {
            self.ingestor.status = Some(self.reconcile());
        }
        let ends = self.notices.iter().map(|it| it.1["ended"] == true);
        ends.map(|ended| if ended { ')' } else { '(' }).collect()
    }
}

#[test]
fn an_outage_with_a_relapse_gives_one_pair() {
    let mut shop = Shop::new();
    shop.fail();
    assert_eq!(shop.after(10), "");
    assert_eq!(shop.after(1), "(");
    let details = json!({
        "summary": "github: the Destination billing has been behind since 1970-01-01T00:00:00Z (ReceiverFails), with 7 waiting events",
        "fingerprint": "eu/team/github/billing", "destination": "billing", "ingestor": "github",
        "reason": "ReceiverFails", "count": 7, "command": "zen-fabric check -n team",
    });
    assert_eq!(shop.notices[0].1["details"], details);
    shop.recover();
    shop.after(9);
    shop.fail();
    shop.after(1);
    shop.recover();
    assert_eq!(shop.after(10), "(");
    assert_eq!(shop.after(1), "()");
    assert!(stored(&shop.ingestor).is_empty());
}

#[test]
fn short_outages_and_pacing_give_no_notice() {
    let mut shop = Shop::new();
    for _ in 0..3 {
        shop.fail();
        shop.after(9);
        shop.recover();
        shop.after(1);
    }
    shop.queue.backlog = 7;
    for reason in ["RateLimited", "Paced", "Disabled"] {
        shop.queue.failure = Some(problem(reason, ""));
        assert_eq!(shop.after(20), "");
    }
}

#[test]
fn an_old_waiting_event_opens_an_incident_although_others_arrive() {
    let mut shop = Shop::new();
    shop.queue.failure = Some(problem("Paced", ""));
    (shop.queue.backlog, shop.queue.waiting_since) = (7, Some(shop.now));
    let minute = |shop: &mut Shop| {
        shop.queue.sent += 1;
        shop.after(1)
    };
    let notices: Vec<_> = (0..30).map(|_| minute(&mut shop)).collect();
    assert_eq!([&notices[9], &notices[10], &notices[29]], ["", "(", "("]);
    assert_eq!(shop.notices[0].1["details"]["reason"], "Paced");
    // Events still wait, but none for long.
    for _ in 0..11 {
        shop.queue.waiting_since = Some(shop.now);
        minute(&mut shop);
    }
    assert_eq!(shop.notices.len(), 2);
}

#[test]
fn a_suspension_ends_no_incident_and_lets_a_pending_one_count_anew() {
    for (minutes, notices) in [(5, ""), (11, "(")] {
        let mut shop = Shop::new();
        shop.fail();
        shop.after(minutes);
        (shop.queue.failure, shop.queue.behind_since) = (Some(problem("Disabled", "")), None);
        assert_eq!(shop.after(30), notices);
        shop.fail();
        assert_eq!(shop.after(9), notices);
    }
}

#[test]
fn cancelled_events_open_no_incident() {
    let mut shop = Shop::new();
    shop.give_up("ReceiverRejected");
    assert_eq!(shop.after(12), "()");
    shop.queue.dead_lettered += 1;
    assert_eq!(shop.after(1), "()");
}

#[test]
fn a_restarted_gateway_neither_delays_nor_ends_an_incident() {
    let mut shop = Shop::new();
    shop.fail();
    shop.after(8);
    shop.restart_gateway();
    shop.after(1);
    shop.fail();
    assert_eq!(shop.after(2), "(");
    shop.restart_gateway();
    assert_eq!(shop.after(30), "(");
}

#[test]
fn dead_letters_open_an_incident_at_once_and_prolong_it() {
    for (reported, reason, verb) in [
        ("ReceiverRejected", "ReceiverRejected", "retry"),
        ("Expired", "Expired", "get events"),
        ("private", "DeadLetters", "get events"),
    ] {
        let mut shop = Shop::new();
        shop.give_up(reported);
        assert_eq!(shop.after(1), "(");
        let details = &shop.notices[0].1["details"];
        assert_eq!(details["reason"], reason);
        assert_eq!(details["count"], 2);
        let command = format!("zen-fabric {verb} --failed -n team --destination billing");
        assert_eq!(details["command"], command);
        shop.after(8);
        shop.give_up(reported);
        assert_eq!(shop.after(10), "(");
        assert_eq!(shop.after(1), "()");
    }
}

#[test]
fn earlier_dead_letters_give_no_notice() {
    let mut shop = Shop::new();
    shop.queue.dead_lettered = 5;
    assert_eq!(shop.after(1), "", "the entry was added again");
    let field = shop.ingestor.spec.failing_after.take();
    shop.give_up("ReceiverRejected");
    shop.after(1);
    shop.ingestor.spec.failing_after = field;
    assert_eq!(shop.after(1), "");
}

#[test]
fn removing_the_field_or_the_entry_ends_the_incident() {
    let mut shop = Shop::new();
    shop.fail();
    shop.after(11);
    let field = shop.ingestor.spec.failing_after.take();
    assert_eq!(shop.after(1), "()");
    assert!(shop.notices[1].1.to_string().contains("aren't watched"));
    shop.ingestor.spec.failing_after = field;
    assert_eq!(shop.after(1), "()(");
    shop.ingestor.spec.output.destinations.clear();
    assert_eq!(shop.after(1), "()()");
}

#[test]
fn notices_that_wait_are_not_lost() {
    let mut shop = Shop::new();
    shop.can_notify = false;
    shop.give_up("ReceiverRejected");
    assert_eq!(shop.after(30), "");
    shop.can_notify = true;
    assert_eq!(shop.after(1), "(");
    shop.can_notify = false;
    shop.after(30);
    shop.give_up("ReceiverRejected");
    assert_eq!(shop.after(1), "(");
    shop.can_notify = true;
    assert_eq!(shop.after(1), "()(");
}

#[test]
fn a_core_that_cannot_write_the_status_reports_nothing() {
    let mut shop = Shop::new();
    shop.fail();
    for _ in 0..100 {
        shop.reconcile();
    }
    assert!(shop.notices.is_empty());
}

#[test]
fn crashes_leave_one_pair_for_each_outage() {
    let (mut shop, mut random) = (Shop::new(), StdRng::seed_from_u64(122));
    let changes: [fn(&mut Shop); 2] = [Shop::fail, Shop::recover];
    for change in changes.repeat(10) {
        change(&mut shop);
        for _ in 0..120 {
            let status = shop.reconcile();
            if random.random_bool(0.5) {
                shop.ingestor.status = Some(status);
            }
        }
    }
    assert_eq!(shop.after(0), "()".repeat(10));
}

#[test]
fn a_wait_behind_another_gateways_rate_limit_counts_from_its_end() {
    let mut shop = Shop::new();
    shop.queue.failure = Some(problem("RateLimited", ""));
    (shop.queue.backlog, shop.queue.waiting_since) = (7, Some(shop.now));
    assert_eq!(shop.after(30), "");
    shop.queue.failure = Some(problem("WaitingForTurn", ""));
    assert_eq!(shop.after(9), "");
    assert_eq!(shop.after(2), "(");
}
