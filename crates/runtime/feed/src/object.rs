//! Parses lists and watches. An object's JSON loses only `metadata.managedFields`, which is often half of it.

use std::fmt;

use bytes::Bytes;
use serde::{
    Deserialize, Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;

use crate::Version;

/// Begins the id of each event that an object becomes, and of no other.
pub const EVENT_ID_PREFIX: &str = "object/";

/// One version of a Kubernetes object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// Namespace and name of the object. API servers order their lists by it.
    pub key: Box<str>,
    pub uid: Box<str>,
    pub version: Version,
    /// The object as JSON.
    pub body: Bytes,
    /// True if the object was deleted; `body` is then its last state before that.
    pub gone: bool,
    pub managers: Box<[Manager]>,
}

/// An entry of an object's `managedFields`, without the fields that it owns. What the entry lacks is empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Deserialize)]
#[serde(default)]
pub struct Manager {
    #[serde(rename = "manager")]
    pub name: Box<str>,
    pub subresource: Box<str>,
    /// The second in which it last changed a field.
    pub time: Option<Box<str>>,
}

impl Object {
    /// Returns about how much memory its body and its managers take.
    pub(crate) fn bytes(&self) -> usize {
        let texts = self.managers.iter().map(|it| {
            it.name.len() + it.subresource.len() + it.time.as_deref().map_or(0, str::len)
        });
        self.body.len() + size_of_val(&*self.managers) + texts.sum::<usize>()
    }

    /// Returns the id of the event that this version, or the deletion, of the object becomes.
    #[must_use]
    pub fn id(&self) -> String {
        if self.gone {
            format!("{EVENT_ID_PREFIX}{}/deleted", self.uid)
        } else {
            format!("{EVENT_ID_PREFIX}{}/{}", self.uid, self.version)
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    pub objects: Vec<Object>,
    /// `resourceVersion` at which the API server made the list.
    pub version: Version,
    /// Token for the next page of the list; `None`: this was the last.
    pub next: Option<Box<str>>,
}

/// A change of an object, or another message, that the API server sends in a watch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEvent {
    /// An object was made, or has begun to match the selectors.
    Added(Object),
    Modified(Object),
    /// An object has gone, or doesn't match the selectors any more.
    Deleted(Object),
    /// A bookmark of the Kubernetes API: the watch has sent all changes up to this version.
    Bookmark(Version),
    Error {
        /// HTTP status of the error: 410 if the API server has dropped the changes.
        code: u16,
        message: String,
    },
}

/// Why a source can't use an answer of the API server.
#[derive(Debug, thiserror::Error)]
pub enum Unreadable {
    #[error("the answer is no JSON that an API server sends: {0}")]
    Json(#[from] serde_json::Error),
    #[error("an object has no uid, by which its versions would be told from those of others")]
    NoUid,
    #[error("the version {0:?} is no number, so that nobody can say which of two is newer")]
    Version(String),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WireList<'a> {
    kind: Option<String>,
    api_version: Option<String>,
    metadata: WireListMeta,
    #[serde(borrow)]
    items: Option<Vec<&'a RawValue>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct WireListMeta {
    resource_version: String,
    #[serde(rename = "continue")]
    next: Option<Box<str>>,
}

#[derive(Deserialize)]
struct WireEvent<'a> {
    #[serde(rename = "type")]
    kind: String,
    #[serde(borrow)]
    object: &'a RawValue,
}

#[derive(Deserialize)]
struct WireStatus {
    code: Option<u16>,
    message: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct WireMeta {
    namespace: Option<String>,
    name: Option<String>,
    uid: Option<Box<str>>,
    resource_version: Option<String>,
    #[serde(default, deserialize_with = "managers")]
    managed_fields: Box<[Manager]>,
}

/// Malformed entries, which only an aggregated API could send, cost the managers' names and not the object.
fn managers<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Box<[Manager]>, D::Error> {
    let entries = <&RawValue>::deserialize(deserializer)?;
    Ok(serde_json::from_str(entries.get()).unwrap_or_default())
}

#[derive(Deserialize)]
struct WireObject {
    metadata: WireMeta,
}

/// The fields of a JSON object in their order, each as it was written.
struct Fields<'a>(Vec<(String, &'a RawValue)>);

impl<'de: 'a, 'a> Deserialize<'de> for Fields<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct FieldsVisitor;

        impl<'de> Visitor<'de> for FieldsVisitor {
            type Value = Fields<'de>;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Self::Value, A::Error> {
                let mut fields = Vec::new();
                while let Some(field) = map.next_entry()? {
                    fields.push(field);
                }
                Ok(Fields(fields))
            }
        }

        deserializer.deserialize_map(FieldsVisitor)
    }
}

/// Parses a page of a list, as the API server sends it.
///
/// # Errors
/// The text is no list of objects, or an object has no UID, or a version is no number.
pub fn parse_page(body: &[u8]) -> Result<Page, Unreadable> {
    let list: WireList<'_> = serde_json::from_slice(body)?;
    let kind = list.kind.as_deref();
    let kind = kind.and_then(|kind| kind.strip_suffix("List"));
    let list_fields = [("apiVersion", list.api_version.as_deref()), ("kind", kind)];
    let items = list.items.unwrap_or_default().into_iter();
    let objects: Result<Vec<_>, _> = items.map(|item| parse_object(item, &list_fields)).collect();
    Ok(Page {
        objects: objects?,
        version: parse_version(list.metadata.resource_version)?,
        next: list.metadata.next.filter(|token| !token.is_empty()),
    })
}

/// Parses a line of a watch, as the API server sends it.
///
/// # Errors
/// The text is no message of a watch, or an object has no UID, or a version is no number.
pub fn parse_watch_event(line: &[u8]) -> Result<WatchEvent, Unreadable> {
    let event: WireEvent<'_> = serde_json::from_slice(line)?;
    Ok(match event.kind.as_str() {
        "BOOKMARK" => {
            let bookmark: WireObject = serde_json::from_str(event.object.get())?;
            let version = bookmark.metadata.resource_version.unwrap_or_default();
            WatchEvent::Bookmark(parse_version(version)?)
        }
        "ERROR" => {
            let status: WireStatus = serde_json::from_str(event.object.get())?;
            WatchEvent::Error {
                code: status.code.unwrap_or(500),
                message: status.message.unwrap_or_default(),
            }
        }
        "DELETED" => WatchEvent::Deleted(Object {
            gone: true,
            ..parse_object(event.object, &[])?
        }),
        "ADDED" => WatchEvent::Added(parse_object(event.object, &[])?),
        _ => WatchEvent::Modified(parse_object(event.object, &[])?),
    })
}

/// Parses an object of a list or a watch, and takes `managedFields` out of its body. The items of a list may lack
/// `apiVersion` and `kind`, so `list_fields` has the list's values, which are added where they are missing.
fn parse_object(
    raw: &RawValue,
    list_fields: &[(&str, Option<&str>)],
) -> Result<Object, Unreadable> {
    let Fields(fields) = serde_json::from_str(raw.get())?;
    let has = |name: &str| fields.iter().any(|(field, _)| field == name);
    let mut body = Vec::with_capacity(raw.get().len() + 64);
    let mut meta = WireMeta::default();
    for (name, value) in list_fields {
        if let Some(value) = value.filter(|_| !has(name)) {
            write_separator_and_key(&mut body, name)?;
            serde_json::to_writer(&mut body, value)?;
        }
    }
    for (name, value) in &fields {
        write_separator_and_key(&mut body, name)?;
        if name == "metadata" {
            meta = serde_json::from_str(value.get())?;
            write_without_managed_fields(&mut body, value)?;
        } else {
            body.extend_from_slice(value.get().as_bytes());
        }
    }
    body.extend_from_slice(if body.is_empty() { b"{}" } else { b"}" });
    let name = meta.name.unwrap_or_default();
    Ok(Object {
        key: match meta.namespace {
            Some(namespace) => format!("{namespace}/{name}").into(),
            None => name.into(),
        },
        gone: false,
        managers: meta.managed_fields,
        uid: meta.uid.ok_or(Unreadable::NoUid)?,
        version: parse_version(meta.resource_version.unwrap_or_default())?,
        // Frees the capacity left over from `managedFields`, since the object may wait in memory for the journal.
        body: body.into_boxed_slice().into(),
    })
}

/// Appends an object's `metadata` as JSON to `output`, without the field `managedFields`.
fn write_without_managed_fields(
    output: &mut Vec<u8>,
    metadata: &RawValue,
) -> Result<(), Unreadable> {
    let Fields(fields) = serde_json::from_str(metadata.get())?;
    let mut json = Vec::with_capacity(metadata.get().len());
    for (name, value) in fields.iter().filter(|(name, _)| name != "managedFields") {
        write_separator_and_key(&mut json, name)?;
        json.extend_from_slice(value.get().as_bytes());
    }
    json.extend_from_slice(if json.is_empty() { b"{}" } else { b"}" });
    output.append(&mut json);
    Ok(())
}

/// Writes `{` if `body` is empty and `,` otherwise, and then a JSON key with its colon.
fn write_separator_and_key(body: &mut Vec<u8>, name: &str) -> Result<(), Unreadable> {
    body.push(if body.is_empty() { b'{' } else { b',' });
    serde_json::to_writer(&mut *body, name)?;
    body.push(b':');
    Ok(())
}

fn parse_version(text: String) -> Result<Version, Unreadable> {
    text.parse().map_err(|_error| Unreadable::Version(text))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parsed(object: &Object) -> Value {
        serde_json::from_slice(&object.body).unwrap()
    }

    #[test]
    fn items_gain_kind_and_lose_managed_fields() {
        let list = json!({
            "kind": "ConfigMapList", "apiVersion": "v1",
            "metadata": { "resourceVersion": "90", "continue": "abc" },
            "items": [
                { "metadata": { "name": "a", "namespace": "n", "uid": "u1", "resourceVersion": "7",
                    "managedFields": [{ "manager": "kubectl" }], "labels": { "x": "{\"y\":1}" } },
                  "data": { "k\"ey": "\u{e4}\n" } },
                { "apiVersion": "other/v1", "kind": "Other",
                  "metadata": { "uid": "u2", "resourceVersion": "8" } },
            ],
        });
        let page = parse_page(list.to_string().as_bytes()).unwrap();
        assert_eq!((page.version, page.next.as_deref()), (90, Some("abc")));
        assert_eq!(
            parsed(&page.objects[0]),
            json!({
                "apiVersion": "v1", "kind": "ConfigMap",
                "metadata": { "name": "a", "namespace": "n", "uid": "u1", "resourceVersion": "7",
                    "labels": { "x": "{\"y\":1}" } },
                "data": { "k\"ey": "\u{e4}\n" },
            })
        );
        let [first, second] = &page.objects[..] else {
            panic!("{page:?}")
        };
        assert_eq!((&*first.key, &*first.id()), ("n/a", "object/u1/7"));
        assert_eq!((&*second.key, &*second.id()), ("", "object/u2/8"));
        assert_eq!(parsed(second)["kind"], "Other");
    }

    #[test]
    fn managers_are_handed_over_and_never_cost_the_object() {
        let managers = |entries: Value| {
            let metadata = json!({ "uid": "u", "resourceVersion": "9", "managedFields": entries });
            let list = json!({ "metadata": { "resourceVersion": "9" }, "items": [{ "metadata": metadata }] });
            let mut page = parse_page(list.to_string().as_bytes()).unwrap();
            page.objects.remove(0).managers.into_vec()
        };
        let time = "2026-11-23T09:00:00Z";
        let entries = json!([
            { "manager": "helm", "operation": "Apply", "time": time, "fieldsV1": { "f:spec": {} } },
            { "manager": "kubectl", "subresource": "scale", "time": null },
        ]);
        let manager = |name: &str, subresource: &str, time: Option<&str>| Manager {
            name: name.into(),
            subresource: subresource.into(),
            time: time.map(Into::into),
        };
        let expected = [
            manager("helm", "", Some(time)),
            manager("kubectl", "scale", None),
        ];
        assert_eq!(managers(entries), expected);
        for malformed in [json!(null), json!("x"), json!([{ "manager": 1 }])] {
            assert_eq!(managers(malformed), []);
        }
    }

    #[test]
    fn empty_last_page_is_parsed() {
        let list = br#"{"metadata":{"resourceVersion":"5","continue":""},"items":null}"#;
        let page = parse_page(list).unwrap();
        assert_eq!((page.objects.len(), page.version, page.next), (0, 5, None));
    }

    #[test]
    fn lines_of_a_watch() {
        let line = |kind: &str| {
            let object = json!({ "kind": "X", "metadata": { "uid": "u", "resourceVersion": "9" } });
            json!({ "type": kind, "object": object }).to_string()
        };
        let read = |text: &str| parse_watch_event(text.as_bytes()).unwrap();
        assert!(matches!(read(&line("ADDED")), WatchEvent::Added(one) if one.version == 9));
        assert!(matches!(read(&line("MODIFIED")), WatchEvent::Modified(one) if one.version == 9));
        let deleted = read(&line("DELETED"));
        assert!(matches!(deleted, WatchEvent::Deleted(one) if one.id() == "object/u/deleted"));
        assert_eq!(read(&line("BOOKMARK")), WatchEvent::Bookmark(9));
        let gone = r#"{"type":"ERROR","object":{"kind":"Status","code":410,"message":"too old"}}"#;
        let (code, message) = (410, "too old".to_owned());
        assert_eq!(read(gone), WatchEvent::Error { code, message });
    }

    #[test]
    fn missing_uid_or_version_is_refused() {
        let error_for = |metadata: Value| {
            let line = json!({ "type": "ADDED", "object": { "metadata": metadata } });
            parse_watch_event(line.to_string().as_bytes()).unwrap_err()
        };
        let no_uid = error_for(json!({ "resourceVersion": "9" }));
        assert!(matches!(no_uid, Unreadable::NoUid));
        let odd = error_for(json!({ "uid": "u", "resourceVersion": "1:2" }));
        assert!(matches!(odd, Unreadable::Version(text) if text == "1:2"));
    }

    #[test]
    fn arbitrary_text_never_panics() {
        proptest::proptest!(|(bytes: Vec<u8>, text: String)| {
            for one in [&bytes[..], text.as_bytes()] {
                drop((parse_page(one), parse_watch_event(one)));
            }
        });
    }
}
