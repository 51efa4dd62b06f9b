//! Tests that a journal takes all events of a list or none, whatever happens in the middle of it.

use std::{collections::BTreeSet, ops::Range};

use base::{
    Group, assert_matches,
    testing::disk::{Faults, SimDisk},
};
use futures::FutureExt as _;
use zen_fabric_journal::{
    AppendError, Appended,
    mistakes::Mistake,
    port::{Endpoints as _, Log as _},
    testing::{events::accepted, storage::power_fails_after},
    wal::{COMMIT_SHARE_BYTES, Options},
};

use super::{Stepped, assert_holds, group, ids, options};

fn list(numbers: Range<u64>, bytes: usize) -> Vec<Group> {
    let groups = numbers.map(|n| group(n, bytes));
    Vec::from_iter(groups.map(|(copies, own)| Group::new(copies.to_vec(), own)))
}

/// Returns how many events the Ingestor and each of its queues have.
fn counts(journal: &Stepped) -> [u64; 3] {
    ids().map(|id| journal.wal.tally(&id).backlog)
}

/// Returns how many events a list of 20 leaves on disks with each of these faults, after a power cut.
fn counts_after(faults: impl Iterator<Item = Faults>) -> BTreeSet<[u64; 3]> {
    let mut found = BTreeSet::new();
    for (faults, seed) in faults.flat_map(|it| (0..8).map(move |seed| (it, seed))) {
        let disk = SimDisk::new(seed);
        let journal = Stepped::open(&disk, options());
        disk.set_faults(faults);
        let results = journal.drive(journal.wal.append_whole_list(&list(0..20, 100)));
        disk.set_faults(power_fails_after(0));
        drop(journal);
        disk.crash();
        let left = counts(&Stepped::open(&disk, options()));
        assert!(results[0].is_err() || left == [20; 3], "{left:?}");
        found.insert(left);
    }
    found
}

#[test]
fn a_crash_at_any_step_leaves_the_whole_list_or_nothing() {
    assert_holds(&[&Mistake::WholeListCanBeTorn], || {
        counts_after((0..12).map(power_fails_after)) == [[0; 3], [20; 3]].into()
    });
}

#[test]
fn a_failed_write_or_sync_leaves_the_whole_list_or_nothing() {
    let faults = [(40, 0), (0, 40), (30, 30)].map(|(write, sync)| Faults {
        write,
        sync,
        ..Faults::default()
    });
    assert_eq!(counts_after(faults.into_iter()), [[0; 3], [20; 3]].into());
}

#[test]
fn a_list_whose_end_would_be_refused_leaves_nothing() {
    let options = Options {
        share_bytes: 10_000,
        record_bytes: 5_000,
        ..options()
    };
    let journal = Stepped::open(&SimDisk::new(1), options);
    let append_with = |last: Vec<Group>| {
        let groups = [list(0..2, 100), last].concat();
        journal.drive(journal.wal.append_whole_list(&groups))
    };
    let beyond_share = append_with(list(2..3, 4_000));
    assert_matches!(beyond_share[..], [Err(AppendError::ShareFull)]);
    let too_large = append_with(list(2..3, 6_000));
    assert_matches!(too_large[..], [Err(AppendError::TooLarge { .. })]);
    let (copies, mut own) = group(2, 100);
    own.spec = base::SpecDigest::of("another spec");
    let without_spec = append_with(vec![Group::new(copies.to_vec(), own)]);
    assert_matches!(without_spec[..], [Err(AppendError::UnknownSpec(_))]);
    assert_eq!(counts(&journal), [0; 3]);
}

#[test]
fn a_list_adds_only_what_is_missing_and_needs_no_room_for_the_rest() {
    let options = Options {
        share_bytes: 20_000,
        ..options()
    };
    let journal = Stepped::open(&SimDisk::new(1), options);
    accepted(journal.append(0, 4_000));
    let under_way = journal.wal.append(&list(2..3, 100)[0], None);
    let groups = [list(0..1, 4_000), list(1..4, 100), list(3..4, 100)].concat();
    let results = journal.drive(journal.wal.append_whole_list(&groups));
    let is_new = |it: Result<Appended, _>| matches!(it.unwrap(), Appended::Accepted(_));
    let are_new = Vec::from_iter(results.into_iter().map(is_new));
    assert_eq!(are_new, [false, true, false, true, false]);
    accepted(journal.drive(under_way));
    assert_eq!(counts(&journal), [4; 3]);
}

#[test]
fn a_list_beyond_the_share_of_a_commit_is_still_one_commit() {
    let options = Options {
        segment_bytes: 1 << 20,
        total_bytes: 64 << 20,
        share_bytes: 32 << 20,
        ..options()
    };
    let journal = Stepped::open(&SimDisk::new(1), options);
    let groups = list(0..8, COMMIT_SHARE_BYTES / 16);
    let mut appending = journal.wal.append_whole_list(&groups);
    assert!((&mut appending).now_or_never().is_none());
    journal.wal.step();
    assert_eq!(counts(&journal), [8; 3]);
    assert_eq!(journal.drive(appending).len(), 8);
}
