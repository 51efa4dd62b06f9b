//! Adds a hosted console to the world, with a core, findings and proposals, and lets people call its routes.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use base::testing::provided;
use cluster::User;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::{
    common::{PATIENCE, api::ingestor_manifest, root, stdout_of, web::Answer},
    console::hosted::login::{Hosted, Issuer, URL},
    e2e::{process::Process, teams::world::World},
};

/// The group `oncall` has all roles in `shop`, and `support` has none yet. `shop` and `bank` each have an Observation
/// `finding`, a proposal `door`, a rule, and events. Each of these has `of-shop` or `of-bank` in it.
pub(super) struct Company {
    pub(super) console: Hosted,
    pub(super) issuer: Issuer,
    _core: Process,
    pub(super) world: World,
    kubeconfig: PathBuf,
    settings: Value,
    _dir: TempDir,
}

impl Company {
    pub(super) async fn start(mut world: World) -> Self {
        let (dir, issuer) = (tempfile::tempdir().unwrap(), Issuer::start());
        let (kubeconfig, settings) = install(&world, dir.path(), URL, issuer.login());
        let core = world.start_core_as(&User::core());
        let console = Hosted::spawn(&kubeconfig, settings.clone());
        // Then the policy for approvals is old enough, too.
        console.wait_for_readiness("ok").await;
        for namespace in ["shop", "bank"] {
            add_objects(&world, namespace);
        }
        Self {
            console,
            issuer,
            _core: core,
            world,
            kubeconfig,
            settings,
            _dir: dir,
        }
    }

    pub(super) async fn start_replica(&self) -> Hosted {
        let replica = Hosted::spawn(&self.kubeconfig, self.settings.clone());
        replica.wait_for_readiness("ok").await;
        replica
    }

    pub(super) fn bind(&self, namespace: &str, group: &str, roles: &str) {
        bind(&self.world, namespace, group, roles);
    }

    /// `group` is the provider's: `sre` for `oncall`, or `helpdesk` for `support`.
    pub(super) fn visitor<'a>(&self, console: &'a Hosted, name: &str, group: &str) -> Visitor<'a> {
        Visitor {
            console,
            token: self.issuer.token(name, &[group]),
            must_not_see: Vec::new(),
        }
    }
}

/// Applies the chart's objects for the console and for remediations. Returns a kubeconfig with the token of the Pod's
/// account, and the settings in its ConfigMap.
pub(super) fn install(world: &World, dir: &Path, url: &str, mut login: Value) -> (PathBuf, Value) {
    let ca_file = login.as_object_mut().unwrap().remove("caFile").unwrap();
    let grant = |namespace| json!({ "namespace": namespace, "resources": ["configmaps", "pods"] });
    let values = json!({
        "teams": { "enabled": true }, "gateway": { "replicas": 2 },
        "remediation": { "enabled": true, "grants": [grant("shop"), grant("bank")] },
        "ui": {
            "enabled": true, "url": url, "login": login,
            "groups": { "oncall": { "claims": ["sre"] }, "support": { "claims": ["helpdesk"] } },
        },
    });
    fs::write(dir.join("values.json"), values.to_string()).unwrap();
    let mut helm = Command::new(provided::find("helm").unwrap());
    helm.args("template zen-fabric charts/zen-fabric --namespace=zen-system".split(' '));
    helm.args(["--values=tests/it/charts/only-copy.yaml", "--values"]);
    helm.arg(dir.join("values.json"));
    for template in "core/approval core/remediation ui/rbac ui/deployment ui/policy".split(' ') {
        helm.arg(format!("--show-only=templates/{template}.yaml"));
    }
    world.apply(&stdout_of(helm.current_dir(root())));
    bind(world, "shop", "oncall", "view resend ui-approve ui-suspend");

    let read = r"-n zen-system get configmap zen-fabric-ui -o jsonpath={.data.settings\.yaml}";
    let mut settings: Value = serde_saphyr::from_str(&world.kubectl(read)).unwrap();
    settings["login"]["caFile"] = ca_file;
    let token = world.kubectl("-n zen-system create token zen-fabric-ui");
    let kubeconfig = fs::read_to_string(world.cluster.kubeconfig(&User::nobody())).unwrap();
    let mut kubeconfig: Value = serde_json::from_str(&kubeconfig).unwrap();
    kubeconfig["users"][0]["user"] = json!({ "token": token.trim() });
    fs::write(dir.join("kubeconfig"), kubeconfig.to_string()).unwrap();
    (dir.join("kubeconfig"), settings)
}

/// `roles` are without their prefix `zen-fabric-`, with spaces between them.
fn bind(world: &World, namespace: &str, group: &str, roles: &str) {
    let bindings = roles.split(' ').map(|role| {
        let binding = json!({
            "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "RoleBinding",
            "metadata": { "namespace": namespace, "name": format!("{group}-{role}"), "labels": { "group": group } },
            "roleRef": { "apiGroup": "rbac.authorization.k8s.io", "kind": "ClusterRole", "name": format!("zen-fabric-{role}") },
            "subjects": [{ "kind": "Group", "name": format!("zen-fabric:ui:{group}") }],
        });
        binding.to_string()
    });
    world.apply(&Vec::from_iter(bindings).join("\n"));
}

fn object(kind: &str, namespace: &str, name: &str, spec: Value) -> Value {
    let metadata = json!({ "namespace": namespace, "name": name });
    json!({ "apiVersion": "zen.watcher.io/v1", "kind": kind, "metadata": metadata, "spec": spec })
}

/// Creates a remediation, and waits until a core has planned it.
pub(super) fn propose(world: &World, namespace: &str, name: &str, target: Value, patch: &str) {
    let spec = json!({ "target": target, "action": { "patch": patch } });
    world.apply(&object("ZenAgentRemediation", namespace, name, spec).to_string());
    world.kubectl(&format!(
        "-n {namespace} wait --for=jsonpath={{.status.phase}}=Proposed zenagentremediation/{name} --timeout=3m"
    ));
}

fn add_objects(world: &World, namespace: &str) {
    let door = format!("door-of-{namespace}");
    let target = json!({ "apiVersion": "v1", "kind": "ConfigMap", "name": door });
    let patch = "data: { colour: green }";
    let finding = json!({
        "source": format!("finding-of-{namespace}"), "category": "security", "severity": "high",
        "eventType": "test", "detectedAt": "2026-01-01T00:00:00Z",
    });
    let rule = json!({
        "match": { "ingestor": "mapped" }, "action": { "patch": patch },
        "target": { "apiVersion": "v1", "kind": "ConfigMap", "name": { "value": door } },
    });
    let config_map = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "namespace": namespace, "name": door },
    });
    let objects = [
        config_map,
        ingestor_manifest(namespace, "mapped", json!({})),
        object("Observation", namespace, "finding", finding),
        object(
            "RemediationRule",
            namespace,
            &format!("rule-of-{namespace}"),
            rule,
        ),
    ];
    world.apply(&objects.map(|it| it.to_string()).join("\n"));
    propose(world, namespace, "door", target, patch);
}

/// A person who has logged in, at one replica.
#[derive(Clone)]
pub(super) struct Visitor<'a> {
    console: &'a Hosted,
    pub(super) token: String,
    /// The test fails if any answer has one of these.
    pub(super) must_not_see: Vec<&'static str>,
}

impl Visitor<'_> {
    /// `line` is like `GET shop/overview`, or has a whole path.
    pub(super) async fn ask(&self, line: &str, body: &Value) -> Answer {
        let line = match line.contains(" /") {
            true => line.to_owned(),
            false => line.replacen(' ', " /api/namespaces/", 1),
        };
        let answer = self.console.call(&self.token, &line, body).await;
        let text = answer.text();
        for secret in &self.must_not_see {
            assert!(!text.contains(secret), "{line} has {secret}: {text}");
        }
        answer
    }

    /// Asks until an answer is as wanted, and returns it.
    pub(super) async fn until(
        &self,
        line: &str,
        body: &Value,
        is_wanted: impl Fn(&Answer) -> bool,
    ) -> Answer {
        let deadline = tokio::time::Instant::now() + PATIENCE;
        loop {
            let answer = self.ask(line, body).await;
            if is_wanted(&answer) {
                return answer;
            }
            let has_time = tokio::time::Instant::now() < deadline;
            assert!(has_time, "{line}: {} {}", answer.status, answer.text());
            tokio::time::sleep(Duration::from_millis(300)).await;
        }
    }

    /// Asks until an answer has the status 200 and this text, and returns it.
    pub(super) async fn until_shown(&self, line: &str, body: &Value, part: &str) -> Value {
        let is_shown = |answer: &Answer| answer.status == 200 && answer.text().contains(part);
        self.until(line, body, is_shown).await.json()
    }
}
