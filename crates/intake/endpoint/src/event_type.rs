//! Reads the sender's name for the type of an event, from the places that `eventTypeFrom` names. Does no I/O.

use std::{borrow::Cow, fmt};

use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};

use crate::routes::Endpoint;
use base::PackedHeaders;
use decide::{
    body, media,
    names::{EVENT_TYPE_HEADER, MAX_TYPE_CHARS},
};
use verify::pointer::Pointer;

/// Bytes at the start of a body that are searched. The sender waits meanwhile, and so do the thread's other requests.
const SEARCHED_BYTES: usize = 256 * 1_024;

const FORM: &str = "application/x-www-form-urlencoded";

type Header<'a> = (&'a str, Cow<'a, str>);

/// An entry of `eventTypeFrom`.
#[derive(Debug)]
pub(crate) enum TypeSource {
    Header(String),
    Field(Pointer),
}

impl TypeSource {
    pub(crate) fn parse(text: &str) -> Self {
        let as_header = |_no_pointer| Self::Header(text.to_ascii_lowercase());
        Pointer::parse(text).map_or_else(as_header, Self::Field)
    }
}

/// Returns headers in the form to which [`record`] can add.
pub fn editable(headers: &PackedHeaders) -> Vec<Header<'_>> {
    let pairs = headers.pairs();
    pairs.map(|(name, value)| (name, value.into())).collect()
}

/// Adds the event's type to the headers that are stored. Those have no credentials, so none can become a type.
pub fn record(endpoint: &Endpoint, headers: &mut Vec<Header<'_>>, body: &[u8]) {
    record_by(&endpoint.type_sources, headers, body);
}

/// Adds the type like [`record`], for an Ingestor without an endpoint that has this `eventTypeFrom`.
pub fn record_from(places: &[String], headers: &mut Vec<Header<'_>>, body: &[u8]) {
    let sources: Vec<_> = places.iter().map(|it| TypeSource::parse(it)).collect();
    record_by(&sources, headers, body);
}

fn record_by(sources: &[TypeSource], headers: &mut Vec<Header<'_>>, body: &[u8]) {
    if sources.is_empty() {
        return;
    }
    let found = find(sources, headers, body);
    headers.retain(|(name, _)| *name != EVENT_TYPE_HEADER);
    headers.extend(found.map(|text| (EVENT_TYPE_HEADER, text.into())));
}

fn find(sources: &[TypeSource], headers: &[Header<'_>], body: &[u8]) -> Option<String> {
    let header = |wanted: &str| {
        let entry = headers.iter().find(|(name, _)| *name == wanted);
        entry.map(|(_, value)| &**value)
    };
    let content_type = header("content-type").unwrap_or_default();
    let start = body.get(..SEARCHED_BYTES).unwrap_or(body);
    let mut values = sources.iter().filter_map(|source| match source {
        TypeSource::Header(name) => header(name).map(str::to_owned),
        TypeSource::Field(pointer) => body_field(pointer.segments(), content_type, start),
    });
    let text = values.find(|text| !text.is_empty())?;
    let printable = text.chars().filter(|it| !it.is_control());
    Some(printable.take(MAX_TYPE_CHARS).collect())
}

fn body_field(path: &[String], content_type: &str, body: &[u8]) -> Option<String> {
    if !media::essence(content_type).is_some_and(|it| it.eq_ignore_ascii_case(FORM)) {
        return json_field(path, body);
    }
    if let Some(json) = body::wrapped(content_type, body) {
        return json_field(path, json.as_bytes());
    }
    let [wanted] = path else { return None };
    let mut fields = body::pairs(&String::from_utf8_lossy(body))?.into_iter();
    fields.find_map(|(name, value)| (name == *wanted).then_some(value))
}

/// Reads only as far as the field. [`Pointer::text_in`] needs the whole body, and refuses a list of several events.
fn json_field(path: &[String], json: &[u8]) -> Option<String> {
    let mut found = None;
    let search = FieldSearch {
        path,
        found: &mut found,
    };
    // The parser reports the unread rest as an error, so only `found` counts.
    drop(search.deserialize(&mut serde_json::Deserializer::from_slice(json)));
    found
}

/// Follows `path` into a JSON value, and puts the string or whole number at its end into `found`.
struct FieldSearch<'a> {
    path: &'a [String],
    found: &'a mut Option<String>,
}

impl<'de> DeserializeSeed<'de> for FieldSearch<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for FieldSearch<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the type of an event")
    }

    fn visit_str<E>(self, text: &str) -> Result<(), E> {
        *self.found = self.path.is_empty().then(|| text.to_owned());
        Ok(())
    }

    fn visit_u64<E>(self, number: u64) -> Result<(), E> {
        *self.found = self.path.is_empty().then(|| number.to_string());
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Some((wanted, path)) = self.path.split_first() else {
            return Ok(());
        };
        while let Some(name) = map.next_key::<String>()? {
            if name == *wanted {
                return map.next_value_seed(Self { path, ..self });
            }
            map.next_value::<IgnoredAny>()?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        match self.path.split_first() {
            Some((index, path)) if index == "0" => {
                list.next_element_seed(Self { path, ..self }).map(drop)
            }
            Some(_) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const JSON: &str = "application/json";

    fn type_of(sources: &str, content_type: &str, body: &str) -> Option<String> {
        let sources: Vec<_> = sources.split(' ').map(TypeSource::parse).collect();
        let headers = [
            ("content-type", content_type.into()),
            ("x-topic", "paid".into()),
        ];
        find(&sources, &headers, body.as_bytes())
    }

    #[test]
    fn the_first_source_with_a_value_counts() {
        for (sources, content_type, body, expected) in [
            ("X-Other X-Topic /a", JSON, r#"{"a":"x"}"#, Some("paid")),
            ("/a/b /b", JSON, r#"{"b":"x","a":{"b":"y"}}"#, Some("y")),
            ("/a/b /c /b", JSON, r#"{"a":"x","c":"","b":2}"#, Some("2")),
            ("/0/a", JSON, r#"[{"a":"x"},{"a":"y"}]"#, Some("x")),
            ("/a", "text/plain", r#"{"a":"x\r\ny"}"#, Some("xy")),
            ("/a", FORM, "b=1&a=%2Forder", Some("/order")),
            ("/a", FORM, "payload=%7B%22a%22%3A%22x%22%7D", Some("x")),
            ("/a /b /c", JSON, r#"{"a":{},"b":["x"],"c":null}"#, None),
            ("/a", JSON, "<a>x</a>", None),
        ] {
            let found = type_of(sources, content_type, body);
            assert_eq!(found.as_deref(), expected, "{sources} in {body}");
        }
    }

    #[test]
    fn the_search_and_its_result_are_bounded() {
        let (long, filler) = ("ä".repeat(100), "x".repeat(SEARCHED_BYTES));
        let body = format!(r#"{{"early":"{long}","filler":"{filler}","late":"x"}}"#);
        let found = type_of("/late /early", JSON, &body);
        assert_eq!(found, Some("ä".repeat(MAX_TYPE_CHARS)));
    }
}
