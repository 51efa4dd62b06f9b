//! Tests the erasure of events from the history's files.

use std::io;

use super::*;
use crate::erasure::Erasure;
use delivery::attempts::AttemptLine;

const HOOK: &str = "shop-hook";
const ADDRESS: &str = "ann@example.com";
const ID: &str = "header/of-ann";

fn line(accepted_at: Millis, event_id: &str, answer: &str) -> Vec<u8> {
    let line = AttemptLine {
        accepted_at: accepted_at.0,
        event_id: event_id.to_owned(),
        answer: Some(answer.to_owned()),
        ..AttemptLine::default()
    };
    format!("{}\n", serde_json::to_string(&line).unwrap()).into_bytes()
}

impl Bench {
    /// Returns seven events, of which the fifth has the address. A crash has left it in two files.
    fn with_ann() -> Self {
        let mut bench = Self::new(64 * MIB, &[HOOK]);
        bench.keep(HOOK, 3, 0);
        let mut batch = bench.accept(HOOK, 3, 0);
        let event_id = ID.into();
        batch.events[1].1 = stored(&Event {
            event_id,
            ..event(HOOK, ADDRESS.to_owned(), START)
        });
        assert!(bench.store.append(&uid(HOOK), &batch, START));
        bench.restart(LOG, 64 * MIB);
        assert!(bench.write(HOOK, &batch));
        bench.wait(2 * HOUR);
        bench.keep(HOOK, 1, 0);
        let repeat = line(bench.now, ID, ADDRESS);
        let lines = [
            line(START, ID, ADDRESS),
            line(START, "header/one", "fine"),
            repeat,
        ];
        assert!(
            bench
                .store
                .append_attempts(&uid(HOOK), &lines.concat(), bench.now)
        );
        for (name, _) in bench.disk.files() {
            bench.disk.open(&name).unwrap().sync().unwrap();
        }
        bench.disk.sync_dir().unwrap();
        bench
    }

    fn erase_ann(&mut self) -> io::Result<()> {
        let mut erasure = Erasure::new(self.now);
        erasure.add(START, ID, Some(&uid(HOOK)));
        let erasure = Arc::new(erasure);
        self.store
            .remember(Arc::clone(&erasure), &[uid(HOOK)])
            .unwrap();
        let places = self.store.files_to_erase(&[uid(HOOK)], &erasure).unwrap();
        places
            .iter()
            .try_for_each(|it| self.store.erase_in(it, &erasure).map(drop))
    }

    fn files_with(&self, text: &str) -> usize {
        let contents = self
            .disk
            .files()
            .into_iter()
            .map(|(name, _)| self.disk.contents(&name));
        contents
            .filter(|it| String::from_utf8_lossy(it).contains(text))
            .count()
    }
}

#[test]
fn an_event_goes_with_its_repeat_and_its_attempts_even_late_ones() {
    let mut bench = Bench::with_ann();
    assert_eq!(bench.files_with(ADDRESS), 4);
    bench.erase_ann().unwrap();
    let later_retry = line(bench.now.plus(Duration::from_secs(1)), ID, ADDRESS);
    let late = [
        line(START, ID, ADDRESS),
        later_retry,
        line(START, "header/one", "late"),
    ];
    assert!(
        bench
            .store
            .append_attempts(&uid(HOOK), &late.concat(), bench.now)
    );
    bench.keep(HOOK, 1, 0);

    assert_eq!(
        [ADDRESS, ID, "fine", "late"].map(|it| bench.files_with(it)),
        [0, 0, 1, 1]
    );
    assert_eq!(bench.all(HOOK), (vec![0, 1, 2, 3, 5, 6, 7], Vec::new()));
    let on_disk: usize = bench.disk.files().iter().map(|(_, len)| len).sum();
    assert_eq!(bench.store.bytes(), on_disk as u64);
}

#[test]
fn after_a_power_cut_the_event_is_found_again_or_gone() {
    for operations in 0.. {
        let mut bench = Bench::with_ann();
        let crash_after = Some(operations);
        bench.disk.set_faults(Faults {
            crash_after,
            ..Faults::default()
        });
        let was_complete = bench.erase_ann().is_ok();
        bench.disk.crash();
        bench.restart(LOG, 64 * MIB);
        let (found, damage) = bench.all(HOOK);
        assert_eq!(damage, [""; 0]);
        assert!(
            found.contains(&4) || bench.files_with(ADDRESS) == 0,
            "cut after {operations}"
        );

        bench.erase_ann().unwrap();
        assert_eq!([ADDRESS, "fine"].map(|it| bench.files_with(it)), [0, 1]);
        assert_eq!(bench.all(HOOK), (vec![0, 1, 2, 3, 5, 6], Vec::new()));
        if was_complete {
            assert!(!found.contains(&4) && operations > 20);
            return;
        }
    }
}

/// Ann's event is the second of a file that began half an hour before it. The next file has an event that is older
/// than hers by `lateness`.
fn with_late_event(ingestor: &'static str, lateness: Duration) -> Bench {
    let mut bench = Bench::new(64 * MIB, &[ingestor]);
    bench.keep(ingestor, 1, 0);
    bench.wait(HOUR / 2);
    for (body, age) in [(ADDRESS, Duration::ZERO), ("late", lateness)] {
        let mut batch = bench.accept(ingestor, 1, 0);
        batch.events[0].1 = stored(&event(ingestor, body.to_owned(), bench.now.minus(age)));
        assert!(bench.write(ingestor, &batch));
        bench.restart(LOG, 64 * MIB);
    }
    assert_eq!(bench.event_files().len(), 2);
    bench
}

#[test]
fn a_late_event_hides_no_newer_one_from_a_search_and_expires_none() {
    let subscriber = "shop-subscriber";
    for (ingestor, lateness) in [(subscriber, HOUR / 4), (subscriber, HOUR), (HOOK, HOUR)] {
        let mut bench = with_late_event(ingestor, lateness);
        let recent = Selection {
            since: Some(crate::event::to_timestamp(bench.now)),
            ..Selection::default()
        };
        assert_eq!(bench.find(ingestor, &recent, true), whole(1..2));
        bench.wait(bench.keep_for - Duration::from_mins(1));
        assert_eq!(bench.all(ingestor), whole(1..2));
        bench.wait(HOUR);
        assert_eq!(bench.files_with(ADDRESS), 0);
    }
}

#[test]
fn a_late_event_hides_no_newer_one_from_an_erasure() {
    for lateness in [HOUR / 4, 2 * HOUR] {
        let mut bench = with_late_event(HOOK, lateness);
        // With a third file, the first is no neighbour of the last.
        let mut batch = bench.accept(HOOK, 1, 0);
        batch.events[0].1 = stored(&event(HOOK, "late".to_owned(), bench.now.minus(lateness)));
        assert!(bench.write(HOOK, &batch));
        // The first erasure learns where the files end, and the second relies on that.
        for (id, remaining) in [("header/absent", 1), ("header/one", 0)] {
            let mut erasure = Erasure::new(bench.now);
            erasure.add(bench.now, id, Some(&uid(HOOK)));
            for place in bench.store.files_to_erase(&[uid(HOOK)], &erasure).unwrap() {
                bench.store.erase_in(&place, &erasure).unwrap();
            }
            assert_eq!(bench.files_with(ADDRESS), remaining);
        }
        assert_eq!(bench.all(HOOK), (vec![0, 2, 3], Vec::new()));
    }
}

#[test]
fn no_response_is_stored_whose_event_the_history_lacks() {
    let respond = |bench: &mut Bench, accepted_at: Millis| {
        let lines = line(accepted_at, ID, ADDRESS);
        assert!(bench.store.append_attempts(&uid(HOOK), &lines, bench.now));
        [ID, ADDRESS].map(|it| bench.files_with(it))
    };
    let mut bench = Bench::new(64 * MIB, &[HOOK]);
    bench.keep(HOOK, 1, 0);
    assert_eq!(respond(&mut bench, Millis(START.0 - 1)), [1, 0]);

    bench.wait(HOUR / 2);
    let gap_end = bench.now;
    let mut with_gap = owner(HOOK, bench.tallies[HOOK], Some(bench.keep_for));
    with_gap.bypassed_at = Some(gap_end);
    bench.store.review(vec![with_gap], gap_end);
    bench.restart(LOG, 64 * MIB);
    assert_eq!(respond(&mut bench, gap_end), [1, 0]);
    assert_eq!(respond(&mut bench, Millis(gap_end.0 + 1)), [1, 1]);
}
