//! Tests what `tools/release.sh` makes of a version, and the workflows that publish it.

#![cfg(target_os = "linux")]

use std::{env, fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

use base::testing::provided;
use serde_json::Value;

use crate::{
    common::{assert_contains, root, stdout_of},
    repository::read,
};

/// Creates the command that makes a release of a small program, which prints its arguments.
fn release() -> Command {
    let mut command = Command::new(root().join("tools/release.sh"));
    command
        .arg("ghcr.io/Owner")
        .env("ZEN_FABRIC_BINARY", "/bin/echo")
        .env_remove("ARCHITECTURES")
        .env_remove("TAG");
    command
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn release_is_complete() {
    let helm = provided::find("helm").unwrap();
    let dir = tempfile::tempdir().unwrap();
    let out = dir.path();
    let messages = stdout_of(release().arg(out));
    let run = |program: &str, arguments: [&str; 2]| {
        stdout_of(Command::new(program).args(arguments).current_dir(out))
    };
    run("sha256sum", ["--check", "SHA256SUMS"]);
    let version = env!("CARGO_PKG_VERSION");
    let size = |path: &Path| fs::metadata(path).map_or(0, |file| file.len());
    assert!(size(&out.join("CHANGES.md")) > 0);

    let chart = out.join(format!("zen-fabric-{version}.tgz"));
    let render = |chart: &Path, values: &[&str]| {
        let mut command = Command::new(&helm);
        let store = "--set=gateway.store.url=s3://zen/eu,gateway.store.keySecret=key";
        stdout_of(
            command
                .args(["template", "x", store])
                .arg(chart)
                .args(values),
        )
    };
    let mut words = messages.split_whitespace();
    let digest = words.find(|word| word.starts_with("sha256:")).unwrap();
    let image = format!("image: ghcr.io/owner/zen-fabric@{digest}\n");
    assert_contains(&render(&chart, &[]), &image);
    // The digest is that of the published image, and of no other.
    for (value, image) in [
        ("tag=mine", "ghcr.io/owner/zen-fabric:mine".to_owned()),
        ("repository=mine", format!("mine:{version}")),
    ] {
        let rendered = render(&chart, &[&format!("--set=image.{value}")]);
        assert_contains(&rendered, &format!("image: {image}\n"));
        assert!(!rendered.contains(digest), "{value}");
    }

    let packages = read(out.join(format!("zen-fabric-{version}.cdx.json")));
    let packages: Value = serde_json::from_str(&packages).unwrap();
    let packages = packages["components"].as_array().unwrap();
    let tokio = packages.iter().find(|package| package["name"] == "tokio");
    assert_eq!(tokio.unwrap()["licenses"][0]["expression"], "MIT");

    for architecture in ["x86_64", "aarch64"] {
        let name = format!("zen-fabric-{version}-linux-{architecture}");
        run("tar", ["-xzf", &format!("{name}.tar.gz")]);
        let unpacked = out.join(name);
        let shown = stdout_of(Command::new(unpacked.join("zen-fabric")).arg("runs"));
        assert_eq!(shown, "runs\n");
        for file in [
            "LICENSE",
            "charts/zen-fabric/charts/zen-fabric-crds/Chart.yaml",
            "completions/zen-fabric.bash",
            "crds/zen.watcher.io_ingestors.yaml",
            "deploy/rbac/secrets.yaml",
            "examples/quickstart.yaml",
        ] {
            assert!(size(&unpacked.join(file)) > 0, "{file}");
        }
        let chart = unpacked.join("charts/zen-fabric");
        assert_contains(&render(&chart, &[]), &image);
        let fleet = unpacked.join("deploy/regions/fleet.yaml");
        let fleet = format!("--values={}", fleet.display());
        assert_contains(&render(&chart, &[&fleet]), &image);

        let notices = read(unpacked.join("THIRD-PARTY-NOTICES"));
        assert_contains(&notices, "Tokio Contributors");
        for package in packages {
            let [name, version] = ["name", "version"].map(|field| package[field].as_str().unwrap());
            assert_contains(&notices, &format!("\n==== {name} {version} "));
        }
    }
}

/// Prepares a copy of one of the repository's scripts in `dir`, where `programs` only record how they were called. A
/// call that begins with the words of `failing` fails.
fn with_recorders(dir: &Path, script: &[&str], programs: &[&str], failing: &str) -> Command {
    let write = |name: &str, text: &str| {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
    };
    for file in [
        script[0],
        "tools/long-run.sh",
        "tools/phase.sh",
        "tools/test-times.sh",
        "charts/zen-fabric/Chart.yaml",
    ] {
        write(file, &read(file));
    }
    write("tools/provide.sh", "#!/bin/sh\necho helm helm\n");
    let record = r#"call="${0##*/} $*"; echo "$call" >>"$CALLS"; [[ "$call " != "$FAILING "* ]]"#;
    for program in programs {
        write(
            &format!("bin/{program}"),
            &format!("#!/bin/bash\n{record}\n"),
        );
    }
    let path = format!("{}/bin:{}", dir.display(), env::var("PATH").unwrap());
    let mut command = Command::new("bash");
    command.args(script).current_dir(dir).env("PATH", path);
    command.env("CALLS", dir.join("calls"));
    command.env("FAILING", failing).env("TAG", "v1");
    command
}

/// Runs such a script, which must succeed, and returns the calls in their order.
fn calls_of(dir: &Path, script: &[&str], programs: &[&str], failing: &str) -> String {
    stdout_of(&mut with_recorders(dir, script, programs, failing));
    read(dir.join("calls"))
}

/// rustup installs a missing toolchain when it is first used, and fails if two commands do so at once.
#[test]
fn ci_installs_rust_before_parallel_jobs() {
    let dir = tempfile::tempdir().unwrap();
    let programs = ["apt-get", "cargo", "make", "sudo"];
    let calls = calls_of(dir.path(), &[".ci/run"], &programs, "nothing");
    let (before, _) = calls.split_once("make ").unwrap();
    assert_contains(before, "cargo --version");
}

#[test]
fn ci_fails_with_any_phase() {
    for failing in [
        "make -j2 tools",
        "make test-programs",
        "make check",
        "make test",
        "make test-ignored",
    ] {
        let dir = tempfile::tempdir().unwrap();
        let programs = ["apt-get", "cargo", "make", "sudo"];
        let output = with_recorders(dir.path(), &[".ci/run"], &programs, failing)
            .output()
            .unwrap();
        assert!(!output.status.success(), "{failing}");
        assert_contains(&String::from_utf8_lossy(&output.stdout), "s of CPU, FAILED");
    }
}

/// A pull request must not fail because somebody else hasn't run the long suite.
#[test]
fn ci_only_warns_without_a_record_of_the_long_suite() {
    let dir = tempfile::tempdir().unwrap();
    stdout_of(Command::new("git").arg("init").arg(dir.path()));
    let programs = ["apt-get", "cargo", "make", "sudo"];
    let mut ci = with_recorders(dir.path(), &[".ci/run"], &programs, "nothing");
    assert_contains(
        &stdout_of(&mut ci),
        "warning: 'make test-long' hasn't passed",
    );
}

#[test]
fn files_reach_a_new_or_an_existing_release() {
    for (failing, expected) in [
        ("gh release view", "gh release create v1"),
        ("nothing", "gh release upload v1"),
    ] {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("target/publish")).unwrap();
        fs::write(dir.path().join("target/publish/SHA256SUMS"), "").unwrap();
        let script = ["tools/publish.sh", "registry.example.com/owner"];
        let programs = ["gh", "helm", "sha256sum", "skopeo"];
        let calls = calls_of(dir.path(), &script, &programs, failing);
        let last = calls.lines().last().unwrap();
        assert_contains(last, expected);
        assert_contains(last, " SHA256SUMS");
    }
}

#[test]
fn release_refuses_other_tag() {
    let output = release().env("TAG", "v9.9.9").output().unwrap();
    let messages = String::from_utf8(output.stderr).unwrap();
    assert!(!output.status.success());
    assert_contains(&messages, "the tag is v9.9.9");
}

#[test]
#[ignore = "needs actionlint: make test-ignored"]
fn workflows_are_valid() {
    let actionlint = provided::find("actionlint").unwrap();
    let workflows = fs::read_dir(root().join(".github/workflows")).unwrap();
    let workflows = workflows.map(|file| file.unwrap().path());
    // Without a file it looks for a git repository.
    stdout_of(Command::new(actionlint).args(workflows));
}
