//! Checks the list of `make test-fast`, which would otherwise skip a renamed test in silence.

use std::{env, process::Command};

use crate::{common::stdout_of, repository::read};

#[test]
fn every_selected_test_exists() {
    let listing = stdout_of(Command::new(env::current_exe().unwrap()).arg("--list"));
    let tests = Vec::from_iter(listing.lines().filter_map(|it| it.strip_suffix(": test")));
    let selection = read("tests/it/fast.txt");
    let mut missing = Vec::from_iter(selection.lines());
    missing.retain(|line| !line.is_empty() && !line.starts_with('#') && !tests.contains(line));
    assert!(missing.is_empty(), "this program lacks {missing:#?}");
}
