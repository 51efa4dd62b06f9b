//! Decides what `send` sends: the body of `--data`, a sender's sample, or the events of a history.

use bytes::Bytes;
use http::{HeaderMap, HeaderName, HeaderValue, Request, Uri, header::CONTENT_TYPE};
use http_body_util::Full;
use jiff::Timestamp;
use serde_json::json;
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use super::{Args, deliver::RequestTemplate, sign::Scheme};
use crate::senders::sample::Sample;
use admin::history::KeptRequest;
use api::destination::Http;
use base::Event;
use command::Failure;
use decide::forward;
use delivery::shape::Shape;

pub(super) const FORM: &str = "application/x-www-form-urlencoded";

/// Time in a sample with `--id`, 2026-01-01. A gateway refuses a repeated id whose body has changed.
const REPEATABLE_TIME: Timestamp = Timestamp::constant(1_767_225_600, 0);

pub(super) enum Payload {
    /// The template's body.
    Body,
    /// The sample of the sender with this name.
    Sample(&'static str),
    /// The copies of a history's events, the oldest first.
    Stored(Vec<Event>, Box<Shape>),
}

impl Payload {
    pub(super) fn new(args: &Args, template: &RequestTemplate) -> Result<Self, Failure> {
        if let (None, Some((name, _))) = (&args.data, args.sender) {
            return Ok(Self::Sample(name));
        }
        let copies = read_export(&template.body);
        let Some(copies) = copies.map_err(|why| Failure::usage(format!("--data: {why}")))? else {
            return Ok(Self::Body);
        };
        if args.repeat > 1 || args.id.is_some() || args.event.is_some() {
            return Err(Failure::usage(
                "--data has events of a history, which keep their ids and types: remove --repeat, --id and --event",
            ));
        }
        let shape = plain_shape(&template.uri, &template.scheme)?;
        Ok(Self::Stored(copies, Box::new(shape)))
    }

    pub(super) const fn count(&self, args: &Args) -> u64 {
        match self {
            Self::Body | Self::Sample(_) => args.repeat,
            Self::Stored(copies, _) => copies.len() as u64,
        }
    }

    /// Creates the request for event `number`, counted from 1.
    pub(super) fn request(
        &self,
        template: &RequestTemplate,
        args: &Args,
        number: u64,
        unix_seconds: i64,
    ) -> Result<Request<Full<Bytes>>, Failure> {
        let id = event_id(args, number);
        match self {
            Self::Body => template.request(&id, unix_seconds),
            Self::Sample(sender) => {
                let time = match args.id {
                    Some(_) => REPEATABLE_TIME,
                    None => Timestamp::from_second(unix_seconds)?,
                };
                let (mut headers, body) = sample(sender, &id, time)?;
                if let Some(content_type) = &args.content_type {
                    headers.insert(CONTENT_TYPE, content_type.clone());
                }
                if let Some((header, given)) =
                    template.scheme.event_header().zip(args.event.as_ref())
                {
                    // Gitea has the type in two headers.
                    let own = headers.get(header).cloned();
                    for value in headers
                        .values_mut()
                        .filter(|it| Some(&**it) == own.as_ref())
                    {
                        value.clone_from(given);
                    }
                }
                template.request_with(headers, body, &id, unix_seconds)
            }
            Self::Stored(copies, shape) => {
                let copy = copies.get(usize::try_from(number - 1)?);
                let copy = copy.ok_or_else(|| format!("--data has no event {number}"))?;
                let mut shaped = shape.request(copy, &[])?;
                *shaped.method_mut() = template.method.clone();
                template.forwarded(shaped, copy, unix_seconds)
            }
        }
    }
}

/// Returns the delivery id of event `number`, counted from 1.
fn event_id(args: &Args, number: u64) -> String {
    match &args.id {
        Some(id) if args.repeat == 1 => id.clone(),
        Some(id) => format!("{id}-{number}"),
        None => Uuid::new_v4().to_string(),
    }
}

/// Returns the headers and the body of a sender's sample. All ids in them follow from `id`.
pub(super) fn sample(
    sender: &str,
    id: &str,
    time: Timestamp,
) -> Result<(HeaderMap, Bytes), Failure> {
    let digest: [u8; 32] = Sha256::digest(id).into();
    let unique = u64::from_be_bytes(digest.first_chunk().copied().unwrap_or_default());
    let sample = Sample::new(sender, unique, time);
    let sample =
        sample.ok_or_else(|| format!("{sender} has no sample event: give one with --data"))?;
    let mut headers = HeaderMap::new();
    for (name, value) in sample.headers {
        headers.append(HeaderName::try_from(name)?, HeaderValue::try_from(value)?);
    }
    Ok((headers, sample.body.into()))
}

/// Returns the copies of the events in an export of a history. `None`: the data is a body.
fn read_export(data: &[u8]) -> Result<Option<Vec<Event>>, String> {
    let text = match decide::media::decode_file(data) {
        Ok(text) => text,
        Err(malformed) if KeptRequest::parse_lines(&malformed.lossy).is_some() => {
            return Err(format!(
                "it has events of a history, but {malformed}: convert it to UTF-8, as with iconv"
            ));
        }
        Err(_) => return Ok(None),
    };
    let Some(requests) = KeptRequest::parse_lines(&text).transpose()? else {
        return Ok(None);
    };
    let mut copies = Vec::new();
    for kept in requests {
        copies.push(forward::local_copy(&kept.ingestor, &kept.to_event()?));
    }
    Ok(Some(copies))
}

/// Returns the shape of the Destination that `init` would write for this URL and scheme.
pub(crate) fn plain_shape(url: &Uri, scheme: &Scheme) -> Result<Shape, Failure> {
    // Twilio's signature covers a body that is no form only by its hash in the query.
    let passes_query = scheme.auth().twilio.is_some() && url.query().is_none();
    let spec = json!({ "url": url.to_string(), "query": passes_query.then_some("queryValues") });
    let spec: Http = serde_json::from_value(spec)?;
    Shape::new(&spec)
        .map_err(|invalid| Failure::usage(format!("the URL can't be used: {}", invalid.why)))
}

/// Returns the Content-Type for the body of `--data`: that of the flag, else the sender's that fits, else JSON.
pub(super) fn content_type(args: &Args, body: &[u8]) -> HeaderValue {
    let of_sender = || {
        let (_, sender) = args.sender?;
        let types = sender.webhook.get("contentTypes")?.as_array()?;
        let is_json = matches!(body.trim_ascii_start().first(), Some(b'{' | b'['));
        let is_form = !is_json && body.contains(&b'=');
        let form = types.iter().find(|it| is_form && **it == FORM);
        form.or_else(|| types.first())?.as_str()?.parse().ok()
    };
    let chosen = args.content_type.clone().or_else(of_sender);
    chosen.unwrap_or(HeaderValue::from_static("application/json"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(number: u8) -> String {
        let event = json!({
            "id": "log/1", "ingestor": "shop/hook", "gateway": "local", "eventId": "a", "bytes": 1,
            "acceptedAt": format!("2026-01-01T00:00:0{number}Z"), "headers": [], "query": "", "body": number.to_string(),
        });
        event.to_string()
    }

    #[test]
    fn an_export_is_read_as_lines_or_as_a_list() {
        let (older, newer) = (line(1), line(2));
        for text in [
            format!("{newer}\n{older}\n"),
            format!("\u{feff}{newer}\r\n\r\n{older}"),
            format!("[\n  {newer},\n  {older}\n]"),
        ] {
            let copies = read_export(text.as_bytes()).unwrap().unwrap();
            let bodies = Vec::from_iter(copies.iter().map(|it| &it.body));
            assert_eq!(bodies, ["1", "2"], "{text}");
        }
        let marked = format!("\u{feff}{older}");
        let utf16 = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        assert_eq!(read_export(&utf16).unwrap().unwrap()[0].body, "1");
    }

    #[test]
    fn a_damaged_export_is_refused() {
        let line = line(1);
        for (data, complaint) in [
            (format!("note: a remark\n{line}").into_bytes(), "at line 1"),
            (format!("{line}\nnote: a remark").into_bytes(), "at line 2"),
            (format!("{{}}\n{line}").into_bytes(), "item 1 is no event"),
            (line.trim_end_matches('}').into(), "at line 1"),
            ([line.as_bytes(), b"\xfc"].concat(), "not valid UTF-8"),
        ] {
            let why = read_export(&data).unwrap_err();
            assert!(why.contains(complaint), "{why}");
        }
    }

    #[test]
    fn other_data_is_a_body() {
        let quoting = format!(r#"{{"about":{}}}"#, line(1));
        let with_text = format!("a heading\n{quoting}");
        for body in [
            quoting.as_bytes(),
            with_text.as_bytes(),
            b"[]",
            b"a=1",
            b"{}\n{}",
            b"\xff\x00",
        ] {
            assert!(read_export(body).unwrap().is_none(), "{body:?}");
        }
    }
}
