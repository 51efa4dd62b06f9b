//! Tests that registries and clusters can read the container image which `tools/image.sh` makes.

#![cfg(target_os = "linux")]

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::common::root;

/// A program that every Linux system has, and that is packed into the container images in place of `zen-fabric`.
const PROGRAM: &str = "/usr/bin/env";

fn run(command: &mut Command) -> Vec<u8> {
    let output = command.stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success(), "{command:?}");
    output.stdout
}

fn digest(bytes: &[u8]) -> String {
    let hex = Sha256::digest(bytes)
        .iter()
        .fold(String::new(), |hex, byte| format!("{hex}{byte:02x}"));
    format!("sha256:{hex}")
}

/// Returns path and content of the blob in a container image to which a descriptor points.
fn blob(image: &Path, descriptor: &Value) -> (PathBuf, Vec<u8>) {
    let name = descriptor["digest"].as_str().unwrap();
    let path = image.join("blobs").join(name.replace(':', "/"));
    let bytes = fs::read(&path).unwrap();
    assert_eq!(digest(&bytes), name);
    assert_eq!(descriptor["size"], bytes.len());
    (path, bytes)
}

#[test]
fn an_image_serves_both_architectures() {
    let dir = tempfile::tempdir().unwrap();
    let make = |name: &str| {
        let archive = dir.path().join(name);
        let mut script = Command::new(root().join("tools/image.sh"));
        run(script
            .arg(&archive)
            .env("ZEN_FABRIC_BINARY", PROGRAM)
            .env_remove("ARCHITECTURES"));
        archive
    };
    let archive = make("image.tar");
    assert!(
        fs::read(&archive).unwrap() == fs::read(make("again.tar")).unwrap(),
        "equal files give equal bytes"
    );
    let image = dir.path().join("image");
    fs::create_dir(&image).unwrap();
    run(Command::new("tar")
        .arg("-xf")
        .arg(&archive)
        .arg("-C")
        .arg(&image));

    let read = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap();
    let archived = read(&fs::read(image.join("index.json")).unwrap());
    let index = read(&blob(&image, &archived["manifests"][0]).1);
    for (manifest, architecture) in [(0, "amd64"), (1, "arm64")] {
        let descriptor = &index["manifests"][manifest];
        assert_eq!(descriptor["platform"]["architecture"], architecture);
        let manifest = read(&blob(&image, descriptor).1);
        let config = read(&blob(&image, &manifest["config"]).1);
        assert_eq!(config["architecture"], architecture);
        assert_eq!(config["config"]["User"], "65532:65532");
        let (layer, _) = blob(&image, &manifest["layers"][0]);
        let unpacked = run(Command::new("gzip")
            .arg("-dc")
            .stdin(fs::File::open(&layer).unwrap()));
        assert_eq!(config["rootfs"]["diff_ids"][0], digest(&unpacked));
        let files = run(Command::new("tar").arg("-tzf").arg(&layer));
        let files = String::from_utf8(files).unwrap();
        for file in [
            "./zen-fabric",
            "./usr/local/bin/zen-fabric",
            "./etc/ssl/certs/ca-certificates.crt",
            "./licenses/NOTICE",
        ] {
            assert!(files.lines().any(|line| line == file), "{file}: {files}");
        }
    }
}

#[test]
fn layer_has_the_libraries() {
    let dir = tempfile::tempdir().unwrap();
    let mut script = Command::new(root().join("tools/image.sh"));
    run(script
        .arg("--root")
        .arg(dir.path())
        .env("ZEN_FABRIC_BINARY", PROGRAM));
    let files = run(Command::new("find").arg(dir.path()));
    let files = String::from_utf8(files).unwrap();
    assert!(files.contains("/libc.so"), "{files}");
}

#[test]
fn dockerfile_has_our_compiler() {
    let read = |name: &str| fs::read_to_string(root().join(name)).unwrap();
    let toolchain = read("rust-toolchain.toml");
    let version = toolchain.split('"').nth(1).unwrap();
    let dockerfile = read("Dockerfile");
    for line in [
        format!("FROM rust:{version}-slim-"),
        format!("RUSTUP_TOOLCHAIN={version}"),
    ] {
        assert!(
            dockerfile.contains(&line),
            "{line} is missing: {dockerfile}"
        );
    }
}
