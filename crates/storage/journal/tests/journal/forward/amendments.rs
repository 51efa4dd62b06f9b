//! Tests that a waiting event can get other headers, whatever else happens to it in the same commit.

use futures::future::{join, join_all};

use super::*;
use zen_fabric_journal::port::{Endpoints as _, Letters as _};

const EVENTS: u64 = 12;

fn queue() -> IngestorUid {
    ids()[1].clone()
}

fn filled(disk: &SimDisk) -> (Stepped, Vec<Position>) {
    let journal = Stepped::open(disk, options());
    for number in 0..EVENTS {
        accepted(journal.append(number, 1_000));
    }
    let positions = journal.positions(&queue());
    (journal, positions)
}

fn reopened(disk: &SimDisk) -> Stepped {
    let disk = disk.fork();
    disk.crash();
    Stepped::open(&disk, options())
}

async fn amend(
    journal: &Stepped,
    number: u64,
    position: Position,
    names: &str,
) -> Result<(), AppendError> {
    let ([mut event, _], _) = group(number, 1_000);
    event.headers = event.headers.with([("names", names)]);
    let log = journal.queues.fan_out();
    log.amend(position, event).await
}

fn names_in(event: &Event) -> String {
    event.headers.value("names").unwrap_or_default().to_owned()
}

fn all_names(journal: &Stepped) -> Vec<String> {
    let positions = journal.positions(&queue());
    let events = journal
        .drive(journal.queues.read(&queue(), &positions))
        .unwrap();
    events
        .iter()
        .flatten()
        .map(|it| names_in(&it.event))
        .collect()
}

#[test]
fn a_power_cut_at_any_write_leaves_each_event_once_with_old_or_new_headers() {
    for operations in 0.. {
        let disk = SimDisk::new(operations);
        let (journal, positions) = filled(&disk);
        disk.set_faults(power_fails_after(operations));
        let versions = ["", "a,b,c", "a,b", "a"];
        let mut durable = 0;
        for names in &versions[1..] {
            let all = (0..)
                .zip(&positions)
                .map(|(number, at)| amend(&journal, number, *at, names));
            let (results, ()) = journal.drive(join(join_all(all), journal.wal.compact()));
            if !results.iter().all(Result::is_ok) {
                break;
            }
            durable += 1;
        }
        let was_cut = disk.is_down();
        let journal = reopened(&disk);
        assert_eq!(journal.positions(&queue()), positions);
        for names in all_names(&journal) {
            assert!(
                versions[durable..].contains(&&*names),
                "{names} after {operations}"
            );
        }
        let tally = journal.wal.tally(&queue());
        let size = |at: &Position| {
            journal
                .queues
                .newest_before(&queue(), Some(Position(at.0 + 1)))
                .unwrap()
                .bytes
        };
        let bytes: u32 = positions.iter().map(size).sum();
        assert_eq!(
            (tally.requests, tally.backlog_bytes),
            (EVENTS, bytes.into())
        );
        if !was_cut {
            assert!(operations > 20, "only {operations} cuts were tried");
            break;
        }
    }
}

#[test]
fn an_amendment_brings_no_erased_event_back() {
    for erases_first in [false, true] {
        assert_holds(&[&Mistake::AmendmentIgnoresOutcomes], || {
            let disk = SimDisk::new(1);
            let (journal, positions) = filled(&disk);
            let erasing = journal
                .queues
                .erasure()
                .discard_copies(&queue(), &positions[..1]);
            let mut both = [
                amend(&journal, 0, positions[0], "a")
                    .map(Result::unwrap)
                    .boxed(),
                erasing.map(Result::unwrap).boxed(),
            ];
            both.rotate_left(erases_first.into());
            journal.drive(join_all(both));
            reopened(&disk).positions(&queue()) == positions[1..]
        });
    }
}

#[test]
fn an_amendment_wins_over_a_compaction_in_its_commit() {
    assert_holds(&[&Mistake::AmendmentNeedsOldLocation], || {
        let disk = SimDisk::new(1);
        let (journal, positions) = filled(&disk);
        journal
            .drive(join(
                amend(&journal, 0, positions[0], "a"),
                journal.wal.compact(),
            ))
            .0
            .unwrap();
        all_names(&journal)[0] == "a" && all_names(&reopened(&disk))[0] == "a"
    });
}

#[test]
fn a_dead_letter_has_the_headers_of_an_amendment_during_its_read() {
    let cases: [(Mistakes, &str); 2] = [(&[], "a"), (&[&Mistake::LetterKeepsStaleNames], "")];
    for (mistakes, expected) in cases {
        let disk = SimDisk::new(1);
        let (_, positions) = filled(&disk);
        // Its cache is empty, so its read waits for the runtime's only blocking thread.
        let journal = reopened(&disk);
        let runtime = tokio::runtime::Builder::new_current_thread()
            .max_blocking_threads(1)
            .build()
            .unwrap();
        let _entered = runtime.enter();
        let (release, released) = std::sync::mpsc::channel::<()>();
        runtime.spawn_blocking(move || released.recv());

        let queue = queue();
        let letter = Letter {
            index: 0,
            reason: "Skipped".into(),
            message: String::new(),
        };
        let mut giving_up = journal.queues.give_up(&queue, positions[0], letter);
        assert!((&mut giving_up).now_or_never().is_none());
        journal
            .drive(amend(&journal, 0, positions[0], "a"))
            .unwrap();
        drop(release);
        runtime.block_on(runtime.spawn_blocking(|| ())).unwrap();
        with_mistakes(mistakes, || {
            assert_eq!(journal.drive(giving_up), Ok(true));
            let id = journal.drive(journal.wal.letters(None, 1))[0].id;
            assert_eq!(
                names_in(&journal.drive(journal.wal.letter(id)).unwrap().event),
                expected
            );
        });
    }
}

#[test]
fn a_full_share_takes_amendments() {
    assert_holds(&[&Mistake::AmendmentNeedsShare], || {
        let (journal, positions) = filled(&SimDisk::new(1));
        assert!((EVENTS..1_000).any(|it| journal.append(it, 1_000) == Err(AppendError::ShareFull)));
        let names = "a".repeat(1_000);
        (0..)
            .zip(positions)
            .all(|(number, at)| journal.drive(amend(&journal, number, at, &names)).is_ok())
    });
}

#[test]
fn amendments_leave_a_full_disk_its_room_for_outcomes() {
    let disk = SimDisk::new(1);
    let (journal, positions) = filled(&disk);
    let capacity = Some(disk.files().iter().map(|(_, bytes)| *bytes as u64).sum());
    disk.set_faults(Faults {
        capacity,
        ..Faults::default()
    });
    let is_refused =
        |_| journal.drive(amend(&journal, 0, positions[0], "a")) == Err(AppendError::NoSpace);
    assert!((0..20).any(is_refused));
    journal
        .drive(journal.queues.mark_sent(&queue(), &positions))
        .unwrap();
}
