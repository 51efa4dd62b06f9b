//! Sends the events to the service, and prints each result.

use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, Request, Response, header::LOCATION};
use serde_json::{Map, Value, json};

use super::{Args, destination::Destination};
use crate::{
    events::one_line,
    http::{Client, excerpt},
    send::{self, deliver::RequestTemplate, payload::plain_shape, sign::Scheme},
};
use admin::history::KeptRequest;
use base::{
    Event,
    time::{Clock as _, SystemClock},
};
use command::{Failure, Streams, output::Format};
use decide::forward;
use delivery::shape::{Shape, Warning};

/// Longest wait for the service's answer: it may stand at a breakpoint.
const ANSWER_TIMEOUT: Duration = Duration::from_hours(1);

pub(super) struct Forwarder<'a> {
    args: &'a Args,
    ingestor: &'a str,
    destination: Option<Destination>,
    shape: Shape,
    template: RequestTemplate,
    client: Client,
}

impl<'a> Forwarder<'a> {
    pub(super) fn new(
        args: &'a Args,
        ingestor: &'a str,
        destination: Option<Destination>,
        scheme: Scheme,
    ) -> Result<Self, Failure> {
        let url = args
            .to
            .url(destination.as_ref().map(|it| it.http.url.as_str()));
        let of_destination = destination.as_ref().map(|it| it.shape(&url)).transpose()?;
        let shape = match of_destination.flatten() {
            Some(shape) => shape,
            None => plain_shape(&url, &scheme)?,
        };
        let mut headers: HeaderMap = args.headers.iter().cloned().collect();
        if destination.as_ref().is_some_and(|it| it.gives_reply) {
            // With 0, the service would send the real user a follow-up message.
            let millis = ANSWER_TIMEOUT.as_secs() * 1_000;
            headers
                .entry("zen-reply-within")
                .or_insert_with(|| millis.into());
        }
        Ok(Self {
            args,
            ingestor,
            destination,
            shape,
            template: RequestTemplate {
                headers,
                ..RequestTemplate::post(url, scheme)
            },
            client: Client::new(args.ca_file.as_deref())?.waiting_for(ANSWER_TIMEOUT),
        })
    }

    /// Returns a sentence that says to which path the events go, and by whose settings. `None`: by those of the flags.
    pub(super) fn describe(&self) -> Option<String> {
        let (path, name) = (self.template.uri.path(), self.destination.as_ref()?.name());
        Some(format!(
            "Sending to the path {path}, with the settings of the Destination {name}."
        ))
    }

    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let destination = self.destination.as_ref();
        let warnings = [
            destination.and_then(|it| it.difference(&self.template.headers)),
            self.args.options.unused_flags(self.args.scheme),
            send::warnings::about_url(&self.template.uri),
        ];
        warnings.into_iter().flatten()
    }

    pub(super) async fn forward(
        &self,
        kept: &KeptRequest,
        streams: &mut Streams<'_>,
    ) -> Result<(), Failure> {
        let mut notes = Vec::new();
        let copy = self.select(kept, &kept.to_event()?, &mut notes);
        let shaped = copy.as_ref().map(|copy| self.shape.request(copy, &[]));
        let warning = shaped
            .iter()
            .flatten()
            .find_map(|it| it.extensions().get::<Warning>());
        notes.extend(warning.map(|Warning(text)| format!("warning: {text}")));
        for note in notes {
            writeln!(streams.err, "{}", one_line(&note))?;
        }
        let Some((copy, shaped)) = copy.zip(shaped) else {
            return Ok(());
        };
        let began_at = SystemClock.instant();
        let response = match shaped {
            Ok(shaped) => self
                .send(shaped, &copy)
                .await
                .map_err(|it| it.in_one_line()),
            Err(why) => Err(why),
        };
        let took = SystemClock.instant().saturating_duration_since(began_at);
        let millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        if self.args.output == Format::Json {
            return streams.print_json_line(&json_line(kept, response, millis));
        }
        let result = match response {
            Ok(response) => result_text(&response, millis),
            Err(why) => format!("failed: {why}"),
        };
        let time = kept.accepted_at.strftime("%H:%M:%S");
        let event_type = kept.event_type.as_deref().unwrap_or("-");
        let line = format!("{time}  {event_type}  {}  {result}", kept.event_id);
        Ok(writeln!(streams.out, "{}", one_line(&line))?)
    }

    /// Returns the copy that the service gets. `None`: the event is left out.
    fn select(&self, kept: &KeptRequest, event: &Event, notes: &mut Vec<String>) -> Option<Event> {
        let condition = self.args.condition.as_ref();
        match condition.map(|it| it.matches(event, self.ingestor)) {
            None | Some(Ok(true)) => {}
            Some(Ok(false)) => return None,
            Some(Err(why)) => {
                let id = &kept.event_id;
                notes.push(format!("left out {id}, since --where fails on it: {why}"));
                return None;
            }
        }
        let copy = forward::local_copy(&kept.ingestor, event);
        match &self.destination {
            Some(destination) => destination.select(event, copy, notes),
            None => Some(copy),
        }
    }

    async fn send(&self, shaped: Request<Bytes>, copy: &Event) -> Result<Response<Bytes>, Failure> {
        let now = SystemClock.now().0.div_euclid(1_000);
        let request = self.template.forwarded(shaped, copy, now)?;
        Ok(self.client.send(request).await?)
    }
}

fn json_line(
    kept: &KeptRequest,
    response: Result<Response<Bytes>, String>,
    millis: u64,
) -> Map<String, Value> {
    let mut fields = vec![
        ("id", json!(kept.id)),
        ("eventId", json!(kept.event_id)),
        ("millis", json!(millis)),
    ];
    match response {
        Ok(response) => {
            fields.push(("status", json!(response.status().as_u16())));
            fields.extend(redirect_target(&response).map(|url| ("location", json!(url))));
            fields.extend(refusal_text(&response).map(|text| ("answer", json!(text))));
        }
        Err(why) => fields.push(("error", json!(why))),
    }
    fields
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .collect()
}

fn result_text(response: &Response<Bytes>, millis: u64) -> String {
    let result = format!("{} in {millis} ms", response.status().as_u16());
    match (redirect_target(response), refusal_text(response)) {
        (Some(url), _) => format!(
            "{result}: redirect to {url}, which isn't followed, so put the final URL into --to"
        ),
        (None, Some(text)) => format!("{result}: {text}"),
        (None, None) => result,
    }
}

/// Returns the `Location` of a redirect without its query, which may have a credential.
fn redirect_target(response: &Response<Bytes>) -> Option<String> {
    let location = response.headers().get(LOCATION)?.as_bytes();
    let without_query = location.split(|byte| *byte == b'?').next()?;
    response
        .status()
        .is_redirection()
        .then(|| excerpt(without_query))
}

/// Returns the beginning of the body, if the service hasn't accepted the event.
fn refusal_text(response: &Response<Bytes>) -> Option<String> {
    let text = (!response.status().is_success()).then(|| excerpt(response.body()));
    text.filter(|text| !text.is_empty())
}
