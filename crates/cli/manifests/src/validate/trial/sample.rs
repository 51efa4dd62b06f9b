//! Finds out what a file for `--try` holds.

use http::{
    HeaderValue,
    header::{CONTENT_TYPE, HOST, TRANSFER_ENCODING},
};
use serde_json::{Value, value::RawValue};

use crate::{
    objects::kind,
    validate::{
        Document, Input, documents,
        kept::{self, KeptSample},
    },
    verify::{self, CapturedRequest},
};
use delivery::Item;

const NOTHING: &str = "has no payload, no request and no objects";

pub(super) enum Sample {
    Requests(Vec<CapturedRequest>),
    History(Vec<KeptSample>),
    Objects {
        observations: Vec<Item>,
        others: Vec<Value>,
    },
}

impl Sample {
    /// Reads a file as the events of a history, or as Kubernetes objects if all its documents have an `apiVersion` and
    /// a `kind`, and otherwise as captured requests or payloads.
    pub(super) fn read(bytes: &[u8]) -> Result<Self, String> {
        // A captured request may have a compressed body.
        let Ok(text) = decide::media::decode_file(bytes) else {
            return Ok(Self::Requests(vec![capture(bytes)?]));
        };
        if let Some(events) = kept::read(&text) {
            return events.map(Self::History);
        }
        let file = Input {
            name: String::new(),
            text: text.into_owned(),
        };
        let text = file.text.trim_start();
        let is_object = |it: &Document| {
            ["apiVersion", "kind"]
                .iter()
                .all(|name| it.object.get(name).is_some())
        };
        match documents::read(&file) {
            Ok(objects) if objects.is_empty() => Err(NOTHING.to_owned()),
            Ok(objects) if objects.iter().all(is_object) => Self::of_objects(objects),
            // The YAML parser has size limits, which a long list of objects may exceed.
            Err(error) if text.starts_with("apiVersion:") => {
                let hint = "For many objects, use `kubectl get --output json`";
                Err(format!("{}\n{hint}", error.message))
            }
            Ok(_) | Err(_) if text.starts_with(['{', '[']) => {
                json_requests(text).map(Self::Requests)
            }
            Ok(_) | Err(_) => Ok(Self::Requests(vec![capture(text.as_bytes())?])),
        }
    }

    fn of_objects(objects: Vec<Document>) -> Result<Self, String> {
        let (mut observations, mut others) = (Vec::new(), Vec::new());
        for document in objects {
            if kind(&document.object) == "Observation" {
                let item = Item::parse(document.object.to_string().into());
                observations.push(item.map_err(|error| format!("{}: {error}", document.title()))?);
            } else {
                others.push(document.object);
            }
        }
        Ok(Self::Objects {
            observations,
            others,
        })
    }
}

/// Reads one JSON value, or several in a row. Each is a captured request, a list of them, or else a payload.
fn json_requests(text: &str) -> Result<Vec<CapturedRequest>, String> {
    let mut requests = Vec::new();
    for value in serde_json::Deserializer::from_str(text).into_iter::<&RawValue>() {
        let text = value
            .map_err(|error| format!("begins like JSON and is none: {error}"))?
            .get();
        if !is_json_capture(text) {
            requests.push(payload(text));
        } else if let Ok(list) = serde_json::from_str::<Vec<&RawValue>>(text) {
            for delivery in list {
                requests.push(capture(delivery.get().as_bytes())?);
            }
        } else {
            requests.push(capture(text.as_bytes())?);
        }
    }
    Ok(requests)
}

/// Returns whether JSON is a tool's record of a request. Payloads have members such as `body` and `headers`, too, but
/// hardly ever with the headers that each HTTP request has.
fn is_json_capture(text: &str) -> bool {
    verify::capture_headers(text.as_bytes()).is_some_and(|headers| {
        let mut names = headers.keys();
        names.any(|name| [CONTENT_TYPE, HOST].contains(name) || name.as_str().starts_with("x-"))
    })
}

/// Returns a request with this JSON as its body.
pub(super) fn payload(json: &str) -> CapturedRequest {
    let content_type = (CONTENT_TYPE, HeaderValue::from_static("application/json"));
    CapturedRequest {
        headers: [content_type].into_iter().collect(),
        body: Some(json.as_bytes().to_vec()),
        notes: vec!["the file is read as the body of a request without headers".to_owned()],
        ..CapturedRequest::default()
    }
}

fn capture(bytes: &[u8]) -> Result<CapturedRequest, String> {
    let mut captured = verify::parse_capture(bytes)?;
    captured.notes.clear();
    let encoding = captured.headers.get(TRANSFER_ENCODING);
    if encoding.is_some_and(|it| it.as_bytes().eq_ignore_ascii_case(b"chunked")) {
        // Most tools have joined the chunks already, and keep the header.
        let joined = captured.body.as_deref().and_then(join_chunks);
        captured.body = joined.or(captured.body);
    }
    Ok(captured)
}

/// Returns the content of a chunked HTTP body; `None` if it isn't one.
fn join_chunks(mut rest: &[u8]) -> Option<Vec<u8>> {
    let mut body = Vec::new();
    loop {
        let line = rest.split_inclusive(|byte| *byte == b'\n').next()?;
        let size = str::from_utf8(line).ok()?.split(';').next()?.trim();
        let size = usize::from_str_radix(size, 16).ok()?;
        if size == 0 {
            return Some(body);
        }
        let (chunk, after) = rest.get(line.len()..)?.split_at_checked(size)?;
        body.extend_from_slice(chunk);
        rest = after.trim_ascii_start();
    }
}
