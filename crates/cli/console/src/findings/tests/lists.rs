//! How lists are read, shared, limited and taken away.

use super::*;
use base::pool::Permit;

const MIB: usize = 1 << 20;

fn progress(answer: &Value) -> (&str, u64) {
    let listing = &answer["listing"];
    let state = listing["state"].as_str().unwrap();
    (state, listing["listed"].as_u64().unwrap())
}

fn missing(answer: &Value) -> &str {
    answer["missing"][0]["reason"].as_str().unwrap_or_default()
}

/// Takes memory in a person's name until they get no more.
fn exhaust(memory: &Memory, person: &str, step: usize) -> Vec<Permit> {
    std::iter::from_fn(|| memory.take(person, step)).collect()
}

#[tokio::test(start_paused = true)]
async fn first_rows_come_before_the_list_ends_and_pages_have_all() {
    let world = World::of(many(750));
    world.cluster.lock().delay = Duration::from_millis(1_500);
    let ada = world.person("ada");
    let first = ada.get("observations").await;
    assert_eq!(progress(&first), ("reading", 500));
    assert_eq!(first["listing"]["remaining"], 250);
    assert_eq!(first["found"]["namespaces"]["omitted"], 400);
    let (mut names, mut cursors) = (HashSet::new(), vec![String::new()]);
    loop {
        let cursor = cursors.last().unwrap();
        let answer = ada.get(&format!("observations?cursor={cursor}")).await;
        assert_eq!(progress(&answer), ("complete", 750));
        let page = &answer["found"]["page"];
        assert_eq!(page["skipped"], names.len());
        assert_eq!(page["newer"], json!(cursors.iter().rev().nth(1)));
        names.extend(column(&answer, "/first/name").iter().map(Value::to_string));
        match page["older"].as_str() {
            Some(older) => cursors.push(older.to_owned()),
            None => break,
        }
    }
    assert_eq!((names.len(), cursors.len()), (750, 8));
}

#[tokio::test(start_paused = true)]
async fn a_page_keeps_its_beginning_and_one_beyond_the_end_becomes_the_last() {
    let world = World::of(many(150));
    let ada = world.person("ada");
    let older = ada.get("observations").await["found"]["page"]["older"].clone();
    let second_page = format!("observations?cursor={}", older.as_str().unwrap());
    let before = column(&ada.get(&second_page).await, "/first/name");
    let urgent = finding(150, "critical", "CVE-2", "shop/web");
    world.cluster.lock().objects.push(urgent.clone());
    pass(5).await;
    assert_eq!(column(&ada.get(&second_page).await, "/first/name"), before);
    world.cluster.lock().objects = vec![urgent];
    pass(5).await;
    assert_eq!(
        column(&ada.get(&second_page).await, "/first/name"),
        ["o150"]
    );
}

#[tokio::test(start_paused = true)]
async fn people_share_a_long_list_which_reloads_once_a_minute_behind_its_rows() {
    let world = World::of(many(700));
    let people = ["ada", "bob"].map(|name| world.person(name));
    people[0].get("observations").await;
    world.cluster.lock().objects.pop();
    world.cluster.lock().delay = Duration::from_secs(1);
    for second in (5..=115).step_by(5) {
        pass(5).await;
        for person in &people {
            let answer = person.get("observations").await;
            let (listed, age) = if second <= 60 {
                (700, 0)
            } else {
                (699, 60_000)
            };
            assert_eq!(progress(&answer), ("complete", listed), "{second}");
            assert_eq!(answer["asOf"], NOW.0 + age, "{second}");
        }
    }
    assert_eq!(world.cluster.lock().lists, 2);
}

#[tokio::test(start_paused = true)]
async fn a_list_keeps_its_rows_through_a_failure_and_recovers() {
    for (count, pause, breaks_at) in [(8, 5, 0), (700, 60, 500)] {
        let world = World::of(many(count));
        let ada = world.person("ada");
        ada.get("observations").await;
        world.cluster.lock().breaks_at = Some(breaks_at);
        pass(pause).await;
        ada.get("observations").await;
        pass(1).await;
        let stale = ada.get("observations").await;
        assert_eq!(progress(&stale), ("stale", count as u64));
        assert_eq!(stale["asOf"], NOW.0);
        assert!(missing(&stale).contains("observations of shop: the API server can't be reached"));
        assert!(!missing(&stale).contains("docs.rs"));
        world.cluster.lock().breaks_at = None;
        pass(5).await;
        ada.get("observations").await;
        pass(1).await;
        let fresh = ada.get("observations").await;
        assert_eq!(progress(&fresh), ("complete", count as u64));
        assert_eq!(missing(&fresh), "");
    }
}

#[tokio::test(start_paused = true)]
async fn a_list_is_read_again_as_soon_as_a_hanging_request_has_ended() {
    let world = World::of(many(8));
    let ada = world.person("ada");
    world.cluster.lock().delay = Duration::from_hours(1);
    assert_eq!(progress(&ada.get("observations").await), ("reading", 0));
    world.cluster.lock().delay = Duration::ZERO;
    pass(call::TIME_LIMIT.as_secs()).await;
    assert_eq!(progress(&ada.get("observations").await), ("complete", 8));
}

#[tokio::test(start_paused = true)]
async fn a_first_list_that_fails_never_looks_complete() {
    let world = World::of(many(700));
    let ada = world.person("ada");
    world.cluster.lock().breaks_at = Some(0);
    assert_eq!(ada.send("shop/observations", None).await.0, 502);
    world.cluster.lock().breaks_at = Some(500);
    pass(5).await;
    let answer = ada.get("observations").await;
    assert_eq!(progress(&answer), ("incomplete", 500));
    assert!(missing(&answer).starts_with("only the first 500"));
}

#[tokio::test(start_paused = true)]
async fn a_shared_list_needs_each_persons_own_right() {
    let world = World::of(many(700));
    let [ada, bob, eve] = ["ada", "bob", "eve"].map(|name| world.person(name));
    world.cluster.lock().strangers.insert("eve");
    let status = async |person: &Person, path: &str| person.send(path, None).await.0;
    for (person, expected) in [(&ada, 200), (&eve, 403), (&bob, 200)] {
        assert_eq!(status(person, "shop/observations").await, expected);
    }
    // The access review of bob is still fresh, but any refusal outweighs it.
    world.cluster.lock().strangers.insert("bob");
    assert_eq!(status(&bob, "shop/observations/o1").await, 403);
    assert_eq!(status(&bob, "shop/observations").await, 403);
    assert_eq!(progress(&ada.get("observations").await), ("complete", 700));
    world.cluster.lock().strangers.remove("bob");
    pass(31).await;
    assert_eq!(progress(&bob.get("observations").await), ("complete", 700));
    assert_eq!(world.cluster.lock().lists, 1);
}

#[tokio::test(start_paused = true)]
async fn a_refused_read_drops_the_rows_at_once_and_only_for_its_person() {
    let world = World::of(many(8));
    let [ada, bob] = ["ada", "bob"].map(|name| world.person(name));
    ada.get("observations").await;
    bob.get("observations").await;
    world.cluster.lock().strangers.insert("ada");
    pass(5).await;
    let (status, refusal) = ada.send("shop/observations", None).await;
    assert_eq!((status, &refusal["found"]), (403, &Value::Null));
    assert_eq!(progress(&bob.get("observations").await), ("complete", 8));
}

#[tokio::test(start_paused = true)]
async fn a_removed_right_ends_within_five_minutes_while_others_do_the_reading() {
    let world = World::of(many(8));
    let [ada, bob] = ["ada", "bob"].map(|name| world.person(name));
    bob.get("observations").await;
    world.cluster.lock().strangers.insert("bob");
    pass(300).await;
    ada.get("observations").await;
    assert_eq!(bob.send("shop/observations", None).await.0, 403);
}

#[test]
fn a_person_gets_128_mib_and_all_together_512() {
    let memory = Memory::default();
    let taken = (0..40).map(|person| exhaust(&memory, &person.to_string(), MIB));
    let taken: Vec<_> = taken.collect();
    assert_eq!(taken[0].len(), 128);
    assert!(taken.iter().all(|it| (1..=128).contains(&it.len())));
    assert!((448..=512).contains(&taken.iter().map(Vec::len).sum::<usize>()));
}

#[tokio::test(start_paused = true)]
async fn without_memory_a_list_is_incomplete_until_idle_ones_give_way() {
    let world = World::of(many(700));
    let ada = world.person("ada");
    ada.send("cart/observations", None).await;
    let memory = ada.0.shared::<Memory>();
    // What is left holds the first 500 rows, but not the other 200.
    let mut taken = exhaust(&memory, "ada", 10_000);
    taken.truncate(taken.len() - 12);
    let answer = ada.get("observations").await;
    assert_eq!(progress(&answer), ("incomplete", 500));
    assert!(missing(&answer).contains("no memory"), "{answer}");
    pass(60).await;
    let answer = ada.get("observations").await;
    assert_eq!(progress(&answer), ("complete", 700));
}
