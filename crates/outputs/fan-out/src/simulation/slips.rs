//! Plays what people do to a shared webhook. Each story has the mistakes that it must find.

use std::time::Duration;

use base::{
    Millis,
    mistakes::Mistakes,
    testing::{
        disk::{Faults, SimDisk},
        seeded::Seeded,
    },
};
use serde_json::{Value, json};

use super::{
    Verdict,
    gateway::{destination, publisher, shared_copy},
    run,
    site::{LABELS, LARGE, Site, TEAMS, WHEN},
    variable,
};
use crate::mistakes::Mistake::*;
use journal::{CompressedBody, port::Log as _, wal::compressed_bodies_in};

const OVER_AN_HOUR: Duration = Duration::from_mins(61);

macro_rules! require {
    ($rule:expr) => {
        if !$rule {
            return Err(format!("line {}: {}", line!(), stringify!($rule)));
        }
    };
}

fn tell(mistakes: Mistakes, story: impl AsyncFn(&mut Site) -> Verdict) {
    let play = |planted| run(planted, async { story(&mut Site::start().await).await });
    play(&[]).unwrap();
    for mistake in mistakes.chunks(1) {
        assert!(play(mistake).is_err(), "{mistake:?} isn't found");
    }
}

fn has_all_in_order(site: &Site, team: &str) -> bool {
    site.got[team].iter().copied().eq(0..site.accepted)
}

#[test]
fn a_full_team_loses_nothing_by_a_slip_and_senders_wait_for_it() {
    tell(&[&NameGoesBeforeCopy, &FullTeamGivesWay], async |site| {
        site.stalled.insert("b");
        site.send(50, LARGE).await;
        require!(site.refused > 0 && site.reason_of("b") == "SubscriberBehind");
        site.label("b", &[]).await;
        site.edit(|it| it.when = "false").await;
        site.edit(|it| it.when = WHEN).await;
        site.stalled.clear();
        site.label("b", LABELS).await;
        require!(has_all_in_order(site, "a") && has_all_in_order(site, "b"));
        Ok(())
    });
}

#[test]
fn rules_that_deny_everybody_hold_all_events_beyond_the_hour() {
    tell(&[&HourRunsForDeniedRoster], async |site| {
        let label_all = |labels| {
            move |it: &mut super::gateway::Manifests| {
                TEAMS
                    .iter()
                    .for_each(|team| it.put_namespace(team, Millis(0), labels))
            }
        };
        site.edit(label_all(&[])).await;
        site.send(3, 0).await;
        site.skip(OVER_AN_HOUR).await;
        site.kill().await;
        site.send(35, LARGE).await;
        require!(site.refused > 0 && site.got["a"].is_empty());
        site.edit(label_all(LABELS)).await;
        require!(has_all_in_order(site, "a") && has_all_in_order(site, "b"));
        Ok(())
    });
}

#[test]
fn a_when_that_fails_for_all_refuses_no_sender_and_loses_nothing_to_time() {
    tell(&[], async |site| {
        site.edit(|it| it.when = "body.typo").await;
        site.send(64, LARGE).await;
        require!(site.refused == 0 && site.reason_of("a") == "EventsDropped");
        let dropped = site.dropped.len();
        site.skip(Duration::from_hours(30 * 24)).await;
        site.rest().await;
        require!(site.dropped.len() == dropped && site.letters().await.len() == 5);
        site.check_ledger().await
    });
}

#[test]
fn while_all_teams_are_away_nothing_is_dropped_until_dead_letters_would_expire() {
    tell(&[&DropsWhatNobodyGot, &GivenUpStaysQueued], async |site| {
        site.prune("a").await;
        site.prune("b").await;
        site.send(40, LARGE).await;
        require!(site.refused > 0 && site.dropped.is_empty());
        site.skip(Duration::from_hours(8 * 24)).await;
        // No team gets anything meanwhile, which would prolong a rest.
        for _ in 0..4 {
            site.rest().await;
        }
        require!(site.waiting_in(&publisher().id).await.is_empty());
        require!(!site.dropped.is_empty());
        Ok(())
    });
}

#[test]
fn a_lasting_slip_gives_way_to_senders_and_only_its_team_is_told() {
    for labels in [&LABELS[..1], &LABELS[1..]] {
        tell(&[], async |site| {
            site.label("b", labels).await;
            site.send(45, LARGE).await;
            require!(
                site.refused == 0 && site.letters().await.len() == 5 && !site.dropped.is_empty()
            );
            site.label("b", LABELS).await;
            require!(site.reason_of("a").is_empty() && site.reason_of("b") == "EventsDropped");
            site.retry().await;
            require!(site.got["b"].len() + site.dropped.len() == 45);
            site.check_ledger().await
        });
    }
}

#[test]
fn a_retry_after_the_hour_serves_only_the_team_that_was_given_up() {
    tell(&[&NamedEventIsJudgedAgain], async |site| {
        site.prune("b").await;
        site.send(2, 0).await;
        site.edit(|it| it.is_suspended = true).await;
        site.send(1, 0).await;
        site.skip(OVER_AN_HOUR).await;
        site.send(1, 0).await;
        site.edit(|it| it.is_suspended = false).await;
        require!(site.letters().await.len() == 3);
        site.subscribe("a").await;
        site.subscribe("b").await;
        site.retry().await;
        require!(has_all_in_order(site, "a") && site.got["b"] == [0, 1, 2]);
        require!(site.reason_of("b") == "OrderBroken");
        Ok(())
    });
}

#[test]
fn an_owed_event_needs_the_consent_of_its_handover() {
    tell(&[&HandoverSkipsConsent], async |site| {
        site.prune("b").await;
        site.send(2, 0).await;
        site.edit(|it| it.when = "subscriber.namespace == 'a'")
            .await;
        site.subscribe("b").await;
        site.kill().await;
        require!(site.got["b"].is_empty() && site.reason_of("b") == "EventsWithheld");
        site.check_ledger().await
    });
}

#[test]
fn a_namespace_that_is_created_again_gets_nothing_of_the_earlier_one() {
    tell(&[&HandoverSkipsUid], async |site| {
        site.prune("b").await;
        site.send(2, 0).await;
        let now = site.now();
        site.edit(|it| it.put_namespace("b", now, LABELS)).await;
        site.subscribe("b").await;
        site.retry().await;
        site.send(1, 0).await;
        require!(site.got["b"] == [2] && site.reason_of("b").is_empty());
        site.check_ledger().await
    });
}

#[test]
fn a_deleted_namespace_is_owed_nothing() {
    tell(&[], async |site| {
        site.prune("b").await;
        site.send(2, 0).await;
        site.edit(|it| drop(it.namespaces.remove("b"))).await;
        site.send(1, 0).await;
        require!(site.got["a"] == [0, 1, 2] && site.got["b"].is_empty());
        require!(
            site.letters().await.is_empty()
                && site
                    .gateway
                    .queues
                    .tallies()
                    .iter()
                    .all(|(_, it)| it.backlog == 0)
        );
        Ok(())
    });
}

#[test]
fn unreadable_names_make_a_dead_letter() {
    tell(&[&UnreadableNamesMeanAll], async |site| {
        let mut event = shared_copy(0, &json!({}), site.now());
        event.headers = event.headers.with([("zen-owed", "a/hook")]);
        site.gateway.wal.append(&event.into(), None).await.unwrap();
        site.rest().await;
        require!(site.got["a"].is_empty() && site.letters().await.len() == 1);
        Ok(())
    });
}

#[test]
fn an_empty_journal_awaits_the_teams_that_the_status_names() {
    tell(&[], async |site| {
        site.prune("b").await;
        let since = jiff::Timestamp::from_millisecond(site.now().0)
            .unwrap()
            .to_string();
        let status = json!({ "awaySubscribers": [{ "name": "b/hook", "since": since }] });
        site.manifests.lock().status = serde_json::from_value(status).unwrap();
        site.start_on(SimDisk::new(1)).await;
        site.subscribe("a").await;
        site.send(3, 0).await;
        site.subscribe("b").await;
        require!(has_all_in_order(site, "b"));
        Ok(())
    });
}

/// The publisher's body is compressed in a way that the journal's own compression wouldn't choose.
#[test]
fn teams_take_over_the_compression_of_a_body() {
    tell(&[], async |site| {
        site.start_on(SimDisk::new(1).with_compressed_bodies(true))
            .await;
        for team in TEAMS {
            site.subscribe(team).await;
        }
        let mut copy = shared_copy(0, &json!({ "padding": "x".repeat(3_000) }), site.now());
        // The block has the start, a match for all but the last twelve bytes, and those.
        let (start, end) = (&copy.body[..14], &copy.body[copy.body.len() - 12..]);
        let length = copy.body.len() - start.len() - end.len() - 19;
        let length = [
            vec![255; length / 255],
            vec![u8::try_from(length % 255).unwrap()],
        ];
        let parts: [&[u8]; 6] = [&[0xef], start, &[1, 0], &length.concat(), &[0xc0], end];
        let block = parts.concat();
        let compressed = CompressedBody::from_lz4(block.clone().into(), copy.body.len()).unwrap();
        require!(compressed.plain() == &copy.body);
        require!(CompressedBody::of(&copy.body).as_ref() != Some(&compressed));
        copy.body = compressed.plain().clone();
        site.gateway
            .wal
            .append(&copy.into(), Some(&compressed))
            .await
            .unwrap();
        site.stalled.extend(TEAMS);
        site.gateway.board.wake(&destination());
        site.rest().await;

        let disk = &site.gateway.disk;
        let files = disk.files().into_iter();
        let stored = Vec::from_iter(files.flat_map(|(name, _)| disk.contents(&name)));
        let copies = compressed_bodies_in(&stored).len();
        require!(copies > TEAMS.len());
        require!(
            stored
                .windows(block.len())
                .filter(|it| *it == block)
                .count()
                == copies
        );
        Ok(())
    });
}

#[test]
fn a_shared_queue_that_has_filled_the_volume_drains() {
    tell(&[], async |site| {
        site.gateway.disk.set_faults(Faults {
            capacity: Some(3 << 20),
            ..Faults::default()
        });
        site.edit(|it| it.is_suspended = true).await;
        site.send(150, 20_000).await;
        require!(
            site.refused > 0 && site.accepted > 50 && site.reason_of("a") == "PublisherStopped"
        );
        site.edit(|it| it.is_suspended = false).await;
        require!(has_all_in_order(site, "a") && has_all_in_order(site, "b"));
        Ok(())
    });
}

fn saved_roster(site: &Site) -> Value {
    let file: Value = serde_json::from_slice(&site.gateway.disk.contents("fan-out.json")).unwrap();
    file["destinations"]["platform/teams"].clone()
}

#[test]
fn stored_cursors_become_names() {
    tell(&[&CursorsGoBeforeConversion], async |site| {
        site.edit(|it| it.is_suspended = true).await;
        site.prune("b").await;
        site.send(4, 0).await;
        site.gateway.stop_fan_out();
        let waiting = site.waiting_in(&publisher().id).await;
        let up_to = |position: u64| json!({ "platform.0/teams": position });
        let teams = json!({
            "a/hook": { "namespaceUid": "a-0" },
            "b/hook": { "namespaceUid": "b-0", "cursors": up_to(waiting[0].0.0), "awaySince": site.now() },
        });
        let roster = json!({ "offered": up_to(waiting[2].0.0), "teams": teams });
        let file = json!({ "format": 1, "log": site.gateway.wal.log(), "destinations": { "platform/teams": roster } });
        let log = site.gateway.queues.fan_out();
        log.save_cursors(file.to_string().into()).await.unwrap();
        site.kill().await;
        site.kill().await;
        site.edit(|it| it.is_suspended = false).await;
        require!(site.got["a"] == [3] && saved_roster(site)["offered"] == json!({}));

        site.kill().await;
        site.subscribe("b").await;
        require!(site.got["b"] == [1, 2, 3]);
        Ok(())
    });
}

async fn random_story(seed: u64) -> Verdict {
    let mut site = Site::start().await;
    let mut random = Seeded::new(seed);
    for step in 0..30 {
        let team = TEAMS[random.index(2)];
        let labels = [LABELS, LABELS, &LABELS[..1], &LABELS[1..]][random.index(4)];
        match random.below(14) {
            0 | 1 => site.label(team, labels).await,
            2 => site.prune(team).await,
            3 | 4 => site.subscribe(team).await,
            5 => {
                site.edit(|it| it.when = [WHEN, WHEN, "body.typo", "("][random.index(4)])
                    .await
            }
            6 => site.stalled = random.chance(60).then_some(team).into_iter().collect(),
            7 | 8 => site.kill().await,
            9 => site.retry().await,
            10 => site.gateway.wal.compact().await,
            _ => site.send(1 + random.index(20), LARGE).await,
        }
        site.rest().await;
        site.check_ledger()
            .await
            .map_err(|rule| format!("{rule}, at step {step}"))?;
    }
    site.stalled.clear();
    site.edit(|it| it.when = WHEN).await;
    for team in TEAMS {
        site.label(team, LABELS).await;
        site.subscribe(team).await;
    }
    site.retry().await;
    require!(site.waiting_in(&publisher().id).await.is_empty() && site.letters().await.is_empty());
    site.check_ledger().await
}

#[test]
fn each_event_has_one_answer_for_each_team_after_any_operations() {
    let first = variable("ZEN_FAN_OUT_SEED").unwrap_or(0);
    for seed in first..first + variable("ZEN_FAN_OUT_SEEDS").unwrap_or(3) {
        assert_eq!(
            run(&[], random_story(seed)),
            Ok(()),
            "ZEN_FAN_OUT_SEED={seed} ZEN_FAN_OUT_SEEDS=1"
        );
    }
}
