use proptest::prelude::*;

use super::*;
use cel::{Budget, to_json};

fn json(content_type: &str, body: &[u8]) -> serde_json::Value {
    let value = parse(content_type, body).unwrap();
    let mut budget = Budget::for_output();
    to_json(&value, &mut budget).unwrap()
}

#[test]
fn json_is_read_by_type_and_suffix() {
    for content_type in [
        "application/json",
        "Application/JSON; charset=utf-8",
        "application/cloudevents+json",
        "text/json",
    ] {
        assert_eq!(
            json(content_type, b"{\"a\":[1,2.5]}"),
            serde_json::json!({"a": [1, 2.5]})
        );
    }
    assert_eq!(json("text/plain", b"{}"), "{}");
    assert_eq!(json("", b"x\xff"), "x\u{fffd}");
}

#[test]
fn large_integers_stay_exact() {
    assert_eq!(
        json(
            "application/json",
            b"[9223372036854775807,18446744073709551615,-1,1.0]"
        )
        .to_string(),
        "[9223372036854775807,18446744073709551615,-1,1.0]"
    );
}

#[test]
fn form_joins_repeated_names() {
    assert_eq!(
        json(
            "application/x-www-form-urlencoded",
            b"a=1&b=%C3%BC+x&a=2&c&%zz=%4"
        ),
        serde_json::json!({"a": "1, 2", "b": "\u{fc} x", "c": "", "%zz": "%4"})
    );
}

#[test]
fn nesting_is_limited_to_64_levels() {
    let nested = |depth: usize| format!("{}1{}", "[".repeat(depth), "]".repeat(depth));
    assert!(parse("application/json", nested(64).as_bytes()).is_ok());
    let error = parse("application/json", nested(65).as_bytes()).unwrap_err();
    assert!(error.to_string().contains("within each other"), "{error}");
    assert!(check("application/json", nested(100_000).as_bytes()).is_err());
}

#[test]
fn invalid_json_is_refused() {
    for body in [&b""[..], b"{", b"{}x", b"\xff", b"nul", b"[,]", b"{'a':1}"] {
        assert!(parse("application/json", body).is_err(), "{body:?}");
        assert!(check("application/json", body).is_err(), "{body:?}");
    }
}

#[test]
fn lenient_json_is_read() {
    for (body, read) in [
        (&b"\xef\xbb\xbf[1]"[..], serde_json::json!([1])),
        (b"\xff\xfe[\x001\0]\0", serde_json::json!([1])),
        (b"[\"\\ud800\"]", serde_json::json!(["\u{fffd}"])),
        (b"{\"a\":1,}{}", serde_json::json!([{ "a": 1 }, {}])),
        (
            b"[\"a\nb\", 1e999]\0",
            serde_json::json!(["a\nb", "Infinity"]),
        ),
    ] {
        assert_eq!(json("application/json", body), read, "{body:?}");
        assert!(check("application/json", body).is_ok(), "{body:?}");
    }
    let latin = json("application/json; charset=iso-8859-1", b"[\"\xfc\"]");
    assert_eq!(latin, serde_json::json!(["\u{fc}"]));
}

#[test]
fn json_that_is_malformed_in_its_charset_is_refused() {
    let refusal = |content_type, body: &[u8]| check(content_type, body).unwrap_err().to_string();
    let undeclared = refusal("application/json", b"[\"\xfc\"]");
    assert!(
        undeclared.contains("not UTF-8 from byte 2 on"),
        "{undeclared}"
    );
    let declared = refusal("application/json; charset=utf-16", b"[\0]");
    assert!(declared.contains("not valid UTF-16LE"), "{declared}");
}

#[test]
fn wrapped_form_is_its_object() {
    let form = "application/x-www-form-urlencoded; charset=utf-8";
    assert_eq!(
        json(form, b"payload=%7B%22a%22%3A%5B1%5D%7D"),
        serde_json::json!({ "a": [1], "payload": "{\"a\":[1]}" })
    );
    for (plain, read) in [
        (&b"payload=x"[..], serde_json::json!({ "payload": "x" })),
        (b"payload=%5B1%5D", serde_json::json!({ "payload": "[1]" })),
        (
            b"payload=%7B%7D&b=1",
            serde_json::json!({ "payload": "{}", "b": "1" }),
        ),
        (b"other=%7B%7D", serde_json::json!({ "other": "{}" })),
    ] {
        assert_eq!(json(form, plain), read);
    }
}

#[test]
fn too_many_values_are_refused() {
    let many = format!("[{}0]", "0,".repeat(VALUES));
    assert!(check("application/json", many.as_bytes()).is_err());
    let form = "a=1&".repeat(FIELDS);
    assert!(parse("application/x-www-form-urlencoded", form.as_bytes()).is_ok());
    let form = "a=1&".repeat(FIELDS + 1);
    assert_eq!(
        parse("application/x-www-form-urlencoded", form.as_bytes()).unwrap_err(),
        BodyError::TooManyFields
    );
}

const TYPES: [&str; 3] = [
    "application/json",
    "application/x-www-form-urlencoded",
    "text/plain",
];

/// Generates texts that are nearly JSON: parts of JSON documents in any order.
fn nearly_json() -> impl Strategy<Value = String> {
    let parts = prop::sample::select(vec![
        "{",
        "}",
        "[",
        "]",
        ",",
        ":",
        "\"a\"",
        "\"\\u00e9\"",
        "\"\\ud83d\\ude00\"",
        "\"\\ud800\"",
        "1",
        "-0",
        "1.5e3",
        "1e999",
        "18446744073709551616",
        "null",
        "true",
        "fals",
        " ",
        "\n",
        "\\",
        "\"",
        "\u{0}",
        "\u{fc}",
    ]);
    prop::collection::vec(parts, 0..24).prop_map(|parts| parts.concat())
}

proptest! {
    #[test]
    fn check_and_parse_agree(
        body in prop_oneof![
            nearly_json().prop_map(String::into_bytes),
            prop::collection::vec(any::<u8>(), 0..64),
        ],
        content_type in prop::sample::select(TYPES.to_vec()),
    ) {
        prop_assert_eq!(parse(content_type, &body).err(), check(content_type, &body).err());
    }

    #[test]
    fn parse_agrees_with_serde_json(body in nearly_json()) {
        if let Ok(theirs) = serde_json::from_str::<serde_json::Value>(&body) {
            let ours = parse("application/json", body.as_bytes()).unwrap();
            prop_assert_eq!(to_json(&ours, &mut Budget::for_output()).unwrap(), theirs);
        }
    }
}
