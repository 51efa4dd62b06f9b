//! Verifies Shopify's `X-Shopify-Hmac-Sha256: <base64>`, the HMAC-SHA256 of the body by the app's client secret.
//!
//! <https://shopify.dev/docs/apps/build/webhooks/subscribe/https>. A delivery and its retries have one
//! `X-Shopify-Webhook-Id`.

use api::ingestor::{Auth, SecretAuth};

use super::{
    body_mac::{SignsBody, describe_scheme},
    scheme::{Header, JSON, Provider, SchemeInfo},
    written::SignatureFormat,
};

/// Id of a merchant's action, which its deliveries for several topics share. Their bodies may be equal too.
const ACTION_ID: &str = "x-shopify-event-id";

#[derive(Clone, Copy, Debug)]
pub struct Shopify;

impl SignsBody for Shopify {
    const ABOUT: SchemeInfo = SchemeInfo {
        headers: &[Header::hidden(Self::SIGNATURE)],
        event: Some("x-shopify-topic"),
        provider: Some(Provider::new("Shopify", &[JSON, "application/xml"])),
        ..describe_scheme(
            "shopify",
            "HMAC-SHA256 of the body in X-Shopify-Hmac-Sha256",
            "the client secret of the app, or the one that the shop's notification settings show",
        )
    };
    const SIGNATURE: &'static str = "x-shopify-hmac-sha256";
    const WRITTEN: SignatureFormat = SignatureFormat::Base64;
    const DELIVERY: &'static str = "x-shopify-webhook-id";
    const FALLBACK_ID: Option<&'static str> = Some(ACTION_ID);
    const SECOND_ID: Option<&'static str> = Some(ACTION_ID);

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        auth.shopify.as_ref()
    }
}
