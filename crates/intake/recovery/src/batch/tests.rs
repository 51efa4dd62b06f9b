//! Moves events between real journals on simulated disks, and cuts the power after each number of commits.

use std::{collections::BTreeSet, pin::pin};

use base::{
    Event, IngestorUid, LetterId, LogId, PackedHeaders, PayloadDigest, RecordId,
    testing::{clock::ManualClock, disk::SimDisk, simulation::with_mistakes},
};
use futures::FutureExt as _;
use journal::{
    port::{Endpoints as _, Log as _},
    wal::Options,
};

use super::*;
use crate::{mistakes::Mistake, plan::Stay, shared::Team};

/// Two sources and the gateway's own journal, which commit only when a test lets them.
struct Journals {
    disks: [SimDisk; 3],
    wals: [Arc<Wal>; 3],
}

fn queue() -> QueueId {
    IngestorUid("hook".into()).forward_queue("billing")
}

fn event(number: i64, bytes: usize) -> Event {
    Event {
        ingestor: queue(),
        spec: SpecDigest::of("{}"),
        event_id: number.to_string().into(),
        key: None,
        payload: PayloadDigest([0; 32]),
        accepted_at: Millis(number),
        origin: Origin::Request,
        traceparent: None,
        headers: PackedHeaders::new(&[("webhook-id", format!("id-{number}"))]),
        query: "".into(),
        body: vec![b'x'; bytes].into(),
    }
}

impl Journals {
    fn open(disks: [SimDisk; 3]) -> Self {
        let options = Options {
            segment_bytes: 1 << 20,
            ..Options::default()
        };
        let wals = [0, 1, 2].map(|index| {
            let (disk, clock) = (
                Arc::new(disks[index].clone()),
                Arc::new(ManualClock::at(Millis(0))),
            );
            Wal::open_manual(disk, options.clone(), clock, index as u64).unwrap()
        });
        Self { disks, wals }
    }

    /// The sources get the events in turns.
    fn with_events(events: impl IntoIterator<Item = Event>) -> Self {
        let journals = Self::open([1, 2, 3].map(SimDisk::new));
        for wal in &journals.wals {
            journals
                .complete(wal.put_spec(&queue(), "{}".into()))
                .unwrap();
        }
        for (index, event) in events.into_iter().enumerate() {
            journals
                .complete(journals.wals[index % 2].append(&event.into(), None))
                .unwrap();
        }
        journals
    }

    /// Polls `work`, and lets one journal after the other commit, `steps` times at most.
    fn run<T>(&self, steps: usize, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(tokio::task::unconstrained(work));
        for wal in self.wals.iter().cycle().take(steps) {
            if let Some(output) = (&mut work).now_or_never() {
                return Some(output);
            }
            wal.step();
        }
        None
    }

    fn complete<T>(&self, work: impl Future<Output = T>) -> T {
        self.run(1_000_000, work).unwrap()
    }

    fn after_power_cut(&self) -> Self {
        let disks = self.disks.each_ref().map(SimDisk::fork);
        disks.iter().for_each(SimDisk::crash);
        Self::open(disks)
    }

    fn sources(&self) -> Vec<SourceQueue> {
        let source = |wal: &Arc<Wal>| SourceQueue {
            journal: SourceJournal::new(String::new(), Arc::clone(wal), Condition::default()),
            id: queue(),
            after: None,
        };
        self.wals[..2].iter().map(source).collect()
    }

    async fn move_all(&self, accepted_at: Option<Millis>) {
        let (sources, target) = (self.sources(), queue());
        loop {
            let batch = Batch::oldest(&sources, MAX_BYTES);
            if batch.is_empty() {
                return;
            }
            batch
                .move_to(&self.wals[2], &target, accepted_at, |_| {})
                .await
                .unwrap();
        }
    }

    fn moved(&self) -> Vec<Event> {
        self.waiting_in(2)
    }

    fn waiting_in(&self, journal: usize) -> Vec<Event> {
        let (queues, id) = (self.wals[journal].forward_queues(), queue());
        let next = |after| Some(queues.oldest_after(&id, after)?.position);
        let positions: Vec<_> = std::iter::successors(next(None), |it| next(Some(*it))).collect();
        let events = self.complete(queues.read(&id, &positions)).unwrap();
        events.into_iter().flatten().map(|it| it.event).collect()
    }
}

/// Returns the first broken rule, if any.
fn cut_power_at_each_step() -> Result<(), String> {
    const EVENTS: i64 = 600;
    let prepared = Journals::with_events((0..EVENTS).map(|it| event(it, 10)));
    for steps in 1..30 {
        let interrupted = prepared.after_power_cut();
        interrupted.run(steps, interrupted.move_all(None));
        let journals = interrupted.after_power_cut();
        journals.complete(journals.move_all(None));
        let arrived: Vec<_> = journals.moved().iter().map(|it| it.accepted_at.0).collect();
        let mut seen = BTreeSet::new();
        let first_arrivals = arrived.iter().copied().filter(|it| seen.insert(*it));
        if !first_arrivals.eq(0..EVENTS) {
            return Err(format!(
                "after {steps} steps, an event is lost or overtaken"
            ));
        }
        if arrived.len() > seen.len() + MAX_EVENTS {
            return Err(format!(
                "after {steps} steps, more than one batch is repeated"
            ));
        }
    }
    Ok(())
}

#[test]
fn an_interruption_loses_nothing_and_repeats_one_batch_at_most() {
    assert_eq!(with_mistakes(&[], cut_power_at_each_step), Ok(()));
}

#[test]
fn marking_before_the_append_is_found() {
    let broken = with_mistakes(&[&Mistake::MarksBeforeAppend], cut_power_at_each_step);
    assert!(broken.unwrap_err().contains("lost"));
}

#[test]
fn a_moved_copy_keeps_its_headers_and_is_not_counted_as_delivered() {
    with_mistakes(&[], || {
        let record = RecordId {
            log: LogId(7),
            position: Position(1),
        };
        let replay = Event {
            origin: Origin::Replay {
                letter: LetterId { record, index: 0 },
            },
            ..event(2, 10)
        };
        let journals = Journals::with_events([event(1, 10), replay]);
        journals.complete(journals.move_all(Some(Millis(99))));
        let [first, second] = journals.moved().try_into().unwrap();
        let expected = Event {
            accepted_at: Millis(99),
            ..event(1, 10)
        };
        assert_eq!(first, expected);
        assert!(
            matches!(second.origin, Origin::Replay { letter } if letter.record.position != record.position)
        );
        let tally = journals.wals[0].tally(&queue());
        assert_eq!(
            (tally.observed, tally.deduplicated, tally.backlog),
            (0, 1, 0)
        );
    });
}

#[test]
fn a_batch_has_a_limit_in_bytes_and_a_larger_event_moves_alone() {
    with_mistakes(&[], || {
        let journals = Journals::with_events((0..10).map(|it| event(it, 1_000)));
        let sources = journals.sources();
        assert_eq!(Batch::oldest(&sources, 3_900).events.len(), 3);
        assert_eq!(Batch::oldest(&sources, 10).events.len(), 1);
    });
}

/// Moves the names of `a`, and cuts the power. Returns whether both teams still have the event's name somewhere.
fn keeps_both_names(steps: usize) -> bool {
    let mut named = event(1, 10);
    named.headers = named.headers.with([("zen-owed", "a/hook:1:c,b/hook:2:c")]);
    let journals = Journals::with_events([named]);
    let sources = journals.sources();
    let mut shared = SharedQueues::default();
    let target_of = |team: &Team| {
        (team.name.namespace == "a")
            .then_some(None)
            .ok_or(Stay::NotSubscribed)
    };
    journals
        .complete(shared.survey(&sources[0], &target_of))
        .unwrap();
    let mut batch = Batch::oldest(&sources, MAX_BYTES);
    batch.shared = Some(&shared);
    let has_ended = journals
        .run(
            steps,
            batch.move_to(&journals.wals[2], &queue(), None, |_| {}),
        )
        .is_some();

    let journals = journals.after_power_cut();
    let names_in = |index| {
        journals
            .waiting_in(index)
            .pop()
            .map(|it| it.headers.value("zen-owed").unwrap().to_owned())
    };
    match (names_in(0).as_deref(), names_in(2).as_deref()) {
        (Some("b/hook:2:c"), Some("a/hook::c")) => true,
        (Some("a/hook:1:c,b/hook:2:c"), None | Some("a/hook::c")) => !has_ended,
        _ => false,
    }
}

#[test]
fn a_name_leaves_its_source_only_after_it_has_moved() {
    let holds_at_each_step = || (0..12).all(keeps_both_names);
    assert!(with_mistakes(&[], holds_at_each_step));
    assert!(!with_mistakes(
        &[&Mistake::MarksBeforeAppend],
        holds_at_each_step
    ));
}
