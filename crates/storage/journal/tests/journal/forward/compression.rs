//! Tests journals whose disk asks for compressed bodies.

use bytes::Bytes;
use zen_fabric_journal::{
    CompressedBody, StoredEvent,
    port::{Endpoints as _, Letters as _, Log as _},
    wal::{compressed_bodies_in, history::Codec},
};

use super::{append_group, *};
use base::{Group, disk::Disk as _};

const PLAIN_BYTES: usize = 100_000;

fn compressing() -> SimDisk {
    SimDisk::new(1).with_compressed_bodies(true)
}

fn queue() -> IngestorUid {
    ids()[1].clone()
}

/// Returns the journal after a power cut, on a disk that compresses or doesn't.
fn reopened(disk: &SimDisk, compresses: bool) -> (SimDisk, Stepped) {
    let disk = disk.fork().with_compressed_bodies(compresses);
    disk.crash();
    let journal = Stepped::open(&disk, options());
    (disk, journal)
}

fn bodies(journal: &Stepped) -> Vec<Option<Bytes>> {
    let positions = journal.positions(&queue());
    let read = journal.drive(journal.queues.read(&queue(), &positions));
    let events = read.unwrap().into_iter();
    events.map(|it| Some(it?.event.body)).collect()
}

fn plain(bytes: usize) -> Option<Bytes> {
    Some(vec![b'x'; bytes].into())
}

fn stored_bytes(journal: &Stepped, id: &IngestorUid) -> usize {
    journal.wal.tally(id).backlog_bytes as usize
}

/// Returns the size by which readers limit their batches.
fn size_for_readers(journal: &Stepped) -> usize {
    journal.queues.oldest_after(&queue(), None).unwrap().bytes as usize
}

fn segment_formats(disk: &SimDisk) -> BTreeSet<u8> {
    let names = disk.files().into_iter().map(|(name, _)| name);
    let segments = names.filter(|name| name.ends_with(".segment"));
    segments.map(|name| disk.contents(&name)[7]).collect()
}

#[test]
fn copies_are_compressed_and_the_record_for_cores_is_not() {
    let (disk, [own, billing, audit]) = (compressing(), ids());
    let journal = Stepped::open(&disk, options());
    accepted(journal.append(1, PLAIN_BYTES));
    assert!(stored_bytes(&journal, &own) > PLAIN_BYTES);
    for queue in [billing, audit] {
        assert!(stored_bytes(&journal, &queue) < PLAIN_BYTES / 100);
    }
    assert_eq!(bodies(&journal), [plain(PLAIN_BYTES)]);
    assert_eq!(bodies(&reopened(&disk, false).1), [plain(PLAIN_BYTES)]);
}

/// Returns how often the files have this block of LZ4.
fn count_blocks(disk: &SimDisk, compressed: &CompressedBody) -> usize {
    let stored = all_bytes(disk);
    let windows = stored.windows(compressed.lz4().len());
    windows.filter(|it| *it == &compressed.lz4()[..]).count()
}

fn all_bytes(disk: &SimDisk) -> Vec<u8> {
    let files = disk.files().into_iter();
    files.flat_map(|(name, _)| disk.contents(&name)).collect()
}

#[tokio::test]
async fn a_local_volume_has_bodies_from_2_to_128_kib_compressed() {
    let dir = tempfile::tempdir().unwrap();
    let wal = Wal::open(dir.path(), options(), Arc::new(clock())).unwrap();
    for id in ids() {
        wal.put_spec(&id, Arc::clone(&id.0)).await.unwrap();
    }
    for (number, bytes) in (0..).zip([2_047, 2_048, 131_072, 131_073]) {
        let ([copy, _], own) = group(number, bytes);
        accepted(append_group(&wal, &[copy], &own).await);
    }
    wal.close().await;
    let files = std::fs::read_dir(dir.path()).unwrap();
    let contents = files.map(|it| std::fs::read(it.unwrap().path()).unwrap());
    let bodies = contents.flat_map(|it| compressed_bodies_in(&it));
    let sizes = BTreeSet::from_iter(bodies.map(|it| it.len()));
    assert_eq!(sizes, [2_048, 131_072].into());
}

#[test]
fn a_disk_that_does_not_ask_for_it_keeps_bodies_plain() {
    let disk = SimDisk::new(1);
    let journal = Stepped::open(&disk, options());
    accepted(journal.append(1, PLAIN_BYTES));
    assert!(stored_bytes(&journal, &queue()) > PLAIN_BYTES);
    assert!(compressed_bodies_in(&all_bytes(&disk)).is_empty());
}

/// Gives all segments the header that 0.7.0 writes on a local volume.
fn lower_to_format_1(disk: &SimDisk) {
    for (name, _) in disk.files() {
        if name.ends_with(".segment") {
            let mut header = disk.contents(&name)[..60].to_vec();
            header[7] = 1;
            header.extend(crc32c::crc32c(&header).to_le_bytes());
            let file = disk.open(&name).unwrap();
            file.write_at(0, &header).unwrap();
            file.sync().unwrap();
        }
    }
}

#[test]
fn a_journal_of_format_1_goes_on_in_segments_of_format_2() {
    let disk = SimDisk::new(1);
    accepted(Stepped::open(&disk, options()).append(1, 3_000));
    lower_to_format_1(&disk);
    let (disk, journal) = reopened(&disk, true);
    accepted(journal.append(2, 4_000));
    assert_eq!(segment_formats(&disk), [1, 2].into());
    for contents in disk.files().iter().map(|(name, _)| disk.contents(name)) {
        assert!(compressed_bodies_in(&contents).is_empty() || contents[7] == 2);
    }
    assert_eq!(bodies(&journal), [3_000, 4_000].map(plain));

    journal.drive(journal.wal.compact());
    assert_eq!(segment_formats(&disk), [2].into());
    assert_eq!(bodies(&reopened(&disk, true).1), [3_000, 4_000].map(plain));
}

#[test]
fn a_body_that_is_itself_compressed_comes_back_unchanged() {
    let journal = Stepped::open(&compressing(), options());
    let compressed = lz4_flex::block::compress(&vec![b'x'; 1_000_000]);
    let sent = [compressed.clone(), compressed[..100].to_vec()].map(Bytes::from);
    for (number, body) in (0..).zip(&sent) {
        let ([mut copy, _], own) = group(number, 0);
        copy.body = body.clone();
        accepted(journal.drive(append_group(&journal.wal, &[copy], &own)));
    }
    assert_eq!(bodies(&journal), sent.map(Some));
}

#[test]
fn copies_with_different_bodies_each_keep_their_own() {
    let journal = Stepped::open(&compressing(), options());
    let copies = [3_000, 3_000, 4_000].map(|bytes| group(1, bytes).0[0].clone());
    let (last, others) = copies.split_last().unwrap();
    accepted(journal.drive(append_group(&journal.wal, others, last)));
    assert_eq!(bodies(&journal), [3_000, 3_000, 4_000].map(plain));
    assert!(stored_bytes(&journal, &queue()) < 1_000);
}

/// Returns a body of `PLAIN_BYTES` with a valid block that the journal's own compression wouldn't make: its end is
/// one run of 1,000 literals.
fn unusually_compressed() -> CompressedBody {
    let long_length = |rest: usize| [vec![255; rest / 255], vec![(rest % 255) as u8]].concat();
    let (literals, matched) = (1_000, PLAIN_BYTES - 1_001);
    let block = [
        vec![0x1f, b'x', 1, 0],
        long_length(matched - 19),
        vec![0xf0],
        long_length(literals - 15),
        vec![b'x'; literals],
    ];
    CompressedBody::from_lz4(block.concat().into(), PLAIN_BYTES).unwrap()
}

/// Appends an event whose own record and copies have `body`.
fn append_beside(journal: &Stepped, body: &Bytes, compressed: &CompressedBody) {
    let with_body = |event: &Event| Event {
        body: body.clone(),
        ..event.clone()
    };
    let (copies, own) = group(1, 0);
    let group = Group::new(copies.iter().map(with_body).collect(), with_body(&own));
    accepted(journal.drive(journal.wal.append(&group, Some(compressed))));
}

#[test]
fn a_body_that_comes_compressed_is_stored_as_it_is_if_the_journal_compresses() {
    let compressed = unusually_compressed();
    for (compresses, expected_blocks) in [(true, 2), (false, 0)] {
        let disk = SimDisk::new(1).with_compressed_bodies(compresses);
        let journal = Stepped::open(&disk, options());
        assert_eq!(journal.wal.compresses_bodies(), compresses);
        append_beside(&journal, compressed.plain(), &compressed);

        assert_eq!(count_blocks(&disk, &compressed), expected_blocks);
        assert!(stored_bytes(&journal, &ids()[0]) > PLAIN_BYTES);
        assert_eq!(bodies(&reopened(&disk, false).1), [plain(PLAIN_BYTES)]);
    }
}

#[test]
fn a_subscriber_gets_the_compression_that_the_publishers_queue_has() {
    let (disk, unusual) = (compressing(), unusually_compressed());
    let journal = Stepped::open(&disk, options());
    append_beside(&journal, unusual.plain(), &unusual);
    let positions = journal.positions(&queue());
    let read = journal.drive(journal.queues.read(&queue(), &positions));
    let stored = read.unwrap().remove(0).unwrap();
    let (event, compressed) = stored.into_event_and_compression();
    assert_eq!(compressed.as_ref(), Some(&unusual));

    let ([mut copy, _], own) = group(2, 0);
    copy.body = event.body;
    let (log, groups) = (journal.queues.fan_out(), [Group::new(vec![copy], own)]);
    let stored = journal.drive(log.append_groups(&groups, compressed.as_slice()));
    assert_eq!(stored.refusal, None);
    assert_eq!(count_blocks(&disk, &unusual), 3);
    assert_eq!(bodies(&journal), [PLAIN_BYTES; 2].map(plain));
}

#[test]
fn a_copy_never_gets_the_compression_of_another_body() {
    let journal = Stepped::open(&compressing(), options());
    let other = Bytes::from(vec![b'y'; PLAIN_BYTES]);
    append_beside(&journal, &other, &unusually_compressed());
    assert_eq!(bodies(&journal), [Some(other)]);
}

/// A batch of 4 MiB of these entries would otherwise take 800 MiB when it is read.
#[test]
fn readers_count_the_plain_size_also_after_a_compaction_and_a_restart() {
    assert_holds(&[&Mistake::ReadersCountStoredBytes], || {
        let disk = compressing();
        let journal = Stepped::open(&disk, options());
        accepted(journal.append_filtered(1, PLAIN_BYTES));
        let mut sizes = vec![size_for_readers(&journal)];
        journal.drive(journal.wal.compact());
        sizes.push(size_for_readers(&journal));
        sizes.push(size_for_readers(&reopened(&disk, false).1));
        let plain_size = PLAIN_BYTES..PLAIN_BYTES + 2_000;
        sizes.iter().all(|it| plain_size.contains(it))
    });
}

#[test]
fn an_amendment_is_stored_as_the_disk_asks_and_keeps_its_plain_size() {
    for (before, after) in [(true, true), (true, false), (false, true)] {
        let disk = SimDisk::new(1).with_compressed_bodies(before);
        accepted(Stepped::open(&disk, options()).append(1, PLAIN_BYTES));
        let (disk, journal) = reopened(&disk, after);
        let ([mut copy, _], _) = group(1, PLAIN_BYTES);
        copy.headers = copy.headers.with([("names", "team")]);
        let (log, position) = (journal.queues.fan_out(), journal.positions(&queue())[0]);
        journal.drive(log.amend(position, copy.clone())).unwrap();
        for journal in [journal, reopened(&disk, after).1] {
            assert_eq!(stored_bytes(&journal, &queue()) < PLAIN_BYTES, after);
            assert!(size_for_readers(&journal).abs_diff(PLAIN_BYTES) < 2_000);
            assert_eq!(bodies(&journal), [plain(PLAIN_BYTES)]);
        }
    }
}

#[test]
fn a_dead_letter_has_the_plain_body_and_its_size() {
    let journal = Stepped::open(&compressing(), options());
    accepted(journal.append(1, PLAIN_BYTES));
    let letter = Letter {
        index: 0,
        reason: "ReceiverRefused".into(),
        message: "422".into(),
    };
    let position = journal.positions(&queue())[0];
    assert_eq!(
        journal.drive(journal.queues.give_up(&queue(), position, letter)),
        Ok(true)
    );
    let summary = journal.drive(journal.wal.letters(None, 10)).remove(0);
    assert_eq!(summary.body_bytes, PLAIN_BYTES);
    let letter = journal.drive(journal.wal.letter(summary.id)).unwrap();
    assert_eq!(Some(letter.event.body), plain(PLAIN_BYTES));
}

#[test]
fn the_history_gets_the_compressed_entry_and_reads_the_plain_body() {
    let journal = Stepped::open(&compressing(), options());
    accepted(journal.append(1, PLAIN_BYTES));
    let position = journal.positions(&queue())[0];
    let read = journal.drive(journal.queues.read(&queue(), &[position]));
    let codec = Codec::new(42);
    let file = codec.encode(&[(position, read.unwrap().remove(0).unwrap())]);
    assert!(file.len() < PLAIN_BYTES / 100);
    let event = codec.decode(&file)[0].event();
    assert_eq!(event.map(|it| it.body), plain(PLAIN_BYTES));
}

#[test]
fn a_body_that_cannot_be_decompressed_counts_as_damage_and_holds_up_no_other() {
    let journal = Stepped::open(&compressing(), options());
    let append = |number| accepted(journal.append(number, PLAIN_BYTES));
    with_mistakes(&[&Mistake::BodyHasWrongLength], || append(1));
    append(2);
    assert_eq!(bodies(&journal), [None, plain(PLAIN_BYTES)]);
    assert_eq!(journal.wal.stats().damaged, 1);
    assert_eq!(bodies(&journal), [plain(PLAIN_BYTES)]);
}

#[test]
fn an_erasure_drops_an_entry_of_the_history_that_cannot_be_decoded() {
    let entry = |number| StoredEvent::encode(group(number, 10).1);
    let mut faulty = entry(1);
    faulty.set_payload("ann@example.com".into());
    let codec = Codec::new(42);
    let file = codec.encode(&[(Position(1), faulty), (Position(2), entry(2))]);
    let expected = codec.encode(&[(Position(2), entry(2))]);
    assert_eq!(codec.erase(&file, |_, _| false), expected);
}

/// A build for format 1 would deliver the compressed bytes.
#[test]
fn no_segment_of_format_1_gets_a_compressed_body() {
    let disk = compressing();
    accepted(Stepped::open(&disk, options()).append(1, 5_000));
    let (disk, journal) = reopened(&disk, false);
    journal.drive(journal.wal.compact());
    assert_eq!(bodies(&journal), [plain(5_000)]);
    assert_eq!(segment_formats(&disk), [2].into());
}
