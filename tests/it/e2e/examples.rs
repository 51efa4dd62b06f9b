//! Tests `examples/` as a user works with it: `kubectl apply -f` of every file, in any order, on a fresh
//! `zen-fabric dev`. Each sender's events follow, signed as it signs them, and the commands in the files' comments.

use std::{collections::BTreeSet, process::Command};

use api::{Ingestor, Observation};
use base::{
    testing::provided,
    time::{Clock as _, SystemClock},
};
use cluster::samples::{self, Event};
use http::{Request, StatusCode};
use http_body_util::Full;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, ResourceExt as _};
use rand::{SeedableRng as _, rngs::StdRng, seq::SliceRandom as _};
use serde_json::{Value, json};

use super::dev::Dev;
use crate::{
    common::{
        api::ApiExt as _,
        create, eventually, found, proof, root, stdout_of, until,
        web::{Answer, Sender},
    },
    samples::secret_command,
};

/// The value that the simulated user puts into each Secret of the sample manifests.
const SECRET: &str = "a secret of the user";

/// Returns the names of all sample manifests in a random order that follows from the seed.
fn shuffled(seed: u64) -> Vec<&'static str> {
    let mut names = [&samples::SAMPLES[..], &["quickstart"]].concat();
    names.shuffle(&mut StdRng::seed_from_u64(seed));
    names
}

fn url(dev: &Dev, ingestor: &Ingestor) -> String {
    let (namespace, name) = (ingestor.namespace().unwrap(), ingestor.name_any());
    format!("{}/hooks/{namespace}/{name}", dev.ready.gateway)
}

async fn send(dev: &Dev, ingestor: &Ingestor, secret: &str, event: &Event, id: &str) -> Answer {
    let auth = &ingestor.spec.source.webhook.as_ref().unwrap().auth[0];
    let (url, body, now) = (url(dev, ingestor), event.body(), SystemClock.now());
    let kind = &event.headers["content-type"];
    let proof = proof(auth, secret, now, &url, id, (kind, &body));
    let mut request = Request::post(&url);
    let headers = request.headers_mut().unwrap();
    let proof = proof.iter().map(|(name, value)| (name, value));
    for (name, value) in proof.chain(&event.headers) {
        let name = name.parse::<http::HeaderName>().unwrap();
        headers.insert(name, value.parse().unwrap());
    }
    let request = request.body(Full::new(body)).unwrap();
    Sender::new().send(request).await.unwrap()
}

/// Returns the fields of an Observation that don't depend on the time of its creation.
fn timeless_fields(spec: &Value) -> String {
    let fields = "source eventType severity category resource details".split(' ');
    json!(Vec::from_iter(fields.map(|field| &spec[field]))).to_string()
}

/// Returns the Observations of a sample's events, and apart from them the ends that are stored only after a beginning.
fn golden(name: &str) -> [BTreeSet<String>; 2] {
    let text = samples::text(&format!("tests/data/events/{name}.golden.yaml"));
    let all: Vec<Value> = serde_saphyr::from_str(&text).unwrap();
    let needs_beginning =
        |it: &Value| it["labels"]["zen.io/alert"].is_string() && it["spec"]["ended"] == true;
    [false, true].map(|wanted| {
        let observations = all.iter().filter(|it| needs_beginning(it) == wanted);
        observations
            .map(|it| timeless_fields(&it["spec"]))
            .collect()
    })
}

#[tokio::test]
#[ignore = "needs kubectl: make test-ignored"]
async fn samples_apply_and_observe() {
    let program = provided::find("kubectl").unwrap();
    let (home, dev) = Dev::fresh(&[]).await;
    let kubectl = || {
        let mut command = Command::new(&program);
        command.arg("--kubeconfig").arg(&dev.ready.kubeconfig);
        command.env("HOME", home.path()).current_dir(root());
        command
    };
    let apply = |name: &str| {
        let file = format!("examples/{name}.yaml");
        let output = kubectl().args(["apply", "-f", &file]).output().unwrap();
        let messages = String::from_utf8_lossy(&output.stderr);
        assert_eq!((output.status.code(), &*messages), (Some(0), ""), "{name}");
    };
    let (_, made_by_dev) = dev.sample().await;
    let client = dev.client().await;

    // `dev` has made the third one, `demo`.
    for namespace in ["monitoring", "security"] {
        stdout_of(kubectl().args(["create", "namespace", namespace]));
    }
    // Until the user has created the Secrets, they let nobody in.
    shuffled(1).into_iter().for_each(apply);
    let flux = samples::ingestor("flux");
    found("an endpoint says that its Secret is missing", async || {
        let all: Api<Ingestor> = Api::namespaced(client.clone(), "demo");
        let conditions = all.get("flux").await.unwrap().status?.conditions;
        let mut conditions = conditions.into_iter();
        conditions.find(|condition| condition.reason == "SecretMissing")
    })
    .await;
    let refused = send(&dev, &flux, SECRET, &samples::event("flux"), "1").await;
    assert_eq!(refused.status, StatusCode::SERVICE_UNAVAILABLE);

    for command in samples::SAMPLES.into_iter().filter_map(secret_command) {
        let words = command.split(' ').skip(1);
        stdout_of(kubectl().args(words.map(|word| word.replace("VALUE", SECRET))));
    }
    // Applied again, the samples leave the Secrets as they are.
    shuffled(2).into_iter().for_each(apply);
    // Both are demo/github: the one for real use shall be the last.
    apply("github");
    for name in samples::SAMPLES {
        let ingestor = samples::ingestor(name);
        let webhook = ingestor.spec.source.webhook.as_ref().unwrap();
        if webhook.auth[0].sns.is_some() {
            // Only SNS has its key. `gateway::sns` has a server in its place.
            continue;
        }
        let secret = match name {
            "github" => &made_by_dev,
            _ => SECRET,
        };
        let accepted = StatusCode::from_u16(webhook.response.status).unwrap();
        for (number, event) in samples::events(name).iter().enumerate() {
            let id = format!("{name}-{number}");
            let is_taken =
                async || send(&dev, &ingestor, secret, event, &id).await.status == accepted;
            eventually(&format!("{name} takes its sender's event"), is_taken).await;
        }
        let ([expected, optional], source) = (golden(name), ingestor.name_any());
        let namespace = ingestor.namespace().unwrap();
        let all: Api<Observation> = Api::namespaced(client.clone(), &namespace);
        let made = found(&format!("the events of {name} are observed"), async || {
            let mut items = all.items().await;
            items.retain(|item| item.name_any().starts_with(&format!("{source}-")));
            let made =
                BTreeSet::from_iter(items.iter().map(|item| timeless_fields(&json!(item.spec))));
            let made = &made - &optional;
            (made.len() >= expected.len()).then_some(made)
        })
        .await;
        assert_eq!(made, expected, "{name}");
    }
}

/// Returns the shell command that starts with `begin` from the comments of a sample manifest.
fn command(sample: &str, begin: &str) -> String {
    let text = samples::text(&format!("examples/{sample}.yaml"));
    let first = format!("#   {begin}");
    let lines = text.lines().skip_while(|line| !line.starts_with(&first));
    let lines = lines.map_while(|line| line.strip_prefix("#   "));
    lines.map(|line| format!("{line}\n")).collect()
}

#[tokio::test]
#[ignore = "needs curl and python3: make test-ignored"]
async fn template_scripts_work() {
    let (_dir, dev) = Dev::fresh(&[]).await;
    let client = dev.client().await;
    let ingestor = samples::ingestor("my-script");
    let secret = json!({ "metadata": { "name": "my-script" }, "stringData": { "first": SECRET } });
    create::<Secret>(&client, "demo", secret).await;
    create::<Ingestor>(&client, "demo", json!(ingestor)).await;
    let url = url(&dev, &ingestor);
    let run = |shell: &str, script: &str| {
        assert!(script.lines().count() > 3, "{script}");
        let mut command = Command::new(shell);
        command.args(["-c", script]);
        command.env("SECRET", SECRET).env("URL", &url);
        command.output().unwrap()
    };
    // Until the gateway serves it, curl ends with an error, as the script wants it to.
    let shell = command("my-script", "body=");
    let succeeds = || run("sh", &shell).status.success();
    until("the shell's event is accepted", succeeds).await;
    let python = run("python3", &command("my-script", "import "));
    assert!(python.status.success(), "{python:?}");
    let made = found("both are observed", async || {
        let all = dev.observed().await;
        (all.len() >= 2).then_some(all)
    })
    .await;
    let types: BTreeSet<_> = made.iter().map(|item| &*item.spec.event_type).collect();
    assert_eq!(types, BTreeSet::from(["backup_done", "backup_failed"]));
}
