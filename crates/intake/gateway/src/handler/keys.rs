//! Gets the keys and the client certificate to verify a request with, and handles subscription messages.

use core::net::IpAddr;
use std::time::Duration;

use fetch::Bounds;
use http::{HeaderValue, Version, header::HOST, request::Parts};
use tracing::{info, warn};

use super::Shared;
use crate::request::{self, PendingRequest};
use endpoint::{
    address,
    handshake::HandshakeReply,
    problem::{Kind, Problem},
    routes::{Route, State},
};
use peer::clients::{self, Chain};
use verify::{ControlAction, Request};

/// Limits for the request that confirms a subscription. Its response is small XML, and senders don't wait long.
const CONFIRMATION_LIMITS: Bounds = Bounds {
    bytes: 64 * 1_024,
    time: Duration::from_secs(8),
};

/// Copies the host of an HTTP/2 request into the `Host` header, as in HTTP/1. Signatures may cover this header, and
/// an Ingestor's expressions may read it.
pub(super) fn copy_authority_to_host(head: &mut Parts) {
    let has_host = head.version != Version::HTTP_2 || head.headers.contains_key(HOST);
    let authority = head.uri.authority().filter(|_| !has_host);
    let host = authority.and_then(|authority| HeaderValue::from_str(authority.as_str()).ok());
    if let Some(host) = host {
        head.headers.insert(HOST, host);
    }
}

impl Shared {
    /// Removes a trusted proxy's own certificate from a request that it forwards. If the operator has configured a
    /// header in which proxies pass on the client's certificate, the client's takes its place. Requests that don't
    /// come from a trusted proxy keep their certificate, and the header is ignored.
    pub(super) fn replace_proxy_certificate(&self, head: &mut Parts, peer: IpAddr) {
        if !address::within(&self.options.trusted_proxies, peer.to_canonical()) {
            return;
        }
        let cert_header = self.options.client_cert_header.as_ref();
        // A direct sender inside the proxies' network sets no `X-Forwarded-For`, and keeps its own certificate.
        if cert_header.is_none() && !head.headers.contains_key(address::FORWARDED_FOR) {
            return;
        }
        head.extensions.remove::<Chain>();
        if let Some(chain) =
            cert_header.and_then(|cert_header| clients::forwarded(&head.headers, cert_header))
        {
            head.extensions.insert(chain);
        }
    }

    /// Fetches public keys that the request names and the endpoint's verifiers don't have yet. `lacks` returns such a
    /// key's URL, and `learn` adds the fetched keys and says whether any is new. A failure gives a 503 (`Closed`).
    pub(super) async fn fetch_missing_keys(
        &self,
        head: &Parts,
        route: &Route,
        body: &[u8],
    ) -> Result<(), Problem> {
        let State::Open { verifiers, .. } = &route.state else {
            return Ok(());
        };
        let request = request::to_verify(head, body, self.clock.now());
        for verifier in verifiers {
            let Some(url) = verifier.lacks(&request) else {
                continue;
            };
            // Boxed, as the HTTPS client's future would make that of every request several KiB larger.
            let namespace = &route.endpoint.namespace;
            let fetching = Box::pin(self.key_fetcher.fetch_for_request(&url, namespace));
            let text = fetching.await.map_err(|why| {
                let problem =
                    Kind::Closed.because("the keys of the sender can't be fetched; try again");
                problem.with_operator_reason("keys_away", format!("{url} gives no keys: {why}"))
            })?;
            if verifier.learn(&url, &text) {
                info!(ingestor = %route.ingestor, url, "a request named a new key, which was fetched");
            }
        }
        Ok(())
    }

    /// Handles a signed subscription message, as from Amazon SNS: confirms the subscription by requesting its URL
    /// (`Wish::Visit`), or logs an unsubscription (`Wish::Ended`). `None`: the request is no such message. A failed
    /// confirmation gives a 503, under the same reason label as unreachable key URLs (`keys_away`).
    pub(super) async fn handle_subscription_message(
        &self,
        head: &Parts,
        route: &Route,
        body: &[u8],
        pending: &mut PendingRequest<'_>,
    ) -> Result<Option<HandshakeReply>, Problem> {
        let State::Open { verifiers, .. } = &route.state else {
            return Ok(None);
        };
        // The signature's time may be valid by the API server's clock or by this machine's.
        let mut requests = self.request_for_each_clock(head, body);
        let action = requests.find_map(|request| {
            verifiers
                .iter()
                .find_map(|verifier| verifier.wish(&request))
        });
        match action {
            None => return Ok(None),
            Some(ControlAction::Visit(url)) => {
                let visiting = Box::pin(self.key_fetcher.visit(
                    &url,
                    &route.endpoint.namespace,
                    CONFIRMATION_LIMITS,
                ));
                if let Err(why) = visiting.await {
                    warn!(ingestor = %route.ingestor, why, "subscription not confirmed");
                    let problem =
                        Kind::Closed.because("the subscription can't be confirmed; try again");
                    let why = format!("the subscription can't be confirmed: {why}");
                    return Err(problem.with_operator_reason("keys_away", why));
                }
                info!(ingestor = %route.ingestor, "subscription confirmed");
            }
            Some(ControlAction::Ended(what)) => {
                warn!(ingestor = %route.ingestor, what, "somebody has ended this subscription: no events come any more");
            }
        }
        self.count_handshake(route, pending);
        Ok(Some(HandshakeReply::text("")))
    }

    /// Returns the request as verifiers check it, with the API server's time as the current time. If this machine's
    /// clock shows another time, returns a second copy with that time, because either clock may be right.
    pub(super) fn request_for_each_clock<'a>(
        &self,
        head: &'a Parts,
        body: &'a [u8],
    ) -> impl Iterator<Item = Request<'a>> + use<'a> {
        let request = request::to_verify(head, body, self.clock.now());
        let by_local_clock = request::to_verify(head, body, self.clock.own());
        let is_different = by_local_clock.now != request.now;
        std::iter::once(request).chain(is_different.then_some(by_local_clock))
    }
}
