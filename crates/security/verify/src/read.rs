//! Parses parts of requests: headers, times, hexadecimal digits, and one field of a JSON body.

use std::{borrow::Cow, fmt};

use api::ingestor::TimestampFormat;
use data_encoding::{HEXLOWER, HEXLOWER_PERMISSIVE};
use http::{HeaderName, HeaderValue};
use jiff::Timestamp;
use serde::de::{Deserializer as _, IgnoredAny, MapAccess, Visitor};
use serde_json::value::RawValue;
use zeroize::Zeroizing;

use super::{AuthError, Rejected, Rejection, Request, rejection::title_case};

/// Maximum length, in characters, of a delivery's id, which becomes part of the event's id.
const MAX_ID: usize = 255;

/// Returns `name` in lower case if it is a valid header name. `field` is the configuration field that has it.
pub(super) fn header_name(field: &'static str, name: &str) -> Result<String, AuthError> {
    HeaderName::from_bytes(name.as_bytes())
        .map(|name| name.as_str().to_owned())
        .map_err(|error| {
            AuthError::configuration(field, format!("{name:?} is no header name: {error}"))
        })
}

/// Returns the value of a request's header, or `None` if it is absent.
pub(super) fn optional_header<'a>(request: &Request<'a>, name: &str) -> Option<&'a [u8]> {
    request.headers.get(name).map(HeaderValue::as_bytes)
}

/// Returns the value of a header that a signed request needs besides its signature, such as the time of signing.
pub(super) fn required_header<'a>(
    request: &Request<'a>,
    name: &str,
) -> Result<&'a [u8], Rejection> {
    let missing = || Rejected::Malformed.because(format!("it has no header {}", title_case(name)));
    optional_header(request, name).ok_or_else(missing)
}

/// Parses a Unix time of 1 to 15 decimal digits, without sign, fraction, space or leading zero.
pub(super) fn parse_unix_seconds(text: &[u8]) -> Result<i64, Rejection> {
    let is_valid = (1..=15).contains(&text.len()) && text.iter().all(u8::is_ascii_digit);
    let is_valid = is_valid && (text.len() == 1 || !text.starts_with(b"0"));
    let text = std::str::from_utf8(text).ok().filter(|_| is_valid);
    text.and_then(|text| text.parse().ok()).ok_or_else(|| {
        Rejected::Malformed.because("the time that is signed is no Unix time in seconds")
    })
}

/// Checks that a request was signed at most `tolerance` seconds before or after `now`.
pub(super) fn check_fresh(signed_at: i64, now: i64, tolerance: u32) -> Result<(), Rejection> {
    if signed_at.abs_diff(now) <= u64::from(tolerance) {
        Ok(())
    } else {
        Err(Rejection::stale(now.saturating_sub(signed_at), tolerance))
    }
}

/// Decodes lower-case hexadecimal digits into `out`. There must be exactly two per byte of `out`.
pub(super) fn decode_lower_hex(text: &[u8], out: &mut [u8]) -> Option<()> {
    // The library panics on another length.
    if text.len() != out.len() * 2 {
        return None;
    }
    HEXLOWER.decode_mut(text, out).ok().map(drop)
}

/// Decodes hexadecimal digits in either case, as providers show keys.
pub(super) fn decode_hex(text: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
    let mut bytes = Zeroizing::new(vec![0; HEXLOWER_PERMISSIVE.decode_len(text.len()).ok()?]);
    HEXLOWER_PERMISSIVE.decode_mut(text, &mut bytes).ok()?;
    Some(bytes)
}

/// Parses a signed time, and returns Unix seconds. Without a `format`, digits are seconds, or from 13 on (the year
/// 33658 in seconds) milliseconds. In RFC 3339, a time without a zone is in UTC.
pub(super) fn parse_time(text: &[u8], format: Option<TimestampFormat>) -> Result<i64, Rejection> {
    let is_number = text.iter().all(u8::is_ascii_digit);
    match format {
        Some(TimestampFormat::Seconds) => return parse_unix_seconds(text),
        Some(TimestampFormat::Milliseconds) => return Ok(parse_unix_seconds(text)? / 1_000),
        None if is_number && text.len() >= 13 => return Ok(parse_unix_seconds(text)? / 1_000),
        None if is_number => return parse_unix_seconds(text),
        Some(_) | None => {}
    }
    let text = time_text(text);
    let time = text
        .parse::<Timestamp>()
        .or_else(|_| format!("{text}Z").parse());
    time.map(Timestamp::as_second).map_err(|_other| {
        Rejected::Malformed.because("the time that is signed is neither a Unix time nor one as in RFC 3339, or not as timestampFormat says")
    })
}

/// Returns the delivery's id from a signed header.
pub(super) fn delivery_id<'a>(request: &Request<'a>, name: &str) -> Result<&'a str, Rejection> {
    valid_id(required_header(request, name)?).ok_or_else(|| {
        let name = title_case(name);
        Rejected::Malformed.because(format!(
            "{name} is not 1 to {MAX_ID} visible ASCII characters"
        ))
    })
}

/// Returns the text if it can be the id of a delivery: 1 to 255 visible ASCII characters.
fn valid_id(text: &[u8]) -> Option<&str> {
    let is_valid = (1..=MAX_ID).contains(&text.len()) && text.iter().all(u8::is_ascii_graphic);
    std::str::from_utf8(text).ok().filter(|_| is_valid)
}

/// Returns a signed timestamp as text. Bytes that are no text give an empty one, which is no time.
pub(super) fn time_text(time: &[u8]) -> &str {
    std::str::from_utf8(time).unwrap_or_default()
}

/// Returns a secret as text, for schemes that send the secret itself.
pub(super) fn secret_text(secret: &[u8]) -> Result<&str, String> {
    std::str::from_utf8(secret).map_err(|error| format!("the secret is no text: {error}"))
}

/// Returns the id that a field of a JSON body contains, such as `event_id`. Only the outermost object is searched.
/// `None`: the body is something else, or the value can't be an id.
pub(super) fn id_from_json<'a>(body: &'a [u8], name: &str) -> Option<&'a str> {
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
    // Bodies that are no JSON object, mostly forms, are skipped without parsing.
    if !body.trim_ascii_start().starts_with(b"{") {
        return None;
    }
    let mut reader = serde_json::Deserializer::from_slice(body);
    let raw = reader.deserialize_map(FieldVisitor(name)).ok()??;
    let text = raw.get().strip_prefix('"')?.strip_suffix('"')?;
    valid_id(text.as_bytes()).filter(|text| !text.contains('\\'))
}

/// Finds one field of a JSON object. If several have this name, the last one counts, as in other JSON readers.
struct FieldVisitor<'n>(&'n str);

impl<'de> Visitor<'de> for FieldVisitor<'_> {
    type Value = Option<&'de RawValue>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = None;
        while let Some(name) = map.next_key::<Cow<'de, str>>()? {
            if name == self.0 {
                found = Some(map.next_value()?);
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(found)
    }
}
