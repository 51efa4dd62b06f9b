//! Tests the queues in which copies of events wait for Destinations.

mod amendments;
mod compaction;
mod compression;
mod dead_letters;
mod deferred;
mod dropping;
mod erasure;
mod filtered;
mod id_files;
mod remains;
mod whole_lists;

use std::{collections::BTreeSet, pin::pin, sync::Arc};

use base::{
    Bucket, Event, Group, IngestorUid, Letter, PackedHeaders, Position, SpecDigest, assert_matches,
    mistakes::Mistakes,
    testing::{
        disk::{Faults, SimDisk},
        seeded::Seeded,
        simulation::with_mistakes,
    },
};
use futures::FutureExt as _;
use zen_fabric_journal::{
    AppendError, Appended, Appending, StoredEvent,
    forward::ForwardQueues,
    mistakes::Mistake,
    port::{Endpoints as _, Log as _},
    subscriber,
    testing::{
        events::{
            NOW, accepted, assert_tally_adds_up, delivery_key, event, fetch_all, subscribe_all,
        },
        storage::{clock, power_fails_after},
    },
    wal::{Options, Wal},
};

/// The Ingestor, and its two queues.
fn ids() -> [IngestorUid; 3] {
    ["uid", "uid/billing", "uid/audit"].map(|id| IngestorUid(id.into()))
}

fn options() -> Options {
    Options {
        segment_bytes: 16 << 10,
        total_bytes: 4 << 20,
        share_bytes: 1 << 20,
        letter_bytes: 3_000,
        ..Options::default()
    }
}

/// Returns the copies and the own record of event number `n`.
fn group(n: u64, bytes: usize) -> ([Event; 2], Event) {
    let [own, copies @ ..] = ids().map(|id| Event {
        event_id: n.to_string().into(),
        ..event(&id, SpecDigest::of(&id.0), vec![b'x'; bytes])
    });
    let key = Some(delivery_key(n.to_string()));
    (copies, Event { key, ..own })
}

/// The rule must hold, and fail with the mistake.
fn assert_holds(mistake: Mistakes, rule: impl Fn() -> bool) {
    assert!(with_mistakes(&[], &rule));
    assert!(!with_mistakes(mistake, &rule), "{mistake:?} isn't found");
}

/// A journal that works only while a call is awaited with [`Stepped::drive`].
struct Stepped {
    wal: Arc<Wal>,
    queues: Arc<dyn ForwardQueues>,
}

impl Stepped {
    fn open(disk: &SimDisk, options: Options) -> Self {
        let disk = Arc::new(disk.clone());
        let wal = Wal::open_manual(disk, options, Arc::new(clock()), 7).unwrap();
        let journal = Self {
            queues: wal.forward_queues(),
            wal,
        };
        for id in ids() {
            journal
                .drive(journal.wal.put_spec(&id, Arc::clone(&id.0)))
                .unwrap();
        }
        journal
    }

    fn drive<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        for _ in 0..100 {
            if let Some(value) = future.as_mut().now_or_never() {
                return value;
            }
            self.wal.step();
        }
        panic!("no answer came");
    }

    /// Appends event number `n` with a copy for each queue.
    fn append(&self, n: u64, bytes: usize) -> Result<Appended, AppendError> {
        let (copies, own) = group(n, bytes);
        self.drive(append_group(&self.wal, &copies, &own))
    }

    /// Appends event number `n` of an Ingestor that only forwards.
    fn append_filtered(&self, n: u64, bytes: usize) -> Result<Appended, AppendError> {
        let (copies, own) = group(n, bytes);
        self.drive(append_filtered_group(&self.wal, &copies, &own))
    }

    fn positions(&self, queue: &IngestorUid) -> Vec<Position> {
        let next = |after: Option<Position>| {
            self.queues
                .oldest_after(queue, after)
                .map(|copy| copy.position)
        };
        std::iter::successors(next(None), |last| next(Some(*last))).collect()
    }

    fn numbers(&self, queue: &IngestorUid, positions: &[Position]) -> BTreeSet<u64> {
        let events = self.drive(self.queues.read(queue, positions)).unwrap();
        events
            .iter()
            .map(|it| it.as_ref().unwrap().event.event_id.parse().unwrap())
            .collect()
    }
}

fn append_group(wal: &Wal, copies: &[Event], own: &Event) -> Appending {
    wal.append(&Group::new(copies.to_vec(), own.clone()), None)
}

/// Appends the event of an Ingestor that makes no Observations.
fn append_filtered_group(wal: &Wal, copies: &[Event], own: &Event) -> Appending {
    let mut group = Group::new(copies.to_vec(), own.clone());
    group.is_filtered = true;
    wal.append(&group, None)
}

/// The history's files had these bytes when it still encoded each event anew.
#[test]
fn the_history_gets_the_entries_that_the_queue_has() {
    let (journal, [_, queue, _]) = (Stepped::open(&SimDisk::new(1), options()), ids());
    let ([mut copy, _], own) = group(1, 100);
    copy.headers = PackedHeaders::new(&[("a", "Müller"), ("a", "")]);
    (copy.query, copy.traceparent) = ("b=1".into(), Some("00-1".into()));
    accepted(journal.drive(append_group(&journal.wal, &[copy.clone()], &own)));
    let position = journal.positions(&queue)[0];
    let read = journal.drive(journal.queues.read(&queue, &[position]));
    let stored = read.unwrap().remove(0).unwrap();
    let codec = zen_fabric_journal::wal::history::Codec::new(42);
    let file = codec.encode(&[(position, stored)]);
    assert_eq!(codec.decode(&file)[0].event().as_ref(), Some(&copy));
    assert_eq!(file, codec.encode(&[(position, StoredEvent::encode(copy))]));
}

#[test]
fn cores_never_see_a_queue_and_a_repeat_makes_no_copy() {
    let journal = Stepped::open(&SimDisk::new(1), options());
    let [own, billing, audit] = ids();
    let record = accepted(journal.append(1, 10));
    assert_matches!(journal.append(1, 10), Ok(Appended::Replayed(_)));
    assert_eq!(
        journal.positions(&billing),
        [Position(record.position.0 - 2)]
    );
    assert_eq!(journal.positions(&audit), [Position(record.position.0 - 1)]);
    let ready = BTreeSet::from_iter(journal.drive(journal.queues.ready()).unwrap());
    assert_eq!(ready, BTreeSet::from([billing.clone(), audit]));
    let core = journal.drive(subscribe_all(&*journal.wal));
    assert_eq!(journal.drive(core.ready()).unwrap(), [own.clone()]);
    accepted(journal.append(2, 10));
    assert_eq!(journal.drive(core.ready()).unwrap(), [own.clone()]);
    assert_eq!(journal.drive(fetch_all(&core, &billing)), []);
    let tallies = journal.wal.tallies();
    assert_matches!(tallies[..], [(uid, tally)] if *uid == own && tally.requests == 2);
    assert_eq!(journal.wal.stats().backlog, 6, "`retire` waits for copies");
    let newest = journal.queues.newest_before(&billing, None).unwrap();
    let older = journal
        .queues
        .newest_before(&billing, Some(newest.position))
        .unwrap();
    assert_eq!(
        [older.position, newest.position],
        journal.positions(&billing)[..]
    );
}

#[test]
fn all_queues_use_one_share_and_a_refused_group_leaves_nothing() {
    let share_bytes = 10_000;
    let journal = Stepped::open(
        &SimDisk::new(1),
        Options {
            share_bytes,
            ..options()
        },
    );
    let [own, billing, audit] = ids();
    accepted(journal.append(1, 2_000));
    assert_eq!(journal.append(2, 2_000), Err(AppendError::ShareFull));
    assert_eq!(journal.wal.stats().backlog, 3);
    assert!(journal.wal.share(&own).used > 6_000);
    for queue in [billing, audit] {
        let sent = journal.positions(&queue);
        journal
            .drive(journal.queues.mark_sent(&queue, &sent))
            .unwrap();
    }
    accepted(journal.append(2, 2_000));
}

#[test]
fn a_claim_between_staging_and_writing_loses_no_mark() {
    let disk = SimDisk::new(1);
    let journal = Stepped::open(&disk, options());
    let [_, billing, _] = ids();
    accepted(journal.append(1, 10));
    let claims = subscriber::claims([Bucket::of(&billing)]);
    let mut claiming = Box::pin(subscriber::subscribe(&*journal.wal, "core#1", claims));
    assert!((&mut claiming).now_or_never().is_none());
    let sent = journal.positions(&billing);
    journal
        .drive(journal.queues.mark_sent(&billing, &sent))
        .unwrap();
    assert_eq!(journal.wal.stats().commits_refused, 1);
    drop(claiming);
    drop(journal);
    let tally = Stepped::open(&disk, options()).wal.tally(&billing);
    assert_eq!((tally.observed, tally.backlog), (1, 0));
}

#[test]
fn a_shared_copy_stays_queued_if_its_dead_letter_would_evict_another() {
    let journal = Stepped::open(&SimDisk::new(1), options());
    let [own, billing, _] = ids();
    for n in 1..=2 {
        accepted(journal.append(n, 2_000));
    }
    let letter = Letter {
        index: 0,
        reason: base::letter_kind::NOT_SHARED.into(),
        message: "away".into(),
    };
    let give_up =
        |position| journal.drive(journal.queues.give_up(&billing, position, letter.clone()));
    let stored: Vec<_> = journal
        .positions(&billing)
        .into_iter()
        .map(give_up)
        .collect();
    assert_eq!(stored, [Ok(true), Ok(false)]);
    let stats = journal.wal.stats();
    assert_eq!((stats.letters, stats.letters_evicted), (1, 0));
    // A deleted Ingestor's copies still wait, and their queue still has a spec.
    journal.drive(journal.wal.forget(&own)).unwrap();
    assert_eq!(journal.wal.spec_in_force(&billing), None);
    assert_eq!(journal.queues.spec(&billing), Some(Arc::clone(&billing.0)));
    assert_eq!(
        journal.numbers(&billing, &journal.positions(&billing)),
        BTreeSet::from([2])
    );
}

/// Cuts the power at random points, which also tears writes. The sender then repeats what wasn't acknowledged.
#[test]
fn no_idempotency_key_survives_a_crash_without_its_copies() {
    let mut cut_groups = 0;
    for seed in 0..300 {
        let (mut random, disk) = (Seeded::new(seed), SimDisk::new(seed));
        let [own, billing, audit] = ids();
        let (mut next, mut handed_over) = (0, BTreeSet::new());
        for _ in 0..3 {
            let journal = Stepped::open(&disk, options());
            disk.set_faults(power_fails_after(random.below(60)));
            while journal
                .append(next, 500 + 100 * usize::try_from(next % 25).unwrap())
                .is_ok()
            {
                next += 1;
                let sent = journal.positions(&billing);
                if let Ok(events) = journal.drive(journal.queues.read(&billing, &sent)) {
                    handed_over.extend(
                        events
                            .iter()
                            .flatten()
                            .map(|it| it.event.event_id.parse::<u64>().unwrap()),
                    );
                    drop(journal.drive(journal.queues.mark_sent(&billing, &sent)));
                }
            }
            drop(journal);
            disk.crash();
            disk.set_faults(Faults::default());
        }
        let journal = Stepped::open(&disk, options());
        let known: BTreeSet<u64> = (0..=next)
            .filter(|n| *n < next || is_known(&journal, *n))
            .collect();
        handed_over.extend(journal.numbers(&billing, &journal.positions(&billing)));
        assert!(known.is_subset(&handed_over), "seed {seed}");
        assert!(
            known.is_subset(&journal.numbers(&audit, &journal.positions(&audit))),
            "seed {seed}"
        );
        let [own, billing, audit] = [own, billing, audit].map(|id| journal.wal.tally(&id));
        [&own, &billing, &audit]
            .into_iter()
            .for_each(assert_tally_adds_up);
        cut_groups += u32::from(billing.requests > own.requests);
    }
    assert!(cut_groups > 0, "no history has cut a group");
}

/// Returns whether the journal would answer event number `n` as a repeat.
fn is_known(journal: &Stepped, n: u64) -> bool {
    let [own, ..] = ids();
    let key = delivery_key(n.to_string());
    journal.wal.remembers(&own, &key.hash, NOW)
}
