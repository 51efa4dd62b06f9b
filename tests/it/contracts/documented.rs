//! Checks that the published OpenAPI document and JSON schema describe what the gateway answers to senders and what
//! receivers of Observations get.

use std::sync::LazyLock;

use api::{OBSERVATION_SCHEMA, observation_schema};
use manifests::openapi;
use serde_json::Value;

static DOCUMENT: LazyLock<Value> = LazyLock::new(openapi::document);

/// Asserts that the published OpenAPI document describes this answer of the gateway to a sender or a load balancer.
#[track_caller]
pub(crate) fn assert_answer(status: u16, headers: &[(String, String)], body: &[u8]) {
    let faults = ["~1hooks~1{namespace}~1{path}/post", "~1healthz/get"].map(|operation| {
        let answer = format!("/paths/{operation}/responses/{status}");
        match DOCUMENT.pointer(&answer) {
            Some(answer) => answer_fault(answer, headers, body),
            None => Some(format!("no answer {status}")),
        }
    });
    assert!(
        faults.iter().any(Option::is_none),
        "contracts/openapi.json lacks this answer: {faults:?}; {headers:?}; {}",
        String::from_utf8_lossy(body)
    );
}

/// Asserts that a `CloudEvent` with an Observation names the schema of its data, and that the data matches that schema.
#[track_caller]
pub(crate) fn assert_observation(event: &Value) {
    assert_eq!(event["dataschema"], OBSERVATION_SCHEMA);
    let schema = observation_schema();
    assert_eq!(schema["$id"], OBSERVATION_SCHEMA);
    assert_eq!(
        schema_fault(&schema, &event["data"]),
        None,
        "{}",
        event["data"]
    );
}

fn answer_fault(answer: &Value, headers: &[(String, String)], body: &[u8]) -> Option<String> {
    let find = |name: &str| {
        let mut headers = headers.iter();
        headers.find(|(key, _)| key.eq_ignore_ascii_case(name))
    };
    for (name, header) in answer["headers"].as_object().into_iter().flatten() {
        let header = resolved(header);
        let is_integer = header["schema"]["type"] == "integer";
        match find(name) {
            None if header["required"] == true => return Some(format!("{name} is missing")),
            Some((_, value)) if is_integer && value.parse::<u64>().is_err() => {
                return Some(format!("{name} is no number"));
            }
            _ => {}
        }
    }
    let Some((_, media)) = find("content-type") else {
        return (!body.is_empty()).then(|| "a body without a type".to_owned());
    };
    let essence = media.split(';').next().unwrap();
    let Some(content) = answer["content"].get(essence) else {
        return Some(format!("{essence} isn't described"));
    };
    if essence.ends_with("json") {
        return schema_fault(&content["schema"], &serde_json::from_slice(body).unwrap());
    }
    None
}

/// Returns the value to which a `$ref` in the OpenAPI document points.
fn resolved(value: &Value) -> &Value {
    match value["$ref"].as_str() {
        Some(pointer) => resolved(DOCUMENT.pointer(&pointer[1..]).unwrap()),
        None => value,
    }
}

/// Returns how a value violates a JSON schema, or `None` if it matches. Knows only the keywords that our schemas
/// use. A field that the schema does not describe is a violation, unless the schema allows such fields or describes
/// none at all.
fn schema_fault(schema: &Value, value: &Value) -> Option<String> {
    let schema = resolved(schema);
    if let Some(any) = schema["anyOf"].as_array() {
        let faults: Option<Vec<_>> = any
            .iter()
            .map(|option| schema_fault(option, value))
            .collect();
        return faults.map(|faults| faults.join(", or "));
    }
    let allowed = schema["enum"].as_array();
    if allowed.is_some_and(|all| !all.contains(value))
        || schema.get("const").is_some_and(|fixed| fixed != value)
    {
        return Some(format!("{value} isn't listed"));
    }
    let fits = match schema["type"].as_str() {
        Some("string") => value.is_string(),
        Some("integer") => value.is_i64() || value.is_u64(),
        Some("boolean") => value.is_boolean(),
        Some("array") => value.is_array(),
        Some("object") => value.is_object(),
        None => true,
        Some(other) => panic!("this test doesn't know the type {other}"),
    };
    if !fits {
        return Some(format!("{value} is no {}", schema["type"]));
    }
    let required = schema["required"].as_array().into_iter().flatten();
    let mut required = required.filter_map(Value::as_str);
    if let Some(name) = required.find(|name| value.get(name).is_none()) {
        return Some(format!("{name} is missing"));
    }
    let mut items = value.as_array().into_iter().flatten();
    if let Some(fault) = items.find_map(|item| schema_fault(&schema["items"], item)) {
        return Some(fault);
    }
    let fields = schema["properties"].as_object()?;
    let mut entries = value.as_object()?.iter();
    entries.find_map(|(name, value)| match fields.get(name) {
        Some(schema) => schema_fault(schema, value).map(|fault| format!("{name}: {fault}")),
        None if schema["additionalProperties"] == true => None,
        None => Some(format!("{name} isn't described")),
    })
}
