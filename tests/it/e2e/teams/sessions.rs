//! Tests which sessions the API server takes, and for how long gateways accept them.

use std::{sync::Arc, time::Duration};

use admin::sessions::{self, Sessions, name_of};
use base::{
    testing::clock::ManualClock,
    time::{Clock as _, SystemClock},
};
use cluster::User;
use serde_json::{Value, json};

use super::world::World;
use crate::common::{assert_contains, eventually, found};

pub(super) async fn the_policy_checks_user_and_level(world: &World) {
    let level = |level: &str| json!({ "spec": { "level": level } });
    let finalizer = json!({ "metadata": { "finalizers": ["example.com/keep"] } });
    for (user, namespace, patch, refusal) in [
        (
            "token-events",
            "shop",
            level("payloads"),
            "may not use ingestors/payloads",
        ),
        (
            "token-events",
            "shop",
            level("resend"),
            "may not use ingestors/",
        ),
        (
            "token-payloads",
            "shop",
            level("resend"),
            "may not use ingestors/resend",
        ),
        (
            "token-resend",
            "shop",
            json!({ "spec": { "user": "banker" } }),
            "spec.user must be token-resend",
        ),
        (
            "token-resend",
            "shop",
            level("erase"),
            "may not use ingestors/erase",
        ),
        ("token-resend", "shop", finalizer, "no finalizers"),
        ("token-resend", "bank", json!({}), "cannot create"),
    ] {
        let created = world.caller(user).create_session(namespace, patch).await;
        assert_contains(&created.unwrap_err(), refusal);
    }
}

pub(super) async fn end_when_deleted_or_old(world: &World) {
    let user = world.caller("token-events");
    let deleted = user.session("shop", "events").await;
    world.kubectl(&format!(
        "-n shop delete eventsession {}",
        name_of(deleted.as_bytes())
    ));
    eventually("a deleted session fails", async || {
        user.ask("GET shop/letters", &deleted, &Value::Null).await.0 == 401
    })
    .await;

    // Without its RoleBinding a user gets no further session, and the last one ends within five minutes.
    let last = user.session("shop", "events").await;
    let clock = ManualClock::at(SystemClock.now());
    world.kubectl("-n shop delete rolebinding events");
    eventually("the right is gone", async || {
        user.create_session("shop", json!({})).await.is_err()
    })
    .await;
    let client = world.cluster.client(&User::gateway()).unwrap();
    let table = Sessions::new(client, Arc::new(clock.clone()));
    let works = async || table.scope("shop", last.as_bytes()).await.is_ok();
    tokio::select! {
        () = table.watch() => unreachable!(),
        () = eventually("the session works", works) => {}
    }
    clock.advance(Duration::from_mins(5));
    assert_eq!(
        table.scope("shop", last.as_bytes()).await.unwrap_err().0,
        401
    );

    let core = world.cluster.client(&User::core()).unwrap();
    let names = || world.kubectl("get eventsessions -A -o name");
    let before = names();
    sessions::delete_old(&core, SystemClock.now())
        .await
        .unwrap();
    assert_eq!(names(), before);
    let later = SystemClock.now().plus(Duration::from_mins(10));
    sessions::delete_old(&core, later).await.unwrap();
    assert_eq!(names(), "");
}

pub(super) async fn never_work_if_unchecked(world: &World) {
    let user = world.caller("token-payloads");
    let unchecked = async || {
        let patch = json!({ "spec": { "user": "somebody-else", "level": "resend" } });
        let create = async || user.create_session("shop", patch.clone()).await.ok();
        found("the policy is out of force", create).await
    };
    let binding = "validatingadmissionpolicybinding zen-fabric-sessions";
    let set_action = |action: &str| {
        let patch = json!({ "spec": { "validationActions": [action] } });
        format!("patch {binding} --type=merge -p {patch}")
    };
    let apply = "apply --server-side -f deploy/admission/sessions.yaml".to_owned();
    let mut secrets = Vec::new();
    for (fault, repair) in [
        (set_action("Warn"), set_action("Deny")),
        (format!("delete {binding}"), apply.clone()),
        (
            "delete validatingadmissionpolicy zen-fabric-sessions".to_owned(),
            apply,
        ),
    ] {
        world.kubectl(&fault);
        let (used, unused) = (unchecked().await, unchecked().await);
        let (status, text) = user.first_use("shop", &used).await;
        assert_eq!(status, 503, "{text}");
        assert_contains(&text, "admission policy zen-fabric-sessions");
        secrets.extend([used, unused]);
        world.kubectl(&repair);
        for secret in &secrets {
            let (status, text) = user.first_use("shop", secret).await;
            assert!(matches!(status, 401 | 503), "{fault}: {status} {text}");
        }
    }
    // The policy is in force again, and old enough.
    user.session("shop", "payloads").await;
    for secret in &secrets {
        assert!(matches!(user.first_use("shop", secret).await.0, 401 | 503));
    }
}
