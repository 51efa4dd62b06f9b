use super::*;

#[test]
fn only_synced_data_surely_survives() {
    let mut lost = 0;
    for seed in 0..50 {
        let disk = SimDisk::new(seed);
        let file = disk.create("a", 0).unwrap();
        file.write_at(0, &[1; 2048]).unwrap();
        file.sync().unwrap();
        disk.sync_dir().unwrap();
        file.write_at(2048, &[2; 2048]).unwrap();
        disk.crash();
        let bytes = disk.contents("a");
        assert_eq!(bytes.get(..2048), Some([1; 2048].as_slice()));
        lost += usize::from(bytes.get(2048..) != Some([2; 2048].as_slice()));
        assert!(file.read_at(0, &mut [0]).is_err(), "a handle from before");
    }
    assert!(lost > 10, "{lost}");
}

#[test]
fn unsynced_creation_may_be_lost() {
    let gone = (0..50).filter(|seed| {
        let disk = SimDisk::new(*seed);
        disk.create("a", 0).unwrap().sync().unwrap();
        disk.crash();
        disk.files().is_empty()
    });
    assert!((10..40).contains(&gone.count()));
}

#[test]
fn unsynced_removal_may_be_undone() {
    let back = (0..50).filter(|seed| {
        let disk = SimDisk::new(*seed);
        let file = disk.create("a", 0).unwrap();
        file.write_at(0, &[1; 100]).unwrap();
        file.sync().unwrap();
        disk.remove("a").unwrap();
        assert!(disk.files().is_empty());
        disk.crash();
        disk.contents("a") == [1; 100]
    });
    assert!((5..25).contains(&back.count()));
}

#[test]
fn failed_directory_sync_may_persist() {
    let there = (0..50).filter(|seed| {
        let disk = SimDisk::new(*seed);
        disk.create("a", 0).unwrap();
        disk.set_faults(Faults {
            sync: 100,
            ..Faults::default()
        });
        disk.sync_dir().unwrap_err();
        disk.remove("a").unwrap();
        disk.crash();
        !disk.files().is_empty()
    });
    // In half of the cases the failed sync has made the creation durable, and half of those lose
    // the removal. Of the others, the crash keeps the creation and loses the removal of some.
    assert!((10..40).contains(&there.count()));
}

#[test]
fn failed_sync_loses_data_silently() {
    let mut lost = 0;
    for seed in 0..50 {
        let disk = SimDisk::new(seed);
        let file = disk.create("a", 0).unwrap();
        disk.sync_dir().unwrap();
        disk.set_faults(Faults {
            sync: 100,
            ..Faults::default()
        });
        file.write_at(0, &[1; 100]).unwrap();
        file.sync().unwrap_err();
        disk.set_faults(Faults::default());
        file.sync().unwrap();
        disk.crash();
        lost += usize::from(disk.contents("a").first() != Some(&1));
    }
    assert!(lost > 5, "{lost}");
}
