//! Verifies requests of Bitbucket, whose header `X-Hub-Signature: sha256=<hex>` has the HMAC-SHA256 of the body.
//!
//! <https://support.atlassian.com/bitbucket-cloud/docs/manage-webhooks/>. Cloud names a delivery in
//! `X-Request-UUID`, Data Center in `X-Request-Id`.

use api::ingestor::{Auth, SecretAuth};

use super::{
    body_mac::{SignsBody, describe_scheme},
    scheme::{Header, JSON, Provider, SchemeInfo},
    written::SignatureFormat,
};

#[derive(Clone, Copy, Debug)]
pub struct Bitbucket;

impl SignsBody for Bitbucket {
    const ABOUT: SchemeInfo = SchemeInfo {
        headers: &[Header::hidden(Self::SIGNATURE)],
        event: Some("x-event-key"),
        provider: Some(Provider::new("Bitbucket", &[JSON])),
        ..describe_scheme(
            "bitbucket",
            "HMAC-SHA256 of the body in X-Hub-Signature",
            "the secret of the webhook in Bitbucket",
        )
    };
    const SIGNATURE: &'static str = "x-hub-signature";
    const WRITTEN: SignatureFormat = SignatureFormat::Hex("sha256=");
    const DELIVERY: &'static str = "x-request-uuid";
    /// Bitbucket Cloud and Data Center name the header differently.
    const FALLBACK_ID: Option<&'static str> = Some("x-request-id");
    const SECOND_ID: Option<&'static str> = None;

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        auth.bitbucket.as_ref()
    }
}
