//! Tests refused starts and single situations, on a paused clock.

use std::time::Duration;

use base::testing::disk::Faults;
use bytes::Bytes;
use tokio::time::timeout;

use super::{
    KEY, OTHER_KEY,
    fleet::{Fleet, MemoryCaches, Pod},
};
use crate::{JournalState, cache::Caches as _, failure::Failure, head::Phase};

pub(super) fn empty() -> MemoryCaches {
    MemoryCaches::default()
}

/// Starts gateways, which write for 20 s and then idle.
pub(super) async fn fleet_of<const N: usize>(names: [&str; N]) -> (Fleet, [Pod; N]) {
    let fleet = Fleet::new(1);
    let pods = names.map(|name| fleet.start(name, empty()));
    write_for(&fleet, 20).await;
    assert!(pods.iter().zip(names).all(|(pod, name)| pod.serves(name)));
    (fleet, pods)
}

pub(super) async fn write_for(fleet: &Fleet, seconds: u64) {
    fleet.ledger.lock().is_busy = true;
    fleet.run_for(seconds).await.unwrap();
    fleet.ledger.lock().is_busy = false;
    fleet.run_for(2).await.unwrap();
}

async fn assert_refused(fleet: &Fleet, pod: &Pod, words: &str) {
    let before = fleet.takeovers();
    let refusal = timeout(Duration::from_secs(30), pod.keeper.refused()).await;
    let refusal = refusal.unwrap().to_string();
    assert!(refusal.contains(words), "{refusal}");
    assert_eq!(pod.keeper.status().problem, Some(refusal));
    fleet.run_for(30).await.unwrap();
    assert_eq!(
        fleet.takeovers(),
        before,
        "a refused start changes no journal"
    );
}

pub(super) fn problem_of(pod: &Pod, journal: &str) -> String {
    let journals = pod.keeper.status().journals;
    let journal = journals.into_iter().find(|it| it.name == journal).unwrap();
    assert_eq!(journal.state, JournalState::Unserved);
    journal.problem.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_store_that_ignores_either_condition_is_refused() {
    for is_create in [true, false] {
        let fleet = Fleet::new(1);
        fleet.store.weather.lock().ignores_if_none_match = is_create;
        fleet.store.weather.lock().ignores_if_match = !is_create;
        assert_refused(&fleet, &fleet.start("g0", empty()), "conditional writes").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_key_is_refused() {
    let (fleet, _pods) = fleet_of(["g0"]).await;
    let pod = fleet.start_with("g1", empty(), OTHER_KEY, |_| {});
    assert_refused(&fleet, &pod, "--store-key-file").await;
}

#[tokio::test(start_paused = true)]
async fn another_clusters_prefix_is_refused() {
    let (fleet, [first]) = fleet_of(["g0"]).await;
    first.kill();
    let pod = fleet.start_with("g0", empty(), KEY, |it| it.cluster = "other".to_owned());
    assert_refused(&fleet, &pod, "another cluster").await;
}

#[tokio::test(start_paused = true)]
async fn a_cache_without_a_head_is_refused() {
    let (_, [first]) = fleet_of(["g0"]).await;
    first.kill();
    let elsewhere = Fleet::new(2);
    let pod = elsewhere.start("g0", first.caches.after_power_cut());
    assert!(pod.keeper.had_own_cache() && !first.keeper.had_own_cache());
    assert_refused(&elsewhere, &pod, "is missing from the store").await;
}

#[tokio::test(start_paused = true)]
async fn a_ninth_journal_and_a_bad_name_are_refused() {
    let (fleet, _pods) = fleet_of(["a", "b", "c", "d", "e", "f", "g", "h"]).await;
    assert_refused(&fleet, &fleet.start("i", empty()), "one too many").await;
    assert_refused(&fleet, &fleet.start("../a", empty()), "--store-journal").await;
}

#[tokio::test(start_paused = true)]
async fn a_running_gateway_treats_a_lost_head_as_an_outage() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    let head = fleet.store.read("heads/g0").unwrap();
    fleet.store.remove(&["heads/g0".to_owned()]);
    assert!(
        timeout(Duration::from_mins(1), pod.keeper.refused())
            .await
            .is_err()
    );
    assert!(
        pod.keeper
            .status()
            .problem
            .unwrap()
            .contains("is missing from the store")
    );
    assert!(fleet.store.read("heads/g0").is_none());
    fleet.store.write("heads/g0", head);
    fleet.run_for(15).await.unwrap();
    assert!(pod.serves("g0"));
    assert_eq!(pod.keeper.status().problem, None);
}

#[tokio::test(start_paused = true)]
async fn an_outage_at_the_start_is_reported_and_outlasted() {
    let fleet = Fleet::new(1);
    fleet.store.weather.lock().is_down = true;
    let pod = fleet.start("g0", empty());
    fleet.run_for(60).await.unwrap();
    assert!(
        pod.keeper
            .status()
            .problem
            .unwrap()
            .contains("can't be reached")
    );
    fleet.store.weather.lock().is_down = false;
    fleet.run_for(45).await.unwrap();
    assert!(pod.serves("g0"));
    assert_eq!(pod.keeper.status().problem, None);
}

#[tokio::test(start_paused = true)]
async fn a_second_gateway_of_one_name_says_so_until_the_first_is_gone() {
    let (fleet, [first]) = fleet_of(["g0"]).await;
    let second = fleet.start("g0", empty());
    fleet.run_for(30).await.unwrap();
    let problem = second.keeper.status().problem.unwrap();
    assert!(problem.contains("the same name"), "{problem}");
    assert!(first.serves("g0"));
    first.kill();
    fleet.run_for(20).await.unwrap();
    assert!(second.serves("g0"));
    assert_eq!(second.keeper.status().problem, None);
}

#[tokio::test(start_paused = true)]
async fn a_key_is_rotated() {
    let (fleet, [old]) = fleet_of(["g0"]).await;
    old.kill();
    let both = format!("{OTHER_KEY}\n\n{KEY}\n");
    let pod = fleet.start_with("g0", empty(), &both, |_| {});
    write_for(&fleet, 30).await;
    assert!(pod.serves("g0"));
    assert_eq!(fleet.store.head("g0").key_ids.len(), 1);
    let without_new = fleet.start_with("g1", empty(), KEY, |_| {});
    assert_refused(&fleet, &without_new, "--store-key-file").await;
}

#[tokio::test(start_paused = true)]
async fn damage_stops_one_journal_until_it_is_repaired() {
    for (kind, is_missing) in ["/checkpoint-", "/block-", "/commit-"]
        .into_iter()
        .flat_map(|kind| [(kind, true), (kind, false)])
    {
        let (fleet, [adopter, lost]) = fleet_of(["g0", "g1"]).await;
        fleet.run_for(10).await.unwrap();
        write_for(&fleet, 3).await;
        lost.kill();
        let (store, id) = (&fleet.store, fleet.store.head("g1").id);
        let mut names = store.names_with(kind);
        names.retain(|name| name.contains(&id));
        names.truncate(if kind == "/block-" { usize::MAX } else { 1 });
        let originals: Vec<_> = names.iter().map(|it| store.read(it).unwrap()).collect();
        store.remove(&names);
        for name in names.iter().filter(|_| !is_missing) {
            store.write(name, Bytes::from(vec![1; 80]));
        }
        let objects = store.list(&format!("data/{id}")).len();
        fleet.run_for(50).await.unwrap();
        let problem = problem_of(&adopter, "g1");
        assert!(
            problem.contains("damaged") && problem.contains(kind),
            "{problem}"
        );
        assert_eq!(store.head("g1").epoch, 2, "it is left alone for a minute");
        assert_eq!(store.list(&format!("data/{id}")).len(), objects, "no seal");
        assert!(adopter.serves("g0"));
        for (name, original) in names.iter().zip(originals) {
            store.write(name, original);
        }
        fleet.run_for(30).await.unwrap();
        assert!(adopter.serves("g1"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_expects_its_journal_only_while_the_store_could_return_it() {
    let (fleet, [adopter, lost]) = fleet_of(["g0", "g1"]).await;
    lost.kill();
    fleet.run_for(15).await.unwrap();
    // The adopter keeps the journal, because it hears nothing of the store for a while.
    let until = fleet.store.clock.instant() + Duration::from_secs(4);
    adopter.gateway.link.trouble.lock().cut = Some(until);
    let owner = fleet.start("g1", empty());
    assert!(!owner.keeper.expects_own_journal(), "it knows nothing yet");
    fleet.run_for(2).await.unwrap();
    assert!(owner.keeper.expects_own_journal() && !owner.serves("g1"));
    for is_full in [false, true] {
        let set_outage = |is_on: bool| {
            let mut weather = fleet.store.weather.lock();
            (weather.is_down, weather.is_full) = (is_on && !is_full, is_on && is_full);
        };
        set_outage(true);
        fleet.run_for(5).await.unwrap();
        assert!(!owner.keeper.expects_own_journal());
        set_outage(false);
        fleet.run_for(20).await.unwrap();
        assert!(owner.keeper.expects_own_journal() && owner.serves("g1"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_cores_have_not_found_takes_its_journal_only_from_a_lost_adopter() {
    for is_adopter_lost in [false, true] {
        let (fleet, [adopter, lost]) = fleet_of(["g0", "g1"]).await;
        lost.kill();
        fleet.run_for(15).await.unwrap();
        let owner = fleet.start("g1", empty());
        *owner.gateway.is_unknown_to_cores.lock() = true;
        fleet.run_for(20).await.unwrap();
        assert!(adopter.serves("g1") && owner.keeper.expects_own_journal());
        if is_adopter_lost {
            adopter.kill();
        } else {
            *owner.gateway.is_unknown_to_cores.lock() = false;
        }
        fleet.run_for(20).await.unwrap();
        assert!(owner.serves("g1"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_never_expects_a_damaged_journal_while_it_retries() {
    let (fleet, [lost]) = fleet_of(["g0"]).await;
    lost.kill();
    fleet.store.remove(&fleet.store.names_with("/checkpoint-"));
    let pod = fleet.start("g0", empty());
    fleet.run_for(15).await.unwrap();
    for _ in 0..7_000 {
        assert!(pod.keeper.has_own_journal_failed() && !pod.keeper.expects_own_journal());
        fleet.run(Duration::from_millis(10)).await.unwrap();
    }
    assert_eq!(fleet.store.head("g0").epoch, 3, "it has tried twice");
}

#[tokio::test(start_paused = true)]
async fn a_later_format_is_left_alone() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    let head = Bytes::from(r#"{"format":4}"#);
    fleet.store.write("heads/g1", head.clone());
    fleet.store.write("joined", "g1".into());
    fleet.run_for(30).await.unwrap();
    assert!(problem_of(&pod, "g1").contains("upgrade the gateway"));
    assert_eq!(fleet.store.read("heads/g1"), Some(head));
}

#[tokio::test(start_paused = true)]
async fn a_journal_waits_for_room() {
    let (fleet, [adopter, lost]) = fleet_of(["g0", "g1"]).await;
    *adopter.gateway.local_bytes.lock() = (1 << 20) - 1_999;
    lost.kill();
    fleet.run_for(30).await.unwrap();
    assert!(problem_of(&adopter, "g1").contains("--journal-total-bytes"));
    *adopter.gateway.local_bytes.lock() -= 1;
    fleet.run_for(3).await.unwrap();
    assert_eq!(adopter.state_of("g1"), Some(JournalState::Adopted));
}

#[tokio::test(start_paused = true)]
async fn a_retired_gateway_only_reports() {
    let (fleet, [lost]) = fleet_of(["g0"]).await;
    let retired = fleet.start_with("g1", empty(), KEY, |it| it.is_retired = true);
    fleet.run_for(5).await.unwrap();
    let journals = retired.keeper.status().journals;
    let seen = journals
        .iter()
        .map(|it| (it.holder.as_str(), it.waiting, it.state));
    assert_eq!(
        Vec::from_iter(seen),
        [("pod-g0", 7, JournalState::Elsewhere)]
    );
    lost.kill();
    fleet.run_for(30).await.unwrap();
    assert_eq!(retired.state_of("g0"), Some(JournalState::Unserved));
    assert_eq!(fleet.takeovers(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_planned_move_downloads_first_and_the_loser_deletes_its_cache() {
    let (fleet, [leaver, one, other]) = fleet_of(["g0", "g1", "g2"]).await;
    fleet.run_for(10).await.unwrap();
    leaver.keeper.leave();
    fleet.run_for(3).await.unwrap();
    assert_eq!(fleet.store.head("g0").phase, Phase::Leaving);
    assert!(leaver.serves("g0") && one.caches.exists("g0") && other.caches.exists("g0"));
    // From now on, only the history's blocks could be fetched.
    let history = leaver.caches.0.lock()[&("g0".to_owned(), "history")].files();
    let history_blocks: usize = history.iter().map(|(_, len)| len.div_ceil(256)).sum();
    *fleet.store.block_reads.lock() = 0;
    leaver.keeper.release_all().await;
    assert_eq!(fleet.store.head("g0").phase, Phase::Released);
    fleet.run_for(5).await.unwrap();
    assert!(*fleet.store.block_reads.lock() <= history_blocks as u64);
    assert!(one.serves("g0") != other.serves("g0") && !leaver.serves("g0"));
    for pod in [&one, &other] {
        assert_eq!(pod.caches.exists("g0"), pod.serves("g0"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_leaving_gateway_writes_one_checkpoint_on_request() {
    let (fleet, [leaver]) = fleet_of(["g0"]).await;
    fleet.run_for(30).await.unwrap();
    let before = fleet.store.head("g0").checkpoint;
    leaver.keeper.leave();
    leaver.keeper.request_checkpoints();
    fleet.run_for(5).await.unwrap();
    let requested = fleet.store.head("g0").checkpoint;
    assert_ne!(requested, before);
    fleet.run_for(10).await.unwrap();
    assert_eq!(fleet.store.head("g0").checkpoint, requested);
}

#[tokio::test(start_paused = true)]
async fn a_release_ends_while_the_store_is_down() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    fleet.store.weather.lock().is_down = true;
    write_for(&fleet, 3).await;
    let released = timeout(Duration::from_secs(8), pod.keeper.release_all());
    released.await.unwrap();
    let journal = &pod.gateway.journals.lock()["g0"].journal;
    assert!(journal.journal_disk.sync_dir().is_err() && !journal.lease.is_valid());
}

#[tokio::test(start_paused = true)]
async fn a_journal_that_panics_is_left_to_others_for_a_minute() {
    let (fleet, [pod, other]) = fleet_of(["g0", "g1"]).await;
    pod.gateway.journals.lock()["g0"].panicked.cancel();
    fleet.run_for(3).await.unwrap();
    assert!(other.serves("g0"));
    fleet.run_for(50).await.unwrap();
    assert!(other.serves("g0"));
    fleet.run_for(15).await.unwrap();
    assert!(pod.serves("g0"));
}

#[tokio::test(start_paused = true)]
async fn a_failed_sync_of_the_cache_is_followed_by_a_restore() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    let faults = Faults {
        sync: 100,
        ..Faults::default()
    };
    pod.caches.0.lock()[&("g0".to_owned(), "journal")].set_faults(faults);
    write_for(&fleet, 15).await;
    assert!(pod.serves("g0"));
    assert_eq!(fleet.store.head("g0").epoch, 2);
}

#[tokio::test(start_paused = true)]
async fn a_failed_deletion_is_a_problem_if_the_right_is_missing_or_it_keeps_failing() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    let trouble = &pod.gateway.link.trouble;
    trouble.lock().deletion = Some(|| Failure::Timeout);
    write_for(&fleet, 8).await;
    assert_eq!(pod.keeper.status().problem, None);
    write_for(&fleet, 20).await;
    assert!(pod.keeper.status().problem.unwrap().contains("in time"));
    trouble.lock().deletion = Some(|| Failure::Lasting("status 403".to_owned()));
    write_for(&fleet, 8).await;
    let problem = pod.keeper.status().problem.unwrap();
    assert!(
        problem.starts_with("cannot delete") && problem.ends_with("403"),
        "{problem}"
    );
    trouble.lock().deletion = None;
    write_for(&fleet, 1).await;
    fleet.run_for(15).await.unwrap();
    assert_eq!(pod.keeper.status().problem, None);
    assert_eq!(fleet.store.names_with("/commit-"), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_deletion_of_an_offers_probe_is_no_problem_once_deletions_work() {
    let (fleet, [stuck, offering]) = fleet_of(["g0", "g1"]).await;
    // After its last checkpoint, a quiet gateway deletes nothing but probes.
    fleet.run_for(60).await.unwrap();
    let problem = || offering.keeper.status().problem;
    assert_eq!(problem(), None);
    let trouble = &offering.gateway.link.trouble;
    trouble.lock().deletion = Some(|| Failure::Lasting("status 403".to_owned()));
    stuck.gateway.link.trouble.lock().drops_data = true;
    let running = std::sync::Arc::clone(&stuck.gateway.journals.lock()["g0"]);
    stuck
        .gateway
        .spawn(async move { running.append().await.unwrap() });
    let offered = async {
        while problem().is_none() {
            fleet.run(Duration::from_millis(100)).await.unwrap();
        }
    };
    timeout(Duration::from_mins(1), offered).await.unwrap();

    // The holder recovers in time, since a takeover or another offer would delete something too.
    stuck.gateway.link.trouble.lock().drops_data = false;
    fleet.run_for(30).await.unwrap();
    assert_eq!(fleet.store.head("g0").epoch, 1);
    assert!(problem().unwrap().starts_with("cannot delete"));
    trouble.lock().deletion = None;
    fleet.run_for(15).await.unwrap();
    assert_eq!(problem(), None);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_wants_etags_without_quotes_works_also_after_a_restart() {
    let fleet = Fleet::new(1);
    fleet.store.weather.lock().wants_bare_etags = true;
    for _ in 0..2 {
        let pod = fleet.start("g0", empty());
        write_for(&fleet, 20).await;
        assert!(pod.serves("g0") && pod.keeper.status().problem.is_none());
        pod.kill();
    }
}

#[tokio::test(start_paused = true)]
async fn a_limit_on_bodies_is_found_at_the_start_and_stops_nothing() {
    let fleet = Fleet::new(1);
    fleet.store.weather.lock().body_limit = Some(310);
    let pod = fleet.start("g0", empty());
    fleet.run_for(5).await.unwrap();
    let problem = pod.keeper.status().problem.unwrap();
    assert!(problem.contains("although small ones work") && pod.serves("g0"));
    fleet.store.weather.lock().body_limit = None;
    fleet.run_for(21).await.unwrap();
    assert_eq!(pod.keeper.status().problem, None);
}

#[tokio::test(start_paused = true)]
async fn a_large_commit_that_is_refused_stalls_as_soon_as_a_small_one() {
    let (fleet, [pod]) = fleet_of(["g0"]).await;
    fleet.store.weather.lock().body_limit = Some(1 << 20);
    let running = std::sync::Arc::clone(&pod.gateway.journals.lock()["g0"]);
    let file = running.journal.journal_disk.create("large", 0).unwrap();
    let mut incompressible = vec![0; 6 << 20];
    aws_lc_rs::rand::fill(&mut incompressible).unwrap();
    file.write_at(0, &incompressible).unwrap();
    timeout(Duration::from_secs(3), running.journal.commit())
        .await
        .unwrap_err();
    assert!(running.journal.lease.is_valid() && !running.journal.lease.is_available());
    assert!(pod.keeper.status().problem.unwrap().ends_with("413"));
}

#[tokio::test(start_paused = true)]
async fn a_journal_whose_folder_is_throttled_stays_where_it_is() {
    let (fleet, [holder, other]) = fleet_of(["g0", "g1"]).await;
    fleet.store.weather.lock().throttles_g0 = true;
    write_for(&fleet, 90).await;
    assert_eq!(fleet.store.head("g0").epoch, 1);
    assert!(holder.keeper.status().problem.unwrap().ends_with("503"));
    let seen = other.keeper.status().journals.remove(0).problem;
    assert_eq!(seen.unwrap(), "its holder can't commit");
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_dies_just_after_it_has_joined_is_adopted_without_a_listing_being_due() {
    for seconds in [0, 13, 26, 39] {
        let (fleet, [first]) = fleet_of(["g0"]).await;
        fleet.run_for(seconds).await.unwrap();
        let newcomer = fleet.start("g1", empty());
        fleet.run_for(4).await.unwrap();
        assert!(newcomer.serves("g1"));
        newcomer.kill();
        fleet.run_for(15).await.unwrap();
        assert_eq!(first.state_of("g1"), Some(JournalState::Adopted));
    }
}

#[tokio::test(start_paused = true)]
async fn the_names_of_journals_count_as_complete_only_once_they_have_a_newcomers() {
    for seconds in 0..6 {
        let (fleet, [first]) = fleet_of(["g0"]).await;
        fleet.run_for(seconds).await.unwrap();
        let newcomer = fleet.start("g1", empty());
        while !newcomer.serves("g1") {
            fleet.run(Duration::from_millis(50)).await.unwrap();
        }
        newcomer.kill();
        let gone_at = Some(fleet.store.clock.instant());
        for _ in 0..20 {
            let (names, complete_at) = first.keeper.journal_names();
            assert!(complete_at <= gone_at || names.contains(&"g1".to_owned()));
            fleet.run_for(1).await.unwrap();
        }
        assert!(first.keeper.journal_names().1 > gone_at);
    }
}

#[tokio::test(start_paused = true)]
async fn a_journal_that_nobody_has_announced_is_found_within_a_minute() {
    let (fleet, [first, second]) = fleet_of(["g0", "g1"]).await;
    second.kill();
    let head = fleet.store.read("heads/g1").unwrap();
    fleet.store.remove(&["heads/g1".to_owned()]);
    fleet.run_for(20).await.unwrap();
    assert_eq!(first.state_of("g1"), None);
    fleet.store.write("heads/g1", head);
    fleet.run_for(80).await.unwrap();
    assert_eq!(first.state_of("g1"), Some(JournalState::Adopted));
}

#[tokio::test(start_paused = true)]
async fn a_restart_under_the_same_lock_takes_its_journals_at_once() {
    let start = |fleet: &Fleet, caches, lock: Option<&str>| {
        fleet.start_with("g0", caches, KEY, |it| it.lock_id = lock.map(str::to_owned))
    };
    for (before, after, is_quick) in [
        (Some("boot-1"), Some("boot-1"), true),
        (Some("boot-1"), Some("boot-2"), false),
        (None, None, false),
    ] {
        let fleet = Fleet::new(1);
        let (first, other) = (start(&fleet, empty(), before), fleet.start("g1", empty()));
        write_for(&fleet, 10).await;
        other.kill();
        write_for(&fleet, 20).await;
        first.kill();
        let second = start(&fleet, first.caches.after_kill(), after);
        fleet.run_for(4).await.unwrap();
        assert_eq!([second.serves("g0"), second.serves("g1")], [is_quick; 2]);
        fleet.run_for(25).await.unwrap();
        assert!(second.serves("g0") && second.serves("g1"));
    }
}

#[tokio::test(start_paused = true)]
async fn the_status_is_clear_within_15_seconds_after_the_store_has_failed() {
    for calm_seconds in [20, 35, 50] {
        let (fleet, [pod]) = fleet_of(["g0"]).await;
        fleet.run_for(calm_seconds).await.unwrap();
        fleet.store.weather.lock().errors = 100;
        fleet.run_for(14).await.unwrap();
        assert!(pod.keeper.status().problem.is_some());
        fleet.store.weather.lock().errors = 0;
        fleet.run_for(15).await.unwrap();
        assert_eq!(pod.keeper.status().problem, None);
    }
}
