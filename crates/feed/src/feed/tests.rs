//! Tests a source with fixed scenarios, and with random histories of the source, its API server and its journal.

mod histories;

use base::{testing::clock::ManualClock, time::Clock as _};
use bytes::Bytes;

use super::*;
use crate::{Page, WatchEvent};

fn object(uid: &str, version: Version) -> Object {
    Object {
        key: uid.into(),
        uid: uid.into(),
        version,
        body: Bytes::from(format!("{uid}/{version}")),
        gone: false,
    }
}

fn page(objects: Vec<Object>, version: Version, next: Option<&str>) -> Page {
    Page {
        objects,
        version,
        next: next.map(Into::into),
    }
}

const fn following(initial: Initial) -> Following {
    Following {
        initial,
        scope: Scope::Namespace,
        deletions: false,
    }
}

fn after(version: Version) -> Progress {
    Progress {
        place: Some(WatchPosition::After(version)),
        ..Progress::default()
    }
}

/// A source under test, with a clock that the test moves.
struct Bench {
    feed: Feed,
    clock: ManualClock,
}

impl Bench {
    fn new(initial: Initial, progress: Progress) -> Self {
        Self {
            feed: Feed::new(following(initial), progress),
            clock: ManualClock::at(Millis(1_000)),
        }
    }

    fn now(&self) -> Now {
        Now {
            instant: self.clock.instant(),
            wall: self.clock.now(),
        }
    }

    fn next_request(&mut self) -> Option<Ask> {
        self.feed.next_request(self.clock.instant())
    }

    /// Moves the clock to the time until which the tested `Feed` waits before its next request. Returns how long
    /// the wait was.
    fn skip_wait(&mut self) -> Duration {
        let until = self.feed.next_wakeup().unwrap();
        let wait = until.saturating_duration_since(self.clock.instant());
        self.clock.advance(wait);
        wait
    }

    fn answer_version(&mut self, version: Version) {
        assert_eq!(self.next_request(), Some(Ask::Look));
        self.feed.on_current_version(self.now(), version);
    }

    fn open_watch(&mut self, from: Version) {
        assert_eq!(self.next_request(), Some(Ask::Watch(from)));
        self.feed.on_watch_opened(self.now().instant);
        self.feed.on_tick(self.clock.instant() + GRANTED_AFTER);
        assert_eq!(self.feed.standing(), FeedState::Follows);
    }

    fn receive(&mut self, change: WatchEvent) {
        self.feed.on_watch_event(self.now(), change, 0.5);
    }

    fn answer_page(&mut self, token: Option<&str>, answer: Page) {
        let Some(Ask::Page { token: asked, .. }) = self.next_request() else {
            panic!("{:?}", self.feed)
        };
        assert_eq!(asked.as_deref(), token);
        self.feed.on_page(self.now(), answer, 100);
    }

    fn fail(&mut self, failure: Failure) {
        self.feed.on_failure(self.now(), failure, 0.5);
    }

    /// Lets the journal store the next batch of objects. Returns the versions of these objects.
    fn append_batch(&mut self) -> Vec<Version> {
        let batch = self.feed.take_batch().unwrap_or_default();
        self.feed.on_appended(self.now(), 0);
        batch.iter().map(|object| object.version).collect()
    }

    fn position(&self) -> Option<&WatchPosition> {
        self.feed.progress().place.as_ref()
    }
}

#[test]
fn initial_skip_watches_from_now() {
    let mut bench = Bench::new(Initial::Skip, Progress::default());
    assert_eq!(bench.feed.standing(), FeedState::Begins);
    bench.answer_version(40);
    assert_eq!(bench.position(), Some(&WatchPosition::After(40)));
    bench.open_watch(40);
    bench.receive(WatchEvent::Put(object("a", 41)));
    bench.receive(WatchEvent::Put(object("b", 43)));
    assert_eq!(
        bench.position(),
        Some(&WatchPosition::After(40)),
        "nothing is told yet"
    );
    assert_eq!(bench.append_batch(), [41, 43]);
    assert_eq!(bench.position(), Some(&WatchPosition::After(43)));
    assert_eq!(bench.feed.progress().told, 2);
    bench.receive(WatchEvent::Bookmark(60));
    assert_eq!(bench.position(), Some(&WatchPosition::After(60)));
}

#[test]
fn initial_emit_lists_then_watches() {
    let mut bench = Bench::new(Initial::Emit, Progress::default());
    bench.answer_version(40);
    bench.answer_page(
        None,
        page(vec![object("a", 7), object("b", 9)], 41, Some("t1")),
    );
    assert_eq!(
        bench.next_request(),
        None,
        "the page before waits for the journal"
    );
    let batch = bench.feed.take_batch().unwrap();
    assert_eq!(batch.len(), 2);
    bench.answer_page(Some("t1"), page(vec![object("c", 3)], 41, Some("t2")));
    assert_eq!(bench.feed.take_batch(), None, "one batch at a time");
    bench.feed.on_appended(bench.now(), 0);
    let Some(WatchPosition::Within(list)) = bench.position() else {
        panic!("{:?}", bench.feed)
    };
    assert_eq!((list.first, list.token.as_deref()), (Some(41), Some("t1")));
    assert_eq!(bench.append_batch(), [3]);
    // The list has become too old: later pages are newer, and the watch begins where the first was.
    assert!(matches!(bench.next_request(), Some(Ask::Page { .. })));
    let token = Some("t3".into());
    bench.fail(Failure::Forgotten { token });
    bench.answer_page(Some("t3"), page(vec![object("d", 50)], 52, None));
    assert_eq!(bench.append_batch(), [50]);
    bench.open_watch(41);
    assert_eq!(bench.feed.progress().gaps, 0);
}

#[test]
fn page_size_follows_object_size() {
    for (bytes, limit) in [(16 * 2_048, 500), (16 * 4_096, 256), (16 * 1_500_000, 1)] {
        let mut bench = Bench::new(Initial::Emit, Progress::default());
        bench.answer_version(40);
        assert!(matches!(
            bench.next_request(),
            Some(Ask::Page { limit: 16, .. })
        ));
        let objects = (1..=16).map(|version| object("a", version)).collect();
        let now = bench.now();
        bench.feed.on_page(now, page(objects, 41, Some("t")), bytes);
        bench.append_batch();
        assert!(
            matches!(bench.next_request(), Some(Ask::Page { limit: asked, .. }) if asked == limit)
        );
    }
}

#[test]
fn oversized_page_is_retried_smaller() {
    let mut bench = Bench::new(Initial::Emit, Progress::default());
    bench.answer_version(40);
    let mut limits = Vec::new();
    while let Some(Ask::Page { limit, token: None }) = bench.next_request() {
        limits.push(limit);
        bench.fail(Failure::TooLong);
    }
    assert_eq!(limits, [16, 4, 1]);
    let FeedState::Stands(Trouble::Refused(why)) = bench.feed.standing() else {
        panic!("{:?}", bench.feed)
    };
    assert!(why.contains("more than 16777216 bytes"), "{why}");
}

#[test]
fn another_core_goes_on_from_the_cursor() {
    let mut bench = Bench::new(Initial::Emit, after(40));
    bench.answer_version(90);
    bench.open_watch(40);
}

#[test]
fn expired_version_relists_newer_objects() {
    for (newer, gaps) in [(vec![], 0), (vec![object("b", 55)], 1)] {
        let mut bench = Bench::new(Initial::Skip, after(40));
        bench.answer_version(90);
        assert_eq!(bench.next_request(), Some(Ask::Watch(40)));
        bench.fail(Failure::Forgotten { token: None });
        let objects = std::iter::once(object("a", 12)).chain(newer.clone());
        bench.answer_page(None, page(objects.collect(), 91, None));
        let versions: Vec<_> = newer.iter().map(|object| object.version).collect();
        assert_eq!(bench.append_batch(), versions);
        bench.open_watch(91);
        assert_eq!(bench.feed.progress().gaps, gaps);
        let missed = bench.feed.progress().gap.map(|gap| gap.missed);
        assert_eq!(missed, (gaps > 0).then_some(Missed::Replaced));
    }
}

#[test]
fn restored_server_is_noticed() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    bench.answer_version(30);
    bench.open_watch(30);
    let now = Millis(1_000);
    let gap = Gap {
        missed: Missed::Restored,
        since: now,
        until: now,
    };
    assert_eq!(bench.feed.progress().gap, Some(gap));
}

#[test]
fn only_untimely_watch_end_is_a_failure() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    bench.answer_version(40);
    bench.open_watch(40);
    bench.receive(WatchEvent::Bookmark(44));
    bench.clock.advance(WATCH);
    bench.feed.on_watch_ended(bench.now(), 0.5);
    bench.open_watch(44);
    bench.clock.advance(WATCH / 2);
    bench.feed.on_watch_ended(bench.now(), 0.5);
    assert!(!bench.feed.needs_open_request());
    bench.skip_wait();
    bench.answer_version(44);
}

#[test]
fn quiet_watch_advances_without_bookmarks() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    for (current, from) in [(50, 40), (60, 50), (70, 60)] {
        bench.answer_version(current);
        bench.open_watch(from);
        bench.clock.advance(WATCH);
        bench.feed.on_watch_ended(bench.now(), 0.5);
        assert_eq!(bench.position(), Some(&WatchPosition::After(current)));
    }
    assert_eq!(bench.feed.progress().gaps, 0);
}

#[test]
fn watch_that_ends_at_once_relists() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    bench.answer_version(90);
    let mut waits = Vec::new();
    for version in [40, 91, 92, 93] {
        assert_eq!(bench.next_request(), Some(Ask::Watch(version)));
        bench.feed.on_watch_opened(bench.now().instant);
        assert_eq!(bench.feed.standing(), FeedState::CatchesUp);
        bench.feed.on_watch_ended(bench.now(), 0.5);
        if bench.feed.next_wakeup().is_some() {
            waits.push(bench.skip_wait());
            bench.answer_version(version);
        }
        let newest = version.max(90) + 1;
        bench.answer_page(None, page(vec![object("a", newest)], newest, None));
        assert_eq!(bench.append_batch(), [newest]);
    }
    assert!(waits.len() == 3 && waits.is_sorted(), "{waits:?}");
    bench.open_watch(94);
}

#[test]
fn lasting_outage_backs_off_and_is_reported() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    let mut waits = Vec::new();
    for _ in 0..8 {
        assert_eq!(bench.next_request(), Some(Ask::Look));
        bench.fail(Failure::Lost {
            message: "refused".to_owned(),
            wait: None,
        });
        waits.push(bench.skip_wait());
    }
    assert!(
        waits.is_sorted() && waits[0] < Duration::from_millis(200),
        "{waits:?}"
    );
    assert_eq!(waits[7], API_BACKOFF.1.mul_f64(0.875));
    let lost = Trouble::Lost("refused".to_owned());
    assert_eq!(bench.feed.standing(), FeedState::Stands(lost));
    bench.answer_version(40);
    bench.open_watch(40);
    bench.fail(Failure::Lost {
        message: String::new(),
        wait: Some(Duration::from_secs(9)),
    });
    assert_eq!(
        bench.skip_wait(),
        Duration::from_secs(9),
        "as the server asks"
    );
}

#[test]
fn a_denial_is_explained_by_what_the_server_serves() {
    for (found, trouble) in [
        (Found::Nothing, Trouble::NoKind),
        (Found::Unwatchable, Trouble::Unwatchable),
        (Found::Kind { namespaced: false }, Trouble::NoNamespace),
        (Found::Kind { namespaced: true }, Trouble::Forbidden("list")),
    ] {
        let mut bench = Bench::new(Initial::Skip, Progress::default());
        bench.next_request();
        bench.fail(Failure::Denied { missing: "list" });
        assert_eq!(bench.next_request(), Some(Ask::Find));
        bench.feed.on_discovery(bench.now(), found);
        assert_eq!(bench.feed.standing(), FeedState::Stands(trouble));
        assert!(bench.skip_wait() <= Duration::from_secs(20));
        bench.answer_version(5);
        bench.open_watch(5);
    }
}

#[test]
fn refusing_journal_closes_the_watch() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    let full = Trouble::Full("full".to_owned());
    for round in 0..3 {
        bench.answer_version(50);
        assert_eq!(bench.next_request(), Some(Ask::Watch(40)));
        bench.feed.on_watch_opened(bench.now().instant);
        // Once is no reason to tell; and then it is told until something is taken.
        let is_stalled = bench.feed.standing() == FeedState::Stands(full.clone());
        assert_eq!(is_stalled, round > 1);
        bench.receive(WatchEvent::Put(object("a", 41)));
        assert_eq!(bench.feed.take_batch().unwrap().len(), 1);
        bench.receive(WatchEvent::Put(object("b", 42)));
        bench.feed.on_append_failed(bench.now(), full.clone(), 0.5);
        assert!(!bench.feed.needs_open_request());
        assert_eq!(bench.feed.take_batch(), None, "nothing is kept in memory");
        bench.skip_wait();
    }
    bench.answer_version(50);
    assert_eq!(bench.next_request(), Some(Ask::Watch(40)));
    bench.feed.on_watch_opened(bench.now().instant);
    bench.receive(WatchEvent::Put(object("a", 41)));
    assert_eq!(bench.append_batch(), [41]);
    assert_eq!(bench.feed.standing(), FeedState::Follows);
}

#[test]
fn oversized_object_is_a_gap() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    bench.answer_version(40);
    bench.open_watch(40);
    bench.receive(WatchEvent::Put(object("a", 41)));
    bench.feed.take_batch();
    bench.feed.on_appended(bench.now(), 1);
    let progress = bench.feed.progress();
    let missed = progress.gap.map(|gap| gap.missed);
    assert_eq!(missed, Some(Missed::TooLarge));
    assert_eq!(progress.place, Some(WatchPosition::After(41)));
}

#[test]
fn read_ahead_is_bounded() {
    let mut bench = Bench::new(Initial::Skip, after(0));
    bench.answer_version(0);
    bench.open_watch(0);
    let mut read = 0;
    while bench.feed.has_room() {
        read += 1;
        bench.receive(WatchEvent::Put(object("a", read)));
    }
    assert_eq!(read, 500);
    bench.append_batch();
    let large = Object {
        body: vec![0; MOST_BYTES].into(),
        ..object("a", 600)
    };
    bench.receive(WatchEvent::Put(large));
    assert!(!bench.feed.has_room());
}

#[test]
fn deletions_survive_an_expired_version() {
    let deletions = Following {
        deletions: true,
        ..following(Initial::Skip)
    };
    let mut bench = Bench::new(Initial::Skip, Progress::default());
    bench.feed = Feed::new(deletions, Progress::default());
    bench.answer_version(40);
    bench.open_watch(40);
    let gone = |uid: &str, version| Object {
        gone: true,
        ..object(uid, version)
    };
    bench.receive(WatchEvent::Gone(gone("a", 41)));
    assert_eq!(bench.feed.take_batch().unwrap()[0].id(), "object/a/deleted");
    bench.feed.on_appended(bench.now(), 0);
    bench.fail(Failure::Forgotten { token: None });
    let past = |asked: Option<Ask>, expected: Option<&str>| match asked {
        Some(Ask::Past { version, token, .. }) => {
            assert_eq!((version, token.as_deref()), (41, expected));
        }
        other => panic!("{other:?}"),
    };
    past(bench.next_request(), None);
    let before = vec![object("b", 3), object("c", 4)];
    let now = bench.now();
    bench
        .feed
        .on_earlier_page(now, page(before, 41, Some("p")), 100);
    bench.answer_page(
        None,
        page(vec![object("c", 4), object("e", 50)], 60, Some("t")),
    );
    let batch: Vec<_> = bench
        .feed
        .take_batch()
        .unwrap()
        .iter()
        .map(Object::id)
        .collect();
    assert_eq!(batch, ["object/b/deleted", "object/e/50"]);
    bench.feed.on_appended(bench.now(), 0);
    past(bench.next_request(), Some("p"));
    let now = bench.now();
    bench
        .feed
        .on_earlier_page(now, page(vec![object("d", 5)], 41, None), 100);
    assert!(matches!(bench.position(), Some(WatchPosition::Within(list)) if list.token.is_none()));
    assert_eq!(bench.feed.take_batch().unwrap()[0].id(), "object/d/deleted");
    bench.feed.on_appended(bench.now(), 0);
    bench.answer_page(Some("t"), page(Vec::new(), 60, None));
    bench.open_watch(60);
    let gap = bench.feed.progress().gap.map(|gap| gap.missed);
    assert_eq!(gap, Some(Missed::Replaced));
    bench.receive(WatchEvent::Bookmark(60));
    // The server has forgotten the objects, too.
    bench.fail(Failure::Forgotten { token: None });
    assert!(matches!(
        bench.next_request(),
        Some(Ask::Past { version: 60, .. })
    ));
    bench.fail(Failure::Forgotten { token: None });
    bench.answer_page(None, page(Vec::new(), 70, None));
    bench.open_watch(70);
    let gap = bench.feed.progress().gap.map(|gap| gap.missed);
    assert_eq!(gap, Some(Missed::Deletions));
}

#[test]
fn repeated_list_counts_one_gap() {
    let mut progress = after(40);
    progress.time = Some(Millis(400));
    let mut bench = Bench::new(Initial::Skip, progress);
    bench.answer_version(90);
    assert_eq!(bench.next_request(), Some(Ask::Watch(40)));
    bench.fail(Failure::Forgotten { token: None });
    for _ in 0..3 {
        let list = page(vec![object("a", 55)], 91, None);
        bench.answer_page(None, list);
        assert!(bench.feed.take_batch().is_some());
        let full = Trouble::Full(String::new());
        bench.feed.on_append_failed(bench.now(), full, 0.5);
        assert_eq!(bench.feed.progress().time, Some(Millis(400)));
        bench.skip_wait();
        bench.answer_version(91);
    }
    let now = bench.now();
    bench.answer_page(None, page(vec![object("a", 55)], 91, None));
    assert_eq!(bench.append_batch(), [55]);
    let progress = bench.feed.progress();
    let gap = Gap {
        missed: Missed::Replaced,
        since: Millis(400),
        until: now.wall,
    };
    assert_eq!((progress.gaps, progress.gap), (1, Some(gap)));
    assert_eq!(progress.time, Some(now.wall));
}

#[test]
fn deletion_gap_outranks_replaced_versions() {
    let deletions = Following {
        deletions: true,
        ..following(Initial::Skip)
    };
    let mut bench = Bench::new(Initial::Skip, Progress::default());
    bench.feed = Feed::new(deletions, after(40));
    bench.answer_version(90);
    assert_eq!(bench.next_request(), Some(Ask::Watch(40)));
    bench.fail(Failure::Forgotten { token: None });
    assert!(matches!(
        bench.next_request(),
        Some(Ask::Past { version: 40, .. })
    ));
    bench.fail(Failure::Forgotten { token: None });
    bench.answer_page(None, page(vec![object("a", 55)], 91, None));
    assert_eq!(bench.append_batch(), [55]);
    let missed = |bench: &Bench| bench.feed.progress().gap.map(|gap| gap.missed);
    assert_eq!(missed(&bench), Some(Missed::Deletions));
    assert_eq!(bench.feed.progress().gaps, 1);
    // Another time is another gap.
    bench.open_watch(91);
    bench.clock.advance(WATCH / 2);
    bench.receive(WatchEvent::Bookmark(95));
    bench.fail(Failure::Forgotten { token: None });
    let past = bench.next_request();
    assert!(matches!(past, Some(Ask::Past { version: 95, .. })));
    let now = bench.now();
    bench
        .feed
        .on_earlier_page(now, page(Vec::new(), 95, None), 9);
    bench.answer_page(None, page(vec![object("a", 99)], 99, None));
    assert_eq!(missed(&bench), Some(Missed::Replaced));
}
