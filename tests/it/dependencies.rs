//! Checks the licences and versions of all Rust packages in the build, as Cargo lists them. `Cargo.lock` also has
//! packages that no enabled feature needs.

use std::{
    collections::{BTreeMap, BTreeSet},
    process::Command,
};

use crate::{
    common::{assert_contains, assert_matches},
    repository::read,
};

const LICENCES: &[&str] = &[
    "0BSD",
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "CC0-1.0",
    "ISC",
    "MIT",
    "MIT-0",
    "Unicode-3.0",
    "Unlicense",
    "Zlib",
];

/// Packages in the build with other licences than ours, which the file NOTICE must name.
const NOTICED: &[(&str, &str)] = &[("foca", "MPL-2.0"), ("webpki-roots", "CDLA-Permissive-2.0")];

/// Packages that must not be part of the build, each with the reason.
const BANNED: &[(&str, &str)] = &[
    ("ring", "aws-lc-rs is the one crypto provider"),
    ("openssl", "rustls is the one TLS stack"),
    ("openssl-sys", "rustls is the one TLS stack"),
    ("native-tls", "rustls is the one TLS stack"),
    (
        "kube-leader-election",
        "its patch lacks the resourceVersion",
    ),
];

/// The project's stack. Our own crates must depend on each of these directly.
const STACK: &[&str] = &[
    "axum",
    "governor",
    "hashring",
    "hmac",
    "jsonwebtoken",
    "kube",
    "opentelemetry",
    "prometheus",
    "prost",
    "rustls",
    "sha2",
    "tokio",
    "tonic",
    "tracing",
];

/// Rust packages that may occur in one version only, since crates exchange their types.
const SINGLE: &[&str] = &["k8s-openapi", "kube", "rustls", "prometheus"];

/// A Rust package of the build: name, version, licence, features, and the source if that isn't crates.io.
#[derive(Debug)]
struct Package<'a> {
    name: &'a str,
    version: &'a str,
    licence: &'a str,
    features: &'a str,
    source: &'a str,
}

fn parse_package(line: &str) -> Package<'_> {
    let mut parts = line.trim_end_matches(" (*)").split('|');
    let [id, licence, features] = [(); 3].map(|()| parts.next().unwrap());
    // A procedural macro is marked like a source.
    let mut words = id.splitn(3, ' ');
    let [name, version, source] = [(); 3].map(|()| words.next().unwrap_or_default());
    Package {
        name,
        version,
        licence,
        features,
        source: source.trim_start_matches("(proc-macro)").trim(),
    }
}

/// Returns whether the project accepts the licence in an SPDX expression: each part must offer an accepted choice.
/// Unknown expressions are refused.
fn is_allowed(expression: &str) -> bool {
    expression.split(" AND ").all(|part| {
        let part = part.replace(" OR ", "/");
        let mut choices = part.trim_matches(['(', ')']).split('/').map(str::trim);
        choices.any(|licence| LICENCES.contains(&licence))
    })
}

/// Returns the violations of the project's rules for dependencies in the output of `cargo tree`.
fn complaints(tree: &str) -> BTreeSet<String> {
    let mut complaints = BTreeSet::new();
    let mut versions = BTreeMap::<_, BTreeSet<_>>::new();
    // An empty line stands between the trees of two crates.
    let lines = tree.lines().filter(|line| !line.is_empty());
    for package in lines.map(parse_package) {
        let Package { name, licence, .. } = package;
        versions.entry(name).or_default().insert(package.version);
        if let Some((_, why)) = BANNED.iter().find(|(banned, _)| *banned == name) {
            complaints.insert(format!("{name} is built: {why}"));
        }
        let is_ours = package.source.starts_with("(/");
        if !is_ours && !package.source.is_empty() {
            complaints.insert(format!("{name} isn't from crates.io: {}", package.source));
        }
        if !is_ours && !is_allowed(licence) && !NOTICED.contains(&(name, licence)) {
            complaints.insert(format!("{name} has the licence {licence:?}"));
        }
        // Its own registry, and the text format only.
        let mut features = package.features.split(',');
        if name == "prometheus" && features.any(|feature| ["protobuf", "push"].contains(&feature)) {
            complaints.insert(format!("prometheus has the features {}", package.features));
        }
    }
    for name in SINGLE {
        if versions.get(name).is_some_and(|all| all.len() > 1) {
            complaints.insert(format!("{name} is built in {:?}", versions[name]));
        }
    }
    complaints
}

/// Returns the packages that Cargo builds, one in each line.
fn tree(arguments: &[&str]) -> String {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .args(["tree", "--locked", "--prefix=none", "--format={p}|{l}|{f}"])
        // Without a target, Cargo shows a crate once if macros use it too, with the dependencies of either use.
        .arg("--target=host-tuple")
        .args(arguments)
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .unwrap();
    let messages = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{messages}");
    String::from_utf8(output.stdout).unwrap()
}

/// A crate whose features differ is compiled again for the tests, with all that depend on it.
#[test]
fn run_and_test_share_features() {
    let run = tree(&["--features=testing", "--edges=normal,build"]);
    let test = ["--workspace", "--features=zen-fabric/testing"];
    let test = tree(&[&test[..], &["--edges=normal,build,dev"]].concat());
    let packages = |tree| str::lines(tree).map(|line| line.trim_end_matches(" (*)"));
    let shared: BTreeSet<&str> = packages(&test).collect();
    let again: BTreeSet<&str> = packages(&run)
        .filter(|line| !shared.contains(line))
        .collect();
    assert!(
        again.is_empty(),
        "add what they lack to the feature same-crates: {again:?}"
    );
}

/// No crate's tests can then lack a feature of `make run`, and the test above shows that they add none.
#[test]
fn test_one_has_the_features_of_run() {
    let run = tree(&["--features=testing", "--edges=normal,build"]);
    let one = tree(&["--package=zen-fabric-same-features", "--edges=normal,build"]);
    assert_eq!(one.split_once('\n').unwrap().1, run);
}

#[test]
fn what_is_built_keeps_the_policy() {
    let tree = tree(&["--workspace", "--all-features", "--edges=normal,build,dev"]);
    assert_contains(&tree, "\nfoca v");
    assert_eq!(complaints(&tree), BTreeSet::new());
}

#[test]
fn the_stack_stays_in_use() {
    let direct = tree(&[
        "--package=zen-fabric*",
        "--edges=normal",
        "--depth=1",
        "--no-dedupe",
    ]);
    for name in STACK {
        assert_contains(&direct, &format!("\n{name} v"));
    }
    // Our crates use it as `kube::runtime`.
    assert_contains(&tree(&["--edges=normal"]), "\nkube-runtime v");
    // Banned from the product. The scenario `electors` runs it against our Leases.
    assert_contains(&read("chaos/rival/Cargo.toml"), "\nkube-leader-election = ");
}

/// `.cargo/config.toml` sets a variable, which a later proptest might stop reading.
#[test]
fn property_tests_are_seeded() {
    use proptest::test_runner::{Config, RngSeed};
    assert_matches!(Config::default().rng_seed, RngSeed::Fixed(_));
}
