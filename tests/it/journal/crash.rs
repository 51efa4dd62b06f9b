//! Cuts the power or kills the process at random points of random histories, both derived from a
//! seed. Also checks that these histories find deliberate mistakes.
//!
//! `ZEN_JOURNAL_SEED=N cargo test --features testing --test it journal::crash` replays one history;
//! `ZEN_JOURNAL_SEEDS=N` runs the first N.

use std::{
    collections::BTreeMap,
    num::NonZeroU32,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture, task::noop_waker};
use zen_fabric::{
    api::SpecDigest,
    journal::{
        AppendError, Appended, Bucket, End, Ended, Event, FetchLimit, IngestorUid, Items, Journal,
        Letter, LetterId, Millis, Origin, PayloadDigest, Position, Record, RecordId, Subscription,
        SubscriptionError, Tally,
        wal::{Mutant, Options, Wal},
    },
    testing::{
        clock::ManualClock,
        disk::{Faults, SimDisk},
        seeded::Seeded,
        subscriber,
    },
};

use super::model::{Fate, Model, end_of, number_of};
use crate::common::{self, assert_matches, journal::delivery_key};

/// Number of Ingestors whose events each random test history has.
const INGESTORS: usize = 3;

/// A call to the journal whose answer has not arrived yet.
struct PendingCall {
    answer: BoxFuture<'static, Answer>,
    operation: Operation,
}

#[derive(Clone)]
enum Operation {
    Append(usize),
    /// Sends an event with the idempotency key of an earlier event, whose number is the first value here. The
    /// second value says whether the payload is the same too. If it is, the journal must recognize a repeated
    /// delivery; if not, it must refuse the event.
    Redeliver(usize, bool),
    Commit(Vec<usize>),
    Replay(usize, LetterId),
    PutSpec,
}

enum Answer {
    Append(Result<Appended, AppendError>),
    Commit(Result<(), SubscriptionError>),
    Replay(Result<RecordId, AppendError>),
    Spec,
}

impl Answer {
    fn is_ok(&self) -> bool {
        match self {
            Self::Append(result) => result.is_ok(),
            Self::Commit(result) => result.is_ok(),
            Self::Replay(result) => result.is_ok(),
            Self::Spec => true,
        }
    }
}

struct History {
    random: Seeded,
    disk: SimDisk,
    clock: ManualClock,
    options: Options,
    model: Model,
    wal: Option<Arc<Wal>>,
    subscription: Option<Arc<dyn Subscription>>,
    pending: Vec<PendingCall>,
    seed: u64,
}

fn uid(ingestor: usize) -> IngestorUid {
    IngestorUid(format!("uid-{ingestor}").into())
}

fn spec_text(ingestor: usize) -> String {
    format!("spec of {ingestor}")
}

fn limit() -> FetchLimit {
    FetchLimit {
        records: NonZeroU32::new(5).unwrap(),
        bytes: 4000,
    }
}

/// Polls a future once, and returns its result if it has one. No waker is needed, because the journal only works
/// when the test calls `step`.
fn poll<T>(future: &mut BoxFuture<'static, T>) -> Option<T> {
    match future.poll_unpin(&mut Context::from_waker(&noop_waker())) {
        Poll::Ready(value) => Some(value),
        Poll::Pending => None,
    }
}

impl History {
    fn new(seed: u64, mutant: Option<Mutant>) -> Self {
        let mut random = Seeded::new(seed);
        let options = Options {
            segment_bytes: 4096 << random.below(3),
            total_bytes: 1 << 20,
            share_bytes: 1 << 20,
            letter_bytes: 1 << 19,
            cache_bytes: if random.chance(50) { 0 } else { 8192 },
            mutant,
            ..Options::default()
        };
        Self {
            disk: SimDisk::new(random.bits()),
            clock: ManualClock::at(Millis(1_790_000_000_000)),
            random,
            options,
            model: Model::default(),
            wal: None,
            subscription: None,
            pending: Vec::new(),
            seed,
        }
    }

    fn wal(&self) -> Arc<Wal> {
        Arc::clone(self.wal.as_ref().unwrap())
    }

    fn run(&mut self) {
        for life in 0..4 {
            self.model.run = life;
            if !self.open() {
                continue;
            }
            let faults = Faults {
                crash_after: Some(self.random.below(120)),
                // With 50, a failed sync is often followed by a segment that can't be begun either.
                sync: match self.random.below(100) {
                    0..10 => 50,
                    10..40 => 10,
                    _ => 0,
                },
                write: if self.random.chance(20) { 5 } else { 0 },
                create: if self.random.chance(10) { 20 } else { 0 },
                ..Faults::default()
            };
            self.disk.set_faults(faults);
            for _ in 0..150 {
                self.random_step();
                if self.disk.is_down() {
                    break;
                }
            }
            if self.random.chance(30) {
                self.kill();
            } else {
                self.power_cut();
            }
        }
        self.model.run += 1;
        assert!((0..50).any(|_| self.open()), "it opens in the end");
    }

    fn power_cut(&mut self) {
        self.kill();
        self.disk.crash();
    }

    /// Simulates that the process ends but the machine keeps running: the next process can read everything that was
    /// written, even if it was not synced.
    fn kill(&mut self) {
        let faults = Faults {
            crash_after: Some(0),
            ..Faults::default()
        };
        self.disk.set_faults(faults);
        self.subscription = None;
        self.pending.clear();
        self.wal = None;
        self.disk.set_faults(Faults::default());
    }

    /// Opens the journal, and checks that it has all the events that it must have. Returns false if a simulated
    /// crash interrupted the opening, which must then be tried again.
    fn open(&mut self) -> bool {
        // Some crashes come while a log is read.
        if self.random.chance(20) {
            let faults = Faults {
                crash_after: Some(self.random.below(12)),
                ..Faults::default()
            };
            self.disk.set_faults(faults);
        }
        let disk = Arc::new(self.disk.clone());
        let wal = Wal::open_manual(
            disk,
            self.options.clone(),
            Arc::new(self.clock.clone()),
            self.seed,
        );
        if self.disk.is_down() {
            drop(wal);
            self.disk.crash();
            return false;
        }
        self.disk.set_faults(Faults::default());
        let wal = wal.expect("the log opens");
        assert_eq!(wal.stats().damaged, 0, "nothing was damaged");
        self.wal = Some(wal);
        for ingestor in 0..INGESTORS {
            let wal = self.wal();
            let put = async move {
                wal.put_spec(&uid(ingestor), spec_text(ingestor).into())
                    .await
            };
            self.drive(put.boxed()).expect("a spec is put");
        }
        self.subscribe();
        for ingestor in 0..INGESTORS {
            self.compare(ingestor, true);
        }
        true
    }

    /// Lets the journal work step by step until the future has a result.
    fn drive<T>(&mut self, mut future: BoxFuture<'static, T>) -> T {
        for _ in 0..100 {
            if let Some(value) = poll(&mut future) {
                return value;
            }
            self.wal().step();
            self.clock.advance(Duration::from_millis(300));
        }
        panic!("no answer came");
    }

    fn subscribe(&mut self) {
        let buckets = (0..INGESTORS).map(|ingestor| Bucket::of(&uid(ingestor)));
        let claims = subscriber::claims(buckets);
        let wal = self.wal();
        let subscribe = async move { subscriber::subscribe(wal.as_ref(), "core#1", claims).await };
        let subscription = self.drive(subscribe.boxed());
        if let Ok(subscription) = subscription {
            let epoch = subscription.epoch(Bucket::of(&uid(0))).unwrap().0;
            assert!(epoch > self.model.epoch, "an epoch came twice");
            self.model.epoch = epoch;
            if let Some(old) = self.subscription.replace(subscription) {
                let late = ended(0, Position(1));
                let fenced = async move { old.commit(&uid(0), vec![late]).await };
                let fenced = self.drive(fenced.boxed());
                assert_matches!(fenced, Err(SubscriptionError::Fenced(_)));
            }
        }
    }

    fn fetch(&mut self, ingestor: usize) -> Option<Vec<Record>> {
        let subscription = Arc::clone(self.subscription.as_ref()?);
        let all = async move {
            let mut records: Vec<Record> = Vec::new();
            loop {
                let after = records.last().map(|record| record.id.position);
                let more = subscription
                    .fetch(&uid(ingestor), after, limit())
                    .await
                    .ok()?;
                records.extend(more.records);
                if more.end {
                    return Some(records);
                }
            }
        };
        self.drive(all.boxed())
    }

    /// Checks that the journal has the events and counters of an Ingestor that the test's model of the journal
    /// expects. If no call to the journal is under way (`settled`), an event may be missing that the test tried to
    /// mark as processed without getting an answer: the journal has then done so.
    fn compare(&mut self, ingestor: usize, settled: bool) {
        let records = self.fetch(ingestor).expect("a disk without faults");
        self.model
            .check_served(ingestor, INGESTORS, &records, settled);
        for record in &records {
            let subscription = Arc::clone(self.subscription.as_ref().unwrap());
            let digest = record.event.spec;
            let spec = self.drive(async move { subscription.spec(digest).await }.boxed());
            assert_eq!(
                spec.unwrap().as_deref(),
                Some(spec_text(ingestor).as_str()),
                "the spec of {}",
                record.id
            );
        }
        let expected = self.model.tally(ingestor, INGESTORS);
        let tally = self.wal().tally(&uid(ingestor));
        let counts = |tally: &Tally| {
            [
                tally.requests,
                tally.replays,
                tally.observed,
                tally.filtered,
                tally.deduplicated,
                tally.dead_lettered,
                tally.damaged,
                tally.backlog,
            ]
        };
        assert_eq!(counts(&tally), counts(&expected), "the tally of {ingestor}");
        let text = self
            .wal()
            .spec_in_force(&uid(ingestor))
            .map(|spec| spec.text.to_string());
        assert_eq!(text, Some(spec_text(ingestor)));
        self.compare_keys(ingestor);
        self.compare_letters(ingestor);
    }

    fn compare_keys(&mut self, ingestor: usize) {
        for n in (ingestor..self.model.sent.len()).step_by(INGESTORS) {
            let sent = self.model.sent[n].clone();
            let (Fate::Stored(id), true) = (sent.fate, sent.event.key.is_some()) else {
                continue;
            };
            if !self.random.chance(20) {
                continue;
            }
            let wal = self.wal();
            let again = self.drive(async move { wal.append(sent.event).await }.boxed());
            assert!(
                matches!(&again, Ok(Appended::Replayed(seen)) if seen.record == id),
                "event {n}: {again:?}"
            );
        }
    }

    fn compare_letters(&mut self, ingestor: usize) {
        let wal = self.wal();
        let all = self.drive(async move { wal.letters(None, 10_000).await }.boxed());
        let letters: BTreeMap<RecordId, _> = all
            .into_iter()
            .map(|letter| (letter.id.record, letter))
            .collect();
        for n in (ingestor..self.model.sent.len()).step_by(INGESTORS) {
            let sent = self.model.sent[n].clone();
            let Fate::Stored(id) = sent.fate else {
                continue;
            };
            let expected = sent.is_committed && end_of(n) == End::DeadLettered;
            let letter = letters.get(&id);
            assert_eq!(letter.is_some(), expected, "the dead letter of event {n}");
            if let Some(letter) = letter {
                let (wal, id) = (self.wal(), letter.id);
                let whole = self.drive(async move { wal.letter(id).await }.boxed());
                let whole = whole.expect("a letter that is listed can be read");
                assert_eq!(whole.event, sent.event);
                assert_eq!(whole.summary(), *letter);
                assert!(
                    letter.replayed || !self.model.replayed.contains(&letter.id),
                    "the mark of {:?}",
                    letter.id
                );
            }
        }
    }

    fn random_step(&mut self) {
        match self.random.below(20) {
            0..=7 => self.append(),
            8 => self.redeliver(),
            9..=12 => self.commit(),
            13 => self.replay(),
            14 if self.random.chance(30) => self.subscribe(),
            15 => self
                .clock
                .advance(Duration::from_millis(self.random.below(2000))),
            16 if self.random.chance(20) => self.put_spec_again(),
            _ => {
                self.wal().step();
                self.collect_answers();
            }
        }
    }

    fn event(&mut self, n: usize) -> Event {
        let ingestor = n % INGESTORS;
        let size = if self.random.chance(5) {
            3000
        } else {
            self.random.index(400)
        };
        let body = vec![u8::try_from(n % 251).unwrap(); size];
        let spec = SpecDigest::of(&spec_text(ingestor));
        Event {
            event_id: format!("event-{n}").into(),
            key: self
                .random
                .chance(60)
                .then(|| delivery_key(format!("key {n}"))),
            headers: vec![("x".into(), n.to_string().into())],
            ..common::journal::event(&uid(ingestor), spec, body)
        }
    }

    fn start_call(&mut self, operation: Operation, answer: BoxFuture<'static, Answer>) {
        let mut call = PendingCall { answer, operation };
        // The first poll stages the call, unless that is answered at once.
        match poll(&mut call.answer) {
            Some(answer) => self.record_answer(call.operation, answer),
            None => self.pending.push(call),
        }
    }

    fn append(&mut self) {
        let n = self.model.sent.len();
        let event = self.event(n);
        assert_eq!(self.model.record_sent(event.clone()), n);
        let wal = self.wal();
        self.start_call(
            Operation::Append(n),
            async move { Answer::Append(wal.append(event).await) }.boxed(),
        );
    }

    fn redeliver(&mut self) {
        let n = self.random.index(self.model.sent.len());
        let Some(sent) = self
            .model
            .sent
            .get(n)
            .filter(|sent| sent.event.key.is_some() && sent.fate != Fate::Dead)
        else {
            return;
        };
        if !matches!(sent.fate, Fate::Stored(_)) {
            return;
        }
        let mut event = sent.event.clone();
        let same = self.random.chance(70);
        if !same {
            event.payload = PayloadDigest([9; 32]);
        }
        let wal = self.wal();
        self.start_call(
            Operation::Redeliver(n, same),
            async move { Answer::Append(wal.append(event).await) }.boxed(),
        );
    }

    fn put_spec_again(&mut self) {
        let wal = self.wal();
        let put = async move {
            // Nothing is written if this spec is in force already.
            drop(wal.put_spec(&uid(0), spec_text(0).into()).await);
            Answer::Spec
        };
        self.start_call(Operation::PutSpec, put.boxed());
    }

    fn commit(&mut self) {
        let ingestor = self.random.index(INGESTORS);
        let Some(subscription) = self.subscription.clone() else {
            return;
        };
        let queue = subscription.clone();
        let fetched =
            self.drive(async move { queue.fetch(&uid(ingestor), None, limit()).await }.boxed());
        let Ok(fetched) = fetched else { return };
        let mut chosen = Vec::new();
        let mut ends = Vec::new();
        for record in fetched.records {
            let n = number_of(&record);
            assert_eq!(record.event, self.model.sent[n].event, "event {n}");
            self.model.record_stored(n, record.id);
            if self.random.chance(70) {
                self.model.sent[n].is_commit_tried = true;
                chosen.push(n);
                ends.push(ended(n, record.id.position));
            }
        }
        let commit = async move { Answer::Commit(subscription.commit(&uid(ingestor), ends).await) };
        self.start_call(Operation::Commit(chosen), commit.boxed());
    }

    fn replay(&mut self) {
        let wal = self.wal();
        let letters = self.drive(async move { wal.letters(None, 100).await }.boxed());
        let Some(letter) = letters.get(self.random.index(letters.len())) else {
            return;
        };
        // An event's number determines its Ingestor, so the letter must belong to the same one.
        let n = self.model.sent.len();
        if letter.ingestor != uid(n % INGESTORS) || letter.replayed {
            return;
        }
        let (wal, id) = (self.wal(), letter.id);
        let letter = self.drive(async move { wal.letter(id).await }.boxed());
        // Reading the letter fails if the disk does.
        let Some(letter) = letter else { return };
        let event = Event {
            event_id: format!("event-{n}").into(),
            origin: Origin::Replay { letter: id },
            key: None,
            ..letter.event
        };
        self.model.record_sent(event.clone());
        let wal = self.wal();
        self.start_call(
            Operation::Replay(n, id),
            async move { Answer::Replay(wal.replay(event, false).await) }.boxed(),
        );
    }

    /// Takes the answers that the journal has given to earlier calls, and notes them in the test's model of the
    /// journal. Successes are noted first, because they may belong to older calls than the failures.
    fn collect_answers(&mut self) {
        let (mut successes, mut failures) = (Vec::new(), Vec::new());
        for mut call in std::mem::take(&mut self.pending) {
            match poll(&mut call.answer) {
                Some(answer) if answer.is_ok() => successes.push((call.operation, answer)),
                Some(answer) => failures.push((call.operation, answer)),
                None => self.pending.push(call),
            }
        }
        for (operation, answer) in successes.into_iter().chain(failures) {
            self.record_answer(operation, answer);
        }
    }

    fn record_answer(&mut self, operation: Operation, answer: Answer) {
        match (operation, answer) {
            (Operation::Append(n), Answer::Append(Ok(Appended::Accepted(id))))
            | (Operation::Replay(n, _), Answer::Replay(Ok(id)))
                if matches!(self.model.sent[n].event.origin, Origin::Request) =>
            {
                self.model.record_acknowledged(n, id);
            }
            (Operation::Replay(n, letter), Answer::Replay(Ok(id))) => {
                self.model.record_acknowledged(n, id);
                self.model.replayed.push(letter);
            }
            (
                Operation::Append(n),
                Answer::Append(Err(AppendError::Disk(_) | AppendError::NoSpace)),
            )
            | (
                Operation::Replay(n, _),
                Answer::Replay(Err(AppendError::Disk(_) | AppendError::NoSpace)),
            ) => {
                self.model.sent[n].fate = Fate::Failed;
            }
            (Operation::Replay(n, _), Answer::Replay(Err(AppendError::AlreadyReplayed))) => {
                self.model.sent[n].fate = Fate::Dead;
            }
            (Operation::Redeliver(n, same), Answer::Append(result)) => {
                let Fate::Stored(id) = self.model.sent[n].fate else {
                    return;
                };
                match result {
                    Ok(Appended::Replayed(seen)) => assert!(same && seen.record == id, "event {n}"),
                    Err(AppendError::Conflict(seen)) => {
                        assert!(!same && seen.record == id, "event {n}")
                    }
                    Err(AppendError::Disk(_) | AppendError::NoSpace) => {}
                    other => panic!("event {n} again: {other:?}"),
                }
            }
            (Operation::Commit(chosen), Answer::Commit(result)) => match result {
                Ok(()) => {
                    // All of these have ends now, whether this commit wrote them or
                    // an earlier one did.
                    for n in chosen {
                        self.model.sent[n].is_committed = true;
                    }
                }
                Err(SubscriptionError::Disk(_) | SubscriptionError::Fenced(_)) => {}
                Err(error) => panic!("{error:?}"),
            },
            (Operation::PutSpec, _) => {}
            (_, Answer::Append(result)) => panic!("{result:?}"),
            (_, Answer::Replay(result)) => panic!("{result:?}"),
            (_, Answer::Commit(_) | Answer::Spec) => unreachable!(),
        }
    }
}

fn ended(n: usize, position: Position) -> Ended {
    let end = end_of(n);
    let letters = (end == End::DeadLettered).then(|| Letter {
        index: 0,
        reason: "KeyReused".into(),
        message: format!("of event {n}"),
    });
    let items = Items {
        observed: u32::try_from(n % 3).unwrap(),
        ..Items::default()
    };
    Ended {
        position,
        end,
        items,
        letters: letters.into_iter().collect(),
        observation: None,
    }
}

/// Runs one random sequence of writes and crashes on a journal. Returns an error that says which check failed, if
/// one did. `mutant` is a deliberate mistake in the journal's code, which the checks must find.
fn run_history(seed: u64, mutant: Option<Mutant>) -> Result<(), String> {
    let run = catch_unwind(AssertUnwindSafe(|| History::new(seed, mutant).run()));
    run.map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        text.or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()))
            .unwrap_or_default()
    })
}

fn env_number(name: &str) -> Option<u64> {
    std::env::vars()
        .find(|(key, _)| key == name)
        .and_then(|(_, value)| value.parse().ok())
}

#[test]
fn acknowledged_events_survive_crashes() {
    if let Some(seed) = env_number("ZEN_JOURNAL_SEED") {
        History::new(seed, None).run();
        return;
    }
    // Each history cuts the power or kills the process four times: thousands of crash points.
    let seeds = env_number("ZEN_JOURNAL_SEEDS").unwrap_or(200);
    for seed in 0..seeds {
        if let Err(error) = run_history(seed, None) {
            panic!("{error}\nreplay it with ZEN_JOURNAL_SEED={seed}");
        }
    }
}

/// Deliberate mistakes in the journal's code, each with the number of random histories within which the test must
/// find it.
const MUTANTS: [(Mutant, u64); 4] = [
    (Mutant::NoDataSync, 10),
    (Mutant::NoDirectorySync, 20),
    (Mutant::AnswerBeforeSync, 40),
    (Mutant::ReuseAfterFailedSync, 60),
];

/// Deliberate mistakes in the journal's code that only long test runs find (`make journal-crash`).
const RARE_MUTANTS: [(Mutant, u64); 3] = [
    (Mutant::KeepHeaderAfterFailedSync, 1000),
    (Mutant::TrustCleanPages, 300),
    (Mutant::UnorderedRemovals, 300),
];

#[test]
fn planted_mistakes_are_found() {
    assert_found(&MUTANTS);
}

#[test]
#[ignore = "minutes: `make journal-crash`"]
fn planted_mistakes_that_hide_are_found() {
    assert_found(&RARE_MUTANTS);
}

fn assert_found(mutants: &[(Mutant, u64)]) {
    for &(mutant, within) in mutants {
        let found = (0..within).find_map(|seed| {
            run_history(seed, Some(mutant))
                .err()
                .map(|error| (seed, error))
        });
        let (seed, error) =
            found.unwrap_or_else(|| panic!("{mutant:?} was not found in {within} histories"));
        println!("{mutant:?}: found by history {seed}: {error}");
    }
}
