//! A rollback changes only the image, so the chart may pass flags that the older program refuses.

use std::collections::BTreeSet;

use super::render_files;
use crate::{
    common::root,
    repository::{files, read},
};

/// Returns the flags of the program in the chart's arguments and in a text, without `--`.
fn flags<'a>(words: impl Iterator<Item = &'a str>) -> BTreeSet<String> {
    let flags = words.filter_map(|word| word.trim_start_matches(['"', '`']).strip_prefix("--"));
    let name = |flag: &str| {
        flag.chars()
            .take_while(|it| it.is_ascii_lowercase() || *it == '-')
            .collect()
    };
    flags.map(name).collect()
}

fn rendered_flags(values: &[std::path::PathBuf]) -> BTreeSet<String> {
    let rendered = render_files(values);
    flags(
        rendered
            .lines()
            .filter_map(|line| line.trim().strip_prefix("- ")),
    )
}

#[test]
#[ignore = "needs Helm: make test-ignored"]
fn the_step_for_a_rollback_names_each_flag_that_older_programs_lack() {
    let known = flags(read("tests/data/released/flags-066fefcf.txt").split_whitespace());
    let of_defaults = rendered_flags(&[root().join("charts/zen-fabric/values.yaml")]);
    assert!(
        of_defaults.len() > 10 && of_defaults.is_subset(&known),
        "{of_defaults:?}"
    );
    let changelog = read("CHANGELOG.md");
    let steps = changelog
        .split("\n##")
        .filter(|it| it.starts_with("# Roll back to "));
    let named = flags(steps.flat_map(|it| it.split([' ', '('])));
    for case in files("tests/it/charts/cases", "yaml") {
        for flag in rendered_flags(&[root().join(&case)]).difference(&known) {
            assert!(named.contains(flag), "{case:?} passes --{flag}");
        }
    }
}
