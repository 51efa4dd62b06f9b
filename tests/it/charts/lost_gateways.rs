//! Tests what the permission of `core.markLostGateways` allows a core, on a real API server.

use std::time::Duration;

use serde_json::{Value, json};

use super::{applied::World, charts, render, store::STORE};
use crate::common::assert_contains;
use base::Millis;
use controllers::lost_gateways::not_ready_patch;

const MARK: &str = "--set=core.markLostGateways=true";
const CORE: &str = "--as=system:serviceaccount:marks:zen-fabric-core";
const POD: &str = "zen-fabric-gateway-0";

fn patch_status(world: &World, pod_and_flags: &str, patch: &Value) -> (bool, String) {
    let line =
        format!("-n marks patch pod {pod_and_flags} --subresource=status --patch-file=/dev/stdin");
    world.kubectl(&line, &patch.to_string())
}

fn ready() -> Value {
    json!({ "status": {
        "podIP": "10.1.0.1",
        "podIPs": [{ "ip": "10.1.0.1" }],
        "conditions": [
            { "type": "Initialized", "status": "True" },
            { "type": "Ready", "status": "True" },
            { "type": "ContainersReady", "status": "True" },
        ],
    } })
}

/// Installs the Role and the policy beside a ready Pod, and waits until the API server applies both.
fn install(world: &World) {
    world.kubectl_ok("create namespace marks", "");
    world.create(&render(&[
        MARK,
        "--namespace=marks",
        STORE,
        "--set=gateway.autoscaling.enabled=true,gateway.autoscaling.maxReplicas=4",
        "--show-only=templates/core/lost-gateways.yaml",
    ]));
    world.kubectl_ok(&format!("-n marks run {POD} --image=none"), "");
    assert!(patch_status(world, POD, &ready()).0);
    let dry_run = format!("{POD} {CORE} --dry-run=server");
    let is_enforced = (0..300).any(|_| {
        std::thread::sleep(Duration::from_millis(200));
        let (_, answer) = patch_status(world, &dry_run, &ready());
        answer.contains("from True to False")
    });
    assert!(is_enforced);
}

pub(super) fn cores_can_only_mark_a_gateway_as_not_ready(world: &World) {
    install(world);
    let read = format!("-n marks get pod {POD} --subresource=status -o json {CORE}");
    let pod = serde_json::from_str(&world.kubectl_ok(&read, "")).unwrap();
    let mark = not_ready_patch(&pod, Millis(1_800_000_000_123));
    let as_core = format!("{POD} {CORE}");
    let refused = |pod_and_flags: &str, patch: &Value, reason: &str| {
        let (succeeded, answer) = patch_status(world, pod_and_flags, patch);
        assert!(!succeeded, "{patch}");
        assert_contains(&answer, reason);
    };

    let both =
        json!([mark["status"]["conditions"][0], { "type": "Initialized", "status": "False" }]);
    for (part, field, value, reason) in [
        (
            "status",
            "podIP",
            json!("10.1.0.2"),
            "rest of a Pod's status",
        ),
        ("status", "phase", json!("Failed"), "rest of a Pod's status"),
        ("status", "message", json!("new"), "rest of a Pod's status"),
        ("status", "conditions", both, "other conditions"),
        (
            "metadata",
            "labels",
            json!({ "run": "core" }),
            "Pod's metadata",
        ),
        ("metadata", "labels", Value::Null, "Pod's metadata"),
        (
            "metadata",
            "annotations",
            json!({ "a": "b" }),
            "Pod's metadata",
        ),
        (
            "metadata",
            "finalizers",
            json!(["a.io/b"]),
            "Pod's metadata",
        ),
        (
            "metadata",
            "uid",
            json!("of-an-earlier-pod"),
            "metadata.uid",
        ),
    ] {
        let mut patch = mark.clone();
        patch[part][field] = value;
        refused(&as_core, &patch, reason);
    }
    for other in ["zen-fabric-gateway-4", "zen-fabric-core-0"] {
        refused(&format!("{other} {CORE}"), &mark, "is forbidden");
    }
    let patch_spec = format!("-n marks auth can-i patch pods/{POD} {CORE}");
    assert!(!world.kubectl(&patch_spec, "").0);

    let (succeeded, answer) = patch_status(world, &as_core, &mark);
    assert!(succeeded, "{answer}");
    assert_contains(&world.kubectl_ok(&read, ""), "GatewayLost");
    refused(&as_core, &ready(), "from True to False");
    assert!(patch_status(world, POD, &ready()).0, "as a kubelet would");
    refused(&as_core, &mark, "the object has been modified");
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn marks_are_off_by_default_and_need_a_store() {
    assert!(!render(&[]).contains("lost-gateways"));
    let refusal = charts().template(&[MARK]).unwrap_err();
    assert_contains(&refusal, "core.markLostGateways needs a store");
}
