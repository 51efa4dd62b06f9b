//! Tests the files in `deploy/regions/`: they render, and their scripts roll a version out to one group of regions
//! (wave) after another, and back.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf, process::Command};

use tempfile::TempDir;

use super::{charts, copy, output_of};
use crate::common::{assert_contains, root};

#[test]
#[ignore = "needs helm: make test-all"]
fn every_region_renders() {
    let charts = charts();
    let folder = root().join("deploy/regions");
    let file = |name: &str| format!("--values={}", folder.join(name).display());
    for region in ["eu", "us"] {
        let own = file(&format!("{region}.yaml"));
        let all = [&file("fleet.yaml"), &file("handover.yaml"), &own];
        let text = charts.template(&all.map(String::as_str)).unwrap();
        assert!(text.contains(&format!("--region={region}\n")));
        for made in ["applicationset.yaml", "README.md"] {
            let text = fs::read_to_string(folder.join(made)).unwrap();
            assert!(text.contains(&format!("{region}.yaml")), "{made}: {region}");
        }
    }
}

/// A copy of the repository's folder `deploy/regions`, and scripts that replace Helm and kubectl. They pretend that
/// the cores run the version in `eu.yaml`, and the gateways the image in the file `gateway`. The file `phase` has
/// the phase of the Pod `zen-fabric-check`, which checks a region after an upgrade.
struct World(TempDir);

impl World {
    fn new() -> Self {
        let world = Self(tempfile::tempdir().unwrap());
        copy(&root().join("deploy/regions"), &world.folder());
        copy(&root().join("charts"), &world.0.path().join("charts"));
        let phase = world.0.path().join("phase");
        fs::write(&phase, "Succeeded").unwrap();
        world.gateways_run("0.2.0");
        world.program("helm", "echo '{}'");
        world.program("curl", "cat \"$0.answer\"; echo \"$*\" >>\"$0.log\"");
        world.program(
            "kubectl",
            &format!(
                "echo \"$*\" >>\"$0.log\"\ncase \"$*\" in *' get pod '*) cat {} ;; \
                    *' get secret '*) printf '%s\\n' '-----BEGIN CERTIFICATE-----' \"of $2\" ;; \
                    *component=core*) sed -n 's/.*tag: \"\\(.*\\)\" }} # core/a:\\1/p' eu.yaml ;; \
                    *component=gateway*) cat {} ;; *) cat >/dev/null ;; esac",
                phase.display(),
                world.0.path().join("gateway").display()
            ),
        );
        for arguments in [
            &["init", "--quiet"][..],
            &["add", "."],
            &["commit", "--quiet", "--message=Begin"],
        ] {
            output_of(&world.command("git").args(arguments).output().unwrap()).unwrap();
        }
        world
    }

    fn gateways_run(&self, version: &str) {
        let image = format!("images.example.com/zen-fabric:{version}");
        fs::write(self.0.path().join("gateway"), image).unwrap();
    }

    fn folder(&self) -> PathBuf {
        self.0.path().join("deploy/regions")
    }

    fn program(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        fs::write(&path, format!("#!/usr/bin/env bash\n{text}\n")).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.folder())
            .stdin(std::process::Stdio::null())
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .env("HELM", self.0.path().join("helm"))
            .env("KUBECTL", self.0.path().join("kubectl"))
            .env("CURL", self.0.path().join("curl"))
            .env("MINUTES", "0")
            // Of a `make test` around this one.
            .env_remove("MAKEFLAGS")
            .env_remove("MAKELEVEL");
        for role in ["AUTHOR", "COMMITTER"] {
            command.env(format!("GIT_{role}_NAME"), "test");
            command.env(format!("GIT_{role}_EMAIL"), "test@example.com");
        }
        command
    }

    fn make(&self, arguments: &[&str]) -> Result<String, String> {
        let mut command = self.command("make");
        output_of(&command.arg("--silent").args(arguments).output().unwrap())
    }

    /// Returns the versions of the core and of the gateway in the file `eu.yaml`, and then those in `us.yaml`. Each
    /// region has such a file with its settings.
    fn versions(&self) -> Vec<String> {
        let tags = |region| {
            let text = fs::read_to_string(self.folder().join(region)).unwrap();
            let tag = |role: &str| {
                let line = text.lines().find(|line| line.ends_with(role)).unwrap();
                line.split('"').nth(1).unwrap().to_owned()
            };
            [tag("# core"), tag("# gateway")]
        };
        ["eu.yaml", "us.yaml"].into_iter().flat_map(tags).collect()
    }
}

#[test]
#[ignore = "needs helm: make test-all"]
fn make_prints_objects_and_nothing_else() {
    let charts = charts();
    let world = World::new();
    let mut command = world.command("make");
    let command = command
        .args(["--silent", "render", "R=eu"])
        .env("HELM", &charts.helm);
    let text = output_of(&command.output().unwrap()).unwrap();
    let found: Vec<serde_json::Value> = serde_saphyr::from_multiple(&text).unwrap();
    assert!(
        found.iter().all(|object| object["kind"].is_string()),
        "{text}"
    );
    let kind = |name| found.iter().filter(|object| object["kind"] == name).count();
    assert_eq!(kind("CustomResourceDefinition"), 6);
    assert_eq!(kind("StatefulSet"), 1);
}

#[test]
#[ignore = "needs helm: make test-all"]
fn handover_introduces_regions() {
    let charts = charts();
    let world = World::new();
    world.make(&["handover"]).unwrap();
    let file = |name: &str| format!("--values={}", world.folder().join(name).display());
    let all = [file("fleet.yaml"), file("handover.yaml"), file("us.yaml")];
    let text = charts
        .template(&all.each_ref().map(String::as_str))
        .unwrap();
    let objects: Vec<serde_json::Value> = serde_saphyr::from_multiple(&text).unwrap();
    let regions = objects.iter().find(|object| {
        object["kind"] == "ConfigMap" && object["metadata"]["name"] == "zen-fabric-regions"
    });
    let data = &regions.unwrap()["data"];
    assert_eq!(data["eu.crt"], "-----BEGIN CERTIFICATE-----\nof eu\n");
    let lines = data["regions.yaml"].as_str().unwrap();
    for line in [
        r#""eu": { address: "eu.regions.example.com:8085", ca: eu.crt, weight: 100 }"#,
        r#""us": { address: "us.regions.example.com:8085", ca: us.crt, weight: 50 }"#,
    ] {
        assert_contains(lines, line);
    }
}

#[test]
fn version_is_promoted_and_rolled_back() {
    let world = World::new();
    let steps = [
        (
            ["WAVE=1", "CORE=0.3.0"],
            ["0.3.0", "0.2.0", "0.2.0", "0.2.0"],
        ),
        (
            ["WAVE=1", "GATEWAY=0.3.0"],
            ["0.3.0", "0.3.0", "0.2.0", "0.2.0"],
        ),
        (
            ["WAVE=2", "CORE=0.3.0"],
            ["0.3.0", "0.3.0", "0.3.0", "0.2.0"],
        ),
    ];
    for ([wave, version], expected) in steps {
        if wave == "WAVE=2" {
            let early = world.make(&["promote", wave, version]).unwrap_err();
            assert_contains(&early, "eu.yaml wants 0.3.0");
            world.gateways_run("0.3.0");
        }
        world.make(&["promote", wave, version]).unwrap();
        assert_eq!(world.versions(), expected);
    }
    // Only the second wave had somebody before it to ask.
    let asked = fs::read_to_string(world.0.path().join("kubectl.log")).unwrap();
    assert!(
        asked.lines().all(|line| line.starts_with("--context eu ")),
        "{asked}"
    );

    for (_, expected) in steps.iter().rev().skip(1) {
        world.make(&["rollback"]).unwrap();
        assert_eq!(world.versions(), *expected);
    }
    world.make(&["rollback"]).unwrap();
    assert_eq!(world.versions(), ["0.2.0"; 4]);
    let nothing = world.make(&["rollback"]).unwrap_err();
    assert_contains(&nothing, "no promotion");
}

#[test]
fn wave_waits_for_earlier_ones() {
    let world = World::new();
    let early = world
        .make(&["promote", "WAVE=1", "GATEWAY=0.3.0"])
        .unwrap_err();
    assert_contains(&early, "cores come first");
    fs::write(world.0.path().join("phase"), "Failed").unwrap();
    let ill = world
        .make(&["promote", "WAVE=2", "CORE=0.3.0"])
        .unwrap_err();
    assert_contains(&ill, "eu isn't healthy");
    assert_eq!(world.versions(), ["0.2.0"; 4]);
    let unnamed = world.make(&["render"]).unwrap_err();
    assert_contains(&unnamed, "make render R=eu");
}

#[test]
fn wave_waits_for_prometheus() {
    let world = World::new();
    let answer = |result: &str| {
        let text = format!(
            r#"{{"status":"success","data":{{"resultType":"vector","result":[{result}]}}}}"#
        );
        fs::write(world.0.path().join("curl.answer"), text).unwrap();
    };
    let promote = || {
        let mut make = world.command("make");
        make.env("PROMETHEUS", "http://$REGION.invalid:9090");
        make.args(["--silent", "promote", "WAVE=2", "CORE=0.3.0"]);
        output_of(&make.output().unwrap())
    };
    answer(r#"{"metric":{"why":"more events are damaged"},"value":[1,"3"]}"#);
    let worse = promote().unwrap_err();
    let reported = "eu: more events are damaged, so wave 2 stays as it is";
    assert_contains(&worse, reported);
    assert_eq!(world.versions(), ["0.2.0"; 4]);
    answer("");
    promote().unwrap();
    assert_eq!(world.versions()[2], "0.3.0");
    let asked = fs::read_to_string(world.0.path().join("curl.log")).unwrap();
    assert_contains(&asked, "http://eu.invalid:9090/api/v1/query");
}
