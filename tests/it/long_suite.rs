//! Checks the list that keeps tests out of CI, and the record which says that those have passed.

use std::{
    env, fs,
    process::{Command, Output},
};

use regex::Regex;
use tempfile::TempDir;

use crate::{
    common::{assert_contains, root, stdout_of},
    repository::{files, read},
};

/// Returns the lines of `tests/long.txt` of one kind, without that word.
fn listed(kind: &str) -> Vec<String> {
    let list = read("tests/long.txt");
    let lines = list.lines().filter_map(|line| line.split_once(' '));
    let lines = lines.filter(|(first, _)| *first == kind);
    lines.map(|(_, text)| text.to_owned()).collect()
}

/// A test of the product. It is read from the source, because its program may not be built.
struct TestFunction {
    /// The file's path and the function, joined by `::`. It ends with the name that Cargo prints.
    name: String,
    ignore_reason: Option<String>,
}

fn test_functions() -> Vec<TestFunction> {
    let test = Regex::new(r"#\[(?:tokio::)?test\b([^{]*?)fn (\w+)").unwrap();
    let ignore = Regex::new(r#"#\[ignore = "(.*)"\]"#).unwrap();
    let mut tests = Vec::new();
    for path in ["crates", "src", "tests"]
        .map(|it| files(it, "rs"))
        .concat()
    {
        let module = path.with_extension("").display().to_string();
        let source = read(&path);
        tests.extend(test.captures_iter(&source).map(|hit| TestFunction {
            name: format!("{}::{}", module.replace('/', "::"), &hit[2]),
            ignore_reason: ignore.captures(&hit[1]).map(|it| it[1].to_owned()),
        }));
    }
    tests
}

/// A renamed test would move back into CI, and a mistyped line would be skipped.
#[test]
fn every_line_of_the_list_selects_a_test() {
    let list = read("tests/long.txt");
    for line in list.lines().filter(|it| !it.is_empty()) {
        let kind = line.split(' ').next().unwrap();
        assert!(["#", "test", "package", "manual"].contains(&kind), "{line}");
    }
    let tests = test_functions();
    let mut unused = [listed("test"), listed("manual")].concat();
    unused.retain(|text| !tests.iter().any(|test| test.name.contains(text)));
    assert!(
        unused.is_empty(),
        "no test has these in its name: {unused:#?}"
    );
}

#[test]
fn ignored_tests_name_the_target_that_runs_them() {
    let (long, manual) = (listed("test"), listed("manual"));
    let mut count = 0;
    for TestFunction {
        name,
        ignore_reason,
    } in test_functions()
    {
        let Some(reason) = ignore_reason else {
            continue;
        };
        count += 1;
        let is_in = |texts: &[String]| texts.iter().any(|text| name.contains(text));
        if is_in(&manual) {
            assert!(!reason.contains("make test-"), "{name}: {reason}");
        } else {
            let target = if is_in(&long) { "long" } else { "ignored" };
            let ending = format!(": make test-{target}");
            assert!(reason.ends_with(&ending), "{name} should say {ending:?}");
        }
    }
    assert!(count > 100, "{count}");
}

const RECORD: &str = ".ci/long-run.txt";

/// A git checkout with `tools/long-run.sh`, one source file and one page.
struct Checkout(TempDir);

impl Checkout {
    fn new() -> Self {
        let checkout = Self(tempfile::tempdir().unwrap());
        for folder in [".ci", "src", "tools"] {
            fs::create_dir(checkout.0.path().join(folder)).unwrap();
        }
        // Written by `cp`: a script can't be run while a child of another test has inherited its open file.
        let scripts = ["tools/long-run.sh", "tools/phase.sh"].map(|it| root().join(it));
        stdout_of(
            Command::new("cp")
                .args(scripts)
                .arg(checkout.0.path().join("tools")),
        );
        checkout.succeed("git init && echo code >src/lib.rs && echo text >src/README.md");
        checkout
    }

    fn run(&self, script: &str) -> Output {
        let mut bash = Command::new("bash");
        bash.args(["-c", script]).current_dir(self.0.path());
        // This test itself may run with `T` or with seeds.
        bash.env_clear().env("PATH", env::var("PATH").unwrap());
        bash.output().unwrap()
    }

    #[track_caller]
    fn succeed(&self, script: &str) -> String {
        let output = self.run(script);
        assert!(output.status.success(), "{script}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    fn record_matches(&self) -> bool {
        !self
            .succeed("tools/long-run.sh compare")
            .contains("warning")
    }
}

#[test]
fn the_record_matches_until_the_code_changes() {
    let checkout = Checkout::new();
    assert!(!checkout.record_matches());
    for (change, keeps_match) in [
        ("git add .", true),
        ("echo more >>src/README.md", true),
        ("echo more >>src/lib.rs", false),
        ("echo new >src/untracked.rs", false),
        ("mv src/untracked.rs src/renamed.rs", false),
        ("rm src/lib.rs", false),
        ("git add .", true),
    ] {
        checkout.succeed("tools/long-run.sh record true");
        assert!(checkout.record_matches(), "before {change}");
        checkout.succeed(change);
        assert_eq!(checkout.record_matches(), keeps_match, "after {change}");
    }
}

#[test]
fn only_a_whole_pass_on_unchanged_code_is_recorded() {
    let checkout = Checkout::new();
    assert!(
        !checkout
            .run("tools/long-run.sh record false")
            .status
            .success()
    );
    for (script, why) in [
        ("T=kafka tools/long-run.sh record true", "has set T"),
        (
            "ZEN_STORE_SEEDS=1 tools/long-run.sh record true",
            "has set ZEN_STORE_SEEDS",
        ),
        (
            "tools/long-run.sh record touch src/new.rs",
            "the code has changed meanwhile",
        ),
        (
            "rm -rf .git; tools/long-run.sh record true",
            "git can't list the files",
        ),
    ] {
        assert_contains(&checkout.succeed(script), why);
    }
    assert!(!checkout.0.path().join(RECORD).exists());
    assert!(!checkout.record_matches());
}
