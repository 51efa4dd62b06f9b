//! Tests that this release refuses a journal in a newer format, and doesn't change it.

use std::{collections::BTreeMap, fs, path::Path, sync::Arc};

use base::{IngestorUid, assert_matches, time::SystemClock};
use zen_fabric_journal::{
    port::Log as _,
    wal::{OpenError, Options, RecoverError, Wal},
};

fn files(dir: &Path) -> BTreeMap<String, Vec<u8>> {
    let entries = fs::read_dir(dir).unwrap().map(Result::unwrap);
    entries
        .filter(|entry| entry.file_name().to_string_lossy().ends_with(".segment"))
        .map(|entry| {
            let name = entry.file_name().into_string().unwrap();
            (name, fs::read(entry.path()).unwrap())
        })
        .collect()
}

#[tokio::test]
async fn newer_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options {
        segment_bytes: 16 * 1024,
        ..Options::default()
    };
    let open = || Wal::open(dir.path(), options.clone(), Arc::new(SystemClock));
    let journal = open().unwrap();
    let uid = IngestorUid("a".into());
    journal.put_spec(&uid, "{}".into()).await.unwrap();
    journal.close().await;
    drop(journal);

    let (name, mut segment) = files(dir.path()).pop_first().unwrap();
    segment[7] = 3;
    let checksum = crc32c::crc32c(&segment[..60]).to_le_bytes();
    segment[60..64].copy_from_slice(&checksum);
    fs::write(dir.path().join(&name), &segment).unwrap();

    let before = files(dir.path());
    let Err(OpenError::Recover(error)) = open() else {
        panic!("it was opened");
    };
    assert_matches!(error, RecoverError::Newer { format: 3, .. });
    assert!(
        error.to_string().contains("reads formats up to 2"),
        "{error}"
    );
    assert_eq!(files(dir.path()), before);
}
