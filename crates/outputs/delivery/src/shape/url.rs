//! Appends the results of `path` and `query` to a Destination's URL, so that no sender's text can lead elsewhere.

use std::{borrow::Cow, collections::BTreeMap};

use cel::{Literals, Program, Value};
use http::Uri;
use percent_encoding::{
    AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode, utf8_percent_encode,
};

use super::{InvalidField, to_parts, to_text};
use api::destination::DestinationReason;
use decide::text::clip;

/// Gateways request no longer URL.
const MAX_URL_BYTES: usize = 2_048;

/// All but the unreserved characters of RFC 3986.
const ENCODED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// An author's constant is part of a URL already: it keeps its slashes and its escapes.
const ENCODED_IN_CONSTANTS: &AsciiSet = &ENCODED.remove(b'/').remove(b'%');

/// Most characters of a sender's parameter name that an error quotes.
const QUOTED_CHARS: usize = 64;

#[derive(Debug)]
pub(super) struct BaseUrl {
    uri: Uri,
    /// Names of its own parameters, by what [`comparable`] makes of them.
    parameters: BTreeMap<String, String>,
}

impl BaseUrl {
    pub(super) fn parse(url: &str) -> Result<Self, InvalidField> {
        let uri: Uri = url.parse().map_err(|error| {
            let why = format!("{error}: percent-encode special characters");
            InvalidField::new(DestinationReason::InvalidConfiguration, "url", why)
        })?;
        let pairs = decide::body::pairs(uri.query().unwrap_or_default()).unwrap_or_default();
        let parameters = pairs
            .into_iter()
            .map(|(name, _)| (comparable(&name), name))
            .collect();
        Ok(Self { uri, parameters })
    }

    /// Converts the result of `query` to encoded parameters. No name that a sender has chosen may override the URL's.
    pub(super) fn to_query(
        &self,
        value: &Value,
        program: &Program,
        senders_query: &str,
        literals: &mut Literals,
    ) -> Result<String, String> {
        to_form(
            value,
            senders_query,
            MAX_URL_BYTES,
            literals,
            |name| match self.parameters.get(&comparable(name)) {
                Some(own) if !program.is_constant_key(name) => Err(format!(
                    "it took the parameter {:?} from the event, and spec.http.url has {own:?}, which that could override: write the names into the expression, as in {{'id': query.id}}",
                    clip(name, QUOTED_CHARS)
                )),
                Some(_) | None => Ok(()),
            },
        )
    }

    /// Returns the URL with the results of [`to_path`] and [`BaseUrl::to_query`].
    pub(super) fn with(&self, path: Option<String>, query: Option<String>) -> Result<Uri, String> {
        let [path, query] = [path, query].map(|part| part.filter(|part| !part.is_empty()));
        if path.is_none() && query.is_none() {
            return Ok(self.uri.clone());
        }
        let scheme = self.uri.scheme_str().unwrap_or_default();
        let authority = self.uri.authority().map_or("", |it| it.as_str());
        let mut url = format!("{scheme}://{authority}{}", self.uri.path());
        if let Some(path) = path {
            url.truncate(url.trim_end_matches('/').len());
            url.push_str(&path);
        }
        let own_query = self.uri.query().filter(|own| !own.is_empty());
        for (part, separator) in own_query
            .into_iter()
            .chain(query.as_deref())
            .zip(['?', '&'])
        {
            url.push(separator);
            url.push_str(part);
        }
        let failed = |why: String| format!("spec.http.path or query failed: {why}");
        check_length(url.len()).map_err(failed)?;
        Uri::try_from(url).map_err(|error| failed(error.to_string()))
    }
}

/// Returns the bytes of the name or value in `query` that expressions see as `text`, if they aren't UTF-8. `None`: no
/// such bytes give this text, or different ones do.
pub(super) fn original_bytes(text: &str, query: &str) -> Option<Vec<u8>> {
    if !text.contains(char::REPLACEMENT_CHARACTER) {
        return None;
    }
    let parts = query.split('&').flat_map(|pair| pair.splitn(2, '='));
    let decoded = parts.map(|part| percent_decode_str(&part.replace('+', " ")).collect::<Vec<_>>());
    let mut candidates = decoded.filter(|bytes| String::from_utf8_lossy(bytes) == text);
    let first = candidates.next()?;
    candidates.all(|other| other == first).then_some(first)
}

/// Encodes a map as a query or a form. Null values are left out, and a list gives a parameter for each element. A text
/// that was copied from `senders_query` keeps its bytes.
pub(super) fn to_form(
    value: &Value,
    senders_query: &str,
    max_bytes: usize,
    literals: &mut Literals,
    check_name: impl Fn(&str) -> Result<(), String>,
) -> Result<String, String> {
    let Value::Map(map) = value else {
        return Err(format!("it gave a {}, not a map", value.type_name()));
    };
    let mut form = String::new();
    for (name, value) in map.iter() {
        let name = name.to_string();
        let values = if let Value::List(values) = value.content() {
            values.as_slice()
        } else {
            std::slice::from_ref(value)
        };
        for value in values {
            let Some(value) = to_text(value, literals)? else {
                continue;
            };
            check_name(&name)?;
            if !form.is_empty() {
                form.push('&');
            }
            let [name, value] = [&name, &value].map(|text| {
                original_bytes(text, senders_query)
                    .map_or(Cow::Borrowed(text.as_bytes()), Cow::Owned)
            });
            let [name, value] = [&name, &value].map(|bytes| percent_encode(bytes, ENCODED));
            for piece in name.chain(["="]).chain(value) {
                if form.len() + piece.len() > max_bytes {
                    return Err(format!(
                        "the parameters would have more than {max_bytes} bytes"
                    ));
                }
                form.push_str(piece);
            }
        }
    }
    Ok(form)
}

/// Returns a parameter's name as the most lenient servers read it: in any case, `a[0]` as `a`, and `a.b` as `a_b`.
fn comparable(name: &str) -> String {
    let name = name.trim().split('[').next().unwrap_or_default();
    name.to_lowercase().replace(['.', ' '], "_")
}

fn check_length(bytes: usize) -> Result<(), String> {
    if bytes > MAX_URL_BYTES {
        return Err(format!(
            "the URL would have more than {MAX_URL_BYTES} bytes"
        ));
    }
    Ok(())
}

/// Converts the result of `path` to encoded segments, each behind a `/`.
pub(super) fn to_path(
    value: &Value,
    program: &Program,
    literals: &mut Literals,
) -> Result<String, String> {
    let mut path = String::new();
    let segments = to_parts(value, "segment", literals)?;
    let count = segments.len();
    for (index, segment) in segments.enumerate() {
        let segment = segment?;
        check_length(path.len() + segment.len())?;
        let encoded = match check_segment(&segment) {
            Ok(()) => utf8_percent_encode(&segment, ENCODED),
            Err(_) if program.is_constant_element(index, count) => {
                utf8_percent_encode(segment.trim_start_matches('/'), ENCODED_IN_CONSTANTS)
            }
            Err(why) => {
                return Err(format!(
                    "segment {} {why}, which is allowed only in a string literal, as in ['v1/orders', body.id, '']",
                    index + 1
                ));
            }
        };
        if !path.ends_with('/') {
            path.push('/');
        }
        path.extend(encoded);
    }
    Ok(path)
}

/// Refuses what could leave the URL's path even if it is encoded: some proxies decode a path before they route it.
fn check_segment(text: &str) -> Result<(), &'static str> {
    // Java's servers read `..;x` as `..`.
    if matches!(text.split(';').next(), Some("" | "." | "..")) {
        return Err("is empty, `.` or `..`");
    }
    if text.contains(|char: char| char.is_control() || matches!(char, '/' | '\\' | '%')) {
        return Err("has `/`, `\\`, `%` or a control character");
    }
    Ok(())
}
