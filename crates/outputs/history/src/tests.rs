//! Tests the store and the search on a simulated disk.

mod attempts;
mod erasure;
mod identities;
mod impossible_files;
mod partial_rounds;
mod passed_over;
mod slow_reads;
mod summaries;

use std::{collections::BTreeMap, io::ErrorKind, sync::Arc, time::Duration};

use futures::FutureExt as _;

use crate::{
    Found, KeptEvent, SearchTurns,
    filter::Filter,
    names::FileName,
    search::{Step, Turn, scan},
    store::{Batch, Owner, Store},
};
use admin::history::Selection;
use base::{
    Event, HISTORY_QUEUE, IngestorUid, LogId, Millis, Origin, PackedHeaders, PayloadDigest,
    Position, RecordId, SpecDigest,
    disk::Disk,
    testing::{
        clock::ManualClock,
        disk::{Faults, SimDisk},
    },
};
use decide::forward::records::annotate;
use journal::{Tally, wal::history::Codec};
use reports::facts::HistoryState;

const LOG: LogId = LogId(0x7f3a_0c11);
const START: Millis = Millis(1_800_000_000_000);
const HOUR: Duration = Duration::from_hours(1);
const MIB: u64 = 1 << 20;

fn uid(name: &str) -> IngestorUid {
    IngestorUid(name.into())
}

fn turn() -> Turn {
    SearchTurns::default().wait().now_or_never().unwrap()
}

fn stored(event: &Event) -> journal::StoredEvent {
    journal::StoredEvent::encode(event.clone())
}

fn event(ingestor: &str, body: String, accepted_at: Millis) -> Event {
    Event {
        ingestor: uid(ingestor).forward_queue(HISTORY_QUEUE),
        spec: SpecDigest([1; 32]),
        event_id: "header/one".into(),
        key: None,
        payload: PayloadDigest([2; 32]),
        accepted_at,
        origin: Origin::Request,
        traceparent: None,
        headers: PackedHeaders::new(&[("content-type", "application/json")]),
        query: "".into(),
        body: body.into(),
    }
}

/// A store, and what the recorder would know. An Ingestor's UID is `<namespace>-<name>`.
struct Bench {
    disk: SimDisk,
    store: Store,
    now: Millis,
    keep_for: Duration,
    next_position: u64,
    tallies: BTreeMap<&'static str, Tally>,
}

fn store_on(disk: &SimDisk, log: LogId, max_bytes: u64) -> Store {
    let disk = disk.clone();
    let open = move || Ok(Arc::new(disk.clone()) as Arc<dyn Disk>);
    Store::new(Box::new(open), log, max_bytes)
}

fn owner(name: &str, tally: Tally, keep_for: Option<Duration>) -> Owner {
    Owner {
        uid: uid(name),
        namespace: name.split('-').next().unwrap().to_owned(),
        keep_for,
        bypassed_at: None,
        publishers_namespace: name.ends_with("-subscriber").then(|| "platform".to_owned()),
        identity: Some(api::decision::Identity {
            uid: name.to_string(),
            namespace: "shop".to_owned(),
            namespace_uid: name.split('-').next().unwrap().to_owned(),
            name: name.split('-').nth(1).unwrap_or_default().to_owned(),
        }),
        tally,
    }
}

impl Bench {
    fn new(max_bytes: u64, ingestors: &[&'static str]) -> Self {
        let disk = SimDisk::new(1);
        let mut bench = Self {
            store: store_on(&disk, LOG, max_bytes),
            disk,
            now: START,
            keep_for: 8 * HOUR,
            next_position: 0,
            tallies: ingestors.iter().map(|it| (*it, Tally::default())).collect(),
        };
        bench.review();
        bench
    }

    fn review(&mut self) {
        let owner = |(name, tally): (&&str, &Tally)| owner(name, *tally, Some(self.keep_for));
        self.store.begin_round(self.now);
        self.store
            .review(self.tallies.iter().map(owner).collect(), self.now);
    }

    fn restart(&mut self, log: LogId, max_bytes: u64) {
        self.store = store_on(&self.disk, log, max_bytes);
        self.review();
    }

    fn wait(&mut self, time: Duration) {
        self.now = self.now.plus(time);
        self.review();
    }

    /// Accepts events whose bodies have their positions, and returns them as they wait in the queue.
    fn accept(&mut self, ingestor: &'static str, count: u64, padding: usize) -> Batch {
        let positions = self.next_position..self.next_position + count;
        self.next_position += count;
        let body = |n| format!(r#"{{"n":{n},"pad":"{}"}}"#, "x".repeat(padding));
        let events = positions.map(|n| (Position(n), stored(&event(ingestor, body(n), self.now))));
        let tally = self.tallies.get_mut(ingestor).unwrap();
        let number = tally.requests;
        tally.requests += count;
        tally.backlog += count;
        tally.last_accepted_at = Some(self.now);
        Batch {
            number,
            events: events.collect(),
        }
    }

    fn write(&mut self, ingestor: &'static str, batch: &Batch) -> bool {
        self.review();
        let is_stored = self.store.append(&uid(ingestor), batch, self.now);
        self.tallies.get_mut(ingestor).unwrap().backlog -= batch.events.len() as u64;
        self.review();
        is_stored
    }

    fn keep(&mut self, ingestor: &'static str, count: u64, padding: usize) -> bool {
        let batch = self.accept(ingestor, count, padding);
        self.write(ingestor, &batch)
    }

    fn step(&self, ingestor: &str, selection: &Selection, step: Step) -> (Found, Vec<String>) {
        let (folder, files) = self.store.snapshot(&uid(ingestor)).unwrap();
        let filter = Filter::new(selection, LOG, self.now.minus(self.keep_for)).unwrap();
        let (found, damage) = scan(
            &folder,
            files,
            &filter,
            None,
            step,
            (&mut turn(), &ManualClock::at(self.now)),
        );
        (found, damage.into_iter().map(|it| it.message).collect())
    }

    /// Returns the positions of a selection, read in steps of seven, and the damage on the way.
    fn find(
        &self,
        ingestor: &str,
        selection: &Selection,
        is_newest_first: bool,
    ) -> (Vec<u64>, Vec<String>) {
        let (mut positions, mut all_damage, mut cursor) = (Vec::new(), Vec::new(), None);
        loop {
            let step = Step {
                is_newest_first,
                cursor,
                max_events: 7,
                max_bytes: usize::MAX,
            };
            let (found, damage) = self.step(ingestor, selection, step);
            positions.extend(found.events.iter().map(|it| it.id.position.0));
            all_damage.extend(damage);
            all_damage.dedup();
            cursor = found.progress.next;
            if cursor.is_none() {
                return (positions, all_damage);
            }
        }
    }

    fn all(&self, ingestor: &str) -> (Vec<u64>, Vec<String>) {
        self.find(ingestor, &Selection::default(), false)
    }

    fn state(&self, ingestor: &str) -> HistoryState {
        self.store.states(self.now)[&uid(ingestor)].clone()
    }

    fn reason(&self, ingestor: &str) -> Option<String> {
        self.state(ingestor).problem.map(|problem| problem.reason)
    }

    fn event_files(&self) -> Vec<(String, usize)> {
        let mut files = self.disk.files();
        files.retain(|(name, _)| matches!(FileName::parse(name), Some(FileName::Events(..))));
        files
    }
}

fn whole(positions: std::ops::Range<u64>) -> (Vec<u64>, Vec<String>) {
    (positions.collect(), Vec::new())
}

fn timestamp(at: Millis) -> Option<jiff::Timestamp> {
    jiff::Timestamp::from_millisecond(at.0).ok()
}

#[test]
fn selections_find_their_events_in_both_directions_over_many_files() {
    let mut bench = Bench::new(64 * MIB, &["a-x"]);
    for _ in 0..6 {
        bench.keep("a-x", 10, 0);
        bench.wait(HOUR + HOUR / 60);
    }
    assert_eq!(bench.event_files().len(), 6);
    assert_eq!(bench.all("a-x"), whole(0..60));
    let newest_first = |selection: Selection| bench.find("a-x", &selection, true).0;
    assert_eq!(
        newest_first(Selection::default()),
        Vec::from_iter((0..60).rev())
    );
    let round = |number: u32| timestamp(START.plus((HOUR + HOUR / 60) * number));
    let (since, until) = (round(2), round(4));
    assert_eq!(
        newest_first(Selection {
            since,
            until,
            ..Selection::default()
        }),
        Vec::from_iter((20..40).rev())
    );
    let condition = Some("int(body.n) % 25 == 0".to_owned());
    assert_eq!(
        newest_first(Selection {
            condition,
            ..Selection::default()
        }),
        [50, 25, 0]
    );
    let contains = Some(r#""N":17,"#.to_owned());
    assert_eq!(
        newest_first(Selection {
            contains,
            ..Selection::default()
        }),
        [17]
    );
    let ids = ["7f3a0c11/3", "7f3a0c11/44", "00000001/5"]
        .map(str::to_owned)
        .to_vec();
    assert_eq!(
        newest_first(Selection {
            ids,
            ..Selection::default()
        }),
        [44, 3]
    );
}

#[test]
fn a_failing_condition_matches_nothing_and_is_counted() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 3, 0);
    let condition = Some("body.customer == 'cus_1'".to_owned());
    let step = Step {
        is_newest_first: true,
        cursor: None,
        max_events: 9,
        max_bytes: usize::MAX,
    };
    let (found, _) = bench.step(
        "a-x",
        &Selection {
            condition,
            ..Selection::default()
        },
        step,
    );
    assert_eq!((found.events.len(), found.progress.failures), (0, 3));
    assert!(
        found
            .progress
            .first_failure
            .unwrap()
            .starts_with("7f3a0c11/2: `where` failed")
    );
}

#[test]
fn the_last_minute_reads_at_most_three_files_and_a_start_none() {
    let mut bench = Bench::new(1_024 * MIB, &["a-x"]);
    for _ in 0..7 * 60 {
        bench.wait(Duration::from_mins(1));
        bench.keep("a-x", 1, 0);
    }
    assert!(bench.event_files().len() >= 7);
    let reads = |count| Faults {
        reads: Some(count),
        ..Faults::default()
    };
    bench.disk.set_faults(reads(0));
    bench.restart(LOG, 1_024 * MIB);
    assert_eq!(bench.reason("a-x"), None);
    bench.disk.set_faults(reads(3));
    let since = timestamp(bench.now.minus(Duration::from_mins(1)));
    assert_eq!(
        bench.find(
            "a-x",
            &Selection {
                since,
                ..Selection::default()
            },
            false
        ),
        whole(418..420)
    );
}

#[test]
fn a_power_cut_at_any_moment_leaves_each_event_once() {
    for operations in 0..12 {
        let mut bench = Bench::new(MIB, &["a-x"]);
        bench.keep("a-x", 5, 100);
        // With an odd number, the batch begins a file.
        bench.wait(HOUR * u32::try_from(operations % 2 * 2).unwrap());
        let uncommitted = bench.accept("a-x", 5, 700);
        bench.review();
        bench.disk.set_faults(Faults {
            crash_after: Some(operations / 2),
            ..Faults::default()
        });
        bench.store.append(&uid("a-x"), &uncommitted, bench.now);
        bench.disk.crash();
        bench.restart(LOG, MIB);
        assert!(bench.write("a-x", &uncommitted));
        bench.keep("a-x", 5, 100);
        assert_eq!(bench.all("a-x"), whole(0..15), "{operations}");
        assert_eq!(bench.state("a-x").since, Some(START));
    }
}

#[test]
fn a_flipped_bit_costs_one_event_and_is_named() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 3, 0);
    let (name, len) = bench.event_files().remove(0);
    for offset in 0..len {
        bench.disk.damage(&name, offset);
        // The last search has left the file in the cache.
        bench.restart(LOG, MIB);
        let (positions, damage) = bench.all("a-x");
        let lost = (offset / (len / 3)) as u64;
        assert_eq!(positions, Vec::from_iter((0..3).filter(|it| *it != lost)));
        assert!(damage[0].starts_with("1 of 3 events") && damage[0].contains(&name));
        bench.disk.damage(&name, offset);
    }
}

#[test]
fn an_entry_that_cannot_be_decoded_is_named_although_its_checksum_is_right() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    let mut batch = bench.accept("a-x", 3, 0);
    batch.events[1].1.set_payload(vec![0xFE; 200].into());
    assert!(bench.write("a-x", &batch));
    let (positions, damage) = bench.all("a-x");
    assert_eq!(positions, [0, 2]);
    assert!(damage[0].starts_with("1 of 3 events"), "{damage:?}");
    assert!(damage[0].contains("can't be decoded"));
}

#[test]
fn a_cut_file_is_named_even_if_it_ends_between_two_events() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 3, 0);
    let (name, len) = bench.event_files().remove(0);
    for new_len in (0..len).rev() {
        bench
            .disk
            .open(&name)
            .unwrap()
            .truncate(new_len as u64)
            .unwrap();
        bench.restart(LOG, MIB);
        let (positions, damage) = bench.all("a-x");
        let left = (new_len / (len / 3)) as u64;
        assert_eq!(positions, Vec::from_iter(0..left));
        assert!(damage[0].starts_with(&format!("{} of 3 events", 3 - left)));
    }
}

#[test]
fn old_events_are_hidden_at_once_and_deleted_with_their_file() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 1, 0);
    bench.wait(HOUR / 2);
    bench.keep("a-x", 1, 0);
    bench.wait(7 * HOUR + HOUR * 3 / 4);
    assert_eq!(
        (bench.all("a-x"), bench.event_files().len()),
        (whole(1..2), 1)
    );
    assert!(bench.state("a-x").since.unwrap() >= bench.now.minus(8 * HOUR));
    bench.wait(HOUR / 2);
    assert_eq!((bench.event_files().len(), bench.store.bytes()), (0, 0));
    assert_eq!(bench.reason("a-x"), None);
}

#[test]
fn a_shorter_keep_for_also_erases_the_file_that_is_being_written() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 1, 0);
    let (first_file, _) = bench.event_files().remove(0);
    bench.keep_for = Duration::from_mins(1);
    for _ in 0..30 {
        bench.wait(Duration::from_secs(5));
        bench.keep("a-x", 1, 0);
    }
    assert!(bench.disk.open(&first_file).is_err());
    assert_eq!(
        (bench.all("a-x"), bench.reason("a-x")),
        (whole(18..31), None)
    );
}

#[test]
fn files_that_somebody_has_deleted_are_missed() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 1, 0);
    bench.disk.remove(&bench.event_files()[0].0).unwrap();
    bench.restart(LOG, MIB);
    assert_eq!(bench.reason("a-x").unwrap(), "HistoryFailed");
    assert!(bench.state("a-x").since > Some(START));
}

#[test]
fn a_full_history_takes_from_the_namespace_that_uses_most() {
    let mut bench = Bench::new(MIB, &["busy-x", "busy-y", "quiet-z"]);
    bench.keep("quiet-z", 10, 1_000);
    for round in 0..100 {
        bench.wait(Duration::from_secs(1));
        assert!(bench.keep(["busy-x", "busy-y"][round % 2], 30, 1_000));
        let on_disk: usize = bench.disk.files().iter().map(|(_, len)| len).sum();
        assert!(on_disk as u64 <= MIB && on_disk as u64 == bench.store.bytes());
    }
    assert_eq!(
        (bench.all("quiet-z"), bench.reason("quiet-z")),
        (whole(0..10), None)
    );
    let (positions, damage) = bench.all("busy-y");
    assert_eq!((positions.last(), damage), (Some(&3_009), Vec::new()));
    assert_eq!(bench.reason("busy-y").unwrap(), "HistoryFull");
    let since = bench.state("busy-y").since;
    assert!(since > Some(START.plus(Duration::from_secs(60))));
    // An event that can never fit pushes out no other.
    assert!(!bench.keep("busy-x", 1, 2 << 20));
    bench.restart(LOG, MIB);
    assert_eq!(
        (bench.all("busy-y").0, bench.state("busy-y").since),
        (positions, since)
    );
}

#[test]
fn a_failed_write_is_reported_and_the_history_goes_on() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 2, 0);
    bench.wait(Duration::from_secs(5));
    bench.disk.set_faults(Faults {
        capacity: Some(bench.store.bytes()),
        ..Faults::default()
    });
    // One event each: a failed write leaves some of its bytes, which could be a whole event of a larger batch.
    assert!(!bench.keep("a-x", 1, 9_000) && !bench.keep("a-x", 1, 9_000));
    assert_eq!(
        (bench.reason("a-x").unwrap(), bench.event_files().len()),
        ("HistoryFailed".to_owned(), 1)
    );
    assert!(bench.state("a-x").since > Some(bench.now));
    bench.disk.set_faults(Faults::default());
    bench.wait(Duration::from_mins(10));
    assert!(bench.keep("a-x", 2, 0));
    let (positions, damage) = bench.all("a-x");
    assert_eq!((positions, bench.reason("a-x")), (vec![0, 1, 4, 5], None));
    assert!(damage[0].starts_with("2 of 4 events"));
}

#[test]
fn files_go_with_their_ingestor_their_journal_or_the_flag() {
    let kept = || {
        let mut bench = Bench::new(MIB, &["a-x", "a-y"]);
        bench.keep("a-x", 1, 0);
        bench.keep("a-y", 1, 0);
        bench.disk.create("notes.txt", 0).unwrap();
        bench
    };
    let mut bench = kept();
    bench.tallies.remove("a-x");
    bench.review();
    assert!(
        bench
            .disk
            .files()
            .iter()
            .all(|(name, _)| !name.contains("a-x"))
    );
    assert_eq!(bench.all("a-y"), whole(1..2));
    for (log, max_bytes) in [(LogId(1), MIB), (LOG, 0)] {
        let mut bench = kept();
        bench.restart(log, max_bytes);
        assert_eq!(bench.event_files(), []);
        assert!(bench.disk.open("notes.txt").is_ok());
    }
}

#[test]
fn a_default_limit_shrinks_no_history() {
    let mut bench = Bench::new(8 * MIB, &["a-x"]);
    for _ in 0..25 {
        bench.keep("a-x", 1, 100_000);
    }
    bench.store = store_on(&bench.disk, LOG, MIB);
    bench.store.keep_found_size();
    bench.review();
    bench.store.set_allowance(MIB / 2);
    bench.keep("a-x", 1, 0);
    assert_eq!(bench.all("a-x"), whole(0..26));
    for _ in 0..25 {
        bench.keep("a-x", 1, 100_000);
    }
    assert!(bench.store.bytes() <= 3 * MIB);
}

#[test]
fn a_later_format_is_left_alone() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 1, 0);
    bench.disk.create("format-2-whatever", 0).unwrap();
    let before = bench.disk.files();
    bench.restart(LOG, MIB);
    assert!(!bench.keep("a-x", 1, 0));
    assert!(
        bench
            .state("a-x")
            .problem
            .unwrap()
            .message
            .contains("format 2")
    );
    assert_eq!(bench.disk.files(), before);
}

/// These names and bytes are what gateways have on their disks, so they must not change with the code.
#[test]
fn format_1_opens() {
    let disk = SimDisk::new(1);
    let hex = concat!(
        "cf000000010000000700000000000000cb4e8ed8982006c60c000000612d782f2e686973746f727901010101",
        "0101010101010101010101010101010101010101010101010101010102020202020202020202020202020202",
        "0202020202020202020202020202020200505c18a3010000000a0000006865616465722f6f6e65030000000c",
        "000000636f6e74656e742d74797065100000006170706c69636174696f6e2f6a736f6e0d0000003a64657374",
        "696e6174696f6e730700000062696c6c696e670b0000003a726571756573742d69640b0000007468652d7265",
        "7175657374000000007b7d",
    );
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap();
    let bytes: Vec<u8> = (0..hex.len()).step_by(2).map(byte).collect();
    let mut copies = [
        event("a-x", String::new(), START),
        event("a-x", "{}".to_owned(), START),
    ];
    copies[0].ingestor = uid("a-x/billing");
    let plain = Event {
        ingestor: uid("a-x"),
        ..copies[1].clone()
    };
    annotate(&mut copies, Some("the-request"));
    assert_eq!(
        Codec::new(42).encode(&[(Position(7), stored(&copies[1]))]),
        bytes
    );
    disk.create("format-1-7f3a0c11-000000000000002a", 0)
        .unwrap();
    disk.create("a-x-since-1799999999000", 0).unwrap();
    let file = disk
        .create("a-x-7-1800000000000-1800003600000-0", 0)
        .unwrap();
    file.write_at(0, &bytes).unwrap();
    let mut bench = Bench {
        disk,
        ..Bench::new(MIB, &["a-x"])
    };
    bench.restart(LOG, MIB);
    let step = Step {
        is_newest_first: true,
        cursor: None,
        max_events: 9,
        max_bytes: usize::MAX,
    };
    let record = |position| RecordId {
        log: LOG,
        position: Position(position),
    };
    let expected = KeptEvent {
        id: record(7),
        event: plain,
        destinations: vec!["billing".to_owned()],
        withheld: Vec::new(),
        request_id: Some("the-request".into()),
    };
    assert_eq!(
        (expected.copy_record("billing"), expected.own_record()),
        (Some(record(6)), record(8))
    );
    assert_eq!(
        bench.step("a-x", &Selection::default(), step).0.events,
        [expected]
    );
    assert_eq!(bench.state("a-x").since, Some(Millis(1_799_999_999_000)));
}

#[test]
fn a_removed_history_stays_until_it_expires_or_is_erased() {
    for (restarts, is_erased) in [(false, false), (true, false), (false, true)] {
        let mut bench = Bench::new(1 << 20, &["a-gone", "b-kept"]);
        let keeping = |bench: &Bench| {
            store_on(&bench.disk, LOG, 1 << 20).with_removal(crate::Removal::WhenExpired)
        };
        bench.store = keeping(&bench);
        bench.review();
        assert!(bench.keep("a-gone", 3, 0));
        bench.tallies.remove("a-gone");
        if restarts {
            bench.store = keeping(&bench);
        }
        bench.wait(7 * HOUR);
        assert!(bench.keep("b-kept", 1, 0));
        assert_eq!(bench.event_files().len(), 2);
        assert!(!bench.store.states(bench.now).contains_key(&uid("a-gone")));
        if is_erased {
            assert!(bench.store.erase_removed().unwrap() > 0);
        } else {
            bench.wait(3 * HOUR);
        }
        assert_eq!(bench.event_files().len(), 1);
        assert_eq!(bench.all("b-kept").0.len(), 1);
    }
}

#[test]
fn a_start_without_the_flag_keeps_the_histories_that_were_removed_with_it() {
    for turns_history_off in [false, true] {
        let mut bench = Bench::new(MIB, &["a-gone", "b-later"]);
        bench.store = store_on(&bench.disk, LOG, MIB).with_removal(crate::Removal::WhenExpired);
        bench.review();
        assert!(bench.keep("a-gone", 3, 0));
        assert!(bench.keep("b-later", 1, 0));
        bench.tallies.remove("a-gone");
        bench.review();

        bench.restart(LOG, MIB);
        assert_eq!(bench.event_files().len(), 2);
        let for_erasures = bench.store.identities().unwrap();
        assert_eq!(
            for_erasures,
            [owner("a-gone", Tally::default(), None).identity]
        );

        bench.tallies.remove("b-later");
        bench.review();
        assert_eq!(bench.store.removed(), [uid("a-gone")]);
        assert_eq!(bench.event_files().len(), 1);

        if turns_history_off {
            bench.restart(LOG, 0);
        } else {
            bench.wait(10 * HOUR);
        }
        assert!(bench.event_files().is_empty());
    }
}

#[test]
fn a_removed_history_makes_room_first_and_admits_its_gap_when_it_returns() {
    const LIMIT: u64 = 400_000;
    let mut bench = Bench::new(LIMIT, &["a-gone", "b-kept"]);
    bench.store = store_on(&bench.disk, LOG, LIMIT).with_removal(crate::Removal::WhenExpired);
    bench.review();
    for _ in 0..10 {
        assert!(bench.keep("a-gone", 1, 10_000));
    }
    let tally = bench.tallies.remove("a-gone").unwrap();
    bench.wait(HOUR);
    for _ in 0..32 {
        assert!(bench.keep("b-kept", 1, 10_000));
    }
    assert_eq!(
        (bench.all("b-kept").0.len(), bench.reason("b-kept")),
        (32, None)
    );
    bench.tallies.insert("a-gone", tally);
    bench.review();
    assert!(bench.store.complete_since(&uid("a-gone"), bench.now) >= bench.now);
}

#[test]
fn a_scan_of_text_leaves_nothing_in_the_cache_or_for_the_next_file() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    for padding in [2_000, 10, 500] {
        assert!(bench.keep("a-x", 2, padding));
        bench.wait(2 * HOUR);
    }
    assert_eq!(bench.event_files().len(), 3);
    let text = Selection {
        contains: Some("xxxxx".to_owned()),
        ..Selection::default()
    };
    let all = (Vec::from_iter(0..6_u64), Vec::<String>::new());
    let cached = || {
        bench.disk.set_faults(Faults {
            reads: Some(0),
            ..Faults::default()
        });
        let (positions, _) = bench.all("a-x");
        bench.disk.set_faults(Faults::default());
        positions.len()
    };

    assert_eq!(bench.find("a-x", &text, false), all);
    assert_eq!(cached(), 0);
    assert_eq!(bench.all("a-x"), all);
    assert_eq!(cached(), 6);
}

#[test]
fn a_folder_that_does_not_open_is_not_empty_for_an_erasure() {
    for (max_bytes, error, is_empty) in [
        (MIB, ErrorKind::ReadOnlyFilesystem, false),
        (0, ErrorKind::ReadOnlyFilesystem, false),
        (0, ErrorKind::NotFound, true),
    ] {
        let mut store = Store::new(Box::new(move || Err(error.into())), LOG, max_bytes);
        store.begin_round(START);
        assert_eq!(store.identities().is_ok(), is_empty, "{max_bytes}: {error}");
        assert_eq!(store.erase_removed().is_ok(), is_empty);
    }
}

#[test]
fn only_a_namesake_in_the_same_namespace_reads_a_removed_history() {
    let mut bench = Bench::new(MIB, &["a-hook-old"]);
    let restart = |bench: &mut Bench| {
        bench.store = store_on(&bench.disk, LOG, MIB).with_removal(crate::Removal::WhenExpired);
        bench.wait(Duration::from_secs(1));
    };
    restart(&mut bench);
    assert!(bench.keep("a-hook-old", 3, 0));
    let later = ["a-hook-new", "a-other", "b-hook"];
    bench.tallies = later.map(|uid| (uid, Tally::default())).into();
    restart(&mut bench);
    assert!(bench.keep("a-hook-new", 2, 0));
    assert_eq!(later.map(|uid| bench.all(uid).0.len()), [5, 0, 0]);
    assert!(bench.all("a-hook-new").1.is_empty());

    // Without the flag too, or an erasure would miss the old files.
    bench.restart(LOG, MIB);
    assert_eq!(later.map(|uid| bench.all(uid).0.len()), [5, 0, 0]);

    bench.store.erase_removed().unwrap();
    assert_eq!(bench.all("a-hook-new").0.len(), 2);
    assert!(!bench.disk.list().unwrap().concat().contains("a-hook-old"));
}

#[test]
fn a_batch_can_wait_for_a_full_disk_and_leaves_no_gap() {
    let mut bench = Bench::new(MIB, &["a-x"]);
    bench.keep("a-x", 2, 0);
    let batch = bench.accept("a-x", 3, 9_000);
    bench.disk.set_faults(Faults {
        capacity: Some(bench.store.bytes() + 12_000),
        ..Faults::default()
    });
    let offer =
        |bench: &mut Bench| (bench.store).append_if_disk_has_room(&uid("a-x"), &batch, bench.now);
    assert_eq!([offer(&mut bench), offer(&mut bench)], [None; 2]);
    assert_eq!(bench.reason("a-x").unwrap(), "HistoryFailed");
    bench.disk.set_faults(Faults::default());
    assert_eq!(offer(&mut bench), Some(true));
    bench.tallies.get_mut("a-x").unwrap().backlog = 0;
    bench.review();
    assert_eq!(
        (bench.all("a-x"), bench.reason("a-x")),
        ((vec![0, 1, 2, 3, 4], Vec::new()), None)
    );
}

#[test]
fn a_prune_before_the_first_file_leaves_no_gap() {
    let mut bench = Bench::new(MIB, &["a-hook-old"]);
    bench.store = store_on(&bench.disk, LOG, MIB).with_removal(crate::Removal::WhenExpired);
    bench.review();
    let batch = bench.accept("a-hook-old", 1, 0);
    let tally = bench.tallies.remove("a-hook-old").unwrap();
    bench
        .store
        .await_last_events(vec![owner("a-hook-old", tally, None)], bench.now);
    bench.review();
    assert_eq!(bench.store.removed(), [uid("a-hook-old")]);
    assert!(bench.store.append(&uid("a-hook-old"), &batch, bench.now));
    bench.tallies.insert("a-hook-new", Tally::default());
    bench.wait(2 * HOUR);
    assert_eq!(bench.all("a-hook-new").0.len(), 1);
}

#[test]
fn the_subscribers_of_a_shared_webhook_take_the_room_of_one_namespace() {
    let teams = [
        "a-subscriber",
        "b-subscriber",
        "c-subscriber",
        "d-subscriber",
    ];
    let mut bench = Bench::new(MIB, &[&teams[..], &["bank-hook"]].concat());
    for _ in 0..8 {
        bench.keep("bank-hook", 1, 50_000);
    }
    for team in teams.repeat(20) {
        assert!(bench.keep(team, 1, 20_000));
    }
    assert_eq!(bench.all("bank-hook"), whole(0..8));
    assert_eq!(
        teams.map(|it| bench.reason(it).unwrap()),
        ["HistoryFull"; 4]
    );
}
