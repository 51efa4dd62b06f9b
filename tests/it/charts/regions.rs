//! Tests the files in `deploy/regions/`: they render, and their scripts roll a version out to one group of regions
//! (wave) after another, and back.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf, process::Command};

use serde_json::Value;
use tempfile::TempDir;

use super::{
    charts, copy,
    objects::{lines, objects},
    output_of, render_only,
};
use crate::{
    common::{assert_contains, root, stdout_of},
    repository::read,
};

#[test]
#[ignore = "needs helm: make test-ignored"]
fn every_region_renders() {
    let folder = root().join("deploy/regions");
    for region in ["eu", "us"] {
        let own_file = format!("{region}.yaml");
        let values = ["fleet.yaml", &own_file].map(|name| folder.join(name));
        let rendered = render_only(&values);
        assert_contains(&rendered, &format!("--region={region}\n"));
        assert_contains(&rendered, "--cluster-name=production\n");
        for name in ["applicationset.yaml", "README.md"] {
            assert_contains(&read(folder.join(name)), &own_file);
        }
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn make_argo_cd_and_flux_install_the_production_set_up() {
    let world = World::new();
    let mut make = world.command("make");
    make.args(["--silent", "render", "R=eu"]);
    let helm = format!("{} --set=crds.enabled=false", charts().helm.display());
    let production = stdout_of(make.env("HELM", helm));
    for part in [
        "--store=",
        "--external-store=us=",
        "ZEN_RING",
        "kind: NetworkPolicy",
        "kind: HorizontalPodAutoscaler",
        "kind: PriorityClass",
    ] {
        assert_contains(&production, part);
    }
    assert!(!production.contains("kind: PodMonitor"));

    for (name, pointer, base) in [
        (
            "applicationset",
            "/spec/template/spec/source/helm/valueFiles",
            "charts/zen-fabric",
        ),
        ("flux", "/spec/chart/spec/valuesFiles", "."),
    ] {
        let text = read(format!("deploy/regions/{name}.yaml")).replace("{{ .region }}", "eu");
        let manifest = objects(&text).pop().unwrap();
        let files = manifest.pointer(pointer).unwrap().as_array().unwrap();
        // Flux reads the chart's defaults only if they are listed.
        let is_own = |file: &&Value| !file.as_str().unwrap().ends_with("/values.yaml");
        assert_eq!(files.iter().filter(is_own).count(), 2, "{name}");
        let path = |file: &Value| root().join(base).join(file.as_str().unwrap());
        let rendered = render_only(&Vec::from_iter(files.iter().map(path)));
        assert_eq!(lines(&rendered), lines(&production), "{name}");
    }
}

/// A copy of the repository's folder `deploy/regions`, and scripts that replace Helm and kubectl. They pretend that
/// the cores run the version in `eu.yaml`, and the gateways the image in the file `gateway`. The file `phase` has
/// the phase of the Pod `zen-fabric-check`, which checks a region after an upgrade.
struct World(TempDir);

impl World {
    fn new() -> Self {
        let world = Self(tempfile::tempdir().unwrap());
        copy(
            &root().join("deploy/regions"),
            &world.path("deploy/regions"),
        );
        copy(&root().join("charts"), &world.path("charts"));
        let phase = world.path("phase");
        fs::write(&phase, "Succeeded").unwrap();
        world.gateways_run("0.8.0");
        world.mock_program("helm", "echo '{}'");
        world.mock_program("curl", "cat \"$0.answer\"; echo \"$*\" >>\"$0.log\"");
        world.mock_program(
            "kubectl",
            &format!(
                "echo \"$*\" >>\"$0.log\"\ncase \"$*\" in *' get pod '*) cat {} ;; \
                    *' get secret '*) printf '%s\\n' '-----BEGIN CERTIFICATE-----' \"of $2\" ;; \
                    *component=core*) sed -n 's/.*tag: \"\\(.*\\)\" }} # core/a:\\1/p' eu.yaml ;; \
                    *component=gateway*) cat {} ;; *) cat >/dev/null ;; esac",
                phase.display(),
                world.path("gateway").display()
            ),
        );
        let commit = "git init --quiet && git add . && git commit --quiet --message=Begin";
        stdout_of(world.command("sh").args(["-c", commit]));
        world
    }

    fn gateways_run(&self, version: &str) {
        let image = format!("images.example.com/zen-fabric:{version}");
        fs::write(self.path("gateway"), image).unwrap();
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn mock_program(&self, name: &str, text: &str) {
        let path = self.path(name);
        fs::write(&path, format!("#!/usr/bin/env bash\n{text}\n")).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    }

    fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(self.path("deploy/regions"))
            .stdin(std::process::Stdio::null())
            .env("GIT_CONFIG_GLOBAL", "/dev/null")
            .env("HELM", self.path("helm"))
            .env("KUBECTL", self.path("kubectl"))
            .env("CURL", self.path("curl"))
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

    fn make(&self, line: &str) -> Result<String, String> {
        output_of(self.command("make").arg("--silent").args(line.split(' ')))
    }

    /// Returns the versions of the core and of the gateway in the file `eu.yaml`, and then those in `us.yaml`. Each
    /// region has such a file with its settings.
    fn versions(&self) -> Vec<String> {
        let tags = |region| {
            let text = read(self.path("deploy/regions").join(region));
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
#[ignore = "needs helm: make test-ignored"]
fn make_prints_objects_and_nothing_else() {
    let world = World::new();
    let mut make = world.command("make");
    make.args(["--silent", "render", "R=eu"]);
    let text = stdout_of(make.env("HELM", &charts().helm));
    let objects: Vec<Value> = serde_saphyr::from_multiple(&text).unwrap();
    for object in &objects {
        assert!(object["kind"].is_string(), "{text}");
    }
    let kind = |name| {
        objects
            .iter()
            .filter(|object| object["kind"] == name)
            .count()
    };
    assert_eq!(kind("CustomResourceDefinition"), 7);
    assert_eq!(kind("StatefulSet"), 1);
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn handover_introduces_regions() {
    let world = World::new();
    let folder = world.path("deploy/regions");
    let values = ["fleet.yaml", "us.yaml"].map(|name| folder.join(name));
    let own_values = "  service: { type: NodePort }\n";
    fs::write(&values[0], read(&values[0]) + own_values).unwrap();
    let [first, second] = [(); 2].map(|()| {
        world.make("handover").unwrap();
        read(&values[0])
    });
    assert_eq!(first, second);
    assert!(first.ends_with(own_values));
    let objects = objects(&render_only(&values));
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
fn handover_leaves_a_file_without_its_marks_alone() {
    let world = World::new();
    let file = world.path("deploy/regions/fleet.yaml");
    let text = read(&file).replace("# END of", "# End of");
    fs::write(&file, &text).unwrap();
    assert_contains(&world.make("handover").unwrap_err(), "needs the lines");
    assert_eq!(read(&file), text);
}

#[test]
fn values_that_no_region_reads_are_refused() {
    let world = World::new();
    let basic = world.make("apply R=eu SETUP=basic").unwrap_err();
    assert_contains(&basic, "move the values of SETUP");
    fs::write(world.path("deploy/regions/production.yaml"), "").unwrap();
    let leftover = world.make("apply R=eu").unwrap_err();
    assert_contains(&leftover, "move the values of production.yaml");
}

#[test]
fn version_is_promoted_and_rolled_back() {
    let world = World::new();
    let (old, new) = ("0.8.0", "0.9.0");
    world.make("promote WAVE=1 CORE=0.9.0").unwrap();
    assert_eq!(world.versions(), [new, old, old, old]);
    world.make("promote WAVE=1 GATEWAY=0.9.0").unwrap();
    assert_eq!(world.versions(), [new, new, old, old]);
    let early = world.make("promote WAVE=2 CORE=0.9.0").unwrap_err();
    assert_contains(&early, "eu.yaml wants 0.9.0");
    world.gateways_run(new);
    world.make("promote WAVE=2 CORE=0.9.0").unwrap();
    assert_eq!(world.versions(), [new, new, new, old]);
    // Only the second wave had somebody before it to ask.
    for call in read(world.path("kubectl.log")).lines() {
        assert!(call.starts_with("--context eu "), "{call}");
    }

    for expected in [[new, new, old, old], [new, old, old, old], [old; 4]] {
        world.make("rollback").unwrap();
        assert_eq!(world.versions(), expected);
    }
    assert_contains(&world.make("rollback").unwrap_err(), "no promotion");
}

#[test]
fn wave_waits_for_earlier_ones() {
    let world = World::new();
    let early = world.make("promote WAVE=1 GATEWAY=0.9.0").unwrap_err();
    assert_contains(&early, "cores come first");
    fs::write(world.path("phase"), "Failed").unwrap();
    let unhealthy = world.make("promote WAVE=2 CORE=0.9.0").unwrap_err();
    assert_contains(&unhealthy, "eu isn't healthy");
    assert_eq!(world.versions(), ["0.8.0"; 4]);
    let unnamed = world.make("render").unwrap_err();
    assert_contains(&unnamed, "make render R=eu");
}

#[test]
fn wave_waits_for_prometheus() {
    let world = World::new();
    let answer = |result: &str| {
        let text = format!(
            r#"{{"status":"success","data":{{"resultType":"vector","result":[{result}]}}}}"#
        );
        fs::write(world.path("curl.answer"), text).unwrap();
    };
    let promote = || {
        let mut make = world.command("make");
        make.env("PROMETHEUS", "http://$REGION.invalid:9090");
        output_of(make.args(["--silent", "promote", "WAVE=2", "CORE=0.9.0"]))
    };
    answer(r#"{"metric":{"why":"more events are damaged"},"value":[1,"3"]}"#);
    let worse = promote().unwrap_err();
    let reported = "eu: more events are damaged, so wave 2 stays as it is";
    assert_contains(&worse, reported);
    assert_eq!(world.versions(), ["0.8.0"; 4]);
    answer("");
    promote().unwrap();
    assert_eq!(world.versions()[2], "0.9.0");
    let asked = read(world.path("curl.log"));
    assert_contains(&asked, "http://eu.invalid:9090/api/v1/query");
}
