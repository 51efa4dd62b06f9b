//! Tests that the journal removes processed events from disk. A paused Ingestor beside a busy one costs no more
//! space than its own events.
//!
//! `ZEN_JOURNAL_RECORDS=2000000` runs the bar's size, with the segments of production and the time
//! of the restart held against two seconds; without it a smaller one, on which no time is judged.

use std::{os::unix::fs::MetadataExt as _, path::Path, sync::Arc, time::Duration};

use base::{
    Event, IngestorUid, Millis, PackedHeaders, PayloadDigest, SpecDigest,
    time::{Clock, SystemClock},
};
use sha2::{Digest as _, Sha256};
use zen_fabric_journal::{
    Stats, Subscription,
    port::{Endpoints as _, Log as _},
    testing::events::{self, delivery_key, fetch_all, observed, subscribe_all},
    wal::{Options, Wal},
};

const BATCH: u64 = 250;

fn uid(name: &str) -> IngestorUid {
    IngestorUid(format!("{name}-7d0c2c1e-8f0e-4a55-9d5e-0c1b1e2f3a4b").into())
}

fn event(n: u64, ingestor: &IngestorUid, now: Millis) -> Event {
    let body = vec![u8::try_from(n % 256).unwrap(); 1024];
    let hash = Sha256::digest(n.to_le_bytes());
    Event {
        event_id: format!("{n:032x}").into(),
        key: Some(delivery_key(n.to_le_bytes())),
        payload: PayloadDigest(hash.into()),
        accepted_at: now,
        headers: PackedHeaders::new(&[("content-type", "application/json")]),
        ..events::event(ingestor, SpecDigest::of("{}"), body)
    }
}

async fn process_all(subscription: &Arc<dyn Subscription>, ingestor: &IngestorUid) -> usize {
    let mut finished = 0;
    loop {
        let records = fetch_all(subscription, ingestor).await;
        if records.is_empty() {
            return finished;
        }
        finished += records.len();
        let ends = records.iter().map(|record| observed(record.id));
        subscription.commit(ingestor, ends.collect()).await.unwrap();
    }
}

/// Returns the size in bytes of the journal's files on disk. Files that are removed meanwhile count as zero.
fn disk_bytes(dir: &Path) -> u64 {
    let files = std::fs::read_dir(dir).unwrap();
    let size = |entry: std::io::Result<std::fs::DirEntry>| entry.ok()?.metadata().ok();
    // Blocks have 512 bytes and include what is allocated but not written.
    files.filter_map(size).map(|file| file.blocks() * 512).sum()
}

/// Sizes of the journal at the time when its files came closest to their size limit, or exceeded it the most.
#[derive(Debug)]
struct Peak {
    excess: i64,
    disk: u64,
    stats: Stats,
}

/// Compares the files with their bound for these `stats`, and records the result if it is the worst so far.
fn measure_disk(dir: &Path, stats: Stats, options: &Options, peak: &mut Option<Peak>) {
    let disk = disk_bytes(dir);
    let bound = 2 * stats.live_bytes + 2 * options.segment_bytes;
    let excess = i64::try_from(disk).unwrap() - i64::try_from(bound).unwrap();
    if peak.as_ref().is_none_or(|peak| excess > peak.excess) {
        *peak = Some(Peak {
            excess,
            disk,
            stats,
        });
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn paused_ingestor_keeps_only_its_records() {
    let full_size = std::env::vars().find(|(name, _)| name == "ZEN_JOURNAL_RECORDS");
    let records: u64 = full_size
        .as_ref()
        .map_or(30_000, |(_, records)| records.parse().unwrap());
    let options = if full_size.is_some() {
        Options {
            share_bytes: 8 << 30,
            total_bytes: 16 << 30,
            ..Options::default()
        }
    } else {
        Options {
            segment_bytes: 1 << 20,
            ..Options::default()
        }
    };
    // Use a folder beside the build, because it is on a disk, while the default one may be in memory.
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let journal = Wal::open(dir.path(), options.clone(), Arc::clone(&clock)).unwrap();
    let (paused, busy) = (uid("paused"), uid("busy"));
    for ingestor in [&paused, &busy] {
        journal.put_spec(ingestor, "{}".into()).await.unwrap();
    }
    let subscription = subscribe_all(&*journal).await;
    let now = clock.now();
    let (mut paused_count, mut peak) = (0, None);
    for batch in 0..records / BATCH {
        let appends = (0..BATCH).map(|n| {
            let n = batch * BATCH + n;
            journal.append(
                &event(n, if n % 10 == 0 { &paused } else { &busy }, now).into(),
                None,
            )
        });
        for appended in futures::future::join_all(appends).await {
            appended.unwrap();
        }
        paused_count += usize::try_from(BATCH / 10).unwrap();
        measure_disk(dir.path(), journal.stats(), &options, &mut peak);
        // A commit is answered before the space that it frees is trimmed, so the earlier bound still applies.
        let before_commit = journal.stats();
        process_all(&subscription, &busy).await;
        measure_disk(dir.path(), before_commit, &options, &mut peak);
    }
    let Peak {
        excess,
        disk,
        stats,
    } = peak.unwrap();
    println!("{disk} on disk, {excess} above the bound, at the worst: {stats:?}");
    assert!(excess <= 0, "{disk} on disk: {stats:?}");
    drop(subscription);
    let before = journal.stats();
    journal.close().await;
    drop(journal);

    let begin = clock.instant();
    let journal = Wal::open(dir.path(), options.clone(), Arc::clone(&clock)).unwrap();
    let took = clock.instant().duration_since(begin);
    let stats = journal.stats();
    println!("{records} records, restart in {took:?}: {stats:?}");
    if full_size.is_some() {
        assert!(took <= Duration::from_secs(2), "the restart took {took:?}");
    }
    assert_eq!(stats.keys, before.keys);
    let tally = journal.tally(&busy);
    assert_eq!(
        (tally.requests, tally.observed, tally.backlog),
        (records / 10 * 9, records / 10 * 9, 0)
    );
    let subscription = subscribe_all(&*journal).await;
    let finished = process_all(&subscription, &paused).await;
    assert_eq!(finished, paused_count, "the paused one lost nothing");
    assert_eq!(journal.tally(&paused).observed, records / 10);
}
