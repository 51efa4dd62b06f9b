//! Tests the shipped admission policy on a real API server, where each simulated core has the identity of its own
//! Pod. The policy limits what a core may write, and refuses everything from a core that has lost its epoch.

use cluster::{RealCluster, User};
use serde_json::{Value, json};

use crate::{
    bench::{Answer, Bench, text, unique},
    identities::{bench_of, install_with_roles},
    real::cluster,
};

const FENCE: &str = include_str!("../../deploy/admission/fence.yaml");
const TABLE: &str = include_str!("../data/kinds/ingestor.yaml");
const POLICIES: &str = "/apis/admissionregistration.k8s.io/v1";

/// Simulated core: a Pod with the service account `core`, and a Kubernetes client with a token of this Pod, like
/// the one that a kubelet gives to a real core.
struct Replica {
    bench: Bench,
    pod: String,
    uid: String,
}

impl Replica {
    async fn new(admin: &Bench, cluster: &RealCluster) -> Self {
        let pod = unique("core");
        let pods = "/api/v1/namespaces/zen-system/pods";
        let body = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": { "name": pod },
            "spec": {
                "serviceAccountName": "zen-fabric-core",
                "containers": [{ "name": "core", "image": "core" }],
            },
        });
        let made = admin.post(pods, &body).await.created();
        let uid = text(&made["metadata"]["uid"]);
        let request = json!({
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
            "spec": { "boundObjectRef": { "apiVersion": "v1", "kind": "Pod", "name": pod, "uid": uid } },
        });
        let account = "/api/v1/namespaces/zen-system/serviceaccounts/zen-fabric-core/token";
        let token = admin.post(account, &request).await.created();
        let mut config = cluster.config(&User::nobody()).unwrap();
        config.auth_info.token = Some(text(&token["status"]["token"]).into());
        let bench = bench_of(admin, kube::Client::try_from(config).unwrap());
        bench.until_code(&bench.zen("ingestors"), 200).await;
        Self { bench, pod, uid }
    }

    fn owner(&self, epoch: u64) -> Value {
        json!({ "holder": format!("{}#1", self.pod), "podUID": self.uid, "epoch": epoch })
    }

    async fn write(&self, ingestor: &str, status: &Value) -> Answer {
        write(&self.bench, ingestor, status).await
    }
}

async fn write(bench: &Bench, ingestor: &str, status: &Value) -> Answer {
    let path = format!("{}/{ingestor}/status", bench.zen("ingestors"));
    bench.merge(&path, &json!({ "status": status })).await
}

/// Applies the admission policy from the installation files, and its binding. The binding gets a unique name and
/// applies only to the test's namespace. In other namespaces, other tests write statuses as the user `core` without
/// the identity of a Pod, which the policy would refuse.
async fn apply_fence(admin: &Bench) {
    let [policy, mut binding]: [Value; 2] = serde_saphyr::from_multiple(FENCE)
        .unwrap()
        .try_into()
        .unwrap();
    let policies = format!("{POLICIES}/validatingadmissionpolicies");
    admin.ensure(&policies, &policy).await;
    let strict = format!("{policies}?dryRun=All&fieldValidation=Strict");
    let mut again = policy;
    again["metadata"]["name"] = unique("fence").into();
    let answer = admin.post(&strict, &again).await;
    assert_eq!(answer.warnings(), Vec::<String>::new());
    answer.created();
    binding["metadata"]["name"] = unique("fence").into();
    binding["spec"]["matchResources"]["namespaceSelector"]["matchLabels"] =
        json!({ "kubernetes.io/metadata.name": admin.namespace });
    let bindings = format!("{POLICIES}/validatingadmissionpolicybindings");
    admin.post(&bindings, &binding).await.created();
}

/// Creates two simulated cores and an Ingestor, and waits until the admission policy is in force. Returns the
/// administrator's client, the Ingestor's name and the cores.
async fn world() -> (Bench, String, [Replica; 2]) {
    let cluster = cluster().await;
    let admin = install_with_roles(cluster).await;
    apply_fence(&admin).await;
    let mut ingestor: Value = serde_saphyr::from_str::<Value>(TABLE).unwrap()["base"].take();
    let name = unique("fenced");
    ingestor["metadata"]["name"] = name.clone().into();
    admin
        .post(&admin.zen("ingestors"), &ingestor)
        .await
        .created();
    // Policies come into force a moment after they are created.
    let stranger = json!({ "owner": { "holder": "nobody#1", "podUID": "none", "epoch": 0 } });
    let path = format!("{}/{name}/status?dryRun=All", admin.zen("ingestors"));
    let body = json!({ "status": stranger });
    let is_refused = async || admin.merge(&path, &body).await.code == 403;
    admin.until("the policy holds", is_refused).await;
    let one = Replica::new(&admin, cluster).await;
    let two = Replica::new(&admin, cluster).await;
    (admin, name, [one, two])
}

const NOT_OWNER: &str = "the core that writes is not status.owner";
const NOT_ITSELF: &str = "status.owner names another pod than the one that writes";

/// An Ingestor moves from one core to another and back. A core that has lost the Ingestor can't write its
/// status any more.
#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn stale_owner_writes_nothing() {
    let (admin, ingestor, [one, two]) = world().await;

    // Nobody has claimed the Ingestor yet, so a write without `owner` is refused.
    let status = json!({ "backlog": 1 });
    one.write(&ingestor, &status).await.forbidden(NOT_OWNER);
    // One claims it, and then writes with `owner` and without.
    let mine = json!({ "owner": one.owner(5), "backlog": 1 });
    one.write(&ingestor, &mine).await.ok();
    one.write(&ingestor, &json!({ "backlog": 2 })).await.ok();
    // Two can't write while one is the owner: not without `owner`, not in the name of one, and not
    // in its own name at the same epoch.
    let status = json!({ "backlog": 9 });
    two.write(&ingestor, &status).await.forbidden(NOT_OWNER);
    let status = json!({ "owner": one.owner(6) });
    two.write(&ingestor, &status).await.forbidden(NOT_ITSELF);
    two.write(&ingestor, &json!({ "owner": two.owner(5) }))
        .await
        .invalid("a later owner has written");
    // Two takes over at the next epoch.
    let theirs = json!({ "owner": two.owner(6), "backlog": 3 });
    two.write(&ingestor, &theirs).await.ok();
    // Late writes of one are refused: with `owner` at the old epoch, without it, and with its removal.
    one.write(&ingestor, &mine)
        .await
        .invalid("its epoch never falls");
    let status = json!({ "backlog": 9 });
    one.write(&ingestor, &status).await.forbidden(NOT_OWNER);
    let without = one
        .write(&ingestor, &json!({ "owner": null, "backlog": 9 }))
        .await;
    assert!(matches!(without.code, 403 | 422), "{without}");
    // Nor may one make another replica the owner.
    let status = json!({ "owner": two.owner(7) });
    one.write(&ingestor, &status).await.forbidden(NOT_ITSELF);

    let path = format!("{}/{ingestor}", admin.zen("ingestors"));
    let stored = admin.get(&path).await.ok();
    assert_eq!(stored["status"]["owner"], two.owner(6));
    assert_eq!(stored["status"]["backlog"], 3);

    // Later, one becomes the owner again.
    one.write(&ingestor, &json!({ "owner": one.owner(8) }))
        .await
        .ok();
}

/// The admission policy checks the UID of the Pod that writes a status, not only its name: a Pod that is created
/// again under the same name has another UID.
#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn a_pod_is_its_uid() {
    let (_, ingestor, [one, two]) = world().await;
    let mut owner = one.owner(1);
    owner["podUID"] = two.uid.clone().into();
    one.write(&ingestor, &json!({ "owner": owner }))
        .await
        .forbidden(NOT_ITSELF);
    let mut owner = one.owner(1);
    owner["holder"] = format!("{}-b#1", one.pod).into();
    one.write(&ingestor, &json!({ "owner": owner }))
        .await
        .forbidden(NOT_ITSELF);
}

/// Nobody but a core may write an Ingestor's status, whatever their role allows, because administrators rely on it.
#[tokio::test]
#[ignore = "needs kube-apiserver: make test-ignored"]
async fn nobody_else_writes_a_status() {
    let (admin, ingestor, [one, _]) = world().await;
    let waits = |gateway: &str, log: &str| json!({ "gateway": gateway, "log": log, "events": 5 });
    let (kept, lost) = (
        waits("gateway-0", "00000001"),
        waits("gateway-1", "00000002"),
    );
    let status = json!({ "owner": one.owner(1), "backlog": 10, "waiting": [kept, lost] });
    one.write(&ingestor, &status).await.ok();

    let condition = json!({
        "type": "Ready", "status": "False", "reason": "Forbidden",
        "lastTransitionTime": "2026-01-01T00:00:00Z", "message": "kind: ClusterRoleBinding",
    });
    for wrong in [
        json!({ "conditions": [condition] }),
        json!({ "endpoint": "https://elsewhere.example/hooks" }),
        json!({ "counters": { "accepted": 1, "observed": 1, "filtered": 0, "deduplicated": 0, "deadLettered": 0 } }),
        json!({ "backlog": 11 }),
        json!({ "waiting": [kept, waits("kind: ClusterRoleBinding", "00000003")] }),
    ] {
        write(&admin, &ingestor, &wrong)
            .await
            .forbidden("only the service account zen-system/zen-fabric-core");
    }
    write(&admin, &ingestor, &json!({ "owner": one.owner(2) }))
        .await
        .forbidden(NOT_ITSELF);
    let gone = write(&admin, &ingestor, &json!({ "owner": null })).await;
    assert!(matches!(gone.code, 403 | 422), "{gone}");

    // `zen-fabric abandon` writes this.
    let abandoned = json!({ "backlog": 5, "waiting": [kept] });
    write(&admin, &ingestor, &abandoned).await.ok();
    // Whoever has a role for it may write the spec, which leaves the status as it is.
    let path = format!("{}/{ingestor}", admin.zen("ingestors"));
    let spec = json!({ "spec": { "enabled": false }, "status": { "backlog": 7 } });
    let after = admin.merge(&path, &spec).await.ok();
    assert_eq!(after["status"]["owner"], one.owner(1));
    assert_eq!(after["status"]["backlog"], 5);
}
