//! Tests what `tools/release.sh` makes of a version, and the workflows that publish it.

#![cfg(target_os = "linux")]

use std::{fs, path::Path, process::Command};

use serde_json::Value;
use zen_fabric::testing::provided;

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
#[ignore = "needs helm: make test-all"]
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
    let rendered = stdout_of(Command::new(helm).args(["template", "x"]).arg(chart));
    let mut words = messages.split_whitespace();
    let digest = words.find(|word| word.starts_with("sha256:")).unwrap();
    let image = format!("image: ghcr.io/owner/zen-fabric@{digest}\n");
    assert_contains(&rendered, &image);

    let packages = read(out.join(format!("zen-fabric-{version}.cdx.json")));
    let packages: Value = serde_json::from_str(&packages).unwrap();
    let mut packages = packages["components"].as_array().unwrap().iter();
    let tokio = packages.find(|package| package["name"] == "tokio").unwrap();
    assert_eq!(tokio["licenses"][0]["expression"], "MIT");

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
#[ignore = "needs actionlint: make test-all"]
fn workflows_are_valid() {
    let actionlint = provided::find("actionlint").unwrap();
    let workflows = fs::read_dir(root().join(".github/workflows")).unwrap();
    let workflows = workflows.map(|file| file.unwrap().path());
    // Without a file it looks for a git repository.
    stdout_of(Command::new(actionlint).args(workflows));
}
