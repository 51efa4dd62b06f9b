//! Checks a request before its body is read: framing, route, method, address, media type and length.

use core::net::IpAddr;
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use http::{
    header::{CONTENT_LENGTH, EXPECT, HOST, TRANSFER_ENCODING},
    request::Parts,
};
use http_body_util::BodyExt as _;
use hyper::body::Body as _;

use super::{ConnectionInfo, Refusal, Shared};
use crate::{
    connection::{framing::Framing, remainder::DrainOnDrop},
    intake::closed_problem,
};
use endpoint::{
    address, encoding, media,
    problem::{Kind, Problem},
    routes::{Route, State},
};

/// Maximum bytes that are read of a refused body, so that the connection goes on and the sender sees no reset.
const MAX_DISCARDED: u64 = 64 * 1_024;

/// Time limit for reading the body of a refused request.
const DISCARD_TIME: Duration = Duration::from_secs(1);

impl Shared {
    /// Makes the checks that don't need the request's body. `lookup` is the route at its path, or the kind of problem:
    /// `NotFound`, or `NotInSync` while Ingestors are still being loaded. A `Refusal` is a problem plus its route.
    pub(super) fn check_before_body(
        &self,
        head: &Parts,
        lookup: Result<Arc<Route>, Kind>,
        declared_length: Option<u64>,
        client: IpAddr,
        connection: ConnectionInfo<'_>,
    ) -> Result<Arc<Route>, Refusal> {
        self.check_header_size(head)?;
        check_framing(head, connection.framing)?;
        if self.draining.is_cancelled() && !connection.is_drill_sink {
            let problem = Kind::Draining.because("the gateway is shutting down; try again");
            return Err(problem.into());
        }
        let route = lookup.map_err(|kind| {
            if kind == Kind::NotInSync {
                kind.because("the gateway is starting; try again")
            } else if kind == Kind::NotFound && self.watch_health.is_refused() {
                // The API server forbids the watch of Ingestors (`Blind`), so the endpoint may exist unseen. Senders
                // don't retry after a 404, so they get a 503.
                Kind::Blind.because("the gateway can't see new endpoints at present; try again")
            } else {
                kind.because("there is no endpoint at this path")
            }
        })?;
        match self.check_endpoint(head, &route, declared_length, client) {
            Ok(()) => Ok(route),
            Err(problem) => Err(Refusal::at_route(&route, problem)),
        }
    }

    pub(super) fn check_header_size(&self, head: &Parts) -> Result<(), Problem> {
        let limits = &self.options.limits;
        // Each field counts its name, its value, and four bytes for colon, space and line end.
        let fields = head.headers.iter();
        let field_sizes = fields.map(|(name, value)| name.as_str().len() + value.len() + 4);
        let bytes: usize = field_sizes.sum();
        if head.headers.len() > limits.headers || bytes > limits.header_bytes {
            let (fields, bytes) = (limits.headers, limits.header_bytes);
            let why = format!("the header may have {fields} fields and {bytes} bytes");
            return Err(Kind::HeadersTooLarge.because(why));
        }
        let target = head.uri.path_and_query();
        if target.is_some_and(|target| target.as_str().len() > limits.target_bytes) {
            let why = format!("the request target may have {} bytes", limits.target_bytes);
            return Err(Kind::UriTooLong.because(why));
        }
        Ok(())
    }

    /// Checks that the client's address is allowed, and that its requests haven't failed too often.
    pub(super) fn check_client(&self, route: &Route, client: IpAddr) -> Result<(), Problem> {
        let networks = &route.endpoint.networks;
        if !networks.is_empty() && !address::within(networks, client) {
            let problem = Kind::AddressRefused.because("this address may not send here");
            return Err(
                problem.with_operator_note("the client's address is in none of allowedCIDRs")
            );
        }
        self.intake.check_address_limit(route, client)
    }

    /// Checks the method, client, media type, encoding and declared length, and that the endpoint is open.
    fn check_endpoint(
        &self,
        head: &Parts,
        route: &Route,
        declared_length: Option<u64>,
        client: IpAddr,
    ) -> Result<(), Problem> {
        let endpoint = &route.endpoint;
        if !endpoint.methods.contains(&head.method) {
            return Err(Kind::MethodNotAllowed.because("the endpoint serves other methods"));
        }
        self.check_client(route, client)?;
        if let State::Closed(kind) = route.state {
            return Err(closed_problem(kind));
        }
        media::check_unless_heartbeat(endpoint, &head.headers, declared_length)?;
        encoding::declared(&head.headers)?;
        let max = self.intake.max_body(route);
        let is_too_large = |length: u64| usize::try_from(length).unwrap_or(usize::MAX) > max;
        if declared_length.is_some_and(is_too_large) {
            return Err(Problem::too_large(max));
        }
        Ok(())
    }
}

/// Refuses a request whose length or host is ambiguous, as in request smuggling. `raw_framing` says whether the raw
/// header of a chunked request also had a `Content-Length`, which the HTTP library hides.
pub(super) fn check_framing(head: &Parts, raw_framing: Option<Framing>) -> Result<(), Problem> {
    let malformed = |why: &'static str| Err(Kind::Malformed.because(why));
    if head.version == http::Version::HTTP_11 && head.headers.get_all(HOST).iter().count() != 1 {
        return malformed("Host must come once");
    }
    if head.headers.get_all(CONTENT_LENGTH).iter().nth(1).is_some() {
        return malformed("Content-Length came twice");
    }
    let mut codings = head.headers.get_all(TRANSFER_ENCODING).iter();
    let Some(coding) = codings.next() else {
        return Ok(());
    };
    let coding = coding.to_str();
    let is_chunked = coding.is_ok_and(|coding| coding.trim().eq_ignore_ascii_case("chunked"));
    if !is_chunked || codings.next().is_some() {
        return malformed("Transfer-Encoding must be chunked");
    }
    match raw_framing {
        Some(Framing::Clean) => Ok(()),
        Some(Framing::ConflictingLength) => malformed("Content-Length beside Transfer-Encoding"),
        Some(Framing::Unknown) | None => {
            malformed("a chunked request must not be sent before the last answer came")
        }
    }
}

/// Reads and drops the body of a refused request, so that the connection can be reused. Sets `has_unread_body` instead
/// if the body is large, slow or of unknown length, or if the sender waits for `100 Continue`.
pub(super) async fn discard_body(
    mut body: DrainOnDrop,
    head: &Parts,
    has_unread_body: &AtomicBool,
) {
    if body.is_end_stream() {
        return;
    }
    let declared_length = body.size_hint().exact();
    let is_small = declared_length.is_some_and(|length| length <= MAX_DISCARDED);
    if head.headers.contains_key(EXPECT) || !is_small {
        has_unread_body.store(true, Ordering::Relaxed);
        return;
    }
    let drained = async { while let Some(Ok(_)) = body.frame().await {} };
    if tokio::time::timeout(DISCARD_TIME, drained).await.is_err() {
        has_unread_body.store(true, Ordering::Relaxed);
    }
}
