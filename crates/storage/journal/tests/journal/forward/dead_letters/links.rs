//! Tests that the dead letters of one event are found without those of its neighbours in a batch.

use base::{LetterId, Origin, RecordId, letter_kind::WHEN_FAILED};

use super::*;

/// They all have one time of acceptance.
const ENTRIES: u64 = 30;

fn letter(reason: &str) -> Letter {
    Letter {
        index: 0,
        reason: reason.into(),
        message: "so".into(),
    }
}

fn give_up(journal: &Stepped, record: RecordId) -> LetterId {
    let [_, billing, _] = ids();
    let queues = &journal.queues;
    let giving_up = queues.give_up(&billing, record.position, letter("Why"));
    assert!(journal.drive(giving_up).unwrap());
    LetterId { record, index: 0 }
}

/// Retries a dead letter, and returns the one that the retry ends as.
fn fail_again(journal: &Stepped, letter: LetterId) -> LetterId {
    let event = Event {
        origin: Origin::Replay { letter },
        ..journal.drive(journal.wal.letter(letter)).unwrap().event
    };
    let record = journal.drive(journal.wal.replay(event, false)).unwrap();
    give_up(journal, record)
}

#[test]
fn an_entry_of_a_batch_finds_only_its_own_dead_letter_also_after_retries_and_a_restart() {
    let (disk, [_, billing, audit]) = (SimDisk::new(1), ids());
    let mut journal = Stepped::open(&disk, options());
    let mut entries = Vec::new();
    for n in 0..ENTRIES {
        let own = accepted(journal.append(n, 10));
        let position = Position(own.position.0 - 2);
        let first = give_up(&journal, RecordId { position, ..own });
        entries.push((n.to_string(), own.position, first, first));
    }
    for step in [2, 3] {
        for (.., last) in entries.iter_mut().step_by(step) {
            *last = fail_again(&journal, *last);
        }
    }
    for _ in 0..2 {
        let queues = &journal.queues;
        for (event_id, own, first, last) in &entries {
            assert_eq!(queues.unhandled_copies(*own, event_id), [*last]);
            assert_eq!(journal.wal.unsettled(first.record), [*last]);
            let find = |queue: &IngestorUid, at| {
                queues.letters_of_event(std::slice::from_ref(queue), at, event_id)
            };
            assert_eq!(find(&billing, NOW), [*last]);
            assert_eq!(find(&audit, NOW), []);
            assert_eq!(find(&billing, NOW.plus(Duration::from_millis(1))), []);
        }
        drop(journal);
        journal = Stepped::open(&disk, options());
    }
}

#[test]
fn a_withheld_copy_is_found_by_its_id_also_once_it_is_cancelled() {
    let options = Options {
        letter_bytes: LETTER_BYTES,
        ..options()
    };
    let (journal, [_, billing, _]) = (Stepped::open(&SimDisk::new(1), options), ids());
    for n in 0..ENTRIES {
        let (copies, own) = group(n, 10);
        let mut group = Group::new(copies.to_vec(), own);
        group.withheld.push((billing.clone(), letter(WHEN_FAILED)));
        accepted(journal.drive(journal.wal.append(&group, None)));
    }
    let (queues, billing) = (&journal.queues, [billing]);
    let seventh = queues.unreplayed_letters(&billing)[7].1;
    assert_eq!(queues.letters_of_event(&billing, NOW, "7"), [seventh]);
    let cancelling = queues.cancel_letter(seventh.record.position, "by ann");
    assert!(journal.drive(cancelling).unwrap());
    assert_eq!(queues.letters_of_event(&billing, NOW, "7"), [seventh]);
}
