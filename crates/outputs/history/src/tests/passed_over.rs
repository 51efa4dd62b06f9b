//! Tests that a search decodes no event that its time and id rule out. Such events are broken here behind their ids,
//! so a search that decodes one reports damage.

use admin::history::{EventListPosition, EventListRange};

use super::*;
use crate::search::Candidates;

const HOOK: &str = "shop-hook";
const WANTED_AT: Millis = Millis(START.0 + 50);

/// Returns an event whose payload lacks its last byte, which is a part of its query's length.
fn cut_short(event: &Event) -> journal::StoredEvent {
    let encode = |it| Codec::new(0).encode(&[(Position(0), it)]);
    let mut broken = stored(event);
    broken.set_payload(Vec::new().into());
    let header_len = encode(broken.clone()).len();
    let entry = encode(stored(event));
    broken.set_payload(entry[header_len..entry.len() - 1].to_vec().into());
    broken
}

/// Returns one file with an event in each of 100 milliseconds, of which only the one at `WANTED_AT` is whole.
fn bench() -> Bench {
    let mut bench = Bench::new(MIB, &[HOOK]);
    bench.now = Millis(START.0 + 100);
    let mut batch = bench.accept(HOOK, 100, 0);
    for (position, entry) in &mut batch.events {
        let event = event(HOOK, String::new(), Millis(START.0 + position.0 as i64));
        *entry = if event.accepted_at == WANTED_AT {
            stored(&event)
        } else {
            cut_short(&event)
        };
    }
    assert!(bench.write(HOOK, &batch));
    bench
}

/// Returns the positions that a search finds, and whether it has decoded a broken event.
fn search(selection: Selection, candidates: Option<&Candidates>) -> (Vec<u64>, bool) {
    let bench = bench();
    let (folder, files) = bench.store.snapshot(&uid(HOOK)).unwrap();
    let filter = Filter::new(&selection, LOG, START.minus(HOUR)).unwrap();
    let step = Step {
        is_newest_first: true,
        cursor: None,
        max_events: 100,
        max_bytes: usize::MAX,
    };
    let clock = ManualClock::at(bench.now);
    let (found, damage) = scan(
        &folder,
        files,
        &filter,
        candidates,
        step,
        (&mut turn(), &clock),
    );
    assert_eq!(found.progress.reached, timestamp(START));
    let positions = found.events.iter().map(|it| it.id.position.0);
    (positions.collect(), !damage.is_empty())
}

#[test]
fn a_search_for_all_decodes_all() {
    assert_eq!(search(Selection::default(), None), (vec![50], true));
}

#[test]
fn a_search_by_time_decodes_only_the_events_of_that_time() {
    let selection = Selection {
        since: timestamp(WANTED_AT),
        until: timestamp(Millis(WANTED_AT.0 + 1)),
        ..Selection::default()
    };
    assert_eq!(search(selection, None), (vec![50], false));
}

#[test]
fn a_search_for_a_part_of_the_list_decodes_only_the_events_in_it() {
    let position = |id| {
        Some(EventListPosition::of(
            timestamp(WANTED_AT).unwrap(),
            "hook",
            id,
        ))
    };
    let range = EventListRange {
        from: position("header/one"),
        before: position("header/two"),
    };
    let selection = Selection {
        ingestor: "shop/hook".to_owned(),
        list_range: Some(Box::new(range)),
        ..Selection::default()
    };
    assert_eq!(search(selection, None), (vec![50], false));
}

#[test]
fn a_search_by_outcome_decodes_only_its_candidates() {
    let candidates = Candidates {
        times: vec![WANTED_AT],
        unwritten_attempts: Some(Vec::new()),
    };
    let found = search(Selection::default(), Some(&candidates));
    assert_eq!(found, (vec![50], false));
}
