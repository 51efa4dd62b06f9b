//! Tests a source with fixed scenarios, and with random histories of the source, its API server and its journal.

mod histories;

use base::{testing::clock::ManualClock, time::Clock as _};
use bytes::Bytes;

use super::*;
use crate::{Page, WatchEvent};

const EXPIRED: Failure = Failure::Forgotten { token: None };

pub(crate) fn object(uid: &str, version: Version) -> Object {
    Object {
        key: uid.into(),
        uid: uid.into(),
        version,
        body: Bytes::from(format!("{uid}/{version}")),
        gone: false,
        managers: Box::default(),
    }
}

pub(crate) fn deleted(mut object: Object) -> Object {
    object.gone = true;
    object
}

fn page(objects: Vec<Object>, version: Version, next: Option<&str>) -> Page {
    Page {
        objects,
        version,
        next: next.map(Into::into),
    }
}

const fn following(initial: Initial) -> FeedSettings {
    FeedSettings {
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

    fn with_deletions(progress: Progress) -> Self {
        let mut bench = Self::new(Initial::Skip, progress);
        bench.feed.settings.deletions = true;
        bench
    }

    /// Returns a source whose watch from this version is open.
    fn watching(version: Version) -> Self {
        let mut bench = Self::new(Initial::Skip, after(version));
        bench.answer_version(version);
        bench.open_watch(version);
        bench
    }

    fn now(&self) -> Now {
        Now {
            instant: self.clock.instant(),
            wall: self.clock.now(),
        }
    }

    fn next_request(&mut self) -> Option<ApiRequest> {
        self.feed.next_request(self.clock.instant())
    }

    /// Moves the clock to the end of the feed's wait. Returns how long that was.
    fn skip_wait(&mut self) -> Duration {
        let until = self.feed.next_wakeup().unwrap();
        let wait = until.saturating_duration_since(self.clock.instant());
        self.clock.advance(wait);
        wait
    }

    fn answer_version(&mut self, version: Version) {
        assert_eq!(self.next_request(), Some(ApiRequest::Look));
        self.feed.on_current_version(self.now(), version);
    }

    /// Lets the requested watch begin. The source can't know yet that it is granted.
    fn begin_watch(&mut self, from: Version) {
        assert_eq!(self.next_request(), Some(ApiRequest::Watch(from)));
        self.feed.on_watch_opened(self.now().instant);
    }

    fn open_watch(&mut self, from: Version) {
        self.begin_watch(from);
        self.feed
            .on_tick(self.clock.instant() + WATCH_ACCEPTED_AFTER);
        assert_eq!(self.feed.state(), FeedState::Follows);
    }

    fn end_watch_after(&mut self, duration: Duration) {
        self.clock.advance(duration);
        self.feed.on_watch_ended(self.now(), 0.5);
    }

    fn receive(&mut self, change: WatchEvent) {
        self.feed.on_watch_event(self.now(), change, 0.5);
    }

    fn answer_page(&mut self, token: Option<&str>, answer: Page) {
        let Some(ApiRequest::Page { token: asked, .. }) = self.next_request() else {
            panic!("{:?}", self.feed)
        };
        assert_eq!(asked.as_deref(), token);
        self.feed.on_page(self.now(), answer, 100);
    }

    /// Answers the request for a page of the earlier list with a page, or with 410.
    fn answer_earlier_page(&mut self, version: Version, token: Option<&str>, page: Option<Page>) {
        let (limit, token) = (self.feed.page_limit, token.map(Into::into));
        let expected = ApiRequest::Past {
            version,
            limit,
            token,
        };
        assert_eq!(self.next_request(), Some(expected));
        match page {
            Some(page) => self.feed.on_snapshot_page(self.now(), page, 100),
            None => self.fail(EXPIRED),
        }
    }

    fn fail(&mut self, failure: Failure) {
        self.feed.on_failure(self.now(), failure, 0.5);
    }

    /// Lets the journal store the next batch of objects. Returns their event ids without the prefix.
    fn append_batch(&mut self) -> Vec<String> {
        let batch = self.feed.take_batch().unwrap_or_default();
        self.feed.acknowledge_batch(self.now(), 0);
        let ids = batch.iter().map(Object::id);
        ids.map(|id| id.replace("object/", "")).collect()
    }

    fn missed(&self) -> Option<GapCause> {
        self.feed.progress().gap.map(|gap| gap.missed)
    }

    fn position(&self) -> Option<&WatchPosition> {
        self.feed.progress().place.as_ref()
    }
}

#[test]
fn initial_skip_watches_from_now() {
    let mut bench = Bench::new(Initial::Skip, Progress::default());
    assert_eq!(bench.feed.state(), FeedState::Begins);
    bench.answer_version(40);
    assert_eq!(bench.position(), Some(&WatchPosition::After(40)));
    bench.open_watch(40);
    bench.receive(WatchEvent::Modified(object("a", 41)));
    bench.receive(WatchEvent::Modified(object("b", 43)));
    assert_eq!(bench.position(), Some(&WatchPosition::After(40)));
    assert_eq!(bench.append_batch(), ["a/41", "b/43"]);
    assert_eq!(bench.position(), Some(&WatchPosition::After(43)));
    assert_eq!(bench.feed.progress().told, 2);
    bench.receive(WatchEvent::Bookmark(60));
    assert_eq!(bench.position(), Some(&WatchPosition::After(60)));
}

#[test]
fn initial_emit_lists_then_watches() {
    let mut bench = Bench::new(Initial::Emit, Progress::default());
    bench.answer_version(40);
    let objects = vec![object("a", 7), object("b", 9)];
    bench.answer_page(None, page(objects, 41, Some("t1")));
    assert_eq!(bench.next_request(), None, "a page waits for the journal");
    assert_eq!(bench.feed.take_batch().unwrap().len(), 2);
    bench.answer_page(Some("t1"), page(vec![object("c", 3)], 41, Some("t2")));
    assert_eq!(bench.feed.take_batch(), None, "one batch at a time");
    bench.feed.acknowledge_batch(bench.now(), 0);
    let Some(WatchPosition::Within(list)) = bench.position() else {
        panic!("{:?}", bench.feed)
    };
    assert_eq!((list.first, list.token.as_deref()), (Some(41), Some("t1")));
    assert_eq!(bench.append_batch(), ["c/3"]);
    // The list has become too old: later pages are newer, and the watch begins where the first was.
    assert!(matches!(
        bench.next_request(),
        Some(ApiRequest::Page { .. })
    ));
    let token = Some("t3".into());
    bench.fail(Failure::Forgotten { token });
    bench.answer_page(Some("t3"), page(vec![object("d", 50)], 52, None));
    assert_eq!(bench.append_batch(), ["d/50"]);
    bench.open_watch(41);
    assert_eq!(bench.feed.progress().gaps, 0);
}

#[test]
fn page_size_follows_object_size() {
    for (bytes, limit) in [(16 * 2_048, 500), (16 * 4_096, 256), (16 * 1_500_000, 1)] {
        let mut bench = Bench::new(Initial::Emit, Progress::default());
        bench.answer_version(40);
        let request = |limit, token| Some(ApiRequest::Page { limit, token });
        assert_eq!(bench.next_request(), request(16, None));
        let objects = (1..=16).map(|version| object("a", version)).collect();
        let page = page(objects, 41, Some("t"));
        bench.feed.on_page(bench.now(), page, bytes);
        bench.append_batch();
        assert_eq!(bench.next_request(), request(limit, Some("t".into())));
    }
}

#[test]
fn one_page_of_small_objects_restores_the_largest_page_size() {
    for (oversized_pages, limit) in [(0, 16), (1, 4), (2, 1)] {
        let mut bench = Bench::new(Initial::Emit, Progress::default());
        bench.answer_version(40);
        for _ in 0..oversized_pages {
            bench.next_request();
            bench.fail(Failure::TooLong);
        }
        let request = |limit, token| Some(ApiRequest::Page { limit, token });
        assert_eq!(bench.next_request(), request(limit, None));
        let page = page(vec![object("a", 1)], 41, Some("t"));
        bench.feed.on_page(bench.now(), page, 2_048);
        bench.append_batch();
        assert_eq!(bench.next_request(), request(500, Some("t".into())));
    }
}

#[test]
fn oversized_page_is_retried_smaller() {
    let mut bench = Bench::new(Initial::Emit, Progress::default());
    bench.answer_version(40);
    let mut limits = Vec::new();
    while let Some(ApiRequest::Page { limit, token: None }) = bench.next_request() {
        limits.push(limit);
        bench.fail(Failure::TooLong);
    }
    assert_eq!(limits, [16, 4, 1]);
    let FeedState::Stands(SourceError::Refused(why)) = bench.feed.state() else {
        panic!("{:?}", bench.feed)
    };
    assert!(why.contains("sends no pages"), "{why}");
}

/// Such a server also answers the request for its version with all objects.
#[test]
fn a_server_without_pages_is_named_before_the_first_page() {
    for initial in [Initial::Emit, Initial::Skip] {
        let mut bench = Bench::new(initial, Progress::default());
        while let Some(request) = bench.next_request() {
            assert_eq!(request, ApiRequest::Look);
            bench.fail(Failure::TooLong);
        }
        let FeedState::Stands(SourceError::Refused(why)) = bench.feed.state() else {
            panic!("{:?}", bench.feed)
        };
        assert!(why.contains("no pages, and its list exceeds 16 MiB"));
    }
}

#[test]
fn expired_version_relists_newer_objects() {
    for (version, ids) in [(13, &[][..]), (55, &["b/55"])] {
        // With a stored position, even `Emit` begins with a watch.
        let mut bench = Bench::new(Initial::Emit, after(40));
        bench.answer_version(90);
        assert_eq!(bench.next_request(), Some(ApiRequest::Watch(40)));
        bench.fail(EXPIRED);
        let objects = vec![object("a", 12), object("b", version)];
        bench.answer_page(None, page(objects, 91, None));
        assert_eq!(bench.append_batch(), ids);
        bench.open_watch(91);
        assert_eq!(bench.feed.progress().gaps, ids.len() as u64);
        assert_eq!(bench.missed(), ids.first().map(|_| GapCause::Replaced));
    }
}

#[test]
fn restored_server_is_noticed() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    bench.answer_version(30);
    bench.open_watch(30);
    let now = Millis(1_000);
    let gap = Gap {
        missed: GapCause::Restored,
        since: now,
        until: now,
    };
    assert_eq!(bench.feed.progress().gap, Some(gap));
}

#[test]
fn only_untimely_watch_end_is_a_failure() {
    let mut bench = Bench::watching(40);
    bench.receive(WatchEvent::Bookmark(44));
    bench.end_watch_after(WATCH_TIMEOUT);
    bench.open_watch(44);
    bench.end_watch_after(WATCH_TIMEOUT / 2);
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
        bench.end_watch_after(WATCH_TIMEOUT);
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
        bench.begin_watch(version);
        assert_eq!(bench.feed.state(), FeedState::CatchesUp);
        bench.end_watch_after(Duration::ZERO);
        if bench.feed.next_wakeup().is_some() {
            waits.push(bench.skip_wait());
            bench.answer_version(version);
        }
        let newest = version.max(90) + 1;
        bench.answer_page(None, page(vec![object("a", newest)], newest, None));
        assert_eq!(bench.append_batch(), [format!("a/{newest}")]);
    }
    assert!(waits.len() == 3 && waits.is_sorted(), "{waits:?}");
    bench.open_watch(94);
}

#[test]
fn lasting_outage_backs_off_and_is_reported() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    let lost = |wait| Failure::Lost {
        message: "refused".to_owned(),
        wait,
    };
    let mut waits = Vec::new();
    for _ in 0..8 {
        assert_eq!(bench.next_request(), Some(ApiRequest::Look));
        bench.fail(lost(None));
        waits.push(bench.skip_wait());
    }
    assert!(waits.is_sorted(), "{waits:?}");
    assert!(waits[0] < Duration::from_millis(200), "{waits:?}");
    assert_eq!(waits[7], API_BACKOFF.1.mul_f64(0.875));
    let trouble = SourceError::Lost("refused".to_owned());
    assert_eq!(bench.feed.state(), FeedState::Stands(trouble));
    bench.answer_version(40);
    bench.open_watch(40);
    let retry_after = Duration::from_secs(9);
    bench.fail(lost(Some(retry_after)));
    assert_eq!(bench.skip_wait(), retry_after);
}

#[test]
fn a_denial_is_explained_by_what_the_server_serves() {
    for (found, trouble) in [
        (KindDiscovery::Nothing, SourceError::NoKind),
        (KindDiscovery::Unwatchable, SourceError::Unwatchable),
        (
            KindDiscovery::Kind { namespaced: false },
            SourceError::NoNamespace,
        ),
        (
            KindDiscovery::Kind { namespaced: true },
            SourceError::Forbidden("list"),
        ),
    ] {
        let mut bench = Bench::new(Initial::Skip, Progress::default());
        bench.next_request();
        bench.fail(Failure::Denied { missing: "list" });
        assert_eq!(bench.next_request(), Some(ApiRequest::Find));
        bench.feed.on_discovery(bench.now(), found);
        assert_eq!(bench.feed.state(), FeedState::Stands(trouble));
        assert!(bench.skip_wait() <= Duration::from_secs(20));
        bench.answer_version(5);
        bench.open_watch(5);
    }
}

#[test]
fn refusing_journal_closes_the_watch() {
    let mut bench = Bench::new(Initial::Skip, after(40));
    let full = SourceError::Full("full".to_owned());
    for round in 0..3 {
        bench.answer_version(50);
        bench.begin_watch(40);
        // Once is no reason to tell; and then it is told until something is taken.
        let is_stalled = bench.feed.state() == FeedState::Stands(full.clone());
        assert_eq!(is_stalled, round > 1);
        bench.receive(WatchEvent::Modified(object("a", 41)));
        assert_eq!(bench.feed.take_batch().unwrap().len(), 1);
        bench.receive(WatchEvent::Modified(object("b", 42)));
        bench.feed.on_append_failed(bench.now(), full.clone(), 0.5);
        assert!(!bench.feed.needs_open_request());
        assert_eq!(bench.feed.take_batch(), None, "nothing is kept in memory");
        bench.skip_wait();
    }
    bench.answer_version(50);
    bench.begin_watch(40);
    bench.receive(WatchEvent::Modified(object("a", 41)));
    assert_eq!(bench.append_batch(), ["a/41"]);
    assert_eq!(bench.feed.state(), FeedState::Follows);
}

#[test]
fn oversized_object_is_a_gap() {
    let mut bench = Bench::watching(40);
    bench.receive(WatchEvent::Modified(object("a", 41)));
    bench.feed.take_batch();
    bench.feed.acknowledge_batch(bench.now(), 1);
    assert_eq!(bench.missed(), Some(GapCause::TooLarge));
    assert_eq!(bench.position(), Some(&WatchPosition::After(41)));
}

#[test]
fn read_ahead_is_bounded() {
    let mut bench = Bench::watching(0);
    let mut read = 0;
    while bench.feed.has_room() {
        read += 1;
        bench.receive(WatchEvent::Modified(object("a", read)));
    }
    assert_eq!(read, 500);
    bench.append_batch();
    let mut large = object("a", 600);
    large.body = vec![0; MAX_BATCH_BYTES].into();
    bench.receive(WatchEvent::Modified(large));
    assert!(!bench.feed.has_room());
}

#[test]
fn deletions_survive_an_expired_version() {
    let mut bench = Bench::with_deletions(Progress::default());
    bench.answer_version(40);
    bench.open_watch(40);
    bench.receive(WatchEvent::Deleted(deleted(object("a", 41))));
    assert_eq!(bench.append_batch(), ["a/deleted"]);
    bench.fail(EXPIRED);
    let earlier = page(vec![object("b", 3), object("c", 4)], 41, Some("p"));
    bench.answer_earlier_page(41, None, Some(earlier));
    let current = page(vec![object("c", 4), object("e", 50)], 60, Some("t"));
    bench.answer_page(None, current);
    assert_eq!(bench.append_batch(), ["b/deleted", "e/50"]);
    bench.answer_earlier_page(41, Some("p"), Some(page(vec![object("d", 5)], 41, None)));
    assert!(matches!(bench.position(), Some(WatchPosition::Within(list)) if list.token.is_none()));
    assert_eq!(bench.append_batch(), ["d/deleted"]);
    bench.answer_page(Some("t"), page(Vec::new(), 60, None));
    bench.open_watch(60);
    assert_eq!(bench.missed(), Some(GapCause::Replaced));
    bench.receive(WatchEvent::Bookmark(60));
    // The server has forgotten the objects, too.
    bench.fail(EXPIRED);
    bench.answer_earlier_page(60, None, None);
    bench.answer_page(None, page(Vec::new(), 70, None));
    bench.open_watch(70);
    assert_eq!(bench.missed(), Some(GapCause::Deletions));
}

#[test]
fn repeated_list_counts_one_gap() {
    let mut progress = after(40);
    progress.time = Some(Millis(400));
    let mut bench = Bench::new(Initial::Skip, progress);
    bench.answer_version(90);
    assert_eq!(bench.next_request(), Some(ApiRequest::Watch(40)));
    bench.fail(EXPIRED);
    for _ in 0..3 {
        bench.answer_page(None, page(vec![object("a", 55)], 91, None));
        assert!(bench.feed.take_batch().is_some());
        let full = SourceError::Full(String::new());
        bench.feed.on_append_failed(bench.now(), full, 0.5);
        assert_eq!(bench.feed.progress().time, Some(Millis(400)));
        bench.skip_wait();
        bench.answer_version(91);
    }
    let now = bench.now();
    bench.answer_page(None, page(vec![object("a", 55)], 91, None));
    assert_eq!(bench.append_batch(), ["a/55"]);
    let progress = bench.feed.progress();
    let gap = Gap {
        missed: GapCause::Replaced,
        since: Millis(400),
        until: now.wall,
    };
    assert_eq!((progress.gaps, progress.gap), (1, Some(gap)));
    assert_eq!(progress.time, Some(now.wall));
}

#[test]
fn deletion_gap_outranks_replaced_versions() {
    let mut bench = Bench::with_deletions(after(40));
    bench.answer_version(90);
    assert_eq!(bench.next_request(), Some(ApiRequest::Watch(40)));
    bench.fail(EXPIRED);
    bench.answer_earlier_page(40, None, None);
    bench.answer_page(None, page(vec![object("a", 55)], 91, None));
    assert_eq!(bench.append_batch(), ["a/55"]);
    assert_eq!(bench.missed(), Some(GapCause::Deletions));
    assert_eq!(bench.feed.progress().gaps, 1);
    // Another time is another gap.
    bench.open_watch(91);
    bench.clock.advance(WATCH_TIMEOUT / 2);
    bench.receive(WatchEvent::Bookmark(95));
    bench.fail(EXPIRED);
    bench.answer_earlier_page(95, None, Some(page(Vec::new(), 95, None)));
    bench.answer_page(None, page(vec![object("a", 99)], 99, None));
    assert_eq!(bench.missed(), Some(GapCause::Replaced));
}
