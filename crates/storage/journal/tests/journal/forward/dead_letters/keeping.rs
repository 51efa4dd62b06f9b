//! Tests which dead letters stay, which give way, and that none keeps its own retry out.

use base::{
    Group, Origin,
    letter_kind::{EXPIRED, SUBSCRIBERS_WHEN_FAILED, WEEK, WHEN_FAILED, WHEN_INVALID},
};
use zen_fabric_journal::{
    AppendError,
    port::{Endpoints as _, Letters as _, Log as _},
};

use super::*;

const BILLING: &str = "shop/billing";

/// Takes some 85 events.
const SHARE_BYTES: u64 = 100_000;

fn small_share() -> Options {
    Options {
        share_bytes: SHARE_BYTES,
        ..options()
    }
}

impl Teams {
    /// Other events flow meanwhile, so that old segments are trimmed.
    pub(super) fn pass_days(&self, days: u32) {
        let busy = id("busy/archive");
        for _ in 0..days {
            self.clock.advance(Duration::from_hours(24));
            let sent: Vec<_> = (0..20).map(|_| self.append(&busy)).collect();
            self.journal
                .drive(self.journal.queues.mark_sent(&busy, &sent))
                .unwrap();
        }
    }

    pub(super) fn cancel_all(&self, queue: &str) {
        let queues = &self.journal.queues;
        for (_, letter) in queues.unreplayed_letters(&[id(queue)]) {
            let cancelling = queues.cancel_letter(letter.record.position, "by ann");
            assert!(self.journal.drive(cancelling).unwrap());
        }
    }

    /// Stores a copy as a sender's request does. With a reason, it is withheld.
    fn receive(&self, queue: &str, reason: Option<&str>) -> Result<Position, AppendError> {
        let (wal, queue) = (&self.journal.wal, id(queue));
        let spec = self
            .journal
            .drive(wal.put_spec(&queue, spec_of(&queue)))
            .unwrap();
        let copy = event(&queue, spec, vec![b'x'; BODY_BYTES]);
        let mut group = Group::new(Vec::new(), copy);
        group.withheld.extend(reason.map(|reason| {
            let letter = Letter {
                index: 0,
                reason: reason.into(),
                message: "so".into(),
            };
            (queue, letter)
        }));
        let appended = self.journal.drive(wal.append(&group, None))?;
        Ok(accepted(Ok(appended)).position)
    }

    /// Gives up new events until their sender is refused.
    fn fill_share(&self, queue: &str) -> u64 {
        let mut count = 0;
        while let Ok(position) = self.receive(queue, None) {
            assert!(self.give_up(queue, position));
            count += 1;
        }
        assert_eq!(self.receive(queue, None), Err(AppendError::ShareFull));
        count
    }

    fn give_up(&self, queue: &str, position: Position) -> bool {
        let letter = Letter {
            index: 0,
            reason: "ReceiverFailed".into(),
            message: "x".repeat(BODY_BYTES),
        };
        self.journal
            .drive(self.journal.queues.give_up(&id(queue), position, letter))
            .unwrap()
    }
}

#[test]
fn after_30_days_only_what_needs_no_decision_is_gone() {
    let mut teams = Teams::new();
    teams.fail("mapping", 3);
    teams.fail(BILLING, 3);
    teams.fail_as(SUBSCRIBERS_WHEN_FAILED, "shop/teams", 1);
    teams.receive("shop/careless", Some(WHEN_FAILED)).unwrap();
    teams.receive("shop/typo", Some(WHEN_INVALID)).unwrap();
    teams.fail_as(NOT_SHARED, "shop/away", 1);
    teams.fail_as(EXPIRED, "shop/commands", 1);
    teams.fail("shop/unwanted", 1);
    teams.cancel_all("shop/unwanted");
    teams.pass_days(30);
    for _ in 0..2 {
        for (queue, kept_and_lost) in [
            ("mapping", (3, 0)),
            (BILLING, (3, 0)),
            ("shop/teams", (1, 0)),
            ("shop/careless", (1, 0)),
            ("shop/typo", (1, 0)),
            ("shop/away", (0, 1)),
            ("shop/commands", (0, 0)),
            ("shop/unwanted", (0, 0)),
        ] {
            assert_eq!(teams.kept_and_evicted(queue), kept_and_lost, "{queue}");
        }
        teams = teams.restart();
    }
}

#[test]
fn an_age_that_the_user_sets_counts_as_a_loss_and_no_cancellation_prolongs_it() {
    let teams = Teams::with(Options {
        letter_age: 2 * WEEK,
        ..options()
    });
    teams.fail(BILLING, 2);
    teams.fail("shop/unwanted", 1);
    teams.pass_days(13);
    teams.cancel_all("shop/unwanted");
    assert_eq!(teams.kept_and_evicted(BILLING), (2, 0));
    teams.pass_days(2);
    let teams = teams.restart();
    assert_eq!(teams.kept_and_evicted(BILLING), (0, 2));
    assert_eq!(teams.kept_and_evicted("shop/unwanted"), (0, 0));
}

#[test]
fn the_cancellation_of_an_old_dead_letter_can_be_undone_for_a_week() {
    let teams = Teams::new();
    teams.fail(BILLING, 1);
    teams.pass_days(20);
    teams.cancel_all(BILLING);
    teams.pass_days(6);
    let teams = teams.restart();
    assert_eq!(teams.kept_and_evicted(BILLING), (1, 0));
    teams.pass_days(2);
    assert_eq!(teams.kept_and_evicted(BILLING), (0, 0));
}

#[test]
fn withheld_copies_never_wait_and_refuse_no_sender_and_evict_no_failed_event() {
    // The pool takes 19 of them, and the share 82.
    for (reason, kept) in [(WHEN_FAILED, 15..25), (WHEN_INVALID, 70..90)] {
        let mut teams = Teams::with(small_share());
        teams.fail(BILLING, 2);
        for _ in 0..300 {
            teams.receive(BILLING, Some(reason)).unwrap();
        }
        let (left, lost) = teams.kept_and_evicted(BILLING);
        assert!(
            kept.contains(&(left - 2)) && left + lost == 302,
            "{left} and {lost}"
        );
        for _ in 0..2 {
            teams = teams.restart();
            assert_eq!(teams.kept_and_evicted(BILLING), (left, lost));
            assert!(
                teams.counts(BILLING).share_bytes > 2_000,
                "the older ones stay"
            );
            let tally = teams.journal.wal.tally(&id(BILLING));
            assert_eq!(
                (tally.requests, tally.dead_lettered, tally.backlog),
                (302, 302, 0)
            );
            teams.pass_days(3);
        }
        for _ in 0..70 {
            teams.receive(BILLING, None).unwrap();
        }
    }
}

#[test]
fn a_share_that_is_full_of_dead_letters_takes_their_retries_and_cancellations() {
    let teams = Teams::with(small_share());
    let (journal, count) = (&teams.journal, teams.fill_share(BILLING));
    assert_eq!(teams.kept_and_evicted(BILLING), (count, 0));
    teams.receive("bank/billing", None).unwrap();
    for (_, id) in journal.queues.unreplayed_letters(&[id(BILLING)]) {
        let mut event = journal.drive(journal.wal.letter(id)).unwrap().event;
        event.origin = Origin::Replay { letter: id };
        journal.drive(journal.wal.replay(event, false)).unwrap();
    }
    assert_eq!(journal.wal.tally(&id(BILLING)).backlog, count);

    teams.fill_share("other/billing");
    teams.cancel_all("other/billing");
    teams.receive("other/billing", None).unwrap();
    assert_eq!(teams.counts("other/billing").evicted, None);
}

#[test]
fn retries_of_many_items_that_fail_again_jam_nothing() {
    let teams = Teams::with(small_share());
    let (journal, mapping) = (&teams.journal, id("mapping"));
    let end = |position, indexes: std::ops::Range<u32>| {
        let letter = |index| Letter {
            index,
            reason: "Why".into(),
            message: String::new(),
        };
        let outcome = EventOutcome {
            position,
            end: if indexes.is_empty() {
                OutcomeKind::Observed
            } else {
                OutcomeKind::DeadLettered
            },
            items: ItemCounts::default(),
            letters: indexes.map(letter).collect(),
            observation: None,
        };
        journal
            .drive(teams.core.commit(&mapping, vec![outcome]))
            .unwrap();
    };
    // Each retry stores the whole event, so all of them take three shares.
    let retry_what_fits = || -> Vec<Position> {
        let retry = |(_, id)| {
            let mut event = journal.drive(journal.wal.letter(id)).unwrap().event;
            event.origin = Origin::Replay { letter: id };
            Some(
                journal
                    .drive(journal.wal.replay(event, false))
                    .ok()?
                    .position,
            )
        };
        let letters = journal.queues.unreplayed_letters(&[id("mapping")]);
        letters.into_iter().map_while(retry).collect()
    };
    end(teams.append(&mapping), 0..250);
    let last_of_sender = teams.append(&mapping);
    for position in retry_what_fits().into_iter().chain([last_of_sender]) {
        end(position, 0..1);
    }
    assert!(journal.wal.share(&mapping).used > SHARE_BYTES * 3 / 2);
    // The mapping is mended.
    while teams.counts("mapping").unhandled > 0 {
        let retried = retry_what_fits();
        assert!(!retried.is_empty());
        retried.into_iter().for_each(|position| end(position, 0..0));
    }
    assert_eq!(journal.wal.tally(&mapping).observed, 251);
}

#[test]
fn events_stay_queued_where_their_dead_letters_would_outgrow_the_share() {
    let teams = Teams::with(small_share());
    let waiting: Vec<_> = std::iter::from_fn(|| teams.receive(BILLING, None).ok()).collect();
    let stored = waiting
        .iter()
        .filter(|it| teams.give_up(BILLING, **it))
        .count();
    assert!((10..waiting.len()).contains(&stored), "{stored}");
    assert!(teams.journal.wal.share(&id(BILLING)).used < SHARE_BYTES * 13 / 10);
    teams.cancel_all(BILLING);
    assert!(teams.give_up(BILLING, waiting[stored]));
}

#[test]
fn a_queue_that_drops_its_oldest_begins_with_its_dead_letters() {
    let teams = Teams::with(small_share());
    teams.fail(BILLING, 30);
    for _ in 0..30 {
        teams.receive(BILLING, None).unwrap();
    }
    let (queues, parts) = (&teams.journal.queues, std::num::NonZeroUsize::MIN);
    assert!(queues.exceeds_part(&id(BILLING), parts));
    assert_eq!(
        teams.journal.drive(queues.drop_oldest(&id(BILLING), parts)),
        Ok(0)
    );
    assert!(!queues.exceeds_part(&id(BILLING), parts));
    let (kept, lost) = teams.kept_and_evicted(BILLING);
    assert!(
        kept > 0 && lost > 0 && kept + lost == 30,
        "{kept} and {lost}"
    );
}
