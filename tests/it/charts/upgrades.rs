//! Tests what the chart makes of the installation that it finds in a cluster.

use serde_json::{Value, json};

use super::{
    applied::World,
    objects::objects,
    store::{AUTOSCALING, STORE},
};
use crate::common::assert_contains;

/// Renders the chart for the namespace `running`, with lookups.
fn render(world: &World, values: &str) -> Result<String, String> {
    let command = "template zen-fabric . -n running --dry-run=server --set=crds.enabled=false";
    world.helm_with_hooks(&format!("{command} {values}"))
}

fn gateways(world: &World, values: &str) -> Value {
    let mut all = objects(&render(world, values).unwrap()).into_iter();
    all.find(|it| it["kind"] == "StatefulSet").unwrap()
}

/// Replaces the gateways' StatefulSet with that of a new installation.
fn install(world: &World, values: &str) {
    world.kubectl_ok("delete statefulsets --all -n running", "");
    world.create(&gateways(world, values).to_string());
}

fn set_status(world: &World, object: &str, status: &Value) {
    let patch = json!({ "status": status });
    let flags = "-n running --subresource=status --type=merge";
    world.kubectl_ok(&format!("patch {object} {flags} --patch {patch}"), "");
}

fn set_ready_gateways(world: &World, ready: u32) {
    let status = json!({ "replicas": 3, "readyReplicas": ready });
    set_status(world, "statefulset/zen-fabric-gateway", &status);
}

fn create_secret(world: &World, name: &str, entry: &str) {
    let command = format!("create secret generic {name} -n running --from-literal={entry}");
    world.kubectl_ok(&command, "");
}

fn job_comes_first(world: &World, values: &str) -> bool {
    let only_job = format!("{values} --show-only=templates/peers/ca.yaml");
    render(world, &only_job).unwrap().contains("pre-upgrade")
}

pub(super) fn respect_what_is_running(world: &World) {
    world.kubectl_ok("create namespace running", "");
    an_omitted_number_removes_no_gateway(world);
    a_gateway_without_a_node_stops_an_upgrade(world);
    no_job_gives_the_autoscaler_time_to_interfere(world);
    only_a_new_installation_goes_without_claims(world);
    claims_keep_their_size_and_class(world);
    new_policies_need_a_confirmation(world);
}

fn an_omitted_number_removes_no_gateway(world: &World) {
    install(world, "--set=gateway.replicas=3");
    for (values, expected) in [
        ("--set=image.tag=next", 3),
        ("-f values-ha.yaml --set=networkPolicy.enabled=false", 3),
        ("--set=gateway.defaultReplicas=4", 4),
        ("--set=gateway.replicas=1", 1),
        (
            "-f values-small.yaml --set=gateway.persistence.size=10Gi",
            3,
        ),
        (STORE, 3),
    ] {
        assert_eq!(
            gateways(world, values)["spec"]["replicas"],
            json!(expected),
            "{values}"
        );
    }
}

fn a_gateway_without_a_node_stops_an_upgrade(world: &World) {
    let values = "--set=gateway.replicas=3";
    install(world, values);
    set_ready_gateways(world, 2);
    let create_pod = |ordinal: u32, node: &str| {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod",
            "metadata": { "name": format!("zen-fabric-gateway-{ordinal}"), "namespace": "running" },
            "spec": { "nodeName": node, "containers": [{ "name": "gateway", "image": "zen-fabric" }] },
        });
        world.create(&pod.to_string());
    };
    let set_condition = |object: &str, kind: &str, status: &str| {
        let conditions = json!({ "conditions": [{ "type": kind, "status": status }] });
        set_status(world, object, &conditions);
    };
    world.create(r#"{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "a"}}"#);
    create_pod(0, "a");
    set_condition("node/a", "Ready", "Unknown");
    assert_contains(
        &render(world, values).unwrap_err(),
        "gateway-0 is on the node a",
    );
    render(world, "--set=gateway.upgradeWhileDegraded=true").unwrap();

    set_condition("node/a", "Ready", "True");
    create_pod(2, "");
    set_condition("pod/zen-fabric-gateway-2", "PodScheduled", "False");
    render(world, values).unwrap();
    create_pod(1, "");
    set_condition("pod/zen-fabric-gateway-1", "PodScheduled", "False");
    assert_contains(
        &render(world, values).unwrap_err(),
        "gateway-1 fits on no node",
    );
}

fn no_job_gives_the_autoscaler_time_to_interfere(world: &World) {
    let shared = format!("{STORE} {AUTOSCALING} --set=gateway.replicas=3");
    // The default of 0.7.0.
    let values = format!("{shared},peerTls.builtin.gatewaySecret=false");
    install(world, &values);
    set_ready_gateways(world, 3);
    assert!(job_comes_first(world, &values), "the CA is missing");
    create_secret(world, "zen-fabric-peer-ca", "tls.crt=first");
    assert!(!job_comes_first(world, &values));
    assert!(job_comes_first(world, &shared));
    set_ready_gateways(world, 0);
    assert!(job_comes_first(world, &values), "no gateway is ready");

    // One gateway isn't ready, as after each step up of the autoscaler.
    world.kubectl_ok("delete pods --all -n running --force", "");
    install(world, &shared);
    set_ready_gateways(world, 2);
    create_secret(world, "zen-fabric-peer-gateway", "ca.crt=first");
    assert!(!job_comes_first(world, &shared));
    create_secret(world, "other-ca", "tls.crt=second");
    let other_ca = format!("{shared},peerTls.builtin.secretName=other-ca");
    assert!(job_comes_first(world, &other_ca));
    a_new_rule_for_the_api_server_is_tried_first(world, &shared);
}

fn a_new_rule_for_the_api_server_is_tried_first(world: &World, values: &str) {
    let policies = "networkPolicy.enabled=true,networkPolicy.gatewayEgress[0].ports[0].port=443";
    let with = |network: &str| format!("{values},{policies},networkPolicy.apiServer[0]={network}");
    let present = with("10.0.0.0/24");
    assert!(job_comes_first(world, &present));
    let only_policy = format!("{present} --show-only=templates/network/gateway.yaml");
    world.create(&render(world, &only_policy).unwrap());
    assert!(!job_comes_first(world, &present));
    assert!(job_comes_first(world, &with("10.1.0.0/24")));
    world.kubectl_ok("delete networkpolicies --all -n running", "");
}

fn only_a_new_installation_goes_without_claims(world: &World) {
    let without = format!("{STORE},gateway.store.mode=require,gateway.persistence.enabled=false");
    install(world, STORE);
    assert_contains(
        &render(world, &without).unwrap_err(),
        "only for a new installation",
    );
    install(world, &without);
    render(world, &without).unwrap();
    assert_contains(&render(world, STORE).unwrap_err(), "run without claims");
    let moved = format!("{without},gateway.store.url=s3://webhooks/other");
    assert_contains(&render(world, &moved).unwrap_err(), "the old store");
}

fn claims_keep_their_size_and_class(world: &World) {
    install(world, "-f values-small.yaml");
    let refusal = render(world, STORE).unwrap_err();
    assert_contains(&refusal, "set gateway.persistence.size=1Gi");
    let same_size = format!("{STORE},gateway.persistence.size=1024Mi");
    render(world, &same_size).unwrap();
    let other_class = format!("{same_size},gateway.persistence.storageClass=fast");
    let refusal = render(world, &other_class).unwrap_err();
    assert_contains(&refusal, "gateway.persistence.storageClass");
}

fn new_policies_need_a_confirmation(world: &World) {
    let policies = "--set=networkPolicy.enabled=true,networkPolicy.apiServer={10.0.0.0/24}";
    let unconfirmed = format!("{policies},networkPolicy.receiversListed=false");
    install(world, &unconfirmed);
    assert_contains(
        &render(world, &unconfirmed).unwrap_err(),
        "networkPolicy.gatewayEgress",
    );
    render(world, policies).unwrap();
    let only = "--show-only=templates/network/gateway.yaml";
    let confirmed = format!("{policies},networkPolicy.receiversListed=true {only}");
    world.create(&render(world, &confirmed).unwrap());
    render(world, &unconfirmed).unwrap();
}
