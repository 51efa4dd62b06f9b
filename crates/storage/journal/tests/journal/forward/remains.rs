//! Tests what a journal says is left of one event.

use base::{
    Event, IngestorUid, Letter, Millis, RecordId,
    letter_kind::{WHEN_FAILED, WHEN_INVALID},
    testing::disk::SimDisk,
};
use zen_fabric_journal::{
    port::Log as _,
    remains::{RemainderState, StoredGroup},
    testing::events::accepted,
    wal::Options,
};

use super::{Stepped, append_filtered_group, group, ids, options};

fn open() -> Stepped {
    let options = Options {
        letter_bytes: 100_000,
        ..options()
    };
    Stepped::open(&SimDisk::new(1), options)
}

/// Returns each queue that has something of the event, and whether that is a dead letter.
fn remains(journal: &Stepped, own_record: RecordId) -> Option<Vec<(IngestorUid, bool)>> {
    let [ingestor, ..] = ids();
    let remains = journal.wal.remains(StoredGroup {
        ingestor: &ingestor,
        own_record,
        accepted_at: None,
    })?;
    let described = remains
        .into_iter()
        .map(|it| (it.queue, it.state == RemainderState::DeadLetter));
    Some(described.collect())
}

#[test]
fn each_copy_and_the_own_record_remain_until_they_end() {
    let journal = open();
    let [own, billing, audit] = ids();
    let record = accepted(journal.append(1, 10));
    let waiting =
        |queues: &[&IngestorUid]| queues.iter().map(|it| ((*it).clone(), false)).collect();
    assert_eq!(
        remains(&journal, record),
        Some(waiting(&[&billing, &audit, &own]))
    );
    let sent = journal.positions(&billing);
    journal
        .drive(journal.queues.mark_sent(&billing, &sent))
        .unwrap();
    let moved = journal.positions(&audit);
    journal
        .drive(journal.queues.mark_moved(&audit, &moved))
        .unwrap();
    assert_eq!(remains(&journal, record), Some(waiting(&[&own])));
}

#[test]
fn a_dead_letter_remains_unless_it_is_surplus() {
    for (reason, is_left) in [
        ("Refused", true),
        (WHEN_INVALID, true),
        (WHEN_FAILED, false),
    ] {
        let journal = open();
        let [_, billing, audit] = ids();
        let record = accepted(journal.append_filtered(1, 10));
        let sent = journal.positions(&audit);
        journal
            .drive(journal.queues.mark_sent(&audit, &sent))
            .unwrap();
        let letter = Letter {
            index: 0,
            reason: reason.into(),
            message: String::new(),
        };
        let position = journal.positions(&billing)[0];
        assert!(
            journal
                .drive(journal.queues.give_up(&billing, position, letter))
                .unwrap()
        );
        let expected = Vec::from_iter(is_left.then_some((billing, true)));
        assert_eq!(remains(&journal, record), Some(expected), "{reason}");
    }
}

#[test]
fn an_earlier_event_that_waits_is_no_remainder_of_a_later_one() {
    let journal = open();
    let [_, queues @ ..] = ids();
    let first = accepted(journal.append_filtered(1, 10));
    let (copies, own) = group(2, 10);
    let accepted_at = Millis(own.accepted_at.0 + 1);
    let later = |it| Event { accepted_at, ..it };
    let appending = append_filtered_group(&journal.wal, &copies.map(later), &later(own));
    let second = accepted(journal.drive(appending));
    for queue in &queues {
        let sent = &journal.positions(queue)[1..];
        journal
            .drive(journal.queues.mark_sent(queue, sent))
            .unwrap();
    }
    assert_eq!(remains(&journal, second), Some(Vec::new()));
    assert_eq!(remains(&journal, first).unwrap().len(), 2);
}

#[tokio::test]
async fn a_closed_journal_says_of_no_event_that_it_is_finished() {
    let journal = open();
    let record = accepted(journal.append_filtered(1, 10));
    journal.wal.close().await;
    assert_eq!(remains(&journal, record), None);
}
