//! Verifies PagerDuty V3 webhooks: `X-PagerDuty-Signature: v1=<hex>,…` has the body's HMAC-SHA256 by each secret.
//!
//! <https://developer.pagerduty.com/docs/verifying-webhook-signatures>.

use api::ingestor::{Auth, SecretAuth};

use super::{
    body_mac::{SignsBody, describe_scheme},
    scheme::{Header, JSON, Provider, SchemeInfo},
    written::SignatureFormat,
};

#[derive(Clone, Copy, Debug)]
pub struct PagerDuty;

impl SignsBody for PagerDuty {
    const ABOUT: SchemeInfo = SchemeInfo {
        headers: &[Header::hidden(Self::SIGNATURE)],
        provider: Some(Provider::new("PagerDuty", &[JSON])),
        ..describe_scheme(
            "pagerduty",
            "HMAC-SHA256 of the body in X-PagerDuty-Signature",
            "the secret that PagerDuty showed when the subscription was made",
        )
    };
    const SIGNATURE: &'static str = "x-pagerduty-signature";
    const WRITTEN: SignatureFormat = SignatureFormat::ListOfHex("v1=");
    const DELIVERY: &'static str = "x-webhook-id";
    const FALLBACK_ID: Option<&'static str> = None;
    const SECOND_ID: Option<&'static str> = None;

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        auth.pagerduty.as_ref()
    }
}
