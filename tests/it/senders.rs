//! Tests `zen-fabric init`, and writes the table of senders in the docs from the catalogue.

use std::{collections::BTreeMap, sync::LazyLock};

use serde_json::{Value, json};

use crate::{
    command::{Files, zen_fabric},
    common::{assert_contains, root},
    repository::{assert_golden, files, read},
};

const TABLE_HEADER: &str =
    "| name | sender | scheme | checked by | retries | limits |\n|---|---|---|---|---|---|\n";

pub(crate) static SAMPLES: LazyLock<Value> = LazyLock::new(|| {
    serde_saphyr::from_str(&read("crates/cli/operate/src/senders/samples.yaml")).unwrap()
});

pub(crate) fn catalogue() -> BTreeMap<String, Value> {
    serde_saphyr::from_str(&read("crates/cli/operate/src/senders.yaml")).unwrap()
}

/// Returns the files of `tests/data/senders`.
pub(crate) fn case_files() -> Vec<Value> {
    let paths = files("tests/data/senders", "json");
    paths
        .iter()
        .map(|path| serde_json::from_str(&read(path)).unwrap())
        .collect()
}

pub(crate) fn headers_of(case: &Value) -> Vec<(&str, &str)> {
    let headers = case["headers"].as_array().unwrap().iter();
    headers
        .map(|pair| (pair[0].as_str().unwrap(), pair[1].as_str().unwrap()))
        .collect()
}

/// Returns the secrets or public keys of a case, as the data of a Secret.
pub(crate) fn keys_of(case: &Value) -> serde_json::Map<String, Value> {
    let secrets = case["secrets"].as_array().into_iter().flatten().enumerate();
    let secrets = secrets.map(|(index, secret)| (format!("secret-{index}"), secret.clone()));
    case["keys"]
        .as_object()
        .cloned()
        .unwrap_or_else(|| secrets.collect())
}

#[test]
fn the_readme_counts_the_recipes() {
    let count = format!("[{} recipes]", catalogue().len());
    assert_contains(&read("README.md"), &count);
}

#[tokio::test]
async fn every_sender_gets_a_short_manifest_that_is_valid() {
    let (catalogue, folder) = (catalogue(), Files::new());
    assert!(catalogue.len() >= 70);
    let mut paths = Vec::new();
    for (name, sender) in &catalogue {
        for (namespace, to) in [("kept", ""), ("shop", "--to http://billing.shop.svc:8080/")] {
            let manifest = zen_fabric(&format!("init --sender {name} -n {namespace} {to}"))
                .await
                .quiet();
            assert!(manifest.lines().count() <= 85, "{manifest}");
            paths.push(folder.write(&format!("{name}-{namespace}.yaml"), manifest));
        }
        let sample = sender["sample"].as_str().unwrap_or_default();
        assert!(root().join("examples").join(sample).exists(), "{name}");
    }
    let report = zen_fabric(&format!("validate {}", paths.join(" "))).await;
    let report = format!("{}{}", report.err.clone(), report.ok());
    for name in ["adyen", "mailgun", "paypal"] {
        let mut lines = report.lines().filter(|line| line.contains(name));
        assert!(
            lines.any(|line| line.contains("allowUnsignedBody")),
            "{report}"
        );
    }
}

#[tokio::test]
async fn the_comments_have_the_steps_that_remain() {
    let manifest =
        zen_fabric("init --sender sendgrid --name mail -n shop --to http://billing.shop.svc/a")
            .await
            .quiet();
    for part in [
        "kubectl -n shop create configmap mail-webhook",
        "kubectl -n shop create secret generic mail-signing",
        "kubectl -n shop apply -f deploy/rbac/secrets.yaml",
        "kubectl annotate namespace shop 'zen.io/deliver-to=billing.shop.svc:80'",
    ] {
        assert_contains(&manifest, part);
    }
    let twitch = zen_fabric("init --sender twitch").await.quiet();
    assert!(twitch.find("create secret").unwrap() < twitch.find("At Twitch").unwrap());
    assert_contains(&twitch, "--rbac");
    let public = zen_fabric("init --sender stripe --to https://example.com/")
        .await
        .quiet();
    assert_contains(&public, "examples/stripe.yaml");
    assert!(
        !public.contains("deliver-to") && !public.contains("namespace:"),
        "{public}"
    );
}

/// Returns the specs of the Ingestor and the Destination in the output of `init`.
fn specs(manifest: &str) -> [Value; 2] {
    let objects: Vec<Value> = serde_saphyr::from_multiple(manifest).unwrap();
    [0, 1].map(|index| objects[index]["spec"].clone())
}

#[tokio::test]
async fn rbac_opens_only_the_keys_that_the_manifest_names() {
    let line = "init sendgrid --name mail -n shop --to http://a.shop.svc/ --rbac=hooks:gateway";
    let manifest = zen_fabric(line).await.quiet();
    assert!(!manifest.contains("secrets.yaml"), "{manifest}");
    let objects: Vec<Value> = serde_saphyr::from_multiple(&manifest).unwrap();
    let rules = objects[0]["rules"].as_array().unwrap().iter();
    let granted: Value = rules
        .map(|it| json!([it["resources"], it["resourceNames"]]))
        .collect();
    let keys = json!([
        [["secrets"], ["mail-signing"]],
        [["configmaps"], ["mail-webhook"]]
    ]);
    assert_eq!(granted, keys);
    assert_eq!(
        objects[1]["roleRef"]["name"],
        objects[0]["metadata"]["name"]
    );
    let account = json!([{ "kind": "ServiceAccount", "namespace": "hooks", "name": "gateway" }]);
    assert_eq!(objects[1]["subjects"], account);
}

#[tokio::test]
async fn a_forwarding_manifest_keeps_a_history_and_survives_a_new_key() {
    for (sender, flags, keep_for, signing_key) in [
        ("github", "", "72h", json!("secret")),
        ("stripe", "--keep-for 168h", "168h", Value::Null),
        ("stripe", "--keep-for 1w", "168h", Value::Null),
    ] {
        let line = format!("init {sender} --to https://example.com/ {flags}");
        let manifest = zen_fabric(&line).await.quiet();
        assert_eq!(
            manifest.contains("a second Destination"),
            sender == "github"
        );
        let [ingestor, destination] = specs(&manifest);
        assert_eq!(ingestor["output"]["keepFor"], keep_for);
        assert_eq!(
            destination["http"]["sign"][sender]["secretRef"]["key"],
            signing_key
        );
    }
}

#[tokio::test]
async fn the_short_name_of_a_service_is_completed() {
    for (flags, url, advice) in [
        (
            "http://billing:81/billing -n shop",
            "http://billing.shop.svc:81/billing",
            "billing.shop.svc",
        ),
        (
            "http://billing/",
            "http://billing/",
            "billing.NAMESPACE.svc",
        ),
        ("http://localhost/ -n shop", "http://localhost/", ""),
        ("http://[::1]/ -n shop", "http://[::1]/", ""),
    ] {
        let output = zen_fabric(&format!("init stripe --to {flags}")).await;
        assert_contains(&output.err, advice);
        assert_eq!(output.err.is_empty(), advice.is_empty(), "{flags}");
        assert_eq!(specs(&output.ok())[1]["http"]["url"], url);
    }
}

#[tokio::test]
async fn senders_that_wait_for_a_reply_have_recipes_of_their_own() {
    for (one_way, recipe, has_fallback, expire_after) in [
        ("slack", "slack-commands", true, "15m"),
        ("slack", "slack-interactions", false, "10s"),
        ("discord", "discord-interactions", true, "15m"),
        ("twilio", "twilio-voice", false, "10s"),
    ] {
        zen_fabric(&format!("init {one_way}"))
            .await
            .prints(0, recipe);
        let line = format!("init {recipe} --name bot --to https://example.com/");
        let manifest = zen_fabric(&line).await.quiet();
        assert_contains(&manifest, "'zen.io/reply-from=example.com:443'");
        let [ingestor, destination] = specs(&manifest);
        let webhook = &ingestor["source"]["webhook"];
        assert_eq!(webhook["response"]["after"], "bot");
        let reply = webhook["reply"].as_object().unwrap();
        assert_eq!(reply.contains_key("fallback"), has_fallback, "{recipe}");
        assert_eq!(destination["http"]["expireAfter"], expire_after);
    }
}

#[test]
fn each_recipe_accepts_the_sizes_that_its_sender_sends() {
    const MIB: u64 = 1 << 20;
    const SIGNS_OF_BATCHES: [&str; 5] = [
        "a list of",
        "several events",
        "may have up to",
        "whole group",
        "megabytes",
    ];
    for (name, sender) in catalogue() {
        let accepted = sender["webhook"]["maxBodyBytes"].as_u64().unwrap_or(MIB);
        let limits = sender["limits"].as_str().unwrap_or_default();
        if let Some((before, _)) = limits.split_once(" MB") {
            let megabytes: u64 = before.rsplit(' ').next().unwrap().parse().unwrap();
            assert!(accepted >= megabytes * MIB, "{name}");
        }
        let sends_batches = SIGNS_OF_BATCHES.iter().any(|it| limits.contains(it));
        assert!(!sends_batches || accepted >= 8 * MIB, "{name}");
    }
}

#[tokio::test]
async fn wrong_input_says_what_to_write() {
    for (flags, advice) in [
        ("--sender padle", "the nearest are paddle"),
        ("--sender Forgejo", "the nearest are gitea"),
        ("--sender paddle --to billing:8080", "begin it with http://"),
        ("paddle --to ftp://billing/", "is not a URL such as"),
        (
            "--sender paddle --to http://a:b@billing/",
            "a user or a password",
        ),
        ("--sender paddle -n Shop", "lower-case letters"),
        ("padle", "the nearest are paddle"),
        ("kyvern", "the nearest is kyverno"),
        ("paddle --sender stripe", "cannot be used with"),
        ("paddle --keep-for 10s", "1m"),
        ("paddle --keep-for 60w", "at most 720h"),
        ("paddle --to http://billing.shop:80800/", "up to 65535"),
        ("--to http://billing/", "--sender"),
    ] {
        zen_fabric(&format!("init {flags}")).await.fails(2, advice);
    }
}

#[tokio::test]
async fn the_list_and_shell_completion_have_the_names() {
    for command in ["init", "completions bash"] {
        zen_fabric(command).await.prints(0, "woocommerce");
    }
}

#[test]
fn the_cases_test_the_recipes_of_the_catalogue() {
    let catalogue = catalogue();
    for file in case_files() {
        let name = file["sender"].as_str().unwrap();
        let recipe = &catalogue[name]["auth"][file["scheme"].as_str().unwrap()];
        let fields = |value: &Value| {
            let mut fields = value.as_object().cloned().unwrap_or_default();
            fields.remove("webhookId");
            fields
        };
        assert_eq!(
            fields(recipe),
            fields(&file["cases"][0]["config"]),
            "{name}"
        );
        assert_eq!(
            fields(&catalogue[name]["webhook"]),
            fields(&file["webhook"]),
            "{name}"
        );
    }
}

#[test]
fn the_manual_has_a_row_for_each_sender() {
    let row = |(name, sender): (&String, &Value)| {
        let text = |field: &str| sender[field].as_str().unwrap_or_default();
        let mut title = match text("docs") {
            "" => text("title").to_owned(),
            url => format!("[{}]({url})", text("title")),
        };
        if !text("sample").is_empty() {
            title = format!("{title} ([sample](../../examples/{}))", text("sample"));
        }
        let scheme = sender["auth"].as_object().unwrap().keys().next().unwrap();
        let [checked, retries, limits] = ["checked", "retries", "limits"].map(text);
        format!("| `{name}` | {title} | `{scheme}` | {checked} | {retries} | {limits} |\n")
    };
    let rows: String = catalogue().iter().map(row).collect();
    let page = read("docs/reference/senders.md");
    let (before, rest) = page.split_once(TABLE_HEADER).unwrap();
    let (_, after) = rest.split_once("\n\n").unwrap();
    assert_golden(
        "docs/reference/senders.md",
        &format!("{before}{TABLE_HEADER}{rows}\n{after}"),
    );
}

#[tokio::test]
async fn the_destination_can_have_the_name_of_the_service() {
    let line = "init stripe --to https://example.com/ --destination billing";
    let manifest = zen_fabric(line).await.quiet();
    let [ingestor, _] = specs(&manifest);
    assert_eq!(ingestor["output"]["destinations"][0]["name"], "billing");
    let (_, destination) = manifest.rsplit_once("---\n").unwrap();
    assert!(destination.contains("name: billing\n"), "{manifest}");
}

#[tokio::test]
async fn batches_are_split_where_they_come_in() {
    let mut splitting = catalogue();
    splitting.retain(|_, recipe| recipe["webhook"]["split"].is_object());
    assert_eq!(
        Vec::from_iter(splitting.keys()),
        [
            "asana",
            "azure-event-grid",
            "hubspot",
            "mailjet",
            "sendgrid",
            "xero"
        ]
    );
    let folder = Files::new();
    for (name, recipe) in splitting {
        for (flags, splits) in [
            ("--to https://example.com/ --destination billing", true),
            ("--share", true),
            ("--subscribe platform/mail", false),
        ] {
            let manifest = zen_fabric(&format!("init {name} {flags}")).await.ok();
            let objects: Vec<Value> = serde_saphyr::from_multiple(&manifest).unwrap();
            let expected = json!(splits.then_some(&recipe["webhook"]["split"]));
            assert_eq!(objects[0]["spec"]["source"]["webhook"]["split"], expected);
            assert_eq!(manifest.contains("docs/batches.md"), splits, "{manifest}");
            let file = folder.write("manifest.yaml", manifest);
            let report = zen_fabric(&format!("validate {file}")).await.ok();
            assert!(!report.contains("split"), "{report}");
        }
    }
}
