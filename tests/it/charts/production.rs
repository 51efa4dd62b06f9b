//! Renders the values that `docs/production.md` prints, with those of each cloud.

use std::fs;

use super::render_files;
use crate::{
    common::{assert_contains, root},
    repository::read,
};

fn yaml_blocks(page: &str) -> Vec<String> {
    let text = read(page);
    let blocks = text.split("```yaml\n").skip(1);
    blocks
        .map(|it| it.split_once("```").unwrap().0.to_owned())
        .collect()
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn the_guides_values_give_the_recommended_set_up_on_each_cloud() {
    let [values] = yaml_blocks("docs/production.md").try_into().unwrap();
    let clouds = yaml_blocks("docs/store.md");
    assert_eq!(clouds.len(), 5);
    let dir = tempfile::tempdir().unwrap();
    let files = [
        root().join("charts/zen-fabric/values-ha.yaml"),
        root().join("charts/zen-fabric/values-store.yaml"),
        dir.path().join("cloud.yaml"),
        dir.path().join("my.yaml"),
    ];
    fs::write(&files[3], values).unwrap();
    for cloud in clouds {
        fs::write(&files[2], cloud).unwrap();
        let rendered = render_files(&files);
        for part in [
            "minReplicas: 3",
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

fn parse(text: &str) -> serde_json::Value {
    serde_saphyr::from_str(text).unwrap()
}

/// Argo CD and Flux apply this file to running regions, where a new volume size fails, and a longer interval slows
/// ordered keys down.
#[test]
fn a_running_region_keeps_its_sizes_and_its_commit_interval() {
    let region = parse(&read("deploy/regions/production.yaml"));
    assert_eq!(region["gateway"]["historyBytes"], "2Gi");
    assert!(region["gateway"]["persistence"]["size"].is_null());
    assert!(region["gateway"]["store"]["interval"].is_null());
}

#[test]
fn a_new_region_has_the_guides_values() {
    let guide = parse(&yaml_blocks("docs/production.md")[0]);
    let mut region = parse(&read("deploy/regions/production.yaml"));
    let added = parse(&yaml_blocks("deploy/regions/README.md")[0]);
    for (name, value) in added.as_object().unwrap() {
        region["gateway"][name] = value.clone();
    }
    // fleet.yaml has the image, and the way in for senders, which ignores marks on lost gateways.
    let elsewhere = [
        "repository",
        "ingress",
        "trustedProxies",
        "markLostGateways",
    ];
    for (section, values) in guide.as_object().unwrap() {
        for (name, value) in values.as_object().into_iter().flatten() {
            if !elsewhere.contains(&name.as_str()) {
                assert_eq!(region[section][name], *value, "{section}.{name}");
            }
        }
    }
}
