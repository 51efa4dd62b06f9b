//! Writes the result of `body` in the format that the request's `content-type` declares.

use bytes::Bytes;
use cel::{AsJson, Budget, Literals, Value};

use super::url::to_form;
use base::Event;
use decide::{forward, media};

/// Words in media types that aren't JSON by their name, but may carry it, such as `application/x-ndjson`.
const TYPES_THAT_TAKE_JSON: [&str; 4] = ["json", "yaml", "text/plain", "octet-stream"];

const NO_FORM: &str = "content-type declares a form, but the result is nested, no map, or too large, so it was sent as JSON: give a flat map such as {'user[name]': body.name}";
const NO_TEXT: &str = "content-type doesn't declare JSON, but the result was sent as JSON: give a string in the declared format, or remove the header";
const OTHER_CHARSET: &str = "content-type declares another charset, but the result was sent as UTF-8: declare charset=utf-8";
const NOT_CONVERTED: &str = "content-type declares another format than the sender's body has: add `body: body` to convert it, or remove the header";

pub(super) struct EncodedBody {
    pub(super) bytes: Bytes,
    /// Why it doesn't fit its declared type. It is sent anyway, because some services ignore the type.
    pub(super) mismatch: Option<&'static str>,
}

pub(super) fn encode(
    value: &Value,
    content_type: &str,
    max_bytes: usize,
    literals: &mut Literals,
) -> Result<EncodedBody, String> {
    let json = AsJson::new(value, &mut Budget::for_output()).map_err(|fault| fault.to_string())?;
    let other_type = media::essence(content_type).filter(|it| !media::is_json(it));
    let in_other_type = other_type.and_then(|it| to_other_type(value, it, max_bytes, literals));
    let (bytes, mut mismatch) = if let Some(bytes) = in_other_type {
        check_length(bytes.len(), max_bytes)?;
        (bytes, None)
    } else {
        check_length(literals.json_len(json), max_bytes)?;
        (
            literals.json_text(json).into(),
            other_type.and_then(mismatch_of_json),
        )
    };
    if media::has_other_charset(content_type)
        && !bytes.is_ascii()
        && !matches!(value, Value::Bytes(_))
    {
        mismatch = Some(OTHER_CHARSET);
    }
    Ok(EncodedBody { bytes, mismatch })
}

/// Returns `None` if the value can only be written as JSON.
fn to_other_type(
    value: &Value,
    essence: &str,
    max_bytes: usize,
    literals: &mut Literals,
) -> Option<Bytes> {
    if let Value::String(text) = value {
        Some(Bytes::copy_from_slice(text.as_bytes()))
    } else if let Value::Bytes(bytes) = value {
        Some(Bytes::copy_from_slice(bytes))
    } else if media::is_form(essence) {
        let form = to_form(value, "", max_bytes, literals, |_| Ok(()));
        form.ok().map(Bytes::from)
    } else {
        None
    }
}

fn mismatch_of_json(essence: &str) -> Option<&'static str> {
    if media::is_form(essence) {
        return Some(NO_FORM);
    }
    let essence = essence.to_ascii_lowercase();
    let takes_json = TYPES_THAT_TAKE_JSON.iter().any(|it| essence.contains(it));
    (!takes_json).then_some(NO_TEXT)
}

/// Checks the sender's own body against the type that a Destination sets, which may also correct the sender's.
pub(super) fn mismatch_of_original(copy: &Event, content_type: &str) -> Option<&'static str> {
    let declared = media::essence(content_type)?;
    let original = media::essence(forward::header(copy, "content-type")?)?;
    let is_mismatch = match copy.body.trim_ascii_start().first()? {
        b'{' | b'[' => media::is_json(original) && mismatch_of_json(declared).is_some(),
        _ => media::is_form(original) && media::is_json(declared),
    };
    is_mismatch.then_some(NOT_CONVERTED)
}

fn check_length(bytes: usize, max: usize) -> Result<(), String> {
    if bytes > max {
        return Err(format!(
            "it gave {bytes} bytes, and may give {max} for this event: let it select less"
        ));
    }
    Ok(())
}
