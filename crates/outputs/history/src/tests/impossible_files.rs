//! Tests files that have right checksums, and numbers that no gateway writes.

use super::*;
use crate::{
    erasure::Erasure,
    summary::{FileSummary, Stripe, Summary},
};

const HOOK: &str = "shop-hook";

#[test]
fn a_summary_whose_stripes_are_not_in_its_file_is_damaged() {
    let is_read = |stripes: &[(u64, u64, u64, u64)]| {
        let stripe = |&(start, end, count, last_position): &(u64, u64, u64, u64)| Stripe {
            start,
            end,
            count,
            last_position,
            ..Stripe::default()
        };
        let file = FileSummary {
            len: 1_000,
            stripes: stripes.iter().map(stripe).collect(),
            ..FileSummary::default()
        };
        let content = Summary { files: vec![file] }.to_file();
        Summary::from_file(content.into()).is_some()
    };
    assert!(is_read(&[(0, 400, 2, 7), (450, 1_000, 3, 12)]));
    assert!(!is_read(&[(0, 1 << 40, 2, 7)]));
    assert!(!is_read(&[(400, 0, 2, 7)]));
    assert!(!is_read(&[(0, 1_000, 2, 7), (0, 1_000, 2, 7)]));
    assert!(!is_read(&[(0, 400, u64::MAX, 7)]));
    assert!(!is_read(&[(0, 400, 2, u64::MAX)]));
}

#[test]
fn the_latest_time_in_a_name_overflows_nothing() {
    let (mut bench, last) = (Bench::new(MIB, &[HOOK]), i64::MAX);
    for name in [
        format!("{HOOK}-1-{last}-{last}-0"),
        format!("{HOOK}-2-{last}-{last}-0"),
        format!("{HOOK}-since-{last}"),
    ] {
        bench.disk.create(&name, 0).unwrap();
    }
    let earlier_since = format!("{HOOK}-since-{}", START.0);
    bench.disk.remove(&earlier_since).unwrap();
    bench.restart(LOG, MIB);

    let (_, files) = bench.store.snapshot(&uid(HOOK)).unwrap();
    assert_eq!(files[0].latest, Millis(last));
    let states = bench.store.states(bench.now);
    assert_eq!(states[&uid(HOOK)].since, Some(Millis(last)));
    let mut erasure = Erasure::new(bench.now);
    erasure.add(Millis(last), "header/one", Some(&uid(HOOK)));
    let places = bench.store.files_to_erase(&[uid(HOOK)], &erasure).unwrap();
    assert!(!places.is_empty());
}
