//! Checks a captured request as a gateway would, for users who want to know why it is refused. Does no I/O.
//!
//! A gateway stops at the first check that a request fails. Here each is made, so that all that has to be
//! mended is told at once.

use http::{HeaderName, header::CONTENT_TYPE};
use sha2::{Digest as _, Sha256};
use uuid::Uuid;

use base::{Event, IngestorUid, Millis, Origin, PackedHeaders, PayloadDigest, SpecDigest};
use endpoint::{
    encoding,
    identity::{IdSources, identify},
    media,
    problem::{Kind, Problem},
    routes::Endpoint,
    split::{self, Parts, Split},
};
use verify::{Accepted, Rejected, Rejection, Request, Verifier};

/// One check of a captured request, and its result: what is right, or what is wrong.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Step {
    pub(crate) name: &'static str,
    pub(crate) verdict: Result<String, Problem>,
}

/// What `split` makes of a request.
pub(crate) enum SplitRequest {
    Parts(Parts),
    /// The text says why the request stays one event.
    Whole(&'static str),
    /// The same, although it may have several entries.
    Unsplit(&'static str),
}

/// Runs the gateway's checks that depend on the request alone, in the gateway's order, and returns one `Step` (name and
/// result) for each. The last step, "delivery", reports the id by which a redelivery is recognized.
pub(crate) fn judge(
    endpoint: &Endpoint,
    verifiers: &[Verifier],
    request: &Request<'_>,
) -> Vec<Step> {
    let unpacked = unpack_body(endpoint, request);
    let content_type = media::media_type(request.headers).unwrap_or_default();
    let length = Some(request.body.len() as u64);
    let accepted_type = media::check_unless_heartbeat(endpoint, request.headers, length);
    let accepted_type = accepted_type.map(|()| content_type.to_owned());
    let mut steps = vec![
        step("method", check_method(endpoint, request)),
        step("contentType", accepted_type),
        step("size", check_body_size(endpoint, request)),
    ];
    let unpacked_body = match &unpacked {
        Ok(unpacked_body) => unpacked_body.as_deref(),
        Err(problem) => {
            steps.push(step("encoding", Err(problem.clone())));
            None
        }
    };
    // `wish` recognizes a signed control message, such as the confirmation of an Amazon SNS subscription.
    if verifiers.iter().any(|entry| entry.wish(request).is_some()) {
        let message =
            "it is signed, and asks the gateway to confirm a subscription: it is no event";
        steps.push(step("signature", Ok(message.to_owned())));
        return steps;
    }
    let body = unpacked_body.unwrap_or(request.body);
    // A form may wrap the JSON in its field `payload`, and the sender may have signed only that.
    let form_payload = decide::body::wrapped(content_type, body);
    let other_bodies = [unpacked_body, form_payload.as_deref().map(str::as_bytes)];
    let verdict = verify_any_body(verifiers, request, &other_bodies);
    let accepted = verdict.as_ref().ok();
    let id = accepted.map(|accepted| describe_delivery_id(endpoint, accepted, request, body));
    let verdict =
        verdict.map(|accepted| format!("it is accepted by the entry {}", accepted.scheme));
    steps.push(step("signature", verdict.map_err(Problem::unverified)));
    let parsed = media::check_body(endpoint, content_type, body);
    steps.push(step(
        "body",
        parsed.map(|()| format!("{} bytes", body.len())),
    ));
    let stored = stored_event(endpoint, request).ok();
    let split = stored.and_then(|event| split(endpoint, &event).transpose());
    let id = id.map(|id| id.map(|id| describe_entry_ids(split.as_ref()).unwrap_or(id)));
    steps.extend(split.map(|split| step("split", split.map(|it| it.describe()))));
    steps.extend(id.map(|id| step("delivery", id)));
    steps
}

/// Splits a request as a gateway does. `None`: the endpoint has no `split`.
pub(crate) fn split(endpoint: &Endpoint, request: &Event) -> Result<Option<SplitRequest>, Problem> {
    Ok(split::split(endpoint, request)?.map(|split| match split {
        Split::Batch(batch) => SplitRequest::Parts(batch.into_parts()),
        Split::NoList => SplitRequest::Whole(
            "the request stays one event, since it has no entries where split looks for them",
        ),
        Split::Ambiguous => SplitRequest::Unsplit(
            "the request stays one event, since split.at may mean several of its values",
        ),
        Split::NoJson => SplitRequest::Unsplit(
            "the request stays one event, since split needs strict JSON in UTF-8",
        ),
    }))
}

impl SplitRequest {
    fn describe(&self) -> String {
        let Parts { events, repeats } = match self {
            Self::Parts(parts) => parts,
            Self::Whole(why) | Self::Unsplit(why) => return (*why).to_owned(),
        };
        match (events.len() + repeats.len(), events.len()) {
            (1, _) => "its entry becomes an event".to_owned(),
            (entries, 1) => format!("its {entries} entries are equal, and become one event"),
            (entries, events) => format!("its {entries} entries become {events} events"),
        }
    }
}

/// `None`: the request isn't split, so its own id counts.
fn describe_entry_ids(split: Option<&Result<SplitRequest, Problem>>) -> Option<String> {
    let Ok(SplitRequest::Parts(parts)) = split? else {
        return None;
    };
    let first = &parts.events.first()?.event_id;
    Some(format!("each entry has an id, and the first is {first}"))
}

/// Verifies a request with the entries of `auth`. After a bad signature, it tries `other_bodies` that the sender may
/// have signed instead, such as the decompressed one. The error is that of the first entry whose signature is present.
pub(crate) fn verify_any_body<'a>(
    verifiers: &[Verifier],
    request: &Request<'a>,
    other_bodies: &[Option<&'a [u8]>],
) -> Result<Accepted<'a>, Rejection> {
    let security_headers: Vec<_> = verifiers
        .iter()
        .flat_map(Verifier::security_headers)
        .collect();
    let mut verdict = verify::judge(verifiers, &security_headers, *request);
    for body in other_bodies.iter().flatten() {
        if matches!(&verdict, Err(rejection) if rejection.why == Rejected::BadSignature) {
            verdict = verify::judge(verifiers, &security_headers, Request { body, ..*request });
        }
    }
    verdict
}

/// Returns the event of an accepted request, before any `split`. Its body is decompressed, headers with credentials are
/// left out, and a request without a media type gets the default one.
pub(crate) fn stored_event(endpoint: &Endpoint, request: &Request<'_>) -> Result<Event, Problem> {
    let unpacked = unpack_body(endpoint, request)?;
    let default_type = media::assumed_type(request.headers);
    let of_packed_body = encoding::headers_of_packed_body(request.headers);
    let is_stored = |name: &HeaderName| {
        let is_replaced = default_type.is_some() && *name == CONTENT_TYPE;
        let describes_packed_body = of_packed_body.contains(&name.as_str());
        !is_replaced && !describes_packed_body && !endpoint.hidden.contains(name)
    };
    let stored = request.headers.iter().filter(|(name, _)| is_stored(name));
    let stored = stored.map(|(name, value)| {
        let value = decide::forward::stored_value(value.as_bytes());
        (name.as_str(), value)
    });
    let default_type = default_type.map(|media_type| ("content-type", media_type.into()));
    let headers: Vec<_> = stored.chain(default_type).collect();
    let body = unpacked.unwrap_or_else(|| request.body.to_vec());
    let query = request
        .target
        .split_once('?')
        .map_or("", |(_, query)| query);
    Ok(Event {
        accepted_at: Millis(request.now.saturating_mul(1_000)),
        query: query.into(),
        ..trial_event(PackedHeaders::new(&headers), body)
    })
}

/// Makes an event of a request that no gateway has accepted. Its ids, digests and time are placeholders.
pub(crate) fn trial_event(headers: PackedHeaders, body: Vec<u8>) -> Event {
    Event {
        ingestor: IngestorUid("".into()),
        spec: SpecDigest([0; 32]),
        event_id: "".into(),
        key: None,
        payload: PayloadDigest([0; 32]),
        accepted_at: Millis(0),
        origin: Origin::Request,
        traceparent: None,
        headers,
        query: "".into(),
        body: body.into(),
    }
}

fn step(name: &'static str, verdict: Result<String, Problem>) -> Step {
    Step { name, verdict }
}

fn check_method(endpoint: &Endpoint, request: &Request<'_>) -> Result<String, Problem> {
    if endpoint.methods.contains(request.method) {
        return Ok(request.method.to_string());
    }
    let allowed: Vec<_> = endpoint.methods.iter().map(http::Method::as_str).collect();
    let problem = Kind::MethodNotAllowed.because("the endpoint serves other methods");
    Err(problem.with_operator_note(format!(
        "it is a {}, and the endpoint serves {}",
        request.method,
        allowed.join(", ")
    )))
}

/// Checks the body's size against the endpoint's `maxBodyBytes`. `Ok` has a text that shows both to the user.
fn check_body_size(endpoint: &Endpoint, request: &Request<'_>) -> Result<String, Problem> {
    let (bytes, max) = (request.body.len(), endpoint.max_body);
    if bytes > max {
        let problem = Problem::too_large(max);
        return Err(
            problem.with_operator_note(format!("it has {bytes} bytes, and maxBodyBytes is {max}"))
        );
    }
    Ok(format!("{bytes} of {max} bytes"))
}

/// Decompresses the request's body. `None`: it isn't compressed.
fn unpack_body(endpoint: &Endpoint, request: &Request<'_>) -> Result<Option<Vec<u8>>, Problem> {
    let coding = encoding::declared(request.headers)?;
    let coding = coding.filter(|coding| coding.matches_magic(request.body));
    let unpack =
        |coding: encoding::Coding| coding.unpack(request.body, endpoint.max_body, |_bytes| Ok(()));
    coding.map(unpack).transpose()
}

/// Returns a text for people that names the id by which a repeated delivery of the request is recognized.
fn describe_delivery_id(
    endpoint: &Endpoint,
    accepted: &Accepted<'_>,
    request: &Request<'_>,
    body: &[u8],
) -> Result<String, Problem> {
    // The UID and the UUID are placeholders, since this event is never stored.
    let sources = IdSources {
        accepted: accepted.clone(),
        headers: request.headers,
        body,
        digest: &PayloadDigest(Sha256::digest(body).into()),
        generated_id: Uuid::nil(),
    };
    let (delivery, _) = identify(&IngestorUid("".into()), endpoint, sources)?;
    Ok(match delivery.key {
        Some(_) => format!("its id is {}", delivery.event_id),
        None => "it has no id, so a repeated delivery would be a new event".to_owned(),
    })
}
