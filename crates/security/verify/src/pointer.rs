//! Reads fields of a JSON body by JSON pointers (RFC 6901), and refuses a body that two parsers could read differently.

use std::{borrow::Cow, collections::BTreeSet, fmt};

use serde::de::{Deserializer as _, Error as _, IgnoredAny, MapAccess, Visitor};
use serde_json::{Value, value::RawValue};

/// Name of a list's only element. A list with more is refused, because a signature would cover just one of them.
const ONLY_ELEMENT: &str = "0";

/// Path to a field of a JSON body, such as `/data/id`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pointer(Vec<String>);

/// Reason why the fields of a body can't be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unreadable {
    NoJson,
    /// On a pointer's path, a key is repeated or has another case, or a list has a second element. Or the field itself
    /// is an object or a list.
    Ambiguous,
}

/// The rest of a pointer's path, with the pointer's index.
type Path<'p> = (usize, &'p [String]);

impl Pointer {
    /// Parses a pointer.
    ///
    /// # Errors
    /// The text doesn't begin with `/`.
    pub fn parse(text: &str) -> Result<Self, String> {
        let path = text.strip_prefix('/');
        let path = path.ok_or_else(|| format!("{text:?} is no JSON pointer, such as /data/id"))?;
        let unescape = |name: &str| name.replace("~1", "/").replace("~0", "~");
        Ok(Self(path.split('/').map(unescape).collect()))
    }

    /// Returns the names on the path, from the outermost.
    #[must_use]
    pub fn segments(&self) -> &[String] {
        &self.0
    }

    /// Returns the field as text: a string without its escapes, or a number or boolean as it is written. `None`: it is
    /// missing, null or ambiguous.
    #[must_use]
    pub fn text_in(&self, body: &[u8]) -> Option<String> {
        read_all(body, &[self]).ok()?.pop()?
    }

    /// Returns the field as it is written, whatever its type. `None`: it is missing or ambiguous.
    #[must_use]
    pub fn value_in<'j>(&self, document: &'j RawValue) -> Option<&'j RawValue> {
        self.0.iter().try_fold(document, |parent, name| {
            let (_, child) = children(parent.get(), &BTreeSet::from([name.as_str()]))?.pop()?;
            Some(child)
        })
    }

    /// Returns whether the path leads through an object with the member twice or in another case, or through a list
    /// with several elements.
    #[must_use]
    pub fn is_ambiguous_in(&self, document: &RawValue) -> bool {
        let mut parent = document.get();
        for name in &self.0 {
            let Some(mut found) = children(parent, &BTreeSet::from([name.as_str()])) else {
                return could_have_child(parent, name);
            };
            let Some((_, child)) = found.pop() else {
                return false;
            };
            parent = child.get();
        }
        false
    }

    /// Sets the field, and creates the objects and lists on its path.
    pub(super) fn write(&self, document: &mut Value, text: &str) {
        let mut place = document;
        for name in &self.0 {
            let is_list = name == ONLY_ELEMENT;
            if is_list && place.get(0).is_none() {
                *place = Value::Array(vec![Value::Null]);
            } else if !is_list && !place.is_object() {
                *place = Value::Object(serde_json::Map::new());
            }
            let child = match place {
                Value::Object(fields) => Some(fields.entry(name).or_insert(Value::Null)),
                Value::Array(elements) => elements.first_mut(),
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
            };
            let Some(child) = child else {
                return;
            };
            place = child;
        }
        *place = text.into();
    }
}

/// Returns the text of each pointer's field. Pointers share the reading of the path that they have in common.
pub(super) fn read_all(
    body: &[u8],
    pointers: &[&Pointer],
) -> Result<Vec<Option<String>>, Unreadable> {
    let body = body.strip_prefix(b"\xef\xbb\xbf").unwrap_or(body);
    let root = serde_json::from_slice(body).map_err(|_syntax| Unreadable::NoJson)?;
    let paths: Vec<_> = pointers
        .iter()
        .map(|it| it.0.as_slice())
        .enumerate()
        .collect();
    let mut texts = vec![None; pointers.len()];
    descend(root, &paths, &mut texts).ok_or(Unreadable::Ambiguous)?;
    Ok(texts)
}

/// Fills `texts` with the fields at and below `value`. `None`: one of them is ambiguous.
fn descend(value: &RawValue, paths: &[Path<'_>], texts: &mut [Option<String>]) -> Option<()> {
    for (index, _) in paths.iter().filter(|(_, path)| path.is_empty()) {
        *texts.get_mut(*index)? = match value.get().as_bytes().first()? {
            b'{' | b'[' => return None,
            b'"' => Some(serde_json::from_str(value.get()).ok()?),
            b'n' => None,
            _ => Some(value.get().to_owned()),
        };
    }
    let names = paths.iter().filter_map(|(_, path)| path.first());
    let names: BTreeSet<_> = names.map(String::as_str).collect();
    for (name, child) in children(value.get(), &names)? {
        let below = paths.iter().filter_map(|(index, path)| {
            let (first, rest) = path.split_first()?;
            (first == name).then_some((*index, rest))
        });
        descend(child, &below.collect::<Vec<_>>(), texts)?;
    }
    Some(())
}

/// Returns the fields of an object that have these names, or a list's only element. `None`: they are ambiguous.
fn children<'j, 'n>(
    json: &'j str,
    names: &BTreeSet<&'n str>,
) -> Option<Vec<(&'n str, &'j RawValue)>> {
    let wants_element = names.contains(ONLY_ELEMENT);
    match json.as_bytes().first()? {
        b'{' if wants_element => None,
        b'{' => serde_json::Deserializer::from_str(json)
            .deserialize_map(NamedFields(names))
            .ok(),
        b'[' if wants_element => {
            let [only]: [&RawValue; 1] = serde_json::from_str(json).ok()?;
            Some(vec![(ONLY_ELEMENT, only)])
        }
        b'[' => None,
        _ => Some(Vec::new()),
    }
}

/// Returns whether a value is what `name` asks for: an object, or a list that isn't empty.
fn could_have_child(json: &str, name: &str) -> bool {
    if name != ONLY_ELEMENT {
        return json.starts_with('{');
    }
    let elements = json.strip_prefix('[');
    elements.is_some_and(|it| !it.trim_start().starts_with(']'))
}

/// Collects the fields of an object that have one of these names.
struct NamedFields<'s, 'n>(&'s BTreeSet<&'n str>);

impl<'de, 'n> Visitor<'de> for NamedFields<'_, 'n> {
    type Value = Vec<(&'n str, &'de RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        let mut found = Self::Value::new();
        while let Some(key) = map.next_key::<Cow<'de, str>>()? {
            // Go's parser ignores case, by Unicode's rules, so a service could read `Amount` where `amount` is signed.
            let folded = (!key.is_ascii()).then(|| key.to_uppercase().to_lowercase());
            let folded = folded.as_deref().unwrap_or(&key);
            let is_similar = self.0.iter().any(|name| name.eq_ignore_ascii_case(folded));
            match self.0.get(&*key) {
                Some(name) if found.iter().all(|(other, _)| other != name) => {
                    found.push((*name, map.next_value()?));
                }
                None if !is_similar => {
                    map.next_value::<IgnoredAny>()?;
                }
                Some(_) | None => return Err(A::Error::custom("a repeated key")),
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pointer: &str, body: &str) -> Result<Option<String>, Unreadable> {
        Ok(read_all(body.as_bytes(), &[&Pointer::parse(pointer).unwrap()])?.remove(0))
    }

    #[test]
    fn fields_are_read_as_text() {
        let body = r#" {"a": [{"b/c": "\u0041"}], "n": 1.50, "t": true, "z": null}"#;
        for (pointer, text) in [
            ("/a/0/b~1c", Some("A")),
            ("/n", Some("1.50")),
            ("/t", Some("true")),
            ("/z", None),
            ("/n/below", None),
            ("/missing", None),
        ] {
            assert_eq!(read(pointer, body).unwrap().as_deref(), text, "{pointer}");
        }
    }

    #[test]
    fn a_body_with_two_readings_is_refused() {
        for body in [
            r#"{"a": [{"s": 1, "s": 2}]}"#,
            r#"{"a": [{"s": 1, "\u0073": 2}]}"#,
            r#"{"a": [{"S": 1}]}"#,
            r#"{"a": [{"s": 1, "ſ": 2}]}"#,
            r#"{"a": [{"s": 1}, {"s": 2}]}"#,
            r#"{"a": {"0": {"s": 1}, "1": {"s": 2}}}"#,
            r#"{"a": [{"s": [1]}]}"#,
        ] {
            assert_eq!(read("/a/0/s", body), Err(Unreadable::Ambiguous), "{body}");
        }
        assert_eq!(read("/a", r#"{"a": 1} {"a": 2}"#), Err(Unreadable::NoJson));
    }
}
