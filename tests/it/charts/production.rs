//! Renders the values that `docs/production.md` prints, with those of each cloud.

use std::fs;

use serde_json::{Value, json};

use super::{charts, output_of};
use crate::{common::assert_contains, repository::read};

fn yaml_blocks(page: &str) -> Vec<String> {
    let text = read(page);
    let blocks = text.split("```yaml\n").skip(1);
    blocks
        .map(|it| it.split_once("```").unwrap().0.to_owned())
        .collect()
}

/// The user has the packaged chart, as from a registry, and one file.
#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_guides_one_file_gives_the_recommended_set_up_on_each_cloud() {
    let guide = yaml_blocks("docs/production.md");
    let clouds = yaml_blocks("docs/store.md");
    assert_eq!(clouds.len(), 5);
    let dir = tempfile::tempdir().unwrap();
    let helm =
        |arguments: &[&str]| output_of(charts().command(arguments).current_dir(&dir)).unwrap();
    helm(&["package", charts().chart().to_str().unwrap()]);
    let package = format!("zen-fabric-{}.tgz", env!("CARGO_PKG_VERSION"));
    for cloud in clouds {
        let mut values = json!({ "crds": { "enabled": false } });
        for block in guide.iter().chain([&cloud]) {
            json_patch::merge(&mut values, &parse(block));
        }
        fs::write(dir.path().join("my.yaml"), values.to_string()).unwrap();
        let rendered = helm(&["template", "zen-fabric", &package, "--values=my.yaml"]);
        for part in [
            "kind: NetworkPolicy",
            "kind: PodDisruptionBudget",
            "ZEN_RING",
            "--store=",
            "--mark-lost-gateways=zen-fabric-gateway-0,",
            "--history-bytes=4096MiB",
            "--store-interval=100ms",
            "storage: 13Gi",
            "--deliver-to-own-services",
            "--secrets-by-name",
            "--teams-port=",
            "--public-url=https://hooks.example.com",
        ] {
            assert_contains(&rendered, part);
        }
    }
}

fn parse(text: &str) -> Value {
    serde_saphyr::from_str(text).unwrap()
}

fn values_of_eu() -> Value {
    let mut values = parse(&read("deploy/regions/fleet.yaml"));
    json_patch::merge(&mut values, &parse(&read("deploy/regions/eu.yaml")));
    values
}

/// Argo CD and Flux apply these files to running regions, where a new volume size fails, and a longer interval slows
/// ordered keys down.
#[test]
fn a_running_region_keeps_its_sizes_and_its_commit_interval() {
    let region = values_of_eu();
    assert_eq!(region["gateway"]["historyBytes"], "2Gi");
    assert!(region["gateway"]["persistence"]["size"].is_null());
    assert!(region["gateway"]["store"]["interval"].is_null());
}

#[test]
fn a_new_region_has_the_guides_values() {
    let guide = parse(&yaml_blocks("docs/production.md")[0]);
    let mut region = values_of_eu();
    let added = parse(&yaml_blocks("deploy/regions/README.md")[0]);
    json_patch::merge(&mut region["gateway"], &added);
    let store = region["gateway"]["store"].as_object_mut().unwrap();
    store.retain(|name, _| name != "endpoint" && name != "credentialsSecret");
    // Senders come through a load balancer, which ignores marks on lost gateways.
    let elsewhere = ["ingress", "trustedProxies", "markLostGateways"];
    for (section, values) in guide.as_object().unwrap() {
        for (name, value) in values.as_object().into_iter().flatten() {
            if !elsewhere.contains(&name.as_str()) {
                assert_eq!(region[section][name], *value, "{section}.{name}");
            }
        }
    }
}
