//! Opens a journal, reads and ends its events, and compacts it. The input has its files, as `framing` describes.

use std::{sync::Arc, time::Duration};

use base::{
    IngestorUid,
    testing::{clock::ManualClock, disk::SimDisk},
};
use journal::{
    Journal,
    port::Log as _,
    subscriber,
    testing::events,
    wal::{Options, Wal, simulated::run_committer},
};

use crate::framing;

pub fn run(input: &[u8]) {
    found_events(input);
}

pub fn found_events(input: &[u8]) -> usize {
    let disk = SimDisk::new(0).with_id_files(true);
    framing::write_all(&disk, &framing::files_of(input, 0));
    let clock = ManualClock::at(crate::history::NOW);
    let options = Options {
        segment_bytes: 16 << 10,
        ..Options::default()
    };
    let Ok(wal) = Wal::open_manual(Arc::new(disk), options, Arc::new(clock.clone()), 0) else {
        return 0;
    };
    let serving = async {
        let count = read_all(&*wal).await;
        // Keys and dead letters expire, and compaction copies the rest.
        clock.advance(Duration::from_hours(24 * 8));
        tokio::time::sleep(Duration::from_secs(2)).await;
        let _ = wal.stats();
        count
    };
    crate::block_on(async {
        tokio::select! {
            biased;
            count = serving => count,
            () = run_committer(&wal, tokio::task::yield_now, || async { Ok(()) }) => 0,
        }
    })
}

async fn read_all(journal: &dyn Journal) -> usize {
    let mut count = 0;
    for letter in journal.letters(None, 4).await {
        count += usize::from(journal.letter(letter.id).await.is_some());
        journal.unsettled(letter.id.record);
    }
    let queues = journal.forward_queues();
    for (queue, _) in queues.tallies() {
        let oldest = queues.oldest_after(&queue, None);
        let positions = Vec::from_iter(oldest.map(|copy| copy.position));
        let read = queues.read(&queue, &positions).await;
        count += read.iter().flatten().flatten().count();
    }
    let Ok(core) = subscriber::subscribe(journal, "core#1", claims(journal)).await else {
        return count;
    };
    for (ingestor, _) in journal.tallies() {
        let fetched = core.fetch(&ingestor, None, events::fetch_limit(4)).await;
        let records = fetched.map(|it| it.records).unwrap_or_default();
        count += records.len();
        let ends = records.iter().enumerate().map(|(index, it)| match index {
            1 => events::dead_letter(it.id, "Failed", "the fuzzer says so"),
            _ => events::observed(it.id),
        });
        core.commit(&ingestor, ends.collect()).await.ok();
        append(journal, &ingestor).await;
    }
    count
}

fn claims(journal: &dyn Journal) -> Vec<journal::Claim> {
    let tallies = journal.tallies();
    let mut buckets: Vec<_> = tallies.iter().map(|it| base::Bucket::of(&it.0)).collect();
    buckets.sort_unstable();
    buckets.dedup();
    subscriber::claims(buckets)
}

async fn append(journal: &dyn Journal, ingestor: &IngestorUid) {
    if let Some(spec) = journal.spec_in_force(ingestor) {
        let mut event = events::event(ingestor, spec.digest, "{}");
        event.key = Some(events::delivery_key("again"));
        journal.append(&event.into(), None).await.ok();
    }
}
