use std::time::Duration;

use bytes::Bytes;
use proptest::prelude::*;
use serde_json::json;

use base::{Letter, PackedHeaders, PayloadDigest};
use decide::pipeline::{DedupKind, Item};

use super::*;
use base::{
    Event, IngestorUid, LogId, Origin, RecordId, SpecDigest, testing::clock::ManualClock,
    time::Clock as _,
};
use journal::{ItemCounts, OutcomeKind};

fn record(position: u64) -> Record {
    Record {
        id: RecordId {
            log: LogId(7),
            position: Position(position),
        },
        event: Event {
            ingestor: IngestorUid("u".into()),
            spec: SpecDigest([0; 32]),
            event_id: "e".into(),
            key: None,
            payload: PayloadDigest([0; 32]),
            accepted_at: Millis(0),
            origin: Origin::Request,
            traceparent: None,
            headers: PackedHeaders::default(),
            query: "".into(),
            body: Bytes::from_static(b"0123456789"),
        },
    }
}

fn write(index: u32, name: &str, dedup: DedupKind) -> Verdict {
    let spec = json!({
        "source": "s", "category": "security", "severity": "low", "eventType": "x",
        "detectedAt": "2026-01-01T00:00:00Z",
    });
    Verdict::Write(Box::new(Item {
        index,
        name: name.into(),
        labels: BTreeMap::new(),
        annotations: BTreeMap::new(),
        spec: serde_json::from_value(spec).unwrap(),
        dedup,
        update_on: None,
    }))
}

fn event(index: u32, name: &str) -> Verdict {
    write(index, name, DedupKind::Event)
}

fn counting(index: u32, name: &str) -> Verdict {
    let window_end = Millis(1);
    write(index, name, DedupKind::Aggregate { window_end })
}

fn letter(index: u32) -> Letter {
    Letter {
        index,
        reason: "Refused".into(),
        message: "no".into(),
    }
}

fn home(uid: &str) -> Arc<TargetNamespace> {
    Arc::new(TargetNamespace {
        namespace: "team".into(),
        uid: uid.into(),
    })
}

struct Bench {
    window: EventBuffer,
    now: Instant,
    home: Arc<TargetNamespace>,
}

impl Bench {
    fn new() -> Self {
        Self {
            window: EventBuffer::default(),
            now: ManualClock::at(Millis(0)).instant(),
            home: home("n"),
        }
    }

    fn admit(&mut self, position: u64, verdicts: Vec<Verdict>) {
        let record = record(position);
        self.window.admit(&record, &self.home, verdicts, 10);
    }

    fn take(&mut self) -> Option<Batch> {
        self.window.take_batch(self.now, 100, |_| 0)
    }

    fn finish(&mut self, batch: Batch, end: &ItemOutcome) {
        let ends = vec![end.clone(); batch.items.len()];
        self.window.finish_batch(batch, ends, None);
    }

    /// Takes the next batch, and returns the positions of its events.
    fn take_positions(&mut self) -> Vec<u64> {
        let items = self.take().unwrap().items;
        items.iter().map(|work| work.id.record.position.0).collect()
    }

    fn commit(&mut self) -> Vec<EventOutcome> {
        let ends = self.window.take_outcomes();
        self.window.committed(&ends);
        ends
    }
}

/// Returns the only item of the event at this position.
pub(crate) fn work(position: u64) -> PendingItem {
    let mut bench = Bench::new();
    bench.admit(position, vec![event(0, "a")]);
    bench.take().unwrap().items.remove(0)
}

#[test]
fn names_overlap_and_a_name_keeps_its_order() {
    let mut bench = Bench::new();
    bench.admit(1, vec![event(0, "a")]);
    bench.admit(2, vec![event(0, "a"), event(1, "b")]);
    let (a, b) = (bench.take().unwrap(), bench.take().unwrap());
    assert_eq!((&*a.name, a.items.len()), ("a", 2));
    assert_eq!((&*b.name, b.items.len()), ("b", 1));
    bench.admit(3, vec![event(0, "a")]);
    assert!(bench.take().is_none(), "a is under way");
    bench.finish(a, &ItemOutcome::Observed);
    assert_eq!(bench.take_positions(), [3]);
}

#[test]
fn batch_has_one_namespace_and_strategy() {
    let mut bench = Bench::new();
    bench.admit(1, vec![event(0, "a")]);
    // This home is equal to the one before, but from another compilation of the spec.
    bench.home = home("n");
    bench.admit(2, vec![event(0, "a")]);
    bench.home = home("another");
    bench.admit(3, vec![event(0, "a")]);
    bench.admit(4, vec![counting(0, "a")]);
    let batch = bench.take().unwrap();
    assert_eq!(batch.items.len(), 2);
    bench.finish(batch, &ItemOutcome::Observed);
    assert_eq!(bench.take_positions(), [3]);
}

#[test]
fn record_takes_strongest_item_outcome() {
    let mut bench = Bench::new();
    let filtered = || Verdict::Filtered { filter: "f".into() };
    bench.admit(1, vec![]);
    bench.admit(2, vec![filtered(), filtered()]);
    bench.admit(3, vec![filtered(), event(1, "a")]);
    bench.admit(4, vec![Verdict::Dead(letter(0)), event(1, "b")]);
    for _ in 0..2 {
        let batch = bench.take().unwrap();
        bench.finish(batch, &ItemOutcome::Observed);
    }
    let ends = bench.commit();
    let brief = |end: &EventOutcome| (end.position.0, end.end, end.observation.clone());
    let expected = [
        (1, OutcomeKind::Filtered, None),
        (2, OutcomeKind::Filtered, None),
        (3, OutcomeKind::Observed, Some("a".into())),
        (4, OutcomeKind::DeadLettered, None),
    ];
    assert_eq!(ends.iter().map(brief).collect::<Vec<_>>(), expected);
    let items = ItemCounts {
        observed: 1,
        dead_lettered: 1,
        ..ItemCounts::default()
    };
    assert_eq!(ends[3].items, items);
    assert_eq!(ends[3].letters, [letter(0)]);
    assert!(bench.window.take_outcomes().is_empty(), "handed out once");
    assert!(bench.window.is_empty());
    assert_eq!(bench.window.bytes(), 0);
}

#[test]
fn failed_batch_is_requeued_in_front() {
    let mut bench = Bench::new();
    bench.admit(1, vec![event(0, "a")]);
    bench.admit(2, vec![event(0, "a")]);
    let batch = bench.take().unwrap();
    bench.admit(3, vec![event(0, "a")]);
    let until = bench.now + Duration::from_secs(1);
    let ends = vec![ItemOutcome::Observed];
    bench.window.finish_batch(batch, ends, Some(until));
    assert!(bench.take().is_none());
    assert_eq!(bench.window.next_wake(), Some(until));
    bench.now = until;
    assert_eq!(bench.take_positions(), [2, 3]);
}

#[test]
fn aggregate_waits_for_dead_letter_commit() {
    let mut bench = Bench::new();
    bench.admit(1, vec![counting(0, "a"), counting(1, "a"), event(2, "b")]);
    bench.admit(2, vec![counting(0, "a")]);
    bench.window.write_one_by_one("a");
    let refused = bench.take().unwrap();
    bench.finish(refused, &ItemOutcome::Dead(letter(0)));
    let same_record = bench.take().unwrap();
    assert_eq!(same_record.items[0].id.index, 1, "it waits not for itself");
    bench.finish(same_record, &ItemOutcome::Observed);
    let other = bench.take().unwrap();
    assert_eq!(&*other.name, "b");
    assert!(bench.take().is_none(), "the lane of a is blocked");
    bench.finish(other, &ItemOutcome::Observed);
    assert!(bench.take().is_none(), "the end is not in the journal yet");
    bench.commit();
    assert_eq!(bench.take_positions(), [2]);
}

#[test]
fn the_rank_goes_before_age() {
    let mut bench = Bench::new();
    bench.admit(1, vec![event(0, "poison")]);
    bench.admit(2, vec![event(0, "good")]);
    let rank = |name: &str| u32::from(name == "poison");
    let batch = bench.window.take_batch(bench.now, 1, rank).unwrap();
    assert_eq!(&*batch.name, "good");
}

proptest! {
    /// In whatever order writes are made, fail and wait, every event gets exactly one outcome, which includes all
    /// parts of a split event. The events for each Observation are written in order.
    #[test]
    fn records_end_once_and_in_order(
        records in prop::collection::vec(prop::collection::vec((0_u8..4, any::<bool>()), 0..4), 1..30),
        moves in prop::collection::vec((0_u8..5, 0_u8..4), 0..400),
    ) {
        let mut bench = Bench::new();
        let (mut under_way, mut done): (Vec<Batch>, BTreeMap<Position, EventOutcome>) = (Vec::new(), BTreeMap::new());
        let mut written: HashMap<Arc<str>, Vec<ItemId>> = HashMap::new();
        let mut incoming = records.iter().enumerate();
        let mut step = |bench: &mut Bench, what: u8, how: u8| {
            match what {
                0 => if let Some((position, items)) = incoming.next() {
                    let verdicts = items.iter().enumerate().map(|(index, (name, counts))| {
                        let (index, name) = (u32::try_from(index).unwrap(), format!("n{name}"));
                        if *counts { counting(index, &name) } else { event(index, &name) }
                    }).collect();
                    bench.admit(u64::try_from(position).unwrap(), verdicts);
                },
                1 => under_way.extend(bench.window.take_batch(bench.now, 1 + usize::from(how), |_| 0)),
                2 => if !under_way.is_empty() {
                    let batch = under_way.swap_remove(usize::from(how) % under_way.len());
                    let ok = (usize::from(how) * 7) % (batch.items.len() + 1);
                    for work in &batch.items[..ok] {
                        written.entry(Arc::clone(&batch.name)).or_default().push(work.id);
                    }
                    let end = if how == 3 { ItemOutcome::Dead(letter(0)) } else { ItemOutcome::Observed };
                    let until = (how == 1).then(|| bench.now + Duration::from_secs(1));
                    bench.window.finish_batch(batch, vec![end; ok], until);
                },
                3 => bench.now += Duration::from_millis(400),
                _ => for end in bench.commit() {
                    assert!(done.insert(end.position, end).is_none(), "two ends");
                },
            }
            under_way.len()
        };
        for (what, how) in moves {
            step(&mut bench, what, how);
        }
        // Then everything goes well.
        for _ in 0..30 {
            step(&mut bench, 0, 0);
        }
        for _ in 0..500 {
            step(&mut bench, 3, 0);
            step(&mut bench, 1, 3);
            while step(&mut bench, 2, 1) > 0 {}
            step(&mut bench, 4, 0);
        }
        prop_assert!(bench.window.is_empty());
        prop_assert_eq!(bench.window.in_flight(), 0);
        prop_assert!(bench.window.write_queues.is_empty() || bench.window.delayed.len() == bench.window.write_queues.len());
        for (position, items) in records.iter().enumerate() {
            let end = &done[&Position(u64::try_from(position).unwrap())];
            let sum = end.items.observed + end.items.dead_lettered;
            prop_assert_eq!(usize::try_from(sum).unwrap(), items.len());
        }
        for ids in written.values() {
            prop_assert!(ids.is_sorted());
        }
    }
}

/// If an Observation can't be written, only its oldest event stays in memory, and later ones wait in the journal.
/// If one of these was split, later events for its other Observations wait there, too, to keep their order.
#[test]
fn held_name_is_skipped_without_reordering() {
    let mut bench = Bench::new();
    let held = |name: &str| name == "held";
    for position in 1..=5 {
        bench.admit(position, vec![event(0, "held")]);
    }
    bench.admit(6, vec![event(0, "free")]);
    assert!(bench.window.skip_held_events(held));
    assert!(!bench.window.skip_held_events(held), "once");
    assert_eq!((bench.window.len(), bench.window.bytes()), (2, 20));
    bench.admit(7, vec![event(0, "held"), event(1, "along")]);
    bench.admit(8, vec![event(0, "along")]);
    bench.admit(9, vec![Verdict::Filtered { filter: "f".into() }]);
    bench.admit(10, vec![event(0, "free")]);
    assert_eq!((bench.window.len(), bench.window.skipped_count()), (4, 6));
    // A name that is not held lets no record in again.
    assert_eq!(bench.window.resume_skipped("along"), None);
    assert_eq!(bench.window.resume_skipped("held"), Some(Position(2)));
    assert_eq!(bench.window.skipped_count(), 0);
    for position in 2..=5 {
        bench.admit(position, vec![event(0, "held")]);
    }
    bench.admit(6, vec![event(0, "free")]);
    bench.admit(7, vec![event(0, "held"), event(1, "along")]);
    bench.admit(8, vec![event(0, "along")]);
    // The names are held, free and along.
    assert_eq!(bench.take_positions(), [1, 2, 3, 4, 5, 7]);
    assert_eq!(bench.take_positions(), [6, 10]);
    assert_eq!(bench.take_positions(), [7, 8]);
    assert!(bench.take().is_none());
}

#[test]
fn split_record_is_not_skipped() {
    let mut bench = Bench::new();
    bench.admit(1, vec![event(0, "held")]);
    bench.admit(2, vec![event(0, "held"), event(1, "other")]);
    bench.admit(3, vec![event(0, "held")]);
    assert!(bench.window.skip_held_events(|name| name == "held"));
    assert_eq!(bench.window.len(), 2);
    assert_eq!(bench.window.resume_skipped("held"), Some(Position(3)));
}
