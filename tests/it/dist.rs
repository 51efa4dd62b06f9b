//! Tests what `tools/release.sh` makes of a version, and the workflows that publish it.

#![cfg(target_os = "linux")]

use std::{fs, path::Path, process::Command};

use serde_json::Value;
use zen_fabric::testing::provided;

use crate::common::{root, stdout_of};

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
    stdout_of(
        Command::new("sha256sum")
            .args(["--check", "SHA256SUMS"])
            .current_dir(out),
    );
    let version = env!("CARGO_PKG_VERSION");
    let size = |path: &Path| fs::metadata(path).map_or(0, |file| file.len());
    assert!(size(&out.join("CHANGES.md")) > 0);

    let chart = out.join(format!("zen-fabric-{version}.tgz"));
    let rendered = stdout_of(Command::new(helm).args(["template", "x"]).arg(chart));
    let digest = messages
        .split_whitespace()
        .find(|it| it.starts_with("sha256:"));
    let image = format!("image: ghcr.io/owner/zen-fabric@{}\n", digest.unwrap());
    assert!(rendered.contains(&image), "{image}: {rendered}");

    let packages = fs::read(out.join(format!("zen-fabric-{version}.cdx.json"))).unwrap();
    let packages: Value = serde_json::from_slice(&packages).unwrap();
    let mut packages = packages["components"].as_array().unwrap().iter();
    let tokio = packages.find(|it| it["name"] == "tokio").unwrap();
    assert_eq!(tokio["licenses"][0]["expression"], "MIT");

    for architecture in ["x86_64", "aarch64"] {
        let name = format!("zen-fabric-{version}-linux-{architecture}");
        stdout_of(
            Command::new("tar")
                .args(["-xzf", &format!("{name}.tar.gz")])
                .current_dir(out),
        );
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
    assert!(
        !output.status.success() && messages.contains("the tag is v9.9.9"),
        "{messages}"
    );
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
