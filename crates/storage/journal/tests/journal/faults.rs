//! Tests the journal on a disk that fails, fills up, or loses data.

use std::{sync::Arc, time::Duration};

use base::{
    Bucket, Event, IngestorUid, Key, Record, SpecDigest, assert_matches,
    disk::Disk as _,
    testing::{
        checks::{assert_contains, eventually},
        clock::ManualClock,
        disk::{Faults, SimDisk},
    },
};
use zen_fabric_journal::{
    AppendError, Appended, Subscription, SubscriptionError,
    port::{Endpoints as _, Log as _},
    subscriber,
    testing::{
        events::{
            self, assert_tally_adds_up, dead_letter, delivery_key, fetch_all, fetch_limit, observed,
        },
        storage::clock,
    },
    wal::{OpenError, Options, RecoverError, Wal},
};

fn uid() -> IngestorUid {
    IngestorUid("a".into())
}

fn event(n: usize) -> Event {
    let body = vec![u8::try_from(n % 256).unwrap(); 300];
    Event {
        event_id: format!("{n}").into(),
        ..events::event(&uid(), SpecDigest::of("{}"), body)
    }
}

fn options() -> Options {
    Options {
        segment_bytes: 8192,
        total_bytes: 1 << 20,
        share_bytes: 1 << 20,
        letter_bytes: 0,
        cache_bytes: 0,
        ..Options::default()
    }
}

/// Opens the journal on a disk. Its clock stands still.
fn open(disk: &SimDisk) -> Result<Arc<Wal>, OpenError> {
    Wal::open_on(Arc::new(disk.clone()), options(), Arc::new(clock()), 1)
}

/// Opens the journal on a disk, and stores the decision spec of the tests' events.
async fn start(disk: &SimDisk, options: Options, clock: &ManualClock) -> Arc<Wal> {
    let (disk, clock) = (Arc::new(disk.clone()), Arc::new(clock.clone()));
    let journal = Wal::open_on(disk, options, clock, 1).unwrap();
    journal.put_spec(&uid(), "{}".into()).await.unwrap();
    journal
}

fn fail_syncs(disk: &SimDisk) {
    disk.set_faults(Faults {
        sync: 100,
        ..Faults::default()
    });
}

async fn subscribe(journal: &Wal) -> Arc<dyn Subscription> {
    let claims = subscriber::claims([Bucket::of(&uid())]);
    subscriber::subscribe(journal, "core#1", claims)
        .await
        .unwrap()
}

async fn served(subscription: &Arc<dyn Subscription>) -> Vec<Record> {
    fetch_all(subscription, &uid()).await
}

/// Returns the numbers of the events that the journal serves.
async fn served_numbers(subscription: &Arc<dyn Subscription>) -> Vec<usize> {
    let number = |record: &Record| record.event.event_id.parse().unwrap();
    served(subscription).await.iter().map(number).collect()
}

async fn commit(subscription: &Arc<dyn Subscription>, records: &[Record]) {
    let ends = records.iter().map(|record| observed(record.id)).collect();
    subscription.commit(&uid(), ends).await.unwrap();
}

/// Returns the counters of accepted, observed, damaged and waiting events, which must add up.
#[track_caller]
fn counts(journal: &Wal) -> (u64, u64, u64, u64) {
    let tally = journal.tally(&uid());
    assert_tally_adds_up(&tally);
    (tally.requests, tally.observed, tally.damaged, tally.backlog)
}

/// Creates a journal with `records` events, three of which are processed, and closes it. Its newest file contains
/// no events, only a summary of the state. Returns the simulated disk.
async fn filled_disk(records: usize) -> SimDisk {
    let disk = SimDisk::new(1);
    let journal = start(&disk, options(), &clock()).await;
    for n in 0..records {
        journal.append(&event(n).into(), None).await.unwrap();
    }
    let subscription = subscribe(&journal).await;
    commit(&subscription, &served(&subscription).await[..3]).await;
    drop(subscription);
    journal.close().await;
    drop(journal);
    drop(open(&disk).unwrap());
    disk
}

#[tokio::test]
async fn failed_read_is_no_queue_end() {
    let disk = filled_disk(40).await;
    let journal = open(&disk).unwrap();
    let subscription = subscribe(&journal).await;
    let reads = |reads| {
        disk.set_faults(Faults {
            reads,
            ..Faults::default()
        });
    };
    let fetch = |after| subscription.fetch(&uid(), after, fetch_limit(1_000));
    reads(Some(1));
    let first = fetch(None).await.unwrap();
    assert!((1..37).contains(&first.records.len()), "{first:?}");
    assert!(!first.end);
    let last = first.records.last().map(|record| record.id.position);
    let behind = fetch(last).await;
    assert_matches!(behind, Err(SubscriptionError::Disk(_)));
    reads(None);
    let rest = fetch(last).await.unwrap();
    assert_eq!(first.records.len() + rest.records.len(), 37);
    assert!(rest.end);
    journal.close().await;
}

#[tokio::test]
async fn blank_read_loses_nothing() {
    let disk = filled_disk(40).await;
    let journal = open(&disk).unwrap();
    let subscription = subscribe(&journal).await;
    let all = served(&subscription).await;
    let blank = || {
        disk.set_faults(Faults {
            blank: 1,
            ..Faults::default()
        });
    };
    blank();
    let first = subscription.fetch(&uid(), None, fetch_limit(1_000)).await;
    assert_matches!(first, Err(SubscriptionError::Disk(_)));
    assert_eq!(served(&subscription).await, all);
    // Committing an end with a dead letter reads the record's event again.
    let dead = dead_letter(all[0].id, "Refused", "no");
    blank();
    let failed = subscription.commit(&uid(), vec![dead.clone()]).await;
    assert_matches!(failed, Err(SubscriptionError::Disk(_)));
    assert_eq!(subscription.commit(&uid(), vec![dead]).await, Ok(()));
    let tally = journal.tally(&uid());
    assert_eq!((tally.dead_lettered, counts(&journal)), (1, (40, 3, 0, 36)));
    journal.close().await;
}

#[tokio::test]
async fn damaged_record_is_skipped() {
    let disk = filled_disk(40).await;
    let find_body_20 = |(name, _): (String, usize)| {
        let contents = disk.contents(&name);
        let offset = contents.windows(300).position(|bytes| bytes == [20; 300])?;
        Some((name, offset))
    };
    let (name, offset) = disk.files().into_iter().find_map(find_body_20).unwrap();
    assert!(disk.damage(&name, offset + 150));
    let journal = open(&disk).unwrap();
    for _ in 0..2 {
        let subscription = subscribe(&journal).await;
        let ids = served_numbers(&subscription).await;
        let expected: Vec<usize> = (3..40).filter(|n| *n != 20).collect();
        assert_eq!(ids, expected);
        assert_eq!(counts(&journal), (40, 3, 1, 36));
        assert_eq!(journal.stats().damaged, 1);
    }
    journal.close().await;
    drop(journal);
    // The lost record stays counted long after its segment was removed.
    let journal = open(&disk).unwrap();
    let subscription = subscribe(&journal).await;
    commit(&subscription, &served(&subscription).await).await;
    for n in 40..120 {
        journal.append(&event(n).into(), None).await.unwrap();
        commit(&subscription, &served(&subscription).await).await;
    }
    drop(subscription);
    journal.close().await;
    drop(journal);
    let journal = open(&disk).unwrap();
    assert_eq!(counts(&journal), (120, 119, 1, 0));
}

#[tokio::test]
async fn missing_segment_stops_the_start() {
    let disk = filled_disk(120).await;
    let names: Vec<String> = disk.files().into_iter().map(|(name, _)| name).collect();
    assert!(names.len() >= 5, "{names:?}");
    let (older, missing) = (&names[1], &names[2]);
    let whole = disk.fork();
    disk.remove(missing).unwrap();
    let before = disk.files();
    let refused = open(&disk);
    let Err(OpenError::Recover(error @ RecoverError::Missing { .. })) = refused else {
        panic!("{refused:?}");
    };
    let message = error.to_string();
    assert_contains(&message, missing);
    assert_contains(&message, older);
    assert_eq!(disk.files(), before, "nothing was changed");
    // After the missing segment is put back, everything is served.
    let journal = open(&whole).unwrap();
    assert_eq!(served(&subscribe(&journal).await).await.len(), 117);
    // Without it, the older segments can be moved away; what they held is counted as lost.
    for name in &names[..2] {
        disk.remove(name).unwrap();
    }
    let journal = open(&disk).unwrap();
    let tally = journal.tally(&uid());
    assert_tally_adds_up(&tally);
    assert!(tally.damaged > 0 && tally.backlog > 0, "{tally:?}");
}

#[tokio::test]
async fn bit_flips_keep_the_sums() {
    let disk = filled_disk(40).await;
    let files: Vec<(String, usize)> = disk.files();
    let mut damaged = 0;
    for (name, _) in &files {
        let last_used = disk.contents(name).iter().rposition(|byte| *byte != 0);
        let used = last_used.map_or(0, |last| last + 1);
        for offset in (0..used).step_by(37) {
            let disk = disk.fork();
            assert!(disk.damage(name, offset));
            let Ok(journal) = open(&disk) else {
                panic!("{name} at {offset}: one flipped bit must not close the log");
            };
            let subscription = subscribe(&journal).await;
            let records = served(&subscription).await;
            let mut seen = std::collections::BTreeSet::new();
            for record in &records {
                let n: usize = record.event.event_id.parse().unwrap();
                assert_eq!(record.event, event(n), "{name} at {offset}");
                assert!(seen.insert(n));
            }
            assert!(records.is_sorted_by(|a, b| a.id.position < b.id.position));
            let tally = journal.tally(&uid());
            assert_tally_adds_up(&tally);
            assert!(
                tally.damaged <= 40 && records.len() <= 40,
                "{name} at {offset}: {tally:?}"
            );
            damaged += tally.damaged;
        }
    }
    assert!(damaged > 20, "the flips hit records: {damaged}");
}

#[tokio::test]
async fn full_disk_refuses_and_recovers() {
    let (disk, clock) = (SimDisk::new(1), clock());
    // The last sixteenth of 32 KiB is left for commits when no other segment fits on the disk.
    let options = Options {
        segment_bytes: 32 << 10,
        ..options()
    };
    let journal = start(&disk, options, &clock).await;
    disk.set_faults(Faults {
        capacity: Some(150_000),
        ..Faults::default()
    });
    let mut accepted = 0;
    let refused = loop {
        match journal.append(&event(accepted).into(), None).await {
            Ok(_) => accepted += 1,
            Err(error) => break error,
        }
    };
    assert_eq!(refused, AppendError::NoSpace);
    assert!(accepted > 100, "{accepted}");
    assert!(journal.stats().unavailable.is_some());
    // Records that were accepted are still served, and committing them frees the missing room.
    let subscription = subscribe(&journal).await;
    let records = served(&subscription).await;
    assert_eq!(records.len(), accepted);
    for chunk in records.chunks(10) {
        commit(&subscription, chunk).await;
    }
    for n in accepted.. {
        match journal.append(&event(n).into(), None).await {
            Ok(_) => break,
            Err(error) => assert!(
                error == AppendError::NoSpace && n < accepted + 2000,
                "{error:?}"
            ),
        }
        clock.advance(Duration::from_millis(300));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    assert_eq!(journal.stats().unavailable, None);
    assert_tally_adds_up(&journal.tally(&uid()));
}

#[tokio::test]
async fn start_on_a_full_disk_processes_events() {
    let (disk, clock) = (SimDisk::new(1), clock());
    let options = Options {
        segment_bytes: 32 << 10,
        ..options()
    };
    let journal = start(&disk, options.clone(), &clock).await;
    // Not one byte is free beside four segments.
    disk.set_faults(Faults {
        capacity: Some(4 * options.segment_bytes),
        ..Faults::default()
    });
    let mut accepted = 0;
    while journal.append(&event(accepted).into(), None).await.is_ok() {
        accepted += 1;
    }
    journal.close().await;
    let journal =
        Wal::open_on(Arc::new(disk.clone()), options, Arc::new(clock.clone()), 1).unwrap();
    assert_eq!(
        journal.append(&event(0).into(), None).await,
        Err(AppendError::NoSpace)
    );
    let subscription = subscribe(&journal).await;
    let records = served(&subscription).await;
    assert_eq!(records.len(), accepted);
    for chunk in records.chunks(10) {
        let outcomes: Vec<_> = chunk.iter().map(|record| observed(record.id)).collect();
        eventually("the outcomes are stored", async || {
            clock.advance(Duration::from_millis(300));
            subscription.commit(&uid(), outcomes.clone()).await.is_ok()
        })
        .await;
    }
    eventually("events are accepted again", async || {
        clock.advance(Duration::from_millis(300));
        journal.append(&event(accepted).into(), None).await.is_ok()
    })
    .await;
    let accepted = u64::try_from(accepted).unwrap();
    assert_eq!(counts(&journal), (accepted + 1, accepted, 0, 1));
}

#[tokio::test]
async fn failed_sync_is_never_served() {
    let (disk, clock) = (SimDisk::new(3), clock());
    let mut journal = start(&disk, options(), &clock).await;
    journal.append(&event(0).into(), None).await.unwrap();
    fail_syncs(&disk);
    let refused = journal.append(&event(1).into(), None).await;
    assert_matches!(refused, Err(AppendError::Disk(_)));
    let still = journal.append(&event(2).into(), None).await;
    assert_matches!(still, Err(AppendError::Disk(_)));
    let claims = subscriber::claims([Bucket(0)]);
    let subscription = subscriber::subscribe(journal.as_ref(), "x#1", claims).await;
    // An epoch that is not durable is not handed out.
    assert_matches!(subscription, Err(SubscriptionError::Disk(_)));
    disk.set_faults(Faults::default());
    for n in 0..2000 {
        match journal.append(&event(3).into(), None).await {
            Ok(Appended::Accepted(_)) => break,
            other => assert!(n < 1999, "{other:?}"),
        }
        clock.advance(Duration::from_millis(300));
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    for _ in 0..2 {
        let subscription = subscribe(&journal).await;
        assert_eq!(served_numbers(&subscription).await, [0, 3]);
        assert_eq!(journal.stats().damaged, 0);
        drop(subscription);
        journal.close().await;
        journal = open(&disk).unwrap();
    }
}

/// If the disk fails to sync an event and the process restarts, the journal can still read the event, though perhaps
/// only from the operating system's memory. It writes the event to disk again before it confirms it to a sender.
/// Another sync without a new write would do nothing, since the operating system believes that the data is on disk.
#[tokio::test]
async fn failed_sync_is_rewritten_on_start() {
    let keyed = || Event {
        key: Some(Key {
            named: true,
            ..delivery_key("k")
        }),
        ..event(1)
    };
    let mut replayed = 0;
    for seed in 0..20 {
        let disk = SimDisk::new(seed);
        let journal = start(&disk, options(), &clock()).await;
        fail_syncs(&disk);
        let refused = journal.append(&keyed().into(), None).await;
        assert_matches!(refused, Err(AppendError::Disk(_)));
        // Only the process is started again, not the machine, so the refused write can still be read.
        journal.close().await;
        drop(journal);
        disk.set_faults(Faults::default());
        let journal = open(&disk).unwrap();
        let again = journal.append(&keyed().into(), None).await.unwrap();
        replayed += usize::from(matches!(again, Appended::Replayed(_)));
        let record = match again {
            Appended::Accepted(id) => id,
            Appended::Replayed(seen) => seen.record,
        };
        drop(journal);
        disk.crash();
        let journal = open(&disk).unwrap();
        let subscription = subscribe(&journal).await;
        let records = served(&subscription).await;
        let ids: Vec<_> = records.iter().map(|record| record.id).collect();
        assert_eq!(ids, [record], "disk {seed}");
    }
    assert!(replayed > 0, "it was never read after the start");
}

#[tokio::test]
async fn two_processes_never_share_a_directory() {
    let dir = tempfile::tempdir().unwrap();
    let open = || Wal::open(dir.path(), options(), Arc::new(clock()));
    let first = open().unwrap();
    assert_matches!(open(), Err(OpenError::Dir(_)));
    drop(first);
    // A process that another test starts at this moment has all files of this one until it runs its own program.
    for _ in 0..3_000 {
        if open().is_ok() {
            return;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    panic!("the directory is still in use after 30 s");
}

#[test]
fn contradicting_options_are_refused() {
    let wrong = Options {
        segment_bytes: 1 << 20,
        total_bytes: 1 << 20,
        ..options()
    };
    let refused = Wal::open_on(Arc::new(SimDisk::new(0)), wrong, Arc::new(clock()), 0);
    assert_matches!(refused, Err(OpenError::Options(error)) if error.field == "total_bytes");
}
