//! Tests the journal's part of an erasure, and the purge that follows it.

use std::collections::BTreeSet;

use base::{
    Event, Letter, Origin, Position, assert_matches,
    testing::disk::{Faults, SimDisk},
};
use futures::FutureExt as _;
use zen_fabric_journal::{
    AppendError, Appended,
    port::{Letters as _, Log as _},
    testing::{
        events::{accepted, subscribe_all},
        storage::power_fails_after,
    },
    wal::{Options, PurgeLimit, compressed_bodies_in},
};

use super::{Stepped, append_filtered_group, group, ids, options};

const ADDRESS: &str = "ann@example.com";

/// The events with the address. Each waits for `audit`; for `billing`, the second is a dead letter.
const OF_ANN: [u64; 2] = [3, 8];
const FAILED: [u64; 2] = [8, 9];

fn open(disk: &SimDisk) -> Stepped {
    let letter_bytes = 1 << 20;
    Stepped::open(
        disk,
        Options {
            letter_bytes,
            ..options()
        },
    )
}

/// Fills several segments with twelve events.
fn filled(disk: &SimDisk) -> Stepped {
    filled_with(disk, ADDRESS, ADDRESS)
}

/// Ann's copies have `body`, and all else that may quote her has `quote`.
fn filled_with(disk: &SimDisk, body: &str, quote: &str) -> Stepped {
    let (journal, [_, billing, _]) = (open(disk), ids());
    // Only a claimed bucket lets the journal end the Ingestor's own records.
    let _core = journal.drive(subscribe_all(&*journal.wal));
    for number in 0..12 {
        let (mut copies, mut own) = group(number, 1_500);
        if OF_ANN.contains(&number) {
            for copy in &mut copies {
                copy.body = body.to_owned().into();
            }
            own.body = quote.to_owned().into();
        }
        accepted(journal.drive(append_filtered_group(&journal.wal, &copies, &own)));
    }
    for (number, position) in (0..).zip(journal.positions(&billing)) {
        if FAILED.contains(&number) {
            let letter = Letter {
                index: 0,
                reason: "ReceiverRefused".into(),
                message: if number == 8 { quote } else { "422" }.into(),
            };
            let giving_up = journal.queues.give_up(&billing, position, letter);
            assert_eq!(journal.drive(giving_up), Ok(true));
        }
    }
    journal
}

fn is_of_ann(event_id: &str) -> bool {
    OF_ANN.contains(&event_id.parse().unwrap())
}

fn letter_ids(journal: &Stepped) -> Vec<String> {
    let letters = journal.drive(journal.wal.letters(None, 100));
    letters.iter().map(|it| it.event_id.to_string()).collect()
}

/// Does what the routes `erase` and `purge` do. `None`: the disk has failed.
fn erase_and_purge(journal: &Stepped) -> Option<()> {
    let log = journal.queues.erasure();
    for queue in &ids()[1..] {
        let positions = journal.positions(queue);
        let copies = journal.drive(journal.queues.read(queue, &positions)).ok()?;
        let all = positions.into_iter().zip(copies);
        let chosen =
            all.filter(|(_, it)| it.as_ref().is_some_and(|it| is_of_ann(&it.event.event_id)));
        let chosen: Vec<Position> = chosen.map(|(position, _)| position).collect();
        journal.drive(log.discard_copies(queue, &chosen)).ok()?;
    }
    let letters = journal.drive(journal.wal.letters(None, 100));
    let chosen = letters.iter().filter(|it| is_of_ann(&it.event_id));
    let chosen: Vec<_> = chosen.map(|it| it.id.record.position).collect();
    journal.drive(log.empty_letters(&chosen)).ok()?;
    let limit = PurgeLimit::Segment(journal.wal.newest_segment());
    (0..50).find(|_| journal.drive(journal.wal.purge_step(limit)).is_done)?;
    Some(())
}

fn contents(disk: &SimDisk) -> impl Iterator<Item = Vec<u8>> {
    let files = disk.files().into_iter();
    files.map(|(name, _)| disk.contents(&name))
}

fn is_address_in(bytes: impl AsRef<[u8]>) -> bool {
    String::from_utf8_lossy(bytes.as_ref()).contains(ADDRESS)
}

fn count_compressed_addresses(disk: &SimDisk) -> usize {
    let bodies = contents(disk).flat_map(|it| compressed_bodies_in(&it));
    bodies.filter(|it| is_address_in(it)).count()
}

fn has_address(disk: &SimDisk) -> bool {
    contents(disk).any(is_address_in) || count_compressed_addresses(disk) > 0
}

#[track_caller]
fn assert_others_are_whole(journal: &Stepped) {
    let [_, billing, audit] = ids();
    for (queue, gone) in [(billing, &[3, 8, 9][..]), (audit, &OF_ANN)] {
        let expected: BTreeSet<_> = (0..12).filter(|it| !gone.contains(it)).collect();
        let waiting = journal.numbers(&queue, &journal.positions(&queue));
        assert!(expected.is_subset(&waiting), "{queue} has {waiting:?}");
    }
    assert!(letter_ids(journal).contains(&"9".to_owned()));
    assert_eq!(journal.wal.stats().damaged, 0);
    assert_matches!(journal.append_filtered(0, 1_500), Ok(Appended::Replayed(_)));
}

#[test]
fn a_power_cut_at_any_write_loses_no_other_event_and_a_repeat_leaves_no_byte() {
    for seed in 0..4 {
        for operations in 0.. {
            let disk = SimDisk::new(1_000 * seed + operations);
            let journal = filled(&disk);
            assert!(has_address(&disk) && journal.wal.stats().segments > 2);
            disk.set_faults(power_fails_after(operations));
            let was_complete = erase_and_purge(&journal).is_some() && !disk.is_down();
            drop(journal);
            disk.crash();
            assert!(!was_complete || !has_address(&disk));

            let journal = open(&disk);
            assert_others_are_whole(&journal);
            erase_and_purge(&journal).unwrap();
            drop(journal);
            disk.crash();
            assert!(!has_address(&disk), "cut after {operations}");
            let journal = open(&disk);
            assert_others_are_whole(&journal);
            assert_eq!(letter_ids(&journal), ["9"]);
            if was_complete {
                assert!(operations > 20, "only {operations} cuts were tried");
                break;
            }
        }
    }
}

#[test]
fn an_address_that_only_compressed_bodies_have_goes_too() {
    // LZ4 replaces the second domain by a reference.
    let body = format!("bob@example.com {ADDRESS} {}", ".".repeat(3_000));
    let disk = SimDisk::new(1).with_compressed_bodies(true);
    let journal = filled_with(&disk, &body, "nobody");
    assert!(!contents(&disk).any(is_address_in));
    // Two events have two copies each, and one of those is also in a dead letter.
    assert!(count_compressed_addresses(&disk) >= 5);

    erase_and_purge(&journal).unwrap();
    assert!(!has_address(&disk));
    drop(journal);
    disk.crash();
    assert!(!has_address(&disk));
    assert_others_are_whole(&open(&disk));
}

#[test]
fn one_bad_read_during_a_purge_loses_nothing() {
    let disk = SimDisk::new(1);
    let journal = filled(&disk);
    disk.set_faults(Faults {
        blank: 1,
        ..Faults::default()
    });
    let limit = PurgeLimit::Segment(journal.wal.newest_segment());
    assert!((0..50).any(|_| journal.drive(journal.wal.purge_step(limit)).is_done));
    assert_others_are_whole(&journal);
}

#[test]
fn a_replay_waits_for_an_erasure_and_then_brings_nothing_back() {
    let journal = filled(&SimDisk::new(1));
    let id = journal.drive(journal.wal.letters(None, 1))[0].id;
    let letter = journal.drive(journal.wal.letter(id)).unwrap();
    let origin = Origin::Replay { letter: id };
    let log = journal.queues.erasure();

    // These specs name no namespace.
    let alone = journal.drive(log.lock(""));
    let mut replay = journal.wal.replay(
        Event {
            origin,
            ..letter.event
        },
        true,
    );
    assert!((&mut replay).now_or_never().is_none());
    journal
        .drive(log.empty_letters(&[id.record.position]))
        .unwrap();
    drop(alone);
    assert_eq!(journal.drive(replay), Err(AppendError::AlreadyReplayed));
}
