//! Tests the effects of a `CustomResourceDefinition`'s schema: defaults, removal of unknown fields, validation, CEL
//! rules.

use serde_json::{Value, json};

use crate::bench::{Bench, UNCHECKED, config_map, small_widget, widget};

/// The API server fills in the default values of a custom resource's schema, also within list items, but not where
/// the parent object is absent.
pub(crate) async fn fills_in_defaults(t: &Bench) {
    let spec = json!({ "size": 1, "parts": [{ "name": "p" }, { "name": "q", "count": 3 }] });
    let made = t.create("a", spec).await.created();
    assert_eq!(
        made["spec"],
        json!({
            "size": 1, "color": "blue",
            "parts": [{ "name": "p", "count": 1 }, { "name": "q", "count": 3 }],
        })
    );
    let bare = t.make("b", 1).await;
    assert_eq!(bare["spec"], json!({ "size": 1, "color": "blue" }));
}

/// A field that is null gets the schema's default value if there is one, stays if null is allowed, and is removed
/// otherwise.
pub(crate) async fn nulls(t: &Bench) {
    let spec = json!({ "size": 1, "color": null, "remark": null, "note": null });
    let made = t.create("a", spec).await.created();
    assert_eq!(
        made["spec"],
        json!({ "size": 1, "color": "blue", "remark": null })
    );
}

/// The API server removes fields that the schema of a custom resource doesn't know, and warns the client.
pub(crate) async fn prunes_unknown_fields_with_a_warning(t: &Bench) {
    let spec = json!({ "size": 1, "bogus": 1, "parts": [{ "name": "p", "wrong": true }] });
    let answer = t.create("a", spec).await;
    let mut warnings = answer.warnings();
    warnings.sort();
    assert_eq!(
        warnings,
        [
            "299 - \"unknown field \\\"spec.bogus\\\"\"",
            "299 - \"unknown field \\\"spec.parts[0].wrong\\\"\""
        ]
    );
    let made = answer.created();
    assert_eq!(
        made["spec"],
        json!({ "size": 1, "color": "blue", "parts": [{ "name": "p", "count": 1 }] })
    );
}

/// With `fieldValidation=Ignore`, the API server doesn't warn the client of unknown fields.
pub(crate) async fn prunes_in_silence_when_asked(t: &Bench) {
    let path = format!("{}?fieldValidation=Ignore", t.widgets());
    let answer = t
        .post(&path, &widget("a", json!({ "size": 1, "bogus": 1 })))
        .await;
    assert_eq!(answer.warnings(), Vec::<String>::new());
    assert_eq!(answer.created()["spec"].get("bogus"), None);
}

/// With `fieldValidation=Strict`, an object with unknown fields is refused, and the message names each of them.
pub(crate) async fn strict_refuses_unknown_fields(t: &Bench) {
    let path = format!("{}?fieldValidation=Strict", t.widgets());
    let body = widget("a", json!({ "size": 1, "bogus": 1, "other": {} }));
    t.post(&path, &body)
    .await
    .refused(400, "BadRequest")
    .saying(
        "Widget in version \"v1\" cannot be handled as a Widget: strict decoding error: unknown \
         field \"spec.bogus\", unknown field \"spec.other\"",
    );
    t.get(&t.widget("a")).await.refused(404, "NotFound");
}

/// With `fieldValidation=Strict`, the API server also finds unknown fields beside `spec` and in the metadata.
pub(crate) async fn strict_looks_everywhere(t: &Bench) {
    let path = format!("{}?fieldValidation=Strict", t.widgets());
    let mut body = small_widget("a");
    body["extra"] = 1.into();
    t.post(&path, &body)
        .await
        .bad_request("unknown field \"extra\"");
    let mut body = small_widget("a");
    body["metadata"]["nickname"] = "b".into();
    t.post(&path, &body)
        .await
        .bad_request("unknown field \"metadata.nickname\"");
}

/// With `fieldValidation=Strict`, an object is also refused if a field occurs twice.
pub(crate) async fn strict_refuses_duplicate_fields(t: &Bench) {
    let path = format!("{}?fieldValidation=Strict", t.widgets());
    let body = r#"{"apiVersion":"conformance.test/v1","kind":"Widget","metadata":{"name":"a"},
        "spec":{"size":1,"size":2}}"#;
    t.send_as(http::Method::POST, &path, "application/json", body)
        .await
        .bad_request("duplicate field \"spec.size\"");
}

/// `fieldValidation=Strict` also applies to updates and to the fields of a patch.
pub(crate) async fn strict_holds_for_updates_and_patches(t: &Bench) {
    let mut object = t.make("a", 1).await;
    let path = format!("{}?fieldValidation=Strict", t.widget("a"));
    let patch = json!({ "spec": { "bogus": 1 } });
    t.merge(&path, &patch)
        .await
        .invalid("strict decoding error: unknown field \"spec.bogus\"");
    object["spec"]["bogus"] = 1.into();
    t.put(&path, &object)
        .await
        .bad_request("unknown field \"spec.bogus\"");
}

/// A value of `fieldValidation` other than `Ignore`, `Warn` and `Strict` is refused.
pub(crate) async fn unknown_field_validation_is_refused(t: &Bench) {
    let path = format!("{}?fieldValidation=Maybe", t.widgets());
    t.post(&path, &small_widget("a"))
        .await
        .invalid("fieldValidation: Unsupported value: \"Maybe\"");
}

/// `fieldValidation=Strict` also applies to core kinds, such as ConfigMap.
pub(crate) async fn strict_holds_for_core_kinds(t: &Bench) {
    let path = format!("{}?fieldValidation=Strict", t.core("configmaps"));
    let mut body = config_map("a");
    body["dta"] = json!({});
    t.post(&path, &body)
        .await
        .bad_request("strict decoding error: unknown field \"dta\"");
}

/// Where the schema allows any fields, the API server keeps everything, including nulls.
pub(crate) async fn keeps_what_is_free_form(t: &Bench) {
    let free = json!({
        "a": null, "b": [1, "x", { "c": 1.5 }], "big": 9_007_199_254_740_993_i64, "e": {}, "f": [],
    });
    let spec = json!({ "size": 1, "free": free });
    let made = t.create("a", spec).await.created();
    assert_eq!(made["spec"]["free"], free);
    assert_eq!(t.get(&t.widget("a")).await.ok()["spec"]["free"], free);
}

/// If an object has several invalid fields, the refusal names each as a cause, with the message that users see.
pub(crate) async fn names_every_wrong_field(t: &Bench) {
    let spec = json!({
        "size": 101, "color": "pink", "note": "TOO LONG A NOTE",
        "parts": [{}], "tags": { "a": "", "b": "", "c": "", "d": "", "e": "" },
        "colors": ["a", "b", "c", "d"],
    });
    let refusal = t
        .create("a", spec)
        .await
        .refused(422, "Invalid")
        .about("Widget", "conformance.test", "a")
        .caused_by(&[
            "FieldValueInvalid spec.size: Invalid value: 101: spec.size in body should be less \
             than or equal to 100",
            "FieldValueNotSupported spec.color: Unsupported value: \"pink\": supported values: \
             \"blue\", \"green\", \"red\"",
            "FieldValueTooLong spec.note: Too long: may not be more than 10 bytes",
            "FieldValueRequired spec.parts[0].name: Required value",
            "FieldValueTooMany spec.tags: Too many: 5: must have at most 4 items",
            "FieldValueTooMany spec.colors: Too many: 4: must have at most 3 items",
            UNCHECKED,
        ]);
    let message = refusal.message();
    assert!(
        message.starts_with("Widget.conformance.test \"a\" is invalid: ["),
        "{message}"
    );
}

/// If a string doesn't match the schema's pattern, the refusal names the pattern. The CEL rules are checked all the
/// same.
pub(crate) async fn names_the_pattern(t: &Bench) {
    t.create("a", json!({ "size": 1, "note": "LOUD" }))
        .await
        .invalid_for(&[
            "FieldValueInvalid spec.note: Invalid value: \"LOUD\": spec.note in body should match \
             '^[a-z ]*$'",
        ]);
}

/// If a field has a value of the wrong type, the refusal names the expected type.
pub(crate) async fn names_the_type_that_was_expected(t: &Bench) {
    t.create("a", json!({ "size": "1" })).await.invalid_for(&[
        "FieldValueTypeInvalid spec.size: Invalid value: \"string\": spec.size in body must be of \
             type integer: \"string\"",
        UNCHECKED,
    ]);
    t.create("a", json!({ "size": 1.5 }))
        .await
        .invalid("spec.size in body must be of type integer: \"number\"");
    t.create("a", json!({ "size": 1, "tags": [] }))
        .await
        .invalid("spec.tags in body must be of type object: \"array\"");
}

/// If a required field is missing, the refusal names it.
pub(crate) async fn names_what_is_missing(t: &Bench) {
    t.create("a", json!({}))
        .await
        .refused(422, "Invalid")
        .saying(
            "Widget.conformance.test \"a\" is invalid: [spec.size: Required value, <nil>: Invalid \
             value: null: some validation rules were not checked because the object was invalid; \
             correct the existing errors to complete validation]",
        );
    let mut body = widget("a", Value::Null);
    body.as_object_mut().unwrap().remove("spec");
    t.post(&t.widgets(), &body)
        .await
        .invalid_for(&["FieldValueRequired spec: Required value", UNCHECKED]);
}

/// A field with the schema's type int-or-string accepts a number or a string, and nothing else.
pub(crate) async fn int_or_string(t: &Bench) {
    for (name, port) in [("a", json!(80)), ("b", json!("http"))] {
        let made = t
            .create(name, json!({ "size": 1, "port": port }))
            .await
            .created();
        assert_eq!(made["spec"]["port"], port);
    }
    t.create("c", json!({ "size": 1, "port": true }))
        .await
        .invalid("spec.port");
}

/// Lists that the schema marks as set or map can't have duplicates.
pub(crate) async fn list_types_refuse_duplicates(t: &Bench) {
    t.create("a", json!({ "size": 1, "colors": ["x", "x"] }))
        .await
        .invalid_for(&["FieldValueDuplicate spec.colors[1]: Duplicate value: \"x\""]);
    let spec = json!({ "size": 1, "parts": [{ "name": "p" }, { "name": "p" }] });
    t.create("a", spec)
        .await
        .invalid_for(&["FieldValueDuplicate spec.parts[1]: Duplicate value: {\"name\":\"p\"}"]);
}

/// Returns what the refusal by a CEL rule says about a value: `shown`, or its type before Kubernetes 1.35.
async fn invalid_value(t: &Bench, json_type: &str, shown: &str) -> String {
    if t.get("/version").await.ok()["minor"] == "34" {
        format!("Invalid value: {json_type:?}")
    } else {
        format!("Invalid value{shown}")
    }
}

/// If an object breaks a CEL rule over several fields, the refusal has the rule's own message, and no value.
pub(crate) async fn cel_rule(t: &Bench) {
    let invalid = invalid_value(t, "object", "").await;
    let cause = format!("spec: {invalid}: min must not exceed max");
    t.create("a", json!({ "size": 1, "min": 3, "max": 2 }))
        .await
        .refused(422, "Invalid")
        .saying(&format!(
            "Widget.conformance.test \"a\" is invalid: {cause}"
        ))
        .caused_by(&[&format!("FieldValueInvalid {cause}")]);
    t.create("a", json!({ "size": 1, "min": 2, "max": 2 }))
        .await
        .created();
}

/// A CEL rule may set the message of its refusal, the field that the refusal names, and the reason.
pub(crate) async fn cel_message_field_and_reason(t: &Bench) {
    t.create("a", json!({ "size": 1, "owner": "bob" }))
        .await
        .invalid_for(&["FieldValueForbidden spec.owner: Forbidden: owner bob is no team"]);
}

/// If an entry of a map or list breaks a CEL rule, the refusal names the entry's key or index, and its value.
pub(crate) async fn cel_rule_names_the_entry(t: &Bench) {
    let invalid = invalid_value(t, "integer", ": 13").await;
    t.create("a", json!({ "size": 1, "quotas": { "x.y": 13, "z": 1 }, "parts": [{ "name": "p" }, { "name": "q", "count": 13 }] }))
    .await
    .invalid_for(&[
        &format!("FieldValueInvalid spec.quotas[x.y]: {invalid}: must not be 13"),
        &format!("FieldValueInvalid spec.parts[1].count: {invalid}: must not be 13"),
    ]);
}

/// A CEL rule that compares an object with its old state is checked only for changes.
pub(crate) async fn cel_transition_rule(t: &Bench) {
    let mut object = t
        .create("a", json!({ "size": 1, "serial": "x" }))
        .await
        .created();
    object["spec"]["size"] = 2.into();
    let mut object = t.put(&t.widget("a"), &object).await.ok();
    object["spec"]["serial"] = "y".into();
    let invalid = invalid_value(t, "string", r#": "y""#).await;
    t.put(&t.widget("a"), &object)
        .await
        .refused(422, "Invalid")
        .saying(&format!(
            "Widget.conformance.test \"a\" is invalid: spec.serial: {invalid}: serial is immutable"
        ));
    let patch = json!({ "spec": { "serial": "y" } });
    t.merge(&t.widget("a"), &patch)
        .await
        .refused(422, "Invalid");
}

/// A CEL rule that compares a field with its old value isn't checked when the field is added or removed.
pub(crate) async fn cel_transition_rule_needs_both_values(t: &Bench) {
    t.make("a", 1).await;
    let serial = |value: Value| json!({ "spec": { "serial": value } });
    for value in [json!("x"), Value::Null, json!("y")] {
        t.merge(&t.widget("a"), &serial(value)).await.ok();
    }
}

/// The API server refuses invalid keys of labels and annotations, invalid values of labels, and finalizers
/// without a qualified name.
pub(crate) async fn metadata_is_validated(t: &Bench) {
    for (field, value) in [
        ("labels", json!({ "x": "not valid" })),
        ("annotations", json!({ "not valid": "" })),
        ("finalizers", json!(["not valid"])),
    ] {
        let answer = t.create_with("a", field, value).await;
        answer.invalid(&format!("metadata.{field}: Invalid value: \"not valid\""));
    }
    t.create_with("a", "labels", json!({ "x": 3 }))
        .await
        .refused(400, "BadRequest");
}
