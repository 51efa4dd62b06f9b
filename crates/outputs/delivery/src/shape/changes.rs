//! Finds values of an event that don't reach the receiver as their sender wrote them.

use cel::{Key, Literals, Value};
use percent_encoding::percent_decode;

use base::Event;
use decide::{forward, media};

const NUMBER: &str = "a number may have changed, because it is too long, isn't finite, or differs from another one only after its 15th digit: have the sender write it as a string, or forward the body unshaped";
const ENCODING: &str = "a text has changed, because it isn't valid Unicode: have the sender write UTF-8, or forward the event unshaped";
const SPACES: &str = "receivers drop the spaces at the ends of a header's value: call trim(), or send the text in the body";

/// Where the result of an expression goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    /// A header, which can have any bytes.
    Header,
    /// A query, in which a copy of the sender's parameter keeps its bytes.
    Query,
    /// A path, a subject or a body, which get UTF-8.
    Text,
}

/// Says what has changed in a result that was just written. The text quotes nothing of the event.
pub(super) fn find(
    result: &Value,
    place: Place,
    copy: &Event,
    literals: &mut Literals,
) -> Option<&'static str> {
    if literals.take_has_changed_number() {
        return Some(NUMBER);
    }
    let is_header = place == Place::Header;
    if is_header && any_text(result, |text| text.starts_with(' ') || text.ends_with(' ')) {
        return Some(SPACES);
    }
    if !any_text(result, |text| !text.is_ascii()) {
        return None;
    }
    let query = forward::header(copy, forward::QUERY_HEADER).filter(|_| place == Place::Query);
    let is_restored =
        |text: &str| query.is_some_and(|it| super::url::original_bytes(text, it).is_some());
    let was_replaced = any_text(result, |text| {
        text.contains(char::REPLACEMENT_CHARACTER) && !is_restored(text)
    }) && (literals.has_lone_surrogate() || has_invalid_utf8(copy));
    // These characters stand for bytes in a header, and for themselves elsewhere.
    let is_misread = any_text(result, has_header_bytes)
        && is_header != copy.headers.pairs().any(|(_, it)| has_header_bytes(it));
    (was_replaced || is_misread).then_some(ENCODING)
}

fn has_header_bytes(text: &str) -> bool {
    forward::original_value(text).len() != text.len()
}

fn has_invalid_utf8(copy: &Event) -> bool {
    let is_invalid = |encoded: &[u8]| percent_decode(encoded).decode_utf8().is_err();
    let essence = forward::header(copy, "content-type").and_then(media::essence);
    let query = forward::header(copy, forward::QUERY_HEADER).unwrap_or_default();
    str::from_utf8(&copy.body).is_err()
        || (essence.is_some_and(media::is_form) && is_invalid(&copy.body))
        || is_invalid(query.as_bytes())
}

/// Returns whether any string or key in a value passes `test`.
fn any_text(value: &Value, test: impl Fn(&str) -> bool + Copy) -> bool {
    let value = value.content();
    if let Value::List(items) = value {
        items.iter().any(|item| any_text(item, test))
    } else if let Value::Map(map) = value {
        map.iter()
            .any(|(key, item)| matches!(key, Key::String(key) if test(key)) || any_text(item, test))
    } else {
        matches!(value, Value::String(text) if test(text))
    }
}
