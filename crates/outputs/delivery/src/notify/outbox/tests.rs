mod refusals;

use std::time::{Duration, Instant};

use serde_json::json;

use super::{Batching, Outbox, Rejection};
use crate::notify::{
    Item, MessageContent,
    answer::{
        Reply,
        Verdict::{self, Accepted, Failed, Refused},
    },
    sample_item,
};

fn item(name: &str, severity: &str) -> Item {
    sample_item(json!({ "/metadata/name": name, "/spec/severity": severity }))
}

fn names(digest: Option<MessageContent>) -> Vec<String> {
    let shown = digest.into_iter().flat_map(|digest| digest.items);
    shown.map(|item| item.metadata.name.into()).collect()
}

#[expect(clippy::disallowed_methods, reason = "any instant will do")]
fn any_instant() -> Instant {
    Instant::now()
}

/// Returns the outbox of a webhook, or of a chat for `Batching::Summary`.
fn new_outbox(batching: Batching) -> Outbox<u32> {
    let spec = json!({ "webhook": { "url": "https://a.test/" } });
    Outbox {
        batching,
        ..Outbox::new(&serde_json::from_value(spec).unwrap())
    }
}

fn reply(status: Option<u16>) -> Reply<'static> {
    Reply {
        status,
        text: "why",
        retry_after: None,
    }
}

struct Bench {
    outbox: Outbox<u32>,
    now: Instant,
}

#[derive(Debug, Default)]
struct Results {
    accepted: Vec<u32>,
    skipped: Vec<u32>,
    requests: u32,
}

impl Bench {
    fn new(batching: Batching) -> Self {
        Self {
            outbox: new_outbox(batching),
            now: any_instant(),
        }
    }

    /// Adds an Observation for each of these `resourceVersion`s, with that as its name and position.
    fn put(&mut self, versions: impl IntoIterator<Item = u32>) {
        for version in versions {
            self.outbox.push(item(&version.to_string(), "info"));
            self.outbox.push_checkpoint(version);
        }
    }

    fn next(&mut self) -> Vec<String> {
        names(self.outbox.next(self.now))
    }

    fn answer(&mut self, verdict: Verdict) -> Option<Rejection> {
        let status = match verdict {
            Accepted => Some(200),
            Refused => Some(400),
            Failed => None,
        };
        self.outbox.on_answer(self.now, &reply(status))
    }

    /// Sends for at most `seconds` to a receiver that answers each Observation, by its number, with a status. A batch
    /// gets the highest status of its Observations.
    fn run(&mut self, seconds: u64, mut status_of: impl FnMut(u32) -> u16) -> Results {
        let (end, mut results) = (self.now + Duration::from_secs(seconds), Results::default());
        while self.now <= end && self.outbox.has_pending() {
            let numbers: Vec<u32> = self.next().iter().map(|it| it.parse().unwrap()).collect();
            let Some(status) = numbers.iter().map(|number| status_of(*number)).max() else {
                self.wait();
                continue;
            };
            results.requests += 1;
            assert!(results.requests < 10_000, "it sends without a pause");
            let skipped = self.outbox.on_answer(self.now, &reply(Some(status)));
            if skipped.is_some() {
                results.skipped.extend(numbers);
            } else if status == 200 {
                results.accepted.extend(numbers);
            }
        }
        results
    }

    fn wait(&mut self) {
        self.now = self.outbox.next_wakeup(self.now).unwrap();
    }
}

#[test]
fn position_follows_accepted_messages() {
    let mut bench = Bench::new(Batching::MaxItems(1));
    bench.outbox.push_checkpoint(1);
    assert_eq!(bench.outbox.take_progress(), Some(1), "nothing waits");
    bench.put([2, 3]);
    assert_eq!(bench.next(), ["2"]);
    assert_eq!(bench.outbox.take_progress(), None);
    assert!(bench.next().is_empty(), "one request at a time");
    bench.answer(Failed);
    assert!(bench.next().is_empty());
    bench.wait();
    assert_eq!(bench.next(), ["2"]);
    bench.answer(Accepted);
    assert_eq!(bench.outbox.take_progress(), Some(2));
    assert_eq!(bench.next(), ["3"]);
    bench.outbox.push_checkpoint(9);
    bench.answer(Accepted);
    assert_eq!(bench.outbox.take_progress(), Some(9));
}

#[test]
fn refused_observation_is_skipped() {
    let mut bench = Bench::new(Batching::MaxItems(1));
    bench.put([1]);
    bench.next();
    assert_eq!(bench.answer(Refused), None);
    bench.put([2]);
    assert_eq!(bench.outbox.take_progress(), None);
    assert_eq!(bench.next(), ["1"], "a new round begins without a wait");
    assert_eq!(bench.answer(Refused), None);
    assert_eq!(bench.next(), ["2"]);
    assert_eq!(bench.answer(Accepted), None);
    assert_eq!(bench.outbox.take_progress(), None);
    assert_eq!(bench.next(), ["1"], "its last attempt");
    let refused = bench.answer(Refused).unwrap();
    assert_eq!((&*refused.observation, &*refused.answer), ("team/1", "why"));
    assert_eq!(bench.outbox.take_progress(), Some(2));
}

#[test]
fn two_refusals_resend_both() {
    let mut bench = Bench::new(Batching::MaxItems(1));
    bench.put([1, 2]);
    for _ in 0..5 {
        assert_eq!(bench.next(), ["1"]);
        assert_eq!(bench.answer(Refused), None);
        assert_eq!(bench.next(), ["2"]);
        assert_eq!(bench.answer(Refused), None);
        assert!(bench.next().is_empty());
        assert_eq!(bench.outbox.take_progress(), None);
        bench.wait();
    }
    assert_eq!(bench.next(), ["1"]);
    assert_eq!(bench.answer(Accepted), None);
    assert_eq!(bench.outbox.take_progress(), Some(1));
}

#[test]
fn lone_refusal_is_retried_without_blocking() {
    let mut bench = Bench::new(Batching::MaxItems(1));
    bench.put([1]);
    for _ in 0..5 {
        assert_eq!(bench.next(), ["1"]);
        bench.answer(Refused);
        assert!(bench.outbox.has_room(usize::MAX));
        bench.wait();
    }
}

#[test]
fn a_refused_batch_is_sent_one_by_one() {
    let mut bench = Bench::new(Batching::MaxItems(3));
    bench.put([1, 2, 3, 4]);
    assert_eq!(bench.next(), ["1", "2", "3"]);
    bench.answer(Refused);
    for (name, verdict) in [
        ("1", Accepted),
        ("2", Refused),
        ("3", Accepted),
        ("2", Refused),
    ] {
        assert_eq!(bench.next(), [name]);
        bench.answer(verdict);
    }
    assert_eq!(bench.outbox.take_progress(), Some(3));
    bench.put([5, 6]);
    assert_eq!(bench.next(), ["4"], "the refused one is still counted");
    bench.answer(Accepted);
    assert_eq!(bench.next(), ["5", "6"]);
}

#[test]
fn a_repeated_message_has_the_same_observations() {
    let mut bench = Bench::new(Batching::MaxItems(9));
    bench.put([1, 2]);
    assert_eq!(bench.next(), ["1", "2"]);
    bench.put([3]);
    bench.answer(Failed);
    bench.wait();
    assert_eq!(bench.next(), ["1", "2"]);
    bench.answer(Accepted);
    bench.put([4]);
    bench.wait();
    assert_eq!(bench.next(), ["3", "4"]);
}

#[test]
fn a_batch_that_is_not_full_is_followed_by_a_pause() {
    let mut bench = Bench::new(Batching::MaxItems(2));
    bench.put([1]);
    assert_eq!(bench.next(), ["1"], "the first goes at once");
    bench.put([2, 3, 4]);
    bench.answer(Accepted);
    assert!(bench.next().is_empty());
    bench.wait();
    assert_eq!(bench.next(), ["2", "3"]);
    bench.answer(Accepted);
    assert_eq!(bench.next(), ["4"], "a backlog is sent without pauses");
}

#[test]
fn a_queue_is_full_by_its_size_in_bytes() {
    let large = || {
        let mut item = item("1", "info");
        item.body = vec![b' '; 600_000].into();
        item
    };
    let chat = Batching::Summary(Duration::ZERO);
    // A chat only counts the Observations that don't fit.
    for (batching, count, has_room) in [(Batching::MaxItems(100), 3, false), (chat, 9, true)] {
        let mut outbox = new_outbox(batching);
        for _ in 0..count {
            assert!(outbox.has_room(usize::MAX) && !outbox.has_room(outbox.bytes()));
            outbox.push(large());
        }
        assert_eq!(outbox.has_room(usize::MAX), has_room);
        let before = outbox.bytes();
        assert_eq!(outbox.next(any_instant()).unwrap().items.len(), 1);
        assert_eq!(outbox.bytes(), before, "what is being sent counts");
        outbox.on_answer(any_instant(), &reply(None));
        assert_eq!(outbox.bytes(), before);
    }
}

#[test]
fn chat_gets_one_digest() {
    let every = Duration::from_secs(10);
    let mut bench = Bench::new(Batching::Summary(every));
    bench.put([0]);
    assert_eq!(bench.next(), ["0"], "the first goes at once");
    bench.put(1..=30);
    bench.answer(Accepted);
    assert_eq!(bench.outbox.take_progress(), Some(0));
    assert!(bench.next().is_empty());
    assert!(bench.outbox.has_pending() && !bench.outbox.is_due(bench.now));
    bench.outbox.push(item("worst", "critical"));
    bench.outbox.push_checkpoint(31);
    bench.wait();
    assert!(bench.outbox.is_due(bench.now));
    let digest = bench.outbox.next(bench.now).unwrap();
    assert_eq!(
        (digest.len(), digest.omitted_counts),
        (31, [0, 0, 0, 0, 21])
    );
    bench.put([32]);
    bench.answer(Failed);
    bench.wait();
    let digest = bench.outbox.next(bench.now).unwrap();
    assert_eq!(digest.len(), 32, "what failed is told with what came since");
    assert_eq!(names(Some(digest))[..2], ["worst", "1"]);
    bench.answer(Accepted);
    assert_eq!(bench.outbox.take_progress(), Some(32));
}

#[test]
fn long_digest_shows_ends_last() {
    let alert = |name: &str, severity: &str, ended: bool| {
        let mut item = item(name, severity);
        item.spec.ended = Some(ended);
        item
    };
    let mut outbox = new_outbox(Batching::Summary(Duration::ZERO));
    outbox.push(alert("over", "critical", true));
    outbox.push(alert("again", "critical", false));
    let digest = outbox.next(any_instant());
    assert_eq!(names(digest), ["over", "again"], "in their order");
    outbox.on_answer(any_instant(), &reply(None));
    for number in 0..10 {
        outbox.push(alert(&number.to_string(), "high", false));
    }
    let digest = outbox.next(any_instant() + Duration::from_secs(9)).unwrap();
    assert_eq!(digest.omitted_counts, [0, 1, 0, 0, 1]);
    assert_eq!(names(Some(digest))[..2], ["again", "0"]);
}

#[test]
fn teams_gets_one_request_in_15_seconds_whatever_every_says_and_whatever_it_answers() {
    for (chat, every, status, gap) in [
        ("teams", "1s", Some(202), 15),
        ("teams", "10s", Some(202), 15),
        ("teams", "10s", Some(500), 15),
        ("teams", "10s", None, 15),
        ("teams", "1m", Some(202), 60),
        ("slack", "2s", Some(200), 2),
    ] {
        let spec = json!({ chat: { "secretRef": { "name": "url" } }, "every": every });
        let mut outbox = Outbox::<u32>::new(&serde_json::from_value(spec).unwrap());
        let start = any_instant();
        outbox.push(item("first", "info"));
        assert!(outbox.next(start).is_some());
        outbox.on_answer(start, &reply(status));
        outbox.push(item("second", "info"));
        let due_at = (0..).find(|it| outbox.is_due(start + Duration::from_secs(*it)));
        assert_eq!(due_at, Some(gap), "{chat} {every} {status:?}");
    }
}

/// Returns the outbox of a webhook with batches of four, whose requests have got these statuses.
fn after_statuses(statuses: impl Iterator<Item = u16>) -> Bench {
    let mut bench = Bench::new(Batching::MaxItems(4));
    for (status, first) in statuses.zip((0..).step_by(4)) {
        bench.put(first..first + 4);
        while bench.next().is_empty() {
            bench.wait();
        }
        bench.outbox.on_answer(bench.now, &reply(Some(status)));
    }
    bench
}

#[test]
fn a_backlog_goes_in_full_batches_again_after_any_failures() {
    const STATUSES: [u16; 4] = [200, 400, 429, 500];
    for code in 0..64_usize {
        for repeats in [1, 2, 6] {
            let history = [0, 2, 4].map(|shift| STATUSES[(code >> shift) % 4]);
            let repeated = |status| std::iter::repeat_n(status, repeats);
            let mut bench = after_statuses(history.into_iter().flat_map(repeated));
            bench.put(1_000..1_040);
            let (start, mut sizes) = (bench.now, Vec::new());
            while bench.outbox.has_pending() {
                match bench.next().len() {
                    0 => bench.wait(),
                    size => {
                        sizes.push(size);
                        bench.answer(Accepted);
                    }
                }
            }
            let case = format!("{repeats} of each of {history:?}: {sizes:?}");
            // The last batch has the rest.
            assert!(sizes[..sizes.len() - 1].ends_with(&[4; 8]), "{case}");
            assert!(bench.now - start <= Duration::from_secs(61), "{case}");
            assert_eq!(bench.outbox.failures(), 0, "{case}");
        }
    }
}
