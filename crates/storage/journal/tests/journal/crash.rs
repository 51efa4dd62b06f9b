//! Cuts the power or kills the process at random points of random histories, both derived from a
//! seed. Also checks that these histories find deliberate mistakes.
//!
//! `ZEN_JOURNAL_SEED=N make test-one IN=journal T=crash::` replays one history;
//! `ZEN_JOURNAL_SEEDS=N` runs the first N.

use std::{
    collections::BTreeMap,
    num::NonZeroU32,
    panic::{AssertUnwindSafe, catch_unwind},
    pin::pin,
    sync::Arc,
    time::Duration,
};

use base::{
    Bucket, Event, IngestorUid, Letter, LetterId, Millis, Origin, PackedHeaders, PayloadDigest,
    Position, Record, RecordId, SpecDigest, assert_matches,
    testing::{
        clock::ManualClock,
        disk::{Faults, SimDisk},
        seeded::Seeded,
    },
};
use futures::{FutureExt as _, future::BoxFuture};
use zen_fabric_journal::{
    AppendError, Appended, EventOutcome, FetchLimit, ItemCounts, OutcomeKind, Subscription,
    SubscriptionError, Tally,
    port::{Endpoints as _, Letters as _, Log as _},
    subscriber,
    testing::{
        events::{self, delivery_key},
        storage::power_fails_after,
    },
    wal::{Mutant, Options, Wal},
};

use super::model::{Fate, INGESTORS, Model, Sent, end_of, number_of};

/// A call to the journal whose answer has not arrived yet.
struct PendingCall {
    answer: BoxFuture<'static, Answer>,
    operation: Operation,
}

#[derive(Clone)]
enum Operation {
    Append(usize),
    /// Sends the idempotency key of event number `n` again. With the same payload the journal must recognize a repeated
    /// delivery, and with another one it must refuse the event.
    Redeliver {
        n: usize,
        same: bool,
    },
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
            disk: SimDisk::new(random.bits()).with_id_files(mutant.is_none() && seed % 2 == 1),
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
        for run in 0..4 {
            self.model.run = run;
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
            let keeps_power = self.random.chance(30);
            self.kill();
            if !keeps_power {
                self.disk.crash();
            }
        }
        self.model.run += 1;
        assert!((0..50).any(|_| self.open()), "it opens in the end");
    }

    /// Simulates that the process ends but the machine keeps running: the next process can read everything that was
    /// written, even if it was not synced.
    fn kill(&mut self) {
        self.disk.set_faults(power_fails_after(0));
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
            let operations = self.random.below(12);
            self.disk.set_faults(power_fails_after(operations));
        }
        let (disk, clock) = (Arc::new(self.disk.clone()), Arc::new(self.clock.clone()));
        let wal = Wal::open_manual(disk, self.options.clone(), clock, self.seed);
        if self.disk.is_down() {
            drop(wal);
            self.disk.crash();
            return false;
        }
        self.disk.set_faults(Faults::default());
        let wal = wal.expect("the log opens");
        assert_eq!(wal.stats().damaged, 0, "nothing was damaged");
        self.wal = Some(Arc::clone(&wal));
        for ingestor in 0..INGESTORS {
            let put = wal.put_spec(&uid(ingestor), spec_text(ingestor).into());
            self.drive(put).expect("a spec is put");
        }
        self.subscribe();
        for ingestor in 0..INGESTORS {
            self.compare(ingestor);
        }
        true
    }

    /// Lets the journal work step by step until the future has a result. No waker is needed, because the journal
    /// only works in `step`.
    fn drive<T>(&self, future: impl Future<Output = T>) -> T {
        let mut future = pin!(future);
        for _ in 0..100 {
            if let Some(value) = future.as_mut().now_or_never() {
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
        let subscription = self.drive(subscriber::subscribe(&*self.wal(), "core#1", claims));
        if let Ok(subscription) = subscription {
            let epoch = subscription.epoch(Bucket::of(&uid(0))).unwrap().0;
            assert!(epoch > self.model.epoch, "an epoch came twice");
            self.model.epoch = epoch;
            if let Some(old) = self.subscription.replace(subscription) {
                let fenced = self.drive(old.commit(&uid(0), vec![ended(0, Position(1))]));
                assert_matches!(fenced, Err(SubscriptionError::Fenced(_)));
            }
        }
    }

    fn fetch_all(&self, ingestor: usize) -> Vec<Record> {
        let subscription = self.subscription.as_ref().unwrap();
        let mut records: Vec<Record> = Vec::new();
        loop {
            let after = records.last().map(|record| record.id.position);
            let fetched = self.drive(subscription.fetch(&uid(ingestor), after, limit()));
            let fetched = fetched.expect("a disk without faults");
            records.extend(fetched.records);
            if fetched.end {
                return records;
            }
        }
    }

    /// Checks that the journal has the events, counters, keys and dead letters of an Ingestor that the model
    /// expects. No call to the journal may be under way.
    fn compare(&mut self, ingestor: usize) {
        let records = self.fetch_all(ingestor);
        self.model.check_served(ingestor, &records);
        let subscription = self.subscription.as_ref().unwrap();
        for record in &records {
            let spec = self.drive(subscription.spec(record.event.spec)).unwrap();
            assert_eq!(spec, Some(spec_text(ingestor).into()), "of {}", record.id);
        }
        // The model doesn't know items, bytes and times.
        let tally = self.wal().tally(&uid(ingestor));
        let expected = Tally {
            items: tally.items,
            backlog_bytes: tally.backlog_bytes,
            last_accepted_at: tally.last_accepted_at,
            ..self.model.tally(ingestor)
        };
        assert_eq!(tally, expected, "the tally of {ingestor}");
        let in_force = self.wal().spec_in_force(&uid(ingestor)).unwrap();
        assert_eq!(*in_force.text, spec_text(ingestor));
        self.compare_keys(ingestor);
        self.compare_letters(ingestor);
    }

    fn compare_keys(&mut self, ingestor: usize) {
        for n in self.model.numbers_of(ingestor) {
            let sent = self.model.sent[n].clone();
            let (Fate::Stored(id), true) = (sent.fate, sent.event.key.is_some()) else {
                continue;
            };
            if !self.random.chance(20) {
                continue;
            }
            let again = self.drive(self.wal().append(&sent.event.into(), None));
            assert!(
                matches!(&again, Ok(Appended::Replayed(seen)) if seen.record == id),
                "event {n}: {again:?}"
            );
        }
    }

    fn compare_letters(&mut self, ingestor: usize) {
        let letters = self.drive(self.wal().letters(None, 10_000)).into_iter();
        let letters: BTreeMap<_, _> = letters.map(|letter| (letter.id.record, letter)).collect();
        for n in self.model.numbers_of(ingestor) {
            let sent = self.model.sent[n].clone();
            let Fate::Stored(id) = sent.fate else {
                continue;
            };
            let expected = sent.is_committed && end_of(n) == OutcomeKind::DeadLettered;
            let letter = letters.get(&id);
            assert_eq!(letter.is_some(), expected, "the dead letter of event {n}");
            if let Some(letter) = letter {
                let whole = self.drive(self.wal().letter(letter.id));
                let whole = whole.expect("a letter that is listed can be read");
                assert_eq!(whole.event, sent.event);
                assert_eq!(whole.summary(), *letter);
                let was_replayed = self.model.replayed.contains(&letter.id);
                assert!(letter.replayed || !was_replayed, "the mark of {letter:?}");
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
            headers: PackedHeaders::new(&[("x", n.to_string())]),
            ..events::event(&uid(ingestor), spec, body)
        }
    }

    fn start_call(&mut self, operation: Operation, answer: BoxFuture<'static, Answer>) {
        let mut call = PendingCall { answer, operation };
        // The first poll stages the call, unless that is answered at once.
        match (&mut call.answer).now_or_never() {
            Some(answer) => self.record_answer(call.operation, answer),
            None => self.pending.push(call),
        }
    }

    fn append(&mut self) {
        let n = self.model.sent.len();
        let event = self.event(n);
        assert_eq!(self.model.record_sent(event.clone()), n);
        self.start_append(Operation::Append(n), event);
    }

    fn start_append(&mut self, operation: Operation, event: Event) {
        let wal = self.wal();
        let append = async move { Answer::Append(wal.append(&event.into(), None).await) };
        self.start_call(operation, append.boxed());
    }

    fn redeliver(&mut self) {
        let n = self.random.index(self.model.sent.len());
        let is_repeatable =
            |sent: &&Sent| sent.event.key.is_some() && matches!(sent.fate, Fate::Stored(_));
        let Some(sent) = self.model.sent.get(n).filter(is_repeatable) else {
            return;
        };
        let mut event = sent.event.clone();
        let same = self.random.chance(70);
        if !same {
            event.payload = PayloadDigest([9; 32]);
        }
        self.start_append(Operation::Redeliver { n, same }, event);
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
        let fetched = self.drive(subscription.fetch(&uid(ingestor), None, limit()));
        let Ok(fetched) = fetched else { return };
        let mut chosen = Vec::new();
        let mut ends = Vec::new();
        for record in fetched.records {
            let n = number_of(&record);
            assert_eq!(record.event, self.model.sent[n].event, "event {n}");
            self.model.record_served(n, record.id);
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
        let letters = self.drive(self.wal().letters(None, 100));
        let Some(letter) = letters.get(self.random.index(letters.len())) else {
            return;
        };
        // An event's number determines its Ingestor, so the letter must belong to the same one.
        let n = self.model.sent.len();
        if letter.ingestor != uid(n % INGESTORS) || letter.replayed {
            return;
        }
        let (wal, id) = (self.wal(), letter.id);
        let letter = self.drive(wal.letter(id));
        // Reading the letter fails if the disk does.
        let Some(letter) = letter else { return };
        let event = Event {
            event_id: format!("event-{n}").into(),
            origin: Origin::Replay { letter: id },
            key: None,
            ..letter.event
        };
        self.model.record_sent(event.clone());
        let replay = async move { Answer::Replay(wal.replay(event, false).await) };
        self.start_call(Operation::Replay(n, id), replay.boxed());
    }

    /// Takes the answers that the journal has given to earlier calls, and notes them in the test's model of the
    /// journal. Successes are noted first, because they may belong to older calls than the failures.
    fn collect_answers(&mut self) {
        let (mut successes, mut failures) = (Vec::new(), Vec::new());
        for mut call in std::mem::take(&mut self.pending) {
            match (&mut call.answer).now_or_never() {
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
            (Operation::Append(n), Answer::Append(Ok(Appended::Accepted(id)))) => {
                self.model.record_acknowledged(n, id);
            }
            (Operation::Replay(n, letter), Answer::Replay(Ok(id))) => {
                self.model.record_acknowledged(n, id);
                self.model.replayed.push(letter);
            }
            (Operation::Append(n), Answer::Append(Err(error)))
            | (Operation::Replay(n, _), Answer::Replay(Err(error)))
                if matches!(error, AppendError::Disk(_) | AppendError::NoSpace) =>
            {
                self.model.sent[n].fate = Fate::Failed;
            }
            (Operation::Replay(n, _), Answer::Replay(Err(AppendError::AlreadyReplayed))) => {
                self.model.sent[n].fate = Fate::Dead;
            }
            (Operation::Redeliver { n, same }, Answer::Append(result)) => {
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
                    // All of these have ends now, whether this commit wrote them or an earlier one did.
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

fn ended(n: usize, position: Position) -> EventOutcome {
    let end = end_of(n);
    let letters = (end == OutcomeKind::DeadLettered).then(|| Letter {
        index: 0,
        reason: "KeyReused".into(),
        message: format!("of event {n}"),
    });
    let items = ItemCounts {
        observed: u32::try_from(n % 3).unwrap(),
        ..ItemCounts::default()
    };
    EventOutcome {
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
    let (_, value) = std::env::vars().find(|(key, _)| key == name)?;
    value.parse().ok()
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
#[ignore = "plants mistakes: make test-long"]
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
        let failure = |seed| Some((seed, run_history(seed, Some(mutant)).err()?));
        let Some((seed, error)) = (0..within).find_map(failure) else {
            panic!("{mutant:?} was not found in {within} histories");
        };
        println!("{mutant:?}: found by history {seed}: {error}");
    }
}
