//! Reads the body of an event by its media type: JSON becomes a value, a form a map, anything else a text.
//!
//! The gateway calls [`check`] before it accepts an event, and the engine later [`parse`]. They share code, and agree.

use std::{borrow::Cow, sync::Arc};

use cel::{Key, Value};
use encoding_rs::{Encoding, UTF_8};

use super::media;

/// Maximum depth of nested arrays and objects in a JSON body, the same as in CEL expressions.
pub const DEPTH: usize = cel::DEPTH;

/// Maximum number of JSON values in one body. It bounds the memory for a small text: an empty array has three bytes of
/// text and takes some 64. GitHub's largest body, 25 MiB, has some half a million values.
pub const VALUES: usize = 1_000_000;

/// Maximum number of fields in a form or query. Browsers and providers send some dozens.
pub const FIELDS: usize = 1_000;

/// Reason why a body can't be read. The sender should not retry.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    /// The `Content-Type` says JSON, but the body is neither UTF-8 nor in a charset that the `Content-Type` names.
    #[error(
        "the body is not UTF-8 from byte {valid_up_to} on, and its Content-Type names no other charset that is known"
    )]
    NotUtf8 {
        /// Number of bytes from the beginning of the body that are valid UTF-8.
        valid_up_to: usize,
    },
    /// The same for the charset that the `Content-Type` or a byte order mark names.
    #[error("the body is not valid {0}, which its Content-Type or byte order mark declares")]
    NotInCharset(&'static str),
    /// The body is no JSON, is nested too deeply, or has too many values.
    #[error("the body is no JSON that is read here: {0}")]
    Json(String),
    #[error("the form has more than {FIELDS} fields")]
    TooManyFields,
}

/// Format in which a body is read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BodyFormat {
    Json,
    Urlencoded,
    Text,
}

fn body_format(content_type: &str) -> BodyFormat {
    let essence = media::essence(content_type).unwrap_or_default();
    if media::is_json(essence) {
        BodyFormat::Json
    } else if media::is_form(essence) {
        BodyFormat::Urlencoded
    } else {
        BodyFormat::Text
    }
}

/// Parses an event's body into a CEL value, by its media type. JSON may have up to [`DEPTH`] levels and [`VALUES`]
/// values. A form becomes a map. A malformed text gets replacement characters, unless it is JSON.
///
/// # Errors
/// The body is no JSON although its type says so, or a form with too many fields.
pub fn parse(content_type: &str, body: &[u8]) -> Result<Value, BodyError> {
    match body_format(content_type) {
        BodyFormat::Json => {
            let text = json_text(content_type, body)?;
            cel::from_json(&text, DEPTH, VALUES).map_err(|e| BodyError::Json(e.to_string()))
        }
        BodyFormat::Urlencoded => {
            let pairs = pairs(&String::from_utf8_lossy(body)).ok_or(BodyError::TooManyFields)?;
            Ok(json_from_payload_field(&pairs).unwrap_or_else(|| joined(&pairs)))
        }
        BodyFormat::Text => Ok(Value::text(
            &media::decode_text(content_type, body).unwrap_or_else(|malformed| malformed.lossy),
        )),
    }
}

/// Checks whether [`parse`] can read the body, without building its value.
///
/// # Errors
/// [`parse`] can't read the body.
pub fn check(content_type: &str, body: &[u8]) -> Result<(), BodyError> {
    match body_format(content_type) {
        BodyFormat::Json => {
            let text = json_text(content_type, body)?;
            cel::check_json(&text, DEPTH, VALUES).map_err(|e| BodyError::Json(e.to_string()))
        }
        BodyFormat::Urlencoded => {
            let fields = body.split(|b| *b == b'&').filter(|part| !part.is_empty());
            if fields.take(FIELDS + 1).count() > FIELDS {
                return Err(BodyError::TooManyFields);
            }
            Ok(())
        }
        BodyFormat::Text => Ok(()),
    }
}

fn json_text<'b>(content_type: &str, body: &'b [u8]) -> Result<Cow<'b, str>, BodyError> {
    media::decode_text(content_type, body).map_err(|malformed| {
        if malformed.charset == UTF_8 {
            let valid_up_to = Encoding::utf8_valid_up_to(body);
            return BodyError::NotUtf8 { valid_up_to };
        }
        BodyError::NotInCharset(malformed.charset.name())
    })
}

/// Returns the JSON text that [`parse`] reads, if there is one.
pub(crate) fn json_source(content_type: &str, body: &[u8]) -> Option<String> {
    match body_format(content_type) {
        BodyFormat::Json => json_text(content_type, body).ok().map(Cow::into_owned),
        BodyFormat::Urlencoded => {
            wrapped(content_type, body).filter(|text| cel::check_json(text, DEPTH, VALUES).is_ok())
        }
        BodyFormat::Text => None,
    }
}

/// Unwraps a URL-encoded form whose only field is `payload`, and returns that field's text; `None` for any other body.
/// GitHub, Gitea and Slack send their JSON events in such a form.
#[must_use]
pub fn wrapped(content_type: &str, body: &[u8]) -> Option<String> {
    let is_wrapped =
        body_format(content_type) == BodyFormat::Urlencoded && body.starts_with(b"payload=");
    if !is_wrapped {
        return None;
    }
    let mut fields = pairs(std::str::from_utf8(body).ok()?)?;
    let (_, payload) = fields.pop()?;
    fields.is_empty().then_some(payload)
}

/// Parses the JSON object in a form whose only field is `payload`; `None` for any other form. So the same CEL
/// expressions work for JSON and for such a form. The original text stays in the object as `payload`.
fn json_from_payload_field(pairs: &[(String, String)]) -> Option<Value> {
    let [(name, text)] = pairs else { return None };
    if name != "payload" {
        return None;
    }
    let Ok(Value::Map(object)) = cel::from_json(text, DEPTH, VALUES) else {
        return None;
    };
    let original = (Key::String(Arc::from("payload")), Value::text(text));
    Some(Value::map(
        [original]
            .into_iter()
            .chain(object.iter().cloned())
            .collect(),
    ))
}

/// Parses a URL-encoded form or query into (name, value) pairs; `None` if it has more than the limit, [`FIELDS`].
#[must_use]
pub fn pairs(encoded: &str) -> Option<Vec<(String, String)>> {
    let decoded = form_urlencoded::parse(encoded.as_bytes()).into_owned();
    let pairs: Vec<_> = decoded.take(FIELDS + 1).collect();
    (pairs.len() <= FIELDS).then_some(pairs)
}

/// Builds a CEL map of headers or form fields. Values of the same name are joined by ", ", as in HTTP.
#[must_use]
pub fn joined<N: AsRef<str>, V: AsRef<str>>(pairs: &[(N, V)]) -> Value {
    grouped(pairs, |values| match values {
        [value] => Value::text(value),
        _ => Value::text(&values.join(", ")),
    })
}

/// Builds a CEL multimap of headers or form fields: `a=1&a=2` becomes `{"a": ["1", "2"]}`.
#[must_use]
pub fn listed<N: AsRef<str>, V: AsRef<str>>(pairs: &[(N, V)]) -> Value {
    grouped(pairs, |values| {
        Value::list(values.iter().map(|value| Value::text(value)).collect())
    })
}

/// Builds a CEL map from each name in `pairs` to the result of `combine` for all values of that name.
fn grouped<N: AsRef<str>, V: AsRef<str>>(
    pairs: &[(N, V)],
    combine: impl Fn(&[&str]) -> Value,
) -> Value {
    let mut sorted: Vec<(&str, &str)> = pairs
        .iter()
        .map(|(name, value)| (name.as_ref(), value.as_ref()))
        .collect();
    // Stable: values of one name stay in their order.
    sorted.sort_by_key(|(a, _)| *a);
    let entries = sorted
        .chunk_by(|(a, _), (b, _)| a == b)
        .filter_map(|group| {
            let name = group.first()?.0;
            let values: Vec<&str> = group.iter().map(|(_, value)| *value).collect();
            Some((Key::String(name.into()), combine(&values)))
        });
    Value::map(entries.collect())
}

#[cfg(test)]
mod tests;
