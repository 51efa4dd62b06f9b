//! Answers the validation requests of webhook providers, which are no events: see [`endpoint::handshake`].

use core::net::IpAddr;
use std::sync::Arc;

use http::request::Parts;

use super::{ConnectionInfo, Refusal, Shared, checks::check_framing};
use crate::request::PendingRequest;
use api::ingestor::Handshake;
use endpoint::{
    handshake::{self, HandshakeReply},
    routes::{Route, State},
};
use verify::{Request, Verifier};

impl Shared {
    /// Answers a provider's unsigned validation request, if the endpoint expects it. Header size, framing
    /// and address are checked as for an event. Method and media type are not, because the provider chooses them.
    pub(super) fn answer_unsigned_handshake(
        &self,
        head: &Parts,
        route: &Arc<Route>,
        client: IpAddr,
        connection: ConnectionInfo<'_>,
        pending: &mut PendingRequest<'_>,
    ) -> Option<Result<HandshakeReply, Refusal>> {
        let reply = unsigned_reply(head, route)?;
        let checked = self
            .check_header_size(head)
            .and_then(|()| check_framing(head, connection.framing))
            .and_then(|()| self.check_client(route, client));
        if checked.is_ok() {
            self.count_handshake(route, pending);
        }
        let refusal = |problem| Refusal::at_route(route, problem);
        Some(checked.map(|()| reply).map_err(refusal))
    }

    /// Answers a challenge in the body, by which a provider tests the endpoint (a handshake). `None`: the request is no
    /// challenge, or lacks a required signature, and is handled like an event.
    pub(super) fn answer_body_handshake(
        &self,
        head: &Parts,
        route: &Route,
        body: &[u8],
        pending: &mut PendingRequest<'_>,
    ) -> Option<HandshakeReply> {
        let (endpoint, headers) = (&route.endpoint, &head.headers);
        let of_handshake = || handshake::parse_challenge(endpoint.handshake?, headers, body);
        let of_register = || handshake::parse_hook_test(endpoint.registered_at?, headers, body);
        let reply = if let Some(challenge) = of_handshake().or_else(of_register) {
            challenge.unsigned_answer().or_else(|| {
                let (verifiers, request) = self.verified_request(head, route, body)?;
                challenge.answer(verifiers, request)
            })?
        } else {
            let reply = endpoint.challenge.as_ref()?.answer(head, body)?;
            self.verified_request(head, route, body)?;
            reply
        };
        self.count_handshake(route, pending);
        Some(reply)
    }

    pub(super) fn count_handshake(&self, route: &Route, pending: &mut PendingRequest<'_>) {
        pending.is_counted = true;
        self.metrics.handshakes_answered.inc();
        self.intake.local.statuses.record_handshake(&route.ingestor);
    }

    /// Returns the endpoint's verifiers, and the request as one of them accepts it. `None`: none does.
    fn verified_request<'a>(
        &self,
        head: &'a Parts,
        route: &'a Route,
        body: &'a [u8],
    ) -> Option<(&'a [Verifier], Request<'a>)> {
        let State::Open {
            verifiers,
            security,
            ..
        } = &route.state
        else {
            return None;
        };
        // The signature's time may be valid by the API server's clock or by this machine's.
        let mut requests = self.request_for_each_clock(head, body);
        let request =
            requests.find(|request| verify::verify(verifiers, security, *request).is_ok())?;
        Some((verifiers, request))
    }
}

fn unsigned_reply(head: &Parts, route: &Route) -> Option<HandshakeReply> {
    let endpoint = &route.endpoint;
    match (endpoint.handshake, &route.state) {
        (Some(Handshake::X), State::Open { verifiers, .. }) => {
            handshake::answer_x(head, verifiers.first()?)
        }
        (Some(provider), _) => handshake::answer_unsigned(provider, head, endpoint.rate),
        (None, _) => endpoint.challenge.as_ref()?.answer_unsigned(head),
    }
}
