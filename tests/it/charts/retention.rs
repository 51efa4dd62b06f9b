//! Tests the flags that say how long gateways keep removed histories and dead letters.

use super::{objects::objects, render};

/// Returns the gateways' arguments that begin with `flag`, with these values under `gateway`.
fn passed(flag: &str, values: &str) -> Vec<String> {
    let rendered = objects(&render(&[
        &format!("--set-json=gateway={{{values}}}"),
        "--set=gateway.persistence.onlyCopy=true",
        "--show-only=templates/gateway/statefulset.yaml",
    ]));
    let container = &rendered[0]["spec"]["template"]["spec"]["containers"][0];
    let mut arguments: Vec<String> = serde_json::from_value(container["args"].clone()).unwrap();
    arguments.retain(|argument| argument.starts_with(flag));
    arguments
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn removed_histories_stay_unless_the_user_says_otherwise() {
    let (keep, erase) = ("--keep-removed-history", "--keep-removed-history=false");
    for (values, expected) in [
        ("", &[keep][..]),
        (r#""keepRemovedHistory":null"#, &[keep]),
        (r#""keepRemovedHistory":false"#, &[erase]),
        (r#""extraArgs":["--keep-removed-history"]"#, &[keep]),
        (r#""extraArgs":["--keep-removed-history=false"]"#, &[erase]),
        (
            r#""extraEnv":[{"name":"ZEN_FABRIC_KEEP_REMOVED_HISTORY","value":"false"}]"#,
            &[],
        ),
    ] {
        assert_eq!(passed(keep, values), expected, "{values}");
    }
}

#[test]
#[ignore = "needs helm: make test-ignored"]
fn dead_letters_have_only_the_age_that_the_user_has_chosen() {
    let (never, week) = ("--journal-letter-age=3650d", "--journal-letter-age=7d");
    let flag = "--journal-letter-age";
    for (values, expected) in [
        ("", &[never][..]),
        (r#""deadLetterAge":"never""#, &[never]),
        (r#""deadLetterAge":"7d""#, &[week]),
        (r#""purgeWithin":"1h","deadLetterAge":"never""#, &[never]),
        (r#""purgeWithin":"1h","deadLetterAge":"7d""#, &[week]),
        (
            r#""purgeWithin":"1h","extraArgs":["--journal-letter-age=7d"]"#,
            &[week],
        ),
        (
            r#""deadLetterAge":"never","extraArgs":["--journal-letter-age=7d"]"#,
            &[week],
        ),
        (r#""extraArgs":["--journal-letter-bytes=1GiB"]"#, &[never]),
        (
            r#""extraEnv":[{"name":"ZEN_FABRIC_JOURNAL_LETTER_AGE","value":"7d"}]"#,
            &[],
        ),
    ] {
        assert_eq!(passed(flag, values), expected, "{values}");
    }
}
