//! Tests that the write which stores an event of an Ingestor that only forwards also ends the Ingestor's own record.

use base::{
    Bucket, assert_matches,
    testing::{
        disk::{Faults, SimDisk},
        seeded::Seeded,
    },
};
use futures::FutureExt as _;
use zen_fabric_journal::{
    Appended, OutcomeKind,
    port::{Endpoints as _, Log as _},
    subscriber,
    testing::{
        events::{accepted, assert_tally_adds_up, fetch_all, subscribe_all},
        storage::power_fails_after,
    },
};

use super::{Stepped, ids, options};

/// Returns how many of the Ingestor's own records were accepted, were filtered, and wait.
fn own_counts(journal: &Stepped) -> (u64, u64, u64) {
    let [own, ..] = ids();
    let tally = journal.wal.tally(&own);
    assert_tally_adds_up(&tally);
    (tally.requests, tally.filtered, tally.backlog)
}

#[test]
fn no_core_has_to_fetch_it_and_a_repeat_is_still_known() {
    let disk = SimDisk::new(1);
    let journal = Stepped::open(&disk, options());
    let [own, billing, _] = ids();
    let before_any_claim = accepted(journal.append_filtered(1, 10));
    let core = journal.drive(subscribe_all(&*journal.wal));
    accepted(journal.append_filtered(2, 10));
    assert!(core.ready().now_or_never().is_none());
    assert_eq!(journal.drive(fetch_all(&core, &own)), []);
    assert_eq!(own_counts(&journal), (2, 2, 0));
    drop((core, journal));

    let journal = Stepped::open(&disk, options());
    assert_eq!(own_counts(&journal), (2, 2, 0));
    assert_eq!(journal.positions(&billing).len(), 2);
    assert_matches!(journal.append_filtered(1, 10), Ok(Appended::Replayed(_)));
    let ended = journal.drive(journal.wal.ended(before_any_claim));
    assert_eq!(ended.map(|it| it.end), Some(OutcomeKind::Filtered));
}

#[test]
fn a_claim_that_is_written_first_leaves_it_to_the_new_owner() {
    let disk = SimDisk::new(1);
    let journal = Stepped::open(&disk, options());
    let [own, ..] = ids();
    let claims = subscriber::claims([Bucket::of(&own)]);
    let mut claiming = Box::pin(subscriber::subscribe(&*journal.wal, "core#1", claims));
    assert!((&mut claiming).now_or_never().is_none());
    accepted(journal.append_filtered(1, 10));
    assert_eq!(own_counts(&journal), (1, 0, 1));
    let core = journal.drive(claiming).unwrap();
    assert_eq!(journal.drive(core.ready()).unwrap(), [own]);
    drop((core, journal));
    assert_eq!(own_counts(&Stepped::open(&disk, options())), (1, 0, 1));
}

/// Small segments and sent copies make the journal trim. A record whose end is torn off waits for a core.
#[test]
fn each_is_counted_once_after_any_crash() {
    let mut waiting = 0;
    for seed in 0..300 {
        let (mut random, disk) = (Seeded::new(seed), SimDisk::new(seed));
        let [_, queues @ ..] = ids();
        let (mut next, bytes) = (0, usize::try_from(random.below(200)).unwrap());
        for _ in 0..3 {
            let journal = Stepped::open(&disk, options());
            disk.set_faults(power_fails_after(random.below(120)));
            while journal.append_filtered(next, bytes).is_ok() {
                next += 1;
                for queue in &queues {
                    let sent = journal.positions(queue);
                    drop(journal.drive(journal.queues.mark_sent(queue, &sent)));
                }
            }
            drop(journal);
            disk.crash();
            disk.set_faults(Faults::default());
        }
        let journal = Stepped::open(&disk, options());
        assert!(journal.append_filtered(next, bytes).is_ok(), "seed {seed}");
        let (accepted, _, backlog) = own_counts(&journal);
        assert_eq!(accepted, next + 1, "seed {seed}");
        waiting += backlog;
    }
    assert!(
        waiting > 0,
        "no crash has come between a record and its end"
    );
}
