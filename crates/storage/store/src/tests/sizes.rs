//! Tests that no object's size tells whether two events are alike, and that one event's copies are uploaded once.

use std::{collections::HashMap, sync::Arc};

use base::{
    Event, Group, IngestorUid, PackedHeaders, SpecDigest,
    testing::{clock::ManualClock, seeded::Seeded},
};
use bytes::Bytes;
use futures::FutureExt as _;
use journal::{
    port::Log as _,
    testing::events::{NOW, accepted, event},
    wal::{Options, Wal},
};

use super::{KEY, wal::Machine};
use crate::{
    HeldJournal,
    compression::TRAILER_BYTES,
    format::{BLOCK_BYTES, Checkpoint, DataFolder},
    keys::{Keys, OVERHEAD_BYTES},
};

const TEAMS: [&str; 2] = ["red", "blu"];
const QUEUES: [&str; 2] = ["billing", "audit"];
const EVENTS: usize = 4;

/// Bytes that each object has beside its content. They aren't counted, since a slow machine may split a commit.
const FRAME_BYTES: u64 = OVERHEAD_BYTES + TRAILER_BYTES as u64;

/// Bytes of the objects of each kind.
#[derive(Debug, PartialEq, Eq)]
struct Uploads {
    commits: u64,
    blocks: u64,
    ends: u64,
}

/// A real journal whose writes wait for [`Bench::upload`], so that they share one commit.
struct Bench {
    machine: Machine,
    held: Arc<HeldJournal>,
    wal: Arc<Wal>,
    spec: SpecDigest,
}

fn open(held: &HeldJournal) -> Arc<Wal> {
    let (disk, clock) = (Arc::clone(&held.journal_disk), ManualClock::at(NOW));
    Wal::open_manual(disk, Options::default(), Arc::new(clock), 1).unwrap()
}

fn drive<T>(wal: &Wal, work: impl Future<Output = T>) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        if let Some(result) = (&mut work).now_or_never() {
            return result;
        }
        wal.step();
    }
}

impl Bench {
    fn new(compresses: bool) -> Self {
        let mut machine = Machine::new(BLOCK_BYTES);
        (machine.end_bytes, machine.compresses) = (1 << 20, compresses);
        let held = machine.start();
        let wal = open(&held);
        let spec = drive(&wal, wal.put_spec(&IngestorUid("red".into()), "{}".into())).unwrap();
        Self {
            machine,
            held,
            wal,
            spec,
        }
    }

    /// Returns an event with a copy for each queue, which has all but the first of its headers, and one of its own.
    fn group(&self, team: &str, number: usize, header: &str, body: &Bytes) -> Group {
        let own = Event {
            event_id: format!("event-{number}").into(),
            headers: PackedHeaders::new(&[("host", "hooks"), ("x-token", header)]),
            query: "a=b".into(),
            ..event(&IngestorUid(team.into()), self.spec, body.clone())
        };
        let copy = |queue| Event {
            ingestor: own.ingestor.forward_queue(queue),
            headers: own.headers.without("host").with([("webhook-id", queue)]),
            query: "".into(),
            ..own.clone()
        };
        Group::new(QUEUES.map(copy).into(), own)
    }

    fn bytes_of(&self, kind: &str) -> u64 {
        let objects = self.machine.store.list("data").into_iter();
        let wanted = objects.filter(|it| it.name.contains(kind) && !it.name.contains("/probe-"));
        wanted.map(|it| it.bytes.saturating_sub(FRAME_BYTES)).sum()
    }

    /// Stores the groups, and their headers and bodies in a file of the history for each Ingestor. Then a gateway with an
    /// empty disk takes over, which makes blocks and ends of the commits.
    fn upload(self, groups: &[Group]) -> Uploads {
        let before = self.bytes_of("/commit-");
        let appends = Vec::from_iter(groups.iter().map(|it| self.wal.append(it, None)));
        for append in appends {
            accepted(drive(&self.wal, append));
        }
        let history = &self.held.history_disk;
        for Group { event, .. } in groups {
            let name = event.ingestor.0.split('/').next().unwrap();
            let file = history.open(name).or_else(|_| history.create(name, 0));
            let (file, bytes) = (
                file.unwrap(),
                [event.headers.to_bytes(), event.body.clone()],
            );
            file.write_at(file.len().unwrap(), &bytes.concat()).unwrap();
        }
        self.held.journal_disk.sync_dir().unwrap();
        let commits = self.bytes_of("/commit-") - before;
        self.machine.lose_disk();
        let held = self.machine.start();
        let (blocks, ends) = self.bytes_of_checkpoint();
        assert_copies_are_restored(&held, groups);
        Uploads {
            commits,
            blocks,
            ends,
        }
    }

    fn bytes_of_checkpoint(&self) -> (u64, u64) {
        let (store, keys) = (&self.machine.store, Keys::parse(KEY).unwrap());
        let head = store.head("g0");
        let name = DataFolder::of(&head.id).checkpoint(&head.checkpoint.unwrap());
        let json = keys.decrypt(&name, store.read(&name).unwrap()).unwrap();
        let checkpoint = Checkpoint::parse(&json).unwrap();
        let of_ends = checkpoint.ends.iter().map(|it| self.bytes_of(&it.block.id));
        let ends: u64 = of_ends.sum();
        let all: u64 = checkpoint.blocks().map(|it| self.bytes_of(&it.id)).sum();
        assert!(ends > 0 && all > ends);
        (all - ends, ends)
    }
}

fn assert_copies_are_restored(held: &HeldJournal, groups: &[Group]) {
    let wal = open(held);
    let queues = wal.forward_queues();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .build()
        .unwrap();
    let mut last_read = HashMap::new();
    for copy in groups.iter().flat_map(|it| &it.copies) {
        let queue = &copy.ingestor;
        let next = queues.oldest_after(queue, last_read.get(queue).copied());
        let positions = [next.unwrap().position];
        last_read.insert(queue.clone(), positions[0]);
        let stored = runtime.block_on(async { queues.read(queue, &positions).await });
        assert_eq!(stored.unwrap().remove(0).unwrap().event, *copy);
    }
}

/// Returns random characters, which LZ4 can't shrink.
fn text(seed: usize, len: usize) -> String {
    Seeded::new(seed as u64).text(len)
}

/// Uploads the groups that `arrange` makes of equal texts, and of different ones. Equal ones even share their memory.
#[track_caller]
fn assert_equality_is_hidden(len: usize, arrange: impl Fn(&Bench, &[Bytes]) -> Vec<Group>) {
    let equal = vec![Bytes::from(text(0, len)); EVENTS];
    let different = Vec::from_iter((0..EVENTS).map(|seed| Bytes::from(text(seed, len))));
    let [equal, different] = [equal, different].map(|texts| {
        let bench = Bench::new(true);
        let groups = arrange(&bench, &texts);
        bench.upload(&groups)
    });
    assert_eq!(equal, different, "{len} bytes");
}

#[test]
fn equal_bodies_of_two_teams_cost_as_much_as_different_ones() {
    for len in [1 << 10, 16 << 10] {
        assert_equality_is_hidden(len, |bench, bodies| {
            let group =
                |number: usize| bench.group(TEAMS[number % 2], number, "a", &bodies[number]);
            (0..EVENTS).map(group).collect()
        });
    }
}

#[test]
fn equal_headers_of_two_teams_cost_as_much_as_different_ones() {
    assert_equality_is_hidden(1 << 10, |bench, headers| {
        let group = |number: usize| {
            let header = str::from_utf8(&headers[number]).unwrap();
            bench.group(TEAMS[number % 2], number, header, &Bytes::from("{}"))
        };
        (0..EVENTS).map(group).collect()
    });
}

/// Each part is a group, with the Ingestor, the time, the headers and the envelope of all others.
#[test]
fn parts_of_a_batch_with_equal_entries_cost_as_much_as_with_different_ones() {
    for len in [1 << 10, 16 << 10] {
        assert_equality_is_hidden(len, |bench, entries| {
            let part = |number: usize| {
                let body = [&b"{\"events\":[\""[..], &entries[number], b"\"]}"].concat();
                bench.group("red", number, "a", &body.into())
            };
            (0..EVENTS).map(part).collect()
        });
    }
}

/// A resend and a recovery write such groups. The ids are equal, as a sender can make them.
#[test]
fn equal_events_in_one_group_cost_as_much_as_different_ones() {
    assert_equality_is_hidden(1 << 10, |bench, texts| {
        let copy = |text: &Bytes| {
            let mut group = bench.group("red", 0, str::from_utf8(text).unwrap(), text);
            group.copies.remove(0)
        };
        vec![Group::of_all(texts.iter().map(copy).collect()).unwrap()]
    });
}

#[test]
fn copies_for_two_teams_are_not_compared() {
    assert_equality_is_hidden(1 << 10, |bench, bodies| {
        let original = bench.group("red", 0, "a", &bodies[0]).event;
        let copy = |number: usize| Event {
            ingestor: IngestorUid(TEAMS[number % 2].into()).forward_queue("billing"),
            body: bodies[number].clone(),
            ..original.clone()
        };
        vec![Group::of_all((0..EVENTS).map(copy).collect()).unwrap()]
    });
}

#[test]
fn a_commit_has_the_body_and_the_headers_of_one_event_once_unless_compression_is_off() {
    const LEN: usize = 10_000;
    for (compresses, times_in_journal) in [(true, 1), (false, 3)] {
        let bench = Bench::new(compresses);
        let group = |it| bench.group("red", it, &text(it, LEN), &text(it + 9, LEN).into());
        let groups = [0, 1].map(group);
        let commits = bench.upload(&groups).commits as usize;
        // The history has each once more.
        let expected = groups.len() * 2 * LEN * (times_in_journal + 1);
        assert!(
            (expected..expected + LEN / 2).contains(&commits),
            "{commits}"
        );
    }
}
