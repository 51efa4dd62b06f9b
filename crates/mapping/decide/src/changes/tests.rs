use serde_json::{Value as Json, json};

use super::*;

fn expressions(texts: &[(&str, &str)]) -> ChangeExpressions {
    let texts = texts.iter().map(|&(name, text)| (name.into(), text.into()));
    ChangeExpressions::new(&texts.collect()).unwrap()
}

fn change(old: Json, new: Json) -> (String, Option<String>) {
    let expressions = expressions(&[("b", "body.b"), ("a", "body.?a"), ("c.*", "body.?c")]);
    let [(old, _), (new, error)] =
        [old, new].map(|it| expressions.values(it.to_string().as_bytes()));
    let text = expressions.describe(&old, &new);
    assert_eq!(text.is_empty(), old == new, "an event says what differs");
    (text, error)
}

fn change_of_pairs(old: Json, new: Json) -> (String, Option<String>) {
    change(json!({ "b": 1, "c": old }), json!({ "b": 1, "c": new }))
}

fn many_pairs(count: usize, value: &str) -> Json {
    (0..count).map(|it| json!([it, value])).collect()
}

#[test]
fn only_scalars_are_shown_each_in_one_line() {
    for (old, new, text) in [
        (json!({ "b": 2, "noise": 1 }), json!({ "b": 2 }), ""),
        (
            json!({ "b": 2 }),
            json!({ "a": "x\n\u{1b}y", "b": 3 }),
            "a: none → x  y; b: 2 → 3",
        ),
        (json!({ "b": "x" }), json!({ "b": "" }), "b: x → \"\""),
        (
            json!({ "b": ["secret"] }),
            json!({ "b": ["other"] }),
            "b: changed",
        ),
        (
            json!({ "b": { "x": 1, "y": 2 } }),
            json!({ "b": { "y": 2, "x": 1 } }),
            "",
        ),
    ] {
        assert_eq!(change(old, new), (text.to_owned(), None));
    }
}

#[test]
fn an_expression_that_fails_gives_none() {
    let (text, error) = change(json!({ "b": 2 }), json!({}));
    assert_eq!(text, "b: 2 → none");
    assert!(error.unwrap().starts_with("source.informer.onChangeOf.b: "));
}

#[test]
fn each_pair_is_compared_alone() {
    let old = json!([["web", "web:1"], ["proxy", "envoy:1"], ["env", ["secret"]]]);
    for (new, text) in [
        (
            json!([
                ["env", ["secret"]],
                ["proxy", "envoy:1"],
                ["web", "web:1"],
                ["x", null]
            ]),
            "",
        ),
        (
            json!([["web", "web:1"], ["proxy", "envoy:2"], ["env", ["other"]]]),
            "c[env]: changed; c[proxy]: envoy:1 → envoy:2",
        ),
        (
            json!([["web", "web:1"], ["ä\n", true], [7, ""]]),
            "c[7]: none → \"\"; c[env]: changed; c[proxy]: envoy:1 → none; c[ä ]: none → true",
        ),
        (
            json!(null),
            "c[env]: changed; c[proxy]: envoy:1 → none; c[web]: web:1 → none",
        ),
    ] {
        assert_eq!(change_of_pairs(old.clone(), new), (text.to_owned(), None));
    }
}

#[test]
fn no_change_hides_behind_a_repeated_or_long_key() {
    let twice = |first: u8, second: u8| json!([["k", first], ["k", second]]);
    for new in [twice(3, 2), twice(1, 3), twice(2, 1)] {
        assert_eq!(change_of_pairs(twice(1, 2), new).0, "c[k]: changed");
    }
    let long = |end: &str| json!([["k".repeat(70_000) + end, 1]]);
    let (text, _) = change_of_pairs(long("1"), long("2"));
    assert!(text.contains("1 → none") && text.len() < 200, "{text}");
}

#[test]
fn what_is_no_list_of_pairs_is_an_error_without_its_content() {
    for wrong in [
        json!("secret"),
        json!({ "key": "secret" }),
        json!(["secret"]),
        json!([["secret"]]),
        json!([["key", "secret", "secret"]]),
        json!([[["secret"], "secret"]]),
        json!([[null, "secret"]]),
    ] {
        let (text, error) = change_of_pairs(json!([]), wrong);
        let error = error.unwrap();
        assert!(error.starts_with("source.informer.onChangeOf.c.*: "));
        assert!(error.contains("[key, value] pairs") && !error.contains("secret"));
        assert_eq!(text, "");
    }
}

#[test]
fn too_many_pairs_are_compared_as_a_whole() {
    let many = |value| many_pairs(3_000, value);
    assert_eq!(change_of_pairs(many("x"), many("x")).0, "");
    for old in [many("y"), many_pairs(2, "x"), json!([])] {
        assert_eq!(change_of_pairs(old.clone(), many("x")).0, "c: changed");
        assert_eq!(change_of_pairs(many("x"), old).0, "c: changed");
    }
    let (values, error) = expressions(&[("c.*", "body")]).values(many("x").to_string().as_bytes());
    assert_eq!((values.bytes(), error), (16, None));
}

#[test]
fn many_changes_of_one_name_leave_room_for_the_next() {
    let expressions = expressions(&[("a.*", "body.a"), ("b", "body.b")]);
    let [old, new] = ["x", "y"].map(|value| {
        let object = json!({ "a": many_pairs(300, value), "b": value });
        expressions.values(object.to_string().as_bytes()).0
    });
    let text = expressions.describe(&old, &new);
    let further = 300 - text.matches("a[").count();
    assert!(text.ends_with(&format!("; a: {further} more; b: x → y")));
    assert!(text.len() < 2 * MAX_LISTED_BYTES);
}

#[test]
fn pairs_that_share_a_long_text_pay_for_it() {
    let expressions = expressions(&[("c.*", "lists.range(10000).map(it, [it, body])")]);
    let (_, error) = expressions.values(json!("x".repeat(100_000)).to_string().as_bytes());
    assert!(error.unwrap().contains("operations"));
}
