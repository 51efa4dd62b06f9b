//! Answers the validation requests of webhook providers, which are no events: see [`endpoint::handshake`].

use core::net::IpAddr;
use std::sync::Arc;

use http::request::Parts;

use super::{ConnectionInfo, Refusal, Shared, checks::check_framing};
use crate::request::PendingRequest;
use endpoint::{
    handshake::{self, HandshakeReply},
    routes::{Route, State},
};
use verify::Request;

impl Shared {
    /// Answers a provider's validation request that comes without a signature, if the endpoint's `handshake`
    /// expects it. The size of the header, the framing and the client's address are checked as for an event. The
    /// method and the media type are not, because the provider chooses them.
    pub(super) fn answer_unsigned_handshake(
        &self,
        head: &Parts,
        route: &Arc<Route>,
        client: IpAddr,
        connection: ConnectionInfo<'_>,
        pending: &mut PendingRequest<'_>,
    ) -> Option<Result<HandshakeReply, Refusal>> {
        let endpoint = &route.endpoint;
        let reply = handshake::answer_unsigned(endpoint.handshake?, head, endpoint.rate)?;
        let checked = self
            .check_header_size(head)
            .and_then(|()| check_framing(head, connection.framing))
            .and_then(|()| self.check_client(route, client));
        if checked.is_ok() {
            pending.is_in_metrics = true;
            self.metrics.handshakes_answered.inc();
        }
        let refusal = |problem| Refusal::at_route(route, problem);
        Some(checked.map(|()| reply).map_err(refusal))
    }

    /// Answers a provider's validation request that comes in a body. If the validation request must be signed and
    /// can't be verified, this returns `None`, and the request is refused like an event.
    pub(super) fn answer_body_handshake(
        &self,
        head: &Parts,
        route: &Route,
        body: &[u8],
        pending: &mut PendingRequest<'_>,
    ) -> Option<HandshakeReply> {
        let challenge = handshake::parse_question(route.endpoint.handshake?, &head.headers, body)?;
        let signed_answer = || {
            let State::Open {
                verifiers,
                security,
                ..
            } = &route.state
            else {
                return None;
            };
            let mut requests = self.requests_by_clock(head, body);
            let is_signed =
                |request: &Request<'_>| verify::verify(verifiers, security, *request).is_ok();
            challenge.answer(verifiers, requests.find(is_signed)?)
        };
        let reply = challenge.unsigned_answer().or_else(signed_answer)?;
        pending.is_in_metrics = true;
        self.metrics.handshakes_answered.inc();
        Some(reply)
    }
}
