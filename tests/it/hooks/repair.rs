//! Tests that one right hook is left, whatever was there and whoever else acts.

use base::testing::seeded::Seeded;

use super::*;

fn hand_made(url: &str) -> Hook {
    Hook {
        url: url.to_owned(),
        secret: secret(0),
        events: vec!["push".to_owned(), "tag_push".to_owned()],
        ..Hook::default()
    }
}

fn right(kind: HookProvider, rotation: usize) -> Hook {
    Hook {
        url: wanted(kind, rotation).url(),
        secret: secret(rotation),
        events: vec!["push".to_owned()],
        ..Hook::default()
    }
}

#[tokio::test(start_paused = true)]
async fn hand_made_hooks_are_taken_over_and_foreign_ones_left_alone() {
    for kind in [Github, Gitlab, Gitea] {
        let world = World::new(kind);
        for number in 0..20 {
            world.state().add(hand_made(&format!("{ENDPOINT}{number}")));
        }
        let foreign = world.state().hooks.clone();
        let first = world.state().add(hand_made(ENDPOINT));
        world.state().add(right(kind, 0));
        world.state().add(hand_made(&format!("{ENDPOINT}?a=1")));
        let gateway = world.gateway();
        gateway.run(wanted(kind, 0));
        gateway.rounds(if kind == Gitea { 2 } else { 1 }).await;
        let own = world.state().hooks.split_off(&first);
        assert_eq!(own.values().collect::<Vec<_>>(), [&right(kind, 0)]);
        assert_eq!(own.contains_key(&first), kind != Gitea, "it has the log");
        assert_eq!(world.state().hooks, foreign);

        world.state().hooks.extend(own);
        gateway.run(wanted_with(register(kind, API, &[]), TOKEN, &secret(0)));
        sleep(START).await;
        gateway.assert_says("AsExpected", "has no hook for this endpoint");
        assert_eq!(world.state().hooks, foreign);
        let state = world.state();
        assert!(state.requests.iter().all(|it| it.2.starts_with(API)));
    }
}

#[tokio::test(start_paused = true)]
async fn organizations_and_groups_get_hooks() {
    for (kind, place) in [
        (
            Github,
            json!({ "github": { "organization": "octo", "url": API } }),
        ),
        (Gitlab, json!({ "gitlab": { "group": "octo", "url": API } })),
    ] {
        let (world, mut register) = (World::new(kind), place);
        register["events"] = json!(["tag_push"]);
        let gateway = world.gateway();
        gateway.run(wanted_with(register, TOKEN, &secret(0)));
        sleep(START).await;
        gateway.assert_says("AsExpected", "of provider.test/octo sends tag_push");
        assert_eq!(world.state().hook().events, ["tag_push"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_or_changed_hook_is_repaired_by_the_next_round() {
    for kind in [Github, Gitlab, Gitea] {
        let (world, gateway) = World::with_hook(kind).await;
        world.state().hooks.clear();
        gateway.rounds(1).await;
        assert_eq!(*world.state().hook(), right(kind, 0));
        world.state().hook().is_inactive = kind != Gitlab;
        gateway.rounds(1).await;
        assert_eq!(*world.state().hook(), right(kind, 0));
        world.state().hook().events = vec!["pipeline".to_owned()];
        gateway.rounds(1).await;
        assert_eq!(*world.state().hook(), right(kind, 0));
        assert_eq!(gateway.reasons(), ["AsExpected"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_secret_that_somebody_has_changed_is_written_again_after_a_401() {
    for kind in [Github, Gitlab] {
        let (world, gateway) = World::with_hook(kind).await;
        world.state().endpoint = Box::new(|it| if it.secret == secret(0) { 202 } else { 401 });
        world.state().hook().secret = "other".to_owned();
        world.state().push("refused");
        gateway.rounds(3).await;
        assert_eq!(world.state().hook().secret, secret(0));
        assert_eq!(gateway.report().pending, 0);
        // The creation, the repair, and at GitHub the redelivery.
        assert_eq!(world.state().writes(), if kind == Github { 3 } else { 2 });
    }
}

#[tokio::test(start_paused = true)]
async fn a_hook_at_rest_costs_24_requests_an_hour_and_a_new_token_no_write() {
    for kind in [Github, Gitlab, Gitea] {
        let (world, gateway) = World::with_hook(kind).await;
        world.state().tokens.push("refreshed".to_owned());
        world.state().requests.clear();
        let register = register(kind, API, &["push"]);
        gateway.run(wanted_with(register, "refreshed", &secret(0)));
        sleep(Duration::from_hours(10)).await;
        let (requests, writes) = {
            let state = world.state();
            (state.requests.len(), state.writes())
        };
        println!("{kind:?}: {requests} requests and {writes} writes in 10 hours");
        // Gitea has no deliveries to ask for, so a round only lists its hooks.
        let expected = if kind == Gitea { 100..=120 } else { 200..=240 };
        assert!(expected.contains(&requests), "{requests}");
        assert!(writes == 0 || kind == Gitea, "{writes}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_is_not_named_makes_no_request() {
    let (world, gateway) = World::with_hook(Github).await;
    let job = Job {
        title: "shop/hook".to_owned(),
        generation: Some(1),
        gateway: LogId(2).to_string(),
        wanted: Ok(wanted(Github, 0)),
        stored: HookReport::default(),
    };
    let ingestor = IngestorUid("hook".into());
    gateway.registrar.update(&ingestor, Some(job));
    world.state().requests.clear();
    sleep(3 * ROUND).await;
    assert_eq!(world.state().requests.len(), 0);
}

#[tokio::test(start_paused = true)]
async fn hooks_with_one_token_share_its_limits() {
    let world = World::new(Github);
    let gateway = world.gateway();
    for name in ["a", "b", "c"] {
        gateway.resume(name, wanted(Github, 0), HookReport::default());
    }
    sleep(3 * ROUND).await;
    assert_eq!(world.state().writes(), 3, "each tries to create the hook");
    assert_eq!(world.state().violations, 0);
}

/// Two gateways begin at almost the same time, some with different secrets, and one may be killed at any step.
#[tokio::test(start_paused = true)]
async fn interleaved_rounds_always_leave_a_hook_that_sends() {
    for seed in 0..300 {
        let mut random = Seeded::new(seed);
        let kind = [Github, Gitlab, Gitea][random.index(3)];
        let world = World::new(kind);
        let had_hook = random.chance(80);
        if had_hook {
            world.state().add(right(kind, 0));
        }
        let mut gateways = vec![world.gateway(), world.gateway()];
        gateways[0].run(wanted(kind, 2));
        let lead = if random.chance(50) { 60 } else { 2_500 };
        sleep(Duration::from_millis(random.below(lead))).await;
        gateways[1].run(wanted(kind, 1 + random.index(2)));
        sleep(Duration::from_millis(2_500)).await;
        let (killed_at, mut has_sent) = (random.below(600), had_hook);
        for step in 0..600 {
            sleep(Duration::from_millis(15)).await;
            if step == killed_at {
                gateways.remove(random.index(2));
            }
            let sends = world.state().hooks.values().any(|it| it.events == ["push"]);
            assert!(sends || !has_sent, "seed {seed}: no hook sends");
            has_sent = sends;
        }
        drop(gateways);
        let survivor = world.gateway();
        survivor.run(wanted(kind, 2));
        survivor.rounds(2).await;
        assert_eq!(*world.state().hook(), right(kind, 2), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn two_regions_that_create_the_hook_at_once_report_no_failure() {
    for kind in [Github, Gitlab, Gitea] {
        let world = World::new(kind);
        let regions = [world.gateway(), world.gateway()];
        regions.iter().for_each(|it| it.run(wanted(kind, 0)));
        sleep(3 * ROUND).await;
        assert_eq!(*world.state().hook(), right(kind, 0));
        assert!(regions.iter().all(|it| it.reasons() == ["AsExpected"]));
    }
}

#[tokio::test(start_paused = true)]
async fn events_that_forgejo_can_not_edit_get_a_new_hook() {
    let (world, gateway) = World::with_hook(Gitea).await;
    gateway.assert_says("AsExpected", "ALLOWED_HOST_LIST");
    let with_runs = ["action_run_failure", "push"];
    for (events, rotation) in [(&with_runs[..], 0), (&with_runs, 1), (&["push"], 1)] {
        gateway.run(wanted_with(
            register(Gitea, API, events),
            TOKEN,
            &secret(rotation),
        ));
        gateway.rounds(3).await;
        let hook = world.state().hook().clone();
        assert_eq!(hook.events, events);
        assert_eq!(hook.secret, secret(rotation));
    }
    assert_eq!(gateway.reasons(), ["AsExpected"]);
    let writes = world.state().writes();
    gateway.rounds(2).await;
    assert_eq!(world.state().writes(), writes, "a right hook is left alone");
}
