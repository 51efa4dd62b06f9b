//! Creates the requests of `zen-fabric send`, sends them on schedule, and counts the answers.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use futures::StreamExt as _;
use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use http_body_util::Full;
use uuid::Uuid;

use super::{Args, payload::Payload, sign::Scheme};
use crate::http::Client;
use base::{
    Event,
    time::{Clock as _, SystemClock},
};
use command::{
    Exit, Failure, Streams,
    output::{Format, printable},
};
use delivery::sign::Attempt;

const USER_AGENT: HeaderValue =
    HeaderValue::from_static(concat!("zen-fabric/", env!("CARGO_PKG_VERSION")));

/// Maximum number of unanswered events: enough to hold a rate against a distant endpoint, few enough to be polite.
const MAX_IN_FLIGHT: usize = 32;

/// Parts that all events which a command sends have in common.
#[derive(Debug)]
pub struct RequestTemplate {
    pub method: Method,
    pub uri: Uri,
    pub content_type: HeaderValue,
    pub headers: HeaderMap,
    pub event: Option<HeaderValue>,
    pub wait: Option<u8>,
    pub scheme: Scheme,
    pub body: Bytes,
}

impl RequestTemplate {
    /// Returns a template for POST requests with JSON, and without further headers.
    pub fn post(uri: Uri, scheme: Scheme) -> Self {
        Self {
            method: Method::POST,
            uri,
            content_type: HeaderValue::from_static("application/json"),
            headers: HeaderMap::new(),
            event: None,
            wait: None,
            scheme,
            body: Bytes::new(),
        }
    }

    /// Creates the request for one event with the template's body.
    pub fn request(&self, id: &str, unix_seconds: i64) -> Result<Request<Full<Bytes>>, Failure> {
        let mut headers = HeaderMap::new();
        headers.insert(header::CONTENT_TYPE, self.content_type.clone());
        self.request_with(headers, self.body.clone(), id, unix_seconds)
    }

    /// Creates the request for one event with these headers and this body.
    pub(super) fn request_with(
        &self,
        mut headers: HeaderMap,
        body: Bytes,
        id: &str,
        unix_seconds: i64,
    ) -> Result<Request<Full<Bytes>>, Failure> {
        headers.entry(header::USER_AGENT).or_insert(USER_AGENT);
        let mut request = Request::new(body);
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.uri.clone();
        *request.headers_mut() = headers;
        let attempt = Attempt {
            id,
            request_id: &Uuid::new_v4().to_string(),
            event_type: self.event.as_ref(),
            unix_seconds,
        };
        self.finish(request, |request| self.scheme.sign(request, attempt))
    }

    /// Completes the request that a `Shape` has made for the copy of a stored event.
    pub(crate) fn forwarded(
        &self,
        shaped: Request<Bytes>,
        copy: &Event,
        unix_seconds: i64,
    ) -> Result<Request<Full<Bytes>>, Failure> {
        self.finish(shaped, |request| {
            self.scheme.sign_forwarded(request, copy, unix_seconds)
        })
    }

    /// Adds the signature. Headers that the user has given replace all others.
    fn finish(
        &self,
        mut request: Request<Bytes>,
        sign: impl FnOnce(&mut Request<Bytes>) -> Result<(), String>,
    ) -> Result<Request<Full<Bytes>>, Failure> {
        if let Some(seconds) = self.wait {
            let value = HeaderValue::from_str(&format!("wait={seconds}"))?;
            request.headers_mut().insert("prefer", value);
        }
        // Extending by a `HeaderMap` replaces. The signature depends on some headers, such as Content-Type.
        request.headers_mut().extend(self.headers.clone());
        sign(&mut request).map_err(Failure::usage)?;
        request.headers_mut().extend(self.headers.clone());
        Ok(request.map(Full::new))
    }
}

/// Returns how long after the start event `number`, counted from 1, is sent at `rate` events a second.
#[expect(clippy::cast_precision_loss, reason = "exact up to 2^53 deliveries")]
fn send_offset(number: u64, rate: Option<f64>) -> Duration {
    let seconds = rate.map_or(0.0, |rate| number.saturating_sub(1) as f64 / rate);
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

/// Sends the events, and prints the answers. Succeeds when every one of them is a 2xx.
pub(super) async fn send_all(
    client: &Client,
    template: &RequestTemplate,
    payload: &Payload,
    args: &Args,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let start = SystemClock.instant();
    let in_flight = if args.rate.is_some() {
        MAX_IN_FLIGHT
    } else {
        1
    };
    let count = payload.count(args);
    let deliveries = futures::stream::iter(1..=count).map(|number| async move {
        let offset = send_offset(number, args.rate);
        let elapsed = SystemClock.instant().saturating_duration_since(start);
        tokio::time::sleep(offset.saturating_sub(elapsed)).await;
        let unix_seconds = SystemClock.now().0.div_euclid(1000);
        let request = payload.request(template, args, number, unix_seconds)?;
        Ok::<_, Failure>(client.send(request).await)
    });
    let mut answers = std::pin::pin!(deliveries.buffered(in_flight));
    let mut counts: BTreeMap<String, u64> = BTreeMap::new();
    let mut exit = Exit::Success;
    while let Some(answer) = answers.next().await {
        let outcome = match answer? {
            Ok(answer) => {
                if !answer.status().is_success() {
                    exit = Exit::Failure;
                }
                match args.output {
                    _ if args.quiet => {}
                    Format::Text => print_answer(&answer, count == 1, streams)?,
                    Format::Json => streams.print_json_line(&answer_json(&answer))?,
                }
                status_text(answer.status())
            }
            Err(error) if count == 1 => return Err(error.into()),
            Err(error) => {
                exit = Exit::Failure;
                if !args.quiet {
                    write!(streams.err, "{}", Failure::from(error))?;
                }
                "no answer".to_owned()
            }
        };
        *counts.entry(outcome).or_default() += 1;
    }
    if args.quiet && args.output == Format::Json {
        streams.print_json_line(&counts)?;
    } else if count > 1 || args.quiet {
        for (outcome, count) in counts {
            writeln!(streams.for_people(args.output), "{count} × {outcome}")?;
        }
    }
    Ok(exit)
}

/// Returns an answer's status, headers and body. A body that is no JSON becomes a text.
fn answer_json(answer: &Response<Bytes>) -> serde_json::Value {
    let text = |bytes| String::from_utf8_lossy(bytes);
    let headers = answer.headers().iter();
    let headers: BTreeMap<_, _> = headers
        .map(|(name, value)| (name.as_str(), text(value.as_bytes())))
        .collect();
    let body: serde_json::Value =
        serde_json::from_slice(answer.body()).unwrap_or_else(|_no_json| text(answer.body()).into());
    serde_json::json!({ "status": answer.status().as_u16(), "headers": headers, "body": body })
}

/// Returns an HTTP status code with its meaning, such as `503 Service Unavailable`.
pub fn status_text(status: StatusCode) -> String {
    let reason = status.canonical_reason().unwrap_or_default();
    format!("{} {reason}", status.as_str())
}

/// Headers of a gateway's answer that say what became of the event.
const SHOWN_HEADERS: [&str; 5] = [
    "location",
    "preference-applied",
    "idempotency-replayed",
    "retry-after",
    "x-request-id",
];

fn print_answer(
    answer: &Response<Bytes>,
    with_headers: bool,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let body = printable(&String::from_utf8_lossy(answer.body()));
    if !with_headers {
        writeln!(streams.out, "{} {body}", answer.status().as_str())?;
        return Ok(());
    }
    writeln!(streams.out, "{}", status_text(answer.status()))?;
    for header in SHOWN_HEADERS {
        if let Some(value) = answer.headers().get(header) {
            let value = String::from_utf8_lossy(value.as_bytes()).into_owned();
            writeln!(streams.out, "{header}: {}", printable(&value))?;
        }
    }
    writeln!(streams.out, "{body}")?;
    Ok(())
}
