//! Tests on a real API server what the hosted console's Pod can do with the chart's roles and admission policies.

use api::session::Level;
use cluster::User;
use command::user::{CONSOLE_USER, own_name};
use locate::session::{Levels, Session};
use serde_json::{Value, json};

use super::world::{SHOP, World, account, manifest, until_allowed, until_refused};
use crate::{
    charts::applied::shard_map,
    command::{Output, zen_fabric},
    common::{
        assert_contains, found,
        impersonation::{PERSON, with_headers},
    },
};

const ONCALL: &str = "zen-fabric:ui:oncall";
const ANN: &str = "ann@example.com";
const NONE: &Value = &Value::Null;

const REVIEW: &str = "POST /apis/authentication.k8s.io/v1/selfsubjectreviews";
const GATEWAY_PODS: &str = "/api/v1/namespaces/zen-system/pods";

fn review() -> Value {
    json!({ "apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview" })
}

fn session(user: &str, level: &str) -> Value {
    let spec = json!({ "user": user, "level": level });
    manifest("EventSession", &"a".repeat(40), spec)
}

fn remediation() -> Value {
    let target = json!({ "apiVersion": "v1", "kind": "ConfigMap", "name": "colors" });
    json!({ "target": target, "action": { "patch": "data: { door: green }" } })
}

fn approval(by: &str) -> Value {
    json!({ "spec": { "approval": { "decision": "Approve", "plan": "p", "by": by } } })
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-long"]
async fn the_pod_impersonates_only_its_user_its_groups_and_a_person() {
    let world = World::start().await;
    world.bind("shop", "zen-fabric-view", ONCALL).await;
    let ann = world.person(ANN, "oncall");
    until_allowed(&ann, REVIEW, &review()).await;
    let user = ("impersonate-user", CONSOLE_USER);
    for headers in [
        &[("impersonate-user", "admin")][..],
        &[("impersonate-user", account("core").name())],
        &[user, ("impersonate-group", "system:masters")],
        &[user, ("impersonate-group", "zen-fabric:ui:unlisted")],
        &[user, ("impersonate-extra-scopes", "all")],
        &[user, ("impersonate-uid", "1")],
    ] {
        let client = with_headers(world.pod(), headers);
        until_refused(&client, REVIEW, &review(), "cannot impersonate").await;
    }

    let ingestors = format!("GET {SHOP}/ingestors");
    until_allowed(&ann, &ingestors, NONE).await;
    until_refused(
        &ann,
        &ingestors.replace("shop", "bank"),
        NONE,
        "cannot list",
    )
    .await;
    let itself = with_headers(world.pod(), &[]);
    until_allowed(&itself, "GET /api/v1/namespaces", NONE).await;
    let policies = "GET /apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";
    until_allowed(&itself, &format!("{policies}/zen-fabric-ui"), NONE).await;
    for line in [
        &ingestors,
        policies,
        "GET /api/v1/namespaces/zen-system/secrets",
    ] {
        until_refused(&itself, line, NONE, "cannot list").await;
    }

    let leases = "GET /apis/coordination.k8s.io/v1/namespaces/zen-system/leases";
    until_refused(
        &ann,
        &format!("{leases}/zen-fabric-leader"),
        NONE,
        "not found",
    )
    .await;
    until_refused(&ann, &format!("{leases}/other"), NONE, "cannot get").await;
    let admin_port = format!("GET {GATEWAY_PODS}/zen-fabric-gateway-0:8081/proxy/");
    until_refused(&ann, &admin_port, NONE, "cannot get").await;
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-long"]
async fn sessions_and_approvals_have_the_persons_name_and_no_other() {
    let world = World::start().await;
    for role in ["zen-fabric-resend", "zen-fabric-ui-approve"] {
        world.bind("shop", role, ONCALL).await;
    }
    world
        .bind("shop", "zen-fabric-admin", "system:authenticated")
        .await;
    world
        .create_in_shop("ZenAgentRemediation", "paint", remediation())
        .await;
    let (ann, name) = (world.person(ANN, "oncall"), format!("ui:{ANN}"));
    let open = format!("POST {SHOP}/eventsessions");
    let decide = format!("PATCH {SHOP}/zenagentremediations/paint");
    let must_be = format!("must be {name}");
    for other in [CONSOLE_USER, ANN, "admin", "ui:sam@example.com"] {
        until_refused(&ann, &open, &session(other, "events"), &must_be).await;
        until_refused(&ann, &decide, &approval(other), &must_be).await;
    }
    until_allowed(&ann, &open, &session(&name, "resend")).await;
    until_allowed(&ann, &decide, &approval(&name)).await;

    let bob = world.cluster().client(&User::new("bob", [])).unwrap();
    until_refused(&bob, &decide, &approval(&name), "must be bob").await;
    until_allowed(&bob, &decide, &approval("bob")).await;
    assert_eq!(own_name(&bob).await.unwrap(), "bob");

    // Gateways write the user of a session into their audit lines.
    let prepared = Session::prepare(ann, "shop", Levels::exactly(Level::Resend)).await;
    let prepared = prepared.unwrap();
    assert_eq!(prepared.spec.user, name);
    prepared.secret().await.unwrap();
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn whatever_its_roles_the_console_writes_only_sessions_approvals_and_suspensions() {
    let world = World::start().await;
    for namespace in ["shop", "zen-system"] {
        world.bind(namespace, "cluster-admin", ONCALL).await;
    }
    let service =
        |path: &str| json!({ "http": { "url": format!("https://shop.example.com/{path}") } });
    world
        .create_in_shop("Destination", "app", service("a"))
        .await;
    world
        .create_in_shop("ZenAgentRemediation", "paint", remediation())
        .await;
    let (ann, name) = (world.person(ANN, "oncall"), format!("ui:{ANN}"));
    let app = format!("PATCH {SHOP}/destinations/app");
    let paint = format!("PATCH {SHOP}/zenagentremediations/paint");
    let open = format!("POST {SHOP}/eventsessions");
    let suspension = json!({ "spec": { "enabled": false } });

    let owner = json!({ "apiVersion": "v1", "kind": "ConfigMap", "name": "x", "uid": "1" });
    for patch in [
        json!({ "spec": service("b") }),
        json!({ "spec": { "enabled": false, "http": { "giveUpOn": [422] } } }),
        json!({ "metadata": { "annotations": { "a": "b" } } }),
        json!({ "metadata": { "ownerReferences": [owner] } }),
    ] {
        until_refused(&ann, &app, &patch, "changes only spec.enabled").await;
    }
    let labelled = json!({ "metadata": { "labels": { "a": "b" } } });
    until_refused(&ann, &paint, &labelled, "changes only spec.approval").await;
    let named = json!({ "metadata": { "name": "x" } });
    for (line, body) in [
        (format!("DELETE {SHOP}/destinations/app"), Value::Null),
        (
            format!("POST {SHOP}/destinations"),
            manifest("Destination", "own", service("a")),
        ),
        (
            format!("POST {SHOP}/zenagentremediations"),
            manifest("ZenAgentRemediation", "own", remediation()),
        ),
        (open.clone(), session(&name, "erase")),
        ("POST /api/v1/namespaces/shop/configmaps".to_owned(), named),
        (
            format!("GET {GATEWAY_PODS}/zen-fabric-gateway-0:8081/proxy/"),
            Value::Null,
        ),
        (
            format!("GET {GATEWAY_PODS}/https:other:8087/proxy/"),
            Value::Null,
        ),
    ] {
        until_refused(&ann, &line, &body, "the console only opens sessions").await;
    }
    let status = json!({ "status": { "observedGeneration": 9 } });
    until_refused(&ann, &format!("{app}/status"), &status, "denied request").await;
    let nobody = [
        ("impersonate-user", CONSOLE_USER),
        ("impersonate-group", ONCALL),
    ];
    let two = [&nobody[..], &[(PERSON, "a"), (PERSON, "b")]].concat();
    for headers in [&nobody[..], &two] {
        let client = with_headers(world.pod(), headers);
        until_refused(&client, &app, &suspension, "must name one person").await;
    }

    until_allowed(&ann, &app, &suspension).await;
    until_allowed(&ann, &paint, &approval(&name)).await;
    until_allowed(&ann, &open, &session(&name, "resend")).await;
    // A group without a RoleBinding of its own gets through to the port for teams, where no Pod runs.
    let teams_port = format!("GET {GATEWAY_PODS}/https:zen-fabric-gateway-0:8087/proxy/");
    let sam = world.person("sam@support.example.com", "support");
    until_refused(&sam, &teams_port, NONE, "not found").await;
}

/// Runs `check` until it prints `part`, since a new role may not be in force yet. The fleet has no Pods, so it fails.
async fn check_until(world: &World, user: &User, flag: &str, part: &str) -> Output {
    let kubeconfig = world.cluster().kubeconfig(user);
    let line = format!(
        "check -n zen-system --timeout=0s --kubeconfig={} {flag}",
        kubeconfig.display()
    );
    found(part, async || {
        let output = zen_fabric(&line).await;
        (output.out.contains(part) || output.err.contains(part)).then_some(output)
    })
    .await
}

#[tokio::test]
#[ignore = "needs kube-apiserver: make test-long"]
async fn check_fails_if_the_console_has_any_other_role() {
    let world = World::start().await;
    let maps = "/apis/zen.watcher.io/v1/namespaces/zen-system/shardmaps";
    world.create(maps, &shard_map()).await;
    for role in ["view", "resend", "ui-approve", "ui-suspend"] {
        world
            .bind("shop", &format!("zen-fabric-{role}"), ONCALL)
            .await;
    }
    world.bind("shop", "view", "system:authenticated").await;
    let fine = "ok    the console's groups have only the roles that are meant for them";
    check_until(&world, &User::admin(), "", fine).await;

    world.bind("bank", "edit", ONCALL).await;
    let complaint = "RoleBinding bank/edit gives zen-fabric:ui:oncall the ClusterRole edit";
    let output = check_until(&world, &User::admin(), "", complaint).await;
    output.prints(1, &format!("FAIL  {complaint}"));
    assert!(!output.out.contains(fine));

    // As `helm test` runs it.
    let output = check_until(&world, &account("check"), "--only-fleet", complaint).await;
    assert_contains(&output.err, &format!("warning: {complaint}"));
    assert!(!output.out.contains("console"), "{}", output.out);
}
