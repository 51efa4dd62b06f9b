use std::fs;

use proptest::prelude::*;
use serde_json::json;
use tempfile::tempdir;

use super::*;
use crate::store::{
    AsOf, Limits,
    tests::{at, create_at, delete_at, maps, objects},
};

fn create(store: &mut Store, name: &str, size: usize) -> Vec<ObjectChange> {
    let object = json!({"metadata": {"name": name}, "data": {"k": "x".repeat(size)}});
    create_at(store, maps(None), object).unwrap();
    store.take_changes()
}

fn names(store: &Store) -> Vec<String> {
    objects(store, AsOf::Newest).into_keys().collect()
}

fn open_error(folder: &Path) -> Error {
    LogFile::open(folder, &mut Store::new(Limits::default())).unwrap_err()
}

fn open(folder: &Path) -> (LogFile, Store) {
    let mut store = Store::new(Limits::default());
    let (opened, revision) = LogFile::open(folder, &mut store).unwrap();
    store.finish_restore(&at(1), revision);
    store.create_default_namespaces(&at(2));
    (opened, store)
}

#[test]
fn compaction_keeps_objects_and_shrinks() {
    let folder = tempdir().unwrap();
    let (mut log, mut store) = open(folder.path());
    let mut written = store.take_changes();
    for number in 0..50 {
        written.extend(create(&mut store, &format!("m{number}"), 100));
        if number > 0 {
            delete_at(&mut store, maps(Some(&format!("m{}", number - 1)))).unwrap();
            written.extend(store.take_changes());
        }
    }
    log.write(&written).unwrap();
    let before = log.size;
    assert!(
        log.replace_with_snapshot(store.revision(), &store.snapshot())
            .unwrap()
    );
    assert!(log.size < before / 4, "{} of {before}", log.size);
    log.write(&create(&mut store, "z", 1)).unwrap();
    let revision = store.revision();
    drop(log);
    let (_log, store) = open(folder.path());
    assert_eq!(names(&store), ["m49", "z"]);
    assert_eq!(store.revision(), revision);
}

#[test]
fn foreign_and_newer_files_are_refused_untouched() {
    let folder = tempdir().unwrap();
    let path = folder.path().join(FILE_NAME);
    let open_with = |content: &str| {
        fs::write(&path, content).unwrap();
        let error = open_error(folder.path());
        assert_eq!(fs::read_to_string(&path).unwrap(), content);
        error
    };
    assert!(matches!(open_with("someone else's"), Error::Foreign(_)));
    let error = open_with("zen-fabric-api2\nwhatever comes then");
    assert!(matches!(error, Error::Newer { format: 2, .. }), "{error}");
}

#[test]
fn damage_in_the_middle_costs_nothing_behind_it() {
    let folder = tempdir().unwrap();
    let (mut log, mut store) = open(folder.path());
    log.write(&store.take_changes()).unwrap();
    let from = usize::try_from(log.size).unwrap();
    for name in ["a", "b"] {
        log.write(&create(&mut store, name, 100)).unwrap();
    }
    let last = usize::try_from(log.size).unwrap();
    log.write(&create(&mut store, "c", 100)).unwrap();
    drop(log);
    let path = folder.path().join(FILE_NAME);
    let whole = fs::read(&path).unwrap();
    for at in (from + SYNC_MARKER_LEN..last).step_by(7) {
        let mut bytes = whole.clone();
        bytes[at] ^= 0x10;
        fs::write(&path, &bytes).unwrap();
        let error = open_error(folder.path());
        assert!(matches!(error, Error::Damaged { .. }), "{at}: {error}");
        assert!(error.to_string().contains(FILE_NAME), "{error}");
        assert_eq!(fs::read(&path).unwrap(), bytes, "nothing was touched");
    }
    // All of a snapshot was durable when it took the old file's place, so any
    // fault in it is damage.
    fs::write(&path, &whole).unwrap();
    let (mut log, store) = open(folder.path());
    assert!(
        log.replace_with_snapshot(store.revision(), &store.snapshot())
            .unwrap()
    );
    drop(log);
    let mut bytes = fs::read(&path).unwrap();
    let middle = bytes.len() / 2;
    bytes[middle] ^= 0x10;
    fs::write(&path, &bytes).unwrap();
    assert!(matches!(open_error(folder.path()), Error::Damaged { .. }));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]
    /// A crash may cut the file with the API server's objects anywhere in the unsynced data, and leave arbitrary
    /// bytes behind the cut. All changes before the cut are still there.
    #[test]
    fn torn_tail_loses_only_the_tail(cut in 0_usize..2000, garbage in proptest::collection::vec(any::<u8>(), 0..40)) {
        let folder = tempdir().unwrap();
        let (mut log, mut store) = open(folder.path());
        log.write(&store.take_changes()).unwrap();
        let mut ends = vec![log.size];
        for number in 0..5 {
            log.write(&create(&mut store, &format!("m{number}"), 100)).unwrap();
            ends.push(log.size);
        }
        drop(log);
        let path = folder.path().join(FILE_NAME);
        let written = fs::read(&path).unwrap();
        let first = usize::try_from(ends[0]).unwrap();
        let kept = first + cut % (written.len() - first + 1);
        let bytes = [&written[..kept], &garbage].concat();
        fs::write(&path, &bytes).unwrap();
        // The garbage can begin with the very bytes that were cut off.
        let kept = bytes.iter().zip(&written).take_while(|(is, was)| is == was).count();
        let whole = ends.iter().skip(1).filter(|end| **end <= u64::try_from(kept).unwrap()).count();
        let (mut log, mut store) = open(folder.path());
        let expected: Vec<String> = (0..whole).map(|number| format!("m{number}")).collect();
        prop_assert_eq!(names(&store), expected.clone());
        // New changes can be written behind the repaired tail.
        log.write(&create(&mut store, "next", 1)).unwrap();
        drop(log);
        let (_log, store) = open(folder.path());
        prop_assert_eq!(names(&store), [expected, vec!["next".to_owned()]].concat());
    }
}

#[test]
fn files_are_private() {
    use std::os::unix::fs::PermissionsExt as _;
    let folder = tempdir().unwrap();
    let data = folder.path().join("data");
    let _opened = open(&data);
    for name in ["", FILE_NAME, "lock"] {
        let mode = fs::metadata(data.join(name)).unwrap().permissions().mode();
        assert_eq!(mode & 0o077, 0, "{name}");
    }
}
