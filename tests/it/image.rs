//! Tests that registries and clusters can read the container image which `tools/image.sh` makes.

#![cfg(target_os = "linux")]

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use base::text::hex;
use regex::Regex;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::{
    common::{assert_contains, root, stdout_of},
    repository::read,
};

/// A program that every Linux system has, and that is packed into the container images in place of `zen-fabric`.
const PROGRAM: &str = "/usr/bin/env";

fn image_script() -> Command {
    let mut script = Command::new(root().join("tools/image.sh"));
    script.env("ZEN_FABRIC_BINARY", PROGRAM);
    script.env("GITHUB_REPOSITORY", "owner/zen-fabric");
    script.env_remove("ARCHITECTURES");
    script
}

fn digest(bytes: &[u8]) -> String {
    format!("sha256:{}", hex(&Sha256::digest(bytes)))
}

/// Returns the path of the blob in a container image to which a descriptor points, and checks its digest and size.
fn blob(image: &Path, descriptor: &Value) -> PathBuf {
    let name = descriptor["digest"].as_str().unwrap();
    let path = image.join("blobs").join(name.replace(':', "/"));
    let bytes = fs::read(&path).unwrap();
    assert_eq!(digest(&bytes), name);
    assert_eq!(descriptor["size"], bytes.len());
    path
}

#[test]
fn an_image_serves_both_architectures() {
    let dir = tempfile::tempdir().unwrap();
    let [archive, again] = ["image.tar", "again.tar"].map(|name| dir.path().join(name));
    stdout_of(image_script().arg(&archive));
    stdout_of(image_script().arg(&again));
    let is_same = fs::read(&archive).unwrap() == fs::read(again).unwrap();
    assert!(is_same, "equal files give equal bytes");
    let image = dir.path();
    let mut tar = Command::new("tar");
    stdout_of(tar.arg("-xf").arg(&archive).current_dir(image));

    let json_blob = |descriptor: &Value| -> Value {
        serde_json::from_str(&read(blob(image, descriptor))).unwrap()
    };
    let archived: Value = serde_json::from_str(&read(image.join("index.json"))).unwrap();
    let index = json_blob(&archived["manifests"][0]);
    for (manifest, architecture) in [(0, "amd64"), (1, "arm64")] {
        let descriptor = &index["manifests"][manifest];
        assert_eq!(descriptor["platform"]["architecture"], architecture);
        let manifest = json_blob(descriptor);
        let config = json_blob(&manifest["config"]);
        assert_eq!(config["architecture"], architecture);
        assert_eq!(config["config"]["User"], "65532:65532");
        let source = &config["config"]["Labels"]["org.opencontainers.image.source"];
        assert_eq!(source, "https://github.com/owner/zen-fabric");
        let layer = blob(image, &manifest["layers"][0]);
        let gzip = Command::new("gzip").arg("-dc").arg(&layer).output();
        let unpacked = gzip.unwrap().stdout;
        assert_eq!(config["rootfs"]["diff_ids"][0], digest(&unpacked));
        let files = stdout_of(Command::new("tar").arg("-tzf").arg(&layer));
        for file in [
            "./zen-fabric",
            "./usr/local/bin/zen-fabric",
            "./etc/ssl/certs/ca-certificates.crt",
            "./licenses/NOTICE",
            "./licenses/THIRD-PARTY-NOTICES",
        ] {
            assert!(files.lines().any(|line| line == file), "{file}: {files}");
        }
    }
}

#[test]
fn layer_has_the_libraries() {
    let dir = tempfile::tempdir().unwrap();
    stdout_of(image_script().arg("--root").arg(dir.path()));
    assert_contains(&stdout_of(Command::new("find").arg(dir.path())), "/libc.so");
}

#[test]
fn dockerfile_has_our_compiler() {
    let toolchain = read("rust-toolchain.toml");
    let version = toolchain.split('"').nth(1).unwrap();
    let dockerfile = read("Dockerfile");
    assert_contains(&dockerfile, &format!("FROM rust:{version}-slim-"));
    assert_contains(&dockerfile, &format!("RUSTUP_TOOLCHAIN={version}"));
}

/// Returns what a line of `.dockerignore` leaves out of a build. As in Docker, a pattern begins at the root, and covers
/// all that is below a folder. `**/` stands for any folders or none, and `*` and `?` stay within one name.
fn ignored_by(line: &str) -> Regex {
    assert!(!line.contains(['!', '[', '\\']), "can't interpret {line}");
    let pattern = regex::escape(line.trim_matches('/'))
        .replace(r"\*\*/", "(.*/)?")
        .replace(r"\*\*", ".*")
        .replace(r"\*", "[^/]*")
        .replace(r"\?", "[^/]");
    Regex::new(&format!("^{pattern}(/.*)?$")).unwrap()
}

/// Returns the files below a folder of the repository, relative to its root, without those that match `skipped`.
fn files_below(folder: &Path, skipped: &[Regex]) -> Vec<String> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(root().join(folder)).unwrap() {
        let entry = entry.unwrap();
        let path = folder.join(entry.file_name()).display().to_string();
        if skipped.iter().any(|pattern| pattern.is_match(&path)) {
            continue;
        }
        if entry.file_type().unwrap().is_dir() {
            paths.extend(files_below(Path::new(&path), skipped));
        } else {
            paths.push(path);
        }
    }
    paths
}

fn patterns(file: &str) -> Vec<Regex> {
    let text = read(file);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.map(ignored_by).collect()
}

/// The build also compiles in manifests, pages and scripts, so this covers all files, and not only Rust.
#[test]
fn dockerfile_gets_every_file_of_the_repository() {
    assert!(ignored_by("**/target").is_match("crates/a/src/target/url.rs"));
    assert!(!ignored_by("/target").is_match("crates/a/src/target/url.rs"));

    let untracked = [patterns(".gitignore"), vec![ignored_by("/.git")]].concat();
    let files = files_below(Path::new(""), &untracked);
    assert!(files.contains(&"src/lib.rs".to_owned()));
    for pattern in patterns(".dockerignore") {
        let lost = Vec::from_iter(files.iter().filter(|path| pattern.is_match(path)));
        assert!(lost.is_empty(), ".dockerignore hides {lost:#?}");
    }
}
