//! Reads tolerant JSON. The input is the document.

use ::cel::{AsJson, Budget, DEPTH, Literals, check_json, from_json};

/// So few that an input can have more.
const VALUES: usize = 1_000;

pub fn run(input: &[u8]) {
    let text = String::from_utf8_lossy(input);
    let read = from_json(&text, DEPTH, VALUES);
    let checked = check_json(&text, DEPTH, VALUES);
    assert_eq!(
        read.is_ok(),
        checked.is_ok(),
        "the engine reads what the gateway accepts"
    );
    let Ok(value) = read else { return };
    let Ok(json) = AsJson::new(&value, &mut Budget::for_output()) else {
        return;
    };
    let mut literals = Literals::default();
    literals.add_document(text.into_owned());
    let _ = literals.has_lone_surrogate();
    let written = literals.json_text(json);
    // Unlike a value, a raw one may have a number beyond the doubles.
    let strict = serde_json::from_str::<&serde_json::value::RawValue>(&written);
    assert!(strict.is_ok(), "what we write is strict JSON: {written}");
}
