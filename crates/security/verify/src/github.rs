//! Verifies requests of GitHub, whose header `X-Hub-Signature-256: sha256=<hex>` has the HMAC-SHA256 of the body.
//!
//! <https://docs.github.com/en/webhooks/using-webhooks/validating-webhook-deliveries>.

use api::ingestor::{Auth, SecretAuth};

use super::{
    body_mac::{SignsBody, describe_scheme},
    scheme::{FORM, Header, JSON, Provider, SchemeInfo},
    written::SignatureFormat,
};

#[derive(Clone, Copy, Debug)]
pub struct Github;

impl SignsBody for Github {
    const ABOUT: SchemeInfo = SchemeInfo {
        headers: &[Header::hidden(Self::SIGNATURE)],
        event: Some("x-github-event"),
        provider: Some(Provider {
            // Gitea and Forgejo send GitHub's signature under their own names, too.
            copies: &[
                "x-gitea-signature",
                "x-forgejo-signature",
                "x-gogs-signature",
            ],
            ..Provider::new("GitHub", &[JSON, FORM])
        }),
        ..describe_scheme(
            "github",
            "HMAC-SHA256 of the body in X-Hub-Signature-256",
            "the secret that you gave GitHub",
        )
    };
    const SIGNATURE: &'static str = "x-hub-signature-256";
    const WRITTEN: SignatureFormat = SignatureFormat::Hex("sha256=");
    const DELIVERY: &'static str = "x-github-delivery";
    const FALLBACK_ID: Option<&'static str> = None;
    const SECOND_ID: Option<&'static str> = None;

    fn config(auth: &Auth) -> Option<&SecretAuth> {
        auth.github.as_ref()
    }
}
