//! Signs the requests to a Destination's receiver with its `sign` and the keys of its Secret. It does no I/O.

use bytes::Bytes;
use http::Request;
use http_body_util::Full;

use super::{Target, errors::not_sent};
use api::{destination::DestinationReason, receiver::ReceiverSpec};
use base::Event;
use delivery::sign::{Attempt, Credentials, Signer};
use reports::outgoing::NotSent;

pub(crate) struct SignedRequest {
    pub(crate) request: Request<Full<Bytes>>,
    pub(crate) credentials: Credentials,
}

impl Target {
    /// Adds the Destination's signature, if it has `sign`. `now` is in Unix seconds.
    pub(crate) fn sign(
        &self,
        request: Request<Bytes>,
        id: &str,
        now: i64,
    ) -> Result<SignedRequest, NotSent> {
        self.sign_with(request, |signer, request| {
            signer.sign(request, Attempt::new(id, now))
        })
    }

    /// Signs the request for the copy of an event as its sender had.
    pub(crate) fn sign_forwarded(
        &self,
        request: Request<Bytes>,
        copy: &Event,
        now: i64,
    ) -> Result<SignedRequest, NotSent> {
        self.sign_with(request, |signer, request| {
            signer.sign_forwarded(request, copy, now)
        })
    }

    fn sign_with(
        &self,
        mut request: Request<Bytes>,
        sign: impl FnOnce(Signer<'_>, &mut Request<Bytes>) -> Result<Credentials, String>,
    ) -> Result<SignedRequest, NotSent> {
        let mut credentials = Vec::new();
        if let Some((auth, field)) = self.spec.receiver().and_then(ReceiverSpec::sign) {
            let signer = Signer {
                auth,
                key: &self.secret,
                other_keys: &self.other_keys,
            };
            credentials = sign(signer, &mut request).map_err(|why| {
                not_sent(
                    DestinationReason::SecretUnusable,
                    &format!("{field}: {why}"),
                )
            })?;
        }
        Ok(SignedRequest {
            request: request.map(Full::new),
            credentials,
        })
    }
}
