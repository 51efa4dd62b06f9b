//! Creates the requests of `zen-fabric send`, sends them on schedule, and counts the answers.

use std::{collections::BTreeMap, time::Duration};

use bytes::Bytes;
use futures::StreamExt as _;
use http::{HeaderName, HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use http_body_util::Full;
use uuid::Uuid;

use super::{super::http::Client, sign::Scheme};
use base::time::Clock;
use command::{Exit, Failure, Streams, output::printable};
use verify::Outgoing;

/// Maximum number of events that are sent and not answered yet: enough to hold a rate against a distant endpoint,
/// few enough to be polite.
const IN_FLIGHT: usize = 32;

/// Parts that all events which a command sends have in common.
#[derive(Debug)]
pub(crate) struct Template {
    pub(crate) method: Method,
    pub(crate) uri: Uri,
    pub(crate) content_type: HeaderValue,
    pub(crate) headers: Vec<(HeaderName, HeaderValue)>,
    pub(crate) event: Option<HeaderValue>,
    pub(crate) wait: Option<u8>,
    pub(crate) scheme: Scheme,
    pub(crate) body: Bytes,
}

/// Number, rate and ids of the events that `zen-fabric send` sends.
#[derive(Debug)]
pub(super) struct Plan {
    pub(super) count: u64,
    pub(super) rate: Option<f64>,
    pub(super) id: Option<String>,
    pub(super) quiet: bool,
}

impl Template {
    /// Creates the HTTP request for one event. Headers that the user has given replace those of the signature
    /// scheme.
    pub(crate) fn request(
        &self,
        id: &str,
        unix_seconds: i64,
    ) -> Result<Request<Full<Bytes>>, Failure> {
        let mut request = Request::new(Full::new(self.body.clone()));
        *request.method_mut() = self.method.clone();
        *request.uri_mut() = self.uri.clone();
        let headers = request.headers_mut();
        headers.insert(header::CONTENT_TYPE, self.content_type.clone());
        headers.insert(
            header::USER_AGENT,
            HeaderValue::from_static(concat!("zen-fabric/", env!("CARGO_PKG_VERSION"))),
        );
        if let Some(seconds) = self.wait {
            let value = HeaderValue::from_str(&format!("wait={seconds}"))?;
            headers.insert("prefer", value);
        }
        let signed = self.scheme.headers(&Outgoing {
            method: &self.method,
            uri: &self.uri,
            body: &self.body,
            content_type: self.content_type.as_bytes(),
            id,
            request_id: &Uuid::new_v4().to_string(),
            event: self.event.as_ref(),
            now: unix_seconds,
        });
        headers.extend(signed.map_err(Failure::usage)?);
        for (name, _) in &self.headers {
            headers.remove(name);
        }
        for (name, value) in &self.headers {
            headers.append(name.clone(), value.clone());
        }
        Ok(request)
    }
}

impl Plan {
    fn id(&self, number: u64) -> String {
        match &self.id {
            Some(id) if self.count == 1 => id.clone(),
            Some(id) => format!("{id}-{number}"),
            None => Uuid::new_v4().to_string(),
        }
    }

    /// Returns when event `number`, counted from 1, must be sent after the start.
    fn send_offset(&self, number: u64) -> Duration {
        let gaps = Duration::try_from_secs_f64(
            self.rate
                .map_or(0.0, |rate| float(number.saturating_sub(1)) / rate),
        );
        gaps.unwrap_or(Duration::MAX)
    }
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a schedule; exact up to 2^53 deliveries"
)]
fn float(count: u64) -> f64 {
    count as f64
}

/// Sends all events, prints the answers, and succeeds when every one of them is a 2xx.
pub(super) async fn send_all(
    client: &Client,
    template: &Template,
    plan: &Plan,
    clock: &dyn Clock,
    streams: &mut Streams<'_>,
) -> Result<Exit, Failure> {
    let start = clock.instant();
    let in_flight = if plan.rate.is_some() { IN_FLIGHT } else { 1 };
    let deliveries = futures::stream::iter(1..=plan.count).map(|number| async move {
        let offset = plan.send_offset(number);
        let elapsed = clock.instant().saturating_duration_since(start);
        tokio::time::sleep(offset.saturating_sub(elapsed)).await;
        let request = template.request(&plan.id(number), clock.now().0.div_euclid(1000))?;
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
                if !plan.quiet {
                    print_answer(&answer, plan.count == 1, streams)?;
                }
                status_text(answer.status())
            }
            Err(error) if plan.count == 1 => return Err(error.into()),
            Err(error) => {
                exit = Exit::Failure;
                if !plan.quiet {
                    write!(streams.err, "{}", Failure::from(error))?;
                }
                "no answer".to_owned()
            }
        };
        *counts.entry(outcome).or_default() += 1;
    }
    if plan.count > 1 || plan.quiet {
        for (outcome, count) in counts {
            writeln!(streams.out, "{count} × {outcome}")?;
        }
    }
    Ok(exit)
}

/// Returns an HTTP status code with its meaning, such as `503 Service Unavailable`.
pub(crate) fn status_text(status: StatusCode) -> String {
    format!(
        "{} {}",
        status.as_str(),
        status.canonical_reason().unwrap_or_default()
    )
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
