//! Tests the compaction of a whole journal, which a stored one gets before a checkpoint.

use std::collections::BTreeSet;

use base::{
    assert_matches,
    testing::disk::{Faults, SimDisk},
};
use zen_fabric_journal::{
    Appended,
    port::{Endpoints as _, Log as _},
    testing::{events::accepted, storage::power_fails_after},
    wal::Options,
};

use super::{Stepped, ids, options};

const BODY_BYTES: usize = 5_000;

fn large_segments() -> Options {
    Options {
        segment_bytes: 256 << 10,
        ..options()
    }
}

/// Returns a journal with ten events, of which only the last still waits.
fn mostly_sent(disk: &SimDisk) -> Stepped {
    let journal = Stepped::open(disk, large_segments());
    for number in 0..10 {
        accepted(journal.append_filtered(number, BODY_BYTES));
    }
    for queue in &ids()[1..] {
        let sent = &journal.positions(queue)[..9];
        (journal.drive(journal.queues.mark_sent(queue, sent))).unwrap();
    }
    journal
}

#[track_caller]
fn assert_nothing_is_lost(journal: &Stepped) {
    for queue in &ids()[1..] {
        let waiting = journal.numbers(queue, &journal.positions(queue));
        assert_eq!(waiting, BTreeSet::from([9]));
        assert_eq!(journal.wal.tally(queue).observed, 9);
    }
    assert_matches!(
        journal.append_filtered(0, BODY_BYTES),
        Ok(Appended::Replayed(_))
    );
}

#[test]
fn it_leaves_one_segment_without_the_bodies_of_sent_events() {
    let disk = SimDisk::new(1);
    let journal = mostly_sent(&disk);
    let body_bytes = || {
        let contents = disk
            .files()
            .into_iter()
            .map(|(name, _)| disk.contents(&name));
        contents.flatten().filter(|byte| *byte == b'x').count()
    };
    assert!(body_bytes() >= 20 * BODY_BYTES);
    journal.drive(journal.wal.compact());
    assert_eq!(journal.wal.stats().segments, 1);
    assert!(body_bytes() < 3 * BODY_BYTES);
    assert_nothing_is_lost(&journal);
}

#[test]
fn a_crash_at_any_step_loses_nothing() {
    for operations in 0..20 {
        let disk = SimDisk::new(operations);
        let journal = mostly_sent(&disk);
        disk.set_faults(power_fails_after(operations));
        journal.drive(journal.wal.compact());
        drop(journal);
        disk.crash();
        disk.set_faults(Faults::default());
        assert_nothing_is_lost(&Stepped::open(&disk, large_segments()));
    }
}
