//! Tests the files with the ids of finished events. Most rules come with a planted mistake, which they must find.

use std::{ops::Range, sync::Arc, time::Duration};

use base::{
    Event, IngestorUid, SpecDigest,
    disk::Disk as _,
    mistakes::Mistakes,
    testing::{
        clock::ManualClock,
        disk::{Faults, SimDisk},
        simulation::with_mistakes,
    },
};
use zen_fabric_journal::{
    AppendError, Appended,
    mistakes::Mistake::*,
    port::Log as _,
    testing::{
        events::{NOW, accepted, delivery_key, event},
        storage::{clock, power_fails_after},
    },
    wal::{Options, PurgeLimit, Wal},
};

use super::{Stepped, append_filtered_group, assert_holds, ids, options};

const SHORT_WINDOW: Duration = Duration::from_mins(1);

struct Machine {
    disk: SimDisk,
    clock: ManualClock,
    options: Options,
    journal: Stepped,
}

/// Every tenth event is another Ingestor's, and has a short window.
fn numbered(number: u64) -> Event {
    let mut key = delivery_key(number.to_string());
    let mut uid = ids()[0].clone();
    if number % 10 == 9 {
        key.window = SHORT_WINDOW;
        uid = IngestorUid("brief".into());
    }
    Event {
        event_id: format!("<{number}>").into(),
        key: Some(key),
        ..event(&uid, SpecDigest::of(&uid.0), vec![b'x'; 300])
    }
}

impl Machine {
    fn new(seed: u64) -> Self {
        Self::with(seed, options())
    }

    fn with(seed: u64, options: Options) -> Self {
        Self::open(SimDisk::new(seed).with_id_files(true), clock(), options)
    }

    fn open(disk: SimDisk, clock: ManualClock, options: Options) -> Self {
        let wal = Wal::open_manual(
            Arc::new(disk.clone()),
            options.clone(),
            Arc::new(clock.clone()),
            7,
        )
        .unwrap();
        let queues = wal.forward_queues();
        let journal = Stepped { wal, queues };
        for uid in [0, 9].map(|it| numbered(it).ingestor) {
            journal
                .drive(journal.wal.put_spec(&uid, Arc::clone(&uid.0)))
                .unwrap();
        }
        Self {
            disk,
            clock,
            options,
            journal,
        }
    }

    fn cut_power(self) -> Self {
        self.disk.set_faults(power_fails_after(0));
        drop(self.journal);
        self.disk.crash();
        Self::open(self.disk, self.clock, self.options)
    }

    fn append_finished(&self, event: &Event) -> Result<Appended, AppendError> {
        self.journal
            .drive(append_filtered_group(&self.journal.wal, &[], event))
    }

    fn file(&self, numbers: Range<u64>) {
        for number in numbers {
            accepted(self.append_finished(&numbered(number)));
        }
        assert!(self.purge());
    }

    fn purge(&self) -> bool {
        self.purge_to(PurgeLimit::Segment(self.journal.wal.newest_segment()))
    }

    fn purge_to(&self, limit: PurgeLimit) -> bool {
        (0..100).any(|_| {
            self.journal
                .drive(self.journal.wal.purge_step(limit))
                .is_done
        })
    }

    fn idle_for(&self, time: Duration) {
        self.clock.advance(time);
        for _ in 0..100 {
            self.journal.wal.step();
        }
    }

    fn recognizes(&self, number: u64) -> bool {
        let event = numbered(number);
        matches!(self.append_finished(&event), Ok(Appended::Replayed(it)) if it.event_id == event.event_id)
    }

    fn id_files(&self) -> Vec<String> {
        let names = self.disk.files().into_iter().map(|(name, _)| name);
        names.filter(|name| name.contains(".ids")).collect()
    }

    fn files_with(&self, number: u64) -> Vec<String> {
        let id = numbered(number).event_id;
        let has_id =
            |name: &String| String::from_utf8_lossy(&self.disk.contents(name)).contains(&*id);
        self.disk
            .files()
            .into_iter()
            .map(|(name, _)| name)
            .filter(has_id)
            .collect()
    }
}

#[test]
fn an_id_moves_once_and_leaves_with_its_file() {
    assert_holds(&[&IdsAreCopiedAgain], || {
        let machine = Machine::new(1);
        machine.file(0..9);
        let first = machine.files_with(0);
        machine.file(10..200);
        let has_stayed = machine.files_with(0) == first;
        machine.idle_for(Duration::from_hours(25));
        has_stayed && machine.id_files().is_empty()
    });
}

#[test]
fn filed_ids_survive_a_power_cut() {
    let mistakes: Mistakes = &[&IdsAreUnsynced, &OpensWithoutIdFiles];
    for mistake in mistakes.chunks(1) {
        assert_holds(mistake, || {
            let machine = Machine::new(1);
            machine.file(0..100);
            let machine = machine.cut_power();
            (0..100).all(|number| machine.recognizes(number))
        });
    }
}

#[test]
fn a_waiting_event_keeps_its_id_with_it() {
    assert_holds(&[&UnfinishedIdIsFiled], || {
        let machine = Machine::new(1);
        accepted(
            machine
                .journal
                .drive(machine.journal.wal.append(&numbered(0).into(), None)),
        );
        machine.file(1..9);
        let is_filed = machine.id_files().contains(&machine.files_with(0)[0]);
        !is_filed && machine.cut_power().journal.wal.stats().backlog == 1
    });
}

#[test]
fn ids_stay_in_segments_while_no_id_file_can_be_written() {
    assert_holds(&[&FailedIdWriteCountsAsScan], || {
        let machine = Machine::new(1);
        for number in 0..9 {
            accepted(machine.append_finished(&numbered(number)));
        }
        let machine = machine.cut_power();
        machine.disk.set_faults(Faults {
            create: 100,
            ..Faults::default()
        });
        machine.purge_to(PurgeLimit::Segment(1)) && (0..9).all(|number| machine.recognizes(number))
    });
}

#[test]
fn ids_beside_older_segments_are_not_trusted() {
    assert_holds(&[&StaleIdFileIsTrusted], || {
        let machine = Machine::new(1);
        let backup = machine.disk.fork();
        machine.file(0..9);
        for name in machine.id_files() {
            let file = backup.create(&name, 0).unwrap();
            file.write_at(0, &machine.disk.contents(&name)).unwrap();
        }
        !Machine::open(backup, clock(), options()).recognizes(5)
    });
}

#[test]
fn a_purge_leaves_no_byte_of_a_forgotten_id() {
    for is_by_age in [false, true] {
        assert_holds(&[&PurgeSkipsIdFiles], || {
            let machine = Machine::new(1);
            machine.file(0..20);
            machine.idle_for(SHORT_WINDOW);
            machine.journal.drive(machine.journal.wal.compact());
            assert_eq!(machine.journal.wal.oldest_segment_begun_at(), Some(NOW));
            assert!(if is_by_age {
                machine.purge_to(PurgeLimit::BegunBy(NOW))
            } else {
                machine.purge()
            });
            machine.files_with(9).is_empty() && machine.recognizes(8)
        });
    }
}

#[test]
fn a_power_cut_at_any_step_of_a_retirement_keeps_only_the_live_ids() {
    assert_holds(&[&IdFileGoesBeforeCopies], || {
        (0..40).all(|operations| {
            let machine = Machine::new(operations);
            machine.file(0..10);
            machine.idle_for(SHORT_WINDOW);
            machine.disk.set_faults(power_fails_after(operations));
            machine.purge();
            let machine = machine.cut_power();
            machine.idle_for(Duration::ZERO);
            machine.files_with(9).is_empty() && (0..9).all(|number| machine.recognizes(number))
        })
    });
}

#[test]
fn files_that_are_mostly_dead_are_retired_without_a_purge() {
    with_mistakes(&[], || {
        let machine = Machine::new(1);
        machine.file(0..200);
        let bytes = || {
            machine
                .id_files()
                .iter()
                .map(|it| machine.disk.contents(it).len())
                .sum::<usize>()
        };
        let before = bytes();
        machine
            .journal
            .drive(machine.journal.wal.forget(&ids()[0]))
            .unwrap();
        machine.idle_for(Duration::ZERO);
        assert!(bytes() < before / 3, "{} of {before}", bytes());
        assert!(
            (9..200)
                .step_by(10)
                .all(|number| machine.recognizes(number))
        );
    });
}

#[test]
fn damage_forgets_only_the_damaged_id() {
    let machine = Machine::new(1);
    machine.file(0..9);
    assert!(machine.disk.damage(&machine.id_files()[0], 150));
    let machine = machine.cut_power();
    assert!((0..9).all(|number| machine.recognizes(number) == (number > 0)));
}

#[test]
fn a_subscribers_ids_are_neither_filed_nor_evicted_nor_evict_others() {
    assert_holds(&[&SubscribersIdsAreEvicted], || {
        let machine = Machine::with(
            1,
            Options {
                keys: 4,
                keys_per_ingestor: 4,
                ..options()
            },
        );
        let spec = r#"{"ingestor":{"namespace":"team"},"isSubscriber":true}"#;
        machine
            .journal
            .drive(machine.journal.wal.put_spec(&ids()[0], spec.into()))
            .unwrap();
        machine.file(0..30);
        assert!(!machine.id_files().contains(&machine.files_with(28)[0]));
        (0..30).all(|number| machine.recognizes(number))
    });
}
