//! Tests a source of log lines with fixed scenarios, and with random histories of containers.

mod histories;

use base::{testing::clock::ManualClock, time::Clock as _};
use serde_json::{Value, json};

use super::*;

const SECOND: i64 = 1_000_000_000;

fn rfc3339(nanos: i64) -> String {
    jiff::Timestamp::from_nanosecond(i128::from(nanos))
        .unwrap()
        .to_string()
}

fn pod(name: &str, restarts: u32, state: &str, ended_before: bool) -> Object {
    let last = if ended_before {
        json!({ "terminated": {} })
    } else {
        json!({})
    };
    let status =
        json!({ "name": "a", "restartCount": restarts, "state": { state: {} }, "lastState": last });
    let body = json!({ "metadata": { "name": name }, "status": { "containerStatuses": [status] } });
    Object {
        key: name.into(),
        uid: name.into(),
        version: 1,
        body: body.to_string().into(),
        gone: false,
    }
}

/// Returns the same Pod with other fields in its status.
fn with_status(pod: &Object, fields: Value) -> Object {
    let mut body: Value = serde_json::from_slice(&pod.body).unwrap();
    let status = body["status"].as_object_mut().unwrap();
    status.extend(fields.as_object().unwrap().clone());
    Object {
        body: body.to_string().into(),
        ..pod.clone()
    }
}

fn container(name: &str) -> Container {
    let (pod, name) = (name.into(), "a".into());
    Container { pod, name }
}

struct Bench {
    tails: Tails,
    clock: ManualClock,
}

impl Bench {
    fn new(lines: Lines) -> Self {
        Self {
            tails: Tails::new(None, lines),
            clock: ManualClock::at(Millis(10_000)),
        }
    }

    /// Returns a source that reads the log of one Pod, `web`.
    fn reading() -> Self {
        let mut bench = Self::new(progress_since(1));
        bench.update_pods(&[pod("web", 0, "running", false)]);
        bench.next().unwrap();
        bench
    }

    fn now(&self) -> Now {
        Now {
            instant: self.clock.instant(),
            wall: self.clock.now(),
        }
    }

    fn update_pods(&mut self, pods: &[Object]) {
        self.tails.update_pods(self.now(), pods);
    }

    fn next(&mut self) -> Option<Log> {
        self.tails.next_log(self.now())
    }

    fn write_line(&mut self, name: &str, nanos: i64, text: &str) {
        let line = format!("{} {text}", rfc3339(nanos));
        self.tails
            .on_line(self.now(), &container(name), &line.into(), false);
    }

    fn end_log(&mut self, name: &str) {
        self.tails.on_log_ended(self.now(), &container(name), 1.0);
    }

    fn missed(&self) -> Option<Missed> {
        self.tails.progress().gap.map(|gap| gap.missed)
    }

    fn append_batch(&mut self) -> Vec<String> {
        let batch = self.tails.take_batch().unwrap_or_default();
        self.tails.on_appended(self.now(), 0);
        batch.iter().map(Line::id).collect()
    }
}

fn progress_since(seconds: i64) -> Lines {
    Lines {
        since: Millis(seconds * 1_000),
        last: BTreeMap::new(),
        ended: BTreeMap::new(),
        told: 0,
        gaps: 0,
        gap: None,
    }
}

#[test]
fn log_resumes_after_last_stored_line() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&[pod("web", 0, "running", false)]);
    let log = bench.next().unwrap();
    assert_eq!((log.since, log.follow, log.previous), (1, true, false));
    assert_eq!(bench.next(), None, "it is read");
    bench.write_line("web", SECOND / 2, "too old");
    bench.write_line("web", 2 * SECOND + 7, "one");
    bench.write_line("web", 2 * SECOND + 7, "two");
    let ids = bench.append_batch();
    assert_eq!(ids, ["line/web/a/2000000007/0", "line/web/a/2000000007/1"]);

    // Another core.
    let mut bench = Bench::new(bench.tails.progress().clone());
    bench.update_pods(&[pod("web", 0, "running", false)]);
    assert_eq!(bench.next().unwrap().since, 2);
    for (nanos, text) in [(7, "one"), (7, "two"), (7, "three"), (8, "four")] {
        bench.write_line("web", 2 * SECOND + nanos, text);
    }
    assert_eq!(
        bench.append_batch(),
        ["line/web/a/2000000007/2", "line/web/a/2000000008/0"]
    );
    assert_eq!(bench.tails.progress().gaps, 0);
}

#[test]
fn stdout_and_stderr_may_be_reordered() {
    let mut bench = Bench::reading();
    let lines = [(2 * SECOND + 9, "later"), (2 * SECOND + 5, "earlier")];
    for (nanos, text) in lines {
        bench.write_line("web", nanos, text);
    }
    assert_eq!(bench.append_batch().len(), 2);
    let mut bench = Bench::new(bench.tails.progress().clone());
    bench.update_pods(&[pod("web", 0, "running", false)]);
    bench.next().unwrap();
    for (nanos, text) in lines {
        bench.write_line("web", nanos, text);
    }
    bench.write_line("web", 2 * SECOND + 8, "new");
    assert_eq!(bench.append_batch(), ["line/web/a/2000000008/0"]);
    assert_eq!(bench.tails.progress().gaps, 0);
}

#[test]
fn a_line_that_was_rotated_away_is_a_gap() {
    let mut bench = Bench::reading();
    bench.write_line("web", 2 * SECOND, "one");
    bench.append_batch();
    bench.end_log("web");
    bench.clock.advance(Duration::from_secs(5));
    bench.next().unwrap();
    bench.write_line("web", 3 * SECOND, "much later");
    assert_eq!(bench.append_batch(), ["line/web/a/3000000000/0"]);
    assert_eq!(bench.missed(), Some(Missed::Lines));
}

#[test]
fn failed_log_is_not_taken_as_empty() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&[pod("web", 0, "terminated", false)]);
    // The answer began well, so that its text has to say it.
    let why: Bytes = "unable to retrieve container logs for containerd://1".into();
    let web = container("web");
    for _ in 0..=FAILING_FROM {
        assert_eq!(bench.missed(), None);
        assert!(!bench.next().unwrap().follow);
        bench.tails.on_log_opened(&web);
        bench.tails.on_line(bench.now(), &web, &why, false);
        bench.end_log("web");
        bench.clock.advance(Duration::from_secs(20));
    }
    assert_eq!(bench.next(), None);
    assert_eq!(bench.missed(), Some(Missed::Lines));
    assert_eq!(bench.tails.standing(), FeedState::Follows);
}

#[test]
fn log_of_restarted_kubelet_is_retried() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&[pod("web", 0, "terminated", false)]);
    bench.next().unwrap();
    let web = container("web");
    bench
        .tails
        .on_log_failed(bench.now(), &web, Unread::Nothing, 1.0);
    assert_eq!(bench.next(), None, "it waits");
    bench.clock.advance(Duration::from_secs(1));
    bench.next().unwrap();
    bench.write_line("web", 2 * SECOND, "last words");
    bench.end_log("web");
    assert_eq!(bench.append_batch().len(), 1);
    assert_eq!(bench.missed(), None);
}

#[test]
fn finished_pod_is_deleted_without_gap() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&["read", "asked", "broken"].map(|name| pod(name, 0, "running", false)));
    bench.tails.pod_list_complete(bench.now());
    while bench.next().is_some() {}
    for name in ["read", "asked", "broken"] {
        bench.write_line(name, 2 * SECOND, "last words");
    }
    assert_eq!(bench.append_batch().len(), 3);
    bench.end_log("read");
    bench.end_log("asked");
    // The end shows before the Pod goes, and its log is asked for once more.
    bench.update_pods(&[pod("asked", 0, "terminated", false)]);
    assert_eq!(bench.next().unwrap().container, container("asked"));
    let gone = |name| Object {
        gone: true,
        ..pod(name, 0, "terminated", false)
    };
    bench.update_pods(&[gone("read"), gone("asked")]);
    let asked = container("asked");
    bench
        .tails
        .on_log_failed(bench.now(), &asked, Unread::Nothing, 1.0);
    assert_eq!(bench.missed(), None);
    let last: Vec<&Container> = bench.tails.progress().last.keys().collect();
    assert_eq!(last, [&container("broken")]);
    // Nobody knows what this one has written since its connection broke.
    let broken = container("broken");
    bench
        .tails
        .on_log_failed(bench.now(), &broken, Unread::Lost, 1.0);
    bench.update_pods(&[gone("broken")]);
    assert_eq!(bench.missed(), Some(Missed::Lines));
}

#[test]
fn deleted_unread_run_is_a_gap() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&[pod("web", 0, "running", false)]);
    bench.tails.pod_list_complete(bench.now());
    bench.next().unwrap();
    bench.write_line("web", 2 * SECOND, "last words");
    bench.append_batch();
    let again = pod("web", 1, "terminated", true);
    bench.update_pods(std::slice::from_ref(&again));
    bench.end_log("web");
    bench.clock.advance(Duration::from_secs(5));
    assert!(bench.next().unwrap().previous);
    bench.write_line("web", 2 * SECOND, "last words");
    bench.end_log("web");
    assert_eq!(bench.missed(), None);
    let gone = true;
    bench.update_pods(&[Object { gone, ..again }]);
    assert_eq!(bench.missed(), Some(Missed::Lines));
}

#[test]
fn truncated_lines_are_marked() {
    let mut bench = Bench::reading();
    let line = format!("{} a long", rfc3339(2 * SECOND)).into();
    bench
        .tails
        .on_line(bench.now(), &container("web"), &line, true);
    assert!(bench.tails.take_batch().unwrap()[0].is_cut);
    assert_eq!(bench.missed(), Some(Missed::TooLarge));
}

#[test]
fn oversized_line_is_a_gap() {
    let mut bench = Bench::reading();
    bench.write_line("web", 4 * SECOND, "too long");
    bench.tails.take_batch();
    bench.tails.on_appended(bench.now(), 1);
    let gap = bench.tails.progress().gap.unwrap();
    assert_eq!((gap.missed, gap.since), (Missed::TooLarge, Millis(4_000)));
}

#[test]
fn one_log_probes_after_a_denial() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&["a", "b", "c"].map(|name| pod(name, 0, "running", false)));
    let log = bench.next().unwrap();
    bench
        .tails
        .on_log_failed(bench.now(), &log.container, Unread::Denied, 1.0);
    assert_eq!(
        bench.tails.standing(),
        FeedState::Stands(Trouble::Forbidden("get"))
    );
    assert_eq!(bench.next(), None);
    bench.clock.advance(Duration::from_secs(10));
    let log = bench.next().unwrap();
    assert_eq!(bench.next(), None);
    bench.tails.on_log_opened(&log.container);
    assert_eq!(bench.tails.standing(), FeedState::Follows);
    assert_ne!(bench.next().unwrap().container, log.container);
}

#[test]
fn followed_containers_are_limited() {
    let mut bench = Bench::new(progress_since(1));
    let pods: Vec<Object> = (0..=MAX_FOLLOWED)
        .map(|n| pod(&format!("{n:04}"), 0, "running", false))
        .collect();
    bench.update_pods(&pods);
    let opened = std::iter::from_fn(|| bench.next()).count();
    assert_eq!(opened, MAX_FOLLOWED);
    assert_eq!(bench.missed(), Some(Missed::Containers));
    let first = bench.tails.progress().gap.unwrap();
    bench.tails.container_to_probe(bench.now());
    bench.clock.advance(Duration::from_mins(6));
    bench.tails.container_to_probe(bench.now());
    let until = bench.now().wall;
    assert_eq!(bench.tails.progress().gap, Some(Gap { until, ..first }));
    assert_eq!(bench.tails.progress().gaps, 1);
    // What is missed besides is shown for a while before that is told again.
    let line = format!("{} a long", rfc3339(2 * SECOND)).into();
    let web = container("0000");
    bench.tails.on_line(bench.now(), &web, &line, true);
    for (minutes, missed) in [(4, Missed::TooLarge), (2, Missed::Containers)] {
        bench.clock.advance(Duration::from_mins(minutes));
        bench.tails.container_to_probe(bench.now());
        assert_eq!(bench.missed(), Some(missed));
    }
    let gone = Object {
        gone: true,
        ..pods[3].clone()
    };
    bench.update_pods(&[gone]);
    bench.end_log("0003");
    assert_eq!(bench.next().unwrap().container, container("0500"));
}

#[test]
fn finished_container_frees_its_slot() {
    let mut bench = Bench::new(progress_since(1));
    let pods: Vec<Object> = (0..=MAX_FOLLOWED)
        .map(|n| pod(&format!("{n:04}"), 0, "running", false))
        .collect();
    bench.update_pods(&pods);
    bench.tails.pod_list_complete(bench.now());
    while bench.next().is_some() {}
    bench.write_line("0003", 2 * SECOND, "last words");
    bench.end_log("0003");
    let over = pod("0003", 0, "terminated", false);
    bench.update_pods(&[with_status(&over, json!({ "phase": "Succeeded" }))]);
    assert_eq!(bench.next().unwrap().container, container("0003"));
    bench.write_line("0003", 2 * SECOND, "last words");
    bench.end_log("0003");
    assert_eq!(bench.next(), None, "its last line isn't told yet");
    assert_eq!(bench.append_batch().len(), 1);
    assert_eq!(bench.next().unwrap().container, container("0500"));

    // Another core leaves it alone, until it has gone.
    let progress = bench.tails.progress().clone();
    assert!(!progress.last.contains_key(&container("0003")));
    let mut bench = Bench::new(progress);
    bench.update_pods(&[with_status(&over, json!({ "phase": "Succeeded" }))]);
    assert_eq!(bench.next(), None);
    let gone = Object { gone: true, ..over };
    bench.update_pods(&[gone]);
    bench.tails.pod_list_complete(bench.now());
    assert!(bench.tails.progress().ended.is_empty());
}

#[test]
fn log_opened_during_restart_is_the_new_run() {
    let mut bench = Bench::reading();
    bench.write_line("web", 2 * SECOND, "last words");
    bench.end_log("web");
    // The Pod still shows the first start.
    bench.clock.advance(Duration::from_secs(5));
    assert!(bench.next().unwrap().follow);
    let state = json!({ "running": { "startedAt": "1970-01-01T00:00:03Z" } });
    let status = json!([{ "name": "a", "restartCount": 1, "state": state,
        "lastState": { "terminated": {} } }]);
    let again = pod("web", 1, "running", true);
    let again = with_status(&again, json!({ "containerStatuses": status }));
    bench.update_pods(std::slice::from_ref(&again));
    for second in 4..9 {
        bench.write_line("web", second * SECOND, "at work");
    }
    assert_eq!(bench.append_batch().len(), 6);
    assert_eq!(bench.missed(), None);

    // Another core goes on in the same log, and tells nothing twice.
    let mut bench = Bench::new(bench.tails.progress().clone());
    bench.update_pods(&[again]);
    let log = bench.next().unwrap();
    assert_eq!((log.previous, log.since), (false, 8));
}

#[test]
fn evicted_pod_ends_its_containers() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&[pod("web", 0, "running", false)]);
    bench.tails.pod_list_complete(bench.now());
    bench.next().unwrap();
    bench.write_line("web", 2 * SECOND, "last words");
    bench.append_batch();
    bench.end_log("web");
    let evicted = pod("web", 0, "running", false);
    let evicted = with_status(
        &evicted,
        json!({ "phase": "Failed", "containerStatuses": [] }),
    );
    bench.update_pods(std::slice::from_ref(&evicted));
    for _ in 0..FAILING_FROM {
        let log = bench.next().unwrap();
        assert!(!log.follow);
        let nothing = Unread::Nothing;
        bench
            .tails
            .on_log_failed(bench.now(), &log.container, nothing, 1.0);
        bench.clock.advance(Duration::from_secs(20));
    }
    assert_eq!(bench.next(), None, "it isn't asked for again");
    assert_eq!(bench.missed(), None);
    let gone = true;
    bench.update_pods(&[Object { gone, ..evicted }]);
    let nothing_left = Lines {
        told: 1,
        ..progress_since(1)
    };
    assert_eq!(bench.tails.progress(), &nothing_left);
}

#[test]
fn pods_that_do_not_come_again_have_gone() {
    let mut bench = Bench::new(progress_since(1));
    let pods = ["a", "b"].map(|name| pod(name, 0, "running", false));
    bench.update_pods(&pods);
    bench.tails.pod_list_complete(bench.now());
    while bench.next().is_some() {}
    for name in ["a", "b"] {
        bench.write_line(name, 2 * SECOND, "at work");
        bench.end_log(name);
    }
    bench.append_batch();
    bench.tails.relist_pods();
    bench.update_pods(&pods[..1]);
    bench.tails.pod_list_complete(bench.now());
    let last: Vec<&Container> = bench.tails.progress().last.keys().collect();
    assert_eq!(last, [&container("a")]);
}

#[test]
fn pod_on_lost_node_ends_its_containers() {
    let mut bench = Bench::new(progress_since(1));
    let running = pod("web", 0, "running", false);
    bench.update_pods(std::slice::from_ref(&running));
    bench.tails.pod_list_complete(bench.now());
    assert!(bench.next().unwrap().follow);
    bench.end_log("web");
    bench.update_pods(&[with_status(&running, json!({ "phase": "Failed" }))]);
    let log = bench.next().unwrap();
    assert!(!log.follow, "no more lines are waited for");
    bench.end_log("web");
    assert_eq!(bench.next(), None);
    assert_eq!(bench.tails.progress().ended, [(log.container, 0)].into());
}

#[test]
fn revived_container_repeats_no_lines() {
    let mut bench = Bench::new(progress_since(1));
    // One that others wait for, such as a helper beside them, counts as ended when it has succeeded.
    let ended = json!([{ "name": "a", "restartCount": 0, "state": { "terminated": {} } }]);
    let first = with_status(
        &pod("web", 0, "terminated", false),
        json!({ "containerStatuses": [], "initContainerStatuses": ended }),
    );
    bench.update_pods(std::slice::from_ref(&first));
    // A log is read until nothing new comes.
    for _ in 0..2 {
        assert!(bench.next().is_some());
        bench.write_line("web", 2 * SECOND, "once");
        bench.end_log("web");
    }
    assert_eq!(bench.next(), None);
    assert_eq!(bench.append_batch().len(), 1);
    let again = json!([{ "name": "a", "restartCount": 1, "state": { "running": {} },
        "lastState": { "terminated": {} } }]);
    bench.update_pods(&[with_status(
        &first,
        json!({ "initContainerStatuses": again }),
    )]);
    assert!(!bench.next().unwrap().previous);
    bench.write_line("web", 3 * SECOND, "not taken");
    bench.tails.take_batch();
    let full = Trouble::Full(String::new());
    bench.tails.on_append_failed(bench.now(), full, 1.0);
    bench.clock.advance(Duration::from_secs(1));
    assert!(!bench.next().unwrap().previous, "all of it was told");
}

#[test]
fn probe_after_denial_suspends_wakeups() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&["a", "b"].map(|name| pod(name, 0, "running", false)));
    let log = bench.next().unwrap();
    let denied = Unread::Denied;
    bench
        .tails
        .on_log_failed(bench.now(), &log.container, denied, 1.0);
    assert_eq!(bench.next(), None);
    bench.clock.advance(DENIED_WAIT);
    let log = bench.next().unwrap();
    assert_eq!(bench.next(), None);
    assert_eq!(bench.tails.next_wakeup(), None);
    let quiet = Unread::Quiet;
    bench
        .tails
        .on_log_failed(bench.now(), &log.container, quiet, 1.0);
    assert_eq!(std::iter::from_fn(|| bench.next()).count(), 2);
}

#[test]
fn without_a_log_to_read_no_right_is_missing() {
    let mut bench = Bench::new(progress_since(1));
    let web = pod("web", 0, "running", false);
    bench.update_pods(std::slice::from_ref(&web));
    let log = bench.next().unwrap();
    let denied = Unread::Denied;
    bench
        .tails
        .on_log_failed(bench.now(), &log.container, denied, 1.0);
    let forbidden = FeedState::Stands(Trouble::Forbidden("get"));
    assert_eq!(bench.tails.standing(), forbidden);
    let gone = true;
    bench.update_pods(&[Object { gone, ..web }]);
    assert_eq!(bench.tails.standing(), FeedState::Follows);
}

#[test]
fn journal_refusal_clears_with_its_lines() {
    let mut bench = Bench::new(progress_since(1));
    let web = pod("web", 0, "running", false);
    bench.update_pods(std::slice::from_ref(&web));
    let full = Trouble::Full("full".to_owned());
    for _ in 0..2 {
        bench.next().unwrap();
        bench.write_line("web", 2 * SECOND, "last words");
        bench.tails.take_batch();
        let now = bench.now();
        bench.tails.on_append_failed(now, full.clone(), 1.0);
        bench.clock.advance(Duration::from_secs(2));
    }
    assert_eq!(bench.tails.standing(), FeedState::Stands(full));
    let gone = true;
    bench.update_pods(&[Object { gone, ..web }]);
    assert_eq!(bench.tails.standing(), FeedState::Follows);
    assert_eq!(bench.missed(), Some(Missed::Lines));
}

#[test]
fn a_gap_begins_with_the_last_line_that_was_read() {
    let mut bench = Bench::new(progress_since(1));
    bench.clock.advance(Duration::from_secs(100));
    let web = pod("web", 0, "running", false);
    bench.update_pods(std::slice::from_ref(&web));
    bench.next().unwrap();
    bench.write_line("web", 90 * SECOND, "at work");
    bench.append_batch();
    let lost = Unread::Lost;
    bench
        .tails
        .on_log_failed(bench.now(), &container("web"), lost, 1.0);
    let gone = true;
    bench.update_pods(&[Object { gone, ..web }]);
    let gap = Gap {
        missed: Missed::Lines,
        since: Millis(90_000),
        until: bench.now().wall,
    };
    assert_eq!(bench.tails.progress().gap, Some(gap));
}

#[test]
fn truncated_answer_is_read_again() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&[pod("web", 0, "terminated", false)]);
    assert!(!bench.next().unwrap().follow);
    bench.write_line("web", 2 * SECOND, "one");
    bench.end_log("web");
    assert_eq!(bench.next().unwrap().since, 2);
    bench.write_line("web", 2 * SECOND, "one");
    bench.write_line("web", 3 * SECOND, "two");
    bench.end_log("web");
    assert_eq!(bench.append_batch().len(), 2);
    assert_eq!(bench.missed(), None);
}

#[test]
fn reordered_last_line_is_reread_once() {
    let mut bench = Bench::new(progress_since(1));
    bench.update_pods(&[pod("web", 0, "terminated", false)]);
    let mut reads = 0;
    while bench.next().is_some() {
        // The node's clock was set back in between.
        bench.write_line("web", 5 * SECOND, "before");
        bench.write_line("web", 3 * SECOND, "after");
        bench.end_log("web");
        reads += 1;
        assert!(reads < 3);
    }
    assert_eq!(bench.tails.progress().gaps, 1);
}
