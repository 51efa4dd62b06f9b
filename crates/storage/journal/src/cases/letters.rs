use super::{Bench, DAY, Limits, Storage, accepted, ended, fetch_all, keyed};
use crate::{AppendError, EventOutcome, ItemCounts, OutcomeKind};
use base::{Event, IngestorUid, Letter, LetterId, Origin, RecordId};

fn dead_lettered(record: RecordId, indexes: &[u32]) -> EventOutcome {
    let letters = indexes.iter().map(|index| Letter {
        index: *index,
        reason: "KeyReused".into(),
        message: format!("item {index} is not like the first"),
    });
    let items = ItemCounts {
        dead_lettered: u32::try_from(indexes.len()).unwrap(),
        observed: 1,
        ..ItemCounts::default()
    };
    EventOutcome {
        items,
        letters: letters.collect(),
        ..ended(record, OutcomeKind::DeadLettered)
    }
}

async fn append_dead_letter(
    bench: &Bench<'_>,
    ingestor: &IngestorUid,
    body: &str,
    indexes: &[u32],
) -> RecordId {
    let event = keyed(bench.event(ingestor, body), body, DAY);
    let record = accepted(bench.journal().append(&event.into(), None).await);
    let subscription = bench.subscribe().await;
    let ends = vec![dead_lettered(record, indexes)];
    subscription.commit(ingestor, ends).await.unwrap();
    record
}

const fn id(record: RecordId, index: u32) -> LetterId {
    LetterId { record, index }
}

/// Returns the event of the dead letter `letter`, as a replay that marks the dead letter `marks`.
async fn replay_event(bench: &Bench<'_>, letter: LetterId, marks: LetterId) -> Event {
    Event {
        origin: Origin::Replay { letter: marks },
        key: None,
        ..bench.journal().letter(letter).await.unwrap().event
    }
}

pub(super) async fn a_dead_letter_holds_the_event_whole(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let event = keyed(bench.event(&a, "one"), "one", DAY);
    let first = append_dead_letter(&bench, &a, "one", &[0, 4]).await;
    storage.clock().advance(DAY);
    let second = append_dead_letter(&bench, &a, "two", &[0]).await;
    for round in 0..3 {
        let letters = bench.journal().letters(None, 10).await;
        let ids: Vec<LetterId> = letters.iter().map(|letter| letter.id).collect();
        assert_eq!(ids, [id(first, 0), id(first, 4), id(second, 0)], "{round}");
        let whole = bench.journal().letter(ids[1]).await.unwrap();
        assert_eq!(whole.event, event);
        assert_eq!(whole.summary(), letters[1]);
        assert_eq!(letters[1].letter, dead_lettered(first, &[4]).letters[0]);
        assert!(!letters[1].replayed);
        let page = bench.journal().letters(Some(ids[0]), 1).await;
        assert_eq!(page, letters[1..2]);
        let last = bench.journal().letter(ids[2]).await.unwrap();
        assert_eq!(last.event.body, "two");
        assert_eq!(bench.journal().letter(id(first, 1)).await, None);
        let tally = bench.tally(&a);
        assert_eq!(tally.dead_lettered, 2);
        assert_eq!((tally.items.dead_lettered, tally.items.observed), (3, 2));
        assert_eq!(bench.journal().stats().letters, 3);
        bench.crash();
    }
}

pub(super) async fn a_dead_letter_is_replayed_once(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let record = append_dead_letter(&bench, &a, "one", &[0, 1]).await;
    let event = replay_event(&bench, id(record, 1), id(record, 1)).await;
    let replay = || bench.journal().replay(event.clone(), false);
    let (replay, simultaneous) = futures::future::join(replay(), replay()).await;
    let replay = replay.unwrap();
    assert_eq!(simultaneous, Err(AppendError::AlreadyReplayed));
    for round in 0..2 {
        let again = bench.journal().replay(event.clone(), false).await;
        assert_eq!(again, Err(AppendError::AlreadyReplayed), "{round}");
        let letters = bench.journal().letters(None, 9).await;
        let marks: Vec<bool> = letters.iter().map(|letter| letter.replayed).collect();
        assert_eq!(marks, [false, true], "{round}");
        let subscription = bench.subscribe().await;
        let records = fetch_all(subscription.as_ref(), &a).await;
        assert_eq!(records.len(), 1);
        assert_eq!((records[0].id, &records[0].event), (replay, &event));
        bench.crash();
    }
    bench.journal().replay(event, true).await.unwrap();
    let tally = bench.tally(&a);
    assert_eq!((tally.requests, tally.replays, tally.backlog), (1, 2, 2));
}

pub(super) async fn what_is_open_of_a_record_is_told_through_all_replays(storage: &dyn Storage) {
    let mut bench = Bench::new(storage);
    let a = bench.ingestor("a").await;
    let first = append_dead_letter(&bench, &a, "one", &[0, 1]).await;
    let other = append_dead_letter(&bench, &a, "two", &[0]).await;
    let replay = async |bench: &Bench<'_>, letter: LetterId, marks: LetterId| {
        let event = replay_event(bench, letter, marks).await;
        bench.journal().replay(event, false).await.unwrap()
    };
    let second = replay(&bench, id(first, 1), id(first, 1)).await;
    assert_eq!(bench.journal().unsettled(first), [id(first, 0)]);
    let subscription = bench.subscribe().await;
    let again = vec![dead_lettered(second, &[1])];
    subscription.commit(&a, again).await.unwrap();
    for _ in 0..2 {
        // The replay came to nothing, and stands for what it replayed.
        let unsettled = bench.journal().unsettled(first);
        assert_eq!(unsettled, [id(first, 0), id(second, 1)]);
        assert_eq!(bench.journal().unsettled(other), [id(other, 0)]);
        bench.crash();
    }
    // A replay of the whole event settles all letters of its record.
    replay(&bench, id(first, 0), id(first, u32::MAX)).await;
    for _ in 0..2 {
        assert_eq!(bench.journal().unsettled(first), [id(second, 1)]);
        bench.crash();
    }
    let nowhere = RecordId {
        log: base::LogId(first.log.0 ^ 1),
        ..first
    };
    assert_eq!(bench.journal().unsettled(nowhere), []);
}

pub(super) async fn failed_events_outlast_time_and_the_room_for_others(storage: &dyn Storage) {
    let limits = Limits {
        letter_bytes: 5000,
        ..Limits::default()
    };
    let bench = Bench::with(storage, limits);
    let a = bench.ingestor("a").await;
    let mut records = Vec::new();
    for n in 0..8 {
        let body = format!("{n}{}", "x".repeat(900));
        records.push(append_dead_letter(&bench, &a, &body, &[0]).await);
        storage.clock().advance(DAY);
    }
    storage.clock().advance(DAY * 30);
    records.push(append_dead_letter(&bench, &a, "new", &[0]).await);
    let kept = bench.journal().letters(None, 100).await;
    let kept: Vec<_> = kept.iter().map(|it| it.id.record).collect();
    assert_eq!(kept, records);
    assert_eq!(bench.journal().stats().letters_evicted, 0);
}
