//! Tests the flags that say how long gateways keep removed histories and dead letters.

use super::{objects::objects, render};

/// Returns the gateways' arguments that begin with `flag`, with these values under `gateway`.
fn passed(flag: &str, values: &str) -> Vec<String> {
    let rendered = objects(&render(&[
        &format!("--set-json=gateway={{{values}}}"),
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
