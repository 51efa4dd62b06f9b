//! Tests the encryption, the encoding of commits, and that each format stays readable.

use std::{collections::BTreeMap, fs, path::PathBuf, sync::Arc};

use base::{IngestorUid, Millis, disk::Repeat, testing::clock::ManualClock};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use bytes::Bytes;
use journal::{
    port::{Endpoints as _, Log as _},
    wal::{Options, Wal},
};

use super::{
    KEY, OTHER_KEY,
    network::Store,
    wal::{Machine, read},
};
use crate::{
    compression::{Encoding, Packed, compress_whole},
    format::{BLOCK_BYTES, FileChange, StoredBlock},
    head::{DiskSpace, lack_of_room},
    keys::{Keys, Plaintext},
    older_formats::encrypt_lost_block,
};

/// Objects by name, in base64. Never write it again: a new format gets a new sample.
fn sample_file(format: u8) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("src/tests/format-{format}.json"))
}

pub(super) fn write_sample(store: &Store, format: u8) {
    let sample = fs::read(sample_file(format)).unwrap();
    for (name, text) in serde_json::from_slice::<BTreeMap<String, String>>(&sample).unwrap() {
        store.write(&name, STANDARD.decode(text).unwrap().into());
    }
}

fn machine_with_sample(format: u8) -> Machine {
    let machine = Machine::new(BLOCK_BYTES);
    write_sample(&machine.store, format);
    machine
}

/// The sample has compressed and raw objects, and twenty ids in an id file.
#[test]
fn the_sample_of_format_2_is_restored() {
    let machine = machine_with_sample(2);
    let held = machine.start();
    assert_eq!(
        read(held.history_disk.as_ref(), "events"),
        b"from a block, and from a commit"
    );
    assert!(!read(held.journal_disk.as_ref(), "80000000.ids").is_empty());
    let clock = Arc::new(ManualClock::at(Millis(0)));
    let wal = Wal::open_disk(Arc::clone(&held.journal_disk), Options::default(), clock).unwrap();
    assert_eq!((wal.stats().keys, wal.stats().backlog), (21, 1));
}

/// Its journal has one compressed body of a queue.
#[tokio::test]
async fn the_sample_of_format_3_is_restored() {
    let machine = machine_with_sample(3);
    let held = machine.start();
    assert_eq!(
        read(held.history_disk.as_ref(), "events"),
        b"from a block, from an end, and from a commit"
    );
    assert_eq!(read(held.history_disk.as_ref(), "small"), b"only an end");
    let clock = Arc::new(ManualClock::at(Millis(0)));
    let wal = Wal::open_disk(Arc::clone(&held.journal_disk), Options::default(), clock).unwrap();
    let (queues, queue) = (wal.forward_queues(), IngestorUid("uid/billing".into()));
    assert!(wal.tally(&queue).backlog_bytes < 1_000);
    let position = queues.oldest_after(&queue, None).unwrap().position;
    let stored = queues.read(&queue, &[position]).await.unwrap();
    assert_eq!(stored[0].as_ref().unwrap().event.body, vec![b'x'; 10_000]);
}

#[test]
fn the_sample_of_format_1_is_restored() {
    let machine = machine_with_sample(1);
    let journal = machine.start();
    assert_eq!((journal.epoch, journal.is_new), (3, false));
    let disk = journal.journal_disk.as_ref();
    assert_eq!(disk.list().unwrap(), ["notes", "segment"]);
    assert_eq!(read(disk, "segment"), b"from a block, and from a commit");
    assert_eq!(read(disk, "notes"), b"\0\0renamed");
    assert_eq!(read(journal.history_disk.as_ref(), "events"), b"history");
}

#[test]
fn an_object_opens_only_whole_under_its_name_and_with_its_key() {
    for encoding in [Encoding::Uncompressed, Encoding::Lz4] {
        assert_sealed(|keys, name, plain| keys.encrypt_eventless(name, plain, encoding));
    }
    assert_sealed(encrypt_lost_block);
}

/// Both fingerprints are OpenSSL's.
#[test]
fn blocks_of_both_formats_keep_their_json_and_recognize_their_content() {
    for json in [
        r#"{"epoch":1,"id":"a","sha256":"92c89d9853a2f5716d2a23633e86835afaa5d4213580dbee0844f53767d293c8","keyId":"k"}"#,
        r#"{"epoch":1,"id":"a","gmac":{"key":"000102030405060708090a0b0c0d0e0f","tag":"b1de2c8e61a474b16b2b62c02944c44e"},"keyId":"k","storedBytes":69}"#,
    ] {
        let block: StoredBlock = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&block).unwrap(), json);
        assert!(block.fingerprint.matches(b"a block"));
        assert!(!block.fingerprint.matches(b"a block\0"));
    }
}

#[test]
fn only_content_that_shrinks_is_compressed() {
    let keys = Keys::parse(KEY).unwrap();
    let size = |plain: &[u8], encoding| {
        let object = keys.encrypt_eventless("data/a", plain, encoding).unwrap();
        assert_eq!(keys.decrypt("data/a", object.clone()).unwrap(), plain);
        keys.decrypt_block("data/a", object.clone(), 999)
            .unwrap_err();
        object.len()
    };
    let random = Vec::from_iter((0..1_000).map(|_| rand::random::<u8>()));
    assert_eq!(size(&random, Encoding::Lz4), 1_062);
    assert_eq!(size(&[7; 1_000], Encoding::Uncompressed), 1_062);
    assert!(size(&[7; 1_000], Encoding::Lz4) < 100);
}

#[test]
fn a_commit_in_reused_memory_has_nothing_of_earlier_ones() {
    let keys = Keys::parse(KEY).unwrap();
    let mut plain = Plaintext::default();
    let mut first_address = None;
    for content in [vec![7_u8; 100_000], Vec::from_iter(0..=255), vec![8; 1_000]] {
        let (at, len, distance) = (100, content.len() - 100, 100);
        plain.append_with_repeats(&content, &[Repeat { at, len, distance }]);
        assert_eq!(plain.len(), content.len());
        let object = keys.encrypt_in_place("data/a", plain).unwrap();
        assert_eq!(keys.decrypt("data/a", object.clone()).unwrap(), content);
        assert_eq!(
            *first_address.get_or_insert(object.as_ptr()),
            object.as_ptr()
        );
        plain = Plaintext::reusing(object, usize::MAX).unwrap();
    }
}

#[test]
fn content_is_decompressed_only_to_its_stated_length() {
    let mut content = compress_whole(&[7; 1_000]).unwrap();
    let at = content.len() - 5;
    for length in [999, 1_000, 1_001, u32::MAX] {
        content[at..at + 4].copy_from_slice(&length.to_le_bytes());
        let packed = Packed::parse(content.clone().into());
        assert_eq!(packed.is_none(), length == u32::MAX);
        assert_eq!(
            packed.is_some_and(|it| it.unpack("a").is_ok()),
            length == 1_000
        );
    }
}

fn assert_sealed(encrypt: impl Fn(&Keys, &str, &[u8]) -> Result<Bytes, String>) {
    let keys = Keys::parse(KEY).unwrap();
    let object = encrypt(&keys, "data/a", b"a secret event").unwrap();
    assert!(!object.windows(6).any(|it| it == b"secret"));
    assert_ne!(object, encrypt(&keys, "data/a", b"a secret event").unwrap());
    let rotated = Keys::parse(&format!("{OTHER_KEY}\r\n{KEY}\r\n")).unwrap();
    assert_eq!(
        rotated.decrypt("data/a", object.clone()).unwrap(),
        "a secret event"
    );
    keys.decrypt("data/b", object.clone()).unwrap_err();
    let lacking = Keys::parse(OTHER_KEY)
        .unwrap()
        .decrypt("data/a", object.clone());
    assert!(lacking.unwrap_err().contains("--store-key-file"));
    for index in 0..object.len() {
        let mut changed = object.to_vec();
        // In the first byte, this swaps the two framings.
        changed[index] ^= 3;
        keys.decrypt("data/a", Bytes::from(changed)).unwrap_err();
        keys.decrypt("data/a", object.slice(..index)).unwrap_err();
    }
}

#[test]
fn a_cut_change_is_not_decoded() {
    let changes = [
        FileChange::Create,
        FileChange::Write {
            offset: 9,
            bytes: b"abc",
        },
        FileChange::Truncate { length: 4 },
        FileChange::Rename { to: "journal/b" },
        FileChange::Remove,
    ];
    for change in changes {
        let mut commit = Vec::new();
        change.encode("journal/a", &mut commit);
        assert_eq!(
            FileChange::decode_all(&commit),
            Some(vec![("journal/a", change)])
        );
        assert!((1..commit.len()).all(|len| FileChange::decode_all(&commit[..len]).is_none()));
    }
}

#[test]
fn a_fifth_of_the_disk_stays_free() {
    let disk = DiskSpace {
        total: 1_000,
        free: 300,
    };
    assert_eq!(lack_of_room(100, 0, 500, disk), None);
    let problem = lack_of_room(101, 0, 500, disk).unwrap();
    assert!(problem.contains("a reserve of 200 "), "{problem}");
}

#[test]
fn on_a_large_disk_that_others_have_filled_the_reserve_follows_the_journal_and_the_limit() {
    let disk = DiskSpace {
        total: 100_000,
        free: 400,
    };
    assert_eq!(lack_of_room(0, 0, 800, disk), None);
    assert_eq!(lack_of_room(100, 0, 800, disk), None);
    let problem = lack_of_room(101, 0, 800, disk).unwrap();
    assert!(
        problem.contains("101 bytes and a reserve of 301 don't fit into the 400 free bytes"),
        "{problem}"
    );
}
