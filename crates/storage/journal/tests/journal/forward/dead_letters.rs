//! Tests that namespaces share the room for dead letters, and that discarded ones stay away.

mod keeping;
mod links;

use std::time::Duration;

use base::{
    letter_kind::{NO_ROOM_FOR_FINDING, NOT_SHARED},
    testing::clock::ManualClock,
};
use serde_json::json;
use zen_fabric_journal::{
    EventOutcome, ItemCounts, OutcomeKind, Subscription,
    forward::LetterCounts,
    port::{Endpoints as _, Letters as _, Log as _},
};

use super::*;

/// Room for 20 dead letters of [`BODY_BYTES`].
const LETTER_BYTES: u64 = 24_000;
const BODY_BYTES: usize = 1_000;

/// A journal in which the Ingestor of each namespace has the namespace's name as its UID.
struct Teams {
    journal: Stepped,
    core: Arc<dyn Subscription>,
    disk: SimDisk,
    clock: Arc<ManualClock>,
    options: Options,
}

fn id(text: &str) -> IngestorUid {
    IngestorUid(text.into())
}

fn spec_of(id: &IngestorUid) -> Arc<str> {
    let namespace = id.0.split('/').next();
    json!({ "ingestor": { "namespace": namespace }, "id": id })
        .to_string()
        .into()
}

impl Teams {
    fn new() -> Self {
        Self::with(options())
    }

    fn with(options: Options) -> Self {
        let options = Options {
            letter_bytes: LETTER_BYTES,
            ..options
        };
        Self::open(SimDisk::new(1), Arc::new(clock()), options)
    }

    fn open(disk: SimDisk, clock: Arc<ManualClock>, options: Options) -> Self {
        let wal = Wal::open_manual(
            Arc::new(disk.clone()),
            options.clone(),
            Arc::<ManualClock>::clone(&clock),
            7,
        )
        .unwrap();
        let journal = Stepped {
            queues: wal.forward_queues(),
            wal,
        };
        let core = journal.drive(subscribe_all(&*journal.wal));
        Self {
            journal,
            core,
            disk,
            clock,
            options,
        }
    }

    fn restart(self) -> Self {
        let Self {
            journal,
            core,
            disk,
            clock,
            options,
        } = self;
        journal.drive(journal.queues.save_letter_counts()).unwrap();
        drop((core, journal));
        Self::open(disk, clock, options)
    }

    fn append(&self, queue: &IngestorUid) -> Position {
        let wal = &self.journal.wal;
        let spec = self
            .journal
            .drive(wal.put_spec(queue, spec_of(queue)))
            .unwrap();
        let event = event(queue, spec, vec![b'x'; BODY_BYTES]);
        accepted(self.journal.drive(wal.append(&event.into(), None))).position
    }

    fn fail(&self, queue: &str, count: usize) -> usize {
        self.fail_as("Why", queue, count)
    }

    /// Makes dead letters that lie in the pool: of removed subscribers in a queue, and otherwise of findings.
    fn pool(&self, queue: &str, count: usize) -> usize {
        let is_queue = queue.contains('/');
        self.fail_as(
            if is_queue {
                NOT_SHARED
            } else {
                NO_ROOM_FOR_FINDING
            },
            queue,
            count,
        )
    }

    /// Makes dead letters in an Ingestor or a forward queue, and returns how many were stored.
    fn fail_as(&self, reason: &str, queue: &str, count: usize) -> usize {
        let queue = id(queue);
        let fail_one = |_: &usize| {
            let letter = Letter {
                index: 0,
                reason: reason.into(),
                message: "so".into(),
            };
            let position = self.append(&queue);
            if queue.split_forward_queue().is_some() {
                return self
                    .journal
                    .drive(self.journal.queues.give_up(&queue, position, letter))
                    .unwrap();
            }
            let outcome = EventOutcome {
                position,
                end: OutcomeKind::DeadLettered,
                items: ItemCounts {
                    dead_lettered: 1,
                    ..ItemCounts::default()
                },
                letters: vec![letter],
                observation: None,
            };
            self.journal
                .drive(self.core.commit(&queue, vec![outcome]))
                .unwrap();
            true
        };
        (0..count).filter(fail_one).count()
    }

    fn counts(&self, queue: &str) -> LetterCounts {
        let mut all = self.journal.queues.letter_counts().into_iter();
        all.find(|(other, _)| *other == id(queue))
            .unwrap_or_else(|| (id(queue), LetterCounts::default()))
            .1
    }

    /// Returns the number of dead letters that a queue has, and that were evicted from it.
    fn kept_and_evicted(&self, queue: &str) -> (u64, u64) {
        let counts = self.counts(queue);
        (
            counts.unreplayed,
            counts.evicted.map_or(0, |evicted| evicted.count),
        )
    }
}

#[test]
fn a_flood_evicts_only_its_own_namespace_and_each_eviction_counts_once() {
    let mut teams = Teams::new();
    assert_eq!(teams.pool("shop/billing", 5), 5);
    teams.pool("quiet", 3);
    teams.pool("flood", 100);
    for _ in 0..2 {
        assert_eq!(teams.kept_and_evicted("shop/billing"), (5, 0));
        assert_eq!(teams.kept_and_evicted("quiet"), (3, 0));
        let (kept, evicted) = teams.kept_and_evicted("flood");
        assert!(
            kept > 5 && evicted > 80 && kept + evicted == 100,
            "{kept} and {evicted}"
        );
        teams = teams.restart();
    }
    assert_eq!(teams.pool("late/billing", 2), 2, "the flood makes room");
    assert_eq!(teams.kept_and_evicted("quiet"), (3, 0));
}

#[test]
fn shared_dead_letters_count_when_the_largest_namespace_is_chosen() {
    let teams = Teams::new();
    assert_eq!(teams.pool("shop/billing", 9), 9);
    teams.pool("quiet", 8);
    teams.pool("shop", 50);
    assert_eq!(teams.kept_and_evicted("quiet"), (8, 0));
    assert_eq!(teams.kept_and_evicted("shop/billing"), (9, 0));

    let teams = Teams::new();
    teams.pool("shop", 50);
    assert_eq!(
        teams.pool("shop/billing", 5),
        5,
        "its own findings make room"
    );
}

#[test]
fn shared_events_of_a_namespace_take_half_of_the_room_that_is_left() {
    let teams = Teams::new();
    teams.pool("quiet", 1);
    let stored = ["a/one", "a/two", "b/one", "c/one"].map(|queue| teams.pool(queue, 30));
    assert_eq!(stored, [9, 0, 5, 2]);
    assert_eq!(teams.journal.wal.stats().letters_evicted, 0);
}

#[test]
fn discarded_events_count_as_dropped_and_their_dead_letters_stay_away() {
    let teams = Teams::new();
    let billing = id("shop/billing");
    teams.fail("shop/billing", 3);
    teams.fail("shop/audit", 1);
    teams.append(&billing);
    let up_to = teams.journal.queues.highest_position();
    teams.append(&billing);
    let discarded = teams
        .journal
        .drive(teams.journal.queues.discard(&billing, up_to))
        .unwrap();
    assert_eq!(
        (
            discarded.events,
            discarded.dead_letters,
            discarded.is_complete
        ),
        (1, 3, true)
    );
    teams.fail("shop/billing", 1);
    let teams = teams.restart();
    let tally = teams.journal.wal.tally(&billing);
    assert_eq!((tally.observed, tally.filtered, tally.backlog), (0, 1, 1));
    assert_tally_adds_up(&tally);
    assert_eq!(teams.counts("shop/billing").discarded.unwrap().count, 3);
    assert_eq!(
        [
            teams.counts("shop/billing").unreplayed,
            teams.counts("shop/audit").unreplayed
        ],
        [1, 1]
    );
}

#[test]
fn dead_letters_know_their_owner_long_after_it_is_deleted() {
    let teams = Teams::new();
    let (billing, busy) = (id("shop/billing"), id("busy/archive"));
    teams.fail("shop/billing", 1);
    teams
        .journal
        .drive(teams.journal.wal.forget(&id("shop")))
        .unwrap();
    teams.clock.advance(Duration::from_hours(24));
    for _ in 0..500 {
        let sent = [teams.append(&busy)];
        teams
            .journal
            .drive(teams.journal.queues.mark_sent(&busy, &sent))
            .unwrap();
    }
    let teams = teams.restart();
    assert_eq!(teams.journal.queues.spec(&billing), Some(spec_of(&billing)));
    teams.clock.advance(Duration::from_hours(30 * 24));
    let teams = teams.restart();
    assert_eq!(teams.journal.queues.spec(&billing), Some(spec_of(&billing)));
    teams.cancel_all("shop/billing");
    teams.pass_days(8);
    assert_eq!(teams.restart().journal.queues.spec(&billing), None);
}

#[test]
fn events_that_wait_under_an_earlier_spec_keep_their_owner_as_dead_letters() {
    let teams = Teams::new();
    let (journal, billing) = (&teams.journal, id("shop/billing"));
    let position = teams.append(&billing);
    let edited: Arc<str> = format!("{} ", spec_of(&billing)).into();
    journal
        .drive(journal.wal.put_spec(&billing, edited.clone()))
        .unwrap();
    journal.drive(journal.wal.forget(&id("shop"))).unwrap();
    let pass_an_hour = || {
        teams.clock.advance(Duration::from_hours(1));
        teams.append(&id("busy/archive"));
    };
    pass_an_hour();
    let letter = Letter {
        index: 0,
        reason: "DestinationGone".into(),
        message: String::new(),
    };
    assert!(
        journal
            .drive(journal.queues.give_up(&billing, position, letter))
            .unwrap()
    );
    pass_an_hour();
    assert_eq!(journal.queues.spec(&billing), Some(edited));
}

#[test]
fn discarding_only_dead_letters_keeps_waiting_events_and_their_later_dead_letters() {
    let teams = Teams::new();
    let (journal, billing) = (&teams.journal, id("shop/billing"));
    let waiting = [(); 3].map(|()| teams.append(&billing));
    teams.fail("shop/billing", 3);
    let counted_at = journal.queues.last_letter_at().unwrap();
    let give_up = |position| {
        teams.clock.advance(Duration::from_secs(1));
        let letter = Letter {
            index: 0,
            reason: "Why".into(),
            message: String::new(),
        };
        assert!(
            journal
                .drive(journal.queues.give_up(&billing, position, letter))
                .unwrap()
        );
    };
    give_up(waiting[0]);
    let discarded = journal
        .drive(journal.queues.discard_letters(&billing, counted_at))
        .unwrap();
    assert_eq!((discarded.events, discarded.dead_letters), (0, 3));
    give_up(waiting[1]);

    let teams = teams.restart();
    assert_eq!(teams.counts("shop/billing").unreplayed, 2);
    assert_eq!(teams.journal.positions(&billing), [waiting[2]]);
}

#[test]
fn a_dead_letter_shares_a_commit_with_another_namespaces_backlog() {
    let teams = Teams::new();
    let queues = ["bank/billing"; 6].into_iter().chain(["shop/billing"]);
    let waiting: Vec<_> = queues.map(|it| (id(it), teams.append(&id(it)))).collect();
    let give_up = async |(queue, position): &(IngestorUid, Position)| {
        let letter = Letter {
            index: 0,
            reason: "Why".into(),
            message: "so".into(),
        };
        let giving_up = teams.journal.queues.give_up(queue, *position, letter);
        assert!(giving_up.await.unwrap());
    };
    let mut all = futures::future::join_all(waiting.iter().map(give_up));
    assert!(futures::FutureExt::now_or_never(&mut all).is_none());
    teams.journal.wal.step();
    assert!(futures::FutureExt::now_or_never(&mut all).is_some());
}

#[test]
fn a_cancelled_dead_letter_stays_and_is_not_unhandled_after_a_restart() {
    let teams = Teams::new();
    teams.fail("shop/billing", 2);
    let (journal, queue) = (&teams.journal, id("shop/billing"));
    let first = journal.queues.unreplayed_letters(&[queue])[0].1;
    let cancel = |position| journal.drive(journal.queues.cancel_letter(position, "by ann"));
    assert!(cancel(first.record.position).unwrap());
    assert!(!cancel(Position(999)).unwrap());
    let check = |teams: &Teams| {
        let counts = teams.counts("shop/billing");
        assert_eq!((counts.unreplayed, counts.unhandled), (2, 1));
        let letter = teams
            .journal
            .drive(teams.journal.wal.letter(first))
            .unwrap();
        assert_eq!(&*letter.letter.reason, "Skipped");
        assert_eq!(
            letter.letter.message,
            "by ann. It had been given up as Why: so"
        );
        assert_eq!(letter.event.body.len(), BODY_BYTES);
    };
    check(&teams);
    check(&teams.restart());
}
